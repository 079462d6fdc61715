/* /api/queues/{vhost}/{name} */
#include "config/config.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/api/holders.h"
#include "node/http/api/queue_json.h"
#include "node/http/request/request.h"
#include "node/http/state/caller.h"
#include "node/http/state/fair_keys.h"
#include "node/http/state/operations.h"
#include "node/http/state/setting_origins.h"
#include "node/http/state/queue_facts.h"
#include "node/http/state/shards.h"
#include "node/http/stats/flows.h"
#include "node/http/stats/stats.h"
#include "node/protocols/rules/activemq_name.h"

/* New; NULL: there is none. */
static json_t *look_up(struct request *r, bool asks_peers)
{
    struct queue_list list;
    struct members members;
    members_open(r->http, &members);
    queue_list_open(&list, r->http, r->captures[0], r->captures[1]);
    json_t *found = list.count ? queue_json(r->http, &r->view, &members, &list, &list.items[0], NULL) : NULL;
    if (found && asks_peers) found = queue_complete(r, &list.items[0], found);
    queue_list_close(&list);
    members_close(&members);
    return found;
}

static json_t *find(struct request *r)
{
    return look_up(r, false);
}

static json_t *find_complete(struct request *r)
{
    return look_up(r, true);
}

bool queue_answer(struct request *r, struct answer *a)
{
    json_t *found = find_or_answer(r, find, a);
    json_decref(found);
    return found != NULL;
}

struct queue_consumers {
    json_t *queue;
    struct sink next;
    uint64_t active;
};

/* Notes what the queue has in common with its consumers. */
static void add_consumers(void *self, json_t *batch)
{
    struct queue_consumers *c = self;
    for (size_t i = 0; i < json_array_size(batch); i++) {
        const json_t *consumer = json_array_get(batch, i);
        json_t *tag = json_object_get(consumer, "consumer_tag");
        c->active += json_is_true(json_object_get(consumer, "active"));
        if (slice_is(slice_json(json_object_get(consumer, "activity_status")), "single_active"))
            json_object_set(c->queue, "single_active_consumer_tag", tag);
        if (json_is_true(json_object_get(consumer, "exclusive")))
            json_object_set(c->queue, "exclusive_consumer_tag", tag);
    }
    c->next.add(c->next.self, batch);
}

void api_queue_get(struct request *r, struct answer *a)
{
    json_t *found = find_or_answer(r, find_complete, a);
    if (!found) return;
    struct nested_list lists[] = {{r, "consumer_details"}, {r, "incoming"}, {r, "deliveries"}};
    if (r->view.stats) {
        struct queue_consumers consumers = {found, nested_list_sink(&lists[0])};
        consumers_of_queue(r, r->captures[0], r->captures[1], (struct sink){add_consumers, &consumers});
        json_put(found, "active_consumers", json_number(consumers.active));
        flows_everywhere(r, (struct stat_scope){slice_str(FLOW_QUEUE), r->captures[0], r->captures[1]},
                         (struct nested_list *[]){&lists[2], &lists[1]});
    }
    if (json_object_get(found, FAIR_KEYS_MEMBER) &&
        !operation_check_permission(r, r->captures[0], AUTH_READ, RESOURCE_QUEUE, r->captures[1], &(struct refusal){0}))
        json_object_del(found, FAIR_KEYS_MEMBER);
    setting_origins_put(r->http, r->captures[0], r->captures[1], found);
    if (request_flag(r, "holders")) holders_put(r, found);
    nested_lists_answer(r, found, lists, r->view.stats ? sizeof lists / sizeof *lists : 0, a);
    json_decref(found);
}

/* As in ActiveMQ, the new queue of a virtual topic collects messages before it has a consumer. Answers the request if it
 * returns false. */
static bool bind_virtual(struct request *r, struct answer *a)
{
    struct change change = {.kind = CHANGE_BIND_VIRTUAL,
                            .binding = {.source = slice_str("amq.topic"), .destination = r->captures[1]}};
    const struct config *config = r->http->params.config;
    /* With two exchanges for topics, only the first consumer shows which one is meant. */
    if (!config->amqp10.activemq_conventions || !slice_is(change.binding.source, config->stomp.topic_exchange) ||
        !activemq_virtual_key(r->captures[1], change.key_space, &change.binding.routing_key))
        return true;
    return operation_change_or_answer(r, r->captures[0], &change, a);
}

void api_queue_put(struct request *r, struct answer *a)
{
    struct change change = {.kind = CHANGE_DECLARE_QUEUE};
    struct queue_request *d = &change.queue;
    struct buf arguments = {0};
    d->name = r->captures[1];
    bool exclusive;
    if (name_fits(d->name, a) && vhost_answer(r, r->captures[0], a) && body_bool(r, "durable", false, &d->durable, a) &&
        body_bool(r, "auto_delete", false, &d->auto_delete, a) && body_bool(r, "exclusive", false, &exclusive, a) &&
        body_table(r, "arguments", &arguments, a)) {
        json_t *before = find(r);
        d->arguments = buf_slice(&arguments);
        if (operation_change_or_answer(r, r->captures[0], &change, a) && (before || bind_virtual(r, a)))
            answer_done(a, !before);
        json_decref(before);
    }
    buf_close(&arguments);
}

void api_queue_arguments_put(struct request *r, struct answer *a)
{
    static const char *const needed[] = {"arguments", NULL};
    struct buf arguments = {0};
    if (queue_answer(r, a) && body_requires(r, needed, a) && body_table(r, "arguments", &arguments, a)) {
        struct change change = {.kind = CHANGE_QUEUE_ARGUMENTS, .queue = {.name = r->captures[1], .arguments = buf_slice(&arguments)}};
        if (operation_change_or_answer(r, r->captures[0], &change, a)) answer_done(a, false);
    }
    buf_close(&arguments);
}

void api_queue_delete(struct request *r, struct answer *a)
{
    struct change change = {.kind = CHANGE_DELETE_QUEUE, .queue.name = r->captures[1]};
    if (request_condition(r, "if-unused")) change.delete_flags |= DELETE_IF_UNUSED;
    if (request_condition(r, "if-empty")) change.delete_flags |= DELETE_IF_EMPTY;
    if (queue_answer(r, a) && operation_change_or_answer(r, r->captures[0], &change, a)) answer_done(a, false);
}

void api_queue_purge(struct request *r, struct answer *a)
{
    struct refusal why;
    if (!queue_answer(r, a)) return;
    if (operation_purge(r, r->captures[0], r->captures[1], &why)) answer_done(a, false);
    else answer_refusal(a, &why);
}
