/* Messages go from one queue into another, a slice of time for each request: the caller comes back with `next` until it is
 * null. The node that leads the first queue does the work.
 *
 * A return sends each dead letter to its origin, the queue that it died in last. A publisher can forge x-death, so each
 * origin needs a permission check, which only the node that has the request can make. The leader therefore first lists the
 * origins of the next messages, and then moves those whose origin the caller may write to. */
#include <stdlib.h>

#include "base/field_table.h"
#include "node/formats/json/json_amqp.h"
#include "node/formats/message/properties.h"
#include "node/http/api/families.h"
#include "node/http/inspect/inspect.h"
#include "node/http/state/operations.h"
#include "node/http/state/shards.h"
#include "node/queue/inspect/filter.h"
#include "node/queue/leader/deaths.h"
#include "node/queue/leader/move.h"
#include "node/queue/port/quota.h"
#include "router/members.h"
#include "router/vhost_quota.h"

enum { SURVEY_MESSAGES_MAX = 16384, ID_TEXT_SIZE = 21 };

struct work {
    struct mover mover;
    struct slice vhost, name, to;
    struct slice headers; /* a field table: all of it must be in the message's */
    struct message_filter filter;
    bool led, found;
    /* Only for a return: */
    json_t *origins;      /* whether the caller may write to them, by their queue IDs */
    uint64_t survey_left; /* A survey adds the origins of so many more messages. */
    bool is_survey, lacks_origin;
    uint64_t not_dead_lettered, no_target, not_permitted;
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

static bool matches(void *arg, struct slice bytes)
{
    struct work *w = arg;
    struct content content;
    if (w->headers.size && !message_has_headers(&w->headers, bytes)) return false;
    return content_decode(bytes, &content) && message_filter_matches(&w->filter, &content);
}

static void find_queues(struct shard *s, void *arg)
{
    struct work *w = arg;
    struct topology *t = broker_topology(shard_broker(s));
    const struct queue_record *from = topology_queue(t, w->vhost, w->name), *to = topology_queue(t, w->vhost, w->to);
    w->found = from && (to || !w->to.size); /* Without a target, each message has its own. */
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

static bool choose_origin(void *arg, struct broker *b, struct slice bytes, uint64_t *target)
{
    struct work *w = arg;
    struct amqp_properties_brief brief = {0};
    struct content content;
    char key[ID_TEXT_SIZE];
    if (content_decode(bytes, &content)) amqp_properties_brief(content.properties, &brief);
    struct slice name = deaths_latest_queue(brief.headers);
    const struct queue_record *q = name.size ? topology_queue(broker_topology(b), w->vhost, name) : NULL;
    *target = 0;
    if (!q || q->id == w->mover.queue || topology_is_reply_queue(name)) {
        ++*(name.size ? &w->no_target : &w->not_dead_lettered);
        return true;
    }
    snprintf(key, sizeof key, "%llu", (unsigned long long)q->id);
    if (w->is_survey) {
        json_put(w->origins, key, json_false());
        w->survey_left -= w->survey_left > 0;
        return true;
    }
    const json_t *is_permitted = json_object_get(w->origins, key);
    w->lacks_origin = !is_permitted;
    w->not_permitted += json_is_false(is_permitted);
    if (json_is_true(is_permitted)) *target = q->id;
    return is_permitted && !evades_quota(b, *target);
}

static enum work_state step(struct shard *s, void *arg, bool stops)
{
    struct work *w = arg;
    if (!stops && evades_quota(shard_broker(s), w->mover.target)) return WORK_WAITS;
    w->mover.stops = stops || w->lacks_origin;
    enum mover_state state = broker_move(shard_broker(s), &w->mover);
    w->led |= state != MOVER_STRANGE;
    if (w->is_survey && (!w->survey_left || w->mover.place == MOVE_PLACE_END)) return WORK_OVER;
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

static json_t *reply_of(const struct work *w)
{
    json_t *reply = json_object();
    json_put(reply, "moved", json_number(w->mover.moved));
    json_put(reply, "looked_at", json_number(w->mover.looked));
    if (!w->mover.target) json_put(reply, "without_destination", json_number(w->mover.without_destination));
    if (w->origins)
        json_put(reply, "reasons", json_pack("{s:o, s:o, s:o}", "not_dead_lettered", json_number(w->not_dead_lettered), "no_target",
                                             json_number(w->no_target), "not_permitted", json_number(w->not_permitted)));
    json_put(reply, "target_behind", json_boolean(w->mover.waiting));
    json_put(reply, "waiting", json_number(w->mover.waiting));
    json_put(reply, "next", cursor_of(&w->mover));
    return reply;
}

json_t *queue_move_here(struct http *h, const json_t *question)
{
    struct buf headers = {0}, filter_headers = {0};
    const json_t *wanted = json_object_get(question, "headers"), *filter = json_object_get(question, "filter");
    const char *from = json_string_value(json_object_get(question, "from"));
    struct work w = {.vhost = slice_json(json_object_get(question, "vhost")),
                     .name = slice_json(json_object_get(question, "name")),
                     .to = slice_json(json_object_get(question, "to")),
                     .origins = json_deep_copy(json_object_get(question, "origins")),
                     .is_survey = json_is_true(json_object_get(question, "surveys"))};
    w.mover = (struct mover){.choose_target = w.origins ? choose_origin : NULL, .arg = &w, .moved_max = json_get_u64(question, "count")};
    w.survey_left = w.mover.moved_max ? w.mover.moved_max : SURVEY_MESSAGES_MAX;
    if (json_object_size(wanted) && table_of_json(&headers, wanted)) w.headers = buf_slice(&headers);
    search_read_filter(filter, &filter_headers, &w.filter);
    if (w.headers.size || json_object_size(filter)) w.mover.wants = matches;
    if (from) read_cursor(from, &w.mover);
    shard_call_any(node_shard(h->params.node, 0), find_queues, &w);
    if (w.found) work_on_group(h, w.mover.group, step, &w);
    json_t *reply = !w.led ? NULL : w.is_survey ? json_incref(w.origins) : reply_of(&w);
    json_decref(w.origins);
    buf_close(&filter_headers);
    buf_close(&headers);
    return reply;
}

/* --- on the node that has the request --- */

struct origin {
    uint64_t id;
    struct buf name;
};

static void find_origin(struct shard *s, void *arg)
{
    struct origin *o = arg;
    const struct queue_record *q = topology_queue_by_id(broker_topology(shard_broker(s)), o->id);
    if (q) buf_put_slice(&o->name, q->name);
}

/* Returns the new `origins` of a return. Without a leader there are none, and the return does not advance. */
static json_t *check_origins(struct request *r, json_t *question)
{
    json_t *survey = json_pack("{s:{}, s:b}", "origins", "surveys", true), *checked = json_object(), *unchecked;
    const char *key;
    json_object_update(survey, question);
    json_t *origins = queue_move_here(r->http, survey);
    if (!origins) origins = ask_other_nodes(r->http, "move messages", survey);
    json_object_foreach(origins, key, unchecked)
    {
        struct origin o = {strtoull(key, NULL, 10)};
        struct refusal why;
        shard_call_any(node_shard(r->http->params.node, 0), find_origin, &o);
        if (o.name.size)
            json_put(checked, key,
                     json_boolean(operation_check_permission(r, r->captures[0], AUTH_WRITE, RESOURCE_QUEUE, buf_slice(&o.name), &why)));
        buf_close(&o.name);
    }
    json_decref(origins);
    json_decref(survey);
    return checked;
}

static bool has_action(struct request *r, const char *action)
{
    return slice_is(body_text(r, "action", ""), action);
}

static struct slice target_of(struct request *r)
{
    return has_action(r, "move") ? body_text(r, "to", "") : slice_str("");
}

/* An older leader would ignore these, and move every message. Returns false if it has answered. */
static bool check_selection(struct request *r, struct answer *a)
{
    json_t *filter = json_object_get(r->body, "filter"), *count = json_object_get(r->body, "count");
    if ((filter || count || has_action(r, "return")) && cluster_level(r->http) < LEVEL_OF_VERSION_1_3) {
        answer_bad(a, "filters, rates and returns without IDs need version 1.3; upgrade all nodes first");
        return false;
    }
    return (!filter || search_check_filter(r, filter, a)) && (!count || body_number(r, "count", 1, UINT32_MAX, &(uint64_t){0}, a));
}

static bool target_answer(struct request *r, struct answer *a)
{
    static const char *const needed[] = {"to", NULL};
    struct work w = {.vhost = r->captures[0], .name = r->captures[1], .to = target_of(r)};
    const json_t *headers = json_object_get(r->body, "headers");
    struct buf table = {0};
    bool sound = !headers || (json_is_object(headers) && table_of_json(&table, headers));
    buf_close(&table);
    if (has_action(r, "move") && !body_requires(r, needed, a)) return false;
    shard_call_any(node_shard(r->http->params.node, 0), find_queues, &w);
    if (!sound) answer_bad(a, "headers must be a JSON object that can be converted to an AMQP field table");
    else if (!w.found || (!w.to.size && has_action(r, "move")))
        answer_bad(a, "no queue '%.*s' in this vhost", (int)w.to.size, (const char *)w.to.data);
    else if (w.mover.queue == w.mover.target)
        answer_bad(a, "the source queue and the destination queue must be different");
    else return true;
    return false;
}

void queue_move(struct request *r, struct answer *a)
{
    if (!target_answer(r, a) || !check_selection(r, a)) return;
    json_t *question = json_pack("{s:o, s:o, s:o}", "vhost", json_slice(r->captures[0]), "name",
                                 json_slice(r->captures[1]), "to", json_slice(target_of(r)));
    static const char *const more[] = {"headers", "from", "filter", "count"};
    for (size_t i = 0; i < sizeof more / sizeof *more; i++)
        if (json_object_get(r->body, more[i])) json_object_set(question, more[i], json_object_get(r->body, more[i]));
    if (has_action(r, "return")) json_put(question, "origins", check_origins(r, question));
    answer_by_leader(r, a, "move messages", queue_move_here, question);
}
