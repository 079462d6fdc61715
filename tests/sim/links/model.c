#include "tests/sim/links/model.h"

#include <inttypes.h>
#include <stdarg.h>

#include "base/mem.h"
#include "tests/sim/exceptions.h"

enum { AFTERMATH_MS = 3000 /* a link notices within this time that it has moved, or that its connection has ended */ };

#define FOR_EDGES(r, m, place)                                                                                         \
    for (const struct edge *(r) = (m)->scenario->edges; (r) < (m)->scenario->edges + (m)->scenario->edge_count; (r)++) \
        if ((r)->from == (place))

void model_close(struct model *m)
{
    for (size_t i = 0; i < m->message_count; i++) {
        for (struct receipt *r = m->messages[i]->receipts, *next; r; r = next) {
            next = r->next;
            mem_free(r);
        }
        mem_free(m->messages[i]);
    }
    mem_free(m->messages);
    mem_free(m->disturbances.ms);
    for (unsigned site = 0; site < SITES_MAX; site++) mem_free(m->disconnects[site].ms);
}

/* --- the record --- */

struct tracked *model_publish(struct model *m, unsigned source, size_t size, uint64_t now_ms)
{
    struct tracked *message = mem_zalloc(sizeof *message);
    m->messages = mem_grow(m->messages, &m->message_capacity, m->message_count + 1, sizeof(struct tracked *));
    m->messages[m->message_count++] = message;
    *message = (struct tracked){.id = (uint32_t)m->message_count, .source = source, .size = size, .sent_ms = now_ms};
    return message;
}

static const struct receipt *first_receipt(const struct tracked *message, unsigned place)
{
    const struct receipt *r = message->receipts;
    while (r && r->place != place) r = r->next;
    return r;
}

void model_receive(struct model *m, struct tracked *message, unsigned place, bool redelivered, uint64_t now_ms)
{
    struct receipt **last = &message->receipts;
    m->arrival_count += message->is_owed && !first_receipt(message, place);
    while (*last) last = &(*last)->next;
    *last = mem_zalloc(sizeof **last);
    **last = (struct receipt){NULL, place, now_ms, ++m->receipt_count, redelivered};
}

void model_note(struct times *times, uint64_t now_ms)
{
    times->ms = mem_grow(times->ms, &times->capacity, times->count + 1, sizeof *times->ms);
    times->ms[times->count++] = now_ms;
}

size_t model_count_between(const struct times *times, uint64_t from_ms, uint64_t until_ms)
{
    size_t count = 0;
    for (size_t i = 0; i < times->count; i++) count += times->ms[i] >= from_ms && times->ms[i] <= until_ms;
    return count;
}

static bool was_calm(const struct model *m, uint64_t from_ms, uint64_t until_ms)
{
    return !model_count_between(&m->disturbances, from_ms > AFTERMATH_MS ? from_ms - AFTERMATH_MS : 0,
                          until_ms + AFTERMATH_MS);
}

/* --- where a message goes --- */

/* A message on its way. It crosses one federation link at most, because max-hops is 1. */
struct position {
    unsigned place;
    int key;
    bool was_federated;
};

static struct position start_of(const struct model *m, unsigned source)
{
    return (struct position){m->scenario->sources[source].place, (int)m->scenario->sources[source].key, false};
}

static bool takes(struct position at, const struct edge *r)
{
    return (r->key == NONE || r->key == at.key) && !(r->kind == EDGE_FEDERATION && at.was_federated);
}

static struct position after(struct position at, const struct edge *r)
{
    return (struct position){r->to, r->new_key == NONE ? at.key : r->new_key,
                             at.was_federated || r->kind == EDGE_FEDERATION};
}

/* What lies on the ways from a position to one place, or to all places. */
struct way {
    bool exists;
    bool leaves_exchange; /* by a link */
    bool forks;           /* an exchange passes the message to several queues */
    bool has_keys;        /* the first link adds deduplication keys, which later links keep */

    bool is_weak;   /* a link has no confirms or an AMQP 1.0 destination */
    bool reorders;  /* an AMQP 1.0 destination can accept a message after it has refused an earlier one */
    bool may_park;  /* a shovel had no route for a while */
    bool is_shared; /* a queue has both a link and a consumer, or is federated in both directions */
};

static bool may_refuse(const struct model *m, unsigned place)
{
    bool refuses = m->scenario->places[place].max_length;
    FOR_EDGES(r, m, place) refuses |= r->kind == EDGE_BINDING && m->scenario->places[r->to].max_length;
    return refuses;
}

