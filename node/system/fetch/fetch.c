#include "node/system/fetch/fetch.h"

#include <pthread.h>

#include "base/list.h"
#include "base/mem.h"
#include "node/system/fetch/http_transfer.h"

struct job {
    struct list link; /* fetch.waiting, then fetch.running */
    struct http_transfer *transfer;
    char *form;
    struct buf body;
    fetch_done done;
    void *arg;
};

struct fetch {
    struct http_pool *pool;
    pthread_t thread;
    atomic_bool stopping;
    pthread_mutex_t lock; /* of `waiting` */
    struct list waiting;
    struct list running; /* the thread's */
};

/* --- one request --- */

/* It uses no proxy, because the environment's http_proxy must not see passwords. */
static struct job *job_create(const struct fetch_request *r)
{
    struct job *j = mem_zalloc(sizeof *j);
    struct buf headers = {0};
    if (r->header) buf_printf(&headers, "%s\n", r->header);
    if (r->form) j->form = mem_strdup(r->form);
    j->transfer = http_transfer_create(&(struct http_transfer_options){
        .url = r->url,
        .headers = buf_slice(&headers),
        .body = slice_str(j->form ? j->form : ""),
        .has_body = j->form != NULL,
        .out = &j->body,
        .reply_max = r->body_max ? r->body_max : FETCH_ANSWER_MAX,
        .tls = r->tls,
        .follows_redirects = true,
        .connect_timeout_ms = r->connect_timeout_ms,
        .timeout_ms = r->timeout_ms,
        .stall_timeout_s = r->stall_timeout_s,
        .owner = j,
    });
    buf_close(&headers);
    return j;
}

static void job_destroy(struct job *j)
{
    http_transfer_destroy(j->transfer);
    buf_close(&j->body);
    mem_free(j->form);
    mem_free(j);
}

/* --- the thread --- */

static void finish(void *job)
{
    struct job *j = job;
    struct http_transfer_result result = http_transfer_result(j->transfer);
    j->done(j->arg, &(struct fetch_answer){(int)result.status, buf_slice(&j->body), result.detail, result.is_too_long});
    list_remove(&j->link);
    job_destroy(j);
}

static void take_new(struct fetch *f)
{
    pthread_mutex_lock(&f->lock);
    while (!list_empty(&f->waiting)) {
        struct job *j = LIST_ITEM(f->waiting.next, struct job, link);
        list_remove(&j->link);
        list_append(&f->running, &j->link);
        http_transfer_start(j->transfer, f->pool);
    }
    pthread_mutex_unlock(&f->lock);
}

static void *run(void *arg)
{
    struct fetch *f = arg;
    while (!atomic_load(&f->stopping)) {
        take_new(f);
        http_pool_advance(f->pool, finish);
        http_pool_poll(f->pool);
    }
    take_new(f);
    while (!list_empty(&f->running)) finish(LIST_ITEM(f->running.next, struct job, link));
    return NULL;
}

/* --- the door --- */

bool fetch_is_success(int status)
{
    return status == 200 || status == 201;
}

struct fetch *fetch_open(void)
{
    struct fetch *f = mem_zalloc(sizeof *f);
    f->pool = http_pool_open(FETCH_TOGETHER_MAX, 0);
    pthread_mutex_init(&f->lock, NULL);
    list_init(&f->waiting);
    list_init(&f->running);
    CHECK(!pthread_create(&f->thread, NULL, run, f));
    pthread_setname_np(f->thread, "fetch");
    return f;
}

void fetch_close(struct fetch *f)
{
    atomic_store(&f->stopping, true);
    http_pool_wake(f->pool);
    pthread_join(f->thread, NULL);
    http_pool_close(f->pool);
    pthread_mutex_destroy(&f->lock);
    mem_free(f);
}

void fetch_start(struct fetch *f, const struct fetch_request *request, fetch_done done, void *arg)
{
    struct job *j = job_create(request);
    j->done = done;
    j->arg = arg;
    pthread_mutex_lock(&f->lock);
    list_append(&f->waiting, &j->link);
    pthread_mutex_unlock(&f->lock);
    http_pool_wake(f->pool);
}

int fetch_once(const struct fetch_request *request, struct buf *body, struct err *err)
{
    struct http_pool *pool = http_pool_open(0, 0);
    struct job *j = job_create(request);
    http_transfer_start(j->transfer, pool);
    struct http_transfer_result result = http_transfer_wait(j->transfer);
    bool is_permanent = result.is_untrusted || result.has_bad_files;
    const char *url = request->url;
    int code = 0;
    if (fetch_is_success((int)result.status)) buf_put_slice(body, buf_slice(&j->body));
    else if (result.status)
        code = (int)err_set(err, ERR_REFUSED, "%s: the server replied with HTTP status %ld", url, result.status);
    else code = (int)err_set(err, is_permanent ? ERR_INVALID : ERR_IO, "%s: %s", url, result.detail);
    job_destroy(j);
    http_pool_close(pool);
    return code;
}
