#include "node/http/state/site.h"

#include "base/mem.h"
#include "node/http/state/shards.h"
#include "node/shard/site.h"
#include "replication/sys/wait.h"

enum { STOP_CHECK_MS = 100 };

static void read_view(struct shard *s, void *arg)
{
    struct site_view *view = arg;
    view->site = *topology_site(broker_topology(shard_broker(s)));
    view->refusal = broker_refuses_clients(shard_broker(s));
    standby_status(shard_standby(s), &view->status);
    shard_site_link_status(s, &view->link);
}

void site_view_read(struct http *h, struct site_view *view)
{
    shard_call_any(node_shard(h->params.node, 0), read_view, view);
}

static void read_refusal(struct shard *s, void *arg)
{
    *(const char **)arg = broker_refuses_clients(shard_broker(s));
}

const char *site_refusal(struct http *h)
{
    const char *refusal = NULL;
    shard_call_any(node_shard(h->params.node, 0), read_refusal, &refusal);
    return refusal;
}

static void count_messages(struct shard *s, void *arg)
{
    *(uint64_t *)arg += shard_held_messages(s);
}

uint64_t site_held_messages(struct http *h)
{
    uint64_t messages = 0;
    each_shard(h, count_messages, &messages);
    return messages;
}

/* The request's thread stops waiting when the node stops, so whichever of the two threads is last frees it. */
struct submission {
    const struct standby_request *request; /* only during begin() */
    pthread_mutex_t lock;
    pthread_cond_t answered;
    bool is_done, is_abandoned;
    struct err failure;
};

static void destroy(struct submission *sub)
{
    pthread_cond_destroy(&sub->answered);
    pthread_mutex_destroy(&sub->lock);
    mem_free(sub);
}

static void on_done(void *arg, const struct err *failure)
{
    struct submission *sub = arg;
    pthread_mutex_lock(&sub->lock);
    bool is_abandoned = sub->is_abandoned;
    sub->is_done = true;
    if (failure) sub->failure = *failure;
    pthread_cond_signal(&sub->answered);
    pthread_mutex_unlock(&sub->lock);
    if (is_abandoned) destroy(sub);
}

/* A turn follows every call of a shard. */
static void begin(struct shard *s, void *arg)
{
    struct submission *sub = arg;
    standby_request(shard_standby(s), sub->request, on_done, sub);
}

int site_submit(struct http *h, const struct standby_request *request, struct err *err)
{
    struct submission *sub = mem_zalloc(sizeof *sub);
    sub->request = request;
    pthread_mutex_init(&sub->lock, NULL);
    wait_init(&sub->answered);
    shard_call_any(node_shard(h->params.node, 0), begin, sub);
    pthread_mutex_lock(&sub->lock);
    while (!sub->is_done && !atomic_load(&h->closing)) {
        struct timespec until = wait_end(STOP_CHECK_MS);
        pthread_cond_timedwait(&sub->answered, &sub->lock, &until);
    }
    bool is_done = sub->is_done;
    sub->is_abandoned = !is_done;
    *err = sub->failure;
    pthread_mutex_unlock(&sub->lock);
    if (!is_done)
        return (int)err_set(err, ERR_CLOSED,
                            "this node is shutting down, and the command may still take effect; repeat it on another "
                            "node");
    destroy(sub);
    return (int)err->code;
}
