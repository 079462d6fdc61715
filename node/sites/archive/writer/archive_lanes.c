#include "node/sites/archive/writer/archive_lanes.h"

#include "node/sites/archive/objects/objects.h"

static void submit(void *self, enum archive_lane lane, struct job *job)
{
    struct archive_lanes *lanes = self;
    if (!lanes->executors[lane]) lanes->executors[lane] = executor_uv_open(lanes->loop, "archive");
    executor_submit(lanes->executors[lane], job);
}

static int open_store(void *self, const json_t *destination, struct archive_store **store, struct err *err)
{
    struct archive_lanes *lanes = self;
    struct objects_options options = {.is_cancelled = &lanes->is_closing};
    return objects_open(destination, options, store, err);
}

void archive_lanes_open(struct archive_lanes *lanes, struct uv_loop_s *loop, struct standby *standby)
{
    lanes->loop = loop;
    standby_archive_connect(standby, (struct archive_io){lanes, submit, open_store});
}

void archive_lanes_close(struct archive_lanes *lanes)
{
    atomic_store(&lanes->is_closing, true);
    for (int i = 0; i < ARCHIVE_LANES; i++)
        if (lanes->executors[i]) executor_uv_close(lanes->executors[i]);
}
