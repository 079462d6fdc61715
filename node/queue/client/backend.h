/* What a session asks of the broker behind it, and nothing more: the channel never learns where a queue is.
 *
 * Thread: the session's shard. The functions marked "answered" return at once; the answer comes later, once, through
 * session_reply() with the same channel (possibly from inside the call). At most one question is open per channel,
 * besides those of declare_ahead().
 * All other functions are carried out in order and have no answer but the events named. Slices are borrowed for
 * the call. */
#ifndef WARREN_NODE_PROTOCOL_BACKEND_H
#define WARREN_NODE_PROTOCOL_BACKEND_H

#include "node/access/auth/outside.h"
#include "node/formats/message/marks.h"
#include "node/queue/machine/annotations.h"
#include "node/queue/machine/close_command.h"
#include "node/queue/machine/credit.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/mqtt_command.h"
#include "node/queue/machine/reply.h"
#include "node/queue/machine/team.h"
#include "router/route.h"
#include "router/topology.h"

/* The broker's side of a channel: holds its ports. */
struct backend_channel;
struct command_kafka_group;
struct stream_query;
struct command_partition;

/* A message on its way to queues. */
struct publish {
    struct slice vhost;
    struct content content;
    uint8_t flags; /* ENQUEUE_PERSISTENT */
    uint8_t priority;
    uint64_t ttl_ms;                 /* UINT64_MAX: none */
    const struct amqp_marks *marks;  /* NULL: none */
    const struct enqueue_half *half; /* NULL: no half message; else the route has its store and nothing else */
    /* Of a large message: the body lies in it, behind CHUNK_SPACE free bytes, and nobody changes it any more. The backend may
     * keep it by reference, and write in front of the body. NULL: the body is to be copied. */
    struct blob *space;
};

/* What is counted over the whole cluster, as far as this shard has heard; of a node, by its name, only if it has such a
 * limit. */
enum backend_census {
    BACKEND_CONNECTIONS_OF_VHOST,
    BACKEND_CONNECTIONS_OF_USER,
    BACKEND_CHANNELS_OF_USER,
    BACKEND_CONNECTIONS_OF_NODE,
    BACKEND_CHANNELS_OF_NODE,
};

enum { BACKEND_CODES = 32 /* of the stream protocol, from 0 on: those that are counted */ };

/* A reader of a log. */
struct backend_reader {
    uint32_t id; /* chosen by the session, unique in the channel, above 0 */
    uint32_t group;
    uint64_t queue;
    uint8_t from;      /* enum log_from (node/queue/machine/log_command.h) */
    uint64_t value;    /* offset; ms since 1970; ms before now */
    uint32_t bytes;    /* of a piece, about */
    struct slice name; /* behind the offset that is stored under it, if there is one; may be empty */
    bool wants_newest; /* see session_piece() */
    bool refuses_new_name; /* as in struct command_seek */
    const uint64_t *position; /* the consumer's next offset, valid until the read ends; NULL: it is not listed */
};

/* Messages that were delivered from a stream, and acknowledged. */
struct backend_reads {
    uint64_t deliver, deliver_no_ack, ack;
};

enum route_currency {
    ROUTE_IS_CURRENT, /* The topology has every change that was answered before the message arrived. */
    ROUTE_WAITS,
    ROUTE_TIMED_OUT, /* The meta group has not confirmed the topology within the timeout. */
};

struct use;

struct backend {
    void *self;

