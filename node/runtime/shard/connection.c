/* A client: its socket, its session, its side of the broker, tied together for one shard. The session comes with the
 * client's first byte: until then it is only a socket, which costs little and is counted nowhere. */
#include "node/queue/port/alarms.h"
#include "node/queue/port/disk_credit.h"
#include "node/runtime/shard/closed_vhosts.h"
#include "node/runtime/shard/shard_internal.h"

#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/moments.h"
#include "node/protocols/amqp/session/session.h"
#include "node/protocols/common/connection/conn.h"
#include "node/queue/port/events.h"
#include "node/queue/port/quota.h"
#include "node/queue/port/read_budget.h"
#include "node/runtime/shard/client_memory.h"
#include "node/runtime/shard/connection_lookup.h"
#include "node/runtime/shard/descriptors.h"
#include "node/runtime/shard/graceful_close.h"
#include "replication/sys/clock.h"
#include "replication/sys/tls.h"

struct connection {
    struct shard *shard;
    struct net_socket *socket;
    struct session *session; /* NULL: nothing was said yet */
    struct broker_connection *broker;
    const struct advertised_listener *listener; /* NULL unless its protocol advertises addresses */
    struct client_memory memory;
    struct graceful_close graceful;
    uint64_t source;            /* of the socket's own peer, for balancers.h */
    bool is_held;               /* not read because of balancers_hold() */
    struct audit_event *actor;  /* holds who acts through a connection of this process; NULL: a client */
    struct buf owner;           /* of the link whose local end this is */
    char *refused;              /* why it was sent away before it had a session; NULL: it was not */
    struct list link;           /* shard.connections */
    struct list dirty_link;     /* shard.dirty */
    struct list congested_link; /* shard.congested */
    struct list paused_link;    /* shard.paused */
    struct list timed_link;     /* shard.timed */
    struct list namesakes;      /* a ring of the listed connections with this `name_hash` */
    uint64_t name_hash;
    uint64_t connected_at_ms;   /* wall clock */
    uint64_t serial;            /* rising along shard.connections */
    uint64_t accepted_ms;
    uint64_t linger_until_ms; /* a closed session's last bytes must be out by then */
    bool over_high_water;
    bool backlogged;    /* not read because of session_has_backlog() */
    uint8_t speaks;     /* enum shard_speaks */
    bool hidden;        /* a conversation of this process: neither listed nor counted */
    uint8_t exemptions; /* of that link: enum publish_exemption */
    bool trusted;       /* the local end of a link between clusters */
    bool ended;         /* the socket broke or was told to close */
    bool closing;       /* net_socket_close() was called */
};

enum {
    CONNECTION_LINGER_MS = 2000,
    CONNECTION_DISCONNECT_MS = 60000, /* instead of that, after a STOMP client's DISCONNECT */
    CONNECTION_BACKLOG_MS = 10000,    /* for the waiting frames of a client that is gone */
    CONNECTIONS_LOOK_MS = 300,        /* how late a deadline of a session may be noticed; with the broker's tick */
    CONNECTIONS_TICK_MS = 5,          /* the same for a Kafka session */
    CLOSING_LOOK_MS = 50,             /* the same for a graceful close */
    CONNECTIONS_IDLE_LOOK_MS = 3000,  /* between two looks while none is due and nothing happens */
    CONNECTION_TURN_BYTES = 256 << 10,
    REASON_MAX = 1024 /* bytes of a log line's */
};

static void look_within(struct shard *s, uint64_t ms)
{
    if (s->connections_at_ms > shard_now_ms(s) + ms) s->connections_at_ms = moment_after(shard_now_ms(s), ms);
}

/* Whatever happens to a connection may bring its deadline nearer. */
static void look_soon(struct shard *s)
{
    look_within(s, CONNECTIONS_LOOK_MS);
}

static void touch(void *arg)
{
    struct connection *c = arg;
    look_soon(c->shard);
    list_remove(&c->dirty_link);
    list_append(&c->shard->dirty, &c->dirty_link);
    if (!c->shard->in_turn) turn_soon(c->shard);
}

/* A Kafka client chooses how long its Fetch waits, and its later requests wait behind that. */
static void watch_deadline(struct connection *c)
{
    struct shard *s = c->shard;
    if (c->speaks != SHARD_SPEAKS_KAFKA) return;
    uint64_t due_ms = session_deadline_ms(c->session);
    if (due_ms > shard_now_ms(s) + (uint64_t)2 * CONNECTIONS_LOOK_MS) {
        list_remove(&c->timed_link);
        return;
    }
    due_ms += CONNECTIONS_TICK_MS - due_ms % CONNECTIONS_TICK_MS;
    if (due_ms < s->timed_at_ms) s->timed_at_ms = due_ms;
    if (list_empty(&c->timed_link)) list_append(&s->timed, &c->timed_link);
}

static void read_unless_backlogged(struct connection *c)
{
    net_socket_read(c->socket, !c->backlogged && !c->graceful.pauses_input);
}

