#include "node/protocols/rules/super_stream.h"

#include <stdlib.h>

#include "base/mem.h"
#include "node/formats/message/table.h"
#include "node/protocols/rules/arguments.h"
#include "node/protocols/rules/declare_internal.h"
#include "router/kafka_topic.h"
#include "router/vhost_objects.h"

static int compare_partitions(const void *left, const void *right)
{
    const struct partition *a = left, *b = right;
    if (a->order != b->order) return a->order < b->order ? -1 : 1;
    return slice_compare(a->stream, b->stream);
}

static bool is_stream(const struct principal *p, struct slice name)
{
    const struct queue_record *queue = access_find_queue(p, name);
    return queue && queue->is_log;
}

/* The order is an integer or its digits. A binding without one comes last. */
static int64_t order_of(const struct binding *b)
{
    int64_t order;
    struct slice text;
    if (amqp_table_find_integer(b->arguments, PARTITION_ORDER_ARGUMENT, &order)) return order;
    bool is_text = amqp_table_find_string(b->arguments, PARTITION_ORDER_ARGUMENT, &text);
    return is_text && arguments_parse_digits(text, &order) ? order : INT64_MAX;
}

size_t super_stream_partitions(const struct principal *p, struct slice name, struct partition **partitions)
{
    struct binding b, near = {.vhost = access_vhost(p), .source = name};
    size_t count = 0, capacity = 0;
    *partitions = NULL;
    for (uint64_t cursor = 0; vhost_next_binding(access_topology(p), &near, &cursor, &b);) {
        if (b.to_exchange || !slice_equal(b.source, name) || !slice_equal(b.vhost, access_vhost(p))) continue;
        if (!is_stream(p, b.destination)) continue;
        struct partition partition = {.stream = b.destination, .binding_key = b.routing_key, .order = order_of(&b)};
        *partitions = mem_grow(*partitions, &capacity, count + 1, sizeof partition);
        (*partitions)[count++] = partition;
    }
    if (count) qsort(*partitions, count, sizeof **partitions, compare_partitions);
    return count;
}

/* --- Creating --- */

static struct binding binding_of(const struct super_stream *request, size_t i)
{
    return (struct binding){.source = request->name,
                            .destination = request->partitions[i].stream,
                            .routing_key = request->partitions[i].binding_key};
}

static enum rule_result plan_partition(struct principal *p, const struct super_stream *request, size_t i,
                                       struct declare_plan *plan, struct refusal *refusal)
{
    struct queue_request queue = {
        .name = request->partitions[i].stream, .arguments = request->arguments, .durable = true};
    return declare_queue(p, &queue, plan, refusal);
}

/* Stripping CR and LF would make the name differ from the one whose permissions and existence were checked. */
static enum rule_result check_name(struct slice name, struct refusal *refusal)
{
    if (name.size && !declare_name_is_reserved(name) && !memchr(name.data, '\r', name.size) &&
        !memchr(name.data, '\n', name.size))
        return declare_check_length(name, refusal);
    return rule_refuse(refusal, REFUSED_PRECONDITION,
                       "the names of a super stream must not be empty, begin with 'amq.' or contain line breaks");
}

static enum rule_result check_permissions(struct principal *p, const struct super_stream *request,
                                          struct refusal *refusal)
{
    enum rule_result result = check_name(request->name, refusal);
    if (result == RULE_DONE) result = access_check(p, AUTH_CONFIGURE, RESOURCE_EXCHANGE, request->name, refusal);
    for (size_t i = 0; i < request->count && result == RULE_DONE; i++) {
        struct binding b = binding_of(request, i);
        result = check_name(b.destination, refusal);
        if (result == RULE_DONE) result = super_stream_check_partition(p, &b, refusal);
    }
    return result;
}

/* An existing queue would become a partition, with all its messages. */
static enum rule_result check_names_are_free(struct principal *p, const struct super_stream *request,
                                             struct refusal *refusal)
{
    const struct topology *t = access_topology(p);
    if (topology_exchange(t, access_vhost(p), request->name)) {
        rule_refuse(refusal, REFUSED_EXISTS, "there is already an exchange named %.*s", SLICE_ARG(request->name));
        return access_when_current(p, RULE_REFUSED);
    }
    for (size_t i = 0; i < request->count; i++) {
        if (!topology_queue(t, access_vhost(p), request->partitions[i].stream)) continue;
        rule_refuse(refusal, REFUSED_EXISTS, "there is already a queue with the name of one of the partitions");
        return access_when_current(p, RULE_REFUSED);
    }
    return RULE_DONE;
}

static enum rule_result check_names_differ(const struct super_stream *request, struct refusal *refusal)
{
    for (size_t i = 0; i < request->count; i++) {
        struct slice name = request->partitions[i].stream;
        for (size_t before = 0; before < i; before++)
            if (slice_equal(name, request->partitions[before].stream))
                return rule_refuse(refusal, REFUSED_PRECONDITION, "duplicate partition name '%.*s'", SLICE_ARG(name));
    }
    return RULE_DONE;
}

