#include "node/queue/machine/queues/notices.h"

enum { COST_PORT = 20 }; /* ns, for the fiber */

static bool is_protected(const struct machine_port *port)
{
    return port->base.received < port->dseq_after_timeout;
}

static void keep_newest(struct machine_port *port, uint32_t count)
{
    if (port->cancelled_count <= count) return;
    memmove(port->cancelled, port->cancelled + port->cancelled_count - count, count * sizeof *port->cancelled);
    port->cancelled_count = count;
}

void notices_protect(const struct queue_machine *m, struct machine_port *port)
{
    if (!machine_has(m, SINCE_COMPLETE_NOTICES)) return;
    if (!is_protected(port)) keep_newest(port, PORT_CANCELLED_KEPT - 1);
    port->dseq_after_timeout = port->next_dseq;
}

void notices_append(struct machine_port *port, struct cancelled what)
{
    keep_newest(port, PORT_NOTICES_MAX - 1);
    if (port->cancelled_count % PORT_CANCELLED_KEPT == 0)
        port->cancelled = mem_realloc(port->cancelled, (port->cancelled_count + PORT_CANCELLED_KEPT) * sizeof what);
    port->cancelled[port->cancelled_count++] = what;
}

void consumer_keep_cancelled(struct machine_port *port, struct cancelled what)
{
    if (!is_protected(port)) keep_newest(port, PORT_CANCELLED_KEPT - 1);
    notices_append(port, what);
}

bool notices_exist(const struct queue_machine *m)
{
    LIST_FOR(&m->ports.order, link) {
        if (is_protected(LIST_ITEM(link, struct machine_port, base.link))) return true;
    }
    return false;
}

void notices_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    LIST_FOR(&m->ports.order, link) {
        const struct machine_port *port = LIST_ITEM(link, struct machine_port, base.link);
        buf_put_varint(b, is_protected(port) ? port->dseq_after_timeout : 0);
        fiber_worked(f, COST_PORT);
    }
}

void notices_restore(struct queue_machine *m, struct reader *r)
{
    LIST_FOR(&m->ports.order, link) {
        struct machine_port *port = LIST_ITEM(link, struct machine_port, base.link);
        port->dseq_after_timeout = reader_varint(r);
        if (port->dseq_after_timeout > port->next_dseq) reader_fail(r);
    }
}
