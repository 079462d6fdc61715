/* Writes a new write-ahead log from the remains of a damaged one. Each group's entries are copied up to its first gap.
 * Behind it, only some commands are kept (salvage_commands.c). The group then ends as after a forced recovery. */
#include <stdio.h>

#include "base/check.h"
#include "node/runtime/recovery/salvage_evidence.h"
#include "node/sites/standby/offline.h"
#include "node/sites/standby/recovery.h"
#include "node/sites/standby/site_entry.h"
#include "replication/cluster/reached.h"
#include "replication/group/raft_core.h"
#include "router/members.h"
#include "router/site.h"

enum { FLUSH_BYTES = 8 << 20 };

struct rewrite {
    struct salvage *salvage;
    struct log *log;
    uint32_t group;
    const struct log_remains *remains;
    size_t next;          /* in `remains` */
    uint64_t index, term; /* of the last entry in the new log */
    struct buf fragments; /* of a large chunk */
};

int salvage_load_topology(struct salvage *s, struct log *log)
{
    struct store *store;
    int code = salvage_open_store(s, 0, &store, s->err);
    if (code) return code;
    if (s->topology) topology_destroy(s->topology);
    *s->err = (struct err){0};
    s->topology = offline_load_topology(s->group_count, s->settings->placement.spare_count, log, store, s->err);
    store_close(store);
    return (int)s->err->code;
}

/* --- entries --- */

static void append_entry(struct rewrite *w, struct entry *e)
{
    CHECK(e->index == w->index + 1);
    w->index = e->index;
    w->term = e->term;
    log_append_entry(w->log, w->group, e);
    if (log_unwritten_bytes(w->log) >= FLUSH_BYTES) log_flush(w->log);
}

/* Frees `bytes`. */
static void append(struct rewrite *w, uint8_t type, struct buf *bytes)
{
    struct part whole = {blob_copy(bytes->data, bytes->size), 0, (uint32_t)bytes->size};
    struct entry *e = entry_create(type, w->index + 1, w->term, &whole, 1);
    append_entry(w, e);
    entry_unref(e);
    buf_close(bytes);
}

static struct buf begin_command(uint64_t time_ms, uint64_t wall_ms)
{
    struct buf bytes = {0};
    struct part header = entry_header_with_wall(time_ms, (struct entry_wall){.ms = wall_ms});
    buf_put_slice(&bytes, part_slice(header));
    blob_unref(header.blob);
    return bytes;
}

static void copy_up_to_gap(struct rewrite *w)
{
    const struct log_remains *r = w->remains;
    if (!w->index && (!r->count || r->entries[0]->index > 1)) {
        struct buf configuration = {0};
        struct group_member alone = {.node = w->salvage->settings->node, .role = GROUP_VOTER};
        core_configuration_encode(&alone, 1, &configuration);
        w->term = 1;
        append(w, ENTRY_CHANGE, &configuration);
    }
    while (w->next < r->count && r->entries[w->next]->index == w->index + 1) append_entry(w, r->entries[w->next++]);
}

static void filter_next_entry(struct rewrite *w, enum salvage_filter filter, struct buf *chunks)
{
    salvage_filter_entry(w->salvage, w->group, w->next++, filter, &w->fragments, chunks);
}

/* --- the meta group --- */

/* Queue IDs count the declarations, so a lost one would give every later queue the messages of its predecessor. A
 * recorded recovery skips all IDs that may have been in use. */
static bool skip_queue_ids(struct rewrite *w)
{
    struct buf entry = {0};
    struct site site = *topology_site(w->salvage->topology);
    if (topology_level(w->salvage->topology) < LEVEL_OF_VERSION_1 || !site_owns_definitions(&site)) return false;
    site.step++;
    site.continues_timeline = site.forked_timeline = 0;
    site.recovery = (struct site_recovery){.id = w->salvage->recovery_id,
                                           .step = site.step,
                                           .timeline = UINT32_MAX,
                                           .cut = UINT64_MAX,
                                           .needs_timeline = true,
                                           .includes_meta_group = true};
    site_entry_begin(&entry, SITE_ENTRY_STATE);
    site_encode(&site, &entry);
    append(w, ENTRY_COMMAND, &entry);
    return true;
}

