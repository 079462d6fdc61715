#include "node/protocols/common/transaction_quota.h"

#include "node/queue/machine/transaction_command.h"
#include "node/queue/machine/usage.h"
#include "router/vhost_quota.h"

enum { ASSURED_BYTES = 1 << 20 }; /* A smaller commit is accepted under any quota. */

void transaction_count_message(struct transaction *t, const struct outgoing *message)
{
    const struct content *content = &message->publish.content;
    uint64_t targets = message->route->count + message->route->store_count;
    uint64_t bytes = targets * (content->body.size + content->properties.size + QUEUED_INDEX_BYTES);
    t->routed_bytes += bytes;
    if (bytes > t->largest_bytes) t->largest_bytes = bytes;
    t->entries += targets;
    if (t->entries > TRANSACTION_ATOMIC_ENTRIES)
        transaction_fail(t, "the transaction has too many messages, counted once for each of their queues; commit more often");
}

/* The largest message is as free as outside a transaction. */
static bool exceeds_quota(const struct transaction *t)
{
    const struct principal *p = t->publisher->principal;
    uint64_t bytes = t->routed_bytes - t->largest_bytes;
    if (bytes <= ASSURED_BYTES) return false;
    int64_t quota = vhost_quota(access_topology(p), access_vhost(p));
    return quota >= 0 && bytes > (uint64_t)quota;
}

void transaction_check_quota(struct transaction *t)
{
    if (exceeds_quota(t))
        transaction_fail(t, "the transaction's messages, counted in each of their queues, exceed the vhost's storage "
                            "quota; commit more often, or raise " VHOST_QUOTA_LIMIT);
}

bool transaction_admit_commit(struct transaction *t, const char *alarm)
{
    const struct backend *backend = t->publisher->principal->backend;
    transaction_check_quota(t);
    if (t->failure || !t->routed_bytes || t->quota_bytes) return true;
    if (vhost_quota_is_far_above(alarm)) return false;
    if (!backend->reserve_commit) return true;
    if (backend->reserve_commit(backend->self, t->routed_bytes)) t->quota_bytes = t->routed_bytes;
    return t->quota_bytes;
}