static void stop_reading(struct connection *c, enum shard_wait why)
{
    if (c->closing) return;
    c->shard->waits[why]++;
    net_socket_read(c->socket, false);
    list_remove(&c->congested_link);
    list_append(&c->shard->congested, &c->congested_link);
}

/* Beside small messages a large body takes one step in a millisecond. False: there are none, and it goes on. */
static bool pause_bulk(struct connection *c)
{
    struct shard *s = c->shard;
    if (!foreground_is_active(node_foreground(s->node))) return false;
    if (list_empty(&s->paused)) s->resume_at_ms = uv_hrtime() / 1000000 + 1;
    if (list_empty(&c->paused_link)) list_append(&s->paused, &c->paused_link);
    return true;
}

static void resume_bulk(struct shard *s)
{
    while (!list_empty(&s->paused) && shard_now_ms(s) >= s->resume_at_ms) {
        struct connection *c = LIST_ITEM(s->paused.next, struct connection, paused_link);
        list_remove(&c->paused_link);
        if (list_empty(&c->congested_link)) read_unless_backlogged(c);
        touch(c);
    }
}

/* The end of a client's input is not seen while frames before it wait, so a client may close right after its last frame. */
static void follow_backlog(struct connection *c)
{
    bool before = c->backlogged;
    c->backlogged = session_has_backlog(c->session);
    if (c->backlogged || (before && list_empty(&c->congested_link))) read_unless_backlogged(c);
}

static void resume_backlog(struct connection *c)
{
    if (session_has_backlog(c->session)) {
        uint64_t output_end = conn_output_end(conn_of(c->session));
        if (session_resume(c->session, shard_now_ms(c->shard))) touch(c);
        client_memory_note_replies(&c->memory, output_end);
    }
    follow_backlog(c);
    if (!client_memory_may_read(&c->memory) && list_empty(&c->congested_link)) stop_reading(c, WAIT_UNANSWERED);
    if (c->backlogged && list_empty(&c->congested_link) && broker_connection_congested(c->broker))
        stop_reading(c, WAIT_UNANSWERED);
}

/* A reset or the end of TLS can overtake frames that wait. Returns true while they get more time. */
static bool finishes_backlog(struct connection *c)
{
    if (!c->session || c->shard->phase != SHARD_RUNNING || !session_has_backlog(c->session)) return false;
    if (!session_wants_deliveries(c->session)) return false; /* They would wait in vain. */
    if (!c->linger_until_ms) c->linger_until_ms = shard_now_ms(c->shard) + CONNECTION_BACKLOG_MS;
    resume_backlog(c);
    return c->backlogged && shard_now_ms(c->shard) < c->linger_until_ms;
}

static void start_session(struct connection *c);
static void close_without_access(void *arg, const char *why);

static size_t on_data(void *self, const uint8_t *data, size_t size)
{
    struct connection *c = self;
    if (c->ended) return size;
    if (!c->session) { /* Both versions of AMQP share their ports. */
        enum amqp10_detection detection = amqp10_connection_detect(slice_of(data, size));
        if (detection == AMQP10_UNDECIDED) return 0;
        if (detection == AMQP10_DETECTED) c->speaks = SHARD_SPEAKS_AMQP10;
        start_session(c);
    }
    size_t before = session_output(c->session)->size, known = conn_of(c->session)->left_with_caller;
    uint64_t output_end = conn_output_end(conn_of(c->session));
    /* After a freeze, the turn's time would put these bytes under a topology lease that has ended. */
    size_t used = session_input(c->session, data, size, engine_look_at_clock(c->shard->engine));
    client_memory_note_replies(&c->memory, output_end);
    if (used || session_output(c->session)->size != before) touch(c); /* a part of a frame is no news */
    follow_backlog(c);
    client_memory_note_input(&c->memory, size > known ? size - known : 0);
    if (!client_memory_may_read(&c->memory) || broker_connection_congested(c->broker)) stop_reading(c, WAIT_UNANSWERED);
    else if (engine_is_congested(c->shard->engine)) stop_reading(c, WAIT_SHARDS);
    else if (session_reads_large(c->session) && pause_bulk(c)) net_socket_read(c->socket, false);
    return used;
}

static size_t on_read_size(void *self, size_t max)
{
    struct connection *c = self;
    return c->hidden ? max : client_memory_read_size(&c->memory, c->shard, max);
}

static void on_broken(void *self)
{
    ((struct connection *)self)->memory.is_broken = true;
}

static void note_withheld_bytes(struct connection *c)
{
    conn_of(c->session)->socket_bytes = (uint32_t)net_socket_withheld_bytes(c->socket);
}

/* The client may answer a message before the next turn, so its automatic acknowledgement cannot wait for that. */
static void on_progressed(void *self)
{
    struct connection *c = self;
    if (!c->session) return;
    /* Deliveries since the last write may have stopped at the mark, and write_one() could no longer tell. */
    c->over_high_water |= !list_empty(&c->dirty_link);
    note_withheld_bytes(c);
    if (!conn_of(c->session)->auto_ack_count) return;
    conn_acknowledge_sent(conn_of(c->session));
    touch(c);
}

