#include "node/queue/port/read_budget.h"

#include "base/memory_budget.h"
#include "node/queue/client/output_spill.h"
#include "node/queue/client/protocol.h"
#include "node/queue/content/range_limit.h"
#include "node/queue/port/delivery_budget.h"
#include "node/queue/port/port_internal.h"

enum {
    BUDGET_BYTES_MIN = 32 << 20, /* of a shard */
    DROP_MS = 250,               /* after which a consumer has to drop its result */
    HOLD_MS = 30000,             /* after which a connection has to make way, ... */
    PROGRESS_BYTES = 32 << 10,   /* ... unless it has received so much meanwhile */
    RESERVATION_MS = 500,        /* at first; it doubles for a reader whose result has not come in time */
    WORKING_BYTES = 1 << 20,
    OUTPUT_PART = 8, /* of the budget, which the readers of small messages divide for their output */
    READER_BYTES_MIN = 16 << 10,
    SHARE_BYTES_MIN = 64 << 10,
    SMALL_PART_BYTES = SHARE_BYTES_MIN / 2, /* of a request, which has one for each Raft group */
    CONNECTION_FORCED = 320,
    REPLY_MS = 500, /* for a reply to reach the output */
};

enum { GENERAL = OUTPUT_READ, RETAINED = OUTPUT_RETAINED, BUDGETS };

struct read_budget {
    struct list waiting, reserved, held; /* The oldest come first. */
    uint64_t bytes, bytes_max;           /* Of the last two lists. */
    uint64_t small_bytes, last_ticket;
    bool has_refused_reply; /* Since the last tick. */
    bool has_working;       /* A client that reads may be waiting. */
    struct output_pool *pool;
    enum output_source source;
    struct list kept;           /* The holds of small ranges, which have a budget of the same size. */
    struct map_u64 kept_ranges; /* struct kept_range, by the address of its blob */
    uint64_t kept_bytes;
};

struct kept_range {
    struct blob *blob;
    size_t holds;
};

struct read_hold {
    struct list link;
    struct read_budget *budget;
    const struct list *list; /* The one that it is in. */
    struct broker_connection *connection;
    struct read_claim *claim; /* NULL: Only the output is left. */
    uint64_t bytes, since_ms, kept_until_ms;
    uint64_t read_bytes; /* of its session's account when it was admitted */
    struct kept_range *range;
    bool is_working;
};

static struct read_budget *budget_of(const struct broker_connection *c, const struct read_claim *claim)
{
    return &c->broker->ports->read_budgets[claim && claim->is_retained ? RETAINED : GENERAL];
}

void read_budget_open(struct broker *b)
{
    struct read_budget *all = b->ports->read_budgets = mem_zalloc(BUDGETS * sizeof *all);
    struct output_pool *pool = output_pool_create();
    for (struct read_budget *budget = all; budget < all + BUDGETS; budget++) {
        budget->pool = pool;
        budget->source = (enum output_source)(budget - all);
        list_init(&budget->kept);
        list_init(&budget->waiting);
        list_init(&budget->reserved);
        list_init(&budget->held);
    }
    read_budget_set_bounds(b, RANGE_SMALL_BYTES, memory_budget_bytes(0, MEMORY_READS, 1));
}

struct output_pool *read_budget_pool(const struct broker *b)
{
    return b->ports->read_budgets->pool;
}

void read_budget_set_readers(struct broker *b, uint64_t channels)
{
    uint64_t share = b->ports->read_budgets[GENERAL].bytes_max / OUTPUT_PART / (channels ? channels : 1);
    read_budget_pool(b)->reader_high_water = share > READER_BYTES_MIN ? share : READER_BYTES_MIN;
}

/* The other half is for the responses that clients are reading. */
uint64_t read_budget_share(const struct broker *b, uint64_t reads)
{
    CHECK(reads);
    uint64_t share = b->ports->read_budgets[GENERAL].bytes_max / 2 / reads;
    return share > SHARE_BYTES_MIN ? share : SHARE_BYTES_MIN;
}

