#include "node/runtime/shard/client_memory.h"

#include "base/memory_budget.h"
#include "base/u64.h"
#include "node/protocols/common/connection/conn.h"
#include "node/protocols/stream/listing.h"
#include "node/queue/port/port_trim.h"
#include "node/queue/port/unacked_budget.h"
#include "node/queue/port/uncommitted.h"
#include "node/queue/port/unread_files.h"
#include "node/runtime/engine/unsaved_budget.h"
#include "node/runtime/shard/input_pool.h"
#include "node/runtime/shard/shard_internal.h"
#include "replication/log/log.h"
#include "router/vhost_quota.h"

enum {
    WATERMARK_MIN = 64 << 20,
    UNRESERVED_BYTES = NET_READ_SIZE, /* One read can bring this much anyway. */
    MEDIUM_BYTES_MAX = 2 << 20,       /* This covers the usual batches of small messages. */
    TURNS_BYTES_MIN = 4 << 20,        /* of a shard */
    SLOW_MS = 200,                    /* A message that takes longer to arrive makes way for those that wait. */
    STALL_S = 10,
    STALL_BYTES = 64 << 10, /* A client that sends less in that time has stopped. */
};

/* A message of unknown size moves from the first pool to the second, and a slow one to the third. None moves back.
 * The first two reserve whole messages, so that a crowd of fast clients does not fill them with parts. */
enum { POOL_MEDIUM, POOL_LARGE, POOL_SLOW, POOLS };

struct reservation {
    struct input_claim claims[POOLS];
    uint64_t received_bytes;
    uint64_t slow_at_ms; /* 0 while it waits. */
    unsigned stalled_s;
    bool has_waited;
};

struct client_budgets {
    struct object_totals totals;
    struct memory_totals memory;
    struct unread_totals unread;
    uint64_t configured_watermark;
    atomic_ullong socket_bytes; /* what the kernel's buffers take from the budgets for messages */
    struct input_pool pools[POOLS];
    struct shard_clients {
        struct object_budget objects;
        struct list active; /* They have a reservation, or have sent something in this second. */
        struct input_turns turns;
        unsigned over_allowance; /* connections with `has_many_replies` */
    } shards[];
};

/* --- Smaller messages --- */

static struct client_memory *memory_of(struct input_client *c)
{
    return LIST_ITEM(c, struct client_memory, input);
}

static struct input_holding holding(struct input_client *c)
{
    const struct client_memory *m = memory_of(c);
    const struct conn *conn = conn_of(m->session);
    return (struct input_holding){.input_bytes = conn_unfinished_bytes(conn),
                                  .missing_bytes = conn_missing_bytes(conn),
                                  .uncommitted_bytes = broker_connection_uncommitted_bytes(m->broker),
                                  .has_alarm = conn->alarm != NULL};
}

static bool is_consuming(struct input_client *c)
{
    struct session_channel_info channel;
    struct stream_reader_info reader;
    for (uint64_t at = 0; session_next_channel(memory_of(c)->session, &at, &channel);)
        if (channel.unacked) return true;
    return stream_next_reader(memory_of(c)->session, &(size_t){0}, &reader);
}

static bool may_interleave(struct input_client *c)
{
    const struct client_memory *m = memory_of(c);
    struct session_channel_info channel;
    uint64_t at = 0;
    if (!m->interleaves || !session_next_channel(m->session, &at, &channel)) return false;
    return session_next_channel(m->session, &at, &channel);
}

static size_t unread_bytes(struct input_client *c)
{
    return connection_unread_bytes(memory_of(c));
}

static void await_input(struct input_client *c, size_t bytes)
{
    connection_await_input(memory_of(c), bytes);
}

static void trim_input(struct input_client *c)
{
    conn_trim_input(conn_of(memory_of(c)->session));
}

static const struct input_client_ops input_ops = {.holding = holding,
                                                  .is_consuming = is_consuming,
                                                  .may_interleave = may_interleave,
                                                  .unread_bytes = unread_bytes,
                                                  .await = await_input,
                                                  .trim = trim_input};

/* Returns what the clients' objects and sockets leave of the watermark for their messages. A connection takes twice its memory
 * once it publishes, and a crowd can begin to do so at once. */
