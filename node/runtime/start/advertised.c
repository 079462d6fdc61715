#include "node/runtime/start/advertised.h"

#include "config/advertised.h"

_Static_assert(sizeof((struct advertised_listener){0}).name == CONFIG_TEXT_MAX, "a listener's name fits");

struct advertised_list advertised_list_of_kafka(const struct config *c, bool has_tls)
{
    const struct config_kafka *kafka = &c->kafka;
    const char *tls_host = *kafka->tls_host ? kafka->tls_host : kafka->host;
    if (has_tls) return (struct advertised_list){c, kafka->ssl, kafka->advertised.ssl, tls_host, kafka->tls_port};
    return (struct advertised_list){c, kafka->tcp, kafka->advertised.tcp, kafka->host, kafka->port};
}

struct advertised_list advertised_list_of_streams(const struct config *c, bool has_tls)
{
    const struct config_advertised *own = &c->stream_advertised;
    if (has_tls) return (struct advertised_list){c, c->stream_ssl, own->ssl, c->stream_tls_host, c->stream_tls_port};
    return (struct advertised_list){c, c->stream_tcp, own->tcp, c->stream_host, c->stream_port};
}

void advertised_list_describe(const struct advertised_list *list, int index, struct advertised_listener *listener)
{
    config_listener_name(list->config, index, listener->name);
    listener->is_first = true;
    for (int i = 0; i < index; i++) listener->is_first &= !*list->listeners[i];
    struct advertised_address own =
        advertised_parse(config_listener_find(list->config, list->advertised, listener->name));
    listener->configured.host = own.host.size ? own.host : advertised_without_brackets(slice_str(list->host));
    listener->configured.port = own.port ? own.port : (uint16_t)list->port;
}
