/* Implements node/system/fetch as RabbitMQ's management API. A request crosses the WAN, and its reply is rendered from the
 * topology of site A at that moment. The statistics are seconds old and sometimes missing, and the API has outages. */
#include "node/system/fetch/fetch.h"
#include "router/json.h"
#include "tests/sim/links/migration/course.h"

enum { STEP_MS = 100, NO_STATISTICS_PERCENT = 5, STATUS_OK = 200, STATUS_UNAVAILABLE = 503 };

/* It has one request at a time. */
struct fetch {
    struct loop_timer *timer;
    fetch_done done; /* NULL: It is idle. */
    void *arg;
    json_t *(*list)(const struct topology *t);
    uint64_t deadline_ms;
    int status; /* 0: The request has not arrived yet. */
    struct buf body;
};

/* The functions of fetch.h have no argument for the run. */
static struct management {
    struct course *course;
    uint64_t index; /* of the last topology that was shown */
    uint64_t outage_until_ms, stats_ms;
    bool is_slow; /* The outage delays the replies, and does not refuse the requests. */
    uint64_t gets[QUEUES_MAX], deliveries[QUEUES_MAX];
    uint64_t expiring_gets, expiring_consumers;
} api;

void management_open(struct course *c)
{
    api = (struct management){.course = c};
}

/* --- Listings --- */

static json_t *text_of(struct slice text)
{
    return json_stringn(text.size ? (const char *)text.data : "", text.size);
}

static json_t *list_exchanges(const struct topology *t)
{
    json_t *list = json_array();
    const struct exchange *e;
    for (uint64_t cursor = 0; (e = topology_next_exchange(t, &cursor));)
        if (slice_is(e->vhost, VHOST))
            json_array_append_new(list, json_pack("{s:o, s:o}", "name", text_of(e->name), "type", text_of(e->type)));
    return list;
}

static json_t *list_bindings(const struct topology *t)
{
    json_t *list = json_array();
    struct binding b;
    for (uint64_t cursor = 0; topology_next_binding(t, &cursor, &b);)
        json_array_append_new(list, json_pack("{s:o, s:o, s:s, s:o, s:{}}", "source", text_of(b.source), "destination",
                                              text_of(b.destination), "destination_type",
                                              b.to_exchange ? "exchange" : "queue", "routing_key",
                                              text_of(b.routing_key), "arguments"));
    return list;
}

static void describe_lasting(json_t *item, unsigned queue)
{
    unsigned max_length = api.course->plan.queues[queue].place.max_length;
    if (max_length) json_set_u64(json_object_get(item, "arguments"), "x-max-length", max_length);
    if (max_length) json_object_set_new(json_object_get(item, "arguments"), "x-overflow", json_string("reject-publish"));
    if (random_percent(&api.course->run.random, api.course->plan.outage_percent ? NO_STATISTICS_PERCENT : 0)) return;
    json_object_set_new(item, "message_stats",
                        json_pack("{s:I, s:I}", "get", (json_int_t)api.gets[queue], "deliver_get",
                                  (json_int_t)api.deliveries[queue]));
}

static void describe_expiring(json_t *item)
{
    json_set_u64(json_object_get(item, "arguments"), "x-expires", EXPIRES_MS);
    json_set_u64(item, "consumers", api.expiring_consumers);
    json_object_set_new(item, "message_stats", json_pack("{s:I}", "get", (json_int_t)api.expiring_gets));
}

static void describe_one_sided(json_t *item)
{
    json_t *arguments = json_object_get(item, "arguments");
    enum one_sided_use use = api.course->plan.one_sided_use;
    if (use != ONE_SIDED_UNREAD) json_set_u64(arguments, "x-max-length", ONE_SIDED_LENGTH);
    const char *overflow = api.course->plan.dead_letters_refused ? "reject-publish-dlx" : "reject-publish";
    if (use == ONE_SIDED_REJECTING) json_object_set_new(arguments, "x-overflow", json_string(overflow));
}

static void describe_auto_delete(json_t *item)
{
    const char *name = json_string_value(json_object_get(item, "name"));
    json_set_u64(item, "messages_unacknowledged", survey_unacked(&api.course->run.sites[SITE_RABBITMQ], name));
}

