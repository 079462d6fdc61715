#include "base/hash.h"
#include "base/u64.h"
#include "node/queue/cleaner/pass.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/compaction.h"
#include "node/queue/port/disk_credit.h"
#include "node/system/logger/logger.h"

enum {
    MEMORY_BYTES_MAX = 128 << 20,
    CANCELLED_PAUSE_MS = 500,
    FAILED_PAUSE_MS = 10000,
    SPACE_TIMEOUT_MS = 5000,   /* Then the output is deleted, because it takes space too. */
    COMMIT_TIMEOUT_MS = 30000, /* Then the shard's other groups get their turn. */
    NOTE_AGAIN_MS = 60000,
};

static void wake(void *arg)
{
    struct host *h = arg;
    h->cleaner.has_work = true;
    host_wake(h);
}

/* --- Choosing a stream --- */

static uint64_t find_due_stream(struct host *h)
{
    struct cleaner *c = &h->cleaner;
    const struct broker *b = h->broker;
    uint64_t changes = queue_machine_compaction_changes(h->queues);
    if (!changes || b->now_ms < c->paused_until_ms) return 0;
    uint64_t now_ms = group_machine_ms_at(h->group, b->now_ms);
    if (changes == c->changes && now_ms < c->due_ms) return 0;
    if (!settings_are_current(h) || !settings_are_confirmed(h)) return 0;
    c->changes = changes;
    return queue_machine_compaction_due(h->queues, c->queue, now_ms, &c->due_ms);
}

static bool start_pass(struct host *h)
{
    struct broker *b = h->broker;
    struct cleaner *c = &h->cleaner;
    uint64_t queue = find_due_stream(h), bytes = b->params.cleaner_bytes ? b->params.cleaner_bytes : b->cleaner_bytes;
    CHECK(!b->cleaning_group);
    if (!queue) return false;
    c->queue = queue;
    c->saves_space = queue == c->short_queue || disk_credit_has_alarm(b);
    if (queue == c->short_queue) c->short_queue = 0;
    c->pass = cleaner_pass_create(&(struct cleaner_pass_params){
        .machine = h->queues,
        .queue = queue,
        .memory_bytes = bytes ? u64_min(bytes, MEMORY_BYTES_MAX) : MEMORY_BYTES_MAX,
        .seed = hash_u64(b->now_ms),
        .saves_space = c->saves_space,
        .wake = wake,
        .arg = h});
    b->cleaning_group = h->id;
    wake(h);
    return true;
}

/* The groups take turns, and so do the streams of a group. */
static void start_next_pass(struct broker *b, uint32_t after)
{
    for (uint32_t i = 1; i <= b->params.group_count; i++) {
        struct host *h = host_of_led_group(b, (after + i) % b->params.group_count);
        if (h && start_pass(h)) return;
    }
}

void cleaner_tick(struct host *h)
{
    if (h->cleaner.pass) wake(h);
    else if (!h->broker->cleaning_group) start_pass(h);
}

/* --- Running a pass --- */

static void settle_charge(struct host *h)
{
    if (h->cleaner.charge) disk_credit_settle(h->broker, h->cleaner.charge);
    h->cleaner.charge = 0;
}

void cleaner_stop(struct host *h)
{
    struct cleaner *c = &h->cleaner;
    c->due_ms = 0;
    if (!c->pass) return;
    CHECK(h->broker->cleaning_group == h->id);
    h->broker->cleaning_group = 0;
    settle_charge(h);
    cleaner_pass_destroy(c->pass);
    blob_unref(c->chunk);
    c->pass = NULL;
    c->chunk = NULL;
    c->has_work = false;
}

static void end_pass(struct host *h, uint64_t pause_ms)
{
    cleaner_stop(h);
    h->cleaner.paused_until_ms = u64_max(h->cleaner.paused_until_ms, h->broker->now_ms + pause_ms);
    start_next_pass(h->broker, h->id);
}

static void note_failure(struct host *h, const char *error)
{
    struct broker *b = h->broker;
    const struct queue_record *q = topology_queue_by_id(b->params.topology, h->cleaner.queue);
    if (!q || (h->cleaner.noted_ms && b->now_ms < h->cleaner.noted_ms + NOTE_AGAIN_MS)) return;
    h->cleaner.noted_ms = b->now_ms;
    broker_note(b, LOG_WARN, "stream compaction_postponed group=%u vhost=\"%.*s\" name=\"%.*s\" error=\"%s\"", h->id,
                (int)q->vhost.size, (const char *)q->vhost.data, (int)q->name.size, (const char *)q->name.data, error);
}

/* A pass can end a disk alarm, so it may exceed the grants, but it leaves the last space to forwarded messages. Commands
 * without batches cost nothing, like acks. */
static bool reserve_space(struct host *h)
{
    struct broker *b = h->broker;
    struct cleaner *c = &h->cleaner;
    uint64_t cost = (uint64_t)c->chunk->size * DISK_COST_WRITES;
    if (c->chunk->size < CHUNK_HEADER_SIZE + RUN_LINE_SIZE) return true;
    if (!disk_credit_charge(b, h->id, cost) &&
        (disk_credit_offer(b, h->id).overdraft < cost || !disk_credit_overdraw(b, h->id, cost)))
        return false;
    c->charge = cost;
    return true;
}

static void offer_chunk(struct host *h)
{
    struct cleaner *c = &h->cleaner;
    struct blob *chunk = c->chunk;
    if (reserve_space(h)) {
        c->chunk = NULL;
        host_propose_copies(h, chunk);
    } else if (h->broker->now_ms >= c->since_ms + SPACE_TIMEOUT_MS) {
        c->chunk = NULL;
        blob_unref(chunk);
        cleaner_pass_withdraw(c->pass);
        note_failure(h, "a node lacks the disk space for a new segment");
        c->short_queue = c->queue;
        wake(h);
    }
}

static void take_step(struct host *h)
{
    struct cleaner *c = &h->cleaner;
    enum cleaner_state state = cleaner_pass_step(c->pass, &c->chunk);
    bool is_uncommitted = state == CLEANER_WAITS && cleaner_pass_awaits_entry(c->pass);
    if (!is_uncommitted) settle_charge(h);
    if (state == CLEANER_PROPOSES) c->since_ms = h->broker->now_ms;
    if (state == CLEANER_FAILED) note_failure(h, cleaner_pass_error(c->pass));
    if (state == CLEANER_DONE) end_pass(h, 0);
    else if (state == CLEANER_CANCELLED) end_pass(h, c->saves_space ? FAILED_PAUSE_MS : CANCELLED_PAUSE_MS);
    else if (state == CLEANER_FAILED || (is_uncommitted && h->broker->now_ms >= c->since_ms + COMMIT_TIMEOUT_MS))
        end_pass(h, FAILED_PAUSE_MS);
}

void cleaner_turn(struct host *h)
{
    struct cleaner *c = &h->cleaner;
    if (!c->has_work && !c->chunk) return;
    c->has_work = false;
    if (!c->chunk) take_step(h);
    if (c->chunk) offer_chunk(h);
}

void cleaner_applied(struct host *h)
{
    if (h->cleaner.pass) wake(h);
}
