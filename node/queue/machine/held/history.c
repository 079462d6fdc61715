/* The last messages of x-recent-history exchanges. The exchange's name decides which Raft group stores them. */
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/held/private.h"

enum { COST_ITEM = 100 }; /* ns, for the fiber */

struct history_message {
    struct kept_message kept;
    struct list link;
};

struct history {
    struct slice vhost, exchange; /* owned, in one block */
    uint64_t owner;               /* the ID of the exchange */
    struct list messages;         /* oldest first */
    size_t count;
    struct list link;
};

static struct kept_message *message_at(const struct list *link)
{
    return &LIST_ITEM(link, struct history_message, link)->kept;
}

static struct history *find(const struct queue_machine *m, struct slice vhost, struct slice exchange)
{
    LIST_FOR(&m->held->histories, link) {
        struct history *h = LIST_ITEM(link, struct history, link);
        if (slice_equal(h->exchange, exchange) && slice_equal(h->vhost, vhost)) return h;
    }
    return NULL;
}

static struct history *create(struct queue_machine *m, struct slice vhost, struct slice exchange)
{
    CHECK(vhost.size <= UINT8_MAX);
    CHECK(exchange.size <= UINT8_MAX);
    struct history *h = mem_zalloc(sizeof *h);
    uint8_t *names = mem_alloc(vhost.size + exchange.size + 1);
    if (vhost.size) memcpy(names, vhost.data, vhost.size);
    if (exchange.size) memcpy(names + vhost.size, exchange.data, exchange.size);
    h->vhost = slice_of(names, vhost.size);
    h->exchange = slice_of(names + vhost.size, exchange.size);
    list_init(&h->messages);
    list_append(&m->held->histories, &h->link);
    return h;
}

static uint64_t name_hash(const struct history *h)
{
    return hash_bytes(h->exchange.data, h->exchange.size, hash_slice(h->vhost));
}

static struct kept_message *append(struct history *h)
{
    struct history_message *message = mem_zalloc(sizeof *message);
    CHECK(!h->count == list_empty(&h->messages));
    list_append(&h->messages, &message->link);
    h->count++;
    return &message->kept;
}

static void remove_message(struct queue_machine *m, struct history *h, struct list *link, enum removal_reason reason)
{
    CHECK(h->count);
    ledger_remove_kept(m, reason);
    list_remove(link);
    kept_message_release(m, message_at(link));
    h->count--;
    m->held->history_dropped_at = m->entry_index;
}

static void trim(struct queue_machine *m, struct history *h, uint64_t count, enum removal_reason reason)
{
    while (h->count > count) remove_message(m, h, h->messages.next, reason);
}

static void destroy(struct queue_machine *m, struct history *h)
{
    trim(m, h, 0, REMOVED_EXCHANGE_DELETED);
    CHECK(list_empty(&h->messages));
    list_remove(&h->link);
    mem_free((void *)h->vhost.data);
    mem_free(h);
}

/* --- commands --- */

void history_keep(struct queue_machine *m, struct slice vhost, const struct enqueue_store *store,
                  const struct stored *content)
{
    struct history *h = find(m, vhost, store->exchange);
    CHECK(content->blob);
    owners_charge_vhost(m, vhost);
    if (!h) h = create(m, vhost, store->exchange);
    if (store->owner < h->owner) return; /* The exchange has been deleted and created again. */
    if (store->owner > h->owner) trim(m, h, 0, REMOVED_EXCHANGE_DELETED);
    h->owner = store->owner;
    append(h)->content = stored_copy(m, content);
    ledger_accept_kept(m);
    trim(m, h, store->value, REMOVED_SUPERSEDED);
}

void history_bind(struct queue_machine *m, const struct command_history *c, struct effects *effects)
{
    struct history *h = find(m, c->vhost, c->exchange);
    if (!h || h->owner != c->owner) return;
    LIST_FOR(&h->messages, link) {
        struct pending_message *d = pending_create(PENDING_HISTORY);
        d->details.history_queue = c->queue;
        d->kept.content = stored_copy(m, &message_at(link)->content);
        pending_set_destination(d, c->vhost, c->destination);
        ledger_accept(m, NULL, 1);
        pending_submit(m, d, effects);
    }
}

void history_forget(struct queue_machine *m, const struct command_history *c)
{
    struct history *h = find(m, c->vhost, c->exchange);
    if (h) destroy(m, h);
}

void histories_forget(struct queue_machine *m, const struct command_forget *c)
{
    struct history *h = find(m, c->vhost, c->exchange);
    if (h && h->owner < c->below) destroy(m, h);
}

