/* Decides what the archive's writer stores next, and when a new series begins. */
#include "node/sites/archive/writer/archive_writer.h"

#include <stdio.h>

#include "base/u64.h"
#include "router/cluster_identity.h"

enum {
    BATCH_EVERY_MS = 1000,
    INDEX_EVERY_MS = 60000, /* Readers fetch every batch that is newer than the index. */
    INDEX_EVERY_BYTES = 256 << 20,
    SWEEP_EVERY_MAX_MS = 3600000,
    RESTORE_GRACE_MAX_MS = 6 * 3600000, /* for a running restore of a moment that has just expired */
    BASE_EVERY_MAX_MS = 24 * 3600000,
    BASE_RETRY_MAX_MS = 300000,
    LOG_PER_BASE_FACTOR = 4,
    STATUS_PERIODS_MAX = 100,
};
#define LOG_PER_BASE_MIN_BYTES (UINT64_C(32) << 30) /* bounds the time of a replay */

static uint64_t wall_ms_of(const struct archive_writer *w)
{
    return clocks_site_wall_ms(w->standby->coordinator);
}

static const struct cut_history *history_of(const struct archive_writer *w)
{
    return site_machine_cuts(&w->standby->groups[0]->machine);
}

/* --- series --- */

static bool is_of_own_logs(const struct archive_writer *w, const struct series *series)
{
    return series->home == cluster_home_id(w->standby->broker->params.topology) &&
           series->promoted_step == w->promoted_step;
}

static void begin_series(struct archive_writer *w, const struct series *parent)
{
    struct standby *s = w->standby;
    struct series *series = w->series = series_create(wall_ms_of(w), standby_random(s));
    series->home = cluster_home_id(s->broker->params.topology);
    series->promoted_step = w->promoted_step;
    series->recovery = w->recovery;
    series->group_count = s->group_count;
    series->spare_count = s->params.spare_count;
    series->inherited_cut = cut_history_last(history_of(w)).last;
    series->last.timeline = site_of(s)->timeline;
    if (parent) series_continue(series, parent);
    if (parent && !is_of_own_logs(w, parent)) series_begin_other_logs(series);
    catalogue_add(&w->catalogue, series);
    catalogue_link(&w->catalogue);
    w->needs_index = true;
    w->has_index = false;
}

static void begin_period(struct archive_writer *w, const char *reason)
{
    broker_note(w->standby->broker, w->catalogue.count ? LOG_WARN : LOG_INFO, "archive new_period reason=\"%s\"",
                reason);
    upload_close(w);
    tail_close(&w->tail);
    begin_series(w, NULL);
    snprintf(w->series->reason, sizeof w->series->reason, "%s", reason);
    json_array_extend(w->series->damaged, w->damaged);
    w->gap.code = ERR_OK;
    w->upload.stage = UPLOAD_WANTED;
}

/* Returns why this cluster's logs do not continue `series`, or NULL if they may. Each fetch checks that again. */
static const char *obstacle_to(const struct archive_writer *w, const struct series *series)
{
    if (!series->group_count) return "objects are missing from the store";
    bool is_own = is_of_own_logs(w, series);
    const char *obstacle = is_own ? NULL : handover_obstacle(w->standby, series);
    if (obstacle) return obstacle;
    if (w->recovery != (is_own ? series->recovery : 0)) return "a Raft group was forced to recover";
    if (!series->origin) return *series->reason ? series->reason : "objects are missing from the store";
    uint64_t cut = series->last.final_after ? series->last.final_after : series->last.id;
    if (!cut_history_contains(history_of(w), (uint32_t)series->last.timeline, cut))
        return "the cluster returned to an older state";
    return NULL;
}

static void resume(struct archive_writer *w)
{
    const struct series *best = NULL;
    const char *reason = "the archive was started";
    for (size_t i = 0; i < w->catalogue.count; i++) {
        const struct series *series = w->catalogue.series[i];
        const char *obstacle = obstacle_to(w, series);
        if (obstacle) reason = obstacle;
        else if (series_ends_period(series) && (!best || series->last.id >= best->last.id)) best = series;
    }
    if (handover_is_due(w->standby) && (!best || handover_is_stored(w->standby, best))) return;
    if (!best) {
        begin_period(w, reason);
        return;
    }
    begin_series(w, best);
    tail_open(w);
}

/* Returns whether the newest cut cannot be restored without a new base copy, or whether the operator suspects that. */
static bool needs_base(const struct archive_writer *w)
{
    return *w->missing.text || w->series->base_request != json_get_u64(w->standby->archive.config, "base_request");
}