static void on_drained(void *self)
{
    on_progressed(self);
    touch(self);
}

/* A message may never fit, and its client may send it again on one new connection after another. */
static bool is_stuck_without_alarm(const struct connection *c)
{
    return !list_empty(&c->congested_link) && !alarms_block_connection(c->broker) && admission_holds_long(c->broker);
}

static void on_hung_up(void *self)
{
    struct connection *c = self;
    c->ended |= is_stuck_without_alarm(c);
    session_hang_up(c->session);
    resume_backlog(c);
    touch(c);
}

static void refuse(struct connection *c, const char *why)
{
    mem_free(c->refused);
    c->refused = mem_strdup(why);
    c->ended = true;
}

static void on_ended(void *self, const struct err *err)
{
    struct connection *c = self;
    c->ended = true;
    if (c->session) session_hang_up(c->session);
    if (err && err->code == ERR_REFUSED && !c->session) refuse(c, err->text); /* a reset is how probes leave */
    touch(c);
}

/* Reasons quote what the client said: it must not look like the end of ours. */
static const char *without_quotes(const char *reason, char *text, size_t size)
{
    snprintf(text, size, "%s", reason);
    for (char *at = text; (at = strchr(at, '"'));) *at = '\'';
    return text;
}

/* A probe that opens and closes without a word is not worth a line. */
static void note_end(const struct connection *c)
{
    struct session_info info;
    char reason[REASON_MAX];
    if (c->refused)
        logger_printf(c->shard->settings->logger, LOG_WARN, c->shard->id,
                      "connection refused peer=\"%s -> %s\" reason=\"%s\"", net_socket_peer(c->socket),
                      net_socket_local(c->socket), c->refused);
    if (!c->session) return;
    session_info(c->session, &info);
    if (c->hidden || (!info.received_frames && !*info.ended)) return;
    /* A refused name may be a password in the wrong field, so it has a field of its own, which support bundles omit. */
    struct slice refused = buf_slice(&conn_of(c->session)->principal->refused_user);
    const char *why = without_quotes(*info.ended ? info.ended : "closed by the client", reason, sizeof reason);
    if (refused.size && !info.user.size)
        logger_printf(c->shard->settings->logger, LOG_WARN, c->shard->id,
                      "connection closed peer=\"%s\" refused_user=%.*s reason=\"%s\"", info.peer, SLICE_ARG(refused), why);
    else
        logger_printf(c->shard->settings->logger, *info.ended ? LOG_WARN : LOG_INFO, c->shard->id,
                      "connection closed peer=\"%s\" user=%.*s reason=\"%s\"", info.peer, SLICE_ARG(info.user), why);
}

static enum shard_counted_as counted_as(const struct connection *c, const struct session_info *info)
{
    if (c->speaks == SHARD_SPEAKS_KAFKA) return SHARD_COUNTED_KAFKA;
    if (shard_speaks_stomp(c->speaks)) return SHARD_COUNTED_STOMP;
    if (shard_speaks_amqp10(c->speaks)) return SHARD_COUNTED_AMQP10;
    if (!shard_speaks_mqtt(c->speaks)) return SHARD_COUNTED_AMQP091;
    if (strstr(info->protocol, "5-0")) return SHARD_COUNTED_MQTT50;
    return strstr(info->protocol, "3-1-1") ? SHARD_COUNTED_MQTT311 : SHARD_COUNTED_MQTT310;
}

/* Adds what the connection has done. Of the node's own conversations neither channels nor bytes are a client's. */
static void count(const struct connection *c, struct session_stats *stats, struct shard_traffic *traffic)
{
    struct session_info info;
    session_info(c->session, &info);
    if (c->hidden) {
        info.stats.channels_opened = info.stats.channels_closed = 0;
    } else {
        traffic->bytes_in += net_socket_bytes_in(c->socket);
        traffic->bytes_out += net_socket_bytes_out(c->socket);
        traffic->frames_in += info.received_frames;
        traffic->frames_out += info.sent_frames;
    }
    session_stats_add(stats, &info.stats);
    session_stats_add(&traffic->by_protocol[counted_as(c, &info)], &info.stats);
}

void connections_sum(const struct shard *s, struct session_stats *stats, struct shard_traffic *traffic)
{
    *stats = s->closed_stats;
    *traffic = s->closed_traffic;
    LIST_FOR(&s->connections, link) {
        const struct connection *c = LIST_ITEM(link, struct connection, link);
        if (c->session) count(c, stats, traffic);
    }
}

/* Names are unique, except that the PROXY protocol can repeat one. */
static void add_name(struct connection *c, struct slice name)
{
    c->name_hash = hash_slice(name);
    struct connection *oldest = map_u64_get(&c->shard->named_connections, c->name_hash);
    list_init(&c->namesakes);
    if (oldest) list_append(&oldest->namesakes, &c->namesakes);
    else map_u64_set(&c->shard->named_connections, c->name_hash, c);
}

