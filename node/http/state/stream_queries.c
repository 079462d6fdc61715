#include "node/http/state/stream_queries.h"

#include "base/map.h"
#include "base/mem.h"
#include "node/http/state/api_session.h"

struct queries {
    struct stream_query all; /* of the streams of all groups */
    struct stream_results *results;
    struct api_client *client;
    struct map_u64 by_group; /* struct buf, with the group's items */
    size_t unanswered;
};

static void take_results(void *arg, uint32_t group, const struct stream_result *results, size_t count)
{
    struct queries *q = arg;
    struct stream_results *kept = q->results;
    (void)group;
    kept->items = mem_grow(kept->items, &kept->capacity, kept->count + count, sizeof *kept->items);
    for (size_t i = 0; i < count; i++) {
        if (results[i].range.blob) blob_ref(results[i].range.blob);
        kept->items[kept->count++] = results[i];
    }
    if (!--q->unanswered) api_client_finish(q->client);
}

static enum rule_result sort_into_groups(struct queries *q, const struct principal *p, struct refusal *refusal)
{
    for (const struct stream_query_item *item = q->all.items; item < q->all.items + q->all.count; item++) {
        const struct queue_record *stream = topology_queue_by_id(access_topology(p), item->stream);
        if (!stream) return rule_refuse(refusal, REFUSED_NOT_FOUND, "a partition has been deleted");
        if (!p->backend->led(p->backend->self, stream->group))
            return rule_refuse(refusal, REFUSED_OUTCOME_UNKNOWN,
                               "stream '%.*s' has no leader; check that a majority of its replicas is running",
                               SLICE_ARG(stream->name));
        struct buf *items = map_u64_get(&q->by_group, stream->group);
        if (!items) map_u64_set(&q->by_group, stream->group, items = mem_zalloc(sizeof *items));
        buf_put(items, item, sizeof *item);
    }
    return RULE_DONE;
}

static enum rule_result start(struct api_client *c, void *arg, struct refusal *refusal)
{
    struct queries *q = arg;
    const struct backend *backend = c->principal.backend;
    const struct buf *items;
    uint64_t group;
    if (sort_into_groups(q, &c->principal, refusal) != RULE_DONE) return RULE_REFUSED;
    q->client = c;
    q->unanswered = q->by_group.count;
    c->submitted = q->unanswered > 0;
    for (size_t at = 0; (items = map_u64_next(&q->by_group, &at, &group));) {
        struct stream_query query = q->all;
        query.group = (uint32_t)group;
        query.items = (const struct stream_query_item *)items->data;
        query.count = items->size / sizeof *query.items;
        query.bytes = (uint32_t)(q->all.bytes * query.count / q->all.count);
        backend->query_streams(backend->self, c->publisher.channel, &query);
    }
    return RULE_DONE;
}

static bool are_all_found(const struct stream_results *results, struct answer *a)
{
    for (size_t i = 0; i < results->count; i++) {
        if (results->items[i].status == STREAM_FOUND) continue;
        answer_error(a, 503, "service_unavailable",
                     results->items[i].status == STREAM_MISSING
                         ? "a partition is being created or deleted; try again"
                         : "stored records cannot be read at present; check the nodes for damaged files");
        return false;
    }
    return true;
}

bool stream_queries_run(struct request *r, struct slice vhost, enum stream_query_kind kind, uint32_t bytes,
                        const struct stream_query_item *items, size_t count, struct stream_results *results,
                        struct answer *a)
{
    static const struct api_operation operation = {.start = start};
    struct queries q = {.results = results};
    struct refusal refusal;
    struct buf *group_items;
    q.all = (struct stream_query){
        .kind = (uint8_t)kind, .bytes = bytes, .items = items, .count = count, .done = take_results, .arg = &q};
    *results = (struct stream_results){0};
    bool is_done = api_session_once(r, vhost, &operation, &q, &refusal);
    if (!is_done) answer_refusal(a, &refusal);
    for (size_t at = 0; (group_items = map_u64_next(&q.by_group, &at, NULL));) {
        buf_close(group_items);
        mem_free(group_items);
    }
    map_u64_close(&q.by_group);
    return is_done && are_all_found(results, a);
}

void stream_results_close(struct stream_results *results)
{
    for (size_t i = 0; i < results->count; i++) blob_unref(results->items[i].range.blob);
    mem_free(results->items);
    *results = (struct stream_results){0};
}
