#include "node/queue/machine/forwarding/awaited.h"

#include "node/formats/message/table.h"
#include "node/queue/machine/forwarding/private.h"
#include "node/queue/machine/forwarding/recurring.h"
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/scheduled.h"

enum {
    KEY_MAX = 1 + (2 * UINT8_MAX),
    CHECKS_PER_NOTE = 2, /* More are checked than added, so outdated names cannot outnumber the others for long. */
};

static struct slice key_of(uint8_t space[KEY_MAX], struct slice vhost, struct slice queue)
{
    CHECK(vhost.size <= UINT8_MAX);
    CHECK(queue.size <= UINT8_MAX);
    space[0] = (uint8_t)vhost.size;
    if (vhost.size) memcpy(space + 1, vhost.data, vhost.size);
    if (queue.size) memcpy(space + 1 + vhost.size, queue.data, queue.size);
    return slice_of(space, 1 + vhost.size + queue.size);
}

/* When many messages are due at once, their release takes a while. */
static bool is_outdated(const struct queue_machine *m, const struct recall_entry *e)
{
    return e->value <= m->now_ms && e->value < delayed_next(m).due_ms;
}

static void remove_queue(struct forwarding_state *state, struct recall_entry *e)
{
    recall_remove(&state->awaited_counts, recall_find(&state->awaited_counts, slice_of(e->key, e->size)));
    recall_remove(&state->awaited, e);
}

static void note_queue(struct queue_machine *m, struct slice vhost, struct slice queue, uint64_t due_ms)
{
    struct recall *awaited = &m->forwarding->awaited, *counts = &m->forwarding->awaited_counts;
    uint8_t space[KEY_MAX];
    if (queue.size > UINT8_MAX) return; /* No queue has such a name. */
    for (unsigned i = 0; i < CHECKS_PER_NOTE && recall_count(awaited); i++) {
        struct recall_entry *oldest = recall_oldest(awaited);
        if (is_outdated(m, oldest)) remove_queue(m->forwarding, oldest);
        else recall_touch(awaited, oldest);
    }
    struct slice key = key_of(space, vhost, queue);
    struct recall_entry *e = recall_find(awaited, key);
    struct recall_entry *count = e ? recall_find(counts, key) : recall_add(counts, key, 0);
    if (!e) e = recall_add(awaited, key, due_ms);
    else if (is_outdated(m, e)) count->value = 0;
    if (due_ms > e->value) e->value = due_ms;
    count->value++;
}

void awaited_note(struct queue_machine *m, struct slice vhost, const struct stored *content, uint64_t due_ms)
{
    struct content parsed;
    struct amqp_value further;
    CHECK(content->blob);
    if (!machine_has(m, SINCE_SCHEDULED_TARGETS)) return;
    if (!content_decode(slice_of(content->blob->data + content->offset, content->size), &parsed)) return;
    note_queue(m, vhost, parsed.routing_key, due_ms);
    for (struct reader r = reader_of(parsed.bcc); amqp_array_next(&r, &further);)
        if (further.type == 'S') note_queue(m, vhost, further.bytes, due_ms);
}

void awaited_drop(struct queue_machine *m, const struct pending_message *d, struct slice routing_key)
{
    uint8_t space[KEY_MAX];
    if (d->destination.size) return;
    struct slice key = key_of(space, d->vhost, routing_key);
    struct recall_entry *count = recall_find(&m->forwarding->awaited_counts, key);
    if (count && !--count->value) remove_queue(m->forwarding, recall_find(&m->forwarding->awaited, key));
}

static bool has_messages(const struct queue_machine *m, const struct command_scheduled *c)
{
    uint8_t space[KEY_MAX];
    if (!queue_machine_postponed_by(m, c->vhost, c->exchange)) return false;
    if (c->exchange.size || recurring_awaits_queue(m, c->vhost, c->queue)) return true;
    const struct recall_entry *e = recall_find(&m->forwarding->awaited, key_of(space, c->vhost, c->queue));
    return e && !is_outdated(m, e);
}

void awaited_reply(struct queue_machine *m, struct machine_port *port, const struct command *command, struct effects *effects)
{
    struct command_scheduled c;
    uint8_t code = REPLY_INVALID;
    CHECK(command->type == COMMAND_SCHEDULED);
    if (command_scheduled_decode(command->payload, &c)) code = has_messages(m, &c) ? REPLY_NOT_EMPTY : REPLY_OK;
    port_table_reply(port_base_of(port), command->number, code, NO_RESULT, (struct slice){0}, effects);
}

bool awaited_exist(const struct queue_machine *m)
{
    return recall_count(&m->forwarding->awaited);
}

void awaited_digest(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    recall_encode(&m->forwarding->awaited, b, f);
    LIST_FOR(&m->forwarding->awaited.order, link) {
        const struct recall_entry *e = LIST_ITEM(link, struct recall_entry, link);
        buf_put_varint(b, recall_find(&m->forwarding->awaited_counts, slice_of(e->key, e->size))->value);
    }
}

void awaited_restore(struct queue_machine *m, struct reader *r)
{
    CHECK(!awaited_exist(m));
    recall_decode(&m->forwarding->awaited, r);
    LIST_FOR(&m->forwarding->awaited.order, link) {
        const struct recall_entry *e = LIST_ITEM(link, struct recall_entry, link);
        if (!recall_add(&m->forwarding->awaited_counts, slice_of(e->key, e->size), reader_varint(r))->value) reader_fail(r);
    }
    if (!machine_has(m, SINCE_SCHEDULED_TARGETS)) reader_fail(r);
}
