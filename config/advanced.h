/* What the files that read Erlang terms share. */
#ifndef WARREN_CONFIG_ADVANCED_H
#define WARREN_CONFIG_ADVANCED_H

#include "config/config_internal.h"
#include "config/erlang.h"

enum { ADVANCED_KEY_SIZE = CONFIG_TEXT_MAX };

struct advanced {
    struct config *config;
    const char *path;
    struct err *err; /* gets the first error; may be NULL */
    int code;
};

/* advanced.c: `key = value`, as in rabbitmq.conf. */
void advanced_put(struct advanced *a, unsigned line, const char *key, const char *value);
/* No line can say it: a warning, or an error if it is about security. */
void advanced_lose(struct advanced *a, unsigned line, const char *key);
void advanced_refuse(struct advanced *a, unsigned line, const char *key, const char *reason);
/* {name, value} becomes key.name, the others of a list key.1, key.2 ... */
void advanced_flatten(struct advanced *a, const char *key, const struct erlang_term *value);

/* A setting in advanced.config replaces all keys that rabbitmq.conf has for it. */
void advanced_remove_keys(struct config *c, struct config_pair pairs[CONFIG_PAIRS_MAX], const char *setting);

/* {application, [{key, value}, ...]} */
void advanced_take_application(struct advanced *a, const struct erlang_term *pair);
bool advanced_knows(const char *application);

/* advanced_settings.c: settings whose value has a form of its own. False: it is none. */
bool advanced_take(struct advanced *a, const char *key, const struct erlang_term *value);

/* ldap.c: queries and service accounts. False: the setting has an ordinary form. */
bool advanced_take_ldap(struct advanced *a, const char *key, const struct erlang_term *value);

/* advanced_oauth2.c: the maps of scope aliases and signing keys. Returns false for any other setting. */
bool advanced_take_oauth2(struct advanced *a, const char *key, const struct erlang_term *value);

/* advanced_shovels.c: the list of static shovels. */
void advanced_take_shovels(struct advanced *a, const char *key, const struct erlang_term *list);

#endif
