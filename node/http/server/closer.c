#include "node/http/server/closer.h"

#include <fcntl.h>

#include "base/mem.h"
#include "node/system/net/linger.h"
#include "replication/sys/loop_thread.h"

struct closer {
    struct loop_thread *thread;
    struct net_linger linger;
};

struct handover {
    struct net_linger *linger;
    int fd;
};

struct closer *closer_open(void)
{
    struct closer *c = mem_zalloc(sizeof *c);
    c->thread = loop_thread_open();
    net_linger_init(&c->linger, loop_thread_loop(c->thread));
    loop_thread_start(c->thread, "http-closer");
    return c;
}

static void take_over(void *arg)
{
    const struct handover *h = arg;
    net_linger_add(h->linger, h->fd);
}

void closer_linger(struct closer *c, int fd)
{
    struct handover h = {&c->linger, fcntl(fd, F_DUPFD_CLOEXEC, 0)};
    if (h.fd >= 0) loop_thread_call(c->thread, take_over, &h);
}

static void close_all(void *linger)
{
    net_linger_close(linger);
}

void closer_close(struct closer *c)
{
    loop_thread_call(c->thread, close_all, &c->linger);
    loop_thread_close(c->thread);
    mem_free(c);
}
