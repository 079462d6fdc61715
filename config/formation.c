/* Members as RabbitMQ's peer discovery names them. Warren's members have numbers that stay, so only ways that give
 * each member a lasting place are there: a list, the pods of a StatefulSet, and the addresses of a name as they are at
 * the first start (node/runtime/start/discovery.h). */
#include <stdlib.h>
#include <unistd.h>

#include "config/config_internal.h"

enum { HOST_MAX = 200, FORMATION_NODES_MAX = 63 };

static const char *host_of(const char *node)
{
    const char *at = strchr(node, '@');
    return at ? at + 1 : node;
}

/* Where this node is: as its name says, or the machine. */
static void own_host(const struct config *c, char host[HOST_MAX + 1])
{
    *host = host[HOST_MAX] = '\0';
    if (strchr(c->node_name, '@')) snprintf(host, HOST_MAX + 1, "%.*s", HOST_MAX, host_of(c->node_name));
    else gethostname(host, HOST_MAX);
}

/* --- a list --- */

static const char *label_of(const struct config_pair *p)
{
    return strrchr(p->name, '.') + 1;
}

/* -1: a word. */
static long number_of(const struct config_pair *p)
{
    const char *label = label_of(p);
    return *label && strspn(label, "0123456789") == strlen(label) ? strtol(label, NULL, 10) : -1;
}

static int by_label(const void *a, const void *b)
{
    return strcmp(label_of(*(const struct config_pair *const *)a), label_of(*(const struct config_pair *const *)b));
}

/* Numbers stay, or begin with 1 instead of 0; words are numbered in their order, which is the same on all nodes. */
static int number_nodes(struct config *c, struct err *err)
{
    const struct config_pair *all[CONFIG_PAIRS_MAX];
    size_t count = 0;
    bool words = false, zero = false;
    for (const struct config_pair *p = c->formation_list; count < CONFIG_PAIRS_MAX && *p->name; p++) {
        if (!*p->value) continue;
        all[count++] = p;
        words |= number_of(p) < 0;
        zero |= number_of(p) == 0;
    }
    if (words) qsort(all, count, sizeof *all, by_label);
    memset(c->formation_nodes, 0, sizeof c->formation_nodes);
    for (size_t i = 0; i < count; i++) {
        long id = words ? (long)i + 1 : number_of(all[i]) + zero;
        if (id > FORMATION_NODES_MAX || strlen(all[i]->value) >= CONFIG_TEXT_MAX)
            return (int)err_set(err, ERR_INVALID, "%s: expected a node name, in a list numbered from 1 to %d",
                                all[i]->name, FORMATION_NODES_MAX);
        strcpy(c->formation_nodes[id], all[i]->value);
    }
    return 0;
}

static bool same_host(const char *a, const char *b)
{
    size_t size = strcspn(a, ".");
    return size == strcspn(b, ".") && !strncasecmp(a, b, size) && (!a[size] || !b[size] || !strcasecmp(a, b));
}

static int put_peer(struct config *c, int64_t id, const char *host, struct err *err)
{
    if (strlen(host) > HOST_MAX)
        return (int)err_set(err, ERR_INVALID, "cluster_formation: the host name %.40s... is longer than %d bytes", host,
                            HOST_MAX);
    snprintf(c->cluster_peers[id], CONFIG_TEXT_MAX, "%s:%lld", host, (long long)c->formation_port);
    return 0;
}

static void listen_for_members(struct config *c)
{
    if (!*c->cluster_listen) config_join_address(c->cluster_listen, c->formation_interface, c->formation_port);
}

/* The place of this node in the list: by its whole name, in any case; if there is none, by its host. 0: none. */
static int64_t own_place(const struct config *c)
{
    for (int64_t id = 1; id <= FORMATION_NODES_MAX; id++)
        if (!strcasecmp(c->formation_nodes[id], c->node_name)) return id;
    char host[HOST_MAX + 1];
    int64_t found = 0, count = 0;
    own_host(c, host);
    for (int64_t id = 1; id <= FORMATION_NODES_MAX; id++)
        if (*c->formation_nodes[id] && same_host(host_of(c->formation_nodes[id]), host))
            found = id, count++;
    return count == 1 ? found : 0;
}

