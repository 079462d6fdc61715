#include "node/access/auth/auth.h"

#include <ctype.h>

#include "base/hash.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/split.h"
#include "node/access/auth/scram.h"
#include "router/json.h"
#include "router/pattern.h"
#include "router/registry_changes.h"

static const char *const permission_keys[AUTH_PERMISSION_COUNT] = {"configure", "write", "read"};
static const char client_variable[] = "{client_id}";

/* One expression; a NULL pattern that is not `all` fits nothing. */
struct rule {
    bool all;
    struct pattern *pattern;
    struct buf for_clients; /* The expression, if it has {client_id}. */
};

struct topic_rules {
    struct slice exchange; /* borrowed from the registry's item */
    bool writes_all;
    struct rule rules[AUTH_PERMISSION_COUNT];
};

/* What a user may in a vhost. */
struct grants {
    struct slice key; /* owned */
    struct rule rules[AUTH_PERMISSION_COUNT];
    struct topic_rules *topics;
    size_t topic_count, topic_capacity;
};

struct auth {
    const struct topology *topology;
    bool open;
    uint64_t version; /* registry_version() of what is kept */
    struct map_str grants;
};

/* --- life --- */

struct auth *auth_create(const struct topology *t, bool open)
{
    struct auth *a = mem_zalloc(sizeof *a);
    a->topology = t;
    a->open = open;
    return a;
}

static void rule_close(struct rule *rule)
{
    pattern_destroy(rule->pattern);
    buf_close(&rule->for_clients);
}

static void grants_free(struct grants *g)
{
    for (int p = 0; p < AUTH_PERMISSION_COUNT; p++) {
        rule_close(&g->rules[p]);
        for (size_t i = 0; i < g->topic_count; i++) rule_close(&g->topics[i].rules[p]);
    }
    mem_free(g->topics);
    mem_free((void *)g->key.data);
    mem_free(g);
}

static void forget(struct auth *a)
{
    size_t at = 0;
    struct slice key;
    struct grants *g;
    while ((g = map_str_next(&a->grants, &at, &key))) grants_free(g);
    map_str_close(&a->grants);
}

void auth_destroy(struct auth *a)
{
    forget(a);
    mem_free(a);
}

bool auth_is_open(const struct auth *a)
{
    return a->open;
}

/* --- users --- */

static const struct registry_item *user_item(const struct auth *a, struct slice user)
{
    struct slice none = {0};
    return registry_find(a->topology, REGISTRY_USER, none, user, none);
}

bool auth_has_user(const struct auth *a, struct slice user)
{
    return a->open || user_item(a, user);
}

bool auth_password_fits(const struct auth *a, struct slice user, struct slice password)
{
    const struct registry_item *item = user_item(a, user);
    if (a->open) return true;
    if (!item) return false;
    json_t *value = json_of(item->value, NULL);
    bool fits = auth_hash_fits(json_text(value, "password_hash"), json_text(value, "hashing_algorithm"), password);
    json_decref(value);
    return fits;
}

bool auth_ask_password(const struct auth *a, struct slice user, struct slice password, struct buf *question)
{
    const struct registry_item *item = a->open ? NULL : user_item(a, user);
    json_t *value = item ? json_of(item->value, NULL) : NULL;
    bool is_slow = slice_is(json_text(value, "hashing_algorithm"), REGISTRY_HASHING_PBKDF2);
    if (is_slow) {
        buf_set(question, slice_str(AUTH_PASSWORD_LETTER));
        buf_put_counted(question, json_text(value, "password_hash"));
        buf_put_counted(question, password);
    }
    json_decref(value);
    return is_slow;
}

bool auth_scram_verifier(const struct auth *a, struct slice user, unsigned mechanism, struct scram_verifier *verifier)
{
    const struct registry_item *item = user_item(a, user);
    json_t *value = item ? json_of(item->value, NULL) : NULL;
    bool found = scram_read(value, mechanism, verifier);
    json_decref(value);
    return found;
}

unsigned auth_tags(const struct auth *a, struct slice user)
{
    static const char *const names[] = {"management", "policymaker", "monitoring", "administrator", "impersonator"};
    const struct registry_item *item = user_item(a, user);
    json_t *value = item ? json_of(item->value, NULL) : NULL, *tag;
    unsigned tags = 0;
    size_t i;
    json_array_foreach(json_object_get(value, "tags"), i, tag) for (unsigned n = 0; n < sizeof names / sizeof names[0];
                                                                    n++) if (!strcmp(json_string_value(tag), names[n]))
        tags |= 1u << n;
    json_decref(value);
    return tags;
}

bool auth_may_enter(const struct auth *a, struct slice user, struct slice vhost)
{
    return a->open || registry_find(a->topology, REGISTRY_PERMISSION, vhost, user, (struct slice){0});
}

