/* A delivery delay on any exchange, and the keys of delayed messages (docs/use/delayed-messages.md). The message is stored as one
 * of a delayed exchange is. */
#include <stdio.h>

#include "base/split.h"
#include "base/u64.h"
#include "node/formats/message/delay.h"
#include "node/protocols/rules/publish_internal.h"
#include "router/jms.h"
#include "router/members.h"

static void prepend_header(struct publish_plan *plan, const char *name, int64_t value)
{
    struct content *content = &plan->message.publish.content;
    struct amqp_properties_brief brief;
    struct buf headers = {0}, properties = {0};
    CHECK(!amqp_properties_brief(content->properties, &brief));
    amqp_table_put_integer(&headers, name, value);
    buf_put_slice(&headers, brief.headers);
    amqp_properties_replace_headers(&properties, content->properties, buf_slice(&headers), 0);
    buf_close(&headers);
    buf_close(&plan->properties);
    plan->properties = properties;
    content->properties = buf_slice(&plan->properties);
}

void publish_name_client(struct publish_plan *plan, int64_t client)
{
    struct amqp_properties_brief brief;
    CHECK(!amqp_properties_brief(plan->message.publish.content.properties, &brief));
    if (jms_find_client_number(brief.headers) != client) prepend_header(plan, JMS_NO_LOCAL_KEY, client);
}

static enum rule_result check(struct principal *p, uint64_t delay_ms, const struct publish_plan *plan,
                              struct refusal *refusal)
{
    if (delay_ms > AMQP_DELAY_MS_MAX)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "a delivery delay can be at most ten years");
    if (plan->half.verb)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "a half message cannot have a delivery delay");
    if (plan->has_more_queues)
        return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED,
                           "a delayed message cannot go to both queues and topics; send it to each kind separately");
    return access_when_current(p, RULE_DONE); /* A store cannot tell that its exchange has been deleted. */
}

enum rule_result publish_delay(struct publisher *publisher, struct slice exchange, bool is_topic, uint64_t delay_ms,
                               struct publish_plan *plan, struct refusal *refusal)
{
    struct principal *p = publisher->principal;
    struct outgoing *message = &plan->message;
    enum rule_result result = check(p, delay_ms, plan, refusal);
    if (result != RULE_DONE) return result;
    bool waits = is_topic || !route_goes_nowhere(message->route);
    if (!message->publish.marks) plan->marks = (struct amqp_marks){0};
    /* A message waits only once, so a delayed exchange on its way can only lengthen this delay. */
    if (!message->route->held_back || plan->marks.delay_ms < delay_ms) plan->marks.delay_ms = delay_ms;
    plan->store = route_delay_store(access_topology(p), access_vhost(p), exchange);
    plan->store_route = (struct route){.stores = &plan->store, .store_count = waits, .held_back = waits};
    message->route = &plan->store_route;
    message->publish.marks = &plan->marks;
    plan->is_scheduled = true;
    if (publisher->jms_client && exchange.size) publish_name_client(plan, publisher->jms_client);
    return RULE_DONE;
}

/* --- Keys --- */

static enum rule_result check_level(const struct principal *p, struct refusal *refusal)
{
    if (topology_level(access_topology(p)) >= LEVEL_OF_VERSION_1_3) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_PRECONDITION,
                       "recurring messages, and keys and cancellations of delayed ones, need version 1.3; upgrade all nodes");
}

bool publish_read_key(const struct amqp_value *v, struct amqp_mark *key)
{
    int64_t number;
    key->size = 0;
    if (amqp_value_integer(v, &number)) {
        key->size = (uint8_t)snprintf((char *)key->bytes, sizeof key->bytes, "%lld", (long long)number);
    } else if ((v->type == 'S' || v->type == 'x') && v->bytes.size && v->bytes.size <= sizeof key->bytes) {
        key->size = (uint8_t)v->bytes.size;
        memcpy(key->bytes, v->bytes.data, key->size);
    }
    return key->size;
}

static bool has_further_keys(const struct publish_plan *plan, struct slice headers)
{
    return plan->message.publish.content.bcc.size || publish_copy_keys(headers, "CC").size;
}

enum rule_result publish_read_schedule_key(const struct principal *p, struct slice headers, struct publish_plan *plan,
                                           struct refusal *refusal)
{
    static const char *const names[] = {
        [SCHEDULE_REPLACE] = DELAY_KEY_HEADER, [SCHEDULE_CANCEL] = "x-schedule-cancel", [SCHEDULE_SEND] = "x-schedule-send"};
    struct amqp_marks *marks = &plan->marks;
    struct amqp_value v;
    for (unsigned action = SCHEDULE_REPLACE; action <= SCHEDULE_SEND; action++) {
        if (!amqp_table_find(headers, names[action], &v)) continue;
        if (marks->schedule_action)
            return rule_refuse(refusal, REFUSED_PRECONDITION, "a message cannot have both %s and %s", names[marks->schedule_action],
                               names[action]);
        if (!publish_read_key(&v, &marks->schedule_key))
            return rule_refuse(refusal, REFUSED_PRECONDITION, "%s must be an integer, or a text of 1 to %d bytes", names[action],
                               AMQP_MARK_SIZE_MAX);
        marks->schedule_action = (uint8_t)action;
        marks->schedule_serial = 0;
    }
    if (!marks->schedule_action) return RULE_DONE;
    /* A key belongs to one routing key. Whoever may use that one could otherwise cancel the copies for the others. */
    if (has_further_keys(plan, headers))
        return rule_refuse(refusal, REFUSED_PRECONDITION, "a message with %s cannot have CC, BCC or several destinations",
                           names[marks->schedule_action]);
    return check_level(p, refusal);
}

