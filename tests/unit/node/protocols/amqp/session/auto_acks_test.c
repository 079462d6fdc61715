/* Automatic acknowledgements, with a socket that takes any number of bytes at a time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/random.h"
#include "node/protocols/common/connection/conn.h"
#include "node/queue/machine/command.h"
#include "node/queue/machine/window_limit.h"
#include "tests/unit/node/protocols/amqp/session/harness.h"

enum { MESSAGES_MAX = 4000, BODY_MAX = 700000, SEEDS = 150, UNSETTLED = 0xff };

struct fixture {
    struct harness h; /* first, because the backend gets it as `self` */
    struct buf wire;  /* what the kernel has taken */
    uint8_t outcomes[MESSAGES_MAX + 1];
};

static void record_settle(void *self, struct backend_channel *c, uint32_t group, uint64_t first, uint64_t last,
                          uint8_t outcome, uint32_t spare)
{
    struct fixture *f = self;
    (void)c, (void)group, (void)spare;
    for (uint64_t dseq = first; dseq <= last; dseq++) {
        assert_int_equal(f->outcomes[dseq], UNSETTLED);
        f->outcomes[dseq] = outcome;
    }
}

static void fixture_open(struct fixture *f)
{
    harness_open(&f->h);
    harness_queue(&f->h, "q");
    say_consume(&f->h, 1, "q", "c", true);
    hears(&f->h, "1 basic.consume-ok consumer_tag=\"c\"");
    f->h.backend.settle = record_settle;
    f->wire = (struct buf){0};
    memset(f->outcomes, UNSETTLED, sizeof f->outcomes);
}

static void fixture_close(struct fixture *f)
{
    harness_close(&f->h);
    buf_close(&f->wire);
}

static void deliver(struct fixture *f, size_t size)
{
    static uint8_t body[BODY_MAX];
    struct session_delivery d = {.group = 1, .consumer = 1, .dseq = ++f->h.dseq};
    d.content.properties = slice_of("\0\0", 2);
    d.content.body = slice_of(body, size);
    session_deliver(f->h.session, 1, &d);
    session_turn_end(f->h.session, f->h.now_ms);
}

static void write_some(struct fixture *f, size_t bytes)
{
    for (struct buf *out; bytes && (out = session_output(f->h.session))->size;) {
        size_t size = bytes < out->size ? bytes : out->size;
        buf_put(&f->wire, out->data, size);
        buf_consume(out, size);
        bytes -= size;
        session_written(f->h.session, f->h.now_ms);
    }
}

/* Returns the number of whole messages on the wire, and sets `last_method` to that of its last frame, or to 0. */
static uint64_t count_received(const struct fixture *f, unsigned *last_method)
{
    struct slice rest = buf_slice(&f->wire);
    struct amqp_frame frame;
    struct amqp_method method;
    struct amqp_content_header header = {0};
    uint64_t count = 0;
    while (rest.size && amqp_frame_parse(rest, 0, &frame) == AMQP_PARSE_DONE) {
        *last_method = 0;
        if (frame.type == AMQP_FRAME_METHOD) {
            assert_int_equal(header.body_size, 0);
            assert_int_equal(amqp_method_decode(frame.payload, &method), 0);
            *last_method = amqp_method_number(&method);
        } else if (frame.type == AMQP_FRAME_HEADER) {
            amqp_content_header_decode(frame.payload, &header);
        } else {
            header.body_size -= frame.payload.size;
            count += !header.body_size;
        }
        size_t size = frame.payload.size + AMQP_FRAME_OVERHEAD;
        rest = slice_of(rest.data + size, rest.size - size);
    }
    if (rest.size) *last_method = 0;
    return count;
}

static uint64_t count_outcomes(const struct fixture *f, uint8_t outcome)
{
    uint64_t count = 0;
    for (uint64_t dseq = 1; dseq <= f->h.dseq; dseq++) count += f->outcomes[dseq] == outcome;
    return count;
}

static void a_message_is_acknowledged_with_its_last_byte(void **state)
{
    (void)state;
    struct fixture f;
    fixture_open(&f);
    deliver(&f, 10);
    size_t size = conn_output_size(conn_of(f.h.session));
    assert_int_equal(session_output_bytes(f.h.session), size + WINDOW_DELIVERY_BYTES);
    deliver(&f, 10);
    write_some(&f, size - 1);
    assert_int_equal(f.outcomes[1], UNSETTLED);
    write_some(&f, 1);
    assert_int_equal(f.outcomes[1], SETTLE_ACK);
    conn_of(f.h.session)->socket_bytes = 1;
    write_some(&f, size);
    assert_int_equal(f.outcomes[2], UNSETTLED);
    conn_of(f.h.session)->socket_bytes = 0;
    conn_acknowledge_sent(conn_of(f.h.session));
    assert_int_equal(f.outcomes[2], SETTLE_ACK);
    fixture_close(&f);
}

