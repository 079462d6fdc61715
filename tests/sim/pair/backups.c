/* Takes backups into memory as warrenctl does, one request at a time and through any node, and supplies one to a restore. */
#include <inttypes.h>

#include "base/hash.h"
#include "replication/store/base_folder.h"
#include "tests/sim/pair/run.h"

enum {
    GAP_MS = 3000,
    RETRY_MS = 100,
    KEEP_GAP_MS = 5000,
    ANSWER_MAX_MS = 130000, /* standby.h promises an answer within 2 minutes */
    SUPPLY_LOSS_PERCENT = 2,
};

struct backup_file {
    uint32_t group, number;
    struct buf bytes;
};

struct backup {
    struct site_base base; /* `base.cut` is 0 if there is none */
    struct cut_time time;
    bool is_restorable; /* It belongs to the timelines that the clients have used. */
    bool is_of_frozen_site; /* The other site does not learn of its cut. */
    struct backup_file *files;
    size_t file_count, file_capacity;
};

struct backups {
    struct run *run;
    struct backup complete, partial;
    struct sim_site *source; /* of the backup that is being taken; NULL if there is none */
    size_t files_read;
    struct backup_options options; /* They name the backup that the new one would replace in a folder. */
    struct site_base unshared;     /* the last one of the original, if it is newer than the one that was restored */
    uint32_t read_bytes; /* of each request */
    bool is_waiting, is_chosen;
    uint64_t next_ms, asked_ms, keep_ms;

    struct sim_node *gateway;
    struct standby_wanted *wanted;
    size_t wanted_count, wanted_capacity;
};

struct backups *backups_create(struct run *r)
{
    struct backups *b = mem_zalloc(sizeof *b);
    b->run = r;
    return b;
}

static void clear_backup(struct backup *backup)
{
    for (size_t i = 0; i < backup->file_count; i++) buf_close(&backup->files[i].bytes);
    mem_free(backup->files);
    *backup = (struct backup){0};
}

void backups_destroy(struct backups *b)
{
    clear_backup(&b->complete);
    clear_backup(&b->partial);
    mem_free(b->wanted);
    mem_free(b);
}

bool backups_are_idle(const struct backups *b)
{
    return !b->source;
}

void backups_note_fork(struct backups *b, struct cut_time cut)
{
    if (b->complete.time.until_ms >= cut.from_ms) b->complete.is_restorable = false;
    b->partial.is_restorable = false;
}

/* --- taking a backup --- */

static void add_file(struct backup *backup, uint32_t group, uint32_t number)
{
    backup->files = mem_grow(backup->files, &backup->file_capacity, backup->file_count + 1, sizeof *backup->files);
    backup->files[backup->file_count++] = (struct backup_file){.group = group, .number = number};
}

static void add_files_of_manifest(struct backups *b, uint32_t group, struct slice bytes)
{
    struct manifest manifest;
    struct err err;
    if (manifest_decode(bytes, &manifest, &err)) {
        run_fail(b->run, "the manifest of group %u in a backup cannot be read: %s", group, err.text);
        return;
    }
    for (uint32_t i = 0; i < manifest.segment_count; i++)
        add_file(&b->partial, group, manifest_segment(&manifest, i).id);
    for (uint32_t i = 0; i < 2 * manifest.run_count; i++) add_file(&b->partial, group, STANDBY_STREAM_FILE + i);
}

/* The node that keeps a checkpoint may never answer again, so only the loss of the asking node keeps the base copy. */
static void note_failure(struct backups *b, const struct err *failure)
{
    run_trace(b->run, "backup: %s", failure->text);
    b->next_ms = run_soon_ms(b->run, RETRY_MS);
    if (failure->code != ERR_CLOSED) b->partial.base.cut = 0;
}

static void check_history(struct backups *b, bool lacks_previous)
{
    uint64_t cut = b->options.previous_cut;
    bool is_continued = cut == b->complete.base.cut && b->complete.is_restorable && b->partial.is_restorable;
    if (cut && cut == b->unshared.cut && !lacks_previous)
        run_fail(b->run, "a restored cluster may replace a newer backup of the original");
    if (is_continued && lacks_previous && !b->complete.is_of_frozen_site)
        run_fail(b->run, "site %c may not replace a backup from its own history", site_letter(b->source->id));
}

