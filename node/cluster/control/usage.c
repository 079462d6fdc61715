#include "node/cluster/control/usage.h"

#include "base/check.h"
#include "base/u64.h"
#include "node/cluster/control/control_internal.h"
#include "replication/cluster/steady_rate.h"

enum { SHRINK_PART = 100 }; /* A size changes by less when another replica becomes the leader. */

struct period {
    uint64_t written_bytes, read_bytes, ms;
    uint64_t file_bytes; /* at the end */
};

struct usage_history {
    uint64_t heard_ms; /* 0: never */
    uint64_t term, written_bytes, bytes;
    uint32_t completed; /* periods; this also selects the running one */
    struct period periods[USAGE_PERIODS];
    struct steady_rate writes, reads;
};

void usage_open(struct usage *u, uint32_t group_count)
{
    *u = (struct usage){.groups = mem_zalloc(group_count * sizeof *u->groups)};
}

void usage_close(struct usage *u)
{
    mem_free(u->groups);
}

void usage_forget(struct broker *b)
{
    struct usage *u = control_usage(b);
    *u = (struct usage){.groups = u->groups};
}

/* --- every node --- */

static void send_group(struct broker *b, uint32_t group)
{
    const struct group *replica = host_group(b->hosts[group]);
    struct group_figures figures;
    struct mail *m = mail_create(MAIL_GROUP_USAGE);
    group_figures(replica, &figures);
    m->group = group;
    m->term = host_term(b->hosts[group]);
    m->group_usage.file_bytes = store_disk_bytes(host_store(b->hosts[group]));
    m->group_usage.bytes = m->group_usage.file_bytes + group_unsaved_bytes(replica);
    m->group_usage.written_bytes = figures.commit_bytes;
    control_send(b, b->leaders[0].node, m);
}

static void send_reads(struct broker *b, uint32_t group)
{
    uint64_t bytes = host_take_read_bytes(b->hosts[group]);
    if (!bytes) return;
    struct mail *m = mail_create(MAIL_READ_USAGE);
    m->group = group;
    m->read_usage.bytes = bytes;
    control_send(b, b->leaders[0].node, m);
}

static void send_progress(struct broker *b, uint32_t group)
{
    const struct group *replica = host_group(b->hosts[group]);
    struct group_transfer_progress progress = group_transfer_progress(replica);
    struct group_status status;
    struct mail *m = mail_create(MAIL_COPY_PROGRESS);
    group_status(replica, &status);
    m->group = group;
    m->copy.received_bytes = progress.received_bytes;
    m->copy.index = status.durable_index;
    control_send(b, b->leaders[0].node, m);
}

static void send_node(struct broker *b, const struct membership_params *params)
{
    struct disk_figures disk;
    if (!params->measure_disk(params->self, &disk)) disk = (struct disk_figures){.free_bytes = UINT64_MAX >> 8};
    struct mail *m = mail_create(MAIL_NODE_USAGE);
    m->node_usage.cores = b->params.shard_count;
    m->node_usage.capacity_bytes = u64_max(disk.stored_bytes + disk.free_bytes, disk.limit_bytes) - disk.limit_bytes;
    control_send(b, b->leaders[0].node, m);
}

/* A successor that began without the history would take busy groups for idle ones, and copy replicas for nothing. A node that
 * has just restarted may be that successor, so it does not wait for the next period. */
static void send_history(struct broker *b)
{
    struct usage *u = control_usage(b);
    if (b->now_ms >= u->inform_ms) {
        u->informed_nodes = UINT64_C(1) << b->params.node;
        u->inform_ms = b->now_ms + control_scaled_ms(b, USAGE_PERIOD_MS);
    }
    uint64_t servers = control_connected_nodes(b) & ~b->witnesses;
    for (uint64_t nodes = servers & ~u->informed_nodes; nodes; nodes &= nodes - 1) {
        struct buf list = {0};
        for (uint32_t group = 1; group < b->params.group_count; group++) {
            const struct usage_history *h = &u->groups[group];
            if (!h->writes.added) continue;
            buf_put_varint(&list, group);
            buf_put_varint(&list, h->bytes);
            steady_rate_encode(&h->writes, &list);
            steady_rate_encode(&h->reads, &list);
        }
        if (!list.size) break;
        struct mail *m = mail_create(MAIL_USAGE_HISTORY);
        mail_take_part(m, &list);
        control_send(b, (uint8_t)__builtin_ctzll(nodes), m);
    }
    u->informed_nodes = servers;
}

