/* The relay's side of the destination: publishes out; confirms, refusals and rejections in. */
#include <stdio.h>

#include "base/circular.h"
#include "base/u64.h"
#include "node/sites/links/bridge/relay_internal.h"

enum {
    BACKOFF_BYTES_PER_MS = 1024, /* A refused message crosses the network again, so a large one waits longer. */
    INTERNAL_ERRORS_MAX = 3,     /* in reply to one message, until it is set aside */
    LARGE_PROBE_BYTES = 1024,
    PROGRESS_BYTES = 4096, /* more than heartbeats amount to */
    PROGRESS_CHECK_MS = 5000,
    /* A proxy can swallow a whole message and pass it on slowly, so a large message gets more time in any case. */
    STALL_BYTES_PER_S = 1024,
    STALL_FOR_SIZE_MAX_MS = 600000,
    STALL_DOUBLINGS_MAX = 10,
};

static uint64_t *flight(const struct relay *r, uint64_t number)
{
    return &r->flight[number & (r->flight_capacity - 1)];
}

/* --- Setting aside --- */

/* A probe is only a second copy of a message that the source still has. */
static void set_aside(struct relay *r, struct relay_entry *e, enum undeliverable_cause cause, const char *reason,
                      uint64_t now_ms)
{
    char text[UNDELIVERABLE_REASON_SIZE];
    struct held_message *m = relay_release(r, e);
    snprintf(text, sizeof text, "a message of %zu bytes with routing key '%.*s': %s", m->body.size,
             (int)u64_min(m->routing_key.size, 64), (const char *)m->routing_key.data, reason);
    e->state = ENTRY_SET_ASIDE;
    r->backoff_ms = 0;
    if (!e->delivery.tag) held_message_destroy(m);
    else undeliverable_add(&r->undeliverable, e->delivery, m, cause, text, now_ms);
}

static bool holds_smaller(const struct relay *r, uint64_t after, size_t size)
{
    for (uint64_t place = after + 1; place < r->next; place++) {
        const struct relay_entry *e = relay_entry(r, place);
        if (e->state == ENTRY_WAITING && size > 2 * e->message->body.size) return true;
    }
    return false;
}

/* basic.nack does not say whether a queue is full, or its max-length-bytes is below the message's size. Warren rejects
 * the latter in so many words. Elsewhere the link has to guess; a wrong guess costs order, but no message. */
static bool may_be_too_large(const struct relay *r, const struct relay_entry *e, uint64_t now_ms)
{
    if (r->ordered || r->checks_size || !r->backoff_ms || !r->refusing_since_ms || !e->was_sent) return false;
    return now_ms >= r->refusing_since_ms + RELAY_TOO_LARGE_MS && e->message->body.size > 2 * r->largest_accepted;
}

static bool seems_too_large(const struct relay *r, uint64_t place, uint64_t now_ms)
{
    const struct relay_entry *e = relay_entry(r, place);
    size_t size = e->message->body.size;
    if (!may_be_too_large(r, e, now_ms)) return false;
    return holds_smaller(r, place, size) || (!e->delivery.tag && size >= LARGE_PROBE_BYTES);
}

bool relay_wants_lookahead(const struct relay *r, uint64_t now_ms)
{
    if (!r->held || r->held >= RELAY_LOOKAHEAD_MAX || relay_is_full(r)) return false;
    const struct relay_entry *e = relay_entry(r, r->first);
    return e->message && may_be_too_large(r, e, now_ms) && !holds_smaller(r, r->first, e->message->body.size);
}

