/* --full-disks: disks that fill. Publishers write until the product's sums (node/runtime/engine/disk_room.h) make them wait;
 * consumers settle nothing before that, and make room then. Disks are equal, or one is much shorter than the others; and
 * with every third seed another program takes all that is left of one disk, or of all. */
#include <stdio.h>
#include <string.h>

#include "node/queue/port/alarms.h"
#include "node/queue/port/connections.h"
#include "node/runtime/engine/disk_room.h"
#include "node/runtime/engine/engine_internal.h"
#include "replication/group/group.h"
#include "router/members.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/sim.h"

enum {
    SHORT_DISK = 2 << 20,
    LONG_DISK = 64 << 20,
    DISK_PER_SHARD = 1 << 20, /* besides: logs */
    LIMIT_SHARE = 8,          /* of a disk: below it publishers wait */
    TOLD_AFTER_MS = 5,        /* other nodes hear of an alarm */
    OTHERS_ONE_IN = 3000,     /* milliseconds, about, that another program takes a disk's room */
    OTHERS_MS = 2500,
};

void filling_setup(struct world *w)
{
    uint64_t shards = w->options.shards ? w->options.shards : SIM_SHARDS_MAX;
    if (!w->options.full_disks) return;
    for (uint8_t node = 1; node <= w->node_count; node++) {
        bool is_long = w->options.seed % 2 && node != 1 + w->options.seed / 2 % w->node_count;
        w->nodes[node]->disk_bytes = (uint64_t)(is_long ? LONG_DISK : SHORT_DISK) + shards * DISK_PER_SHARD;
        w->nodes[node]->disk_limit = w->nodes[node]->disk_bytes / LIMIT_SHARE;
        w->nodes[node]->checks_overdraft = true;
    }
}

void filling_no_room(struct sim_node *n)
{
    n->look_at_ms = 0;
}

void filling_start(struct sim_node *n)
{
    if (n->disk_ceiling) n->may_be_behind = true;
    n->disk_ceiling = UINT64_MAX;
    n->compactions.reserved_bytes = n->compactions.ended_bytes = 0;
    n->look_at_ms = 0;
    fs_reserved_init(&n->fs, disk_fs(n->disk), fs_reserve_open(disk_fs(n->disk), ""));
}

static struct disk_room measure(struct sim_node *n)
{
    const struct engine_params *params = &n->shards[0].engine->params;
    struct disk_room room = {.limit = n->disk_limit,
                             .compacting_bytes = n->compactions.reserved_bytes,
                             .reserve_bytes = fs_reserve_message_bytes(n->fs.reserve),
                             .log_file_size = params->log_file_size,
                             .checkpoint_log_bytes = params->checkpoint_log_bytes,
                             .shard_count = n->shard_count,
                             .now_ms = n->w->now_ms,
                             .was_low = n->room.low,
                             .was_nearly_full = n->room.nearly_full,
                             .baseline = n->room.baseline};
    for (uint16_t s = 0; s < n->shard_count; s++) {
        struct engine_disk_usage usage = engine_disk_usage(n->shards[s].engine);
        room.unsaved_bytes += usage.unsaved_bytes;
        room.stored_bytes += usage.stored_bytes;
        room.transfer_waits |= engine_transfer_waits_for_space(n->shards[s].engine);
    }
    disk_fs(n->disk)->free_bytes(disk_fs(n->disk), "/", &room.free_bytes, NULL);
    return room;
}

struct disk_offer filling_offer(void *shard)
{
    struct sim_node *n = ((struct sim_shard *)shard)->node;
    struct disk_room room = n->disk_bytes && !n->ghost ? measure(n) : (struct disk_room){0};
    if (disk_room_judge(&room).near) n->look_at_ms = 0;
    return disk_room_offer(&room, &n->disk_ceiling);
}

uint64_t filling_catch_up_space(void *shard, bool is_needed)
{
    struct sim_node *n = ((struct sim_shard *)shard)->node;
    struct disk_room room = n->disk_bytes && !n->ghost ? measure(n) : (struct disk_room){0};
    return disk_room_catch_up_space(&room, is_needed);
}

void filling_note(struct sim_node *n, const char *line)
{
    if (n->may_be_behind && (strstr(line, "catch_up_overdraws") || strstr(line, "transfer_begins"))) n->catches_up = true;
}

bool filling_disk_figures(void *node, struct disk_figures *disk)
{
    struct sim_node *n = node;
    if (!n->disk_bytes || n->ghost) return false;
    struct disk_room room = measure(n);
    *disk = (struct disk_figures){room.stored_bytes, room.free_bytes, room.limit};
    return true;
}

