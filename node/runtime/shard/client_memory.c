#include "node/runtime/shard/client_memory.h"

#include "base/memory_budget.h"
#include "base/u64.h"
#include "node/protocols/common/connection/conn.h"
#include "node/protocols/stream/listing.h"
#include "node/queue/port/port_trim.h"
#include "node/queue/port/unacked_budget.h"
#include "node/queue/port/uncommitted.h"
#include "node/queue/port/unread_files.h"
#include "node/runtime/shard/input_pool.h"
#include "node/runtime/shard/shard_internal.h"
#include "replication/log/log.h"
#include "router/vhost_quota.h"

enum {
    WATERMARK_MIN = 64 << 20,
    MESSAGE_COPIES = 3,              /* in the input, in the log and in the queue */
    UNRESERVED_BYTES = 4 << 10,      /* One read can always bring this much. */
    SMALL_BYTES_MAX = NET_READ_SIZE, /* Such a message normally arrives in one read. */
    MEDIUM_BYTES_MAX = 2 << 20,      /* This covers the usual batches of small messages. */
    BUFFERED_BYTES_MAX = 1 << 20,    /* that count for a connection. The pools bound larger messages. */
    SHARD_BUFFERED_BYTES_MIN = 4 << 20,
    SLOW_MS = 200, /* A message that takes longer to arrive makes way for those that wait. */
    STALL_S = 10,
    STALL_BYTES = 64 << 10, /* A client that sends less of a large message in that time has stopped. */
};

/* A message of unknown size moves through the first three pools, and a slow one to the last. None moves back.
 * The first three reserve whole messages, so that a crowd of fast clients does not fill them with parts. */
enum { POOL_SMALL, POOL_MEDIUM, POOL_LARGE, POOL_SLOW, POOLS };

struct reservation {
    struct input_claim claims[POOLS];
    uint64_t small_bytes;    /* What it has claimed from POOL_SMALL. */
    uint64_t arrived_bytes;  /* since it began */
    uint64_t received_bytes; /* since its last progress */
    uint64_t slow_at_ms; /* 0 while it waits. */
    unsigned stalled_s;
    bool has_waited;
    bool is_large; /* It has exceeded SMALL_BYTES_MAX. */
};

struct client_budgets {
    struct object_totals totals;
    struct unread_totals unread;
    uint64_t configured_watermark;
    struct input_pool pools[POOLS];
    _Atomic uint64_t shard_buffered_max;
    struct shard_clients {
        struct object_budget objects;
        struct list active; /* They have a reservation, or have sent something in this second. */
        uint64_t buffered_bytes;
    } shards[];
};

/* --- The node --- */

static uint64_t measure(const struct session *session)
{
    struct session_channel_info channel;
    struct stream_publisher_info publisher;
    struct stream_reader_info reader;
    uint64_t bytes = amqp10_connection_link_count(session) * OBJECT_LINK_BYTES;
    for (uint64_t at = 0; session_next_channel(session, &at, &channel);) {
        bool has_port = channel.consumers || channel.stats.publish || channel.stats.get || channel.stats.get_no_ack ||
                        channel.stats.get_empty;
        bytes += OBJECT_CHANNEL_BYTES + (has_port ? OBJECT_PORT_BYTES : 0) + channel.consumers * OBJECT_CONSUMER_BYTES;
        if (channel.stats.publish) bytes += OBJECT_ROUTING_BYTES;
    }
    for (size_t at = 0; stream_next_publisher(session, &at, &publisher);) bytes += OBJECT_LINK_BYTES;
    for (size_t at = 0; stream_next_reader(session, &at, &reader);) bytes += OBJECT_LINK_BYTES;
    return bytes;
}

static void wake_shard(void *shard)
{
    wake_any(&((struct shard *)shard)->wake);
}

