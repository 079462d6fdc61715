/* Messages that a link keeps in blocks, and a store that is damaged, short of space, or wants its files back. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/formats/amqp10/message.h"
#include "node/sites/links/shovel/translation.h"
#include "tests/unit/node/sites/links/shovel/scene.h"

enum { BODY_BYTES = 3 * LINK_BLOCK_BYTES + 100, RESTART_MS = 6000 };

#define BODY_START "abcdefghijklmnopqrst"

struct temporary_file {
    uint64_t number;
    uint8_t bytes[];
};

static struct {
    struct block_store store;
    struct relay_budget budget;
    uint64_t last_number, damaged_number, space_bytes;
} disk;

static struct temporary_file *write_file(struct block_store *store, struct slice bytes)
{
    struct temporary_file *file = mem_alloc(sizeof *file + bytes.size);
    (void)store;
    file->number = ++disk.last_number;
    memcpy(file->bytes, bytes.data, bytes.size);
    return file;
}

static bool read_file(struct block_store *store, const struct temporary_file *file, uint8_t *to, size_t size)
{
    (void)store;
    memcpy(to, file->bytes, size);
    return file->number != disk.damaged_number;
}

static void remove_file(struct temporary_file *file)
{
    mem_free(file);
}

static bool has_space(const struct block_store *store, uint64_t bytes)
{
    return store->can_write && bytes <= disk.space_bytes;
}

/* Every block goes to a file. */
static int open_store(void **state)
{
    (void)state;
    memset(&disk, 0, sizeof disk);
    disk.store = (struct block_store){.message_max = LINK_BLOCK_BYTES, .can_write = true};
    disk.store.write = write_file;
    disk.store.read = read_file;
    disk.store.remove = remove_file;
    disk.store.has_space = has_space;
    disk.budget = (struct relay_budget){.bytes_max = RELAY_BYTES_MAX, .store = &disk.store};
    return 0;
}

static int close_store(void **state)
{
    (void)state;
    return disk.store.file_count || disk.store.bytes;
}

static struct slice body_of(size_t size)
{
    static uint8_t bytes[BODY_BYTES];
    for (size_t i = 0; i < size; i++) bytes[i] = (uint8_t)('a' + i % 23);
    return slice_of(bytes, size);
}

/* --- A running shovel --- */

static void start_with_store(struct scene *s)
{
    open_scene(s, SIMPLE);
    relay_charge(&s->bridge->relay, &disk.budget);
    start_scene(s);
}

static void deliver_large(struct scene *s)
{
    deliver_message(s, 1, slice_of("\0\0", 2), body_of(BODY_BYTES));
    two_pump(&s->two);
}

static void expect_stop(const struct scene *s, const char *reason)
{
    assert_int_equal(s->bridge->state, BRIDGE_WAITING);
    assert_non_null(strstr(s->bridge->reason, reason));
    assert_null(s->two.clients[BRIDGE_SOURCE]);
    assert_int_equal(disk.store.file_count + disk.store.bytes, 0);
}

static void expect_transfer(struct scene *s)
{
    two_wait(&s->two, RESTART_MS);
    two_forget(&s->two);
    deliver_large(s);
    dest_got(s, BODY_START);
    answer(s, 1, "+");
    assert_int_equal(s->bridge->relay.settled, 1);
}

static void a_message_is_stored_once(void **state)
{
    (void)state;
    struct scene s;
    start_with_store(&s);
    expect_transfer(&s);
    assert_int_equal(disk.last_number, BODY_BYTES / LINK_BLOCK_BYTES + 1);
    close_scene(&s);
}

/* This source counts returns, so a failure of the destination alone would keep the damaged copy. */
static void a_damaged_file_returns_the_message_to_its_source(void **state)
{
    (void)state;
    struct scene s;
    start_with_store(&s);
    disk.damaged_number = 4;
    deliver_large(&s);
    two_pump(&s.two);
    expect_stop(&s, "is damaged");
    dest_got(&s, "");
    assert_int_equal(s.bridge->relay.acks, 0);
    expect_transfer(&s);
    close_scene(&s);
}

static void a_disk_alarm_gets_the_files_back(void **state)
{
    (void)state;
    struct scene s;
    start_with_store(&s);
    disk.store.wants_files_back = true;
    deliver_letters(&s, "a");
    assert_true(bridge_is_running(s.bridge));
    disk.store.wants_files_back = false;
    answer(&s, 1, "-");
    deliver_large(&s);
    disk.store.wants_files_back = true;
    two_pump(&s.two);
    expect_stop(&s, "keep the disk alarm on");
    assert_int_equal(s.bridge->relay.acks, 0);
    close_scene(&s);
}

static void a_message_that_fits_nowhere_stops_the_link_until_there_is_space(void **state)
{
    (void)state;
    struct scene s;
    start_with_store(&s);
    disk.store.can_write = false;
    deliver_large(&s);
    expect_stop(&s, "does not fit in the memory");
    two_wait(&s.two, RESTART_MS);
    disk.store.can_write = true;
    two_wait(&s.two, RESTART_MS);
    assert_int_equal(s.two.connects[BRIDGE_SOURCE], 1);
    disk.space_bytes = BODY_BYTES;
    expect_transfer(&s);
    close_scene(&s);
}

/* --- Translation --- */

