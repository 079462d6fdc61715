/* Which links there should be: read from the topology's registry and from the configuration, compared as texts.
 *
 * Pure. A plan is built on a shard's thread (it reads its topology) and used on the runner's: everything in it is
 * copied. Lifetime: a zeroed plan .. plan_close(). */
#ifndef WARREN_NODE_LINKS_RUNNER_PLAN_H
#define WARREN_NODE_LINKS_RUNNER_PLAN_H

#include "base/buf.h"
#include "config/config.h"
#include "router/topology.h"

enum plan_kind { PLAN_SHOVEL, PLAN_STATIC_SHOVEL, PLAN_EXCHANGE_LINK, PLAN_QUEUE_LINK };

struct plan_item {
    uint8_t kind; /* enum plan_kind */
    char *vhost, *name;
    char *upstream;  /* of a federation link; else "" */
    char *text;      /* what makes it restart when it changes: JSON */
    uint32_t group;  /* of a federated queue: only nodes with a replica run its link; else 0 */
    char *entry;     /* tells items apart that have the same names; "" if that is not needed */
    char *queue;     /* of a shovel from an exchange: its durable queue at the source (sources.h); else NULL */
    char *progress;  /* of a shovel, as it was saved (router/shovel_progress.h); NULL: nothing was */
    uint64_t nodes;  /* that can run it, a bit each */
    const char *hold; /* A static text that says why it must not connect (restored_links.h), or NULL. */
    uint8_t privilege; /* enum link_privilege */
    bool has_ended;  /* A static shovel has reached its src-delete-after, or the task cleans up after such a shovel. */
    bool is_cleanup; /* It is no link, but a task that removes what one has left behind (sources.h, former_links.h). */
};

struct plan {
    struct plan_item *items;
    size_t count, capacity;
};

void plan_close(struct plan *p);
/* Returns the new item, which is valid until the plan changes. */
struct plan_item *plan_add(struct plan *p, enum plan_kind kind, struct slice vhost, struct slice name,
                           struct slice upstream, struct slice text, uint32_t group);
void plan_add_copy(struct plan *p, const struct plan_item *item);
void plan_set_entry(struct plan_item *item, const char *entry);
void plan_remove(struct plan *p, size_t index); /* The last item takes its place. */
/* Returns the first item that is plan_same() as `like`, or NULL. */
const struct plan_item *plan_find(const struct plan *p, const struct plan_item *like);
/* Returns a hash of the item's identity and definition, which is the same on all nodes. */
uint64_t plan_item_key(const struct plan_item *item);
bool plan_is_shovel(const struct plan_item *item);
/* The shovels among the registry's parameters, and what its policies federate. */
void plan_read_topology(struct plan *p, const struct topology *t, const char *cluster_name);
/* Returns the owner of a link (router/link_owner.h), which may be empty. The caller frees it with mem_free(). */
char *plan_item_owner(const struct plan_item *item);
/* The same kind and names; the text may differ. */
bool plan_same(const struct plan_item *a, const struct plan_item *b);
/* A hash of what plan_same() compares: the same on every node and after every restart. It is a part of the
 * names of queues at other brokers, and must never change. */
uint64_t plan_item_hash(const struct plan_item *item);
const char *plan_kind_word(const struct plan_item *item);
/* The static shovels. ERR_INVALID: what is wrong with one; nothing was added. */
int plan_read_config(struct plan *p, const struct config_pair *pairs, struct err *err);

/* The node that is to run an item, of those in `nodes` (a bit each): the same answer on every node that sees the same
 * nodes. 0: none. */
uint8_t plan_owner(const struct plan_item *item, uint64_t nodes);

#endif
