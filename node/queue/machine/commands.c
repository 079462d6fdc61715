/* Each command to its file; the small ones are here. */
#include "node/queue/machine/machine_internal.h"
#include "node/queue/machine/replay.h"
#include "node/queue/machine/team.h"

static void reply(struct machine_port *port, const struct command *command, uint8_t code, uint64_t a, uint64_t b,
                  struct effects *effects)
{
    if (port) port_table_reply(&port->base, command->number, code, a, b, (struct slice){0}, effects);
}

/* The next message that a get may have; what has expired on the way to it is buried. */
static bool next_for_get(struct queue_machine *m, struct queue *q, struct machine_port *port, struct group_choice *next,
                         struct effects *effects)
{
    while (q->groups ? groups_next(m, q, port, next) : queue_front(m, q, &next->level, &next->number, &next->slot)) {
        if (!next->slot->expires_ms || next->slot->expires_ms > m->now_ms) return true;
        bury(m, q, next->level, next->number, next->slot, DEAD_EXPIRED, effects);
    }
    return false;
}

static void get(struct queue_machine *m, struct machine_port *port, const struct command *command,
                struct effects *effects)
{
    uint64_t id;
    uint8_t flags;
    struct group_choice next;
    struct queue *q = command_get_decode(command->payload, &id, &flags) ? queue_find(m, id) : NULL;
    if (!q) {
        reply(port, command, REPLY_NOT_FOUND, 0, 0, effects);
        return;
    }
    queue_used(m, q);
    bool paused = q->settings.deliveries_paused && !(flags & GET_PAUSED);
    if (paused || !next_for_get(m, q, port, &next, effects)) {
        q->counts.get_empty++;
        reply(port, command, REPLY_EMPTY, 0, 0, effects);
        return;
    }
    uint64_t dseq = hand_out(m, q, port, NULL, next.level, next.number, next.slot);
    q->counts.got_no_ack += flags & GET_NO_ACK;
    if (effects) emit_delivery(m, port, dseq, unacked_at(port, dseq), effects);
    reply(port, command, REPLY_OK, q->ready, 0, effects);
}

static void purge_page(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t first)
{
    struct level *l = q->levels[level];
    for (uint64_t number = first; number < first + PAGE_SLOTS && l->ready; number++) {
        struct slot *slot = level_slot(l, number, m->store);
        if (!slot || slot->state != SLOT_READY) continue;
        queue_discard(m, q, level, number, slot, REMOVED_PURGED);
    }
}

static uint64_t purge_level(struct queue_machine *m, struct queue *q, uint8_t level)
{
    struct level *l = q->levels[level];
    uint64_t before = l->ready;
    for (uint64_t first = l->front / PAGE_SLOTS * PAGE_SLOTS; l->ready && first < l->next; first += PAGE_SLOTS) {
        struct page *p = level_page(l, first);
        if (queue_may_drop_page(q, p)) queue_drop_page(m, q, level, p, REMOVED_PURGED);
        else if (p && p->ready) purge_page(m, q, level, first);
    }
    return before - l->ready;
}

static void purge(struct queue_machine *m, struct machine_port *port, const struct command *command,
                  struct effects *effects)
{
    uint64_t id, count = 0;
    struct queue *q = command_queue_decode(command->payload, &id) ? queue_find(m, id) : NULL;
    if (q) retry_all(m, q); /* what waits for another try goes, too */
    for (unsigned i = 0; q && i < q->level_count; i++)
        if (q->levels[i]) count += purge_level(m, q, (uint8_t)i);
    reply(port, command, q ? REPLY_OK : REPLY_NOT_FOUND, count, 0, effects);
}

/* Under a condition the topology comes second. The leader sees to that, in case the client's node fails. */
static void delete_in_topology(const struct command_delete *d, struct effects *effects)
{
    if (effects && d->flags) effects_add(effects, EFFECT_QUEUE_UNUSED, 0)->queue = d->queue;
}

/* A moved message returns to its source if the target is deleted. The target may look empty too, so the source has to
 * stay until the message has arrived. */
static bool is_empty(const struct queue_machine *m, const struct queue *q)
{
    if (q->ready || q->delayed_count) return false;
    if (m->accounting && queue_stream_messages(q)) return false;
    return !m->links || !has_moves_pending(m, q);
}

static void delete_queue(struct queue_machine *m, struct machine_port *port, const struct command *command,
                         struct effects *effects)
{
    struct command_delete d;
    bool valid = command_delete_decode(command->payload, &d);
    struct queue *q = valid ? queue_find(m, d.queue) : NULL;
    if (!q) {
        reply(port, command, REPLY_NOT_FOUND, 0, 0, effects);
        if (valid && d.flags && m->accounting && !tombstone_exists(m, d.queue)) { /* It may be about to be created. */
            tombstone_create(m, d.queue, NULL);
            delete_in_topology(&d, effects);
        }
    } else if ((d.flags & DELETE_IF_UNUSED) && q->consumer_count) {
        reply(port, command, REPLY_IN_USE, 0, 0, effects);
    } else if ((d.flags & DELETE_IF_EMPTY) && !is_empty(m, q)) {
        reply(port, command, REPLY_NOT_EMPTY, 0, 0, effects);
    } else {
        uint64_t ready = q->ready + q->delayed_count;
        if (m->accounting) tombstone_create(m, q->id, &q->inbox);
        former_route_keep(m, q);
        queue_drop(m, q, effects);
        reply(port, command, REPLY_OK, ready, 0, effects);
        if (m->accounting) delete_in_topology(&d, effects);
    }
    if (valid && !port) tombstone_confirm(m, d.queue);
}

