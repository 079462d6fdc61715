/* Commands: wishes to a group's machine, as plain bytes that are logged (docs/internals/formats/command.md).
 *
 * A port packs the commands of a turn into a chunk:
 *
 *     le32 size (of the whole chunk) | u8 version (1) | u8 flags | le16 zero | le32 count
 *     le64 port | le64 previous (number before the first command) | le64 received (highest dseq the port has in hand)
 *     command ...
 *
 * A command: u8 type | varint size of the payload | payload. The n-th command of a chunk has the number previous + n;
 * in a SPARSE chunk each command starts with a le64 number of its own (rising), and `previous` is the number of the
 * last command sent to this group before. Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_COMMAND_H
#define WARREN_NODE_QUEUE_COMMAND_H

#include "base/blob.h"
#include "base/buf.h"
#include "base/reader.h"
#include "node/queue/machine/log_filter.h"
#include "router/queue_settings.h"

enum { CHUNK_VERSION = 1, CHUNK_HEADER_SIZE = 36, CHUNK_SPARSE = 1, CHUNK_FLAGS = CHUNK_SPARSE };
#define COMMAND_TIME_MS_MAX UINT64_C(315360000000) /* ten years; of times that are added to a clock */

enum command_type {
    /* queue groups */
    COMMAND_ENQUEUE = 1,       /* a message into one or more queues of the group */
    COMMAND_SETTLE,            /* ack, reject or requeue ranges of dseqs of this port */
    COMMAND_ATTACH,            /* a consumer; replied */
    COMMAND_DETACH,            /* replied; what it holds unacked stays with the port */
    COMMAND_LIMIT,             /* prefetch of the whole port (basic.qos global) */
    COMMAND_GET,               /* one message; a delivery with consumer 0, or an empty reply; replied either way */
    COMMAND_PURGE,             /* replied with the count */
    COMMAND_DELETE,            /* if-unused, if-empty; replied with the count */
    COMMAND_CONFIGURE,         /* creates the queue or changes its settings; replied with ready count and consumers */
    COMMAND_STAT,              /* replied with ready count and consumers */
    COMMAND_CLOSE,             /* the port goes: consumers detach, unacked are requeued */
    COMMAND_RECEIPT,           /* nothing but the chunk's `received` */
    COMMAND_HISTORY_BIND = 15, /* a new binding gets what an x-recent-history exchange kept; replied */
    /* from the system */
    COMMAND_NODE_DOWN = 13,         /* all ports of a node with an epoch up to this one are closed, for ever */
    COMMAND_DEAD_LETTERED,          /* the targets of this dead letter have it: remove the message */
    COMMAND_HISTORY_FORGET = 16,    /* the exchange is gone */
    COMMAND_NODE_SILENT = 17,       /* a node is out of reach: some queues' consumers do not wait for its end */
    COMMAND_DEAD_LETTER_AGAIN = 18, /* targets have refused this dead letter: it waits, and then goes to these alone */
    /* from ports, from level 2 on */
    COMMAND_CLAIM = 19, /* a client declares this auto-delete queue, and counts on it; not replied */
    /* from ports, from level 3 on: log_command.h */
    COMMAND_APPEND = 20,       /* a batch of entries for one log */
    COMMAND_SEEK = 21,         /* replied with the offset where a reader begins */
    COMMAND_STORE_OFFSET = 22, /* a reader's place, by its name; not replied */
    COMMAND_RECALL = 23,       /* replied with what a log keeps under a name */
    COMMAND_TEAM_JOIN = 25,    /* team.h: a reader of which one at a time is active; replied */
    COMMAND_TEAM_LEAVE = 26,   /* it goes, or has stopped for another; not replied */
    /* from the system, from level 3 on: move.h */
    COMMAND_MOVE = 24, /* messages of a queue go into another one */
    /* from the system, from level 5 on */
    COMMAND_SYNC = 28,      /* topology_sync.h */
    COMMAND_FORGET = 29,    /* topology_sync.h */
    COMMAND_ROUTE = 30,     /* forward_command.h */
    COMMAND_FORWARD = 31,   /* forward_command.h */
    COMMAND_FORWARDED = 32, /* forward_command.h */
    /* from ports, from level 6 on */
    COMMAND_LINK = 33, /* link_port.h; not replied */
    /* from the system, from level 7 on */
    COMMAND_DISCARD = 34, /* discard.h */
    /* from level 10 on */
    COMMAND_CLIENT = 35, /* port_client.h; from ports, not replied */
    COMMAND_TAKE = 36,   /* take.h; from the system */
    /* from ports, from level 11 on */
    COMMAND_CREDIT = 37, /* credit.h */
    COMMAND_MODIFY = 38, /* annotations.h; not replied */
    /* from ports, from level 12 on */
    COMMAND_MQTT = 39, /* mqtt_command.h */
    /* from the system, from level 13 on */
    COMMAND_DELIVERED = 40, /* forward_command.h */
    COMMAND_SELECT = 41,    /* selector_scan.h */
    /* from ports, from level 13 on */
    COMMAND_PARTITION = 42,   /* partition_command.h */
    COMMAND_KAFKA_GROUP = 43, /* kafka_group_command.h */
    /* from ports, from level 14 on */
    COMMAND_WINDOW = 44,      /* window.h */
    COMMAND_TRANSACTION = 45, /* transaction_command.h */
    /* from the system, from level 14 on */
    COMMAND_COMPACT = 46, /* compaction.h */
    /* from level 15 on */
    COMMAND_HANDOVER = 47, /* handover.h */
    /* from ports, from level 16 on */
    COMMAND_SCHEDULED = 48, /* scheduled.h */
    /* from the system, from level 16 on */
    COMMAND_RECUR = 49, /* recurring.h */
    /* meta group (node/queue/meta): payload is a router/topology_command */
    COMMAND_TOPOLOGY = 64, /* replied */
    COMMAND_NOTHING = 65,  /* a committed round trip ("refresh"); replied */
};

