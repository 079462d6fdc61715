/* Decides where unrouted messages go, oldest first, and proposes the decisions. Nothing is sent before its decision is
 * committed, so every later leader sends the same messages to the same targets. */
#include <stdlib.h>

#include "node/queue/leader/discard.h"
#include "node/queue/leader/forward_message.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/leader/parking.h"
#include "node/queue/leader/will_backends.h"
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/pending_kind.h"
#include "node/queue/port/disk_credit.h"
#include "router/route_limit.h"

enum { DECLARATION_RETRY_MS = 100 };
enum { COSTLY_RETRY_FACTOR = 30 }; /* Each attempt for a message beyond the work limit takes all of that work again. */

/* --- destinations --- */

/* A queue's details are the window of the deduplicating exchange that it is behind, if any, and then the
 * enum forward_detail, if there is one. A window is longer than one byte. */
static void put_queue(struct buf *destinations, const struct route *route, const struct route_target *target,
                      uint8_t detail)
{
    struct buf details = {0};
    if (target->windowed) {
        buf_put_counted(&details, route->window.exchange);
        buf_put_varint(&details, route->window.size);
        buf_put_varint(&details, route->window.ttl_ms);
    }
    if (detail) buf_put_u8(&details, detail);
    forward_destination_put(destinations,
                            &(struct forward_destination){target->queue, target->group, buf_slice(&details)});
    buf_close(&details);
}

/* The details list the exchanges that store the message in this group. */
static void put_exchanges(struct buf *destinations, const struct route *route, uint32_t group)
{
    struct buf details = {0};
    for (size_t i = 0; i < route->store_count; i++) {
        const struct route_store *store = &route->stores[i];
        if (store->group != group) continue;
        enqueue_store_put(&details, &(struct enqueue_store){store->kind, store->length, store->exchange, store->owner});
    }
    if (details.size)
        forward_destination_put(
            destinations, &(struct forward_destination){FORWARD_TO_EXCHANGES | group, group, buf_slice(&details)});
    buf_close(&details);
}

static int by_queue(const void *a, const void *b)
{
    const struct route_target *x = a, *y = b;
    return x->queue < y->queue ? -1 : x->queue > y->queue;
}

/* A dead letter's strategy is recorded with its targets. Otherwise, a policy that names other targets and `at-most-once`
 * would make the former targets discard the dead letters that are waiting for them. */
static void put_destinations(struct buf *destinations, const struct host *h, const struct forward_message *m,
                             struct route *route)
{
    bool waits = pending_kind_of(m->record->code)->if_full == IF_FULL_BY_STRATEGY && m->death.at_least_once;
    uint8_t detail = !m->detail && waits ? FORWARD_DETAIL_WAITS : m->detail;
    if (route->count > 1) qsort(route->targets, route->count, sizeof *route->targets, by_queue);
    for (size_t i = 0; i < route->count; i++) put_queue(destinations, route, &route->targets[i], detail);
    for (uint32_t group = 1; route->store_count && group < h->broker->params.group_count; group++)
        put_exchanges(destinations, route, group);
}

uint8_t forward_route_of_lane(const struct host *h, uint64_t target, uint32_t group, struct slice details,
                              struct route *route)
{
    struct reader r = reader_of(details);
    struct enqueue_store store;
    if (target & FORWARD_TO_EXCHANGES) {
        while (enqueue_store_next(&r, &store)) {
            route->stores =
                mem_grow(route->stores, &route->store_capacity, route->store_count + 1, sizeof *route->stores);
            route->stores[route->store_count++] = (struct route_store){.group = group,
                                                                       .kind = store.kind,
                                                                       .length = (uint32_t)store.value,
                                                                       .exchange = store.exchange,
                                                                       .owner = store.owner};
        }
        return FORWARD_DETAIL_NONE;
    }
    const struct queue_record *queue = topology_queue_by_id(h->broker->params.topology, target);
    CHECK(queue);
    route_add_queue(route, queue);
    if (details.size > 1) {
        route->targets[0].windowed = true;
        route->window.exchange = reader_counted(&r);
        route->window.size = reader_varint(&r);
        route->window.ttl_ms = reader_varint(&r);
    }
    return reader_left(&r) ? reader_u8(&r) & ~FORWARD_DETAIL_REFUSED : FORWARD_DETAIL_NONE;
}

/* --- decisions --- */

/* The binding that a message needs may have been made a moment before the message appeared, through another node. */
static bool topology_is_confirmed(struct host *h, uint64_t number, uint64_t newest)
{
    struct forward_routing *r = &h->forwarding.routing;
    if (number > r->ticket_covers) {
        r->ticket = broker_topology_ticket(h->broker);
        r->ticket_covers = newest;
    }
    r->awaits_ticket = !broker_topology_confirmed(h->broker, r->ticket);
    return !r->awaits_ticket;
}

/* If commits stall, a half message can be stored after its vhost is deleted and the leader has looked for it. Nobody
 * can receive its status checks, so it would never be abandoned. */
static void look_for_late_half_messages(struct host *h)
{
    h->registry_seen = 0;
    leaders_look_for_deleted(h->broker);
}

