/* What a log keeps for its producers and readers, by their names. */
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/topology_sync.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { LOG = 3, OTHER = 4, OFFSETS_MAX = 1 << 14 };

static int set_up_log(void **state)
{
    struct bench *b = *state = bench_create();
    struct queue_settings s = plain_settings();
    s.is_log = true;
    s.log_age_ms = s.log_run_bytes = QUEUE_NO_LIMIT;
    configure(b, LOG, s);
    declare(b, OTHER);
    return 0;
}

static void store(struct bench *b, const char *name, uint64_t offset)
{
    struct command_log_name c = {LOG, LOG_OFFSET_OF, offset, slice_str(name)};
    command_log_name_encode(begin(b, 1), COMMAND_STORE_OFFSET, &c);
    end(b, 1);
}

static void recall(struct bench *b, uint64_t queue, uint8_t memory, const char *name)
{
    command_log_name_encode(begin(b, 2), COMMAND_RECALL, &(struct command_log_name){queue, memory, 0, slice_str(name)});
    end(b, 2);
}

static void a_reader_finds_its_offset_again(void **state)
{
    struct bench *b = *state;
    recall(b, LOG, LOG_OFFSET_OF, "me");
    hears(b, "2:empty");
    store(b, "me", 7);
    store(b, "you", 9);
    store(b, "me", 8);
    hears(b, "");
    restart(b);
    recall(b, LOG, LOG_OFFSET_OF, "me");
    hears(b, "2:ok 8 0");
    recall(b, LOG, LOG_OFFSET_OF, "you");
    hears(b, "2:ok 9 0");
    recall(b, LOG, LOG_PRODUCER, "me"); /* names of producers are others */
    hears(b, "2:empty");
    recall(b, OTHER, LOG_OFFSET_OF, "me");
    hears(b, "2:not-found");
}

static void seek(struct bench *b, uint64_t offset, const char *name)
{
    command_seek_encode(begin(b, 2), &(struct command_seek){LOG, LOG_OFFSET, offset, slice_str(name)});
    end(b, 2);
}

static void a_reader_with_a_name_begins_behind_its_offset(void **state)
{
    struct bench *b = *state;
    struct command_append c = {.queue = LOG, .entries = slice_of("\0\0\0\1a\0\0\0\1b\0\0\0\1c", 15)};
    command_append_encode(begin(b, 1), &c);
    end(b, 1);
    seek(b, 2, "me");
    hears(b, "2:ok 2 0");
    store(b, "me", 0);
    seek(b, 2, "me");
    hears(b, "2:ok 1 0");
    seek(b, 2, "you");
    hears(b, "2:ok 2 0");
    store(b, "me", 99); /* beyond the end, as a client may say */
    seek(b, 0, "me");
    hears(b, "2:ok 3 0");
}

static void a_producer_hears_how_far_it_has_got(void **state)
{
    struct bench *b = *state;
    static const uint64_t ids[] = {41, 42};
    struct command_append c = {.queue = LOG,
                               .flags = APPEND_PRODUCER,
                               .producer = slice_str("me"),
                               .ids = slice_of(ids, sizeof ids),
                               .entries = slice_of("\0\0\0\1a\0\0\0\1b", 10)};
    command_append_encode(begin(b, 1), &c);
    end(b, 1);
    recall(b, LOG, LOG_PRODUCER, "me");
    hears(b, "2:ok 42 0");
    recall(b, LOG, LOG_PRODUCER, "you");
    hears(b, "2:empty");
}

static void what_was_stored_longest_ago_goes_first(void **state)
{
    struct bench *b = *state;
    char name[16];
    for (int i = 0; i < OFFSETS_MAX; i++) {
        snprintf(name, sizeof name, "r%d", i);
        store(b, name, 1);
    }
    store(b, "r0", 2);
    store(b, "one more", 3);
    recall(b, LOG, LOG_OFFSET_OF, "r0");
    hears(b, "2:ok 2 0");
    recall(b, LOG, LOG_OFFSET_OF, "r1");
    hears(b, "2:empty");
}

static void reach_version_1_3(struct bench *b)
{
    command_sync_encode(begin_system(b), &(struct command_sync){.resume = true, .version_1_3 = true});
    end_system(b);
}

static void delete_name(struct bench *b, uint8_t kind, const char *name)
{
    command_log_name_encode(begin(b, 1), COMMAND_STORE_OFFSET, &(struct command_log_name){LOG, kind, 0, slice_str(name)});
    end(b, 1);
}

