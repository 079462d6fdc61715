/* What the target of a lane tells a source that lacks disk space, as one number of EFFECT_FORWARDED. */
#ifndef WARREN_NODE_QUEUE_MACHINE_TARGET_STATE_H
#define WARREN_NODE_QUEUE_MACHINE_TARGET_STATE_H

#include <stdint.h>

enum {
    TARGET_IS_DRAINED = 1, /* It has no waiting messages, and keeps no copies. */
    TARGET_HAS_CONSUMERS = 2,
    TARGET_HAS_OUTLET = 4,    /* It dead-letters, or a client polls it, so messages can leave without a consumer. */
    TARGET_IS_FORWARDING = 8, /* Some of its own dead letters are pending. */
    TARGET_HELD_SHIFT = 4,
    TARGET_CONSUMED_SHIFT = 32,
};

/* `held` messages are unacknowledged or being forwarded. `consumed` ones have left without going to another queue. */
static inline uint64_t target_state(unsigned flags, uint64_t held, uint64_t consumed)
{
    return flags | (uint32_t)(held << TARGET_HELD_SHIFT) | consumed << TARGET_CONSUMED_SHIFT;
}

static inline uint32_t target_held(uint64_t state)
{
    return (uint32_t)state >> TARGET_HELD_SHIFT;
}

static inline uint32_t target_consumed_since(uint64_t state, uint64_t earlier)
{
    return (uint32_t)((state >> TARGET_CONSUMED_SHIFT) - (earlier >> TARGET_CONSUMED_SHIFT));
}

#endif
