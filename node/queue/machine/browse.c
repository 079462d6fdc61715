#include "node/queue/machine/browse.h"

#include <stdlib.h>

#include "node/queue/machine/machine_internal.h"

/* A forwarded message that waits for a route has a serial number instead of its own. */
#define AWAITS_ROUTE (UINT64_C(1) << 63)

static void add(struct browsed_list *list, struct browsed_message message, const struct stored *content)
{
    if (list->count == list->capacity)
        list->items = mem_grow(list->items, &list->capacity, list->count + 1, sizeof message);
    message.content = stored_part(content);
    message.location = content->where;
    list->items[list->count++] = message;
}

/* --- queues --- */

static void list_page(struct queue_machine *m, struct level *l, uint64_t from, struct browsed_list *list)
{
    static const uint8_t states[] = {
        [SLOT_READY] = MESSAGE_READY, [SLOT_UNACKED] = MESSAGE_UNACKED, [SLOT_DELAYED] = MESSAGE_RETRY};
    const struct page *p = level_page(l, move_place_number(from));
    struct location locations[PAGE_SLOTS];
    list->next = (from / PAGE_SLOTS + 1) * PAGE_SLOTS;
    if (p->paged_out && !page_read_locations(p, m->store, locations)) {
        list->unreadable = list->next - from;
        return;
    }
    if (p->paged_out) page_read_ahead(p, m->store);
    for (uint64_t place = from; place < list->next; place++) {
        uint64_t number = move_place_number(place);
        struct browsed_message message = {.position = place, .redelivered = number < l->redelivered_below};
        const struct slot *slot = p->paged_out ? NULL : level_slot(l, number, m->store);
        if (p->paged_out) add(list, message, &(struct stored){.where = locations[number % PAGE_SLOTS]});
        if (!slot) continue;
        message.state = states[slot->state];
        message.redelivered |= slot->redelivered;
        message.delivery_count = slot->delivery_count;
        add(list, message, &slot->content);
    }
}

void queue_machine_browse(struct queue_machine *m, uint64_t queue, uint64_t from, struct browsed_list *list)
{
    const struct queue *q = queue_find(m, queue);
    list->next = UINT64_MAX;
    for (unsigned priority = q ? q->level_count : 0; priority-- > 0;) {
        struct level *l = q->levels[priority];
        if (!l || priority > move_place_priority(from)) continue;
        uint64_t number = priority == move_place_priority(from) ? move_place_number(from) : 0;
        if (number < l->first_page * PAGE_SLOTS) number = l->first_page * PAGE_SLOTS;
        for (; number < l->next; number = (number / PAGE_SLOTS + 1) * PAGE_SLOTS) {
            const struct page *p = level_page(l, number);
            if (!p || !p->live) continue;
            list_page(m, l, move_place(priority, number), list);
            return;
        }
    }
}

uint64_t queue_machine_browse_end(const struct queue_machine *m, uint64_t queue)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    if (q && q->settings.is_log) return q->log->next;
    return move_place(0, q && q->level_count && q->levels[0] ? q->levels[0]->next : 0);
}

static void find_held(struct machine_port *port, uint64_t queue, const struct map_u64 *wanted, message_details_cb *each)
{
    const struct unacked_item *item;
    for (uint64_t dseq = 0; (item = unacked_next(port, &dseq));) {
        void *value = item->queue == queue ? map_u64_get(wanted, move_place(item->level, item->number)) : NULL;
        if (!value) continue;
        const struct consumer *consumer = item->consumer ? consumer_find(port, item->consumer) : NULL;
        struct message_details details = {.is_held = true, .holder = port_client_decode(buf_slice(&port->client))};
        if (consumer) details.consumer_tag = consumer->tag;
        each(value, &details);
    }
}

void queue_machine_browse_details(const struct queue_machine *m, uint64_t queue, const struct map_u64 *wanted,
                                  message_details_cb *each)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    if (!q) return;
    LIST_FOR(&m->ports.order, link) find_held(LIST_ITEM(link, struct machine_port, base.link), queue, wanted, each);
    for (size_t i = 0; i < q->delayed_count; i++) {
        const struct delayed *d = &q->delayed[i];
        void *value = map_u64_get(wanted, move_place(d->level, d->number));
        if (value) each(value, &(struct message_details){.due_wall_ms = machine_clock_wall_ms(&m->clock, d->at_ms)});
    }
}

/* --- messages outside queues --- */

struct selection {
    const struct held_messages *wanted;
    uint64_t from;
    size_t count_max;
    struct browsed_list *list; /* Its `next` is the lowest position that has been left out. */
};

static int by_position(const void *a, const void *b)
{
    const struct browsed_message *left = a, *right = b;
    return left->position < right->position ? -1 : left->position > right->position;
}

static void keep_lowest(const struct selection *s)
{
    struct browsed_list *list = s->list;
    if (list->count) qsort(list->items, list->count, sizeof *list->items, by_position);
    if (list->count <= s->count_max) return;
    list->next = list->items[s->count_max].position;
    list->count = s->count_max;
}

static bool is_in_range(const struct selection *s, uint64_t position)
{
    return position >= s->from && position < s->list->next;
}

static void choose(const struct selection *s, struct browsed_message message, const struct dead_letter_record *d)
{
    message.state = s->wanted->state;
    message.reason = d->reason;
    message.source = d->queue;
    if (message.state < MESSAGE_DELAYED) message.name = d->exchange;
    add(s->list, message, &d->content);
    if (s->list->count > 2 * s->count_max) keep_lowest(s);
}

