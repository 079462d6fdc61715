/* /api/stream/VHOST/STREAM/tracking: what a log keeps by name, for its producers and its readers; and an operator's word on
 * where the readers of a name go on. The node that leads the log answers. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/utf8.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/booleans.h"
#include "node/http/request/interruption.h"
#include "node/http/state/leader_wait.h"
#include "node/http/state/log_readers.h"
#include "node/http/state/operations.h"
#include "node/http/state/peers.h"
#include "node/http/state/queue_facts.h"
#include "node/http/state/shards.h"
#include "node/queue/leader/offset.h"
#include "node/queue/leader/replay.h"
#include "node/queue/machine/dedup.h"
#include "node/queue/machine/log_command.h"

enum {
    SET_PATIENCE_MS = 2000, /* until an offset is what it was set to */
    MOMENT_MS = 5           /* between two looks */
};

struct look {
    uint64_t queue;
    struct slice vhost, name;
    struct slice reference; /* to be set, to `offset` */
    uint64_t offset;
    bool proposes, led, done;
    json_t *offsets, *writers; /* NULL: not wanted */
    json_t *lags;              /* of the offsets, in seconds */
    json_t *unreadable;        /* from log_unreadable_json() */
    bool full;
};

static void add_any_name(void *names, struct slice name, uint64_t value)
{
    json_t *key = json_key(name);
    json_put(names, json_string_value(key), value == LOG_BEFORE_FIRST ? json_integer(-1) : json_number(value));
    json_decref(key);
}

static void add_name(void *names, struct slice name, uint64_t value)
{
    size_t size = sizeof NAMES_OF_REPLAYS - 1;
    if (name.size > size && !memcmp(name.data, NAMES_OF_REPLAYS, size)) return; /* no reader's */
    if (value == LOG_BEFORE_FIRST) return; /* The reader has acknowledged nothing yet. */
    add_any_name(names, name, value);
}

static void count_name(void *count, struct slice name, uint64_t value)
{
    (void)name, (void)value;
    ++*(size_t *)count;
}

/* Whether one more offset name or publisher reference would be refused. */
static bool is_full(const struct queue_machine *m, uint64_t queue, bool offsets)
{
    size_t count = 0;
    queue_machine_log_names(m, queue, offsets, count_name, &count);
    return count >= DEDUP_PRODUCERS_MAX;
}

static void compare_name(void *arg, struct slice name, uint64_t value)
{
    struct look *l = arg;
    l->done |= slice_equal(name, l->reference) && value == l->offset;
}

static void add_lags(struct look *l, const struct queue_machine *m, uint64_t now_ms)
{
    const char *name;
    json_t *offset;
    json_object_foreach(l->offsets, name, offset)
        json_put(l->lags, name, age_json(queue_machine_lag_ms(m, l->queue, (uint64_t)json_integer_value(offset) + 1, now_ms)));
}

/* The shard of the log's group alone has its machine. */
static void look(struct shard *s, void *arg)
{
    struct look *l = arg;
    struct broker *b = shard_broker(s);
    const struct queue_record *q = topology_queue_by_id(broker_topology(b), l->queue);
    if (!q || q->group % shard_settings(s)->shard_count != shard_id(s)) return;
    const struct queue_machine *m = broker_queues(b, q->group);
    if (!m || broker_leader(b, q->group) != shard_settings(s)->node) return;
    l->led = true;
    if (l->proposes) l->led = broker_set_offset(b, q->group, q->id, l->reference, l->offset);
    /* An operator who has to make room must see everything that takes it. */
    if (l->offsets) queue_machine_log_names(m, q->id, true, is_full(m, q->id, true) ? add_any_name : add_name, l->offsets);
    if (l->writers) queue_machine_log_names(m, q->id, false, add_name, l->writers);
    if (l->lags) add_lags(l, m, group_machine_ms_at(broker_group(b, q->group), shard_now_ms(s)));
    if (l->offsets) l->unreadable = log_unreadable_json(m, q->id);
    if (l->offsets) l->full = is_full(m, q->id, true) || is_full(m, q->id, false);
    if (l->reference.data) queue_machine_log_names(m, q->id, true, compare_name, l);
}

