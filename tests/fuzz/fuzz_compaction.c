// room: node_queue_cleaner sim_disk
/* The machine takes any bytes as the batches of COMPACT_WRITE. Whatever it has stored, the cleaner then gets through it,
 * and a checkpoint restores it. */
#include "node/queue/cleaner/pass.h"
#include "node/queue/machine/compaction.h"
#include "node/queue/machine/log_command.h"
#include "tests/fuzz/queue_bench.h"

enum { STREAM = 1, MESSAGES = 16, SEGMENT_MS = 100, INPUT_MAX = 4096, MEMORY_BYTES = 256 };

static void apply(struct queue_bench *b, struct chunk_writer *w)
{
    queue_bench_apply(b, chunk_writer_finish(w, 0), true);
    chunk_writer_close(w);
    runs_turn(b->store, b->now_ms);
    queue_bench_run(b);
}

/* Another header makes the whole stream dirty. */
static void configure(struct queue_bench *b, const char *header)
{
    struct chunk_writer w = {0};
    struct queue_settings settings = {.is_log = true,
                                      .expires_ms = QUEUE_NO_LIMIT,
                                      .log_run_ms = SEGMENT_MS,
                                      .compaction = {COMPACTION_ONLY, .header = slice_str(header)}};
    chunk_writer_begin(&w, 0, 0, 0);
    command_configure_encode(&w, &(struct command_configure){STREAM, settings});
    apply(b, &w);
}

static void publish(struct queue_bench *b)
{
    static const uint8_t empty_messages[MESSAGES * RUN_ENTRY_HEAD];
    struct chunk_writer w = {0};
    chunk_writer_begin(&w, port_id(1, 1, 1), 0, 0);
    command_append_encode(&w, &(struct command_append){STREAM, .entries = slice_of(empty_messages, sizeof empty_messages)});
    apply(b, &w);
}

static void compact(struct queue_bench *b, enum compact_op op, struct slice batches)
{
    struct chunk_writer w = {0};
    struct compaction_view view;
    CHECK(queue_machine_compaction(b->queues, STREAM, &view));
    chunk_writer_begin(&w, 0, 0, 0);
    command_compact_encode(&w, &(struct command_compact){op, STREAM, view.pass.step, .batches = batches});
    apply(b, &w);
}

static void ignore_wake(void *arg)
{
    (void)arg;
}

static void clean(struct queue_bench *b)
{
    struct cleaner_pass *pass =
        cleaner_pass_create(&(struct cleaner_pass_params){b->queues, STREAM, MEMORY_BYTES, .wake = ignore_wake});
    struct blob *chunk;
    enum cleaner_state state;
    while ((state = cleaner_pass_step(pass, &chunk)) == CLEANER_WAITS || state == CLEANER_PROPOSES) {
        if (state == CLEANER_PROPOSES) queue_bench_apply(b, chunk, true);
        runs_turn(b->store, b->now_ms);
        queue_bench_run(b);
    }
    CHECK(state != CLEANER_CANCELLED); /* The machine has accepted all that the cleaner wrote. */
    cleaner_pass_destroy(pass);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct queue_bench b;
    if (!size || size > INPUT_MAX) return 0;
    command_compact_decode(slice_of(data, size), &(struct command_compact){0});
    queue_bench_open(&b, disk_create());
    configure(&b, "other");
    publish(&b);
    b.now_ms += SEGMENT_MS;
    compact(&b, COMPACT_START, (struct slice){0});
    compact(&b, COMPACT_WRITE, slice_of(data, size));
    queue_bench_check_restore(&b);
    compact(&b, COMPACT_SWAP, (struct slice){0});
    configure(&b, "");
    clean(&b);
    queue_bench_check_restore(&b);
    queue_bench_close(&b);
    return 0;
}
