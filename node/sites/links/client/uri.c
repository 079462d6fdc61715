#include "node/sites/links/client/uri.h"

#include <stdlib.h>
#include <strings.h>

#include "base/hex.h"
#include "base/mem.h"
#include "base/split.h"
#include "base/uri_secrets.h"
#include "node/formats/amqp/spec.h"

enum { PORT_AMQP = 5672, PORT_AMQPS = 5671, TIMEOUT_MS = 60000, DEPTH = 10 };

static int bad(struct err *err, const char *what)
{
    return (int)err_set(err, ERR_INVALID, "%s", what);
}

/* A copy with %XX decoded; NULL: a percent sign without two digits, or a zero byte. */
static char *unescape(struct slice s)
{
    char *text = mem_alloc(s.size + 1);
    size_t n = 0;
    for (size_t i = 0; i < s.size; i++) {
        int c = s.data[i];
        if (c == '%') {
            c = hex_escape(s, i);
            i += 2;
        }
        if (c <= 0) {
            mem_free(text);
            return NULL;
        }
        text[n++] = (char)c;
    }
    text[n] = 0;
    return text;
}

/* What stands before `mark` goes to `head` and `s` keeps what is behind it; false (and no change)
 * when there is none. */
static bool cut(struct slice *s, char mark, struct slice *head)
{
    const uint8_t *at = s->size ? memchr(s->data, mark, s->size) : NULL;
    if (!at) return false;
    *head = slice_of(s->data, (size_t)(at - s->data));
    *s = slice_of(at + 1, s->size - head->size - 1);
    return true;
}

/* The same at the last `@`: a host has none, and a password that was not escaped may have one. */
static bool cut_user(struct slice *authority, struct slice *user)
{
    const uint8_t *at = authority->size ? memrchr(authority->data, '@', authority->size) : NULL;
    if (!at) return false;
    *user = slice_of(authority->data, (size_t)(at - authority->data));
    *authority = slice_of(at + 1, authority->size - user->size - 1);
    return true;
}

/* `rest` is what follows the scheme. See client_uri.ambiguous. */
static bool is_ambiguous(struct slice rest)
{
    size_t authority = 0;
    while (authority < rest.size && !strchr("/?#", rest.data[authority])) authority++;
    if (!authority || uri_begins_with_ipv6_host(rest)) return false;
    const uint8_t *sign = memrchr(rest.data + authority, '@', rest.size - authority);
    return sign && memchr(rest.data, ':', (size_t)(sign - rest.data));
}

static int take(struct slice s, char **text, struct err *err)
{
    mem_free(*text);
    *text = unescape(s);
    return *text ? 0 : bad(err, "a percent sign is not followed by two hexadecimal digits");
}

static int read_port(struct slice s, struct client_uri *uri, struct err *err)
{
    int64_t port = split_number(s, UINT16_MAX);
    if (port < 1 || s.size > 5) return bad(err, "the port is not a number from 1 to 65535");
    uri->port = (uint16_t)port;
    return 0;
}

static int read_host(struct slice s, struct client_uri *uri, struct err *err)
{
    struct slice host = s;
    if (s.size && s.data[0] == '[') {
        if (!cut(&s, ']', &host)) return bad(err, "an IPv6 address has no closing bracket");
        host = slice_of(host.data + 1, host.size - 1);
        if (s.size && s.data[0] != ':') return bad(err, "unexpected characters between the address and the port");
        if (s.size) s = slice_of(s.data + 1, s.size - 1);
        else s = slice_of(NULL, 0);
        if (!host.size) return bad(err, "the address in brackets is empty");
    } else if (!cut(&s, ':', &host)) {
        s = slice_of(NULL, 0);
    } else if (!host.size) {
        return bad(err, "the URI has a port but no host");
    } else if (!s.size) {
        return bad(err, "the port is not a number from 1 to 65535");
    }
    uri->local = !host.size;
    int code = take(host, &uri->host, err);
    return code || !s.size ? code : read_port(s, uri, err);
}

static int read_user(struct slice s, struct client_uri *uri, struct err *err)
{
    struct slice user;
    if (!cut(&s, ':', &user)) return take(s, &uri->user, err);
    int code = take(user, &uri->user, err);
    return code ? code : take(s, &uri->password, err);
}

static int read_number(const char *key, const char *text, int *number, struct err *err)
{
    char *end;
    long value = strtol(text, &end, 10);
    if (!*text || *end || value < 0 || value > INT32_MAX)
        return (int)err_set(err, ERR_INVALID, "%s is not a number: %s", key, text);
    *number = (int)value;
    return 0;
}

static int read_mechanism(const char *text, struct client_uri *uri, struct err *err)
{
    static const struct {
        const char *name;
        unsigned bit;
    } names[] = {{"plain", CLIENT_PLAIN}, {"amqplain", CLIENT_AMQPLAIN}, {"external", CLIENT_EXTERNAL}};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcasecmp(names[i].name, text)) continue;
        uri->mechanisms |= names[i].bit;
        return 0;
    }
    return (int)err_set(err, ERR_INVALID, "unknown auth_mechanism %s; expected plain, amqplain or external", text);
}

