#include "router/policy.h"

#include "base/field_table.h"
#include "base/split.h"
#include "router/creator.h"
#include "router/dead_letter_queue.h"
#include "router/jms.h"
#include "router/json.h"
#include "router/kafka_settings.h"
#include "router/members.h"
#include "router/migration_vhost.h"
#include "router/pattern.h"
#include "router/policy_index.h"
#include "router/queue_changes.h"
#include "router/queue_defaults.h"
#include "router/retention_upgrade.h"
#include "router/setting_syntax.h"
#include "router/topology_internal.h"
#include "router/withheld_policy.h"

enum { DEFAULT_FIRST_RETRY_MS = 1000 };

#define COMPACTION_KEY "compaction-key"
#define REPLAY_AGE_KEY "replay-age"
#define REPLAY_BYTES_KEY "replay-bytes"
#define DEAD_LETTER_EXCHANGE_KEY "dead-letter-exchange"
#define DEAD_LETTER_ROUTING_KEY "dead-letter-routing-key"

static bool is_stream_key(const char *key)
{
    const struct setting_row *row = setting_of_key(key);
    return row && (row->flags & IN_STREAM_POLICY);
}

static bool concerns_log(const json_t *definition)
{
    const char *key;
    json_t *value;
    json_object_foreach((json_t *)definition, key, value)
        if (!is_stream_key(key)) return false;
    return definition != NULL;
}

/* A stream takes the size limit from an operator policy whatever its other keys are. */
static bool suits_streams(const struct policy *p)
{
    if (p->item->kind == REGISTRY_POLICY) return concerns_log(p->definition);
    return json_object_get(p->definition, "max-length-bytes") != NULL;
}

uint64_t policy_version(const struct topology *t)
{
    return t->policy_version;
}

/* --- which fit --- */

static bool matches(struct policy *p, struct slice name, enum policy_target target)
{
    return (p->targets & target) && policy_pattern(p) && pattern_matches(policy_pattern(p), name);
}

static bool fits(struct policy *p, struct slice name, enum policy_target target)
{
    return !p->combines && matches(p, name, target);
}

/* Returns the list from the first policy that fits on. It is empty if none does. */
static ranked_policies fitting(ranked_policies list, struct slice name, enum policy_target target)
{
    while (*list && !fits(*list, name, target)) list++;
    return list;
}

static bool has_argument(const struct queue_record *queue, const struct setting_row *row)
{
    struct table_value v;
    if (!table_find(queue->arguments, slice_str(row->argument), &v)) return false;
    return !setting_is_string(row) || (v.type == 'S' && (int64_t)v.bytes.size >= row->min);
}

/* Returns true if the stream's argument or its topic's configuration says whether it is compacted. */
static bool decides_own_compaction(const struct topology *t, const struct queue_record *stream)
{
    struct kafka_cleanup cleanup;
    struct slice text = kafka_topic_config(t, stream);
    json_t *config = text.size ? json_of(text, NULL) : NULL;
    struct slice list = json_text(config, KAFKA_CLEANUP_KEY);
    bool has_cleanup = list.data && kafka_cleanup_parse(list, &cleanup);
    json_decref(config);
    return has_cleanup || has_argument(stream, setting_of_key(COMPACTION_KEY));
}

/* Returns the policy that compacts the stream, or NULL. It need not have the highest priority, because any other policy
 * could then delete the last values of keys. */
static const struct policy *compacting_policy(const struct topology *t, ranked_policies list, const struct queue_record *stream)
{
    for (; *list; list++)
        if (json_object_get((*list)->definition, COMPACTION_KEY) && fits(*list, stream->name, STREAMS))
            return decides_own_compaction(t, stream) ? NULL : *list;
    return NULL;
}

/* `best` begins with the stream's matching policy with the highest priority, or is empty. */
static struct policy_fallback fallback_of(const struct topology *t, ranked_policies best, const struct queue_record *stream)
{
    if (!*best || suits_streams(*best) || topology_level(t) < LEVEL_OF_VERSION_1_1 || retention_has_old_rules(t))
        return (struct policy_fallback){0};
    for (struct policy *p; (p = *++best);) {
        if (!suits_streams(p) || !fits(p, stream->name, STREAMS)) continue;
        bool is_withheld = stream->id && stream->id <= withheld_policy_last_queue(t, p->item, WITHHELD_FROM_STREAMS);
        return (struct policy_fallback){p->item, is_withheld ? NULL : p->definition};
    }
    return (struct policy_fallback){0};
}