static void on_base(void *arg, const struct site_base *base, bool lacks_previous, const struct err *failure)
{
    struct backups *b = arg;
    struct run *r = b->run;
    b->is_waiting = false;
    if (!base) {
        note_failure(b, failure);
        return;
    }
    run_trace(r, "backup: site %c has taken cut %" PRIu64, site_letter(b->source->id), base->cut);
    check_history(b, lacks_previous);
    if (b->is_chosen && b->source->id != RESTORED_SITE) b->unshared = *base;
    b->partial.is_of_frozen_site = !site_runs_queues(&b->source->state);
    b->partial.base = *base;
    b->partial.time = checks_time_of_cut(r->checks, b->source, base->cut, base->wall_ms);
    b->files_read = 0;
    for (uint32_t group = 0; group < base->group_count; group++)
        if (base->nodes[group]) add_file(&b->partial, group, 0);
}

static void on_read(void *arg, struct part bytes, uint64_t file_size, const struct err *failure)
{
    struct backups *b = arg;
    struct backup_file *file = &b->partial.files[b->files_read];
    b->is_waiting = false;
    if (failure) {
        note_failure(b, failure);
        return;
    }
    buf_put_slice(&file->bytes, part_slice(bytes));
    if (file->bytes.size > file_size || (file->bytes.size < file_size && bytes.size != b->read_bytes))
        run_fail(b->run, "a read for a backup returns %u bytes, which does not fit the size of file %u of group %u",
                 bytes.size, file->number, file->group);
    if (file->bytes.size < file_size) return;
    b->files_read++;
    if (!file->number) add_files_of_manifest(b, file->group, buf_slice(&file->bytes));
}

static void begin(struct backups *b, struct sim_node *n)
{
    struct run *r = b->run;
    run_trace(r, "backup: it begins on node %c%u", site_letter(b->source->id), n->id);
    clear_backup(&b->partial);
    b->partial.is_restorable = b->source == r->serving;
    b->read_bytes = (uint32_t)DRAW(&r->random, 5000, STANDBY_READ_MAX, STANDBY_READ_MAX);
    b->is_waiting = true;
    bool tries_unshared = b->source->id == RESTORED_SITE && random_percent(&r->random, 50);
    const struct site_base *previous = tries_unshared ? &b->unshared : &b->complete.base;
    b->options = (struct backup_options){.previous_timeline = previous->timeline, .previous_cut = previous->cut};
    for (uint32_t group = 1; group < previous->group_count; group++) /* Some of these nodes have no replica. */
        b->options.sources[group] = (uint8_t)(hash_u64(previous->cut + group) % 4);
    standby_backup_begin(node_standby(n), b->options, on_base, b);
}

static void read_next(struct backups *b, struct sim_node *n)
{
    const struct backup_file *file = &b->partial.files[b->files_read];
    struct standby_range range = {file->group, file->number, file->bytes.size, b->read_bytes};
    if (b->run->now_ms >= b->keep_ms) {
        b->keep_ms = b->run->now_ms + KEEP_GAP_MS;
        standby_backup_keep(node_standby(n), &b->partial.base);
    }
    b->is_waiting = true;
    standby_backup_read(node_standby(n), &b->partial.base, range, on_read, b);
}

/* Writes a group's files to an empty disk, which verifies their records. */
static int verify_group(const struct backup *backup, const struct backup_file *root, struct err *err)
{
    struct manifest manifest;
    CHECK(!manifest_decode(buf_slice(&root->bytes), &manifest, NULL));
    struct disk *disk = disk_create();
    struct base_folder folder = {.fs = disk_fs(disk), .path = "/backup"};
    uint32_t *present = mem_zalloc((base_file_count(&manifest) + 1) * sizeof *present), place = 0;
    int code = base_folder_prepare(&folder, 0, &manifest, (struct slice){0}, present, err);
    for (const struct backup_file *file = backup->files; !code && file < backup->files + backup->file_count; file++) {
        if (file->group != root->group || !file->number) continue;
        struct part bytes = {blob_copy(file->bytes.data, file->bytes.size), 0, (uint32_t)file->bytes.size};
        code = base_folder_write(&folder, &manifest, place, 0, &bytes, 1, err);
        if (!code) code = base_folder_finish_file(&folder, 0, &manifest, place++, err);
        blob_unref(bytes.blob);
    }
    mem_free(present);
    disk_destroy(disk);
    return code;
}

