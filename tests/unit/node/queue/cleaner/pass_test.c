/* The cleaner and the machine together: what a pass removes, when, and what may happen in the middle of one. */
#include <stdlib.h>
#include <sys/uio.h>

#include "replication/store/store_internal.h"
#include "tests/unit/node/queue/cleaner/topic.h"

static int set_up(void **state)
{
    *state = topic_create();
    return 0;
}

static int tear_down(void **state)
{
    topic_destroy(*state);
    return 0;
}

/* Returns the number of messages that are left. */
static uint64_t clean_after(struct topic *t, uint64_t ms)
{
    wait_ms(t, ms);
    clean(t);
    return check_topic(t);
}

static void update_keys(struct topic *t, enum form form, int first, int count)
{
    struct record records[KEYS_MAX];
    for (int i = 0; i < count; i++) records[i] = (struct record){first + i};
    publish_records(t, form, records, (uint32_t)count);
}

static void only_last_values_and_keyless_messages_stay(void **state)
{
    struct topic *t = *state;
    for (enum form form = 0; form < FORMS; form++) {
        const struct record records[] = {{1}, {NO_KEY}, {2}, {10 + (int)form}, {1}};
        publish_records(t, form, records, sizeof records / sizeof *records);
    }
    assert_int_equal(clean_after(t, SEGMENT_MS - 1), 5 * FORMS);
    assert_int_equal(clean_after(t, 1), 2 + (2 * FORMS));
    assert_int_equal(segment_list_first(view_of(t->leader).segments), 0);
    restart(t->leader);
    put_value(t, 1);
    assert_int_equal(check_topic(t), 3 + (2 * FORMS));
}

static void a_tombstone_expires_by_the_time_since_its_first_cleaning(void **state)
{
    struct topic *t = *state;
    put_value(t, 1);
    put_tombstone(t, 1);
    put_tombstone(t, 2);
    assert_int_equal(clean_after(t, 5 * TOMBSTONE_MS), 2);
    restart(t->leader);
    assert_int_equal(clean_after(t, TOMBSTONE_MS - 1), 2);
    assert_int_equal(clean_after(t, 1), 1); /* The last message stays for readers that wait for the end. */
    put_value(t, 3);
    assert_int_equal(clean_after(t, SEGMENT_MS), 1);
}

static void frequent_passes_do_not_keep_tombstones_for_ever(void **state)
{
    enum { PASSES = 200, INTERVAL_MS = 100 };
    struct topic *t = *state;
    t->settings.compaction.dirty_ratio = 0;
    t->settings.log_run_ms = INTERVAL_MS;
    apply_settings(t);
    for (int key = 0; key < PASSES; key++) {
        put_tombstone(t, key);
        wait_ms(t, INTERVAL_MS);
        clean(t);
    }
    assert_in_range(check_topic(t), TOMBSTONE_MS / INTERVAL_MS, TOMBSTONE_MS / INTERVAL_MS * 5 / 4);
    assert_int_equal(view_of(t->leader).segments->count, 1);
}

static void the_lags_and_the_dirty_ratio_decide_when(void **state)
{
    struct topic *t = *state;
    t->settings.compaction.min_lag_ms = 3 * SEGMENT_MS;
    t->settings.compaction.max_lag_ms = 9 * SEGMENT_MS;
    apply_settings(t);
    update_keys(t, AS_KAFKA, 0, 10);
    update_keys(t, AS_KAFKA, 0, 10);
    assert_int_equal(clean_after(t, (3 * SEGMENT_MS) - 1), 20);
    assert_int_equal(clean_after(t, 1), 10);
    update_keys(t, AS_KAFKA, 0, 4);
    assert_int_equal(clean_after(t, (9 * SEGMENT_MS) - 1), 14);
    assert_int_equal(clean_after(t, 1), 10);
}

