/* The clock and the fates: what breaks, when, and what must hold afterwards. */
#include <stdarg.h>
#include <stdio.h>

#include "node/queue/machine/outbox.h"
#include "router/members.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/sim.h"

enum {
    CALM_UNTIL_MS = 2500,   /* leaders, queues and the first messages are there before anything breaks */
    GROUPS_SURE_MS = 4000,  /* a queue whose declare met the rise of the level has its settings by then */
    LEVEL_UNTIL_MS = 20000, /* by then it has been raised, with --features and --logs */
    HURRY_MS = 300,
    LINE_SPEED_MIN = 30,
    FULL_DISK_BYTES = 48 << 10, /* lists and manifests, but no file of the log */
    QUIET_MS = 700              /* everything must stay still for so long before the end is believed */
};

void world_fail(struct world *w, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (!w->failed) vsnprintf(w->why, sizeof w->why, format, arguments);
    va_end(arguments);
    if (!w->failed) world_say(w, "FAILED: %s", w->why);
    w->failed = true;
}

void world_say(struct world *w, const char *format, ...)
{
    if (!w->options.verbose) return;
    va_list arguments;
    va_start(arguments, format);
    printf("%6llu %s", (unsigned long long)w->now_ms, w->label);
    vprintf(format, arguments);
    printf("\n");
    va_end(arguments);
}

/* --- fates --- */

static uint8_t some_node(struct world *w)
{
    return (uint8_t)(1 + random_below(&w->random, w->node_count));
}

static void crash(struct world *w, uint8_t node, enum death how)
{
    node_die(w->nodes[node], how);
    w->nodes[node]->start_at_ms =
        w->now_ms + 50 + random_below(&w->random, random_percent(&w->random, 30) ? 9000 : 1500);
}

static void crash_all(struct world *w)
{
    world_say(w, "power cut");
    for (uint8_t node = 1; node <= w->node_count; node++)
        if (w->nodes[node]->running) crash(w, node, DEATH_OF_MACHINE);
}

static void pause_node(struct world *w, uint8_t node)
{
    struct sim_node *n = w->nodes[node];
    n->paused_until_ms = w->now_ms + 20 + random_below(&w->random, 1200);
    world_say(w, "node %u hangs until %llu", node, (unsigned long long)n->paused_until_ms);
}

/* Nothing may grow any more, but for a little. */
void world_fill_disk(struct world *w, uint8_t node, uint64_t left, uint64_t for_ms)
{
    w->nodes[node]->checks_overdraft = false;
    w->nodes[node]->full_until_ms = w->now_ms + 1 + for_ms;
    disk_leave_room(w->nodes[node]->disk, left);
    world_say(w, "the disk of node %u is full until %llu", node, (unsigned long long)w->nodes[node]->full_until_ms);
}

static void drain_disks(struct world *w, bool all)
{
    if (!all && w->now_ms >= w->others_stay_from_ms) return;
    for (uint8_t node = 1; node <= w->node_count; node++) {
        struct sim_node *n = w->nodes[node];
        if (!n->full_until_ms || (!all && w->now_ms < n->full_until_ms)) continue;
        n->full_until_ms = 0;
        disk_set_size(n->disk, n->disk_bytes);
    }
}

static void slow_disk(struct world *w, uint8_t node)
{
    uint64_t for_ms = random_below(&w->random, 4000);
    if (for_ms % 2) {
        world_fill_disk(w, node, FULL_DISK_BYTES, for_ms);
        return;
    }
    w->nodes[node]->slow_until_ms = w->now_ms + for_ms;
    world_say(w, "the disk of node %u is slow until %llu", node, (unsigned long long)w->nodes[node]->slow_until_ms);
}

static void fail_disk(struct world *w, uint8_t node)
{
    if (!w->nodes[node]->running) return;
    world_say(w, "the disk of node %u fails", node);
    disk_fail_next_sync(w->nodes[node]->disk);
}

