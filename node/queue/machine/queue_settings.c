/* The bytes of a queue's settings: docs/internals/formats/command.md. */
#include "base/mem.h"
#include "node/queue/machine/command.h"

enum {
    SETTING_AUTO_DELETE = 1,
    SETTING_SINGLE_ACTIVE = 2,
    SETTING_DEAD_LETTER_EXCHANGE = 4,
    SETTING_DEAD_LETTER_KEY = 8,
    SETTING_DEDUPLICATES = 16,
    SETTING_DISCONNECTED = 32, /* the timeout follows at the end */
    SETTING_MORE = 64,         /* a byte of more flags follows behind it; from level 3 on */
    SETTING_CONTROL = 128,     /* the settings of delivery control follow at the end; from level 13 on */
};
enum {
    MORE_DELIVERIES_PAUSED = 1,
    MORE_PUBLISHES_PAUSED = 2,
    MORE_LOG = 4,
    MORE_MESSAGE_GROUP = 8,
    MORE_KEEPS = 16,
    MORE_ORIGIN = 32, /* from level 5 on */
    MORE_TRACE = 64,  /* from level 10 on */
    MORE_RULES = 128, /* from level 13 on */
};
enum { OVERFLOW_BYTE_PARKS = 128 /* from level 16 on */ };
enum { RULES_CLEANUP = 128 /* a stream's segment age and compaction follow the rules; from level 14 on */ };
_Static_assert(!(QUEUE_RULES & RULES_CLEANUP), "they share a byte");

static struct slice copy_name(struct slice s)
{
    return s.data ? slice_of(mem_strndup((const char *)s.data, s.size), s.size) : s;
}

struct queue_settings queue_settings_copy(const struct queue_settings *s)
{
    struct queue_settings copy = *s;
    copy.dead_letter_exchange = copy_name(s->dead_letter_exchange);
    copy.dead_letter_routing_key = copy_name(s->dead_letter_routing_key);
    copy.message_group = copy_name(s->message_group);
    copy.fair_key = copy_name(s->fair_key);
    copy.origin.vhost = copy_name(s->origin.vhost);
    copy.origin.queue = copy_name(s->origin.queue);
    copy.trace.key = copy_name(s->trace.key);
    copy.trace.vhost = copy_name(s->trace.vhost);
    copy.trace.queue = copy_name(s->trace.queue);
    copy.compaction.header = copy_name(s->compaction.header);
    return copy;
}

void queue_settings_free(struct queue_settings *s)
{
    mem_free((void *)s->dead_letter_exchange.data);
    mem_free((void *)s->dead_letter_routing_key.data);
    mem_free((void *)s->message_group.data);
    mem_free((void *)s->fair_key.data);
    mem_free((void *)s->origin.vhost.data);
    mem_free((void *)s->origin.queue.data);
    mem_free((void *)s->trace.key.data);
    mem_free((void *)s->trace.vhost.data);
    mem_free((void *)s->trace.queue.data);
    mem_free((void *)s->compaction.header.data);
}

static bool has_cleanup(const struct queue_settings *s)
{
    return s->is_log && (s->log_run_ms > 0 || s->compaction.mode);
}

static uint8_t more_of(const struct queue_settings *s)
{
    return (s->deliveries_paused ? MORE_DELIVERIES_PAUSED : 0) | (s->publishes_paused ? MORE_PUBLISHES_PAUSED : 0) |
           (s->is_log ? MORE_LOG : 0) | (s->message_group.data ? MORE_MESSAGE_GROUP : 0) | (s->keeps ? MORE_KEEPS : 0) |
           (s->origin.queue.data ? MORE_ORIGIN : 0) | (s->trace.key.size ? MORE_TRACE : 0) |
           (s->rules || has_cleanup(s) ? MORE_RULES : 0);
}

static void encode_trace(struct buf *b, const struct trace_settings *t)
{
    buf_put_counted(b, t->key);
    buf_put_counted(b, t->vhost);
    buf_put_counted(b, t->queue);
    buf_put_varint(b, t->vhost_id);
    buf_put_varint(b, t->age_ms);
    buf_put_varint(b, t->bytes);
}

