#include "node/sites/links/federation/upstream.h"

#include <stddef.h>

#include "base/mem.h"
#include "node/sites/links/bridge/privilege.h"
#include "router/json.h"
#include "router/link_owner.h"
#include "router/pattern.h"
#include "router/registry.h"

enum { PREFETCH = 1000, RECONNECT_DELAY_S = 5, MAX_HOPS = 1, PREFETCH_MAX = UINT16_MAX, ACK_ON_CONFIRM = 2 };
enum { CLEANUP_NEVER = 1, CHANNELS_SINGLE = 1 };

static const char *const ack_modes[] = {"no-ack", "on-publish", "on-confirm", NULL};
static const char *const queue_types[] = {"classic", "quorum", NULL};
static const char *const cleanup_modes[] = {"default", "never", NULL};
static const char *const channel_modes[] = {"multiple", "single", NULL};

#define AT(field) offsetof(struct upstream, field)

static const struct json_key keys[] = {
    {"uri", JSON_KIND_URIS, true, AT(uris)},
    {"exchange", JSON_KIND_STRING, false, AT(exchange)},
    {"queue", JSON_KIND_STRING, false, AT(queue)},
    {"consumer-tag", JSON_KIND_STRING, false, AT(consumer_tag)},
    {"downstream-name", JSON_KIND_STRING, false, AT(downstream_name)},
    {"prefetch-count", JSON_KIND_NUMBER, false, AT(prefetch)},
    {"reconnect-delay", JSON_KIND_NUMBER, false, AT(reconnect_delay_s)},
    {"max-hops", JSON_KIND_NUMBER, false, AT(max_hops)},
    {"expires", JSON_KIND_NUMBER, false, AT(expires_ms)},
    {"message-ttl", JSON_KIND_NUMBER, false, AT(message_ttl_ms)},
    {"trust-user-id", JSON_KIND_BOOLEAN, false, AT(trust_user_id)},
    {"bind-nowait", JSON_KIND_BOOLEAN, false, AT(bind_nowait)},
    {"ack-mode", JSON_KIND_ENUM, false, AT(ack_mode), ack_modes},
    {"queue-type", JSON_KIND_ENUM, false, AT(queue_type), queue_types},
    {"resource-cleanup-mode", JSON_KIND_ENUM, false, AT(cleanup_mode), cleanup_modes},
    {"channel-use-mode", JSON_KIND_ENUM, false, AT(channel_use_mode), channel_modes},
    {"ha-policy", JSON_KIND_STRING, false, AT(ha_policy)},
    {LINK_OWNER_KEY, JSON_KIND_CHECKED},
    {NULL},
};

static int check(struct upstream *u, struct err *err)
{
    char *const names[] = {u->exchange, u->queue, u->consumer_tag, u->downstream_name};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (names[i] && strlen(names[i]) > 255)
            return (int)err_set(err, ERR_INVALID, "a name is longer than 255 bytes");
    if (u->prefetch > PREFETCH_MAX)
        return (int)err_set(err, ERR_INVALID, "prefetch-count should be a number up to 65535");
    if (u->max_hops > INT32_MAX) return (int)err_set(err, ERR_INVALID, "max-hops should be a number up to 2147483647");
    return 0;
}

int upstream_read(struct upstream *u, const char *name, const json_t *value, struct err *err)
{
    *u = (struct upstream){.prefetch = PREFETCH,
                           .reconnect_delay_s = RECONNECT_DELAY_S,
                           .max_hops = MAX_HOPS,
                           .expires_ms = -1,
                           .message_ttl_ms = -1,
                           .ack_mode = ACK_ON_CONFIRM};
    int code = json_read(value, keys, name, u, err);
    if (!code) code = check(u, err);
    u->prefetch_given = json_is_number(json_object_get(value, "prefetch-count"));
    if (code) upstream_close(u);
    else u->name = mem_strdup(name);
    return code;
}

void upstream_close(struct upstream *u)
{
    json_read_close(keys, u);
    mem_free(u->name);
    u->name = NULL;
}

enum relay_ack_mode upstream_ack_mode(const struct upstream *u)
{
    static const uint8_t modes[] = {RELAY_NO_ACK, RELAY_ON_PUBLISH, RELAY_ON_CONFIRM};
    return (enum relay_ack_mode)modes[u->ack_mode];
}

const char *upstream_queue_type(const struct upstream *u)
{
    return queue_types[u->queue_type];
}

bool upstream_is_single_channel(const struct upstream *u)
{
    return u->channel_use_mode == CHANNELS_SINGLE;
}

bool upstream_cleans_up(const struct upstream *u)
{
    return u->cleanup_mode != CLEANUP_NEVER;
}

/* --- sets --- */

/* The entry without the key that names its upstream: what is left are overrides. */
static json_t *overrides_of(const json_t *entry)
{
    json_t *rest = json_deep_copy(entry);
    json_object_del(rest, "upstream");
    return rest;
}

static int check_entry(const char *name, const json_t *entry, struct err *err)
{
    struct upstream u;
    if (!json_is_object(entry)) return (int)err_set(err, ERR_INVALID, "%s should be a list of maps", name);
    if (!json_is_string(json_object_get(entry, "upstream")))
        return (int)err_set(err, ERR_INVALID, "Key \"upstream\" not found in %s", name);
    json_t *rest = overrides_of(entry);
    if (!json_object_get(rest, "uri")) json_object_set_new(rest, "uri", json_string("amqp://"));
    int code = upstream_read(&u, name, rest, err);
    if (!code) upstream_close(&u);
    json_decref(rest);
    return code;
}

