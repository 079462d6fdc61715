#include "node/runtime/shard/input_turns.h"

#include "base/check.h"
#include "base/u64.h"

enum {
    COUNTED_BYTES_MAX = 2 * INPUT_TURN_BYTES, /* of a connection. Reservations and flow control bound the rest. */
    OWN_BYTES = 2 * INPUT_ASSURED_BYTES,      /* So much is a part of what any connection costs. */
    STUCK_SHARES = 3, /* Beyond so many, messages pass one at a time if an alarm blocks them or memory is short. */
    STUCK_CHECK_MS = 100,
    PAUSE_MS = 1000,        /* after which a client that may interleave its messages is read */
    UNTRIMMED_CLIENTS = 16, /* So few connections keep their buffers. */
};

/* --- Accounting --- */

static void set_bytes(struct input_client *c, uint64_t held, uint64_t fresh)
{
    struct input_lane *lane = &c->turns->lanes[c->lane];
    fresh = u64_min(fresh, held);
    CHECK(lane->held_bytes >= c->held_bytes);
    CHECK(lane->fresh_bytes >= c->fresh_bytes);
    lane->held_bytes += held - c->held_bytes;
    lane->fresh_bytes += fresh - c->fresh_bytes;
    c->held_bytes = (uint32_t)held;
    c->fresh_bytes = (uint32_t)fresh;
}

static void move_to(struct input_client *c, struct list *list)
{
    list_remove(&c->link);
    list_append(list, &c->link);
}

static void charge(struct input_client *c, uint64_t bytes, uint64_t now_ms)
{
    if (!c->fresh_bytes) {
        c->fresh_since_ms = now_ms;
        move_to(c, &c->turns->fresh);
    }
    set_bytes(c, u64_min(c->held_bytes + bytes, COUNTED_BYTES_MAX), c->fresh_bytes + bytes);
}

static void change_lane(struct input_client *c, enum input_lane_id lane)
{
    uint32_t held = c->held_bytes, fresh = c->fresh_bytes;
    set_bytes(c, 0, 0);
    c->lane = (uint8_t)lane;
    set_bytes(c, held, fresh);
}

static void note_input_size(struct input_client *c, size_t bytes)
{
    if (c->has_had_turn || bytes < c->assured_from) c->assured_from = (uint32_t)u64_min(bytes, UINT32_MAX);
    c->has_had_turn = false;
}

static void measure(struct input_client *c, uint64_t now_ms)
{
    struct input_turns *t = c->turns;
    struct input_holding now = t->ops->holding(c);
    uint64_t held = u64_min(now.input_bytes + now.uncommitted_bytes + c->granted_bytes, COUNTED_BYTES_MAX);
    bool is_fresh = c->fresh_bytes && now_ms - c->fresh_since_ms < INPUT_STUCK_MS;
    if (held <= OWN_BYTES && c->held_bytes > OWN_BYTES) c->worked_in_jam = t->jam;
    if (c->buffered_bytes > OWN_BYTES && now.input_bytes < c->buffered_bytes / 2 && !now.missing_bytes &&
        t->client_count > UNTRIMMED_CLIENTS) {
        t->ops->trim(c);
        c->buffered_bytes = (uint32_t)now.input_bytes;
    }
    /* The session can give a message up, for example when its channel fails. */
    if (c->state == INPUT_AWAITS_BYTES && !now.missing_bytes) input_client_end_wait(c);
    /* Another vhost's quota can keep that lane full. */
    if (c->state == INPUT_AWAITS_TURN && c->lane == INPUT_LANE_BLOCKED && !now.has_alarm) input_client_end_wait(c);
    note_input_size(c, now.input_bytes);
    set_bytes(c, is_fresh || held > OWN_BYTES ? held : 0, is_fresh ? c->fresh_bytes : 0);
    if (c->fresh_bytes) return;
    if (c->held_bytes || c->state != INPUT_READS) move_to(c, &t->stuck);
    else list_remove(&c->link);
}

/* --- Turns --- */

static bool is_jammed(const struct input_turns *t, const struct input_lane *lane)
{
    return lane->held_bytes - lane->fresh_bytes >= t->share_bytes / 2;
}

