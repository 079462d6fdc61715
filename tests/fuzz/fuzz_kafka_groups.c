// room: node_queue_machine sim_disk
/* Commands for Kafka's consumer groups, well-formed or not. All invariants hold after each, a follower has the leader's
 * digest, and so does a machine that is restored from a checkpoint. Each payload is also read as an assignment.
 *
 * The input is a run of steps: u8 port and time | u8 size | payload. */
#include "node/formats/kafka/assignment.h"
#include "tests/fuzz/queue_bench.h"

enum { PORTS = 4 /* 0 is the system. */, STEPS_MAX = 128, TIME_SHIFT = 4, TIME_STEP_MS = 100 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct queue_bench leader, follower;
    struct chunk_writer w = {0};
    struct reader r = reader_of(slice_of(data, size));
    uint64_t sent[PORTS] = {0};
    queue_bench_open(&leader, disk_create());
    queue_bench_open(&follower, disk_create());
    for (unsigned step = 0; reader_left(&r) && step < STEPS_MAX; step++) {
        uint8_t head = reader_u8(&r), port = head % PORTS;
        struct slice payload = reader_bytes(&r, reader_u8(&r));
        for (struct kafka_assignment a = kafka_assignment_open(payload); kafka_assignment_next(&a);)
            CHECK(a.topic.size < payload.size);
        chunk_writer_begin(&w, port ? port_id(1, 1, port) : 0, port ? sent[port]++ : 0, 0);
        chunk_writer_begin_command(&w, 0, COMMAND_KAFKA_GROUP, payload.size);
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