static int note_lost_definitions(const struct rewrite *w)
{
    struct salvage *s = w->salvage;
    s->has_lost_definitions = w->next < w->remains->count || !s->groups[0].manifest.index;
    s->last_named_queue = topology_last_queue_id(s->topology);
    for (uint32_t id = 1; id < s->group_count; id++) {
        salvage_find_unnamed(s, id);
        s->has_lost_definitions |= s->groups[id].unnamed.count > 0;
    }
    return s->has_lost_definitions ? salvage_write_progress(s) : 0;
}

/* The entries keep their indexes, from which the IDs of exchanges and vhosts are derived. */
static int continue_meta_group(struct rewrite *w)
{
    struct salvage *s = w->salvage;
    int code = salvage_load_topology(s, w->log);
    if (code) return code;
    if (!s->is_resumed) code = note_lost_definitions(w);
    if (code || !skip_queue_ids(w)) return code;
    while (w->next < w->remains->count) {
        struct buf entry = begin_command(0, 0);
        if (w->remains->entries[w->next]->index == w->index + 1) filter_next_entry(w, SALVAGE_DEFINITIONS, &entry);
        append(w, ENTRY_COMMAND, &entry);
    }
    return salvage_load_topology(s, w->log);
}

/* --- queue groups --- */

static void append_unless_empty(struct rewrite *w, struct buf *entry)
{
    if (entry->size > ENTRY_HEADER_SIZE) append(w, ENTRY_COMMAND, entry);
    else buf_close(entry);
}

/* Makes one pass over the entries behind the gap. */
static void append_filtered(struct rewrite *w, enum salvage_filter filter, uint64_t time_ms, uint64_t wall_ms)
{
    size_t first = w->next;
    buf_clear(&w->fragments);
    while (w->next < w->remains->count) {
        struct buf entry = begin_command(time_ms, wall_ms);
        filter_next_entry(w, filter, &entry);
        append_unless_empty(w, &entry);
    }
    w->next = first;
}

/* All later commands get the time of the last. Forwarded messages take their numbers from the clock, and a target would
 * drop one whose number it has seen before. */
static void continue_queue_group(struct rewrite *w)
{
    uint64_t last_ms = 0;
    uint64_t wall_ms = 0;
    for (size_t i = w->next; i < w->remains->count; i++) {
        const struct entry *e = w->remains->entries[i];
        uint64_t time_ms;
        if (entry_time_ms(e, &time_ms) && time_ms >= last_ms) last_ms = time_ms + 1;
        if (entry_wall(e).ms) wall_ms = entry_wall(e).ms + 1;
    }
    evidence_collect(w->salvage, w->group, w->next, w->log);
    struct buf entry = begin_command(0, 0);
    salvage_encode_preparation(w->salvage, w->group, &entry);
    append(w, ENTRY_COMMAND, &entry);
    /* The sessions come before time passes, and before the fork lifts the fences that their takeovers raise. */
    append_filtered(w, SALVAGE_SESSIONS, 0, 0);
    /* The offsets of streams differ from here on, which their readers learn from a fork. */
    recovery_entry_encode(w->salvage->recovery_id ^ 2, &entry);
    append(w, ENTRY_COMMAND, &entry);
    /* At older feature levels, a stream gives the old offsets to later messages. */
    bool has_offset_gaps = salvage_is_at_version_1_1(w->salvage);
    append_filtered(w, has_offset_gaps ? SALVAGE_MESSAGES_AND_OFFSETS : SALVAGE_MESSAGES, last_ms, wall_ms);
    entry = begin_command(last_ms, wall_ms);
    salvage_encode_dead_letter_removal(w->salvage, w->group, w->log, &entry);
    append_unless_empty(w, &entry);
    evidence_close(w->salvage);
}

