/* A whole cluster in one thread: shipped machine, group, log, store, broker and session code; time, disk and network
 * are ours.
 *
 * Everything that happens follows from the seed: the same seed repeats a run exactly. world.c is the clock and the
 * fates, node.c a node without libuv, net.c the links, client.c AMQP clients, ledger.c what was promised and what came,
 * agreement.c the replicas' word, leaders.c whom they take for their leader, traps.c what chance hardly ever brings
 * about, data.c what people do to a node's data, controlled.c the controller of membership at work. Thread: one. Lifetime: world_run() makes and destroys
 * everything. */
#ifndef WARREN_TESTS_SIM_SIM_H
#define WARREN_TESTS_SIM_SIM_H

#include "base/list.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/random.h"
#include "node/runtime/engine/disk_room.h"
#include "node/runtime/engine/engine.h"
#include "replication/cluster/layout.h"
#include "replication/cluster/placement.h"
#include "replication/link/past.h"
#include "replication/sys/fs_reserve.h"
#include "replication/sys/throttle.h"
#include "tests/sim/disk.h"

enum {
    SIM_NODES = 3,     /* that the cluster begins with */
    SIM_NODES_MAX = 5, /* with those that may come in */
    SIM_SHARDS_MAX = 3,
    SIM_LINES_MAX = 6, /* between nodes of 2 and 3 shards */
    SIM_QUEUE_GROUPS = 3,
    SIM_SPARE_GROUPS = 2, /* begin with --replicas only */
    SIM_GROUPS = SIM_QUEUE_GROUPS + 1 + SIM_SPARE_GROUPS,
    SIM_QUEUES_MAX = 11,
    SIM_PUBLISHERS = 3,
    SIM_CONSUMERS_MAX = 13,
    SIM_CLIENTS_MAX = SIM_PUBLISHERS + SIM_CONSUMERS_MAX,
    SIM_LOGS = 2,
    SIM_LOG_PUBLISHERS = 4,
    SIM_LOG_CLIENTS = SIM_LOG_PUBLISHERS + 6, /* the rest read */
    SIM_PRIORITIES = 3,                       /* and values of a message group */
    SIM_POLICIES_MAX = 200,
    SIM_SENT_CHUNKS = 1024, /* that a shard remembers, for a planted bug */
    SIM_LOG_FILE_SIZE = 96 << 10,
    SIM_CHECKPOINT_LOG_BYTES = 24 << 10,
    SIM_LINK_SILENCE_MS = 1000, /* a link that carries nothing for so long is given up */
    SIM_WHOLE_MAX = 1 << 10, /* a larger packet lets small ones pass, and those of other ways share the line with it */
    /* With --pressure everything about links is so many times smaller than in the product, except messages. */
    SIM_LINK_SCALE = 16,
    SIM_LINK_QUEUE_MAX = 8 << 20, /* bytes that wait; one more and the link is cut */
    SIM_LINK_BYTES_A_MS = 4 << 10,
    SIM_CLOCK_BASE_MS = 1700000000, /* what a correct wall clock shows at time 0 */
};

#define SIM_LOG_NAME "log%u"

struct world;
struct swarm;

/* What may be broken on purpose. */
struct sim_bugs {
    bool confirm_before_sync, skip_sync, drop_acks, skip_resend, send_before_vote, trust_cache;
    bool forget_log, accept_copies, wall_clock, slow_heartbeats;
    bool flood;                             /* ports and deliveries do not look at what links can take */
    bool forget_references, skip_on_return; /* publishers' and readers' of logs */
    unsigned repair_off;                    /* 1..13; 0: none */
    unsigned ignored_kind;                  /* what this kind of queue asks for is not heard; 0: none */
};

/* Courses of events that lead to where a fault of the Raft library waits: traps.c. */
enum sim_trap { TRAP_NONE, TRAP_LOST_ANSWERS, TRAP_OLD_DISK, TRAP_OLD_TERM, TRAP_SECOND_VOTE };

