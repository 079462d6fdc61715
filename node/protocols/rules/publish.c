/* Permissions, routing and counters. A message with the same exchange and routing key as the previous one needs no
 * permission check and no routing until the registry or the topology changes. */
#include "base/mem.h"
#include "node/formats/mqtt/convert.h"
#include "node/protocols/rules/declare.h"
#include "node/protocols/rules/object_budget.h"
#include "node/protocols/rules/publish_internal.h"
#include "router/jms.h"
#include "router/policy.h"
#include "router/route_limit.h"

struct cached_name {
    uint8_t size;
    uint8_t bytes[TOPOLOGY_NAME_MAX];
};

struct publish_cache {
    /* The exchange that the client was last allowed to publish to. A check takes about 70 ns, so one entry is enough. */
    struct permit permit;
    bool check_topics;
    struct cached_name permitted;

    uint64_t topology_version; /* For which `route` is valid; 0: none. */
    struct cached_name exchange, routing_key, mqtt_topic;
    struct route route;
    uint64_t random; /* 0: not drawn yet. */
};

static inline bool name_is(const struct cached_name *cached, struct slice name)
{
    return slice_equal(slice_of(cached->bytes, cached->size), name);
}

static void name_set(struct cached_name *cached, struct slice name)
{
    CHECK(name.size <= sizeof cached->bytes);
    cached->size = (uint8_t)name.size;
    if (name.size) memcpy(cached->bytes, name.data, name.size);
}

void publisher_init(struct publisher *publisher, struct principal *principal, struct backend_channel *channel,
                    uint16_t number, struct session_stats *stats, struct counts *counts)
{
    *publisher = (struct publisher){
        .principal = principal, .channel = channel, .number = number, .stats = stats, .counts = counts};
    confirms_init(&publisher->confirms);
}

void publisher_close(struct publisher *publisher)
{
    confirms_close(&publisher->confirms);
    if (publisher->cache) route_close(&publisher->cache->route);
    mem_free(publisher->cache);
    publisher->cache = NULL;
    buf_close(&publisher->copies);
    publisher->channel = NULL;
}

enum rule_result publish_check_size(const struct principal *principal, uint64_t body_size, struct refusal *refusal)
{
    uint64_t max = principal->settings->message_size_max;
    if (body_size <= max) return object_check_message(principal, body_size, refusal);
    return rule_refuse(refusal, REFUSED_PRECONDITION, "message size %llu is larger than configured max size %llu",
                       (unsigned long long)body_size, (unsigned long long)max);
}

/* --- Permissions --- */

enum rule_result publish_check_not_internal(const struct principal *p, struct slice name, struct refusal *refusal)
{
    const struct exchange *x = name.size ? topology_exchange(access_topology(p), access_vhost(p), name) : NULL;
    if (!x || !x->internal) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_ACCESS, "cannot publish to internal exchange '%.*s' in vhost '%.*s'",
                       SLICE_ARG(name), SLICE_ARG(p->vhost));
}

enum rule_result publish_check_keys(struct principal *p, struct slice exchange, const struct publish_request *request,
                                    struct refusal *refusal)
{
    static const char *const headers[] = {"CC", "BCC"};
    enum rule_result result = access_check_topic(p, AUTH_WRITE, exchange, request->routing_key, refusal);
    for (size_t i = 0; i < sizeof headers / sizeof *headers; i++) {
        struct reader keys = reader_of(publish_copy_keys(request->brief->headers, headers[i]));
        struct amqp_value key;
        while (result == RULE_DONE && amqp_array_next(&keys, &key))
            if (key.type == 'S') result = access_check_topic(p, AUTH_WRITE, exchange, key.bytes, refusal);
    }
    return result;
}

static enum rule_result check_topics(struct principal *p, const struct publish_request *request,
                                     struct refusal *refusal)
{
    /* RabbitMQ checks topics last. */
    enum rule_result result = publish_check_not_internal(p, request->exchange, refusal);
    return result == RULE_DONE ? publish_check_keys(p, request->exchange, request, refusal) : result;
}

