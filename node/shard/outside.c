#include "node/shard/outside.h"

#include <stdio.h>

#include "node/fetch/fetch.h"
#include "node/shard/node.h"
#include "node/shard/shard_internal.h"
#include "replication/sys/tls_config.h"

enum { NO_ANSWER_KEPT_MS = 1000 /* how long a server that fails means no */, SLACK_MS = 1000 };

struct outside {
    struct session_login_way ways[CONFIG_LIST_MAX];
    const struct config *config;
    struct tls_settings tls;
    struct fetch *fetch;
    uint64_t keep_ms;
};

struct answer {
    struct list link;
    uint64_t id;
    uint8_t key[AUTH_OUTSIDE_KEY_SIZE];
    enum auth_word word;
    uint64_t keep_ms;
    struct buf tags;
};

struct outside_answers {
    pthread_mutex_t lock;
    struct list waiting; /* struct answer */
    bool ended;
};

/* --- ways --- */

/* 1: by HTTP; 0: by the registry; -1: not at all. `cached`: of a part that cache has a backend of its own for. */
static int kind_of(const struct config *c, const char *backend, const char *cached)
{
    backend = config_backend_name(backend);
    if (!strcmp(backend, "cache")) backend = config_backend_name(*cached ? cached : c->auth_cached_backend);
    return !strcmp(backend, "http") ? 1 : !strcmp(backend, "internal") ? 0 : -1;
}

static const char *first(const char *a, const char *b, const char *c)
{
    return *a ? a : *b ? b : c;
}

static size_t read_ways(const struct config *c, struct session_login_way *ways, bool *any_outside)
{
    size_t count = 0;
    for (int i = 0; i < CONFIG_LIST_MAX; i++) {
        const char *both = c->auth_backends[i], *login = c->auth_backends_authn[i], *rights = c->auth_backends_authz[i];
        if (!*both && !*login && !*rights) continue;
        int l = kind_of(c, first(login, both, rights), c->auth_cached_authn);
        int r = kind_of(c, first(rights, both, login), c->auth_cached_authz);
        if (l < 0 || r < 0) continue; /* the configuration was warned about */
        ways[count++] = (struct session_login_way){l, r};
        *any_outside |= l || r;
    }
    return count;
}

int outside_open(struct outside **out, const struct config *c, struct node_settings *settings, struct err *err)
{
    struct outside *o = mem_zalloc(sizeof *o);
    bool any = false;
    size_t count = read_ways(c, o->ways, &any);
    *out = NULL;
    if (!any) {
        mem_free(o);
        return 0;
    }
    if (!*c->auth_http_paths[0] || !*c->auth_http_paths[1] || !*c->auth_http_paths[2]) {
        mem_free(o);
        return (int)err_set(
            err, ERR_INVALID,
            "auth_backends: http requires auth_http.user_path, auth_http.vhost_path and auth_http.resource_path");
    }
    o->config = c;
    o->tls = tls_settings_of("auth_http.ssl_options", &c->auth_http_tls, &c->auth_http_rules);
    o->tls.client = true;
    uint64_t least = (uint64_t)c->auth_http_timeout_ms + SLACK_MS; /* two questions of one method must both be there */
    o->keep_ms = (uint64_t)c->auth_cache_ttl_ms > least ? (uint64_t)c->auth_cache_ttl_ms : least;
    o->fetch = fetch_open();
    settings->outside = o;
    settings->session.ways = o->ways;
    settings->session.way_count = count;
    settings->session.topics_outside = *c->auth_http_paths[3] != '\0';
    *out = o;
    return 0;
}

void outside_close(struct outside *o)
{
    if (!o) return;
    fetch_close(o->fetch);
    mem_free(o);
}

/* --- requests --- */