static int form_by_list(struct config *c, struct err *err)
{
    int count = 0, code = number_nodes(c, err);
    if (code) return code;
    for (int64_t id = 1; id <= FORMATION_NODES_MAX; id++) count += *c->formation_nodes[id] != 0;
    int64_t own = own_place(c);
    if (!count) return 0;
    if (!own)
        return (int)err_set(err, ERR_INVALID,
                            "cluster_formation.classic_config.nodes does not list this node, %s; add it, or set "
                            "node.name (RABBITMQ_NODENAME) to a listed name",
                            c->node_name);
    c->node_id = own;
    c->has_node_id = true;
    if (count == 1) return 0; /* alone */
    for (int64_t id = 1; id <= FORMATION_NODES_MAX && !code; id++)
        if (*c->formation_nodes[id]) code = put_peer(c, id, host_of(c->formation_nodes[id]), err);
    return code;
}

enum { POD_SIZE = HOST_MAX + 2 * CONFIG_TEXT_MAX };

static void pod_name(const struct config *c, const char *set, int64_t number, char to[POD_SIZE])
{
    bool suffix = *c->formation_k8s_suffix;
    snprintf(to, POD_SIZE, "%s-%lld%s%s", set, (long long)number, suffix ? "" : ".",
             suffix ? c->formation_k8s_suffix : c->formation_k8s_service);
}

/* The cluster may have more pods than the size hint says, so an empty pod asks all that it can have. */
static void list_pods(struct config *c, const char *set, int64_t own)
{
    char pod[POD_SIZE];
    for (int64_t number = 0; number < CONFIG_OTHER_PODS_MAX || number <= own; number++) {
        pod_name(c, set, number, pod);
        if (strlen(pod) > HOST_MAX) continue;
        if (number == own && !*c->cluster_advertised_address)
            config_join_address(c->cluster_advertised_address, pod, c->formation_port);
        if (number != own && number < CONFIG_OTHER_PODS_MAX)
            config_join_address(c->other_pods[number], pod, c->formation_port);
    }
}

/* A pod beyond those that the cluster started with asks the first two. */
static int join_pods(struct config *c, const char *set, struct err *err)
{
    char first[POD_SIZE], second[POD_SIZE];
    pod_name(c, set, 0, first);
    pod_name(c, set, 1, second);
    long long port = c->formation_port;
    int size = c->formation_size > 1
                   ? snprintf(c->cluster_join, CONFIG_TEXT_MAX, "%s:%lld,%s:%lld", first, port, second, port)
                   : snprintf(c->cluster_join, CONFIG_TEXT_MAX, "%s:%lld", first, port);
    if (size >= CONFIG_TEXT_MAX)
        return (int)err_set(err, ERR_INVALID, "k8s peer discovery: the host names of the pods are too long");
    listen_for_members(c);
    return 0;
}

/* NAME-N: the host of a StatefulSet's pod, as node.name has it; that is the machine's if nobody said otherwise. */
static int form_by_pods(struct config *c, struct err *err)
{
    char host[HOST_MAX + 1] = "", peer[POD_SIZE];
    own_host(c, host);
    host[strcspn(host, ".")] = '\0';
    char *dash = strrchr(host, '-');
    size_t digits = dash ? strspn(dash + 1, "0123456789") : 0;
    if (!digits || digits > 2 || dash[1 + digits])
        return (int)err_set(err, ERR_INVALID,
                            "k8s peer discovery: the host name %s is not the name of a StatefulSet pod (NAME-N)", host);
    if (c->formation_size < 1)
        return (int)err_set(err, ERR_INVALID,
                            "k8s peer discovery: set cluster_formation.target_cluster_size_hint to the number of pods "
                            "that the cluster starts with");
    if (!*c->formation_k8s_service && !*c->formation_k8s_suffix)
        return (int)err_set(
            err, ERR_INVALID,
            "k8s peer discovery: set cluster_formation.k8s.service_name or cluster_formation.k8s.hostname_suffix");
    int64_t own = atoi(dash + 1);
    if (own >= FORMATION_NODES_MAX)
        return (int)err_set(err, ERR_INVALID,
                            "k8s peer discovery: the pod %s would get a node ID above the maximum of %d", host,
                            FORMATION_NODES_MAX);
    *dash = '\0';
    c->node_id = own + 1;
    c->has_node_id = c->expects_peers = true;
    list_pods(c, host, own);
    if (*c->cluster_secret_file || *c->cluster_secret) listen_for_members(c); /* A single pod may get peers. */
    if (own >= c->formation_size) return join_pods(c, host, err);
    int code = 0;
    for (int64_t id = 0; id < c->formation_size && c->formation_size > 1 && !code; id++) {
        pod_name(c, host, id, peer);
        code = put_peer(c, id + 1, peer, err);
    }
    return code;
}

