/* Which subscriptions are owed copies of retained messages, and how far the client has acknowledged them. The record of
 * a persistent session has the last acknowledged topic, and the next connection continues after it. */
#include "node/protocols/mqtt/session/copies.h"

enum {
    RECORD_INTERVAL = 1024, /* acknowledgements; so many copies below QoS 2 can be repeated after a node has failed */
    OVERTAKING_MAX = 1024,  /* copies beyond the window that may follow an unacknowledged one */
};

struct sent_copy {
    struct list link;
    struct copy_job *job;
    struct slice topic; /* In one block with this struct. */
    uint8_t qos;
    bool is_acknowledged;
};

/* --- The record --- */

static void note_progress(struct mqtt_session *s, struct copy_job *job, bool is_complete)
{
    struct mqtt_subscription sub = job->sub;
    job->unrecorded = 0;
    sub.copied = buf_slice(&job->acknowledged);
    if (is_complete) sub.options &= ~MQTT_OPTION_COPYING;
    if (s->expiry_s && !job->is_cancelled) mqtt_subscription_put(&s->copies->progress, &sub);
}

static void note_all_progress(struct mqtt_session *s, struct list *jobs)
{
    LIST_FOR(jobs, link) {
        struct copy_job *job = LIST_ITEM(link, struct copy_job, link);
        if (job->unrecorded) note_progress(s, job, false);
    }
}

void mqtt_copies_record(struct mqtt_session *s, bool all)
{
    struct mqtt_copies *c = s->copies;
    if (!c) return;
    if (all) note_all_progress(s, &c->reading);
    if (all) note_all_progress(s, &c->finishing);
    if (!c->progress.size) return;
    mqtt_tell(s, &(struct command_mqtt){.op = MQTT_OP_PROGRESS, .data = buf_slice(&c->progress)}, 0);
    buf_clear(&c->progress);
}

/* --- Jobs --- */

static void destroy(struct copy_job *job)
{
    LIST_FOR_SAFE(&job->unacknowledged, link) mem_free(LIST_ITEM(link, struct sent_copy, link));
    list_remove(&job->link);
    buf_close(&job->sent);
    buf_close(&job->acknowledged);
    mem_free(job);
}

static void destroy_if_complete(struct mqtt_session *s, struct copy_job *job)
{
    if (!job->is_read || job->unacknowledged_count) return;
    note_progress(s, job, true);
    if (!job->is_cancelled) map_str_remove(&s->copies->by_filter, job->sub.filter);
    destroy(job);
}

void mqtt_copies_end_job(struct mqtt_session *s, struct copy_job *job)
{
    job->is_read = true;
    list_remove(&job->link);
    list_append(&s->copies->finishing, &job->link);
    destroy_if_complete(s, job);
}

static void cancel(struct mqtt_session *s, struct slice filter)
{
    struct copy_job *job = s->copies ? map_str_remove(&s->copies->by_filter, filter) : NULL;
    if (!job) return;
    job->is_cancelled = true;
    if (job->serial && !job->is_read) mqtt_copies_drop_page(s);
    mqtt_copies_end_job(s, job);
}

void mqtt_copies_add(struct mqtt_session *s, const struct mqtt_subscription *sub, uint64_t older)
{
    CHECK(sub->options & MQTT_OPTION_COPYING);
    cancel(s, sub->filter);
    if (!s->copies) {
        s->copies = mem_zalloc(sizeof *s->copies);
        list_init(&s->copies->reading);
        list_init(&s->copies->finishing);
        map_str_guard(&s->copies->by_filter);
    }
    struct copy_job *job = mem_alloc(sizeof *job + sub->filter.size);
    struct slice filter = slice_of(memcpy(job + 1, sub->filter.data, sub->filter.size), sub->filter.size);
    *job = (struct copy_job){
        .sub = {filter, sub->options, sub->id}, .older = older, .is_resumed = s->conn.phase == CONN_LOGIN};
    buf_put_slice(&job->sent, sub->copied);
    buf_put_slice(&job->acknowledged, sub->copied);
    list_init(&job->unacknowledged);
    list_append(&s->copies->reading, &job->link);
    map_str_set(&s->copies->by_filter, filter, job);
}

