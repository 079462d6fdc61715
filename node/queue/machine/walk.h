/* Visits every message of a queue machine without changing its state, for backups (node/sites/backup). Paged-out index pages
 * are read one at a time, and stay out.
 *
 * Thread: the machine's. It blocks on reads, so it is not for a machine that serves clients. What a visitor gets is
 * borrowed for the call. A visitor returns 0 to go on, or an error code, which ends the walk and is returned. */
#ifndef WARREN_NODE_QUEUE_WALK_H
#define WARREN_NODE_QUEUE_WALK_H

#include "node/queue/machine/contents.h"
#include "node/queue/machine/queue_machine.h"
#include "replication/store/store.h"

enum walked_state { WALKED_READY, WALKED_UNACKED, WALKED_RETRY };

struct walked_message {
    uint8_t priority;
    uint8_t state; /* enum walked_state */
    bool redelivered;
    uint64_t sequence; /* within its priority */
    struct location where;
    uint64_t expires_ms; /* in the group's elapsed time; 0: never */
    uint32_t body_bytes;
    struct slice resident; /* the content if it is in memory, where it may be before it has a location */
};
typedef int walk_message_cb(void *arg, const struct walked_message *message, struct err *err);

/* Visits a queue's messages in the order of delivery, as if all were ready: the highest priority first, then as they
 * came. An unknown queue has none. If an index page cannot be read, it visits the other pages, and then returns
 * ERR_CORRUPT or ERR_IO. */
int queue_machine_walk_queue(struct queue_machine *m, uint64_t queue, walk_message_cb *visit, void *arg,
                             struct err *err);

/* A message that is in no queue. */
struct walked_record {
    uint8_t kind;                 /* enum content_kind */
    uint8_t reason;               /* a kind of pending_kind.h; only if it is forwarded or postponed */
    uint64_t number;              /* Each kind has its own numbers. */
    uint64_t source;              /* the queue that it left, or 0 */
    struct slice vhost, exchange; /* empty for a dead letter, and for a moved message */
    struct slice user;            /* of a half message or a will */
    struct slice targets;         /* le64 targets of lanes (forward_command.h); empty if they are not decided yet */
    uint64_t due_wall_ms;         /* of a postponed message */
    struct location where;
    struct slice bytes;    /* instead of `where`, if the manifest itself has the message */
    uint64_t owner;        /* the ID of its exchange or vhost */
    struct slice resident; /* as in struct walked_message */
    struct slice rule;     /* of a recurring message, encoded */
    uint64_t published;    /* its occurrences so far */
};
typedef int walk_record_cb(void *arg, const struct walked_record *record, struct err *err);

/* Visits them by kind, and then by name. Leaves out status checks and outcomes. If an index page of delayed messages
 * cannot be read, it visits all other messages, and then returns ERR_CORRUPT or ERR_IO. */
int queue_machine_walk_records(const struct queue_machine *m, walk_record_cb *visit, void *arg, struct err *err);
/* The last part of that walk: the dead letters that remnants owe (queues/owed.h). Their number is UINT64_MAX. */
int queue_machine_walk_owed(const struct queue_machine *m, walk_record_cb *visit, void *arg, struct err *err);
/* Before that come the messages of prepared transactions, as if those were committed. Their number is UINT64_MAX too. */
int queue_machine_walk_prepared(const struct queue_machine *m, walk_record_cb *visit, void *arg, struct err *err);

#endif
