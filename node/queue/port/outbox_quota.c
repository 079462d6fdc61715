#include "node/queue/port/outbox_quota.h"

#include "base/u64.h"
#include "node/queue/port/disk_credit.h"
#include "node/queue/port/port_internal.h"
#include "router/migration.h"

enum {
    OUTBOX_BYTES_MIN = 1 << 20,
    OUTBOX_GIB_MAX = 4,
    OUTBOX_GRANTS = 8, /* So many grants are at most half of the space that is left, so an outbox takes at most a third. */
};

struct slice outbox_quota_name(struct slice vhost, uint8_t name[static OUTBOX_QUOTA_NAME_MAX])
{
    CHECK(vhost.size <= TOPOLOGY_NAME_MAX);
    if (vhost.size) memcpy(name, vhost.data, vhost.size);
    memset(name + vhost.size, 0, OUTBOX_QUOTA_PADDING);
    return slice_of(name, vhost.size + OUTBOX_QUOTA_PADDING);
}

struct slice outbox_quota_vhost(struct slice name)
{
    return name.size >= OUTBOX_QUOTA_PADDING ? slice_of(name.data, name.size - OUTBOX_QUOTA_PADDING) : (struct slice){0};
}

bool outbox_quota_applies(const struct queue_record *queue)
{
    return queue && slice_is(queue->name, MIGRATION_OUTBOX);
}

uint64_t outbox_quota_bytes(const struct broker *b)
{
    if (b->params.outbox_bytes) return b->params.outbox_bytes;
    uint64_t grant = u64_min(disk_credit_smallest_grant(b), ((uint64_t)OUTBOX_GIB_MAX << 30) / OUTBOX_GRANTS);
    return u64_max(OUTBOX_GRANTS * grant, OUTBOX_BYTES_MIN);
}

void outbox_quota_log(struct broker *b, struct slice vhost, const struct quota_usage *usage, bool is_full)
{
    if (is_full)
        broker_note(b, 1,
                    "migration outbox_full vhost=\"%.*s\" used_bytes=%llu limit_bytes=%lld action=\"clients that send to "
                    "queues that Warren lacks are blocked until RabbitMQ takes their messages; see migrate status\"",
                    (int)vhost.size, (const char *)vhost.data, (unsigned long long)usage->used_bytes,
                    (long long)usage->limit_bytes);
    else broker_note(b, 2, "migration outbox_cleared vhost=\"%.*s\"", (int)vhost.size, (const char *)vhost.data);
}