static uint64_t spare_bytes(const struct client_budgets *b)
{
    uint64_t watermark = atomic_load(&b->totals.watermark);
    return watermark - u64_min(2 * atomic_load(&b->totals.client_bytes) + atomic_load(&b->socket_bytes), watermark / 4 * 3);
}

static uint64_t turns_share_bytes(const struct client_budgets *b)
{
    uint64_t bytes = memory_budget_bytes(spare_bytes(b), MEMORY_TURNS, b->totals.shard_count);
    return bytes > TURNS_BYTES_MIN ? bytes : TURNS_BYTES_MIN;
}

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
    b->totals.message_bytes_max = settings->memory_total ? settings->memory_total : UINT64_MAX;
    atomic_init(&b->totals.queue_bytes, OBJECT_REPLICA_BYTES);
    b->configured_watermark = settings->memory_limit;
    for (unsigned i = 0; i < POOLS; i++) input_pool_init(&b->pools[i], wake_shard);
    client_budgets_set_watermark(b, settings->memory_limit);
    for (unsigned i = 0; i < settings->shard_count; i++) {
        b->shards[i].objects = (struct object_budget){.totals = &b->totals, .measure = measure};
        list_init(&b->shards[i].active);
        input_turns_init(&b->shards[i].turns, &input_ops);
        b->shards[i].turns.share_bytes = turns_share_bytes(b);
    }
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
    input_pool_set_limit(&b->pools[POOL_MEDIUM], memory_budget_bytes(watermark, MEMORY_INPUT, 2));
    input_pool_set_limit(&b->pools[POOL_LARGE], memory_budget_bytes(watermark, MEMORY_INPUT, 2));
    input_pool_set_limit(&b->pools[POOL_SLOW], memory_budget_bytes(watermark, MEMORY_UPLOADS, 1));
}

const struct object_totals *client_budgets_totals(const struct client_budgets *b)
{
    return &b->totals;
}

