/* A replica that has missed entries fetches only the records that it lacks. */
#include "base/hash.h"
#include "replication/store/delta.h"
#include "tests/unit/node/queue/machine/delays.h"

enum { QUEUES = 4, BODY_BYTES = 100, RECORD_BYTES = BODY_BYTES + 25, INDEX_BYTES = 24 };

struct catch_up {
    struct bench *leader, *follower;
    struct transfer_source *source;
    struct blob *range;
    uint64_t received, requests;
    uint32_t damages_size; /* A range of at least this size arrives with a flipped bit; 0: none does. */
    struct err err;
    uint32_t rejected_file;
};

static struct catch_up open_pair(void)
{
    struct catch_up c = {bench_create(), bench_create()};
    struct store_params params = {disk_fs(c.follower->disk), c.follower->jobs, c.follower->reads,
                                  .directory = "/group-1", .random = 1};
    bench_close(c.follower);
    assert_int_equal(store_open(&c.follower->store, &params, NULL), 0);
    c.follower->queues = queue_machine_create(1, c.follower->store);
    c.follower->machine = queue_machine_as_machine(c.follower->queues);
    for (unsigned i = 0; i < 2; i++) {
        struct bench *b = i ? c.follower : c.leader;
        b->unchecked = true;
        store_name_identities(b->store);
        queue_machine_allow_spans(b->queues);
        queue_machine_set_bounds(b->queues, &(struct queue_bounds){.span_pages = 2});
        for (uint64_t queue = 1; queue <= QUEUES; queue++) declare(b, queue);
    }
    return c;
}

static void close_pair(struct catch_up *c)
{
    blob_unref(c->range);
    bench_destroy(c->leader);
    bench_destroy(c->follower);
}

/* Publishes to the queues whose bits are set. */
static void publish_many(struct bench *b, unsigned targets, unsigned messages, uint64_t ttl_ms)
{
    uint64_t queues[QUEUES];
    uint32_t count = 0;
    char body[BODY_BYTES + 1];
    for (unsigned i = 0; i < QUEUES; i++)
        if (targets >> i & 1) queues[count++] = i + 1;
    struct chunk_writer *w = begin(b, 0);
    for (unsigned i = 0; i < messages; i++) {
        snprintf(body, sizeof body, "%0*u", BODY_BYTES, (unsigned)b->sent[0] + i);
        put_message(w, queues, count, (struct message){.body = body, .ttl_ms = ttl_ms});
    }
    end(b, 0);
}

static void consume(struct bench *b, uint64_t queue, unsigned messages)
{
    for (unsigned i = 0; i < messages; i++) get(b, 1, queue);
    settle(b, 1, SETTLE_ACK, 1, b->sent[1]);
}

static void on_range(void *arg, struct transfer_range range, struct blob *bytes, const struct err *err)
{
    struct catch_up *c = arg;
    assert_null(err);
    blob_unref(c->range);
    c->range = bytes;
    c->received += range.size;
    c->requests++;
    if (c->damages_size && range.size >= c->damages_size) bytes->data[range.size / 2] ^= 1;
}

static struct slice read_range(struct catch_up *c, struct transfer_range range)
{
    transfer_source_read(c->source, range, on_range, c);
    bench_run_reads(c->leader);
    return slice_of(c->range->data, c->range->size);
}

static void on_written(void *arg, const struct err *err)
{
    if (err) ((struct catch_up *)arg)->err = *err;
}

static void wake(void *arg)
{
    (void)arg;
}

static void run_jobs(struct bench *b)
{
    bench_run_reads(b);
    while (jobs_pending(b->jobs)) jobs_step(b->jobs);
}

static void plan(struct catch_up *c, struct delta *d, struct buf *manifest)
{
    struct relocation *r = c->follower->machine.ops->relocate(c->follower->queues, delta_remote_state(d), d);
    struct transfer_range range;
    const struct err *err;
    while (!(err = delta_error(d, &c->rejected_file)) &&
           (r->step(r) != RELOCATION_ENDS || !delta_finish(d, manifest))) {
        if (delta_next_request(d, &range)) delta_repeat_requests(d); /* The first request is lost. */
        while (delta_next_request(d, &range)) delta_receive(d, range, read_range(c, range));
        run_jobs(c->follower);
    }
    if (err) c->err = *err;
    r->destroy(r);
}

