#include "tests/sim/swarm/salvage.h"

#include <inttypes.h>

#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/log_command.h"
#include "node/runtime/recovery/salvage_internal.h"
#include "replication/cluster/inline_executor.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/admin.h"
#include "tests/sim/swarm/wire.h"

enum { LOAD_MS = 2500, DAMAGED_BYTES = 4, DRAWS = 50 };

void plan_for_salvage(struct plan *plan)
{
    memset(plan->faults, 0, sizeof plan->faults);
    plan->nodes = plan->replicas = 1;
    plan->witness = plan->node_id_max = plan->replace_failed_after_ms = plan->burst = 0;
    plan->zones = plan->copies = plan->forbids_degraded = false;
    for (unsigned q = 0; q < plan->queue_count; q++) plan->queues[q].replicas = 0;
    /* Their checks expect every offset and every event of a trace to stay. */
    plan->uses[USE_STREAM_PROTOCOL] = false;
    if (plan->tracing == TRACING_COMPLETE) plan->tracing = TRACING_BRIEF;
}

/* --- what the model may expect afterwards --- */

static void count_message(struct history *h, struct slice payload, uint64_t *counts)
{
    struct command_enqueue c;
    struct content content;
    if (!command_enqueue_decode(payload, &c) || !content_decode(c.content, &content)) return;
    const struct message *m = wire_read_body(h, content.body);
    if (!m && (c.flags & ENQUEUE_MARKED) && c.marks.half.verb) { /* A decision has no body. */
        uint64_t id = 0;
        for (size_t i = 0; i < c.marks.half.id.size; i++) id = (id * 10) + c.marks.half.id.data[i] - '0';
        m = history_message(h, id);
    }
    if (m) counts[m->id - 1]++;
}

struct mentions {
    struct history *history;
    uint64_t *counts; /* of the commands that carry each message */
};

/* Each entry of a stream ends with the body. */
static void count_appended(const struct mentions *m, struct slice entries)
{
    for (struct reader r = reader_of(entries); !r.failed && reader_left(&r);) {
        struct slice entry = reader_bytes(&r, __builtin_bswap32(reader_le32(&r)));
        for (size_t i = 0; i < m->history->message_count; i++) {
            const struct message *one = m->history->messages[i];
            size_t size = sizeof one->id + one->body_bytes;
            if (size <= entry.size)
                m->counts[i] += wire_read_body(m->history, slice_of(entry.data + entry.size - size, size)) == one;
        }
    }
}

static void count_command(void *arg, const struct command *c)
{
    const struct mentions *m = arg;
    struct command_forward forward;
    struct command_append append;
    struct command one;
    if (c->type == COMMAND_APPEND && command_append_decode(c->payload, &append)) count_appended(m, append.entries);
    if (c->type == COMMAND_ENQUEUE) count_message(m->history, c->payload, m->counts);
    if (c->type != COMMAND_FORWARD || !command_forward_decode(c->payload, &forward)) return;
    for (struct reader r = reader_of(forward.batch); forward_batch_next(&r, &one);)
        count_message(m->history, one.payload, m->counts);
}

/* The caller frees the result. */
static uint64_t *count_mentions(struct history *h, const struct log_remains *remains)
{
    struct mentions m = {h, mem_zalloc((h->message_count + 1) * sizeof *m.counts)};
    salvage_visit_commands(remains, count_command, &m);
    return m.counts;
}

/* Only the messages of the lost entry may be missing. Any earlier message may come again, also if it was rejected
 * or its commit was refused. */
static void note_salvage(struct history *h, const struct log_remains *before, const struct log_remains *after)
{
    uint64_t *all = count_mentions(h, before);
    uint64_t *left = count_mentions(h, after);
    for (size_t i = 0; i < h->message_count; i++) {
        struct message *m = h->messages[i];
        m->attempts++;
        m->half.attempts += m->half.nacked;
        for (struct delivery *d = m->deliveries; d; d = d->next) d->in_doubt |= d->outcome == REJECTED;
        if (!exception_if("salvaged-entry", left[i] < all[i])) continue;
        m->confirmed_ms = m->half.acked_ms = NEVER;
        for (struct delivery *d = m->deliveries; d; d = d->next) d->in_doubt = true;
    }
    mem_free(all);
    mem_free(left);
}

