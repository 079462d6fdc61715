/* Pending messages in manifests and digests (docs/internals/formats/manifest.md). */
#include "node/queue/machine/forwarding/private.h"
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/trace_block.h"

enum { COST_ITEM = 100 }; /* ns, for the fiber */
enum { RECORD_TAKEN = 1, RECORD_WAS_QUEUED = 2, RECORD_TRACED = 4, RECORD_ANNOTATED = 8, RECORD_WITH_ACKS = 16 };
enum { RECORD_KEYED = 32, RECORD_RECURS = 64, RECORD_OVERTAKEN = 128 };
enum { KIND_HAS_TARGETS = 0x80 };
#define SERIAL_IS_RETRY (UINT64_C(1) << 63)

/* --- encoding --- */

static void encode_names(struct buf *b, const struct pending_message *d)
{
    CHECK(d->destination.data);
    buf_put_counted(b, d->vhost);
    buf_put_counted(b, d->destination);
}

static void encode_accounting(struct buf *b, const struct pending_message *d)
{
    CHECK(!d->annotations || d->annotations->size);
    buf_put_varint(b, d->owner);
    buf_put_u8(b, (d->taken ? RECORD_TAKEN : 0) | (d->was_queued ? RECORD_WAS_QUEUED : 0) |
                      (d->is_traced ? RECORD_TRACED : 0) | (d->annotations ? RECORD_ANNOTATED : 0) |
                      (d->with_acks ? RECORD_WITH_ACKS : 0) | (d->key.size ? RECORD_KEYED : 0) |
                      (d->recurring ? RECORD_RECURS : 0) | (d->is_overtaken ? RECORD_OVERTAKEN : 0));
    if (d->is_traced) buf_put_varint(b, d->trace_position);
    if (d->annotations) buf_put_counted(b, slice_of(d->annotations->data, d->annotations->size));
    if (d->key.size) buf_put_counted(b, d->key);
    if (!d->recurring) return;
    buf_put_counted(b, d->recurring->rule);
    buf_put_le64(b, d->recurring->time_ms);
    buf_put_varint(b, d->recurring->published);
}

void pending_list_encode(struct queue_machine *m, struct checkpoint *c, struct list *records)
{
    struct buf *b = checkpoint_manifest(c);
    struct fiber *f = checkpoint_fiber(c);
    uint64_t count = 0;
    LIST_FOR(records, link) count++;
    buf_put_varint(b, count);
    LIST_FOR(records, link) {
        struct pending_message *d = LIST_ITEM(link, struct pending_message, link);
        fiber_worked(f, 2 * COST_ITEM); /* it was counted, too */
        CHECK(!d->lanes == (records == &m->forwarding->unrouted));
        buf_put_le64(b, d->number);
        buf_put_le64(b, d->source);
        buf_put_u8(b, d->targets.size ? d->kind | KIND_HAS_TARGETS : d->kind);
        if (d->kind != PENDING_CONTROL) kept_message_encode(m, c, &d->kept);
        if (machine_has(m, SINCE_ACCOUNTING)) encode_accounting(b, d);
        if (d->targets.size) buf_put_counted(b, d->targets);
        if (pending_kind_is_dead_letter(d->kind)) continue;
        encode_names(b, d);
        buf_put_le64(b, d->details.encoded);
    }
}

struct encoding {
    struct queue_machine *machine;
    struct checkpoint *checkpoint;
};

static void encode_postponed(void *arg, struct pending_message *d)
{
    const struct encoding *e = arg;
    struct buf *b = checkpoint_manifest(e->checkpoint);
    bool again = pending_may_retry(d) || pending_is_occurrence(d);
    fiber_worked(checkpoint_fiber(e->checkpoint), COST_ITEM);
    CHECK(again || d->kind == PENDING_DELAYED);
    CHECK(!d->number);
    buf_put_le64(b, d->due_ms);
    buf_put_le64(b, again ? d->serial | SERIAL_IS_RETRY : d->serial);
    kept_message_encode(e->machine, e->checkpoint, &d->kept);
    if (machine_has(e->machine, SINCE_ACCOUNTING)) encode_accounting(b, d);
    if (again) {
        buf_put_le64(b, d->source);
        buf_put_u8(b, d->kind);
        buf_put_counted(b, d->targets);
    }
    if (!pending_kind_is_dead_letter(d->kind)) encode_names(b, d);
    if (d->is_overtaken || pending_is_occurrence(d)) buf_put_le64(b, d->details.encoded);
}

