/* A message comes in: into each of its queues of this group, its content held once. */
#include "base/u64.h"
#include "node/queue/machine/core/largest.h"
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/held/held.h"
#include "node/queue/machine/mqtt/mqtt.h"
#include "node/queue/machine/port_id.h"
#include "node/queue/machine/queues/ages.h"
#include "node/queue/machine/queues/annotation_limit.h"
#include "node/queue/machine/queues/hold.h"
#include "node/queue/machine/queues/lookahead.h"
#include "node/queue/machine/queues/owed.h"
#include "node/queue/machine/queues/pacing.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/queues/selection.h"
#include "node/queue/machine/streams/streams.h"
#include "node/queue/machine/traces/traces.h"
#include "node/queue/machine/transaction_command.h"

enum { SMALL_MESSAGE_MAX = 64 << 10 /* bytes; who sends more does not count milliseconds */ };

/* A TTL starts late while downtime is pending. The queue's x-expires period must not start before it, or a queue that
 * delays messages would be deleted before it has dead-lettered them. */
static uint64_t expiry(struct queue_machine *m, struct queue *q, uint64_t ttl_ms)
{
    if (ttl_ms == ENQUEUE_TTL_EXPIRED && machine_has(m, SINCE_EXPIRED_ARRIVALS)) return m->now_ms > 1 ? m->now_ms - 1 : 1;
    uint64_t ttl = q->settings.message_ttl_ms >= 0 ? (uint64_t)q->settings.message_ttl_ms : UINT64_MAX;
    if (ttl_ms < ttl) ttl = ttl_ms;
    if (ttl == UINT64_MAX) return 0;
    uint64_t start_ms = timer_start_ms(m, ttl);
    if (machine_has(m, SINCE_PENDING_DOWNTIME) && start_ms > m->now_ms && q->settings.expires_ms >= 0)
        lease_start(q, start_ms);
    return ttl >= UINT64_MAX - start_ms ? 0 : start_ms + ttl;
}

bool queue_lacks_room(const struct queue *q, uint32_t body)
{
    const struct queue_settings *s = &q->settings;
    return (s->max_length >= 0 && q->ready + 1 > (uint64_t)s->max_length) ||
           (s->max_length_bytes >= 0 && q->ready_bytes + body > (uint64_t)s->max_length_bytes);
}

static bool over_length(const struct queue_settings *s, uint64_t ready, uint64_t bytes)
{
    return (s->max_length >= 0 && ready > (uint64_t)s->max_length) ||
           (s->max_length_bytes >= 0 && bytes > (uint64_t)s->max_length_bytes);
}

/* A deep queue that gets a limit loses whole pages from `first` on, unless somebody wants their messages. */
static void drop_head_pages(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t first,
                            struct effects *effects)
{
    for (; !queue_dead_letters(q); first += PAGE_SLOTS) {
        struct page *p = level_page(q->levels[level], first);
        if (!queue_may_drop_page(q, p)) return;
        if (!over_length(&q->settings, q->ready - p->ready, q->ready_bytes - page_body_bytes(p))) return;
        if (effects) m->figures.dead[false][DEAD_MAXLEN] += p->ready;
        queue_drop_page(m, q, level, p, REMOVED_LENGTH_LIMIT);
    }
}

bool queue_is_too_long(const struct queue *q)
{
    return over_length(&q->settings, q->ready, q->ready_bytes);
}

/* One key's flood must not push out the messages of the others, and selectors get time to find theirs. */
static void drop_one_by_one(struct queue_machine *m, struct queue *q, struct effects *effects)
{
    uint64_t messages = selections_are_behind(q) ? SELECTION_GRACE_MESSAGES : 0;
    uint64_t bytes = messages ? SELECTION_GRACE_BYTES : 0;
    while (over_length(&q->settings, u64_minus(q->ready, messages), u64_minus(q->ready_bytes, bytes))) {
        struct group_choice victim;
        if ((!q->fair || queue_dead_letters(q)) && !pacing_admit_trim(m, q)) return;
        if (!q->fair) {
            CHECK(queue_front(m, q, &victim.level, &victim.number, &victim.slot));
        } else if (!fair_find_victim(m, q, over_length(&q->settings, 0, q->ready_bytes), &victim)) {
            queue_trim_at(m, q, m->now_ms + 1);
            return;
        }
        dead_letter(m, q, victim.level, victim.number, victim.slot, DEAD_MAXLEN, effects);
    }
}

