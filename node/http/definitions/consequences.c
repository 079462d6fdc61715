/* What a plan means for the queues that exist: their policies, and the messages that they would lose. */
#include "node/http/definitions/plan.h"

#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/definitions/definitions.h"
#include "node/http/state/peers.h"
#include "router/policy.h"
#include "router/vhost_objects.h"

enum { NAMED_QUEUES_MAX = 500 /* queues_here() takes this many IDs. For more, the nodes list all their queues. */ };

/* --- Limits --- */

enum cause { DELETION, MAX_LENGTH, MAX_BYTES, MESSAGE_TTL, EXPIRES, DELIVERY_LIMIT, REJECTION, MAX_AGE, COMPACTION, CAUSES };
static const char *const cause_names[CAUSES] = {"deletion",       "max-length", "max-length-bytes", "message-ttl", "expires",
                                                "delivery-limit", "rejection",  "max-age",          "compaction"};

/* What removes messages from one queue. */
struct limits {
    uint64_t values[CAUSES]; /* UINT64_MAX: it does not apply. */
    struct queue_settings settings;
};

/* `queue` is NULL if it is deleted. */
static struct limits limits_of(const struct topology *t, const struct queue_record *queue)
{
    struct limits l = {0};
    const struct queue_settings *s = &l.settings;
    memset(l.values, UINT8_MAX, sizeof l.values);
    if (!queue) l.values[DELETION] = 0;
    if (!queue || !policy_queue_arguments(t, queue, &l.settings)) return l;
    if (s->is_log) {
        if (s->compaction.mode != COMPACTION_OFF) l.values[COMPACTION] = 0;
        if (s->compaction.mode == COMPACTION_ONLY) return l;
        l.values[MAX_BYTES] = (uint64_t)s->max_length_bytes;
        l.values[MAX_AGE] = (uint64_t)s->log_age_ms;
        return l;
    }
    if (s->overflow == OVERFLOW_DROP_HEAD) {
        l.values[MAX_LENGTH] = (uint64_t)s->max_length;
        l.values[MAX_BYTES] = (uint64_t)s->max_length_bytes;
    }
    l.values[MESSAGE_TTL] = (uint64_t)s->message_ttl_ms;
    l.values[EXPIRES] = (uint64_t)s->expires_ms;
    l.values[DELIVERY_LIMIT] = (uint64_t)s->delivery_limit;
    l.values[REJECTION] = 0;
    return l;
}

/* Returns true if a queue of `routes` is deleted in `after`, or has a limit there that discards. */
static bool may_drop_arrivals(const struct topology *routes, const struct topology *after, struct slice vhost, struct slice name)
{
    if (!topology_queue(routes, vhost, name)) return false;
    struct limits l = limits_of(after, topology_queue(after, vhost, name));
    return !l.settings.has_dead_letter_exchange && (l.values[DELETION] & l.values[MAX_LENGTH] & l.values[MAX_BYTES]) != UINT64_MAX;
}

/* Returns true if the queues to which `routes` brings dead letters may drop them. Other exchanges are not followed. */
static bool targets_may_drop(const struct topology *routes, const struct topology *after, struct slice vhost,
                             const struct queue_settings *s)
{
    struct binding b, from = {.vhost = vhost, .source = s->dead_letter_exchange};
    if (!from.source.size) return may_drop_arrivals(routes, after, vhost, s->dead_letter_routing_key);
    for (uint64_t cursor = 0; vhost_next_binding(routes, &from, &cursor, &b);)
        if (b.to_exchange || may_drop_arrivals(routes, after, vhost, b.destination)) return true;
    return false;
}

static bool keeps_dead_letters(const struct limits *l, enum cause cause)
{
    if (cause == DELIVERY_LIMIT && l->settings.parks_at_delivery_limit) return true;
    return cause != EXPIRES && l->settings.has_dead_letter_exchange && l->settings.origin.at_least_once;
}

/* A limit matters if it becomes stricter, or if what it removes is no longer kept. */
static bool is_stricter(const struct limits *before, const struct limits *after, enum cause cause)
{
    if (after->values[cause] == UINT64_MAX) return false;
    return after->values[cause] < before->values[cause] || (keeps_dead_letters(before, cause) && !keeps_dead_letters(after, cause));
}

