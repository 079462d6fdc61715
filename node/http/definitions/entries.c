#include "node/http/definitions/entries.h"

#include <ctype.h>
#include <string.h>

#include "base/check.h"
#include "router/json.h"

/* --- types --- */

enum member_type { TEXT, TRUTH, TABLE, WHOLE_NUMBER, WORDS, KIND };

/* Members are called alike in all sections. */
static const struct {
    const char *name;
    enum member_type type;
} members[] = {
    {"name", TEXT},       {"vhost", TEXT},         {"user", TEXT},
    {"type", TEXT},       {"source", TEXT},        {"destination", TEXT},
    {"exchange", TEXT},   {"routing_key", TEXT},   {"destination_type", KIND},
    {"component", TEXT},  {"pattern", TEXT},       {"apply-to", TEXT},
    {"configure", TEXT},  {"write", TEXT},         {"read", TEXT},
    {"password", TEXT},   {"password_hash", TEXT}, {"hashing_algorithm", TEXT},
    {"durable", TRUTH},   {"auto_delete", TRUTH},  {"internal", TRUTH},
    {"arguments", TABLE}, {"definition", TABLE},   {"priority", WHOLE_NUMBER},
    {"tags", WORDS},      {"metadata", TABLE},     {"owner", TEXT},
    {"combine", TRUTH},
};

static bool is_text(const json_t *object, const char *name, const char *wanted)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text && !strcmp(text, wanted);
}

static bool are_texts(const json_t *list)
{
    size_t i = 0;
    while (i < json_array_size(list) && json_is_string(json_array_get(list, i))) i++;
    return i == json_array_size(list);
}

static bool fits(enum member_type type, const json_t *value)
{
    const char *text = json_string_value(value);
    switch (type) {
    case TEXT:
        return json_is_string(value);
    case TRUTH:
        return json_is_boolean(value);
    case TABLE:
        return json_is_object(value) ||
               (json_is_array(value) && !json_array_size(value)); /* as old versions wrote it */
    case WHOLE_NUMBER:
        return json_is_whole(value);
    case WORDS:
        return text || (json_is_array(value) && are_texts(value)) ||
               (json_is_object(value) && !json_object_size(value)); /* how Lua writes an empty list */
    case KIND:
        return text && (!strcmp(text, "queue") || !strcmp(text, "exchange"));
    }
    return false;
}

static bool types_fit(const json_t *entry, struct err *why)
{
    static const char *const wanted[] = {"a string",
                                         "true or false",
                                         "a JSON object",
                                         "an integer",
                                         "a string or an array of strings",
                                         "\"queue\" or \"exchange\""};
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        const json_t *value = json_object_get(entry, members[i].name);
        if (!value || json_is_null(value) || fits(members[i].type, value)) continue;
        err_set(why, ERR_INVALID, "%s must be %s", members[i].name, wanted[members[i].type]);
        return false;
    }
    return true;
}

/* Ignores case, hyphens, underscores and a final s. */
static bool is_spelled_alike(const char *a, const char *b)
{
    for (;; a++, b++) {
        a += strspn(a, "-_");
        b += strspn(b, "-_");
        if (!*a || tolower((unsigned char)*a) != tolower((unsigned char)*b)) break;
    }
    return (!*a && (!*b || !strcmp(b, "s"))) || (!*b && !strcmp(a, "s"));
}

/* Returns whether one character is added, missing or wrong, or two are swapped. */
static bool is_one_typo_apart(const char *a, const char *b)
{
    while (*a && *a == *b) a++, b++;
    if (!*a || !*b) return strlen(a) + strlen(b) == 1;
    return !strcmp(a + 1, b) || !strcmp(a, b + 1) || !strcmp(a + 1, b + 1) || (a[0] == b[1] && a[1] == b[0] && !strcmp(a + 2, b + 2));
}

