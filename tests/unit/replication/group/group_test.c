/* A leader's group whose two peers are played by the test: what it lets out, and which changes of members it makes. */
#include "tests/unit/replication/group/group_bench.h"

/* --- R6 --- */

/* Proposes a chunk in each of so many turns while nobody acknowledges; gives how many entries are not committed. */
static uint64_t propose_unheard(struct bench *b, unsigned turns, struct blob *chunk)
{
    for (unsigned i = 0; i < turns; i++) {
        int code = group_propose(b->group, (struct part){blob_ref(chunk), 0, chunk->size});
        if (code) blob_unref(chunk);
        assert_true(code == 0 || code == ERR_BUSY);
        turn(b);
        assert_true(status(b).leads);
    }
    return status(b).last_index - status(b).commit_index;
}

static void few_entries_wait_for_a_majority(void **state)
{
    struct bench *b = *state;
    struct blob *chunk = blob_copy("chunk", 5);
    open_and_lead(b);
    assert_int_equal(propose_unheard(b, 3 * GROUP_ENTRIES_IN_FLIGHT_MAX, chunk), GROUP_ENTRIES_IN_FLIGHT_MAX);
    acknowledge(b, 3); /* then what has gathered goes in one entry */
    assert_int_equal(status(b).last_index - status(b).commit_index, 1);
    acknowledge(b, 3);
    assert_int_equal(status(b).last_index, status(b).commit_index);
    assert_int_equal(b->applied, status(b).commit_index);
    blob_unref(chunk);
}

static void without_the_bound_a_tail_grows_for_ever(void **state)
{
    struct bench *b = *state;
    struct blob *chunk = blob_copy("chunk", 5);
    b->params.faults.repair_off[6] = true;
    open_and_lead(b);
    assert_int_equal(propose_unheard(b, 3 * GROUP_ENTRIES_IN_FLIGHT_MAX, chunk), 3 * GROUP_ENTRIES_IN_FLIGHT_MAX);
    blob_unref(chunk);
}

static void few_bytes_wait_for_a_majority(void **state)
{
    struct bench *b = *state;
    struct blob *chunk = blob_create(8 << 20);
    memset(chunk->data, 0, chunk->size);
    open_and_lead(b);
    assert_int_equal(propose_unheard(b, 12, chunk), GROUP_BYTES_IN_FLIGHT_MAX / (8 << 20) - 1); /* headers count, too */
    blob_unref(chunk);
}

/* --- R7 --- */

static void a_newcomer_is_last_and_no_voter(void **state)
{
    struct bench *b = *state;
    open_and_lead(b);
    acknowledge(b, 2);
    acknowledge(b, 3);
    assert_int_equal(group_change(b->group, GROUP_CHANGE_ADD, 2, b->now_ms), ERR_INVALID);
    assert_int_equal(group_change(b->group, GROUP_CHANGE_REMOVE, NODE, b->now_ms), ERR_INVALID);
    assert_int_equal(group_change(b->group, GROUP_CHANGE_ADD, 9, b->now_ms), 0);
    assert_int_equal(group_change(b->group, GROUP_CHANGE_ADD, 8, b->now_ms), ERR_BUSY); /* one at a time */
    turn(b);
    acknowledge(b, 2);
    struct group_status s = status(b);
    static const struct group_member now[] = {{1, GROUP_VOTER}, {2, GROUP_VOTER}, {3, GROUP_VOTER}, {9, GROUP_STANDBY}};
    assert_int_equal(s.member_count, 4);
    for (int i = 0; i < 4; i++) {
        assert_int_equal(s.members[i].node, now[i].node);
        assert_int_equal(s.members[i].role, now[i].role);
    }
    assert_int_equal(group_change(b->group, GROUP_CHANGE_PROMOTE, 9, b->now_ms), ERR_BUSY); /* it has nothing yet */
    assert_int_equal(group_change(b->group, GROUP_CHANGE_REMOVE, 2, b->now_ms), 0);
    turn(b);
    acknowledge(b, 3);
    s = status(b);
    assert_int_equal(s.member_count, 3);
    assert_int_equal(s.members[1].node, 3); /* the order of the others is kept */
    assert_int_equal(s.members[2].node, 9);
}

