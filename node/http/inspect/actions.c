/* POST /api/queues/VHOST/NAME/messages: deletes, moves or returns the messages with the given IDs, or replaces the body of one.
 *
 * Each message is read first, which proves that its ID still means the same content, and shows where a dead letter came
 * from. One command then takes all of them. */
#include <sys/random.h>

#include "base/check.h"
#include "base/u64.h"
#include "node/formats/amqp10/envelope.h"
#include "node/formats/json/base64.h"
#include "node/http/inspect/inspect_internal.h"
#include "node/http/state/audit.h"
#include "node/http/state/caller.h"
#include "node/http/state/operations.h"
#include "node/queue/leader/leader.h"
#include "node/queue/leader/move.h"
#include "node/queue/machine/take.h"
#include "node/queue/port/quota.h"
#include "router/members.h"

enum { REPLACEMENT_BYTES_MAX = 16 << 20 /* of a new body */ };

/* --- on the leader --- */

struct taking {
    uint32_t group;
    struct command_take command;
    bool grows; /* The replacement is larger than the message. */
    bool is_proposed, is_blocked;
    uint64_t announce_ms;
    json_t *results;
};

static bool blocks_publishers(struct shard *s, uint64_t queue)
{
    const struct queue_record *q = topology_queue_by_id(broker_topology(shard_broker(s)), queue);
    return alarm_reason(s) || (q && quota_blocks_vhost(shard_broker(s), q->vhost));
}

static enum work_state take_step(struct shard *s, void *arg, bool stops)
{
    static const char *const names[] = {[TAKE_DONE] = "done", [TAKE_GONE] = "gone", [TAKE_UNACKED] = "unavailable"};
    struct taking *t = arg;
    struct host *h = host_of_led_group(shard_broker(s), t->group);
    (void)stops;
    if (!h) return WORK_OVER;
    if (!t->is_proposed) {
        t->is_blocked = t->grows && blocks_publishers(s, t->command.queue);
        if (t->is_blocked) return WORK_OVER;
        bool moves = t->command.messages[0].target != 0;
        if (moves && !broker_announce_forwarding(shard_broker(s), t->group, &t->announce_ms)) return WORK_WAITS;
        command_take_encode(host_system_writer(h), &t->command);
        host_system_flush(h);
        t->is_proposed = true;
    }
    const struct take_outcome *outcome = queue_machine_take_outcome(host_queues(h), t->command.request);
    if (!outcome) return WORK_WAITS;
    t->results = json_array();
    for (uint32_t i = 0; i < t->command.count; i++)
        json_array_append_new(t->results, json_string(names[outcome->results[i]]));
    return WORK_OVER;
}

/* Encodes the task's message with its new body. Returns the result if that fails, and otherwise NULL. */
static const char *compose_replacement(struct scan *scan, const json_t *task, struct buf *out, bool *grows)
{
    struct browsed_message m;
    struct content content;
    struct buf body = {0}, envelope = {0};
    if (!scan_next_batch(scan) || !batch_next_message(scan->current, scan->name, &m, &content) || m.position >= scan->end)
        return "unavailable";
    bool is_valid = base64_decode(&body, text_at(task, "body")) &&
                    amqp10_envelope_put_for_body(&envelope, content.envelope, content.body, buf_slice(&body));
    *grows = body.size > content.body.size;
    content.body = buf_slice(&body);
    content.envelope = buf_slice(&envelope);
    content_encode(out, &content);
    buf_close(&envelope);
    buf_close(&body);
    return is_valid ? NULL : "invalid_body";
}

json_t *take_here(struct http *h, const json_t *task)
{
    const json_t *source = json_object_get(task, "source"), *messages = json_object_get(task, "messages");
    struct taking t = {(uint32_t)json_get_u64(source, "group"), {.queue = json_get_u64(source, "id")}};
    struct command_take *c = &t.command;
    CHECK(getrandom(&c->request, sizeof c->request, 0) == (ssize_t)sizeof c->request);
    c->request |= 1;
    for (; c->count < json_array_size(messages) && c->count < TAKE_MESSAGES_MAX; c->count++) {
        const json_t *message = json_array_get(messages, c->count);
        c->messages[c->count] = (struct taken_message){json_get_u64(message, "place"), json_get_u64(message, "target")};
    }
    struct buf replacement = {0};
    const char *obstacle = NULL;
    if (json_object_get(task, "body")) {
        struct scan scan;
        if (!scan_open(&scan, h, task)) return NULL;
        obstacle = compose_replacement(&scan, task, &replacement, &t.grows);
        json_decref(scan_close(&scan, json_null()));
        c->replacement = buf_slice(&replacement);
    }
    if (!obstacle) work_on_group(h, t.group, take_step, &t);
    buf_close(&replacement);
    if (t.is_blocked) obstacle = "blocked";
    if (obstacle) return json_pack("{s:[s]}", "results", obstacle);
    return t.is_proposed ? json_pack("{s:o?}", "results", t.results) : NULL;
}

