#include "node/queue/port/read_budget.h"

#include "base/memory_budget.h"
#include "node/queue/content/range_limit.h"
#include "node/queue/port/port_internal.h"

enum {
    BUDGET_BYTES_MIN = 32 << 20, /* of a shard */
    DROP_MS = 250,               /* after which a consumer has to drop its result */
    HOLD_MS = 30000,             /* after which a connection has to make way, ... */
    PROGRESS_BYTES = 32 << 10,   /* ... unless it has received so much meanwhile */
    RESERVATION_MS = 500,        /* at first; it doubles for a reader whose result has not come in time */
    CLOSE_EVERY_MS = 250,
    CONNECTION_FORCED = 320,
    REPLY_MS = 500, /* for a reply to reach the output */
};

enum { GENERAL, RETAINED, BUDGETS };

struct read_budget {
    struct list waiting, reserved, held; /* The oldest come first. */
    uint64_t bytes, bytes_max;           /* Of the last two lists. */
    uint64_t small_bytes, next_close_ms, last_ticket;
    bool has_refused_reply; /* Since the last tick. */
};

struct read_hold {
    struct list link;
    struct read_budget *budget;
    const struct list *list; /* The one that it is in. */
    struct broker_connection *connection;
    struct read_claim *claim; /* NULL: Only the output is left. */
    uint64_t bytes, since_ms, kept_until_ms;
    uint64_t acked_bytes, progress_ms; /* as of its connection's last progress */
};

static struct read_budget *budget_of(const struct broker_connection *c, const struct read_claim *claim)
{
    return &c->broker->ports->read_budgets[claim && claim->is_retained ? RETAINED : GENERAL];
}

void read_budget_open(struct broker *b)
{
    struct read_budget *all = b->ports->read_budgets = mem_zalloc(BUDGETS * sizeof *all);
    for (struct read_budget *budget = all; budget < all + BUDGETS; budget++) {
        list_init(&budget->waiting);
        list_init(&budget->reserved);
        list_init(&budget->held);
    }
    read_budget_set_bounds(b, RANGE_SMALL_BYTES, UINT64_MAX);
}

static void destroy_hold(struct read_hold *hold)
{
    if (hold->list != &hold->budget->waiting) hold->budget->bytes -= hold->bytes;
    if (hold->claim) hold->claim->hold = NULL;
    list_remove(&hold->link);
    mem_free(hold);
}

void read_budget_close(struct broker *b)
{
    for (int i = 0; i < BUDGETS; i++)
        LIST_FOR_SAFE(&b->ports->read_budgets[i].held, link) destroy_hold(LIST_ITEM(link, struct read_hold, link));
    mem_free(b->ports->read_budgets);
}

void read_budget_set_bounds(struct broker *b, uint64_t small_bytes, uint64_t bytes_max)
{
    for (int i = 0; i < BUDGETS; i++) {
        b->ports->read_budgets[i].small_bytes = small_bytes;
        b->ports->read_budgets[i].bytes_max = bytes_max;
    }
}

void read_budget_set_watermark(struct broker *b, uint64_t watermark)
{
    for (int i = 0; i < BUDGETS; i++) {
        uint64_t share =
            memory_budget_bytes(watermark, i == RETAINED ? MEMORY_RETAINED : MEMORY_READS, b->params.shard_count);
        b->ports->read_budgets[i].bytes_max = share > BUDGET_BYTES_MIN ? share : BUDGET_BYTES_MIN;
    }
}

static struct read_hold *add_hold(struct list *list, struct broker_connection *c, struct read_claim *claim,
                                  uint64_t bytes)
{
    struct read_hold *hold = mem_alloc(sizeof *hold);
    *hold = (struct read_hold){
        .list = list, .connection = c, .claim = claim, .bytes = bytes, .since_ms = c->broker->now_ms};
    list_append(list, &hold->link);
    hold->budget = budget_of(c, claim);
    if (list != &hold->budget->waiting) hold->budget->bytes += bytes;
    if (claim) claim->hold = hold;
    return hold;
}

