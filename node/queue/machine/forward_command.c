#include "node/queue/machine/forward_command.h"

#include "node/queue/machine/ledger.h"

void command_route_encode(struct chunk_writer *w, const struct command_route *c)
{
    chunk_writer_begin_command(w, 0, COMMAND_ROUTE, 17 + buf_varint_size(c->value) + c->destinations.size);
    buf_put_le64(&w->bytes, c->topology_index);
    buf_put_le64(&w->bytes, c->number);
    buf_put_u8(&w->bytes, c->verdict);
    buf_put_varint(&w->bytes, c->value);
    buf_put_slice(&w->bytes, c->destinations);
}

/* Targets rise, so that no lane gets a message twice. */
static bool destinations_are_valid(struct slice destinations)
{
    struct reader r = reader_of(destinations);
    struct forward_destination d;
    uint64_t last = 0;
    while (forward_destination_next(&r, &d)) {
        if (d.target <= last || forward_target_is_control(d.target)) return false;
        last = d.target;
    }
    return last && !r.failed;
}

bool command_route_decode(struct slice payload, struct command_route *c)
{
    struct reader r = reader_of(payload);
    c->topology_index = reader_le64(&r);
    c->number = reader_le64(&r);
    c->verdict = reader_u8(&r);
    c->value = reader_varint(&r);
    c->destinations = reader_bytes(&r, reader_left(&r));
    if (r.failed) return false;
    if (c->verdict == VERDICT_SEND) return destinations_are_valid(c->destinations);
    if (c->verdict == VERDICT_RETRY || c->verdict == VERDICT_SET_ASIDE) return c->value <= COMMAND_TIME_MS_MAX;
    return c->verdict == VERDICT_DISCARD && c->value < REMOVAL_REASONS;
}

void forward_destination_put(struct buf *destinations, const struct forward_destination *d)
{
    buf_put_le64(destinations, d->target);
    buf_put_le32(destinations, d->group);
    buf_put_counted(destinations, d->details);
}

bool forward_destination_next(struct reader *r, struct forward_destination *d)
{
    if (r->failed || !reader_left(r)) return false;
    d->target = reader_le64(r);
    d->group = reader_le32(r);
    d->details = reader_counted(r);
    return !r->failed;
}

void command_forward_encode(struct chunk_writer *w, const struct command_forward *c)
{
    chunk_writer_begin_command(w, 0, COMMAND_FORWARD,
                               4 + buf_varint_size(c->targets.size) + c->targets.size + c->batch.size);
    buf_put_le32(&w->bytes, c->source);
    buf_put_counted(&w->bytes, c->targets);
    buf_put_slice(&w->bytes, c->batch);
}

bool command_forward_decode(struct slice payload, struct command_forward *c)
{
    struct reader r = reader_of(payload);
    c->source = reader_le32(&r);
    c->targets = reader_counted(&r);
    c->batch = reader_bytes(&r, reader_left(&r));
    return !r.failed && c->targets.size && c->targets.size % sizeof(uint64_t) == 0;
}

static bool read_command(struct reader *r, uint8_t type, struct command *command)
{
    if (r->failed || !reader_left(r)) return false;
    command->number = reader_le64(r);
    command->type = reader_u8(r);
    if (command->type != type || r->failed) {
        reader_fail(r);
        return false;
    }
    command->payload = reader_counted(r);
    return !r->failed;
}

bool forward_batch_next(struct reader *r, struct command *command)
{
    return read_command(r, COMMAND_ENQUEUE, command);
}

bool forward_control_next(struct reader *r, struct command *command)
{
    return read_command(r, COMMAND_TRANSACTION, command);
}

enum { FORWARDED_REFUSED = 2 };

void command_forwarded_encode(struct chunk_writer *w, const struct command_forwarded *c)
{
    chunk_writer_begin_command(w, 0, COMMAND_FORWARDED, 17);
    buf_put_le64(&w->bytes, c->target);
    buf_put_le64(&w->bytes, c->number);
    buf_put_u8(&w->bytes, c->refused ? FORWARDED_REFUSED : c->deleted);
}

bool command_forwarded_decode(struct slice payload, struct command_forwarded *c)
{
    struct reader r = reader_of(payload);
    c->target = reader_le64(&r);
    c->number = reader_le64(&r);
    uint8_t state = reader_u8(&r);
    c->refused = state == FORWARDED_REFUSED;
    c->deleted = state && !c->refused;
    return !r.failed && !reader_left(&r);
}

void command_delivered_encode(struct chunk_writer *w, uint64_t number)
{
    chunk_writer_begin_command(w, 0, COMMAND_DELIVERED, sizeof number);
    buf_put_le64(&w->bytes, number);
}

bool command_delivered_decode(struct slice payload, uint64_t *number)
{
    struct reader r = reader_of(payload);
    *number = reader_le64(&r);
    return !r.failed && !reader_left(&r) && *number;
}
