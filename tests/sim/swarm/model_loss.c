/* Finds lost messages.
 *
 * A confirm proves that a message was in a queue, and so does every delivery. From each such place the model searches for
 * a legitimate continuation: steps that the settings and requests of that time allow (expiry, dead-lettering, a move and
 * so on), leading to a client that received the message or to an exit that a client asked for. All queues are drained
 * before the model runs, so a message without such a continuation is lost.
 *
 * Every exit is a request: a settlement, a purge, a deletion, or a setting in an argument, a policy or a header. A default
 * is none. What a default takes out of its way must be found in the parking queue of its source (parking.h), or go on. */
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/model.h"
#include "tests/sim/swarm/selectors.h"

enum {
    ACK_TO_PUBLISH_MS = 2,             /* on one connection, a publish this long after an ack comes after it */
    ACK_TO_PUBLISH_ELSEWHERE_MS = 100, /* the same across connections */
};

/* A message is in `queue` at `at_ms` or later. */
struct place {
    unsigned queue, key, died_in;
    unsigned returns; /* how often it has been requeued there */
    bool has_ttl;     /* dead-lettering removes the message's own expiration */
    uint64_t at_ms;
};

/* How an exchange is given a message. */
enum handover {
    PUBLISHED,     /* by a client, with a confirm */
    RELEASED,      /* after a delay or a commit: it waits for a full queue, and is parked without a route */
    AT_MOST_ONCE,  /* as a dead letter with that strategy */
    AT_LEAST_ONCE, /* as a dead letter that waits for a route and for room */
    PARKING,       /* as a dead letter that waits for room, and is parked without a route */
};

struct search {
    const struct history *h;
    const struct message *message;
    unsigned vhost;
    struct place *tried; /* places that led nowhere, or are being searched */
    size_t tried_count, tried_capacity;
    uint64_t oldest_remaining_ms[PLAN_QUEUES_MAX]; /* when a message that a log still has at the end was first read */
};

static bool leaves_queue(struct search *s, struct place place);

/* --- facts about queues --- */

static bool may_refuse(const struct history *h, unsigned queue, uint64_t from_ms, uint64_t until_ms)
{
    FOR_EVENTS(e, h, EVENT_POLICY, queue, from_ms, until_ms) {
        struct settings settings = history_effective(h, e);
        if (model_has_length_limit(&settings) && settings.overflow != DROP_HEAD) return true;
    }
    return false;
}

static bool may_lack_route(const struct search *s, enum exchange_kind exchange, unsigned queue, uint64_t from_ms,
                           uint64_t until_ms)
{
    FOR_EVENTS(e, s->h, EVENT_EXCHANGE_MISSING, s->vhost, from_ms, until_ms)
        if (e->object == exchange) return true;
    return history_has(s->h, EVENT_QUEUE_MISSING, queue, from_ms, until_ms);
}

static bool may_be_deleted(const struct search *s, unsigned queue, uint64_t from_ms)
{
    return history_has(s->h, EVENT_DELETE, queue, from_ms, NEVER) ||
           history_has(s->h, EVENT_GROUP_LOSS, queue, from_ms, NEVER);
}

/* The model does not know which group keeps delayed and half messages, or what a deleted queue was still forwarding. */
static bool any_group_may_be_lost(const struct search *s, uint64_t from_ms)
{
    return exception_if("group-recreated", history_has(s->h, EVENT_RECREATION, 0, from_ms, NEVER));
}

/* A delivery that no client saw is returned when its subscription ends, or when a fault makes the broker end it. */
static unsigned most_returns(const struct history *h, struct place place)
{
    unsigned returns = place.returns + history_count_faults(h, place.at_ms, NEVER);
    FOR_EVENTS(e, h, EVENT_SUBSCRIPTION, place.queue, place.at_ms, NEVER) returns += e->ended_ms != NEVER;
    return returns;
}

/* Whether the message may have met the defaults of a version without parking, at `from_ms` or later. */
static bool may_precede_parking(const struct history *h, uint64_t from_ms)
{
    return h->discards_until_ms && from_ms <= history_settled_ms(h, h->discards_until_ms);
}

/* `sources` has bits as in `message.parked_in`. A parking queue can be in any Raft group. */
static bool stays_parked(const struct search *s, unsigned sources, uint64_t from_ms)
{
    return (s->message->parked_in & sources) || any_group_may_be_lost(s, from_ms);
}

