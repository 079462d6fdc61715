/* A list that is a member of one object and may be long, such as the consumers of a queue. It is held and sent like a
 * listing. Thread: the request's. */
#ifndef WARREN_NODE_HTTP_REQUEST_NESTED_LIST_H
#define WARREN_NODE_HTTP_REQUEST_NESTED_LIST_H

#include "node/http/request/request.h"
#include "node/http/request/sink.h"

enum { NESTED_LISTS_MAX = 4 /* in one object */ };

/* Set the first two members, and zero the last. Every list must be passed to nested_lists_answer(). */
struct nested_list {
    struct request *request;
    const char *member; /* a constant that needs no escapes in JSON */
    struct rows *rows;
};

/* Adds an item, and takes it over. Items are sent by their key, then by arrival. A long list waits for the budget. */
void nested_list_add(struct nested_list *l, struct slice key, json_t *item);
/* Returns a sink that adds every item. */
struct sink nested_list_sink(struct nested_list *l);
/* Answers with the ?columns of the borrowed object and of its lists, and frees the lists. */
void nested_lists_answer(struct request *r, json_t *object, struct nested_list *lists, size_t count, struct answer *a);

#endif