static void cut_off(struct world *w, uint8_t node, bool one_way)
{
    world_say(w, "node %u is cut off%s", node, one_way ? ", one way" : "");
    fleeting_cut_off(w, node);
    bool outward = random_percent(&w->random, 50);
    for (uint8_t other = 1; other <= w->node_count; other++)
        if (other != node) net_cut(w, outward ? node : other, outward ? other : node, one_way, true);
}

void world_heal(struct world *w)
{
    world_say(w, "the network heals");
    w->fleeting.cut_off = 0;
    for (uint8_t a = 1; a <= w->node_count; a++)
        for (uint8_t b = (uint8_t)(a + 1); b <= w->node_count; b++) net_cut(w, a, b, false, false);
}

/* With --slow-lines: as many bytes in a millisecond as heartbeats need, and some more. */
static void slow_lines(struct world *w)
{
    if (!w->options.slow_lines || w->now_ms < CALM_UNTIL_MS || random_below(&w->random, 500)) return;
    uint8_t a = some_node(w), b = some_node(w);
    uint32_t speed = LINE_SPEED_MIN + (uint32_t)random_below(&w->random, LINE_SPEED_MIN);
    uint64_t until_ms = w->now_ms + random_below(&w->random, 6000);
    if (a == b) return;
    world_say(w, "the line between %u and %u is slow until %llu", a, b, (unsigned long long)until_ms);
    net_slow(w, a, b, speed, until_ms);
}

/* With --bad-syncs. A disk that fails by chance nearly always meets the log, which has most of the syncs. */
static void bad_syncs(struct world *w)
{
    static const char *const files[] = {".index", ".data", ".seg", "manifest", "replicas", "reached"};
    if (!w->options.bad_syncs || w->now_ms < CALM_UNTIL_MS || w->touched || random_below(&w->random, 300)) return;
    struct sim_node *n = w->nodes[some_node(w)];
    const char *file = files[random_below(&w->random, sizeof files / sizeof *files)];
    if (!n->running) return;
    world_say(w, "on node %u the next sync of a file with '%s' fails", n->id, file);
    disk_fail_next_sync_of(n->disk, file);
}

static void fates(struct world *w)
{
    slow_lines(w);
    bad_syncs(w);
    if (w->now_ms >= CALM_UNTIL_MS) filling_fates(w);
    if (w->options.trap && w->now_ms >= CALM_UNTIL_MS) trap_tick(w);
    if (w->now_ms < CALM_UNTIL_MS || w->options.calm || w->options.trap ||
        exception_if("copy-in-course", w->touched) || !random_percent(&w->random, 1) || !random_percent(&w->random, 25))
        return;
    uint8_t a = some_node(w), b = some_node(w);
    switch (random_below(&w->random, 15)) {
    case 0:
    case 1:
    case 2:
        crash(w, a, DEATH_OF_ANY);
        data_touch(w->nodes[a]);
        return;
    case 3:
        if (random_percent(&w->random, 50)) crash_all(w);
        else fail_disk(w, a);
        return;
    case 4:
    case 5:
        pause_node(w, a);
        return;
    case 6:
        cut_off(w, a, false);
        return;
    case 7:
        cut_off(w, a, true);
        return;
    case 8:
    case 9:
        world_heal(w);
        return;
    case 10:
        if (a != b) net_break(w, a, b);
        return;
    case 11:
    case 12:
        slow_disk(w, a);
        return;
    case 13:
        node_clock_jumps(w->nodes[a]);
        return;
    default:
        world_say(w, "node %u hands its leaderships over", a);
        for (uint32_t g = 0; node_alive(w->nodes[a]) && g < SIM_GROUPS; g++)
            if (node_group(w->nodes[a], g)) group_transfer(node_group(w->nodes[a], g), 0, w->now_ms);
    }
}