static bool may_be_deleted_with_exchange(const struct search *s, enum exchange_kind exchange, uint64_t from_ms)
{
    FOR_EVENTS(e, s->h, EVENT_EXCHANGE_MISSING, s->vhost, from_ms, NEVER)
        if (e->object == exchange) return true;
    return false;
}

/* --- deduplication --- */

static bool was_consumed_before(const struct history *h, const struct message *earlier, const struct message *m)
{
    const struct delivery *last = earlier->deliveries;
    while (last && last->outcome >= READ) last = last->next;
    if (!last || last->outcome != ACKED || model_may_have_copies(h, earlier)) return false;
    if (last->without_ack && !last->in_doubt && last->at_ms < m->sent_ms && history_was_calm(h, last->at_ms, m->sent_ms))
        return true;
    unsigned gap_ms = last->connection == m->connection ? ACK_TO_PUBLISH_MS : ACK_TO_PUBLISH_ELSEWHERE_MS;
    return later(last->settled_ms, last->committed_ms) <= m->sent_ms && last->settled_ms + gap_ms <= m->sent_ms &&
           model_settlement_is_certain(h, last);
}

/* Only ANOTHER message with the same key makes this one a duplicate. */
static bool may_repeat_key(const struct search *s, enum exchange_kind exchange, unsigned queue, uint64_t until_ms)
{
    const struct queue_plan *q = &s->h->plan->queues[queue];
    bool has_window = exchange == X_DEDUP || q->cache_size != NONE || q->cache_ttl_ms != NONE;
    if (!s->message->dedup_key || (!has_window && !q->deduplicates)) return false;
    for (size_t i = 0; i < s->h->message_count; i++) {
        const struct message *other = s->h->messages[i];
        if (other == s->message || other->dedup_key != s->message->dedup_key || other->sent_ms > until_ms) continue;
        if (!has_window && other == s->message->replaces && !model_may_have_copies(s->h, other)) continue;
        if (has_window || !was_consumed_before(s->h, other, s->message)) return true;
    }
    return false;
}

static bool may_be_duplicate(const struct search *s, enum exchange_kind exchange, unsigned queue, uint64_t until_ms)
{
    return may_repeat_key(s, exchange, queue, until_ms);
}

/* --- steps --- */

static bool is_dead_lettered(struct search *s, struct place place, bool rejected, uint64_t until_ms);

/* The table of docs/internals/forwarding.md: what happens to a delayed message whose queue is full. */
static bool delayed_message_overflows(struct search *s, struct place place)
{
    FOR_EVENTS(e, s->h, EVENT_POLICY, place.queue, place.at_ms, NEVER) {
        struct settings settings = history_effective(s->h, e);
        if (model_has_length_limit(&settings) && settings.overflow == REJECT_PUBLISH_DLX &&
            settings.dead_letter_exchange != NONE)
            return is_dead_lettered(s, place, false, NEVER);
    }
    return false;
}

/* The exchange routes the message between `place.at_ms` and `until_ms`. Every target must account for its copy. */
static bool passes_exchange(struct search *s, enum exchange_kind exchange, enum handover how, struct place place,
                            uint64_t until_ms)
{
    unsigned targets = selectors_route(s->h->plan, exchange, place.key, s->message);
    bool one_target = !(targets & (targets - 1));
    bool parks = !may_precede_parking(s->h, place.at_ms);
    bool keeps_unrouted = how == AT_LEAST_ONCE || (parks && (how == PARKING || how == RELEASED));
    bool needs_route = one_target && (keeps_unrouted || (how == PUBLISHED && s->message->mandatory));
    bool delayed = (exchange == X_DELAYED || how == RELEASED) && s->message->delay_ms != NONE;
    if (delayed && any_group_may_be_lost(s, place.at_ms)) return true;
    if (delayed) until_ms = NEVER;
    unsigned source = PARKED_BY_EXCHANGE | (exchange == X_DEFAULT ? 1u << place.key : 0);
    if ((delayed || how == RELEASED) && stays_parked(s, source, place.at_ms)) return true;
    if (delayed) needs_route = one_target && parks && !may_be_deleted_with_exchange(s, exchange, place.at_ms);
    if (exchange == X_HISTORY && how < AT_LEAST_ONCE) needs_route = false;
    for (place.queue = 0; place.queue < s->h->plan->queue_count; place.queue++) {
        if (!(targets >> place.queue & 1)) continue;
        if (!needs_route && may_lack_route(s, exchange, place.queue, place.at_ms, until_ms)) continue;
        bool discards = how == AT_MOST_ONCE || (how == PARKING && !parks);
        if (discards && may_refuse(s->h, place.queue, place.at_ms, until_ms)) continue;
        if (how >= AT_MOST_ONCE && place.died_in >> place.queue & 1) { /* a cycle without a rejection */
            if (how == AT_MOST_ONCE || !parks || !one_target) continue;
            place.died_in = 0; /* It is parked, and sending it on begins a new path. */
        }
        if (leaves_queue(s, place) || (delayed && delayed_message_overflows(s, place))) continue;
        if (how > RELEASED || !may_be_duplicate(s, exchange, place.queue, until_ms)) return false;
    }
    return true;
}

