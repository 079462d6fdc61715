/* An event: something that a user or the broker did.
 *
 * Every event is published to the event exchange, if that exists. An audited event is also logged and kept in the audit
 * trail. Names and fields are those of RabbitMQ's event exchange plugin wherever it has the event.
 *
 * Pure; any thread. An event owns its memory: audit_event_create() .. audit_event_destroy(). */
#ifndef WARREN_NODE_AUDIT_EVENT_H
#define WARREN_NODE_AUDIT_EVENT_H

#include "base/buf.h"

enum { AUDIT_VALUE_SIZE_MAX = 4096 /* bytes of a value in an event; a larger one is described by its size */ };

#define AUDIT_EXCHANGE "amq.rabbitmq.event"
/* RabbitMQ's name for the broker itself as an actor. */
#define AUDIT_INTERNAL_USER "rmq-internal"
#define AUDIT_PROTOCOL_HTTP "HTTP"

/* Who acts. The slices are borrowed. */
struct audit_actor {
    struct slice user;    /* empty: the broker itself */
    struct slice address; /* the client's IP address; empty: it has none */
    const char *protocol; /* a constant; NULL: none */
};

struct audit_event {
    const char *name; /* a constant, and the routing key: "queue.deleted" */
    bool audited;
    bool unconfirmed;         /* it was requested, but its result is not known: it is audited, and not published */
    struct audit_actor actor; /* the slices belong to the event */
    struct buf fields;        /* an AMQP field table that describes the object; add to it with node/formats/message/table.h */
};

/* Returns a new event without fields. Copies the actor; NULL stands for the broker itself. */
struct audit_event *audit_event_create(const char *name, const struct audit_actor *actor, bool audited);

/* Returns a new copy of `e`. */
struct audit_event *audit_event_copy(const struct audit_event *e);

/* Frees the event. Accepts NULL. */
void audit_event_destroy(struct audit_event *e);

/* Adds a text field. */
void audit_event_put(struct audit_event *e, const char *key, struct slice text);

/* Writes the log line, `audit NAME by= source= protocol= FIELD=...`, into `line` of `size` bytes. The actor comes
 * first, so that a long name can only cut the object's fields. */
void audit_event_line(const struct audit_event *e, char *line, size_t size);

/* Appends the properties of the event's message, as in a content header frame. The message has no body. `node` is the
 * name of this node, and `at_ms` the time since 1970. */
void audit_event_properties(const struct audit_event *e, const char *node, uint64_t at_ms, struct buf *properties);

#endif
