/* Alarms: a node reports that it is short of disk or memory before it comes to losing anything, and node/queue/port/alarms.h
 * decides who is blocked. Shard 0 looks once a second, and more often the less room there is; it tells
 * its siblings and the other nodes' shard 0. The sums are node/runtime/engine/disk_room.h's. */
#include <stdio.h>
#include <unistd.h>

#include "base/memory_budget.h"
#include "base/moments.h"
#include "node/queue/port/alarms.h"
#include "node/queue/port/commit_pace.h"
#include "node/runtime/engine/disk_room.h"
#include "node/runtime/shard/audit.h"
#include "node/runtime/shard/shard_internal.h"
#include "node/runtime/shard/spill_files.h"
#include "node/sites/standby/standby.h"
#include "replication/sys/fs.h"

enum {
    UNANSWERED_BYTES_MIN = 16 << 20,
    CLEAR_BYTES = 32 << 20, /* so much memory below its limit must be free again: no flicker */
};

static void publish_usage(struct shard *s)
{
    struct engine_disk_usage usage = engine_disk_usage(s->engine);
    atomic_store_explicit(&s->unsaved_bytes, usage.unsaved_bytes, memory_order_relaxed);
    atomic_store_explicit(&s->stored_bytes, usage.stored_bytes, memory_order_relaxed);
    atomic_store_explicit(&s->largest_message, usage.largest_message, memory_order_relaxed);
    s->usage_ms = shard_now_ms(s);
}

/* Returns false if the file system does not report its free space. */
static bool measure_disk(struct shard *s, struct disk_room *room)
{
    *room = (struct disk_room){.limit = node_limit_any(s->node, NODE_LIMIT_DISK),
                               .compacting_bytes = node_shard(s->node, 0)->compactions.reserved_bytes,
                               .reserve_bytes = fs_reserve_message_bytes(node_disk_reserve(s->node)),
                               .log_file_size = s->settings->log_file_size,
                               .checkpoint_log_bytes = s->settings->checkpoint_log_bytes,
                               .shard_count = s->settings->shard_count};
    publish_usage(s);
    for (uint16_t i = 0; i < room->shard_count; i++) {
        struct shard *each = node_shard(s->node, i);
        room->unsaved_bytes += atomic_load_explicit(&each->unsaved_bytes, memory_order_relaxed);
        room->stored_bytes += atomic_load_explicit(&each->stored_bytes, memory_order_relaxed);
        uint64_t largest = atomic_load_explicit(&each->largest_message, memory_order_relaxed);
        if (largest > room->largest_message) room->largest_message = largest;
        room->transfer_waits |= atomic_load_explicit(&each->transfer_waits, memory_order_relaxed);
    }
    return !fs_posix()->free_bytes(fs_posix(), s->settings->data_dir, &room->free_bytes, NULL);
}

struct disk_offer alarm_disk_offer(void *shard)
{
    struct shard *s = shard;
    struct disk_room room;
    if (!measure_disk(s, &room) || s->settings->witness || !node_limit_any(s->node, NODE_LIMIT_DISK_WATCHED))
        room.limit = 0;
    if (disk_room_judge(&room).near) s->alarm_at_ms = 0;
    return disk_room_offer(&room, &s->disk_ceiling);
}

uint64_t alarm_catch_up_space(void *shard, bool is_needed)
{
    struct shard *s = shard;
    struct disk_room room;
    if (!measure_disk(s, &room) || !node_limit_any(s->node, NODE_LIMIT_DISK_WATCHED)) room.limit = 0;
    return disk_room_catch_up_space(&room, is_needed);
}

bool alarm_disk_figures(void *shard, struct disk_figures *disk)
{
    struct shard *s = shard;
    struct disk_room room;
    bool is_measured = measure_disk(s, &room), is_watched = node_limit_any(s->node, NODE_LIMIT_DISK_WATCHED);
    *disk = (struct disk_figures){room.stored_bytes, room.free_bytes, is_watched ? room.limit : 0};
    return is_measured;
}

/* What clients of this node may have under way goes to every disk: the shortest one counts, unless its node has
 * stepped aside. */
static void bound_unanswered(struct shard *s, uint64_t bytes)
{
    s->disk_bounds[s->settings->node & 63] = disk_room_exponent(bytes);
    uint64_t spared = shard_broker(s)->alarms.spared & shard_broker(s)->alarms.low_disks;
    if (spared >> (s->settings->node & 63) & 1) bytes = 0;
    for (unsigned node = 0; node < 64; node++) {
        if (spared >> node & 1) continue;
        uint64_t theirs = node != (s->settings->node & 63) && s->disk_bounds[node] ? UINT64_C(1) << s->disk_bounds[node] : 0;
        if (theirs && (!bytes || theirs < bytes)) bytes = theirs;
    }
    uint64_t memory = memory_budget_bytes(s->settings->memory_limit, MEMORY_PUBLISHES, 1);
    if (memory < UNANSWERED_BYTES_MIN) memory = UNANSWERED_BYTES_MIN;
    node_set_limit(s->node, NODE_LIMIT_UNANSWERED, bytes && bytes < memory ? bytes : memory);
}