/* So long after COMMAND_CLAIM an auto-delete queue whose last consumer was lost waits for the client to consume. */
enum { QUEUE_CLAIM_MS = 10000 };

/* A message's content travels and is stored as one run of bytes:
 *     u8 len, exchange | u8 len, routing key | varint len, properties (flags and values, as the client sent them) |
 *     [varint len, blind copies, if CONTENT_HAS_BCC is set in the length before] |
 *     [varint len, envelope, if CONTENT_HAS_ENVELOPE is set there] |
 *     [varint len, MQTT details, if CONTENT_HAS_MQTT is set there] | body */
#define CONTENT_HAS_BCC (UINT64_C(1) << 32)
#define CONTENT_HAS_ENVELOPE (UINT64_C(1) << 33)
#define CONTENT_HAS_MQTT (UINT64_C(1) << 34)
struct content {
    struct slice exchange;
    struct slice routing_key;
    struct slice properties;
    struct slice body;
    /* The array of the BCC header, which no consumer sees: dead letters and delayed messages go by it. */
    struct slice bcc;
    /* What only AMQP 1.0 consumers see (node/formats/amqp10/envelope.h). From level 11 on. */
    struct slice envelope;
    /* What only MQTT subscribers see (node/formats/mqtt/details.h). From level 12 on. */
    struct slice mqtt;
};
bool content_decode(struct slice bytes, struct content *c);
void content_encode(struct buf *b, const struct content *c);
void content_head_encode(struct buf *b, const struct content *c); /* all but the body */
size_t content_size(const struct content *c);

