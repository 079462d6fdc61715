/* A follower that is behind takes only the entries that fit on its disk. It has more space if its group needs it. */
#include "replication/group/snapshot_internal.h"
#include "replication/store/store_internal.h"
#include "tests/unit/replication/group/group_bench.h"

enum { KIB = 1 << 10, ENTRY_BYTES = 200 * KIB, TERM = 5, PEER = 2, THIRD = 3, OFFER = 1, PAUSE_MS = 1300 };
enum { STALLED = 1, DECLINED = 16, DECLINED_AS_NEEDED = 32 }; /* the flags of a report */

static uint64_t space_bytes, needed_space_bytes;
static bool marks, third_is_up, are_committed;
static struct core_message last_entries; /* the flags of the last message with entries for the peer */

static uint64_t catch_up_space(void *self, bool is_needed)
{
    (void)self;
    return is_needed ? needed_space_bytes : space_bytes;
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
    space_bytes = needed_space_bytes = 0;
    marks = third_is_up = are_committed = true;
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

/* The leader sends entries from 2 on. */
static void receive_entries(struct bench *b, uint32_t count, bool is_unreserved, bool is_needed)
{
    struct blob *chunk = chunk_of(ENTRY_BYTES);
    struct entry *entries[3];
    for (uint32_t i = 0; i < count; i++) entries[i] = entry_from_blob(ENTRY_COMMAND, 2 + i, TERM, chunk, 0, chunk->size);
    if (!b->group) assert_int_equal(group_open(&b->group, &b->params, b->now_ms, NULL), 0);
    say(b, PEER,
        (struct core_message){.type = CORE_APPEND_ENTRIES, .version = 1, .term = TERM, .prev_index = 1, .prev_term = 1,
                              .commit = are_committed ? 1 + count : 1, .entry_count = count, .entries = entries,
                              .is_unreserved = is_unreserved, .is_needed = is_needed});
    for (uint32_t i = 0; i < count; i++) entry_unref(entries[i]);
    blob_unref(chunk);
    turn(b);
    turn(b);
}

static void receive_entry(struct bench *b, bool is_unreserved, bool is_needed)
{
    receive_entries(b, 1, is_unreserved, is_needed);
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

static void a_follower_that_the_majority_needs_has_a_second_bound(void **state)
{
    struct bench *b = *state;
    needed_space_bytes = (2 * (uint64_t)ENTRY_BYTES) - 1;
    receive_entry(b, true, true);
    assert_int_equal(status(b).last_index, 1);
    assert_int_equal(b->stall_reports, 1);
    needed_space_bytes++;
    receive_entry(b, true, false);
    assert_int_equal(status(b).last_index, 1);
    receive_entry(b, true, true);
    assert_int_equal(status(b).applied_index, 2);
}

static void a_follower_takes_the_entries_that_fit_of_a_longer_message(void **state)
{
    struct bench *b = *state;
    space_bytes = 5 * (uint64_t)ENTRY_BYTES;
    receive_entries(b, 3, true, false);
    assert_int_equal(status(b).applied_index, 3);
    assert_int_equal(status(b).last_index, 3);
    assert_int_equal(b->stall_reports, 1);
}

static size_t ten_streams(void *self)
{
    (void)self;
    return 10;
}

static void each_stream_counts_for_a_copy(void **state)
{
    static struct machine_ops with_streams;
    struct bench *b = *state;
    with_streams = counting;
    with_streams.stream_count = ten_streams;
    b->params.machine.ops = &with_streams;
    space_bytes = needed_space_bytes = (11 * (uint64_t)ENTRY_BYTES) - 1;
    receive_entries(b, 3, true, true);
    assert_int_equal(status(b).last_index, 1);
    are_committed = false;
    receive_entries(b, 3, true, true);
    assert_int_equal(status(b).last_index, 2);
    space_bytes = 22 * (uint64_t)ENTRY_BYTES;
    receive_entries(b, 3, true, false);
    assert_int_equal(status(b).last_index, 4);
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

static void receive_report(struct bench *b, uint8_t from, uint8_t flags)
{
    struct blob *report = blob_copy((uint8_t[]){1, flags}, 2);
    group_receive(b->group, from, GROUP_MESSAGE_STALLED, report, 0, report->size, b->now_ms);
    blob_unref(report);
}

static void peer_declines(struct bench *b)
{
    receive_report(b, PEER, DECLINED | (last_entries.is_needed ? DECLINED_AS_NEEDED : 0));
    b->heard[PEER].entries = 0;
}

static void a_small_lag_is_not_marked(void **state)
{
    miss_entry(*state, 4 * KIB);
    assert_false(last_entries.is_unreserved);
}

static void committed_entries_that_are_on_their_way_count_as_lag(void **state)
{
    struct bench *b = *state;
    open_and_lead(b);
    acknowledge(b, THIRD);
    propose(b, ENTRY_BYTES);
    acknowledge(b, THIRD);
    propose(b, ENTRY_BYTES);
    assert_true(last_entries.is_unreserved);
    acknowledge(b, PEER);
    propose(b, ENTRY_BYTES);
    assert_false(last_entries.is_unreserved);
}

static void a_low_limit_allows_less_lag(void **state)
{
    static struct store_disk disk = {.free_limit = 64 * KIB};
    struct bench *b = *state;
    b->store->params.disk = &disk;
    miss_entry(b, 4 * KIB);
    assert_true(last_entries.is_unreserved);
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

static void a_needed_follower_that_declines_is_offered_a_checkpoint(void **state)
{
    struct bench *b = *state;
    uint64_t last_index = miss_entry(b, ENTRY_BYTES);
    assert_int_equal(group_checkpoint(b->group), 0);
    peer_declines(b);
    third_is_up = false;
    pass(b, 300, last_index);
    b->transfer_type = 0;
    peer_declines(b);
    assert_int_equal(b->transfer_type, OFFER);
    pass(b, 300, last_index);
    assert_int_equal(b->heard[PEER].entries, 0);
}

static void a_voter_that_declines_is_no_part_of_a_majority(void **state)
{
    struct bench *b = *state;
    uint64_t last_index = miss_entry(b, ENTRY_BYTES);
    peer_declines(b);
    receive_report(b, THIRD, DECLINED);
    pass(b, 300, last_index);
    assert_true(last_entries.is_needed);
}

static bool only_the_peer(void *self, uint8_t node)
{
    (void)self;
    return node == PEER;
}

static void entries_for_a_silent_follower_are_marked(void **state)
{
    struct bench *b = *state;
    b->io.is_silent = only_the_peer;
    open_and_lead(b);
    propose(b, ENTRY_BYTES);
    assert_true(last_entries.is_unreserved);
}

/* --- the leader's log --- */

/* The third follower misses the last entries of the group, and another group then fills several files of the log. Returns the last
 * entry that this follower has. */
static uint64_t leave_old_entries(struct bench *b)
{
    open_and_lead(b);
    acknowledge(b, THIRD);
    uint64_t stored = status(b).last_index;
    for (int i = 0; i < 3; i++) {
        propose(b, KIB);
        acknowledge(b, PEER);
    }
    struct blob *chunk = chunk_of(ENTRY_BYTES);
    for (uint64_t index = 1; index <= 20; index++) {
        struct entry *e = entry_from_blob(ENTRY_COMMAND, index, TERM, chunk, 0, chunk->size);
        log_append_entry(b->log, QUEUE_GROUP, e);
        entry_unref(e);
    }
    blob_unref(chunk);
    turn(b);
    return stored;
}

static uint64_t first_after_relief(struct bench *b)
{
    struct log_group_state log;
    group_relieve(b->group, true);
    turn(b);
    turn(b);
    log_group_state(b->log, GROUP, &log);
    return log.first_index;
}

/* Those entries may use the space that the replica needs for any further entry or for a snapshot. */
static void a_follower_without_space_releases_the_entries_of_its_last_checkpoint(void **state)
{
    struct bench *b = *state;
    struct log_group_state log;
    space_bytes = 6 * (uint64_t)ENTRY_BYTES;
    receive_entries(b, 3, true, false);
    assert_int_equal(group_checkpoint(b->group), 0);
    turn(b);
    turn(b);
    log_group_state(b->log, GROUP, &log);
    assert_int_equal(log.snapshot_index, 4);
    assert_true(log.first_index <= 2);
    space_bytes = 0;
    assert_int_equal(first_after_relief(b), 5);
    assert_int_equal(core_last_index(b->group->core), 4);
}

static void a_stalled_follower_does_not_hold_the_log_of_the_shard(void **state)
{
    struct bench *b = *state;
    b->params.trailing_bytes = ENTRY_BYTES;
    uint64_t stored = leave_old_entries(b);
    assert_true(first_after_relief(b) <= stored);
    propose(b, KIB);
    acknowledge(b, PEER);
    receive_report(b, THIRD, STALLED);
    assert_true(first_after_relief(b) > stored + 3);
}

static void a_short_disk_keeps_no_old_file_for_a_follower(void **state)
{
    struct bench *b = *state;
    uint64_t stored = leave_old_entries(b);
    log_avoid_allocation(b->log, true);
    space_bytes = 1;
    assert_true(first_after_relief(b) <= stored);
    propose(b, KIB);
    acknowledge(b, PEER);
    space_bytes = 0;
    assert_true(first_after_relief(b) > stored + 3);
}

/* Without that entry, no later checkpoint could keep the log for the follower that fetches this one. */
static void a_short_disk_keeps_the_last_entry_of_a_checkpoint_for_a_follower(void **state)
{
    struct bench *b = *state;
    struct log_group_state log;
    leave_old_entries(b);
    log_avoid_allocation(b->log, true);
    assert_int_equal(group_checkpoint(b->group), 0);
    turn(b);
    turn(b);
    log_group_state(b->log, GROUP, &log);
    assert_int_equal(log.first_index, status(b).snapshot_index);
}

enum { ENTRIES_DURING_TRANSFER = 8 };

static void commit_without_third(struct bench *b, int count)
{
    for (int i = 0; i < count; i++) {
        propose(b, KIB);
        acknowledge(b, PEER);
    }
}

static void receive_from_third(struct bench *b, struct buf message)
{
    struct blob *blob = blob_copy(message.data, message.size);
    group_receive(b->group, THIRD, GROUP_MESSAGE_TRANSFER, blob, 0, blob->size, b->now_ms);
    blob_unref(blob);
    buf_close(&message);
    turn(b);
}

/* The third follower begins to fetch a snapshot, while the group writes more than its trailing bytes. Returns the snapshot's index. */
static uint64_t begin_slow_transfer(struct bench *b)
{
    b->params.trailing_bytes = KIB;
    open_and_lead(b);
    commit_without_third(b, 3);
    first_after_relief(b);
    snapshot_offer(b->group, THIRD);
    uint64_t index = status(b).snapshot_index;
    receive_from_third(b, transfer_range_head(TRANSFER_READ, b->transfer, (struct transfer_range){.size = 1}));
    commit_without_third(b, ENTRIES_DURING_TRANSFER);
    return index;
}

static uint64_t install_slowly(struct bench *b)
{
    uint64_t index = begin_slow_transfer(b);
    say(b, THIRD, (struct core_message){.type = CORE_APPEND_ENTRIES_RESULT, .term = status(b).term, .last_log_index = index});
    receive_from_third(b, transfer_head(TRANSFER_DONE, b->transfer));
    return index;
}

static void a_short_disk_keeps_what_follows_a_snapshot_in_transfer(void **state)
{
    uint64_t index = begin_slow_transfer(*state);
    assert_true(first_after_relief(*state) <= index);
}

static void a_follower_may_double_the_lag_that_its_snapshot_has_left(void **state)
{
    struct bench *b = *state;
    uint64_t index = install_slowly(b);
    commit_without_third(b, ENTRIES_DURING_TRANSFER - 1);
    assert_true(first_after_relief(b) <= index);
    commit_without_third(b, 3);
    assert_true(first_after_relief(b) > index);
}

static void a_follower_that_has_caught_up_gets_the_usual_lag(void **state)
{
    struct bench *b = *state;
    install_slowly(b);
    acknowledge(b, THIRD);
    uint64_t stored = status(b).last_index;
    first_after_relief(b);
    commit_without_third(b, 3);
    assert_true(first_after_relief(b) > stored);
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up_with_space, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_follower_declines_entries_until_they_fit),
        T(a_follower_takes_entries_that_have_reserved_space),
        T(a_follower_that_the_majority_needs_has_a_second_bound),
        T(a_follower_takes_the_entries_that_fit_of_a_longer_message),
        T(each_stream_counts_for_a_copy),
        T(a_small_lag_is_not_marked),
        T(committed_entries_that_are_on_their_way_count_as_lag),
        T(a_low_limit_allows_less_lag),
        T(nothing_is_marked_during_an_upgrade),
        T(a_leader_pauses_and_then_tries_entries_and_a_checkpoint),
        T(the_loss_of_another_voter_ends_the_pause),
        T(a_commit_that_waits_for_an_election_timeout_ends_the_pause),
        T(a_needed_follower_that_declines_is_offered_a_checkpoint),
        T(a_voter_that_declines_is_no_part_of_a_majority),
        T(entries_for_a_silent_follower_are_marked),
        T(a_follower_without_space_releases_the_entries_of_its_last_checkpoint),
        T(a_stalled_follower_does_not_hold_the_log_of_the_shard),
        T(a_short_disk_keeps_no_old_file_for_a_follower),
        T(a_short_disk_keeps_the_last_entry_of_a_checkpoint_for_a_follower),
        T(a_short_disk_keeps_what_follows_a_snapshot_in_transfer),
        T(a_follower_may_double_the_lag_that_its_snapshot_has_left),
        T(a_follower_that_has_caught_up_gets_the_usual_lag),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
