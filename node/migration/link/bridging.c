/* Finds out up to which point the bindings of each broker have their proxies on the other. Warren's clients wait for
 * that after a binding, and so do the messages in the history. A new consumer of an auto-delete queue counts as a binding
 * of Warren, which is bridged once the link holds RabbitMQ's copy. */
#include "base/u64.h"
#include "node/migration/link/migration_internal.h"

/* A binding in Warren holds up the replies to later ones for at most this time, unless it awaits its turn. */
enum { BINDING_PATIENCE_MS = 3000 };
/* Then its client must have been refused before the link gives up. */
enum { BINDING_TURN_MS = MIGRATION_BUSY_WAIT_MS + 10000 };
/* After this time, a reader that has left RabbitMQ no longer counts there, even if it has polled. */
enum { BINDING_MOVE_MS = 90000 };
enum { PROXY_SPREAD_MS = 1000 }; /* until all nodes have a new proxy in their topology, as a rule */

/* The clients of Warren must not wait for a link that can do nothing for them. */
static bool can_bind_on_rabbitmq(const struct migration *m)
{
    return !m->hold && m->definition.management_uri && !m->controls[MIGRATION_RABBITMQ].connection.reason[0] &&
           (m->catalog.listings[MIGRATION_RABBITMQ].number || !m->listing_error[0]);
}

void migration_request_check(struct migration *m, uint64_t now_ms)
{
    m->check.asked_ms = now_ms;
    m->check.asked_index = m->catalog.listings[MIGRATION_WARREN].index;
}

bool migration_needs_listing(const struct migration *m)
{
    bool is_awaited = m->check.listed_index < m->check.asked_index ||
                      m->catalog.listings[MIGRATION_RABBITMQ].began_ms < m->listing_wanted_ms;
    return is_awaited && !m->listing_error[0] && can_bind_on_rabbitmq(m);
}

void migration_expect_listing(struct migration *m)
{
    m->check.begun_index = m->catalog.listings[MIGRATION_WARREN].index;
}

bool bridging_is_moving(const struct known_binding *b)
{
    const struct migration *m = b->queue->migration;
    const struct binding_side *s = &b->at[MIGRATION_RABBITMQ];
    return s->listed_ms && !catalog_lists(&m->catalog, s->side, s->listed) && m->check.asked_ms >= s->listed_ms &&
           m->now_ms < s->listed_ms + BINDING_MOVE_MS;
}

void bridging_begin(struct migration *m)
{
    const struct catalog_listing *warren = &m->catalog.listings[MIGRATION_WARREN];
    m->progress = (struct binding_progress){
        .rabbitmq_ms = warren->number ? m->catalog.listings[MIGRATION_RABBITMQ].began_ms : 0,
        .warren_index = warren->index,
        .listed_index = warren->index,
        .binding_index = m->binding_index ? m->binding_index : warren->index,
        .checked_index = m->listing_error[0] || !can_bind_on_rabbitmq(m) ? warren->index : m->check.listed_index};
}

/* RabbitMQ's temporary queue of the same name may be gone, because its subscriber has just moved. */
static bool may_have_moved(const struct binding_side *there, const struct binding_side *here)
{
    const struct queue_side *s = &there->binding->queue->at[MIGRATION_RABBITMQ];
    const struct catalog *c = &s->queue->migration->catalog;
    return s->presence == PRESENCE_TEMPORARY && !handover_is_safe(s->queue) &&
           (c->listings[s->side].began_ms < here->since_ms || !catalog_lists(c, s->side, s->listed));
}

/* A client's node asks for the check of a new binding only if the queue has a proxy in Warren. It has none if Warren has
 * lacked the exchange too. */
static bool lacks_check(const struct migration *m, const struct known_binding *b)
{
    const struct binding_side *own = &b->at[MIGRATION_WARREN];
    const struct own_object *proxy = &b->queue->at[MIGRATION_WARREN].proxy;
    if (proxy->exists && proxy->known_ms + PROXY_SPREAD_MS < own->since_ms) return false;
    return own->absent_ms && m->check.listed_index <= own->absent_index && !m->listing_error[0] &&
           catalog_lists(&m->catalog, MIGRATION_RABBITMQ, b->at[MIGRATION_RABBITMQ].listed);
}

static bool is_answering(const struct migration *m)
{
    return m->now_ms < m->controls[MIGRATION_RABBITMQ].answered_ms + BINDING_PATIENCE_MS;
}