static enum rule_result check_permissions(struct publisher *publisher, const struct publish_request *request,
                                          uint64_t now_ms, struct refusal *refusal)
{
    struct principal *p = publisher->principal;
    struct publish_cache *cache = publisher->cache;
    if (!access_permit_holds(p, &cache->permit, now_ms) || !name_is(&cache->permitted, request->exchange)) {
        enum rule_result result = access_check(p, AUTH_WRITE, RESOURCE_EXCHANGE, request->exchange, refusal);
        if (result != RULE_DONE) return result;
        cache->permit = access_permit(p, now_ms);
        cache->check_topics = access_has_topic_permissions(p, request->exchange);
        name_set(&cache->permitted, request->exchange);
    }
    return cache->check_topics ? check_topics(p, request, refusal) : RULE_DONE;
}

enum rule_result publish_check_target(struct principal *p, struct slice exchange, const struct slice *key,
                                      const struct queue_record **queue, struct refusal *refusal)
{
    enum rule_result result = access_check(p, AUTH_WRITE, RESOURCE_EXCHANGE, exchange, refusal);
    if (result == RULE_DONE && exchange.size && !topology_exchange(access_topology(p), access_vhost(p), exchange))
        return declare_refuse_missing(p, RESOURCE_EXCHANGE, exchange, refusal);
    if (result == RULE_DONE) result = publish_check_not_internal(p, exchange, refusal);
    if (result != RULE_DONE || !key) return result;
    if (!queue) return access_check_topic(p, AUTH_WRITE, exchange, *key, refusal);
    *queue = access_find_queue(p, *key);
    return *queue ? RULE_DONE : declare_refuse_missing(p, RESOURCE_QUEUE, *key, refusal);
}

/* --- Routing --- */

/* A counter with a random start is enough, because the router spreads its bits. */
static uint64_t next_random(struct publisher *publisher)
{
    const struct backend *backend = publisher->principal->backend;
    uint64_t *random = &publisher->cache->random;
    if (!*random) backend->random_bytes(backend->self, random, sizeof *random);
    return ++*random;
}

/* A binding may be missing only because this shard has not heard of it yet. A store cannot tell that its exchange or
 * vhost has been deleted, as a queue can, so it would confirm a message that is never delivered. `names_one_queue`: no
 * change can add to the route. */
static enum rule_result accept_route(struct publisher *publisher, bool names_one_queue, uint64_t now_ms, struct refusal *refusal)
{
    struct principal *p = publisher->principal;
    const struct route *route = &publisher->cache->route;
    const struct backend *backend = p->backend;
    if (route_goes_nowhere(route) || route->store_count) {
        if (access_when_current(p, RULE_DONE) != RULE_DONE) return RULE_WAIT;
    } else if (names_one_queue) {
        return RULE_DONE;
    }
    if (!backend->judge_route) return RULE_DONE;
    enum route_currency verdict = backend->judge_route(backend->self, route, now_ms, p->refreshed);
    if (verdict == ROUTE_IS_CURRENT) return RULE_DONE;
    publisher->has_timed_out = verdict == ROUTE_TIMED_OUT;
    if (publisher->has_timed_out)
        return rule_refuse(refusal, REFUSED_OUTCOME_UNKNOWN,
                           "a publish on channel %u timed out: the cluster did not confirm this node's bindings within %llu ms",
                           publisher->number, (unsigned long long)p->settings->publish_timeout_ms);
    p->needs_backend = false;
    p->held_route = route;
    return RULE_WAIT;
}

enum rule_result publish_find_route(struct principal *p, const struct route_query *query, struct route *route,
                                    struct refusal *refusal)
{
    int64_t steps_left = ROUTE_SELECTOR_STEPS_MAX;
    if (!route_find_within(access_topology(p), query, route, &steps_left))
        return declare_refuse_missing(p, RESOURCE_EXCHANGE, query->exchange, refusal);
    return steps_left < 0 ? rule_refuse(refusal, REFUSED_PRECONDITION, ROUTE_TOO_COSTLY) : RULE_DONE;
}