/* --- what followers hear of a commit --- */

/* An entry that both peers acknowledge as soon as they have it; gives its index, which is committed then. */
static uint64_t commit_one(struct bench *b)
{
    struct blob *chunk = blob_copy("chunk", 5);
    open_and_lead(b);
    assert_int_equal(group_propose(b->group, (struct part){chunk, 0, chunk->size}), 0);
    turn(b);
    acknowledge(b, 3);
    acknowledge(b, 2);
    assert_int_equal(status(b).commit_index, status(b).last_index);
    return status(b).commit_index;
}

static void followers_that_somebody_waits_for_hear_of_a_commit_at_once(void **state)
{
    struct bench *b = *state;
    uint64_t index = commit_one(b);
    assert_int_equal(b->heard[2].last_commit, index);
    assert_int_equal(b->heard[3].last_commit, index);
}

static void others_hear_of_it_after(struct bench *b, unsigned ms)
{
    b->params.commits_ride = true;
    uint64_t index = commit_one(b), messages = b->heard[3].messages;
    assert_true(group_deadline_ms(b->group) <= b->now_ms + ms);
    for (unsigned i = 0; i + GROUP_COMMIT_READ_MS < ms; i++) turn(b);
    assert_true(b->heard[3].last_commit < index);
    for (unsigned i = 0; i <= GROUP_COMMIT_READ_MS; i++) turn(b);
    assert_int_equal(b->heard[3].messages, messages + 1);
    assert_int_equal(b->heard[3].last_commit, index);
}

static void others_hear_of_it_soon_when_no_entry_follows(void **state)
{
    others_hear_of_it_after(*state, GROUP_COMMIT_RIDES_MS);
}

static size_t one_stream(void *self)
{
    (void)self;
    return 1;
}

static void and_sooner_when_clients_read_there(void **state)
{
    struct bench *b = *state;
    struct machine_ops read = counting;
    read.stream_count = one_stream;
    b->params.machine.ops = &read;
    others_hear_of_it_after(b, GROUP_COMMIT_READ_MS);
}

static void everybody_hears_of_the_first_commit_of_a_term_at_once(void **state)
{
    struct bench *b = *state;
    b->params.commits_ride = true;
    open_and_lead(b);
    acknowledge(b, 3);
    acknowledge(b, 2);
    assert_int_equal(status(b).commit_index, status(b).last_index);
    assert_int_equal(b->heard[3].last_commit, status(b).commit_index);
}

/* --- time --- */

/* All is committed, and the next heartbeat is further away than `ms`. */
static void wait_for_quiet(struct bench *b, uint64_t ms)
{
    acknowledge(b, 2);
    acknowledge(b, 3);
    for (int i = 0; i < 1000 && group_deadline_ms(b->group) <= b->now_ms + ms; i++) turn(b);
    assert_true(group_deadline_ms(b->group) > b->now_ms + ms);
}

static void a_group_wants_its_turn_when_its_machine_is_due(void **state)
{
    struct bench *b = *state;
    open_and_lead(b);
    wait_for_quiet(b, 20);
    b->machine_at_ms = WALL_CLOCK_MS + b->now_ms + 7;
    assert_int_equal(group_deadline_ms(b->group), b->now_ms + 7);
    uint64_t index = status(b).last_index;
    for (int i = 0; i < 6; i++) turn(b);
    assert_int_equal(status(b).last_index, index);
    turn(b);
    assert_int_equal(status(b).last_index, index + 1);
    assert_true(group_deadline_ms(b->group) > b->now_ms + 1); /* that entry is on its way: no other one */
}

/* Turns come `late_ms` after the group wants them, until it has sent a heartbeat. When it wanted to do that. */
static uint64_t next_heartbeat(struct bench *b, uint64_t late_ms)
{
    uint64_t due_ms, messages = b->heard[2].messages;
    do {
        due_ms = group_deadline_ms(b->group);
        b->now_ms = due_ms + late_ms - 1;
        turn(b);
    } while (b->heard[2].messages == messages);
    acknowledge(b, 2);
    acknowledge(b, 3);
    return due_ms;
}

