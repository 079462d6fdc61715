// room: node_queue_machine sim_disk
/* Well-formed MQTT commands in any order, mixed with what else happens to a session's queue. All invariants hold after
 * each, a follower has the leader's digest, and so does a machine that is restored from a checkpoint.
 * fuzz_queue_command.c covers malformed commands.
 *
 * The input is a run of steps: u8 action | u8 port and time | u8 a | u8 b. */
#include "node/queue/machine/close_command.h"
#include "node/queue/machine/topology_sync.h"
#include "node/queue/machine/transaction_command.h"
#include "tests/fuzz/queue_bench.h"
#include "tests/unit/node/queue/machine/mqtt_commands.h"

enum { PORTS = 4, QUEUES = 3, STEPS_MAX = 256, TIME_SHIFT = 4, TIME_STEP_MS = 100 };
enum action {
    /* The numbers before these are those of enum mqtt_op. */
    PUBLISH_KEPT = MQTT_OP_PROGRESS,
    PUBLISH,
    DECLARE,
    ATTACH,
    SETTLE,
    PURGE,
    DELETE,
    CLOSE,
    CHECKPOINT,
    FORWARDED, /* From here on, they come from the leader. */
    RESUME,
    FORGET,
    ACTIONS
};

static const char *const names[] = {"a", "b", "a/b", "$a", "a/c", "#", "a/#", "+/+"}; /* The first four are topics. */

static void put_operation(struct chunk_writer *w, uint8_t op, uint8_t a, uint8_t b)
{
    const struct test_message will = {names[b % 4], "gone", .retain = b & 4};
    struct command_mqtt c = {.op = op,
                             .flags = b >> 4 | (a & 16 ? MQTT_AT_QOS_1 : 0),
                             .packet_id = a % 4,
                             .expiry_s = b % 4 == 3 ? MQTT_NEVER_EXPIRES : b % 4,
                             .will_delay_s = a >> 6,
                             .vhost_id = TEST_VHOST_ID + (a >> 5 & 1),
                             .queue = 1 + a % QUEUES,
                             .number = b % 8,
                             .name = slice_str(names[a % (op == MQTT_OP_CONNECT ? 2 : 8)])};
    if (op == MQTT_OP_SUBSCRIBE && (a & 8)) c.name = slice_str("$share/g/a");
    if (op == MQTT_OP_FITS && (a & 128)) c.op = MQTT_OP_PROGRESS + b % (MQTT_OPS - MQTT_OP_PROGRESS);
    put_mqtt(w, c, op == MQTT_OP_CONNECT && (b & 8) ? &will : NULL);
}

static void put_declare(struct chunk_writer *w, uint64_t queue, uint8_t b)
{
    struct queue_settings s = {.auto_delete = b & 1,
                               .message_ttl_ms = b & 2 ? 500 : QUEUE_NO_LIMIT,
                               .expires_ms = b & 4 ? 2000 : QUEUE_NO_LIMIT,
                               .max_length = b & 8 ? 2 : QUEUE_NO_LIMIT,
                               .max_length_bytes = QUEUE_NO_LIMIT,
                               .delivery_limit = b & 16 ? 1 : QUEUE_NO_LIMIT,
                               .delayed_retry_min_ms = QUEUE_NO_LIMIT,
                               .delayed_retry_max_ms = QUEUE_NO_LIMIT,
                               .consumer_timeout_ms = b & 32 ? 700 : QUEUE_NO_LIMIT,
                               .disconnected_timeout_ms = QUEUE_NO_LIMIT,
                               .window_size = QUEUE_NO_LIMIT,
                               .window_ttl_ms = QUEUE_NO_LIMIT};
    command_configure_encode(w, &(struct command_configure){queue, s});
}

static void put_action(struct chunk_writer *w, uint8_t action, uint8_t a, uint8_t b)
{
    const struct content content = {.properties = slice_of("\0\0", 2), .body = slice_str("body")};
    const struct test_message m = {names[a % 5],          b & 1 ? "body" : "",          !(b & 2) || (b & 4),
                                   b & 2 ? 1 + a % 3 : 0, TEST_VHOST_ID + (a >> 5 & 1), b & 8 ? 900 : 0};
    const struct command_attach attach = {
        .queue = 1 + a % QUEUES, .consumer = 1 + b % 2, .flags = b & 2 ? 0 : ATTACH_MQTT_SESSION | ATTACH_TIME_LEFT};
    const struct command_forget forget = {.vhost = slice_str("/"), .below = TEST_VHOST_ID + a % 3};
    if (action && action < PUBLISH_KEPT) put_operation(w, action, a, b);
    else if (action == PUBLISH_KEPT) put_mqtt_publish(w, m);
    else if (action == PUBLISH) command_enqueue_encode(w, 0, 0, 0, UINT64_MAX, &attach.queue, 1, &content);
    else if (action == DECLARE) put_declare(w, attach.queue, b);
    else if (action == ATTACH) command_attach_encode(w, &attach);
    else if (action == SETTLE && b & SETTLE_IF_STORED)
        command_conditional_settle_encode(w, &(struct command_conditional_settle){{b % 8, a % 4, a % 8}, a >> 3});
    else if (action == SETTLE) command_settle_encode(w, b % (SETTLE_RELEASE + 1), 1 + a % 4, 1 + a % 8);
    else if (action == PURGE) command_queue_encode(w, COMMAND_PURGE, attach.queue);
    else if (action == DELETE) command_delete_encode(w, attach.queue, 0);
    else if (action == CLOSE && b & 6)
        command_orderly_close_encode(w, &(struct command_orderly_close){b >> 1 & 3, b >> 3});
    else if (action == CLOSE) command_close_encode(w, b & 1);
    else if (action == FORWARDED) command_dead_lettered_encode(w, 1, a);
    else if (action == RESUME) command_sync_encode(w, &(struct command_sync){0, true, .links = true});
    else if (action == FORGET) command_forget_encode(w, &forget);
    else command_empty_encode(w, COMMAND_RECEIPT);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct queue_bench leader, follower;
    struct chunk_writer w = {0};
    uint64_t sent[PORTS] = {0};
    uint32_t closed[PORTS] = {0};
    queue_bench_open(&leader, disk_create());
    queue_bench_open(&follower, disk_create());
    for (size_t at = 0; at + 4 <= size && at / 4 < STEPS_MAX; at += 4) {
        uint8_t action = data[at] % ACTIONS, port = data[at + 1] % PORTS;
        bool has_port = action < FORWARDED;
        chunk_writer_begin(&w, has_port ? port_id(1, 1, port + PORTS * closed[port]) : 0, has_port ? sent[port]++ : 0,
                           0);
        put_action(&w, action, data[at + 2], data[at + 3]);
        struct blob *chunk = chunk_writer_finish(&w, 0);
        leader.now_ms = follower.now_ms += (uint64_t)(data[at + 1] >> TIME_SHIFT) * TIME_STEP_MS;
        queue_bench_apply(&follower, blob_copy(chunk->data, chunk->size), false);
        queue_bench_apply(&leader, chunk, true);
        if (action == CHECKPOINT) queue_bench_checkpoint(&leader);
        if (action != CLOSE) continue;
        sent[port] = 0;
        closed[port]++;
    }
    CHECK(leader.machine.ops->digest(leader.machine.self) == follower.machine.ops->digest(follower.machine.self));
    queue_bench_check_restore(&leader);
    chunk_writer_close(&w);
    queue_bench_close(&leader);
    queue_bench_close(&follower);
    return 0;
}
