/* Messages that an x-delayed-message exchange keeps back, and dead letters that are tried again later. They wait in the
 * group that the exchange's name decides, or that their queue lived in, in a heap by the time at which they are due; then
 * they go the way of dead letters: numbered, published by the leader's shell (node/queue/leader/due.c), and gone when all their
 * targets have them. */
#include "node/queue/machine/machine_internal.h"

static bool before(const void *left, const void *right)
{
    const struct dead_letter_record *a = *(struct dead_letter_record *const *)left;
    const struct dead_letter_record *b = *(struct dead_letter_record *const *)right;
    return a->due_ms != b->due_ms ? a->due_ms < b->due_ms : a->serial < b->serial;
}

static const struct heap_order postponed_order = {sizeof(struct dead_letter_record *), before, NULL};

/* --- how many each exchange keeps back, for listings --- */

enum { KEEPER_SIZE_MAX = 2 * (UINT8_MAX + 1) };

struct keeper {
    uint64_t messages;
    struct owner_count {
        uint64_t owner, messages;
    } * owners; /* seldom more than one */
    size_t owner_count;
    uint8_t names[]; /* u8 size, vhost, exchange */
};

static struct slice keeper_name(uint8_t space[KEEPER_SIZE_MAX], struct slice vhost, struct slice exchange)
{
    space[0] = (uint8_t)vhost.size;
    if (vhost.size) memcpy(space + 1, vhost.data, vhost.size);
    if (exchange.size) memcpy(space + 1 + vhost.size, exchange.data, exchange.size);
    return slice_of(space, 1 + vhost.size + exchange.size);
}

static struct owner_count *count_of(struct keeper *k, uint64_t owner)
{
    for (size_t i = 0; i < k->owner_count; i++)
        if (k->owners[i].owner == owner) return &k->owners[i];
    k->owners = mem_realloc(k->owners, (k->owner_count + 1) * sizeof *k->owners);
    k->owners[k->owner_count] = (struct owner_count){.owner = owner};
    return &k->owners[k->owner_count++];
}

static void count_kept(struct queue_machine *m, const struct dead_letter_record *d)
{
    uint8_t space[KEEPER_SIZE_MAX];
    if (d->reason != DEAD_DUE) return;
    struct slice name = keeper_name(space, d->vhost, d->exchange);
    struct keeper *k = map_str_get(&m->keepers, name);
    if (!k) {
        k = mem_zalloc(sizeof *k + name.size);
        memcpy(k->names, name.data, name.size);
        map_str_set(&m->keepers, slice_of(k->names, name.size), k);
    }
    count_of(k, d->owner)->messages++;
    k->messages++;
}

static void uncount_kept(struct queue_machine *m, const struct dead_letter_record *d)
{
    uint8_t space[KEEPER_SIZE_MAX];
    if (d->reason != DEAD_DUE) return;
    struct slice name = keeper_name(space, d->vhost, d->exchange);
    struct keeper *k = map_str_get(&m->keepers, name);
    struct owner_count *count = count_of(k, d->owner);
    CHECK(count->messages > 0);
    if (!--count->messages) *count = k->owners[--k->owner_count];
    if (--k->messages) return;
    mem_free(k->owners);
    map_str_remove(&m->keepers, name);
    mem_free(k);
}

uint64_t queue_machine_postponed_by(const struct queue_machine *m, struct slice vhost, struct slice exchange)
{
    uint8_t space[KEEPER_SIZE_MAX];
    const struct keeper *k = map_str_get(&m->keepers, keeper_name(space, vhost, exchange));
    return k ? k->messages : 0;
}

void queue_machine_owners(const struct queue_machine *m, queue_owner_cb *each, void *arg)
{
    const struct keeper *k;
    struct slice name;
    for (size_t at = 0; (k = map_str_next(&m->keepers, &at, &name));) {
        size_t vhost_size = k->names[0];
        struct slice exchange = slice_of(k->names + 1 + vhost_size, name.size - 1 - vhost_size);
        for (size_t i = 0; i < k->owner_count; i++)
            each(arg, slice_of(k->names + 1, vhost_size), exchange, k->owners[i].owner, true);
    }
    LIST_FOR(&m->histories, link) {
        const struct history *h = LIST_ITEM(link, struct history, link);
        each(arg, h->vhost, h->exchange, h->owner, false);
    }
    LIST_FOR(&m->mqtt.vhost_order, link) {
        const struct mqtt_vhost *v = LIST_ITEM(link, struct mqtt_vhost, link);
        each(arg, v->name, slice_str(""), v->id, false);
    }
}

/* --- the heap --- */

static void push(struct queue_machine *m, struct dead_letter_record *d)
{
    count_kept(m, d);
    m->postponed = heap_push(&postponed_order, m->postponed, &m->postponed_count, &m->postponed_capacity, &d);
}

static struct dead_letter_record *pop(struct queue_machine *m)
{
    struct dead_letter_record *top = m->postponed[0];
    heap_remove(&postponed_order, m->postponed, &m->postponed_count, 0);
    uncount_kept(m, top);
    return top;
}

