/* The rules about the queues that this node leads, and their consumers. Streams have none, because they keep what was read. */
#include "base/mem.h"
#include "base/u64.h"
#include "node/http/findings/round.h"
#include "node/http/request/interruption.h"
#include "node/http/state/shards.h"
#include "node/queue/leader/parking_watch.h"
#include "node/queue/machine/ages.h"
#include "node/queue/machine/holders.h"
#include "node/queue/machine/usage.h"
#include "replication/group/group.h"
#include "router/parking.h"

enum { REDELIVERIES_MAX = 20 }; /* of one message; RabbitMQ's default delivery limit */

/* A backlog from which nobody takes messages. */
struct backlog {
    uint64_t since_ms, grown_ms;
    uint64_t ready, delivered, enqueued;
};

struct walk {
    struct round *round;
    uint32_t group;
    uint64_t cursor;
    bool has_more;
    struct queue_machine *machine;
    uint64_t machine_ms;
};

/* Returns NULL for the queue of an MQTT session, whose client may be away for days, and whose name is not for every user. */
static const struct queue_record *watched_queue(struct shard *s, uint64_t id)
{
    const struct queue_record *q = topology_queue_by_id(broker_topology(shard_broker(s)), id);
    return q && !q->is_log && !access_find_mqtt_client(q->name, &(struct slice){0}) ? q : NULL;
}

/* Returns whether another message of the average size would exceed a length limit. The queue must have ready messages. */
static bool is_full(const struct queue_settings *settings, const struct queue_stat *stat)
{
    uint64_t bytes = stat->ready_bytes + stat->ready_bytes / stat->ready;
    return (settings->max_length >= 0 && stat->ready >= (uint64_t)settings->max_length) ||
           (settings->max_length_bytes >= 0 && bytes > (uint64_t)settings->max_length_bytes);
}

/* The duration is how long the backlog has kept growing, so a queue that was filled at once is no finding. A full queue
 * counts as growing while it drops messages for new ones, or would refuse them. */
static void check_backlog(const struct walk *w, const struct queue_stat *stat, struct condition c)
{
    struct round *r = w->round;
    const struct queue_settings *settings = queue_machine_settings(w->machine, stat->id);
    bool is_at_limit = is_full(settings, stat), refuses = is_at_limit && settings->overflow != OVERFLOW_DROP_HEAD;
    struct backlog *b = map_u64_remove(&r->before.backlogs, stat->id);
    if (!b) *(b = mem_alloc(sizeof *b)) = (struct backlog){.ready = UINT64_MAX};
    if (stat->ready < b->ready || stat->counts.delivered != b->delivered) b->since_ms = b->grown_ms = r->now_ms;
    else if (stat->ready > b->ready || refuses || (is_at_limit && stat->counts.enqueued != b->enqueued)) b->grown_ms = r->now_ms;
    b->ready = stat->ready;
    b->delivered = stat->counts.delivered;
    b->enqueued = stat->counts.enqueued;
    mem_free(map_u64_set(&r->after.backlogs, stat->id, b)); /* A queue that is moving can be seen twice. */
    c.duration_ms = b->grown_ms - b->since_ms;
    /* A retry queue, or one that keeps only the latest messages, is meant to have no consumers, unless it has had one. */
    bool empties_itself = (settings->has_dead_letter_exchange && queue_machine_has_expiring(w->machine, stat->id)) ||
                          (is_at_limit && !refuses);
    if (!c.duration_ms || (empties_itself && stat->counts.delivered == stat->counts.got)) return;
    c.kind = stat->consumers ? FINDING_CONSUMERS_NOT_READING : FINDING_NO_CONSUMERS;
    round_report(r, c, "The queue has grown to %" PRIu64 " ready messages, and %s.%s", stat->ready,
                 stat->consumers ? "its consumers take none" : "it has no consumers",
                 refuses ? " It refuses publishes until it is consumed, or its max-length or max-length-bytes is raised."
                 : is_at_limit ? " It has reached its max-length or max-length-bytes, and drops its oldest messages." : "");
}

