/* Warren's extension of AMQP 0-9-1 for shovels and federation links. node/queue/link_port.h describes its effects.
 *
 * A link names itself in its client properties, which other brokers ignore. A broker that applies the extension says so
 * in its capabilities. There are no new methods: after a basic.nack, the link resumes by repeating confirm.select. */
#ifndef WARREN_NODE_AMQP_LINK_EXTENSION_H
#define WARREN_NODE_AMQP_LINK_EXTENSION_H

#define AMQP_LINK_CAPABILITY "warren_links"
/* A client property: an integer other than 0 that is the same for all connections of one link. */
#define AMQP_LINK_ID "warren_link_id"

#endif