static int read_verify(const char *text, struct client_uri *uri, struct err *err)
{
    uri->verify = !strcmp(text, "verify_peer");
    if (uri->verify || !strcmp(text, "verify_none")) return 0;
    return (int)err_set(err, ERR_INVALID, "verify must be verify_peer or verify_none, not %s", text);
}

static int read_parameter(struct slice key, struct slice value, struct client_uri *uri, struct err *err)
{
    const struct {
        const char *key;
        char **text;
        int *number;
    } keys[] = {
        {"heartbeat", NULL, &uri->heartbeat_s},
        {"connection_timeout", NULL, &uri->timeout_ms},
        {"channel_max", NULL, &uri->channel_max},
        {"depth", NULL, &uri->depth},
        {"cacertfile", &uri->cacertfile, NULL},
        {"certfile", &uri->certfile, NULL},
        {"keyfile", &uri->keyfile, NULL},
        {"password", &uri->key_password, NULL},
        {"server_name_indication", &uri->server_name, NULL},
        {"sasl", &uri->sasl, NULL},
        {"hostname", &uri->hostname, NULL},
        {"container_id", &uri->container_id, NULL},
        {"idle_time_out", &uri->idle_time_out, NULL},
        {"max_frame_size", &uri->max_frame_size, NULL},
    };
    char *text = unescape(value);
    int code = text ? 0 : bad(err, "a percent sign is not followed by two hexadecimal digits");
    for (size_t i = 0; i < sizeof keys / sizeof keys[0] && !code; i++) {
        if (!slice_is(key, keys[i].key)) continue;
        if (keys[i].number) code = read_number(keys[i].key, text, keys[i].number, err);
        else code = take(value, keys[i].text, err);
    }
    if (!code && slice_is(key, "auth_mechanism")) code = read_mechanism(text, uri, err);
    if (!code && slice_is(key, "verify")) code = read_verify(text, uri, err);
    mem_free(text);
    return code;
}

static int read_query(struct slice s, struct client_uri *uri, struct err *err)
{
    int code = 0;
    while (s.size && !code) {
        struct slice pair, key;
        if (!cut(&s, '&', &pair)) {
            pair = s;
            s = slice_of(NULL, 0);
        }
        if (!pair.size) continue;
        if (!cut(&pair, '=', &key)) return bad(err, "a query parameter has no value");
        code = read_parameter(key, pair, uri, err);
    }
    return code;
}

static int check(struct client_uri *uri, struct err *err)
{
    if (uri->channel_max > UINT16_MAX) return bad(err, "channel_max must be at most 65535");
    if (uri->heartbeat_s > UINT16_MAX) return bad(err, "heartbeat must be at most 65535 seconds");
    if (strlen(uri->vhost) > AMQP_SHORTSTR_MAX) return bad(err, "the vhost is longer than 255 bytes");
    if (uri->local && uri->tls) return bad(err, "an amqps URI requires a host");
    if (!uri->mechanisms) uri->mechanisms = CLIENT_PLAIN | CLIENT_AMQPLAIN;
    if (!uri->timeout_ms) uri->timeout_ms = TIMEOUT_MS;
    return 0;
}

static char *address_of(const struct client_uri *uri, struct slice host, struct slice path)
{
    struct buf b = {0};
    buf_printf(&b, "%s://", uri->tls ? "amqps" : "amqp");
    buf_put_slice(&b, host);
    if (uri->vhost_given) {
        buf_put_u8(&b, '/');
        buf_put_slice(&b, path);
    }
    char *address = mem_strndup((const char *)b.data, b.size);
    buf_close(&b);
    return address;
}

int client_uri_parse(struct slice text, struct client_uri *uri, struct err *err)
{
    struct slice rest = text, authority, user, head;
    *uri = (struct client_uri){
        .port = PORT_AMQP, .heartbeat_s = CLIENT_URI_UNSET, .timeout_ms = TIMEOUT_MS, .verify = true, .depth = DEPTH};
    if (text.size > CLIENT_URI_SIZE_MAX) return bad(err, "the URI is too long");
    if (text.size >= 7 && !strncasecmp((const char *)text.data, "amqp://", 7)) {
        rest = slice_of(text.data + 7, text.size - 7);
    } else if (text.size >= 8 && !strncasecmp((const char *)text.data, "amqps://", 8)) {
        rest = slice_of(text.data + 8, text.size - 8);
        uri->tls = true;
        uri->port = PORT_AMQPS;
    } else {
        return bad(err, "the URI does not begin with amqp:// or amqps://");
    }
    int code = 0;
    uri->ambiguous = is_ambiguous(rest);
    if (cut(&rest, '#', &head)) rest = head;
    if (cut(&rest, '?', &head)) {
        code = read_query(rest, uri, err);
        rest = head;
    }
    bool path = cut(&rest, '/', &authority);
    uri->vhost_given = path;
    if (!path) authority = rest;
    else if (!code && rest.size && memchr(rest.data, '/', rest.size))
        code = bad(err, "a slash in a vhost name must be written as %2F");
    if (!code && cut_user(&authority, &user)) code = read_user(user, uri, err);
    uri->address = address_of(uri, authority, rest);
    if (!code) code = read_host(authority, uri, err);
    if (!code) code = path ? take(rest, &uri->vhost, err) : take(slice_str("/"), &uri->vhost, err);
    if (!code) code = check(uri, err);
    if (code) client_uri_close(uri);
    return code;
}