struct sim_options {
    uint64_t seed;
    uint64_t run_ms;        /* of faults; then everything heals */
    uint64_t settle_ms;     /* time allowed for recovery */
    bool swarm;             /* the seed draws features and faults (swarm/); the options up to `trap` are not used */
    bool calm;              /* no faults at all */
    bool membership;        /* replicas come and go, too */
    bool replicas;          /* ... as the product's controller wants it: controlled.c */
    bool features;          /* queues of all kinds, and policies that change */
    bool logs;              /* log queues: log_client.c */
    bool full_disks;        /* they fill, and consumers make room: filling.c */
    bool slow_disks;        /* one write in twenty is slow */
    bool bad_syncs;         /* syncs of other files than the log fail often */
    bool slow_lines;        /* some messages keep a slow line busy for longer than an election takes */
    uint16_t shards;        /* of each node; 0: as each has chosen at its start */
    bool pressure;          /* slow links, and clients that have more under way than these hold */
    enum sim_trap trap;     /* instead of faults by chance */
    unsigned verbose;       /* how often -v was given */
    bool soon_disconnected; /* by world_run(): every second seed */
    unsigned wipes;         /* with `swarm`: the load lasts until so many wiped nodes have rejoined */
    bool stomp;             /* with `swarm`: the publishers and some consumers speak STOMP */
    bool queue_moves;       /* with `swarm`: every seed moves queues between Raft groups */
    bool amqp10;            /* with `swarm`: the publishers and most consumers speak AMQP 1.0 */
    bool mqtt;              /* with `swarm`: there are MQTT clients too (mqtt/) */
    bool kafka;             /* with `swarm`: there are Kafka clients too (kafka/) */
    bool transactions;      /* with `kafka`: some of them use transactions */
    bool witness;           /* with `swarm`: every seed has zones, and most have a witness */
    const char *scenario;   /* with `swarm`: the name of a script that runs before the load, or NULL */
    const char *plan;       /* NULL, or an expression that the printed plan of a seed must match */
    struct sim_bugs bugs;
};

/* --- net.c --- */
struct packet {
    struct list link;
    uint64_t due_ms, way, position;
    size_t left; /* bytes that the line has not carried */
    bool large;  /* or behind a large one of its way */
    uint8_t type;
    struct blob *blob;
};
struct net_pair { /* of node/runtime/engine/lines.h */
    uint32_t line;
    uint8_t a, b;
    bool up;
    bool cut[2]; /* [0]: a to b */
    uint64_t silent_since_ms[2];
    uint64_t retry_ms;       /* when the link may come up again */
    uint64_t last_due_ms[2]; /* first in, first out */
    uint64_t position[2];    /* of the last packet */
    bool overrun;            /* more waits than a link holds */
    struct list packets[2], urgent[2];
    uint32_t speed; /* bytes in a millisecond */
    uint64_t slow_until_ms;
    uint8_t members[2]; /* of a and b, at the handshake (swarm/copies.c) */
    uint64_t processes[2];
};
void net_open(struct world *w);
void net_close(struct world *w);
void net_send(struct world *w, uint32_t line, uint8_t from, uint8_t to, uint64_t way, uint8_t type, struct slice head,
              const struct part *parts, uint32_t part_count);
bool net_connected(struct world *w, uint32_t line, uint8_t a, uint8_t b);
uint64_t net_queued(struct world *w, uint32_t line, uint8_t from, uint8_t to);
/* As link_queued_before() and link_position(). */
uint64_t net_queued_before(struct world *w, uint32_t line, uint8_t from, uint8_t to, uint64_t way, uint64_t position);
uint64_t net_position(struct world *w, uint32_t line, uint8_t from, uint8_t to);
bool net_is_cut(struct world *w, uint8_t a, uint8_t b); /* in either direction */
void net_tick(struct world *w);
void net_node_died(struct world *w, uint8_t node);
void net_cut(struct world *w, uint8_t a, uint8_t b, bool one_way, bool cut);
void net_cut_group(struct world *w, uint8_t a, uint8_t b, uint32_t group); /* only the connection that carries it */
void net_break(struct world *w, uint8_t a, uint8_t b); /* a connection is lost with what was on its way */
void net_slow(struct world *w, uint8_t a, uint8_t b, uint32_t speed, uint64_t until_ms); /* bytes in a millisecond */

