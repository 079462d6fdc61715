/* The broker's end of each simulated connection: a shipped session, driven as node/runtime/shard/connection.c drives it. */
#include "node/protocols/amqp/session/session.h"
#include "node/protocols/amqp10/session/connection.h"
#include "node/queue/port/alarms.h"
#include "node/queue/port/quota.h"
#include "tests/sim/links/run.h"

enum { LINGER_MS = 2000 /* for the last bytes of a closed session */, KEPT_MAX = 256 << 10 };

struct server {
    struct list link;
    struct site *site;
    struct tcp_end *end;
    uint16_t shard;
    struct broker_connection *broker;
    struct session *session; /* NULL until the first bytes have shown the protocol */
    struct buf owner;        /* of the link at the other end of a socket pair */
    struct buf input;        /* read, and not used by the session yet */
    struct buf tapped;       /* see struct run */
    bool touched, blocked, over_high_water;
    uint64_t deadline_ms, linger_until_ms;
};

static void touch(void *arg)
{
    ((struct server *)arg)->touched = true;
}

/* A publish that times out is nacked, but may still take effect, so its repetition can be a duplicate
 * (docs/use/deduplication.md). A session asks its backend just before that, and the call has no argument for the run. */
static struct run *watched_run;
static bool (*shipped_moves)(void *self, struct backend_channel *channel);

static bool note_publish_timeout(void *self, struct backend_channel *channel)
{
    bool moves = shipped_moves(self, channel);
    if (!moves) model_note(&watched_run->model.disturbances, watched_run->now_ms);
    return moves;
}

static void watch_publish_timeouts(struct server *c)
{
    struct backend *backend = (struct backend *)(uintptr_t)broker_connection_backend(c->broker);
    watched_run = c->site->run;
    shipped_moves = backend->moves;
    backend->moves = note_publish_timeout;
}

static struct server *create(struct site *s, struct tcp_end *end, uint16_t shard)
{
    struct world *w = s->cluster.w;
    struct server *c = mem_zalloc(sizeof *c);
    *c = (struct server){.site = s, .end = end, .shard = shard};
    c->broker = broker_connection_open(engine_broker(w->nodes[end->address.node]->shards[shard].engine));
    watch_publish_timeouts(c);
    if (end->connection->is_pair) broker_connection_hide(c->broker);
    list_append(&s->servers, &c->link);
    return c;
}

static bool is_of_link(const struct server *c)
{
    return tcp_peer(c->end)->address.node != 0;
}

static bool begin_session(struct server *c)
{
    static const struct amqp10_settings amqp10 = {
        .default_vhost = "/", .session_max = 64, .link_max = 256, .link_credit = 170, .incoming_window = 400};
    struct world *w = c->site->cluster.w;
    enum amqp10_detection detection = amqp10_connection_detect(buf_slice(&c->end->received));
    if (!c->end->received.size || detection == AMQP10_UNDECIDED) return false;
    const struct session_settings *settings = is_of_link(c) ? &w->session : &c->site->application_session;
    const struct backend *backend = broker_connection_backend(c->broker);
    c->session = detection == AMQP10_DETECTED
                     ? amqp10_connection_create(settings, &amqp10, backend, "sim", true, w->now_ms)
                     : session_create(settings, backend, "sim", true, w->now_ms);
    broker_connection_attach(c->broker, c->session, touch, c);
    if (c->end->connection->is_pair) session_trust(c->session, buf_slice(&c->owner));
    return true;
}

bool server_accept(void *run, struct tcp_end *end)
{
    struct run *r = run;
    struct site *s = &r->sites[end->address.site];
    const struct sim_node *n = s->cluster.w->nodes[end->address.node];
    if (!s->nodes[n->id] || n->stop_at_ms || !node_group(n, 0)) return false;
    create(s, end, (uint16_t)random_below(&r->random, n->shard_count));
    return true;
}

void server_open_link(struct site *s, struct tcp_end *end, uint16_t shard, struct slice owner, unsigned exemptions)
{
    struct server *c = create(s, end, shard);
    broker_connection_exempt(c->broker, exemptions);
    buf_set(&c->owner, owner);
}