/* Returns the obstacle, and appends all that the destination would get. */
static const char *translate(const struct shovel_definition *d, struct client_event *e, struct buf *out)
{
    struct shovel_translation t = {0};
    struct amqp10_content message;
    const char *obstacle = shovel_translate(&t, d, slice_str(""), 1, e, &message);
    if (!obstacle) buf_put_slice(out, message.properties);
    if (!obstacle) buf_put_slice(out, message.body);
    while (!obstacle && e->blocks && e->blocks->size) assert_true(block_queue_take(e->blocks, out));
    shovel_translation_close(&t);
    return obstacle;
}

static void expect_same_in_blocks(bool from_amqp10, bool to_amqp10, struct slice properties, struct slice body)
{
    struct shovel_definition d = {.src_address = from_amqp10 ? "in" : NULL,
                                  .dest_address = to_amqp10 ? "out" : NULL,
                                  .dest_queue = "out",
                                  .add_timestamp_header = true};
    struct amqp_method m = amqp_method_of(AMQP_BASIC_DELIVER);
    struct block_queue blocks = {0};
    struct buf expected = {0}, got = {0};
    struct stream_source stream = {.kind = STREAM_CERTAIN};
    block_queue_put(&blocks, &disk.store, body);
    struct client_event whole = {.method = &m, .properties = properties, .body = body};
    struct client_event large = {.method = &m, .properties = properties, .blocks = &blocks};
    struct stream_fingerprint (*fingerprint)(const struct stream_source *, const struct client_event *) =
        from_amqp10 ? stream_source_fingerprint_amqp10 : stream_source_fingerprint;
    assert_int_equal(fingerprint(&stream, &large).hash, fingerprint(&stream, &whole).hash);
    const char *obstacle = translate(&d, &whole, &expected);
    assert_int_equal(translate(&d, &large, &got) != NULL, obstacle != NULL);
    assert_true(obstacle || fingerprint(&stream, &whole).hash);
    assert_true(slice_equal(buf_slice(&got), buf_slice(&expected)));
    block_queue_close(&blocks);
    buf_close(&expected);
    buf_close(&got);
}

enum shape { ONE_DATA, SEVERAL_DATA, TEXT_VALUE, DESCRIBED_VALUE, TRUNCATED, MIXED, SHAPES };

static void put_body_sections(struct buf *b, enum shape shape)
{
    if (shape == SEVERAL_DATA || shape == MIXED) {
        for (size_t size = 0; size < BODY_BYTES; size = 7 * size + 1) {
            amqp10_put_descriptor(b, AMQP10_DATA);
            amqp10_put_binary(b, body_of(size));
        }
    }
    amqp10_put_descriptor(b, shape <= SEVERAL_DATA ? AMQP10_DATA : AMQP10_ONE_VALUE);
    if (shape == DESCRIBED_VALUE) amqp10_put_descriptor(b, 1000);
    if (shape == TEXT_VALUE) amqp10_put_string(b, body_of(BODY_BYTES));
    else amqp10_put_binary(b, body_of(BODY_BYTES));
    b->size -= shape == TRUNCATED;
}

static void blocks_from_amqp10_are_translated_like_a_whole_message(void **state)
{
    static const char annotations[] = "\x00\x53\x72\xc1\x14\x02\xa3\x0fx-stream-offset\x55\x07";
    static const char footer[] = "\x00\x53\x78\xc1\x01\x00";
    (void)state;
    for (unsigned i = 0; i < 2 * SHAPES; i++) {
        struct buf message = {0};
        buf_put(&message, annotations, sizeof annotations - 1);
        put_body_sections(&message, i / 2);
        if (i % 2) buf_put(&message, footer, sizeof footer - 1);
        expect_same_in_blocks(true, true, slice_str(""), buf_slice(&message));
        expect_same_in_blocks(true, false, slice_str(""), buf_slice(&message));
        buf_close(&message);
    }
}

static void blocks_from_amqp_0_9_1_are_translated_like_a_whole_message(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2 * SHAPES; i++) {
        struct buf headers = {0}, properties = {0}, body = {0};
        amqp_table_put_integer(&headers, "x-stream-offset", 7);
        amqp_properties_encode(&properties, &(struct amqp_properties){.flags = AMQP_HAS_HEADERS | AMQP_HAS_TYPE,
                                                                      .headers = buf_slice(&headers),
                                                                      .type = slice_str(i % 2 ? "amqp-1.0" : "other")});
        put_body_sections(&body, i / 2);
        expect_same_in_blocks(false, true, buf_slice(&properties), buf_slice(&body));
        expect_same_in_blocks(false, false, buf_slice(&properties), buf_slice(&body));
        buf_close(&headers);
        buf_close(&properties);
        buf_close(&body);
    }
}

#define STORE_TEST(name) cmocka_unit_test_setup_teardown(name, open_store, close_store)

int main(void)
{
    const struct CMUnitTest tests[] = {
        STORE_TEST(a_message_is_stored_once),
        STORE_TEST(a_damaged_file_returns_the_message_to_its_source),
        STORE_TEST(a_disk_alarm_gets_the_files_back),
        STORE_TEST(a_message_that_fits_nowhere_stops_the_link_until_there_is_space),
        STORE_TEST(blocks_from_amqp10_are_translated_like_a_whole_message),
        STORE_TEST(blocks_from_amqp_0_9_1_are_translated_like_a_whole_message),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
