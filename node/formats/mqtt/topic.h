/* Topics and filters, and their conversion to and from routing keys. Pure; any thread; results borrow from arguments. */
#ifndef WARREN_NODE_MQTT_TOPIC_H
#define WARREN_NODE_MQTT_TOPIC_H

#include "base/slice.h"

enum { MQTT_KEY_MAX = 255 /* bytes of a routing key, and so of a topic */ };

/* How topics become keys, besides the exchange of `/` for `.` and of `+` for `*`. */
enum {
    MQTT_KEYS_SPARKPLUG = 1, /* The dot of a first level such as `spBv1.0` becomes `___`. */
    MQTT_KEYS_ESCAPED = 2,   /* `.`, `*` and `%` become `%2E`, `%2A` and `%25`. */
};

/* Space for a routing key or a topic. */
struct mqtt_name {
    uint8_t bytes[MQTT_KEY_MAX];
};

/* Returns true if the string is not empty and has no wildcard. */
bool mqtt_topic_is_valid(struct slice topic);

/* Returns true if the string is a filter, or a shared subscription's `$share/NAME/FILTER`. */
bool mqtt_filter_is_valid(struct slice filter);

/* Returns true if the filter begins with `$share/`. */
bool mqtt_filter_is_shared(struct slice filter);

/* Returns the filter without `$share/NAME/`. */
struct slice mqtt_filter_pattern(struct slice filter);

/* Matches a topic against a valid filter that is not shared (section 4.7). */
bool mqtt_filter_matches(struct slice filter, struct slice topic);

/* Converts a topic or a filter to a routing key in `space`. Its data is NULL if it would be too long. */
struct slice mqtt_topic_to_key(struct slice topic, unsigned style, struct mqtt_name *space);

/* Converts a routing key of at most MQTT_KEY_MAX bytes to a topic in `space`, which need not be valid. */
struct slice mqtt_key_to_topic(struct slice key, unsigned style, struct mqtt_name *space);

#endif
