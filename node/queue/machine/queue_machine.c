/* The queue machine's door: its life, its ports, entries in. */
#include "node/queue/machine/queue_machine.h"

#include "node/queue/machine/contents.h"
#include "node/queue/machine/machine_internal.h"
#include "node/queue/machine/team.h"

/* --- ports --- */

struct port_base *machine_port_create(void *machine)
{
    (void)machine;
    struct machine_port *p = mem_zalloc(sizeof *p);
    p->next_dseq = 1;
    list_init(&p->consumers);
    list_init(&p->members);
    return &p->base;
}

static void port_leave(void *machine, struct port_base *base, struct effects *effects)
{
    struct queue_machine *m = machine;
    struct machine_port *p = (struct machine_port *)base;
    while (!list_empty(&p->consumers)) {
        struct consumer *c = LIST_ITEM(p->consumers.next, struct consumer, port_link);
        stir(m, c->queue); /* another may be the active one now */
        consumer_remove(m, c, effects);
    }
    teams_part(p, effects);
    mqtt_port_leave(m, p, effects);
}

static void port_is_lost(void *machine, struct port_base *base, struct effects *effects)
{
    ((struct machine_port *)base)->lost = true;
    port_leave(machine, base, effects);
}

/* What it held goes back to its old place, then what waits there goes to others. */
static void port_destroy(void *machine, struct port_base *base, struct effects *effects)
{
    struct queue_machine *m = machine;
    struct machine_port *p = (struct machine_port *)base;
    port_leave(m, base, effects);
    settle_range(m, p, 1, UINT64_MAX - 1, SETTLE_FAIL, effects);
    pump_stirred(m, effects);
    map_u64_close(&p->chunks);
    mem_free(p->window_sizes);
    mem_free(p->cancelled);
    buf_close(&p->client);
    mem_free(p);
}

static void received(void *machine, struct port_base *base, struct effects *effects)
{
    struct machine_port *port = (struct machine_port *)base;
    window_received(port);
    port_may_take_more(machine, port, effects);
}

static const struct port_table_ops port_ops = {.create = machine_port_create,
                                               .leave = port_is_lost,
                                               .destroy = port_destroy,
                                               .apply = machine_command,
                                               .received = received};

/* --- the machine --- */

/* Downtime counts for messages, but not as time in which nobody used a queue. */
static void advance_time(struct queue_machine *m, const struct entry *entry, uint64_t time_ms)
{
    if (time_ms > m->now_ms) m->now_ms = time_ms;
    if (!m->accounting) return;
    bool was_after_outage = m->clock.after_outage;
    struct entry_wall wall = entry_wall(entry);
    uint64_t downtime_ms = machine_clock_take(&m->clock, m->now_ms, wall);
    if (m->now_ms < m->fork.forwarding_until_ms) m->fork.forwarding_until_ms += downtime_ms;
    m->now_ms += downtime_ms;
    if (wall.after_freeze) sync_suspend(m);
    if (downtime_ms) leases_restart(m);
    if (was_after_outage && !m->clock.after_outage) logs_correct_ages(m);
}

static void machine_apply(void *self, const struct entry *entry, struct effects *effects)
{
    struct queue_machine *m = self;
    struct entry_cursor cursor;
    struct part chunk;
    if (!port_table_entry(&m->ports, &cursor, entry)) return;
    m->entry_index = entry->index;
    advance_time(m, entry, cursor.time_ms);
    runs_next_entry(m->store);
    sync_note_term(m, entry->term);
    if (m->now_ms >= m->traces.due_ms) traces_expire(m);
    timers_run(m, effects);
    while (entry_cursor_next(&cursor, &chunk)) port_table_apply(&m->ports, chunk, effects);
    timers_run(m, effects); /* what came with no time to live and found no consumer */
}

