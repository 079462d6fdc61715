#include "node/access/ldap/connection.h"

#include <ldap.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <openldap.h>
#include <openssl/x509v3.h>
#include <strings.h>
#include <unistd.h>
#include <uv.h>

#include "base/mem.h"

uint64_t directory_now_ms(void)
{
    return uv_hrtime() / 1000000;
}

/* Returns NULL if a NUL byte would cut the text short. */
static char *copy_text(struct slice text)
{
    if (!text.size) return mem_strdup("");
    return memchr(text.data, 0, text.size) ? NULL : mem_strndup((const char *)text.data, text.size);
}

/* --- Deadlines --- */

void directory_connection_init(struct directory_connection *c, const struct directory_settings *settings)
{
    *c = (struct directory_connection){.settings = settings, .fd = -1};
    pthread_mutex_init(&c->lock, NULL);
}

void directory_connection_close(struct directory_connection *c)
{
    directory_disconnect(c);
    pthread_mutex_destroy(&c->lock);
}

void directory_connection_watch(struct directory_connection *c, uint64_t now_ms)
{
    pthread_mutex_lock(&c->lock);
    if (c->fd >= 0 && c->deadline_ms && c->deadline_ms <= now_ms) {
        shutdown(c->fd, SHUT_RDWR);
        c->timed_out = true;
    }
    pthread_mutex_unlock(&c->lock);
}

static void begin(struct directory_connection *c)
{
    pthread_mutex_lock(&c->lock);
    c->deadline_ms = directory_now_ms() + (uint64_t)c->settings->timeout_ms;
    pthread_mutex_unlock(&c->lock);
}

/* Ends an operation whose result is `code`, and returns true if it succeeded. */
static bool end(struct directory_connection *c, int code, const char *operation, struct err *err)
{
    pthread_mutex_lock(&c->lock);
    bool timed_out = c->timed_out;
    c->deadline_ms = 0;
    pthread_mutex_unlock(&c->lock);
    c->used_ms = directory_now_ms();
    if (code == LDAP_SUCCESS) return true;
    c->failed |= timed_out || code == LDAP_BUSY || code == LDAP_UNAVAILABLE ||
                 (LDAP_API_ERROR(code) && code != LDAP_FILTER_ERROR);
    err_set(err, ERR_INVALID, "%s: %s: %s", c->settings->servers[c->server], operation,
            timed_out ? "timed out" : ldap_err2string(code));
    return false;
}

/* --- Connecting --- */

static bool set_tls(LDAP *handle, const struct directory_settings *s)
{
    int require = s->verify ? LDAP_OPT_X_TLS_DEMAND : LDAP_OPT_X_TLS_NEVER, is_server = 0;
    return !ldap_set_option(handle, LDAP_OPT_X_TLS_REQUIRE_CERT, &require) &&
           !ldap_set_option(handle, LDAP_OPT_X_TLS_CACERTFILE, s->verify ? s->cacertfile : NULL) &&
           !ldap_set_option(handle, LDAP_OPT_X_TLS_CERTFILE, s->certfile) &&
           !ldap_set_option(handle, LDAP_OPT_X_TLS_KEYFILE, s->certfile ? s->keyfile : NULL) &&
           !ldap_set_option(handle, LDAP_OPT_X_TLS_NEWCTX, &is_server);
}

/* With GnuTLS, libldap ignores a minimum version, and leaks memory if it is given as a priority string. */
static bool has_allowed_version(LDAP *handle, const struct directory_settings *s)
{
    char *version = NULL;
    ldap_get_option(handle, LDAP_OPT_X_TLS_VERSION, &version);
    bool allowed = version && (strstr(version, "1.3") || (!s->only_tls13 && strstr(version, "1.2")));
    ldap_memfree(version);
    return allowed;
}

