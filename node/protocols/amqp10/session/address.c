#include "node/protocols/amqp10/session/address.h"

#include "base/hex.h"
#include "base/split.h"
#include "base/utf8.h"

static const char bad_name[] = "names and routing keys must be percent-encoded UTF-8 of at most 255 bytes";

bool amqp10_name_set(struct amqp10_name *name, struct slice text)
{
    if (text.size > sizeof name->bytes) return false;
    name->size = (uint8_t)text.size;
    if (text.size) memcpy(name->bytes, text.data, text.size);
    return true;
}

bool amqp10_name_decode(struct amqp10_name *name, struct slice text, bool is_query)
{
    name->size = 0;
    for (size_t at = 0; at < text.size; at++) {
        int byte = is_query && text.data[at] == '+' ? ' ' : text.data[at];
        if (byte == '%') {
            byte = hex_escape(text, at);
            at += 2;
        }
        if (byte < 0 || name->size == sizeof name->bytes) return false;
        name->bytes[name->size++] = (uint8_t)byte;
    }
    return utf8_is_valid(amqp10_name_slice(name));
}

/* Version 1 escapes nothing but the slash. */
static bool decode_slashes(struct amqp10_name *name, struct slice text)
{
    name->size = 0;
    for (size_t at = 0; at < text.size; at++) {
        bool is_slash = hex_escape(text, at) == '/';
        if (name->size == sizeof name->bytes) return false;
        name->bytes[name->size++] = is_slash ? '/' : text.data[at];
        if (is_slash) at += 2;
    }
    return utf8_is_valid(amqp10_name_slice(name));
}

void amqp10_name_encode(struct buf *out, struct slice name)
{
    hex_put_escaped(out, name, "-._~");
}

static const char *parse_exchanges(struct slice rest, struct amqp10_address *a)
{
    struct slice exchange = split_next(&rest, '/'), key = split_next(&rest, '/');
    a->kind = AMQP10_ADDRESS_EXCHANGE;
    if (rest.data) return "a slash in a name or routing key must be written as %2F";
    if (!amqp10_name_decode(&a->exchange, exchange, false) || !amqp10_name_decode(&a->key, key, false)) return bad_name;
    bool is_default = !a->exchange.size || slice_is(amqp10_name_slice(&a->exchange), "amq.default");
    return is_default ? "use /queues/QUEUE instead of the default exchange" : NULL;
}

static const char *parse_queues(struct slice rest, struct amqp10_address *a)
{
    struct slice queue = split_next(&rest, '/');
    if (rest.data) return "a slash in a queue's name must be written as %2F";
    return amqp10_name_decode(&a->key, queue, false) ? NULL : bad_name;
}

/* The data of `key` is NULL if the address has none. */
static const char *set_old_exchange(struct slice exchange, struct slice key, struct amqp10_address *a)
{
    a->kind = AMQP10_ADDRESS_EXCHANGE;
    a->declares = true;
    a->key_is_subject = !key.data;
    return decode_slashes(&a->exchange, exchange) && decode_slashes(&a->key, key) ? NULL : bad_name;
}

static const char *parse(struct slice text, bool is_topic, struct amqp10_address *a)
{
    if (split_prefix(&text, "/queues/")) return parse_queues(text, a);
    if (split_prefix(&text, "/exchanges/")) return parse_exchanges(text, a);
    a->is_version_1 = true;
    if (split_prefix(&text, "/exchange/")) {
        struct slice exchange = split_next(&text, '/');
        return set_old_exchange(exchange, text, a);
    }
    if (slice_is(text, "/queue")) return set_old_exchange(slice_str(""), (struct slice){0}, a);
    a->is_bare = text.data[0] != '/';
    if ((a->is_bare && is_topic) || split_prefix(&text, "/topic/"))
        return set_old_exchange(slice_str(AMQP10_TOPIC_EXCHANGE), text, a);
    a->declares = a->is_bare || split_prefix(&text, "/queue/");
    if (!a->declares && !split_prefix(&text, "/amq/queue/"))
        return "expected /queues/QUEUE, /exchanges/EXCHANGE or /exchanges/EXCHANGE/KEY";
    return decode_slashes(&a->key, text) ? NULL : bad_name;
}

const char *amqp10_address_parse(struct slice text, bool is_topic, struct amqp10_address *address)
{
    address->kind = text.size ? AMQP10_ADDRESS_QUEUE : AMQP10_ADDRESS_ANONYMOUS;
    address->is_version_1 = address->declares = address->key_is_subject = false;
    address->is_bare = address->has_conventions = false;
    address->syntax = ACTIVEMQ_LITERAL;
    address->options = (struct activemq_options){0};
    address->exchange.size = address->key.size = 0;
    const char *error = text.size ? parse(text, is_topic, address) : NULL;
    address->is_jms_topic = is_topic && address->kind == AMQP10_ADDRESS_EXCHANGE;
    if (!error && address->kind == AMQP10_ADDRESS_QUEUE && !address->key.size) return "the queue's name is empty";
    return error;
}

bool amqp10_address_binding_key(const struct amqp10_address *address, unsigned index, uint8_t space[TOPOLOGY_NAME_MAX],
                                struct slice *key)
{
    return activemq_binding_key(amqp10_name_slice(&address->key), address->syntax, index, space, key);
}

struct activemq_name amqp10_address_name(const struct amqp10_address *address)
{
    return (struct activemq_name){amqp10_name_slice(&address->key), address->exchange.size > 0};
}