static void fetch(struct catch_up *c, const struct delta *d, struct slice manifest)
{
    struct transfer_sink *sink;
    struct transfer_range range;
    assert_int_equal(transfer_sink_open(&sink, c->follower->store, manifest, NULL), 0);
    transfer_sink_use_delta(sink, d);
    while (!c->err.code && transfer_sink_next(sink, &range)) {
        transfer_sink_write(sink, range, read_range(c, range), on_written, c);
        run_jobs(c->follower);
    }
    if (!c->err.code) transfer_sink_finish(sink, on_written, c);
    run_jobs(c->follower);
    c->rejected_file = transfer_sink_rejected_file(sink);
    transfer_sink_close(sink);
}

static int catch_up(struct catch_up *c)
{
    struct buf manifest = {0};
    checkpoint(c->leader);
    checkpoint(c->follower);
    c->received = 0;
    c->err.code = ERR_OK;
    c->source = transfer_source_open(c->leader->store);
    struct delta *d = delta_open(c->follower->store, transfer_source_manifest(c->source), wake, NULL);
    assert_non_null(d);
    plan(c, d, &manifest);
    if (!c->err.code) fetch(c, d, buf_slice(&manifest));
    delta_close(d);
    transfer_source_close(c->source);
    buf_close(&manifest);
    if (c->err.code) return (int)c->err.code;
    store_install(c->follower->store);
    bench_restore(c->follower);
    c->follower->index = c->leader->index;
    c->follower->now_ms = c->leader->now_ms;
    memcpy(c->follower->sent, c->leader->sent, sizeof c->leader->sent);
    assert_int_equal(digest(c->follower), digest(c->leader));
    return 0;
}

static void expect_same_messages(struct catch_up *c)
{
    bench_close(c->follower);
    bench_open(c->follower);
    bench_restore(c->follower);
    for (uint64_t queue = 1; queue <= QUEUES; queue++) {
        for (uint64_t left = stat_of(c->leader, queue).ready; left; left--) {
            get(c->leader, 2, queue);
            get(c->follower, 2, queue);
            assert_string_equal(bench_line(c->follower), bench_line(c->leader));
        }
    }
}

static struct catch_up open_with_backlog(unsigned targets, unsigned thousands)
{
    struct catch_up c = open_pair();
    for (unsigned i = 0; i < thousands; i++) {
        publish_many(c.leader, targets, 1000, 0);
        publish_many(c.follower, targets, 1000, 0);
        checkpoint(i % 3 ? c.leader : c.follower);
    }
    return c;
}

static void a_backlog_and_its_indexes_are_not_fetched(void **state)
{
    struct catch_up c = open_with_backlog(1, 30);
    (void)state;
    consume(c.leader, 1, 2500);
    publish_many(c.leader, 1, 2500, 0);
    assert_int_equal(catch_up(&c), 0);
    assert_in_range(c.received, 2500 * BODY_BYTES, 2500 * (RECORD_BYTES + 2 * INDEX_BYTES));
    expect_same_messages(&c);
    close_pair(&c);
}

static void a_missed_fan_out_is_fetched_once(void **state)
{
    struct catch_up c = open_with_backlog(15, 1);
    (void)state;
    publish_many(c.leader, 15, 1000, 0);
    checkpoint(c.leader);
    consume(c.leader, 1, 1500); /* The other queues then need records before those of the first. */
    assert_int_equal(catch_up(&c), 0);
    assert_in_range(c.received, 1000 * BODY_BYTES, 1000 * RECORD_BYTES);
    expect_same_messages(&c);
    close_pair(&c);
}

static void scattered_records_take_few_requests(void **state)
{
    struct catch_up c = open_with_backlog(8, 3);
    (void)state;
    for (unsigned i = 0; i < 12000; i++) publish_many(c.leader, i % 2 ? 3 : 5, 1, 0);
    checkpoint(c.leader);
    remove_queue(c.leader, 1, 0);
    declare(c.leader, 1);
    assert_int_equal(catch_up(&c), 0);
    assert_in_range(c.requests, 1, 1100);
    expect_same_messages(&c);
    close_pair(&c);
}