/* Walks a user's topic permissions in a vhost. The cursor comes from registry_seek(). */
static const struct registry_item *next_topics(const struct auth *a, struct slice user, struct slice vhost,
                                               uint64_t *cursor)
{
    const struct registry_item *item = registry_next(a->topology, REGISTRY_TOPIC_PERMISSION, cursor);
    return item && slice_equal(item->vhost, vhost) && slice_equal(item->name, user) ? item : NULL;
}

static uint64_t add_to_digest(uint64_t digest, const struct registry_item *item)
{
    if (!item) return digest;
    return hash_bytes(item->value.data, item->value.size, hash_bytes(item->detail.data, item->detail.size, digest));
}

uint64_t auth_grants_digest(const struct auth *a, struct slice user, struct slice vhost)
{
    uint64_t digest = add_to_digest(0, user_item(a, user));
    uint64_t cursor = registry_seek(a->topology, REGISTRY_TOPIC_PERMISSION, vhost, user);
    digest = add_to_digest(digest, registry_find(a->topology, REGISTRY_PERMISSION, vhost, user, (struct slice){0}));
    for (const struct registry_item *item; (item = next_topics(a, user, vhost, &cursor));)
        digest = add_to_digest(digest, item);
    return digest | 1;
}

/* --- expressions --- */

static struct rule rule_of(struct slice expression)
{
    if (slice_is(expression, ".*")) return (struct rule){.all = true};
    struct rule rule = {.pattern = pattern_create(expression.size ? expression : slice_str("^$"), NULL)};
    if (expression.size && memmem(expression.data, expression.size, client_variable, strlen(client_variable)))
        buf_set(&rule.for_clients, expression);
    return rule;
}

static bool rule_fits(const struct rule *rule, struct slice name)
{
    return rule->all || (rule->pattern && pattern_matches(rule->pattern, name));
}

/* No byte of the name has a meaning in the result, which cannot contain another variable either. */
static void put_literal(struct buf *out, struct slice name, bool can_match)
{
    buf_printf(out, can_match ? "(?:" : "(?:(?!)");
    for (size_t i = 0; i < name.size; i++) {
        if (name.data[i] <= ' ' || ispunct(name.data[i])) buf_printf(out, "\\x%02x", name.data[i]);
        else buf_put_u8(out, name.data[i]);
    }
    buf_put_u8(out, ')');
}

/* Makes each `variable` in the expression match exactly `name`, or nothing. This also holds between \Q and \E. */
static void substitute(struct buf *expression, const char *variable, struct slice name, bool can_match)
{
    struct buf out = {0};
    bool is_quoted = false, is_escaped = false;
    for (struct slice rest = buf_slice(expression); rest.size;) {
        if (split_prefix(&rest, variable)) {
            if (is_quoted) buf_printf(&out, "\\E");
            put_literal(&out, name, can_match);
            if (is_quoted) buf_printf(&out, "\\Q");
            is_escaped = false;
            continue;
        }
        uint8_t byte = rest.data[0];
        if (is_escaped && (byte == 'Q' || byte == 'E')) is_quoted = byte == 'Q';
        is_escaped = byte == '\\' && (is_quoted || !is_escaped);
        buf_put_u8(&out, byte);
        rest = slice_of(rest.data + 1, rest.size - 1);
    }
    buf_close(expression);
    *expression = out;
}

/* An ID with a `reserved` byte matches nothing. */
static bool rule_fits_client(const struct rule *rule, struct slice name, struct slice client_id, const char *reserved)
{
    if (!client_id.size || !rule->for_clients.size) return rule_fits(rule, name);
    struct buf expression = {0};
    bool can_match = true;
    for (size_t i = 0; i < client_id.size; i++) can_match &= !strchr(reserved, client_id.data[i]);
    buf_set(&expression, buf_slice(&rule->for_clients));
    substitute(&expression, client_variable, client_id, can_match);
    bool fits = pattern_matches_once(buf_slice(&expression), name);
    buf_close(&expression);
    return fits;
}

/* A binding key is a pattern too, in which such a name would select the topics of others. */
static bool has_wildcard(struct slice name)
{
    while (name.size) {
        struct slice word = split_next(&name, '.');
        if (slice_is(word, "*") || slice_is(word, "#")) return true;
    }
    return false;
}

static bool is_catch_all(struct slice expression)
{
    split_prefix(&expression, "^");
    return slice_is(expression, ".*") || slice_is(expression, ".*$");
}