enum {
    ENQUEUE_PERSISTENT = 1,
    ENQUEUE_MARKED = 2, /* marks stand before the content */
    ENQUEUE_WHOLE = 4,  /* all of the queues take it, or none */
    ENQUEUE_MANY = 8,   /* as many queues as there are; a program of level 1 refuses it */
    /* Only in COMMAND_FORWARD, where ENQUEUE_WHOLE means that the message waits while its queue is full. */
    ENQUEUE_WAITS = 16,            /* as ENQUEUE_WHOLE, unless the queue dead-letters what it rejects */
    ENQUEUE_REPORT_DELIVERY = 128, /* The source wants FORWARD_DELIVERED. */
    /* From level 5 on */
    ENQUEUE_JUDGED = 32,    /* it has been in a queue before, so its key does not make it a duplicate */
    ENQUEUE_WITH_ACKS = 64, /* of a transaction whose acks follow: a key that its port holds unacked is free */
    /* From level 6 on, and only from a link's ordered port (link_port.h) */
    ENQUEUE_NO_DROP_HEAD = 128, /* a queue refuses it rather than drop another message for it */
    ENQUEUE_QUEUES_MAX = 4096   /* queues of one group in one command, without that flag */
};

/* A half message, or how its transaction ended; `store_count` is 1, of ENQUEUE_STORE_HALF. From level 3 on. */
enum half_verb { HALF_KEEP = 1, HALF_COMMIT, HALF_ROLLBACK, HALF_WAIT };
enum half_outcome { HALF_OPEN = 1, HALF_COMMITTED, HALF_ROLLED_BACK, HALF_GIVEN_UP, HALF_UNKNOWN, HALF_PARKED };
enum { HALF_CHECKS_DEFAULT = 15, HALF_CHECKS_MAX = 1000 };
/* An abandoned message is parked if it has this in place of a dead-letter exchange. No exchange can have the name. */
#define HALF_TO_PARKING "amq.dlq."
struct enqueue_half {
    uint8_t verb; /* 0: none of all this */
    bool tell;    /* an answer whose sender wants a message with the outcome */
    struct slice user, id;
    /* HALF_KEEP only */
    struct slice check_queue;          /* who is asked; data NULL: nobody */
    struct slice dead_letter_exchange; /* gets what nobody answered for; data NULL: it is rolled back */
    uint64_t check_after_ms;           /* above 0 */
    uint32_t checks;
};

/* Concerns a message that waits in the command's only store, which is of ENQUEUE_STORE_DELAY. From level 16 on. */
enum schedule_action {
    SCHEDULE_REPLACE = 1, /* The command's message takes the key, and the place of any message that has it. */
    SCHEDULE_CANCEL,      /* These two store nothing, and are refused if no such message waits. */
    SCHEDULE_SEND,
};
enum { SCHEDULE_KEY_BYTES_MAX = 384 /* u8 size, routing key, the publisher's key */ };
struct enqueue_schedule {
    uint8_t action;   /* 0: none */
    struct slice key; /* Empty: `serial` names the message. */
    uint64_t serial;
    struct slice rule; /* Unless it is empty, the message recurs by it (recurring.h). It needs no action. */
};

/* What a few messages bring along besides content. Slices with data NULL: not there. */
struct enqueue_marks {
    struct slice key;                    /* which message this is, for queues and exchanges that deduplicate */
    uint64_t key_ttl_ms;                 /* how long the exchange's window remembers it; 0: as long as that says */
    struct slice window;                 /* the exchange that deduplicates ... */
    uint32_t windowed;                   /* ... for the first so many of the queues ... */
    uint64_t window_size, window_ttl_ms; /* ... among so many keys, for so long (0: for ever) */
    struct slice producer; /* each queue drops a message whose sequence is not above the producer's last one */
    uint64_t sequence;
    struct slice vhost; /* of the stores */
    uint32_t store_count;
    struct slice stores; /* encoded: enqueue_store_next() */
    struct enqueue_half half;
    struct enqueue_schedule schedule;
    /* The message as an entry, for those of the queues that are logs: as it lies in a run, with what is behind it
     * (log_command.h). */
    struct slice entry;
    uint32_t originals; /* bytes at its end that are no entry */
    struct log_values values;
};

