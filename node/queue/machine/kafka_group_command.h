/* COMMAND_KAFKA_GROUP: a request to the Raft group that stores a Kafka consumer group, which is the
 * topology_home_group() of its vhost and name (docs/internals/formats/kafka-groups.md). From feature level 13 on.
 *
 * A reply has an enum consumer_group_error and the generation.
 *
 * Pure; any thread. Decoded slices borrow from the bytes that were read. */
#ifndef WARREN_NODE_QUEUE_KAFKA_GROUP_COMMAND_H
#define WARREN_NODE_QUEUE_KAFKA_GROUP_COMMAND_H

#include "node/queue/machine/command.h"

enum kafka_group_op {
    /* `data` has pairs of a protocol and its metadata. The reply waits for the other members. Its text has the counted
     * member ID, protocol and leader ID, and for the leader a struct kafka_group_member for each member. An empty
     * leader ID tells the member that it leads a group that has its assignments already. */
    KAFKA_GROUP_OP_JOIN = 1,
    /* The leader's `data` has pairs of a member ID and its assignment. The reply waits for that, and has the assignment. */
    KAFKA_GROUP_OP_SYNC,
    /* With `data`, from feature level 16 on, it is a struct kafka_consumer_heartbeat. The generation is then the member's
     * epoch, or 0 to join, or negative to leave. The reply has the new epoch and the member's assignment. */
    KAFKA_GROUP_OP_HEARTBEAT,
    /* `data` has pairs of a member ID and an instance ID. The reply's text has one byte with the error of each. */
    KAFKA_GROUP_OP_LEAVE,
    /* Stores all offsets in `data`, or none. A group without members accepts the generation -1. If
     * they are refused for lack of memory (strict_limit.h), the reply's text is one byte. */
    KAFKA_GROUP_OP_COMMIT,
    /* Deletes the offsets of the partitions in `data`. The reply's text has one byte with the error of each. */
    KAFKA_GROUP_OP_DELETE_OFFSETS,
    KAFKA_GROUP_OP_DELETE,
    /* Replies with the stored offsets of the partitions in `data`, in that order. If `data` is empty, it
     * replies with all, topic by topic. */
    KAFKA_GROUP_OP_FETCH,
    /* Replies with a struct kafka_group_summary, and a struct kafka_group_member for each member. */
    KAFKA_GROUP_OP_DESCRIBE,
    /* Replies with a struct kafka_group_summary for each of the vhost's consumer groups in this Raft group. */
    KAFKA_GROUP_OP_LIST,
    /* From the system: deletes the offsets of the streams whose le64 IDs are in `data`. */
    KAFKA_GROUP_OP_FORGET_STREAMS,
    /* From feature level 15 on. The `data` of the rest is a struct kafka_transaction_step, and they reply with Kafka's error
     * codes. The first four go to the coordinator. Three of them also reply with a struct kafka_transaction_summary. */
    KAFKA_GROUP_OP_INIT_PRODUCER,
    KAFKA_GROUP_OP_ADD_TO_TRANSACTION,
    KAFKA_GROUP_OP_END_TRANSACTION,
    KAFKA_GROUP_OP_ABORT_TRANSACTION, /* For an operator. It fences the producer. The serial number 0 means any. */
    /* These go to a Raft group with a share of the transaction. */
    KAFKA_GROUP_OP_SHARE_OPEN,    /* It lets the streams of the parts take the transaction's batches. */
    KAFKA_GROUP_OP_SHARE_OFFSETS, /* It is like KAFKA_GROUP_OP_COMMIT, and opens the share if necessary. */
    KAFKA_GROUP_OP_SHARE_END,
    /* These reply with the summary of one transactional ID, with those of the vhost, and with a struct
     * kafka_active_producer for each producer of one part. */
    KAFKA_GROUP_OP_DESCRIBE_TRANSACTION,
    KAFKA_GROUP_OP_LIST_TRANSACTIONS,
    KAFKA_GROUP_OP_LIST_PRODUCERS,
    KAFKA_GROUP_OPS
};

/* The flags of KAFKA_GROUP_OP_JOIN. */
enum {
    KAFKA_JOIN_IS_NEW = 1,      /* The client has no member ID, and `member` is a random one. */
    KAFKA_JOIN_CONFIRMS_ID = 2, /* A new dynamic member is only told its ID, and joins again with it. */
    KAFKA_JOIN_CAN_SKIP = 4,    /* The client can lead without computing an assignment. From feature level 14 on. */
};

