/* /api/users */
#include <sys/random.h>

#include "node/access/auth/auth.h"
#include "node/access/auth/scram.h"
#include "node/formats/json/base64.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/booleans.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/state/items.h"

static struct item_name name_of(struct slice user)
{
    return (struct item_name){.kind = REGISTRY_USER, .name = user};
}

/* --- showing --- */

struct user_walk {
    json_t *limits;   /* by user */
    json_t *left_out; /* Its keys are the users to skip. It may be NULL. */
    struct sink next;
    bool has_scram; /* Only definitions need the SCRAM credentials. */
};

static void index_limits(void *by_user, json_t *limits)
{
    for (size_t i = 0; i < json_array_size(limits); i++) {
        const json_t *limit = json_array_get(limits, i);
        struct slice user = slice_json(json_object_get(limit, "user"));
        json_t *own = json_object_getn(by_user, (const char *)user.data, user.size);
        if (!own) json_object_setn_new_nocheck(by_user, (const char *)user.data, user.size, own = json_object());
        json_object_set(own, json_string_value(json_object_get(limit, "limit")), json_object_get(limit, "value"));
    }
    json_decref(limits);
}

static void note_users(void *users, json_t *permissions)
{
    for (size_t i = 0; i < json_array_size(permissions); i++) {
        struct slice user = slice_json(json_object_get(json_array_get(permissions, i), "user"));
        json_object_setn_new_nocheck(users, (const char *)user.data, user.size, json_true());
    }
    json_decref(permissions);
}

static void add_users(void *self, json_t *users)
{
    const struct user_walk *w = self;
    for (size_t i = json_array_size(users); i-- > 0;) {
        json_t *user = json_array_get(users, i);
        struct slice name = slice_json(json_object_get(user, "name"));
        json_t *limits = json_object_getn(w->limits, (const char *)name.data, name.size);
        json_put(user, "limits", limits ? json_incref(limits) : json_object());
        if (!w->has_scram) json_object_del(user, SCRAM_MEMBER);
        if (json_object_getn(w->left_out, (const char *)name.data, name.size)) json_array_remove(users, i);
    }
    w->next.add(w->next.self, users);
}

/* A name without data selects all users. */
static void walk_users(struct http *h, struct slice name, json_t *left_out, struct sink sink, bool has_scram)
{
    struct user_walk w = {json_object(), left_out, sink, has_scram};
    items_each(h, (struct item_name){.kind = REGISTRY_USER_LIMIT, .name = name}, (struct sink){index_limits, w.limits});
    items_each(h, name_of(name), (struct sink){add_users, &w});
    json_decref(w.limits);
}

void users_each(struct http *h, struct sink sink)
{
    walk_users(h, (struct slice){0}, NULL, sink, true);
}

static void answer_users(struct request *r, json_t *left_out, struct answer *a)
{
    struct listing listing;
    if (!listing_open(&listing, r, a)) return;
    listing_begin(&listing, "name");
    walk_users(r->http, (struct slice){0}, left_out, listing_named_sink(&listing), false);
    listing_finish(&listing, listing.count, listing.total, a);
}

void api_users_list(struct request *r, struct answer *a)
{
    answer_users(r, NULL, a);
}

void api_users_without_permissions(struct request *r, struct answer *a)
{
    json_t *permitted = json_object();
    items_each(r->http, (struct item_name){.kind = REGISTRY_PERMISSION}, (struct sink){note_users, permitted});
    answer_users(r, permitted, a);
    json_decref(permitted);
}

void api_user_get(struct request *r, struct answer *a)
{
    json_t *users = json_array();
    walk_users(r->http, r->captures[0], NULL, sink_of_array(users), false);
    json_t *found = json_array_get(users, 0);
    if (found) answer_json(a, columns_of(found, request_query(r, "columns")));
    else answer_not_found(a);
    json_decref(users);
}

/* --- changing --- */

static const struct auth_password_rules *rules_of(const struct http *h)
{
    return &node_settings(h->params.node)->password_rules;
}

static json_t *hash_of(const struct http *h, struct slice password)
{
    uint8_t salt[AUTH_SALT_SIZE];
    struct buf hash = {0};
    CHECK(getrandom(salt, sizeof salt, 0) == (ssize_t)sizeof salt);
    auth_password_hash(rules_of(h)->hashing, salt, password, &hash);
    json_t *text = json_slice(buf_slice(&hash));
    buf_close(&hash);
    return text;
}

/* The member `administrator` is older than tags, and only counts without them. */
static json_t *tags_of(const json_t *body)
{
    const json_t *tags = json_object_get(body, "tags");
    bool is_administrator = json_is_true(boolean_from_text(json_object_get(body, "administrator")));
    return !tags && is_administrator ? json_pack("[s]", "administrator") : words_of(tags);
}

static void derive_scram(json_t *value, struct slice password)
{
    uint8_t salt[SCRAM_SALT_SIZE];
    CHECK(getrandom(salt, sizeof salt, 0) == (ssize_t)sizeof salt);
    json_t *credentials = scram_derive(password, slice_of(salt, sizeof salt));
    scram_attach(value, credentials);
    json_decref(credentials);
}

/* Tools change a user's tags by writing the whole user again with its hash, which must not end its SCRAM logins. */
static void keep_scram(struct http *h, struct slice name, const json_t *body, json_t *value)
{
    if (scram_keep(value, body)) return;
    json_t *stored = item_get(h, name_of(name));
    scram_keep(value, stored);
    json_decref(stored);
}

