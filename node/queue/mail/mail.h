/* Mail: what ports and groups say to each other, the same types whatever carries them.
 *
 * Three carriers: a call (same shard), a ring (another shard of this node), a link frame (another node). All promise:
 * in order per sender and receiver, at most once, loss told (a change of the leader table, leaders.h).
 *
 * All mail about a group passes the shard of that group on the sender's node and on the receiver's node, so its order
 * follows from the rings' and the links' order.
 *
 * Ownership: a struct mail moves with the post; mail_destroy() drops what it holds. Thread: its holder's. */
#ifndef WARREN_NODE_MAIL_MAIL_H
#define WARREN_NODE_MAIL_MAIL_H

#include "base/buf.h"
#include "base/list.h"
#include "node/queue/machine/effect.h"

/* Each comment names the member of struct mail's union, if the type has one, and then the contents of `part`. */
enum mail_type {
    /* from a port to its group's leader, and back */
    MAIL_CHUNK = 1, /* chunk; the chunk */
    MAIL_HELLO,     /* hello */
    MAIL_EFFECTS,   /* batch: effects for the ports of one shard or node */
    MAIL_WELCOME,   /* batch: the reply to the MAIL_HELLO of `port` */
    /* from a group's shard to its siblings, and from a new leader to every node */
    MAIL_LEADER, /* leader */
    /* from shard 0 to its siblings and back, and from every node to the meta group's leader */
    MAIL_TOPOLOGY,         /* topology; the commands of that entry, each counted */
    MAIL_TOPOLOGY_WHOLE,   /* topology; topology_encode() */
    MAIL_TOPOLOGY_APPLIED, /* topology */
    /* from each group's leader to the meta group's leader, and back (node/cluster/control/membership.c) */
    MAIL_GROUP_REPORT, /* report; for each member u8 node, u8 role, u8 1 if it has caught up */
    MAIL_GROUP_ORDER,  /* order */
    MAIL_EPOCH,        /* epoch: between the shards of a node */
    MAIL_CENSUS,       /* census; a shard's connection counts, or with a group the usage of vhosts */
    /* from the shard that declares an exclusive queue to the shard that has its owner, and back to `port` */
    MAIL_OWNER,    /* owner */
    MAIL_OWNER_IS, /* owner_reply */
    /* from a stream's reader to a replica or the leader, and back */
    MAIL_READ = 32,   /* read; le64 queue, le64 ms (it wants nothing older), le32 bytes, optional u8 "newest" */
    MAIL_PIECE,       /* piece; the range (replication/store/run.h) */
    MAIL_SEEK,        /* le64 queue, u8 enum log_from, le64 its value */
    MAIL_PLACE,       /* place */
    MAIL_META_SILENT, /* from shard 0 to its siblings: the meta group's leader has missed its heartbeat */
    /* between nodes (node/cluster/broker/leader_search.c) */
    MAIL_LEADER_QUERY, /* The sender has known no leader of the group since `term`. */
    MAIL_LEADER_REPLY, /* leader */
    MAIL_DISK_STALLED, /* to the leader of a queue group (node/queue/leader/lease_guard.c) */
    MAIL_STANDBY,      /* standby; the message (node/sites/standby/message.c) */
    /* between the shards 0 of all nodes, and within a node (node/cluster/broker/lease_renewal.c) */
    MAIL_LEASE_REQUEST, /* lease; `time_ms` is when it was sent. From a sibling, it asks shard 0 to obtain leases. */
    MAIL_LEASE_REPLY,   /* lease; the request's time, the topology index, and the voters if the leader makes a promise */
    MAIL_LEASE,         /* lease; from shard 0 to its siblings: the members of struct topology_lease */
    /* between any node and a group's leader (node/cluster/control/removal_check.c) */
    MAIL_QUORUM_REQUEST = 48, /* quorum */
    MAIL_QUORUM_REPLY,        /* quorum; four sets of nodes */
    MAIL_USAGE_HISTORY = 51,  /* from the meta group's leader to its possible successors; sizes and steady rates */
    /* to the meta group's leader (node/cluster/control/usage.c) */
    MAIL_READ_USAGE = 52, /* read_usage; from a replica that has served readers */
    MAIL_GROUP_USAGE,     /* group_usage; from the group's leader */
    MAIL_NODE_USAGE,      /* node_usage */
    MAIL_COPY_PROGRESS,   /* copy; from a replica that has no vote yet */
    /* from the other readers to a replica, and back */
    MAIL_RETAINED_READ = 56, /* browse; the request (node/formats/mqtt/retained_page.h) */
    MAIL_PAGE,               /* page; retained messages, or a browser's (node/queue/content/browse_page.h) */
    MAIL_BROWSE,             /* browse */
    MAIL_STREAM_QUERY,       /* query; see stream_mail.h */
    MAIL_STREAM_RESULTS,
    /* between any shard and shard 0 of every node (node/queue/port/disk_credit.c) */
    MAIL_DISK_REQUEST = 61, /* disk; the amounts */
    MAIL_DISK_GRANT,        /* the same */
    MAIL_KAFKA_CONSUMERS,   /* census; from any shard to all others (node/queue/port/kafka_consumers.h); the counts */
    MAIL_VOTERS,            /* voters; from a group's leader to every shard (node/cluster/broker/voters.c) */
    MAIL_TYPES,
};
#define READER_GONE UINT64_MAX /* in place of an offset: the stream does not exist */