/* An exchange that keeps the message in this group, besides the queues of the command. */
enum enqueue_store_kind {
    ENQUEUE_STORE_DELAY = 1,   /* value: ms until it goes on */
    ENQUEUE_STORE_HISTORY = 2, /* value: messages kept */
    ENQUEUE_STORE_HALF = 3,    /* value: 0; enqueue_marks.half says more */
    /* From level 12 on; each is the only store of its command (mqtt.h). */
    ENQUEUE_STORE_RETAINED = 4, /* value: 0 */
    ENQUEUE_STORE_ONCE = 5,     /* value: the packet ID of a publish at QoS 2 */
};
struct enqueue_store {
    uint8_t kind;
    uint64_t value;
    struct slice exchange;
    uint64_t owner;       /* the ID of the exchange; for a half message, of its vhost. 0 if that predates level 5 */
    uint64_t exchange_id; /* if the vhost owns a delayed message: the ID of its exchange; otherwise 0 */
};
void enqueue_marks_put(struct buf *b, const struct enqueue_marks *m);
bool enqueue_marks_read(struct reader *r, struct enqueue_marks *m);
void enqueue_store_put(struct buf *stores, const struct enqueue_store *s);
bool enqueue_store_next(struct reader *r, struct enqueue_store *s); /* false: the end, or r->failed */

#define ENQUEUE_TTL_EXPIRED (UINT64_MAX - 1) /* a TTL, from level 16 on: the message has expired before it arrives */

struct command_enqueue {
    uint8_t flags;
    uint8_t priority;       /* 0 when the message has none */
    uint64_t ttl_ms;        /* UINT64_MAX: none */
    uint32_t queue_count;   /* 0 only if there are stores */
    struct slice queue_ids; /* queue_count times le64 */
    struct enqueue_marks marks;
    struct slice content;  /* encoded content */
    struct content parsed; /* the same, decoded; encoders ignore it */
};

enum settle_outcome {
    SETTLE_ACK = 0,
    SETTLE_REJECT = 1,  /* dead-letter or drop */
    SETTLE_REQUEUE = 2, /* given back */
    SETTLE_FAIL = 3,    /* given back because something went wrong; only delayed retry tells the difference */
    SETTLE_UNSEEN = 4,  /* given back by the node: the client has never seen it, so this was no delivery */
    SETTLE_RELEASE = 5, /* given back without raising its delivery count; from level 11 on */
    SETTLE_PARK = 6,    /* A link cannot deliver it. Only in COMMAND_MODIFY, from level 16 on. */
};
struct command_settle {
    uint8_t outcome;
    uint64_t first; /* dseq */
    uint64_t last;  /* dseq, inclusive; members already settled are skipped */
};

enum {
    ATTACH_EXCLUSIVE = 1,
    ATTACH_NO_ACK = 2,      /* the session acks; never times out */
    ATTACH_TIMEOUT_OWN = 4, /* timeout_ms is the consumer's own and goes before the queue's */
    ATTACH_CREDIT = 8,      /* it gets only what it has credit for (credit.h); from level 11 on */
    /* From level 12 on */
    ATTACH_TIME_LEFT = 16,    /* deliveries say when their messages expire */
    ATTACH_MQTT_SESSION = 32, /* the queue becomes that of the port's MQTT session (mqtt.h) */
    ATTACH_SINGLE_ACTIVE = 64, /* from level 16 on: while a queue has such consumers, one of them gets all messages */
};
struct command_attach {
    uint64_t queue;
    uint32_t consumer; /* chosen by the port, unique in it, > 0 */
    uint8_t flags;
    uint32_t prefetch; /* unacked messages at once; 0: no limit (the port's receive window still holds) */
    int32_t priority;
    uint64_t timeout_ms; /* of an ack: the consumer's own, or the node's default; 0: none */
    struct slice tag;
    struct slice selector; /* Empty: none. From level 13 on. */
};
struct command_detach {
    uint32_t consumer;
};
struct command_limit {
    uint32_t prefetch; /* over all consumers of the port; 0: no limit */
};
enum { DELETE_IF_UNUSED = 1, DELETE_IF_EMPTY = 2, DELETE_COUNTS_UNACKED = 4 /* only with DELETE_IF_EMPTY */ };
struct command_delete {
    uint64_t queue;
    uint8_t flags;
};

