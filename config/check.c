/* What single keys cannot say: which of them go together, and what follows from others. */
#include <stdlib.h>
#include <unistd.h>

#include "config/advertised.h"
#include "config/config_internal.h"
#include "config/leader_list.h"

static int check_tls(struct config *c, struct err *err)
{
    if (config_list_is_set(c->stream_ssl) && !*c->ssl.certfile)
        return (int)err_set(err, ERR_INVALID, "ssl_options.certfile is required because stream.listeners.ssl is set");
    if (config_list_is_set(c->kafka.ssl) && !*c->ssl.certfile)
        return (int)err_set(err, ERR_INVALID, "ssl_options.certfile is required because kafka.listeners.ssl is set");
    if (!strcmp(c->kafka.proxy_protocol, "auto") && !config_list_is_set(c->proxy_trusted))
        return (int)err_set(err, ERR_INVALID, "kafka.proxy_protocol = auto requires proxy_protocol.trusted.1");
    if (config_list_is_set(c->listeners_ssl) && !*c->ssl.certfile)
        return (int)err_set(err, ERR_INVALID, "ssl_options.certfile is required because listeners.ssl is set");
    if (!strcmp(c->proxy_protocol, "auto") && !config_list_is_set(c->proxy_trusted))
        return (int)err_set(err, ERR_INVALID,
                            "proxy_protocol = auto requires a list of trusted proxies, for example "
                            "proxy_protocol.trusted.1 = 10.0.0.0/8");
    bool link = *c->cluster_ssl.cacertfile || *c->cluster_ssl.certfile || *c->cluster_ssl.keyfile;
    if (link && !(*c->cluster_ssl.cacertfile && *c->cluster_ssl.certfile))
        return (int)err_set(
            err, ERR_INVALID,
            "cluster.ssl: TLS between nodes requires both cluster.ssl.cacertfile and cluster.ssl.certfile");
    return config_check_rules(c, err);
}

static int check_definitions(const struct config *c, struct err *err)
{
    const char *url = c->definitions_url;
    bool https = !strcmp(c->definitions_backend, "https");
    if (https && strncmp(url, "http://", 7) != 0 && strncmp(url, "https://", 8) != 0)
        return (int)err_set(
            err, ERR_INVALID,
            "definitions.import_backend = https requires an http:// or https:// URL in definitions.https.url");
    if (*url && !https)
        return (int)err_set(err, ERR_INVALID, "definitions.https.url requires definitions.import_backend = https");
    return 0;
}

/* A path of its own, or one under log.dir. */
static int place_log(struct config *c, struct err *err)
{
    char name[CONFIG_TEXT_MAX];
    if (!strcmp(c->log.file, "false")) {
        *c->log.file = *c->log.dir = '\0';
        return 0;
    }
    if (!*c->log.dir || *c->log.file == '/') return 0;
    snprintf(name, sizeof name, "%s", *c->log.file ? c->log.file : c->node_name);
    int size = snprintf(c->log.file, sizeof c->log.file, "%s/%s%s", c->log.dir, name, *c->log.file ? "" : ".log");
    *c->log.dir = '\0';
    return size < (int)sizeof c->log.file ? 0 : (int)err_set(err, ERR_INVALID, "log.dir: the path is too long");
}

/* "global.minute = 5" behind the key's name. */
static int check_samples(const struct config_pair *pairs, struct err *err)
{
    static const char *const sets[] = {"global.", "basic.", "detailed."};
    for (int i = 0; i < CONFIG_PAIRS_MAX && *pairs[i].name; i++) {
        const char *rest = pairs[i].name + strlen("management.sample_retention_policies."), *span = NULL;
        for (size_t k = 0; k < sizeof sets / sizeof sets[0]; k++)
            if (!strncmp(rest, sets[k], strlen(sets[k]))) span = rest + strlen(sets[k]);
        if (!span || !config_sample_span_s(span))
            return (int)err_set(err, ERR_INVALID,
                                "%s: the key must end in SET.SPAN, where SET is global, basic or detailed, and SPAN is "
                                "minute, hour, day or a number of seconds",
                                pairs[i].name);
        long seconds = strtol(pairs[i].value, NULL, 10);
        if (strspn(pairs[i].value, "0123456789") != strlen(pairs[i].value) || seconds < 1 || seconds > 86400)
            return (int)err_set(err, ERR_INVALID, "%s = %s: expected a number of seconds from 1 to 86400",
                                pairs[i].name, pairs[i].value);
    }
    return 0;
}

