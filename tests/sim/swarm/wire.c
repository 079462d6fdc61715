#include "tests/sim/swarm/wire.h"

#include <inttypes.h>

#include "base/check.h"
#include "node/formats/amqp/frame.h"
#include "node/formats/amqp/method.h"
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"
#include "router/json.h"
#include "router/registry.h"
#include "tests/sim/swarm/amqp10_gateway.h"

enum { DEDUP_EXCHANGE_WINDOW = 50, HISTORY_LENGTH = 5, STREAM_SEGMENT_BYTES = 2000, NAME_SIZE = 40 };

/* --- settings, as the arguments of a queue or the definition of a policy --- */

struct writer {
    struct buf *arguments; /* one of the two is NULL */
    json_t *definition;
};

static void put_number(struct writer *w, const char *key, int64_t value)
{
    if (value == NONE) return;
    if (w->arguments) amqp_table_put_integer(w->arguments, key, value);
    else json_object_set_new(w->definition, key + strlen("x-"), json_integer(value));
}

static void put_text(struct writer *w, const char *key, const char *value)
{
    if (w->arguments) amqp_table_put_string(w->arguments, key, slice_str(value));
    else json_object_set_new(w->definition, key + strlen("x-"), json_string(value));
}

static void put_age(struct writer *w, const char *key, int64_t age_ms)
{
    char text[NAME_SIZE];
    snprintf(text, sizeof text, "%" PRId64 "s", age_ms / 1000);
    if (age_ms != NONE) put_text(w, key, text);
}

static void put_settings(struct writer *w, const struct settings *s)
{
    put_number(w, "x-message-ttl", s->ttl_ms);
    put_number(w, "x-expires", s->expires_ms);
    put_number(w, "x-max-length", s->max_length);
    put_number(w, "x-max-length-bytes", s->max_bytes);
    put_number(w, "x-delivery-limit", s->delivery_limit);
    put_number(w, "x-consumer-timeout", s->consumer_timeout_ms);
    if (s->overflow != NONE) put_text(w, "x-overflow", plan_overflow_name((enum overflow_mode)s->overflow));
    if (s->dead_letter_exchange != NONE)
        put_text(w, "x-dead-letter-exchange", plan_exchange_name((enum exchange_kind)s->dead_letter_exchange));
    if (s->dead_letter_key != NONE)
        put_text(w, "x-dead-letter-routing-key", plan_queue_name((unsigned)s->dead_letter_key));
    if (s->at_least_once != NONE) put_text(w, "x-dead-letter-strategy", s->at_least_once ? "at-least-once" : "at-most-once");
    if (s->retry_ms != NONE) {
        put_text(w, "x-delayed-retry-type", "all");
        put_number(w, "x-delayed-retry-min", s->retry_ms);
        put_number(w, "x-delayed-retry-max", 3 * s->retry_ms);
    }
    if (s->retry_schedule == RETRY_MULTIPLIED) put_text(w, "x-delayed-retry-multiplier", "1.5");
    if (s->retry_schedule == RETRY_LISTED) put_text(w, "x-delayed-retry-delays", "10, 0, 1s");
    if (s->retry_schedule != NONE) put_number(w, "x-delayed-retry-jitter", 50);
    put_number(w, "x-delivery-rate", s->rate);
    put_number(w, "x-delivery-burst", s->burst);
    put_number(w, "x-max-unacked", s->max_unacked);
    if (s->fair_key != NONE) put_text(w, "x-fair-key", s->fair_key == FAIR_BY_GROUP ? "group" : "tenant");
    if (s->message_groups != NONE) put_text(w, "x-message-group", "group");
    put_age(w, "x-max-age", s->max_age_ms);
    put_age(w, "x-replay-age", s->replay_age_ms);
}

bool wire_put_policy(struct buf *out, unsigned queue, const struct settings *policy, enum tracing tracing, bool combines)
{
    struct writer w = {.definition = json_object()};
    put_settings(&w, policy);
    if (tracing == TRACING_COMPLETE) put_text(&w, "x-trace-age", "10Y");
    if (tracing == TRACING_BRIEF && (queue % 2 || json_object_size(w.definition))) {
        put_text(&w, "x-trace-age", "3s");
        put_number(&w, "x-trace-bytes", STREAM_SEGMENT_BYTES);
    }
    bool has_keys = json_object_size(w.definition) > 0;
    json_t *value = json_pack("{s:s, s:s, s:i, s:o}", "pattern", plan_queue_name(queue), "apply-to", "queues",
                              "priority", 0, "definition", w.definition);
    if (combines) json_object_set_new(value, "combine", json_true());
    char text[1024];
    size_t size = json_dumpb(value, text, sizeof text, 0);
    CHECK(size <= sizeof text);
    if (has_keys) CHECK(registry_canonical(slice_of(text, size), out, NULL));
    json_decref(value);
    return has_keys;
}

/* --- topology --- */

enum { PRIORITY_STEP = 3 /* The highest priority is then a high one for RabbitMQ 4.2. */ };

