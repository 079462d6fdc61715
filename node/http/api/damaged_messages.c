/* /api/cluster/damaged-messages: lists the messages of which no replica has a good copy, and discards them
 * (docs/operate/damage.md). */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <uv.h>

#include "base/check.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/interruption.h"
#include "node/http/state/audit.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/queue/leader/discard.h"
#include "node/queue/machine/trace.h"
#include "node/runtime/engine/engine.h"

enum {
    REBUILD_QUEUES_MAX = 10000, /* that are named for one replica */
    ROUND_MS = 20,              /* between two steps of a discard */
    DISCARD_TIMEOUT_MS = 30000,
    CHANGE_TIMEOUT_MS = 10000, /* for a change of replicas to end */
    CLEANING_TIMEOUT_MS = 3000,
};

/* --- IDs: GROUP-KIND-OWNER-FIRST-COUNT, which name exactly what a discard removes --- */

/* The ID of a stream's prefix begins at offset 0, so that retention does not change it. */
static json_t *id_of(uint32_t group, const struct lost_messages *lost)
{
    const struct content_range *range = &lost->removed;
    uint64_t first = lost->is_prefix ? 0 : range->first;
    return json_sprintf("%" PRIu32 "-%s-%" PRIu64 "-%" PRIu64 "-%" PRIu64, group, content_kind_name(range->kind),
                        range->owner, first, range->first + range->count - first);
}

static bool take_number(const char **at, char end, uint64_t *number)
{
    char *rest;
    if (**at < '0' || **at > '9') return false;
    errno = 0;
    *number = strtoull(*at, &rest, 10);
    *at = *rest ? rest + 1 : rest;
    return !errno && *rest == end;
}

static bool take_kind(const char **at, uint8_t *kind)
{
    for (*kind = 0; *kind < CONTENT_KINDS; ++*kind) {
        size_t size = strlen(content_kind_name(*kind));
        if (strncmp(*at, content_kind_name(*kind), size) != 0 || (*at)[size] != '-') continue;
        *at += size + 1;
        return true;
    }
    return false;
}

static bool parse_id(const char *at, struct discard_request *request)
{
    struct content_range *range = &request->range;
    uint64_t group;
    if (!at || !take_number(&at, '-', &group) || !take_kind(&at, &range->kind)) return false;
    if (!take_number(&at, '-', &range->owner) || !take_number(&at, '-', &range->first)) return false;
    request->group = (uint32_t)group;
    return take_number(&at, 0, &range->count) && group <= UINT32_MAX && range->count &&
           range->count <= UINT64_MAX - range->first;
}

/* --- what this node's replicas have found --- */

static json_t *name_or_null(struct slice name)
{
    return name.data ? json_slice(name) : json_null();
}

static json_t *lost_json(const struct topology *t, uint32_t group, const struct lost_messages *lost)
{
    const struct queue_record *queue = topology_queue_by_id(t, lost->queue & ~TRACE_OWNER);
    const struct content_range *damaged = &lost->damaged;
    json_t *o = json_object();
    json_put(o, "id", id_of(group, lost));
    json_put(o, "group", json_number(group));
    json_put(o, "vhost", name_or_null(queue ? queue->vhost : lost->vhost));
    json_put(o, "queue", queue ? json_slice(queue->name) : json_null());
    json_put(o, "exchange", name_or_null(lost->exchange));
    json_put(o, "kind", json_string(lost->queue & TRACE_OWNER ? "trace" : content_kind_name(damaged->kind)));
    if (damaged->kind == CONTENT_QUEUED) json_put(o, "priority", json_number(damaged->first >> CONTENT_PRIORITY_SHIFT));
    json_put(o, "position", json_number(content_position(damaged->kind, damaged->first)));
    json_put(o, "messages", json_number(damaged->count));
    json_put(o, "discards", json_number(lost->removed.count - lost->unused_offsets));
    if (lost->is_prefix) json_put(o, "discards_below_offset", json_number(lost->removed.first + lost->removed.count));
    return o;
}

