#include "base/mem.h"
#include "node/queue/machine/mqtt/private.h"

enum { GENERATIONS_PER_MS_BITS = 7, EXPIRED_PER_RAISE = 8, COST_FENCE = 50 /* ns, for the fiber */ };
#define WALL_MS_MAX (UINT64_C(1) << 46)
/* The bits above the time are a tag for the last fork of the group that has given out the generation, or 0. */
enum { TAG_SHIFT = 53, TAG_MAX = 1023 };
#define TAG_MASK ((uint64_t)TAG_MAX << TAG_SHIFT)

struct fence {
    struct mqtt_stamp stamp;
    uint64_t raised_ms;
    bool is_undrained;
    struct list link;
};

static struct fence *find(const struct queue_machine *m, uint64_t client)
{
    return map_u64_get(&m->mqtt->fences.by_client, client);
}

static struct fence *create(struct mqtt_fences *fences, uint64_t client)
{
    struct fence *fence = mem_zalloc(sizeof *fence);
    fence->stamp.client = client;
    CHECK(!map_u64_set(&fences->by_client, client, fence));
    list_append(&fences->order, &fence->link);
    return fence;
}

static void destroy(struct mqtt_fences *fences, struct fence *fence)
{
    CHECK(map_u64_remove(&fences->by_client, fence->stamp.client) == fence);
    list_remove(&fence->link);
    mem_free(fence);
}

void mqtt_fences_close(struct mqtt_fences *fences)
{
    LIST_FOR_SAFE(&fences->order, link) destroy(fences, LIST_ITEM(link, struct fence, link));
    map_u64_close(&fences->by_client);
}

/* The tag is random, because the group may have lost earlier forks too. */
static void renew_tag(struct queue_machine *m)
{
    if (!m->fork.id || !machine_has(m, SINCE_GENERATION_TAGS)) return;
    uint64_t *last = &m->mqtt->fences.last_generation, tag = 1 + (m->fork.id % TAG_MAX);
    if (tag == *last >> TAG_SHIFT) tag = 1 + (tag % TAG_MAX);
    *last = tag << TAG_SHIFT | (*last & ~TAG_MASK);
}

bool mqtt_generation_precedes(uint64_t generation, uint64_t other)
{
    uint64_t tag = generation & TAG_MASK;
    return generation < other && (!tag || tag == (other & TAG_MASK));
}

/* The copy of the session's group may lack a generation that this group has seen, and the new clocks may be behind. */
void mqtt_fences_fork(struct queue_machine *m)
{
    struct mqtt_fences *fences = &m->mqtt->fences;
    if (fences->last_generation) renew_tag(m);
    LIST_FOR(&fences->order, link) LIST_ITEM(link, struct fence, link)->stamp.generation = 0;
}

static bool is_expired(const struct queue_machine *m, const struct fence *fence)
{
    return m->now_ms >= fence->raised_ms + MQTT_FENCE_KEPT_MS;
}

/* Each new fence removes a few old ones, so no timer is needed. */
static void make_room(struct queue_machine *m)
{
    struct mqtt_fences *fences = &m->mqtt->fences;
    unsigned left = EXPIRED_PER_RAISE;
    LIST_FOR_SAFE(&fences->order, link) {
        struct fence *fence = LIST_ITEM(link, struct fence, link);
        if (!left-- || (fences->by_client.count < MQTT_FENCES_MAX && !is_expired(m, fence))) return;
        destroy(fences, fence);
    }
}

static struct fence *raise_to(struct queue_machine *m, struct mqtt_stamp stamp)
{
    CHECK(stamp.generation);
    struct fence *fence = find(m, stamp.client);
    if (!fence) {
        make_room(m);
        struct mem_owner *previous = mem_owner_switch(m->owners.objects); /* A stamp has no vhost. */
        fence = create(&m->mqtt->fences, stamp.client);
        mem_owner_switch(previous);
    }
    fence->stamp = stamp;
    fence->raised_ms = m->now_ms;
    list_remove(&fence->link);
    list_append(&m->mqtt->fences.order, &fence->link);
    return fence;
}

