#include "node/http/state/restore_inbox.h"

#include "base/buf.h"
#include "base/mem.h"
#include "replication/sys/wait.h"

struct restore_inbox {
    struct shard *shard;
    pthread_mutex_t lock;
    pthread_cond_t filled;
    struct buf wanted; /* an array of struct standby_wanted, oldest first */
};

static void add(void *arg, const struct standby_wanted *w)
{
    struct restore_inbox *inbox = arg;
    pthread_mutex_lock(&inbox->lock);
    if (inbox->wanted.size < RESTORE_INBOX_MAX * sizeof *w) buf_put(&inbox->wanted, w, sizeof *w);
    pthread_cond_signal(&inbox->filled);
    pthread_mutex_unlock(&inbox->lock);
}

static void watch(struct shard *s, void *inbox)
{
    standby_restore_watch(shard_standby(s), inbox ? add : NULL, inbox);
}

struct restore_inbox *restore_inbox_open(struct node *node)
{
    struct restore_inbox *inbox = mem_zalloc(sizeof *inbox);
    inbox->shard = node_shard(node, 0);
    pthread_mutex_init(&inbox->lock, NULL);
    wait_init(&inbox->filled);
    shard_call_any(inbox->shard, watch, inbox);
    return inbox;
}

void restore_inbox_close(struct restore_inbox *inbox)
{
    shard_call_any(inbox->shard, watch, NULL);
    buf_close(&inbox->wanted);
    pthread_cond_destroy(&inbox->filled);
    pthread_mutex_destroy(&inbox->lock);
    mem_free(inbox);
}

size_t restore_inbox_take(struct restore_inbox *inbox, struct standby_wanted *wanted, size_t max, unsigned wait_ms)
{
    struct timespec until = wait_end(wait_ms);
    pthread_mutex_lock(&inbox->lock);
    int code = 0;
    while (!inbox->wanted.size && wait_ms && !code) code = pthread_cond_timedwait(&inbox->filled, &inbox->lock, &until);
    size_t count = inbox->wanted.size / sizeof *wanted;
    if (count > max) count = max;
    if (count) {
        memcpy(wanted, inbox->wanted.data, count * sizeof *wanted);
        buf_consume(&inbox->wanted, count * sizeof *wanted);
    }
    pthread_mutex_unlock(&inbox->lock);
    return count;
}
