/* The swarm: one run of a simulated cluster with the features and faults that its seed draws (README.md).
 *
 * Clients (publisher.c, consumer.c, operator.c, mover.c) act and record a history; faults.c breaks things; run.c drives
 * them, drains all queues and lets the model judge the history. One thread. */
#ifndef WARREN_TESTS_SIM_SWARM_SWARM_H
#define WARREN_TESTS_SIM_SWARM_SWARM_H

#include "tests/sim/sim.h"
#include "tests/sim/swarm/history.h"

enum { SWARM_CLOCK_ERROR_MS = 2 * 3600 * 1000 }; /* by which a wrong wall clock is ahead or behind */

enum swarm_phase {
    PHASE_SETUP, /* the operators create the topology */
    PHASE_LOAD,  /* traffic, changes and faults */
    PHASE_IDLE,  /* the backlog stays where it is while timers run and the cluster may restart */
    PHASE_DRAIN, /* everything is repaired and resumed, and consumers ack all messages */
    PHASE_READ,  /* streams and replay logs are read from their first message */
};

struct swarm {
    struct world *w;
    struct random *random;
    struct plan plan;
    struct queue_bounds queue_bounds;
    struct history history;
    enum swarm_phase phase;
    struct list connections; /* open ones */
    unsigned connection_count;
    uint32_t dedup_keys;
    struct publisher *publishers[PLAN_PUBLISHERS_MAX];
    struct consumer *consumers[PLAN_QUEUES_MAX][PLAN_CONSUMERS_PER_QUEUE_MAX];
    struct vhost_operator *operators[PLAN_VHOSTS_MAX];
    struct mover_client *movers[PLAN_VHOSTS_MAX];
    struct inspector *inspector;
    struct parking_client *parking;
    struct discards *discards;
    bool is_discarding;   /* A message is damaged, so a replica that fell behind could not be sent a checkpoint. */
    struct temporary *exclusive, *non_durable; /* NULL unless the plan has such queues. */
    struct transfers *transfers;               /* NULL unless the plan has them. */
    struct jms_load *jms;                      /* NULL unless the plan has JMS clients. */
    struct fleet *fleet;                       /* the MQTT clients; NULL without --mqtt */
    struct workload *kafka;                    /* the Kafka clients; NULL without --kafka */
    struct copies *copies;
    struct addresses *addresses; /* NULL unless the plan changes them. */
    unsigned address_changes, snapshot_restores, late_snapshots, returned_nodes;
    struct wide *wide;        /* NULL unless the plan has a wide fan-out. */
    struct map_u64 catch_ups; /* catch_up.c */
    struct loan_counts *loans; /* only in warren-sim */
    struct {
        struct random random;
        uint64_t next_ms, serial_sum;
        unsigned gap_ms; /* the longest time between two requests */
        unsigned finished;
    } handovers; /* handovers.c */
    struct faults *faults;
    struct wipes *wipes;
    uint64_t last_index[SIM_GROUPS], term[SIM_GROUPS]; /* of each leader at the last health check */
    unsigned full_confirms, degraded_confirms;         /* entries, in a run with a witness */
    bool commands_waited;                              /* at any leader, at the last health check */
    struct event *backpressure;                        /* NULL unless they did at the last two */
    struct event *read_backlog;           /* NULL unless many reads waited at the last one */
    uint64_t held_ms[PLAN_VHOSTS_MAX];    /* shortage.c: when a node last held the vhost ... */
    uint64_t unhealthy_ms;                /* ... and when the cluster was last not healthy */
    uint64_t caught_up_index[SIM_GROUPS]; /* what every replica must apply before the logs are read */
};

static inline uint64_t swarm_now_ms(const struct swarm *s)
{
    return s->w->now_ms;
}

/* A time between now and twice `mean_ms` from now. */
static inline uint64_t swarm_soon_ms(struct swarm *s, uint64_t mean_ms)
{
    return s->w->now_ms + random_below(s->random, 2 * mean_ms + 1);
}