/* Whoever declares a queue that is about to go must not count on it: the reply names it. */
static void tell_doomed(const struct queue *q, struct effects *effects)
{
    if (effects && q && q->unused_told) effects->items[effects->count - 1].queue = q->id;
}

static uint64_t messages_of(const struct queue *q)
{
    return q->settings.is_log ? q->log->next - log_first(q->log) : q->ready;
}

/* A declare that meets a deleted queue is answered once the topology has dropped it too (node/queue/leader/doomed.c). */
static void reply_missing(const struct queue_machine *m, struct machine_port *port, const struct command *command,
                          uint64_t queue, struct effects *effects)
{
    reply(port, command, REPLY_NOT_FOUND, 0, 0, effects);
    if (port && effects && tombstone_is_open(m, queue)) effects->items[effects->count - 1].queue = queue;
}

static void change_settings(struct queue_machine *m, struct queue *q, const struct command_configure *c)
{
    bool regroup = !slice_equal(q->settings.message_group, c->settings.message_group);
    uint64_t in_stream = queue_stream_messages(q);
    q->active_changed |= q->settings.single_active_consumer != c->settings.single_active_consumer;
    queue_set(m, q, &c->settings);
    q->topology_index = c->topology_index;
    trace_configure(m, q);
    if (queue_stream_messages(q) > in_stream) ledger_accept(m, q, queue_stream_messages(q) - in_stream);
    else ledger_remove(m, q, REMOVED_RETENTION, in_stream - queue_stream_messages(q));
    if (regroup) groups_look_anew(m, q);
}

/* Settings from a topology older than one that the group has acted on change nothing, and create nothing: the queue
 * may have been deleted since. Before level 5 all topology indexes are 0. */
static void configure(struct queue_machine *m, struct machine_port *port, const struct command *command,
                      struct effects *effects)
{
    struct command_configure c;
    if (!command_configure_decode(command->payload, &c)) {
        reply(port, command, REPLY_INVALID, 0, 0, effects);
        return;
    }
    if (c.topology_index) machine_begin_accounting(m);
    struct queue *q = queue_find(m, c.queue);
    bool outdated = c.topology_index < m->topology_index || (q && c.topology_index < q->topology_index);
    if (!q && (outdated || tombstone_is_open(m, c.queue))) {
        reply_missing(m, port, command, c.queue, effects);
        return;
    }
    if (!q) {
        tombstone_remove(m, c.queue); /* An ID comes again only after a forced recovery of the meta group. */
        q = queue_make(m, c.queue);
        q->dead_pending = dead_letters_from(m, c.queue);
        q->ledger.accepted = q->dead_pending;
    }
    if (!outdated) change_settings(m, q, &c);
    queue_used(m, q);
    log_retain(m, q);
    consumers_watch(m, q);
    capacity_block(m, q, false); /* single active consumer may have gone */
    pump(m, q, effects);
    if (!outdated) drop_heads(m, q, effects);
    reply(port, command, REPLY_OK, messages_of(q), q->consumer_count, effects);
    if (port) tell_doomed(q, effects);
}

static void stat(struct queue_machine *m, struct machine_port *port, const struct command *command,
                 struct effects *effects)
{
    uint64_t id;
    struct queue *q = command_queue_decode(command->payload, &id) ? queue_find(m, id) : NULL;
    if (!q) {
        reply_missing(m, port, command, id, effects);
        return;
    }
    queue_used(m, q);
    reply(port, command, REPLY_OK, messages_of(q), q->consumer_count, effects);
    if (port) tell_doomed(q, effects);
}

/* Its consumers may all be of connections that broke without a word. If it has none it is as good as made anew. */
static void claim(struct queue_machine *m, const struct command *command)
{
    uint64_t id;
    struct queue *q = command_queue_decode(command->payload, &id) ? queue_find(m, id) : NULL;
    if (!q || !q->settings.auto_delete || q->unused_told) return;
    q->claimed = q->consumer_count > 0;
    q->had_consumers &= q->claimed;
    queue_used(m, q);
}

static void bind_history(struct queue_machine *m, struct machine_port *port, const struct command *command,
                         struct effects *effects)
{
    struct command_history c;
    bool sound = command_history_decode(command->payload, &c);
    if (sound) history_bind(m, &c, effects);
    reply(port, command, sound ? REPLY_OK : REPLY_INVALID, 0, 0, effects);
}

