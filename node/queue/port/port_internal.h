/* Inside the room: what its files share. Not for other rooms. */
#ifndef WARREN_NODE_PORT_PORT_INTERNAL_H
#define WARREN_NODE_PORT_PORT_INTERNAL_H

#include "base/map.h"
#include "base/mem.h"
#include "node/access/auth/guess.h"
#include "node/access/auth/sources.h"
#include "node/queue/machine/team.h"
#include "node/queue/port/commit.h"
#include "node/queue/port/connection_index.h"
#include "node/queue/port/connections.h"
#include "node/queue/port/events.h"
#include "node/queue/port/fanout.h"
#include "node/queue/port/pace.h"
#include "node/queue/port/port.h"
#include "node/queue/port/reach.h"
#include "node/queue/port/readers.h"
#include "node/queue/port/redirect.h"
#include "node/queue/port/topology_lease.h"

enum {
    BROKER_CHUNK_SIZE_MAX = 128 << 10,     /* bytes of commands after which a port's chunk is posted at once */
    BROKER_CONNECTION_BYTES_MAX = 4 << 20, /* published by a connection without an answer before it is not read */
    BROKER_UNANSWERED_MAX = 64 << 20,      /* by all connections of a node; beyond, each has its share of it */
};

struct question;

/* ---------------------------------------------------------------- port.c: this shard's ends of conversations */

enum port_kind { PORT_OF_CHANNEL, PORT_OF_META, PORT_OF_DEAD_LETTERS };
enum port_state {
    PORT_UNSYNCED,   /* no leader known, or HELLO not sent yet */
    PORT_HELLO_SENT, /* waiting for WELCOME */
    PORT_SYNCED,     /* chunks go straight to the leader */
};

struct sent_chunk {
    struct blob *blob; /* NULL while it is `stranded` */
    uint64_t last;     /* number of its last command */
    uint64_t disk_cost;
    uint64_t turn_bytes; /* that it counts in struct fanout; 0 if it takes no turn */
    uint32_t size;       /* port_sent_add() sets it. */
    uint32_t charged_bytes; /* by stranded_charge() */
    struct stranded_chunk *stranded;
};

/* admission.c */
struct port_admission {
    uint64_t cost;        /* on disk of the open chunk, besides its own bytes; 0 if it stores no message */
    uint64_t targets;     /* the queues of the open chunk's messages, beyond one for each */
    struct list held;     /* the chunks that follow those in `sent` */
    struct list link;     /* ports.awaiting_space, while it holds any */
    uint64_t last_number; /* of the last command that is not held */
    uint64_t since_ms;    /* when the first held chunk began to wait */
    bool awaits_turn;     /* That chunk waits for other copies (fanout.h), and not for disk space. */
};
struct port_tag {
    uint64_t number;
    uint64_t tag;
};

/* Publishes to a log that will be one command (log_batch.c). */
struct log_batch {
    uint64_t queue; /* 0: none is open */
    uint32_t count;
    struct buf entries, originals;
    struct log_values values;
};

