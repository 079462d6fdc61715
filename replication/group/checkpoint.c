/* Checkpoints of this replica. */
#include "base/check.h"
#include "base/fiber.h"
#include "base/u64.h"
#include "replication/group/cut.h"
#include "replication/group/snapshot_internal.h"
#include "replication/group/space.h"
#include "replication/log/room.h"
#include "replication/store/transfer.h"
#include "replication/store/damage.h"
#include "replication/store/run.h"
#include "replication/store/sharing.h"

/* Somebody will get this checkpoint soon, and go on from its last entry, `index`. */
static bool is_left_behind(const struct group *g, uint64_t index)
{
    for (uint32_t i = 0; g->leading && i < g->member_count; i++) {
        uint8_t node = g->members[i].node;
        bool behind = node != g->params.node && core_match_index(g->core, node) < index;
        if (behind && g->params.io->connected(g->params.io->self, node)) return true;
    }
    return false;
}

static uint64_t trailing_bytes(const struct group *g)
{
    return g->params.trailing_bytes ? g->params.trailing_bytes : GROUP_TRAILING_BYTES;
}

uint64_t catch_up_bytes(const struct group *g, bool urgent)
{
    return urgent ? trailing_bytes(g) : GROUP_CATCH_UP_BYTES;
}

/* Entries for replicas that are behind get as much of this disk as of theirs. Until then the alarm holds the publishers back, so
 * that a snapshot transfer can end before the entries after it are gone. */
static bool has_space_to_keep(const struct group *g, uint64_t index)
{
    const struct group_io *io = g->params.io;
    return !log_needs_space_of_entry(g->params.log, g->params.id, index) || !io->catch_up_space || io->catch_up_space(io->self, false);
}

/* Where the log may end for those who are on their way back: not if that is too far. A replica that is left behind so gets
 * another checkpoint, of which it has most. */
static uint64_t keep_if_near(const struct group *g, uint64_t from, uint64_t wanted, uint64_t bytes_max)
{
    uint64_t bytes = 0, at = from;
    while (at > wanted && from - at < GROUP_CATCH_UP_ENTRIES && bytes < bytes_max)
        bytes += log_entry_size(g->params.log, g->params.id, --at);
    return at <= wanted && at < from && has_space_to_keep(g, at) ? at : from;
}

/* A replica continues from the last entry of the snapshot that it fetches. Even a short disk keeps what follows, because the next
 * snapshot would need as much. */
static uint64_t keep_for_transfers(const struct group *g, uint64_t from, uint64_t first_index)
{
    uint64_t kept = from;
    for (unsigned i = 0; g->installs && i < GROUP_MEMBERS_MAX; i++) {
        const struct outgoing *o = &g->installs->out[i];
        if (!outgoing_is_awaited(g, o) || o->index < first_index) continue;
        kept = u64_min(kept, keep_if_near(g, from, o->index, catch_up_bytes(g, g->urgent && !o->sent_ms)));
    }
    return kept;
}

/* A follower's last entry stays too, because the library sends what follows only while it knows that entry's term. */
static uint64_t keep_for_followers(const struct group *g, uint64_t from, uint64_t first_index)
{
    uint64_t kept = from;
    uint64_t usual_bytes = catch_up_bytes(g, g->urgent);
    /* A few entries of an idle group keep every later file of the shard's log. */
    bool waits_for_stuck = log_group_reach(g->params.log, g->params.id) < usual_bytes;
    for (uint32_t i = 0; g->leading && i < g->member_count; i++) {
        uint8_t node = g->members[i].node;
        uint64_t match = core_match_index(g->core, node);
        bool follows = node != g->params.node && match >= first_index && !space_peer_is_absent(g, node);
        if (!waits_for_stuck && space_peer_is_stuck(g, node)) continue;
        if (!follows || !g->params.io->connected(g->params.io->self, node)) continue;
        uint64_t lag_bytes = g->installs ? g->installs->allowed_lag_bytes[node % DONE_NODES] : 0;
        kept = u64_min(kept, keep_if_near(g, from, match, u64_min(usual_bytes + lag_bytes, GROUP_CATCH_UP_BYTES)));
    }
    return kept;
}

