#include "node/sites/links/bridge/undeliverable.h"

#include <stdio.h>

#include "base/mem.h"

struct undeliverable_item {
    struct undeliverable_item *next;
    struct delivery delivery;
    struct held_message *message; /* NULL: it is not retried */
    uint64_t since_ms;
    uint8_t cause; /* enum undeliverable_cause */
    char reason[];
};

static uint64_t bytes_of(const struct undeliverable_item *item)
{
    return item->message->size + strlen(item->reason);
}

static void item_destroy(struct undeliverable *u, struct undeliverable_item *item)
{
    u->count--;
    if (item->message) u->bytes -= bytes_of(item);
    held_message_destroy(item->message);
    mem_free(item);
}

void undeliverable_close(struct undeliverable *u)
{
    while (u->first) {
        struct undeliverable_item *item = u->first;
        u->first = item->next;
        item_destroy(u, item);
    }
    CHECK(!u->bytes);
    struct undeliverable closed = {.total = u->total, .parked = u->parked};
    memcpy(closed.reason, u->reason, sizeof closed.reason);
    *u = closed;
}

void undeliverable_keep_probe(struct undeliverable *u)
{
    struct undeliverable_item **at = &u->first;
    while (*at && !(*at)->delivery.was_counted) at = &(*at)->next;
    struct undeliverable_item *probe = *at;
    uint64_t bytes = probe && probe->message ? bytes_of(probe) : 0;
    if (probe) *at = probe->next;
    u->bytes -= bytes;
    undeliverable_close(u);
    if (!probe) return;
    probe->next = NULL;
    probe->delivery.tag = 0;
    u->first = u->last = probe;
    u->count = 1;
    u->bytes = bytes;
    u->backoff_ms = UNDELIVERABLE_RETRY_MIN_MS;
}

bool undeliverable_has_probe(const struct undeliverable *u)
{
    return u->first && !u->first->delivery.tag;
}

void undeliverable_add(struct undeliverable *u, struct delivery delivery, struct held_message *message,
                       enum undeliverable_cause cause, const char *reason, uint64_t now_ms)
{
    snprintf(u->reason, sizeof u->reason, "%s", reason);
    for (char *c = u->reason; *c; c++) /* It quotes parts of the message, and goes into JSON and the log. */
        if (*c < ' ' || *c > '~') *c = '?';
    size_t reason_size = strlen(u->reason) + 1;
    struct undeliverable_item *item = mem_alloc(sizeof *item + reason_size);
    *item = (struct undeliverable_item){
        .delivery = delivery, .message = message, .since_ms = now_ms, .cause = (uint8_t)cause};
    memcpy(item->reason, u->reason, reason_size);
    if (message) u->bytes += bytes_of(item);
    if (u->last) {
        u->last->next = item;
    } else {
        u->first = item;
        u->retrying = false;
        u->backoff_ms = UNDELIVERABLE_RETRY_MIN_MS;
        u->retry_ms = now_ms + u->backoff_ms;
    }
    u->last = item;
    u->count++;
    u->total++;
}

uint64_t undeliverable_park_ms(const struct undeliverable *u)
{
    if (!u->first || u->first->delivery.next_offset || (u->in_flight && !u->tried)) return UINT64_MAX;
    if (undeliverable_has_probe(u)) return UINT64_MAX;
    return u->first->since_ms + UNDELIVERABLE_PARK_MS;
}

void undeliverable_park(struct undeliverable *u, struct client *source, uint16_t channel, const struct client_uri *dest)
{
    CHECK(undeliverable_park_ms(u) != UINT64_MAX);
    struct undeliverable_item *item = u->first;
    struct buf text = {0};
    client_uri_public(&text, dest);
    buf_printf(&text, " (%s)", item->reason);
    client_park(source, channel, item->delivery.tag, item->cause == UNDELIVERABLE_UNROUTABLE, buf_slice(&text));
    buf_close(&text);
    u->first = item->next;
    if (u->tried == item) u->tried = NULL;
    if (u->last == item) u->last = NULL;
    u->parked++;
    item_destroy(u, item);
}

