/* Sends the questions of the HTTP auth backend, as auth_http.* and auth_cache.* say. */
#include <ctype.h>
#include <stdatomic.h>

#include "base/log_format.h"
#include "base/mem.h"
#include "node/runtime/shard/node.h"
#include "node/runtime/shard/outside_provider.h"
#include "node/system/fetch/fetch.h"
#include "replication/sys/tls_config.h"
#include "replication/sys/tls_watch.h"

enum { NO_ANSWER_KEPT_MS = 1000 /* how long a failure is cached */, SLACK_MS = 1000, WARNING_SIZE = 512 };
enum { STATUS_UNAUTHORIZED = 401, STATUS_FORBIDDEN = 403 };
enum {
    AUTH_HTTP_FALLBACK_MS = 1000,  /* the timeout of a login that an internal user can serve */
    AUTH_HTTP_WAITING_MAX = 16384, /* requests of one pool; further ones are undecided at once */
};

/* Each kind of request has its own connections, so that logins which hang hold up neither of the others. */
enum { POOL_LOGINS, POOL_LOGINS_WITH_FALLBACK, POOL_PERMISSIONS, POOL_COUNT };

struct pool {
    struct fetch *fetch;
    atomic_uint waiting;
};

struct http_provider {
    const struct config *config;
    struct tls_settings tls;
    struct pool pools[POOL_COUNT];
    uint64_t keep_ms;
};

struct ask {
    struct outside_request *request;
    struct pool *pool;
    const char *path; /* the configuration's */
    uint64_t keep_ms;
    bool is_admission; /* of a user, or to a vhost */
};

static int open_provider(void **self, const struct config *c, struct node_settings *settings, struct err *err)
{
    if (!*c->auth_http_paths[0] || !*c->auth_http_paths[1] || !*c->auth_http_paths[2])
        return (int)err_set(
            err, ERR_INVALID,
            "auth_backends: http requires auth_http.user_path, auth_http.vhost_path and auth_http.resource_path");
    struct http_provider *o = mem_zalloc(sizeof *o);
    o->config = c;
    o->tls = tls_settings_of("auth_http.ssl_options", &c->auth_http_tls, &c->auth_http_rules);
    o->tls.client = true;
    tls_watch_add(settings->certificates, NULL, &o->tls);
    uint64_t least = (uint64_t)c->auth_http_timeout_ms + SLACK_MS; /* two questions of one method must both be there */
    o->keep_ms = (uint64_t)c->auth_cache_ttl_ms > least ? (uint64_t)c->auth_cache_ttl_ms : least;
    for (size_t i = 0; i < POOL_COUNT; i++) o->pools[i].fetch = fetch_open();
    settings->session.topics_outside = *c->auth_http_paths[3] != '\0';
    *self = o;
    return 0;
}

static void close_provider(void *self)
{
    struct http_provider *o = self;
    for (size_t i = 0; i < POOL_COUNT; i++) fetch_close(o->pools[i].fetch);
    mem_free(o);
}

static size_t pool_of(struct slice question)
{
    if (question.data[0] == AUTH_PATH_USER_WITH_FALLBACK) return POOL_LOGINS_WITH_FALLBACK;
    return question.data[0] == AUTH_PATH_USER ? POOL_LOGINS : POOL_PERMISSIONS;
}

static const char *path_of(const struct http_provider *o, struct slice question)
{
    static const char letters[] = {AUTH_PATH_USER, AUTH_PATH_VHOST, AUTH_PATH_RESOURCE, AUTH_PATH_TOPIC};
    const char *at =
        memchr(letters, pool_of(question) == POOL_PERMISSIONS ? question.data[0] : AUTH_PATH_USER, sizeof letters);
    CHECK(at);
    return o->config->auth_http_paths[at - letters];
}

/* `url` and `form` are the caller's to close. */
static struct fetch_request request_of(const struct http_provider *o, struct slice question, struct buf *url,
                                       struct buf *form)
{
    const char *path = path_of(o, question);
    bool post = !strcmp(o->config->auth_http_method, "post");
    struct slice text = slice_of(question.data + 1, question.size - 1);
    buf_put_slice(url, slice_str(path));
    if (!post) buf_put_u8(url, strchr(path, '?') ? '&' : '?');
    buf_put_slice(post ? form : url, text);
    buf_put_u8(url, 0);
    buf_put_u8(form, 0);
    return (struct fetch_request){.url = (const char *)url->data,
                                  .form = post ? (const char *)form->data : NULL,
                                  .tls = &o->tls,
                                  .connect_timeout_ms = (uint32_t)o->config->auth_http_connect_ms,
                                  .timeout_ms = (uint32_t)o->config->auth_http_timeout_ms};
}

/* On the fetch's thread. */
static void on_answer(void *arg, const struct fetch_answer *got)
{
    struct ask *ask = arg;
    struct buf tags = {0};
    char warning[CONFIG_TEXT_MAX + WARNING_SIZE];
    struct slice said;
    enum auth_word word = auth_outside_read(fetch_is_success(got->status), got->body, &said);
    bool success = word != AUTH_FAILED;
    /* Some services refuse like this. For a resource or topic it may be a gateway's reply, and must revoke nothing. */
    if (ask->is_admission && (got->status == STATUS_UNAUTHORIZED || got->status == STATUS_FORBIDDEN)) word = AUTH_NO;
    atomic_fetch_sub(&ask->pool->waiting, 1);
    for (size_t i = 0; i < said.size; i++) buf_put_u8(&tags, (uint8_t)tolower(said.data[i])); /* ADMINISTRATOR */
    if (!success)
        log_format(warning, sizeof warning, "auth http_failed path=%s status=%d error=\"%s\"", ask->path, got->status,
                   fetch_is_success(got->status) ? "the reply is neither allow nor deny" : got->error);
    outside_reply(ask->request, &(struct outside_result){.word = word,
                                                         .data = buf_slice(&tags),
                                                         .keep_ms = success ? ask->keep_ms : NO_ANSWER_KEPT_MS,
                                                         .warning = success ? NULL : warning});
    buf_close(&tags);
    mem_free(ask);
}

static void send_question(void *self, struct slice question, struct outside_request *request)
{
    struct http_provider *o = self;
    size_t pool = pool_of(question);
    struct buf url = {0}, form = {0};
    struct ask *ask = mem_alloc(sizeof *ask);
    *ask =
        (struct ask){.request = request, .pool = &o->pools[pool], .path = path_of(o, question), .keep_ms = o->keep_ms};
    ask->is_admission = pool != POOL_PERMISSIONS || question.data[0] == AUTH_PATH_VHOST;
    struct fetch_request http = request_of(o, question, &url, &form);
    if (pool == POOL_LOGINS_WITH_FALLBACK && http.timeout_ms > AUTH_HTTP_FALLBACK_MS)
        http.timeout_ms = AUTH_HTTP_FALLBACK_MS;
    if (atomic_fetch_add(&ask->pool->waiting, 1) < AUTH_HTTP_WAITING_MAX)
        fetch_start(ask->pool->fetch, &http, on_answer, ask);
    else on_answer(ask, &(struct fetch_answer){.error = "too many requests wait for the service"});
    buf_close(&url);
    buf_close(&form);
}

const struct outside_provider outside_http = {
    .letters = "uUvrt", /* enum auth_path */
    .open = open_provider,
    .close = close_provider,
    .ask = send_question,
};