static const char *path_of(const struct outside *o, struct slice question)
{
    static const char letters[] = {AUTH_PATH_USER, AUTH_PATH_VHOST, AUTH_PATH_RESOURCE, AUTH_PATH_TOPIC};
    const char *at = memchr(letters, question.data[0], sizeof letters);
    CHECK(at);
    return o->config->auth_http_paths[at - letters];
}

/* `url` and `form` are the caller's to close. */
static struct fetch_request request_of(const struct outside *o, struct slice question, struct buf *url,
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

struct ask {
    struct shard *shard;
    uint64_t id;
    uint8_t key[AUTH_OUTSIDE_KEY_SIZE];
    const char *path; /* the configuration's */
};

static void note_failure(struct shard *s, const char *path, const struct fetch_answer *a)
{
    if (fetch_is_success(a->status)) return;
    logger_printf(s->settings->logger, LOG_WARN, s->id, "auth http_failed path=%s status=%d error=\"%s\"", path,
                  a->status, a->error);
}

static uint64_t keep_ms(const struct outside *o, const struct fetch_answer *a)
{
    return fetch_is_success(a->status) ? o->keep_ms : NO_ANSWER_KEPT_MS;
}

/* On the fetch's thread. */
static void on_answer(void *arg, const struct fetch_answer *got)
{
    struct ask *ask = arg;
    struct shard *s = ask->shard;
    struct outside_answers *all = s->outside_answers;
    struct answer *a = mem_zalloc(sizeof *a);
    struct slice tags;
    a->id = ask->id;
    a->keep_ms = keep_ms(s->settings->outside, got);
    a->word = auth_outside_read(fetch_is_success(got->status), got->body, &tags);
    buf_put_slice(&a->tags, tags);
    memcpy(a->key, ask->key, sizeof a->key);
    pthread_mutex_lock(&all->lock);
    list_append(&all->waiting, &a->link);
    if (!all->ended) {
        note_failure(s, ask->path, got);
        wake_any(&s->wake);
    }
    pthread_mutex_unlock(&all->lock);
    mem_free(ask);
}

void outside_ask(struct shard *s, uint64_t id, struct slice question)
{
    const struct outside *o = s->settings->outside;
    struct buf url = {0}, form = {0};
    struct ask *ask = mem_zalloc(sizeof *ask);
    ask->shard = s;
    ask->id = id;
    ask->path = path_of(o, question);
    auth_outside_key(question, ask->key);
    struct fetch_request request = request_of(o, question, &url, &form);
    fetch_start(o->fetch, &request, on_answer, ask);
    buf_close(&url);
    buf_close(&form);
}

/* --- a shard's share --- */

struct outside_answers *outside_answers_create(void)
{
    struct outside_answers *a = mem_zalloc(sizeof *a);
    pthread_mutex_init(&a->lock, NULL);
    list_init(&a->waiting);
    return a;
}

static struct answer *pop(struct outside_answers *all)
{
    pthread_mutex_lock(&all->lock);
    struct answer *a = list_empty(&all->waiting) ? NULL : LIST_ITEM(all->waiting.next, struct answer, link);
    if (a) list_remove(&a->link);
    pthread_mutex_unlock(&all->lock);
    return a;
}

static void answer_free(struct answer *a)
{
    buf_close(&a->tags);
    mem_free(a);
}

void outside_answers_destroy(struct outside_answers *all)
{
    for (struct answer *a; (a = pop(all));) answer_free(a);
    pthread_mutex_destroy(&all->lock);
    mem_free(all);
}

void outside_answers_end(struct outside_answers *all)
{
    pthread_mutex_lock(&all->lock);
    all->ended = true;
    pthread_mutex_unlock(&all->lock);
}

void outside_take(struct shard *s)
{
    if (!s->settings->outside) return;
    for (struct answer *a; (a = pop(s->outside_answers));) {
        broker_outside_learn(shard_broker(s), a->key, a->word, buf_slice(&a->tags), a->keep_ms);
        broker_outside_answered(shard_broker(s), a->id);
        answer_free(a);
    }
}
