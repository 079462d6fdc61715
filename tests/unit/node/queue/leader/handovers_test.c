/* The memory that a source's leader claims for moves, with the test in the place of Raft and of the target's group. */
#include "node/queue/leader/leader_internal.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/unacked_budget.h"
#include "replication/group/group_internal.h"
#include "router/handover.h"
#include "router/members.h"
#include "router/policy.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { FIRST = 1, SECOND = 2, SOURCE = 1, TARGET = 2, GROUPS = 3 };
enum { BACKLOG_BYTES = 10000, CLAIM_BYTES = 4 * BACKLOG_BYTES, RESIDENT_BYTES = 1 << 20, TICK_MS = 100 };

struct source {
    struct broker broker; /* first, so that take_queue() finds the rest */
    struct broker_io io;
    struct leader leaders[GROUPS];
    struct group group;
    struct host host;
    struct bench *bench;
    unsigned frozen_queues, sent_queues;
};

static uint64_t resident_bytes(void)
{
    return RESIDENT_BYTES;
}

static uint64_t reserved_bytes(const struct source *s)
{
    return memory_account_total(memory_account_of(&s->broker), USE_RESERVED);
}

static void set_free_bytes(struct source *s, uint64_t bytes)
{
    memory_account_of(&s->broker)->usable_bytes = RESIDENT_BYTES + bytes;
}

static void take_queue(struct broker *b, struct mail *m)
{
    struct source *s = (struct source *)b;
    assert_true(reserved_bytes(s) >= CLAIM_BYTES);
    s->sent_queues++;
    mail_destroy(m);
}

static void change(struct topology *t, struct topology_command command)
{
    struct topology_result result;
    topology_apply(t, topology_index(t) + 1, &command, &result);
    assert_int_equal(result.reply_code, 0);
}

static void begin_move(struct source *s, uint64_t queue, const char *name)
{
    static char body[BACKLOG_BYTES + 1];
    struct topology *t = s->broker.params.topology;
    change(t, (struct topology_command){
                  .type = TOPOLOGY_QUEUE_DECLARE, .vhost = slice_str("/"), .name = slice_str(name), .group = SOURCE});
    change(t, handover_begin_command(queue, TARGET));
    configure_at(s->bench, topology_index(t), queue, plain_settings());
    sync_to(s->bench, topology_index(t), true);
    publish(s->bench, queue, memset(body, 'x', BACKLOG_BYTES));
    s->host.settings_version = policy_version(t);
}

static int set_up(void **state)
{
    struct source *s = *state = mem_zalloc(sizeof *s);
    struct topology *t = topology_create(GROUPS - 1);
    struct topology_command member = member_tell_command(BENCH_NODE, slice_str("a"), slice_str(""), slice_str(""), slice_str(""));
    member.group = LEVEL_OF_VERSION_1_2;
    change(t, member);
    change(t, members_level_command(LEVEL_OF_VERSION_1_2));
    s->bench = bench_create();
    s->leaders[TARGET] = (struct leader){.node = BENCH_NODE, .term = 1};
    s->broker.params = (struct broker_params){.node = BENCH_NODE, .shard_count = 1, .group_count = GROUPS, .topology = t};
    s->broker.io = &s->io;
    s->broker.leaders = s->leaders;
    s->broker.take_for_group = take_queue;
    s->host = (struct host){.broker = &s->broker, .id = SOURCE, .group = &s->group, .queues = s->bench->queues};
    list_init(&s->broker.awake);
    list_init(&s->host.awake_link);
    ports_open(&s->broker);
    s->broker.ports->refresh_answered = UINT64_MAX; /* The topology is always confirmed. */
    memory_account_of(&s->broker)->resident_bytes = resident_bytes;
    begin_move(s, FIRST, "first");
    begin_move(s, SECOND, "second");
    return 0;
}

static int tear_down(void **state)
{
    struct source *s = *state;
    handovers_stop(&s->host);
    assert_int_equal(reserved_bytes(s), 0);
    ports_close(&s->broker);
    chunk_writer_close(&s->host.system);
    topology_destroy(s->broker.params.topology);
    bench_destroy(s->bench);
    mem_free(s);
    return 0;
}

/* Gives the leader a turn, and applies what it has proposed. Returns the number of frozen queues. */
static unsigned turn(struct source *s)
{
    s->broker.now_ms += TICK_MS;
    handovers_wake(&s->host);
    handovers_turn(&s->host);
    if (chunk_writer_empty(&s->host.system)) return s->frozen_queues;
    bench_apply(s->bench, chunk_writer_finish(&s->host.system, 0));
    for (size_t i = 0; i < s->bench->effects.count; i++) s->frozen_queues += s->bench->effects.items[i].type == EFFECT_HANDOVER;
    return s->frozen_queues;
}

static void moves_take_turns_with_the_memory(void **state)
{
    struct source *s = *state;
    set_free_bytes(s, CLAIM_BYTES / 2);
    assert_int_equal(turn(s), 0);
    assert_int_equal(reserved_bytes(s), 0);
    set_free_bytes(s, 2 * CLAIM_BYTES);
    assert_int_equal(turn(s), 1);
    assert_in_range(reserved_bytes(s), CLAIM_BYTES, 2 * CLAIM_BYTES);
    assert_int_equal(turn(s), 1);
    assert_int_equal(s->sent_queues, 1);
    assert_int_equal(reserved_bytes(s), 0);
    assert_int_equal(turn(s), 2);
}

static void a_new_leader_sends_frozen_queues_without_free_memory(void **state)
{
    struct source *s = *state;
    assert_int_equal(turn(s), 2);
    handovers_stop(&s->host);
    set_free_bytes(s, 0);
    turn(s);
    assert_int_equal(s->sent_queues, 2);
}

static void a_move_holds_no_memory_while_its_target_has_no_leader(void **state)
{
    struct source *s = *state;
    assert_int_equal(turn(s), 2);
    s->leaders[TARGET].node = 0;
    turn(s);
    assert_int_equal(reserved_bytes(s), 0);
    s->leaders[TARGET].node = BENCH_NODE;
    turn(s);
    assert_int_equal(s->sent_queues, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(moves_take_turns_with_the_memory, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_new_leader_sends_frozen_queues_without_free_memory, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_move_holds_no_memory_while_its_target_has_no_leader, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
