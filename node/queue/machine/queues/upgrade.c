/* The steps of machine_upgrade() that need the private state of queues. */
#include "node/queue/machine/queues/private.h"

void queues_revive_expired(struct queue_machine *m)
{
    CHECK(machine_has(m, SINCE_ACCOUNTING));
    for (size_t i = 0; i < m->queue_count; i++) {
        struct queue *q = m->order[i];
        if (!q->unused_told || (q->settings.auto_delete && q->had_consumers)) continue;
        q->unused_told = false;
        q->used_ms = m->now_ms;
        queue_update_timer(m, q);
    }
}

void queues_mark_upgrade(struct queue_machine *m)
{
    for (size_t i = 0; i < m->queue_count; i++) {
        struct queue *q = m->order[i];
        CHECK(!q->upgraded);
        q->upgraded = true;
        for (unsigned level = 0; level < q->level_count; level++)
            if (q->levels[level]) q->levels[level]->upgrade_next = q->levels[level]->next;
    }
}

void queue_encode_upgrade(const struct queue *q, struct buf *b)
{
    buf_put_u8(b, q->upgraded);
    if (!q->upgraded) return;
    for (unsigned level = 0; level < q->level_count; level++) {
        if (!q->levels[level] || !q->levels[level]->upgrade_next) continue;
        CHECK(q->levels[level]->upgrade_next <= q->levels[level]->next);
        buf_put_varint(b, q->levels[level]->upgrade_next);
        buf_put_u8(b, (uint8_t)level);
    }
    buf_put_varint(b, 0);
}

void queue_restore_upgrade(struct queue *q, struct reader *r)
{
    CHECK(!q->upgraded);
    q->upgraded = reader_u8(r);
    for (uint64_t next; q->upgraded && !r->failed && (next = reader_varint(r));) {
        uint8_t level = reader_u8(r);
        if (level < q->level_count && q->levels[level] && next <= q->levels[level]->next)
            q->levels[level]->upgrade_next = next;
        else reader_fail(r);
    }
}
