/* What the files that implement node/queue/machine/handover.h share.
 *
 * Thread: the machine's. In all functions, `effects` is NULL on followers. */
#ifndef WARREN_NODE_QUEUE_QUEUES_HANDOVER_H
#define WARREN_NODE_QUEUE_QUEUES_HANDOVER_H

#include "node/queue/machine/handover.h"
#include "node/queue/machine/queues/private.h"

enum { HANDOVER_RECORDS_MAX = 1024 }; /* With so many, no further queue departs. */

/* A port that has lost consumers or deliveries with a departure, as in struct departure_notice. */
struct blocked_port {
    struct buf consumers, deliveries;
};

/* The group's record of a queue's last departure or arrival. */
struct handover {
    uint64_t queue, serial;
    uint32_t target; /* 0: an arrival */
    uint64_t at_ms;
    uint64_t successor;     /* of an arrival: as in struct handover_status */
    struct buf clients;     /* of a frozen queue: its consumers and deliveries, as the target will get them */
    struct map_u64 blocked; /* by ID: struct blocked_port */
};

/* The bits of a departed queue's flags, and of its messages'. */
enum { DEPARTED_HAD_CONSUMERS = 1, DEPARTED_IS_CLAIMED = 2 };
enum { DEPARTED_IS_REDELIVERED = 1, DEPARTED_IS_DELAYED = 2 };

/* --- handover.c --- */

/* Applies COMMAND_HANDOVER. `port` is NULL for the system. */
void handover_apply(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                    struct effects *effects);
/* Returns NULL if the group has no record of the queue. */
struct handover *handover_find(const struct queue_machine *m, uint64_t queue);
/* Returns whether the queue is frozen or released. Only DELETE and DISCARD may then change it. */
bool handover_has_departed(const struct queue_machine *m, uint64_t queue);
/* This is port_table_ops.admits. */
bool handovers_admit(void *machine, const struct port_base *port, const struct chunk *chunk);
/* Adds EFFECT_HANDOVER to the reply to a HELLO, if there are departures. */
void handovers_tell(const struct queue_machine *m, const struct machine_port *port, struct effects *effects);

/* These implement core/part.h. */
void handovers_close(struct queue_machine *m);
bool handovers_exist(const struct queue_machine *m);
void handovers_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void handovers_restore(struct queue_machine *m, struct reader *r);

/* --- departure.c --- */

/* Returns why the queue cannot depart. `q` may be NULL. */
enum handover_obstacle departure_obstacle(struct queue_machine *m, const struct queue *q);
/* Freezes a queue without obstacles, and moves its consumers and deliveries into the new record `h`. */
void departure_freeze(struct queue_machine *m, struct queue *q, struct handover *h, struct effects *effects);

/* --- arrival.c --- */

/* Creates a queue that the group does not have. Returns false, and leaves nothing behind, if the state is malformed. */
bool arrival_create_queue(struct queue_machine *m, const struct command_handover *c, struct part chunk,
                          struct effects *effects);

/* --- stand_in.c --- */

bool port_is_stand_in(const struct machine_port *port);
/* Finds or creates the stand-in with this ID. Returns NULL if the ID is not that of a node, or is in use otherwise. */
struct machine_port *stand_in_open(struct queue_machine *m, uint64_t id);
/* Records that the stand-in has a message, which must be unacknowledged already. */
void stand_in_add_delivery(struct queue_machine *m, struct machine_port *stand_in, struct unacked_item item);
/* Applies HANDOVER_OP_TAKE_OVER. */
void stand_in_take_over(struct queue_machine *m, struct machine_port *port, const struct command_handover *c,
                        struct effects *effects);
/* Treats the queue's consumers and deliveries in all stand-ins as those of lost clients. */
void stand_ins_abandon(struct queue_machine *m, uint64_t queue, struct effects *effects);

#endif
