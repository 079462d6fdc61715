#include "tests/sim/swarm/plan.h"
#include "router/members.h"
#include "tests/sim/exceptions.h"

#include <inttypes.h>
#include <string.h>

/* A feature that removes messages is drawn less often than one that passes them on, because it gives the model excuses. */
static const struct {
    const char *name;
    unsigned percent;
} features[FEATURE_COUNT] = {
    [USE_QUEUE_TTL] = {"queue-ttl", 45},
    [USE_MESSAGE_TTL] = {"message-ttl", 25},
    [USE_EXPIRES] = {"expires", 25},
    [USE_DROP_HEAD] = {"drop-head", 35},
    [USE_REJECT_PUBLISH] = {"reject-publish", 55},
    [USE_DELIVERY_LIMIT] = {"delivery-limit", 25},
    [USE_PRIORITIES] = {"priorities", 30},
    [USE_DELAYED_RETRY] = {"delayed-retry", 30},
    [USE_MESSAGE_GROUPS] = {"message-groups", 30},
    [USE_SINGLE_CONSUMER] = {"single-active-consumer", 30},
    [USE_CONSUMER_TIMEOUT] = {"consumer-timeout", 20},
    [USE_AUTO_DELETE] = {"auto-delete", 15},
    [USE_DEAD_LETTERS] = {"dead-letters", 65},
    [USE_REJECTS] = {"rejects", 55},
    [USE_STREAMS] = {"streams", 35},
    [USE_STREAM_PROTOCOL] = {"stream-protocol", 6},
    [USE_REPLAY] = {"replay", 30},
    [USE_MOVES] = {"moves", 50},
    [USE_DELAYS] = {"delays", 40},
    [USE_HALF_MESSAGES] = {"half-messages", 40},
    [USE_KEYS] = {"deduplication-keys", 40},
    [USE_PRODUCER_IDS] = {"producer-ids", 35},
    [USE_FANOUT] = {"fanout", 30},
    [USE_HISTORY] = {"recent-history", 12},
    [USE_POLICIES] = {"policies", 55},
    [USE_PAUSE] = {"pause", 30},
    [USE_PURGE] = {"purge", 20},
    [USE_QUEUE_DELETE] = {"queue-delete", 20},
    [USE_DELETE_IF_EMPTY] = {"delete-if-empty", 25},
    [USE_EXCHANGE_DELETE] = {"exchange-delete", 20},
    [USE_VHOST_DELETE] = {"vhost-delete", 15},
    [USE_REPLICA_COUNTS] = {"replica-counts", 30},
    [USE_RECONNECTS] = {"reconnects", 40},
};

static const char *const fault_names[FAULT_COUNT] = {
    [FAULT_KILL] = "kill",
    [FAULT_POWER_CUT] = "power-cut",
    [FAULT_RESTART] = "restart",
    [FAULT_ROLLING_RESTART] = "rolling-restart",
    [FAULT_CLUSTER_RESTART] = "cluster-restart",
    [FAULT_LONG_OUTAGE] = "long-outage",
    [FAULT_FREEZE] = "freeze",
    [FAULT_PARTITION] = "partition",
    [FAULT_STALE_LEADER] = "stale-leader",
    [FAULT_BROKEN_CONNECTION] = "broken-connection",
    [FAULT_SLOW_NETWORK] = "slow-network",
    [FAULT_SLOW_DISK] = "slow-disk",
    [FAULT_HANGING_DISK] = "hanging-disk",
    [FAULT_FULL_DISK] = "full-disk",
    [FAULT_FAILED_CHECKPOINT] = "failed-checkpoint",
    [FAULT_FAILED_SYNC] = "failed-sync",
    [FAULT_WRONG_CLOCK] = "wrong-clock",
    [FAULT_WRONG_CLOCK_AT_START] = "wrong-clock-at-start",
    [FAULT_LEADER_TRANSFER] = "leader-transfer",
    [FAULT_REPLICA_MOVE] = "replica-move",
    [FAULT_BIT_FLIP] = "bit-flip",
    [FAULT_WIPE] = "wipe",
    [FAULT_ZONE_LOSS] = "zone-loss",
    [FAULT_ZONE_PARTITION] = "zone-partition",
    [FAULT_LEADER_PREFERENCE] = "leader-preference",
    [FAULT_SETTINGS] = "settings",
    [FAULT_FORGET] = "forget",
    [FAULT_LEAVE] = "leave",
    [FAULT_JOIN] = "join",
    [FAULT_FORCED_RECOVERY] = "forced-recovery",
};