static bool has_certificate_for(LDAP *handle, const char *name)
{
    struct berval der = {0};
    ldap_get_option(handle, LDAP_OPT_X_TLS_PEERCERT, &der);
    const unsigned char *at = (const unsigned char *)der.bv_val;
    X509 *certificate = at ? d2i_X509(NULL, &at, (long)der.bv_len) : NULL;
    bool fits = certificate && X509_check_host(certificate, name, 0, 0, NULL) == 1;
    X509_free(certificate);
    ldap_memfree(der.bv_val);
    return fits;
}

int directory_check_tls(const struct directory_settings *s, struct err *err)
{
    LDAP *handle;
    if (ldap_initialize(&handle, NULL)) return (int)err_set(err, ERR_INVALID, "libldap cannot be initialised");
    bool usable = !(s->use_ssl || s->use_starttls) || set_tls(handle, s);
    ldap_unbind_ext(handle, NULL, NULL);
    if (usable) return 0;
    return (int)err_set(err, ERR_INVALID,
                        "auth_ldap.ssl_options: cacertfile, certfile or keyfile cannot be loaded; expected readable "
                        "PEM files and a key without a password");
}

/* Takes the socket out of the watcher's sight before anything closes it. */
bool directory_disconnect(struct directory_connection *c)
{
    pthread_mutex_lock(&c->lock);
    int fd = c->fd;
    bool timed_out = c->timed_out;
    c->fd = -1;
    c->timed_out = false;
    pthread_mutex_unlock(&c->lock);
    if (fd >= 0) shutdown(fd, SHUT_RDWR); /* so that the unbind cannot block */
    if (c->handle) ldap_unbind_ext(c->handle, NULL, NULL);
    else if (fd >= 0) close(fd);
    c->handle = NULL;
    c->bound_as = NULL;
    return timed_out;
}

static bool connect_to(struct directory_connection *c, const struct addrinfo *address, struct err *err)
{
    directory_disconnect(c);
    int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
    pthread_mutex_lock(&c->lock);
    c->fd = fd;
    pthread_mutex_unlock(&c->lock);
    if (fd >= 0) setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    begin(c);
    bool connected = fd >= 0 && connect(fd, address->ai_addr, address->ai_addrlen) == 0;
    return end(c, connected ? LDAP_SUCCESS : LDAP_SERVER_DOWN, "connect", err);
}

static bool open_socket(struct directory_connection *c, struct err *err)
{
    char port[16];
    struct addrinfo *addresses;
    const char *host = c->settings->servers[c->server];
    snprintf(port, sizeof port, "%d", (int)c->settings->port);
    int code = getaddrinfo(host, port, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &addresses);
    if (code) {
        err_set(err, ERR_INVALID, "%s: %s", host, gai_strerror(code));
        return false;
    }
    const struct addrinfo *address = addresses;
    while (address && !connect_to(c, address, err)) address = address->ai_next;
    bool connected = address != NULL;
    freeaddrinfo(addresses);
    return connected;
}

static bool open_session(struct directory_connection *c, struct err *err)
{
    const struct directory_settings *s = c->settings;
    const char *name = s->server_name ? s->server_name : s->servers[c->server]; /* The certificate must have it. */
    char url[CONFIG_PAIR_VALUE_MAX + 32];
    int version = LDAP_VERSION3;
    snprintf(url, sizeof url, strchr(name, ':') ? "ldap://[%s]:%d" : "ldap://%s:%d", name, (int)s->port);
    if (!end(c, ldap_init_fd(c->fd, LDAP_PROTO_TCP, url, &c->handle), "connect", err)) return false;
    ldap_set_option(c->handle, LDAP_OPT_PROTOCOL_VERSION, &version);
    ldap_set_option(c->handle, LDAP_OPT_REFERRALS, LDAP_OPT_OFF);
    if (!s->use_ssl && !s->use_starttls) return true;
    if (!set_tls(c->handle, s)) return end(c, LDAP_LOCAL_ERROR, "loading the files of auth_ldap.ssl_options", err);
    /* libldap would look for the machine's host name in place of "localhost". This turns off only its check of the name:
     * the TLS context, which checks the issuer, has been made already. */
    bool checks_name = s->verify && strcasecmp(name, "localhost") == 0;
    if (checks_name) ldap_set_option(c->handle, LDAP_OPT_X_TLS_REQUIRE_CERT, &(int){LDAP_OPT_X_TLS_ALLOW});
    begin(c);
    int code = s->use_ssl ? ldap_install_tls(c->handle) : ldap_start_tls_s(c->handle, NULL, NULL);
    if (code == LDAP_SUCCESS && checks_name && !has_certificate_for(c->handle, name)) code = LDAP_CONNECT_ERROR;
    if (code == LDAP_SUCCESS && !has_allowed_version(c->handle, s))
        return end(c, LDAP_NOT_SUPPORTED, "the server's TLS version is too old", err);
    return end(c, code, "TLS handshake (check the port, and the issuer and name of the server's certificate)", err);
}

