/* Ports, as the rooms above use them: a leader's dead letters leave by ports of their own, effects arrive at ports, and
 * changes of the topology that no client asks for are questions, too. Clients come in by connections.h.
 *
 * Thread: the shard's. Lifetime: ports_open() .. ports_close(), within the broker's. */
#ifndef WARREN_NODE_PORT_PORT_H
#define WARREN_NODE_PORT_PORT_H

#include "node/queue/machine/command.h"
#include "node/queue/mail/post.h"

struct port;

/* --- ports.c: the room's life and turn --- */
void ports_open(struct broker *b);
void ports_close(struct broker *b); /* after the groups' leader sides */
void ports_tick(struct broker *b);  /* now and then: questions without an answer, consumers without a queue */
void ports_flush(struct broker *b); /* posts what was written */
bool ports_have_work(const struct broker *b);
uint64_t ports_deadline_ms(const struct broker *b);       /* when ports_flush() is wanted next */
void broker_take_epoch(struct broker *b, uint32_t epoch); /* a later one: connections of the one before close */
void ports_read_again(struct broker *b);                  /* all stream readers repeat their requests */
void ports_leader_changed(struct broker *b, uint32_t group, bool known); /* all ports to the group say hello */
void ports_group_recreated(struct broker *b, uint32_t group);            /* recreated.c */
void ports_topology_left(struct broker *b); /* another meta leader, or another copy: what is fresh must be asked anew */
void ports_topology_changed(struct broker *b, bool deletes); /* queues or exchanges may be gone */

/* --- reach.c --- */
void reach_led_anew(struct broker *b, uint32_t group); /* by somebody who has not been asked yet */

/* --- a port --- */

enum { PORT_SILENCE_MS = 1000 };

/* One of its commands was applied, or refused for good. */
typedef void (*port_confirmed_cb)(void *arg, uint32_t group, uint64_t tag, bool ok);

struct port *broker_port(struct broker *b, uint64_t id); /* of a channel; NULL: it is gone */
/* Posts a chunk to the leader of `group`, with the index of the newest policy that this shard knows. Borrows `blob`. */
void broker_post_chunk(struct broker *b, uint32_t group, uint64_t port, struct blob *blob);
/* The port by which a group of this shard talks to another group. Its id is the same whoever leads. */
struct port *port_open_for_group(struct broker *b, uint32_t source, uint32_t group, port_confirmed_cb confirmed,
                                 void *arg);
void port_free(struct port *p);
bool port_is_synced(const struct port *p); /* the group has said what it already has */
/* Now and then: who has waited for the group for PORT_SILENCE_MS, and as long as a slow line needs for what is under
 * way, and heard nothing, says hello again. */
void port_look_at_silence(struct port *p);
uint64_t port_applied(const struct port *p);
bool port_was_refused(const struct port *p, uint64_t number); /* by the group, as far as it is remembered */
/* The writer to append one command to, with a number of the caller's, above all before. Then port_tag(), if it is to
 * be confirmed, and port_written(), which posts a chunk that got big. */
struct chunk_writer *port_write_numbered(struct port *p, uint64_t number);
void port_tag(struct port *p, uint64_t tag);
void port_written(struct port *p);

void port_effect(struct port *p, const struct effect *e);
void port_welcomed(struct port *p);

/* --- question.c: changes that nobody waits for; proposed again until they are answered --- */
void question_housekeeping(struct broker *b, const struct topology_command *command);
/* `finished` is called once: it is carried out and applied on every reachable node, or the node stops. */
void question_housekeeping_then(struct broker *b, const struct topology_command *command, void (*finished)(void *arg),
                                void *arg);
/* This shard's copy of the topology is as new as the meta leader's was when the era began. */
bool broker_topology_is_fresh(struct broker *b);
void broker_topology_refresh(struct broker *b); /* asks, once at a time; whoever waits looks again */
/* broker_topology_confirmed() becomes true once this shard has every change that was answered before the ticket was
 * taken. Call it until then: it asks the meta group when that is necessary. */
uint64_t broker_topology_ticket(const struct broker *b);
bool broker_topology_confirmed(struct broker *b, uint64_t ticket);

/* --- queue_settings.c: what the machine of a queue is told of its arguments and policies --- */
/* Fills the command that gives a queue its current settings, which borrow from `t` and `record`. Returns false if the
 * queue's arguments do not parse. */
bool queue_record_configure(const struct topology *t, const struct queue_record *record, struct command_configure *c);
/* Fills `settings` with their origin. Returns false if the queue has no dead-letter exchange. */
bool queue_record_dead_letter_settings(const struct topology *t, const struct queue_record *record,
                                       struct queue_settings *settings);

/* --- readers.c --- */
void readers_mail(struct broker *b, struct mail *m); /* a reply for a reader of this shard; moves */

/* --- owners.c --- */
void owners_mail(struct broker *b, struct mail *m); /* MAIL_OWNER, MAIL_OWNER_IS; moves */

/* --- census.c --- */
void census_turn(struct broker *b);
void census_heard(struct broker *b, struct mail *m, bool from_sibling);
void census_node_up(struct broker *b);
void census_node_down(struct broker *b, uint8_t node);

#endif