static void limits_apply_only_together_with_retention(void **state)
{
    struct topic *t = *state;
    t->settings.log_age_ms = SEGMENT_MS;
    t->settings.max_length_bytes = 1;
    apply_settings(t);
    for (int key = 0; key < 3; key++) {
        put_value(t, key);
        wait_ms(t, 2 * SEGMENT_MS);
    }
    assert_int_equal(clean_after(t, SEGMENT_MS), 3);
    t->settings.compaction.mode = COMPACTION_AND_RETENTION;
    apply_settings(t);
    assert_int_equal(check_topic(t), 0);
}

static void a_stream_settles_near_its_live_data_with_little_memory(void **state)
{
    enum { KEYS = 1000, UPDATES = 100, BATCH = 250 };
    struct topic *t = *state;
    struct record records[BATCH];
    t->memory_bytes = 16 << 10;
    for (uint64_t n = 0; n < KEYS * UPDATES;) {
        for (int i = 0; i < BATCH; i++) records[i] = (struct record){(int)(hash_u64(n++) % KEYS)};
        publish_records(t, AS_KAFKA, records, BATCH);
        clean(t);
        checkpoint_follower(t);
        assert_true(view_of(t->leader).segments->bytes <= (3 * KEYS * VALUE_BYTES) + (64 << 10));
    }
    assert_in_range(check_topic(t), KEYS, 3 * KEYS);
    assert_true(t->written_bytes < 2 * KEYS * UPDATES * VALUE_BYTES);
}

static void full_segments_without_outdated_messages_are_not_written_again(void **state)
{
    struct topic *t = *state;
    for (int i = 0; i < 4; i++) update_keys(t, AS_KAFKA, 400 * i, 400);
    assert_int_equal(clean_after(t, SEGMENT_MS), 1600);
    assert_true(t->written_bytes < 200);
}

static void on_a_full_disk_only_mostly_outdated_segments_are_rewritten(void **state)
{
    struct topic *t = *state;
    update_keys(t, AS_KAFKA, 0, 400);
    update_keys(t, AS_KAFKA, 399, 400);
    update_keys(t, AS_KAFKA, 400, 400);
    put_tombstone(t, 0);
    put_value(t, 1);
    wait_ms(t, SEGMENT_MS);
    t->saves_space = true;
    for (enum cleaner_state s; (s = step_cleaner(t)) != CLEANER_CANCELLED;) assert_int_not_equal(s, CLEANER_DONE);
    assert_int_equal(check_topic(t), 803);
    assert_true(t->written_bytes < 1000);
    t->saves_space = false;
    assert_int_equal(clean_after(t, TOMBSTONE_MS), 800); /* The tombstone has not begun to expire. */
}

static void the_count_is_corrected_after_a_deletion_within_a_compacted_segment(void **state)
{
    struct topic *t = *state;
    update_keys(t, AS_KAFKA, 0, 20);
    update_keys(t, AS_KAFKA, 10, 10);
    assert_int_equal(clean_after(t, SEGMENT_MS), 20);
    t->settings.compaction.mode = COMPACTION_OFF;
    apply_settings(t);
    delete_before(t, 5);
    assert_int_equal(clean_after(t, 0), 15);
    counts(t->leader, STREAM, 15, 0);
}

static void a_header_can_be_the_key(void **state)
{
    struct topic *t = *state;
    update_keys(t, AS_ENTRIES, 0, 2);
    update_keys(t, AS_KAFKA, 0, 2);
    t->settings.compaction.header = slice_str("absent");
    apply_settings(t);
    assert_int_equal(clean_after(t, SEGMENT_MS), 4);
    t->settings.compaction.header = slice_str(KAFKA_HEADER_KEY);
    apply_settings(t);
    assert_int_equal(clean_after(t, 0), 2);
}

