/* Places the copies of retained messages among the deliveries from the session's queue, so that the value of a topic
 * never goes backwards.
 *
 * A barrier fixes which retained messages are copied; later ones arrive through the binding. The copies follow all that
 * was published before the barrier, and precede all that is published after SUBACK. A message that enters the queue
 * during SUBSCRIBE may be newer than its topic's copy, and therefore replaces it. */
#include "base/hash.h"
#include "node/protocols/mqtt/session/copies.h"

enum {
    FORWARD_WAIT_MS = 2000,         /* for earlier messages, after which only the copies wait, and not SUBACK */
    QUEUE_IDLE_MS = 1000,           /* before the queue is asked whether it still has the awaited messages */
    DELIVERED_TOPICS_MAX = 1 << 17, /* that are remembered, before the copies overtake the rest of the queue */
};

/* --- Starting --- */

enum { BEGIN, MEASURED_BEFORE, PASSED_BARRIER, MEASURED_AFTER };

/* Returns the job at `link` if it has not started. Such jobs are the last ones of the list. */
static struct copy_job *unstarted(const struct mqtt_copies *c, struct list *link)
{
    struct copy_job *job = link == &c->reading ? NULL : LIST_ITEM(link, struct copy_job, link);
    return job && !job->serial ? job : NULL;
}

static struct copy_job *last_unstarted(const struct mqtt_copies *c)
{
    return c ? unstarted(c, c->reading.previous) : NULL;
}

static uint64_t own_queue(const struct mqtt_session *s)
{
    return mqtt_consumer_of(s, (struct slice){0})->queue;
}

static void ask_length(struct mqtt_session *s)
{
    s->request.awaits_reply = true;
    s->backend->stat(s->backend->self, s->channel, s->group, own_queue(s), NULL);
}

static enum mqtt_progress measure_queue(struct mqtt_session *s, uint8_t next_stage)
{
    s->request.stage = next_stage;
    ask_length(s);
    return MQTT_AGAIN;
}

static enum mqtt_progress ask_barrier(struct mqtt_session *s, uint64_t queue, uint64_t awaited)
{
    s->request.stage = PASSED_BARRIER;
    return mqtt_ask(s, mqtt_retained_group(s),
                    &(struct command_mqtt){.op = MQTT_OP_BARRIER, .queue = queue, .number = awaited});
}

static enum mqtt_progress finish(struct mqtt_session *s)
{
    s->request.stage = BEGIN;
    s->copies->barrier_serial = 0;
    mqtt_stop_retrying(s);
    return MQTT_DONE;
}

static enum mqtt_progress passed_barrier(struct mqtt_session *s)
{
    const struct backend_reply *reply = &s->request.reply;
    struct mqtt_copies *c = s->copies;
    if (reply->code == REPLY_EMPTY) {
        for (struct copy_job *job; (job = last_unstarted(c));) mqtt_copies_end_job(s, job);
        return finish(s);
    }
    if (!c->barrier_serial) {
        c->barrier_serial = reply->result.mqtt_barrier.serial;
        c->awaited = 0; /* This barrier covers the earlier ones. */
        s->request.give_up_ms = s->conn.now_ms + FORWARD_WAIT_MS;
    }
    if (reply->code == REPLY_IN_USE) {
        bool waits = mqtt_retry_later(s);
        if (s->conn.phase == CONN_LOGIN) s->request.retry_at_ms = 0; /* No timers run before CONNACK. */
        if (!waits) c->awaited = reply->result.mqtt_barrier.awaited;
        return ask_barrier(s, waits ? own_queue(s) : 0, reply->result.mqtt_barrier.awaited);
    }
    c->clock_offset_ms = reply->result.mqtt_barrier.clock_ms - s->conn.now_ms;
    return measure_queue(s, MEASURED_AFTER);
}

enum mqtt_progress mqtt_copies_start(struct mqtt_session *s)
{
    struct mqtt_copies *c = s->copies;
    struct copy_job *job = last_unstarted(c);
    uint8_t stage = s->request.stage;
    if (!job) return MQTT_DONE;
    if (stage == BEGIN) return job->is_resumed ? measure_queue(s, MEASURED_BEFORE) : ask_barrier(s, own_queue(s), 0);
    if (stage == PASSED_BARRIER) return passed_barrier(s);
    for (; job; job = unstarted(c, job->link.previous)) {
        job->position = c->awaited ? UINT64_MAX : mqtt_queue_end(s);
        if (stage == MEASURED_BEFORE) job->older = mqtt_queue_end(s);
        else job->serial = c->barrier_serial;
    }
    return stage == MEASURED_BEFORE ? ask_barrier(s, own_queue(s), 0) : finish(s);
}

/* --- The deliveries before the copies --- */

struct delivered_value {
    uint64_t position, payload_hash;
    bool is_retained;
};