    /* This shard's copy; read directly for routes, passive declares and cached answers. */
    struct topology *(*topology)(void *self);
    /* `loopback` says whether the peer's address is a loopback address. */
    bool (*login)(void *self, struct slice user, struct slice password, bool loopback);
    /* The same for a user whose certificate was verified: it must exist, and may come from there. */
    bool (*admit)(void *self, struct slice user, bool loopback);
    /* May it come from there, whoever vouches for it? */
    bool (*may_come)(void *self, struct slice user, bool loopback);
    /* What an HTTP server has said to a question of node/access/auth/outside.h, if it was asked lately. `tags` may be NULL. */
    enum auth_word (*outside)(void *self, struct slice question, struct slice *tags);
    /* Answered when outside() knows. */
    void (*ask)(void *self, struct backend_channel *c, struct slice question);
    /* Returns the latest reply if it was still valid at `since_ms` or has come later. Otherwise returns AUTH_UNKNOWN and
     * asks in the background, a few questions at a time. Not answered: the caller tries again later. */
    enum auth_word (*prefetch)(void *self, struct slice question, uint64_t since_ms);
    /* How a login of this user from this address went; returns for how long (ms) a no shall wait. */
    uint32_t (*logged_in)(void *self, struct slice address, struct slice user, bool welcome);
    /* This shard's; who may do what. */
    struct auth *(*auth)(void *self);
    uint64_t (*count)(void *self, enum backend_census what, struct slice name);
    void (*entered)(void *self, struct slice user, struct slice vhost); /* the connection is open, and counts */
    void (*refused)(void *self, uint16_t code); /* a client of the stream protocol was told this code: it is counted */
    void (*count_reads)(void *self, uint64_t stream, const struct backend_reads *reads); /* adds to its statistics */
    /* Lists the session under this key until use_end() (use_index.h). May be NULL. */
    void (*uses)(void *self, struct use *use, uint64_t key);

    /* --- channels --- */
    struct backend_channel *(*channel_open)(void *self, uint16_t channel);
    /* Closes all its ports: consumers detach, what is unacked is requeued. Forgets open questions. True: there is nothing
     * to wait for. Else session_parted() comes when the queues have what it published and what it held, and those that
     * went with its consumers are gone on every reachable node. */
    bool (*channel_close)(void *self, struct backend_channel *c);
    /* The client has gone without a word, before its channels are closed: it may be back already, and have declared the
     * auto-delete queues that it consumes. NULL: it makes no difference. */
    void (*lost)(void *self);
    /* The client has asked for the channel_close() that follows. NULL: it makes no difference. */
    void (*orderly)(void *self, struct backend_channel *c, enum orderly_close kind);
    /* The connection ends: its exclusive queues are deleted. The same answer, with channel 0. Called once, last. */
    bool (*leave)(void *self);

    /* --- publishing --- */
    /* Hands the message to the queues and stores of `route` (there is one). Returns how many session_confirm() calls
     * will come for `tag`, one per group. The content is copied. */
    unsigned (*publish)(void *self, struct backend_channel *c, const struct route *route, const struct publish *message,
                        uint64_t tag);

    /* Reserves the bytes of a commit in the vhost's storage quota, until settle_commit(). If they have to wait, pauses the
     * session's input for a moment and returns false. NULL: there are no quotas. */
    bool (*reserve_commit)(void *self, uint64_t bytes);
    void (*settle_commit)(void *self, uint64_t bytes);

    /* --- transactions --- */
    /* While `holds`, publish(), settle(), modify() and store_offset() only add to the channel's transaction, and the tag
     * of a publish must be 0. */
    void (*hold)(void *self, struct backend_channel *c, bool holds);
    /* Returns 0 if another message may be added now. Otherwise, ask again after so many session_confirm() calls for
     * `tag`. They do not come from inside this call. */
    unsigned (*pace_commit)(void *self, struct backend_channel *c, uint64_t tag);
    /* Commits that transaction. Returns false if it is empty. Otherwise one session_confirm() comes for `tag`, but not
     * from inside this call: either all of it has taken effect, or nothing has. Until then, nothing may be held. */
    bool (*commit)(void *self, struct backend_channel *c, uint64_t tag);
    /* Drops that transaction instead. */
    void (*roll_back)(void *self, struct backend_channel *c);

    /* As blob_create(), for a large body that is gathered frame by frame. NULL: that one does. */
    struct blob *(*large_blob)(void *self, size_t size);