static struct way find_way(const struct model *m, struct position at, int goal)
{
    const struct place *p = &m->scenario->places[at.place];
    struct way way = {.exists = goal == NONE || goal == (int)at.place};
    unsigned exits = p->consumption == CONSUME_ALWAYS;
    FOR_EDGES(r, m, at.place)
    {
        exits += takes(at, r) || !place_is_exchange(p);
        struct way rest = takes(at, r) ? find_way(m, after(at, r), goal) : (struct way){0};
        if (!rest.exists) continue;
        way.exists = true;
        way.leaves_exchange |= rest.leaves_exchange || (place_is_exchange(p) && r->kind != EDGE_BINDING);
        way.has_keys |= r->kind == EDGE_BINDING ? rest.has_keys : r->adds_keys;
        way.is_weak |= rest.is_weak || r->ack_mode != ACK_ON_CONFIRM;
        way.reorders |= rest.reorders || (r->to_amqp10 && may_refuse(m, r->to));
        way.is_weak |= exception_if("amqp10-destination", r->to_amqp10);
        way.forks |= rest.forks;
        way.may_park |= rest.may_park || m->was_misrouted[r - m->scenario->edges];
        way.is_shared |= rest.is_shared || m->had_two_links[r - m->scenario->edges];
    }
    if (exits > 1 && place_is_exchange(p)) way.forks = true;
    else if (exits > 1) way.is_shared = true;
    return way;
}

bool model_allows_address(const struct model *m, const struct tracked *message, unsigned place, struct slice exchange,
                          struct slice key)
{
    struct position start = start_of(m, message->source);
    const struct place *from = &m->scenario->places[start.place];
    FOR_EDGES(r, m, start.place)
    {
        if (r->to != place || !r->preserves || r->site != m->scenario->places[place].site) continue;
        return slice_is(exchange, place_is_exchange(from) ? from->name : "") &&
               slice_is(key, place_is_exchange(from) ? key_name(start.key) : from->name);
    }
    return true;
}

bool model_needs_probe(const struct model *m, unsigned source)
{
    return find_way(m, start_of(m, source), NONE).leaves_exchange;
}

/* A lost connection of a consumer counts towards the delivery limit, but that of a link does not
 * (docs/operate/links.md, "A full destination"). */
static bool may_exceed_limit(const struct model *m, const struct tracked *message, const struct place *queue)
{
    /* Messages that a lost consumer returns to a full drop-head queue exceed its length limit. */
    if (queue->drops_head && model_count_between(&m->disconnects[queue->site], message->sent_ms, UINT64_MAX)) return true;
    bool counts = queue->consumption == CONSUME_ALWAYS;
    return counts && queue->delivery_limit &&
           model_count_between(&m->disconnects[queue->site], message->sent_ms, UINT64_MAX) > queue->delivery_limit;
}

/* docs/operate/links.md promises safety only for on-confirm. */
static bool may_lose(const struct edge *r)
{
    return r->ack_mode != ACK_ON_CONFIRM;
}

enum { EXCUSE_NOTHING = 0, EXCUSE_SETTINGS = 1, EXCUSE_DELETIONS = 2, EXCUSE_ALL = EXCUSE_SETTINGS | EXCUSE_DELETIONS };

/* A queue gives a message to one of its exits. An exchange or a stream gives it to all of them. */
static bool arrives(const struct model *m, const struct tracked *message, struct position at, unsigned excuses)
{
    if (excuses & EXCUSE_DELETIONS && message->was_source_deleted) return true;
    const struct place *p = &m->scenario->places[at.place];
    bool any = first_receipt(message, at.place) != NULL, all = any || p->consumption == CONSUME_NEVER;
    FOR_EDGES(r, m, at.place)
    {
        if (!takes(at, r)) continue;
        bool is_excused = (excuses & EXCUSE_SETTINGS && may_lose(r)) ||
                          (excuses & EXCUSE_DELETIONS && message->was_link_deleted[r - m->scenario->edges]);
        bool passed = is_excused || arrives(m, message, after(at, r), excuses);
        any |= passed;
        all &= passed;
    }
    return p->kind != PLACE_QUEUE ? all : any || (excuses & EXCUSE_SETTINGS && may_exceed_limit(m, message, p));
}

bool model_has_arrived(const struct model *m, const struct tracked *message)
{
    return arrives(m, message, start_of(m, message->source), EXCUSE_NOTHING);
}

const struct tracked *model_first_missing(const struct model *m)
{
    for (size_t i = 0; i < m->message_count; i++) {
        const struct tracked *message = m->messages[i];
        if (message->is_owed && message->confirmed_ms && !arrives(m, message, start_of(m, message->source), EXCUSE_ALL))
            return message;
    }
    return NULL;
}

void model_forgive_unconfirmed(struct model *m, unsigned source)
{
    for (size_t i = 0; i < m->message_count; i++)
        if (m->messages[i]->source == source && !m->messages[i]->confirmed_ms) m->messages[i]->is_owed = false;
}

void model_note_deletion(struct model *m, unsigned place, int edge)
{
    for (size_t i = 0; i < m->message_count; i++) {
        struct tracked *message = m->messages[i];
        if (start_of(m, message->source).place != place) continue;
        if (edge == NONE) message->was_source_deleted = true;
        else message->was_link_deleted[edge] = true;
    }
}

/* --- the judgement --- */

__attribute__((format(printf, 3, 4))) static bool report(struct model *m, const struct tracked *subject,
                                                         const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(m->finding, sizeof m->finding, format, arguments);
    va_end(arguments);
    m->subject = subject;
    return false;
}

/* Copies are allowed after a failure, unless the destination deduplicates. A weak link also repeats a message that one of
 * several queues has refused. Streams are left out, because their consumers start again from the first message. */
