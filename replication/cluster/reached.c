#include "replication/cluster/reached.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/mem.h"
#include "replication/sys/checked_file.h"

enum { REACHED_TEXT_MAX = 64 };

static int write_position(struct fs *fs, const char *path, uint64_t position, struct err *err)
{
    char text[REACHED_TEXT_MAX];
    int size = snprintf(text, sizeof text, "warren log position %" PRIu64 "\n", position);
    return checked_file_write(fs, path, slice_of(text, (size_t)size), err);
}

static int read_position(struct fs *fs, const char *path, uint64_t *position, struct err *err)
{
    struct checked_text found;
    int code = checked_file_read(fs, path, &found, err);
    if (code && code != ERR_CORRUPT) return code;
    bool sound = !code && sscanf(found.text, "warren log position %" SCNu64, position) == 1;
    if (!code) mem_free(found.text);
    if (sound) return 0;
    return (int)err_set(
        err, ERR_CORRUPT,
        "%s is damaged, so this node cannot verify that its write-ahead log is complete. If no log file was deleted, "
        "write \"warren log position 1\" into it. Otherwise replace the node; see docs/operate/recovery.md",
        path);
}

int reached_create(struct fs *fs, const char *path, struct err *err)
{
    return fs_exists(fs, path) ? 0 : write_position(fs, path, 0, err);
}

int reached_open(struct reached *r, struct fs *fs, struct executor *executor, const char *path, const struct log *log,
                 struct err *err)
{
    *r = (struct reached){.fs = fs, .executor = executor, .log = log, .at_open = log_durable(log)};
    snprintf(r->path, sizeof r->path, "%s", path);
    int code = read_position(fs, path, &r->written, err);
    if (code && code != ERR_NOT_FOUND) return code;
    r->began = r->written > 0;
    if (log_lost_its_end(log))
        return (int)err_set(
            err, ERR_CORRUPT,
            "the write-ahead log ends at position %" PRIu64
            ", but this node had written more: the last log files are missing or damaged. Restore them, or replace the "
            "node; see docs/operate/recovery.md",
            log_end(log));
    /* Positions leap at a start, far beyond any file that is missing; only reached_accept() writes where they leapt to. */
    if (log_end(log) >= r->written || r->at_open == r->written) return 0;
    return (int)err_set(err, ERR_CORRUPT,
                        "the write-ahead log ends at position %" PRIu64 ", but this node had written up to %" PRIu64
                        ": log files are missing. Restore them, or replace the node (forget_cluster_node, a new "
                        "node.id, --reset); see docs/operate/recovery.md",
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

int reached_rewrite(struct reached *r, struct err *err)
{
    if (r->busy) return (int)err_set(err, ERR_BUSY, "%s is being written", r->path);
    return write_position(r->fs, r->path, r->written, err);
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
