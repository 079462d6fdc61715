/* Inside node/runtime/link_runner: the runner's parts. */
#ifndef WARREN_NODE_LINKS_RUNNER_RUNNER_INTERNAL_H
#define WARREN_NODE_LINKS_RUNNER_RUNNER_INTERNAL_H

#include <pthread.h>

#include "base/map.h"
#include "node/runtime/link_runner/former_links.h"
#include "node/runtime/link_runner/runner.h"
#include "node/runtime/link_runner/sources.h"
#include "node/runtime/link_runner/worker.h"
#include "node/sites/links/bridge/restored_links.h"
#include "node/system/net/socket_buffers.h"
#include "router/cluster_identity.h"

/* A link that this node does not run yet, though it should: since when. */
struct candidate {
    uint64_t key;
    uint64_t since_ms;
    bool seen;
    bool is_stop; /* Instead, this node has stopped a link then, and `key` covers only its names. */
};

enum { RUNNER_SAVES_MAX = 32 /* at a time; further shovels wait */ };

/* A shovel's progress that is being saved. Its worker stays until the reply has come. */
struct save {
    struct worker *worker;
    struct node_pending_change *change;
};

struct runner {
    struct node *node;
    const struct node_settings *settings;
    enum remote_links remote_links;
    struct worker_host worker_host;
    struct relay_budget budget;
    struct net_buffer_budget buffers;
    struct cluster_identity cluster; /* as of registry_version */
    struct loop_thread *thread;
    struct loop_timer *timer;
    uint64_t looked_ms;
    bool is_idle;                   /* The timer runs for up to RUNNER_IDLE_MS. */
    uint64_t nodes, nodes_since_ms; /* the result of look_around(), and when it last changed */
    struct plan fixed;   /* static shovels */
    struct plan dynamic; /* of the versions below */
    struct map_u64 shovel_definitions; /* for shovel_loops.c, so that it parses only the shovels that have changed */
    uint64_t registry_version, topology_version;
    uint64_t *replicas;  /* by group: the nodes that hold one, as bits */
    bool bindings_stale; /* exchange links are to be told their bindings */
    bool statics_listed; /* The topology lists this node's static shovels as they are. */
    struct sources sources;
    bool may_reseal;    /* Every member can read what this node encrypts, or no rotation is under way. */
    bool sources_stale; /* A shovel that runs here may lack its records. */
    struct former_links former_links;
    bool plans_stale; /* They must be made again although the topology is unchanged. */
    struct plan cleanup_tasks;
    struct worker_host cleanup_host;
    struct worker **cleanups;
    size_t cleanup_count, cleanup_capacity;
    struct queue_watch *queue_watch;
    bool queue_watch_stale; /* The link of a federated queue has started or stopped. */
    struct {
        struct shard_watch *queues;
        uint64_t registry_version;
    } observed; /* Only shard 0 uses it. */
    struct loop_timer *save_timer;
    struct save saves[RUNNER_SAVES_MAX];
    size_t save_count;
    bool save_timer_runs, save_requested, may_save;
    size_t next_saver;
    bool is_refused;       /* This node runs no links because of the site's state. */
    uint64_t closed_at_ms; /* when that was last so on all nodes; 0: never */
    bool stopping; /* runner_drain() has begun. */
    struct worker **workers;
    size_t worker_count, worker_capacity;
    struct candidate *candidates;
    size_t candidate_count, candidate_capacity;
    uint16_t next_shard; /* that gets the next local connection */
    pthread_mutex_t lock;
    struct buf status;    /* guarded by lock */
    struct plan restarts; /* guarded by lock: text is the kind that was asked for */
};

/* look.c: what the shards know. From the runner's thread; each waits for a shard. */
/* The nodes that may run links, a bit each: all that are connected, if they are a majority. Makes the plan anew when it
 * changed. */
uint64_t look_around(struct runner *r);
/* Sets an item of internal state, or clears it if `value` is NULL, and waits for the result. Returns true on success. */
bool look_store(struct runner *r, const char *name, const char *value);
/* Returns true if the plans now include every change that was committed before the call. Plans may be rebuilt. */
bool look_catch_up(struct runner *r);
bool look_is_deleted(struct runner *r, const struct plan_item *link); /* See federation_is_deleted(). */
void look_for_bindings(struct runner *r); /* tells exchange links, if there is news */

/* shovel_loops.c */
/* Holds the planned shovels that loop. An older version may have stored one, or a later binding may have closed the loop. */
void shovel_loops_hold(struct runner *r, struct topology *t);
void shovel_loops_close(struct map_u64 *definitions);

/* queue_watch.c */
void queue_watch_update(struct runner *r); /* Call after links have started or stopped. */
void queue_watch_tell(void *runner);       /* Passes the shards' reports to the links. */
void queue_watch_stop(struct runner *r);

/* progress.c */
void progress_load(struct plan *p, const struct topology *t); /* Fills in the shovels' `progress`. */
void progress_request(void *runner);                          /* worker_host.save */
void progress_save_urgent(void *runner);                      /* Ends answered saves, and begins the urgent ones. */
/* Saves for one shovel that can wait, each in its turn. That bounds the load on the meta group. */
void progress_save_one(struct runner *r);
void progress_stop(struct runner *r); /* Abandons the unanswered saves. */

/* cleanups.c */
void cleanups_record_sources(struct runner *r,
                             uint64_t nodes); /* Call right after starting links, before they connect. */
/* Call before closing an exchange link that has been changed or is no longer planned. */
void cleanups_end_exchange_link(struct runner *r, const struct worker *w, uint64_t nodes);
void cleanups_turn(struct runner *r, uint64_t nodes);
void cleanups_note(void *self, const struct worker *w, bool bad, const char *state, const char *reason);
void cleanups_stop(struct runner *r);

/* owners.c: restarts the links whose owner's permissions have changed. Call right after starting links, before they
 * connect. */
void look_at_owners(struct runner *r);

#endif
