/* The auth_ldap.* keys, read and checked. Constant once read. Texts borrow from the configuration. */
#ifndef WARREN_NODE_LDAP_SETTINGS_H
#define WARREN_NODE_LDAP_SETTINGS_H

#include "config/config.h"
#include "config/erlang.h"

enum { DIRECTORY_SERVERS_MAX = 64, DIRECTORY_THREADS_MAX = 64 };

/* Who binds. With `as_user` false and no DN, it is anonymous. */
struct directory_account {
    bool as_user;
    const char *dn, *password;
};

/* A text that is not set is NULL. */
struct directory_settings {
    const char *servers[DIRECTORY_SERVERS_MAX];
    size_t server_count;
    int64_t port, timeout_ms, idle_timeout_ms, threads, cache_ttl_ms;
    const char *user_dn_pattern, *user_bind_pattern, *lookup_attribute, *lookup_base, *group_base;
    struct directory_account lookup, other;
    bool use_ssl, use_starttls, verify, only_tls13;
    const char *cacertfile, *certfile, *keyfile, *server_name;
    struct erlang_term *queries[CONFIG_LDAP_QUERY_COUNT];
    uint8_t needs_client_id; /* Bit 1 << query: it mentions the MQTT client ID. */
};

/* Fails with a message that names the key. Call directory_settings_close() in either case. */
int directory_settings_read(struct directory_settings *s, const struct config *c, struct err *err);
void directory_settings_close(struct directory_settings *s);

#endif
