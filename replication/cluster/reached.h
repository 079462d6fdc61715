/* How far a shard's log has come, written down outside of it: so a start finds out that files of the log are missing.
 *
 * Raft counts on each member to remember what it wrote and whom it voted for. A log whose newest files somebody deleted
 * looks like one that never went further; the member would vote and acknowledge again, and confirmed messages would be
 * lost. The file beside the log's folder says up to which position everything was durable; a log that ends before is
 * refused. It is written behind the log's back, every ten seconds (sooner when the log grows fast) and at the end, so what
 * it says is never too much; and the first time before anybody hears what the log has, so that a member that has promised
 * something has a position above 0 in it.
 *
 *     warren log position 4711
 *
 * Thread:   the shard's; the executor writes.
 * Lifetime: reached_open() .. reached_close(), after reached_idle() says true. */
#ifndef WARREN_REPLICATION_CLUSTER_REACHED_H
#define WARREN_REPLICATION_CLUSTER_REACHED_H

#include "replication/log/log.h"

enum {
    REACHED_AGAIN_MS = 10000,
    REACHED_AGAIN_BYTES = 4 << 20, /* of log: a small part of a file, so that a missing file is hardly ever newer */
    REACHED_PATH_MAX = 600
};

struct reached {
    struct job job;
    struct fs *fs;
    struct executor *executor;
    const struct log *log;
    char path[REACHED_PATH_MAX];
    bool began;       /* the position was above 0: this shard has held data before */
    uint64_t at_open; /* the log's position then: what the start adds is not durable before it grows */
    uint64_t written, writing;
    uint64_t again_ms;
    bool busy;
};

/* Writes position 0 unless the file exists. Once every shard has the file, a missing one is a sign of lost data. */
int reached_create(struct fs *fs, const char *path, struct err *err);

/* `log` is open, and nothing was appended to it. ERR_CORRUPT: the file is damaged, or the log ends too early; `err` says what to do. */
int reached_open(struct reached *r, struct fs *fs, struct executor *executor, const char *path, const struct log *log,
                 struct err *err);
/* Something became durable, and nobody has heard of it yet. Blocks once in the life of a log: it writes the first
 * position. */
void reached_durable(struct reached *r);
void reached_turn(struct reached *r, uint64_t now_ms); /* cheap; call every second or so */
/* Blocks: replaces a damaged file. Returns ERR_BUSY while the executor is writing it. */
int reached_rewrite(struct reached *r, struct err *err);
bool reached_idle(const struct reached *r);
void reached_close(struct reached *r); /* blocks: writes the last position. The log is still open */

/* Offline: a person has decided that what is there is enough. */
int reached_accept(struct fs *fs, const char *path, const struct log *log, struct err *err);

#endif
