/* The protocols that plugins enable, STOMP and MQTT: whether their keys take effect, and which listeners follow. */
#include "config/config_internal.h"

static const struct {
    const char *prefix, *web_prefix;
    int port, web_port;
} protocols[CONFIG_PROTOCOLS] = {
    [CONFIG_PROTOCOL_STOMP] = {"stomp", "web_stomp", 61613, 15674},
    [CONFIG_PROTOCOL_MQTT] = {"mqtt", "web_mqtt", 1883, 15675},
};

/* Returns what follows "PREFIX." in `key`, or NULL. */
static const char *after(const char *key, const char *prefix)
{
    size_t size = strlen(prefix);
    return strncmp(key, prefix, size) == 0 && key[size] == '.' ? key + size + 1 : NULL;
}

enum config_protocol config_protocol_of(const char *key)
{
    for (enum config_protocol p = 0; p < CONFIG_PROTOCOLS; p++) {
        const char *rest = after(key, protocols[p].prefix);
        if (rest ? strcmp(rest, "enabled") != 0 : after(key, protocols[p].web_prefix) != NULL) return p;
    }
    return CONFIG_PROTOCOLS;
}

int config_protocol_defer_error(struct config *c, const char *key, int code, const struct err *err)
{
    enum config_protocol p = config_protocol_of(key);
    if (p == CONFIG_PROTOCOLS) return code;
    struct config_listeners *l = &c->protocols[p];
    if (code && !*l->error) snprintf(l->error, sizeof l->error, "%s", err->text);
    return 0;
}

bool config_list_is_set(const char (*list)[CONFIG_TEXT_MAX])
{
    for (int i = 0; i < CONFIG_LIST_MAX; i++)
        if (*list[i]) return true;
    return false;
}

bool config_protocol_address(const struct config *c, enum config_protocol p, bool web, char address[CONFIG_TEXT_MAX])
{
    const struct config_listeners *l = &c->protocols[p];
    config_join_address(address, web ? l->web.tcp_ip : "", web ? protocols[p].web_port : protocols[p].port);
    if (l->off || c->node_witness) return false;
    if (web) return !*l->web.tcp && !*l->web.tcp_none && !l->web.ssl_port;
    return !config_list_is_set(l->tcp) && !config_list_is_set(l->ssl) && !*l->tcp_none;
}

static void place_listeners(struct config *c, enum config_protocol p)
{
    struct config_listeners *l = &c->protocols[p];
    char address[CONFIG_TEXT_MAX];
    if (*l->tcp_none) memset(l->tcp, 0, sizeof l->tcp);
    if (*l->ssl_none) memset(l->ssl, 0, sizeof l->ssl);
    config_place_websocket(&l->web);
    if (l->plugin && config_protocol_address(c, p, false, address)) memcpy(l->tcp[0], address, sizeof address);
    if (l->web.plugin && config_protocol_address(c, p, true, address)) memcpy(l->web.tcp, address, sizeof address);
}

static int check_values(const struct config *c, enum config_protocol p, struct err *err)
{
    const struct config_listeners *l = &c->protocols[p];
    const char *prefix = protocols[p].prefix;
    if (*l->error) return (int)err_set(err, ERR_INVALID, "%s", l->error);
    if (config_list_is_set(l->ssl) && !*c->ssl.certfile)
        return (int)err_set(err, ERR_INVALID, "ssl_options.certfile is required because %s.listeners.ssl is set",
                            prefix);
    if (strcmp(l->proxy_protocol, "auto") == 0 && !config_list_is_set(c->proxy_trusted))
        return (int)err_set(err, ERR_INVALID, "%s.proxy_protocol = auto requires proxy_protocol.trusted.N", prefix);
    return 0;
}

int config_check_protocol(struct config *c, enum config_protocol p, struct err *err)
{
    struct config_listeners *l = &c->protocols[p];
    l->off = strcmp(l->enabled, "false") == 0;
    if (l->off) return 0;
    place_listeners(c, p);
    int code = check_values(c, p, err);
    return code ? code : config_check_websocket(c, &l->web, protocols[p].web_prefix, err);
}
