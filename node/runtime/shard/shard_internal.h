/* Inside the shard: what its files share. Not for other rooms. */
#ifndef WARREN_NODE_SHARD_SHARD_INTERNAL_H
#define WARREN_NODE_SHARD_SHARD_INTERNAL_H

#include <pthread.h>
#include <uv.h>

#include "base/map.h"
#include "base/mem.h"
#include "node/cluster/control/roster.h"
#include "node/runtime/engine/disk_room.h"
#include "node/runtime/engine/engine.h"
#include "node/runtime/shard/balancers.h"
#include "node/runtime/shard/identity.h"
#include "node/runtime/shard/node.h"
#include "node/runtime/shard/shard.h"
#include "node/runtime/shard/socket_memory.h"
#include "node/sites/archive/writer/archive_lanes.h"
#include "node/system/net/linger.h"
#include "node/system/net/net.h"
#include "replication/link/link.h"
#include "replication/sys/fs_counted.h"
#include "replication/sys/fs_reserve.h"
#include "replication/sys/throttle.h"
#include "replication/sys/wake.h"

enum {
    LINK_FRAME_ALARM = ENGINE_FRAME_GROUP + 1,    /* u8 alarms, u8 bound of disk_room.h, u8 other bits of enum alarm */
    LINK_FRAME_QUESTION = ENGINE_FRAME_GROUP + 2, /* docs/internals/formats/mail.md */
    LINK_FRAME_ANSWER = ENGINE_FRAME_GROUP + 3,
};

enum {
    MAIL_SHARD_CLIENT = ENGINE_MAIL /* socket */,
    MAIL_SHARD_LINK /* socket; part: hello */,
    MAIL_SHARD_ALARM /* alarm */
};

struct call {
    void (*run)(struct shard *s, void *arg);
    void *arg;
    struct call *next;
    bool done;
};

/* Shard 0's: what room.c keeps on the disk. */
struct reserve {
    struct job job;
    struct fs_reserve *file;
    uint64_t bytes;
    const char *data_dir;
    bool resizing, has_new_size, has_backlog_marker;
};

/* Shard 0's: thrift.c */
struct thrift {
    struct job job;
    uint64_t left_bytes; /* resident after the last time */
    unsigned seconds, rounds;
    bool running;
};

/* Shard 0's: that nodes may have different numbers of shards is written down. */
struct freeing {
    struct job job;
    const struct node_settings *settings;
    bool busy, done;
};

enum shard_phase { SHARD_RUNNING, SHARD_HANDING_OVER, SHARD_CLOSING_CLIENTS, SHARD_CLOSING, SHARD_CLOSED };

struct shard {
    struct node *node;
    const struct node_settings *settings;
    uint16_t id;
    pthread_t thread;
    uv_loop_t loop;
    struct wake wake;
    uv_check_t check;
    uv_timer_t timer;
    uv_idle_t idle;
    bool in_turn;

    struct engine *engine;
    struct engine_io engine_io;
    struct membership_params membership;
    struct fs throttled_fs;
    struct fs_counted fs; /* of log and stores, in front of it */
    struct executor *log_executor, *store_executor, *read_executor, *run_executor;
    struct archive_lanes archive_lanes;
    struct executor *scrub_executor;
    char *formation;                        /* scrub.c, shard 0: the text of that file; NULL: there is none */
    struct links *links;                    /* the line of this shard's number, with every node */
    struct links *further[LINK_SHARDS_MAX]; /* lines.c: by line / shard_count; [0] is NULL */
    uint64_t site_closes_until_ms;          /* site.c: the end of the graceful close before a switchover; or 0 */
    unsigned local_clients;                 /* local_client.c: those that are open */
    struct site_link *site_link;            /* site.c: shard 0, once the cluster has been paired; otherwise NULL */
    unsigned further_open;
    uint32_t epoch; /* as links tell */

    pthread_mutex_t calls_lock;
    pthread_cond_t calls_done;
    struct call *calls; /* guarded by calls_lock */
    struct outside_answers *outside_answers;

