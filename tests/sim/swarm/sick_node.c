#include "tests/sim/swarm/sick_node.h"

#include "node/runtime/engine/engine_internal.h"
#include "router/members.h"
#include "tests/sim/swarm/admin.h"
#include "tests/sim/swarm/connection.h"
#include "tests/sim/swarm/wire.h"

enum { VHOST = 0, QUEUES = 4, BODY_BYTES = 4000, THINK_MS = 40, ROOMY_BYTES = 64 << 20, LIMIT_MIN = 2 << 20, LIMIT_IN_FILES = 4 };
enum { CALM_MS = 1000, SICK_MS = 6000, SETTLE_MS = 150000 };
/* Idle followers wait for a second longer, a stall is noticed after a second, and a split vote takes another election. */
enum { ALARM_PAUSE_MS = 2000, SILENCE_PAUSE_MS = 4000 };

enum sickness { FULL_DISK, LOW_MEMORY, HANGING_DISK, FREEZE, SICKNESSES };
static const char *const sickness_names[SICKNESSES] = {"a full disk", "a memory alarm", "a hanging disk", "a frozen process"};

enum step { STEP_DECLARE, STEP_PUBLISH, STEP_GET };

/* It passes one message after another through its own queue. */
struct probe {
    struct connection connection;
    char queue[sizeof "sick-4294967295"];
    enum step step;
    bool awaits_reply, is_stopped;
    uint64_t progress_ms;
};

struct check {
    struct swarm *s;
    void (*tick)(struct swarm *s);
    struct sim_node *sick;
    enum sickness sickness;
    struct probe probes[QUEUES];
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
    if (method == AMQP_QUEUE_DECLARE_OK || method == AMQP_BASIC_GET_EMPTY) advance(owner, STEP_PUBLISH);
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
    struct amqp_method publish = amqp_method_of(AMQP_BASIC_PUBLISH);
    struct amqp_method get = amqp_method_of(AMQP_BASIC_GET);
    declare.queue_declare = (struct amqp_queue_declare){.queue = slice_str(p->queue), .durable = true};
    publish.basic_publish.routing_key = get.basic_get.queue = slice_str(p->queue);
    get.basic_get.no_ack = true;
    p->awaits_reply = true;
    if (p->step != STEP_PUBLISH) {
        connection_send(c, OWNER_CHANNEL, p->step == STEP_GET ? &get : &declare);
        return;
    }
    connection_send_empty(c, OWNER_CHANNEL, AMQP_TX_SELECT);
    connection_send(c, OWNER_CHANNEL, &publish);
    wire_put_content(&c->input, OWNER_CHANNEL, slice_of(body, sizeof body));
    connection_send_empty(c, OWNER_CHANNEL, AMQP_TX_COMMIT);
}

static void tick_probes(struct check *c)
{
    for (struct probe *p = c->probes; p < c->probes + QUEUES; p++) {
        bool is_due = !p->is_stopped && swarm_now_ms(c->s) >= p->progress_ms + THINK_MS;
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
    for (const struct probe *p = c->probes; p < c->probes + QUEUES; p++)
        if (p->step == STEP_DECLARE) return false;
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
static void fall_sick(struct check *c)
{
    struct sim_node *n = c->sick;
    uint64_t end_ms = swarm_now_ms(c->s) + SICK_MS;
    world_say(c->s->w, "node %u gets %s", n->id, sickness_names[c->sickness]);
    if (c->sickness == FULL_DISK) disk_leave_room(n->disk, n->disk_limit / 8 * 7);
    if (c->sickness == LOW_MEMORY) n->has_memory_alarm = true;
    if (c->sickness == HANGING_DISK) n->hang_until_ms = end_ms;
    if (c->sickness == FREEZE) n->paused_until_ms = end_ms;
}

static void watch_probes(struct check *c)
{
    uint64_t start_ms = swarm_now_ms(c->s);
    uint64_t pause_ms = c->sickness <= LOW_MEMORY ? ALARM_PAUSE_MS : SILENCE_PAUSE_MS;
    while (!c->s->w->failed && swarm_now_ms(c->s) < start_ms + SICK_MS) {
        tick_probes(c);
        for (const struct probe *p = c->probes; p < c->probes + QUEUES; p++)
            if (!p->is_stopped && swarm_now_ms(c->s) > (p->progress_ms > start_ms ? p->progress_ms : start_ms) + pause_ms)
                world_fail(c->s->w, "a client of node %u waits for group %u, although only node %u has %s",
                           p->connection.only_node, group_of(c, p), c->sick->id, sickness_names[c->sickness]);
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
    for (struct probe *p = c->probes; p < c->probes + QUEUES; p++) connection_close(&p->connection);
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
    for (unsigned i = 0; i < QUEUES; i++) {
        struct probe *p = &c.probes[i];
        do n = next_server(w, n->id);
        while (n == c.sick && c.sickness > LOW_MEMORY);
        snprintf(p->queue, sizeof p->queue, "sick-%u", i);
        connection_init(&p->connection, s, VHOST, &handlers, p);
        p->connection.only_node = n->id;
    }
    await_calm(&c);
    enlarge_disks(w);
    await_calm(&c);
    bool has_topology = !w->failed && has_majority_without_sick_node(&c, 0);
    for (struct probe *p = c.probes; p < c.probes + QUEUES; p++)
        p->is_stopped = !has_topology || !has_majority_without_sick_node(&c, group_of(&c, p));
    if (has_topology) {
        fall_sick(&c);
        watch_probes(&c);
        check_leaders(&c);
    }
    recover(&c);
}
