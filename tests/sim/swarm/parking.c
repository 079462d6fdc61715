#include "tests/sim/swarm/parking.h"

#include "node/formats/message/parked.h"
#include "node/formats/message/properties.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/leader/move.h"
#include "node/queue/machine/take.h"
#include "router/members.h"
#include "router/parking.h"
#include "tests/sim/swarm/wire.h"

enum {
    ROUND_GAP_MS = 1500, /* between two rounds over all parking queues under load */
    DRAIN_GAP_MS = 100,
    ATTEMPT_TIMEOUT_MS = 4000,
    REPAIRED_ROUNDS = 20, /* in which the drain sends messages on, before it deletes them */
};

struct parking_client {
    struct swarm *s;
    struct random random;
    uint64_t next_ms;
    uint64_t cursor; /* of this round, in the topology's queues */
    unsigned repaired_rounds;
    unsigned alarm_attempts; /* in which the drain has sent messages on during a disk alarm */
    bool has_seen_parking; /* All nodes have the feature level. */
    struct mover mover;    /* Its queue is 0 between two attempts. */
    const struct world *cluster;
    uint64_t term, deadline_ms;
    uint64_t sent_on, stayed;
};

struct parking_client *parking_client_create(struct swarm *s)
{
    struct parking_client *p = mem_zalloc(sizeof *p);
    p->s = s;
    p->random = (struct random){s->plan.seed};
    s->history.unparked_from_ms = NEVER;
    return p;
}

void parking_client_destroy(struct parking_client *p)
{
    mem_free(p);
}

/* Returns the queue's bit for `message.parked_in`, or 0 if it is not a parking queue of the plan. */
static unsigned bit_of(const struct queue_record *queue)
{
    struct parking_source source = parking_source_of(queue->name);
    if (source.kind != PARKING_OF_QUEUE) return source.kind == PARKING_NO_SOURCE ? 0 : PARKED_BY_EXCHANGE;
    unsigned index = wire_queue_of(source.name);
    return slice_is(source.name, plan_queue_name(index)) ? 1U << index : 0;
}

static void record_parked(struct parking_client *p, const struct queue_record *queue, struct slice content)
{
    struct content stored;
    struct amqp_properties_brief brief;
    CHECK(content_decode(content, &stored));
    CHECK(!amqp_properties_brief(stored.properties, &brief));
    struct parked_headers parked = parked_headers_read(brief.headers);
    struct message *message = wire_read_body(&p->s->history, stored.body);
    bool is_status_check = wire_read_properties(stored.properties, &(struct delivery){0});
    /* A restore brings no headers for the messages that were on their way to the queue. */
    if (!p->s->plan.site && (!parked.reason.size || !parked.origin.size || !parked.destination.size))
        world_fail(p->s->w, "a message in %.*s does not say why it is parked", (int)queue->name.size,
                   (const char *)queue->name.data);
    if (message && !is_status_check) {
        p->stayed += !(message->parked_in & bit_of(queue));
        message->parked_in |= bit_of(queue);
    }
}

static void delete_parked(struct parking_client *p, struct host *h, const struct queue_record *queue)
{
    struct waiting_message messages[TAKE_MESSAGES_MAX];
    struct command_take take = {.request = 1, .queue = queue->id};
    size_t count = queue_machine_waiting(h->queues, queue->id, &(uint64_t){0}, messages, TAKE_MESSAGES_MAX);
    for (const struct waiting_message *m = messages; m < messages + count; m++) {
        struct part content = m->content.blob ? m->content : store_cached(h->store, m->location);
        if (!content.blob) {
            store_prefetch(h->store, m->location);
            continue;
        }
        record_parked(p, queue, part_slice(content));
        take.messages[take.count++].place = m->place;
    }
    if (!take.count) return;
    command_take_encode(host_system_writer(h), &take);
    host_system_flush(h);
}

static void visit_queue(struct parking_client *p, const struct queue_record *queue)
{
    struct swarm *s = p->s;
    struct broker *b = inspector_find_leader(s, queue->group);
    struct host *h = b ? host_of_led_group(b, queue->group) : NULL;
    struct queue_stat stat;
    if (!h || !queue_machine_stat(h->queues, queue->id, &stat) || !stat.ready) return;
    /* No repair is final during an alarm, and messages that are parked again each time would keep the alarm on. */
    bool needs_space = s->phase >= PHASE_DRAIN && filling_has_alarm(s->w);
    if (p->repaired_rounds >= REPAIRED_ROUNDS || (needs_space && p->alarm_attempts >= REPAIRED_ROUNDS)) {
        delete_parked(p, h, queue);
        return;
    }
    p->alarm_attempts += needs_space;
    world_say(s->w, "the messages in %.*s are sent on", (int)queue->name.size, (const char *)queue->name.data);
    if (s->history.unparked_from_ms == NEVER) s->history.unparked_from_ms = swarm_now_ms(s);
    p->mover = (struct mover){.group = queue->group, .queue = queue->id};
    p->cluster = s->w;
    p->term = host_term(h);
    p->deadline_ms = swarm_now_ms(s) + ATTEMPT_TIMEOUT_MS;
}

static void continue_attempt(struct parking_client *p)
{
    struct broker *b = p->cluster == p->s->w ? inspector_find_leader(p->s, p->mover.group) : NULL;
    bool goes_on = b && host_term(host_of_led_group(b, p->mover.group)) == p->term && swarm_now_ms(p->s) < p->deadline_ms;
    if (goes_on && broker_move(b, &p->mover) < MOVER_DONE) return;
    p->sent_on += p->mover.moved;
    p->mover.queue = 0;
}

static void end_round(struct parking_client *p)
{
    struct swarm *s = p->s;
    bool is_repaired = s->phase >= PHASE_DRAIN;
    for (unsigned vhost = 0; vhost < s->plan.vhosts; vhost++) is_repaired &= operator_is_done(s->operators[vhost]);
    p->repaired_rounds += is_repaired;
    p->cursor = 0;
    p->next_ms = swarm_now_ms(s) + (s->phase == PHASE_LOAD ? random_below(&p->random, 2 * ROUND_GAP_MS) : DRAIN_GAP_MS);
}

void parking_client_tick(struct parking_client *p)
{
    struct swarm *s = p->s;
    if (s->plan.upgrades_under_load && !p->has_seen_parking) {
        s->history.discards_until_ms = swarm_now_ms(s);
        p->has_seen_parking = cluster_level(s) >= LEVEL_OF_VERSION_1_3;
    }
    if (p->mover.queue) continue_attempt(p);
    if (p->mover.queue || swarm_now_ms(s) < p->next_ms || (s->phase != PHASE_LOAD && s->phase < PHASE_DRAIN)) return;
    /* In half of the runs, only the broker itself sends messages on under load. */
    if (s->phase == PHASE_LOAD && s->plan.seed % 2) return;
    struct broker *b = NULL;
    for (uint32_t group = 1; !b && group <= s->plan.groups; group++) b = inspector_find_leader(s, group);
    const struct queue_record *queue = NULL;
    while (b && !p->mover.queue && (queue = topology_next_queue(broker_topology(b), &p->cursor)))
        if (bit_of(queue)) visit_queue(p, queue);
    if (!queue) end_round(p);
}

void parking_client_summarize(const struct parking_client *p, char *text, size_t text_size)
{
    if (p->sent_on || p->stayed)
        snprintf(text + strlen(text), text_size - strlen(text), "; %u parked messages sent on, %u stayed",
                 (unsigned)p->sent_on, (unsigned)p->stayed);
}
