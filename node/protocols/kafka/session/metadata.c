/* Metadata. It creates missing topics, then checks the permissions, and finally describes brokers and topics at once. */
#include "base/map.h"
#include "node/protocols/kafka/session/admin.h"
#include "node/protocols/kafka/session/brokers.h"
#include "router/cluster_identity.h"

enum { CREATIONS_MAX = 100 /* for one request; the client is told to ask again for the other topics */ };

/* The bits of Kafka's ACL operations. */
enum {
    MAY_READ = 1 << 3,
    MAY_WRITE = 1 << 4,
    MAY_CONFIGURE = 1 << 5 | 1 << 6 | 1 << 7 | 1 << 11, /* create, delete, alter, and alter the configuration */
    MAY_DESCRIBE = 1 << 8 | 1 << 10,                    /* describe, and describe the configuration */
    MAY_WRITE_IDEMPOTENTLY = 1 << 12,
};

struct listing {
    struct kafka_metadata_response response;
    bool has_all_topics;
    uint32_t creations, checked;
};

/* --- The names --- */

static void name_all_topics(struct kafka_session *s, struct kafka_request *r, struct kafka_metadata_response *response)
{
    const struct topology *t = access_topology(&s->principal);
    const struct queue_record *queue;
    struct slice name;
    int32_t partition;
    struct buf topics = {0};
    for (uint64_t cursor = 0; (queue = topology_next_queue(t, &cursor));) {
        if (!queue->is_log || !slice_equal(queue->vhost, access_vhost(&s->principal))) continue;
        if (!kafka_topic_of_stream(t, queue, &name, &partition) || partition || !kafka_topic_name_is_valid(name))
            continue;
        struct kafka_metadata_topic topic = {.name = kafka_arena_copy(&r->arena, name)};
        buf_put(&topics, &topic, sizeof topic);
    }
    KAFKA_ALLOC(&r->arena, response->topics, topics.size / sizeof *response->topics.items);
    if (topics.size) memcpy(response->topics.items, topics.data, topics.size);
    buf_close(&topics);
}

/* Repeated names count once, so that a small request cannot have a huge response. */
static void name_given_topics(struct kafka_request *r, struct kafka_metadata_response *response)
{
    const kafka_slices *names = &r->body.metadata.topics;
    struct map_str seen = {0};
    map_str_guard(&seen);
    KAFKA_ALLOC(&r->arena, response->topics, names->count);
    response->topics.count = 0;
    for (uint32_t i = 0; i < names->count; i++)
        if (!map_str_set(&seen, names->items[i], r))
            response->topics.items[response->topics.count++].name = names->items[i];
    map_str_close(&seen);
}

static struct listing *begin_listing(struct kafka_session *s, struct kafka_request *r)
{
    struct listing *listing = kafka_arena_alloc(&r->arena, 1, sizeof *listing);
    listing->has_all_topics = r->body.metadata.topics.is_null || (!r->version && !r->body.metadata.topics.count);
    if (listing->has_all_topics) name_all_topics(s, r, &listing->response);
    else name_given_topics(r, &listing->response);
    return listing;
}

/* --- Creating topics, and completing an interrupted CreatePartitions --- */

static bool has_unbound_partition(const struct kafka_session *s, const struct kafka_job *job)
{
    for (uint32_t i = 0; i < job->partitions; i++)
        if (!kafka_job_partition(s, job, i) && kafka_job_own_stream(s, job, i)) return true;
    return false;
}

static enum rule_result prepare_topic(struct kafka_session *s, struct kafka_job *job)
{
    struct listing *listing = job->request->state;
    struct kafka_topic topic;
    job->topic = listing->response.topics.items[job->item].name;
    if (kafka_topic_find(access_topology(&s->principal), access_vhost(&s->principal), job->topic, &topic) &&
        !topic.is_being_created) {
        job->partitions = topic.partitions;
        return kafka_job_next(job, has_unbound_partition(s, job) ? kafka_build_topic : NULL);
    }
    if (!s->settings->creates_topics || !job->request->body.metadata.allow_auto_create)
        return kafka_job_next(job, NULL);
    if (listing->creations == CREATIONS_MAX) return KAFKA_JOB_FAIL(job, KAFKA_LEADER_NOT_AVAILABLE, "ask again");
    job->creates = true;
    job->partitions = s->settings->default_partitions;
    return kafka_job_next(job, kafka_build_topic);
}

static void note_creation(struct kafka_session *s, struct kafka_job *job)
{
    struct listing *listing = job->request->state;
    (void)s;
    listing->creations += job->has_created;
    if (job->error == KAFKA_REQUEST_TIMED_OUT) job->error = KAFKA_LEADER_NOT_AVAILABLE;
    /* A consumer that may not create its topic waits for it, instead of failing. */
    if (job->error != KAFKA_TOPIC_AUTHORIZATION_FAILED) listing->response.topics.items[job->item].error = job->error;
}

/* --- Permissions --- */

/* Returns false if a rule has to wait. */
static bool check_topic(struct kafka_session *s, const struct kafka_request *r, struct kafka_metadata_topic *topic)
{
    static const int32_t operations[] = {
        [KAFKA_USE_READ] = MAY_READ, [KAFKA_USE_WRITE] = MAY_WRITE, [KAFKA_USE_CONFIGURE] = MAY_CONFIGURE};
    const struct queue_record *stream;
    int16_t error;
    if (kafka_find_partition(s, topic->name, 0, KAFKA_USE_DESCRIBE, &stream, &error) == RULE_WAIT) return false;
    if (error && !kafka_topic_name_is_valid(topic->name)) topic->error = KAFKA_INVALID_TOPIC;
    else if (error == KAFKA_NOT_LEADER_OR_FOLLOWER) topic->error = KAFKA_LEADER_NOT_AVAILABLE;
    else if (error != KAFKA_UNKNOWN_TOPIC_OR_PARTITION || !topic->error) topic->error = error;
    topic->authorized_operations = KAFKA_OPERATIONS_OMITTED;
    if (error || !r->body.metadata.include_topic_operations) return true;
    topic->authorized_operations = MAY_DESCRIBE;
    for (enum kafka_use use = 0; use < KAFKA_USE_DESCRIBE; use++) {
        if (kafka_find_partition(s, topic->name, 0, use, &stream, &error) == RULE_WAIT) return false;
        if (!error) topic->authorized_operations |= operations[use];
    }
    return true;
}