/* --- cluster.c --- */
/* Creates the world, its nodes and the history from `s->plan`. The nodes start with the first faults_tick(). */
void cluster_open(struct swarm *s, const struct sim_options *options);
void cluster_close(struct swarm *s);           /* the caller has destroyed the nodes */
uint16_t cluster_level(const struct swarm *s); /* the lowest feature level of its nodes; 0 while one is down */

/* --- witness.c --- */
void witness_note_line(struct swarm *s, struct sim_node *n, const char *line);
bool witness_is_degraded(const struct swarm *s); /* on any running node */

/* --- zones.c --- */
void zones_partition(struct swarm *s, unsigned zone, unsigned other); /* If they are equal, the zone is isolated. */
/* Sets a random list of preferred leaders. */
void zones_prefer_leaders(struct swarm *s, struct sim_node *n);
/* Lets a zone of the healthy cluster fail permanently, and checks that the others serve. It must be the run's last step. */
void zones_check_survival(struct swarm *s);

/* --- clients.c --- */
void clients_create(struct swarm *s);
/* Call clients_stop() before the nodes are destroyed, and clients_destroy() afterwards, because a broker may call the
 * operators until its end. */
void clients_stop(struct swarm *s);
void clients_destroy(struct swarm *s);
void clients_tick(struct swarm *s);
void clients_turn_end(struct swarm *s, const struct sim_shard *shard);
void clients_node_gone(struct swarm *s, uint8_t node);
/* Returns what the clients are still waiting for in the current phase, or NULL. */
const char *clients_unfinished(const struct swarm *s);

/* --- publisher.c --- */
struct publisher *publisher_create(struct swarm *s, unsigned number);
void publisher_destroy(struct publisher *p);
void publisher_tick(struct publisher *p);
bool publisher_is_done(const struct publisher *p);
/* Another client is deleting the queue if it is empty: the publisher declares it and publishes at the same moment. */
void publisher_race_delete(struct publisher *p, unsigned queue);
/* The queue begins to move: the publisher sends it a message in every millisecond for a while. */
void publisher_race_move(struct publisher *p, unsigned queue);
/* Repeats the commit or the rollback of a half message of the publisher's vhost. */
void publisher_decide_again(struct publisher *p, struct message *m);

/* --- consumer.c --- */
struct consumer *consumer_create(struct swarm *s, unsigned queue, unsigned number);
void consumer_destroy(struct consumer *c);
void consumer_tick(struct consumer *c);
bool consumer_is_done(const struct consumer *c);
bool consumer_holds_lease(const struct consumer *c); /* it is subscribed, so its queue is in use */

/* --- operator.c --- */
struct vhost_operator *operator_create(struct swarm *s, unsigned vhost);
void operator_destroy(struct vhost_operator *o);
void operator_tick(struct vhost_operator *o);
bool operator_is_done(const struct vhost_operator *o); /* the vhost is certainly as the operator wants it */
/* The broker may have deleted the queue by itself since `from_ms`. The operator declares it again. */
void operator_queue_may_be_gone(struct vhost_operator *o, unsigned queue, uint64_t from_ms);
/* The clients move to another cluster, so the current request gets no reply. After a fork, that cluster may lack any
 * earlier change, and the operator repeats all of them. */
void operator_change_cluster(struct vhost_operator *o, bool is_fork);
bool operator_keeps_for_replay(const struct vhost_operator *o, unsigned queue);

/* --- mover.c: moves and replays --- */
struct mover_client *mover_create(struct swarm *s, unsigned vhost);
void mover_destroy(struct mover_client *m);
void mover_tick(struct mover_client *m);
void mover_node_gone(struct mover_client *m, uint8_t node);
bool mover_is_done(const struct mover_client *m);

/* --- inspector.c: browsing, and actions on single messages --- */
struct inspector *inspector_create(struct swarm *s);
void inspector_destroy(struct inspector *i);
void inspector_tick(struct inspector *i);
/* Returns the broker of the shard that leads the queue group, or NULL. */
struct broker *inspector_find_leader(const struct swarm *s, uint32_t group);