/* --- watch.c --- */
struct sim_group {
    struct sim_node *node;
    uint32_t id;
    struct machine inner;
    uint64_t stored_term, stored_index; /* the newest entry that has been on this node's disk (swarm/witness.c) */
};
void watch_machine(struct sim_group *g, struct machine *machine); /* of a group that is about to open */
struct sim_shard;
void watch_shard(struct sim_shard *s); /* Checks docs/internals/invariants.md after a turn. */
bool node_has_lost_state(const struct sim_node *n, uint32_t group);

/* --- node.c --- */
/* The executors of a shard: log, checkpoints, reads, runs, scrubbing. */
enum { SIM_CHECKPOINT_EXECUTOR = 1, SIM_READ_EXECUTOR = 2, SIM_RUN_EXECUTOR = 3, SIM_EXECUTORS = 5 };

struct sim_shard {
    struct sim_node *node;
    uint16_t id;
    uint32_t epoch;                           /* as its links tell */
    struct link_past past[SIM_NODES_MAX + 1]; /* of the others' processes */
    struct engine *engine;
    struct engine_io io;
    struct executor *executors[SIM_EXECUTORS];
    uint64_t job_due_ms[SIM_EXECUTORS];
    uint64_t sent_chunks[SIM_SENT_CHUNKS]; /* planted.c */
    uint64_t checked_log[3];               /* watch.c */
    struct shortage *shortage;             /* swarm/shortage.h; NULL in most runs */
};
struct sim_node {
    struct world *w;
    uint8_t id;     /* its place in the world */
    uint8_t member; /* its node ID in the cluster, which differs after a wipe (swarm/wipes.c) */
    uint8_t node_id_max;
    uint32_t generation;
    const struct group_floor *floors;
    const char *name; /* also its address */
    const char *zone; /* NULL: odd and even nodes form two zones */
    bool witness;
    bool logs_degraded;    /* This process has logged the start of degraded mode, and not its end. */
    struct tokens *tokens; /* of its latest process; NULL in a run without (swarm/copies.h) */
    bool has_old_copy;     /* in the swarm */
    struct placement founding;
    bool running;
    bool ghost; /* crashed: what it still does has no effect */
    bool stop_wanted;
    uint32_t epoch;
    struct foreground foreground;
    int64_t clock_off_ms; /* its wall clock */
    uint64_t paused_until_ms, slow_until_ms, full_until_ms, start_at_ms, started_ms;
    uint64_t hang_until_ms; /* its disk finishes no work before this time */
    uint64_t checkpoint_ms; /* each write of a checkpoint takes up to this time; 0: as long as other writes */
    uint64_t stop_at_ms;    /* it is stopping gracefully and exits by this time; 0: it is not */
    struct disk *disk;
    uint64_t disk_bytes; /* 0: without end */
    uint64_t disk_limit, disk_ceiling, look_at_ms, low_told_ms;
    bool has_memory_alarm;        /* The simulator says so. */
    bool checks_overdraft;        /* filling.c */
    bool may_be_behind;           /* filling.c: after a restart, or behind a slow network */
    bool catches_up;              /* filling.c: since then, it has begun a snapshot or taken entries for a majority */
    bool has_disk_loan;           /* Forwarding or a compaction has taken one since the cluster was last healthy. */
    struct store_compactions compactions;
    struct fs_reserved fs;        /* while it runs */
    struct disk_room_answer room; /* at the last look */
    uint8_t life[LINK_LIFE_SIZE]; /* of this process */
    struct disk *copy;            /* of some starts ago; or NULL */
    struct disk *whole;           /* the disk before somebody touched it; NULL: nobody did */
    bool is_copy;                 /* `disk` is the copy */
    uint32_t copy_epoch, whole_epoch;
    uint8_t data_id[16];
    uint16_t level;                   /* that its program knows */
    uint64_t replace_failed_after_ms; /* as cluster.replace_failed_after_ms */
    unsigned replicas;                /* cluster.replicas in its file; 0: as the cluster was founded */
    struct buf settings;              /* of membership.settings */
    bool removed;                     /* The cluster has replaced this node, so it stays down. */
    struct membership_params membership;
    struct layout layout;
    uint16_t shard_count;
    struct sim_shard shards[SIM_SHARDS_MAX];
    struct sim_group groups[SIM_GROUPS];
};
struct sim_node *node_create(struct world *w, uint8_t id);
void node_destroy(struct sim_node *n);
void sim_node_start(struct sim_node *n);
/* A killed process leaves what it wrote in the machine's cache; without power all that was not synced is lost. */
enum death { DEATH_OF_PROCESS, DEATH_OF_MACHINE, DEATH_OF_ANY, DEATH_BY_REQUEST /* it finishes its writes */ };
void node_die(struct sim_node *n, enum death how);
void node_tick(struct sim_node *n);
void node_clock_jumps(struct sim_node *n); /* an hour, or back */
uint64_t node_clock_ms(const struct sim_node *n);
bool node_alive(const struct sim_node *n);       /* runs and is not paused */
bool node_serves(const struct sim_node *n);      /* It runs, and would accept clients. */
bool node_site_serves(const struct sim_node *n); /* It is alive, and its part in disaster recovery allows clients. */
void node_up(struct sim_node *n, uint32_t line, uint8_t peer);
void node_down(struct sim_node *n, uint32_t line, uint8_t peer, bool dead);
void node_frame(struct sim_node *n, uint32_t line, uint8_t from, uint8_t type, struct blob *blob);
void node_coming(struct sim_node *n, uint32_t line, uint8_t from, uint8_t type, struct slice begun);
struct group *node_group(const struct sim_node *n, uint32_t group); /* NULL: no replica here, or it is about to go */
struct queue_machine *node_queues(const struct sim_node *n, uint32_t group);
struct topology *node_topology(const struct sim_node *n); /* shard 0's, as is the broker */
struct broker *node_broker(const struct sim_node *n);

