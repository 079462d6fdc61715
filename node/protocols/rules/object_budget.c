#include "node/protocols/rules/object_budget.h"

#include "base/mem.h"
#include "base/u64.h"
#include "node/access/auth/auth.h"
#include "router/creator.h"

enum {
    SUSPECT_BYTES = 256 << 10, /* A connection or an application that holds less is not taken for a leak. */
    MEASURE_BYTES_MIN = 32 << 10,
    MESSAGE_DIVISOR = 3,               /* A message of this part of the memory fits under any watermark. */
    LOG_AGAIN_MS = 10000,
    SHOWN_NAME_MAX = 48,
};

/* What a user or an application holds on one shard. */
struct object_holder {
    uint64_t bytes;
    size_t key_size;
    uint8_t key[];
};

struct demand {
    enum object_kind kind;
    struct slice user;
    uint64_t user_bytes;
    uint64_t own_bytes; /* Of the connection or, for a new connection, of its application. */
};

static const struct {
    const char *name;
    uint16_t code;
    uint32_t bytes;
} kinds[OBJECT_KINDS] = {
    [OBJECT_CONNECTION] = {"connection", REFUSED_NOT_ALLOWED, OBJECT_CONNECTION_BYTES},
    [OBJECT_CHANNEL] = {"channel", REFUSED_NOT_ALLOWED, OBJECT_CHANNEL_BYTES + OBJECT_PORT_BYTES},
    [OBJECT_CONSUMER] = {"consumer", REFUSED_PRECONDITION, OBJECT_CONSUMER_BYTES},
    [OBJECT_PUBLISHER] = {"publisher", REFUSED_PRECONDITION, OBJECT_LINK_BYTES},
    [OBJECT_TRANSACTION] = {"transaction", REFUSED_PRECONDITION, 0},
    [OBJECT_QUEUE] = {"queue", REFUSED_PRECONDITION, 0},
    [OBJECT_EXCHANGE] = {"exchange", REFUSED_PRECONDITION, 0},
    [OBJECT_BINDING] = {"binding", REFUSED_PRECONDITION, 0},
};

const char *object_kind_name(enum object_kind kind)
{
    return kinds[kind].name;
}

bool object_memory_is_short(const struct object_totals *totals)
{
    uint64_t watermark = atomic_load(&totals->watermark);
    return watermark && totals->resident_bytes() + memory_reserve_bytes(watermark) >= watermark;
}

uint64_t object_definition_bytes(const struct object_totals *totals, struct footprint footprint)
{
    return footprint.bytes * totals->shard_count + footprint.queues * atomic_load(&totals->queue_bytes);
}

/* --- The decision --- */

static bool is_definition(enum object_kind kind)
{
    return kind >= OBJECT_QUEUE;
}

static bool fits(const struct principal *p, const struct demand *d)
{
    const struct object_budget *b = p->account->budget;
    if (!b->memory) return true;
    uint64_t clients = atomic_load(&b->totals->client_bytes);
    uint64_t definitions = object_definition_bytes(b->totals, footprint_total(access_topology(p)));
    struct memory_objects objects = {.all_bytes = clients + definitions,
                                     .kind_bytes = is_definition(d->kind) ? definitions : clients,
                                     .is_small_client = d->own_bytes < SUSPECT_BYTES};
    if (d->user_bytes < memory_account_object_allowance(b->memory, objects, *b->now_ms)) return true;
    return objects.is_small_client && d->user_bytes < b->memory->owner_min_bytes && access_tags(p) & AUTH_TAG_ADMINISTRATOR;
}

static void report_refusal(const struct principal *p, const struct demand *d)
{
    struct object_budget *b = p->account->budget;
    atomic_fetch_add(&b->totals->refusals[d->kind], 1);
    if (*b->now_ms >= b->log_at_ms) {
        b->log_at_ms = *b->now_ms + LOG_AGAIN_MS;
        b->log_refusal(b->log_arg, p, d->kind, d->user, d->user_bytes);
    }
}

static enum rule_result refuse(const struct principal *p, const struct demand *d, struct refusal *refusal)
{
    report_refusal(p, d);
    return rule_refuse(refusal, kinds[d->kind].code,
                       "no memory for another %s: too many %s of user '%.*s' (%llu KiB); %s unused ones, or raise "
                       "vm_memory_high_watermark",
                       kinds[d->kind].name,
                       is_definition(d->kind) ? "queues, exchanges and bindings"
                                              : "connections, channels and consumers",
                       (int)u64_min(d->user.size, SHOWN_NAME_MAX), d->user.size ? (const char *)d->user.data : "",
                       (unsigned long long)(d->user_bytes >> 10), is_definition(d->kind) ? "delete" : "close");
}

static bool is_exempt(const struct principal *p)
{
    return !p->account || p->kind != PRINCIPAL_CLIENT || p->is_admitted;
}

/* --- Connections, channels and consumers --- */