static void add_lost(struct shard *s, uint32_t group, const struct group_lost *found, json_t *groups)
{
    struct lost_messages items[GROUP_LOST_LISTED_MAX];
    size_t count = broker_lost_messages(shard_broker(s), group, items);
    uint64_t unlisted = found->total;
    json_t *list = json_array();
    for (uint32_t i = 0; i < found->count; i++) unlisted -= found->items[i].messages;
    for (size_t i = 0; i < count; i++)
        json_array_append_new(list, lost_json(broker_topology(shard_broker(s)), group, &items[i]));
    json_array_append_new(groups,
                          json_pack("{s:o, s:o, s:o, s:o}", "group", json_number(group), "total",
                                    json_number(found->total), "unlisted", json_number(unlisted), "items", list));
}

static json_t *rebuild_json(struct shard *s, uint32_t group, const struct repair_status *status)
{
    const struct topology *t = broker_topology(shard_broker(s));
    const struct queue_record *queue;
    const char *state = status->is_rebuilding ? "rebuilding" : "waiting";
    uint64_t count = 0;
    json_t *o = json_object(), *queues = json_array();
    for (uint64_t cursor = 0; (queue = topology_next_queue(t, &cursor));) {
        if (queue->group != group || count++ >= REBUILD_QUEUES_MAX) continue;
        json_array_append_new(
            queues, json_pack("{s:o, s:o}", "vhost", json_slice(queue->vhost), "name", json_slice(queue->name)));
    }
    json_put(o, "group", json_number(group));
    json_put(o, "node", json_string(shard_settings(s)->name));
    json_put(o, "state", json_string(status->lacks_source ? "no_good_copy" : state));
    json_put(o, "queue_count", json_number(count));
    json_put(o, "queues", queues);
    return o;
}

static void add_shard(struct shard *s, void *arg)
{
    struct repair_status status;
    for (uint32_t group = 1; group < shard_settings(s)->placement.group_count; group++) {
        shard_repair_status(s, group, &status);
        if (status.lost.total) add_lost(s, group, &status.lost, json_object_get(arg, "groups"));
        if (status.is_rebuilding || status.awaits_rebuild)
            json_array_append_new(json_object_get(arg, "replicas"), rebuild_json(s, group, &status));
    }
}

json_t *damaged_messages_here(struct http *h)
{
    json_t *found = json_pack("{s:[], s:[]}", "groups", "replicas");
    each_shard(h, add_shard, found);
    return found;
}

/* --- the list --- */

/* Each replica reports the same messages, once it has verified them. Returns the longest report, or NULL. */
static const json_t *best_report(const json_t *nodes, uint32_t group)
{
    const json_t *best = NULL;
    for (size_t n = 0; n < json_array_size(nodes); n++) {
        const json_t *reports = json_object_get(json_array_get(nodes, n), "groups");
        for (size_t i = 0; i < json_array_size(reports); i++) {
            const json_t *report = json_array_get(reports, i);
            if (json_get_u64(report, "group") == group && json_get_u64(report, "total") > json_get_u64(best, "total"))
                best = report;
        }
    }
    return best;
}

static json_t *ask_all_nodes(struct http *h)
{
    json_t *nodes = peers_ask(h->peers, "damaged messages");
    json_array_insert_new(nodes, 0, damaged_messages_here(h));
    return nodes;
}

void api_damaged_messages_list(struct request *r, struct answer *a)
{
    json_t *nodes = ask_all_nodes(r->http), *messages = json_array(), *replicas = json_array();
    uint64_t unlisted = 0, answered = 0, members = members_count(r->http);
    for (uint32_t group = 1; group < node_settings(r->http->params.node)->placement.group_count; group++) {
        const json_t *report = best_report(nodes, group);
        json_array_extend(messages, json_object_get(report, "items"));
        unlisted += json_get_u64(report, "unlisted");
    }
    for (size_t n = 0; n < json_array_size(nodes); n++) {
        json_array_extend(replicas, json_object_get(json_array_get(nodes, n), "replicas"));
        answered += json_is_object(json_array_get(nodes, n));
    }
    json_decref(nodes);
    answer_json(a, json_pack("{s:o, s:o, s:o, s:o}", "messages", messages, "unlisted_messages", json_number(unlisted),
                             "replicas", replicas, "silent_nodes",
                             json_number(members > answered ? members - answered : 0)));
}

