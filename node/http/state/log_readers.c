#include "node/http/state/log_readers.h"

#include "base/mem.h"
#include "node/http/state/shards.h"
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

uint64_t log_use_lag(const struct log_use *u)
{
    return u->end != UINT64_MAX && u->end > u->next ? u->end - u->next : 0;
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
        if (m && queue_machine_log_ends(m, q->id, &ends)) use->end = ends.next;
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
    mem_free(u->items);
    *u = (struct log_uses){0};
}