static void take_history(struct broker *b, const struct mail *m)
{
    struct reader in = reader_of(part_slice(m->part));
    while (reader_left(&in)) {
        uint64_t group = reader_varint(&in);
        struct usage_history h = {.bytes = reader_varint(&in)};
        h.writes = steady_rate_decode(&in);
        h.reads = steady_rate_decode(&in);
        if (in.failed || group >= b->params.group_count) return;
        control_usage(b)->groups[group] = h;
    }
}

void usage_send(struct broker *b, const struct membership_params *params)
{
    if (!b->leaders[0].node || broker_is_witness(b, b->params.node)) return;
    if (!b->params.shard) send_node(b, params);
    if (!b->params.shard && control_is_here(b)) send_history(b);
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        if (!b->hosts[group]) continue;
        send_reads(b, group);
        if (host_leads(b->hosts[group])) send_group(b, group);
        else if (!group_has_voter(host_group(b->hosts[group]), b->params.node)) send_progress(b, group);
    }
}

/* --- the meta group's leader --- */

static struct traffic traffic_of(struct period period)
{
    if (!period.ms) return (struct traffic){0};
    return (struct traffic){period.written_bytes * 1000 / period.ms, period.read_bytes * 1000 / period.ms};
}

/* Each leader counts from its own start, so the first figures of a term only set the base. */
static void take_group(struct usage_history *h, const struct mail *m, uint64_t now_ms, uint64_t period_ms)
{
    if (now_ms - h->heard_ms > MEMBERSHIP_REPORT_OLD_MS) *h = (struct usage_history){.writes = h->writes, .reads = h->reads};
    if (m->term < h->term) return;
    struct period *period = &h->periods[h->completed % USAGE_PERIODS];
    if (period->ms >= period_ms) {
        steady_rate_add(&h->writes, traffic_of(*period).write);
        steady_rate_add(&h->reads, traffic_of(*period).read);
        period = &h->periods[++h->completed % USAGE_PERIODS];
        *period = (struct period){0};
    }
    if (m->term == h->term && m->group_usage.written_bytes >= h->written_bytes) {
        period->written_bytes += m->group_usage.written_bytes - h->written_bytes;
        period->ms += now_ms - h->heard_ms;
    }
    period->file_bytes = m->group_usage.file_bytes;
    h->heard_ms = now_ms;
    h->term = m->term;
    h->written_bytes = m->group_usage.written_bytes;
    h->bytes = m->group_usage.bytes;
}

void usage_take(struct broker *b, const struct mail *m)
{
    struct usage *u = control_usage(b);
    if (m->type == MAIL_USAGE_HISTORY && !control_is_here(b)) take_history(b, m);
    if (m->type == MAIL_USAGE_HISTORY || !control_is_here(b)) return;
    struct usage_history *h = &u->groups[m->group];
    if (m->type == MAIL_GROUP_USAGE) take_group(h, m, b->now_ms, control_scaled_ms(b, USAGE_PERIOD_MS));
    else if (m->type == MAIL_READ_USAGE) h->periods[h->completed % USAGE_PERIODS].read_bytes += m->read_usage.bytes;
    else u->nodes[m->node % MEMBERS_MAX] = (struct node_usage){true, m->node_usage.cores, m->node_usage.capacity_bytes};
}

struct group_usage broker_group_usage(const struct broker *b, uint32_t group)
{
    CHECK(group < b->params.group_count);
    const struct usage_history *h = b->membership && control_is_here(b) ? &control_usage(b)->groups[group] : NULL;
    if (!h || (!h->heard_ms && !h->writes.added)) return (struct group_usage){0};
    const struct period *running = &h->periods[h->completed % USAGE_PERIODS];
    struct group_usage usage = {.is_known = true, .bytes = h->bytes, .file_bytes = running->file_bytes};
    struct period sum = {0};
    for (const struct period *period = h->periods; period < h->periods + USAGE_PERIODS; period++) {
        sum.written_bytes += period->written_bytes;
        sum.read_bytes += period->read_bytes;
        sum.ms += period->ms;
        usage.is_shrinking |= period->file_bytes > usage.file_bytes + (usage.file_bytes / SHRINK_PART);
    }
    usage.recent = traffic_of(sum);
    usage.steady = h->writes.added ? (struct traffic){h->writes.value, h->reads.value} : usage.recent;
    usage.is_steady = h->writes.added > STEADY_BURST_SAMPLES;
    return usage;
}

struct node_usage broker_node_usage(const struct broker *b, uint8_t node)
{
    CHECK(node < MEMBERS_MAX);
    return b->membership ? control_usage(b)->nodes[node] : (struct node_usage){0};
}
