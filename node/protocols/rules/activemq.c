#include "node/protocols/rules/activemq.h"

#include "node/formats/message/table.h"
#include "router/jms.h"
#include "router/members.h"

/* --- Names --- */

static bool names_existing_queue(const struct principal *p, struct activemq_name name)
{
    return !name.is_topic && access_find_queue(p, name.text);
}

static bool has_queue(struct activemq_name list)
{
    for (struct activemq_name part; activemq_next_part(&list, &part);)
        if (!part.is_topic) return true;
    return false;
}

static bool has_syntax(struct activemq_name name, bool receives)
{
    return activemq_is_list(name.text) || activemq_has_options(name.text) || activemq_find_unsupported(name, receives);
}

static bool topic_has_syntax(struct slice topic)
{
    return has_syntax((struct activemq_name){topic, true}, true);
}

/* Earlier versions have bound subscriptions to names such as "topic://news" and "London,UK". With another meaning,
 * they would miss messages, or be replaced together with their backlog. A binding must not divert what is meant for a
 * queue, though. */
bool activemq_name_is_taken(const struct principal *p, struct slice exchange, struct activemq_name name)
{
    if (!name.is_topic) return names_existing_queue(p, name);
    return !has_queue(name) &&
           jms_topic_has_subscription(access_topology(p), access_vhost(p), exchange, name.text, topic_has_syntax);
}

static const char *find_unsupported(const struct principal *p, struct activemq_name part, bool receives)
{
    const char *reason = activemq_find_unsupported(part, receives);
    return reason && !names_existing_queue(p, part) ? reason : NULL;
}

static const char *find_unsupported_in_list(const struct principal *p, struct activemq_name list, bool receives,
                                            unsigned *count)
{
    *count = 0;
    for (struct activemq_name rest = list, part; activemq_next_part(&rest, &part); ++*count) {
        const char *reason = find_unsupported(p, part, receives);
        if (reason) return reason;
    }
    if (!*count) return "the list is empty";
    return receives && has_queue(list) && *count > 1 ? "a consumer can have several topics, but only one queue" : NULL;
}

static enum rule_result read_syntax(struct principal *p, struct activemq_name *name, enum activemq_syntax *syntax,
                                    struct activemq_options *options, struct refusal *refusal)
{
    bool receives = options != NULL;
    unsigned count = 1;
    struct slice text = activemq_cut_options(&name->text);
    if (receives && activemq_read_options(text, options, refusal) != RULE_DONE) return RULE_REFUSED;
    bool is_list = activemq_is_list(name->text) && !names_existing_queue(p, *name);
    const char *reason =
        is_list ? find_unsupported_in_list(p, *name, receives, &count) : find_unsupported(p, *name, receives);
    if (reason)
        return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED, "'%.*s' cannot be used: %s", SLICE_ARG(name->text), reason);
    if (count > 1) {
        name->is_topic |= receives;
        *syntax = ACTIVEMQ_LIST;
    } else if (is_list) {
        activemq_find_part(*name, 0, name);
    }
    return RULE_DONE;
}

enum rule_result activemq_resolve(struct principal *p, struct slice exchange, struct activemq_name *name,
                                  enum activemq_syntax *syntax, struct activemq_options *options,
                                  struct refusal *refusal)
{
    bool receives = options != NULL;
    *syntax = ACTIVEMQ_LITERAL;
    if (has_syntax(*name, receives) && !activemq_name_is_taken(p, exchange, *name)) {
        /* A queue with that name may have been declared just now. */
        if (!name->is_topic && access_when_current(p, RULE_DONE) == RULE_WAIT) return RULE_WAIT;
        if (read_syntax(p, name, syntax, options, refusal) != RULE_DONE) return RULE_REFUSED;
    }
    bool is_one_topic = receives && name->is_topic && *syntax == ACTIVEMQ_LITERAL;
    if (is_one_topic && activemq_ends_in_wildcard(name->text) && !activemq_find_unsupported(*name, receives))
        *syntax = ACTIVEMQ_WILDCARD;
    return RULE_DONE;
}

enum rule_result activemq_check_exclusive(const struct principal *p, const struct queue_record *queue,
                                          const struct activemq_options *options, struct refusal *refusal)
{
    if (!options->is_exclusive) return RULE_DONE;
    if (queue->is_log)
        return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED, "stream '%.*s' cannot have an exclusive consumer",
                           SLICE_ARG(queue->name));
    if (topology_level(access_topology(p)) >= LEVEL_OF_VERSION_1_3) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED,
                       "exclusive consumers require feature level %d; upgrade all nodes first", LEVEL_OF_VERSION_1_3);
}