#define BIT(number) (UINT64_C(1) << (number))

static const struct {
    const char *name;
    uint64_t features, faults;
} focuses[FOCUS_COUNT] = {
    [FOCUS_NONE] = {"none", 0, 0},
    [FOCUS_POLICIES] = {"policies", BIT(USE_POLICIES) | BIT(USE_DROP_HEAD) | BIT(USE_REPLAY),
                        BIT(FAULT_CLUSTER_RESTART) | BIT(FAULT_ROLLING_RESTART) | BIT(FAULT_POWER_CUT)},
    [FOCUS_FORWARDING] = {"forwarding",
                          BIT(USE_MOVES) | BIT(USE_REJECT_PUBLISH) | BIT(USE_DEAD_LETTERS) | BIT(USE_REJECTS),
                          BIT(FAULT_STALE_LEADER)},
    [FOCUS_CHECKPOINTS] = {"checkpoints",
                           BIT(USE_MOVES) | BIT(USE_REJECT_PUBLISH) | BIT(USE_DEAD_LETTERS) | BIT(USE_QUEUE_TTL),
                           BIT(FAULT_FAILED_CHECKPOINT) | BIT(FAULT_CLUSTER_RESTART) | BIT(FAULT_BIT_FLIP)},
    [FOCUS_TIME] = {"time", BIT(USE_QUEUE_TTL) | BIT(USE_EXPIRES) | BIT(USE_STREAMS),
                    BIT(FAULT_LONG_OUTAGE) | BIT(FAULT_CLUSTER_RESTART) | BIT(FAULT_WRONG_CLOCK_AT_START)},
    [FOCUS_DELETION] = {"deletion",
                        BIT(USE_DELETE_IF_EMPTY) | BIT(USE_EXCHANGE_DELETE) | BIT(USE_DELAYS) | BIT(USE_KEYS), 0},
};

const char *plan_vhost_name(unsigned vhost)
{
    static const char *const names[PLAN_VHOSTS_MAX] = {"v0", "v1"};
    return names[vhost];
}

const char *plan_queue_name(unsigned queue)
{
    static const char *const names[PLAN_QUEUES_MAX] = {"q0", "q1", "q2", "q3", "q4", "q5", "q6"};
    return names[queue];
}

const char *plan_exchange_name(enum exchange_kind exchange)
{
    static const char *const names[EXCHANGE_KINDS] = {"", "direct", "delayed", "fanout", "dedup", "history"};
    return names[exchange];
}

const char *plan_overflow_name(enum overflow_mode overflow)
{
    static const char *const names[] = {"drop-head", "reject-publish", "reject-publish-dlx"};
    return names[overflow];
}

const char *plan_fault_name(enum fault fault)
{
    return fault_names[fault];
}

struct settings settings_none(void)
{
    struct settings settings;
    memset(&settings, 0xff, sizeof settings);
    return settings;
}

void plan_resize_bodies(struct plan *plan, unsigned body_bytes)
{
    for (unsigned q = 0; q < plan->queue_count; q++) {
        int64_t *max_bytes = &plan->queues[q].arguments.max_bytes;
        if (*max_bytes != NONE && !plan->queues[q].is_stream) *max_bytes = *max_bytes * body_bytes / plan->body_bytes;
    }
    plan->body_bytes = body_bytes;
}

bool plan_has_exchange(const struct plan *plan, enum exchange_kind exchange)
{
    switch (exchange) {
    case X_DELAYED:
        return plan->uses[USE_DELAYS];
    case X_FANOUT:
        return plan->uses[USE_FANOUT];
    case X_DEDUP:
        return plan->uses[USE_FANOUT] && plan->uses[USE_KEYS];
    case X_HISTORY:
        return plan->uses[USE_HISTORY];
    default:
        return true;
    }
}

unsigned plan_route(const struct plan *plan, enum exchange_kind exchange, unsigned key)
{
    return exchange >= X_FANOUT ? plan->fanout[plan->queues[key].vhost] : 1u << key;
}

/* --- drawing --- */

