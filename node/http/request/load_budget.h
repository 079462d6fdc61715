/* Bounds the memory of the stored messages that requests are loading and copying. A request holds its part only while it
 * waits for the cluster, and never while it waits for its client. Any thread. */
#ifndef WARREN_NODE_HTTP_REQUEST_LOAD_BUDGET_H
#define WARREN_NODE_HTTP_REQUEST_LOAD_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

struct http_budget;
struct load_budget;

/* A get can wait for an election, which must not hold up browsing. */
enum load_kind { LOAD_GET, LOAD_SCAN, LOAD_KINDS };

/* Returns a budget for a node with this memory watermark. */
struct load_budget *load_budget_create(uint64_t watermark);
void load_budget_destroy(struct load_budget *b);
/* In budget.c: returns one of the budgets that `b` owns. */
struct load_budget *http_budget_loads(const struct http_budget *b, enum load_kind kind);

/* Waits for its turn, and returns false if that takes too long. The last reservation may exceed the budget. */
bool load_budget_reserve(struct load_budget *b, uint64_t bytes);
void load_budget_release(struct load_budget *b, uint64_t bytes);

#endif