static struct slice blind_copies(const struct publish_request *request)
{
    return request->more_keys.size ? request->more_keys : publish_copy_keys(request->brief->headers, "BCC");
}

static void add_queues(const struct principal *p, struct slice names, struct route *route)
{
    struct amqp_value name;
    for (struct reader r = reader_of(names); amqp_array_next(&r, &name);) {
        const struct queue_record *queue = access_find_queue(p, name.bytes);
        if (queue) route_add_queue(route, queue);
    }
}

/* Fills `publisher->cache->route`. */
static enum rule_result find_route(struct publisher *publisher, const struct publish_request *request,
                                   const struct amqp_marks *marks, uint64_t now_ms, struct refusal *refusal)
{
    struct principal *p = publisher->principal;
    struct publish_cache *cache = publisher->cache;
    struct topology *topology = access_topology(p);
    struct slice cc = publish_copy_keys(request->brief->headers, "CC");
    struct slice bcc = blind_copies(request);
    struct slice mqtt_topic = request->mqtt_topic;
    if (!mqtt_topic.size && request->exchange.size && request->brief->headers.size)
        mqtt_topic = mqtt_convert_carried_topic(request->brief->headers, request->routing_key);
    bool has_copies = cc.size || bcc.size || request->more_queues.size;
    if (!has_copies && cache->topology_version == topology_version(topology) &&
        name_is(&cache->routing_key, request->routing_key) && name_is(&cache->exchange, request->exchange) &&
        name_is(&cache->mqtt_topic, mqtt_topic))
        return accept_route(publisher, !request->exchange.size, now_ms, refusal);

    cache->topology_version = 0;
    if (publish_check_not_internal(p, request->exchange, refusal) != RULE_DONE) return RULE_REFUSED;
    struct route_query query = {
        .vhost = access_vhost(p),
        .exchange = request->exchange,
        .routing_key = request->routing_key,
        .headers = request->brief->headers,
        .properties = request->properties,
        .envelope = request->envelope,
        .further = {cc, bcc},
        .mqtt_topic = mqtt_topic,
        .random = next_random(publisher),
        .is_local = p->backend->leads,
        .is_local_arg = p->backend->self,
        .delayed = marks && marks->delay_ms,
        .no_store = marks && marks->no_store,
    };
    enum rule_result result = publish_find_route(p, &query, &cache->route, refusal);
    if (result != RULE_DONE) return result;
    if (publisher->jms_client && request->exchange.size)
        jms_leave_out_local(topology, publisher->jms_client, &cache->route);
    result = accept_route(publisher, !request->exchange.size && !has_copies, now_ms, refusal);
    if (result != RULE_DONE) return result;
    if (request->more_queues.size) add_queues(p, request->more_queues, &cache->route);
    if (!has_copies && route_is_lasting(&cache->route)) {
        cache->topology_version = topology_version(topology);
        name_set(&cache->exchange, request->exchange);
        name_set(&cache->routing_key, request->routing_key);
        name_set(&cache->mqtt_topic, mqtt_topic);
    }
    return RULE_DONE;
}

/* RabbitMQ's plugin delivers such a message at once, which would silently ignore the header. */
static enum rule_result check_delay(const struct route *route, const struct amqp_marks *marks, struct refusal *refusal)
{
    if (!marks || marks->delay_ms <= AMQP_DELAY_MS_MAX) return RULE_DONE;
    for (size_t i = 0; i < route->store_count; i++)
        if (route->stores[i].kind == ROUTE_STORE_DELAY)
            return rule_refuse(refusal, REFUSED_PRECONDITION,
                               "invalid x-delay: expected a number of milliseconds up to %lld (ten years)",
                               (long long)AMQP_DELAY_MS_MAX);
    return RULE_DONE;
}