struct memory_totals *client_budgets_memory(struct client_budgets *b)
{
    return &b->memory;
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

static void log_refusal(void *broker, const struct principal *p, enum object_kind kind, struct slice owner, uint64_t bytes)
{
    broker_note(broker, 1,
                "node objects_limited kind=%s owner=%.*s bytes=%llu peer=\"%s\" action=\"memory is short, so this user's "
                "new objects are refused; close or delete the unused ones, which warrenctl memory_top shows\"",
                object_kind_name(kind), SLICE_ARG(owner), (unsigned long long)bytes, p->peer);
}

struct object_budget *shard_object_budget(struct shard *s)
{
    struct object_budget *objects = &clients_of(s)->objects;
    objects->memory = memory_account_of(shard_broker(s));
    objects->now_ms = &shard_broker(s)->now_ms;
    objects->log_refusal = log_refusal;
    objects->log_arg = shard_broker(s);
    return objects;
}

uint64_t shard_unsaved_bytes(struct shard *s, uint32_t group)
{
    return log_group_bytes(engine_log(s->engine), group);
}

unsigned shard_connections_over_allowance(struct shard *s)
{
    return clients_of(s)->over_allowance;
}

/* --- Unread replies --- */

static void charge_replies(struct client_memory *m, uint64_t bytes)
{
    struct broker *broker = shard_broker(m->shard);
    struct memory_account *account = memory_account_of(broker);
    memory_account_charge(account, USE_REPLIES, account->held_bytes[USE_REPLIES] + bytes - m->reply_bytes);
    m->reply_bytes = bytes;
    bool has_many = bytes > account->owner_min_bytes &&
                    bytes >= memory_account_allowance(account, USE_REPLIES, shard_now_ms(m->shard));
    clients_of(m->shard)->over_allowance += (unsigned)has_many - (unsigned)m->has_many_replies;
    m->has_many_replies = has_many;
    if (!has_many || m->has_logged_replies) return;
    struct session_info info;
    session_info(m->session, &info);
    m->has_logged_replies = true;
    broker_note(broker, 1,
                "connection replies_limited peer=\"%s\" user=%.*s bytes=%llu action=\"memory is short, so this "
                "connection is not read until its client reads its replies and returned messages\"",
                info.peer, (int)info.user.size, (const char *)info.user.data, (unsigned long long)bytes);
}

/* Whatever has left is taken for replies, so only a client that does not read can collect many. */
static void count_replies(struct client_memory *m, uint64_t added_bytes)
{
    const struct conn *conn = conn_of(m->session);
    uint64_t size = conn_output_size(conn);
    uint64_t end = conn_output_end(conn);
    uint64_t sent_up_to = u64_max(end - u64_min(end, size), m->replies_from);
    uint64_t bytes = m->reply_bytes - u64_min(m->reply_bytes, sent_up_to - m->replies_from) + added_bytes;
    m->replies_from = sent_up_to;
    charge_replies(m, u64_min(bytes, size - u64_min(size, conn->output_allowance)));
}

void client_memory_note_replies(struct client_memory *m, uint64_t from)
{
    uint64_t end = m->session ? conn_output_end(conn_of(m->session)) : 0;
    if (end > from) count_replies(m, end - from);
}

/* --- Large messages --- */

static struct input_pool *pool_of(const struct client_memory *m, unsigned pool)
{
    return &node_client_budgets(m->shard->node)->pools[pool];
}

static unsigned current_pool(const struct reservation *r)
{
    if (r->claims[POOL_SLOW].wanted_bytes) return POOL_SLOW;
    return r->claims[POOL_LARGE].wanted_bytes ? POOL_LARGE : POOL_MEDIUM;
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

static size_t unreserved_bytes(const struct client_memory *m)
{
    return m->input.needs_reservation ? INPUT_FIRST_BYTES : UNRESERVED_BYTES;
}

static bool needs_reservation(const struct client_memory *m)
{
    return conn_of(m->session)->expected_bytes > unreserved_bytes(m);
}

/* In a jam, the crowd's next message must not take the reservation before this one is committed. */
static bool is_held_back(const struct client_memory *m)
{
    return (m->input.needs_reservation || broker_connection_congested(m->broker)) &&
           broker_connection_uncommitted_bytes(m->broker) > unreserved_bytes(m);
}

/* An alarm also closes the window of an AMQP 1.0 client. A client that does not read is its own obstacle. */
static bool is_obstructed(const struct client_memory *m)
{
    const struct conn *conn = conn_of(m->session);
    return waits(m->reservation) || m->shard->alarm_reason || broker_connection_congested(m->broker) ||
           is_held_back(m) || engine_is_congested(m->shard->engine) || (conn->has_work && !conn_output_is_full(conn));
}

/* Returns what has arrived, rounded up to whole reads. */
static uint64_t slow_claim_bytes(const struct conn *conn)
{
    return (conn_unfinished_bytes(conn) / UNRESERVED_BYTES + 1) * UNRESERVED_BYTES;
}

static void make_way_if_slow(struct client_memory *m)
{
    struct conn *conn = conn_of(m->session);
    struct reservation *r = m->reservation;
    if (current_pool(r) == POOL_SLOW || !r->slow_at_ms || shard_now_ms(m->shard) < r->slow_at_ms) return;
    if (conn->phase != CONN_RUNNING || conn->has_finished_message || !holds_up_others(m) || is_obstructed(m)) return;
    if (!input_pool_try_claim(pool_of(m, POOL_SLOW), &r->claims[POOL_SLOW], slow_claim_bytes(conn))) return;
    conn_trim_input(conn);
    for (unsigned i = 0; i < POOL_SLOW; i++) input_pool_release(pool_of(m, i), &r->claims[i]);
}

static void release(struct client_memory *m)
{
    for (unsigned i = 0; m->reservation && i < POOLS; i++)
        input_pool_release(pool_of(m, i), &m->reservation->claims[i]);
    mem_free(m->reservation);
    m->reservation = NULL;
    m->input.needs_reservation = false;
}

static bool reserve(struct client_memory *m, uint64_t bytes)
{
    if (!m->reservation) {
        m->reservation = mem_zalloc(sizeof *m->reservation);
        for (unsigned i = 0; i < POOLS; i++)
            m->reservation->claims[i] =
                (struct input_claim){.wake_arg = m->shard, .is_proven = m->has_sent_large || i == POOL_SLOW};
        client_memory_note_input(m, 0);
    }
    struct reservation *r = m->reservation;
    struct conn *conn = conn_of(m->session);
    if (waits(r)) return false;
    make_way_if_slow(m);
    unsigned pool = current_pool(r);
    if (pool == POOL_SLOW) {
        bytes = slow_claim_bytes(conn);
        if (bytes > r->claims[pool].wanted_bytes) conn_trim_input(conn); /* A huge page takes more than has arrived. */
    } else if (bytes > MEDIUM_BYTES_MAX) pool = POOL_LARGE;
    if (bytes > r->claims[pool].wanted_bytes && !input_pool_claim(pool_of(m, pool), &r->claims[pool], bytes)) {
        r->has_waited = true;
        r->slow_at_ms = 0;
        conn_trim_input(conn);
        return false;
    }
    if (!r->slow_at_ms) r->slow_at_ms = shard_now_ms(m->shard) + SLOW_MS;
    if (pool == POOL_LARGE) input_pool_release(pool_of(m, POOL_MEDIUM), &r->claims[POOL_MEDIUM]);
    return true;
}

/* Returns false while the whole message is still in the input, or is more than flow control allows. */
static bool finish(struct client_memory *m)
{
    struct conn *conn = conn_of(m->session);
    const struct reservation *r = m->reservation;
    if (is_held_back(m) || (!conn->expected_bytes && fifo_rest(&conn->input).size > UNRESERVED_BYTES)) return false;
    if (r->has_waited || current_pool(r) != POOL_MEDIUM || m->input.needs_reservation) {
        conn_trim_input(conn);
        ports_trim_connection(m->broker);
    }
    release(m);
    m->has_sent_large = true;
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
    uint64_t max = u64_max(object_message_bytes_max(totals), atomic_load(&totals->watermark));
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
    if (m->reservation && conn->has_finished_message && !holds_other_parts(m) && !finish(m))
        return !m->input.needs_reservation; /* A connection that is not read is checked again in every turn. */
    conn->has_finished_message = false;
    return !needs_reservation(m) || conn->hung_up || reserve(m, conn->expected_bytes) || blocks_itself(conn);
}

/* The input of such a connection is discarded. */
static bool is_leaving(const struct conn *conn)
{
    return conn->phase > CONN_RUNNING || conn->skims || (conn->hung_up && conn->alarm);
}

bool client_memory_may_read(struct client_memory *m)
{
    const struct conn *conn = conn_of(m->session);
    if (!conn) return true;
    if (m->input.state != INPUT_READS && is_leaving(conn)) input_client_end_wait(&m->input);
    if (!m->reservation && !needs_reservation(m)) m->input.needs_reservation = false;
    else if (!update_reservation(m)) return false;
    if (m->reply_bytes) count_replies(m, 0);
    if (m->has_many_replies && !conn->hung_up && !is_leaving(conn)) return false;
    /* The socket would collect what follows a frame that waits. */
    return !conn->has_work || !conn->left_with_caller || conn->hung_up || is_leaving(conn) || !m->input.turns ||
           !input_turns_apply(m->input.turns);
}

size_t client_memory_read_size(struct client_memory *m, struct shard *s, size_t max)
{
    const struct conn *conn = conn_of(m->session);
    if (!conn || conn->phase == CONN_LOGIN) return input_turns_apply(&clients_of(s)->turns) ? INPUT_ASSURED_BYTES : max;
    if (!is_leaving(conn) && (!m->reservation || m->input.granted_bytes))
        return input_client_read_size(&m->input, max, blocks_itself(conn), shard_now_ms(s));
    input_client_end_wait(&m->input);
    return max;
}

bool client_memory_turn(struct shard *s)
{
    struct input_turns *turns = &clients_of(s)->turns;
    input_turns_serve(turns, shard_now_ms(s));
    return turns->waiter_count > 0;
}

static void close_if_stalled(struct client_memory *m)
{
    const struct conn *conn = conn_of(m->session);
    struct reservation *r = m->reservation;
    /* A smaller message has its reservation only because it is slow. */
    uint64_t least_bytes = conn->expected_bytes > UNRESERVED_BYTES ? STALL_BYTES : 1;
    if (is_obstructed(m) || r->received_bytes >= least_bytes) r->received_bytes = r->stalled_s = 0;
    else r->stalled_s++;
    if (r->stalled_s >= STALL_S && conn->phase <= CONN_RUNNING && conn->principal->account && holds_up_others(m))
        connection_close_for_memory(m, REFUSED_BY_SITE,
                                    "a large message has stopped arriving, and other publishers wait for its memory; "
                                    "reconnect and publish it again");
}

/* --- A connection --- */

void client_memory_open(struct client_memory *m, struct shard *s, struct session *session,
                        struct broker_connection *broker, bool interleaves)
{
    *m = (struct client_memory){.shard = s, .session = session, .broker = broker, .interleaves = interleaves};
    m->account = (struct object_account){.budget = shard_object_budget(s), .session = session};
    list_init(&m->active_link);
    input_client_open(&m->input, &clients_of(s)->turns);
    conn_of(session)->principal->account = &m->account;
}

void client_memory_exempt_objects(struct client_memory *m)
{
    conn_of(m->session)->principal->account = NULL;
    input_client_close(&m->input);
}

void client_memory_close(struct client_memory *m)
{
    if (!m->session) return;
    release(m);
    if (m->reply_bytes) charge_replies(m, 0);
    input_client_close(&m->input);
    object_account_close(&m->account);
    list_remove(&m->active_link);
    m->session = NULL;
}

void client_memory_note_input(struct client_memory *m, size_t bytes)
{
    if (m->session) input_client_note(&m->input, bytes, shard_now_ms(m->shard));
    if (m->reservation) m->reservation->received_bytes += bytes;
    if (m->session && list_empty(&m->active_link)) list_append(&clients_of(m->shard)->active, &m->active_link);
}

static void follow_cluster_size(struct shard *s)
{
    uint8_t nodes[64];
    uint32_t members = shard_members(s, nodes), replicas = s->settings->placement.replicas;
    uint32_t bytes = replicas && replicas < members ? OBJECT_REPLICA_BYTES * replicas / members : OBJECT_REPLICA_BYTES;
    atomic_store(&node_client_budgets(s->node)->totals.queue_bytes, bytes);
}

/* Unsaved messages take no more than is free, so they move to disk before a client has to wait. */
static void divide_spare_memory(struct shard *s)
{
    clients_of(s)->turns.share_bytes = turns_share_bytes(node_client_budgets(s->node));
    engine_set_unsaved_watermark(s->engine, spare_bytes(node_client_budgets(s->node)),
                                 memory_account_free_bytes(memory_account_of(shard_broker(s)), shard_now_ms(s)));
}

/* The bytes count twice, because a crowd fills its buffers much faster than checkpoints free memory. */
void client_memory_follow_sockets(struct shard *s, uint64_t bytes)
{
    struct client_budgets *b = node_client_budgets(s->node);
    uint64_t share = memory_budget_bytes(atomic_load(&b->totals.watermark), MEMORY_SOCKETS, 1);
    atomic_store(&b->socket_bytes, 2 * (bytes - u64_min(bytes, 2 * share)));
    divide_spare_memory(s);
}

void client_memory_second(struct shard *s)
{
    struct client_budgets *b = node_client_budgets(s->node);
    struct memory_account *account = memory_account_of(shard_broker(s));
    account->resident_bytes = process_resident_bytes;
    memory_account_join(account, &b->memory);
    memory_account_set_watermark(account, atomic_load(&b->totals.watermark));
    struct input_turns *turns = &clients_of(s)->turns;
    divide_spare_memory(s);
    turns->is_memory_short = input_turns_apply(turns) && memory_account_is_short(account, shard_now_ms(s));
    turns->is_closed = turns->is_memory_short && (s->alarm_reason || uncommitted_exceeds_budget(shard_broker(s)));
    if (s->id == 0) follow_cluster_size(s);
    LIST_FOR_SAFE(&clients_of(s)->active, link) {
        struct client_memory *m = LIST_ITEM(link, struct client_memory, active_link);
        if (conn_of(m->session)->principal->account) object_account_measure(&m->account);
        if (m->reservation) make_way_if_slow(m);
        if (m->reservation) close_if_stalled(m);
        else if (!conn_of(m->session)->has_work) list_remove(&m->active_link);
    }
}