uint8_t world_leader_of(const struct world *w, uint32_t group, struct group_status *status)
{
    uint8_t leader = 0;
    for (uint8_t node = 1; node <= w->node_count; node++) {
        struct group_status s;
        if (!node_alive(w->nodes[node]) || !node_group(w->nodes[node], group)) continue;
        group_status(node_group(w->nodes[node], group), &s);
        if (!s.leads || (leader && s.term < status->term)) continue;
        leader = node;
        *status = s;
    }
    return leader;
}

uint8_t world_node_of_member(const struct world *w, uint8_t member)
{
    for (uint8_t node = 1; member && node <= w->node_count; node++)
        if (w->nodes[node] && w->nodes[node]->member == member) return node;
    return 0;
}

static bool is_member(const struct group_status *s, uint8_t node)
{
    for (uint32_t i = 0; i < s->member_count; i++)
        if (s->members[i].node == node) return true;
    return false;
}

/* Now and then the next change comes as soon as the last one is committed, before the others can know that it is; and
 * then the leader dies, while some have heard of it and some have not. */
static void hurry(struct world *w, uint32_t group, uint8_t leader)
{
    bool under_way = w->now_ms < w->hurry.until_ms;
    if (under_way && random_percent(&w->random, 50)) {
        w->hurry.until_ms = 0;
        w->hurry.leader = leader;
        w->hurry.dies_ms = w->now_ms + 1 + random_below(&w->random, 4);
    } else if (!under_way && random_percent(&w->random, 30)) {
        w->hurry.group = group;
        w->hurry.until_ms = w->now_ms + HURRY_MS;
    }
}

/* Replicas of queue groups come and go at random; the meta group only grows: a node without it serves nobody. */
static void change_members(struct world *w)
{
    if (!w->options.membership || w->now_ms < CALM_UNTIL_MS) return;
    if (w->hurry.leader && w->now_ms >= w->hurry.dies_ms) {
        crash(w, w->hurry.leader, DEATH_OF_ANY);
        w->hurry.leader = 0;
    }
    bool hurries = w->now_ms < w->hurry.until_ms;
    if (!hurries && random_below(&w->random, 60)) return;
    uint32_t id = hurries ? w->hurry.group : (uint32_t)random_below(&w->random, w->options.logs ? SIM_GROUPS : SIM_QUEUE_GROUPS + 1);
    struct group_status s;
    uint8_t leader = world_leader_of(w, id, &s), node = some_node(w);
    if (!leader) return;
    enum group_change change = GROUP_CHANGE_ADD;
    uint32_t voters = 0;
    for (uint32_t i = 0; i < s.member_count; i++) voters += s.members[i].role == GROUP_VOTER;
    if (is_member(&s, node)) change = random_percent(&w->random, 50) ? GROUP_CHANGE_PROMOTE : GROUP_CHANGE_REMOVE;
    if (exception_if("change-withheld", change == GROUP_CHANGE_REMOVE && (id == 0 || voters < 3))) return;
    /* As in the product: who has no topology leads no queues, for it could not route what a queue sends on. */
    bool outsider = !node_group(w->nodes[node], 0) || !group_has_voter(node_group(w->nodes[node], 0), node);
    if ((w->options.features || w->options.logs) && id != 0 && change != GROUP_CHANGE_REMOVE &&
        exception_if("change-withheld", outsider))
        return;
    if (group_change(node_group(w->nodes[leader], id), change, node, w->now_ms)) return;
    world_say(w, "group %u: change %d of node %u", id, change, node);
    w->changes++;
    hurry(w, id, leader);
}

static void start_what_is_due(struct world *w)
{
    for (uint8_t node = 1; node <= w->node_count; node++) {
        struct sim_node *n = w->nodes[node];
        if (!n->running && !w->failed && w->now_ms >= n->start_at_ms) sim_node_start(n);
    }
}

/* --- the course of a run --- */

static void tick(struct world *w)
{
    w->now_ms++;
    drain_disks(w, false);
    start_what_is_due(w);
    net_tick(w);
    upgrade_tick(w);
    for (unsigned i = 0; i < w->client_count && !w->failed; i++) course_client_tick(w->clients[i]);
    for (unsigned i = 0; i < w->log_client_count && !w->failed; i++) log_client_tick(w->log_clients[i]);
    for (uint8_t node = 1; node <= w->node_count && !w->failed; node++) node_tick(w->nodes[node]);
    fleeting_tick(w);
}

