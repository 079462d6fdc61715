/* The forwarding part, as the core sees it. */
#include "node/queue/machine/forwarding/awaited.h"
#include "node/queue/machine/forwarding/private.h"

static void open_state(struct queue_machine *m)
{
    CHECK(!m->forwarding);
    m->forwarding = mem_zalloc(sizeof *m->forwarding);
    list_init(&m->forwarding->unrouted);
    delayed_open(m);
    outbox_init(&m->forwarding->outbox);
    tombstones_init(&m->forwarding->tombstones);
    producers_init(&m->forwarding->delay_producers);
    recall_init(&m->forwarding->awaited);
    recall_init(&m->forwarding->awaited_counts);
}

static void close_state(struct queue_machine *m)
{
    LIST_FOR_SAFE(&m->forwarding->unrouted, link) pending_destroy(m, LIST_ITEM(link, struct pending_message, link));
    postponed_clear(m);
    outbox_clear(m);
    inbox_close(&m->forwarding->exchange_inbox);
    tombstones_clear(&m->forwarding->tombstones);
    former_routes_clear(m);
    recall_close(&m->forwarding->awaited);
    recall_close(&m->forwarding->awaited_counts);
    CHECK(!m->forwarding->scheduled_count);
    CHECK(!m->forwarding->spill.charged_bytes);
    mem_free(m->forwarding);
    m->forwarding = NULL;
}

static bool is_pristine(const struct queue_machine *m)
{
    return !m->forwarding->last_number && !m->forwarding->last_serial && !m->forwarding->tombstones.by_queue.count;
}

static bool apply(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                  struct effects *effects)
{
    if (port && command->type == COMMAND_SCHEDULED) awaited_reply(m, port, command, effects);
    if (port) return command->type == COMMAND_SCHEDULED;
    switch (command->type) {
    case COMMAND_ROUTE:
        outbox_route(m, command, effects);
        return true;
    case COMMAND_FORWARD:
        inbox_receive(m, command, chunk, effects);
        return true;
    case COMMAND_FORWARDED:
        outbox_forwarded(m, command, effects);
        return true;
    case COMMAND_RECUR:
        recurring_apply(m, command, chunk, effects);
        return true;
    default:
        return false;
    }
}

static bool check(struct queue_machine *m, struct err *err)
{
    return outbox_check(&m->forwarding->outbox, err) && delayed_check(m, err);
}

static uint64_t discard(struct queue_machine *m, const struct command_discard *c, struct effects *effects)
{
    CHECK(c->range.count);
    if (c->range.kind == CONTENT_FORWARDED) return outbox_discard(m, &c->range, effects);
    return c->range.kind == CONTENT_POSTPONED ? postponed_discard(m, &c->range) : 0;
}

static void promote(struct queue_machine *m, const struct promotion *p)
{
    if (!p->is_fork) return;
    CHECK(!m->fork.marks.forwarded);
    m->fork.marks.forwarded = m->forwarding->last_number;
    m->fork.marks.postponed = m->forwarding->last_serial;
    if (p->is_recreation) m->forwarding->tag = (uint16_t)(1 + (p->fork_id % UINT16_MAX));
}

uint32_t queue_machine_forward_source(const struct queue_machine *m)
{
    CHECK(m->group <= FORWARD_GROUP_MASK);
    return (uint32_t)m->forwarding->tag << FORWARD_TAG_SHIFT | m->group;
}

static void add_metrics(const struct queue_machine *m, struct queue_machine_figures *figures)
{
    figures->postponed = queue_machine_postponed(m);
}

/* --- blocks --- */

static void digest_number(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)f;
    buf_put_le64(b, m->forwarding->last_number);
}

static void restore_number(struct queue_machine *m, struct reader *r)
{
    CHECK(!m->forwarding->last_number);
    m->forwarding->last_number = reader_le64(r);
}

static bool has_tag(const struct queue_machine *m)
{
    return m->forwarding->tag;
}

static void digest_tag(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)f;
    buf_put_le16(b, m->forwarding->tag);
}

static void restore_tag(struct queue_machine *m, struct reader *r)
{
    m->forwarding->tag = reader_le16(r);
    if (!m->forwarding->tag) reader_fail(r);
}