static int adapt_vhost(struct client_uri *uri, struct err *err)
{
    static const char prefix[] = "vhost:";
    bool in_hostname = uri->hostname && !strncmp(uri->hostname, prefix, strlen(prefix));
    bool in_path = uri->vhost_given && *uri->vhost;
    if (in_path && uri->hostname)
        return bad(err, "give either a vhost as the path or the parameter hostname, not both");
    if (in_path) return 0;
    mem_free(uri->vhost);
    uri->vhost = mem_strdup(in_hostname ? uri->hostname + strlen(prefix) : "/");
    uri->vhost_given = in_hostname;
    return check(uri, err);
}

static int adapt_mechanisms(struct client_uri *uri, struct err *err)
{
    if (!uri->sasl && !uri->user && (uri->mechanisms & CLIENT_PLAIN))
        uri->mechanisms = (uri->mechanisms & CLIENT_EXTERNAL) | CLIENT_ANONYMOUS;
    if (!uri->sasl) return 0;
    if (!strcmp(uri->sasl, "anon")) uri->mechanisms = CLIENT_ANONYMOUS;
    else if (!strcmp(uri->sasl, "external")) uri->mechanisms = CLIENT_EXTERNAL;
    else if (!strcmp(uri->sasl, "plain") && uri->user) uri->mechanisms = CLIENT_PLAIN;
    else return bad(err, "sasl must be anon, external, or plain with a user name");
    return 0;
}

int client_uri_adapt_to_amqp10(struct client_uri *uri, struct err *err)
{
    enum { FRAME_MAX_MIN = 512 };
    int idle_ms = 0;
    if (uri->idle_time_out && read_number("idle_time_out", uri->idle_time_out, &idle_ms, err)) return ERR_INVALID;
    if (uri->idle_time_out) uri->heartbeat_s = idle_ms / 1000 + (idle_ms % 1000 != 0);
    if (uri->heartbeat_s > UINT16_MAX) return bad(err, "idle_time_out must be at most 65535000 milliseconds");
    if (uri->max_frame_size && read_number("max_frame_size", uri->max_frame_size, &uri->frame_max, err))
        return ERR_INVALID;
    if (uri->max_frame_size && uri->frame_max < FRAME_MAX_MIN) return bad(err, "max_frame_size must be at least 512");
    return adapt_mechanisms(uri, err) ? ERR_INVALID : adapt_vhost(uri, err);
}

void client_uri_init_local(struct client_uri *uri, const char *vhost)
{
    *uri = (struct client_uri){
        .local = true, .host = mem_strdup(""), .vhost = mem_strdup(vhost), .mechanisms = CLIENT_PLAIN, .timeout_ms = 60000};
}

void client_uri_default_vhost(struct client_uri *uri, struct slice vhost)
{
    if (uri->vhost_given) return;
    mem_free(uri->vhost);
    uri->vhost = mem_slice_dup(vhost);
}

bool client_uri_has_same_address(const struct client_uri *a, const struct client_uri *b)
{
    return a->port == b->port && !strcmp(a->host, b->host) && !strcmp(a->vhost, b->vhost);
}

void client_uri_close(struct client_uri *uri)
{
    mem_free(uri->address);
    mem_free(uri->host);
    mem_free(uri->user);
    mem_free(uri->password);
    mem_free(uri->vhost);
    mem_free(uri->cacertfile);
    mem_free(uri->certfile);
    mem_free(uri->keyfile);
    mem_free(uri->key_password);
    mem_free(uri->server_name);
    mem_free(uri->sasl);
    mem_free(uri->hostname);
    mem_free(uri->container_id);
    mem_free(uri->idle_time_out);
    mem_free(uri->max_frame_size);
    *uri = (struct client_uri){0};
}

void client_uri_public(struct buf *b, const struct client_uri *uri)
{
    bool v6 = strchr(uri->host, ':') != NULL;
    buf_printf(b, "%s://", uri->tls ? "amqps" : "amqp");
    if (uri->ambiguous) {
        buf_put_slice(b, slice_str(SECRET_HIDDEN));
        return;
    }
    if (!uri->local) buf_printf(b, v6 ? "[%s]:%u" : "%s:%u", uri->host, uri->port);
    if (!strcmp(uri->vhost, "/") && uri->local) return; /* amqp:// */
    buf_put_u8(b, '/');
    hex_put_escaped(b, slice_str(uri->vhost), "-._~");
}

void client_uri_written(struct buf *b, const struct client_uri *uri)
{
    if (uri->address && !uri->ambiguous) buf_put_slice(b, slice_str(uri->address));
    else client_uri_public(b, uri);
}
