/* Publishes a message that a cluster has accepted before, and that an administrator brings back from an export.
 *
 * Such a message keeps its exchange, routing key and properties, whichever queue it goes to. Its user-id is not checked.
 * The channel's connection should be exempt from deduplication (node/queue/port/connections.h).
 *
 * Thread: the session's. */
#ifndef WARREN_NODE_RULES_PUBLISH_IMPORT_H
#define WARREN_NODE_RULES_PUBLISH_IMPORT_H

#include "node/protocols/rules/publish.h"
#include "node/queue/machine/contents.h"
#include "node/queue/machine/log_command.h"

/* All slices are borrowed. Names have at most 255 bytes. */
struct imported_message {
    struct content content; /* `properties` is empty if only `batch` describes the message. */
    /* It goes to this queue alone, whatever its headers say. If the data is NULL, `to_exchange` routes it. */
    struct slice queue;
    struct slice to_exchange;
    uint64_t delay_ms;      /* replaces its x-delay; 0: that header counts as usual */
    struct slice half_user; /* who owns its transaction; data NULL: it is not a half message */
    uint8_t half_realm;     /* of that user (half_owner.h) */
    uint8_t kept_as;        /* an enum content_kind from CONTENT_HISTORY on, or 0 */
    /* With a delay, it recurs by this rule unless `first_ms` is 0. */
    struct recurrence recurrence;
    /* The stored form of a stream's message, which a stream gets instead of `content`. `entries` may be empty. */
    struct command_append batch;
    uint32_t batch_messages;
    uint64_t offset; /* The one that it had in a stream, or 0. A compacted stream keeps it if it can. */
    /* The MQTT settings of the importing node, which decide the permissions that an MQTT topic needs. */
    struct slice mqtt_exchange;
    unsigned mqtt_key_style;
};

/* Checks, routes and sends the message. After RULE_DONE it has the publisher's next tag, and may be complete already. A
 * message without a route is refused. */
enum rule_result publish_import(struct publisher *publisher, const struct imported_message *message, uint64_t now_ms,
                                struct refusal *refusal);

#endif