/* Returns the policy that replaces the list's first for queues of this type, or NULL. With the same pattern, it could otherwise
 * never apply. With another pattern, the first may well be meant for this queue, because all its keys work in Warren. */
static const struct policy *twin_for_type(ranked_policies list, enum policy_target type)
{
    const struct policy *best = *list;
    if (!(best->targets & best->unsuited & type)) return NULL;
    for (const struct policy *p; (p = *++list);)
        if (!p->combines && (p->targets & ~p->unsuited & type) && slice_equal(p->expression, best->expression)) return p;
    return NULL;
}

/* `best` may be empty. */
static ranked_policies choose_by_type(const struct topology *t, ranked_policies best, const struct queue_record *queue,
                                      enum policy_target type)
{
    const struct policy *twin = *best ? twin_for_type(best, type) : NULL;
    if (!twin || (queue->id && queue->id <= withheld_policy_last_queue(t, twin->item, WITHHELD_FROM_QUEUES))) return best;
    while (*best != twin && (((*best)->unsuited & type) || !fits(*best, queue->name, type))) best++; /* One between them goes first. */
    return best;
}

static bool keeps_copies(const struct policy *p)
{
    return json_object_get(p->definition, REPLAY_AGE_KEY) || json_object_get(p->definition, REPLAY_BYTES_KEY);
}

/* Otherwise a policy that says nothing about replay would delete the copies by matching for a moment. */
static const json_t *replay_definition(ranked_policies list, const struct queue_record *queue, enum policy_target type)
{
    for (; *list; list++)
        if (keeps_copies(*list) && fits(*list, queue->name, type)) return (*list)->definition;
    return NULL;
}

static const char *const dead_letter_keys[] = {DEAD_LETTER_EXCHANGE_KEY, DEAD_LETTER_ROUTING_KEY, DEAD_LETTER_QUEUE_KEY};

static bool is_dead_letter_key(const char *key)
{
    for (size_t i = 0; i < sizeof dead_letter_keys / sizeof *dead_letter_keys; i++)
        if (!strcmp(key, dead_letter_keys[i])) return true;
    return false;
}

bool policy_directs_dead_letters(const json_t *definition)
{
    const char *key;
    json_t *value;
    json_object_foreach((json_t *)definition, key, value)
        if (is_dead_letter_key(key)) return true;
    return false;
}

/* `queue` may be a copy, or not in this topology yet, and only the topology's own record has the creator. */
static bool is_private_from(const struct topology *t, const struct policy *p, const struct queue_record *queue)
{
    if (!queue->exclusive) return false;
    struct slice owner = json_text(p->value, POLICY_OWNER_KEY);
    const struct queue_record *record = topology_queue_by_id(t, queue->id);
    return owner.size && !(record && slice_equal(owner, creator_of_queue(record)));
}

/* A queue must not discard what RabbitMQ would dead-letter with the same policies. `list` begins with the queue's own. */
static const json_t *dead_letter_definition(const struct topology *t, ranked_policies list, const struct queue_record *queue,
                                            enum policy_target type)
{
    if (!((*list)->unsuited & type) || json_object_get((*list)->definition, DEAD_LETTER_EXCHANGE_KEY)) return NULL;
    if (has_argument(queue, setting_of_key(DEAD_LETTER_EXCHANGE_KEY))) return NULL;
    for (struct policy *p; (p = *++list);)
        if (!(p->unsuited & type) && fits(p, queue->name, type))
            return json_object_get(p->definition, DEAD_LETTER_EXCHANGE_KEY) && !is_private_from(t, p, queue) ? p->definition : NULL;
    return NULL;
}