void directory_connect(struct directory_connection *c, size_t server, struct err *err)
{
    c->server = server;
    c->failed = !open_socket(c, err) || !open_session(c, err);
}

/* --- Operations --- */

static int simple_bind(struct directory_connection *c, const char *name, struct slice password, struct err *err)
{
    struct berval secret = {password.size, (char *)password.data};
    c->bound_as = NULL;
    begin(c);
    int code = ldap_sasl_bind_s(c->handle, name, LDAP_SASL_SIMPLE, &secret, NULL, NULL, NULL);
    end(c, code, "bind", err);
    return code;
}

static bool is_wrong_login(int code)
{
    return code == LDAP_INVALID_CREDENTIALS || code == LDAP_INVALID_DN_SYNTAX || code == LDAP_NO_SUCH_OBJECT;
}

/* FreeIPA and 389 Directory Server have these results for a disabled or locked account, but so has a server that takes no
 * binds at all. A bind as an entry that does not exist tells which it is. */
static bool is_disabled_account(struct directory_connection *c, const char *name, int code, struct err *err)
{
    if (code != LDAP_UNWILLING_TO_PERFORM && code != LDAP_CONSTRAINT_VIOLATION && code != LDAP_INAPPROPRIATE_AUTH &&
        code != LDAP_INSUFFICIENT_ACCESS)
        return false;
    const char *equals_sign = strchr(name, '='), *value = equals_sign ? equals_sign + 1 : name;
    struct buf nobody = {0};
    buf_printf(&nobody, "%.*swarren-probe-%s%c", (int)(value - name), name, value, 0);
    bool takes_binds = is_wrong_login(simple_bind(c, (const char *)nobody.data, slice_str("none"), err));
    buf_close(&nobody);
    return takes_binds;
}

enum auth_ldap_verdict directory_bind(struct directory_connection *c, struct slice dn, struct slice password,
                                      struct err *err)
{
    if (c->failed) return AUTH_LDAP_ERROR;
    if (!dn.size != !password.size) return AUTH_LDAP_FALSE; /* It would be an anonymous bind. */
    char *name = copy_text(dn);
    if (!name) return AUTH_LDAP_FALSE;
    int code = simple_bind(c, name, password, err);
    bool refused = is_wrong_login(code) || is_disabled_account(c, name, code, err);
    mem_free(name);
    if (code == LDAP_SUCCESS) return AUTH_LDAP_TRUE;
    c->server_error |= !refused;
    return refused ? AUTH_LDAP_FALSE : AUTH_LDAP_ERROR;
}

bool directory_who_am_i(struct directory_connection *c, struct buf *dn, struct err *err)
{
    struct berval *id = NULL;
    size_t prefix = strlen("dn:");
    if (c->failed) return false;
    begin(c);
    bool is_dn = end(c, ldap_whoami_s(c->handle, &id, NULL, NULL), "who am I", err) && id && id->bv_len > prefix &&
                 memcmp(id->bv_val, "dn:", prefix) == 0;
    if (is_dn) buf_set(dn, slice_of(id->bv_val + prefix, id->bv_len - prefix));
    ber_bvfree(id);
    return is_dn;
}

