/* Runs the writer's requests to the store away from the shard, and repeats them until they succeed. Nothing ever waits for
 * one, not even the end of the writer. */
#include "node/sites/archive/writer/archive_writer.h"

enum { RETRY_FIRST_MS = 250, RETRY_MAX_MS = 8000, CHECK_RETRY_MAX_MS = 60000, SWEEP_RETRY_MAX_MS = 3600000 };

uint64_t archive_back_off_ms(unsigned failures, uint64_t max_ms)
{
    uint64_t delay_ms = RETRY_FIRST_MS;
    for (; failures > 1 && delay_ms < max_ms; failures--) delay_ms *= 2;
    return delay_ms < max_ms ? delay_ms : max_ms;
}

static int run_task(struct lane *lane, struct err *err)
{
    struct archive_store *store = lane->store;
    if (lane->listing) sealed_listing_encode(lane->listing, &lane->content);
    json_decref(lane->listing);
    lane->listing = NULL;
    if (lane->task == LANE_PUTS) return store->put(store, lane->name.text, buf_slice(&lane->content), err);
    if (lane->task == LANE_INSPECTS) return archive_find_missing(store, lane->needs, &lane->name, err);
    if (lane->task == LANE_CHECKS)
        return archive_check_access(store, json_get_u64(lane->config, "id"), lane->random++, err);
    int code = archive_claim(store, json_get_u64(lane->config, "id"), err);
    if (code) return code;
    if (lane->task == LANE_OPENS) return catalogue_load(&lane->catalogue, store, err);
    return archive_sweep(store, lane->name.text, lane->keep_from_ms, &lane->catalogue, err);
}

static void close_store(struct lane *lane)
{
    if (lane->store) lane->store->close(lane->store);
    lane->store = NULL;
}

static void run(struct job *job)
{
    struct lane *lane = LIST_ITEM(job, struct lane, job);
    const json_t *destination = json_object_get(lane->config, "destination");
    int code = lane->store ? 0 : lane->io.open(lane->io.self, destination, &lane->store, &lane->err);
    if (code) lane->store = NULL;
    else code = run_task(lane, &lane->err);
    if (code) close_store(lane);
    lane->err.code = (enum err_code)code;
}

static void on_done(struct job *job)
{
    struct lane *lane = LIST_ITEM(job, struct lane, job);
    lane->is_running = false;
    lane->has_ended = true;
    if (lane->standby) lane->standby->has_news = true;
    else lane_abandon(lane);
}

struct lane *lane_create(struct standby *s, enum archive_lane kind)
{
    struct lane *lane = mem_alloc(sizeof *lane);
    *lane = (struct lane){.standby = s, .kind = kind, .io = s->archive.io, .config = json_deep_copy(s->archive.config)};
    return lane;
}

void lane_abandon(struct lane *lane)
{
    lane->standby = NULL;
    if (lane->is_running) return;
    close_store(lane);
    catalogue_close(&lane->catalogue);
    buf_close(&lane->content);
    json_decref(lane->config);
    json_decref(lane->needs);
    json_decref(lane->listing);
    mem_free(lane);
}

void lane_start(struct lane *lane, enum lane_task task)
{
    CHECK(!lane->is_running);
    lane->task = task;
    lane->is_running = true;
    lane->job = (struct job){.run = run, .done = on_done};
    lane->io.submit(lane->io.self, lane->kind, &lane->job);
}

void lane_put(struct lane *lane, struct archive_name name, struct buf *content)
{
    CHECK(lane->task == LANE_IDLE);
    buf_close(&lane->content);
    lane->name = name;
    lane->content = *content;
    *content = (struct buf){0};
    lane_start(lane, LANE_PUTS);
}

static void note_failure(struct lane *lane)
{
    struct standby *s = lane->standby;
    bool sweeps = lane->task == LANE_SWEEPS;
    bool is_first = !lane->failures++;
    if (is_first && sweeps) broker_note(s->broker, LOG_WARN, "archive retention_failed error=\"%s\"", lane->err.text);
    else if (is_first && lane->task == LANE_CHECKS)
        broker_note(s->broker, LOG_WARN, "archive access_failed error=\"%s\"", lane->err.text);
    else if (is_first) broker_note(s->broker, LOG_WARN, "archive store_failed error=\"%s\"", lane->err.text);
    lane->failure = lane->err;
    uint64_t max_ms = lane->kind == ARCHIVE_LANE_CHECK ? CHECK_RETRY_MAX_MS : RETRY_MAX_MS;
    lane->retry_at_ms = now_of(s) + archive_back_off_ms(lane->failures, sweeps ? SWEEP_RETRY_MAX_MS : max_ms);
}

enum lane_task lane_turn(struct lane *lane)
{
    enum lane_task task = lane->task;
    if (lane->is_running || task == LANE_IDLE) return LANE_IDLE;
    if (lane->has_ended && lane->err.code) note_failure(lane);
    lane->has_ended = false;
    if (lane->err.code) {
        if (now_of(lane->standby) >= lane->retry_at_ms) lane_start(lane, task);
        return LANE_IDLE;
    }
    lane->task = LANE_IDLE;
    lane->failures = 0;
    return task;
}
