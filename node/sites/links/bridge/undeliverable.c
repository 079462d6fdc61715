#include "node/sites/links/bridge/undeliverable.h"

#include <stdio.h>

#include "base/mem.h"

enum { RETRY_BYTES_PER_MS = 4 /* on average, so that retries leave a slow network to the other messages */ };

struct undeliverable_item {
    struct undeliverable_item *next;
    struct delivery delivery;
    struct held_message *message; /* NULL: it is not retried */
};

static void item_destroy(struct undeliverable *u, struct undeliverable_item *item)
{
    u->count--;
    if (item->message) u->bytes -= item->message->size;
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
    *u = (struct undeliverable){.total = u->total};
}

static void append(struct undeliverable *u, struct delivery delivery, struct held_message *message, bool retried,
                   const char *reason, uint64_t now_ms)
{
    struct undeliverable_item *item = mem_alloc(sizeof *item);
    *item = (struct undeliverable_item){.delivery = delivery};
    if (message && retried && u->bytes + message->size <= UNDELIVERABLE_BYTES_MAX) {
        item->message = message;
        u->bytes += message->size;
    } else {
        held_message_destroy(message);
    }
    if (u->last) {
        u->last->next = item;
    } else {
        u->first = item;
        u->backoff_ms = UNDELIVERABLE_RETRY_MIN_MS;
        u->retry_ms = now_ms + u->backoff_ms;
    }
    u->last = item;
    u->count++;
    u->total++;
    snprintf(u->reason, sizeof u->reason, "%s", reason);
    for (char *c = u->reason; *c; c++) /* It quotes parts of the message, and goes into JSON and the log. */
        if (*c < ' ' || *c > '~') *c = '?';
}

void undeliverable_add(struct undeliverable *u, struct delivery delivery, struct held_message *message,
                       const char *reason, uint64_t now_ms)
{
    append(u, delivery, message, true, reason, now_ms);
}

void undeliverable_ban(struct undeliverable *u, struct delivery delivery, struct held_message *message,
                       const char *reason, uint64_t now_ms)
{
    append(u, delivery, message, false, reason, now_ms);
}

static struct undeliverable_item **cursor(struct undeliverable *u)
{
    return u->tried ? &u->tried->next : &u->first;
}

static void end_round(struct undeliverable *u, uint64_t now_ms)
{
    u->backoff_ms = u->backoff_ms * 2 < UNDELIVERABLE_RETRY_MAX_MS ? u->backoff_ms * 2 : UNDELIVERABLE_RETRY_MAX_MS;
    u->retry_ms = now_ms + u->backoff_ms + u->round_bytes / RETRY_BYTES_PER_MS;
    u->round_bytes = 0;
    u->retrying = false;
    u->tried = NULL;
}

static bool can_retry(struct undeliverable_item *item, const struct client *dest)
{
    return item->message && item->message->body.size <= client_message_max(dest) &&
           held_message_make_fit(item->message, client_properties_max(dest));
}

void undeliverable_retry(struct undeliverable *u, struct client *dest, uint16_t channel, bool hide_sequences,
                         uint64_t now_ms)
{
    struct undeliverable_item *item;
    if (u->in_flight || (!u->retrying && now_ms < undeliverable_deadline_ms(u))) return;
    u->retrying = true;
    if (client_is_full(dest) || channel > client_channel_max(dest)) return;
    while ((item = *cursor(u)) && !can_retry(item, dest)) u->tried = item;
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
    u->round_bytes += item->message->size;
    u->in_flight = true;
    u->returned = false;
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
    return true;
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