struct port {
    struct broker *broker;
    uint64_t id;
    uint32_t group;
    uint8_t kind;
    uint8_t state;
    struct command_orderly_close orderly; /* how its channel was closed */
    bool closing;                         /* COMMAND_CLOSE is its last command, or will be */
    bool close_written;
    bool was_welcomed;
    bool is_outdated;         /* It belongs to an earlier generation of its group (recreated.c). */
    struct list closing_link; /* ports.closing */
    bool declines_deliveries; /* It is closing, and the leader has fallen silent. */
    bool lost;                /* its client has gone without a word */
    bool attended;            /* it has consumed or got: its CLOSE changes queues */
    struct parting *parting;  /* who waits for its end; NULL: nobody */
    bool writer_open;
    bool patient;                    /* the open chunk has nothing but acks that can wait ... */
    struct backend_channel *channel; /* PORT_OF_CHANNEL, NULL once closing */
    port_confirmed_cb confirmed;     /* PORT_OF_DEAD_LETTERS */
    void *confirmed_arg;
    uint64_t last_number;     /* of the last command written */
    uint64_t last_settlement; /* The number of the last command that settles deliveries or stores an offset. */
    uint64_t applied;
    uint64_t in_hand;  /* dseq of the last delivery taken */
    uint64_t retold;   /* up to here a gap is no loss, but what was settled meanwhile ... */
    uint64_t settled;  /* ... and behind it nothing comes up to here */
    uint64_t received; /* of it, what the client's socket has room for */
    uint64_t received_told;
    uint64_t prompt_up_to;       /* the last delivery with DELIVER_ACK_AT_ONCE */
    uint64_t only_settles_up_to; /* Equals last_number while the open chunk has only settlements and receipts. */
    uint64_t in_hand_bytes, received_bytes, received_bytes_told; /* that these take of the window */
    struct chunk_writer writer;
    uint64_t open_bytes;      /* of the open chunk, as far as ports.open_bytes counts them */
    uint64_t settles_waiting; /* ... of so many deliveries */
    uint64_t acks_due_ms;     /* when the open chunk's deferred acks must be sent; 0: not deferred yet */
    struct log_batch *batch;  /* NULL until used; while it is open its number is last_number */
    struct sent_chunk *sent;  /* ring of chunks that are not wholly applied */
    size_t sent_head, sent_count, sent_capacity;
    uint64_t sent_bytes;
    uint64_t filed_bytes; /* the part of them that is in temporary files (stranded.h) */
    uint64_t heard_up_to, silent_since_ms; /* port_look_at_silence() */
    struct port_pace pace;
    struct port_admission admission;
    struct commit_share share;
    struct list key_waits, key_waiters; /* key_order.c */
    struct delivery_window *window; /* NULL unless its channel has had a consumer */
    uint32_t window_bytes;          /* its size, up to the default */
    struct port_tag *tags; /* ring of publishes that wait for a confirm */
    size_t tag_head, tag_count, tag_capacity;
    uint64_t *refused;
    size_t refused_count, refused_capacity;
    struct port_redirects *redirects; /* NULL unless a queue has moved (redirect.h) */
    uint64_t taken_over_up_to;        /* the last dseq that it has given to a delivery from another group */
    struct list questions;  /* struct question, rising numbers */
    struct list group_link; /* ports.of_group */
    struct list dirty_link; /* ports.dirty, ports.patient */
};

/* Returns the port's unapplied chunk with this index. The oldest has 0. */
static inline struct sent_chunk *port_sent_at(const struct port *p, size_t index)
{
    return &p->sent[(p->sent_head + index) & (p->sent_capacity - 1)];
}

enum { PORT_COUNTER_MAX = UINT32_MAX / BROKER_SHARDS_MAX }; /* of a shard; then they count from 1 again */

struct port *port_open(struct broker *b, uint32_t group, uint8_t kind);
/* COMMAND_CLOSE, after what is under way, if the group knows the port; frees when that is applied. */
void port_close(struct port *p);
/* Frees the closing ports from before the site stopped serving. Left alone, they would make their leaders look silent. */
void closing_ports_free_outlived(struct broker *b);
void ports_close_outdated(struct broker *b); /* recreated.c */
void closing_ports_tick(struct broker *b);   /* Those that hear nothing ask the leader again. */
/* The writer to append one command to; counts it and marks the port dirty. Its number is port->last_number
 * afterwards. */
struct chunk_writer *port_write(struct port *p);
/* A large message goes in the blob where its body is. False: its head is too long for that. */
bool port_write_in_place(struct port *p, struct slice head, struct blob *space, uint64_t tag);
void port_flush(struct port *p);
void port_send_now(struct port *p);                      /* ahead of what other ports write in this turn */
void port_post_chunk(struct port *p, struct blob *blob); /* to the leader */
void port_hello_soon(struct port *p);                    /* its leader is another one, or something was lost */

