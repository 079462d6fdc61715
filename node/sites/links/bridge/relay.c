/* The relay's side of the source: deliveries in, acks out. */
#include "base/circular.h"
#include "base/mem.h"
#include "node/sites/links/bridge/relay_internal.h"

void relay_init(struct relay *r, enum relay_ack_mode mode, uint64_t now_ms)
{
    *r = (struct relay){
        .mode = (uint8_t)mode, .first = 1, .next = 1, .progress_ms = now_ms, .ack_allowance = UINT64_MAX};
    relay_forget_dest(r);
}

void relay_charge(struct relay *r, struct relay_budget *budget)
{
    budget->relays += !r->budget;
    r->budget = budget;
    uint64_t others = budget->bytes - r->charged, half = budget->bytes_max / 2;
    r->charged = r->held_bytes + r->undeliverable.bytes;
    budget->bytes = others + r->charged;
    r->share = half / budget->relays + (others < half ? (half - others) / 2 : 0);
}

void relay_close(struct relay *r)
{
    if (r->budget) {
        r->budget->bytes -= r->charged;
        r->budget->relays--;
        r->budget = NULL;
    }
    relay_forget_source(r, false);
    mem_free(r->entries);
    mem_free(r->flight);
    *r = (struct relay){0};
}

struct held_message *relay_release(struct relay *r, struct relay_entry *e)
{
    struct held_message *message = e->message;
    if (!message) return NULL;
    CHECK(r->held > 0);
    r->held--;
    r->held_bytes -= message->size;
    e->message = NULL;
    return message;
}

static void append(struct relay *r, struct relay_entry e)
{
    if (r->next - r->first == r->capacity)
        r->entries = circular_grow(r->entries, sizeof *r->entries, &r->capacity, RELAY_CAPACITY_MIN, r->first, r->next);
    *relay_entry(r, r->next++) = e;
}

void relay_hold(struct relay *r, struct delivery delivery, struct held_message *message)
{
    append(r, (struct relay_entry){.delivery = delivery, .message = message, .state = ENTRY_WAITING});
    r->held++;
    r->held_bytes += message->size;
}

void relay_dropped(struct relay *r, struct delivery delivery)
{
    append(r, (struct relay_entry){.delivery = delivery, .state = ENTRY_DROPPED});
}

static void acknowledge(const struct relay *r, struct client *source, uint16_t channel, uint64_t tag, bool multiple)
{
    if (tag && r->mode != RELAY_NO_ACK) client_ack(source, channel, tag, multiple);
}

void relay_settle(struct relay *r, struct client *source, uint16_t channel)
{
    uint64_t last_tag = 0;
    for (; r->first < r->next && relay_entry(r, r->first)->state >= ENTRY_FORWARDED; r->first++) {
        const struct relay_entry *e = relay_entry(r, r->first);
        if (!e->delivery.tag || e->state == ENTRY_SET_ASIDE) continue;
        if (e->state == ENTRY_FORWARDED) {
            if (!r->ack_allowance) break;
            if (r->ack_allowance != UINT64_MAX) r->ack_allowance--;
            r->settled++;
        }
        r->acks++;
        /* An ack with `multiple` would cover the undeliverable messages too. */
        if (r->undeliverable.count) acknowledge(r, source, channel, e->delivery.tag, false);
        else last_tag = e->delivery.tag;
    }
    if (r->send_at < r->first) r->send_at = r->first;
    acknowledge(r, source, channel, last_tag, true);
}

void relay_settle_retried(struct relay *r, struct client *source, uint16_t channel, uint64_t delivery_tag)
{
    acknowledge(r, source, channel, delivery_tag, false);
    r->settled++;
    r->acks++;
    r->lacks_route = false;
}

static bool has_too_many_aside(const struct relay *r)
{
    const struct undeliverable *u = &r->undeliverable;
    if (u->count >= UNDELIVERABLE_MAX || u->bytes >= UNDELIVERABLE_BYTES_MAX) return true;
    return u->bytes > r->share && !relay_may_borrow(r);
}

void relay_park(struct relay *r, struct client *source, uint16_t channel, const struct client_uri *dest, uint64_t now_ms)
{
    for (uint64_t due_ms; (due_ms = undeliverable_park_ms(&r->undeliverable)) != UINT64_MAX; r->acks++) {
        if (now_ms < due_ms && !has_too_many_aside(r)) return;
        undeliverable_park(&r->undeliverable, source, channel, dest);
    }
}

uint64_t relay_settleable(const struct relay *r)
{
    uint64_t count = 0;
    for (uint64_t place = r->first; place < r->next && relay_entry(r, place)->state >= ENTRY_FORWARDED; place++)
        count += relay_entry(r, place)->state == ENTRY_FORWARDED && relay_entry(r, place)->delivery.tag;
    return count;
}

uint64_t relay_next_offset(const struct relay *r)
{
    uint64_t aside = undeliverable_next_offset(&r->undeliverable);
    uint64_t held = relay_pending(r) ? relay_entry(r, r->first + relay_has_probe(r))->delivery.next_offset : 0;
    return aside && (!held || aside < held) ? aside : held;
}

void relay_forget_source(struct relay *r, bool keep_probe)
{
    CHECK(!r->in_flight || !keep_probe);
    struct relay_entry *oldest = r->first < r->next ? relay_entry(r, r->first) : NULL;
    bool kept = keep_probe && r->backoff_ms && oldest && oldest->message && oldest->was_sent;
    if (kept) oldest->delivery.tag = 0;
    for (uint64_t place = r->first + kept; place < r->next; place++)
        held_message_destroy(relay_release(r, relay_entry(r, place)));
    if (keep_probe) undeliverable_keep_probe(&r->undeliverable);
    else undeliverable_close(&r->undeliverable);
    r->next = r->first + kept;
    r->send_at = r->first;
    r->singly_until = 0;
    if (r->ack_allowance != UINT64_MAX) r->ack_allowance = 0;
    if (!kept) r->backoff_ms = 0;
    CHECK(r->held == kept);
}

bool relay_has_probe(const struct relay *r)
{
    return r->first < r->next && !relay_entry(r, r->first)->delivery.tag;
}

uint64_t relay_pending(const struct relay *r)
{
    return r->next - r->first - relay_has_probe(r);
}

bool relay_is_full(const struct relay *r)
{
    bool may_look_ahead = !r->ordered && r->backoff_ms && r->held < RELAY_LOOKAHEAD_MAX && relay_may_borrow(r);
    if (r->share && r->held_bytes >= r->share && !may_look_ahead) return true;
    return r->held_bytes + (r->next - r->first) * sizeof *r->entries >= RELAY_BYTES_MAX || has_too_many_aside(r);
}

bool relay_holds_files(const struct relay *r)
{
    for (uint64_t place = r->first; place < r->next; place++) {
        const struct held_message *m = relay_entry(r, place)->message;
        if (m && m->blocks.file_bytes) return true;
    }
    return undeliverable_holds_files(&r->undeliverable);
}
