#include "node/runtime/start/settings.h"

#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "base/mem.h"
#include "node/access/auth/defaults.h"
#include "node/runtime/start/kafka.h"
#include "node/runtime/start/resources.h"
#include "replication/group/group.h"
#include "replication/sys/clock.h"
#include "router/cluster_settings.h"
#include "router/pattern.h"

static void fill_placement(struct placement *p, const struct config *c)
{
    for (unsigned id = 1; id < 64; id++)
        if (*c->cluster_peers[id]) p->nodes[p->node_count++] = (uint8_t)id;
    if (!p->node_count && !*c->cluster_join) p->nodes[p->node_count++] = (uint8_t)c->node_id;
    p->spare_count = PLACEMENT_SPARE_GROUPS;
    p->group_count = (uint32_t)c->cluster_groups + 1 + p->spare_count;
    p->replicas = (uint32_t)c->cluster_replicas;
}

/* host:port[, host:port], as config_check() let it pass; each becomes a text of its own. */
static void fill_join(struct node_settings *s, const struct config *c)
{
    static const char between[] = ", \t";
    const char *at = c->cluster_join;
    for (size_t i = 0, size; i < sizeof s->join / sizeof s->join[0]; i++, at += size) {
        at += strspn(at, between);
        size = strcspn(at, between);
        s->join[i] = size ? mem_strndup(at, size) : NULL;
    }
}

int settings_check_members(const struct node_settings *s, struct err *err)
{
    if (s->placement.node_count <= GROUP_MEMBERS_MAX) return 0;
    return (int)err_set(err, ERR_INVALID, "cluster.peers lists %u nodes, but a cluster can have at most %d",
                        s->placement.node_count, GROUP_MEMBERS_MAX);
}

int settings_check_witness(const struct node_settings *s, const struct config *c, struct err *err)
{
    bool discovers_peers = *c->formation_dns || *c->other_pods[0];
    if (!s->witness || s->placement.node_count != 1 || discovers_peers) return 0;
    return (int)err_set(err, ERR_INVALID,
                        "node.witness: a witness cannot be a cluster by itself; set cluster.peers or cluster.join");
}

/* Users that may log in from loopback addresses only; ends with NULL, and is the caller's to free. */
static const char *const *local_users(const struct config *c)
{
    const char **users = mem_zalloc((CONFIG_PAIRS_MAX + 2) * sizeof *users);
    const struct config_pair *more = c->loopback_users_more;
    size_t count = 0;
    if (c->loopback_users_guest) users[count++] = "guest";
    for (size_t i = 0; i < CONFIG_PAIRS_MAX && *more[i].name; i++)
        if (!strcmp(more[i].value, "true")) users[count++] = strchr(more[i].name, '.') + 1;
    return users;
}

/* The tags that are switched on, with commas between. */
static const char *default_tags(const struct config *c)
{
    const bool wanted[] = {c->default_tag_administrator, c->default_tag_monitoring, c->default_tag_policymaker,
                           c->default_tag_management, c->default_tag_impersonator};
    static const char *const names[] = {"administrator", "monitoring", "policymaker", "management", "impersonator"};
    struct buf text = {0};
    for (size_t i = 0; i < sizeof wanted / sizeof wanted[0]; i++)
        if (wanted[i]) buf_printf(&text, "%s%s", text.size ? "," : "", names[i]);
    const struct config_pair *more = c->default_tags_more;
    for (size_t i = 0; i < CONFIG_PAIRS_MAX && *more[i].name; i++)
        if (!strcmp(more[i].value, "true"))
            buf_printf(&text, "%s%s", text.size ? "," : "", strchr(more[i].name, '.') + 1);
    buf_put_u8(&text, 0);
    return (const char *)text.data;
}

/* NAME=VALUE, a line each. */
static const char *node_tags(const struct config *c)
{
    struct buf text = {0};
    for (size_t i = 0; i < CONFIG_PAIRS_MAX && *c->node_tags[i].name; i++)
        buf_printf(&text, "%s%s=%s", text.size ? "\n" : "", strchr(c->node_tags[i].name, '.') + 1,
                   c->node_tags[i].value);
    buf_put_u8(&text, 0);
    return (const char *)text.data;
}

static void put_if_cluster_wide(void *list, const char *key, const char *value)
{
    if (cluster_setting_scope(key) != SETTING_LOCAL) cluster_settings_put(list, key, value);
}

static struct slice cluster_wide_settings(const struct config *c)
{
    struct buf list = {0};
    config_show(c, put_if_cluster_wide, &list);
    kafka_put_addresses(c, &list);
    return buf_slice(&list);
}

/* A witness stores a few bytes for each entry, so it needs a fraction of a server's threads, files and caches. */
static void scale_down_for_witness(struct node_settings *s)
{
    enum { FILE_SIZE = 1 << 20, WAL_SIZE = 8 << 20, CACHE_SIZE = 1 << 18, CHECKPOINT_BYTES = 1 << 18 };
    s->shard_count = 1;
    s->log_file_size = FILE_SIZE;
    s->log_bytes_max = WAL_SIZE;
    s->log_cache_size = CACHE_SIZE;
    s->checkpoint_log_bytes = CHECKPOINT_BYTES;
}

