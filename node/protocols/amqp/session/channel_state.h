/* Inside node/protocols/amqp/session only: what a channel knows, part by part. Each part belongs to the file that is named above it.
 *
 * Lifetime: all of it from channel_open() to channel_free(). */
#ifndef WARREN_NODE_SESSION_CHANNEL_STATE_H
#define WARREN_NODE_SESSION_CHANNEL_STATE_H

#include "base/buf.h"
#include "base/list.h"
#include "base/map.h"
#include "node/formats/amqp/frame.h"
#include "node/formats/message/properties.h"
#include "node/protocols/amqp/session/session.h"
#include "node/protocols/common/deliveries.h"
#include "node/protocols/common/transaction.h"
#include "node/protocols/rules/publish.h"

enum {
    SESSION_CONSUMERS_MAX = 65536,      /* of one channel */
    SESSION_CONTENT_KEPT_MAX = 1 << 20, /* bytes of a content buffer that a channel keeps for its next message */
    SESSION_DECLARES_AHEAD_MAX =
        256, /* queue.declare with no-wait of one channel, without an answer; above, the input waits */
};

/* --- channel_publish.c: content on its way in --- */

enum content_state { CONTENT_NONE, CONTENT_HEADER, CONTENT_BODY };

struct publishing {
    uint8_t state; /* enum content_state */
    bool mandatory;
    bool owned; /* the slices point into `store`; else into the input of this call */
    bool held;  /* complete, and a rule has to wait */
    bool is_expected; /* `body_size` is a part of the connection's `expected_bytes`. */
    struct slice exchange, routing_key, properties;
    uint64_t body_size;
    struct slice body; /* what is there of it */
    struct buf store;
    struct blob *large; /* the body of a large message lies in it, behind CHUNK_SPACE bytes; NULL: of no such one */
};

/* --- channel_tx.c: what waits for tx.commit --- */

struct tx {
    bool is_too_large;
    size_t bytes;
    struct transaction *open; /* NULL until tx.select. It holds struct outgoing_copy and struct unacked_entry. */
};

/* --- channel_consumers.c, channel_question.c --- */

struct consumer {
    uint32_t id;
    uint32_t group;
    uint64_t queue;
    bool no_ack;
    bool announced;      /* consume-ok was sent, or must not be */
    bool identify;       /* x-message-identity: messages without a key for deduplication get one */
    char cluster_id[13]; /* for those keys; "": it is not known yet (channel_deliver.c) */
    bool old_queue;      /* Its queue is older than that ID. */
    bool detaching;      /* basic.cancel is on its way */
    bool exclusive;
    uint16_t prefetch;
    uint16_t counts;          /* counts_queue() */
    struct log_consumer *log; /* it reads a log (channel_log.c); else NULL */
    struct slice arguments;   /* owned; for listings */
    uint8_t tag_size;
    uint8_t tag[];
};

enum question_kind {
    QUESTION_NONE,
    QUESTION_REFRESH,       /* then the held method or publish is run again */
    QUESTION_OUTSIDE,       /* the same, when an HTTP server has said what it thinks */
    QUESTION_QUEUE_DECLARE, /* change or stat */
    QUESTION_STREAM_END,    /* a link's passive declare with AMQP_LINK_STREAM_END */
    QUESTION_LAST_BATCH,    /* the same with AMQP_LINK_LAST_BATCH */
    QUESTION_QUEUE_DELETE,
    QUESTION_QUEUE_PURGE,
    QUESTION_CHANGE, /* exchange methods and bindings: the answer is the method's -ok */
    QUESTION_ATTACH,
    QUESTION_DETACH,
    QUESTION_GET,
    QUESTION_REPLY_QUEUE, /* the queue behind direct reply-to, before its consumer is attached */
    QUESTION_TX_COMMIT,   /* no question to the broker: channel_tx_continue() ends it */
};

/* What the channel waits for; one at a time. */
struct question {
    uint64_t link_offset; /* AMQP_LINK_OFFSET of QUESTION_STREAM_END */
    uint8_t kind;
    bool no_wait;
    bool no_ack;       /* get */
    bool delivered;    /* get: the message came */
    unsigned method;   /* amqp_method_number of the asker */
    uint32_t consumer; /* attach, detach */
    uint64_t queue;
    struct buf name;  /* of the queue or exchange, for the answer */
    struct buf held;  /* refresh: the method's payload */
    struct buf after; /* queue delete: frames that follow the answer */
};

enum channel_state { CHANNEL_OPEN, CHANNEL_CLOSING };

struct channel {
    struct amqp_session *session;
    struct backend_channel *backend; /* NULL once it was closed there */
    uint16_t number;
    uint8_t state;     /* enum channel_state */
    bool parting;      /* CLOSING, and the client is told when that has led to all that it leads to */
    bool dirty;        /* in session->dirty */
    uint16_t prefetch; /* of new consumers */
    uint16_t global_prefetch;
    uint16_t declares_ahead; /* channel_queue.c */
    uint32_t next_consumer;
    struct session_stats stats;
    bool limited;     /* basic.qos global is in force */
    uint32_t counted; /* unacked messages of consumers */
    struct list held; /* what came beyond it; oldest first */
    struct counts counts;
    struct list dirty_link;
    uint64_t next_delivery_tag;
    struct map_u64 consumers;     /* by id */
    struct map_str consumer_tags; /* the same, by tag */
    struct consumer *last_consumer;
    struct deliveries deliveries;
    uint64_t forgotten_tag; /* Deliveries up to it may have been dropped by channel_acks_forget_abandoned(). */
    struct publisher publisher;
    struct tx tx;
    struct publishing publishing;
    struct question question;
    struct buf last_queue;   /* the last one declared, for empty names */
    uint32_t log_consumers;
    struct list log_places;  /* of those with a name */
    uint32_t reply_consumer; /* the consumer of direct reply-to; 0: none */
    struct buf reply_queue;  /* its queue's name */
    struct buf last_word;    /* parting: the frame that tells the client; empty: close-ok */
    uint64_t parting_until_ms;
};

#endif
