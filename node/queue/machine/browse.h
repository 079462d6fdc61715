/* Lists the messages of a running queue machine without changing it. Index pages that are paged out stay so.
 *
 * Thread: the machine's. What the functions return is borrowed until the next entry is applied. */
#ifndef WARREN_NODE_QUEUE_BROWSE_H
#define WARREN_NODE_QUEUE_BROWSE_H

#include "base/map.h"
#include "node/queue/machine/contents.h"
#include "node/queue/machine/move.h"
#include "node/queue/machine/port_client.h"

/* The values are sent between nodes. */
enum message_state {
    MESSAGE_READY,
    MESSAGE_UNACKED,
    MESSAGE_RETRY,
    MESSAGE_STREAM,
    MESSAGE_FORWARDING,
    MESSAGE_ARRIVING, /* It waits for its target, and has no source queue, or one that has been deleted. */
    MESSAGE_DELAYED,
    MESSAGE_HALF,
    MESSAGE_NONE,     /* Reserved for traces, which are read in the same way. */
    MESSAGE_REPLAY,   /* a copy that an ordinary queue keeps for replay */
    MESSAGE_UNROUTED, /* It has no source queue, and waits for a route or for an exchange that stores it. */
    MESSAGE_KEPT,     /* The first of one state for each enum content_kind from CONTENT_HISTORY on. */
    MESSAGE_STATES = MESSAGE_KEPT + CONTENT_KINDS - CONTENT_HISTORY
};

/* Returns whether messages in this state are stored in stream segments, and have offsets. */
static inline bool message_state_has_offset(uint64_t state)
{
    return state == MESSAGE_STREAM || state == MESSAGE_REPLAY;
}

/* Returns the name of a state in the HTTP API, or NULL for MESSAGE_NONE. */
const char *message_state_name(uint8_t state);

struct browsed_message {
    uint64_t position; /* It stays the same while the message is there. In a queue, it is the place of move.h. */
    uint8_t state;     /* enum message_state */
    uint8_t reason;    /* a kind of pending_kind.h, if it is forwarding or arriving */
    bool redelivered;
    uint32_t delivery_count; /* of a recurring message: its occurrences so far */
    uint64_t wall_ms;    /* when a delayed message is due, or when a stream accepted the message */
    struct slice name;   /* the user of a half message or a will, or the exchange of a forwarded one, or the rule of a recurring one */
    uint64_t source;     /* the queue that a forwarded message has left, or 0 */
    struct part content; /* Its blob is NULL if the content is only at `location`. */
    struct location location;
    struct slice bytes; /* instead of both, if the manifest itself has the message */
};

/* It starts zeroed. The caller frees `items`. */
struct browsed_list {
    struct browsed_message *items;
    size_t count, capacity;
    uint64_t next;       /* the position at which to continue; UINT64_MAX at the end */
    uint64_t unreadable; /* messages before `next` whose index is damaged */
};

/* Lists the messages of the first index page that has any at `from` or later. */
void queue_machine_browse(struct queue_machine *m, uint64_t queue, uint64_t from, struct browsed_list *list);
/* Returns the position that the next message of the lowest priority, or of the stream, will get. */
uint64_t queue_machine_browse_end(const struct queue_machine *m, uint64_t queue);

/* Messages that are in no queue: those that are leaving a queue or arriving at it, or those of an exchange. */
struct held_messages {
    uint8_t state; /* enum message_state */
    uint64_t queue;
    struct slice vhost, exchange;
    struct slice routing_key; /* only for the default exchange, where it names a queue */
    uint64_t vhost_id;        /* The messages of a deleted vhost with this name are not removed at once. */
    bool only_recurring;
};
/* Lists the first `count_max` at `from` or later. They are not stored in order, so each call passes over all of them. */
void queue_machine_browse_held(const struct queue_machine *m, const struct held_messages *wanted, uint64_t from,
                               size_t count_max, struct browsed_list *list);

/* Calls `each` for every queue at which messages are arriving. It can report a queue in several calls. */
void queue_machine_browse_targets(const struct queue_machine *m,
                                  void (*each)(void *arg, uint64_t queue, uint64_t messages), void *arg);
/* Calls `each` for every message of the vhost whose state is MESSAGE_UNROUTED or higher. The data of `exchange` is NULL if
 * the message is for MQTT subscribers. */
typedef void message_source_cb(void *arg, uint8_t state, struct slice exchange);
void queue_machine_browse_sources(const struct queue_machine *m, struct slice vhost, uint64_t vhost_id,
                                  message_source_cb *each, void *arg);

struct message_details {
    bool is_held; /* Otherwise it waits for a retry. */
    struct port_client holder;
    struct slice consumer_tag;
    uint64_t due_wall_ms;
};
typedef void message_details_cb(void *value, const struct message_details *details);
/* Calls `each` with the value of every position in `wanted` whose message is unacknowledged or waits for a retry. */
void queue_machine_browse_details(const struct queue_machine *m, uint64_t queue, const struct map_u64 *wanted,
                                  message_details_cb *each);

#endif
