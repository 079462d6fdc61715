/* The messages in a line of a log (replication/store/run.h) as AMQP 0-9-1 has them, whoever published them: for its readers,
 * and for copies that go into queues.
 *
 *     log_line_open(&l, &piece, &line);
 *     while (log_line_next(&l, &m)) log_message_read(&m, log, &scratch, &content);
 *
 * Pure; any thread. All of it borrows from the piece. */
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
};

struct log_message {
    uint64_t offset;
    struct slice bytes;
    struct slice original; /* properties as they were; data NULL: as the message has them */
    bool is_content;       /* `bytes` are an encoded content */
};

void log_line_open(struct log_line_reader *l, const struct run_piece *piece, const struct run_line *line);
/* False: the line is over. Compressed messages are left out, as by RabbitMQ: a gap in the offsets. */
bool log_line_next(struct log_line_reader *l, struct log_message *m);
/* `log`: its name, which is the routing key of messages that say none, as they came by the stream protocol. `scratch` is
 * cleared if it is needed; `c` borrows from it, too. */
void log_message_read(const struct log_message *m, struct slice log, struct buf *scratch, struct content *c);

#endif
