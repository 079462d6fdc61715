#include "node/runtime/engine/disk_watch.h"

#include "base/check.h"
#include "base/mem.h"

struct watched_job {
    struct job job;
    struct list link;
    struct watched_executor *executor;
    struct job *inner;
};

static void run(struct job *job)
{
    struct job *inner = LIST_ITEM(job, struct watched_job, job)->inner;
    inner->run(inner);
}

static void done(struct job *job)
{
    struct watched_job *watched = LIST_ITEM(job, struct watched_job, job);
    struct watched_executor *executor = watched->executor;
    struct job *inner = watched->inner;
    CHECK(executor->jobs.next == &watched->link);
    list_remove(&watched->link);
    mem_free(watched);
    executor->seen = false;
    executor->waited_ms = 0;
    inner->done(inner);
}

static void submit(struct executor *base, struct job *inner)
{
    struct watched_executor *executor = LIST_ITEM(base, struct watched_executor, base);
    struct watched_job *watched = mem_alloc(sizeof *watched);
    *watched = (struct watched_job){
        .job = {.run = run, .done = done, .bytes = inner->bytes}, .executor = executor, .inner = inner};
    list_append(&executor->jobs, &watched->link);
    executor_submit(executor->inner, &watched->job);
}

struct executor *disk_watch_wrap(struct disk_watch *watch, struct executor *inner)
{
    if (!inner) return NULL;
    CHECK(watch->count < DISK_WATCH_EXECUTORS_MAX);
    struct watched_executor *executor = &watch->executors[watch->count++];
    *executor = (struct watched_executor){.base = {.submit = submit}, .inner = inner};
    list_init(&executor->jobs);
    return &executor->base;
}

static uint64_t overdue_ms(struct watched_executor *executor, uint64_t passed_ms)
{
    if (list_empty(&executor->jobs)) return 0;
    if (executor->seen) executor->waited_ms += passed_ms;
    executor->seen = true;
    uint64_t allowed_ms = LIST_ITEM(executor->jobs.next, struct watched_job, link)->job.bytes / DISK_WATCH_BYTES_PER_MS;
    return executor->waited_ms > allowed_ms ? executor->waited_ms - allowed_ms : 0;
}

uint64_t disk_watch_turn(struct disk_watch *watch, uint64_t now_ms)
{
    /* A long gap means that the process did not run, which says nothing about the disk. */
    uint64_t passed_ms = now_ms - watch->turn_ms, longest_ms = 0;
    if (passed_ms > DISK_WATCH_GAP_MAX_MS) passed_ms = DISK_WATCH_GAP_MAX_MS;
    watch->turn_ms = now_ms;
    for (unsigned i = 0; i < watch->count; i++) {
        uint64_t ms = overdue_ms(&watch->executors[i], passed_ms);
        if (ms > longest_ms) longest_ms = ms;
    }
    return longest_ms;
}

uint64_t disk_watch_deadline_ms(const struct disk_watch *watch)
{
    for (unsigned i = 0; i < watch->count; i++)
        if (!list_empty(&watch->executors[i].jobs)) return watch->turn_ms + DISK_WATCH_POLL_MS;
    return UINT64_MAX;
}
