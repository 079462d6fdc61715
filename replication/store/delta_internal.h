/* What delta.c, delta_read.c and delta_write.c share. */
#ifndef WARREN_REPLICATION_STORE_DELTA_INTERNAL_H
#define WARREN_REPLICATION_STORE_DELTA_INTERNAL_H

#include "replication/store/delta.h"
#include "replication/store/store_internal.h"

enum delta_read_state { DELTA_READ_FREE, DELTA_READ_DUE, DELTA_READ_SENT, DELTA_READ_ARRIVED };

struct delta_read {
    enum delta_read_state state;
    struct transfer_range range;
    struct buf bytes;
};

struct delta_write {
    struct job job;
    struct segment *segment;
    uint32_t offset;
    struct buf bytes;
    struct err err;
};

struct delta {
    struct store *store, *remote;
    struct manifest head;  /* the other replica's */
    struct buf state;      /* the machine's part of the new manifest */
    const uint8_t *copied; /* `state` stands for `head.machine` up to here. */
    struct map_u64 kept;   /* ID -> struct segment, which the delta pins */
    struct map_u64 excerpts_by_source, excerpts_by_id;
    struct err err;
    uint32_t rejected_file;
    bool has_job;
    void (*wake)(void *arg);
    void *arg;

    struct delta_read reads[DELTA_READS_MAX];
    struct pile comparisons;
    size_t compared;

    struct segment *open; /* to which records are added, or NULL */
    struct buf unwritten; /* the end of that segment */
    struct delta_write write;
};

/* These continue their work, and return true when all of it is done. */
bool delta_finish_comparisons(struct delta *d);
bool delta_finish_writes(struct delta *d);

#endif
