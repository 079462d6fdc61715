/* The state that feature levels 5 and 6 add, in manifests and digests (docs/internals/formats/manifest.md). */
#include "base/fiber.h"
#include "base/hash.h"
#include "node/queue/machine/machine_internal.h"

enum { COST_QUEUE = 200 /* ns, for the fiber */ };

static void encode_former_route(const struct former_route *route, struct buf *b)
{
    buf_put_le64(b, route->queue);
    queue_settings_encode(b, &route->settings);
}

static void encode_upgrade(const struct queue *q, struct buf *b)
{
    buf_put_u8(b, q->upgraded);
    if (!q->upgraded) return;
    for (unsigned level = 0; level < q->level_count; level++) {
        if (!q->levels[level] || !q->levels[level]->upgrade_next) continue;
        buf_put_varint(b, q->levels[level]->upgrade_next);
        buf_put_u8(b, (uint8_t)level);
    }
    buf_put_varint(b, 0);
}

static void restore_upgrade(struct queue *q, struct reader *r)
{
    q->upgraded = reader_u8(r);
    for (uint64_t next; q->upgraded && !r->failed && (next = reader_varint(r));) {
        uint8_t level = reader_u8(r);
        if (level < q->level_count && q->levels[level] && next <= q->levels[level]->next)
            q->levels[level]->upgrade_next = next;
        else reader_fail(r);
    }
}

/* All but the outbox, whose messages need the checkpoint, and the former routes, which have no fixed order. */
static void encode_plain(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    machine_clock_encode(&m->clock, b);
    buf_put_le64(b, m->term);
    buf_put_le64(b, m->topology_index);
    buf_put_le64(b, m->legacy_number);
    ledger_encode(&m->ledger, b);
    inbox_encode(&m->exchange_inbox, b);
    recall_encode(&m->delay_producers, b, f);
    tombstones_encode(&m->tombstones, b);
    for (size_t i = 0; i < m->queue_count; i++) {
        const struct queue *q = m->order[i];
        buf_put_varint(b, q->topology_index);
        buf_put_u8(b, q->suspended);
        ledger_encode(&q->ledger, b);
        inbox_encode(&q->inbox, b);
        if (m->links) encode_upgrade(q, b);
        fiber_worked(f, COST_QUEUE);
    }
}

void accounting_encode(struct queue_machine *m, struct checkpoint *c)
{
    struct buf *b = checkpoint_manifest(c);
    const struct former_route *route;
    CHECK(m->accounting);
    encode_plain(m, b, checkpoint_fiber(c));
    outbox_encode(m, c);
    buf_put_varint(b, m->former_routes.count);
    for (size_t at = 0; (route = map_u64_next(&m->former_routes, &at, &(uint64_t){0}));) encode_former_route(route, b);
}

static void restore_former_route(struct queue_machine *m, struct reader *r)
{
    struct queue_settings settings;
    uint64_t queue = reader_le64(r);
    if (!queue_settings_decode(r, &settings) || !former_route_restore(m, queue, &settings)) reader_fail(r);
}

void accounting_restore(struct queue_machine *m, struct reader *r)
{
    machine_clock_decode(&m->clock, r);
    m->term = reader_le64(r);
    m->topology_index = reader_le64(r);
    m->legacy_number = reader_le64(r);
    ledger_decode(&m->ledger, r);
    inbox_decode(&m->exchange_inbox, r);
    recall_decode(&m->delay_producers, r);
    tombstones_decode(&m->tombstones, r);
    for (size_t i = 0; i < m->queue_count && !r->failed; i++) {
        struct queue *q = m->order[i];
        q->topology_index = reader_varint(r);
        q->suspended = reader_u8(r);
        ledger_decode(&q->ledger, r);
        inbox_decode(&q->inbox, r);
        if (m->links) restore_upgrade(q, r);
        if (tombstone_exists(m, q->id)) reader_fail(r);
    }
    outbox_restore(m, r);
    for (uint64_t count = reader_varint(r); count && !r->failed; count--) restore_former_route(m, r);
    former_routes_count(m);
}

void accounting_digest(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    const struct former_route *route;
    struct buf one = {0};
    uint64_t sum = 0;
    if (!m->accounting) return;
    encode_plain(m, b, f);
    outbox_digest(&m->outbox, b, f);
    for (size_t at = 0; (route = map_u64_next(&m->former_routes, &at, &(uint64_t){0}));) {
        buf_clear(&one);
        encode_former_route(route, &one);
        sum += hash_slice(buf_slice(&one)) + route->pending;
    }
    buf_put_le64(b, sum);
    buf_close(&one);
}