/* However late it was with the last one, and though it has turns for other things: so a node wakes up once for all. */
static void heartbeats_fall_on_common_moments(void **state)
{
    enum { APART_MS = 150 /* half as much again as was asked for */ };
    struct bench *b = *state;
    open_and_lead(b);
    wait_for_quiet(b, 20);
    uint64_t last_ms = next_heartbeat(b, 0);
    while (last_ms % APART_MS) last_ms = next_heartbeat(b, 0);
    for (uint64_t late_ms = 0; late_ms < 42; late_ms += 7) {
        for (unsigned i = 0; i < 70; i++) turn(b);
        assert_int_equal(next_heartbeat(b, late_ms), last_ms + APART_MS);
        last_ms += APART_MS;
    }
}

/* A follower asks for pieces of a checkpoint. */
static void ask_for(struct bench *b, uint8_t from, uint32_t offset, uint32_t size)
{
    enum { VERSION = 1, READ = 2 };
    struct buf head = {0};
    buf_put_u8(&head, VERSION);
    buf_put_u8(&head, READ);
    buf_put_varint(&head, b->transfer);
    buf_put_varint(&head, 0); /* of the manifest */
    buf_put_varint(&head, offset);
    buf_put_varint(&head, size);
    struct blob *blob = blob_copy(head.data, head.size);
    group_receive(b->group, from, GROUP_MESSAGE_TRANSFER, blob, 0, blob->size, b->now_ms);
    blob_unref(blob);
    buf_close(&head);
}

/* With entries that the second has, and a checkpoint of them. */
static void propose_and_checkpoint(struct bench *b)
{
    struct blob *chunk = blob_copy("chunk", 5);
    for (int i = 0; i < 8; i++) {
        assert_int_equal(group_propose(b->group, (struct part){blob_ref(chunk), 0, chunk->size}), 0);
        turn(b);
        acknowledge(b, 2);
    }
    blob_unref(chunk);
    assert_int_equal(group_checkpoint(b->group), 0);
    turn(b);
}

static void offer_to_the_third(struct bench *b)
{
    propose_and_checkpoint(b);
    for (int i = 0; i < 2000 && !b->transfer; i++) { /* the third has nothing */
        say(b, 3, (struct core_message){.type = CORE_APPEND_ENTRIES_RESULT, .term = status(b).term, .rejected = 1});
        turn(b);
    }
    assert_true(b->transfer);
}

static void the_log_that_a_transfer_will_need_is_kept(void **state)
{
    struct bench *b = *state;
    struct log_group_state log;
    b->params.trailing_entries = b->params.trailing_bytes = 1;
    open_and_lead(b);
    offer_to_the_third(b);
    uint64_t offered = status(b).snapshot_index;
    for (int i = 0; i < 3; i++) {
        propose_and_checkpoint(b);
        group_relieve(b->group, false);
        turn(b);
    }
    log_group_state(b->log, GROUP, &log);
    assert_true(status(b).snapshot_index > offered);
    assert_true(log.first_index <= offered);
    uint64_t transfer = b->transfer;
    struct core_message answer = {
        .type = CORE_APPEND_ENTRIES_RESULT, .term = status(b).term, .last_log_index = offered};
    for (int i = 0; i < 500 && b->sent_to_third != offered + 1; i++) {
        b->sent_to_third = 0;
        say(b, 3, answer); /* it has the checkpoint, and refuses what does not follow */
        turn(b);
        answer.rejected = b->sent_to_third ? b->sent_to_third - 1 : 0;
    }
    assert_int_equal(b->sent_to_third, offered + 1);
    assert_int_equal(b->transfer, transfer); /* and no other checkpoint is offered */
    propose_and_checkpoint(b);
    acknowledge(b, 2);
    struct blob *chunk = blob_copy("chunk", 5);
    assert_int_equal(group_propose(b->group, (struct part){blob_ref(chunk), 0, chunk->size}), 0);
    blob_unref(chunk);
    turn(b);
    acknowledge(b, 2);
    group_relieve(b->group, true); /* the disk is short of room: that goes before */
    turn(b);
    log_group_state(b->log, GROUP, &log);
    assert_true(log.first_index > offered + 1);
}

enum { MUCH_WORK = 2000000 };

/* Each entry stands for as much as an ack of many messages. */
static uint64_t much_for_each(void *self)
{
    return ((struct bench *)self)->applied * MUCH_WORK;
}

