/* The model of a migration: where each message is due, what the services saw, and which way the link sent it.
 *
 * It shares no code with the link. A place is a lasting queue, or an inbox, which is the temporary queue of one connection.
 * Each function reports its findings with run_fail(). */
#ifndef WARREN_TESTS_SIM_LINKS_MIGRATION_JOURNAL_H
#define WARREN_TESTS_SIM_LINKS_MIGRATION_JOURNAL_H

#include "tests/sim/links/migration/workload.h"
#include "tests/sim/links/run.h"

/* A message, beside its struct tracked. */
struct sending {
    struct tracked *tracked;
    unsigned site;
    unsigned connection; /* The order counts within one connection of the sender. */
    int queue, key;      /* as in struct service_plan */
    int inbox;           /* that a request's reply goes to; or NONE */
    struct sending *request; /* that it replies to; or NULL */
    bool is_probe, has_reply;
    bool awaits_tenant; /* It is for the queue of a later stage, and has not arrived yet. */
    struct copy {
        bool is_due, is_owed; /* It may arrive in this queue; it must if it is confirmed. */
        bool is_acked;
        unsigned site, crossings; /* where the link has sent it last, and how often it has changed that */
        unsigned displaced;       /* of those crossings, the ones after a newer message had joined its queue */
        uint64_t crossed_ms;
    } copies[QUEUES_MAX];
};

struct inbox {
    int key; /* of its binding; NONE: It is for replies. */
    bool is_open;
    uint64_t opened_ms;
};

struct journal {
    struct run *run;
    const struct workload_plan *plan;
    struct sending **sendings; /* by ID - 1 */
    size_t sending_capacity;
    struct inbox *inboxes;
    size_t inbox_count, inbox_capacity;
    struct times changes[QUEUES_MAX]; /* A reader of the queue has come or gone. */
    uint64_t sent_ms[QUEUES_MAX][BROKERS]; /* of the last message for the queue */
    struct times link_connects;       /* The link has opened a connection to RabbitMQ. */
    uint64_t load_ms;                 /* when the link had settled; 0: not yet */
    uint64_t progress;                /* first acknowledgements and replies, without those of probes */
    unsigned confirmed, crossings, duplicates, replies;
    const struct sending *subject, *other; /* of the finding; may be NULL */
};

void journal_close(struct journal *j);

/* Records a new message. `route` gives all members from `site` to `is_probe`. */
struct sending *journal_send(struct journal *j, unsigned service, size_t size, const struct sending *route);
/* Returns the number of a new inbox. */
int journal_open_inbox(struct journal *j, int key);
void journal_note_change(struct journal *j, unsigned queue, uint64_t at_ms);
void journal_receive(struct journal *j, struct sending *m, unsigned queue, bool redelivered);
void journal_receive_in_inbox(struct journal *j, struct sending *m, int inbox);
void journal_ack(struct journal *j, struct sending *m, unsigned queue);
/* The link has published the message to this queue of `site`. */
void journal_cross(struct journal *j, struct sending *m, unsigned queue, unsigned site);

/* Returns true if nothing has failed lately, or since `from_ms`. */
bool journal_is_calm(const struct journal *j, uint64_t from_ms);
/* Returns a confirmed message that no reader of one of its queues has acknowledged, or NULL. */
const struct sending *journal_first_missing(const struct journal *j);
/* Returns a confirmed request whose requester is still connected and has no reply, or NULL. */
const struct sending *journal_first_unanswered(const struct journal *j);
/* Returns a confirmed message that has `awaits_tenant`, or NULL. */
const struct sending *journal_first_awaited(const struct journal *j);
/* Checks the order, the duplicates and the crossings of a finished run. */
void journal_judge(struct journal *j);
void journal_print(const struct sending *m, FILE *out);

#endif
