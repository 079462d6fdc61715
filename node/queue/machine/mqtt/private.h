/* The replicated state of MQTT in one Raft group: sessions, retained messages, and the members of shared subscriptions
 * (docs/internals/decisions/0038-mqtt.md). It is a part of the queue machine.
 *
 * Thread: the machine's. In all functions
 * `effects` is NULL on followers. */
#ifndef WARREN_NODE_QUEUE_MQTT_PRIVATE_H
#define WARREN_NODE_QUEUE_MQTT_PRIVATE_H

#include "base/err.h"
#include "base/list.h"
#include "base/map.h"
#include "base/sorted_set.h"
#include "node/queue/machine/mqtt/mqtt.h"
#include "node/queue/machine/mqtt/mqtt_fence.h"
#include "node/queue/machine/mqtt_command.h"

/* These are replicated behaviour, so they change only with the feature level. */
enum {
    MQTT_SESSION_BYTES_MAX = 256 << 20, /* of the wills and subscriptions of one vhost in one group */
    MQTT_DUE_MAX = 1024,                /* timers that one entry handles */
    MQTT_FETCH_EXAMINED_MAX = 8192,     /* topics that one MQTT_OP_FETCH compares */
    MQTT_FETCH_COPIES_MAX = 1024,       /* and messages that it copies */
    MQTT_FETCH_BACKLOG_MAX = 16384,     /* messages on their way to a queue, beyond which it copies none */
    MQTT_PENDING_MAX = 1 << 17,         /* messages of one vhost to forward, beyond which long lanes get no more */
    MQTT_PENDING_TOTAL_MAX = 1 << 20,   /* and beyond which all publishes are refused */
    MQTT_TARGETED_MAX = 8192,           /* pending messages of one publisher that record their queues */
    MQTT_SHARE_MEMBERS_MAX = 65536,     /* of a shared subscription; further ones count as one that never leaves */
    MQTT_SHARE_MEMBERS_OLD_MAX = 1024,  /* the same, before SINCE_SHARE_DEPARTURES */
};

/* The first member of a session and of a retained message. */
struct mqtt_timer {
    uint64_t serial; /* Unique in the group. */
    uint64_t due_ms; /* 0: it is not running. */
    size_t place;    /* In the heap. */
    struct mqtt_vhost *vhost;
    bool is_session;
};

struct mqtt_record {
    struct mqtt_timer timer;
    struct buf client_id, user;
    struct machine_port *port; /* NULL while the client is offline. */
    uint64_t queue;            /* 0: it has none. */
    uint32_t expiry_s, will_delay_s;
    uint64_t expires_ms, will_due_ms; /* 0: never. Both are 0 while the client is connected. */
    struct buf will;                  /* An encoded content, or nothing. */
    struct buf subscriptions, received;
    struct mqtt_outbound *outbound; /* In the order in which they were sent. */
    size_t outbound_count, outbound_capacity;
    bool is_forked;   /* Its client has not connected since a failover or a restore. */
    bool has_low_ids; /* It has ever been forked. See MQTT_CONNECTED_LOW_IDS. */
    struct list link; /* mqtt_vhost.session_order */
};

struct mqtt_retained {
    struct mqtt_timer timer; /* Its expiry. */
    struct kept_message *message;
    struct slice topic; /* In one block with this struct. */
};

/* It exists only while it has sessions or retained messages. */
struct mqtt_vhost {
    uint64_t id;
    struct slice name;
    struct buf key; /* le64 ID, then the name */
    struct map_str sessions;
    struct list session_order;
    struct sorted_set retained; /* mqtt_retained.topic */
    size_t retained_count;
    uint64_t session_bytes, retained_bytes;
    struct list link; /* mqtt_state.vhost_order */
};

/* The persistent sessions that have subscribed to a shared queue. There is at least one. */
struct mqtt_share {
    uint32_t longest_s;
    size_t count;
    struct mqtt_member {
        uint64_t client, generation;
        uint32_t expiry_s;
    } members[];
};

