#include "node/system/logger/console.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <unistd.h>

/* A pipe that poll() calls writable takes PIPE_BUF bytes without making the writer wait (pipe(7), poll(2)). */
static bool has_room(const struct log_console *c)
{
    struct pollfd fd = {.fd = c->fd, .events = POLLOUT};
    int ready;
    do {
        ready = poll(&fd, 1, c->stopped ? 0 : LOG_CONSOLE_PATIENCE_MS);
    } while (ready < 0 && errno == EINTR);
    return ready > 0;
}

bool log_console_write(struct log_console *c, struct slice line)
{
    while (line.size) {
        size_t size = line.size < PIPE_BUF ? line.size : PIPE_BUF;
        c->stopped = !has_room(c);
        if (c->stopped) return false;
        ssize_t written = write(c->fd, line.data, size);
        if (written < 0 && errno == EINTR) continue;
        if (written <= 0) return true; /* closed, or a full disk: nobody is there to read of it */
        line = slice_of(line.data + written, line.size - (size_t)written);
    }
    return true;
}