static int rewrite_group(struct salvage *s, struct log *log, uint32_t id)
{
    const struct salvaged_group *g = &s->groups[id];
    struct rewrite w = {s, log, id, &s->remains[id], .index = g->manifest.index, .term = g->manifest.term};
    struct store *store;
    uint64_t term = w.remains->term > g->replica.floor.term ? w.remains->term : g->replica.floor.term + 1;
    log_append_vote(log, id, term, 0);
    if (w.index) log_append_snapshot(log, id, w.index, w.term);
    copy_up_to_gap(&w);
    int code = id ? 0 : continue_meta_group(&w);
    if (id && w.next < w.remains->count) continue_queue_group(&w);
    buf_close(&w.fragments);
    if (!code) code = salvage_open_store(s, id, &store, s->err);
    if (code) return code;
    group_force_alone(log, store, id, s->settings->node, &w.index);
    recovery_entry_append(log, id, s->recovery_id);
    store_close(store);
    return 0;
}

/* --- the exchange of the logs --- */

struct log_paths {
    char shard[LAYOUT_PATH_MAX], current[LAYOUT_PATH_MAX], next[LAYOUT_PATH_MAX], reached[LAYOUT_PATH_MAX];
};

static struct log_paths paths_of(const struct node_settings *n, uint16_t shard)
{
    struct log_paths paths;
    layout_path(paths.shard, n->data_dir, n->side, shard, "");
    layout_path(paths.current, n->data_dir, n->side, shard, "log");
    layout_path(paths.next, n->data_dir, n->side, shard, "log.new");
    layout_reached_path(paths.reached, n->data_dir, n->side, shard);
    return paths;
}

static int adopt_new_log(struct salvage *s, const struct log_paths *paths)
{
    int code = s->fs->rename(s->fs, paths->next, paths->current, s->err);
    return code ? code : s->fs->sync_dir(s->fs, paths->shard, s->err);
}

static void note_name(void *has_files, const char *name)
{
    *(bool *)has_files |= *name != '.';
}

static bool has_files(struct fs *fs, const char *folder)
{
    bool found = false;
    fs->list(fs, folder, note_name, &found, NULL);
    return found;
}

/* The old log moves only when the new one is complete. A refused start may have left an empty folder in its place. */
int salvage_resume_log(struct salvage *s, uint16_t shard)
{
    struct log_paths paths = paths_of(s->settings, shard);
    return has_files(s->fs, paths.next) && !has_files(s->fs, paths.current) ? adopt_new_log(s, &paths) : 0;
}

static void note_failure(void *arg, const struct err *err)
{
    ((struct salvage *)arg)->failure = *err;
}

static int fill_new_log(struct salvage *s, uint16_t shard, struct log *log)
{
    int code = 0;
    for (uint32_t id = shard; !code && id < s->group_count; id += s->settings->shard_count)
        if (replica_is_here(&s->groups[id].replica)) code = rewrite_group(s, log, id);
    log_flush(log);
    if (code || !s->failure.code) return code;
    *s->err = s->failure;
    return (int)s->err->code;
}

/* A start refuses the data while the file `reached` is missing, which covers the whole exchange. */
int salvage_log(struct salvage *s, uint16_t shard)
{
    struct log_paths paths = paths_of(s->settings, shard);
    struct log *log;
    struct log_params params = {.fs = s->fs,
                                .executor = &s->executor,
                                .directory = paths.next,
                                .group_count = s->group_count,
                                .file_size = s->settings->log_file_size,
                                .failed = note_failure,
                                .no_room = note_failure,
                                .arg = s};
    if (!*s->aside) return salvage_move_aside(s, paths.current);
    int code = replica_remove_files(s->fs, paths.next, s->err);
    if (!code) code = log_open(&log, &params, s->err);
    if (code) return code;
    code = fill_new_log(s, shard, log);
    if (!code) code = salvage_move_aside(s, paths.reached);
    if (!code) code = salvage_move_aside(s, paths.current);
    if (!code) code = adopt_new_log(s, &paths);
    if (!code) code = reached_accept(s->fs, paths.reached, log, s->err);
    log_close(log);
    return code;
}
