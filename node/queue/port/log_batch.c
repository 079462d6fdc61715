/* What a port has for one log goes as one command: it is open while nothing else is written, and until its chunk is
 * posted. */
#include "node/queue/machine/log_command.h"
#include "node/queue/port/log_entry.h"
#include "node/queue/port/port_internal.h"

enum { LOG_BATCH_ENTRIES_MAX = 4096, LOG_BATCH_KEPT = 256 << 10 /* bytes of a buffer that is used again */ };

/* Under the number that it has had since it was opened. */
void port_end_batch(struct port *p)
{
    struct log_batch *b = p->batch;
    if (!b || !b->queue) return;
    struct command_append append = {
        .queue = b->queue,
        .flags = b->values.flags,
        .filter = {b->values.filter[0], b->values.filter[1]},
        .entries = buf_slice(&b->entries),
        .originals = buf_slice(&b->originals)};
    b->queue = 0;
    b->values = (struct log_values){0};
    command_append_encode(&p->writer, &append);
    buf_clear(&b->entries);
    buf_clear(&b->originals);
    if (b->entries.capacity > LOG_BATCH_KEPT) buf_close(&b->entries);
}

void port_append(struct port *p, uint64_t queue, const struct content *content)
{
    if (!p->batch) p->batch = mem_zalloc(sizeof *p->batch);
    struct log_batch *b = p->batch;
    if (b->queue != queue || b->count == LOG_BATCH_ENTRIES_MAX) {
        port_write(p); /* ends the one before */
        b->queue = queue;
        b->count = 0;
    }
    log_entry_put(&b->entries, &b->originals, b->count++, content);
    log_values_add(&b->values, log_entry_value(content->properties));
}

size_t port_batch_size(const struct port *p)
{
    return p->batch && p->batch->queue ? p->batch->entries.size + p->batch->originals.size : 0;
}

void port_close_batch(struct port *p)
{
    if (!p->batch) return;
    buf_close(&p->batch->entries);
    buf_close(&p->batch->originals);
    mem_free(p->batch);
    p->batch = NULL;
}