/* All other names are never used twice, but positions in a history shift. They still mean what the leader saw only if
 * this entry is the next one, and has not changed any history so far. */
static bool histories_are_unchanged(const struct queue_machine *m, const struct command_discard *c)
{
    return m->entry_index == c->applied + 1 && m->held->history_dropped_at != m->entry_index;
}

uint64_t histories_discard(struct queue_machine *m, const struct command_discard *c)
{
    const struct content_range *range = &c->range;
    CHECK(range->kind == CONTENT_HISTORY);
    if (!histories_are_unchanged(m, c)) return 0;
    LIST_FOR(&m->held->histories, at) {
        struct history *h = LIST_ITEM(at, struct history, link);
        uint64_t position = 0, count = h->count;
        if (name_hash(h) != range->owner || range->first >= count) continue;
        LIST_FOR_SAFE(&h->messages, link) {
            if (content_range_has(range, position++)) remove_message(m, h, link, REMOVED_DAMAGED);
        }
        return count - h->count;
    }
    return 0;
}

void histories_clear(struct queue_machine *m)
{
    LIST_FOR_SAFE(&m->held->histories, link) destroy(m, LIST_ITEM(link, struct history, link));
    CHECK(list_empty(&m->held->histories));
}

/* --- queries --- */

void histories_visit(const struct queue_machine *m, message_visitor *visit, void *arg)
{
    LIST_FOR(&m->held->histories, at) {
        const struct history *h = LIST_ITEM(at, struct history, link);
        struct visited_message message = {
            {CONTENT_HISTORY, name_hash(h), 0}, .vhost = h->vhost, .exchange = h->exchange, .owner = h->owner};
        LIST_FOR(&h->messages, link) {
            message.content = message_at(link)->content;
            visit(arg, &message);
            message.name.number++;
        }
        CHECK(message.name.number == h->count);
    }
}

void histories_list_owners(const struct queue_machine *m, queue_owner_cb *each, void *arg)
{
    LIST_FOR(&m->held->histories, link) {
        const struct history *h = LIST_ITEM(link, struct history, link);
        each(arg, h->vhost, h->exchange, h->owner, false);
    }
}

bool queue_machine_next_history(const struct queue_machine *m, size_t *cursor, struct slice *vhost,
                                struct slice *exchange)
{
    size_t at = 0;
    LIST_FOR(&m->held->histories, link) {
        if (at++ < *cursor) continue;
        const struct history *h = LIST_ITEM(link, struct history, link);
        *cursor = at;
        *vhost = h->vhost;
        *exchange = h->exchange;
        return true;
    }
    return false;
}

/* --- manifests and digests --- */

void histories_encode(struct queue_machine *m, struct checkpoint *c)
{
    struct buf *b = checkpoint_manifest(c);
    struct fiber *f = checkpoint_fiber(c);
    uint64_t count = 0;
    LIST_FOR(&m->held->histories, link) count++;
    buf_put_varint(b, count);
    LIST_FOR(&m->held->histories, at) {
        const struct history *h = LIST_ITEM(at, struct history, link);
        CHECK(!h->count == list_empty(&h->messages));
        buf_put_counted(b, h->vhost);
        buf_put_counted(b, h->exchange);
        if (machine_has(m, SINCE_ACCOUNTING)) buf_put_varint(b, h->owner);
        buf_put_varint(b, h->count);
        fiber_worked(f, COST_ITEM + h->count * COST_ITEM);
        LIST_FOR(&h->messages, link) kept_message_encode(m, c, message_at(link));
    }
}

void histories_restore(struct queue_machine *m, struct reader *r)
{
    CHECK(list_empty(&m->held->histories));
    for (uint64_t count = reader_varint(r); count; count--) {
        struct slice vhost = manifest_read_name(r), exchange = manifest_read_name(r);
        if (r->failed) return;
        owners_charge_vhost(m, vhost);
        struct history *h = create(m, vhost, exchange);
        if (machine_has(m, SINCE_ACCOUNTING)) h->owner = reader_varint(r);
        for (uint64_t n = reader_varint(r); n && !r->failed; n--) kept_message_restore(m, r, append(h));
    }
}

void histories_digest(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)f;
    LIST_FOR(&m->held->histories, at) {
        const struct history *h = LIST_ITEM(at, struct history, link);
        buf_put_counted(b, h->vhost);
        buf_put_counted(b, h->exchange);
        LIST_FOR(&h->messages, link) buf_put_le32(b, message_at(link)->content.size);
    }
}
