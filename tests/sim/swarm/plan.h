/* The plan of one swarm run: the cluster, its queues, the features that clients use and the faults that occur.
 *
 * A plan is a pure function of the seed. Each feature and each fault is switched on independently, so any combination
 * can be drawn, and most seeds use few enough features for the model to have few excuses for a missing message. */
#ifndef WARREN_TESTS_SIM_SWARM_PLAN_H
#define WARREN_TESTS_SIM_SWARM_PLAN_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/random.h"

enum {
    NONE = -1, /* a setting that is not set */
    PLAN_VHOSTS_MAX = 2,
    PLAN_QUEUES_MAX = 7,
    PLAN_PUBLISHERS_MAX = 4,
    PLAN_CONSUMERS_PER_QUEUE_MAX = 2,
    PLAN_PRIORITIES = 3,
    PLAN_ZONES = 3,
    PLAN_WITNESS_ZONE = 2,
    PLAN_FLOOD = 9500,     /* a burst that fills enough pages of a queue for a span of them to leave memory */
    PLAN_LONG_MS = 600000, /* a TTL, lease or retention that only a long outage outlasts */
};

enum feature {
    USE_QUEUE_TTL,
    USE_MESSAGE_TTL,
    USE_EXPIRES,
    USE_DROP_HEAD,
    USE_REJECT_PUBLISH,
    USE_DELIVERY_LIMIT,
    USE_PRIORITIES,
    USE_DELAYED_RETRY,
    USE_MESSAGE_GROUPS,
    USE_SINGLE_CONSUMER,
    USE_CONSUMER_TIMEOUT,
    USE_AUTO_DELETE,
    USE_DEAD_LETTERS,
    USE_REJECTS,
    USE_STREAMS,
    USE_STREAM_PROTOCOL,
    USE_REPLAY,
    USE_MOVES,
    USE_DELAYS,
    USE_HALF_MESSAGES,
    USE_KEYS,
    USE_PRODUCER_IDS,
    USE_FANOUT,
    USE_HISTORY,
    USE_POLICIES,
    USE_PAUSE,
    USE_PURGE,
    USE_QUEUE_DELETE,
    USE_DELETE_IF_EMPTY,
    USE_EXCHANGE_DELETE,
    USE_VHOST_DELETE,
    USE_REPLICA_COUNTS,
    USE_RECONNECTS,
    FEATURE_COUNT
};

enum fault {
    FAULT_KILL,
    FAULT_POWER_CUT,
    FAULT_RESTART,
    FAULT_ROLLING_RESTART,
    FAULT_CLUSTER_RESTART,
    FAULT_LONG_OUTAGE,
    FAULT_FREEZE,
    FAULT_PARTITION,
    FAULT_STALE_LEADER,
    FAULT_BROKEN_CONNECTION,
    FAULT_SLOW_NETWORK,
    FAULT_SLOW_DISK,
    FAULT_HANGING_DISK,
    FAULT_FULL_DISK,
    FAULT_FAILED_CHECKPOINT,
    FAULT_FAILED_SYNC,
    FAULT_WRONG_CLOCK,
    FAULT_WRONG_CLOCK_AT_START,
    FAULT_LEADER_TRANSFER,
    FAULT_REPLICA_MOVE,
    FAULT_BIT_FLIP,
    FAULT_WIPE, /* From here on, the faults are drawn separately. */
    FAULT_ZONE_LOSS,
    FAULT_ZONE_PARTITION,
    FAULT_LEADER_PREFERENCE,
    FAULT_SETTINGS, /* From here on, an administrator acts on a schedule of its own (admin.h). */
    FAULT_FORGET,
    FAULT_LEAVE,
    FAULT_JOIN,
    FAULT_FORCED_RECOVERY,
    FAULT_COUNT
};

/* Every vhost has one exchange of each kind. The first three route by queue name, the others to a fixed set of queues. */
enum exchange_kind { X_DEFAULT, X_DIRECT, X_DELAYED, X_FANOUT, X_DEDUP, X_HISTORY, EXCHANGE_KINDS };
enum retry_schedule { RETRY_MULTIPLIED, RETRY_LISTED };
enum fair_header { FAIR_BY_TENANT, FAIR_BY_GROUP };
enum { PLAN_FAIR_KEYS = 5 /* values of either header, including its absence */ };
enum overflow_mode { DROP_HEAD, REJECT_PUBLISH, REJECT_PUBLISH_DLX };

