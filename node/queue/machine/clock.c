#include "node/queue/machine/clock.h"

#include "base/check.h"

enum { FLAG_AFTER_OUTAGE = 1, FLAG_PENDING_IS_USED = 2, FLAGS_KNOWN = 3 };

static uint64_t distance(int64_t a, int64_t b)
{
    return a > b ? (uint64_t)a - (uint64_t)b : (uint64_t)b - (uint64_t)a;
}

/* If the clock stepped just before the outage, nobody knows which side of the step was right. The later one gives the
 * shorter downtime. */
static void begin_after_outage(struct machine_clock *clock)
{
    if (clock->after_outage) return;
    if (clock->offset_ms > clock->trusted_offset_ms) clock->trusted_offset_ms = clock->offset_ms;
    clock->after_outage = true;
}

static void distrust(struct machine_clock *clock, uint64_t now_ms, int64_t offset_ms)
{
    uint64_t moved_ms = distance(offset_ms, clock->trusted_offset_ms);
    clock->confirm_at_ms = now_ms + (moved_ms <= CLOCK_SHORT_MOVE_MS ? CLOCK_CONFIRM_SHORT_MS : CLOCK_CONFIRM_LONG_MS);
    if (clock->confirm_at_ms < clock->short_timers_ms) clock->confirm_at_ms = clock->short_timers_ms;
    if (!clock->after_outage) return;
    uint64_t downtime_ms = offset_ms > clock->trusted_offset_ms ? moved_ms : 0;
    if (!clock->pending_is_used || downtime_ms < clock->pending_ms) clock->pending_ms = downtime_ms;
}

uint64_t machine_clock_take(struct machine_clock *clock, uint64_t now_ms, struct entry_wall wall)
{
    if (!wall.ms) return 0;
    int64_t offset_ms = (int64_t)(wall.ms - now_ms);
    if (wall.after_outage) begin_after_outage(clock);
    if (wall.after_outage || distance(offset_ms, clock->offset_ms) > ENTRY_CLOCK_STEP_MS)
        distrust(clock, now_ms, offset_ms);
    clock->offset_ms = offset_ms;
    if (now_ms < clock->confirm_at_ms) return 0;

    uint64_t downtime_ms = clock->pending_ms;
    CHECK(clock->after_outage || !downtime_ms);
    CHECK(clock->short_timers_ms <= now_ms);
    offset_ms = (int64_t)((uint64_t)offset_ms - downtime_ms);
    *clock = (struct machine_clock){.offset_ms = offset_ms, .trusted_offset_ms = offset_ms};
    return downtime_ms;
}

uint64_t machine_clock_reference_ms(const struct machine_clock *clock, uint64_t now_ms)
{
    struct machine_clock after = *clock;
    begin_after_outage(&after);
    return now_ms + (uint64_t)after.trusted_offset_ms;
}

void machine_clock_change_site(struct machine_clock *clock, uint64_t now_ms, int64_t skipped_ms, uint64_t wall_ms)
{
    /* Downtime that the other site had not confirmed counts only as far as this site's clock confirms it. */
    uint64_t doubtful_ms = wall_ms && skipped_ms < 0 ? distance(skipped_ms, 0) : 0;
    if (doubtful_ms > clock->pending_ms) doubtful_ms = clock->pending_ms;
    clock->offset_ms = (int64_t)((uint64_t)clock->offset_ms + (uint64_t)skipped_ms);
    clock->trusted_offset_ms = (int64_t)((uint64_t)clock->trusted_offset_ms + (uint64_t)skipped_ms + doubtful_ms);
    if (!wall_ms) return;
    begin_after_outage(clock);
    clock->offset_ms = (int64_t)(wall_ms - now_ms);
    distrust(clock, now_ms, clock->offset_ms);
    clock->pending_is_used = true;
}

uint64_t machine_clock_wall_ms(const struct machine_clock *clock, uint64_t now_ms)
{
    return now_ms + (uint64_t)clock->offset_ms;
}

uint64_t machine_clock_start_ms(struct machine_clock *clock, uint64_t now_ms, uint64_t duration_ms)
{
    if (!clock->after_outage) return now_ms;
    bool ends_before_downtime_is_added = now_ms < clock->confirm_at_ms && duration_ms < clock->confirm_at_ms - now_ms;
    if (!ends_before_downtime_is_added) {
        clock->pending_is_used = true;
        return now_ms + clock->pending_ms;
    }
    if (now_ms + duration_ms > clock->short_timers_ms) clock->short_timers_ms = now_ms + duration_ms;
    return now_ms;
}

uint64_t machine_clock_deadline_ms(const struct machine_clock *clock)
{
    return clock->confirm_at_ms ? clock->confirm_at_ms : UINT64_MAX;
}

void machine_clock_encode(const struct machine_clock *clock, struct buf *out)
{
    buf_put_u8(out,
               (clock->after_outage ? FLAG_AFTER_OUTAGE : 0) | (clock->pending_is_used ? FLAG_PENDING_IS_USED : 0));
    buf_put_le64(out, (uint64_t)clock->offset_ms);
    buf_put_le64(out, (uint64_t)clock->trusted_offset_ms);
    buf_put_le64(out, clock->confirm_at_ms);
    buf_put_le64(out, clock->pending_ms);
    buf_put_le64(out, clock->short_timers_ms);
}

void machine_clock_decode(struct machine_clock *clock, struct reader *reader)
{
    uint8_t flags = reader_u8(reader);
    clock->after_outage = flags & FLAG_AFTER_OUTAGE;
    clock->pending_is_used = flags & FLAG_PENDING_IS_USED;
    clock->offset_ms = (int64_t)reader_le64(reader);
    clock->trusted_offset_ms = (int64_t)reader_le64(reader);
    clock->confirm_at_ms = reader_le64(reader);
    clock->pending_ms = reader_le64(reader);
    clock->short_timers_ms = reader_le64(reader);
    bool consistent = (clock->after_outage || !clock->pending_ms) && clock->short_timers_ms <= clock->confirm_at_ms;
    if (flags & ~FLAGS_KNOWN || !consistent) reader_fail(reader);
}
