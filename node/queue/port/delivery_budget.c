#include "node/queue/port/delivery_budget.h"

#include "base/memory_budget.h"
#include "base/memory_claim.h"
#include "base/u64.h"
#include "node/queue/client/protocol.h"
#include "node/queue/machine/get_limit.h"
#include "node/queue/machine/queue_machine.h"
#include "node/queue/machine/window.h"
#include "node/queue/machine/window_limit.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/read_budget.h"
#include "node/queue/port/unacked_budget.h"

enum {
    BUDGET_BYTES_MIN =
        8 << 20,       /* A low watermark is also a way to stop publishers, while consumers drain the queues. */
    FREE_PART = 8,     /* A window takes at most one part in so many of the free budget. */
    WORKING_PART = 32, /* The same, of a second budget for clients that read. */
    GROWTH_FACTOR = 4,
    ASSURED_BYTES_MIN =
        256, /* The assured window is the budget divided by the number of windows, within these bounds. */
    ASSURED_BYTES_MAX = 32 << 10,
    WORKING_BYTES = 1 << 20,      /* A socket takes less than this from the node unless its client reads. */
    IDLE_MS = 1000,               /* in which a port has not used up its window */
    STUCK_MS = 50,                /* in which a client has not read what exceeds its window */
    READING_BYTES_MIN = 32 << 10, /* that a client must receive in either of these times to count as reading */
};

struct delivery_window {
    struct port *port;
    struct delivery_budget *budget;
    struct command_window current;
    uint32_t assured;            /* the part of it that is not charged */
    uint32_t previous_bytes;     /* the largest window that the group may still use ... */
    uint64_t command_number;     /* ... until it has applied this command; 0 once it has */
    struct memory_claim claim;   /* for a message that needs a larger window */
    uint64_t pooled, pooled_from; /* unread bytes in the pool, while the port's `received_bytes` is the second */
    bool is_for_one_message;     /* The window has the size of that message. */
    uint64_t charged;            /* to the budget */
    uint64_t used_from, used_ms; /* the port's `received_bytes` when it last used up or changed its window */
    uint64_t unread_ms;          /* since when it has unread deliveries and has not been seen reading, or 0 */
    uint64_t acked_bytes;        /* what its client had received at the last check */
    uint32_t declined_bytes;     /* of the first declined delivery, until the port asks for it again */
    uint64_t declined_up_to;     /* the number of the last one */
    struct list charged_link, claimed_link, unread_link, declined_link;
};

struct get_reservation {
    struct memory_claim claim;
    struct question *get;
    struct port *port;
};

struct delivery_budget {
    uint64_t bytes, bytes_max, windows;
    struct list charged;          /* The oldest come first. */
    struct list claimed;          /* the windows whose claims have been granted */
    struct list unread;           /* the windows with `unread_ms` */
    struct list declined;         /* those with `declined_bytes` */
    struct unacked_budget unacked;
};

void delivery_budget_open(struct broker *b)
{
    struct delivery_budget *budget = b->ports->delivery_budget = mem_zalloc(sizeof *budget);
    list_init(&budget->charged);
    list_init(&budget->claimed);
    list_init(&budget->unread);
    list_init(&budget->declined);
    delivery_budget_set_watermark(b, 0);
}

void delivery_budget_close(struct broker *b)
{
    CHECK(!b->ports->delivery_budget->bytes);
    unacked_budget_close(b);
    mem_free(b->ports->delivery_budget);
}

struct unacked_budget *unacked_budget_of(const struct broker *b)
{
    return &b->ports->delivery_budget->unacked;
}

void delivery_budget_set_watermark(struct broker *b, uint64_t watermark)
{
    struct delivery_budget *budget = b->ports->delivery_budget;
    budget->bytes_max =
        u64_max(memory_budget_bytes(watermark, MEMORY_DELIVERIES, b->params.shard_count), BUDGET_BYTES_MIN);
}

