/* A folder in which another cluster's checkpoint of one Raft group is collected, until it replaces a replica's files
 * (docs/internals/standby.md). Complete files survive a restart, and are reused for a newer checkpoint.
 *
 * Thread: any, but one at a time for each folder. The functions block, unless they say otherwise. Files are numbered as
 * in a snapshot transfer; `place` counts them from 0 in the order in which they must be completed. */
#ifndef WARREN_REPLICATION_STORE_BASE_FOLDER_H
#define WARREN_REPLICATION_STORE_BASE_FOLDER_H

#include "base/blob.h"
#include "replication/store/manifest.h"
#include "replication/sys/fs.h"

struct store;

enum { BASE_FOLDER_PATH_MAX = 440 };

struct base_folder {
    struct fs *fs;
    char path[BASE_FOLDER_PATH_MAX];
};

/* Which checkpoint a folder has. */
struct base_id {
    uint32_t timeline;
    uint64_t cut; /* 0: none */
};

static inline bool base_id_equal(struct base_id a, struct base_id b)
{
    return a.timeline == b.timeline && a.cut == b.cut;
}

struct base_file {
    uint32_t number, size;
};

/* These three are pure. base_file_place() returns false if the manifest names no such file. */
uint32_t base_file_count(const struct manifest *m);
struct base_file base_file_at(const struct manifest *m, uint32_t place);
bool base_file_place(const struct manifest *m, uint32_t number, uint32_t *place);

/* Sets `id` and appends the manifest if the folder has a complete checkpoint. Otherwise `id` is zero. Returns whether the
 * folder has any file. */
bool base_folder_load(const struct base_folder *f, struct base_id *id, struct buf *manifest);

/* Does not block, and runs on the store's shard. Appends what base_folder_prepare() needs to link the segments of `m` that
 * `store` has already. */
void base_folder_list_donors(const struct store *store, const struct manifest *m, struct buf *donors);

/* Makes the folder ready for the checkpoint `m`, and deletes the files that it does not need. Sets `present[place]` to
 * the bytes that are there already. A file that has all its bytes is complete. */
int base_folder_prepare(const struct base_folder *f, uint32_t timeline, const struct manifest *m, struct slice donors,
                        uint32_t *present, struct err *err);
/* Writes up to 64 parts, one after the other, into an incomplete file. */
int base_folder_write(const struct base_folder *f, const struct manifest *m, uint32_t place, uint32_t offset,
                      const struct part *parts, uint32_t count, struct err *err);
/* Syncs and verifies a file that has all its bytes. After an error, begin again with base_folder_prepare(). ERR_CORRUPT:
 * a checksum is wrong. */
int base_folder_finish_file(const struct base_folder *f, uint32_t timeline, const struct manifest *m, uint32_t place,
                            struct err *err);
/* Records that all files of the checkpoint are complete. */
int base_folder_commit(const struct base_folder *f, struct base_id id, struct slice manifest, struct err *err);

/* Reads from a complete file. */
int base_folder_read(const struct base_folder *f, uint32_t timeline, const struct manifest *m, uint32_t place,
                     uint32_t offset, struct blob *into, struct err *err);

/* Replaces the replica in `directory`, whose store must be closed, with the files of `m` and with `m` as its manifest.
 * A crash leaves either the old replica and the folder, or the new replica (staged.h). */
int base_folder_adopt(const struct base_folder *f, uint32_t timeline, const struct manifest *m, const char *directory,
                      struct err *err);

int base_folder_clear(const struct base_folder *f, struct err *err);

#endif
