#include "node/queue/port/commit.h"

#include "base/check.h"
#include "node/queue/machine/transaction_command.h"
#include "node/queue/port/commit_pace.h"
#include "node/queue/port/port_internal.h"
#include "router/members.h"

/* A transaction within one Raft group has only STEP_DECIDE. */
enum step { STEP_NONE, STEP_INTRODUCE, STEP_PREPARE, STEP_DECIDE, STEP_COMPLETE };

/* Returns the next port after `previous`, which may be NULL, that has a share of the transaction. */
static struct port *next_port(const struct backend_channel *c, const struct port *previous)
{
    for (uint32_t group = previous ? previous->group + 1 : 1; group < c->connection->broker->params.group_count;
         group++) {
        struct port *p = channel_port_or_null(c, group);
        if (p && p->share.exists) return p;
    }
    return NULL;
}

static void send_op(struct port *p, struct command_transaction command, bool awaits_reply)
{
    p->share.is_holding = command.op == TRANSACTION_OP_HOLD;
    command_transaction_encode(port_write(p), &command);
    if (awaits_reply) port_tag(p, COMMIT_TAG);
    p->channel->commit.awaited += awaits_reply;
    port_written(p);
}

/* --- Holding --- */

void backend_hold(void *self, struct backend_channel *c, bool holds)
{
    (void)self;
    CHECK(!holds || c->commit.step == STEP_NONE);
    c->commit.holds = holds;
}

void commit_switch_port(struct port *p)
{
    bool holds = p->channel->commit.holds;
    p->share.exists |= holds;
    send_op(p, (struct command_transaction){holds ? TRANSACTION_OP_HOLD : TRANSACTION_OP_PASS}, false);
}

/* Tells the outcome to the groups that still have a share. */
static void send_outcome(struct backend_channel *c, uint8_t op)
{
    for (struct port *p = NULL; (p = next_port(c, p));) {
        if (op == TRANSACTION_OP_ABORT) admission_withdraw_transaction(p); /* No budget covers them any longer. */
        /* An ack can free a deduplication key, which another connection may use next. */
        bool is_awaited = op == TRANSACTION_OP_COMMIT && (p->share.is_awaited || p->prompt_up_to);
        send_op(p, (struct command_transaction){op}, is_awaited);
        p->share = (struct commit_share){0};
    }
}

void backend_roll_back(void *self, struct backend_channel *c)
{
    (void)self;
    CHECK(c->commit.step == STEP_NONE);
    send_outcome(c, TRANSACTION_OP_ABORT);
    commit_pace_end(c);
}

void commit_close(struct backend_channel *c)
{
    if (c->commit.step < STEP_DECIDE) send_outcome(c, TRANSACTION_OP_ABORT);
    commit_pace_close(c);
}

/* --- The coordinator --- */

/* A spare group can be given up once its queues are deleted, so only an ordinary one may keep outcomes. A coordinator
 * with messages stores them in the entry that decides, which saves the client a round. */
static struct port *choose_coordinator(struct backend_channel *c)
{
    const struct broker *b = c->connection->broker;
    const struct topology *topology = b->params.topology;
    struct port *best = NULL;
    for (struct port *p = NULL; (p = next_port(c, p));)
        if (topology_group_is_usual(topology, p->group) && (!best || p->share.has_messages > best->share.has_messages))
            best = p;
    if (best) return best;
    uint32_t group = 1;
    while (!b->leaders[group].node && topology_group_is_usual(topology, group + 1)) group++;
    return channel_port(c, group);
}

/* IDs have to be unique among all channels, and among all clusters that a standby or a backup has come from. */
static void draw_id(struct backend_channel *c)
{
    const struct broker *b = c->connection->broker;
    if (!c->commit.id) b->io->random_bytes(b->io->self, &c->commit.id, sizeof c->commit.id);
    c->commit.id = (c->commit.id % (UINT64_MAX - 1)) + 1;
}

/* --- Steps --- */

