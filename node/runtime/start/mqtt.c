#include "node/runtime/start/mqtt.h"

#include "node/formats/mqtt/topic.h"

static void fill_websocket(struct mqtt_setup *setup, const struct config_websocket *web)
{
    size_t count = 0;
    for (int i = 0; i < CONFIG_LIST_MAX; i++)
        if (*web->origins[i]) setup->origins[count++] = web->origins[i];
    setup->websocket = (struct websocket_settings){
        .path = web->path, .subprotocols = mqtt_subprotocols, .origins = setup->origins, .is_strict = true};
}

/* RabbitMQ had mqtt.default_user and mqtt.default_pass up to 3.13, and has had anonymous_login_* since. */
static void fill_anonymous_login(struct mqtt_settings *settings, const struct config *c)
{
    const char *user = *c->mqtt.default_user ? c->mqtt.default_user : c->amqp10.anonymous_user;
    if (!c->mqtt.allow_anonymous || strcmp(user, "none") == 0) return;
    settings->anonymous_user = user;
    settings->anonymous_password = *c->mqtt.default_pass ? c->mqtt.default_pass : c->amqp10.anonymous_pass;
}

static struct mqtt_settings shared_settings(const struct config_mqtt *mqtt)
{
    return (struct mqtt_settings){
        .vhost = mqtt->vhost,
        .exchange = mqtt->exchange,
        .ssl_cert_login = mqtt->ssl_cert_login,
        .ignores_colons = mqtt->ignores_colons,
        .disconnect_on_unauthorized = mqtt->disconnect_on_unauthorized,
        .annotates_client_id = mqtt->annotates_client_id,
        .key_style = (mqtt->sparkplug ? MQTT_KEYS_SPARKPLUG : 0U) | (mqtt->escapes_topics ? MQTT_KEYS_ESCAPED : 0U),
        .login_timeout_ms = (uint32_t)mqtt->login_timeout_ms,
        .connect_size_max = (uint32_t)mqtt->connect_size_max,
        .packet_size_max = (uint32_t)mqtt->packet_size_max,
        .session_expiry_max_s = (uint32_t)mqtt->session_expiry_max_s,
        .keepalive_max_s = (uint16_t)mqtt->keepalive_max_s,
        .prefetch = (uint16_t)mqtt->prefetch,
        .topic_alias_max = (uint16_t)mqtt->topic_alias_max,
        .session_max = (uint32_t)mqtt->session_max,
        .retained = {.messages = (uint64_t)mqtt->retained_max, .bytes = (uint64_t)mqtt->retained_bytes_max}};
}

int mqtt_setup_init(struct mqtt_setup *setup, const struct config *c, struct node_settings *settings, struct err *err)
{
    const struct config_listeners *listeners = &c->protocols[CONFIG_PROTOCOL_MQTT];
    fill_websocket(setup, &listeners->web);
    settings->mqtt = shared_settings(&c->mqtt);
    fill_anonymous_login(&settings->mqtt, c);
    settings->web_mqtt = settings->mqtt;
    settings->mqtt.connection_max = (uint32_t)listeners->connection_max;
    settings->mqtt.connections = &setup->connections;
    settings->web_mqtt.connection_max = (uint32_t)listeners->web.connection_max;
    settings->web_mqtt.connections = &setup->web_connections;
    settings->web_mqtt.websocket = &setup->websocket;
    settings->mqtt_client_id = *c->mqtt.client_id_from ? &setup->client_id : NULL;
    if (!settings->mqtt_client_id) return 0;
    return certificate_login_parse(&setup->client_id, c->mqtt.client_id_from, c->mqtt.client_id_san_type,
                                   (unsigned)c->mqtt.client_id_san_index, err);
}