unsigned plan_draw_queue(const struct plan *plan, unsigned vhost, struct random *random)
{
    for (;;) {
        unsigned queue = (unsigned)random_below(random, plan->queue_count);
        if (plan->queues[queue].vhost == vhost) return queue;
    }
}

static bool draw_use(const struct plan *plan, enum feature feature, unsigned percent, struct random *random)
{
    return random_percent(random, percent) && plan->uses[feature];
}

static void draw_length_limit(const struct plan *plan, struct settings *s, unsigned drop_percent, struct random *random)
{
    if (draw_use(plan, USE_DROP_HEAD, drop_percent, random)) s->overflow = DRAW(random, NONE, DROP_HEAD);
    else if (draw_use(plan, USE_REJECT_PUBLISH, 45, random))
        s->overflow = DRAW(random, REJECT_PUBLISH, REJECT_PUBLISH, REJECT_PUBLISH_DLX);
    else return;
    if (random_percent(random, 75)) s->max_length = DRAW(random, 1, 3, 10, 30);
    else s->max_bytes = DRAW(random, 2, 10) * (plan->body_bytes + 16);
}

/* The target is any queue of the vhost, so chains and cycles arise by chance. */
static void draw_dead_letters(const struct plan *plan, unsigned queue, struct settings *s, struct random *random)
{
    s->dead_letter_exchange =
        DRAW(random, X_DEFAULT, X_DEFAULT, X_DIRECT, (int64_t)random_below(random, EXCHANGE_KINDS));
    if (!plan_has_exchange(plan, (enum exchange_kind)s->dead_letter_exchange)) s->dead_letter_exchange = X_DEFAULT;
    unsigned target = plan_draw_queue(plan, plan->queues[queue].vhost, random);
    if (target == queue) target = plan_draw_queue(plan, plan->queues[queue].vhost, random);
    if (random_percent(random, 90)) s->dead_letter_key = target;
    if (random_percent(random, 65)) s->at_least_once = (plan->seed + target) % 4 ? 1 : NONE;
    else if ((plan->seed + target) % 3 == 0) s->at_least_once = 0;
}

static struct settings draw_settings(const struct plan *plan, unsigned queue, bool is_policy, struct random *random)
{
    struct settings s = settings_none();
    if (plan->queues[queue].is_stream) {
        if (random_percent(random, 60)) s.max_age_ms = DRAW(random, 1000, 4000, PLAN_LONG_MS, PLAN_LONG_MS);
        if (random_percent(random, 25)) s.max_bytes = DRAW(random, 8000, 60000);
        return s;
    }
    if (draw_use(plan, USE_QUEUE_TTL, 45, random))
        s.ttl_ms = DRAW(random, 0, 50, 400, 2500, PLAN_LONG_MS, PLAN_LONG_MS);
    if (draw_use(plan, USE_EXPIRES, 45, random)) s.expires_ms = DRAW(random, 1500, 12000, 50000, 50000, PLAN_LONG_MS);
    draw_length_limit(plan, &s, is_policy ? 70 : plan->focus == FOCUS_POLICIES ? 5 : 25, random);
    if (draw_use(plan, USE_DELIVERY_LIMIT, 45, random)) s.delivery_limit = DRAW(random, 0, 1, 3, 20);
    if (draw_use(plan, USE_CONSUMER_TIMEOUT, 45, random)) s.consumer_timeout_ms = 1000;
    if (draw_use(plan, USE_DELAYED_RETRY, 45, random)) s.retry_ms = DRAW(random, 20, 300);
    if (draw_use(plan, USE_MESSAGE_GROUPS, 45, random)) s.message_groups = 1;
    if (draw_use(plan, USE_DEAD_LETTERS, is_policy ? 40 : 70, random)) draw_dead_letters(plan, queue, &s, random);
    if (is_policy && draw_use(plan, USE_REPLAY, 70, random))
        s.replay_age_ms = DRAW(random, 2000, PLAN_LONG_MS, PLAN_LONG_MS);
    return s;
}

struct settings plan_draw_policy(const struct plan *plan, unsigned queue, struct random *random)
{
    struct settings s = draw_settings(plan, queue, true, random);
    plan_add_limits(plan, queue, &s, *random);
    plan_add_fair_key(plan, queue, &s, *random);
    return s;
}