void delivery_budget_set_bytes(struct broker *b, uint64_t bytes)
{
    b->ports->delivery_budget->bytes_max = bytes;
}

/* --- charges --- */

static struct delivery_budget *budget_of(const struct delivery_window *w)
{
    return w->budget;
}

static uint64_t unread_bytes(const struct delivery_window *w)
{
    return w->port->in_hand_bytes - w->port->received_bytes;
}

static uint64_t pooled_bytes(const struct delivery_window *w)
{
    return w->pooled_from == w->port->received_bytes ? w->pooled : 0;
}

static struct memory_account *account_of(const struct delivery_window *w)
{
    return &w->budget->unacked.account;
}

static bool is_working(const struct delivery_window *w)
{
    const struct broker_connection *c = w->port->channel ? w->port->channel->connection : NULL;
    return c && !c->session->account.bytes && read_budget_acked_bytes(c) >= WORKING_BYTES;
}

static uint64_t working_share(const struct delivery_budget *budget)
{
    return u64_min((2 * budget->bytes_max - u64_min(budget->bytes, 2 * budget->bytes_max)) / WORKING_PART, PORT_WINDOW_BYTES);
}

static uint64_t free_share(const struct delivery_budget *budget)
{
    return u64_min((budget->bytes_max - u64_min(budget->bytes, budget->bytes_max)) / FREE_PART, PORT_WINDOW_BYTES);
}

static uint32_t assured_bytes(const struct delivery_budget *budget)
{
    return (uint32_t)u64_min(u64_max(budget->bytes_max / budget->windows, ASSURED_BYTES_MIN), ASSURED_BYTES_MAX);
}

static void charge(struct delivery_window *w, uint64_t bytes)
{
    struct delivery_budget *budget = budget_of(w);
    CHECK(budget->bytes >= w->charged);
    budget->bytes += bytes - w->charged;
    if (!bytes) list_remove(&w->charged_link);
    else if (!w->charged) list_append(&budget->charged, &w->charged_link);
    w->charged = bytes;
}

static void recharge(struct delivery_window *w)
{
    uint64_t bytes = u64_max(u64_max(w->current.bytes, w->previous_bytes), unread_bytes(w) - pooled_bytes(w));
    charge(w, bytes > u64_max(w->assured, w->claim.bytes) ? bytes : 0);
}

/* The group forgets what it has asked for, and asks again if the new window is too small. */
static void set_window(struct delivery_window *w, uint64_t bytes, bool is_paused)
{
    struct port *p = w->port;
    w->assured = assured_bytes(budget_of(w));
    w->previous_bytes = (uint32_t)u64_max(w->previous_bytes, w->current.bytes);
    w->current = (struct command_window){(uint32_t)u64_max(bytes, w->assured), is_paused};
    p->window_bytes = (uint32_t)u64_min(w->current.bytes, PORT_WINDOW_BYTES);
    w->used_from = p->received_bytes;
    w->used_ms = p->broker->now_ms;
    w->is_for_one_message = false;
    command_window_encode(port_write(p), w->current);
    w->command_number = p->last_number;
    recharge(w);
}

static void ask_for_declined(struct delivery_window *w)
{
    w->declined_bytes = 0;
    list_remove(&w->declined_link);
    port_hello_soon(w->port);
}

static void widen(struct memory_claim *claim)
{
    struct delivery_window *w = LIST_ITEM(claim, struct delivery_window, claim);
    set_window(w, claim->bytes / OUTPUT_COPIES, false);
    if (w->declined_bytes) ask_for_declined(w);
    w->is_for_one_message = true;
    list_remove(&w->claimed_link);
    list_append(&w->budget->claimed, &w->claimed_link);
}

static void release_claim(struct delivery_window *w)
{
    memory_claim_release(account_of(w), &w->claim);
    list_remove(&w->claimed_link);
    recharge(w);
}

/* --- a port's window --- */