/* What the arguments of a queue, or a policy, can set. All members are int64_t, and NONE unless they are set. */
struct settings {
    int64_t ttl_ms, expires_ms, max_length, max_bytes, delivery_limit, consumer_timeout_ms;
    int64_t overflow;             /* enum overflow_mode */
    int64_t dead_letter_exchange; /* enum exchange_kind */
    int64_t dead_letter_key;      /* a queue */
    int64_t at_least_once;        /* 1, or 0 for an explicit at-most-once */
    int64_t retry_ms;             /* delayed retry */
    int64_t message_groups;       /* 1 */
    int64_t fair_key;             /* enum fair_header */
    int64_t max_age_ms;           /* retention of a stream */
    int64_t replay_age_ms;        /* by policy only */
    int64_t rate, burst;          /* deliveries per second, and at once */
    int64_t max_unacked;
    int64_t retry_schedule; /* enum retry_schedule */
};

struct queue_plan {
    unsigned vhost;
    bool is_stream, auto_delete, single_consumer, has_priorities;
    const char *rabbitmq_defaults; /* NULL, or the version whose priorities and delivery limit it has */
    bool deduplicates;
    int64_t cache_size, cache_ttl_ms; /* its deduplication window */
    unsigned replicas;                /* 0: the cluster's default */
    struct settings arguments;
    unsigned consumers; /* 0: nobody consumes before the final drain */
    unsigned weight;    /* its share of the publishes */
    bool renewed;       /* the operator declares it regularly, which renews its x-expires lease */
};

/* Internal bounds of the product, scaled down. 0 keeps the product's default. */
struct bounds_plan {
    uint64_t wal_file_bytes, wal_bytes, checkpoint_bytes;
    uint32_t piece_bytes, trailing_entries, idle_after_ms, disconnected_timeout_ms, publish_timeout_ms;
    uint32_t checkpoint_ms; /* a slow checkpoint meets more changes while it is under way */
    uint64_t standby_wal_bytes, standby_staged_bytes;
    uint32_t table_size;        /* windows and tables of the queue machine */
    bool has_small_steps;       /* plan_has_small_steps() */
    uint32_t delivery_budget_bytes; /* 0: All ports have the default window. */
    uint32_t read_budget_bytes; /* 0: Reads of streams never wait. */
};

/* Most seeds make a few related features and faults likely. Everything else is still drawn as usual. */
enum focus { FOCUS_NONE, FOCUS_POLICIES, FOCUS_FORWARDING, FOCUS_CHECKPOINTS, FOCUS_TIME, FOCUS_DELETION, FOCUS_COUNT };

struct plan {
    uint64_t seed;
    enum focus focus;
    bool uses[FEATURE_COUNT], faults[FAULT_COUNT];
    unsigned nodes, replicas, groups;
    bool zones;       /* The nodes are spread over PLAN_ZONES zones. */
    unsigned witness; /* the node that is the witness, or 0 */
    bool forbids_degraded;
    bool address_changes;
    bool copies;                      /* Disks are cloned, and most wipes put an old copy in the place of the disk. */
    bool snapshots, lost_node_returns; /* variants of FAULT_FORCED_RECOVERY */
    unsigned shards;                  /* 0: each node chooses at every start */
    unsigned replace_failed_after_ms; /* as cluster.replace_failed_after_ms */
    unsigned node_id_max;             /* If it is not 0, node IDs are reused soon. */
    bool has_old_data;                /* A scenario upgrades the cluster before its clients begin. */
    bool upgrades_under_load;         /* The nodes begin at LEVEL_OLDEST_PEER, and are upgraded one by one. */
    /* Complete traces are compared with the history. Brief ones exercise retention, and come and go with the policies. */
    enum tracing { TRACING_OFF, TRACING_COMPLETE, TRACING_BRIEF } tracing;
    bool has_slow_readers; /* Consumers without acks leave output unread, also when their connections end. */
    bool inspects; /* An operator browses queues, and deletes or moves single messages. */
    bool discards; /* Messages are damaged on every replica, and an operator discards them. */
    unsigned vhosts, queue_count, publishers;
    struct queue_plan queues[PLAN_QUEUES_MAX];
    unsigned disk_spare_bytes;        /* for messages on each disk, roughly; 0: the disks have no end */
    unsigned wide_queues;             /* behind the exchange of wide.h; 0: none */
    unsigned fanout[PLAN_VHOSTS_MAX]; /* one bit for each queue behind the vhost's fanout-like exchanges */
    unsigned publish_gap_ms, body_bytes, burst;
    unsigned operation_gap_ms, move_gap_ms, fault_gap_ms;
    bool only_lifts_policies; /* all policies are set before the load begins */
    bool relays;              /* some consumers publish a copy to another queue, and ack after its confirm */
    bool transactions;        /* Some consumers publish such a copy and settle in one transaction. */
    bool transfers;           /* transfers.h */
    bool jms;                 /* jms.h */
    bool exclusive_queues, non_durable_queues; /* temporary.h */
    uint8_t site;                              /* tells the nodes of several clusters apart */
    bool one_move_route;                       /* all moves in a vhost have the same source and target */
    bool strains_steps;                        /* Purges are frequent, and some consumers have no prefetch count. */
    bool rejects_in_batches;                   /* Consumers settle at intervals, mostly by rejecting, while queues move. */
    bool limits_deliveries;                    /* limits.c */
    unsigned quota_bytes;                      /* of the first vhost; 0: it has no quota */
    bool has_shortages;                        /* shortage.h */
    bool has_fair_keys;                        /* fair.c */
    bool has_selectors, has_binding_selectors; /* selectors.h */
    struct bounds_plan bounds;
};