static void draw_queue(struct plan *plan, unsigned queue, struct random *random)
{
    struct queue_plan *q = &plan->queues[queue];
    q->is_stream = draw_use(plan, USE_STREAMS, 35, random);
    q->arguments = draw_settings(plan, queue, false, random);
    q->replicas = draw_use(plan, USE_REPLICA_COUNTS, 50, random) ? (unsigned)DRAW(random, 1, 1, 5) : 0;
    q->consumers = (unsigned)DRAW(random, 0, 0, 1, 1, PLAN_CONSUMERS_PER_QUEUE_MAX);
    q->weight = (unsigned)DRAW(random, 1, 4, 16);
    if (queue >= plan->vhosts && draw_use(plan, USE_DELETE_IF_EMPTY, 40, random)) q->weight = 0; /* it is often empty */
    q->cache_size = q->cache_ttl_ms = NONE;
    if (q->is_stream) return;
    q->renewed = random_percent(random, q->arguments.expires_ms > 12000 ? 10 : 60);
    q->auto_delete = draw_use(plan, USE_AUTO_DELETE, 40, random);
    q->single_consumer = draw_use(plan, USE_SINGLE_CONSUMER, 50, random);
    q->has_priorities = draw_use(plan, USE_PRIORITIES, 50, random);
    if (exception_if("older-defaults", q->has_priorities && (plan->seed + queue) % 4 == 1)) q->rabbitmq_defaults = "4.2";
    q->deduplicates = draw_use(plan, USE_KEYS, 65, random);
    if (q->deduplicates && random_percent(random, 40)) q->cache_size = DRAW(random, 4, 1000);
    if (q->deduplicates && random_percent(random, 20)) q->cache_ttl_ms = DRAW(random, 300, PLAN_LONG_MS);
}

static void draw_queues(struct plan *plan, struct random *random)
{
    plan->vhosts = random_percent(random, 25) ? 2 : 1;
    plan->queue_count = plan->vhosts + 1 + (unsigned)random_below(random, PLAN_QUEUES_MAX - plan->vhosts);
    for (unsigned q = 0; q < plan->queue_count; q++) plan->queues[q].vhost = q % plan->vhosts;
    for (unsigned q = 0; q < plan->queue_count; q++) draw_queue(plan, q, random);
    for (unsigned vhost = 0; vhost < plan->vhosts; vhost++)
        for (int i = 0; i < 3; i++) plan->fanout[vhost] |= 1u << plan_draw_queue(plan, vhost, random);
}

static void draw_bounds(struct bounds_plan *b, struct random *random)
{
    b->wal_file_bytes = (uint64_t)DRAW(random, 32 << 10, 96 << 10);
    b->wal_bytes = b->wal_file_bytes * (uint64_t)DRAW(random, 2, 3, 8);
    b->checkpoint_bytes = (uint64_t)DRAW(random, 2 << 10, 8 << 10, 24 << 10, 200 << 10);
    b->piece_bytes = (uint32_t)DRAW(random, 0, 0, 1 << 10, 4 << 10);
    b->trailing_entries = (uint32_t)DRAW(random, 2, 8, 64);
    b->idle_after_ms = (uint32_t)DRAW(random, 0, 100);
    b->disconnected_timeout_ms = (uint32_t)DRAW(random, 0, 1500);
    b->publish_timeout_ms = (uint32_t)DRAW(random, 2500, 15000);
    b->checkpoint_ms = (uint32_t)DRAW(random, 0, 60, 400);
    b->table_size = (uint32_t)DRAW(random, 0, 2, 4, 16);
}

static void draw_features_and_faults(struct plan *plan, struct random *random)
{
    enum { FOCUSED_PERCENT = 85 };
    if (random_percent(random, 60)) plan->focus = (enum focus)(1 + random_below(random, FOCUS_COUNT - 1));
    unsigned density = (unsigned)(plan->focus ? DRAW(random, 30, 60, 100) : DRAW(random, 60, 100, 160));
    unsigned fault_percent = (unsigned)(plan->focus ? DRAW(random, 3, 8, 25) : DRAW(random, 8, 15, 30, 60));
    for (int f = 0; f < FEATURE_COUNT; f++) {
        bool focused = focuses[plan->focus].features & BIT(f);
        plan->uses[f] = random_percent(random, focused ? FOCUSED_PERCENT : features[f].percent * density / 100);
    }
    for (int f = 0; f < FAULT_WIPE; f++)
        plan->faults[f] =
            random_percent(random, focuses[plan->focus].faults & BIT(f) ? FOCUSED_PERCENT : fault_percent);
    plan->only_lifts_policies = random_percent(random, plan->focus == FOCUS_POLICIES ? 70 : 20);
    plan->one_move_route = random_percent(random, 50);
}

