/* The migration links (node/sites/links/migration) that this node runs. Thread: the runner's. */
#ifndef WARREN_NODE_LINKS_RUNNER_MIGRATIONS_H
#define WARREN_NODE_LINKS_RUNNER_MIGRATIONS_H

#include "base/list.h"
#include "base/map.h"
#include "node/runtime/link_runner/plan.h"
#include "node/sites/links/migration/migration.h"

struct runner;
struct transport;

enum { MIGRATION_TRANSPORTS_MAX = 12 };

/* One running link. */
struct migration_worker {
    struct list link;
    struct runner *runner;
    struct plan plan; /* has its item */
    struct migration_host host;
    struct migration *migration;
    struct transport *transports[MIGRATION_TRANSPORTS_MAX]; /* NULL: free */
    struct loop_timer *timer;
    bool in_turn, again;
    uint64_t stop_ms;         /* until when it may wait for confirms; 0: it is not being stopped */
    uint64_t noted;           /* a hash of the state in the log */
    struct buf status;        /* as JSON */
    uint64_t status_ms;       /* when that is renewed */
    uint64_t homes, homes_ms; /* a hash of the saved homes, and when they are compared again */
    uint64_t kept_ms;         /* when the kept queues may be saved again */
    uint64_t listing_ms;      /* when RabbitMQ is to be listed again */
    uint64_t binding_index;   /* migration_binding_index() at Warren's last listing */
    uint64_t check_request;   /* the same for migration_check_request() */
    uint64_t check_index;     /* of the first listing that had this request */
    struct migration_progress saved; /* Its `bridged` is 0 until the first saving. */
};

struct migrations {
    struct plan
        plan; /* all links of the cluster; an item's `upstream` is the migrated vhost, and `progress` has its homes */
    struct list workers;
    uint64_t nodes;                 /* as of the last turn */
    struct loop_timer *quick_timer; /* for the turns in between, while clients are binding; or NULL */
    uint64_t quick_until_ms;
    size_t watching_links; /* See struct migration_host. */
    /* migration_watch.c */
    uint64_t topology_index, list_ms, count_ms, polls_ms;
    uint64_t early_list_ms; /* Not even a new binding brings a listing before this time. */
    struct map_u64 polls; /* struct queue_polls by the ID of the queue */
    uint64_t polls_round;
    /* migration_listing.c */
    struct fetch *fetch;
    struct listing_fetch *fetching;
    uint64_t fetch_ms, early_fetch_ms; /* There is no request before these times; the second holds if clients wait. */
};

/* --- migrations.c --- */

void migrations_init(struct migrations *all);
/* Reads the plan. Call it on a shard's thread while the runner's waits. */
void migrations_read_plan(struct migrations *all, const struct topology *t);
/* Returns 0, or ERR_INVALID and what is wrong with a link's parameter. Any thread. */
int migrations_check_parameter(struct slice value, struct err *err);
/* Sets a parameter of MIGRATION_STATE_COMPONENT to canonical JSON, and waits for the result. Returns true on success. */
bool migrations_save(struct runner *r, struct slice name, struct slice value);
/* Drains and then closes the links that this node must not run, or that have changed. */
void migrations_stop_others(struct runner *r, uint64_t nodes);
/* Starts links, and gives all of them what they need to know. */
void migrations_turn(struct runner *r, uint64_t nodes);
/* Restarts the link with the vhost and the name of `request`, if it runs here. */
void migrations_restart(struct runner *r, const struct plan_item *request);
/* Appends the status of each link to an unfinished JSON array. */
void migrations_put_status(struct runner *r, struct buf *array);
void migrations_close(struct runner *r);

/* --- migration_watch.c --- */

/* Tells the links of this cluster's queues. If another node runs a link, tells that node what it cannot see. */
void migration_watch_turn(struct runner *r, uint64_t nodes);
/* Does the same only if clients may be waiting for their bindings. */
void migration_watch_changes(struct runner *r, uint64_t nodes);
void migration_watch_close(struct migrations *all);

/* --- migration_listing.c --- */

/* Passes on a finished listing of RabbitMQ, and begins the next one. */
void migration_listing_turn(struct migrations *all, uint64_t now_ms);
/* The worker is about to be freed. */
void migration_listing_forget(struct migrations *all, const struct migration_worker *w);
void migration_listing_close(struct migrations *all);

#endif
