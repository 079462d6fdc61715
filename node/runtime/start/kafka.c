#include "node/runtime/start/kafka.h"

#include <stdio.h>
#include <stdlib.h>

#include "node/protocols/rules/access.h"
#include "router/cluster_settings.h"

struct kafka_settings kafka_settings_of(const struct config *c, atomic_uint *connections)
{
    const struct config_kafka *kafka = &c->kafka;
    const char *user = *kafka->default_user ? kafka->default_user : c->amqp10.anonymous_user;
    return (struct kafka_settings){
        .vhost = kafka->vhost,
        .anonymous_user = kafka->allow_anonymous && strcmp(user, "none") != 0 ? user : NULL,
        .anonymous_password = *kafka->default_pass ? kafka->default_pass : c->amqp10.anonymous_pass,
        .ssl_cert_login = kafka->ssl_cert_login,
        .ignores_colons = kafka->ignores_colons,
        .creates_topics = kafka->creates_topics,
        .default_partitions = (uint32_t)kafka->default_partitions,
        .default_retention_ms = kafka->default_retention_ms,
        .default_retention_bytes = kafka->default_retention_bytes,
        .request_size_max = (uint32_t)kafka->request_size_max,
        .initial_rebalance_delay_ms = (uint32_t)kafka->initial_rebalance_delay_ms,
        .connection_max = (uint32_t)kafka->connection_max,
        .connections = connections,
        .plain = {kafka->host, (uint16_t)kafka->port},
        .tls = {*kafka->tls_host ? kafka->tls_host : kafka->host, (uint16_t)kafka->tls_port}};
}

bool kafka_has_listener(const struct config *c)
{
    for (int i = 0; i < CONFIG_LIST_MAX; i++)
        if (*c->kafka.tcp[i] || *c->kafka.ssl[i]) return true;
    return false;
}

static void put_address(struct buf *list, const char *key, const char (*listeners)[CONFIG_TEXT_MAX],
                        const struct kafka_advertised *advertised)
{
    const char *first = "";
    char address[CONFIG_TEXT_MAX + sizeof ":65535"];
    for (int i = 0; i < CONFIG_LIST_MAX && !*first; i++) first = listeners[i];
    if (!*first) return;
    const char *colon = strrchr(first, ':');
    struct slice host = *advertised->host ? slice_str(advertised->host) : access_host_of(first);
    if (slice_is(host, "0.0.0.0") || slice_is(host, "::") || slice_is(host, "[::]")) host.size = 0;
    uint16_t port = advertised->port ? advertised->port : (uint16_t)strtoul(colon ? colon + 1 : first, NULL, 10);
    snprintf(address, sizeof address, "%.*s:%u", SLICE_ARG(host), port);
    cluster_settings_put(list, key, address);
}

void kafka_put_addresses(const struct config *c, struct buf *list)
{
    struct kafka_settings settings = kafka_settings_of(c, NULL);
    put_address(list, SETTING_KAFKA_ADDRESS, c->kafka.tcp, &settings.plain);
    put_address(list, SETTING_KAFKA_TLS_ADDRESS, c->kafka.ssl, &settings.tls);
}
