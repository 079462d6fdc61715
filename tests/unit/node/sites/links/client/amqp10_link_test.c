/* The receiving links of the AMQP 1.0 client, against frames that the test writes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/formats/amqp10/frame.h"
#include "node/sites/links/client/client.h"

struct scene {
    struct client_uri uri;
    struct client *client;
    struct client_event last;
    unsigned events;
    uint64_t tag;
    struct buf output;
};

static void on_event(void *self, const struct client_event *e)
{
    struct scene *s = self;
    s->last = *e;
    s->events++;
    if (e->kind == CLIENT_EVENT_DELIVERED) s->tag = e->method->basic_deliver.delivery_tag;
}

static void feed(struct scene *s, struct buf *bytes)
{
    assert_int_equal(client_input(s->client, bytes->data, bytes->size, 0), bytes->size);
    buf_close(bytes);
}

static void answer(struct scene *s, struct amqp10_performative performative)
{
    struct buf bytes = {0};
    amqp10_frame_put(&bytes, 0, &performative);
    feed(s, &bytes);
}

/* Returns the only frame that the client has written. */
static struct amqp10_performative written(struct scene *s)
{
    struct amqp10_frame frame;
    buf_clear(&s->output);
    buf_put_slice(&s->output, buf_slice(client_output(s->client)));
    buf_clear(client_output(s->client));
    assert_int_equal(amqp10_frame_read(buf_slice(&s->output), UINT32_MAX, &frame), AMQP10_FRAME_OK);
    assert_int_equal(frame.size, s->output.size);
    return frame.performative;
}

static int open_scene(void **state)
{
    static struct scene s;
    struct buf b = {0};
    s = (struct scene){0};
    assert_false(client_uri_parse(slice_str("amqp://u:p@host"), &s.uri, NULL));
    struct client_settings settings = client_settings_of(&s.uri);
    settings.amqp10 = (struct client_amqp10){"/queues/q", &s.uri, .receives = true};
    s.client = client_create(&settings, on_event, &s, 0);
    amqp10_protocol_header_put(&b, AMQP10_LAYER_SASL);
    amqp10_frame_put(
        &b, 0, &(struct amqp10_performative){.code = AMQP10_SASL_MECHANISMS, .sasl.mechanisms = slice_str("\xa3\5PLAIN")});
    amqp10_frame_put(&b, 0, &(struct amqp10_performative){.code = AMQP10_SASL_OUTCOME});
    amqp10_protocol_header_put(&b, AMQP10_LAYER_AMQP);
    feed(&s, &b);
    answer(&s, (struct amqp10_performative){.code = AMQP10_OPEN,
                                            .open = {.container_id = slice_str("c"), .max_frame_size = 4096}});
    answer(&s, (struct amqp10_performative){.code = AMQP10_BEGIN, .begin.handle_max = 99});
    buf_clear(client_output(s.client));
    *state = &s;
    return 0;
}

static int close_scene(void **state)
{
    struct scene *s = *state;
    assert_int_equal(client_state(s->client), CLIENT_OPEN);
    client_destroy(s->client);
    client_uri_close(&s->uri);
    buf_close(&s->output);
    return 0;
}

/* The server's handle is the channel. */
static void attach(struct scene *s, uint16_t channel)
{
    client_channel_open(s->client, channel, 0);
    struct amqp10_attach request = written(s).attach;
    assert_non_null(memmem(request.source.data, request.source.size, "/queues/q", strlen("/queues/q")));
    answer(s, (struct amqp10_performative){.code = AMQP10_ATTACH,
                                           .attach = {.name = request.name,
                                                      .handle = channel,
                                                      .source = request.source,
                                                      .initial_delivery_count = amqp10_some(0)}});
    assert_int_equal(s->last.kind, CLIENT_EVENT_ANSWERED);
    assert_int_equal(s->last.channel, channel);
}

static void transfer(struct scene *s, uint16_t channel, uint32_t id, bool more)
{
    struct amqp10_transfer t = {.handle = channel, .delivery_id = amqp10_some(id), .more = more};
    answer(s, (struct amqp10_performative){.code = AMQP10_TRANSFER, .transfer = t});
}

static void each_link_has_its_own_tags(void **state)
{
    struct scene *s = *state;
    attach(s, 1);
    attach(s, 2);
    transfer(s, 1, 5, true);
    transfer(s, 2, 6, false);
    assert_int_equal(s->last.channel, 2);
    assert_int_equal((uint32_t)s->tag, 6);
    transfer(s, 1, 5, false);
    assert_int_equal(s->last.channel, 1);
    client_ack(s->client, 1, s->tag, false);
    struct amqp10_disposition disposition = written(s).disposition;
    assert_int_equal(disposition.first, 5);
    assert_int_equal(disposition.last.value, 5);
}

static void a_detached_link_can_be_used_again(void **state)
{
    struct scene *s = *state;
    attach(s, 1);
    answer(s, (struct amqp10_performative){.code = AMQP10_DETACH, .detach = {.handle = 1, .closed = true}});
    assert_int_equal(s->last.kind, CLIENT_EVENT_CHANNEL_CLOSED);
    assert_int_equal(written(s).code, AMQP10_DETACH);
    attach(s, 1);
    transfer(s, 1, 0, false);
    assert_int_equal(s->last.kind, CLIENT_EVENT_DELIVERED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_link_has_its_own_tags, open_scene, close_scene),
        cmocka_unit_test_setup_teardown(a_detached_link_can_be_used_again, open_scene, close_scene),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