enum rule_result publish_act_on_delayed(struct publisher *publisher, enum schedule_action action, uint64_t serial,
                                        struct publish_plan *plan, struct refusal *refusal)
{
    CHECK(action > SCHEDULE_REPLACE);
    CHECK(serial);
    if (check_level(publisher->principal, refusal) != RULE_DONE) return RULE_REFUSED;
    plan->marks = (struct amqp_marks){.schedule_action = (uint8_t)action, .schedule_serial = serial};
    plan->message.publish.marks = &plan->marks;
    return publish_delay(publisher, plan->message.publish.content.exchange, true, 0, plan, refusal);
}

/* ActiveMQ names a job after its JMS message ID, which is unique. An application's own ID may repeat, and the message would then
 * replace another one. So it gets a random key, which its occurrences tell to consumers. */
static void name_job(const struct principal *p, struct slice message_id, struct publish_plan *plan)
{
    struct amqp_marks *marks = &plan->marks;
    uint64_t random;
    marks->schedule_action = SCHEDULE_REPLACE;
    marks->schedule_serial = 0;
    if (split_begins(message_id, "ID:") && publish_read_key(&(struct amqp_value){.type = 'S', .bytes = message_id}, &marks->schedule_key))
        return;
    p->backend->random_bytes(p->backend->self, &random, sizeof random);
    struct amqp_value key = {.type = 'l', .integer = (int64_t)(random >> 1)};
    CHECK(publish_read_key(&key, &marks->schedule_key));
    prepend_header(plan, DELAY_KEY_HEADER, key.integer);
}

enum rule_result publish_plan_recurrence(const struct principal *p, const struct publish_request *request, struct publish_plan *plan,
                                         struct refusal *refusal)
{
    struct amqp_marks *marks = &plan->marks;
    struct amqp_properties properties;
    if (marks->schedule_action > SCHEDULE_REPLACE) return RULE_DONE;
    struct recurrence rule = *request->recurrence;
    rule.routing_key = plan->message.publish.content.routing_key;
    recurrence_encode(&plan->recurrence, &rule);
    marks->recurrence = buf_slice(&plan->recurrence);
    if (!marks->schedule_action && !has_further_keys(plan, request->brief->headers) &&
        !amqp_properties_decode(request->properties, &properties))
        name_job(p, properties.message_id, plan);
    return check_level(p, refusal);
}

/* --- Headers --- */

/* Returns false if the header is there, but is no number. */
static bool read_ms(struct slice headers, const char *name, uint64_t *ms)
{
    struct amqp_value v;
    int64_t number;
    *ms = 0;
    if (!amqp_table_find(headers, name, &v) || v.type == 'V') return true;
    if (v.type == 'T') *ms = u64_min((uint64_t)v.integer, INT64_MAX / 1000) * 1000; /* A timestamp of AMQP 0-9-1 has seconds. */
    else if (!amqp_mark_number(&v, &number)) return false;
    else if (number > 0) *ms = (uint64_t)number;
    return true;
}

/* A time goes before a delay. A message with a key passes its exchange's store even if it is due, to replace the one before it. */
enum rule_result publish_schedule(struct publisher *publisher, const struct publish_request *request, struct publish_plan *plan,
                                  struct refusal *refusal)
{
    const struct principal *p = publisher->principal;
    struct slice headers = request->brief->headers;
    uint64_t time_ms, delay_ms;
    if (!read_ms(headers, "x-opt-delivery-time", &time_ms) || !read_ms(headers, "x-opt-delivery-delay", &delay_ms))
        return rule_refuse(refusal, REFUSED_PRECONDITION, "x-opt-delivery-time and x-opt-delivery-delay must be numbers of milliseconds");
    if (request->delivery_time_ms) time_ms = request->delivery_time_ms;
    if (time_ms) delay_ms = u64_minus(time_ms, session_wall_ms(p->settings));
    delay_ms = u64_max(delay_ms, request->delay_ms);
    if (!plan->message.publish.marks) plan->marks = (struct amqp_marks){0};
    if (request->recurrence || request->cancelled_key) plan->message.publish.marks = &plan->marks;
    if (request->cancelled_key) {
        plan->marks.schedule_action = SCHEDULE_CANCEL;
        plan->marks.schedule_key = *request->cancelled_key;
        plan->marks.schedule_serial = 0;
    }
    if (publish_read_schedule_key(p, headers, plan, refusal) != RULE_DONE) return RULE_REFUSED;
    if (request->recurrence && publish_plan_recurrence(p, request, plan, refusal) != RULE_DONE) return RULE_REFUSED;
    if (request->recurrence) delay_ms = u64_minus(request->recurrence->first_ms, session_wall_ms(p->settings));
    uint8_t action = plan->marks.schedule_action;
    if (action) delay_ms = u64_max(delay_ms, plan->marks.delay_ms);
    else if (!delay_ms && !request->recurrence) return RULE_DONE;
    bool needs_no_route = action > SCHEDULE_REPLACE || (request->is_topic && request->exchange.size);
    return publish_delay(publisher, request->exchange, needs_no_route, delay_ms, plan, refusal);
}
