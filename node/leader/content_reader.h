/* Gets the contents of forwarded messages, which may lie in segments. Thread: the group's shard. */
#ifndef WARREN_NODE_LEADER_CONTENT_READER_H
#define WARREN_NODE_LEADER_CONTENT_READER_H

#include "node/queue/effect.h"

struct host;

/* Reads one content at a time from a segment. A zeroed struct is idle. */
struct content_reader {
    struct content_read *read;
};

/* Returns true and sets `content`, borrowed until the next call, if the record's content is in memory. Otherwise begins
 * to read it; the host gets a turn when that is done. */
bool content_reader_get(struct content_reader *r, struct host *h, const struct effect *record, struct slice *content);
bool content_reader_is_busy(const struct content_reader *r);
void content_reader_close(struct content_reader *r);

#endif
