/* The members of the cluster and where each group's replicas belong: a part of the topology, changed by its commands.
 *
 *                  join                     leave                     all replicas moved
 *     (unknown) -----------> IN <-> DRAINING ------> LEAVING -------------------------------> GONE
 *                             ^------- called off -----+
 *                             +----------------------- forget (it is dead) ------------------->
 *
 * Only member_admit_command() gives the ID of a GONE member to another node (decision 28). Pure.
 * Thread: the owner's shard. */
#ifndef WARREN_ROUTER_MEMBERS_H
#define WARREN_ROUTER_MEMBERS_H

#include "router/topology.h"

enum {
    MEMBERS_MAX = 64,
    MEMBER_ZONE_MAX = 63,
    MEMBER_TAG_MAX = 63,   /* of the name of a tag */
    MEMBER_TAGS_MAX = 255, /* of all tags */
    MEMBER_DATA_ID_SIZE = 16,
    MEMBER_EPOCH_BLOCK = 4096,
    PLACED_MAX = 9
};
/* Feature levels (decision 11). The cluster works at the lowest level of its members and never goes back. It serves no
 * clients below LEVEL_OLDEST_PEER, and its background tasks wait for topology_level_is_supported(). Only code that reads
 * or replays stored data names a lower level (tests/lint/old_levels.py). */
enum {
    LEVEL_BEFORE_VERSION_1 = 12,            /* release 89d7b1b4 */
    LEVEL_OF_VERSION_1 = 13,                /* all formats that version 1.0 adds */
    LEVEL_OF_VERSION_1_1 = 14,              /* all formats that version 1.1 adds */
    LEVEL_OF_VERSION_1_2 = 15,              /* all formats that version 1.2 adds */
    LEVEL_OF_VERSION_1_3 = 16,              /* all formats that version 1.3 adds */
    LEVEL_OLDEST_PEER = LEVEL_OF_VERSION_1_2, /* Older nodes are refused. */
    LEVEL_NOW = LEVEL_OF_VERSION_1_3
};
enum member_state { MEMBER_UNKNOWN, MEMBER_IN, MEMBER_DRAINING, MEMBER_LEAVING, MEMBER_GONE };

/* What is known of the successive holders of a node ID. */
struct member_history {
    uint32_t generation;           /* how often the cluster has assigned the ID; 0 if a configuration chose it */
    uint32_t epoch_block;          /* the highest known epoch, divided by MEMBER_EPOCH_BLOCK */
    uint32_t removal;              /* the ID's last removal was the cluster's n-th */
    uint32_t knows_removals_below; /* The holder was running after all removals with a lower number. */
};

struct member {
    struct member_history history;
    uint8_t state;
    bool witness;                         /* It votes, but stores no messages and never leads. */
    uint16_t level;                       /* of its program; 0: not told yet */
    uint8_t data_id[MEMBER_DATA_ID_SIZE]; /* of its disk; zero: not told yet */
    char name[TOPOLOGY_NAME_MAX + 1], address[TOPOLOGY_NAME_MAX + 1], zone[MEMBER_ZONE_MAX + 1];
    char tags[MEMBER_TAGS_MAX + 1]; /* node_tags.*: NAME=VALUE, a line each */
};

/* Where a group's replicas belong; the first should lead. The witness is not listed (node/cluster/control/witness.c). */
struct placed {
    uint8_t count;
    uint8_t nodes[PLACED_MAX];
};

/* What an operator said about a group's replicas; it goes before what its queues want. */
struct placement_order {
    uint8_t count;          /* copies; 0: as usual */
    uint64_t with, without; /* bits of nodes */
    uint8_t leader;         /* should lead, wherever the group's first place is; 0: as usual */
};

struct replica_wish; /* replicas.h */

const struct member *topology_member(const struct topology *t, uint8_t node);   /* never NULL */
const struct placed *topology_placed(const struct topology *t, uint32_t group); /* never NULL; count 0: not decided */
bool topology_group_is_there(const struct topology *t, uint32_t group); /* a spare group is not, before its birth */
/* Not spare. A node without a leader of one of these serves badly; a spare one may have a single replica, and be away
 * with it, which is the matter of its queues alone. */