unsigned config_sample_span_s(const char *span)
{
    if (!strcmp(span, "minute")) return 600; /* RabbitMQ means ten of them */
    if (!strcmp(span, "hour")) return 3600;
    if (!strcmp(span, "day")) return 86400;
    unsigned long seconds = strspn(span, "0123456789") == strlen(span) ? strtoul(span, NULL, 10) : 0;
    return seconds <= 86400 * 7 ? (unsigned)seconds : 0;
}

/* One form of the prefix: a stroke in front, none at the end. */
static int check_prefix(struct config_management *m, struct err *err)
{
    static const char fine[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~/";
    size_t size = strlen(m->path_prefix);
    while (size && m->path_prefix[size - 1] == '/') m->path_prefix[--size] = '\0';
    if (!size || (*m->path_prefix == '/' && strspn(m->path_prefix, fine) == size)) return 0;
    return (int)err_set(
        err, ERR_INVALID,
        "management.path_prefix = %s: expected a path such as /warren that contains only letters, digits and - . _ ~ /",
        m->path_prefix);
}

static int check_pairs(const struct config_pair *pairs, struct err *err)
{
    for (int i = 0; i < CONFIG_PAIRS_MAX && *pairs[i].name; i++)
        if (strcmp(pairs[i].value, "true") && strcmp(pairs[i].value, "false"))
            return (int)err_set(err, ERR_INVALID, "%s = %s: expected true or false", pairs[i].name, pairs[i].value);
    return 0;
}

enum { NODE_TAGS_MAX = 255 /* all together, as members are told them: NAME=VALUE, a line each */ };

static int check_node_tags(const struct config_pair *tags, const char *placement, struct err *err)
{
    size_t size = 0;
    for (int i = 0; i < CONFIG_PAIRS_MAX && *tags[i].name; i++) {
        const char *name = tags[i].name + strlen("node_tags.");
        if (!*name || strchr(name, '=') || strlen(name) > 63)
            return (int)err_set(err, ERR_INVALID,
                                "%s: a tag name must be 1 to 63 bytes long and must not contain =", tags[i].name);
        size += strlen(name) + strlen(tags[i].value) + 2;
    }
    if (strlen(placement) > 63 || strchr(placement, '='))
        return (int)err_set(
            err, ERR_INVALID,
            "quorum_queue.member_placement_tag: a tag name must be at most 63 bytes long and must not contain =");
    return size <= NODE_TAGS_MAX
               ? 0
               : (int)err_set(
                     err, ERR_INVALID,
                     "node_tags.*: all tag names and values together are longer than %d bytes; shorten or remove tags",
                     NODE_TAGS_MAX);
}

enum { NODE_ZONE_MAX = 63 /* bytes that the member list keeps of a zone */ };

static int check_zone(const char *zone, struct err *err)
{
    if (strlen(zone) <= NODE_ZONE_MAX) return 0;
    return (int)err_set(err, ERR_INVALID, "node.zone: the name is longer than %d bytes; shorten it", NODE_ZONE_MAX);
}

static int check_preferred_leaders(const char *text, struct err *err)
{
    struct leader_list list;
    struct err why;
    if (!leader_list_parse(&list, text, &why)) return 0;
    return (int)err_set(err, ERR_INVALID, "cluster.preferred_leaders: %s", why.text);
}

static int check_users(struct config *c, struct err *err)
{
    if (*c->loopback_users_none) c->loopback_users_guest = false;
    int code = config_check_backends(c, err);
    if (!code) code = check_pairs(c->default_tags_more, err);
    if (!code) code = check_node_tags(c->node_tags, c->placement_tag, err);
    return code ? code : check_pairs(c->loopback_users_more, err);
}

static int check_cluster(struct config *c, struct err *err)
{
    bool peers = config_list_is_set(c->cluster_peers),
         secret = *c->cluster_secret_file || *c->cluster_secret || c->secret_missing;
    if (peers && !*c->cluster_listen)
        return (int)err_set(err, ERR_INVALID, "cluster.listen is required because cluster.peers is set");
    if (peers && c->has_node_id && !*c->cluster_peers[c->node_id])
        return (int)err_set(err, ERR_INVALID, "cluster.peers has no entry for this node: add cluster.peers.%lld",
                            (long long)c->node_id);
    if (peers && !secret)
        return (int)err_set(err, ERR_INVALID, "cluster.secret_file is required because cluster.peers is set");
    if (c->wants_cluster_tls && *c->cluster_listen && !*c->cluster_ssl.certfile)
        return (int)err_set(err, ERR_INVALID,
                            "-proto_dist requests TLS between nodes, but no certificate is configured for it; set "
                            "cluster.ssl.cacertfile and cluster.ssl.certfile on all nodes");
    if (*c->cluster_join && (peers || !*c->cluster_listen || !secret))
        return (int)err_set(
            err, ERR_INVALID,
            "cluster.join requires cluster.listen and cluster.secret_file, and cannot be combined with cluster.peers");
    if (c->cluster_replace_failed_after_ms && c->cluster_replace_failed_after_ms < c->cluster_node_timeout_ms)
        return (int)err_set(err, ERR_INVALID,
                            "cluster.replace_failed_after_ms must be 0 or at least cluster.node_timeout_ms (%lld)",
                            (long long)c->cluster_node_timeout_ms);
    if (c->node_witness && c->cluster_replicas < 3)
        return (int)err_set(err, ERR_INVALID, "node.witness requires that cluster.replicas is at least 3 on all nodes");
    const char *comma = strchr(c->cluster_join, ',');
    if (comma && strchr(comma + 1, ','))
        return (int)err_set(err, ERR_INVALID, "cluster.join: expected one or two addresses, found %s", c->cluster_join);
    return 0;
}

/* Whoever gives both in one file means the share of memory, as in RabbitMQ; what is said later counts more. */
static void choose_watermark(struct config *c)
{
    unsigned share = config_origin_of(c, "vm_memory_high_watermark.relative");
    if (c->memory_relative > 0 && share && share >= config_origin_of(c, "vm_memory_high_watermark.absolute"))
        c->memory_high_watermark = 0;
}

static int check(struct config *c, struct err *err)
{
    choose_watermark(c);
    c->disk_free_limit_is_default = c->disk_free_relative <= 0 && !config_origin_of(c, "disk_free_limit.absolute");
    bool listens = config_list_is_set(c->listeners_tcp);
    if (!*c->data_dir)
        return (int)err_set(err, ERR_INVALID,
                            "data_dir is empty; set it to the directory in which the node should store its data");
    if (*c->listeners_ssl_none && config_list_is_set(c->listeners_ssl))
        return (int)err_set(err, ERR_INVALID,
                            "listeners.ssl = none conflicts with listeners.ssl.N; remove one of them");
    if (*c->listeners_tcp_none && (listens || !config_list_is_set(c->listeners_ssl)))
        return (int)err_set(err, ERR_INVALID, "listeners.tcp = none %s",
                            listens
                                ? "conflicts with listeners.tcp.N; remove one of them"
                                : "leaves the node without an AMQP listener; remove it or set listeners.ssl.default");
    if (!listens && !*c->listeners_tcp_none) config_join_address(c->listeners_tcp[0], c->node_ip, c->node_port);
    int code = check_tls(c, err);
    if (!code) code = config_check_ports(c, err);
    for (enum config_protocol p = 0; p < CONFIG_PROTOCOLS && !code; p++) code = config_check_protocol(c, p, err);
    if (!code) code = config_check_web_amqp(c, err);
    if (!code) code = check_prefix(&c->management, err);
    if (!code) code = check_samples(c->management.samples, err);
    if (!code) code = check_zone(c->node_zone, err);
    if (!code) code = check_preferred_leaders(c->cluster_preferred_leaders, err);
    if (!code) code = check_users(c, err);
    if (!code) code = config_check_oauth2(c, err);
    if (!code) code = check_definitions(c, err);
    if (code) return code;
    if (!*c->node_name) {
        char host[128] = "localhost";
        gethostname(host, sizeof host - 1);
        snprintf(c->node_name, sizeof c->node_name, "warren@%s", host);
    }
    code = place_log(c, err);
    if (!code) code = config_form(c, err);
    if (!code) config_lone_node_listen(c);
    if (!code) code = check_cluster(c, err);
    if (code) return code;
    if (c->heartbeat_ms * 3 > c->election_timeout_ms)
        return (int)err_set(err, ERR_INVALID, "raft.heartbeat_ms must be at most a third of raft.election_timeout_ms");
    return 0;
}

int config_check(struct config *c, struct err *err)
{
    struct err own;
    config_oauth2_decide(c);
    int code = config_check_ldap(c, &own);
    if (!code) code = config_secrets_read(c, &own);
    if (!code) code = check(c, &own);
    if (!code) code = config_check_advertised(c, &own);
    if (!code) code = config_check_data_markers(c, &own);
    if (!code) return 0;
    config_locate(c, &own);
    if (err) *err = own;
    return code;
}
