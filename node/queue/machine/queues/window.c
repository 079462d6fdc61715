#include "node/queue/machine/window.h"

#include "base/u64.h"
#include "node/queue/machine/queues/lookahead.h"
#include "node/queue/machine/queues/pacing.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/window_limit.h"

enum {
    WINDOW_PAYLOAD_SIZE = 5,
    URGENT_MS = 5000, /* before a message expires; this outlasts a change of leader */
    URGENT_PER_ENTRY = 4096, /* deliveries of older messages beyond the windows */
};

void command_window_encode(struct chunk_writer *w, struct command_window window)
{
    CHECK(window.bytes);
    chunk_writer_begin_command(w, 0, COMMAND_WINDOW, WINDOW_PAYLOAD_SIZE);
    buf_put_le32(&w->bytes, window.bytes);
    buf_put_u8(&w->bytes, window.is_paused);
}

void window_apply(struct queue_machine *m, struct machine_port *port, const struct command *command,
                  struct effects *effects)
{
    struct reader r = reader_of(command->payload);
    bool has_owners = reader_left(&r) > sizeof(uint64_t);
    if (has_owners || reader_left(&r) == sizeof port->requested_limit) {
        machine_upgrade(m, has_owners ? MACHINE_VERSION_1_2 : MACHINE_VERSION_1_1);
        uint32_t limit = has_owners ? (uint32_t)reader_le64(&r) : reader_le32(&r);
        unacked_limit_request(m, port, limit, reader_bytes(&r, reader_left(&r)));
        queues_deliver_changed(m, effects);
        return;
    }
    struct command_window window = {.bytes = reader_le32(&r)};
    window.is_paused = reader_u8(&r);
    if (r.failed || reader_left(&r) || !window.bytes) return;
    machine_upgrade(m, MACHINE_VERSION_1_1);
    port->window = window;
    port->window_needed = 0;
    m->queueing->has_had_windows = true;
    machine_port_deliver(m, port, effects);
}

bool window_has_reserved_room(const struct machine_port *p)
{
    CHECK(p->window.bytes);
    uint64_t deliveries = p->next_dseq - 1 - p->window_from;
    return !p->window_needed && p->window_bytes + (deliveries * WINDOW_DELIVERY_BYTES) < p->window.bytes;
}

bool window_has_room(const struct machine_port *p, const struct queue *q)
{
    if (p->window.is_paused) return false;
    return (q->ignores_small_windows && p->window_bytes < PORT_WINDOW_BYTES) || window_has_reserved_room(p);
}

void window_tell_needed(const struct machine_port *port, struct effects *effects)
{
    if (effects && port->window_needed)
        effects_add(effects, EFFECT_WINDOW, port->base.id)->number = port->window_needed;
}

bool window_admit(const struct consumer *c, const struct slot *slot, struct effects *effects)
{
    CHECK(c->port->window.bytes);
    if (slot->content.size <= window_message_bytes_max(c->port->window.bytes)) return true;
    if (c->queue->ignores_small_windows) return true;
    c->port->window_needed = slot->content.size;
    window_tell_needed(c->port, effects);
    return false;
}

/* --- messages that cannot wait --- */

/* Returns the time from which the queue is about to lose a message, or UINT64_MAX. */
static uint64_t urgent_from_ms(const struct queue *q, const uint32_t *arriving)
{
    uint64_t expires_ms = UINT64_MAX;
    if (arriving ? queue_lacks_room(q, *arriving) : q->settings.overflow == OVERFLOW_DROP_HEAD && queue_is_too_long(q))
        return 0;
    for (unsigned i = 0; q->expiring && i < q->level_count; i++)
        if (q->levels[i]) expires_ms = u64_min(expires_ms, level_earliest(q->levels[i]));
    return expires_ms == UINT64_MAX ? UINT64_MAX : expires_ms - u64_min(expires_ms, URGENT_MS);
}

static bool waits_for_small_window(struct queue *q)
{
    LIST_FOR(&q->consumers, link) {
        const struct consumer *c = LIST_ITEM(link, struct consumer, queue_link);
        if (!c->port->window.bytes || window_has_room(c->port, q)) continue;
        q->ignores_small_windows = true;
        bool could_take = consumer_can_take(c);
        q->ignores_small_windows = false;
        if (could_take) return true;
    }
    q->is_blocked_by_clients = q->blocked;
    return false;
}

/* Returns the time of the next attempt. A new message can always be delivered, so that a burst is not dropped. An older
 * backlog proceeds in steps and within the limit on unacknowledged messages, or a crowd of stuck consumers would get all
 * of it at once. */
static uint64_t deliver_beyond_windows(struct queue_machine *m, struct queue *q, const uint32_t *arriving,
                                       struct effects *effects)
{
    uint64_t from_ms = m->now_ms;
    queue_restart_search(q);
    for (; from_ms <= m->now_ms; from_ms = urgent_from_ms(q, arriving)) {
        q->sheds_backlog = q->arrivals_entry != m->entry_number || !q->arrivals;
        if (q->sheds_backlog && m->entry_urgent >= pacing_scale(m, URGENT_PER_ENTRY)) return m->now_ms + 1;
        if (!queue_deliver_next(m, q, effects)) break;
        if (q->sheds_backlog) m->entry_urgent++;
        else if (q->arrivals) q->arrivals--;
    }
    return from_ms;
}

void window_deliver_urgent(struct queue_machine *m, struct queue *q, const uint32_t *arriving, struct effects *effects)
{
    if (!m->queueing->has_had_windows || !q->ready) return;
    CHECK(!q->ignores_small_windows);
    uint64_t from_ms = urgent_from_ms(q, arriving);
    if (from_ms == UINT64_MAX || !waits_for_small_window(q)) return;
    if (from_ms <= m->now_ms) {
        if (arriving) window_note_arrival(m, q);
        q->ignores_small_windows = true;
        from_ms = deliver_beyond_windows(m, q, arriving, effects);
        q->ignores_small_windows = q->sheds_backlog = false;
        while (lookahead_is_limited(q) && queue_deliver_next(m, q, effects)) {
        }
    }
    if (from_ms > m->now_ms && from_ms != UINT64_MAX) queue_trim_at(m, q, from_ms);
}

/* --- the manifest --- */

bool windows_exist(const struct queue_machine *m)
{
    LIST_FOR(&m->ports.order, link)
        if (LIST_ITEM(link, struct machine_port, base.link)->window.bytes) return true;
    return m->queueing->unacked_limit || m->queueing->limit_flags;
}

void windows_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)f;
    LIST_FOR(&m->ports.order, link) {
        const struct machine_port *p = LIST_ITEM(link, struct machine_port, base.link);
        buf_put_varint(b, p->window.bytes);
        buf_put_u8(b, p->window.is_paused);
        buf_put_varint(b, p->requested_limit);
        buf_put_varint(b, p->window_needed);
    }
}

void windows_restore(struct queue_machine *m, struct reader *r)
{
    LIST_FOR(&m->ports.order, link) {
        struct machine_port *p = LIST_ITEM(link, struct machine_port, base.link);
        p->window.bytes = (uint32_t)reader_varint(r);
        p->window.is_paused = reader_u8(r);
        p->requested_limit = (uint32_t)reader_varint(r);
        p->window_needed = (uint32_t)reader_varint(r);
    }
    m->queueing->has_had_windows = true;
    unacked_limit_derive(m);
}
