/* The way of mail, and what it depends on: who this shard is, which nodes it hears, and who leads each group.
 *
 * `struct broker` is the broker of one shard as its rooms know it. What a room keeps for itself stands behind a pointer
 * that only this room looks into.
 *
 * Thread: its shard. No socket, no clock: time and carriers are given, so the simulator runs this code as it is. */
#ifndef WARREN_NODE_MAIL_POST_H
#define WARREN_NODE_MAIL_POST_H

#include "node/queue/machine/port_id.h"
#include "node/queue/mail/alarm_state.h"
#include "node/queue/mail/disk_offer.h"
#include "node/queue/mail/mail.h"
#include "router/topology.h"

struct bulk_memory;
struct foreground;
struct session_settings;
struct membership_params;

enum {
    BROKER_NODES_MAX = 64,
    BROKER_SHARDS_MAX = 64,    /* a power of two: a port's counter has its shard in its low bits */
    BROKER_ELECTION_MS = 3000, /* a group whose leader was lost counts as led for so long: another one is elected */
    BROKER_FIRST_ELECTION_MS = 15000, /* how long a starting node waits for the queue groups after the meta group */
    BROKER_NEW_SPARE_MS = 3000,       /* how long new queues may go to a new spare group that has no leader yet */
};

struct broker_io {
    void *self;
    void (*post)(void *self, uint16_t shard, struct mail *m); /* to another shard of this node; moves */
    void (*send)(void *self, uint8_t node, struct slice head, const struct part *parts,
                 uint32_t part_count); /* a MAIL_FRAME on this shard's link */
    bool (*connected)(void *self, uint8_t node);
    bool (*reaches)(void *self, uint8_t node, uint32_t group); /* as in engine_io; NULL: no node that was lost */
    /* Bytes on this shard's link that what the group says to the node has to wait for. A turn follows when they drain. */
    uint64_t (*queued)(void *self, uint8_t node, uint32_t group);
    /* Bytes of this way (mail_way()) that frames of other ways can pass there. */
    uint64_t (*queued_large)(void *self, uint8_t node, uint64_t way);
    uint64_t (*queued_total)(void *self, uint8_t node); /* Bytes of all ways. It may be NULL. */
    uint32_t (*peer_epoch)(void *self, uint8_t node);   /* 0: never seen */
    void (*epoch_gone)(void *self,
                       uint32_t epoch); /* the cluster gave this node up: the node must take a newer epoch */
    void (*random_bytes)(void *self, void *bytes, size_t size);
    uint64_t (*clock_ms)(void *self); /* wall clock, for x-death's time */
    void (*seed)(void *self,
                 struct buf *items); /* what a new cluster starts with (registry_seed_command()); NULL: nothing */
    void (*ask)(void *self, uint64_t id, struct slice question); /* of an HTTP server; then broker_outside_answered() */
    void (*note)(void *self, int level, const char *line);
    struct disk_offer (*disk_offer)(void *self); /* as in engine_io; NULL: no disk space is reserved */
};

struct broker_params {
    uint8_t node;
    uint32_t epoch;
    uint16_t shard, shard_count;
    uint32_t group_count; /* the meta group included */
    struct topology *topology;
    const struct broker_io *io;
    const struct session_settings *session_settings;
    uint32_t node_timeout_ms;         /* a node silent for so long is declared down: its ports close */
    uint64_t disconnected_timeout_ms; /* its consumers go earlier, of queues without a time of their own; 0: no */
    uint64_t question_timeout_ms;     /* a question without an answer for so long gets 541 */
    const char *const *local_users;   /* they may log in from loopback addresses only; ends with NULL; NULL: none */
    bool open_to_all;                 /* no users: for the simulator */
    const struct membership_params *membership;
    uint64_t pace_bytes; /* on their way to a node without an answer (node/queue/port/pace.h); 0: as many as usual */
    uint64_t bulk_bytes; /* a delivery above this is large (node/queue/leader/bulk.c); 0: as usual */
    uint64_t cleaner_bytes; /* the memory of the cleaner (node/queue/leader/cleaner.h); 0: its share of the watermark */
    struct bulk_memory *bulk_memory; /* in which clients' large bodies are gathered; may be NULL */
    const struct foreground *foreground; /* Large reads are throttled while it is active. It may be NULL. */
};

/* Bytes that are being read from segments for deliveries to one node. */
struct reading {
    uint64_t small, large;
};

struct leader {
    uint8_t node; /* 0: unknown */
    uint64_t term;
    uint64_t voters;              /* the servers, with a bit for each; 0: as placed. It is current only during an alarm. */
    uint64_t lost_ms;             /* since when; 0: it is known, or never was */
    uint64_t outage_ended_ms;     /* when it got its first leader, or one after more than an election; 0: never */
    uint64_t elsewhere_until_ms;  /* Until then, another node is known to reach a leader. */
    uint64_t first_leader_due_ms; /* of a spare group: it is not taken for new after this; 0: not yet placed */
};

