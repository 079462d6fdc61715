/* The catalogue of the data that a node has set aside (docs/operate/recovery.md#data-that-was-set-aside).
 *
 * An entry is a folder with all that lies in it. Its name is its path from the data directory: `retired/G-TERM`, `damaged-N`,
 * `truncated/G-INDEX`, `aside-N` or `../NAME.aside-N`. The folders themselves are the only record, so those of every release are
 * listed. aside_nameless.h adds entries of another kind.
 *
 * Thread: any. The functions block, except for aside_judge(). All results are new references. */
#ifndef WARREN_NODE_RUNTIME_RECOVERY_ASIDE_CATALOGUE_H
#define WARREN_NODE_RUNTIME_RECOVERY_ASIDE_CATALOGUE_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* Returns the entries, oldest first, each with `name`, `path`, `reason`, `time` and `inode`. Its `version` changes with the
 * folder. */
json_t *aside_list(const char *data_dir);

/* Returns the entry with this name, borrowed from the list, or NULL. */
json_t *aside_find(const json_t *entries, const char *name);

/* Stores the path of the entry with this name, or returns false. */
bool aside_locate(const char *data_dir, const char *name, char *path, size_t size);

/* Returns the disk space of the files and folders in `folder` that `includes` accepts, or of all if that is NULL. */
uint64_t folder_bytes(const char *folder, bool (*includes)(const char *name));

/* Deletes the folder of an entry. It follows no symbolic link, and enters no other file system. */
int aside_delete(const json_t *entry, struct err *err);

/* Reads the folder of an entry, and returns its `bytes` and `replicas`. It changes nothing. Damaged data can fail an
 * assertion, so a running node calls it in a process of its own.
 *
 * A replica has `folder`, `group`, `cluster` and `messages`. Its `index`, `term` and `history` identify the log entry with which
 * it got its last message or, in the meta group, its last command. A replica that is not wholly readable has a `problem`, null
 * in `messages`, and its last readable log entry. Data that belongs to no readable replica is listed as one without a `group`.
 * Replicas without messages are left out, except for those of the meta group. The end of a log has the `reason` "truncated"
 * instead of a log entry. */
json_t *aside_examine(const char *folder);

/* Sets `cluster_lacks` in an entry and its replicas: "nothing", "unconfirmed", "definitions", "messages" or "unknown". The
 * caller has set `is_in_history` in each replica for which the leader of its group has replied. An entry without `replicas` is
 * unknown. */
void aside_judge(json_t *entry);

/* Returns whether an entry that has been judged may hold the last copy of a confirmed message, as far as the
 * cluster can tell. */
bool aside_may_have_last_copy(const json_t *entry);

#endif
