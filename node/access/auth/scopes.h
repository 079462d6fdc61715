/* What the scopes of an OAuth 2 token allow. Pure; any thread.
 *
 * A grant is the text that a connection keeps of its token: the scopes that count, without their prefix, sorted and
 * separated by spaces, as in "read:%2F/orders.* tag:monitoring". Claims are already substituted, and percent-encoded so
 * that they match only themselves. The only variable left is {vhost}. Links store a grant with their owner, so the
 * functions accept any text. */
#ifndef WARREN_NODE_AUTH_SCOPES_H
#define WARREN_NODE_AUTH_SCOPES_H

#include <jansson.h>

#include "config/oauth2.h"
#include "node/access/auth/auth.h"

enum { SCOPES_MAX = 2048, SCOPES_GRANT_BYTES_MAX = 256 << 10 };

/* A scope for a permission. The patterns borrow from the grant. */
struct scope {
    enum auth_permission permission;
    struct slice vhost, name;
    struct slice routing_key; /* Its data is NULL if the scope has none. */
};

/* Appends the grant of a token with these claims (scopes_claims.c). Each scope that does not count becomes a member of
 * the object `ignored`, with the reason as its value. Returns false if the grant would exceed a bound. */
bool scopes_of_claims(const struct oauth2_settings *settings, const json_t *claims, struct buf *grant, json_t *ignored);

/* Parses one scope of a grant. Returns false if it is not one for a permission. */
bool scope_parse(struct slice text, struct scope *scope);

/* Removes the next scope for a permission from *grant. Returns false at the end. */
bool scopes_next(struct slice *grant, struct scope *scope);

/* Appends the grant's tags, separated by spaces. */
void scopes_tags(struct slice grant, struct buf *tags);

/* Returns true if any scope for a permission matches the vhost. */
bool scopes_allow_vhost(struct slice grant, struct slice vhost);

/* Returns true if the grant has the permission on a queue or exchange. The default exchange is called amq.default. */
bool scopes_allow(struct slice grant, enum auth_permission permission, struct slice vhost, struct slice name);

/* The same for a routing key of a topic exchange. As in RabbitMQ, a scope without a routing key allows none. */
bool scopes_allow_topic(struct slice grant, enum auth_permission permission, struct slice vhost, struct slice exchange,
                        struct slice routing_key);

/* Appends the owner of a shovel or federation link that a token's user sets: "USER (token: GRANT)". The link outlives
 * the token, and no backend could be asked about the user later. */
void scopes_put_owner(struct buf *owner, struct slice user, struct slice grant);

/* Splits such an owner. Returns false if it is a plain user name. */
bool scopes_split_owner(struct slice owner, struct slice *user, struct slice *grant);

#endif
