/* One look at everything that is counted on this node: shards are asked in slices. */
#include <stdarg.h>
#include <stdio.h>
#include <sys/resource.h>

#include "base/hash.h"
#include "base/map.h"
#include "base/mem.h"
#include "node/http/state/shards.h"
#include "node/http/stats/exchange_stats.h"
#include "node/http/stats/flows.h"
#include "node/http/stats/process.h"
#include "node/http/stats/stats.h"
#include "node/http/stats/stream_reads.h"
#include "node/http/stats/vhost_publishes.h"

/* On its way over a shard. */
struct walk {
    struct looks *looks;
    uint64_t cursor;
    uint32_t group;
    bool more;
    uint64_t groups_digest;
    struct stats node;
    struct map_str vhosts; /* name -> struct look, that a vhost's queues are added up in */
};

static struct look *add(struct looks *l, const char *format, ...) __attribute__((format(printf, 2, 3)));

static struct look *add(struct looks *l, const char *format, ...)
{
    char key[1024]; /* the longest: two names of an exchange, and a queue */
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(key, sizeof key, format, arguments);
    va_end(arguments);
    if (l->count == l->capacity) l->items = mem_grow(l->items, &l->capacity, l->count + 1, sizeof *l->items);
    struct look *look = &l->items[l->count++];
    *look = (struct look){.key = mem_strdup(key)};
    return look;
}

/* All at once would take up to 1 KiB for each connection. */
static void hand_over(struct looks *l)
{
    l->book(l->arg, l->items, l->count);
    while (l->count) mem_free(l->items[--l->count].key);
}

static void walk_over(struct shard *s, void (*look_at_slice)(struct shard *s, void *arg), struct walk *w)
{
    w->cursor = 0;
    do {
        shard_call_any(s, look_at_slice, w);
        hand_over(w->looks);
    } while (w->more);
}

static void look_at_channels(struct looks *l, const struct shard_connection_info *c)
{
    struct session_channel_info channel;
    for (uint64_t cursor = 0; session_next_channel(c->handle, &cursor, &channel);) {
        struct look *look = add(l, "channel %s (%u)", c->session.peer, channel.number);
        stats_of_session(&look->stats, &channel.stats);
    }
}

static void look_at_connections(struct shard *s, void *arg)
{
    struct walk *w = arg;
    struct shard_connection_info c;
    w->more = true;
    for (unsigned i = 0; i < HTTP_SLICE && (w->more = shard_next_connection(s, &w->cursor, &c)); i++) {
        struct look *look = add(w->looks, "connection %s", c.session.peer);
        look->stats.values[STAT_RECV_OCT] = c.bytes_in;
        look->stats.values[STAT_SEND_OCT] = c.bytes_out;
        w->node.values[STAT_SOCKETS_USED]++;
        w->node.values[STAT_PROC_USED] += 1 + c.session.channels;
        look_at_channels(w->looks, &c);
    }
}

/* Figures of queues change with entries and with checkpoints. */
static void look_at_progress(struct shard *s, struct walk *w)
{
    for (uint32_t id = 0; id < shard_settings(s)->placement.group_count; id++) {
        const struct group *group = broker_group(shard_broker(s), id);
        struct group_status status;
        if (!group) continue;
        group_status(group, &status);
        uint64_t progress[] = {id, status.applied_index, status.snapshot_index, broker_leader(shard_broker(s), id)};
        w->groups_digest = hash_bytes(progress, sizeof progress, w->groups_digest);
    }
}

static void look_at_closed(struct shard *s, void *arg)
{
    struct walk *w = arg;
    struct shard_figures figures;
    look_at_progress(s, w);
    shard_figures(s, &figures);
    stats_of_session(&w->node, &figures.clients);
    w->node.values[STAT_CONNECTION_CREATED] += figures.connections_opened;
    w->node.values[STAT_CONNECTION_CLOSED] += figures.connections_closed;
    w->node.values[STAT_IO_READS] += figures.files[FS_READS];
    w->node.values[STAT_IO_READ_BYTES] += figures.files[FS_READ_BYTES];
    w->node.values[STAT_IO_WRITES] += figures.files[FS_WRITES];
    w->node.values[STAT_IO_WRITE_BYTES] += figures.files[FS_WRITE_BYTES];
    w->node.values[STAT_IO_SYNCS] += figures.files[FS_SYNCS];
}

static struct look *look_of_vhost(struct walk *w, struct slice vhost)
{
    struct look *look = map_str_get(&w->vhosts, vhost);
    if (look) return look;
    struct buf key = {0};
    buf_printf(&key, "vhost %.*s", (int)vhost.size, (const char *)vhost.data);
    look = mem_zalloc(sizeof *look);
    look->key = mem_strndup((const char *)key.data, key.size);
    map_str_set(&w->vhosts, slice_str(look->key + strlen("vhost ")), look);
    buf_close(&key);
    return look;
}