struct mail {
    struct list link; /* the holder's */
    uint8_t type;
    uint8_t node;   /* the sender's */
    uint16_t shard; /* the sender's */
    uint32_t group;
    uint64_t term;        /* of the leader that the mail is for or from */
    uint64_t port;        /* the port that it is for or from, or a reader's key, which has the same form */
    uint64_t serial;      /* of a reader's request, which the reply repeats */
    bool avoids_own_disk; /* a reader's request from a shard that knows the disk to be stalled; not encoded */
    // clang-format off
    union {
        struct { uint64_t policy_index; bool configures_queues; } chunk;
        struct { uint64_t last_delivery; bool is_known; /* Commands of the port have been applied. */ } hello;
        struct { uint64_t bytes; bool is_bulk; /* It takes mail_bulk_way(). */ } batch;
        struct { uint8_t node; /* 0: unknown */ } leader;
        struct { uint64_t index; } topology;
        struct { uint64_t time_ms, index, nodes; } lease;
        struct { uint64_t configuration_index, connected_nodes; bool is_changing; } report;
        struct { uint64_t configuration_index; uint8_t action /* enum group_order */, node; } order;
        struct { uint64_t bytes, file_bytes, written_bytes; } group_usage;
        struct { uint64_t nodes; /* 0: the placed ones */ } voters;
        struct { uint64_t bytes; } read_usage;
        struct { uint64_t capacity_bytes; uint16_t cores; } node_usage;
        struct { uint64_t received_bytes, index; } copy;
        struct { uint32_t epoch; } epoch;
        struct { uint16_t shard; uint8_t node; } census; /* whose counts a sibling passes on */
        struct { uint64_t token, polled_ms; unsigned polls; } owner;
        struct { bool is_present; } owner_reply;
        struct { uint64_t offset; } read;
        struct { uint64_t next /* after the range, or READER_GONE */, stream_end; } piece;
        struct { uint64_t offset /* or READER_GONE */, not_before_ms; } place;
        struct { uint64_t way, entrance; uint32_t connection; uint8_t to_node; } standby;
        struct { uint64_t check, term, index; /* The entry that must be committed is 0 at first. */ } quorum;
        struct { uint64_t queue, position; uint32_t bytes_max; /* of a message; 0: any */ } browse;
        struct { uint32_t needed_bytes; /* in place of a page that exceeds that */ } page;
        struct { uint64_t min_term; /* of a leader that may reply */ } query;
        struct { uint16_t to_shard; } disk;
        struct { int fd; unsigned listener; } socket; /* These two stay within a node (node/runtime/shard). */
        struct { uint8_t node, bits; } alarm;
    };
    // clang-format on
    struct part part;       /* holds a reference */
    struct effects effects; /* holds its references */
};

struct mail *mail_create(uint8_t type);
/* Gives the mail a copy of `bytes` as its part, and closes that buffer. */
void mail_take_part(struct mail *m, struct buf *bytes);
void mail_destroy(struct mail *m);

/* Copies an effect into a mail, holding what it points to. */
void mail_add_effect(struct mail *m, const struct effect *e);

/* --- the link's form (docs/internals/formats/mail.md) --- */
enum {
    MAIL_FRAME = 16,   /* type of the link's frame */
    MAIL_GROUP_AT = 4, /* where its le32 group stands */
};
/* Appends the mail's bytes to `head`, but those that follow it without a copy (borrowed): a MAIL_CHUNK's part, or a large
 * content at the end. */
struct part mail_encode(const struct mail *m, struct buf *head);
/* What the mail with this head must stay in order with, as a number (replication/link/link.h): a port's words to its
 * group, or a group's words. */
uint64_t mail_way(struct slice head);
uint64_t mail_bulk_way(uint32_t group); /* of a group's large deliveries; its usual way is its number */
/* Reads a frame that lies in `blob`: parts in the mail refer to it. NULL: the bytes are no mail (a peer's fault). */
struct mail *mail_decode(struct blob *blob, uint32_t offset, uint32_t size);

#endif
