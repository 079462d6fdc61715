/* Answers health checks while the node waits for an ID and has no management API yet. `/health/live` gets status 200,
 * and every other request gets 503 with the reason for the wait.
 *
 * Thread: the loop's. Lifetime: waiting_http_open() .. waiting_http_close(). */
#ifndef WARREN_NODE_START_WAITING_HTTP_H
#define WARREN_NODE_START_WAITING_HTTP_H

#include "base/err.h"

struct tls_context;
struct uv_loop_s;
struct waiting_http;

/* `tls` may be NULL. `reason` is borrowed, and its text may change between requests. */
int waiting_http_open(struct waiting_http **http, struct uv_loop_s *loop, const char *address, struct tls_context *tls,
                      const char *reason, struct err *err);
/* Accepts NULL. */
void waiting_http_close(struct waiting_http *http);

#endif