static void add_topics(struct grants *g, const struct auth *a, struct slice user, struct slice vhost)
{
    uint64_t cursor = registry_seek(a->topology, REGISTRY_TOPIC_PERMISSION, vhost, user);
    for (const struct registry_item *item; (item = next_topics(a, user, vhost, &cursor));) {
        json_t *value = json_of(item->value, NULL);
        g->topics = mem_grow(g->topics, &g->topic_capacity, g->topic_count + 1, sizeof *g->topics);
        struct topic_rules *topic = &g->topics[g->topic_count++];
        *topic = (struct topic_rules){.exchange = item->detail, .writes_all = is_catch_all(json_text(value, "write"))};
        for (int p = AUTH_WRITE; p <= AUTH_READ; p++) {
            struct buf expression = {0};
            buf_put_slice(&expression, json_text(value, permission_keys[p]));
            substitute(&expression, "{username}", user, !has_wildcard(user));
            substitute(&expression, "{vhost}", vhost, !has_wildcard(vhost));
            topic->rules[p] = rule_of(buf_slice(&expression));
            buf_close(&expression);
        }
        json_decref(value);
    }
}

static struct grants *compile(const struct auth *a, struct slice user, struct slice vhost, struct slice key)
{
    struct grants *g = mem_zalloc(sizeof *g);
    const struct registry_item *item = registry_find(a->topology, REGISTRY_PERMISSION, vhost, user, (struct slice){0});
    uint8_t *copy = mem_alloc(key.size);
    memcpy(copy, key.data, key.size);
    g->key = slice_of(copy, key.size);
    json_t *value = item ? json_of(item->value, NULL) : NULL;
    for (int p = 0; item && p < AUTH_PERMISSION_COUNT; p++) g->rules[p] = rule_of(json_text(value, permission_keys[p]));
    json_decref(value);
    add_topics(g, a, user, vhost);
    return g;
}

static struct buf key_of(struct slice user, struct slice vhost)
{
    struct buf key = {0};
    buf_put_counted(&key, user);
    buf_put_slice(&key, vhost);
    return key;
}

static void forget_changed(void *arg, enum registry_kind kind, struct slice vhost, struct slice user)
{
    struct auth *a = arg;
    if (kind != REGISTRY_PERMISSION && kind != REGISTRY_TOPIC_PERMISSION) return;
    struct buf key = key_of(user, vhost);
    struct grants *g = map_str_remove(&a->grants, buf_slice(&key));
    if (g) grants_free(g);
    buf_close(&key);
}

static struct grants *grants_of(struct auth *a, struct slice user, struct slice vhost)
{
    struct buf key = key_of(user, vhost);
    if (!registry_changes_follow(a->topology, &a->version, forget_changed, a) || a->grants.count >= AUTH_USERS_KEPT_MAX) forget(a);
    struct grants *g = map_str_get(&a->grants, buf_slice(&key));
    if (!g) {
        g = compile(a, user, vhost, buf_slice(&key));
        map_str_set(&a->grants, g->key, g);
    }
    buf_close(&key);
    return g;
}

bool auth_client_may(struct auth *a, const struct auth_client *c, enum auth_permission permission, struct slice name)
{
    if (a->open) return true;
    const struct rule *rule = &grants_of(a, c->user, c->vhost)->rules[permission];
    return rule_fits_client(rule, name.size ? name : slice_str("amq.default"), c->id, "");
}

/* Returns NULL if the user has no topic permission for the exchange. */
static const struct topic_rules *topics_of(struct auth *a, struct slice user, struct slice vhost, struct slice exchange)
{
    if (a->open) return NULL;
    const struct grants *g = grants_of(a, user, vhost);
    for (size_t i = 0; i < g->topic_count; i++)
        if (slice_equal(g->topics[i].exchange, exchange)) return &g->topics[i];
    return NULL;
}

bool auth_client_may_topic(struct auth *a, const struct auth_client *c, enum auth_permission permission,
                           struct slice exchange, struct slice routing_key)
{
    const struct topic_rules *topics = topics_of(a, c->user, c->vhost, exchange);
    /* An ID with a separator or a wildcard would reach into the topics of other clients. */
    return !topics || rule_fits_client(&topics->rules[permission], routing_key, c->id, "/.*+#");
}

bool auth_has_topics(struct auth *a, struct slice user, struct slice vhost, struct slice exchange)
{
    return topics_of(a, user, vhost, exchange) != NULL;
}

bool auth_may_write_all_topics(struct auth *a, struct slice user, struct slice vhost, struct slice exchange)
{
    const struct topic_rules *topics = topics_of(a, user, vhost, exchange);
    return !topics || topics->writes_all;
}

/* --- limits --- */

int64_t auth_user_limit(const struct auth *a, struct slice user, const char *limit)
{
    return registry_limit(a->topology, REGISTRY_USER_LIMIT, (struct slice){0}, user, slice_str(limit));
}

int64_t auth_vhost_limit(const struct auth *a, struct slice vhost, const char *limit)
{
    return registry_limit(a->topology, REGISTRY_VHOST_LIMIT, vhost, slice_str(limit), (struct slice){0});
}
