/* Readers of logs at a replica: who is served when, and that nobody is forgotten. */
#include "node/queue/leader/leader_internal.h"
#include "node/queue/leader/reads.h"
#include "node/queue/machine/compaction.h"
#include "node/queue/machine/log_command.h"
#include "replication/store/run.h"
#include "tests/unit/node/queue/machine/bench.h"

enum { LOG = 3, GROUP = 1, READERS_NODE = 2, MESSAGES = 6, SERVED_MAX = 8, PORT_AT = 16 /* in a mail */ };

struct place {
    struct bench *bench;
    struct broker broker;
    struct broker_io io;
    struct host host;
    uint32_t served[SERVED_MAX]; /* readers, in their order */
    unsigned served_count;
};

static void on_send(void *self, uint8_t node, struct slice head, const struct part *parts, uint32_t count)
{
    struct place *p = self;
    struct reader r = reader_of(slice_of(head.data + PORT_AT, head.size - PORT_AT));
    (void)parts, (void)count;
    assert_int_equal(node, READERS_NODE);
    assert_in_range(p->served_count, 0, SERVED_MAX - 1);
    p->served[p->served_count++] = port_id_counter(reader_le64(&r));
}

static uint64_t nothing_queued(void *self, uint8_t node, uint32_t group)
{
    (void)self, (void)node, (void)group;
    return 0;
}

/* The replica is as current as it can be. */
static uint64_t clock_ms(void *self)
{
    const struct place *p = self;
    return queue_machine_applied_wall_ms(p->bench->queues);
}

static struct queue_settings settings(int64_t age_ms)
{
    struct queue_settings s = plain_settings();
    s.is_log = true;
    s.log_run_bytes = s.max_length_bytes = QUEUE_NO_LIMIT;
    s.log_age_ms = age_ms;
    return s;
}

/* Smaller messages would be read without waiting for a turn. */
static void append(struct place *p)
{
    struct buf entry = {0};
    buf_put_be32(&entry, READ_PASSING_BYTES);
    for (unsigned i = 0; i < READ_PASSING_BYTES; i++) buf_put_u8(&entry, 'x');
    command_append_encode(begin(p->bench, 1), &(struct command_append){.queue = LOG, .entries = buf_slice(&entry)});
    end(p->bench, 1);
    buf_close(&entry);
    runs_turn(p->bench->store, p->bench->now_ms);
    bench_run_reads(p->bench);
}

static int set_up(void **state)
{
    struct place *p = *state = mem_zalloc(sizeof *p);
    p->bench = bench_create();
    p->io = (struct broker_io){.self = p, .send = on_send, .queued = nothing_queued, .clock_ms = clock_ms};
    p->broker = (struct broker){.params = {.node = 1, .shard_count = 1, .topology = topology_create(GROUP + 1)}, .io = &p->io};
    p->host = (struct host){.broker = &p->broker, .id = GROUP, .queues = p->bench->queues, .store = p->bench->store};
    configure(p->bench, LOG, settings(QUEUE_NO_LIMIT));
    reads_open(&p->host);
    for (unsigned i = 0; i < MESSAGES; i++) append(p);
    return 0;
}

static int tear_down(void **state)
{
    struct place *p = *state;
    reads_close(&p->host);
    bench_destroy(p->bench);
    topology_destroy(p->broker.params.topology);
    mem_free(p);
    return 0;
}

static void wants(struct place *p, uint32_t reader, uint64_t offset, uint64_t ms)
{
    struct buf what = {0};
    struct mail *m = mail_create(MAIL_READ);
    buf_put_le64(&what, LOG);
    buf_put_le64(&what, ms);
    buf_put_le32(&what, 1);
    m->port = port_id(READERS_NODE, 1, reader);
    m->read.offset = offset;
    m->part = (struct part){blob_copy(what.data, what.size), 0, (uint32_t)what.size};
    buf_close(&what);
    host_read(&p->host, m);
}

static void who_begins_at_a_time_goes_before_who_reads_on(void **state)
{
    struct place *p = *state;
    for (uint32_t reader = 1; reader <= 4; reader++) wants(p, reader, reader, 0);
    wants(p, 5, 0, p->bench->now_ms);
    bench_run_reads(p->bench);
    assert_int_equal(p->served_count, 5);
    assert_memory_equal(p->served, ((uint32_t[]){1, 2, 5, 3, 4}), 5 * sizeof(uint32_t)); /* two were on their way */
}

static void readers_that_waited_while_all_went_get_what_comes(void **state)
{
    struct place *p = *state;
    for (uint32_t reader = 1; reader <= 4; reader++) wants(p, reader, reader, 0);
    configure(p->bench, LOG, settings(10));
    p->bench->now_ms += 1000;
    bench_apply(p->bench, NULL);
    bench_run_reads(p->bench);
    assert_int_equal(p->served_count, 2); /* whose reads had begun */
    append(p);
    assert_int_equal(p->served_count, 4);
    assert_memory_equal(p->served, ((uint32_t[]){1, 2, 3, 4}), 4 * sizeof(uint32_t));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(who_begins_at_a_time_goes_before_who_reads_on, set_up, tear_down),
        cmocka_unit_test_setup_teardown(readers_that_waited_while_all_went_get_what_comes, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