/* A key that the queue would ignore in an ordinary policy must not hide the value of another policy. */
static bool takes_key(const struct topology *t, const struct queue_record *queue, const struct policy *p, const struct setting_row *row)
{
    if (queue_arguments_of_log(queue->arguments)) return (row->flags & FROM_ANY_POLICY) || concerns_log(p->definition);
    if (is_dead_letter_key(row->key) && is_private_from(t, p, queue)) return false;
    return !dead_letter_queue_ignores_limit(queue->name, row->key, p->expression);
}

static bool is_federation_key(const char *key)
{
    return split_begins(slice_str(key), "federation-upstream");
}

const json_t *policy_federation(const struct policy_match *m)
{
    FOR_SETTINGS(row)
        if (m->combined[row - setting_table] && is_federation_key(row->key)) return m->combined[row - setting_table]->definition;
    return m->definition;
}

/* `queue` is NULL for an exchange. */
static void combine(const struct topology *t, const struct policy *p, const struct queue_record *queue, struct policy_match *m)
{
    bool is_federated = policy_federation(m) != m->definition; /* The three keys exclude each other. */
    FOR_SETTINGS(row) {
        if (!row->key || m->combined[row - setting_table] || !json_object_get(p->definition, row->key)) continue;
        if ((queue && !takes_key(t, queue, p, row)) || (is_federated && is_federation_key(row->key))) continue;
        m->combined[row - setting_table] = p;
        m->is_combined = true;
    }
}

static const struct policy *combining_policy(const struct policy_match *m, const char *key)
{
    const struct setting_row *row = m->is_combined ? setting_of_key(key) : NULL;
    return row ? m->combined[row - setting_table] : NULL;
}

/* Returns the definition of the combining policy that gives the key, or else `otherwise`. */
static const json_t *definition_for(const struct policy_match *m, const char *key, const json_t *otherwise)
{
    const struct policy *p = combining_policy(m, key);
    return p ? p->definition : otherwise;
}

static void add_combined_keys(const struct policy_match *m, json_t *definition)
{
    FOR_SETTINGS(row) {
        const struct policy *p = m->combined[row - setting_table];
        if (p) json_object_set(definition, row->key, json_object_get(p->definition, row->key));
    }
}

json_t *policy_combined_names(const struct policy_match *m)
{
    json_t *names = m->is_combined ? json_array() : NULL;
    for (size_t i = 0; names && i < SETTINGS_MAX; i++) {
        size_t first = 0;
        while (m->combined[first] != m->combined[i]) first++;
        if (!m->combined[i] || first < i) continue;
        json_array_append_new(names, json_stringn((const char *)m->combined[i]->item->name.data, m->combined[i]->item->name.size));
    }
    return names;
}

/* `queue` is NULL for an exchange. */
static void match(const struct topology *t, struct slice vhost, struct slice name, enum policy_target target,
                  const struct queue_record *queue, struct policy_match *m)
{
    ranked_policies candidates = policy_index_candidates(t, REGISTRY_POLICY, vhost, name);
    ranked_policies best = fitting(candidates, name, target), chosen = best;
    ranked_policies of_operators = fitting(policy_index_candidates(t, REGISTRY_OPERATOR_POLICY, vhost, name), name, target);
    bool chooses = (target & (CLASSIC_QUEUES | QUORUM_QUEUES)) && topology_level(t) >= LEVEL_OF_VERSION_1_3;
    if (chooses) chosen = choose_by_type(t, best, queue, target);
    if (chooses) of_operators = choose_by_type(t, of_operators, queue, target);
    const struct policy *own = *chosen, *operators = *of_operators;
    *m = (struct policy_match){own ? own->item : NULL, operators ? operators->item : NULL, own ? own->definition : NULL,
                               operators ? operators->definition : NULL};
    if (own) m->pattern = own->expression;
    if (chooses && own) m->replay_definition = replay_definition(best, queue, target);
    if (chooses && own) m->dead_letter_definition = dead_letter_definition(t, chosen, queue, target);
    if (chooses && own) m->is_private = is_private_from(t, own, queue);
    for (; *candidates; candidates++)
        if ((*candidates)->combines && matches(*candidates, name, target)) combine(t, *candidates, queue, m);
    if (target != STREAMS) return;
    const struct policy *compacting = compacting_policy(t, best, queue);
    m->fallback = compacting ? (struct policy_fallback){compacting->item, compacting->definition} : fallback_of(t, best, queue);
    m->operator_fallback = fallback_of(t, of_operators, queue);
}

