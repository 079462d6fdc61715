/* The steps that all requests about consumer groups take: check the permission on the group, send one command to its
 * Raft group, and turn the reply into the response. Reads go through the log too, so their results are never stale.
 *
 * Thread: the session's shard. */
#ifndef WARREN_NODE_KAFKA_SESSION_GROUP_H
#define WARREN_NODE_KAFKA_SESSION_GROUP_H

#include "node/protocols/kafka/session/session_internal.h"
#include "node/queue/machine/kafka_group_command.h"

enum { KAFKA_GROUP_RESULTS_BYTES_MAX = 8 << 20 /* after which the client has to ask again for the remaining groups */ };

/* A partition in a request about offsets. */
struct kafka_offset_item {
    struct kafka_group_offset value;
    int16_t error;     /* With an error, the partition is not in the command. */
    bool needs_check;  /* Its stream's leader has yet to confirm the stream. */
    bool is_outranked; /* The stored offset is for a stream that this node has not heard of. */
    bool is_unstable;  /* An open transaction has another offset. */
};

/* The state of a request, in its arena. */
struct kafka_group_work {
    struct kafka_session *session;
    struct kafka_request *request;
    struct command_kafka_group command;
    struct buf data;       /* becomes the command's */
    uint32_t raft_group;   /* 0: that of the command's name */
    uint32_t silent_group; /* A Raft group that has not replied is not asked again. */
    uint32_t round;        /* the number of calls to kafka_group_repeat() */

    int16_t error; /* Once it is set, all steps but `finish` are skipped. */
    int32_t generation;
    struct reader reply;

    KAFKA_ARRAY(struct kafka_offset_item) partitions; /* group_offsets.c */
    uint32_t resolved;
    uint64_t last_stream; /* the highest ID that this node knew before it resolved them */
    struct buf listed;    /* group_admin.c */
    struct kafka_topic_lookup *lookup; /* group_heartbeat.c; may be NULL */
    uint32_t open_checks; /* group_streams.c: the queries without a reply */
    uint64_t check_until_ms;
    union kafka_response_body response;
};

/* `prepare` and `finish` are called until they return KAFKA_DONE. */
struct kafka_group_steps {
    void (*begin)(struct kafka_group_work *w);                  /* Fills in the command. */
    enum kafka_progress (*prepare)(struct kafka_group_work *w); /* Follows the permission check. May be NULL. */
    enum kafka_progress (*finish)(struct kafka_group_work *w);
};

/* A handler returns this. */
enum kafka_progress kafka_group_serve(struct kafka_session *s, struct kafka_request *r,
                                      const struct kafka_group_steps *steps);
/* `finish` returns one of these: to send `w->response`, or to take all steps again for another group. */
enum kafka_progress kafka_group_respond(struct kafka_group_work *w);
enum kafka_progress kafka_group_repeat(struct kafka_group_work *w);

/* Returns the Raft group that stores the consumer group or the transactional ID of this name. */
uint32_t kafka_raft_group_of(const struct kafka_session *s, struct slice name);

/* Checks the name of a group, and the permission that a queue of this name would need. Sets `error` unless it waits. */
enum rule_result kafka_group_authorize(struct kafka_session *s, enum auth_permission permission, struct slice name,
                                       int16_t *error);

/* Asks the leaders of the partitions that need a check. Offsets to commit get their history, and fetched ones return to
 * where a fork has cut theirs off. Call it until it returns KAFKA_DONE. It gives up on a leader that is silent. */
enum kafka_progress kafka_group_check_streams(struct kafka_group_work *w);

/* Returns an instance ID as responses have it. */
static inline struct slice kafka_null_if_empty(struct slice text)
{
    return text.size ? text : (struct slice){0};
}

/* Returns the number of items in a list of struct kafka_group_member. */
uint32_t kafka_group_count_members(struct reader list);

/* Sets the command's client ID and host. */
void kafka_group_name_client(struct kafka_group_work *w);
/* Returns a random ID for the command's member. */
struct slice kafka_group_new_member_id(struct kafka_group_work *w);

/* What a member of the consumer protocol has asked for. Each part may be empty. */
struct kafka_consumer_request {
    struct slice assignor, rack, pattern;
    struct slice names; /* counted topics */
};

/* Decodes the `request` of a struct kafka_consumer_heartbeat, and borrows from it. */
struct kafka_consumer_request kafka_consumer_request_of(struct slice stored);
/* Lists the partitions of an assignment that the Raft group has written, without those of deleted topics. */
void kafka_group_list_assignment(struct kafka_group_work *w, struct slice assignment, kafka_assigned_topics *topics);
void kafka_topic_lookup_close(struct kafka_topic_lookup *l);

kafka_handler kafka_join_group, kafka_sync_group, kafka_heartbeat, kafka_leave_group, kafka_consumer_heartbeat;
kafka_handler kafka_offset_commit, kafka_txn_offset_commit, kafka_offset_fetch, kafka_offset_delete;
kafka_handler kafka_describe_groups, kafka_list_groups, kafka_delete_groups;

#endif
