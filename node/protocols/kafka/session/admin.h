/* The family of requests that describe and change topics.
 *
 * Such a request is a list of items, and each item is a job. A job is a chain of stages. A stage is called again and
 * again, each time after all its changes have been committed, until it names the next stage or ends the job. */
#ifndef WARREN_NODE_KAFKA_SESSION_ADMIN_H
#define WARREN_NODE_KAFKA_SESSION_ADMIN_H

#include "node/protocols/kafka/session/session_internal.h"
#include "node/protocols/rules/declare.h"
#include "router/kafka_topic.h"

enum {
    KAFKA_STREAM_NAME_SIZE = TOPOLOGY_NAME_MAX + 1,
    KAFKA_CONFIG_VALUE_SIZE = 64,
    KAFKA_CHANGES_MAX = 64,       /* declarations of one job that wait for their commit */
    KAFKA_ADMIN_ITEMS_MAX = 10000 /* of a request other than Metadata */
};

struct kafka_job;

/* Returns RULE_DONE to go on, and RULE_REFUSED to end the job with `refusal`. */
typedef enum rule_result kafka_stage(struct kafka_session *s, struct kafka_job *job);

struct kafka_job {
    struct kafka_request *request;
    uint32_t item;      /* Its index in the request. */
    kafka_stage *stage; /* NULL: the job has ended. */
    uint32_t cursor;    /* Each stage begins with 0. */
    unsigned changes;   /* Submitted, and not answered yet. */

    struct slice topic;
    struct slice config; /* A JSON object in the request's arena, or empty. */
    uint32_t partitions;
    uint64_t exchange_id;
    uint64_t digest;    /* Of the topic that an alteration is based on. */
    kafka_stage *retry; /* Where the job starts again if the topic has changed since; may be NULL. */
    bool only_validates;
    bool creates;     /* The topic's exchange is missing, and is to be declared. */
    bool has_created; /* This job's declaration has created it. */
    bool deletes;
    kafka_described_configs *described; /* In the response. */

    int16_t error; /* If a stage refuses without setting it, it follows from the refusal's code. */
    struct refusal refusal;
};

/* --- Jobs (admin.c) --- */

/* Runs one job for each of `count` items, from the stage `first`, and passes each to `finish`, which may be NULL.
 * Returns KAFKA_DONE after the last. It uses `r->step`. */
enum kafka_progress kafka_run_jobs(struct kafka_session *s, struct kafka_request *r, uint32_t count, kafka_stage *first,
                                   void (*finish)(struct kafka_session *s, struct kafka_job *job));

/* Continues with `stage`, or ends the job if that is NULL. Returns RULE_DONE. */
enum rule_result kafka_job_next(struct kafka_job *job, kafka_stage *stage);

/* Ends the job with one of Kafka's errors and a formatted message. Evaluates to RULE_REFUSED. */
#define KAFKA_JOB_FAIL(job, code, ...) \
    ((job)->error = (code), rule_refuse(&(job)->refusal, REFUSED_PRECONDITION, __VA_ARGS__))

/* Returns the job's error message in the request's arena, or null after a success. */
struct slice kafka_job_message(const struct kafka_job *job);

/* Submits the plan if `result`, which is returned, is RULE_DONE. Always closes it. Only declarations of streams and
 * bindings may be followed by more changes in the same call of a stage. */
enum rule_result kafka_job_submit(struct kafka_session *s, struct kafka_job *job, enum rule_result result,
                                  struct declare_plan *plan);

/* Submits `job->config` as the stream's topic configuration. Returns false if it has that already. */
bool kafka_job_configure(struct kafka_session *s, struct kafka_job *job, const struct queue_record *stream);

/* Finds the job's topic in an up-to-date topology, and checks the permission on its first partition. */
enum rule_result kafka_job_find_topic(struct kafka_session *s, struct kafka_job *job, enum kafka_use use,
                                      struct kafka_topic *topic);

/* Returns the stream of a partition of the job's topic, or NULL. */
const struct queue_record *kafka_job_partition(const struct kafka_session *s, const struct kafka_job *job,
                                               uint32_t partition);

/* --- Creating partitions (topic_build.c) --- */

/* Creates whatever is missing for the topic to have `job->partitions`. An existing topic keeps its configuration. */
kafka_stage kafka_build_topic;

/* Returns the stream that was created for this partition, whether it is bound or not, or NULL. */
const struct queue_record *kafka_job_own_stream(const struct kafka_session *s, const struct kafka_job *job,
                                                uint32_t partition);

/* --- Topic configurations (config_table.c) --- */

/* Kafka's numbers for the types of values. */
enum kafka_config_type {
    KAFKA_CONFIG_BOOLEAN = 1,
    KAFKA_CONFIG_STRING = 2,
    KAFKA_CONFIG_INT = 3,
    KAFKA_CONFIG_LONG = 5,
    KAFKA_CONFIG_DOUBLE = 6,
    KAFKA_CONFIG_LIST = 7
};

struct kafka_config_row {
    const char *name, *default_value;
    int8_t type;         /* enum kafka_config_type */
    int64_t min;         /* Of an integer. */
    const char *choices; /* Separated by spaces; NULL: any value of the type. */
};

extern const struct kafka_config_row kafka_config_table[]; /* Ends with a zeroed row. */

/* Validates a change, and applies it to the object `config`. */
enum rule_result kafka_config_change(struct kafka_job *job, json_t *config, const struct kafka_config_change *change);

/* Refuses values that contradict each other. Call it after the last change. */
enum rule_result kafka_config_check(struct kafka_session *s, struct kafka_job *job, const json_t *config);

/* Makes `config` the job's, and drops the reference. */
void kafka_config_finish(struct kafka_job *job, json_t *config);

/* --- Other files --- */

/* Writes the name of a new partition's stream to `space`, and returns it (lookup.c). */
struct slice kafka_partition_name(struct slice topic, uint32_t partition, char space[KAFKA_STREAM_NAME_SIZE]);

/* Finds the next topic of the session's vhost, and checks no permission. Begin with *cursor = 0. Returns false after the
 * last. The name is valid until the topology changes (lookup.c). */
bool kafka_next_topic(const struct kafka_session *s, uint64_t *cursor, struct slice *name);

/* Appends the configuration of the job's topic to `job->described`. A topic that does not exist has `job->config`
 * (configs.c). */
void kafka_job_describe_topic(struct kafka_session *s, struct kafka_job *job);

kafka_handler kafka_metadata, kafka_describe_cluster;                            /* metadata.c */
kafka_handler kafka_describe_log_dirs;                                           /* log_dirs.c */
kafka_handler kafka_describe_acls, kafka_change_acls, kafka_list_nothing;        /* controls.c */
kafka_handler kafka_create_topics, kafka_create_partitions, kafka_delete_topics; /* topics.c */
kafka_handler kafka_describe_configs, kafka_alter_configs;                       /* configs.c */

#endif
