/* The file `tokens`, which stores the state of replication/link/tokens.h.
 *
 * Thread: any, while no shard runs. All functions block. */
#ifndef WARREN_NODE_ENGINE_TOKEN_FILE_H
#define WARREN_NODE_ENGINE_TOKEN_FILE_H

#include "replication/cluster/layout.h"
#include "replication/link/tokens.h"

/* Loads the file into the new `t`, if it exists. Returns ERR_CORRUPT if it is damaged. */
int token_file_load(struct tokens *t, struct fs *fs, const char *data_dir, struct err *err);

/* Writes the file if the state has changed. A failure never makes a node look outdated. */
int token_file_save(struct tokens *t, struct fs *fs, const char *data_dir, struct err *err);

/* Writes the bytes of tokens_begin_save(). An executor may call it while the shards run. */
int token_file_write(struct fs *fs, const char *data_dir, struct slice bytes, struct err *err);

/* Reads the WALs, seals the last token and saves it. This must succeed before layout_change(), because new WALs count
 * their positions from the start. */
int token_file_seal(struct tokens *t, const struct layout_change *data, const struct layout *layout, struct err *err);

#endif