/* --- Counting --- */

static void index_counts(void *by_queue, json_t *queues)
{
    static const char *const members[] = {"messages", "messages_ready", "message_bytes", "consumers", NULL};
    const json_t *o;
    for (size_t i = 0; (o = json_array_get(queues, i)); i++)
        definition_map_set(by_queue, &(struct definition){DEFINITION_QUEUE, json_text(o, "vhost"), json_text(o, "name")},
                           definitions_project(o, members));
    json_decref(queues);
}

/* Returns a new map with the counts that the leaders of the queues report. */
static json_t *ask_leaders(struct request *r, const json_t *ids)
{
    struct buf wanted = {0};
    struct sink counts = {index_counts, json_object()};
    for (size_t i = 0; json_array_size(ids) <= NAMED_QUEUES_MAX && i < json_array_size(ids); i++)
        buf_printf(&wanted, "%lld ", json_integer_value(json_array_get(ids, i)));
    r->view = (struct view){.stats = true, .totals = true};
    queues_here(r->http, &r->view, buf_slice(&wanted), counts);
    peers_each(r, "queues", buf_slice(&wanted), counts);
    buf_close(&wanted);
    return counts.self;
}

/* Returns how many of its present messages the queue can lose. A TTL applies only to the messages that arrive under it.
 * A length limit also takes unacknowledged and delayed messages, once they are ready again. */
static uint64_t count_affected(const json_t *counts, const struct limits *before, const struct limits *after, enum cause cause)
{
    uint64_t all = json_get_u64(counts, "messages"), limit = after->values[cause];
    switch (cause) {
    case MAX_LENGTH:
        return all > limit ? all - limit : 0;
    case MAX_BYTES:
        return after->settings.is_log || json_get_u64(counts, "message_bytes") > limit ? all : 0;
    case MESSAGE_TTL:
        return before->values[cause] != UINT64_MAX && keeps_dead_letters(before, cause) && !keeps_dead_letters(after, cause) ? all : 0;
    case EXPIRES:
        return json_get_u64(counts, "consumers") ? 0 : all;
    case DELIVERY_LIMIT:
    case REJECTION:
        return 0;
    default:
        return all;
    }
}

/* Takes over `count`, which is null if it is unknown. */
static void add_loss(struct plan *p, const struct definition *d, enum cause cause, json_t *count, bool at_most, bool is_discarded)
{
    if (is_discarded && (json_is_null(count) || json_integer_value(count))) {
        definition_map_set(p->discarding, d, json_true());
        json_set_u64(p->shown, "discards", json_get_u64(p->shown, "discards") + (uint64_t)json_integer_value(count));
    }
    plan_append(p, "messages",
             json_pack("{s:o,s:o,s:s,s:o,s:b,s:s}", "vhost", json_slice(d->vhost), d->kind == DEFINITION_QUEUE ? "queue" : "exchange",
                       json_slice(d->name), "cause", cause_names[cause], "count", count, "at_most", at_most, "fate",
                       is_discarded ? "discarded" : "dead-lettered"),
             NULL);
}

static void list_losses(struct plan *p, uint64_t id, const json_t *all_counts)
{
    const struct topology *old = rehearsal_before(p->rehearsal), *new = rehearsal_after(p->rehearsal);
    const struct queue_record *queue = topology_queue_by_id(old, id);
    struct limits before = limits_of(old, queue), after = limits_of(new, topology_queue_by_id(new, id));
    struct definition d = {DEFINITION_QUEUE, queue->vhost, queue->name};
    const json_t *counts = definition_map_get(all_counts, &d);
    uint64_t left = json_get_u64(counts, "messages"); /* Two limits cannot discard the same message. */
    bool are_all_ready = left == json_get_u64(counts, "messages_ready");
    for (enum cause cause = 0; cause < CAUSES; cause++) {
        if (!is_stricter(&before, &after, cause)) continue;
        uint64_t count = count_affected(counts, &before, &after, cause);
        if (count > left) count = left;
        if (cause == DELETION && counts && !count) continue;
        bool is_kept = keeps_dead_letters(&after, cause);
        /* The old bindings are pruned only after the new limits apply. */
        bool is_unsure = is_kept && count &&
                         (targets_may_drop(new, new, d.vhost, &after.settings) || targets_may_drop(old, new, d.vhost, &after.settings));
        if (!is_kept || is_unsure) left -= count;
        bool is_exact = !count || (!is_unsure && (cause == DELETION || (cause == MAX_LENGTH && are_all_ready)));
        add_loss(p, &d, cause, counts ? json_number(count) : json_null(), !is_exact, !is_kept || is_unsure);
    }
}

