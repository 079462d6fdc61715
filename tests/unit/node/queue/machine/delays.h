/* Delayed messages whose body is their serial number. */
#ifndef WARREN_TESTS_UNIT_NODE_QUEUE_DELAYS_H
#define WARREN_TESTS_UNIT_NODE_QUEUE_DELAYS_H

#include <stdlib.h>

#include "node/queue/machine/forwarding/private.h"
#include "tests/unit/node/queue/machine/bench.h"

enum { DELAY_OWNER = 10, DELAY_EXCHANGES = 3 };

static inline struct slice delay_exchange(unsigned exchange)
{
    return slice_of(&"abc"[exchange], 1);
}

static inline void put_delayed(struct chunk_writer *w, unsigned exchange, uint64_t serial, uint64_t delay_ms)
{
    char body[24];
    struct buf stores = {0};
    snprintf(body, sizeof body, "%llu", (unsigned long long)serial);
    struct content content = {
        .routing_key = slice_str("key"), .properties = slice_of("\0\0", 2), .body = slice_str(body)};
    enqueue_store_put(&stores,
                      &(struct enqueue_store){ENQUEUE_STORE_DELAY, delay_ms, delay_exchange(exchange), DELAY_OWNER});
    struct enqueue_marks marks = {.vhost = slice_str("/"), .store_count = 1, .stores = buf_slice(&stores)};
    command_enqueue_marked_encode(w, 0, 0, 0, UINT64_MAX, NULL, 0, &marks, &content);
    buf_close(&stores);
}

static inline void delay(struct bench *b, unsigned exchange, uint64_t delay_ms)
{
    put_delayed(begin(b, 0), exchange, b->queues->forwarding->last_serial + 1, delay_ms);
    end(b, 0);
}

static inline void discard_delayed(struct bench *b, uint64_t serial, uint64_t count)
{
    chunk_writer_begin(&b->writer, 0, 0, 0);
    command_discard_encode(&b->writer,
                           &(struct command_discard){.request = 1, .range = {CONTENT_POSTPONED, 0, serial, count}});
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
}

static inline uint64_t read_serial(struct bench *b, struct part content, struct location where)
{
    buf_clear(&b->line);
    bench_put_body(b, &(struct effect){.content = content, .location = where});
    buf_put_u8(&b->line, 0);
    return strtoull((const char *)b->line.data, NULL, 10);
}

#endif
