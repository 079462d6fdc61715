/* Hands each command of the queues part to its file, and applies the small ones. */
#include "node/queue/machine/get_limit.h"
#include "node/queue/machine/queues/ages.h"
#include "node/queue/machine/queues/annotation_limit.h"
#include "node/queue/machine/queues/handover.h"
#include "node/queue/machine/queues/hold.h"
#include "node/queue/machine/queues/lookahead.h"
#include "node/queue/machine/queues/owed.h"
#include "node/queue/machine/queues/pacing.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/queues/selection.h"
#include "node/queue/machine/queues/transaction.h"
#include "node/queue/machine/streams/streams.h"
#include "node/queue/machine/traces/traces.h"

static void reply(struct machine_port *port, const struct command *command, uint8_t code, union reply_result result,
                  struct effects *effects)
{
    if (port) port_table_reply(&port->base, command->number, code, result, (struct slice){0}, effects);
}

/* The next message that a get may have; what has expired on the way to it is buried. */
static bool next_for_get(struct queue_machine *m, struct queue *q, struct machine_port *port, struct group_choice *next,
                         struct effects *effects)
{
    while (q->groups ? groups_next(m, q, port, next) : priority_next(m, q, next)) {
        if (!next->slot->expires_ms || hold_spares(m, q, next)) return true;
        bool is_expired = next->slot->expires_ms <= m->now_ms;
        if (pacing_holds_back(m, q, next, is_expired)) return false;
        if (!is_expired) return true;
        dead_letter(m, q, next->level, next->number, next->slot, DEAD_EXPIRED, effects);
    }
    return false;
}

static void get(struct queue_machine *m, struct machine_port *port, const struct command *command,
                struct effects *effects)
{
    uint64_t id;
    uint8_t flags;
    struct group_choice next = {0};
    struct queue *q = command_get_decode(command->payload, &id, &flags) ? queue_find(m, id) : NULL;
    if (!q) {
        reply(port, command, REPLY_NOT_FOUND, NO_RESULT, effects);
        return;
    }
    queue_used(m, q);
    bool paused = q->settings.deliveries_paused && !(flags & GET_PAUSED);
    bool limited = q->gate && (gate_lacks_tokens(q) || gate_has_max_unacked(q));
    bool may_add_retry = !(flags & (GET_NO_ACK | GET_PAUSED));
    limited |= may_add_retry && unacked_limit_stops_get(port);
    if (paused || limited || !next_for_get(m, q, port, &next, effects) ||
        (may_add_retry && (pacing_waits_for_retries(m, q, &next) || pacing_waits_for_targets(m, q, &next)))) {
        q->counts.get_empty++;
        q->is_polled = true;
        reply(port, command, REPLY_EMPTY, NO_RESULT, effects);
        return;
    }
    q->is_polled = false;
    CHECK(next.slot->state == SLOT_READY);
    if ((flags & GET_IF_SMALL) && next.slot->content.size > GET_SMALL_BYTES) {
        pacing_undo_choice(q, &next);
        machine_upgrade(m, MACHINE_VERSION_1_1);
        reply(port, command, REPLY_EMPTY, REPLY_RESULT(.counts = {next.slot->content.size}), effects);
        return;
    }
    /* An operator who looks at a status check does not answer it. */
    if (!(flags & GET_PAUSED)) delivery_report_send(q, dedup_place(next.level, next.number), effects);
    ages_note_delivery(m, q, &next, effects != NULL);
    uint64_t dseq = start_delivery(m, q, port, NULL, next.level, next.number, next.slot);
    q->counts.got_no_ack += flags & GET_NO_ACK;
    if (flags & GET_NO_ACK) queue_note_auto_ack(m, q, next.level, next.number);
    if (effects) emit_delivery(m, port, dseq, unacked_at(port, dseq), effects);
    reply(port, command, REPLY_OK, REPLY_RESULT(.counts = {q->ready}), effects);
    if (lookahead_is_limited(q)) queue_deliver(m, q, effects);
}

static void purge_page(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t first,
                       enum removal_reason reason)
{
    CHECK(first % PAGE_SLOTS == 0);
    struct level *l = q->levels[level];
    for (uint64_t number = first; number < first + PAGE_SLOTS && l->ready; number++) {
        struct slot *slot = level_slot(l, number, m->store);
        if (!slot || slot->state != SLOT_READY) continue;
        queue_discard(m, q, level, number, slot, reason);
    }
}

