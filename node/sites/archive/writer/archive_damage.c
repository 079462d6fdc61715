/* Keeps a damaged file of one Raft group from stopping the archive of the others.
 *
 * A period that has a base copy continues, because that copy may be the only intact one. If there is none, a new period
 * leaves the group out. Trials then read the group's files from time to time, and end that period when they are intact. */
#include "node/sites/archive/writer/archive_writer.h"

enum {
    RETRY_MAX_MS = 300000,
    RETRY_FACTOR = 12,  /* A repair takes time. */
    BASE_ATTEMPTS = 3, /* before a group is left out. Another replica or a repair usually helps before that. */
};

uint64_t archive_damage_back_off_ms(unsigned failures)
{
    return RETRY_FACTOR * archive_back_off_ms(failures, RETRY_MAX_MS);
}

bool archive_damage_leaves_out_group(struct archive_writer *w)
{
    struct broker *b = w->standby->broker;
    uint32_t group = w->upload.damaged_group;
    bool has_base = *w->series->parent_id && !*w->missing.text;
    if (!group || has_base || w->base_failures < BASE_ATTEMPTS) return false;
    broker_note(b, LOG_WARN, "archive group_left_out group=%u", group);
    json_array_append_new(w->damaged, json_integer(group));
    return true;
}

void archive_damage_turn(struct archive_writer *w)
{
    struct upload *u = &w->upload;
    const struct series *series = w->series;
    uint64_t now_ms = now_of(w->standby);
    if (u->is_trial && (u->err.code || u->stage == UPLOAD_STORED)) {
        if (!u->err.code && !w->gap.code)
            err_set(&w->gap, ERR_NOT_FOUND, "a Raft group that was left out has no damaged file any more");
        w->trials = u->err.code ? w->trials + 1 : 0;
        w->trial_at_ms = now_ms + archive_damage_back_off_ms(w->trials);
        upload_close(w);
    }
    bool is_running = series->origin && !series->is_closed && !w->gap.code && w->has_index;
    if (!is_running || !json_array_size(series->damaged) || u->stage != UPLOAD_NONE || now_ms < w->trial_at_ms) return;
    u->stage = UPLOAD_WANTED;
    u->is_trial = true;
}
