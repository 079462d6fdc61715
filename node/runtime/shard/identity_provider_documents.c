/* Fetches, checks and saves the provider's documents. */
#include "base/mem.h"
#include "node/runtime/shard/identity_provider_internal.h"
#include "node/system/logger/logger.h"
#include "replication/sys/fs.h"
#include "replication/sys/wait.h"
#include "router/json.h"

enum {
    REQUEST_TIMEOUT_MS = 30000, /* A fetch continues after the logins have stopped waiting for it. */
    TICK_MS = 250,
    DOCUMENT_BYTES_MAX = 1 << 20,
    SAVED_BYTES_MAX = 16 << 20,
    STATUS_OK = 200,
};

/* --- Requests --- */

struct pending_reply {
    struct identity_provider *provider;
    bool done;
    int status;
    json_t *body;
    struct err *err;
};

static void on_reply(void *arg, const struct fetch_answer *reply)
{
    struct pending_reply *x = arg;
    struct identity_provider *p = x->provider;
    if (reply->body.size > DOCUMENT_BYTES_MAX)
        err_set(x->err, ERR_FORMAT, "the reply is larger than %d bytes", DOCUMENT_BYTES_MAX);
    else if (!reply->status) err_set(x->err, ERR_IO, "%s", reply->error);
    else x->status = reply->status;
    if (x->status && reply->body.size) x->body = json_of(reply->body, NULL);
    pthread_mutex_lock(&p->lock);
    x->done = true;
    pthread_cond_broadcast(&p->changed);
    pthread_mutex_unlock(&p->lock);
}

int identity_provider_request(struct identity_provider *p, const char *url, const char *form, const char *header,
                              json_t **reply, struct err *err)
{
    struct fetch_request request = {url, form, &p->tls, REQUEST_TIMEOUT_MS, REQUEST_TIMEOUT_MS, header};
    struct pending_reply x = {.provider = p, .err = err};
    pthread_mutex_lock(&p->lock);
    if (p->fetch) {
        fetch_start(p->fetch, &request, on_reply, &x);
        while (!x.done) {
            struct timespec tick = wait_end(TICK_MS);
            pthread_cond_timedwait(&p->changed, &p->lock, &tick);
            identity_provider_release_overdue(p);
        }
    } else {
        err_set(err, ERR_CLOSED, "the node is starting or stopping");
    }
    pthread_mutex_unlock(&p->lock);
    *reply = x.body;
    return x.status;
}

static void log_failure(struct identity_provider *p, const char *url, const char *reason)
{
    pthread_mutex_lock(&p->lock);
    bool stopping = p->stopping;
    pthread_mutex_unlock(&p->lock);
    if (stopping) return;
    logger_printf(p->logger, LOG_WARN, -1, "auth oauth2_fetch_failed url=%s error=\"%s\" keys_kept=%zu", url, reason,
                  p->published.count);
}

/* Returns a new JSON object. Otherwise it logs the reason and returns NULL. */
static json_t *get(struct identity_provider *p, const char *url)
{
    struct err err;
    json_t *document;
    int status = identity_provider_request(p, url, NULL, NULL, &document, &err);
    if (status == STATUS_OK && json_is_object(document)) return document;
    if (status == STATUS_OK) err_set(&err, ERR_FORMAT, "the reply is not a JSON object");
    else if (status) err_set(&err, ERR_REFUSED, "the server replied with HTTP status %d", status);
    log_failure(p, url, err.text);
    json_decref(document);
    return NULL;
}

/* --- Documents --- */

static bool is_https(const char *url)
{
    return strncmp(url, "https:", strlen("https:")) == 0;
}

/* Returns the URL in a member of the discovery document from `source`, or NULL if it is missing or not safe. */
static const char *url_in(const json_t *document, const char *name, const char *source)
{
    const char *url = json_string_value(json_object_get(document, name));
    if (!url || !config_oauth2_url_is_safe(url)) return NULL;
    return is_https(source) && !is_https(url) ? NULL : url;
}

static const char *key_set_url(const struct identity_provider *p, const json_t *documents)
{
    if (*p->settings.jwks_uri) return p->settings.jwks_uri;
    return url_in(json_object_get(documents, p->discovery_url), "jwks_uri", p->discovery_url);
}

