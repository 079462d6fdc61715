/* Half messages in manifests and digests, and what must always hold of them. */
#include "base/fiber.h"
#include "base/hash.h"
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/held/private.h"

enum { COST_HALF = 400 /* ns, for the fiber */ };
enum { HALF_HAS_CHECK_QUEUE = 1, HALF_HAS_DEAD_LETTER_EXCHANGE = 2, HALF_HAS_UNDELIVERED_CHECK = 4 };

bool halves_empty(const struct halves *all)
{
    return !all->serial && !all->count && !recall_count(&all->settled.resident);
}

static void encode(const struct half *h, struct buf *b)
{
    CHECK(h->message);
    buf_put_counted(b, h->names.key);
    buf_put_counted(b, h->names.exchange);
    buf_put_counted(b, h->names.routing_key);
    buf_put_u8(b, (uint8_t)((h->names.check_queue.data ? HALF_HAS_CHECK_QUEUE : 0) |
                            (h->undelivered_check ? HALF_HAS_UNDELIVERED_CHECK : 0) |
                            (h->names.dead_letter_exchange.data ? HALF_HAS_DEAD_LETTER_EXCHANGE : 0)));
    if (h->names.check_queue.data) buf_put_counted(b, h->names.check_queue);
    if (h->names.dead_letter_exchange.data) buf_put_counted(b, h->names.dead_letter_exchange);
    buf_put_le64(b, h->serial);
    buf_put_le64(b, h->since_ms);
    buf_put_le64(b, h->due_ms);
    buf_put_le64(b, h->check_after_ms);
    buf_put_le64(b, h->likeness);
    buf_put_varint(b, h->asked);
    buf_put_varint(b, h->checks);
    if (h->undelivered_check) buf_put_le64(b, h->undelivered_check);
    buf_put_varint(b, h->message->kept.content.body);
}

void halves_encode(struct queue_machine *m, struct checkpoint *c)
{
    CHECK(m->held->halves.count == m->held->halves.open.count);
    const struct halves *all = &m->held->halves;
    struct buf *b = checkpoint_manifest(c);
    struct fiber *f = checkpoint_fiber(c);
    buf_put_le64(b, all->serial);
    buf_put_varint(b, all->count);
    for (size_t i = 0; i < all->count; i++) {
        encode(all->heap[i], b);
        kept_message_encode(m, c, &all->heap[i]->message->kept);
        if (machine_has(m, SINCE_ACCOUNTING)) buf_put_varint(b, all->heap[i]->message->owner);
        fiber_worked(f, COST_HALF);
    }
    recall_encode(&all->settled.resident, b, f);
}

/* A slice that is there has an address, also when it is empty. */
static struct slice read_name(struct reader *r, bool there)
{
    if (!there) return (struct slice){0};
    struct slice s = reader_counted(r);
    if (s.size > UINT8_MAX) reader_fail(r);
    return s.size ? s : slice_str("");
}

static void restore(struct queue_machine *m, struct reader *r)
{
    struct half_names names = {.key = reader_counted(r)};
    struct slice user, vhost, id;
    half_key_read(names.key, &user, &vhost, &id);
    names.exchange = read_name(r, true);
    names.routing_key = read_name(r, true);
    uint8_t which = reader_u8(r);
    names.check_queue = read_name(r, which & HALF_HAS_CHECK_QUEUE);
    names.dead_letter_exchange = read_name(r, which & HALF_HAS_DEAD_LETTER_EXCHANGE);
    if (!id.size || vhost.size > UINT8_MAX || map_str_get(&m->held->halves.open, names.key)) reader_fail(r);
    if (r->failed) return;
    owners_charge_vhost(m, vhost);
    struct half *h = half_make(&names);
    h->serial = reader_le64(r);
    h->since_ms = reader_le64(r);
    h->due_ms = reader_le64(r);
    h->check_after_ms = reader_le64(r);
    h->likeness = reader_le64(r);
    h->asked = (uint32_t)reader_varint(r);
    h->checks = (uint32_t)reader_varint(r);
    if (which & HALF_HAS_UNDELIVERED_CHECK) {
        uint64_t number = reader_le64(r);
        bool is_valid = number && h->asked < h->checks && h->names.check_queue.data;
        if (!is_valid || !machine_has(m, SINCE_DELIVERED_CHECKS) || map_u64_get(&m->held->halves.by_check, number))
            reader_fail(r);
        else h->undelivered_check = number;
    }
    uint32_t body = (uint32_t)reader_varint(r);
    h->message = pending_create(PENDING_COMMITTED);
    kept_message_restore(m, r, &h->message->kept);
    h->message->kept.content.body = body;
    if (machine_has(m, SINCE_ACCOUNTING)) h->message->owner = reader_varint(r);
    if (h->serial > m->held->halves.serial || !h->check_after_ms || h->check_after_ms > COMMAND_TIME_MS_MAX ||
        h->checks > HALF_CHECKS_MAX || h->asked > h->checks)
        reader_fail(r);
    half_insert(&m->held->halves, h);
}

void halves_restore(struct queue_machine *m, struct reader *r)
{
    CHECK(r->at);
    m->held->halves.serial = reader_le64(r);
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore(m, r);
    if (!r->failed) outcomes_restore(m, r);
}

uint64_t halves_digest(const struct halves *all, struct fiber *f)
{
    struct buf b = {0};
    uint64_t sum = all->serial;
    for (size_t i = 0; i < all->count; i++) {
        const struct half *h = all->heap[i];
        uint64_t facts = h->serial ^ hash_u64(h->due_ms) ^ hash_u64(h->asked) ^ h->likeness ^ h->message->owner;
        sum += hash_u64((facts + h->undelivered_check) ^ hash_slice(h->names.key));
        fiber_worked(f, COST_HALF);
    }
    recall_encode(&all->settled.resident, &b, f);
    sum ^= hash_slice(buf_slice(&b));
    buf_close(&b);
    return sum;
}

bool halves_check(const struct queue_machine *m, struct err *err)
{
    const struct halves *all = &m->held->halves;
    halves_list_owners(m, NULL, NULL);
    if (all->checks_pending != forwarding_count(m, 0, 1U << PENDING_STATUS_CHECK))
        return err_set(err, ERR_INVALID, "the count of pending status checks is wrong"), false;
    if (all->open.count != all->count)
        return err_set(err, ERR_INVALID, "%llu half messages are open, but %llu have a timer",
                       (unsigned long long)all->open.count, (unsigned long long)all->count),
               false;
    for (size_t i = 0; i < all->count; i++) {
        const struct half *h = all->heap[i], *above = all->heap[i ? (i - 1) / 2 : 0];
        if (h->place != i || h->due_ms < above->due_ms)
            return err_set(err, ERR_INVALID, "the timers of half messages are out of order"), false;
        if (recall_find(&all->settled.resident, h->names.key))
            return err_set(err, ERR_INVALID, "a half message is open although its transaction has ended"), false;
        if (!h->message->kept.content.blob && !h->message->kept.content.where.segment)
            return err_set(err, ERR_INVALID, "a half message has no content in memory or on disk"), false;
    }
    return true;
}
