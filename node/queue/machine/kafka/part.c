/* The part with Kafka's consumer groups and transactions, as the core sees it. */
#include "base/u64.h"
#include "node/queue/machine/kafka/transactions.h"
#include "node/queue/machine/queues/queues.h"

enum { DUE_GROUPS_MAX = 256 }; /* whose timers run at a time, and likewise of transactional IDs and shares */

static void open_state(struct queue_machine *m)
{
    CHECK(!m->kafka);
    m->kafka = mem_zalloc(sizeof *m->kafka);
}

static void close_state(struct queue_machine *m)
{
    struct kafka_state *state = m->kafka;
    while (state->holder_count) kafka_holder_destroy(m, state->holders[state->holder_count - 1]);
    while (state->group_count) kafka_group_destroy(m, state->timers[state->group_count - 1]);
    CHECK(!state->streams.count);
    map_u64_close(&state->streams);
    map_u64_close(&state->ids_by_producer);
    mem_free((void *)state->holders);
    mem_free((void *)state->timers);
    mem_free(state);
    m->kafka = NULL;
}

static bool exists(const struct queue_machine *m)
{
    return m->kafka->group_count;
}

static bool has_transactions(const struct queue_machine *m)
{
    return m->kafka->holder_count;
}

static bool is_pristine(const struct queue_machine *m)
{
    return !exists(m) && !has_transactions(m);
}

/* --- Commands --- */

static int delete_group(struct kafka_call *call, struct buf *text)
{
    (void)text;
    if (!call->group) return CONSUMER_GROUP_NOT_FOUND;
    if (call->group->member_count || sorted_set_last(&call->group->pending)) return CONSUMER_GROUP_NOT_EMPTY;
    kafka_group_destroy(call->machine, call->group);
    call->group = NULL;
    return CONSUMER_GROUP_OK;
}

static kafka_operation *const operations[KAFKA_GROUP_OPS] = {
    [KAFKA_GROUP_OP_JOIN] = kafka_op_join,           [KAFKA_GROUP_OP_SYNC] = kafka_op_sync,
    [KAFKA_GROUP_OP_HEARTBEAT] = kafka_op_heartbeat, [KAFKA_GROUP_OP_LEAVE] = kafka_op_leave,
    [KAFKA_GROUP_OP_COMMIT] = kafka_op_commit,       [KAFKA_GROUP_OP_DELETE_OFFSETS] = kafka_op_delete_offsets,
    [KAFKA_GROUP_OP_DELETE] = delete_group,          [KAFKA_GROUP_OP_FETCH] = kafka_op_fetch,
    [KAFKA_GROUP_OP_DESCRIBE] = kafka_op_describe,   [KAFKA_GROUP_OP_LIST] = kafka_op_list,

    [KAFKA_GROUP_OP_INIT_PRODUCER] = kafka_op_init_producer,
    [KAFKA_GROUP_OP_ADD_TO_TRANSACTION] = kafka_op_add_to_transaction,
    [KAFKA_GROUP_OP_END_TRANSACTION] = kafka_op_end_transaction,
    [KAFKA_GROUP_OP_ABORT_TRANSACTION] = kafka_op_abort_transaction,
    [KAFKA_GROUP_OP_SHARE_OPEN] = kafka_op_share_open,
    [KAFKA_GROUP_OP_SHARE_OFFSETS] = kafka_op_share_offsets,
    [KAFKA_GROUP_OP_SHARE_END] = kafka_op_share_end,
    [KAFKA_GROUP_OP_DESCRIBE_TRANSACTION] = kafka_op_describe_transaction,
    [KAFKA_GROUP_OP_LIST_TRANSACTIONS] = kafka_op_list_transactions,
    [KAFKA_GROUP_OP_LIST_PRODUCERS] = kafka_op_list_producers,
};

/* The result of a read can be large, so only the leader builds it. A port that misses it gets REPLY_EMPTY. */
static void apply_read(struct kafka_call *call, struct port_base *port, struct buf *text)
{
    port_table_reply(port, call->caller.number, REPLY_EMPTY, NO_RESULT, (struct slice){0}, NULL);
    if (!call->effects) return;
    int error = operations[call->command->op](call, text);
    struct slice copy = text->size ? effects_text(call->effects, buf_slice(text)) : (struct slice){0};
    struct effect *e = effects_add(call->effects, EFFECT_REPLY, port->id);
    e->number = call->caller.number;
    e->result.kafka_group.error = (uint64_t)error;
    e->result.kafka_group.generation = (uint64_t)call->epoch;
    e->text = copy;
}

