#include "router/dead_letter_queue.h"

#include "base/split.h"

static bool fits_behind_prefix(struct slice name)
{
    return strlen(PARKING_QUEUE_PREFIX) + name.size <= TOPOLOGY_NAME_MAX;
}

/* A policy's pattern for a queue often matches its dead-letter queue too. That does not show that its author may read
 * the dead letters. A delivery limit would discard those that an operator looks at, and an expiry all of them, because
 * the queue has no consumer. */
bool dead_letter_queue_ignores_key(struct slice name, const char *key)
{
    if (!parking_is_queue(name)) return false;
    struct slice text = slice_str(key);
    return split_begins(text, "dead-letter-") || slice_is(text, "delivery-limit") || slice_is(text, "expires");
}

/* Only the start of a pattern counts, because one that mentions dead letters further on often excludes them. */
static bool is_aimed_at_dead_letters(struct slice pattern)
{
    split_prefix(&pattern, "^");
    return split_prefix(&pattern, "amq\\.dlq") || split_prefix(&pattern, "amq.dlq") ||
           split_prefix(&pattern, "amq[.]dlq");
}

bool dead_letter_queue_ignores_limit(struct slice name, const char *key, struct slice pattern)
{
    if (!parking_is_queue(name) || is_aimed_at_dead_letters(pattern)) return false;
    struct slice text = slice_str(key);
    return slice_is(text, "message-ttl") || split_begins(text, "max-length");
}

void dead_letter_queue_apply(const struct queue_record *queue, bool has_delivery_limit, struct queue_settings *settings)
{
    if (!queue->durable || queue->auto_delete || settings->is_log || parking_is_queue(queue->name)) return;
    if (!settings->has_dead_letter_exchange) {
        if (!fits_behind_prefix(queue->name)) return; /* A limit without a dead-letter queue would discard messages. */
        settings->has_dead_letter_exchange = true;
        settings->dead_letter_exchange = slice_str("");
        settings->dead_letter_routing_key = slice_str(PARKING_QUEUE_PREFIX);
        settings->origin.at_least_once = true;
        if (!has_delivery_limit) settings->delivery_limit = DEAD_LETTER_QUEUE_DELIVERY_LIMIT;
    }
    settings->rules |= RULE_JMS_FAILURES;
}

bool dead_letter_queue_is_target(const struct queue_settings *settings)
{
    return !settings->dead_letter_exchange.size && fits_behind_prefix(settings->origin.queue) &&
           slice_is(settings->dead_letter_routing_key, PARKING_QUEUE_PREFIX);
}
