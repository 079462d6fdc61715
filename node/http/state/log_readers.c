#include "node/http/state/log_readers.h"

#include "base/mem.h"
#include "node/http/state/shards.h"
#include "node/queue/machine/offset_gaps.h"
#include "node/queue/port/readers.h"

struct walk {
    struct log_uses *uses;
    size_t at; /* of the uses whose ends are looked for */
};

struct log_use *log_use_of(struct log_uses *u, uint64_t queue)
{
    size_t low = 0, high = u->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (u->items[middle].queue < queue) low = middle + 1;
        else high = middle;
    }
    if (low < u->count && u->items[low].queue == queue) return &u->items[low];
    u->items = mem_grow(u->items, &u->capacity, u->count + 1, sizeof *u->items);
    memmove(&u->items[low + 1], &u->items[low], (u->count++ - low) * sizeof *u->items);
    u->items[low] = (struct log_use){.queue = queue, .next = UINT64_MAX, .end = UINT64_MAX};
    return &u->items[low];
}

json_t *log_gaps_json(const struct queue_machine *m, uint64_t queue)
{
    const struct offset_gaps *gaps = queue_machine_offset_gaps(m, queue);
    json_t *list = gaps->count ? json_array() : NULL;
    for (size_t i = 0; i < gaps->count; i++)
        json_array_append_new(list,
                              json_pack("[I, I]", (json_int_t)gaps->items[i].first, (json_int_t)gaps->items[i].end));
    return list;
}

uint64_t log_lag(const json_t *gaps, uint64_t next, uint64_t end)
{
    uint64_t lag = end > next ? end - next : 0;
    for (size_t i = 0; i < json_array_size(gaps); i++) {
        const json_t *pair = json_array_get(gaps, i);
        struct offset_gap gap = {(uint64_t)json_integer_value(json_array_get(pair, 0)),
                                 (uint64_t)json_integer_value(json_array_get(pair, 1))};
        lag -= offset_gap_overlap(gap, next, end);
    }
    return lag;
}

uint64_t log_use_lag(const struct log_use *u)
{
    return u->end != UINT64_MAX ? log_lag(u->gaps, u->next, u->end) : 0;
}

static void add(void *u, uint64_t queue, uint64_t next)
{
    struct log_use *use = log_use_of(u, queue);
    use->readers++;
    if (next < use->next) use->next = next;
}

static void add_shard(struct shard *s, void *uses)
{
    readers_list(shard_broker(s), add, uses);
}

void log_uses_open(struct log_uses *u, struct http *h)
{
    *u = (struct log_uses){0};
    each_shard(h, add_shard, u);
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
        json_decref(use->gaps);
        use->gaps = log_gaps_json(m, q->id);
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
    for (size_t i = 0; i < u->count; i++) json_decref(u->items[i].gaps);
    mem_free(u->items);
    *u = (struct log_uses){0};
}
