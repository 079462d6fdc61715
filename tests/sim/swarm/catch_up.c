/* Checks that a checkpoint transfer costs what the replica has missed: messages and stream data that it had stored when
 * the transfer began are not fetched again. */
#include "tests/sim/swarm/catch_up.h"

#include <stdlib.h>

#include "base/hash.h"
#include "node/queue/machine/contents.h"
#include "node/queue/machine/paged_keys.h"
#include "node/queue/machine/queues/transaction_held.h"
#include "replication/group/snapshot_internal.h"
#include "replication/store/store_internal.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/handovers.h"
#include "tests/sim/swarm/swarm.h"

struct stored_before {
    struct map_u64 names; /* a set */
    struct map_u64 serials;  /* by queue: 1 more than the serial number of its last move */
    struct map_u64 departed; /* the set of those queues that the replica has dropped since */
    struct buf runs;      /* as in a manifest */
    struct buf state;     /* of the machine */
    uint32_t run_count;
    uint64_t kept_bytes; /* that the transfer does not fetch */
    bool is_valid;
};

static uint64_t key_of(struct content_name name)
{
    return hash_u64(hash_u64(hash_u64(name.kind) + name.owner) + name.number);
}

/* Appends the struct content_item of all messages in segments. */
static void list_stored(const struct group *g, struct buf *all)
{
    const struct machine *m = &g->params.machine;
    const struct manifest *manifest = &g->params.store->manifest;
    for (uint32_t i = 0; i < manifest->segment_count; i++) {
        struct content_name cursor = {0};
        for (bool ended = false; !ended;) {
            struct buf items = {0};
            ended = m->ops->list_contents(m->self, manifest_segment(manifest, i).id, &cursor, &items) == LISTING_ENDS;
            buf_put_slice(all, buf_slice(&items));
            buf_close(&items);
        }
    }
}

static void *serial_of(const struct queue_machine *m, uint64_t queue)
{
    return queue_machine_settings(m, queue) ? (void *)(uintptr_t)(sim_handovers_serial(m, queue) + 1) : NULL;
}

static void record(struct stored_before *before, const struct group *g, const struct queue_machine *queues)
{
    struct buf all = {0};
    list_stored(g, &all);
    map_u64_close(&before->names);
    map_u64_close(&before->serials);
    map_u64_close(&before->departed);
    const struct content_item *items = (const struct content_item *)all.data;
    for (size_t i = 0; i < all.size / sizeof *items; i++) {
        struct content_name name = items[i].name;
        if (name.kind != CONTENT_HISTORY) map_u64_set(&before->names, key_of(name), before);
        void *serial = name.kind == CONTENT_QUEUED ? serial_of(queues, name.owner) : NULL;
        if (serial) map_u64_set(&before->serials, name.owner, serial);
    }
    buf_set(&before->runs, g->params.store->manifest.runs);
    buf_set(&before->state, g->params.store->manifest.machine);
    before->run_count = g->params.store->manifest.run_count;
    before->kept_bytes = 0;
    before->is_valid = !store_damaged_files(g->params.store);
    buf_close(&all);
}

static uint64_t bytes_of(struct manifest_run run)
{
    return run.size + RUN_HEAD_SIZE + (uint64_t)run.lines * RUN_LINE_SIZE;
}

struct cost {
    uint64_t files, missed, reusable; /* bytes */
};

/* A file that retention has deleted meanwhile is neither reused nor fetched. */
static struct cost stream_cost(const struct stored_before *before, const struct store *store)
{
    const struct manifest *now = &store->manifest;
    struct manifest old = {.run_count = before->run_count, .runs = buf_slice(&before->runs)};
    struct cost cost = {0};
    for (uint32_t i = 0; i < now->run_count; i++) {
        struct manifest_run run = manifest_run(now, i);
        cost.files += bytes_of(run);
        if (run_file_is_gone(store, now, RUN_FILE | 2 * i | RUN_FILE_DATA)) continue;
        for (uint32_t j = 0; j < old.run_count; j++)
            if (manifest_run(&old, j).number == run.number) cost.reusable += bytes_of(manifest_run(&old, j));
    }
    cost.missed = cost.files - cost.reusable;
    return cost;
}

static struct cost queue_cost(const struct stored_before *before, const struct group *g)
{
    const struct manifest *now = &g->params.store->manifest;
    struct cost cost = {.missed = (uint64_t)now->segment_count * SEGMENT_HEADER_SIZE};
    struct map_u64 counted = {0};
    struct buf all = {0};
    list_stored(g, &all);
    const struct content_item *items = (const struct content_item *)all.data;
    for (size_t i = 0; i < all.size / sizeof *items; i++) {
        struct location where = items[i].where;
        if (map_u64_set(&counted, (uint64_t)where.segment << 32 | where.offset, &cost)) continue;
        struct content_name name = items[i].name;
        bool was_dropped = name.kind == CONTENT_QUEUED && map_u64_get(&before->departed, name.owner);
        if (!was_dropped && map_u64_get(&before->names, key_of(name))) cost.reusable += where.size;
        else cost.missed += RECORD_HEADER_SIZE + where.size;
    }
    for (uint32_t i = 0; i < now->segment_count; i++) cost.files += manifest_segment(now, i).size;
    map_u64_close(&counted);
    buf_close(&all);
    return cost;
}