static enum rule_result check_create(struct principal *p, const struct super_stream *request, struct refusal *refusal)
{
    if (!request->count || request->count > SUPER_STREAM_PARTITIONS_MAX)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "a super stream must have 1 to %d partitions",
                           SUPER_STREAM_PARTITIONS_MAX);
    enum rule_result result = check_permissions(p, request, refusal);
    if (result == RULE_DONE) result = check_names_differ(request, refusal);
    if (result == RULE_DONE) result = check_names_are_free(p, request, refusal);
    if (result != RULE_DONE) return result;
    struct declare_plan first; /* All partitions have the same arguments. */
    result = plan_partition(p, request, 0, &first, refusal);
    declare_plan_close(&first);
    return result;
}

enum rule_result super_stream_create(struct principal *p, const struct super_stream *request, size_t step,
                                     struct declare_plan *plan, struct refusal *refusal)
{
    CHECK(step < super_stream_create_steps(request));
    if (step) {
        /* For Kafka's clients, the highest partition sets the count, and partition 0 makes the topic visible. */
        size_t i = request->count - (step + 1) / 2;
        if (step % 2) return plan_partition(p, request, i, plan, refusal);
        return super_stream_plan_binding(p, binding_of(request, i), i, plan, refusal);
    }
    *plan = (struct declare_plan){0};
    enum rule_result result = check_create(p, request, refusal);
    return result == RULE_DONE ? super_stream_plan_exchange(p, request->name, (struct slice){0}, plan, refusal)
                               : result;
}

enum rule_result super_stream_check_partition(struct principal *p, const struct binding *b, struct refusal *refusal)
{
    enum rule_result result = access_check(p, AUTH_CONFIGURE, RESOURCE_QUEUE, b->destination, refusal);
    return result == RULE_DONE ? declare_check_binding(p, b, refusal) : result;
}

enum rule_result super_stream_plan_exchange(struct principal *p, struct slice name, struct slice more,
                                            struct declare_plan *plan, struct refusal *refusal)
{
    struct buf arguments = {0};
    amqp_table_put_bool(&arguments, SUPER_STREAM_ARGUMENT, true);
    buf_put_slice(&arguments, more);
    struct exchange x = {
        .name = name, .type = slice_str("direct"), .durable = true, .arguments = buf_slice(&arguments)};
    enum rule_result result = declare_exchange(p, &x, plan, refusal);
    plan->arguments = arguments; /* The command borrows from it. Plans for exchanges and bindings own nothing else. */
    return result;
}

enum rule_result super_stream_plan_binding(struct principal *p, struct binding b, size_t order,
                                           struct declare_plan *plan, struct refusal *refusal)
{
    struct buf arguments = {0};
    amqp_table_put_integer(&arguments, PARTITION_ORDER_ARGUMENT, (int64_t)order);
    b.arguments = buf_slice(&arguments);
    enum rule_result result = declare_binding(p, &b, false, plan, refusal);
    plan->arguments = arguments;
    return result;
}

/* --- Deleting --- */

/* Clients may route through any exchange, but only one that was created as a super stream is deleted as one. */
static enum rule_result check_delete(struct principal *p, struct slice name, const struct partition *partitions,
                                     size_t count, struct refusal *refusal)
{
    enum rule_result result = access_check(p, AUTH_CONFIGURE, RESOURCE_EXCHANGE, name, refusal);
    if (result != RULE_DONE) return result;
    const struct exchange *x = topology_exchange(access_topology(p), access_vhost(p), name);
    bool is_super = false;
    if (!x || !amqp_table_find_bool(x->arguments, SUPER_STREAM_ARGUMENT, &is_super) || !is_super)
        return declare_refuse_missing(p, RESOURCE_EXCHANGE, name, refusal);
    for (size_t i = 0; i < count && result == RULE_DONE; i++)
        result = access_check(p, AUTH_CONFIGURE, RESOURCE_QUEUE, partitions[i].stream, refusal);
    return result;
}

enum rule_result super_stream_delete(struct principal *p, struct slice name, size_t step, struct declare_plan *plan,
                                     struct refusal *refusal)
{
    struct partition *partitions;
    size_t count = super_stream_partitions(p, name, &partitions);
    *plan = (struct declare_plan){0};
    enum rule_result result = step ? RULE_DONE : check_delete(p, name, partitions, count, refusal);
    /* The first partition goes last, because Kafka's clients complete a topic that lacks it. */
    if (result == RULE_DONE)
        result = count ? declare_delete_queue(p, partitions[count > 1].stream, 0, plan, refusal)
                       : declare_delete_exchange(p, name, false, plan, refusal);
    mem_free(partitions);
    return result;
}