/* An at-least-once dead letter waits for a route only while its queue exists. */
static enum handover strategy_of(const struct queue_plan *source, const struct settings *settings, bool may_be_orphaned)
{
    if (settings->at_least_once == NONE) return source->auto_delete ? AT_MOST_ONCE : PARKING;
    if (!settings->at_least_once) return AT_MOST_ONCE;
    return may_be_orphaned ? PARKING : AT_LEAST_ONCE;
}

/* The message leaves its queue as a dead letter between `place.at_ms` and `until_ms`. It may be routed later, and then
 * meets the settings and bindings of that moment (docs/internals/forwarding.md). */
static bool is_dead_lettered(struct search *s, struct place place, bool rejected, uint64_t until_ms)
{
    unsigned source = place.queue;
    place.died_in = rejected ? 0 : place.died_in | 1u << source;
    place.has_ttl = false;
    place.returns = 0;
    if (history_has(s->h, EVENT_DELETE, source, place.at_ms, until_ms)) return true;
    if (history_has(s->h, EVENT_GROUP_LOSS, source, place.at_ms, NEVER)) return true;
    bool orphaned =
        may_be_deleted(s, source, place.at_ms) || history_has(s->h, EVENT_DELETE_IF_EMPTY, source, place.at_ms, NEVER);
    if (orphaned && any_group_may_be_lost(s, place.at_ms)) return true;
    FOR_EVENTS(e, s->h, EVENT_POLICY, source, place.at_ms, NEVER) {
        struct settings settings = history_effective(s->h, e);
        struct place next = place;
        if (settings.dead_letter_exchange == NONE && e->from_ms <= until_ms) return true;
        if (settings.dead_letter_exchange == NONE) continue;
        if (settings.dead_letter_key != NONE) next.key = (unsigned)settings.dead_letter_key;
        if (may_precede_parking(s->h, place.at_ms) && settings.at_least_once == 1) until_ms = NEVER;
        next.at_ms = later(place.at_ms, e->from_ms);
        enum handover how = strategy_of(&s->h->plan->queues[source], &settings, orphaned);
        if (how != AT_MOST_ONCE && stays_parked(s, 1u << source, place.at_ms)) return true;
        if (passes_exchange(s, (enum exchange_kind)settings.dead_letter_exchange, how, next, NEVER)) return true;
    }
    return false;
}

static bool dies_at(struct search *s, struct place place, uint64_t at_ms)
{
    place.at_ms = at_ms;
    return at_ms <= s->h->now_ms && is_dead_lettered(s, place, false, NEVER);
}

/* A TTL is fixed when the message enters the queue, which was at `entered_ms` or later. */
static bool expires(struct search *s, struct place place, uint64_t entered_ms)
{
    const struct message *m = s->message;
    if (place.has_ttl && dies_at(s, place, later(place.at_ms, model_due_ms(s->h, entered_ms, m->ttl_ms)))) return true;
    FOR_EVENTS(e, s->h, EVENT_POLICY, place.queue, entered_ms, NEVER) {
        int64_t ttl_ms = history_effective(s->h, e).ttl_ms;
        if (ttl_ms != NONE &&
            dies_at(s, place, later(place.at_ms, model_due_ms(s->h, later(entered_ms, e->from_ms), ttl_ms))))
            return true;
    }
    return false;
}