bool topology_group_is_usual(const struct topology *t, uint32_t group);
/* A spare group: the nodes that begin it, as bits; 0: it is not born, or was there from the start. */
uint64_t topology_founders(const struct topology *t, uint32_t group);
/* What a spare group is for; NULL: it is none, or for nobody yet. */
const struct replica_wish *topology_class(const struct topology *t, uint32_t group);
const struct placement_order *topology_order(const struct topology *t, uint32_t group); /* never NULL */
uint8_t topology_member_by_name(const struct topology *t, struct slice name); /* of those that count; 0: nobody */
struct slice member_tag(const struct member *m, const char *tag);             /* data NULL: it has none of that name */
uint32_t topology_usual_replicas(const struct topology *t); /* cluster.replicas when the cluster was made; 0: unknown */
bool topology_members_seeded(const struct topology *t);     /* what the configuration says of members counts no more */
uint16_t topology_level(const struct topology *t); /* that the cluster works at; 0: a new one, before all have told */
uint16_t topology_level_of_members(const struct topology *t); /* the lowest; 0: somebody has not told */
bool member_counts(const struct member *m);                   /* IN or DRAINING: replicas belong there */
bool member_is_current(const struct member *m);               /* It has joined, and has not been removed. */
uint32_t topology_member_count(const struct topology *t);     /* of current members */
/* Returns true if the data is of a release before LEVEL_OLDEST_PEER, and the cluster has not raised its level yet. */
bool topology_awaits_upgrade(const struct topology *t);
/* Returns true if all formats and commands of LEVEL_OLDEST_PEER may be written. That is not so while the topology awaits
 * an upgrade, nor before a new cluster has chosen its level. */
static inline bool topology_level_is_supported(const struct topology *t)
{
    return topology_level(t) >= LEVEL_OLDEST_PEER;
}
/* Returns the witness, or 0 if the cluster has none that stays. */
uint8_t topology_witness(const struct topology *t);
/* Returns the current or removed member with this data directory, or 0. */
uint8_t topology_member_by_data_id(const struct topology *t, const uint8_t data_id[static MEMBER_DATA_ID_SIZE]);
/* Returns true if the ID was never used, or if its holder was removed and no placement names it any more. */
bool topology_id_is_free(const struct topology *t, uint8_t node);
/* Returns the epoch after which a member that has not started yet begins. It is 0 unless the ID is reused. */
uint32_t member_first_epoch(const struct member *m);

struct member_admission {
    uint8_t node;   /* a free ID */
    uint8_t former; /* the member that is replaced, or 0 */
    uint16_t level;
    struct slice name, address;
    const uint8_t *data_id;
};
/* Adds a member under the next generation of an ID, and removes `former` in the same step. The new member inherits a
 * drain and the placement orders of `former`. The command is refused if either ID changes hands first, and it is safe to
 * repeat. It borrows from `a`. */
struct topology_command member_admit_command(const struct topology *t, const struct member_admission *a);

/* Adds a member (state IN), or tells its name, address, zone, tags (set .kind) and level (set .group) anew; refused
 * when its number belongs to another disk or was given up, or when its program knows less than the cluster works with.
 * An empty data id, level 0: it has not told yet. */
struct topology_command member_tell_command(uint8_t node, struct slice name, struct slice address, struct slice zone,
                                            struct slice data_id);
struct topology_command member_state_command(uint8_t node, enum member_state state);
/* Makes a leaving node an ordinary member again. It has no effect on a node that stays anyway. */
struct topology_command member_cancel_leave_command(uint8_t node);
/* Records that the present holder of the ID is a witness. */
struct topology_command member_witness_command(const struct topology *t, uint8_t node);
struct topology_command members_seeded_command(uint32_t replicas);
struct topology_command members_level_command(uint16_t level); /* refused unless every member knows it */
/* `placed` is borrowed. The first one of a spare group is its birth. */
struct topology_command members_place_command(uint32_t group, const struct placed *placed);
/* An operator's orders: a copy on that node, none there; so many (0: as usual, orders about nodes
 * are forgotten too). */
struct topology_command members_add_replica_command(uint32_t group, uint8_t node);
struct topology_command members_remove_replica_command(uint32_t group, uint8_t node);
struct topology_command members_count_replicas_command(uint32_t group, uint8_t count);
/* That node shall lead; 0: who should by placement. */
struct topology_command members_lead_command(uint32_t group, uint8_t node);

#endif