/* Patterns are ignored, because replicated state must not depend on a node's library for regular expressions. */
static void withhold_outranked(struct topology *t, ranked_policies list)
{
    bool is_outranked = false;
    for (; *list; list++) {
        if (!((*list)->targets & STREAMS)) continue;
        if (!suits_streams(*list)) is_outranked = true;
        else if (is_outranked) withheld_policy_add(t, (*list)->item, WITHHELD_FROM_STREAMS);
    }
}

void policy_withhold_outranked(struct topology *t)
{
    if (!t->last_queue_id) return;
    policy_index_visit_vhosts(t, REGISTRY_POLICY, withhold_outranked);
    policy_index_visit_vhosts(t, REGISTRY_OPERATOR_POLICY, withhold_outranked);
}

static void withhold_twins(struct topology *t, ranked_policies list)
{
    for (; *list; list++) {
        const struct policy *classic = twin_for_type(list, CLASSIC_QUEUES), *quorum = twin_for_type(list, QUORUM_QUEUES);
        if (classic) withheld_policy_add(t, classic->item, WITHHELD_FROM_QUEUES);
        if (quorum) withheld_policy_add(t, quorum->item, WITHHELD_FROM_QUEUES);
    }
}

void policy_withhold_twins(struct topology *t)
{
    if (!t->last_queue_id) return;
    policy_index_visit_vhosts(t, REGISTRY_POLICY, withhold_twins);
    policy_index_visit_vhosts(t, REGISTRY_OPERATOR_POLICY, withhold_twins);
}

static void match_queue(const struct topology *t, const struct queue_record *queue, bool is_exempt, struct policy_match *m)
{
    struct table_value type;
    enum policy_target target = CLASSIC_QUEUES;
    if (table_find(queue->arguments, slice_str("x-queue-type"), &type) && type.type == 'S') {
        if (slice_is(type.bytes, "quorum")) target = QUORUM_QUEUES;
        if (slice_is(type.bytes, "stream")) target = STREAMS;
    }
    if (topology_is_reply_queue(queue->name) || is_exempt) *m = (struct policy_match){0};
    else match(t, queue->vhost, queue->name, target, queue, m);
}

void policy_of_queue(const struct topology *t, const struct queue_record *queue, struct policy_match *m)
{
    match_queue(t, queue, migration_holds_queue(t, queue->name), m);
}

void policy_of_replicas(const struct topology *t, const struct queue_record *queue, struct policy_match *m)
{
    match_queue(t, queue, migration_places_queue(t, queue->name), m);
}

void policy_of_exchange(const struct topology *t, const struct exchange *exchange, struct policy_match *m)
{
    match(t, exchange->vhost, exchange->name, EXCHANGES, NULL, m);
}

static bool is_lower_rate(const char *key, const json_t *left, const json_t *right)
{
    const struct setting_row *row = setting_of_key(key);
    struct parsed_setting a, b;
    return row && row->type == VALUE_RATE && setting_parse_json(row, left, &a) && setting_parse_json(row, right, &b) &&
           a.number < b.number;
}

/* Returns the definition from which a queue takes the key if its own policy lacks it, or NULL. */
static const json_t *further_definition(const struct policy_match *m, const char *key)
{
    if (m->replay_definition && (!strcmp(key, REPLAY_AGE_KEY) || !strcmp(key, REPLAY_BYTES_KEY))) return m->replay_definition;
    if (!m->dead_letter_definition) return NULL;
    return !strcmp(key, DEAD_LETTER_EXCHANGE_KEY) || !strcmp(key, DEAD_LETTER_ROUTING_KEY) ? m->dead_letter_definition : NULL;
}

