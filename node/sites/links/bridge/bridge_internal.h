/* Shared by bridge.c (connections and states) and the other bridge_*.c files. */
#ifndef WARREN_NODE_LINKS_BRIDGE_BRIDGE_INTERNAL_H
#define WARREN_NODE_LINKS_BRIDGE_BRIDGE_INTERNAL_H

#include "node/formats/amqp/link_extension.h"
#include "node/sites/links/bridge/bridge.h"

/* Returns NULL if the link's memory has no bound. */
static inline struct block_store *bridge_store(const struct bridge *l)
{
    return l->relay.budget ? l->relay.budget->store : NULL;
}

/* --- bridge_messages.c --- */

/* Each returns true if it has handled the event, which the link's type then does not see. */
bool bridge_source_event(struct bridge *l, const struct client_event *e);
bool bridge_dest_event(struct bridge *l, const struct client_event *e);
/* The parts of a turn that move messages. */
void bridge_steer_source(struct bridge *l);
void bridge_steer_dest(struct bridge *l);
/* Returns when bridge_steer_source() has a message to park; UINT64_MAX: never. */
uint64_t bridge_park_deadline_ms(const struct bridge *l);
/* The source's connection has ended, and the held messages return to its queue. */
void bridge_forget_source(struct bridge *l);

/* --- bridge_restart.c --- */

/* Continues a graceful restart. Returns true while the failed link must keep its connections. Call it in each turn. */
bool bridge_restart_waits(struct bridge *l);

/* --- bridge_store.c --- */

/* Returns true if the source must not be read, because there is neither memory nor disk space for its message. */
bool bridge_awaits_store(const struct bridge *l);
/* Returns true, and fails the link, if the blocks of the delivery in hand have been unreadable. */
bool bridge_has_lost_delivery(struct bridge *l);
/* Fails the link if it has to give up its blocks. Call it in each turn. */
void bridge_check_store(struct bridge *l);
/* Returns false, and postpones the start, if the message that stopped the link would still not fit. */
bool bridge_may_start(struct bridge *l);
uint64_t bridge_store_deadline_ms(const struct bridge *l); /* UINT64_MAX: never */

/* --- bridge_backlog.c --- */

/* Whether the link does not read its source because the destination takes nothing. No look is answered meanwhile. */
bool bridge_is_backed_up(const struct bridge *l);
/* Asks the source for its backlog if that is due. */
void bridge_look(struct bridge *l);
/* Takes an event of BRIDGE_LOOK_CHANNEL. */
void bridge_look_event(struct bridge *l, const struct client_event *e);
uint64_t bridge_look_deadline_ms(const struct bridge *l); /* UINT64_MAX: never */

#endif
