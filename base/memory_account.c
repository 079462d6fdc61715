#include "base/memory_account.h"

#include "base/check.h"
#include "base/u64.h"

enum {
    RESERVE_DIVISOR = 8,
    RESERVE_BYTES_MIN = 48 << 20, /* This is more than an alarm needs in order to end. */
    OWNER_BYTES_MIN = 75 << 10,   /* or 512 unacknowledged messages */
    SMALL_OWNER_DIVISOR = 32,     /* Any owner may hold this part of what is left of half the reserve. */
    CHECKPOINT_DIVISOR = 3,       /* A checkpoint needs this part of the memory of unacknowledged messages again. */
};

uint64_t memory_reserve_bytes(uint64_t watermark)
{
    return u64_max(watermark / RESERVE_DIVISOR, RESERVE_BYTES_MIN);
}

void memory_account_set_watermark(struct memory_account *a, uint64_t watermark)
{
    uint64_t reserve = memory_reserve_bytes(watermark);
    CHECK(!watermark || watermark > reserve);
    a->usable_bytes = watermark ? watermark - reserve : 0;
    a->assured_bytes = reserve / 2;
    a->owner_min_bytes = OWNER_BYTES_MIN;
}

void memory_account_join(struct memory_account *a, struct memory_totals *totals)
{
    if (a->totals) return;
    a->totals = totals;
    atomic_fetch_add(&totals->accounts, 1);
    for (unsigned use = 0; use < MEMORY_USES; use++) atomic_fetch_add(&totals->held_bytes[use], a->held_bytes[use]);
}

void memory_account_charge(struct memory_account *a, enum memory_use use, uint64_t held_bytes)
{
    uint64_t difference = held_bytes - a->held_bytes[use]; /* It wraps around if they hold less. */
    if (difference && a->totals) atomic_fetch_add(&a->totals->held_bytes[use], difference);
    a->held_bytes[use] = held_bytes;
}

void memory_account_add(struct memory_account *a, enum memory_use use, int64_t bytes)
{
    memory_account_charge(a, use, a->held_bytes[use] + (uint64_t)bytes);
}

uint64_t memory_account_total(const struct memory_account *a, enum memory_use use)
{
    return a->totals ? atomic_load(&a->totals->held_bytes[use]) : a->held_bytes[use];
}

static uint64_t measure(struct memory_account *a, uint64_t now_ms)
{
    if (now_ms >= a->measure_at_ms) {
        a->measured_bytes = a->resident_bytes();
        a->measure_at_ms = now_ms + MEMORY_MEASURE_MS;
        a->unmeasured_bytes = 0;
    }
    return a->measured_bytes;
}

static uint64_t used_bytes(struct memory_account *a, uint64_t now_ms)
{
    uint64_t not_resident = memory_account_total(a, USE_RESERVED) + memory_account_total(a, USE_SOCKETS);
    uint64_t checkpoints = memory_account_total(a, USE_UNACKED) / CHECKPOINT_DIVISOR; /* Half the reserve is for them. */
    return measure(a, now_ms) + not_resident + u64_minus(checkpoints, a->assured_bytes);
}

uint64_t memory_account_free_bytes(struct memory_account *a, uint64_t now_ms)
{
    return a->usable_bytes ? u64_minus(a->usable_bytes, used_bytes(a, now_ms)) : MEMORY_UNLIMITED;
}

bool memory_account_fits(struct memory_account *a, uint64_t returned_bytes, uint64_t now_ms)
{
    return !a->usable_bytes || used_bytes(a, now_ms) < a->usable_bytes + returned_bytes;
}

bool memory_account_is_short(struct memory_account *a, uint64_t now_ms)
{
    return a->usable_bytes && measure(a, now_ms) >= a->usable_bytes;
}

/* Returns what is left of the half that small owners share. */
static uint64_t left_of_reserve(struct memory_account *a, uint64_t now_ms)
{
    return u64_min(u64_minus(a->usable_bytes + a->assured_bytes, used_bytes(a, now_ms)), a->assured_bytes);
}

uint64_t memory_account_allowance(struct memory_account *a, enum memory_use use, uint64_t now_ms)
{
    uint64_t total = memory_account_total(a, use);
    uint64_t assured = u64_minus(a->assured_bytes, total);
    /* No owner holds more than the total, so none can have reached an allowance above it. */
    if (!a->usable_bytes || total < MEMORY_ALLOWANCE_FACTOR * assured) return MEMORY_UNLIMITED;
    /* Dozens of large owners leave nothing free, and that must not stop the small ones. */
    uint64_t least = u64_max(left_of_reserve(a, now_ms) / SMALL_OWNER_DIVISOR, a->owner_min_bytes);
    return u64_max(MEMORY_ALLOWANCE_FACTOR * u64_max(memory_account_free_bytes(a, now_ms), assured), least);
}

uint64_t memory_account_state_allowance(struct memory_account *a, uint64_t now_ms)
{
    return u64_max(memory_account_free_bytes(a, now_ms), a->assured_bytes);
}

uint64_t memory_account_vhost_allowance(struct memory_account *a, uint64_t least_bytes, uint64_t now_ms)
{
    return u64_max(u64_max(memory_account_free_bytes(a, now_ms), left_of_reserve(a, now_ms)), least_bytes);
}

uint64_t memory_account_object_allowance(struct memory_account *a, struct memory_objects objects, uint64_t now_ms)
{
    uint64_t extra = objects.is_small_client ? a->assured_bytes / 2 : 0;
    uint64_t usable = a->usable_bytes + extra;
    if (!a->usable_bytes || measure(a, now_ms) < usable) return MEMORY_UNLIMITED;
    uint64_t measured_room = u64_minus(usable + a->assured_bytes, measure(a, now_ms));
    uint64_t estimated_room = u64_minus(usable + (2 * a->assured_bytes), objects.all_bytes);
    uint64_t assured = u64_minus(a->assured_bytes + extra, objects.kind_bytes);
    return MEMORY_ALLOWANCE_FACTOR * u64_max(u64_max(measured_room, estimated_room), assured);
}

uint64_t memory_account_object_limit(struct memory_account *a, uint64_t all_bytes, uint64_t now_ms)
{
    if (!a->usable_bytes) return 0;
    uint64_t lone_user_bytes = (a->usable_bytes + (2 * a->assured_bytes)) / (MEMORY_ALLOWANCE_FACTOR + 1) * MEMORY_ALLOWANCE_FACTOR;
    uint64_t room = u64_minus(a->usable_bytes, measure(a, now_ms));
    return u64_max(lone_user_bytes, room ? all_bytes + room : 0);
}
