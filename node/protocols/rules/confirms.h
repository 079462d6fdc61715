/* The outstanding publishes of one publisher, their outcomes and their timeouts.
 *
 * Each publish gets a tag, counted from 1, and is complete when every Raft group that received it has replied.
 *
 * Thread: the session's. Lifetime: confirms_init() .. confirms_close(). */
#ifndef WARREN_NODE_RULES_CONFIRMS_H
#define WARREN_NODE_RULES_CONFIRMS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    CONFIRMS_PUBLISHES_MAX = 65536, /* outstanding publishes, beyond which the client's input waits */
    CONFIRMS_BYTES_MAX = 64 << 20,  /* the same for their bodies */
    CONFIRMS_CHECKS = 8,            /* checks for overdue publishes in each publish_timeout_ms */
};

enum confirm_outcome {
    CONFIRM_STORED,    /* Every target has the message on a majority of its replicas. */
    CONFIRM_REFUSED,   /* At least one target refused the message. The others may have it. */
    CONFIRM_TIMED_OUT, /* The outcome is unknown: the message may still arrive. */
};

/* A completed publish, to be reported to the client. */
struct confirm {
    uint64_t tag;
    uint16_t exchange; /* As given to confirms_add(). */
    uint8_t outcome;   /* enum confirm_outcome */
    bool in_order;     /* Every lower tag has been reported, so a cumulative acknowledgement may cover this one. */
};

struct outstanding_publish;

struct confirms {
    struct outstanding_publish *ring; /* Indexed by tag. */
    size_t capacity;                  /* A power of two, or 0. */
    uint64_t first, next;             /* The oldest tag that is not yet reported; the next tag to be given. */
    uint64_t base;                    /* The last tag before confirms_enable(). */
    uint64_t last_failed;             /* The highest tag whose outcome was not CONFIRM_STORED; 0: none. */
    uint64_t bytes;
    bool enabled;
    uint64_t *early; /* Tags that completed before an older one. */
    size_t early_count, early_reported, early_capacity;
};

/* Begins with reports disabled: outcomes are tracked, but confirms_next() returns none. */
void confirms_init(struct confirms *c);

/* Forgets all publishes and frees the memory. The struct is then as after confirms_init(). */
void confirms_close(struct confirms *c);

/* Reports the outcomes of all publishes from now on. A second call changes nothing. */
void confirms_enable(struct confirms *c);

/* Returns true while no further publish may be added. */
static inline bool confirms_full(const struct confirms *c)
{
    return c->next - c->first >= CONFIRMS_PUBLISHES_MAX || c->bytes >= CONFIRMS_BYTES_MAX;
}

/* Returns the number of tags from the oldest outstanding one to the newest; 0 if nothing is outstanding. */
static inline uint64_t confirms_outstanding(const struct confirms *c)
{
    return c->next - c->first;
}

/* Adds a publish and returns its tag. `definite` means that the client takes a negative confirm as a statement of the
 * outcome, so the publish is never reported as CONFIRM_TIMED_OUT. */
uint64_t confirms_add(struct confirms *c, uint64_t now_ms, uint32_t bytes, uint16_t exchange, bool definite);

/* Sets how many groups will reply for `tag`. Call it once for each tag; replies may precede it. Returns true if the
 * publish is now complete. */
bool confirms_expect(struct confirms *c, uint64_t tag, unsigned groups);

/* Takes the next tag for something other than a message. It is outstanding until `groups` have replied, and times out like a
 * `definite` publish, but confirms_next() skips it. */
void confirms_add_barrier(struct confirms *c, uint64_t now_ms, unsigned groups);

/* Takes one group's reply. Replies for tags that are not outstanding are ignored. Returns true if the publish is now
 * complete. */
bool confirms_reply(struct confirms *c, uint64_t tag, bool stored);

/* Takes the next completed publish: first those in order, then those that overtook an older one. Returns false if there
 * is none. */
bool confirms_next(struct confirms *c, struct confirm *confirm);

/* Returns true if a publish has been waiting for `timeout_ms` or longer. */
bool confirms_overdue(const struct confirms *c, uint64_t now_ms, uint64_t timeout_ms);

/* Completes the overdue publishes as CONFIRM_TIMED_OUT. Returns false if that cannot be reported for one of them,
 * because reports are disabled or it is `definite`; the connection must then be closed. */
bool confirms_expire(struct confirms *c, uint64_t now_ms, uint64_t timeout_ms);

#endif
