#include "node/system/net/linger.h"

#include <errno.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"
#include "replication/sys/loop.h"

enum { DISCARD_SIZE = 64 << 10 };

struct lingering {
    struct list link; /* net_linger.sockets */
    struct net_linger *set;
    struct loop_watch *watch;
    struct loop_timer *timer;
    uint64_t until_ms;
    int fd;
};

/* Returns false if the peer has closed the connection, or if it is broken. */
static bool discard_input(int fd)
{
    uint8_t discarded[DISCARD_SIZE];
    ssize_t size = recv(fd, discarded, sizeof discarded, 0);
    return size > 0 || (size < 0 && (errno == EAGAIN || errno == EINTR));
}

static void finish(void *self)
{
    struct lingering *l = self;
    loop_watch_close(l->watch);
    loop_timer_close(l->timer, NULL, NULL);
    close(l->fd);
    list_remove(&l->link);
    l->set->count--;
    mem_free(l);
}

static void on_ready(void *self, unsigned events)
{
    struct lingering *l = self;
    uint64_t now_ms = loop_now_ms(l->set->loop);
    if (events & LOOP_ERROR || !discard_input(l->fd) || now_ms >= l->until_ms) {
        finish(l);
        return;
    }
    uint64_t left_ms = l->until_ms - now_ms;
    loop_timer_start(l->timer, left_ms < l->set->idle_ms ? left_ms : l->set->idle_ms, 0);
}

/* Every shard has a set, and a node stops if it has no descriptors left for its data files. */
static size_t sockets_max(void)
{
    struct rlimit files;
    rlim_t share =
        getrlimit(RLIMIT_NOFILE, &files) ? NET_LINGER_SOCKETS_MAX : files.rlim_cur / NET_LINGER_FILES_DIVISOR;
    if (share > NET_LINGER_SOCKETS_MAX) return NET_LINGER_SOCKETS_MAX;
    return share ? (size_t)share : 1;
}

void net_linger_init(struct net_linger *set, struct uv_loop_s *loop)
{
    *set = (struct net_linger){.loop = loop, .idle_ms = NET_LINGER_IDLE_MS, .total_ms = NET_LINGER_TOTAL_MS};
    set->count_max = sockets_max();
    list_init(&set->sockets);
}

void net_linger_add(struct net_linger *set, int fd)
{
    struct lingering *l = mem_zalloc(sizeof *l);
    if (shutdown(fd, SHUT_WR) != 0 || !discard_input(fd) || loop_watch_open(&l->watch, set->loop, fd, on_ready, l)) {
        close(fd);
        mem_free(l);
        return;
    }
    if (set->count == set->count_max) finish(LIST_ITEM(set->sockets.next, struct lingering, link));
    l->set = set;
    l->fd = fd;
    l->until_ms = loop_now_ms(set->loop) + set->total_ms;
    l->timer = loop_timer_open(set->loop, finish, l);
    loop_timer_start(l->timer, set->idle_ms, 0);
    loop_watch_want(l->watch, LOOP_READ);
    list_append(&set->sockets, &l->link);
    set->count++;
}

void net_linger_close(struct net_linger *set)
{
    LIST_FOR_SAFE(&set->sockets, link) finish(LIST_ITEM(link, struct lingering, link));
}
