/* Each step of a checkpoint fails in turn, while the machine holds every kind of state and goes on changing it. After another
 * checkpoint and a restart, the machine must hand out what a twin does that never had a checkpoint. */
#include "base/hash.h"
#include "node/queue/machine/held/half.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/move.h"
#include "node/queue/machine/outbox.h"
#include "node/queue/machine/pending_kind.h"
#include "node/queue/machine/queues/page.h"
#include "node/queue/machine/replay.h"
#include "node/queue/machine/topology_sync.h"
#include "replication/store/run.h"
#include "tests/unit/node/queue/machine/bench.h"
#include "tests/unit/replication/store/counting_fs.h"

enum { DEEP = 1, WORK, RETRYING, EXPIRING, SOURCE, STREAM, KEEPING, DOOMED, BALLAST, QUEUE_END, TARGET = 99 };
enum { WORKER = 1, RETRIER, READER }; /* ports */
enum {
    ROUND_MESSAGES = 8,
    DEEP_PAGES = 7,    /* the last ones are paged out */
    DEEP_SAMPLE = 128, /* one in so many of their messages is read */
    BALLAST_BYTES = 2 << 20,
    SOON_MS = 100,
    LATE_MS = 100000,
    STEPS_MIN = 10
};

struct story {
    struct bench *b;
    struct counting_fs files;
    bool has_lanes; /* feature level 5 */
    unsigned bodies;
    uint64_t dseq[READER]; /* of each port's last delivery */
    uint64_t replayed;
    char text[32];
};

static const char *next_body(struct story *s)
{
    snprintf(s->text, sizeof s->text, "m%u", s->bodies++);
    return s->text;
}

static void apply_system_chunk(struct bench *b)
{
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
}

static struct chunk_writer *system_chunk(struct bench *b)
{
    chunk_writer_begin(&b->writer, 0, 0, 0);
    return &b->writer;
}

/* --- every kind of state --- */

static void declare_all(struct bench *b)
{
    for (uint64_t queue = DEEP; queue < QUEUE_END; queue++) {
        struct queue_settings s = plain_settings();
        s.has_dead_letter_exchange = queue == WORK || queue == EXPIRING || queue == DOOMED;
        s.is_log = queue == STREAM;
        s.keeps = queue == KEEPING;
        if (s.is_log || s.keeps) s.log_bytes = s.log_age_ms = s.log_run_bytes = QUEUE_NO_LIMIT;
        if (queue == RETRYING) s.delayed_retry = DELAYED_RETRY_ALL;
        if (queue == RETRYING) s.delayed_retry_min_ms = s.delayed_retry_max_ms = SOON_MS;
        configure(b, queue, s);
    }
}

static void publish_to_store(struct story *s, uint8_t kind, uint64_t value, struct enqueue_half half)
{
    struct buf stores = {0};
    struct content content = {
        .exchange = slice_str("x"), .properties = slice_of("\0\0", 2), .body = slice_str(next_body(s))};
    enqueue_store_put(&stores, &(struct enqueue_store){kind, value, slice_str(kind == ENQUEUE_STORE_HALF ? "" : "x")});
    struct enqueue_marks marks = {
        .vhost = slice_str("/"), .store_count = 1, .stores = buf_slice(&stores), .half = half};
    command_enqueue_marked_encode(begin(s->b, 0), 0, 0, 0, UINT64_MAX, NULL, 0, &marks, &content);
    end(s->b, 0);
    buf_close(&stores);
}

static void half_message(struct story *s, uint8_t verb, unsigned number)
{
    char id[16];
    snprintf(id, sizeof id, "t%u", number);
    publish_to_store(s, ENQUEUE_STORE_HALF, 0,
                     (struct enqueue_half){.verb = verb,
                                           .user = slice_str("user"),
                                           .id = slice_str(id),
                                           .check_queue = slice_str("checks"),
                                           .check_after_ms = SOON_MS,
                                           .checks = 100});
}

static void append_to_stream(struct story *s)
{
    struct buf entries = {0};
    struct slice body = slice_str(next_body(s));
    buf_put_be32(&entries, (uint32_t)body.size);
    buf_put_slice(&entries, body);
    command_append_encode(begin(s->b, 0), &(struct command_append){.queue = STREAM, .entries = buf_slice(&entries)});
    end(s->b, 0);
    buf_close(&entries);
}

