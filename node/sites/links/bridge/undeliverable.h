/* Messages that the destination will not take, set aside so that later messages can pass.
 *
 * Each stays unacknowledged at the source, so it returns to its queue when the link stops. From time to time the link
 * tries them again, one at a time and on a channel of their own, because the cause may have been removed.
 *
 * Pure. Thread: its bridge's. Lifetime: a zeroed struct .. undeliverable_close(). */
#ifndef WARREN_NODE_LINKS_BRIDGE_UNDELIVERABLE_H
#define WARREN_NODE_LINKS_BRIDGE_UNDELIVERABLE_H

#include "node/sites/links/bridge/held_message.h"

enum {
    UNDELIVERABLE_MAX = 65536,          /* From here on the link stops reading from its source. */
    UNDELIVERABLE_BYTES_MAX = 16 << 20, /* of copies. A message without one is tried again only after a restart. */
    UNDELIVERABLE_RETRY_MIN_MS = 1000,  /* between two rounds of retries; doubles with each round */
    UNDELIVERABLE_RETRY_MAX_MS = 60000,
    UNDELIVERABLE_REASON_SIZE = 400,
};

/* Where a message stands at the source. */
struct delivery {
    uint64_t tag;
    uint64_t next_offset; /* its offset in a stream, plus one; 0: it has none */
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
    uint64_t round_bytes; /* published in this round */
    uint64_t backoff_ms, retry_ms;
    char reason[UNDELIVERABLE_REASON_SIZE]; /* of the newest item */
};

/* Forgets all messages, because the source's connection has ended. Keeps `total`. */
void undeliverable_close(struct undeliverable *u);

/* Sets a message aside and takes it over. `message` is NULL if there is nothing to retry. */
void undeliverable_add(struct undeliverable *u, struct delivery delivery, struct held_message *message,
                       const char *reason, uint64_t now_ms);
/* The same for a message that is not sent again: it makes the destination close the connection, or memory is short. */
void undeliverable_ban(struct undeliverable *u, struct delivery delivery, struct held_message *message,
                       const char *reason, uint64_t now_ms);

/* Publishes the next message if a retry is due. For `hide_sequences`, see held_message_hide_sequence(). */
void undeliverable_retry(struct undeliverable *u, struct client *dest, uint16_t channel, bool hide_sequences,
                         uint64_t now_ms);
/* Takes an event of the retry channel. Returns true if a message is delivered; the caller then acknowledges `*tag`. */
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
