/* RabbitMQ's files of Erlang terms, advanced.config and the older rabbitmq.config: each setting as the line of
 * rabbitmq.conf that it stands for. What no line can say is told by name; where it is about security, the start is
 * refused. */
#include <fnmatch.h>

#include "config/advanced.h"

enum { LINE_SIZE = CONFIG_TEXT_MAX + CONFIG_PAIR_VALUE_MAX + 8 };

/* --- lines --- */

static bool is_known(const char *key)
{
    char space[CONFIG_TEXT_MAX];
    const char *reason;
    return config_find_key(config_other_name(key, space)) || config_settled(key, "", &reason) ||
           config_without_effect(key) || config_protocol_of(key) != CONFIG_PROTOCOLS;
}

static void refuse(struct advanced *a, const struct err *why)
{
    config_keep_error(a->config, why->text);
    if (!a->code && a->err) *a->err = *why;
    a->code = ERR_INVALID;
}

void advanced_refuse(struct advanced *a, unsigned line, const char *key, const char *reason)
{
    struct err err;
    err_set(&err, ERR_INVALID, "%s:%u: %s: %s", a->path, line, key, reason);
    refuse(a, &err);
}

void advanced_lose(struct advanced *a, unsigned line, const char *key)
{
    if (!config_is_about_security(key)) {
        config_warn(a->config, "%s:%u: %s is ignored: Warren has no such setting", a->path, line, key);
        return;
    }
    struct err err;
    err_set(&err, ERR_INVALID,
            "%s:%u: %s is not supported in this form and may affect security; use the equivalent rabbitmq.conf key, or "
            "remove the setting",
            a->path, line, key);
    refuse(a, &err);
}

void advanced_put(struct advanced *a, unsigned line, const char *key, const char *value)
{
    char text[LINE_SIZE];
    struct err err;
    if (!is_known(key)) {
        advanced_lose(a, line, key);
        return;
    }
    int size = snprintf(text, sizeof text, "%s=\"%s\"", key, value);
    if (size >= (int)sizeof text) advanced_lose(a, line, key);
    else if (config_assign(a->config, text, a->path, line, &err) && !a->code) {
        if (a->err) *a->err = err;
        a->code = ERR_INVALID; /* kept by config_assign() */
    }
}

void advanced_remove_keys(struct config *c, struct config_pair pairs[CONFIG_PAIRS_MAX], const char *setting)
{
    size_t kept = 0, count = 0, size = strlen(setting);
    for (; count < CONFIG_PAIRS_MAX && *pairs[count].name; count++) {
        const char *name = pairs[count].name;
        if (strncmp(name, setting, size) == 0 && (!name[size] || name[size] == '.')) config_secret_forget(c, name);
        else memmove(&pairs[kept++], &pairs[count], sizeof *pairs);
    }
    while (kept < count) *pairs[kept++].name = '\0';
}

/* --- values --- */

static bool is_named(const struct erlang_term *t)
{
    const char *name;
    return erlang_member(t, &name) != NULL;
}

static void flatten_member(struct advanced *a, const char *key, const struct erlang_term *item, size_t number)
{
    char longer[ADVANCED_KEY_SIZE];
    const char *name;
    const struct erlang_term *value = erlang_member(item, &name);
    if (value) snprintf(longer, sizeof longer, "%.120s.%.120s", key, name);
    else snprintf(longer, sizeof longer, "%.200s.%zu", key, number);
    advanced_flatten(a, longer, value ? value : item);
}

void advanced_flatten(struct advanced *a, const char *key, const struct erlang_term *value)
{
    bool members = value->type == ERLANG_LIST && value->count && is_named(value->items[0]);
    if (advanced_take_oauth2(a, key, value)) return;
    if (value->text) {
        advanced_put(a, value->line, key, value->text);
    } else if (value->type == ERLANG_LIST || value->type == ERLANG_MAP) {
        for (size_t i = 0; i < value->count; i++)
            if (!members || is_named(value->items[i])) flatten_member(a, key, value->items[i], i + 1);
    } else if (value->count == 2 && erlang_is(value->items[0], "encrypted") && value->items[1]->text) {
        char text[CONFIG_PAIR_VALUE_MAX];
        snprintf(text, sizeof text, "encrypted:%s", value->items[1]->text);
        advanced_put(a, value->line, key, text);
    } else {
        advanced_lose(a, value->line, key);
    }
}

/* --- applications --- */