static enum rule_result check_fits(struct publisher *publisher, uint64_t body_size, struct refusal *refusal)
{
    const struct topology *topology = access_topology(publisher->principal);
    const struct route *route = &publisher->cache->route;
    publisher->retries = false;
    for (size_t i = 0; i < route->count; i++) {
        const struct queue_record *q = topology_queue_by_id(topology, route->targets[i].queue);
        struct queue_settings a;
        if (!q || q->is_log || !policy_queue_arguments(topology, q, &a) || a.overflow == OVERFLOW_DROP_HEAD) continue;
        if (a.max_length_bytes > 0 && body_size > (uint64_t)a.max_length_bytes)
            return rule_refuse(refusal, REFUSED_PRECONDITION,
                               "message size %llu is larger than max-length-bytes %lld of queue '%.*s'",
                               (unsigned long long)body_size, (long long)a.max_length_bytes, SLICE_ARG(q->name));
    }
    return RULE_DONE;
}

static enum rule_result prepare_routed(struct publisher *publisher, const struct publish_request *request,
                                       struct amqp_marks *marks, uint64_t now_ms, struct publish_plan *plan,
                                       struct refusal *refusal)
{
    const struct amqp_properties_brief *brief = request->brief;
    uint64_t ttl_ms = UINT64_MAX;
    if (!publisher->cache) publisher->cache = mem_zalloc(sizeof *publisher->cache);
    enum rule_result result = check_permissions(publisher, request, now_ms, refusal);
    if (result == RULE_DONE) result = find_route(publisher, request, marks, now_ms, refusal);
    if (result == RULE_DONE && (brief->flags & PUBLISH_INSPECTED_PROPERTIES))
        result = publish_check_properties(publisher->principal, request, &ttl_ms, refusal);
    if (result == RULE_DONE) result = check_delay(&publisher->cache->route, marks, refusal);
    if (result == RULE_DONE && publisher->retries) result = check_fits(publisher, request->body.size, refusal);
    if (result != RULE_DONE) return result;
    /* Every member is named, because the compiler would otherwise clear the whole struct first. */
    plan->message = (struct outgoing){
        .route = &publisher->cache->route,
        .publish = {.vhost = access_vhost(publisher->principal),
                    .content = {request->exchange, request->routing_key, request->properties, request->body,
                                blind_copies(request), request->envelope, {NULL, 0}},
                    .flags = brief->delivery_mode == AMQP_DELIVERY_PERSISTENT ? ENQUEUE_PERSISTENT : 0,
                    .priority = brief->priority,
                    .ttl_ms = ttl_ms,
                    .marks = marks,
                    .half = NULL,
                    .space = request->space},
        .mandatory = request->mandatory,
    };
    return RULE_DONE;
}

/* A commit, rollback or wait concerns the user's own transaction, so it needs neither an exchange nor a permission. */
static enum rule_result prepare_half_decision(const struct principal *p, const struct publish_request *request,
                                              struct publish_plan *plan, struct refusal *refusal)
{
    struct slice empty = slice_str("");
    plan->message = (struct outgoing){.publish = {.vhost = access_vhost(p),
                                                  .content = {empty, empty, request->properties, empty},
                                                  .ttl_ms = UINT64_MAX}};
    return publish_check_reply_to(request, refusal);
}