/* No count says how many messages wait in one delayed-message exchange, or for which of its queues. */
static void list_delaying_exchanges(struct plan *p)
{
    const struct topology *old = rehearsal_before(p->rehearsal), *new = rehearsal_after(p->rehearsal);
    const struct exchange *x;
    for (uint64_t cursor = 0; p->deletion_count && (x = topology_next_exchange(old, &cursor));) {
        if (!slice_is(x->type, "x-delayed-message")) continue;
        if (!topology_exchange(new, x->vhost, x->name))
            add_loss(p, &(struct definition){DEFINITION_EXCHANGE, x->vhost, x->name}, DELETION, json_null(), true, true);
        struct binding b, from = {.vhost = x->vhost, .source = x->name};
        for (uint64_t at = 0; vhost_next_binding(old, &from, &at, &b);) {
            struct definition queue = {DEFINITION_QUEUE, b.vhost, b.destination};
            if (!b.to_exchange && !topology_queue(new, b.vhost, b.destination) && !definition_map_get(p->discarding, &queue))
                add_loss(p, &queue, DELETION, json_null(), true, true);
        }
    }
}

/* --- Policies --- */

/* Returns a new object with the names of the queue's policies. */
static json_t *policies_of(const struct topology *t, const struct queue_record *queue)
{
    struct policy_match m;
    policy_of_queue(t, queue, &m);
    json_decref(policy_in_force(queue, &m));
    return json_pack("{s:o,s:o,s:o?}", "policy", m.policy ? json_slice(m.policy->name) : json_null(), "operator_policy",
                     m.operator_policy ? json_slice(m.operator_policy->name) : json_null(), "combined_policies",
                     policy_combined_names(&m));
}

/* Takes over both. */
static void list_policies(struct plan *p, const struct queue_record *queue, json_t *from, json_t *to)
{
    json_t *fields = plan_compare(from, to), *field;
    for (size_t i = 0; (field = json_array_get(fields, i)); i++) {
        json_put(field, "vhost", json_slice(queue->vhost));
        json_put(field, "queue", json_slice(queue->name));
    }
    json_array_extend(plan_list(p, "policies"), fields);
    json_decref(fields);
    json_decref(from);
    json_decref(to);
}

void consequences_list(struct plan *p)
{
    if (!p->changes_settings) return;
    const struct topology *old = rehearsal_before(p->rehearsal), *new = rehearsal_after(p->rehearsal);
    const struct queue_record *queue;
    json_t *at_risk = json_array();
    for (uint64_t cursor = 0; (queue = vhost_next_queue(old, p->vhost, &cursor));) {
        const struct queue_record *changed = topology_queue_by_id(new, queue->id);
        struct limits before = limits_of(old, queue), after = limits_of(new, changed);
        enum cause cause = 0;
        while (cause < CAUSES && !is_stricter(&before, &after, cause)) cause++;
        if (cause < CAUSES && !topology_is_reply_queue(queue->name)) json_array_append_new(at_risk, json_number(queue->id));
        if (changed) list_policies(p, queue, policies_of(old, queue), policies_of(new, changed));
    }
    json_t *counts = json_array_size(at_risk) ? ask_leaders(p->request, at_risk) : NULL;
    for (size_t i = 0; i < json_array_size(at_risk); i++) list_losses(p, (uint64_t)json_integer_value(json_array_get(at_risk, i)), counts);
    list_delaying_exchanges(p);
    json_decref(counts);
    json_decref(at_risk);
}
