#include "node/queue/leader/move.h"

#include "node/queue/leader/leader_internal.h"
#include "node/queue/leader/parking.h"
#include "node/queue/machine/outage.h"
#include "node/queue/machine/outbox.h"
#include "router/custody.h"

enum {
    MOVE_ARRIVAL_MS = 1000,  /* how long the end of a move waits for a full or slow target */
    ANNOUNCE_AGAIN_MS = 1000,
};

static bool has_destination(struct host *h, const struct mover *mover, struct slice content)
{
    struct death d = {.vhost = mover->proposed.vhost};
    struct route route = {0};
    bool is_found = death_compose_moved(&d, content) &&
                    parking_find_destination(h->broker->params.topology, mover->proposed.name, &d, &route);
    route_close(&route);
    death_close(&d);
    return is_found;
}

/* The names are valid only until the topology changes. Returns false if the queue is deleted. */
static bool name_parking_queue(struct topology *t, struct mover *mover)
{
    const struct queue_record *queue = topology_queue_by_id(t, mover->queue);
    if (!queue) return false;
    mover->proposed.vhost = queue->vhost;
    mover->proposed.name = queue->name;
    mover->proposed.vhost_id = topology_vhost_id(t, queue->vhost);
    return true;
}

static uint64_t count_waiting(const struct host *h, const struct mover *mover, const struct queue_stat *source)
{
    if (!mover->target) return source->dead_letters_pending;
    return queue_machine_backlog_to(h->queues, mover->target, false, MOVE_PENDING_MAX);
}

/* Other queues of the group may be forwarding to the same target. */
static uint64_t count_own_waiting(const struct host *h, const struct mover *mover, const struct queue_stat *source)
{
    uint64_t waiting = source->dead_letters_pending ? count_waiting(h, mover, source) : 0;
    return waiting < source->dead_letters_pending ? waiting : source->dead_letters_pending;
}

static bool is_behind(const struct host *h, uint64_t target)
{
    return queue_machine_backlog_to(h->queues, target, false, MOVE_PENDING_MAX) >= MOVE_PENDING_MAX;
}

/* Returns false while its content is being read, while its chosen target is behind, or while it may have expired. A move
 * would restart its TTL. */
static bool judge(struct host *h, struct mover *mover, const struct waiting_message *w, bool *wanted, uint64_t *target)
{
    *wanted = true;
    *target = mover->target;
    if (queue_machine_doubts_page(h->queues, mover->queue, w->place)) return false;
    if (!mover->wants && mover->target) return true;
    struct part content = w->content.blob ? w->content : store_cached(h->store, w->location);
    if (!content.blob) {
        store_prefetch(h->store, w->location);
        return false;
    }
    *wanted = !mover->wants || mover->wants(mover->arg, part_slice(content));
    if (!*wanted || mover->target) return true;
    if (mover->choose_target && !mover->choose_target(mover->arg, h->broker, part_slice(content), target)) return false;
    if (*target && mover->waiting >= MOVE_PENDING_MAX && is_behind(h, *target)) return false;
    *wanted = mover->choose_target ? *target != 0 : has_destination(h, mover, part_slice(content));
    mover->without_destination += !*wanted;
    return true;
}

/* Those that were proposed and have left the queue. True: that is all of them. */
static bool count_moved(struct host *h, struct mover *mover)
{
    struct command_move *p = &mover->proposed;
    uint32_t left = 0;
    for (uint32_t i = 0; i < p->count; i++)
        if (queue_machine_is_waiting(h->queues, mover->queue, p->places[i])) p->places[left++] = p->places[i];
    mover->moved += p->count - left;
    p->count = left;
    return !left;
}

/* A script may delete the source with if-empty next, which is refused while moved messages are pending. */
static bool awaits_arrival(struct host *h, struct mover *mover, const struct queue_stat *source)
{
    if (!mover->arrival_deadline_ms) mover->arrival_deadline_ms = h->broker->now_ms + MOVE_ARRIVAL_MS;
    mover->waiting = count_own_waiting(h, mover, source);
    return mover->waiting && h->broker->now_ms < mover->arrival_deadline_ms;
}

