/* The manifest: a checkpoint's root (docs/internals/formats/manifest.md). One file, whole or not at all.
 *
 *     "WMAN" | le32 version | le64 index | le64 term | le64 configuration index | counted configuration
 *     le32 lineage | le32 next segment | varint count, then per segment le32 id, le32 size, le64 identity |
 *     varint count, then per run le64 number, le64 queue, le64 first, le64 next, le32 size, le32 lines |
 *     counted machine part | le64 XXH3 of all before
 *
 * Version 1 has no identities, version 2 no runs; a store without runs goes on with it.
 *
 * Pure; any thread. */
#ifndef WARREN_REPLICATION_STORE_MANIFEST_H
#define WARREN_REPLICATION_STORE_MANIFEST_H

#include "base/buf.h"
#include "base/err.h"
#include "base/reader.h"

enum { MANIFEST_VERSION_OLD = 1, MANIFEST_VERSION_IDENTITIES = 2, MANIFEST_VERSION = 3 };

struct manifest {
    uint32_t version;
    uint64_t index, term, configuration_index;
    struct slice configuration;
    uint32_t lineage;
    uint32_t next_segment;
    uint32_t segment_count;
    struct slice segments; /* as in the file; ids rising and below next_segment */
    uint32_t run_count;
    struct slice runs; /* as in the file; numbers rising */
    struct slice machine;
};

struct manifest_segment {
    uint32_t id;
    uint32_t size;
    uint64_t identity; /* the same bytes on whatever replica; 0: not known */
};

/* A piece of a log queue (run.h). */
struct manifest_run {
    uint64_t number, queue, first, next;
    uint32_t size, lines;
};

void manifest_encode(const struct manifest *m, struct buf *b);
/* Slices of `m` borrow from `bytes`. ERR_CORRUPT, ERR_VERSION. */
int manifest_decode(struct slice bytes, struct manifest *m, struct err *err);
struct manifest_segment manifest_segment(const struct manifest *m, uint32_t i);
void manifest_put_segment(struct buf *segments, uint32_t version, struct manifest_segment s);
struct manifest_run manifest_run(const struct manifest *m, uint32_t i);
void manifest_put_run(struct buf *runs, struct manifest_run r);

#endif
