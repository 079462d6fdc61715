/* The steps that all requests about transactions take: check the permission on the transactional ID, send one command to its
 * coordinator, and tell the Raft groups that have a share (decision 0067). A connection has one such call at a time.
 *
 *     struct kafka_transaction_call *call = kafka_transaction_begin(s, op, &producer);
 *     ... kafka_transaction_run(s) until it returns KAFKA_DONE; then read call->error.
 *
 * Thread: the session's shard. */
#ifndef WARREN_NODE_KAFKA_SESSION_TRANSACTION_H
#define WARREN_NODE_KAFKA_SESSION_TRANSACTION_H

#include "node/protocols/kafka/session/session_internal.h"
#include "node/queue/machine/kafka_transaction_command.h"
#include "router/members.h"

struct kafka_transaction_call {
    uint8_t op;          /* enum kafka_group_op */
    uint32_t raft_group; /* 0: the coordinator. A call to another Raft group checks no permission. */
    struct kafka_transaction_step step;
    struct buf parts; /* become the step's items */

    int16_t error;       /* Once it is set, the call does nothing more. */
    struct reader reply; /* It is valid until the next call begins, and so is the summary. */
    bool has_summary;
    struct kafka_transaction_summary summary; /* of a change */
};

/* Returns the connection's call, which must have begun. */
struct kafka_transaction_call *kafka_transaction_call(const struct kafka_session *s);
/* Begins a call, and copies the transactional ID. */
struct kafka_transaction_call *kafka_transaction_begin(struct kafka_session *s, enum kafka_group_op op,
                                                       const struct kafka_transactional_producer *producer);
/* Adds a partition to the call. A stream of 0 stands for the Raft group's consumer groups. */
void kafka_transaction_add(struct kafka_session *s, uint32_t raft_group, uint64_t stream);
/* Returns KAFKA_DONE when the call has ended, and otherwise what the handler returns. */
enum kafka_progress kafka_transaction_run(struct kafka_session *s);
/* Returns the step with which a share takes part in the transaction that the call has just added to. */
struct kafka_transaction_step kafka_transaction_share_step(struct kafka_session *s);
/* Returns whether this connection has added the stream to the transaction of a producer with its own epoch. */
bool kafka_transaction_has_added(const struct kafka_session *s, const struct kafka_transactional_producer *producer,
                                 uint64_t stream);

/* Checks a transactional ID, and the write permission on a queue of that name. Sets `error` unless it waits. */
enum rule_result kafka_transaction_authorize(struct kafka_session *s, struct slice id, int16_t *error);

/* transaction_requests.c */
kafka_handler kafka_init_transactions, kafka_add_partitions_to_txn, kafka_add_offsets_to_txn, kafka_end_txn;
/* It begins zeroed. */
struct kafka_produce_preparation {
    uint32_t step, topic, partition;
    int16_t error; /* for all partitions */
};
/* Call it until it returns KAFKA_DONE before a Produce request with a transactional ID stores a batch. It checks the
 * permission on the ID, and adds the partitions if the producer leaves that to the broker. */
enum kafka_progress kafka_transaction_prepare_produce(struct kafka_session *s, const struct kafka_request *r,
                                                      struct kafka_produce_preparation *p);

/* transaction_admin.c */
kafka_handler kafka_describe_transactions, kafka_list_transactions, kafka_describe_producers;

#endif