static json_t *list_queues(const struct topology *t)
{
    const struct course *c = api.course;
    json_t *list = json_array();
    const struct queue_record *q;
    if (c->run.now_ms >= api.stats_ms) {
        memcpy(api.gets, c->gets, sizeof api.gets);
        memcpy(api.deliveries, c->deliveries, sizeof api.deliveries);
        api.expiring_gets = c->expiring_gets;
        api.expiring_consumers = survey_consumers(&c->run.sites[SITE_RABBITMQ], EXPIRING_QUEUE);
        api.stats_ms = c->run.now_ms + c->plan.stats_ms;
    }
    for (uint64_t cursor = 0; (q = topology_next_queue(t, &cursor));) {
        if (topology_is_reply_queue(q->name)) continue;
        json_t *item = json_pack("{s:o, s:s, s:b, s:b, s:{}}", "name", text_of(q->name), "type", "classic", "exclusive",
                                 q->exclusive, "auto_delete", q->auto_delete, "arguments");
        for (unsigned queue = 0; queue < c->plan.queue_count; queue++)
            if (slice_is(q->name, c->plan.queues[queue].place.name)) describe_lasting(item, queue);
        if (q->auto_delete) describe_auto_delete(item);
        if (slice_is(q->name, EXPIRING_QUEUE)) describe_expiring(item);
        if (slice_is(q->name, ONE_SIDED_QUEUE)) describe_one_sided(item);
        json_array_append_new(list, item);
    }
    return list;
}

/* --- Requests --- */

static void draw_outage(struct run *r)
{
    if (r->phase != RUN_LOAD || r->now_ms < api.outage_until_ms) return;
    if (!random_percent(&r->random, api.course->plan.outage_percent)) return;
    api.is_slow = random_percent(&r->random, 50);
    api.outage_until_ms = run_soon_ms(r, (uint64_t)DRAW(&r->random, 500, 3000, 15000));
    site_trace(r->sites, "fault: the management API is %s until %llu", api.is_slow ? "slow" : "down",
               (unsigned long long)api.outage_until_ms);
}

/* Returns the time that the reply needs. A listing never goes back to an older topology. */
static uint64_t render(struct fetch *f, struct run *r)
{
    const struct topology *t = survey_topology(&r->sites[SITE_RABBITMQ]);
    const struct path *back = &r->network.paths[SITE_RABBITMQ][SITE_WARREN];
    draw_outage(r);
    uint64_t outage_ms = api.outage_until_ms > r->now_ms ? api.outage_until_ms - r->now_ms : 0;
    if (outage_ms) model_note(&r->model.disturbances, r->now_ms);
    f->status = STATUS_UNAVAILABLE;
    if (!t || topology_index(t) < api.index || (outage_ms && !api.is_slow)) return back->delay_ms;
    json_t *list = f->list(t);
    CHECK(!json_dump_callback(list, json_append_to_buf, &f->body, JSON_COMPACT));
    json_decref(list);
    f->status = STATUS_OK;
    api.index = topology_index(t);
    return outage_ms + api.course->plan.api_delay_ms + back->delay_ms + f->body.size / back->bytes_per_ms;
}

/* The callback may start the next request. */
static void finish(struct fetch *f, const char *error)
{
    struct buf body = f->body;
    struct fetch_answer answer = {error ? 0 : f->status, buf_slice(&body), error};
    fetch_done done = f->done;
    f->body = (struct buf){0};
    f->done = NULL;
    done(f->arg, &answer);
    buf_close(&body);
}

static void on_timer(void *self)
{
    struct fetch *f = self;
    struct run *r = &api.course->run;
    const struct path *path =
        f->status ? &r->network.paths[SITE_RABBITMQ][SITE_WARREN] : &r->network.paths[SITE_WARREN][SITE_RABBITMQ];
    if (r->now_ms >= f->deadline_ms) finish(f, "the request has timed out");
    else if (path->refuses_until_ms > r->now_ms) finish(f, "the connection was refused");
    else if (path->silent_until_ms > r->now_ms) loop_timer_start(f->timer, STEP_MS, 0);
    else if (!f->status) loop_timer_start(f->timer, render(f, r), 0);
    else finish(f, NULL);
}

struct fetch *fetch_open(void)
{
    struct fetch *f = mem_zalloc(sizeof *f);
    f->timer = loop_timer_open(loop_current(), on_timer, f);
    return f;
}

void fetch_close(struct fetch *f)
{
    if (f->done) finish(f, "the node stops");
    loop_timer_close(f->timer, NULL, NULL);
    mem_free(f);
}

void fetch_start(struct fetch *f, const struct fetch_request *request, fetch_done done, void *arg)
{
    const struct run *r = &api.course->run;
    CHECK(!f->done);
    *f = (struct fetch){.timer = f->timer, .done = done, .arg = arg, .deadline_ms = r->now_ms + request->timeout_ms};
    if (strstr(request->url, "/api/exchanges/" VHOST "?")) f->list = list_exchanges;
    if (strstr(request->url, "/api/bindings/" VHOST "?")) f->list = list_bindings;
    if (strstr(request->url, "/api/queues/" VHOST "?")) f->list = list_queues;
    CHECK(f->list);
    loop_timer_start(f->timer, r->network.paths[SITE_WARREN][SITE_RABBITMQ].delay_ms, 0);
}

bool fetch_is_success(int status)
{
    return status == STATUS_OK;
}