static void damage_does_not_spread(void **state)
{
    enum { OF_INDEX = 1000, OF_CONTENTS = 50000 };
    struct catch_up c = open_with_backlog(1, 6);
    (void)state;
    publish_many(c.leader, 1, 2000, 0);
    checkpoint(c.follower);
    uint64_t before = store_disk_bytes(c.follower->store);
    for (unsigned i = 0; i < 2; i++) {
        c.damages_size = i ? OF_CONTENTS : OF_INDEX;
        assert_int_equal(catch_up(&c), ERR_CORRUPT);
        assert_true(c.rejected_file);
        assert_int_equal(store_disk_bytes(c.follower->store), before);
    }
    c.damages_size = 0;
    assert_int_equal(catch_up(&c), 0);
    expect_same_messages(&c);
    close_pair(&c);
}

static void another_queue_with_the_same_id_is_not_reused(void **state)
{
    struct catch_up c = open_with_backlog(1, 1);
    (void)state;
    remove_queue(c.leader, 1, 0);
    declare(c.leader, 1);
    publish_many(c.leader, 1, 1000, 0);
    assert_int_equal(catch_up(&c), ERR_REFUSED);
    close_pair(&c);
}

static void random_step(struct bench *b, uint64_t dice)
{
    unsigned count = 1 + (dice >> 8) % 500;
    if (dice % 8 == 0) consume(b, 1 + (dice >> 32) % QUEUES, count);
    else if (dice % 8 == 1) pass(b, 100);
    else publish_many(b, 1 + (dice >> 32) % 15, count, dice % 8 == 2 ? 100 + (dice >> 40) % 1000 : 0);
}

static void repeated_absences_keep_every_message(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct catch_up c = open_with_backlog(3, 5);
        for (uint64_t step = 0; step < 90; step++) {
            uint64_t dice = hash_u64(seed << 32 | step);
            random_step(c.leader, dice);
            if (step % 30 < 15) random_step(c.follower, dice);
            checkpoint(dice >> 63 ? c.leader : c.follower);
            if (step % 30 == 29) assert_int_equal(catch_up(&c), 0);
        }
        expect_same_messages(&c);
        close_pair(&c);
    }
}

static void random_delay_step(struct bench *b, uint64_t dice)
{
    for (unsigned i = 0; i < 10; i++) delay(b, dice % 2, 1 + hash_u64(dice + i) % 300);
    discard_delayed(b, hash_u64(dice) % b->queues->forwarding->last_serial, 1);
    pass(b, dice % 3);
    dead_lettered(b, 1, UINT64_MAX);
}

static void expect_own_serial(void *bench, const struct visited_message *message)
{
    assert_int_equal(read_serial(bench, (struct part){0}, message->content.where), message->name.number);
}

static void runs_of_delayed_messages_are_fetched_only_if_they_are_new(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct catch_up c = open_pair();
        struct bench *b = c.follower;
        for (unsigned i = 0; i < 2; i++) {
            queue_machine_set_bounds((i ? b : c.leader)->queues, &(struct queue_bounds){.due_per_entry = 40});
            machine_upgrade((i ? b : c.leader)->queues, MACHINE_VERSION_1_1);
        }
        for (unsigned step = 0; step < 120; step++) {
            uint64_t dice = hash_u64(seed << 32 | step);
            random_delay_step(c.leader, dice);
            if (step % 30 < 15) random_delay_step(b, dice);
            if (dice % 5 == 0) checkpoint(dice >> 63 ? c.leader : b);
            if (step % 30 < 29) continue;
            assert_int_equal(catch_up(&c), 0);
            assert_int_equal(store_live_bytes(b->store), store_live_bytes(c.leader->store));
            for (struct run_cursor at = {0}; delayed_next_run(b->queues, &at);)
                assert_int_equal(delayed_run_visit(b->queues, at.run, expect_own_serial, b, NULL), 0);
        }
        assert_in_range(c.received, 1, store_disk_bytes(c.leader->store) / 4);
        close_pair(&c);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_backlog_and_its_indexes_are_not_fetched),
        cmocka_unit_test(a_missed_fan_out_is_fetched_once),
        cmocka_unit_test(scattered_records_take_few_requests),
        cmocka_unit_test(damage_does_not_spread),
        cmocka_unit_test(another_queue_with_the_same_id_is_not_reused),
        cmocka_unit_test(repeated_absences_keep_every_message),
        cmocka_unit_test(runs_of_delayed_messages_are_fetched_only_if_they_are_new),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