/* --- model_trace.c --- */
struct finding;
/* Reads all traces of the drained cluster, calling `tick` while it waits, and compares them with the history. Returns false,
 * and fills `finding`, if they differ. */
bool model_check_traces(struct swarm *s, void (*tick)(struct swarm *s), struct finding *finding);

/* --- bit_flips.c --- */
/* Damages files and replicas of the node, in the groups that have at least three voters. */
void bit_flips_inject(struct swarm *s, struct sim_node *n);
/* Returns whether the node runs, reports no damage, and has only files that pass their checksums. */
bool bit_flips_are_repaired(const struct sim_node *n);
/* Returns whether the node is repaired and a restart would find no damage either. Only then may another node lose data. */
bool bit_flips_are_gone(const struct sim_node *n);

/* --- wipes.c --- */
struct wipes *wipes_create(struct swarm *s);
void wipes_destroy(struct wipes *wipes);
/* Returns whether every group would keep a majority of replicas with data if the node lost its disk now. */
bool wipes_is_minority(const struct wipes *wipes, const struct sim_node *n);
void wipes_inject(struct wipes *wipes, struct sim_node *n);
/* A wiped node must not be started while it waits for an ID. Call wipes_tick() for it instead. */
bool wipes_node_waits(const struct wipes *wipes, const struct sim_node *n);
void wipes_tick(struct wipes *wipes, struct sim_node *n);
/* Returns whether all wiped nodes have rejoined, and every group has all its voters again. */
bool wipes_are_repaired(const struct wipes *wipes);
/* Fails the run if a replica under a reused ID has no floor above the configurations of its earlier holder. */
void wipes_check_floors(struct wipes *wipes);
unsigned wipes_count_rejoined(const struct wipes *wipes);

/* --- faults.c --- */
struct faults *faults_create(struct swarm *s);
void faults_destroy(struct faults *f);
void faults_tick(struct faults *f);
void faults_inject(struct faults *f, enum fault fault);
/* Delays everything to and from the node, unless a partition is under way. */
void faults_isolate_briefly(struct faults *f, uint8_t node);
/* Freezes and isolates the node, so that it wakes up with outdated beliefs. Returns false if that is not allowed now. */
bool faults_leave_behind(struct faults *f, uint8_t node, uint64_t thaw_ms, uint64_t heal_ms);
bool faults_clock_was_wrong(const struct faults *f); /* at any time in this run */
bool faults_are_over(const struct faults *f);

/* --- health.c: the only place that looks into the brokers --- */
void health_check(struct swarm *s); /* notes in the history whether the cluster is healthy */
/* Returns what the cluster still lacks to end the current phase, or NULL. */
const char *health_unfinished(const struct swarm *s);
/* Returns whether the group is an empty spare one that may have lost its majority with a forgotten node. */
bool health_group_is_abandoned(const struct topology *t, uint32_t group);
/* Records how far each leader has applied its log. health_replica_lags() tells whether a replica is still behind that. */
void health_mark_logs(struct swarm *s);
bool health_replica_lags(const struct swarm *s);
/* Tells whether a disk has a long queue. The slowest one needs minutes to delete a thousand segments. */
bool health_read_has_failed(const struct swarm *s);    /* so recently that its retry may still be to come */
uint64_t health_waiting_chunks(const struct swarm *s); /* that leaders have received and not yet proposed */
bool health_disk_is_behind(const struct swarm *s);
/* Tells whether a stream is being compacted. With little memory and a slow disk, one pass can take minutes. */
bool health_is_cleaning(const struct swarm *s);
bool health_is_forwarding(const struct swarm *s, uint32_t group);
/* Messages that are still queued, delayed, open or being forwarded, outside streams, and prepared transactions. */
uint64_t health_backlog(const struct swarm *s);
void health_print(const struct swarm *s, FILE *out);

/* --- catch_up.c --- */
/* Takes each log line of a node, and fails the run if a transfer has fetched too much. */
void catch_up_note(struct map_u64 *replicas, struct sim_node *n, const char *line);
void catch_up_close(struct map_u64 *replicas);

#endif
