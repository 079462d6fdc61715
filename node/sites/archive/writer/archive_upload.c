/* Takes a base copy as a backup does, and stores it as a sealed backup, whose objects are called pieces. All manifests
 * come first, and the files of each group have pieces of their own, so that a restore of one queue can leave out the
 * other groups. The listing comes last. */
#include "node/sites/archive/writer/archive_writer.h"

enum {
    PIECE_BYTES = 8 << 20,
    PIECE_FAILURES_MAX = 12, /* about a minute. The checkpoints take disk space, so they do not wait for the store. */
};

static bool copies_group(const struct archive_writer *w, uint32_t group)
{
    return w->upload.base.nodes[group] && series_leaves_out(w->series, group) == w->upload.is_trial;
}

static struct archived_cut cut_of_base(const struct archive_writer *w)
{
    const struct site_base *base = &w->upload.base;
    struct archived_cut cut = {base->cut, base->wall_ms, base->spares, base->timeline};
    for (uint32_t group = 1; group < base->group_count; group++)
        archived_cut_set_lost(&cut, group, !copies_group(w, group) && standby_set_has(w->standby, base->spares, group));
    return cut;
}

static void on_base(void *arg, const struct site_base *base, bool lacks_previous, const struct err *failure)
{
    struct upload *u = arg;
    (void)lacks_previous;
    if (failure) {
        u->err = *failure;
        return;
    }
    u->base = *base;
    u->stage = UPLOAD_MANIFESTS;
}

static void take_manifest(struct archive_writer *w, uint32_t group)
{
    struct upload *u = &w->upload;
    struct manifest manifest;
    if (manifest_decode(buf_slice(&u->manifest), &manifest, &u->err)) return;
    for (uint32_t place = 0; place < base_file_count(&manifest); place++) {
        struct copied_file copied = copied_file_at(&manifest, place);
        u->files = mem_grow(u->files, &u->file_capacity, u->file_count + 1, sizeof *u->files);
        u->files[u->file_count++] =
            (struct upload_file){copied, group, 0, backup_store_path(group, &manifest, copied.file.number)};
        u->copy_bytes += copied.file.size;
    }
    struct archive_position position = {manifest.index, manifest.term, u->base.cut, u->base.cut, u->base.wall_ms};
    if (!w->tail.groups) archive_position_set(w->series->positions, group, position);
    buf_close(&u->manifest);
    u->next_group++;
}

/* Retention trusts a complete base copy, so damage must fail it. The replica is told, so that it repairs its file. */
static void refuse_damage(struct archive_writer *w, struct standby_range range)
{
    struct upload *u = &w->upload;
    uint8_t node = u->base.nodes[range.group];
    struct read_request request = {
        .operation = READ_SUSPECT, .id = {u->base.timeline, u->base.cut}, .file = range.file};
    struct draft draft = message_begin(MESSAGE_READ, range.group, 0, true);
    read_request_encode(&request, &draft.bytes);
    message_send(w->standby, (struct address){.node = node}, &draft);
    u->damaged_group = range.group;
    err_set(&u->err, ERR_CORRUPT, "node %u has a damaged file of Raft group %u; run 'warrenctl scrub --all-nodes'",
            node, range.group);
}

/* Notes where the bytes of a read are about to be stored. */
static void note_place(struct archive_writer *w, const struct upload_read *read)
{
    struct upload *u = &w->upload;
    struct standby_range range = read->range;
    struct backup_path path = range.file ? u->files[read->file].path : backup_store_path(range.group, NULL, 0);
    struct archive_name piece = series_piece_name(w->series, u->pieces);
    sealed_listing_add(u->listing, &(struct sealed_part){range.group, range.file, path.text, buf_slice(&read->bytes),
                                                         piece.text, u->piece.size});
}

