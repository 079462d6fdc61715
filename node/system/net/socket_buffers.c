#include "node/system/net/socket_buffers.h"

#include <asm/socket.h>
#include <linux/sock_diag.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include "base/u64.h"
#include "node/system/net/socket_internal.h"

#ifndef SO_BUF_LOCK
#define SO_BUF_LOCK 72 /* since Linux 5.14 */
#endif

enum {
    SEND_BUFFER_LOCK = 1, /* the flags of SO_BUF_LOCK */
    RECEIVE_BUFFER_LOCK = 2,
    GROWTH_FACTOR = 4,           /* The kernel can enlarge a buffer about so much in one step. */
    FAR_US = 2000,               /* A peer with such a round trip needs a large buffer to be fast. */
    UNMEASURED_BYTES = 4 << 10,  /* A socket that has written less is not worth a system call. */
    UNSENT_BYTES_MAX = 4 << 20,  /* the kernel's usual limit */
    UNSENT_SHARE_DIVISOR = 2,    /* Sockets that got stuck earlier keep their larger parts. */
    FLUSHED_HALF_LIFE_MS = 60000, /* The kernel gives up a closed socket after about two minutes. */
    EVICTED_BYTES_FIRST = 1 << 20,
};

static int get_option(const struct net_socket *s, int name)
{
    int value = 0;
    return getsockopt(s->fd, SOL_SOCKET, name, &value, &(socklen_t){sizeof value}) ? -1 : value;
}

void net_buffer_budget_init(struct net_buffer_budget *budget, uint64_t share_bytes)
{
    *budget = (struct net_buffer_budget){.share_bytes = share_bytes};
    list_init(&budget->holders);
}

void net_buffer_budget_add(struct net_buffer_budget *budget, struct net_socket *s)
{
    struct net_buffers *b = &s->buffers;
    b->budget = budget;
    list_init(&b->link);
    /* An operator's size has locked the buffer already. */
    int locks = get_option(s, SO_BUF_LOCK), size = get_option(s, SO_RCVBUF);
    if (locks >= 0 && !(locks & RECEIVE_BUFFER_LOCK) && size > 0) b->first_size = b->size = (uint32_t)size;
}

static void add_holder(struct net_buffers *b)
{
    if (!list_empty(&b->link)) return;
    list_append(&b->budget->holders, &b->link);
    b->budget->holder_count++;
}

static void remove_holder(struct net_buffers *b)
{
    if (list_empty(&b->link)) return;
    list_remove(&b->link);
    b->budget->holder_count--;
    b->is_stuck = false;
    for (unsigned i = 0; i < NET_DIRECTIONS; i++) {
        CHECK(b->budget->held_bytes[i] >= b->held_bytes[i]);
        b->budget->held_bytes[i] -= b->held_bytes[i];
        b->held_bytes[i] = 0;
    }
}

bool net_socket_leave_budget(struct net_socket *s)
{
    struct net_buffers *b = &s->buffers;
    if (!b->budget) return false;
    bool must_reset = b->must_reset;
    if (must_reset) setsockopt(s->fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1}, sizeof(struct linger));
    remove_holder(b);
    CHECK(b->budget->grown_bytes >= b->size - b->first_size);
    b->budget->grown_bytes -= b->size - b->first_size;
    *b = (struct net_buffers){0};
    return must_reset;
}

/* --- Receive buffers --- */

/* A socket takes only a part of what is free, so that later ones can grow too. The last quarter is for far peers. */
static bool may_grow(const struct net_buffers *b)
{
    uint64_t share = b->budget->share_bytes, step = (uint64_t)b->size * GROWTH_FACTOR;
    return b->is_far ? b->budget->grown_bytes + step <= share : b->budget->grown_bytes + 2 * step <= share - share / 4;
}

void net_socket_allow_growth(struct net_socket *s)
{
    struct net_buffers *b = &s->buffers;
    if (!b->size || may_grow(b) != b->is_locked) return;
    b->is_locked = !b->is_locked;
    int locks = (get_option(s, SO_BUF_LOCK) & SEND_BUFFER_LOCK) | (b->is_locked ? RECEIVE_BUFFER_LOCK : 0);
    setsockopt(s->fd, SOL_SOCKET, SO_BUF_LOCK, &locks, sizeof locks);
}

static bool is_far(const struct net_socket *s)
{
    struct tcp_info info = {0};
    return !getsockopt(s->fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) && info.tcpi_min_rtt >= FAR_US;
}

void net_socket_count_growth(struct net_socket *s)
{
    struct net_buffers *b = &s->buffers;
    if (!b->size) return;
    if (!b->sized_at_bytes || b->is_far) b->is_far = is_far(s); /* The shortest round trip can only fall. */
    b->sized_at_bytes = (uint32_t)s->bytes_in;
    int size = b->is_locked ? 0 : get_option(s, SO_RCVBUF);
    if (size <= (int)b->size) return;
    b->budget->grown_bytes += (uint32_t)size - b->size;
    b->size = (uint32_t)size;
}

/* The kernel sizes a buffer by what is read in one round trip, so little input cannot enlarge it. */
void net_socket_count_input(struct net_socket *s, size_t bytes)
{
    s->bytes_in += bytes;
    if ((uint32_t)s->bytes_in - s->buffers.sized_at_bytes >= s->buffers.size / GROWTH_FACTOR) net_socket_count_growth(s);
}

