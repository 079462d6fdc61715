/* Finds the clients that hold a queue's unacknowledged messages (holders.h). */
#include "node/queue/machine/holders.h"

#include <stdlib.h>

#include "base/mem.h"
#include "node/queue/machine/queues/private.h"

/* Appends the holder of `item`, which is its oldest delivery. */
static void add_holder(struct holder_list *list, struct machine_port *port, const struct unacked_item *item)
{
    const struct consumer *consumer = item->consumer ? consumer_find(port, item->consumer) : NULL;
    list->items = mem_grow(list->items, &list->capacity, list->count + 1, sizeof *list->items);
    struct holder *holder = &list->items[list->count++];
    *holder = (struct holder){.queue = item->queue,
                              .port = port->base.id,
                              .consumer = item->consumer,
                              .is_attached = consumer != NULL,
                              .client = port_client_decode(machine_port_client(port)),
                              .oldest_ms = item->delivered_ms};
    if (consumer) {
        holder->tag = consumer->tag;
        holder->settled_ms = consumer->settled_ms;
        holder->prefetch = consumer->prefetch;
    }
}

/* `queue` is 0 for all queues. */
static void add_port(struct holder_list *list, struct machine_port *port, uint64_t queue)
{
    struct map_u64 numbers = {0}; /* by consumer ID, or by queue for gets: its holder's index plus 1 */
    const struct unacked_item *item;
    for (uint64_t dseq = 0; (item = unacked_next(port, &dseq));) {
        if (!item->queue || (queue && item->queue != queue)) continue;
        uint64_t key = item->consumer ? item->consumer : ~item->queue;
        uintptr_t number = (uintptr_t)map_u64_get(&numbers, key);
        if (!number) {
            add_holder(list, port, item);
            number = list->count;
            map_u64_set(&numbers, key, (void *)number); /* NOLINT(performance-no-int-to-ptr) */
        }
        list->items[number - 1].messages++;
    }
    map_u64_close(&numbers);
}

static int compare_age(const void *left, const void *right)
{
    const struct holder *a = left, *b = right;
    return (a->oldest_ms > b->oldest_ms) - (a->oldest_ms < b->oldest_ms);
}

void queue_machine_holders(const struct queue_machine *m, uint64_t queue, struct holder_list *list)
{
    CHECK(!list->count);
    LIST_FOR(&m->ports.order, link) add_port(list, LIST_ITEM(link, struct machine_port, base.link), queue);
    if (list->count) qsort(list->items, list->count, sizeof *list->items, compare_age);
}

void queue_machine_old_holders(const struct queue_machine *m, uint64_t before_ms, struct holder_list *list)
{
    CHECK(!list->count);
    LIST_FOR(&m->ports.order, link) {
        struct machine_port *port = LIST_ITEM(link, struct machine_port, base.link);
        const struct unacked_item *first = unacked_next(port, &(uint64_t){0});
        if (first && first->delivered_ms < before_ms) add_port(list, port, 0);
    }
    if (list->count) qsort(list->items, list->count, sizeof *list->items, compare_age);
}
