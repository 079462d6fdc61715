#include "config/plugins.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "config/config_internal.h"

enum {
    MANAGEMENT = 1 << CONFIG_PLUGIN_MANAGEMENT,
    PROMETHEUS = 1 << CONFIG_PLUGIN_PROMETHEUS,
    STREAM = 1 << CONFIG_PLUGIN_STREAM,
    STOMP = 1 << CONFIG_PLUGIN_STOMP,
    WEB_STOMP = 1 << CONFIG_PLUGIN_WEB_STOMP,
    WEB_AMQP = 1 << CONFIG_PLUGIN_WEB_AMQP,
    MQTT = 1 << CONFIG_PLUGIN_MQTT,
    WEB_MQTT = 1 << CONFIG_PLUGIN_WEB_MQTT,
};
enum { MANAGEMENT_PORT = 15672, PROMETHEUS_PORT = 15692, STREAM_PORT = 5552 };

/* ha/ctl/server/plugins.py has the same names, because it also works without a node. A test compares them. */
static const struct plugin {
    const char *name;
    unsigned ports;
} plugins[] = {
    {"rabbitmq_amqp1_0", 0},
    {"rabbitmq_auth_backend_cache", 0},
    {"rabbitmq_auth_backend_http", 0},
    {"rabbitmq_auth_backend_ldap", 0},
    {"rabbitmq_auth_backend_oauth2", 0},
    {"rabbitmq_auth_mechanism_ssl", 0},
    {"rabbitmq_consistent_hash_exchange", 0},
    {"rabbitmq_delayed_message_exchange", 0},
    {"rabbitmq_event_exchange", 0},
    {"rabbitmq_federation", 0},
    {"rabbitmq_federation_management", MANAGEMENT},
    {"rabbitmq_federation_prometheus", PROMETHEUS},
    {"rabbitmq_management", MANAGEMENT},
    {"rabbitmq_management_agent", 0},
    {"rabbitmq_message_deduplication", 0},
    {"rabbitmq_mqtt", MQTT},
    {"rabbitmq_peer_discovery_common", 0},
    {"rabbitmq_peer_discovery_k8s", 0},
    {"rabbitmq_prometheus", PROMETHEUS},
    {"rabbitmq_random_exchange", 0},
    {"rabbitmq_recent_history_exchange", 0},
    {"rabbitmq_sharding", 0},
    {"rabbitmq_shovel", 0},
    {"rabbitmq_shovel_management", MANAGEMENT},
    {"rabbitmq_shovel_prometheus", PROMETHEUS},
    {"rabbitmq_stomp", STOMP},
    {"rabbitmq_stream", STREAM},
    {"rabbitmq_stream_management", STREAM | MANAGEMENT},
    {"rabbitmq_web_amqp", WEB_AMQP},
    {"rabbitmq_web_dispatch", 0},
    {"rabbitmq_web_mqtt", MQTT | WEB_MQTT},
    {"rabbitmq_web_stomp", STOMP | WEB_STOMP},
};
enum { PLUGIN_COUNT = sizeof plugins / sizeof plugins[0] };

static const struct plugin *find(const char *name)
{
    for (size_t i = 0; i < PLUGIN_COUNT; i++)
        if (!strcmp(plugins[i].name, name)) return &plugins[i];
    return NULL;
}

const char *config_plugin_name(size_t index)
{
    return index < PLUGIN_COUNT ? plugins[index].name : NULL;
}

bool config_plugin_needs(const char *name, enum config_plugin_port port)
{
    const struct plugin *plugin = find(name);
    return plugin && (plugin->ports >> port & 1);
}

static bool configures_streams(const struct config *c)
{
    for (int i = 0; i < CONFIG_LIST_MAX; i++)
        if (*c->stream_tcp[i] || *c->stream_ssl[i]) return true;
    return *c->stream_tcp_none != '\0';
}

