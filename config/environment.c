/* RabbitMQ's variables of the environment, each as the line of a file that it stands for. */
#include <stdlib.h>
#include <unistd.h>

#include "config/config_internal.h"

enum { VARIABLE_MAX = 64, LINE_SIZE = 4096 };

/* In this order: data_dir needs the name. */
static const struct {
    const char *variable, *assignment; /* NULL: see below */
} variables[] = {
    {"NODENAME", NULL},
    {"NODE_IP_ADDRESS", "node_ip="},
    {"NODE_PORT", "node_port="},
    {"DIST_PORT", "cluster_formation.port="},
    {"MNESIA_BASE", NULL},
    {"MNESIA_DIR", "data_dir="},
    {"DATA_DIR", "data_dir="},
    {"LOG_BASE", "log.dir="},
    {"LOGS", NULL},
    {"PID_FILE", "pid_file="},
    {"ERLANG_COOKIE", "cluster.secret="},
    {"DEFAULT_USER", "default_user="},
    {"DEFAULT_PASS", "default_pass="},
    {"DEFAULT_VHOST", "default_vhost="},
};

static const struct {
    const char *variable, *reason;
} without_effect[] = {
    {"USE_LONGNAME", "node names are only labels; addresses are set in cluster.peers.N"},
    {"FEATURE_FLAGS", "features are enabled automatically once all nodes support them"},
    {"IO_THREAD_POOL_SIZE", "Warren does not use Erlang"},
    {"DISTRIBUTION_BUFFER_SIZE", "the buffer limit of peer connections is fixed"},
    {"PLUGINS_DIR", "Warren does not load plugins; the supported ones are built in"},
};

static const char *const arguments[] = {"SERVER_ERL_ARGS", "SERVER_ADDITIONAL_ERL_ARGS", "SERVER_START_ARGS"};

/* As RabbitMQ does it: "rabbit" is rabbit@HOST, and the host without its domain unless long names are wanted. */
static void node_line(const char *value, char *line)
{
    char host[200] = "";
    const char *long_name = getenv("RABBITMQ_USE_LONGNAME");
    gethostname(host, sizeof host - 1);
    if (!long_name || strcasecmp(long_name, "true") != 0) host[strcspn(host, ".")] = '\0';
    bool whole = strchr(value, '@') != NULL;
    snprintf(line, LINE_SIZE, "node.name=%s%s%s", value, whole ? "" : "@", whole ? "" : host);
}

static void value_line(const struct config *c, size_t i, const char *value, char *line)
{
    const char *assignment = variables[i].assignment;
    if (assignment) snprintf(line, LINE_SIZE, "%s%s", assignment, value);
    else if (!strcmp(variables[i].variable, "NODENAME")) node_line(value, line);
    else if (!strcmp(variables[i].variable, "MNESIA_BASE"))
        snprintf(line, LINE_SIZE, "data_dir=%s/%s", value, *c->node_name ? c->node_name : "warren");
    else snprintf(line, LINE_SIZE, "log.file=%s", strcmp(value, "-") ? value : "false");
}

static int take(struct config *c, size_t i, struct err *err)
{
    char name[VARIABLE_MAX], line[LINE_SIZE];
    snprintf(name, sizeof name, "RABBITMQ_%s", variables[i].variable);
    const char *value = getenv(name);
    if (!value || !*value) return 0;
    value_line(c, i, value, line);
    return config_assign(c, line, name, 0, err);
}

/* RabbitMQ writes its pid file beside the node's data folder, and its node is called `rabbit` by default. */
static void place_pid_file(struct config *c)
{
    char line[LINE_SIZE];
    const char *folder = getenv("RABBITMQ_MNESIA_DIR"), *base = getenv("RABBITMQ_MNESIA_BASE");
    node_line("rabbit", line);
    const char *name = *c->node_name ? c->node_name : strchr(line, '=') + 1;
    int size = folder ? (int)strlen(folder) : 0;
    while (size > 1 && folder[size - 1] == '/') size--;
    if (size) snprintf(c->default_pid_file, sizeof c->default_pid_file, "%.*s.pid", size, folder);
    else if (base && *base) snprintf(c->default_pid_file, sizeof c->default_pid_file, "%s/%s.pid", base, name);
}

/* RABBITMQ_DEFAULT_PASS_FILE=/run/secrets/pass: the first line of that file. Left out, the default password would let
 * anybody in. */
static int take_file(struct config *c, const char *variable, const char *key, struct err *err)
{
    struct buf text = {0};
    char line[LINE_SIZE];
    struct err own;
    const char *path = getenv(variable);
    if (!path || !*path) return 0;
    int code = config_read_text(path, CONFIG_TEXT_MAX, &text, &own);
    buf_put_u8(&text, 0);
    text.data[strcspn((char *)text.data, "\n")] = '\0';
    if (code) {
        err_wrap(&own, "%s", variable);
        config_keep_error(c, own.text);
        if (err) *err = own;
    } else {
        snprintf(line, sizeof line, "%s=%s", key, (const char *)text.data);
        code = config_assign(c, line, variable, 0, err);
        explicit_bzero(line, sizeof line);
    }
    explicit_bzero(text.data, text.size);
    buf_close(&text);
    return code;
}

