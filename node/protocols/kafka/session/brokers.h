/* The brokers that a client is told about.
 *
 * A client that reaches this node at the address that the other nodes advertise for it gets all running nodes. Any other
 * client gets a single broker, because nothing says that it could reach the others. Every node serves every request. */
#ifndef WARREN_NODE_KAFKA_SESSION_BROKERS_H
#define WARREN_NODE_KAFKA_SESSION_BROKERS_H

#include "node/protocols/kafka/session/session_internal.h"
#include "router/members.h"

/* It borrows from the session and the topology. */
struct kafka_brokers {
    struct kafka_metadata_broker items[MEMBERS_MAX]; /* The first is the one that the client is connected to. */
    uint32_t count;
};

/* Fills `brokers` with at least one. */
void kafka_brokers_list(const struct kafka_session *s, struct kafka_brokers *brokers);

/* Returns the broker that the client should use for a Raft group: its leader if possible. */
const struct kafka_metadata_broker *kafka_brokers_choose(const struct kafka_session *s,
                                                         const struct kafka_brokers *brokers, uint32_t group);

/* Returns true if this node knows no leader of the meta group, as when it is cut off from the majority. */
bool kafka_is_cut_off(const struct kafka_session *s);

#endif
