/* Writes, restores, checks and lists the lanes of a queue (fair.h, docs/internals/formats/manifest.md). */
#include "base/fiber.h"
#include "node/queue/machine/queues/fair_lanes.h"

enum { COST_LANE = 150, COST_RANGE = 15 }; /* ns, for the fiber */

static bool is_used(const struct queue *q, unsigned level)
{
    return level < q->level_count && q->levels[level] && q->levels[level]->next;
}

static void encode_lane(const struct fair_lane *lane, struct buf *b)
{
    CHECK(lane->ready || lane->away);
    buf_put_u8(b, lane->level);
    buf_put_le32(b, lane->tag);
    buf_put_counted(b, slice_of(lane->name, lane->name_size));
    buf_put_le64(b, lane->hash);
    buf_put_varint(b, lane->waits_since);
    buf_put_varint(b, lane->ticket);
    buf_put_varint(b, lane->ready);
    buf_put_varint(b, lane->ready_bytes);
    buf_put_varint(b, lane->unacked);
    buf_put_varint(b, lane->away);
}

static void encode(const struct queue *q, struct buf *b, struct fiber *fiber, bool with_ranges)
{
    const struct fair *f = q->fair;
    CHECK(!f == !q->settings.fair_key.size);
    if (!f) return;
    buf_put_u8(b, f->is_damaged);
    if (f->is_damaged) return;
    buf_put_varint(b, f->tickets);
    for (unsigned i = 0; i < q->level_count; i++) {
        if (!is_used(q, i)) continue;
        CHECK(i < f->level_count);
        buf_put_varint(b, f->levels[i].tagged_from);
        buf_put_varint(b, f->levels[i].deliveries);
    }
    buf_put_varint(b, f->by_tag.count);
    LIST_FOR(&f->lanes, link) {
        const struct fair_lane *lane = LIST_ITEM(link, struct fair_lane, link);
        encode_lane(lane, b);
        if (with_ranges) fair_ranges_encode(&lane->ranges, b);
        fiber_worked(fiber, (uint32_t)(COST_LANE + (lane->ranges.tail - lane->ranges.head) * COST_RANGE));
    }
}

void fair_encode(const struct queue *q, struct buf *b, struct fiber *f)
{
    encode(q, b, f, true);
}

void fair_digest(const struct queue *q, struct buf *b, struct fiber *f)
{
    encode(q, b, f, false);
}

static void restore_lane(struct queue *q, struct reader *r)
{
    uint8_t level = reader_u8(r);
    uint32_t tag = reader_le32(r);
    struct slice name = reader_counted(r);
    if (r->failed || !tag || !is_used(q, level) || name.size > FAIR_NAME_MAX || fair_lane_find(q->fair, level, tag)) {
        reader_fail(r);
        return;
    }
    struct fair_lane *lane = fair_lane_create(q->fair, level, tag);
    lane->name_size = (uint8_t)name.size;
    if (name.size) memcpy(lane->name, name.data, name.size);
    lane->hash = reader_le64(r);
    lane->waits_since = reader_varint(r);
    lane->ticket = reader_varint(r);
    lane->ready = reader_varint(r);
    lane->ready_bytes = reader_varint(r);
    lane->unacked = reader_varint(r);
    lane->away = reader_varint(r);
    fair_ranges_decode(&lane->ranges, r, q->levels[level]->next);
    if (lane->unacked > lane->away || lane->ready > q->ready) reader_fail(r);
    else fair_lane_update(q->fair, lane);
}

void fair_restore(struct queue *q, struct reader *r)
{
    if (!q->settings.fair_key.size) return;
    fair_open(q);
    q->fair->is_damaged = reader_varint(r);
    if (q->fair->is_damaged) return;
    q->fair->tickets = reader_varint(r);
    for (unsigned i = 0; i < q->level_count; i++) {
        if (!is_used(q, i)) continue;
        struct fair_level *l = fair_level(q->fair, (uint8_t)i);
        l->tagged_from = reader_varint(r);
        l->deliveries = reader_varint(r);
        if (l->tagged_from > q->levels[i]->next) reader_fail(r);
    }
    for (uint64_t left = reader_varint(r); left && !r->failed; left--) restore_lane(q, r);
}

bool fair_check(const struct queue *q, struct err *err)
{
    uint64_t ready[UINT8_MAX + 1] = {0}, unacked = 0, away = 0;
    const char *fault = NULL;
    if (q->fair->is_damaged) return true;
    LIST_FOR(&q->fair->lanes, link) {
        const struct fair_lane *lane = LIST_ITEM(link, struct fair_lane, link);
        ready[lane->level] += lane->ready;
        unacked += lane->unacked;
        away += lane->away;
        if ((!lane->ready || lane->waits) != !lane->at[ORDER_TURN]) fault = "do not all take turns";
    }
    for (unsigned i = 0; i < q->level_count; i++)
        if (q->levels[i] && ready[i] != q->levels[i]->ready) fault = "miscount its ready messages";
    if (unacked != q->unacked || away != q->unacked + q->delayed_count) fault = "miscount its delivered messages";
    if (fault) err_set(err, ERR_INVALID, "the fair keys of queue %llu %s", (unsigned long long)q->id, fault);
    return !fault;
}

static struct fair_backlog describe(const struct fair_lane *lane)
{
    enum fair_kind kind = lane->tag >= TAG_FIRST_OWN ? FAIR_KIND_KEY : FAIR_KIND_SHARED;
    if (lane->tag == TAG_EARLIER) kind = FAIR_KIND_EARLIER;
    if (lane->tag == TAG_NO_KEY) kind = FAIR_KIND_NO_KEY;
    struct slice name = slice_of(lane->name, lane->name_size);
    return (struct fair_backlog){kind, name, lane->level, lane->ready, lane->ready_bytes, lane->unacked};
}

bool queue_machine_fair_backlogs(const struct queue_machine *m, uint64_t queue, struct fair_backlogs *backlogs)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    if (!q || !q->fair) return false;
    *backlogs = (struct fair_backlogs){.lanes = q->fair->by_tag.count};
    struct fair_backlog *largest = backlogs->largest;
    LIST_FOR(&q->fair->lanes, link) {
        const struct fair_lane *lane = LIST_ITEM(link, struct fair_lane, link);
        if (backlogs->count < FAIR_BACKLOGS_LISTED) backlogs->count++;
        else if (lane->ready <= largest[FAIR_BACKLOGS_LISTED - 1].ready) continue;
        size_t at = backlogs->count - 1;
        for (; at && largest[at - 1].ready < lane->ready; at--) largest[at] = largest[at - 1];
        largest[at] = describe(lane);
    }
    return true;
}