void wire_put_queue_arguments(struct buf *table, const struct queue_plan *q, const struct settings *settings)
{
    struct writer w = {.arguments = table};
    put_settings(&w, settings);
    if (q->is_stream) {
        put_text(&w, "x-queue-type", "stream");
        put_number(&w, "x-stream-max-segment-size-bytes", STREAM_SEGMENT_BYTES);
    }
    if (q->replicas)
        put_number(&w, q->is_stream ? "x-initial-cluster-size" : "x-quorum-initial-group-size", q->replicas);
    if (q->rabbitmq_defaults) put_text(&w, "x-rabbitmq-defaults", q->rabbitmq_defaults);
    else if (q->has_priorities) put_number(&w, "x-max-priority", (int64_t)(PLAN_PRIORITIES - 1) * PRIORITY_STEP);
    if (q->single_consumer) amqp_table_put_bool(table, "x-single-active-consumer", true);
    if (q->deduplicates) amqp_table_put_bool(table, "x-message-deduplication", true);
    put_number(&w, "x-cache-size", q->cache_size);
    put_number(&w, "x-cache-ttl", q->cache_ttl_ms);
}

void wire_put_queue_declare(struct buf *out, uint16_t channel, const struct plan *plan, unsigned queue)
{
    struct buf arguments = {0};
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    wire_put_queue_arguments(&arguments, &plan->queues[queue], &plan->queues[queue].arguments);
    m.queue_declare = (struct amqp_queue_declare){.queue = slice_str(plan_queue_name(queue)),
                                                  .durable = true,
                                                  .auto_delete = plan->queues[queue].auto_delete,
                                                  .arguments = buf_slice(&arguments)};
    amqp_method_put(out, channel, &m);
    buf_close(&arguments);
}

void wire_put_exchange_declare(struct buf *out, uint16_t channel, enum exchange_kind exchange)
{
    static const char *const types[EXCHANGE_KINDS] = {[X_DIRECT] = "direct",
                                                      [X_DELAYED] = "x-delayed-message",
                                                      [X_FANOUT] = "fanout",
                                                      [X_DEDUP] = "x-message-deduplication",
                                                      [X_HISTORY] = "x-recent-history"};
    struct buf arguments = {0};
    struct amqp_method m = amqp_method_of(AMQP_EXCHANGE_DECLARE);
    if (exchange == X_DELAYED) amqp_table_put_string(&arguments, "x-delayed-type", slice_str("direct"));
    if (exchange == X_DEDUP) amqp_table_put_integer(&arguments, "x-cache-size", DEDUP_EXCHANGE_WINDOW);
    if (exchange == X_HISTORY) amqp_table_put_integer(&arguments, "x-recent-history-length", HISTORY_LENGTH);
    m.exchange_declare = (struct amqp_exchange_declare){.exchange = slice_str(plan_exchange_name(exchange)),
                                                        .type = slice_str(types[exchange]),
                                                        .durable = true,
                                                        .arguments = buf_slice(&arguments)};
    amqp_method_put(out, channel, &m);
    buf_close(&arguments);
}

void wire_put_bind(struct buf *out, uint16_t channel, enum exchange_kind exchange, unsigned queue, const char *selector)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_BIND);
    m.queue_bind.queue = m.queue_bind.routing_key = slice_str(plan_queue_name(queue));
    m.queue_bind.exchange = slice_str(plan_exchange_name(exchange));
    struct buf arguments = {0};
    if (selector) amqp_table_put_string(&arguments, "x-selector", slice_str(selector));
    m.queue_bind.arguments = buf_slice(&arguments);
    amqp_method_put(out, channel, &m);
    buf_close(&arguments);
}

struct slice wire_client_properties(struct buf *storage)
{
    buf_clear(storage);
    size_t capabilities = amqp_table_open_table(storage, "capabilities");
    amqp_table_put_bool(storage, "consumer_cancel_notify", true);
    amqp_nested_close(storage, capabilities);
    return buf_slice(storage);
}

/* --- messages --- */

static uint8_t filler_of(const struct message *m)
{
    return (uint8_t)(m->id * 7);
}

static void put_headers(struct buf *table, const struct message *m)
{
    struct writer w = {.arguments = table};
    if (m->group) put_number(&w, "group", m->group);
    if (m->tenant) put_number(&w, "tenant", m->tenant);
    if (m->dedup_key) put_number(&w, "x-deduplication-header", m->dedup_key);
    put_number(&w, m->exchange == X_DELAYED ? "x-delay" : "x-opt-delivery-delay", m->delay_ms);
    put_number(&w, "x-producer-id", m->producer);
    if (m->producer != NONE) put_number(&w, "x-producer-sequence", m->id);
    if (m->half.intent == NOT_HALF) return;
    put_number(&w, "x-half-message", m->id);
    put_number(&w, "x-half-check-after", m->half.check_after_ms);
    if (m->half.checks != DEFAULT_CHECKS) put_number(&w, "x-half-checks", m->half.checks);
    if (m->half.check_queue != NONE) put_text(&w, "x-half-check-queue", plan_queue_name((unsigned)m->half.check_queue));
    if (m->half.dead_letter_exchange != NONE)
        put_text(&w, "x-half-dead-letter-exchange",
                 plan_exchange_name((enum exchange_kind)m->half.dead_letter_exchange));
}

