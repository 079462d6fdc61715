/* Inside the room: what its files share. Not for other rooms. */
#ifndef WARREN_NODE_LEADER_LEADER_INTERNAL_H
#define WARREN_NODE_LEADER_LEADER_INTERNAL_H

#include "base/check.h"
#include "base/map.h"
#include "base/mem.h"
#include "node/queue/leader/cleaner.h"
#include "node/queue/leader/forward.h"
#include "node/queue/leader/handovers.h"
#include "node/queue/leader/in_sync.h"
#include "node/queue/leader/lag.h"
#include "node/queue/leader/leader.h"
#include "node/queue/port/port.h"

enum {
    BROKER_TOPOLOGY_WAIT_MS = 2000, /* the longest wait of a reply: for its own node, or after a change of a policy */
    BROKER_RECONCILE_MS = 300,      /* after deletes: how soon the leader looks for queues that are gone */
    BULK_BYTES = 128 << 10,         /* a delivery above this is large: a link cuts it into pieces */
};

/* The way of large deliveries to one node (bulk.c). */
struct bulk {
    struct map_u64 ports; /* that may have something on it */
    struct mail *outbox;  /* their effects of this carry; NULL: none */
    uint64_t refused_ms;  /* since when other groups have used up the connection's share; 0: they have not */
};

/* The requests that this replica serves (reads.h). */
enum { READ_KINDS = 4 };
struct reads {
    struct map_u64 by_key[READ_KINDS];
    struct list waiting;
    struct list local, remote, queued_remote; /* Those that read the disk, and other nodes' that wait for their turn. */
    struct part large;                        /* large_cache.c; holds a reference */
    uint64_t large_key, large_used_ms;
    uint64_t sent_bytes; /* See host_take_read_bytes(). */
    /* range_reads.c */
    struct list fetches; /* struct fetch */
    size_t fetch_count;
    struct list queued; /* of them, those that wait for their turn on the disk */
    unsigned running;
};

/* Queues that the topology has and the machine may lack (births.c): a ring, by numbers that only rise. */
struct births {
    uint64_t *queues;
    size_t capacity;
    size_t head, proposed, end; /* those before `proposed` were, by this leader */
    uint64_t newest;
};

/* backpressure.c */
struct backpressure {
    struct lag lag;
    uint64_t outrun_ms; /* since when publishers are ahead of the running checkpoint; 0: they are not */
    bool on;
    bool holding;  /* chunks in host.waiting ... */
    bool passable; /* ... behind which others have come, that need not wait for the next turn */
};