static struct connection *next_namesake(const struct connection *c)
{
    return LIST_ITEM(c->namesakes.next, struct connection, namesakes);
}

static void remove_name(struct connection *c)
{
    struct map_u64 *names = &c->shard->named_connections;
    if (list_empty(&c->namesakes)) map_u64_remove(names, c->name_hash);
    else if (map_u64_get(names, c->name_hash) == c) map_u64_set(names, c->name_hash, next_namesake(c));
    list_remove(&c->namesakes);
}

static void on_closed(void *self)
{
    struct connection *c = self;
    if (c->session) {
        struct session_info info;
        session_info(c->session, &info);
        count(c, &c->shard->closed_stats, &c->shard->closed_traffic);
        exchanges_keep(c->shard, c->session, info.vhost);
        closed_vhosts_add(c->shard, &info);
        session_destroy(c->session);
        broker_connection_close(c->broker);
        if (!c->hidden) remove_name(c);
        if (!c->hidden) c->shard->connection_count--, c->shard->connections_closed++;
    }
    c->shard->sockets_open--;
    if (c->shard->walked == c)
        c->shard->walked = c->link.previous == &c->shard->connections ? NULL : LIST_ITEM(c->link.previous, struct connection, link);
    list_remove(&c->link);
    list_remove(&c->dirty_link);
    list_remove(&c->congested_link);
    list_remove(&c->paused_link);
    list_remove(&c->timed_link);
    turn_soon(c->shard);
    audit_event_destroy(c->actor);
    buf_close(&c->owner);
    graceful_close_end(&c->graceful);
    mem_free(c->refused);
    mem_free(c);
}

/* An alarm may last: a publisher that leaves meanwhile is not kept until it is over, nor is what it had sent. */
static void block(struct connection *c)
{
    const char *reason = alarms_block_connection(c->broker);
    conn_of(c->session)->has_met_alarm = reason && !c->shard->alarm_reason;
    if (!reason) reason = quota_blocks_connection(c->broker);
    session_block(c->session, reason);
    net_socket_mind_hangup(c->socket, reason != NULL);
}

static void follow_quota(void *arg)
{
    struct connection *c = arg;
    if (c->closing) return;
    block(c);
    touch(c);
}

static uint64_t acked_bytes(void *arg)
{
    return net_socket_bytes_acked(((const struct connection *)arg)->socket);
}

static bool certificate_covers(const void *tls, const char *host)
{
    return tls_certificate_covers(tls, host);
}

static struct session *create_session(const struct connection *c, const char *peer)
{
    const struct node_settings *settings = c->shard->settings;
    const struct backend *backend = broker_connection_backend(c->broker);
    bool loopback = c->hidden || net_socket_is_loopback(c->socket);
    if (c->speaks == SHARD_SPEAKS_STREAM) {
        struct session *session =
            stream_session_create(&settings->session, &settings->stream, backend, peer, loopback, c->accepted_ms);
        stream_session_set_listener(session, c->listener);
        return session;
    }
    if (c->speaks == SHARD_SPEAKS_KAFKA) {
        struct session *session =
            kafka_session_create(&settings->session, &settings->kafka, backend, peer, loopback, c->accepted_ms);
        kafka_session_set_arrival(session, &(struct kafka_arrival){.listener = c->listener,
                                                                   .is_proxied = net_socket_is_proxied(c->socket),
                                                                   .certificate_covers = certificate_covers,
                                                                   .tls = net_socket_tls(c->socket)});
        return session;
    }
    if (shard_speaks_stomp(c->speaks)) {
        const struct stomp_settings *stomp = c->speaks == SHARD_SPEAKS_STOMP ? &settings->stomp : &settings->web_stomp;
        return stomp_session_create(&settings->session, stomp, backend, peer, loopback, c->accepted_ms);
    }
    if (shard_speaks_mqtt(c->speaks)) {
        const struct mqtt_settings *mqtt = c->speaks == SHARD_SPEAKS_MQTT ? &settings->mqtt : &settings->web_mqtt;
        return mqtt_session_create(&settings->session, mqtt, backend, peer, loopback, c->accepted_ms);
    }
    if (shard_speaks_amqp10(c->speaks)) {
        const struct amqp10_settings *amqp10 = c->speaks == SHARD_SPEAKS_AMQP10 ? &settings->amqp10 : &settings->web_amqp;
        return amqp10_connection_create(&settings->session, amqp10, backend, peer, loopback, c->accepted_ms);
    }
    return session_create(&settings->session, backend, peer, loopback, c->accepted_ms);
}