/* With this flag, KAFKA_GROUP_OP_DESCRIBE finds only groups of the consumer protocol. A counted list with a struct
 * kafka_member_details for each member follows the summary, and the reply has the group's epoch. From feature level 16 on. */
enum { KAFKA_DESCRIBE_DETAILS = 1 };

enum { KAFKA_EPOCH_STEPS_AWAY = -2 }; /* A static member stops, and keeps its partitions for its successor. */

#define KAFKA_CONSUMER_TYPE "consumer"
#define KAFKA_ASSIGNOR_UNIFORM "uniform"
#define KAFKA_ASSIGNOR_RANGE "range"

/* These have the values of Kafka's error codes. */
enum consumer_group_error {
    CONSUMER_GROUP_OK = 0,
    CONSUMER_GROUP_STALE_GENERATION = 22,
    CONSUMER_GROUP_INCONSISTENT_PROTOCOL = 23,
    CONSUMER_GROUP_UNKNOWN_MEMBER = 25,
    CONSUMER_GROUP_REBALANCING = 27,
    CONSUMER_GROUP_OFFSETS_FULL = 28,
    CONSUMER_GROUP_INVALID = 42,
    CONSUMER_GROUP_NOT_EMPTY = 68,
    CONSUMER_GROUP_NOT_FOUND = 69,
    CONSUMER_GROUP_MEMBER_ID_REQUIRED = 79,
    CONSUMER_GROUP_FULL = 81,
    CONSUMER_GROUP_FENCED = 82,
    CONSUMER_GROUP_SUBSCRIBED = 86,
    CONSUMER_GROUP_FENCED_EPOCH = 110,
    CONSUMER_GROUP_UNRELEASED_INSTANCE = 111,
    CONSUMER_GROUP_STALE_EPOCH = 113,
    /* This is not Kafka's. The text is a pair of the member's stored `request` and the group's `classic_topics`. */
    CONSUMER_GROUP_NEEDS_TOPICS = 1000,
};

enum kafka_group_state {
    KAFKA_STATE_EMPTY,
    KAFKA_STATE_PREPARING,
    KAFKA_STATE_COMPLETING,
    KAFKA_STATE_STABLE,
    KAFKA_STATE_RECONCILING, /* With the consumer protocol, some partitions have not reached their targets. */
};

/* The bounds are replicated behaviour. Those of a vhost apply in each Raft group. */
enum {
    KAFKA_GROUP_NAME_MAX = 255, /* also of protocols, protocol types and topics */
    KAFKA_GROUP_MEMBERS_MAX = 5000,
    KAFKA_GROUP_PROTOCOLS_MAX = 16,    /* of a member */
    KAFKA_GROUP_DATA_MAX = 16 << 20,   /* of a command */
    KAFKA_GROUP_BYTES_MAX = 32 << 20,  /* of a group's members, and again of its offsets */
    KAFKA_VHOST_BYTES_MAX = 128 << 20, /* the same for a vhost, and also of its transactions */
    KAFKA_VHOST_GROUPS_MAX = 20000,
    KAFKA_OFFSET_METADATA_MAX = 4096,
};

struct command_kafka_group {
    uint8_t op, flags;
    int32_t generation;
    uint32_t session_timeout_ms, rebalance_timeout_ms;
    uint32_t initial_delay_ms; /* A group that was empty waits so long for another new member. */
    uint64_t vhost_id;         /* the topology_exchange_id() of the vhost's default exchange */
    struct slice vhost, name;
    struct slice member, instance; /* Only a static member has an instance ID. */
    struct slice client_id, host, protocol_type;
    struct slice data;
    uint32_t retention_minutes; /* A commit sets how long an idle group keeps its offsets; 0: for ever. From feature level 16 on. */
};

/* A forced recovery can take back records that a group has read, and give their offsets to new ones. So an offset says
 * to which history of its stream it belongs: that is the stream's fork ID (fork_point.h), shifted above these flags. */
enum {
    KAFKA_HISTORY_KNOWN = 1,     /* Without this, the offset counts in any history. */
    KAFKA_HISTORY_INHERITS = 2,  /* In a commit: the stream did not reply, so the stored offset's history is kept. */
    KAFKA_HISTORY_UNSTABLE = 2,  /* In the reply to a fetch: an open transaction has another offset. From level 15 on. */
    KAFKA_HISTORY_PROMOTED = 4,  /* A failover or restore has followed, so later commits must not inherit it. */
    KAFKA_HISTORY_RECOVERED = 8, /* A forced recovery has followed, so the offset must not be used unchecked. */
    KAFKA_HISTORY_SHIFT = 4,
};

