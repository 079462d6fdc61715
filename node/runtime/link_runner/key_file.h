/* The file `link-key` in the data directory, from which a node without a secret derives the key for uri_seal.h. It is not
 * replicated, so no backup, archive or standby has it.
 *
 * Thread: any; it blocks. */
#ifndef WARREN_NODE_LINKS_RUNNER_KEY_FILE_H
#define WARREN_NODE_LINKS_RUNNER_KEY_FILE_H

#include "node/runtime/link_runner/uri_seal.h"
#include "node/runtime/shard/node.h"

/* Adds the file's key to `seal`, behind its other keys. If `has_static_shovels` and there is no key at all, creates the
 * file. If that fails, it logs a warning, and the key lasts until the node stops. */
void key_file_load(struct uri_seal *seal, const struct node_settings *settings, bool has_static_shovels);

#endif