/* Also those of no queue: committed half messages and delayed messages, until their target has them. */
static bool has_letters(struct queue_machine *m)
{
    struct effects letters = {0};
    queue_machine_dead_letters(m, 0, 1, &letters);
    queue_machine_lanes(m, &letters);
    bool some = letters.count > 0 || queue_machine_postponed(m) > 0;
    effects_close(&letters);
    return some;
}

static bool still(const struct world *w)
{
    if (!controlled_at_rest(w) || !upgrade_at_rest(w)) return false;
    for (unsigned i = 0; i < w->client_count; i++)
        if (!course_client_content(w->clients[i])) return false;
    for (unsigned i = 0; i < w->log_client_count; i++)
        if (!log_client_content(w->log_clients[i])) return false;
    for (uint8_t node = 1; node <= w->node_count; node++) {
        const struct sim_node *n = w->nodes[node];
        if (!node_alive(n)) return false;
        for (uint32_t g = 0; g < SIM_GROUPS; g++) {
            struct group_status status, leads;
            uint64_t cursor = 0;
            struct queue_stat stat;
            if (!topology_group_is_there(node_topology(n), g) && !node_group(n, g)) continue;
            if (!world_leader_of(w, g, &leads)) return false;
            bool here = node_group(n, g) != NULL;
            if (here != is_member(&leads, node)) return false;
            if (!here) continue;
            group_status(node_group(n, g), &status);
            if (status.applied_index != status.commit_index || status.applied_index != leads.applied_index)
                return false;
            if (g && has_letters(node_queues(n, g))) return false;
            while (g && queue_machine_next(node_queues(n, g), &cursor, &stat))
                if (stat.ready != stat.log_messages || stat.unacked || stat.delayed || stat.dead_letters_pending) return false;
        }
    }
    return true;
}

static const char *what_moves(const struct world *w)
{
    static const char *const states[] = {"offline", "starting",  "tuning",    "opening",
                                         "channel", "declaring", "selecting", "running"};
    (void)states;
    for (unsigned i = 0; i < w->client_count; i++)
        if (!course_client_content(w->clients[i]))
            return i < SIM_PUBLISHERS ? "a publisher waits for confirms" : "a consumer is not at rest";
    for (unsigned i = 0; i < w->log_client_count; i++)
        if (!log_client_content(w->log_clients[i]))
            return i < SIM_LOG_PUBLISHERS ? "a publisher of a log waits for confirms" : "a reader has not read all";
    for (uint8_t node = 1; node <= w->node_count; node++)
        if (!node_alive(w->nodes[node])) return "a node is down";
    if (!upgrade_at_rest(w)) return "the cluster does not work at the level of its programs";
    return "queues are not empty, or not the same, on every replica";
}

static void tell_groups(struct world *w)
{
    for (uint8_t node = 1; node <= w->node_count; node++)
        for (uint32_t g = 0; w->nodes[node]->running && g < SIM_GROUPS; g++) {
            struct group_status s;
            if (!node_group(w->nodes[node], g)) continue;
            group_status(node_group(w->nodes[node], g), &s);
            world_say(w,
                      "node %u group %u: leads %d leader %u term %llu commit %llu applied %llu last %llu durable %llu "
                      "snapshot %llu",
                      node, g, s.leads, s.leader, (unsigned long long)s.term, (unsigned long long)s.commit_index,
                      (unsigned long long)s.applied_index, (unsigned long long)s.last_index,
                      (unsigned long long)s.durable_index, (unsigned long long)s.snapshot_index);
        }
}