static void check_queue(const struct walk *w, const struct queue_record *q, const struct queue_stat *stat)
{
    struct round *r = w->round;
    uint64_t messages = stat->ready + stat->unacked + stat->delayed;
    if (q->paused)
        round_report(r, (struct condition){FINDING_QUEUE_PAUSED, q->vhost, q->name}, "An operator has paused the queue's %s.",
                     !stat->publishes_paused ? "deliveries" : stat->deliveries_paused ? "deliveries and publishes" : "publishes");
    if (stat->dead_letters_pending)
        round_report(r, (struct condition){FINDING_DEAD_LETTERS_WAIT, q->vhost, q->name, .is_momentary = true,
                                           .progress = stat->ledger.removed[REMOVED_DEAD_LETTERED]},
                     "Dead letters wait, because their target is full or unavailable: %" PRIu64 ".", stat->dead_letters_pending);
    if (!messages) return;
    if (parking_is_queue(q->name)) {
        struct parking_source source = parking_source_of(q->name);
        struct condition c = {FINDING_PARKED_MESSAGES, q->vhost, q->name};
        if (source.kind == PARKING_OF_QUEUE)
            round_report(r, c, "Messages of the queue '%.*s' are parked here: %" PRIu64 ". Usually that queue's dead-letter exchange is "
                         "missing or has no matching binding, or they have failed too often.", SLICE_ARG(source.name), messages);
        else
            round_report(r, c, "Messages are parked here: %" PRIu64 ". Usually they are delayed or half messages that matched no queue, or "
                         "whose transaction was abandoned.", messages);
        return;
    }
    uint64_t returns = queue_machine_ages(w->machine, stat->id, w->machine_ms).highest_delivery_count;
    if (returns > REDELIVERIES_MAX && returns != AGE_UNKNOWN)
        round_report(r, (struct condition){FINDING_REDELIVERY_LOOP, q->vhost, q->name},
                     "A message has been redelivered %" PRIu64 " times, because its consumers keep returning it or crash on it.", returns);
    if (stat->ready && !q->paused && (!stat->consumers || (!stat->unacked && !queue_machine_waiting_reason(w->machine, stat->id))))
        check_backlog(w, stat, (struct condition){.vhost = q->vhost, .name = q->name});
}

/* A queue's consumer timeout says how long its work may take. Links and other work of the broker have no connection to close. */
static void check_holder(const struct walk *w, struct shard *s, const struct holder *h)
{
    const struct queue_record *q = watched_queue(s, h->queue);
    const struct queue_settings *settings = queue_machine_settings(w->machine, h->queue);
    struct slice connection = h->client.connection;
    uint64_t active_ms = u64_max(h->oldest_ms, h->settled_ms);
    if (!q || !settings || settings->consumer_timeout_ms >= 0 || active_ms + FINDINGS_INTERVAL_MS > w->machine_ms) return;
    if (!connection.size || !memmem(connection.data, connection.size, " -> ", 4)) return;
    uint64_t idle_ms = w->machine_ms - active_ms;
    struct queue_stat stat;
    bool is_one_job = h->messages == 1 && queue_machine_stat(w->machine, h->queue, &stat) && !stat.ready;
    struct condition c = {FINDING_HUNG_CONSUMER, q->vhost, q->name, connection, .is_harmless = is_one_job, .duration_ms = idle_ms};
    round_report(w->round, c, "The consumer on connection '%.*s' (user %.*s) has acknowledged nothing for %" PRIu64 " s. Messages that it "
                 "holds: %" PRIu64 ".", SLICE_ARG(connection), SLICE_ARG(h->client.user), idle_ms / 1000, h->messages);
}

static void check_group(const struct walk *w, struct shard *s)
{
    struct holder_list holders = {0};
    queue_machine_old_holders(w->machine, w->machine_ms - u64_min(w->machine_ms, FINDINGS_INTERVAL_MS), &holders);
    for (size_t i = 0; i < holders.count; i++) check_holder(w, s, &holders.items[i]);
    mem_free(holders.items);
    if (broker_parking_is_blocked(shard_broker(s), w->group))
        round_report(w->round, (struct condition){FINDING_PARKING_BLOCKED},
                     "Messages cannot go on, and wait with their source, because their parking queue cannot be declared.");
}

/* Checks the shard's next HTTP_SLICE queues. */
static void check_slice(struct shard *s, void *arg)
{
    struct walk *w = arg;
    struct broker *b = shard_broker(s);
    const struct node_settings *settings = shard_settings(s);
    unsigned count = 0;
    for (; w->group < settings->placement.group_count && !broker_refuses_clients(b); w->group += settings->shard_count) {
        w->machine = broker_leader(b, w->group) == settings->node ? broker_queues(b, w->group) : NULL;
        if (w->machine) w->machine_ms = group_machine_ms_at(broker_group(b, w->group), shard_now_ms(s));
        for (struct queue_stat stat; w->machine && queue_machine_next(w->machine, &w->cursor, &stat);) {
            const struct queue_record *q = watched_queue(s, stat.id);
            if (q) check_queue(w, q, &stat);
            if (++count == HTTP_SLICE) return;
        }
        if (w->machine) check_group(w, s);
        w->cursor = 0;
    }
    w->has_more = false;
}

void queue_rules_apply(struct round *r)
{
    uint16_t shards = node_settings(r->http->params.node)->shard_count;
    for (uint16_t i = 0; i < shards; i++)
        for (struct walk w = {r, .group = i ? i : shards, .has_more = true}; w.has_more && !http_is_interrupted(r->http);)
            shard_call_any(node_shard(r->http->params.node, i), check_slice, &w);
}