static void start_session(struct connection *c)
{
    struct shard *s = c->shard;
    char peer[2 * NET_ADDRESS_MAX + 8];
    snprintf(peer, sizeof peer, "%s -> %s", net_socket_peer(c->socket), net_socket_local(c->socket));
    c->broker = broker_connection_open(shard_broker(s));
    if (c->hidden) broker_connection_hide(c->broker);
    broker_connection_exempt(c->broker, c->exemptions);
    if (c->actor) broker_connection_set_actor(c->broker, &c->actor->actor);
    c->session = create_session(c, peer);
    if (!c->hidden) add_name(c, slice_str(peer));
    bool interleaves = c->speaks == SHARD_SPEAKS_AMQP || shard_speaks_amqp10(c->speaks);
    client_memory_open(&c->memory, s, c->session, c->broker, interleaves);
    if (c->hidden) client_memory_exempt_objects(&c->memory);
    if (net_socket_is_secure(c->socket)) connection_secure(s, c->session, net_socket_tls(c->socket));
    broker_connection_attach(c->broker, c->session, touch, c);
    quota_watch(c->broker, follow_quota);
    read_budget_watch(c->broker, acked_bytes);
    if (!c->hidden) conn_of(c->session)->planned_close = (struct conn_planned_close){close_without_access, c};
    if (c->trusted) session_trust(c->session, buf_slice(&c->owner));
    conn_of(c->session)->principal->checks_user_id = c->exemptions & EXEMPT_NOT_FROM_USER_ID;
    if (s->alarm_reason) block(c);
    if (!c->hidden) s->connection_count++, s->connections_opened++;
}

static void on_opened(void *self)
{
    struct connection *c = self;
    if (c->speaks != SHARD_SPEAKS_AMQP) start_session(c);
}

static struct connection *open_connection(struct shard *s, int fd, const struct net_entrance *entrance, bool hidden)
{
    static const struct net_socket_events events = {
        .opened = on_opened, .data = on_data, .drained = on_drained, .progressed = on_progressed, .ended = on_ended,
        .read_size = on_read_size, .broken = on_broken, .hung_up = on_hung_up, .closed = on_closed};
    struct connection *c = mem_zalloc(sizeof *c);
    struct err err;
    c->shard = s;
    bool is_refused = s->phase != SHARD_RUNNING || (s->refuses_clients && !hidden);
    if (is_refused || net_socket_open(&c->socket, &s->loop, fd, entrance, &events, c, &err)) {
        if (is_refused) close(fd);
        mem_free(c);
        return NULL;
    }
    if (!hidden) net_buffer_budget_add(&s->sockets.budget, c->socket);
    c->speaks = entrance->speaks;
    c->listener = entrance->context;
    c->hidden = hidden;
    c->accepted_ms = engine_look_at_clock(s->engine);
    c->connected_at_ms = shard_clock_ms();
    c->source = balancers_source_of(net_socket_peer(c->socket));
    c->is_held = !hidden && balancers_hold(s, c->source);
    if (c->is_held) net_socket_read(c->socket, false);
    list_init(&c->dirty_link);
    list_init(&c->congested_link);
    list_init(&c->paused_link);
    list_init(&c->timed_link);
    c->serial = ++s->connection_serial;
    list_append(&s->connections, &c->link);
    s->sockets_open++;
    look_soon(s);
    return c;
}

void connection_open(struct shard *s, int fd, unsigned listener)
{
    if (s->linger.waiting_count && descriptors_are_scarce()) net_linger_end_waits(&s->linger);
    open_connection(s, fd, &s->settings->entrances[listener], false);
}

void shard_open_link(struct shard *s, int fd, struct slice owner, unsigned exemptions)
{
    static const struct net_entrance plain;
    struct connection *c = open_connection(s, fd, &plain, true);
    if (c) {
        c->trusted = true;
        c->exemptions = (uint8_t)exemptions;
        buf_set(&c->owner, owner);
        c->actor = audit_event_create("", &(struct audit_actor){.user = owner, .protocol = "link"}, false);
    }
    turn_soon(s);
}

/* An AMQP client that has asked for the close expects to end the socket itself, as RabbitMQ lets it. Go's client reports
 * an earlier end of file as error 501. In the other protocols, and in WebSocket, the server may or must close first. */
static bool client_closes_first(const struct connection *c)
{
    if (!c->session || c->hidden || (c->speaks != SHARD_SPEAKS_AMQP && c->speaks != SHARD_SPEAKS_AMQP10)) return false;
    const struct conn *conn = conn_of(c->session);
    bool has_replied = conn->phase == CONN_CLOSED && conn->last_frame.size && !conn_output_size(conn);
    return has_replied && !conn->ended && !conn->linger_ms && !conn->hung_up;
}

static void close_socket(struct connection *c)
{
    if (c->closing) return;
    bool awaits_client = client_closes_first(c) && !descriptors_are_scarce();
    c->closing = true;
    list_remove(&c->congested_link);
    if (c->session) session_abandon(c->session);
    client_memory_close(&c->memory);
    note_end(c);
    if (awaits_client) net_socket_close_after_peer(c->socket, &c->shard->linger);
    else if (c->graceful.has_confirms) net_socket_close_lingering(c->socket, &c->shard->awaited);
    else net_socket_close_lingering(c->socket, c->hidden ? NULL : &c->shard->linger);
}