struct mqtt_state {
    uint64_t serial; /* The last one given; 0 if the group has never had MQTT state. */
    struct map_str vhosts;
    struct list vhost_order;
    struct mqtt_timer **timers; /* heap */
    size_t timer_count, timer_capacity;
    struct map_u64 pending; /* By publisher and by vhost: a uint64_t that counts forwarded messages. Derived. */
    struct mqtt_fences fences;
};

/* --- mqtt_state.c --- */

/* Frees the state. Call it before ports and queues are freed. */
void mqtt_state_close(struct queue_machine *m);
/* Applies COMMAND_MQTT. */
void mqtt_apply(struct queue_machine *m, struct machine_port *port, const struct command *command,
                struct effects *effects);

/* Makes the message its topic's retained one, and takes a reference. Returns false if it exceeds the limits. */
bool mqtt_retain(struct queue_machine *m, struct mqtt_vhost *v, const struct mqtt_details *details,
                 const struct stored *content, uint64_t ttl_ms);

/* Returns the vhost's state. If there is none, it creates that or returns NULL. */
struct mqtt_vhost *mqtt_vhost_find(struct queue_machine *m, struct slice name, uint64_t id, bool creates);

/* Frees the vhost's state if it is empty. */
void mqtt_vhost_release(struct queue_machine *m, struct mqtt_vhost *v);

/* Removes the state of deleted vhosts: those of this name with an ID below `below`. */
void mqtt_forget(struct queue_machine *m, struct slice vhost, uint64_t below);

/* Starts, moves or (with 0) stops a timer. */
void mqtt_timer_set(struct queue_machine *m, struct mqtt_timer *timer, uint64_t due_ms);

/* Returns when mqtt_timers_run() has work, or UINT64_MAX. */
uint64_t mqtt_timers_time(const struct mqtt_state *state);
void mqtt_timers_run(struct queue_machine *m, struct effects *effects);

/* --- mqtt_publish.c --- */

struct mqtt_backlog {
    uint64_t all;
    unsigned ways; /* MQTT_BACKLOG_ flags */
};
enum mqtt_congestion { MQTT_NOT_CONGESTED, MQTT_TARGET_CONGESTED, MQTT_VHOST_CONGESTED };

/* Returns how many messages of a publisher the group has yet to forward. */
struct mqtt_backlog mqtt_backlog_of(const struct queue_machine *m, uint64_t vhost_id, uint64_t publisher);
/* Returns how many messages of the session's client are on their way to the group of the retained messages. */
uint64_t mqtt_count_unstored(const struct queue_machine *m, const struct mqtt_record *s);
/* Returns whether the group can take another message for the queues whose varint IDs are in `targets`. */
enum mqtt_congestion mqtt_congestion_of(const struct queue_machine *m, uint64_t vhost_id, struct slice targets);
/* Forwards a copy of the session's will, which must be well-formed. */
void mqtt_forward_will(struct queue_machine *m, const struct mqtt_record *s, struct effects *effects);

/* --- mqtt_record.c --- */

/* Returns the key of the client's fences. */
static inline uint64_t mqtt_record_key(const struct mqtt_record *s)
{
    return mqtt_client_key(s->timer.vhost->id, buf_slice(&s->client_id));
}

/* Adds an empty session, or removes one without any effect. Neither changes whether the vhost's state exists. */
struct mqtt_record *mqtt_record_create(struct mqtt_vhost *v, struct slice client_id, uint64_t serial);
void mqtt_record_destroy(struct queue_machine *m, struct mqtt_record *s);

/* Removes the will without publishing it, if the session has one. */
void mqtt_will_remove(struct queue_machine *m, struct mqtt_record *s, enum removal_reason reason);
/* Applies MQTT_OP_CONNECT, and replies. */
void mqtt_record_connect(struct queue_machine *m, struct machine_port *port, uint64_t number,
                         const struct command_mqtt *c, struct effects *effects);

/* The same for a client whose port is still open. Its deliveries after `last_sent` count as never made. */
void mqtt_record_leave(struct queue_machine *m, struct mqtt_record *s, uint64_t last_sent, struct effects *effects);

