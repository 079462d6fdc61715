/* The queue through which a shovel reads an exchange.
 *
 * The queue is durable and has the same name wherever the shovel runs, so it collects messages while the shovel moves,
 * restarts, is paused or cannot connect. If the source refuses that name, it chooses one, which the shovel saves with its
 * progress. A shovel that has no name for its queue, or cannot save one, uses an exclusive queue, as in RabbitMQ.
 * node/sites/links/bridge/cleanup.h deletes the durable queue.
 *
 * Sans I/O. Thread: the shovel's. Lifetime: exchange_queue_init() .. exchange_queue_close(). */
#ifndef WARREN_NODE_LINKS_SHOVEL_EXCHANGE_QUEUE_H
#define WARREN_NODE_LINKS_SHOVEL_EXCHANGE_QUEUE_H

#include "node/sites/links/bridge/bridge.h"
#include "node/sites/links/shovel/definition.h"
#include "node/sites/links/shovel/progress.h"

enum {
    EXCHANGE_QUEUE_CHANNEL = 2,
    EXCHANGE_QUEUE_REBIND_MS = 4000, /* less than LAG_LOOK_MS, the longest time between two turns of a shovel */
    EXCHANGE_QUEUE_POLL_MS = 500,    /* between two checks whether an unbound queue is empty */
};

struct exchange_queue {
    const struct shovel_definition *definition;
    char *durable_name; /* "": there is none */
    struct buf name;    /* of the queue in use */
    uint8_t step;
    bool refused;                           /* The source did not permit `durable_name`. */
    bool hides_given_name;                  /* It did not permit a look at a server-named queue. */
    bool may_save_name;                     /* The shovel can save `given_names`. */
    char given_names[PROGRESS_QUEUES_MAX][AMQP_SHORTSTR_MAX + 1]; /* as `queues` in struct shovel_progress */
    uint8_t tried; /* the index of the given name that was looked up last */
    uint64_t replied_ms;
    bool is_ending;      /* The queue is unbound instead of bound, so that the shovel can empty it. */
    uint8_t empty_polls; /* in a row, since the shovel last held a message */
    uint8_t own_consumers;
    uint64_t deliveries; /* of the bridge, at the last turn */
};

enum exchange_queue_result {
    EXCHANGE_QUEUE_BUSY,   /* The event was handled. */
    EXCHANGE_QUEUE_READY,  /* The queue is declared and bound. Returned once for each exchange_queue_begin(). */
    EXCHANGE_QUEUE_FAILED, /* The event is a refusal that ends the connection. */
};

/* Borrows `definition`, and copies `durable_name`, which may be NULL. */
void exchange_queue_init(struct exchange_queue *q, const struct shovel_definition *definition,
                         const char *durable_name);
void exchange_queue_close(struct exchange_queue *q);

/* Starts declaring the queue on a new connection to the source. */
void exchange_queue_begin(struct exchange_queue *q, struct client *source);
/* Takes a reply on EXCHANGE_QUEUE_CHANNEL, or the closing of that channel. */
enum exchange_queue_result exchange_queue_event(struct exchange_queue *q, struct client *source,
                                                const struct client_event *e, uint64_t now_ms);
/* Binds a server-named queue once `saved_name` is its name, so that a crash leaves no unknown queue that grows. Binds the
 * queue again when that is due, because nothing tells a client that its binding or the exchange was deleted. */
void exchange_queue_turn(struct exchange_queue *q, struct client *source, const char *saved_name, uint64_t now_ms);
/* Returns the name of the durable queue, or NULL if the shovel uses an exclusive one. */
const char *exchange_queue_durable_name(const struct exchange_queue *q);
/* Unbinds the queue. Call it in every turn from then on, until it returns true: the shovel's bridge `b` has then moved all
 * messages, so that deleting the queue loses nothing. */
bool exchange_queue_end(struct exchange_queue *q, const struct bridge *b);

#endif
