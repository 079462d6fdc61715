/* Reads the state of a replica that Raft does not run, up to the end of its log.
 *
 * Thread: that of the log and the store; blocks. */
#ifndef WARREN_NODE_RECOVERY_OFFLINE_H
#define WARREN_NODE_RECOVERY_OFFLINE_H

#include "node/queue/machine/queue_machine.h"
#include "replication/group/replay.h"
#include "router/topology.h"

/* Returns a file system that drops the writes with which a log and a store settle their files when they open. */
struct fs offline_read_only_fs(void);

/* Returns a new topology, or NULL if the checkpoint is unreadable. If an entry is, the topology ends before it. Both
 * failures set `err`. `group_count` includes the meta group and the spare groups. `log` may be NULL. */
struct topology *offline_load_topology(uint32_t group_count, uint32_t spare_count, struct log *log,
                                       const struct store *store, struct err *err);

/* Fills the new machine `queues`, in which the messages of the log stay in memory. The store must run its jobs inline. */
int offline_replay_queues(struct queue_machine *queues, uint32_t group, struct log *log, struct store *store,
                          struct err *err);

/* The same, but calls `watch` with the position of the checkpoint once that is restored, and then after each command. `log`
 * and `watch` may be NULL. */
typedef void offline_watch(void *arg, uint64_t index, uint64_t term);
int offline_watch_queues(struct queue_machine *queues, uint32_t group, struct log *log, struct store *store,
                         offline_watch *watch, void *arg, struct err *err);

/* Fills the new machine `queues`, and writes a checkpoint, so that `store` has every message. The store must be a copy,
 * and run its jobs inline. `log` may be NULL. */
int offline_load_queues(struct queue_machine *queues, uint32_t group, struct log *log, struct store *store,
                        struct err *err);

/* Writes a checkpoint with the index, term and configuration of `m`. The store must run its jobs inline. */
int offline_write_checkpoint(struct machine machine, struct store *store, const struct store_manifest *m,
                             struct err *err);

#endif