static void replay_one(struct story *s)
{
    struct buf contents = {0}, one = {0};
    content_encode(&one, &(struct content){.properties = slice_of("\0\0", 2), .body = slice_str(next_body(s))});
    buf_put_counted(&contents, buf_slice(&one));
    command_replay_encode(system_chunk(s->b),
                          &(struct command_replay){KEEPING, TARGET, slice_str("replay"), s->replayed, s->replayed + 1,
                                                   buf_slice(&contents)});
    apply_system_chunk(s->b);
    s->replayed++;
    buf_close(&contents);
    buf_close(&one);
}

static void move_one(struct bench *b)
{
    struct waiting_message first;
    uint64_t place = 0;
    assert_int_equal(queue_machine_waiting(b->queues, SOURCE, &place, &first, 1), 1);
    command_move_encode(system_chunk(b),
                        &(struct command_move){.queue = SOURCE, .target = TARGET, .count = 1, .places = {first.place}});
    apply_system_chunk(b);
}

static void bind_to_history(struct bench *b)
{
    struct command_history c = {
        .vhost = slice_str("/"), .exchange = slice_str("x"), .queue = TARGET, .destination = slice_str("target")};
    command_history_encode(begin(b, 0), COMMAND_HISTORY_BIND, &c);
    end(b, 0);
}

static uint64_t take(struct story *s, unsigned port, uint64_t queue)
{
    get(s->b, port, queue);
    return ++s->dseq[port];
}

/* Of the messages that are being forwarded a third is refused, a third is accepted, and a third stays in flight. */
static void answer_forwarded(struct bench *b)
{
    static const uint8_t target[8] = {TARGET};
    struct effects listed;
    effects_init(&listed);
    queue_machine_dead_letters(b->queues, 0, SIZE_MAX, &listed);
    assert_true(listed.count >= 3);
    for (size_t i = 0; i < listed.count; i++) {
        uint64_t number = listed.items[i].number;
        if (i % 3 == 1) dead_lettered(b, number, number);
        if (i % 3) continue;
        command_dead_letter_again_encode(system_chunk(b), &(struct command_dead_letter_again){
                                                              number, i % 2 ? SOON_MS : LATE_MS, slice_of(target, 8)});
        apply_system_chunk(b);
    }
    effects_close(&listed);
}

/* The same at feature level 5: a third waits for a route, and the others join two lanes, which move on by one. */
static void route_forwarded(struct bench *b)
{
    struct buf destinations = {0};
    struct effects listed;
    effects_init(&listed);
    for (uint64_t target = TARGET; target <= TARGET + 1; target++)
        forward_destination_put(&destinations, &(struct forward_destination){.target = target, .group = 1});
    queue_machine_dead_letters(b->queues, 0, SIZE_MAX, &listed);
    assert_true(listed.count >= 6);
    for (size_t i = 0; i < listed.count - 2; i++) {
        struct command_route route = {1, listed.items[i].number, VERDICT_SEND, 0, buf_slice(&destinations)};
        if (i % 3 == 0 && listed.items[i].code < PENDING_DELAYED)
            route = (struct command_route){1, route.number, VERDICT_RETRY, i % 2 ? SOON_MS : LATE_MS};
        command_route_encode(system_chunk(b), &route);
        apply_system_chunk(b);
    }
    for (uint64_t target = TARGET; target <= TARGET + 1; target++) {
        uint64_t taken = queue_machine_lane_after(b->queues, target, 0);
        assert_int_not_equal(taken, 0);
        command_forwarded_encode(system_chunk(b), &(struct command_forwarded){target, taken, false});
        apply_system_chunk(b);
    }
    effects_close(&listed);
    buf_close(&destinations);
}

static void write_streams(struct bench *b)
{
    runs_turn(b->store, b->now_ms);
    bench_run_reads(b);
}