/* Returns bits of enum alarm. Also says when to look again, whether logs have to be short, and how much clients may have under way. */
static uint8_t disk_report(struct shard *s, uint8_t before)
{
    struct disk_room room;
    s->alarm_at_ms = shard_now_ms(s) + DISK_ROOM_LOOK_MS;
    if (!measure_disk(s, &room)) return 0;
    room.was_low = before & ALARM_DISK;
    room.was_nearly_full = before & ALARM_NEARLY_FULL;
    room.baseline = s->disk_baseline;
    room.now_ms = shard_now_ms(s);
    room_look(s, &room);
    if (!node_limit_any(s->node, NODE_LIMIT_DISK_WATCHED)) room.limit = 0;
    struct disk_room_answer answer = disk_room_judge(&room);
    s->disk_baseline = answer.baseline;
    spill_files_note_disk(s, &room);
    bound_unanswered(s, s->settings->witness ? 0 : answer.unanswered_bytes);
    node_set_limit(s->node, NODE_LIMIT_DISK_NEAR, answer.near);
    atomic_store_explicit(&s->spare_bytes, answer.spare_bytes, memory_order_relaxed);
    atomic_store_explicit(&s->loan_bytes, answer.loan_bytes, memory_order_relaxed);
    s->alarm_at_ms = moment_after(shard_now_ms(s), answer.look_ms);
    return (answer.low ? ALARM_DISK : 0) | (answer.nearly_full ? ALARM_NEARLY_FULL : 0) | (answer.is_backlog ? ALARM_BACKLOG : 0);
}

uint64_t process_resident_bytes(void)
{
    unsigned long long size = 0, resident = 0;
    FILE *f = fopen("/proc/self/statm", "re");
    if (!f) return 0;
    if (fscanf(f, "%llu %llu", &size, &resident) != 2) resident = 0;
    fclose(f);
    return resident * (uint64_t)sysconf(_SC_PAGESIZE);
}

uint64_t alarm_memory_excess(const struct shard *s, bool was_low)
{
    uint64_t limit = node_limit_any(s->node, NODE_LIMIT_MEMORY);
    uint64_t clear = limit > CLEAR_BYTES ? limit - CLEAR_BYTES : 0;
    uint64_t used = limit ? process_resident_bytes() : 0, allowed = was_low ? clear : limit;
    return used > allowed ? used - allowed : 0;
}

const char *alarm_reason(const struct shard *s)
{
    return s->alarm_reason;
}

static void log_verdict(struct shard *s)
{
    const struct broker *b = shard_broker(s);
    bool is_aside = alarms_node_is_aside(b, s->settings->node), has_blocked_groups = b->alarms.blocked_groups > 0;
    if (is_aside && !s->is_aside)
        logger_printf(s->settings->logger, LOG_WARN, s->id,
                      "alarm stepped_aside action=\"the Raft groups continue without this node, but may not survive another "
                      "failure; free disk space or memory\"");
    if (has_blocked_groups && !s->has_blocked_groups)
        logger_printf(s->settings->logger, LOG_WARN, s->id,
                      "alarm publishers_blocked groups=%u action=\"these Raft groups have no healthy majority; free disk space "
                      "or memory, or drain queues\"",
                      b->alarms.blocked_groups);
    s->is_aside = is_aside;
    s->has_blocked_groups = has_blocked_groups;
}

/* On every shard. */
static void apply_alarms(struct shard *s)
{
    alarms_update(shard_broker(s));
    const char *reason = alarms_block_all(shard_broker(s));
    bool same = reason == s->alarm_reason;
    s->alarm_reason = reason;
    if (!same) connections_block(s);
    if (s->id == 0 && !node_stopping_any(s->node)) log_verdict(s);
}

void alarm_set(struct shard *s, uint8_t node, uint8_t bits)
{
    if (shard_broker(s)->alarms.reports[node & 63] == bits) return;
    alarms_report(shard_broker(s), node & 63, bits, shard_now_ms(s));
    apply_alarms(s);
    if (s->id != 0) return;
    for (uint16_t to = 1; to < s->settings->shard_count; to++) {
        struct mail *m = mail_create(MAIL_SHARD_ALARM);
        m->alarm.node = node;
        m->alarm.bits = bits;
        engine_post(s->engine, to, m);
    }
}

static void tell(struct shard *s, uint8_t node)
{
    uint8_t own = s->settings->node & 63, bits = shard_broker(s)->alarms.reports[own];
    uint8_t bytes[] = {bits & ALARM_ANY, s->disk_bounds[own], bits & ~ALARM_ANY};
    if (s->links && link_up(s->links, node))
        link_send(s->links, node, LINK_FRAME_ALARM, slice_of(bytes, sizeof bytes), NULL, 0);
}

