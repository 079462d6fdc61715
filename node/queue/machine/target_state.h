/* What the target of a lane tells a source that lacks disk space, as one number of EFFECT_FORWARDED. */
#ifndef WARREN_NODE_QUEUE_MACHINE_TARGET_STATE_H
#define WARREN_NODE_QUEUE_MACHINE_TARGET_STATE_H

enum {
    TARGET_IS_DRAINED = 1, /* It has no waiting messages, and keeps no copies. */
    TARGET_IS_ACTIVE = 2,  /* It has consumers, or a dead-letter exchange. */
    TARGET_HELD_SHIFT = 2, /* The other bits count its messages that are unacknowledged or being forwarded. */
};

#endif
