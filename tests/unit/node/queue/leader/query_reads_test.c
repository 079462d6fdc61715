/* Stream queries at a replica: which replica may answer, and how much it reads. */
#include "node/queue/leader/reads.h"

#include "node/queue/machine/compaction.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/mail/stream_mail.h"
#include "replication/store/run.h"
#include "tests/unit/node/queue/machine/bench.h"

enum { STREAM = 3, OTHER_STREAM, GROUP = 1, TERM = 5, THIS_NODE = 1, OTHER_NODE, LARGE = 1 << 20, READERS = 8 };

struct fixture {
    struct bench *bench;
    struct broker broker;
    struct broker_io io;
    struct leader leaders[GROUP + 1];
    struct host host;
    struct mail *sent;
    uint8_t client_node;
    uint64_t serial;
    uint64_t replies[READERS], reply_count; /* their serial numbers */
};

static void on_send(void *self, uint8_t node, struct slice head, const struct part *parts, uint32_t count)
{
    struct fixture *f = self;
    struct buf frame = {0};
    assert_int_equal(node, OTHER_NODE);
    assert_null(f->sent);
    buf_put_slice(&frame, head);
    if (count) buf_put_slice(&frame, part_slice(parts[0]));
    struct blob *blob = blob_copy(frame.data, frame.size);
    f->sent = mail_decode(blob, 0, blob->size);
    blob_unref(blob);
    buf_close(&frame);
}

static uint64_t nothing_queued(void *self, uint8_t node, uint32_t group)
{
    (void)self, (void)node, (void)group;
    return 0;
}

/* The replica is as current as it can be. */
static uint64_t clock_ms(void *self)
{
    const struct fixture *f = self;
    return queue_machine_applied_wall_ms(f->bench->queues);
}

static void set_retention(struct fixture *f, uint64_t stream, int64_t age_ms)
{
    struct queue_settings s = plain_settings();
    s.is_log = true;
    s.log_run_bytes = s.max_length_bytes = QUEUE_NO_LIMIT;
    s.log_age_ms = age_ms;
    configure(f->bench, stream, s);
}

static void append(struct fixture *f, uint64_t stream)
{
    struct command_append batch = {.queue = stream, .entries = slice_of("\0\0\0\1x", 5)};
    command_append_encode(begin(f->bench, 1), &batch);
    end(f->bench, 1);
}

static void use_disk(struct fixture *f)
{
    runs_turn(f->bench->store, f->bench->now_ms);
    bench_run_reads(f->bench);
}

static int set_up(void **state)
{
    struct fixture *f = *state = mem_zalloc(sizeof *f);
    f->bench = bench_create();
    f->io = (struct broker_io){.self = f, .send = on_send, .queued = nothing_queued, .clock_ms = clock_ms};
    f->broker = (struct broker){
        .params = {.node = THIS_NODE, .shard_count = 1, .group_count = GROUP + 1}, .io = &f->io, .leaders = f->leaders};
    f->host = (struct host){.broker = &f->broker, .id = GROUP, .queues = f->bench->queues, .store = f->bench->store};
    f->host.leads = true;
    f->host.term = TERM;
    f->client_node = OTHER_NODE;
    reads_open(&f->host);
    for (uint64_t stream = STREAM; stream <= OTHER_STREAM; stream++) {
        set_retention(f, stream, QUEUE_NO_LIMIT);
        append(f, stream);
    }
    use_disk(f);
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    reads_close(&f->host);
    use_disk(f);
    mail_destroy(f->sent);
    bench_destroy(f->bench);
    mem_free(f);
    return 0;
}

/* Asks about both streams. Their IDs are also the labels of the results. */
static void ask(struct fixture *f, uint8_t kind, uint64_t offset, uint32_t bytes)
{
    struct stream_query_item items[] = {{.id = STREAM, .stream = STREAM, .offset = offset, .bytes = LARGE},
                                        {.id = OTHER_STREAM, .stream = OTHER_STREAM, .offset = offset, .bytes = LARGE}};
    struct mail *m =
        stream_mail_create(&(struct stream_query){.kind = kind, .bytes = bytes, .items = items, .count = 2});
    m->port = port_id(f->client_node, 1, 1);
    m->query.min_term = TERM;
    m->serial = ++f->serial;
    mail_destroy(f->sent);
    f->sent = NULL;
    host_read(&f->host, m);
}

static struct stream_result last_of(const struct fixture *f, size_t count)
{
    CHECK(f->sent);
    assert_int_equal(f->sent->type, MAIL_STREAM_RESULTS);
    assert_int_equal(f->sent->serial, f->serial);
    assert_int_equal(f->sent->effects.count, count);
    return stream_mail_result(f->sent, count - 1);
}

static void only_a_leader_of_the_known_term_reports_ends(void **state)
{
    struct fixture *f = *state;
    f->host.term = TERM - 1;
    ask(f, STREAM_QUERY_CURRENT_ENDS, 0, 0);
    f->host.term = TERM;
    f->host.leads = false;
    reads_tick(&f->host);
    assert_null(f->sent);
    f->host.leads = true;
    reads_tick(&f->host);
    assert_int_equal(last_of(f, 2).next, 1);
}

static void a_follower_reads_what_it_has_and_passes_the_rest_on(void **state)
{
    struct fixture *f = *state;
    f->host.leads = false;
    f->leaders[GROUP].node = OTHER_NODE;
    ask(f, STREAM_QUERY_READ, 0, LARGE);
    use_disk(f);
    assert_non_null(last_of(f, 2).range.blob);
    f->client_node = THIS_NODE;
    ask(f, STREAM_QUERY_READ, 1, LARGE);
    assert_true(f->sent && f->sent->type == MAIL_STREAM_QUERY);
}