static void apply_change(struct kafka_call *call, kafka_operation *operation, struct buf *text)
{
    bool is_of_transaction = call->command->op >= KAFKA_GROUP_OP_INIT_PRODUCER;
    machine_upgrade(call->machine, is_of_transaction ? MACHINE_VERSION_1_2 : MACHINE_VERSION_1_0);
    int error = operation(call, text);
    if (error != KAFKA_REPLIES_ITSELF) kafka_reply(call, (enum consumer_group_error)error, buf_slice(text));
    if (call->group) kafka_group_wake(call->machine, call->group, kafka_group_expires_ms(call->group));
}

static bool apply(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                  struct effects *effects)
{
    (void)chunk;
    struct command_kafka_group c;
    if (command->type != COMMAND_KAFKA_GROUP) return false;
    bool is_valid = command_kafka_group_decode(command->payload, &c);
    if (!port) {
        if (is_valid && c.op == KAFKA_GROUP_OP_FORGET_STREAMS) kafka_offsets_forget_streams(m, c.data);
        return true;
    }
    struct kafka_call call = {m, effects, NULL, &c, {port_base_of(port)->id, command->number}};
    struct buf text = {0};
    struct kafka_transaction_step step;
    if (is_valid && c.op >= KAFKA_GROUP_OP_INIT_PRODUCER && kafka_transaction_step_decode(c.op, c.data, &step))
        call.step = step;
    const struct kafka_vhost *v = is_valid ? kafka_vhost_find(m, c.vhost, c.vhost_id) : NULL;
    if (is_valid) owners_charge_vhost(m, c.vhost);
    if (v) call.group = (struct kafka_group *)sorted_set_find(&v->groups, c.name);
    kafka_operation *operation = is_valid ? operations[c.op] : NULL;
    if (!operation) kafka_reply(&call, CONSUMER_GROUP_INVALID, (struct slice){0});
    else if (kafka_group_op_only_reads(c.op)) apply_read(&call, port_base_of(port), &text);
    else apply_change(&call, operation, &text);
    buf_close(&text);
    return true;
}

/* --- Time --- */

static uint64_t next_deadline_ms(const struct queue_machine *m)
{
    uint64_t due_ms = exists(m) ? m->kafka->timers[0]->due_ms : UINT64_MAX;
    return has_transactions(m) ? u64_min(due_ms, m->kafka->holders[0]->due_ms) : due_ms;
}

static void run_timers(struct queue_machine *m, struct effects *effects)
{
    for (unsigned n = 0; n < DUE_GROUPS_MAX && exists(m) && m->kafka->timers[0]->due_ms <= m->now_ms; n++)
        kafka_group_run_timer(&(struct kafka_call){.machine = m, .effects = effects, .group = m->kafka->timers[0]});
    for (unsigned n = 0; n < DUE_GROUPS_MAX && has_transactions(m) && m->kafka->holders[0]->due_ms <= m->now_ms; n++) {
        struct kafka_holder *due = m->kafka->holders[0];
        if (due->is_share) kafka_share_run_timer(m, (struct kafka_share *)due, effects);
        else kafka_id_run_timer(m, (struct kafka_transactional_id *)due, effects);
    }
}

static void for_each_group(struct queue_machine *m, void (*visit)(const struct kafka_call *call))
{
    KAFKA_FOR(kafka_vhost, v, &m->kafka->vhosts) {
        KAFKA_FOR(kafka_group, g, &v->groups) visit(&(struct kafka_call){.machine = m, .group = g});
    }
}

static void restart_timeouts(const struct kafka_call *call)
{
    KAFKA_FOR(kafka_member, member, &call->group->members) {
        if (member->revoke_by_ms) member->revoke_by_ms = call->machine->now_ms + member->rebalance_timeout_ms;
        kafka_member_heard(call, member);
    }
    KAFKA_FOR(kafka_member, member, &call->group->invited) kafka_member_heard(call, member);
    if (call->group->deadline_ms) kafka_rebalance_restart_deadline(call);
}

