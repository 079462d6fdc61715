/* Converts between Kafka's records and the messages of the other protocols (docs/reference/kafka.md has the mapping).
 * A stream stores what was published, so the conversion happens when it is read. Pure; any thread. */
#ifndef WARREN_NODE_PROTOCOL_KAFKA_CONVERT_H
#define WARREN_NODE_PROTOCOL_KAFKA_CONVERT_H

#include "node/formats/kafka/batch.h"
#include "replication/store/run.h"
#include "router/kafka_topic.h"

#define KAFKA_HEADER_TOMBSTONE "x-kafka-tombstone"
#define KAFKA_HEADER_OMITTED "x-kafka-omitted-headers" /* How many headers could not be converted. */
#define KAFKA_HEADER_UNREADABLE "x-kafka-unreadable"

/* Appends `record` as an AMQP 1.0 message, which is the form of a stream's other messages. */
void kafka_record_put_message(struct buf *out, const struct kafka_record *record);

/* Appends the messages of any `line` as whole record batches. Only compaction leaves gaps in the offsets. A Kafka batch
 * is copied. Other messages are converted from `from_offset` on, and get the line's time. Appends nothing if compaction
 * has removed all messages from that offset on. */
void kafka_put_line(struct buf *out, const struct run_piece *piece, const struct run_line *line, uint64_t from_offset);

#endif
