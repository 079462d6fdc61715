#include "node/queue/machine/topology_sync.h"

#include "node/queue/machine/machine_internal.h"

enum { SYNC_RESUME = 1, SYNC_REWIND = 2, SYNC_SUSPEND = 4, SYNC_LINKS = 8, SYNC_REPAIR = 16 };

void machine_begin_accounting(struct queue_machine *m)
{
    if (m->accounting) return;
    m->accounting = true;
    m->legacy_number = m->dead_number;
    ledger_reset(m); /* Until now each replica has counted from its own start. */
    /* A lease may have run out in the outage of the upgrade, and lease.c of the leader can no longer renew it. */
    for (size_t i = 0; i < m->queue_count; i++) {
        struct queue *q = m->order[i];
        if (!q->unused_told || (q->settings.auto_delete && q->had_consumers)) continue;
        q->unused_told = false;
        q->used_ms = m->now_ms;
        timer_set(m, q);
    }
}

void machine_begin_links(struct queue_machine *m)
{
    if (m->links) return;
    machine_begin_accounting(m);
    m->links = true;
    for (size_t i = 0; i < m->queue_count; i++) {
        struct queue *q = m->order[i];
        q->upgraded = true;
        for (unsigned level = 0; level < q->level_count; level++)
            if (q->levels[level]) q->levels[level]->upgrade_next = q->levels[level]->next;
    }
}

bool machine_is_accounting(const struct queue_machine *m)
{
    return m->accounting;
}

uint64_t queue_machine_topology_index(const struct queue_machine *m)
{
    return m->topology_index;
}

uint64_t queue_machine_newest_index(const struct queue_machine *m)
{
    uint64_t newest = m->topology_index;
    for (size_t i = 0; i < m->queue_count; i++)
        if (m->order[i]->topology_index > newest) newest = m->order[i]->topology_index;
    return newest;
}

uint64_t queue_machine_newest_queue(const struct queue_machine *m)
{
    return m->queue_count ? m->order[m->queue_count - 1]->id : 0;
}

void leases_restart(struct queue_machine *m)
{
    for (size_t i = 0; i < m->queue_count; i++) lease_start(m->order[i], m->now_ms);
    halves_restart_last_checks(m);
    mqtt_records_restart(m);
}

void sync_suspend(struct queue_machine *m)
{
    for (size_t i = 0; i < m->queue_count; i++) m->order[i]->suspended = true;
    leases_restart(m);
}

void sync_note_term(struct queue_machine *m, uint64_t term)
{
    bool new_leader = term != m->term;
    m->term = term;
    if (new_leader && m->accounting) sync_suspend(m);
}

/* Catches up with the removals that were suspended. Expired messages follow with the timers of the same entry. */
static void resume(struct queue_machine *m, struct queue *q, struct effects *effects)
{
    q->suspended = false;
    lease_start(q, m->now_ms);
    drop_heads(m, q, effects);
    log_retain(m, q);
    timer_set(m, q);
}

/* The meta group has lost changes, so it will use their indexes and queue IDs again. */
static void rewind_to(struct queue_machine *m, uint64_t topology_index)
{
    m->topology_index = topology_index;
    for (size_t i = 0; i < m->queue_count; i++) m->order[i]->topology_index = 0;
    tombstones_clear(&m->tombstones);
}

void command_sync_encode(struct chunk_writer *w, const struct command_sync *c)
{
    chunk_writer_begin_command(w, 0, COMMAND_SYNC, 9);
    buf_put_le64(&w->bytes, c->topology_index);
    buf_put_u8(&w->bytes, (c->resume ? SYNC_RESUME : 0) | (c->rewind ? SYNC_REWIND : 0) |
                              (c->suspend ? SYNC_SUSPEND : 0) | (c->links ? SYNC_LINKS : 0) |
                              (c->repair ? SYNC_REPAIR : 0));
}

void sync_apply(struct queue_machine *m, const struct command *command, struct effects *effects)
{
    struct reader r = reader_of(command->payload);
    struct command_sync c = {.topology_index = reader_le64(&r)};
    uint8_t flags = reader_u8(&r);
    c.resume = flags & SYNC_RESUME;
    if (r.failed || reader_left(&r)) return;
    if (flags & (SYNC_LINKS | SYNC_REPAIR)) machine_begin_links(m);
    if (flags & SYNC_REPAIR) m->at_repair_level = true;
    if (flags & SYNC_SUSPEND) sync_suspend(m);
    if (flags & SYNC_REWIND) rewind_to(m, c.topology_index);
    if (c.topology_index < m->topology_index) return;
    m->topology_index = c.topology_index;
    for (size_t i = 0; c.resume && i < m->queue_count; i++)
        if (m->order[i]->suspended) resume(m, m->order[i], effects);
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
    struct reader r = reader_of(command->payload);
    struct command_forget c;
    c.vhost = reader_bytes(&r, reader_u8(&r));
    c.exchange = reader_bytes(&r, reader_u8(&r));
    c.below = reader_le64(&r);
    c.vhost_id = reader_le64(&r);
    if (r.failed || reader_left(&r)) return;
    if (!c.exchange.size) halves_forget(m, c.vhost, c.below);
    if (!c.exchange.size) mqtt_forget(m, c.vhost, c.below);
    postponed_forget(m, &c);
    history_forget_older(m, &c);
}