static void take_first_read(struct archive_writer *w)
{
    struct upload *u = &w->upload;
    struct upload_read *read = &u->reads[u->first_read];
    struct slice bytes = buf_slice(&read->bytes);
    if (read->range.file && !copy_check_add(&u->check, &u->files[read->file].copied, bytes))
        refuse_damage(w, read->range);
    if (!u->is_trial) note_place(w, read);
    buf_put_slice(&u->piece, bytes);
    u->copied_bytes += bytes.size;
    buf_close(&read->bytes);
    u->first_read = (u->first_read + 1) % UPLOAD_READS;
    u->open_reads--;
}

static void on_read(void *arg, struct part bytes, uint64_t file_size, const struct err *failure)
{
    struct upload_read *read = arg;
    struct archive_writer *w = read->writer;
    struct upload *u = &w->upload;
    read->writer = NULL;
    if (failure) u->err = *failure;
    else if (read->range.file && bytes.size != read->range.size)
        err_set(&u->err, ERR_CORRUPT, "a file of Raft group %u is shorter than its manifest says", read->range.group);
    bool is_unreadable = failure ? failure->code == ERR_IO : read->range.file && bytes.size != read->range.size;
    if (is_unreadable) u->damaged_group = read->range.group;
    if (u->err.code) return;
    buf_put_slice(&read->bytes, part_slice(bytes));
    while (!u->err.code && u->open_reads && !u->reads[u->first_read].writer) take_first_read(w);
    if (read->range.file) return;
    u->copy_bytes += bytes.size;
    buf_put_slice(&u->manifest, part_slice(bytes));
    if (u->manifest.size >= file_size) take_manifest(w, read->range.group);
}

static void ask(struct archive_writer *w, struct standby_range range)
{
    struct upload *u = &w->upload;
    struct upload_read *read = &u->reads[(u->first_read + u->open_reads) % UPLOAD_READS];
    CHECK(u->open_reads < UPLOAD_READS);
    *read = (struct upload_read){w, range, u->next_file};
    u->open_reads++;
    standby_backup_read(w->standby, &u->base, range, on_read, read);
}

/* If a lost group returned, its entries would not follow this base copy. */
static void skip_group(struct archive_writer *w)
{
    uint32_t group = w->upload.next_group++;
    const struct series *parent = w->series->parent;
    if (w->upload.is_trial || !parent || !series_follows(parent, group)) return;
    err_set(&w->gap, ERR_NOT_FOUND, "Raft group %u had no leader during a base copy", group);
    w->upload.err = w->gap;
}

/* The entries after a first base copy are archived while its files are, because the log may not be kept for so long. */
static void read_manifests(struct archive_writer *w)
{
    struct upload *u = &w->upload;
    if (u->open_reads || u->piece.size >= PIECE_BYTES) return;
    while (u->next_group < u->base.group_count && !copies_group(w, u->next_group)) skip_group(w);
    if (u->next_group < u->base.group_count) {
        ask(w, (struct standby_range){u->next_group, 0, u->manifest.size, STANDBY_READ_MAX});
        return;
    }
    u->stage = UPLOAD_FILES;
    if (w->tail.groups) return;
    w->series->last = cut_of_base(w);
    tail_open(w);
}

static void read_files(struct archive_writer *w)
{
    struct upload *u = &w->upload;
    while (u->next_file < u->file_count && u->open_reads < UPLOAD_READS && u->piece.size < PIECE_BYTES) {
        struct upload_file *file = &u->files[u->next_file];
        if (file->group != u->piece_group && (u->open_reads || u->piece.size)) return;
        u->piece_group = file->group;
        uint32_t left = file->copied.file.size - file->asked_bytes;
        uint32_t size = left < STANDBY_READ_MAX ? left : STANDBY_READ_MAX;
        ask(w, (struct standby_range){file->group, file->copied.file.number, file->asked_bytes, size});
        file->asked_bytes += size;
        u->next_file += size == left;
    }
}

static void store_listing(struct archive_writer *w, struct lane *lane)
{
    struct upload *u = &w->upload;
    struct archived_cut cut = cut_of_base(w);
    sealed_listing_finish(u->listing,
                          backup_index_create(w->standby->broker->params.topology, u->base.group_count, &cut));
    lane->listing = u->listing;
    u->listing = NULL;
    lane_put(lane, series_piece_name(w->series, u->pieces++), &u->piece);
}