void drop_heads(struct queue_machine *m, struct queue *q, struct effects *effects)
{
    if (q->settings.overflow != OVERFLOW_DROP_HEAD) return; /* what is there stays */
    if (q->suspended) return;                               /* The limit may have been lifted. */
    if (q->has_extras && (q->fair || selections_are_behind(q))) {
        drop_one_by_one(m, q, effects);
        return;
    }
    uint8_t level;
    uint64_t number;
    struct slot *slot;
    while (over_length(&q->settings, q->ready, q->ready_bytes) && queue_front(m, q, &level, &number, &slot)) {
        if (queue_dead_letters(q) && !pacing_admit_trim(m, q)) return;
        dead_letter(m, q, level, number, slot, DEAD_MAXLEN, effects);
        if ((number + 1) % PAGE_SLOTS == 0) drop_head_pages(m, q, level, number + 1, effects);
    }
}

static uint8_t level_of(const struct queue *q, const struct command_enqueue *c)
{
    return q->settings.max_priority ? priority_level(q, c) : 0;
}

/* Before anything else happens to it: it may leave again at once. */
static void note_marks(struct queue_machine *m, struct queue *q, const struct command_enqueue *c, bool windowed,
                       uint8_t level, uint64_t number)
{
    const struct enqueue_marks *marks = &c->marks;
    bool keyed = marks->key.data && (windowed || q->settings.deduplicates);
    if (!keyed && !marks->producer.data) return;
    queue_open_dedup(m, q);
    uint64_t place = dedup_place(level, number);
    struct dedup_time time = {m->now_ms, &m->clock, machine_has(m, SINCE_PENDING_DOWNTIME)};
    if (!(c->flags & ENQUEUE_JUDGED) && marks->producer.data)
        producers_note_stored(&q->dedup->producers, marks->producer, marks->sequence,
                              machine_has(m, SINCE_EXACT_SEQUENCES));
    if (!(c->flags & ENQUEUE_JUDGED)) dedup_note(q->dedup, &q->settings, marks, windowed, place, time);
    else if (keyed && q->settings.deduplicates) dedup_hold(q->dedup, marks->key, place);
}

/* A TTL that ends before the pending downtime is added was not extended by it (clock.h). */
static void note_short_ttl(const struct queue_machine *m, struct queue *q, uint64_t place, uint64_t expires_ms)
{
    if (q->dedup && expires_ms <= m->clock.short_timers_ms && machine_has(m, SINCE_EXPIRED_KEYS))
        dedup_note_late(q->dedup, place, m->clock.pending_ms);
}

static void note_refusal(const struct queue_machine *m, struct queue *q, const struct command_enqueue *c)
{
    if ((c->flags & ENQUEUE_MARKED) && c->marks.producer.data && machine_has(m, SINCE_EXACT_SEQUENCES))
        producers_note_refused(&queue_open_dedup(m, q)->producers, c->marks.producer, c->marks.sequence);
}

/* An expired message stays while downtime is pending or its queue is suspended. If it kept its key, a new message would
 * be dropped in favour of one that nobody receives. After an outage, an unacknowledged message has lost its consumer. */
static void release_expired_key(const struct queue_machine *m, struct queue *q, struct slice key)
{
    struct key_holder holder;
    if (!dedup_find_holder(q->dedup, key, &holder)) return;
    uint8_t level = dedup_place_level(holder.place);
    struct level *l = level < q->level_count ? q->levels[level] : NULL;
    uint64_t downtime_ms = u64_minus(m->clock.pending_ms, holder.older_downtime_ms);
    if (!l || (!downtime_ms && level_earliest(l) > m->now_ms)) return; /* This avoids reading the index. */
    const struct slot *slot = level_slot(l, holder.place ^ dedup_place(level, 0), m->store);
    bool is_expired = slot && slot->expires_ms && slot->expires_ms <= m->now_ms + downtime_ms;
    if (is_expired && (downtime_ms || slot->state == SLOT_READY)) dedup_gone(q->dedup, holder.place);
}

