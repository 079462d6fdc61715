/* The table of paths, constant; any thread. Sources: RabbitMQ's HTTP API; what is Warren's own is below /api/cluster and
 * /api/this-node. */
#ifndef WARREN_NODE_HTTP_ROUTE_TABLE_H
#define WARREN_NODE_HTTP_ROUTE_TABLE_H

#include "node/http/api/guards.h"
#include "node/http/request/request.h"

enum { ROUTE_AUDIT_FIELDS_MAX = 5 };

/* The audit entry of a request other than GET that succeeded. Changes of registry items, queues, exchanges and bindings
 * need none here: they are audited where they are made. */
struct route_audit {
    const char *events[HTTP_METHODS];           /* NULL: no entry */
    const char *fields[ROUTE_AUDIT_FIELDS_MAX]; /* names for the path's captures, then members of the body */
};

/* A pattern's {} matches one segment of a path and captures it. */
struct route_entry {
    const char *pattern;
    enum http_tag tag;
    enum http_tag changed_by; /* methods other than GET, when they need more */
    enum http_tag or_read_by; /* another tag that is enough for GET */
    bool carries_messages;    /* Its body may exceed management.http.max_body_size by a message of the maximum size. */
    bool carries_definitions; /* An administrator's body may exceed that by DEFINITIONS_BODY_ALLOWANCE. */
    bool figures;             /* GET shows nothing but figures: refused where they are switched off */
    bool reads_replicas;      /* GET shows statistics from this node's replicas, so it waits for the read barrier */
    bool binary_body;         /* The body is not JSON; the handler reads its bytes. */
    bool servers_only;        /* A witness refuses it, as it does the methods of uses_queues. */
    uint8_t uses_queues;      /* bits of the methods that are refused while the site refuses clients */
    uint8_t dry_runs;         /* bits of the methods that change nothing if the request is a dry run */
    request_handler *handlers[HTTP_METHODS];
    request_guard *guard; /* NULL: the tag is enough, or the handler checks permissions itself */
    struct route_audit audit;
};

extern const struct route_entry route_table[];
extern const size_t route_count;

#endif
