#include "node/runtime/shard/client_memory.h"

#include "base/u64.h"
#include "node/protocols/common/connection/conn.h"
#include "node/protocols/stream/listing.h"
#include "node/queue/port/fanout.h"
#include "node/queue/port/quota.h"
#include "node/queue/port/unacked_budget.h"
#include "node/queue/port/unread_files.h"
#include "node/runtime/shard/shard_internal.h"
#include "node/runtime/shard/shed.h"
#include "replication/log/log.h"
#include "router/vhost_quota.h"

enum {
    WATERMARK_MIN = 64 << 20,
    STEP_BYTES_MIN = 4 << 10,     /* So much is a part of what any connection costs. */
    STEPS_DIVISOR = 8,            /* One step of each active connection takes this part of the room. */
    MESSAGE_COPIES = 2,           /* A message is copied once on its way to the WAL. */
    KEPT_BYTES_MAX = 2 << 20,     /* The buffers of a larger message are freed with its claim. */
};

struct client_budgets {
    struct object_totals totals;
    struct memory_totals memory;
    struct unread_totals unread;
    uint64_t configured_watermark;
    struct shed shed;
    struct shard_clients {
        struct object_budget objects;
        struct shed_watch shed;
        struct list active; /* They have a claim, or have sent something in this second. */
        unsigned active_count, last_active_count;
        uint64_t room_bytes;
        size_t step_bytes;
        unsigned over_allowance; /* connections with `has_many_replies` */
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

struct client_budgets *client_budgets_create(const struct node_settings *settings)
{
    struct client_budgets *b = mem_zalloc(sizeof *b + settings->shard_count * sizeof b->shards[0]);
    b->totals.shard_count = settings->shard_count;
    b->totals.resident_bytes = process_resident_bytes;
    b->totals.message_bytes_max = settings->memory_total ? settings->memory_total : UINT64_MAX;
    atomic_init(&b->totals.queue_bytes, OBJECT_REPLICA_BYTES);
    b->configured_watermark = settings->memory_limit;
    client_budgets_set_watermark(b, settings->memory_limit);
    for (unsigned i = 0; i < settings->shard_count; i++) {
        b->shards[i].objects = (struct object_budget){.totals = &b->totals, .measure = measure};
        list_init(&b->shards[i].active);
        b->shards[i].shed.shed = &b->shed;
        list_init(&b->shards[i].shed.clients);
        b->shards[i].room_bytes = MEMORY_UNLIMITED;
        b->shards[i].step_bytes = NET_READ_SIZE;
    }
    return b;
}

void client_budgets_destroy(struct client_budgets *b)
{
    mem_free(b);
}

/* Operators lower the watermark to block publishers, and consumers must still be able to connect then. */
void client_budgets_set_watermark(struct client_budgets *b, uint64_t watermark)
{
    if (!b->configured_watermark || (watermark && watermark < b->configured_watermark))
        watermark = b->configured_watermark;
    if (watermark && watermark < WATERMARK_MIN) watermark = WATERMARK_MIN;
    atomic_store(&b->totals.watermark, watermark);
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

unsigned client_budgets_waiting(const struct client_budgets *b, enum memory_use use)
{
    return atomic_load(&b->memory.waiters[use]) + (use == USE_INPUT ? atomic_load(&b->memory.waiters[USE_UPLOADS]) : 0);
}

uint64_t client_budgets_closed(const struct client_budgets *b)
{
    return atomic_load(&b->shed.closed_count);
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

static bool is_vhost_full(void *broker, struct slice vhost)
{
    return quota_holds_for_memory(broker, vhost);
}

struct object_budget *shard_object_budget(struct shard *s)
{
    struct object_budget *objects = &clients_of(s)->objects;
    objects->memory = memory_account_of(shard_broker(s));
    objects->now_ms = &shard_broker(s)->now_ms;
    objects->is_vhost_full = is_vhost_full;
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

static struct memory_account *account_of(const struct client_memory *m)
{
    return memory_account_of(shard_broker(m->shard));
}

static void charge_replies(struct client_memory *m, uint64_t bytes)
{
    struct memory_account *account = account_of(m);
    memory_account_add(account, USE_REPLIES, (int64_t)(bytes - m->reply_bytes));
    m->reply_bytes = bytes;
    bool has_many = bytes > account->owner_min_bytes &&
                    bytes >= memory_account_allowance(account, USE_REPLIES, shard_now_ms(m->shard));
    m->clients->over_allowance += (unsigned)has_many - (unsigned)m->has_many_replies;
    m->has_many_replies = has_many;
    if (!has_many || m->has_logged_replies) return;
    struct session_info info;
    session_info(m->session, &info);
    m->has_logged_replies = true;
    broker_note(shard_broker(m->shard), 1,
                "connection replies_limited peer=\"%s\" user=%.*s bytes=%llu action=\"memory is short, so this "
                "connection is not read until its client reads its replies and returned messages\"",
                info.peer, SLICE_ARG(info.user), (unsigned long long)bytes);
}

/* Whatever has left is taken for replies, so only a client that does not read can collect many. */
static void count_replies(struct client_memory *m, uint64_t added_bytes)
{
    struct conn *conn = conn_of(m->session);
    added_bytes = u64_max(added_bytes, conn->late_reply_bytes);
    conn->late_reply_bytes = 0;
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

/* --- Input --- */

static bool is_link(const struct client_memory *m)
{
    return !conn_of(m->session)->principal->account;
}

static size_t step_bytes(const struct client_memory *m)
{
    return is_link(m) ? NET_READ_SIZE : m->clients->step_bytes;
}

/* The step follows each connection that becomes active, so a crowd that begins at once cannot outrun the measurements. */
static void divide_room(struct shard_clients *clients)
{
    uint64_t count = u64_max(u64_max(clients->active_count, clients->last_active_count), 1);
    clients->step_bytes = u64_min(u64_max(clients->room_bytes / STEPS_DIVISOR / count, STEP_BYTES_MIN), NET_READ_SIZE);
}

static size_t buffered_bytes(const struct conn *conn)
{
    return conn->left_with_caller + fifo_rest(&conn->input).size;
}

/* Returns the size of the messages or the frame that the session waits for, as far as it is known. */
static size_t arriving_bytes(const struct conn *conn)
{
    return conn->has_work ? conn->expected_bytes : u64_max(conn->expected_bytes, buffered_bytes(conn));
}

static bool has_claim(const struct client_memory *m)
{
    return m->claim.bytes || m->claim.wanted_bytes;
}

static bool is_upload(const struct client_memory *m)
{
    return m->claim.use == USE_UPLOADS;
}

/* The input of such a connection is discarded. */
static bool is_leaving(const struct conn *conn)
{
    return conn->phase > CONN_RUNNING || conn->skims || (conn->hung_up && conn->alarm);
}

static void end_wait_notice(struct client_memory *m)
{
    if (!conn_of(m->session)->waits_for_memory) return;
    conn_note_memory_wait(conn_of(m->session), false);
    connection_touch(m);
}

static void report_wait(struct client_memory *m)
{
    struct conn *conn = conn_of(m->session);
    struct session_info info;
    if (!m->claim.wanted_bytes || conn->waits_for_memory || shard_now_ms(m->shard) < m->claim.since_ms + CONN_MEMORY_NOTICE_MS) return;
    conn_note_memory_wait(conn, true);
    connection_touch(m);
    if (m->has_logged_wait) return;
    m->has_logged_wait = true;
    session_info(m->session, &info);
    broker_note(shard_broker(m->shard), 1,
                "connection memory_wait peer=\"%s\" user=%.*s bytes=%llu action=\"this connection is not read until there "
                "is memory for its message; warrenctl memory_top shows who holds it\"",
                info.peer, SLICE_ARG(info.user), (unsigned long long)arriving_bytes(conn));
}

static void release(struct client_memory *m)
{
    if (is_upload(m) || m->claim.bytes / MESSAGE_COPIES > KEPT_BYTES_MAX || step_bytes(m) < NET_READ_SIZE) {
        conn_trim_input(conn_of(m->session));
        ports_trim_connection(m->broker);
    }
    memory_claim_release(account_of(m), &m->claim);
}

/* Returns true while other channels have large parts, or a complete message is still in the input or beyond flow control. */
static bool holds_message(const struct client_memory *m)
{
    const struct conn *conn = conn_of(m->session);
    if (m->interleaves && conn->expected_bytes > KEPT_BYTES_MAX && conn_unfinished_bytes(conn) > KEPT_BYTES_MAX) return true;
    if (!conn->expected_bytes && conn->has_work && buffered_bytes(conn) > step_bytes(m)) return true;
    return broker_connection_congested(m->broker) && admission_resident_bytes(m->broker) > step_bytes(m);
}

static void note_complete(struct client_memory *m)
{
    if (is_upload(m)) conn_trim_input(conn_of(m->session));
    memory_claim_note_resident(account_of(m), &m->claim, m->claim.bytes / (is_upload(m) ? 1 : MESSAGE_COPIES));
}

/* Bounds what one connection can hold as the overdraft. */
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

/* Such a session stops at its next frame, which it needs to see in order to send connection.blocked. */
static bool blocks_itself(const struct conn *conn)
{
    return conn->alarm && conn_protocol_of(conn)->reads_in_place && !conn->gathers && !conn->blocked;
}

static bool is_being_read(const struct client_memory *m)
{
    return m->claim.bytes && !m->claim.wanted_bytes && !conn_of(m->session)->has_finished_message;
}

/* An upload doubles its claim whenever it has used that up, but not beyond an announced size. It needs no memory for a copy,
 * because its input is freed as soon as it is complete. */
static uint64_t needed_bytes(const struct client_memory *m, size_t message_bytes)
{
    if (!is_upload(m)) return (uint64_t)MESSAGE_COPIES * message_bytes;
    uint64_t arrived = conn_unfinished_bytes(conn_of(m->session));
    if (m->claim.bytes > arrived) return m->claim.bytes;
    uint64_t doubled = arrived + u64_max(arrived, step_bytes(m));
    return message_bytes > arrived ? u64_min(doubled, message_bytes) : doubled;
}

/* Returns false while the connection waits for memory. */
static bool update_claim(struct client_memory *m)
{
    struct conn *conn = conn_of(m->session);
    struct refusal refusal;
    if (conn->phase <= CONN_RUNNING && check_size(m, &refusal) != RULE_DONE)
        connection_close_for_memory(m, refusal.code, refusal_reason(&refusal));
    /* A storage quota can block its vhost for days, and must not hold up the others. */
    if (is_leaving(conn) || (conn->blocked && conn->alarm && vhost_quota_is_reason(conn->alarm))) {
        if (m->claim.bytes) conn_trim_input(conn);
        memory_claim_release(account_of(m), &m->claim);
        return true;
    }
    size_t bytes = arriving_bytes(conn);
    bool is_large = bytes > step_bytes(m);
    if (has_claim(m) && (conn->has_finished_message || !is_large)) {
        if (!m->claim.bytes || !holds_message(m)) release(m);
        else if (!is_large) note_complete(m);
    }
    if (!m->claim.bytes) conn->has_finished_message = false;
    if (!is_large || conn->hung_up || m->is_broken) return true;
    if (m->claim.wanted_bytes) return blocks_itself(conn);
    if (conn->has_finished_message && broker_connection_congested(m->broker)) return true; /* Flow control stops it. */
    client_memory_note_input(m, 0);
    if (!m->claim.bytes) {
        m->claim = (struct memory_claim){.use = USE_INPUT};
        m->was_being_read = false;
    }
    memory_claim_note_resident(account_of(m), &m->claim, conn_unfinished_bytes(conn));
    bool is_granted = memory_claim_request(account_of(m), &m->claim, needed_bytes(m, bytes), shard_now_ms(m->shard));
    memory_claim_note_resident(account_of(m), &m->claim, conn_unfinished_bytes(conn));
    if (!is_granted) conn_trim_input(conn);
    return is_granted || blocks_itself(conn);
}

bool client_memory_may_read(struct client_memory *m)
{
    const struct conn *conn = conn_of(m->session);
    if (!conn) return true;
    size_t step = step_bytes(m);
    if (has_claim(m) || arriving_bytes(conn) > step) {
        bool has_memory = update_claim(m);
        if (!m->claim.wanted_bytes) end_wait_notice(m);
        if (!has_memory) return false;
    }
    if (m->reply_bytes || conn->late_reply_bytes) count_replies(m, 0);
    /* The socket would collect what follows a frame that waits. */
    bool is_full = conn->has_work && conn->left_with_caller >= step && step < NET_READ_SIZE;
    return (!m->has_many_replies && !is_full) || conn->hung_up || is_leaving(conn);
}

size_t client_memory_read_size(struct client_memory *m, struct shard *s, size_t max)
{
    if (!m->session) return u64_min(clients_of(s)->step_bytes, max);
    if (m->clients->step_bytes >= max || m->is_broken || is_leaving(conn_of(m->session))) return max;
    return u64_min(u64_max(step_bytes(m), m->claim.bytes / MESSAGE_COPIES), max);
}

/* --- A connection --- */

void client_memory_open(struct client_memory *m, struct shard *s, struct session *session,
                        struct broker_connection *broker, bool interleaves)
{
    *m = (struct client_memory){
        .shard = s, .session = session, .broker = broker, .clients = clients_of(s), .interleaves = interleaves};
    m->account = (struct object_account){.budget = shard_object_budget(s), .session = session};
    list_init(&m->active_link);
    list_append(&m->clients->shed.clients, &m->link);
    conn_of(session)->principal->account = &m->account;
}

void client_memory_exempt_objects(struct client_memory *m)
{
    conn_of(m->session)->principal->account = NULL;
}

static void deactivate(struct client_memory *m)
{
    m->clients->active_count -= !list_empty(&m->active_link);
    list_remove(&m->active_link);
}

void client_memory_close(struct client_memory *m)
{
    if (!m->session) return;
    memory_claim_release(account_of(m), &m->claim);
    if (m->reply_bytes) charge_replies(m, 0);
    shed_forget(&m->clients->shed, m);
    object_account_close(&m->account);
    deactivate(m);
    m->session = NULL;
}

void client_memory_note_input(struct client_memory *m, size_t bytes)
{
    m->received_bytes += bytes;
    if (!m->session || !list_empty(&m->active_link)) return;
    list_append(&m->clients->active, &m->active_link);
    m->clients->active_count++;
    divide_room(m->clients);
}

/* --- The shard --- */

static void follow_cluster_size(struct shard *s)
{
    uint8_t nodes[64];
    uint32_t members = shard_members(s, nodes), replicas = s->settings->placement.replicas;
    uint32_t bytes = replicas && replicas < members ? OBJECT_REPLICA_BYTES * replicas / members : OBJECT_REPLICA_BYTES;
    atomic_store(&node_client_budgets(s->node)->totals.queue_bytes, bytes);
}

/* Unsaved messages take no more than is free, so they move to disk before a client has to wait. */
void client_memory_follow_free(struct shard *s)
{
    struct memory_account *account = memory_account_of(shard_broker(s));
    clients_of(s)->room_bytes = memory_claims_room_bytes(account, shard_now_ms(s));
    divide_room(clients_of(s));
    engine_fit_caches(s->engine, memory_account_free_bytes(account, shard_now_ms(s)));
}

/* A message that two reviews in a row find being read is slow, and becomes an upload. It must not keep memory that it does
 * not use yet, nor the part of the reserve that fast ones need. Those that get this memory are reviewed next. */
static void review_claims(struct shard *s)
{
    struct memory_account *account = memory_account_of(shard_broker(s));
    LIST_FOR(&clients_of(s)->active, link) {
        struct client_memory *m = LIST_ITEM(link, struct client_memory, active_link);
        if (m->was_being_read && is_being_read(m) && !is_upload(m))
            memory_claim_change_use(account, &m->claim, USE_UPLOADS, shard_now_ms(s));
    }
    memory_claims_serve(account, shard_now_ms(s));
    LIST_FOR(&clients_of(s)->active, link) {
        struct client_memory *m = LIST_ITEM(link, struct client_memory, active_link);
        m->was_being_read = is_being_read(m);
    }
}

void client_memory_second(struct shard *s)
{
    struct client_budgets *b = node_client_budgets(s->node);
    struct shard_clients *clients = clients_of(s);
    struct memory_account *account = memory_account_of(shard_broker(s));
    account->resident_bytes = process_resident_bytes;
    memory_account_join(account, &b->memory);
    memory_account_set_watermark(account, atomic_load(&b->totals.watermark));
    clients->last_active_count = clients->active_count;
    review_claims(s);
    LIST_FOR_SAFE(&clients->active, link) {
        struct client_memory *m = LIST_ITEM(link, struct client_memory, active_link);
        if (!is_link(m)) object_account_measure(&m->account);
        report_wait(m);
        if (!has_claim(m) && !conn_of(m->session)->has_work) deactivate(m);
    }
    client_memory_follow_free(s);
    if (s->id == 0) follow_cluster_size(s);
    shed_second(&clients->shed, s);
}
