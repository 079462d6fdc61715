/* Inside the router: members (members.c) and where groups are (placed.c). */
#ifndef WARREN_ROUTER_MEMBERS_INTERNAL_H
#define WARREN_ROUTER_MEMBERS_INTERNAL_H

#include "router/custody.h"
#include "router/replicas.h"
#include "router/topology_internal.h"

/* How the members' commands use the fields of a command: .epoch says which. */
enum members_action {
    ACTION_TELL = 1,
    ACTION_STATE,
    ACTION_SEEDED,
    ACTION_PLACE,
    ACTION_ADD_REPLICA,
    ACTION_REMOVE_REPLICA,
    ACTION_COUNT_REPLICAS,
    ACTION_LEAD,
    ACTION_LEVEL,
    ACTION_ADMIT,
    ACTION_WITNESS,
    ACTION_CANCEL_LEAVE,
    ACTION_SETTINGS = 20,
    ACTION_CONFIRM_CUSTODY,
    ACTION_RELEASE_QUEUE,
    ACTION_NOTE_FORWARDING,
    ACTION_ANNOUNCE_VOTER_CHANGE,
};

struct placed_group {
    struct placed placed;
    struct placement_order order;
    struct custody custody;
    uint64_t founders;         /* of a spare group */
    bool classed;              /* a spare group that is for somebody */
    struct replica_wish class; /* ... with this wish */
};

struct members {
    bool seeded;
    uint8_t replicas;
    uint16_t level;
    bool has_old_retention; /* derived by retention_update_rules() */
    struct member of[MEMBERS_MAX];
    struct slice settings[MEMBERS_MAX]; /* owned lists (cluster_settings.h): the cluster's, then by node */
    struct placed_group *groups;        /* the meta group and the spare groups included */
};

/* members.c: copies as much of `text` as fits into `size` bytes with a terminating zero. */
void members_keep_text(char *to, size_t size, struct slice text);

/* admit.c */
void members_admit(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r);
void members_remove(struct topology *t, uint8_t node);
void members_note_epoch(struct topology *t, uint8_t node, uint32_t epoch);

/* lives.c: call it when a member has turned out to be a witness, or has been removed. */
void lives_follow_members(struct topology *t);

/* cluster_settings.c */
void cluster_settings_record(struct topology *t, const struct topology_command *c, bool change,
                             struct topology_result *r);
void cluster_settings_follow_members(struct topology *t); /* Call it when a node may have ceased to be a server. */
/* Sets a key of the cluster's list that no server records. */
void cluster_settings_set_fact(struct topology *t, const char *key, const char *value);
void cluster_settings_close(struct members *members);
void cluster_settings_unshare(struct members *members); /* Gives a shallow copy lists of its own. */
void cluster_settings_encode(const struct topology *t, struct buf *b);
bool cluster_settings_restore(struct topology *t, struct reader *r);

/* custody.c */
void custody_note_placement(struct topology *t, uint32_t group,
                            struct slice nodes); /* before it replaces the old one */
void custody_note_deletion(struct topology *t, uint32_t group, uint64_t queue_id);
void custody_note_unknown_past(struct topology *t); /* Any spare group may have deleted queues. */
void custody_note_upgrade(struct topology *t, uint16_t old_level);
void custody_note_policy_change(struct topology *t, struct slice vhost); /* Call it before the change. */
/* The same before `value` is set. An import sets many policies in one entry, and this searches only once for them. */
void custody_note_policy_set(struct topology *t, struct slice vhost, struct slice value);
/* Call it before a queue's arguments change, because they may take its dead-letter exchange away. */
void custody_note_arguments_change(struct topology *t, const struct queue_record *queue);
void custody_change(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r);
bool removal_guard_permits(const struct topology *t, const struct topology_command *c, struct topology_result *r);
void custody_encode(const struct topology *t, struct buf *b);
bool custody_restore(struct topology *t, struct reader *r);

/* placed.c. False: no such action. */
bool placed_change(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r);
void placed_classify(struct topology *t, uint32_t group, const struct replica_wish *wish);
void placed_encode(const struct topology *t, struct buf *b);
bool placed_restore(struct topology *t, struct reader *r);

#endif
