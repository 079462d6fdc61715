#include "node/access/ldap/settings.h"

#include <arpa/inet.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <strings.h>

#include "config/backends.h"
#include "node/access/auth/ldap_query.h"

enum { PORT = 389, TIMEOUT_MS = 3000, IDLE_TIMEOUT_MS = 300000, THREADS = 8, TIMEOUT_MS_MAX = 600000 };

#define PREFIX "auth_ldap."

/* Remembers which keys were read, so that the rest can be refused, and the first error. */
struct key_reader {
    const struct config_pair *pairs;
    size_t count;
    bool used[CONFIG_PAIRS_MAX];
    struct err *err;
    int code;
};

static void refuse(struct key_reader *r, const char *key, const char *reason)
{
    if (!r->code) r->code = (int)err_set(r->err, ERR_INVALID, PREFIX "%s: %s", key, reason);
}

static const char *key_at(const struct key_reader *r, size_t i)
{
    return r->pairs[i].name + strlen(PREFIX);
}

static const char *raw(struct key_reader *r, const char *key)
{
    for (size_t i = 0; i < r->count; i++) {
        if (strcmp(key_at(r, i), key) != 0) continue;
        r->used[i] = true;
        return *r->pairs[i].value ? r->pairs[i].value : NULL;
    }
    return NULL;
}

static const char *text(struct key_reader *r, const char *key, const char *otherwise)
{
    const char *value = raw(r, key);
    return value && strcmp(value, "none") != 0 ? value : otherwise;
}

/* Returns true for `yes` and false for `no`. */
static bool choice(struct key_reader *r, const char *key, const char *yes, const char *no, bool otherwise)
{
    char expected[CONFIG_TEXT_MAX];
    const char *value = raw(r, key);
    if (!value) return otherwise;
    snprintf(expected, sizeof expected, "expected %s or %s", yes, no);
    if (strcasecmp(value, yes) != 0 && strcasecmp(value, no) != 0) refuse(r, key, expected);
    return strcasecmp(value, yes) == 0;
}

/* RabbitMQ's `infinity` gives the default, because a thread must never wait for ever. */
static int64_t number(struct key_reader *r, const char *key, int64_t low, int64_t high, int64_t otherwise)
{
    char expected[CONFIG_TEXT_MAX];
    int64_t value;
    const char *given = raw(r, key);
    if (!given || strcmp(given, "infinity") == 0) return otherwise;
    if (!config_parse_integer(given, &value) && value >= low && value <= high) return value;
    snprintf(expected, sizeof expected, "expected a number from %lld to %lld", (long long)low, (long long)high);
    refuse(r, key, expected);
    return otherwise;
}

static struct directory_account account(struct key_reader *r, const char *key, const char *dn, const char *password)
{
    struct directory_account a = {choice(r, key, "as_user", "anon", true), raw(r, dn), raw(r, password)};
    if (!a.dn != !a.password) refuse(r, a.dn ? password : dn, "a service account needs both user_dn and password");
    if (a.dn) a.as_user = false;
    return a;
}

static void read_servers(struct key_reader *r, struct directory_settings *s)
{
    const char *keys[DIRECTORY_SERVERS_MAX];
    s->server_count = 0;
    for (size_t i = 0; i < r->count; i++) {
        const char *key = key_at(r, i), *host = r->pairs[i].value;
        if (fnmatch("servers.*", key, 0) != 0) continue;
        r->used[i] = true;
        bool has_port = strchr(host, ':') && strchr(host, ':') == strrchr(host, ':');
        if (!*host || has_port || strpbrk(host, "/ ,?[]"))
            refuse(r, key, "expected a host name or an IP address; set the port with auth_ldap.port");
        if (s->server_count == DIRECTORY_SERVERS_MAX) refuse(r, key, "there are too many servers");
        if (r->code) return;
        size_t at = s->server_count++;
        for (; at && strverscmp(keys[at - 1], key) > 0; at--) {
            keys[at] = keys[at - 1];
            s->servers[at] = s->servers[at - 1];
        }
        keys[at] = key;
        s->servers[at] = host;
    }
    if (!s->server_count) refuse(r, "servers.1", "the backend ldap needs at least one server");
}