    struct list connections;
    struct list dirty;     /* connections with something to do at the end of the turn */
    struct list congested; /* connections that are not read at present */
    struct list paused;    /* connections in the middle of a large body, beside small messages ... */
    uint64_t resume_at_ms; /* ... which go on then */
    struct list timed;     /* connections with a near deadline that must be kept closely ... */
    uint64_t timed_at_ms;  /* ... none of which is before this */
    struct net_linger linger;
    struct net_linger awaited;   /* the same for the clients that a graceful close waits for */
    bool refuses_clients;        /* The node is about to stop. */
    struct balancers balancers;
    struct socket_memory sockets;
    size_t connection_count, sockets_open; /* the latter: with those that are not listed */
    uint64_t connections_opened, connections_closed, connection_serial;
    struct connection *walked;         /* by shard_next_connection(), last, or the one before it; may be NULL */
    struct map_u64 named_connections;  /* the oldest listed connection, by the hash of its name */
    struct session_stats closed_stats; /* of connections that are gone */
    struct shard_traffic closed_traffic;
    struct map_str closed_exchanges; /* struct closed_exchange by vhost and name */
    size_t closed_pairs;             /* that they have with queues */
    struct map_str closed_vhosts;    /* closed_vhosts.c: by name, ... */
    size_t closed_vhosts_kept;       /* ... and how many were left when the deleted ones were last removed */
    uint64_t waits[SHARD_WAITS];
    uint64_t connections_at_ms;

    enum shard_phase phase;
    uint64_t phase_until_ms;
    uint64_t held_at_close;               /* see shard_held_messages() */
    atomic_uint busy_permille;            /* busy.c */
    atomic_uint cut_off_from;             /* standing.c */
    uint64_t step_ns;                     /* when the last step of a turn ended */
    uint64_t step_max_ns, steps_until_ms; /* of the minute under way */
    atomic_ullong step_longest_ns;        /* of it and the one before */
    uint64_t busy_at_ns, busy_used_ns;
    bool links_closed;
    atomic_bool transfer_waits;                /* see engine_transfer_waits_for_space() */
    atomic_ullong unsaved_bytes, stored_bytes; /* engine_disk_usage() ... */
    uint64_t usage_ms;                         /* ... at this time */
    atomic_ullong largest_message;             /* of struct engine_disk_usage */
    struct store_compactions compactions;      /* shard 0: of struct store_disk */
    atomic_ullong spare_bytes, loan_bytes;     /* shard 0: of the last struct disk_room_answer */
    uint64_t disk_ceiling;                     /* shard 0: see disk_room_offer() */
    struct disk_baseline disk_baseline;        /* shard 0 */
    struct fs_reserved reserved_fs;
    uint64_t alarm_at_ms;      /* the next look at disk and memory; shard 0 */
    atomic_bool alarm_hurried; /* ... unless a log has found no room */
    struct reserve reserve;
    struct freeing freeing;
    struct spill_files *spill_files;
    struct thrift thrift;
    uint8_t disk_bounds
        [64]; /* by node; shard 0: clients may have 2^so many bytes under way for its disk's sake; 0: no bound */
    uint8_t disk_bound_told;  /* of this node, to the others */
    bool was_bare_pair;       /* redundancy.c has logged its warning. */
    bool is_aside, has_blocked_groups; /* as last logged; shard 0 */
    const char *alarm_reason; /* NULL unless all publishers are blocked */
    struct question_events questions;
    struct roster roster;
    bool roster_is_unsaved;
    bool was_leaving;
    bool started_alone;                /* copied_data.c: as the only member, although the configuration names others */
    uint64_t mark_outdated_at_ms;      /* copied_data.c: the next attempt */
    struct roster_write *roster_write; /* shard 0; NULL unless an executor is writing the file `members` */
    struct inquiries *inquiries;       /* shard 0; NULL until the first one comes */
    uint64_t inquiry_refused_ms;       /* when a refusal was last logged */
    /* When the peer connection to a removed member is cut at the latest; 0 until its removal is seen. */
    uint64_t cut_removed_at_ms[64];
    char *peer_names[64]; /* as told by each peer's hello; NULL: never met */
};

/* node.c */
struct foreground *node_foreground(struct node *n);      /* NULL: nothing is throttled */
int node_rewrite_epoch(struct node *n, struct err *err); /* blocks; from any shard */

/* scrub.c */
struct scrub_params shard_scrub_open(struct shard *s);
void shard_scrub_close(struct shard *s);

/* loop.c */
void loop_setup(struct shard *s);
void turn_soon(struct shard *s); /* another turn before the loop sleeps */

/* shard.c: moves a shard that stops on; called at the end of each turn */
void shard_phase_turn(struct shard *s);

/* world.c */
void shard_world(struct shard *s, struct engine_io *io);
uint64_t shard_clock_ms(void);                            /* wall clock */
void shard_note(void *self, int level, const char *line); /* a line of the log, said by an engine or a link */

/* carrier_links.c */
int carrier_open_links(struct shard *s, struct err *err);
void carrier_link_params(struct shard *s, struct link_params *params);

/* lines.c: also to shards of other numbers. Down to lines_flush() s->links must be there. */
void lines_follow(struct shard *s, uint8_t node); /* it has just told how many shards it has */
void lines_send(struct shard *s, uint8_t node, uint64_t way, uint8_t type, struct slice head, const struct part *parts,
                uint32_t part_count);
