/* From feature level 14 on, the details of a will begin with its owner while the session's Raft group forwards it. In
 * the session's record, they have an owner only if it has a login.
 *
 * Pure; any thread. Decoded slices borrow. */
#ifndef WARREN_NODE_MQTT_WILL_OWNER_H
#define WARREN_NODE_MQTT_WILL_OWNER_H

#include "base/buf.h"

struct mqtt_will_owner {
    struct slice user; /* See auth_put_owner(). */
    struct slice client_id;
    struct slice login; /* Empty unless an external backend can be asked (node/access/auth/stored_login.h). */
};

/* Appends the owner. mqtt_details_put() must follow. */
void mqtt_will_owner_put(struct buf *out, const struct mqtt_will_owner *owner);

/* Takes the owner off the front of `details`. Returns false, and leaves them unchanged, if they have none. */
bool mqtt_will_owner_take(struct slice *details, struct mqtt_will_owner *owner);

#endif
