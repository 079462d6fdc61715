#include "node/runtime/start/security.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "node/runtime/shard/member_files.h"
#include "node/runtime/start/kafka.h"
#include "replication/link/encryption.h"
#include "replication/sys/tls_config.h"
#include "replication/sys/tls_watch.h"

static const char *const link_key = "cluster.ssl";
static const char *const web_keys[SHARD_PROTOCOLS] = {[SHARD_SPEAKS_WEB_STOMP] = "web_stomp.ssl",
                                                      [SHARD_SPEAKS_WEB_MQTT] = "web_mqtt.ssl",
                                                      [SHARD_SPEAKS_WEB_AMQP] = "web_amqp.ssl"};

static int open_context(struct security *s, struct tls_context **context, const struct tls_settings *t, struct err *err)
{
    if (!t->client) tls_watch_add(s->watch, NULL, t); /* The dialler has the files of the peers' listener. */
    return tls_context_open(context, t, err);
}

static int open_clients(struct security *s, const struct config *c, struct err *err)
{
    const struct config_server_names *names = &c->sni;
    struct tls_settings t = tls_settings_of("ssl_options", &c->ssl, &c->ssl_options);
    for (int i = 0; i <= CONFIG_SNI_MAX; i++)
        if (*names->hostname[i] || *names->certfile[i] || *names->keyfile[i])
            t.names[t.name_count++] =
                (struct tls_server_name){names->hostname[i], names->certfile[i], names->keyfile[i]};
    return open_context(s, &s->clients, &t, err);
}

static int open_https(struct security *s, const struct config *c, struct err *err)
{
    const struct tls_settings management = tls_settings_of("management.ssl", &c->management_ssl, &c->management_rules),
                              metrics = tls_settings_of("prometheus.ssl", &c->prometheus_ssl, &c->prometheus_rules);
    int code = c->management_ssl_port ? open_context(s, &s->https, &management, err) : 0;
    return !code && c->prometheus_ssl_port ? open_context(s, &s->metrics, &metrics, err) : code;
}

/* A file of another machine may name some that this OpenSSL does not have. */
static void warn_of_ciphers(const struct config_tls_rules *r, const char *key, struct logger *logger)
{
    for (int i = 0; i < CONFIG_LIST_MAX; i++)
        if (*r->ciphers[i] && !tls_cipher_name(r->ciphers[i]))
            logger_printf(logger, LOG_WARN, -1, "node cipher_skipped key=%s.ciphers.%d name=%s", key, i, r->ciphers[i]);
}

/* Both ends show a certificate of the cluster's own authority. */
static int open_links(struct security *s, const struct config *c, struct err *err)
{
    struct tls_settings t = {
        .key = link_key,
        .cacertfile = c->cluster_ssl.cacertfile,
        .certfile = c->cluster_ssl.certfile,
        .keyfile = c->cluster_ssl.keyfile,
        .password = c->cluster_ssl.password,
        .verify_peer = true,
        .fail_if_no_peer_cert = true,
        .depth = 10,
        .versions = TLS_VERSION_1_3,
    };
    int code = open_context(s, &s->link_listener, &t, err);
    t.client = true;
    return code ? code : open_context(s, &s->link_dialler, &t, err);
}

/* The recorded feature level applies from the first contact with a peer, long before the topology has been replayed. */
static void open_link_encryption(struct security *s, const struct config *c, const struct node_settings *settings)
{
    struct roster *roster = mem_alloc(sizeof *roster);
    s->link_encryption = link_encryption_create(slice_of(settings->secret, settings->secret_size), settings->old_secret,
                                                c->cluster_encryption);
    member_files_read_roster(settings, roster, NULL); /* The node reports a damaged file when it opens. */
    if (roster->level >= LINK_LEVEL_OF_ENCRYPTION) link_encryption_exclude_older(s->link_encryption);
    mem_free(roster);
}

static int read_trusted(struct security *s, const struct config *c, size_t *count, struct err *err)
{
    for (int i = 0; i < CONFIG_LIST_MAX; i++) {
        if (!*c->proxy_trusted[i]) continue;
        int code = net_range_parse(c->proxy_trusted[i], &s->trusted[(*count)++], err);
        if (code) return (int)err_wrap(err, "proxy_protocol.trusted.%d", i);
    }
    return 0;
}

/* Does nothing for an empty address. */
static int add_listener(struct security *s, const char *address, struct net_entrance entrance,
                        struct node_listeners *listeners, struct err *err)
{
    if (!*address) return 0;
    if (listeners->count == NODE_LISTENERS_MAX)
        return (int)err_set(err, ERR_INVALID, "too many listeners: a node can have at most %d listeners for clients",
                            NODE_LISTENERS_MAX);
    s->entrances[listeners->count] = entrance;
    listeners->addresses[listeners->count++] = address;
    return 0;
}

static int add_listeners(struct security *s, const char (*addresses)[CONFIG_TEXT_MAX], struct net_entrance entrance,
                         struct node_listeners *listeners, struct err *err)
{
    int code = 0;
    for (int i = 0; i < CONFIG_LIST_MAX && !code; i++) code = add_listener(s, addresses[i], entrance, listeners, err);
    return code;
}