json_t *log_names_here(struct http *h, struct slice id)
{
    char digits[24];
    snprintf(digits, sizeof digits, "%.*s", (int)(id.size < 23 ? id.size : 23), (const char *)id.data);
    struct look l = {.queue = strtoull(digits, NULL, 10), .offsets = json_object(), .writers = json_object(), .lags = json_object()};
    each_shard(h, look, &l);
    json_t *names = json_object();
    json_put(names, "offsets", l.offsets);
    json_put(names, "writers", l.writers);
    json_put(names, "lag_seconds", l.lags);
    if (l.unreadable) json_put(names, "unreadable_offsets", l.unreadable);
    if (l.full) json_put(names, "limit_reached", json_integer(DEDUP_PRODUCERS_MAX));
    if (l.led) return names;
    json_decref(names);
    return NULL;
}

json_t *log_offset_set_here(struct http *h, struct slice question)
{
    json_t *asked = json_loadb((const char *)question.data, question.size, JSON_ALLOW_NUL, NULL);
    struct look l = {.queue = (uint64_t)json_integer_value(json_object_get(asked, "queue")),
                     .reference = slice_json(json_object_get(asked, "reference")),
                     .offset = (uint64_t)json_integer_value(json_object_get(asked, "offset")),
                     .proposes = true};
    for (unsigned waited = 0; waited < SET_PATIENCE_MS; waited += MOMENT_MS) {
        each_shard(h, look, &l);
        l.proposes = false;
        if (!l.led || l.done || !http_pause(h, MOMENT_MS)) break;
    }
    json_decref(asked);
    return l.done ? json_true() : NULL;
}

/* --- deleting a name --- */

struct deletion {
    uint64_t queue;
    struct slice reference;
    bool is_offset, is_proposed, is_led, exists;
};

static void find_reference(void *arg, struct slice name, uint64_t value)
{
    struct deletion *d = arg;
    (void)value;
    d->exists |= slice_equal(name, d->reference);
}

static void delete_on_leader(struct shard *s, void *arg)
{
    struct deletion *d = arg;
    struct broker *b = shard_broker(s);
    const struct queue_record *q = topology_queue_by_id(broker_topology(b), d->queue);
    if (!q || q->group % shard_settings(s)->shard_count != shard_id(s)) return;
    const struct queue_machine *m = broker_queues(b, q->group);
    d->is_led = m && broker_leader(b, q->group) == shard_settings(s)->node;
    d->exists = false;
    if (d->is_led) queue_machine_log_names(m, q->id, d->is_offset, find_reference, d);
    if (d->exists && !d->is_proposed) d->is_proposed = broker_delete_log_name(b, q->group, q->id, d->reference, d->is_offset);
}

json_t *log_name_delete_here(struct http *h, struct slice question)
{
    json_t *asked = json_loadb((const char *)question.data, question.size, JSON_ALLOW_NUL, NULL);
    struct deletion d = {(uint64_t)json_integer_value(json_object_get(asked, "queue")),
                         slice_json(json_object_get(asked, "reference")), json_is_true(json_object_get(asked, "is_offset"))};
    for (unsigned waited = 0; waited < SET_PATIENCE_MS; waited += MOMENT_MS) {
        each_shard(h, delete_on_leader, &d);
        if (!d.is_led || !d.exists || !http_pause(h, MOMENT_MS)) break;
    }
    json_decref(asked);
    return d.is_led && !d.exists ? json_boolean(d.is_proposed) : NULL;
}

/* --- paths --- */

static void find_log(struct shard *s, void *arg)
{
    struct look *l = arg;
    const struct queue_record *q = topology_queue(broker_topology(shard_broker(s)), l->vhost, l->name);
    l->queue = q && q->is_log ? q->id : 0;
}

/* 0: answered. */
static uint64_t log_answer(struct request *r, struct answer *a)
{
    struct look l = {.vhost = r->captures[0], .name = r->captures[1]};
    if (!queue_answer(r, a)) return 0;
    shard_call_any(node_shard(r->http->params.node, 0), find_log, &l);
    if (!l.queue) answer_not_found(a);
    return l.queue;
}

/* Returns the leader's reply, which is new, or NULL after a refusal. `here` takes what follows the first line of `question`. */
static json_t *ask_leader(struct request *r, peers_answer *here, const char *question, struct answer *a)
{
    struct leader_wait wait = leader_wait_start(r->http);
    json_t *reply;
    do {
        reply = here(r->http, slice_str(strchr(question, '\n') + 1));
        json_t *replies = reply ? NULL : peers_ask(r->http->peers, question);
        for (size_t i = 0; i < json_array_size(replies) && !reply; i++)
            if (!json_is_null(json_array_get(replies, i))) reply = json_incref(json_array_get(replies, i));
        json_decref(replies);
    } while (!reply && leader_wait_pause(&wait));
    if (!reply) answer_error(a, 503, "service_unavailable", "the stream currently has no leader; try again");
    return reply;
}

