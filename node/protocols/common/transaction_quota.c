#include "node/protocols/common/transaction_quota.h"

#include "node/queue/machine/usage.h"
#include "router/vhost_quota.h"

enum { UNCHECKED_BYTES = 1 << 20 };

void transaction_copies_add(struct transaction_copies *c, const struct outgoing *message)
{
    const struct content *content = &message->publish.content;
    uint64_t targets = message->route->count + message->route->store_count;
    if (targets < 2) return;
    uint64_t bytes = (targets - 1) * (content->body.size + content->properties.size + QUEUED_INDEX_BYTES);
    c->bytes += bytes;
    if (bytes > c->largest_bytes) c->largest_bytes = bytes;
}

void transaction_check_quota(struct transaction *t, const struct transaction_copies *c, const char *alarm)
{
    const struct principal *p = t->publisher->principal;
    uint64_t bytes = c->bytes - c->largest_bytes;
    if (bytes <= UNCHECKED_BYTES) return;
    int64_t quota = vhost_quota(access_topology(p), access_vhost(p));
    if (quota >= 0 && bytes > (uint64_t)quota)
        transaction_fail(t, "the transaction's messages, counted in each of their queues, exceed the vhost's storage "
                            "quota; commit more often, or raise " VHOST_QUOTA_LIMIT);
    else if (vhost_quota_is_far_above(alarm))
        transaction_fail(t, VHOST_QUOTA_FAR_ABOVE "; drain its queues, and repeat the transaction");
}
