/* A chunk that is too large for one entry goes in pieces, and the machine gets it whole. */
#include "tests/unit/replication/group/group_bench.h"

#include "replication/sys/throttle.h"

enum { PIECE = 1000, CHUNK = 5 * PIECE + 300, LARGE = 3 << 20, PEER = 2 };

/* What the machine got to see. */
struct seen {
    struct bench *bench;
    uint32_t chunks, size;
    uint64_t index, time_ms;
    bool sound;
};

static struct seen seen;

static void look(void *self, const struct entry *e, struct effects *effects)
{
    struct entry_cursor cursor;
    struct part chunk;
    apply(self, e, effects);
    assert_int_equal(entry_cursor_init(&cursor, e), 0);
    while (entry_cursor_next(&cursor, &chunk)) {
        struct slice bytes = part_slice(chunk);
        seen.chunks++;
        seen.size = chunk.size;
        seen.index = e->index;
        seen.sound = true;
        for (uint32_t i = 4; i < bytes.size; i++) seen.sound &= bytes.data[i] == (uint8_t)(i * 7);
    }
    assert_false(cursor.failed);
    assert_true(cursor.time_ms >= seen.time_ms);
    seen.time_ms = cursor.time_ms;
}

static const struct machine_ops looking = {
    .apply = look, .checkpoint = write_nothing, .checkpoint_done = on_written, .deadline_ms = machine_deadline};

static struct part chunk_of(uint32_t size)
{
    struct blob *b = blob_create(size);
    memcpy(b->data, &size, 4);
    for (uint32_t i = 4; i < size; i++) b->data[i] = (uint8_t)(i * 7);
    return (struct part){b, 0, size};
}

static int set_up_pieces(void **state)
{
    set_up(state);
    struct bench *b = *state;
    seen = (struct seen){.bench = b};
    b->params.machine = (struct machine){&looking, b};
    b->params.piece_bytes = PIECE;
    return 0;
}

static void lead(struct bench *b)
{
    open_and_lead(b);
    acknowledge(b, PEER);
}

static void a_large_chunk_is_seen_whole_behind_its_last_piece(void **state)
{
    struct bench *b = *state;
    lead(b);
    uint64_t before = status(b).last_index;
    assert_int_equal(group_propose(b->group, chunk_of(CHUNK)), 0);
    for (int i = 0; i < 2; i++) acknowledge(b, PEER);
    assert_true(status(b).applied_index > before);
    assert_int_equal(seen.chunks, 0);
    for (int i = 0; i < 8; i++) acknowledge(b, PEER);
    assert_int_equal(status(b).applied_index, before + 6);
    assert_int_equal(seen.chunks, 1);
    assert_int_equal(seen.size, CHUNK);
    assert_int_equal(seen.index, before + 6);
    assert_true(seen.sound);
}

/* The log writes one piece, and then whatever else came in the meantime. */
static void a_flush_has_one_piece_at_most(void **state)
{
    struct bench *b = *state;
    lead(b);
    assert_int_equal(group_propose(b->group, chunk_of(CHUNK)), 0);
    for (uint64_t i = 1, before = status(b).last_index; i <= 3; i++) {
        for (int turns = 0; turns < 5; turns++) group_turn(b->group, ++b->now_ms, 0); /* nothing is written meanwhile */
        assert_int_equal(status(b).last_index, before + i);
        log_flush(b->log);
        while (jobs_pending(b->jobs)) jobs_step(b->jobs);
        group_durable(b->group, b->now_ms);
    }
}

static uint64_t bench_now_ns(void *self)
{
    return ((struct bench *)self)->now_ms * 1000000;
}

static uint32_t last_piece_size(struct bench *b)
{
    return log_entry_size(b->log, b->params.id, status(b).last_index) - ENTRY_HEADER_SIZE;
}

/* The disk takes so long for the piece at hand. Returns how many milliseconds later the next one is in the log. */
static uint64_t pause_after_write_ms(struct bench *b, uint64_t write_ms)
{
    uint64_t last = status(b).last_index, written_ms = b->now_ms += write_ms;
    log_flush(b->log);
    while (jobs_pending(b->jobs)) jobs_step(b->jobs);
    group_durable(b->group, b->now_ms);
    for (group_turn(b->group, b->now_ms, 0); status(b).last_index == last; group_turn(b->group, b->now_ms, 0))
        b->now_ms = group_deadline_ms(b->group); /* nothing else wakes the loop */
    return b->now_ms - written_ms;
}