static bool is_duplicate(const struct queue_machine *m, struct queue *q, const struct command_enqueue *c, bool windowed)
{
    if (!q->dedup || (c->flags & (ENQUEUE_MARKED | ENQUEUE_JUDGED)) != ENQUEUE_MARKED) return false;
    if (c->marks.key.data && machine_has(m, SINCE_EXPIRED_KEYS)) release_expired_key(m, q, c->marks.key);
    return dedup_knows(q->dedup, &q->settings, &c->marks, windowed, m->now_ms,
                       machine_has(m, SINCE_PENDING_DOWNTIME) ? m->clock.pending_ms : 0);
}

static void note_group(const struct queue_machine *m, const struct queue *q, struct level *l, uint64_t number, const struct stored *content)
{
    struct content parsed;
    CHECK(content_decode(part_slice(stored_part(content)), &parsed));
    uint64_t key = group_key_in(m, q, &parsed);
    if (key) level_set_key(l, number, key);
}

static void put(struct queue_machine *m, struct queue *q, const struct command_enqueue *c, const struct stored *content,
                bool windowed, struct effects *effects)
{
    uint64_t number;
    if (queue_is_held(q)) hold_end_if_due(m, q);
    struct level *l = queue_level(q, level_of(q, c));
    if (q->settings.rules) priority_note_arrival(q, level_of(q, c));
    struct slot *slot = level_append(l, &number);
    ages_note_arrival(m, l, number);
    slot->content = *content;
    slot->is_shared = m->fans_out;
    if (content->where.segment) { /* A checkpoint has stored it while its transaction was held. */
        store_retain(m->store, content->where);
    } else {
        blob_ref(content->blob);
        level_memory_add(l, slot);
        m->unsaved_weight += content->size;
    }
    level_set_expiry(l, number, slot, expiry(m, q, c->ttl_ms));
    if (q->has_extras) {
        struct trace_record record = {TRACE_ENQUEUED, .position = trace_position(level_of(q, c), number)};
        if (q->groups) note_group(m, q, l, number, content);
        if (q->selections) selections_note_arrival(m, q, level_of(q, c), number, slot);
        if (q->fair) fair_note_arrival(q, level_of(q, c), number, slot);
        if (q->parts.trace) trace_arrival(m, q, content, record);
    }
    if (content->where.segment) slot->content = (struct stored){NULL, 0, content->size, content->body, content->where};
    q->ready++;
    q->ready_bytes += content->body;
    q->counts.enqueued++;
    ledger_accept(m, q, 1);
    if (m->arrival_watcher) arrivals_report(m, q->id, stored_part(content), NULL);
    largest_note(m, content->size);
    m->unsaved_weight += MESSAGE_OVERHEAD;
    m->unsaved_count++;
    window_note_arrival(m, q);
    if (q->consumer_count) m->awaited += traffic_weight(content);
    if (c->flags & ENQUEUE_MARKED) note_marks(m, q, c, windowed, level_of(q, c), number);
    if (slot->expires_ms) {
        if (m->clock.pending_ms) note_short_ttl(m, q, dedup_place(level_of(q, c), number), slot->expires_ms);
        q->expiring++;
        queue_update_timer(m, q);
    }
    if (!q->blocked) queue_deliver_arrival(m, q, effects);
    else if (!q->is_blocked_by_clients) window_deliver_urgent(m, q, NULL, effects);
    if (!over_length(&q->settings, q->ready, q->ready_bytes)) return;
    drop_heads(m, q, effects);
    if (lookahead_is_limited(q)) queue_deliver(m, q, effects);
}

