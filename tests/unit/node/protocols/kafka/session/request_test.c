/* A large response to a Fetch arrives unchanged, and waits in the pool, from where it can go to a file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/protocols/kafka/session/core.h"
#include "tests/unit/node/protocols/kafka/session/client.h"

enum { PARTITIONS = 100, VERSION = 12, LARGE_BYTES = 2 * OUTPUT_COPIED_MAX, HEADS_BYTES = 64 * PARTITIONS };
enum { UNEVEN_STEP = 10007 };

/* Stands for a socket that takes up to `step` bytes of each sequel. Returns how many that were. */
static size_t send_with_sequels(struct fixture *f, size_t step)
{
    struct conn *c = conn_of(f->h.session);
    size_t total = 0;
    c->sends_from_pool = true;
    for (struct buf *out; (out = session_output(f->h.session))->size;) {
        struct slice sequel = conn_output_sequel(c);
        if (sequel.size > step) sequel.size = step;
        buf_put_slice(&f->output, buf_slice(out));
        buf_put_slice(&f->output, sequel);
        buf_clear(out);
        conn_output_sequel_sent(c, sequel.size);
        total += sequel.size;
    }
    return total;
}

/* The first partition has large records, and each other one has `small_bytes`. With a `step` of 0, all is copied. */
static void check_response(size_t small_bytes, size_t step)
{
    struct fixture f;
    struct buf expected = {0};
    struct blob *blob = blob_create(LARGE_BYTES);
    struct kafka_fetch_partition_result partitions[PARTITIONS];
    struct kafka_fetch_topic_result topic = {.name = slice_str("t"), .partitions = {partitions, PARTITIONS}};
    struct kafka_fetch_response response = {.topics = {&topic, 1}};
    for (size_t i = 0; i < LARGE_BYTES; i++) blob->data[i] = (uint8_t)(i % UINT8_MAX);
    for (int32_t i = 0; i < PARTITIONS; i++)
        partitions[i] = (struct kafka_fetch_partition_result){
            .index = i, .records = slice_of(blob->data + i, i ? small_bytes : LARGE_BYTES), .records_blob = blob};
    kafka_response_encode(&expected, &(struct kafka_request_header){KAFKA_API_FETCH, VERSION}, &response);

    client_init(&f, LEVEL_NOW);
    struct kafka_session *s = (struct kafka_session *)f.h.session;
    struct kafka_request *r = kafka_request_create(s, 0);
    r->key = KAFKA_API_FETCH;
    r->version = VERSION;
    kafka_respond(s, r, &response);
    kafka_request_end(s, r);
    blob_unref(blob);
    assert_in_range(conn_output_size(&s->conn) - f.h.session->account.bytes, 0, HEADS_BYTES);
    if (step) assert_true(send_with_sequels(&f, step) > LARGE_BYTES / 2);
    fixture_turn(&f, 0);
    assert_int_equal(conn_output_end(&s->conn), expected.size);
    assert_int_equal(f.h.session->account.bytes, 0);
    assert_true(slice_equal(buf_slice(&f.output), buf_slice(&expected)));
    buf_close(&expected);
    fixture_close(&f);
}

static void large_records_beside_a_few_others(void **state)
{
    (void)state;
    check_response(1, 0);
    check_response(1, UNEVEN_STEP);
    check_response(1, SIZE_MAX);
}

static void large_records_beside_many_smaller_ones(void **state)
{
    (void)state;
    check_response(OUTPUT_COPIED_MAX, 0);
    check_response(OUTPUT_COPIED_MAX, SIZE_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(large_records_beside_a_few_others),
                                       cmocka_unit_test(large_records_beside_many_smaller_ones)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
