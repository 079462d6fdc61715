/* What all kinds of Kafka client share. Under load, a client times out and changes its node now and then. */
#ifndef WARREN_TESTS_SIM_KAFKA_CLIENT_H
#define WARREN_TESTS_SIM_KAFKA_CLIENT_H

#include "node/formats/kafka/codec.h"
#include "node/protocols/kafka/session/session.h"
#include "tests/sim/kafka/model.h"
#include "tests/sim/swarm/socket.h"

#define SIM_TOPIC "events"

enum { SIM_SESSION_TIMEOUT_MS = 1500 };
enum { WORKLOAD_CLIENTS_MAX = 16, REQUESTS_IN_FLIGHT_MAX = 5, SIM_REQUEST_TIMEOUT_MS = 3000 };

enum workload_counter {
    COUNT_ACKNOWLEDGED,
    COUNT_CONFIRMED,
    COUNT_DEDUPLICATED,
    COUNT_SEQUENCE_ERRORS,
    COUNT_PRODUCER_IDS,
    COUNT_FETCHED,
    COUNT_FETCHES_BY_ID,
    COUNT_OUT_OF_RANGE,
    COUNT_LISTED,
    COUNT_DELETIONS,
    COUNT_JOINS,
    COUNT_SKIPPED_ASSIGNMENTS,
    COUNT_GRANTS,
    COUNT_REVOCATIONS,
    COUNT_MIXED_SYNCS,
    COUNT_COMMITS,
    COUNT_STALE_COMMITS,
    COUNT_OFFSET_READS,
    COUNT_SCANS,
    COUNT_TRANSACTIONS_COMMITTED, /* This and the later ones need --transactions. */
    COUNT_TRANSACTIONS_ABORTED,
    COUNT_FENCED,
    COUNT_LATE_REQUESTS,
    COUNT_HIDDEN_BATCHES,
    COUNT_READ_OVER_AMQP,
    COUNT_STABLE_OFFSETS,
    WORKLOAD_COUNTERS
};

struct workload {
    struct swarm *s;
    struct kafka_settings settings;
    unsigned partition_count, group_count, client_count;
    bool has_topic, deletes_records;
    struct kafka_topic_id topic_id; /* It is not set until a client has asked for it since the last fork. */
    /* The settings of the topic that the model does not need (topic.c). A size of 0 means the default. */
    uint64_t segment_bytes, segment_ms;
    unsigned hot_keys, dirty_permille;
    bool has_max_lag;
    const struct world *first_world;  /* The cluster in which the run has begun. */
    struct amqp_publisher *publisher; /* may be NULL */
    /* These are NULL without --transactions. */
    struct amqp_reader *readers[SIM_PARTITIONS_MAX];
    struct late_requests *late;
    struct transactional_id *transactional_ids; /* newest first */
    struct log_model log;
    struct group_model groups[SIM_CONSUMER_GROUPS_MAX];
    struct kafka_client *clients[WORKLOAD_CLIENTS_MAX];
    unsigned counters[WORKLOAD_COUNTERS];
};

struct sent_request {
    struct kafka_request_header header;
    uint64_t sent_ms;
    int64_t asked[SIM_PARTITIONS_MAX]; /* the offsets or timestamps that it names */
    bool reads_committed;
};

struct client_role {
    void (*act)(struct kafka_client *c); /* called while the client may send a request */
    void (*receive)(struct kafka_client *c, const struct sent_request *request, const union kafka_response_body *body);
    void (*note_fork)(struct kafka_client *c); /* may be NULL */
    const char *(*unfinished)(const struct kafka_client *c);
};

/* This is the first member of each kind's struct. */
struct kafka_client {
    struct workload *k;
    struct swarm *s;
    const struct client_role *role;
    unsigned number, connection_number;
    struct client_socket socket;
    struct sent_request pending[REQUESTS_IN_FLIGHT_MAX];
    unsigned pending_count, pending_max;
    int32_t next_correlation_id;
    uint64_t resume_ms; /* It sends nothing before this time. */
    uint64_t move_ms;   /* when it breaks its connection */
    unsigned timeout_ms, move_gap_ms;
    bool reads_committed;
};

/* Adds a client with a zeroed struct of `size` bytes to the workload, which frees it. */
void *kafka_client_add(struct workload *k, const struct client_role *role, size_t size);
void kafka_client_tick(struct kafka_client *c);
void kafka_client_disconnect(struct kafka_client *c);
/* Sends a request in any version from `min_version` on. A fetch names the topic by its ID only if that is known. */
struct sent_request *kafka_client_send(struct kafka_client *c, enum kafka_api_key key, int min_version,
                                       const void *body);
/* The same, in a version that is at most `max_version`. */
struct sent_request *kafka_client_send_up_to(struct kafka_client *c, enum kafka_api_key key, int min_version,
                                             int max_version, const void *body);
/* Returns true for KAFKA_OK. Backs off after an error that real clients retry, and fails the run after any other. */
bool kafka_client_accept(struct kafka_client *c, int error);
/* Fails the run unless the condition holds, and returns it. */
bool kafka_client_expect(const struct kafka_client *c, bool condition, const char *problem);
#define KAFKA_TRACE(c, format, ...) world_say((c)->s->w, "Kafka client %u " format, (c)->number, __VA_ARGS__)

/* The kinds of client. */
void workload_add_producer(struct workload *k, bool is_idempotent);
void workload_add_member(struct workload *k, struct group_model *group);
void workload_add_auditor(struct workload *k);
/* With a rival, a second producer takes the transactional ID over now and then. */
void workload_add_transactor(struct workload *k, bool has_rival);
void workload_add_transaction_auditor(struct workload *k);

#endif