void settings_fill(struct node_settings *s, const struct config *c)
{
    *s = (struct node_settings){
        .node = (uint8_t)c->node_id,
        .configured_node = c->has_node_id ? (uint8_t)c->node_id : 0,
        .listed_as = (uint8_t)c->node_id,
        .name = c->node_name,
        .data_dir = c->data_dir,
        .target_cluster_size = (uint8_t)c->formation_size,
        .shard_count = c->shards ? (uint16_t)c->shards : resources_shards(),
        .session = {.channel_max = (uint16_t)(c->channel_max ? c->channel_max : UINT16_MAX),
                    .frame_max = (uint32_t)c->frame_max,
                    .heartbeat_s = (uint16_t)c->heartbeat,
                    .handshake_timeout_ms = (uint32_t)c->handshake_timeout_ms,
                    .node_connection_max = (uint64_t)c->connection_max,
                    .node_channel_max = (uint64_t)c->channel_max_per_node,
                    .leaders_local = !strcmp(c->queue_leader_locator, "client-local"),
                    .consumer_max = (uint32_t)c->consumer_max_per_channel,
                    .initial_frame_max = (uint32_t)c->initial_frame_max,
                    .cluster_queue_max = (uint64_t)c->cluster_queue_limit,
                    .cluster_exchange_max = (uint64_t)c->cluster_exchange_limit,
                    .message_size_max = (uint64_t)c->max_message_size,
                    .publish_timeout_ms = (uint64_t)c->publish_timeout_ms,
                    .consumer_timeout_ms = (uint64_t)c->consumer_timeout_ms,
                    .default_queue_type = c->default_queue_type,
                    .queue_defaults = c->queue_defaults,
                    .compares_labels = !c->relaxed_redeclare,
                    .strict_permissions = c->strict_permissions,
                    .stamps_messages = *c->timestamp_overwrite,
                    .overwrites_timestamps = !strcmp(c->timestamp_overwrite, "true"),
                    .serves_kafka = kafka_has_listener(c),
                    .text_bodies = c->amqp10.text_bodies,
                    .product = c->product_name,
                    .version = c->product_version,
                    .cluster_name = c->cluster_name,
                    .node_name = c->node_name,
                    .output_high_water = 1 << 20,
                    .work_clock_ms = shard_work_clock_ms,
                    .wall_clock_ms = clock_wall_ms},
        .stream = {.frame_max = (uint32_t)c->stream_frame_max},
        .graceful_close_timeout_ms = (uint32_t)c->graceful_close_timeout_ms,
        .witness = c->node_witness,
        .forbids_degraded = !c->cluster_allow_degraded,
        .zone = c->node_zone,
        .placement_tag = c->placement_tag,
        .preferred_leaders = c->cluster_preferred_leaders,
        .tags = node_tags(c),
        .cluster_wide = cluster_wide_settings(c),
        .cluster_listen = *c->cluster_listen ? c->cluster_listen : NULL,
        .cluster_address = !*c->cluster_listen              ? NULL
                           : *c->cluster_advertised_address ? c->cluster_advertised_address
                                                            : c->cluster_listen,
        .election_timeout_ms = (uint32_t)c->election_timeout_ms,
        .heartbeat_ms = (uint32_t)c->heartbeat_ms,
        .node_timeout_ms = (uint32_t)c->cluster_node_timeout_ms,
        .disconnected_timeout_ms = (uint64_t)c->consumer_disconnected_timeout_ms,
        .disk_free_limit = resources_disk_limit(c),
        .disk_free_limit_is_default = c->disk_free_limit_is_default,
        .memory_limit = resources_memory_limit(c),
        .memory_total = resources_memory_total(c),
        .log_file_size = (uint64_t)c->wal_file_size,
        .log_bytes_max = (uint64_t)c->wal_size,
        .log_cache_size = (uint64_t)c->wal_cache_size,
        .checkpoint_log_bytes = (uint64_t)c->checkpoint_log_bytes,
        .transfer_rate = (uint64_t)c->cluster_transfer_rate,
        .standby_listen = c->standby_listen,
        .standby_compression = c->standby_compression,
        .standby_wal_bytes = (uint64_t)c->standby_wal_size,
        .scrub = {.interval_ms = (uint64_t)c->scrub_interval_ms,
                  .compare_interval_ms = (uint64_t)c->scrub_compare_interval_ms,
                  .rate = (uint64_t)c->scrub_rate},
        .throttles = c->throttle_large_messages,
        .vhost_max = (uint64_t)c->vhost_max,
        .default_vhost = c->default_vhost,
        .event_vhost = *c->event_exchange_vhost ? c->event_exchange_vhost : c->default_vhost,
        .declares_event_exchange = c->plugin_event_exchange,
        .user = c->default_user,
        .password = c->default_pass,
        .default_tags = default_tags(c),
        .default_permissions = {c->default_configure, c->default_write, c->default_read},
        .local_users = local_users(c),
    };
    auth_password_rules_read(&s->password_rules, c);
    for (unsigned id = 1; id < 64; id++) s->peers[id] = *c->cluster_peers[id] ? c->cluster_peers[id] : NULL;
    fill_placement(&s->placement, c);
    fill_join(s, c);
    if (s->witness) scale_down_for_witness(s);
}