/* patience.c */
void port_settle(struct port *p, uint8_t outcome, uint64_t first, uint64_t last, uint32_t spare); /* backend.settle */
void port_hurry(struct port *p);
bool patience_takes(struct port *p);   /* a dirty port whose chunk can wait: it is not flushed yet */
void patience_rides(struct broker *b); /* another port has sent a chunk */
void patience_turn(struct broker *b);

/* log_batch.c */
void port_append(struct port *p, uint64_t queue, const struct content *content); /* then port_tag(), port_written() */
void port_end_batch(struct port *p);
size_t port_batch_size(const struct port *p); /* bytes that are not in the writer yet */
void port_close_batch(struct port *p);

/* port_sent.c */
void port_sent_add(struct port *p, struct sent_chunk chunk); /* moves; its cost has been charged */
void port_count_bytes(struct port *p, int64_t bytes);        /* It has so many more, or fewer, in chunks. */
void port_sent_applied(struct port *p, uint64_t number);
void port_sent_drop(struct port *p); /* Drops all chunks that are not applied, also the held ones. */

/* port_deliver.c */
void port_deliver(struct port *p, const struct effect *e);
void port_credit(struct port *p, const struct effect *e);
void port_settled(struct port *p, const struct effect *e);
void port_shown(struct port *p);   /* what is in hand is received: the client's socket has room, and nothing is held */
void port_receipt(struct port *p); /* `received` grew: tell if it is time */

/* ---------------------------------------------------------------- channel.c, question.c */

struct broker_connection {
    struct broker *broker;
    struct backend backend;
    struct session *session;
    struct link_receipts *receipts; /* NULL until a channel has `link_ordered` */
    void (*touched)(void *arg);
    void *touched_arg;
    void (*quota_changed)(void *arg); /* See quota_watch(). */
    uint64_t (*acked_bytes)(void *arg); /* See read_budget_watch(). It may be NULL. */
    struct read_hold *request_hold;     /* for the parts of its current request (read_budget.c) */
    uint64_t read_claim_bytes;          /* of the results that it has not released or sent */
    bool may_free_keys;                 /* It has had a delivery with DELIVER_ACK_AT_ONCE. */
    bool is_over_quota;
    uint32_t blocked_group; /* An alarm blocks this group, to which it has published (alarms.h). 0: none */
    uint64_t quota_pause_ms;  /* See quota_charge(). */
    uint64_t read_clock;      /* The time that its throttled reads have used, in bytes (readers.c). */
    struct list watcher_link; /* ports.deletion_watchers */
    uint64_t token;
    uint64_t unanswered_bytes;
    struct buf user, vhost;           /* once it is in */
    struct audit_event *actor;        /* holds what broker_connection_set_actor() was given; NULL: a client */
    struct audit_event *opened_event; /* kept to describe its end; NULL: none was reported */
    bool hidden;
    uint8_t exemptions; /* enum publish_exemption */
    bool behind;        /* a port has deliveries in hand that are not received */
    bool lost;          /* the client has gone without a word */
    bool has_owned;     /* it has declared an exclusive queue */
    struct list channels;
    struct list partings;
    struct list link; /* ports.connections */
    struct connection_entry index_entries[CONNECTION_KEYS];
};

/* parting.c: who waits for the end of a channel */
struct parting *parting_begin(struct broker_connection *c, uint16_t channel);
void parting_join(struct parting *parting, struct port *p);
void parting_wait(struct parting *parting, const struct topology_command *command); /* proposes it */
struct broker_connection *parting_connection(const struct port *p); /* the one that waits for its end, or NULL */
void parting_note_progress(const struct port *p); /* Extends the wait of its client, if there is one. */
void parting_port_done(struct port *p);
bool parting_seal(struct parting *parting); /* true: all was done already, and nobody is told */
void partings_forget(struct broker_connection *c);

