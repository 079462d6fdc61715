/* The held part, as the core sees it. */
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/held/private.h"
#include "node/queue/machine/queues/queues.h"

static void open_state(struct queue_machine *m)
{
    CHECK(!m->held);
    m->held = mem_zalloc(sizeof *m->held);
    halves_init(&m->held->halves);
    list_init(&m->held->histories);
}

static void close_state(struct queue_machine *m)
{
    histories_clear(m);
    halves_clear(m);
    CHECK(!m->held->halves.count);
    mem_free(m->held);
    m->held = NULL;
}

static bool has_halves(const struct queue_machine *m)
{
    return !halves_empty(&m->held->halves);
}

static bool is_pristine(const struct queue_machine *m)
{
    return !has_halves(m) && list_empty(&m->held->histories);
}

static bool apply(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                  struct effects *effects)
{
    struct command_history c;
    uint64_t number;
    (void)chunk;
    if (!port && command->type == COMMAND_DELIVERED) {
        if (command_delivered_decode(command->payload, &number)) halves_note_delivered(m, number);
        return true;
    }
    if (!port || command->type != COMMAND_HISTORY_BIND) return false;
    uint8_t code = command_history_decode(command->payload, &c) ? REPLY_OK : REPLY_INVALID;
    if (code == REPLY_OK) history_bind(m, &c, effects);
    port_table_reply(port_base_of(port), command->number, code, NO_RESULT, (struct slice){0}, effects);
    return true;
}

void held_count_pending(struct queue_machine *m, const struct pending_message *d, bool is_pending)
{
    if (d->kind != PENDING_STATUS_CHECK) return;
    CHECK(is_pending || m->held->halves.checks_pending);
    if (is_pending) m->held->halves.checks_pending++;
    else m->held->halves.checks_pending--;
}

static uint64_t next_deadline_ms(const struct queue_machine *m)
{
    return halves_time(&m->held->halves);
}

static void digest_halves(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    buf_put_le64(b, halves_digest(&m->held->halves, f));
}

static bool check(struct queue_machine *m, struct err *err)
{
    return halves_check(m, err);
}

static void visit_messages(const struct queue_machine *m, message_visitor *visit, void *arg)
{
    for (size_t i = 0; i < m->held->halves.count; i++) {
        const struct half *h = m->held->halves.heap[i];
        struct visited_message message = {{CONTENT_HALF, 0, h->serial},
                                          h->message->kept.content,
                                          .exchange = h->names.exchange,
                                          .routing_key = h->names.routing_key,
                                          .owner = h->message->owner};
        CHECK(h->place == i);
        half_key_read(h->names.key, &message.user, &message.vhost, &(struct slice){0});
        visit(arg, &message);
    }
    histories_visit(m, visit, arg);
}

static uint64_t discard(struct queue_machine *m, const struct command_discard *c, struct effects *effects)
{
    (void)effects;
    CHECK(c->range.count);
    if (c->range.kind == CONTENT_HALF) return halves_discard(m, &c->range);
    return c->range.kind == CONTENT_HISTORY ? histories_discard(m, c) : 0;
}

static void promote(struct queue_machine *m, const struct promotion *p)
{
    if (p->is_fork) m->fork.marks.half = m->held->halves.serial;
}

static void forget(struct queue_machine *m, const struct command_forget *c)
{
    CHECK(machine_has(m, SINCE_ACCOUNTING));
    if (!c->exchange.size) halves_forget(m, c->vhost, c->below);
    histories_forget(m, c);
}

static void add_metrics(const struct queue_machine *m, struct queue_machine_figures *figures)
{
    CHECK(m->held->halves.count == m->held->halves.open.count);
    figures->halves = m->held->halves.count;
    figures->overdue_halves = 0;
    for (size_t i = 0; i < m->held->halves.count; i++) {
        const struct half *h = m->held->halves.heap[i];
        figures->overdue_halves += m->now_ms > h->since_ms + (h->checks + 1) * h->check_after_ms;
    }
}

const struct machine_part held_part = {
    .open = open_state,
    .close = close_state,
    .is_pristine = is_pristine,
    .apply = apply,
    .next_deadline_ms = next_deadline_ms,
    .run_timers = halves_due,
    .check = check,
    .visit_messages = visit_messages,
    .discard = discard,
    .promote = promote,
    .restart_leases = halves_restart_last_checks,
    .list_owners = histories_list_owners,
    .forget = forget,
    .add_metrics = add_metrics,
    .blocks[BLOCK_HISTORIES] = {.encode = histories_encode, .restore = histories_restore, .digest = histories_digest},
    .blocks[BLOCK_HALVES] = {SECTION_HALVES, has_halves, halves_encode, halves_restore, digest_halves,
                             .is_always_digested = true},
};
