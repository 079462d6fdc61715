/* What the configuration of a Kafka topic means for its streams and for its producers. The configuration is a JSON object
 * of strings (kafka_topic.h). Any protocol can declare one, so a value that cannot be used counts as absent.
 *
 * Pure. Thread: the topology's owner. All arguments are borrowed. */
#ifndef WARREN_ROUTER_KAFKA_SETTINGS_H
#define WARREN_ROUTER_KAFKA_SETTINGS_H

#include "router/kafka_topic.h"

#define KAFKA_CLEANUP_KEY "cleanup.policy"
#define KAFKA_COPIES_KEY "min.insync.replicas"

/* A value of KAFKA_CLEANUP_KEY. With neither of the two methods, a topic keeps everything. */
struct kafka_cleanup {
    bool compacts, deletes;
    bool deletes_first; /* The order in the list, which has no effect. */
};

/* Parses a list of `compact` and `delete`, in any case and with any spaces. Returns false if it has another item. */
bool kafka_cleanup_parse(struct slice text, struct kafka_cleanup *cleanup);

/* Returns the list as a static text. */
const char *kafka_cleanup_text(struct kafka_cleanup cleanup);

/* Returns the value in a configuration, which is `delete` by default. */
struct kafka_cleanup kafka_cleanup_of(const json_t *config);

/* Returns the integer under `key` in a configuration, or `otherwise`. */
int64_t kafka_config_integer(const json_t *config, const char *key, int64_t otherwise);

/* Replaces those of a stream's settings that its topic configuration has. */
void kafka_topic_apply_config(const struct topology *t, const struct queue_record *stream,
                              struct queue_settings *settings);

/* What a topic asks of a record batch, and does to it. */
struct kafka_record_rules {
    uint64_t batch_size_max;             /* UINT64_MAX: the topic sets no limit. */
    int64_t before_max_ms, after_max_ms; /* How far a timestamp can be from the broker's time; INT64_MAX: any. */
    int64_t copies_min;                  /* min.insync.replicas */
    bool needs_keys;
    bool refuses_deletion; /* DeleteRecords would remove the last values of keys. */
    bool uses_append_time;
};

/* Returns the rules of a partition's stream. */
struct kafka_record_rules kafka_record_rules(const struct topology *t, const struct queue_record *stream);

#endif