    /* --- settling: dseqs of one group, both ends included. So many acks may wait a moment before the client runs out of
     * deliveries: `spare` --- */
    void (*settle)(void *self, struct backend_channel *c, uint32_t group, uint64_t first, uint64_t last,
                   uint8_t outcome, uint32_t spare);
    /* Like settle(), with annotations or a time for the next delivery. */
    void (*modify)(void *self, struct backend_channel *c, uint32_t group, const struct command_modify *modify);
    /* Returns false if too many commands wait to give one more delivery a copy of the same annotations. NULL: never. */
    bool (*admits_annotations)(void *self);
    /* Returns the number of groups that have not yet committed the channel's settlements and stored offsets. Each of them
     * calls session_confirm() for `tag` when it has, but not from inside this call. NULL: they take effect at once. */
    unsigned (*confirm_settlements)(void *self, struct backend_channel *c, uint64_t tag);
    /* Sets the credit of a consumer with ATTACH_CREDIT, at any time after the call to attach(). session_credit() answers. */
    void (*credit)(void *self, struct backend_channel *c, uint32_t group, const struct command_credit *credit);
    /* basic.qos global: over all consumers of the channel; told to every group the channel talks to, now and later. */
    void (*limit)(void *self, struct backend_channel *c, uint32_t prefetch);
    /* The channel belongs to the shovel or federation link `id` (node/queue/machine/link_port.h). A call with `ordered` also
     * resumes its publishes after a refusal. */
    void (*link)(void *self, struct backend_channel *c, uint64_t id, bool ordered);

    /* An operation of an MQTT session. It is answered if mqtt_op_is_replied(). Otherwise one session_confirm() comes for
     * `tag`, unless that is 0. */
    void (*mqtt)(void *self, struct backend_channel *c, uint32_t group, const struct command_mqtt *command,
                 uint64_t tag);
    /* Asks a replica for a page of retained messages (node/formats/mqtt/retained_page.h), until session_piece()
     * brings it. It cancels the channel's earlier request, and an empty `request` does only that. */
    void (*read_retained)(void *self, struct backend_channel *c, uint32_t group, struct slice request);
    /* Asks the leader for the ready messages of a queue from the position `from` on, until session_piece() brings them for
     * the reader `id` (browse_page.h). read_end() cancels the request. */
    void (*browse)(void *self, struct backend_channel *c, uint32_t id, uint32_t group, uint64_t queue, uint64_t from);

    /* --- answered --- */
    /* See node/queue/machine/kafka_group_command.h. With a reply code, the outcome is unknown. */
    void (*kafka_group)(void *self, struct backend_channel *c, uint32_t group,
                        const struct command_kafka_group *command);
    void (*attach)(void *self, struct backend_channel *c, uint32_t group, const struct command_attach *attach);
    void (*detach)(void *self, struct backend_channel *c, uint32_t group, uint32_t consumer);
    void (*get)(void *self, struct backend_channel *c, uint32_t group, uint64_t queue,
                bool no_ack); /* session_deliver with consumer 0, then the reply */
    void (*purge)(void *self, struct backend_channel *c, uint32_t group, uint64_t queue);
    /* `declare`: carried out if the queue has just gone; NULL: then the answer is 404. */
    void (*stat)(void *self, struct backend_channel *c, uint32_t group, uint64_t queue,
                 const struct topology_command *declare);
    /* A change of the topology: committed, and applied on every reachable node. QUEUE_DECLARE also makes the queue in
     * its group (reply: a = ready, b = consumers); QUEUE_DELETE empties it there first (flags DELETE_IF_*; reply:
     * a = messages lost). */
    void (*change)(void *self, struct backend_channel *c, const struct topology_command *command, uint8_t delete_flags);
    /* The same for BIND, UNBIND or a QUEUE_DECLARE that is not exclusive, but the channel may ask more before the answer,
     * which says `ahead`. NULL: they go one by one. */
    void (*declare_ahead)(void *self, struct backend_channel *c, const struct topology_command *command);
    /* Answered when this shard's topology is as new as the meta leader's was when asked. Before a client is told
     * "not found". */
    void (*refresh)(void *self, struct backend_channel *c);
    /* What the channel has published waits for groups that go on applying what others, or it, sent before. */
    bool (*moves)(void *self, struct backend_channel *c);
    /* True while refresh would teach nothing: the meta leader is in touch, and was asked once since. Lets an
     * unroutable message be judged at once. */
    bool (*topology_is_fresh)(void *self);
    /* Judges whether a message that had arrived at `arrived_ms` may take `route`. `is_repeat`: the topology was refreshed for
     * it. After ROUTE_WAITS, await_route() is answered when it is time to route it again. NULL: it always may. */
    enum route_currency (*judge_route)(void *self, const struct route *route, uint64_t arrived_ms, bool is_repeat);
    void (*await_route)(void *self, struct backend_channel *c, const struct route *route);
    /* True while the topology does not name this process yet, so it may be as old as the last checkpoint. NULL: never. */
    bool (*topology_predates_start)(void *self);
    /* Returns the constant reason why clients are refused in the site's role (router/site.h), or NULL. May be NULL. */
    const char *(*refuses_clients)(void *self);
    /* As far as this shard knows, this node leads the group. */
    bool (*leads)(void *self, uint32_t group);
    /* The same of any node. NULL: all groups are led. */
    bool (*led)(void *self, uint32_t group);
    /* Returns the node that leads the group as far as this shard knows, or 0. May be NULL, together with the next. */
    uint8_t (*leader)(void *self, uint32_t group);
    /* Returns true if that node is this one, or is connected to it. */
    bool (*reaches)(void *self, uint8_t node);