static void trace_not_enqueued(struct queue_machine *m, struct queue *q, const struct stored *content,
                               enum removal_reason reason)
{
    if (q->parts.trace) trace_arrival(m, q, content, (struct trace_record){TRACE_NOT_ENQUEUED, reason});
}

/* A queue must not refuse a message only because the windows of its consumers are small. */
static void make_room(struct queue_machine *m, struct queue *q, uint32_t body, struct effects *effects)
{
    if (q->settings.overflow != OVERFLOW_DROP_HEAD && !q->is_blocked_by_clients && queue_lacks_room(q, body))
        window_deliver_urgent(m, q, &body, effects);
}

/* False: there is no room. */
static bool put_if_room(struct queue_machine *m, struct queue *q, const struct command_enqueue *c,
                        const struct stored *content, bool windowed, struct effects *effects)
{
    if (level_full(queue_level(q, level_of(q, c)))) return false;
    make_room(m, q, content->body, effects);
    if (q->settings.overflow == OVERFLOW_DROP_HEAD || !queue_lacks_room(q, content->body)) {
        put(m, q, c, content, windowed, effects);
        return true;
    }
    if (q->settings.overflow != OVERFLOW_REJECT_PUBLISH_DLX) return false;
    if (!q->settings.has_dead_letter_exchange) {
        m->figures.dead[false][DEAD_MAXLEN] += effects != NULL; /* It is only refused, so it is not in the ledger. */
    } else {
        blob_ref(content->blob);
        ledger_accept(m, q, 1);
        trace_not_enqueued(m, q, content, REMOVED_DEAD_LETTERED);
        if (!remnant_take_refused(m, q, *content)) dead_letter_content(m, q, *content, DEAD_MAXLEN, effects);
    }
    return false;
}

/* `entry` holds the stream entry of `c`. */
static bool put_in_stream(struct queue_machine *m, struct queue *q, const struct command_enqueue *c, struct blob *entry,
                          bool windowed)
{
    uint64_t offset = queue_stream_segments(q)->next;
    if (!(c->flags & ENQUEUE_MARKED) || !queue_stream_append(m, q, &c->marks, entry)) return false;
    note_marks(m, q, c, windowed, 0, offset);
    return true;
}

/* False: the queue refuses it. A repeat is taken, and dropped. */
static bool put_or_refuse(struct queue_machine *m, struct queue *q, const struct command_enqueue *c,
                          const struct stored *content, bool windowed, struct effects *effects)
{
    if (is_duplicate(m, q, c, windowed)) {
        ledger_discard_arrival(m, q, REMOVED_DUPLICATE, 1);
        trace_not_enqueued(m, q, content, REMOVED_DUPLICATE);
        m->figures.repeats += effects != NULL;
        return true;
    }
    if (!q->parts.stream) return put_if_room(m, q, c, content, windowed, effects);
    if (!q->settings.is_log) {
        bool taken = put_if_room(m, q, c, content, windowed, effects);
        if (taken) queue_stream_keep_for_replay(m, q, content);
        return taken;
    }
    return put_in_stream(m, q, c, content->blob, windowed);
}

static bool would_take(struct queue_machine *m, struct queue *q, const struct command_enqueue *c, uint32_t body,
                       bool windowed)
{
    if (q->settings.is_log) return (c->flags & ENQUEUE_MARKED) && c->marks.entry.data;
    if (is_duplicate(m, q, c, windowed)) return true;
    return !level_full(queue_level(q, level_of(q, c))) &&
           (q->settings.overflow == OVERFLOW_DROP_HEAD || !queue_lacks_room(q, body));
}

static bool is_windowed(const struct command_enqueue *c, uint32_t at)
{
    return (c->flags & ENQUEUE_MARKED) && c->marks.window.data && at < c->marks.windowed;
}

static bool all_would_take(struct queue_machine *m, const struct command_enqueue *c, uint32_t body,
                           struct effects *effects)
{
    struct reader ids = reader_of(c->queue_ids);
    for (uint32_t i = 0; i < c->queue_count; i++) {
        struct queue *q = queue_find(m, reader_le64(&ids));
        if (q) make_room(m, q, body, effects);
        if (!q || !would_take(m, q, c, body, is_windowed(c, i))) return false;
    }
    return true;
}

