#include "base/memory_claim.h"

#include "base/check.h"
#include "base/u64.h"

#define ROOM_BYTES_MAX (UINT64_MAX >> 8)

static struct memory_claim *claim_at(const struct list *link)
{
    return LIST_ITEM(link, struct memory_claim, link);
}

static struct memory_totals *totals_of(struct memory_account *a)
{
    return a->totals ? a->totals : &a->own_totals;
}

/* --- The rule --- */

static unsigned account_count(struct memory_account *a)
{
    return a->totals ? (unsigned)u64_max(atomic_load(&a->totals->accounts), 1) : 1;
}

/* Each account has its own part, so a busy shard cannot starve the others. */
static uint64_t assured_bytes(struct memory_account *a)
{
    if (a->simulated_room_bytes) return a->simulated_room_bytes;
    return a->usable_bytes ? u64_max(a->assured_bytes / account_count(a), 1) : ROOM_BYTES_MAX;
}

static uint64_t free_bytes(struct memory_account *a, uint64_t now_ms)
{
    if (a->simulated_room_bytes) return 0;
    uint64_t bytes = memory_account_free_bytes(a, now_ms);
    return bytes - u64_min(bytes, a->unmeasured_bytes);
}

uint64_t memory_claims_room_bytes(struct memory_account *a, uint64_t now_ms)
{
    return u64_min(u64_max(free_bytes(a, now_ms) / account_count(a), assured_bytes(a)), ROOM_BYTES_MAX);
}

/* Uncommitted publishes are what remains of claims for input, and unread bodies of those for output. */
static uint64_t held_bytes(const struct memory_account *a, enum memory_use use)
{
    if (use == USE_INPUT) return a->held_bytes[use] + a->uncommitted_bytes;
    return a->held_bytes[use] + (use == USE_OUTPUT ? a->held_bytes[USE_UNREAD] : 0);
}

static bool fits(struct memory_account *a, const struct memory_claim *claim, uint64_t bytes, uint64_t now_ms)
{
    uint64_t more = bytes - claim->bytes;
    if (claim->is_overdraft || held_bytes(a, claim->use) + more <= assured_bytes(a)) return true;
    if (bytes <= a->owner_min_bytes && !a->simulated_room_bytes && !memory_account_is_short(a, now_ms)) return true;
    if (claim->use != USE_UPLOADS) return more + (bytes / MEMORY_ALLOWANCE_FACTOR) <= free_bytes(a, now_ms);
    /* Uploads free their memory only at their end. All that go on must be able to double again, or all could stop halfway. */
    uint64_t all = memory_account_total(a, USE_UPLOADS);
    uint64_t moving = all - u64_min(all, memory_account_total(a, USE_PAUSED));
    return more + moving + (claim->wanted_bytes ? bytes : more) <= free_bytes(a, now_ms);
}

/* Smaller claims can keep a use above its assured part for ever, so a claim that has waited for the timeout needs only a
 * node that is not short of memory. Uncommitted publishes may never end, so they alone do not stop it even then. */
static bool deserves_overdraft(struct memory_account *a, const struct memory_claim *claim, uint64_t now_ms)
{
    if (claim->bytes || held_bytes(a, claim->use) < assured_bytes(a)) return true;
    if (!claim->wanted_bytes || now_ms < claim->since_ms + MEMORY_TIMEOUT_MS) return false;
    if (claim->use == USE_INPUT && a->held_bytes[USE_INPUT] < assured_bytes(a)) return true;
    return !a->simulated_room_bytes && !memory_account_is_short(a, now_ms);
}

/* The account that had the overdraft last would always be the first to see it free, so it gives the others time to poll. */
static bool take_overdraft(struct memory_account *a, struct memory_claim *claim, uint64_t now_ms)
{
    struct memory_totals *totals = totals_of(a);
    if (a->has_had_overdraft) a->overdraft_at_ms = now_ms + ((uint64_t)2 * MEMORY_MEASURE_MS);
    a->has_had_overdraft = false;
    if (now_ms < a->overdraft_at_ms && atomic_load(&totals->waiters[claim->use]) > a->waiters[claim->use]) return false;
    if (atomic_exchange(&totals->has_overdraft[claim->use], true)) return false;
    memory_account_add(a, claim->use, -(int64_t)claim->bytes);
    claim->is_overdraft = true;
    return true;
}

unsigned memory_claims_waiting(struct memory_account *a, enum memory_use use)
{
    return atomic_load(&totals_of(a)->waiters[use]);
}

/* --- A claim --- */

static void set_reserved(struct memory_account *a, struct memory_claim *claim, uint64_t bytes)
{
    if (bytes < claim->reserved_bytes) a->unmeasured_bytes += claim->reserved_bytes - bytes;
    memory_account_add(a, USE_RESERVED, (int64_t)(bytes - claim->reserved_bytes));
    claim->reserved_bytes = bytes;
}

static void grant(struct memory_account *a, struct memory_claim *claim, uint64_t bytes)
{
    uint64_t more = bytes - claim->bytes;
    if (!claim->bytes) list_init(&claim->link);
    if (!claim->is_overdraft) memory_account_add(a, claim->use, (int64_t)more);
    set_reserved(a, claim, claim->reserved_bytes + more);
    claim->bytes = bytes;
}