/* An import allows other unknown members, because RabbitMQ's versions and its list API add many that say nothing new. */
static bool is_spelled_right(const json_t *entry, struct err *why)
{
    const char *key;
    json_t *value;
    json_object_foreach((json_t *)entry, key, value)
    {
        for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
            bool is_close = is_spelled_alike(key, members[i].name) || is_one_typo_apart(key, members[i].name);
            if (!is_close || json_object_get(entry, members[i].name)) continue;
            err_set(why, ERR_INVALID, "%s is unknown; write %s", key, members[i].name);
            return false;
        }
    }
    return true;
}

/* What AMQP would fill in: a name of the server's making, the queue that was declared last. The registry looks at the
 * names of the rest. */
static bool has_names(const char *section, const json_t *entry, struct err *why)
{
    static const struct {
        const char *section, *member;
        bool may_be_empty; /* the default exchange */
    } names[] = {{"queues", "name", false},
                 {"exchanges", "name", true},
                 {"bindings", "source", true},
                 {"bindings", "destination", false}};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const char *text = json_string_value(json_object_get(entry, names[i].member));
        if (strcmp(section, names[i].section) != 0 || (text && (*text || names[i].may_be_empty))) continue;
        err_set(why, ERR_INVALID, "%s is missing", names[i].member);
        return false;
    }
    return true;
}

bool definitions_entry_is_sound(const char *section, const json_t *entry, struct err *why)
{
    bool is_limits = !strcmp(section, "parameters") && is_text(entry, "component", "vhost-limits");
    const char *member = is_limits ? "value" : "limits"; /* vhosts have lists there, which say what parameters say */
    const json_t *limits = json_object_get(entry, member);
    if (!is_spelled_right(entry, why) || !types_fit(entry, why) || !has_names(section, entry, why)) return false;
    if (!is_limits && (strcmp(section, "users") != 0 || !limits || json_is_null(limits))) return true;
    if (fits(TABLE, limits)) return true;
    err_set(why, ERR_INVALID, "%s must be a JSON object", member);
    return false;
}

bool definitions_entry_has_known_members(const char *section, const json_t *entry, struct err *why)
{
    static const struct {
        const char *section, *members[12];
    } known[] = {
        {"users", {"name", "password", "password_hash", "hashing_algorithm", "password_scram", "tags", "limits"}},
        {"vhosts", {"name", "description", "tags", "metadata", "limits", "default_queue_type", "tracing", "protected_from_deletion",
                    "consumer_timeout", "rabbitmq_defaults"}},
        {"permissions", {"user", "vhost", "configure", "write", "read"}},
        {"topic_permissions", {"user", "vhost", "exchange", "write", "read"}},
        {"global_parameters", {"name", "value"}},
        {"parameters", {"name", "vhost", "component", "value", "owner"}},
        {"policies", {"name", "vhost", "pattern", "apply-to", "definition", "priority", "owner", "combine"}},
        {"queues", {"name", "vhost", "type", "durable", "auto_delete", "arguments", "rabbitmq_defaults"}},
        {"exchanges", {"name", "vhost", "type", "durable", "auto_delete", "internal", "arguments"}},
        {"bindings", {"source", "vhost", "destination", "destination_type", "routing_key", "arguments", "properties_key"}},
    };
    size_t row = 0;
    const char *key;
    json_t *value;
    while (row < sizeof known / sizeof known[0] && strcmp(known[row].section, section) != 0) row++;
    CHECK(row < sizeof known / sizeof known[0]);
    json_object_foreach((json_t *)entry, key, value)
    {
        const char *const *member = known[row].members;
        while (*member && strcmp(*member, key) != 0) member++;
        if (*member) continue;
        err_set(why, ERR_INVALID, "%s is unknown in %s; correct it or delete it", key, section);
        return false;
    }
    return true;
}

/* --- what is not there --- */

static const char *const exchange_types[] = {"x-jms-topic", "x-rtopic", "x-lvc", "x-script", "x-riak", "x-event"};

const char *definitions_not_there(const char *section, const json_t *entry)
{
    for (size_t i = 0; !strcmp(section, "exchanges") && i < sizeof exchange_types / sizeof exchange_types[0]; i++)
        if (is_text(entry, "type", exchange_types[i]))
            return "this exchange type is not supported; change the type or remove the exchange";
    return NULL;
}