int upstream_set_check(const char *name, const json_t *value, struct err *err)
{
    size_t i;
    json_t *entry;
    if (!json_is_array(value)) return (int)err_set(err, ERR_INVALID, "%s should be a list of maps", name);
    json_array_foreach(value, i, entry)
    {
        int code = check_entry(name, entry, err);
        if (code) return code;
    }
    return 0;
}

/* --- what a policy names --- */

struct search {
    const struct topology *topology;
    struct slice vhost;
    upstream_found_cb found; /* Either callback may be NULL. */
    upstream_missing_cb missing;
    void *arg;
};

static void report_missing(const struct search *s, struct slice name, const char *reason)
{
    if (s->missing) s->missing(s->arg, name, reason);
}

static void report(const struct search *s, struct slice name, const json_t *value, const json_t *overrides)
{
    struct upstream u;
    char *text = mem_strndup((const char *)name.data, name.size);
    if (!upstream_read(&u, text, value, NULL)) {
        upstream_close(&u);
        if (s->found) s->found(s->arg, text, value, overrides);
    } else {
        report_missing(s, name, "the upstream, or its entry in the set, is invalid");
    }
    mem_free(text);
}

static json_t *parameter(const struct search *s, const char *component, struct slice name)
{
    const struct registry_item *item =
        registry_find(s->topology, REGISTRY_PARAMETER, s->vhost, slice_str(component), name);
    return item ? json_of(item->value, NULL) : NULL;
}

static bool is_administrator(const struct topology *t, struct slice user)
{
    return user.size && link_privilege_of(t, user) == LINK_PRIVILEGED;
}

/* The owner of a set owns its links. An administrator's set is the exception: it must not lend its permissions to an
 * upstream that somebody else defines, and it takes over an upstream without an owner only if it redirects it. */
static void override(const struct topology *t, json_t *value, const json_t *overrides)
{
    json_t *changes = json_deep_copy(overrides);
    bool redirects =
        json_object_get(changes, "uri") || json_object_get(changes, "queue") || json_object_get(changes, "exchange");
    if ((link_owner(value).size || !redirects) && is_administrator(t, link_owner(changes)))
        json_object_del(changes, LINK_OWNER_KEY);
    json_object_update(value, changes);
    json_decref(changes);
}

/* Has no permissions, so its link fails, and the status shows this name. A link that vanished would delete its queue at the upstream. */
static const char conflicting_owners[] = "nobody: the set and its upstream have different owners";

/* Whichever of two users owned such a link would lend permissions to the other. */
static bool owners_conflict(const struct topology *t, const json_t *value, const json_t *overrides)
{
    struct slice of_upstream = link_owner(value), of_set = link_owner(overrides);
    return of_upstream.size && of_set.size && !slice_equal(of_upstream, of_set) && !is_administrator(t, of_upstream) &&
           !is_administrator(t, of_set);
}

static void find_one(const struct search *s, struct slice name, const json_t *overrides)
{
    json_t *value = parameter(s, "federation-upstream", name);
    if (!value) {
        report_missing(s, name, "the vhost has no upstream of this name");
        return;
    }
    bool conflict = overrides && owners_conflict(s->topology, value, overrides);
    if (overrides) override(s->topology, value, overrides);
    if (conflict) json_object_set_new(value, LINK_OWNER_KEY, json_string(conflicting_owners));
    report(s, name, value, overrides);
    json_decref(value);
}

/* Returns whether there was any. */
static bool find_all(const struct search *s, const struct pattern *pattern)
{
    bool has_matched = false;
    const struct registry_item *item;
    for (uint64_t cursor = 0; (item = registry_next(s->topology, REGISTRY_PARAMETER, &cursor));) {
        if (!slice_is(item->name, "federation-upstream") || !slice_equal(item->vhost, s->vhost)) continue;
        if (pattern && !pattern_matches(pattern, item->detail)) continue;
        find_one(s, item->detail, NULL);
        has_matched = true;
    }
    return has_matched;
}

static void find_set(const struct search *s, struct slice name)
{
    json_t *set = parameter(s, "federation-upstream-set", name), *entry;
    size_t i;
    if (!set && slice_is(name, "all")) find_all(s, NULL);
    else if (!set) report_missing(s, name, "the vhost has no upstream set of this name");
    json_array_foreach(set, i, entry)
    {
        json_t *overrides = overrides_of(entry);
        find_one(s, json_text(entry, "upstream"), overrides);
        json_decref(overrides);
    }
    json_decref(set);
}

static void find_named(const struct search *s, const json_t *definition)
{
    struct slice name = json_text(definition, "federation-upstream");
    if (name.data) {
        find_one(s, name, NULL);
        return;
    }
    name = json_text(definition, "federation-upstream-set");
    if (name.data) {
        find_set(s, name);
        return;
    }
    name = json_text(definition, "federation-upstream-pattern");
    struct pattern *pattern = name.data ? pattern_create(name, NULL) : NULL;
    if (name.data && !(pattern && find_all(s, pattern)))
        report_missing(s, name, "no upstream of the vhost matches this pattern");
    pattern_destroy(pattern);
}

void upstream_find(const struct topology *t, struct slice vhost, const json_t *definition, upstream_found_cb found,
                   void *arg)
{
    find_named(&(struct search){t, vhost, .found = found, .arg = arg}, definition);
}

void upstream_find_missing(const struct topology *t, struct slice vhost, const json_t *definition,
                           upstream_missing_cb missing, void *arg)
{
    find_named(&(struct search){t, vhost, .missing = missing, .arg = arg}, definition);
}
