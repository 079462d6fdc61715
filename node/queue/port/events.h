/* Turns what clients ask of the broker into events (node/access/audit/event.h), and publishes events to the event exchange.
 *
 * Every protocol reaches the broker through node/queue/client/backend.h. Events are made behind that interface, so no
 * session can forget one. Events that only the event exchange would get are not made while that exchange is absent.
 *
 * Thread: the shard's. All arguments are borrowed. */
#ifndef WARREN_NODE_PORT_EVENTS_H
#define WARREN_NODE_PORT_EVENTS_H

#include "node/access/audit/event.h"
#include "node/queue/client/backend.h"

struct broker;
struct broker_connection;
struct question;

enum { EVENTS_UNAPPLIED_MAX = 4 << 20 /* bytes of events on their way to one Raft group; later events are dropped */ };

struct event_settings {
    void (*report)(void *arg, const struct audit_event *e); /* gets every event of this shard; NULL: none are made */
    void *arg;
    const char *vhost;      /* of the event exchange; outlives the broker */
    bool declares_exchange; /* declare the event exchange, once, as soon as its vhost exists */
};

/* --- for the shard --- */

/* Starts reporting events. Copies the settings. */
void broker_events_start(struct broker *b, const struct event_settings *settings);

/* Publishes an event to the event exchange, if that exists. Nobody waits for a confirm. `node` is this node's name, and
 * `at_ms` the time since 1970. */
void broker_events_publish(struct broker *b, const struct audit_event *e, const char *node, uint64_t at_ms);

/* Returns the command that declares (or deletes) the event exchange. It borrows `vhost`. The topology refuses it
 * below LEVEL_OLDEST_PEER. */
struct topology_command events_exchange_command(const char *vhost, bool declares);

/* Names the actor of a connection that this process opened to itself, and that therefore has no peer. Copies it. */
void broker_connection_set_actor(struct broker_connection *c, const struct audit_actor *actor);

/* --- for node/queue/port --- */

/* What a reply must say for its request's event to be reported. */
enum event_needs { EVENT_NEEDS_SUCCESS, EVENT_NEEDS_CREATED, EVENT_NEEDS_QUEUE };

struct port_events {
    struct event_settings settings;
    struct port **ports; /* by Raft group; NULL until the first event is published */
    bool dropping;       /* the last event was dropped, and the log says so */
    struct event_backlog *backlog; /* NULL unless the selectors of an event need further turns */
};

/* Frees what `struct port_events` owns. The ports are freed with all others. */
void events_close(struct broker *b);

/* Continues to route the events of the backlog. Call it in each turn. */
void events_turn(struct broker *b);

/* Says whether the event exchange exists. */
bool events_are_published(const struct broker *b);

/* Declares the event exchange if the settings ask for it. Call after every topology update. */
void events_topology_changed(struct broker *b);
void events_close_old_ports(struct broker *b); /* after the node has taken a new epoch */

/* Reports a login attempt. */
void events_login(struct broker_connection *c, struct slice user, bool succeeded);

/* Reports that a client has opened a vhost, or that its connection has ended. */
void events_connection(struct broker_connection *c, bool opened);

/* Reports that a channel was opened, or that it was closed together with its consumers. */
void events_channel(struct backend_channel *c, bool opened);

/* Reports the exclusive queues of a connection as deleted. Call before they are deleted. */
void events_owner_gone(struct broker_connection *c);

/* Reports that a consumer was cancelled, by its client or by the broker. */
void events_consumer_gone(struct backend_channel *c, uint32_t consumer);

/* These three prepare the event of a request, while its client and its object still exist. */
void events_expect_change(struct question *q, const struct topology_command *command);
void events_expect_purge(struct question *q, uint64_t queue);
void events_expect_consumer(struct question *q, const struct command_attach *attach);

/* Reports the prepared event, if there is one and the request succeeded. `reply` is NULL if none will come: the request
 * may still take effect, so an audited event is reported as unconfirmed. */
void events_replied(struct question *q, const struct backend_reply *reply);

#endif