static void digest_inboxes(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    CHECK(machine_has(m, SINCE_ACCOUNTING));
    inbox_encode(&m->forwarding->exchange_inbox, b);
    recall_encode(&m->forwarding->delay_producers.highest, b, f);
    if (machine_has(m, SINCE_EXACT_SEQUENCES)) range_table_encode(&m->forwarding->delay_producers.gaps, b, f);
    tombstones_encode(&m->forwarding->tombstones, b);
}

/* A key begins with the ID of its exchange and the name of its vhost (postponed.c). */
static void charge_delay_producers(struct queue_machine *m)
{
    const struct recall *producers = &m->forwarding->delay_producers.highest;
    LIST_FOR(&producers->order, link) {
        const struct recall_entry *e = LIST_ITEM(link, struct recall_entry, link);
        struct reader key = reader_of(slice_of(e->key, e->size));
        reader_varint(&key);
        owners_charge_vhost(m, reader_counted(&key));
        mem_owner_adopt(e);
    }
    mem_owner_adopt(producers->entries.slots);
}

static void restore_inboxes(struct queue_machine *m, struct reader *r)
{
    CHECK(!m->forwarding->exchange_inbox.count);
    inbox_decode(&m->forwarding->exchange_inbox, r);
    recall_decode(&m->forwarding->delay_producers.highest, r);
    charge_delay_producers(m);
    if (machine_has(m, SINCE_EXACT_SEQUENCES)) producers_decode_gaps(&m->forwarding->delay_producers, r);
    owners_charge_objects(m);
    tombstones_decode(&m->forwarding->tombstones, r);
}

static void encode_outbox(struct queue_machine *m, struct checkpoint *c)
{
    CHECK(machine_has(m, SINCE_ACCOUNTING));
    outbox_encode(m, c);
    former_routes_encode(m, checkpoint_manifest(c));
}

static void restore_outbox(struct queue_machine *m, struct reader *r)
{
    CHECK(!m->forwarding->outbox.lanes.count);
    outbox_restore(m, r);
    former_routes_restore(m, r);
}

static void digest_outbox(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    CHECK(machine_has(m, SINCE_ACCOUNTING));
    outbox_digest(&m->forwarding->outbox, b, f);
    buf_put_le64(b, former_routes_digest(m));
}

const struct machine_part forwarding_part = {
    .open = open_state,
    .close = close_state,
    .is_pristine = is_pristine,
    .apply = apply,
    .next_deadline_ms = postponed_time,
    .run_timers = postponed_due,
    .check = check,
    .visit_messages = forwarding_visit_messages,
    .discard = discard,
    .promote = promote,
    .checkpoint_done = delayed_checkpoint_done,
    .list_owners = delayed_list_owners,
    .forget = postponed_forget,
    .add_metrics = add_metrics,
    .blocks[BLOCK_PENDING_NUMBER] = {.restore = restore_number, .digest = digest_number},
    .blocks[BLOCK_PENDING] = {.encode = forwarding_encode_pending,
                              .restore = forwarding_restore_pending,
                              .digest = forwarding_digest_pending},
    .blocks[BLOCK_INBOXES] = {.restore = restore_inboxes, .digest = digest_inboxes},
    .blocks[BLOCK_OUTBOX] = {.encode = encode_outbox, .restore = restore_outbox, .digest = digest_outbox},
    .blocks[BLOCK_FORWARD_TAG] = {SECTION_FORWARD_TAG, has_tag, NULL, restore_tag, digest_tag},
    .blocks[BLOCK_DELAYED_RUNS] = {SECTION_DELAYED_RUNS, delayed_runs_exist, delayed_runs_encode, delayed_runs_restore,
                                   delayed_runs_digest},
    .blocks[BLOCK_SPILL_FLOORS] = {SECTION_SPILL_FLOORS, spill_floors_exist, NULL, spill_floors_restore,
                                   spill_floors_digest},
    .blocks[BLOCK_AWAITED] = {SECTION_AWAITED, awaited_exist, NULL, awaited_restore, awaited_digest},
    .blocks[BLOCK_SCHEDULE_KEYS] = {SECTION_SCHEDULE_KEYS, delayed_keys_exist, delayed_keys_encode, delayed_keys_restore,
                                    delayed_keys_digest},
};
