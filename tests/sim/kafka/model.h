/* What the Kafka clients have learned, and the checks of each response against that. A finding fails the run at once.
 *
 * A response must agree with everything that any client had seen before the request's `sent_ms`. Times that have not
 * come are NEVER. The models own what their functions return. Zero a model and set `s` to begin. */
#ifndef WARREN_TESTS_SIM_KAFKA_MODEL_H
#define WARREN_TESTS_SIM_KAFKA_MODEL_H

#include "tests/sim/pair/model.h"
#include "tests/sim/swarm/swarm.h"

enum { SIM_PARTITIONS_MAX = 4, SIM_CONSUMER_GROUPS_MAX = 2 };

/* What the topic's configuration and policies allow the broker to remove. */
struct cleanup_rules {
    bool compacts;
    bool by_header; /* The stream is an ordinary one, which a policy compacts by a header. */
    bool is_eager;  /* Every outdated record must be removed soon, however few there are. */
    uint64_t min_lag_ms, tombstone_ms;
    uint64_t retention_ms; /* 0: none */
};

/* --- model_log.c --- */

struct sent_record {
    uint32_t id, size;
    unsigned partition;
    int64_t producer_id; /* NONE unless the producer is idempotent. */
    int16_t epoch;       /* 0 unless the record is transactional */
    int64_t timestamp;
    unsigned attempts; /* without those that were certainly refused */
    unsigned copies;   /* the offsets at which it has been seen */
    uint64_t created_ms;
    uint32_t key; /* 0: none */
    bool is_tombstone;
    /* A record that is published over AMQP has the timestamp NONE until it is fetched, and its confirm has no offset. */
    bool is_foreign;
    int64_t lowest_offset;
    uint64_t confirmed_ms;                /* 0: never, or a fork may have lost it */
    struct sent_transaction *transaction; /* may be NULL */
    int64_t acknowledged_offset;          /* in a transaction; NONE until then */
};

/* The history of an offset that only rises. */
struct watermark {
    struct watermark_step {
        int64_t offset;
        uint64_t at_ms;
    } * steps;
    size_t count, capacity;
};

struct partition_model {
    struct offset_slot {
        int64_t offset;
        struct sent_record *record;
        uint64_t seen_ms;    /* NEVER if a fork may have lost the record */
        uint64_t fetched_ms; /* most recently, or 0 */
        bool was_missing;    /* in a fetch, because of compaction */
    } * slots;               /* that clients have seen, sorted by offset */
    size_t count, capacity;
    struct skipped_range {
        int64_t first, end;
        uint64_t seen_ms;
    } * skipped; /* by fetches, oldest first */
    size_t skipped_count, skipped_capacity;
    size_t records_at_fork; /* Later records must be beyond a gap. 0 if the partition may be newer than the fork. */
    uint32_t group;         /* the Raft group of its stream, or 0 if that is not known */
    struct watermark start, end;
    struct watermark deletable; /* Clients have asked to delete the records below it. */
};

struct log_model {
    struct swarm *s;
    struct cleanup_rules cleanup;
    bool has_wrong_times; /* The broker's clock may have jumped, so any record may look old. */
    unsigned removed_values, removed_tombstones;
    struct partition_model partitions[SIM_PARTITIONS_MAX];
    struct sent_record **records; /* by ID */
    size_t record_count, record_capacity;
    uint64_t fork_ms; /* of the last one, or 0 */
    int64_t *producer_ids;
    size_t producer_count, producer_capacity;
    unsigned transaction_count;
};

void log_model_close(struct log_model *m);
struct sent_record *log_model_add_record(struct log_model *m);
/* Returns the highest end of the partition that any client knows. */
int64_t log_model_end(const struct log_model *m, unsigned partition);

void log_model_note_producer_id(struct log_model *m, int64_t id);
/* The broker has acknowledged or returned the record at this offset. */
void log_model_note_record(struct log_model *m, struct sent_record *record, int64_t offset);
/* Call this after log_model_note_record() if a fetch has returned the record. */
void log_model_note_fetched(struct log_model *m, unsigned partition, int64_t offset);
/* A reader that gets only committed records has passed from `first` to `end` without one. */
void log_model_note_hidden(struct log_model *m, unsigned partition, int64_t first, int64_t end);
/* Returns whether a reader that gets only committed records must get another one from `first` on. */
bool log_model_has_visible(const struct log_model *m, unsigned partition, int64_t first);
/* A fetch has passed from `first` to `end` without a record. */
void log_model_note_skip(struct log_model *m, unsigned partition, int64_t first, int64_t end);
void log_model_note_refusal(struct log_model *m, struct sent_record *record);
void log_model_note_deletion(struct log_model *m, unsigned partition, int64_t offset);
/* For a value that may be outdated, `sent_ms` is 0. */
void log_model_note_start(struct log_model *m, unsigned partition, int64_t offset, uint64_t sent_ms);
void log_model_note_end(struct log_model *m, unsigned partition, int64_t offset, uint64_t sent_ms);
void log_model_note_out_of_range(struct log_model *m, unsigned partition, int64_t offset, uint64_t sent_ms);
/* `offset` is NONE if the search has found no record. */
void log_model_note_search(struct log_model *m, unsigned partition, int64_t timestamp, int64_t offset,
                           uint64_t sent_ms);
void log_model_note_fork(struct log_model *m, struct cut_time cut);

