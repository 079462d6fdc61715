/* Large frames travel in pieces: what may pass them, what stays in order, and what a peer may send of them. */
#include "base/random.h"
#include "replication/link/pieces.h"
#include "replication/sys/throttle.h"
#include "tests/unit/replication/link/link_bench.h"

enum { MIB = 1 << 20 };
static const struct bench_setting pieces = {0};

static struct bench *two_up(struct bench_node **one, struct bench_node **two)
{
    struct bench *b = bench_open();
    *one = node_open(b, 1, pieces);
    *two = node_open(b, 2, pieces);
    introduce(*one, *two);
    WAIT_FOR(b, both_up(*one, *two));
    return b;
}

/* A frame of type 3: le32 way, le32 number, and `size` bytes of the blob. */
static void send_numbered(struct bench_node *from, uint32_t way, uint32_t number, struct blob *blob, uint32_t size)
{
    uint32_t head[2] = {way, number};
    struct part part = {blob, 0, size};
    link_send_on(from->links, 2, way, 3, slice_of(head, sizeof head), &part, size ? 1 : 0);
}

static void a_small_frame_passes_large_ones_of_other_ways(void **state)
{
    (void)state;
    struct bench_node *one, *two;
    struct bench *b = two_up(&one, &two);
    struct blob *blob = blob_create(64 * MIB);
    memset(blob->data, 1, blob->size);
    send_numbered(one, 1, 0, blob, blob->size);
    send_numbered(one, 2, 0, blob, 2 * MIB);
    send_numbered(one, 3, 0, blob, 10);
    assert_true(link_queued_before(one->links, 2, 1, UINT64_MAX) > 64 * MIB);
    assert_true(link_queued_before(one->links, 2, 3, UINT64_MAX) < 100);
    WAIT_FOR(b, two->next_of[3] == 1);
    assert_int_equal(two->next_of[1] + two->next_of[2], 0);
    WAIT_FOR(b, two->next_of[2] == 1);
    assert_int_equal(two->next_of[1], 0);
    assert_true(two->coming > 0);
    WAIT_FOR(b, two->next_of[1] == 1);
    assert_int_equal(link_queued_bytes(one->links, 2), 0);
    assert_int_equal(atomic_load(&blob->references), 1);
    blob_unref(blob);
    bench_close(b);
}

static void an_urgent_frame_passes_whatever_waits(void **state)
{
    (void)state;
    struct bench_node *one, *two;
    struct bench *b = two_up(&one, &two);
    struct blob *blob = blob_create(100 << 10);
    memset(blob->data, 1, blob->size);
    for (uint32_t i = 0; i < 1000; i++) send_numbered(one, 1, i, blob, blob->size); /* small ones, too, are many */
    link_send_on(one->links, 2, LINK_URGENT, 2, slice_str("now"), NULL, 0);
    WAIT_FOR(b, last_is(two, "now"));
    assert_true(two->next_of[1] < 10); /* what the same read brought */
    WAIT_FOR(b, two->next_of[1] == 1000);
    assert_true(two->in_order);
    blob_unref(blob);
    bench_close(b);
}

static void frames_of_a_way_keep_their_order_whatever_their_sizes(void **state)
{
    (void)state;
    enum { WAYS = 16, COUNT = 6000 };
    static const uint32_t sizes[] = {0, 1, 100, 5000, 9000, 65000, 131000, 131064, 131073, 400000, 3000000};
    struct bench_node *one, *two;
    struct bench *b = two_up(&one, &two);
    struct random random = {7};
    uint32_t next[WAYS] = {0};
    struct blob *blob = blob_create(4 * MIB);
    memset(blob->data, 1, blob->size);
    for (uint32_t i = 0; i < COUNT; i++) {
        uint32_t way = (uint32_t)random_below(&random, WAYS), size = sizes[random_below(&random, 11)];
        if (size > 200000 && !random_percent(&random, 20)) size = 7;
        send_numbered(one, way, next[way]++, blob, size);
        if (random_percent(&random, 10)) uv_run(&b->loop, UV_RUN_NOWAIT);
    }
    WAIT_FOR(b, two->frames == COUNT);
    assert_true(two->in_order);
    assert_int_equal(one->downs, 0);
    assert_int_equal(atomic_load(&blob->references), 1);
    blob_unref(blob);
    bench_close(b);
}

