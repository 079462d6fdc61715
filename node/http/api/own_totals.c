#include "node/http/api/own_totals.h"

#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/state/caller.h"
#include "node/http/state/queue_facts.h"
#include "node/http/stats/stats.h"

struct own_totals {
    struct request *request;
    uint64_t connections, channels, consumers, queues;
};

static void add_connections(void *arg, json_t *batch)
{
    struct own_totals *t = arg;
    t->connections += json_array_size(batch);
    for (size_t i = 0; i < json_array_size(batch); i++)
        t->channels += (uint64_t)json_integer_value(json_object_get(json_array_get(batch, i), "channels"));
    json_decref(batch);
}

static void add_consumers(void *arg, json_t *batch)
{
    struct own_totals *t = arg;
    for (size_t i = 0; i < json_array_size(batch); i++) {
        const json_t *queue = json_object_get(json_array_get(batch, i), "queue");
        t->consumers += caller_sees(t->request, slice_json(json_object_get(queue, "vhost")));
    }
    json_decref(batch);
}

static void add_queues(void *arg, const struct queue_list *part)
{
    struct own_totals *t = arg;
    for (size_t i = 0; i < part->count; i++) t->queues += caller_sees(t->request, queue_vhost(part, &part->items[i]));
}

static void add_vhosts(void *sums, json_t *batch)
{
    for (size_t i = 0; i < json_array_size(batch); i++) json_sum(sums, json_array_get(batch, i));
    json_decref(batch);
}

static json_t *object_totals(struct own_totals *t)
{
    struct request *r = t->request;
    json_t *o = json_object();
    connections_each_seen(r, NULL, (struct slice){0}, (struct sink){add_connections, t});
    stat_rows_each(r, consumers_here, "consumers", (struct stat_scope){0}, (struct sink){add_consumers, t});
    queue_list_each(r->http, (struct slice){0}, NULL, add_queues, t);
    json_put(o, "channels", json_number(t->channels));
    json_put(o, "connections", json_number(t->connections));
    json_put(o, "consumers", json_number(t->consumers));
    json_put(o, "exchanges", json_number(exchanges_count_seen(r)));
    json_put(o, "queues", json_number(t->queues));
    return o;
}

static json_t *queue_totals(const json_t *sums)
{
    static const char *const names[][2] = {{"messages", "messages_details"},
                                           {"messages_ready", "messages_ready_details"},
                                           {"messages_unacknowledged", "messages_unacknowledged_details"}};
    json_t *o = json_object();
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        json_t *details = json_object_get(sums, names[i][1]);
        json_put(o, names[i][0], json_integer(json_integer_value(json_object_get(sums, names[i][0]))));
        if (details) json_object_set(o, names[i][1], details);
    }
    json_t *omitted = json_object_get(sums, "omitted_queues"), *waiting = json_object_get(sums, "messages_dlx");
    if (waiting) json_object_set(o, "messages_dlx", waiting);
    if (omitted) json_object_set(o, "omitted_queues", omitted);
    return o;
}

static json_t *message_stats(const json_t *sums)
{
    json_t *o = json_object();
    json_object_update(o, json_object_get(sums, "message_stats"));
    return o;
}

/* Adds `queue_totals` if the request's view has them, and returns the sums of the vhosts. */
static json_t *put_queue_totals(json_t *overview, struct request *r)
{
    json_t *sums = json_object();
    struct view asked = r->view;
    r->view.stats |= asked.totals; /* A vhost has its numbers of messages only with its statistics. */
    if (r->view.stats) {
        vhosts_each_seen(r, (struct sink){add_vhosts, sums});
        json_put(overview, "queue_totals", queue_totals(sums));
    }
    r->view = asked;
    return sums;
}

void own_totals_put_queues(json_t *overview, struct request *r)
{
    json_decref(put_queue_totals(overview, r));
}

void own_totals_put(json_t *overview, struct request *r)
{
    json_put(overview, "object_totals", object_totals(&(struct own_totals){.request = r}));
    json_t *sums = put_queue_totals(overview, r);
    if (r->view.stats) json_put(overview, "message_stats", message_stats(sums));
    if (r->view.stats) json_put(overview, "churn_rates", json_object()); /* Tools expect it, and RabbitMQ leaves it empty too. */
    json_decref(sums);
}