static int add_advertised(struct security *s, struct advertised_list list, struct net_entrance entrance,
                          struct node_listeners *listeners, struct err *err)
{
    for (int i = 0; i < CONFIG_LIST_MAX; i++) {
        size_t at = listeners->count;
        if (!*list.listeners[i]) continue;
        int code = add_listener(s, list.listeners[i], entrance, listeners, err);
        if (code) return code;
        advertised_list_describe(&list, i, &s->advertised[at]);
        s->entrances[at].context = &s->advertised[at];
    }
    return 0;
}

static void fill_mechanisms(struct security *s, const struct config *c, struct node_settings *settings)
{
    size_t used = 0;
    settings->session.mechanisms = NULL;
    for (int i = 0; i < CONFIG_LIST_MAX && used < sizeof s->mechanisms; i++) {
        if (*c->auth_mechanisms[i]) settings->session.mechanisms = s->mechanisms;
        if (*c->auth_mechanisms[i] && strcmp(c->auth_mechanisms[i], "ANONYMOUS") != 0) /* See amqp10.c for that one. */
            used += (size_t)snprintf(s->mechanisms + used, sizeof s->mechanisms - used, "%s%s", used ? " " : "",
                                     c->auth_mechanisms[i]);
    }
}

static enum net_proxy proxy_mode(const char *setting)
{
    return !strcmp(setting, "true") ? NET_PROXY_NEEDED : !strcmp(setting, "auto") ? NET_PROXY_AUTO : NET_PROXY_NONE;
}

static int add_websocket(struct security *s, const struct config_websocket *web, enum shard_speaks speaks,
                         struct node_listeners *listeners, struct err *err)
{
    const struct tls_settings tls = tls_settings_of(web_keys[speaks], &web->tls, &web->rules);
    struct net_entrance entrance = s->plain_entrances[SHARD_SPEAKS_AMQP];
    entrance.speaks = speaks;
    entrance.proxy = proxy_mode(web->proxy_protocol);
    s->plain_entrances[speaks] = entrance;
    int code = add_listener(s, web->tcp, entrance, listeners, err);
    if (!code && *web->ssl) code = open_context(s, &s->web[speaks], &tls, err);
    entrance.tls = s->web[speaks];
    return code ? code : add_listener(s, web->ssl, entrance, listeners, err);
}

/* Adds the listeners of STOMP or MQTT, and those for its WebSockets. */
static int add_protocol(struct security *s, const struct config *c, enum config_protocol protocol,
                        struct node_listeners *listeners, struct err *err)
{
    const struct config_listeners *l = &c->protocols[protocol];
    bool is_mqtt = protocol == CONFIG_PROTOCOL_MQTT;
    if (l->off) return 0;
    s->socket_options[protocol] = (struct net_options){.nodelay = l->nodelay,
                                                       .keepalive = l->keepalive,
                                                       .send_buffer = (int)l->sndbuf,
                                                       .receive_buffer = (int)l->recbuf};
    struct net_entrance entrance = s->plain_entrances[SHARD_SPEAKS_AMQP];
    entrance.speaks = is_mqtt ? SHARD_SPEAKS_MQTT : SHARD_SPEAKS_STOMP;
    entrance.proxy = proxy_mode(l->proxy_protocol);
    entrance.options = &s->socket_options[protocol];
    entrance.backlog = (int)l->backlog;
    s->plain_entrances[entrance.speaks] = entrance;
    int code = add_listeners(s, l->tcp, entrance, listeners, err);
    if (!code && !s->clients && config_list_is_set(l->ssl)) code = open_clients(s, c, err);
    entrance.tls = s->clients;
    if (!code) code = add_listeners(s, l->ssl, entrance, listeners, err);
    if (code) return code;
    return add_websocket(s, &l->web, is_mqtt ? SHARD_SPEAKS_WEB_MQTT : SHARD_SPEAKS_WEB_STOMP, listeners, err);
}

static int add_kafka(struct security *s, const struct config *c, struct node_listeners *listeners, struct err *err)
{
    struct net_entrance entrance = s->plain_entrances[SHARD_SPEAKS_AMQP];
    entrance.speaks = SHARD_SPEAKS_KAFKA;
    entrance.proxy = proxy_mode(c->kafka.proxy_protocol);
    int code = add_advertised(s, advertised_list_of_kafka(c, false), entrance, listeners, err);
    if (!code && !s->clients && config_list_is_set(c->kafka.ssl)) code = open_clients(s, c, err);
    entrance.tls = s->clients;
    return code ? code : add_advertised(s, advertised_list_of_kafka(c, true), entrance, listeners, err);
}