static uint64_t machine_deadline(void *self)
{
    struct queue_machine *m = self;
    uint64_t at_ms = postponed_time(m), half_ms = halves_time(&m->halves);
    if (half_ms < at_ms) at_ms = half_ms;
    if (mqtt_timers_time(&m->mqtt) < at_ms) at_ms = mqtt_timers_time(&m->mqtt);
    if (m->traces.due_ms < at_ms) at_ms = m->traces.due_ms;
    if (machine_clock_deadline_ms(&m->clock) < at_ms) at_ms = machine_clock_deadline_ms(&m->clock);
    return m->timer_count && m->timers[0].at_ms < at_ms ? m->timers[0].at_ms : at_ms;
}

struct queue_machine *queue_machine_create(uint32_t group, struct store *store)
{
    struct queue_machine *m = mem_zalloc(sizeof *m);
    m->group = group;
    m->store = store;
    list_init(&m->dead);
    list_init(&m->histories);
    halves_init(&m->halves);
    outbox_init(&m->outbox);
    traces_init(&m->traces);
    mqtt_state_init(&m->mqtt);
    tombstones_init(&m->tombstones);
    recall_init(&m->delay_producers);
    port_table_init(&m->ports, &port_ops, m);
    return m;
}

void queue_machine_set_bounds(struct queue_machine *m, const struct queue_bounds *bounds)
{
    CHECK(bounds->expire_pages <= EXPIRE_PAGES_MAX);
    m->bounds = *bounds;
    m->ports.group_refusals = bounds->group_refusals;
}

void queue_machine_allow_spans(struct queue_machine *m)
{
    m->writes_spans = true;
}

const struct queue_bounds *queue_machine_bounds(const struct queue_machine *m)
{
    return &m->bounds;
}

void machine_clear(struct queue_machine *m, bool release)
{
    LIST_FOR(&m->ports.order,
             link) /* first, and without a look at their queues: a restore may have got half-way only */
    {
        struct machine_port *p = (struct machine_port *)LIST_ITEM(link, struct port_base, link);
        while (!list_empty(&p->consumers)) consumer_free(LIST_ITEM(p->consumers.next, struct consumer, port_link));
    }
    mqtt_state_clear(m);
    traces_clear(m);
    while (m->queue_count) queue_drop(m, m->order[m->queue_count - 1], NULL);
    port_table_close(&m->ports);
    while (!list_empty(&m->dead)) {
        struct dead_letter_record *d = LIST_ITEM(m->dead.next, struct dead_letter_record, link);
        list_remove(&d->link);
        d->pending = 0; /* no checkpoint comes back to a machine that is cleared */
        dead_letter_free(m, d);
    }
    histories_clear(m);
    postponed_clear(m);
    halves_clear(m);
    outbox_clear(m);
    inbox_close(&m->exchange_inbox);
    tombstones_clear(&m->tombstones);
    former_routes_clear(m);
    m->ledger = (struct ledger_counts){0};
    m->accounting = m->links = m->at_repair_level = false;
    m->clock = (struct machine_clock){0};
    m->fork = (struct fork){0};
    m->term = m->topology_index = m->legacy_number = 0;
    if (!release) store_forget_counts(m->store);
    m->timer_count = 0;
    m->run_number = 0;
    port_table_init(&m->ports, &port_ops, m);
    m->ports.group_refusals = m->bounds.group_refusals;
}

void queue_machine_destroy(struct queue_machine *m)
{
    store_close_counts(m->store);
    machine_clear(m, true);
    port_table_close(&m->ports);
    map_u64_close(&m->queues);
    mem_free(m->order);
    mem_free(m->timers);
    mem_free(m->postponed);
    halves_close(&m->halves);
    mem_free(m->due);
    mem_free(m->stirred);
    pile_close(&m->pending);
    mem_free(m->indexed);
    mem_free(m);
}

static const char *machine_unknown(void *self)
{
    return port_table_unknown(&((struct queue_machine *)self)->ports);
}