static void from_version_1_3_on_a_new_offset_name_is_refused(void **state)
{
    struct bench *b = *state;
    char name[16];
    reach_version_1_3(b);
    for (int i = 0; i < OFFSETS_MAX; i++) {
        snprintf(name, sizeof name, "r%d", i);
        store(b, name, 1);
    }
    store(b, "asked earlier", 3);
    restart(b);
    recall(b, LOG, LOG_OFFSET_OF, "r0");
    hears(b, "2:ok 1 0");
    recall(b, LOG, LOG_OFFSET_OF, "asked earlier");
    hears(b, "2:ok 3 0");
    recall(b, LOG, LOG_OFFSET_OF, "new");
    hears(b, "2:in-use");
    seek(b, 0, "new");
    hears(b, "2:in-use");
    delete_name(b, LOG_DELETE_OFFSET, "r0");
    delete_name(b, LOG_DELETE_OFFSET, "r1");
    recall(b, LOG, LOG_OFFSET_OF, "r0");
    hears(b, "2:empty");
}

static void append_as(struct bench *b, const char *reference)
{
    static const uint64_t id = 7;
    command_append_encode(begin(b, 1), &(struct command_append){.queue = LOG,
                                                                .flags = APPEND_PRODUCER,
                                                                .producer = slice_str(reference),
                                                                .ids = slice_of(&id, sizeof id),
                                                                .entries = slice_of("\0\0\0\1a", 5)});
    end(b, 1);
}

static void from_version_1_3_on_a_new_publisher_reference_is_refused(void **state)
{
    struct bench *b = *state;
    char name[16];
    reach_version_1_3(b);
    for (int i = 0; i < OFFSETS_MAX; i++) {
        snprintf(name, sizeof name, "p%d", i);
        append_as(b, name);
    }
    hears(b, "");
    append_as(b, "new");
    assert_non_null(strstr(bench_line(b), "refused"));
    recall(b, LOG, LOG_PRODUCER, "new");
    hears(b, "2:in-use");
    recall(b, LOG, LOG_PRODUCER, "p0");
    hears(b, "2:ok 7 0");
    delete_name(b, LOG_DELETE_PRODUCER, "p0");
    append_as(b, "new");
    recall(b, LOG, LOG_PRODUCER, "new");
    hears(b, "2:ok 7 0");
}

static void note(void *arg, struct slice name, uint64_t value)
{
    buf_printf(arg, "%.*s=%llu ", (int)name.size, (const char *)name.data, (unsigned long long)value);
}

static void an_operator_sets_an_offset_and_listings_show_all(void **state)
{
    struct bench *b = *state;
    struct command_log_name c = {LOG, LOG_OFFSET_OF, 0, slice_str("me")};
    struct queue_log_ends ends;
    struct buf names = {0};
    store(b, "me", 7);
    store(b, "you", 9);
    chunk_writer_begin(&b->writer, 0, 0, 0); /* the system's */
    command_log_name_encode(&b->writer, COMMAND_STORE_OFFSET, &c);
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
    queue_machine_log_names(b->queues, LOG, true, note, &names);
    assert_true(slice_is(buf_slice(&names), "you=9 me=0 ")); /* the one heard of longest ago first */
    buf_clear(&names);
    queue_machine_log_names(b->queues, LOG, false, note, &names);
    queue_machine_log_names(b->queues, OTHER, true, note, &names);
    assert_int_equal(names.size, 0);
    assert_true(queue_machine_log_ends(b->queues, LOG, &ends));
    assert_int_equal(ends.next, 0);
    assert_int_equal(ends.first_ms, 0);
    assert_false(queue_machine_log_ends(b->queues, OTHER, &ends));
    buf_close(&names);
}

static void damaged_commands_say_nothing(void **state)
{
    struct bench *b = *state;
    struct command_log_name c;
    assert_false(command_log_name_decode(slice_of("\3\0\0\0\0\0\0\0\2\0\0\0\0\0\0\0\0\2a", 19), &c));
    assert_false(command_log_name_decode(slice_of("\3\0\0\0\0\0\0\0\5\0\0\0\0\0\0\0\0\1a", 19), &c));
    store(b, "", 5); /* a name like others */
    recall(b, LOG, LOG_OFFSET_OF, "");
    hears(b, "2:ok 5 0");
}

#define LOG_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_log, bench_tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_reader_finds_its_offset_again),
        LOG_TEST(a_reader_with_a_name_begins_behind_its_offset),
        LOG_TEST(a_producer_hears_how_far_it_has_got),
        LOG_TEST(what_was_stored_longest_ago_goes_first),
        LOG_TEST(from_version_1_3_on_a_new_offset_name_is_refused),
        LOG_TEST(from_version_1_3_on_a_new_publisher_reference_is_refused),
        LOG_TEST(an_operator_sets_an_offset_and_listings_show_all),
        LOG_TEST(damaged_commands_say_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
