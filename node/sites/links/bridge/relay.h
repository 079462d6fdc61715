/* The messages that a link has taken from its source and not yet acknowledged there.
 *
 *     source --deliver--> relay_hold()    relay_send() --publish--> destination
 *     source <---ack----- relay_settle()  relay_confirmed() <--confirm--+
 *
 * The relay keeps a copy of each message until the destination confirms it, and never returns one to the source: a
 * return would count towards the source's delivery limit, and later messages would overtake it. After a refusal the
 * relay waits for the outstanding confirms, backs off, and publishes again from the oldest refused message on, with one
 * message in flight at first. Messages are acknowledged in the order of their delivery.
 *
 * A destination rejects an unacceptable message by closing the channel, which names no message and cuts off earlier
 * confirms. So the first message of each shape (held_message.h) waits until all earlier ones are confirmed, and after a
 * close the unconfirmed messages are sent singly until one fails alone. That one is set aside (undeliverable.h), as
 * is a message that the destination returns because it has no route.
 *
 * Pure. Thread: its owner's. Lifetime: relay_init() .. relay_close(). */
#ifndef WARREN_NODE_LINKS_BRIDGE_RELAY_H
#define WARREN_NODE_LINKS_BRIDGE_RELAY_H

#include "node/sites/links/bridge/undeliverable.h"

enum {
    RELAY_BYTES_MAX = 32 << 20, /* of held messages; from here on the link stops reading from its source */
    RELAY_BACKOFF_MIN_MS = 10,  /* after a refusal; doubles while the destination takes nothing */
    RELAY_BACKOFF_MAX_MS = 1000,
    RELAY_CALM_MS = 2000, /* without a refusal, until an unordered destination gets more than one message at a time */
    /* After so long, a message that an unordered destination keeps refusing is set aside if it is unusually large. */
    RELAY_TOO_LARGE_MS = 10000,
    RELAY_LOOKAHEAD_MAX = 32, /* held messages, from which on relay_wants_lookahead() is false */
    /* Without progress while confirms are outstanding, until the link reconnects. It doubles with each such reconnect. */
    RELAY_STALL_MS = 60000,
    RELAY_SHAPE_BITS = 4096,
};

enum relay_ack_mode {
    RELAY_ON_CONFIRM, /* The source is acknowledged after the destination's confirm, so nothing is lost. */
    RELAY_ON_PUBLISH, /* It is acknowledged after the publish. A failure of the destination loses what is in flight. */
    RELAY_NO_ACK,     /* It is never acknowledged. A failure of either end loses what is in flight. */
};

struct relay_entry;

/* The memory that the relays of a node divide. Half of it is divided equally, so blocked links cannot take it all. */
struct relay_budget {
    uint64_t bytes_max; /* 0: There is no budget. */
    uint64_t relays, bytes;
    struct block_store *store; /* for large messages; it may be NULL */
};

struct relay {
    uint8_t mode; /* enum relay_ack_mode */
    /* After a refusal, the destination refuses all messages until it gets confirm.select again
     * (node/queue/machine/link_port.h). An unordered one may accept them. */
    bool ordered;
    bool checks_size;     /* Like an ordered destination, it says if a message exceeds max-length-bytes. */
    bool hides_sequences; /* The destination would drop a message whose producer sequence is out of order. */

    /* A ring of the deliveries `first` .. `next` - 1. None before `send_at` waits to be sent, unless `halted`. */
    struct relay_entry *entries;
    size_t capacity;
    uint64_t first, next, send_at;
    uint64_t held, held_bytes; /* messages that the destination has not confirmed */
    struct relay_budget *budget; /* NULL: none */
    uint64_t charged, share;     /* bytes, as of the last relay_charge() */

    /* A ring of the publishes `flight_first` .. `flight_next` - 1 of the destination's channel. Each item is the
     * message's place in `entries`, or 0 once the publish is answered. */
    uint64_t *flight;
    size_t flight_capacity;
    uint64_t flight_first, flight_next;
    uint64_t in_flight, in_flight_max;

    bool halted;         /* A publish was refused. Nothing is sent until `resume_ms`. */
    uint32_t backoff_ms; /* 0 unless the destination has accepted nothing since its last refusal */
    uint64_t refused_ms, resume_ms;
    uint64_t refusing_since_ms;

    uint64_t shapes[RELAY_SHAPE_BITS / 64]; /* a bit for each shape that was published on this channel */
    uint64_t singly_until;                  /* Entries before this place are sent one at a time. */
    uint64_t largest_accepted;              /* body, in bytes */
    uint64_t returned_until;                /* The returns of all publishes before this number have arrived. */
    bool lacks_route;                       /* The last message that the destination has confirmed had no route. */
    struct undeliverable undeliverable;

