/* Reads a stream for a consumer of any protocol. A reader holds one range of the stream's batches, skips what lies before
 * its position or fails its filter, and requests the next range when that one is used up.
 *
 * Thread: the session's. Lifetime: a zeroed struct .. stream_reader_close(), after which it may be opened again. */
#ifndef WARREN_NODE_PROTOCOL_STREAM_READER_H
#define WARREN_NODE_PROTOCOL_STREAM_READER_H

#include "node/protocols/common/log_filter.h"
#include "node/protocols/common/queue_browser.h"
#include "node/protocols/rules/publish.h"
#include "node/queue/content/log_line.h"

struct stream_reader {
    const struct publisher *publisher; /* It has the channel. */
    struct queue_browser *browser;     /* Set by an owner that reads a queue through it, in place of a stream. */
    struct log_filter filter;          /* Set by the owner, which keeps the bytes that it borrows. */
    struct run_piece range;            /* It holds a reference. Without lines, there is none. */
    struct log_line_reader batch;
    struct buf content, headers;    /* Scratch space. */
    uint64_t offset, not_before_ms; /* Earlier messages are skipped. */
    uint32_t id, next_batch;
    bool has_begun, has_requested, is_in_batch;
    bool has_stopped; /* It has reached a sub-batch that it cannot read, and returns no more messages. */
};

/* The error that the owner reports when the reader has stopped. It takes the offsets of STREAM_READER_UNREADABLE_ARG(). */
#define STREAM_READER_UNREADABLE \
    "the messages at offsets %llu to %llu cannot be decompressed; read them with a stream protocol client, or start after them"
#define STREAM_READER_UNREADABLE_ARG(r) (unsigned long long)(r)->offset, (unsigned long long)(r)->batch.offset - 1

/* Refuses a consumer that has no credit of its own, unless prefetch and acknowledgements limit it. Never waits. */
enum rule_result stream_reader_check_prefetch(const struct principal *p, struct slice stream, uint32_t prefetch,
                                              bool no_ack, struct refusal *refusal);
/* Asks the backend for the starting position. `position.bytes` may be 0. Pass the reply to stream_reader_begin(). */
void stream_reader_open(struct stream_reader *r, const struct publisher *publisher, struct backend_reader position);
void stream_reader_begin(struct stream_reader *r, const struct backend_reply *reply);
/* Takes the range from session_piece(). */
void stream_reader_receive(struct stream_reader *r, struct part range);
/* Frees the range early. If it had unread messages, it sets `*offset` to where the next range has to begin. */
void stream_reader_drop_range(struct stream_reader *r, uint64_t *offset);
/* Frees the reader's memory. The owner calls the backend's read_end(), unless the channel closes. */
void stream_reader_close(struct stream_reader *r);

/* Returns the next message that passes the filter, or false if the reader has to wait for a range. Fills `content` unless
 * that is NULL. `stream` is the stream's name. The results are valid until the next call. */
bool stream_reader_next(struct stream_reader *r, struct slice stream, struct log_message *m, struct content *content);

/* --- Instead of stream_reader_next(), for a protocol that delivers whole batches --- */

/* Returns the range's first batch that has wanted messages from `r->offset` on, or false. The caller raises the offset. */
bool stream_reader_peek(struct stream_reader *r, struct run_line *batch);
/* If that `batch` is Kafka's, returns its first message from `r->offset` on, or false. The caller raises the offset. */
bool stream_reader_peek_record(struct stream_reader *r, const struct run_line *batch, struct log_message *m);
/* Frees the range if it is used up, and with `wants_more` requests the next. Returns true if there is a range. */
bool stream_reader_refill(struct stream_reader *r, bool wants_more);

#endif