struct broker {
    struct broker_params params;
    const struct broker_io *io;
    uint64_t now_ms;
    uint64_t tick_at_ms;
    bool idle;         /* broker_set_idle() */
    bool disk_stalled; /* broker_set_disk_stalled() */
    uint32_t epoch;
    struct leader *leaders;                   /* per group */
    uint64_t down_since_ms[BROKER_NODES_MAX]; /* 0: up or never seen */
    bool dead[BROKER_NODES_MAX];
    uint64_t witnesses;      /* a bit for each node that is known to be a witness, also before the topology says so */
    uint64_t meta_silent_ms; /* shard 0: the last deadline that the meta group's leader has missed */
    uint64_t meta_first_led_ms; /* when this node first knew a leader of the meta group; 0: not yet */
    bool has_caught_up;         /* with the topology, at any time since this process started */
    /* Mail for a group that this node leads, on this shard; moves. */
    void (*take_for_group)(struct broker *b, struct mail *m);

    void (*take_for_standby)(void *standby, struct mail *m); /* MAIL_STANDBY; moves. NULL: it is dropped. */
    bool (*awaits_recovery)(void *standby); /* Shard 0: the meta group was forced, and has yet to record that. May be NULL. */
    void *standby;

    struct alarm_state alarms;                /* node/queue/port */
    struct ports *ports;                      /* node/queue/port */
    struct host **hosts;                      /* node/queue/leader: per group, NULL when not on this shard */
    struct list awake;                        /* node/queue/leader: hosts that have something to do, or soon may */
    uint64_t settings_version;                /* node/queue/leader: policy_version() that all hosts know of */
    bool refreshed;                           /* node/queue/leader: the topology was confirmed since the last turn */
    uint64_t births_at_ms;                    /* node/queue/leader: new queues are proposed then; 0: there are none */
    uint64_t births_latest_ms;                /* ... and no later, however many follow */
    uint64_t connects_refused_ms;             /* node/queue/leader: when clients last could not connect; 0: never */
    uint64_t publishes_blocked_ms;            /* ... or could not publish */
    uint64_t peer_stalled_until_ms;           /* node/queue/leader: another node's disk counts as stalled until then */
    struct membership *membership;            /* node/cluster/control; NULL: no controller runs */
    struct reading reading[BROKER_NODES_MAX]; /* node/queue/leader */
    uint64_t peer_bytes_max;                  /* of large deliveries, and of large reads, for one node; 0: no budget */
    uint64_t cleaner_bytes;                   /* the cleaner's share of the watermark; 0: no budget */
    uint32_t cleaning_group;                  /* node/queue/leader: the group that runs the cleaner; 0: none does */
    bool seeding;                             /* node/cluster/control: what a new cluster starts with is on its way */
    uint64_t
        topology_done[BROKER_SHARDS_MAX]; /* node/cluster/broker: index this shard has applied; shard 0: all of them */
    uint64_t topology_told;               /* node/cluster/broker, shard 0: index told to the meta leader */
    uint8_t topology_told_to;
    struct lease_renewal *lease_renewal; /* node/cluster/broker */
    struct buf
        topology_commands; /* node/cluster/broker, shard 0: of the entry that is being applied, for the siblings */
    void (*observer)(struct broker *b, void *arg); /* node/cluster/broker: broker_observe() */
    void *observer_arg;
};

static inline uint16_t shard_of_group(const struct broker *b, uint32_t group)
{
    return (uint16_t)(group % b->params.shard_count);
}

static inline bool broker_is_witness(const struct broker *b, uint8_t node)
{
    return b->witnesses >> (node % BROKER_NODES_MAX) & 1;
}

static inline uint16_t port_shard(uint64_t id)
{
    return (uint16_t)(port_id_counter(id) & (BROKER_SHARDS_MAX - 1));
}

/* Towards the leader of the mail's group, from any shard; moves. Dropped when no leader is known. */
void broker_post_to_group(struct broker *b, struct mail *m);
/* MAIL_READ, towards a replica of the mail's group: this node's, or else the leader; moves. Between the shards of a node,
 * the mail's term is 1 if the sender knows that the disk is stalled. */
void broker_post_read(struct broker *b, struct mail *m);
void broker_send_mail(struct broker *b, uint8_t node, struct mail *m); /* on the link; frees the mail */

uint8_t broker_leader(const struct broker *b, uint32_t group); /* node; 0: unknown */
/* Whether clients may be told that the group is served: a leader is known, or was until a moment ago (a leadership that
 * changes hands is no reason to send clients away). */
bool broker_group_is_led(const struct broker *b, uint32_t group);
struct topology *broker_topology(struct broker *b);

void broker_note(struct broker *b, int level, const char *format, ...) __attribute__((format(printf, 3, 4)));

#endif
