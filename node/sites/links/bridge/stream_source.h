/* What a shovel knows about a source that may be a stream.
 *
 * A stream keeps no position for a consumer, and its length is no backlog. The shovel therefore follows the offsets
 * itself, and names the next one whenever it consumes again.
 *
 * Pure. Thread: its bridge's. Lifetime: a zeroed struct, which needs no cleanup. */
#ifndef WARREN_NODE_LINKS_BRIDGE_STREAM_SOURCE_H
#define WARREN_NODE_LINKS_BRIDGE_STREAM_SOURCE_H

#include "base/buf.h"
#include "node/queue/machine/offset_gaps.h"

enum stream_kind {
    STREAM_NO, /* an ordinary queue */
    STREAM_UNKNOWN,
    /* Deliveries have x-stream-offset. So do messages in an ordinary queue that were once copied from a stream. */
    STREAM_LIKELY,
    STREAM_CERTAIN, /* The consumer's arguments or the broker say so. */
};

struct client_event;

/* Identifies a message of a stream. If the source later has another message there, it has gone back in time. */
struct stream_fingerprint {
    uint64_t next_offset; /* the message's offset plus one; 0: there is none */
    uint64_t hash;
};

enum stream_delivery {
    STREAM_DELIVERY_NEW,
    STREAM_DELIVERY_REPEATED, /* It was requested only to compare it with the fingerprint. */
    STREAM_DELIVERY_DIVERGED, /* The source has another history than the one that the link has read. */
};

struct stream_source {
    uint8_t kind;          /* enum stream_kind */
    bool replays;          /* It is an ordinary queue that is read with x-replay-from. */
    bool named;            /* The broker stores the position (x-stream-reference). */
    bool filtered;         /* The consumer does not get every message. */
    bool starts_next;      /* The arguments ask for new messages only. */
    bool is_compacted;     /* The source has said so. */
    bool starts_at_offset; /* They ask for the offset `start`. */
    bool starts_last;      /* They ask for the last batch. */
    bool deleted;          /* The history that the link has read is gone, so the next connection begins at 0. */
    bool has_next, has_end;
    uint64_t start;
    struct offset_gap gaps; /* all between `gaps_from` and `end`, joined into one */
    uint64_t gaps_from;
    int64_t age_ms;   /* The arguments ask for messages up to this age; otherwise 0. */
    int64_t began_ms; /* The age counts back from this time, at which the shovel was first started. */
    uint64_t next;    /* the offset after the last delivery that the link has taken */
    uint64_t end;     /* the offset of the next message that is published to the stream */
    uint64_t id;      /* of the stream at a Warren broker; 0: unknown */
    uint64_t fork_id; /* of the history that `next` belongs to (node/queue/machine/fork_point.h) */
    uint64_t restart_id; /* likewise, of the restart point; 0: unknown */
    struct stream_fingerprint newest; /* of the message with the highest offset that the link has taken */
    bool has_delivered;               /* on the present connection */
    uint64_t delivered_end;           /* If so: the offset after the last delivery, even if the link did not take it. */
};

/* Starts with what the shovel's consumer arguments say. */
void stream_source_init(struct stream_source *s, struct slice arguments);
/* Records that the source is an ordinary queue, unless the arguments say otherwise. */
void stream_source_rule_out(struct stream_source *s);
/* Takes the queue name in the reply to AMQP_LINK_STREAM_END (node/formats/amqp/link_extension.h). */
void stream_source_looked(struct stream_source *s, struct slice reply);
/* Returns a delivery's fingerprint, which is zero if it has no offset. It is meaningless if the delivery's blocks are
 * unreadable afterwards. */
struct stream_fingerprint stream_source_fingerprint(const struct stream_source *s, const struct client_event *e);
struct stream_fingerprint stream_source_fingerprint_amqp10(const struct stream_source *s, const struct client_event *e);
/* Returns the offset to consume from, given `has_next`. On a new connection it includes the newest message taken. */
uint64_t stream_source_start(const struct stream_source *s);
/* Compares a delivery with what the link has read before. Call it once for each delivery. */
enum stream_delivery stream_source_check(struct stream_source *s, struct stream_fingerprint delivered);
/* Continues at `next` from now on. */
void stream_source_advance(struct stream_source *s, uint64_t next);
/* Appends `arguments` to `b`, with the offset to continue at if there is one. Otherwise an age grows with the time
 * since the first start, so that a disconnected shovel skips nothing. */
void stream_source_put_arguments(const struct stream_source *s, struct buf *b, struct slice arguments, uint64_t now_ms);

#endif