static const struct machine_ops working = {.apply = apply,
                                           .checkpoint = write_nothing,
                                           .checkpoint_done = on_written,
                                           .deadline_ms = machine_deadline,
                                           .replay_work = much_for_each};

/* The log has a few bytes of it, so those alone would let it grow until a start takes minutes. */
static void what_takes_long_to_repeat_is_in_a_checkpoint(void **state)
{
    struct bench *b = *state;
    struct blob *chunk = blob_copy("chunk", 5);
    b->params.machine.ops = &working;
    open_and_lead(b);
    for (int i = 0; i < 4; i++) {
        assert_int_equal(group_propose(b->group, (struct part){blob_ref(chunk), 0, chunk->size}), 0);
        turn(b);
        acknowledge(b, 2);
    }
    blob_unref(chunk);
    for (int i = 0; i < 10; i++) turn(b);
    assert_int_equal(status(b).snapshot_index, status(b).last_index);
}

/* Followers need the last entry's term for what comes next, so it stays; but not where it is for ever: all files of the
 * log behind it would stay, too. */
static void the_last_entry_of_a_quiet_group_does_not_hold_the_log(void **state)
{
    struct bench *b = *state;
    struct log_group_state log;
    uint64_t last = 0;
    open_and_lead(b);
    propose_and_checkpoint(b);
    for (int i = 0; i < 20; i++) {
        log_group_state(b->log, GROUP, &log);
        if (!last && log.first_index == log.last_index) last = log.last_index;
        group_relieve(b->group, true);
        turn(b);
        acknowledge(b, 2);
        acknowledge(b, 3);
    }
    assert_true(last);
    assert_true(log.first_index > last);
}

/* A second checkpoint needs another entry, which only a leader can make. */
static void a_quiet_group_does_not_hold_the_log_of_a_follower(void **state)
{
    enum { VERSION = 1, BARRIER = 6 };
    struct bench *b = *state;
    struct blob *wish = blob_copy((uint8_t[]){VERSION, BARRIER, 0}, 3);
    open_and_lead(b);
    uint64_t last = status(b).last_index;
    group_receive(b->group, 2, GROUP_MESSAGE_TRANSFER, wish, 0, wish->size, b->now_ms);
    blob_unref(wish);
    assert_int_equal(status(b).last_index, last + 1);
    propose_and_checkpoint(b);
    say(b, 2, (struct core_message){.type = CORE_APPEND_ENTRIES, .version = 1, .term = status(b).term + 1});
    turn(b);
    group_relieve(b->group, false);
    struct log_group_state log;
    log_group_state(b->log, GROUP, &log);
    assert_int_equal(log.first_index, log.last_index + 1);
    group_request_checkpoint(b->group);
    assert_int_equal(b->transfer_type, BARRIER);
}

static void a_former_leader_soon_forgets_a_silent_transfer(void **state)
{
    struct bench *b = *state;
    b->params.trailing_entries = b->params.trailing_bytes = 1;
    open_and_lead(b);
    offer_to_the_third(b);
    say(b, 2, (struct core_message){.type = CORE_APPEND_ENTRIES, .version = 1, .term = status(b).term + 1});
    turn(b);
    assert_true(group_brings_up_replica(b->group));
    b->now_ms += 10000;
    turn(b);
    assert_false(group_brings_up_replica(b->group));
}

static void a_group_wants_its_turn_when_a_slow_transfer_may_go_on(void **state)
{
    struct bench *b = *state;
    b->params.transfer_rate = 1000;
    b->params.trailing_entries = b->params.trailing_bytes = 1;
    open_and_lead(b);
    offer_to_the_third(b);
    for (int i = 0; i < 1000 && group_deadline_ms(b->group) <= b->now_ms + 20; i++) turn(b);
    for (uint32_t i = 0; i < 3; i++) ask_for(b, 3, 7 * i, 7);
    assert_int_equal(group_deadline_ms(b->group), b->now_ms + 7);
    for (int i = 0; i < 6; i++) turn(b);
    assert_int_equal(b->sent_bytes, 7);
    for (int i = 0; i < 2; i++) turn(b);
    assert_int_equal(b->sent_bytes, 14);
    assert_true(group_deadline_ms(b->group) <= b->now_ms + 6);
}

