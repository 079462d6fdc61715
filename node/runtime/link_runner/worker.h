/* One link at work on the runner's loop: its machine, its two transports, its timer.
 *
 * Thread: the loop's. Lifetime: worker_open() .. worker_close() (at once: what closes later does not touch it any
 * more). */
#ifndef WARREN_NODE_LINKS_RUNNER_WORKER_H
#define WARREN_NODE_LINKS_RUNNER_WORKER_H

#include <jansson.h>

#include "node/runtime/link_runner/plan.h"
#include "node/runtime/link_runner/transport.h"
#include "node/sites/links/federation/exchange_link.h"
#include "node/sites/links/federation/queue_link.h"
#include "node/sites/links/shovel/shovel.h"

struct worker;

enum { WORKER_DRAIN_MS = 1000 /* for confirms, if another node takes over; less than RUNNER_SETTLE_MS */ };

struct worker_host {
    struct uv_loop_s *loop;
    struct relay_budget *budget; /* NULL: none */
    struct net_buffer_budget *buffers; /* as in struct transport_host */
    struct tls_watch *watch;           /* likewise */
    const char *cluster_name;
    const char *cluster_id; /* router/cluster_identity.h */
    uint64_t backup_ms, clock_id; /* as in struct shovel_identity */
    bool predeclared;       /* the default of a shovel's src-predeclared and dest-predeclared */
    void *self;
    /* As transport_host.local. The connection has the permissions of `owner`; empty: those of the node.
     * `exemptions` has bits of enum publish_exemption. */
    void (*local)(void *self, int fd, const char *owner, unsigned exemptions);
    /* A change of state, for the log. `reason` is NULL if there is none. */
    void (*note)(void *self, const struct worker *w, bool bad, const char *state, const char *reason);
    /* A shovel is waiting for its progress to be saved. The host does that later, from the loop. */
    void (*save)(void *self);
};

/* Returns the link's ID, which is the same on all nodes (node/formats/amqp/link_extension.h). */
uint64_t worker_identity(const struct plan_item *item, const struct worker_host *host);

/* NULL: the item's text is no sound definition; `err` says why. `host` is borrowed. */
struct worker *worker_open(const struct plan_item *item, const struct worker_host *host, struct err *err);
/* Stops forwarding, which cannot be undone. Call it again until it returns true: then worker_close() repeats no
 * message, or a call's timeout has passed. It is false in any case while a shovel's progress is being saved. */
bool worker_drain(struct worker *w, uint64_t timeout_ms);
bool worker_is_draining(const struct worker *w);
void worker_close(struct worker *w);

bool worker_is(const struct worker *w, const struct plan_item *item);           /* same kind and names */
bool worker_is_unchanged(const struct worker *w, const struct plan_item *item); /* and the same text */
const struct plan_item *worker_item(const struct worker *w);
bool worker_is_done(const struct worker *w);          /* delete-after came true, or a cleanup has succeeded */
bool worker_has_finished(const struct worker *w);     /* It does nothing more, with or without success. */
struct shovel *worker_shovel(const struct worker *w); /* NULL: it is none */
/* --- federation --- */
/* Exchange links: all bindings of the exchange (exchange_link.h). */
struct exchange_link *worker_exchange_link(const struct worker *w); /* NULL: it is none */
struct queue_link *worker_queue_link(const struct worker *w);       /* NULL: it is none */
void worker_turn(struct worker *w);                                 /* after it was told something */
void worker_restart(struct worker *w, const char *why);             /* as bridge_restart_gracefully() */

/* --- the owner (router/link_owner.h) --- */
/* What owners.c remembers of the owner's permissions at the source. */
struct worker_permissions {
    uint64_t registry_version; /* at the last check; 0: there was none */
    uint64_t digest;
    bool changed;
};
const char *worker_owner(const struct worker *w); /* "": the link has none */
const struct bridge_end *worker_source(const struct worker *w);
struct worker_permissions *worker_permissions(struct worker *w);

/* Returns a new object. A link's has the shape of RabbitMQ's API, and only a cleanup's has the member "cleanup". */
json_t *worker_status(const struct worker *w);

#endif