void delivery_window_open(struct port *p)
{
    if (p->window) return;
    struct delivery_window *w = p->window = mem_zalloc(sizeof *w);
    *w = (struct delivery_window){.port = p, .budget = p->broker->ports->delivery_budget, .used_ms = p->broker->now_ms};
    w->claim = (struct memory_claim){.use = USE_OUTPUT, .granted = widen};
    list_init(&w->charged_link);
    list_init(&w->claimed_link);
    list_init(&w->unread_link);
    list_init(&w->declined_link);
    budget_of(w)->windows++;
    uint64_t bytes = free_share(budget_of(w));
    if (bytes < PORT_WINDOW_BYTES) set_window(w, bytes, false);
    else w->current.bytes = PORT_WINDOW_BYTES;
    recharge(w);
}

void delivery_window_close(struct port *p)
{
    struct delivery_window *w = p->window;
    if (!w) return;
    release_claim(w);
    charge(w, 0);
    budget_of(w)->windows--;
    list_remove(&w->unread_link);
    list_remove(&w->declined_link);
    mem_free(w);
    p->window = NULL;
}

/* A port that asks again gives its claim back first, so that it does not pass those that wait. */
static void claim_window(struct delivery_window *w, uint32_t bytes)
{
    uint64_t wanted = (uint64_t)OUTPUT_COPIES * bytes;
    if (w->claim.wanted_bytes >= wanted) return;
    release_claim(w);
    read_budget_charge_unread(w->port->broker);
    if (memory_claim_request(account_of(w), &w->claim, wanted, w->port->broker->now_ms)) widen(&w->claim);
    else if (w->is_for_one_message) set_window(w, 0, false);
}

void delivery_window_request(struct port *p, uint32_t bytes)
{
    if (!delivery_window_has_declined(p)) claim_window(p->window, bytes);
}

uint64_t delivery_window_claimed_bytes(const struct port *p)
{
    return p->window && unread_bytes(p->window) ? p->window->claim.bytes / OUTPUT_COPIES : 0;
}

void delivery_window_note_pooled(struct port *p, uint64_t bytes)
{
    p->window->pooled = pooled_bytes(p->window) + bytes;
    p->window->pooled_from = p->received_bytes;
}

/* --- deliveries beyond the window --- */

static bool fits_window(const struct delivery_window *w, uint32_t bytes)
{
    uint64_t window = u64_max(w->current.bytes, w->previous_bytes);
    return unread_bytes(w) < window && bytes <= window_message_bytes_max(window);
}

/* Small messages cannot move to files, so they must leave a part of the second budget to the clients that read. */
static bool fits_budget(const struct delivery_window *w, uint32_t bytes)
{
    if (bytes <= OUTPUT_COPIED_MAX) return w->budget->bytes < 3 * w->budget->bytes_max / 2;
    struct memory_claim claim = {.use = USE_OUTPUT}; /* The body is about to move to the pool. */
    read_budget_charge_unread(w->port->broker);
    bool fits = memory_claim_try(account_of(w), &claim, bytes, w->port->broker->now_ms);
    memory_claim_release(account_of(w), &claim);
    return fits;
}

/* Such a port must not wait for the memory that it holds itself. */
static bool has_reserved_get(const struct port *p)
{
    LIST_FOR(&p->questions, link) {
        const struct question *q = LIST_ITEM(link, struct question, port_link);
        if (q->reservation && q->reservation->claim.bytes) return true;
    }
    return false;
}

/* A client that awaits a reply may take no deliveries until it has that, so it needs room for all of them. */
static void retry_declined(struct delivery_window *w)
{
    if (!port_is_synced(w->port)) return;
    if (has_reserved_get(w->port) || (!unread_bytes(w) && fits_window(w, w->declined_bytes))) ask_for_declined(w);
    else if (!unread_bytes(w)) claim_window(w, w->declined_bytes);
    else if (!list_empty(&w->port->questions))
        claim_window(w, (uint32_t)u64_max(unread_bytes(w) + w->declined_bytes, PORT_WINDOW_BYTES));
}

