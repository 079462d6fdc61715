/* The model: what applications published and received, and the judgement of it.
 *
 * It knows the scenario, what the applications saw, and when something disturbed the run. It shares no code with the
 * broker or its links, and never looks into them. */
#ifndef WARREN_TESTS_SIM_LINKS_MODEL_H
#define WARREN_TESTS_SIM_LINKS_MODEL_H

#include "base/buf.h"
#include "tests/sim/links/scenario.h"

enum { FINDING_SIZE = 400 };

struct receipt {
    struct receipt *next; /* of the same message, in the order of arrival */
    unsigned place;
    uint64_t at_ms, number; /* `number` rises with each receipt of the run */
    bool redelivered;
};

struct tracked {
    uint32_t id;
    unsigned source;
    size_t size;
    uint64_t sent_ms, confirmed_ms; /* confirmed at 0: never */
    bool is_owed;                   /* it must arrive if it is confirmed; a probe need not */
    bool was_source_deleted;        /* after it was sent */
    bool was_link_deleted[EDGES_MAX];
    struct receipt *receipts;
};

struct times {
    uint64_t *ms;
    size_t count, capacity;
};

struct model {
    const struct scenario *scenario;
    struct tracked **messages; /* by ID - 1 */
    size_t message_count, message_capacity;
    uint64_t receipt_count;
    uint64_t arrival_count;              /* first receipts in a place, of messages that are owed */
    struct times disturbances;           /* a fault was in force, or a connection ended */
    struct times disconnects[SITES_MAX]; /* a connection to this site ended */
    uint64_t reconnected_ms[PLACES_MAX]; /* when its consumer first had to subscribe again; 0: never */
    bool had_two_links[EDGES_MAX];       /* Its upstream was replaced, so two consumers may have shared its queue. */
    bool was_misrouted[EDGES_MAX];       /* Its messages were undeliverable, so later ones may overtake them. */
    bool had_faults;                     /* other than pauses and edits */
    char finding[FINDING_SIZE];
    const struct tracked *subject, *other; /* of the finding; may be NULL */
};

void model_close(struct model *m);

struct tracked *model_publish(struct model *m, unsigned source, size_t size, uint64_t now_ms);
void model_receive(struct model *m, struct tracked *message, unsigned place, bool redelivered, uint64_t now_ms);
/* Whether a delivery from `place` may have this exchange and routing key, as far as dest-preserve promises them. */
bool model_allows_address(const struct model *m, const struct tracked *message, unsigned place, struct slice exchange,
                          struct slice key);
void model_note(struct times *times, uint64_t now_ms);
size_t model_count_between(const struct times *times, uint64_t from_ms, uint64_t until_ms);

/* The source's messages without a confirm may find no route, because an operator removes it for a while. */
void model_forgive_unconfirmed(struct model *m, unsigned source);
/* The messages that were published to `place` may be deleted: with that queue or stream if `edge` is NONE, and otherwise
 * only with the queue of that link. */
void model_note_deletion(struct model *m, unsigned place, int edge);

/* Whether the edges from a source have to be set up by a link before they keep a message, as for an exchange. */
bool model_needs_probe(const struct model *m, unsigned source);
/* Whether the message has reached every consumer that it should reach. Nothing is excused. */
bool model_has_arrived(const struct model *m, const struct tracked *message);
/* The first message that is owed and has not arrived, without an excuse; NULL: there is none. */
const struct tracked *model_first_missing(const struct model *m);

struct model_tally {
    unsigned confirmed, excused, duplicates;
};
/* Judges a run whose queues are empty. Returns false and sets `finding` if the product broke a promise. */
bool model_judge(struct model *m, struct model_tally *tally);
void model_print_message(const struct model *m, const struct tracked *message, FILE *out);

#endif
