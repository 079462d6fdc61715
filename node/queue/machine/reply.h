/* The result of a command, whose type says which member is valid (docs/internals/formats/command.md). Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_MACHINE_REPLY_H
#define WARREN_NODE_QUEUE_MACHINE_REPLY_H

#include <stdbool.h>
#include <stdint.h>

// clang-format off
union reply_result {
    uint64_t encoded[2]; /* Mail and checkpoints store the members below as these two numbers. */
    struct { uint64_t messages, consumers; } counts;      /* of a queue that is declared, purged or looked up */
    struct { uint64_t messages, leaves_nothing; } deleted;
    struct { uint64_t offset, not_before_ms; } position;  /* where a stream's reader begins */
    struct { uint64_t queue, outcome; } change;           /* of the topology; see change_result() */
    struct { uint64_t error, generation; } kafka_group;
    struct { uint64_t flags, queue; } mqtt_connect;
    struct { uint64_t count, ways; } mqtt_backlog;
    struct { uint64_t serial; union { uint64_t awaited /* with REPLY_IN_USE */, clock_ms; }; } mqtt_barrier;
    /* Each member fills the union, because an initialiser need not clear the rest. */
    struct { uint64_t value, unused; } stored;            /* a stream's stored offset or publishing ID */
    struct { uint64_t index, unused; } topology;
    struct { uint64_t code, unused; } refusal;            /* AMQP's reply code, with REPLY_REFUSED */
};
// clang-format on
_Static_assert(sizeof(union reply_result) == 2 * sizeof(uint64_t), "every member is encoded");

#define REPLY_RESULT(...) ((union reply_result){__VA_ARGS__})
#define NO_RESULT REPLY_RESULT({0})

static inline union reply_result change_result(uint64_t queue, uint32_t group, bool has_created)
{
    return REPLY_RESULT(.change = {queue, (uint64_t)group << 1 | has_created});
}

static inline uint32_t change_group(union reply_result result)
{
    return (uint32_t)(result.change.outcome >> 1);
}

static inline bool change_has_created(union reply_result result)
{
    return result.change.outcome & 1;
}

#endif
