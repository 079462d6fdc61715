#include <stdlib.h>

#include "base/hash.h"
#include "base/heap.h"
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/half_owner.h"
#include "node/queue/machine/half_salvage.h"
#include "node/queue/machine/held/private.h"
#include "node/queue/machine/strict_limit.h"

/* --- keys --- */

void half_key_put(struct buf *b, struct slice user, struct slice vhost, struct slice id)
{
    buf_put_counted(b, user);
    buf_put_counted(b, vhost);
    buf_put_slice(b, id);
}

void half_key_read(struct slice key, struct slice *user, struct slice *vhost, struct slice *id)
{
    struct reader r = reader_of(key);
    *user = reader_counted(&r);
    *vhost = reader_counted(&r);
    *id = reader_bytes(&r, reader_left(&r));
}

/* --- the heap --- */

static bool before(const void *left, const void *right)
{
    const struct half *a = *(struct half *const *)left, *b = *(struct half *const *)right;
    return a->due_ms != b->due_ms ? a->due_ms < b->due_ms : a->serial < b->serial;
}

static void placed(void *item, size_t index)
{
    (*(struct half **)item)->place = index;
}

static const struct heap_order half_order = {sizeof(struct half *), before, placed};

/* Its time has changed. */
static void settle_place(struct halves *all, struct half *h)
{
    CHECK(all->heap[h->place] == h);
    heap_update(&half_order, all->heap, all->count, h->place);
}

static void await_delivery(struct halves *all, struct half *h, uint64_t number)
{
    CHECK(!number || h->asked < h->checks);
    if (h->undelivered_check) map_u64_remove(&all->by_check, h->undelivered_check);
    h->undelivered_check = number;
    if (number) map_u64_set(&all->by_check, number, h);
}

/* The last check has to be repeated, even if its delivery is reported later. */
static void disregard_last_check(struct halves *all, struct half *h)
{
    if (h->asked + 1 == h->checks) await_delivery(all, h, 0);
}

struct vhost_halves {
    size_t count;
    struct slice name; /* Its bytes follow. */
};

static struct slice vhost_of_key(struct slice key)
{
    struct slice user, vhost, id;
    half_key_read(key, &user, &vhost, &id);
    return vhost;
}

static void count_for_vhost(struct halves *all, const struct half *h, bool is_added)
{
    struct slice name = vhost_of_key(h->names.key);
    struct vhost_halves *v = map_str_get(&all->vhosts, name);
    CHECK(v || is_added);
    if (!v) {
        v = mem_zalloc(sizeof *v + name.size);
        v->name = slice_copy_to(&(uint8_t *){(uint8_t *)(v + 1)}, name);
        map_str_set(&all->vhosts, v->name, v);
    }
    v->count = is_added ? v->count + 1 : v->count - 1;
    if (!v->count) mem_free(map_str_remove(&all->vhosts, name));
}

void half_insert(struct halves *all, struct half *h)
{
    CHECK(!map_str_get(&all->open, h->names.key));
    CHECK(h->message);
    map_str_set(&all->open, h->names.key, h);
    count_for_vhost(all, h, true);
    await_delivery(all, h, h->undelivered_check);
    all->heap = heap_push(&half_order, all->heap, &all->count, &all->capacity, &h);
}

/* The caller has its letter. */
static void take_out(struct halves *all, struct half *h)
{
    CHECK(all->heap[h->place] == h);
    heap_remove(&half_order, all->heap, &all->count, h->place);
    await_delivery(all, h, 0);
    map_str_remove(&all->open, h->names.key);
    count_for_vhost(all, h, false);
    mem_free(h);
}

/* --- life --- */

void halves_init(struct halves *all)
{
    *all = (struct halves){0};
    map_str_guard(&all->open);
    recall_init(&all->settled.resident);
}

void halves_clear(struct queue_machine *m)
{
    while (m->held->halves.count) {
        struct half *h = m->held->halves.heap[m->held->halves.count - 1];
        pending_destroy(m, h->message);
        take_out(&m->held->halves, h);
    }
    map_u64_close(&m->held->halves.by_check);
    map_str_close(&m->held->halves.open);
    map_str_close(&m->held->halves.vhosts);
    outcomes_close(m);
    mem_free(m->held->halves.heap);
}

static struct slice keep(uint8_t **at, struct slice bytes)
{
    return bytes.data ? slice_copy_to(at, bytes) : bytes;
}

