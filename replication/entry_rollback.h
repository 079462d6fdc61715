/* The flag with which a leader says that its group may have lost committed entries, because the disks were put back from
 * copies (docs/internals/formats/entry.md). Thread: any. */
#ifndef WARREN_REPLICATION_ENTRY_ROLLBACK_H
#define WARREN_REPLICATION_ENTRY_ROLLBACK_H

#include "replication/entry.h"

/* Sets the flag in a result of entry_header_with_wall() that is not shared yet. */
void entry_header_mark_rollback(struct part header);
/* Returns whether the flag is set. Accepts any entry. */
bool entry_follows_rollback(const struct entry *e);

#endif
