/* `warrend --salvage`: makes the damaged data of a single node usable again, with all that is still intact
 * (docs/internals/decisions/0052-salvage.md).
 *
 * Thread: any, while the node is stopped and its data directory is locked. It blocks. */
#ifndef WARREN_NODE_RECOVERY_SALVAGE_H
#define WARREN_NODE_RECOVERY_SALVAGE_H

#include "node/runtime/shard/shard.h"

/* This file exists until warrenctl has exported the queues without a name, which a start would delete. */
#define SALVAGE_PROGRESS_NAME "salvaging"

/* Prints what it does and what is lost as JSON. The files that it replaces move to `damaged-N` in the data directory, where N
 * is `aside_number`. With 0, it changes nothing.
 *
 * Returns ERR_REFUSED for a member of a cluster, which must not forget what it has acknowledged. After any other failure,
 * or a crash, it can be called again. */
int salvage_data(struct node_settings *settings, unsigned aside_number, struct err *err);

/* Does the same for the data of a former member of a cluster, so that its replicas can be exported. `settings->data_dir` is
 * the folder to which that data has moved, and no node may run on it again. Returns ERR_REFUSED unless it is such a folder. */
int salvage_replaced_data(struct node_settings *settings, unsigned aside_number, struct err *err);

#endif
