/* COMMAND_MQTT: what an MQTT connection asks of its session's Raft group, of the group with its vhost's retained
 * messages, and of a shared subscription's group (docs/internals/formats/mqtt.md). From feature level 12 on.
 *
 * Pure; any thread. Decoded slices borrow from the payload. */
#ifndef WARREN_NODE_QUEUE_MQTT_COMMAND_H
#define WARREN_NODE_QUEUE_MQTT_COMMAND_H

#include "node/formats/mqtt/details.h"
#include "node/formats/mqtt/topic.h"
#include "node/queue/machine/command.h"

/* The operations for which mqtt_op_is_replied() is false are refused if they have no effect. */
enum mqtt_op {
    /* The port takes the session `name`. REPLY_OK has MQTT_CONNECTED_ flags and the session's queue, and its
     * counted lists of subscriptions, received IDs and struct mqtt_outbound, and then the generation, as text.
     * `packet_id` is the highest that a connection uses for QoS 2 after a fork. REPLY_EXCLUSIVE: the session is
     * another user's. REPLY_IN_USE: a limit is reached. */
    MQTT_OP_CONNECT = 1,
    MQTT_OP_SUBSCRIBE,   /* Adds or replaces the subscription in `data`. REPLY_IN_USE: a limit is reached. */
    MQTT_OP_UNSUBSCRIBE, /* Removes the filter `name`. */
    /* Copies the retained messages that match the filter `name` to `queue`, beginning after the topic `data`. REPLY_OK
     * has the topic to continue after as its text, or none at the end. REPLY_IN_USE: ask again later. */
    MQTT_OP_FETCH,
    /* REPLY_IN_USE unless the group can forward a message to the queues in `data`, and a retained message of `number`
     * bytes for the topic `name`, if there is one, is within `limits`. */
    MQTT_OP_FITS,
    /* Replies how many messages of the publisher `number` the group has yet to forward, and with MQTT_BACKLOG_
     * flags. `queue` and `generation` are a struct mqtt_stamp, which raises the fence. REPLY_EXCLUSIVE: it is higher. */
    MQTT_OP_PENDING,
    /* Sets the session's expiry, and with MQTT_DROPS_WILL discards its will. With MQTT_LEAVES the client then goes
     * offline; `number` is the last delivery that it was sent. */
    MQTT_OP_UPDATE,
    MQTT_OP_PUBREL,  /* Forgets the ID of a received message. */
    MQTT_OP_SENDING, /* The delivery `number` is about to be sent at QoS 2 with this ID. */
    MQTT_OP_PUBREC,  /* Acknowledges the delivery `number`, and marks the ID as released. */
    MQTT_OP_PUBCOMP, /* Forgets the ID of a sent message. */
    MQTT_OP_SHARE,   /* The client `number` wants `queue` kept for `expiry_s` without consumers; 0 withdraws that. */
    /* The following ones exist from feature level 13 on. */
    MQTT_OP_PROGRESS, /* MQTT_OP_SUBSCRIBE_MANY without a reply, for changes of MQTT_OPTION_COPYING. */
    /* Adds or replaces all subscriptions in `data`, or none with REPLY_IN_USE. It replies with the ready messages of `queue`. */
    MQTT_OP_SUBSCRIBE_MANY,
    MQTT_OP_UNSUBSCRIBE_MANY, /* Removes the subscriptions in `data`. */
    /* Replies with a serial number that separates earlier retained messages from later ones, and with the
     * group's time. REPLY_EMPTY: the vhost has none. REPLY_IN_USE: earlier messages may be on their way to `queue`; ask
     * again with `awaited` as the `number`. */
    MQTT_OP_BARRIER,
    /* From feature level 14 on. It is refused while more than `number` messages of the session's client have yet to reach
     * the group of the retained messages. */
    MQTT_OP_STORED,
    MQTT_OPS
};

enum { MQTT_CLEAN_START = 1, MQTT_REPLACES_USER = 2, MQTT_DROPS_WILL = 4, MQTT_LEAVES = 8 };
/* From feature level 13 on. So is MQTT_LEAVES in MQTT_OP_SHARE, which deletes the queue with its last member. */
enum {
    MQTT_ONLY_TAKES_OVER = 64, /* MQTT_OP_CONNECT gets REPLY_IN_USE unless it replaces a connection of the same user. */
    MQTT_ON_SAME_NODE = 32,    /* With that flag: the connection must also be on the same node. */
    MQTT_AT_QOS_1 = 64,        /* For MQTT_OP_SENDING. The ID is kept until MQTT_OP_PUBCOMP. */
};
/* From feature level 13 on: MQTT_OP_CONNECT is not from the client, and leaves the session as a fork does. It gets
 * REPLY_EXCLUSIVE if the client has used the session since the last fork or import. Its REPLY_OK is empty. */