const json_t *policy_key_value(const struct policy_match *m, const char *key)
{
    const json_t *own = m->definition ? json_object_get(m->definition, key) : NULL;
    const json_t *operators = m->operator_definition ? json_object_get(m->operator_definition, key) : NULL;
    if (m->is_private && is_dead_letter_key(key)) own = NULL;
    if (!own && m->fallback.definition && is_stream_key(key)) own = json_object_get(m->fallback.definition, key);
    if (!own) own = json_object_get(further_definition(m, key), key);
    if (combining_policy(m, key)) own = json_object_get(combining_policy(m, key)->definition, key);
    if (!operators) operators = json_object_get(m->operator_fallback.definition, key);
    if (!own || !operators) return own ? own : operators;
    if (is_lower_rate(key, own, operators)) return own;
    bool numbers = json_is_integer(own) && json_is_integer(operators);
    /* a delivery limit of -1 is none */
    return numbers && (uint64_t)json_integer_value(own) < (uint64_t)json_integer_value(operators) ? own : operators;
}

json_t *policy_effective_definition(const struct policy_match *m)
{
    json_t *all = json_object(), *combined = json_object(), *value;
    const json_t *const sources[] = {m->definition, m->operator_definition, m->replay_definition, m->dead_letter_definition, combined};
    const char *key;
    add_combined_keys(m, combined);
    for (size_t i = 0; i < sizeof sources / sizeof *sources; i++)
        json_object_foreach((json_t *)sources[i], key, value)
            if (policy_key_value(m, key)) json_object_set(all, key, (json_t *)policy_key_value(m, key));
    json_decref(combined);
    return all;
}

/* --- with a queue's arguments --- */

static struct slice word(const struct policy_match *m, const char *key)
{
    return slice_json(policy_key_value(m, key));
}

/* Returns a new object with the keys of `definition` that have one of the `flags`. */
static json_t *keys_with(const json_t *definition, unsigned flags)
{
    json_t *kept = json_object(), *value;
    const char *key;
    json_object_foreach((json_t *)definition, key, value)
    {
        const struct setting_row *row = setting_of_key(key);
        if (row && (row->flags & flags)) json_object_set(kept, key, value);
    }
    return kept;
}

static bool merges_into_streams(const struct setting_row *row)
{
    return (row->flags & FOR_STREAMS) && row->field && row->merge != MERGE_NONE;
}

static json_t *in_force_for_log(struct policy_match *m)
{
    json_t *own = keys_with(m->definition, FROM_ANY_POLICY | (concerns_log(m->definition) ? IN_STREAM_POLICY : 0));
    json_t *operators = keys_with(m->operator_definition, FROM_ANY_POLICY | FOR_STREAMS);
    json_t *more = keys_with(m->operator_fallback.definition, FROM_ANY_POLICY | FOR_STREAMS);
    json_object_update_missing(operators, more);
    json_decref(more);
    if (m->operator_fallback.definition) m->operator_policy = m->operator_fallback.item;
    if (m->fallback.definition) {
        FOR_SETTINGS(row)
            if (row->key && merges_into_streams(row)) json_object_del(own, row->key);
        more = keys_with(m->fallback.definition, IN_STREAM_POLICY);
        json_object_update_missing(own, more);
        json_decref(more);
        m->policy = m->fallback.item;
    }
    if (!json_object_size(own)) m->policy = NULL;
    add_combined_keys(m, own);
    struct policy_match kept = {.definition = own, .operator_definition = operators};
    json_t *all = policy_effective_definition(&kept);
    if (!json_object_size(operators)) m->operator_policy = NULL;
    json_decref(own);
    json_decref(operators);
    return all;
}

/* Like policy_key_value(), but without what a dead-letter queue ignores. */
static const json_t *value_for_queue(const struct policy_match *m, const struct queue_record *queue, const char *key)
{
    if (dead_letter_queue_ignores_key(queue->name, key)) return NULL;
    if (dead_letter_queue_ignores_limit(queue->name, key, m->pattern) && !combining_policy(m, key))
        return json_object_get(m->operator_definition, key);
    return policy_key_value(m, key);
}

