#include "node/runtime/shard/outside.h"

#include "node/runtime/shard/node.h"
#include "node/runtime/shard/outside_provider.h"
#include "node/runtime/shard/shard_internal.h"

static const struct outside_provider *const providers[AUTH_BACKEND_COUNT] = {
    [AUTH_BACKEND_INTERNAL] = &outside_password,
    [AUTH_BACKEND_HTTP] = &outside_http,
    [AUTH_BACKEND_LDAP] = &outside_ldap,
    [AUTH_BACKEND_OAUTH2] = &outside_oauth2,
};

struct outside {
    struct auth_chain_entry chain[CONFIG_LIST_MAX];
    void *opened[AUTH_BACKEND_COUNT]; /* NULL: the chain does not use this provider. */
};

struct outside_request {
    struct list link;
    struct shard *shard;
    uint64_t id;
    uint8_t key[AUTH_OUTSIDE_KEY_SIZE];
    enum auth_word word;
    uint64_t keep_ms;
    struct buf tags;
};

struct outside_answers {
    pthread_mutex_t lock;
    struct list waiting; /* struct outside_request */
    bool ended;
};

/* --- providers --- */

int outside_open(struct outside **out, const struct config *c, struct node_settings *settings, struct err *err)
{
    struct outside *o = mem_zalloc(sizeof *o);
    *out = NULL;
    for (enum auth_backend_kind kind = AUTH_BACKEND_INTERNAL; kind < AUTH_BACKEND_COUNT; kind++) {
        if (!providers[kind] || (kind != AUTH_BACKEND_INTERNAL && !config_uses_backend(c, kind))) continue;
        int code = providers[kind]->open(&o->opened[kind], c, settings, err);
        if (!code) continue;
        o->opened[kind] = NULL;
        outside_close(o);
        return code;
    }
    settings->outside = o;
    settings->session.auth_cache_ms = (uint64_t)c->auth_cache_ttl_ms;
    settings->session.auth_chain = o->chain;
    settings->session.auth_chain_count = config_auth_chain(c, o->chain);
    *out = o;
    return 0;
}

void outside_close(struct outside *o)
{
    if (!o) return;
    for (size_t kind = 0; kind < AUTH_BACKEND_COUNT; kind++)
        if (providers[kind] && o->opened[kind]) providers[kind]->close(o->opened[kind]);
    mem_free(o);
}

/* --- requests --- */

void outside_ask(struct shard *s, uint64_t id, struct slice question)
{
    const struct outside *o = s->settings->outside;
    size_t kind = 0;
    while (kind < AUTH_BACKEND_COUNT && !(providers[kind] && strchr(providers[kind]->letters, question.data[0])))
        kind++;
    CHECK(kind < AUTH_BACKEND_COUNT && o->opened[kind]);
    struct outside_request *request = mem_zalloc(sizeof *request);
    request->shard = s;
    request->id = id;
    auth_outside_key(question, request->key);
    providers[kind]->ask(o->opened[kind], question, request);
}

void outside_reply(struct outside_request *request, const struct outside_result *result)
{
    struct shard *s = request->shard;
    struct outside_answers *all = s->outside_answers;
    request->word = result->word;
    request->keep_ms = result->keep_ms;
    buf_put_slice(&request->tags, result->data);
    pthread_mutex_lock(&all->lock);
    list_append(&all->waiting, &request->link);
    if (!all->ended) {
        if (result->warning) logger_printf(s->settings->logger, LOG_WARN, s->id, "%s", result->warning);
        wake_any(&s->wake);
    }
    pthread_mutex_unlock(&all->lock);
}

/* --- a shard's share --- */

struct outside_answers *outside_answers_create(void)
{
    struct outside_answers *a = mem_zalloc(sizeof *a);
    pthread_mutex_init(&a->lock, NULL);
    list_init(&a->waiting);
    return a;
}

static struct outside_request *pop(struct outside_answers *all)
{
    pthread_mutex_lock(&all->lock);
    struct outside_request *a =
        list_empty(&all->waiting) ? NULL : LIST_ITEM(all->waiting.next, struct outside_request, link);
    if (a) list_remove(&a->link);
    pthread_mutex_unlock(&all->lock);
    return a;
}

static void answer_free(struct outside_request *a)
{
    buf_close(&a->tags);
    mem_free(a);
}

void outside_answers_destroy(struct outside_answers *all)
{
    for (struct outside_request *a; (a = pop(all));) answer_free(a);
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
    for (struct outside_request *a; (a = pop(s->outside_answers));) {
        broker_outside_learn(shard_broker(s), a->key, a->word, buf_slice(&a->tags), a->keep_ms);
        broker_outside_answered(shard_broker(s), a->id);
        answer_free(a);
    }
}
