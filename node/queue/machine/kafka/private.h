/* The state of Kafka's consumer groups. All sets are sorted, so every replica walks them in the same order. */
#ifndef WARREN_NODE_QUEUE_KAFKA_PRIVATE_H
#define WARREN_NODE_QUEUE_KAFKA_PRIVATE_H

#include "node/queue/machine/core/core.h"
#include "node/queue/machine/kafka_groups.h"
#include "node/queue/machine/kafka_transaction_command.h"

enum {
    KAFKA_FORMER_RETENTION_MINUTES = 7 * 24 * 60, /* of all offsets before SINCE_LASTING_OFFSETS */
    KAFKA_UNUSED_RETENTION_MS = 10 * 60 * 1000,   /* of a group without members and offsets */
    KAFKA_MEMBER_OVERHEAD = 256,                  /* Bytes that count besides the strings. */
    KAFKA_OFFSET_OVERHEAD = 96,
    KAFKA_OFFSET_COPIES = 3,       /* It is also in the last manifest, and in the one that is being written. */
    KAFKA_GROUP_OVERHEAD = 1400,   /* mostly the first block of its set of offsets */
};

/* Members and offsets have separate bounds, so a group with many offsets can still rebalance. */
enum kafka_account { KAFKA_OF_MEMBERS, KAFKA_OF_OFFSETS, KAFKA_OF_TRANSACTIONS, KAFKA_ACCOUNTS };

/* The command that a reply is for. The port 0 stands for none. */
struct kafka_caller {
    uint64_t port, number;
};

/* In these structs, the first member is the key in the parent's set, and all slices own their bytes. */
struct kafka_member {
    struct slice id, instance, client_id, host;
    struct slice protocols; /* pairs of a name and metadata, in the order of preference */
    struct slice assignment;
    uint32_t session_timeout_ms, rebalance_timeout_ms;
    uint64_t expires_ms;         /* It does not apply while the member is waiting. */
    struct kafka_caller waiting; /* its JOIN while the group is preparing, or its SYNC while that is completing */
    bool knows_id;

    /* For the consumer protocol (ownership.h). */
    struct slice request;  /* of struct kafka_consumer_heartbeat. It is empty for a member of the classic protocol. */
    struct slice target;   /* in the form of `assignment` */
    int32_t epoch;         /* Unless it is 0, it takes the place of the group's generation. */
    int32_t first_epoch;   /* Older ones belong to an earlier membership. */
    uint64_t topology_index; /* of the last lookup of its topics, or 0 */
    uint64_t revoke_by_ms; /* Unless it is 0, the member expires then at the latest. */
    uint32_t rank;         /* its position among the members */
    bool is_away;          /* A static member has stopped. */
    bool awaits_sync;      /* A classic member has joined. */
    bool is_subscriber;    /* This and `load` are valid only while the assignor runs. */
    uint32_t load;
};

struct kafka_offset {
    struct slice key; /* u8 length, topic, be32 partition */
    struct kafka_group_offset value;
};

struct kafka_group {
    struct slice name, protocol_type, protocol;
    struct kafka_vhost *vhost;
    uint8_t state;
    bool is_incremental; /* It uses the consumer protocol, and `generation` is the highest epoch of any member. */
    int32_t generation;
    struct sorted_set topics; /* whose partitions the broker assigns (ownership.h) */
    struct sorted_set members;
    struct sorted_set instances; /* kafka_member.instance of the static members */
    struct sorted_set invited;   /* Clients that were given an ID to join with. They have no protocols. */
    struct sorted_set offsets;
    struct sorted_set pending; /* the offsets of open transactions (transactions.h) */
    uint32_t member_count, waiting_count;
    struct kafka_member *leader; /* may be NULL until a rebalance has been prepared */
    uint64_t bytes[KAFKA_ACCOUNTS];
    uint32_t retention_minutes; /* of its offsets, from `used_ms` on; 0: for ever */
    uint64_t used_ms;     /* the last commit, or the departure of the last member */
    uint64_t deadline_ms; /* of the current phase of a rebalance */
    uint64_t delayed_ms;  /* The first rebalance waits for more members until then. */
    uint64_t due_ms;      /* a lower bound of all its deadlines */
    size_t timer_index;
};

struct kafka_vhost {
    struct slice key;  /* le64 ID, name */
    struct slice name; /* borrows from the key */
    uint64_t id;
    struct sorted_set groups, transactional_ids;
    uint32_t group_count;
    size_t users; /* its groups, transactional IDs and shares */
    uint64_t bytes[KAFKA_ACCOUNTS];
};

struct kafka_state {
    struct sorted_set vhosts;
    struct kafka_group **timers; /* a heap of all groups */
    size_t group_count, timer_capacity;
    struct map_u64 streams; /* By ID, the number of offsets for the stream, as an allocated uint64_t. */
    /* See transactions.h. */
    struct sorted_set shares;
    struct map_u64 ids_by_producer;
    struct kafka_holder **holders; /* a heap of all transactional IDs and shares */
    size_t holder_count, holder_capacity;
};