bool lines_up(const struct shard *s, uint8_t node); /* all that there should be */
bool lines_reach(const struct shard *s, uint8_t node, uint32_t group);
uint64_t lines_queued_bytes(const struct shard *s, uint8_t node);
uint64_t lines_queued_before(const struct shard *s, uint8_t node, uint64_t way, uint64_t position);
uint64_t lines_position(const struct shard *s, uint8_t node, uint32_t group);
void lines_flush(struct shard *s);
void lines_expect_epoch(struct shard *s, uint8_t node, uint32_t epoch);
void lines_remove_peer(struct shard *s, uint8_t node, const char *why);
void lines_accept(struct shard *s, int fd, struct slice hello);
void lines_set_epoch(struct shard *s, uint32_t epoch);
void lines_close(struct shard *s); /* and s->links */

/* connection.c */
void connection_open(struct shard *s, int fd, unsigned listener);
void connections_turn(struct shard *s); /* sessions' turn end */
void connections_write(struct shard *s);
void connections_look(struct shard *s); /* heartbeats and deadlines */
/* Runs the timers of the `timed` connections. */
void connections_tick(struct shard *s);
void connections_close_all(struct shard *s, const char *why);
/* Closes the clients that come from a source of balancers.h, or all if that is 0, as graceful_close.h describes. */
void connections_close_gracefully(struct shard *s, uint64_t source, const char *why, uint64_t until_ms);
bool connections_have_links(const struct shard *s); /* the local end of a shovel or a federation link */
/* Returns true until their requests are answered, and the publishers that got replies have closed their sockets too. */
bool connections_are_awaited(const struct shard *s, uint64_t source);
/* What all have done since the start, those that are gone, too. */
void connections_sum(const struct shard *s, struct session_stats *stats, struct shard_traffic *traffic);

void connections_block(struct shard *s); /* NULL: publishers go on */

/* connection_tls.c */
void connection_secure(struct shard *s, struct session *session, const struct tls *tls);

/* steps.c: how long what the thread does at one go takes */
void steps_begin(struct shard *s);
void step_ended(struct shard *s);

/* busy.c */
void busy_second(struct shard *s);

/* thrift.c: memory goes back to the system */
void thrift_second(struct shard *s);

/* standing.c */
void standing_second(struct shard *s);

/* room.c */
struct fs_reserve *node_disk_reserve(struct node *n);
struct disk_room; /* node/runtime/engine/disk_room.h */
void room_open(struct shard *s);
void room_look(struct shard *s, const struct disk_room *room);

/* alarm.c */
/* Returns the bytes of memory that must be freed to avoid the alarm or, if `was_low`, to end it. */
uint64_t alarm_memory_excess(const struct shard *s, bool was_low);
void alarm_hurry_any(struct shard *first);                          /* a log has found no room: shard 0 looks at once */
bool alarm_disk_figures(void *shard, struct disk_figures *disk);    /* membership_params.measure_disk */
struct disk_offer alarm_disk_offer(void *shard);                    /* engine_io.disk_offer */
uint64_t alarm_catch_up_space(void *shard, bool is_needed);         /* engine_io.catch_up_space */
void alarm_look(struct shard *s);                                   /* in each turn; looks when it is time */
void alarm_set(struct shard *s, uint8_t node, uint8_t bits);        /* told by a sibling */
void alarm_heard(struct shard *s, uint8_t node, struct slice told); /* by another node; not empty */
void alarm_node_up(struct shard *s, uint8_t node);
void alarm_node_down(struct shard *s, uint8_t node);

/* exchanges.c: what connections published that are gone */
void exchanges_keep(struct shard *s, const struct session *session, struct slice vhost);
void exchanges_close(struct shard *s);

/* question.c */
void question_frame(struct shard *s, uint8_t node, uint8_t type, struct slice bytes);
void question_node_down(struct shard *s, uint8_t node);

/* spread.c */
int spread_at_start(struct node_settings *s, uint16_t wanted, struct err *err); /* after identity_check() */
void spread_log(struct node_settings *s); /* each shard has a part of the node's */
void spread_second(struct shard *s);

/* membership.c */
void membership_second(struct shard *s);
/* Tells the new links whom to dial and whom to refuse. Returns ERR_CORRUPT if the file `members` is damaged. */
int membership_find_peers(struct shard *s, struct err *err);
/* Takes over a connection from a node without an ID (replication/link/inquiry.h). */
void membership_take_inquiry(struct shard *s, int fd, struct slice hello);
void membership_close_inquiries(struct shard *s);

#endif