json_t *policy_in_force(const struct queue_record *queue, struct policy_match *m)
{
    if (queue->is_log) return in_force_for_log(m);
    json_t *all = policy_effective_definition(m);
    FOR_SETTINGS(row) {
        if (!row->key || !json_object_get(all, row->key)) continue;
        const json_t *value = setting_is_for_streams_only(row) ? NULL : value_for_queue(m, queue, row->key);
        if (value) json_object_set(all, row->key, (json_t *)value);
        else json_object_del(all, row->key);
    }
    return all;
}

/* Values are told apart by their address. All `true` have one, as have all `false`, so the order matters too. */
const struct registry_item *policy_source(const struct topology *t, const struct queue_record *queue, const struct setting_row *row,
                                          const json_t *value)
{
    struct policy_match m;
    policy_of_queue(t, queue, &m);
    if (combining_policy(&m, row->key) && json_object_get(definition_for(&m, row->key, NULL), row->key) == value)
        return combining_policy(&m, row->key)->item;
    for (enum registry_kind kind = REGISTRY_POLICY; kind <= REGISTRY_OPERATOR_POLICY; kind++)
        for (ranked_policies list = policy_index_candidates(t, kind, queue->vhost, queue->name); *list; list++)
            if (json_object_get((*list)->definition, row->key) == value && (!json_is_boolean(value) || (*list)->item == m.policy))
                return (*list)->item;
    return NULL;
}

/* Returns a negative number for a value that sets nothing, and 0 for any other string. */
static int64_t number_of(const struct setting_row *row, const json_t *value, struct slice text)
{
    int64_t number = json_is_integer(value) ? json_integer_value(value) : QUEUE_NO_LIMIT;
    if (setting_is_string(row)) return text.data && (int64_t)text.size >= row->min ? 0 : QUEUE_NO_LIMIT;
    if (row->type == VALUE_BOOLEAN) return json_is_true(value);
    if (row->type == VALUE_CHOICE) return setting_find_choice(row, text);
    if (row->type == VALUE_AGE) return queue_age_parse(text, &number) ? number : QUEUE_NO_LIMIT;
    return number < row->max ? number : row->max;
}

static void merge_value(const struct setting_row *row, enum setting_merge rule, const json_t *value,
                        struct queue_settings *settings)
{
    if (!value) return;
    struct slice text = slice_of(json_string_value(value), json_string_length(value));
    int64_t limit = rule == MERGE_LOWEST ? setting_get(row, settings) : QUEUE_NO_LIMIT;
    if (setting_has_syntax(row)) {
        struct parsed_setting parsed;
        if (setting_parse_json(row, value, &parsed) && (limit < 0 || parsed.number < limit))
            setting_set_parsed(row, settings, &parsed);
        return;
    }
    int64_t number = number_of(row, value, text);
    if (number >= 0 && (limit < 0 || number < limit)) setting_set(row, settings, number, text);
}

bool policy_value_is_in_force(const struct setting_row *row, const json_t *value, const struct queue_settings *settings)
{
    struct queue_settings with_value = *settings;
    merge_value(row, MERGE_POLICY_FIRST, value, &with_value);
    return setting_is_same(row, &with_value, settings);
}

/* Limits apply to a compacted stream only if whoever asks for compaction also sets one. Otherwise a policy for all
 * streams would delete the last values of keys. */
static void choose_compaction(bool has_limit, struct queue_settings *settings)
{
    struct compaction_settings *c = &settings->compaction;
    if (!c->header.size || c->header.size > UINT8_MAX) return;
    c->mode = has_limit ? COMPACTION_AND_RETENTION : COMPACTION_ONLY;
    if (slice_is(c->header, KAFKA_HEADER_KEY)) c->header = (struct slice){0};
}

static bool has_retention(const json_t *definition)
{
    return json_object_get(definition, "max-age") || json_object_get(definition, "max-length-bytes");
}

/* As in RabbitMQ, a stream's policy overrides its arguments, and an operator policy can only lower the result. As in
 * Kafka, a topic's own configuration overrides the defaults, which the policy provides. */
