/* A checkpoint comes from the leader, who is played by the test. */
#include "replication/store/transfer.h"
#include "tests/unit/replication/group/group_bench.h"

enum {
    LEADER = 2,
    TERM = 5,
    INDEX = 9,
    TRANSFER = 77,
    LITTLE_ROOM = 64 << 10 /* for a manifest, not for a log file */
};

static int restore_nothing(void *self, struct slice manifest, struct err *err)
{
    (void)self, (void)manifest, (void)err;
    return 0;
}

static const struct machine_ops restoring = {.apply = apply,
                                             .checkpoint = write_nothing,
                                             .checkpoint_done = on_written,
                                             .deadline_ms = machine_deadline,
                                             .restore = restore_nothing};

static void on_ready(void *arg, const struct err *err)
{
    assert_null(err);
    *(bool *)arg = true;
}

static void make_checkpoint(struct bench *b, struct store *store)
{
    struct buf members = {0};
    bool ready = false;
    core_configuration_encode(b->params.members, b->params.member_count, &members);
    struct checkpoint *c = store_checkpoint_begin(store, INDEX, TERM, 1, buf_slice(&members));
    buf_put_slice(checkpoint_manifest(c), slice_str("machine"));
    store_checkpoint_run(store, c, on_ready, &ready);
    while (jobs_pending(b->jobs)) jobs_step(b->jobs);
    assert_true(ready);
    buf_close(&members);
}

static void say_transfer(struct bench *b, uint8_t type, const uint64_t *numbers, size_t count, struct slice bytes)
{
    enum { VERSION = 1 };
    struct buf message = {0};
    buf_put_u8(&message, VERSION);
    buf_put_u8(&message, type);
    buf_put_varint(&message, TRANSFER);
    for (size_t i = 0; i < count; i++) buf_put_varint(&message, numbers[i]);
    buf_put_slice(&message, bytes);
    struct blob *blob = blob_copy(message.data, message.size);
    group_receive(b->group, LEADER, GROUP_MESSAGE_TRANSFER, blob, 0, blob->size, b->now_ms);
    blob_unref(blob);
    buf_close(&message);
}

static void send_checkpoint(struct bench *b, struct slice manifest)
{
    enum { OFFER = 1, DATA = 3 };
    const uint64_t offer[] = {INDEX, TERM, manifest.size}, all_of_it[] = {0, 0, manifest.size};
    say(b, LEADER,
        (struct core_message){
            .type = CORE_APPEND_ENTRIES, .version = 1, .term = TERM, .prev_index = INDEX, .prev_term = TERM});
    say_transfer(b, OFFER, offer, 3, slice_of(&(uint8_t){0}, 1)); /* no flags are set */
    say_transfer(b, DATA, all_of_it, 3, manifest);
}

/* A newcomer, and what its leader has for it. */
static void begin(struct bench *b, struct store **store, struct transfer_source **source)
{
    struct store_params params = {.fs = disk_fs(b->disk),
                                  .executor = b->jobs,
                                  .read_executor = b->jobs,
                                  .directory = "/leader",
                                  .failed = on_failed};
    struct err err;
    assert_int_equal(store_open(store, &params, &err), 0);
    make_checkpoint(b, *store);
    *source = transfer_source_open(*store);
    b->params.machine.ops = &restoring;
    b->params.member_count = 0;
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, &err), 0);
}

static void give_room(struct bench *b)
{
    disk_leave_room(b->disk, UINT64_MAX);
    log_retry(b->log);
    turn(b);
    assert_false(log_waits_for_room(b->log));
}

/* Or a new leader would never offer its checkpoint. */
static void without_room_for_the_new_term_it_refuses_and_promises_nothing(void **state)
{
    struct bench *b = *state;
    struct core_message heartbeat = {.type = CORE_APPEND_ENTRIES, .version = 1, .term = TERM};
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, NULL), 0);
    disk_leave_room(b->disk, LITTLE_ROOM);
    turn(b);
    say(b, LEADER, heartbeat);
    heartbeat.prev_index = INDEX;
    heartbeat.prev_term = TERM;
    say(b, LEADER, heartbeat);
    assert_int_equal(b->refusals, 1);
    assert_int_equal(b->successes, 0);
    give_room(b);
    assert_int_not_equal(b->successes, 0);
}

static void a_start_takes_the_term_of_a_checkpoint_that_the_log_has_missed(void **state)
{
    struct bench *b = *state;
    make_checkpoint(b, b->store);
    b->params.machine.ops = &restoring;
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, NULL), 0);
    assert_int_equal(status(b).term, TERM);
}

