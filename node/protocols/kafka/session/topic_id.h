/* The IDs of topics. They are derived and not stored, so every node agrees on them, whatever version created the topic.
 *
 * Thread: the session's. */
#ifndef WARREN_NODE_KAFKA_SESSION_TOPIC_ID_H
#define WARREN_NODE_KAFKA_SESSION_TOPIC_ID_H

#include "node/protocols/kafka/session/session_internal.h"

/* Returns the ID of a topic in the session's vhost, or zeros if it has no partition 0. */
struct kafka_topic_id kafka_topic_id_of(const struct kafka_session *s, struct slice name);

/* Finds the name of a topic in the session's vhost, and checks no permission. On RULE_DONE, *name is valid until the
 * topology changes. RULE_REFUSED says that the ID is unknown, which is certain unless `s->refresh_failed` is set. */
enum rule_result kafka_topic_id_resolve(struct kafka_session *s, const struct kafka_topic_id *id, struct slice *name);

#endif