/* Returns false if the decision has to wait. `newest` is the last message that this turn looks at. Adds the
 * work of selectors to `*steps`. */
static bool decide(struct host *h, const struct effect *record, struct slice content, uint64_t newest, int64_t *steps)
{
    struct forward_message message;
    struct route route = {0};
    struct buf destinations = {0};
    enum removal_reason reason = REMOVED_UNROUTABLE;
    struct command_route c = {.topology_index = topology_index(h->broker->params.topology), .number = record->number};
    forward_message_open(&message, h, record, content);
    enum forward_way way = forward_message_route(&message, h, &route, &reason);
    /* Nobody can answer a status check now, and their copies would keep the alarm on. An undelivered check is repeated. */
    if (record->code == PENDING_STATUS_CHECK && disk_credit_has_alarm(h->broker)) way = FORWARD_WAY_NONE;
    bool needs_proof = way == FORWARD_WAY_NONE || (message.lacks_route && way != FORWARD_WAY_LATER);
    bool decided = needs_proof ? topology_is_confirmed(h, record->number, newest) : way != FORWARD_WAY_UNFINISHED;
    bool is_declared = decided && way == FORWARD_WAY_UNDECLARED && parking_declare(&message, h);
    if (way == FORWARD_WAY_UNDECLARED) way = FORWARD_WAY_LATER;
    if (way == FORWARD_WAY_FOUND) put_destinations(&destinations, h, &message, &route);
    c.verdict = way == FORWARD_WAY_FOUND ? VERDICT_SEND : way == FORWARD_WAY_LATER ? VERDICT_RETRY : VERDICT_DISCARD;
    c.value = way == FORWARD_WAY_LATER ? forward_retry_ms(h) : way == FORWARD_WAY_NONE ? reason : 0;
    if (way == FORWARD_WAY_LATER && message.routing_steps > ROUTE_SELECTOR_STEPS_MAX) c.value *= COSTLY_RETRY_FACTOR;
    if (is_declared) c.value = DECLARATION_RETRY_MS;
    *steps += message.routing_steps;
    c.destinations = buf_slice(&destinations);
    if (decided) command_route_encode(host_system_writer(h), &c);
    if (record->code == PENDING_STATUS_CHECK && reason == REMOVED_EXCHANGE_DELETED) look_for_late_half_messages(h);
    buf_close(&destinations);
    route_close(&route);
    forward_message_close(&message);
    return decided;
}

static void discard_will(struct host *h, uint64_t number)
{
    struct command_route c = {.topology_index = topology_index(h->broker->params.topology),
                              .number = number,
                              .verdict = VERDICT_DISCARD,
                              .value = REMOVED_SUPERSEDED};
    command_route_encode(host_system_writer(h), &c);
}

static bool may_route(struct host *h)
{
    struct forward_routing *r = &h->forwarding.routing;
    uint64_t first = queue_machine_first_unrouted(h->queues);
    r->wanted = first != UINT64_MAX;
    if (r->costly && r->costly < first && first > queue_machine_legacy_number(h->queues)) {
        route_progress_close(&r->progress);
        r->costly = 0;
    }
    if (!r->wanted || first <= queue_machine_legacy_number(h->queues) || first <= r->proposed) return false;
    if (will_backends_poll(h) || content_reader_is_busy(&r->reader) || !settings_are_current(h)) return false;
    if (r->awaits_ticket && !broker_topology_confirmed(h->broker, r->ticket)) return false;
    if (broker_topology_is_fresh(h->broker)) return true;
    broker_topology_refresh(h->broker);
    return false;
}

void forward_route_turn(struct host *h)
{
    struct forward_routing *r = &h->forwarding.routing;
    struct effects *records = &h->answers;
    struct slice content;
    if (!r->wanted || !may_route(h)) return;
    effects_clear(records);
    queue_machine_dead_letters(h->queues, 0, r->costly ? 1 : forward_window(h), records);
    CHECK(records->count > 0);
    size_t count = 0;
    int64_t steps = 0;
    while (count < records->count && content_reader_request(&r->reader, h, &records->items[count])) count++;
    for (size_t i = 0; i < count && !content_reader_is_busy(&r->reader); i++) {
        const struct effect *record = &records->items[i];
        enum auth_word permission = will_backends_check(h, record, count - i);
        bool is_decided = true;
        if (permission == AUTH_UNKNOWN) break;
        if (permission == AUTH_NO) discard_will(h, record->number);
        else if (content_reader_get(&r->reader, record, &content))
            is_decided = decide(h, record, content, records->items[records->count - 1].number, &steps);
        else is_decided = host_set_aside_forwarded(h, record, &r->unreadable);
        if (!is_decided) break;
        r->proposed = record->number;
        r->proposed_ms = h->broker->now_ms;
        if (h->system.bytes.size >= FORWARD_BYTES_MAX || steps >= ROUTE_SELECTOR_STEPS_MAX) break;
    }
    if (!content_reader_is_busy(&r->reader)) content_reader_close(&r->reader);
    effects_clear(records);
}
