/* A request over HTTP, and its answer.
 *
 * Thread:   a connection's own (libmicrohttpd's), from the first byte of the head to the last of the answer.
 * Lifetime: the server makes one for each request and frees it when the answer is sent. */
#ifndef WARREN_NODE_HTTP_REQUEST_REQUEST_H
#define WARREN_NODE_HTTP_REQUEST_REQUEST_H

#include <jansson.h>

#include "base/buf.h"
#include "base/memory_claim.h"
#include "node/http/request/service.h"
#include "node/http/request/stream.h"
#include "node/http/request/view.h"
#include "node/protocols/rules/access.h"

enum {
    HTTP_CAPTURES_MAX = 8,             /* {names} in a pattern */
    HTTP_QUERY_MAX = 16,               /* options that one request is asked for */
    HTTP_STRANGER_BODY_MAX = 64 << 10, /* bytes of a body before its sender is known; the rest is not kept */
};

/* What a path needs of its caller. An administrator has them all, and each includes TAG_MANAGEMENT. */
enum http_tag { TAG_NONE, TAG_MANAGEMENT, TAG_POLICYMAKER, TAG_MONITORING, TAG_ADMINISTRATOR };

enum http_method { HTTP_GET, HTTP_PUT, HTTP_POST, HTTP_DELETE, HTTP_METHODS };

struct caller {
    char *user;                      /* owned */
    struct buf link_owner;           /* see caller_link_owner() */
    struct access_identity identity; /* from the login; zeroed for the node's own requests */
    uint32_t tags;         /* bits 1 << enum http_tag */
    json_t *vhosts;        /* those that it may enter, as members of an object; NULL: not looked at yet */
};

struct request {
    struct http *http;
    struct MHD_Connection *connection;
    enum http_method method;
    const struct route_entry *entry; /* that the path fits; NULL: none, or not looked for yet */
    const char *pattern;             /* its */
    struct caller caller;
    enum http_tag wanted; /* what its path and method need of the caller */
    enum { LOGIN_NOT_TRIED, LOGIN_REFUSED, LOGIN_DONE } login;
    uint32_t refused_after_ms;                /* how long the no to its login waits */
    struct slice captures[HTTP_CAPTURES_MAX]; /* the path's {names}, decoded, in the order of the pattern */
    struct query {
        const char *name;
        char *value; /* owned */
    } query[HTTP_QUERY_MAX];
    unsigned query_count;
    char *path;       /* owned; the captures lie in it; NULL: not looked at yet, or not ours */
    struct buf bytes; /* the body as it came */
    json_t *body;     /* an object; an empty one when there was no body */
    struct view view;
    char address[48]; /* of the client, once request_actor() has looked it up */
    bool looked_at; /* routes_look() was called */
    uint64_t body_allowance; /* bytes that the body may have beyond management.http.max_body_size */
    enum { PERMIT_NONE, PERMIT_HELD, PERMIT_REFUSED } permit; /* see budget.h */
    struct memory_claim permit_claim;
    json_t *silent_nodes; /* Its members name the connected nodes that have not sent their part of a list. NULL: none. */
    bool too_large;
    bool is_dry_run;   /* It came below /api/dry-run: its change is checked, but not made. */
    bool is_counted;   /* in http.unanswered_changes */
    bool is_answering; /* It counts in http.unanswered_requests. */
    bool undecided;    /* an auth backend could not decide something that the answer depends on */
    bool trusted;      /* it is the node's own: nobody asks for rights */
    bool local;        /* it came by the socket of this machine */
    bool metrics_only; /* it came on the port that knows nothing but metrics */
};

/* An answer under construction; the server sends and frees it. */
struct answer {
    unsigned status;
    const char *content_type;
    const char *allow; /* 405 and OPTIONS: the methods */
    bool challenge;    /* 401: say how to log in */
    bool page;         /* a file of the page: it may load nothing from elsewhere */
    bool
        has_timeline; /* a health check: it names the site's timeline, so that a load balancer can tell two primaries apart */
    uint32_t timeline;
    char *location;    /* owned */
    struct buf body;
    struct stream_source stream; /* .self not NULL: instead of the body */
};

typedef void request_handler(struct request *r, struct answer *a); /* fills the answer */

/* --- answer.c --- */
void answer_json(struct answer *a, json_t *value); /* moves the value */
void answer_error(struct answer *a, unsigned status, const char *error, const char *reason);
void answer_bad(struct answer *a, const char *format, ...) __attribute__((format(printf, 2, 3)));
void answer_not_found(struct answer *a);
void answer_empty(struct answer *a, unsigned status);
void answer_done(struct answer *a, bool created); /* 201 or 204 */

/* --- request.c --- */
/* What follows the question mark; `name` must be a constant. NULL: not given. */
const char *request_query(struct request *r, const char *name);
bool request_flag(struct request *r, const char *name); /* ?name=true */
/* For a condition that protects against a deletion: every value turns it on, except false, False and 0. */
bool request_condition(struct request *r, const char *name);
/* All values of an option that may come several times, with commas between. */
void request_query_all(struct request *r, const char *name, char *text, size_t size);

const char *request_header(const struct request *r, const char *name); /* NULL: not given */
struct slice http_unescape(char *text, size_t size);                   /* %XX, in place */
void request_free(struct request *r);

/* --- fields.c: members of a request's body --- */
/* The members that are missing, as RabbitMQ lists them: answers 400 and false. `names` ends with NULL. */
bool body_requires(const struct request *r, const char *const *names, struct answer *a);
/* false or true, or the words; else 400 and false. */
bool body_bool(const struct request *r, const char *name, bool otherwise, bool *out, struct answer *a);
/* Reads a required integer from `min` to `max`. Otherwise answers 400 and returns false. */
bool body_number(const struct request *r, const char *name, uint64_t min, uint64_t max, uint64_t *out,
                 struct answer *a);
/* The table in "arguments", appended. */
bool body_table(const struct request *r, const char *name, struct buf *table, struct answer *a);
struct slice body_text(const struct request *r, const char *name, const char *otherwise);
/* Longer texts do not fit AMQP's short strings. */
bool name_fits(struct slice name, struct answer *a);

#endif
