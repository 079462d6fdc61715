#include "node/protocols/common/transaction.h"

#include "base/mem.h"
#include "node/protocols/rules/object_budget.h"

static const char refused[] = "a queue refused a message because it is full, paused or deleted, or a cancellation came too late";

void transaction_init(struct transaction *t, struct publisher *publisher, size_t *total_bytes)
{
    *t = (struct transaction){.publisher = publisher};
    t->total_bytes = total_bytes;
    list_init(&t->messages);
}

static void settle_quota(struct transaction *t)
{
    if (!t->quota_bytes) return;
    const struct backend *backend = t->publisher->principal->backend;
    backend->settle_commit(backend->self, t->quota_bytes);
    t->quota_bytes = 0;
}

/* Drops what the backend holds of a commit that has not been submitted. The channel may be closed already. */
static void withdraw(struct transaction *t)
{
    struct publisher *publisher = t->publisher;
    if (!t->first_tag || t->is_submitted || !publisher->holds) return;
    const struct backend *backend = publisher->principal->backend;
    publisher->holds = false;
    if (publisher->channel) backend->roll_back(backend->self, publisher->channel);
}

void transaction_close(struct transaction *t)
{
    withdraw(t);
    settle_quota(t);
    while (t->message_count) transaction_drop_message(t);
    *t->total_bytes -= t->bytes;
    if (t->account) object_account_release_transaction(t->account, t->bytes);
    buf_close(&t->settlements);
    map_u64_close(&t->consumers);
    mem_free(t->failure);
    transaction_init(t, t->publisher, t->total_bytes);
}

bool transaction_reserve(struct transaction *t, size_t size)
{
    if (*t->total_bytes + size > TRANSACTION_BYTES_MAX) {
        transaction_fail(t, "the open transactions are too large");
        return false;
    }
    const struct principal *p = t->publisher->principal;
    if (!t->bytes) t->account = p->account;
    if (t->account && !object_reserve_transaction(p, size)) {
        t->lacks_memory = true;
        transaction_fail(t, TRANSACTION_NO_MEMORY);
        return false;
    }
    *t->total_bytes += size;
    t->bytes += size;
    return true;
}

void *transaction_add_message(struct transaction *t, size_t size)
{
    if (!transaction_reserve(t, sizeof(struct transaction_message) + size)) return NULL;
    struct transaction_message *m = mem_alloc(sizeof *m + size);
    m->size = size;
    list_append(&t->messages, &m->link);
    t->message_count++;
    return m->bytes;
}

bool transaction_add_settlement(struct transaction *t, struct slice record, bool removes, uint32_t consumer)
{
    buf_put_slice(&t->settlements, record);
    t->settlement_count++;
    t->removes |= removes;
    if (removes && consumer) map_u64_set(&t->consumers, consumer, t);
    return transaction_reserve(t, record.size);
}

void transaction_fail(struct transaction *t, const char *reason)
{
    if (!t->failure) t->failure = mem_strdup(reason);
}

void transaction_consumer_timed_out(struct transaction *t, uint32_t consumer)
{
    if (map_u64_get(&t->consumers, consumer)) transaction_fail(t, "a delivery exceeded the consumer timeout");
}

void transaction_describe(const struct transaction *t, struct session_channel_info *info)
{
    info->transactional = true;
    info->uncommitted += t->message_count;
    info->acks_uncommitted += t->settlement_count;
}

struct transaction_message *transaction_next_message(struct transaction *t, struct transaction_message *previous)
{
    struct list *next = previous ? previous->link.next : t->messages.next;
    return next == &t->messages ? NULL : LIST_ITEM(next, struct transaction_message, link);
}

bool transaction_admit_message(struct transaction *t, struct outgoing *message)
{
    if (t->removes && message->publish.marks) message->publish.flags |= ENQUEUE_WITH_ACKS;
    return !t->failure;
}

void transaction_hold_settlements(const struct transaction *t, struct deliveries *deliveries, bool holds)
{
    const struct backend *backend = t->publisher->principal->backend;
    deliveries_flush(deliveries);
    backend->hold(backend->self, t->publisher->channel, holds);
}

void transaction_drop_message(struct transaction *t)
{
    struct transaction_message *m = transaction_next_message(t, NULL);
    CHECK(m);
    list_remove(&m->link);
    t->message_count--;
    mem_free(m);
}

static void submit(struct transaction *t, uint64_t now_ms)
{
    struct publisher *publisher = t->publisher;
    const struct backend *backend = publisher->principal->backend;
    publisher->holds = false;
    t->is_submitted = true;
    if (backend->commit(backend->self, publisher->channel, publisher->confirms.next))
        confirms_add_barrier(&publisher->confirms, now_ms, 1);
}

static enum transaction_step pace(struct transaction *t, uint64_t now_ms)
{
    struct publisher *publisher = t->publisher;
    const struct backend *backend = publisher->principal->backend;
    unsigned replies = backend->pace_commit(backend->self, publisher->channel, publisher->confirms.next);
    if (replies) confirms_add_barrier(&publisher->confirms, now_ms, replies);
    return replies ? TRANSACTION_WAIT : TRANSACTION_PUBLISH;
}

/* After the submission, a consumer timeout only explains a refusal: a prepared delivery cannot be taken back. */
static enum transaction_step commit_atomically(struct transaction *t, uint64_t now_ms)
{
    const struct confirms *confirms = &t->publisher->confirms;
    if (confirms_outstanding(confirms)) return TRANSACTION_WAIT;
    if (!t->is_submitted && !t->failure) {
        if (t->message_count) return pace(t, now_ms);
        if (t->settlement_count && !t->has_settled) {
            t->has_settled = true;
            return TRANSACTION_SETTLE;
        }
        submit(t, now_ms);
        if (confirms_outstanding(confirms)) return TRANSACTION_WAIT;
    }
    settle_quota(t);
    if (t->is_submitted && confirms->last_failed < t->first_tag) return TRANSACTION_COMMITTED;
    withdraw(t);
    t->is_refused = !t->failure;
    transaction_fail(t, refused);
    return TRANSACTION_FAILED;
}

enum transaction_step transaction_commit(struct transaction *t, uint64_t now_ms)
{
    struct publisher *publisher = t->publisher;
    if (!t->first_tag) {
        /* An earlier commit may outlive its transaction, and the backend has one at a time. */
        if (confirms_outstanding(&publisher->confirms)) return TRANSACTION_WAIT;
        publisher->holds = true;
        t->first_tag = publisher->confirms.next;
    }
    return commit_atomically(t, now_ms);
}
