#include "tests/sim/swarm/full_rebuild.h"

#include <stdio.h>

#include "node/formats/message/table.h"
#include "replication/group/group_internal.h"
#include "tests/sim/swarm/admin.h"
#include "tests/sim/swarm/connection.h"
#include "tests/sim/swarm/wire.h"

enum { VHOST = 0, BODY_BYTES = 8000, SPARE_BYTES = 1 << 20, FILE_BYTES = 32 << 10, STALL_MS = 150000 };
enum { CLIENT_NODE = 1, ABSENT_NODE = 3, OTHER_ABSENCE_MS = 10000 };
enum step { STEP_FILL, STEP_PURGE, STEP_REFILL, STEP_REBUILD, STEP_CONSUME, STEP_DELETE, STEP_DONE };

static const char queue_name[] = "backlog";

struct full_rebuild {
    struct swarm *s;
    struct connection connection;
    enum step step;
    bool is_stream;
    bool must_cut_power; /* as soon as the old manifest is gone */
    bool must_lose_majority; /* as soon as the victim verifies the new copy */
    bool is_waiting;
    uint64_t keeps_files_until_ms;
    unsigned stored, received;
    uint32_t group;
    struct sim_node *victim;
};

void full_rebuild_adjust_plan(struct plan *plan, bool has_witness)
{
    plan->nodes = 3;
    plan->witness = has_witness ? 3 : 0;
    plan->shards = 1;
    plan->forbids_degraded = has_witness;
    plan->faults[FAULT_WIPE] = false;
    plan->replace_failed_after_ms = 0;
    plan->disk_spare_bytes = SPARE_BYTES;
    plan_resize_bodies(plan, BODY_BYTES);
    plan->bounds.wal_file_bytes = plan->bounds.checkpoint_bytes = FILE_BYTES;
    plan->bounds.wal_bytes = 2 * (uint64_t)FILE_BYTES;
}

static void on_method(void *owner, const struct amqp_method *m)
{
    struct full_rebuild *r = owner;
    if (amqp_method_number(m) == AMQP_TX_COMMIT_OK) r->stored++;
    else if (amqp_method_number(m) == AMQP_QUEUE_DELETE_OK) r->step = STEP_DONE;
    else if (amqp_method_number(m) != AMQP_QUEUE_PURGE_OK) return;
    if (amqp_method_number(m) == AMQP_QUEUE_PURGE_OK) {
        r->step = STEP_REFILL;
        r->stored = 0;
    }
    r->is_waiting = false;
}

static void on_body(void *owner, uint64_t tag, struct slice body)
{
    struct full_rebuild *r = owner;
    (void)tag;
    if (body.size != BODY_BYTES || body.data[0] != (uint8_t)r->received)
        world_fail(r->s->w, "message %u of the backlog is missing or damaged", r->received);
    if (++r->received != r->stored) return;
    r->step = STEP_DELETE;
    r->is_waiting = false;
}

static void on_closed(void *owner)
{
    ((struct full_rebuild *)owner)->is_waiting = false;
}

static void declare(struct full_rebuild *r)
{
    struct buf arguments = {0};
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    if (r->is_stream) amqp_table_put_string(&arguments, "x-queue-type", slice_str("stream"));
    if (r->is_stream) amqp_table_put_integer(&arguments, "x-stream-max-segment-size-bytes", FILE_BYTES);
    m.queue_declare = (struct amqp_queue_declare){
        .queue = slice_str(queue_name), .durable = true, .arguments = buf_slice(&arguments)};
    connection_send(&r->connection, OWNER_CHANNEL, &m);
    buf_close(&arguments);
}

static void publish(struct full_rebuild *r)
{
    struct connection *c = &r->connection;
    struct amqp_method m = amqp_method_of(AMQP_BASIC_PUBLISH);
    uint8_t body[BODY_BYTES];
    memset(body, (int)r->stored, sizeof body);
    m.basic_publish.routing_key = slice_str(queue_name);
    if (!r->stored) declare(r);
    connection_send_empty(c, OWNER_CHANNEL, AMQP_TX_SELECT);
    connection_send(c, OWNER_CHANNEL, &m);
    wire_put_content(&c->input, OWNER_CHANNEL, slice_of(body, sizeof body));
    connection_send_empty(c, OWNER_CHANNEL, AMQP_TX_COMMIT);
}

static void send_request(struct full_rebuild *r)
{
    struct amqp_method consume = amqp_method_of(AMQP_BASIC_CONSUME);
    struct amqp_method delete = amqp_method_of(AMQP_QUEUE_DELETE);
    struct amqp_method purge = amqp_method_of(AMQP_QUEUE_PURGE);
    consume.basic_consume.queue = delete.queue_delete.queue = purge.queue_purge.queue = slice_str(queue_name);
    consume.basic_consume.no_ack = true;
    if (r->step == STEP_FILL || r->step == STEP_REFILL) publish(r);
    else if (r->step == STEP_PURGE) connection_send(&r->connection, OWNER_CHANNEL, &purge);
    else connection_send(&r->connection, OWNER_CHANNEL, r->step == STEP_CONSUME ? &consume : &delete);
    r->is_waiting = true;
}

