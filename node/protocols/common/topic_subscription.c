#include "node/protocols/common/topic_subscription.h"

#include "base/hex.h"
#include "node/formats/message/table.h"
#include "node/protocols/common/client_selector.h"
#include "router/jms.h"

#define TOPIC_ARGUMENT "x-subscription-topic"

/* Auto-delete never removes a queue whose first subscriber went away before it could consume. */
enum { UNUSED_EXPIRY_MS = 60000 };

static void put_encoded(struct buf *out, struct slice text)
{
    hex_put_escaped(out, text, "-._~");
}

void topic_subscription_put_name(struct buf *out, bool is_durable, const struct slice *client_id, struct slice name)
{
    buf_printf(out, "%s:", is_durable ? "durable-subscription" : "shared-subscription");
    if (client_id) {
        put_encoded(out, *client_id);
        buf_put_u8(out, ':');
    }
    put_encoded(out, name);
}

struct slice topic_subscription_address(const struct queue_record *queue)
{
    struct slice topic;
    return amqp_table_find_string(queue->arguments, TOPIC_ARGUMENT, &topic) ? topic : (struct slice){0};
}

bool topic_subscription_has_filters(const struct queue_record *queue, struct slice arguments)
{
    return slice_equal(client_selector_of_subscription(queue->arguments), client_selector_of_subscription(arguments)) &&
           jms_find_client_number(queue->arguments) == jms_find_client_number(arguments);
}

static void put_arguments(struct buf *arguments, const struct topic_subscription *wanted)
{
    struct buf topic = {0};
    struct amqp_value type;
    buf_printf(&topic, "/exchanges/");
    put_encoded(&topic, wanted->exchange);
    buf_put_u8(&topic, '/');
    put_encoded(&topic, wanted->key);
    amqp_table_put_string(arguments, TOPIC_ARGUMENT, buf_slice(&topic));
    if (!amqp_table_find(buf_slice(arguments), "x-queue-type", &type))
        amqp_table_put_string(arguments, "x-queue-type", slice_str("classic")); /* The default type could be a stream. */
    if (!wanted->is_durable) amqp_table_put_integer(arguments, "x-expires", UNUSED_EXPIRY_MS);
    buf_close(&topic);
}

enum rule_result topic_subscription_plan(struct principal *p, const struct topic_subscription *wanted,
                                         struct buf *arguments, struct declare_plan *plan, struct refusal *refusal)
{
    struct slice address = {0};
    *plan = (struct declare_plan){.action = DECLARE_NOTHING};
    put_arguments(arguments, wanted);
    CHECK(amqp_table_find_string(buf_slice(arguments), TOPIC_ARGUMENT, &address));
    const struct queue_record *queue = access_find_queue(p, wanted->queue);
    struct slice current = queue ? topic_subscription_address(queue) : address;
    if (!current.data)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "queue '%.*s' in vhost '%.*s' is not a subscription",
                           SLICE_ARG(wanted->queue), SLICE_ARG(p->vhost));
    /* JMS 2.0, section 8.3.3: another topic, selector or no-local replaces a subscription that has no consumer. */
    if (!slice_equal(current, address) || (queue && !topic_subscription_has_filters(queue, buf_slice(arguments))))
        return declare_delete_queue(p, wanted->queue, DELETE_IF_UNUSED, plan, refusal);
    if (queue && wanted->is_durable) return RULE_DONE;
    struct queue_request request = {.name = wanted->queue,
                                    .arguments = buf_slice(arguments),
                                    .durable = wanted->is_durable,
                                    .auto_delete = !wanted->is_durable};
    return declare_queue(p, &request, plan, refusal);
}
