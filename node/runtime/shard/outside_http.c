/* Sends the questions of the HTTP auth backend, as auth_http.* and auth_cache.* say. */
#include <ctype.h>

#include "base/mem.h"
#include "node/runtime/fetch/fetch.h"
#include "node/runtime/shard/node.h"
#include "node/runtime/shard/outside_provider.h"
#include "replication/sys/tls_config.h"

enum { NO_ANSWER_KEPT_MS = 1000 /* how long a server that fails means no */, SLACK_MS = 1000, WARNING_SIZE = 512 };
enum { FIRST_SERVER_ERROR = 500 };

struct http_provider {
    const struct config *config;
    struct tls_settings tls;
    struct fetch *fetch;
    uint64_t keep_ms;
};

struct ask {
    struct outside_request *request;
    const char *path; /* the configuration's */
    uint64_t keep_ms;
    bool is_login;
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
    uint64_t least = (uint64_t)c->auth_http_timeout_ms + SLACK_MS; /* two questions of one method must both be there */
    o->keep_ms = (uint64_t)c->auth_cache_ttl_ms > least ? (uint64_t)c->auth_cache_ttl_ms : least;
    o->fetch = fetch_open();
    settings->session.topics_outside = *c->auth_http_paths[3] != '\0';
    *self = o;
    return 0;
}

static void close_provider(void *self)
{
    struct http_provider *o = self;
    fetch_close(o->fetch);
    mem_free(o);
}

static const char *path_of(const struct http_provider *o, struct slice question)
{
    static const char letters[] = {AUTH_PATH_USER, AUTH_PATH_VHOST, AUTH_PATH_RESOURCE, AUTH_PATH_TOPIC};
    const char *at = memchr(letters, question.data[0], sizeof letters);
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
    bool success = fetch_is_success(got->status);
    enum auth_word word = auth_outside_read(success, got->body, &said);
    /* A server that is down or broken has withdrawn no permission. A password that it cannot check is still wrong. */
    if (!ask->is_login && (!got->status || got->status >= FIRST_SERVER_ERROR)) word = AUTH_FAILED;
    for (size_t i = 0; i < said.size; i++) buf_put_u8(&tags, (uint8_t)tolower(said.data[i])); /* ADMINISTRATOR */
    if (!success)
        snprintf(warning, sizeof warning, "auth http_failed path=%s status=%d error=\"%s\"", ask->path, got->status,
                 got->error);
    outside_reply(ask->request, &(struct outside_result){.word = word,
                                                         .data = buf_slice(&tags),
                                                         .keep_ms = success ? ask->keep_ms : NO_ANSWER_KEPT_MS,
                                                         .warning = success ? NULL : warning});
    buf_close(&tags);
    mem_free(ask);
}

static void send_question(void *self, struct slice question, struct outside_request *request)
{
    const struct http_provider *o = self;
    struct buf url = {0}, form = {0};
    struct ask *ask = mem_alloc(sizeof *ask);
    *ask = (struct ask){.request = request, .path = path_of(o, question), .keep_ms = o->keep_ms};
    ask->is_login = question.data[0] == AUTH_PATH_USER;
    struct fetch_request http = request_of(o, question, &url, &form);
    fetch_start(o->fetch, &http, on_answer, ask);
    buf_close(&url);
    buf_close(&form);
}

const struct outside_provider outside_http = {
    .letters = "uvrt", /* enum auth_path */
    .open = open_provider,
    .close = close_provider,
    .ask = send_question,
};
