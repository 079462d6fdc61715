#include "node/formats/message/origin.h"

#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"

#define EXCHANGE "x-warren-exchange"
#define ROUTING_KEY "x-warren-routing-key"
#define PROPERTIES "x-warren-properties"

bool message_origin_pack(struct buf *packed, const struct message_origin *origin)
{
    struct amqp_properties_brief brief;
    struct amqp_properties p;
    struct buf headers = {0};
    if (amqp_properties_brief(origin->properties, &brief) || amqp_properties_decode(origin->properties, &p))
        return false;
    amqp_table_put_string(&headers, EXCHANGE, origin->exchange);
    amqp_table_put_string(&headers, ROUTING_KEY, origin->routing_key);
    amqp_table_put_string(&headers, PROPERTIES, origin->properties);
    /* The queue needs these three, and the broker reads them before it unpacks the message. */
    p.flags &= AMQP_HAS_DELIVERY_MODE | AMQP_HAS_PRIORITY | AMQP_HAS_EXPIRATION;
    p.flags |= AMQP_HAS_HEADERS;
    p.headers = buf_slice(&headers);
    amqp_properties_encode(packed, &p);
    buf_close(&headers);
    return true;
}

bool message_origin_unpack(struct slice packed, struct message_origin *origin)
{
    struct amqp_properties_brief brief;
    if (amqp_properties_brief(packed, &brief)) return false;
    return amqp_table_find_string(brief.headers, EXCHANGE, &origin->exchange) &&
           amqp_table_find_string(brief.headers, ROUTING_KEY, &origin->routing_key) &&
           amqp_table_find_string(brief.headers, PROPERTIES, &origin->properties) &&
           origin->exchange.size <= UINT8_MAX && origin->routing_key.size <= UINT8_MAX &&
           !amqp_properties_brief(origin->properties, &brief);
}