struct half *half_make(const struct half_names *names)
{
    size_t size = names->key.size + names->exchange.size + names->routing_key.size + names->check_queue.size +
                  names->dead_letter_exchange.size;
    struct half *h = mem_zalloc(sizeof *h + size);
    uint8_t *at = (uint8_t *)(h + 1);
    h->names = (struct half_names){keep(&at, names->key), keep(&at, names->exchange), keep(&at, names->routing_key),
                                   keep(&at, names->check_queue), keep(&at, names->dead_letter_exchange)};
    return h;
}

/* --- how it ends --- */

static void remember(struct queue_machine *m, const struct half *h, uint8_t outcome)
{
    outcomes_add(m, h->names.key, (struct remembered_outcome){outcome, h->message->owner});
}

static void send_on(struct queue_machine *m, struct half *h, uint8_t reason, struct slice exchange,
                    struct effects *effects)
{
    CHECK(reason == PENDING_COMMITTED || reason == PENDING_ABANDONED);
    struct slice user, vhost, id;
    half_key_read(h->names.key, &user, &vhost, &id);
    h->message->kind = reason;
    pending_set_destination(h->message, vhost, exchange);
    pending_submit(m, h->message, effects);
}

/* The only way out: once, and for good. */
static void end(struct queue_machine *m, struct half *h, uint8_t outcome, struct effects *effects)
{
    CHECK(outcome != HALF_GIVEN_UP || h->asked >= h->checks);
    const struct half_names *names = &h->names;
    remember(m, h, outcome);
    if (outcome == HALF_COMMITTED) send_on(m, h, PENDING_COMMITTED, names->exchange, effects);
    else if (outcome == HALF_GIVEN_UP && names->dead_letter_exchange.data)
        send_on(m, h, PENDING_ABANDONED, names->dead_letter_exchange, effects);
    else if (outcome == HALF_PARKED) send_on(m, h, PENDING_ABANDONED, slice_str(HALF_TO_PARKING), effects);
    else pending_remove(m, h->message, REMOVED_ROLLED_BACK);
    take_out(&m->held->halves, h);
}

static int by_serial(const void *left, const void *right)
{
    const struct half *a = *(struct half *const *)left, *b = *(struct half *const *)right;
    return a->serial < b->serial ? -1 : a->serial > b->serial;
}

/* The transaction counts as rolled back, so that a later commit is refused. Outcomes are remembered in the order of the
 * serials, because the order of the heap may differ between replicas. */
uint64_t halves_discard(struct queue_machine *m, const struct content_range *range)
{
    struct halves *all = &m->held->halves;
    struct half **named = (struct half **)mem_alloc((all->count + 1) * sizeof(struct half *));
    size_t count = 0;
    for (size_t i = 0; i < all->count; i++)
        if (content_range_has(range, all->heap[i]->serial)) named[count++] = all->heap[i];
    qsort((void *)named, count, sizeof(struct half *), by_serial);
    for (size_t i = 0; i < count; i++) {
        remember(m, named[i], HALF_ROLLED_BACK);
        pending_remove(m, named[i]->message, REMOVED_DAMAGED);
        take_out(all, named[i]);
    }
    mem_free((void *)named);
    return count;
}

/* --- deleted vhosts --- */

void halves_forget(struct queue_machine *m, struct slice vhost, uint64_t below)
{
    struct halves *all = &m->held->halves;
    size_t kept = 0;
    for (size_t i = 0; i < all->count; i++) {
        struct half *h = all->heap[i];
        struct slice user, its_vhost, id;
        half_key_read(h->names.key, &user, &its_vhost, &id);
        if (h->message->owner >= below || !slice_equal(its_vhost, vhost)) {
            all->heap[kept++] = h;
            continue;
        }
        pending_remove(m, h->message, REMOVED_EXCHANGE_DELETED);
        await_delivery(all, h, 0);
        map_str_remove(&all->open, h->names.key);
        count_for_vhost(all, h, false);
        mem_free(h);
    }
    all->count = kept;
    heap_build(&half_order, all->heap, kept);
    CHECK(all->count == all->open.count);
}

/* Returns how the transaction stands, which may be HALF_OPEN or HALF_UNKNOWN. */
static struct remembered_outcome state_of(const struct queue_machine *m, struct slice key)
{
    const struct half *h = map_str_get(&m->held->halves.open, key);
    return h ? (struct remembered_outcome){HALF_OPEN, h->message->owner} : outcomes_find(m, key);
}

