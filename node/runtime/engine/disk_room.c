#include "node/runtime/engine/disk_room.h"

#include "base/u64.h"
#include "replication/cluster/plan.h"
#include "replication/store/transfer.h"

enum {
    CLEAR_BYTES = 32 << 20,      /* so much beyond the limit must be free again, or half of the limit: no flicker */
    CLEAR_MS = 10000,            /* or anything beyond the limit, for so long */
    DISK_BYTES_PER_MS = 1 << 20, /* no disk fills faster */
    NEAR_BYTES_MAX = 1 << 30,    /* with so much beyond the limit no disk is near it */
    UNANSWERED_SHARE = 16,       /* of the room, one part in so many: seven nodes that write it twice leave some */
    RESERVE_SHARE = 8            /* of what is free, at most one part in so many */
};

enum {
    EMPTY_BYTES = 1 << 20,          /* A node with less data counts as empty. */
    EMPTY_RESERVE_BYTES = 12 << 20, /* It holds the log's records for consuming that much data, one message at a time. */
};

enum {
    SLACK_PART = 8, /* of the floor, which stays free above it for acks and compactions */
    SLACK_MIN = 64 << 10, /* Manifests and whole blocks do not shrink with the limit. */
    SLACK_MAX = 8 << 20,
    GRANTABLE_PERCENT = 64, /* of the space for loans; a little less than two thirds */
    KEPT_PART = 8,          /* of the limit */
    DRAINING_PART = 4,      /* of the space for loans, which is kept for those that add no data */
};

/* A forwarded message is written twice before its source is released. A quarter of the limit is there for that anyway. */
static uint64_t forwarding_headroom(const struct disk_room *r)
{
    return u64_minus(2 * r->largest_message, r->limit / 4);
}

static uint64_t beyond_limit(const struct disk_room *r)
{
    return u64_minus(u64_minus(r->free_bytes, r->unsaved_bytes + forwarding_headroom(r)), r->limit);
}

static uint64_t last_bound(const struct disk_room *r)
{
    return u64_min(r->limit / KEPT_PART, DISK_ROOM_KEPT_MAX);
}

static uint64_t above_last_bound(const struct disk_room *r)
{
    return u64_minus(r->free_bytes, r->unsaved_bytes + last_bound(r));
}

static uint64_t compaction_loan(const struct disk_room *r)
{
    return above_last_bound(r) / 4 * 3;
}

/* Returns the free bytes that only loans may take. */
static uint64_t disk_room_floor(uint64_t limit)
{
    return limit - 2 * u64_min(limit / 4, DISK_ROOM_OVERDRAFT_MAX);
}

static uint64_t slack_above(uint64_t floor)
{
    return floor / SLACK_PART < SLACK_MIN ? u64_min(SLACK_MIN, floor / 2) : u64_min(floor / SLACK_PART, SLACK_MAX);
}

static uint64_t overdraft(const struct disk_room *r)
{
    return (r->limit - disk_room_floor(r->limit)) / 2;
}

/* Each log may take its next file at any moment. */
static uint64_t unanswered_for(const struct disk_room *r)
{
    uint64_t room = u64_minus(u64_minus(r->free_bytes, r->unsaved_bytes), r->shard_count * r->log_file_size);
    uint64_t share = u64_min(room, beyond_limit(r) + overdraft(r)) / UNANSWERED_SHARE;
    return share < DISK_ROOM_UNANSWERED_MIN ? DISK_ROOM_UNANSWERED_MIN : share;
}

/* Compactions get what messages have left of the bound, unless another program has taken the disk beyond it. */
static uint64_t compaction_bytes(const struct disk_room *r)
{
    uint64_t left = u64_minus(r->free_bytes, r->unsaved_bytes), bytes = u64_min(beyond_limit(r) + overdraft(r), left);
    if (r->free_bytes < last_bound(r)) return bytes;
    if (r->free_bytes < disk_room_floor(r->limit)) return u64_min(bytes, compaction_loan(r));
    uint64_t above_floor = u64_minus(left, disk_room_floor(r->limit));
    return u64_min(bytes, above_floor - u64_min(above_floor / 2, overdraft(r) / 4));
}