/* A base copy without a lost group ends the period, so it waits for that group for one more interval. */
static bool base_is_due(const struct archive_writer *w)
{
    const struct series *series = w->series;
    const json_t *config = w->standby->archive.config;
    uint64_t interval_ms = json_get_u64(config, "base_interval_ms");
    if (!interval_ms) interval_ms = u64_min(json_get_u64(config, "retention_ms"), BASE_EVERY_MAX_MS);
    if (archived_cut_is_partial(&series->last)) interval_ms *= 2;
    if (w->upload.stage != UPLOAD_NONE) return false;
    if (needs_base(w)) return true;
    if (!series->logged_bytes) return false;
    return wall_ms_of(w) >= series->copied_ms + interval_ms ||
           series->logged_bytes >= LOG_PER_BASE_MIN_BYTES + (LOG_PER_BASE_FACTOR * series->copied_bytes);
}

/* A first base copy is finished even after a gap, so that a store that is too slow for the log still gets backups. */
static bool series_is_over(const struct archive_writer *w)
{
    if (handover_is_due(w->standby)) return handover_is_stored(w->standby, w->series);
    if (now_of(w->standby) < w->base_at_ms) return false;
    if (!w->gap.code) return base_is_due(w);
    return w->upload.stage == UPLOAD_NONE || *w->series->parent_id;
}

static void give_up_base(struct archive_writer *w)
{
    w->base_failure = w->upload.err;
    err_wrap(&w->base_failure, "the base copy failed");
    broker_note(w->standby->broker, LOG_WARN, "archive base_copy_failed error=\"%s\"", w->upload.err.text);
    uint64_t delay_ms = archive_back_off_ms(++w->base_failures, BASE_RETRY_MAX_MS);
    if (w->upload.err.code == ERR_CORRUPT) delay_ms = archive_damage_back_off_ms(w->base_failures);
    if (archive_damage_leaves_out_group(w)) {
        delay_ms = 0;
        w->gap = w->base_failure;
    }
    w->base_at_ms = now_of(w->standby) + delay_ms;
    if (!*w->series->parent_id) err_set(&w->gap, ERR_IO, "%s", w->series->reason);
    upload_close(w);
}

/* --- batches and indexes --- */

static void store_index(struct archive_writer *w)
{
    struct buf index = {0};
    series_encode(w->series, &index);
    lane_put(w->lanes[ARCHIVE_LANE_LOG], series_index_name(w->series), &index);
    w->needs_index = false;
    w->unindexed_bytes = 0;
    w->index_at_ms = now_of(w->standby) + INDEX_EVERY_MS;
}

static void store_batch(struct archive_writer *w)
{
    CHECK(w->has_index);
    CHECK(!w->series->is_closed);
    w->stored_head = w->tail.head;
    w->tail.head = batch_head_create();
    batch_finish(&w->tail.sections, w->stored_head);
    lane_put(w->lanes[ARCHIVE_LANE_LOG], series_batch_name(w->series, w->series->batches), &w->tail.sections);
    w->batch_at_ms = now_of(w->standby) + BATCH_EVERY_MS;
}

static void store_next(struct archive_writer *w)
{
    bool has_ended = w->gap.code || handover_is_stored(w->standby, w->series);
    if (w->series->is_closed && has_ended && handover_is_due(w->standby)) return;
    if (w->series->is_closed && w->gap.code) {
        begin_period(w, w->gap.text);
    } else if (w->series->is_closed) {
        begin_series(w, w->series);
        w->upload.stage = UPLOAD_WANTED;
    }
    bool has_cut = w->tail.last_cut > w->series->last.id;
    bool index_is_old = w->unindexed_bytes && now_of(w->standby) >= w->index_at_ms;
    if (w->needs_index || index_is_old || w->unindexed_bytes >= INDEX_EVERY_BYTES) {
        store_index(w);
    } else if (series_is_over(w) && !(w->gap.code && has_cut)) {
        upload_close(w);
        w->series->is_closed = true;
        store_index(w);
    } else if (tail_is_full(&w->tail) || (has_cut && now_of(w->standby) >= w->batch_at_ms)) {
        store_batch(w);
    }
}

