/* The lifecycle of a port, its HELLO, and what the other parts may do with it. */
#include "node/queue/machine/close_command.h"
#include "node/queue/machine/mqtt/mqtt.h"
#include "node/queue/machine/queues/abandoned.h"
#include "node/queue/machine/queues/handover.h"
#include "node/queue/machine/queues/notices.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/queues/transaction.h"
#include "node/queue/machine/streams/streams.h"

_Static_assert(offsetof(struct machine_port, base) == 0, "port_base_of() relies on it");

struct port_base *machine_port_create(void *machine)
{
    owners_charge_objects(machine);
    struct machine_port *p = mem_zalloc(sizeof *p);
    p->queueing = ((struct queue_machine *)machine)->queueing;
    p->next_dseq = 1;
    list_init(&p->consumers);
    list_init(&p->parts.members);
    return &p->base;
}

static void port_leave(void *machine, struct port_base *base, struct effects *effects)
{
    struct queue_machine *m = machine;
    struct machine_port *p = (struct machine_port *)base;
    machine_port_remove_consumers(m, p, ALL_QUEUES, effects);
    consumer_groups_leave(p, effects);
    mqtt_port_leave(m, p, effects);
    transaction_port_leave(m, p, effects);
    CHECK(!p->parts.mqtt);
    CHECK(list_empty(&p->consumers));
}

static void port_is_lost(void *machine, struct port_base *base, struct effects *effects)
{
    ((struct machine_port *)base)->lost = true;
    port_leave(machine, base, effects);
}

/* Its unacknowledged messages are requeued, and go to other consumers. */
static void port_destroy(void *machine, struct port_base *base, struct effects *effects)
{
    struct queue_machine *m = machine;
    struct machine_port *p = (struct machine_port *)base;
    port_leave(m, base, effects);
    if (p->requested_limit || p->limited_owners.size) unacked_limit_request(m, p, 0, (struct slice){0});
    abandoned_release_prefetched(m, p, effects);
    settle_range(m, p, 1, UINT64_MAX - 1, SETTLE_FAIL, effects);
    queues_deliver_changed(m, effects);
    CHECK(list_empty(&p->parts.members));
    partition_results_forget(m, base->id);
    map_u64_close(&p->chunks);
    mem_free(p->window_sizes);
    mem_free(p->cancelled);
    buf_close(&p->client);
    buf_close(&p->limited_owners);
    mem_free(p);
}

static void return_prefetched(struct queue_machine *m, struct machine_port *port, const struct command_orderly_close *c,
                              struct effects *effects)
{
    struct map_u64 consumers = {0};
    const struct unacked_item *item;
    CHECK(list_empty(&port->consumers));
    for (uint64_t dseq = 0; (item = unacked_next(port, &dseq));) {
        bool is_oldest = !item->consumer || !map_u64_set(&consumers, item->consumer, port);
        uint8_t outcome = is_oldest && c->kind == CLOSE_FAILS_OLDEST ? SETTLE_FAIL : SETTLE_RELEASE;
        settle_range(m, port, dseq, dseq, dseq > c->received ? SETTLE_UNSEEN : outcome, effects);
    }
    map_u64_close(&consumers);
}

void machine_port_close(struct queue_machine *m, struct machine_port *port, const struct command *command,
                        struct effects *effects)
{
    struct command_orderly_close orderly;
    port->lost = command_close_lost(command->payload);
    /* The deliveries to a link never count, however it closes. */
    if (machine_has(m, SINCE_ORDERLY_CLOSE) && !port->link.id &&
        command_orderly_close_decode(command->payload, &orderly)) {
        port_leave(m, &port->base, effects);
        return_prefetched(m, port, &orderly, effects);
    }
    port_table_remove(&m->ports, &port->base, effects);
}

static void received(void *machine, struct port_base *base, struct effects *effects)
{
    struct machine_port *port = (struct machine_port *)base;
    window_received(port);
    machine_port_deliver(machine, port, effects);
}

const struct port_table_ops machine_port_ops = {.create = machine_port_create,
                                                .leave = port_is_lost,
                                                .destroy = port_destroy,
                                                .apply = machine_command,
                                                .received = received,
                                                .admits = handovers_admit};

/* --- for the other parts --- */

struct port_parts *port_parts_of(const struct machine_port *port)
{
    return (struct port_parts *)&port->parts;
}

struct slice machine_port_client(const struct machine_port *port)
{
    return buf_slice(&port->client);
}

void machine_port_refuse(struct machine_port *port, const struct command *command, struct effects *effects)
{
    if (!port) return;
    CHECK(command->number == port->base.applied);
    port_table_refuse(&port->base, command->number, effects);
    port->link.refusing = port->link.ordered;
}

bool machine_port_is_refusing(const struct machine_port *port)
{
    CHECK(!port->link.refusing || port->link.ordered);
    return port->link.refusing;
}

