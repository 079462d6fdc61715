#include "node/runtime/start/amqp10.h"

#include "base/hash.h"
#include "node/protocols/rules/rule.h"

/* Returns false if the user is known already, or if there is no room. Any thread. */
static bool remember_user(struct amqp10_setup *setup, struct slice user)
{
    uint64_t hash = hash_slice(user) | 1;
    for (size_t i = 0; i < AMQP10_OLD_ADDRESS_USERS_MAX; i++) {
        uint64_t found = atomic_load(&setup->old_address_users[i]);
        if (!found && atomic_compare_exchange_strong(&setup->old_address_users[i], &found, hash)) return true;
        if (found == hash) break;
    }
    return false;
}

static void log_old_address(void *arg, struct slice user, struct slice vhost, struct slice address)
{
    struct amqp10_setup *setup = arg;
    if (!remember_user(setup, user)) return;
    logger_printf(setup->logger, LOG_INFO, -1, "connection old_address user=%.*s vhost=%.*s address=\"%.*s\"",
                  SLICE_ARG(user), SLICE_ARG(vhost), SLICE_ARG(address));
}

static bool offers_anonymous(const struct config *c)
{
    bool has_list = false, is_listed = false;
    for (int i = 0; i < CONFIG_LIST_MAX; i++) {
        has_list |= *c->auth_mechanisms[i] != '\0';
        is_listed |= strcmp(c->auth_mechanisms[i], "ANONYMOUS") == 0;
    }
    return (is_listed || !has_list) && strcmp(c->amqp10.anonymous_user, "none") != 0;
}

void amqp10_setup_init(struct amqp10_setup *setup, const struct config *c, struct node_settings *settings)
{
    const struct config_websocket *web = &c->web_amqp;
    size_t count = 0;
    for (int i = 0; i < CONFIG_LIST_MAX; i++)
        if (*web->origins[i]) setup->origins[count++] = web->origins[i];
    setup->logger = settings->logger;
    setup->websocket =
        (struct websocket_settings){.path = web->path, .subprotocols = amqp10_subprotocols, .origins = setup->origins};
    settings->amqp10 = (struct amqp10_settings){.default_vhost = c->default_vhost,
                                                .anonymous_user = offers_anonymous(c) ? c->amqp10.anonymous_user : NULL,
                                                .anonymous_password = c->amqp10.anonymous_pass,
                                                .session_max = (uint32_t)c->amqp10.session_max,
                                                .link_max = (uint32_t)c->amqp10.link_max,
                                                .link_credit = (uint32_t)c->amqp10.link_credit,
                                                .incoming_window = (uint32_t)c->amqp10.incoming_window,
                                                .activemq_conventions = c->amqp10.activemq_conventions,
                                                .on_old_address = log_old_address,
                                                .on_old_address_arg = setup};
    settings->web_amqp = settings->amqp10;
    settings->web_amqp.websocket = &setup->websocket;
    settings->web_amqp.connection_max = (uint32_t)web->connection_max;
    settings->web_amqp.connections = &setup->web_connections;
}
