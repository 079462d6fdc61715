/* Runs the rounds of the rules, and keeps the result of the last one (findings.h). */
#include "node/http/findings/findings.h"

#include <errno.h>

#include "base/check.h"
#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/findings/round.h"
#include "replication/sys/wait.h"

enum { FRESH_MS = 1000 }; /* However many requests arrive, rounds are this far apart. */

struct findings {
    struct http *http;
    pthread_t thread;
    pthread_mutex_t round_lock; /* guards `last` */
    struct round last;
    pthread_mutex_t lock; /* guards the fields below, and is never held during a round */
    pthread_cond_t stop;
    bool is_stopping;
    uint64_t counts[FINDING_KINDS];
};

static void forget(struct round_memory *memory)
{
    void *backlog;
    for (size_t at = 0; (backlog = map_u64_next(&memory->backlogs, &at, &(uint64_t){0}));) mem_free(backlog);
    map_u64_close(&memory->backlogs);
    json_decref(memory->conditions);
    json_decref(memory->drops);
}

/* Called with `round_lock`. */
static void renew(struct findings *f)
{
    struct node *node = f->http->params.node;
    struct round *r = &f->last;
    uint64_t now_ms = node_uptime_ms(node);
    if (r->findings && now_ms < r->now_ms + FRESH_MS) return;
    json_decref(r->findings);
    *r = (struct round){f->http, node_settings(node)->name, now_ms, r->after, {json_object()}, json_array()};
    if (!node_is_blank(node) && !node_stopping_any(node)) {
        cluster_rules_apply(r);
        node_rules_apply(r);
        site_rules_apply(r);
        queue_rules_apply(r);
        publish_rules_apply(r);
    }
    forget(&r->before);
    pthread_mutex_lock(&f->lock);
    memcpy(f->counts, r->counts, sizeof f->counts);
    pthread_mutex_unlock(&f->lock);
}

static bool await_next_round(struct findings *f)
{
    struct timespec until = wait_end(FINDINGS_INTERVAL_MS);
    pthread_mutex_lock(&f->lock);
    while (!f->is_stopping && pthread_cond_timedwait(&f->stop, &f->lock, &until) != ETIMEDOUT) continue;
    bool continues = !f->is_stopping;
    pthread_mutex_unlock(&f->lock);
    return continues;
}

static void *run(void *arg)
{
    struct findings *f = arg;
    while (await_next_round(f)) {
        pthread_mutex_lock(&f->round_lock);
        renew(f);
        pthread_mutex_unlock(&f->round_lock);
    }
    return NULL;
}

struct findings *findings_open(struct http *h)
{
    struct findings *f = mem_zalloc(sizeof *f);
    f->http = h;
    pthread_mutex_init(&f->round_lock, NULL);
    pthread_mutex_init(&f->lock, NULL);
    wait_init(&f->stop);
    CHECK(pthread_create(&f->thread, NULL, run, f) == 0);
    pthread_setname_np(f->thread, "findings");
    return f;
}

void findings_close(struct findings *f)
{
    pthread_mutex_lock(&f->lock);
    f->is_stopping = true;
    pthread_cond_broadcast(&f->stop);
    pthread_mutex_unlock(&f->lock);
    pthread_join(f->thread, NULL);
    forget(&f->last.after);
    json_decref(f->last.findings);
    pthread_cond_destroy(&f->stop);
    pthread_mutex_destroy(&f->lock);
    pthread_mutex_destroy(&f->round_lock);
    mem_free(f);
}

json_t *findings_here(struct findings *f)
{
    uint64_t unlisted = 0;
    pthread_mutex_lock(&f->round_lock);
    renew(f);
    for (unsigned kind = 0; kind < FINDING_KINDS; kind++)
        if (f->last.counts[kind] > FINDINGS_LISTED_MAX) unlisted += f->last.counts[kind] - FINDINGS_LISTED_MAX;
    json_t *reply = json_pack("{s:o, s:o}", "findings", json_deep_copy(f->last.findings), "unlisted", json_number(unlisted));
    pthread_mutex_unlock(&f->round_lock);
    return reply;
}

void findings_count(struct findings *f, uint64_t counts[FINDING_KINDS])
{
    pthread_mutex_lock(&f->lock);
    memcpy(counts, f->counts, sizeof f->counts);
    pthread_mutex_unlock(&f->lock);
}
