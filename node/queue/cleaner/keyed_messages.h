/* Reads the messages of a stream's batches for the cleaner, whichever protocol has published them.
 *
 * Pure; any thread. A zeroed reader is ready, and keeps its buffers from one batch to the next. A message borrows from
 * the piece and the reader, until the next one is read. */
#ifndef WARREN_NODE_QUEUE_CLEANER_KEYED_MESSAGES_H
#define WARREN_NODE_QUEUE_CLEANER_KEYED_MESSAGES_H

#include "node/formats/kafka/batch.h"
#include "node/formats/message/message_key.h"
#include "node/queue/content/log_line.h"

struct keyed_messages {
    struct run_line line;
    uint16_t attributes; /* of a Kafka batch */
    size_t plain_size;   /* the bytes of the batch's messages after decompression */
    struct kafka_records records;
    struct kafka_record record;
    struct log_line_reader entries;
    struct buf plain, content;
    struct key_digits digits;
    uint32_t left; /* messages that the batch should still have */
};

struct message_identity {
    struct slice key; /* Its data is NULL if the message has no key. */
    bool is_tombstone;
};

/* Begins a batch. Returns false if it is a sub-batch whose messages cannot be told apart. Stream clients may send any
 * bytes as a sub-batch, so that is no damage. */
bool keyed_messages_open(struct keyed_messages *r, const struct run_piece *piece, const struct run_line *line);
/* Returns false at the end, or at a malformed message. Of a Kafka record, it sets only `offset` and `record`. */
bool keyed_messages_next(struct keyed_messages *r, struct log_message *m);
/* Returns whether all messages of the batch have been read. */
bool keyed_messages_are_complete(const struct keyed_messages *r);
/* Returns the key of the current message. `header` is that of struct compaction_settings. */
struct message_identity keyed_messages_identify(struct keyed_messages *r, const struct log_message *m,
                                                struct slice header);
/* Frees the buffers. The reader can be used again. */
void keyed_messages_close(struct keyed_messages *r);

#endif