/* Returns whether a majority of the group's voters have a current replica with messages. */
static bool has_current_majority(const struct world *w, uint32_t group)
{
    struct group_status status;
    uint32_t voters = 0, current = 0;
    if (!world_leader_of(w, group, &status)) return false;
    for (uint32_t i = 0; i < status.member_count; i++) {
        if (status.members[i].role != GROUP_VOTER) continue;
        uint8_t node = world_node_of_member(w, status.members[i].node);
        const struct group *replica = node ? node_group(w->nodes[node], group) : NULL;
        voters++;
        current += replica && !status.witness[i] && !group_awaits_copy(replica);
    }
    return current > voters / 2;
}

static bool rebuilds_for_majority(const struct sim_node *n)
{
    for (uint32_t group = 1; group < n->w->placement.group_count; group++) {
        const struct engine *e = n->shards[group % n->shard_count].engine;
        if (e->rebuilds[group].stage != REBUILD_NONE && !has_current_majority(n->w, group)) return true;
    }
    return false;
}

/* No disk falls below an eighth of its limit (docs/reference/damage.md), unless the simulator has filled it. Even half of the limit
 * stays free, except after a loan and while a node catches up. The copy of a damaged replica is a loan, if no queue of its Raft
 * group can be drained before that copy is complete. */
static void check_overdraft(struct sim_node *n, const struct disk_room *room)
{
    const char *name;
    n->has_disk_loan |= rebuilds_for_majority(n);
    uint64_t bound = room->limit / (n->has_disk_loan ? 8 : 2);
    exception_if("disk-loan", room->free_bytes >= bound && room->free_bytes < room->limit / 2);
    bool is_excused = !n->checks_overdraft || (n->catches_up && room->free_bytes >= room->limit / 8);
    if (room->free_bytes >= bound || exception_if("overdraft", is_excused)) return;
    for (size_t i = 0; (name = disk_name(n->disk, "/", i)); i++)
        world_say(n->w, "%s has %llu bytes", name, (unsigned long long)disk_file_size(n->disk, name));
    world_fail(n->w, "node %u has taken its disk to %llu free bytes, with a limit of %llu", n->id,
               (unsigned long long)room->free_bytes, (unsigned long long)room->limit);
}

static bool awaits_snapshot(const struct sim_node *n)
{
    for (uint32_t group = 1; group < n->w->placement.group_count; group++)
        if (node_group(n, group) && group_awaits_copy(node_group(n, group))) return true;
    return false;
}

/* A cluster counts as healthy while a node that has returned is still fetching what it has missed. */
void filling_resume_check(struct world *w)
{
    for (uint8_t node = 1; node <= w->node_count; node++) {
        struct sim_node *n = w->nodes[node];
        n->checks_overdraft = !n->removed && (n->checks_overdraft || !awaits_snapshot(n));
        n->catches_up &= awaits_snapshot(n);
        n->may_be_behind &= !n->checks_overdraft || n->catches_up;
        n->has_disk_loan = false;
    }
}

/* A node never deletes the replicas that a forced recovery has replaced. Its operator does, to end an alarm. */
static void delete_retired_replicas(struct sim_node *n)
{
    struct fs *fs = disk_fs(n->disk);
    const char *name;
    for (size_t i = 0; (name = disk_name(n->disk, "/retired/", i));) {
        char path[256];
        snprintf(path, sizeof path, "%s", name);
        if (!disk_file_size(n->disk, path) || fs->unlink(fs, path, NULL)) {
            i++;
            continue;
        }
        exception_if("retired-replica-deleted", true);
        *strrchr(path, '/') = 0;
        fs->sync_dir(fs, path, NULL); /* No real disk reuses the space of a file that a power cut can bring back. */
    }
}

static void look(struct sim_node *n)
{
    struct world *w = n->w;
    n->compactions.reserved_bytes -= atomic_exchange(&n->compactions.ended_bytes, 0);
    struct disk_room room = measure(n);
    n->room = disk_room_judge(&room);
    n->look_at_ms = w->now_ms + n->room.look_ms;
    check_overdraft(n, &room);
    if (n->room.low && !n->ghost) delete_retired_replicas(n);
    uint64_t held = fs_reserve_bytes(n->fs.reserve), bytes = disk_room_reserve(&room, held);
    if (bytes != held) fs_reserve_resize(n->fs.reserve, bytes);
    if (n->room.low != room.was_low) {
        world_say(w, "the disk of node %u is %s: %llu bytes free, %llu unsaved", n->id,
                  n->room.low ? "low" : "fine again", (unsigned long long)room.free_bytes,
                  (unsigned long long)room.unsaved_bytes);
        n->low_told_ms = w->now_ms + TOLD_AFTER_MS;
        w->alarms += n->room.low;
    }
}

