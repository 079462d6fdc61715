/* A follower that is behind takes only the entries that fit on its disk, unless its group needs it. */
#include "tests/unit/replication/group/group_bench.h"

enum { KIB = 1 << 10, ENTRY_BYTES = 200 * KIB, TERM = 5, PEER = 2, THIRD = 3, OFFER = 1, PAUSE_MS = 1300 };

static uint64_t space_bytes;
static bool marks, third_is_up;
static struct core_message last_entries; /* the flags of the last message with entries for the peer */

static uint64_t catch_up_space(void *self)
{
    (void)self;
    return space_bytes;
}

static bool connected(void *self, uint8_t node)
{
    (void)self;
    return node != THIRD || third_is_up;
}

static void record_flags(void *self, uint32_t group, uint8_t to, uint8_t kind, struct slice head, const struct part *parts,
                         uint32_t part_count)
{
    enum { FLAGS_AT = 3, UNRESERVED = 64, NEEDED = 128 };
    if (kind == GROUP_MESSAGE_RAFT && to == PEER && part_count) {
        last_entries.is_unreserved = head.data[FLAGS_AT] & UNRESERVED;
        last_entries.is_needed = head.data[FLAGS_AT] & NEEDED;
    }
    on_send(self, group, to, kind, head, parts, part_count);
}

static int set_up_with_space(void **state)
{
    static const struct group_disk disk;
    set_up(state);
    struct bench *b = *state;
    space_bytes = 0;
    marks = third_is_up = true;
    last_entries = (struct core_message){0};
    b->io.catch_up_space = catch_up_space;
    b->io.connected = connected;
    b->io.send = record_flags;
    b->params.marks_unreserved = &marks;
    b->params.disk = &disk;
    return 0;
}

/* --- the follower --- */

static struct blob *chunk_of(uint32_t size)
{
    struct blob *chunk = blob_create(size);
    memset(chunk->data, 'x', size);
    return chunk;
}

/* The leader sends the committed entry 2. */
static void receive_entry(struct bench *b, bool is_unreserved, bool is_needed)
{
    struct blob *chunk = chunk_of(ENTRY_BYTES);
    struct entry *e = entry_from_blob(ENTRY_COMMAND, 2, TERM, chunk, 0, chunk->size);
    if (!b->group) assert_int_equal(group_open(&b->group, &b->params, b->now_ms, NULL), 0);
    say(b, PEER,
        (struct core_message){.type = CORE_APPEND_ENTRIES, .version = 1, .term = TERM, .prev_index = 1, .prev_term = 1,
                              .commit = 2, .entry_count = 1, .entries = &e, .is_unreserved = is_unreserved,
                              .is_needed = is_needed});
    entry_unref(e);
    blob_unref(chunk);
    turn(b);
    turn(b);
}

static void a_follower_declines_entries_until_they_fit(void **state)
{
    struct bench *b = *state;
    space_bytes = (2 * (uint64_t)ENTRY_BYTES) - 1;
    receive_entry(b, true, false);
    assert_int_equal(status(b).last_index, 1);
    assert_int_equal(status(b).leader, PEER);
    assert_int_equal(b->stall_reports, 1);
    space_bytes++;
    receive_entry(b, true, false);
    assert_int_equal(status(b).applied_index, 2);
    space_bytes = 0;
    receive_entry(b, true, false); /* A duplicate needs no space. */
    assert_int_equal(b->stall_reports, 1);
}

static void a_follower_takes_entries_that_have_reserved_space(void **state)
{
    receive_entry(*state, false, false);
    assert_int_equal(status(*state).applied_index, 2);
}

static void a_follower_takes_entries_if_the_majority_needs_it(void **state)
{
    receive_entry(*state, true, true);
    assert_int_equal(status(*state).applied_index, 2);
}

/* --- the leader --- */

static void propose(struct bench *b, uint32_t size)
{
    assert_int_equal(group_propose(b->group, (struct part){chunk_of(size), 0, size}), 0);
    turn(b);
}

