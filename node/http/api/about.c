/* What this node consists of: ports, exchange types, mechanisms, plugins as RabbitMQ's tools know them. */
#include <openssl/crypto.h>
#include <stdlib.h>

#include "base/version.h"
#include "config/plugins.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/request.h"
#include "node/http/state/peers.h"
#include "router/members.h"

static const char *const exchange_types[][2] = {
    {"direct", "AMQP direct exchange, as per the AMQP specification"},
    {"fanout", "AMQP fanout exchange, as per the AMQP specification"},
    {"headers", "AMQP headers exchange, as per the AMQP specification"},
    {"topic", "AMQP topic exchange, as per the AMQP specification"},
    {"x-consistent-hash", "Consistent Hashing Exchange"},
    {"x-modulus-hash", "Modulus Hashing Exchange"},
    {"x-random", "Random Exchange"},
    {"x-local-random", "Random Exchange that prefers queues led by this node"},
    {"x-recent-history", "Recent History Exchange"},
    {"x-delayed-message", "Delayed Message Exchange"},
    {"x-message-deduplication", "Message Deduplication Exchange"},
    {"x-federation-upstream", "Federation helper"},
};

json_t *exchange_types_json(void)
{
    json_t *types = json_array();
    for (size_t i = 0; i < sizeof exchange_types / sizeof exchange_types[0]; i++) {
        const char *name = exchange_types[i][0], *purpose = strcmp(name, "x-federation-upstream") ? NULL : "federation";
        if (topology_knows_exchange_type(slice_str(name)))
            json_array_append_new(types, json_pack("{s:s, s:s, s:s*, s:b}", "name", name, "description",
                                                   exchange_types[i][1], "internal_purpose", purpose, "enabled", 1));
    }
    return types;
}

/* --- ports --- */

static json_t *host_json(const char *address)
{
    const char *colon = strrchr(address, ':');
    return colon && colon > address ? json_slice(slice_of(address, (size_t)(colon - address))) : json_string("::");
}

static json_t *listener_json(const char *node, const char *protocol, const char *address, bool tls)
{
    const char *colon = strrchr(address, ':');
    return json_pack("{s:s, s:s, s:o, s:i, s:{}, s:b}", "node", node, "protocol", protocol, "ip_address",
                     host_json(address), "port", atoi(colon ? colon + 1 : address), "socket_opts", "tls", tls);
}

const char *listener_protocol(const struct net_entrance *listener)
{
    static const char *const protocols[][2] = {
        [SHARD_SPEAKS_AMQP] = {"amqp", "amqp/ssl"},
        [SHARD_SPEAKS_STREAM] = {"stream", "stream/ssl"},
        [SHARD_SPEAKS_STOMP] = {"stomp", "stomp/ssl"},
        [SHARD_SPEAKS_WEB_STOMP] = {"http/web-stomp", "https/web-stomp"},
        [SHARD_SPEAKS_WEB_AMQP] = {"http/web-amqp", "https/web-amqp"},
        [SHARD_SPEAKS_KAFKA] = {"kafka", "kafka/ssl"},
        [SHARD_SPEAKS_MQTT] = {"mqtt", "mqtt/ssl"},
        [SHARD_SPEAKS_WEB_MQTT] = {"http/web-mqtt", "https/web-mqtt"}};
    return protocols[listener->speaks][listener->tls != NULL];
}

static json_t *listeners_json(struct http *h)
{
    const struct node_settings *settings = node_settings(h->params.node);
    const struct node_listeners *amqp = node_listener_addresses(h->params.node);
    json_t *array = json_array();
    for (size_t i = 0; i < amqp->count; i++) {
        const struct net_entrance *e = &settings->entrances[i];
        json_array_append_new(array, listener_json(settings->name, listener_protocol(e),
                                                   amqp->addresses[i], e->tls != NULL));
    }
    if (settings->cluster_listen)
        json_array_append_new(array, listener_json(settings->name, "clustering", settings->cluster_listen,
                                                   settings->link_listener_tls || h->params.config->cluster_encryption));
    if (h->daemon) json_array_append_new(array, listener_json(settings->name, "http", h->address, false));
    if (h->https) json_array_append_new(array, listener_json(settings->name, "https", h->params.tls.address, true));
    if (h->metrics)
        json_array_append_new(array,
                              listener_json(settings->name, "http/prometheus", h->params.metrics_address, false));
    if (h->metrics_https)
        json_array_append_new(array,
                              listener_json(settings->name, "https/prometheus", h->params.metrics_tls.address, true));
    return array;
}

/* A web port: port as text, as RabbitMQ has it. */
static void add_context(json_t *array, struct http *h, const char *what, const char *path, const char *address,
                        bool tls)
{
    const char *colon = strrchr(address, ':');
    json_t *o = json_pack("{s:s, s:s, s:s, s:s, s:s}", "node", node_settings(h->params.node)->name, "description", what,
                          "path", *path ? path : "/", "port", colon ? colon + 1 : address, "cowboy_opts", "[]");
    json_put(o, "ip", host_json(address));
    json_put(o, "ssl_opts", json_array());
    if (tls) json_put(o, "ssl", json_string("true"));
    json_array_append_new(array, o);
}

static json_t *contexts_json(struct http *h)
{
    json_t *array = json_array();
    const char *prefix = h->params.management->path_prefix;
    if (h->daemon) add_context(array, h, "RabbitMQ Management", prefix, h->address, false);
    if (h->https) add_context(array, h, "RabbitMQ Management", prefix, h->params.tls.address, true);
    if (h->metrics) add_context(array, h, "RabbitMQ Prometheus", "", h->params.metrics_address, false);
    if (h->metrics_https) add_context(array, h, "RabbitMQ Prometheus", "", h->params.metrics_tls.address, true);
    return array;
}