/* The coordinator replies too, so that no participant is left waiting for one that was unavailable from the start. */
static void prepare(struct backend_channel *c)
{
    struct port *coordinator = channel_port_or_null(c, c->commit.coordinator);
    struct buf group = {0};
    if (c->commit.step != STEP_INTRODUCE) send_op(coordinator, (struct command_transaction){TRANSACTION_OP_PASS}, true);
    /* A coordinator takes a port that it does not know for a closed one. */
    c->commit.step = coordinator->applied ? STEP_PREPARE : STEP_INTRODUCE;
    if (c->commit.step == STEP_INTRODUCE) return;
    buf_put_le32(&group, coordinator->group);
    struct command_transaction command = {TRANSACTION_OP_PREPARE, c->commit.id, coordinator->id, buf_slice(&group)};
    for (struct port *p = NULL; (p = next_port(c, p));)
        if (p != coordinator) send_op(p, command, true);
    buf_close(&group);
}

static void decide(struct backend_channel *c)
{
    struct port *coordinator = channel_port_or_null(c, c->commit.coordinator);
    struct buf groups = {0};
    coordinator->share = (struct commit_share){0};
    for (struct port *p = NULL; (p = next_port(c, p));) buf_put_le32(&groups, p->group);
    uint64_t id = groups.size ? c->commit.id : 0;
    c->commit.step = STEP_DECIDE;
    send_op(coordinator, (struct command_transaction){TRANSACTION_OP_DECIDE, id, .groups = buf_slice(&groups)}, true);
    buf_close(&groups);
}

static void begin(struct backend_channel *c)
{
    const struct port *first = next_port(c, NULL);
    c->commit.step = STEP_NONE;
    c->commit.is_refused = c->commit.must_repeat = false;
    if (!next_port(c, first)) {
        c->commit.coordinator = first->group;
        decide(c);
        return;
    }
    draw_id(c);
    c->commit.coordinator = choose_coordinator(c)->group;
    prepare(c);
}

bool backend_commit(void *self, struct backend_channel *c, uint64_t tag)
{
    (void)self;
    CHECK(c->commit.step == STEP_NONE);
    CHECK(!c->commit.holds);
    if (!next_port(c, NULL)) return false;
    c->commit.tag = tag;
    begin(c);
    return true;
}

/* Only a transaction within one group asks for the decision before that group has applied its share. */
void commit_reopen(struct backend_channel *c)
{
    if (c->commit.step == STEP_NONE || c->commit.must_repeat) return;
    CHECK(c->commit.step != STEP_COMPLETE);
    c->commit.must_repeat = true;
    for (struct port *p = NULL; (p = next_port(c, p));) send_op(p, (struct command_transaction){TRANSACTION_OP_REOPEN}, false);
    if (c->commit.step == STEP_DECIDE)
        channel_port_or_null(c, c->commit.coordinator)->share = (struct commit_share){.exists = true, .is_awaited = true};
}

void commit_take_reply(struct backend_channel *c, bool is_accepted)
{
    struct channel_commit *commit = &c->commit;
    CHECK(commit->awaited);
    commit->is_refused |= !is_accepted;
    if (--commit->awaited) return;
    if (commit->is_refused) {
        /* The coordinator has aborted by itself, but a salvage can learn that only from a command in its log. */
        if (commit->step == STEP_DECIDE) channel_port_or_null(c, commit->coordinator)->share.exists = true;
        send_outcome(c, TRANSACTION_OP_ABORT);
    } else if (commit->must_repeat) {
        begin(c);
    } else if (commit->step == STEP_INTRODUCE) {
        prepare(c);
    } else if (commit->step == STEP_PREPARE) {
        decide(c);
    } else if (commit->step == STEP_DECIDE) {
        commit->step = STEP_COMPLETE;
        send_outcome(c, TRANSACTION_OP_COMMIT);
    }
    if (commit->awaited) return;
    commit->step = STEP_NONE;
    commit->must_repeat = false;
    commit_pace_end(c);
    commit_pace_wake_oldest(c->connection->broker);
    session_confirm(c->connection->session, c->number, commit->tag, !commit->is_refused);
}
