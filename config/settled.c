/* RabbitMQ's keys about security that are not in the table. None of them is ignored: what one asks for is so here anyway,
 * or the start is refused. */
#include <fnmatch.h>

#include "config/config_internal.h"

static const char in_a_file[] = "inline values are not supported; use the corresponding key for a PEM file";
static const char in_the_uri[] = "each shovel and federation upstream takes its TLS options from its URI; set them there";
static const char no_psk[] =
    "pre-shared keys (PSK) are not supported; authenticate clients with certificates or passwords";

static const struct {
    const char *pattern;
    const char *fine; /* a pattern of values that hold here already */
    const char *reason;
} settled[] = {
    /* TLS: renegotiation is refused, sessions are not resumed, SSL 3 is not spoken */
    {"ssl_allow_poodle_attack", "*", NULL},
    {"*ssl*.secure_renegotiate", "*", NULL},
    {"*ssl*.reuse_session*", "*", NULL},
    {"definitions.tls.secure_renegotiate", "*", NULL},
    {"definitions.tls.reuse_session*", "*", NULL},
    {"ssl_options", "none", "set individual keys such as ssl_options.certfile instead"},
    {"management.listener.ssl_opts", "none", "set individual keys such as management.ssl.certfile instead"},
    {"auth_http.ssl_options", "none", "set individual keys such as auth_http.ssl_options.cacertfile instead"},
    {"auth_http.ssl_options.dh*", "*", NULL}, /* The server chooses these parameters. */
    {"ssl_options.crl_sources.*", "", "revocation lists are read only from ssl_options.crlfile"},
    {"*ssl*.user_lookup_fun", "", no_psk},
    {"*ssl*.psk_identity", "", no_psk},
    {"*ssl*.cert", "", in_a_file},
    {"*ssl*.cacerts.*", "", in_a_file},
    {"*ssl*.key.*", "", in_a_file},
    {"*ssl*.dh", "", in_a_file},
    {"definitions.tls.cert", "", in_a_file},
    {"definitions.tls.cacerts.*", "", in_a_file},
    /* asked of a client of TLS: only servers have a choice there */
    {"auth_http.ssl_options.fail_if_no_peer_cert", "*", NULL},
    {"auth_http.ssl_options.honor_*", "*", NULL},
    {"auth_http.ssl_options.client_renegotiation", "*", NULL},
    {"auth_http.ssl_options.hostname_verification", "*", NULL}, /* names with a star are understood always */
    {"auth_http.ssl_options.sni", "none", "the server name (SNI) is always the host name in the URL; remove this key"},
    {"auth_http.authorization_failure_disclosure", "false",
     "Warren does not disclose the HTTP auth backend's reasons to clients; set it to false"},
    {"definitions.tls.fail_if_no_peer_cert", "*", NULL},
    {"definitions.tls.dh", "*", NULL},
    {"log.syslog.ssl_options.*", "",
     "syslog over TLS is not supported; remove this key if the log can be sent unencrypted"},
    {"amqp*_client.ssl_options", "none", in_the_uri},
    {"amqp*_client.ssl_options.verify", "verify_peer", in_the_uri},
    {"amqp*_client.ssl_options.log_alert", "*", NULL},
    {"amqp*_client.ssl_options.*", "", in_the_uri},
    /* who may log in */
    {"web_*.allow_origins", "none", "list each origin in a numbered key, such as web_mqtt.allow_origins.1"},
    {"web_*.strict_origin_validation", "false", "a request without an Origin header is always accepted; remove this key"},
    {"trust_store.refresh_interval", "*", NULL},
    {"trust_store.*", "",
     "the trust store is not supported; client certificates are verified only against ssl_options.cacertfile"},
    /* Ignoring it would end sessions, with their messages, sooner than it asks. */
    {"mqtt.subscription_ttl", "", "use mqtt.max_session_expiry_interval_seconds, which is in seconds"},
    /* the management port */
    {"management.cors.allow_origins", "none", "use numbered keys, such as management.cors.allow_origins.1"},
    {"http_dispatch.auth_backends.*", "", "the HTTP API has no backends of its own; list them in auth_backends"},
    {"management.listeners.*", "", "use management.tcp.ip and .port, or management.ssl.ip and .port; there is one listener of each"},
    {"prometheus.listeners.*", "", "use prometheus.tcp.ip and .port, or prometheus.ssl.ip and .port; there is one listener of each"},
    {"management.uaa_*", "*", NULL},
    {"management.restrictions.*", "false",
     "Warren cannot restrict what administrators do; remove this key and give the administrator tag only to trusted "
     "users"},
    {"management.require_auth_for_api_*", "*", NULL}, /* there is no such page */
};

bool config_is_about_security(const char *name)
{
    static const char *const patterns[] = {"*ssl*",       "*tls*",        "*auth*",       "*user*",    "*listen*",
                                           "*pass*",      "*permission*", "*credential*", "*decoder*", "*trust*",
                                           "*interface*", "*secret*",     "*.ip"};
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++)
        if (!fnmatch(patterns[i], name, 0)) return true;
    return false;
}

/* "*" fits the empty value, too; an empty pattern fits nothing. */
static bool is_fine(const char *fine, const char *value)
{
    return *fine && !fnmatch(fine, value, 0);
}

bool config_settled(const char *name, const char *value, const char **reason)
{
    for (size_t i = 0; i < sizeof settled / sizeof settled[0]; i++) {
        if (fnmatch(settled[i].pattern, name, 0)) continue;
        *reason = is_fine(settled[i].fine, value) ? NULL : settled[i].reason;
        return true;
    }
    return false;
}