static void choose_forwarded(const struct selection *s, const struct dead_letter_record *d, uint64_t position)
{
    if (d->queue == s->wanted->queue && is_in_range(s, position)) choose(s, (struct browsed_message){position}, d);
}

static void list_forwarded(const struct queue_machine *m, const struct selection *s)
{
    const struct list *lists[] = {&m->outbox.routed, &m->dead};
    for (size_t i = 0; i < 2; i++) {
        LIST_FOR(lists[i], link) {
            const struct dead_letter_record *d = LIST_ITEM(link, struct dead_letter_record, link);
            choose_forwarded(s, d, d->number);
        }
    }
    for (size_t i = 0; i < m->postponed_count; i++)
        choose_forwarded(s, m->postponed[i], m->postponed[i]->serial | AWAITS_ROUTE);
}

static bool lacks_source(const struct queue_machine *m, const struct dead_letter_record *d)
{
    return record_is_message(d) && !map_u64_get(&m->queues, d->queue);
}

static void list_arriving(const struct queue_machine *m, const struct selection *s)
{
    const struct lane *lane = map_u64_get(&m->outbox.lanes, s->wanted->queue);
    for (uint64_t at = lane ? lane->head : 0; lane && at < lane->end; at++) {
        const struct dead_letter_record *d = lane_record(lane, at);
        if (is_in_range(s, d->number) && lacks_source(m, d)) choose(s, (struct browsed_message){d->number}, d);
    }
}

static bool is_of_exchange(const struct selection *s, const struct dead_letter_record *d, struct slice vhost,
                           struct slice exchange)
{
    return d->owner >= s->wanted->vhost_id && slice_equal(vhost, s->wanted->vhost) &&
           slice_equal(exchange, s->wanted->exchange);
}

static void list_delayed(const struct queue_machine *m, const struct selection *s)
{
    for (size_t i = 0; i < m->postponed_count; i++) {
        const struct dead_letter_record *d = m->postponed[i];
        if (is_in_range(s, d->serial) && d->reason == DEAD_DUE && is_of_exchange(s, d, d->vhost, d->exchange))
            choose(s, (struct browsed_message){d->serial, .wall_ms = machine_clock_wall_ms(&m->clock, d->due_ms)}, d);
    }
}

static void list_halves(const struct queue_machine *m, const struct selection *s)
{
    for (size_t i = 0; i < m->halves.count; i++) {
        const struct half *h = m->halves.heap[i];
        struct slice user, vhost, id;
        if (!is_in_range(s, h->serial)) continue;
        half_key_read(h->names.key, &user, &vhost, &id);
        if (!h->names.exchange.size && !slice_equal(h->names.routing_key, s->wanted->routing_key)) continue;
        if (is_of_exchange(s, h->letter, vhost, h->names.exchange))
            choose(s, (struct browsed_message){h->serial, .name = user}, h->letter);
    }
}

void queue_machine_browse_held(const struct queue_machine *m, const struct held_messages *wanted, uint64_t from,
                               size_t count_max, struct browsed_list *list)
{
    struct selection s = {wanted, from, count_max, list};
    CHECK(count_max > 0);
    list->next = UINT64_MAX;
    if (wanted->state == MESSAGE_FORWARDING) list_forwarded(m, &s);
    else if (wanted->state == MESSAGE_ARRIVING) list_arriving(m, &s);
    else if (wanted->state == MESSAGE_DELAYED) list_delayed(m, &s);
    else list_halves(m, &s);
    keep_lowest(&s);
}

void queue_machine_browse_targets(const struct queue_machine *m,
                                  void (*each)(void *arg, uint64_t queue, uint64_t messages), void *arg)
{
    LIST_FOR(&m->outbox.lane_order, link) {
        const struct lane *lane = LIST_ITEM(link, struct lane, link);
        uint64_t count = 0;
        for (uint64_t at = lane->head; at < lane->end; at++) count += lacks_source(m, lane_record(lane, at));
        if (count && !(lane->target & FORWARD_TO_EXCHANGES)) each(arg, lane->target, count);
    }
}

/* A moved or replayed message does not name its vhost, so it counts for each one. */
static bool is_unrouted_in(const struct queue_machine *m, const struct dead_letter_record *d, struct slice vhost)
{
    if (!lacks_source(m, d)) return false;
    const struct former_route *route = map_u64_get(&m->former_routes, d->queue);
    struct slice own = route ? route->settings.origin.vhost : d->vhost;
    return !own.size || slice_equal(own, vhost);
}

uint64_t queue_machine_browse_unrouted(const struct queue_machine *m, struct slice vhost)
{
    uint64_t count = 0;
    LIST_FOR(&m->dead, link) count += is_unrouted_in(m, LIST_ITEM(link, struct dead_letter_record, link), vhost);
    for (size_t i = 0; i < m->postponed_count; i++)
        count += m->postponed[i]->reason != DEAD_DUE && is_unrouted_in(m, m->postponed[i], vhost);
    LIST_FOR(&m->outbox.lane_order, link) {
        const struct lane *lane = LIST_ITEM(link, struct lane, link);
        for (uint64_t at = lane->head; lane->target & FORWARD_TO_EXCHANGES && at < lane->end; at++)
            count += is_unrouted_in(m, lane_record(lane, at), vhost);
    }
    return count;
}