static void damage_stops_the_cleaner(void **state)
{
    struct topic *t = *state;
    struct fs *fs = disk_fs(t->leader->disk);
    struct file *file;
    char data[RUN_PATH_MAX], index[RUN_PATH_MAX];
    for (int i = 0; i < 3; i++) update_keys(t, AS_KAFKA, 0, 400);
    wait_ms(t, SEGMENT_MS);
    run_paths(t->leader->store, view_of(t->leader).segments->runs[1].number, data, index);
    assert_int_equal(fs->open(fs, data, 0, &file, NULL), 0);
    assert_int_equal(fs->pwritev(file, &(struct iovec){"damage", 6}, 1, 1000, NULL), 0);
    fs->close(file);
    for (enum cleaner_state s; (s = step_cleaner(t)) != CLEANER_FAILED;) assert_int_not_equal(s, CLEANER_DONE);
    assert_int_equal(step_cleaner(t), CLEANER_DONE);
    counts(t->leader, STREAM, 1200, 0);
}

static void a_transfer_keeps_the_replaced_segments_that_it_sends(void **state)
{
    struct topic *t = *state;
    struct store *store = t->follower->store;
    update_keys(t, AS_KAFKA, 0, 10);
    update_keys(t, AS_KAFKA, 0, 10);
    checkpoint_follower(t);
    struct transfer_source *source = transfer_source_open(store);
    assert_int_equal(clean_after(t, SEGMENT_MS), 10);
    assert_true(runs_have_replaced(store));
    checkpoint_follower(t);
    assert_false(runs_have_replaced(store));
    assert_false(transfer_source_has_dropped(source, (struct transfer_range){RUN_FILE}));
    transfer_source_close(source);
    assert_int_equal(store->runs.by_number.count, 1);
}

static void a_snapshot_can_bring_the_rest_of_an_output(void **state)
{
    struct topic *t = *state;
    t->settings.log_run_bytes = 1 << 20;
    apply_settings(t);
    update_keys(t, AS_KAFKA, 0, 2000);
    update_keys(t, AS_KAFKA, 0, 2000);
    update_keys(t, AS_KAFKA, 2000, 2000);
    update_keys(t, AS_KAFKA, NO_KEY, 1000);
    wait_ms(t, SEGMENT_MS);
    while (view_of(t->leader).pass.step < 2) step_cleaner(t);
    t->is_follower_down = true;
    while (view_of(t->leader).pass.step < 3) step_cleaner(t);
    counts(t->leader, STREAM, 7000, 0);
    send_snapshot(t);
    assert_int_equal(clean_after(t, 0), 4001);
}

static void a_restore_can_append_a_gap(void **state)
{
    enum { GAP = INT32_MAX };
    struct topic *t = *state;
    struct buf out = {0};
    struct kafka_batch_builder builder;
    kafka_batch_begin(&builder, &out, 0);
    builder.batch.span = GAP;
    kafka_batch_end(&builder);
    put_value(t, 1);
    for (int i = 0; i < 3; i++) {
        command_append_encode(begin(t->leader, 1), &(struct command_append){STREAM, APPEND_KAFKA | APPEND_SPARSE,
                                                                            .entries = buf_slice(&out)});
        commit_port(t);
    }
    put_value(t, 1);
    assert_int_equal(check_topic(t), 2);
    assert_int_equal(clean_after(t, SEGMENT_MS), 1);
    assert_int_equal(view_of(t->leader).segments->next, (3 * (uint64_t)GAP) + 2);
    buf_close(&out);
}

/* --- Anything at any time --- */

static uint32_t draw(uint64_t *random, uint32_t below)
{
    return (uint32_t)(hash_u64(++*random) % below);
}

static void publish_some(struct topic *t, uint64_t *random, uint32_t keys)
{
    struct record records[200];
    uint32_t count = 1 + draw(random, draw(random, 8) ? 5 : sizeof records / sizeof *records);
    for (uint32_t i = 0; i < count; i++)
        records[i] = (struct record){draw(random, 30) ? (int)draw(random, keys) : NO_KEY, !draw(random, 6)};
    publish_records(t, draw(random, 2) ? AS_KAFKA : draw(random, FORMS), records, count);
}

