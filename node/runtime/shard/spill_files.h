/* The temporary files for bodies that clients do not read (node/queue/client/output_spill.h). They are in the data
 * directory but have no name, so they vanish with the process, and they keep no file descriptor open.
 *
 * Thread: the shard's. A thread of their own, which starts with the first file, writes and deletes them. */
#ifndef WARREN_NODE_RUNTIME_SHARD_SPILL_FILES_H
#define WARREN_NODE_RUNTIME_SHARD_SPILL_FILES_H

struct shard;
struct spill_files;

/* Lets the shard's pool use files. Its engine must be open. */
struct spill_files *spill_files_open(struct shard *s);
/* Call it after the engine has closed, while the loop still runs. `files` may be NULL, and is freed with its last file. */
void spill_files_close(struct spill_files *files);

#endif
