#include "node/queue/port/kafka_consumers.h"

#include <stdlib.h>

#include "base/u64.h"
#include "node/formats/kafka/assignment.h"
#include "node/queue/machine/kafka_groups.h"
#include "node/queue/port/fetched_streams.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/readers.h"
#include "node/queue/port/unacked_budget.h"
#include "router/kafka_topic.h"
#include "router/members.h"

/* In the place of a Raft group: the report is about a shard's readers in other protocols. From feature level 16 on. */
#define OTHER_READERS UINT32_MAX

enum {
    CHECK_MS = 50,
    REPEAT_MS = 5000, /* A repeated report makes up for one that was lost. */
    KEPT_MS = 30000,  /* for a report that is not repeated */
    RECONNECT_MS = 5000,
    ITEMS_PER_PAUSE_MS = 100, /* The pause after a report grows with its size, which bounds its share of the time. */
    LOOKUPS_MAX = 200000,     /* for the members of one Raft group. Further partitions count only while fetched. */
    LOOKUPS_OF_MISSING = 100, /* A partition that does not exist can take a search. */
};

/* A report is about the members in a Raft group, or else about the connections of a node's shard. */
struct report_source {
    uint32_t group;
    uint8_t node;
    uint16_t shard;
};

struct report {
    struct report_source source;
    struct buf counts; /* pairs of varints: a stream's ID and its consumers. It is never empty. */
    uint64_t expires_ms;
    bool is_own;
};

struct stream_consumers {
    uint64_t fetching, assigned;
    uint64_t other_readers; /* on other shards */
};

/* What this shard has reported last about one source. */
struct own_report {
    uint64_t version; /* It changes when the report may have to. */
    uint64_t paused_until_ms, repeat_at_ms;
};

struct kafka_consumers {
    struct map_u64 reports; /* struct report, by key_of(), including this shard's own */
    struct map_u64 streams; /* struct stream_consumers */
    struct own_report *own; /* by Raft group. The first is about the connections. */
    struct own_report own_readers;
    uint64_t check_at_ms;
};

/* --- Counts --- */

uint64_t kafka_consumers_of_stream(const struct broker *b, uint64_t stream)
{
    const struct stream_consumers *c = map_u64_get(&b->ports->kafka_consumers->streams, stream);
    if (!c) return 0;
    return c->fetching > c->assigned ? c->fetching : c->assigned;
}

static void cross_out(void *wanted, uint64_t stream)
{
    if (*(uint64_t *)wanted == stream) *(uint64_t *)wanted = 0;
}

/* A client can cancel its consumer and delete the stream in one turn, so this shard's own report would be too old. */
bool stream_has_consumers(const struct broker *b, uint64_t stream)
{
    uint64_t wanted = stream;
    readers_visit_followed(b, cross_out, &wanted);
    return !wanted || map_u64_get(&b->ports->kafka_consumers->streams, stream);
}

static bool leads(const struct broker *b, uint32_t group)
{
    return shard_of_group(b, group) == b->params.shard && b->leaders[group].node == b->params.node;
}

uint64_t kafka_consumers_of_led_streams(const struct broker *b)
{
    uint64_t sum = 0, id;
    for (size_t at = 0; map_u64_next(&b->ports->kafka_consumers->streams, &at, &id);) {
        const struct queue_record *stream = topology_queue_by_id(b->params.topology, id);
        if (stream && leads(b, stream->group)) sum += kafka_consumers_of_stream(b, id);
    }
    return sum;
}

static void apply_counts(struct kafka_consumers *all, const struct report *report, bool adds)
{
    bool is_of_readers = report->source.group == OTHER_READERS;
    if (is_of_readers && report->is_own) return;
    for (struct reader r = reader_of(buf_slice(&report->counts)); reader_left(&r);) {
        uint64_t stream = reader_varint(&r), count = reader_varint(&r);
        if (r.failed) return;
        struct stream_consumers *c = map_u64_get(&all->streams, stream);
        if (!c) map_u64_set(&all->streams, stream, c = mem_zalloc(sizeof *c));
        uint64_t *sum = report->source.group ? &c->assigned : &c->fetching;
        if (is_of_readers) sum = &c->other_readers;
        *sum = adds ? *sum + count : *sum - count;
        if (!c->assigned && !c->fetching && !c->other_readers) mem_free(map_u64_remove(&all->streams, stream));
    }
}