struct kafka_group_offset {
    struct slice topic;
    uint32_t partition;
    uint64_t stream; /* The offset counts only while the partition is the stream with this ID. */
    int64_t offset;  /* the next one to read */
    struct slice metadata;
    uint64_t history;
};

struct kafka_group_member {
    struct slice id, instance, client_id, host;
    struct slice metadata, assignment; /* in the encoding of the group's protocol type */
};

struct kafka_group_summary {
    struct slice name, protocol_type, protocol;
    uint8_t state;       /* enum kafka_group_state */
    bool is_incremental; /* It uses the consumer protocol. */
};

/* The state machine knows no topics. It asks for them when the sender's topology differs from that of the member's last
 * lookup, and the sender repeats the command with the last four fields. */
struct kafka_consumer_heartbeat {
    uint64_t topology_index;     /* 0 if the subscription may have changed */
    struct slice owned;          /* as an assignment (formats/kafka/assignment.h), or empty if it is unchanged */
    struct slice request;        /* what the client subscribes to, which only sessions read */
    struct slice assignor;       /* may be empty */
    struct slice classic_topics; /* the counted names that the group's classic members subscribe to */
    struct slice topics;         /* a struct kafka_resolved_topic for each topic of `request` and `classic_topics` */
};

struct kafka_resolved_topic {
    struct slice name;
    uint64_t stream;      /* of partition 0 */
    uint32_t partitions;  /* 0: It does not exist. */
    bool is_subscribed;   /* by the sender */
    uint64_t last_stream; /* the highest ID that the topology had given out */
};

struct kafka_member_details {
    int32_t epoch;
    struct slice request; /* empty for a member of the classic protocol */
    struct slice target;  /* as an assignment */
};

/* The reply code of a backend that has not sent the command, because too many like it are in progress. */
enum { KAFKA_GROUP_REPLY_BUSY = 429 };

/* Returns whether the operation changes nothing. Such a command has to be repeated if it gets REPLY_EMPTY. */
static inline bool kafka_group_op_only_reads(uint8_t op)
{
    return (op >= KAFKA_GROUP_OP_FETCH && op <= KAFKA_GROUP_OP_LIST) || op >= KAFKA_GROUP_OP_DESCRIBE_TRANSACTION;
}

/* Returns whether the operation commits offsets, at once or in a transaction. */
static inline bool kafka_group_op_commits(uint8_t op)
{
    return op == KAFKA_GROUP_OP_COMMIT || op == KAFKA_GROUP_OP_SHARE_OFFSETS;
}

/* Appends the payload of the command, or the whole command. */
void command_kafka_group_put(struct buf *b, const struct command_kafka_group *c);
void command_kafka_group_encode(struct chunk_writer *w, const struct command_kafka_group *c);
/* Returns false if the payload or its list is malformed, or beyond a bound. */
bool command_kafka_group_decode(struct slice payload, struct command_kafka_group *c);

void kafka_consumer_heartbeat_put(struct buf *b, const struct kafka_consumer_heartbeat *h);
/* Returns false if the data is malformed. */
bool kafka_consumer_heartbeat_decode(struct slice data, struct kafka_consumer_heartbeat *h);

/* These append one item of a list. */
void kafka_resolved_topic_put(struct buf *b, const struct kafka_resolved_topic *topic);
void kafka_member_details_put(struct buf *b, const struct kafka_member_details *details);
void kafka_group_pair_put(struct buf *b, struct slice key, struct slice value);
void kafka_group_offset_put(struct buf *b, const struct kafka_group_offset *offset);
void kafka_group_member_put(struct buf *b, const struct kafka_group_member *member);
void kafka_group_summary_put(struct buf *b, const struct kafka_group_summary *summary);

/* These read one item. They return false at the end, and if `r` fails. */
bool kafka_resolved_topic_next(struct reader *r, struct kafka_resolved_topic *topic);
bool kafka_member_details_next(struct reader *r, struct kafka_member_details *details);
bool kafka_group_pair_next(struct reader *r, struct slice *key, struct slice *value);
bool kafka_group_offset_next(struct reader *r, struct kafka_group_offset *offset);
bool kafka_group_member_next(struct reader *r, struct kafka_group_member *member);
bool kafka_group_summary_next(struct reader *r, struct kafka_group_summary *summary);

/* Returns Kafka's name of a state, such as "Stable". */
const char *kafka_group_state_name(uint8_t state);

/* Returns Kafka's name of the protocol that a group uses. */
static inline const char *kafka_group_type_name(const struct kafka_group_summary *summary)
{
    return summary->is_incremental ? "consumer" : "classic";
}

#endif