/* Returns false if a store refuses the message. */
static bool keep(struct queue_machine *m, struct machine_port *port, const struct command_enqueue *c,
                 const struct stored *content, const struct content *parsed, struct effects *effects)
{
    struct reader r = reader_of(c->marks.stores);
    struct enqueue_store store;
    if (c->marks.schedule.action > SCHEDULE_REPLACE) return delayed_act(m, &c->marks, parsed->routing_key);
    while (enqueue_store_next(&r, &store)) {
        if (store.kind >= ENQUEUE_STORE_RETAINED) return mqtt_take(m, port, c, &store, content, effects);
        if (store.owner || store.exchange_id) machine_upgrade(m, MACHINE_VERSION_ACCOUNTING);
        if (store.kind != ENQUEUE_STORE_DELAY) history_keep(m, c->marks.vhost, &store, content);
        else if (!postponed_is_duplicate(m, &c->marks, &store, parsed->routing_key))
            forwarding_delay(m, &c->marks, &store, content, c->flags);
        else ledger_discard_arrival(m, NULL, REMOVED_DUPLICATE, 1);
    }
    return true;
}

static struct stored content_in(struct part chunk, const struct command_enqueue *c, const struct content *parsed)
{
    return (struct stored){.blob = chunk.blob,
                           .offset = (uint32_t)(c->content.data - chunk.blob->data),
                           .size = (uint32_t)c->content.size,
                           .body = (uint32_t)parsed->body.size};
}

/* Dead letters and delayed messages, which groups send to each other, were taken before. */
static bool is_closed(const struct queue *q, const struct machine_port *port)
{
    return q->settings.publishes_paused && port && port_id_node(port->base.id) != PORT_NODE_GROUP;
}

static bool find_key_holder(const struct queue *q, const struct command_enqueue *c, struct key_holder *holder)
{
    bool keyed = q->dedup && (c->flags & ENQUEUE_MARKED) && c->marks.key.data;
    return keyed && dedup_find_holder(q->dedup, c->marks.key, holder);
}

/* A transaction publishes before it acks, so the message that it replaces still holds the key. */
static void release_own_key(struct queue *q, struct machine_port *port, const struct command_enqueue *c)
{
    struct key_holder holder;
    if (!find_key_holder(q, c, &holder)) return;
    const struct unacked_item *item;
    for (uint64_t dseq = 0; (item = unacked_next(port, &dseq));) {
        if (item->queue != q->id || dedup_place(item->level, item->number) != holder.place) continue;
        dedup_gone(q->dedup, holder.place);
        return;
    }
}

/* A message that goes straight to a consumer needs no room, so one that exceeds the limit does not wait for ever. */
static bool would_drop_head(struct queue_machine *m, struct queue *q, const struct content *message)
{
    if (q->settings.overflow != OVERFLOW_DROP_HEAD || !queue_lacks_room(q, (uint32_t)message->body.size)) return false;
    if (q->ready || unacked_limit_stops_new(m, q) || pacing_lacks_memory(m, q) || annotation_limit_slows(m, q)) return true;
    queue_deliver(m, q, NULL); /* It delivers nothing, but completes a pending change of the single active consumer. */
    if (!next_consumer(q) || q->selections) return true; /* It may match no selector. */
    return q->groups && !groups_may_deliver(q, group_key_in(m, q, message));
}

/* A link sends a refused message again, so a queue that took it now, or dead-lettered it, would get it twice. */
static bool link_may_enqueue(struct queue_machine *m, const struct machine_port *port, const struct command_enqueue *c,
                             const struct content *message)
{
    struct reader ids = reader_of(c->queue_ids);
    uint32_t body = (uint32_t)message->body.size;
    if (port->link.refusing) return false;
    for (uint32_t i = 0; i < c->queue_count; i++) {
        struct queue *q = queue_find(m, reader_le64(&ids));
        if (!q || is_closed(q, port) || !would_take(m, q, c, body, is_windowed(c, i))) return false;
        if ((c->flags & ENQUEUE_NO_DROP_HEAD) && would_drop_head(m, q, message)) return false;
    }
    return true;
}