/* --- The response --- */

/* Clients look each replica up among the brokers, so only listed ones are named. */
static void describe_partition(struct kafka_session *s, struct kafka_request *r, const struct kafka_brokers *brokers,
                               uint32_t group, struct kafka_metadata_partition *partition)
{
    const struct placed *placed = topology_placed(access_topology(&s->principal), group);
    kafka_int32s *replicas = &partition->replicas;
    partition->leader_id = kafka_brokers_choose(s, brokers, group)->node_id;
    replicas->items = kafka_arena_alloc(&r->arena, 1U + placed->count, sizeof *replicas->items);
    replicas->items[replicas->count++] = partition->leader_id;
    for (uint32_t i = 0; i < brokers->count; i++) {
        int32_t node = brokers->items[i].node_id;
        if (node != partition->leader_id && memchr(placed->nodes, node, placed->count))
            replicas->items[replicas->count++] = node;
    }
    partition->in_sync_replicas = *replicas;
}

/* One binding with a high number makes thousands of missing partitions, so a response lists only `*gaps_left` of them. */
static bool gaps_fit(const struct principal *p, struct slice topic, uint32_t partitions, uint32_t *gaps_left)
{
    for (int32_t i = 0; i < (int32_t)partitions; i++) {
        if (kafka_topic_partition(access_topology(p), access_vhost(p), topic, i)) continue;
        if (!*gaps_left) return false;
        --*gaps_left;
    }
    return true;
}

static void describe_topic(struct kafka_session *s, struct kafka_request *r, const struct kafka_brokers *brokers,
                           struct kafka_metadata_topic *topic, uint32_t *gaps_left)
{
    const struct topology *t = access_topology(&s->principal);
    struct slice vhost = access_vhost(&s->principal);
    struct kafka_topic found;
    if (!kafka_topic_find(t, vhost, topic->name, &found)) {
        topic->error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        return;
    }
    if (!gaps_fit(&s->principal, topic->name, found.partitions, gaps_left)) {
        topic->error = KAFKA_LEADER_NOT_AVAILABLE;
        return;
    }
    KAFKA_ALLOC(&r->arena, topic->partitions, found.partitions);
    for (int32_t i = 0; i < (int32_t)found.partitions; i++) {
        const struct queue_record *stream = kafka_topic_partition(t, vhost, topic->name, i);
        struct kafka_metadata_partition *partition = &topic->partitions.items[i];
        *partition = (struct kafka_metadata_partition){.index = i, .leader_id = -1, .leader_epoch = -1};
        if (stream) describe_partition(s, r, brokers, stream->group, partition);
        else partition->error = KAFKA_LEADER_NOT_AVAILABLE;
    }
}

static enum kafka_progress respond(struct kafka_session *s, struct kafka_request *r, const struct listing *listing)
{
    struct kafka_metadata_response response = listing->response;
    struct kafka_brokers brokers;
    struct cluster_identity identity;
    uint32_t gaps_left = KAFKA_TOPIC_PARTITIONS_MAX;
    kafka_brokers_list(s, &brokers);
    cluster_identity_read(access_topology(&s->principal), CLUSTER_NAME_DEFAULT, &identity);
    response.brokers.items = brokers.items;
    response.brokers.count = brokers.count;
    response.cluster_id = slice_str(identity.id);
    response.controller_id = kafka_brokers_choose(s, &brokers, 0)->node_id;
    response.authorized_operations =
        r->body.metadata.include_cluster_operations ? MAY_DESCRIBE | MAY_WRITE_IDEMPOTENTLY : KAFKA_OPERATIONS_OMITTED;
    response.topics.count = 0;
    for (uint32_t i = 0; i < listing->response.topics.count; i++) {
        struct kafka_metadata_topic topic = listing->response.topics.items[i];
        if (!topic.error) describe_topic(s, r, &brokers, &topic, &gaps_left);
        if (!topic.error || !listing->has_all_topics) response.topics.items[response.topics.count++] = topic;
    }
    return kafka_respond(s, r, &response);
}

enum kafka_progress kafka_metadata(struct kafka_session *s, struct kafka_request *r)
{
    if (!r->state && access_when_current(&s->principal, RULE_DONE) == RULE_WAIT) {
        if (!kafka_is_cut_off(s)) return kafka_wait_for_rule(s);
        s->principal.refreshed = s->refresh_failed = true; /* The client needs this response to find another node. */
    }
    if (!r->state) r->state = begin_listing(s, r);
    struct listing *listing = r->state;
    uint32_t count = listing->response.topics.count;
    enum kafka_progress progress =
        kafka_run_jobs(s, r, listing->has_all_topics ? 0 : count, prepare_topic, note_creation);
    if (progress != KAFKA_DONE) return progress;
    if (listing->checked == count) return respond(s, r, listing);
    if (!check_topic(s, r, &listing->response.topics.items[listing->checked])) return kafka_wait_for_rule(s);
    listing->checked++;
    return KAFKA_AGAIN;
}
