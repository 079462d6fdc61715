/* The invariants of docs/internals/invariants.md that the product does not check itself.
 *
 * Each function stops the process if its argument violates an invariant, and changes nothing. Call it on the shard's
 * thread and between turns. */
#ifndef WARREN_TESTS_SIM_INVARIANTS_INVARIANTS_H
#define WARREN_TESTS_SIM_INVARIANTS_INVARIANTS_H

struct broker;
struct group;
struct log;
struct store;

/* Checks the write-ahead log of a shard. */
void wal_check(const struct log *l);
/* Checks a replica. */
void group_check(const struct group *g);
/* Checks the store of a replica. */
void store_check(const struct store *store);
/* Checks all ports of a shard. */
void ports_check(const struct broker *b);

#endif