/* The last quarter of the share is for messages that have begun, because only their end frees memory. */
static bool has_room(const struct input_turns *t, const struct input_client *c)
{
    const struct input_lane *lane = &t->lanes[c->lane];
    uint64_t quarter = t->share_bytes / 4;
    if (lane->held_bytes < (c->has_begun ? 4 : 3) * quarter) return true;
    if (t->is_closed) return false;
    bool must_not_grow = t->is_memory_short || c->lane == INPUT_LANE_BLOCKED;
    if (!is_jammed(t, lane) || (must_not_grow && lane->held_bytes >= STUCK_SHARES * t->share_bytes))
        return lane->fresh_bytes < (c->has_begun ? INPUT_TURN_BYTES : INPUT_TURN_BYTES / 2);
    return lane->fresh_bytes < (c->has_begun ? 2 : 1) * quarter;
}

static void begin_wait(struct input_client *c, enum input_state state, size_t bytes)
{
    CHECK(c->state == INPUT_READS);
    c->state = (uint8_t)state;
    c->turns->waiter_count++;
    if (list_empty(&c->link)) list_append(&c->turns->stuck, &c->link);
    c->turns->ops->await(c, bytes);
}

void input_client_end_wait(struct input_client *c)
{
    if (c->state == INPUT_READS) return;
    c->state = INPUT_READS;
    c->turns->waiter_count--;
    list_remove(&c->waiter_link);
    c->turns->ops->await(c, 1);
}

static void grant(struct input_client *c, uint64_t now_ms)
{
    c->granted_bytes = c->unread_bytes;
    charge(c, c->granted_bytes, now_ms);
}

static size_t use_turn(struct input_client *c, size_t max)
{
    size_t bytes = u64_min(c->granted_bytes, max);
    c->granted_bytes -= (uint32_t)bytes;
    c->has_had_turn = true;
    return bytes;
}

/* In a jam, those who have waited longest probably send what is stuck too, so the newest client comes first. */
static size_t ask_for_turn(struct input_client *c, size_t max, bool is_consuming, bool has_alarm, uint64_t now_ms)
{
    struct input_turns *t = c->turns;
    bool works = is_consuming || (t->jam % 2 && c->worked_in_jam == t->jam && !has_alarm);
    enum input_lane_id otherwise = has_alarm ? INPUT_LANE_BLOCKED : INPUT_LANE_COMMON;
    change_lane(c, works ? INPUT_LANE_WORKING : otherwise);
    struct input_lane *lane = &t->lanes[c->lane];
    bool is_first = c->has_begun || is_jammed(t, lane);
    if ((c->has_begun || list_empty(&lane->waiters)) && has_room(t, c)) {
        grant(c, now_ms);
        return use_turn(c, max);
    }
    if (is_first) list_prepend(&lane->waiters, &c->waiter_link);
    else list_append(&lane->waiters, &c->waiter_link);
    begin_wait(c, INPUT_AWAITS_TURN, SIZE_MAX);
    return 0;
}

size_t input_client_read_size(struct input_client *c, size_t max, bool must_see_frames, uint64_t now_ms)
{
    struct input_turns *t = c->turns;
    bool has_awaited_bytes = c->state == INPUT_AWAITS_BYTES; /* The kernel may be unable to hold all of them. */
    bool is_slow = (uint32_t)now_ms - c->readable_at_ms >= INPUT_STUCK_MS;
    c->readable_at_ms = (uint32_t)now_ms;
    input_client_end_wait(c);
    if (c->granted_bytes) return use_turn(c, max);
    if (!t || !input_turns_apply(t)) return max;
    struct input_holding now = t->ops->holding(c);
    size_t unread = t->ops->unread_bytes(c);
    size_t missing = u64_min(now.missing_bytes, INPUT_TURN_BYTES);
    note_input_size(c, now.input_bytes);
    c->unread_bytes = (uint32_t)u64_min(unread, INPUT_TURN_BYTES);
    if (missing > INPUT_ASSURED_BYTES && unread < missing && !has_awaited_bytes) {
        begin_wait(c, INPUT_AWAITS_BYTES, missing);
        return 0;
    }
    bool stays_incomplete = missing ? unread < missing : now.input_bytes > INPUT_FIRST_BYTES;
    if (is_slow && stays_incomplete && t->jam % 2) c->needs_reservation = true;
    bool is_assured = missing <= INPUT_ASSURED_BYTES && now.input_bytes <= (size_t)c->assured_from + INPUT_ASSURED_BYTES;
    if (!unread || (is_assured && unread <= INPUT_ASSURED_BYTES)) return u64_min(INPUT_ASSURED_BYTES, max);
    bool is_consuming = t->ops->is_consuming(c);
    c->has_begun = missing || now.input_bytes > OWN_BYTES;
    /* The kernel reports an incomplete message when its window has closed. A short read opens a larger one. */
    if (unread < missing) c->unread_bytes = (uint32_t)u64_min(unread, INPUT_FIRST_BYTES);
    else if (missing || !c->has_begun)
        c->unread_bytes = (uint32_t)u64_min(c->unread_bytes, missing + INPUT_FIRST_BYTES);
    bool lacks_room = t->lanes[INPUT_LANE_WORKING].held_bytes >= t->share_bytes / 2;
    if (is_assured && (must_see_frames || (is_consuming && lacks_room))) return u64_min(INPUT_ASSURED_BYTES, max);
    return ask_for_turn(c, max, is_consuming, now.has_alarm, now_ms);
}

