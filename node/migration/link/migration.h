/* A migration link joins one vhost of RabbitMQ with the vhost of the same name here, so that each application can use either
 * broker (docs/internals/decisions/0058-migration-link.md).
 *
 * It does no I/O. Its host moves the bytes of its connections, lists both brokers, and calls migration_turn() after
 * everything that it has passed in. Thread: the host's, or any while the host's waits.
 * Lifetime: migration_create() .. migration_destroy(). */
#ifndef WARREN_NODE_LINKS_MIGRATION_MIGRATION_H
#define WARREN_NODE_LINKS_MIGRATION_MIGRATION_H

#include "node/migration/link/connection.h"
#include "node/migration/link/definition.h"
#include "node/migration/link/listing.h"

struct exchange;
struct migration;

struct migration_identity {
    uint64_t link_id;  /* as in struct bridge */
    const char *homes; /* what migration_homes() gave last, on any node; NULL: the link is new */
    const char *hold;  /* a static text that says why it must not connect, or NULL */
};

/* Moves `definition` into the link, and borrows `host`. */
struct migration *migration_create(struct migration_definition *definition, const struct migration_identity *identity,
                                   const struct migration_host *host, uint64_t now_ms);
void migration_destroy(struct migration *m);
const struct migration_definition *migration_definition(const struct migration *m);

void migration_turn(struct migration *m, uint64_t now_ms);
uint64_t migration_deadline_ms(const struct migration *m);
/* Prepares the link's end: it takes no more messages. This cannot be undone. */
void migration_stop(struct migration *m);
/* Returns true if destroying a stopped link would repeat no message. */
bool migration_has_stopped(const struct migration *m);

/* --- What the host reports --- */

/* A listing of Warren consists of these calls. Its bindings go directly to the catalog. The two indexes are those of
 * topology_index() and topology_binding_index(). */
void migration_begin_listing(struct migration *m, uint64_t index, uint64_t binding_index, uint64_t now_ms);
void migration_list_queue(struct migration *m, struct slice name, uint64_t id, enum presence presence,
                          bool is_exclusive);
/* These two follow the call above for an auto-delete queue, with the results of migration_keeping_of() and
 * topology_announcement_index(). */
void migration_list_keeping(struct migration *m, struct slice name, enum migration_keeping keeping);
void migration_list_consumer(struct migration *m, struct slice name, uint64_t index);
/* Says whether migration_kept_list() has found a list. */
void migration_list_kept_list(struct migration *m, bool exists);
void migration_list_exchange(struct migration *m, const struct exchange *x);
struct catalog *migration_catalog(struct migration *m);
void migration_end_listing(struct migration *m);

/* One of Warren's queues. */
struct migration_counts {
    bool has_limits;                       /* as in struct queue_use */
    uint64_t deliveries_max;               /* as in struct queue_side */
    uint64_t expires_ms;                   /* the same */
    bool is_here;                          /* This node has a replica. Otherwise the members below are unknown. */
    bool has_consumers;                    /* besides those whose tags begin with MIGRATION_TAG_PREFIX */
    uint64_t ready, gets, enqueued, taken; /* The last three are totals; `taken` counts consumed messages. */
    uint64_t uses;                         /* the total of declarations and new consumers, without those of links */
};
/* Copies the limits of one of Warren's queues, which may be a temporary one. */
void migration_report_limits(struct migration *m, struct slice queue, const struct queue_limits *limits);
void migration_report_counts(struct migration *m, struct slice queue, const struct migration_counts *counts,
                             uint64_t now_ms);
/* A client has used a queue of which this node has no replica. `is_poll` says that it was with basic.get. */
void migration_report_use(struct migration *m, struct slice queue, bool is_poll, uint64_t now_ms);
/* Reports the result of queue_machine_is_lingering(). For a queue without a replica here, false need not be reported. */
void migration_report_lingering(struct migration *m, struct slice queue, bool is_lingering, uint64_t now_ms);
/* Returns true if the link has a use for LISTING_CONNECTIONS. Otherwise that reply may be empty. */
bool migration_wants_connections(const struct migration *m);
/* Clients wait for a listing of RabbitMQ that begins after Warren's last one. */
void migration_request_check(struct migration *m, uint64_t now_ms);
/* Returns true while clients or messages wait for a listing of RabbitMQ, unless the last one has failed. */
bool migration_needs_listing(const struct migration *m);
/* Call it before the first request of a listing of RabbitMQ. */
void migration_expect_listing(struct migration *m);
/* Takes RabbitMQ's replies to the requests of listing_put_path(). If they failed, `error` says why; otherwise it is NULL. */
void migration_report_listing(struct migration *m, const struct slice replies[static LISTING_PARTS], const char *error,
                              uint64_t began_ms, uint64_t now_ms);

/* --- What the host saves and shows --- */

/* Appends the homes of the queues (direction.h) as canonical JSON. Returns false while they are not known yet. */
bool migration_homes(const struct migration *m, struct buf *out);
/* Appends the list of the auto-delete queues that Warren is to keep or release (node/migration/link/parameters.h), and returns true, if it
 * differs from Warren's last listing and so has to be saved. */
bool migration_kept_queues(struct migration *m, struct buf *out);
/* Returns up to where clients need not wait for their bindings. */
struct migration_progress migration_progress(const struct migration *m);
/* Returns why the link is not running, or NULL if it is. The text is valid until the next turn. */
const char *migration_failure(const struct migration *m);
/* Returns a new object in the shape of an item of /api/shovels, without its names. */
json_t *migration_status(const struct migration *m);

#endif