void net_socket_note_pause(struct net_socket *s)
{
    if (s->buffers.budget) add_holder(&s->buffers);
}

/* --- Send buffers --- */

void net_limit_unsent(int fd, uint32_t bytes)
{
    setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof bytes);
}

/* It is a power of two, so that it seldom changes. */
static uint32_t unsent_max(const struct net_buffer_budget *budget)
{
    unsigned count = budget->holder_count > budget->measured_count ? budget->holder_count : budget->measured_count;
    uint64_t bytes = budget->share_bytes / UNSENT_SHARE_DIVISOR / count;
    if (bytes >= UNSENT_BYTES_MAX) return 0;
    return bytes < NET_UNSENT_BYTES_MIN ? NET_UNSENT_BYTES_MIN : 1U << (63 - __builtin_clzll(bytes));
}

void net_socket_limit_output(struct net_socket *s, size_t bytes)
{
    struct net_buffers *b = &s->buffers;
    struct net_buffer_budget *budget = b->budget;
    if (!budget || (uint32_t)s->bytes_out - b->empty_at_bytes + bytes < UNMEASURED_BYTES) return;
    add_holder(b);
    bool flushes = b->is_flushing && budget->flushed_bytes < budget->share_bytes;
    uint32_t max = flushes ? 0 : unsent_max(budget);
    if (max != b->unsent_max) net_limit_unsent(s->fd, max);
    b->unsent_max = max;
}

void net_socket_count_output(struct net_socket *s, size_t bytes)
{
    s->bytes_out += bytes;
    if (s->buffers.is_flushing && !s->buffers.unsent_max) s->buffers.budget->flushed_bytes += bytes;
}

void net_socket_flush_before_close(struct net_socket *s)
{
    if (!s->buffers.budget) return;
    s->buffers.is_flushing = true;
    if (s->buffers.unsent_max && !s->ended && !s->write_error && !net_socket_flushed(s)) net_socket_write_rest(s);
}

/* --- Measurement and eviction --- */

static void measure(struct net_socket *s)
{
    struct net_buffers *b = &s->buffers;
    uint32_t info[SK_MEMINFO_VARS] = {0}, moved_bytes = (uint32_t)(s->bytes_in + s->bytes_out);
    getsockopt(s->fd, SOL_SOCKET, SO_MEMINFO, info, &(socklen_t){sizeof info});
    uint32_t held[NET_DIRECTIONS] = {[NET_INPUT] = info[SK_MEMINFO_RMEM_ALLOC], [NET_OUTPUT] = info[SK_MEMINFO_WMEM_QUEUED]};
    if (b->is_flushing) held[NET_OUTPUT] = b->held_bytes[NET_OUTPUT]; /* The rest is in `flushed_bytes`. */
    for (unsigned i = 0; i < NET_DIRECTIONS; i++) {
        b->budget->held_bytes[i] = b->budget->held_bytes[i] - b->held_bytes[i] + held[i];
        b->held_bytes[i] = held[i];
    }
    b->is_stuck = moved_bytes == b->measured_at_bytes;
    b->measured_at_bytes = moved_bytes;
    if (held[NET_OUTPUT]) return;
    b->empty_at_bytes = (uint32_t)s->bytes_out;
    if (!net_socket_is_paused(s)) remove_holder(b);
}

void net_buffer_budget_measure(struct net_buffer_budget *budget, uint64_t now_ms)
{
    budget->measured_count = budget->holder_count;
    if (!budget->flushed_bytes || now_ms - budget->halved_at_ms >= FLUSHED_HALF_LIFE_MS) {
        budget->flushed_bytes /= 2;
        budget->halved_at_ms = now_ms;
    }
    LIST_FOR_SAFE(&budget->holders, link) measure(LIST_ITEM(link, struct net_socket, buffers.link));
}

uint64_t net_socket_held_bytes(const struct net_socket *s)
{
    return (uint64_t)s->buffers.held_bytes[NET_INPUT] + s->buffers.held_bytes[NET_OUTPUT];
}

unsigned net_buffer_budget_evict(struct net_buffer_budget *budget, enum net_direction direction, uint64_t bytes,
                                 void (*evict)(void *self))
{
    uint64_t goal_bytes = budget->held_bytes[direction] - u64_min(bytes, budget->held_bytes[direction]);
    unsigned count = 0;
    for (int needs_stuck = 1; needs_stuck >= 0; needs_stuck--) {
        for (uint32_t least = EVICTED_BYTES_FIRST; least >= NET_EVICTED_BYTES_MIN; least /= 2) {
            LIST_FOR_SAFE(&budget->holders, link) {
                struct net_socket *s = LIST_ITEM(link, struct net_socket, buffers.link);
                if (budget->held_bytes[direction] <= goal_bytes) return count;
                if (s->buffers.held_bytes[direction] < least || s->buffers.is_stuck < needs_stuck) continue;
                s->buffers.must_reset = direction == NET_OUTPUT;
                evict(s->self);
                CHECK(s->closing);
                count++;
            }
        }
    }
    return count;
}
