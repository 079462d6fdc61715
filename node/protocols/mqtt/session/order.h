/* Keeps a client's messages in order although they pass different Raft groups (docs/internals/decisions/0038-mqtt.md).
 * The functions are declared in session_internal.h. */
#ifndef WARREN_NODE_MQTT_SESSION_ORDER_H
#define WARREN_NODE_MQTT_SESSION_ORDER_H

#include <stdint.h>

/* The Raft groups that a published message passes before its queues, as bits. */
enum mqtt_path {
    MQTT_DIRECT = 0,
    MQTT_VIA_SESSION = 1,
    MQTT_VIA_RETAINED = 2,
    MQTT_VIA_BOTH = MQTT_VIA_SESSION | MQTT_VIA_RETAINED,
    MQTT_VIA_UNKNOWN = 4, /* The messages are those of an earlier connection. */
};

struct mqtt_order {
    uint64_t client;         /* mqtt_client_key() */
    uint64_t detour_ends_ms; /* Until then, messages follow those on `path` instead of waiting for them. */
    uint64_t changed_ms;     /* When `usual` last changed. */
    uint16_t run;            /* Messages since then. */
    uint8_t changes;         /* That have closely followed each other. */
    uint8_t usual;           /* The path that the last message would have taken by itself. */
    uint8_t path;            /* Of the messages that may not be in their queues yet. */
    uint8_t stuck;           /* The groups, as bits of a path, whose messages have been waited for in vain. */
};

#endif