/* Sessions make what they held back for the whole turn: coalesced confirms, acks of no-ack consumers. */
void connections_turn(struct shard *s)
{
    resume_bulk(s);
    LIST_FOR(&s->dirty, link) {
        struct connection *c = LIST_ITEM(link, struct connection, dirty_link);
        if (!c->session || c->closing) continue;
        session_turn_end(c->session, shard_now_ms(s));
    }
}

/* The output before a DISCONNECT's receipt can hold messages that were acknowledged automatically. */
static bool owes_messages(const struct connection *c)
{
    struct session_info info;
    if (!shard_speaks_stomp(c->speaks) || c->shard->phase != SHARD_RUNNING) return false;
    session_info(c->session, &info);
    return !*info.ended && info.stats.deliver_no_ack;
}

/* Returns the number of bytes that the socket got. Beside small messages, a large body takes small steps. */
static size_t write_step(struct connection *c, struct buf *out)
{
    struct slice sequel = conn_output_sequel(conn_of(c->session));
    size_t size = out->size;
    if (sequel.size > CONNECTION_TURN_BYTES && foreground_is_active(node_foreground(c->shard->node)))
        sequel.size = CONNECTION_TURN_BYTES;
    size_t taken = net_socket_write_with(c->socket, out, sequel);
    conn_output_sequel_sent(conn_of(c->session), taken);
    return size + taken;
}

static void write_one(struct connection *c)
{
    struct shard *s = c->shard;
    conn_of(c->session)->sends_from_pool = !net_socket_tls(c->socket);
    struct buf *out = session_output(c->session);
    bool was_over = c->over_high_water || !session_wants_deliveries(c->session);
    if (out->size) {
        if (conn_of(c->session)->phase > CONN_RUNNING) net_socket_flush_before_close(c->socket);
        /* The pieces of a large body are small while many clients read one. */
        size_t written = 0;
        do written += write_step(c, out);
        while (written < CONNECTION_TURN_BYTES && !out->size && net_socket_flushed(c->socket) &&
               session_output(c->session)->size);
        note_withheld_bytes(c);
        session_written(c->session, shard_now_ms(s));
        bool more = net_socket_flushed(c->socket) && session_output(c->session)->size; /* of a large body */
        if (more && !pause_bulk(c)) touch(c);
    }
    bool wants = session_wants_deliveries(c->session);
    if (wants && was_over) {
        session_drained(c->session, shard_now_ms(s));
        if (out->size && net_socket_flushed(c->socket)) touch(c); /* It had deliveries ready. */
    }
    if (wants && (was_over || broker_connection_behind(c->broker))) broker_connection_drained(c->broker);
    s->waits[WAIT_READER] += !wants && !c->over_high_water;
    /* session_drained() may have filled the output again, and the socket may empty it before the next call. */
    c->over_high_water = !wants || (was_over && !session_wants_deliveries(c->session));
    if (session_state(c->session) != SESSION_CLOSED) return;
    bool owes = owes_messages(c), sent = !out->size && net_socket_flushed(c->socket);
    /* After the close, a heart-beat would reset the connection, and the kernel would drop what it still holds. */
    if (owes && net_socket_bytes_acked(c->socket) < net_socket_bytes_out(c->socket)) sent = false;
    uint64_t until_ms = shard_now_ms(s) + (owes ? CONNECTION_DISCONNECT_MS : CONNECTION_LINGER_MS);
    if (!c->linger_until_ms || until_ms < c->linger_until_ms) c->linger_until_ms = until_ms;
    if (sent || shard_now_ms(s) >= c->linger_until_ms) close_socket(c);
}

static void read_again(struct shard *s)
{
    LIST_FOR_SAFE(&s->congested, link) {
        struct connection *c = LIST_ITEM(link, struct connection, congested_link);
        if (is_stuck_without_alarm(c)) net_socket_mind_hangup(c->socket, true);
        if (!client_memory_may_read(&c->memory)) continue;
        if (broker_connection_congested(c->broker) || engine_is_congested(s->engine)) continue;
        list_remove(&c->congested_link);
        read_unless_backlogged(c);
        if (c->backlogged) touch(c);
        net_socket_poke(c->socket);
    }
}

static void continue_graceful_close(struct connection *c)
{
    if (c->closing || !c->graceful.reason) return;
    bool was_paused = c->graceful.pauses_input;
    uint64_t output_end = conn_output_end(conn_of(c->session));
    enum graceful_close_result result =
        graceful_close_continue(&c->graceful, c->socket, c->session, shard_now_ms(c->shard));
    if (c->graceful.pauses_input != was_paused && list_empty(&c->congested_link)) read_unless_backlogged(c);
    if (result != GRACEFUL_CLOSE_WAITS || conn_output_end(conn_of(c->session)) != output_end) touch(c);
    if (result == GRACEFUL_CLOSE_WAITS) look_within(c->shard, CLOSING_LOOK_MS);
    if (result == GRACEFUL_CLOSE_TIMED_OUT)
        logger_printf(c->shard->settings->logger, LOG_WARN, c->shard->id,
                      "connection confirms_missed peer=\"%s\" action=\"the client may repeat messages that were stored; "
                      "if the cluster or the client is only slow, raise graceful_close_timeout_ms\"",
                      net_socket_peer(c->socket));
}

