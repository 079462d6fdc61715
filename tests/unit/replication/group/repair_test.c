/* Which answers of a lagging peer show that no replica has a good copy, and how long an answer may take. */
#include "replication/group/lost.h"
#include "replication/group/repair_internal.h"
#include "replication/store/store_internal.h"
#include "tests/unit/replication/group/group_bench.h"

enum { RUN = 1, CURRENT_PEER = 2, LAGGING_PEER = 3, PASS_TURNS_MAX = 1000 };

static struct {
    uint8_t asked; /* the peer that has not answered yet */
    uint64_t request;
    uint8_t reported; /* enum copy_state, in the replica's own last answer */
} wire;

static void record_send(void *self, uint32_t group, uint8_t to, uint8_t kind, struct slice head,
                        const struct part *parts, uint32_t part_count)
{
    on_send(self, group, to, kind, head, parts, part_count);
    if (kind != GROUP_MESSAGE_TRANSFER) return;
    if (head.data[1] == TRANSFER_COPIES) wire.reported = head.data[head.size - 2];
    if (head.data[1] != TRANSFER_FETCH) return;
    wire.asked = to;
    wire.request = ((struct bench *)self)->transfer;
}

static enum machine_listing list_nothing(void *self, uint32_t segment, struct content_name *cursor, struct buf *items)
{
    (void)self, (void)segment, (void)cursor, (void)items;
    return LISTING_ENDS;
}

static void find_nothing(void *self, struct content_item *items, size_t count)
{
    (void)self, (void)items, (void)count;
}

static int set_up_damaged_batch(void **state)
{
    static struct machine_ops ops;
    static struct repair_counts counts;
    set_up(state);
    struct bench *b = *state;
    ops = counting;
    ops.list_contents = list_nothing;
    ops.find_contents = find_nothing;
    b->params.machine.ops = &ops;
    b->params.repair_counts = &counts;
    b->io.send = record_send;
    memset(&wire, 0, sizeof wire);
    open_and_lead(b);

    struct run *run = run_begin(b->store, RUN, 1, 0);
    struct blob *message = blob_copy("text", 4);
    struct run_line line = {.size = RUN_ENTRY_HEAD + message->size, .messages = 1, .entries = 1};
    runs_next_entry(b->store);
    run_append_message(run, &line, (struct part){message, 0, message->size});
    blob_unref(message);
    acknowledge(b, CURRENT_PEER);
    assert_true(disk_flip(b->disk, "/g/run-0000000000000001.data", RUN_ENTRY_HEAD));
    damage_mark(b->store, &run->damaged, &(struct err){.code = ERR_CORRUPT}, false);
    return 0;
}

/* Every field is small enough to be a varint of one byte. */
static void receive(struct bench *b, uint8_t peer, uint8_t type, const uint8_t *fields, size_t size)
{
    struct buf head = transfer_head(type, wire.request);
    buf_put(&head, fields, size);
    struct blob *message = blob_copy(head.data, head.size);
    group_receive(b->group, peer, GROUP_MESSAGE_TRANSFER, message, 0, message->size, b->now_ms);
    blob_unref(message);
    buf_close(&head);
}

/* Runs a pass in which the current peer reports damage, and the lagging one answers `first` and then `later`. */
static bool is_lost_after(struct bench *b, uint8_t first, uint8_t later)
{
    uint64_t pass = group_verify_damage(b->group);
    uint8_t applied = (uint8_t)status(b).applied_index;
    for (int i = 0; i < PASS_TURNS_MAX && group_lost(b->group)->pass < pass; i++) {
        acknowledge(b, CURRENT_PEER);
        uint8_t peer = wire.asked;
        wire.asked = 0;
        if (peer == CURRENT_PEER) receive(b, peer, TRANSFER_COPIES, (const uint8_t[]){applied, 1, COPY_DAMAGED, 0}, 4);
        if (peer != LAGGING_PEER) continue;
        receive(b, peer, TRANSFER_COPIES, (const uint8_t[]){(uint8_t)(applied - 1), 1, first, 0}, 4);
        first = later;
    }
    assert_int_equal(group_lost(b->group)->pass, pass);
    return group_lost(b->group)->total > 0;
}

static void damage_on_a_lagging_peer_counts(void **state)
{
    assert_true(is_lost_after(*state, COPY_DAMAGED, COPY_DAMAGED));
    assert_true(is_lost_after(*state, COPY_ABSENT, COPY_NOWHERE));
}

static void a_lagging_peer_that_may_have_a_copy_prevents_the_loss(void **state)
{
    assert_false(is_lost_after(*state, COPY_ABSENT, COPY_ABSENT));
    assert_false(is_lost_after(*state, COPY_INTACT, COPY_INTACT));
    assert_false(is_lost_after(*state, COPY_DAMAGED, COPY_INTACT));
}

static void an_answer_may_take_as_long_as_it_keeps_coming(void **state)
{
    struct bench *b = *state;
    group_verify_damage(b->group);
    for (int i = 0; i < PASS_TURNS_MAX && !wire.asked; i++) acknowledge(b, CURRENT_PEER);
    uint8_t peer = wire.asked;
    assert_int_not_equal(peer, 0);
    for (uint64_t until_ms = b->now_ms + 10000; b->now_ms < until_ms; b->now_ms += 100) {
        group_copies_coming(b->group, peer, b->now_ms);
        acknowledge(b, CURRENT_PEER);
        assert_int_equal(wire.asked, peer);
    }
    for (uint64_t until_ms = b->now_ms + 3000; b->now_ms < until_ms && wire.asked == peer; b->now_ms += 100)
        acknowledge(b, CURRENT_PEER);
    assert_int_not_equal(wire.asked, peer);
}

static uint8_t own_answer(struct bench *b)
{
    receive(b, CURRENT_PEER, TRANSFER_FETCH, (const uint8_t[]){1, CONTENT_STREAM_BATCH, RUN, 0}, 4);
    while (jobs_pending(b->jobs)) jobs_step(b->jobs);
    return wire.reported;
}

static void no_damage_is_reported_while_a_snapshot_arrives(void **state)
{
    struct bench *b = *state;
    uint8_t term = (uint8_t)(status(b).term + 1);
    say(b, CURRENT_PEER, (struct core_message){.type = CORE_APPEND_ENTRIES, .term = term});
    assert_int_equal(own_answer(b), COPY_DAMAGED);
    receive(b, CURRENT_PEER, TRANSFER_OFFER, (const uint8_t[]){100, term, 100, 0}, 4);
    assert_int_equal(own_answer(b), COPY_ABSENT);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up_damaged_batch, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(damage_on_a_lagging_peer_counts),
        TEST(a_lagging_peer_that_may_have_a_copy_prevents_the_loss),
        TEST(an_answer_may_take_as_long_as_it_keeps_coming),
        TEST(no_damage_is_reported_while_a_snapshot_arrives),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