    /* --- logs --- */
    /* A batch of entries; its slices are copied. One session_confirm() comes for `tag`; 0: none. */
    void (*append)(void *self, struct backend_channel *c, uint32_t group, const struct command_append *batch,
                   uint64_t tag);
    /* Copies the command. session_appended() brings its result for `tag`, possibly more than once, and then one
     * session_confirm() follows. Neither is called from inside this call. */
    void (*partition)(void *self, struct backend_channel *c, uint32_t group, const struct command_partition *command,
                      uint64_t tag);
    /* Answered: a = the offset where it begins, b = ms before which nothing is wanted, or 0. Then pieces come for read_more(). */
    void (*read)(void *self, struct backend_channel *c, const struct backend_reader *reader);
    /* One more piece: session_piece(), once there is one. The first may begin before the wanted offset. */
    void (*read_more)(void *self, struct backend_channel *c, uint32_t id);
    void (*read_end)(void *self, struct backend_channel *c, uint32_t id); /* nothing comes after it */
    /* Replaces the channel's query for the same group with a copy of this one (stream_query.h). */
    void (*query_streams)(void *self, struct backend_channel *c, const struct stream_query *query);
    /* Answered: a = what the log keeps under this name (enum log_memory); REPLY_EMPTY: nothing. */
    void (*recall)(void *self, struct backend_channel *c, uint32_t group, uint64_t queue, uint8_t memory,
                   struct slice name);
    /* Answered: a = the offset of the next message that is published to the stream, or that of its last batch. */
    void (*stream_end)(void *self, struct backend_channel *c, uint32_t group, uint64_t queue, bool last_batch);
    /* Keeps a reader's place by its name. */
    void (*store_offset)(void *self, struct backend_channel *c, uint32_t group, uint64_t queue, struct slice name,
                         uint64_t offset);
    /* Answered: the reader, which need not read yet, is in a team of its log; session_activate() says when it is active. */
    void (*join)(void *self, struct backend_channel *c, uint32_t group, const struct command_join *member);
    /* It leaves, or (`stays`) has stopped, as session_activate() told it, and waits for its turn again. */
    void (*part)(void *self, struct backend_channel *c, uint32_t group, uint32_t reader, bool stays);

    /* A token unique for ever for this connection (owner of exclusive queues) and random bytes for generated names. */
    uint64_t (*connection_token)(void *self);
    void (*random_bytes)(void *self, void *bytes, size_t size);
};

/* The answer to a question. reply_code 0: yes. Else AMQP's code; `text` is the whole reply text if the broker knows
 * it (else empty: the session composes RabbitMQ's). `code` is enum reply_code of node/queue/machine/effect.h. */
struct backend_reply {
    uint16_t reply_code;
    uint8_t code;
    union reply_result result;
    uint64_t queue_id;
    uint32_t group;
    bool created;
    bool ahead; /* to declare_ahead() */
    struct slice text;
};

#endif
