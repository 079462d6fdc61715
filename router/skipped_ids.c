#include "router/skipped_ids.h"

#include <inttypes.h>

#include "base/hash.h"
#include "router/internal_state.h"
#include "router/members.h"
#include "router/site.h"
#include "router/topology_internal.h"

#define EXCHANGE_SKIP_MIN (UINT64_C(1) << 32)
#define SKIP_SPREAD (UINT64_C(1) << 34)
#define SKIP_END (UINT64_C(1) << 62) /* It leaves room for all further queues. */

struct id_space {
    const char *item; /* Its value is a JSON array with the first and the last ID of each range, oldest first. */
    uint64_t (*next)(const struct topology *t, uint64_t *cursor); /* the IDs in use, which rise; UINT64_MAX at the end */
};

static uint64_t next_queue(const struct topology *t, uint64_t *cursor)
{
    const struct queue_record *queue = topology_next_queue(t, cursor);
    return queue ? queue->id : UINT64_MAX;
}

static uint64_t next_exchange(const struct topology *t, uint64_t *cursor)
{
    const struct exchange *x = topology_next_exchange(t, cursor);
    uint64_t id = UINT64_MAX;
    if (x) topology_exchange_id(t, x->vhost, x->name, &id);
    return id;
}

static const struct id_space queues = {INTERNAL_STATE_PREFIX "skipped-queue-ids", next_queue};
static const struct id_space exchanges = {INTERNAL_STATE_PREFIX "skipped-exchange-ids", next_exchange};

static uint64_t bound_at(const json_t *bounds, size_t index)
{
    return (uint64_t)json_integer_value(json_array_get(bounds, index));
}

struct topology_command skipped_ids_command(uint64_t history, uint64_t in_use)
{
    return (struct topology_command){.type = TOPOLOGY_SKIP_IDS, .connection = history, .queue_id = in_use};
}

/* Returns the index of the first range, from the second on, between which and its predecessor no ID is in use, or else 1. */
static size_t find_empty_gap(const struct topology *t, const struct id_space *space, const json_t *bounds)
{
    uint64_t cursor = 0;
    uint64_t id = space->next(t, &cursor);
    for (size_t range = 1; 2 * range < json_array_size(bounds); range++) {
        while (id != UINT64_MAX && id <= bound_at(bounds, (2 * range) - 1)) id = space->next(t, &cursor);
        if (id >= bound_at(bounds, 2 * range)) return range;
    }
    return 1;
}

/* A forgotten range would have its queues deleted. A deleted queue between two joined ranges is at worst kept as nameless. */
static void store(struct topology *t, const struct id_space *space, json_t *bounds)
{
    if (json_array_size(bounds) / 2 > SKIPPED_RANGES_MAX) {
        size_t at = topology_level(t) >= LEVEL_OF_VERSION_1_3 ? (2 * find_empty_gap(t, space, bounds)) - 1 : 0;
        json_array_remove(bounds, at);
        json_array_remove(bounds, at);
    }
    struct buf text = {0};
    for (size_t i = 0; i < json_array_size(bounds); i++) buf_printf(&text, "%c%" PRIu64, i ? ',' : '[', bound_at(bounds, i));
    buf_put_u8(&text, ']');
    registry_put(t, &(struct registry_item){
                        .kind = REGISTRY_GLOBAL_PARAMETER, .name = slice_str(space->item), .value = buf_slice(&text)});
    buf_close(&text);
}

/* Adds a range that overlaps no other. One that continues its predecessor lengthens that. */
static void add_range(struct topology *t, const struct id_space *space, uint64_t first, uint64_t last)
{
    json_t *bounds = internal_state_json(t, space->item);
    size_t at = json_array_size(bounds) / 2 * 2;
    if (!at) {
        json_decref(bounds);
        bounds = json_array();
    }
    while (at && bound_at(bounds, at - 2) > first) at -= 2;
    if (at && bound_at(bounds, at - 1) + 1 == first) {
        json_array_set_new(bounds, at - 1, json_integer((json_int_t)last));
    } else if (!at || bound_at(bounds, at - 1) < first) { /* Otherwise two joined ranges include it. */
        json_array_insert_new(bounds, at, json_integer((json_int_t)first));
        json_array_insert_new(bounds, at + 1, json_integer((json_int_t)last));
    }
    store(t, space, bounds);
    json_decref(bounds);
}

void skipped_ids_apply(struct topology *t, const struct topology_command *c)
{
    uint64_t first = t->last_queue_id + 1;
    uint64_t from = c->queue_id > first ? c->queue_id : first;
    if (from >= SKIP_END) return;
    t->last_queue_id = from + (hash_u64(c->connection) % SKIP_SPREAD);
    add_range(t, &queues, first, t->last_queue_id);
    skipped_ids_skip_exchanges(t, c->connection);
}

void skipped_ids_skip_exchanges(struct topology *t, uint64_t seed)
{
    uint64_t first = t->last_exchange_id + 1;
    if (topology_level(t) < LEVEL_OF_VERSION_1_3 || first >= SKIP_END) return;
    t->last_exchange_id += EXCHANGE_SKIP_MIN + (hash_u64(seed) % SKIP_SPREAD);
    add_range(t, &exchanges, first, t->last_exchange_id);
}

void skipped_ids_keep(struct topology *t, uint64_t first, uint64_t last)
{
    CHECK(first <= last);
    if (topology_level(t) >= LEVEL_OF_VERSION_1_3) add_range(t, &queues, first, last);
}

static bool is_in_range(const struct topology *t, const struct id_space *space, uint64_t id)
{
    json_t *bounds = internal_state_json(t, space->item);
    bool is_skipped = false;
    for (size_t i = 0; i + 1 < json_array_size(bounds); i += 2)
        is_skipped |= bound_at(bounds, i) <= id && id <= bound_at(bounds, i + 1);
    json_decref(bounds);
    return is_skipped;
}

bool skipped_ids_include(const struct topology *t, uint64_t queue)
{
    return site_has_lost_queue(topology_site(t), queue) || is_in_range(t, &queues, queue);
}

/* The lost history may have skipped further than this one. */
bool skipped_ids_include_exchange(const struct topology *t, uint64_t id)
{
    return id > t->last_exchange_id || is_in_range(t, &exchanges, id);
}