/* Drops what an earlier vhost of the same name has left under `key`. Returns false if the key belongs to a later one. */
static bool claim_key(struct queue_machine *m, struct slice key, uint64_t vhost_id)
{
    struct halves *all = &m->held->halves;
    struct half *h = map_str_get(&all->open, key);
    struct remembered_outcome known = state_of(m, key);
    uint64_t holder = known.outcome == HALF_UNKNOWN ? vhost_id : known.vhost_id;
    if (holder >= vhost_id) return holder == vhost_id;
    if (h) {
        pending_remove(m, h->message, REMOVED_EXCHANGE_DELETED);
        take_out(all, h);
    } else {
        outcomes_remove(m, key);
    }
    return true;
}

/* --- what messages want --- */

static uint64_t likeness_of(const struct content *c)
{
    uint64_t hash = hash_bytes(c->routing_key.data, c->routing_key.size, hash_slice(c->exchange));
    return hash_bytes(c->body.data, c->body.size, hash);
}

static struct slice present(struct slice name) /* an empty one, too, has an address */
{
    return name.data ? name : slice_str("");
}

static bool is_at_limit(const struct queue_machine *m, struct slice vhost)
{
    const struct vhost_halves *v = map_str_get(&m->held->halves.vhosts, vhost);
    size_t count = m->held->halves.count;
    if (machine_has(m, SINCE_VHOST_HALVES)) count = v ? v->count : 0;
    return forwarding_limits_halves(m, vhost) || count >= bound_or(m->bounds.half_open, HALF_OPEN_MAX) ||
           (count >= HALVES_ASSURED && queue_machine_limits_vhost(m, STATE_HALVES, vhost));
}

static bool open_half(struct queue_machine *m, struct slice key, uint64_t vhost_id, const struct enqueue_half *wish,
                      const struct stored *content, const struct content *parsed)
{
    struct halves *all = &m->held->halves;
    uint64_t likeness = likeness_of(parsed);
    const struct half *known = map_str_get(&all->open, key);
    if (known) return known->likeness == likeness;
    if (outcomes_find(m, key).outcome != HALF_UNKNOWN || (wish->verb == HALF_KEEP && is_at_limit(m, vhost_of_key(key))))
        return false;
    struct half *h = half_make(&(struct half_names){key, present(parsed->exchange), present(parsed->routing_key),
                                                    wish->check_queue, wish->dead_letter_exchange});
    h->serial = ++all->serial;
    h->since_ms = timer_start_ms(m, wish->check_after_ms);
    h->check_after_ms = wish->check_after_ms;
    h->due_ms = timer_end_ms(m, h->check_after_ms);
    h->checks = wish->checks;
    h->likeness = likeness;
    h->message = pending_create(PENDING_COMMITTED);
    h->message->owner = vhost_id;
    ledger_accept(m, NULL, 1);
    h->message->kept.content = *content;
    blob_ref(content->blob);
    half_insert(all, h);
    return true;
}

static void await_decision(struct half *h)
{
    if (!h->names.check_queue.data && h->names.dead_letter_exchange.data) return;
    h->checks = HALF_CHECKS_MAX;
    if (!h->names.check_queue.data) h->check_after_ms = COMMAND_TIME_MS_MAX;
}

static uint8_t answer(struct queue_machine *m, struct slice key, uint8_t verb, struct effects *effects)
{
    CHECK(verb != HALF_KEEP);
    struct half *h = map_str_get(&m->held->halves.open, key);
    if (!h) return outcomes_find(m, key).outcome;
    if (verb == HALF_DOUBT) await_decision(h);
    if (verb == HALF_WAIT || verb == HALF_DOUBT) {
        /* The last check is answered, but not with an outcome, so another one has to follow. */
        disregard_last_check(&m->held->halves, h);
        if (machine_has(m, SINCE_REPEATED_CHECKS) && h->asked && h->asked >= h->checks) h->asked--;
        h->due_ms = timer_end_ms(m, h->check_after_ms);
        settle_place(&m->held->halves, h);
        return HALF_OPEN;
    }
    uint8_t outcome = verb == HALF_COMMIT ? HALF_COMMITTED : HALF_ROLLED_BACK;
    end(m, h, outcome, effects);
    return outcome;
}