static void limit(struct queue_machine *m, struct machine_port *port, const struct command *command,
                  struct effects *effects)
{
    struct command_limit l;
    if (!command_limit_decode(command->payload, &l)) return;
    port->limit = l.prefetch;
    port_may_take_more(m, port, effects);
}

static void system_command(struct queue_machine *m, const struct command *command, struct part chunk,
                           struct effects *effects)
{
    struct command_node_down down;
    struct command_node_silent silent;
    struct command_history history;
    if (command->type >= COMMAND_SYNC && command->type <= COMMAND_FORWARDED) machine_begin_accounting(m);
    switch (command->type) {
    case COMMAND_SYNC:
        sync_apply(m, command, effects);
        return;
    case COMMAND_FORGET:
        forget_apply(m, command);
        return;
    case COMMAND_ROUTE:
        outbox_route(m, command, effects);
        return;
    case COMMAND_FORWARD:
        inbox_receive(m, command, chunk, effects);
        return;
    case COMMAND_FORWARDED:
        outbox_forwarded(m, command, effects);
        return;
    case COMMAND_NODE_DOWN:
        if (command_node_down_decode(command->payload, &down))
            port_table_node_down(&m->ports, down.node, down.epoch, effects);
        return;
    case COMMAND_NODE_SILENT:
        if (command_node_silent_decode(command->payload, &silent)) node_silent(m, &silent, effects);
        return;
    case COMMAND_DEAD_LETTERED:
        dead_lettered(m, command, effects);
        return;
    case COMMAND_DEAD_LETTER_AGAIN:
        dead_letter_again(m, command);
        return;
    case COMMAND_DISCARD:
        discard_apply(m, command, effects);
        return;
    case COMMAND_TAKE:
        take_apply(m, command, effects);
        return;
    case COMMAND_MOVE:
        move_messages(m, command, effects);
        return;
    case COMMAND_STORE_OFFSET: /* an operator's wish */
        log_store_offset(m, command);
        return;
    case COMMAND_REPLAY:
        replay_messages(m, command, chunk, effects);
        return;
    case COMMAND_HISTORY_FORGET:
        if (command_history_decode(command->payload, &history)) history_forget(m, &history);
        return;
    case COMMAND_DELETE:
        delete_queue(m, NULL, command, effects);
        return;
    case COMMAND_CONFIGURE:
        configure(m, NULL, command, effects);
        return;
    default:
        return;
    }
}

void machine_command(void *machine, struct port_base *base, const struct command *command, struct part chunk,
                     struct effects *effects)
{
    struct queue_machine *m = machine;
    struct machine_port *port = (struct machine_port *)base;
    if (!port) {
        system_command(m, command, chunk, effects);
        return;
    }
    switch (command->type) {
    case COMMAND_ENQUEUE:
        enqueue(m, port, command, chunk, effects);
        return;
    case COMMAND_SETTLE:
        settle(m, port, command, effects);
        return;
    case COMMAND_MODIFY:
        settle_modified(m, port, command, effects);
        return;
    case COMMAND_MQTT:
        mqtt_apply(m, port, command, effects);
        return;
    case COMMAND_CREDIT:
        credit_apply(m, port, command, effects);
        return;
    case COMMAND_ATTACH:
        attach(m, port, command, effects);
        return;
    case COMMAND_DETACH:
        detach(m, port, command, effects);
        return;
    case COMMAND_LIMIT:
        limit(m, port, command, effects);
        return;
    case COMMAND_GET:
        get(m, port, command, effects);
        return;
    case COMMAND_PURGE:
        purge(m, port, command, effects);
        return;
    case COMMAND_DELETE:
        delete_queue(m, port, command, effects);
        return;
    case COMMAND_CONFIGURE:
        configure(m, port, command, effects);
        return;
    case COMMAND_STAT:
        stat(m, port, command, effects);
        return;
    case COMMAND_HISTORY_BIND:
        bind_history(m, port, command, effects);
        return;
    case COMMAND_CLAIM:
        claim(m, command);
        return;
    case COMMAND_LINK:
        link_port_apply(m, port, command);
        return;
    case COMMAND_CLIENT:
        buf_set(&port->client, command->payload);
        return;
    case COMMAND_APPEND:
        log_append(m, port, command, chunk, effects);
        return;
    case COMMAND_SEEK:
        log_seek(m, port, command, effects);
        return;
    case COMMAND_STORE_OFFSET:
        log_store_offset(m, command);
        return;
    case COMMAND_RECALL:
        log_recall(m, port, command, effects);
        return;
    case COMMAND_TEAM_JOIN:
        team_join(m, port, command, effects);
        return;
    case COMMAND_TEAM_LEAVE:
        team_leave(port, command, effects);
        return;
    case COMMAND_CLOSE:
        port->lost = command_close_lost(command->payload);
        port_table_remove(&m->ports, base, effects);
        return;
    case COMMAND_RECEIPT:
        return;
    default:
        reply(port, command, REPLY_INVALID, 0, 0, effects);
    }
}