static bool must_decline(const struct delivery_window *w, const struct effect *e)
{
    const struct port *p = w->port;
    if (fits_window(w, e->content.size) || fits_budget(w, e->content.size)) return false;
    bool is_next = e->dseq == p->in_hand + 1 || e->dseq <= p->retold;
    return is_next && e->consumer && !has_reserved_get(p);
}

bool delivery_window_accepts(struct port *p, const struct effect *delivery)
{
    struct delivery_window *w = p->window;
    if (!w->declined_bytes) {
        if (!must_decline(w, delivery)) return true;
        w->declined_bytes = delivery->content.size;
        list_append(&budget_of(w)->declined, &w->declined_link);
        retry_declined(w);
    }
    w->declined_up_to = u64_max(w->declined_up_to, delivery->dseq);
    return false;
}

bool delivery_window_has_declined(const struct port *p)
{
    return p->window && p->in_hand < p->window->declined_up_to;
}

/* --- growing and shrinking --- */

static void grow_if_used(struct delivery_window *w)
{
    if (w->port->received_bytes - w->used_from < w->current.bytes) return;
    w->used_from = w->port->received_bytes;
    w->used_ms = w->port->broker->now_ms;
    uint64_t share = free_share(budget_of(w)), spare = working_share(budget_of(w));
    if (spare > u64_max(share, (uint64_t)2 * w->current.bytes) && is_working(w)) share = spare;
    uint64_t bytes = u64_min((uint64_t)GROWTH_FACTOR * w->current.bytes, share);
    if (bytes <= w->current.bytes) return;
    if (!w->claim.wanted_bytes) release_claim(w);
    set_window(w, bytes, false);
}

static bool must_make_way(struct delivery_window *w)
{
    return w->is_for_one_message && memory_claims_waiting(account_of(w), USE_OUTPUT);
}

/* The claim covers the larger window, and then whatever the pool does not count of its message. */
static void end_claim_if_unused(struct delivery_window *w)
{
    if (!w->claim.bytes || w->is_for_one_message || w->command_number) return;
    if (unread_bytes(w) - pooled_bytes(w) <= u64_max(w->current.bytes, w->claim.bytes / OUTPUT_COPIES / 2)) release_claim(w);
    else memory_claim_note_resident(account_of(w), &w->claim, w->claim.bytes);
}

static void note_unread(struct delivery_window *w)
{
    if (!unread_bytes(w) == !w->unread_ms) return;
    list_remove(&w->unread_link);
    w->unread_ms = unread_bytes(w) ? w->port->broker->now_ms : 0;
    if (w->unread_ms) list_append(&budget_of(w)->unread, &w->unread_link);
}

/* A paused port can lose messages to a length limit or a TTL, so a client that works through a burst is not paused. */
static bool has_stopped_reading(struct delivery_window *w, uint64_t for_ms)
{
    const struct broker_connection *c = w->port->channel->connection;
    if (c->broker->now_ms - w->unread_ms < for_ms) return false;
    uint64_t before = w->acked_bytes;
    w->acked_bytes = read_budget_acked_bytes(c);
    if (w->acked_bytes - before < READING_BYTES_MIN) return true;
    w->unread_ms = c->broker->now_ms;
    return false;
}

void delivery_window_update(struct port *p)
{
    struct delivery_window *w = p->window;
    struct delivery_budget *budget = budget_of(w);
    if (p->applied >= w->command_number) w->command_number = w->previous_bytes = 0;
    recharge(w);
    note_unread(w);
    if (w->current.is_paused) {
        if (!unread_bytes(w)) set_window(w, 0, false);
    } else if (unread_bytes(w) > (uint64_t)2 * w->current.bytes && !free_share(budget) &&
               has_stopped_reading(w, STUCK_MS)) {
        set_window(w, 0, true);
    } else if (!w->command_number) {
        if (must_make_way(w)) set_window(w, 0, false);
        else grow_if_used(w);
    }
    end_claim_if_unused(w);
    if (w->declined_bytes) retry_declined(w);
}

