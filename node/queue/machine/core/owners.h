/* Tells the allocator whose state the machine is changing (base/mem_owner.h).
 *
 * Whatever the machine allocates is charged to the queue that it last looked up, or to the vhost that it last named. So a
 * new table needs no code to be counted. Each chunk, timer and block of a manifest begins without an owner, and the simulator
 * fails if more than a constant remains there.
 *
 * Thread: the machine's. The counts are local to the replica. Outside owners_enter(), no function charges anything. */
#ifndef WARREN_NODE_QUEUE_CORE_OWNERS_H
#define WARREN_NODE_QUEUE_CORE_OWNERS_H

#include "base/list.h"
#include "base/map.h"
#include "base/mem_owner.h"

struct queue;
struct queue_machine;

/* A queue, which may have been deleted, or a vhost. */
struct state_owner {
    struct mem_owner memory;
    struct list link;
    uint64_t queue; /* 0: It is a vhost. */
    uint32_t name_size;
    uint8_t name[];
};

struct state_owners {
    struct mem_owner *total;   /* of all the others but `objects` */
    struct mem_owner *nobody;  /* before a queue or a vhost is known */
    struct mem_owner *objects; /* Ports, consumers, empty queues, and what they leave behind. Their users are charged. */
    struct map_u64 by_queue;
    struct map_str by_vhost;
    struct list all;
};

void state_owners_open(struct state_owners *o);
void state_owners_close(struct state_owners *o);
/* Begins to count. Pass the result to mem_owner_switch() to end that. */
struct mem_owner *owners_enter(struct queue_machine *m);

/* These say who owns what is allocated from now on. queue_find() and queue_make() do so too. */
void owners_charge_queue(struct queue_machine *m, struct queue *q);
void owners_charge_queue_id(struct queue_machine *m, uint64_t queue); /* It need not exist. */
void owners_charge_vhost(struct queue_machine *m, struct slice vhost);
void owners_charge_like(struct queue_machine *m, const void *block);
void owners_charge_objects(struct queue_machine *m);
void owners_charge_nobody(struct queue_machine *m);

/* Finds or creates the owner of a queue. */
struct state_owner *owners_of_queue(struct state_owners *o, uint64_t queue);
/* Forgets an owner, unless it still has memory or its queue. */
void owners_forget(struct queue_machine *m, struct state_owner *owner);
/* The same for all. */
void owners_sweep(struct queue_machine *m);

#endif
