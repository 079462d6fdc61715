/* A shovel: a consumer here, a publisher there (RabbitMQ's shovel).
 *
 * Sans I/O, over node/sites/links/bridge. Thread: its host's. Lifetime: shovel_create() .. shovel_destroy(). */
#ifndef WARREN_NODE_LINKS_SHOVEL_SHOVEL_H
#define WARREN_NODE_LINKS_SHOVEL_SHOVEL_H

#include "node/sites/links/bridge/bridge.h"
#include "node/sites/links/shovel/definition.h"

struct shovel;

struct shovel_identity { /* copied */
    const char *name, *vhost;
    const char *cluster_name;
    const char *exchange_queue; /* The durable queue for src-exchange (exchange_queue.h); may be NULL. */
    bool is_static;
    bool has_owner;       /* Its local ends have a user's permissions. */
    bool saves_progress;  /* The host stores what shovel_save_begin() returns. */
    const char *progress; /* as it was stored last; NULL: nothing was */
    uint64_t backup_ms;   /* wall time of the backup that the cluster was restored from without its downtime; or 0 */
    uint64_t clock_id;    /* differs between all nodes of all clusters */
};

/* `definition` moves into the shovel. `wall_ms` is the wall clock at now_ms, for headers and durations. */
struct shovel *shovel_create(struct shovel_definition *definition, const struct shovel_identity *identity,
                             const struct bridge_host *host, void *host_self, uint64_t now_ms, uint64_t wall_ms);
void shovel_destroy(struct shovel *s);
struct bridge *shovel_bridge(struct shovel *s);
const struct shovel_definition *shovel_definition(const struct shovel *s);
/* True when delete-after has come true: the parameter is to be deleted. */
bool shovel_is_done(const struct shovel *s);
/* Returns a static text if the shovel works with weaker guarantees than usual, and else NULL. */
const char *shovel_warning(const struct shovel *s);
/* Returns the name of the durable queue through which it reads an exchange, or NULL. */
const char *shovel_exchange_queue(const struct shovel *s);
/* True if it publishes messages in the form of node/formats/message/origin.h. A routing key can decide who may read a
 * message, so only a shovel with all permissions keeps it. */
bool shovel_packs_origin(const struct shovel *s);
/* True while dest-await-consumer keeps it from taking messages. */
bool shovel_awaits_consumer(const struct shovel *s);
/* Messages that are still to be moved; UINT64_MAX: for ever. */
uint64_t shovel_remaining(const struct shovel *s);
/* To be called with bridge_turn(): the deadline of src-delete-after-duration. */
void shovel_turn(struct shovel *s, uint64_t now_ms);

/* --- Saving progress (progress.h) --- */

enum {
    SHOVEL_SAVE_COUNT_MS = 50,    /* between two saves of the count, unless the user's prefetch makes acks urgent */
    SHOVEL_SAVE_OFFSET_MS = 2000, /* between two saves of a stream's offset */
    SHOVEL_SAVE_TIME_MS = 5000,   /* between two saves of the time for which it has run */
    SHOVEL_SAVE_RETRY_MS = 1000,
    SHOVEL_DRAIN_MS = 1000, /* for outstanding confirms, when src-delete-after-duration is over */
};

enum shovel_save_need {
    SHOVEL_SAVE_NOTHING, /* at present */
    SHOVEL_SAVE_SOON,    /* Without the save, a crash would repeat more messages. */
    SHOVEL_SAVE_NOW,     /* The shovel is waiting for it, or a crash would make it skip messages. */
    SHOVEL_SAVE_PENDING, /* A save has begun and not ended. */
};
enum shovel_save_result {
    SHOVEL_SAVED,
    SHOVEL_SAVE_FAILED,  /* It is tried again later. */
    SHOVEL_SAVE_REFUSED, /* Another node has saved progress. The host has to create the shovel again. */
    SHOVEL_SAVE_DELETED, /* The shovel's parameter is gone. */
};

enum shovel_save_need shovel_save_need(const struct shovel *s, uint64_t now_ms);
/* Returns the text to store, which the caller frees with free(). The shovel goes on until shovel_save_end(). */
char *shovel_save_begin(struct shovel *s);
void shovel_save_end(struct shovel *s, enum shovel_save_result result, uint64_t now_ms);

#endif
