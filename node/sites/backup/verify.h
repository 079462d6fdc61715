/* Proves that a backup is complete and undamaged (docs/reference/backup-tools.md).
 *
 * Thread: any. It blocks. It holds the topology and one queue group in memory at a time. */
#ifndef WARREN_NODE_BACKUP_VERIFY_H
#define WARREN_NODE_BACKUP_VERIFY_H

#include <jansson.h>

#include "replication/sys/fs.h"

/* Returns a new JSON object. If its key "ok" is true, it summarises the backup. Otherwise "problems" lists every damaged
 * file. `index_path` is NULL for the folder's own index. */
json_t *backup_verify(struct fs *fs, const char *folder, const char *index_path);

#endif
