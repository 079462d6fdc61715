#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/streams/streams.h"

enum {
    SYNC_RESUME = 1,
    SYNC_REWIND = 2,
    SYNC_SUSPEND = 4,
    SYNC_LINKS = 8,
    SYNC_REPAIR = 16,
    SYNC_VERSION_1 = 32,
    SYNC_VERSION_1_1 = 64,
    SYNC_VERSION_1_2 = 128
};

uint64_t queue_machine_topology_index(const struct queue_machine *m)
{
    return m->topology_index;
}

void leases_restart(struct queue_machine *m)
{
    FOR_PARTS(part) {
        if (part->restart_leases) part->restart_leases(m);
    }
}

void sync_suspend(struct queue_machine *m)
{
    queues_suspend(m);
    leases_restart(m);
}

void sync_note_term(struct queue_machine *m, uint64_t term)
{
    bool new_leader = term != m->term;
    m->term = term;
    if (new_leader && machine_has(m, SINCE_SUSPENSION)) sync_suspend(m);
}

/* The meta group has lost changes, so it will use their indexes and queue IDs again. */
static void rewind_to(struct queue_machine *m, uint64_t topology_index)
{
    m->topology_index = topology_index;
    queues_rewind(m);
    tombstones_forget_all(m);
}

void command_sync_encode(struct chunk_writer *w, const struct command_sync *c)
{
    chunk_writer_begin_command(w, 0, COMMAND_SYNC, 9 + c->version_1_3);
    buf_put_le64(&w->bytes, c->topology_index);
    buf_put_u8(&w->bytes, (c->resume ? SYNC_RESUME : 0) | (c->rewind ? SYNC_REWIND : 0) |
                              (c->suspend ? SYNC_SUSPEND : 0) | (c->links ? SYNC_LINKS : 0) |
                              (c->repair ? SYNC_REPAIR : 0) | (c->version_1 ? SYNC_VERSION_1 : 0) |
                              (c->version_1_1 ? SYNC_VERSION_1_1 : 0) | (c->version_1_2 ? SYNC_VERSION_1_2 : 0));
    if (c->version_1_3) buf_put_u8(&w->bytes, MACHINE_VERSION_1_3);
}

void sync_apply(struct queue_machine *m, const struct command *command, struct effects *effects)
{
    CHECK(machine_has(m, SINCE_SUSPENSION));
    struct reader r = reader_of(command->payload);
    struct command_sync c = {.topology_index = reader_le64(&r)};
    uint8_t flags = reader_u8(&r);
    c.resume = flags & SYNC_RESUME;
    uint8_t version = reader_left(&r) ? reader_u8(&r) : MACHINE_VERSION_FIRST;
    if (r.failed || reader_left(&r) || version > MACHINE_VERSION_NEWEST) return;
    if (flags & SYNC_LINKS) machine_upgrade(m, MACHINE_VERSION_LINKS);
    if (flags & SYNC_REPAIR) machine_upgrade(m, MACHINE_VERSION_REPAIR);
    if (flags & SYNC_VERSION_1) machine_upgrade(m, MACHINE_VERSION_1_0);
    if (flags & SYNC_VERSION_1_1) machine_upgrade(m, MACHINE_VERSION_1_1);
    if (flags & SYNC_VERSION_1_2) machine_upgrade(m, MACHINE_VERSION_1_2);
    machine_upgrade(m, (enum machine_version)version);
    if (flags & SYNC_SUSPEND) sync_suspend(m);
    if (flags & SYNC_REWIND) rewind_to(m, c.topology_index);
    if (c.topology_index < m->topology_index) return;
    m->topology_index = c.topology_index;
    if (c.resume) streams_note_current_topology(m);
    if (c.resume) queues_resume(m, effects);
}

void command_forget_encode(struct chunk_writer *w, const struct command_forget *c)
{
    chunk_writer_begin_command(w, 0, COMMAND_FORGET, 18 + c->vhost.size + c->exchange.size);
    buf_put_short(&w->bytes, c->vhost);
    buf_put_short(&w->bytes, c->exchange);
    buf_put_le64(&w->bytes, c->below);
    buf_put_le64(&w->bytes, c->vhost_id);
}

void forget_apply(struct queue_machine *m, const struct command *command)
{
    CHECK(machine_has(m, SINCE_ACCOUNTING));
    struct reader r = reader_of(command->payload);
    struct command_forget c;
    c.vhost = reader_bytes(&r, reader_u8(&r));
    c.exchange = reader_bytes(&r, reader_u8(&r));
    c.below = reader_le64(&r);
    c.vhost_id = reader_le64(&r);
    if (r.failed || reader_left(&r)) return;
    FOR_PARTS(part) {
        if (part->forget) part->forget(m, &c);
    }
}