static struct object_holder *holder_charge(struct object_budget *b, struct slice key, uint64_t bytes)
{
    struct object_holder *holder = map_str_get(&b->holders, key);
    if (!holder) {
        if (!b->holders.count) map_str_guard(&b->holders);
        holder = mem_zalloc(sizeof *holder + key.size);
        holder->key_size = key.size;
        memcpy(holder->key, key.data, key.size);
        map_str_set(&b->holders, slice_of(holder->key, key.size), holder);
    }
    holder->bytes += bytes;
    return holder;
}

static void holder_refund(struct object_budget *b, struct object_holder *holder, uint64_t bytes)
{
    CHECK(holder->bytes >= bytes);
    holder->bytes -= bytes;
    if (!holder->bytes) mem_free(map_str_remove(&b->holders, slice_of(holder->key, holder->key_size)));
    if (!b->holders.count) map_str_close(&b->holders);
}

/* An application is a user, a host and a connection name without its digits, because libraries number their connections. */
static void open_account(const struct principal *p)
{
    struct object_account *a = p->account;
    struct session_info info;
    struct buf key = {0};
    session_info(a->session, &info);
    a->connection_bytes = OBJECT_CONNECTION_BYTES + info.client_properties.size + (p->tls ? OBJECT_TLS_BYTES : 0);
    buf_put_counted(&key, access_user(p));
    a->user = holder_charge(a->budget, buf_slice(&key), a->connection_bytes);
    buf_put_counted(&key, access_host_of(p->peer));
    for (size_t i = 0; i < info.connection_name.size && i < TOPOLOGY_NAME_MAX; i++)
        if (info.connection_name.data[i] < '0' || info.connection_name.data[i] > '9')
            buf_put_u8(&key, info.connection_name.data[i]);
    a->application = holder_charge(a->budget, buf_slice(&key), a->connection_bytes);
    atomic_fetch_add(&a->budget->totals->client_bytes, a->connection_bytes);
    buf_close(&key);
}

static void set_channel_bytes(struct object_account *a, uint64_t bytes)
{
    uint64_t difference = bytes - a->channel_bytes; /* It wraps around if they shrink. */
    if (!difference) return;
    a->channel_bytes = bytes;
    a->user->bytes += difference;
    atomic_fetch_add(&a->budget->totals->client_bytes, difference);
}

void object_account_measure(struct object_account *a)
{
    if (a->user) set_channel_bytes(a, a->budget->measure(a->session));
    a->unmeasured_bytes = 0;
}

void object_account_close(struct object_account *a)
{
    if (!a->user) return;
    set_channel_bytes(a, 0);
    holder_refund(a->budget, a->user, a->connection_bytes);
    holder_refund(a->budget, a->application, a->connection_bytes);
    atomic_fetch_sub(&a->budget->totals->client_bytes, a->connection_bytes);
    *a = (struct object_account){.budget = a->budget, .session = a->session, .transaction_bytes = a->transaction_bytes};
}

/* Connections go to the shards in turn, so one shard's sums stand for the others. */
static struct demand client_demand(const struct principal *p, enum object_kind kind)
{
    const struct object_account *a = p->account;
    uint64_t shards = a->budget->totals->shard_count;
    uint64_t own =
        kind == OBJECT_CONNECTION ? (a->application->bytes - a->connection_bytes) * shards : a->channel_bytes;
    return (struct demand){kind, access_user(p), a->user->bytes * shards, own};
}

static enum rule_result admit_connection(const struct principal *p, struct refusal *refusal)
{
    if (p->account->user) return RULE_DONE;
    open_account(p);
    struct demand demand = client_demand(p, OBJECT_CONNECTION);
    if (p->is_replacement || fits(p, &demand)) return RULE_DONE;
    object_account_close(p->account);
    return refuse(p, &demand, refusal);
}

enum rule_result object_admit(const struct principal *p, enum object_kind kind, struct refusal *refusal)
{
    struct object_account *a = p->account;
    CHECK(!is_definition(kind));
    if (is_exempt(p) || !a->session) return RULE_DONE;
    if (kind == OBJECT_CONNECTION) return admit_connection(p, refusal);
    if (!a->user) return RULE_DONE; /* The only channel of MQTT and STOMP comes with the connection. */
    /* A measurement walks all channels, so the interval grows with their number. */
    if (a->unmeasured_bytes > MEASURE_BYTES_MIN + a->channel_bytes / 8) object_account_measure(a);
    struct demand demand = client_demand(p, kind);
    if (!fits(p, &demand)) return refuse(p, &demand, refusal);
    a->unmeasured_bytes += kinds[kind].bytes;
    set_channel_bytes(a, a->channel_bytes + kinds[kind].bytes);
    return RULE_DONE;
}

/* --- Transactions --- */

/* A transaction of one message is never refused, however large that is. */
bool object_reserve_transaction(const struct principal *p, uint64_t bytes)
{
    struct object_account *a = p->account;
    const struct object_budget *b = a->budget;
    uint64_t held = a->transaction_bytes;
    if (!b->memory) return true;
    if (held > b->memory->owner_min_bytes && held >= memory_account_allowance(b->memory, USE_TRANSACTIONS, *b->now_ms) &&
        memory_account_is_short(b->memory, *b->now_ms)) {
        report_refusal(p, &(struct demand){OBJECT_TRANSACTION, access_user(p), held, held});
        return false;
    }
    a->transaction_bytes += bytes;
    memory_account_add(b->memory, USE_TRANSACTIONS, (int64_t)bytes);
    return true;
}

