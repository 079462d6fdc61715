#include "config/advertised.h"

#include "base/split.h"

void config_listener_name(const struct config *c, int index, char name[CONFIG_TEXT_MAX])
{
    int named = CONFIG_LIST_MAX - 1 - index;
    if (named < CONFIG_NAMES_MAX && *c->listener_names[named]) {
        const char *dot = strrchr(c->listener_names[named], '.');
        snprintf(name, CONFIG_TEXT_MAX, "%s", dot ? dot + 1 : c->listener_names[named]);
    } else if (index) {
        snprintf(name, CONFIG_TEXT_MAX, "%d", index);
    } else {
        snprintf(name, CONFIG_TEXT_MAX, "default");
    }
}

const char *config_listener_find(const struct config *c, const char (*list)[CONFIG_TEXT_MAX], const char *name)
{
    char own[CONFIG_TEXT_MAX];
    for (int i = 0; i < CONFIG_LIST_MAX; i++) {
        if (!*list[i]) continue;
        config_listener_name(c, i, own);
        if (strcmp(own, name) == 0) return list[i];
    }
    return "";
}

bool config_host_is_wildcard(struct slice host)
{
    return slice_is(host, "0.0.0.0") || slice_is(host, "::") || slice_is(host, "*");
}

/* Returns what is wrong with the address, or NULL. */
static const char *find_fault(const char *address)
{
    const char *colon = strrchr(address, ':');
    struct slice host = slice_of(address, colon ? (size_t)(colon - address) : 0);
    if (strpbrk(address, "/, \t")) return "expected a single host:port, without a prefix such as PLAINTEXT://";
    if (split_number(slice_str(colon ? colon + 1 : address), UINT16_MAX) <= 0) return "the port must not be 0";
    if (host.size > 2 && host.data[0] == '[') host = slice_of(host.data + 1, host.size - 2);
    return config_host_is_wildcard(host) ? "clients cannot connect to a wildcard address; name the host" : NULL;
}

static int check_list(const struct config *c, const char *protocol, const char *transport,
                      const char (*listeners)[CONFIG_TEXT_MAX], const char (*advertised)[CONFIG_TEXT_MAX],
                      struct err *err)
{
    char name[CONFIG_TEXT_MAX];
    for (int i = 0; i < CONFIG_LIST_MAX; i++) {
        if (!*advertised[i]) continue;
        const char *fault = find_fault(advertised[i]);
        config_listener_name(c, i, name);
        if (fault)
            return (int)err_set(err, ERR_INVALID, "%s.advertised_listeners.%s.%s = %s: %s", protocol, transport, name,
                                advertised[i], fault);
        if (!*config_listener_find(c, listeners, name))
            return (int)err_set(err, ERR_INVALID, "%s.advertised_listeners.%s.%s requires %s.listeners.%s.%s", protocol,
                                transport, name, protocol, transport, name);
    }
    return 0;
}

int config_check_advertised(const struct config *c, struct err *err)
{
    int code = check_list(c, "kafka", "tcp", c->kafka.tcp, c->kafka.advertised.tcp, err);
    if (!code) code = check_list(c, "kafka", "ssl", c->kafka.ssl, c->kafka.advertised.ssl, err);
    if (!code) code = check_list(c, "stream", "tcp", c->stream_tcp, c->stream_advertised.tcp, err);
    return code ? code : check_list(c, "stream", "ssl", c->stream_ssl, c->stream_advertised.ssl, err);
}