static bool second_is_down(void *self, uint8_t node)
{
    (void)self;
    return node != 2;
}

/* Returns how long the leader holds back a range that `node` asks for 10 ms after it was sent the one before. */
static uint64_t pause_of_transfer(struct bench *b, uint8_t node)
{
    for (int i = 0; i < 2000 && !b->transfer; i++) {
        say(b, node, (struct core_message){.type = CORE_APPEND_ENTRIES_RESULT, .term = status(b).term, .rejected = 1});
        turn(b);
    }
    ask_for(b, node, 0, 7);
    for (int i = 0; i < 10; i++) turn(b);
    assert_int_equal(b->sent_bytes, 7);
    uint64_t asked_ms = b->now_ms;
    ask_for(b, node, 7, 7);
    for (int i = 0; i < 1000 && b->sent_bytes == 7; i++) turn(b);
    return b->now_ms - asked_ms;
}

static bool all_are_up(void *self, uint8_t node)
{
    (void)self, (void)node;
    return true;
}

static uint32_t three_are_placed(void *self, uint32_t group)
{
    (void)self, (void)group;
    return 3;
}

static uint32_t four_are_placed(void *self, uint32_t group)
{
    (void)self, (void)group;
    return 4;
}

static void add_a_fourth(struct bench *b)
{
    b->io.placed_replicas = three_are_placed;
    b->io.connected = all_are_up;
    b->params.id = QUEUE_GROUP;
    b->params.trailing_entries = b->params.trailing_bytes = 1;
    open_and_lead(b);
    acknowledge(b, 2);
    assert_int_equal(group_change(b->group, GROUP_CHANGE_ADD, 4, b->now_ms), 0);
    propose_and_checkpoint(b);
}

static void a_move_pauses_four_times_as_long_as_a_step_takes(void **state)
{
    add_a_fourth(*state);
    assert_in_range(pause_of_transfer(*state, 4), 40, 42);
}

static void a_move_does_not_pause_while_a_voter_is_down(void **state)
{
    struct bench *b = *state;
    add_a_fourth(b);
    b->io.connected = second_is_down;
    assert_in_range(pause_of_transfer(b, 4), 0, 2);
}

/* The lost replica's node has been removed, so all the remaining voters are connected. */
static void the_repair_of_a_large_group_does_not_pause(void **state)
{
    struct bench *b = *state;
    add_a_fourth(b);
    b->io.placed_replicas = four_are_placed;
    assert_in_range(pause_of_transfer(b, 4), 0, 2);
}

static void the_repair_of_a_voter_does_not_pause(void **state)
{
    struct bench *b = *state;
    b->io.placed_replicas = three_are_placed;
    b->params.id = QUEUE_GROUP;
    b->params.trailing_entries = b->params.trailing_bytes = 1;
    open_and_lead(b);
    propose_and_checkpoint(b);
    assert_in_range(pause_of_transfer(b, 3), 0, 2);
}

static bool has_bytes_waiting(void *self, uint32_t group, uint8_t node)
{
    (void)group, (void)node;
    return ((struct bench *)self)->waiting > 0;
}

static void a_range_is_sent_again_only_if_it_has_left(void **state)
{
    struct bench *b = *state;
    b->io.sends_checkpoint = has_bytes_waiting;
    b->params.trailing_entries = b->params.trailing_bytes = 1;
    open_and_lead(b);
    offer_to_the_third(b);
    for (int i = 0; i < 3; i++) {
        b->waiting = i < 2;
        ask_for(b, 3, 0, 7);
        turn(b);
        assert_int_equal(b->sent_bytes, i < 2 ? 7 : 14);
    }
}