void plan_draw(struct plan *plan, uint64_t seed)
{
    struct random random = {seed * 0x9e3779b97f4a7c15u};
    random.state = random_u64(&random); /* consecutive seeds must not share a sequence */
    *plan = (struct plan){.seed = seed, .bounds.has_small_steps = seed % 13 == 8};

    draw_features_and_faults(plan, &random);

    plan->nodes = (unsigned)DRAW(&random, 1, 3, 3, 5);
    plan->replicas = plan->nodes == 1 || random_percent(&random, 10) ? 1 : 3;
    plan->groups = (unsigned)DRAW(&random, 1, 2, 3, 3);
    plan->shards = (unsigned)DRAW(&random, 1, 1, 1, 2, 3, 0);
    if (random_percent(&random, 10)) random_u64(&random); /* These draws only keep the plans of known seeds. */
    plan->tracing = seed % 7 < 3 ? TRACING_COMPLETE : seed % 7 == 3 ? TRACING_BRIEF : TRACING_OFF;
    plan->inspects = seed % 5 < 2;
    plan->has_slow_readers = seed % 11 < 3;
    plan->replace_failed_after_ms = plan->nodes > 3 && seed % 3 == 0 ? 1500 : 0;

    plan->publish_gap_ms = (unsigned)DRAW(&random, 40, 80, 200);
    plan->body_bytes = (unsigned)DRAW(&random, 20, 300, 300, 3000);
    plan->burst = random_percent(&random, 2) ? PLAN_FLOOD : (unsigned)DRAW(&random, 0, 30, 120);
    if (plan->burst == PLAN_FLOOD) plan->body_bytes = 20;
    plan->operation_gap_ms = (unsigned)DRAW(&random, 300, 1000, 2500);
    if (plan->focus == FOCUS_DELETION) plan->operation_gap_ms = 300;
    plan->move_gap_ms = (unsigned)DRAW(&random, 300, 1500, 5000);
    plan->fault_gap_ms = (unsigned)DRAW(&random, 1000, 3000, 5000);
    draw_queues(plan, &random);
    plan->publishers = plan->vhosts + (unsigned)random_below(&random, PLAN_PUBLISHERS_MAX - plan->vhosts);
    draw_bounds(&plan->bounds, &random);
    if (plan->focus == FOCUS_CHECKPOINTS && random_percent(&random, 70)) {
        plan->bounds.checkpoint_bytes = 2 << 10;
        plan->bounds.checkpoint_ms = 400;
        plan->move_gap_ms = 100;
    }
    if (plan->focus == FOCUS_POLICIES && random_percent(&random, 70)) { /* the meta group's last checkpoint grows old */
        plan->bounds.checkpoint_bytes = 2 << 10;
        plan->bounds.wal_bytes = 4 << 20;
    }
    plan->faults[FAULT_WIPE] = plan->replicas > 1 && random_percent(&random, 30);
    if (plan->faults[FAULT_WIPE]) plan->node_id_max = (unsigned)DRAW(&random, 0, 2 * plan->nodes, 2 * plan->nodes);
}

void plan_draw_zones(struct plan *plan, unsigned percent)
{
    struct random random = {random_u64(&(struct random){plan->seed ^ 0x5a5a5a5a})};
    if (!random_percent(&random, percent)) return;
    plan->zones = true;
    if (plan->nodes < PLAN_ZONES) plan->nodes = PLAN_ZONES;
    plan->replicas = (unsigned)DRAW(&random, 3, plan->nodes);
    for (int f = FAULT_WIPE + 1; f <= FAULT_LEADER_PREFERENCE; f++) plan->faults[f] = random_percent(&random, 50);
    if (random_percent(&random, 20)) return;
    plan->witness = 1 + (unsigned)random_below(&random, plan->nodes);
    /* docs/operate/witness.md: a server cannot be replaced while degraded mode is forbidden. */
    plan->forbids_degraded = !exception_if("degraded-forbidden", plan->faults[FAULT_WIPE]) && random_percent(&random, 15);
}

