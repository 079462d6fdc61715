/* Turns what happens to a message into the records of its queue's trace. */
#include "node/formats/message/message_key.h"
#include "node/queue/machine/port_id.h"
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/traces/private.h"

void trace_by_client(struct queue_machine *m, struct queue *q, const struct machine_port *port,
                     struct trace_record record)
{
    static const uint8_t unknown[] = {0}; /* an empty user and an empty connection name */
    record.client = machine_port_client(port);
    if (!record.client.size) record.client = slice_of(unknown, sizeof unknown);
    trace_add(m, queue_parts_of(q)->trace, record);
}

void trace_arrival(struct queue_machine *m, struct queue *q, const struct stored *content, struct trace_record record)
{
    struct content message;
    struct key_digits digits;
    struct slice bytes = part_slice(stored_part(content));
    CHECK(content_decode(bytes, &message));
    record.key =
        message_key_find(queue_current_settings(q)->trace.key, message.routing_key, message.properties, &digits);
    if (!record.key.size || record.key.size > TRACE_KEY_MAX) {
        queue_parts_of(q)->trace->without_key++;
        return;
    }
    record.text = slice_of(bytes.data, 2 + message.exchange.size + message.routing_key.size);
    uint8_t node = port_id_node(m->ports.applying);
    if (node == PORT_NODE_SYSTEM || node == PORT_NODE_GROUP) trace_add(m, queue_parts_of(q)->trace, record);
    else trace_by_client(m, q, (struct machine_port *)port_table_find(&m->ports, m->ports.applying), record);
}

void trace_departure(struct queue_machine *m, struct queue *q, struct pending_message *d, uint64_t position)
{
    CHECK(d->source == queue_id_of(q));
    bool is_moved = !pending_kind_is_dead_letter(d->kind);
    d->is_traced = true;
    d->trace_position = position;
    trace_add(m, queue_parts_of(q)->trace,
              (struct trace_record){.event = is_moved ? TRACE_MOVED : TRACE_DEAD_LETTERED,
                                    .detail = d->kind,
                                    .position = position,
                                    .text = is_moved ? d->targets : queue_current_settings(q)->dead_letter_exchange});
}

void trace_forwarded(struct queue_machine *m, const struct pending_message *d, uint8_t removal_reason)
{
    struct trace *t = map_u64_get(&m->traces->by_queue, d->source);
    CHECK(d->is_traced);
    if (t) trace_add(m, t, (struct trace_record){TRACE_REMOVED, removal_reason, .position = d->trace_position});
}