static json_t *names_of(struct request *r, uint64_t queue, struct answer *a)
{
    char question[64];
    snprintf(question, sizeof question, "log names\n%llu", (unsigned long long)queue);
    return ask_leader(r, log_names_here, question, a);
}

void api_stream_tracking_get(struct request *r, struct answer *a)
{
    const char *type = request_query(r, "type");
    uint64_t queue = log_answer(r, a);
    json_t *names = queue ? names_of(r, queue, a) : NULL;
    if (!names) return;
    struct refusal why;
    if (!operation_check_permission(r, r->captures[0], AUTH_WRITE, RESOURCE_QUEUE, r->captures[1], &why))
        json_put(names, "writers", json_object());
    if (type) json_object_del(names, "unreadable_offsets");
    if (type) json_object_del(names, "lag_seconds");
    if (type && !strcmp(type, "offset")) json_object_del(names, "writers");
    if (type && !strcmp(type, "writer")) json_object_del(names, "offsets");
    answer_json(a, names);
}

static void delete_name(struct request *r, struct answer *a, bool is_offset)
{
    uint64_t queue = log_answer(r, a);
    if (!queue) return;
    json_t *asked =
        json_pack("{s:I, s:o, s:b}", "queue", (json_int_t)queue, "reference", json_slice(r->captures[2]), "is_offset", is_offset);
    char *text = json_dumps(asked, JSON_COMPACT);
    struct buf question = {0};
    buf_printf(&question, "log delete name\n%s", text);
    buf_put_u8(&question, 0);
    json_t *deleted = ask_leader(r, log_name_delete_here, (const char *)question.data, a);
    if (json_is_true(deleted)) answer_done(a, false);
    else if (deleted) answer_not_found(a);
    json_decref(deleted);
    json_decref(asked);
    buf_close(&question);
    free(text);
}

void api_stream_offset_delete(struct request *r, struct answer *a)
{
    delete_name(r, a, true);
}

void api_stream_writer_delete(struct request *r, struct answer *a)
{
    delete_name(r, a, false);
}

/* A new name would be a typing error, unless the request says `create`. The offset can then be -1, for a reader that
 * continues at the first message. */
void api_stream_offset_put(struct request *r, struct answer *a)
{
    const json_t *offset = json_object_get(r->body, "offset");
    bool creates = json_is_true(boolean_from_text(json_object_get(r->body, "create")));
    struct slice reference = r->captures[2];
    uint64_t queue = log_answer(r, a);
    json_t *names = queue ? names_of(r, queue, a) : NULL;
    if (!names) return;
    json_t *key = json_key(reference);
    if (!creates && !json_object_get(json_object_get(names, "offsets"), json_string_value(key))) {
        answer_error(a, 404, "not_found", "there is no stored offset for this reference");
    } else if (json_object_size(json_object_get(names, "offsets")) >= DEDUP_PRODUCERS_MAX &&
               !json_object_get(json_object_get(names, "offsets"), json_string_value(key))) {
        answer_bad(a, "the stream has the maximum of %d stored offsets; delete unused ones first", DEDUP_PRODUCERS_MAX);
    } else if (reference.size > UINT8_MAX || !utf8_is_valid(reference)) { /* Listings replace such bytes. */
        answer_bad(a, "this reference is not valid UTF-8; store its offset with a stream client");
    } else if (!json_is_integer(offset) || json_integer_value(offset) < (creates ? -1 : 0)) {
        answer_bad(a, "offset must be an integer of 0 or more");
    } else {
        json_t *asked = json_pack("{s:I, s:o, s:O}", "queue", (json_int_t)queue, "reference", json_slice(reference),
                                  "offset", offset);
        char *text = json_dumps(asked, JSON_COMPACT);
        struct buf question = {0};
        buf_printf(&question, "log offset\n%s", text);
        buf_put_u8(&question, 0);
        json_t *done = ask_leader(r, log_offset_set_here, (const char *)question.data, a);
        if (done) answer_done(a, false);
        json_decref(done);
        json_decref(asked);
        buf_close(&question);
        free(text);
    }
    json_decref(key);
    json_decref(names);
}
