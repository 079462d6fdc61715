/* When the commit of a half message is answered: once its message is in its queues, and nothing of the same port before. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/pending_kind.h"

enum { NODE = 1, SHARDS = 2, OTHER_SHARD = 1, TOLD_MAX = 8, LETTER = 7 };

/* A leader on shard 0 whose ports live on shard 1. */
struct bench {
    struct broker broker;
    struct host host;
    struct broker_io io;
    struct mail *outbox_nodes[BROKER_NODES_MAX], *outbox_shards[SHARDS];
    struct effects effects;
    uint64_t told[TOLD_MAX]; /* numbers, in the order in which ports heard them */
    size_t count;
};

static void posted(void *self, uint16_t shard, struct mail *m)
{
    struct bench *b = self;
    assert_int_equal(shard, OTHER_SHARD);
    for (size_t i = 0; i < m->effects.count; i++) {
        assert_in_range(b->count, 0, TOLD_MAX - 1);
        b->told[b->count++] = m->effects.items[i].number;
    }
    mail_destroy(m);
}

static int set_up(void **state)
{
    struct bench *b = mem_zalloc(sizeof *b);
    b->io = (struct broker_io){.self = b, .post = posted};
    b->broker.io = &b->io;
    b->broker.params.node = NODE;
    b->broker.params.shard_count = SHARDS;
    b->broker.now_ms = 1;
    b->host.broker = &b->broker;
    b->host.outbox_nodes = b->outbox_nodes;
    b->host.outbox_shards = b->outbox_shards;
    list_init(&b->host.committed);
    effects_init(&b->effects);
    *state = b;
    return 0;
}

static int tear_down(void **state)
{
    struct bench *b = *state;
    committed_abandon(&b->host);
    effects_close(&b->effects);
    mem_free(b);
    return 0;
}

static uint64_t port(uint32_t number)
{
    return port_id(NODE, 0, number * BROKER_SHARDS_MAX + OTHER_SHARD);
}

static void applied(struct bench *b, uint32_t of, uint64_t number)
{
    effects_add(&b->effects, EFFECT_APPLIED, port(of))->number = number;
}

static void letter(struct bench *b, uint8_t reason)
{
    struct effect *e = effects_add(&b->effects, EFFECT_DEAD_LETTER, 0);
    e->code = reason;
    e->number = LETTER;
}

static void carry(struct bench *b)
{
    carry_effects(&b->host, &b->effects);
    effects_clear(&b->effects);
    committed_turn(&b->host);
}

static void expect(const struct bench *b, const uint64_t *numbers, size_t count)
{
    assert_int_equal(b->count, count);
    if (count) assert_memory_equal(b->told, numbers, count * sizeof *numbers);
}

static void a_commit_waits_for_its_queues(void **state)
{
    struct bench *b = *state;
    letter(b, PENDING_COMMITTED);
    applied(b, 1, 10);
    applied(b, 2, 20);
    carry(b);
    applied(b, 1, 11);
    applied(b, 2, 21);
    carry(b);
    expect(b, (uint64_t[]){20, 21}, 2);
    b->host.dead_letter_done = LETTER;
    committed_turn(&b->host);
    applied(b, 1, 12);
    carry(b);
    expect(b, (uint64_t[]){20, 21, 10, 11, 12}, 5);
}

static void other_letters_keep_nobody_waiting(void **state)
{
    struct bench *b = *state;
    letter(b, DEAD_REJECTED);
    applied(b, 1, 10);
    letter(b, PENDING_ABANDONED);
    applied(b, 2, 20);
    carry(b);
    expect(b, (uint64_t[]){10, 20}, 2);
}

static void a_queue_out_of_reach_is_not_waited_for(void **state)
{
    struct bench *b = *state;
    letter(b, PENDING_COMMITTED);
    applied(b, 1, 10);
    carry(b);
    expect(b, NULL, 0);
    b->broker.now_ms += PORT_SILENCE_MS;
    committed_turn(&b->host);
    expect(b, (uint64_t[]){10}, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_commit_waits_for_its_queues, set_up, tear_down),
        cmocka_unit_test_setup_teardown(other_letters_keep_nobody_waiting, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_queue_out_of_reach_is_not_waited_for, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