/* Returns the index of the first slot at or after the offset. */
size_t log_model_find_slot(const struct partition_model *p, int64_t offset);
/* Returns NULL if a fork may have lost the slot's record. */
const struct sent_record *log_model_record_in(const struct partition_model *p, size_t at);
/* Returns the highest start of the partition that any client knows. */
int64_t log_model_start(const struct log_model *m, unsigned partition);
/* Returns whether the broker may take the record for at least `age_ms` old. */
bool log_model_may_be_aged(const struct log_model *m, const struct sent_record *record, uint64_t age_ms);
/* Fails the run. */
void log_model_report(const struct log_model *m, unsigned partition, int64_t offset, const char *problem);

/* --- model_compaction.c --- */

/* Returns whether compaction may have removed the slot's record by now, even if it is committed. */
bool compaction_model_may_replace(const struct log_model *m, const struct partition_model *p, size_t at);
/* The same, but the record may also be an aborted one. */
bool compaction_model_may_remove(const struct log_model *m, const struct partition_model *p, size_t at);
/* Checks the records that a fetch has not returned between `first` and `end`. */
void compaction_model_note_gap(struct log_model *m, unsigned partition, int64_t first, int64_t end);
/* Call this when nobody writes any more, and a client has fetched every partition from its start to its end since
 * `since_ms`. Fails the run if a key has lost its last value. Returns what compaction has yet to do, or NULL. */
const char *compaction_model_judge(const struct log_model *m, uint64_t since_ms);

/* --- model_transactions.c --- */

/* Whatever a client learns about a transaction is evidence of one outcome, and no transaction may have both. */
struct sent_transaction {
    unsigned number; /* It is also the metadata of its offsets. */
    uint64_t begun_ms;
    uint64_t commit_sent_ms;             /* for the first time */
    uint64_t committed_ms, aborted_ms;   /* when the first evidence came */
    const char *evidence;                /* what that was */
    size_t first_record;                 /* None of its records has a lower ID. */
    int64_t offsets[SIM_PARTITIONS_MAX]; /* NONE where it commits none */
    uint64_t offsets_stored_ms;
    struct sent_transaction *previous;
};

/* A transactional ID. Its transactions commit offsets for a group of the same name, which has no members. */
struct transactional_id {
    struct log_model *log;
    unsigned number;
    char name[sizeof "tx-4294967295"];
    struct sent_transaction *transactions; /* newest first */
    unsigned inits_sent, inits_answered;
    uint64_t fence_sent_ms, fence_answered_ms; /* of the InitProducerId that was sent last and has succeeded; or 0 */
    struct transactional_id *previous;
};

void transactional_id_close(struct transactional_id *id);
void transactional_id_note_init(struct transactional_id *id, uint64_t sent_ms);
/* Returns whether an epoch that a producer got at that time is certainly replaced. */
bool transactional_id_has_fenced(const struct transactional_id *id, uint64_t granted_ms);
/* Checks the result of OffsetFetch for the ID's group. `number` is 0 without metadata. `stable_ms` is when the request was
 * sent, or 0 if it did not ask for stable offsets. */
void transactional_id_note_offset(struct transactional_id *id, unsigned partition, int64_t offset, unsigned number,
                                  uint64_t stable_ms);
void transactional_id_note_fork(struct transactional_id *id, struct cut_time cut);

struct sent_transaction *transaction_begin(struct transactional_id *id);
/* `evidence` is a static text. Both functions do nothing if `t` is NULL. */
void transaction_note_committed(struct log_model *m, struct sent_transaction *t, const char *evidence);
void transaction_note_aborted(struct log_model *m, struct sent_transaction *t, const char *evidence);

/* A record outside a transaction counts as committed. */
bool record_is_committed(const struct sent_record *record);
bool record_may_be_committed(const struct sent_record *record);

/* --- model_groups.c --- */

/* The result of a successful JoinGroup, or a new epoch from ConsumerGroupHeartbeat. */
struct member_identity {
    struct buf member_id;
    const char *instance_id; /* NULL for a dynamic member. Equal IDs have the same address. */
    int32_t generation;
    uint64_t joined_ms; /* NEVER if a fork has undone it */
    uint64_t stale_ms;  /* From then on, it was certainly invalid. */
    struct member_identity *previous;
};

struct sent_commit {
    uint32_t number; /* Its metadata, which tells commits of the same offset apart. */
    unsigned partition;
    int64_t offset;
    int32_t generation;
    bool is_stale, is_refused;
    uint64_t sent_ms, applied_ms; /* It took effect between these. */
    struct sent_commit *previous;
};

struct group_model {
    struct swarm *s;
    const char *name;
    bool mixes_protocols; /* Members have epochs of their own, so the order of generations says nothing. */
    struct member_identity *identities; /* newest first */
    struct sent_commit *commits;        /* newest first */
};

void group_model_close(struct group_model *g);
const struct member_identity *group_model_note_join(struct group_model *g, struct slice member_id,
                                                    const char *instance_id, int32_t generation, uint64_t sent_ms);
void group_model_note_leave(struct group_model *g, struct slice member_id);
struct sent_commit *group_model_add_commit(struct group_model *g, const struct member_identity *identity,
                                           unsigned partition, int64_t offset);
/* Records a definite outcome. */
void group_model_note_outcome(struct group_model *g, struct sent_commit *commit, bool is_applied);
/* Checks the result of OffsetFetch. `number` is 0 without metadata. */
void group_model_note_offset(struct group_model *g, unsigned partition, int64_t offset, uint32_t number,
                             uint64_t sent_ms);
void group_model_note_fork(struct group_model *g, struct cut_time cut);

#endif