struct backend_channel {
    struct broker_connection *connection;
    uint16_t number;
    uint32_t limit;   /* basic.qos global */
    uint64_t link_id; /* of the shovel or federation link that uses it; 0: none */
    bool link_ordered;
    uint8_t orderly;     /* enum orderly_close */
    struct port **ports; /* NULL, and per group NULL, until used */
    struct question *question;
    struct channel_commit commit;
    struct channel_redirects redirects;
    struct list ahead;   /* struct question: declares that the client does not wait for */
    uint64_t outside_id; /* of what was asked of an HTTP server last (outside.c) */
    struct list outside_link;
    struct audit_event *opened_event; /* kept to describe its end; NULL: none was reported */
    struct map_u64 consumer_events;   /* the same for its consumers, by their number */
    struct map_u64 readers;           /* struct client_reader, by its ID */
    struct list link;
};

enum auth_word backend_outside(void *self, struct slice question, struct slice *tags);
enum auth_word backend_prefetch(void *self, struct slice question, uint64_t since_ms);
void backend_ask(void *self, struct backend_channel *c, struct slice question);

struct port *channel_port(struct backend_channel *c, uint32_t group);
struct port *channel_port_or_null(const struct backend_channel *c,
                                  uint32_t group);                            /* NULL: it has said nothing there */
void connection_count_unanswered(struct broker_connection *c, int64_t bytes); /* port_sent.c */
void connection_touched(struct broker_connection *c);
void channel_touched(struct backend_channel *c);
/* Passes one group's confirm of a publish to the session. It is in port.c. */
void channel_confirm(struct backend_channel *c, uint64_t tag, uint32_t group, bool ok);

enum question_kind {
    QUESTION_ATTACH,
    QUESTION_DETACH,
    QUESTION_GET,
    QUESTION_PURGE,
    QUESTION_STAT,
    QUESTION_CONFIGURE, /* second half of a queue declare */
    QUESTION_DELETE,    /* first half of a queue delete */
    QUESTION_CHANGE,    /* at the meta group */
    QUESTION_REFRESH,
    QUESTION_POLICY,       /* second half of a policy change, while the leader of a queue group lags */
    QUESTION_HISTORY,      /* second half of a binding to an exchange that keeps its last messages */
    QUESTION_HOUSEKEEPING, /* a change nobody waits for */
    QUESTION_SEEK,         /* where a reader of a log begins */
    QUESTION_RECALL,       /* what a log keeps under a name */
    QUESTION_SCHEDULED,    /* before a conditional delete: whether delayed messages wait */
    QUESTION_JOIN,         /* a reader comes to its team */
    QUESTION_MQTT,         /* node/queue/machine/mqtt_command.h */
    QUESTION_KAFKA_GROUP,  /* node/queue/machine/kafka_group_command.h */
    QUESTION_OWNER,        /* a queue declare, while it waits for another connection's queue to go (owners.c) */
};

struct question {
    struct broker *broker;
    uint8_t kind;
    struct backend_channel *channel; /* NULL: nobody waits any more */
    struct port *port;
    uint64_t number;
    uint32_t era; /* of the topology when it was asked */
    uint64_t deadline_ms;
    struct list port_link;   /* port.questions, ports.behind or ports.policy_waits */
    uint64_t topology_index; /* REFRESH: answered when this shard's copy has come so far */
    uint64_t arrived_ms;     /* REFRESH of a message: answered by a lease that lasts beyond this */
    struct list broker_link; /* ports.questions, by deadline */
    struct list ahead_link;  /* backend_channel.ahead; empty: it is the channel's one question */
    struct buf command;      /* topology command, to ask again */
    /* what is known so far of a change in two halves */
    uint8_t change_type;
    bool created;
    uint64_t queue_id;
    uint32_t group;
    uint64_t deleted_messages;
    uint8_t delete_flags;
    bool deletes_anyway;                                           /* a delete without if-unused and if-empty */
    bool dead_letters;                                             /* Its queue has a dead-letter exchange. */
    uint8_t kafka_op;                                              /* Of a request about a Kafka group. */
    bool own_port;                                                 /* opened for it alone: no channel asked */
    bool opened_port;                                              /* The channel's port was opened only to ask it. */
    bool of_broker;                                                /* ports.refreshing is about this one */
    void (*done)(void *arg, const struct broker_changed *changed); /* broker_change() */
    void *done_arg;
    uint8_t get_flags;
    struct get_reservation *reservation; /* of a GET for a large message */
    uint32_t reader;             /* SEEK */
    uint64_t owner;              /* owners.c: who has the queue; 0: not asked yet */
    uint64_t owner_asked;        /* what the answer will name */
    uint64_t owner_until_ms;     /* the queue is judged as it is then */
    struct list owner_link;      /* ports.owner_waits */
    void (*finished)(void *arg); /* HOUSEKEEPING: it is carried out everywhere, or the node stops */
    void *finished_arg;
    struct audit_event *event; /* to report when it succeeds; NULL: none */
    uint8_t event_needs;       /* enum event_needs */
    bool event_of_stream;      /* the reply to a stream's deletion does not count its messages */
    uint32_t event_consumer;   /* ATTACH: the consumer that the event is about */
};