static bool is_nearly_full(const struct disk_room *r)
{
    uint64_t beyond = beyond_limit(r), capacity = r->stored_bytes + r->unsaved_bytes + beyond;
    if (r->was_nearly_full) beyond = u64_minus(beyond, u64_min(r->limit / 2, CLEAR_BYTES));
    return beyond < u64_min(r->limit, NEAR_BYTES_MAX) || beyond < capacity / 100 * (100 - PLAN_FULL_PERCENT);
}

/* Returns whether the node's own data has taken most of the space that has gone since the baseline. */
static bool is_backlog(const struct disk_room *r)
{
    uint64_t deficit = u64_minus(r->limit + r->unsaved_bytes, r->free_bytes);
    uint64_t gone = u64_minus(r->baseline.beyond_bytes, beyond_limit(r)) + deficit;
    return r->baseline.beyond_bytes && u64_minus(r->stored_bytes + r->unsaved_bytes, r->baseline.usage_bytes) > gone / 2;
}

struct disk_room_answer disk_room_judge(const struct disk_room *r)
{
    uint64_t beyond = beyond_limit(r), look_ms = beyond / DISK_BYTES_PER_MS;
    struct disk_room_answer a = {.look_ms = DISK_ROOM_LOOK_MS, .near = r->transfer_waits};
    if (!r->limit) return a;
    /* The margin only prevents flicker, so it must not last: some data, such as half messages, leaves only after a publish. */
    bool is_recent = r->was_low && r->now_ms - r->baseline.short_ms < CLEAR_MS;
    a.low = !beyond || (is_recent && beyond <= u64_min(r->limit / 2, CLEAR_BYTES));
    a.nearly_full = is_nearly_full(r);
    a.is_backlog = a.low && is_backlog(r);
    a.baseline = r->baseline;
    if (!a.nearly_full || !r->baseline.is_known) a.baseline = (struct disk_baseline){r->stored_bytes + r->unsaved_bytes, beyond, true};
    if (!beyond) a.baseline.short_ms = r->now_ms;
    /* The next large message may need the space of one that has left, which only a checkpoint releases. */
    a.near |= a.low || beyond < u64_min(r->limit, NEAR_BYTES_MAX) + forwarding_headroom(r);
    if (a.near) a.spare_bytes = 1 + compaction_bytes(r);
    if (a.low) a.loan_bytes = compaction_loan(r);
    a.unanswered_bytes = unanswered_for(r);
    if (look_ms < DISK_ROOM_LOOK_MS && !a.low)
        a.look_ms = look_ms < DISK_ROOM_LOOK_MS_MIN ? DISK_ROOM_LOOK_MS_MIN : (unsigned)look_ms;
    return a;
}

/* Messages in flight and dead letters continue below the limit, also if another program or a raised limit has put the disk
 * there, until the node itself has added the overdraft. They leave half of a smaller space to the loans. */
static uint64_t grantable_below_limit(const struct disk_room *r, uint64_t added, uint64_t lendable)
{
    uint64_t bytes = u64_min(u64_minus(overdraft(r), added), u64_minus(lendable, added) / 2);
    if (lendable >= 2 * r->largest_message) bytes = u64_min(bytes, (lendable - 2 * r->largest_message) / 2);
    if (r->free_bytes < disk_room_floor(r->limit)) return bytes;
    /* The usage is too high while a checkpoint runs, and so is a ceiling from that time. The free space is exact. */
    return u64_min(bytes, u64_minus(u64_minus(r->free_bytes, r->unsaved_bytes), r->limit - overdraft(r) * 3 / 2));
}

