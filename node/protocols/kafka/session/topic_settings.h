/* The settings of a topic that are in force, as DescribeConfigs and the HTTP API show them.
 *
 * Pure. Thread: the topology's owner. */
#ifndef WARREN_NODE_KAFKA_SESSION_TOPIC_SETTINGS_H
#define WARREN_NODE_KAFKA_SESSION_TOPIC_SETTINGS_H

#include "router/kafka_topic.h"

enum kafka_setting_source {
    KAFKA_SETTING_OF_TOPIC,
    KAFKA_SETTING_OF_STREAM, /* an argument of the stream, or a policy */
    KAFKA_SETTING_DEFAULT,
};

struct kafka_topic_setting {
    const char *name;   /* constant */
    struct slice value; /* borrowed for the visit */
    int8_t type;        /* enum kafka_config_type */
    enum kafka_setting_source source;
};

typedef void kafka_setting_visitor(void *arg, const struct kafka_topic_setting *setting);

/* Calls `visit` for every key. `config` is the topic's own configuration. `stream` is its first partition, or NULL if the
 * topic does not exist yet. Borrows all arguments. */
void kafka_topic_settings_visit(const struct topology *t, const struct queue_record *stream, const json_t *config,
                                uint64_t message_size_max, kafka_setting_visitor *visit, void *arg);

#endif
