/* Checkpoints on their way out: the leader pins the files of one and sends the ranges that a replica asks for. */
#include "base/u64.h"
#include "replication/group/snapshot_internal.h"
#include "replication/group/space.h"
#include "replication/store/damage.h"

enum {
    MOVE_PAUSE_FACTOR = 4, /* A move then takes about a quarter of a disk's or a network's time. */
    MOVE_PAUSE_MAX_MS = TRANSFER_STALL_MS / 3 * 2,
};

static struct outgoing *outgoing_to(struct group *g, uint8_t node)
{
    for (unsigned i = 0; i < GROUP_MEMBERS_MAX; i++)
        if (installs(g)->out[i].source && installs(g)->out[i].node == node) return &installs(g)->out[i];
    return NULL;
}

/* A node without space ignores one offer after another, and a single old entry keeps the whole log of the shard. */
bool outgoing_is_awaited(const struct group *g, const struct outgoing *o)
{
    return o->source && !o->closing && (g->now_ms < o->used_ms + TRANSFER_STALL_MS || !stall_is_aside(g, o->node));
}

void outgoing_close(struct outgoing *o)
{
    o->closing = true;
    if (!transfer_source_idle(o->source)) return;
    transfer_source_close(o->source);
    *o = (struct outgoing){0};
}

static struct outgoing *outgoing_open(struct group *g, uint8_t node)
{
    for (unsigned i = 0; i < GROUP_MEMBERS_MAX; i++) {
        struct outgoing *o = &installs(g)->out[i];
        if (o->source) continue;
        struct transfer_source *source =
            witness_lacks_state(g, node) ? witness_checkpoint(g) : transfer_source_open(g->params.store);
        if (!source) return NULL;
        struct store_manifest m;
        store_manifest(g->params.store, &m);
        *o = (struct outgoing){.node = node,
                               .id = core_term(g->core) << 20 | ++installs(g)->last_id,
                               .source = source,
                               .index = m.index,
                               .term = m.term,
                               .counted = m.index,
                               .damaged_files = store_damaged_files(g->params.store),
                               .used_ms = g->now_ms};
        note(g, 2, "transfer_offered node=%u index=%llu", node, (unsigned long long)m.index);
        return o;
    }
    return NULL;
}

void snapshot_offer(struct group *g, uint8_t node)
{
    struct outgoing *o = outgoing_to(g, node);
    if (o && o->closing) return;
    if (!o) o = outgoing_open(g, node);
    if (!o) return;
    struct buf b = transfer_head(TRANSFER_OFFER, o->id);
    buf_put_varint(&b, o->index);
    buf_put_varint(&b, o->term);
    buf_put_varint(&b, transfer_source_manifest(o->source).size);
    struct slice ancestry = history_encode(g, 0);
    buf_put_u8(&b, (space_needs_peer(g, node) ? 0 : OFFER_IS_DISPENSABLE) | (ancestry.size ? OFFER_HAS_ANCESTRY : 0));
    if (ancestry.size) buf_put_counted(&b, ancestry);
    transfer_plan_put_committed(g, &b);
    transfer_send(g, node, &b, NULL);
}

void outgoing_offer_at_least(struct group *g, uint8_t node, uint64_t least_index)
{
    struct outgoing *o = outgoing_to(g, node);
    if (o && o->index < least_index) outgoing_close(o);
    snapshot_offer(g, node);
}

bool group_transfer_predates_damage(struct group *g, uint8_t node)
{
    const struct outgoing *o = g->installs ? outgoing_to(g, node) : NULL;
    return o && !o->read_failed && o->damaged_files < store_damaged_files(g->params.store);
}

struct answer {
    struct group *group;
    uint8_t node;
    uint64_t id;
};

static void say_gone(struct group *g, uint8_t node, uint64_t id)
{
    struct buf b = transfer_head(TRANSFER_GONE, id);
    transfer_send(g, node, &b, NULL);
}

static void verify_own_file(struct group *g, const struct answer *a, struct transfer_range range)
{
    struct outgoing *o = outgoing_to(g, a->node);
    if (!o || o->id != a->id) return;
    o->read_failed = true;
    transfer_source_verify(o->source, range.segment);
}