static bool is_wanted(uint8_t verb, uint8_t outcome)
{
    if (verb == HALF_COMMIT) return outcome == HALF_COMMITTED;
    if (verb == HALF_ROLLBACK) return outcome == HALF_ROLLED_BACK || outcome == HALF_GIVEN_UP;
    return outcome == HALF_OPEN;
}

/* The sender wants to read it: its own message goes back, with the outcome. */
static void tell(struct queue_machine *m, struct slice vhost, uint64_t vhost_id, const struct stored *content,
                 uint8_t outcome, struct effects *effects)
{
    struct pending_message *d = pending_create(PENDING_OUTCOME);
    d->owner = vhost_id;
    d->details.outcome = outcome;
    d->kept.content = *content;
    blob_ref(content->blob);
    pending_set_destination(d, vhost, slice_str(""));
    pending_submit(m, d, effects);
}

/* Sets `key` to that of the transaction in this realm, and returns true if the vhost has such a transaction. */
static bool try_realm(struct queue_machine *m, const struct enqueue_marks *marks, uint64_t vhost_id, uint8_t realm,
                      struct buf *key)
{
    struct buf owner = {0};
    half_owner_put(&owner, (struct half_owner){marks->half.user, realm});
    buf_clear(key);
    half_key_put(key, buf_slice(&owner), marks->vhost, marks->half.id);
    buf_close(&owner);
    struct remembered_outcome known = state_of(m, buf_slice(key));
    return known.outcome != HALF_UNKNOWN && known.vhost_id == vhost_id;
}

/* Transactions and commands from before feature level 14 have no realm, and match any. */
static void find_key(struct queue_machine *m, const struct enqueue_marks *marks, const struct enqueue_store *store,
                     struct buf *key)
{
    uint8_t own = store->value <= HALF_REALM_MAX ? (uint8_t)store->value : HALF_ANY_REALM;
    bool imitates_owner = half_owner_read(marks->half.user).realm != HALF_ANY_REALM;
    if (!imitates_owner && try_realm(m, marks, store->owner, HALF_ANY_REALM, key)) return;
    for (unsigned realm = 1; own == HALF_ANY_REALM && realm <= HALF_REALM_MAX; realm++)
        if (try_realm(m, marks, store->owner, (uint8_t)realm, key)) return;
    try_realm(m, marks, store->owner, own, key);
}

bool half_take(struct queue_machine *m, const struct command_enqueue *c, const struct stored *content,
               const struct content *parsed, struct effects *effects)
{
    const struct enqueue_half *wish = &c->marks.half;
    struct buf key = {0};
    struct reader stores = reader_of(c->marks.stores);
    struct enqueue_store store;
    bool done;
    CHECK(enqueue_store_next(&stores, &store));
    owners_charge_vhost(m, c->marks.vhost);
    if (store.owner) machine_upgrade(m, MACHINE_VERSION_ACCOUNTING);
    find_key(m, &c->marks, &store, &key);
    if (!claim_key(m, buf_slice(&key), store.owner)) {
        done = false;
    } else if (half_verb_opens(wish->verb)) {
        done = open_half(m, buf_slice(&key), store.owner, wish, content, parsed);
    } else {
        uint8_t outcome = answer(m, buf_slice(&key), wish->verb, effects);
        if (wish->tell) tell(m, c->marks.vhost, store.owner, content, outcome, effects);
        done = is_wanted(wish->verb, outcome);
    }
    buf_close(&key);
    return done;
}

struct expected_half {
    struct remembered_outcome state;
    uint64_t likeness;
};

static struct expected_half *expect_half(const struct queue_machine *m, struct slice key, uint64_t vhost_id,
                                         struct map_u64 *earlier)
{
    uint64_t hash = hash_slice(key) | 1;
    struct expected_half *e = map_u64_get(earlier, hash);
    if (e) return e;
    const struct half *h = map_str_get(&m->held->halves.open, key);
    e = mem_alloc(sizeof *e);
    *e = (struct expected_half){state_of(m, key), h ? h->likeness : 0};
    if (e->state.outcome == HALF_UNKNOWN || e->state.vhost_id < vhost_id)
        e->state = (struct remembered_outcome){HALF_UNKNOWN, vhost_id};
    map_u64_set(earlier, hash, e);
    return e;
}