struct client_budgets *client_budgets_create(const struct node_settings *settings)
{
    struct client_budgets *b = mem_zalloc(sizeof *b + settings->shard_count * sizeof b->shards[0]);
    b->totals.shard_count = settings->shard_count;
    b->totals.resident_bytes = process_resident_bytes;
    b->totals.message_bytes_max = settings->memory_total ? settings->memory_total / MESSAGE_COPIES : UINT64_MAX;
    atomic_init(&b->totals.queue_bytes, OBJECT_REPLICA_BYTES);
    b->configured_watermark = settings->memory_limit;
    for (unsigned i = 0; i < POOLS; i++) input_pool_init(&b->pools[i], wake_shard);
    b->pools[POOL_SMALL].keeps_order = true;
    for (unsigned i = 0; i < settings->shard_count; i++) {
        b->shards[i].objects = (struct object_budget){.totals = &b->totals, .measure = measure};
        list_init(&b->shards[i].active);
    }
    client_budgets_set_watermark(b, settings->memory_limit);
    return b;
}

void client_budgets_destroy(struct client_budgets *b)
{
    for (unsigned i = 0; i < POOLS; i++) input_pool_close(&b->pools[i]);
    mem_free(b);
}

/* Operators lower the watermark to block publishers, and consumers must still be able to connect then. */
void client_budgets_set_watermark(struct client_budgets *b, uint64_t watermark)
{
    if (!b->configured_watermark || (watermark && watermark < b->configured_watermark))
        watermark = b->configured_watermark;
    if (watermark && watermark < WATERMARK_MIN) watermark = WATERMARK_MIN;
    atomic_store(&b->totals.watermark, watermark);
    uint64_t buffered = memory_budget_bytes(watermark, MEMORY_PUBLISHES, 2 * b->totals.shard_count);
    atomic_store(&b->shard_buffered_max, buffered > SHARD_BUFFERED_BYTES_MIN ? buffered : SHARD_BUFFERED_BYTES_MIN);
    input_pool_set_limit(&b->pools[POOL_SMALL], memory_budget_bytes(watermark, MEMORY_PUBLISHES, 2));
    input_pool_set_limit(&b->pools[POOL_MEDIUM], memory_budget_bytes(watermark, MEMORY_INPUT, 2));
    input_pool_set_limit(&b->pools[POOL_LARGE], memory_budget_bytes(watermark, MEMORY_INPUT, 2));
    input_pool_set_limit(&b->pools[POOL_SLOW], memory_budget_bytes(watermark, MEMORY_UPLOADS, 1));
}

const struct object_totals *client_budgets_totals(const struct client_budgets *b)
{
    return &b->totals;
}

struct unread_totals *client_budgets_unread(struct client_budgets *b)
{
    return &b->unread;
}

unsigned client_budgets_waiting(const struct client_budgets *b)
{
    unsigned count = 0;
    for (unsigned i = 0; i < POOLS; i++) count += atomic_load(&b->pools[i].waiter_count);
    return count;
}

static struct shard_clients *clients_of(struct shard *s)
{
    return &node_client_budgets(s->node)->shards[s->id];
}

struct object_budget *shard_object_budget(struct shard *s)
{
    return &clients_of(s)->objects;
}

uint64_t shard_unsaved_bytes(struct shard *s, uint32_t group)
{
    return log_group_bytes(engine_log(s->engine), group);
}

/* --- Input buffers --- */

static bool buffers_exceed_budget(struct shard *s)
{
    return clients_of(s)->buffered_bytes > atomic_load(&node_client_budgets(s->node)->shard_buffered_max);
}

static void set_buffered(struct client_memory *m, uint64_t bytes)
{
    bytes = bytes > UNRESERVED_BYTES ? u64_min(bytes, BUFFERED_BYTES_MAX) : 0;
    clients_of(m->shard)->buffered_bytes += bytes - m->buffered_bytes;
    m->buffered_bytes = (uint32_t)bytes;
}

static void trim(struct client_memory *m)
{
    struct conn *conn = conn_of(m->session);
    conn_trim_input(conn);
    set_buffered(m, conn_unfinished_bytes(conn));
}

/* A session that waits for the end of an alarm leaves its input with the socket, which would fill its buffer. */
static bool has_enough_while_blocked(const struct client_memory *m)
{
    const struct conn *conn = conn_of(m->session);
    return conn->blocked && conn->left_with_caller > UNRESERVED_BYTES && !conn->hung_up &&
           conn->phase == CONN_RUNNING && buffers_exceed_budget(m->shard);
}

/* --- Messages that arrive in parts --- */

static struct input_pool *pool_of(const struct client_memory *m, unsigned pool)
{
    return &node_client_budgets(m->shard->node)->pools[pool];
}

