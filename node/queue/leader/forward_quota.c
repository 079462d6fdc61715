#include "node/queue/leader/forward_quota.h"

#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/pending_kind.h"
#include "node/queue/machine/target_state.h"
#include "node/queue/machine/usage.h"
#include "node/queue/port/quota.h"

enum { EMPTY_QUEUES_BYTES = 256 << 10 }; /* beyond the room; the lanes of a group divide them */

bool forward_target_is_empty(uint64_t state)
{
    return (state & TARGET_IS_DRAINED) && !target_held(state);
}

struct forward_copies forward_copies_begin(const struct host *h, uint64_t target, uint64_t state)
{
    const struct queue_record *queue = topology_queue_by_id(h->broker->params.topology, target);
    if (!queue) return (struct forward_copies){.room = UINT64_MAX};
    struct forward_copies c = {queue->vhost, target, quota_room_for_copies(h->broker, queue->vhost)};
    c.is_beyond_room = !c.room && forward_target_is_empty(state);
    if (c.is_beyond_room) c.room = 1 + (EMPTY_QUEUES_BYTES / h->forwarding.sending.lanes.count);
    return c;
}

bool forward_copies_admit(struct forward_copies *c, const struct host *h, const struct effect *record)
{
    if (c->room == UINT64_MAX) return true;
    uint32_t lanes = queue_machine_lanes_holding(h->queues, c->target, record->number - 1);
    CHECK(lanes);
    if (lanes == 1 && record->code != PENDING_HISTORY) return true;
    c->is_held_back = !c->room;
    if (c->is_held_back) return false;
    uint64_t size = record->content.blob ? record->content.size : record->location.size;
    uint64_t bytes = size + QUEUED_INDEX_BYTES, cost = c->is_beyond_room ? bytes : bytes * lanes;
    c->bytes += bytes;
    c->room -= cost < c->room ? cost : c->room;
    return true;
}

void forward_copies_reserve(struct forward_reservation *r, struct host *h, const struct forward_copies *c, size_t lanes)
{
    CHECK(!r->bytes);
    r->bytes = c->bytes * lanes;
    if (!r->bytes) return;
    buf_set(&r->vhost, c->vhost);
    quota_reserve_copies(h->broker, c->vhost, r->bytes);
}

void forward_copies_settle(struct forward_reservation *r, struct host *h)
{
    if (!r->bytes) return;
    quota_settle_copies(h->broker, buf_slice(&r->vhost), r->bytes);
    buf_close(&r->vhost);
    r->bytes = 0;
}