static bool exceeds_limit(struct search *s, struct place place)
{
    FOR_EVENTS(e, s->h, EVENT_POLICY, place.queue, place.at_ms, NEVER) {
        struct settings settings = history_effective(s->h, e);
        bool dropped = model_has_length_limit(&settings) && settings.overflow == DROP_HEAD;
        bool returned = settings.delivery_limit != NONE && most_returns(s->h, place) > settings.delivery_limit;
        if (returned && history_has_default_limit(s->h, e) && settings.dead_letter_exchange == NONE &&
            !s->h->plan->queues[place.queue].auto_delete && !may_precede_parking(s->h, place.at_ms)) {
            if (stays_parked(s, 1u << place.queue, place.at_ms)) return true;
            returned = false; /* Sending it on returns it to this queue. */
        }
        if ((dropped || returned) && dies_at(s, place, later(place.at_ms, e->from_ms))) return true;
    }
    return false;
}

static bool is_moved(struct search *s, struct place place)
{
    FOR_EVENTS(e, s->h, EVENT_MOVE, place.queue, place.at_ms, NEVER) {
        struct place next = place;
        next.queue = e->object;
        next.returns = 0;
        next.at_ms = later(place.at_ms, e->from_ms);
        if (event_selects(e, s->message) && leaves_queue(s, next)) return true;
    }
    return false;
}

/* --- streams and replay logs --- */

static bool was_read_at_end(const struct message *m, unsigned queue)
{
    for (const struct delivery *d = m->deliveries; d; d = d->next)
        if (d->queue == queue && d->outcome == READ_AT_END) return true;
    return false;
}

static void find_oldest_remaining(struct search *s)
{
    for (unsigned queue = 0; queue < PLAN_QUEUES_MAX; queue++) s->oldest_remaining_ms[queue] = NEVER;
    for (size_t i = 0; i < s->h->message_count; i++)
        for (const struct delivery *d = s->h->messages[i]->deliveries; d; d = d->next)
            if (d->outcome == READ && d->at_ms < s->oldest_remaining_ms[d->queue] &&
                was_read_at_end(d->message, d->queue) && !model_may_have_copies(s->h, d->message) && !d->has_died)
                s->oldest_remaining_ms[d->queue] = d->at_ms;
}

/* Retention removes the oldest messages first, so it cannot have removed this one while an older one remains. */
static bool older_message_remains(const struct search *s, struct place place)
{
    return s->oldest_remaining_ms[place.queue] < place.at_ms;
}

/* Whether the message may be missing, at `until_ms`, from the stream or replay log that it entered at `place`. */
static bool may_be_trimmed(const struct search *s, struct place place, uint64_t until_ms)
{
    bool is_stream = s->h->plan->queues[place.queue].is_stream;
    if (may_be_deleted(s, place.queue, place.at_ms)) return true;
    if (history_has(s->h, EVENT_DELETE_IF_EMPTY, place.queue, place.at_ms, until_ms) && !is_stream) return true;
    FOR_EVENTS(e, s->h, EVENT_POLICY, place.queue, place.at_ms, until_ms) {
        struct settings settings = history_effective(s->h, e);
        int64_t age_ms = is_stream ? settings.max_age_ms : settings.replay_age_ms;
        uint64_t in_force_ms = e->until_ms < until_ms ? e->until_ms : until_ms;
        if (!is_stream && age_ms == NONE) return true;
        bool too_old = age_ms != NONE && model_due_ms(s->h, place.at_ms, age_ms) <= in_force_ms;
        bool too_large = is_stream && settings.max_bytes != NONE;
        /* docs/use/retention.md: max-age removes messages "whether or not anyone has read them". That can happen in the
         * middle of the last read, so an older message in that read proves nothing. */
        if (too_old) return true;
        if (too_large && !older_message_remains(s, place)) return true;
    }
    return false;
}

static bool is_kept(const struct search *s, struct place place)
{
    return was_read_at_end(s->message, place.queue) || may_be_trimmed(s, place, s->h->now_ms);
}

/* --- the search --- */

static bool is_delivered(const struct search *s, struct place place)
{
    for (const struct delivery *d = s->message->deliveries; d && d->at_ms >= place.at_ms; d = d->next)
        if (d->queue == place.queue && d->outcome < READ && d->explained) return true;
    return false;
}

static bool was_tried(const struct search *s, struct place place)
{
    for (size_t i = 0; i < s->tried_count; i++) {
        const struct place *t = &s->tried[i];
        if (t->queue == place.queue && t->key == place.key && t->died_in == place.died_in &&
            t->has_ttl == place.has_ttl && t->returns >= place.returns && t->at_ms <= place.at_ms)
            return true;
    }
    return false;
}