int security_open(struct security *s, const struct config *c, struct node_listeners *listeners,
                  struct node_settings *settings, struct err *err)
{
    *s = (struct security){.watch = settings->certificates};
    struct net_entrance entrance = {.trusted = s->trusted, .proxy = proxy_mode(c->proxy_protocol)};
    int code = read_trusted(s, c, &entrance.trusted_count, err);
    if (!code)
        code = certificate_login_parse(&settings->certificate_login, c->ssl_cert_login_from, c->ssl_cert_login_san_type,
                                       (unsigned)c->ssl_cert_login_san_index, err);
    if (!code) code = add_listeners(s, c->listeners_tcp, entrance, listeners, err);
    struct net_entrance streams = entrance;
    streams.speaks = SHARD_SPEAKS_STREAM;
    s->plain_entrances[SHARD_SPEAKS_AMQP] = entrance;
    s->plain_entrances[SHARD_SPEAKS_STREAM] = streams;
    s->added_stream_listener.configured = (struct advertised_address){slice_str(c->stream_host), (uint16_t)c->stream_port};
    s->plain_entrances[SHARD_SPEAKS_STREAM].context = &s->added_stream_listener;
    if (!code) code = add_advertised(s, advertised_list_of_streams(c, false), streams, listeners, err);
    if (!code && (config_list_is_set(c->listeners_ssl) || config_list_is_set(c->stream_ssl)))
        code = open_clients(s, c, err);
    entrance.tls = streams.tls = s->clients;
    if (!code) code = add_listeners(s, c->listeners_ssl, entrance, listeners, err);
    if (!code) code = add_advertised(s, advertised_list_of_streams(c, true), streams, listeners, err);
    stomp_setup_init(&s->stomp, c, settings);
    if (!code) code = mqtt_setup_init(&s->mqtt, c, settings, err);
    for (enum config_protocol p = 0; p < CONFIG_PROTOCOLS && !code; p++) code = add_protocol(s, c, p, listeners, err);
    settings->kafka = kafka_settings_of(c, &s->kafka_connections);
    if (!code) code = add_kafka(s, c, listeners, err);
    amqp10_setup_init(&s->amqp10, c, settings);
    if (!code) code = add_websocket(s, &c->web_amqp, SHARD_SPEAKS_WEB_AMQP, listeners, err);
    if (!code && *c->cluster_ssl.certfile) code = open_links(s, c, err);
    else if (!code && settings->cluster_listen) open_link_encryption(s, c, settings);
    if (!code) code = open_https(s, c, err);
    if (code) security_close(s);
    warn_of_ciphers(&c->ssl_options, "ssl_options", settings->logger);
    warn_of_ciphers(&c->management_rules, "management.ssl", settings->logger);
    warn_of_ciphers(&c->prometheus_rules, "prometheus.ssl", settings->logger);
    warn_of_ciphers(&c->protocols[CONFIG_PROTOCOL_STOMP].web.rules, "web_stomp.ssl", settings->logger);
    warn_of_ciphers(&c->protocols[CONFIG_PROTOCOL_MQTT].web.rules, "web_mqtt.ssl", settings->logger);
    warn_of_ciphers(&c->web_amqp.rules, "web_amqp.ssl", settings->logger);
    fill_mechanisms(s, c, settings);
    settings->entrances = s->entrances;
    settings->plain_entrances = s->plain_entrances;
    settings->link_listener_tls = s->link_listener;
    settings->link_dialler_tls = s->link_dialler;
    settings->link_encryption = s->link_encryption;
    settings->tls_handshake_timeout_ms = (uint32_t)c->ssl_handshake_timeout_ms;
    return code;
}

static void reload(struct tls_context *c, const char *key, bool all, struct logger *logger)
{
    struct err err;
    char until[32];
    if (!c || (!all && !tls_context_changed(c))) return;
    if (tls_context_reload(c, &err)) {
        logger_printf(
            logger, LOG_ERROR, -1,
            "node certificates_kept error=\"%s\" action=\"the previous certificates remain in use; fix the new files\"",
            err.text);
        return;
    }
    time_t end = (time_t)tls_context_not_after(c);
    struct tm tm;
    gmtime_r(&end, &tm);
    strftime(until, sizeof until, "%Y-%m-%dT%H:%M:%SZ", &tm);
    logger_printf(logger, LOG_INFO, -1, "node certificates_read key=%s valid_until=%s", key, until);
}

void security_reload(struct security *s, bool all, struct logger *logger)
{
    reload(s->clients, "ssl_options", all, logger);
    for (size_t i = 0; i < SHARD_PROTOCOLS; i++) reload(s->web[i], web_keys[i], all, logger);
    reload(s->link_listener, link_key, all, logger);
    reload(s->link_dialler, link_key, all, logger);
}

void security_close(struct security *s)
{
    if (s->clients) tls_context_close(s->clients);
    if (s->link_listener) tls_context_close(s->link_listener);
    if (s->link_dialler) tls_context_close(s->link_dialler);
    link_encryption_destroy(s->link_encryption);
    s->link_encryption = NULL;
    if (s->https) tls_context_close(s->https);
    if (s->metrics) tls_context_close(s->metrics);
    for (size_t i = 0; i < SHARD_PROTOCOLS; i++) {
        if (s->web[i]) tls_context_close(s->web[i]);
        s->web[i] = NULL;
    }
    s->clients = s->link_listener = s->link_dialler = s->https = s->metrics = NULL;
}
