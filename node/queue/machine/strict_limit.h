/* What a replica asks of its Raft group when its node lacks memory (node/queue/port/vhost_state.h).
 *
 * A request has a limit for unacknowledged messages (window.h), and names the owners whose state must grow no further. It
 * holds until its port makes another one, or closes. The machine does not know the vhosts of its queues, so a request names
 * either a vhost or each of its queues, depending on the kind of state.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_STRICT_LIMIT_H
#define WARREN_NODE_QUEUE_MACHINE_STRICT_LIMIT_H

#include "node/queue/machine/command.h"
#include "node/queue/machine/usage.h"

/* Each comment says what a limit does. The values are stored. */
enum state_kind {
    /* A request names the vhost for these. */
    STATE_HALVES,  /* New half messages are refused while the vhost has HALVES_ASSURED in the group. */
    STATE_PENDING, /* A source of forwarded messages waits while it has PENDING_ASSURED. */
    STATE_OFFSETS, /* A Kafka consumer group without offsets cannot commit, and a new transactional ID is refused. */
    /* It names the queues for these. */
    STATE_PRODUCERS,       /* A new Kafka producer that replaces no idle one is refused beyond the assured numbers. */
    STATE_ANNOTATIONS,     /* A queue with ANNOTATIONS_ASSURED_BYTES slows its consumers (annotation_limit.h). */
    STATE_ALL_ANNOTATIONS, /* With those of pending messages. Such a queue also refuses outcomes that it has not paced. */
    STATE_LOOKAHEAD,       /* See lookahead_limit.h. */
    /* No request has this one. */
    STATE_INDEXES, /* The index entries of ready messages that are not paged out. The vhost's publishers wait, as they do for
                    * all state that has no kind. */
    STATE_KINDS
};

/* The bits of a request's limit. state_flag() has the others. */
enum {
    LIMIT_MESSAGES = (1 << 24) - 1, /* the number of messages; 0: they are not limited */
    LIMIT_ALL_CLIENTS = 1 << 24,    /* The number also applies to consumers with a prefetch count, and to gets. */
    LIMIT_IDLE_PRODUCERS = 1 << 26, /* A new Kafka producer replaces those that no longer retry. */
};

/* These are replicated behaviour. */
enum {
    RETRIES_FACTOR = 16, /* A queue with this many times the limit in delayed retries delivers no new messages. */
    HALVES_ASSURED = 256,
    STREAM_PRODUCERS_ASSURED = 16,
    VHOST_PRODUCERS_ASSURED = 256,
    PENDING_ASSURED = 64,
    ANNOTATIONS_ASSURED_BYTES = 64 << 10,
};

/* Returns the bit that limits a kind for all vhosts, or 0. Before feature level 15, a request can say nothing else. */
uint32_t state_flag(enum state_kind kind);
/* These return the keys by which a request names an owner. */
uint64_t state_key_of_vhost(enum state_kind kind, struct slice vhost);
uint64_t state_key_of_queue(enum state_kind kind, uint64_t queue);
/* Appends a request. `owners` has varint keys, and needs feature level 15. One of the two arguments must be set. */
void command_state_limit_encode(struct chunk_writer *w, uint32_t limit, struct slice owners);

/* Returns whether a port has set this bit. */
bool queue_machine_has_limit(const struct queue_machine *m, uint32_t bit);
/* These return whether a port has limited the kind for any owner, or for this one. */
bool queue_machine_limits_any(const struct queue_machine *m, enum state_kind kind);
bool queue_machine_limits_vhost(const struct queue_machine *m, enum state_kind kind, struct slice vhost);
bool queue_machine_limits_queue(const struct queue_machine *m, enum state_kind kind, uint64_t queue);

/* Estimates the memory of a kind, with its copies in manifests. Replicas may differ in it. */
uint64_t queue_machine_state_bytes(const struct queue_machine *m, enum state_kind kind);
/* Divides that memory among its owners, which can occur more than once. It may walk all queues. */
void queue_machine_state_owners(const struct queue_machine *m, enum state_kind kind, usage_cb *each, void *arg);

/* Returns what the machine has allocated for state of any kind, apart from objects and deliveries, which have other owners. */
uint64_t queue_machine_counted_bytes(const struct queue_machine *m);
/* Divides that memory among its owners. Queue 0 stands for none. It walks all queues. */
void queue_machine_counted_owners(const struct queue_machine *m, usage_cb *each, void *arg);

#endif