enum rule_result publish_prepare(struct publisher *publisher, const struct publish_request *request, uint64_t now_ms,
                                 struct publish_plan *plan, struct refusal *refusal)
{
    struct principal *p = publisher->principal;
    struct slice headers = request->brief->headers;
    struct amqp_marks *marks = headers.size && amqp_marks_find(headers, &plan->marks) ? &plan->marks : NULL;
    enum rule_result result = RULE_DONE;
    plan->half.verb = AMQP_HALF_NONE;
    if (marks && marks->half) result = publish_half_check(p, request, &plan->half, refusal);
    plan->has_more_queues = request->more_queues.size > 0;
    if (result == RULE_DONE && plan->half.verb && plan->has_more_queues)
        return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED, "a half message cannot go to both queues and topics");
    if (result == RULE_DONE && plan->half.verb) result = access_when_current(p, RULE_DONE); /* It goes to a store. */
    if (result != RULE_DONE) return result;
    result = plan->half.verb > AMQP_HALF_KEEP ? prepare_half_decision(p, request, plan, refusal)
                                              : prepare_routed(publisher, request, marks, now_ms, plan, refusal);
    if (result != RULE_DONE) return result;
    plan->properties = plan->stamped = plan->recurrence = (struct buf){0};
    if (request->brief->flags & PUBLISH_INSPECTED_PROPERTIES) publish_rewrite_properties(request, plan);
    if (p->settings->stamps_messages) publish_stamp(p->settings, plan);
    plan->is_scheduled = false;
    bool protocol_schedules = request->delay_ms || request->delivery_time_ms || request->recurrence || request->cancelled_key;
    if (!request->is_relayed && ((marks && marks->schedule) || protocol_schedules)) {
        result = publish_schedule(publisher, request, plan, refusal);
        if (result != RULE_DONE) publish_plan_close(plan);
        if (result != RULE_DONE || plan->is_scheduled) return result;
    }
    if (plan->half.verb) {
        publish_half_route(p, request, plan);
    } else if (headers.size) {
        publish_restore_origin(p, request, &plan->message.publish);
        if (publisher->jms_client && plan->message.route->held_back) publish_name_client(plan, publisher->jms_client);
    }
    return RULE_DONE;
}

void publish_redirect(struct publish_plan *plan, struct route_store store)
{
    plan->store = store;
    plan->store.exchange = slice_str("");
    plan->store_route = (struct route){.stores = &plan->store, .store_count = 1, .held_back = true};
    plan->message.route = &plan->store_route;
    plan->message.publish.marks = NULL; /* Delay and deduplication apply when the message is forwarded. */
}

void publish_plan_close(struct publish_plan *plan)
{
    if (plan->properties.data) buf_close(&plan->properties);
    if (plan->stamped.data) buf_close(&plan->stamped);
    if (plan->recurrence.data) buf_close(&plan->recurrence);
}

/* --- Sending --- */

/* Returns the exchange's number in the publisher's counts. */
static uint16_t count_publish(struct publisher *publisher, const struct outgoing *message)
{
    static const size_t size_limits[SESSION_SIZES - 1] = {100,     1000,     10000,    100000,
                                                          1000000, 10000000, 50000000, 100000000};
    struct session_stats *stats = publisher->stats;
    size_t size = message->publish.content.body.size;
    unsigned bucket = 0;
    while (bucket < SESSION_SIZES - 1 && size > size_limits[bucket]) bucket++;
    stats->publish++;
    stats->publish_to_confirm += publisher->confirms.enabled && !publisher->holds;
    stats->routed += message->route->count;
    stats->body_bytes += size;
    stats->sizes[bucket]++;
    struct slice exchange = message->publish.content.exchange;
    uint16_t number = counts_published(publisher->counts, exchange, message->route);
    const struct backend *backend = publisher->principal->backend;
    if (number && publisher->counts->last->counts.in == 1 && backend->uses)
        backend->uses(backend->self, &publisher->counts->last->use, use_key_of_exchange(access_vhost(publisher->principal), exchange));
    return number;
}

static void count_unroutable(struct publisher *publisher, uint16_t exchange, bool returned)
{
    struct session_exchange_counts *counts = counts_exchange(publisher->counts, exchange);
    *(returned ? &publisher->stats->return_unroutable : &publisher->stats->drop_unroutable) += 1;
    if (counts) *(returned ? &counts->returned : &counts->dropped) += 1;
}

unsigned publish_send_to_groups(struct publisher *publisher, const struct outgoing *message, uint64_t tag)
{
    const struct backend *backend = publisher->principal->backend;
    if (publisher->holds) backend->hold(backend->self, publisher->channel, true);
    unsigned groups = backend->publish(backend->self, publisher->channel, message->route, &message->publish, tag);
    if (publisher->holds) backend->hold(backend->self, publisher->channel, false);
    return groups;
}