static void many_waiting_acknowledgements_pause_the_deliveries(void **state)
{
    (void)state;
    struct fixture f;
    fixture_open(&f);
    f.h.settings.output_high_water = 1 << 20;
    while (session_wants_deliveries(f.h.session)) deliver(&f, 1);
    assert_int_equal(f.h.dseq, CONN_AUTO_ACKS_MAX);
    write_some(&f, 100);
    assert_true(session_wants_deliveries(f.h.session));
    fixture_close(&f);
}

static void a_closing_channel_acknowledges_only_what_the_kernel_has(void **state)
{
    (void)state;
    struct fixture f;
    struct amqp_method close = amqp_method_of(AMQP_CHANNEL_CLOSE);
    fixture_open(&f);
    for (unsigned i = 0; i < 4; i++) deliver(&f, 1000);
    write_some(&f, 2500);
    say(&f.h, 1, &close);
    write_some(&f, SIZE_MAX);
    assert_int_equal(count_outcomes(&f, SETTLE_ACK), 2);
    assert_int_equal(f.outcomes[3], UNSETTLED); /* It has begun to leave, so the close decides whether it counts. */
    assert_int_equal(f.outcomes[4], SETTLE_RELEASE);
    fixture_close(&f);
}

static void an_orderly_close_keeps_the_replies(void **state)
{
    (void)state;
    struct fixture f;
    struct amqp_method qos = amqp_method_of(AMQP_BASIC_QOS), close = amqp_method_of(AMQP_CONNECTION_CLOSE);
    unsigned last_method = 0;
    fixture_open(&f);
    f.h.settings.output_high_water = 1 << 20;
    for (unsigned i = 0; i < 3; i++) deliver(&f, 10);
    say(&f.h, 1, &qos);
    for (unsigned i = 0; i < 2; i++) deliver(&f, 10);
    say(&f.h, 0, &close);
    write_some(&f, SIZE_MAX);
    assert_int_equal(count_received(&f, &last_method), 3);
    assert_int_equal(last_method, AMQP_CONNECTION_CLOSE_OK);
    assert_int_equal(count_outcomes(&f, SETTLE_RELEASE), 3); /* The kernel did not have them at the close. */
    assert_int_equal(count_outcomes(&f, SETTLE_UNSEEN), 2);
    fixture_close(&f);
}

static void an_ending_connection_loses_nothing_and_repeats_little(void **state)
{
    (void)state;
    static const size_t sizes[] = {1, 300, 20000, 60000, 70000, BODY_MAX};
    uint64_t withdrawn = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct random random = {seed};
        struct fixture f;
        unsigned last_method = 0;
        uint64_t kinds = 1 + random_below(&random, sizeof sizes / sizeof *sizes);
        fixture_open(&f);
        for (uint64_t steps = random_below(&random, 80); steps; steps--)
            if (random_percent(&random, 80)) deliver(&f, sizes[random_below(&random, kinds)]);
            else write_some(&f, random_below(&random, 2 * sizes[kinds - 1] + 200));
        uint64_t in_kernel = count_received(&f, &last_method), acked = count_outcomes(&f, SETTLE_ACK);
        assert_in_range(acked, in_kernel - (in_kernel && conn_is_large(slice_of(sizes, sizes[kinds - 1]))), in_kernel);
        session_close(f.h.session, 320, "shutdown", f.h.now_ms);
        write_some(&f, SIZE_MAX);
        uint64_t received = count_received(&f, &last_method);
        assert_int_equal(last_method, AMQP_CONNECTION_CLOSE);
        assert_int_equal(count_outcomes(&f, SETTLE_ACK), acked);
        assert_int_equal(count_outcomes(&f, SETTLE_UNSEEN), f.h.dseq - received);
        for (uint64_t dseq = 1; dseq <= received; dseq++) assert_int_not_equal(f.outcomes[dseq], SETTLE_UNSEEN);
        if (!conn_is_large(slice_of(sizes, sizes[kinds - 1]))) assert_in_range(received, acked, acked + 1);
        withdrawn += f.h.dseq - received;
        fixture_close(&f);
    }
    assert_true(withdrawn > SEEDS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_message_is_acknowledged_with_its_last_byte),
        cmocka_unit_test(many_waiting_acknowledgements_pause_the_deliveries),
        cmocka_unit_test(a_closing_channel_acknowledges_only_what_the_kernel_has),
        cmocka_unit_test(an_orderly_close_keeps_the_replies),
        cmocka_unit_test(an_ending_connection_loses_nothing_and_repeats_little),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
