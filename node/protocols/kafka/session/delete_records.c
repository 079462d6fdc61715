/* DeleteRecords. It frees space, so alarms do not block it. */
#include "node/formats/kafka/errors.h"
#include "node/protocols/kafka/session/produce_writes.h"
#include "router/kafka_settings.h"

static void respond(struct kafka_session *s, struct kafka_write_set *set)
{
    struct kafka_request *r = set->request;
    struct kafka_delete_records_response response = {0};
    const struct kafka_write *w = set->writes;
    KAFKA_ALLOC(&r->arena, response.topics, r->body.delete_records.topics.count);
    for (uint32_t t = 0; t < response.topics.count; t++) {
        const struct kafka_delete_records_topic *topic = &r->body.delete_records.topics.items[t];
        struct kafka_delete_records_topic_result *result = &response.topics.items[t];
        result->name = topic->name;
        KAFKA_ALLOC(&r->arena, result->partitions, topic->partitions.count);
        for (uint32_t p = 0; p < topic->partitions.count; p++, w++)
            result->partitions.items[p] =
                (struct kafka_delete_records_partition_result){.index = topic->partitions.items[p].index,
                                                               .low_watermark = w->error ? -1 : w->first,
                                                               .error = w->error};
    }
    kafka_respond(s, r, &response);
}

static struct kafka_write_set *begin(struct kafka_request *r)
{
    size_t partitions = 0;
    for (uint32_t t = 0; t < r->body.delete_records.topics.count; t++)
        partitions += r->body.delete_records.topics.items[t].partitions.count;
    struct kafka_write_set *set = kafka_writes_begin(r, partitions);
    set->respond = respond;
    return set;
}

/* Each call handles one partition. */
enum kafka_progress kafka_delete_records(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_delete_records_request *request = &r->body.delete_records;
    struct kafka_write_set *set = r->state ? r->state : begin(r);
    while (set->topic < request->topics.count && set->partition == request->topics.items[set->topic].partitions.count) {
        set->topic++;
        set->partition = 0;
    }
    if (set->topic == request->topics.count) return kafka_writes_await(s, set, request->timeout_ms);
    if (kafka_writes_are_full(s)) return KAFKA_WAITS;

    const struct kafka_delete_records_topic *topic = &request->topics.items[set->topic];
    const struct kafka_delete_records_partition *p = &topic->partitions.items[set->partition];
    const struct queue_record *stream;
    int16_t error;
    if (kafka_find_partition(s, topic->name, p->index, KAFKA_USE_CONFIGURE, &stream, &error) == RULE_WAIT)
        return kafka_wait_for_rule(s);
    set->partition++;
    if (!error && kafka_record_rules(access_topology(&s->principal), stream).refuses_deletion)
        error = KAFKA_POLICY_VIOLATION;
    if (error) {
        kafka_writes_refuse(s, set, error, NULL);
        return KAFKA_AGAIN;
    }
    /* The offset -1 becomes PARTITION_END, and other negative ones are out of range. */
    struct command_partition command = {.op = PARTITION_TRIM, .queue = stream->id, .value = (uint64_t)p->offset};
    kafka_writes_send(s, set, stream->group, &command, NULL);
    return KAFKA_AGAIN;
}
