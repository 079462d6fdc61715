/* Messages that the destination will not take, set aside so that later messages can pass.
 *
 * Each stays unacknowledged at the source, so it returns to its queue when the link stops. From time to time the link
 * tries them again, one at a time and on a channel of their own, because the cause may have been removed. A source that
 * can park messages is told to park those that keep failing. At any other source, the link waits when it has too many.
 *
 * Pure. Thread: its bridge's. Lifetime: a zeroed struct .. undeliverable_close(). */
#ifndef WARREN_NODE_LINKS_BRIDGE_UNDELIVERABLE_H
#define WARREN_NODE_LINKS_BRIDGE_UNDELIVERABLE_H

#include "node/sites/links/bridge/held_message.h"

enum {
    UNDELIVERABLE_MAX = 65536,          /* From here on the link parks the oldest, or stops reading from its source. */
    UNDELIVERABLE_BYTES_MAX = 16 << 20, /* the same for the size of their copies */
    UNDELIVERABLE_PARK_MS = 10000,      /* of retries, until a message is parked */
    UNDELIVERABLE_RETRY_MIN_MS = 1000,  /* between two rounds of retries; doubles with each round */
    UNDELIVERABLE_RETRY_MAX_MS = 60000,
    UNDELIVERABLE_REASON_SIZE = 400,
};

/* Where a message stands at the source. */
struct delivery {
    uint64_t tag;
    uint64_t next_offset; /* its offset in a stream, plus one; 0: it has none */
    bool was_counted;     /* The source has counted an earlier return of the message, so it may have a delivery limit. */
};

enum undeliverable_cause {
    UNDELIVERABLE_REJECTED,
    UNDELIVERABLE_UNROUTABLE,
    UNDELIVERABLE_FATAL, /* It makes the destination close the connection, so it is retried only while the link is idle. */
};

struct undeliverable_item;

struct undeliverable {
    struct undeliverable_item *first, *last; /* in the order of delivery */
    bool retrying;                           /* A round of retries is running. */
    struct undeliverable_item *tried;        /* the last item that this round is done with; NULL: none */
    uint64_t count, bytes;
    uint64_t total;       /* ever added */
    bool in_flight;       /* The item after `tried` is published. */
    bool returned;        /* It came back as unroutable. */
    uint64_t parked;      /* ever */
    uint64_t round_ms;    /* when this round began */
    uint64_t backoff_ms, retry_ms;
    char reason[UNDELIVERABLE_REASON_SIZE]; /* of the newest item */
};

/* Forgets all messages, because the source's connection has ended. Keeps `total`, `parked` and `reason`. */
void undeliverable_close(struct undeliverable *u);

/* The same, but the oldest message whose returns the source counts stays as a probe, with the delivery tag 0. The link
 * must not consume while it has a probe, because each consumer timeout would bring the original nearer to its limit. */
void undeliverable_keep_probe(struct undeliverable *u);
bool undeliverable_has_probe(const struct undeliverable *u);

/* Sets a message aside and takes it over. `message` is NULL if there is nothing to retry. */
void undeliverable_add(struct undeliverable *u, struct delivery delivery, struct held_message *message,
                       enum undeliverable_cause cause, const char *reason, uint64_t now_ms);

/* Returns when the oldest message is due to be parked, or UINT64_MAX if it cannot be: there is none, it is being retried,
 * or it comes from a stream, which keeps it anyway. */
uint64_t undeliverable_park_ms(const struct undeliverable *u);
/* Tells the source to park the oldest message, and forgets it. undeliverable_park_ms() must allow that. */
void undeliverable_park(struct undeliverable *u, struct client *source, uint16_t channel, const struct client_uri *dest);

/* Publishes the next message if a retry is due. For `hide_sequences`, see held_message_hide_sequence(). `is_idle`
 * says that the link has nothing else in flight. */
void undeliverable_retry(struct undeliverable *u, struct client *dest, uint16_t channel, bool hide_sequences,
                         bool is_idle, uint64_t now_ms);
/* Returns true while a message with the cause UNDELIVERABLE_FATAL is being retried. */
bool undeliverable_expects_close(const struct undeliverable *u);
/* Takes an event of the retry channel. Returns true if a message is delivered; the caller then acknowledges `*tag`.
 * A probe has nothing to acknowledge. */
bool undeliverable_event(struct undeliverable *u, const struct client_event *e, uint64_t *tag);
/* The destination's connection has ended. */
void undeliverable_forget_dest(struct undeliverable *u);

/* Returns true if some of its copies are in temporary files. */
bool undeliverable_holds_files(const struct undeliverable *u);
/* The lowest `next_offset` of the messages; 0: none has one. */
uint64_t undeliverable_next_offset(const struct undeliverable *u);
/* When undeliverable_retry() has to be called; UINT64_MAX: never. */
uint64_t undeliverable_deadline_ms(const struct undeliverable *u);

#endif
