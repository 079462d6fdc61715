/* The commands of transactions (docs/internals/transactions.md). Decoded slices borrow from the payload. Pure; any
 * thread. */
#ifndef WARREN_NODE_QUEUE_TRANSACTION_COMMAND_H
#define WARREN_NODE_QUEUE_TRANSACTION_COMMAND_H

#include "node/queue/machine/command.h"

/* Messages, counted once for each queue. Raft groups need memory for each, and apply them in one entry. A session refuses
 * a larger commit. */
enum { TRANSACTION_ATOMIC_ENTRIES = 1 << 20 };

/* Outcomes that may wait in the control lane of one participant. All replicas must agree on it. */
enum { CONTROL_BACKLOG_MAX = 1 << 17 };

/* --- COMMAND_TRANSACTION, from level 14 on --- */

enum transaction_op {
    /* From a port. TRANSACTION_OP_PREPARE and TRANSACTION_OP_DECIDE are refused if the group cannot commit. */
    TRANSACTION_OP_HOLD = 1, /* The port's next publishes, settlements and stored offsets belong to its transaction. */
    TRANSACTION_OP_PASS,     /* The next ones take effect at once again. The four below imply this. */
    TRANSACTION_OP_PREPARE,  /* The group promises to commit if the coordinator does. */
    TRANSACTION_OP_DECIDE,   /* The group is the coordinator, and commits or aborts now. */
    /* From a port, or from the coordinator in a control lane (forward_command.h). */
    TRANSACTION_OP_COMMIT,
    TRANSACTION_OP_ABORT,
    /* From a participant in a control lane: it has lost the port, and asks for the outcome. */
    TRANSACTION_OP_CHECK,
    /* From the system: all held messages are stored, and all held settlements are dropped. */
    TRANSACTION_OP_SALVAGE,
    /* From level 15 on, and only in control lanes: the outcomes and the check of one of Kafka's transactions
     * (kafka_transaction_command.h). The ID is the producer's. */
    TRANSACTION_OP_KAFKA_COMMIT,
    TRANSACTION_OP_KAFKA_ABORT,
    TRANSACTION_OP_KAFKA_FENCE,
    TRANSACTION_OP_KAFKA_CHECK,
    /* From a port that has not asked for the decision yet, from level 15 on: a prepared share becomes open again. */
    TRANSACTION_OP_REOPEN,
};

struct command_transaction {
    uint8_t op;
    uint64_t id;         /* A random number. It is 0 if only one group is involved. */
    uint64_t port;       /* PREPARE and CHECK: the channel's port at the coordinator */
    struct slice groups; /* le32 each. PREPARE: the coordinator. DECIDE: the participants. */
    uint64_t serial;     /* of Kafka's transaction, which has no port */
};

/* These append the command, and only its payload. */
void command_transaction_encode(struct chunk_writer *w, const struct command_transaction *c);
void command_transaction_put(struct buf *payload, const struct command_transaction *c);
/* Returns false if the payload is malformed. */
bool command_transaction_decode(struct slice payload, struct command_transaction *c);

/* --- What transactions add to COMMAND_ENQUEUE and COMMAND_SETTLE, from level 13 on --- */

/* A port sets this together with ENQUEUE_WITH_ACKS, so that a delayed message keeps that flag until it is due. */
enum { ENQUEUE_DELAYED_WITH_ACKS = 16 };

/* Added to an enum settle_outcome: the settlement is skipped if a publish of its port that is still unconfirmed is refused. */
enum { SETTLE_IF_STORED = 128 };

struct command_conditional_settle {
    struct command_settle settle; /* Its outcome is without SETTLE_IF_STORED. */
    uint64_t confirmed;           /* The refusal of any command with a higher number cancels the settlement. */
};

/* Appends the command. */
void command_conditional_settle_encode(struct chunk_writer *w, const struct command_conditional_settle *c);
/* Returns false if the payload is malformed, or is that of an ordinary settlement. */
bool command_conditional_settle_decode(struct slice payload, struct command_conditional_settle *c);

#endif
