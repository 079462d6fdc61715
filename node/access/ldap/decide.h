/* Answers one question by binding and searching, and tries the next server if one fails. It blocks. */
#ifndef WARREN_NODE_LDAP_DECIDE_H
#define WARREN_NODE_LDAP_DECIDE_H

#include <stdatomic.h>

#include "node/access/auth/ldap_question.h"
#include "node/access/ldap/connection.h"

/* Shared by all threads. */
struct directory_servers {
    atomic_size_t preferred; /* It stays the same until it fails. */
    atomic_bool stopping;    /* No further server is tried. */
};

struct directory_decision {
    bool allowed;
    bool unavailable;  /* No server answered. */
    bool undecided;    /* An error of the server stands in the way of a decision. Implied by `unavailable`. */
    bool inconclusive; /* The server works, but the query cannot be decided. An earlier grant ends. */
    bool bad_password; /* A bind as the user was refused. */
    bool has_error;    /* `error` has a reason for the log, and the decision must not be cached. */
    struct err error;
    struct buf login; /* A struct auth_ldap_login, if a login is allowed. The caller closes it. */
};

/* Fills `decision`, which must be zeroed. The connection stays open for the next call. */
void directory_decide(struct directory_connection *c, struct directory_servers *servers,
                      const struct auth_ldap_question *q, struct directory_decision *decision);

#endif