static bool is_on_this_machine(const char *host)
{
    struct in_addr address;
    if (inet_pton(AF_INET, host, &address) == 1) return ntohl(address.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
    return strcmp(host, "::1") == 0 || strcmp(host, "localhost") == 0;
}

static void read_tls(struct key_reader *r, struct directory_settings *s)
{
    bool tls12 = false, tls13 = false;
    s->use_ssl = choice(r, "use_ssl", "true", "false", false);
    bool is_remote = false;
    for (size_t i = 0; i < s->server_count; i++) is_remote |= !is_on_this_machine(s->servers[i]);
    s->use_starttls = choice(r, "use_starttls", "true", "false", is_remote && !s->use_ssl);
    if (s->use_ssl && s->use_starttls) refuse(r, "use_starttls", "it conflicts with auth_ldap.use_ssl; remove one");
    s->verify = choice(r, "ssl_options.verify", "verify_peer", "verify_none", true);
    const char *system_file = getenv("SSL_CERT_FILE");
    if (!system_file || !*system_file) system_file = "/etc/ssl/certs/ca-certificates.crt";
    s->cacertfile = text(r, "ssl_options.cacertfile", system_file);
    s->certfile = text(r, "ssl_options.certfile", NULL);
    s->keyfile = text(r, "ssl_options.keyfile", s->certfile);
    s->server_name = text(r, "ssl_options.sni", text(r, "ssl_options.server_name_indication", NULL));
    if (s->server_name && strcmp(s->server_name, "disable") == 0) s->server_name = NULL;
    if (choice(r, "ssl_options.crl_check", "true", "false", false))
        refuse(r, "ssl_options.crl_check", "revocation lists are not supported for LDAP; remove this key");
    if (choice(r, "anon_auth", "true", "false", false)) refuse(r, "anon_auth", "use auth_ldap.other_bind = anon");
    for (size_t i = 0; i < r->count; i++) {
        if (fnmatch("ssl_options.versions.*", key_at(r, i), 0) != 0) continue;
        r->used[i] = true;
        tls12 |= strcmp(r->pairs[i].value, "tlsv1.2") == 0;
        tls13 |= strcmp(r->pairs[i].value, "tlsv1.3") == 0;
    }
    s->only_tls13 = tls13 && !tls12;
}

static void refuse_the_rest(struct key_reader *r)
{
    static const char *const without_effect[] = {
        "log",       "ssl_options", "*.depth", "*hostname_verification", "*.fail_if_no_peer_cert",
        "*.honor_*", "*.log_*",     "*.dh*",   "*.reuse_sessions",       "*renegotiat*"};
    for (size_t i = 0; i < r->count; i++) {
        for (size_t j = 0; j < sizeof without_effect / sizeof without_effect[0]; j++)
            r->used[i] |= fnmatch(without_effect[j], key_at(r, i), 0) == 0;
        if (!r->used[i]) refuse(r, key_at(r, i), "this key is unknown or not supported; correct or remove it");
    }
}

static bool authorizes(const struct config *c)
{
    struct auth_chain_entry chain[CONFIG_LIST_MAX];
    size_t count = config_auth_chain(c, chain);
    for (size_t i = 0; i < count; i++)
        if (chain[i].authz == AUTH_BACKEND_LDAP) return true;
    return false;
}

/* Without the vhost query, either default would do harm: one admits the whole directory to every vhost, and the other locks
 * out the clients of a configuration from RabbitMQ. The other queries only narrow what that one grants. */
static int read_queries(struct directory_settings *s, const struct config *c, struct err *err)
{
    if (authorizes(c) && !*c->ldap.queries[CONFIG_LDAP_VHOST])
        return (int)err_set(err, ERR_INVALID,
                            "%s is missing; set it to say who may use which vhost, or to {constant, true} to let every "
                            "user of the directory use all vhosts",
                            config_ldap_query_key(CONFIG_LDAP_VHOST));
    for (enum config_ldap_query i = CONFIG_LDAP_VHOST; i < CONFIG_LDAP_QUERY_COUNT; i++) {
        const char *otherwise = i == CONFIG_LDAP_TAGS ? "[]" : "{constant, true}";
        const char *query = *c->ldap.queries[i] ? c->ldap.queries[i] : otherwise;
        if (strstr(query, "client_id")) s->needs_client_id |= 1u << i;
        s->queries[i] = auth_ldap_parse(slice_str(query), i == CONFIG_LDAP_TAGS, err);
        if (!s->queries[i]) return (int)err_wrap(err, "%s", config_ldap_query_key(i));
    }
    return 0;
}

int directory_settings_read(struct directory_settings *s, const struct config *c, struct err *err)
{
    struct key_reader r = {.pairs = c->ldap.keys, .err = err};
    while (r.count < CONFIG_PAIRS_MAX && *r.pairs[r.count].name) r.count++;
    *s = (struct directory_settings){.cache_ttl_ms = c->auth_cache_ttl_ms};
    read_servers(&r, s);
    s->port = number(&r, "port", 1, UINT16_MAX, PORT);
    s->timeout_ms = number(&r, "timeout", 1, TIMEOUT_MS_MAX, TIMEOUT_MS);
    s->idle_timeout_ms = number(&r, "idle_timeout", 0, INT32_MAX, IDLE_TIMEOUT_MS);
    s->threads = number(&r, "connection_pool_size", 1, INT32_MAX, number(&r, "pool_size", 1, INT32_MAX, THREADS));
    if (s->threads > DIRECTORY_THREADS_MAX) s->threads = DIRECTORY_THREADS_MAX;
    s->user_dn_pattern = text(&r, "user_dn_pattern", "${username}");
    s->user_bind_pattern = text(&r, "user_bind_pattern", s->user_dn_pattern);
    s->lookup_attribute = text(&r, "dn_lookup_attribute", NULL);
    s->lookup_base = text(&r, "dn_lookup_base", NULL);
    s->group_base = text(&r, "group_lookup_base", s->lookup_base);
    if (s->lookup_attribute && !auth_ldap_is_attribute(s->lookup_attribute))
        refuse(&r, "dn_lookup_attribute", "expected the name of an attribute, such as sAMAccountName");
    if (s->lookup_attribute && !s->lookup_base) refuse(&r, "dn_lookup_base", "auth_ldap.dn_lookup_attribute needs it");
    s->lookup = account(&r, "dn_lookup_bind", "dn_lookup_bind.user_dn", "dn_lookup_bind.password");
    s->other = account(&r, "other_bind", "other_bind.user_dn", "other_bind.password");
    read_tls(&r, s);
    refuse_the_rest(&r);
    return r.code ? r.code : read_queries(s, c, err);
}

void directory_settings_close(struct directory_settings *s)
{
    for (size_t i = 0; i < CONFIG_LDAP_QUERY_COUNT; i++) erlang_free(s->queries[i]);
}