struct command_configure {
    uint64_t queue;
    struct queue_settings settings;
    uint64_t topology_index; /* that the settings come from; 0 before level 5 */
};
struct command_history {
    struct slice vhost, exchange;
    uint64_t queue;           /* BIND: where to; 0: to an exchange */
    struct slice destination; /* BIND: its name */
    uint64_t owner;           /* BIND: the ID of the exchange */
};
struct command_node_down {
    uint8_t node;
    uint32_t epoch; /* ports of the node with an epoch <= this */
};
struct command_node_silent {
    uint8_t node;
    uint32_t epoch;      /* up to this one */
    uint64_t silent_ms;  /* for so long */
    uint64_t timeout_ms; /* of queues without their own; UINT64_MAX: none */
};
struct command_dead_lettered {
    uint64_t first; /* dead-letter numbers, see EFFECT_DEAD_LETTER */
    uint64_t last;
};
struct command_dead_letter_again {
    uint64_t number;
    uint32_t after_ms;
    struct slice targets; /* le64 ids of queues; empty: by its route, as before */
};

/* Returns settings that own copies of their names; queue_settings_free() frees these. */
struct queue_settings queue_settings_copy(const struct queue_settings *s);
void queue_settings_free(struct queue_settings *s);
void queue_settings_encode(struct buf *b, const struct queue_settings *s);
bool queue_settings_decode(struct reader *r, struct queue_settings *s);

/* --- reading --- */
struct chunk {
    uint32_t size;
    uint8_t flags;
    uint32_t count;
    uint64_t port;
    uint64_t previous;
    uint64_t received;
    struct slice commands;
};
/* False when the bytes are not a whole chunk of a known version. */
bool chunk_decode(struct slice bytes, struct chunk *chunk);
bool chunk_known(struct slice bytes); /* false: of a version, or with flags, that this program does not read */
bool command_known(uint8_t type);     /* whatever machine it is for */

struct command {
    uint8_t type;
    uint64_t number;
    struct slice payload;
};
struct chunk_cursor {
    struct reader reader;
    const struct chunk *chunk;
    uint32_t read;
    bool failed;
};
void chunk_cursor_init(struct chunk_cursor *c, const struct chunk *chunk);
bool chunk_cursor_next(struct chunk_cursor *c, struct command *command); /* false: the end, or c->failed */

bool command_enqueue_decode(struct slice payload, struct command_enqueue *c);
bool command_settle_decode(struct slice payload, struct command_settle *c);
bool command_attach_decode(struct slice payload, struct command_attach *c);
bool command_detach_decode(struct slice payload, struct command_detach *c);
bool command_limit_decode(struct slice payload, struct command_limit *c);
bool command_queue_decode(struct slice payload, uint64_t *queue); /* purge, stat, claim */
enum { CLOSE_LOST = 1 /* the client has gone without a word */ };
bool command_close_lost(struct slice payload);
enum {
    GET_NO_ACK = 1, /* the session acks; only counted apart */
    GET_PAUSED = 2, /* an operator looks into a queue whose deliveries are paused */
};
bool command_get_decode(struct slice payload, uint64_t *queue, uint8_t *flags); /* the flags may be missing: 0 */
bool command_delete_decode(struct slice payload, struct command_delete *c);
bool command_configure_decode(struct slice payload, struct command_configure *c);
bool command_history_decode(struct slice payload, struct command_history *c);
bool command_node_silent_decode(struct slice payload, struct command_node_silent *c);
bool command_node_down_decode(struct slice payload, struct command_node_down *c);
bool command_dead_lettered_decode(struct slice payload, struct command_dead_lettered *c);
bool command_dead_letter_again_decode(struct slice payload, struct command_dead_letter_again *c);

