/* x-expires while a group passes from an old feature level to level 5. */
#include "node/queue/leader/leader_internal.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { QUEUE = 1, OTHER_QUEUE = 2, EXPIRES_MS = 1000 };

/* A leader without a Raft group: the test applies what it writes. */
struct fixture {
    struct bench *bench;
    struct broker broker;
    struct host host;
};

static int set_up(void **state)
{
    struct fixture *f = mem_zalloc(sizeof *f);
    struct queue_settings s = plain_settings();
    s.expires_ms = EXPIRES_MS;
    f->bench = bench_create();
    configure(f->bench, QUEUE, s);
    f->broker.params.topology = topology_create(1);
    list_init(&f->broker.awake);
    f->host = (struct host){.broker = &f->broker, .queues = f->bench->queues, .leads = true};
    list_init(&f->host.awake_link);
    list_init(&f->host.doomed);
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    chunk_writer_close(&f->host.system);
    topology_destroy(f->broker.params.topology);
    bench_destroy(f->bench);
    mem_free(f);
    return 0;
}

/* The first entry after an outage ends the lease at the old level, and then raises the level. */
static void a_report_that_the_same_entry_takes_back_deletes_nothing(void **state)
{
    struct fixture *f = *state;
    struct bench *b = f->bench;
    lease_begin_term(&f->host);
    b->now_ms += (uint64_t)2 * EXPIRES_MS;
    sync_to(b, 1, true);
    hears(b, "unused q1");
    struct effects report;
    effects_init(&report);
    effects_add(&report, EFFECT_QUEUE_UNUSED, 0)->queue = QUEUE;
    carry_effects(&f->host, &report);
    effects_close(&report);
    assert_true(list_empty(&f->host.doomed));

    pass(b, EXPIRES_MS);
    hears(b, "unused q1");
    assert_false(queue_machine_keeps_queue(b->queues, QUEUE));
    assert_false(queue_machine_keeps_queue(b->queues, OTHER_QUEUE));
}

static void a_lease_that_an_outage_has_almost_used_up_restarts_with_the_new_level(void **state)
{
    struct fixture *f = *state;
    struct bench *b = f->bench;
    b->term++;
    pass(b, EXPIRES_MS - 1);
    lease_begin_term(&f->host);
    lease_restart_after_upgrade(&f->host);
    assert_true(chunk_writer_empty(&f->host.system)); /* Older replicas do not know the command. */

    configure_at(b, 1, OTHER_QUEUE, plain_settings());
    lease_restart_after_upgrade(&f->host);
    bench_apply(b, chunk_writer_finish(&f->host.system, 0));
    assert_true(f->host.resume_wanted);
    sync_to(b, 1, true);
    pass(b, EXPIRES_MS - 1);
    hears(b, "");
    lease_restart_after_upgrade(&f->host);
    assert_true(chunk_writer_empty(&f->host.system));
    pass(b, 1);
    hears(b, "unused q1");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_report_that_the_same_entry_takes_back_deletes_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_lease_that_an_outage_has_almost_used_up_restarts_with_the_new_level, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
