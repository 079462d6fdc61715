#include "tests/sim/links/tcp.h"

#include <errno.h>

#include "base/check.h"
#include "base/mem.h"
#include "replication/sys/loop.h"

enum { SEGMENT_MIN = 256 /* a sender saves up its share of a slow link for this many bytes */ };

struct segment {
    uint64_t due_ms;
    size_t size;
};

static struct network *network; /* system calls have no argument for it */

static size_t smaller(size_t a, size_t b)
{
    return a < b ? a : b;
}

void network_open(struct network *n)
{
    list_init(&n->connections);
    network = n;
}

static void destroy(struct tcp_connection *c)
{
    for (int i = 0; i < 2; i++) {
        network->ends[c->ends[i].fd - TCP_FIRST_FD] = NULL;
        buf_close(&c->ends[i].sending);
        buf_close(&c->ends[i].segments);
        buf_close(&c->ends[i].received);
    }
    list_remove(&c->link);
    mem_free(c);
}

void network_close(struct network *n)
{
    LIST_FOR_SAFE(&n->connections, link) destroy(LIST_ITEM(link, struct tcp_connection, link));
    mem_free(n->ends);
    network = NULL;
}

/* --- ends --- */

struct tcp_end *tcp_open(struct address from)
{
    struct network *n = network;
    struct tcp_connection *c = mem_zalloc(sizeof *c);
    n->ends = mem_grow(n->ends, &n->end_capacity, n->end_count + 2, sizeof(struct tcp_end *));
    for (int i = 0; i < 2; i++) {
        c->ends[i] = (struct tcp_end){
            .connection = c, .address = from, .fd = TCP_FIRST_FD + (int)n->end_count, .heard_ms = n->now_ms};
        n->ends[n->end_count++] = &c->ends[i];
    }
    c->ends[1].closed = true; /* until somebody accepts it */
    list_append(&n->connections, &c->link);
    return &c->ends[0];
}

struct tcp_end *tcp_find(int fd)
{
    if (fd < TCP_FIRST_FD) return NULL;
    struct tcp_end *end = network->ends[fd - TCP_FIRST_FD];
    CHECK(end);
    CHECK(!end->closed);
    return end;
}

struct tcp_end *tcp_peer(struct tcp_end *end)
{
    return &end->connection->ends[end == end->connection->ends];
}

static struct path *path_from(const struct tcp_end *end)
{
    return &network->paths[end->address.site][end->connection->ends[end == end->connection->ends].address.site];
}

uint32_t tcp_round_trip_ms(const struct tcp_end *end)
{
    return 2 * path_from(end)->delay_ms;
}

void tcp_connect(struct tcp_end *end, struct address to)
{
    tcp_peer(end)->address = to;
    end->connection->state = TCP_CONNECTING;
    end->connection->opens_ms = network->now_ms + tcp_round_trip_ms(end);
}

struct tcp_end *tcp_pair(struct tcp_end *end)
{
    end->connection->state = TCP_OPEN;
    end->connection->is_pair = true;
    tcp_peer(end)->closed = false;
    return tcp_peer(end);
}

size_t tcp_send(struct tcp_end *end, struct slice data)
{
    size_t size = end->error ? 0 : smaller(data.size, network->buffer_bytes - end->sending.size);
    if (size) buf_put(&end->sending, data.data, size);
    return size;
}

unsigned tcp_events(const struct tcp_end *end)
{
    if (end->error) return LOOP_ERROR;
    if (end->connection->state != TCP_OPEN) return 0;
    return (end->received.size || end->peer_closed ? LOOP_READ : 0) | (end->peer_closed ? LOOP_HANGUP : 0) |
           (end->sending.size <= network->buffer_bytes * 2 / 3 ? LOOP_WRITE : 0);
}

uint64_t tcp_silence_ms(const struct tcp_end *end)
{
    return network->now_ms - end->heard_ms;
}

void tcp_close(struct tcp_end *end)
{
    end->closed = true;
    buf_clear(&end->received);
}

/* --- carrying bytes --- */

static bool is_silent(const struct tcp_end *end)
{
    return path_from(end)->silent_until_ms > network->now_ms;
}

static void fail(struct tcp_end *end, int error)
{
    end->error = error;
    end->on_the_wire = 0;
    buf_clear(&end->sending);
    buf_clear(&end->segments);
}