static void take_result(struct archive_writer *w)
{
    struct lane *lane = w->lanes[ARCHIVE_LANE_LOG];
    enum lane_task task = lane_turn(lane);
    if (lane->failures) w->outage = lane->failure;
    if (task != LANE_IDLE || !handover_is_due(w->standby)) w->progress_ms = now_of(w->standby);
    if (task == LANE_OPENS) {
        w->catalogue = lane->catalogue;
        lane->catalogue = (struct catalogue){0};
        resume(w);
    } else if (task == LANE_PUTS && w->stored_head) {
        series_add_batch(w->series, w->stored_head, lane->content.size);
        w->unindexed_bytes += lane->content.size;
        json_decref(w->stored_head);
        w->stored_head = NULL;
    } else if (task == LANE_PUTS) {
        w->has_index = true;
        catalogue_link(&w->catalogue); /* Only now does a new base copy count. */
    }
}

/* --- retention --- */

/* The sweep has read the store again, so it also shows whether somebody has deleted what this series builds on. */
static void take_catalogue(struct archive_writer *w, struct catalogue *fresh)
{
    const struct series *stored = catalogue_find(fresh, w->series->id);
    if (!stored || !stored->origin) err_set(&w->gap, ERR_NOT_FOUND, "objects are missing from the store");
    for (size_t i = 0; i < w->catalogue.count; i++)
        if (w->catalogue.series[i] == w->series) w->catalogue.series[i] = NULL;
    catalogue_close(&w->catalogue);
    w->catalogue = *fresh;
    *fresh = (struct catalogue){0};
    catalogue_add(&w->catalogue, w->series);
    catalogue_link(&w->catalogue);
}

/* After a cut, the wall time is that of the slowest leader, so one clock that jumps ahead deletes nothing. */
static void sweep(struct archive_writer *w)
{
    struct standby *s = w->standby;
    struct lane *lane = w->lanes[ARCHIVE_LANE_RETENTION];
    uint64_t retention_ms = json_get_u64(s->archive.config, "retention_ms");
    if (lane_turn(lane) == LANE_SWEEPS && !strcmp(lane->name.text, w->series->id)) take_catalogue(w, &lane->catalogue);
    if (lane->task != LANE_IDLE || now_of(s) < w->sweep_at_ms) return;
    if (!w->has_index || !w->series->origin || !(s->coordinator->cut.current || s->coordinator->cut.partial)) return;
    uint64_t wall_ms = wall_ms_of(w);
    lane->keep_from_ms = wall_ms - u64_min(retention_ms + u64_min(retention_ms / 4, RESTORE_GRACE_MAX_MS), wall_ms);
    snprintf(lane->name.text, sizeof lane->name.text, "%s", w->series->id);
    lane_start(lane, LANE_SWEEPS);
    w->sweep_at_ms = now_of(s) + u64_min(BATCH_EVERY_MS + (retention_ms / 4), SWEEP_EVERY_MAX_MS);
}

/* --- status --- */

static void measure_age(struct archive_writer *w)
{
    struct standby *s = w->standby;
    const struct cut *cut = &s->coordinator->cut;
    const struct archived_cut *last = &w->series->last;
    if (!w->series->origin || *w->missing.text) return; /* The newest cuts cannot be restored. */
    if (last->id == cut->current) archive_note_fresh(s, (int64_t)cut->current_ms);
    if (last->id == cut->partial) archive_note_fresh(s, (int64_t)cut->partial_ms);
    if (last->id == w->measured_cut) return;
    uint64_t wall_ms = wall_ms_of(w);
    uint64_t age_ms = wall_ms - u64_min(last->wall_ms, wall_ms);
    w->measured_cut = last->id;
    archive_note_fresh(s, (int64_t)(now_of(s) - age_ms));
    if (age_ms < BATCH_EVERY_MS) w->outage.code = ERR_OK;
}

static const char *failure_of(const struct lane *lane)
{
    return lane && lane->failures ? lane->failure.text : NULL;
}

static void warn_of_lost_groups(const struct archive_writer *w, struct buf *text)
{
    struct buf queues = {0};
    if (!w->series) return;
    struct archived_cut cut = w->series->last;
    for (uint32_t group = 1; group < w->standby->group_count; group++) {
        if (!series_leaves_out(w->series, group)) continue;
        archived_cut_set_lost(&cut, group, false);
        buf_printf(text, "; Raft group %u has a damaged file and is not archived (see 'warrenctl scrub --all-nodes')",
                   group);
    }
    if (!archived_cut_is_partial(&cut)) return;
    base_take_name_lost_queues(w->standby, &queues);
    buf_printf(text, "; Raft groups without a leader are not archived (unavailable queues: %.*s)", (int)queues.size,
               queues.data);
    buf_close(&queues);
}

