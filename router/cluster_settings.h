/* The configuration keys on which the servers of a cluster must agree (docs/internals/decisions/0040-committed-facts.md).
 *
 * Each server records the values of its own file in the topology. The cluster's value of a key changes only when all servers
 * have recorded the same new value, so it never depends on which node leads. The witness takes no part.
 *
 * A list of settings is a sequence of zero-terminated texts: key, value, key, value and so on. Returned texts are borrowed
 * until the next topology_apply(). Pure. Thread: the owner's shard. */
#ifndef WARREN_ROUTER_CLUSTER_SETTINGS_H
#define WARREN_ROUTER_CLUSTER_SETTINGS_H

#include "router/topology.h"

/* For these keys, every node uses the cluster's value instead of its own. */
#define SETTING_REPLICAS "cluster.replicas"
#define SETTING_PLACEMENT_TAG "quorum_queue.member_placement_tag"
#define SETTING_REPLACE_FAILED_AFTER "cluster.replace_failed_after_ms"
#define SETTING_NODE_TIMEOUT "cluster.node_timeout_ms"
#define SETTING_DISCONNECTED_TIMEOUT "consumer_disconnected_timeout"
#define SETTING_QUEUE_DEFAULTS "quorum_queue.rabbitmq_defaults"

/* A key with this prefix describes one server, so the cluster has no value for it. */
#define SETTING_OWN_PREFIX "own."
/* "HOST:PORT" for the clients of the first Kafka listener. Each listener also has such a key that continues with a dot
 * and its name. An empty host stands for that of the member's address. */
#define SETTING_KAFKA_ADDRESS SETTING_OWN_PREFIX "kafka.tcp"
#define SETTING_KAFKA_TLS_ADDRESS SETTING_OWN_PREFIX "kafka.ssl"

enum { SETTINGS_LIST_SIZE_MAX = 16 << 10 };

enum setting_scope {
    SETTING_LOCAL,    /* Nodes may differ. */
    SETTING_COMPARED, /* Each node uses its own value, and a difference is reported. */
    SETTING_ENFORCED, /* Each node uses the cluster's value, and a difference is reported. */
};

/* Returns how the cluster treats a configuration key. */
enum setting_scope cluster_setting_scope(const char *key);

/* Appends a key and its value to a list. */
void cluster_settings_put(struct buf *list, const char *key, const char *value);

/* Returns the command that records a server's list. It borrows `list`, and requires LEVEL_OF_VERSION_1. */
struct topology_command cluster_settings_command(uint8_t node, uint32_t generation, struct slice list);

/* Returns the list that a server has recorded, which is empty if there is none. */
struct slice cluster_settings_of_member(const struct topology *t, uint8_t node);

/* Returns the value that a server has recorded for a key, or NULL. */
const char *cluster_setting_of_member(const struct topology *t, uint8_t node, const char *key);

/* Return the cluster's value of a key, or `fallback` while the cluster has none. */
const char *cluster_setting_text(const struct topology *t, const char *key, const char *fallback);
uint64_t cluster_setting_number(const struct topology *t, const char *key, uint64_t fallback);
/* While the cluster has no value, returns the one that most servers have recorded, or NULL. */
const char *cluster_setting_or_proposal(const struct topology *t, const char *key);

struct setting_difference {
    const char *key, *own_value, *cluster_value;
};

/* Finds the next key in a valid `list` whose value is not the cluster's, and advances `list`. Returns false at the end. */
bool cluster_settings_next_difference(const struct topology *t, struct slice *list,
                                      struct setting_difference *difference);

#endif
