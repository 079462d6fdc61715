#include "node/queue/port/delivery_budget.h"

#include "base/memory_budget.h"
#include "base/u64.h"
#include "node/queue/machine/queue_machine.h"
#include "node/queue/machine/window.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/unacked_budget.h"
#include "router/members.h"

enum {
    BUDGET_BYTES_MIN =
        8 << 20,   /* A low watermark is also a way to stop publishers, while consumers drain the queues. */
    FREE_PART = 8, /* A window takes at most one part in so many of the free budget. */
    GROWTH_FACTOR = 4,
    ASSURED_BYTES_MIN =
        256, /* The assured window is the budget divided by the number of windows, within these bounds. */
    ASSURED_BYTES_MAX = 32 << 10,
    LARGE_BUDGETS = 4,            /* A large message is not copied to the output as a whole, so more of them fit. */
    MODEST_PART = 16,             /* Messages up to this part of the budget go first, and have one more budget. */
    IDLE_MS = 1000,               /* in which a port has not used up its window */
    STUCK_MS = 50,                /* in which a client has not read what exceeds its window */
    READING_BYTES_MIN = 32 << 10, /* that a client must receive in either of these times to count as reading */
    UNACKED_BYTES = 300,
    UNACKED_MIN = 1 << 16, /* This is more than any prefetch count. */
};

struct delivery_window {
    struct port *port;
    struct command_window current;
    uint32_t assured;            /* the part of it that is not charged */
    uint32_t previous_bytes;     /* the largest window that the group may still use ... */
    uint64_t command_number;     /* ... until it has applied this command; 0 once it has */
    uint32_t needed;             /* while it waits for the memory of a large message */
    bool is_for_one_message;     /* It has got that memory. */
    uint64_t charged;            /* to the budget */
    uint64_t used_from, used_ms; /* the port's `received_bytes` when it last used up or changed its window */
    uint64_t unread_ms;          /* since when it has unread deliveries and has not been seen reading, or 0 */
    uint64_t acked_bytes;        /* what its client had received at the last check */
    uint64_t limited_at;         /* the port's `in_hand` when its unacknowledged messages were last limited */
    struct list charged_link, waiting_link, unread_link;
};

struct delivery_budget {
    uint64_t bytes, bytes_max, unacked_max, windows;
    struct list charged, waiting; /* The oldest come first. */
    struct list unread;           /* the windows with `unread_ms` */
    struct unacked_budget unacked;
};