struct host {
    struct broker *broker;
    uint32_t id;
    struct group *group;
    struct store *store;
    struct queue_machine *queues; /* NULL for the meta group */
    struct meta_machine *meta;
    struct list awake_link;       /* struct broker.awake */
    struct effects *effects;      /* filled by the machine's apply */
    struct effects answers;       /* filled by a hello */
    const struct host_gate *gate; /* NULL: always open */
    bool is_elected;
    struct list gated_hellos; /* struct mail; they wait until the gate opens, because a port says hello once per term */
    bool leads;               /* It is elected and not passive. */
    uint64_t term;
    bool lease_restart_due, unused_ignored; /* legacy_lease.c */
    struct list waiting;                    /* struct mail: chunks the group had no room for */
    struct backpressure backpressure;
    struct in_sync in_sync;
    uint64_t large_port;       /* whose chunk goes in pieces ... */
    bool large_makes_queues;   /* ... and all others wait for it */
    struct map_u64 backlogs;   /* port -> struct backlog: deliveries that cannot go yet (load.c) ... */
    struct list held_backlogs; /* ... because the link to their node has enough to do */
    bool has_unreadable_deliveries;
    uint64_t unreadable_queue, unreadable_noted_ms; /* of the last log line about an unreadable message */
    struct mail **outbox_nodes;                     /* per node: effects of this carry, NULL if none */
    uint64_t addressed;                             /* bit per node: there may be such effects, here or in its bulk */
    struct mail **outbox_shards;                    /* per sibling shard */
    struct bulk *bulks;                             /* per node; NULL until the first large delivery */
    struct list held; /* meta group: struct held, replies that wait for the nodes to apply (meta_wait.c) */
    uint64_t applied_by[BROKER_NODES_MAX]; /* meta group: topology index each node has applied */
    uint64_t lost_at[BROKER_NODES_MAX];    /* meta group: the last answered topology index when its connection broke */
    uint64_t lacks[BROKER_NODES_MAX];      /* meta group: it is not awaited until it has applied this topology index */
    uint8_t former_leader;                 /* meta group: 0 once it has reported to this leader */
    uint64_t former_leader_heard_ms;
    uint64_t leased_until_ms[BROKER_NODES_MAX]; /* meta group: the end of the last topology lease of each node */
    uint64_t inherited_leases_end_ms;           /* meta group: of the leases of earlier leaders; 0 until the first turn */
    uint64_t held_due_ms; /* meta group: meta_wait_deadline_ms() while replies are held */
    struct births births;
    bool has_led;
    bool reconcile_wanted;
    bool has_reported_lost_queue;
    bool configure_wanted;
    uint64_t settings_version;        /* policy_version() that queues are looked at with; 0: not yet */
    uint64_t settings_cursor;         /* of the walk over the changed queues (router/queue_changes.h) */
    uint64_t settings_settled_cursor; /* The second walk has passed the queues before this one. */
    bool settings_walking;
    bool settings_unsent;             /* some of it is in `system` */
    uint64_t settings_again_ms;       /* when to walk once more; 0: it was done */
    struct map_u64 settings_proposed; /* queues whose settings were proposed since the last such walk */
    uint64_t damaged_ms;              /* when it last led with a damaged file; 0: never */
    bool sync_wanted, resume_wanted;  /* COMMAND_SYNC is to follow the walk */
    uint64_t inherited_index;  /* the newest topology index that earlier leaders have used; 0 once it is reached */
    uint64_t inherited_queue;  /* the highest ID of a queue that they have created; 0 once it is reached */
    uint64_t resume_ticket;    /* broker_topology_ticket() from after the suspension; 0: none is taken */
    uint64_t inherited_ticket; /* broker_topology_ticket() for that; 0: none is taken */
    struct list early;         /* struct mail: chunks from nodes that know a newer policy */
    uint64_t registry_seen;    /* registry_version() that half messages were last checked with */
    uint64_t reconcile_at_ms;
    uint64_t reconciled_queue;   /* the topology's last queue ID when the leader last looked for deleted queues */
    struct chunk_writer system;  /* commands of the system (port 0) of this turn */
    struct list doomed;          /* doomed.c */
    struct list committed;       /* committed.c: in the order of their letters ... */
    struct map_u64 committed_by; /* ... and the last of each port */
    struct forwarding forwarding;
    struct handovers handovers;
    /* legacy_forward.c */
    uint64_t dead_letter_cursor; /* highest number taken up */
    uint64_t dead_letter_done;   /* up to here nothing waits for its targets */
    bool dead_letter_wake;
    struct list dead_letters;        /* struct dead_letter, rising numbers */
    uint64_t dead_letter_bytes;      /* of their contents */
    struct port **dead_letter_ports; /* per target group */
    struct map_u64 missed_refusals;  /* ports of groups to which a refusal could not be sent */
    struct reads reads;
    struct cleaner cleaner;
    struct selector_reads *selector_reads; /* NULL: no scan is under way */
};

/* selector_reads.c: searches queues for the messages that consumers' selectors match. */
void selector_reads_turn(struct host *h);
uint64_t selector_reads_deadline_ms(const struct host *h); /* of the next turn; UINT64_MAX: none is needed */
void selector_reads_stop(struct host *h);

/* host.c: logs that a message of this queue could not be read, but not for each retry. */
void host_note_unreadable(struct host *h, uint64_t queue, const struct err *err);

/* carry.c: effects to ports, wherever they are */
void carry_effects(struct host *h, struct effects *effects);
void carry_welcome(struct host *h, uint64_t port, struct effects *effects);
void carry_effect(struct host *h, const struct effect *e); /* one, to its port; goes out with carry_flush() */
void carry_flush(struct host *h);
/* Sends the delivery reports for the offsets of a stream that this replica gives to a reader. */
void carry_read_reports(struct host *h, uint64_t queue, uint64_t first, uint64_t end);

uint8_t carry_node(struct broker *b, uint64_t port); /* where it lives; 0: nobody knows */

/* bulk.c; `node` is never this one */
bool bulk_is_large(const struct broker *b, uint64_t bytes);
uint64_t bulk_queued(const struct host *h, uint8_t node);        /* bytes that wait on the link */
bool bulk_has_port(struct host *h, uint8_t node, uint64_t port); /* what it hears next must take that way */
bool bulk_add_port(struct host *h, uint8_t node,
                   uint64_t port); /* with an empty outbox; false: it could lose its order */
void bulk_forget_port(struct host *h, uint8_t node, uint64_t port); /* one that it has, and that is closed */
void bulk_close(struct host *h);

/* doomed.c: queues that go by themselves, and who is told when they are gone */
void doomed_delete(struct host *h, uint64_t queue);
void doomed_keep(struct host *h, const struct effect *e); /* until the deletions before it are done; copies */
bool doomed_keep_hello(struct host *h, struct mail *m);   /* false: none is under way. Else moves */
void doomed_turn(struct host *h);
bool doomed_has_work(const struct host *h);
void doomed_abandon(struct host *h);

