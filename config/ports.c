/* The ports of HTTP, from the several ways to write them, and how TLS is spoken at each place. */
#include "config/config_internal.h"
#include "config/plugins.h"

enum { MANAGEMENT_PORT = 15672, MANAGEMENT_TLS_PORT = 15671, PROMETHEUS_PORT = 15692, PROMETHEUS_TLS_PORT = 15691 };

void config_join_address(char *to, const char *ip, int64_t port)
{
    if (!*ip) snprintf(to, CONFIG_TEXT_MAX, "%lld", (long long)port);
    else
        snprintf(to, CONFIG_TEXT_MAX, strchr(ip, ':') && *ip != '[' ? "[%.240s]:%lld" : "%.240s:%lld", ip,
                 (long long)port);
}

/* --- rules of TLS --- */

/* Versions that nobody should speak any more are left out; false: others were named, and none is left. */
static bool drop_old_versions(struct config *c, struct config_tls_rules *r, const char *prefix)
{
    bool named = false, left = false;
    for (int i = 0; i < CONFIG_LIST_MAX; i++) {
        char *version = r->versions[i];
        if (!*version) continue;
        named = true;
        if (!strcmp(version, "tlsv1.2") || !strcmp(version, "tlsv1.3")) {
            left = true;
            continue;
        }
        config_warn(c, "%s.versions.%d = %s: ignored; only tlsv1.2 and tlsv1.3 are supported", prefix, i, version);
        *version = '\0';
    }
    return left || !named;
}

int config_check_tls_rules(struct config *c, struct config_tls_rules *r, const char *prefix, struct err *err)
{
    if (r->client_renegotiation)
        return (int)err_set(err, ERR_INVALID,
                            "%s.client_renegotiation = true: TLS renegotiation is not supported; set it to false",
                            prefix);
    if (drop_old_versions(c, r, prefix)) return 0;
    return (int)err_set(err, ERR_INVALID, "%s.versions: no supported TLS version is listed; add tlsv1.2 or tlsv1.3",
                        prefix);
}

int config_check_rules(struct config *c, struct err *err)
{
    int code = config_check_tls_rules(c, &c->ssl_options, "ssl_options", err);
    if (!code) code = config_check_tls_rules(c, &c->management_rules, "management.ssl", err);
    if (!code) code = config_check_tls_rules(c, &c->prometheus_rules, "prometheus.ssl", err);
    if (!code) code = config_check_tls_rules(c, &c->auth_http_rules, "auth_http.ssl_options", err);
    return code ? code : config_check_tls_rules(c, &c->definitions_rules, "definitions.tls", err);
}

/* --- management and metrics --- */

/* RabbitMQ's older listener is one or the other; what the newer keys say counts more. */
static void place_older_listener(struct config *c)
{
    int64_t *port = c->management_listener_ssl ? &c->management_ssl_port : &c->management_tcp_port;
    char *ip = c->management_listener_ssl ? c->management_ssl_ip : c->management_tcp_ip;
    bool given = c->management_listener_port || *c->management_listener_ip || c->management_listener_ssl;
    if (given && !*port && !*ip) {
        *port = c->management_listener_port ? c->management_listener_port : MANAGEMENT_PORT;
        memcpy(ip, c->management_listener_ip, sizeof c->management_listener_ip);
    }
    c->management_listener_port = 0; /* done: checking twice is checking once */
    *c->management_listener_ip = '\0';
    c->management_listener_ssl = false;
}

/* Who gives a certificate wants TLS, port or not. */
static void open_for_certificates(struct config *c)
{
    bool plain = *c->management_tcp || c->management_tcp_port || *c->management_tcp_ip;
    if (!c->management_ssl_port && *c->management_ssl.certfile && !config_origin_of(c, "management.ssl.port"))
        c->management_ssl_port = plain ? MANAGEMENT_TLS_PORT : MANAGEMENT_PORT;
    if (!c->prometheus_ssl_port && *c->prometheus_ssl.certfile && !config_origin_of(c, "prometheus.ssl.port"))
        c->prometheus_ssl_port = PROMETHEUS_TLS_PORT;
}

/* What RabbitMQ's file of plugins switches on has its usual ports, unless others are named. */
static void open_for_plugins(struct config *c)
{
    char address[CONFIG_TEXT_MAX], file[CONFIG_PATH_MAX];
    snprintf(file, sizeof file, "%s/enabled_plugins", c->data_dir);
    if (!*c->plugins_file) config_load_plugins(c, file); /* The node has no configuration file. */
    if (c->plugin_prometheus && config_plugin_address(c, CONFIG_PLUGIN_PROMETHEUS, address))
        c->prometheus_tcp_port = PROMETHEUS_PORT;
    if (c->plugin_management && config_plugin_address(c, CONFIG_PLUGIN_MANAGEMENT, address))
        c->management_tcp_port = MANAGEMENT_PORT;
    if (c->plugin_stream && config_plugin_address(c, CONFIG_PLUGIN_STREAM, address))
        memcpy(c->stream_tcp[0], address, strlen(address) + 1);
}

int config_check_ports(struct config *c, struct err *err)
{
    place_older_listener(c);
    open_for_certificates(c);
    open_for_plugins(c);
    if (*c->prometheus_tcp_none) c->prometheus_tcp_port = 0;
    if (c->management_ssl_port && !*c->management_ssl.certfile)
        return (int)err_set(err, ERR_INVALID, "management.ssl.certfile is required because management.ssl.port is set");
    if (c->prometheus_ssl_port && !*c->prometheus_ssl.certfile)
        return (int)err_set(err, ERR_INVALID, "prometheus.ssl.certfile is required because prometheus.ssl.port is set");
    if (!c->management_tcp_port && !*c->management_tcp_ip) return 0;
    if (*c->management_tcp)
        return (int)err_set(err, ERR_INVALID,
                            "set either management.tcp, or management.tcp.port and management.tcp.ip, but not both");
    config_join_address(c->management_tcp, c->management_tcp_ip,
                        c->management_tcp_port ? c->management_tcp_port : MANAGEMENT_PORT);
    c->management_tcp_port = 0;
    *c->management_tcp_ip = '\0';
    return 0;
}
