/* Connects the temporary files of unread messages (node/queue/port/unread_files.h) to a shard and to the disk alarm.
 *
 * Thread: the shard's. A thread of their own, which starts with the first file, writes and deletes them. */
#ifndef WARREN_NODE_RUNTIME_SHARD_SPILL_FILES_H
#define WARREN_NODE_RUNTIME_SHARD_SPILL_FILES_H

#include "node/queue/port/temporary_file.h"

struct disk_room;
struct node;
struct shard;
struct spill_files;

/* Returns where the node keeps its temporary files. The result is valid as long as the node. Any thread. */
struct temporary_space spill_files_space(struct node *n);
/* Lets the shard's pool use files. Its engine must be open. */
struct spill_files *spill_files_open(struct shard *s);
/* Call it after the engine has closed, while the loop still runs. `files` may be NULL. */
void spill_files_close(struct spill_files *files);
/* Call it once a second. */
void spill_files_second(struct shard *s);
/* Call it on shard 0 with each measurement of the disk. */
void spill_files_note_disk(struct shard *s, const struct disk_room *room);

#endif