void queues_apply_enqueue(struct queue_machine *m, struct machine_port *port, const struct command *command,
                          struct part chunk, struct effects *effects)
{
    struct command_enqueue c;
    if (!command_enqueue_decode(command->payload, &c)) {
        machine_port_refuse(port, command, effects); /* a confirm would be a lie */
        return;
    }
    struct stored content = content_in(chunk, &c, &c.parsed);
    if (!machine_has(m, SINCE_FORWARDED_KEYS))
        c.flags &= (uint8_t) ~(ENQUEUE_JUDGED | ENQUEUE_WITH_ACKS); /* as older replicas do */
    bool refused = false;
    m->fans_out = c.queue_count > 1 || c.marks.store_count;
    if (command->payload.size <= SMALL_MESSAGE_MAX) m->small_bytes += command->payload.size;
    bool is_fenced = c.parsed.mqtt.size && !mqtt_note_arrival(m, c.parsed.mqtt);
    if (is_fenced || ((c.flags & ENQUEUE_WHOLE) && !all_would_take(m, &c, content.body, effects)) ||
        (port && port->link.ordered && !link_may_enqueue(m, port, &c, &c.parsed))) {
        machine_port_refuse(port, command, effects);
        return;
    }
    if (c.marks.half.verb) refused = !half_take(m, &c, &content, &c.parsed, effects);
    else if (c.marks.store_count) refused = !recurring_has_space(m, &c.marks, 0) || !keep(m, port, &c, &content, &c.parsed, effects);
    struct reader ids = reader_of(c.queue_ids);
    for (uint32_t i = 0; i < c.queue_count; i++) {
        struct queue *q = queue_find(m, reader_le64(&ids));
        if (q && port && (c.flags & ENQUEUE_WITH_ACKS)) release_own_key(q, port, &c);
        if (q && !is_closed(q, port) && put_or_refuse(m, q, &c, &content, is_windowed(&c, i), effects)) continue;
        if (q) note_refusal(m, q, &c);
        refused = true;
    }
    if (refused) machine_port_refuse(port, command, effects);
}

/* --- messages of transactions --- */

bool enqueue_is_duplicate(const struct queue_machine *m, struct queue *q, const struct command_enqueue *c, uint32_t at)
{
    return is_duplicate(m, q, c, is_windowed(c, at));
}

static bool needs_bytes(const struct queue_machine *m, const struct queue *q)
{
    return m->arrival_watcher || q->has_extras || q->parts.trace || (q->parts.stream && !q->settings.is_log);
}

bool enqueue_needs_bytes(struct queue_machine *m, const struct command_enqueue *c)
{
    for (struct reader ids = reader_of(c->queue_ids); reader_left(&ids);) {
        const struct queue *q = queue_find(m, reader_le64(&ids));
        if (q && needs_bytes(m, q)) return true;
    }
    return c->marks.store_count;
}

/* The queue had room when the transaction was prepared. Other messages may have taken it since. */
static bool put_committed(struct queue_machine *m, struct queue *q, const struct command_enqueue *c,
                          const struct stored *content, struct blob *entry, bool windowed, struct effects *effects)
{
    if (q->settings.is_log && q->parts.stream && !is_duplicate(m, q, c, windowed))
        return put_in_stream(m, q, c, entry, windowed);
    make_room(m, q, content->body, effects);
    if (q->settings.is_log || would_take(m, q, c, content->body, windowed))
        return put_or_refuse(m, q, c, content, windowed, effects);
    if (level_full(queue_level(q, level_of(q, c)))) return false;
    put(m, q, c, content, windowed, effects);
    if (q->parts.stream) queue_stream_keep_for_replay(m, q, content);
    return true;
}

