#include "node/links/bridge/held_message.h"

#include "base/mem.h"
#include "node/message/marks.h"
#include "node/message/properties.h"

static struct slice copy(uint8_t **at, struct slice bytes)
{
    struct slice kept = slice_of(*at, bytes.size);
    if (bytes.size) memcpy(*at, bytes.data, bytes.size);
    *at += bytes.size;
    return kept;
}

struct held_message *held_message_create(const struct amqp_basic_publish *publish, struct slice properties,
                                         struct slice body)
{
    size_t content = publish->exchange.size + publish->routing_key.size + properties.size + body.size;
    struct held_message *m = mem_alloc(sizeof *m + content);
    uint8_t *at = m->bytes;
    m->size = sizeof *m + content;
    m->mandatory = publish->mandatory;
    m->exchange = copy(&at, publish->exchange);
    m->routing_key = copy(&at, publish->routing_key);
    m->properties = copy(&at, properties);
    m->body = copy(&at, body);
    return m;
}

void held_message_destroy(struct held_message *m)
{
    mem_free(m);
}

uint64_t held_message_publish(const struct held_message *m, struct client *dest, uint16_t channel)
{
    struct amqp_method publish = amqp_method_of(AMQP_BASIC_PUBLISH);
    publish.basic_publish =
        (struct amqp_basic_publish){.exchange = m->exchange, .routing_key = m->routing_key, .mandatory = m->mandatory};
    return client_publish(dest, channel, &publish, m->properties, m->body);
}

bool held_message_has_sequence(const struct held_message *m)
{
    struct amqp_properties_brief brief;
    struct amqp_marks marks;
    if (amqp_properties_brief(m->properties, &brief) || !brief.headers.size) return false;
    return amqp_marks_find(brief.headers, &marks) && marks.producer.size;
}