/* --- shards.c --- */
uint32_t shards_lines_max(const struct world *w);
bool shards_have_line(const struct sim_node *a, const struct sim_node *b, uint32_t line);
void shards_choose(struct sim_node *n); /* at its start */
uint32_t shard_line_of_group(const struct sim_shard *s, uint8_t peer, uint32_t group);
uint32_t shard_line_of_frame(const struct sim_shard *s, uint8_t peer, uint8_t type, struct slice head);
bool shard_connected(const struct sim_shard *s, uint8_t peer);
uint64_t shard_queued(const struct sim_shard *s, uint8_t peer);

/* --- data.c --- */
void data_touch(struct sim_node *n); /* it is down: perhaps somebody does something to its data */
/* `refusal` NULL: it runs. */
void data_started(struct sim_node *n, const char *refusal);
/* False: `other` refuses `n`. */
bool data_lets_meet(struct sim_node *n, struct sim_node *other, uint32_t line);
void data_refused(struct sim_node *n); /* ... and `n` has ended */
void data_close(struct sim_node *n);

/* --- kinds.c: what is special about a queue, and what its clients do about it --- */
enum sim_kind {
    KIND_PLAIN,
    KIND_DEDUP,    /* publishers repeat under a key: one copy */
    KIND_DELAYED,  /* not before its time */
    KIND_PRIORITY, /* the higher first; in order within one */
    KIND_SINGLE,   /* one consumer at a time; who was replaced never comes back */
    KIND_REJECTED, /* what is rejected comes to the queue of KIND_DEAD, once */
    KIND_DEAD,
    KIND_RETRY,   /* what is given back does not come again at once */
    KIND_TIMEOUT, /* who holds a message for too long loses it */
    KIND_HALF,    /* half messages: what is rolled back never comes, what is committed once, and not before; nor comes
                     what nobody speaks of again */
    KIND_GROUP,   /* messages of one value go to one consumer at a time, in order */
    KIND_COUNT,
};
enum {
    KIND_RETRY_MIN_MS = 200,
    KIND_TIMEOUT_MS = 1000,
    KIND_SLACK_MS =
        1500, /* a write may be slow: in a calm cluster everything that is due has happened after this ... */
    KIND_COMES_MS = 2800, /* ... and what was confirmed has come after this, as two reads before it may be slow, too */
};
#define KIND_DELAYED_EXCHANGE "late"
void kinds_choose(struct world *w);
int kind_of_word(const char *word); /* as in --bug ignore-WORD; -1: there is none */
unsigned kind_queue_of(const struct world *w, uint64_t id);
/* Its priority or its value: in order is what has the same. */
unsigned kind_priority_of(const struct world *w, unsigned queue, uint64_t id);
uint64_t kind_delay_ms(const struct world *w, unsigned queue, uint64_t id);
bool kind_rolls_back(const struct world *w, unsigned queue, uint64_t id);
bool kind_falls_silent(const struct world *w, unsigned queue, uint64_t id);
bool kind_rejects(const struct world *w, unsigned queue, uint64_t id);
void kind_put_arguments(const struct world *w, unsigned queue, struct buf *table);
/* Exchange, routing key and properties (appended) of a publish. `name` lives as long as the method. */
struct amqp_method;
void kind_publish(const struct world *w, unsigned queue, uint64_t id, const char *name, struct amqp_method *m,
                  struct buf *properties);
