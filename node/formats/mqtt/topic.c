#include "node/formats/mqtt/topic.h"

#include "base/split.h"

enum { ESCAPE_SIZE = 3, SPARKPLUG_DOT_AT = 5 /* in "spBv1.0" */ };

static const char share_prefix[] = "$share/";
static const char sparkplug_dot[] = "___";
static const struct {
    uint8_t letter;
    const char *escape;
} escapes[] = {{'.', "%2E"}, {'*', "%2A"}, {'%', "%25"}};

bool mqtt_topic_is_valid(struct slice topic)
{
    return topic.size && !memchr(topic.data, '+', topic.size) && !memchr(topic.data, '#', topic.size);
}

bool mqtt_filter_is_shared(struct slice filter)
{
    return split_prefix(&filter, share_prefix);
}

struct slice mqtt_filter_pattern(struct slice filter)
{
    if (split_prefix(&filter, share_prefix)) split_next(&filter, '/');
    return filter;
}

bool mqtt_filter_is_valid(struct slice filter)
{
    if (split_prefix(&filter, share_prefix) && !mqtt_topic_is_valid(split_next(&filter, '/'))) return false;
    if (!filter.size) return false;
    while (filter.data) {
        struct slice level = split_next(&filter, '/');
        bool is_wildcard = slice_is(level, "+") || (slice_is(level, "#") && !filter.data);
        if (level.size && !is_wildcard && !mqtt_topic_is_valid(level)) return false;
    }
    return true;
}

bool mqtt_filter_matches(struct slice filter, struct slice topic)
{
    size_t at = 0;
    if (!filter.size || !topic.size || (topic.data[0] == '$' && filter.data[0] != '$')) return false;
    for (size_t i = 0; i < filter.size; i++) {
        uint8_t wanted = filter.data[i];
        if (wanted == '#') return true;
        if (wanted == '+') {
            while (at < topic.size && topic.data[at] != '/') at++;
        } else if (at == topic.size) {
            return slice_is(slice_of(filter.data + i, filter.size - i), "/#"); /* It includes the parent level. */
        } else if (topic.data[at++] != wanted) {
            return false;
        }
    }
    return at == topic.size;
}

static bool is_at_sparkplug_dot(struct slice text, size_t at, unsigned style)
{
    if (!(style & MQTT_KEYS_SPARKPLUG) || at != SPARKPLUG_DOT_AT) return false;
    return split_prefix(&text, "spAv") || split_prefix(&text, "spBv");
}

/* Returns what stands for the topic's byte at `at` in a key, or NULL if that is a single byte. */
static const char *escape_of(struct slice topic, size_t at, unsigned style)
{
    if (topic.data[at] == '.' && is_at_sparkplug_dot(topic, at, style)) return sparkplug_dot;
    for (size_t i = 0; (style & MQTT_KEYS_ESCAPED) && i < sizeof escapes / sizeof *escapes; i++)
        if (topic.data[at] == escapes[i].letter) return escapes[i].escape;
    return NULL;
}

struct slice mqtt_topic_to_key(struct slice topic, unsigned style, struct mqtt_name *space)
{
    size_t size = 0;
    for (size_t at = 0; at < topic.size; at++) {
        const char *escape = style ? escape_of(topic, at, style) : NULL;
        uint8_t letter = topic.data[at];
        if (size + (escape ? ESCAPE_SIZE : 1) > MQTT_KEY_MAX) return (struct slice){0};
        if (!escape) space->bytes[size++] = letter == '/' ? '.' : letter == '+' ? '*' : letter;
        for (size_t i = 0; escape && i < ESCAPE_SIZE; i++) space->bytes[size++] = (uint8_t)escape[i];
    }
    return slice_of(space->bytes, size);
}

/* Returns the letter that an escape at `at` stands for, or 0. */
static uint8_t unescape(struct slice key, size_t at, unsigned style)
{
    struct slice rest = slice_of(key.data + at, key.size - at);
    if (is_at_sparkplug_dot(key, at, style) && split_prefix(&rest, sparkplug_dot)) return '.';
    for (size_t i = 0; (style & MQTT_KEYS_ESCAPED) && i < sizeof escapes / sizeof *escapes; i++)
        if (split_prefix(&rest, escapes[i].escape)) return escapes[i].letter;
    return 0;
}

struct slice mqtt_key_to_topic(struct slice key, unsigned style, struct mqtt_name *space)
{
    size_t size = 0;
    for (size_t at = 0; at < key.size && size < MQTT_KEY_MAX;) {
        uint8_t escaped = style ? unescape(key, at, style) : 0;
        space->bytes[size++] = escaped ? escaped : key.data[at] == '.' ? '/' : key.data[at];
        at += escaped ? ESCAPE_SIZE : 1;
    }
    return slice_of(space->bytes, size);
}