static void finish_connecting(struct tcp_connection *c)
{
    struct tcp_end *client = &c->ends[0], *server = &c->ends[1];
    if (network->now_ms < c->opens_ms || is_silent(client) || is_silent(server)) return;
    c->state = TCP_OPEN;
    client->heard_ms = server->heard_ms = network->now_ms;
    server->closed = path_from(client)->refuses_until_ms > network->now_ms || !network->accept(network->self, server);
    if (server->closed) fail(client, ECONNREFUSED);
}

static void transmit(struct tcp_end *from, const struct tcp_end *to)
{
    struct path *path = path_from(from);
    size_t window = network->buffer_bytes - to->received.size - from->on_the_wire;
    size_t wanted = smaller(from->sending.size - from->on_the_wire, window);
    if (!window && !is_silent(to)) from->heard_ms = network->now_ms; /* the peer answers window probes */
    if (!wanted) {
        from->credit = 0;
        return;
    }
    path->senders++;
    size_t share = path->bytes_per_ms / (path->senders_before ? path->senders_before : 1);
    from->credit += share ? share : 1;
    if (from->credit < smaller(wanted, SEGMENT_MIN)) return;
    struct segment segment = {network->now_ms + path->delay_ms, smaller(wanted, from->credit)};
    from->credit -= segment.size;
    from->on_the_wire += segment.size;
    buf_put(&from->segments, &segment, sizeof segment);
}

static void deliver(struct tcp_end *from, struct tcp_end *to)
{
    struct segment segment;
    while (from->segments.size) {
        memcpy(&segment, from->segments.data, sizeof segment);
        if (segment.due_ms > network->now_ms) return;
        if (to->closed) {
            fail(from, ECONNRESET);
            return;
        }
        buf_put(&to->received, from->sending.data, segment.size);
        buf_consume(&from->sending, segment.size);
        buf_consume(&from->segments, sizeof segment);
        from->on_the_wire -= segment.size;
        from->acked_bytes += segment.size;
        to->heard_ms = network->now_ms;
        if (!is_silent(to)) from->heard_ms = network->now_ms;
    }
}

static void carry(struct tcp_end *from, struct tcp_end *to)
{
    if ((!from->sending.size && !from->closed) || is_silent(from)) return;
    transmit(from, to);
    deliver(from, to);
    to->peer_closed = from->closed && !from->sending.size;
}

void network_tick(struct network *n, uint64_t now_ms)
{
    n->now_ms = now_ms;
    for (unsigned from = 0; from < SITES_MAX; from++)
        for (struct path *p = n->paths[from]; p < n->paths[from] + SITES_MAX; p++)
            p->senders_before = p->senders, p->senders = 0;
    LIST_FOR_SAFE(&n->connections, link) {
        struct tcp_connection *c = LIST_ITEM(link, struct tcp_connection, link);
        if (c->ends[0].closed && c->ends[1].closed) destroy(c);
        else if (c->state == TCP_CONNECTING) finish_connecting(c);
        else if (c->state == TCP_OPEN && !c->is_lost) {
            carry(&c->ends[0], &c->ends[1]);
            carry(&c->ends[1], &c->ends[0]);
        }
    }
}

/* --- faults --- */

void network_break(struct network *n, unsigned site, unsigned other_site, enum tcp_break how)
{
    LIST_FOR(&n->connections, link) {
        struct tcp_connection *c = LIST_ITEM(link, struct tcp_connection, link);
        struct tcp_end *here = &c->ends[c->ends[0].address.site != site], *there = tcp_peer(here);
        if (c->state != TCP_OPEN || here->address.site != site || there->address.site != other_site) continue;
        c->is_lost = true;
        if (how != BREAK_SILENTLY) fail(here, ECONNRESET);
        if (how == BREAK_BOTH_ENDS) fail(there, ECONNRESET);
    }
}

void network_node_gone(struct network *n, struct address node, bool silently)
{
    LIST_FOR(&n->connections, link) {
        struct tcp_connection *c = LIST_ITEM(link, struct tcp_connection, link);
        for (struct tcp_end *end = c->ends; end < c->ends + 2; end++) {
            if (end->closed || end->address.site != node.site || end->address.node != node.node) continue;
            end->error = EPIPE; /* Its owner closes it next, and must not send a goodbye. */
            c->is_lost |= silently;
        }
    }
}

bool network_has_lost_connections(const struct network *n)
{
    LIST_FOR(&n->connections, link)
        if (LIST_ITEM(link, struct tcp_connection, link)->is_lost) return true;
    return false;
}