void queue_discard_page(struct queue_machine *m, struct queue *q, uint8_t level, struct page *p,
                        enum removal_reason reason)
{
    if (queue_may_drop_page(q, p)) queue_drop_page(m, q, level, p, reason);
    else if (p && p->ready) purge_page(m, q, level, p->number * PAGE_SLOTS, reason);
}

static void purge_level(struct queue_machine *m, struct queue *q, uint8_t level, enum removal_reason reason)
{
    struct level *l = q->levels[level];
    for (uint64_t first = l->front / PAGE_SLOTS * PAGE_SLOTS; l->ready && first < l->next; first += PAGE_SLOTS)
        queue_discard_page(m, q, level, level_page(l, first), reason);
    CHECK(!l->ready);
}

void queue_discard_ready(struct queue_machine *m, struct queue *q, enum removal_reason reason)
{
    retry_all(m, q);
    for (unsigned i = 0; i < q->level_count; i++)
        if (q->levels[i]) purge_level(m, q, (uint8_t)i, reason);
    CHECK(!q->ready);
    if (q->fair) fair_note_purge(q);
}

static void purge(struct queue_machine *m, struct machine_port *port, const struct command *command,
                  struct effects *effects)
{
    uint64_t id, count = 0;
    struct queue *q = command_queue_decode(command->payload, &id) ? queue_find(m, id) : NULL;
    if (q) {
        count = q->ready + q->delayed_count;
        count -= remnant_split_off(m, q, REMOVED_PURGED);
        queue_discard_ready(m, q, REMOVED_PURGED);
    }
    reply(port, command, q ? REPLY_OK : REPLY_NOT_FOUND, REPLY_RESULT(.counts = {count}), effects);
}

/* Under a condition the topology comes second. The leader sees to that, in case the client's node fails. */
static void delete_in_topology(const struct command_delete *d, struct effects *effects)
{
    if (effects && d->flags) effects_add(effects, EFFECT_QUEUE_UNUSED, 0)->queue = d->queue;
}

/* A moved message returns to its source if the target is deleted. The target may look empty too, so the source has to
 * stay until the message has arrived. */
static bool is_empty(const struct queue_machine *m, const struct queue *q, uint8_t flags)
{
    if ((flags & DELETE_COUNTS_UNACKED) && q->unacked && machine_has(m, SINCE_UNACKED_NOT_EMPTY)) return false;
    if (q->ready || q->delayed_count || transactions_have_promised(m, q->id)) return false;
    if (machine_has(m, SINCE_STREAMS_NOT_EMPTY) && queue_stream_messages(q)) return false;
    return !machine_has(m, SINCE_MOVES_KEEP_SOURCE) || !q->parts.pending ||
           !forwarding_count(m, q->id, PENDING_KEEP_SOURCE);
}

