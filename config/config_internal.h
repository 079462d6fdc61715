/* What the files of this room share. */
#ifndef WARREN_CONFIG_CONFIG_INTERNAL_H
#define WARREN_CONFIG_CONFIG_INTERNAL_H

#include <string.h>

#include "base/mem.h"
#include "config/keys.h"

enum { CONFIG_FILE_MAX = 1 << 20 };

/* value.c */
const struct key *config_find_key(const char *name); /* NULL: no such key */
bool config_key_is_list(const struct key *key);
size_t config_pairs_max(const struct key *key); /* how many pairs a KEY_PAIRS has space for */
int config_set_key(struct config *c, const struct key *key, const char *name, const char *value, struct err *err);

/* names.c */
/* The key's name in the table, if RabbitMQ has another; else `name`. */
const char *config_other_name(const char *name, char space[CONFIG_TEXT_MAX]);
const char *
config_without_effect(const char *name); /* why a key that RabbitMQ has changes nothing here; NULL: unknown */

/* settled.c: a key about security that is not in the table. False: it is none. *reason NULL: what it asks for is so here;
 * else why the start is refused. */
bool config_settled(const char *name, const char *value, const char **reason);

/* settled.c: whether a key, known or not, may be there to keep somebody out. */
bool config_is_about_security(const char *name);

/* backends.c */
int config_check_backends(struct config *c, struct err *err);

/* ports.c */
void config_join_address(char *to, const char *ip, int64_t port); /* an address of IPv6 goes into brackets */
int config_check_tls_rules(struct config *c, struct config_tls_rules *r, const char *prefix, struct err *err);
int config_check_rules(struct config *c, struct err *err);        /* of TLS, at each place */
int config_check_ports(struct config *c, struct err *err);        /* management and metrics */

/* plugins.c: enables the plugins that a file or a variable names, and warns of those that Warren lacks. */
void config_load_plugins(struct config *c, const char *path);
void config_take_plugins(struct config *c, const char *variable);

/* websocket.c */
void config_place_websocket(struct config_websocket *w); /* Makes the listeners' addresses from the keys. */
int config_check_websocket(struct config *c, struct config_websocket *w, const char *prefix, struct err *err);

/* amqp10.c */
int config_check_web_amqp(struct config *c, struct err *err); /* After the plugins are loaded. */
bool config_web_amqp_address(const struct config *c, char address[CONFIG_TEXT_MAX]); /* See config_plugin_address(). */

/* protocols.c */
enum config_protocol config_protocol_of(const char *key); /* CONFIG_PROTOCOLS: the key always takes effect. */
/* Returns `code` for the keys that always take effect. For the others, config_check_protocol() decides whether an error
 * counts. */
int config_protocol_defer_error(struct config *c, const char *key, int code, const struct err *err);
int config_check_protocol(struct config *c, enum config_protocol p, struct err *err); /* After the plugins are loaded. */
/* See config_plugin_address(). */
bool config_protocol_address(const struct config *c, enum config_protocol p, bool web, char address[CONFIG_TEXT_MAX]);

/* data_markers.c. Call it after the listeners have been placed. */
int config_check_data_markers(const struct config *c, struct err *err);

/* oauth2_check.c */
bool config_oauth2_owns(const char *key);    /* It takes effect only if the OAuth 2 backend is used. */
void config_oauth2_decide(struct config *c); /* Before secrets are decrypted. */
int config_check_oauth2(struct config *c, struct err *err);

/* ldap.c */
bool config_ldap_take_query(struct config *c, const char *key, const char *value); /* False: it is another key. */
/* Returns `code` for keys other than LDAP's. For those, config_check_ldap() decides whether an error counts. */
int config_ldap_defer_error(struct config *c, const char *key, int code, const struct err *err);
int config_check_ldap(struct config *c, struct err *err); /* Before secrets are decrypted. */

/* places.c */
void config_place_begin(struct config *c, const char *origin, uint32_t line); /* what is set next, is set there */
void config_place_key(struct config *c, const struct key *key);
/* 0: nobody has set it; what was read later has a higher one. */
unsigned config_origin_of(const struct config *c, const char *key);

/* listeners.c: before a key is placed */
void config_replace_listeners(struct config *c, const struct key *key);

/* secret.c: values that begin with encrypted: */
bool config_secret_is(const char *value);
int config_secret_keep(struct config *c, const char *name, const char *value, struct err *err);
void config_secret_forget(struct config *c, const char *name); /* a later line says it in plain words */
int config_secrets_read(struct config *c, struct err *err);

/* shell.c: what a script sets goes to the environment as RABBITMQ_NAME, unless it is there; only NAMEs that stand in
 * `names`, " A B ". */
int config_read_shell(const char *path, const char *names, struct err *err);

/* environment.c: the same for all variables that mean something here. An error is kept in c->errors, too. */
int config_read_env_file(struct config *c, const char *path, struct err *err);

/* arguments.c: what a variable hands to Erlang. Errors are kept in c->errors, too. */
int config_take_arguments(struct config *c, const char *variable, const char *text, struct err *err);

/* advanced.c: advanced.config and rabbitmq.config. Errors are kept in c->errors, too. */
int config_load_terms(struct config *c, const char *path, struct err *err);

/* expand.c: replaces each $(NAME) by the environment's NAME. */
int config_expand(const char *value, struct buf *out, struct err *err);

/* config.c: one `key = value` of a file's line, or (number 0) of what has no lines; writes into `line`. An error is
 * kept in c->errors, too. */
int config_assign(struct config *c, char *line, const char *origin, uint32_t number, struct err *err);
void config_warn(struct config *c, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* formation.c: cluster.peers, cluster.listen and node.id from RabbitMQ's cluster_formation keys. */
int config_form(struct config *c, struct err *err);
/* lone_node.c: sets cluster.listen and the secret of a node without peers that is configured as RabbitMQ is. */
void config_lone_node_listen(struct config *c);

/* names.c: returns Warren's spelling of a value for which RabbitMQ has several, or else `value`. */
const char *config_other_value(const char *name, const char *value);
/* Returns true if `text` ends with `end`. */
bool config_ends_with(const char *text, const char *end);

#endif
