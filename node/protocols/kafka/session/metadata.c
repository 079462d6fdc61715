/* Metadata and DescribeCluster. Metadata creates missing topics, checks the permissions, asks the leaders which replicas
 * are in sync, and finally describes brokers and topics at once. */
#include "node/protocols/kafka/session/admin.h"
#include "node/protocols/kafka/session/core.h"
#include "node/protocols/kafka/session/replicas.h"
#include "node/protocols/kafka/session/survey.h"
#include "node/protocols/kafka/session/topic_id.h"
#include "router/cluster_identity.h"

enum { SURVEY_TIMEOUT_MS = 500 }; /* A client that is looking for a new leader must not wait long for the former one. */
enum { FIRST_VERSION_BY_ID = 12 };
enum { CREATIONS_MAX = 100 /* for one request; the client is told to ask again for the other topics */ };

/* The bits of Kafka's ACL operations. */
enum {
    MAY_READ = 1 << 3,
    MAY_WRITE = 1 << 4,
    MAY_CONFIGURE = 1 << 5 | 1 << 6 | 1 << 7 | 1 << 11, /* create, delete, alter, and alter the configuration */
    MAY_DESCRIBE = 1 << 8 | 1 << 10,                    /* describe, and describe the configuration */
    MAY_WRITE_IDEMPOTENTLY = 1 << 12,
};

/* Until the response is written, only the topics that the client has named by an ID have one. */
struct listing {
    struct kafka_metadata_response response;
    bool has_all_topics;
    uint32_t creations, checked;
    struct kafka_survey survey;
};

/* --- The names --- */

static void name_all_topics(struct kafka_session *s, struct kafka_request *r, struct kafka_metadata_response *response)
{
    struct slice name;
    struct buf topics = {0};
    for (uint64_t cursor = 0; kafka_next_topic(s, &cursor, &name);) {
        struct kafka_metadata_topic topic = {.name = kafka_arena_copy(&r->arena, name)};
        buf_put(&topics, &topic, sizeof topic);
    }
    KAFKA_ALLOC(&r->arena, response->topics, topics.size / sizeof *response->topics.items);
    if (topics.size) memcpy(response->topics.items, topics.data, topics.size);
    buf_close(&topics);
}

/* The topology has been refreshed if that was possible, so nothing has to wait. An unknown ID gives a null name. */
static struct kafka_metadata_topic name_topic(struct kafka_session *s, struct kafka_request *r,
                                              const struct kafka_topic_reference *given)
{
    struct slice name;
    if (!kafka_topic_id_is_set(&given->id) || (r->version < FIRST_VERSION_BY_ID && given->name.size))
        return (struct kafka_metadata_topic){.name = given->name.data ? given->name : slice_str("")};
    kafka_topic_id_resolve(s, &given->id, &name);
    return (struct kafka_metadata_topic){.name = kafka_arena_copy(&r->arena, name), .id = given->id};
}

/* Repeated names count once, so that a small request cannot have a huge response. */
static void name_given_topics(struct kafka_session *s, struct kafka_request *r,
                              struct kafka_metadata_response *response)
{
    const struct kafka_metadata_request *request = &r->body.metadata;
    struct map_str seen = {0};
    map_str_guard(&seen);
    KAFKA_ALLOC(&r->arena, response->topics, request->topics.count);
    response->topics.count = 0;
    for (uint32_t i = 0; i < request->topics.count; i++) {
        struct kafka_metadata_topic topic = name_topic(s, r, &request->topics.items[i]);
        if (!topic.name.data || !map_str_set(&seen, topic.name, r))
            response->topics.items[response->topics.count++] = topic;
    }
    map_str_close(&seen);
}

static void destroy_listing(void *state)
{
    kafka_survey_close(&((struct listing *)state)->survey);
}

static struct listing *begin_listing(struct kafka_session *s, struct kafka_request *r)
{
    struct listing *listing = kafka_arena_alloc(&r->arena, 1, sizeof *listing);
    r->destroy_state = destroy_listing;
    listing->has_all_topics = r->body.metadata.topics.is_null || (!r->version && !r->body.metadata.topics.count);
    if (listing->has_all_topics) name_all_topics(s, r, &listing->response);
    else name_given_topics(s, r, &listing->response);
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
    if (kafka_topic_id_is_set(&listing->response.topics.items[job->item].id)) return kafka_job_next(job, NULL);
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
    topic->authorized_operations = KAFKA_OPERATIONS_OMITTED;
    if (!topic->name.data) {
        topic->error = s->refresh_failed ? KAFKA_LEADER_NOT_AVAILABLE : KAFKA_UNKNOWN_TOPIC_ID;
        return true;
    }
    if (kafka_find_partition(s, topic->name, 0, KAFKA_USE_DESCRIBE, &stream, &error) == RULE_WAIT) return false;
    if (error && !kafka_topic_name_is_valid(topic->name)) topic->error = KAFKA_INVALID_TOPIC;
    else if (error == KAFKA_NOT_LEADER_OR_FOLLOWER) topic->error = KAFKA_LEADER_NOT_AVAILABLE;
    else if (error != KAFKA_UNKNOWN_TOPIC_OR_PARTITION || !topic->error) topic->error = error;
    if (error || !r->body.metadata.include_topic_operations) return true;
    topic->authorized_operations = MAY_DESCRIBE;
    for (enum kafka_use use = 0; use < KAFKA_USE_DESCRIBE; use++) {
        if (kafka_find_partition(s, topic->name, 0, use, &stream, &error) == RULE_WAIT) return false;
        if (!error) topic->authorized_operations |= operations[use];
    }
    return true;
}