static unsigned current_pool(const struct reservation *r)
{
    unsigned pool = POOL_SLOW;
    while (pool > POOL_SMALL && !r->claims[pool].wanted_bytes) pool--;
    return pool;
}

static bool waits(const struct reservation *r)
{
    return atomic_load(&r->claims[current_pool(r)].waits);
}

/* A full pool of slow messages keeps further ones in the other pools, so it can hold up anybody. */
static bool holds_up_others(const struct client_memory *m)
{
    unsigned pool = current_pool(m->reservation);
    if (pool == POOL_SLOW) return client_budgets_waiting(node_client_budgets(m->shard->node)) > 0;
    return atomic_load(&pool_of(m, pool)->waiter_count) > 0;
}

/* An alarm also closes the window of an AMQP 1.0 client. A client that does not read is its own obstacle. */
static bool is_obstructed(const struct client_memory *m)
{
    const struct conn *conn = conn_of(m->session);
    return waits(m->reservation) || m->shard->alarm_reason || broker_connection_congested(m->broker) ||
           engine_is_congested(m->shard->engine) || (conn->has_work && !conn_output_is_full(conn));
}

/* Returns what has arrived of a large message, rounded up to whole reads. */
static uint64_t slow_claim_bytes(const struct client_memory *m)
{
    if (!m->reservation->is_large) return m->reservation->small_bytes;
    return (conn_unfinished_bytes(conn_of(m->session)) / NET_READ_SIZE + 1) * NET_READ_SIZE;
}

static void make_way_if_slow(struct client_memory *m)
{
    struct conn *conn = conn_of(m->session);
    struct reservation *r = m->reservation;
    if (current_pool(r) == POOL_SLOW || !r->slow_at_ms || shard_now_ms(m->shard) < r->slow_at_ms) return;
    if (conn->phase != CONN_RUNNING || conn->has_finished_message || !holds_up_others(m) || is_obstructed(m)) return;
    if (!input_pool_try_claim(pool_of(m, POOL_SLOW), &r->claims[POOL_SLOW], slow_claim_bytes(m))) return;
    conn_trim_input(conn);
    for (unsigned i = 0; i < POOL_SLOW; i++) input_pool_release(pool_of(m, i), &r->claims[i]);
}

static void release(struct client_memory *m)
{
    for (unsigned i = 0; m->reservation && i < POOLS; i++)
        input_pool_release(pool_of(m, i), &m->reservation->claims[i]);
    mem_free(m->reservation);
    m->reservation = NULL;
}

static void open_reservation(struct client_memory *m)
{
    m->reservation = mem_zalloc(sizeof *m->reservation);
    for (unsigned i = 0; i < POOLS; i++) {
        bool is_proven = m->has_sent_large || i == POOL_SMALL || i == POOL_SLOW;
        m->reservation->claims[i] = (struct input_claim){.wake_arg = m->shard, .is_proven = is_proven};
    }
    client_memory_note_input(m, 0);
}

static bool reserve(struct client_memory *m, uint64_t bytes)
{
    if (!m->reservation) open_reservation(m);
    struct reservation *r = m->reservation;
    struct conn *conn = conn_of(m->session);
    if (waits(r)) return false;
    make_way_if_slow(m);
    r->is_large |= bytes > SMALL_BYTES_MAX;
    /* A protocol that does not announce the size expects only what has arrived. */
    if (!r->is_large && bytes > r->small_bytes)
        r->small_bytes = bytes > conn_unfinished_bytes(conn) ? bytes : SMALL_BYTES_MAX;
    unsigned pool = current_pool(r);
    if (pool == POOL_SLOW) {
        bytes = slow_claim_bytes(m);
        if (bytes > r->claims[pool].wanted_bytes) conn_trim_input(conn); /* A huge page takes more than has arrived. */
    } else if (bytes > MEDIUM_BYTES_MAX) pool = POOL_LARGE;
    else if (!r->is_large) bytes = r->small_bytes;
    else if (pool == POOL_SMALL) pool = POOL_MEDIUM;
    if (bytes > r->claims[pool].wanted_bytes && !input_pool_claim(pool_of(m, pool), &r->claims[pool], bytes)) {
        r->has_waited = true;
        r->slow_at_ms = 0;
        trim(m);
        return false;
    }
    if (!r->slow_at_ms) r->slow_at_ms = shard_now_ms(m->shard) + SLOW_MS;
    for (unsigned i = 0; i < pool; i++) input_pool_release(pool_of(m, i), &r->claims[i]);
    return true;
}

