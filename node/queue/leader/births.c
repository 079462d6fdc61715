/* New queues. The topology has them first; then the leader of their group makes them, by itself, and in front of all that
 * ports say to them. So who declares one is answered as soon as the topology has it on every reachable node.
 *
 * Many are declared one after the other, so they are proposed together: when no more come, or with the next chunk that does.
 * Every replica knows which its machine lacks: a new leader proposes these before it takes a chunk. */
#include "base/circular.h"
#include "node/queue/leader/leader_internal.h"

enum {
    PATIENCE_MS = 10,      /* for another declare */
    PATIENCE_MAX_MS = 100, /* while they keep coming */
    BIRTHS_CAPACITY_MIN = 16,
};

static uint64_t at(const struct births *b, size_t n)
{
    return b->queues[(b->head + n) & (b->capacity - 1)];
}

static bool is_over(const struct host *h, uint64_t queue)
{
    return queue_machine_settings(h->queues, queue) || !topology_queue_by_id(h->broker->params.topology, queue);
}

static void forget(struct host *h)
{
    struct births *b = &h->births;
    while (b->head != b->end && is_over(h, at(b, 0))) b->head++;
    if (b->proposed < b->head) b->proposed = b->head;
}

void births_close(struct host *h)
{
    mem_free(h->births.queues);
}

/* A sync for these would hold up the next declare, whichever group that is for. */
static void wait_for_more(struct broker *b)
{
    if (!b->births_at_ms) b->births_latest_ms = b->now_ms + PATIENCE_MAX_MS;
    b->births_at_ms = b->now_ms + PATIENCE_MS < b->births_latest_ms ? b->now_ms + PATIENCE_MS : b->births_latest_ms;
}

void leaders_note_birth(struct broker *b, const struct queue_record *record)
{
    if (b->births_at_ms) wait_for_more(b);
    struct host *h = record->group < b->params.group_count ? b->hosts[record->group] : NULL;
    if (!h || !h->queues || queue_machine_settings(h->queues, record->id)) return;
    struct births *births = &h->births;
    if (record->id <= births->newest) return; /* it was declared again */
    births->newest = record->id;
    forget(h);
    if (births->end - births->head == births->capacity)
        births->queues = circular_grow(births->queues, sizeof *births->queues, &births->capacity, BIRTHS_CAPACITY_MIN,
                                       births->head, births->end);
    births->queues[births->end++ & (births->capacity - 1)] = record->id;
    if (!h->leads) return;
    wait_for_more(b);
    host_wake(h);
}

/* A copy of the topology that came whole does not say what is new in it. */
void leaders_look_for_births(struct broker *b)
{
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        struct host *h = b->hosts[group];
        if (!h) continue;
        h->has_led = h->leads;
        h->births.newest = 0; /* After a forced recovery of the meta group, the copy can be older than the last one. */
        if (!h->leads) continue;
        settings_inherit(h);
        reap_configure_missing(h);
        host_system_flush(h);
    }
}

void births_again(struct host *h)
{
    h->births.proposed = h->births.head;
}

bool births_wait(const struct host *h)
{
    return h->births.proposed != h->births.end;
}

bool births_are_due(const struct host *h)
{
    const struct broker *b = h->broker;
    return births_wait(h) && b->now_ms >= b->births_at_ms;
}

void births_propose(struct host *h)
{
    struct topology *t = h->broker->params.topology;
    struct chunk_writer w = {0};
    for (struct births *b = &h->births; b->proposed != b->end; b->proposed++) {
        uint64_t id = at(b, b->proposed - b->head);
        const struct queue_record *record = topology_queue_by_id(t, id);
        struct command_configure configure;
        if (!record || queue_machine_settings(h->queues, id) || !queue_record_configure(t, record, &configure)) continue;
        if (chunk_writer_empty(&w)) chunk_writer_begin(&w, 0, 0, 0);
        command_configure_encode(&w, &configure);
    }
    if (!chunk_writer_empty(&w)) host_propose(h, chunk_writer_finish(&w, 0), true);
    chunk_writer_close(&w);
}