static void decode_trace(struct reader *r, struct trace_settings *t)
{
    t->key = reader_counted(r);
    t->vhost = reader_counted(r);
    t->queue = reader_counted(r);
    t->vhost_id = reader_varint(r);
    t->age_ms = reader_varint(r);
    t->bytes = reader_varint(r);
    if (!t->key.size || !t->age_ms || t->age_ms > COMMAND_TIME_MS_MAX) reader_fail(r);
}

static bool has_control(const struct queue_settings *s)
{
    return s->delivery_rate > 0 || s->delivery_burst > 0 || s->max_unacked > 0 || s->retry_multiplier > 0 ||
           s->retry_jitter > 0 || s->retry_delays.count || s->fair_key.size;
}

static void encode_control(struct buf *b, const struct queue_settings *s)
{
    const int64_t numbers[] = {s->delivery_rate, s->delivery_burst, s->max_unacked, s->retry_multiplier,
                               s->retry_jitter};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        buf_put_varint(b, numbers[i] > 0 ? (uint64_t)numbers[i] : 0);
    buf_put_varint(b, s->retry_delays.count);
    for (uint32_t i = 0; i < s->retry_delays.count; i++) buf_put_varint(b, s->retry_delays.ms[i]);
    buf_put_counted(b, s->fair_key);
}

static int64_t read_at_most(struct reader *r, int64_t most)
{
    uint64_t number = reader_varint(r);
    if (number > (uint64_t)most) reader_fail(r);
    return r->failed ? 0 : (int64_t)number;
}

static void decode_control(struct reader *r, struct queue_settings *s)
{
    s->delivery_rate = read_at_most(r, DELIVERY_RATE_MAX);
    s->delivery_burst = read_at_most(r, DELIVERY_BURST_MAX);
    s->max_unacked = read_at_most(r, INT64_MAX);
    s->retry_multiplier = read_at_most(r, FACTOR_MAX);
    s->retry_jitter = read_at_most(r, RETRY_JITTER_MAX);
    s->retry_delays.count = (uint32_t)read_at_most(r, RETRY_DELAYS_MAX);
    for (uint32_t i = 0; i < s->retry_delays.count; i++)
        s->retry_delays.ms[i] = (uint32_t)read_at_most(r, RETRY_LISTED_MS_MAX);
    s->fair_key = reader_counted(r);
    if (!s->fair_key.size) s->fair_key = (struct slice){0};
    if (!has_control(s)) reader_fail(r);
}

static void put_duration(struct buf *b, int64_t ms)
{
    buf_put_varint(b, ms <= 0 ? 0 : (uint64_t)(ms < QUEUE_TIME_MS_MAX ? ms : QUEUE_TIME_MS_MAX));
}

/* The defaults are written out, so a later version can change them. */
static void encode_cleanup(struct buf *b, const struct queue_settings *s)
{
    const struct compaction_settings *c = &s->compaction;
    put_duration(b, s->log_run_ms);
    buf_put_u8(b, c->mode);
    if (!c->mode) return;
    put_duration(b, c->tombstone_ms < 0 ? COMPACTION_TOMBSTONE_MS : c->tombstone_ms);
    put_duration(b, c->min_lag_ms);
    put_duration(b, c->max_lag_ms);
    buf_put_varint(b, c->dirty_ratio < 0 ? COMPACTION_DIRTY_RATIO : (uint64_t)c->dirty_ratio);
    buf_put_short(b, c->header);
}

static void decode_cleanup(struct reader *r, struct queue_settings *s)
{
    struct compaction_settings *c = &s->compaction;
    s->log_run_ms = read_at_most(r, QUEUE_TIME_MS_MAX);
    c->mode = reader_u8(r);
    if (c->mode > COMPACTION_AND_RETENTION || !has_cleanup(s)) reader_fail(r);
    if (!c->mode) return;
    c->tombstone_ms = read_at_most(r, QUEUE_TIME_MS_MAX);
    c->min_lag_ms = read_at_most(r, QUEUE_TIME_MS_MAX);
    c->max_lag_ms = read_at_most(r, QUEUE_TIME_MS_MAX);
    c->dirty_ratio = read_at_most(r, FACTOR_ONE);
    c->header = reader_bytes(r, reader_u8(r));
    if (!c->header.size) c->header = (struct slice){0};
}