enum { MQTT_IMPORTS = 16 };
/* The x-expires of a subscription's queue, which removes it if its client vanishes before it consumes from it. */
enum { MQTT_UNOWNED_QUEUE_MS = 60000 };
enum { MQTT_IS_DRAINED = 128 /* With MQTT_LEAVES: no group has to forward a message of the client. */ };
enum {
    MQTT_CONNECTED_PRESENT = 1,
    MQTT_CONNECTED_PENDING = 2,    /* See MQTT_OP_PENDING. */
    MQTT_CONNECTED_LOW_IDS = 4,    /* Since a fork, only the packet IDs that CONNECT has released are safe at QoS 2. */
    MQTT_CONNECTED_UNDRAINED = 64, /* The previous connection has ended without MQTT_IS_DRAINED, or with a will. */
};
enum {
    MQTT_BACKLOG_TO_QUEUES = 1, /* The group forwards messages of the publisher to their queues. */
    MQTT_BACKLOG_RELAYED = 2,   /* It has some that the group of the retained messages is to forward. */
};

/* As the value of ENQUEUE_STORE_RETAINED: the message replaces no other, and is not sent to current subscribers. */
enum { MQTT_RETAINED_IMPORT = 1 };
/* The same, but it does replace the topic's message. */
enum { MQTT_RETAINED_ONLY = 2 };
/* Flags in the value of a stamped message's store. In place of an exchange, that store has the varint IDs of the queues. */
enum {
    MQTT_KEEPS_TARGETS = 1 << 16, /* The message goes to the listed queues even if they are unbound. */
    MQTT_RELAYS = 1 << 17,        /* The session's group sends it through the group of the retained messages. */
    MQTT_STORES_APART = 1 << 18,  /* The session's group sends it to its queues, even if it is retained. */
};
/* Marks the place of a retained message that is sent without passing the queue. That place is also its delivery number. */
#define MQTT_PLACE_OF_COPY (UINT64_C(1) << 55)
#define MQTT_NEVER_EXPIRES UINT32_MAX
/* A port learns of a takeover as the cancellation of this consumer. */
#define MQTT_TAKEOVER_CONSUMER UINT32_MAX

struct command_mqtt {
    uint8_t op, flags;
    uint16_t packet_id;
    uint32_t expiry_s, will_delay_s;
    uint64_t vhost_id, queue;
    uint64_t number;     /* For MQTT_OP_CONNECT: the most sessions that the vhost may have in this group. */
    uint64_t generation; /* For MQTT_OP_SHARE: that of the connection. It rises with each CONNECT of a client. */
    struct mqtt_retained_limits limits;
    struct slice vhost, name, user;
    struct slice data; /* For MQTT_OP_CONNECT: the content of the will, or nothing. */
};

/* A packet ID of a message that is being sent at QoS 2, or at QoS 1 while the subscriptions changed. */
struct mqtt_outbound {
    uint16_t id;
    uint64_t place; /* session_delivery.place; 0 once the message has left the queue, and PUBREL is due */
    bool is_qos_1;
};

/* Appends the command. */
void command_mqtt_encode(struct chunk_writer *w, const struct command_mqtt *c);

/* Returns false if the payload is malformed. */
bool command_mqtt_decode(struct slice payload, struct command_mqtt *c);

/* Returns true if the operation gets a reply. */
static inline bool mqtt_op_is_replied(uint8_t op)
{
    return op <= MQTT_OP_PENDING || (op >= MQTT_OP_SUBSCRIBE_MANY && op <= MQTT_OP_BARRIER);
}

/* Returns the name of a shared subscription's queue in `space`. Its data is NULL if the filter cannot be part of one. */
struct slice mqtt_share_queue_name(struct slice filter, struct mqtt_name *space);

/* Reads one item of the list in the reply to MQTT_OP_CONNECT. Returns false at the end, and if `r` fails. */
bool mqtt_outbound_next(struct reader *r, struct mqtt_outbound *outbound);

#endif
