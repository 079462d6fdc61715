/* Answers a request for a binding that already exists from this shard's topology, without the meta group.
 *
 * Applications repeat their bindings whenever they connect, which many do during a failover. Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_REBIND_H
#define WARREN_NODE_QUEUE_PORT_REBIND_H

#include <stdbool.h>

struct backend_channel;
struct broker;
struct topology_command;

/* Returns true if `command` is such a request. The channel then gets its reply in rebind_flush(). Returns false if only
 * the meta group can answer. Borrows `command`. */
bool rebind_accept(struct broker *b, struct backend_channel *c, const struct topology_command *command);

/* Notes that this shard has applied `command`, or with NULL, that its topology was replaced as a whole. */
void rebind_note_change(struct broker *b, const struct topology_command *command);

/* Sends the replies. */
void rebind_flush(struct broker *b);

#endif
