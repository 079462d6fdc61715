/* Validates the definition of a policy against setting_table.h, with RabbitMQ's error texts. */
#include "router/json.h"
#include "router/members.h"
#include "router/policy.h"
#include "router/queue_arguments.h"
#include "router/setting_syntax.h"
#include "router/topology_internal.h"

static bool is_trimmed(struct slice text, int64_t size_max)
{
    return text.size && (int64_t)text.size <= size_max && text.data[0] > ' ' && text.data[text.size - 1] > ' ';
}

/* Every replica of the meta group calls this, so its result for a released key must never change. */
static bool fits(const struct setting_row *row, const json_t *value, bool of_operator)
{
    struct slice text = slice_of(json_string_value(value), json_string_length(value));
    int64_t age_ms, min = of_operator && row->policy_min < 0 ? 0 : row->policy_min; /* Operators cannot lift limits. */
    struct parsed_setting parsed;
    if (setting_has_syntax(row)) return setting_parse_json(row, value, &parsed);
    if (setting_is_number(row)) return json_is_integer(value) && json_integer_value(value) >= min;
    if (row->type == VALUE_ANY) return true;
    if (row->type == VALUE_BOOLEAN) return json_is_boolean(value);
    if (!text.data) return false;
    if (row->type == VALUE_CHOICE) return setting_find_choice(row, text) >= 0;
    if (row->type == VALUE_AGE) return setting_is_for_streams_only(row) || queue_age_parse(text, &age_ms);
    return row->type != VALUE_TRIMMED || is_trimmed(text, row->max);
}

static void describe_invalid(const struct setting_row *row, const json_t *value, struct buf *text)
{
    json_print_erlang(value, text);
    buf_printf(text, " is not a valid %s", row->noun);
    struct parsed_setting parsed;
    if (setting_has_syntax(row) && !setting_parse_json(row, value, &parsed)) buf_printf(text, ": %s", parsed.error);
}

static bool refused(struct topology_result *r, const struct buf *text)
{
    if (r) refuse(r, 400, "Validation failed\n\n%.*s\n", SLICE_FORMAT(buf_slice(text)));
    return false;
}

static bool stream_accepts(const struct setting_row *row, const json_t *value)
{
    int64_t number = json_integer_value(value);
    if (setting_is_number(row)) return number >= row->min && number <= row->max;
    return row->type != VALUE_AGE ||
           queue_age_parse(slice_of(json_string_value(value), json_string_length(value)), &number);
}

bool policy_check_bounds(const json_t *definition, struct topology_result *r)
{
    struct buf wrong = {0};
    FOR_SETTINGS(row) {
        const json_t *value = row->key ? json_object_get(definition, row->key) : NULL;
        if (!value || wrong.size) continue;
        if (setting_is_string(row) && (int64_t)json_string_length(value) > row->max) {
            buf_printf(&wrong, "%s must be at most %lld bytes long", row->key, (long long)row->max);
        } else if (row->level >= LEVEL_OF_VERSION_1 && row->type == VALUE_INTEGER &&
                   json_integer_value(value) > row->max) {
            buf_printf(&wrong, "%s must be at most %lld", row->key, (long long)row->max);
        } else if (setting_is_for_streams_only(row) && !stream_accepts(row, value)) {
            describe_invalid(row, value, &wrong);
            if (row->min) buf_printf(&wrong, ". Valid range is %lld-%lld", (long long)row->min, (long long)row->max);
        }
    }
    bool ok = !wrong.size || refused(r, &wrong);
    buf_close(&wrong);
    return ok;
}

/* A new cluster, at level 0, accepts what all its possible members know. The keys of streams predate streams. */
static bool is_too_new(const struct setting_row *row, uint16_t level)
{
    if (!level || setting_is_for_streams_only(row)) return !setting_is_available(row, level);
    return level < row->level;
}