/* committed.c: commits of half messages are answered when the message is in its queues */
void committed_keep(struct host *h, uint64_t letter /* 0: behind the port's last */, const struct effect *answer);
bool committed_holds(const struct host *h, uint64_t port); /* what it hears next must wait, too */
void committed_turn(struct host *h);
void committed_abandon(struct host *h);

/* host.c */
void host_answer_hello(struct host *h, const struct mail *m); /* now, whatever is under way */
void host_take_chunk(struct host *h, struct mail *m);         /* proposes it, now or when there is room; moves */
void host_wake(struct host *h); /* it has turns again; by who puts something where a turn looks for it */
/* Returns true while a chunk that changes queue settings has not yet entered the group's log in full. */
bool host_settings_are_queued(const struct host *h);
void host_propose(struct host *h, struct blob *chunk, bool configures); /* of the system; moves */
/* Proposes a chunk of a replay or of the cleaner, and takes over the reference. It can be very large, so the system's other
 * chunks may pass it: all clients of the group would have to wait behind new settings that waited for it. */
void host_propose_copies(struct host *h, struct blob *chunk);

/* backpressure.c */
void backpressure_look(struct host *h); /* after each entry, and in each turn while it is holding */
bool backpressure_has_work(const struct host *h);
bool backpressure_holds(const struct host *h, const struct mail *chunk);

/* births.c */
void births_again(struct host *h);         /* a new leader: all that may be missing */
bool births_wait(const struct host *h);    /* some are to be proposed, before any chunk of a port ... */
bool births_are_due(const struct host *h); /* ... or now, since none came */
void births_propose(struct host *h);
void births_close(struct host *h);

/* reap.c */
void reap_configure_missing(struct host *h); /* looks at all queues of the topology */
void reap_unused(struct host *h); /* a new leader: queues whose deletion the one before may not have asked for */

/* load.c: contents that lie in segments, and links that are full. True: the effect was taken (kept until it may go, in
 * order). False: it may go now; if its content was in the cache, it is filled in (borrowed). */
bool load_defer(struct host *h, struct effect *e);
void load_turn(struct host *h);                  /* for links that have room again */
void load_forget(struct host *h, uint64_t port); /* it says hello: it is told anew what it has missed */
void load_retry(struct host *h);                 /* deliveries whose content was unreadable */
void load_abandon(struct host *h);

/* reads.c */
void host_seek(struct host *h, struct mail *question); /* MAIL_SEEK; moves */
/* Where a reader would begin (queue_machine_seek()), an age counted from this very moment. */
bool host_find_place(struct host *h, uint64_t queue, uint8_t from, uint64_t value, uint64_t *offset, uint64_t *ms);
void reads_open(struct host *h);
void reads_tick(struct host *h);
void reads_close(struct host *h);

/* meta_wait.c */
bool meta_wait_hold(struct host *h, struct mail *m, uint8_t node); /* true: kept; node 0: for a port of this node */
void meta_wait_abandon(struct host *h);

/* settings.c */
void settings_start(struct host *h);
void settings_inherit(struct host *h); /* checks again whether the meta group has lost what this group has used */
void settings_tick(struct host *h);
void settings_stop(struct host *h);
void settings_turn(struct host *h);
/* True if the topology is as new as any that the group has acted on, and its settings are written for all queues. */
bool settings_are_current(const struct host *h);
/* False while the queues are suspended: the topology may still have queues that were deleted long ago. */
bool settings_are_confirmed(const struct host *h);
void settings_sync(struct host *h, bool resume); /* writes COMMAND_SYNC; the settings must be current */
/* Returns true, and takes the chunk, if its sender knows a policy that this leader has not proposed yet. */
bool settings_hold(struct host *h, struct mail *chunk);
void settings_release(struct host *h); /* proposes the held chunks that may go now */
bool settings_has_work(const struct host *h);
bool settings_rest(const struct host *h); /* nor is there any to come, unless a policy changes */

/* legacy_lease.c: returns true if a queue that the machine has reported unused is not to be deleted yet */
bool lease_ignore_unused(struct host *h);
void lease_begin_term(struct host *h);
/* Call in each turn. Restarts all leases once, if the term began with the data of an old release. */
void lease_restart_after_upgrade(struct host *h);

/* forget.c: proposes COMMAND_FORGET for messages whose exchange or vhost is deleted */
void forget_deleted_owners(struct host *h);

/* legacy_forward.c */
void dead_letter_start(struct host *h);
void dead_letter_stop(struct host *h);
void dead_letter_turn(struct host *h);
void dead_letter_tick(struct host *h);           /* now and then: target groups that say nothing are asked */
bool dead_letter_has_work(const struct host *h); /* some to take up, or one that all its targets have */

#endif