static bool check_receipts(struct model *m, const struct tracked *message, struct model_tally *tally)
{
    for (const struct receipt *r = message->receipts; r; r = r->next) {
        const struct place *p = &m->scenario->places[r->place];
        struct way way = find_way(m, start_of(m, message->source), (int)r->place);
        if (!way.exists)
            return report(m, message, "message %u reached %c/%s, where no binding or link leads", message->id,
                          site_letter(p->site), p->name);
        if (r == first_receipt(message, r->place) || r->redelivered || p->kind == PLACE_STREAM) continue;
        tally->duplicates++;
        if (p->deduplicates && way.has_keys)
            return report(m, message, "message %u reached %c/%s twice in spite of dest-add-deduplication", message->id,
                          site_letter(p->site), p->name);
        if (!(way.forks && way.is_weak) && was_calm(m, message->sent_ms, r->at_ms))
            return report(m, message, "message %u reached %c/%s twice, although nothing had failed", message->id,
                          site_letter(p->site), p->name);
    }
    return true;
}

/* A publisher's confirmed messages arrive in order, whatever fails (docs/operate/links.md, "A full destination"). A weak way
 * keeps the order only while nothing fails, and so does a consumer that has lost its own connection. */
static bool check_order(struct model *m, unsigned source, unsigned place)
{
    const struct place *p = &m->scenario->places[place];
    struct way way = find_way(m, start_of(m, source), (int)place);
    const struct tracked *before = NULL;
    if (!way.exists || way.is_shared || way.may_park || exception_if("amqp10-destination", way.reorders)) return true;
    for (size_t i = 0; i < m->message_count; i++) {
        const struct tracked *message = m->messages[i];
        const struct receipt *r = message->source == source ? first_receipt(message, place) : NULL;
        bool is_set_aside = m->scenario->has_undeliverable && message->size == m->scenario->large_bytes;
        if (!r || !message->confirmed_ms || !message->is_owed || is_set_aside) continue;
        const struct receipt *earlier = before ? first_receipt(before, place) : NULL;
        bool is_strict = !way.is_weak && !m->reconnected_ms[place];
        if (earlier && earlier->number > r->number && (is_strict || was_calm(m, before->sent_ms, earlier->at_ms))) {
            m->other = before;
            return report(m, message, "message %u overtook message %u on the way to %c/%s", message->id, before->id,
                          site_letter(p->site), p->name);
        }
        before = message;
    }
    return true;
}

/* A shovel never takes more messages than its src-delete-after, and without faults exactly that many. */
static bool check_count(struct model *m, const struct edge *shovel)
{
    unsigned moved = 0;
    for (size_t i = 0; i < m->message_count; i++) {
        const struct tracked *message = m->messages[i];
        if (m->scenario->sources[message->source].place != shovel->from) continue;
        moved += message->confirmed_ms && !first_receipt(message, shovel->from);
    }
    if (moved == shovel->delete_after || (m->had_faults && moved < shovel->delete_after)) return true;
    return report(m, NULL, "a shovel with src-delete-after %u took %u messages", shovel->delete_after, moved);
}

/* Requires that no message is missing without an excuse. */
static void count_confirmed(const struct model *m, const struct tracked *message, struct model_tally *tally)
{
    tally->confirmed++;
    if (model_has_arrived(m, message)) return;
    tally->excused++;
    if (exception_if("route-unproven", !message->is_owed)) return;
    bool needs_deletion = !arrives(m, message, start_of(m, message->source), EXCUSE_SETTINGS);
    exception_if("backlog-deleted", needs_deletion);
    exception_if("link-may-lose", !needs_deletion);
}

bool model_judge(struct model *m, struct model_tally *tally)
{
    const struct scenario *s = m->scenario;
    const struct tracked *missing = model_first_missing(m);
    if (missing) return report(m, missing, "confirmed message %u is lost", missing->id);
    for (size_t i = 0; i < m->message_count; i++) {
        const struct tracked *message = m->messages[i];
        if (!check_receipts(m, message, tally)) return false;
        if (message->confirmed_ms) count_confirmed(m, message, tally);
    }
    for (unsigned source = 0; source < s->source_count; source++)
        for (unsigned place = 0; place < s->place_count; place++)
            if (!check_order(m, source, place)) return false;
    for (unsigned edge = 0; edge < s->edge_count; edge++)
        if (s->edges[edge].delete_after && !check_count(m, &s->edges[edge])) return false;
    return true;
}

void model_print_message(const struct model *m, const struct tracked *message, FILE *out)
{
    fprintf(out, "  message %u of publisher %u: %zu bytes, sent at %" PRIu64 ", confirmed at %" PRIu64 "\n",
            message->id, message->source, message->size, message->sent_ms, message->confirmed_ms);
    for (const struct receipt *r = message->receipts; r; r = r->next) {
        const struct place *p = &m->scenario->places[r->place];
        fprintf(out, "    received from %c/%s at %" PRIu64 "%s\n", site_letter(p->site), p->name, r->at_ms,
                r->redelivered ? ", redelivered" : "");
    }
}
