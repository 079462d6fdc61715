/* Fetch when leaders are stale or silent. The test takes the place of the session's core. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/protocols/kafka/session/read_plan.h"

enum { PARTITIONS = 2, OFFSET = 10, WAIT_MS = 60000 };

/* Partition n is in the Raft group n + 1. */
struct fixture {
    struct kafka_session session;
    struct kafka_request request;
    struct backend backend;
    struct topology *topology;
    struct stream_query queries[PARTITIONS];
    int16_t errors[PARTITIONS];
};

static struct topology *topology_of(void *self)
{
    return ((struct fixture *)self)->topology;
}

static void query_streams(void *self, struct backend_channel *c, const struct stream_query *query)
{
    (void)c;
    ((struct fixture *)self)->queries[query->group - 1] = *query;
}

enum rule_result kafka_find_partition(struct kafka_session *s, struct slice topic, int32_t partition,
                                      enum kafka_use use, const struct queue_record **stream, int16_t *error)
{
    (void)topic, (void)use;
    *stream = topology_queue_by_id(topology_of(s), (uint64_t)partition + 1);
    *error = KAFKA_OK;
    return RULE_DONE;
}

enum kafka_progress kafka_respond(struct kafka_session *s, struct kafka_request *r, const void *body)
{
    struct fixture *f = (struct fixture *)s;
    const struct kafka_fetch_response *response = body;
    (void)r;
    for (size_t i = 0; i < PARTITIONS; i++) {
        f->errors[i] = response->topics.items[0].partitions.items[i].error;
        assert_int_equal(f->queries[i].count, 0); /* Its results would arrive after the request is freed. */
    }
    return KAFKA_DONE;
}

struct backend_channel *kafka_channel(struct kafka_session *s, enum kafka_family_id family, uint16_t lane)
{
    (void)s, (void)family, (void)lane;
    return NULL;
}

void kafka_wake(struct kafka_session *s)
{
    (void)s;
}

enum kafka_progress kafka_wait_for_rule(struct kafka_session *s)
{
    (void)s;
    return KAFKA_WAITS;
}

static enum kafka_progress step_after(struct fixture *f, uint64_t ms)
{
    f->session.conn.now_ms += ms;
    return kafka_fetch_family.routes[0].handler(&f->session, &f->request);
}

/* Answers the partition's query, which must be of this kind. */
static enum kafka_progress reply(struct fixture *f, uint32_t partition, uint8_t kind, uint64_t first, uint64_t next)
{
    struct stream_query query = f->queries[partition];
    assert_int_equal(query.kind, kind);
    f->queries[partition] = (struct stream_query){0};
    query.done(query.arg, query.group, &(struct stream_result){.id = partition, .first = first, .next = next}, 1);
    return step_after(f, 0);
}

static int set_up(void **state)
{
    struct fixture *f = *state = mem_zalloc(sizeof *f);
    struct kafka_fetch_request *request = &f->request.body.fetch;
    f->topology = topology_create(PARTITIONS);
    f->backend = (struct backend){.self = f, .topology = topology_of, .query_streams = query_streams};
    f->session.backend = f->session.principal.backend = &f->backend;
    f->session.states[KAFKA_FAMILY_FETCH] = kafka_arena_alloc(&f->request.arena, 1, kafka_fetch_family.state_size);
    *request = (struct kafka_fetch_request){.max_wait_ms = WAIT_MS, .min_bytes = 1, .max_bytes = INT32_MAX};
    KAFKA_ALLOC(&f->request.arena, request->topics, 1);
    KAFKA_ALLOC(&f->request.arena, request->topics.items[0].partitions, PARTITIONS);
    for (int32_t i = 0; i < PARTITIONS; i++) {
        struct topology_result result;
        struct topology_command declare = {
            .type = TOPOLOGY_QUEUE_DECLARE, .vhost = slice_str("/"), .name = slice_str(i ? "b" : "a"), .group = i + 1};
        topology_apply(f->topology, i + 1, &declare, &result);
        request->topics.items[0].partitions.items[i] =
            (struct kafka_fetch_partition){.index = i, .fetch_offset = OFFSET};
    }
    assert_int_equal(step_after(f, 1), KAFKA_WAITS);
    assert_int_equal(reply(f, 1, STREAM_QUERY_ENDS, 0, OFFSET), KAFKA_WAITS);
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    f->request.destroy_state(f->request.state);
    kafka_arena_close(&f->request.arena);
    topology_destroy(f->topology);
    mem_free(f);
    return 0;
}

static void an_offset_beyond_a_confirmed_end_is_out_of_range(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(reply(f, 0, STREAM_QUERY_ENDS, 0, OFFSET - 1), KAFKA_WAITS);
    assert_int_equal(reply(f, 0, STREAM_QUERY_CURRENT_ENDS, 0, OFFSET - 1), KAFKA_DONE);
    assert_int_equal(f->errors[0], KAFKA_OFFSET_OUT_OF_RANGE);
}

static void a_stale_end_is_corrected(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(reply(f, 0, STREAM_QUERY_ENDS, 0, OFFSET - 1), KAFKA_WAITS);
    assert_int_equal(reply(f, 0, STREAM_QUERY_CURRENT_ENDS, 0, OFFSET), KAFKA_WAITS);
    assert_int_equal(step_after(f, WAIT_MS), KAFKA_DONE);
    assert_int_equal(f->errors[0], KAFKA_OK);
}

static void an_end_that_cannot_be_confirmed_makes_the_client_retry(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(reply(f, 0, STREAM_QUERY_ENDS, 0, OFFSET - 1), KAFKA_WAITS);
    assert_int_equal(step_after(f, WAIT_MS), KAFKA_DONE);
    assert_int_equal(f->errors[0], KAFKA_NOT_LEADER_OR_FOLLOWER);
    assert_int_equal(f->errors[1], KAFKA_OK);
}

static void a_silent_group_does_not_stop_the_others(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(step_after(f, 1000), KAFKA_WAITS);
    assert_int_equal(reply(f, 1, STREAM_QUERY_WATCH, 0, OFFSET + 1), KAFKA_WAITS);
    assert_int_equal(f->queries[1].kind, STREAM_QUERY_READ);
}

static void retention_during_a_request_is_reported(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(reply(f, 0, STREAM_QUERY_ENDS, 0, OFFSET + 2), KAFKA_WAITS);
    assert_int_equal(reply(f, 0, STREAM_QUERY_READ, OFFSET + 1, OFFSET + 2), KAFKA_DONE);
    assert_int_equal(f->errors[0], KAFKA_OFFSET_OUT_OF_RANGE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_offset_beyond_a_confirmed_end_is_out_of_range, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_stale_end_is_corrected, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_end_that_cannot_be_confirmed_makes_the_client_retry, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_silent_group_does_not_stop_the_others, set_up, tear_down),
        cmocka_unit_test_setup_teardown(retention_during_a_request_is_reported, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