static uint32_t backlog_group(const struct world *w)
{
    return topology_queue(node_topology(w->nodes[1]), slice_str(plan_vhost_name(VHOST)), slice_str(queue_name))->group;
}

static void stop_node(struct full_rebuild *r, struct sim_node *n, uint64_t until_ms)
{
    faults_record(r->s->faults, FAULT_KILL);
    node_die(n, DEATH_OF_PROCESS);
    n->start_at_ms = until_ms;
}

static void stop_victim(struct full_rebuild *r)
{
    r->group = backlog_group(r->s->w);
    r->victim = r->s->w->nodes[ABSENT_NODE];
    stop_node(r, r->victim, UINT64_MAX);
    r->step = STEP_PURGE;
}

static void start_victim(struct full_rebuild *r)
{
    r->victim->start_at_ms = swarm_now_ms(r->s);
    r->step = STEP_REBUILD;
}

/* The source stays, so only the victim's own caution keeps its files. */
static void lose_majority(struct full_rebuild *r)
{
    struct world *w = r->s->w;
    struct group_status status;
    r->must_lose_majority = false;
    r->keeps_files_until_ms = w->now_ms + OTHER_ABSENCE_MS;
    stop_node(r, w->nodes[world_leader_of(w, r->group, &status) == 1 ? 2 : 1], r->keeps_files_until_ms);
}

static void break_follower(struct full_rebuild *r)
{
    struct world *w = r->s->w;
    struct group_status status;
    struct err cause;
    r->group = backlog_group(w);
    uint8_t leader = world_leader_of(w, r->group, &status);
    if (!leader) return;
    r->victim = w->nodes[leader == 1 ? 2 : 1];
    faults_record(r->s->faults, FAULT_BIT_FLIP);
    err_set(&cause, ERR_CORRUPT, "the scenario breaks this replica");
    rebuild_break(node_group(r->victim, r->group), &cause);
    r->step = STEP_REBUILD;
}

static void watch_rebuild(struct full_rebuild *r)
{
    char path[sizeof "/groups/4294967295/manifest"];
    struct repair_status status;
    if (!r->victim->running) return;
    snprintf(path, sizeof path, "/groups/%u/manifest", r->group);
    if (r->must_cut_power && !disk_file_size(r->victim->disk, path)) {
        r->must_cut_power = false;
        node_die(r->victim, DEATH_OF_MACHINE);
        return;
    }
    engine_repair_status(r->victim->shards[0].engine, r->group, &status);
    if (r->must_lose_majority && status.is_rebuilding) lose_majority(r);
    if (swarm_now_ms(r->s) < r->keeps_files_until_ms && !disk_file_size(r->victim->disk, path))
        world_fail(r->s->w, "node %u has deleted its old copy although only one other server runs", r->victim->id);
    if (status.counts.rebuilds) r->step = r->is_stream ? STEP_DELETE : STEP_CONSUME;
}

void full_rebuild_run(struct swarm *s, void (*tick)(struct swarm *s))
{
    static const struct connection_handlers handlers = {.method = on_method, .body = on_body, .closed = on_closed};
    bool breaks = s->plan.witness;
    struct full_rebuild r = {.s = s,
                             .is_stream = breaks && s->plan.seed % 2 == 0,
                             .must_cut_power = s->plan.seed % 3 == 0,
                             .must_lose_majority = !breaks && s->plan.seed % 3 == 1};
    connection_init(&r.connection, s, VHOST, &handlers, &r);
    if (!breaks) r.connection.only_node = CLIENT_NODE;
    for (unsigned ms = 0; !s->w->failed && r.step != STEP_DONE; ms++) {
        bool is_full = r.stored * BODY_BYTES >= SPARE_BYTES - (SPARE_BYTES / 8);
        if (r.step == STEP_FILL && is_full && breaks) break_follower(&r);
        else if (r.step == STEP_FILL && is_full) stop_victim(&r);
        else if (r.step == STEP_REFILL && is_full) start_victim(&r);
        else if (r.step == STEP_REBUILD) watch_rebuild(&r);
        else if (r.connection.ready && !r.is_waiting) send_request(&r);
        connection_tick(&r.connection);
        tick(s);
        if (ms == STALL_MS)
            world_fail(s->w, "the Raft group of a replica that fills its disk stalls in step %u", r.step);
    }
    connection_close(&r.connection);
}