struct sim_policy {
    struct world *w;
    unsigned number;
    uint64_t sent_ms, answered_ms;
};
/* Properties (appended) of the message that ends the transaction of a half message. */
void kind_end_half(const struct world *w, unsigned queue, uint64_t id, struct buf *properties);
/* Sets a policy now and then; at rest every node has the last one that was answered for. */
void policies_change(struct world *w);
void policies_compare(struct world *w);

/* --- controlled.c --- */
void controlled_setup(struct world *w);
void controlled_params(struct sim_node *n, struct engine_params *params);
uint32_t controlled_replicas_wanted(const struct world *w, unsigned queue); /* 0: the usual number */
void controlled_orders(struct world *w);
bool controlled_at_rest(const struct world *w);
void controlled_compare(struct world *w, uint32_t group, const struct group_status *leads);

/* --- upgrade.c --- */
bool upgrade_tells_levels(const struct world *w);
void upgrade_tick(struct world *w);
bool upgrade_at_rest(const struct world *w); /* the cluster works at today's level */

/* --- client.c --- */
struct course_client;
struct course_client *course_client_create(struct world *w, unsigned number);
void course_client_destroy(struct course_client *c);
void course_client_tick(struct course_client *c);
void course_client_turn_end(struct course_client *c, const struct sim_shard *s); /* if it is connected there */
void course_client_node_gone(struct course_client *c, uint8_t node);             /* its connection breaks */
bool course_client_content(const struct course_client *c);                       /* nothing is open or unconfirmed */
void course_client_finish(struct course_client *c);                              /* publishes nothing new from here */

/* --- log_client.c --- */
struct log_client;
struct log_client *log_client_create(struct world *w, unsigned number);
void log_client_destroy(struct log_client *c);
void log_client_tick(struct log_client *c);
void log_client_turn_end(struct log_client *c, const struct sim_shard *s);
void log_client_node_gone(struct log_client *c, uint8_t node);
bool log_client_content(const struct log_client *c); /* all is confirmed, or all was read */
void log_client_finish(struct log_client *c);

/* --- log_book.c --- */
struct log_book;
struct log_book *log_book_create(struct world *w, unsigned log);
void log_book_destroy(struct log_book *b);
/* Publishers count from 1, and so do ids and their parts. */
void log_book_confirmed(struct log_book *b, uint8_t publisher, uint64_t id);
uint64_t log_book_last_confirmed(const struct log_book *b, uint8_t publisher);
void log_book_read(struct log_book *b, uint64_t offset, uint8_t publisher, uint64_t id, uint8_t part);
/* With odd seeds, publishers give their batches timestamps, as a migration does (APPEND_STAMPED). */
bool log_book_has_stamps(const struct log_book *b);
uint64_t log_book_stamp_ms(unsigned log, uint64_t id); /* of a batch that begins with this publishing ID */
void log_book_read_stamp(struct log_book *b, uint64_t offset, uint64_t stamp_ms); /* after log_book_read() */
void log_book_look(struct log_book *b);                                           /* at the replicas: what is there */
bool log_book_may_skip(const struct log_book *b, uint64_t from, uint64_t to);
bool log_book_is_read(const struct log_book *b, uint64_t next);
void log_book_judge(const struct log_book *b); /* at rest */

