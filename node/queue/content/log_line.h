/* The messages in a line of a log (replication/store/run.h) as AMQP 0-9-1 has them, whoever published them: for its readers,
 * and for copies that go into queues.
 *
 *     log_line_open(&l, &piece, &line);
 *     while (log_line_next(&l, &m)) log_message_read(&m, log, &scratch, &content);
 *     log_line_close(&l);
 *
 * Pure; any thread. A message borrows from the piece and the reader, and is valid until the next one is read. */
#ifndef WARREN_NODE_PROTOCOL_LOG_LINE_H
#define WARREN_NODE_PROTOCOL_LOG_LINE_H

#include "node/queue/machine/command.h"
#include "replication/store/run.h"

struct log_line_reader {
    struct reader entries, packed, originals; /* what is left of the line, and of a packed entry in it */
    uint32_t place;                           /* of the next entry in the line */
    uint32_t original;                        /* the place whose properties come next in `originals` */
    bool contents;                            /* it has contents of AMQP 0-9-1: an ordinary queue kept them */
    uint64_t offset;                          /* of the next message */
    bool has_skipped;                         /* It has passed a sub-batch that cannot be read. */
    struct buf plain;                         /* The decompressed sub-batch or Kafka batch. */
    struct log_line_records *records;         /* NULL unless the line is a Kafka batch. */
};

struct log_message {
    uint64_t offset;
    struct slice bytes;
    struct slice original; /* properties as they were; data NULL: as the message has them */
    bool is_content;       /* `bytes` are an encoded content */
    /* The Kafka record from which `bytes` were made, or NULL. */
    const struct kafka_record *record;
};

void log_line_open(struct log_line_reader *l, const struct run_piece *piece, const struct run_line *line);
/* Frees the reader's memory. The reader may be zeroed or closed already. */
void log_line_close(struct log_line_reader *l);
/* In a Kafka batch, continues at `offset` without converting earlier records. It goes back no further than to the last
 * message that was returned. Has no effect on other lines. */
void log_line_seek_record(struct log_line_reader *l, uint64_t offset);
/* False: the line is over. A sub-batch that is malformed, has a private compression format or exceeds
 * KAFKA_BATCH_PLAIN_MAX leaves a gap in the offsets, which the caller must report. Compaction leaves gaps too. */
bool log_line_next(struct log_line_reader *l, struct log_message *m);
/* `log`: its name, which is the routing key of messages that say none, as they came by the stream protocol. `scratch` is
 * cleared if it is needed; `c` borrows from it, too. */
void log_message_read(const struct log_message *m, struct slice log, struct buf *scratch, struct content *c);

#endif
