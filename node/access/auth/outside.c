#include "node/access/auth/outside.h"

#include <openssl/evp.h>
#include <strings.h>

#include "base/hex.h"
#include "base/list.h"
#include "base/map.h"
#include "base/mem.h"

struct answer {
    uint8_t key[AUTH_OUTSIDE_KEY_SIZE];
    enum auth_word word;
    uint64_t until_ms;
    size_t tags_size;
    char tags[];
};

struct deferred {
    uint8_t key[AUTH_OUTSIDE_KEY_SIZE];
    struct list link; /* In `queue` until it is under way. */
    struct buf question;
    bool under_way;
};

struct auth_outside {
    struct map_str answers;  /* struct answer by its key */
    struct map_str deferred; /* struct deferred by its key */
    struct list queue;       /* struct deferred, oldest first */
    size_t under_way;
};

/* --- questions --- */

static void field(struct buf *q, const char *name, struct slice value)
{
    buf_printf(q, "%s%s=", q->size > 1 ? "&" : "", name);
    hex_put_escaped(q, value, "-._~");
}

static void begin(struct buf *q, enum auth_path path, struct slice user)
{
    buf_clear(q);
    buf_put_u8(q, (uint8_t)path);
    field(q, "username", user);
}

void auth_ask_user(struct buf *q, struct slice user, const struct slice *password)
{
    begin(q, AUTH_PATH_USER, user);
    if (password) field(q, "password", *password);
}

void auth_ask_vhost(struct buf *q, struct slice user, struct slice tags, struct slice vhost, struct slice address)
{
    begin(q, AUTH_PATH_VHOST, user);
    field(q, "vhost", vhost);
    field(q, "ip", address);
    field(q, "tags", tags);
}

static const char *const permissions[AUTH_PERMISSION_COUNT] = {"configure", "write", "read"};

void auth_ask_resource(struct buf *q, struct slice user, struct slice tags, struct slice vhost, const char *kind,
                       struct slice name, enum auth_permission permission)
{
    begin(q, AUTH_PATH_RESOURCE, user);
    field(q, "vhost", vhost);
    field(q, "resource", slice_str(kind));
    field(q, "name", name.size ? name : slice_str("amq.default"));
    field(q, "permission", slice_str(permissions[permission]));
    field(q, "tags", tags);
}

void auth_ask_topic(struct buf *q, struct slice user, struct slice tags, struct slice vhost, struct slice exchange,
                    enum auth_permission permission, struct slice routing_key)
{
    begin(q, AUTH_PATH_TOPIC, user);
    field(q, "vhost", vhost);
    field(q, "resource", slice_str("topic"));
    field(q, "name", exchange);
    field(q, "permission", slice_str(permissions[permission]));
    field(q, "routing_key", routing_key);
    field(q, "tags", tags);
}

void auth_ask_for_client(struct buf *q, struct slice client_id)
{
    if (client_id.size) field(q, q->data[0] == AUTH_PATH_TOPIC ? "variable_map.client_id" : "client_id", client_id);
}

/* --- answers --- */

static struct slice trim(struct slice s)
{
    while (s.size && s.data[0] <= ' ') s = slice_of(s.data + 1, s.size - 1);
    while (s.size && s.data[s.size - 1] <= ' ') s.size--;
    return s;
}

static bool begins_with_word(struct slice text, const char *word)
{
    size_t size = strlen(word);
    return text.size >= size && strncasecmp((const char *)text.data, word, size) == 0 &&
           (text.size == size || text.data[size] <= ' ');
}

enum auth_word auth_outside_read(bool success, struct slice body, struct slice *tags)
{
    body = trim(body);
    if (tags) *tags = (struct slice){0};
    if (success && begins_with_word(body, "deny")) return AUTH_NO;
    if (!success || !begins_with_word(body, "allow")) return AUTH_FAILED;
    if (tags) *tags = trim(slice_of(body.data + strlen("allow"), body.size - strlen("allow")));
    return AUTH_YES;
}

unsigned auth_tag_bits(struct slice tags)
{
    static const char *const names[] = {"management", "policymaker", "monitoring", "administrator", "impersonator"};
    unsigned bits = 0;
    for (size_t at = 0, end; at < tags.size; at = end + 1) {
        for (end = at; end < tags.size && tags.data[end] > ' ' && tags.data[end] != ',';) end++;
        for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++)
            if (slice_is(slice_of(tags.data + at, end - at), names[i])) bits |= 1u << i;
    }
    return bits;
}