/* These results follow from the request and the directory's contents, and would be the same the next time. */
static bool is_fault_of_request(int code)
{
    return code == LDAP_INVALID_DN_SYNTAX || code == LDAP_FILTER_ERROR || code == LDAP_UNDEFINED_TYPE ||
           code == LDAP_INAPPROPRIATE_MATCHING || code == LDAP_INVALID_SYNTAX;
}

static void take_entry(LDAP *handle, LDAPMessage *entry, const char *wanted, struct buf *results)
{
    if (!wanted) {
        char *dn = ldap_get_dn(handle, entry);
        if (dn) buf_put_counted(results, slice_str(dn));
        ldap_memfree(dn);
        return;
    }
    struct berval **values = ldap_get_values_len(handle, entry, wanted);
    for (size_t i = 0; values && values[i]; i++)
        buf_put_counted(results, slice_of(values[i]->bv_val, values[i]->bv_len));
    ldap_value_free_len(values);
}

static void write_filter(struct buf *filter, const struct auth_ldap_search *search)
{
    if (search->filter) {
        buf_put(filter, search->filter, strlen(search->filter) + 1);
        return;
    }
    buf_printf(filter, "%s(%s=", search->negated ? "(!" : "", search->attribute ? search->attribute : "objectClass");
    if (search->attribute && search->value.data) auth_ldap_escape(filter, search->value, AUTH_LDAP_FILTER);
    else buf_put_u8(filter, '*');
    buf_printf(filter, ")%s%c", search->negated ? ")" : "", 0);
}

enum auth_ldap_verdict directory_search(void *connection, const struct auth_ldap_search *search, struct buf *results,
                                        struct err *err)
{
    static const int scopes[] = {LDAP_SCOPE_BASE, LDAP_SCOPE_ONELEVEL, LDAP_SCOPE_SUBTREE};
    struct directory_connection *c = connection;
    if (c->failed) return AUTH_LDAP_ERROR;
    char *base = copy_text(search->base);
    if (!base) return AUTH_LDAP_UNDEFINED;
    char *attributes[] = {(char *)(search->wanted ? search->wanted : LDAP_NO_ATTRS), NULL};
    struct buf filter = {0};
    LDAPMessage *reply = NULL;
    write_filter(&filter, search);
    begin(c);
    int code = ldap_search_ext_s(c->handle, base, scopes[search->scope], (char *)filter.data, attributes, 0, NULL, NULL,
                                 NULL, AUTH_LDAP_GROUPS_MAX, &reply);
    LDAPMessage *entry = code == LDAP_SUCCESS ? ldap_first_entry(c->handle, reply) : NULL;
    for (; entry && code == LDAP_SUCCESS; entry = ldap_next_entry(c->handle, entry)) {
        take_entry(c->handle, entry, search->wanted, results);
        if (results->size > DIRECTORY_RESULTS_SIZE_MAX) code = LDAP_SIZELIMIT_EXCEEDED;
    }
    ldap_msgfree(reply);
    buf_close(&filter);
    mem_free(base);
    bool missing = code == LDAP_NO_SUCH_OBJECT;
    if (end(c, missing ? LDAP_SUCCESS : code, "search", err)) return missing ? AUTH_LDAP_UNDEFINED : AUTH_LDAP_TRUE;
    c->server_error |= !is_fault_of_request(code);
    return AUTH_LDAP_ERROR;
}

/* Returns the DN with uniform escapes and without optional spaces, or NULL. Free it with ldap_memfree(). */
static char *normalize(struct slice dn)
{
    char *text = copy_text(dn), *normal = NULL;
    if (text) ldap_dn_normalize(text, LDAP_DN_FORMAT_LDAP, &normal, LDAP_DN_FORMAT_LDAPV3);
    mem_free(text);
    return normal;
}

bool directory_same_dn(struct slice a, struct slice b)
{
    char *first = normalize(a), *second = normalize(b);
    bool same = first && second && strcasecmp(first, second) == 0;
    ldap_memfree(first);
    ldap_memfree(second);
    return same;
}