bool mqtt_copies_are_due(const struct mqtt_session *s)
{
    const struct copy_job *job = mqtt_copies_first(s);
    if (!job || !job->serial) return false;
    return job->position <= s->sending.dispatched || s->copies->delivered.count >= DELIVERED_TOPICS_MAX;
}

void mqtt_copies_watch_queue(struct mqtt_session *s)
{
    struct mqtt_copies *c = s->copies;
    if (mqtt_copies_first(s)->position == UINT64_MAX) {
        if (!c->due_ms) c->due_ms = s->conn.now_ms + QUEUE_IDLE_MS;
        return;
    }
    if (!list_empty(&s->sending.waiting) || mqtt_in_flight(s) >= s->sending.window || !mqtt_may_send(s)) c->due_ms = 0;
    else if (!c->due_ms || c->idle_at != s->sending.arrived) c->due_ms = s->conn.now_ms + QUEUE_IDLE_MS;
    c->idle_at = s->sending.arrived;
}

bool mqtt_copies_check_queue(struct mqtt_session *s)
{
    struct mqtt_copies *c = s->copies;
    if (!c || !c->check_is_due || s->conn.phase != CONN_RUNNING) return false;
    if (s->request.awaits_reply || s->request.batch) return false;
    c->check_is_due = false;
    if (!mqtt_copies_first(s) || mqtt_copies_are_due(s)) return false;
    struct command_mqtt barrier = {.op = MQTT_OP_BARRIER, .queue = own_queue(s), .number = c->awaited};
    c->awaits_check = true;
    if (c->awaited) mqtt_ask(s, mqtt_retained_group(s), &barrier);
    else ask_length(s);
    return true;
}

void mqtt_copies_take_check(struct mqtt_session *s, const struct backend_reply *reply)
{
    struct mqtt_copies *c = s->copies;
    c->awaits_check = s->request.awaits_reply = false;
    /* Without a waiting packet, a step would only restart the keep-alive timer. */
    if (s->overtaken && s->conn.phase == CONN_RUNNING) conn_wake(&s->conn);
    if (reply->reply_code || reply->code == REPLY_IN_USE) return;
    if (c->awaited) {
        c->awaited = 0;
        c->check_is_due = true;
        return;
    }
    uint64_t end = s->sending.arrived + reply->result.mqtt_backlog.count;
    LIST_FOR(&c->reading, link) {
        struct copy_job *job = LIST_ITEM(link, struct copy_job, link);
        if (end < job->position) job->position = end;
    }
}

/* If queued messages expire or are dropped, newer ones arrive at the positions that were counted for them. */
void mqtt_copies_note_arrival(struct mqtt_session *s, const struct session_delivery *d)
{
    struct mqtt_copies *c = s->copies;
    bool may_follow_gap = d->place != s->sending.last_place + 1 && s->conn.phase == CONN_RUNNING;
    s->sending.arrived++;
    s->sending.last_place = d->place;
    if (c && may_follow_gap && !c->gap_at) c->gap_at = s->sending.arrived;
}

static bool may_be_newer(const struct mqtt_copies *c, const struct copy_job *job, uint64_t position)
{
    return position > job->older || (c->gap_at && position >= c->gap_at);
}

void mqtt_copies_note_delivery(struct mqtt_session *s, const struct session_delivery *d, const struct mqtt_message *m)
{
    const struct copy_job *job = mqtt_copies_first(s);
    uint64_t position = s->sending.dispatched + 1;
    struct mqtt_details details;
    if (!job || (!may_be_newer(s->copies, job, position) && !job->is_resumed)) return;
    struct map_u64 *delivered = &s->copies->delivered;
    struct delivered_value *value = map_u64_get(delivered, hash_slice(m->topic));
    if (!value && delivered->count >= DELIVERED_TOPICS_MAX) return;
    if (!value) {
        value = mem_alloc(sizeof *value);
        map_u64_set(delivered, hash_slice(m->topic), value);
    }
    bool is_retained = mqtt_details_read(d->content.mqtt, &details) && details.retain;
    *value = (struct delivered_value){position, hash_slice(m->payload), is_retained};
}

/* The backlog of a resumed session may have been published after SUBACK. Its retained messages are still no newer than
 * the copies, because they precede the new barrier. */
bool mqtt_copy_is_outdated(const struct mqtt_session *s, const struct copy_job *job, const struct mqtt_message *m)
{
    const struct map_u64 *delivered = &s->copies->delivered;
    const struct delivered_value *value = delivered->count ? map_u64_get(delivered, hash_slice(m->topic)) : NULL;
    if (!value || value->payload_hash == hash_slice(m->payload)) return false;
    return may_be_newer(s->copies, job, value->position) || (job->is_resumed && !value->is_retained);
}