bool half_would_take(struct queue_machine *m, const struct command_enqueue *c, const struct content *parsed,
                     struct map_u64 *earlier)
{
    uint8_t verb = c->marks.half.verb;
    struct buf key = {0};
    struct reader stores = reader_of(c->marks.stores);
    struct enqueue_store store;
    CHECK(enqueue_store_next(&stores, &store));
    find_key(m, &c->marks, &store, &key);
    struct expected_half *e = expect_half(m, buf_slice(&key), store.owner, earlier);
    buf_close(&key);
    if (e->state.vhost_id != store.owner) return false;
    if (!half_verb_opens(verb)) {
        if (e->state.outcome == HALF_OPEN && verb == HALF_COMMIT) e->state.outcome = HALF_COMMITTED;
        if (e->state.outcome == HALF_OPEN && verb == HALF_ROLLBACK) e->state.outcome = HALF_ROLLED_BACK;
        return is_wanted(verb, e->state.outcome);
    }
    if (e->state.outcome != HALF_UNKNOWN) return e->state.outcome == HALF_OPEN && e->likeness == likeness_of(parsed);
    *e = (struct expected_half){{HALF_OPEN, store.owner}, likeness_of(parsed)};
    return verb != HALF_KEEP || !is_at_limit(m, c->marks.vhost);
}

void half_take_committed(struct queue_machine *m, const struct command_enqueue *c, const struct stored *content,
                         const struct content *parsed, struct effects *effects)
{
    struct command_enqueue unlimited = *c;
    if (c->marks.half.verb == HALF_KEEP) unlimited.marks.half.verb = HALF_REOPEN;
    half_take(m, &unlimited, content, parsed, effects);
}

uint64_t halves_bytes(const struct queue_machine *m)
{
    return m->held->halves.count * HALF_BYTES;
}

void halves_list_owners(const struct queue_machine *m, usage_cb *each, void *arg)
{
    const struct vhost_halves *v;
    size_t count = 0;
    for (size_t at = 0; (v = map_str_next(&m->held->halves.vhosts, &at, &(struct slice){0})); count += v->count)
        if (each) each(arg, v->name, 0, v->count * HALF_BYTES);
    CHECK(count == m->held->halves.count);
}

/* --- time --- */

uint64_t halves_time(const struct halves *all)
{
    return all->count ? all->heap[0]->due_ms : UINT64_MAX;
}

static void ask(struct queue_machine *m, struct half *h, struct effects *effects)
{
    CHECK(h->asked < h->checks);
    struct slice user, vhost, id;
    h->due_ms = timer_end_ms(m, h->check_after_ms);
    settle_place(&m->held->halves, h);
    /* Checks are repeated while they cannot be delivered. One that exceeds the bound is put off, and does not count. */
    bool is_put_off = machine_has(m, SINCE_REPEATED_CHECKS) &&
                      m->held->halves.checks_pending >= bound_or(m->bounds.half_open, HALF_OPEN_MAX);
    if (is_put_off && h->names.check_queue.data) return;
    uint32_t ordinal = h->asked + 1;
    bool counts_on_delivery = h->names.check_queue.data && machine_has(m, SINCE_DELIVERED_CHECKS);
    if (!counts_on_delivery) h->asked++;
    h->asked_ms = m->now_ms;
    if (!h->names.check_queue.data) return; /* the time passes all the same */
    struct pending_message *d = pending_create(PENDING_STATUS_CHECK);
    half_key_read(h->names.key, &user, &vhost, &id);
    d->owner = h->message->owner;
    d->details.status_check = half_question(ordinal, h->check_after_ms);
    d->kept.content = stored_copy(m, &h->message->kept.content);
    pending_set_destination(d, vhost, h->names.check_queue);
    pending_submit(m, d, effects);
    if (counts_on_delivery) await_delivery(&m->held->halves, h, d->number);
}

void halves_note_delivered(struct queue_machine *m, uint64_t number)
{
    struct halves *all = &m->held->halves;
    struct half *h = map_u64_get(&all->by_check, number);
    if (!h) return;
    CHECK(h->asked < h->checks);
    await_delivery(all, h, 0);
    if (++h->asked < h->checks) return;
    h->due_ms = timer_end_ms(m, h->check_after_ms); /* The consumer gets a whole interval for its last answer. */
    settle_place(all, h);
}

