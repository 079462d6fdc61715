#include "tests/sim/swarm/sick_node.h"

#include "base/u64.h"
#include "node/runtime/engine/engine_internal.h"
#include "replication/group/group_internal.h"
#include "router/members.h"
#include "tests/sim/swarm/admin.h"
#include "tests/sim/swarm/connection.h"
#include "tests/sim/swarm/wire.h"

enum { VHOST = 0, QUEUES = 4, BODY_BYTES = 4000, THINK_MS = 40, ROOMY_BYTES = 64 << 20, LIMIT_MIN = 2 << 20, LIMIT_IN_FILES = 4 };
enum { CALM_MS = 1000, SICK_MS = 6000, SETTLE_MS = 150000 };
/* The longest time without a healthy leader. Idle followers wait for a second longer, a stall is noticed after a second, and a
 * split vote takes another election. */
enum { HANDOVER_MS = 2000, ELECTIONS_MS = 4000 };
/* A request may take PAUSE_MS after that time. A declaration may also wait for a follower as long as an election would
 * have taken. Before that, a witness stands in for a connected server only after four election timeouts. */
enum { PAUSE_MS = 500, ELECTION_MS = 1000, STAND_IN_MS = 2000 };
enum { PROBES = QUEUES + 1, DECLARER_THINK_MS = 700 };

enum sickness { FULL_DISK, LOW_MEMORY, HANGING_DISK, FREEZE, SICKNESSES };
static const char *const sickness_names[SICKNESSES] = {"a full disk", "a memory alarm", "a hanging disk", "a frozen process"};

enum step { STEP_DECLARE, STEP_BIND, STEP_PUBLISH, STEP_GET };

/* It passes one message after another through its own queue. The last one makes new bindings instead. */
struct probe {
    struct connection connection;
    char queue[sizeof "sick-4294967295"];
    enum step step;
    bool uses_exchange, only_binds;
    bool awaits_reply, is_stopped;
    unsigned binding_count;
    uint64_t asked_ms, progress_ms;
    uint64_t unled_ms; /* when a Raft group that it needs last had no healthy leader */
};

struct check {
    struct swarm *s;
    void (*tick)(struct swarm *s);
    struct sim_node *sick;
    enum sickness sickness;
    struct probe probes[PROBES];
};

static void advance(struct probe *p, enum step step)
{
    p->step = step;
    p->awaits_reply = false;
    p->progress_ms = swarm_now_ms(p->connection.s);
}

static void on_method(void *owner, const struct amqp_method *m)
{
    unsigned method = amqp_method_number(m);
    struct probe *p = owner;
    if (method == AMQP_QUEUE_DECLARE_OK) advance(p, STEP_BIND);
    if (method == AMQP_QUEUE_BIND_OK) p->binding_count++;
    if (method == AMQP_QUEUE_BIND_OK || method == AMQP_BASIC_GET_EMPTY) advance(p, p->only_binds ? STEP_BIND : STEP_PUBLISH);
    if (method == AMQP_TX_COMMIT_OK) advance(owner, STEP_GET);
}

static void on_body(void *owner, uint64_t tag, struct slice body)
{
    (void)tag, (void)body;
    advance(owner, STEP_PUBLISH);
}

static void on_closed(void *owner)
{
    ((struct probe *)owner)->awaits_reply = false;
}

static void request(struct probe *p)
{
    static const uint8_t body[BODY_BYTES];
    struct connection *c = &p->connection;
    struct amqp_method declare = amqp_method_of(AMQP_QUEUE_DECLARE);
    struct amqp_method bind = amqp_method_of(AMQP_QUEUE_BIND);
    char key[sizeof "4294967295"];
    struct amqp_method publish = amqp_method_of(AMQP_BASIC_PUBLISH);
    struct amqp_method get = amqp_method_of(AMQP_BASIC_GET);
    declare.queue_declare = (struct amqp_queue_declare){.queue = slice_str(p->queue), .durable = true};
    publish.basic_publish.routing_key = get.basic_get.queue = slice_str(p->queue);
    publish.basic_publish.exchange = slice_str(p->uses_exchange ? "amq.direct" : "");
    get.basic_get.no_ack = true;
    snprintf(key, sizeof key, "%u", p->binding_count);
    bind.queue_bind = (struct amqp_queue_bind){
        .queue = slice_str(p->queue), .exchange = slice_str("amq.direct"), .routing_key = slice_str(p->only_binds ? key : p->queue)};
    p->awaits_reply = true;
    p->asked_ms = swarm_now_ms(c->s);
    if (p->step != STEP_PUBLISH) {
        connection_send(c, OWNER_CHANNEL, p->step == STEP_GET ? &get : p->step == STEP_BIND ? &bind : &declare);
        return;
    }
    connection_send_empty(c, OWNER_CHANNEL, AMQP_TX_SELECT);
    connection_send(c, OWNER_CHANNEL, &publish);
    wire_put_content(&c->input, OWNER_CHANNEL, slice_of(body, sizeof body));
    connection_send_empty(c, OWNER_CHANNEL, AMQP_TX_COMMIT);
}