/* --- on the node that has the request --- */

struct action {
    struct request *request;
    struct slice name;
    struct source_list sources;
    json_t *source;   /* the queue; borrowed */
    json_t *messages; /* to take, each with the index of its row in `results` */
    json_t *results;
    struct answer *answer;
    struct buf body; /* of a replacement */
};

struct target {
    struct slice vhost, name;
    uint64_t source, id;
};

static void find_target(struct shard *s, void *arg)
{
    struct target *t = arg;
    const struct queue_record *q = topology_queue(broker_topology(shard_broker(s)), t->vhost, t->name);
    /* If the source has been deleted meanwhile, the target could belong to a new vhost with the same name. */
    if (!topology_queue_by_id(broker_topology(shard_broker(s)), t->source)) return;
    if (q && !topology_is_reply_queue(q->name)) t->id = q->id;
}

/* Returns the result if the message cannot be moved, and otherwise NULL. A publisher can forge x-death, so each target
 * needs its own permission check. */
static const char *choose_target(const struct action *action, const json_t *message, json_t *row, uint64_t *id)
{
    struct request *r = action->request;
    const json_t *deaths =
        json_object_get(json_object_get(json_object_get(message, "properties"), "headers"), "x-death");
    struct target target = {r->captures[0], text_at(r->body, "to"), action->sources.queue};
    struct refusal why;
    struct slice user_id = text_at(json_object_get(message, "properties"), "user_id");
    bool replaces = slice_is(action->name, "replace");
    if (replaces) target.name = r->captures[1];
    if (slice_is(action->name, "return") || (replaces && json_is_true(json_object_get(r->body, "return"))))
        target.name = text_at(json_array_get(deaths, 0), "queue");
    /* Consumers trust that this user has written the body. */
    if (replaces && user_id.data && !operation_check_user_id(r, target.vhost, user_id, &why)) return "other_user_id";
    if (!target.name.size) return "not_dead_lettered";
    json_put(row, "to", json_slice(target.name));
    if (target.name.size > UINT8_MAX) return "no_target";
    if (!operation_check_permission(r, target.vhost, AUTH_WRITE, RESOURCE_QUEUE, target.name, &why))
        return "not_permitted";
    shard_call_any(node_shard(r->http->params.node, 0), find_target, &target);
    *id = target.id;
    return target.id && (replaces || target.id != action->sources.queue) ? NULL : "no_target";
}

static json_t *read_message(const struct action *action, json_t *id, uint64_t position)
{
    json_t *task = json_pack("{s:s, s:O, s:i, s:{s:O, s:i}}", "work", "search", "source", action->source, "count", 1,
                             "request", "id", id, "truncate", 0);
    json_set_u64(task, "from", position);
    json_set_u64(task, "end", position + 1);
    json_t *reply = leader_run(action->request->http, task, action->answer);
    json_decref(task);
    return reply;
}

/* Adds the message's row to the results. Returns false if it has answered the request. */
static bool prepare(struct action *action, json_t *id)
{
    struct place place;
    CHECK(place_parse(id, &place));
    json_t *source = source_list_find(&action->sources, place.key);
    json_t *row = json_pack("{s:O, s:n, s:s}", "id", id, "to", "result", source ? "unavailable" : "gone");
    json_array_append_new(action->results, row);
    if (!source || json_get_u64(source, "kind") != MESSAGE_READY) return true;
    action->source = source;
    json_t *reply = read_message(action, id, place.position);
    if (!reply) return false;
    const json_t *message = json_array_get(json_object_get(reply, "found"), 0);
    bool is_read = !json_get_u64(reply, "unreadable") && json_get_u64(reply, "next") != place.position;
    const char *obstacle = message ? NULL : is_read ? "gone" : "unavailable";
    uint64_t target = 0;
    if (message && !slice_is(action->name, "delete")) obstacle = choose_target(action, message, row, &target);
    if (obstacle) json_put(row, "result", json_string(obstacle));
    else
        json_array_append_new(action->messages,
                              json_pack("{s:I, s:I, s:i}", "place", (json_int_t)place.position, "target",
                                        (json_int_t)target, "row", (int)json_array_size(action->results) - 1));
    json_decref(reply);
    return true;
}