void input_client_note(struct input_client *c, size_t bytes, uint64_t now_ms)
{
    if (!c->turns || !bytes) return;
    c->buffered_bytes = (uint32_t)u64_min(c->buffered_bytes + bytes, COUNTED_BYTES_MAX);
    if (!c->has_had_turn) charge(c, bytes, now_ms);
}

void input_client_hurry(struct input_client *c)
{
    struct input_turns *t = c->turns;
    if (!t) return;
    if (!input_turns_apply(t)) {
        input_client_end_wait(c);
    } else if (!t->is_closed && t->hurried_bytes < t->share_bytes) {
        t->hurried_bytes += u64_min(t->ops->unread_bytes(c), INPUT_TURN_BYTES);
        input_client_close(c);
    }
}

/* Returns true if bytes have reached the kernel since the last call. */
static bool has_sent_more(struct input_client *c)
{
    uint32_t before = c->unread_bytes;
    c->unread_bytes = (uint32_t)u64_min(c->turns->ops->unread_bytes(c), UINT32_MAX);
    return c->unread_bytes != before;
}

bool input_client_is_unheard(struct input_client *c)
{
    return c->state == INPUT_AWAITS_TURN || (c->state == INPUT_AWAITS_BYTES && has_sent_more(c));
}

/* --- The shard --- */

static void check_stuck(struct input_turns *t, uint64_t now_ms)
{
    struct list batch;
    bool ends_pause = now_ms / PAUSE_MS != t->stuck_check_ms / PAUSE_MS;
    t->stuck_check_ms = now_ms;
    if (ends_pause) t->hurried_bytes = 0;
    list_init(&batch);
    while (!list_empty(&t->stuck)) move_to(LIST_ITEM(t->stuck.next, struct input_client, link), &batch);
    LIST_FOR_SAFE(&batch, link) {
        struct input_client *c = LIST_ITEM(link, struct input_client, link);
        measure(c, now_ms);
        if (c->state != INPUT_AWAITS_BYTES || !ends_pause) continue;
        if (!input_turns_apply(t)) input_client_end_wait(c);
        else if (t->ops->may_interleave(c) && !has_sent_more(c) && c->unread_bytes) t->ops->await(c, 1);
    }
    CHECK(list_empty(&batch));
}

void input_turns_serve(struct input_turns *t, uint64_t now_ms)
{
    if (input_turns_held_bytes(t) < t->share_bytes / 8 && !t->waiter_count) return;
    LIST_FOR_SAFE(&t->fresh, link) measure(LIST_ITEM(link, struct input_client, link), now_ms);
    if (now_ms - t->stuck_check_ms >= STUCK_CHECK_MS) check_stuck(t, now_ms);
    if (t->jam % 2 != is_jammed(t, &t->lanes[INPUT_LANE_COMMON])) t->jam++;
    for (struct input_lane *lane = t->lanes; lane < t->lanes + INPUT_LANES; lane++) {
        while (!list_empty(&lane->waiters)) {
            struct input_client *c = LIST_ITEM(lane->waiters.next, struct input_client, waiter_link);
            if (!has_room(t, c)) break;
            input_client_end_wait(c);
            grant(c, now_ms);
        }
    }
}

void input_turns_init(struct input_turns *t, const struct input_client_ops *ops)
{
    t->ops = ops;
    list_init(&t->fresh);
    list_init(&t->stuck);
    for (unsigned i = 0; i < INPUT_LANES; i++) list_init(&t->lanes[i].waiters);
}

void input_client_open(struct input_client *c, struct input_turns *t)
{
    c->turns = t;
    list_init(&c->link);
    list_init(&c->waiter_link);
    t->client_count++;
}

void input_client_close(struct input_client *c)
{
    if (!c->turns) return;
    input_client_end_wait(c);
    set_bytes(c, 0, 0);
    list_remove(&c->link);
    c->turns->client_count--;
    *c = (struct input_client){0};
}
