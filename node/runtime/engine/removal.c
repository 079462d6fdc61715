/* The files of a dropped replica go on the store's thread: a deep queue has gigabytes of them, and the kernel takes a
 * millisecond for each megabyte. They go one by one, so that checkpoints of other groups come in between.
 *
 * Nothing depends on it but room. What stays is removed at the next start, or before the replica is opened again. */
#include "node/runtime/engine/engine_internal.h"

#include <stdio.h>

struct removal {
    struct job job;
    struct engine *engine;
    uint32_t group;
    char directory[LAYOUT_PATH_MAX];
    struct buf paths; /* zero-terminated, one after the other */
    size_t next;      /* in `paths` */
};

static void on_name(void *arg, const char *name)
{
    struct removal *r = arg;
    buf_put_slice(&r->paths, slice_str(r->directory));
    buf_put_u8(&r->paths, '/');
    buf_put(&r->paths, name, strlen(name) + 1);
}

static void list_files(struct job *job)
{
    struct removal *r = LIST_ITEM(job, struct removal, job);
    struct fs *fs = r->engine->params.fs;
    fs->list(fs, r->directory, on_name, r, NULL);
}

static void remove_next(struct job *job)
{
    struct removal *r = LIST_ITEM(job, struct removal, job);
    const char *path = (const char *)r->paths.data + r->next;
    fs_unlink_bulk(r->engine->params.fs, path, NULL);
    r->next += strlen(path) + 1;
}

static void on_step(struct job *job)
{
    struct removal *r = LIST_ITEM(job, struct removal, job);
    struct engine *e = r->engine;
    if (r->next < r->paths.size && !e->stopping) {
        r->job = (struct job){.run = remove_next, .done = on_step};
        executor_submit(e->params.store_executor, &r->job);
        return;
    }
    e->groups[r->group].removing = false;
    e->removals--;
    buf_close(&r->paths);
    mem_free(r);
}

void removal_begin(struct engine *e, uint32_t group, const char *directory)
{
    struct removal *r = mem_alloc(sizeof *r);
    *r = (struct removal){.job = {.run = list_files, .done = on_step}, .engine = e, .group = group};
    snprintf(r->directory, sizeof r->directory, "%s", directory);
    e->groups[group].removing = true;
    e->removals++;
    executor_submit(e->params.store_executor, &r->job);
}