static bool leaves_queue_entered_at(struct search *s, struct place place, uint64_t entered_ms)
{
    if (s->h->plan->queues[place.queue].is_stream) return is_kept(s, place);
    if (is_delivered(s, place) || may_be_deleted(s, place.queue, place.at_ms)) return true;
    FOR_EVENTS(e, s->h, EVENT_PURGE, place.queue, place.at_ms, NEVER)
        if (event_selects(e, s->message)) return true;
    if (was_tried(s, place)) return false;

    size_t tried_before = s->tried_count;
    s->tried = mem_grow(s->tried, &s->tried_capacity, s->tried_count + 1, sizeof *s->tried);
    s->tried[s->tried_count++] = place;
    bool leaves = is_moved(s, place) || expires(s, place, entered_ms) || exceeds_limit(s, place);
    /* Places that failed only because they led back to this one have to be searched again. */
    if (leaves) s->tried_count = tried_before;
    return leaves;
}

static bool leaves_queue(struct search *s, struct place place)
{
    return leaves_queue_entered_at(s, place, place.at_ms);
}

static bool copy_is_accounted_for(const struct search *original, const struct message *copy);

static bool explain_delivery(struct search *s, const struct delivery *d)
{
    const struct message *m = s->message;
    /* If the ack of a relay has survived a fork, so has the copy that was confirmed before it. */
    if (d->in_doubt && d->outcome == ACKED && d->relayed) return copy_is_accounted_for(s, d->relayed);
    /* A commit that has failed may have applied its ack, but only if it has stored the copy. */
    bool may_be_acked =
        d->outcome == ACKED && (d->committed_ms != NEVER || !d->relayed || copy_is_accounted_for(s, d->relayed));
    if (may_be_acked || d->outcome > READ) return true;
    struct place place = {.queue = d->queue,
                          .key = d->key,
                          .died_in = d->died_in,
                          .returns = d->returns + 1,
                          .has_ttl = m->ttl_ms != NONE && !d->has_died,
                          .at_ms = later(history_sent_after_ms(s->h, d->at_ms), d->subscription->from_ms)};
    s->tried_count = 0;
    if (d->outcome == READ) {
        place.at_ms = m->sent_ms;
        return !s->h->read_at_end[d->queue] || is_kept(s, place);
    }
    if (d->outcome != REJECTED) return leaves_queue_entered_at(s, place, m->sent_ms);
    if (is_dead_lettered(s, place, true, history_settled_ms(s->h, later(d->settled_ms, d->committed_ms)))) return true;
    return !model_settlement_is_certain(s->h, d) && leaves_queue_entered_at(s, place, m->sent_ms);
}

/* Returns a delivery after which the message is unaccounted for, or NULL. A delivery explains earlier ones only once it
 * is explained itself; clients may see deliveries in another order than the broker made them, hence the repetition. */
static const struct delivery *explain_deliveries(struct search *s)
{
    const struct delivery *unexplained = NULL;
    for (bool progress = true; progress;) {
        progress = false;
        unexplained = NULL;
        for (struct delivery *d = s->message->deliveries; d; d = d->next) {
            if (d->explained) continue;
            d->explained = explain_delivery(s, d);
            progress |= d->explained;
            if (!d->explained && !d->in_doubt && !unexplained) unexplained = d;
        }
    }
    return unexplained;
}

static struct place place_of_publish(const struct message *m)
{
    return (struct place){.queue = m->key, .key = m->key, .has_ttl = m->ttl_ms != NONE, .at_ms = m->sent_ms};
}

static bool copy_is_accounted_for(const struct search *original, const struct message *copy)
{
    struct search s = {.h = original->h, .message = copy, .vhost = original->h->plan->queues[copy->key].vhost};
    memcpy(s.oldest_remaining_ms, original->oldest_remaining_ms, sizeof s.oldest_remaining_ms);
    explain_deliveries(&s);
    s.tried_count = 0;
    bool is_accounted_for = passes_exchange(&s, copy->exchange, PUBLISHED, place_of_publish(copy), NEVER);
    mem_free(s.tried);
    return is_accounted_for;
}

static bool is_promised(const struct message *m)
{
    if (m->confirmed_ms == NEVER || m->returned) return false;
    if (m->half.intent == WILL_STAY_SILENT) return m->half.dead_letter_exchange != NONE || m->half.checks == DEFAULT_CHECKS;
    return m->half.intent == NOT_HALF || (m->half.intent == WILL_COMMIT && m->half.acked_ms != NEVER);
}

