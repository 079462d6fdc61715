/* The data of the operations of COMMAND_KAFKA_GROUP that concern transactions, and their replies (decision 0067,
 * docs/internals/formats/kafka-transactions.md). From feature level 15 on.
 *
 * The coordinator of a transactional ID is the topology_home_group() of its vhost and name. It gives each transaction a
 * serial number, and decides its outcome. Every Raft group with one of its partitions or consumer groups has a share of it.
 *
 * Pure; any thread. Decoded slices borrow from the bytes that were read. */
#ifndef WARREN_NODE_QUEUE_KAFKA_TRANSACTION_COMMAND_H
#define WARREN_NODE_QUEUE_KAFKA_TRANSACTION_COMMAND_H

#include "node/formats/kafka/transaction_messages.h"
#include "node/queue/machine/kafka_group_command.h"

/* The bounds are replicated behaviour. */
enum {
    KAFKA_TRANSACTIONAL_ID_MAX = 255,
    KAFKA_TRANSACTION_TIMEOUT_MAX_MS = 24 * 3600 * 1000,
    KAFKA_TRANSACTION_PARTS_MAX = 65536,
    KAFKA_TRANSACTIONAL_ID_EXPIRY_MS = 7 * 24 * 3600 * 1000,
    STREAM_OPEN_TRANSACTIONS_MAX = 16384,
    STREAM_ABORTED_TRANSACTIONS_MAX = 1 << 20, /* whose records neither retention nor compaction has removed */
};

/* These take the place of Kafka's error code. */
enum {
    KAFKA_TRANSACTION_FORGOTTEN = 254, /* The transaction may have been committed or aborted. */
    KAFKA_TRANSACTION_OUTDATED = 255,  /* The step was based on an outdated state, which the reply's summary corrects. */
};

enum kafka_transaction_state {
    KAFKA_TRANSACTION_NONE,
    KAFKA_TRANSACTION_OPEN,
    KAFKA_TRANSACTION_COMMITTED,
    KAFKA_TRANSACTION_ABORTED,
    KAFKA_TRANSACTION_FENCED, /* It was aborted without its producer's request. */
    KAFKA_TRANSACTION_STATES
};

enum kafka_step_flag {
    KAFKA_STEP_HAS_OWN_EPOCH = 1, /* The producer gets a new epoch with each transaction, so `serial` is not checked. */
    KAFKA_STEP_ONLY_VERIFIES = 2, /* An addition succeeds only if the open transaction has all its parts already. */
    KAFKA_STEP_OF_VERSION_1_3 = 4, /* It may resume after a timeout, and may get KAFKA_TRANSACTION_FORGOTTEN. */
};

struct kafka_transaction_step {
    uint8_t flags;   /* enum kafka_step_flag */
    uint8_t outcome; /* Of an end: enum kafka_transaction_state. */
    struct kafka_transactional_producer producer;
    /* The transaction that is meant. For an initialisation, it is the number of earlier ones. A command can be delayed for
     * any time, and this keeps it from taking effect after the producer has moved on. */
    uint64_t serial;
    uint64_t spare_producer; /* a random producer ID, in case a new one is needed */
    uint32_t timeout_ms;     /* of an initialisation */
    uint32_t coordinator;    /* for a share */
    struct slice items;      /* struct kafka_transaction_part, or struct kafka_group_offset for KAFKA_GROUP_OP_SHARE_OFFSETS */
};

/* A partition of a transaction. The stream 0 stands for the consumer groups of the Raft group. */
struct kafka_transaction_part {
    uint64_t group, stream;
};

/* What a coordinator knows of a transactional ID. */
struct kafka_transaction_summary {
    struct kafka_transactional_producer producer;
    uint8_t state;       /* of the present instance's last transaction */
    uint8_t outcome;     /* of the transaction `serial`, if it has ended and that is known */
    uint64_t serial;     /* of the last transaction */
    uint64_t instance;   /* the number of initialisations */
    uint64_t ended_by;   /* With an outcome: the producer ID of that transaction. */
    uint64_t timeout_ms; /* of each transaction */
    uint64_t start_ms;   /* the wall time at which the last one began */
    uint64_t age_ms;     /* since then */
    struct slice parts;  /* Only a description has all. The reply to a change has one for each Raft group. */
};

/* These append one item. */
void kafka_transaction_step_put(struct buf *b, const struct kafka_transaction_step *step);
void kafka_transaction_part_put(struct buf *b, struct kafka_transaction_part part);
void kafka_transaction_summary_put(struct buf *b, const struct kafka_transaction_summary *summary);
void kafka_active_producer_put(struct buf *b, const struct kafka_active_producer *producer);

/* Returns false if the data of the operation is malformed, or beyond a bound. */
bool kafka_transaction_step_decode(uint8_t op, struct slice data, struct kafka_transaction_step *step);
/* These read one item. They return false at the end, and if `r` fails. */
bool kafka_transaction_part_next(struct reader *r, struct kafka_transaction_part *part);
bool kafka_transaction_summary_next(struct reader *r, struct kafka_transaction_summary *summary);
bool kafka_active_producer_next(struct reader *r, struct kafka_active_producer *producer);

/* Returns Kafka's name of a state, such as "Ongoing". */
const char *kafka_transaction_state_name(uint8_t state);

#endif
