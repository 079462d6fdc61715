/* The routes under /api/kafka/transactions. As in Kafka's protocol, an ID has the permissions of a queue of its name. */
#include "node/queue/machine/kafka_transactions.h"

#include <inttypes.h>

#include "base/split.h"
#include "node/http/inspect/inspect_internal.h"
#include "node/http/inspect/kafka_groups.h"
#include "node/http/request/listing.h"
#include "node/http/state/caller.h"
#include "node/http/state/shards.h"
#include "node/queue/leader/leader.h"

enum { STREAMS_SHOWN_MAX = 100 }; /* of one transaction */

/* --- On the coordinator's node --- */

struct survey {
    const json_t *task;
    const struct topology *topology;
    const char *node;
    json_t *replies, *items;
};

/* JavaScript cannot represent a producer ID as a number. */
static void describe(void *arg, struct slice vhost, uint64_t vhost_id, const struct kafka_transaction_summary *summary)
{
    struct survey *v = arg;
    struct kafka_transaction_part part;
    if (!json_object_getn(json_object_get(v->task, "vhosts"), (const char *)vhost.data, vhost.size)) return;
    if (vhost_id != topology_vhost_id(v->topology, vhost)) return;
    json_t *streams = json_array();
    json_t *o = json_pack("{s:o, s:o, s:o, s:i, s:s, s:o}", "vhost", json_slice(vhost), "name",
                          json_slice(summary->producer.transactional_id), "producer_id",
                          json_sprintf("%" PRId64, summary->producer.id), "epoch", summary->producer.epoch, "node", v->node,
                          "streams", streams);
    uint64_t partitions = 0;
    for (struct reader r = reader_of(summary->parts); kafka_transaction_part_next(&r, &part);) {
        const struct queue_record *stream = part.stream ? topology_queue_by_id(v->topology, part.stream) : NULL;
        if (stream && partitions++ < STREAMS_SHOWN_MAX) json_array_append_new(streams, json_slice(stream->name));
    }
    json_put(o, "partitions", json_number(partitions));
    json_put(o, "serial", json_number(summary->serial));
    json_put(o, "started_at", json_number(summary->start_ms));
    json_put(o, "age_ms", json_number(summary->age_ms));
    json_put(o, "timeout_ms", json_number(summary->timeout_ms));
    json_array_append_new(v->items, o);
}

static void survey_shard(struct shard *s, void *arg)
{
    struct survey *v = arg;
    const struct node_settings *settings = shard_settings(s);
    v->topology = broker_topology(shard_broker(s));
    for (uint32_t group = shard_id(s); group < settings->placement.group_count; group += settings->shard_count) {
        const struct host *h = group ? host_of_led_group(shard_broker(s), group) : NULL;
        if (!h || !json_is_false(json_array_get(json_object_get(v->task, "done"), group))) continue;
        v->items = json_array();
        json_array_append_new(v->replies, json_pack("{s:i, s:o}", "group", (int)group, "items", v->items));
        queue_machine_visit_kafka_transactions(host_queues(h), host_machine_ms(h), describe, v);
    }
}

json_t *kafka_transactions_here(struct http *h, const json_t *task)
{
    struct survey v = {task, .node = node_settings(h->params.node)->name, .replies = json_array()};
    each_shard(h, survey_shard, &v);
    return v.replies;
}

/* --- Listing --- */

static void add_reply(void *listing, json_t *reply)
{
    listing_named_sink(listing).add(listing, json_incref(json_object_get(reply, "items")));
}

void api_kafka_transactions_list(struct request *r, struct answer *a)
{
    struct listing l;
    if ((r->captures[0].data && !vhost_answer(r, r->captures[0], a)) || !listing_open(&l, r, a)) return;
    listing_begin(&l, "vhost,name");
    if (leaders_each(r, json_pack("{s:s}", "work", "kafka transactions"), add_reply, &l, a))
        listing_finish(&l, l.count, l.total, a);
    else listing_close(&l);
}

/* --- Aborting --- */

void api_kafka_transaction_abort(struct request *r, struct answer *a)
{
    const char *serial = request_query(r, "serial");
    struct kafka_transaction_step step = {.producer.transactional_id = r->captures[1]};
    int64_t number = serial ? split_number(slice_str(serial), INT64_MAX) : 0;
    if (serial && number <= 0) {
        answer_bad(a, "'serial' must be the positive number that the list of transactions shows");
    } else if (r->captures[1].size > KAFKA_TRANSACTIONAL_ID_MAX) {
        answer_not_found(a);
    } else {
        struct buf data = {0};
        step.serial = (uint64_t)number;
        kafka_transaction_step_put(&data, &step);
        if (kafka_group_change(r, KAFKA_GROUP_OP_ABORT_TRANSACTION, NULL, data, a)) answer_empty(a, 204);
    }
}