/* --- writing --- */
/* A chunk under construction: append commands, then take the blob. No allocation per command. */
struct chunk_writer {
    struct buf bytes;
    uint32_t count;
    uint8_t flags;
};
void chunk_writer_begin(struct chunk_writer *w, uint64_t port, uint64_t previous, uint8_t flags);
/* One more command, whose payload of `size` bytes the caller puts behind. `number`: in a SPARSE chunk only. */
void chunk_writer_begin_command(struct chunk_writer *w, uint64_t number, uint8_t type, size_t size);
bool chunk_writer_empty(const struct chunk_writer *w);
/* Sets size, count and `received`, copies the bytes into a blob with one reference, and empties the writer. */
struct blob *chunk_writer_finish(struct chunk_writer *w, uint64_t received);
void chunk_writer_close(struct chunk_writer *w);
/* A large message is not copied: its body lies in a blob, behind CHUNK_SPACE free bytes, where everything before it goes.
 * `head`: what command_enqueue_head_encode() gave. Two commands more. False: that is too long, and nothing happened. */
enum { CHUNK_SPACE = 4096 };
bool chunk_writer_enqueue_in_place(struct chunk_writer *w, uint64_t received, struct slice head, struct blob *space);

/* Each appends one command. `number` counts only in SPARSE chunks. */
void command_enqueue_encode(struct chunk_writer *w, uint64_t number, uint8_t flags, uint8_t priority, uint64_t ttl_ms,
                            const uint64_t *queues, uint32_t queue_count, const struct content *content);
/* All but the body, which must follow. `marks`: NULL if there are none. */
void command_enqueue_head_encode(struct chunk_writer *w, uint64_t number, uint8_t flags, uint8_t priority,
                                 uint64_t ttl_ms, const uint64_t *queues, uint32_t queue_count,
                                 const struct enqueue_marks *marks, const struct content *content);
/* The same with marks; NULL: none. */
void command_enqueue_marked_encode(struct chunk_writer *w, uint64_t number, uint8_t flags, uint8_t priority,
                                   uint64_t ttl_ms, const uint64_t *queues, uint32_t queue_count,
                                   const struct enqueue_marks *marks, const struct content *content);
void command_settle_encode(struct chunk_writer *w, uint8_t outcome, uint64_t first, uint64_t last);
void command_attach_encode(struct chunk_writer *w, const struct command_attach *c);
void command_detach_encode(struct chunk_writer *w, uint32_t consumer);
void command_limit_encode(struct chunk_writer *w, uint32_t prefetch);
void command_queue_encode(struct chunk_writer *w, uint8_t type, uint64_t queue); /* purge, stat, claim */
void command_close_encode(struct chunk_writer *w, bool lost);                    /* lost: from level 2 on */
void command_get_encode(struct chunk_writer *w, uint64_t queue, uint8_t flags);
void command_delete_encode(struct chunk_writer *w, uint64_t queue, uint8_t flags);
void command_configure_encode(struct chunk_writer *w, const struct command_configure *c);
void command_empty_encode(struct chunk_writer *w, uint8_t type); /* close, receipt, nothing */
void command_history_encode(struct chunk_writer *w, uint8_t type, const struct command_history *c);
void command_node_silent_encode(struct chunk_writer *w, const struct command_node_silent *c);
void command_node_down_encode(struct chunk_writer *w, uint8_t node, uint32_t epoch);
void command_dead_lettered_encode(struct chunk_writer *w, uint64_t first, uint64_t last);
void command_dead_letter_again_encode(struct chunk_writer *w, const struct command_dead_letter_again *c);
void command_topology_encode(struct chunk_writer *w, struct slice topology_command);

#endif