/* A command that is being applied, or a timer, which has no command and no caller. */
struct kafka_call {
    struct queue_machine *machine;
    struct effects *effects;
    struct kafka_group *group; /* NULL: it does not exist. */
    const struct command_kafka_group *command;
    struct kafka_caller caller;
    int32_t epoch;                      /* Unless it is 0, the reply has it instead of the group's generation. */
    struct kafka_transaction_step step; /* the data of an operation that concerns a transaction */
};

/* Walks a set. A body that removes the current item must set the cursor, ITEM_at, to the position of the next one. */
// NOLINTBEGIN(bugprone-macro-parentheses): `type` and `item` are part of declarations.
#define KAFKA_FOR(type, item, set)                                                                         \
    for (struct sorted_cursor item##_at = {0}, *item##_once = &item##_at; item##_once; item##_once = NULL) \
        for (struct type * item; (item = (struct type *)sorted_set_next(set, &item##_at));)
// NOLINTEND(bugprone-macro-parentheses)

/* --- state.c --- */

/* Replaces an owned slice with a copy of `value`. */
void kafka_text_set(struct slice *text, struct slice value);
/* Removes `key`, and returns the position of the key that followed it. */
struct sorted_cursor kafka_set_remove(struct sorted_set *set, struct slice key);

struct kafka_vhost *kafka_vhost_find(const struct queue_machine *m, struct slice name, uint64_t id);
/* A vhost exists while it has a user. */
struct kafka_vhost *kafka_vhost_acquire(struct queue_machine *m, struct slice name, uint64_t id);
void kafka_vhost_release(struct queue_machine *m, struct kafka_vhost *v);
/* Creates an empty group, which must not exist. Returns NULL if the vhost has too many. */
struct kafka_group *kafka_group_create(struct queue_machine *m, struct slice vhost, uint64_t vhost_id,
                                       struct slice name);
/* The group must have no pending offsets. Waiting members get no reply. */
void kafka_group_destroy(struct queue_machine *m, struct kafka_group *g);
void kafka_group_set_timer(struct queue_machine *m, struct kafka_group *g, uint64_t due_ms);
/* Makes the group's timer run at `due_ms` or earlier. */
void kafka_group_wake(struct queue_machine *m, struct kafka_group *g, uint64_t due_ms);
/* Returns when the group is deleted if it stays unused, or UINT64_MAX for never. */
uint64_t kafka_group_expires_ms(const struct kafka_group *g);
bool kafka_group_fits(const struct kafka_group *g, enum kafka_account account, int64_t growth);
void kafka_group_account(struct kafka_group *g, enum kafka_account account, int64_t growth);

/* Adds a member with the protocols in `from->metadata`, or an invitation if there are none. Its IDs must be unused. */
struct kafka_member *kafka_member_create(struct kafka_group *g, const struct kafka_group_member *from);
/* Returns the position of the next one in its set. */
struct sorted_cursor kafka_member_destroy(struct kafka_group *g, struct kafka_member *member);
/* Changes one of a member's slices. */
void kafka_member_set(struct kafka_group *g, struct slice *field, struct slice value);
/* Gives a member the ID, client ID and host in `from`. The ID must be its own or unused. */
void kafka_member_rename(struct kafka_group *g, struct kafka_member *member, const struct kafka_group_member *from);
/* Returns the member in the form that kafka_member_create() takes. */
struct kafka_group_member kafka_member_fields(const struct kafka_member *member);
int64_t kafka_member_bytes(struct kafka_group_member fields);
/* Returns whether the member supports the protocol. `metadata` may be NULL. */
bool kafka_member_supports(const struct kafka_member *member, struct slice protocol, struct slice *metadata);

struct kafka_protocol {
    struct slice name, metadata;
};

/* Returns a member's first protocol. */
struct kafka_protocol kafka_member_preference(const struct kafka_member *member);

static inline int32_t kafka_next_generation(const struct kafka_group *g)
{
    return (g->generation % INT32_MAX) + 1;
}

/* --- rebalance.c --- */

/* Replies to the command that is being applied. */
void kafka_reply(const struct kafka_call *call, enum consumer_group_error error, struct slice text);
/* Restarts the member's session timeout. */
void kafka_member_heard(const struct kafka_call *call, struct kafka_member *member);
/* Postpones the reply to the command. An earlier command of the member is told to join again. */
void kafka_member_wait(const struct kafka_call *call, struct kafka_member *member);
/* Replies to the member's waiting command, if it has one. */
void kafka_member_release(const struct kafka_call *call, struct kafka_member *member, enum consumer_group_error error,
                          struct slice text);
/* Replies to its waiting JOIN with the current generation. */
void kafka_member_welcome(const struct kafka_call *call, struct kafka_member *member, struct slice leader);
/* Returns whether all classic members but `except`, which may be NULL, support the protocol. */
bool kafka_group_supports(const struct kafka_group *g, struct slice protocol, const struct kafka_member *except);
/* The same for at least one protocol of a list. */
bool kafka_group_supports_any(const struct kafka_group *g, struct slice protocols, const struct kafka_member *except);
/* Returns the common protocol that most members prefer. */
struct slice kafka_group_vote(const struct kafka_group *g);
/* Asks all members to join again, unless they have been asked. Call kafka_rebalance_advance() afterwards. With the
 * consumer protocol, it chooses new targets instead. */
void kafka_rebalance_begin(const struct kafka_call *call);
/* Starts the next generation if all members have joined, or the time is up. */
void kafka_rebalance_advance(const struct kafka_call *call);
void kafka_rebalance_restart_deadline(const struct kafka_call *call);
uint64_t kafka_group_next_deadline_ms(const struct kafka_group *g);
/* Handles the group's deadlines, and may destroy it. */
void kafka_group_run_timer(const struct kafka_call *call);

/* --- members.c, offsets.c and listing.c --- */

/* Applies an operation. Returns the error to reply with, along with `text`, or KAFKA_REPLIES_ITSELF. */
typedef int kafka_operation(struct kafka_call *call, struct buf *text);
enum { KAFKA_REPLIES_ITSELF = -1 };
kafka_operation kafka_op_join, kafka_op_sync, kafka_op_heartbeat, kafka_op_leave;
kafka_operation kafka_op_commit, kafka_op_delete_offsets, kafka_op_fetch, kafka_op_describe, kafka_op_list;

/* These return NULL or an error if there is no such member. The instance ID counts unless it is empty. */
struct kafka_member *kafka_member_find_static(const struct kafka_group *g, struct slice instance);
enum consumer_group_error kafka_member_identify(const struct kafka_group *g, struct slice id, struct slice instance,
                                                struct kafka_member **member);
/* Returns whether `fields` and `growth` more bytes may take the place of `former`, which may be NULL. */
bool kafka_group_has_room(const struct kafka_group *g, const struct kafka_member *former, struct kafka_group_member fields,
                          int64_t growth);
/* Finds the command's member. Returns an error unless that belongs to the current generation, or the command commits
 * offsets that the member may commit. */
enum consumer_group_error kafka_member_authenticate(const struct kafka_call *call, struct kafka_member **member);
struct kafka_offset *kafka_offset_find(const struct kafka_group *g, const struct kafka_group_offset *value);
/* Returns an error unless the command's group has room for the offsets. Creates the group if necessary. */
int kafka_offsets_admit(struct kafka_call *call, struct slice offsets, struct buf *text);
/* Resolves KAFKA_HISTORY_INHERITS. */
void kafka_offset_inherit_history(const struct kafka_group *g, struct kafka_group_offset *value);
void kafka_offset_store(struct queue_machine *m, struct kafka_group *g, const struct kafka_group_offset *value);
/* Returns the position of the next one. */
struct sorted_cursor kafka_offset_destroy(struct queue_machine *m, struct kafka_group *g, struct kafka_offset *offset);
int64_t kafka_offset_bytes(const struct kafka_group_offset *value);
void kafka_offsets_forget_streams(struct queue_machine *m, struct slice ids);

/* --- The consumer protocol: consumer_heartbeat.c, classic_members.c and ownership.c --- */

kafka_operation kafka_op_consumer_heartbeat;
/* Chooses new targets after a change of members. Returns false if no member of the consumer protocol is left. */
bool kafka_group_reassign(const struct kafka_call *call);
void kafka_group_forget_topics(struct kafka_group *g);
/* Takes all partitions and targets from a member that is about to be destroyed. */
void kafka_member_disown(struct kafka_group *g, const struct kafka_member *member);
/* Returns whether the command's generation entitles the member to commit these offsets. */
bool kafka_member_may_commit(const struct kafka_call *call, const struct kafka_member *member, struct slice offsets);

/* Appends the counted names of the topics that the classic members subscribe to. */
void kafka_classic_list_topics(const struct kafka_group *g, struct buf *names);
/* Returns why a classic group cannot change to the consumer protocol at present. */
enum consumer_group_error kafka_classic_check_upgrade(const struct kafka_group *g);
/* Changes it, and makes its members the owners of their partitions. The topics must have been recorded. */
void kafka_classic_upgrade(struct kafka_group *g);
/* Writes the reply to the JOIN of a stored member. Returns false if the group has become a classic one instead. */
bool kafka_classic_join(struct kafka_call *call, struct kafka_member *member, struct buf *text);
void kafka_classic_sync(const struct kafka_call *call, struct kafka_member *member);

/* --- pending_offsets.c --- */

bool kafka_offset_is_pending(const struct kafka_group *g, uint64_t stream);
/* Removes the group's pending offsets for the stream, up to the one with `stamp`. */
void kafka_pending_supersede(struct queue_machine *m, struct kafka_group *g, uint64_t stream, uint64_t stamp);

/* --- manifest.c --- */

void kafka_state_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void kafka_state_restore(struct queue_machine *m, struct reader *r);
bool kafka_state_check(struct queue_machine *m, struct err *err);

#endif