/* --- a discard, on each node --- */

struct step {
    struct discard_request request;
    enum discard_state state;
};

static void take_step(struct shard *s, void *arg)
{
    struct step *step = arg;
    step->state = broker_discard(shard_broker(s), &step->request);
}

json_t *damaged_messages_discard_here(struct http *h, const json_t *question)
{
    const struct node_settings *settings = node_settings(h->params.node);
    struct step step = {.request.id = json_get_u64(question, "request")};
    if (!step.request.id || !parse_id(json_string_value(json_object_get(question, "id")), &step.request)) return NULL;
    step.request.first_pass = json_get_u64(json_object_get(question, "passes"), settings->name);
    shard_call_any(node_shard(h->params.node, (uint16_t)(step.request.group % settings->shard_count)), take_step,
                   &step);
    return json_pack("{s:s, s:i, s:o, s:o, s:i}", "name", settings->name, "state", (int)step.state, "pass",
                     json_number(step.request.first_pass), "discarded", json_number(step.request.discarded), "down",
                     (int)step.request.node);
}

/* --- a discard, on the node that has the request --- */

struct outcome {
    uint64_t discarded;
    bool was_proposed, is_cleaning;
    enum discard_state refusal; /* DISCARD_WAITS: none */
    uint8_t down;
};

static void note_reply(struct outcome *o, json_t *question, const json_t *reply)
{
    const char *name = json_string_value(json_object_get(reply, "name"));
    uint64_t state = json_get_u64(reply, "state");
    if (!name) return;
    json_put(json_object_get(question, "passes"), name, json_number(json_get_u64(reply, "pass")));
    if (json_get_u64(reply, "discarded")) o->discarded = json_get_u64(reply, "discarded");
    o->was_proposed |= state == DISCARD_PROPOSED;
    o->is_cleaning |= state == DISCARD_CLEANING || state == DISCARD_PROPOSED;
    if (state < DISCARD_REPLICA_DOWN || state > DISCARD_NOT_LOST) return;
    o->refusal = (enum discard_state)state;
    o->down = (uint8_t)(json_get_u64(reply, "down") % NODE_IDS);
}

static void run_round(struct http *h, json_t *question, struct outcome *o)
{
    char *text = json_dumps(question, JSON_COMPACT);
    struct buf line = {0};
    buf_printf(&line, "discard damaged messages\n%s", text);
    buf_put_u8(&line, 0);
    json_t *replies = peers_ask(h->peers, (const char *)line.data);
    json_array_append_new(replies, damaged_messages_discard_here(h, question));
    o->is_cleaning = false;
    for (size_t i = 0; i < json_array_size(replies); i++) note_reply(o, question, json_array_get(replies, i));
    json_decref(replies);
    buf_close(&line);
    free(text);
    http_pause(h, ROUND_MS);
}

static uint64_t now_ms(void)
{
    return uv_hrtime() / 1000000;
}

/* A Raft group drops the replica of a forgotten node a moment after the cluster has removed that node. */
static bool awaits_replica_change(struct http *h, const struct outcome *o)
{
    struct members members;
    if (o->refusal != DISCARD_REPLICA_DOWN) return o->refusal == DISCARD_REPLICAS_CHANGE;
    members_open(h, &members);
    bool is_forgotten = !members.names[o->down];
    members_close(&members);
    return is_forgotten;
}