/* Returns how much of a finished message may remain in the input, or be uncommitted, without its reservation. */
static uint64_t remainder_bytes_max(const struct reservation *r)
{
    return r->is_large ? SMALL_BYTES_MAX : UNRESERVED_BYTES;
}

static bool is_held_back(const struct client_memory *m)
{
    if (!m->reservation->is_large && !uncommitted_exceeds_budget(shard_broker(m->shard))) return false;
    return broker_connection_congested(m->broker) &&
           broker_connection_uncommitted_bytes(m->broker) > remainder_bytes_max(m->reservation);
}

/* Returns false while the whole message is still in the input, or is more than flow control allows. */
static bool finish(struct client_memory *m)
{
    struct conn *conn = conn_of(m->session);
    const struct reservation *r = m->reservation;
    if (is_held_back(m)) return false;
    if (uncommitted_exceeds_budget(shard_broker(m->shard))) uncommitted_finish_chunks(m->broker);
    if (is_held_back(m) || (!conn->expected_bytes && fifo_rest(&conn->input).size > remainder_bytes_max(r)))
        return false;
    if (r->has_waited || current_pool(r) > POOL_MEDIUM) {
        trim(m);
        ports_trim_connection(m->broker);
    }
    m->has_sent_large |= r->is_large;
    release(m);
    return true;
}

/* Such a session stops at its next frame, which it needs to see in order to send connection.blocked. */
static bool blocks_itself(const struct conn *conn)
{
    return conn->alarm && conn_protocol_of(conn)->reads_in_place && !conn->gathers;
}

/* Bounds what one connection can hold as the overdraft of a pool. */
static enum rule_result check_size(const struct client_memory *m, struct refusal *refusal)
{
    const struct conn *conn = conn_of(m->session);
    if (!m->interleaves) return object_check_message(conn->principal, conn->expected_bytes, refusal);
    const struct object_totals *totals = m->account.budget->totals;
    uint64_t max = atomic_load(&totals->watermark);
    if (!max) return RULE_DONE;
    if (max < totals->message_bytes_max) max = totals->message_bytes_max;
    if (conn->expected_bytes <= max || conn_unfinished_bytes(conn) <= max) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_PRECONDITION,
                       "the unfinished messages of this connection take more than %llu bytes of memory; send fewer "
                       "large messages at once",
                       (unsigned long long)max);
}

/* The parts on other channels must stay reserved when one message is complete. */
static bool holds_other_parts(const struct client_memory *m)
{
    const struct conn *conn = conn_of(m->session);
    return m->interleaves && conn->expected_bytes > MEDIUM_BYTES_MAX && conn_unfinished_bytes(conn) > MEDIUM_BYTES_MAX;
}

/* A client that has not logged in must not hold up the publishers of small messages. */
static bool needs_reservation(const struct conn *conn)
{
    return conn->expected_bytes > (conn->phase == CONN_LOGIN ? SMALL_BYTES_MAX : UNRESERVED_BYTES);
}

static bool update_reservation(struct client_memory *m)
{
    struct conn *conn = conn_of(m->session);
    struct refusal refusal;
    if (conn->phase <= CONN_RUNNING && check_size(m, &refusal) != RULE_DONE)
        connection_close_for_memory(m, refusal.code, refusal_reason(&refusal));
    /* A storage quota can block its vhost for days, and must not hold up the others. */
    if (conn->phase > CONN_RUNNING || (conn->blocked && conn->alarm && vhost_quota_is_reason(conn->alarm))) {
        if (m->reservation) conn_trim_input(conn);
        release(m);
        return true;
    }
    if (m->reservation && conn->has_finished_message && !holds_other_parts(m) && !finish(m)) return !is_held_back(m);
    conn->has_finished_message = false;
    if (!needs_reservation(conn) || conn->hung_up) return true;
    if (!m->reservation && m->buffered_bytes && buffers_exceed_budget(m->shard)) trim(m);
    return reserve(m, conn->expected_bytes) || (conn->expected_bytes > SMALL_BYTES_MAX && blocks_itself(conn));
}