void mqtt_copies_revise(struct mqtt_session *s, struct mqtt_subscription *sub)
{
    if (sub->options & (MQTT_OPTION_COPYING | MQTT_OPTION_ENDING)) cancel(s, sub->filter);
    struct copy_job *job = s->copies ? map_str_get(&s->copies->by_filter, sub->filter) : NULL;
    if (job) {
        sub->options |= MQTT_OPTION_COPYING;
        sub->copied = buf_slice(&job->acknowledged);
        job->sub.options = sub->options;
        job->sub.id = sub->id;
    }
    if (!s->expiry_s) sub->options &= ~MQTT_OPTION_COPYING;
}

struct copy_job *mqtt_copies_first(const struct mqtt_session *s)
{
    if (!s->copies || list_empty(&s->copies->reading)) return NULL;
    return LIST_ITEM(s->copies->reading.next, struct copy_job, link);
}

void mqtt_copies_close(struct mqtt_session *s)
{
    struct mqtt_copies *c = s->copies;
    void *delivered;
    if (!c) return;
    LIST_FOR_SAFE(&c->reading, link) destroy(LIST_ITEM(link, struct copy_job, link));
    LIST_FOR_SAFE(&c->finishing, link) destroy(LIST_ITEM(link, struct copy_job, link));
    for (size_t at = 0; (delivered = map_u64_next(&c->delivered, &at, NULL));) mem_free(delivered);
    map_u64_close(&c->delivered);
    map_str_close(&c->by_filter);
    buf_close(&c->progress);
    blob_unref(c->page.blob);
    mem_free(c);
    s->copies = NULL;
}

/* --- Acknowledgements --- */

/* PUBRECs arrive in order, but they may overtake a PUBACK. The recorded topic could then not pass a released copy. */
bool mqtt_copy_may_follow(const struct mqtt_session *s, const struct copy_job *job, uint8_t qos)
{
    if (!job->unacknowledged_count) return true;
    if (job->unacknowledged_count >= (uint32_t)s->sending.window + OVERTAKING_MAX) return false;
    return qos < 2 || !s->expiry_s || LIST_ITEM(job->unacknowledged.previous, struct sent_copy, link)->qos == 2;
}

static void advance(struct mqtt_session *s, struct copy_job *job, struct slice topic)
{
    if (!s->expiry_s) return;
    buf_clear(&job->acknowledged);
    buf_put_slice(&job->acknowledged, topic);
    if (++job->unrecorded == RECORD_INTERVAL) note_progress(s, job, false);
}

void mqtt_copy_sent(struct mqtt_session *s, struct copy_job *job, const struct mqtt_message *m, struct mqtt_flight *f)
{
    buf_clear(&job->sent);
    buf_put_slice(&job->sent, m->topic);
    if (!f && !job->unacknowledged_count) {
        advance(s, job, m->topic);
        return;
    }
    struct sent_copy *copy = mem_alloc(sizeof *copy + m->topic.size);
    *copy = (struct sent_copy){.job = job, .qos = m->qos, .is_acknowledged = !f};
    copy->topic = slice_of(memcpy(copy + 1, m->topic.data, m->topic.size), m->topic.size);
    list_append(&job->unacknowledged, &copy->link);
    job->unacknowledged_count++;
    if (f) f->copy = copy;
}

void mqtt_copy_acknowledged(struct mqtt_session *s, struct mqtt_flight *f)
{
    struct copy_job *job = f->copy->job;
    bool is_qos_2 = f->copy->qos == 2;
    f->copy->is_acknowledged = true;
    f->copy = NULL;
    LIST_FOR_SAFE(&job->unacknowledged, link) {
        struct sent_copy *copy = LIST_ITEM(link, struct sent_copy, link);
        if (!copy->is_acknowledged) break;
        advance(s, job, copy->topic);
        job->unacknowledged_count--;
        list_remove(link);
        mem_free(copy);
    }
    if (is_qos_2) note_progress(s, job, false);
    destroy_if_complete(s, job);
    if (is_qos_2) mqtt_copies_record(s, false); /* This must be committed before PUBREL. */
}
