/* Reads the contents of a batch of forwarded messages from segments, all at the same time, and holds them.
 *
 * Thread: the group's shard. A zeroed reader is empty; content_reader_close() empties it again. */
#ifndef WARREN_NODE_LEADER_CONTENT_READER_H
#define WARREN_NODE_LEADER_CONTENT_READER_H

#include "base/map.h"
#include "node/queue/machine/effect.h"

struct host;

struct content_reader {
    struct map_u64 reads; /* by the number of the message */
    uint64_t bytes;
    unsigned running;
    bool skips_neighbours; /* The caller sets it if it is unlikely to need the messages that follow. */
};

/* Begins to read the content of the message that `record`, an EFFECT_DEAD_LETTER, describes, unless it is in memory. The
 * host gets a turn when all reads are done. Returns false, and does nothing, if the reader holds too much already. */
bool content_reader_request(struct content_reader *r, struct host *h, const struct effect *record);

/* Returns true and sets `content`, which is valid until the reader is closed, if the content is in memory. */
bool content_reader_get(const struct content_reader *r, const struct effect *record, struct slice *content);

/* Returns true if the content was requested and could not be read. */
bool content_reader_has_failed(const struct content_reader *r, const struct effect *record);

static inline bool content_reader_is_busy(const struct content_reader *r)
{
    return r->running > 0;
}

void content_reader_close(struct content_reader *r);

#endif