static void destroy(struct server *c)
{
    struct run *r = c->site->run;
    struct session_info info = {.ended = ""};
    if (c->session) session_info(c->session, &info);
    site_trace(c->site, "node %u: connection %d from %c%u ends%s%s", c->end->address.node, c->end->fd - TCP_FIRST_FD,
               site_letter(tcp_peer(c->end)->address.site), tcp_peer(c->end)->address.node, *info.ended ? ": " : "",
               info.ended);
    model_note(&r->model.disconnects[c->site->id], r->now_ms);
    if (!r->tap || is_of_link(c)) model_note(&r->model.disturbances, r->now_ms);
    if (c->session) session_abandon(c->session);
    if (c->session) session_destroy(c->session);
    broker_connection_close(c->broker);
    tcp_close(c->end);
    buf_close(&c->input);
    buf_close(&c->owner);
    buf_close(&c->tapped);
    list_remove(&c->link);
    mem_free(c);
}

static void read_input(struct server *c, uint64_t now_ms)
{
    struct buf *received = &c->end->received;
    if (received->size && c->input.size < KEPT_MAX && !broker_connection_congested(c->broker)) {
        buf_put_slice(&c->input, buf_slice(received));
        if (c->site->run->tap && is_of_link(c)) c->site->run->tap(c->site, &c->input, received->size, &c->tapped);
        buf_clear(received);
    }
    if (c->input.size) buf_consume(&c->input, session_input(c->session, c->input.data, c->input.size, now_ms));
}

static void write_output(struct server *c, uint64_t now_ms)
{
    struct buf *output = session_output(c->session);
    bool was_over = c->over_high_water || !session_wants_deliveries(c->session);
    size_t sent = tcp_send(c->end, buf_slice(output));
    if (sent) {
        buf_consume(output, sent);
        session_written(c->session, now_ms);
    }
    bool wants = session_wants_deliveries(c->session);
    if (wants && was_over) session_drained(c->session, now_ms);
    if (wants && (was_over || broker_connection_behind(c->broker))) broker_connection_drained(c->broker);
    c->over_high_water = !wants;
    c->touched |= session_output(c->session)->size > 0;
}

static void tick(struct server *c, uint64_t now_ms)
{
    if (!c->session && !begin_session(c)) {
        if (c->end->error || c->end->peer_closed) destroy(c);
        return;
    }
    const char *reason = alarms_block_connection(c->broker);
    if (!reason) reason = quota_blocks_connection(c->broker);
    bool blocked = reason != NULL;
    bool ended = c->end->error || (c->end->peer_closed && !c->end->received.size);
    bool has_input = c->end->received.size || (c->input.size && session_stalled(c->session));
    if (!c->touched && !has_input && !ended && blocked == c->blocked && now_ms < c->deadline_ms) return;
    c->touched = false;
    if (blocked != c->blocked) session_block(c->session, reason);
    c->blocked = blocked;
    if (session_has_backlog(c->session)) session_resume(c->session, now_ms);
    read_input(c, now_ms);
    if (session_deadline_ms(c->session) <= now_ms) session_tick(c->session, now_ms);
    session_turn_end(c->session, now_ms);
    write_output(c, now_ms);
    c->deadline_ms = session_deadline_ms(c->session);
    if (session_state(c->session) == SESSION_CLOSED) {
        if (!c->linger_until_ms) c->linger_until_ms = now_ms + LINGER_MS;
        ended |= !session_output(c->session)->size || now_ms >= c->linger_until_ms;
    }
    if (ended) destroy(c);
}

void servers_tick(struct site *s)
{
    LIST_FOR_SAFE(&s->servers, link) {
        struct server *c = LIST_ITEM(link, struct server, link);
        if (node_alive(s->cluster.w->nodes[c->end->address.node])) tick(c, s->run->now_ms);
    }
}

void servers_turn_end(struct site *s, const struct sim_shard *shard)
{
    LIST_FOR(&s->servers, link) {
        struct server *c = LIST_ITEM(link, struct server, link);
        if (c->session && c->touched && c->end->address.node == shard->node->id && c->shard == shard->id)
            session_turn_end(c->session, s->run->now_ms);
    }
}

void servers_node_gone(struct site *s, uint8_t node)
{
    LIST_FOR_SAFE(&s->servers, link) {
        struct server *c = LIST_ITEM(link, struct server, link);
        if (c->end->address.node == node) destroy(c);
    }
}