/* A file is missing although its run was not dropped. The next offer is a newer checkpoint, also in a group that is idle. */
static void give_up(struct group *g, const struct answer *a)
{
    g->checkpoint_missed = true;
    struct outgoing *o = outgoing_to(g, a->node);
    if (o && o->id == a->id) outgoing_close(o);
    say_gone(g, a->node, a->id);
}

/* Retention may drop a run at any time, so a transfer must not start over for that. The entry that dropped the run is
 * committed and follows the checkpoint in the log: the replica will never need the run's bytes, and gets none. */
static bool goes_without(struct group *g, const struct answer *a, struct transfer_range range)
{
    const struct outgoing *o = outgoing_to(g, a->node);
    return o && o->id == a->id && !o->closing && transfer_source_has_dropped(o->source, range);
}

static void on_range_read(void *arg, struct transfer_range range, struct blob *bytes, const struct err *err)
{
    struct answer *a = arg;
    struct group *g = a->group;
    if (bytes) {
        struct buf b = transfer_range_head(TRANSFER_DATA, a->id, range);
        struct part part = {bytes, 0, bytes->size};
        transfer_send(g, a->node, &b, &part);
        blob_unref(bytes);
    } else if (err->code == ERR_NOT_FOUND && goes_without(g, a, range)) {
        struct buf b = transfer_range_head(TRANSFER_DATA, a->id, range);
        transfer_send(g, a->node, &b, NULL);
    } else if (err->code == ERR_NOT_FOUND) {
        verify_own_file(g, a, range);
        give_up(g, a);
    } else {
        note(g, 0, "transfer_read_failed node=%u error=\"%s\"", a->node, err->text);
        verify_own_file(g, a, range);
    }
    mem_free(a);
}

static uint64_t log_bytes_since(const struct group *g, struct outgoing *o)
{
    while (o->counted < core_last_index(g->core))
        o->log_bytes += log_entry_size(g->params.log, g->params.id, ++o->counted);
    return o->log_bytes;
}

/* Of what the log keeps for those who are on their way back, the part that came since this checkpoint. */
static uint64_t log_used_percent(struct group *g, struct outgoing *o)
{
    uint64_t bytes = log_bytes_since(g, o) * 100 / catch_up_bytes(g, g->params.saves_room && *g->params.saves_room);
    uint64_t entries = (o->counted - o->index) * 100 / GROUP_CATCH_UP_ENTRIES;
    return bytes > entries ? bytes : entries;
}

/* The rate is kept as long as the transfer will have ended when half of that log is used. The other half is for what the
 * replica does then. */
static bool would_be_late(struct group *g, struct outgoing *o, struct transfer_range next)
{
    return 2 * log_used_percent(g, o) > transfer_source_done_percent(o->source, next);
}

void outgoing_turn(struct group *g, struct outgoing *o)
{
    while (o->waiting_count && !o->closing && g->now_ms >= o->may_send_ms) {
        struct transfer_range range = o->waiting[0];
        memmove(o->waiting, o->waiting + 1, --o->waiting_count * sizeof o->waiting[0]);
        if (g->params.transfer_rate && !transfer_source_has_dropped(o->source, range) && !would_be_late(g, o, range))
            o->may_send_ms = g->now_ms + (uint64_t)range.size * 1000 / g->params.transfer_rate;
        memmove(o->sent + 1, o->sent, sizeof o->sent - sizeof o->sent[0]);
        o->sent[0] = range;
        o->sent_ms = g->now_ms;
        struct answer *a = mem_zalloc(sizeof *a);
        *a = (struct answer){g, o->node, o->id};
        transfer_source_read(o->source, range, on_range_read, a);
    }
    bool soon = core_state(g->core) != CORE_LEADER || (g->params.saves_room && *g->params.saves_room);
    soon |= !o->sent_ms && core_match_index(g->core, o->node) >= o->index; /* The offer has crossed the end of a rebuild. */
    bool silent = g->now_ms > o->used_ms + (soon ? TRANSFER_FORGET_SOON_MS : TRANSFER_FORGET_MS); /* a DONE may be lost */
    if (o->closing || silent) outgoing_close(o);
}