/* --- Keeping reports --- */

static uint64_t key_of(struct report_source source)
{
    return (uint64_t)source.group << 32 | (uint64_t)source.node << 16 | source.shard;
}

static void drop_report(struct kafka_consumers *all, struct report *report)
{
    apply_counts(all, report, false);
    map_u64_remove(&all->reports, key_of(report->source));
    buf_close(&report->counts);
    mem_free(report);
}

static void keep_report(struct broker *b, struct report_source source, struct slice counts)
{
    struct kafka_consumers *all = b->ports->kafka_consumers;
    struct report *report = map_u64_get(&all->reports, key_of(source));
    if (report && slice_equal(buf_slice(&report->counts), counts)) {
        report->expires_ms = b->now_ms + KEPT_MS;
        return;
    }
    if (report) drop_report(all, report);
    if (!counts.size) return;
    report = mem_alloc(sizeof *report);
    *report = (struct report){source, .expires_ms = b->now_ms + KEPT_MS};
    report->is_own = source.node == b->params.node && source.shard == b->params.shard;
    buf_set(&report->counts, counts);
    map_u64_set(&all->reports, key_of(source), report);
    apply_counts(all, report, true);
}

static void drop_expired(struct kafka_consumers *all, uint64_t now_ms)
{
    struct report *report;
    for (size_t at = 0; (report = map_u64_next(&all->reports, &at, NULL));) {
        if (report->expires_ms > now_ms) continue;
        drop_report(all, report);
        at = 0;
    }
}

static struct mail *report_mail(struct report_source source, struct slice counts)
{
    struct mail *m = mail_create(MAIL_KAFKA_CONSUMERS);
    m->group = source.group;
    m->census.node = source.node;
    m->census.shard = source.shard;
    if (counts.size) m->part = (struct part){blob_copy(counts.data, counts.size), 0, (uint32_t)counts.size};
    return m;
}

static void tell_siblings(struct broker *b, struct report_source source, struct slice counts)
{
    for (uint16_t shard = 0; shard < b->params.shard_count; shard++)
        if (shard != b->params.shard) b->io->post(b->io->self, shard, report_mail(source, counts));
}

/* A late report of a former leader stands only until the present leader repeats its own. */
void kafka_consumers_heard(struct broker *b, const struct mail *m, bool from_sibling)
{
    struct report_source source = {m->group, m->census.node, m->census.shard};
    struct slice counts = m->part.size ? part_slice(m->part) : slice_str("");
    keep_report(b, source, counts);
    if (!from_sibling) tell_siblings(b, source, counts);
}

void kafka_consumers_node_dead(struct broker *b, uint8_t node)
{
    struct report *report;
    for (size_t at = 0; (report = map_u64_next(&b->ports->kafka_consumers->reports, &at, NULL));)
        if (report->source.node == node && report->expires_ms > b->now_ms + RECONNECT_MS)
            report->expires_ms = b->now_ms + RECONNECT_MS;
}

/* --- Making reports --- */

/* Has a stream's ID once for each of its consumers. */
struct id_list {
    const struct topology *topology;
    uint64_t *ids;
    size_t count, capacity, lookups;
};

static void add_id(struct id_list *list, uint64_t stream)
{
    list->ids = mem_grow(list->ids, &list->capacity, list->count + 1, sizeof *list->ids);
    list->ids[list->count++] = stream;
}

static void add_fetched(void *list, const struct session *session, uint64_t stream, uint64_t next_offset)
{
    (void)session, (void)next_offset;
    add_id(list, stream);
}

static void add_followed(void *list, uint64_t stream)
{
    add_id(list, stream);
}

static void add_assigned(void *arg, const struct kafka_group *group, const struct kafka_group_stat *stat)
{
    struct id_list *list = arg;
    struct kafka_group_member member;
    if (!stat->member_count || !slice_is(stat->summary.protocol_type, "consumer")) return;
    if (stat->vhost_id != topology_vhost_id(list->topology, stat->vhost)) return;
    for (struct sorted_cursor at = {0}; kafka_group_next_member(group, &at, &member);) {
        struct kafka_assignment a = kafka_assignment_open(member.assignment);
        while (list->lookups < LOOKUPS_MAX && kafka_assignment_next(&a)) {
            const struct queue_record *stream =
                kafka_topic_partition(list->topology, stat->vhost, a.topic, (int32_t)a.partition);
            if (stream) add_id(list, stream->id);
            list->lookups += stream ? 1 : LOOKUPS_OF_MISSING;
        }
    }
}