static bool explain_publish(struct search *s)
{
    const struct message *m = s->message;
    struct place place = place_of_publish(m);
    s->tried_count = 0;
    if (m->half.intent != NOT_HALF && any_group_may_be_lost(s, m->sent_ms)) return true;
    if (m->half.intent == WILL_STAY_SILENT && m->half.dead_letter_exchange == NONE)
        return may_precede_parking(s->h, m->sent_ms) || passes_exchange(s, m->exchange, RELEASED, place, NEVER);
    if (m->half.intent == WILL_STAY_SILENT && m->exchange == X_DEFAULT && stays_parked(s, 1u << m->key, m->sent_ms)) return true;
    if (m->half.intent == WILL_STAY_SILENT)
        return passes_exchange(s, (enum exchange_kind)m->half.dead_letter_exchange, RELEASED, place, NEVER);
    if (m->half.intent == WILL_COMMIT) place.at_ms = m->half.sent_ms;
    if (m->half.intent == WILL_COMMIT || m->delay_ms != NONE)
        return passes_exchange(s, m->exchange, RELEASED, place, NEVER);
    return passes_exchange(s, m->exchange, PUBLISHED, place, m->confirmed_ms);
}

/* Whether the confirm proves that the queue named by the routing key took the message. */
static bool certainly_entered(const struct search *s)
{
    const struct message *m = s->message;
    return m->exchange <= X_DIRECT && m->delay_ms == NONE && m->half.intent == NOT_HALF &&
           !may_be_duplicate(s, m->exchange, m->key, m->confirmed_ms) &&
           (m->mandatory || !may_lack_route(s, m->exchange, m->key, m->sent_ms, m->confirmed_ms));
}

static bool check_replays(struct search *s, struct finding *finding)
{
    const struct message *m = s->message;
    struct place place = place_of_publish(m);
    if (!s->h->plan->uses[USE_REPLAY] || !certainly_entered(s)) return true;
    if (s->h->read_at_end[m->key] && !is_kept(s, place))
        return model_report(finding, m, "message %u is missing from what %s keeps for replay", m->id,
                            plan_queue_name(m->key));
    FOR_EVENTS(e, s->h, EVENT_REPLAY, m->key, m->sent_ms, NEVER) {
        if (!e->completed || e->from_ms < history_settled_ms(s->h, m->confirmed_ms) || (e->odd_only && m->id % 2 == 0))
            continue;
        struct place copy = place;
        copy.queue = e->object;
        copy.at_ms = e->from_ms;
        s->tried_count = 0;
        if (!may_be_trimmed(s, place, e->until_ms) && !leaves_queue(s, copy))
            return model_report(finding, m, "the copy of message %u that was replayed into %s at %" PRIu64 " is lost",
                                m->id, plan_queue_name(e->object), e->from_ms);
    }
    return true;
}

static bool check_message(struct search *s, struct finding *finding)
{
    const struct message *m = s->message;
    const struct delivery *last = explain_deliveries(s);
    if (last && !history_has(s->h, EVENT_VHOST_DELETE, s->vhost, history_sent_after_ms(s->h, last->at_ms), NEVER))
        return model_report(finding, m, "message %u is lost after its delivery from %s at %" PRIu64, m->id,
                            plan_queue_name(last->queue), last->at_ms);
    if (!is_promised(m) || history_has(s->h, EVENT_VHOST_DELETE, s->vhost, m->sent_ms, NEVER)) return true;
    if (!explain_publish(s)) return model_report(finding, m, "confirmed message %u is lost", m->id);
    return check_replays(s, finding);
}

static bool was_received(const struct message *m)
{
    for (const struct delivery *d = m->deliveries; d; d = d->next)
        if (d->outcome == ACKED || d->outcome == READ_AT_END) return true;
    return false;
}

bool model_check_losses(struct history *h, struct tally *tally, struct finding *finding)
{
    struct search s = {.h = h};
    bool kept = true;
    find_oldest_remaining(&s);
    for (size_t i = 0; i < h->message_count && kept; i++) {
        s.message = h->messages[i];
        s.vhost = h->plan->queues[s.message->key].vhost;
        kept = check_message(&s, finding);
        if (!is_promised(s.message)) continue;
        tally->confirmed++;
        if (was_received(s.message)) tally->received++;
        else tally->excused++;
    }
    mem_free(s.tried);
    exception_if("most-messages-excused", tally->excused > tally->confirmed / 2);
    return kept;
}
