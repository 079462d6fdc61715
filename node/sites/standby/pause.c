/* A group leader's part in a cut (cut.c): it seals no entry from PAUSE until MARK, and then appends the marker first.
 *
 * If the marker is committed, the group had no later entry while all groups were paused. No other leader can have had
 * one either, because the marker was appended after that moment and could not have been committed in an outdated term. */
#include "node/sites/standby/standby_internal.h"

enum {
    PAUSE_MAX_MS = 1000,
    CHECKPOINTS_WAIT_MS = 2000, /* after a request to prepare for a base copy */
    LARGE_CHUNKS_WAIT_MS = 300,
};

uint8_t pause_prepare_for_base(struct standby_group *g, uint8_t flags)
{
    uint64_t now_ms = now_of(g->standby);
    bool is_free = !g->id || group_postpone_checkpoints(g->group, now_ms + CHECKPOINTS_WAIT_MS);
    if (flags & PAUSE_DRAINS_CHUNKS) group_postpone_large_chunks(g->group, now_ms + LARGE_CHUNKS_WAIT_MS);
    bool can_pin = !group_sends_pieces(g->group) && follow_is_settled(g) && pin_is_possible(g);
    return (is_free ? 0 : PAUSED_IS_CHECKPOINTING) | (can_pin ? 0 : PAUSED_CANNOT_PIN);
}

void pause_begin(struct standby_group *g, const struct message *m)
{
    struct reader r = reader_of(part_slice(m->body));
    struct group_status status;
    uint64_t pause_ms = reader_varint(&r);
    uint8_t flags = reader_u8(&r);
    if (r.failed || pause_ms > PAUSE_MAX_MS || !standby_leads(g, &status) || g->machine.recovery_id) return;
    g->pause.round = m->token;
    group_pause_entries(g->group, now_of(g->standby) + pause_ms);
    bool has_news = g->machine.command_index > g->pause.marker_index || status.last_index > status.applied_index;
    has_news |= g->outrun.term == status.term && status.applied_index <= g->outrun.index;
    struct draft reply = message_begin_reply(m);
    buf_put_u8(&reply.bytes,
               (has_news ? PAUSED_HAS_NEWS : 0) | (flags & PAUSE_FOR_BASE ? pause_prepare_for_base(g, flags) : 0));
    buf_put_le64(&reply.bytes, g->pause.marker_cut);
    buf_put_le64(&reply.bytes, standby_wall_ms(g->standby));
    message_send(g->standby, m->from, &reply);
}

static bool propose_marker(struct standby_group *g, struct marker *marker)
{
    struct buf entry = {0};
    if (!group_entries_are_paused(g->group, now_of(g->standby))) return false;
    marker->keep_index = g->keep_index;
    marker->archived_index = g->archive.stored_index;
    site_entry_begin(&entry, SITE_ENTRY_MARKER);
    marker_encode(marker, &entry);
    return standby_submit(g, &entry);
}

/* A marker with the cut 0 only ends the pause. */
void pause_end(struct standby_group *g, const struct message *m)
{
    struct reader r = reader_of(part_slice(m->body));
    struct marker marker;
    marker_decode(&marker, &r);
    struct base_id id = {reader_le32(&r), marker.cut};
    uint8_t purpose = reader_u8(&r);
    bool is_base = purpose != MARK_ONLY, is_marked = false;
    if (r.failed) return;
    marker.is_recorded = standby_is_at_version_1(g->standby);
    marker.timeline = id.timeline;
    if (g->group && m->token == g->pause.round) {
        if (purpose == MARK_LEADER_PINS) g->pause.wanted_pin = id;
        is_marked = marker.cut && propose_marker(g, &marker);
        g->pause.round = 0;
        group_pause_entries(g->group, 0);
        if (is_base) group_postpone_large_chunks(g->group, 0);
    }
    if (is_base && !is_marked) pin_report(g, id, false);
}

void pause_marked(struct standby_group *g, const struct entry *e, const struct marker *marker)
{
    uint64_t keep_index = marker->starts_standby ? e->index : marker->keep_index;
    if (keep_index > g->keep_index) g->keep_index = keep_index;
    g->pause.marker_cut = marker->cut;
    g->pause.marker_index = e->index;
    if (marker->archived_index > g->archive.stored_index) g->archive.stored_index = marker->archived_index;
    if (marker->cut != g->pause.wanted_pin.cut) {
        archive_digest_at(g, e);
        return;
    }
    pin_begin(g, e, g->pause.wanted_pin);
    g->pause.wanted_pin = (struct base_id){0};
}
