/* The coordinator takes cuts. A cut is a moment at which no group sealed an entry, so whatever an entry before it depends
 * on, in any group and by any path, is before it too. pause.c is the other side.
 *
 * The meta group is paused first, and has applied its last entry before the others are asked, so the list of groups is
 * that of the topology at the cut. A round that gets a late answer is given up, and costs nothing but its pause. */
#include "node/sites/standby/coordinator.h"

enum {
    CUT_EVERY_MS = 200,
    CUT_FOR_BASE_EVERY_MS = 50,
    CUT_TIMEOUT_MIN_MS = 25,
    CUT_TIMEOUT_MAX_MS = 400,
    CUT_BACK_OFF_FACTOR = 8, /* Rounds that fail pause the groups for at most this part of the time. */
    /* The ID of a cut is cut_own_term() and a counter. The counter starts at a random number, so that the cuts of
     * different clusters differ too. */
    CUT_COUNTER_BITS = 40,
    CUT_RANDOM_BITS = 38,
};

static bool follows_regularly(const struct coordinator *c)
{
    const struct site *site = site_of(c->standby);
    return site_runs_queues(site) && (site->has_standby || c->standby->archive.is_active) && !site->is_opening;
}

static bool is_wanted(const struct coordinator *c)
{
    return follows_regularly(c) || base_take_is_wanted(c);
}

static uint32_t group_count(const struct coordinator *c)
{
    return c->standby->group_count;
}

static bool takes_partial_cuts(const struct standby *s)
{
    return s->archive.is_active && site_runs_queues(site_of(s)) && !site_of(s)->is_opening &&
           topology_level_is_supported(s->broker->params.topology);
}

/* Unlike a backup, the archive does not wait until a spare group without queues has ceased to count. */
bool cut_leaves_out(const struct standby *s, uint32_t group)
{
    return group && takes_partial_cuts(s) && standby_is_leaderless(s, group, LOST_GROUP_AFTER_MS) &&
           standby_set_has(s, standby_existing_spares(s, s->broker->params.topology), group);
}

static bool skips(const struct coordinator *c, uint32_t group)
{
    return cut_leaves_out(c->standby, group) || base_take_skips(c, group);
}

/* A base copy that needs every group has to wait while the cuts are partial. */
static bool may_be_base(const struct coordinator *c)
{
    return base_take_is_wanted(c) && (!c->cut.is_partial || c->order.skips_lost_groups);
}

/* --- the end of a round --- */

/* A marker with the cut 0 only ends the pause. */
static void send_marks(struct coordinator *c, const struct marker *marker, bool is_base)
{
    struct cut *cut = &c->cut;
    if (cut->stage == CUT_PAUSES_META) group_pause_entries(c->meta->group, 0);
    for (uint32_t group = 0; cut->stage == CUT_PAUSES_GROUPS && group < group_count(c); group++) {
        if (!c->groups[group].is_in_cut) continue;
        struct draft draft = message_begin(MESSAGE_MARK, group, cut->round, true);
        marker_encode(marker, &draft.bytes);
        buf_put_le32(&draft.bytes, site_of(c->standby)->timeline);
        uint8_t purpose = c->order.sources.groups[group].node ? MARK_SOURCE_PINS : MARK_LEADER_PINS;
        buf_put_u8(&draft.bytes, is_base ? purpose : MARK_ONLY);
        message_send(c->standby, ADDRESS_OF_LEADER, &draft);
    }
    cut->stage = CUT_IDLE;
}

static void give_up(struct coordinator *c)
{
    struct cut *cut = &c->cut;
    send_marks(c, &(struct marker){0}, false);
    cut->next_ms = now_of(c->standby) + CUT_BACK_OFF_FACTOR * cut->timeout_ms;
    cut->timeout_ms = 2 * cut->timeout_ms < CUT_TIMEOUT_MAX_MS ? 2 * cut->timeout_ms : CUT_TIMEOUT_MAX_MS;
}

static uint64_t next_id(struct coordinator *c)
{
    if (cut_term(c->cut.last_id) != cut_own_term(c))
        c->cut.last_id = cut_own_term(c) << CUT_COUNTER_BITS | standby_random(c->standby) >> (64 - CUT_RANDOM_BITS);
    return ++c->cut.last_id;
}

uint64_t cut_term(uint64_t cut)
{
    return cut >> CUT_COUNTER_BITS;
}

uint64_t cut_own_term(const struct coordinator *c)
{
    return c->term + site_of(c->standby)->cut_term_offset;
}

/* The timeout follows the rounds' durations quickly upwards, and slowly downwards. */
static void adapt_timeout(struct cut *cut, uint64_t took_ms)
{
    uint64_t timeout_ms = cut->timeout_ms - cut->timeout_ms / 8;
    if (timeout_ms < 2 * took_ms) timeout_ms = 2 * took_ms;
    if (timeout_ms < CUT_TIMEOUT_MIN_MS) timeout_ms = CUT_TIMEOUT_MIN_MS;
    cut->timeout_ms = timeout_ms < CUT_TIMEOUT_MAX_MS ? timeout_ms : CUT_TIMEOUT_MAX_MS;
}