static void pieces_are_small_and_pause_beside_small_messages(void **state)
{
    struct bench *b = *state;
    struct foreground foreground = {.now_ns = bench_now_ns, .self = b};
    b->params.foreground = &foreground;
    lead(b);
    assert_int_equal(group_propose(b->group, chunk_of(CHUNK)), 0);
    group_turn(b->group, b->now_ms, 0);
    assert_int_equal(last_piece_size(b), PIECE);
    foreground_note(&foreground, b->now_ms, 1);
    assert_int_equal(pause_after_write_ms(b, 3), 0);
    assert_int_equal(last_piece_size(b), PIECE / 4);
    assert_int_equal(pause_after_write_ms(b, 3), 3 * THROTTLE_PAUSE_FACTOR);
    assert_int_equal(last_piece_size(b), PIECE / 2); /* a slow disk gets more at a time */
    assert_int_equal(pause_after_write_ms(b, 1), THROTTLE_PAUSE_FACTOR);
    assert_int_equal(last_piece_size(b), PIECE / 4);
    struct part next = chunk_of(CHUNK); /* when large ones queue up, they hurry */
    assert_int_equal(group_propose(b->group, next), ERR_BUSY);
    blob_unref(next.blob);
    assert_int_equal(pause_after_write_ms(b, 3), 0);
    assert_int_equal(last_piece_size(b), PIECE);
    for (int i = 0; i < 200 && !seen.chunks; i++) acknowledge(b, PEER);
    assert_int_equal(seen.size, CHUNK);
    assert_true(seen.sound);
}

static void pass_large_chunk(struct bench *b)
{
    uint32_t before = seen.chunks;
    assert_int_equal(group_propose(b->group, chunk_of(CHUNK)), 0);
    for (int i = 0; i < 16; i++) acknowledge(b, PEER);
    assert_int_equal(seen.chunks, before + 1);
}

static void a_large_chunk_has_some_seconds_before_it_is_written_again(void **state)
{
    struct bench *b = *state;
    b->params.checkpoint_log_bytes = 4 * PIECE;
    lead(b);
    pass_large_chunk(b);
    assert_int_equal(status(b).snapshot_index, 0);
    for (uint64_t end_ms = b->now_ms + 4000; b->now_ms < end_ms;) acknowledge(b, PEER);
    assert_true(status(b).snapshot_index >= seen.index);
}

static void a_checkpoint_that_was_put_off_comes_before_the_next_large_chunk(void **state)
{
    struct bench *b = *state;
    b->params.checkpoint_log_bytes = 4 * PIECE;
    lead(b);
    for (int i = 0; i < 3; i++) {
        uint64_t before = seen.index;
        pass_large_chunk(b);
        assert_int_equal(status(b).snapshot_index, before);
    }
}

static void small_chunks_go_between_the_pieces(void **state)
{
    struct bench *b = *state;
    lead(b);
    uint64_t before = status(b).last_index;
    assert_int_equal(group_propose(b->group, chunk_of(CHUNK)), 0);
    turn(b);
    assert_int_equal(group_propose(b->group, chunk_of(100)), 0);
    struct part refused = chunk_of(CHUNK);
    assert_int_equal(group_propose(b->group, refused), ERR_BUSY);
    blob_unref(refused.blob);
    for (int i = 0; i < 2; i++) acknowledge(b, PEER);
    assert_int_equal(seen.chunks, 1);
    assert_int_equal(seen.size, 100);
    for (int i = 0; i < 8; i++) acknowledge(b, PEER);
    assert_int_equal(seen.chunks, 2);
    assert_int_equal(seen.size, CHUNK);
    assert_int_equal(status(b).applied_index, before + 7);
}