/* Like warrenctl, this begins again if the cluster has sent a damaged file (docs/operate/backup.md). */
static bool verify(struct backups *b)
{
    struct err err;
    for (size_t i = 0; i < b->partial.file_count; i++) {
        if (b->partial.files[i].number || !verify_group(&b->partial, &b->partial.files[i], &err)) continue;
        if (!b->source->cluster.plan.faults[FAULT_BIT_FLIP])
            run_fail(b->run, "a backup is damaged although no bit has flipped: %s", err.text);
        note_failure(b, &err);
        return false;
    }
    return true;
}

static void finish(struct backups *b, struct sim_node *n)
{
    run_trace(b->run, "backup: it is complete with %zu files", b->partial.file_count);
    standby_backup_end(node_standby(n), &b->partial.base);
    if (!verify(b)) return;
    b->run->backup_count++;
    b->source = NULL;
    b->next_ms = run_soon_ms(b->run, GAP_MS);
    if (!b->partial.is_restorable || b->is_chosen) {
        clear_backup(&b->partial);
        return;
    }
    clear_backup(&b->complete);
    b->complete = b->partial;
    b->partial = (struct backup){0};
}

static bool can_be_backed_up(const struct sim_site *s)
{
    return !s->is_dead && (s == s->run->serving || s->state.role == SITE_FENCED) && s->state.role != SITE_STANDBY;
}

static void take_backup(struct backups *b)
{
    struct run *r = b->run;
    if (b->is_waiting && r->now_ms > b->asked_ms + ANSWER_MAX_MS) run_fail(r, "a request for a backup gets no answer");
    if (b->is_waiting || r->now_ms < b->next_ms) return;
    if (!b->source && r->clients.phase == PHASE_LOAD && r->scenario.takes_backups)
        b->source = r->serving->id == RESTORED_SITE ? r->serving : &r->sites[random_below(&r->random, PAIRED_SITES)];
    if (b->source && !can_be_backed_up(b->source)) {
        b->source = NULL;
        clear_backup(&b->partial);
    }
    struct sim_node *n = b->source ? site_draw_node(b->source) : NULL;
    if (!n) return;
    b->asked_ms = r->now_ms;
    if (!b->partial.base.cut) begin(b, n);
    else if (b->files_read < b->partial.file_count) read_next(b, n);
    else finish(b, n);
}

/* --- restoring --- */

const struct site_base *backups_choose(struct backups *b, struct cut_time *cut)
{
    if (!b->complete.is_restorable) return NULL;
    b->is_chosen = true;
    *cut = b->complete.time;
    return &b->complete.base;
}

static void on_wanted(void *arg, const struct standby_wanted *wanted)
{
    struct backups *b = arg;
    b->wanted = mem_grow(b->wanted, &b->wanted_capacity, b->wanted_count + 1, sizeof *b->wanted);
    b->wanted[b->wanted_count++] = *wanted;
}

void backups_serve(struct backups *b, struct sim_node *gateway)
{
    if (b->gateway && b->gateway->running) standby_restore_watch(node_standby(b->gateway), NULL, NULL);
    b->gateway = gateway;
    b->wanted_count = 0;
    standby_restore_watch(node_standby(gateway), on_wanted, b);
}

static void supply(struct backups *b, struct standby_wanted wanted)
{
    struct standby_range range = wanted.range;
    for (size_t i = 0; i < b->complete.file_count && wanted.cut == b->complete.base.cut; i++) {
        const struct backup_file *file = &b->complete.files[i];
        if (file->group != range.group || file->number != range.file) continue;
        size_t from = range.offset < file->bytes.size ? range.offset : file->bytes.size;
        size_t size = file->bytes.size - from < range.size ? file->bytes.size - from : range.size;
        struct slice bytes = size ? slice_of(file->bytes.data + from, size) : slice_str("");
        standby_restore_supply(node_standby(b->gateway), &wanted, bytes, file->bytes.size);
        return;
    }
    run_fail(b->run, "a restore asks for file %u of group %u, which is not in the backup", range.file, range.group);
}

static void supply_wanted(struct backups *b)
{
    struct run *r = b->run;
    if (!b->gateway || !node_alive(b->gateway)) return;
    for (size_t i = 0; i < b->wanted_count; i++)
        if (r->clients.phase != PHASE_LOAD || !random_percent(&r->random, SUPPLY_LOSS_PERCENT)) supply(b, b->wanted[i]);
    b->wanted_count = 0;
}

void backups_tick(struct backups *b)
{
    take_backup(b);
    supply_wanted(b);
}