void plan_draw_administration(struct plan *plan)
{
    struct random random = {random_u64(&(struct random){plan->seed ^ 0xad314})};
    bool *faults = plan->faults;
    if (plan->nodes == 1) return;
    faults[FAULT_SETTINGS] = plan->replicas > 1 && random_percent(&random, 25);
    /* A lost node and damage on another one are two faults, of which no check can foresee the second. */
    if (exception_if("damage-or-removal", faults[FAULT_BIT_FLIP])) return;
    if (exception_if("degraded-forbidden", plan->forbids_degraded)) return;
    faults[FAULT_FORCED_RECOVERY] = random_percent(&random, 15);
    if (exception_if("members-fixed", faults[FAULT_WIPE] || plan->witness) || !random_percent(&random, 45)) return;
    faults[FAULT_LEAVE] = random_percent(&random, 50);
    faults[FAULT_FORGET] = !faults[FAULT_LEAVE] || random_percent(&random, 60);
    faults[FAULT_JOIN] = random_percent(&random, 70);
}

void plan_draw_recoveries(struct plan *plan, bool adds_some)
{
    struct random random = {random_u64(&(struct random){plan->seed ^ 0x14dd})};
    bool *is_forced = &plan->faults[FAULT_FORCED_RECOVERY];
    bool may_be_forced = plan->nodes > 1 && !plan->faults[FAULT_BIT_FLIP] && !plan->forbids_degraded;
    plan->snapshots = *is_forced && plan->seed % 5 != 0 && !exception_if("one-recovery", plan->copies);
    if (adds_some && !*is_forced && may_be_forced && random_percent(&random, 15)) {
        *is_forced = true;
        /* The survivor needs a replica of every group. */
        exception_if("commits-survive", true);
        plan->replicas = plan->nodes;
        plan->faults[FAULT_REPLICA_MOVE] = false;
        for (unsigned q = 0; q < plan->queue_count; q++) plan->queues[q].replicas = 0;
    }
    plan->lost_node_returns = *is_forced && !plan->snapshots;
}

void plan_draw_discards(struct plan *plan)
{
    static const enum fault copying[] = {FAULT_BIT_FLIP, FAULT_WIPE,  FAULT_REPLICA_MOVE, FAULT_SETTINGS,
                                         FAULT_FORGET,   FAULT_LEAVE, FAULT_JOIN,         FAULT_FORCED_RECOVERY};
    struct random random = {random_u64(&(struct random){plan->seed ^ 0xd15ca2d})};
    bool copies = plan->replace_failed_after_ms || plan->copies || plan->seed % 3 == 0; /* recreation.c takes these seeds. */
    for (size_t i = 0; i < sizeof copying / sizeof *copying; i++) copies |= plan->faults[copying[i]];
    plan->discards = random_percent(&random, 60) && !exception_if("calm-discard", copies);
}

/* The simulator does not put a node's roster on its disk, so these runs keep their disks and their members. */
void plan_draw_address_changes(struct plan *plan)
{
    static const enum fault replacing[] = {FAULT_WIPE, FAULT_FORGET, FAULT_LEAVE, FAULT_JOIN, FAULT_FORCED_RECOVERY};
    struct random random = {random_u64(&(struct random){plan->seed ^ 0xadd2e55})};
    bool replaces = plan->replace_failed_after_ms;
    for (size_t i = 0; i < sizeof replacing / sizeof *replacing; i++) replaces |= plan->faults[replacing[i]];
    plan->address_changes = plan->nodes > 1 && random_percent(&random, 30) && !exception_if("addresses-fixed", replaces);
}

void plan_draw_clients(struct plan *plan)
{
    struct random random = {random_u64(&(struct random){plan->seed ^ 0xc11e275})};
    plan->transactions = random_percent(&random, 35);
    plan->exclusive_queues = random_percent(&random, 20);
    plan->non_durable_queues = random_percent(&random, 20);
    plan->bounds.read_budget_bytes = (uint32_t)DRAW(&random, 0, 0, 0, 1, 4 << 10);
    if (plan->seed % 5 == 0) plan->bounds.delivery_budget_bytes = plan->seed % 2 ? 2 << 10 : 64 << 10;
}

