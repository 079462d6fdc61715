/* What tells this cluster from every other one, whatever their names are.
 *
 * Every replica derives the identity when the cluster reaches LEVEL_OF_LINKS, from the random IDs of the members'
 * data directories. It is internal state (router/internal_state.h), and moves with the data in a promotion or a
 * restore.
 * Links use it for the names of their
 * queues at other brokers, for deduplication keys, and to recognise messages that have been here before.
 *
 * Pure. Thread: the topology's owner. */
#ifndef WARREN_ROUTER_CLUSTER_IDENTITY_H
#define WARREN_ROUTER_CLUSTER_IDENTITY_H

#include "router/internal_state.h"

enum { CLUSTER_ID_DIGITS = 12, CLUSTER_ID_SIZE = CLUSTER_ID_DIGITS + 1 };

/* The default of cluster.name. A cluster that was founded with an identity appends its ID to this name. */
#define CLUSTER_NAME_DEFAULT "warren"

/* The item that holds `link_name` below, as a JSON string. It can be set once. */
#define CLUSTER_LINK_NAME_ITEM INTERNAL_STATE_PREFIX "cluster.link-name"

struct cluster_identity {
    char id[CLUSTER_ID_SIZE]; /* hexadecimal; "" below LEVEL_OF_LINKS */
    bool upgraded;            /* the cluster worked without an identity before */
    bool had_upstreams;       /* ... and had federation upstreams, which may hold queues under its name alone */
    uint64_t last_old_queue;  /* queues up to this ID were declared before the upgrade */
    char name[REGISTRY_CLUSTER_NAME_SIZE];
    /* The name in the queues of its federation links: its name when it first had one. "" until then. */
    char link_name[REGISTRY_CLUSTER_NAME_SIZE];
};

/* Fills `identity`. The cluster's name is the global parameter cluster_name if that is set, and else follows from
 * `configured_name`. Names are cut to their space. */
void cluster_identity_read(const struct topology *t, const char *configured_name, struct cluster_identity *identity);

/* Returns the nonzero number by which peer connections recognise this cluster. Unlike the identity, it stays the same
 * when the cluster takes over another cluster's state (router/site.h). */
uint64_t cluster_home_id(const struct topology *t);

/* Says whether the identity has come from a backup or a primary. */
bool cluster_identity_is_inherited(const struct topology *t);

/* Creates the identity. Called while the command that raises the feature level is applied, before the level changes. */
void cluster_identity_create(struct topology *t);

/* Says whether `item` is a part of the identity that exists already, and must not be set or cleared. */
bool cluster_identity_protects(const struct topology *t, const struct registry_item *item);

#endif