static void put_content_header(struct buf *out, uint16_t channel, struct amqp_properties *p, size_t body_size)
{
    struct buf encoded = {0};
    if (p->headers.size) p->flags |= AMQP_HAS_HEADERS;
    amqp_properties_encode(&encoded, p);
    amqp_header_put(out, channel, body_size, buf_slice(&encoded));
    buf_close(&encoded);
}

void wire_put_message(struct buf *out, uint16_t channel, const struct message *m, uint32_t frame_max)
{
    struct buf headers = {0}, body = {0};
    struct amqp_method publish = amqp_method_of(AMQP_BASIC_PUBLISH);
    publish.basic_publish = (struct amqp_basic_publish){.exchange = slice_str(plan_exchange_name(m->exchange)),
                                                        .routing_key = slice_str(plan_queue_name(m->key)),
                                                        .mandatory = m->mandatory};
    amqp_method_put(out, channel, &publish);

    char expiration[NAME_SIZE], id[NAME_SIZE];
    snprintf(id, sizeof id, "%u", m->id);
    snprintf(expiration, sizeof expiration, "%" PRId64, m->ttl_ms);
    put_headers(&headers, m);
    struct amqp_properties p = {.flags = AMQP_HAS_MESSAGE_ID | AMQP_HAS_PRIORITY |
                                         (m->ttl_ms != NONE ? AMQP_HAS_EXPIRATION : 0),
                                .priority = (uint8_t)(m->priority * PRIORITY_STEP),
                                .message_id = slice_str(id),
                                .expiration = slice_str(expiration),
                                .headers = buf_slice(&headers)};
    buf_put_le32(&body, m->id);
    for (unsigned i = 0; i < m->body_bytes; i++) buf_put_u8(&body, filler_of(m));
    put_content_header(out, channel, &p, body.size);
    amqp_body_put(out, channel, buf_slice(&body), frame_max);
    buf_close(&headers);
    buf_close(&body);
}

void wire_put_content(struct buf *out, uint16_t channel, struct slice body)
{
    put_content_header(out, channel, &(struct amqp_properties){0}, body.size);
    amqp_body_put(out, channel, body, 4096);
}

void wire_put_expiring(struct buf *out, uint16_t channel, struct slice body, const char *expiration)
{
    struct amqp_properties properties = {.flags = AMQP_HAS_EXPIRATION, .expiration = slice_str(expiration)};
    put_content_header(out, channel, &properties, body.size);
    amqp_body_put(out, channel, body, 4096);
}

static void put_empty_message(struct buf *out, uint16_t channel, const char *header, int64_t value)
{
    struct buf headers = {0};
    struct amqp_method publish = amqp_method_of(AMQP_BASIC_PUBLISH);
    amqp_method_put(out, channel, &publish);
    amqp_table_put_integer(&headers, header, value);
    put_content_header(out, channel, &(struct amqp_properties){.headers = buf_slice(&headers)}, 0);
    buf_close(&headers);
}

void wire_put_decision(struct buf *out, uint16_t channel, const struct message *m)
{
    put_empty_message(out, channel, m->half.intent == WILL_COMMIT ? "x-half-commit" : "x-half-rollback", m->id);
}

struct message *wire_read_body(const struct history *h, struct slice body)
{
    struct reader r = reader_of(body);
    struct message *m = history_message(h, reader_le32(&r));
    if (!m || reader_left(&r) != m->body_bytes) return NULL;
    while (reader_left(&r))
        if (reader_u8(&r) != filler_of(m)) return NULL;
    return m;
}

unsigned wire_queue_of(struct slice name)
{
    for (unsigned queue = 0; queue < PLAN_QUEUES_MAX; queue++)
        if (slice_is(name, plan_queue_name(queue))) return queue;
    return 0;
}

static unsigned deaths_since_rejection(struct slice deaths)
{
    struct reader r = reader_of(deaths);
    struct amqp_value death;
    struct slice reason, queue;
    unsigned queues = 0;
    while (amqp_array_next(&r, &death) && amqp_table_find_string(death.bytes, "reason", &reason) &&
           !slice_is(reason, "rejected") && amqp_table_find_string(death.bytes, "queue", &queue))
        queues |= 1u << wire_queue_of(queue);
    return queues;
}

bool wire_read_properties(struct slice properties, struct delivery *d)
{
    struct amqp_properties p;
    struct amqp_value value;
    int64_t returns;
    CHECK(amqp_properties_decode(properties, &p) == 0);
    if (amqp_table_find_integer(p.headers, "x-delivery-count", &returns)) d->returns = (unsigned)returns;
    d->is_annotated = amqp_table_find(p.headers, AMQP10_GATEWAY_ANNOTATION, &value);
    d->has_died = amqp_table_find(p.headers, "x-last-death-queue", &value);
    if (amqp_table_find(p.headers, "x-death", &value) && value.type == 'A')
        d->died_in = deaths_since_rejection(value.bytes);
    return amqp_table_find(p.headers, "x-half-question", &value);
}