/* Each part begins with a separator. */
static void put_warnings(const struct archive_writer *w, struct buf *text)
{
    const char *failure = failure_of(w->lanes[ARCHIVE_LANE_RETENTION]);
    const char *problem = json_string_value(json_array_get(w->catalogue.problems, 0));
    warn_of_lost_groups(w, text);
    if (*w->missing.text) buf_printf(text, "; the object %s is missing, so a new base copy is taken", w->missing.text);
    if (failure) buf_printf(text, "; expired objects cannot be deleted: %s", failure);
    else if (problem) buf_printf(text, "; %s", problem);
}

json_t *archive_writer_status(const struct archive_writer *w)
{
    const char *error = failure_of(w->lanes[ARCHIVE_LANE_LOG]);
    const char *state = "starting";
    if (!error) error = failure_of(w->lanes[ARCHIVE_LANE_BASE]);
    if (!error && w->base_failures) error = w->base_failure.text;
    if (w->has_index || w->sweep_at_ms)
        state = w->series->origin && !w->gap.code && !needs_base(w) ? "running" : "copying";
    json_t *status = json_pack("{ss so?}", "state", error ? "failing" : state, "error",
                               error ? archive_string(slice_str(error)) : NULL);
    struct buf warnings = {0};
    put_warnings(w, &warnings);
    /* While the store fails the writer, it probably fails all nodes. */
    access_describe(failure_of(w->lanes[ARCHIVE_LANE_LOG]) ? json_array() : access_failures(w->standby), &warnings,
                    status);
    json_set_u64(status, "copied_bytes", w->upload.copied_bytes);
    json_set_u64(status, "copy_bytes", w->upload.copy_bytes);
    catalogue_describe(&w->catalogue, STATUS_PERIODS_MAX, status);
    return status;
}

/* --- lifecycle --- */

static void writer_open(struct standby *s)
{
    struct archive_writer *w = s->archive.writer = mem_zalloc(sizeof *w);
    w->standby = s;
    w->damaged = json_array();
    w->progress_ms = now_of(s);
    w->promoted_step = site_of(s)->promoted_step;
    w->recovery = site_of(s)->recovery.id;
    w->lanes[ARCHIVE_LANE_LOG] = lane_create(s, ARCHIVE_LANE_LOG);
    w->lanes[ARCHIVE_LANE_RETENTION] = lane_create(s, ARCHIVE_LANE_RETENTION);
    lane_start(w->lanes[ARCHIVE_LANE_LOG], LANE_OPENS);
}

void archive_writer_close(struct standby *s)
{
    struct archive_writer *w = s->archive.writer;
    if (!w) return;
    upload_close(w);
    tail_close(&w->tail);
    queue_names_close(&w->names);
    inspection_close(w);
    lane_abandon(w->lanes[ARCHIVE_LANE_LOG]);
    lane_abandon(w->lanes[ARCHIVE_LANE_RETENTION]);
    catalogue_close(&w->catalogue);
    json_decref(w->stored_head);
    json_decref(w->damaged);
    mem_free(w);
    s->archive.writer = NULL;
}

static bool is_outdated(const struct archive_writer *w)
{
    const struct site *site = site_of(w->standby);
    return w->promoted_step != site->promoted_step || w->recovery != site->recovery.id;
}

void archive_writer_turn(struct standby *s)
{
    bool is_wanted = s->coordinator && s->archive.is_active && s->archive.io.submit && !site_of(s)->is_opening;
    if (s->archive.writer && (!is_wanted || is_outdated(s->archive.writer))) archive_writer_close(s);
    if (!is_wanted || (!s->archive.writer && handover_is_awaited(s))) return;
    if (!s->archive.writer) writer_open(s);
    struct archive_writer *w = s->archive.writer;
    queue_names_update(&w->names, s->broker->params.topology);
    take_result(w);
    if (!w->series) return;
    if (handover_is_due(s)) {
        upload_close(w); /* The successor takes the base copy that is due. */
    } else {
        upload_turn(w);
        archive_damage_turn(w);
    }
    if (w->upload.err.code) give_up_base(w);
    if (w->lanes[ARCHIVE_LANE_LOG]->task == LANE_IDLE) store_next(w);
    tail_turn(w);
    sweep(w);
    inspection_turn(w);
    measure_age(w);
}
