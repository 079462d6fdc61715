/* Keeps the shard's write-ahead log short. Its files are recycled from the oldest on, so the oldest entry of any Raft group keeps
 * all later files. Such a group takes a checkpoint. If that cannot release its entries now, they are moved to the end of the log. */
#include "node/queue/machine/usage.h"
#include "node/runtime/engine/engine_internal.h"
#include "replication/log/move.h"
#include "replication/log/room.h"
#include "router/members.h"

enum {
    SHORT_DISK_CHECK_MS = 100,
    LOG_FILES_SAVING = 2,         /* that a log should have, while space is to be saved */
    EARLY_CHECKPOINT_PART = 32,   /* of checkpoint_log_bytes, while this node's disk is short */
    MOVE_GAIN_MIN = 4,            /* Entries are moved if they keep so many times their size of the log in use. */
    MOVE_SMALL_BYTES = 16 << 10,  /* So much is moved even on a short disk. */
    MOVE_PAUSE_MS = 1000,         /* between larger moves on a short disk */
    MOVE_AGAIN_MS = 60000,        /* after an entry could not be read */
};

static void release_entries(struct engine *e, uint32_t id);
static void move_entries(struct engine *e, uint32_t id);
static bool has_older_entries(const struct engine *e, uint32_t id);

void trimming_turn(struct engine *e)
{
    if (!e->disk.spare_bytes || e->now_ms < e->trim_at_ms) return;
    e->trim_at_ms = e->now_ms + SHORT_DISK_CHECK_MS;
    for (uint32_t id = 0; id < e->params.placement->group_count; id++)
        if (log_needs_space_of(e->log, id)) release_entries(e, id);
}

void trimming_second(struct engine *e)
{
    uint64_t limit = e->params.log_bytes_max;
    uint64_t few = LOG_FILES_SAVING * e->params.log_file_size;
    if (e->is_short_of_space && few < limit) limit = few;
    log_tighten(e->log, e->is_short_of_space);
    for (uint32_t id = 0; id < e->params.placement->group_count; id++) {
        bool is_far_back = log_total_bytes(e->log) > limit && log_group_reach(e->log, id) > limit / 2;
        if (is_far_back || log_needs_space_of(e->log, id)) release_entries(e, id);
    }
    /* Until a checkpoint, even consumed messages count as unsaved, and could keep an alarm on. This comes second, because
     * an ordinary checkpoint keeps the last entries. */
    for (uint32_t id = 1; e->disk.spare_bytes && id < e->params.placement->group_count; id++) {
        if (!engine_group(e, id)) continue;
        const struct queue_machine *m = e->groups[id].queues;
        uint64_t unsaved = log_group_bytes(e->log, id) + (m ? queue_machine_displaced_bytes(m) : 0);
        if (unsaved > e->params.checkpoint_log_bytes / EARLY_CHECKPOINT_PART) group_request_checkpoint(engine_group(e, id));
    }
}

static void release_entries(struct engine *e, uint32_t id)
{
    if (!e->groups[id].group || !group_relieve(e->groups[id].group, e->is_short_of_space)) move_entries(e, id);
}

/* A replica can release its entries only while it is open, and only those that are committed. A short disk cannot wait for a leader,
 * for a slow checkpoint or for a follower. */
static void move_entries(struct engine *e, uint32_t id)
{
    struct err err;
    const struct group *g = engine_group(e, id);
    bool has_leader = g && broker_leader(e->broker, id);
    if (has_leader && !group_awaits_copy(g) && !e->disk.spare_bytes) return;
    if (!topology_level_is_supported(e->topology) || log_waits_for_room(e->log) || e->stall.disk.suspect) return;
    uint64_t bytes = log_copy_bytes(e->log, id);
    if (e->now_ms < e->move_again_ms || bytes > log_group_reach(e->log, id) / MOVE_GAIN_MIN) return;
    if (has_older_entries(e, id)) return;
    /* After a start, no group has a leader yet. Copying all their entries could take the space that elections need. */
    if (e->is_short_of_space && bytes > MOVE_SMALL_BYTES) {
        uint64_t share = e->disk.spare_bytes / e->params.shard_count;
        if (e->disk.spare_bytes && bytes > share / (has_leader ? 1 : MOVE_GAIN_MIN)) return;
        e->move_again_ms = e->now_ms + MOVE_PAUSE_MS;
    }
    if (!log_move_group(e->log, id, &err)) return;
    e->move_again_ms = e->now_ms + MOVE_AGAIN_MS;
    engine_note(e, LOG_ERROR,
                "log move_failed group=%u error=\"%s\" action=\"the write-ahead log grows until this Raft group has a "
                "leader or is recreated; see docs/operate/recovery.md\"",
                id, err.text);
}

/* A move would free nothing while another group keeps an earlier file. */
static bool has_older_entries(const struct engine *e, uint32_t id)
{
    uint64_t earlier_file = log_group_reach(e->log, id) + e->params.log_file_size;
    for (uint32_t other = 0; other < e->params.placement->group_count; other++)
        if (log_group_reach(e->log, other) > earlier_file) return true;
    return false;
}
