/* Lists the MQTT sessions of a Raft group for operators.
 *
 * Thread: the machine's. Slices are borrowed until the next entry is applied. */
#ifndef WARREN_NODE_QUEUE_MQTT_SESSIONS_H
#define WARREN_NODE_QUEUE_MQTT_SESSIONS_H

#include "base/slice.h"

struct queue_machine;

struct mqtt_session_name {
    struct slice vhost;
    uint64_t vhost_id;
    struct slice client_id;
};

struct mqtt_session_stat {
    struct slice owner;         /* See auth_put_owner(). */
    struct slice subscriptions; /* for mqtt_subscription_next() */
    uint8_t node;               /* of its connection; 0: the client is offline */
    bool has_will;
    uint32_t expiry_s;
    uint64_t expires_ms; /* by the machine's clock; 0: never, or it is connected */
    uint64_t queue;      /* 0: it has none. */
};

typedef void mqtt_session_visitor(void *arg, const struct mqtt_session_name *name, struct slice owner);

/* Calls `visit` for each session, including those of deleted vhosts that have not been removed yet. */
void queue_machine_visit_mqtt_sessions(const struct queue_machine *m, mqtt_session_visitor *visit, void *arg);

/* Returns false if the group has no such session. The name of the vhost has at most 255 bytes. */
bool queue_machine_mqtt_session(struct queue_machine *m, const struct mqtt_session_name *name,
                                struct mqtt_session_stat *stat);

#endif