static bool keeps_all_messages(const struct plan *plan)
{
    return !exception_if("all-messages-needed", plan->uses[USE_VHOST_DELETE] || plan->faults[FAULT_FORCED_RECOVERY] ||
                                                    plan->quota_bytes || plan->disk_spare_bytes);
}

void plan_add_transfers(struct plan *plan)
{
    plan->transfers = keeps_all_messages(plan);
}

/* No seed in faults/seeds.txt has these remainders. */
void plan_draw_jms(struct plan *plan)
{
    plan->jms = (plan->seed % 17 == 13 || plan->seed % 17 == 15) && keeps_all_messages(plan);
}

unsigned plan_zone_of(const struct plan *plan, unsigned node)
{
    if (!plan->witness) return node % PLAN_ZONES;
    return node == plan->witness ? PLAN_WITNESS_ZONE : (node - (node > plan->witness)) % 2;
}

const char *plan_zone_name(unsigned zone)
{
    static const char *const names[PLAN_ZONES] = {"east", "west", "north"};
    return names[zone];
}

void plan_for_many_wipes(struct plan *plan)
{
    static const enum fault without[] = {FAULT_REPLICA_MOVE, FAULT_LONG_OUTAGE, FAULT_WRONG_CLOCK,
                                         FAULT_WRONG_CLOCK_AT_START};
    for (size_t i = 0; i < sizeof without / sizeof without[0]; i++) plan->faults[without[i]] = false;
    for (unsigned q = 0; q < plan->queue_count; q++) plan->queues[q].replicas = 0;
    plan->uses[USE_REPLICA_COUNTS] = plan->uses[USE_STREAM_PROTOCOL] = false;
    plan->faults[FAULT_WIPE] = true;
    if (plan->nodes < 3) plan->nodes = 3;
    plan->replicas = 3;
    plan->replace_failed_after_ms = plan->burst = 0;
    plan->publish_gap_ms = 2000;
    plan->operation_gap_ms = plan->move_gap_ms = 30000;
}

void plan_for_mqtt(struct plan *plan)
{
    plan->uses[USE_STREAM_PROTOCOL] = false;
    plan->burst = 0;
    plan->publish_gap_ms *= 4;
}

/* --- printing --- */

static void print_number(FILE *out, const char *name, int64_t value)
{
    if (value != NONE) fprintf(out, " %s=%" PRId64, name, value);
}

void settings_print(const struct settings *s, FILE *out)
{
    print_number(out, "message-ttl", s->ttl_ms);
    print_number(out, "expires", s->expires_ms);
    print_number(out, "max-length", s->max_length);
    print_number(out, "max-length-bytes", s->max_bytes);
    if (s->overflow != NONE) fprintf(out, " %s", plan_overflow_name((enum overflow_mode)s->overflow));
    print_number(out, "delivery-limit", s->delivery_limit);
    print_number(out, "consumer-timeout", s->consumer_timeout_ms);
    print_number(out, "delayed-retry", s->retry_ms);
    print_number(out, "retry-schedule", s->retry_schedule);
    print_number(out, "delivery-rate", s->rate);
    print_number(out, "delivery-burst", s->burst);
    print_number(out, "max-unacked", s->max_unacked);
    if (s->fair_key != NONE) fprintf(out, " fair-key=%s", s->fair_key == FAIR_BY_GROUP ? "group" : "tenant");
    if (s->message_groups != NONE) fprintf(out, " message-groups");
    if (s->dead_letter_exchange != NONE)
        fprintf(out, " dead-letter-exchange='%s'", plan_exchange_name((enum exchange_kind)s->dead_letter_exchange));
    if (s->dead_letter_key != NONE) fprintf(out, " dead-letter-key=%s", plan_queue_name((unsigned)s->dead_letter_key));
    if (s->at_least_once != NONE) fprintf(out, s->at_least_once ? " at-least-once" : " at-most-once");
    print_number(out, "max-age", s->max_age_ms);
    print_number(out, "replay-age", s->replay_age_ms);
}