void forwarding_encode_pending(struct queue_machine *m, struct checkpoint *c)
{
    pending_list_encode(m, c, &m->forwarding->unrouted);
    buf_put_le64(checkpoint_manifest(c), m->forwarding->last_serial);
    buf_put_varint(checkpoint_manifest(c), m->forwarding->scheduled_count + m->forwarding->delayed.loose);
    postponed_each(m, encode_postponed, &(struct encoding){m, c});
}

/* --- restoring --- */

static void restore_kind(struct reader *r, struct pending_message *d, uint8_t kind)
{
    if (kind < PENDING_KINDS) d->kind = kind;
    else reader_fail(r);
}

static void restore_names(struct reader *r, struct pending_message *d)
{
    CHECK(!pending_kind_is_dead_letter(d->kind));
    struct slice vhost = manifest_read_name(r), exchange = manifest_read_name(r);
    if (!r->failed) pending_set_destination(d, vhost, exchange);
}

static void restore_targets(struct reader *r, struct pending_message *d)
{
    CHECK(r->at);
    CHECK(!d->targets.size);
    struct slice targets = reader_counted(r);
    if (targets.size % 8 || (targets.size && !pending_may_retry(d))) reader_fail(r);
    if (!r->failed && targets.size) pending_set_targets(d, targets);
}

static void restore_recurrence(struct reader *r, struct pending_message *d)
{
    if (d->number || d->due_ms != UINT64_MAX || !recurring_attach(d, reader_counted(r))) reader_fail(r);
    if (r->failed) return;
    d->recurring->time_ms = reader_le64(r);
    d->recurring->published = reader_varint(r);
}

static void restore_accounting(struct reader *r, struct pending_message *d)
{
    CHECK(!d->annotations);
    d->owner = reader_varint(r);
    uint8_t flags = reader_u8(r);
    d->with_acks = flags & RECORD_WITH_ACKS;
    d->is_overtaken = flags & RECORD_OVERTAKEN;
    if (d->is_overtaken && d->kind == PENDING_DELAYED && d->number) reader_fail(r);
    d->taken = flags & RECORD_TAKEN;
    d->was_queued = flags & RECORD_WAS_QUEUED;
    d->is_traced = flags & RECORD_TRACED;
    if (d->is_traced) d->trace_position = reader_varint(r);
    if (flags & RECORD_ANNOTATED) d->annotations = annotations_read(r);
    if (flags & RECORD_KEYED) pending_set_key(d, reader_counted(r));
    if (flags & RECORD_RECURS) restore_recurrence(r, d);
}

static void restore_record(struct queue_machine *m, struct reader *r, struct list *records)
{
    struct pending_message *d = pending_create(DEAD_REJECTED);
    uint64_t before = list_empty(records) ? 0 : LIST_ITEM(records->previous, struct pending_message, link)->number;
    if (records == &m->forwarding->unrouted) m->forwarding->unrouted_count++;
    else before = 0; /* Spilled messages return in any order. */
    list_append(records, &d->link);
    d->number = reader_le64(r);
    if (d->number <= before || d->number > m->forwarding->last_number) reader_fail(r);
    d->source = reader_le64(r);
    uint8_t reason = reader_u8(r);
    restore_kind(r, d, reason & (uint8_t)~KIND_HAS_TARGETS);
    if (d->kind != PENDING_CONTROL) kept_message_restore(m, r, &d->kept);
    else if (records == &m->forwarding->unrouted) reader_fail(r);
    if (machine_has(m, SINCE_ACCOUNTING)) restore_accounting(r, d);
    if (reason & KIND_HAS_TARGETS) restore_targets(r, d);
    if (!pending_kind_is_dead_letter(d->kind)) {
        restore_names(r, d);
        d->details.encoded = reader_le64(r);
    }
    pending_count(m, d);
}

