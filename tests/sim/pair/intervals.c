/* Restores what a queue has received between two times from the archive, and compares it with what the clients saw. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/u64.h"
#include "node/queue/content/log_line.h"
#include "node/sites/archive/catalogue.h"
#include "node/sites/archive/replay/replay.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/pair/run.h"
#include "tests/sim/swarm/wire.h"

enum { CLOCK_TOLERANCE_MS = 5 };

struct restored {
    const struct history *history;
    struct restored_message {
        const struct message *message; /* NULL: it comes from a client that the history does not know */
        uint64_t queue_id;
        bool has_died;
    } * items;
    size_t count, capacity;
};

struct trial {
    struct run *run;
    struct archive_store *store;
    const struct series *end;
    unsigned queue;
    bool may_lack_base;
};

static void add_content(struct restored *restored, uint64_t queue_id, const struct content *content)
{
    struct delivery seen = {0};
    bool is_status_check = wire_read_properties(content->properties, &seen);
    restored->items = mem_grow(restored->items, &restored->capacity, restored->count + 1, sizeof *restored->items);
    restored->items[restored->count++] = (struct restored_message){
        is_status_check ? NULL : wire_read_body(restored->history, content->body), queue_id, seen.has_died};
}

static void add_batch(struct restored *restored, const struct queue_record *stream, const struct queue_arrival *arrival)
{
    struct run_piece piece = arrival_piece(arrival);
    struct log_line_reader reader;
    struct log_message message;
    struct content content;
    struct buf scratch = {0};
    log_line_open(&reader, &piece, &arrival->batch);
    while (log_line_next(&reader, &message)) {
        log_message_read(&message, stream->name, &scratch, &content);
        add_content(restored, stream->id, &content);
    }
    log_line_close(&reader);
    buf_close(&scratch);
    blob_unref(piece.bytes.blob);
}

static int add_arrival(void *restored, struct topology *t, const struct queue_record *queue,
                       const struct queue_arrival *arrival, struct err *err)
{
    struct content content;
    (void)t;
    if (arrival->batch.messages) add_batch(restored, queue, arrival);
    else if (content_decode(part_slice(arrival->bytes), &content)) add_content(restored, queue->id, &content);
    else return (int)err_set(err, ERR_CORRUPT, "a message cannot be decoded");
    return 0;
}

/* Counts and then reads, as warrenctl does. Returns false if the restore was refused for a valid reason. */
static bool restore(const struct trial *t, uint64_t from_ms, uint64_t until_ms, struct restored *restored)
{
    struct run *r = t->run;
    struct disk *disk = disk_create();
    struct replay_options o = {.store = t->store,
                               .fs = disk_fs(disk),
                               .folder = "/count",
                               .period = t->end->id,
                               .at_ms = until_ms,
                               .bounds = &r->sites[0].cluster.queue_bounds,
                               .vhost = plan_vhost_name(restored->history->plan->queues[t->queue].vhost),
                               .queue = plan_queue_name(t->queue)};
    struct interval_request request = {.from_ms = from_ms, .arg = restored};
    json_t *counted = NULL;
    json_t *result = NULL;
    size_t count_before = restored->count;
    struct err err;
    int code = archive_replay_interval(&o, &request, &counted, &err);
    if (!code) {
        o.folder = "/read";
        o.cut = strtoull(json_string_value(json_object_get(counted, "cut")), NULL, 10);
        request.groups = json_object_get(counted, "groups");
        request.visit = add_arrival;
        code = archive_replay_interval(&o, &request, &result, &err);
    }
    bool is_empty = code == ERR_INVALID && strstr(err.text, "no queue");
    bool is_refused = (code == ERR_NOT_FOUND && t->may_lack_base && strstr(err.text, "/base-0000000000")) ||
                      (code == ERR_INVALID && archived_cut_is_partial(&t->end->last) && strstr(err.text, "no leader"));
    if (code && !is_empty && !is_refused) run_fail(r, "an interval of %s cannot be restored: %s", o.queue, err.text);
    if (!code && json_get_u64(counted, "messages") != restored->count - count_before)
        run_fail(r, "an interval of %s has other messages than were counted", o.queue);
    json_decref(counted);
    json_decref(result);
    disk_destroy(disk);
    return !code || is_empty;
}

static bool has_queue(const struct restored *restored, size_t from, uint64_t queue_id)
{
    for (size_t i = from; i < restored->count; i++)
        if (restored->items[i].queue_id == queue_id) return true;
    return false;
}

/* The halves may begin with other base copies, and end with other cuts. Messages can still reach a queue after the meta group
 * has deleted it, and the second half does not know a queue that was deleted in the first. */
static void check_halves(const struct trial *t, uint64_t from_ms, uint64_t middle_ms, uint64_t until_ms,
                         const struct restored *whole, bool may_be_deleted)
{
    struct restored halves = {whole->history};
    bool has_first = restore(t, from_ms, middle_ms, &halves);
    size_t first_count = halves.count;
    if (has_first && restore(t, middle_ms, until_ms, &halves)) {
        bool is_equal = true;
        size_t at = 0;
        for (const struct restored_message *item = whole->items; is_equal && item < whole->items + whole->count; item++) {
            bool is_late = may_be_deleted && at == first_count && !has_queue(&halves, first_count, item->queue_id);
            if (exception_if("arrival-after-deletion", is_late)) continue;
            is_equal = at < halves.count && halves.items[at++].message == item->message;
        }
        if (!is_equal || at != halves.count)
            run_fail(t->run, "the halves of an interval of %s have %zu messages, which are not the %zu of the whole",
                     plan_queue_name(t->queue), halves.count, whole->count);
    }
    mem_free(halves.items);
}