enum { SECRET_MIN = 16 };

/* An editor's mark at the beginning has always counted, and nodes of a cluster have it or not: it is said, not cut off. */
static void look_for_mark(const char *key, const char *path, struct slice secret)
{
    static const struct slice marks[] = {
        {(const uint8_t *)"\xef\xbb\xbf", 3}, {(const uint8_t *)"\xff\xfe", 2}, {(const uint8_t *)"\xfe\xff", 2}};
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++)
        if (secret.size >= marks[i].size && !memcmp(secret.data, marks[i].data, marks[i].size))
            fprintf(stderr,
                    "warrend: warning: %s: %s begins with a byte-order mark, which becomes part of "
                    "the secret; use an identical file on all nodes\n",
                    key, path);
}

struct secret_source {
    const char *file_key, *path; /* The file takes precedence. */
    const char *text_key, *text;
};

/* The caller frees `secret`, also after a failure. */
static int read_secret(struct slice *secret, struct secret_source from, struct err *err)
{
    uint8_t *data;
    size_t size;
    if (!*from.path) {
        *secret = slice_str(mem_strdup(from.text));
        if (!secret->size || secret->size >= SECRET_MIN) return 0;
        return (int)err_set(err, ERR_INVALID, "%s: the secret has fewer than %d bytes; use a longer one", from.text_key,
                            SECRET_MIN);
    }
    if (fs_read_file(fs_posix(), from.path, &data, &size, err)) return (int)err_wrap(err, "%s", from.file_key);
    while (size && (data[size - 1] == '\n' || data[size - 1] == '\r')) size--;
    *secret = slice_of(data, size);
    look_for_mark(from.file_key, from.path, *secret);
    if (size >= SECRET_MIN) return 0;
    return (int)err_set(err, ERR_INVALID, "%s: the secret in %s has fewer than %d bytes; use a longer one",
                        from.file_key, from.path, SECRET_MIN);
}

int settings_read_secret(struct node_settings *s, const struct config *c, struct err *err)
{
    struct secret_source current = {"cluster.secret_file", c->cluster_secret_file,
                                    "cluster.secret (RABBITMQ_ERLANG_COOKIE)", c->cluster_secret};
    struct secret_source old = {"cluster.old_secret_file", c->cluster_old_secret_file, "cluster.old_secret",
                                c->cluster_old_secret};
    struct slice secret = {0};
    int code = read_secret(&secret, current, err);
    s->secret = secret.data;
    s->secret_size = secret.size;
    if (!code) code = read_secret(&s->old_secret, old, err);
    if (code) return code;
    if (s->old_secret.size && !secret.size)
        return (int)err_set(err, ERR_INVALID, "an old cluster secret is set, but no new one; set cluster.secret_file");
    if (slice_equal(s->old_secret, secret)) s->old_secret.size = 0; /* The rotation has not begun on this node. */
    return 0;
}

static void random_bytes(void *bytes, size_t size)
{
    CHECK(getrandom(bytes, size, 0) == (ssize_t)size);
}

static int check_pattern(const char *text, const char *key, struct err *err)
{
    struct pattern *p = pattern_create(slice_str(text), err);
    pattern_destroy(p);
    return p ? 0 : (int)err_wrap(err, "%s", key);
}

int settings_read_defaults(struct node_settings *s, const struct config *c, struct err *err)
{
    struct auth_defaults *defaults;
    int code = check_pattern(c->credential_regexp, "credential_validator.regexp", err);
    if (!code) code = check_pattern(c->default_configure, "default_permissions.configure", err);
    if (!code) code = check_pattern(c->default_write, "default_permissions.write", err);
    if (!code) code = check_pattern(c->default_read, "default_permissions.read", err);
    if (code) return code;
    code = auth_defaults_create(&defaults, c, random_bytes, err);
    s->vhost_defaults = defaults;
    return code;
}

void settings_listeners(struct node_listeners *l, const struct config *c)
{
    l->backlog = (int)c->tcp_backlog;
    l->agent = *c->agent_tcp ? c->agent_tcp : NULL;
    l->options = (struct net_options){.nodelay = c->tcp_nodelay,
                                      .keepalive = c->tcp_keepalive,
                                      .reset = c->tcp_linger && !c->tcp_linger_s,
                                      .send_buffer = (int)c->tcp_sndbuf,
                                      .receive_buffer = (int)c->tcp_recbuf};
}

void settings_free(struct node_settings *s)
{
    mem_free((void *)s->secret);
    mem_free((void *)s->old_secret.data);
    mem_free((void *)s->join[0]);
    mem_free((void *)s->join[1]);
    auth_defaults_destroy((struct auth_defaults *)s->vhost_defaults);
    mem_free((void *)s->default_tags);
    mem_free((void *)s->tags);
    mem_free((void *)s->cluster_wide.data);
    mem_free((void *)s->local_users);
}