static void tick_probes(struct check *c)
{
    for (struct probe *p = c->probes; p < c->probes + PROBES; p++) {
        bool is_due = !p->is_stopped && swarm_now_ms(c->s) >= p->progress_ms + (p->only_binds ? DECLARER_THINK_MS : THINK_MS);
        if (is_due && p->connection.ready && !p->awaits_reply) request(p);
        connection_tick(&p->connection);
    }
    c->tick(c->s);
}

/* Returns the next server after `node`, in a circle. */
static struct sim_node *next_server(const struct world *w, uint8_t node)
{
    do node = (node % w->node_count) + 1;
    while (w->nodes[node]->removed || w->nodes[node]->witness);
    return w->nodes[node];
}

/* Judges by the group's voters, whereas Warren judges by its placement. */
static bool has_majority_without_sick_node(const struct check *c, uint32_t group)
{
    struct group_status status;
    uint32_t voters = 0;
    uint32_t healthy = 0;
    if (!world_leader_of(c->s->w, group, &status)) return false;
    for (uint32_t i = 0; i < status.member_count; i++) {
        if (status.members[i].role != GROUP_VOTER) continue;
        voters++;
        healthy += status.members[i].node != c->sick->member && !(status.witness[i] && c->s->plan.forbids_degraded);
    }
    return healthy > voters / 2;
}

static uint32_t group_of(const struct check *c, const struct probe *p)
{
    if (p->only_binds) return 0;
    const struct topology *t = node_topology(c->s->w->nodes[p->connection.only_node]);
    const struct queue_record *queue = topology_queue(t, slice_str(plan_vhost_name(VHOST)), slice_str(p->queue));
    return queue ? queue->group : 0;
}

static bool fetches_snapshot(const struct world *w, uint32_t group)
{
    for (uint8_t id = 1; id <= w->node_count; id++)
        if (node_group(w->nodes[id], group) && group_awaits_copy(node_group(w->nodes[id], group))) return true;
    return false;
}

/* Replicas that are still moving or catching up would make the majorities uncertain. */
static bool is_calm(const struct check *c)
{
    for (const struct probe *p = c->probes; p < c->probes + PROBES; p++)
        if (!p->binding_count) return false;
    if (!faults_are_over(c->s->faults) || !swarm_meta_leader(c->s)) return false;
    const struct topology *t = node_topology(swarm_meta_leader(c->s));
    for (uint32_t group = 0; group < c->s->w->placement.group_count; group++) {
        struct group_status status;
        uint32_t servers = 0;
        if (!world_leader_of(c->s->w, group, &status)) continue;
        if (fetches_snapshot(c->s->w, group)) return false;
        const struct placed *placed = topology_placed(t, group);
        for (uint32_t i = 0; i < status.member_count; i++) {
            if (status.witness[i]) continue;
            if (status.members[i].role != GROUP_VOTER || !memchr(placed->nodes, status.members[i].node, placed->count)) return false;
            servers++;
        }
        if (servers != placed->count) return false;
    }
    return true;
}

static void await_calm(struct check *c)
{
    for (uint64_t ms = 0, calm_ms = 0; calm_ms < CALM_MS && !c->s->w->failed; ms++) {
        tick_probes(c);
        calm_ms = is_calm(c) ? calm_ms + 1 : 0;
        if (ms == SETTLE_MS) world_fail(c->s->w, "the cluster does not come to rest before a node falls sick");
    }
}

/* No disk shrinks, because the grants that it has given would then exceed it. */
static void enlarge_disks(struct world *w)
{
    const uint64_t endless_bytes = UINT64_MAX >> 8;
    for (uint8_t id = 1; id <= w->node_count; id++) {
        struct sim_node *n = w->nodes[id];
        if (n->removed || !n->running) continue;
        n->disk_limit = LIMIT_MIN + (n->shards[0].engine->params.log_file_size * LIMIT_IN_FILES * SIM_SHARDS_MAX);
        n->disk_bytes = n->disk_bytes ? n->disk_bytes + ROOMY_BYTES + (2 * n->disk_limit) : endless_bytes;
        n->checks_overdraft = true;
        disk_set_size(n->disk, n->disk_bytes);
    }
}

/* A full disk keeps so much that the check of its bound applies, which shows that the node takes no more. */
static void fill_disk(struct sim_node *n)
{
    disk_leave_room(n->disk, n->disk_limit / 8 * 7);
}

static void fall_sick(struct check *c)
{
    struct sim_node *n = c->sick;
    uint64_t end_ms = swarm_now_ms(c->s) + SICK_MS;
    world_say(c->s->w, "node %u gets %s", n->id, sickness_names[c->sickness]);
    if (c->sickness == FULL_DISK) fill_disk(n);
    if (c->sickness == LOW_MEMORY) n->has_memory_alarm = true;
    if (c->sickness == HANGING_DISK) n->hang_until_ms = end_ms;
    if (c->sickness == FREEZE) n->paused_until_ms = end_ms;
}

static bool has_healthy_leader(const struct check *c, uint32_t group)
{
    struct group_status status;
    uint8_t leader = world_leader_of(c->s->w, group, &status);
    return leader && leader != c->sick->id;
}

