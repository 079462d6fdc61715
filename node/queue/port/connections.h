/* The broker as clients meet it: connections, what a session asks of them (node/queue/client/backend.h), who may log in,
 * and changes of the topology that others than clients ask for.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_PORT_CONNECTIONS_H
#define WARREN_NODE_PORT_CONNECTIONS_H

#include "node/access/auth/auth.h"
#include "node/queue/client/session.h"

struct broker;
struct broker_connection;

struct broker_connection *broker_connection_open(struct broker *b);
/* A hidden connection for one HTTP request. All of them share a token, so they must not declare exclusive queues. */
struct broker_connection *broker_connection_open_local(struct broker *b);
void broker_connection_hide(struct broker_connection *c); /* a conversation of this process: its login is not counted */
/* What a connection's publishes are exempt from, because they only pass on messages that a client has published. */
enum publish_exemption {
    EXEMPT_FROM_SEQUENCES = 1,
    EXEMPT_FROM_KEYS = 2,
    EXEMPT_FROM_KEYS_ON_RETURN = 4, /* if the message has crossed several federation links, and may have been here */
    EXEMPT_FROM_DROP_HEAD = 8,      /* A full queue refuses a link's confirmed publish, which the link then repeats. */
    EXEMPT_FROM_READDRESSING =
        16, /* A message that is packed with its origin is unpacked (node/formats/message/origin.h). */
    EXEMPT_NOT_FROM_USER_ID = 32, /* A link's messages come from a broker that its owner may control. */
};
void broker_connection_exempt(struct broker_connection *c, unsigned exemptions);
const struct backend *broker_connection_backend(struct broker_connection *c);
void broker_connection_attach(struct broker_connection *c, struct session *session, void (*touched)(void *arg),
                              void *arg);                  /* touched: the session got an event */
void broker_connection_close(struct broker_connection *c); /* channels were closed by the session */
bool broker_connection_congested(const struct broker_connection *c);
/* The disk has room for so much that all clients of this node have under way; 0: for whatever they may have. */
void broker_bound_unanswered(struct broker *b, uint64_t bytes);
/* The session's output is below its high water mark, and was not or broker_connection_behind(): receipts may go. */
void broker_connection_drained(struct broker_connection *c);
bool broker_connection_behind(const struct broker_connection *c); /* deliveries in hand were not receipted */
/* Returns true while a closed channel has acknowledgements or stored offsets that have not been applied. */
bool broker_has_closing_settlements(const struct broker *b);

/* --- what others ask: the management port --- */
struct broker_changed {
    uint16_t reply_code; /* 0: done */
    bool created;
    const char *text; /* why not; borrowed for the call */
};
/* A change of the topology that no channel asks for, neither a queue's declare nor delete. `done` is called once:
 * when it is applied on every reachable node, refused, or had no answer in time (541). */
void broker_change(struct broker *b, const struct topology_command *command,
                   void (*done)(void *arg, const struct broker_changed *changed), void *arg);
struct auth *broker_auth(struct broker *b);
/* An HTTP server's word, good for so long; and that the asker with this id may go on. */
void broker_outside_learn(struct broker *b, const uint8_t key[AUTH_OUTSIDE_KEY_SIZE], enum auth_word word,
                          struct slice tags, uint64_t keep_ms);
void broker_outside_answered(struct broker *b, uint64_t id);
enum auth_word broker_outside_find(const struct broker *b, struct slice question, struct slice *tags);
/* Returns site_refuses_clients() for this node's present incarnation. */
const char *broker_refuses_clients(const struct broker *b);
/* A node that leads groups and leaves this shard's ports without answers; 0: none. */
uint8_t broker_cut_off_from(const struct broker *b);
/* The port by which a channel talks to a group: what the group's consumers are known by. 0: none. */
uint64_t broker_channel_port(const struct broker_connection *c, uint16_t channel, uint32_t group);
uint64_t broker_login_count(const struct broker *b, bool succeeded); /* attempts by password */
uint64_t broker_refusals(const struct broker *b, uint16_t code); /* clients of the stream protocol that were told it */
struct login_sources *broker_login_sources(struct broker *b);    /* the same, by where they came from */

/* Frees the idle write buffers of the shard's ports. Each is as large as the largest message that its port has carried. */
void ports_trim(struct broker *b);
/* The same for the ports of one connection. */
void ports_trim_connection(struct broker_connection *c);

#endif