static void encode_counts(struct id_list *list, struct buf *counts)
{
    if (list->count) qsort(list->ids, list->count, sizeof *list->ids, u64_compare);
    for (size_t first = 0, end = 0; first < list->count; first = end) {
        while (end < list->count && list->ids[end] == list->ids[first]) end++;
        buf_put_varint(counts, list->ids[first]);
        buf_put_varint(counts, end - first);
    }
}

static void send_report(struct broker *b, struct report_source source, struct slice counts)
{
    keep_report(b, source, counts);
    tell_siblings(b, source, counts);
    for (unsigned node = 1; node < BROKER_NODES_MAX; node++)
        if (node != b->params.node && b->io->connected(b->io->self, (uint8_t)node))
            broker_send_mail(b, (uint8_t)node, report_mail(source, counts));
}

/* Reports the members in `machine`, or the shard's connections if that is NULL. Without consumers, nothing is sent. */
static void report_if_due(struct broker *b, struct report_source source, const struct queue_machine *machine,
                          uint64_t version)
{
    struct kafka_consumers *all = b->ports->kafka_consumers;
    struct own_report *own = source.group == OTHER_READERS ? &all->own_readers : &all->own[source.group];
    bool is_repeat = b->now_ms >= own->repeat_at_ms;
    if (b->now_ms < own->paused_until_ms || (version == own->version && !is_repeat)) return;
    struct id_list list = {b->params.topology};
    struct buf counts = {0};
    if (source.group == OTHER_READERS) readers_visit_followed(b, add_followed, &list);
    else if (!machine) fetched_streams_visit_all(b, add_fetched, &list);
    else if (version) queue_machine_visit_kafka_groups(machine, add_assigned, &list);
    encode_counts(&list, &counts);
    const struct report *last = map_u64_get(&all->reports, key_of(source));
    if (last ? is_repeat || !slice_equal(buf_slice(&last->counts), buf_slice(&counts)) : counts.size)
        send_report(b, source, buf_slice(&counts));
    own->version = version;
    own->paused_until_ms = b->now_ms + (list.count + list.lookups) / ITEMS_PER_PAUSE_MS;
    if (is_repeat) own->repeat_at_ms = b->now_ms + REPEAT_MS;
    buf_close(&counts);
    mem_free(list.ids);
}

void kafka_consumers_turn(struct broker *b, struct queue_machine *(*machine_of)(struct broker *b, uint32_t group))
{
    struct kafka_consumers *all = b->ports->kafka_consumers;
    report_if_due(b, (struct report_source){0, b->params.node, b->params.shard}, NULL, fetched_streams_version(b));
    if (topology_level(b->params.topology) >= LEVEL_OF_VERSION_1_3)
        report_if_due(b, (struct report_source){OTHER_READERS, b->params.node, b->params.shard}, NULL, readers_followers_version(b));
    if (b->now_ms < all->check_at_ms) return;
    all->check_at_ms = b->now_ms + CHECK_MS;
    if (!all->reports.count && !unacked_budget_of(b)->total.kafka_member_bytes) return;
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        const struct queue_machine *m = leads(b, group) ? machine_of(b, group) : NULL;
        /* A change of the assignments that leaves their size as it is waits for the next repetition. */
        if (m) report_if_due(b, (struct report_source){group}, m, queue_machine_kafka_member_bytes(m));
    }
    drop_expired(all, b->now_ms);
}

void kafka_consumers_node_up(struct broker *b)
{
    struct kafka_consumers *all = b->ports->kafka_consumers;
    for (uint32_t group = 0; group < b->params.group_count; group++) all->own[group].repeat_at_ms = 0;
    all->own_readers.repeat_at_ms = 0;
}

/* --- Lifecycle --- */

void kafka_consumers_open(struct broker *b)
{
    struct kafka_consumers *all = b->ports->kafka_consumers = mem_zalloc(sizeof *all);
    all->own = mem_zalloc(b->params.group_count * sizeof *all->own);
}

void kafka_consumers_close(struct broker *b)
{
    struct kafka_consumers *all = b->ports->kafka_consumers;
    drop_expired(all, UINT64_MAX);
    map_u64_close(&all->reports);
    map_u64_close(&all->streams);
    mem_free(all->own);
    mem_free(all);
}
