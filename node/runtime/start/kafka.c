#include "node/runtime/start/kafka.h"

#include <stdio.h>

#include "config/advertised.h"
#include "node/protocols/rules/rule.h"
#include "node/runtime/start/advertised.h"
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
        .consumer_session_timeout_ms = (uint32_t)kafka->consumer_session_timeout_ms,
        .offsets_retention_minutes = (uint32_t)kafka->offsets_retention_minutes,
        .connection_max = (uint32_t)kafka->connection_max,
        .connections = connections};
}

bool kafka_has_listener(const struct config *c)
{
    for (int i = 0; i < CONFIG_LIST_MAX; i++)
        if (*c->kafka.tcp[i] || *c->kafka.ssl[i]) return true;
    return false;
}

static void put_addresses(struct buf *out, const char *prefix, struct advertised_list list)
{
    char key[sizeof SETTING_KAFKA_TLS_ADDRESS + CONFIG_TEXT_MAX], text[CONFIG_TEXT_MAX + sizeof ":65535"];
    struct advertised_listener listener;
    for (int i = 0; i < CONFIG_LIST_MAX; i++) {
        if (!*list.listeners[i]) continue;
        advertised_list_describe(&list, i, &listener);
        struct advertised_address address = listener.configured, bound = advertised_parse(list.listeners[i]);
        if (!address.host.size) address.host = bound.host;
        if (config_host_is_wildcard(address.host)) address.host.size = 0;
        snprintf(text, sizeof text, "%.*s:%u", SLICE_ARG(address.host), address.port ? address.port : bound.port);
        snprintf(key, sizeof key, "%s.%s", prefix, listener.name);
        cluster_settings_put(out, key, text);
        if (listener.is_first) cluster_settings_put(out, prefix, text);
    }
}

void kafka_put_addresses(const struct config *c, struct buf *list)
{
    put_addresses(list, SETTING_KAFKA_ADDRESS, advertised_list_of_kafka(c, false));
    put_addresses(list, SETTING_KAFKA_TLS_ADDRESS, advertised_list_of_kafka(c, true));
}