void pending_list_restore(struct queue_machine *m, struct reader *r, struct list *records)
{
    CHECK(list_empty(records));
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore_record(m, r, records);
}

static void restore_postponed(struct queue_machine *m, struct reader *r)
{
    struct pending_message *d = pending_create(PENDING_DELAYED);
    d->due_ms = reader_le64(r);
    d->serial = reader_le64(r);
    bool again = d->serial & SERIAL_IS_RETRY;
    d->serial &= ~SERIAL_IS_RETRY;
    if (d->serial > m->forwarding->last_serial) reader_fail(r);
    kept_message_restore(m, r, &d->kept);
    if (machine_has(m, SINCE_ACCOUNTING)) restore_accounting(r, d);
    if (again) {
        d->source = reader_le64(r);
        restore_kind(r, d, reader_u8(r));
        if (d->kind == PENDING_CONTROL) reader_fail(r);
        restore_targets(r, d);
        if (!pending_kind_is_dead_letter(d->kind)) restore_names(r, d);
        if (d->is_overtaken || d->kind == PENDING_DELAYED) d->details.encoded = reader_le64(r);
        if (!pending_may_retry(d) && (!pending_is_occurrence(d) || !machine_has(m, SINCE_SCHEDULE_KEYS))) reader_fail(r);
        pending_count(m, d);
    } else {
        restore_names(r, d);
    }
    if (d->is_overtaken && d->kind == PENDING_DELAYED) reader_fail(r);
    if (d->recurring && (again || !machine_has(m, SINCE_SCHEDULE_KEYS))) reader_fail(r);
    postponed_insert(m, d);
}

void forwarding_restore_pending(struct queue_machine *m, struct reader *r)
{
    CHECK(!m->forwarding->scheduled_count);
    pending_list_restore(m, r, &m->forwarding->unrouted);
    m->forwarding->last_serial = reader_le64(r);
    if (m->forwarding->last_serial & SERIAL_IS_RETRY) reader_fail(r);
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore_postponed(m, r);
}

/* --- digests --- */

struct digest_sum {
    uint64_t value;
    struct fiber *fiber;
};

static void digest_postponed(void *arg, struct pending_message *d)
{
    struct digest_sum *sum = arg;
    uint64_t aim = pending_may_retry(d) ? hash_slice(d->targets) ^ hash_u64(d->source) : hash_slice(d->destination);
    CHECK(!d->lanes);
    if (d->key.size) aim += hash_slice(d->key);
    if (pending_is_occurrence(d)) aim += d->details.occurrence_ms;
    if (d->recurring) aim += hash_slice(d->recurring->rule) ^ hash_u64(d->recurring->time_ms ^ hash_u64(d->recurring->published));
    sum->value += 1 + hash_u64(d->due_ms ^ hash_u64(d->serial ^ aim ^ (uint64_t)d->kept.content.size << 32));
    fiber_worked(sum->fiber, COST_ITEM);
}

void forwarding_digest_pending(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    LIST_FOR(&m->forwarding->unrouted, link) {
        const struct pending_message *d = LIST_ITEM(link, struct pending_message, link);
        buf_put_le64(b, d->number);
        buf_put_le64(b, d->source);
        buf_put_u8(b, d->kind);
        buf_put_le32(b, d->kept.content.size);
        buf_put_slice(b, d->targets);
        if (d->annotations) buf_put(b, d->annotations->data, d->annotations->size);
        fiber_worked(f, COST_ITEM);
    }
    buf_put_le64(b, m->forwarding->last_serial);
    struct digest_sum sum = {.fiber = f};
    postponed_each(m, digest_postponed, &sum);
    buf_put_le64(b, sum.value);
}