/* Everything heals; then all that was confirmed must come, and everything must come to rest. */
static void settle(struct world *w)
{
    world_heal(w);
    for (unsigned i = 0; i < w->client_count; i++) course_client_finish(w->clients[i]);
    for (unsigned i = 0; i < w->log_client_count; i++) log_client_finish(w->log_clients[i]);
    drain_disks(w, false);
    for (uint64_t end = w->now_ms + w->options.settle_ms; !w->failed && !filling_is_drained(w); tick(w))
        if (w->now_ms >= end) world_fail(w, "consumers do not drain the queues while disks are full");
    drain_disks(w, true);
    uint64_t end = w->now_ms + w->options.settle_ms, still_since = 0;
    while (!w->failed && w->now_ms < end) {
        tick(w);
        if (!still(w)) still_since = 0;
        else if (!still_since) still_since = w->now_ms;
        else if (w->now_ms > still_since + QUIET_MS) break;
    }
    char why[256];
    if (!still_since) tell_groups(w);
    bool complete = ledger_complete(w->ledger, why, sizeof why);
    if (!w->failed && !still_since) /* what has not come yet may be on its way */
        world_fail(w, "no rest %llu ms after the last fault: %s%s%s", (unsigned long long)w->options.settle_ms,
                   what_moves(w), complete ? "" : "; ", complete ? "" : why);
    if (!w->failed && !complete) world_fail(w, "%s", why);
}

static void compare_at_rest(struct world *w)
{
    for (uint32_t g = 0; g < SIM_GROUPS && !w->failed; g++) {
        struct group_status a, b;
        uint8_t leader = world_leader_of(w, g, &a);
        if (leader) controlled_compare(w, g, &a);
        for (uint8_t node = 1; node <= w->node_count && leader; node++) {
            if (!node_group(w->nodes[node], g)) continue;
            group_status(node_group(w->nodes[node], g), &b);
            if (a.applied_index != b.applied_index)
                world_fail(w, "at rest, group %u: node %u applied %llu, node %u %llu", g, leader,
                           (unsigned long long)a.applied_index, node, (unsigned long long)b.applied_index);
            else if (group_digest(node_group(w->nodes[leader], g)) != group_digest(node_group(w->nodes[node], g)))
                world_fail(w, "at rest, group %u: nodes %u and %u differ", g, leader, node);
        }
    }
}

/* When nothing breaks, each group keeps its first leader, however slow the lines are. A controller of
 * membership moves leaders: they go to the nodes that placement prefers. */
static void check_leaders(struct world *w)
{
    bool moves = w->options.membership || upgrade_tells_levels(w);
    if (w->options.calm && !moves && !w->options.full_disks && w->elections > SIM_QUEUE_GROUPS + 1)
        world_fail(w, "%u times a group got a leader, though nothing broke", w->elections);
}

/* Every step of a session seems to take 1 ms, so that its work budget runs out often. Only differences matter. */
static uint64_t work_clock_ms(void)
{
    static uint64_t now_ms;
    return ++now_ms;
}

struct session_settings world_session_settings(void)
{
    return (struct session_settings){.channel_max = 16,
                                     .frame_max = 4096,
                                     .handshake_timeout_ms = 10000,
                                     .message_size_max = 1 << 20,
                                     .publish_timeout_ms = 15000,
                                     .product = "RabbitMQ",
                                     .version = "3.13.0",
                                     .cluster_name = "sim",
                                     .node_name = "sim",
                                     .output_high_water = 64 << 10,
                                     .work_clock_ms = work_clock_ms};
}