static void run_seed(uint64_t seed)
{
    enum { STEPS = 400 };
    struct topic *t = topic_create();
    uint64_t random = seed << 32;
    uint32_t keys = 1 + draw(&random, 300);
    bool deletes = draw(&random, 2);
    t->memory_bytes = 300 << draw(&random, 8);
    t->settings.compaction.dirty_ratio = draw(&random, 600);
    t->settings.compaction.min_lag_ms = (int64_t)draw(&random, 2) * SEGMENT_MS;
    t->settings.compaction.mode = deletes ? COMPACTION_AND_RETENTION : COMPACTION_ONLY;
    t->settings.log_age_ms = 30000;
    apply_settings(t);
    for (unsigned i = 0; i < STEPS; i++) {
        uint32_t action = draw(&random, 100);
        const struct segment_list *segments = view_of(t->leader).segments;
        uint64_t first = segment_list_first(segments);
        t->saves_space = !draw(&random, 4);
        if (action < 30) publish_some(t, &random, keys);
        else if (action < 45) wait_ms(t, draw(&random, 2 * SEGMENT_MS));
        else if (action < 47) abandon_pass(t);
        else if (action < 56 && t->is_follower_down) send_snapshot(t);
        else if (action < 49) checkpoint_follower(t);
        else if (action < 50) t->is_follower_down = true;
        else if (action < 53) crash_follower(t, !deletes);
        else if (action < 56) check_topic(t);
        else if (action < 59 && deletes) delete_before(t, first + draw(&random, 1 + ((segments->next - first) / 2)));
        else
            for (unsigned n = 1U << draw(&random, 6); n--;) assert_int_not_equal(step_cleaner(t), CLEANER_FAILED);
    }
    if (t->is_follower_down) send_snapshot(t);
    t->saves_space = false;
    t->settings.compaction.max_lag_ms = SEGMENT_MS;
    apply_settings(t);
    clean_after(t, SEGMENT_MS);
    clean_after(t, TOMBSTONE_MS);
    bool has_key[KEYS_MAX] = {0};
    for (const struct record *r = t->records; r + 1 < t->records + t->count; r++) {
        if (!r->is_present || r->key == NO_KEY) continue;
        assert_false(has_key[r->key] || r->is_tombstone);
        has_key[r->key] = true;
    }
    topic_destroy(t);
}

static uint64_t first_seed = 1, seed_count = 20;

static void random_histories_keep_every_last_value(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + seed_count; seed++) {
        print_message("seed %llu\n", (unsigned long long)seed);
        run_seed(seed);
    }
}

#define TOPIC_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

/* The arguments are the first seed and the number of seeds. */
int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        TOPIC_TEST(only_last_values_and_keyless_messages_stay),
        TOPIC_TEST(a_tombstone_expires_by_the_time_since_its_first_cleaning),
        TOPIC_TEST(frequent_passes_do_not_keep_tombstones_for_ever),
        TOPIC_TEST(the_lags_and_the_dirty_ratio_decide_when),
        TOPIC_TEST(limits_apply_only_together_with_retention),
        TOPIC_TEST(a_stream_settles_near_its_live_data_with_little_memory),
        TOPIC_TEST(full_segments_without_outdated_messages_are_not_written_again),
        TOPIC_TEST(on_a_full_disk_only_mostly_outdated_segments_are_rewritten),
        TOPIC_TEST(the_count_is_corrected_after_a_deletion_within_a_compacted_segment),
        TOPIC_TEST(a_header_can_be_the_key),
        TOPIC_TEST(damage_stops_the_cleaner),
        TOPIC_TEST(a_transfer_keeps_the_replaced_segments_that_it_sends),
        TOPIC_TEST(a_snapshot_can_bring_the_rest_of_an_output),
        TOPIC_TEST(a_restore_can_append_a_gap),
        cmocka_unit_test(random_histories_keep_every_last_value),
    };
    if (argc == 3) {
        first_seed = strtoull(argv[1], NULL, 10);
        seed_count = strtoull(argv[2], NULL, 10);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
