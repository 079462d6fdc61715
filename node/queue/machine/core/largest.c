#include "node/queue/machine/core/largest.h"

#include "base/u64.h"
#include "node/queue/machine/usage.h"
#include "replication/store/sharing.h"

enum { LARGE_BYTES = 1 << 20 };

uint64_t queue_machine_largest_message(const struct queue_machine *m)
{
    return m->largest_message > LARGE_BYTES ? m->largest_message : 0;
}

void largest_lower(struct queue_machine *m)
{
    if (!queue_machine_largest_message(m)) return;
    m->largest_message =
        (uint32_t)u64_min(m->largest_message, store_largest_record_bound(m->store) + m->unsaved_weight);
}

bool largest_exists(const struct queue_machine *m)
{
    return m->version >= MACHINE_VERSION_1_1 && queue_machine_largest_message(m);
}

void largest_encode(struct queue_machine *m, struct checkpoint *c)
{
    buf_put_le32(checkpoint_manifest(c), m->largest_message);
}

void largest_restore(struct queue_machine *m, struct reader *r)
{
    m->largest_message = reader_le32(r);
}

void largest_digest(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)m, (void)b, (void)f;
}