/* After the removal, the rounds continue until the list no longer shows the messages. */
static struct outcome run_discard(struct http *h, const json_t *id)
{
    struct outcome o = {0};
    uint64_t request = 0, until_ms = now_ms() + DISCARD_TIMEOUT_MS;
    CHECK(!uv_random(NULL, NULL, &request, sizeof request, 0, NULL));
    json_t *question = json_pack("{s:O, s:o, s:{}}", "id", id, "request", json_number(request >> 12 | 1), "passes");
    uint64_t change_until_ms = now_ms() + CHANGE_TIMEOUT_MS;
    while (!o.discarded && !o.refusal && now_ms() < until_ms && !http_is_interrupted(h)) {
        run_round(h, question, &o);
        if (o.was_proposed || !awaits_replica_change(h, &o)) continue;
        o.refusal = now_ms() < change_until_ms ? DISCARD_WAITS : DISCARD_REPLICAS_CHANGE;
        json_object_clear(json_object_get(question, "passes")); /* The new replicas verify the damage again. */
    }
    until_ms = now_ms() + CLEANING_TIMEOUT_MS;
    for (bool is_cleaning = o.discarded; is_cleaning && now_ms() < until_ms && !http_is_interrupted(h);) {
        run_round(h, question, &o);
        is_cleaning = o.is_cleaning;
    }
    json_decref(question);
    return o;
}

/* Returns a new reference to the list's item, or NULL. */
static json_t *find_item(struct http *h, struct slice id)
{
    json_t *nodes = ask_all_nodes(h), *found = NULL;
    for (size_t n = 0; n < json_array_size(nodes); n++) {
        const json_t *reports = json_object_get(json_array_get(nodes, n), "groups");
        for (size_t g = 0; g < json_array_size(reports); g++) {
            const json_t *items = json_object_get(json_array_get(reports, g), "items");
            for (size_t i = 0; i < json_array_size(items) && !found; i++)
                if (slice_equal(slice_json(json_object_get(json_array_get(items, i), "id")), id))
                    found = json_incref(json_array_get(items, i));
        }
    }
    json_decref(nodes);
    return found;
}

static void audit_discard(struct request *r, const json_t *item, const struct outcome *o)
{
    static const char *const fields[] = {"id", "vhost", "queue", "exchange", "kind"};
    struct audit_event *e = audit_begin(r, "damaged.messages.discarded");
    json_t *count = json_number(o->discarded ? o->discarded : json_get_u64(item, "discards"));
    e->unconfirmed = !o->discarded;
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        const json_t *value = json_object_get(item, fields[i]);
        if (json_is_string(value)) audit_event_put(e, fields[i], slice_json(value));
    }
    audit_put_json(e, "messages", count);
    json_decref(count);
    audit_report(r, e);
}

static void answer_replica_down(struct http *h, uint8_t node, struct answer *a)
{
    struct members members;
    char reason[TOPOLOGY_NAME_MAX + 128];
    members_open(h, &members);
    snprintf(reason, sizeof reason,
             "the replica on node '%s' is down and may have a good copy; start or remove that node",
             members.names[node] ? members.names[node] : "unknown");
    members_close(&members);
    answer_error(a, 409, "conflict", reason);
}

static void answer_outcome(struct request *r, const struct outcome *o, struct answer *a)
{
    if (o->discarded) answer_json(a, json_pack("{s:o}", "discarded", json_number(o->discarded)));
    else if (o->was_proposed || !o->refusal)
        answer_error(
            a, 503, "service_unavailable",
            "the Raft group has not confirmed the discard; list the damaged messages to see whether it took effect");
    else if (o->refusal == DISCARD_REPLICA_DOWN) answer_replica_down(r->http, o->down, a);
    else if (o->refusal == DISCARD_REPLICAS_CHANGE)
        answer_error(a, 409, "conflict", "a replica of the Raft group is being added or removed; try again afterwards");
    else
        answer_error(a, 409, "conflict",
                     "not every replica has confirmed that these messages are damaged: one may have a good copy, or "
                     "the messages have changed; list the damaged messages again");
}

void api_damaged_messages_discard(struct request *r, struct answer *a)
{
    json_t *item = find_item(r->http, r->captures[0]);
    if (!item) {
        answer_error(a, 404, "not_found", "no damaged messages have this ID; list the damaged messages again");
        return;
    }
    struct outcome o = run_discard(r->http, json_object_get(item, "id"));
    answer_outcome(r, &o, a);
    if (o.discarded || a->status == 503) audit_discard(r, item, &o);
    json_decref(item);
}