static void look_at_queue(struct walk *w, struct shard *s, const struct queue_stat *q)
{
    const struct queue_record *record = topology_queue_by_id(broker_topology(shard_broker(s)), q->id);
    bool is_stream = record && record->is_log;
    if (!is_stream && broker_leader(shard_broker(s), w->group) == shard_settings(s)->node) {
        w->looks->ready += q->ready;
        w->looks->unacked += q->unacked;
    }
    if (record) stats_add_to_vhost(&look_of_vhost(w, record->vhost)->stats, q, is_stream);
    struct look *look = add(w->looks, "queue %llu", (unsigned long long)q->id);
    stats_of_queue(&look->stats, q);
}

/* A queue that is empty and always was has no figures. */
static bool has_figures(const struct queue_stat *q)
{
    return q->ready || q->unacked || q->counts.enqueued || q->counts.delivered || q->counts.acked;
}

static void look_at_queues(struct shard *s, void *arg)
{
    struct walk *w = arg;
    struct queue_machine *m = broker_queues(shard_broker(s), w->group);
    struct queue_stat q;
    w->more = m != NULL;
    for (unsigned i = 0; i < HTTP_SLICE && w->more && (w->more = queue_machine_next(m, &w->cursor, &q)); i++)
        if (has_figures(&q)) look_at_queue(w, s, &q);
}

/* Returns true if some were left out. */
static bool look_at_tallies(struct http *h, struct looks *l, struct tallies (*count)(const struct stat_query *query))
{
    struct tallies tallies = count(&(struct stat_query){.http = h});
    struct tally tally;
    for (size_t cursor = 0; tallies_next(&tallies, &cursor, &tally);) {
        add(l, "%s", tally.key)->stats = tally.stats;
        if (l->count >= HTTP_SLICE) hand_over(l);
    }
    bool is_full = tallies.is_full;
    tallies_close(&tallies);
    return is_full;
}

static void look_at_process(struct stats *node, const struct node_settings *settings)
{
    struct rusage usage = {0};
    getrusage(RUSAGE_SELF, &usage);
    node->values[STAT_MEM_USED] = process_resident_bytes();
    node->values[STAT_FD_USED] = process_open_files();
    node->values[STAT_DISK_FREE] = disk_free_bytes(settings->data_dir);
    node->values[STAT_CONTEXT_SWITCHES] = (uint64_t)usage.ru_nvcsw + (uint64_t)usage.ru_nivcsw;
}

static void look_at_shards(struct http *h, struct walk *w)
{
    for (uint16_t i = 0; i < node_settings(h->params.node)->shard_count; i++) {
        struct shard *shard = node_shard(h->params.node, i);
        walk_over(shard, look_at_connections, w);
        shard_call_any(shard, look_at_closed, w);
    }
}

static void look_at_groups(struct http *h, struct walk *w)
{
    const struct node_settings *settings = node_settings(h->params.node);
    struct looks *l = w->looks;
    l->queues_still = w->groups_digest == l->groups_digest;
    if (l->queues_still) return;
    l->groups_digest = w->groups_digest;
    l->ready = l->unacked = 0;
    for (w->group = 1; w->group < settings->placement.group_count; w->group++)
        walk_over(node_shard(h->params.node, (uint16_t)(w->group % settings->shard_count)), look_at_queues, w);
}

static void move_vhosts(struct walk *w)
{
    struct look *look;
    struct slice name;
    for (size_t at = 0; (look = map_str_next(&w->vhosts, &at, &name));) {
        struct looks *l = w->looks;
        if (l->count == l->capacity) l->items = mem_grow(l->items, &l->capacity, l->count + 1, sizeof *l->items);
        l->items[l->count++] = *look;
        mem_free(look);
    }
    map_str_close(&w->vhosts);
}

static void learn_last_queue(struct shard *s, void *arg)
{
    ((struct looks *)arg)->last_queue_id = topology_last_queue_id(broker_topology(shard_broker(s)));
}

void looks_take(struct looks *l, struct http *h, looks_book *book, void *arg)
{
    struct walk w = {.looks = l};
    l->book = book;
    l->arg = arg;
    shard_call_any(node_shard(h->params.node, 0), learn_last_queue, l);
    look_at_shards(h, &w);
    look_at_groups(h, &w);
    look_at_tallies(h, l, exchange_counts_here);
    l->omits_flows = look_at_tallies(h, l, flow_counts_here);
    look_at_tallies(h, l, stream_read_counts_here);
    look_at_tallies(h, l, vhost_publish_counts_here);
    look_at_process(&w.node, node_settings(h->params.node));
    move_vhosts(&w);
    w.node.values[STAT_READY] = l->ready;
    w.node.values[STAT_UNACKED] = l->unacked;
    w.node.values[STAT_MESSAGES] = l->ready + l->unacked;
    add(l, "node")->stats = w.node;
    hand_over(l);
    mem_free(l->items);
    l->items = NULL;
    l->capacity = 0;
}