static void tell_all(struct shard *s)
{
    for (uint8_t node = 1; node < 64; node++)
        if (node != (s->settings->node & 63)) tell(s, node);
}

void alarm_heard(struct shard *s, uint8_t node, struct slice told)
{
    alarm_set(s, node, (told.data[0] & ALARM_ANY) | (told.size > 2 ? told.data[2] & ~ALARM_ANY : 0));
    if (told.size > 1) s->disk_bounds[node & 63] = told.data[1] & 63;
}

void alarm_node_up(struct shard *s, uint8_t node)
{
    if (s->id == 0) tell(s, node);
}

void alarm_node_down(struct shard *s, uint8_t node)
{
    if (s->id != 0) return;
    alarm_set(s, node, shard_broker(s)->alarms.reports[node & 63] & ALARM_STOPPING);
    s->disk_bounds[node & 63] = 0;
}

uint8_t shard_alarms(const struct shard *s, uint8_t node)
{
    return engine_broker(s->engine)->alarms.reports[node & 63] & ALARM_ANY;
}

/* Else publishers would go on for up to a second, and take the room that was put by for consumers. */
void alarm_hurry_any(struct shard *first)
{
    atomic_store(&first->alarm_hurried, true);
    wake_any(&first->wake);
}

static const char *action_for(const struct shard *s, uint8_t bits)
{
    if (!bits) return "none";
    return s->settings->witness ? "publishers are not blocked, but this witness may fail; free disk space or memory"
                                : "free disk space or memory, or drain queues";
}

void alarm_look(struct shard *s)
{
    if (s->id && s->usage_ms != shard_now_ms(s)) publish_usage(s); /* Shard 0 does that when it measures. */
    struct shard *first = node_shard(s->node, 0);
    engine_set_disk_spare(s->engine, atomic_load_explicit(&first->spare_bytes, memory_order_relaxed),
                          atomic_load_explicit(&first->loan_bytes, memory_order_relaxed), &first->compactions);
    atomic_store_explicit(&s->transfer_waits, engine_transfer_waits_for_space(s->engine), memory_order_relaxed);
    const struct alarm_state *alarms = &shard_broker(s)->alarms;
    apply_alarms(s);
    engine_save_room(s->engine, node_limit_any(s->node, NODE_LIMIT_DISK_NEAR));
    bool is_watched = node_limit_any(s->node, NODE_LIMIT_DISK_WATCHED);
    engine_set_disk_free_limit(s->engine, is_watched ? node_limit_any(s->node, NODE_LIMIT_DISK) : 0);
    broker_bound_unanswered(engine_broker(s->engine), node_limit_any(s->node, NODE_LIMIT_UNANSWERED));
    engine_set_memory_watermark(s->engine, node_limit_any(s->node, NODE_LIMIT_MEMORY));
    commit_pace_note_alarm(engine_broker(s->engine), (alarms->blocking_alarms | shard_alarms(s, s->settings->node)) & ALARM_MEMORY);
    standby_note_disk_alarm(engine_standby(s->engine), alarms->low_disks & alarms->blocking);
    leaders_note_clients(engine_broker(s->engine), !node_suspended_any(s->node), !alarms->blocking, shard_now_ms(s));
    if (fs_reserve_take_use(node_disk_reserve(s->node))) alarm_hurry_any(node_shard(s->node, 0));
    if (s->id != 0) return;
    uint8_t own = s->settings->node & 63, before = alarms->reports[own], stopping = node_stopping_any(s->node) ? ALARM_STOPPING : 0;
    if (stopping & ~before) s->alarm_at_ms = 0;
    if (shard_now_ms(s) < s->alarm_at_ms && !atomic_load_explicit(&s->alarm_hurried, memory_order_relaxed)) return;
    atomic_store(&s->alarm_hurried, false);
    uint64_t compacted_bytes = atomic_exchange(&s->compactions.ended_bytes, 0);
    uint8_t now = (uint8_t)(disk_report(s, before) | (alarm_memory_excess(s, before & ALARM_MEMORY) ? ALARM_MEMORY : 0) |
                            (node_disk_hangs_any(s->node) ? ALARM_STALLED : 0) | stopping);
    s->compactions.reserved_bytes -= compacted_bytes;
    bool moved = s->disk_bounds[own] != s->disk_bound_told;
    s->disk_bound_told = s->disk_bounds[own];
    if ((now ^ before) & ALARM_ANY) {
        uint8_t bits = now & ALARM_ANY;
        logger_printf(s->settings->logger, bits ? LOG_WARN : LOG_INFO, s->id, "alarm %s disk=%s memory=%s action=\"%s\"",
                      bits ? "set" : "cleared", now & ALARM_DISK ? "low" : "fine", now & ALARM_MEMORY ? "low" : "fine",
                      action_for(s, bits));
    }
    alarm_set(s, own, now);
    shard_report_alarms(s, before, now);
    if (moved || now != before) tell_all(s);
}