/* --- what it can do --- */

static json_t *mechanisms_json(const struct config *c)
{
    static const char *const known[][2] = {{"PLAIN", "SASL PLAIN authentication mechanism"},
                                           {"AMQPLAIN", "QPid AMQPLAIN mechanism"},
                                           {"EXTERNAL", "TLS peer verification-based authentication plugin"},
                                           {"RABBIT-CR-DEMO", "RabbitMQ Demo challenge-response authentication "
                                                              "mechanism"}};
    json_t *array = json_array();
    bool named = false;
    for (int i = 0; i < CONFIG_LIST_MAX; i++) named |= *c->auth_mechanisms[i] != '\0';
    for (size_t k = 0; k < sizeof known / sizeof known[0]; k++) {
        bool on = !named && k < 2; /* the built-in ones */
        for (int i = 0; i < CONFIG_LIST_MAX; i++) on |= !strcmp(c->auth_mechanisms[i], known[k][0]);
        json_array_append_new(
            array, json_pack("{s:s, s:s, s:b}", "name", known[k][0], "description", known[k][1], "enabled", on));
    }
    return array;
}

static bool listens(struct http *h, enum config_plugin_port port)
{
    static const int protocols[] = {[CONFIG_PLUGIN_STREAM] = SHARD_SPEAKS_STREAM,       [CONFIG_PLUGIN_STOMP] = SHARD_SPEAKS_STOMP,
                                    [CONFIG_PLUGIN_WEB_STOMP] = SHARD_SPEAKS_WEB_STOMP, [CONFIG_PLUGIN_WEB_AMQP] = SHARD_SPEAKS_WEB_AMQP,
                                    [CONFIG_PLUGIN_MQTT] = SHARD_SPEAKS_MQTT,           [CONFIG_PLUGIN_WEB_MQTT] = SHARD_SPEAKS_WEB_MQTT};
    if (port == CONFIG_PLUGIN_MANAGEMENT) return h->daemon || h->https;
    if (port == CONFIG_PLUGIN_PROMETHEUS) return h->metrics || h->metrics_https;
    for (size_t i = 0; i < node_listener_addresses(h->params.node)->count; i++)
        if ((int)node_settings(h->params.node)->entrances[i].speaks == protocols[port]) return true;
    return false;
}

/* RabbitMQ's plugins whose work this node does. As in rabbitmq-plugins, one whose port is closed is not enabled. */
static json_t *plugins_json(struct http *h)
{
    json_t *array = json_array();
    const char *name;
    for (size_t i = 0; (name = config_plugin_name(i)); i++) {
        bool is_enabled = strcmp(name, "rabbitmq_event_exchange") != 0 || event_exchange_exists(h);
        for (enum config_plugin_port port = 0; port < CONFIG_PLUGIN_PORTS; port++)
            is_enabled &= !config_plugin_needs(name, port) || listens(h, port);
        if (is_enabled) json_array_append_new(array, json_string(name));
    }
    return array;
}

/* --- where it is --- */

static json_t *config_files_json(const struct config *c)
{
    json_t *array = json_array();
    for (unsigned i = 0; i < c->origin_count; i++)
        if (strchr(c->origins[i], '/') || strstr(c->origins[i], ".conf"))
            json_array_append_new(array, json_string(c->origins[i]));
    return array;
}

static json_t *log_files_json(const struct logger *l)
{
    json_t *array = json_array();
    if (logger_file(l)) json_array_append_new(array, json_string(logger_file(l)));
    return array;
}

void program_put(json_t *o)
{
    json_put(o, "warren_version", json_string(warren_version));
    json_put(o, "warren_commit", json_string(warren_commit));
    json_put(o, "warren_level", json_integer(LEVEL_NOW));
}

void erlang_put(json_t *o)
{
    json_put(o, "erlang_version", json_string("none"));
    json_put(o, "erlang_full_version", json_string("none: Warren is written in C"));
    json_put(o, "crypto_lib_version", json_string(OpenSSL_version(OPENSSL_VERSION)));
}

void about_put(json_t *o, struct http *h)
{
    const struct node_settings *settings = node_settings(h->params.node);
    json_put(o, "config_files", config_files_json(h->params.config));
    json_put(o, "log_files", log_files_json(settings->logger));
    json_put(o, "db_dir", json_string(settings->data_dir));
    json_put(o, "enabled_plugins", plugins_json(h));
    json_put(o, "applications",
             json_pack("[{s:s, s:s, s:s}]", "name", "rabbit", "description", h->params.product, "version",
                       h->params.version));
    json_put(o, "auth_mechanisms", mechanisms_json(h->params.config));
    json_put(o, "exchange_types", exchange_types_json());
    json_put(o, "contexts", contexts_json(h));
    json_put(o, "listeners", listeners_json(h));
}

static void put_key(void *arg, const char *name, const char *value)
{
    json_put(arg, name, json_slice(slice_str(value)));
}

json_t *configuration_of_question(struct http *h, struct slice name)
{
    if (!slice_is(name, node_settings(h->params.node)->name)) return NULL;
    json_t *o = json_object();
    config_show(h->params.config, put_key, o);
    return o;
}

/* /api/config/effective: of the node that is asked, or of the one in `?node=`. */
void api_effective_config(struct request *r, struct answer *a)
{
    const char *given = request_query(r, "node"), *name = given ? given : node_settings(r->http->params.node)->name;
    json_t *found = configuration_of_question(r->http, slice_str(name));
    if (!found) {
        json_t *question = json_sprintf("configuration\n%s", name);
        found = question ? peers_ask_for_object(r->http->peers, json_string_value(question)) : NULL;
        json_decref(question);
    }
    if (found) answer_json(a, found);
    else answer_not_found(a);
}
