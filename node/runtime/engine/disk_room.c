#include "node/runtime/engine/disk_room.h"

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
    SLACK_PART = 8, /* of the floor, which stays free above it for acks and compactions */
    SLACK_MIN = 64 << 10, /* Manifests and whole blocks do not shrink with the limit. */
    SLACK_MAX = 8 << 20,
    GRANTABLE_PERCENT = 64, /* of the space for loans; a little less than two thirds */
    KEPT_PART = 8,          /* of the limit */
    DRAINING_PART = 4,      /* of the space for loans, which is kept for those that add no data */
};

static uint64_t less(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* A forwarded message is written twice before its source is released. A quarter of the limit is there for that anyway. */
static uint64_t forwarding_headroom(const struct disk_room *r)
{
    return less(2 * r->largest_message, r->limit / 4);
}

static uint64_t beyond_limit(const struct disk_room *r)
{
    return less(less(r->free_bytes, r->unsaved_bytes + forwarding_headroom(r)), r->limit);
}

static uint64_t last_bound(const struct disk_room *r)
{
    return least(r->limit / KEPT_PART, DISK_ROOM_KEPT_MAX);
}

static uint64_t above_last_bound(const struct disk_room *r)
{
    return less(r->free_bytes, r->unsaved_bytes + last_bound(r));
}

static uint64_t compaction_loan(const struct disk_room *r)
{
    return above_last_bound(r) / 4 * 3;
}

/* Returns the free bytes that only loans may take. */
static uint64_t disk_room_floor(uint64_t limit)
{
    return limit - 2 * least(limit / 4, DISK_ROOM_OVERDRAFT_MAX);
}

static uint64_t slack_above(uint64_t floor)
{
    return floor / SLACK_PART < SLACK_MIN ? least(SLACK_MIN, floor / 2) : least(floor / SLACK_PART, SLACK_MAX);
}

static uint64_t overdraft(const struct disk_room *r)
{
    return (r->limit - disk_room_floor(r->limit)) / 2;
}

/* Each log may take its next file at any moment. */
static uint64_t unanswered_for(const struct disk_room *r)
{
    uint64_t room = less(less(r->free_bytes, r->unsaved_bytes), r->shard_count * r->log_file_size);
    uint64_t share = least(room, beyond_limit(r) + overdraft(r)) / UNANSWERED_SHARE;
    return share < DISK_ROOM_UNANSWERED_MIN ? DISK_ROOM_UNANSWERED_MIN : share;
}

/* Compactions get what messages have left of the bound, unless another program has taken the disk beyond it. */
static uint64_t compaction_bytes(const struct disk_room *r)
{
    uint64_t left = less(r->free_bytes, r->unsaved_bytes), bytes = least(beyond_limit(r) + overdraft(r), left);
    if (r->free_bytes < last_bound(r)) return bytes;
    if (r->free_bytes < disk_room_floor(r->limit)) return least(bytes, compaction_loan(r));
    uint64_t above_floor = less(left, disk_room_floor(r->limit));
    return least(bytes, above_floor - least(above_floor / 2, overdraft(r) / 4));
}

static bool is_nearly_full(const struct disk_room *r)
{
    uint64_t beyond = beyond_limit(r), capacity = r->stored_bytes + r->unsaved_bytes + beyond;
    if (r->was_nearly_full) beyond = less(beyond, least(r->limit / 2, CLEAR_BYTES));
    return beyond < least(r->limit, NEAR_BYTES_MAX) || beyond < capacity / 100 * (100 - PLAN_FULL_PERCENT);
}

/* Returns whether the node's own data has taken most of the space that has gone since the baseline. */
static bool is_backlog(const struct disk_room *r)
{
    uint64_t deficit = less(r->limit + r->unsaved_bytes, r->free_bytes);
    uint64_t gone = less(r->baseline.beyond_bytes, beyond_limit(r)) + deficit;
    return r->baseline.beyond_bytes && less(r->stored_bytes + r->unsaved_bytes, r->baseline.usage_bytes) > gone / 2;
}

struct disk_room_answer disk_room_judge(const struct disk_room *r)
{
    uint64_t beyond = beyond_limit(r), look_ms = beyond / DISK_BYTES_PER_MS;
    struct disk_room_answer a = {.look_ms = DISK_ROOM_LOOK_MS, .near = r->transfer_waits};
    if (!r->limit) return a;
    /* The margin only prevents flicker, so it must not last: some data, such as half messages, leaves only after a publish. */
    bool is_recent = r->was_low && r->now_ms - r->baseline.short_ms < CLEAR_MS;
    a.low = !beyond || (is_recent && beyond <= least(r->limit / 2, CLEAR_BYTES));
    a.nearly_full = is_nearly_full(r);
    a.is_backlog = a.low && is_backlog(r);
    a.baseline = r->baseline;
    if (!a.nearly_full || !r->baseline.is_known) a.baseline = (struct disk_baseline){r->stored_bytes + r->unsaved_bytes, beyond, true};
    if (!beyond) a.baseline.short_ms = r->now_ms;
    /* The next large message may need the space of one that has left, which only a checkpoint releases. */
    a.near |= a.low || beyond < least(r->limit, NEAR_BYTES_MAX) + forwarding_headroom(r);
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
    uint64_t bytes = least(less(overdraft(r), added), less(lendable, added) / 2);
    if (lendable >= 2 * r->largest_message) bytes = least(bytes, (lendable - 2 * r->largest_message) / 2);
    if (r->free_bytes < disk_room_floor(r->limit)) return bytes;
    /* The usage is too high while a checkpoint runs, and so is a ceiling from that time. The free space is exact. */
    return least(bytes, less(less(r->free_bytes, r->unsaved_bytes), r->limit - overdraft(r) * 3 / 2));
}

struct disk_offer disk_room_offer(const struct disk_room *r, uint64_t *ceiling)
{
    const uint64_t endless = UINT64_MAX >> 8;
    if (!r->limit) return (struct disk_offer){endless, endless, endless, endless};
    uint64_t beyond = beyond_limit(r), usage = r->stored_bytes + r->unsaved_bytes, floor = disk_room_floor(r->limit);
    *ceiling = beyond ? usage + beyond : least(*ceiling, usage);
    uint64_t added = less(usage, *ceiling), left = less(r->free_bytes, r->unsaved_bytes);
    uint64_t lendable = least(above_last_bound(r), beyond + less(DISK_ROOM_LOANS_MAX, added));
    struct disk_offer offer = {.grantable = beyond ? beyond + overdraft(r) : grantable_below_limit(r, added, lendable),
                               .overdraft = less(left, forwarding_headroom(r) + floor + slack_above(floor)),
                               .spare = less(lendable, (lendable + added) / DRAINING_PART),
                               .lendable = lendable};
    if (r->free_bytes < floor) offer.overdraft = less(lendable, forwarding_headroom(r) + (lendable + added) / 2);
    /* Half of what a large message is granted stays on the disk, and its forwarding needs the whole amount again. */
    offer.grantable = least(offer.grantable, lendable / 100 * GRANTABLE_PERCENT);
    uint64_t busy = r->compacting_bytes;
    return (struct disk_offer){less(offer.grantable, busy), less(offer.overdraft, busy), less(offer.spare, busy),
                               less(offer.lendable, busy)};
}

/* Usually it ends where the grants do. The rest of the bound is for the messages that were granted before. If another program has
 * taken the whole disk, the reserve must hold the entries that were in flight, or a new leader could commit nothing. */
uint64_t disk_room_catch_up_space(const struct disk_room *r, bool is_needed)
{
    uint64_t promised = r->unsaved_bytes + r->compacting_bytes;
    if (!r->limit) return UINT64_MAX;
    if (!is_needed) return less(r->free_bytes, promised + r->limit - overdraft(r));
    if (r->free_bytes < last_bound(r) / 2) return less(r->free_bytes + r->reserve_bytes, promised);
    return less(r->free_bytes, promised + transfer_kept_bytes(r->limit));
}

/* A node that is short of space, or whose replica waits for it, keeps only a quarter. */
uint64_t disk_room_reserve(const struct disk_room *r, uint64_t held)
{
    uint64_t bytes = (r->checkpoint_log_bytes + r->log_file_size) * DISK_ROOM_RESERVE_CHECKPOINTS * r->shard_count;
    /* With many queues, a checkpoint writes far more than its part of the log. */
    if (bytes < r->unsaved_bytes * DISK_ROOM_RESERVE_CHECKPOINTS) bytes = r->unsaved_bytes * DISK_ROOM_RESERVE_CHECKPOINTS;
    if (r->limit) bytes = least(bytes, r->limit / 3 * 2);
    uint64_t smallest = bytes / 4;
    if (r->transfer_waits) return least(held, smallest);
    /* A node that starts nearly full, and without a reserve, must not spend its last bytes on segments. */
    if (!held && r->limit && r->free_bytes < smallest) return r->free_bytes / 8 * 7;
    bytes = least(bytes, (r->free_bytes + held) / RESERVE_SHARE);
    if (beyond_limit(r) < 2 * less(bytes, held)) bytes = held ? 0 : least(bytes, smallest);
    return bytes >= held + DISK_ROOM_RESERVE_MIN ? bytes : held;
}

uint8_t disk_room_exponent(uint64_t bytes)
{
    uint8_t exponent = 0;
    while (bytes >>= 1) exponent++;
    return exponent;
}
