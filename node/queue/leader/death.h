/* What a message carries when it was dead-lettered (x-death, x-first-death-*, x-last-death-*) or is due at last
 * (x-delay), and where it goes next. Pure. Sources: RabbitMQ's documentation of dead lettering, 3.13; its plugin
 * for delayed messages. */
#ifndef WARREN_NODE_LEADER_DEATH_H
#define WARREN_NODE_LEADER_DEATH_H

#include "node/formats/message/marks.h"
#include "node/queue/machine/command.h"
#include "node/queue/machine/effect.h"
#include "router/route_limit.h"

struct death {
    struct slice vhost;
    uint64_t random;        /* given: for exchanges that choose by chance; the same however often the letter is sent */
    struct content content; /* to publish: exchange, routing key, properties; body and bcc borrow from the original */
    bool at_least_once;     /* what its targets refuse is tried again */
    bool persistent;
    uint8_t priority;
    uint64_t ttl_ms;         /* UINT64_MAX: none */
    struct slice exchange;   /* that routes it */
    bool due;                /* an exchange kept it back; no exchange does so again */
    struct amqp_marks marks; /* of its headers; `marked`: there are any */
    bool marked;
    bool has_own_queue;    /* Its routing key names the dead-letter queue of its source (dead_letter_queue.h). */
    bool uses_cc;          /* the CC keys route too; those of BCC are in `content`, if they do */
    struct slice headers;  /* of the new properties */
    struct buf properties; /* owns */
    struct buf names;      /* owns copies of exchange and key */
    struct buf copies;     /* owns what `content` has as its blind copies */
    uint64_t recent;       /* entries of x-death since a client published it (deaths.h) */
};

/* A dead letter of the queue with these settings, which have an origin. Returns false if the content does not parse. */
bool death_compose(struct death *d, const struct queue_settings *queue, struct slice content, uint8_t reason,
                   uint64_t clock_ms);
/* A message that an exchange kept: as it was; with `due` (x-delayed-message) but for x-delay, which is negative from
 * now on. False: it does not parse. `names`: counted vhost, counted exchange; borrowed until death_close(). */
bool death_compose_kept(struct death *d, struct slice names, struct slice content, bool due, uint64_t occurrence_ms);
/* Composes any pending message but a dead letter, as its row in pending_kind.c says. Returns false if it is malformed. */
bool death_compose_pending(struct death *d, uint8_t kind, uint64_t details, struct slice names, struct slice content);
/* What comes of a half message (half.c): `reason` from PENDING_COMMITTED on, `value`: what effect.pending.details says. */
bool death_compose_half(struct death *d, struct slice names, struct slice content, uint8_t reason, uint64_t value);
/* An MQTT message (mqtt.c): `reason` from PENDING_MQTT_PUBLISHED on, `value`: what effect.pending.details says. */
bool death_compose_mqtt(struct death *d, struct slice names, struct slice content, uint8_t reason, uint64_t value);
uint64_t death_ttl(struct slice expiration); /* UINT64_MAX: none */
/* A message that an operator moves to another queue: as it was. */
bool death_compose_moved(struct death *d, struct slice content);
bool death_look_at_headers(struct death *d); /* after the content is there; false: they do not parse */
void death_close(struct death *d);
/* `progress`, `steps_left` and the result are as in route_continue(). */
bool death_route(struct topology *t, const struct death *d, struct route *route, struct route_progress *progress,
                 int64_t *steps_left);
/* The message has been in this queue since a client published it, and nobody rejected it on the way round. */
bool death_is_cycle(struct topology *t, const struct death *d, uint64_t queue);

/* Composes a forwarded message for an operator, whatever its reason. `names` has the counted vhost and exchange of its
 * record. `settings` are those of a dead letter's queue, or NULL. Returns false if the message goes on unchanged. */
bool death_compose_for_reason(struct death *d, uint8_t reason, struct slice names,
                              const struct queue_settings *settings, struct slice content, uint64_t wall_ms);

#endif