static void finish(struct coordinator *c)
{
    struct standby *s = c->standby;
    struct cut *cut = &c->cut;
    struct marker marker = {.spares = cut->spares};
    clocks_end_round(c);
    bool is_base = cut->is_for_base && may_be_base(c) && !(cut->answers & ~PAUSED_HAS_NEWS);
    bool has_changed = cut->answers & PAUSED_HAS_NEWS || cut->has_old_marker || cut->spares != cut->current_spares;
    if (is_base || (has_changed && (cut->is_partial ? takes_partial_cuts(s) : follows_regularly(c)))) {
        marker.cut = next_id(c);
        *(cut->is_partial ? &cut->partial : &cut->current) = marker.cut;
    }
    /* A standby cannot use a cut that lacks a group, so such a cut does not make it current. */
    if (cut->is_partial) cut->current = 0;
    marker.wall_ms = clocks_site_wall_ms(c);
    marker.starts_standby = is_base && c->order.is_for_standby;
    if (marker.cut || !has_changed) {
        *(cut->is_partial ? &cut->partial_ms : &cut->current_ms) = cut->began_ms;
        cut->current_spares = cut->spares;
    }
    cut->drains_chunks = cut->is_for_base && !is_base && !(cut->answers & PAUSED_IS_CHECKPOINTING);
    if (is_base) base_take_begin(c, &marker);
    send_marks(c, &marker, is_base);
    adapt_timeout(cut, now_of(s) - cut->began_ms);
    cut->next_ms = now_of(s) + (may_be_base(c) ? CUT_FOR_BASE_EVERY_MS : CUT_EVERY_MS);
}

void cut_receive(struct coordinator *c, const struct message *m)
{
    struct cut *cut = &c->cut;
    struct reader r = reader_of(part_slice(m->body));
    uint8_t answer = reader_u8(&r);
    uint64_t marker_cut = reader_le64(&r), wall_ms = reader_le64(&r);
    if (r.failed || cut->stage != CUT_PAUSES_GROUPS || m->token != cut->round || c->groups[m->group].has_paused) return;
    c->groups[m->group].has_paused = true;
    cut->answers |= answer;
    if (wall_ms) clocks_note_leader(c, wall_ms);
    cut->has_old_marker |= !marker_cut || marker_cut != (cut->is_partial ? cut->partial : cut->current);
    if (--cut->open) return;
    struct group_status meta;
    if (standby_leads(c->meta, &meta) && meta.last_index == cut->meta_index) finish(c);
    else give_up(c);
}

/* --- the beginning --- */

static uint64_t pause_ms(const struct cut *cut)
{
    return 2 * cut->timeout_ms + CUT_TIMEOUT_MIN_MS;
}

static void pause_groups(struct coordinator *c, uint64_t meta_index)
{
    struct standby *s = c->standby;
    struct cut *cut = &c->cut;
    cut->stage = CUT_PAUSES_GROUPS;
    cut->round = standby_token(s);
    cut->meta_index = meta_index;
    group_pause_entries(c->meta->group, now_of(s) + pause_ms(cut));
    cut->spares = standby_existing_spares(s, s->broker->params.topology);
    cut->until_ms = now_of(s) + cut->timeout_ms;
    cut->open = cut->answers = 0;
    cut->round_behind_ms = 0;
    cut->has_old_marker = cut->is_partial = false;
    for (uint32_t group = 0; group < group_count(c); group++) cut->is_partial |= skips(c, group);
    cut->is_for_base = may_be_base(c);
    uint8_t flags = cut->is_for_base ? PAUSE_FOR_BASE | (cut->drains_chunks ? PAUSE_DRAINS_CHUNKS : 0) : 0;
    for (uint32_t group = 0; group < group_count(c); group++) {
        c->groups[group].is_in_cut = standby_set_has(s, cut->spares, group) && !skips(c, group);
        c->groups[group].has_paused = !c->groups[group].is_in_cut;
        if (c->groups[group].has_paused) continue;
        struct draft draft = message_begin(MESSAGE_PAUSE, group, cut->round, true);
        buf_put_varint(&draft.bytes, pause_ms(cut));
        buf_put_u8(&draft.bytes, flags);
        message_send(s, ADDRESS_OF_LEADER, &draft);
        cut->open++;
    }
    /* The archive may have missed the last marker of a group that has been lost since, so it needs a new cut. */
    if (!cut->is_partial || cut->open != cut->asked_groups) cut->partial = 0;
    cut->asked_groups = cut->open;
}

static bool has_leaders(const struct coordinator *c)
{
    const struct standby *s = c->standby;
    uint64_t spares = standby_existing_spares(s, s->broker->params.topology);
    for (uint32_t group = 1; group < group_count(c); group++)
        if (standby_set_has(s, spares, group) && !broker_leader(s->broker, group) && !skips(c, group)) return false;
    return true;
}

void cut_turn(struct coordinator *c, bool may_begin)
{
    struct standby *s = c->standby;
    struct cut *cut = &c->cut;
    struct group_status status;
    if (!cut->timeout_ms) cut->timeout_ms = CUT_TIMEOUT_MIN_MS;
    if (cut->stage == CUT_IDLE) {
        if (!follows_regularly(c)) cut->current = cut->partial = 0;
        if (!is_wanted(c) || now_of(s) < cut->next_ms) return;
        if (!may_begin || !has_leaders(c)) {
            cut->partial = 0;
            cut->next_ms = now_of(s) + CUT_TIMEOUT_MIN_MS;
            return;
        }
        cut->stage = CUT_PAUSES_META;
        cut->began_ms = now_of(s);
        cut->until_ms = now_of(s) + cut->timeout_ms;
        group_pause_entries(c->meta->group, cut->until_ms);
    }
    if (now_of(s) >= cut->until_ms) give_up(c);
    else if (cut_may_continue(c) && standby_leads(c->meta, &status)) pause_groups(c, status.last_index);
}

bool cut_may_continue(const struct coordinator *c)
{
    struct group_status status;
    return c->cut.stage == CUT_PAUSES_META && standby_leads(c->meta, &status) &&
           status.applied_index == status.last_index;
}

uint64_t cut_deadline_ms(const struct coordinator *c)
{
    if (c->cut.stage != CUT_IDLE) return c->cut.until_ms;
    return is_wanted(c) ? c->cut.next_ms : UINT64_MAX;
}
