/* Refuses the first start with settings that the releases which wrote the data have ignored, if they would let clients in.
 *
 * An upgrade must neither open a port nor admit new users by itself. Each start leaves a marker file for each such feature
 * (node/runtime/shard/identity.c), so the operator is asked at most once. */
#include <unistd.h>

#include "config/backends.h"
#include "config/config_internal.h"

static bool has_data_file(const struct config *c, const char *name)
{
    char path[CONFIG_PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", c->data_dir, name);
    return access(path, F_OK) == 0;
}

static bool listens(const struct config_listeners *l)
{
    return config_list_is_set(l->tcp) || config_list_is_set(l->ssl) || *l->web.tcp || l->web.ssl_port;
}

int config_check_data_markers(const struct config *c, struct err *err)
{
    const struct config_listeners *stomp = &c->protocols[CONFIG_PROTOCOL_STOMP];
    const struct config_listeners *mqtt = &c->protocols[CONFIG_PROTOCOL_MQTT];
    const struct {
        const char *title, *key, *value, *marker;
        bool admits_clients;
    } features[] = {
        {"STOMP", "stomp.enabled", stomp->enabled, CONFIG_STOMP_FILE, listens(stomp)},
        {"MQTT", "mqtt.enabled", mqtt->enabled, CONFIG_MQTT_FILE, listens(mqtt)},
        {"LDAP", "auth_ldap.enabled", c->ldap.enabled, CONFIG_LDAP_FILE, config_uses_backend(c, AUTH_BACKEND_LDAP)},
        {"OAuth 2", "auth_oauth2.enabled", c->oauth2.enabled, CONFIG_OAUTH2_FILE,
         config_uses_backend(c, AUTH_BACKEND_OAUTH2)},
    };
    if (!has_data_file(c, "identity")) return 0;
    for (size_t i = 0; i < sizeof features / sizeof *features; i++) {
        if (!features[i].admits_clients || strcmp(features[i].value, "auto") != 0) continue;
        if (has_data_file(c, features[i].marker)) continue;
        return (int)err_set(err, ERR_INVALID,
                            "%s is configured, but has never been in effect on this node; set %s = true to let its "
                            "clients in, or %s = false to keep it off",
                            features[i].title, features[i].key, features[i].key);
    }
    return 0;
}
