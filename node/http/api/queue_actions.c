/* /api/queues/{vhost}/{name}/actions: a queue stops, goes on, and gives its messages away. */
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/request.h"
#include "node/http/state/audit.h"
#include "node/http/state/items.h"
#include "router/parking.h"
#include "router/queue_arguments.h"

/* What the member "what" names; without it: `otherwise`. 0: answered. */
static uint8_t parts_of(struct request *r, uint8_t otherwise, struct answer *a)
{
    struct slice what = body_text(r, "what", "");
    if (!what.size) return otherwise;
    for (unsigned parts = PAUSE_DELIVERIES; parts <= PAUSE_BOTH; parts++)
        if (slice_is(what, queue_pause_names[parts])) return (uint8_t)parts;
    answer_bad(a, "'what' must be deliveries, publishes or both, not '%.*s'", (int)what.size, (const char *)what.data);
    return 0;
}

/* Returns a new event about the queue, or NULL if the action was refused. After a 503 it may have taken effect. */
static struct audit_event *audit_action(struct request *r, const char *name, const struct answer *a)
{
    if (a->status >= 400 && a->status != 503) return NULL;
    struct audit_event *e = audit_begin(r, name);
    e->unconfirmed = a->status == 503;
    audit_event_put(e, "vhost", r->captures[0]);
    audit_event_put(e, "name", r->captures[1]);
    return e;
}

/* A long move or replay takes several requests, and each has its entry. `counter` is the member of the reply that says
 * how many messages the request took. */
static void audit_transfer(struct request *r, const char *name, const char *counter, const struct answer *a)
{
    struct audit_event *e = audit_action(r, name, a);
    if (!e) return;
    json_t *reply = json_loadb((const char *)a->body.data, a->body.size, 0, NULL);
    audit_put_json(e, "to", json_object_get(r->body, "to"));
    audit_put_json(e, "messages", json_object_get(reply, counter));
    audit_report(r, e);
    json_decref(reply);
}

static void change(struct request *r, uint8_t stops, uint8_t goes_on, struct answer *a)
{
    struct topology_command c = {
        .type = TOPOLOGY_PAUSE, .vhost = r->captures[0], .name = r->captures[1], .node = stops, .epoch = goes_on};
    if (!(stops | goes_on)) return;
    if (item_change(r, &c, a)) answer_done(a, false);
    struct audit_event *e = audit_action(r, stops ? "queue.paused" : "queue.resumed", a);
    if (!e) return;
    audit_event_put(e, "what", slice_str(queue_pause_names[stops | goes_on]));
    audit_report(r, e);
}

struct asked {
    struct slice vhost, name;
    bool is_log, exclusive;
};

static void learn_kind(struct shard *s, void *arg)
{
    struct asked *asked = arg;
    const struct queue_record *q = topology_queue(broker_topology(shard_broker(s)), asked->vhost, asked->name);
    asked->is_log = q && q->is_log;
    asked->exclusive = q && q->exclusive;
}

static struct asked kind_of_queue(struct request *r)
{
    struct asked asked = {.vhost = r->captures[0], .name = r->captures[1]};
    shard_call_any(node_shard(r->http->params.node, 0), learn_kind, &asked);
    return asked;
}

/* A stream is read by offsets, and gives nothing away. */
static bool is_stream(struct request *r)
{
    return kind_of_queue(r).is_log;
}

/* Only its own connection may read an exclusive queue. Returns false if it has answered. */
static bool shared_answer(struct request *r, struct answer *a)
{
    if (!kind_of_queue(r).exclusive) return true;
    answer_bad(a, "messages cannot be moved or replayed from an exclusive queue; only its connection can read them");
    return false;
}

static void pause_parts(struct request *r, struct answer *a)
{
    uint8_t parts = parts_of(r, PAUSE_DELIVERIES, a);
    if ((parts & PAUSE_DELIVERIES) && is_stream(r))
        answer_bad(a, "deliveries from a stream cannot be paused; only publishes can be paused");
    else change(r, parts, 0, a);
}

static void move_messages(struct request *r, const char *event, struct answer *a)
{
    if (!shared_answer(r, a)) return;
    if (is_stream(r))
        answer_bad(a, "messages cannot be moved out of a stream; use replay to copy them to another queue");
    else queue_move(r, a);
    audit_transfer(r, event, "moved", a);
}

static void unpark_messages(struct request *r, struct answer *a)
{
    if (!shared_answer(r, a)) return;
    if (!parking_is_queue(r->captures[1]) || is_stream(r))
        answer_bad(a, "only the messages of a parking queue, such as amq.dlq.NAME, can be sent on");
    else queue_move(r, a);
    audit_transfer(r, "queue.unparked", "moved", a);
}

static void replay_messages(struct request *r, struct answer *a)
{
    if (!shared_answer(r, a)) return;
    queue_replay(r, a);
    if (!json_is_true(json_object_get(r->body, "dry_run"))) audit_transfer(r, "queue.replayed", "copied", a);
}

/* Replicas are in step by themselves: both actions of classic mirrors are done before they are asked for. */
void api_queue_actions(struct request *r, struct answer *a)
{
    static const char *const needed[] = {"action", NULL};
    struct slice action = body_text(r, "action", "");
    if (!queue_answer(r, a) || !body_requires(r, needed, a)) return;
    if (slice_is(action, "sync") || slice_is(action, "cancel_sync")) answer_done(a, false);
    else if (slice_is(action, "pause")) pause_parts(r, a);
    else if (slice_is(action, "resume")) change(r, 0, parts_of(r, PAUSE_BOTH, a), a);
    else if (slice_is(action, "move")) move_messages(r, "queue.moved", a);
    else if (slice_is(action, "return")) move_messages(r, "queue.messages.returned", a);
    else if (slice_is(action, "unpark")) unpark_messages(r, a);
    else if (slice_is(action, "replay")) replay_messages(r, a);
    else answer_bad(a, "Unknown action %.*s", (int)action.size, (const char *)action.data);
}