/* Such a message enters its queue once, between its publish and its confirm. */
static bool came_directly(const struct history *h, const struct restored_message *item)
{
    const struct message *m = item->message;
    if (!m || item->has_died || m->half.intent != NOT_HALF || m->delay_ms != NONE) return false;
    for (unsigned queue = 0; queue < h->plan->queue_count; queue++)
        if (history_has(h, EVENT_MOVE, queue, m->sent_ms, NEVER)) return false;
    return !model_may_have_copies(h, m);
}

static const char *fault_of_item(const struct restored *restored, size_t at, uint64_t from_ms, uint64_t until_ms)
{
    const struct restored_message *item = &restored->items[at];
    const struct message *m = item->message;
    if (!m) return NULL;
    if (m->sent_ms > until_ms + CLOCK_TOLERANCE_MS) return "was published after it";
    if (!came_directly(restored->history, item)) return NULL;
    if (m->confirmed_ms != NEVER && m->confirmed_ms + CLOCK_TOLERANCE_MS < from_ms) return "was confirmed before it";
    for (const struct restored_message *earlier = item; earlier-- > restored->items;) {
        if (!earlier->message || earlier->message->connection != m->connection || earlier->message->id < m->id) continue;
        if (earlier->queue_id == item->queue_id && came_directly(restored->history, earlier))
            return earlier->message == m ? "it has twice" : "follows a later message of its publisher";
    }
    return NULL;
}

static bool was_delivered(const struct message *m, unsigned queue, uint64_t before_ms)
{
    for (const struct delivery *d = m->deliveries; d; d = d->next)
        if (d->queue == queue && d->at_ms + CLOCK_TOLERANCE_MS < before_ms) return true;
    return false;
}

/* The times are those of the simulation. */
static void check_history(const struct trial *t, const struct restored *restored, uint64_t from_ms, uint64_t until_ms)
{
    const struct history *h = restored->history;
    const char *name = plan_queue_name(t->queue);
    bool *is_restored = mem_zalloc((h->message_count + 1) * sizeof *is_restored);
    for (size_t i = 0; i < restored->count; i++) {
        const struct message *m = restored->items[i].message;
        const char *fault = fault_of_item(restored, i, from_ms, until_ms);
        if (m) is_restored[m->id] = true;
        if (fault)
            run_fail(t->run, "the interval of %s from %" PRIu64 " to %" PRIu64 " has message %u, which %s", name,
                     from_ms, until_ms, m->id, fault);
    }
    for (size_t i = 0; i < h->message_count; i++) {
        const struct message *m = h->messages[i];
        if (m->sent_ms == NEVER || m->sent_ms <= from_ms + CLOCK_TOLERANCE_MS || is_restored[m->id]) continue;
        if (was_delivered(m, t->queue, until_ms))
            run_fail(t->run, "the interval of %s from %" PRIu64 " to %" PRIu64 " lacks message %u", name, from_ms,
                     until_ms, m->id);
    }
    t->run->interval_messages += (unsigned)restored->count;
    mem_free(is_restored);
}

static bool was_a_clock_wrong(struct run *r)
{
    FOR_OPEN_SITES(s, r)
    if (faults_clock_was_wrong(s->cluster.faults)) return true;
    return false;
}

/* Prefers the queues from which clients have received much. */
static unsigned draw_queue(const struct history *h, struct random *random)
{
    unsigned queue = (unsigned)random_below(random, h->plan->queue_count);
    uint64_t count = 0;
    for (size_t i = 0; i < h->message_count; i++)
        for (const struct delivery *d = h->messages[i]->deliveries; d; d = d->next)
            if (!random_below(random, ++count)) queue = d->queue;
    return queue;
}

void intervals_check(struct run *r, const struct archived_period *period, struct random *random)
{
    const struct history *h = &r->clients.history;
    struct trial t = {r, period->store, period->end, draw_queue(h, random), period->may_lack_base};
    uint64_t offset_ms = SIM_CLOCK_BASE_MS + (uint64_t)r->scenario.clock_skews_ms[0];
    uint64_t first_ms = t.end->origin->base.wall_ms;
    uint64_t last_ms = t.end->last.wall_ms;
    bool knows_history = period->served_until_ms && !was_a_clock_wrong(r);
    if (knows_history) last_ms = u64_min(last_ms, offset_ms + period->served_until_ms);
    if (last_ms < first_ms + 3) return;
    uint64_t third_ms = (last_ms - first_ms) / 3;
    uint64_t from_ms = first_ms + random_below(random, third_ms);
    uint64_t until_ms = last_ms - random_below(random, third_ms);
    struct restored whole = {h};
    if (restore(&t, from_ms, until_ms, &whole)) {
        if (knows_history) check_history(&t, &whole, from_ms - offset_ms, until_ms - offset_ms);
        if (!was_a_clock_wrong(r)) {
            uint64_t middle_ms = first_ms + third_ms + random_below(random, third_ms);
            bool may_be_deleted = history_has(h, EVENT_QUEUE_MISSING, t.queue, middle_ms - offset_ms, middle_ms - offset_ms);
            check_halves(&t, from_ms, middle_ms, until_ms, &whole, may_be_deleted);
        }
    }
    mem_free(whole.items);
}
