/* The file `scrub-S`, which lets a shard continue its pass after a restart (docs/internals/formats/files.md). Losing the
 * file costs only an additional pass.
 *
 * Thread: any. */
#ifndef WARREN_NODE_ENGINE_SCRUB_RECORD_H
#define WARREN_NODE_ENGINE_SCRUB_RECORD_H

#include "base/buf.h"

/* Times are wall-clock times in milliseconds. */
struct scrub_record {
    uint64_t shards;                 /* of the node; with another number, the shard has other groups */
    uint64_t since_ms;               /* when the record was created */
    uint64_t began_ms, completed_ms; /* of the latest pass, and of the latest complete one; 0: there was none */
    uint64_t running;                /* 0 or 1 */
    uint64_t stage, key;             /* the first file that the running pass has not finished */
    uint64_t bytes, found;           /* what the latest pass has read, and how many damaged files it has found */
    uint64_t damaged;                /* 1 if the shard had damaged files, which a restart forgets */
};

void scrub_record_encode(const struct scrub_record *record, struct buf *text);

/* Returns false, and leaves `record` unchanged, if the zero-terminated `text` is not a record. */
bool scrub_record_decode(const char *text, struct scrub_record *record);

#endif