/* The peer answers heartbeats as a follower whose log ends at `last_index`. */
static void pass(struct bench *b, uint64_t ms, uint64_t last_index)
{
    for (uint64_t i = 0; i < ms; i++) {
        struct heard before = b->heard[PEER];
        turn(b);
        if (b->heard[PEER].messages == before.messages || b->heard[PEER].entries != before.entries) continue;
        uint64_t previous = b->heard[PEER].last_prev;
        say(b, PEER,
            (struct core_message){.type = CORE_APPEND_ENTRIES_RESULT, .term = status(b).term,
                                  .rejected = previous > last_index ? previous : 0, .last_log_index = last_index});
    }
}

/* The peer misses an entry that is committed without it, and gets it again. Returns the end of its log. */
static uint64_t miss_entry(struct bench *b, uint32_t size)
{
    open_and_lead(b);
    acknowledge(b, THIRD);
    uint64_t last_index = status(b).last_index;
    propose(b, size);
    assert_false(last_entries.is_unreserved);
    acknowledge(b, THIRD);
    b->heard[PEER].entries = 0;
    for (int i = 0; i < 1000 && !b->heard[PEER].entries; i++) pass(b, 1, last_index);
    assert_int_equal(b->heard[PEER].entries, 1);
    return last_index;
}

static void peer_declines(struct bench *b)
{
    struct blob *report = blob_copy("\x01\x10", 2);
    group_receive(b->group, PEER, GROUP_MESSAGE_STALLED, report, 0, report->size, b->now_ms);
    blob_unref(report);
    b->heard[PEER].entries = 0;
}

static void a_small_lag_is_not_marked(void **state)
{
    miss_entry(*state, 4 * KIB);
    assert_false(last_entries.is_unreserved);
}

static void nothing_is_marked_during_an_upgrade(void **state)
{
    marks = false;
    miss_entry(*state, ENTRY_BYTES);
    assert_false(last_entries.is_unreserved);
}

static void a_leader_pauses_and_then_tries_entries_and_a_checkpoint(void **state)
{
    struct bench *b = *state;
    uint64_t last_index = miss_entry(b, ENTRY_BYTES);
    assert_true(last_entries.is_unreserved);
    assert_false(last_entries.is_needed);
    peer_declines(b);
    pass(b, PAUSE_MS - 1, last_index);
    assert_int_equal(b->heard[PEER].entries, 0);
    pass(b, 300, last_index);
    assert_int_not_equal(b->heard[PEER].entries, 0);
    assert_int_equal(status(b).snapshot_index, status(b).last_index);
    peer_declines(b);
    assert_int_equal(b->transfer_type, OFFER);
}

static void the_loss_of_another_voter_ends_the_pause(void **state)
{
    struct bench *b = *state;
    uint64_t last_index = miss_entry(b, ENTRY_BYTES);
    peer_declines(b);
    third_is_up = false;
    pass(b, 300, last_index);
    assert_int_not_equal(b->heard[PEER].entries, 0);
    assert_true(last_entries.is_needed);
}

static void a_commit_that_waits_for_an_election_timeout_ends_the_pause(void **state)
{
    struct bench *b = *state;
    uint64_t last_index = miss_entry(b, ENTRY_BYTES);
    peer_declines(b);
    propose(b, KIB);
    pass(b, b->params.election_timeout_ms - 10, last_index);
    assert_int_equal(b->heard[PEER].entries, 0);
    pass(b, 300, last_index);
    assert_int_not_equal(b->heard[PEER].entries, 0);
    assert_true(last_entries.is_needed);
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up_with_space, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_follower_declines_entries_until_they_fit),
        T(a_follower_takes_entries_that_have_reserved_space),
        T(a_follower_takes_entries_if_the_majority_needs_it),
        T(a_small_lag_is_not_marked),
        T(nothing_is_marked_during_an_upgrade),
        T(a_leader_pauses_and_then_tries_entries_and_a_checkpoint),
        T(the_loss_of_another_voter_ends_the_pause),
        T(a_commit_that_waits_for_an_election_timeout_ends_the_pause),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
