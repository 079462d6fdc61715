/* Who calls: credentials, tags, and the vhosts that a caller sees. The request's thread. */
#ifndef WARREN_NODE_HTTP_STATE_CALLER_H
#define WARREN_NODE_HTTP_STATE_CALLER_H

#include "node/http/request/request.h"

bool caller_check(struct request *r, const char *user, const char *password);
bool caller_login(struct request *r); /* fills r->caller; false: nobody we know. Tried once */
/* Forgets a login that was made while the body was arriving, which can take any time. The next one is checked again. */
void caller_forget(struct request *r);
/* Returns true for the queue of an MQTT session, unless the caller is an administrator. */
bool caller_is_kept_from(const struct request *r, struct slice queue);
bool caller_has(const struct request *r, enum http_tag tag);
bool caller_monitors(const struct request *r); /* sees connections of others, too */
/* Whether what the request is about may be shown and done in there: the caller may enter it, or only looks and monitors.
 * Permissions do not open the vhost of `warrenctl migrate`. */
bool caller_sees(struct request *r, struct slice vhost);
/* Returns true if a listed connection or channel is the caller's, and not that of a namesake from another backend. */
bool caller_owns(const struct request *r, const json_t *item);
/* Returns the owner of the links that the caller sets; empty for the node itself. It lives as long as the request. */
struct slice caller_link_owner(struct request *r);
json_t *caller_filter(struct request *r, json_t *items); /* moves; without those of vhosts not seen */
bool vhost_answer(struct request *r, struct slice vhost, struct answer *a); /* false: answered 404 or 401 */
/* What `find` gives, of the vhost in the path, which must be there and seen. New; NULL: answered. */
json_t *find_or_answer(struct request *r, json_t *(*find)(struct request *r), struct answer *a);

#endif