/* The log is kept for who gets a checkpoint, but not for ever: what clients publish meanwhile must not outrun it. */
static void check_hurry(struct bench *b, int chunks, uint32_t chunk_size)
{
    b->params.transfer_rate = 10;
    b->params.trailing_entries = b->params.trailing_bytes = 1;
    open_and_lead(b);
    offer_to_the_third(b);
    for (uint32_t i = 0; i < 2; i++) ask_for(b, 3, 7 * i, 7);
    turn(b);
    assert_int_equal(b->sent_bytes, 7);
    struct blob *chunk = blob_create(chunk_size);
    for (int i = 0; i < chunks; i++) {
        assert_int_equal(group_propose(b->group, (struct part){blob_ref(chunk), 0, chunk->size}), 0);
        turn(b);
        acknowledge(b, 2);
    }
    blob_unref(chunk);
    for (int i = 0; i < 1000 && b->sent_bytes == 7; i++) turn(b);
    for (uint32_t i = 2; i < 5; i++) ask_for(b, 3, 7 * i, 7);
    turn(b);
    assert_int_equal(b->sent_bytes, 35);
}

static void a_slow_transfer_hurries_when_the_log_fills(void **state)
{
    check_hurry(*state, 12, 1 << 20);
}

static void a_slow_transfer_hurries_when_the_log_must_be_short(void **state)
{
    static const bool saves_room = true;
    struct bench *b = *state;
    b->params.saves_room = &saves_room;
    check_hurry(b, 1, 5);
}

static void who_brings_a_replica_up_is_known(void **state)
{
    struct bench *b = *state;
    open_and_lead(b);
    acknowledge(b, 2);
    acknowledge(b, 3);
    assert_false(group_brings_up_replica(b->group));
    struct blob *chunk = blob_copy("chunk", 5);
    for (int i = 0; i <= GROUP_ENTRIES_IN_FLIGHT_MAX; i++) {
        assert_int_equal(group_propose(b->group, (struct part){blob_ref(chunk), 0, chunk->size}), 0);
        turn(b);
        acknowledge(b, 2);
    }
    blob_unref(chunk);
    assert_true(group_brings_up_replica(b->group)); /* from the log alone */
    acknowledge(b, 3);
    assert_false(group_brings_up_replica(b->group));
}

/* The standby numbers its cuts by the term, and stopped following when two nodes used the same one. */
static void a_deposed_leader_does_not_claim_the_next_term(void **state)
{
    struct bench *b = *state;
    open_and_lead(b);
    uint64_t next_term = status(b).term + 1;
    say(b, 2, (struct core_message){.type = CORE_APPEND_ENTRIES, .term = next_term});
    assert_int_equal(status(b).term, next_term);
    assert_false(status(b).leads);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(few_entries_wait_for_a_majority, set_up, tear_down),
        cmocka_unit_test_setup_teardown(without_the_bound_a_tail_grows_for_ever, set_up, tear_down),
        cmocka_unit_test_setup_teardown(few_bytes_wait_for_a_majority, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_newcomer_is_last_and_no_voter, set_up, tear_down),
        cmocka_unit_test_setup_teardown(followers_that_somebody_waits_for_hear_of_a_commit_at_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(others_hear_of_it_soon_when_no_entry_follows, set_up, tear_down),
        cmocka_unit_test_setup_teardown(and_sooner_when_clients_read_there, set_up, tear_down),
        cmocka_unit_test_setup_teardown(everybody_hears_of_the_first_commit_of_a_term_at_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_group_wants_its_turn_when_its_machine_is_due, set_up, tear_down),
        cmocka_unit_test_setup_teardown(heartbeats_fall_on_common_moments, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_log_that_a_transfer_will_need_is_kept, set_up, tear_down),
        cmocka_unit_test_setup_teardown(what_takes_long_to_repeat_is_in_a_checkpoint, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_last_entry_of_a_quiet_group_does_not_hold_the_log, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_quiet_group_does_not_hold_the_log_of_a_follower, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_former_leader_soon_forgets_a_silent_transfer, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_group_wants_its_turn_when_a_slow_transfer_may_go_on, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_move_pauses_four_times_as_long_as_a_step_takes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_move_does_not_pause_while_a_voter_is_down, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_repair_of_a_large_group_does_not_pause, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_repair_of_a_voter_does_not_pause, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_range_is_sent_again_only_if_it_has_left, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_slow_transfer_hurries_when_the_log_fills, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_slow_transfer_hurries_when_the_log_must_be_short, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_deposed_leader_does_not_claim_the_next_term, set_up, tear_down),
        cmocka_unit_test_setup_teardown(who_brings_a_replica_up_is_known, set_up, tear_down),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
