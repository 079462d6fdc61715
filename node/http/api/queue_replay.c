/* Copies of what a queue has kept, or of a log queue's messages, go into another queue, a slice of time for each request:
 * the caller comes back with `next` as `from`, the same `until` and `id`, until `next` is null. The node that leads the first
 * queue does the work. With `dry_run` the messages are only counted. */

#include <stdlib.h>

#include "base/hash.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/request/booleans.h"
#include "node/http/request/request.h"
#include "node/protocols/rules/log_offset.h"
#include "node/queue/leader/replay.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/port/quota.h"
#include "router/policy.h"

enum { ID_MAX = UINT8_MAX - (sizeof NAMES_OF_REPLAYS - 1) };

struct work {
    struct replayer replayer;
    struct slice vhost, name, to;
    struct slice headers;
    bool led, found, keeps, reused;
};

static void find_queues(struct shard *s, void *arg)
{
    struct work *w = arg;
    struct topology *t = broker_topology(shard_broker(s));
    const struct queue_record *from = topology_queue(t, w->vhost, w->name), *to = topology_queue(t, w->vhost, w->to);
    w->found = from && (to || !w->to.size);
    if (!w->found) return;
    struct queue_settings arguments;
    w->keeps = from->is_log || (policy_queue_arguments(t, from, &arguments) && arguments.keeps);
    w->replayer.group = from->group;
    w->replayer.queue = from->id;
    w->replayer.target = to ? to->id : 0;
}

/* A number is an offset, a text what x-replay-from says; nothing: `otherwise`. */
static bool read_place(const json_t *o, const char *key, uint8_t otherwise, struct replay_place *place)
{
    const json_t *value = json_object_get(o, key);
    struct amqp_value v = {.type = json_is_string(value) ? 'S' : 'l', .integer = json_integer_value(value)};
    *place = (struct replay_place){.from = otherwise};
    if (!value || json_is_null(value)) return true;
    if (json_is_string(value)) v.bytes = slice_json(value);
    return (json_is_string(value) || json_is_integer(value)) && log_offset_parse(&v, &place->from, &place->value);
}

static enum work_state step(struct shard *s, void *arg, bool stops)
{
    struct work *w = arg;
    struct replayer *r = &w->replayer;
    /* Copies take disk space and memory, as publishes do. */
    bool blocked = !r->counts && (alarm_reason(s) || quota_blocks_vhost(shard_broker(s), w->vhost));
    r->stops = stops || blocked;
    enum replayer_state state = broker_replay(shard_broker(s), r);
    w->led |= state != REPLAYER_STRANGE;
    w->reused = state == REPLAYER_REUSED;
    if (r->is_at_damage) return WORK_OVER;
    if (state == REPLAYER_DONE && !stops && r->next.offset < r->end.offset) return WORK_WAITS;
    if (state == REPLAYER_WAITS) return WORK_WAITS;
    return state >= REPLAYER_DONE ? WORK_OVER : WORK_GOES_ON;
}

static void end(struct shard *s, void *arg)
{
    (void)s;
    broker_replay_end(&((struct work *)arg)->replayer);
}

static uint64_t hash_headers(const json_t *headers)
{
    char *text = json_dumps(headers, JSON_COMPACT | JSON_SORT_KEYS);
    uint64_t hash = hash_slice(slice_str(text));
    free(text);
    return hash;
}