static void print_queue(const struct plan *plan, unsigned queue, FILE *out)
{
    const struct queue_plan *q = &plan->queues[queue];
    fprintf(out, "  %s/%s: consumers=%u%s%s%s%s%s%s", plan_vhost_name(q->vhost), plan_queue_name(queue), q->consumers,
            q->is_stream ? " stream" : "", q->auto_delete ? " auto-delete" : "",
            q->single_consumer ? " single-active-consumer" : "", q->has_priorities ? " priorities" : "",
            q->deduplicates ? " deduplication" : "", plan->fanout[q->vhost] >> queue & 1 ? " behind-fanout" : "");
    if (q->rabbitmq_defaults) fprintf(out, " rabbitmq-defaults=%s", q->rabbitmq_defaults);
    print_number(out, "cache-size", q->cache_size);
    print_number(out, "cache-ttl", q->cache_ttl_ms);
    if (q->replicas) print_number(out, "replicas", q->replicas);
    settings_print(&q->arguments, out);
    fprintf(out, "\n");
}

void plan_print(const struct plan *plan, FILE *out)
{
    const struct bounds_plan *b = &plan->bounds;
    if (plan->zones) fprintf(out, "  zones: witness=%u forbids-degraded=%d\n", plan->witness, plan->forbids_degraded);
    if (plan->has_slow_readers) fprintf(out, "  consumers without acks read slowly\n");
    fprintf(out, "  inspection: tracing=%d browsing=%d\n", plan->tracing, plan->inspects);
    if (plan->discards) fprintf(out, "  damaged messages are discarded\n");
    if (plan->snapshots) fprintf(out, "  staggered snapshots are put back\n");
    if (plan->lost_node_returns) fprintf(out, "  a lost node returns\n");
    if (plan->address_changes) fprintf(out, "  addresses change\n");
    if (plan->copies) fprintf(out, "  disks are copied\n");
    if (plan->has_binding_selectors) fprintf(out, "  bindings have selectors\n");
    if (plan->quota_bytes) fprintf(out, "  storage quota of the first vhost: %u bytes\n", plan->quota_bytes);
    if (plan->has_shortages) fprintf(out, "  shortages of memory%s\n", b->has_small_steps ? " block vhosts" : "");
    if (plan->transfers) fprintf(out, "  transfers between accounts\n");
    if (plan->jms) fprintf(out, "  JMS clients with failing messages\n");
    if (plan->wide_queues) fprintf(out, "  a fan-out to %u queues\n", plan->wide_queues);
    if (plan->disk_spare_bytes) fprintf(out, "  small disks, with %u bytes to spare\n", plan->disk_spare_bytes);
    if (b->delivery_budget_bytes) fprintf(out, "  delivery budget: %u bytes\n", b->delivery_budget_bytes);
    if (b->read_budget_bytes) fprintf(out, "  read budget: %u bytes\n", b->read_budget_bytes);
    if (plan->node_id_max) fprintf(out, "  node IDs up to %u\n", plan->node_id_max);
    fprintf(out, "  cluster: nodes=%u replicas=%u groups=%u shards=%u replace-failed-after=%u\n", plan->nodes,
            plan->replicas, plan->groups, plan->shards, plan->replace_failed_after_ms);
    fprintf(out,
            "  bounds: wal-file=%" PRIu64 " wal=%" PRIu64 " checkpoint=%" PRIu64
            " piece=%u tables=%u publish-timeout=%u\n",
            b->wal_file_bytes, b->wal_bytes, b->checkpoint_bytes, b->piece_bytes, b->table_size, b->publish_timeout_ms);
    fprintf(out, "  load: focus=%s publishers=%u gap=%u body=%u burst=%u\n  features:", focuses[plan->focus].name,
            plan->publishers, plan->publish_gap_ms, plan->body_bytes, plan->burst);
    for (int f = 0; f < FEATURE_COUNT; f++)
        if (plan->uses[f]) fprintf(out, " %s", features[f].name);
    fprintf(out, "%s%s%s", plan->transactions ? " transactions" : "", plan->exclusive_queues ? " exclusive-queues" : "",
            plan->non_durable_queues ? " non-durable-queues" : "");
    fprintf(out, "\n  faults:");
    for (int f = 0; f < FAULT_COUNT; f++)
        if (plan->faults[f]) fprintf(out, " %s", fault_names[f]);
    fprintf(out, "\n");
    for (unsigned q = 0; q < plan->queue_count; q++) print_queue(plan, q, out);
}
