/* One connection to an LDAP server. All calls block, and belong to one thread, except directory_connection_watch().
 *
 * libldap's own timeouts do not cover a TLS handshake or half a reply. So another thread watches the deadline of each
 * operation, and shuts the socket down when it passes. */
#ifndef WARREN_NODE_LDAP_CONNECTION_H
#define WARREN_NODE_LDAP_CONNECTION_H

#include <pthread.h>

#include "node/access/auth/ldap_query.h"
#include "node/access/ldap/settings.h"

enum { DIRECTORY_RESULTS_SIZE_MAX = 4 << 20 /* bytes of one search's results; more are an error */ };

struct directory_connection {
    const struct directory_settings *settings;
    struct ldap *handle;                      /* NULL: closed. */
    size_t server;                            /* An index into settings->servers. */
    const struct directory_account *bound_as; /* NULL: a user, or nobody. */
    bool failed;                              /* The server is unusable. Cleared by directory_connect(). */
    bool server_error; /* An operation has failed through no fault of the request. The caller clears it. */
    uint64_t used_ms;

    pthread_mutex_t lock; /* For the rest. */
    int fd;               /* -1: none. */
    uint64_t deadline_ms; /* 0: no operation is running. */
    bool timed_out;
};

/* Returns the time of the monotonic clock. */
uint64_t directory_now_ms(void);

/* Initialises libldap and checks the TLS files. Call it before any thread connects. */
int directory_check_tls(const struct directory_settings *settings, struct err *err);

void directory_connection_init(struct directory_connection *c, const struct directory_settings *settings);
void directory_connection_close(struct directory_connection *c);

/* From any thread: ends the running operation if its deadline is not after `now_ms`. */
void directory_connection_watch(struct directory_connection *c, uint64_t now_ms);

/* Connects, with TLS if configured. On failure it sets `failed` and fills `err`. */
void directory_connect(struct directory_connection *c, size_t server, struct err *err);

/* Returns true if the connection had timed out. */
bool directory_disconnect(struct directory_connection *c);

/* Returns AUTH_LDAP_FALSE if the server refuses the credentials, and AUTH_LDAP_ERROR with `err` for other failures. */
enum auth_ldap_verdict directory_bind(struct directory_connection *c, struct slice dn, struct slice password,
                                      struct err *err);

/* Replaces `dn` with that of the entry which the connection is bound as (RFC 4532). Returns false if the server does not
 * say; `failed` and `err` are set as by the other operations. */
bool directory_who_am_i(struct directory_connection *c, struct buf *dn, struct err *err);

/* The two functions of struct auth_ldap_directory. `connection` is a struct directory_connection. */
enum auth_ldap_verdict directory_search(void *connection, const struct auth_ldap_search *search, struct buf *results,
                                        struct err *err);
bool directory_same_dn(struct slice a, struct slice b);

#endif