/* --- ledger.c --- */
struct ledger;
struct ledger *ledger_create(struct world *w);
void ledger_destroy(struct ledger *l);
uint64_t ledger_publish(struct ledger *l, unsigned queue, unsigned publisher);
void ledger_republish(struct ledger *l, uint64_t id);
void ledger_ends(struct ledger *l, uint64_t id); /* its publisher says how its transaction ended */
void ledger_confirmed(struct ledger *l, uint64_t id);
void ledger_nacked(struct ledger *l, uint64_t id);
/* A message came to a consumer. `channel`: a number for the consumer's channel, never used again. */
void ledger_delivered(struct ledger *l, uint64_t id, unsigned queue, uint64_t channel, bool redelivered);
enum release { RELEASE_LOST /* the channel broke */, RELEASE_ACKED, RELEASE_REQUEUED, RELEASE_REJECTED };
/* `taken_back_ms` is when the broker began to close the channel, or 0. The client hears of that only one commit later. */
void ledger_released(struct ledger *l, uint64_t id, unsigned queue, enum release how, uint64_t taken_back_ms);
/* The broker answered something that was asked after the ack or the rejection. */
void ledger_settled(struct ledger *l, uint64_t id, unsigned queue);
bool ledger_complete(struct ledger *l, char *why, size_t size); /* every confirmed message came */
uint64_t ledger_count(const struct ledger *l);
uint64_t ledger_confirmed_count(const struct ledger *l);

/* --- agreement.c --- */
struct agreement;
struct agreement *agreement_create(struct world *w);
void agreement_destroy(struct agreement *a);
/* Disks have gone back, so from now on an entry is compared only with those of its own history. */
void agreement_allow_forks(struct agreement *a);
/* A replica applied an entry: the same bytes and the same state at this index everywhere, always. */
void agreement_applied(struct agreement *a, uint8_t node, uint32_t group, const struct entry *e, uint64_t digest);

/* --- leaders.c --- */
struct leaders {
    struct map_u64 named[SIM_GROUPS]; /* the leaders of each term */
    bool has_forks;                   /* Disks have gone back. */
};
void leaders_close(struct leaders *l);
/* A replica did something: whom it names leader of a term, all name. */
void leaders_check(struct world *w, uint8_t node, uint32_t group);

/* --- traps.c --- */
struct trap {
    unsigned step;
    uint64_t at_ms; /* when the next step may come, or this one has failed */
    uint32_t group;
    uint8_t node, other, third;
    uint64_t term;
    struct disk *image;
    unsigned sprung; /* how often it came to the end */
};
int trap_of_word(const char *word); /* as in --trap WORD; 0: there is none */
const char *trap_word(enum sim_trap trap);
void trap_tick(struct world *w);
void trap_note(struct world *w, uint8_t node, const char *line);
bool trap_may_end(
    const struct world *w);     /* not while a node with an old disk waits until the others have what it forgot */
void trap_end(struct world *w); /* who is down starts */

/* --- planted.c --- */
void planted_in_disk(struct sim_node *n); /* at each start */
/* True: this frame is not sent. */
bool planted_skips(struct sim_shard *s, uint8_t type, struct slice head, const struct part *parts, uint32_t part_count);

/* --- filling.c --- */
void filling_setup(struct world *w);
void filling_turn(struct sim_shard *s);
void filling_start(struct sim_node *n);     /* opens its reserve */
bool filling_disk_figures(void *node, struct disk_figures *disk); /* membership_params.measure_disk */
struct disk_offer filling_offer(void *shard); /* engine_io.disk_offer */
uint64_t filling_catch_up_space(void *shard, bool is_needed); /* engine_io.catch_up_space */
void filling_note(struct sim_node *n, const char *line); /* Call it for each line that the node logs. */
void filling_no_room(struct sim_node *n);   /* a log finds none */
bool filling_has_alarm(const struct world *w); /* of any disk */
void filling_resume_check(struct world *w); /* The cluster is healthy, so no disk may fall far below its limit. */
void filling_fates(struct world *w);
bool filling_is_drained(const struct world *w); /* or disks do not fill */