static void pieces_bring_every_byte_to_its_place(void **state)
{
    (void)state;
    struct bench_node *one, *two;
    struct bench *b = two_up(&one, &two);
    struct blob *blob = blob_create(5 * MIB + 3);
    for (size_t i = 0; i < blob->size; i++) blob->data[i] = (uint8_t)(i * 31 >> 5);
    struct part parts[200]; /* small and large ones, more than a piece has */
    uint32_t at = 0, count = 0;
    for (; count < 199; count++) {
        parts[count] = (struct part){blob, at, count % 7 * 1000 + 1};
        at += parts[count].size;
    }
    parts[count++] = (struct part){blob, at, blob->size - at};
    two->keep_next = true;
    link_send_on(one->links, 2, 5, 2, slice_str("head"), parts, count);
    WAIT_FOR(b, two->kept);
    assert_int_equal(two->kept_part.size, blob->size + 4);
    assert_int_equal(two->kept->size, blob->size + 4);
    assert_memory_equal(two->kept->data, "head", 4);
    assert_memory_equal(two->kept->data + 4, blob->data, blob->size);
    blob_unref(blob);
    bench_close(b);
}

static void the_largest_message_that_may_be_configured_passes(void **state)
{
    (void)state;
    struct bench_node *one, *two;
    struct bench *b = two_up(&one, &two);
    struct blob *blob = blob_create(64 * MIB);
    memset(blob->data, 1, blob->size);
    struct part parts[8];
    for (int i = 0; i < 8; i++) parts[i] = (struct part){blob, 0, blob->size};
    two->keep_next = true;
    link_send_on(one->links, 2, 5, 3, slice_of("\5\0\0\0\0\0\0\0\0", 9), parts, 8);
    send_numbered(one, 6, 0, blob, 20 * MIB); /* there is one place for those: it waits, and is not lost */
    for (uint64_t until = uv_hrtime() + UINT64_C(100000000000); !two->next_of[6] && uv_hrtime() < until;)
        run_once(b); /* half a gigabyte, maybe on a machine with other work */
    assert_int_equal(two->next_of[6], 1);
    assert_non_null(two->kept);
    assert_int_equal(two->kept_part.size, 512 * MIB + 9);
    assert_int_equal(one->downs, 0);
    /* What nobody may configure is dropped, and said. */
    struct part more[] = {parts[0], parts[0], parts[0], parts[0], parts[0], parts[0],
                          parts[0], parts[0], parts[0], parts[0], parts[0]};
    link_send_on(one->links, 2, 5, 2, slice_str(""), more, 11);
    assert_non_null(strstr(one->notes, "too_large"));
    assert_true(link_up(one->links, 2));
    blob_unref(blob);
    bench_close(b);
}

static void a_link_that_breaks_in_the_middle_of_a_frame_starts_afresh(void **state)
{
    (void)state;
    struct bench_node *one, *two;
    struct bench *b = two_up(&one, &two);
    struct blob *blob = blob_create(64 * MIB);
    memset(blob->data, 1, blob->size);
    send_numbered(one, 1, 0, blob, blob->size);
    WAIT_FOR(b, two->coming > 3);
    link_remove_peer(two->links, 1, "gone for a moment");
    WAIT_FOR(b, one->downs == 1);
    assert_int_equal(atomic_load(&blob->references), 1);
    link_add_peer(two->links, 1, one->address);
    WAIT_FOR(b, both_up(one, two));
    assert_int_equal(two->next_of[1], 0);
    send_numbered(one, 1, 0, blob, 2 * MIB);
    WAIT_FOR(b, two->next_of[1] == 1);
    blob_unref(blob);
    bench_close(b);
}

/* --- what a peer may send --- */

static void first(struct buf *b, uint8_t slot, uint32_t size, uint32_t bytes)
{
    buf_clear(b);
    link_piece_first(b, slot, 2, size);
    memset(buf_reserve(b, bytes), 'x', bytes);
    b->size += bytes;
}

static void next(struct buf *b, uint8_t slot, uint32_t bytes)
{
    buf_clear(b);
    link_piece_next(b, slot);
    memset(buf_reserve(b, bytes), 'x', bytes);
    b->size += bytes;
}

