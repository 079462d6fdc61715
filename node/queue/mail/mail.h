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

#include "base/list.h"
#include "node/queue/machine/effect.h"

enum mail_type {
    /* port -> group */
    MAIL_CHUNK = 1, /* part: the chunk */
    MAIL_HELLO,     /* a: dseq in hand, b: 1 if commands of the port had been applied before */
    /* group -> port */
    MAIL_EFFECTS, /* effects for ports of one shard (ring) or one node (link); b: 1 on mail_bulk_way() */
    MAIL_WELCOME, /* the same, answering MAIL_HELLO of `port` */
    /* who leads: from the group's shard to its siblings (ring), from a new leader to every node (link) */
    MAIL_LEADER, /* a: node (0: unknown), b: generation */
    /* topology: from shard 0 to its siblings and back; from every node to the meta leader */
    MAIL_TOPOLOGY,         /* a: index; part: the commands of that entry, each counted */
    MAIL_TOPOLOGY_WHOLE,   /* a: index; part: topology_encode() */
    MAIL_TOPOLOGY_APPLIED, /* a: index; on a link: this node has applied up to there on all shards */
    /* membership (membership.c): from each group's leader to the meta leader, and back */
    MAIL_GROUP_REPORT, /* term; a: index of the configuration, b: 1 if one is on its way; part: per member u8 node,
                          u8 role, u8 1 if it has caught up */
    MAIL_GROUP_ORDER,  /* term: of the group's leader; a: enum group_order, b: node; port: index of the configuration */
    /* node-wide, between shards */
    MAIL_EPOCH, /* a: the node's new epoch; ports of older ones are gone */
    /* limits: from every shard to all others of the cluster */
    MAIL_CENSUS, /* part: its counts; on a ring a: whose shard, b: whose node */
    /* exclusive queues: from a shard where one is declared to the shard that has its owner, and back */
    MAIL_OWNER,    /* a: the owner's token, port: who asks, in a port's form */
    MAIL_OWNER_IS, /* a: 1 if it is there, port: the same */
    /* readers of logs and replicas */
    MAIL_READ =
        32, /* port: the reader's key, as a port's id; a: offset, b: serial of the wish; part: le64 queue, le64 ms (it
                       wants nothing older), le32 about so many bytes */
    MAIL_PIECE, /* port, b: the same; a: the offset behind the piece, or READER_GONE; term: the log's next offset;
                       part: the piece (replication/store/run.h) */
    /* a new reader and the log's leader */
    MAIL_SEEK,  /* port: the reader's key, b: serial; part: le64 queue, u8 enum log_from, le64 its value */
    MAIL_PLACE, /* port, b: the same; a: the offset where it begins, or READER_GONE; term: the ms before which it wants
                   nothing */
    /* from shard 0 to its siblings */
    MAIL_META_SILENT, /* the meta group's leader has missed its heartbeat */
    /* between nodes (node/cluster/broker/leader_search.c) */
    MAIL_LEADER_QUERY, /* The sender knows no leader of the group. term: of the last leader that it knew. */
    MAIL_LEADER_REPLY, /* The sender reaches a leader of the group. a: that leader. */
    /* to the leader of a queue group (node/queue/leader/lease_guard.c) */
    MAIL_DISK_STALLED, /* The sender's disk is stalled. */
    /* to any shard of any node (node/sites/standby/message.c) */
    MAIL_STANDBY, /* a: the destination, b: the sender, port: its way on a peer connection; part: the message */
    /* between any node and a group's leader (node/cluster/control/removal_check.c); older versions ignore both */
    MAIL_QUORUM_REQUEST = 48, /* port: the check; term, a: the entry that must be committed, or 0 at first */
    MAIL_QUORUM_REPLY,        /* the same; part: four sets of nodes */
    /* between an MQTT connection and a replica (node/formats/mqtt/retained_page.h) */
    MAIL_RETAINED_READ = 56, /* port: the request's key, as a port's id; part: the request */
    MAIL_RETAINED_PAGE,      /* port: the same; part: the page */
    /* from a queue browser to the leader, which replies with MAIL_RETAINED_PAGE (node/queue/content/browse_page.h) */
    MAIL_BROWSE, /* port: the request's key; a: the queue, b: the position */
    /* between a channel and a replica (stream_mail.h) */
    MAIL_STREAM_QUERY,   /* port: the query's key; a: the newest term that the sender knows, b: a serial number */
    MAIL_STREAM_RESULTS, /* port, b: the same */
    /* between any shard and shard 0 of every node (node/queue/port/disk_credit.c); version 1.0 ignores the request */
    MAIL_DISK_REQUEST = 61, /* port: the receiving shard; part: the fields */
    MAIL_DISK_GRANT,        /* the same */
};
#define READER_GONE UINT64_MAX /* the log is */

struct mail {
    struct list link; /* the holder's */
    uint8_t type;
    uint8_t node;   /* the sender's */
    uint16_t shard; /* the sender's */
    uint32_t group;
    uint64_t term; /* of the leader that the mail is for or from */
    uint64_t port;
    uint64_t a, b;
    struct part part;       /* holds a reference */
    struct effects effects; /* holds its references */
};

struct mail *mail_create(uint8_t type);

struct mail_read {
    uint64_t queue, offset, ms;
    uint32_t bytes;
    bool wants_newest;
};
/* Creates a MAIL_READ with this request. The caller fills in the group, the port and the serial number. */
struct mail *mail_create_read(const struct mail_read *read);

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
