/* Where the shards of a node keep their logs, and the way to another number of shards.
 *
 * Group g lies on shard g % shards, and a shard has one log for all its groups. So another number means other logs: what the
 * old ones hold is copied to new ones beside them, and one small file, `shards` in data_dir, says which of both count. A node
 * that is killed in between goes on with the old ones, and begins the copy anew. The groups' checkpoints stay where they are.
 *
 *     warren shards 2 side b        shard-0.b/, shard-1.b/, reached-0.b, reached-1.b
 *
 * Side a has the names without an end: those of a node that never changed its number. Format: docs/internals/formats/shards.md.
 * Thread: any; all functions block. Before the shards open. */
#ifndef WARREN_REPLICATION_CLUSTER_LAYOUT_H
#define WARREN_REPLICATION_CLUSTER_LAYOUT_H

#include <stddef.h>
#include <stdint.h>

#include "replication/sys/fs.h"

enum { LAYOUT_SHARDS_MAX = 63, LAYOUT_PATH_MAX = 600 };

enum layout_side { LAYOUT_A, LAYOUT_B };

struct layout {
    uint16_t shards; /* 0: nobody knows which logs count; layout_change() */
    uint8_t side;    /* enum layout_side */
};

static inline uint8_t layout_other_side(const struct layout *layout)
{
    return layout->side == LAYOUT_A ? LAYOUT_B : LAYOUT_A;
}

/* "log", "replicas", or "" for the folder itself. */
void layout_path(char path[static LAYOUT_PATH_MAX], const char *data_dir, uint8_t side, uint16_t shard, const char *name);
void layout_reached_path(char path[static LAYOUT_PATH_MAX], const char *data_dir, uint8_t side, uint16_t shard);

/* ERR_NOT_FOUND: it was never written; then it is side a, and others know the number. */
int layout_read(struct fs *fs, const char *data_dir, struct layout *layout, struct err *err);
int layout_write(struct fs *fs, const char *data_dir, const struct layout *layout, struct err *err);

/* Gives each shard its file `reached` if it has none (reached.h). */
int layout_create_reached(struct fs *fs, const char *data_dir, const struct layout *layout, struct err *err);

/* Deletes the other side: what an interrupted change left, or what a change came from. Call layout_verify() first. */
void layout_clean(struct fs *fs, const char *data_dir, const struct layout *layout);

struct layout_change {
    struct fs *fs;
    const char *data_dir;
    uint32_t group_count;   /* the meta group included */
    uint64_t log_file_size; /* of the new logs */
};

/* Checks `layout` against the files that are there, and deletes nothing. Returns ERR_CORRUPT if the shards' files belong to
 * another number of shards, or if the other side has logs while this side is incomplete or older. With `has_reached`, each
 * shard must have its file `reached`. */
int layout_verify(const struct layout_change *change, const struct layout *layout, bool has_reached, struct err *err);

/* Reads each shard's log, and stores its log_end() in `ends`. Fails if a start would refuse the log. */
int layout_read_ends(const struct layout_change *change, const struct layout *layout, uint64_t *ends, struct err *err);

/* Brings the data to `shards` shards. When it fails the old logs count as before, and nothing of them is changed:
 *   ERR_NO_SPACE    `err` says how much is wanted
 *   ERR_NOT_FOUND   the node's first start did not come to its end
 *   others          what the old logs say: a start with them says it, too
 * But with layout->shards == 0 the disk did not say which count: the node must not start. */
int layout_change(const struct layout_change *change, struct layout *layout, uint16_t shards, struct err *err);

#endif
