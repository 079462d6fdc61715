#include "node/links/bridge/relay.h"

#include "base/circular.h"
#include "base/mem.h"

enum {
    CAPACITY_MIN = 64,
    BACKOFF_BYTES_PER_MS = 1024, /* A refused message crosses the network again, so a large one waits longer. */
};

enum entry_state { ENTRY_WAITING, ENTRY_SENT, ENTRY_FORWARDED, ENTRY_DROPPED };

struct relay_entry {
    uint64_t tag;                 /* 0: a probe, whose delivery belongs to an earlier connection */
    struct held_message *message; /* NULL from ENTRY_FORWARDED on */
    uint8_t state;                /* enum entry_state */
    bool was_sent;
};

void relay_init(struct relay *r, enum relay_ack_mode mode, uint64_t now_ms)
{
    *r = (struct relay){.mode = (uint8_t)mode, .first = 1, .next = 1, .progress_ms = now_ms};
    relay_forget_dest(r);
}

void relay_close(struct relay *r)
{
    relay_forget_source(r, false);
    mem_free(r->entries);
    mem_free(r->flight);
    *r = (struct relay){0};
}

static struct relay_entry *entry(const struct relay *r, uint64_t place)
{
    return &r->entries[place & (r->capacity - 1)];
}

static uint64_t *flight(const struct relay *r, uint64_t number)
{
    return &r->flight[number & (r->flight_capacity - 1)];
}

static void release(struct relay *r, struct relay_entry *e)
{
    if (!e->message) return;
    CHECK(r->held > 0);
    r->held--;
    r->held_bytes -= e->message->size;
    held_message_destroy(e->message);
    e->message = NULL;
}

/* --- The source --- */

static void append(struct relay *r, struct relay_entry e)
{
    if (r->next - r->first == r->capacity)
        r->entries = circular_grow(r->entries, sizeof *r->entries, &r->capacity, CAPACITY_MIN, r->first, r->next);
    *entry(r, r->next++) = e;
}

void relay_hold(struct relay *r, uint64_t delivery_tag, struct held_message *message)
{
    CHECK(r->mode == RELAY_ON_CONFIRM);
    append(r, (struct relay_entry){.tag = delivery_tag, .message = message, .state = ENTRY_WAITING});
    r->held++;
    r->held_bytes += message->size;
}

void relay_published(struct relay *r, uint64_t delivery_tag)
{
    CHECK(r->mode != RELAY_ON_CONFIRM);
    append(r, (struct relay_entry){.tag = delivery_tag, .state = ENTRY_FORWARDED});
    r->forwarded++;
}

void relay_dropped(struct relay *r, uint64_t delivery_tag)
{
    append(r, (struct relay_entry){.tag = delivery_tag, .state = ENTRY_DROPPED});
    r->dropped++;
}

void relay_settle(struct relay *r, struct client *source, uint16_t channel)
{
    uint64_t last_tag = 0;
    for (; r->first < r->next && entry(r, r->first)->state >= ENTRY_FORWARDED; r->first++) {
        const struct relay_entry *e = entry(r, r->first);
        if (!e->tag) continue;
        last_tag = e->tag;
        r->settled += e->state == ENTRY_FORWARDED;
    }
    if (r->send_at < r->first) r->send_at = r->first;
    if (last_tag && r->mode != RELAY_NO_ACK) client_ack(source, channel, last_tag, true);
}

void relay_forget_source(struct relay *r, bool keep_probe)
{
    CHECK(!r->in_flight || !keep_probe);
    uint64_t kept = 0;
    if (keep_probe && r->backoff_ms && r->first < r->next && entry(r, r->first)->message && entry(r, r->first)->was_sent) {
        entry(r, r->first)->tag = 0;
        kept = 1;
    }
    for (uint64_t place = r->first + kept; place < r->next; place++) release(r, entry(r, place));
    r->next = r->first + kept;
    r->send_at = r->first;
    if (!kept) r->backoff_ms = 0;
    CHECK(r->held == kept);
}

bool relay_has_probe(const struct relay *r)
{
    return r->first < r->next && !entry(r, r->first)->tag;
}

/* --- The destination --- */

/* All publishes are answered, so the next one is the oldest message that the destination does not have. */
static void resume(struct relay *r, struct client *dest, uint16_t channel)
{
    CHECK(!r->in_flight);
    r->halted = false;
    r->send_at = r->first;
    r->in_flight_max = 1;
    if (r->order != RELAY_ORDERED) return;
    struct amqp_method m = amqp_method_of(AMQP_CONFIRM_SELECT);
    m.confirm_select.no_wait = true;
    client_send(dest, channel, &m, 0);
}

