/* Messages go from one queue into another, a slice of time for each request: the caller comes back with `next` until it is
 * null. The node that leads the first queue does the work. */
#include <stdlib.h>

#include "base/field_table.h"
#include "node/formats/json/json_amqp.h"
#include "node/formats/message/properties.h"
#include "node/http/api/families.h"
#include "node/http/request/request.h"
#include "node/queue/leader/move.h"
#include "node/queue/port/quota.h"
#include "router/vhost_quota.h"

struct work {
    struct mover mover;
    struct slice vhost, name, to;
    struct slice headers; /* a field table: all of it must be in the message's */
    bool led, found;
};

bool message_has_headers(void *wanted_headers, struct slice bytes)
{
    const struct slice *headers = wanted_headers;
    struct amqp_properties_brief brief;
    struct content content;
    struct table_value wanted, value;
    struct slice key;
    if (!content_decode(bytes, &content) || amqp_properties_brief(content.properties, &brief)) return false;
    struct reader r = reader_of(*headers);
    while (table_next(&r, &key, &wanted))
        if (!table_find(brief.headers, key, &value) || !table_value_equal(&wanted, &value)) return false;
    return true;
}

static void find_queues(struct shard *s, void *arg)
{
    struct work *w = arg;
    struct topology *t = broker_topology(shard_broker(s));
    const struct queue_record *from = topology_queue(t, w->vhost, w->name), *to = topology_queue(t, w->vhost, w->to);
    w->found = from && (to || !w->to.size); /* Without a target, parked messages are sent on. */
    if (!w->found) return;
    w->mover.group = from->group;
    w->mover.queue = from->id;
    w->mover.target = to ? to->id : 0;
}

/* A target that keeps copies for replay grows with each move. */
static bool evades_quota(struct broker *b, uint64_t target)
{
    const struct queue_record *q = topology_queue_by_id(broker_topology(b), target);
    return q && vhost_quota_is_far_above(quota_blocks_vhost(b, q->vhost)) && quota_queue_keeps_copies(b, target);
}

static enum work_state step(struct shard *s, void *arg, bool stops)
{
    struct work *w = arg;
    if (!stops && evades_quota(shard_broker(s), w->mover.target)) return WORK_WAITS;
    w->mover.stops = stops;
    enum mover_state state = broker_move(shard_broker(s), &w->mover);
    w->led |= state != MOVER_STRANGE;
    if (state == MOVER_WAITS) return WORK_WAITS;
    return state >= MOVER_DONE ? WORK_OVER : WORK_GOES_ON;
}

/* A cursor is "PLACE:TAIL". */
static void read_cursor(const char *text, struct mover *mover)
{
    char *rest;
    mover->place = mover->safe_place = strtoull(text, &rest, 10);
    if (*rest == ':') mover->tail = strtoull(rest + 1, NULL, 10);
}

static json_t *cursor_of(const struct mover *mover)
{
    if (mover->safe_place == MOVE_PLACE_END) return json_null();
    return json_sprintf("%llu:%llu", (unsigned long long)mover->safe_place, (unsigned long long)mover->tail);
}

json_t *queue_move_here(struct http *h, const json_t *question)
{
    struct buf headers = {0};
    const json_t *wanted = json_object_get(question, "headers");
    const char *from = json_string_value(json_object_get(question, "from"));
    struct work w = {.vhost = slice_json(json_object_get(question, "vhost")),
                     .name = slice_json(json_object_get(question, "name")),
                     .to = slice_json(json_object_get(question, "to"))};
    if (json_object_size(wanted) && table_of_json(&headers, wanted)) {
        w.headers = buf_slice(&headers);
        w.mover.wants = message_has_headers;
        w.mover.arg = &w.headers;
    }
    if (from) read_cursor(from, &w.mover);
    shard_call_any(node_shard(h->params.node, 0), find_queues, &w);
    if (w.found) work_on_group(h, w.mover.group, step, &w);
    buf_close(&headers);
    if (!w.led) return NULL;
    json_t *answer = json_object();
    json_put(answer, "moved", json_number(w.mover.moved));
    json_put(answer, "looked_at", json_number(w.mover.looked));
    if (!w.mover.target) json_put(answer, "without_destination", json_number(w.mover.without_destination));
    json_put(answer, "target_behind", json_boolean(w.mover.waiting));
    json_put(answer, "waiting", json_number(w.mover.waiting));
    json_put(answer, "next", cursor_of(&w.mover));
    return answer;
}

static bool unparks(struct request *r)
{
    return slice_is(body_text(r, "action", ""), "unpark");
}

static struct slice target_of(struct request *r)
{
    return unparks(r) ? slice_str("") : body_text(r, "to", "");
}

static bool target_answer(struct request *r, struct answer *a)
{
    static const char *const needed[] = {"to", NULL};
    struct work w = {.vhost = r->captures[0], .name = r->captures[1], .to = target_of(r)};
    const json_t *headers = json_object_get(r->body, "headers");
    struct buf table = {0};
    bool sound = !headers || (json_is_object(headers) && table_of_json(&table, headers));
    buf_close(&table);
    if (!unparks(r) && !body_requires(r, needed, a)) return false;
    shard_call_any(node_shard(r->http->params.node, 0), find_queues, &w);
    if (!sound) answer_bad(a, "headers must be a JSON object that can be converted to an AMQP field table");
    else if (!w.found || (!w.to.size && !unparks(r)))
        answer_bad(a, "no queue '%.*s' in this vhost", (int)w.to.size, (const char *)w.to.data);
    else if (w.mover.queue == w.mover.target)
        answer_bad(a, "the source queue and the destination queue must be different");
    else return true;
    return false;
}

void queue_move(struct request *r, struct answer *a)
{
    if (!target_answer(r, a)) return;
    json_t *question = json_pack("{s:o, s:o, s:o}", "vhost", json_slice(r->captures[0]), "name",
                                 json_slice(r->captures[1]), "to", json_slice(target_of(r)));
    static const char *const more[] = {"headers", "from"};
    for (size_t i = 0; i < 2; i++)
        if (json_object_get(r->body, more[i])) json_object_set(question, more[i], json_object_get(r->body, more[i]));
    answer_by_leader(r, a, "move messages", queue_move_here, question);
}