/* --- the disk --- */

static bool damage_entry(struct disk *disk, const struct entry *e)
{
    struct slice bytes = part_slice(e->parts[0]);
    CHECK(bytes.data);
    const char *path;
    for (size_t i = 0; (path = disk_name(disk, "/shard-", i)); i++) {
        uint8_t *data;
        size_t size;
        if (!strstr(path, ".wal") || fs_read_file(disk_fs(disk), path, &data, &size, NULL)) continue;
        const uint8_t *found = memmem(data, size, bytes.data, bytes.size);
        bool is_found = found != NULL;
        for (size_t at = 0; is_found && at < DAMAGED_BYTES; at++) disk_flip(disk, path, (size_t)(found - data) + at);
        mem_free(data);
        if (is_found) return true;
    }
    return false;
}

/* A copy of the disk stands in for the file system that ignores writes. */
static void examine(struct sim_node *n, struct node_settings *settings, struct disk *copy, struct salvage *salvage,
                    struct err *err)
{
    *salvage = (struct salvage){.settings = settings,
                                .fs = disk_fs(n->disk),
                                .read_only = disk_fs(copy),
                                .executor = inline_executor(),
                                .aside = "/damaged-1",
                                .group_count = settings->placement.group_count,
                                .recovery_id = random_u64(&n->w->random) | 1,
                                .err = err};
    salvage_init(salvage);
    if (salvage_examine_groups(salvage)) world_fail(n->w, "the salvage cannot read the data: %s", err->text);
}

/* Returns the group that has lost an entry, or 0. Later entries of the group remain. */
static uint32_t damage_log(struct swarm *s, struct disk *disk, const struct salvage *intact)
{
    for (unsigned draw = 0; draw < DRAWS; draw++) {
        uint32_t group = 1 + (uint32_t)random_below(s->random, intact->group_count - 1);
        const struct log_remains *r = &intact->remains[group];
        const struct entry *e = r->count > 1 ? r->entries[random_below(s->random, r->count - 1)] : NULL;
        if (!e || e->type != ENTRY_COMMAND || !damage_entry(disk, e)) continue;
        world_say(s->w, "group %u loses entry %" PRIu64 " of %" PRIu64, group, e->index,
                  r->entries[r->count - 1]->index);
        return group;
    }
    return 0;
}

static void damage_and_salvage(struct swarm *s, struct sim_node *n)
{
    struct node_settings settings = {.data_dir = "",
                                     .node = n->member,
                                     .shard_count = n->shard_count,
                                     .side = n->layout.side,
                                     .placement = s->w->placement,
                                     .log_file_size = s->plan.bounds.wal_file_bytes};
    struct salvage before;
    struct salvage after;
    struct err err;
    struct disk *copy = disk_after_kill(n->disk);
    examine(n, &settings, copy, &before, &err);
    uint32_t group = damage_log(s, n->disk, &before);
    disk_destroy(copy);
    copy = disk_after_kill(n->disk);
    examine(n, &settings, copy, &after, &err);
    if (salvage_repair_groups(&after)) world_fail(s->w, "the salvage fails: %s", err.text);
    if (group) note_salvage(&s->history, &before.remains[group], &after.remains[group]);
    salvage_close(&before);
    salvage_close(&after);
    disk_destroy(copy);
}

void salvage_scenario_run(struct swarm *s, void (*tick)(struct swarm *s))
{
    struct world *w = s->w;
    struct sim_node *n = w->nodes[1];
    s->phase = PHASE_LOAD;
    for (uint64_t end_ms = swarm_soon_ms(s, LOAD_MS) + LOAD_MS; w->now_ms < end_ms && !w->failed;) tick(s);
    if (w->failed) return;
    faults_record(s->faults, FAULT_FORCED_RECOVERY);
    node_die(n, DEATH_OF_PROCESS);
    damage_and_salvage(s, n);
    agreement_destroy(w->agreement); /* The indexes have other entries now. */
    w->agreement = agreement_create(w);
    n->start_at_ms = swarm_soon_ms(s, LOAD_MS);
}