/* The last result may exceed the budget, so that one of any size gets through. */
static bool has_room(const struct read_budget *budget)
{
    return budget->bytes < budget->bytes_max;
}

/* Requests could wait for the room that they hold themselves, so the oldest one may exceed the budget. Returns its
 * connection, or NULL. */
static const struct broker_connection *oldest_request(const struct read_budget *budget)
{
    if (list_empty(&budget->held)) return NULL;
    const struct read_hold *hold = LIST_ITEM(budget->held.next, struct read_hold, link);
    return hold->claim && hold->claim->is_part_of_request ? hold->connection : NULL;
}

/* The node's own connections must not be closed. */
static bool is_counted(const struct broker_connection *c, uint64_t bytes)
{
    return bytes > budget_of(c, NULL)->small_bytes && !c->hidden;
}

/* A Kafka request gives up after a few seconds. If its retry began at the end of a long line, it would never be served. */
static void wait_in_line(struct read_claim *claim, struct broker_connection *c, uint64_t bytes)
{
    struct read_budget *budget = budget_of(c, claim);
    if (!claim->ticket) claim->ticket = ++budget->last_ticket;
    struct list *ahead = budget->waiting.previous;
    while (ahead != &budget->waiting && LIST_ITEM(ahead, struct read_hold, link)->claim->ticket > claim->ticket)
        ahead = ahead->previous;
    struct read_hold *hold = add_hold(&budget->waiting, c, claim, bytes);
    list_remove(&hold->link);
    list_insert_before(ahead->next, &hold->link);
}

bool read_claim_admit(struct read_claim *claim, struct broker_connection *c, uint64_t bytes)
{
    struct read_budget *budget = budget_of(c, claim);
    bool is_reserved = claim->hold && claim->hold->list == &budget->reserved;
    if (is_reserved) read_claim_release(claim);
    if (!is_counted(c, bytes)) return true;
    read_claim_release(claim);
    bool fits = is_reserved || c == oldest_request(budget) || (has_room(budget) && list_empty(&budget->waiting));
    if (fits) {
        claim->ticket = claim->expired_reservations = 0;
        add_hold(&budget->held, c, claim, bytes);
    } else {
        wait_in_line(claim, c, bytes);
    }
    return fits;
}

void read_claim_release(struct read_claim *claim)
{
    struct read_hold *hold = claim->hold;
    if (!hold) return;
    hold->claim = NULL;
    claim->hold = NULL;
    if (hold->list != &hold->budget->held) destroy_hold(hold);
}

bool read_budget_admit_reply(struct broker_connection *c, uint64_t bytes)
{
    struct read_budget *budget = budget_of(c, NULL);
    if (bytes <= RANGE_SMALL_BYTES || c->hidden) return true;
    bool fits = has_room(budget);
    if (fits) add_hold(&budget->held, c, NULL, bytes)->kept_until_ms = c->broker->now_ms + REPLY_MS;
    else budget->has_refused_reply = true;
    return fits;
}

void read_budget_forget(struct broker_connection *c)
{
    for (int i = 0; i < BUDGETS; i++) {
        LIST_FOR_SAFE(&c->broker->ports->read_budgets[i].held, link) {
            struct read_hold *hold = LIST_ITEM(link, struct read_hold, link);
            if (hold->connection == c) destroy_hold(hold);
        }
    }
}

/* A closing session wants no deliveries, and may wait long for its client's reply. */
static bool has_drained(struct session *s)
{
    return session_is_closing(s) ? !session_output_bytes(s) : session_wants_deliveries(s);
}

