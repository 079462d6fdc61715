/* What the rules ask the LDAP backend, and what a login returns, as bytes for the cache of outside.h. Pure.
 * The structs borrow from the bytes that they were read from. */
#ifndef WARREN_NODE_AUTH_LDAP_QUESTION_H
#define WARREN_NODE_AUTH_LDAP_QUESTION_H

#include "base/buf.h"

/* The first byte of every question. */
#define AUTH_LDAP_LETTER "L"

enum auth_ldap_kind {
    AUTH_LDAP_VHOST,
    AUTH_LDAP_RESOURCE,
    AUTH_LDAP_TOPIC,
    AUTH_LDAP_LOGIN,   /* Checks a password. */
    AUTH_LDAP_ADMIT,   /* Looks up a user whom a certificate or another backend vouches for. */
    AUTH_LDAP_RECHECK, /* Asks whether the user of an open connection could still log in. */
};

struct auth_ldap_question {
    enum auth_ldap_kind kind;
    bool has_fallback; /* An internal user has the same credentials, and must not wait for a directory that hangs. */
    struct slice user, password;          /* As the client gave them. */
    struct slice canonical_user, user_dn; /* From the login. */
    struct slice vhost, resource, name, permission, routing_key, client_id;
};

struct auth_ldap_login {
    struct slice user; /* The canonical name. */
    struct slice tags, user_dn;
    struct slice password; /* Only in a connection's own copy, and only if `needs_password`. */
    bool needs_password;   /* Queries run as the user. */
    bool can_recheck;      /* AUTH_LDAP_RECHECK would have found the user at the time of the login. */
    uint8_t allows_all;    /* Bit 1 << kind: there is no need to ask. */
    uint8_t needs_client_id; /* Bit 1 << kind. Otherwise all MQTT clients of the user share one cached decision. */
    bool may_lack_tags;      /* The server has failed during the query for a tag. */
};

/* Replaces the contents of `out`. */
void auth_ldap_question_write(struct buf *out, const struct auth_ldap_question *q);
struct auth_ldap_question auth_ldap_question_read(struct slice bytes);

/* Replaces the contents of `out`. */
void auth_ldap_login_write(struct buf *out, const struct auth_ldap_login *login);
struct auth_ldap_login auth_ldap_login_read(struct slice bytes);

#endif