/* A standby or an archive that is left behind copies everything again. Their owner bounds the bytes that they keep. */
static uint64_t keep_for_site(const struct group *g, uint64_t from, uint64_t wanted)
{
    enum { SHARD_ENTRIES_MAX = 1 << 20 };
    if (g->urgent || log_entry_count(g->params.log) >= SHARD_ENTRIES_MAX)
        return keep_if_near(g, from, wanted, catch_up_bytes(g, g->urgent));
    return wanted < from ? wanted : from;
}

static uint64_t keep_for_others(const struct group *g, uint64_t from, uint64_t first_index)
{
    uint64_t for_replicas = u64_min(keep_for_transfers(g, from, first_index), keep_for_followers(g, from, first_index));
    bool has_standby = g->cut.keep_index && g->cut.keep_index >= first_index;
    uint64_t for_standby = has_standby ? keep_for_site(g, from, g->cut.keep_index) : from;
    uint64_t archived = g->cut.archive_index > first_index ? g->cut.archive_index : first_index;
    uint64_t for_archive = g->cut.archive_index ? keep_for_site(g, from, archived) : from;
    uint64_t for_sites = for_standby < for_archive ? for_standby : for_archive;
    return for_sites < for_replicas ? for_sites : for_replicas;
}

static uint64_t keep_from(const struct group *g, uint64_t index, bool keeps_trailing)
{
    struct log_group_state state;
    log_group_state(g->params.log, g->params.id, &state);
    uint64_t from = index + 1, bytes = 0;
    uint64_t bytes_max = trailing_bytes(g);
    uint32_t entries_max = g->params.trailing_entries ? g->params.trailing_entries : GROUP_TRAILING_ENTRIES;
    while (keeps_trailing && from > state.first_index && index + 1 - from < entries_max && bytes < bytes_max &&
           !log_needs_space_of_entry(g->params.log, g->params.id, from - 1))
        bytes += log_entry_size(g->params.log, g->params.id, --from);
    from = keep_for_others(g, from, state.first_index);
    return from > index && is_left_behind(g, index) ? index : from;
}

static void on_checkpoint(void *arg, const struct err *err);

/* On the fiber. */
static void take_down(struct fiber *f, void *arg)
{
    struct group *g = arg;
    checkpoint_set_fiber(g->checkpoint, f);
    g->params.machine.ops->checkpoint(g->params.machine.self, g->checkpoint);
    CHECK(g->applied == g->checkpoint_index);
}

static void settle(struct fiber *f, void *arg)
{
    struct group *g = arg;
    g->params.machine.ops->checkpoint_done(g->params.machine.self, true, f);
}

/* A follower that has caught up must not fill a short disk when it becomes slow later. */
static void end_allowed_lags(struct group *g)
{
    for (uint32_t i = 0; g->installs && g->leading && i < g->member_count; i++) {
        uint8_t node = g->members[i].node;
        if (core_match_index(g->core, node) >= g->checkpoint_index) g->installs->allowed_lag_bytes[node % DONE_NODES] = 0;
    }
}

static void trim_log(struct group *g, uint64_t from)
{
    struct store_manifest m;
    store_manifest(g->params.store, &m);
    CHECK(m.index == g->snapshot_index); /* Only a durable checkpoint may trim the log. */
    core_snapshot_taken(g->core, m.index, m.term, m.configuration_index, m.configuration, (uint32_t)(m.index + 1 - from), g->now_ms);
    log_trim(g->params.log, g->params.id, m.index, m.term, from);
}

static void end(struct group *g)
{
    end_allowed_lags(g);
    g->checkpoint_running = false;
    uint64_t from = keep_from(g, g->checkpoint_index, !g->relieving), unreadable = g->damage.log_index;
    if (from <= unreadable && unreadable <= g->checkpoint_index) from = unreadable + 1;
    g->relieving = g->urgent = false;
    CHECK(g->checkpoint_index > g->snapshot_index);
    g->snapshot_index = g->checkpoint_index;
    trim_log(g, from);
}

static void work(struct group *g, uint64_t amount)
{
    uint64_t left = fiber_resume(g->fiber, amount);
    if (g->params.work_left && amount != FIBER_ALL) *g->params.work_left = left;
    if (!fiber_ended(g->fiber)) return;
    fiber_destroy(g->fiber);
    g->fiber = NULL;
    if (g->settling) end(g);
    else store_checkpoint_run(g->params.store, g->checkpoint, on_checkpoint, g);
}