json_t *queue_replay_here(struct http *h, const json_t *question)
{
    struct buf headers = {0};
    const json_t *wanted = json_object_get(question, "headers");
    struct work w = {.vhost = slice_json(json_object_get(question, "vhost")),
                     .name = slice_json(json_object_get(question, "name")),
                     .to = slice_json(json_object_get(question, "to")),
                     .replayer = {.name = slice_json(json_object_get(question, "id")),
                                  .counts = json_is_true(json_object_get(question, "dry_run"))}};
    struct replayer *r = &w.replayer;
    if (!read_place(question, "from", LOG_FIRST, &r->next) || !read_place(question, "until", LOG_NEXT, &r->end))
        return NULL;
    if (json_object_size(wanted) && table_of_json(&headers, wanted)) {
        w.headers = buf_slice(&headers);
        r->wants = message_has_headers;
        r->filter = hash_headers(wanted);
        r->arg = &w.headers;
    }
    shard_call_any(node_shard(h->params.node, 0), find_queues, &w);
    if (w.found) shard_call_any(work_on_group(h, w.replayer.group, step, &w), end, &w);
    buf_close(&headers);
    if (!w.led || r->next.from || r->end.from) return NULL;
    if (w.reused)
        return json_pack("{s:s}", "refused",
                         "this id belongs to a replay of later messages into the same queue; use a new id");
    if (r->is_at_damage)
        return json_pack("{s:o}", "refused",
                         json_sprintf("the replay has stopped at offset %llu, which is damaged on every replica; see "
                                      "warrenctl list_damaged_messages. Restore or discard the message and repeat the "
                                      "replay with the same id, or start behind it",
                                      (unsigned long long)r->next.offset));
    json_t *answer = json_object();
    bool over = r->next.offset >= r->end.offset;
    json_put(answer, r->counts ? "messages" : "copied", json_number(r->copied));
    json_put(answer, "looked_at", json_number(r->looked));
    json_put(answer, "compressed", json_number(r->compressed));
    if (!r->counts) json_put(answer, "target_behind", json_boolean(r->waiting));
    if (!r->counts) json_put(answer, "waiting", json_number(r->waiting));
    json_put(answer, "next", over ? json_null() : json_number(r->next.offset));
    json_put(answer, "until", json_number(r->end.offset));
    json_put(answer, "left", json_number(r->left));
    return answer;
}

static bool question_answer(struct request *r, struct answer *a)
{
    struct work w = {.vhost = r->captures[0], .name = r->captures[1], .to = body_text(r, "to", "")};
    const json_t *headers = json_object_get(r->body, "headers");
    struct slice id = body_text(r, "id", "");
    bool counts = json_is_true(json_object_get(r->body, "dry_run"));
    struct replay_place ignored;
    struct buf table = {0};
    bool sound = !headers || (json_is_object(headers) && table_of_json(&table, headers));
    buf_close(&table);
    shard_call_any(node_shard(r->http->params.node, 0), find_queues, &w);
    if (!sound) answer_bad(a, "headers must be a JSON object that can be converted to an AMQP field table");
    else if (!counts && !w.to.size) answer_bad(a, "'to' is required: the name of the destination queue");
    else if (!counts && (!id.size || id.size > ID_MAX))
        answer_bad(a,
                   "'id' is required: a name of 1 to %d bytes for this replay. Repeating a replay with the same id "
                   "copies no message twice",
                   ID_MAX);
    else if (!w.found) answer_bad(a, "no queue '%.*s' in this vhost", (int)w.to.size, (const char *)w.to.data);
    else if (!w.keeps)
        answer_bad(a, "the queue does not retain messages for replay; set replay-age or replay-bytes in a policy");
    else if (!counts && w.replayer.queue == w.replayer.target) answer_bad(a, "a queue cannot be replayed into itself");
    else if (!read_place(r->body, "from", LOG_FIRST, &ignored) || !read_place(r->body, "until", LOG_NEXT, &ignored))
        answer_bad(a, "'from' and 'until' must each be an offset, a timestamp such as 2026-08-31T12:00:00Z, or an age "
                      "such as 2h");
    else return true;
    return false;
}

void queue_replay(struct request *r, struct answer *a)
{
    json_t *dry_run = boolean_from_text(json_object_get(r->body, "dry_run"));
    if (json_is_boolean(dry_run)) json_object_set(r->body, "dry_run", dry_run); /* The leader and the audit read it too. */
    if (!question_answer(r, a)) return;
    json_t *question = json_copy(r->body);
    json_object_set_new(question, "vhost", json_slice(r->captures[0]));
    json_object_set_new(question, "name", json_slice(r->captures[1]));
    const char *id = json_string_value(json_object_get(r->body, "id"));
    if (id) json_object_set_new(question, "id", json_sprintf(NAMES_OF_REPLAYS "%s", id));
    answer_by_leader(r, a, "replay messages", queue_replay_here, question);
}