/* Returns false if the message has to wait. */
static bool send_one(struct relay *r, struct client *dest, uint16_t channel, uint64_t now_ms)
{
    struct relay_entry *e = entry(r, r->send_at);
    if (r->in_flight >= r->in_flight_max || client_is_full(dest)) return false;
    bool sequenced = r->order == RELAY_UNORDERED_WITH_SEQUENCES && held_message_has_sequence(e->message);
    if (sequenced && r->sequenced) return false;
    uint64_t number = held_message_publish(e->message, dest, channel);
    if (!number) return false; /* The channel is closed. */
    CHECK(number == r->flight_next);
    if (r->flight_next - r->flight_first == r->flight_capacity)
        r->flight = circular_grow(r->flight, sizeof *r->flight, &r->flight_capacity, CAPACITY_MIN, r->flight_first,
                                  r->flight_next);
    *flight(r, r->flight_next++) = r->send_at;
    if (!r->in_flight++) r->progress_ms = now_ms;
    if (sequenced) r->sequenced = number;
    r->forwarded += !e->was_sent;
    e->was_sent = true;
    e->state = ENTRY_SENT;
    return true;
}

void relay_send(struct relay *r, struct client *dest, uint16_t channel, uint64_t now_ms)
{
    if (r->halted && (r->in_flight || now_ms < r->resume_ms)) return;
    if (r->halted) resume(r, dest, channel);
    for (; r->send_at < r->next; r->send_at++)
        if (entry(r, r->send_at)->state == ENTRY_WAITING && !send_one(r, dest, channel, now_ms)) return;
}

static void on_accepted(struct relay *r, struct relay_entry *e, uint64_t now_ms)
{
    e->state = ENTRY_FORWARDED;
    release(r, e);
    if (r->halted) return;
    r->backoff_ms = 0;
    /* One more for each confirm doubles the messages in flight with each round trip. */
    bool may_grow = r->order == RELAY_ORDERED || now_ms >= r->refused_ms + RELAY_CALM_MS;
    if (may_grow && r->in_flight_max != UINT64_MAX) r->in_flight_max++;
}

static void on_refused(struct relay *r, struct relay_entry *e, uint64_t now_ms)
{
    e->state = ENTRY_WAITING;
    r->refused++;
    r->refused_ms = now_ms;
    if (r->halted) return;
    r->halted = true;
    r->backoff_ms = r->backoff_ms ? r->backoff_ms * 2 : RELAY_BACKOFF_MIN_MS;
    if (r->backoff_ms > RELAY_BACKOFF_MAX_MS) r->backoff_ms = RELAY_BACKOFF_MAX_MS;
    uint64_t for_size_ms = e->message->size / BACKOFF_BYTES_PER_MS;
    r->resume_ms = now_ms + r->backoff_ms + (for_size_ms < RELAY_BACKOFF_MAX_MS ? for_size_ms : RELAY_BACKOFF_MAX_MS);
}

void relay_confirmed(struct relay *r, uint64_t number, bool multiple, bool ok, uint64_t now_ms)
{
    if (number < r->flight_first || number >= r->flight_next) return;
    r->progress_ms = now_ms;
    for (uint64_t n = multiple ? r->flight_first : number; n <= number; n++) {
        uint64_t place = *flight(r, n);
        if (!place) continue;
        struct relay_entry *e = entry(r, place);
        CHECK(e->state == ENTRY_SENT);
        *flight(r, n) = 0;
        r->in_flight--;
        if (n == r->sequenced) r->sequenced = 0;
        if (ok) on_accepted(r, e, now_ms);
        else on_refused(r, e, now_ms);
    }
    while (r->flight_first < r->flight_next && !*flight(r, r->flight_first)) r->flight_first++;
}

void relay_forget_dest(struct relay *r)
{
    for (uint64_t n = r->flight_first; n < r->flight_next; n++)
        if (*flight(r, n)) entry(r, *flight(r, n))->state = ENTRY_WAITING;
    r->flight_first = r->flight_next = 1;
    r->in_flight = r->sequenced = 0;
    r->in_flight_max = r->backoff_ms ? 1 : UINT64_MAX;
    r->send_at = r->first;
    r->halted = false;
}

void relay_failed(struct relay *r)
{
    if (!r->backoff_ms) r->backoff_ms = RELAY_BACKOFF_MIN_MS;
}

/* --- State --- */

uint64_t relay_pending(const struct relay *r)
{
    return r->next - r->first - relay_has_probe(r);
}

bool relay_is_full(const struct relay *r)
{
    return r->held_bytes + (r->next - r->first) * sizeof *r->entries >= RELAY_BYTES_MAX;
}

bool relay_is_refused(const struct relay *r)
{
    return r->backoff_ms != 0;
}

bool relay_stalled(const struct relay *r, uint64_t now_ms)
{
    return r->in_flight && now_ms >= r->progress_ms + RELAY_STALL_MS;
}

uint64_t relay_deadline_ms(const struct relay *r)
{
    if (r->in_flight) return r->progress_ms + RELAY_STALL_MS;
    return r->halted ? r->resume_ms : UINT64_MAX;
}