void queue_settings_encode(struct buf *b, const struct queue_settings *s)
{
    uint8_t flags =
        (s->auto_delete ? SETTING_AUTO_DELETE : 0) | (s->single_active_consumer ? SETTING_SINGLE_ACTIVE : 0) |
        (s->has_dead_letter_exchange ? SETTING_DEAD_LETTER_EXCHANGE : 0) |
        (s->dead_letter_routing_key.data ? SETTING_DEAD_LETTER_KEY : 0) | (s->deduplicates ? SETTING_DEDUPLICATES : 0) |
        (s->disconnected_timeout_ms >= 0 ? SETTING_DISCONNECTED : 0) | (more_of(s) ? SETTING_MORE : 0) |
        (has_control(s) ? SETTING_CONTROL : 0);
    buf_put_u8(b, flags);
    buf_put_u8(b, s->max_priority);
    buf_put_u8(b, s->overflow | (s->parks_at_delivery_limit ? OVERFLOW_BYTE_PARKS : 0));
    buf_put_u8(b, s->delayed_retry);
    buf_put_le64(b, (uint64_t)s->message_ttl_ms);
    buf_put_le64(b, (uint64_t)s->expires_ms);
    buf_put_le64(b, (uint64_t)s->max_length);
    buf_put_le64(b, (uint64_t)s->max_length_bytes);
    buf_put_le64(b, (uint64_t)s->delivery_limit);
    buf_put_le64(b, (uint64_t)s->delayed_retry_min_ms);
    buf_put_le64(b, (uint64_t)s->delayed_retry_max_ms);
    buf_put_le64(b, (uint64_t)s->consumer_timeout_ms);
    buf_put_le64(b, (uint64_t)s->window_size);
    buf_put_le64(b, (uint64_t)s->window_ttl_ms);
    buf_put_counted(b, s->dead_letter_exchange);
    buf_put_counted(b, s->dead_letter_routing_key);
    if (s->disconnected_timeout_ms >= 0) buf_put_le64(b, (uint64_t)s->disconnected_timeout_ms);
    if (more_of(s)) buf_put_u8(b, more_of(s));
    if (s->is_log) {
        buf_put_le64(b, (uint64_t)s->log_age_ms);
        buf_put_le64(b, (uint64_t)s->log_run_bytes);
    }
    if (s->message_group.data) buf_put_counted(b, s->message_group);
    if (s->keeps) {
        buf_put_le64(b, (uint64_t)s->log_age_ms);
        buf_put_le64(b, (uint64_t)s->log_bytes);
    }
    if (s->origin.queue.data) {
        buf_put_short(b, s->origin.vhost);
        buf_put_short(b, s->origin.queue);
        buf_put_varint(b, s->origin.vhost_id);
        buf_put_u8(b, s->origin.at_least_once);
    }
    if (s->trace.key.size) encode_trace(b, &s->trace);
    if (more_of(s) & MORE_RULES) buf_put_u8(b, s->rules | (has_cleanup(s) ? RULES_CLEANUP : 0));
    if (has_cleanup(s)) encode_cleanup(b, s);
    if (has_control(s)) encode_control(b, s);
}

static void decode_origin(struct reader *r, struct queue_settings *s)
{
    s->origin.vhost = reader_bytes(r, reader_u8(r));
    s->origin.queue = reader_bytes(r, reader_u8(r));
    s->origin.vhost_id = reader_varint(r);
    s->origin.at_least_once = reader_u8(r);
    if (!s->origin.queue.data || !s->has_dead_letter_exchange) reader_fail(r);
}

