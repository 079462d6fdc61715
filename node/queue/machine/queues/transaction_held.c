#include "node/queue/machine/queues/transaction_held.h"

#include "base/fiber.h"
#include "node/formats/message/properties.h"
#include "node/queue/machine/annotations.h"
#include "node/queue/machine/usage.h"
#include "replication/store/damage.h"
#include "replication/store/run.h"
#include "replication/store/sharing.h"

enum { COST_COMMAND = 100, COST_SETTLE = 250 }; /* ns, for the fiber */
enum { LARGE_SHARE_BYTES = 1 << 20 };

struct pinned_command {
    struct port_transaction *transaction;
    uint32_t at;
    struct location after;
};

/* --- Holding --- */

static bool has_content(const struct held_command *held)
{
    return held->type == COMMAND_ENQUEUE || held->type == HELD_STREAM_ENTRY;
}

static bool has_stream_entry(const struct command_enqueue *c)
{
    return (c->flags & ENQUEUE_MARKED) && c->marks.entry.data;
}

static struct held_command *append(struct port_transaction *t, uint8_t type, uint32_t head)
{
    t->commands = mem_grow(t->commands, &t->capacity, t->count + 1, sizeof *t->commands);
    t->commands[t->count] = (struct held_command){.head = head, .type = type};
    return &t->commands[t->count++];
}

static uint32_t add_head(struct port_transaction *t, struct slice head)
{
    const struct held_command *last = t->count ? &t->commands[t->count - 1] : NULL;
    if (last && slice_equal(held_command_head(t, last), head)) return last->head;
    uint32_t offset = (uint32_t)t->heads.size;
    buf_put_counted(&t->heads, head);
    return offset;
}

/* Some queues tell a priority of 0 from none, so the placeholder keeps that flag. */
static void put_placeholder(struct buf *head, const struct content *content)
{
    struct reader properties = reader_of(content->properties);
    uint16_t flags = reader_be16(&properties) & AMQP_HAS_PRIORITY;
    const uint8_t bytes[] = {(uint8_t)(flags >> 8), (uint8_t)flags};
    content_encode(head, &(struct content){.properties = slice_of(bytes, sizeof bytes)});
}

static uint32_t add_enqueue_head(struct queue_machine *m, struct port_transaction *t, struct slice payload,
                                 const struct command_enqueue *c, const struct content *content)
{
    struct buf *head = &m->queueing->held_head;
    buf_clear(head);
    buf_put(head, payload.data, (size_t)(c->queue_ids.data - payload.data) + c->queue_ids.size);
    if (c->flags & ENQUEUE_MARKED) {
        struct enqueue_marks marks = c->marks;
        if (marks.entry.data) marks.entry = slice_str("-");
        marks.originals = 0;
        enqueue_marks_put(head, &marks);
    }
    put_placeholder(head, content);
    return add_head(t, buf_slice(head));
}

static struct stored refer_to(struct queue_machine *m, struct blob *blob, struct slice bytes, size_t body)
{
    m->unsaved_weight += bytes.size + MESSAGE_OVERHEAD;
    return (struct stored){blob_ref(blob), (uint32_t)(bytes.data - blob->data), (uint32_t)bytes.size, (uint32_t)body};
}

/* A segment takes the message, each stream a copy, and each queue an index entry. */
static void count_disk_bytes(struct queue_machine *m, struct port_transaction *t, const struct held_command *held,
                             const struct command_enqueue *c)
{
    uint64_t entry_bytes = has_stream_entry(c) ? held[1].content.size : 0;
    uint64_t bytes = held->content.size + entry_bytes + c->queue_count * (QUEUED_INDEX_BYTES + entry_bytes);
    t->disk_bytes += bytes;
    m->queueing->held_disk_bytes += bytes;
}