bool mqtt_fence_pass(struct queue_machine *m, struct mqtt_stamp stamp)
{
    if (!stamp.generation) return true;
    const struct fence *fence = find(m, stamp.client);
    if (fence && !is_expired(m, fence)) {
        if (stamp.generation == fence->stamp.generation) return true;
        if (mqtt_generation_precedes(stamp.generation, fence->stamp.generation)) return false;
    }
    machine_upgrade(m, MACHINE_VERSION_1_0);
    if (!m->mqtt->serial) m->mqtt->serial++;
    raise_to(m, stamp);
    return true;
}

bool mqtt_note_arrival(struct queue_machine *m, struct slice encoded_details)
{
    struct mqtt_details details;
    return !mqtt_details_read(encoded_details, &details) || mqtt_fence_pass(m, details.stamp);
}

/* Generations follow the wall clock. A group that returns to an older state without a new tag would otherwise give out
 * ones that the other groups refuse. */
uint64_t mqtt_generation_next(struct queue_machine *m)
{
    if (!machine_has(m, SINCE_MQTT_ORDER)) return m->mqtt->serial;
    uint64_t *last = &m->mqtt->fences.last_generation, wall_ms = machine_clock_wall_ms(&m->clock, m->now_ms);
    uint64_t floor = wall_ms < WALL_MS_MAX ? wall_ms << GENERATIONS_PER_MS_BITS : 0;
    if (floor < m->mqtt->serial) floor = m->mqtt->serial;
    if (!(*last & TAG_MASK)) renew_tag(m);
    floor |= *last & TAG_MASK;
    if (*last < floor) *last = floor;
    return ++*last;
}

struct mqtt_stamp mqtt_fence_departed(struct queue_machine *m, uint64_t client)
{
    CHECK(machine_has(m, SINCE_MQTT_ORDER));
    struct mqtt_stamp stamp = {client, mqtt_generation_next(m)};
    raise_to(m, stamp)->is_undrained = true;
    return stamp;
}

void mqtt_fence_set_drained(struct queue_machine *m, uint64_t client)
{
    struct fence *fence = find(m, client);
    if (fence) fence->is_undrained = false;
}

bool mqtt_fence_is_undrained(const struct queue_machine *m, uint64_t client)
{
    const struct fence *fence = find(m, client);
    return fence && fence->is_undrained;
}

/* --- Manifests --- */

bool mqtt_fences_exist(const struct queue_machine *m)
{
    return m->mqtt->fences.last_generation || m->mqtt->fences.by_client.count;
}

void mqtt_fences_encode(const struct queue_machine *m, struct buf *out, struct fiber *f)
{
    CHECK(machine_has(m, SINCE_MQTT_ORDER));
    buf_put_varint(out, m->mqtt->fences.last_generation);
    buf_put_varint(out, m->mqtt->fences.by_client.count);
    LIST_FOR(&m->mqtt->fences.order, link) {
        const struct fence *fence = LIST_ITEM(link, struct fence, link);
        buf_put_le64(out, fence->stamp.client);
        buf_put_le64(out, fence->stamp.generation);
        buf_put_varint(out, fence->raised_ms);
        buf_put_u8(out, fence->is_undrained);
        fiber_worked(f, COST_FENCE);
    }
}

void mqtt_fences_restore(struct queue_machine *m, struct reader *r)
{
    CHECK(!mqtt_fences_exist(m));
    m->mqtt->fences.last_generation = reader_varint(r);
    if (!machine_has(m, SINCE_MQTT_ORDER) || m->mqtt->fences.last_generation > INT64_MAX) reader_fail(r);
    owners_charge_objects(m);
    for (uint64_t n = reader_varint(r); n; n--) {
        uint64_t client = reader_le64(r);
        if (find(m, client)) reader_fail(r);
        if (r->failed) return;
        struct fence *fence = create(&m->mqtt->fences, client);
        fence->stamp.generation = reader_le64(r);
        fence->raised_ms = reader_varint(r);
        fence->is_undrained = reader_u8(r);
    }
}