    uint64_t progress_ms, transmitted; /* at the last sign of progress */
    uint64_t checked_ms;               /* the last relay_check_stall() */
    uint64_t stall_ms;                 /* the limit for the messages in flight */
    uint8_t stalls;                    /* since the last confirm */
    uint64_t timed, timed_ms;          /* a publish whose confirm is being timed (0: none), and when it was sent */
    uint64_t round_trip_ms;            /* the shortest time to a confirm, plus 1; 0: none was measured */

    /* How many more forwarded messages may be acknowledged; UINT64_MAX: all. See shovel/progress.h. */
    uint64_t ack_allowance;
    uint64_t forwarded, settled, refused;    /* since relay_init() */
    uint64_t accepted, accepted_bytes, acks; /* the same; `acks` counts every delivery that was acknowledged */
};

void relay_init(struct relay *r, enum relay_ack_mode mode, uint64_t now_ms);
void relay_close(struct relay *r);
/* Charges the held messages to `budget`, which must outlive the relay, and sets how many bytes make it full. */
void relay_charge(struct relay *r, struct relay_budget *budget);

/* --- The source --- */

/* Takes over `message`, which stays until the destination has confirmed it, or without confirms until it is sent. */
void relay_hold(struct relay *r, struct delivery delivery, struct held_message *message);
/* Records a delivery that is not forwarded. It is acknowledged together with the earlier ones. */
void relay_dropped(struct relay *r, struct delivery delivery);
/* Acknowledges the deliveries that are done. Call it at the end of a turn. */
void relay_settle(struct relay *r, struct client *source, uint16_t channel);
/* Acknowledges an undeliverable message that a retry has delivered. */
void relay_settle_retried(struct relay *r, struct client *source, uint16_t channel, uint64_t delivery_tag);
/* Lets the source park the undeliverable messages that are due, and those beyond the bound. The source must be able to. */
void relay_park(struct relay *r, struct client *source, uint16_t channel, const struct client_uri *dest, uint64_t now_ms);
/* Returns the number of forwarded messages that relay_settle() would acknowledge if `ack_allowance` let it. */
uint64_t relay_settleable(const struct relay *r);
/* Returns the `next_offset` of the oldest unacknowledged delivery; 0: there is none. */
uint64_t relay_next_offset(const struct relay *r);
/* The source's connection has ended, so it will deliver the held messages again. With `keep_probe`, the oldest message
 * stays as a probe if the destination has failed to take it: the link then consumes again only when the destination has
 * accepted the probe, at the cost of one duplicate. */
void relay_forget_source(struct relay *r, bool keep_probe);
bool relay_has_probe(const struct relay *r);

/* --- The destination --- */

/* Publishes held messages, as far as the destination's connection and its refusals allow. */
void relay_send(struct relay *r, struct client *dest, uint16_t channel, uint64_t now_ms);
/* Records basic.ack (`ok`) or basic.nack of the destination. */
void relay_confirmed(struct relay *r, uint64_t number, bool multiple, bool ok, uint64_t now_ms);
/* Records a basic.return, so that the message's confirm sets it aside. Returns false if no publish in flight fits. */
bool relay_returned(struct relay *r, const struct client_event *e);
/* The destination has answered that it will not take the publish `number`, whatever it does with the others. */
void relay_unacceptable(struct relay *r, uint64_t number, struct slice reason, uint64_t now_ms);
/* The destination's channel has ended. Unconfirmed messages are sent again on the next one. */
void relay_forget_dest(struct relay *r);
/* The destination has failed with messages in flight. The next attempt begins as after a refusal. */
void relay_failed(struct relay *r);

enum relay_rejection {
    RELAY_CHANNEL_CLOSED,
    RELAY_CONNECTION_CLOSED,
    RELAY_INTERNAL_ERROR, /* The connection was closed, but perhaps not because of a message. */
};
/* The destination has rejected one of the messages in flight. Call relay_forget_dest() afterwards. */
void relay_rejected(struct relay *r, enum relay_rejection how, const char *reason, uint64_t now_ms);
/* Returns true if the messages in flight have made no progress for `stall_ms`. Bytes that reach the destination count. */
bool relay_check_stall(struct relay *r, const struct client *dest, uint64_t now_ms);

/* --- State --- */

uint64_t relay_pending(const struct relay *r); /* unacknowledged deliveries, without the undeliverable ones */
bool relay_is_full(const struct relay *r);
bool relay_holds_files(const struct relay *r); /* for its held or its undeliverable messages */
bool relay_is_refused(const struct relay *r);
/* Returns true if the oldest message may be too large for the destination, and the relay needs later messages to compare
 * it with, even if they exceed the prefetch count. */
bool relay_wants_lookahead(const struct relay *r, uint64_t now_ms);
/* When relay_send() or relay_check_stall() has to be called; UINT64_MAX: never. */
uint64_t relay_deadline_ms(const struct relay *r);

#endif