static void hold_message(struct queue_machine *m, struct port_transaction *t, struct slice payload, struct blob *blob)
{
    struct command_enqueue c;
    struct content content;
    if (!command_enqueue_decode(payload, &c)) {
        append(t, COMMAND_SETTLE, add_head(t, slice_str(""))); /* It is malformed too, so the group will refuse. */
        return;
    }
    CHECK(content_decode(c.content, &content));
    size_t at = t->count;
    uint32_t head = add_enqueue_head(m, t, payload, &c, &content);
    append(t, COMMAND_ENQUEUE, head)->content = refer_to(m, blob, c.content, content.body.size);
    if (has_stream_entry(&c))
        append(t, HELD_STREAM_ENTRY, head)->content = refer_to(m, blob, c.marks.entry, c.marks.originals);
    count_disk_bytes(m, t, &t->commands[at], &c);
    for (struct reader ids = reader_of(c.queue_ids); reader_left(&ids);)
        t->lacks_queue |= !queue_find(m, reader_le64(&ids));
}

bool transaction_hold(struct queue_machine *m, struct machine_port *port, const struct command *command,
                      struct part chunk)
{
    struct port_transaction *t = port->transaction;
    uint8_t type = command->type;
    if (type != COMMAND_ENQUEUE && type != COMMAND_SETTLE && type != COMMAND_MODIFY && type != COMMAND_STORE_OFFSET)
        return false;
    CHECK(!t->id);
    owners_charge_objects(m);
    if (type == COMMAND_ENQUEUE) hold_message(m, t, command->payload, chunk.blob);
    else append(t, type, add_head(t, command->payload));
    return true;
}

void transaction_destroy(struct queue_machine *m, struct port_transaction *t)
{
    if (!t) return;
    for (size_t i = 0; i < t->count; i++) stored_drop(&t->commands[i].content, m->store);
    mem_free(t->commands);
    buf_close(&t->heads);
    *t = (struct port_transaction){.pins = t->pins, .has_ended = true};
    if (!t->pins) mem_free(t);
}

/* --- Reading --- */

struct slice held_command_head(const struct port_transaction *t, const struct held_command *held)
{
    CHECK(held->head < t->heads.size);
    struct reader r = reader_of(slice_of(t->heads.data + held->head, t->heads.size - held->head));
    return reader_counted(&r);
}

bool held_command_read_enqueue(const struct port_transaction *t, const struct held_command *held,
                               struct command_enqueue *c)
{
    return held->type == COMMAND_ENQUEUE && command_enqueue_decode(held_command_head(t, held), c);
}

bool held_command_read_settlement(const struct port_transaction *t, const struct held_command *held,
                                  struct command_settle *c)
{
    struct command_modify modify;
    if (held->type == COMMAND_SETTLE) return command_settle_decode(held_command_head(t, held), c);
    if (held->type != COMMAND_MODIFY || !command_modify_decode(held_command_head(t, held), &modify)) return false;
    *c = (struct command_settle){modify.outcome, modify.first, modify.last};
    return true;
}

struct stored held_command_load(struct queue_machine *m, const struct held_command *held)
{
    struct stored s = held->content;
    struct err err;
    if (s.blob) {
        blob_ref(s.blob);
        return s;
    }
    s.blob = blob_create(s.size);
    s.offset = 0;
    int code = store_read_now(m->store, s.where.segment, s.where.offset, s.blob->data, s.size, &err);
    if (code && !store_is_only_replica(m->store)) store_lose_state(m->store, &err);
    else if (!code || store_salvage_now(m->store, s.where, s.blob->data) == SALVAGE_EXACT) return s;
    blob_unref(s.blob);
    s.blob = NULL;
    return s;
}

/* --- Publishing --- */

static bool fills_streams(struct queue_machine *m, const struct command_enqueue *c)
{
    for (struct reader ids = reader_of(c->queue_ids); reader_left(&ids);) {
        const struct queue *q = queue_find(m, reader_le64(&ids));
        if (q && q->parts.stream) return true;
    }
    return false;
}