/* Otherwise each stuck client would get a default window as soon as its queue is about to lose messages. */
static void pause_stuck(struct delivery_budget *budget)
{
    LIST_FOR(&budget->unread, link) {
        struct delivery_window *w = LIST_ITEM(link, struct delivery_window, unread_link);
        if (w->current.bytes >= PORT_WINDOW_BYTES || w->current.is_paused || !unread_bytes(w)) continue;
        if (port_is_synced(w->port) && has_stopped_reading(w, IDLE_MS)) set_window(w, 0, true);
    }
}

static void shrink(struct delivery_window *w, uint64_t bytes)
{
    if (!w->command_number && port_is_synced(w->port)) set_window(w, bytes, false);
}

static bool is_idle(const struct delivery_window *w)
{
    return w->port->broker->now_ms - w->used_ms >= IDLE_MS;
}

void delivery_budget_tick(struct broker *b)
{
    struct delivery_budget *budget = b->ports->delivery_budget;
    LIST_FOR_SAFE(&budget->declined, link) retry_declined(LIST_ITEM(link, struct delivery_window, declined_link));
    pause_stuck(budget);
    LIST_FOR_SAFE(&budget->claimed, link) {
        struct delivery_window *w = LIST_ITEM(link, struct delivery_window, claimed_link);
        if (must_make_way(w)) shrink(w, 0);
        else if (w->is_for_one_message && is_idle(w)) shrink(w, unread_bytes(w) ? 0 : free_share(budget));
        end_claim_if_unused(w);
    }
    if (budget->bytes < budget->bytes_max / 2) return;
    LIST_FOR(&budget->charged, link) {
        struct delivery_window *w = LIST_ITEM(link, struct delivery_window, charged_link);
        if (is_idle(w) && w->current.bytes > u64_max(w->assured, assured_bytes(budget))) shrink(w, 0);
    }
}

/* --- basic.get --- */

bool delivery_get_must_reserve(const struct broker *b)
{
    const struct delivery_budget *budget = b->ports->delivery_budget;
    uint64_t used = budget->bytes + read_budget_pool(b)->bytes + memory_account_of(b)->held_bytes[USE_OUTPUT];
    return used + ((uint64_t)FREE_PART * PORT_WINDOW_BYTES) > budget->bytes_max;
}

static void repeat_get(struct memory_claim *claim)
{
    struct question *q = LIST_ITEM(claim, struct get_reservation, claim)->get;
    struct port *p = LIST_ITEM(claim, struct get_reservation, claim)->port;
    command_get_encode(port_write(p), q->queue_id, q->get_flags & ~GET_IF_SMALL);
    question_on(q, p);
}

void delivery_get_reserve(struct question *q, uint32_t bytes)
{
    if (q->reservation) return; /* A new leader has repeated the reply. */
    struct get_reservation *r = q->reservation = mem_alloc(sizeof *r);
    *r = (struct get_reservation){{.use = USE_OUTPUT, .granted = repeat_get}, q, q->port};
    read_budget_charge_unread(q->broker);
    if (memory_claim_request(memory_account_of(q->broker), &r->claim, (uint64_t)OUTPUT_COPIES * bytes, q->broker->now_ms))
        repeat_get(&r->claim);
}

bool delivery_get_waits(const struct question *q)
{
    if (q->port && q->port->window && q->port->window->declined_bytes && port_is_synced(q->port)) return true;
    return q->reservation && !q->reservation->claim.bytes;
}

void delivery_get_release(struct question *q)
{
    if (q->reservation) memory_claim_release(memory_account_of(q->broker), &q->reservation->claim);
    mem_free(q->reservation);
    q->reservation = NULL;
}