bool client_memory_may_read(struct client_memory *m)
{
    const struct conn *conn = conn_of(m->session);
    if (!conn) return true;
    if ((m->reservation || needs_reservation(conn)) && !update_reservation(m)) return false;
    if (!m->buffered_bytes) return true;
    if (!m->reservation && !conn->has_work && buffers_exceed_budget(m->shard)) trim(m);
    return !has_enough_while_blocked(m);
}

size_t client_memory_read_size(const struct client_memory *m)
{
    const struct reservation *r = m->reservation;
    if (!m->session || conn_of(m->session)->hung_up || (r && r->is_large)) return NET_READ_SIZE;
    if (!buffers_exceed_budget(m->shard) && !uncommitted_exceeds_budget(shard_broker(m->shard))) return NET_READ_SIZE;
    return u64_min((r && !waits(r) ? r->small_bytes : 0) + UNRESERVED_BYTES, NET_READ_SIZE);
}

static void close_if_stalled(struct client_memory *m)
{
    const struct conn *conn = conn_of(m->session);
    struct reservation *r = m->reservation;
    uint64_t progress_bytes = r->is_large ? STALL_BYTES : 1;
    if (is_obstructed(m) || r->received_bytes >= progress_bytes) r->received_bytes = r->stalled_s = 0;
    else r->stalled_s++;
    if (r->stalled_s >= STALL_S && conn->phase <= CONN_RUNNING && conn->principal->account && holds_up_others(m))
        connection_close_for_memory(m, REFUSED_BY_SITE,
                                    "a message has stopped arriving, and other publishers wait for its memory; "
                                    "reconnect and publish it again");
}

/* --- A connection --- */

void client_memory_open(struct client_memory *m, struct shard *s, struct session *session,
                        struct broker_connection *broker, bool interleaves)
{
    *m = (struct client_memory){.shard = s, .session = session, .broker = broker, .interleaves = interleaves};
    m->account = (struct object_account){.budget = shard_object_budget(s), .session = session};
    list_init(&m->active_link);
    conn_of(session)->principal->account = &m->account;
}

void client_memory_exempt_objects(struct client_memory *m)
{
    conn_of(m->session)->principal->account = NULL;
}

void client_memory_close(struct client_memory *m)
{
    if (!m->session) return;
    release(m);
    set_buffered(m, 0);
    object_account_close(&m->account);
    list_remove(&m->active_link);
    m->session = NULL;
}

void client_memory_note_input(struct client_memory *m, size_t bytes)
{
    struct reservation *r = m->reservation;
    if (!m->session) return;
    if (r) {
        r->received_bytes += bytes;
        r->arrived_bytes += bytes;
    }
    uint64_t buffered = (r ? r->arrived_bytes : bytes) + conn_of(m->session)->left_with_caller;
    if (buffered > m->buffered_bytes) set_buffered(m, buffered);
    if (list_empty(&m->active_link)) list_append(&clients_of(m->shard)->active, &m->active_link);
}

static void follow_cluster_size(struct shard *s)
{
    uint8_t nodes[64];
    uint32_t members = shard_members(s, nodes), replicas = s->settings->placement.replicas;
    uint32_t bytes = replicas && replicas < members ? OBJECT_REPLICA_BYTES * replicas / members : OBJECT_REPLICA_BYTES;
    atomic_store(&node_client_budgets(s->node)->totals.queue_bytes, bytes);
}

static bool is_memory_short(void *totals)
{
    return object_memory_is_short(totals);
}

void client_memory_second(struct shard *s)
{
    struct unacked_budget *unacked = unacked_budget_of(shard_broker(s));
    unacked->is_memory_short = is_memory_short;
    unacked->arg = &node_client_budgets(s->node)->totals;
    if (s->id == 0) follow_cluster_size(s);
    LIST_FOR_SAFE(&clients_of(s)->active, link) {
        struct client_memory *m = LIST_ITEM(link, struct client_memory, active_link);
        if (conn_of(m->session)->principal->account) object_account_measure(&m->account);
        if (m->reservation) make_way_if_slow(m);
        if (m->reservation) close_if_stalled(m);
        if (m->reservation || conn_of(m->session)->has_work) continue;
        if (m->buffered_bytes) trim(m);
        list_remove(&m->active_link);
    }
}