/* --- Composite destinations --- */

static enum rule_result check_targets(struct principal *p, struct slice exchange, struct activemq_name list,
                                      bool needs_queues, struct refusal *refusal)
{
    enum rule_result result = RULE_DONE;
    const struct queue_record *queue;
    for (struct activemq_name part; result == RULE_DONE && activemq_next_part(&list, &part);)
        result = publish_check_target(p, part.is_topic ? exchange : slice_str(""), &part.text,
                                      needs_queues && !part.is_topic ? &queue : NULL, refusal);
    return result;
}

enum rule_result activemq_check_targets(struct principal *p, struct slice exchange, struct activemq_name list,
                                        struct refusal *refusal)
{
    return check_targets(p, exchange, list, false, refusal);
}

/* Appends the parts of one type as the items of an array. If `first` is not NULL, it gets the first of them instead. */
static void put_parts(struct buf *items, struct activemq_name list, bool topics, struct slice *first)
{
    for (struct activemq_name part; activemq_next_part(&list, &part);) {
        if (part.is_topic != topics) continue;
        if (first && !first->data) *first = part.text;
        else amqp_array_put_string(items, part.text);
    }
}

enum rule_result activemq_prepare(struct publisher *publisher, struct slice exchange, struct activemq_name list,
                                  struct publish_request request, uint64_t now_ms, struct publish_plan *plan,
                                  struct refusal *refusal)
{
    struct buf *items = &publisher->copies;
    enum rule_result result = check_targets(publisher->principal, exchange, list, true, refusal);
    if (result != RULE_DONE) return result;
    buf_clear(items);
    request.routing_key = (struct slice){0};
    put_parts(items, list, true, &request.routing_key);
    bool has_topic = request.routing_key.data != NULL;
    if (!has_topic) put_parts(items, list, false, &request.routing_key);
    CHECK(request.routing_key.data);
    /* This mark keeps a dead letter from being routed with the keys of the other parts. */
    amqp_array_put_value(items, &(struct amqp_value){.type = 't', .boolean = has_topic && has_queue(list)});
    size_t keys_size = items->size;
    if (has_topic) put_parts(items, list, false, NULL);
    request.exchange = has_topic ? exchange : slice_str("");
    request.more_keys = slice_of(items->data, keys_size);
    if (items->size > keys_size) request.more_queues = slice_of(items->data + keys_size, items->size - keys_size);
    return publish_prepare(publisher, &request, now_ms, plan, refusal);
}

/* --- Virtual topics --- */

enum rule_result activemq_check_virtual(struct principal *p, struct slice exchange, struct slice queue,
                                        struct refusal *refusal)
{
    uint8_t space[TOPOLOGY_NAME_MAX];
    struct binding binding = {.source = exchange, .destination = queue};
    if (!activemq_virtual_key(queue, space, &binding.routing_key) || access_find_queue(p, queue)) return RULE_DONE;
    enum rule_result result = declare_check_binding(p, &binding, refusal);
    if (result == RULE_DONE) result = access_check(p, AUTH_READ, RESOURCE_QUEUE, queue, refusal);
    return result == RULE_DONE ? declare_find_exchange(p, exchange, refusal) : result;
}

/* Another binding, such as one with a selector, shows that somebody has already decided what the queue gets. */
enum rule_result activemq_plan_virtual(struct principal *p, struct slice exchange, struct slice queue,
                                       uint8_t space[TOPOLOGY_NAME_MAX], struct declare_plan *plan,
                                       struct refusal *refusal)
{
    struct binding binding = {.source = exchange, .destination = queue};
    *plan = (struct declare_plan){.action = DECLARE_NOTHING};
    if (!activemq_virtual_key(queue, space, &binding.routing_key)) return RULE_DONE;
    enum rule_result result = access_check(p, AUTH_READ, RESOURCE_QUEUE, queue, refusal);
    if (result == RULE_DONE) result = access_when_current(p, RULE_DONE);
    if (result == RULE_DONE && !jms_queue_has_binding(access_topology(p), access_vhost(p), queue))
        result = declare_binding(p, &binding, false, plan, refusal);
    if (!rule_is_denied(result, refusal) || refusal->code != REFUSED_ACCESS) return result;
    plan->action = DECLARE_NOTHING;
    return RULE_DONE;
}
