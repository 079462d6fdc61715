/* The temporary files for the bodies that a shard's clients do not read (node/queue/client/output_spill.h).
 *
 * Thread: the shard's. The executor writes and deletes the files. */
#ifndef WARREN_NODE_QUEUE_PORT_UNREAD_FILES_H
#define WARREN_NODE_QUEUE_PORT_UNREAD_FILES_H

#include "node/queue/port/temporary_file.h"
#include "replication/sys/executor.h"

struct broker;
struct unread_files;

struct unread_files_params {
    struct broker *broker;
    struct executor *executor;
    struct temporary_space space;
};

/* Lets the broker's pool use files. Borrows what the parameters point to. */
struct unread_files *unread_files_open(const struct unread_files_params *params);
/* Ends the use of the broker and the executor, which must still report its jobs. `files` is freed with its last file. */
void unread_files_close(struct unread_files *files);
/* Closes the connections whose files keep a disk alarm on. Call it about once a second. */
void unread_files_tick(struct unread_files *files);

#endif