void question_ask(struct backend_channel *c, struct port *p, uint8_t kind);
struct question *question_new(struct broker *b, struct backend_channel *c, uint8_t kind);
void question_on(struct question *q, struct port *p); /* it is answered by the port's last command */
void question_replied(struct question *q, const struct effect *e);
void question_placed(struct question *q, uint64_t offset, uint64_t ms); /* the leader has said where a reader begins */
void question_forget(struct question *q);                               /* the channel is gone */
void question_free(struct question *q);
void question_change(struct broker *b, struct backend_channel *c, const struct topology_command *command,
                     uint8_t delete_flags);
void question_declare_ahead(struct broker *b, struct backend_channel *c, const struct topology_command *command);
void question_ask_again(struct question *q);
void question_claim(struct port *p, uint64_t queue); /* a client declares it: before the command that is answered */
void question_change_again(struct question *q);      /* the same change, and its answer counts */
void questions_tick(struct broker *b);
void question_succeed(struct question *q);         /* answers and frees it */
void questions_look_at_topology(struct broker *b); /* it has changed */

/* ---------------------------------------------------------------- owners.c */

void owner_begin(struct broker_connection *c); /* it declares an exclusive queue */
bool owner_end(struct broker_connection *c);   /* true: it had done so */
bool owner_wait(struct question *q);           /* a declare was refused as locked; true: it is judged again later */
void owners_look(struct broker *b);            /* queues may have gone, or time passed */
void owners_turn(struct broker *b);
void owners_close(struct broker *b);

/* ---------------------------------------------------------------- the kinds of readers (readers.h) */

void backend_read(void *self, struct backend_channel *c, const struct backend_reader *what);
void backend_read_more(void *self, struct backend_channel *c, uint32_t id);
void backend_read_end(void *self, struct backend_channel *c, uint32_t id);
void backend_read_retained(void *self, struct backend_channel *c, uint32_t group, struct slice what);
void backend_browse(void *self, struct backend_channel *c, uint32_t id, uint32_t group, uint64_t queue, uint64_t from);
void backend_query_streams(void *self, struct backend_channel *c, const struct stream_query *query);

/* --- kafka_group_requests.c --- */
void backend_kafka_group(void *self, struct backend_channel *c, uint32_t group,
                         const struct command_kafka_group *command);
void kafka_group_request_send(struct question *q, struct port *p);
/* Returns true if the Raft group has applied the request, and replies when a rebalance has got far enough. */
bool kafka_group_request_awaits_members(const struct question *q);
/* Returns false if the request only reads, and the read budget has no room for its reply. */
bool kafka_group_request_admit_reply(const struct question *q, size_t bytes);
/* Counts and logs a commit that was refused for lack of memory. */
void kafka_group_request_note_refusal(const struct question *q, const struct effect *reply);

