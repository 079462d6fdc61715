/* Lets a port reserve memory before COMMAND_GET delivers a large message (node/queue/port/delivery_budget.h). */
#ifndef WARREN_NODE_QUEUE_MACHINE_GET_LIMIT_H
#define WARREN_NODE_QUEUE_MACHINE_GET_LIMIT_H

/* With this flag, a larger message stays ready, and the reply is REPLY_EMPTY with its size as the first count. */
enum { GET_IF_SMALL = 4, GET_SMALL_BYTES = 128 << 10 };

#endif