/* A user with neither password nor hash may not log in by password. */
json_t *user_value(struct http *h, struct slice name, const json_t *body)
{
    const json_t *password = json_object_get(body, "password"), *hash = json_object_get(body, "password_hash"),
                 *algorithm = json_object_get(body, "hashing_algorithm");
    json_t *value = json_object();
    bool hashed_here = !hash && json_string_length(password);
    json_put(value, "password_hash",
             hashed_here            ? hash_of(h, slice_json(password))
             : json_is_string(hash) ? json_string(json_string_value(hash))
                                    : json_string(""));
    json_put(value, "hashing_algorithm",
             !hashed_here && json_is_string(algorithm) ? json_string(json_string_value(algorithm))
                                                       : json_string(rules_of(h)->hashing));
    json_put(value, "tags", tags_of(body));
    if (hashed_here) derive_scram(value, slice_json(password));
    else keep_scram(h, name, body, value);
    return value;
}

static bool is_base64(const json_t *text)
{
    struct buf bytes = {0};
    bool good = json_is_string(text) && base64_decode(&bytes, slice_json(text));
    buf_close(&bytes);
    return good;
}

/* Salt and digest: another length is no hash that anybody can log in with. */
static bool is_hash(const struct http *h, const json_t *hash, const json_t *algorithm, struct err *why)
{
    const char *name = json_is_string(algorithm) ? json_string_value(algorithm) : rules_of(h)->hashing;
    struct buf bytes = {0};
    size_t wanted = auth_hash_size(slice_str(name));
    if (!json_string_length(hash)) return true; /* a user without a password */
    base64_decode(&bytes, slice_json(hash));
    bool fits = !wanted || bytes.size == wanted;
    if (!fits)
        err_set(why, ERR_INVALID,
                "password_hash is %zu bytes long, but %s produces %zu bytes; specify a hash as RabbitMQ exports it, or "
                "a password",
                bytes.size, name, wanted);
    buf_close(&bytes);
    return fits;
}

bool user_password_is_good(struct http *h, const json_t *body, struct err *why)
{
    const json_t *password = json_object_get(body, "password"), *hash = json_object_get(body, "password_hash");
    const json_t *scram = json_object_get(body, SCRAM_MEMBER);
    if (password && hash) err_set(why, ERR_INVALID, "both_password_and_password_hash_are_provided");
    else if (hash && !is_base64(hash))
        err_set(why, ERR_INVALID, "{not_base64,<<\"%s\">>}", json_is_string(hash) ? json_string_value(hash) : "");
    else if (password && !json_is_null(password) && !json_is_string(password))
        err_set(why, ERR_INVALID, "password must be a string");
    else if (scram && !json_is_null(scram) && !scram_is_well_formed(scram))
        err_set(why, ERR_INVALID, SCRAM_MEMBER " is malformed; specify it as Warren exports it, or leave it out");
    else if (hash && !is_hash(h, hash, json_object_get(body, "hashing_algorithm"), why)) return false;
    else return !json_string_length(password) || auth_password_is_good(rules_of(h), slice_json(password), why);
    return false;
}

static bool is_good(struct request *r, struct answer *a)
{
    struct err why;
    if (user_password_is_good(r->http, r->body, &why)) return true;
    if (why.code == ERR_INVALID) {
        answer_bad(a, "%s", why.text);
        return false;
    }
    logger_printf(node_settings(r->http->params.node)->logger, LOG_WARN, -1,
                  "http credential_validation_failed user=\"%.*s\" reason=\"%s\"", (int)r->captures[0].size,
                  (const char *)r->captures[0].data, why.text);
    answer_bad(a, "credential_validation_failed");
    return false;
}

void api_user_put(struct request *r, struct answer *a)
{
    const json_t *administrator = boolean_from_text(json_object_get(r->body, "administrator"));
    if (!json_object_get(r->body, "tags") && !json_is_boolean(administrator)) answer_bad(a, "tags_not_present");
    else if (!is_good(r, a)) return;
    else if (name_fits(r->captures[0], a))
        item_put(r, name_of(r->captures[0]), user_value(r->http, r->captures[0], r->body), a);
}

void api_user_delete(struct request *r, struct answer *a)
{
    item_delete(r, name_of(r->captures[0]), a);
}

void api_users_bulk_delete(struct request *r, struct answer *a)
{
    const json_t *users = json_object_get(r->body, "users");
    size_t i;
    json_t *user;
    if (!json_is_array(users)) {
        answer_bad(a, "[{key_missing,users}]");
        return;
    }
    json_array_foreach(users, i, user)
    {
        if (!item_clear(r, name_of(slice_json(user)), a) && a->status != 404) return;
        a->status = 200;
    }
    answer_done(a, false);
}

void api_hash_password(struct request *r, struct answer *a)
{
    answer_json(a, json_pack("{s:o}", "ok", hash_of(r->http, r->captures[0])));
}

void api_hash_password_in_body(struct request *r, struct answer *a)
{
    const json_t *password = json_object_get(r->body, "password");
    if (json_is_string(password)) answer_json(a, json_pack("{s:o}", "ok", hash_of(r->http, slice_json(password))));
    else answer_bad(a, "password must be a string");
}