static void merge_into_stream(const struct topology *t, const struct policy_match *m, const struct queue_record *stream,
                              struct queue_settings *settings)
{
    const json_t *own = m->fallback.definition;
    if (!own && concerns_log(m->definition)) own = m->definition;
    const json_t *operators =
        m->operator_fallback.definition ? m->operator_fallback.definition : m->operator_definition;
    struct compaction_settings *c = &settings->compaction;
    bool has_limit = c->header.size ? settings->log_age_ms >= 0 || settings->max_length_bytes >= 0
                                    : has_retention(definition_for(m, COMPACTION_KEY, own));
    FOR_SETTINGS(row)
        if (merges_into_streams(row) && !(row->merge == MERGE_ARGUMENT_FIRST && has_argument(stream, row)))
            merge_value(row, MERGE_POLICY_FIRST, json_object_get(definition_for(m, row->key, own), row->key), settings);
    choose_compaction(has_limit, settings);
    kafka_topic_apply_config(t, stream, settings);
    FOR_SETTINGS(row)
        if (merges_into_streams(row)) merge_value(row, row->merge, json_object_get(operators, row->key), settings);
    if (c->mode == COMPACTION_ONLY) settings->log_age_ms = settings->max_length_bytes = QUEUE_NO_LIMIT;
    if (topology_level(t) < LEVEL_OF_VERSION_1_1) c->mode = COMPACTION_OFF;
}

/* Any of the trace keys turns tracing on. */
static void complete_trace(struct trace_settings *trace)
{
    enum { DEFAULT_AGE_MS = 24 * 3600 * 1000, DEFAULT_BYTES = 1 << 30 };
    if (!trace->key.size && !trace->age_ms && !trace->bytes) return;
    if (!trace->key.size) trace->key = slice_str("message_id");
    if (!trace->age_ms) trace->age_ms = DEFAULT_AGE_MS;
    if (!trace->bytes) trace->bytes = DEFAULT_BYTES;
}

static void merge_into_queue(const struct policy_match *m, const struct queue_record *queue,
                             struct queue_settings *settings)
{
    FOR_SETTINGS(row) {
        if (!(row->flags & FOR_QUEUES) || !row->field || row->merge == MERGE_NONE) continue;
        if (row->merge == MERGE_ARGUMENT_FIRST && has_argument(queue, row)) continue;
        merge_value(row, row->merge, value_for_queue(m, queue, row->key), settings);
    }
    settings->has_dead_letter_exchange = settings->dead_letter_exchange.data != NULL;
    settings->keeps = settings->log_age_ms >= 0 || settings->log_bytes >= 0;
    if (queue->exclusive) settings->trace = (struct trace_settings){0};
    complete_trace(&settings->trace);
}

/* For RabbitMQ's quorum queues, the overflow behaviour of a policy goes before that of the argument. */
static void follow_rabbitmq_4(const struct policy_match *m, const struct queue_record *queue,
                              struct queue_settings *settings)
{
    const struct setting_row *limit = setting_of_key("delivery-limit"), *overflow = setting_of_key("overflow");
    merge_value(overflow, MERGE_POLICY_FIRST, policy_key_value(m, overflow->key), settings);
    queue_defaults_apply(settings, has_argument(queue, limit) || policy_key_value(m, limit->key));
}

static bool has_retry_type(const struct policy_match *m, const struct queue_record *queue)
{
    const struct setting_row *type = setting_of_key("delayed-retry-type");
    return has_argument(queue, type) || policy_key_value(m, type->key);
}

/* A retry schedule applies to all requeued messages, unless a type is given. */
static void complete_retry(const struct policy_match *m, const struct queue_record *queue,
                           struct queue_settings *settings)
{
    if (!has_retry_type(m, queue)) settings->delayed_retry = DELAYED_RETRY_ALL;
    if (settings->delayed_retry_min_ms < 0) settings->delayed_retry_min_ms = DEFAULT_FIRST_RETRY_MS;
}

static bool asks_for_dead_letter_queue(const struct policy_match *m, const struct queue_record *queue)
{
    struct table_value v;
    const json_t *value = policy_key_value(m, DEAD_LETTER_QUEUE_KEY);
    if (value) return json_is_true(value);
    if (table_find(queue->arguments, slice_str(DEAD_LETTER_QUEUE_ARGUMENT), &v)) return v.type == 't' && v.integer;
    return jms_is_queue(queue) && !queue->exclusive;
}