static void flush(struct broker *b, struct read_budget *budget)
{
    LIST_FOR_SAFE(&budget->held, link) {
        struct read_hold *hold = LIST_ITEM(link, struct read_hold, link);
        if (!hold->claim && b->now_ms >= hold->kept_until_ms && has_drained(hold->connection->session))
            destroy_hold(hold);
    }
    const struct broker_connection *oldest = oldest_request(budget);
    LIST_FOR_SAFE(&budget->waiting, link) {
        struct read_hold *hold = LIST_ITEM(link, struct read_hold, link);
        if (!has_room(budget) && !oldest) break;
        if (!has_room(budget) && hold->connection != oldest) continue;
        list_remove(link);
        list_append(&budget->reserved, link);
        hold->list = &budget->reserved;
        hold->since_ms = b->now_ms;
        budget->bytes += hold->bytes;
        hold->claim->ask_again(hold->claim->arg);
    }
}

static void drop_idle_results(struct broker *b, struct read_budget *budget)
{
    LIST_FOR_SAFE(&budget->held, link) {
        struct read_hold *hold = LIST_ITEM(link, struct read_hold, link);
        const struct read_claim *claim = hold->claim;
        if (b->now_ms < hold->since_ms + DROP_MS) return;
        if (claim && claim->drop && has_drained(hold->connection->session) && claim->drop(claim->arg))
            destroy_hold(hold);
    }
}

/* The session's output would not show a slow client's progress, because the socket's buffer can hold megabytes. */
static void note_progress(struct broker *b, struct read_budget *budget)
{
    LIST_FOR(&budget->held, link) {
        struct read_hold *hold = LIST_ITEM(link, struct read_hold, link);
        const struct broker_connection *c = hold->connection;
        uint64_t bytes = c->acked_bytes && session_output_bytes(c->session) ? c->acked_bytes(c->touched_arg) : 0;
        if (bytes < hold->acked_bytes + PROGRESS_BYTES) continue;
        hold->acked_bytes = bytes;
        hold->progress_ms = b->now_ms;
    }
}

static void close_oldest(struct broker *b, struct read_budget *budget)
{
    LIST_FOR(&budget->held, link) {
        const struct read_hold *hold = LIST_ITEM(link, struct read_hold, link);
        struct broker_connection *c = hold->connection;
        if (b->now_ms < hold->since_ms + HOLD_MS) return;
        if (session_is_closing(c->session) || b->now_ms < hold->progress_ms + HOLD_MS) continue;
        budget->next_close_ms = b->now_ms + CLOSE_EVERY_MS;
        session_close(c->session, CONNECTION_FORCED,
                      "other clients need the memory of a large read; consume faster, or raise the memory watermark",
                      b->now_ms);
        connection_touched(c);
        return;
    }
}

static void tick(struct broker *b, struct read_budget *budget)
{
    LIST_FOR_SAFE(&budget->reserved, link) { /* Retention or an outage can keep the result from coming again. */
        struct read_hold *hold = LIST_ITEM(link, struct read_hold, link);
        uint64_t timeout_ms = (uint64_t)RESERVATION_MS << hold->claim->expired_reservations;
        if (b->now_ms < hold->since_ms + timeout_ms) continue;
        hold->claim->expired_reservations += timeout_ms < HOLD_MS;
        destroy_hold(hold);
    }
    flush(b, budget);
    note_progress(b, budget);
    bool is_needed = budget->has_refused_reply || !list_empty(&budget->waiting);
    budget->has_refused_reply = false;
    if (!is_needed) return;
    drop_idle_results(b, budget);
    if (!has_room(budget) && b->now_ms >= budget->next_close_ms) close_oldest(b, budget);
    flush(b, budget);
}

static void visit_used(struct broker *b, void (*visit)(struct broker *b, struct read_budget *budget))
{
    for (struct read_budget *budget = b->ports->read_budgets; budget < b->ports->read_budgets + BUDGETS; budget++)
        if (budget->bytes || !list_empty(&budget->waiting)) visit(b, budget);
}

void read_budget_flush(struct broker *b)
{
    visit_used(b, flush);
}

void read_budget_tick(struct broker *b)
{
    visit_used(b, tick);
}

void read_budget_watch(struct broker_connection *c, uint64_t (*acked_bytes)(void *arg))
{
    c->acked_bytes = acked_bytes;
}