static void pieces_that_belong_nowhere_cut_the_link(void **state)
{
    (void)state;
    struct bench *b = bench_open();
    struct bench_node *one = node_open(b, 1, pieces);
    struct buf piece = {0};
    link_add_peer(one->links, 2, "127.0.0.1:1");
    for (unsigned fault = 0; fault < 7; fault++) {
        int fd = plain_link(one, 2, fault + 1);
        WAIT_FOR(b, link_up(one->links, 2));
        unsigned downs = one->downs, frames = one->frames;
        first(&piece, 3, 6, 4);
        plain_send(fd, LINK_FIRST, buf_slice(&piece));
        next(&piece, 3, 2);
        plain_send(fd, LINK_NEXT, buf_slice(&piece));
        WAIT_FOR(b, one->frames == frames + 1);
        assert_true(last_is(one, "xxxxxx"));
        first(&piece, 1, 10, 4);
        plain_send(fd, LINK_FIRST, buf_slice(&piece));
        if (fault == 0) next(&piece, 3, 2);                      /* nothing is under way there any more */
        if (fault == 1) next(&piece, 1, 7);                      /* more than was announced */
        if (fault == 2) next(&piece, LINK_SLOTS, 1);             /* no such slot */
        if (fault == 3) next(&piece, 1, 0);                      /* nothing */
        if (fault == 4) first(&piece, 1, 10, 4);                 /* taken */
        if (fault == 5) first(&piece, 2, LINK_LARGE_MAX + 1, 4); /* too large for that slot */
        if (fault == 6)
            first(&piece, 0, (uint32_t)LINK_HUGE_MAX + 1, 40000); /* for any, and the piece comes in parts */
        plain_send(fd, fault < 4 ? LINK_NEXT : LINK_FIRST, buf_slice(&piece));
        WAIT_FOR(b, one->downs == downs + 1);
        assert_non_null(strstr(one->notes, "belongs to no frame"));
        one->notes[0] = 0;
        close(fd);
    }
    buf_close(&piece);
    bench_close(b);
}

static void a_damaged_piece_cuts_the_link(void **state)
{
    (void)state;
    struct bench *b = bench_open();
    struct bench_node *one = node_open(b, 1, pieces);
    struct buf piece = {0}, frame = {0};
    link_add_peer(one->links, 2, "127.0.0.1:1");
    int fd = plain_link(one, 2, 1);
    WAIT_FOR(b, link_up(one->links, 2));
    first(&piece, 1, 100000, 60000);
    link_frame_put(&frame, LINK_FIRST, buf_slice(&piece));
    frame.data[50000] ^= 1;
    assert_int_equal(send(fd, frame.data, 30000, MSG_NOSIGNAL), 30000);
    run_for(b, 20);
    assert_true(link_up(one->links, 2));
    assert_int_equal(send(fd, frame.data + 30000, frame.size - 30000, MSG_NOSIGNAL), frame.size - 30000);
    WAIT_FOR(b, one->downs == 1);
    assert_non_null(strstr(one->notes, "checksum"));
    buf_close(&piece);
    buf_close(&frame);
    close(fd);
    bench_close(b);
}

static void a_large_message_takes_its_time_beside_small_ones(void **state)
{
    (void)state;
    struct foreground foreground;
    foreground_init(&foreground);
    foreground_note(&foreground, UINT64_MAX / 2, 1);
    struct bench *b = bench_open();
    struct bench_node *one = node_open(b, 1, (struct bench_setting){.foreground = &foreground});
    struct bench_node *two = node_open(b, 2, pieces);
    introduce(one, two);
    WAIT_FOR(b, both_up(one, two));
    struct blob *blob = blob_create(32 * MIB);
    memset(blob->data, 1, blob->size);
    uint64_t began_ms = uv_now(&b->loop);
    send_numbered(one, 1, 0, blob, blob->size);
    send_numbered(one, 1, 1, blob, 10);
    for (uint32_t i = 0; i < 4; i++) send_numbered(one, 2, i, blob, 4 * MIB); /* batches of small ones */
    WAIT_FOR(b, two->next_of[2] == 4);
    assert_int_equal(two->next_of[1], 0);
    WAIT_FOR(b, two->next_of[1] == 2);
    assert_true(uv_now(&b->loop) - began_ms >= 255); /* 128 KiB in each */
    assert_true(two->in_order);
    blob_unref(blob);
    bench_close(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_small_frame_passes_large_ones_of_other_ways),
        cmocka_unit_test(an_urgent_frame_passes_whatever_waits),
        cmocka_unit_test(frames_of_a_way_keep_their_order_whatever_their_sizes),
        cmocka_unit_test(pieces_bring_every_byte_to_its_place),
        cmocka_unit_test(the_largest_message_that_may_be_configured_passes),
        cmocka_unit_test(a_link_that_breaks_in_the_middle_of_a_frame_starts_afresh),
        cmocka_unit_test(pieces_that_belong_nowhere_cut_the_link),
        cmocka_unit_test(a_damaged_piece_cuts_the_link),
        cmocka_unit_test(a_large_message_takes_its_time_beside_small_ones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