/* Figure 8 of the Raft paper: an entry of a later term may lose against an older one. */
static void a_checkpoint_replaces_entries_of_a_later_term(void **state)
{
    struct bench *b = *state;
    struct transfer_source *source;
    struct store *store;
    struct blob *chunk = blob_copy("chunk", 5);
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, NULL), 0); /* which writes entry 1 */
    group_close(b->group);
    log_append_vote(b->log, GROUP, TERM + 1, 0);
    for (uint64_t index = 2; index <= INDEX; index++) {
        struct entry *e = entry_from_blob(ENTRY_COMMAND, index, TERM + 1, chunk, 0, chunk->size);
        log_append_entry(b->log, GROUP, e);
        entry_unref(e);
    }
    blob_unref(chunk);
    log_flush(b->log);
    begin(b, &store, &source);
    say(b, LEADER, (struct core_message){.type = CORE_APPEND_ENTRIES, .version = 1, .term = TERM + 2});
    send_checkpoint(b, transfer_source_manifest(source));
    for (int i = 0; i < 10; i++) turn(b);
    assert_int_equal(status(b).snapshot_index, INDEX);
    transfer_source_close(source);
    store_close(store);
}

/* The files of the old checkpoint may hold the room that the log waits for: they go only when the new one is in its
 * place. */
static void a_checkpoint_is_installed_while_the_log_waits_for_room(void **state)
{
    struct bench *b = *state;
    struct transfer_source *source;
    struct log_group_state log;
    struct store *store;
    begin(b, &store, &source);
    disk_leave_room(b->disk, LITTLE_ROOM);
    send_checkpoint(b, transfer_source_manifest(source));
    for (int i = 0; i < 10; i++) turn(b);
    assert_true(log_waits_for_room(b->log));
    assert_int_equal(status(b).applied_index, INDEX);
    give_room(b);
    log_group_state(b->log, GROUP, &log);
    assert_int_equal(log.snapshot_index, INDEX);
    transfer_source_close(source);
    store_close(store);
}

/* The node goes on: a failed store would end it, and begin the same transfer again at its next start. */
static void a_checkpoint_that_finds_no_room_at_its_end_is_asked_for_again(void **state)
{
    struct bench *b = *state;
    struct transfer_source *source;
    struct store *store;
    begin(b, &store, &source);
    disk_leave_room(b->disk, 0);
    send_checkpoint(b, transfer_source_manifest(source));
    for (int i = 0; i < 10; i++) turn(b);
    assert_int_equal(status(b).applied_index, 0);
    give_room(b);
    for (int i = 0; i < 10000 && status(b).applied_index != INDEX; i++) {
        if (i % 100 == 0) send_checkpoint(b, transfer_source_manifest(source));
        turn(b);
    }
    assert_int_equal(status(b).applied_index, INDEX);
    transfer_source_close(source);
    store_close(store);
}

static void a_transfer_survives_an_election_timeout(void **state)
{
    enum { OFFER = 1, DATA = 3, SILENCE_TURNS = 100, TURN_MS = 100 };
    struct bench *b = *state;
    struct transfer_source *source;
    struct store *store;
    uint32_t members = b->params.member_count;
    struct core_message heartbeat = {
        .type = CORE_APPEND_ENTRIES, .version = 1, .term = TERM, .prev_index = INDEX, .prev_term = TERM};
    begin(b, &store, &source);
    group_close(b->group);
    b->params.member_count = members; /* a voter, which stands for election */
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, NULL), 0);
    struct slice manifest = transfer_source_manifest(source);
    const uint64_t offer[] = {INDEX, TERM, manifest.size}, all_of_it[] = {0, 0, manifest.size};
    say(b, LEADER, heartbeat);
    say_transfer(b, OFFER, offer, 3, slice_of(&(uint8_t){0}, 1)); /* no flags are set */
    for (int i = 0; i < SILENCE_TURNS; i++) {
        b->now_ms += TURN_MS;
        turn(b);
    }
    assert_true(b->asked);
    say_transfer(b, DATA, all_of_it, 3, manifest);
    say(b, LEADER, heartbeat);
    for (int i = 0; i < 10; i++) turn(b);
    assert_int_equal(status(b).applied_index, INDEX);
    transfer_source_close(source);
    store_close(store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_transfer_survives_an_election_timeout, set_up, tear_down),
        cmocka_unit_test_setup_teardown(without_room_for_the_new_term_it_refuses_and_promises_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_start_takes_the_term_of_a_checkpoint_that_the_log_has_missed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_checkpoint_replaces_entries_of_a_later_term, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_checkpoint_is_installed_while_the_log_waits_for_room, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_checkpoint_that_finds_no_room_at_its_end_is_asked_for_again, set_up,
                                        tear_down),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