/* Exchanges and half messages take the content as if it had just arrived, and the next checkpoint stores it again. */
static void keep_committed(struct queue_machine *m, struct machine_port *port, const struct command_enqueue *c,
                           const struct stored *held, struct effects *effects)
{
    struct content parsed;
    struct stored content = {held->blob, held->offset, held->size, held->body};
    if (!content.blob || !content_decode(part_slice(stored_part(&content)), &parsed))
        ledger_discard_arrival(m, NULL, REMOVED_DAMAGED, 1);
    else if (c->marks.half.verb) half_take_committed(m, c, &content, &parsed, effects);
    else keep(m, port, c, &content, &parsed, effects);
}

void enqueue_committed(struct queue_machine *m, struct machine_port *port, const struct command_enqueue *c,
                       const struct stored *content, struct blob *entry, struct effects *effects)
{
    m->fans_out = c->queue_count > 1 || c->marks.store_count;
    if (content->size <= SMALL_MESSAGE_MAX) m->small_bytes += content->size;
    if (c->marks.store_count) keep_committed(m, port, c, content, effects);
    struct reader ids = reader_of(c->queue_ids);
    for (uint32_t i = 0; i < c->queue_count; i++) {
        struct queue *q = queue_find(m, reader_le64(&ids));
        if (!q || (!content->blob && needs_bytes(m, q)) || (q->settings.is_log && !entry)) {
            ledger_discard_arrival(m, q, q ? REMOVED_DAMAGED : REMOVED_QUEUE_DELETED, 1);
            continue;
        }
        if (c->flags & ENQUEUE_WITH_ACKS) release_own_key(q, port, c);
        if (port->is_orphan) fork_note_forwarded(m, q, level_of(q, c));
        if (!put_committed(m, q, c, content, entry, is_windowed(c, i), effects))
            ledger_discard_arrival(m, q, REMOVED_LENGTH_LIMIT, 1);
    }
}

void enqueue_aborted(struct queue_machine *m, const struct command_enqueue *c)
{
    for (struct reader ids = reader_of(c->queue_ids); reader_left(&ids);) {
        struct queue *q = queue_find(m, reader_le64(&ids));
        if (q) note_refusal(m, q, c);
    }
}

/* --- forwarded messages --- */

static bool waits_while_full(const struct queue *q, const struct command_enqueue *c)
{
    bool dead_letters = q->settings.overflow == OVERFLOW_REJECT_PUBLISH_DLX && q->settings.has_dead_letter_exchange;
    return (c->flags & ENQUEUE_WHOLE) || ((c->flags & ENQUEUE_WAITS) && !dead_letters);
}

static bool may_drop_head(const struct queue_machine *m, const struct queue *q, const struct command_enqueue *c)
{
    /* Such a queue never has space, and exists to pass its messages on. */
    if (!q->settings.max_length && q->settings.has_dead_letter_exchange) return true;
    return (c->flags & ENQUEUE_WAITS_ALWAYS) != ENQUEUE_WAITS_ALWAYS || q->settings.is_log ||
           !machine_has(m, SINCE_MOVES_DROP_NOTHING);
}

/* A message that is larger than max-length-bytes would block its lane for ever, so an empty queue takes it. */
static bool put_if_empty(struct queue_machine *m, struct queue *q, const struct command_enqueue *c,
                         const struct stored *content, struct effects *effects)
{
    const struct queue_settings *s = &q->settings;
    if (s->is_log || q->ready || !s->max_length || !s->max_length_bytes) return false;
    if (level_full(queue_level(q, level_of(q, c)))) return false;
    put(m, q, c, content, is_windowed(c, 0), effects);
    if (q->parts.stream) queue_stream_keep_for_replay(m, q, content);
    return true;
}

/* Expired messages that wait for their own target must not keep others out, or two full queues that dead-letter to each
 * other would wait for ever. The same holds while its consumers wait for that target. */
