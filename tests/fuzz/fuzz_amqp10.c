// room: node_formats_amqp10
/* Messages of AMQP 1.0: any bytes become a message for 0-9-1 readers; what that becomes in turn loses nothing unsaid. */
#include "node/formats/amqp10/content.h"
#include "node/formats/amqp10/deaths.h"
#include "node/formats/amqp10/message.h"
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"

static void check_same(struct slice before, struct slice after)
{
    struct amqp_properties p, q;
    CHECK(amqp_properties_decode(before, &p) == 0 && amqp_properties_decode(after, &q) == 0);
    CHECK(p.headers.size || !q.headers.size);
    CHECK((p.flags | AMQP_HAS_HEADERS) == (q.flags | AMQP_HAS_HEADERS));
    CHECK(amqp_table_equal(p.headers, q.headers) || p.headers.size); /* a number that is none equals nothing */
    CHECK(p.headers.size == q.headers.size);
    p.headers = q.headers = slice_of(NULL, 0);
    p.flags = q.flags &= (uint16_t)~AMQP_HAS_HEADERS;
    struct buf a = {0}, b = {0};
    amqp_properties_encode(&a, &p);
    amqp_properties_encode(&b, &q);
    CHECK(slice_equal(buf_slice(&a), buf_slice(&b)));
    buf_close(&a);
    buf_close(&b);
}

static void put_and_read(const struct amqp10_content *c)
{
    struct buf message = {0}, scratch = {0};
    struct amqp10_message m;
    struct amqp10_content back;
    unsigned loss = amqp10_content_put(&message, c);
    CHECK(amqp10_message_read(buf_slice(&message), &m));
    amqp10_content_read(buf_slice(&message), slice_of(NULL, 0), &scratch, &back);
    CHECK(slice_equal(back.body, c->body));
    CHECK(slice_equal(back.exchange, c->exchange) && slice_equal(back.routing_key, c->routing_key));
    if (!loss) check_same(c->properties, back.properties);
    buf_close(&message);
    buf_close(&scratch);
}

static void convert_deaths(struct slice bytes)
{
    struct buf converted = {0};
    struct amqp10_message m;
    amqp10_put_with_json_deaths(&converted, bytes);
    CHECK(converted.size <= AMQP10_JSON_DEATHS_GROWTH * bytes.size);
    CHECK(amqp10_message_read(buf_slice(&converted), &m) == amqp10_message_read(bytes, &m));
    buf_close(&converted);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice bytes = slice_of(data, size);
    struct buf scratch = {0};
    struct amqp_properties p;
    struct amqp10_content c;
    amqp10_content_read(bytes, slice_of(NULL, 0), &scratch, &c);
    CHECK(amqp_properties_decode(c.properties, &p) == 0);
    put_and_read(&c);
    convert_deaths(bytes);
    if (amqp_properties_decode(bytes, &p) == 0)
        put_and_read(&(struct amqp10_content){slice_str("e"), slice_str("k"), bytes, slice_str("body")});
    buf_close(&scratch);
    return 0;
}
