/* The temporary files for the bodies that a shard's clients do not read (node/queue/client/output_spill.h).
 *
 * A file holds only the body. Its checksums stay in memory, because no later process reads it. It is open only while it
 * is written or read, so the files take no descriptors from the clients.
 *
 * Thread: the shard's. The executor writes and deletes the files. */
#ifndef WARREN_NODE_QUEUE_PORT_UNREAD_FILES_H
#define WARREN_NODE_QUEUE_PORT_UNREAD_FILES_H

#include <stdatomic.h>

#include "replication/sys/executor.h"
#include "replication/sys/fs.h"

#define UNREAD_FILE_PREFIX "unread-"

/* How long the files may keep a disk alarm on before their connections are closed. The second time is for connections
 * whose messages would not return to their queues. */
enum { UNREAD_ALARM_MS = 10000, UNREAD_ALARM_NO_ACK_MS = 60000 };

struct broker;
struct unread_files;

/* One for the node. Any thread. */
struct unread_totals {
    atomic_ullong bytes; /* of the files that have been written */
    /* The node sets these whenever it measures its disk. */
    atomic_ullong spare_bytes; /* that would be free above the limit without the files; 0 close to an alarm */
    atomic_bool keeps_alarm;   /* Its disk alarm would end without the files. */
};

struct unread_files_params {
    struct broker *broker;
    struct fs *fs;
    struct executor *executor;
    const char *directory;
    struct unread_totals *totals;
};

/* Deletes the files of an earlier process. It blocks, and ignores errors. */
void unread_files_delete_old(struct fs *fs, const char *directory);
/* Lets the broker's pool use files. Borrows what the parameters point to. */
struct unread_files *unread_files_open(const struct unread_files_params *params);
/* Ends the use of the broker and the executor, which must still report its jobs. `files` is freed with its last file. */
void unread_files_close(struct unread_files *files);
/* Closes the connections whose files keep a disk alarm on. Call it about once a second. */
void unread_files_tick(struct unread_files *files);

#endif
