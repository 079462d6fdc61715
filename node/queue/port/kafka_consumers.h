/* Counts the Kafka consumers of each stream in the whole cluster, for listings, declarations and `if-unused`.
 *
 * No Raft group knows that number. A connection that fetches changes no replicated state, and the members of a consumer
 * group are stored elsewhere than their streams. So each shard reports its fetching connections to all shards, and the
 * leader of each Raft group reports the partitions that are assigned to its members. Most consumers are in both
 * reports, so the higher count applies. It is a moment old, like the counts of connections.
 *
 * The readers of other protocols change no replicated state either. They are reported in the same way, but only for `if-unused`.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_KAFKA_CONSUMERS_H
#define WARREN_NODE_QUEUE_PORT_KAFKA_CONSUMERS_H

#include "node/queue/mail/post.h"

struct queue_machine;

/* Returns the number of the stream's Kafka consumers. It is 0 for other queues. */
uint64_t kafka_consumers_of_stream(const struct broker *b, uint64_t stream);

/* Returns whether a consumer of any protocol reads the stream, or the copies that a queue keeps for replay. */
bool stream_has_consumers(const struct broker *b, uint64_t stream);

/* Returns the sum over the streams whose Raft groups this shard leads. */
uint64_t kafka_consumers_of_led_streams(const struct broker *b);

/* Reports when that is due. `machine_of` returns NULL for a group that is not on this shard. */
void kafka_consumers_turn(struct broker *b, struct queue_machine *(*machine_of)(struct broker *b, uint32_t group));

/* Takes a MAIL_KAFKA_CONSUMERS. Borrows `m`. */
void kafka_consumers_heard(struct broker *b, const struct mail *m, bool from_sibling);

/* Repeats the reports, which a node that has just connected may lack. */
void kafka_consumers_node_up(struct broker *b);

/* The node's process has exited. Its connections count for a little longer, while their clients reconnect. */
void kafka_consumers_node_dead(struct broker *b, uint8_t node);

void kafka_consumers_open(struct broker *b);
void kafka_consumers_close(struct broker *b);

#endif
