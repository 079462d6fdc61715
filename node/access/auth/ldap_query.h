/* RabbitMQ's language of LDAP queries. Pure: the directory is reached through struct auth_ldap_directory.
 *
 * A query is an Erlang term. It is constant after parsing, so any number of threads may evaluate it. */
#ifndef WARREN_NODE_AUTH_LDAP_QUERY_H
#define WARREN_NODE_AUTH_LDAP_QUERY_H

#include "config/erlang.h"
#include "node/access/auth/ldap_template.h"

enum { AUTH_LDAP_GROUPS_MAX = 4096 /* groups that one in_group_nested visits; more are an error */ };

/* Only AUTH_LDAP_TRUE grants access, and `not` turns the last two into AUTH_LDAP_ERROR. */
enum auth_ldap_verdict {
    AUTH_LDAP_FALSE,
    AUTH_LDAP_TRUE,
    AUTH_LDAP_UNDEFINED, /* An entry is missing or hidden, or no clause of a `for` applies. This denies access. */
    AUTH_LDAP_ERROR,     /* The query cannot be decided. */
};

enum auth_ldap_scope { AUTH_LDAP_BASE, AUTH_LDAP_ONE_LEVEL, AUTH_LDAP_SUBTREE };

struct auth_ldap_search {
    struct slice base;
    enum auth_ldap_scope scope;
    const char *attribute; /* The filter is attribute=value. NULL: every entry. */
    struct slice value;    /* Not escaped. Without data: any value. */
    bool negated;          /* Finds the entries for which the server knows that filter to be false. */
    const char *filter;    /* If it is not NULL, it is the whole filter. */
    const char *wanted;    /* The attribute whose values are returned. NULL: the entries' DNs. */
};

struct auth_ldap_directory {
    void *self;
    /* Appends each result with buf_put_counted(). Returns AUTH_LDAP_TRUE if the search succeeded, even without results,
     * AUTH_LDAP_UNDEFINED if the base does not exist, and otherwise AUTH_LDAP_ERROR with `err`. */
    enum auth_ldap_verdict (*search)(void *self, const struct auth_ldap_search *search, struct buf *results,
                                     struct err *err);
    /* Returns true if both name the same entry. */
    bool (*same_dn)(struct slice a, struct slice b);
    const char *group_base; /* For in_group_nested. NULL: none is configured. */
    bool allows_aliases;    /* A user whose DN is unknown may have logged in with any of several names. */
};

/* Parses and checks a query, or with `tags` a list of {Tag, Query}. The final full stop is optional. Returns NULL and
 * fills `err` if it is invalid. Free the result with erlang_free(). */
struct erlang_term *auth_ldap_parse(struct slice text, bool tags, struct err *err);

/* Returns true if `name` can stand in a filter as the name of an attribute. */
bool auth_ldap_is_attribute(const char *name);

/* Returns true for {constant, true}. */
bool auth_ldap_allows_all(const struct erlang_term *query);

/* Evaluates a parsed query. `variables` must have user_dn. On AUTH_LDAP_ERROR, `err` has the reason. */
enum auth_ldap_verdict auth_ldap_evaluate(const struct erlang_term *query, const struct auth_ldap_variables *variables,
                                          const struct auth_ldap_directory *directory, struct err *err);

#endif
