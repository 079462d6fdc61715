#include "node/queue/inspect/trace_lookup.h"

#include "node/queue/machine/command.h"
#include "node/queue/machine/ledger.h"

enum { SEARCHED_POSITIONS_MAX = 4 }; /* With more, reading the records is faster than searching for each position. */

static bool may_concern(const struct trace_lookup *lookup, const struct trace_reader *r)
{
    if (lookup->count > SEARCHED_POSITIONS_MAX) return true;
    for (size_t i = 0; i < lookup->count; i++)
        if (trace_reader_may_have_position(r, lookup->followed[i].position)) return true;
    return trace_reader_may_have_key(r, lookup->key);
}

static bool concerns(const struct trace_record *record, const struct followed_message *message)
{
    if (record->event < TRACE_PAGE_REMOVED) return record->position == message->position;
    if (message->has_departed) return false;
    uint64_t page = message->position & ~trace_position(0, TRACE_PAGE_MESSAGES - 1);
    return record->event != TRACE_PAGE_REMOVED || page == record->position;
}

/* Returns whether more records can follow for the message. */
static bool report(const struct trace_lookup *lookup, struct trace_record record, struct followed_message *message)
{
    if (record.event == TRACE_QUEUE_DELETED) record.detail = REMOVED_QUEUE_DELETED;
    if (record.event == TRACE_QUEUE_DELETED || record.event == TRACE_PAGE_REMOVED) record.event = TRACE_REMOVED;
    lookup->found(lookup->arg, &record, message);
    message->has_departed |= record.event == TRACE_DEAD_LETTERED || record.event == TRACE_MOVED;
    return record.event == TRACE_SETTLED ? record.detail != SETTLE_ACK : record.event < TRACE_REMOVED;
}

static void follow(struct trace_lookup *lookup, const struct trace_record *record)
{
    for (size_t i = lookup->count; i-- > 0;)
        if (concerns(record, &lookup->followed[i]) && !report(lookup, *record, &lookup->followed[i]))
            lookup->followed[i] = lookup->followed[--lookup->count];
}

enum lookup_result trace_lookup_read(struct trace_lookup *lookup, struct slice block)
{
    struct trace_reader r = trace_reader_of(block);
    struct trace_record record;
    bool is_relevant = may_concern(lookup, &r);
    while (is_relevant && trace_reader_next(&r, &record)) {
        if (record.event > TRACE_NOT_ENQUEUED) {
            follow(lookup, &record);
        } else if (slice_equal(record.key, lookup->key)) {
            struct followed_message message = {record.position, record.client.size ? 0 : record.wall_ms};
            if (record.event == TRACE_ENQUEUED && lookup->count == TRACE_FOLLOWED_MAX) return LOOKUP_TOO_MANY;
            if (record.event == TRACE_ENQUEUED) lookup->followed[lookup->count++] = message;
            lookup->found(lookup->arg, &record, &message);
        }
    }
    return r.records.failed ? LOOKUP_MALFORMED : LOOKUP_DONE;
}

void trace_lookup_save(const struct trace_lookup *lookup, struct buf *out)
{
    for (size_t i = 0; i < lookup->count; i++) {
        buf_put_varint(out, lookup->followed[i].position);
        buf_put_varint(out, lookup->followed[i].forwarded_wall_ms);
        buf_put_u8(out, lookup->followed[i].has_departed);
    }
}

bool trace_lookup_load(struct trace_lookup *lookup, struct slice saved)
{
    struct reader r = reader_of(saved);
    for (lookup->count = 0; reader_left(&r) && lookup->count < TRACE_FOLLOWED_MAX; lookup->count++) {
        struct followed_message *message = &lookup->followed[lookup->count];
        message->position = reader_varint(&r);
        message->forwarded_wall_ms = reader_varint(&r);
        message->has_departed = reader_u8(&r);
    }
    return !r.failed && !reader_left(&r);
}