struct disk_offer disk_room_offer(const struct disk_room *r, uint64_t *ceiling)
{
    const uint64_t endless = UINT64_MAX >> 8;
    if (!r->limit) return (struct disk_offer){endless, endless, endless, endless};
    uint64_t beyond = beyond_limit(r), usage = r->stored_bytes + r->unsaved_bytes, floor = disk_room_floor(r->limit);
    *ceiling = beyond ? usage + beyond : u64_min(*ceiling, usage);
    uint64_t added = u64_minus(usage, *ceiling), left = u64_minus(r->free_bytes, r->unsaved_bytes);
    uint64_t lendable = u64_min(above_last_bound(r), beyond + u64_minus(DISK_ROOM_LOANS_MAX, added));
    struct disk_offer offer = {.grantable = beyond ? beyond + overdraft(r) : grantable_below_limit(r, added, lendable),
                               .overdraft = u64_minus(left, forwarding_headroom(r) + floor + slack_above(floor)),
                               .spare = u64_minus(lendable, (lendable + added) / DRAINING_PART),
                               .lendable = lendable};
    if (r->free_bytes < floor) offer.overdraft = u64_minus(lendable, forwarding_headroom(r) + (lendable + added) / 2);
    /* Half of what a large message is granted stays on the disk, and its forwarding needs the whole amount again. */
    offer.grantable = u64_min(offer.grantable, lendable / 100 * GRANTABLE_PERCENT);
    uint64_t busy = r->compacting_bytes;
    return (struct disk_offer){u64_minus(offer.grantable, busy), u64_minus(offer.overdraft, busy), u64_minus(offer.spare, busy),
                               u64_minus(offer.lendable, busy)};
}

/* Usually it ends where the grants do. The rest of the bound is for the messages that were granted before. If another program has
 * taken the whole disk, the reserve must hold the entries that were in flight, or a new leader could commit nothing. */
uint64_t disk_room_catch_up_space(const struct disk_room *r, bool is_needed)
{
    uint64_t promised = r->unsaved_bytes + r->compacting_bytes;
    if (!r->limit) return UINT64_MAX;
    if (!is_needed) return u64_minus(r->free_bytes, promised + r->limit - overdraft(r));
    if (r->free_bytes < last_bound(r) / 2) return u64_minus(r->free_bytes + r->reserve_bytes, promised);
    return u64_minus(r->free_bytes, promised + transfer_kept_bytes(r->limit));
}

/* A node that is short of space, or whose replica waits for it, keeps only a quarter. */
uint64_t disk_room_reserve(const struct disk_room *r, uint64_t held)
{
    uint64_t bytes = (r->checkpoint_log_bytes + r->log_file_size) * DISK_ROOM_RESERVE_CHECKPOINTS * r->shard_count;
    /* With many queues, a checkpoint writes far more than its part of the log. */
    if (bytes < r->unsaved_bytes * DISK_ROOM_RESERVE_CHECKPOINTS) bytes = r->unsaved_bytes * DISK_ROOM_RESERVE_CHECKPOINTS;
    if (r->limit) bytes = u64_min(bytes, r->limit / 3 * 2);
    uint64_t smallest = bytes / 4;
    if (r->stored_bytes + r->unsaved_bytes < EMPTY_BYTES) bytes = u64_min(bytes, EMPTY_RESERVE_BYTES);
    if (r->transfer_waits) return u64_min(held, smallest);
    /* A node that starts nearly full, and without a reserve, must not spend its last bytes on segments. */
    if (!held && r->limit && r->free_bytes < smallest) return r->free_bytes / 8 * 7;
    bytes = u64_min(bytes, (r->free_bytes + held) / RESERVE_SHARE);
    if (beyond_limit(r) < 2 * u64_minus(bytes, held)) bytes = held ? 0 : u64_min(bytes, smallest);
    return bytes >= held + DISK_ROOM_RESERVE_MIN ? bytes : held;
}

uint8_t disk_room_exponent(uint64_t bytes)
{
    uint8_t exponent = 0;
    while (bytes >>= 1) exponent++;
    return exponent;
}
