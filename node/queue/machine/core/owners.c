#include "node/queue/machine/core/owners.h"

#include "node/queue/machine/queues/queues.h"

static struct state_owner *owner_at(const struct list *link)
{
    return LIST_ITEM(link, struct state_owner, link);
}

void state_owners_open(struct state_owners *o)
{
    *o = (struct state_owners){.total = mem_owner_create(sizeof *o->total, NULL)};
    o->nobody = mem_owner_create(sizeof *o->nobody, o->total);
    o->objects = mem_owner_create(sizeof *o->objects, NULL);
    list_init(&o->all);
}

void state_owners_close(struct state_owners *o)
{
    LIST_FOR_SAFE(&o->all, link) mem_owner_release(&owner_at(link)->memory);
    map_u64_close(&o->by_queue);
    map_str_close(&o->by_vhost);
    mem_owner_release(o->objects);
    mem_owner_release(o->nobody);
    mem_owner_release(o->total);
}

/* --- Finding and forgetting --- */

static struct state_owner *add_owner(struct state_owners *o, uint64_t queue, struct slice vhost)
{
    struct state_owner *owner = mem_owner_create(sizeof *owner + vhost.size, o->total);
    struct mem_owner *previous = mem_owner_switch(o->objects);
    owner->queue = queue;
    owner->name_size = (uint32_t)vhost.size;
    if (vhost.size) memcpy(owner->name, vhost.data, vhost.size);
    if (vhost.size) map_str_set(&o->by_vhost, slice_of(owner->name, vhost.size), owner);
    else map_u64_set(&o->by_queue, queue, owner);
    list_append(&o->all, &owner->link);
    mem_owner_switch(previous);
    return owner;
}

struct state_owner *owners_of_queue(struct state_owners *o, uint64_t queue)
{
    struct state_owner *owner = map_u64_get(&o->by_queue, queue);
    return owner ? owner : add_owner(o, queue, (struct slice){0});
}

void owners_forget(struct queue_machine *m, struct state_owner *owner)
{
    if (mem_owner_bytes(&owner->memory) || (!owner->name_size && map_u64_get(&m->queues, owner->queue))) return;
    if (mem_owner_current == &owner->memory) owners_charge_nobody(m);
    if (owner->name_size) map_str_remove(&m->owners.by_vhost, slice_of(owner->name, owner->name_size));
    else map_u64_remove(&m->owners.by_queue, owner->queue);
    list_remove(&owner->link);
    mem_owner_release(&owner->memory);
}

void owners_sweep(struct queue_machine *m)
{
    LIST_FOR_SAFE(&m->owners.all, link) owners_forget(m, owner_at(link));
}

/* --- Charging --- */

/* queue_find() leaves the owner alone if it returns `last` again, which keeps this off the path of a message. */
static void charge(struct queue_machine *m, struct mem_owner *owner)
{
    if (!mem_owner_current || mem_owner_current == owner) return;
    mem_owner_switch(owner);
    m->last = NULL;
}

struct mem_owner *owners_enter(struct queue_machine *m)
{
    m->last = NULL;
    return mem_owner_switch(m->owners.nobody);
}

void owners_charge_queue(struct queue_machine *m, struct queue *q)
{
    charge(m, &queue_parts_of(q)->owner->memory);
    m->last = q;
}

void owners_charge_queue_id(struct queue_machine *m, uint64_t queue)
{
    if (mem_owner_current && !queue_find(m, queue)) charge(m, &owners_of_queue(&m->owners, queue)->memory);
}

void owners_charge_vhost(struct queue_machine *m, struct slice vhost)
{
    if (!mem_owner_current || !vhost.size) return;
    struct state_owner *owner = map_str_get(&m->owners.by_vhost, vhost);
    charge(m, &(owner ? owner : add_owner(&m->owners, 0, vhost))->memory);
}

void owners_charge_like(struct queue_machine *m, const void *block)
{
    if (mem_owner_current && mem_owner_of(block)) charge(m, mem_owner_of(block));
}

void owners_charge_objects(struct queue_machine *m)
{
    charge(m, m->owners.objects);
}

void owners_charge_nobody(struct queue_machine *m)
{
    charge(m, m->owners.nobody);
}