struct delivered_message machine_port_delivery(struct machine_port *port, uint64_t dseq)
{
    const struct unacked_item *item = unacked_at(port, dseq);
    if (!item) return (struct delivered_message){0};
    CHECK(dseq < port->next_dseq);
    return (struct delivered_message){true, item->queue, dedup_place(item->level, item->number)};
}

void machine_port_tell_cancelled(struct machine_port *port, uint32_t consumer, struct effects *effects)
{
    CHECK(consumer);
    consumer_keep_cancelled(port, (struct cancelled){consumer, 0});
    if (effects) effects_add(effects, EFFECT_CANCELLED, port->base.id)->consumer = consumer;
}

void machine_port_remove_consumers(struct queue_machine *m, struct machine_port *port, uint64_t queue,
                                   struct effects *effects)
{
    LIST_FOR_SAFE(&port->consumers, link) {
        struct consumer *c = LIST_ITEM(link, struct consumer, port_link);
        CHECK(c->port == port);
        queue_mark_changed(m, c->queue); /* Another consumer may become active, or gain the port's prefetch. */
        if (queue == ALL_QUEUES || c->queue->id == queue) consumer_remove(m, c, effects);
    }
}

void machine_port_return_deliveries(struct queue_machine *m, struct machine_port *port, uint64_t queue,
                                    uint64_t last_sent, struct effects *effects)
{
    struct queue *q = queue_find(m, queue);
    const struct unacked_item *item;
    CHECK(q);
    for (uint64_t dseq = 0; (item = unacked_next(port, &dseq));) {
        struct slot *slot = item->queue == queue ? queue_slot(m, q, item->level, item->number) : NULL;
        if (!slot) continue;
        CHECK(slot->state == SLOT_UNACKED);
        if (dseq <= last_sent) slot->redelivered = true;
        settle_range(m, port, dseq, dseq, SETTLE_UNSEEN, effects);
    }
}

/* --- for the leader --- */

static void tell_cancelled(const struct machine_port *port, struct effects *effects)
{
    CHECK(port->cancelled_count <= PORT_NOTICES_MAX);
    for (uint32_t i = 0; i < port->cancelled_count; i++) {
        struct effect *e = effects_add(effects, EFFECT_CANCELLED, port->base.id);
        e->consumer = port->cancelled[i].consumer;
        e->cancelled.timeout_ms = port->cancelled[i].timeout_ms;
    }
}

/* A port takes a gap for a loss, and would ask for ever: what is missing was settled meanwhile, without it. */
static void tell_settled(struct machine_port *port, uint64_t in_hand, struct effects *effects)
{
    uint64_t dseq = in_hand, last = in_hand, follow = 0;
    const struct unacked_item *item;
    while (dseq < port->next_dseq && (item = unacked_next(port, &dseq))) {
        if (!item->queue) continue; /* Its queue is deleted, so it is not delivered again. */
        last = dseq;
        follow++;
    }
    CHECK(follow <= port->unacked);
    if (in_hand + follow + 1 >= port->next_dseq) return;
    struct effect *e = effects_add(effects, EFFECT_SETTLED, port->base.id);
    e->dseq = last;
    e->number = port->next_dseq - 1;
}

/* Deliveries come before the last reply, as they did the first time: a get whose reply comes without a message is answered
 * with "empty". Cancelled consumers are told twice: before the last reply, which a client takes as proof that what it
 * acked before is gone; and after it, for that reply may be the one that announces the consumer. */
void queue_machine_hello(struct queue_machine *m, uint64_t id, bool known, uint64_t in_hand, struct effects *effects)
{
    struct machine_port *port = (struct machine_port *)port_table_find(&m->ports, id);
    const struct unacked_item *item;
    if (!port) {
        port_table_hello(&m->ports, id, known, effects);
        return;
    }
    handovers_tell(m, port, effects);
    tell_cancelled(port, effects);
    tell_settled(port, in_hand, effects);
    while (in_hand < port->next_dseq && (item = unacked_next(port, &in_hand)))
        emit_delivery(m, port, in_hand, item, effects);
    partition_results_tell(m, id, effects);
    port_table_hello(&m->ports, id, known, effects);
    tell_cancelled(port, effects);
    consumer_groups_tell(port, effects);
    window_tell_needed(port, effects);
    LIST_FOR(&port->consumers, link) credit_tell(LIST_ITEM(link, struct consumer, port_link), effects);
}

void queue_machine_deliver(struct queue_machine *m, uint64_t id, uint64_t dseq, struct effects *effects)
{
    struct machine_port *port = (struct machine_port *)port_table_find(&m->ports, id);
    const struct unacked_item *item = port ? unacked_at(port, dseq) : NULL;
    if (item) emit_delivery(m, port, dseq, item, effects);
}

void queue_machine_nodes(const struct queue_machine *m,
                         void (*each)(void *arg, uint8_t node, uint32_t epoch_min, uint32_t epoch_max), void *arg)
{
    port_table_nodes(&m->ports, each, arg);
}
