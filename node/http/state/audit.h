/* Reports what a request has changed to the audit trail and the event exchange (node/access/audit/event.h).
 *
 * Queues, exchanges and bindings are not reported here: node/queue/port/events.h does that for every protocol.
 * Thread: the request's. */
#ifndef WARREN_NODE_HTTP_STATE_AUDIT_H
#define WARREN_NODE_HTTP_STATE_AUDIT_H

#include "node/access/audit/event.h"
#include "node/http/request/request.h"

struct item_name;

/* Returns the request's user and source address. The slices live as long as the request. */
struct audit_actor request_actor(struct request *r);

/* Returns a new audited event with the request's actor. Pass it to audit_report(). */
struct audit_event *audit_begin(struct request *r, const char *name);

/* Adds a field with a JSON value, in which passwords of URIs are hidden. Does nothing if `value` is NULL. */
void audit_put_json(struct audit_event *e, const char *key, const json_t *value);

/* Reports the event and frees it. */
void audit_report(struct request *r, struct audit_event *e);

/* Reports the change of a registry item from `before` to `after`. Either is NULL if the item does not exist then.
 * `unconfirmed` says that the change was proposed and no reply came. Password hashes are never reported. */
void audit_item_change(struct request *r, struct item_name name, const json_t *before, const json_t *after,
                       bool unconfirmed);

#endif