/* All groups of a shard share what may be done in a turn; who finds nothing left goes on in the next. */
void checkpoint_turn(struct group *g)
{
    uint64_t amount = g->params.work_left ? *g->params.work_left : GROUP_WORK_PER_TURN;
    if (g->fiber && amount) work(g, amount);
}

bool group_hurry(struct group *g)
{
    if (!g->fiber) return false;
    work(g, FIBER_ALL);
    return true;
}

static void begin(struct group *g, void (*run)(struct fiber *f, void *arg), bool settling)
{
    group_wake(g);
    CHECK(!g->fiber);
    g->settling = settling;
    g->fiber = fiber_create(run, g);
    checkpoint_turn(g);
}

/* A failure changes nothing for the machine: at once, as the store goes on with its counts. */
static void on_checkpoint(void *arg, const struct err *err)
{
    struct group *g = arg;
    cut_checkpoint_ended(g, !err);
    if (!err) {
        begin(g, settle, true);
        return;
    }
    g->checkpoint_running = false;
    g->params.machine.ops->checkpoint_done(g->params.machine.self, false, NULL);
    note(g, 0, "checkpoint_failed index=%llu error=\"%s\"", (unsigned long long)g->checkpoint_index, err->text);
    g->checkpoint_again_ms = g->now_ms + GROUP_CHECKPOINT_AGAIN_MS;
}

static uint64_t replay_work(const struct group *g)
{
    const struct machine *m = &g->params.machine;
    return m->ops->replay_work ? m->ops->replay_work(m->self) : 0;
}

static uint64_t consumed_bytes(const struct group *g)
{
    const struct machine *m = &g->params.machine;
    return m->ops->consumed_bytes ? m->ops->consumed_bytes(m->self) : 0;
}

/* Streams are written as their entries are applied, and consumed messages are not written at all. A running checkpoint has
 * written a part of what the log still holds. */
uint64_t group_unsaved_bytes(const struct group *g)
{
    uint64_t stored = store_disk_bytes(g->params.store);
    if (g->checkpoint_running) return g->checkpoint_bytes > stored ? g->checkpoint_bytes - stored : 0;
    uint64_t logged = log_group_bytes(g->params.log, g->params.id), consumed = consumed_bytes(g) - g->consumed_bytes;
    return logged > consumed && !store_has_runs(g->params.store) ? logged - consumed : 0;
}

static bool may_change_checkpoint(struct group *g)
{
    if (g->checkpoint_running || store_checkpoint_running(g->params.store) || g->damage.is_broken || g->dropped) return false;
    return !core_installing(g->core) && !snapshot_installing(g);
}

int group_checkpoint(struct group *g)
{
    if (!may_change_checkpoint(g)) return ERR_BUSY;
    if (g->applied <= g->snapshot_index) return 0;
    if (pieces_open(g)) {
        g->checkpoint_missed = true;
        return ERR_BUSY;
    }
    if (g->applied > core_last_stored(g->core)) return ERR_BUSY; /* only what is durable here may be trimmed */
    g->checkpoint_missed = false;
    g->checkpoint_bytes = store_disk_bytes(g->params.store) + group_unsaved_bytes(g);
    g->checkpoint_running = true;
    g->checkpoint_index = g->applied;
    g->replay_work = replay_work(g);
    g->consumed_bytes = consumed_bytes(g);
    uint64_t conf_index, term = log_entry_term(g->params.log, g->params.id, g->applied);
    struct slice conf = group_configuration(g, &conf_index);
    g->checkpoint = store_checkpoint_begin(g->params.store, g->applied, term, conf_index, conf);
    /* What joins a deep backlog is not read soon. In the system's cache it would take fresh memory, or push out what is read. */
    if (store_live_bytes(g->params.store) > GROUP_DEEP_BYTES) checkpoint_set_cold(g->checkpoint);
    begin(g, take_down, false);
    return 0;
}