struct auth_outside *auth_outside_create(void)
{
    struct auth_outside *o = mem_zalloc(sizeof *o);
    list_init(&o->queue);
    return o;
}

static void deferred_free(struct auth_outside *o, struct deferred *d)
{
    o->under_way -= d->under_way;
    if (!d->under_way) list_remove(&d->link);
    explicit_bzero(d->question.data, d->question.size); /* It may hold a password. */
    buf_close(&d->question);
    mem_free(d);
}

static void forget(struct auth_outside *o)
{
    size_t at = 0;
    struct slice key;
    struct answer *a;
    while ((a = map_str_next(&o->answers, &at, &key))) mem_free(a);
    map_str_close(&o->answers);
}

void auth_outside_destroy(struct auth_outside *o)
{
    struct slice key;
    struct deferred *d;
    for (size_t at = 0; (d = map_str_next(&o->deferred, &at, &key));) deferred_free(o, d);
    map_str_close(&o->deferred);
    forget(o);
    mem_free(o);
}

void auth_outside_key(struct slice question, uint8_t key[AUTH_OUTSIDE_KEY_SIZE])
{
    CHECK(EVP_Digest(question.data, question.size, key, NULL, EVP_sha256(), NULL));
}

enum auth_word auth_outside_find(const struct auth_outside *o, struct slice question, uint64_t now_ms,
                                 struct slice *tags)
{
    uint8_t key[AUTH_OUTSIDE_KEY_SIZE];
    auth_outside_key(question, key);
    const struct answer *a = map_str_get(&o->answers, slice_of(key, sizeof key));
    if (!a || a->until_ms <= now_ms) return AUTH_UNKNOWN;
    if (tags) *tags = slice_of((const uint8_t *)a->tags, a->tags_size);
    return a->word;
}

static void drop(struct auth_outside *o, const uint8_t *key)
{
    struct answer *a = map_str_remove(&o->answers, slice_of(key, AUTH_OUTSIDE_KEY_SIZE));
    mem_free(a);
}

void auth_outside_put(struct auth_outside *o, const uint8_t key[AUTH_OUTSIDE_KEY_SIZE], enum auth_word word,
                      struct slice tags, uint64_t until_ms)
{
    struct deferred *d = map_str_remove(&o->deferred, slice_of(key, AUTH_OUTSIDE_KEY_SIZE));
    if (d) deferred_free(o, d);
    drop(o, key);
    if (o->answers.count >= AUTH_OUTSIDE_KEPT_MAX) forget(o);
    struct answer *a = mem_alloc(sizeof *a + tags.size);
    *a = (struct answer){.word = word, .until_ms = until_ms, .tags_size = tags.size};
    memcpy(a->key, key, sizeof a->key);
    if (tags.size) memcpy(a->tags, tags.data, tags.size);
    map_str_set(&o->answers, slice_of(a->key, sizeof a->key), a);
}

/* --- questions in the background --- */

void auth_outside_defer(struct auth_outside *o, struct slice question)
{
    uint8_t key[AUTH_OUTSIDE_KEY_SIZE];
    auth_outside_key(question, key);
    if (o->deferred.count >= AUTH_OUTSIDE_DEFERRED_MAX || map_str_get(&o->deferred, slice_of(key, sizeof key))) return;
    struct deferred *d = mem_zalloc(sizeof *d);
    memcpy(d->key, key, sizeof key);
    buf_set(&d->question, question);
    list_append(&o->queue, &d->link);
    map_str_set(&o->deferred, slice_of(d->key, sizeof d->key), d);
}

bool auth_outside_next_deferred(struct auth_outside *o, struct slice *question)
{
    if (list_empty(&o->queue) || o->under_way >= AUTH_OUTSIDE_BACKGROUND_MAX) return false;
    struct deferred *d = LIST_ITEM(o->queue.next, struct deferred, link);
    list_remove(&d->link);
    d->under_way = true;
    o->under_way++;
    *question = buf_slice(&d->question);
    return true;
}
