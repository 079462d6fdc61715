/* A message that an exchange kept: its delay is over, or somebody wants to see it once more. */
#include <inttypes.h>
#include <stdio.h>

#include "base/hash.h"
#include "base/utf8.h"
#include "node/formats/amqp10/delay.h"
#include "node/formats/message/delay.h"
#include "node/formats/message/marks.h"
#include "node/formats/message/properties.h"
#include "node/queue/leader/death.h"
#include "node/queue/leader/deaths.h"

enum { TIME_SUFFIX_MAX = sizeof ":18446744073709551615" };

/* What tells an occurrence of a recurring message from the others. It is all zero for any other message. */
struct occurrence {
    uint64_t time_ms;
    struct slice message_id, job_id; /* They may be empty. */
    char id_text[UINT8_MAX], job_text[TIME_SUFFIX_MAX];
};

/* Consumers may drop a message whose ID they have seen. The ID is derived, so that every leader gives the same one. */
static void name_occurrence(struct occurrence *o, const struct amqp_properties *p)
{
    struct amqp_value key;
    int64_t number;
    if (p->message_id.size) {
        size_t size = p->message_id.size;
        if (size <= sizeof o->id_text - TIME_SUFFIX_MAX) memcpy(o->id_text, p->message_id.data, size);
        else size = (size_t)snprintf(o->id_text, sizeof o->id_text, "%" PRIx64, hash_slice(p->message_id));
        size += (size_t)snprintf(o->id_text + size, TIME_SUFFIX_MAX, ":%" PRIu64, o->time_ms);
        o->message_id = slice_of(o->id_text, size);
    }
    if (!amqp_table_find(p->headers, DELAY_KEY_HEADER, &key)) o->job_id = p->message_id;
    else if (amqp_value_integer(&key, &number))
        o->job_id = slice_of(o->job_text, (size_t)snprintf(o->job_text, sizeof o->job_text, "%" PRId64, number));
    else if (key.type == 'S' || key.type == 'x') o->job_id = key.bytes;
    if (!utf8_is_text(o->job_id)) o->job_id.size = 0;
}

static bool is_replaced(const struct occurrence *o, struct slice name)
{
    return (o->time_ms && slice_is(name, DELAY_OCCURRENCE_HEADER)) || (o->job_id.size && slice_is(name, DELAY_JOB_HEADER));
}

/* In the type that RabbitMQ's plugin gives it; some clients take a longer one for unsigned. */
static void put_delay_over(struct buf *b, int64_t delay_ms)
{
    uint8_t type = delay_ms <= INT32_MAX ? 'I' : 'l';
    amqp_table_put_value(b, slice_str("x-delay"), &(struct amqp_value){.type = type, .integer = -delay_ms});
}

static void put_headers(struct buf *b, struct slice headers, bool due, const struct occurrence *o)
{
    struct reader r = reader_of(headers);
    struct slice key;
    struct amqp_value v;
    int64_t delay_ms;
    while (amqp_table_next(&r, &key, &v)) {
        if (due && slice_is(key, "x-delay") && amqp_mark_number(&v, &delay_ms) && delay_ms > 0)
            put_delay_over(b, delay_ms);
        else if (!due || (!delay_header_is_spent(key) && !is_replaced(o, key))) amqp_table_put_value(b, key, &v);
    }
    if (o->time_ms) amqp_table_put_integer(b, DELAY_OCCURRENCE_HEADER, (int64_t)o->time_ms);
    if (o->job_id.size) amqp_table_put_string(b, DELAY_JOB_HEADER, o->job_id);
}

/* Replaces the properties and the envelope of the content, which `p` describes. */
static void rewrite(struct death *d, struct amqp_properties p, bool due, uint64_t occurrence_ms)
{
    struct occurrence o = {occurrence_ms};
    struct buf headers = {0};
    struct content *c = &d->content;
    if (occurrence_ms) name_occurrence(&o, &p);
    put_headers(&headers, p.headers, due, &o);
    if (o.message_id.size) {
        p.flags |= AMQP_HAS_HEADERS;
        p.headers = buf_slice(&headers);
        p.message_id = o.message_id;
        amqp_properties_encode(&d->properties, &p);
    } else {
        amqp_properties_replace_headers(&d->properties, c->properties, buf_slice(&headers), 0);
    }
    buf_close(&headers);
    size_t size = d->properties.size;
    struct amqp10_content parts = {.body = c->body, .envelope = c->envelope};
    if (due) amqp10_delay_put_envelope(&d->properties, &parts, o.message_id, o.job_id);
    c->properties = slice_of(d->properties.data, size);
    if (d->properties.size > size) c->envelope = slice_of(d->properties.data + size, d->properties.size - size);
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
    d->content = original;
    rewrite(d, p, due, occurrence_ms);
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
