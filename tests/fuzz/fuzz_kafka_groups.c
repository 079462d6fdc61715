// room: node_queue_machine sim_disk
/* Commands for Kafka's consumer groups and transactions, well-formed or not. All invariants hold after each, a follower has
 * the leader's digest, and so does a machine that is restored from a checkpoint. Each payload is also read as an assignment,
 * as a subscription and as the replies about transactions. The group has one stream, and a payload for COMMAND_PARTITION goes there.
 *
 * The input is a run of steps: u8 port and time | u8 size | payload. */
#include "node/formats/kafka/assignment.h"
#include "node/queue/machine/kafka_transaction_command.h"
#include "router/queue_arguments.h"
#include "tests/fuzz/queue_bench.h"

enum { PORTS = 4 /* 0 is the system. */, STEPS_MAX = 128, TIME_SHIFT = 4, TIME_STEP_MS = 100 };
enum { IS_PARTITION = 4 /* in the first byte of a step */, STREAM = 3 };

static void create_stream(struct queue_bench *b, struct chunk_writer *w, bool leads)
{
    struct command_configure stream = {.queue = STREAM};
    queue_arguments_decode((struct slice){0}, &stream.settings, NULL);
    stream.settings.is_log = true;
    chunk_writer_begin(w, 0, 0, 0);
    command_configure_encode(w, &stream);
    queue_bench_apply(b, chunk_writer_finish(w, 0), leads);
}

static void read_replies(struct slice payload)
{
    struct kafka_transaction_summary summary;
    struct kafka_active_producer producer;
    for (struct reader r = reader_of(payload); kafka_transaction_summary_next(&r, &summary);)
        CHECK(kafka_transaction_state_name(summary.state));
    for (struct reader r = reader_of(payload); kafka_active_producer_next(&r, &producer);) CHECK(producer.epoch >= 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct queue_bench leader, follower;
    struct chunk_writer w = {0};
    struct reader r = reader_of(slice_of(data, size));
    uint64_t sent[PORTS] = {0};
    queue_bench_open(&leader, disk_create());
    queue_bench_open(&follower, disk_create());
    create_stream(&leader, &w, true);
    create_stream(&follower, &w, false);
    for (unsigned step = 0; reader_left(&r) && step < STEPS_MAX; step++) {
        uint8_t head = reader_u8(&r), port = head % PORTS;
        struct slice payload = reader_bytes(&r, reader_u8(&r));
        for (struct kafka_assignment a = kafka_assignment_open(payload); kafka_assignment_next(&a);)
            CHECK(a.topic.size < payload.size);
        for (struct kafka_assignment a = kafka_subscription_owned(payload); kafka_assignment_next(&a);)
            CHECK(a.topic.size < payload.size);
        CHECK(!kafka_assignment_has_user_data(payload) || payload.size);
        read_replies(payload);
        chunk_writer_begin(&w, port ? port_id(1, 1, port) : 0, port ? sent[port]++ : 0, 0);
        chunk_writer_begin_command(&w, 0, head & IS_PARTITION ? COMMAND_PARTITION : COMMAND_KAFKA_GROUP, payload.size);
        buf_put_slice(&w.bytes, payload);
        struct blob *chunk = chunk_writer_finish(&w, 0);
        leader.now_ms = follower.now_ms += (uint64_t)(head >> TIME_SHIFT) * TIME_STEP_MS;
        queue_bench_apply(&follower, blob_copy(chunk->data, chunk->size), false);
        queue_bench_apply(&leader, chunk, true);
    }
    CHECK(leader.machine.ops->digest(leader.machine.self) == follower.machine.ops->digest(follower.machine.self));
    queue_bench_check_restore(&leader);
    chunk_writer_close(&w);
    queue_bench_close(&leader);
    queue_bench_close(&follower);
    return 0;
}
