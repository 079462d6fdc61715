#include "router/vhost_objects.h"

#include "router/topology_internal.h"

const struct queue_record *vhost_next_queue(const struct topology *t, struct slice vhost, uint64_t *cursor)
{
    if (!vhost.data) return topology_next_queue(t, cursor);
    const struct vhost *v = vhost_find(t, vhost);
    const struct queue_entry *q = v ? ordered_next(&v->queue_order, cursor) : NULL;
    return q ? &q->base : NULL;
}

const struct exchange *vhost_next_exchange(const struct topology *t, struct slice vhost, uint64_t *cursor)
{
    if (!vhost.data) return topology_next_exchange(t, cursor);
    const struct vhost *v = vhost_find(t, vhost);
    const struct exchange_record *x = v ? ordered_next(&v->exchange_order, cursor) : NULL;
    return x ? &x->base : NULL;
}

size_t vhost_queue_count(const struct topology *t, struct slice vhost)
{
    const struct vhost *v = vhost_find(t, vhost);
    return v ? v->queues.count - v->reply_queues : 0;
}

/* Returns the list of the bindings at the end that `near` names, or NULL if that does not exist. */
static const struct list *list_of(const struct vhost *v, const struct binding *near)
{
    if (near->destination.data && !near->to_exchange) {
        const struct queue_entry *q = map_str_get(&v->queues, near->destination);
        return q ? &q->to : NULL;
    }
    const struct exchange_record *x = map_str_get(&v->exchanges, near->destination.data ? near->destination : near->source);
    if (!x) return NULL;
    return near->destination.data ? &x->to : &x->from;
}

static const struct list *list_with(const struct binding_record *b, bool by_destination)
{
    if (!by_destination) return &b->source->from;
    return b->to_queue ? &b->to_queue->to : &b->to_exchange->to;
}

/* The lists are in the order of serials. A walk resumes at the binding that it yielded last, unless that has been removed. */
static const struct binding_record *next_in_list(const struct vhost *v, const struct list *list, bool by_destination, uint64_t cursor)
{
    uint64_t serial = cursor - 1;
    const struct binding_record *last = cursor ? ordered_next(&v->binding_order, &serial) : NULL;
    const struct list *link = list;
    if (last && last->serial == cursor - 1 && list_with(last, by_destination) == list)
        link = by_destination ? &last->destination_link : &last->source_link;
    while ((link = link->next) != list) {
        const struct binding_record *b =
            by_destination ? LIST_ITEM(link, struct binding_record, destination_link) : LIST_ITEM(link, struct binding_record, source_link);
        if (b->serial >= cursor) return b;
    }
    return NULL;
}

bool vhost_next_binding(const struct topology *t, const struct binding *near, uint64_t *cursor, struct binding *binding)
{
    if (!near->vhost.data) return topology_next_binding(t, cursor, binding);
    const struct vhost *v = vhost_find(t, near->vhost);
    const struct binding_record *b = NULL;
    if (v && !near->destination.data && !near->source.data) b = ordered_next(&v->binding_order, cursor);
    else if (v && list_of(v, near)) b = next_in_list(v, list_of(v, near), near->destination.data != NULL, *cursor);
    if (!b) return false;
    *cursor = b->serial;
    return topology_next_binding(t, cursor, binding);
}