static uint64_t machine_time(void *self)
{
    return ((struct queue_machine *)self)->now_ms;
}

static bool machine_uses_wall_clock(void *self)
{
    return ((struct queue_machine *)self)->accounting;
}

/* One ack may stand for tens of thousands of messages. */
static uint64_t machine_replay_work(void *self)
{
    return ((struct queue_machine *)self)->deliveries;
}

static uint64_t machine_small_bytes(void *self)
{
    return ((struct queue_machine *)self)->small_bytes;
}

static uint64_t machine_consumed_bytes(void *self)
{
    return ((struct queue_machine *)self)->consumed_bytes;
}

static bool machine_has_readers(void *self)
{
    return ((struct queue_machine *)self)->log_count;
}

struct machine queue_machine_as_machine(struct queue_machine *m)
{
    static const struct machine_ops ops = {.apply = machine_apply,
                                           .checkpoint = machine_checkpoint,
                                           .checkpoint_done = machine_checkpoint_done,
                                           .restore = machine_restore,
                                           .digest = machine_digest,
                                           .digest_slowly = machine_digest_slowly,
                                           .check = machine_check,
                                           .deadline_ms = machine_deadline,
                                           .unknown = machine_unknown,
                                           .time_ms = machine_time,
                                           .uses_wall_clock = machine_uses_wall_clock,
                                           .replay_work = machine_replay_work,
                                           .small_bytes = machine_small_bytes,
                                           .consumed_bytes = machine_consumed_bytes,
                                           .has_readers = machine_has_readers,
                                           .list_contents = machine_list_contents,
                                           .find_contents = machine_find_contents};
    return (struct machine){&ops, m};
}

void queue_machine_traffic(const struct queue_machine *m, uint64_t *awaited, uint64_t *deliveries)
{
    *awaited = m->awaited;
    *deliveries = m->delivered_weight;
}

static void tell_cancelled(const struct machine_port *port, struct effects *effects)
{
    for (uint32_t i = 0; i < port->cancelled_count; i++) {
        struct effect *e = effects_add(effects, EFFECT_CANCELLED, port->base.id);
        e->consumer = port->cancelled[i].consumer;
        e->a = port->cancelled[i].timeout_ms;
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
    tell_cancelled(port, effects);
    tell_settled(port, in_hand, effects);
    while (in_hand < port->next_dseq && (item = unacked_next(port, &in_hand)))
        emit_delivery(m, port, in_hand, item, effects);
    port_table_hello(&m->ports, id, known, effects);
    tell_cancelled(port, effects);
    teams_tell(port, effects);
    LIST_FOR(&port->consumers, link) credit_tell(LIST_ITEM(link, struct consumer, port_link), effects);
}

void queue_machine_deliver(struct queue_machine *m, uint64_t id, uint64_t dseq, struct effects *effects)
{
    struct machine_port *port = (struct machine_port *)port_table_find(&m->ports, id);
    const struct unacked_item *item = port ? unacked_at(port, dseq) : NULL;
    if (item) emit_delivery(m, port, dseq, item, effects);
}

static void tell_unused(void *effects, uint64_t queue)
{
    effects_add(effects, EFFECT_QUEUE_UNUSED, 0)->queue = queue;
}

void queue_machine_unused(struct queue_machine *m, struct effects *effects)
{
    queue_machine_tombstones(m, tell_unused, effects);
    for (size_t i = 0; i < m->queue_count; i++)
        if (m->order[i]->unused_told) tell_unused(effects, m->order[i]->id);
}

bool queue_machine_keeps_queue(const struct queue_machine *m, uint64_t queue)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    return q && !q->unused_told;
}

void queue_machine_nodes(const struct queue_machine *m,
                         void (*each)(void *arg, uint8_t node, uint32_t epoch_min, uint32_t epoch_max), void *arg)
{
    port_table_nodes(&m->ports, each, arg);
}
