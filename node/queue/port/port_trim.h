/* Gives back the memory that ports keep for reuse. Thread: the broker's shard. */
#ifndef WARREN_NODE_PORT_PORT_TRIM_H
#define WARREN_NODE_PORT_PORT_TRIM_H

struct broker;
struct broker_connection;

/* Frees the idle write buffers, each of which is as large as the largest message that its port has carried. */
void ports_trim(struct broker *b);
/* The same for the ports of one connection. */
void ports_trim_connection(struct broker_connection *c);

#endif