static void close_gracefully(struct connection *c, const char *why, uint64_t until_ms)
{
    if (!c->session) {
        c->ended = true;
    } else {
        graceful_close_begin(&c->graceful, c->socket, c->session, why, shard_now_ms(c->shard), until_ms);
        continue_graceful_close(c);
    }
    touch(c);
}

/* The client gets the replies to what the session has taken, but nothing more is read. */
static void close_without_access(void *arg, const char *why)
{
    struct connection *c = arg;
    uint64_t now_ms = shard_now_ms(c->shard);
    if (c->closing || c->graceful.lacks_access) return;
    graceful_close_begin(&c->graceful, c->socket, c->session, why, now_ms,
                         now_ms + c->shard->settings->graceful_close_timeout_ms);
    c->graceful.pauses_input = c->graceful.lacks_access = true;
    net_socket_read(c->socket, false);
    touch(c);
}

void connections_write(struct shard *s)
{
    struct list batch; /* what is touched while writing waits for the next turn */
    list_init(&batch);
    while (!list_empty(&s->dirty)) {
        struct list *link = s->dirty.next;
        list_remove(link);
        list_append(&batch, link);
    }
    while (!list_empty(&batch)) {
        struct connection *c = LIST_ITEM(batch.next, struct connection, dirty_link);
        list_remove(&c->dirty_link);
        if (c->closing) continue;
        if (c->ended) {
            if (!finishes_backlog(c)) close_socket(c);
            continue;
        }
        if (!c->session) continue;
        write_one(c);
        if (!c->closing) resume_backlog(c);
        if (!c->closing) net_socket_poke(c->socket); /* a stalled session may take more now */
        continue_graceful_close(c);
        watch_deadline(c);
    }
    read_again(s);
}

/* A client that says nothing at all is sent away without a line, as a probe would be. */
static void look_at_stranger(struct connection *c)
{
    const struct node_settings *settings = c->shard->settings;
    uint64_t waited = shard_now_ms(c->shard) - c->accepted_ms;
    bool handshake = net_socket_tls(c->socket) && !net_socket_is_secure(c->socket);
    uint32_t timeout_ms = settings->session.handshake_timeout_ms;
    if (shard_speaks_stomp(c->speaks)) timeout_ms = settings->stomp.login_timeout_ms;
    if (shard_speaks_mqtt(c->speaks)) timeout_ms = settings->mqtt.login_timeout_ms;
    if (handshake && waited >= settings->tls_handshake_timeout_ms) {
        if (net_socket_bytes_in(c->socket)) refuse(c, "TLS handshake timeout");
        c->ended = true;
    } else if (waited >= timeout_ms) {
        if (net_socket_bytes_in(c->socket)) refuse(c, "handshake timeout");
        c->ended = true;
    }
    if (c->ended) touch(c);
}

/* It does not wait for the client's reply, which would be behind the bytes that must go. */
static void evict(void *self)
{
    struct connection *c = self;
    if (c->session) {
        session_close(c->session, 320, "the socket buffers of waiting connections fill the node's memory; reconnect",
                      shard_now_ms(c->shard));
        net_socket_write(c->socket, session_output(c->session));
    }
    close_socket(c);
}

void connections_look(struct shard *s)
{
    s->connections_at_ms = moment_after(shard_now_ms(s), CONNECTIONS_IDLE_LOOK_MS);
    if (socket_memory_check(s, evict)) look_soon(s);
    LIST_FOR(&s->connections, link) {
        struct connection *c = LIST_ITEM(link, struct connection, link);
        if (c->closing) continue;
        if (c->is_held && !balancers_hold(s, c->source)) {
            c->is_held = false;
            c->accepted_ms = shard_now_ms(s);
            net_socket_read(c->socket, true);
        }
        if (c->graceful.reason) touch(c);
        if (!c->session) {
            look_soon(s);
            if (!c->is_held) look_at_stranger(c);
            continue;
        }
        watch_deadline(c);
        uint64_t due_ms = c->linger_until_ms ? 0 : session_deadline_ms(c->session);
        if (due_ms < s->connections_at_ms) look_soon(s);
        if (due_ms > shard_now_ms(s)) continue;
        if (!list_empty(&c->congested_link) || c->graceful.pauses_input) session_resume(c->session, shard_now_ms(s));
        session_tick(c->session, shard_now_ms(s));
        touch(c);
    }
}

void connections_tick(struct shard *s)
{
    s->timed_at_ms = UINT64_MAX;
    LIST_FOR_SAFE(&s->timed, link) {
        struct connection *c = LIST_ITEM(link, struct connection, timed_link);
        if (session_deadline_ms(c->session) <= shard_now_ms(s)) {
            session_tick(c->session, shard_now_ms(s));
            touch(c);
        }
        watch_deadline(c);
    }
}

