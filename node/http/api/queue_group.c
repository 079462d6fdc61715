#include "node/http/api/queue_group.h"

#include <string.h>

#include "base/hash.h"
#include "base/map.h"
#include "base/mem.h"
#include "node/cluster/control/queue_choice.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/request/interruption.h"
#include "node/http/state/peers.h"
#include "node/queue/machine/handover.h"
#include "router/members.h"
#include "router/replicas.h"

enum {
    POLL_MS = 10,
    WAIT_POLLS = 1000, /* The move continues afterwards. */
    SAMPLE_MS = 1000,
    SAMPLE_STEP_MS = 100,
    REBALANCE_MOVES_MAX = 64, /* in one request */
};

/* --- One move --- */

struct watch {
    struct slice vhost, name; /* used while `id` is 0 */
    uint64_t id;
    uint32_t group; /* 0: There is no such queue. */
    struct queue_handover handover;
};

static void look_at_queue(struct shard *s, void *arg)
{
    struct watch *w = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    const struct queue_record *q = w->id ? topology_queue_by_id(t, w->id) : topology_queue(t, w->vhost, w->name);
    *w = q ? (struct watch){.id = q->id, .group = q->group, .handover = q->handover} : (struct watch){.id = w->id};
}

/* Returns false if the topology refuses. Otherwise waits until the move has ended, or `*polls` are used up. */
static bool move_queue(struct http *h, struct watch *w, uint32_t target, unsigned *polls, struct node_change_result *result)
{
    struct topology_command command = handover_begin_command(w->id, target);
    if (node_change(h->params.node, &command, result)) return false;
    do shard_call_any(node_shard(h->params.node, 0), look_at_queue, w);
    while (w->handover.target && *polls && (*polls)-- && http_pause(h, POLL_MS));
    return true;
}

void api_queue_group(struct request *r, struct answer *a)
{
    struct watch w = {r->captures[0], r->captures[1]};
    struct node_change_result result;
    uint64_t target = 0;
    unsigned polls = WAIT_POLLS;
    if (!queue_answer(r, a)) return;
    if (json_object_get(r->body, "group") && !body_number(r, "group", 1, UINT32_MAX, &target, a)) return;
    shard_call_any(node_shard(r->http->params.node, 0), look_at_queue, &w);
    struct watch before = w;
    if (!move_queue(r->http, &w, (uint32_t)target, &polls, &result) && result.reply_code != 404) {
        const char *text = strstr(result.text, " - ");
        bool is_refused = result.reply_code == 406;
        answer_error(a, is_refused ? 409 : 503, is_refused ? "conflict" : "service_unavailable", text ? text + 3 : result.text);
    } else if (result.reply_code || !w.group) {
        answer_not_found(a);
    } else if (!w.handover.target && w.group == before.group && w.group != target) {
        json_t *text = json_sprintf("the queue cannot move, because %s", handover_obstacle_text(w.handover.obstacle));
        answer_error(a, 409, "conflict", json_string_value(text));
        json_decref(text);
    } else {
        answer_json(a, json_pack("{s:i, s:i, s:b}", "former_group", (int)before.group, "group",
                                 (int)(w.handover.target ? w.handover.target : w.group), "finished", !w.handover.target));
        a->status = w.handover.target ? 202 : 200;
    }
}

/* --- Measuring --- */

static void list_traffic(struct shard *s, void *list)
{
    struct broker *b = shard_broker(s);
    const struct node_settings *settings = shard_settings(s);
    struct queue_stat stat;
    for (uint32_t group = 1; group < settings->placement.group_count; group++) {
        struct queue_machine *m = group % settings->shard_count == shard_id(s) ? broker_queues(b, group) : NULL;
        if (!m || broker_leader(b, group) != settings->node) continue;
        for (uint64_t cursor = 0; queue_machine_next(m, &cursor, &stat);) {
            uint64_t messages = stat.counts.enqueued + stat.counts.delivered;
            if (!messages) continue;
            bool can_move = !queue_machine_has_lasting_obstacle(m, stat.id);
            json_array_append_new(list, json_pack("[I, I, b]", (json_int_t)stat.id, (json_int_t)messages, can_move));
        }
    }
}

json_t *queue_traffic_here(struct http *h)
{
    json_t *list = json_array();
    for (uint16_t shard = 0; shard < node_settings(h->params.node)->shard_count; shard++)
        shard_call_any(node_shard(h->params.node, shard), list_traffic, list);
    return list;
}

static uint64_t number_at(const json_t *row, size_t index)
{
    return (uint64_t)json_integer_value(json_array_get(row, index));
}

struct survey {
    struct choice_queue *queues;
    size_t queue_count;
    uint32_t group_count;
    json_t *moves;
};