static void store_pieces(struct archive_writer *w)
{
    struct upload *u = &w->upload;
    struct lane *lane = w->lanes[ARCHIVE_LANE_BASE];
    bool is_idle = u->stage == UPLOAD_FILES && !u->open_reads;
    bool has_read_all = is_idle && u->next_file == u->file_count;
    bool has_read_group = has_read_all || (is_idle && u->files[u->next_file].group != u->piece_group);
    if (u->is_trial) buf_clear(&u->piece);
    lane_turn(lane);
    if (lane->failures >= PIECE_FAILURES_MAX) u->err = lane->failure;
    if (lane->task != LANE_IDLE) return;
    if (u->piece.size >= PIECE_BYTES || (has_read_group && u->piece.size)) {
        lane_put(lane, series_piece_name(w->series, u->pieces++), &u->piece);
        w->standby->has_news = true;
    } else if (has_read_all && u->listing) {
        store_listing(w, lane);
    } else if (has_read_all) {
        standby_backup_end(w->standby, &u->base);
        u->stage = UPLOAD_STORED;
    }
}

static void record_base(struct archive_writer *w)
{
    struct series *series = w->series;
    series->base = cut_of_base(w);
    series->base_pieces = w->upload.pieces;
    series->has_listing = true;
    series->copied_ms = series->base.wall_ms;
    series->copied_bytes = w->upload.copied_bytes;
    series->logged_bytes = 0;
    series->base_request = json_get_u64(w->standby->archive.config, "base_request");
    w->missing = (struct archive_name){0};
    inspection_close(w);
    w->needs_index = true;
    w->base_failures = 0;
    json_array_clear(w->damaged);
    upload_close(w);
}

static bool holds_checkpoints(const struct upload *u)
{
    return u->stage == UPLOAD_MANIFESTS || u->stage == UPLOAD_FILES;
}

void upload_turn(struct archive_writer *w)
{
    struct standby *s = w->standby;
    struct upload *u = &w->upload;
    if (u->err.code) return;
    if (u->stage == UPLOAD_WANTED && w->has_index) {
        u->stage = UPLOAD_ASKED;
        w->lanes[ARCHIVE_LANE_BASE] = lane_create(s, ARCHIVE_LANE_BASE);
        if (!u->is_trial) u->listing = sealed_listing_create();
        standby_backup_begin(s, (struct backup_options){.skips_lost_groups = true}, on_base, u);
    }
    if (holds_checkpoints(u) && now_of(s) >= u->keep_at_ms) {
        u->keep_at_ms = now_of(s) + KEEP_EVERY_MS;
        standby_backup_keep(s, &u->base);
    }
    if (u->stage == UPLOAD_MANIFESTS) read_manifests(w);
    if (u->stage == UPLOAD_FILES) read_files(w);
    if (holds_checkpoints(u)) store_pieces(w);
    /* A period must have no hole, so the batches have to reach the base copy first. */
    bool is_reached = u->stage == UPLOAD_STORED && !u->is_trial && w->series->last.id >= u->base.cut;
    if (is_reached && w->lanes[ARCHIVE_LANE_LOG]->task == LANE_IDLE) record_base(w);
}

void upload_close(struct archive_writer *w)
{
    struct standby *s = w->standby;
    struct upload *u = &w->upload;
    if (holds_checkpoints(u) && !s->is_stopping) standby_backup_end(s, &u->base);
    client_cancel(s, u);
    for (unsigned i = 0; i < UPLOAD_READS; i++) {
        client_cancel(s, &u->reads[i]);
        buf_close(&u->reads[i].bytes);
    }
    copy_check_close(&u->check);
    if (w->lanes[ARCHIVE_LANE_BASE]) lane_abandon(w->lanes[ARCHIVE_LANE_BASE]);
    w->lanes[ARCHIVE_LANE_BASE] = NULL;
    buf_close(&u->manifest);
    buf_close(&u->piece);
    json_decref(u->listing);
    mem_free(u->files);
    *u = (struct upload){0};
}
