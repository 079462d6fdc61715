/* A message that an exchange kept: its delay is over, or somebody wants to see it once more. */
#include "node/formats/message/marks.h"
#include "node/formats/message/properties.h"
#include "node/queue/leader/death.h"
#include "node/queue/leader/deaths.h"

#define OCCURRENCE_HEADER "x-schedule-time"

/* In the type that RabbitMQ's plugin gives it; some clients take a longer one for unsigned. */
static void put_delay_over(struct buf *b, int64_t delay_ms)
{
    uint8_t type = delay_ms <= INT32_MAX ? 'I' : 'l';
    amqp_table_put_value(b, slice_str("x-delay"), &(struct amqp_value){.type = type, .integer = -delay_ms});
}

static void put_headers(struct buf *b, struct slice headers, bool due, uint64_t occurrence_ms)
{
    struct reader r = reader_of(headers);
    struct slice key;
    struct amqp_value v;
    int64_t delay_ms;
    while (amqp_table_next(&r, &key, &v)) {
        if (due && slice_is(key, "x-delay") && amqp_mark_number(&v, &delay_ms) && delay_ms > 0)
            put_delay_over(b, delay_ms);
        else if (!occurrence_ms || !slice_is(key, OCCURRENCE_HEADER)) amqp_table_put_value(b, key, &v);
    }
    if (occurrence_ms) amqp_table_put_integer(b, OCCURRENCE_HEADER, (int64_t)occurrence_ms);
}

/* The time to live counts from now. It was checked when the message was published. */
uint64_t death_ttl(struct slice expiration)
{
    uint64_t ttl_ms = 0;
    if (!expiration.size) return UINT64_MAX;
    for (size_t i = 0; i < expiration.size; i++)
        if (expiration.data[i] >= '0' && expiration.data[i] <= '9' && ttl_ms <= COMMAND_TIME_MS_MAX)
            ttl_ms = ttl_ms * 10 + (uint64_t)(expiration.data[i] - '0');
    return ttl_ms;
}

bool death_compose_kept(struct death *d, struct slice names, struct slice bytes, bool due, uint64_t occurrence_ms)
{
    struct content original;
    struct amqp_properties p;
    struct reader r = reader_of(names);
    d->vhost = reader_counted(&r);
    d->exchange = reader_counted(&r);
    if (r.failed || !content_decode(bytes, &original) || amqp_properties_decode(original.properties, &p)) return false;
    struct buf headers = {0};
    put_headers(&headers, p.headers, due, occurrence_ms);
    amqp_properties_replace_headers(&d->properties, original.properties, buf_slice(&headers), 0);
    buf_close(&headers);
    d->content = original;
    d->content.properties = buf_slice(&d->properties);
    d->due = due;
    d->uses_cc = true;
    d->persistent = p.delivery_mode == AMQP_DELIVERY_PERSISTENT;
    d->priority = p.priority;
    d->ttl_ms = death_ttl(p.expiration);
    return death_look_at_headers(d);
}

bool death_compose_moved(struct death *d, struct slice bytes)
{
    struct amqp_properties p;
    if (!content_decode(bytes, &d->content) || amqp_properties_decode(d->content.properties, &p)) return false;
    /* An operator has asked for another attempt, so the same path through the queues is not a cycle. */
    d->content.bcc = deaths_without_recent(d->content.bcc);
    d->persistent = p.delivery_mode == AMQP_DELIVERY_PERSISTENT;
    d->priority = p.priority;
    d->ttl_ms = death_ttl(p.expiration);
    return death_look_at_headers(d);
}