/* The name is looked up by whoever starts the node. */
static int form_by_dns(struct config *c, struct err *err)
{
    if (!*c->formation_dns)
        return (int)err_set(err, ERR_INVALID, "dns peer discovery: set cluster_formation.dns.hostname");
    if (c->formation_size < 1)
        return (int)err_set(err, ERR_INVALID,
                            "dns peer discovery: set cluster_formation.target_cluster_size_hint to the number of "
                            "addresses of %s that the cluster starts with",
                            c->formation_dns);
    if (!*c->cluster_secret_file && !*c->cluster_secret)
        return (int)err_set(err, ERR_INVALID,
                            "cluster.secret_file is required because cluster_formation.dns.hostname is set");
    listen_for_members(c);
    return 0;
}

/* What nodes of RabbitMQ prove to each other, where they keep it; the secret of ours if nothing else is named. */
static void find_cookie(struct config *c)
{
    const char *home = getenv("HOME");
    char paths[2][CONFIG_TEXT_MAX] = {"", "/var/lib/rabbitmq/.erlang.cookie"};
    bool members = false;
    for (int i = 0; i < CONFIG_LIST_MAX; i++) members |= *c->cluster_peers[i] != '\0';
    if (home) snprintf(paths[0], sizeof paths[0], "%s/.erlang.cookie", home);
    if ((!members && !*c->cluster_join) || *c->cluster_secret_file || *c->cluster_secret) return;
    for (int i = 0; i < 2; i++) {
        if (access(paths[i], R_OK)) continue;
        config_warn(c, "cluster.secret_file is not set; using the Erlang cookie %s as the shared secret", paths[i]);
        strcpy(c->cluster_secret_file, paths[i]);
        return;
    }
    c->secret_missing = true;
    config_warn(
        c,
        "cluster.secret_file (or RABBITMQ_ERLANG_COOKIE) is not set; the node will not start without a shared secret");
}

bool config_ends_with(const char *text, const char *end)
{
    size_t size = strlen(text), wanted = strlen(end);
    return size >= wanted && !strcmp(text + size - wanted, end);
}

int config_form(struct config *c, struct err *err)
{
    const char *backend = c->formation_backend;
    bool named = *c->cluster_join; /* Warren's own keys count more; and checking twice is checking once */
    int code;
    for (int i = 0; i < CONFIG_LIST_MAX; i++) named = named || *c->cluster_peers[i];
    c->has_node_id |= config_origin_of(c, "node.id") != 0;
    c->expects_peers |= config_origin_of(c, "cluster.listen") != 0;
    if (!config_ends_with(backend, "dns") || named) *c->formation_dns = '\0';
    if (named) return 0;
    if (!*backend || config_ends_with(backend, "classic_config")) code = form_by_list(c, err);
    else if (config_ends_with(backend, "k8s") || config_ends_with(backend, "kubernetes")) code = form_by_pods(c, err);
    else if (config_ends_with(backend, "dns")) return form_by_dns(c, err);
    else
        code = (int)err_set(err, ERR_INVALID,
                            "cluster_formation.peer_discovery_backend = %s: this backend is not supported; use "
                            "classic_config, k8s or dns, or list the members in cluster.peers.N",
                            backend);
    for (int i = 0; i < CONFIG_LIST_MAX && !code && !*c->cluster_listen; i++)
        if (*c->cluster_peers[i]) listen_for_members(c);
    if (!code) find_cookie(c);
    return code;
}
