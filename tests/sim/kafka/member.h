/* What the files of a group's member share. */
#ifndef WARREN_TESTS_SIM_KAFKA_MEMBER_H
#define WARREN_TESTS_SIM_KAFKA_MEMBER_H

#include "tests/sim/kafka/client.h"

enum { REBALANCE_TIMEOUT_MS = 1000, HEARTBEAT_GAP_MS = 200, MEMBER_ID_BYTES = 256 };

enum member_step { JOINING, SYNCING, READING_OFFSETS, CONSUMING };

/* One side of a moment at which two members were reading the same partition. */
struct overlap {
    uint64_t seen_ms; /* 0: There was none. */
    unsigned membership, partitions;
    bool is_confirmed; /* The broker has accepted that membership since. */
};

struct sim_member {
    struct kafka_client c;
    struct group_model *group;
    const char *instance_id; /* NULL for a dynamic member */
    char id[MEMBER_ID_BYTES], name[sizeof "static-4294967295"];
    enum member_step step;
    const struct member_identity *identity;
    /* For the leader: the members of its generation. Those beyond the last partition get nothing. */
    char peers[SIM_PARTITIONS_MAX][MEMBER_ID_BYTES];
    unsigned peer_count;
    unsigned assigned; /* one bit for each partition */
    int64_t positions[SIM_PARTITIONS_MAX], committed[SIM_PARTITIONS_MAX];
    struct sent_commit *commit;
    bool is_own_commit;
    unsigned mishap_gap_ms;
    uint64_t heartbeat_ms, commit_ms, old_commit_ms, mishap_ms;

    unsigned membership; /* It rises whenever the member drops all partitions and joins again. */
    struct overlap overlaps[WORKLOAD_CLIENTS_MAX]; /* by the other's number */

    bool uses_consumer_protocol, prefers_ranges;
    bool is_leaving, sends_all, must_report;
    int32_t epoch;
    struct kafka_topic_id topic_id;
    unsigned revoked; /* It still reads these of the assigned partitions, until `revoke_ms`. */
    uint64_t revoke_ms;
};

static inline struct slice member_nullable(const char *text)
{
    return text ? slice_str(text) : (struct slice){0};
}

/* --- member.c --- */

void member_rejoin(struct sim_member *m);

/* --- member_heartbeats.c: the consumer protocol --- */

void member_send_heartbeat(struct sim_member *m);
void member_send_leave(struct sim_member *m);
void member_on_heartbeat(struct sim_member *m, const struct sent_request *request,
                         const struct kafka_consumer_heartbeat_response *response);

/* --- member_owners.c --- */

/* The member begins to read these partitions too. */
void member_take(struct sim_member *m, unsigned partitions);
/* The broker has accepted a heartbeat of the present membership. */
void member_confirm(struct sim_member *m, const struct sent_request *request);

#endif