/* Moved messages can return to the source as dead letters, so a move that took new arrivals might never end. Shortens
 * the batch to the earlier messages of one priority: returns their number, and sets *next to the place after them. */
static size_t leave_out_arrivals(struct host *h, struct mover *mover, const struct waiting_message *messages,
                                 size_t count, uint64_t *next)
{
    if (!count) return 0;
    uint64_t after = move_place_after_priority(messages[0].place);
    if (!mover->tail || move_place_after_priority(mover->tail) != after)
        mover->tail = queue_machine_tail_place(h->queues, mover->queue, messages[0].place);
    size_t earlier = 0;
    while (earlier < count && messages[earlier].place < mover->tail) earlier++;
    if (earlier < count) *next = after;
    return earlier;
}

static bool is_at_limit(const struct mover *mover)
{
    return mover->moved_max && mover->moved + mover->proposed.count >= mover->moved_max;
}

/* Proposes one command for each run of messages with the same target. */
static void propose(struct host *h, const struct mover *mover, const uint64_t *targets)
{
    struct command_move run = mover->proposed;
    run.queue = mover->queue;
    run.count = 0;
    for (uint32_t i = 0; i < mover->proposed.count; i++) {
        run.target = targets[i];
        run.places[run.count++] = mover->proposed.places[i];
        if (i + 1 < mover->proposed.count && targets[i + 1] == run.target) continue;
        command_move_encode(host_system_writer(h), &run);
        run.count = 0;
    }
    host_system_flush(h);
}

bool broker_announce_forwarding(struct broker *b, uint32_t group, uint64_t *next_ms)
{
    if (!custody_overlooks_forwarding(b->params.topology, group)) return true;
    if (b->now_ms < *next_ms) return false;
    struct topology_command command = custody_forwarding_command(group);
    *next_ms = b->now_ms + ANNOUNCE_AGAIN_MS;
    question_housekeeping(b, &command);
    return false;
}

enum mover_state broker_move(struct broker *b, struct mover *mover)
{
    struct host *h = mover->group < b->params.group_count ? b->hosts[mover->group] : NULL;
    struct waiting_message messages[MOVE_PLACES_MAX];
    struct queue_stat stat;
    if (!h || !h->leads || !h->queues || !queue_machine_stat(h->queues, mover->queue, &stat)) return MOVER_STRANGE;
    if (!count_moved(h, mover)) return MOVER_WAITS;
    mover->safe_place = mover->place;
    if (mover->place == MOVE_PLACE_END) return awaits_arrival(h, mover, &stat) ? MOVER_WAITS : MOVER_DONE;
    if (mover->stops || is_at_limit(mover)) {
        mover->waiting = count_own_waiting(h, mover, &stat);
        return MOVER_DONE;
    }
    if (!broker_announce_forwarding(b, mover->group, &mover->announce_ms)) return MOVER_WAITS;
    if (!mover->target && !name_parking_queue(b->params.topology, mover)) return MOVER_STRANGE;
    mover->waiting = count_waiting(h, mover, &stat);
    if (mover->waiting >= MOVE_PENDING_MAX && !mover->choose_target) return MOVER_WAITS;
    uint64_t next = mover->place;
    size_t count = queue_machine_waiting(h->queues, mover->queue, &next, messages, MOVE_PLACES_MAX), looked = 0;
    if (!count && next != MOVE_PLACE_END) return MOVER_WAITS; /* A damaged index: another replica takes over. */
    count = leave_out_arrivals(h, mover, messages, count, &next);
    uint64_t targets[MOVE_PLACES_MAX];
    for (bool wanted; looked < count && !is_at_limit(mover); looked++) {
        if (!judge(h, mover, &messages[looked], &wanted, &targets[mover->proposed.count])) break;
        if (wanted) mover->proposed.places[mover->proposed.count++] = messages[looked].place;
    }
    mover->looked += looked;
    mover->place = looked < count ? messages[looked].place : next;
    if (mover->proposed.count) propose(h, mover, targets);
    return looked ? MOVER_ON : count ? MOVER_WAITS : MOVER_ON;
}