void relay_rejected(struct relay *r, enum relay_rejection how, const char *reason, uint64_t now_ms)
{
    CHECK(r->in_flight > 0);
    uint64_t place = *flight(r, r->flight_first);
    struct relay_entry *e = relay_entry(r, place);
    if (r->in_flight > 1 || (how == RELAY_INTERNAL_ERROR && ++e->internal_errors < INTERNAL_ERRORS_MAX)) {
        if (r->singly_until < r->send_at) r->singly_until = r->send_at;
        return;
    }
    *flight(r, r->flight_first) = 0;
    r->in_flight = 0;
    r->singly_until = 0;
    set_aside(r, e, how == RELAY_CHANNEL_CLOSED ? UNDELIVERABLE_REJECTED : UNDELIVERABLE_FATAL, reason, now_ms);
}

/* --- Publishing --- */

/* All publishes are answered, so the next one is the oldest message that the destination does not have. */
static void resume(struct relay *r, struct client *dest, uint16_t channel)
{
    CHECK(!r->in_flight);
    r->halted = false;
    r->send_at = r->first;
    r->in_flight_max = 1;
    if (!r->ordered) return;
    struct amqp_method m = amqp_method_of(AMQP_CONFIRM_SELECT);
    m.confirm_select.no_wait = true;
    client_send(dest, channel, &m, 0);
}

static uint64_t *shape_word(struct relay *r, const struct held_message *m, uint64_t *bit)
{
    *bit = UINT64_C(1) << m->shape % 64;
    return &r->shapes[m->shape % RELAY_SHAPE_BITS / 64];
}

static bool must_wait(struct relay *r, const struct held_message *m)
{
    uint64_t bit;
    if (!r->in_flight) return false;
    if (r->in_flight >= r->in_flight_max || r->send_at <= r->singly_until) return true;
    return !(*shape_word(r, m, &bit) & bit);
}

static void note_in_flight(struct relay *r, const struct held_message *m, uint64_t now_ms)
{
    uint64_t bit, *word = shape_word(r, m, &bit), number = r->flight_next;
    *word |= bit;
    if (r->flight_next - r->flight_first == r->flight_capacity)
        r->flight = circular_grow(r->flight, sizeof *r->flight, &r->flight_capacity, RELAY_CAPACITY_MIN,
                                  r->flight_first, r->flight_next);
    *flight(r, r->flight_next++) = r->send_at;
    if (!r->in_flight++) r->progress_ms = now_ms;
    if (r->timed) return;
    r->timed = number;
    r->timed_ms = now_ms;
}

static void accept(struct relay *r, struct relay_entry *e)
{
    struct held_message *m = relay_release(r, e);
    e->state = ENTRY_FORWARDED;
    r->accepted++;
    r->accepted_bytes += m->size;
    if (m->body.size > r->largest_accepted) r->largest_accepted = m->body.size;
    held_message_destroy(m);
}

/* Returns false if the message has to wait. */
static bool send_one(struct relay *r, struct client *dest, uint16_t channel, uint64_t now_ms)
{
    struct relay_entry *e = relay_entry(r, r->send_at);
    struct held_message *m = e->message;
    if (must_wait(r, m) || client_is_full(dest) || !client_channel_is_open(dest, channel)) return false;
    if (!held_message_make_fit(m, client_properties_max(dest))) {
        set_aside(r, e, UNDELIVERABLE_REJECTED, "its properties exceed the destination's frame_max", now_ms);
        return true;
    }
    if (m->body.size > client_message_max(dest)) {
        set_aside(r, e, UNDELIVERABLE_REJECTED, "it exceeds the destination's max-message-size", now_ms);
        return true;
    }
    if (seems_too_large(r, r->send_at, now_ms)) {
        set_aside(r, e, UNDELIVERABLE_REJECTED, "the destination keeps refusing it, and it may exceed max-length-bytes", now_ms);
        return true;
    }
    if (r->hides_sequences) held_message_hide_sequence(m);
    uint64_t number = held_message_publish(m, dest, channel);
    r->forwarded += !e->was_sent;
    e->was_sent = true;
    e->is_returned = false;
    if (r->mode != RELAY_ON_CONFIRM) {
        accept(r, e);
        return true;
    }
    CHECK(number == r->flight_next);
    note_in_flight(r, m, now_ms);
    e->state = ENTRY_SENT;
    return true;
}

