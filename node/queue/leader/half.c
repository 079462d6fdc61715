/* What comes of a half message: itself, once its transaction is committed or given up; a question how it ended; the
 * outcome, for whoever ended it. None of them has headers that would make it a half message again. */
#include "node/formats/message/half.h"
#include "node/formats/message/properties.h"
#include "node/queue/leader/death.h"
#include "node/queue/machine/pending_kind.h"

static const char *const outcomes[] = {[HALF_OPEN] = "open",
                                       [HALF_COMMITTED] = "committed",
                                       [HALF_ROLLED_BACK] = "rolled-back",
                                       [HALF_GIVEN_UP] = "given-up",
                                       [HALF_UNKNOWN] = "unknown",
                                       [HALF_PARKED] = "parked"};

static bool is_ours(struct slice key)
{
    return key.size >= 7 && !memcmp(key.data, "x-half-", 7);
}

static void put_others(struct buf *b, struct slice headers)
{
    struct reader r = reader_of(headers);
    struct slice key;
    struct amqp_value v;
    while (amqp_table_next(&r, &key, &v))
        if (!is_ours(key)) amqp_table_put_value(b, key, &v);
}

static void put_id(struct buf *b, const char *header, struct slice headers)
{
    struct amqp_half half;
    amqp_half_read(headers, &half);
    amqp_table_put_string(b, header, amqp_half_id(&half));
}

/* As if it were published at this moment. */
static void compose_message(struct death *d, const struct content *original, const struct amqp_properties *p,
                            struct buf *headers, bool given_up)
{
    put_others(headers, p->headers);
    if (given_up) put_id(headers, "x-half-given-up", p->headers);
    amqp_properties_replace_headers(&d->properties, original->properties, buf_slice(headers), 0);
    d->content = *original;
    if (given_up && !slice_is(d->exchange, HALF_TO_PARKING)) d->content.exchange = d->exchange;
    d->uses_cc = true;
    d->persistent = p->delivery_mode == AMQP_DELIVERY_PERSISTENT;
    d->priority = p->priority;
    d->ttl_ms = death_ttl(p->expiration);
}

/* To a queue by its name. Nothing that steers a message comes along. */
static void compose_note(struct death *d, const struct amqp_properties *p, const struct buf *headers,
                         struct slice queue, struct slice body)
{
    struct amqp_properties own = *p;
    own.flags &= AMQP_HAS_CONTENT_TYPE | AMQP_HAS_CONTENT_ENCODING | AMQP_HAS_CORRELATION_ID | AMQP_HAS_MESSAGE_ID |
                 AMQP_HAS_TIMESTAMP | AMQP_HAS_TYPE | AMQP_HAS_APP_ID;
    own.flags |= AMQP_HAS_HEADERS | AMQP_HAS_DELIVERY_MODE;
    own.delivery_mode = AMQP_DELIVERY_PERSISTENT;
    own.headers = buf_slice(headers);
    amqp_properties_encode(&d->properties, &own);
    buf_put_slice(&d->names, queue);
    d->exchange = slice_str("");
    d->content = (struct content){.exchange = d->exchange, .routing_key = buf_slice(&d->names), .body = body};
    d->persistent = true;
}

static void compose_question(struct death *d, const struct content *original, const struct amqp_properties *p,
                             struct buf *headers, uint64_t value)
{
    put_id(headers, "x-half-question", p->headers);
    amqp_table_put_integer(headers, "x-half-asked", (int64_t)(value & ((1u << HALF_QUESTION_BITS) - 1)));
    amqp_table_put_string(headers, "x-half-exchange", original->exchange);
    amqp_table_put_string(headers, "x-half-routing-key", original->routing_key);
    compose_note(d, p, headers, d->exchange, original->body);
    d->ttl_ms = value >> HALF_QUESTION_BITS; /* then the next one is there */
}

static void compose_outcome(struct death *d, const struct amqp_properties *p, struct buf *headers, uint64_t value)
{
    put_id(headers, "x-half-id", p->headers);
    if (value >= HALF_OPEN && value <= HALF_PARKED)
        amqp_table_put_string(headers, "x-half-outcome", slice_str(outcomes[value]));
    compose_note(d, p, headers, p->reply_to, (struct slice){0});
    d->ttl_ms = UINT64_MAX;
}

bool death_compose_half(struct death *d, struct slice names, struct slice bytes, uint8_t reason, uint64_t value)
{
    struct content original;
    struct amqp_properties p;
    struct reader r = reader_of(names);
    d->vhost = reader_counted(&r);
    d->exchange = reader_counted(&r);
    if (r.failed || !content_decode(bytes, &original) || amqp_properties_decode(original.properties, &p)) return false;
    struct buf headers = {0};
    if (reason == PENDING_STATUS_CHECK) compose_question(d, &original, &p, &headers, value);
    else if (reason == PENDING_OUTCOME) compose_outcome(d, &p, &headers, value);
    else compose_message(d, &original, &p, &headers, reason == PENDING_ABANDONED);
    buf_close(&headers);
    d->content.properties = buf_slice(&d->properties);
    return death_look_at_headers(d);
}
