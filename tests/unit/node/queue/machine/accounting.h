/* Commands of feature level 5 for the tests of node/queue/machine. */
#ifndef WARREN_TESTS_UNIT_NODE_QUEUE_ACCOUNTING_H
#define WARREN_TESTS_UNIT_NODE_QUEUE_ACCOUNTING_H

#include "node/queue/machine/outbox.h"
#include "node/queue/machine/topology_sync.h"
#include "tests/unit/node/queue/machine/bench.h"

static inline struct chunk_writer *begin_system(struct bench *b)
{
    chunk_writer_begin(&b->writer, 0, 0, 0);
    return &b->writer;
}

static inline void end_system(struct bench *b)
{
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
}

static inline void sync_to(struct bench *b, uint64_t topology_index, bool resume)
{
    command_sync_encode(begin_system(b), &(struct command_sync){topology_index, resume, .links = true});
    end_system(b);
}

static inline void reach_version_1(struct bench *b)
{
    command_sync_encode(begin_system(b), &(struct command_sync){.resume = true, .version_1 = true});
    end_system(b);
}

static inline void configure_at(struct bench *b, uint64_t topology_index, uint64_t queue, struct queue_settings s)
{
    command_configure_encode(begin(b, 0), &(struct command_configure){queue, s, topology_index});
    end(b, 0);
}

static inline struct queue_settings with_dead_letter_exchange(void)
{
    struct queue_settings s = plain_settings();
    s.has_dead_letter_exchange = true;
    s.dead_letter_exchange = slice_str("dlx");
    s.origin = (struct queue_origin){slice_str("/"), slice_str("source"), 0, true};
    return s;
}

/* Publishes a message to a delayed exchange, or (with `half`) a half message. `producer` may be NULL. */
static inline void publish_to_store(struct bench *b, uint64_t owner, const struct enqueue_half *half,
                                    const char *producer, uint64_t sequence)
{
    struct buf stores = {0};
    struct enqueue_store store = {ENQUEUE_STORE_DELAY, 1000, slice_str("later"), owner};
    if (half) store = (struct enqueue_store){ENQUEUE_STORE_HALF, 0, slice_str(""), owner};
    enqueue_store_put(&stores, &store);
    struct enqueue_marks marks = {.vhost = slice_str("/"), .store_count = 1, .stores = buf_slice(&stores)};
    if (half) marks.half = *half;
    if (producer) marks.producer = slice_str(producer);
    marks.sequence = sequence;
    struct content content = {.properties = slice_of("\0\0", 2), .body = slice_str("kept")};
    command_enqueue_marked_encode(begin(b, 0), 0, 0, 0, UINT64_MAX, &(uint64_t){0}, 0, &marks, &content);
    end(b, 0);
    buf_close(&stores);
}

static inline struct enqueue_half half_wish(uint8_t verb)
{
    return (struct enqueue_half){.verb = verb,
                                 .user = slice_str("user"),
                                 .id = slice_str("t1"),
                                 .check_queue = slice_str("checks"),
                                 .check_after_ms = 100,
                                 .checks = 1};
}

static inline uint64_t removed_in_group(struct bench *b, enum removal_reason reason)
{
    struct ledger_counts ledger;
    queue_machine_ledger(b->queues, &ledger);
    return ledger.removed[reason];
}

static inline uint64_t removed(struct bench *b, uint64_t queue, enum removal_reason reason)
{
    return stat_of(b, queue).ledger.removed[reason];
}

#endif