/* --- The response --- */

/* One stream of each Raft group is enough, and a single replica is always in sync. */
static void add_to_survey(struct kafka_session *s, struct kafka_survey *survey, struct slice name)
{
    const struct topology *t = access_topology(&s->principal);
    struct kafka_topic topic;
    if (topology_member_count(t) < 2 || !kafka_topic_find(t, access_vhost(&s->principal), name, &topic)) return;
    for (int32_t i = 0; i < (int32_t)topic.partitions; i++) {
        const struct queue_record *stream = kafka_topic_partition(t, access_vhost(&s->principal), name, i);
        if (!stream || kafka_survey_has_group(survey, stream->group)) continue;
        if (topology_placed(t, stream->group)->count > 1) kafka_survey_add(survey, stream);
    }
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
    const struct listing *listing = r->state;
    struct kafka_topic_id id = kafka_topic_id_of(s, topic->name);
    const struct topology *t = access_topology(&s->principal);
    struct slice vhost = access_vhost(&s->principal);
    struct kafka_topic found;
    bool is_replaced = kafka_topic_id_is_set(&topic->id) && memcmp(&id, &topic->id, sizeof id) != 0;
    if (is_replaced || !kafka_topic_find(t, vhost, topic->name, &found)) {
        topic->error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        return;
    }
    if (!gaps_fit(&s->principal, topic->name, found.partitions, gaps_left)) {
        topic->error = KAFKA_LEADER_NOT_AVAILABLE;
        return;
    }
    topic->id = id;
    KAFKA_ALLOC(&r->arena, topic->partitions, found.partitions);
    for (int32_t i = 0; i < (int32_t)found.partitions; i++) {
        const struct queue_record *stream = kafka_topic_partition(t, vhost, topic->name, i);
        struct kafka_metadata_partition *partition = &topic->partitions.items[i];
        *partition = (struct kafka_metadata_partition){.index = i, .leader_id = -1, .leader_epoch = -1};
        if (!stream) {
            partition->error = KAFKA_LEADER_NOT_AVAILABLE;
            continue;
        }
        uint64_t in_sync_nodes = kafka_survey_in_sync_nodes(&listing->survey, stream->group);
        kafka_replicas_describe(s, brokers, stream->group, in_sync_nodes, &r->arena, partition);
    }
}

/* An ID reveals the name only to a user who may describe the topic. librdkafka needs a null name to forget the topic, and
 * franz-go would cache an empty one. But after a null name, a Java consumer never refreshes its metadata again. */
static void refuse_id(const struct kafka_session *s, struct kafka_metadata_topic *topic)
{
    topic->name = slice_is(buf_slice(&s->core->software_name), "apache-kafka-java") ? slice_str("") : (struct slice){0};
    if (topic->error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION) topic->error = KAFKA_UNKNOWN_TOPIC_ID;
}

static int32_t cluster_operations(bool is_wanted)
{
    return is_wanted ? MAY_DESCRIBE | MAY_WRITE_IDEMPOTENTLY : KAFKA_OPERATIONS_OMITTED;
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
    response.authorized_operations = cluster_operations(r->body.metadata.include_cluster_operations);
    response.topics.count = 0;
    for (uint32_t i = 0; i < listing->response.topics.count; i++) {
        struct kafka_metadata_topic topic = listing->response.topics.items[i];
        if (!topic.error) describe_topic(s, r, &brokers, &topic, &gaps_left);
        if (topic.error && kafka_topic_id_is_set(&topic.id)) refuse_id(s, &topic);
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
    if (listing->checked == count) {
        progress = kafka_survey_run(&listing->survey, s, r, SURVEY_TIMEOUT_MS);
        return progress == KAFKA_DONE ? respond(s, r, listing) : progress;
    }
    struct kafka_metadata_topic *topic = &listing->response.topics.items[listing->checked];
    if (!check_topic(s, r, topic)) return kafka_wait_for_rule(s);
    if (!topic->error) add_to_survey(s, &listing->survey, topic->name);
    listing->checked++;
    return KAFKA_AGAIN;
}

enum kafka_progress kafka_describe_cluster(struct kafka_session *s, struct kafka_request *r)
{
    struct kafka_brokers brokers;
    struct cluster_identity identity;
    kafka_brokers_list(s, &brokers);
    cluster_identity_read(access_topology(&s->principal), CLUSTER_NAME_DEFAULT, &identity);
    struct kafka_describe_cluster_response response = {
        .cluster_id = slice_str(identity.id),
        .controller_id = kafka_brokers_choose(s, &brokers, 0)->node_id,
        .brokers = {brokers.items, brokers.count},
        .authorized_operations = cluster_operations(r->body.describe_cluster.include_operations)};
    return kafka_respond(s, r, &response);
}