static void add_messages(struct story *s, unsigned round)
{
    for (unsigned i = 0; i < ROUND_MESSAGES; i++) {
        static const uint64_t queues[] = {WORK, WORK, RETRYING, SOURCE, SOURCE, KEEPING, DOOMED};
        for (size_t q = 0; q < sizeof queues / sizeof *queues; q++) publish(s->b, queues[q], next_body(s));
        publish_message(s->b, 0, EXPIRING, (struct message){.body = next_body(s), .ttl_ms = (i + 1) * SOON_MS / 2});
        publish_to_store(s, ENQUEUE_STORE_DELAY, (i + 1) * SOON_MS / 2, (struct enqueue_half){0});
        publish_to_store(s, ENQUEUE_STORE_HISTORY, ROUND_MESSAGES + 2, (struct enqueue_half){0});
        half_message(s, HALF_KEEP, round * ROUND_MESSAGES + i);
        append_to_stream(s);
    }
    for (unsigned i = 0; i < DEEP_PAGES * PAGE_SLOTS; i++) publish(s->b, DEEP, next_body(s));
}

/* Messages go from each kind of state into the next. `step` counts the calls. */
static void change_states(struct story *s, unsigned step)
{
    struct bench *b = s->b;
    for (unsigned i = 0; i < 3; i++) {
        uint64_t first = take(s, WORKER, WORK);
        if (i) reject(b, WORKER, first);
        else if (step) reject(b, WORKER, first - 3); /* it has been unacked since the call before */
        move_one(b);
        replay_one(s);
    }
    half_message(s, HALF_COMMIT, 2 * step);
    half_message(s, HALF_ROLLBACK, 2 * step + 1);
    bind_to_history(b);
    publish_to_store(s, ENQUEUE_STORE_HISTORY, ROUND_MESSAGES, (struct enqueue_half){0});
    append_to_stream(s);
    pass(b, SOON_MS);
    requeue(b, RETRIER, take(s, RETRIER, RETRYING));
    if (s->has_lanes) route_forwarded(b);
    else answer_forwarded(b);
    ack(b, RETRIER, take(s, RETRIER, DEEP));
    bench_check(b);
}

/* --- what the machine holds --- */

static void note_effects(struct bench *b, struct buf *transcript)
{
    buf_put_slice(transcript, slice_str(bench_line(b)));
}

static void on_piece(void *arg, struct part piece, const struct err *err)
{
    assert_null(err);
    *(struct part *)arg = piece;
}

static void note_stream(struct bench *b, uint64_t queue, struct buf *transcript)
{
    uint64_t offset, next;
    assert_true(queue_machine_log(b->queues, queue, &offset, &next));
    while (offset < next) {
        struct part bytes = {0};
        struct run_piece piece;
        run_fetch(queue_machine_run(b->queues, queue, offset), &(struct run_want){.offset = offset, .bytes = 1},
                  on_piece, &bytes);
        bench_run_reads(b);
        assert_true(run_piece_open(bytes, &piece));
        struct run_line line = run_piece_line(&piece, 0);
        buf_put_slice(transcript, run_piece_entries(&piece, &line));
        offset = line.first + line.messages;
        blob_unref(bytes.blob);
    }
}

/* Reads the contents that the machine holds, and returns a hash of them. */
static uint64_t drain(struct story *s)
{
    struct bench *b = s->b;
    struct buf transcript = {0};
    write_streams(b);
    note_stream(b, STREAM, &transcript);
    note_stream(b, KEEPING, &transcript);
    close_port(b, WORKER);
    for (unsigned i = 0; i < 2 * ROUND_MESSAGES; i++) half_message(s, HALF_COMMIT, i);
    bind_to_history(b);
    pass(b, LATE_MS);
    effects_clear(&b->effects);
    queue_machine_dead_letters(b->queues, 0, SIZE_MAX, &b->effects);
    struct slice details;
    for (uint64_t after = 0; queue_machine_lane_next(b->queues, TARGET, after, &b->effects, &details);)
        after = b->effects.items[b->effects.count - 1].number;
    note_effects(b, &transcript);
    struct queue_stat stat;
    for (uint64_t queue = DEEP; queue < QUEUE_END; queue++) {
        while (queue != STREAM && queue_machine_stat(b->queues, queue, &stat) && stat.ready) {
            get(b, READER, queue);
            if (queue != DEEP || stat.ready % DEEP_SAMPLE == 0) note_effects(b, &transcript);
        }
    }
    uint64_t hash = hash_slice(buf_slice(&transcript));
    buf_close(&transcript);
    return hash;
}