/* A leader may choose the sick node as its successor before the sickness shows. It then takes no commands for an election timeout. */
static bool hands_over_to_sick_node(const struct check *c, uint32_t group)
{
    struct group_status status;
    uint8_t leader = world_leader_of(c->s->w, group, &status);
    return leader && core_transferee(node_group(c->s->w->nodes[leader], group)->core) == c->sick->member;
}

static bool has_witness(const struct check *c, uint32_t group)
{
    struct group_status status;
    return world_leader_of(c->s->w, group, &status) && memchr(status.witness, true, status.member_count);
}

static void watch_probe(const struct check *c, struct probe *p, uint64_t start_ms)
{
    uint64_t now_ms = swarm_now_ms(c->s);
    uint64_t since_ms = u64_max(p->asked_ms, start_ms);
    uint32_t group = group_of(c, p);
    if (!has_healthy_leader(c, group) || (p->uses_exchange && !has_healthy_leader(c, 0))) p->unled_ms = now_ms;
    if (now_ms + PAUSE_MS < start_ms + HANDOVER_MS && hands_over_to_sick_node(c, group)) p->unled_ms = now_ms;
    uint64_t elected_ms = u64_min(p->unled_ms, start_ms + (c->sickness <= LOW_MEMORY ? HANDOVER_MS : ELECTIONS_MS) - PAUSE_MS);
    uint64_t follower_ms = (p->only_binds ? ELECTION_MS : 0) + (has_witness(c, group) ? STAND_IN_MS : 0);
    uint64_t due_ms = u64_max(elected_ms, since_ms + follower_ms) + PAUSE_MS;
    bool waits = p->awaits_reply || !p->connection.ready;
    if (!p->is_stopped && waits && now_ms > due_ms)
        world_fail(c->s->w, "a client of node %u has waited %llu ms for group %u%s, although only node %u has %s",
                   p->connection.only_node, (unsigned long long)(now_ms - since_ms), group, p->uses_exchange ? " or a lease" : "",
                   c->sick->id, sickness_names[c->sickness]);
}

static void watch_probes(struct check *c)
{
    uint64_t start_ms = swarm_now_ms(c->s);
    while (!c->s->w->failed && swarm_now_ms(c->s) < start_ms + SICK_MS) {
        tick_probes(c);
        if (c->sickness == FULL_DISK && !c->sick->room.low) fill_disk(c->sick); /* The operator may have deleted retired replicas. */
        for (struct probe *p = c->probes; p < c->probes + PROBES; p++) watch_probe(c, p, start_ms);
    }
}

static void check_leaders(const struct check *c)
{
    struct group_status status;
    for (uint32_t group = 0; c->sickness <= LOW_MEMORY && group < c->s->w->placement.group_count; group++)
        if (world_leader_of(c->s->w, group, &status) == c->sick->id && has_majority_without_sick_node(c, group))
            world_fail(c->s->w, "node %u still leads group %u with %s", c->sick->id, group, sickness_names[c->sickness]);
}

static void recover(struct check *c)
{
    struct swarm *s = c->s;
    c->sick->has_memory_alarm = false;
    disk_set_size(c->sick->disk, c->sick->disk_bytes);
    for (struct probe *p = c->probes; p < c->probes + PROBES; p++) connection_close(&p->connection);
    health_mark_logs(s);
    for (uint64_t ms = 0; !s->w->failed && (ms < CALM_MS || health_replica_lags(s) || !s->history.healthy); ms++) {
        c->tick(s);
        if (ms == SETTLE_MS) world_fail(s->w, "node %u does not catch up after %s", c->sick->id, sickness_names[c->sickness]);
    }
}

void sick_node_check(struct swarm *s, void (*tick)(struct swarm *s))
{
    static const struct connection_handlers handlers = {.method = on_method, .body = on_body, .closed = on_closed};
    struct world *w = s->w;
    struct check c = {s, tick, next_server(w, random_below(s->random, w->node_count)), random_below(s->random, SICKNESSES)};
    struct sim_node *n = c.sick;
    if (next_server(w, n->id) == n) return;
    for (unsigned i = 0; i < PROBES; i++) {
        struct probe *p = &c.probes[i];
        p->only_binds = i == QUEUES;
        p->uses_exchange = i % 2;
        do n = next_server(w, n->id);
        while (n == c.sick && (c.sickness > LOW_MEMORY || p->only_binds));
        snprintf(p->queue, sizeof p->queue, "sick-%u", i);
        connection_init(&p->connection, s, VHOST, &handlers, p);
        p->connection.only_node = n->id;
    }
    await_calm(&c);
    enlarge_disks(w);
    await_calm(&c);
    bool has_topology = !w->failed && has_majority_without_sick_node(&c, 0);
    for (struct probe *p = c.probes; p < c.probes + PROBES; p++)
        p->is_stopped = !has_topology || !has_majority_without_sick_node(&c, group_of(&c, p));
    if (has_topology) {
        fall_sick(&c);
        watch_probes(&c);
        check_leaders(&c);
    }
    recover(&c);
}