static uint64_t pooled_bytes_of(const struct session *s)
{
    return s->account.bytes[OUTPUT_READ] + s->account.bytes[OUTPUT_RETAINED] + s->account.bytes[OUTPUT_QUEUE];
}

bool read_budget_is_working(const struct broker_connection *c)
{
    return c->acked_bytes && !pooled_bytes_of(c->session) && c->acked_bytes(c->touched_arg) >= WORKING_BYTES;
}

static void release_range(struct read_hold *hold)
{
    struct kept_range *range = hold->range;
    hold->budget->kept_bytes -= hold->bytes;
    if (--range->holds) return;
    hold->budget->kept_bytes -= range->blob->size;
    map_u64_remove(&hold->budget->kept_ranges, (uintptr_t)range->blob);
    blob_unref(range->blob);
    mem_free(range);
}

static void destroy_hold(struct read_hold *hold)
{
    if (hold->range) release_range(hold);
    else if (hold->list != &hold->budget->waiting) hold->budget->bytes -= hold->bytes;
    if (hold->claim) hold->claim->hold = NULL;
    list_remove(&hold->link);
    mem_free(hold);
}

void read_budget_close(struct broker *b)
{
    for (int i = 0; i < BUDGETS; i++)
        LIST_FOR_SAFE(&b->ports->read_budgets[i].held, link) destroy_hold(LIST_ITEM(link, struct read_hold, link));
    map_u64_close(&b->ports->read_budgets[GENERAL].kept_ranges);
    output_pool_destroy(read_budget_pool(b));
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
    hold->read_bytes = c->session->account.read_bytes;
    list_append(list, &hold->link);
    hold->budget = budget_of(c, claim);
    if (list != &hold->budget->waiting) hold->budget->bytes += bytes;
    if (claim) claim->hold = hold;
    return hold;
}

void read_claim_keep(struct read_claim *claim, struct broker_connection *c, struct blob *blob, uint64_t own_bytes)
{
    struct read_budget *budget = budget_of(c, claim);
    if (claim->hold || !blob || blob->size + own_bytes <= READER_BYTES_MIN) return;
    struct kept_range *range = map_u64_get(&budget->kept_ranges, (uintptr_t)blob);
    if (!range) {
        range = mem_zalloc(sizeof *range);
        range->blob = blob_ref(blob);
        map_u64_set(&budget->kept_ranges, (uintptr_t)blob, range);
        budget->kept_bytes += blob->size;
    }
    struct read_hold *hold = add_hold(&budget->kept, c, claim, 0);
    hold->range = range;
    hold->bytes = own_bytes;
    range->holds++;
    budget->kept_bytes += own_bytes;
}

static uint64_t pooled_bytes(const struct read_budget *budget)
{
    return budget->pool->bytes[budget->source];
}

/* The last result may exceed the budget, so that one of any size gets through. */
static bool has_room(const struct read_budget *budget)
{
    return budget->bytes + pooled_bytes(budget) < budget->bytes_max;
}

/* If unread bodies have used up the budget, clients that read get one result at a time from a spare one. */
static bool has_spare_room(const struct read_budget *budget)
{
    return !budget->bytes && !has_room(budget) && pooled_bytes(budget) < 5 * budget->bytes_max / 2;
}

/* Requests could wait for the room that they hold themselves, so the oldest one may exceed the budget. Returns its
 * connection, or NULL. */
static const struct broker_connection *oldest_request(const struct read_budget *budget)
{
    if (list_empty(&budget->held)) return NULL;
    const struct read_hold *hold = LIST_ITEM(budget->held.next, struct read_hold, link);
    return hold->claim && hold->claim->is_part_of_request ? hold->connection : NULL;
}

static bool is_counted(const struct read_claim *claim, const struct broker_connection *c, uint64_t bytes)
{
    const struct read_budget *budget = budget_of(c, claim);
    if (claim->is_part_of_request && bytes > SMALL_PART_BYTES) return true;
    return bytes > budget->small_bytes || (claim->has_large_bodies && pooled_bytes(budget) >= 2 * budget->bytes_max);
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
    hold->is_working = read_budget_is_working(c);
    budget->has_working |= hold->is_working;
    list_remove(&hold->link);
    list_insert_before(ahead->next, &hold->link);
}