static void a_watch_waits_for_a_message_until_it_expires(void **state)
{
    struct fixture *f = *state;
    ask(f, STREAM_QUERY_WATCH, 1, 0);
    assert_null(f->sent);
    append(f, OTHER_STREAM);
    use_disk(f);
    assert_int_equal(last_of(f, 1).id, OTHER_STREAM);
    ask(f, STREAM_QUERY_WATCH, 2, 0);
    f->broker.now_ms += 60000;
    reads_tick(&f->host);
    assert_true(list_empty(&f->host.reads.waiting));
}

static void a_read_returns_one_batch_beyond_its_limit(void **state)
{
    struct fixture *f = *state;
    append(f, STREAM);
    use_disk(f);
    ask(f, STREAM_QUERY_READ, 0, LARGE); /* The next one replaces it while the disk is at work. */
    ask(f, STREAM_QUERY_READ, 0, 0);
    use_disk(f);
    assert_int_equal(last_of(f, 1).reached, 1);
    ask(f, STREAM_QUERY_READ, 0, LARGE); /* The replica closes during this one. */
}

static void a_read_waits_for_the_write_and_takes_many_small_batches(void **state)
{
    struct fixture *f = *state;
    for (unsigned i = 0; i < 100; i++) {
        append(f, STREAM);
        append(f, OTHER_STREAM);
    }
    ask(f, STREAM_QUERY_READ, 1, LARGE);
    assert_null(f->sent);
    use_disk(f);
    assert_int_equal(last_of(f, 4).reached, 101);
}

static void a_read_does_not_skip_what_retention_has_deleted(void **state)
{
    struct fixture *f = *state;
    ask(f, STREAM_QUERY_READ, 0, LARGE);
    set_retention(f, OTHER_STREAM, 10);
    f->bench->now_ms += 1000;
    bench_apply(f->bench, NULL);
    append(f, OTHER_STREAM);
    use_disk(f);
    struct stream_result result = last_of(f, 2);
    assert_null(result.range.blob);
    assert_int_equal(result.reached, 0);
    assert_int_equal(result.first, 1);
}

static uint64_t large_replies_queued(void *self, uint8_t node)
{
    (void)self, (void)node;
    return 100 * (uint64_t)LARGE;
}

static void append_large(struct fixture *f, uint64_t stream)
{
    struct buf entry = {0};
    buf_put_be32(&entry, 2 * READ_PASSING_BYTES);
    for (unsigned i = 0; i < 2 * READ_PASSING_BYTES; i++) buf_put_u8(&entry, 'x');
    command_append_encode(begin(f->bench, 1), &(struct command_append){.queue = stream, .entries = buf_slice(&entry)});
    end(f->bench, 1);
    buf_close(&entry);
    use_disk(f);
}

static void only_a_small_query_passes_large_replies(void **state)
{
    struct fixture *f = *state;
    f->io.queued_total = large_replies_queued;
    ask(f, STREAM_QUERY_READ, 0, LARGE);
    use_disk(f);
    assert_non_null(last_of(f, 2).range.blob);
    append_large(f, OTHER_STREAM);
    ask(f, STREAM_QUERY_READ, 0, LARGE);
    use_disk(f);
    reads_tick(&f->host);
    use_disk(f);
    assert_null(f->sent);
    f->io.queued_total = NULL;
    reads_tick(&f->host);
    use_disk(f);
    assert_int_equal(last_of(f, 2).reached, 2);
}

static void note_reader(void *self, uint8_t node, struct slice head, const struct part *parts, uint32_t count)
{
    struct fixture *f = self;
    on_send(f, node, head, parts, count);
    f->replies[f->reply_count++] = f->sent->serial;
    mail_destroy(f->sent);
    f->sent = NULL;
}

static void ask_for_range(struct fixture *f, uint64_t stream, uint64_t offset)
{
    struct mail *m = mail_create(MAIL_READ);
    struct buf fields = {0};
    buf_put_le64(&fields, stream);
    buf_put_le64(&fields, 0);
    buf_put_le32(&fields, 1);
    mail_take_part(m, &fields);
    m->serial = ++f->serial;
    m->port = port_id(f->client_node, 1, (uint32_t)m->serial);
    m->read.offset = offset;
    host_read(&f->host, m);
}

static void a_small_range_passes_large_ones(void **state)
{
    struct fixture *f = *state;
    f->io.send = note_reader;
    for (unsigned i = 1; i < READERS; i++) append_large(f, OTHER_STREAM);
    for (unsigned i = 1; i < READERS; i++) ask_for_range(f, OTHER_STREAM, i);
    ask_for_range(f, STREAM, 0);
    use_disk(f);
    assert_int_equal(f->reply_count, READERS);
    assert_int_equal(f->replies[2], READERS); /* Two were being read already. */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_a_leader_of_the_known_term_reports_ends, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_follower_reads_what_it_has_and_passes_the_rest_on, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_watch_waits_for_a_message_until_it_expires, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_read_returns_one_batch_beyond_its_limit, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_read_waits_for_the_write_and_takes_many_small_batches, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_read_does_not_skip_what_retention_has_deleted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_a_small_query_passes_large_replies, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_small_range_passes_large_ones, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
