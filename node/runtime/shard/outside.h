/* Carries questions from the shards to the external auth backends (outside_provider.h), and their replies back.
 *
 * Lifetime: outside_open() before the node .. outside_close() when its shards have stopped, before node_close(). */
#ifndef WARREN_NODE_SHARD_OUTSIDE_H
#define WARREN_NODE_SHARD_OUTSIDE_H

#include "config/config.h"
#include "node/runtime/shard/shard.h"

struct node;
struct outside;
struct outside_answers;

/* Fills the chain of backends in the session's settings, and opens the providers that it uses. */
int outside_open(struct outside **out, const struct config *c, struct node_settings *settings, struct err *err);
void outside_close(struct outside *o); /* NULL is fine */

/* --- a shard's share --- */
struct outside_answers *outside_answers_create(void);
void outside_answers_destroy(struct outside_answers *a);
void outside_answers_end(struct outside_answers *a); /* its thread is about to end: nothing wakes it any more */
void outside_ask(struct shard *s, uint64_t id, struct slice question); /* then broker_outside_answered() */
void outside_take(struct shard *s);                                    /* in its turn */

#endif
