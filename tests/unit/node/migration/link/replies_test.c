#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "node/migration/link/migration_internal.h"

enum { START_MS = 1000, ARRIVAL_MS = 1500 };

#define REPLY_QUEUE "amq.gen-1"

/* A link that has no connections, and has listed both brokers once. */
static int set_up(void **state)
{
    static char uri[] = "http://127.0.0.1";
    struct migration *m = *state = mem_zalloc(sizeof *m);
    m->definition.management_uri = uri;
    m->definition.drain_to = MIGRATION_NEITHER;
    catalog_init(&m->catalog, m);
    catalog_begin(&m->catalog, MIGRATION_RABBITMQ, START_MS);
    catalog_begin(&m->catalog, MIGRATION_WARREN, START_MS);
    m->now_ms = ARRIVAL_MS;
    return 0;
}

static int tear_down(void **state)
{
    struct migration *m = *state;
    catalog_close(&m->catalog);
    mem_free(m);
    return 0;
}

/* Returns true if a request from a caller on `side` may be moved. No listing has its reply queue, whose proxy exists. */
static bool may_move(struct migration *m, enum migration_side side)
{
    struct migration_name storage;
    struct slice replacement = {0};
    catalog_queue(&m->catalog, slice_str(REPLY_QUEUE))->at[migration_other(side)].proxy.exists = true;
    const struct queue_side *from = &catalog_queue(&m->catalog, slice_str("requests"))->at[side];
    return reply_prepare(from, slice_str(REPLY_QUEUE), ARRIVAL_MS, &storage, &replacement);
}

static void a_waiting_request_asks_for_a_listing(void **state)
{
    struct migration *m = *state;
    assert_false(migration_needs_listing(m));
    assert_false(may_move(m, MIGRATION_RABBITMQ));
    assert_true(migration_needs_listing(m));
    catalog_begin(&m->catalog, MIGRATION_RABBITMQ, m->now_ms); /* It may have begun before the caller's binding. */
    assert_false(may_move(m, MIGRATION_RABBITMQ));
    assert_true(migration_needs_listing(m));
    catalog_begin(&m->catalog, MIGRATION_RABBITMQ, ++m->now_ms);
    assert_true(may_move(m, MIGRATION_RABBITMQ));
    assert_false(migration_needs_listing(m));
}

static void a_caller_in_warren_needs_no_listing_of_rabbitmq(void **state)
{
    struct migration *m = *state;
    assert_false(may_move(m, MIGRATION_WARREN));
    assert_false(migration_needs_listing(m));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_waiting_request_asks_for_a_listing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_caller_in_warren_needs_no_listing_of_rabbitmq, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