/* Held messages have no names, so a replica cannot find its own copies. */
static uint64_t held_record_bytes(const struct queue_machine *m)
{
    uint64_t bytes = 0;
    LIST_FOR(&m->ports.order, link) {
        const struct port_transaction *t = LIST_ITEM(link, struct machine_port, base.link)->transaction;
        for (size_t i = 0; t && i < t->count; i++)
            if (t->commands[i].content.where.segment) bytes += RECORD_HEADER_SIZE + t->commands[i].content.size;
    }
    return bytes;
}

/* A replica that has hardly any of the queued messages copies whole files. */
static void judge(struct sim_node *n, const struct stored_before *before, const struct group *g)
{
    struct cost queues = queue_cost(before, g), streams = stream_cost(before, g->params.store);
    uint64_t key_bytes = queue_machine_key_bytes(node_queues(n, g->params.id));
    uint64_t held_bytes = held_record_bytes(node_queues(n, g->params.id));
    if (exception_if("keys-fetched-again", key_bytes > 0)) queues.missed += key_bytes;
    if (exception_if("commits-fetched-again", held_bytes > 0)) queues.missed += held_bytes;
    uint64_t fetched = queues.files + streams.files - before->kept_bytes;
    uint64_t allowed = streams.missed + (queues.reusable <= queues.files / 8 ? queues.files : 2 * queues.missed);
    const struct machine *m = &g->params.machine;
    bool has_other_history =
        n->w->site_hooks && before->state.size && !m->ops->shares_history(m->self, buf_slice(&before->state));
    if (fetched > allowed && !exception_if("base-copy-missed", has_other_history))
        world_fail(n->w, "node %u fetched %llu bytes of group %u, but had missed only %llu", n->id,
                   (unsigned long long)fetched, g->params.id, (unsigned long long)queues.missed + streams.missed);
}

void catch_up_note(struct map_u64 *replicas, struct sim_node *n, const char *line)
{
    static const char prefix[] = "group=", kept[] = "bytes_here=";
    if (!strstr(line, "transfer_") && !strstr(line, "damage")) return;
    const char *number = strstr(line, prefix);
    uint32_t id = number ? (uint32_t)strtoul(number + strlen(prefix), NULL, 10) : 0;
    const struct group *g = id ? node_group(n, id) : NULL;
    if (!g || !node_queues(n, id) || g->params.rebuilds) return;
    uint64_t key = (uint64_t)id << 8 | n->id;
    if (!map_u64_get(replicas, key)) map_u64_set(replicas, key, mem_zalloc(sizeof(struct stored_before)));
    struct stored_before *before = map_u64_get(replicas, key);
    if (store_damaged_files(g->params.store)) before->is_valid = false;
    if (strstr(line, "transfer_begins")) record(before, g, node_queues(n, id));
    if (strstr(line, kept)) before->kept_bytes = strtoull(strstr(line, kept) + strlen(kept), NULL, 10);
    if (strstr(line, "transfer_installed") && !exception_if("transfer-unmeasured", !before->is_valid)) judge(n, before, g);
}

/* A replica applies its own log after the transfer has begun. If that moves a queue away, the replica drops the messages,
 * although they return under the same names. It must still reuse those of a queue that has moved without its knowledge. */
void catch_up_tick(struct swarm *s)
{
    struct stored_before *before;
    uint64_t key, queue;
    for (size_t at = 0; (before = map_u64_next(&s->catch_ups, &at, &key));) {
        struct sim_node *n = s->w->nodes[key & UINT8_MAX];
        const struct group *g = node_group(n, (uint32_t)(key >> 8));
        const struct queue_machine *m = g ? node_queues(n, g->params.id) : NULL;
        if (!m || !g->installs || !g->installs->receiving || g->installs->in.stage > FETCHING_SEGMENTS) continue;
        const void *serial;
        for (size_t i = 0; (serial = map_u64_next(&before->serials, &i, &queue));)
            if (serial != serial_of(m, queue)) map_u64_set(&before->departed, queue, before);
    }
}

void catch_up_close(struct map_u64 *replicas)
{
    struct stored_before *before;
    for (size_t at = 0; (before = map_u64_next(replicas, &at, NULL));) {
        map_u64_close(&before->names);
        map_u64_close(&before->serials);
        map_u64_close(&before->departed);
        buf_close(&before->runs);
        buf_close(&before->state);
        mem_free(before);
    }
    map_u64_close(replicas);
}
