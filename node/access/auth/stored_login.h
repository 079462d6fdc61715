/* What any node needs to ask the HTTP auth backend or the LDAP directory about a client that has left. It is stored with
 * an MQTT will (docs/internals/formats/mqtt.md), and has no password. Pure; any thread. Decoded slices borrow. */
#ifndef WARREN_NODE_AUTH_STORED_LOGIN_H
#define WARREN_NODE_AUTH_STORED_LOGIN_H

#include "base/buf.h"

/* Which backends can be asked. The values are stored. */
enum { LOGIN_HTTP_PERMISSIONS = 1, LOGIN_LDAP_PERMISSIONS = 2, LOGIN_LDAP_USER = 4 };

struct stored_login {
    uint8_t checks;
    uint8_t allows_all, needs_client_id;         /* As in struct auth_ldap_login. */
    struct slice tags, address;                  /* For HTTP. */
    struct slice given_name, ldap_name, user_dn; /* For LDAP. */
};

/* Appends the login. */
void stored_login_put(struct buf *out, const struct stored_login *login);
/* Returns false if `bytes` is empty or malformed. */
bool stored_login_read(struct slice bytes, struct stored_login *login);

struct stored_login_publish {
    struct slice user, client_id, vhost, exchange, routing_key;
    bool is_topic_exchange, http_checks_topics;
};

enum { STORED_LOGIN_REQUESTS_MAX = 7 };

/* Appends, each with its size, the requests that the backends must allow for the publish. They equal those of the
 * client's connection, and so share its cached replies. */
void stored_login_list_requests(const struct stored_login *login, const struct stored_login_publish *publish,
                                struct buf *out);

#endif