bool policy_check_level(const struct topology *t, const struct registry_item *item, struct topology_result *r)
{
    struct {
        const char *key;
        int level;
    } newer = {0};
    json_t *policy = json_of(item->value, NULL);
    const json_t *definition = json_object_get(policy, "definition");
    FOR_SETTINGS(row)
        if (row->key && is_too_new(row, topology_level(t)) && json_object_get(definition, row->key))
            newer.key = row->key, newer.level = row->level;
    if (json_object_get(policy, POLICY_COMBINE_KEY) && topology_level(t) < LEVEL_OF_VERSION_1_3)
        newer.key = POLICY_COMBINE_KEY, newer.level = LEVEL_OF_VERSION_1_3;
    json_decref(policy);
    if (newer.key) refuse(r, 400, "%s requires feature level %d; start and upgrade all nodes first", newer.key, newer.level);
    return !newer.key;
}

static bool one_upstream(const json_t *definition, struct topology_result *r)
{
    int named = !!json_object_get(definition, "federation-upstream") +
                !!json_object_get(definition, "federation-upstream-set") +
                !!json_object_get(definition, "federation-upstream-pattern");
    if (named > 1 && r)
        refuse(r, 400,
               "Validation failed\n\ncannot specify federation-upstream, federation-upstream-set and "
               "federation-upstream-pattern together\n");
    return named <= 1;
}

/* `value`, if any, stands between the words. */
static bool bad_ha(struct topology_result *r, const char *words, const json_t *value, const char *more)
{
    struct buf text = {0};
    buf_printf(&text, "%s", words);
    if (value) json_print_erlang(value, &text);
    buf_printf(&text, "%s", more);
    refused(r, &text);
    buf_close(&text);
    return false;
}

/* ha-mode and what belongs to it fit together. */
static bool ha_is_whole(const json_t *definition, struct topology_result *r)
{
    static const char *const others[] = {"ha-params", "ha-sync-mode", "ha-sync-batch-size", "ha-promote-on-shutdown",
                                         "ha-promote-on-failure"};
    const json_t *params = json_object_get(definition, "ha-params");
    const char *mode = json_string_value(json_object_get(definition, "ha-mode"));
    size_t i;
    for (i = 0; !mode && i < sizeof others / sizeof others[0]; i++)
        if (json_object_get(definition, others[i]))
            return bad_ha(r, "ha-mode must be specified to specify ha-params, ha-sync-mode or ha-promote-on-shutdown",
                          NULL, "");
    if (!mode) return true;
    if (!strcmp(mode, "all")) return !params || bad_ha(r, "ha-mode=\"all\" does not take parameters", NULL, "");
    if (!strcmp(mode, "exactly")) {
        if (!params) return bad_ha(r, "ha-mode=\"exactly\" takes an integer, none given", NULL, "");
        return json_integer_value(params) > 0 || bad_ha(r, "ha-mode=\"exactly\" takes an integer, ", params, " given");
    }
    if (!json_is_array(params))
        return bad_ha(r, "ha-mode=\"nodes\" takes a list, ", params ? params : json_null(), " given");
    if (!json_array_size(params)) return bad_ha(r, "ha-mode=\"nodes\" list must be non-empty", NULL, "");
    for (i = 0; i < json_array_size(params); i++) {
        const json_t *item = json_array_get(params, i);
        if (!json_is_string(item))
            return bad_ha(r, "ha-mode=\"nodes\" takes a list of strings, [", item, "] was not a string");
    }
    return true;
}

bool policy_check_definition(const json_t *definition, bool of_operator, struct topology_result *r)
{
    const char *name;
    json_t *value;
    struct buf unknown = {0}, wrong = {0};
    json_object_foreach((json_t *)definition, name, value)
    {
        const struct setting_row *row = setting_of_key(name);
        if (!row || (of_operator && !(row->flags & IN_OPERATOR_POLICY))) {
            buf_printf(&unknown, "%s{<<\"%s\">>,", unknown.size ? "," : "[", name);
            json_print_erlang(value, &unknown);
            buf_printf(&unknown, "}");
        } else if (!wrong.size && !fits(row, value, of_operator)) {
            describe_invalid(row, value, &wrong);
        }
    }
    if (unknown.size) buf_printf(&unknown, "] are not recognised policy settings");
    bool ok = !wrong.size && !unknown.size;
    if (!ok) refused(r, wrong.size ? &wrong : &unknown);
    buf_close(&unknown);
    buf_close(&wrong);
    return ok && one_upstream(definition, r) && ha_is_whole(definition, r);
}