static void restart_leases(struct queue_machine *m)
{
    for_each_group(m, restart_timeouts);
}

void kafka_groups_skip_downtime(struct queue_machine *m, uint64_t downtime_ms)
{
    for (size_t i = 0; i < m->kafka->group_count; i++) m->kafka->timers[i]->used_ms += downtime_ms;
}

/* --- Promotions and deleted vhosts --- */

/* Members may have read records that this cluster lacks, and its generations may repeat those of the other cluster. So
 * they all have to join again, and continue from the committed offsets. */
static void remove_members(const struct kafka_call *call)
{
    struct kafka_group *g = call->group;
    KAFKA_FOR(kafka_member, member, &g->members) {
        kafka_member_release(call, member, CONSUMER_GROUP_UNKNOWN_MEMBER, (struct slice){0});
        member_at = kafka_member_destroy(g, member);
    }
    KAFKA_FOR(kafka_member, member, &g->invited) member_at = kafka_member_destroy(g, member);
    kafka_rebalance_begin(call);
    kafka_rebalance_advance(call);
    CHECK(g->state == KAFKA_STATE_EMPTY);
}

static void promote(struct queue_machine *m, const struct promotion *p)
{
    for_each_group(m, remove_members);
    if (!p->is_fork) return;
    uint64_t flag = p->is_recovery ? KAFKA_HISTORY_RECOVERED : KAFKA_HISTORY_PROMOTED;
    for (size_t i = 0; i < m->kafka->group_count; i++) {
        KAFKA_FOR(kafka_offset, offset, &m->kafka->timers[i]->offsets) offset->value.history |= flag;
        KAFKA_FOR(kafka_pending_offset, pending, &m->kafka->timers[i]->pending) pending->value.history |= flag;
    }
    kafka_transactions_fork(m);
}

static void list_owners(const struct queue_machine *m, queue_owner_cb *each, void *arg)
{
    KAFKA_FOR(kafka_vhost, v, &m->kafka->vhosts) each(arg, v->name, slice_str(""), v->id, false);
}

/* The shares in other Raft groups end in the same way, or after their next check. */
static void empty_vhost(struct queue_machine *m, struct kafka_vhost *v)
{
    kafka_vhost_acquire(m, v->name, v->id);
    KAFKA_FOR(kafka_share, share, &m->kafka->shares) {
        if (share->base.vhost != v) continue;
        uint64_t key = __builtin_bswap64(share->base.producer);
        if (share->state == KAFKA_TRANSACTION_OPEN) kafka_share_end(m, share, KAFKA_TRANSACTION_FENCED);
        kafka_holder_destroy(m, &share->base);
        share_at = sorted_set_seek(&m->kafka->shares, slice_of(&key, sizeof key));
    }
    for (struct slice *id; (id = sorted_set_last(&v->transactional_ids));) kafka_holder_destroy(m, (struct kafka_holder *)id);
    while (v->group_count) kafka_group_destroy(m, (struct kafka_group *)sorted_set_last(&v->groups));
    kafka_vhost_release(m, v);
}

static void forget(struct queue_machine *m, const struct command_forget *c)
{
    if (c->exchange.size) return;
    KAFKA_FOR(kafka_vhost, v, &m->kafka->vhosts) {
        if (v->id >= c->below || !slice_equal(v->name, c->vhost)) continue;
        empty_vhost(m, v);
        v_at = (struct sorted_cursor){0};
    }
}

const struct machine_part kafka_part = {
    .open = open_state,
    .close = close_state,
    .is_pristine = is_pristine,
    .apply = apply,
    .next_deadline_ms = next_deadline_ms,
    .run_timers = run_timers,
    .check = kafka_state_check,
    .visit_messages = part_has_no_messages,
    .discard = part_discards_nothing,
    .promote = promote,
    .restart_leases = restart_leases,
    .list_owners = list_owners,
    .forget = forget,
    .blocks[BLOCK_KAFKA_GROUPS] = {SECTION_KAFKA_GROUPS, exists, NULL, kafka_state_restore, kafka_state_encode},
    .blocks[BLOCK_KAFKA_TRANSACTIONS] = {SECTION_KAFKA_TRANSACTIONS, has_transactions, NULL, kafka_transactions_restore,
                                         kafka_transactions_encode},
};