static void setup(struct world *w)
{
    w->random.state = w->options.seed * 0x9e3779b97f4a7c15u + 1;
    /* The numbers of one seed are those of the next, one later: who takes some first, or not, makes two of them the same. */
    if (!w->options.shards) w->random.state = random_u64(&w->random);
    w->now_ms = 1000;
    w->node_count = w->options.membership || w->options.replicas ? SIM_NODES_MAX : SIM_NODES;
    w->placement = (struct placement){.node_count = SIM_NODES, .group_count = SIM_GROUPS, .replicas = SIM_NODES};
    for (uint8_t i = 0; i < SIM_NODES; i++) w->placement.nodes[i] = (uint8_t)(i + 1);
    controlled_setup(w);
    w->session = world_session_settings();
    w->ledger = ledger_create(w);
    w->agreement = agreement_create(w);
    net_open(w);
    kinds_choose(w);
    for (uint8_t node = 1; node <= w->node_count; node++) w->nodes[node] = node_create(w, node);
    filling_setup(w);
    for (uint8_t node = 1; node <= w->node_count; node++) w->nodes[node]->level = LEVEL_NOW;
    for (unsigned i = 0; i < w->client_count; i++) w->clients[i] = course_client_create(w, i);
    w->log_client_count = w->options.logs ? SIM_LOG_CLIENTS : 0;
    for (unsigned i = 0; i < SIM_LOGS; i++) w->log_books[i] = log_book_create(w, i);
    for (unsigned i = 0; i < w->log_client_count; i++) w->log_clients[i] = log_client_create(w, i);
}

static void tear_down(struct world *w)
{
    for (unsigned i = 0; i < w->client_count; i++) course_client_destroy(w->clients[i]);
    for (unsigned i = 0; i < w->log_client_count; i++) log_client_destroy(w->log_clients[i]);
    for (unsigned i = 0; i < SIM_LOGS; i++) log_book_destroy(w->log_books[i]);
    for (uint8_t node = 1; node <= w->node_count; node++) node_destroy(w->nodes[node]);
    net_close(w);
    ledger_destroy(w->ledger);
    agreement_destroy(w->agreement);
    leaders_close(&w->leaders);
}

/* Features of the newest release begin when all nodes have told that they know them: nothing breaks until a while after. */
static void wait_for_level(struct world *w)
{
    if (!w->options.features && !w->options.logs) return;
    w->groups_from_ms = UINT64_MAX;
    const struct sim_node *n = w->nodes[1];
    while (!w->failed && w->now_ms < LEVEL_UNTIL_MS && (!node_alive(n) || topology_level(node_topology(n)) < LEVEL_NOW))
        tick(w);
    w->groups_from_ms = w->now_ms + GROUPS_SURE_MS;
    for (unsigned ms = 0; ms < CALM_UNTIL_MS && !w->failed; ms++) tick(w);
}

bool world_run(const struct sim_options *options, char *why, size_t why_size)
{
    struct world *w = mem_zalloc(sizeof *w);
    w->options = *options;
    w->options.soon_disconnected = options->seed % 2;
    setup(w);
    wait_for_level(w);
    uint64_t end = w->now_ms + options->run_ms;
    w->others_stay_from_ms = options->full_disks && options->calm ? end - options->run_ms / 4 : UINT64_MAX;
    while (!w->failed && (w->now_ms < end || !trap_may_end(w))) {
        fates(w);
        change_members(w);
        controlled_orders(w);
        policies_change(w);
        tick(w);
    }
    trap_end(w);
    if (!w->failed) settle(w);
    if (!w->failed) compare_at_rest(w);
    for (unsigned i = 0; i < SIM_LOGS && options->logs && !w->failed; i++) log_book_judge(w->log_books[i]);
    if (!w->failed) check_leaders(w);
    if (!w->failed && options->full_disks && options->calm && !w->alarms) world_fail(w, "no disk came near its end");
    fleeting_compare(w);
    if (!w->failed) policies_compare(w);
    bool kept = !w->failed;
    snprintf(why, why_size, "%s", kept ? "" : w->why);
    if (kept)
        snprintf(why, why_size,
                 "%llu messages, %llu confirmed, %u crashes, %u elections, %u transfers, %u changes, %u replicas "
                 "dropped, %llu s",
                 (unsigned long long)ledger_count(w->ledger), (unsigned long long)ledger_confirmed_count(w->ledger),
                 w->crashes, w->elections, w->transfers, w->changes, w->dropped, (unsigned long long)w->now_ms / 1000);
    tear_down(w);
    mem_free(w);
    return kept;
}