void object_account_release_transaction(struct object_account *a, uint64_t bytes)
{
    if (!a->budget->memory) return;
    CHECK(a->transaction_bytes >= bytes);
    a->transaction_bytes -= bytes;
    memory_account_add(a->budget->memory, USE_TRANSACTIONS, -(int64_t)bytes);
}

/* --- Queues, exchanges and bindings --- */

bool object_vhost_is_full(const struct principal *p)
{
    const struct object_budget *b = p->account ? p->account->budget : NULL;
    return b && b->is_vhost_full && b->is_vhost_full(b->log_arg, access_vhost(p)) && memory_account_is_short(b->memory, *b->now_ms);
}

static enum rule_result admit_definition(struct principal *p, enum object_kind kind, struct slice creator,
                                         struct footprint object, struct refusal *refusal)
{
    const struct object_budget *b = p->account->budget;
    const struct object_totals *totals = b->totals;
    uint64_t user_bytes = object_definition_bytes(totals, footprint_of_user(access_topology(p), creator));
    struct demand demand = {kind, creator, user_bytes, p->account->declared_bytes};
    if (!fits(p, &demand)) /* The object may exist already, or others may have been deleted. */
        return access_when_current(p, RULE_DONE) == RULE_WAIT ? RULE_WAIT : refuse(p, &demand, refusal);
    /* A user's estimate knows nothing of the state that has filled the memory. */
    if (object_vhost_is_full(p)) {
        if (access_when_current(p, RULE_DONE) == RULE_WAIT) return RULE_WAIT;
        atomic_fetch_add(&b->totals->refusals[kind], 1);
        return rule_refuse(refusal, kinds[kind].code,
                           "no memory for another %s: the queues of vhost '%.*s' take too much; drain or delete some, or raise "
                           "vm_memory_high_watermark",
                           kinds[kind].name, (int)u64_min(access_vhost(p).size, SHOWN_NAME_MAX), (const char *)access_vhost(p).data);
    }
    p->account->declared_bytes += object_definition_bytes(totals, object);
    return RULE_DONE;
}

enum rule_result object_admit_declaration(struct principal *p, const struct topology_command *declare,
                                          struct refusal *refusal)
{
    if (is_exempt(p)) return RULE_DONE;
    bool is_queue = declare->type == TOPOLOGY_QUEUE_DECLARE;
    struct footprint object =
        (is_queue ? footprint_of_queue : footprint_of_exchange)(declare->name, declare->arguments);
    return admit_definition(p, is_queue ? OBJECT_QUEUE : OBJECT_EXCHANGE, declare->source, object, refusal);
}

enum rule_result object_admit_arguments(struct principal *p, const struct queue_record *queue, struct slice arguments,
                                        struct refusal *refusal)
{
    if (is_exempt(p) || arguments.size <= queue->previous_arguments.size) return RULE_DONE;
    struct slice creator = creator_of_queue(queue);
    uint64_t user_bytes = object_definition_bytes(p->account->budget->totals, footprint_of_user(access_topology(p), creator));
    struct demand demand = {OBJECT_QUEUE, creator, user_bytes, p->account->declared_bytes};
    return fits(p, &demand) ? RULE_DONE : refuse(p, &demand, refusal);
}

static struct slice creator_of_destination(const struct principal *p, const struct binding *b)
{
    if (b->to_exchange) {
        const struct exchange *exchange = topology_exchange(access_topology(p), access_vhost(p), b->destination);
        return exchange ? creator_of_exchange(exchange) : access_user(p);
    }
    const struct queue_record *queue = access_find_queue(p, b->destination);
    return queue ? creator_of_queue(queue) : access_user(p);
}

enum rule_result object_admit_binding(struct principal *p, const struct binding *binding, struct refusal *refusal)
{
    if (is_exempt(p) || footprint_includes_binding(access_topology(p), access_vhost(p), binding)) return RULE_DONE;
    return admit_definition(p, OBJECT_BINDING, creator_of_destination(p, binding), footprint_of_binding(binding),
                            refusal);
}

uint64_t object_message_bytes_max(const struct object_totals *totals)
{
    uint64_t watermark = atomic_load(&totals->watermark);
    uint64_t memory = totals->message_bytes_max;
    return watermark ? u64_min(memory, u64_max(watermark, memory / MESSAGE_DIVISOR)) : memory;
}

enum rule_result object_check_message(const struct principal *p, uint64_t bytes, struct refusal *refusal)
{
    if (!p->account || bytes <= p->account->budget->totals->message_bytes_max / MESSAGE_DIVISOR) return RULE_DONE;
    uint64_t max = object_message_bytes_max(p->account->budget->totals);
    if (bytes <= max) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_PRECONDITION,
                       "message size %llu is larger than %llu, the most that fits into the node's memory; send smaller "
                       "messages, or raise vm_memory_high_watermark",
                       (unsigned long long)bytes, (unsigned long long)max);
}