/* --- fleeting.c --- */
struct fleeting {
    bool asked, there;
    bool ended;                     /* no process ran at some time since */
    bool steady[SIM_NODES_MAX + 1]; /* has run ever since, and the others were never out of its reach */
    uint8_t cut_off;
};
void fleeting_tick(struct world *w);
void fleeting_unsteady(struct world *w, uint8_t node);
void fleeting_cut_off(struct world *w, uint8_t node);
void fleeting_compare(struct world *w); /* at rest */

/* --- pair/: what it hears from the nodes of its clusters --- */
struct site_hooks {
    void (*send)(struct sim_node *n, uint32_t connection, struct part message); /* to the other site */
    void (*applied)(struct sim_node *n, uint32_t group, const struct entry *e); /* an entry of the node's own cluster */
    void (*applied_source)(struct sim_node *n, uint32_t group, uint32_t timeline, const struct entry *e);
};

/* --- world.c --- */
struct world {
    struct sim_options options;
    struct swarm *swarm;                 /* NULL without --swarm */
    int64_t clock_skew_ms;               /* All its wall clocks differ from those of other clusters by so much. */
    const struct site_hooks *site_hooks; /* NULL outside the pair simulator */
    char label[4];                       /* begins each line of its trace, where a run has several worlds */
    struct random random;
    uint64_t now_ms;
    struct sim_node *nodes[SIM_NODES_MAX + 1];
    uint8_t node_count;
    struct net_pair pairs[SIM_LINES_MAX * SIM_NODES_MAX * (SIM_NODES_MAX - 1) / 2];
    unsigned pair_count;
    struct course_client *clients[SIM_CLIENTS_MAX];
    unsigned client_count;
    uint8_t kinds[SIM_QUEUES_MAX]; /* enum sim_kind, by queue */
    unsigned queue_count;
    uint8_t consumer_queue[SIM_CONSUMERS_MAX];
    struct sim_policy policies[SIM_POLICIES_MAX];
    unsigned policy_count;
    struct log_book *log_books[SIM_LOGS];
    struct log_client *log_clients[SIM_LOG_CLIENTS];
    unsigned log_client_count; /* 0 without --logs */
    struct ledger *ledger;
    struct agreement *agreement;
    struct placement placement;
    struct session_settings session;
    struct fleeting fleeting;
    struct leaders leaders;
    struct trap trap;
    struct {
        uint32_t group;
        uint64_t until_ms; /* one change of its members follows the other as soon as it may */
        uint8_t leader;    /* who dies of it; 0: nobody */
        uint64_t dies_ms;
    } hurry;
    uint8_t touched; /* the node that runs on an older copy of its disk; 0: none. Nothing else happens meanwhile */
    uint64_t lives;
    uint64_t groups_from_ms; /* what is published from here on belongs to its message group */
    uint64_t
        others_stay_from_ms; /* what other programs take of disks they keep from here on until queues are drained */
    bool failed;
    char why[512];
    unsigned alarms, crashes, transfers, elections, changes, dropped;
};

/* The node that leads a group, as it believes itself; 0: none. Of two, the one with the newer term. */
uint8_t world_leader_of(const struct world *w, uint32_t group, struct group_status *status);
/* The node that has this node ID in the cluster; 0: none. */
uint8_t world_node_of_member(const struct world *w, uint8_t member);
struct session_settings world_session_settings(void);
void world_heal(struct world *w);
void world_fill_disk(struct world *w, uint8_t node, uint64_t left,
                     uint64_t for_ms); /* nothing may grow beyond `left` */
/* True: all promises were kept; else w->why says which was not. */
bool world_run(const struct sim_options *options, char *why, size_t why_size);
void world_fail(struct world *w, const char *format, ...) __attribute__((format(printf, 2, 3)));
void world_say(struct world *w, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