/* Changes the plan for a long run with one wipe after another. */
void plan_for_many_wipes(struct plan *plan);
/* Lightens the load of the other clients, so that a run spends its time on those of MQTT. */
void plan_for_mqtt(struct plan *plan);
void plan_draw(struct plan *plan, uint64_t seed);
/* With a chance of `percent`, spreads the cluster over zones, and usually makes one node the witness. */
void plan_draw_zones(struct plan *plan, unsigned percent);
/* Lets the nodes of some plans change their addresses in turn. */
void plan_draw_address_changes(struct plan *plan);
/* Adds edited configuration files, changes of the members and forced recoveries to some plans. */
void plan_draw_administration(struct plan *plan);
/* Chooses the variant of a forced recovery, and gives further plans one after which a lost node returns. */
void plan_draw_recoveries(struct plan *plan, bool adds_some);
/* Adds discards to some plans that have no other fault which needs a replica to be copied. Call it last. */
void plan_draw_discards(struct plan *plan);
/* Adds transactions, and exclusive and non-durable queues, to some plans. Their checks assume a single cluster. */
void plan_draw_clients(struct plan *plan);
/* Adds transfers, unless the plan loses messages on purpose or keeps publishers blocked. */
void plan_add_transfers(struct plan *plan);
/* Adds JMS clients to some plans, with the same exceptions. */
void plan_draw_jms(struct plan *plan);
/* Adds delivery rates, max-unacked and retry schedules to some plans, and to the settings of such a plan's queue. */
void plan_draw_limits(struct plan *plan);
/* Returns whether the bounds on pending dead letters and on unacknowledged messages are tiny. */
bool plan_has_small_steps(const struct plan *plan);
/* In such a plan, makes it likely that a queue with postponed dead letters is purged, deleted or reconfigured. */
void plan_draw_postponed_removals(struct plan *plan);
void plan_draw_quota(struct plan *plan);
/* May also widen the fan-outs to all queues. */
void plan_draw_small_disks(struct plan *plan);
void plan_add_limits(const struct plan *plan, unsigned queue, struct settings *s, struct random random);
/* The same for the selectors of consumers and bindings. */
void plan_draw_selectors(struct plan *plan);
/* The same for fair-key. In such a plan, most messages belong to tenant 1; those of tenant 0 lack the header. */
void plan_draw_fair_keys(struct plan *plan);
void plan_add_fair_key(const struct plan *plan, unsigned queue, struct settings *s, struct random random);
unsigned plan_tenant_of(const struct plan *plan, uint32_t message_id);
unsigned plan_zone_of(const struct plan *plan, unsigned node);
const char *plan_zone_name(unsigned zone);
void plan_print(const struct plan *plan, FILE *out);

/* Draws a policy for `queue` from the features of the plan. */
struct settings plan_draw_policy(const struct plan *plan, unsigned queue, struct random *random);
unsigned plan_draw_queue(const struct plan *plan, unsigned vhost, struct random *random);
/* Scales `max-length-bytes` too. A status check that never fits into its queue would keep a transaction open. */
void plan_resize_bodies(struct plan *plan, unsigned body_bytes);
bool plan_has_exchange(const struct plan *plan, enum exchange_kind exchange);

/* The queues, one bit each, that a message with the name of queue `key` as its routing key reaches while all bindings exist. */
unsigned plan_route(const struct plan *plan, enum exchange_kind exchange, unsigned key);

struct settings settings_none(void);
void settings_print(const struct settings *settings, FILE *out);

const char *plan_vhost_name(unsigned vhost);
const char *plan_queue_name(unsigned queue);
const char *plan_exchange_name(enum exchange_kind exchange);
const char *plan_overflow_name(enum overflow_mode overflow);
const char *plan_fault_name(enum fault fault);

/* One of the listed numbers, each as likely as the others. */
#define DRAW(random, ...) \
    ((const int64_t[]){__VA_ARGS__}[random_below(random, sizeof((const int64_t[]){__VA_ARGS__}) / sizeof(int64_t))])

#endif
