/* Collects the statistics that the nodes report for some objects, in little memory and within the HTTP budget.
 *
 * A row is an array of two strings that name an object, and its statistics. The rows of one object are summed when it
 * is looked up. Thread: the request's. */
#ifndef WARREN_NODE_HTTP_STATS_STAT_TABLE_H
#define WARREN_NODE_HTTP_STATS_STAT_TABLE_H

#include "node/http/request/request.h"
#include "node/http/request/sink.h"

/* Selects the objects whose statistics or clients a request needs. A member without data selects all. */
struct stat_scope {
    struct slice kind, vhost, name;
    struct slice ids; /* Decimal numbers with blanks between, by which an index finds the object's clients (client_walk.h). */
};

/* What a node is asked for. `request` is NULL if another node or the sampler asks. */
struct stat_query {
    struct http *http;
    struct request *request;
    const struct view *view;
    struct stat_scope scope;
};

/* Passes this node's rows to `sink`. */
typedef void stat_source(const struct stat_query *query, struct sink sink);

/* Returns whether a member of a scope selects `value`. */
bool stat_scope_selects(struct slice member, struct slice value);
/* Passes the rows of this node and of all that reply to `question` to `sink`. A node of 1.2.0 ignores the scope
 * of a question about clients, so the sink has to select as well. */
void stat_rows_each(struct request *r, stat_source *here, const char *question, struct stat_scope scope,
                    struct sink sink);
/* The same without this node. */
void stat_rows_of_peers(struct request *r, const char *question, struct stat_scope scope, struct sink sink);
/* Replies to such a question. `lines` are those after its view. */
void stat_rows_reply(struct http *h, stat_source *here, const struct view *v, struct slice lines, struct sink sink);
/* Passes one row to `sink`. Moves `stats`. */
void stat_row_put(struct sink sink, struct slice first, struct slice second, json_t *stats);

struct stat_table;

struct stat_table *stat_table_create(struct request *r);
void stat_table_destroy(struct stat_table *t); /* Accepts NULL. */
/* Returns a sink for rows. It waits for the request's permit when the table becomes large. */
struct sink stat_table_sink(struct stat_table *t);
/* Returns the new sum of an object's rows, or NULL if it has none or `t` is NULL. */
json_t *stat_table_get(struct stat_table *t, struct slice first, struct slice second);
/* Passes one row with that sum for each object to `sink`. */
void stat_table_each(struct stat_table *t, struct sink sink);

#endif
