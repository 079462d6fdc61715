#include "tests/sim/swarm/socket.h"

#include "node/queue/port/alarms.h"
#include "node/queue/port/quota.h"

enum { STALL_EVERY_MS = 700, STALL_MS = 40 /* both on average */ };

static void ignore_event(void *arg)
{
    (void)arg; /* Every socket is polled each millisecond. */
}

bool client_socket_open(struct client_socket *socket, struct swarm *s)
{
    struct sim_node *n = s->w->nodes[1 + random_below(s->random, s->w->node_count)];
    if (!node_site_serves(n) || n->stop_at_ms || !node_group(n, 0) || (n->generation && !node_serves(n))) return false;
    *socket = (struct client_socket){.s = s, .node = n->id, .shard = (uint16_t)random_below(s->random, n->shard_count)};
    socket->broker = broker_connection_open(engine_broker(n->shards[socket->shard].engine));
    return true;
}

void client_socket_attach(struct client_socket *socket, struct session *session)
{
    broker_connection_attach(socket->broker, session, ignore_event, socket);
}

void client_socket_close(struct client_socket *socket)
{
    session_abandon(socket->session);
    session_destroy(socket->session);
    broker_connection_close(socket->broker);
    buf_close(&socket->input);
    buf_close(&socket->output);
    socket->node = 0;
}

static void may_stall(struct client_socket *socket)
{
    struct swarm *s = socket->s;
    if (s->phase != PHASE_LOAD || random_below(s->random, STALL_EVERY_MS)) return;
    *(random_percent(s->random, 50) ? &socket->writes_from_ms : &socket->reads_from_ms) = swarm_soon_ms(s, STALL_MS);
}

static void write_input(struct client_socket *socket, uint64_t now_ms)
{
    struct buf *input = &socket->input;
    if (session_has_backlog(socket->session)) session_resume(socket->session, now_ms);
    if (session_has_backlog(socket->session) || !input->size || now_ms < socket->writes_from_ms) return;
    size_t size =
        random_percent(socket->s->random, 10) ? 1 + random_below(socket->s->random, input->size) : input->size;
    buf_consume(input, session_input(socket->session, input->data, size, now_ms));
}

const struct buf *client_socket_exchange(struct client_socket *socket)
{
    struct world *w = socket->s->w;
    struct session *session = socket->session;
    if (!node_alive(w->nodes[socket->node])) return NULL;
    if (socket->blocked != (alarms_block_connection(socket->broker) || quota_blocks_connection(socket->broker))) {
        socket->blocked = !socket->blocked;
        session_block(session, socket->blocked ? "low on disk" : NULL);
    }
    may_stall(socket);
    write_input(socket, w->now_ms);
    if (session_deadline_ms(session) <= w->now_ms) session_tick(session, w->now_ms);
    session_turn_end(session, w->now_ms);
    if (w->now_ms < socket->reads_from_ms) return NULL;
    for (struct buf *piece; (piece = session_output(session))->size; buf_clear(piece))
        buf_put_slice(&socket->output, buf_slice(piece));
    return &socket->output;
}

bool client_socket_consume(struct client_socket *socket, size_t size)
{
    if (size) {
        buf_consume(&socket->output, size);
        session_written(socket->session, swarm_now_ms(socket->s));
        session_drained(socket->session, swarm_now_ms(socket->s));
        broker_connection_drained(socket->broker);
    }
    return session_state(socket->session) != SESSION_CLOSED;
}

void client_socket_turn_end(struct client_socket *socket, const struct sim_shard *shard)
{
    if (socket->node == shard->node->id && socket->shard == shard->id)
        session_turn_end(socket->session, swarm_now_ms(socket->s));
}