static void delete_queue(struct queue_machine *m, struct machine_port *port, const struct command *command,
                         struct effects *effects)
{
    struct command_delete d;
    bool valid = command_delete_decode(command->payload, &d);
    struct queue *q = valid ? queue_find(m, d.queue) : NULL;
    if (!q) {
        reply(port, command, REPLY_NOT_FOUND, NO_RESULT, effects);
        if (valid && d.flags && machine_has(m, SINCE_TOMBSTONES) &&
            !tombstone_exists(m, d.queue)) { /* It may be about to be created. */
            tombstone_create(m, d.queue, NULL);
            delete_in_topology(&d, effects);
        }
    } else if ((d.flags & DELETE_IF_UNUSED) && q->consumer_count) {
        reply(port, command, REPLY_IN_USE, NO_RESULT, effects);
    } else if ((d.flags & DELETE_IF_EMPTY) && !is_empty(m, q, d.flags)) {
        reply(port, command, REPLY_NOT_EMPTY, NO_RESULT, effects);
    } else {
        uint64_t ready = q->ready + q->delayed_count;
        if (machine_has(m, SINCE_TOMBSTONES)) tombstone_create(m, q->id, &q->parts.inbox);
        bool leaves_nothing = machine_has(m, SINCE_DELETE_REPORTS_PENDING) && !q->parts.pending;
        ready -= remnant_split_off(m, q, REMOVED_QUEUE_DELETED);
        if (remnant_oldest(m, q->id)) leaves_nothing = false;
        former_route_keep(m, q);
        queue_drop(m, q, effects);
        reply(port, command, REPLY_OK, REPLY_RESULT(.deleted = {ready, leaves_nothing}), effects);
        if (machine_has(m, SINCE_TOMBSTONES)) delete_in_topology(&d, effects);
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
    return q->settings.is_log ? queue_stream_messages(q) : q->ready;
}

/* A declare that meets a deleted queue is answered once the topology has dropped it too (node/queue/leader/doomed.c). */
static void reply_missing(const struct queue_machine *m, struct machine_port *port, const struct command *command,
                          uint64_t queue, struct effects *effects)
{
    reply(port, command, REPLY_NOT_FOUND, NO_RESULT, effects);
    if (port && effects && tombstone_is_open(m, queue)) effects->items[effects->count - 1].queue = queue;
}

static void change_settings(struct queue_machine *m, struct queue *q, const struct command_configure *c)
{
    CHECK(c->topology_index >= q->topology_index);
    bool regroup = !slice_equal(q->settings.message_group, c->settings.message_group);
    uint64_t in_stream = queue_stream_messages(q), copies = queue_stream_counted_copies(m, q);
    q->active_changed |= q->settings.single_active_consumer != c->settings.single_active_consumer;
    owed_configure(m, q, &c->settings);
    queue_set(m, q, &c->settings);
    q->topology_index = c->topology_index;
    trace_configure(m, q);
    if (queue_stream_messages(q) > in_stream) ledger_accept(m, q, queue_stream_messages(q) - in_stream);
    else ledger_remove(m, q, REMOVED_RETENTION, in_stream - queue_stream_messages(q));
    if (q->settings.is_log) ledger_remove(m, NULL, REMOVED_SUPERSEDED, copies);
    else ledger_accept(m, NULL, queue_stream_counted_copies(m, q) - copies);
    if (regroup) groups_rescan(m, q);
    fair_configure(m, q);
}

/* Settings from a topology older than one that the group has acted on change nothing, and create nothing: the queue
 * may have been deleted since. Before level 5 all topology indexes are 0. */
static void configure(struct queue_machine *m, struct machine_port *port, const struct command *command,
                      struct effects *effects)
{
    struct command_configure c;
    if (!command_configure_decode(command->payload, &c)) {
        reply(port, command, REPLY_INVALID, NO_RESULT, effects);
        return;
    }
    if (c.topology_index) machine_upgrade(m, MACHINE_VERSION_ACCOUNTING);
    struct queue *q = queue_find(m, c.queue);
    bool outdated = c.topology_index < m->topology_index || (q && c.topology_index < q->topology_index);
    if (handover_has_departed(m, c.queue) || (!q && (outdated || tombstone_is_open(m, c.queue)))) {
        reply_missing(m, port, command, c.queue, effects);
        return;
    }
    if (!q) {
        tombstone_remove(m, c.queue); /* An ID comes again only after a forced recovery of the meta group. */
        q = queue_make(m, c.queue);
        q->parts.pending = forwarding_count(m, c.queue, UINT32_MAX);
        q->parts.moving = q->parts.pending ? forwarding_count(m, c.queue, 1U << PENDING_MOVED) : 0;
        q->parts.ledger.accepted = q->parts.pending + queue_remnant_messages(m, q->id);
    }
    bool was_auto_delete = q->settings.auto_delete, was_lingering = queue_is_lingering(q);
    uint8_t old_rules = q->settings.rules;
    bool was_ordered = q->ordered_until_ms;
    if (!outdated) change_settings(m, q, &c);
    if (q->settings.auto_delete != was_auto_delete) consumers_note_auto_delete(m, q, effects);
    else if (was_lingering) consumers_note_release(q, old_rules, effects);
    CHECK(!tombstone_exists(m, q->id));
    queue_used(m, q);
    queue_stream_apply_retention(m, q);
    consumers_watch(m, q);
    capacity_block(m, q, false); /* single active consumer may have gone */
    queue_deliver(m, q, effects);
    if (was_ordered) retry_review_hold(q, effects);
    if (!outdated) drop_heads(m, q, effects);
    if (lookahead_is_limited(q)) queue_deliver(m, q, effects);
    reply(port, command, REPLY_OK, REPLY_RESULT(.counts = {messages_of(q), q->consumer_count}), effects);
    if (port) tell_doomed(q, effects);
}

/* A shovel deletes its queue once that has no ready message and no other consumer. Messages that wait for a retry, or that
 * a client holds without consuming, can still become ready, so a link sees them as one more consumer. */
static uint64_t consumers_seen_by(const struct queue_machine *m, const struct machine_port *port, const struct queue *q)
{
    if (!port || !port->link.id || !machine_has(m, SINCE_LINKS_SEE_HELD)) return q->consumer_count;
    uint64_t with_consumers = 0;
    LIST_FOR(&q->consumers, link) with_consumers += LIST_ITEM(link, struct consumer, queue_link)->unacked;
    return q->consumer_count + (q->delayed_count || q->unacked > with_consumers);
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
    reply(port, command, REPLY_OK, REPLY_RESULT(.counts = {messages_of(q), consumers_seen_by(m, port, q)}), effects);
    if (port) tell_doomed(q, effects);
}

/* Its consumers may all be of connections that broke without a word. If it has none it is as good as made anew. */
static void claim(struct queue_machine *m, const struct command *command)
{
    uint64_t id;
    struct queue *q = command_queue_decode(command->payload, &id) ? queue_find(m, id) : NULL;
    if (!q || (!q->settings.auto_delete && !machine_has(m, SINCE_KEPT_QUEUES)) || q->unused_told) return;
    q->claimed = q->settings.auto_delete && q->consumer_count > 0;
    q->had_consumers &= q->consumer_count > 0;
    queue_used(m, q);
}

static void limit(struct queue_machine *m, struct machine_port *port, const struct command *command,
                  struct effects *effects)
{
    struct command_limit l;
    if (!command_limit_decode(command->payload, &l)) return;
    port->limit = l.prefetch;
    machine_port_deliver(m, port, effects);
}

static bool apply_of_system(struct queue_machine *m, const struct command *command, struct part chunk, struct effects *effects)
{
    struct command_node_down down;
    struct command_node_silent silent;
    switch (command->type) {
    case COMMAND_NODE_DOWN:
        if (command_node_down_decode(command->payload, &down))
            port_table_node_down(&m->ports, down.node, down.epoch, effects);
        return true;
    case COMMAND_NODE_SILENT:
        if (command_node_silent_decode(command->payload, &silent)) node_silent(m, &silent, effects);
        return true;
    case COMMAND_SELECT:
        selections_apply(m, command, effects);
        return true;
    case COMMAND_TAKE:
        take_apply(m, command, chunk, effects);
        return true;
    case COMMAND_MOVE:
        move_messages(m, command, effects);
        return true;
    case COMMAND_DELETE:
        delete_queue(m, NULL, command, effects);
        return true;
    case COMMAND_CONFIGURE:
        configure(m, NULL, command, effects);
        return true;
    default:
        return false;
    }
}

bool queues_apply(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                  struct effects *effects)
{
    if (command->type == COMMAND_HANDOVER) {
        handover_apply(m, port, command, chunk, effects);
        return true;
    }
    if (command->type == COMMAND_TRANSACTION) {
        transaction_apply(m, port, command, effects);
        return true;
    }
    if (!port) return apply_of_system(m, command, chunk, effects);
    CHECK(port->base.applied == command->number);
    switch (command->type) {
    case COMMAND_MODIFY:
        if (!annotation_limit_refuse(m, port, command->payload, effects)) settle_modified(m, port, command, effects);
        return true;
    case COMMAND_CREDIT:
        credit_apply(m, port, command, effects);
        return true;
    case COMMAND_ATTACH:
        attach(m, port, command, effects);
        return true;
    case COMMAND_DETACH:
        detach(m, port, command, effects);
        return true;
    case COMMAND_LIMIT:
        limit(m, port, command, effects);
        return true;
    case COMMAND_WINDOW:
        window_apply(m, port, command, effects);
        return true;
    case COMMAND_GET:
        get(m, port, command, effects);
        return true;
    case COMMAND_PURGE:
        purge(m, port, command, effects);
        return true;
    case COMMAND_DELETE:
        delete_queue(m, port, command, effects);
        return true;
    case COMMAND_CONFIGURE:
        configure(m, port, command, effects);
        return true;
    case COMMAND_STAT:
        stat(m, port, command, effects);
        return true;
    case COMMAND_CLAIM:
        claim(m, command);
        return true;
    case COMMAND_LINK:
        link_port_apply(m, port, command);
        return true;
    case COMMAND_CLIENT:
        owners_charge_objects(m);
        buf_set(&port->client, command->payload);
        return true;
    case COMMAND_CLOSE:
        machine_port_close(m, port, command, effects);
        return true;
    default:
        return command->type == COMMAND_RECEIPT;
    }
}