/* --- log_requests.c --- */
void backend_partition(void *self, struct backend_channel *c, uint32_t group, const struct command_partition *command,
                       uint64_t tag);
void port_appended(struct port *p, const struct effect *e);
void backend_recall(void *self, struct backend_channel *c, uint32_t group, uint64_t queue, uint8_t memory,
                    struct slice name);
void backend_stream_end(void *self, struct backend_channel *c, uint32_t group, uint64_t queue, bool last_batch);
void backend_store_offset(void *self, struct backend_channel *c, uint32_t group, uint64_t queue, struct slice name,
                          uint64_t offset);
void backend_join(void *self, struct backend_channel *c, uint32_t group, const struct command_join *member);
void backend_part(void *self, struct backend_channel *c, uint32_t group, uint32_t reader, bool stays);
/* Nothing before `ms` is wanted. */
void reader_found(struct backend_channel *c, uint32_t id, bool there, uint64_t offset, uint64_t ms);

/* ---------------------------------------------------------------- census.c */

/* A further kind of count, after enum backend_census: the shards that block a vhost for its memory (quota.h). */
enum { CENSUS_MEMORY_HOLDS = 128 };

struct census {
    struct map_str own;  /* struct tally */
    struct list reports; /* struct report, of other shards */
    bool news;           /* a count that a limit names has changed */
    bool has_held;       /* It has counted CENSUS_MEMORY_HOLDS, so it reports even if there are no limits. */
    uint64_t repeat_at_ms;
};

void census_init(struct census *c);
void census_close(struct census *c);
void census_add(struct broker *b, uint8_t what, struct slice name, int difference); /* enum backend_census */
uint64_t census_count(struct broker *b, uint8_t what, struct slice name);

/* ---------------------------------------------------------------- ports.c */

/* rebind.c */
enum { REBIND_SLOTS = 256 };
struct rebind {
    struct list replies;                 /* questions */
    uint64_t spread_at_ms[REBIND_SLOTS]; /* by the hash of a destination: from when on every node has its bindings */
};

/* topology_lease.c */
struct shard_leases {
    uint64_t held_until_ms;
    struct topology_lease offered, leaderless;
    struct list waiters; /* questions, whose `command` has the le32 groups of a route that goes only to queues */
    uint64_t refused_ms; /* when the last message that had to wait had arrived */
    uint64_t timed_out_ms; /* when a wait last timed out; 0: not since the last lease */
    bool is_needed, has_new_waiter;
};

