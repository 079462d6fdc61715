#include "tests/sim/swarm/amqp10_message.h"

#include "base/check.h"
#include "base/hash.h"
#include "node/formats/amqp/frame.h"
#include "node/formats/amqp10/content.h"
#include "node/formats/amqp10/message.h"
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"

/* The group-id. A conversion keeps it and drops the footer, so it tells that a footer is missing. */
#define ORIGIN "amqp10"

enum { FIRST_ACQUIRER = 3, DELIVERY_COUNT = 4 }; /* Fields of the header. */

static void put_properties(struct buf *out, struct slice address, struct slice message_id)
{
    amqp10_put_descriptor(out, AMQP10_PROPERTIES);
    size_t at = amqp10_open_list(out);
    for (unsigned i = 0; i <= AMQP10_GROUP_ID; i++) {
        if (i == AMQP10_MESSAGE_ID && message_id.size) amqp10_put_string(out, message_id);
        else if (i == AMQP10_TO) amqp10_put_string(out, address);
        else if (i == AMQP10_GROUP_ID) amqp10_put_string(out, slice_str(ORIGIN));
        else amqp10_put_null(out);
    }
    amqp10_close(out, at, AMQP10_GROUP_ID + 1);
}

static void put_footer(struct buf *out, uint64_t hash)
{
    amqp10_put_descriptor(out, AMQP10_FOOTER);
    size_t at = amqp10_open_map(out);
    amqp10_put_symbol(out, slice_str("x-hash"));
    amqp10_put_ulong(out, hash);
    amqp10_close(out, at, 2);
}

void swarm_amqp10_message_put(struct buf *out, struct slice address, struct slice properties, struct slice body)
{
    struct buf reduced = {0}, converted = {0};
    struct amqp_properties p;
    struct amqp10_message m;
    CHECK(amqp_properties_decode(properties, &p) == 0);
    p.flags &= (uint16_t)~AMQP_HAS_MESSAGE_ID; /* The converted message then has no section with properties. */
    amqp_properties_encode(&reduced, &p);
    size_t half = body.size / 2;
    amqp10_content_put(&converted,
                       &(struct amqp10_content){.properties = buf_slice(&reduced), .body = slice_of(body.data, half)});
    CHECK(amqp10_message_read(buf_slice(&converted), &m));

    buf_put(out, converted.data, converted.size - m.bare.size);
    size_t bare = out->size;
    put_properties(out, address, p.message_id);
    buf_put_slice(out, m.bare);
    if (body.size) {
        amqp10_put_descriptor(out, AMQP10_DATA);
        amqp10_put_binary(out, slice_of(body.data + half, body.size - half));
    }
    put_footer(out, hash_slice(slice_of(out->data + bare, out->size - bare)));
    buf_close(&reduced);
    buf_close(&converted);
}

static struct amqp10_value item_at(struct slice items, unsigned index)
{
    struct reader r = reader_of(items);
    struct amqp10_value v;
    for (unsigned i = 0; i <= index; i++)
        if (!amqp10_next(&r, &v)) return (struct amqp10_value){0};
    return v;
}

/* A status check is the broker's own message, although it has some properties of its half message. */
static bool is_unchanged(const struct amqp10_message *m, struct slice properties)
{
    struct amqp_properties p;
    CHECK(amqp_properties_decode(properties, &p) == 0);
    if (!slice_is(p.app_id, ORIGIN) || amqp_table_find(p.headers, "x-half-question", &(struct amqp_value){0}))
        return true;
    struct slice bare = slice_of(m->bare.data, (size_t)(m->body.data + m->body.size - m->bare.data));
    return m->footer.size && item_at(m->footer, 1).number == hash_slice(bare);
}

const char *swarm_amqp10_message_deliver(struct buf *out, struct slice message, uint64_t tag)
{
    struct buf count = {0}, scratch = {0};
    struct amqp10_message m;
    struct amqp10_content c;
    if (!amqp10_message_read(message, &m) || !m.body.size) return "a message that cannot be decoded";
    amqp_table_put_integer(&count, "x-delivery-count", (int64_t)item_at(m.header, DELIVERY_COUNT).number);
    amqp10_content_read(message, buf_slice(&count), &scratch, &c);
    bool is_intact = is_unchanged(&m, c.properties);
    amqp_deliver_put(out, 1, 0,
                     &(struct amqp_delivery){.consumer_tag = slice_str("swarm"),
                                             .delivery_tag = tag,
                                             .redelivered = !item_at(m.header, FIRST_ACQUIRER).boolean,
                                             .exchange = c.exchange,
                                             .routing_key = c.routing_key,
                                             .properties = c.properties,
                                             .body = c.body});
    buf_close(&count);
    buf_close(&scratch);
    return is_intact ? NULL : "a bare message that has been changed";
}
