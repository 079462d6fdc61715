#include "node/runtime/start/stomp.h"


static void fill_websocket(struct stomp_setup *setup, const struct config_websocket *web)
{
    size_t count = 0;
    for (int i = 0; i < CONFIG_LIST_MAX; i++)
        if (*web->origins[i]) setup->origins[count++] = web->origins[i];
    setup->websocket = (struct websocket_settings){.path = web->path,
                                                   .subprotocols = stomp_subprotocols,
                                                   .origins = setup->origins,
                                                   .text = strcmp(web->frame, "text") == 0};
}

void stomp_setup_init(struct stomp_setup *setup, const struct config *c, struct node_settings *settings)
{
    const struct config_stomp *stomp = &c->stomp;
    const struct config_listeners *listeners = &c->protocols[CONFIG_PROTOCOL_STOMP];
    fill_websocket(setup, &listeners->web);
    settings->stomp = (struct stomp_settings){.default_user = stomp->default_user,
                                              .default_pass = stomp->default_pass,
                                              .default_vhost = stomp->default_vhost,
                                              .topic_exchange = stomp->topic_exchange,
                                              .nack_requeue = stomp->nack_requeue,
                                              .implicit_connect = stomp->implicit_connect,
                                              .ssl_cert_login = stomp->ssl_cert_login,
                                              .hide_server_info = stomp->hide_server_info,
                                              .activemq_conventions = c->amqp10.activemq_conventions,
                                              .login_timeout_ms = (uint32_t)stomp->login_timeout_ms,
                                              .frame_max = (uint32_t)stomp->frame_max,
                                              .connection_max = (uint32_t)listeners->connection_max,
                                              .connections = &setup->connections};
    settings->web_stomp = settings->stomp;
    settings->web_stomp.websocket = &setup->websocket;
    settings->web_stomp.use_http_auth = listeners->web.use_http_auth;
    settings->web_stomp.connection_max = (uint32_t)listeners->web.connection_max;
    settings->web_stomp.connections = &setup->web_connections;
    /* The Web STOMP listener may trust other authorities, whose certificates were never meant to name users. */
    settings->web_stomp.ssl_cert_login = false;
    settings->web_stomp.implicit_connect = false;
}