static uint64_t most(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

void delivery_budget_open(struct broker *b)
{
    struct delivery_budget *budget = b->ports->delivery_budget = mem_zalloc(sizeof *budget);
    list_init(&budget->charged);
    list_init(&budget->waiting);
    list_init(&budget->unread);
    budget->unacked.assured = UNACKED_ASSURED;
    delivery_budget_set_watermark(b, 0);
}

void delivery_budget_close(struct broker *b)
{
    CHECK(!b->ports->delivery_budget->bytes);
    unacked_budget_close(unacked_budget_of(b));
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
        most(memory_budget_bytes(watermark, MEMORY_DELIVERIES, b->params.shard_count), BUDGET_BYTES_MIN);
    budget->unacked_max =
        u64_min(most(memory_budget_bytes(watermark, MEMORY_UNACKED, 1) / UNACKED_BYTES, UNACKED_MIN), INT32_MAX);
    budget->unacked.messages_max = most(budget->unacked_max / b->params.shard_count, UNACKED_MIN);
}

void delivery_budget_set_bytes(struct broker *b, uint64_t bytes)
{
    b->ports->delivery_budget->bytes_max = bytes;
}

/* --- charges --- */

static struct delivery_budget *budget_of(const struct delivery_window *w)
{
    return w->port->broker->ports->delivery_budget;
}

static uint64_t unread_bytes(const struct delivery_window *w)
{
    return w->port->in_hand_bytes - w->port->received_bytes;
}

static uint64_t free_share(const struct delivery_budget *budget)
{
    return u64_min((budget->bytes_max - u64_min(budget->bytes, budget->bytes_max)) / FREE_PART, PORT_WINDOW_BYTES);
}

static uint32_t assured_bytes(const struct delivery_budget *budget)
{
    return (uint32_t)u64_min(most(budget->bytes_max / budget->windows, ASSURED_BYTES_MIN), ASSURED_BYTES_MAX);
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
    uint64_t bytes = most(most(w->current.bytes, w->previous_bytes), unread_bytes(w));
    charge(w, bytes > w->assured ? bytes : 0);
}

/* The group forgets what it has asked for, and asks again if the new window is too small. */
static void set_window(struct delivery_window *w, uint64_t bytes, bool is_paused)
{
    struct port *p = w->port;
    w->assured = assured_bytes(budget_of(w));
    w->previous_bytes = (uint32_t)most(w->previous_bytes, w->current.bytes);
    w->current = (struct command_window){(uint32_t)most(bytes, w->assured), is_paused};
    p->window_bytes = (uint32_t)u64_min(w->current.bytes, PORT_WINDOW_BYTES);
    w->used_from = p->received_bytes;
    w->used_ms = p->broker->now_ms;
    w->is_for_one_message = false;
    command_window_encode(port_write(p), w->current);
    w->command_number = p->last_number;
    recharge(w);
}

static bool has_windows(const struct broker *b)
{
    return topology_level(b->params.topology) >= LEVEL_OF_VERSION_1_1;
}

static bool needs_little(const struct delivery_window *w)
{
    return w->needed <= budget_of(w)->bytes_max / MODEST_PART;
}

/* The last message may exceed the budget, so that one of any size gets through. */
static void serve_waiting(struct delivery_budget *budget)
{
    while (!list_empty(&budget->waiting)) {
        struct delivery_window *w = LIST_ITEM(budget->waiting.next, struct delivery_window, waiting_link);
        if (budget->bytes >= (LARGE_BUDGETS + needs_little(w)) * budget->bytes_max) return;
        list_remove(&w->waiting_link);
        set_window(w, w->needed, false);
        w->is_for_one_message = true;
    }
}

/* --- a port's window --- */

void delivery_window_open(struct port *p)
{
    if (p->window) return;
    struct delivery_window *w = p->window = mem_zalloc(sizeof *w);
    *w = (struct delivery_window){.port = p, .used_ms = p->broker->now_ms};
    list_init(&w->charged_link);
    list_init(&w->waiting_link);
    list_init(&w->unread_link);
    budget_of(w)->windows++;
    uint64_t bytes = free_share(budget_of(w));
    if (bytes < PORT_WINDOW_BYTES && has_windows(p->broker)) set_window(w, bytes, false);
    else w->current.bytes = PORT_WINDOW_BYTES;
    recharge(w);
}

void delivery_window_close(struct port *p)
{
    struct delivery_window *w = p->window;
    if (!w) return;
    charge(w, 0);
    budget_of(w)->windows--;
    list_remove(&w->waiting_link);
    list_remove(&w->unread_link);
    mem_free(w);
    p->window = NULL;
}

void delivery_window_request(struct port *p, uint32_t bytes)
{
    struct delivery_window *w = p->window;
    w->needed = bytes;
    struct list *waiting = &budget_of(w)->waiting, *behind = waiting;
    while (needs_little(w) && behind->previous != waiting &&
           !needs_little(LIST_ITEM(behind->previous, struct delivery_window, waiting_link)))
        behind = behind->previous;
    if (list_empty(&w->waiting_link)) list_insert_before(behind, &w->waiting_link);
    serve_waiting(budget_of(w));
}

/* A consumer without a prefetch count may never acknowledge. This is repeated, because basic.qos can lift the limit. */
static void limit_unacked(struct delivery_window *w)
{
    struct port *p = w->port;
    if (p->in_hand - w->limited_at < budget_of(w)->unacked_max / 2) return;
    w->limited_at = p->in_hand;
    if (!p->channel->limit) command_limit_encode(port_write(p), (uint32_t)budget_of(w)->unacked_max);
}

static void grow_if_used(struct delivery_window *w)
{
    if (w->port->received_bytes - w->used_from < w->current.bytes) return;
    w->used_from = w->port->received_bytes;
    w->used_ms = w->port->broker->now_ms;
    uint64_t bytes = u64_min((uint64_t)GROWTH_FACTOR * w->current.bytes, free_share(budget_of(w)));
    if (bytes > w->current.bytes) set_window(w, bytes, false);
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
    if (c->acked_bytes) w->acked_bytes = c->acked_bytes(c->touched_arg);
    if (w->acked_bytes - before < READING_BYTES_MIN) return true;
    w->unread_ms = c->broker->now_ms;
    return false;
}

void delivery_window_update(struct port *p)
{
    struct delivery_window *w = p->window;
    struct delivery_budget *budget = budget_of(w);
    if (p->applied >= w->command_number) w->command_number = w->previous_bytes = 0;
    limit_unacked(w);
    recharge(w);
    note_unread(w);
    if (w->current.is_paused) {
        if (!unread_bytes(w)) set_window(w, 0, false);
    } else if (unread_bytes(w) > (uint64_t)2 * w->current.bytes && !free_share(budget) && has_windows(p->broker) &&
               has_stopped_reading(w, STUCK_MS)) {
        set_window(w, 0, true);
    } else if (!w->command_number) {
        if (w->is_for_one_message && !list_empty(&budget->waiting)) set_window(w, 0, false);
        else grow_if_used(w);
    }
    serve_waiting(budget);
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

void delivery_budget_tick(struct broker *b)
{
    struct delivery_budget *budget = b->ports->delivery_budget;
    serve_waiting(budget);
    pause_stuck(budget);
    if (budget->bytes < budget->bytes_max / 2 || !has_windows(b)) return;
    LIST_FOR(&budget->charged, link) {
        struct delivery_window *w = LIST_ITEM(link, struct delivery_window, charged_link);
        bool is_idle = b->now_ms - w->used_ms >= IDLE_MS || (w->is_for_one_message && !list_empty(&budget->waiting));
        bool is_reducible = w->current.bytes > most(w->assured, assured_bytes(budget));
        if (is_idle && is_reducible && !w->command_number && port_is_synced(w->port)) set_window(w, 0, false);
    }
}