bool publish_send(struct publisher *publisher, const struct outgoing *message, uint64_t now_ms)
{
    const struct route *route = message->route;
    uint16_t exchange = count_publish(publisher, message);
    uint64_t tag = 0;
    if (!publisher->holds)
        tag = confirms_add(&publisher->confirms, now_ms, (uint32_t)message->publish.content.body.size, exchange,
                           message->publish.half != NULL);
    unsigned groups = route->count || route->store_count ? publish_send_to_groups(publisher, message, tag) : 0;
    if (publisher->principal->traced) publish_trace(publisher, message); /* That copy is no part of a transaction. */
    if (route_goes_nowhere(route)) count_unroutable(publisher, exchange, message->mandatory);
    return tag && confirms_expect(&publisher->confirms, tag, groups);
}

bool publish_confirm_timeout(struct publisher *publisher, const struct publish_plan *plan, uint64_t now_ms)
{
    bool has_timed_out = publisher->has_timed_out;
    publisher->has_timed_out = false;
    if (!has_timed_out || !publisher->confirms.enabled || plan->half.verb) return false;
    uint64_t tag = confirms_add(&publisher->confirms, now_ms, 0, 0, false);
    confirms_expect(&publisher->confirms, tag, 1);
    return confirms_reply(&publisher->confirms, tag, false);
}

void publish_await_settlements(struct publisher *publisher, uint64_t now_ms)
{
    const struct backend *backend = publisher->principal->backend;
    if (!backend->confirm_settlements) return;
    unsigned groups = backend->confirm_settlements(backend->self, publisher->channel, publisher->confirms.next);
    if (groups) confirms_add_barrier(&publisher->confirms, now_ms, groups);
}

bool publish_next_confirm(struct publisher *publisher, struct confirm *confirm)
{
    if (!confirms_next(&publisher->confirms, confirm)) return false;
    if (confirm->outcome != CONFIRM_STORED) return true;
    struct session_exchange_counts *counts = counts_exchange(publisher->counts, confirm->exchange);
    publisher->stats->confirm++;
    if (counts) counts->confirmed++;
    return true;
}

enum rule_result publish_check_timeouts(struct publisher *publisher, uint64_t now_ms, struct refusal *refusal)
{
    const struct backend *backend = publisher->principal->backend;
    uint64_t timeout_ms = publisher->principal->settings->publish_timeout_ms;
    uint64_t age_ms = timeout_ms - timeout_ms / CONFIRMS_CHECKS; /* The next check would come too late. */
    if (!confirms_overdue(&publisher->confirms, now_ms, age_ms)) return RULE_DONE;
    if (backend->moves(backend->self, publisher->channel)) return RULE_DONE;
    if (confirms_expire(&publisher->confirms, now_ms, age_ms)) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_OUTCOME_UNKNOWN,
                       "a publish on channel %u timed out: its queues did not respond within %llu ms",
                       publisher->number, (unsigned long long)timeout_ms);
}

/* --- Streams --- */

enum rule_result publish_check_stream(struct publisher *publisher, struct slice stream, struct permit *permit,
                                      uint64_t now_ms, struct refusal *refusal)
{
    struct principal *p = publisher->principal;
    if (access_permit_holds(p, permit, now_ms)) return RULE_DONE;
    enum rule_result result = access_check(p, AUTH_WRITE, RESOURCE_QUEUE, stream, refusal);
    if (result == RULE_DONE) *permit = access_permit(p, now_ms);
    return result;
}

void publish_append(struct publisher *publisher, uint32_t group, const struct command_append *batch, uint64_t messages,
                    uint64_t now_ms)
{
    const struct backend *backend = publisher->principal->backend;
    uint64_t tag = confirms_add(&publisher->confirms, now_ms, (uint32_t)batch->entries.size, 0, true);
    confirms_expect(&publisher->confirms, tag, 1);
    publisher->stats->publish += messages;
    publisher->stats->publish_to_confirm += messages;
    backend->append(backend->self, publisher->channel, group, batch, tag);
}
