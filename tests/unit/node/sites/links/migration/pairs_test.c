#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "node/sites/links/migration/lane_internal.h"
#include "node/sites/links/migration/migration_internal.h"

enum { START_MS = 1000, WATCH_MS = 10 };

/* A link that has no connections. The tests enter its listings and counts. */
static int set_up(void **state)
{
    static struct relay_budget budget;
    static struct migration_host host = {.budget = &budget};
    struct migration *m = *state = mem_zalloc(sizeof *m);
    m->now_ms = START_MS;
    m->definition.drain_to = MIGRATION_NEITHER;
    catalog_init(&m->catalog, m);
    for (enum migration_side side = 0; side < MIGRATION_NEITHER; side++) {
        m->endpoints[side].host = &host;
        lane_init(&m->lanes[side], &m->endpoints[side], &m->endpoints[migration_other(side)], "test", migration_address);
        m->lanes[side].now_ms = m->now_ms;
        catalog_begin(&m->catalog, side, m->now_ms);
    }
    return 0;
}

static int tear_down(void **state)
{
    struct migration *m = *state;
    for (enum migration_side side = 0; side < MIGRATION_NEITHER; side++) lane_close(&m->lanes[side]);
    catalog_close(&m->catalog);
    mem_free(m);
    return 0;
}

static struct known_queue *add_pair(struct migration *m, const char *name, uint64_t length, uint64_t bytes)
{
    catalog_add_queue(&m->catalog, MIGRATION_RABBITMQ, slice_str(name), PRESENCE_LASTING);
    struct queue_side *s = catalog_add_queue(&m->catalog, MIGRATION_WARREN, slice_str(name), PRESENCE_LASTING);
    catalog_set_limits(&m->catalog, s, &(struct queue_limits){.length = length, .bytes = bytes});
    return s->queue;
}

static void count(struct known_queue *q, uint32_t on_rabbitmq, uint32_t in_warren, uint64_t ready_in_warren)
{
    uint64_t now_ms = q->migration->now_ms += WATCH_MS;
    count_record(&q->at[MIGRATION_RABBITMQ], 0, on_rabbitmq, now_ms);
    count_record(&q->at[MIGRATION_WARREN], ready_in_warren, in_warren, now_ms);
    pair_steer(q);
}

static bool is_watched_in_overlap(struct known_queue *q)
{
    count(q, 1, 1, 0);
    return count_is_watched(q);
}

static void only_short_queues_are_watched(void **state)
{
    struct migration *m = *state;
    assert_true(is_watched_in_overlap(add_pair(m, "few", 50, QUEUE_LIMIT_NONE)));
    assert_true(is_watched_in_overlap(add_pair(m, "small", QUEUE_LIMIT_NONE, 1 << 20)));
    assert_false(is_watched_in_overlap(add_pair(m, "long", 1000000, QUEUE_LIMIT_NONE)));
    assert_false(is_watched_in_overlap(add_pair(m, "unlimited", QUEUE_LIMIT_NONE, QUEUE_LIMIT_NONE)));
    m->watched_queues = 1;
    assert_int_equal(count_watch_period_ms(m), WATCH_MS);
    m->watched_queues = MIGRATION_COUNTS_PER_S;
    assert_int_equal(count_watch_period_ms(m), 1000);
}

static void a_short_queue_flows_at_once_when_its_old_consumer_stops(void **state)
{
    struct migration *m = *state;
    struct known_queue *q = add_pair(m, "few", 50, QUEUE_LIMIT_NONE);
    count(q, 1, 1, 0);
    count(q, 1, 1, 0);
    const struct flow *f = q->at[MIGRATION_RABBITMQ].flow;
    assert_true(f && !f->is_wanted);
    count(q, 0, 1, 0);
    assert_true(f->is_wanted);
    assert_int_equal(f->reading.step, READING_PLAIN);
    m->now_ms += DIRECTION_GRACE_MS;
    count(q, 0, 1, 0);
    assert_false(count_is_watched(q));
}

static void a_sign_of_amqp10_keeps_the_look(void **state)
{
    struct migration *m = *state;
    struct known_queue *q = add_pair(m, "few", 50, QUEUE_LIMIT_NONE);
    lane_note_amqp10(&m->lanes[MIGRATION_RABBITMQ], m->now_ms);
    count(q, 1, 1, 0);
    count(q, 0, 1, 0);
    assert_true(q->at[MIGRATION_RABBITMQ].flow->is_wanted);
    assert_int_equal(q->at[MIGRATION_RABBITMQ].flow->reading.step, READING_FIRST);
}

static void a_batch_ends_when_its_readers_have_left(void **state)
{
    struct known_queue *q = add_pair(*state, "few", 50, QUEUE_LIMIT_NONE);
    count(q, 1, 1, 5);
    assert_true(q->at[MIGRATION_WARREN].flow->is_wanted);
    count(q, 0, 1, 0);
    assert_false(q->at[MIGRATION_WARREN].flow->is_wanted);
    assert_true(q->at[MIGRATION_RABBITMQ].flow->is_wanted);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_short_queues_are_watched, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_short_queue_flows_at_once_when_its_old_consumer_stops, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_sign_of_amqp10_keeps_the_look, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_batch_ends_when_its_readers_have_left, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
