#include "router/queue_bindings.h"

#include "router/topology_internal.h"

void queue_bindings_each(const struct queue_record *queue, queue_binding_visitor *visit, void *arg)
{
    const struct queue_entry *entry = LIST_ITEM(queue, struct queue_entry, base);
    LIST_FOR(&entry->to, link) {
        const struct binding_record *binding = LIST_ITEM(link, struct binding_record, destination_link);
        visit(arg, binding->source->base.name, binding->routing_key);
    }
}
