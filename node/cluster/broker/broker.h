/* The broker of one shard: where sessions, topology and groups meet.
 *
 * Thread:   its shard. Lifetime: broker_create() .. broker_destroy(). No socket, no clock: time and carriers are given,
 *           so the simulator runs this code as it is.
 * It puts three rooms together: node/queue/port has clients' connections and their ports, node/queue/leader the groups that this
 * shard leads, node/cluster/control the cluster. leaders.c knows who leads, topology_spread.c gives each shard its copy. */
#ifndef WARREN_NODE_BROKER_BROKER_H
#define WARREN_NODE_BROKER_BROKER_H

#include "node/cluster/control/control.h"
#include "node/queue/leader/leader.h"
#include "node/queue/mail/post.h"
#include "node/queue/port/connections.h"

struct broker *broker_create(const struct broker_params *params);
void broker_destroy(struct broker *b);

/* Makes a group of this shard known. machine: the queue machine, or for group 0 the meta machine. */
void broker_add_group(struct broker *b, struct group *group, struct store *store, struct queue_machine *queues,
                      struct meta_machine *meta, struct effects *effects);

/* Before the group is closed; it does not lead. */
void broker_remove_group(struct broker *b, uint32_t group);

/* --- from the group's shell --- */
/* The group, which belongs to this shard, was recreated. The leaders of its earlier generations are ignored from now on. */
void broker_note_generation(struct broker *b, uint32_t group, uint32_t generation);
void broker_leading(struct broker *b, uint32_t group, uint64_t term, bool leads);
void broker_effects(struct broker *b, uint32_t group);
/* The meta machine changed this shard's topology (shard 0), or a sibling's mail did. */
void broker_topology_applied(struct broker *b, uint64_t index, struct slice command);
/* Passes the commands of the entry on to the other shards in one mail, so that none acts on a part of an entry. */
void broker_topology_entry_applied(struct broker *b);

/* --- carriers' other end --- */
void broker_mail(struct broker *b, struct mail *m); /* from a sibling; moves */
void broker_frame(struct broker *b, uint8_t node, struct blob *blob, uint32_t offset, uint32_t size);
void broker_node_up(struct broker *b, uint8_t node, uint32_t epoch);
void broker_node_down(struct broker *b, uint8_t node, bool dead);

/* --- the turn --- */
void broker_turn(struct broker *b, uint64_t now_ms); /* posts chunks, offers waiting ones, deadlines */
/* Has `observer` (NULL: nobody) called once in each turn, after the groups have applied what is committed. It may read
 * their machines, and must not change anything. */
void broker_observe(struct broker *b, void (*observer)(struct broker *b, void *arg), void *arg);
void broker_call_observer(struct broker *b);
bool broker_has_work(const struct broker *b); /* chunks or mail that another broker_turn() would move */
uint64_t broker_deadline_ms(const struct broker *b);
void broker_set_idle(struct broker *b,
                     bool idle); /* nothing has happened for a while: deadlines are looked at once a second */
/* While this node's disk is stalled, its stream readers are served by the leaders and not by its own replicas. */
void broker_set_disk_stalled(struct broker *b, bool stalled);

/* --- what others ask; more of it is in the headers of the rooms --- */

/* Asks the other nodes about each of this shard's groups that has no known leader. Call it once a second. */
void broker_search_leaders(struct broker *b);
/* Returns true if `group` is a queue group that has had time for an election, and no node reports a leader of it. */
bool broker_group_is_led_nowhere(const struct broker *b, uint32_t group);
/* Returns true, and sets `group`, if clients should avoid this node because it knows no leader of that group. This
 * applies to the meta group, and to a queue group unless it is a spare group or broker_group_is_led_nowhere(). */
bool broker_misses_leader(const struct broker *b, uint32_t *group);
/* Returns true if the cluster has been set up, and every group that has a leader anywhere has a known one. */
bool broker_ready(const struct broker *b);
struct queue_machine *broker_queues(struct broker *b,
                                    uint32_t group); /* NULL if the group is not on this shard and node */
struct group *broker_group(struct broker *b, uint32_t group);

#endif