/* A queue that only one of the two samples has is left out. */
static void measure(struct http *h, struct survey *s)
{
    struct map_u64 earlier = {0};
    json_t *first = peers_list(h->peers, queue_traffic_here(h), "queue traffic");
    for (unsigned ms = 0; ms < SAMPLE_MS && json_array_size(first) > 1; ms += SAMPLE_STEP_MS) http_pause(h, SAMPLE_STEP_MS);
    json_t *second = peers_list(h->peers, queue_traffic_here(h), "queue traffic");
    json_t *row;
    size_t i;
    json_array_foreach(first, i, row) {
        if (number_at(row, 0)) map_u64_set(&earlier, number_at(row, 0), row);
    }
    s->queues = mem_alloc((json_array_size(second) + 1) * sizeof *s->queues);
    json_array_foreach(second, i, row) {
        const json_t *before = number_at(row, 0) ? map_u64_remove(&earlier, number_at(row, 0)) : NULL;
        if (!before || number_at(row, 1) <= number_at(before, 1)) continue;
        uint64_t rate = (number_at(row, 1) - number_at(before, 1)) * 1000 / SAMPLE_MS;
        s->queues[s->queue_count++] = (struct choice_queue){number_at(row, 0), rate, 0, json_is_true(json_array_get(row, 2))};
    }
    map_u64_close(&earlier);
    json_decref(first);
    json_decref(second);
}

/* --- Planning --- */

static void add_move(struct survey *s, const struct queue_record *q, uint32_t target, const char *reason)
{
    json_t *to = target ? json_integer(target) : json_null();
    json_array_append_new(s->moves, json_pack("{s:I, s:o, s:o, s:i, s:o, s:s}", "id", (json_int_t)q->id, "vhost",
                                              json_slice(q->vhost), "name", json_slice(q->name), "from", (int)q->group,
                                              "to", to, "reason", reason));
}

/* Returns 0 unless an operator has changed the group's replicas by hand. */
static uint64_t digest_order(const struct topology *t, uint32_t group)
{
    const struct placement_order *o = topology_order(t, group);
    return o->count || o->with || o->without ? hash_u64(hash_u64(hash_u64(o->with) + o->without) + o->count) : 0;
}

/* A regular group has the replicas of its most demanding queue. The topology chooses the spare group. */
static void plan_for_policies(struct survey *s, const struct topology *t)
{
    bool *has_usual_queue = mem_zalloc(s->group_count);
    const struct queue_record *q;
    for (uint64_t cursor = 0; (q = topology_next_queue(t, &cursor));)
        if (topology_group_is_usual(t, q->group) && !has_usual_queue[q->group])
            has_usual_queue[q->group] = topology_wants_usual(t, q);
    for (uint64_t cursor = 0; json_array_size(s->moves) < REBALANCE_MOVES_MAX && (q = topology_next_queue(t, &cursor));) {
        struct replica_wish wish;
        bool founds;
        if (!has_usual_queue[q->group] || digest_order(t, q->group) || handover_obstacle_of_record(t, q)) continue;
        replica_wish_of_queue(t, q, &wish);
        if (!topology_group_is_usual(t, topology_group_for(t, &wish, 0, 0, &founds))) add_move(s, q, 0, "replica_settings");
    }
    mem_free(has_usual_queue);
}

static void plan_for_load(struct survey *s, const struct broker *b, const struct topology *t)
{
    uint32_t group_count = s->group_count;
    struct choice_group *groups = mem_zalloc(group_count * sizeof *groups);
    for (uint32_t id = 1; id < group_count; id++)
        groups[id] = (struct choice_group){topology_group_is_usual(t, id) ? broker_leader(b, id) : 0, 0, digest_order(t, id)};
    for (struct choice_queue *c = s->queues; c < s->queues + s->queue_count; c++) {
        const struct queue_record *q = topology_queue_by_id(t, c->id);
        c->group = q ? q->group : 0;
        c->can_move &= q && !handover_obstacle_of_record(t, q) && topology_wants_usual(t, q);
        groups[c->group].rate += c->rate;
    }
    for (const struct choice_queue *c; json_array_size(s->moves) < REBALANCE_MOVES_MAX &&
                                       (c = queue_choice_next(groups, group_count, s->queues, s->queue_count));)
        add_move(s, topology_queue_by_id(t, c->id), c->group, "load");
    mem_free(groups);
}

static void plan_moves(struct shard *shard, void *survey)
{
    struct broker *b = shard_broker(shard);
    plan_for_load(survey, b, broker_topology(b));
    plan_for_policies(survey, broker_topology(b));
}

static json_t *plan(struct http *h)
{
    struct survey s = {.group_count = node_settings(h->params.node)->placement.group_count, .moves = json_array()};
    measure(h, &s);
    shard_call_any(node_shard(h->params.node, 0), plan_moves, &s);
    mem_free(s.queues);
    return s.moves;
}

void api_rebalance_plan(struct request *r, struct answer *a)
{
    answer_json(a, plan(r->http));
}

/* A refusal does not concern the other queues. */
void queue_groups_rebalance(struct http *h)
{
    struct node_change_result result = {0};
    json_t *moves = plan(h);
    unsigned polls = WAIT_POLLS;
    for (size_t i = 0; i < json_array_size(moves) && polls && result.reply_code != 541; i++) {
        const json_t *move = json_array_get(moves, i);
        struct watch w = {.id = (uint64_t)json_integer_value(json_object_get(move, "id"))};
        move_queue(h, &w, (uint32_t)json_integer_value(json_object_get(move, "to")), &polls, &result);
    }
    json_decref(moves);
}
