#include "node/queue/port/alarms.h"

#include "base/check.h"
#include "node/queue/port/disk_credit.h"
#include "node/queue/port/port_internal.h"
#include "router/members.h"

static uint64_t bit(unsigned node)
{
    return UINT64_C(1) << (node % ALARM_NODES);
}

static uint64_t blocking_nodes(const struct broker *b, uint32_t group);
static uint8_t alarms_of(const struct alarm_state *a, uint64_t nodes);
static const char *reason_of(uint8_t alarms);
static void survey_nodes(struct broker *b);
static void survey_groups(struct broker *b);
static void tell_connections(struct broker *b);

void alarms_report(struct broker *b, uint8_t node, uint8_t bits, uint64_t now_ms)
{
    struct alarm_state *a = &b->alarms;
    CHECK(node < ALARM_NODES);
    if (!(a->reports[node] & ALARM_ANY)) a->since_ms[node] = now_ms;
    a->reports[node] = bits;
    a->reporting = bits & ALARM_ANY ? a->reporting | bit(node) : a->reporting & ~bit(node);
}

void alarms_update(struct broker *b)
{
    struct alarm_state *a = &b->alarms;
    if (!a->reporting && !a->alarmed && !a->has_news) return;
    uint64_t version = a->version;
    survey_nodes(b);
    survey_groups(b);
    if (a->version != version) disk_credit_follow_alarms(b);
    if (a->version != version && a->low_disks & bit(b->params.node)) ports_read_again(b); /* They go to the leaders now. */
    if (a->version != version || a->has_news) tell_connections(b);
    a->has_news = false;
}

/* A blocked group spares nobody, because the news of its voters may be late. */
uint64_t alarms_spared_nodes(const struct broker *b, uint32_t group)
{
    return b->alarms.alarmed && !blocking_nodes(b, group) ? b->alarms.alarmed : 0;
}

bool alarms_node_is_aside(const struct broker *b, uint8_t node)
{
    return b->alarms.alarmed & ~b->alarms.blocking & bit(node);
}

bool alarms_replica_may_lag(const struct broker *b, uint32_t group)
{
    return b->alarms.low_disks & bit(b->params.node) && b->leaders[group].node && b->leaders[group].node != b->params.node;
}

uint64_t alarms_duration_ms(const struct broker *b, uint8_t node)
{
    uint64_t since_ms = b->alarms.since_ms[node % ALARM_NODES];
    return b->alarms.alarmed & bit(node) && b->now_ms > since_ms ? b->now_ms - since_ms : 0;
}

const char *alarms_block_all(const struct broker *b)
{
    return b->alarms.blocks_all ? reason_of(b->alarms.blocking_alarms) : NULL;
}

bool alarms_block_any(const struct broker *b)
{
    return b->alarms.blocked_groups;
}

void alarms_note_publish(struct broker_connection *c, uint32_t group)
{
    struct alarm_state *a = &c->broker->alarms;
    if (!a->blocking || a->blocks_all || c->blocked_group || !blocking_nodes(c->broker, group)) return;
    c->blocked_group = group;
    a->has_news = true;
}

const char *alarms_block_connection(const struct broker_connection *c)
{
    const struct broker *b = c->broker;
    if (b->alarms.blocks_all || !c->blocked_group) return alarms_block_all(b);
    return reason_of(alarms_of(&b->alarms, blocking_nodes(b, c->blocked_group)));
}

/* The rule. Returns the nodes whose alarms block the group. */
static uint64_t blocking_nodes(const struct broker *b, uint32_t group)
{
    const struct alarm_state *a = &b->alarms;
    const struct placed *placed = topology_placed(b->params.topology, group);
    uint64_t servers = 0;
    if (!placed->count || topology_level(b->params.topology) < LEVEL_OF_VERSION_1_3) return a->alarmed;
    for (uint32_t i = 0; i < placed->count; i++) servers |= bit(placed->nodes[i]);
    if (b->leaders[group].voters) servers = b->leaders[group].voters;
    servers &= ~b->witnesses;
    for (uint64_t nodes = servers & a->low_disks; nodes; nodes &= nodes - 1)
        if (a->reports[__builtin_ctzll(nodes)] & ALARM_BACKLOG) return servers & a->alarmed;
    int voters = __builtin_popcountll(servers);
    int healthy = __builtin_popcountll(servers & (servers & a->low_disks ? a->roomy : a->healthy));
    if (a->has_witness && voters > 1) {
        voters++;
        healthy += a->witness_helps;
    }
    return healthy > voters / 2 ? 0 : servers & a->alarmed;
}

static uint8_t alarms_of(const struct alarm_state *a, uint64_t nodes)
{
    uint8_t alarms = 0;
    for (; nodes; nodes &= nodes - 1) alarms |= a->reports[__builtin_ctzll(nodes)];
    return alarms & ALARM_ANY;
}

static const char *reason_of(uint8_t alarms)
{
    static const char *const reasons[] = {
        [ALARM_DISK] = "low on disk", [ALARM_MEMORY] = "low on memory", [ALARM_ANY] = "low on memory & disk"};
    return reasons[alarms & ALARM_ANY];
}

/* Messages take no space on a witness, so its alarms block nobody. */
static void survey_nodes(struct broker *b)
{
    struct alarm_state *a = &b->alarms;
    a->alarmed = a->reporting & ~b->witnesses;
    a->low_disks = a->healthy = a->roomy = 0;
    a->has_witness = a->witness_helps = false;
    for (unsigned node = 1; a->alarmed && node < ALARM_NODES; node++) {
        uint8_t report = a->reports[node];
        bool is_connected = node == b->params.node || b->io->connected(b->io->self, (uint8_t)node);
        bool is_healthy = is_connected && !(report & (ALARM_ANY | ALARM_STALLED));
        if (!broker_is_witness(b, node)) {
            if (report & ALARM_DISK) a->low_disks |= bit(node);
            if (is_healthy) a->healthy |= bit(node);
            if (is_healthy && !(report & ALARM_NEARLY_FULL)) a->roomy |= bit(node);
        } else if (member_counts(topology_member(b->params.topology, node))) {
            a->has_witness = true;
            a->witness_helps |= is_healthy && !a->forbids_degraded;
        }
    }
}

static void survey_groups(struct broker *b)
{
    const uint64_t prime = UINT64_C(0x100000001b3);
    struct alarm_state *a = &b->alarms;
    uint32_t groups = 0;
    a->blocking = a->spared = 0;
    a->blocked_groups = 0;
    a->version = (a->alarmed * prime) ^ a->low_disks;
    for (uint32_t group = 0; a->alarmed && group < b->params.group_count; group++) {
        if (!topology_group_is_there(b->params.topology, group)) continue;
        uint64_t nodes = blocking_nodes(b, group);
        a->version = (a->version * prime) ^ nodes ^ alarms_of(a, nodes);
        if (!group) continue;
        groups++;
        a->blocked_groups += nodes != 0;
        a->blocking |= nodes;
        if (!nodes) a->spared = a->alarmed;
    }
    a->blocking_alarms = alarms_of(a, a->blocking);
    a->blocks_all = a->blocked_groups && a->blocked_groups == groups;
    CHECK(!(a->blocking & ~a->alarmed));
}

static void tell_connections(struct broker *b)
{
    LIST_FOR(&b->ports->connections, link) {
        struct broker_connection *c = LIST_ITEM(link, struct broker_connection, link);
        if (!c->blocked_group) continue;
        if (!blocking_nodes(b, c->blocked_group)) c->blocked_group = 0;
        if (c->quota_changed && c->touched_arg) c->quota_changed(c->touched_arg);
    }
}