void relay_send(struct relay *r, struct client *dest, uint16_t channel, uint64_t now_ms)
{
    if (r->halted && (r->in_flight || now_ms < r->resume_ms)) return;
    if (r->halted) resume(r, dest, channel);
    for (; r->send_at < r->next; r->send_at++)
        if (relay_entry(r, r->send_at)->state == ENTRY_WAITING && !send_one(r, dest, channel, now_ms)) return;
}

/* --- Confirms --- */

static bool has_address_and_size(const struct held_message *m, const struct client_event *e)
{
    const struct amqp_basic_return *returned = &e->method->basic_return;
    return slice_equal(m->exchange, returned->exchange) && slice_equal(m->routing_key, returned->routing_key) &&
           m->body.size == e->body.size + (e->blocks ? e->blocks->size : 0);
}

/* A return does not name its publish, but returns keep their order, and equal messages can stand for each other. Where
 * the broker has changed the properties or the body is in files, all that might be meant count as returned: a wrong
 * guess then costs a duplicate, and never a message. */
bool relay_returned(struct relay *r, const struct client_event *e)
{
    bool found = false;
    uint64_t first = r->returned_until > r->flight_first ? r->returned_until : r->flight_first;
    for (int exact = 1; exact >= 0; exact--) {
        for (uint64_t n = first; n < r->flight_next; n++) {
            struct relay_entry *entry = *flight(r, n) ? relay_entry(r, *flight(r, n)) : NULL;
            if (!entry || !has_address_and_size(entry->message, e)) continue;
            bool is_comparable = !e->blocks && !entry->message->blocks.size;
            if (is_comparable && !slice_equal(entry->message->body, e->body)) continue;
            if (exact && (!is_comparable || !slice_equal(entry->message->properties, e->properties))) continue;
            found = entry->is_returned = true;
            if (!exact) continue;
            r->returned_until = n + 1;
            return true;
        }
    }
    return found;
}

static void on_unroutable(struct relay *r, struct relay_entry *e, uint64_t now_ms)
{
    char text[AMQP_SHORTSTR_MAX + sizeof "exchange '' has no route for it"];
    struct slice exchange = e->message->exchange;
    snprintf(text, sizeof text, "exchange '%.*s' has no route for it", (int)exchange.size, (const char *)exchange.data);
    set_aside(r, e, UNDELIVERABLE_UNROUTABLE, text, now_ms);
}

static void on_accepted(struct relay *r, struct relay_entry *e, uint64_t now_ms)
{
    r->lacks_route = e->is_returned;
    if (e->is_returned) on_unroutable(r, e, now_ms);
    else accept(r, e);
    if (r->halted) return;
    r->backoff_ms = 0;
    /* One more for each confirm doubles the messages in flight with each round trip. */
    bool may_grow = r->ordered || !r->refused || now_ms >= r->refused_ms + RELAY_CALM_MS;
    if (may_grow && r->in_flight_max != UINT64_MAX) r->in_flight_max++;
}

static void on_refused(struct relay *r, struct relay_entry *e, uint64_t now_ms)
{
    e->state = ENTRY_WAITING;
    r->refused++;
    r->refused_ms = now_ms;
    if (r->halted) return;
    r->halted = true;
    if (!r->backoff_ms || !r->refusing_since_ms) r->refusing_since_ms = now_ms;
    r->backoff_ms =
        r->backoff_ms ? (uint32_t)u64_min(r->backoff_ms * UINT64_C(2), RELAY_BACKOFF_MAX_MS) : RELAY_BACKOFF_MIN_MS;
    r->resume_ms = now_ms + r->backoff_ms + u64_min(e->message->size / BACKOFF_BYTES_PER_MS, RELAY_BACKOFF_MAX_MS);
}

