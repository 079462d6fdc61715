/* Chooses the vhost of an MQTT client, because CONNECT has no field for it (docs/use/mqtt.md).
 *
 * Thread: the session's. */
#ifndef WARREN_NODE_MQTT_SESSION_VHOST_H
#define WARREN_NODE_MQTT_SESSION_VHOST_H

#include "node/protocols/mqtt/session/session.h"
#include "node/protocols/rules/access.h"

/* Replaces `vhost` with the client's vhost, and returns the name to log in with, which borrows from `user`. `user` is
 * the user name of CONNECT, or empty if it has none. The choice depends on global parameters, so make it again each
 * time that the login has had to wait. */
struct slice mqtt_choose_vhost(const struct principal *p, const struct mqtt_settings *mqtt, struct slice user,
                               struct buf *vhost);

#endif
