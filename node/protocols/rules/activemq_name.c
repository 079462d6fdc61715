#include "node/protocols/rules/activemq_name.h"

#include "base/check.h"
#include "base/split.h"

static bool contains(struct slice text, const char *part)
{
    return text.size && memmem(text.data, text.size, part, strlen(part));
}

bool activemq_next_part(struct activemq_name *list, struct activemq_name *part)
{
    while (list->text.data) {
        *part = (struct activemq_name){split_trim(split_next(&list->text, ',')), list->is_topic};
        if (split_prefix(&part->text, ACTIVEMQ_QUEUE_PREFIX)) part->is_topic = false;
        else if (split_prefix(&part->text, ACTIVEMQ_TOPIC_PREFIX)) part->is_topic = true;
        if (part->text.size) return true;
    }
    return false;
}

bool activemq_find_part(struct activemq_name list, unsigned index, struct activemq_name *part)
{
    while (activemq_next_part(&list, part))
        if (!index--) return true;
    return false;
}

bool activemq_is_list(struct slice name)
{
    return contains(name, ",") || split_begins(name, ACTIVEMQ_QUEUE_PREFIX) ||
           split_begins(name, ACTIVEMQ_TOPIC_PREFIX);
}

static bool is_wildcard(struct slice word)
{
    return slice_is(word, "*") || slice_is(word, ">");
}

static bool has_wildcard(struct slice name)
{
    while (name.data)
        if (is_wildcard(split_next(&name, '.'))) return true;
    return false;
}

/* Returns the topic of a virtual topic's queue. Its data is NULL for any other queue. */
static struct slice virtual_topic_of(struct slice queue)
{
    if (!split_prefix(&queue, "Consumer.")) return (struct slice){0};
    struct slice consumer = split_next(&queue, '.');
    bool is_virtual = consumer.size && !is_wildcard(consumer) && split_begins(queue, "VirtualTopic.");
    return is_virtual ? queue : (struct slice){0};
}

const char *activemq_find_unsupported(struct activemq_name part, bool receives)
{
    struct slice name = part.text;
    if (split_begins(name, "temp-queue://") || split_begins(name, "temp-topic://"))
        return "a temporary destination cannot be named with a prefix";
    if (split_begins(name, "ActiveMQ.Advisory.") || split_begins(name, "ActiveMQ.Statistics."))
        return "advisory and statistics messages are not supported; use the HTTP API or the metrics";
    if (split_begins(name, "ActiveMQ.Scheduler.Management")) return "scheduled messages cannot be managed";
    if (!part.is_topic && receives && split_begins(name, "ActiveMQ.DLQ"))
        return "each queue has its own dead-letter queue, which is named amq.dlq.QUEUE";
    if (!part.is_topic && !virtual_topic_of(name).data)
        return has_wildcard(name) ? "the name of a queue cannot have wildcards" : NULL;
    return receives && (split_begins(name, ">.") || contains(name, ".>.")) ? "the wildcard > must be the last word"
                                                                           : NULL;
}

bool activemq_ends_in_wildcard(struct slice topic)
{
    return topic.size && topic.data[topic.size - 1] == '>' && (topic.size == 1 || topic.data[topic.size - 2] == '.');
}

static struct slice translate_wildcard(struct slice topic, uint8_t space[TOPOLOGY_NAME_MAX])
{
    size_t size = topic.size;
    CHECK(size <= TOPOLOGY_NAME_MAX);
    if (!activemq_ends_in_wildcard(topic)) return topic;
    memcpy(space, topic.data, size);
    space[size - 1] = '#';
    return slice_of(space, size);
}

bool activemq_binding_key(struct slice topics, enum activemq_syntax syntax, unsigned index,
                          uint8_t space[TOPOLOGY_NAME_MAX], struct slice *key)
{
    struct activemq_name part = {topics, true};
    if (syntax == ACTIVEMQ_LIST ? !activemq_find_part(part, index, &part) : index > 0) return false;
    *key = syntax == ACTIVEMQ_LITERAL ? part.text : translate_wildcard(part.text, space);
    return true;
}

bool activemq_virtual_key(struct slice queue, uint8_t space[TOPOLOGY_NAME_MAX], struct slice *key)
{
    struct slice topic = virtual_topic_of(queue);
    *key = translate_wildcard(topic, space);
    return topic.data != NULL;
}
