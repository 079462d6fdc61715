#include "node/queue/machine/window.h"
#include "node/queue/machine/queues/private.h"

enum {
    WINDOW_PAYLOAD_SIZE = 5,
    EXCESS_WINDOWS_MAX = 3, /* by which a message may exceed its window without asking */
    EXCESS_BYTES_MAX = 128 << 10,
    SHORT_TTL_MS = 5000,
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
    struct command_window window = {.bytes = reader_le32(&r)};
    window.is_paused = reader_u8(&r);
    if (r.failed || reader_left(&r) || !window.bytes) return;
    machine_upgrade(m, MACHINE_VERSION_1_1);
    port->window = window;
    port->window_needed = 0;
    port->is_window_full = false;
    machine_port_deliver(m, port, effects);
}

/* A negative limit, which means none, becomes a very large one. */
static bool discards_soon(const struct queue *q)
{
    const struct queue_settings *s = &q->settings;
    return (uint64_t)s->max_length <= PORT_WINDOW_MESSAGES || (uint64_t)s->max_length_bytes <= PORT_WINDOW_BYTES ||
           (uint64_t)s->message_ttl_ms <= SHORT_TTL_MS;
}

static bool cannot_undo_choice(const struct queue *q)
{
    return q->groups || q->fair || q->selections;
}

/* The next message may have a short TTL of its own, so window_admit() decides where it can. */
bool window_has_room(const struct machine_port *p, const struct queue *q)
{
    CHECK(p->window.bytes);
    if (p->window.is_paused) return false;
    if (discards_soon(q)) return p->window_bytes < PORT_WINDOW_BYTES;
    if (p->window_needed || p->is_window_full) return false;
    return p->window_bytes < p->window.bytes || (p->window_bytes < PORT_WINDOW_BYTES && !cannot_undo_choice(q));
}

void window_tell_needed(const struct machine_port *port, struct effects *effects)
{
    if (effects && port->window_needed)
        effects_add(effects, EFFECT_WINDOW, port->base.id)->number = port->window_needed;
}

bool window_admit(const struct queue_machine *m, const struct consumer *c, const struct slot *slot,
                  struct effects *effects)
{
    const struct queue *q = c->queue;
    uint64_t bytes = c->port->window.bytes, excess = EXCESS_WINDOWS_MAX * bytes;
    CHECK(bytes);
    bool is_full = c->port->window_bytes >= bytes;
    if (!is_full && slot->content.size <= bytes + (excess < EXCESS_BYTES_MAX ? excess : EXCESS_BYTES_MAX)) return true;
    if (discards_soon(q) || slot->content.body > (uint64_t)q->settings.max_length_bytes) return true;
    if (slot->expires_ms && slot->expires_ms <= m->now_ms + SHORT_TTL_MS) return true;
    if (cannot_undo_choice(q)) return true;
    c->port->is_window_full = is_full;
    if (is_full) return false;
    c->port->window_needed = slot->content.size;
    window_tell_needed(c->port, effects);
    return false;
}

/* --- the manifest --- */

bool windows_exist(const struct queue_machine *m)
{
    LIST_FOR(&m->ports.order, link)
        if (LIST_ITEM(link, struct machine_port, base.link)->window.bytes) return true;
    return false;
}

void windows_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)f;
    LIST_FOR(&m->ports.order, link) {
        const struct machine_port *p = LIST_ITEM(link, struct machine_port, base.link);
        buf_put_varint(b, p->window.bytes);
        buf_put_u8(b, p->window.is_paused);
        buf_put_u8(b, p->is_window_full);
        buf_put_varint(b, p->window_needed);
    }
}

void windows_restore(struct queue_machine *m, struct reader *r)
{
    LIST_FOR(&m->ports.order, link) {
        struct machine_port *p = LIST_ITEM(link, struct machine_port, base.link);
        p->window.bytes = (uint32_t)reader_varint(r);
        p->window.is_paused = reader_u8(r);
        p->is_window_full = reader_u8(r);
        p->window_needed = (uint32_t)reader_varint(r);
    }
}
