/* What a node does about data that was copied, moved, or written under another configuration
 * (docs/reference/nodes.md).
 *
 * Thread: the main thread before the shards run, unless a function takes a shard. */
#ifndef WARREN_NODE_SHARD_COPIED_DATA_H
#define WARREN_NODE_SHARD_COPIED_DATA_H

#include "node/cluster/control/roster.h"
#include "node/runtime/engine/engine.h"
#include "node/runtime/shard/shard.h"

#define SINGLE_NODE_REFUSAL                                                                                          \
    "the data directory belongs to a single-node cluster, but the configuration names other nodes. Reset this node " \
    "so that it joins them, or start them empty so that they join it; see docs/reference/nodes.md"

#define NO_MEMBER_FOUND                                                                                             \
    "this node reaches no other member, and ignores their stored addresses because its data may have moved. Start " \
    "them, or put their current addresses in cluster.peers or cluster.join and restart this node"

enum { LINK_FRAME_ADDRESS = MAIL_FRAME + 6 /* u8 node, and its address in a reply */ };

/* Returns ERR_REFUSED if the cluster has recognised the data as an older copy. */
int copied_data_check(const struct node_settings *s, struct err *err);

/* Creates `s->tokens` from the data, after identity_check(). The caller destroys them, even after a failure. */
int copied_data_open(struct node_settings *s, struct err *err);

/* Erases the stored addresses if the data has moved. Call it when the engine of shard 0 has opened, before any dialling. */
void copied_data_record_location(const struct node_settings *s, const struct engine *engine);
/* Returns true if NO_MEMBER_FOUND applies. */
bool copied_data_finds_no_member(const struct shard *s);

/* Like member_files_read_roster(), but without the addresses from before a move. Use it to dial members. Thread: any. */
int copied_data_read_roster(const struct node_settings *s, struct roster *roster, struct err *err);

/* If the shard has no address for `node`, asks its peers. Only those that are connected to the node reply. */
void copied_data_ask_for_address(struct shard *s, uint8_t node);
/* Handles such a request or reply from `peer`. */
void copied_data_address_frame(struct shard *s, uint8_t peer, struct slice frame);

/* Before a forced recovery: keeps its writes from making an older copy look current. Does nothing to a damaged WAL. */
void copied_data_seal(const struct node_settings *s);
/* After a forced recovery: makes the node continue with its data, whatever its former peers say. */
int copied_data_force(const struct node_settings *s, struct err *err);

/* Passes the roster's members to the tokens. Call it on shard 0, at the start and then every second. */
void copied_data_note_members(struct shard *s);
/* Records that the data is outdated, and restarts the node. Returns false if it cannot write the record. Thread: any. */
bool copied_data_restart_outdated(struct node *node);
/* Call it in each turn of shard 0. If the node has turned out to be outdated, it records that and restarts the node. */
void copied_data_turn(struct shard *s);

/* Finds out whether SINGLE_NODE_REFUSAL applies. Call it when the shard has opened and has read its roster. */
void copied_data_find_single_node(struct shard *s);
/* Returns true while it applies, which is until the cluster has a second member. */
bool copied_data_is_single_node(const struct shard *s);

#endif