/* What their settings begin with in rabbitmq.conf. */
static const struct {
    const char *name, *prefix;
} applications[] = {
    {"rabbit", ""},
    {"kernel", ""},
    {"ra", "raft."},
    {"rabbitmq_management", "management."},
    {"rabbitmq_prometheus", "prometheus."},
    {"rabbitmq_auth_backend_http", "auth_http."},
    {"rabbitmq_auth_backend_cache", "auth_cache."},
    {"rabbitmq_auth_backend_ldap", "auth_ldap."},
    {"rabbitmq_auth_backend_oauth2", "auth_oauth2."},
    {"rabbitmq_trust_store", "trust_store."},
    {"rabbitmq_shovel", "shovel."},
    {"rabbitmq_mqtt", "mqtt."},
    {"rabbitmq_stomp", "stomp."},
    {"rabbitmq_stream", "stream."},
    {"rabbitmq_web_amqp", "web_amqp."},
    {"rabbitmq_web_mqtt", "web_mqtt."},
    {"rabbitmq_web_stomp", "web_stomp."},
};

static const char *const renamed[][2] = {
    {"inet_dist_listen_min", "cluster_formation.port"},
    {"management.tcp_config", "management.tcp"},
    {"management.ssl_config", "management.ssl"},
    {"management.content_security_policy", "management.csp.policy"},
    {"management.strict_transport_security", "management.hsts.policy"},
    {"management.cors_allow_origins", "management.cors.allow_origins"},
    {"management.cors_max_age", "management.cors.max_age"},
    {"management.max_http_body_size", "management.http.max_body_size"},
    {"management.disable_management_stats", "management.disable_stats"},
    {"prometheus.tcp_config", "prometheus.tcp"},
    {"prometheus.ssl_config", "prometheus.ssl"},
    {"web_amqp.tcp_config", "web_amqp.tcp"},
    {"web_amqp.ssl_config", "web_amqp.ssl"},
    {"web_mqtt.tcp_config", "web_mqtt.tcp"},
    {"web_mqtt.ssl_config", "web_mqtt.ssl"},
    {"web_stomp.tcp_config", "web_stomp.tcp"},
    {"web_stomp.ssl_config", "web_stomp.ssl"},
};

static void take_setting(struct advanced *a, const char *prefix, const struct erlang_term *pair)
{
    char key[ADVANCED_KEY_SIZE];
    const char *name = "?";
    const struct erlang_term *value = erlang_member(pair, &name);
    snprintf(key, sizeof key, "%s%.120s", prefix, name);
    for (size_t i = 0; i < sizeof renamed / sizeof renamed[0]; i++)
        if (!strcmp(renamed[i][0], key)) snprintf(key, sizeof key, "%s", renamed[i][1]);
    if (!value) {
        advanced_lose(a, pair->line, pair->text ? pair->text : key);
        return;
    }
    if (value->type == ERLANG_OPAQUE) advanced_lose(a, value->line, key);
    else if (!advanced_take(a, key, value) && !advanced_take_ldap(a, key, value)) advanced_flatten(a, key, value);
}

bool advanced_knows(const char *application)
{
    for (size_t i = 0; i < sizeof applications / sizeof applications[0]; i++)
        if (!strcmp(applications[i].name, application)) return true;
    return false;
}

void advanced_take_application(struct advanced *a, const struct erlang_term *pair)
{
    const char *name = "?", *prefix = NULL;
    const struct erlang_term *settings = erlang_member(pair, &name);
    for (size_t i = 0; i < sizeof applications / sizeof applications[0]; i++)
        if (!strcmp(applications[i].name, name)) prefix = applications[i].prefix;
    if (prefix && settings->type == ERLANG_OPAQUE) advanced_refuse(a, settings->line, name, "expected a list");
    for (size_t i = 0; settings && i < settings->count; i++) {
        const char *setting = "?";
        erlang_member(settings->items[i], &setting);
        if (prefix) take_setting(a, prefix, settings->items[i]);
        else
            config_warn(a->config, "%s:%u: %s.%s has no effect: Warren does not have the application %s", a->path,
                        settings->items[i]->line, name, setting, name);
    }
}

int config_load_terms(struct config *c, const char *path, struct err *err)
{
    struct buf text = {0};
    struct err own;
    struct advanced a = {c, path, err, 0};
    int code = config_read_text(path, CONFIG_FILE_MAX, &text, &own);
    struct erlang_term *file = code ? NULL : erlang_parse(buf_slice(&text), &own);
    if (!code && !file) {
        char why[ERR_TEXT_SIZE];
        snprintf(why, sizeof why, "%s", own.text);
        err_set(&own, ERR_FORMAT, "%s:%s", path, why);
    }
    if (!file) refuse(&a, &own);
    else if (file->type == ERLANG_OPAQUE) advanced_refuse(&a, file->line, "the file", "expected a list");
    for (size_t i = 0; file && i < file->count; i++) advanced_take_application(&a, file->items[i]);
    erlang_free(file);
    buf_close(&text);
    return a.code;
}
