/* Feeds a player with the batches of a period, up to a limit. */
#include "base/u64.h"
#include "node/sites/archive/replay/replay_internal.h"

static int play_batch(struct player *p, const char *name, struct archived_cut limit, bool *is_done, struct err *err)
{
    struct buf content = {0};
    struct slice sections;
    json_t *head;
    int code = archive_get_batch(p->options->store, name, BATCH_CUTS, &content, &head, &sections, err);
    if (!code) code = player_stage(p, sections, err);
    const json_t *cuts = json_object_get(head, "cuts");
    for (size_t i = 0; !code && !*is_done && i < json_array_size(cuts); i++) {
        struct archived_cut cut = archived_cut_of(json_array_get(cuts, i));
        bool is_wanted = cut.id <= p->cut.id || cut_is_within(cut, limit);
        if (is_wanted) code = player_advance(p, cut, err);
        *is_done = !is_wanted || cut.id == limit.id || (p->interval && interval_is_over(p->interval, p));
    }
    if (code && head) err_wrap(err, "%s", name);
    p->counts->batches++;
    p->counts->bytes += content.size;
    json_decref(head);
    buf_close(&content);
    return code;
}

/* A queue that was declared after the cut also needs the definitions up to its declaration. */
static bool reach_position(const struct replay *r, struct player *p)
{
    if (r->group >= p->group_count) return true;
    bool exists = player_has_group(p, r->group) || archived_cut_lacks(&p->cut, r->group);
    if (exists && !player_advance_to_queue(p, r->queue)) return false;
    return p->groups[r->group].stage.index >= r->index;
}

const struct queue_record *batches_find_queue(const struct replay *r, const struct player *p)
{
    return topology_queue(p->groups[0].machine.topology, slice_str(r->options->vhost), slice_str(r->options->queue));
}

/* A stream needs all groups, because any of them may have the offsets of its Kafka consumer groups. */
bool batches_need_other_group(const struct replay *r, const struct player *p, struct group_choice *choice)
{
    if (!r->options->queue || p->choice.has_all) return false;
    if (r->interval) return interval_needs_other_group(r->interval, p, choice);
    const struct queue_record *queue = batches_find_queue(r, p);
    bool needs_all = queue && queue->is_log;
    uint32_t group = queue ? queue->group : 0;
    if (r->group < p->group_count && player_skips_group(p, r->group)) group = r->group;
    CHECK(group < p->group_count);
    if (choice) choice->has[group] = true;
    if (choice) choice->has_all |= needs_all;
    return needs_all || player_skips_group(p, group);
}

static uint64_t batches_in_period(const struct replay *r, size_t at)
{
    return at + 1 < r->length ? r->path[at + 1]->parent_batches : r->path[at]->batches;
}

/* Returns about when `limit` was, for the estimate of the progress. */
static uint64_t time_of_limit(const struct replay *r, struct archived_cut limit)
{
    if (r->options->cut) limit.id = r->options->cut;
    for (size_t at = 0; at < r->length; at++) {
        if (r->path[at]->base.id == limit.id) return r->path[at]->base.wall_ms;
        for (size_t i = 0; i < json_array_size(r->path[at]->moments); i++) {
            const json_t *moment = json_array_get(r->path[at]->moments, i);
            if (json_get_u64(moment, "cut") == limit.id) return json_get_u64(moment, "cut_ms");
        }
    }
    return r->options->at_ms ? r->options->at_ms : limit.wall_ms;
}

struct batch_progress {
    uint64_t done, stored, until_ms;
};

/* The number of batches up to a time is not known, but there is about one a second at most. */
static void report_batch(const struct player *p, struct batch_progress *progress)
{
    const struct replay_options *o = p->options;
    uint64_t left_s = (progress->until_ms - u64_min(progress->until_ms, p->cut.wall_ms)) / 1000;
    progress->done++;
    if (o->progress)
        o->progress(o->arg, REPLAY_BATCHES, progress->done, u64_min(progress->stored, progress->done + left_s));
}

int batches_play(const struct replay *r, struct player *p, size_t from, struct archived_cut limit, struct err *err)
{
    bool is_done = p->cut.id == limit.id;
    struct batch_progress progress = {.until_ms = time_of_limit(r, limit)};
    int code = 0;
    for (size_t at = from; at < r->length; at++) progress.stored += batches_in_period(r, at);
    for (size_t at = from; at < r->length; at++) {
        uint64_t batches = batches_in_period(r, at);
        archive_prefetch(r->options->store, series_batch_name(r->path[at], 0), batches);
        for (uint64_t number = 0; !code && !(is_done && reach_position(r, p)) && number < batches; number++) {
            if (batches_need_other_group(r, p, NULL)) return 0;
            code = play_batch(p, series_batch_name(r->path[at], number).text, limit, &is_done, err);
            report_batch(p, &progress);
        }
    }
    if (!code && batches_need_other_group(r, p, NULL)) return 0;
    if (!code && r->index) code = player_advance_group(p, r->group, r->index, err);
    if (code) return code;
    return r->interval ? interval_check_complete(r->interval, p, err) : player_finish(p, err);
}
