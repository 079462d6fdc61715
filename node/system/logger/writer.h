/* A thread that takes log lines to their outputs, so that a full pipe, a journal that stands still or a slow disk holds
 * up no shard. What waits for it is bounded; lines beyond the bound are dropped and counted.
 *
 * Thread:   any may put. Lifetime: log_writer_open() .. log_writer_close(). */
#ifndef WARREN_NODE_LOGGER_WRITER_H
#define WARREN_NODE_LOGGER_WRITER_H

#include <stdbool.h>

#include "node/system/logger/line.h"

enum {
    LOG_WRITER_LINES_MAX = 1 << 14, /* that wait */
    LOG_WRITER_LOOK_MS = 1000,      /* between two calls of `rest` while no line comes */
    LOG_WRITER_CLOSE_MS = 2000,     /* an output that stands still keeps the end of the process waiting so long */
};

/* Both are called by the thread. `write` has one line; `rest` is for what an output does from time to time, and may
 * be NULL. */
struct log_writer_events {
    void (*write)(void *arg, const struct log_line *line);
    void (*rest)(void *arg);
    void *arg;
};

struct log_writer;
struct log_writer *log_writer_open(const struct log_writer_events *events);
/* Copies the line's text; its node must stay. False: too many wait, and this one is lost. */
bool log_writer_put(struct log_writer *w, const struct log_line *line);
/* Waits until everything is written that was put before. False: it took longer than `patience_ms`. */
bool log_writer_flush(struct log_writer *w, unsigned patience_ms);
/* Writes what waits. False: an output stands still. Its thread may go on with `arg` whenever that ends, so nothing that
 * it uses may be freed. */
bool log_writer_close(struct log_writer *w);

#endif