static void begin_wait(struct memory_account *a, struct memory_claim *claim, uint64_t bytes, uint64_t now_ms)
{
    if (!a->waiter_count) list_init(&a->waiting);
    if (claim->bytes) list_remove(&claim->link);
    struct list *ahead = a->waiting.previous;
    while (ahead != &a->waiting && claim_at(ahead)->wanted_bytes > bytes) ahead = ahead->previous;
    list_insert_before(ahead->next, &claim->link);
    claim->wanted_bytes = bytes;
    claim->since_ms = now_ms;
    a->waiters[claim->use]++;
    a->waiter_count++;
    a->serve_at_ms = 0;
    atomic_fetch_add(&totals_of(a)->waiters[claim->use], 1);
    memory_account_add(a, USE_WANTED, (int64_t)bytes);
    if (claim->use == USE_UPLOADS) memory_account_add(a, USE_PAUSED, (int64_t)claim->bytes);
}

static void end_wait(struct memory_account *a, struct memory_claim *claim)
{
    CHECK(a->waiters[claim->use]);
    list_remove(&claim->link);
    a->waiters[claim->use]--;
    a->waiter_count--;
    atomic_fetch_sub(&totals_of(a)->waiters[claim->use], 1);
    memory_account_add(a, USE_WANTED, -(int64_t)claim->wanted_bytes);
    if (claim->use == USE_UPLOADS) memory_account_add(a, USE_PAUSED, -(int64_t)claim->bytes);
    claim->wanted_bytes = 0;
}

bool memory_claim_try(struct memory_account *a, struct memory_claim *claim, uint64_t bytes, uint64_t now_ms)
{
    CHECK((unsigned)claim->use < CLAIMED_USES);
    CHECK(!claim->wanted_bytes);
    if (bytes <= claim->bytes) return true;
    bool others_wait = a->waiters[claim->use] > 0;
    if (others_wait && claim->use == USE_UPLOADS && !claim->is_overdraft) return false; /* See serve_uploads(). */
    if (others_wait && !claim->bytes && bytes >= claim_at(a->waiting.next)->wanted_bytes) return false; /* It is not smaller. */
    if (!fits(a, claim, bytes, now_ms) &&
        (others_wait || !deserves_overdraft(a, claim, now_ms) || !take_overdraft(a, claim, now_ms)))
        return false;
    grant(a, claim, bytes);
    return true;
}

bool memory_claim_request(struct memory_account *a, struct memory_claim *claim, uint64_t bytes, uint64_t now_ms)
{
    if (memory_claim_try(a, claim, bytes, now_ms)) return true;
    begin_wait(a, claim, bytes, now_ms);
    return false;
}

void memory_claim_note_resident(struct memory_account *a, struct memory_claim *claim, uint64_t bytes)
{
    set_reserved(a, claim, claim->bytes - u64_min(claim->bytes, bytes));
}

void memory_claim_release(struct memory_account *a, struct memory_claim *claim)
{
    if (claim->wanted_bytes) end_wait(a, claim);
    if (!claim->bytes) return;
    list_remove(&claim->link); /* Its owner may not have been told of the grant yet. */
    set_reserved(a, claim, 0);
    if (claim->is_overdraft) atomic_store(&totals_of(a)->has_overdraft[claim->use], false);
    else memory_account_add(a, claim->use, -(int64_t)claim->bytes);
    a->has_had_overdraft |= claim->is_overdraft;
    a->serve_at_ms = 0;
    claim->is_overdraft = false;
    claim->bytes = 0;
}

bool memory_claim_change_use(struct memory_account *a, struct memory_claim *claim, enum memory_use use, uint64_t now_ms)
{
    uint64_t resident = claim->bytes - claim->reserved_bytes;
    if (!memory_account_fits(a, claim->reserved_bytes, now_ms)) return false;
    memory_claim_release(a, claim);
    claim->use = use;
    grant(a, claim, resident + 1);
    set_reserved(a, claim, 0);
    return true;
}

/* --- The list --- */

static void grant_waiting(struct memory_account *a, struct memory_claim *claim, struct list *granted)
{
    uint64_t bytes = claim->wanted_bytes;
    end_wait(a, claim);
    grant(a, claim, bytes);
    if (claim->granted) list_append(granted, &claim->link);
}

/* The largest are nearest to their end, and no smaller one may take the memory that they wait for. */
static void serve_uploads(struct memory_account *a, struct list *granted, uint64_t now_ms)
{
    for (struct list *link = a->waiting.previous; a->waiters[USE_UPLOADS];) {
        struct memory_claim *claim = claim_at(link);
        link = link->previous;
        if (claim->use != USE_UPLOADS) continue;
        if (!fits(a, claim, claim->wanted_bytes, now_ms)) return;
        grant_waiting(a, claim, granted);
    }
}

void memory_claims_serve(struct memory_account *a, uint64_t now_ms)
{
    if (now_ms < memory_claims_deadline_ms(a)) return;
    struct memory_claim *oldest[CLAIMED_USES] = {0};
    struct list granted;
    list_init(&granted);
    a->serve_at_ms = now_ms + MEMORY_MEASURE_MS;
    serve_uploads(a, &granted, now_ms);
    LIST_FOR_SAFE(&a->waiting, link) {
        struct memory_claim *claim = claim_at(link);
        const struct memory_claim *rival = oldest[claim->use];
        if (claim->use != USE_UPLOADS && fits(a, claim, claim->wanted_bytes, now_ms)) grant_waiting(a, claim, &granted);
        else if ((!rival || claim->since_ms < rival->since_ms) && deserves_overdraft(a, claim, now_ms))
            oldest[claim->use] = claim;
    }
    for (unsigned use = 0; use < CLAIMED_USES; use++)
        if (oldest[use] && take_overdraft(a, oldest[use], now_ms)) grant_waiting(a, oldest[use], &granted);
    while (!list_empty(&granted)) {
        struct memory_claim *claim = claim_at(granted.next);
        list_remove(&claim->link);
        claim->granted(claim);
    }
}