/* A checkpoint could not say what was applied of the chunk. */
static void a_checkpoint_waits_for_the_last_piece(void **state)
{
    struct bench *b = *state;
    lead(b);
    assert_int_equal(group_propose(b->group, chunk_of(CHUNK)), 0);
    for (int i = 0; i < 2; i++) acknowledge(b, PEER);
    assert_int_equal(group_checkpoint(b->group), ERR_BUSY);
    assert_int_equal(status(b).snapshot_index, 0);
    uint64_t before = status(b).applied_index;
    for (int i = 0; i < 12; i++) acknowledge(b, PEER);
    assert_int_equal(seen.chunks, 1);
    assert_true(status(b).snapshot_index > before);
    assert_int_equal(status(b).snapshot_index, seen.index);
}

/* Pieces as another leader sends them. */
static struct entry *piece(uint64_t index, uint64_t term, struct part chunk, uint32_t from, uint32_t size)
{
    struct entry_piece p = {.first = !from, .chunk_size = chunk.size, .time_ms = 1};
    struct part parts[] = {entry_piece_header(&p), {blob_ref(chunk.blob), from, size}};
    return entry_create(ENTRY_COMMAND, index, term, parts, 2);
}

static void hear(struct bench *b, struct entry *e, uint64_t prev_term)
{
    say(b, PEER,
        (struct core_message){.type = CORE_APPEND_ENTRIES,
                              .term = e->term,
                              .prev_index = e->index - 1,
                              .prev_term = prev_term,
                              .commit = e->index,
                              .entry_count = 1,
                              .entries = &e});
    entry_unref(e);
    turn(b);
    turn(b);
}

static void a_follower_joins_what_comes_in_pieces(void **state)
{
    struct bench *b = *state;
    struct err err;
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, &err), 0);
    struct part chunk = chunk_of(3 * PIECE);
    for (uint32_t i = 0; i < 3; i++) hear(b, piece(2 + i, 5, chunk, i * PIECE, PIECE), i ? 5 : 1);
    assert_int_equal(status(b).applied_index, 4);
    assert_int_equal(seen.chunks, 1);
    assert_int_equal(seen.size, 3 * PIECE);
    assert_true(seen.sound);
    blob_unref(chunk.blob);
}

/* The next leader knows nothing of the rest: the chunk is sent to it anew. */
static void pieces_of_a_leader_that_is_gone_count_for_nothing(void **state)
{
    struct bench *b = *state;
    struct err err;
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, &err), 0);
    struct part chunk = chunk_of(3 * PIECE);
    hear(b, piece(2, 5, chunk, 0, PIECE), 1);
    hear(b, piece(3, 5, chunk, PIECE, PIECE), 5);
    hear(b, piece(4, 6, chunk, 2 * PIECE, PIECE), 5);
    assert_int_equal(status(b).applied_index, 4);
    assert_int_equal(seen.chunks, 0);
    for (uint32_t i = 0; i < 3; i++) hear(b, piece(5 + i, 6, chunk, i * PIECE, PIECE), 6);
    assert_int_equal(seen.chunks, 1);
    assert_true(seen.sound);
    blob_unref(chunk.blob);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_large_chunk_is_seen_whole_behind_its_last_piece, set_up_pieces, tear_down),
        cmocka_unit_test_setup_teardown(a_flush_has_one_piece_at_most, set_up_pieces, tear_down),
        cmocka_unit_test_setup_teardown(pieces_are_small_and_pause_beside_small_messages, set_up_pieces, tear_down),
        cmocka_unit_test_setup_teardown(a_large_chunk_has_some_seconds_before_it_is_written_again, set_up_pieces, tear_down),
        cmocka_unit_test_setup_teardown(a_checkpoint_that_was_put_off_comes_before_the_next_large_chunk, set_up_pieces, tear_down),
        cmocka_unit_test_setup_teardown(small_chunks_go_between_the_pieces, set_up_pieces, tear_down),
        cmocka_unit_test_setup_teardown(a_checkpoint_waits_for_the_last_piece, set_up_pieces, tear_down),
        cmocka_unit_test_setup_teardown(a_follower_joins_what_comes_in_pieces, set_up_pieces, tear_down),
        cmocka_unit_test_setup_teardown(pieces_of_a_leader_that_is_gone_count_for_nothing, set_up_pieces, tear_down),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