static bool has_range(const struct transfer_range *ranges, uint32_t count, struct transfer_range range)
{
    for (const struct transfer_range *r = ranges; r < ranges + count; r++)
        if (r->segment == range.segment && r->offset == range.offset && r->size == range.size) return true;
    return false;
}

/* A replica that hears nothing asks again, although the range may only wait for the rate limit or for a slow network. */
static bool is_on_its_way(struct group *g, const struct outgoing *o, struct transfer_range range)
{
    const struct group_io *io = g->params.io;
    if (has_range(o->waiting, o->waiting_count, range)) return true;
    return has_range(o->sent, TRANSFER_WINDOW, range) && io->sends_checkpoint &&
           io->sends_checkpoint(io->self, g->params.id, o->node);
}

/* Returns whether the group has all its copies without `receiver`. Otherwise the transfer is a repair. */
static bool is_move(const struct group *g, uint8_t receiver)
{
    const struct group_io *io = g->params.io;
    uint32_t voters = 0;
    for (uint32_t i = 0; i < g->member_count; i++) {
        uint8_t node = g->members[i].node;
        if (g->members[i].role != GROUP_VOTER) continue;
        if (node == receiver || (node != g->params.node && !io->connected(io->self, node))) return false;
        voters += !witness_is(g, node);
    }
    return g->params.id && io->placed_replicas && voters >= io->placed_replicas(io->self, g->params.id);
}

/* A replica asks for another range whenever it begins to write one. The time since the last one was sent is therefore what both
 * disks and the network have spent, and a pause in proportion leaves the same share to clients on any hardware. */
static void pace_move(struct group *g, struct outgoing *o, struct transfer_range next)
{
    if (!o->sent_ms || !is_move(g, o->node) || would_be_late(g, o, next)) return;
    uint64_t pause_ms = u64_min((g->now_ms - o->sent_ms) * MOVE_PAUSE_FACTOR, MOVE_PAUSE_MAX_MS);
    o->may_send_ms = u64_max(o->may_send_ms, g->now_ms + pause_ms);
}

void outgoing_read(struct group *g, uint8_t from, uint64_t id, struct reader *r)
{
    struct transfer_range range;
    range.segment = (uint32_t)reader_varint(r);
    range.offset = (uint32_t)reader_varint(r);
    range.size = (uint32_t)reader_varint(r);
    struct outgoing *o = outgoing_to(g, from);
    if (r->failed) return;
    if (!o || o->id != id || o->closing) {
        say_gone(g, from, id);
        return;
    }
    o->used_ms = g->now_ms;
    if (o->waiting_count < TRANSFER_WINDOW && !is_on_its_way(g, o, range)) {
        o->waiting[o->waiting_count++] = range;
        pace_move(g, o, range);
    }
    outgoing_turn(g, o);
}

/* The next offer has a newer checkpoint, if the log does not reach by then. */
void outgoing_done(struct group *g, uint8_t from, uint64_t id, uint32_t rejected_file)
{
    struct outgoing *o = outgoing_to(g, from);
    if (!o || o->id != id) return;
    if (rejected_file) transfer_source_verify(o->source, rejected_file);
    /* A replica that has not installed the checkpoint before this one either probably lacks space. Consumers may have made
     * the state smaller since, and an idle group would write no other checkpoint. */
    uint64_t *done_index = &installs(g)->done_index[from % DONE_NODES];
    if (g->leading && core_match_index(g->core, from) < *done_index && g->applied > g->snapshot_index) g->checkpoint_missed = true;
    *done_index = o->index;
    /* The replica starts this far behind, and its lag grows until entries flow again. One that doubles it is not catching up. */
    installs(g)->allowed_lag_bytes[from % DONE_NODES] = 2 * log_bytes_since(g, o);
    space_resume_peer(g, from);
    outgoing_close(o);
}