static uint8_t report_of(const struct sim_node *n)
{
    return (n->room.low ? ALARM_DISK : 0) | (n->has_memory_alarm ? ALARM_MEMORY : 0) | (n->room.nearly_full ? ALARM_NEARLY_FULL : 0) |
           (n->room.is_backlog ? ALARM_BACKLOG : 0) | (engine_disk_hangs_any(n->shards[0].engine) ? ALARM_STALLED : 0);
}

/* This stands for the alarm frames of node/runtime/shard/alarm.c. */
static void hear_alarms(struct sim_shard *s)
{
    const struct world *w = s->node->w;
    struct broker *b = engine_broker(s->engine);
    uint8_t reports[ALARM_NODES] = {0};
    for (uint8_t id = 1; id <= w->node_count; id++) {
        const struct sim_node *n = w->nodes[id];
        if (!n->running || n->removed || (n != s->node && !b->io->connected(b->io->self, n->member))) continue;
        reports[n->member] = n == s->node || w->now_ms >= n->low_told_ms ? report_of(n) : b->alarms.reports[n->member];
    }
    for (unsigned member = 1; member < ALARM_NODES; member++)
        if (reports[member] != b->alarms.reports[member]) alarms_report(b, member, reports[member], w->now_ms);
    alarms_update(b);
}

/* At the beginning of a shard's turn. */
void filling_turn(struct sim_shard *s)
{
    struct sim_node *n = s->node;
    uint64_t bound = 0;
    if (!n->disk_bytes || n->ghost) return;
    if (fs_reserve_take_use(n->fs.reserve)) n->look_at_ms = 0;
    if (s->id == 0 && n->w->now_ms >= n->look_at_ms) look(n);
    hear_alarms(s);
    const struct alarm_state *alarms = &engine_broker(s->engine)->alarms;
    for (uint8_t node = 1; node <= n->w->node_count; node++) {
        const struct sim_node *other = n->w->nodes[node];
        if ((alarms->spared & alarms->low_disks) >> other->member & 1) continue;
        if (other->running && (!bound || other->room.unanswered_bytes < bound)) bound = other->room.unanswered_bytes;
    }
    engine_save_room(s->engine, n->room.near);
    engine_set_disk_free_limit(s->engine, n->disk_limit);
    engine_set_disk_spare(s->engine, n->room.spare_bytes, n->room.loan_bytes, &n->compactions);
    n->has_disk_loan |= s->engine->disk.has_taken_loan;
    s->engine->disk.has_taken_loan = false;
    broker_bound_unanswered(engine_broker(s->engine), bound);
}

bool filling_has_alarm(const struct world *w)
{
    for (uint8_t node = 1; node <= w->node_count; node++) {
        const struct sim_node *n = w->nodes[node];
        if (n->running && n->room.low && w->now_ms >= n->low_told_ms) return true;
    }
    return false;
}

bool filling_is_drained(const struct world *w)
{
    for (uint32_t g = 1; w->options.full_disks && g < SIM_GROUPS; g++) {
        struct group_status status;
        struct queue_stat stat;
        uint64_t cursor = 0;
        uint8_t leader = world_leader_of(w, g, &status);
        if (!leader && node_alive(w->nodes[1]) && topology_group_is_there(node_topology(w->nodes[1]), g)) return false;
        while (leader && queue_machine_next(node_queues(w->nodes[leader], g), &cursor, &stat))
            if ((stat.ready && !stat.log_messages) || stat.unacked) return false; /* A stream keeps its messages. */
    }
    return true;
}

/* Another program. */
void filling_fates(struct world *w)
{
    if (!w->options.full_disks || w->options.seed % 3) return;
    if (random_below(&w->random, OTHERS_ONE_IN) && w->now_ms != w->others_stay_from_ms) return;
    uint8_t chosen = (uint8_t)random_below(&w->random, w->node_count + 1u); /* 0: all */
    for (uint8_t node = 1; node <= w->node_count; node++)
        if (!chosen || node == chosen) world_fill_disk(w, node, 0, random_below(&w->random, OTHERS_MS));
}
