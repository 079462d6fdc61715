/* The conditions of a search. Pure; any thread. */
#ifndef WARREN_NODE_INSPECT_FILTER_H
#define WARREN_NODE_INSPECT_FILTER_H

#include "node/queue/machine/command.h"

/* It borrows its slices. One whose data is NULL matches every message. */
struct message_filter {
    struct slice message_id, correlation_id, routing_key;
    struct slice headers; /* a field table */
    struct slice text;    /* somewhere in the body */
};

/* Returns whether the message meets all conditions. */
bool message_filter_matches(const struct message_filter *filter, const struct content *message);

#endif