static bool decode_more(struct reader *r, struct queue_settings *s)
{
    uint8_t more = reader_u8(r);
    s->deliveries_paused = more & MORE_DELIVERIES_PAUSED;
    s->publishes_paused = more & MORE_PUBLISHES_PAUSED;
    s->is_log = more & MORE_LOG;
    if (s->is_log) {
        s->log_age_ms = (int64_t)reader_le64(r);
        s->log_run_bytes = (int64_t)reader_le64(r);
    }
    if (more & MORE_MESSAGE_GROUP) s->message_group = reader_counted(r);
    s->keeps = more & MORE_KEEPS;
    if (s->keeps) {
        s->log_age_ms = (int64_t)reader_le64(r);
        s->log_bytes = (int64_t)reader_le64(r);
    }
    if (more & MORE_ORIGIN) decode_origin(r, s);
    if (more & MORE_TRACE) decode_trace(r, &s->trace);
    uint8_t rules = more & MORE_RULES ? reader_u8(r) : 0;
    s->rules = rules & QUEUE_RULES;
    if ((more & MORE_RULES) && (!rules || (rules & ~(QUEUE_RULES | RULES_CLEANUP)))) return false;
    if (rules & RULES_CLEANUP) decode_cleanup(r, s);
    return more && !(s->keeps && s->is_log) && s->log_age_ms <= (int64_t)COMMAND_TIME_MS_MAX &&
           !s->message_group.size == !(more & MORE_MESSAGE_GROUP);
}

bool queue_settings_decode(struct reader *r, struct queue_settings *s)
{
    *s = (struct queue_settings){0};
    uint8_t flags = reader_u8(r);
    s->auto_delete = flags & SETTING_AUTO_DELETE;
    s->single_active_consumer = flags & SETTING_SINGLE_ACTIVE;
    s->has_dead_letter_exchange = flags & SETTING_DEAD_LETTER_EXCHANGE;
    s->max_priority = reader_u8(r);
    s->overflow = reader_u8(r);
    s->parks_at_delivery_limit = s->overflow & OVERFLOW_BYTE_PARKS;
    s->overflow &= ~OVERFLOW_BYTE_PARKS;
    s->delayed_retry = reader_u8(r);
    s->message_ttl_ms = (int64_t)reader_le64(r);
    s->expires_ms = (int64_t)reader_le64(r);
    s->max_length = (int64_t)reader_le64(r);
    s->max_length_bytes = (int64_t)reader_le64(r);
    s->delivery_limit = (int64_t)reader_le64(r);
    s->delayed_retry_min_ms = (int64_t)reader_le64(r);
    s->delayed_retry_max_ms = (int64_t)reader_le64(r);
    s->consumer_timeout_ms = (int64_t)reader_le64(r);
    s->window_size = (int64_t)reader_le64(r);
    s->window_ttl_ms = (int64_t)reader_le64(r);
    s->deduplicates = flags & SETTING_DEDUPLICATES;
    s->dead_letter_exchange = reader_counted(r);
    s->dead_letter_routing_key = reader_counted(r);
    if (!(flags & SETTING_DEAD_LETTER_KEY)) s->dead_letter_routing_key = (struct slice){0};
    s->disconnected_timeout_ms = flags & SETTING_DISCONNECTED ? (int64_t)reader_le64(r) : -1;
    if (flags & SETTING_DISCONNECTED && s->disconnected_timeout_ms < 0) return false; /* there is one way to say none */
    if (flags & SETTING_MORE && !decode_more(r, s)) return false;
    if (flags & SETTING_CONTROL) decode_control(r, s);
    return !r->failed && s->overflow <= OVERFLOW_REJECT_PUBLISH_DLX && s->delayed_retry <= DELAYED_RETRY_IN_ORDER &&
           s->delayed_retry_min_ms <= (int64_t)COMMAND_TIME_MS_MAX &&
           s->delayed_retry_max_ms <= (int64_t)COMMAND_TIME_MS_MAX &&
           s->consumer_timeout_ms <= (int64_t)COMMAND_TIME_MS_MAX && s->window_ttl_ms <= (int64_t)COMMAND_TIME_MS_MAX;
}
