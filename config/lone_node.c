/* A node that is started as RabbitMQ is, and that has no peers in its configuration, still listens for other nodes. Only then
 * can `rabbitmqctl join_cluster` form a cluster with it. */
#include <stdlib.h>

#include "config/config_internal.h"

enum { DISTRIBUTION_PORT_OFFSET = 20000, PORT_MAX = 65535, COOKIE_MIN = 16 };

/* Returns true if the file was taken as the secret. An unfit one is no error, because the node may stay alone. */
static bool take_cookie(struct config *c, const char *prefix, const char *rest)
{
    char path[CONFIG_TEXT_MAX];
    struct buf text = {0};
    struct err ignored;
    if (!prefix || snprintf(path, sizeof path, "%s%s", prefix, rest) >= (int)sizeof path) return false;
    bool found = !config_read_text(path, CONFIG_TEXT_MAX, &text, &ignored);
    size_t size = text.size;
    while (size && (text.data[size - 1] == '\n' || text.data[size - 1] == '\r')) size--;
    if (text.size) explicit_bzero(text.data, text.size);
    buf_close(&text);
    if (found && size < COOKIE_MIN)
        config_warn(c, "the Erlang cookie %s has fewer than %d bytes and is not used; join_cluster needs a longer one",
                    path, COOKIE_MIN);
    if (!found || size < COOKIE_MIN) return false;
    memcpy(c->cluster_secret_file, path, sizeof path);
    return true;
}

static bool has_secret(struct config *c)
{
    const char *root = getenv("SYS_PREFIX");
    return *c->cluster_secret_file || *c->cluster_secret || take_cookie(c, getenv("HOME"), "/.erlang.cookie") ||
           take_cookie(c, root ? root : "", "/var/lib/rabbitmq/.erlang.cookie");
}

void config_lone_node_listen(struct config *c)
{
    bool as_rabbitmq = getenv("RABBITMQ_NODENAME") || getenv("RABBITMQ_ERLANG_COOKIE");
    bool has_peers = *c->cluster_join || *c->formation_dns;
    for (int i = 0; i < CONFIG_LIST_MAX; i++) has_peers |= *c->cluster_peers[i] != '\0';
    int64_t port =
        config_origin_of(c, "cluster_formation.port") ? c->formation_port : c->node_port + DISTRIBUTION_PORT_OFFSET;
    if (!as_rabbitmq || has_peers || *c->cluster_listen || port > PORT_MAX) return;
    if ((c->wants_cluster_tls && !*c->cluster_ssl.certfile) || !has_secret(c)) return;
    config_join_address(c->cluster_listen, c->formation_interface, port);
    c->cluster_listen_is_implicit = true;
    /* The node may be a member that has lost its disk, unless rabbitmq-server has just created its secret. */
    const char *new_cookie = getenv("WARREN_NEW_COOKIE");
    c->expects_peers |= !new_cookie || strcmp(new_cookie, c->cluster_secret_file) != 0;
    /* As in RabbitMQ, the others find this node by the host in its name, which outlasts a container's address. */
    const char *at = strchr(c->node_name, '@');
    if (at && at[1] && !*c->cluster_advertised_address)
        config_join_address(c->cluster_advertised_address, at + 1, port);
}
