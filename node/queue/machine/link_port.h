/* Ports of shovels and federation links (docs/operate/links.md), from feature level 6 on.
 *
 * A link only carries messages, so a queue treats its port differently from an application's:
 *
 * - A message that the link returns has not failed. It keeps its delivery count, and no consumer timeout applies.
 * - A new consumer of a link replaces the one from the link's previous connection. The broker may not have noticed yet
 *   that this connection is dead, and newer messages would overtake those that it holds.
 * - After one refused publish, an ordered port's later publishes are refused too, until the link resumes. A queue has
 *   therefore always taken a gapless prefix of what the link sent, as in docs/internals/forwarding.md.
 *
 * Pure; part of the replicated state. */
#ifndef WARREN_NODE_QUEUE_LINK_PORT_H
#define WARREN_NODE_QUEUE_LINK_PORT_H

#include "node/queue/machine/command.h"

struct effects;
struct machine_port;
struct queue;
struct queue_machine;

struct link_port {
    uint64_t id;   /* The same for all connections of one link; 0: the port is not a link's. */
    bool ordered;  /* The link publishes with confirms. */
    bool refusing; /* A publish was refused since the last COMMAND_LINK. */
};

/* Appends COMMAND_LINK, which marks the port as a link's and ends its refusals. `id` is not 0. */
void command_link_encode(struct chunk_writer *w, uint64_t id, bool ordered);
/* Applies COMMAND_LINK. Ignores a payload that does not decode. */
void link_port_apply(struct queue_machine *m, struct machine_port *port, const struct command *command);

/* Cancels the consumers that other ports of `port`'s link have on `q`, and returns the messages that they hold of `q`.
 * Call it after `port` has attached its own consumer, or an auto-delete queue would be deleted. */
void link_port_take_over(struct queue_machine *m, const struct machine_port *port, struct queue *q,
                         struct effects *effects);

/* For manifests and digests. link_port_decode() fails `r` if the bytes are damaged. */
void link_port_encode(const struct link_port *link, struct buf *b);
void link_port_decode(struct link_port *link, struct reader *r);

#endif
