/* The core's own state, as a part: the clock, the ledger, the topology index and the last fork. */
#include "node/queue/machine/core/largest.h"
#include "node/queue/machine/core/private.h"
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/window.h"

/* So long after a fork, forwarded messages count as redelivered. All replicas must agree on it. */
enum { FORK_FORWARDING_MS = 60000 };

static void open_state(struct queue_machine *m)
{
    CHECK(!m->pinned.count);
    m->version = MACHINE_VERSION_FIRST;
    m->now_ms = m->term = m->topology_index = m->legacy_number = m->run_number = 0;
    m->clock = (struct machine_clock){0};
    m->outage = (struct outage_marks){0};
    m->ledger = (struct ledger_counts){0};
    m->fork = (struct fork){0};
}

/* No checkpoint comes back to a machine that is closed. */
static void close_state(struct queue_machine *m)
{
    pile_close(&m->pinned);
    mem_free(m->former_histories.items);
    m->former_histories = (struct former_histories){0};
}

static bool is_pristine(const struct queue_machine *m)
{
    return !m->run_number;
}

static bool apply(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                  struct effects *effects)
{
    (void)chunk;
    if (port) return false;
    if (command->type >= COMMAND_SYNC && command->type <= COMMAND_FORWARDED)
        machine_upgrade(m, MACHINE_VERSION_ACCOUNTING);
    switch (command->type) {
    case COMMAND_SYNC:
        sync_apply(m, command, effects);
        return true;
    case COMMAND_FORGET:
        forget_apply(m, command);
        return true;
    case COMMAND_DISCARD:
        discard_apply(m, command, effects);
        return true;
    default:
        return compat_apply(m, command, effects);
    }
}

static uint64_t next_deadline_ms(const struct queue_machine *m)
{
    return machine_clock_deadline_ms(&m->clock);
}

/* Closing the ports can publish wills and dead letters, so it comes before the other parts note their marks. */
static void change_cluster(struct queue_machine *m, const struct promotion *p)
{
    sync_suspend(m);
    queues_close_node_ports(m);
    memset(m->ports.floor, 0, sizeof m->ports.floor);
    memcpy(m->ports.floor, p->floors, sizeof p->floors);
    if (machine_has(m, SINCE_WALL_CLOCK)) machine_clock_change_site(&m->clock, m->now_ms, p->skipped_ms, p->wall_ms);
    outage_mark(m);
}

static void promote(struct queue_machine *m, const struct promotion *p)
{
    CHECK(p->is_fork || !p->is_recovery);
    m->entry_number++;
    m->entry_removals = m->entry_skips = m->entry_urgent = 0;
    m->entry_unacked = queue_machine_unacked(m);
    if (!p->is_recovery) change_cluster(m, p);
    if (p->is_fork) queues_note_former_histories(m);
    if (p->is_fork)
        m->fork = (struct fork){.id = p->fork_id,
                                .previous_id = p->fork_id ? m->fork.id : 0,
                                .forwarding_until_ms = m->now_ms + FORK_FORWARDING_MS};
}

bool queue_machine_knows_recoveries(const struct queue_machine *m)
{
    return machine_has(m, SINCE_TIMELINES);
}

const struct machine_clock *queue_machine_clock(const struct queue_machine *m)
{
    return &m->clock;
}

void queue_machine_fork_marks(const struct queue_machine *m, struct fork_marks *marks)
{
    *marks = m->fork.marks;
}

uint64_t queue_machine_previous_fork_id(const struct queue_machine *m)
{
    return m->fork.previous_id;
}

/* --- blocks --- */

static void digest_time(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)f;
    buf_put_le64(b, m->now_ms);
}

static void restore_time(struct queue_machine *m, struct reader *r)
{
    CHECK(!m->now_ms);
    m->now_ms = reader_le64(r);
}

static void digest_accounting(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)f;
    CHECK(machine_has(m, SINCE_ACCOUNTING));
    machine_clock_encode(&m->clock, b);
    buf_put_le64(b, m->term);
    buf_put_le64(b, m->topology_index);
    buf_put_le64(b, m->legacy_number);
    ledger_encode(&m->ledger, b);
}

static void restore_accounting(struct queue_machine *m, struct reader *r)
{
    CHECK(!m->term);
    machine_clock_decode(&m->clock, r);
    m->term = reader_le64(r);
    m->topology_index = reader_le64(r);
    m->legacy_number = reader_le64(r);
    ledger_decode(&m->ledger, r);
    if (!machine_has(m, SINCE_ACCOUNTING)) reader_fail(r);
}

static bool has_fork_id(const struct queue_machine *m)
{
    return m->fork.id;
}

/* Appends the IDs of the last fork, which must exist. */
static void fork_encode_ids(const struct queue_machine *m, struct buf *b)
{
    CHECK(m->fork.id);
    buf_put_le64(b, m->fork.id);
    buf_put_le64(b, m->fork.previous_id);
}

static void digest_fork_ids(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)f;
    fork_encode_ids(m, b);
}

static void fork_restore_ids(struct queue_machine *m, struct reader *r)
{
    CHECK(!m->fork.id);
    m->fork.id = reader_le64(r);
    m->fork.previous_id = reader_le64(r);
    if (!m->fork.id || (m->fork.id | m->fork.previous_id) > FORK_ID_MASK) reader_fail(r);
}

const struct machine_part core_part = {
    .open = open_state,
    .close = close_state,
    .is_pristine = is_pristine,
    .apply = apply,
    .next_deadline_ms = next_deadline_ms,
    .run_timers = part_has_no_timers,
    .check = ledger_check,
    .visit_messages = part_has_no_messages,
    .discard = part_discards_nothing,
    .promote = promote,
    .checkpoint_done = kept_messages_settle,
    .blocks[BLOCK_LARGEST] = {SECTION_LARGEST, largest_exists, largest_encode, largest_restore, largest_digest},
    .blocks[BLOCK_OUTAGE] = {SECTION_OUTAGE, outage_exists, NULL, outage_restore, outage_encode},
    .blocks[BLOCK_TIME] = {.restore = restore_time, .digest = digest_time},
    .blocks[BLOCK_ACCOUNTING] = {SECTION_ACCOUNTING, machine_is_accounting, NULL, restore_accounting,
                                 digest_accounting},
    .blocks[BLOCK_FORK_IDS] = {SECTION_FORK_IDS, has_fork_id, NULL, fork_restore_ids, digest_fork_ids},
    .blocks[BLOCK_FORMER_HISTORIES] = {SECTION_FORMER_HISTORIES, former_histories_exist, NULL, former_histories_restore,
                                       former_histories_encode},
};