/* What this room keeps of a shard. */
struct ports {
    struct map_u64 by_id;
    struct list *of_group;           /* struct port, per group */
    struct list dirty;               /* struct port */
    struct list closing;             /* struct port, which waits to write its CLOSE */
    struct list patient;             /* struct port, whose acks wait ... */
    uint64_t patient_until_ms;       /* ... so long */
    struct reach *reach;             /* per group */
    struct pace *paces;              /* per node */
    uint64_t pace_bytes;             /* the bound of each lane */
    unsigned paced;                  /* ports that wait for room */
    uint64_t sent_bytes;             /* of all channels' ports, not applied ... */
    uint64_t unanswered_bytes;       /* ... and of those whose clients are still here, */
    unsigned unanswered_connections; /* which are so many */
    uint64_t unanswered_max;         /* broker_bound_unanswered() */
    uint64_t open_bytes;             /* of the chunks that are still being written */
    uint64_t uncommitted_max;        /* fanout_set_watermark(); 0: no bound */
    struct list stranded;            /* stranded.c: chunks, ... */
    uint64_t stranded_pool_bytes;    /* ... and the bytes of those that are not in files yet */
    uint64_t reading_queries;        /* query_readers.c: those that wait for records */
    struct port *meta;
    uint32_t counter; /* of the last one that was opened */
    uint64_t token_counter;
    struct list questions;
    struct list policy_waits; /* struct question, which asks again at the next tick whether a leader lags */
    struct list behind; /* struct question, which waits for the topology */
    struct list redirect_waits;   /* struct port_redirects, which wait for the topology to name a queue's new group */
    struct map_u64 seen_moves;    /* by queue: the serial number of its last move that pins.c knows of */
    struct list connections;
    struct list deletion_watchers;      /* those with session_watches_deletions() */
    struct readers *readers;
    bool readers_look; /* queues were deleted: some may be theirs */
    struct read_budget *read_budget;
    struct delivery_budget *delivery_budget;
    struct map_u64 owners;    /* token -> struct broker_connection */
    struct list owners_asked; /* struct mail: answered when the sockets were looked at */
    struct list owner_waits;  /* struct question */
    uint32_t owner_counter;
    struct auth *auth;
    struct guesses *guesses;
    struct census census;
    struct fanout fanout;
    struct list commits;     /* commit_pace.c: channels, oldest first */
    uint64_t commit_entries; /* of all those */
    bool has_memory_alarm;   /* on any node */
    bool is_checkpoint_due;  /* on this shard, to free memory */
    struct disk_credit *disk_credit;
    uint64_t chunk_cost_max;                   /* A chunk is admitted whole, so it shrinks with the grants. */
    struct list awaiting_space;                /* admission.c: ports */
    uint64_t credit_version, space_warning_ms; /* at their last attempt; the earliest time of the next warning */
    struct quotas *quotas;                     /* quota.c; may be NULL */
    struct port_events events;
    uint64_t logins[2]; /* refused, taken */
    uint64_t refusals[BACKEND_CODES];
    struct map_u64 read_counts; /* stream id -> struct backend_reads (read_counts.h) */
    struct list fetchers;       /* struct fetched_streams */
    uint64_t fetchers_version, fetchers_swept_ms;
    struct kafka_consumers *kafka_consumers;
    struct login_sources login_sources;
    struct auth_outside *outside;
    struct list outside_waiting; /* channels */
    uint64_t outside_last;
    struct connection_index connection_index;
    bool has_outdated;      /* ports_close_outdated() is due */
    bool orphans_wanted;    /* queues went, or a leader did: orphans_tick() */
    /* Changes wait for the nodes that are in touch with the meta leader. What changed before this node was (it
     * starts, its link breaks, the leader changes: a new era) is known after one question of the era was answered. */
    uint32_t topology_era, topology_fresh_era;
    struct rebind rebind;
    struct shard_leases leases;
    bool refreshing;                      /* broker_topology_refresh() has asked */
    uint64_t refreshes, refresh_answered; /* how often it has asked, and the last of these that was answered */
};

struct port *broker_meta_port(struct broker *b);
void backend_refused(void *self, uint16_t code);

/* orphans.c */
void orphans_tick(struct broker *b);

/* --- admission.c --- */
void admission_add(struct port *p, struct blob *chunk); /* moves; its last command is the port's last */
void admission_close(struct port *p);                   /* drops the held chunks */
/* Makes `copy` the port's next command, and takes it over. It is not encoded before admission_turn(). */
void admission_add_copy(struct port *p, struct fanout_copy *copy);
/* Walks the port's finished chunks that are not applied, also the held ones. A cursor begins zeroed. */
struct admission_cursor {
    size_t sent;
    struct list *held;
};
/* Returns NULL at the end. The result is valid until the port finishes another chunk. */
struct sent_chunk *admission_next_unapplied(struct port *p, struct admission_cursor *at);
/* Gives that chunk other bytes, and takes over the reference. The port must have posted nothing since its HELLO. */
void admission_replace_unapplied(struct port *p, const struct admission_cursor *at, struct blob *blob);
/* Returns the reservations of a chunk that has been applied or dropped. */
void admission_release(struct port *p, const struct sent_chunk *chunk);
bool admission_awaits_space(
    const struct port *p); /* Nothing else keeps its commands waiting, so they do not time out. */
void admission_turn(struct broker *b);
bool admission_has_work(const struct broker *b);
void admission_tick(struct broker *b);

#endif
