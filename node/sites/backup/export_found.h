/* Makes the lines of an export from the messages that a search of a running cluster has found
 * (docs/reference/message-api.md).
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_BACKUP_EXPORT_FOUND_H
#define WARREN_NODE_BACKUP_EXPORT_FOUND_H

#include "node/sites/backup/export_line.h"

/* Changes the reply to a search with `exact` and the encoding base64 into the reply to one with `export`. Its list
 * `queues` is empty, and the caller adds the lines of the messages' queues to it. */
void export_found_convert(json_t *reply, struct slice vhost, uint64_t now_ms);

#endif