/* Returns true if the link is about to hold RabbitMQ's copy of the queue, and nothing has failed. */
static bool is_joining(const struct known_queue *q)
{
    return handover_is_pending(q) && !q->at[MIGRATION_RABBITMQ].misses &&
           !lane_failure(&q->migration->lanes[MIGRATION_RABBITMQ]);
}

/* When many subscribers move at once, RabbitMQ needs a while for their proxies although it keeps answering. */
static bool awaits_turn(const struct migration *m, const struct known_binding *b)
{
    const struct queue_side *s = &b->queue->at[MIGRATION_RABBITMQ];
    return (s->proxy.is_busy || b->at[s->side].proxy.is_busy || b->source->is_declaring || is_joining(b->queue)) &&
           is_answering(m);
}

static void note_binding_of_warren(struct migration *m, const struct known_binding *b, bool is_done)
{
    const struct binding_side *own = &b->at[MIGRATION_WARREN];
    if (!can_bind_on_rabbitmq(m)) return;
    if (!is_done && bridging_is_moving(b)) m->progress.checked_index = 0;
    if (m->now_ms >= own->since_ms + BINDING_PATIENCE_MS) {
        if (m->now_ms >= own->since_ms + BINDING_TURN_MS || !awaits_turn(m, b)) return;
        m->progress.busy_index = m->progress.listed_index;
    }
    bool needs_check = lacks_check(m, b);
    if (needs_check && m->check.asked_index <= own->absent_index) migration_request_check(m, m->now_ms);
    if (!is_done || needs_check || !m->catalog.listings[MIGRATION_RABBITMQ].number ||
        may_have_moved(&b->at[MIGRATION_RABBITMQ], own) || handover_is_pending(b->queue))
        m->progress.warren_index = u64_min(m->progress.warren_index, own->absent_index);
}

/* The proxy's binding must be in Warren's listing, or `binding_index` would lack it. */
static void note_binding_of_rabbitmq(struct migration *m, const struct known_binding *b, bool is_done)
{
    const struct own_object *proxy = &b->at[MIGRATION_WARREN].proxy;
    const struct queue_side *s = &b->queue->at[MIGRATION_WARREN];
    bool may_be_gone = queue_is_shared(b->queue) && !catalog_lists(&m->catalog, s->side, s->listed);
    if (!is_done || s->presence == PRESENCE_UNKNOWN || may_be_gone ||
        (proxy->exists && !catalog_lists(&m->catalog, MIGRATION_WARREN, proxy->listed)))
        m->progress.rabbitmq_ms = u64_min(m->progress.rabbitmq_ms, b->at[MIGRATION_RABBITMQ].absent_ms);
}

void bridging_note(const struct binding_side *s, bool is_done)
{
    const struct known_binding *b = s->binding;
    struct migration *m = b->queue->migration;
    enum migration_side owner = migration_other(s->side);
    if (b->is_for_replies || b->queue->problem || !catalog_lists(&m->catalog, owner, b->at[owner].listed)) return;
    if (owner == MIGRATION_WARREN) note_binding_of_warren(m, b, is_done);
    else note_binding_of_rabbitmq(m, b, is_done);
}

/* The link stops holding RabbitMQ's copy if Warren's gets no consumer for a while, so that period begins again. */
void migration_list_consumer(struct migration *m, struct slice name, uint64_t index)
{
    const struct catalog_listing *l = &m->catalog.listings[MIGRATION_WARREN];
    struct known_queue *q = map_str_get(&m->catalog.queues, name);
    if (!q || index <= q->consumer.index) return;
    uint64_t absent_index = l->previous_index;
    /* An earlier consumer may still be waiting. */
    if (q->consumer.index > m->progress.warren_index) absent_index = q->consumer.absent_index;
    q->consumer = (struct announced_consumer){index, l->began_ms, absent_index, m->check.asked_index};
    q->handover.since_ms = l->began_ms;
}

void bridging_note_consumer(const struct known_queue *q)
{
    struct migration *m = q->migration;
    const struct announced_consumer *c = &q->consumer;
    if (!c->index || !can_bind_on_rabbitmq(m) || m->now_ms >= c->since_ms + BINDING_TURN_MS) return;
    if (m->now_ms >= c->since_ms + BINDING_PATIENCE_MS) {
        if (!is_joining(q) || !is_answering(m)) return;
        m->progress.busy_index = m->progress.listed_index;
    }
    bool lacks_listing = !m->catalog.listings[MIGRATION_RABBITMQ].number || m->check.listed_index < c->check_index;
    if ((lacks_listing && !m->listing_error[0]) || handover_awaits_hold(q))
        m->progress.warren_index = u64_min(m->progress.warren_index, c->absent_index);
}
