#include "replication/cluster/reached.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"

enum { REACHED_TEXT_MAX = 64 };

static int write_position(struct fs *fs, const char *path, uint64_t position, struct err *err)
{
    char text[REACHED_TEXT_MAX];
    int size = snprintf(text, sizeof text, "warren log position %" PRIu64 "\n", position);
    return fs_write_file(fs, path, slice_of(text, (size_t)size), err);
}

/* A file that cannot be understood still says that there was a log. */
static uint64_t position_in(struct slice found)
{
    char text[REACHED_TEXT_MAX] = {0};
    uint64_t position;
    memcpy(text, found.data, found.size < sizeof text - 1 ? found.size : sizeof text - 1);
    return sscanf(text, "warren log position %" SCNu64, &position) == 1 ? position : 1;
}

int reached_open(struct reached *r, struct fs *fs, struct executor *executor, const char *path, const struct log *log,
                 struct err *err)
{
    uint8_t *found;
    size_t size;
    *r = (struct reached){.fs = fs, .executor = executor, .log = log, .at_open = log_durable(log)};
    snprintf(r->path, sizeof r->path, "%s", path);
    int code = fs_read_file(fs, path, &found, &size, err);
    if (code) return code == ERR_NOT_FOUND ? 0 : code;
    r->began = true;
    r->written = position_in(slice_of(found, size));
    mem_free(found);
    /* Positions leap at a start, far beyond any file that is missing; only reached_accept() writes where they leapt to. */
    if (log_end(log) >= r->written || r->at_open == r->written) return 0;
    return (int)err_set(err, ERR_REFUSED,
                        "the write-ahead log ends at position %" PRIu64 ", but this node had written up to %" PRIu64
                        ": files of it are missing, and with them what it promised to the others. Put them back; or "
                        "forget this node, and let the machine join as a new one (a new node.id, --reset)",
                        log_end(log), r->written);
}

static void run(struct job *job)
{
    struct reached *r = (struct reached *)job;
    /* A full disk, say: what stands there remains true, and the next time comes. */
    if (write_position(r->fs, r->path, r->writing, NULL)) r->writing = 0;
}

static void done(struct job *job)
{
    struct reached *r = (struct reached *)job;
    r->busy = false;
    if (r->writing) r->written = r->writing;
}

static bool has_news(const struct reached *r)
{
    return log_durable(r->log) > r->at_open && log_durable(r->log) > r->written;
}

void reached_durable(struct reached *r)
{
    if (r->began || r->written || r->busy || !has_news(r)) return;
    uint64_t position = log_durable(r->log);
    if (!write_position(r->fs, r->path, position, NULL)) r->written = position; /* a full disk, say: reached_turn() goes on */
}

void reached_turn(struct reached *r, uint64_t now_ms)
{
    bool far = log_durable(r->log) >= r->written + REACHED_AGAIN_BYTES;
    if (r->busy || (now_ms < r->again_ms && !far) || !has_news(r)) return;
    r->again_ms = now_ms + REACHED_AGAIN_MS;
    r->writing = log_durable(r->log);
    r->busy = true;
    r->job = (struct job){.run = run, .done = done};
    executor_submit(r->executor, &r->job);
}

bool reached_idle(const struct reached *r)
{
    return !r->busy;
}

void reached_close(struct reached *r)
{
    if (r->log && has_news(r)) write_position(r->fs, r->path, log_durable(r->log), NULL);
}

int reached_accept(struct fs *fs, const char *path, const struct log *log, struct err *err)
{
    return write_position(fs, path, log_durable(log), err);
}
