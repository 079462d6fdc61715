/* Filters the items of a long list on their way to a sink. Thread: the request's. */
#ifndef WARREN_NODE_HTTP_API_SELECTION_H
#define WARREN_NODE_HTTP_API_SELECTION_H

#include "node/http/request/request.h"
#include "node/http/request/sink.h"

struct selection {
    const char *object, *member; /* These and `text` are the arguments of listing_keep(). */
    struct slice text;
    struct request *owner; /* If it is set, a caller without the monitoring tag gets only its own items. */
    struct sink next;
};

/* Returns a sink that passes the selected items on. It borrows the selection. */
struct sink selection_sink(struct selection *s);

#endif
