/* A queue's arguments as plain values. Pure. What they mean: RabbitMQ's documentation of optional arguments. */
#ifndef WARREN_ROUTER_QUEUE_ARGUMENTS_H
#define WARREN_ROUTER_QUEUE_ARGUMENTS_H

#include "router/queue_settings.h"
#include "router/topology.h"

extern const char *const queue_pause_names[]; /* by the bits of enum queue_pause; the first is empty */

/* Fills `out`, which borrows from `arguments`. Returns false if the meta group refuses a value (enum setting_recheck);
 * `result`, which can be NULL, then has 406 and the reason. */
bool queue_arguments_decode(struct slice arguments, struct queue_settings *out, struct topology_result *result);

bool queue_arguments_of_log(struct slice arguments);
/* "7D": a number above 0 and one of Y M D h m s; no more than QUEUE_TIME_MS_MAX comes of it. */
bool queue_age_parse(struct slice text, int64_t *ms);

#endif