static void on_answer(struct relay *r, uint64_t number, bool ok, uint64_t now_ms)
{
    struct relay_entry *e = relay_entry(r, *flight(r, number));
    CHECK(e->state == ENTRY_SENT);
    *flight(r, number) = 0;
    r->in_flight--;
    if (number == r->timed) {
        r->round_trip_ms = u64_min(now_ms - r->timed_ms + 1, r->round_trip_ms ? r->round_trip_ms : UINT64_MAX);
        r->timed = 0;
    }
    if (ok) on_accepted(r, e, now_ms);
    else on_refused(r, e, now_ms);
}

void relay_confirmed(struct relay *r, uint64_t number, bool multiple, bool ok, uint64_t now_ms)
{
    if (number < r->flight_first || number >= r->flight_next) return;
    r->progress_ms = now_ms;
    r->stalls = 0;
    for (uint64_t n = multiple ? r->flight_first : number; n <= number; n++)
        if (*flight(r, n)) on_answer(r, n, ok, now_ms);
    while (r->flight_first < r->flight_next && !*flight(r, r->flight_first)) r->flight_first++;
}

void relay_unacceptable(struct relay *r, uint64_t number, struct slice reason, uint64_t now_ms)
{
    char text[AMQP_SHORTSTR_MAX + 1];
    if (number < r->flight_first || number >= r->flight_next || !*flight(r, number)) return;
    struct relay_entry *e = relay_entry(r, *flight(r, number));
    CHECK(e->state == ENTRY_SENT);
    *flight(r, number) = 0;
    r->in_flight--;
    if (number == r->timed) r->timed = 0;
    snprintf(text, sizeof text, "%.*s", (int)reason.size, (const char *)reason.data);
    set_aside(r, e, UNDELIVERABLE_REJECTED, text, now_ms);
    relay_confirmed(r, number, false, false, now_ms); /* It counts as progress, and leaves the ring. */
}

/* --- Failures --- */

void relay_forget_dest(struct relay *r)
{
    for (uint64_t n = r->flight_first; n < r->flight_next; n++)
        if (*flight(r, n)) relay_entry(r, *flight(r, n))->state = ENTRY_WAITING;
    r->flight_first = r->flight_next = r->returned_until = 1;
    r->lacks_route = false;
    r->in_flight = r->timed = r->round_trip_ms = 0;
    r->in_flight_max = r->backoff_ms ? 1 : UINT64_MAX;
    r->send_at = r->first;
    r->halted = false;
    memset(r->shapes, 0, sizeof r->shapes);
}

void relay_failed(struct relay *r)
{
    if (r->backoff_ms) return;
    r->backoff_ms = RELAY_BACKOFF_MIN_MS;
    r->refusing_since_ms = 0;
}

bool relay_is_refused(const struct relay *r)
{
    return r->backoff_ms != 0;
}

bool relay_check_stall(struct relay *r, const struct client *dest, uint64_t now_ms)
{
    uint64_t transmitted = client_transmitted(dest);
    r->checked_ms = now_ms;
    if (!r->in_flight || client_is_blocked(dest) || transmitted - r->transmitted >= PROGRESS_BYTES) {
        r->transmitted = transmitted;
        r->progress_ms = now_ms;
        return false;
    }
    size_t size = relay_entry(r, *flight(r, r->flight_first))->message->body.size;
    r->stall_ms = (RELAY_STALL_MS + u64_min(size / STALL_BYTES_PER_S * 1000, STALL_FOR_SIZE_MAX_MS)) << r->stalls;
    if (now_ms < r->progress_ms + r->stall_ms) return false;
    if (r->stalls < STALL_DOUBLINGS_MAX) r->stalls++;
    return true;
}

uint64_t relay_deadline_ms(const struct relay *r)
{
    if (r->in_flight) return r->checked_ms + PROGRESS_CHECK_MS;
    return r->halted ? r->resume_ms : UINT64_MAX;
}
