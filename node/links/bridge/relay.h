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
 * Pure. Thread: its owner's. Lifetime: relay_init() .. relay_close(). */
#ifndef WARREN_NODE_LINKS_BRIDGE_RELAY_H
#define WARREN_NODE_LINKS_BRIDGE_RELAY_H

#include "node/links/bridge/held_message.h"
#include "node/links/client/client.h"

enum {
    RELAY_BYTES_MAX = 32 << 20, /* of held messages; from here on the link stops reading from its source */
    RELAY_BACKOFF_MIN_MS = 10,  /* after a refusal; doubles while the destination takes nothing */
    RELAY_BACKOFF_MAX_MS = 1000,
    RELAY_CALM_MS = 2000,   /* without a refusal, until an unordered destination gets more than one message at a time */
    RELAY_STALL_MS = 60000, /* without progress while confirms are outstanding, until the link reconnects */
};

enum relay_ack_mode {
    RELAY_ON_CONFIRM, /* The source is acknowledged after the destination's confirm, so nothing is lost. */
    RELAY_ON_PUBLISH, /* It is acknowledged after the publish. A failure of the destination loses what is in flight. */
    RELAY_NO_ACK,     /* It is never acknowledged. A failure of either end loses what is in flight. */
};

/* What a destination does with the messages that follow a refused one. */
enum relay_order {
    RELAY_UNORDERED, /* It may accept them (RabbitMQ). */
    /* It may accept them, and then drops the refused one as a duplicate if both have producer sequences (Warren below
     * feature level 5). Only one such message is in flight at a time. */
    RELAY_UNORDERED_WITH_SEQUENCES,
    RELAY_ORDERED, /* It refuses them until it gets confirm.select again (node/queue/link_port.h). */
};

struct relay_entry;

struct relay {
    uint8_t mode;  /* enum relay_ack_mode */
    uint8_t order; /* enum relay_order */

    /* A ring of the deliveries `first` .. `next` - 1. None before `send_at` waits to be sent, unless `halted`. */
    struct relay_entry *entries;
    size_t capacity;
    uint64_t first, next, send_at;
    uint64_t held, held_bytes; /* messages that the destination has not confirmed */

    /* A ring of the publishes `flight_first` .. `flight_next` - 1 of the destination's channel. Each item is the
     * message's place in `entries`, or 0 once the publish is answered. */
    uint64_t *flight;
    size_t flight_capacity;
    uint64_t flight_first, flight_next;
    uint64_t in_flight, in_flight_max;
    uint64_t sequenced; /* the unanswered publish that has a producer sequence; 0: none */

    bool halted;         /* A publish was refused. Nothing is sent until `resume_ms`. */
    uint32_t backoff_ms; /* 0 unless the destination has accepted nothing since its last refusal */
    uint64_t refused_ms, resume_ms;
    uint64_t progress_ms;

    uint64_t forwarded, settled, refused, dropped; /* since relay_init() */
};

void relay_init(struct relay *r, enum relay_ack_mode mode, uint64_t now_ms);
void relay_close(struct relay *r);

/* --- The source --- */

/* Takes over `message`, which stays until the destination has confirmed it. For RELAY_ON_CONFIRM. */
void relay_hold(struct relay *r, uint64_t delivery_tag, struct held_message *message);
/* Records a delivery that the caller has published without confirms. */
void relay_published(struct relay *r, uint64_t delivery_tag);
/* Records a delivery that is not forwarded. It is acknowledged together with the earlier ones. */
void relay_dropped(struct relay *r, uint64_t delivery_tag);
/* Acknowledges the deliveries that are done. Call it at the end of a turn. */
void relay_settle(struct relay *r, struct client *source, uint16_t channel);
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
/* The destination's channel has ended. Unconfirmed messages are sent again on the next one. */
void relay_forget_dest(struct relay *r);
/* The destination has failed with messages in flight. The next attempt begins as after a refusal. */
void relay_failed(struct relay *r);

/* --- State --- */

uint64_t relay_pending(const struct relay *r); /* deliveries that are not acknowledged yet */
bool relay_is_full(const struct relay *r);
bool relay_is_refused(const struct relay *r);
bool relay_stalled(const struct relay *r, uint64_t now_ms);
/* When relay_send() or relay_stalled() has to be called; UINT64_MAX: never. */
uint64_t relay_deadline_ms(const struct relay *r);

#endif
