/* The thread sleeps outside of libuv, on the loop's descriptor, as a program does that embeds the loop in another one. That takes
 * libuv 1.44.2, whose uv_backend_timeout() is 0 while the kernel has not been told of a new watcher. */
#include "replication/sys/shared_loop.h"

#include <poll.h>

#include "base/check.h"

void shared_loop_init(struct shared_loop *l, uv_loop_t *loop, struct wake *wake)
{
    CHECK(wake->poll.loop == loop);
    *l = (struct shared_loop){.loop = loop, .wake = wake};
    pthread_mutex_init(&l->lock, NULL);
}

void shared_loop_close(struct shared_loop *l)
{
    pthread_mutex_destroy(&l->lock);
}

void shared_loop_enter(struct shared_loop *l)
{
    pthread_mutex_lock(&l->lock);
}

void shared_loop_leave(struct shared_loop *l)
{
    pthread_mutex_unlock(&l->lock);
}

static uint64_t deadline_ms(const struct shared_loop *l, int timeout_ms)
{
    return timeout_ms < 0 ? UINT64_MAX : uv_now(l->loop) + (uint64_t)timeout_ms;
}

/* A signal counts as something that is ready: the loop runs once for nothing. */
static bool is_ready(int fd, int timeout_ms)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, timeout_ms) != 0;
}

void shared_loop_sleep(struct shared_loop *l)
{
    int fd = uv_backend_fd(l->loop), timeout_ms = uv_backend_timeout(l->loop);
    if (!timeout_ms) return;
    l->sleeps_until_ms = deadline_ms(l, timeout_ms);
    pthread_mutex_unlock(&l->lock);
    is_ready(fd, timeout_ms);
    pthread_mutex_lock(&l->lock);
    l->sleeps_until_ms = 0;
}

bool shared_loop_is_idle(const struct shared_loop *l)
{
    return uv_backend_timeout(l->loop) && !is_ready(uv_backend_fd(l->loop), 0);
}

bool shared_loop_borrow(struct shared_loop *l)
{
    if (pthread_mutex_trylock(&l->lock)) return false;
    if (l->sleeps_until_ms) return true;
    pthread_mutex_unlock(&l->lock);
    return false;
}

void shared_loop_give_back(struct shared_loop *l)
{
    int timeout_ms = uv_backend_timeout(l->loop);
    bool oversleeps = !timeout_ms || deadline_ms(l, timeout_ms) < l->sleeps_until_ms;
    pthread_mutex_unlock(&l->lock);
    if (oversleeps) wake_any(l->wake);
}
