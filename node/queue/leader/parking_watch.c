#include "node/queue/leader/parking_watch.h"

#include "base/mem.h"
#include "node/formats/message/parked.h"
#include "node/formats/message/properties.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/leader/move.h"
#include "router/members.h"
#include "router/parking.h"

enum {
    LISTED_PER_TICK = 16384, /* queues of the topology */
    PAUSE_MS = 1000,         /* between two searches of a queue */
    PAUSE_EACH_MS = 1,       /* more for each message that stays, so that searches take a bounded share of the time */
};

struct watched_queue {
    uint64_t id;
    uint64_t topology_version, enqueued; /* when its last complete search began */
    uint64_t next_ms;                    /* the earliest time of the next one */
};

struct parking_search {
    struct mover mover;
    size_t index;
    uint64_t topology_version, enqueued;
};

static bool awaits_route(void *arg, struct slice content)
{
    (void)arg;
    struct content message;
    struct amqp_properties_brief brief;
    if (!content_decode(content, &message) || amqp_properties_brief(message.properties, &brief)) return false;
    struct slice reason = parked_headers_read(brief.headers).reason;
    if (slice_is(reason, parked_reason_name(PARKED_NO_EXCHANGE))) return true;
    return slice_is(reason, parked_reason_name(PARKED_UNROUTABLE)) && parked_is_dead_letter(brief.headers);
}

static void list_new_queues(struct parking_watch *w, const struct topology *t)
{
    for (int i = 0; i < LISTED_PER_TICK && w->cursor <= topology_last_queue_id(t); i++) {
        const struct queue_record *queue = topology_next_queue(t, &w->cursor);
        if (!queue) w->cursor = topology_last_queue_id(t) + 1;
        if (!queue || !parking_is_queue(queue->name)) continue;
        w->queues = mem_grow(w->queues, &w->capacity, w->count + 1, sizeof *w->queues);
        w->queues[w->count++] = (struct watched_queue){.id = queue->id};
    }
}

static void forget_deleted_queues(struct parking_watch *w, const struct topology *t)
{
    size_t kept = 0;
    for (size_t i = 0; i < w->count; i++)
        if (topology_queue_by_id(t, w->queues[i].id)) w->queues[kept++] = w->queues[i];
    w->count = kept;
}

static void start_if_due(struct host *h, struct parking_watch *w, size_t index)
{
    const struct watched_queue *q = &w->queues[index];
    uint64_t version = topology_version(h->broker->params.topology);
    struct queue_stat stat;
    if (h->broker->now_ms < q->next_ms) return;
    if (!queue_machine_stat(h->queues, q->id, &stat) || !stat.ready) return;
    if (q->topology_version == version && q->enqueued == stat.counts.enqueued) return;
    w->search = mem_alloc(sizeof *w->search);
    /* A search misses the messages that somebody is looking at, so it then has to be repeated. */
    *w->search = (struct parking_search){.mover = {.group = h->id, .queue = q->id, .wants = awaits_route},
                                         .index = index,
                                         .topology_version = stat.unacked ? 0 : version,
                                         .enqueued = stat.counts.enqueued};
    forward_wake(h);
}

void parking_watch_tick(struct host *h)
{
    struct parking_watch *w = &h->forwarding.parking;
    const struct topology *t = h->broker->params.topology;
    if (w->search) forward_wake(h);
    if (w->search || topology_level(t) < LEVEL_OF_VERSION_1_3) return;
    forget_deleted_queues(w, t);
    list_new_queues(w, t);
    for (size_t i = 0; i < w->count && !w->search; i++) start_if_due(h, w, w->next++ % w->count);
}

void parking_watch_turn(struct host *h)
{
    struct parking_watch *w = &h->forwarding.parking;
    struct parking_search *s = w->search;
    if (!s) return;
    enum mover_state state = broker_move(h->broker, &s->mover);
    if (state == MOVER_ON) forward_wake(h);
    /* A full target must not keep the other parking queues waiting. */
    if (state == MOVER_ON || (state == MOVER_WAITS && s->mover.waiting < MOVE_PENDING_MAX)) return;
    struct watched_queue *q = &w->queues[s->index];
    q->topology_version = s->mover.safe_place == MOVE_PLACE_END ? s->topology_version : 0;
    q->enqueued = s->enqueued;
    q->next_ms = h->broker->now_ms + PAUSE_MS + ((s->mover.looked - s->mover.moved) * PAUSE_EACH_MS);
    mem_free(s);
    w->search = NULL;
}

bool parking_watch_rests(const struct host *h)
{
    const struct parking_watch *w = &h->forwarding.parking;
    const struct topology *t = h->broker->params.topology;
    struct queue_stat stat;
    if (!h->queues || topology_level(t) < LEVEL_OF_VERSION_1_3) return true;
    if (w->search || w->cursor <= topology_last_queue_id(t)) return false;
    for (size_t i = 0; i < w->count; i++)
        if (queue_machine_stat(h->queues, w->queues[i].id, &stat) && stat.ready) return false;
    return true;
}

uint64_t broker_parked_messages(const struct broker *b, uint32_t group)
{
    const struct host *h = b->hosts[group];
    uint64_t count = 0;
    struct queue_stat stat;
    for (size_t i = 0; h && h->leads && h->queues && i < h->forwarding.parking.count; i++)
        if (queue_machine_stat(h->queues, h->forwarding.parking.queues[i].id, &stat))
            count += stat.ready + stat.unacked + stat.delayed;
    return count;
}

bool broker_parking_is_blocked(const struct broker *b, uint32_t group)
{
    const struct host *h = b->hosts[group];
    return h && h->leads && b->now_ms < h->forwarding.parking.blocked_until_ms;
}

void parking_watch_close(struct parking_watch *w)
{
    mem_free(w->queues);
    mem_free(w->search);
    *w = (struct parking_watch){0};
}
