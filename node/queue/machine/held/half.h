/* Half messages: each waits until its transaction is committed or rolled back, and the broker asks how it ended when it
 * hears nothing. A part of the queue machine's state, in the group that user, vhost and ID of the transaction decide.
 *
 *     half message ---> OPEN -- commit ----------------> a dead letter, PENDING_COMMITTED
 *                      ^    | - rollback --------------> gone
 *            question  |    | - no answer to the last -> a dead letter, PENDING_ABANDONED, or gone
 *                      +----+
 *
 * Thread: the machine's. Lifetime: halves_init() .. halves_clear(). */
#ifndef WARREN_NODE_QUEUE_HALF_H
#define WARREN_NODE_QUEUE_HALF_H

#include "node/queue/machine/command.h"
#include "node/queue/machine/discard.h"
#include "node/queue/machine/held/outcomes.h"
#include "node/queue/machine/queue_machine.h"

enum {
    HALF_OPEN_MAX = 1 << 18,    /* of a vhost in a group; one more is refused */
    HALF_BYTES = 1200,          /* the memory of one, with its copies in manifests */
    HALF_SETTLED_MAX = 1 << 16, /* outcomes that a group remembers, the newest */
    HALF_DUE_MAX = 1024         /* transactions that one run of the timers looks at */
};

struct checkpoint;
struct pending_message;
struct fiber;
struct half;

struct halves {
    struct map_str open;
    struct map_str vhosts;   /* how many of them each has */
    struct map_u64 by_check; /* those that have an `undelivered_check` */
    struct half **heap; /* the same, the next one that is due on top */
    size_t count, capacity;
    uint64_t serial;         /* of the newest */
    uint64_t checks_pending; /* status checks that their queues have not taken yet; derived after a restore */
    struct key_set settled;  /* See outcomes.h. */
};

void halves_init(struct halves *all);
void halves_clear(struct queue_machine *m);
/* Removes the half messages with these serial numbers, and returns how many. */
uint64_t halves_discard(struct queue_machine *m, const struct content_range *range);

/* Removes the open half messages of a deleted vhost: one of this name with an ID below `below`. */
void halves_forget(struct queue_machine *m, struct slice vhost, uint64_t below);
/* After an outage, gives each half message that has had its last status check the full time to be answered. */
void halves_restart_last_checks(struct queue_machine *m);

/* Counts the status check with this number, unless a later one has replaced it. */
void halves_note_delivered(struct queue_machine *m, uint64_t number);

void halves_due(struct queue_machine *m, struct effects *effects);
uint64_t halves_time(const struct halves *all); /* UINT64_MAX: nothing waits */

/* half_checkpoint.c */
bool halves_empty(const struct halves *all); /* there has never been one, so a manifest omits them */
struct checkpoint;
void halves_encode(struct queue_machine *m, struct checkpoint *c);
void halves_restore(struct queue_machine *m, struct reader *r);
uint64_t halves_digest(const struct halves *all, struct fiber *f); /* whatever the heap's order */
bool halves_check(const struct queue_machine *m, struct err *err);

/* For half_checkpoint.c */
struct half_names {
    struct slice key;
    struct slice exchange, routing_key;
    struct slice check_queue, dead_letter_exchange; /* data NULL: none */
};
struct half {
    struct pending_message *message; /* the message: what a commit sends on */
    uint64_t serial;
    uint64_t since_ms, due_ms; /* when it came; the next question, or the end of the last one's time */
    uint64_t asked_ms; /* when the last check was sent; 0: unknown. Not in checkpoints: only a leader reads it. */
    uint64_t check_after_ms;
    uint64_t likeness; /* a hash of exchange, key and body: the same message again is no other one */
    uint64_t undelivered_check; /* the number of the latest check until a consumer receives it, or 0 */
    uint32_t asked, checks;     /* `asked` does not include that one */
    size_t place;            /* in the heap */
    struct half_names names; /* owned, in one block with this */
};
struct half *half_make(const struct half_names *names); /* copies them */
void half_insert(struct halves *all, struct half *h);

/* A key is counted user, counted vhost, ID. */
void half_key_put(struct buf *b, struct slice user, struct slice vhost, struct slice id);
void half_key_read(struct slice key, struct slice *user, struct slice *vhost, struct slice *id);

#endif