bool group_relieve(struct group *g, bool urgent)
{
    if (g->checkpoint_running || g->now_ms < g->checkpoint_again_ms || g->params.rebuilds) return false;
    struct log_group_state state;
    log_group_state(g->params.log, g->params.id, &state);
    group_wake(g);
    g->urgent = urgent;
    bool needed = keep_for_others(g, g->applied + 1, state.first_index) <= state.first_index;
    if (needed && state.first_index < state.last_index) return false;
    if (!needed && g->applied > g->snapshot_index) {
        g->relieving = group_checkpoint(g) == 0;
        return g->relieving;
    }
    /* What the last checkpoint left for brief absences goes at once, because the disk may have no space for another entry. */
    uint64_t from = keep_from(g, g->snapshot_index, false);
    if (from > state.first_index && may_change_checkpoint(g)) {
        trim_log(g, from);
        return true;
    }
    /* The last entry stays until there is another one: an entry that says nothing makes room for the next checkpoint. */
    uint8_t leader = core_leader(g->core);
    if (leader && leader != g->params.node) snapshot_ask_for_barrier(g, leader);
    else checkpoint_barrier(g);
    return false;
}

void group_request_checkpoint(struct group *g)
{
    if (g->checkpoint_running || g->now_ms < g->checkpoint_again_ms || g->params.rebuilds) return;
    uint8_t leader = core_leader(g->core);
    group_wake(g);
    if (g->applied > g->snapshot_index) group_checkpoint(g);
    else if (leader && leader != g->params.node) snapshot_ask_for_barrier(g, leader);
    else checkpoint_barrier(g);
}

void checkpoint_barrier(struct group *g)
{
    if (g->leading && g->commit == core_last_index(g->core)) core_submit(g->core, ENTRY_BARRIER, g->now_ms);
}

static bool much_is_dead(struct group *g)
{
    if (g->now_ms < g->dead_check_at_ms) return false;
    g->dead_check_at_ms = g->now_ms + GROUP_DEAD_CHECK_MS;
    if (runs_have_replaced(g->params.store)) return true;
    bool has_waste = store_find_idle_waste(g->params.store) > GROUP_DEAD_BYTES_MIN / 2;
    if ((has_waste || (g->params.saves_room && *g->params.saves_room)) && store_gives_back(g->params.store))
        return true;
    uint64_t disk = store_disk_bytes(g->params.store);
    uint64_t live = store_live_bytes(g->params.store) + store_damaged_dead_bytes(g->params.store);
    return disk > live + GROUP_DEAD_BYTES_MIN && disk - live > disk / 2;
}

/* A large message fills the group's share by itself, and most are consumed at once: a checkpoint right behind it would write
 * it again for nothing. For the same reason, a stream of consumed messages gets fewer checkpoints: they rarely hold memory, and
 * each checkpoint would copy those that are in flight. */
static bool log_is_long(const struct group *g)
{
    uint64_t bytes = log_group_bytes(g->params.log, g->params.id);
    if (bytes <= g->params.checkpoint_log_bytes) return false;
    if (g->params.saves_room && *g->params.saves_room) return true;
    uint64_t exempt = g->now_ms < g->spared_until_ms ? g->spared_bytes : 0;
    if (log_unsaved_bytes(g->params.log) < g->params.checkpoint_defer_bytes) exempt += consumed_bytes(g) - g->consumed_bytes;
    return bytes > g->params.checkpoint_log_bytes + exempt;
}

bool checkpoint_goes_first(struct group *g, const struct entry *e)
{
    struct entry_piece piece;
    if (!entry_piece_read(e, &piece)) return false;
    if (piece.first && g->spared_bytes) {
        g->spared_bytes = 0;
        if (log_is_long(g)) return true;
    }
    g->spared_bytes = piece.chunk_size;
    g->spared_until_ms = g->now_ms + GROUP_SPARED_MS;
    return false;
}

/* A survey can find dead bytes after the last entry, and a checkpoint then needs a new one. */
static void reclaim(struct group *g)
{
    if (store_gives_back(g->params.store)) group_request_checkpoint(g);
    else group_checkpoint(g);
}

void checkpoint_policy(struct group *g)
{
    if (g->checkpoint_running || g->now_ms < g->checkpoint_again_ms) return;
    bool for_damage = damage_wants_checkpoint(g);
    if (for_damage && g->applied == g->snapshot_index) checkpoint_barrier(g);
    if (for_damage || g->checkpoint_missed || log_is_long(g) ||
        replay_work(g) - g->replay_work > GROUP_REPLAY_WORK_MAX)
        group_checkpoint(g);
    else if (much_is_dead(g)) reclaim(g);
}