static void add_jms_failure_defaults(const struct topology *t, const struct policy_match *m,
                                     const struct queue_record *queue, struct queue_settings *settings)
{
    const struct setting_row *limit = setting_of_key("delivery-limit");
    if (asks_for_dead_letter_queue(m, queue))
        dead_letter_queue_apply(queue, has_argument(queue, limit) || policy_key_value(m, limit->key), settings);
    /* Without a limit, there are no attempts to save, and a message that always fails would slow its queue for ever. */
    bool waits = settings->delivery_limit >= 0 &&
                 ((settings->rules & RULE_JMS_FAILURES) || (!settings->is_log && jms_is_queue(queue)));
    if (waits && !settings->delayed_retry && topology_level(t) >= LEVEL_OF_VERSION_1_2 && !has_retry_type(m, queue))
        jms_apply_redelivery_delay(settings);
}

/* Only an argument gives a dead-letter queue a delivery limit, also if it has RabbitMQ 4's defaults. */
static void lift_delivery_limit(const struct queue_record *queue, struct queue_settings *settings)
{
    if (!has_argument(queue, setting_of_key("delivery-limit"))) settings->delivery_limit = QUEUE_NO_LIMIT;
}

static bool is_set(const struct policy_match *m, const struct queue_record *queue, const char *key)
{
    return has_argument(queue, setting_of_key(key)) || value_for_queue(m, queue, key);
}

bool policy_queue_arguments(const struct topology *t, const struct queue_record *queue, struct queue_settings *out)
{
    struct policy_match m;
    uint16_t level = topology_level(t);
    if (!queue_arguments_decode(queue->arguments, out, NULL)) return false;
    policy_of_queue(t, queue, &m);
    if (out->is_log) merge_into_stream(t, &m, queue, out);
    else if (m.definition || m.operator_definition || m.is_combined) merge_into_queue(&m, queue, out);
    FOR_SETTINGS(row) /* An older node stores an argument that it does not know. */
        if (!setting_is_available(row, level)) setting_set(row, out, QUEUE_NO_LIMIT, (struct slice){0});
    if (out->retry_delays.count || out->retry_multiplier > 0) complete_retry(&m, queue, out);
    if (out->defaults && !out->is_log) follow_rabbitmq_4(&m, queue, out);
    if (level >= LEVEL_OF_VERSION_1 && !out->is_log) jms_apply_defaults(queue, out);
    if (parking_is_queue(queue->name)) lift_delivery_limit(queue, out);
    if (level >= LEVEL_OF_VERSION_1_1) add_jms_failure_defaults(t, &m, queue, out);
    if (level >= LEVEL_OF_VERSION_1_3)
        parking_apply_defaults(queue, is_set(&m, queue, "dead-letter-strategy"), is_set(&m, queue, "delivery-limit"), out);
    return true;
}

bool policy_compacts(const struct topology *t, uint64_t queue_id)
{
    const struct queue_record *queue = topology_queue_by_id(t, queue_id);
    struct queue_settings settings;
    return queue && queue->is_log && policy_queue_arguments(t, queue, &settings) && settings.compaction.mode;
}

/* --- exchanges --- */

struct slice policy_alternate_of(struct topology *t, struct exchange_record *x)
{
    /* the default exchange has no alternate, whatever a policy for all says */
    if (x->alternate_version == t->policy_version || !x->base.name.size) return x->alternate;
    struct table_value argument;
    struct policy_match m = {0};
    bool own = table_find(x->base.arguments, slice_str("alternate-exchange"), &argument) && argument.type == 'S';
    if (!own) policy_of_exchange(t, &x->base, &m);
    struct slice name = own ? argument.bytes : word(&m, "alternate-exchange");
    slice_drop(x->alternate);
    x->alternate = name.data ? slice_keep(name) : (struct slice){0};
    x->alternate_version = t->policy_version;
    return x->alternate;
}

void policy_changed_for_noted(struct topology *t)
{
    t->policy_version++;
    t->version++; /* Routes may lead to another alternate exchange. */
}

void policy_changed(struct topology *t)
{
    queue_changes_note_all(t);
    policy_changed_for_noted(t);
}