/* A transaction does not record who chose its number of checks, so the two numbers that Warren itself chooses are never
 * taken as a request to discard. A parked message can still be sent on, so a late rollback is refused. */
static bool is_parked_at_end(const struct queue_machine *m, const struct half *h)
{
    return machine_has(m, SINCE_PARKED_HALVES) && !h->names.dead_letter_exchange.data &&
           (h->checks == HALF_CHECKS_DEFAULT || h->checks == HALF_CHECKS_MAX);
}

/* What is left over has its time in the past, and goes in the next turn. */
void halves_due(struct queue_machine *m, struct effects *effects)
{
    size_t budget = bound_or(m->bounds.due_per_entry, HALF_DUE_MAX);
    for (; budget && m->held->halves.count && halves_time(&m->held->halves) <= m->now_ms; budget--) {
        struct half *h = m->held->halves.heap[0];
        if (h->asked < h->checks) ask(m, h, effects);
        else end(m, h, is_parked_at_end(m, h) ? HALF_PARKED : HALF_GIVEN_UP, effects);
    }
}

/* Visits only the half messages that are due, from `at` downwards in the heap. */
static bool abandons(const struct halves *all, size_t at, uint64_t now_ms, half_answerable_cb *since, const void *arg)
{
    if (at >= all->count || all->heap[at]->due_ms > now_ms) return false;
    const struct half *h = all->heap[at];
    struct slice user, vhost, id;
    half_key_read(h->names.key, &user, &vhost, &id);
    uint64_t began_ms = since(arg, vhost, h->names.check_queue);
    /* halves_restart_last_checks() may have extended the wait without sending the check again. */
    bool asked_before = h->asked && h->asked_ms && h->asked_ms < began_ms;
    if (h->asked >= h->checks && (asked_before || h->due_ms < began_ms + h->check_after_ms)) return true;
    return abandons(all, 2 * at + 1, now_ms, since, arg) || abandons(all, 2 * at + 2, now_ms, since, arg);
}

static bool is_overdue(const struct halves *all, size_t at, uint64_t now_ms)
{
    if (at >= all->count || all->heap[at]->due_ms > now_ms) return false;
    if (all->heap[at]->due_ms + all->heap[at]->check_after_ms <= now_ms) return true;
    return is_overdue(all, 2 * at + 1, now_ms) || is_overdue(all, 2 * at + 2, now_ms);
}

bool queue_machine_half_is_overdue(const struct queue_machine *m, uint64_t now_ms)
{
    return is_overdue(&m->held->halves, 0, now_ms);
}

bool queue_machine_abandons_half(const struct queue_machine *m, uint64_t now_ms, half_answerable_cb *since,
                                 const void *arg)
{
    return abandons(&m->held->halves, 0, now_ms, since, arg);
}

/* The last status check expires in its queue when the half message is due, so a longer wait alone would leave nothing
 * to answer. Below feature level 7, the check is sent again only if that time is already over. */
void halves_restart_last_checks(struct queue_machine *m)
{
    struct halves *all = &m->held->halves;
    for (size_t i = 0; i < all->count; i++) {
        struct half *h = all->heap[i];
        disregard_last_check(all, h);
        if (h->asked < h->checks) continue;
        if (h->asked && (machine_has(m, SINCE_REPEATED_CHECKS) || h->due_ms <= m->now_ms)) h->asked--;
        else h->due_ms = timer_end_ms(m, h->check_after_ms);
    }
    heap_build(&half_order, all->heap, all->count);
}

/* --- for listings --- */

size_t queue_machine_halves(const struct queue_machine *m)
{
    return m->held->halves.count;
}

bool queue_machine_next_half(const struct queue_machine *m, size_t *cursor, struct half_stat *stat)
{
    if (*cursor >= m->held->halves.count) return false;
    const struct half *h = m->held->halves.heap[(*cursor)++];
    *stat = (struct half_stat){.since_ms = h->since_ms,
                               .due_ms = h->due_ms,
                               .vhost_id = h->message->owner,
                               .asked = h->asked,
                               .checks = h->checks,
                               .bytes = h->message->kept.content.body,
                               .exchange = h->names.exchange,
                               .routing_key = h->names.routing_key,
                               .check_queue = h->names.check_queue};
    half_key_read(h->names.key, &stat->user, &stat->vhost, &stat->id);
    return true;
}
