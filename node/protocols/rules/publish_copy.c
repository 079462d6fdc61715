/* A routed message in one block of memory, so that it can be sent after the input and the topology have changed. */
#include "node/protocols/rules/publish.h"

/* With `block` NULL, only counts the bytes. */
struct packer {
    uint8_t *block;
    size_t size;
};

static void *pack(struct packer *p, const void *bytes, size_t size)
{
    void *at = p->block && bytes ? memcpy(p->block + p->size, bytes, size) : NULL;
    if (bytes) p->size += size;
    return at;
}

static struct slice pack_slice(struct packer *p, struct slice bytes)
{
    return slice_of(pack(p, bytes.data, bytes.size), bytes.size);
}

size_t publish_copy(const struct outgoing *message, struct outgoing_copy *copy)
{
    struct packer p = {(uint8_t *)copy, sizeof *copy};
    struct outgoing m = *message;
    struct route route = *message->route;
    struct content *c = &m.publish.content;
    struct slice *const parts[] = {&c->exchange, &c->routing_key, &c->properties,        &c->body,
                                   &c->bcc,      &c->envelope,    &route.window.exchange};
    CHECK(!m.publish.half);
    /* The structs come first, which keeps them aligned. */
    struct amqp_marks *marks = pack(&p, m.publish.marks, sizeof *m.publish.marks);
    route.targets = pack(&p, route.targets, route.count * sizeof *route.targets);
    route.stores = pack(&p, route.stores, route.store_count * sizeof *route.stores);
    for (size_t i = 0; i < route.store_count; i++) {
        struct slice exchange = pack_slice(&p, message->route->stores[i].exchange);
        if (route.stores) route.stores[i].exchange = exchange;
    }
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) *parts[i] = pack_slice(&p, *parts[i]);
    struct slice recurrence = pack_slice(&p, m.publish.marks ? m.publish.marks->recurrence : (struct slice){0});
    if (!copy) return p.size;
    if (marks) marks->recurrence = recurrence;
    m.publish.marks = marks;
    m.route = &copy->route;
    m.publish.space = NULL;
    *copy = (struct outgoing_copy){m, route};
    return p.size;
}

void publish_forget_deleted_queues(const struct publisher *publisher, struct route *route)
{
    const struct topology *topology = access_topology(publisher->principal);
    size_t kept = 0;
    for (size_t i = 0; i < route->count; i++)
        if (topology_queue_by_id(topology, route->targets[i].queue)) route->targets[kept++] = route->targets[i];
    route->count = kept;
}
