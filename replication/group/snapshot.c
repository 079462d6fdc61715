/* A replica that the log does not reach any more gets a checkpoint: offered by the leader, asked for range by range,
 * written beside its own files, and only then shown to the Raft core (raft-notes: the core can do nothing else between
 * the install and its end).
 *
 *     u8 version (1) | u8 type | varint transfer | ...
 *     OFFER  varint index, varint term, varint manifest size  leader -> follower
 *            u8 flags, [counted ancestry], [varint index, varint term] of some committed entries
 *     READ   varint segment, varint offset, varint size  follower -> leader; segment 0 is the manifest
 *     DATA   the same, then the bytes                    leader -> follower
 *     GONE                                             leader -> follower: this transfer is not known
 *     DONE   [varint segment]                          follower -> leader: it is installed, or not needed any more; or that
 *                                                      segment arrived damaged
 *     BARRIER                                          follower -> leader: it needs an entry to trim its log; transfer 0
 *
 * Repairs use the same envelope.
 *
 *     FETCH  varint count, then u8 kind, varint owner, varint number for each item
 *            location, le64 checksum, u8 1 if its name shifts, for each item
 *     COPIES varint applied index, varint count, then u8 state, varint size for each item; then all their bytes
 *     MAY_I_REBUILD, REBUILD_PERMIT                    follower -> leader, and back; transfer 0
 *     REBUILD varint least index                       stand-in -> any replica: it asks for an OFFER; transfer 0 */
#include "replication/group/repair_internal.h"

struct installs *installs(struct group *g)
{
    if (!g->installs) g->installs = mem_zalloc(sizeof *g->installs);
    return g->installs;
}

void transfer_send(struct group *g, uint8_t node, struct buf *b, const struct part *bytes)
{
    g->params.io->send(g->params.io->self, g->params.id, node, GROUP_MESSAGE_TRANSFER, buf_slice(b), bytes,
                       bytes ? 1 : 0);
    buf_close(b);
}

struct buf transfer_head(uint8_t type, uint64_t id)
{
    struct buf b = {0};
    buf_put_u8(&b, TRANSFER_VERSION);
    buf_put_u8(&b, type);
    buf_put_varint(&b, id);
    return b;
}

struct buf transfer_range_head(uint8_t type, uint64_t id, struct transfer_range range)
{
    struct buf b = transfer_head(type, id);
    buf_put_varint(&b, range.segment);
    buf_put_varint(&b, range.offset);
    buf_put_varint(&b, range.size);
    return b;
}

/* --- the group's doors --- */

void snapshot_receive(struct group *g, uint8_t from, struct slice bytes)
{
    struct reader r = reader_of(bytes);
    uint8_t version = reader_u8(&r), type = reader_u8(&r);
    uint64_t id = reader_varint(&r);
    if (r.failed || version != TRANSFER_VERSION) {
        note(g, 1, "transfer_unreadable node=%u", from);
        return;
    }
    switch (type) {
    case TRANSFER_OFFER:
        incoming_offer(g, from, id, &r);
        return;
    case TRANSFER_READ:
        outgoing_read(g, from, id, &r);
        return;
    case TRANSFER_DATA:
        incoming_data(g, id, &r);
        return;
    case TRANSFER_DONE:
        outgoing_done(g, from, id, reader_left(&r) ? (uint32_t)reader_varint(&r) : 0);
        return;
    case TRANSFER_BARRIER:
        checkpoint_barrier(g);
        return;
    case TRANSFER_FETCH:
        repair_serve(g, from, id, &r);
        return;
    case TRANSFER_COPIES:
        repair_receive_copies(g, from, id, &r);
        return;
    case TRANSFER_MAY_I_REBUILD:
        rebuild_consider_permit(g, from);
        return;
    case TRANSFER_REBUILD_PERMIT:
        rebuild_receive_permit(g, from);
        return;
    case TRANSFER_REBUILD:
        rebuild_serve(g, from, &r);
        return;
    case TRANSFER_GONE:
        if (installs(g)->receiving && installs(g)->in.id == id && installs(g)->in.stage <= FETCHING_SEGMENTS)
            incoming_close(g);
        return;
    default:
        note(g, 1, "transfer_unreadable node=%u type=%u", from, type);
    }
}

void snapshot_ask_for_barrier(struct group *g, uint8_t leader)
{
    struct buf b = transfer_head(TRANSFER_BARRIER, 0);
    transfer_send(g, leader, &b, NULL);
}

void snapshot_turn(struct group *g)
{
    if (!g->installs) return;
    for (unsigned i = 0; i < GROUP_MEMBERS_MAX; i++)
        if (g->installs->out[i].source) outgoing_turn(g, &g->installs->out[i]);
    if (g->installs->receiving) incoming_turn(g);
}

bool snapshot_installing(const struct group *g)
{
    return g->installs && g->installs->receiving && g->installs->in.stage >= MAKING_DURABLE;
}

uint64_t snapshot_deadline_ms(const struct group *g)
{
    uint64_t at = UINT64_MAX;
    if (!g->installs) return at;
    if (g->installs->receiving) at = g->now_ms + (g->installs->in.has_work ? 1 : TRANSFER_LOOK_MS);
    for (unsigned i = 0; i < GROUP_MEMBERS_MAX; i++) {
        const struct outgoing *o = &g->installs->out[i];
        if (o->source && o->waiting_count && o->may_send_ms < at) at = o->may_send_ms;
    }
    return at;
}

uint64_t snapshot_wanted_from(const struct group *g)
{
    uint64_t from = UINT64_MAX;
    for (unsigned i = 0; g->installs && i < GROUP_MEMBERS_MAX; i++) {
        const struct outgoing *o = &g->installs->out[i];
        if (outgoing_is_awaited(g, o) && o->index < from) from = o->index;
    }
    return from;
}

bool group_brings_up_replica(const struct group *g)
{
    if (snapshot_wanted_from(g) != UINT64_MAX) return true;
    for (uint32_t i = 0; g->leading && i < g->member_count; i++) {
        uint8_t node = g->members[i].node;
        if (node == g->params.node || !g->params.io->connected(g->params.io->self, node)) continue;
        if (witness_is(g, node)) continue;
        if (core_match_index(g->core, node) + GROUP_ENTRIES_IN_FLIGHT_MAX < core_last_index(g->core)) return true;
    }
    return false;
}

bool snapshot_idle(const struct group *g)
{
    if (!g->installs) return true;
    if (g->installs->receiving && !incoming_idle(&g->installs->in)) return false;
    for (unsigned i = 0; i < GROUP_MEMBERS_MAX; i++)
        if (g->installs->out[i].source && !transfer_source_idle(g->installs->out[i].source)) return false;
    return true;
}

void snapshot_close(struct group *g)
{
    if (!g->installs) return;
    for (unsigned i = 0; i < GROUP_MEMBERS_MAX; i++)
        if (g->installs->out[i].source) outgoing_close(&g->installs->out[i]);
    if (g->installs->receiving) incoming_close(g);
    mem_free(g->installs->search);
    mem_free(g->installs);
}