void held_command_publish(struct queue_machine *m, struct machine_port *port, const struct held_command *held,
                          struct command_enqueue *c, struct effects *effects)
{
    bool is_in_segment = held->content.where.segment;
    bool needs_bytes = held->content.blob || enqueue_needs_bytes(m, c);
    struct stored content = needs_bytes ? held_command_load(m, held) : held->content;
    struct stored entry = has_stream_entry(c) ? held_command_load(m, &held[1]) : (struct stored){0};
    c->marks.entry = entry.blob ? part_slice(stored_part(&entry)) : (struct slice){0};
    c->marks.originals = entry.body;
    if (is_in_segment) store_note_references(m->store, content.where.segment, c->queue_count);
    if (is_in_segment && fills_streams(m, c)) runs_note_burst(m->store);
    enqueue_committed(m, port, c, &content, entry.blob, effects);
    blob_unref(content.blob);
    blob_unref(entry.blob);
}

bool held_commands_wait_for_streams(const struct queue_machine *m)
{
    return m->queueing->held_disk_bytes > LARGE_SHARE_BYTES && runs_burst_lasts(m->store);
}

/* --- Checkpoints --- */

static struct location place(struct queue_machine *m, struct port_transaction *t, size_t at, struct checkpoint *c)
{
    struct pinned_command pin = {t, (uint32_t)at};
    if (!stored_place(m, c, &t->commands[at].content, true, &pin.after)) return pin.after;
    *(struct pinned_command *)pile_add(&m->queueing->held_pins, sizeof pin) = pin;
    t->pins++;
    return pin.after;
}

void held_commands_encode(struct queue_machine *m, struct port_transaction *t, struct checkpoint *c, struct buf *b,
                          struct fiber *f)
{
    buf_put_counted(b, buf_slice(&t->heads));
    buf_put_varint(b, t->count);
    for (size_t i = 0; i < t->count; i++) {
        const struct held_command *held = &t->commands[i];
        fiber_worked(f, COST_COMMAND);
        buf_put_u8(b, held->type);
        buf_put_varint(b, held->head);
        if (!has_content(held)) continue;
        buf_put_varint(b, held->content.body);
        location_encode(b, c ? place(m, t, i, c) : (struct location){.size = held->content.size});
    }
}

void held_commands_settle(struct queue_machine *m, bool durable, struct fiber *f)
{
    for (size_t i = 0; i < m->queueing->held_pins.count; i++) {
        const struct pinned_command *pin = pile_at(&m->queueing->held_pins, i);
        struct port_transaction *t = pin->transaction;
        fiber_worked(f, COST_SETTLE);
        CHECK(t->pins);
        stored_settle(m, t->has_ended ? NULL : &t->commands[pin->at].content, pin->after, durable);
        if (!--t->pins && t->has_ended) mem_free(t);
    }
    pile_close(&m->queueing->held_pins);
}

static void restore_command(struct queue_machine *m, struct port_transaction *t, struct reader *r)
{
    uint8_t type = reader_u8(r);
    uint64_t head = reader_varint(r);
    if (head >= t->heads.size) reader_fail(r);
    if (r->failed) return;
    struct held_command *held = append(t, type, (uint32_t)head);
    if (!has_content(held)) {
        if (type != COMMAND_SETTLE && type != COMMAND_MODIFY && type != COMMAND_STORE_OFFSET) reader_fail(r);
        return;
    }
    struct kept_message kept = {.content.body = (uint32_t)reader_varint(r)};
    kept_message_restore(m, r, &kept);
    if (!r->failed) held->content = kept.content;
    if (kept.content.body >= kept.content.size) reader_fail(r);
}

void held_commands_restore(struct queue_machine *m, struct port_transaction *t, struct reader *r)
{
    struct command_enqueue c;
    buf_set(&t->heads, reader_counted(r));
    for (uint64_t count = reader_varint(r); count && !r->failed; count--) restore_command(m, t, r);
    for (size_t i = 0; i < t->count && !r->failed; i++) {
        const struct held_command *held = &t->commands[i];
        if (held->type != COMMAND_ENQUEUE) continue;
        bool entry_follows = i + 1 < t->count && held[1].type == HELD_STREAM_ENTRY;
        if (held_command_read_enqueue(t, held, &c) && has_stream_entry(&c) == entry_follows)
            count_disk_bytes(m, t, held, &c);
        else reader_fail(r);
    }
}