bool config_plugin_address(const struct config *c, enum config_plugin_port port, char address[CONFIG_TEXT_MAX])
{
    if (port == CONFIG_PLUGIN_WEB_AMQP) return config_web_amqp_address(c, address);
    if (port == CONFIG_PLUGIN_STOMP || port == CONFIG_PLUGIN_WEB_STOMP)
        return config_protocol_address(c, CONFIG_PROTOCOL_STOMP, port == CONFIG_PLUGIN_WEB_STOMP, address);
    if (port == CONFIG_PLUGIN_MQTT || port == CONFIG_PLUGIN_WEB_MQTT)
        return config_protocol_address(c, CONFIG_PROTOCOL_MQTT, port == CONFIG_PLUGIN_WEB_MQTT, address);
    if (port == CONFIG_PLUGIN_MANAGEMENT && !*c->management_tcp && !c->management_tcp_port && !c->management_ssl_port)
        config_join_address(address, c->management_tcp_ip, MANAGEMENT_PORT);
    else if (port == CONFIG_PLUGIN_PROMETHEUS && !c->prometheus_tcp_port && !c->prometheus_ssl_port &&
             !*c->prometheus_tcp_none)
        config_join_address(address, c->prometheus_tcp_ip, PROMETHEUS_PORT);
    else if (port == CONFIG_PLUGIN_STREAM && !configures_streams(c)) config_join_address(address, "", STREAM_PORT);
    else return false;
    return true;
}

/* Splits an Erlang list of atoms, or names with commas between them. Writes into `text`.
 * People also comment lines out with `#`, and such a line must not open a port. */
static void split_names(char *text, void (*each)(void *arg, const char *name), void *arg)
{
    static const char separators[] = "[], '\"\t\r\n.";
    for (char *comment = strpbrk(text, "%#"); comment; comment = strpbrk(comment, "%#"))
        memset(comment, ' ', strcspn(comment, "\n"));
    char *rest = NULL;
    for (char *name = strtok_r(text, separators, &rest); name; name = strtok_r(NULL, separators, &rest))
        each(arg, name);
}

int config_plugins_read(const char *path, void (*each)(void *arg, const char *name), void *arg, struct err *err)
{
    if (access(path, F_OK) && (errno == ENOENT || errno == ENOTDIR)) return 0;
    struct buf text = {0};
    int code = config_read_text(path, CONFIG_PLUGINS_FILE_MAX, &text, err);
    buf_put_u8(&text, 0);
    if (!code) split_names((char *)text.data, each, arg);
    buf_close(&text);
    return code;
}

struct source {
    struct config *config;
    const char *origin;
};

static void enable(void *arg, const char *name)
{
    const struct source *source = arg;
    struct config *c = source->config;
    if (!find(name))
        config_warn(c, "%s: the plugin %s is not available in Warren and is ignored", source->origin, name);
    c->plugin_management |= config_plugin_needs(name, CONFIG_PLUGIN_MANAGEMENT);
    c->plugin_prometheus |= config_plugin_needs(name, CONFIG_PLUGIN_PROMETHEUS);
    c->plugin_stream |= config_plugin_needs(name, CONFIG_PLUGIN_STREAM);
    c->protocols[CONFIG_PROTOCOL_STOMP].plugin |= config_plugin_needs(name, CONFIG_PLUGIN_STOMP);
    c->protocols[CONFIG_PROTOCOL_STOMP].web.plugin |= config_plugin_needs(name, CONFIG_PLUGIN_WEB_STOMP);
    c->protocols[CONFIG_PROTOCOL_MQTT].plugin |= config_plugin_needs(name, CONFIG_PLUGIN_MQTT);
    c->protocols[CONFIG_PROTOCOL_MQTT].web.plugin |= config_plugin_needs(name, CONFIG_PLUGIN_WEB_MQTT);
    c->web_amqp.plugin |= config_plugin_needs(name, CONFIG_PLUGIN_WEB_AMQP);
    c->plugin_event_exchange |= !strcmp(name, "rabbitmq_event_exchange");
}

void config_load_plugins(struct config *c, const char *path)
{
    struct err err;
    if (!strcmp(c->plugins_file, path)) return;
    if (!*c->plugins_file || !access(path, F_OK)) snprintf(c->plugins_file, sizeof c->plugins_file, "%s", path);
    if (config_plugins_read(path, enable, &(struct source){c, path}, &err)) config_warn(c, "%s", err.text);
}

void config_take_plugins(struct config *c, const char *variable)
{
    const char *names = getenv(variable);
    if (!names) return;
    char *text = mem_strdup(names);
    split_names(text, enable, &(struct source){c, variable});
    mem_free(text);
}
