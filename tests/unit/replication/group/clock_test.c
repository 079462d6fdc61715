/* The time that machines count by goes on as time passes, whatever wall clocks say. */
#include "tests/unit/replication/group/group_bench.h"

enum { HOUR_MS = 3600000, LEADERS_MS = 5000000 /* far from our wall clock */ };

/* A machine that remembers the last entry's time, instead of the bench's that knows no time. */
struct timed {
    struct bench *bench;
    struct machine_ops ops;
    uint64_t time_ms;
    struct entry_wall wall; /* of the last entry */
};

static void apply_timed(void *self, const struct entry *e, struct effects *effects)
{
    struct timed *t = self;
    struct entry_cursor cursor;
    (void)effects;
    assert_int_equal(entry_cursor_init(&cursor, e), 0);
    assert_true(cursor.time_ms >= t->time_ms);
    t->time_ms = cursor.time_ms;
    t->wall = entry_wall(e);
}

static uint64_t time_of(void *self)
{
    return ((struct timed *)self)->time_ms;
}

static uint64_t never(void *self)
{
    (void)self;
    return UINT64_MAX;
}

static void open_timed(struct bench *b, struct timed *t)
{
    struct err err;
    *t = (struct timed){.bench = b, .ops = {.apply = apply_timed, .time_ms = time_of, .deadline_ms = never}};
    b->params.machine = (struct machine){&t->ops, t};
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, &err), 0);
}

static void turn_at(struct bench *b, uint64_t wall_ms)
{
    log_flush(b->log);
    while (jobs_pending(b->jobs)) jobs_step(b->jobs);
    group_durable(b->group, b->now_ms);
    group_turn(b->group, b->now_ms, wall_ms);
}

/* What an entry says that is sealed after `passed_ms`, while the wall clock shows `wall_ms`. */
static uint64_t time_sealed(struct bench *b, struct timed *t, uint64_t passed_ms, uint64_t wall_ms)
{
    struct blob *chunk = blob_copy("chunk", 5);
    b->now_ms += passed_ms;
    assert_int_equal(group_propose(b->group, (struct part){chunk, 0, chunk->size}), 0);
    turn_at(b, wall_ms);
    acknowledge(b, 2);
    return t->time_ms;
}

static void a_leaders_clock_that_jumps_changes_nothing(void **state)
{
    struct bench *b = *state;
    struct timed t;
    open_timed(b, &t);
    become_leader(b);
    uint64_t wall = WALL_CLOCK_MS + b->now_ms, began = b->now_ms;
    uint64_t first = time_sealed(b, &t, 0, wall);
    assert_int_equal(first, wall); /* nobody knew the time before */
    for (int i = 1; i < 5; i++) {
        uint64_t wrong = i % 2 ? wall + HOUR_MS : wall - HOUR_MS, passed = b->now_ms + 40 - began;
        assert_int_equal(time_sealed(b, &t, 40, wrong), first + passed);
    }
}

static void send_time(struct bench *b, uint64_t index, uint64_t time_ms)
{
    struct part header = entry_header(time_ms);
    struct entry *e = entry_create(ENTRY_COMMAND, index, 2, &header, 1);
    say_entries(b, 2,
                (struct core_message){.type = CORE_APPEND_ENTRIES,
                                      .term = 2,
                                      .prev_index = index - 1,
                                      .prev_term = index > 2 ? 2 : 1,
                                      .commit = index,
                                      .entry_count = 1,
                                      .entries = &e});
    entry_unref(e);
}

static void the_next_leader_goes_on_with_the_last_ones_time(void **state)
{
    struct bench *b = *state;
    struct timed t;
    open_timed(b, &t);
    send_time(b, 2, LEADERS_MS);
    uint64_t heard_ms = b->now_ms;
    turn(b);
    turn(b);
    assert_int_equal(t.time_ms, LEADERS_MS);
    become_leader(b);
    uint64_t passed = b->now_ms + 10 - heard_ms;
    assert_int_equal(time_sealed(b, &t, 10, WALL_CLOCK_MS), LEADERS_MS + passed);
}

/* Peer 2 goes on answering heartbeats. */
static void wait_idle(struct bench *b, uint64_t ms)
{
    for (uint64_t end = b->now_ms + ms; b->now_ms < end;) {
        for (int i = 0; i < 50; i++) turn(b);
        acknowledge(b, 2);
    }
}

static void a_member_that_comes_back_to_an_idle_group_hears_the_time(void **state)
{
    struct bench *b = *state;
    struct timed t;
    open_timed(b, &t);
    become_leader(b);
    time_sealed(b, &t, 0, WALL_CLOCK_MS);
    group_node_dead(b->group, 3, b->now_ms);
    uint64_t index = status(b).last_index;
    wait_idle(b, 3000);
    assert_int_equal(status(b).last_index, index); /* nobody needs it */
    acknowledge(b, 3);
    acknowledge(b, 2);
    turn(b);
    assert_int_equal(status(b).last_index, index + 1); /* At once, because that member may be the next to lead. */
    wait_idle(b, 1000);
    assert_int_equal(status(b).last_index, index + 1);
}

static bool always(void *self)
{
    (void)self;
    return true;
}

/* Leads a machine of feature level 5 whose last entry is from before an outage. */
static void lead_after_outage(struct bench *b, struct timed *t)
{
    open_timed(b, t);
    t->ops.uses_wall_clock = always;
    t->time_ms = LEADERS_MS;
    become_leader(b);
    acknowledge(b, 2);
}

static void after_an_outage_the_time_continues_from_the_last_entry(void **state)
{
    struct bench *b = *state;
    struct timed t;
    lead_after_outage(b, &t);
    assert_int_equal(t.time_ms, LEADERS_MS);
    assert_true(t.wall.after_outage);
    uint64_t sealed_ms = t.wall.ms - WALL_CLOCK_MS, passed_ms = b->now_ms + 40 - sealed_ms;
    assert_int_equal(time_sealed(b, &t, 40, WALL_CLOCK_MS + b->now_ms + 40), LEADERS_MS + passed_ms);
    assert_false(t.wall.after_outage);
}

static void the_time_continues_from_the_downtime_that_the_machine_has_added(void **state)
{
    struct bench *b = *state;
    struct timed t;
    lead_after_outage(b, &t);
    t.time_ms += HOUR_MS;
    uint64_t index = status(b).last_index;
    turn(b);
    assert_int_equal(status(b).last_index, index);
    assert_int_equal(time_sealed(b, &t, 40, WALL_CLOCK_MS + b->now_ms + 40), LEADERS_MS + HOUR_MS + 40);
}

static void an_idle_leader_writes_an_entry_when_its_wall_clock_steps(void **state)
{
    struct bench *b = *state;
    struct timed t;
    lead_after_outage(b, &t);
    uint64_t index = status(b).last_index;
    turn_at(b, WALL_CLOCK_MS + b->now_ms + ENTRY_CLOCK_STEP_MS / 2);
    assert_int_equal(status(b).last_index, index);
    turn_at(b, WALL_CLOCK_MS + b->now_ms - HOUR_MS);
    assert_int_equal(status(b).last_index, index + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_leaders_clock_that_jumps_changes_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_next_leader_goes_on_with_the_last_ones_time, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_member_that_comes_back_to_an_idle_group_hears_the_time, set_up, tear_down),
        cmocka_unit_test_setup_teardown(after_an_outage_the_time_continues_from_the_last_entry, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_time_continues_from_the_downtime_that_the_machine_has_added, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(an_idle_leader_writes_an_entry_when_its_wall_clock_steps, set_up, tear_down),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