uint32_t read_claim_limit(const struct read_claim *claim, const struct broker_connection *c)
{
    const struct read_budget *budget = budget_of(c, claim);
    if (claim->hold && claim->hold->list == &budget->reserved) return 0;
    return budget->small_bytes ? (uint32_t)budget->small_bytes : 1;
}

static void reserve(struct read_hold *hold)
{
    CHECK(hold->connection);
    list_remove(&hold->link);
    list_append(&hold->budget->reserved, &hold->link);
    hold->list = &hold->budget->reserved;
    hold->since_ms = hold->connection->broker->now_ms;
    hold->budget->bytes += hold->bytes;
    hold->claim->ask_again(hold->claim->arg);
}

void read_claim_reserve(struct read_claim *claim, struct broker_connection *c, uint64_t bytes)
{
    struct read_budget *budget = budget_of(c, claim);
    read_claim_release(claim);
    bool fits = has_room(budget) && list_empty(&budget->waiting);
    wait_in_line(claim, c, bytes);
    if (fits) reserve(claim->hold);
}

bool read_claim_admit(struct read_claim *claim, struct broker_connection *c, uint64_t bytes)
{
    struct read_budget *budget = budget_of(c, claim);
    bool is_reserved = claim->hold && claim->hold->list == &budget->reserved;
    if (is_reserved) read_claim_release(claim);
    size_t *high_water = &c->session->account.high_water;
    if (!*high_water || *high_water > budget->pool->reader_high_water) *high_water = budget->pool->reader_high_water;
    if (!is_counted(claim, c, bytes)) return true;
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

/* Returns true if the output has little that the pool does not count. */
static bool has_drained(struct session *s)
{
    return session_output_bytes(s) <= pooled_bytes_of(s) + RANGE_SMALL_BYTES;
}

/* Conversion and compression can make a result count up to three times as much as its bodies. */
static bool has_moved_to_pool(const struct read_hold *hold)
{
    uint64_t moved = hold->connection->session->account.read_bytes - hold->read_bytes;
    return moved > hold->bytes / 3;
}

static bool drop(struct read_hold *hold)
{
    const struct read_claim *claim = hold->claim;
    return claim && claim->drop && claim->drop(claim->arg);
}

static void drop_oldest_ranges(struct broker *b, struct read_budget *budget)
{
    LIST_FOR_SAFE(&budget->kept, link) {
        struct read_hold *hold = LIST_ITEM(link, struct read_hold, link);
        if (budget->kept_bytes <= budget->bytes_max || hold->since_ms == b->now_ms) return;
        if (drop(hold)) destroy_hold(hold);
    }
}

static void serve_working(struct read_budget *budget)
{
    LIST_FOR(&budget->waiting, link) {
        if (!LIST_ITEM(link, struct read_hold, link)->is_working) continue;
        reserve(LIST_ITEM(link, struct read_hold, link));
        return;
    }
    budget->has_working = false;
}

static void flush(struct broker *b, struct read_budget *budget)
{
    LIST_FOR_SAFE(&budget->held, link) {
        struct read_hold *hold = LIST_ITEM(link, struct read_hold, link);
        if (hold->claim ? !list_empty(&budget->waiting) && has_moved_to_pool(hold) && drop(hold)
                        : b->now_ms >= hold->kept_until_ms && has_drained(hold->connection->session))
            destroy_hold(hold);
    }
    drop_oldest_ranges(b, budget);
    if (budget->has_working && has_spare_room(budget)) serve_working(budget);
    while (budget->has_working && has_room(budget) && output_pool_is_spilling(budget->pool, budget->source))
        serve_working(budget);
    const struct broker_connection *oldest = oldest_request(budget);
    LIST_FOR_SAFE(&budget->waiting, link) {
        struct read_hold *hold = LIST_ITEM(link, struct read_hold, link);
        if (!has_room(budget) && !oldest) break;
        if (!has_room(budget) && hold->connection != oldest) continue;
        reserve(hold);
    }
}

static void drop_idle_results(struct broker *b, struct read_budget *budget)
{
    LIST_FOR_SAFE(&budget->held, link) {
        struct read_hold *hold = LIST_ITEM(link, struct read_hold, link);
        if (b->now_ms < hold->since_ms + DROP_MS) return;
        if (has_drained(hold->connection->session) && drop(hold)) destroy_hold(hold);
    }
}

/* Returns true if the client has not read for long. The session's output would not show a slow client's progress,
 * because the socket's buffer can hold megabytes. The node's own connections are never closed. */
static bool is_stuck(const struct broker_connection *c)
{
    struct output_account *account = &c->session->account;
    uint64_t bytes = c->acked_bytes ? c->acked_bytes(c->touched_arg) : 0;
    if (!account->progress_ms || bytes >= account->acked_bytes + PROGRESS_BYTES) {
        account->acked_bytes = bytes;
        account->progress_ms = c->broker->now_ms;
    }
    return c->broker->now_ms >= account->progress_ms + HOLD_MS && !session_is_closing(c->session) && !c->hidden;
}

static void close_connection(struct broker_connection *c)
{
    session_close(c->session, CONNECTION_FORCED,
                  "other clients need the memory of a large read; consume faster, or raise the memory watermark",
                  c->broker->now_ms);
    connection_touched(c);
}

/* A shared body is freed only with its last reader, so all that are stuck have to go. */
static void watch_readers(struct broker *b, struct read_budget *budget, bool may_close)
{
    struct broker_connection *oldest = NULL;
    LIST_FOR(&budget->held, link) {
        const struct read_hold *hold = LIST_ITEM(link, struct read_hold, link);
        if (is_stuck(hold->connection) && b->now_ms >= hold->since_ms + HOLD_MS && !oldest) oldest = hold->connection;
    }
    if (oldest && may_close) close_connection(oldest);
    if (pooled_bytes(budget) < budget->bytes_max) return;
    LIST_FOR(&budget->waiting, link) {
        struct read_hold *hold = LIST_ITEM(link, struct read_hold, link);
        hold->is_working = read_budget_is_working(hold->connection);
        budget->has_working |= hold->is_working;
    }
    may_close &= !output_pool_can_spill(budget->pool);
    LIST_FOR_SAFE(&b->ports->connections, link) {
        struct broker_connection *c = LIST_ITEM(link, struct broker_connection, link);
        if (c->session && c->session->account.bytes[budget->source] && is_stuck(c) && may_close) close_connection(c);
    }
}

static bool is_wanted(const struct read_budget *budget)
{
    return budget->has_refused_reply || !list_empty(&budget->waiting);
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
    bool is_needed = is_wanted(budget);
    budget->has_refused_reply = false;
    if (is_needed) drop_idle_results(b, budget);
    watch_readers(b, budget, is_needed && !has_room(budget));
    flush(b, budget);
}

static void visit_used(struct broker *b, void (*visit)(struct broker *b, struct read_budget *budget))
{
    for (struct read_budget *budget = b->ports->read_budgets; budget < b->ports->read_budgets + BUDGETS; budget++)
        if (budget->bytes || budget->kept_bytes || pooled_bytes(budget) || !list_empty(&budget->waiting))
            visit(b, budget);
}

void read_budget_flush(struct broker *b)
{
    visit_used(b, flush);
}

static uint64_t resident_bytes_max(const struct broker *b, const struct read_budget *budget)
{
    if (pooled_bytes(budget) && delivery_budget_is_memory_short(b)) return 0;
    return is_wanted(budget) ? budget->bytes_max / 4 : 4 * budget->bytes_max;
}

void read_budget_tick(struct broker *b)
{
    for (struct read_budget *budget = b->ports->read_budgets; budget < b->ports->read_budgets + BUDGETS; budget++)
        output_pool_spill(budget->pool, budget->source, resident_bytes_max(b, budget));
    visit_used(b, tick);
}

void read_budget_watch(struct broker_connection *c, uint64_t (*acked_bytes)(void *arg))
{
    c->acked_bytes = acked_bytes;
}
