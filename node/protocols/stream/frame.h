/* Frames of the stream protocol: every command from one table, both ways.
 *
 *     be32 size of what follows | be16 key, bit 15 set in answers | be16 version | fields
 *
 * Pure; any thread; no allocation while reading. What is read borrows from the bytes it came from.
 * Source: RabbitMQ's PROTOCOL.adoc of its stream plugin. */
#ifndef WARREN_NODE_STREAM_FRAME_H
#define WARREN_NODE_STREAM_FRAME_H

#include "base/buf.h"
#include "base/reader.h"

enum stream_key {
    STREAM_DECLARE_PUBLISHER = 1,
    STREAM_PUBLISH,
    STREAM_PUBLISH_CONFIRM,
    STREAM_PUBLISH_ERROR,
    STREAM_QUERY_PUBLISHER_SEQUENCE,
    STREAM_DELETE_PUBLISHER,
    STREAM_SUBSCRIBE,
    STREAM_DELIVER,
    STREAM_CREDIT,
    STREAM_STORE_OFFSET,
    STREAM_QUERY_OFFSET,
    STREAM_UNSUBSCRIBE,
    STREAM_CREATE,
    STREAM_DELETE,
    STREAM_METADATA,
    STREAM_METADATA_UPDATE,
    STREAM_PEER_PROPERTIES,
    STREAM_SASL_HANDSHAKE,
    STREAM_SASL_AUTHENTICATE,
    STREAM_TUNE,
    STREAM_OPEN,
    STREAM_CLOSE,
    STREAM_HEARTBEAT,
    STREAM_ROUTE,
    STREAM_PARTITIONS,
    STREAM_CONSUMER_UPDATE,
    STREAM_EXCHANGE_COMMAND_VERSIONS,
    STREAM_STATS,
    STREAM_CREATE_SUPER_STREAM,
    STREAM_DELETE_SUPER_STREAM,
    STREAM_RESOLVE_OFFSET_SPEC,
    STREAM_KEY_MAX = STREAM_RESOLVE_OFFSET_SPEC
};

enum stream_code {
    STREAM_OK = 1,
    STREAM_DOES_NOT_EXIST,
    STREAM_SUBSCRIPTION_EXISTS,
    STREAM_SUBSCRIPTION_DOES_NOT_EXIST,
    STREAM_EXISTS,
    STREAM_NOT_AVAILABLE,
    STREAM_MECHANISM_NOT_SUPPORTED,
    STREAM_AUTHENTICATION_FAILURE,
    STREAM_SASL_ERROR,
    STREAM_SASL_CHALLENGE,
    STREAM_LOOPBACK_ONLY,
    STREAM_VHOST_ACCESS_FAILURE,
    STREAM_UNKNOWN_FRAME,
    STREAM_FRAME_TOO_LARGE,
    STREAM_INTERNAL_ERROR,
    STREAM_ACCESS_REFUSED,
    STREAM_PRECONDITION_FAILED,
    STREAM_PUBLISHER_DOES_NOT_EXIST,
    STREAM_NO_OFFSET,
    STREAM_MECHANISM_CANNOT_CHANGE,
    STREAM_USER_CANNOT_CHANGE,
};

enum stream_offset_type {
    STREAM_OFFSET_NONE, /* in an answer to ConsumerUpdate only */
    STREAM_OFFSET_FIRST,
    STREAM_OFFSET_LAST,
    STREAM_OFFSET_NEXT,
    STREAM_OFFSET_AT,  /* value: the offset */
    STREAM_OFFSET_TIME /* value: ms since 1970, signed */
};
struct stream_offset {
    uint16_t type; /* enum stream_offset_type, checked */
    uint64_t value;
};

/* Its items are walked with stream_item_next(). */
struct stream_list {
    uint32_t count;
    struct slice items;
};

/* One command with all that any of them has; the table in frame_table.c says which fields are whose. */
struct stream_frame {
    uint16_t key;
    uint16_t version; /* 0 when put: 1 */
    bool answer;
    uint32_t correlation;
    uint16_t code; /* enum stream_code; also why a connection closes */

    uint8_t id; /* of a publisher or a subscription */
    uint8_t active;
    uint16_t credit;
    uint32_t frame_max, heartbeat_s;
    uint64_t number;     /* an offset, a publishing id, Deliver's committed chunk */
    struct slice stream; /* or a super stream */
    struct slice text;   /* reference, routing key, vhost, mechanism or reason */
    struct slice bytes;  /* SASL response; in Publish the messages (message.h), in Deliver the chunk (chunk.h) */
    uint32_t count;      /* Publish: of messages */
    struct stream_offset offset;
    struct stream_list list;       /* what the command is about: names, ids, versions, figures, brokers */
    struct stream_list more;       /* Metadata's streams; CreateSuperStream's binding keys */
    struct stream_list properties; /* pairs of texts */
};

enum stream_parse {
    STREAM_PARSE_MORE, /* not whole yet */
    STREAM_PARSE_DONE,
    STREAM_PARSE_TOO_LARGE, /* code 14: more than frame_max; known from the size alone */
    STREAM_PARSE_BAD_SIZE,  /* no frame is that short: the bytes are not of this protocol */
    STREAM_PARSE_UNKNOWN,   /* code 13: this key, version or direction is nobody's */
    STREAM_PARSE_BAD_FIELDS /* code 13: the fields are cut off, or something is left over */
};

/* Cuts the frame at the front of `input`: `size` is that of all of it. frame_max 0: no limit. */
enum stream_parse stream_frame_cut(struct slice input, uint32_t frame_max, size_t *size);
/* A frame as cut, its size first. On the last three outcomes key, version, answer and, where there is one, correlation
 * are set. */
enum stream_parse stream_frame_read(struct slice frame, struct stream_frame *f);

/* Appends a frame. An answer whose code is not OK has no fields behind it, except for the few commands that always have
 * them. */
void stream_frame_put(struct buf *b, const struct stream_frame *f);
const char *stream_key_name(uint16_t key); /* "declare_publisher"; "unknown" */
/* The highest version of the command that we take (or, of Deliver, send). */
uint16_t stream_key_version(uint16_t key);

/* --- items of lists --- */

struct stream_item {
    struct slice text;       /* a name; a pair's key; a broker's host */
    struct slice value;      /* a pair's value */
    uint64_t number;         /* a publishing id; a figure; a broker's port; a version's lowest */
    uint16_t key;            /* a command's key; a broker's reference; a stream's leader */
    uint16_t code;           /* of an error or a stream; a version's highest */
    struct stream_list refs; /* of a stream's replicas */
};

/* What the items of a list consist of. */
enum stream_shape {
    STREAM_TEXTS,    /* text */
    STREAM_PAIRS,    /* text, value */
    STREAM_NUMBERS,  /* number */
    STREAM_FAILURES, /* number, code */
    STREAM_VERSIONS, /* key, number (lowest), code (highest) */
    STREAM_FIGURES,  /* text, number */
    STREAM_BROKERS,  /* key, text, number */
    STREAM_STREAMS,  /* text, code, key, refs */
    STREAM_REFS,     /* key */
};
/* struct reader r = reader_of(list.items); while (stream_item_next(&r, shape, &item)) ... False: the end, or r.failed. */
bool stream_item_next(struct reader *r, enum stream_shape shape, struct stream_item *item);
void stream_item_put(struct buf *b, enum stream_shape shape, const struct stream_item *item);
/* The value of the last pair with this key; false: there is none. */
bool stream_pair_find(const struct stream_list *pairs, const char *key, struct slice *value);

#endif
