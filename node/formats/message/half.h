/* Headers of half messages: those that wait until their transaction is over (docs/internals/decisions/0017-half-messages.md).
 * Pure; any thread; no allocation. */
#ifndef WARREN_NODE_MESSAGE_HALF_H
#define WARREN_NODE_MESSAGE_HALF_H

#include "node/formats/message/table.h"

enum {
    AMQP_HALF_ID_MAX = 255, /* bytes; an integer is its digits */
    AMQP_HALF_CHECKS_MAX = 1000
};
#define AMQP_HALF_TIME_MS_MIN 100
#define AMQP_HALF_TIME_MS_MAX INT64_C(2592000000) /* 30 days */

enum amqp_half_verb { AMQP_HALF_NONE = 0, AMQP_HALF_KEEP, AMQP_HALF_COMMIT, AMQP_HALF_ROLLBACK, AMQP_HALF_WAIT };

/* What a half message may say besides; an argument of its exchange or a policy may, too. */
struct amqp_half_terms {
    struct slice check_queue;          /* data NULL: not said; so with the others */
    struct slice dead_letter_exchange; /* it may be "" */
    int64_t check_after_ms, checks;    /* -1: not said */
};

struct amqp_half {
    uint8_t verb; /* enum amqp_half_verb */
    uint8_t id_size;
    uint8_t id[AMQP_HALF_ID_MAX];
    struct amqp_half_terms terms; /* borrows from the headers */
};

/* `headers`: a table without its length, validated. NULL: all is well; else the header that says nothing sound, or that
 * is one too many. */
const char *amqp_half_read(struct slice headers, struct amqp_half *h);

void amqp_half_terms_init(struct amqp_half_terms *t); /* nothing is said */
/* Takes one entry of a table, if it is one of the terms. NULL: all is well; else its name: the value is none. */
const char *amqp_half_term(struct amqp_half_terms *t, struct slice key, const struct amqp_value *v);
/* What `t` does not say, `others` do. */
void amqp_half_terms_fill(struct amqp_half_terms *t, const struct amqp_half_terms *others);

static inline struct slice amqp_half_id(const struct amqp_half *h)
{
    return slice_of(h->id, h->id_size);
}

#endif