/* --- the story --- */

static void story_open(struct story *s, bool has_lanes)
{
    struct bench *b = bench_create();
    *s = (struct story){.b = b, .has_lanes = has_lanes};
    bench_close(b);
    counting_fs_init(&s->files, b->disk);
    struct store_params params = {
        .fs = &s->files.fs, .executor = b->jobs, .read_executor = b->reads, .directory = "/group-1"};
    assert_int_equal(store_open(&b->store, &params, NULL), 0);
    b->queues = queue_machine_create(1, b->store);
    b->machine = queue_machine_as_machine(b->queues);
    b->unchecked = true;
    declare_all(b);
    if (!has_lanes) return;
    command_sync_encode(system_chunk(b), &(struct command_sync){.topology_index = 1});
    apply_system_chunk(b);
}

/* Leaves one set of everything in a segment that is mostly dead, so that the next checkpoint moves it, and one in memory. */
static void fill(struct story *s, bool checkpoints)
{
    char *ballast = mem_zalloc(BALLAST_BYTES);
    memset(ballast, 'b', BALLAST_BYTES - 1);
    publish(s->b, BALLAST, ballast);
    mem_free(ballast);
    add_messages(s, 0);
    change_states(s, 0);
    write_streams(s->b);
    if (checkpoints) checkpoint(s->b);
    ask_queue(s->b, 0, COMMAND_PURGE, BALLAST);
    add_messages(s, 1);
    change_states(s, 1);
    write_streams(s->b);
}

static void change_meanwhile(struct story *s)
{
    change_states(s, 2);
    change_states(s, 3);
    remove_queue(s->b, DOOMED, 0);
    publish(s->b, DEEP, next_body(s));
}

/* Whichever manifest a power cut leaves, all that it names is there. */
static void survives_a_power_cut(const struct disk *disk, uint64_t seed)
{
    struct bench *b = bench_create_on(disk_after_crash(disk, seed));
    bench_restore(b);
    queue_machine_dead_letters(b->queues, 0, SIZE_MAX, &b->effects);
    bench_line(b);
    bench_destroy(b);
}

/* Returns false once `step` lies behind the checkpoint's last operation. */
static bool fail_at(unsigned step, bool has_lanes, uint64_t wanted_digest, uint64_t wanted_contents)
{
    struct story s;
    story_open(&s, has_lanes);
    fill(&s, true);
    checkpoint_begin(s.b);
    change_meanwhile(&s);
    s.files.fail_at = s.files.operations + step;
    jobs_step(s.b->jobs);
    s.files.fail_at = NEVER;
    bool failed = s.b->checkpoint_failed;
    checkpoint_end(s.b);
    survives_a_power_cut(s.b->disk, step);
    change_states(&s, 4);
    write_streams(s.b);
    checkpoint(s.b);
    survives_a_power_cut(s.b->disk, step);
    uint64_t live_bytes = store_live_bytes(s.b->store);
    restart(s.b);
    assert_int_equal(store_live_bytes(s.b->store), live_bytes); /* nothing was counted twice, or released twice */
    assert_int_equal(digest(s.b), wanted_digest);
    assert_int_equal(drain(&s), wanted_contents);
    bench_destroy(s.b);
    return failed;
}

static void fail_every_step(bool has_lanes)
{
    struct story twin;
    story_open(&twin, has_lanes);
    fill(&twin, false);
    change_meanwhile(&twin);
    change_states(&twin, 4);
    uint64_t wanted_digest = digest(twin.b), wanted_contents = drain(&twin);
    bench_destroy(twin.b);
    unsigned step = 0;
    while (fail_at(step, has_lanes, wanted_digest, wanted_contents)) step++;
    print_message("%u steps failed in turn\n", step);
    assert_true(step >= STEPS_MIN);
}

static void no_failed_step_spoils_the_next_checkpoint(void **state)
{
    (void)state;
    fail_every_step(true);
}

static void nor_does_it_during_a_rolling_upgrade(void **state)
{
    (void)state;
    fail_every_step(false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_failed_step_spoils_the_next_checkpoint),
        cmocka_unit_test(nor_does_it_during_a_rolling_upgrade),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