static struct undeliverable_item **cursor(struct undeliverable *u)
{
    return u->tried ? &u->tried->next : &u->first;
}

static void end_round(struct undeliverable *u, uint64_t now_ms)
{
    u->backoff_ms = u->backoff_ms * 2 < UNDELIVERABLE_RETRY_MAX_MS ? u->backoff_ms * 2 : UNDELIVERABLE_RETRY_MAX_MS;
    u->retry_ms = now_ms + u->backoff_ms + (now_ms - u->round_ms); /* Retries use less than half of a slow network. */
    u->retrying = false;
    u->tried = NULL;
}

static bool can_retry(struct undeliverable_item *item, const struct client *dest, bool is_idle)
{
    if (item->cause == UNDELIVERABLE_FATAL && !is_idle) return false;
    return item->message && item->message->body.size <= client_message_max(dest) &&
           held_message_make_fit(item->message, client_properties_max(dest));
}

void undeliverable_retry(struct undeliverable *u, struct client *dest, uint16_t channel, bool hide_sequences,
                         bool is_idle, uint64_t now_ms)
{
    struct undeliverable_item *item;
    if (u->in_flight || (!u->retrying && now_ms < undeliverable_deadline_ms(u))) return;
    if (!u->retrying) u->round_ms = now_ms;
    u->retrying = true;
    if (client_is_full(dest) || channel > client_channel_max(dest)) return;
    while ((item = *cursor(u)) && !can_retry(item, dest, is_idle)) u->tried = item;
    if (!item) {
        end_round(u, now_ms);
        return;
    }
    struct amqp_method m = amqp_method_of(AMQP_CONFIRM_SELECT); /* It also resumes an ordered channel. */
    m.confirm_select.no_wait = true;
    if (!client_channel_is_open(dest, channel)) client_channel_open(dest, channel, 0);
    client_send(dest, channel, &m, 0);
    if (hide_sequences) held_message_hide_sequence(item->message);
    held_message_publish(item->message, dest, channel);
    u->in_flight = true;
    u->returned = false;
}

bool undeliverable_expects_close(const struct undeliverable *u)
{
    return u->in_flight && (u->tried ? u->tried->next : u->first)->cause == UNDELIVERABLE_FATAL;
}

bool undeliverable_event(struct undeliverable *u, const struct client_event *e, uint64_t *tag)
{
    if (e->kind == CLIENT_EVENT_RETURNED) u->returned = true;
    if (!u->in_flight || (e->kind != CLIENT_EVENT_CONFIRMED && e->kind != CLIENT_EVENT_CHANNEL_CLOSED)) return false;
    struct undeliverable_item *item = *cursor(u);
    u->in_flight = false;
    if (e->kind != CLIENT_EVENT_CONFIRMED || !e->ok || u->returned) {
        u->tried = item;
        return false;
    }
    *tag = item->delivery.tag;
    *cursor(u) = item->next;
    if (u->last == item) u->last = u->tried;
    item_destroy(u, item);
    return *tag != 0;
}

void undeliverable_forget_dest(struct undeliverable *u)
{
    if (u->in_flight) u->tried = *cursor(u);
    u->in_flight = false;
}

bool undeliverable_holds_files(const struct undeliverable *u)
{
    for (const struct undeliverable_item *item = u->first; item; item = item->next)
        if (item->message && item->message->blocks.file_bytes) return true;
    return false;
}

uint64_t undeliverable_next_offset(const struct undeliverable *u)
{
    uint64_t lowest = 0;
    for (const struct undeliverable_item *item = u->first; item; item = item->next)
        if (item->delivery.next_offset && (!lowest || item->delivery.next_offset < lowest))
            lowest = item->delivery.next_offset;
    return lowest;
}

uint64_t undeliverable_deadline_ms(const struct undeliverable *u)
{
    return u->bytes && !u->retrying ? u->retry_ms : UINT64_MAX;
}