void connections_block(struct shard *s)
{
    LIST_FOR(&s->connections, link) {
        struct connection *c = LIST_ITEM(link, struct connection, link);
        if (c->closing || !c->session) continue;
        block(c);
        touch(c);
    }
}

void connection_close_for_memory(struct client_memory *m, uint16_t code, const char *reason)
{
    struct connection *c = LIST_ITEM(m, struct connection, memory);
    session_close(c->session, code, reason, shard_now_ms(c->shard));
    touch(c);
}

void connection_touch(struct client_memory *m)
{
    touch(LIST_ITEM(m, struct connection, memory));
}

void connections_close_all(struct shard *s, const char *why)
{
    LIST_FOR(&s->connections, link) {
        struct connection *c = LIST_ITEM(link, struct connection, link);
        if (c->closing) continue;
        continue_graceful_close(c);
        if (why && c->session) session_close(c->session, 320, why, shard_now_ms(s));
        else c->ended = true;
        touch(c);
    }
}

void connections_close_gracefully(struct shard *s, uint64_t source, const char *why, uint64_t until_ms)
{
    LIST_FOR(&s->connections, link) {
        struct connection *c = LIST_ITEM(link, struct connection, link);
        if (!c->closing && !c->hidden && (!source || c->source == source)) close_gracefully(c, why, until_ms);
    }
}

bool connections_are_awaited(const struct shard *s, uint64_t source)
{
    LIST_FOR(&s->connections, link) {
        const struct connection *c = LIST_ITEM(link, struct connection, link);
        if (graceful_close_is_awaited(&c->graceful, c->session) && (!source || c->source == source)) return true;
    }
    return s->awaited.count > 0;
}

bool connections_have_links(const struct shard *s)
{
    LIST_FOR(&s->connections, link)
        if (LIST_ITEM(link, struct connection, link)->trusted) return true;
    return false;
}

static void describe(const struct connection *c, struct shard_connection_info *info)
{
    info->handle = c->session;
    info->broker = c->broker;
    session_info(c->session, &info->session);
    info->counted_as = counted_as(c, &info->session);
    info->bytes_in = net_socket_bytes_in(c->socket);
    info->bytes_out = net_socket_bytes_out(c->socket);
    info->socket_bytes = net_socket_held_bytes(c->socket);
    info->connected_at_ms = c->connected_at_ms;
}

bool shard_next_connection(struct shard *s, uint64_t *cursor, struct shard_connection_info *info)
{
    /* Whoever walks over all goes on where it was, and does not begin anew for each. */
    struct list *link = s->walked && *cursor ? &s->walked->link : &s->connections;
    while (link != &s->connections && LIST_ITEM(link, struct connection, link)->serial > *cursor) link = link->previous;
    for (link = link->next; link != &s->connections; link = link->next) {
        struct connection *c = LIST_ITEM(link, struct connection, link);
        if (c->serial <= *cursor || c->hidden || c->closing || !c->session) continue;
        *cursor = c->serial;
        s->walked = c;
        describe(c, info);
        return true;
    }
    return false;
}

static struct connection *find_named(struct shard *s, struct slice name)
{
    struct connection *oldest = map_u64_get(&s->named_connections, hash_slice(name));
    for (struct connection *c = oldest; c; c = next_namesake(c) == oldest ? NULL : next_namesake(c)) {
        struct session_info info;
        if (c->closing) continue;
        session_info(c->session, &info);
        if (slice_is(name, info.peer)) return c;
    }
    return NULL;
}

bool shard_next_connection_named(struct shard *s, uint64_t name_hash, uint64_t *cursor, struct shard_connection_info *info)
{
    const struct connection *oldest = map_u64_get(&s->named_connections, name_hash), *next = NULL;
    for (const struct connection *c = oldest; c; c = next_namesake(c) == oldest ? NULL : next_namesake(c))
        if (!c->closing && c->serial > *cursor && (!next || c->serial < next->serial)) next = c;
    if (!next) return false;
    *cursor = next->serial;
    describe(next, info);
    return true;
}

uint64_t shard_session_name_hash(const struct session *session)
{
    return hash_slice(slice_str(conn_of(session)->principal->peer));
}

bool shard_close_connection(struct shard *s, struct slice name, struct slice reason)
{
    char text[256];
    snprintf(text, sizeof text, "%.*s", (int)(reason.size < sizeof text ? reason.size : sizeof text - 1),
             (const char *)reason.data);
    struct connection *c = find_named(s, name);
    if (c) close_gracefully(c, text, shard_now_ms(s) + s->settings->graceful_close_timeout_ms);
    return c != NULL;
}

size_t shard_connection_count(const struct shard *s)
{
    return s->connection_count;
}

uint64_t shard_work_clock_ms(void)
{
    return clock_read_ms(CLOCK_MONOTONIC_COARSE);
}