static bool put_beside_expired(struct queue_machine *m, struct queue *q, const struct command_enqueue *c,
                               const struct stored *content, struct effects *effects)
{
    bool is_paused = (q->postponed & POSTPONED_EXPIRY) || pacing_lacks_memory(m, q);
    if (!is_paused || q->settings.is_log || (c->flags & ENQUEUE_REPORT_DELIVERY)) return false;
    if (would_take(m, q, c, content->body, is_windowed(c, 0)) || level_full(queue_level(q, level_of(q, c))))
        return false;
    put(m, q, c, content, is_windowed(c, 0), effects);
    if (q->parts.stream) queue_stream_keep_for_replay(m, q, content);
    return true;
}

/* In a stream, the place is the offset. */
static uint64_t next_place(struct queue *q, const struct command_enqueue *c)
{
    if (q->settings.is_log && q->parts.stream) return queue_stream_segments(q)->next;
    return dedup_place(level_of(q, c), queue_level(q, level_of(q, c))->next);
}

/* The report is requested first, because the message may go straight to a consumer. */
static bool put_with_report(struct queue_machine *m, struct queue *q, const struct command_enqueue *c,
                            const struct stored *content, uint32_t source, uint64_t number, struct effects *effects)
{
    uint64_t place = next_place(q, c);
    delivery_reports_expire(q, m->now_ms);
    delivery_report_request(q, place, source, number, m->now_ms + c->ttl_ms);
    bool is_taken = put_or_refuse(m, q, c, content, is_windowed(c, 0), effects);
    if (next_place(q, c) == place) delivery_report_cancel(q, place);
    return is_taken;
}

/* A delayed message of a transaction can be due before the ack of the message that it replaces has arrived. Its port is
 * no longer known, so any unacknowledged message gives up the key. */
static void release_unacked_key(struct queue_machine *m, struct queue *q, const struct command_enqueue *c)
{
    struct key_holder holder;
    if (!find_key_holder(q, c, &holder)) return;
    uint8_t level = dedup_place_level(holder.place);
    const struct slot *slot = queue_slot(m, q, level, holder.place ^ dedup_place(level, 0));
    if (slot && slot->state == SLOT_UNACKED) dedup_gone(q->dedup, holder.place);
}

bool enqueue_forwarded(struct queue_machine *m, struct queue *q, uint32_t source, const struct command *command,
                       struct part chunk, struct effects *effects)
{
    struct command_enqueue c;
    if (!command_enqueue_decode(command->payload, &c)) return false;
    struct stored content = content_in(chunk, &c, &c.parsed);
    if (c.parsed.mqtt.size) mqtt_note_arrival(m, c.parsed.mqtt); /* It may be confirmed, so no fence stops it. */
    if (!q) {
        if (!c.marks.store_count || c.marks.half.verb) return false;
        c.flags |= ENQUEUE_DELAYED_WITH_ACKS; /* If it has come with ENQUEUE_WITH_ACKS, it keeps that again. */
        keep(m, NULL, &c, &content, &c.parsed, effects);
        return true;
    }
    if (c.parsed.mqtt.size && mqtt_take_departure(m, q, c.parsed.mqtt, effects)) return true;
    bool windowed = is_windowed(&c, 0);
    if (c.flags & ENQUEUE_WITH_ACKS) release_unacked_key(m, q, &c);
    fork_note_forwarded(m, q, level_of(q, &c));
    if (!may_drop_head(m, q, &c) && would_drop_head(m, q, &c.parsed)) return false;
    if (put_beside_expired(m, q, &c, &content, effects)) return true;
    if (waits_while_full(q, &c) && !would_take(m, q, &c, content.body, windowed))
        return put_if_empty(m, q, &c, &content, effects);
    uint64_t accepted = q->parts.ledger.accepted;
    bool wants_report = c.flags & ENQUEUE_REPORT_DELIVERY;
    if (wants_report ? put_with_report(m, q, &c, &content, source, command->number, effects)
                     : put_or_refuse(m, q, &c, &content, windowed, effects))
        return true;
    if (waits_while_full(q, &c)) return false;
    if (q->parts.ledger.accepted != accepted) return true;
    ledger_discard_arrival(m, q, REMOVED_LENGTH_LIMIT, 1);
    trace_not_enqueued(m, q, &content, REMOVED_LENGTH_LIMIT);
    return true;
}
