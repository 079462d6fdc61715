/* A transactional producer. transactor.c decides what it does, and transactor_requests.c encodes that. */
#ifndef WARREN_TESTS_SIM_KAFKA_TRANSACTOR_H
#define WARREN_TESTS_SIM_KAFKA_TRANSACTOR_H

#include "tests/sim/kafka/client.h"

/* Each step but the first repeats one request until that has a definite result. */
enum transactor_step {
    BETWEEN_REQUESTS,
    INITIALIZING,
    ADDING_PARTITIONS,
    PRODUCING,
    ADDING_GROUP,
    STORING_OFFSETS,
    ENDING
};

struct transactor {
    struct kafka_client c;
    struct transactional_id *id;
    const struct transactor *owner; /* NULL unless this is a rival, which uses the owner's ID */
    enum transactor_step step;
    unsigned gap_ms, timeout_ms, abort_percent;
    bool has_committed_last;
    unsigned found_on; /* the number of the connection that has named the coordinator for its next EndTxn, or 0 */

    /* The present epoch. */
    bool raises_epochs; /* It follows KIP-890. */
    bool is_kafkajs;    /* It uses version 1, asks for the coordinator before an EndTxn, and never repeats that. */
    int64_t producer_id;
    int16_t epoch;
    uint64_t granted_ms;
    uint64_t idle_ms;     /* The broker cannot have begun the present transaction before this time. */
    unsigned init_number; /* among the ID's; 0 if an earlier InitProducerId might still take effect */
    int32_t sequences[SIM_PARTITIONS_MAX];

    /* The present transaction. Sets of partitions have one bit for each. */
    struct sent_transaction *transaction; /* NULL between transactions */
    unsigned rounds_left;                 /* Each writes a batch to some partitions. */
    unsigned added, unacknowledged;
    struct {
        uint32_t first_id, count;
    } batches[SIM_PARTITIONS_MAX];
    bool wants_offsets, commits, finds_coordinator, has_sent_end;
    const struct member_identity *stale_member; /* If it is not NULL, the offsets are for this member of group 0. */
    unsigned offsets_answered_on; /* the number of the last connection that has answered for its offsets, or 0 */
};

/* Sends the request of the present step. */
void transactor_send(struct transactor *p);

#endif
