#include "node/http/state/log_readers.h"

#include "base/bisect.h"
#include "base/mem.h"
#include "base/u64.h"
#include "node/http/state/shards.h"
#include "node/queue/machine/offset_gaps.h"
#include "node/queue/machine/stream_visibility.h"
#include "node/queue/port/readers.h"

enum { ABORTED_RANGES_MAX = 200 }; /* Older aborted transactions share one range. */

struct walk {
    struct log_uses *uses;
    size_t at; /* of the uses whose ends are looked for */
};

struct log_use *log_use_of(struct log_uses *u, uint64_t queue)
{
    size_t low = BISECT(i, 0, u->count, u->items[i].queue < queue);
    if (low < u->count && u->items[low].queue == queue) return &u->items[low];
    u->items = mem_grow(u->items, &u->capacity, u->count + 1, sizeof *u->items);
    memmove(&u->items[low + 1], &u->items[low], (u->count++ - low) * sizeof *u->items);
    u->items[low] = (struct log_use){.queue = queue, .next = UINT64_MAX, .end = UINT64_MAX};
    return &u->items[low];
}

static void add_range(json_t *list, uint64_t first, uint64_t end)
{
    json_array_append_new(list, json_pack("[I, I]", (json_int_t)first, (json_int_t)end));
}

json_t *log_gaps_json(const struct queue_machine *m, uint64_t queue)
{
    const struct offset_gaps *gaps = queue_machine_offset_gaps(m, queue);
    json_t *list = gaps->count ? json_array() : NULL;
    for (size_t i = 0; i < gaps->count; i++) add_range(list, gaps->items[i].first, gaps->items[i].end);
    return list;
}

/* The records of other producers can lie between those of a transaction. A range has as many offsets as the transaction
 * has records, from its first one on, so a lag that begins inside it can be too high, but never too low. */
static void add_aborted(json_t *list, const struct stream_visibility *v, uint64_t kept)
{
    uint64_t older_first = UINT64_MAX, older_count = 0;
    for (size_t i = 0; i < v->aborted_count; i++) {
        const struct aborted_transaction *t = (const struct aborted_transaction *)v->aborted->data + i;
        uint64_t first = u64_max(t->first, kept), end = t->first + t->records;
        if (first >= end) continue;
        if (v->aborted_count - i <= ABORTED_RANGES_MAX) {
            add_range(list, first, end);
        } else {
            older_first = u64_min(older_first, first);
            older_count += end - first;
        }
    }
    if (older_count) add_range(list, older_first, older_first + older_count);
}

json_t *log_unreadable_json(const struct queue_machine *m, uint64_t queue)
{
    struct queue_log_ends ends;
    if (!queue_machine_log_ends(m, queue, &ends)) return NULL;
    const struct offset_gaps *gaps = queue_machine_offset_gaps(m, queue);
    struct stream_visibility visibility = queue_machine_visibility(m, queue);
    json_t *list = json_array();
    if (ends.first) add_range(list, 0, ends.first);
    for (const struct offset_gap *gap = gaps->items; gap < gaps->items + gaps->count; gap++)
        if (gap->end > ends.first) add_range(list, u64_max(gap->first, ends.first), gap->end);
    add_aborted(list, &visibility, ends.first);
    if (json_array_size(list)) return list;
    json_decref(list);
    return NULL;
}

uint64_t log_lag(const json_t *unreadable, uint64_t next, uint64_t end)
{
    uint64_t lag = end > next ? end - next : 0;
    for (size_t i = 0; i < json_array_size(unreadable); i++) {
        const json_t *pair = json_array_get(unreadable, i);
        struct offset_gap gap = {(uint64_t)json_integer_value(json_array_get(pair, 0)),
                                 (uint64_t)json_integer_value(json_array_get(pair, 1))};
        lag -= u64_min(lag, offset_gap_overlap(gap, next, end));
    }
    return lag;
}

uint64_t log_use_lag(const struct log_use *u)
{
    return u->end != UINT64_MAX ? log_lag(u->unreadable, u->next, u->end) : 0;
}

struct gathering {
    struct log_uses *uses;
    const struct map_u64 *wanted;
};

static void add(void *arg, uint64_t queue, uint64_t next)
{
    const struct gathering *g = arg;
    if (g->wanted && !map_u64_get(g->wanted, queue)) return;
    struct log_use *use = log_use_of(g->uses, queue);
    use->readers++;
    if (next < use->next) use->next = next;
}

static void add_shard(struct shard *s, void *gathering)
{
    readers_list(shard_broker(s), add, gathering);
}

void log_uses_open(struct log_uses *u, struct http *h, const struct map_u64 *wanted)
{
    *u = (struct log_uses){0};
    each_shard(h, add_shard, &(struct gathering){u, wanted});
}

/* Each shard knows the replicas of its groups. */
static void find_slice(struct shard *s, void *arg)
{
    struct walk *w = arg;
    struct broker *b = shard_broker(s);
    for (unsigned i = 0; i < HTTP_SLICE && w->at < w->uses->count; i++, w->at++) {
        struct log_use *use = &w->uses->items[w->at];
        const struct queue_record *q = topology_queue_by_id(broker_topology(b), use->queue);
        struct queue_log_ends ends;
        bool mine = q && q->group % shard_settings(s)->shard_count == shard_id(s);
        const struct queue_machine *m = mine ? broker_queues(b, q->group) : NULL;
        if (!m || !queue_machine_log_ends(m, q->id, &ends)) continue;
        use->end = ends.next;
        json_decref(use->unreadable);
        use->unreadable = log_unreadable_json(m, q->id);
    }
}

void log_uses_find_ends(struct log_uses *u, struct http *h)
{
    struct walk w = {.uses = u};
    for (uint16_t i = 0; i < node_settings(h->params.node)->shard_count; i++)
        for (w.at = 0; w.at < u->count;) shard_call_any(node_shard(h->params.node, i), find_slice, &w);
}

void log_uses_close(struct log_uses *u)
{
    for (size_t i = 0; i < u->count; i++) json_decref(u->items[i].unreadable);
    mem_free(u->items);
    *u = (struct log_uses){0};
}
