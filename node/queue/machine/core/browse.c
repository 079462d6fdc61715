/* Lists the messages that are in no queue (browse.h). */
#include <stdlib.h>

#include "node/queue/machine/core/private.h"
#include "node/queue/machine/forwarding/forwarding.h"

/* A forwarded message that waits for a route has a serial number instead of its own. */
#define AWAITS_ROUTE (UINT64_C(1) << 63)

void browsed_list_add(struct browsed_list *list, struct browsed_message message, const struct stored *content)
{
    CHECK(message.state < MESSAGE_STATES);
    if (list->count == list->capacity)
        list->items = mem_grow(list->items, &list->capacity, list->count + 1, sizeof message);
    message.content = stored_part(content);
    message.location = content->where;
    list->items[list->count++] = message;
}

struct selection {
    const struct queue_machine *machine;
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

static bool is_wanted(const struct selection *s, const struct visited_message *message)
{
    const struct held_messages *wanted = s->wanted;
    const struct pending_message *d = message->pending;
    if (wanted->state == MESSAGE_FORWARDING) return d && d->source == wanted->queue;
    if (wanted->state == MESSAGE_ARRIVING)
        return d && !pending_kind_has(d->kind, PENDING_IS_INTERNAL) && !map_u64_get(&s->machine->queues, d->source) &&
               pending_is_in_lane(s->machine, d, wanted->queue);
    if (message->owner < wanted->vhost_id || !slice_equal(message->vhost, wanted->vhost) ||
        !slice_equal(message->exchange, wanted->exchange))
        return false;
    if (wanted->state == MESSAGE_DELAYED) return d && message->name.kind == CONTENT_POSTPONED && d->kind == DEAD_DUE;
    return message->name.kind == CONTENT_HALF &&
           (message->exchange.size || slice_equal(message->routing_key, wanted->routing_key));
}

static void select_message(void *arg, const struct visited_message *message)
{
    const struct selection *s = arg;
    const struct pending_message *d = message->pending;
    struct browsed_message item = {message->name.number, s->wanted->state, .name = message->user};
    if (message->name.kind == CONTENT_POSTPONED && item.state != MESSAGE_DELAYED) item.position |= AWAITS_ROUTE;
    if (item.position < s->from || item.position >= s->list->next || !is_wanted(s, message)) return;
    if (d) {
        item.reason = d->kind;
        item.source = d->source;
        if (item.state == MESSAGE_DELAYED) item.wall_ms = machine_clock_wall_ms(&s->machine->clock, d->due_ms);
        else item.name = d->destination;
    }
    browsed_list_add(s->list, item, &message->content);
    if (s->list->count > 2 * s->count_max) keep_lowest(s);
}

void queue_machine_browse_held(const struct queue_machine *m, const struct held_messages *wanted, uint64_t from,
                               size_t count_max, struct browsed_list *list)
{
    CHECK(wanted->state > MESSAGE_STREAM);
    struct selection s = {m, wanted, from, count_max, list};
    CHECK(count_max > 0);
    list->next = UINT64_MAX;
    parts_visit_messages(m, select_message, &s);
    keep_lowest(&s);
    CHECK(list->count <= count_max);
}