/* RabbitMQ's image refuses them, too: TLS that somebody has asked for would not be there. Kubernetes makes variables that
 * begin like these, for services, so they count by their whole names. */
static int refuse_tls(struct config *c, struct err *err)
{
    static const char *const prefixes[] = {"RABBITMQ_SSL_", "RABBITMQ_MANAGEMENT_SSL_"};
    static const char *const names[] = {"CACERTFILE", "CERTFILE", "KEYFILE", "VERIFY", "FAIL_IF_NO_PEER_CERT", "DEPTH"};
    for (size_t i = 0; i < 2 * sizeof names / sizeof names[0]; i++) {
        char name[VARIABLE_MAX];
        struct err own;
        snprintf(name, sizeof name, "%s%s", prefixes[i % 2], names[i / 2]);
        if (!getenv(name)) continue;
        err_set(&own, ERR_INVALID, "%s is not supported; set %s in a configuration file instead", name,
                i % 2 ? "the corresponding management.ssl.* key" : "the corresponding ssl_options.* key");
        config_keep_error(c, own.text);
        if (err) *err = own;
        return ERR_INVALID;
    }
    return 0;
}

/* " NODENAME NODE_PORT ... ": all that means something here. */
static void list_names(struct buf *names)
{
    static const char *const files[] = {"CONFIG_FILE",          "CONFIG_FILES",      "ADVANCED_CONFIG_FILE",
                                        "ENABLED_PLUGINS_FILE", "DEFAULT_USER_FILE", "DEFAULT_PASS_FILE",
                                        "ENABLED_PLUGINS"};
    for (size_t i = 0; i < sizeof variables / sizeof variables[0]; i++) buf_printf(names, " %s", variables[i].variable);
    for (size_t i = 0; i < sizeof without_effect / sizeof without_effect[0]; i++)
        buf_printf(names, " %s", without_effect[i].variable);
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) buf_printf(names, " %s", files[i]);
    for (size_t i = 0; i < sizeof arguments / sizeof arguments[0]; i++) buf_printf(names, " %s", arguments[i]);
    buf_put(names, " ", 2);
}

int config_read_env_file(struct config *c, const char *path, struct err *err)
{
    struct buf names = {0};
    struct err own;
    list_names(&names);
    int code = config_read_shell(path, (const char *)names.data, &own);
    buf_close(&names);
    if (!code) return 0;
    config_keep_error(c, own.text);
    if (err) *err = own;
    return code;
}

/* Deployments use this instead of the key, which would stop a container that still runs an older version. */
static int take_strict_permissions(struct config *c, struct err *err)
{
    char line[LINE_SIZE];
    const char *name = "WARREN_STRICT_PERMISSIONS", *value = getenv(name);
    if (!value || !*value) return 0;
    snprintf(line, sizeof line, "strict_permissions=%s", value);
    return config_assign(c, line, name, 0, err);
}

int config_environment(struct config *c, struct err *err)
{
    const char *file = getenv("RABBITMQ_CONF_ENV_FILE");
    int code = file && *file ? config_read_env_file(c, file, err) : 0;
    for (size_t i = 0; i < sizeof variables / sizeof variables[0]; i++) {
        int failed = take(c, i, code ? NULL : err);
        if (!code) code = failed;
    }
    place_pid_file(c);
    config_take_plugins(c, "RABBITMQ_ENABLED_PLUGINS");
    int others[] = {take_file(c, "RABBITMQ_DEFAULT_USER_FILE", "default_user", code ? NULL : err),
                    take_file(c, "RABBITMQ_DEFAULT_PASS_FILE", "default_pass", code ? NULL : err),
                    take_strict_permissions(c, code ? NULL : err), refuse_tls(c, code ? NULL : err)};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        if (!code) code = others[i];
    for (size_t i = 0; i < sizeof arguments / sizeof arguments[0]; i++) {
        char name[VARIABLE_MAX];
        snprintf(name, sizeof name, "RABBITMQ_%s", arguments[i]);
        int failed = getenv(name) ? config_take_arguments(c, name, getenv(name), code ? NULL : err) : 0;
        if (!code) code = failed;
    }
    for (size_t i = 0; i < sizeof without_effect / sizeof without_effect[0]; i++) {
        char name[VARIABLE_MAX];
        snprintf(name, sizeof name, "RABBITMQ_%s", without_effect[i].variable);
        if (getenv(name)) config_warn(c, "%s has no effect: %s", name, without_effect[i].reason);
    }
    return code;
}