static void audit_action(const struct action *action, size_t count, bool is_confirmed)
{
    struct request *r = action->request;
    struct audit_event *e = audit_begin(r, slice_is(action->name, "delete")    ? "queue.messages.deleted"
                                           : slice_is(action->name, "move")    ? "queue.moved"
                                           : slice_is(action->name, "replace") ? "queue.message.replaced"
                                                                               : "queue.messages.returned");
    json_t *number = json_number(count);
    e->unconfirmed = !is_confirmed;
    audit_event_put(e, "vhost", r->captures[0]);
    audit_event_put(e, "name", r->captures[1]);
    const json_t *row = json_array_get(action->results, 0);
    if (slice_is(action->name, "move")) audit_put_json(e, "to", json_object_get(r->body, "to"));
    if (slice_is(action->name, "replace")) {
        audit_put_json(e, "id", json_object_get(row, "id"));
        audit_put_json(e, "to", json_object_get(row, "to"));
    }
    audit_put_json(e, "messages", number);
    audit_report(r, e);
    json_decref(number);
}

/* Returns false if the outcome is unknown. */
static bool take(const struct action *action)
{
    size_t count = json_array_size(action->messages), done = 0;
    if (!count) return true;
    json_t *task = json_pack("{s:s, s:O, s:O}", "work", "take", "source", action->source, "messages", action->messages);
    if (slice_is(action->name, "replace")) {
        struct buf text = {0};
        base64_encode(&text, buf_slice(&action->body));
        json_put(task, "body", json_slice(buf_slice(&text)));
        json_set_u64(task, "from", json_get_u64(json_array_get(action->messages, 0), "place"));
        json_set_u64(task, "end", json_get_u64(task, "from") + 1);
        buf_close(&text);
    }
    json_t *reply = leader_run(action->request->http, task, action->answer);
    json_t *results = json_object_get(reply, "results");
    bool is_known = json_array_size(results) == count;
    for (size_t i = 0; is_known && i < count; i++) {
        json_t *row = json_array_get(action->results, json_get_u64(json_array_get(action->messages, i), "row"));
        json_put(row, "result", json_incref(json_array_get(results, i)));
        done += slice_is(text_at(row, "result"), "done");
    }
    audit_action(action, is_known ? done : count, is_known);
    json_decref(reply);
    json_decref(task);
    return is_known;
}

static bool read_replacement(struct action *action, const json_t *ids)
{
    struct request *r = action->request;
    struct answer *a = action->answer;
    const json_t *returns = json_object_get(r->body, "return");
    uint64_t size_max = u64_min(REPLACEMENT_BYTES_MAX, node_settings(r->http->params.node)->session.message_size_max);
    if (!message_read_payload(r, &action->body, a)) return false;
    if (cluster_level(r->http) < LEVEL_OF_VERSION_1_3) answer_bad(a, "replacing a body needs version 1.3; upgrade all nodes first");
    else if (json_array_size(ids) != 1) answer_bad(a, "'ids' must list one message for the action replace");
    else if (returns && !json_is_boolean(returns)) answer_bad(a, "'return' must be true or false");
    else if (action->body.size > size_max) answer_bad(a, "the new body must not be larger than %llu bytes", (unsigned long long)size_max);
    else return true;
    return false;
}

static bool check_request(struct request *r, struct slice name, const json_t *ids, struct answer *a)
{
    bool moves = slice_is(name, "move") || slice_is(name, "return") || slice_is(name, "replace");
    bool has_ids = json_array_size(ids) && json_array_size(ids) <= TAKE_MESSAGES_MAX;
    for (size_t i = 0; has_ids && i < json_array_size(ids); i++) {
        struct place place;
        has_ids = place_parse(json_array_get(ids, i), &place) && !*place.state;
    }
    if (moves && !caller_has(r, TAG_POLICYMAKER)) answer_error(a, 401, "not_authorised", "Not policymaker user");
    else if (!moves && !slice_is(name, "delete")) answer_bad(a, "'action' must be delete, move, return or replace");
    else if (slice_is(name, "move") && !text_at(r->body, "to").size) answer_bad(a, "'to' must name a queue");
    else if (!has_ids)
        answer_bad(a, "'ids' must list 1 to %d ids of messages that browsing or a search has returned",
                   TAKE_MESSAGES_MAX);
    else return true;
    return false;
}

void api_messages_act(struct request *r, struct answer *a)
{
    struct action action = {r, body_text(r, "action", ""), .answer = a};
    const json_t *ids = json_object_get(r->body, "ids");
    if (!check_request(r, action.name, ids, a) || !source_list_open(&action.sources, r, false, a)) return;
    action.messages = json_array();
    action.results = json_array();
    bool is_open = !slice_is(action.name, "replace") || read_replacement(&action, ids);
    for (size_t i = 0; is_open && i < json_array_size(ids); i++) is_open = prepare(&action, json_array_get(ids, i));
    if (is_open && take(&action)) answer_json(a, json_pack("{s:O}", "results", action.results));
    else if (is_open) answer_no_leader(a);
    buf_close(&action.body);
    json_decref(action.messages);
    json_decref(action.results);
    source_list_close(&action.sources);
}