void postpone(struct queue_machine *m, struct slice vhost, const struct enqueue_store *store,
              const struct stored *content, bool judged)
{
    struct dead_letter_record *d = mem_zalloc(sizeof *d);
    ledger_accept(m, NULL, 1);
    d->reason = DEAD_DUE;
    d->owner = store->owner;
    d->judged = judged;
    d->due_ms = timer_end_ms(m, store->value);
    d->serial = ++m->postponed_serial;
    d->content = *content;
    blob_ref(content->blob);
    dead_letter_name(d, vhost, store->exchange);
    push(m, d);
}

/* Delayed messages become due in any order, so their queues cannot judge a producer's sequence. The exchange does. */
bool postponed_is_duplicate(struct queue_machine *m, const struct enqueue_marks *marks,
                            const struct enqueue_store *store, struct slice routing_key)
{
    if (!marks->producer.data || !m->accounting) return false;
    struct buf key = {0};
    buf_put_varint(&key, store->exchange_id ? store->exchange_id : store->owner);
    buf_put_counted(&key, marks->vhost);
    buf_put_counted(&key, store->exchange);
    buf_put_counted(&key, routing_key);
    buf_put_slice(&key, marks->producer);
    struct recall *producers = &m->delay_producers;
    struct recall_entry *known = recall_find(producers, buf_slice(&key));
    bool duplicate = known && marks->sequence <= known->value;
    if (!duplicate) {
        if (known) recall_remove(producers, known);
        if (recall_count(producers) >= DEDUP_PRODUCERS_MAX) recall_remove(producers, recall_oldest(producers));
        recall_add(producers, buf_slice(&key), marks->sequence);
    }
    buf_close(&key);
    return duplicate;
}

static bool is_forgotten(uint64_t owner, const struct command_forget *c)
{
    return owner < c->below && owner != c->vhost_id;
}

void postponed_forget(struct queue_machine *m, const struct command_forget *c)
{
    uint8_t space[KEEPER_SIZE_MAX];
    struct keeper *k = map_str_get(&m->keepers, keeper_name(space, c->vhost, c->exchange));
    size_t kept = 0;
    bool any = false;
    for (size_t i = 0; k && i < k->owner_count; i++) any |= is_forgotten(k->owners[i].owner, c);
    if (!any) return;
    for (size_t i = 0; i < m->postponed_count; i++) {
        struct dead_letter_record *d = m->postponed[i];
        bool named = d->reason == DEAD_DUE && slice_equal(d->vhost, c->vhost) && slice_equal(d->exchange, c->exchange);
        if (!named || !is_forgotten(d->owner, c)) {
            m->postponed[kept++] = d;
            continue;
        }
        uncount_kept(m, d);
        record_remove(m, d, REMOVED_EXCHANGE_DELETED);
    }
    m->postponed_count = kept;
    heap_build(&postponed_order, m->postponed, kept);
}

uint64_t postponed_discard(struct queue_machine *m, const struct content_range *range)
{
    size_t kept = 0, count = m->postponed_count;
    for (size_t i = 0; i < count; i++) {
        struct dead_letter_record *d = m->postponed[i];
        if (!content_range_has(range, d->serial)) {
            m->postponed[kept++] = d;
            continue;
        }
        uncount_kept(m, d);
        record_remove(m, d, REMOVED_DAMAGED);
    }
    m->postponed_count = kept;
    heap_build(&postponed_order, m->postponed, kept);
    return count - kept;
}

void postpone_again(struct queue_machine *m, struct dead_letter_record *d, uint64_t after_ms)
{
    d->number = 0;
    d->due_ms = timer_end_ms(m, after_ms);
    d->serial = ++m->postponed_serial;
    push(m, d);
}

void postponed_restore(struct queue_machine *m, struct dead_letter_record *d)
{
    push(m, d);
}

uint64_t postponed_time(const struct queue_machine *m)
{
    return m->postponed_count ? m->postponed[0]->due_ms : UINT64_MAX;
}

/* What is left over has its time in the past, and goes in the next turn. */
void postponed_due(struct queue_machine *m, struct effects *effects)
{
    size_t budget = bound_or(m->bounds.due_per_entry, POSTPONED_DUE_MAX);
    for (; budget && m->postponed_count && postponed_time(m) <= m->now_ms; budget--)
        dead_letter_append(m, pop(m), effects);
}

void postponed_clear(struct queue_machine *m)
{
    while (m->postponed_count) {
        struct dead_letter_record *d = m->postponed[--m->postponed_count];
        uncount_kept(m, d);
        d->pending = 0; /* no checkpoint comes back to a machine that is cleared */
        dead_letter_free(m, d);
    }
    map_str_close(&m->keepers);
    recall_close(&m->delay_producers);
    recall_init(&m->delay_producers);
}

uint64_t queue_machine_postponed(const struct queue_machine *m)
{
    return m->postponed_count;
}