/* Sets the session's timer from its two deadlines. */
void mqtt_record_schedule(struct queue_machine *m, struct mqtt_record *s);

/* Publishes the will, or ends the session, if the time for that has come. */
void mqtt_record_due(struct queue_machine *m, struct mqtt_record *s, struct effects *effects);

/* Time in which clients could not reach the group does not count: starts the expiry of offline sessions again. */
void mqtt_records_restart(struct queue_machine *m);

/* The cluster continues from an earlier state than its clients have seen. */
void mqtt_records_fork(struct queue_machine *m);

/* --- mqtt_changes.c --- */

/* Applies an operation on the port's own session. Returns an enum reply_code. */
uint8_t mqtt_record_change(struct queue_machine *m, struct machine_port *port, const struct command_mqtt *c,
                           struct effects *effects);

/* --- mqtt_share.c --- */

/* Adds a member without searching for its client. It must have an expiry. */
void mqtt_share_append(struct queue *q, struct mqtt_member member);

/* The same for a command. If the last member `is_leaving` a queue without consumers, the queue is deleted. */
void mqtt_share_change(struct queue_machine *m, struct queue *q, struct mqtt_member member, bool is_leaving,
                       struct effects *effects);

/* Tells the queues of the session's shared subscriptions that it ends. */
void mqtt_shares_leave(struct queue_machine *m, const struct mqtt_record *s, struct effects *effects);

/* --- mqtt_retained.c --- */

/* Returns true if a message of `size` bytes may become the topic's retained one. `v` may be NULL. */
bool mqtt_retained_fits(const struct mqtt_vhost *v, struct slice topic, uint64_t size,
                        struct mqtt_retained_limits limits);

/* Adds a topic that the vhost does not have, with a zeroed letter. The caller fills that and counts its bytes. */
struct mqtt_retained *mqtt_retained_create(struct mqtt_vhost *v, struct slice topic, uint64_t serial);

/* Removes the topic's message, if there is one. */
void mqtt_retained_remove(struct queue_machine *m, struct mqtt_vhost *v, struct slice topic,
                          enum removal_reason reason);
/* Returns whether the topic has a message. */
bool mqtt_retained_exists(const struct mqtt_vhost *v, struct slice topic);

/* Returns the position of the first topic above `topic`. */
struct sorted_cursor mqtt_retained_after(const struct mqtt_vhost *v, struct slice topic);
/* Returns the message at the cursor and advances it, or returns NULL at the end. */
const struct mqtt_retained *mqtt_retained_next(const struct mqtt_vhost *v, struct sorted_cursor *cursor);

/* Applies MQTT_OP_BARRIER, and replies. */
void mqtt_retained_barrier(struct queue_machine *m, struct machine_port *port, uint64_t number,
                           const struct command_mqtt *c, struct effects *effects);

/* Applies MQTT_OP_FETCH, and replies. */
void mqtt_retained_fetch(struct queue_machine *m, struct machine_port *port, uint64_t number,
                         const struct command_mqtt *c, struct effects *effects);

/* Removes damaged messages by their serials, and returns how many. */
uint64_t mqtt_retained_discard(struct queue_machine *m, const struct content_range *range);

/* --- mqtt_checkpoint.c --- */

/* Appends the state to `out`. Without a checkpoint, it leaves out where contents are stored, as a digest needs it. */
void mqtt_state_encode(struct queue_machine *m, struct checkpoint *c, struct buf *out, struct fiber *f);

/* Call it after ports, queues and forwarded messages are restored. Fails `r` if the bytes are damaged. */
void mqtt_state_restore(struct queue_machine *m, struct reader *r);

/* Returns false and fills `err` if an invariant is broken. */
bool mqtt_state_check(struct queue_machine *m, struct err *err);

/* Appends the session's packet IDs as two counted lists. */
void mqtt_record_put_ids(const struct mqtt_record *s, struct buf *out);

#endif