/* Puts the discovery document into `next`: the new one if it names the endpoint, and otherwise the last good one. */
static bool update_discovery(struct identity_provider *p, const char *url, const char *endpoint, json_t *next)
{
    if (!*url) return true;
    json_t *document = get(p, url), *last = json_object_get(p->documents, url);
    bool is_good = url_in(document, endpoint, url) != NULL;
    if (document && !is_good) {
        struct err err;
        err_set(&err, ERR_FORMAT, "the discovery document has no %s with an https URL", endpoint);
        log_failure(p, url, err.text);
    }
    if (is_good || last) json_object_set(next, url, is_good ? document : last);
    json_decref(document);
    return is_good;
}

/* Puts a good key set into `next` and its keys into `keys`. */
static bool update_keys(struct identity_provider *p, json_t *next, struct key_set *keys)
{
    struct err err;
    const char *url = key_set_url(p, next);
    json_t *jwks = url ? get(p, url) : NULL;
    bool is_good = jwks && !key_set_add_published(keys, jwks, &err);
    if (is_good) json_object_set(next, url, jwks);
    else if (jwks) log_failure(p, url, err.text);
    json_decref(jwks);
    return is_good;
}

/* The last good key set stays together with the discovery document that leads to it. */
static void keep_last_keys(const struct identity_provider *p, json_t *next)
{
    const char *url = key_set_url(p, p->documents);
    json_t *jwks = url ? json_object_get(p->documents, url) : NULL;
    if (!jwks) return;
    json_object_set(next, url, jwks);
    if (*p->discovery_url) json_object_set(next, p->discovery_url, json_object_get(p->documents, p->discovery_url));
}

/* Takes over `next`, and `keys` unless it is empty. */
static void install(struct identity_provider *p, json_t *next, struct key_set *keys)
{
    bool differs = !json_equal(next, p->documents);
    p->unsaved |= differs;
    if (differs && keys->count) logger_printf(p->logger, LOG_INFO, -1, "auth oauth2_keys_loaded keys=%zu", keys->count);
    pthread_rwlock_wrlock(&p->keys_lock);
    json_decref(p->documents);
    p->documents = next;
    if (keys->count) {
        key_set_close(&p->published);
        p->published = *keys;
    }
    pthread_rwlock_unlock(&p->keys_lock);
}

static void save(struct identity_provider *p)
{
    struct err err;
    char *text = json_dumps(p->documents, JSON_COMPACT);
    CHECK(text);
    p->unsaved = fs_write_file(fs_posix(), p->path, slice_str(text), &err) != 0;
    if (p->unsaved) logger_printf(p->logger, LOG_WARN, -1, "auth oauth2_keys_not_saved error=\"%s\"", err.text);
    mem_free(text);
}

bool identity_provider_update(struct identity_provider *p)
{
    struct key_set keys = {0};
    json_t *next = json_object();
    bool is_complete = update_discovery(p, p->discovery_url, "jwks_uri", next);
    if (identity_provider_fetches_keys(p) && !update_keys(p, next, &keys)) {
        keep_last_keys(p, next);
        is_complete = false;
    }
    p->key_set_is_fresh = keys.count > 0;
    /* The keys must not wait for the document of the page's login. */
    bool has_own_login = *p->login_url && strcmp(p->login_url, p->discovery_url) != 0;
    json_t *login = has_own_login ? json_object_get(p->documents, p->login_url) : NULL;
    if (login) json_object_set(next, p->login_url, login);
    install(p, next, &keys);
    if (has_own_login) {
        next = json_copy(p->documents);
        is_complete = update_discovery(p, p->login_url, "token_endpoint", next) && is_complete;
        install(p, next, &(struct key_set){0});
    }
    if (p->unsaved) save(p);
    return is_complete && !p->unsaved;
}

/* The documents are found by their URLs, so those of an earlier provider are not used. */
void identity_provider_load(struct identity_provider *p)
{
    struct buf text = {0};
    struct err err;
    if (!config_read_text(p->path, SAVED_BYTES_MAX, &text, &err) && text.size)
        p->documents = json_of(buf_slice(&text), NULL);
    buf_close(&text);
    if (!json_is_object(p->documents)) {
        json_decref(p->documents);
        p->documents = json_object();
    }
    const char *url = key_set_url(p, p->documents);
    if (url) key_set_add_published(&p->published, json_object_get(p->documents, url), &err);
}
