/* An auditor creates the topic, asks any node about it under load, and reads everything at the end. It repeats that
 * scan until compaction has nothing left to do. */
#include "tests/sim/kafka/reads.h"
#include "tests/sim/kafka/topic.h"

enum { PROBE_GAP_MS = 80, DELETE_PERCENT = 5, DESCRIBE_PERCENT = 8, ALL_PARTITIONS = (1 << SIM_PARTITIONS_MAX) - 1 };
enum { SCAN_GAP_MS = 400 };
enum { AMBUSH_PERCENT = 3, FROZEN_MS = 1800, ISOLATED_MS = 400 };
enum { STEP_LIST_ENDS = SIM_CONSUMER_GROUPS_MAX, STEP_LIST_STARTS, STEP_READ }; /* The first steps read the commits. */

struct auditor {
    struct kafka_client c;
    int64_t positions[SIM_PARTITIONS_MAX];
    struct group_model *group; /* of the last OffsetFetch */
    bool is_in_final_audit;
    unsigned step;
    uint64_t scan_ms; /* when the present scan began */
    bool has_finished;
    const char *undone; /* What compaction had yet to do after the last scan. */
};

static void on_created(struct kafka_client *c, const struct kafka_topics_response *response)
{
    CHECK(response->results.count == 1);
    int error = response->results.items->error;
    if (error == KAFKA_TOPIC_ALREADY_EXISTS || kafka_client_accept(c, error)) c->k->has_topic = true;
}

static void describe_topic(struct kafka_client *c)
{
    struct kafka_topic_reference topic = {.name = slice_str(SIM_TOPIC)};
    kafka_client_send(c, KAFKA_API_METADATA, 0, &(struct kafka_metadata_request){.topics = {&topic, 1}});
}

static void on_described(struct kafka_client *c, const struct kafka_metadata_response *response)
{
    CHECK(response->topics.count == 1);
    const struct kafka_metadata_topic *topic = response->topics.items;
    struct kafka_topic_id *known = &c->k->topic_id;
    if (!kafka_client_accept(c, topic->error)) return;
    for (uint32_t i = 0; i < topic->partitions.count; i++) {
        const struct kafka_metadata_partition *p = &topic->partitions.items[i];
        kafka_client_expect(c, p->in_sync_replicas.count + p->offline_replicas.count <= p->replicas.count,
                            "more replicas in sync and offline than the partition has");
    }
    if (!kafka_topic_id_is_set(&topic->id)) return;
    kafka_client_expect(c, !kafka_topic_id_is_set(known) || memcmp(known, &topic->id, sizeof *known) == 0,
                        "another ID for the same topic");
    *known = topic->id;
}

static int64_t draw_offset(struct kafka_client *c, unsigned partition)
{
    int64_t end = log_model_end(&c->k->log, partition);
    const struct partition_model *p = &c->k->log.partitions[partition];
    if (c->k->log.fork_ms && p->count && random_percent(c->s->random, 50)) { /* Most offsets are in a gap now. */
        int64_t seen = p->slots[random_below(c->s->random, p->count)].offset;
        return seen < end ? seen : end;
    }
    return random_percent(c->s->random, 40) ? end : (int64_t)random_below(c->s->random, (uint64_t)end + 1);
}

static bool refuses_deletion(const struct kafka_client *c)
{
    const struct cleanup_rules *rules = &c->k->log.cleanup;
    return rules->compacts && !rules->by_header && !rules->retention_ms;
}

static void delete_records(struct kafka_client *c, unsigned partition)
{
    struct kafka_delete_records_partition item = {(int32_t)partition, draw_offset(c, partition)};
    struct kafka_delete_records_topic topic = {slice_str(SIM_TOPIC), {&item, 1}};
    struct kafka_delete_records_request request = {{&topic, 1}, SIM_REQUEST_TIMEOUT_MS};
    if (!refuses_deletion(c)) log_model_note_deletion(&c->k->log, partition, item.offset);
    kafka_client_send(c, KAFKA_API_DELETE_RECORDS, 0, &request)->asked[0] = item.offset;
}

static void on_deleted(struct kafka_client *c, const struct sent_request *request,
                       const struct kafka_delete_records_response *response)
{
    CHECK(response->topics.count == 1);
    CHECK(response->topics.items->partitions.count == 1);
    const struct kafka_delete_records_partition_result *result = response->topics.items->partitions.items;
    CHECK((unsigned)result->index < SIM_PARTITIONS_MAX);
    if (refuses_deletion(c) && result->error == KAFKA_POLICY_VIOLATION) return;
    if (!kafka_client_accept(c, result->error)) return;
    kafka_client_expect(c, !refuses_deletion(c), "the deletion of records from a topic that only compacts");
    kafka_client_expect(c, result->low_watermark >= request->asked[0], "a start below the records that it has deleted");
    log_model_note_start(&c->k->log, (unsigned)result->index, result->low_watermark, request->sent_ms);
    c->k->counters[COUNT_DELETIONS]++;
}

static void fetch_offsets(struct auditor *a, uint64_t group)
{
    a->group = &a->c.k->groups[group % a->c.k->group_count];
    reads_fetch_offsets(&a->c, a->group);
}

/* A former leader can give outdated answers only until it notices that it was replaced. */
static bool starts_ambush(struct kafka_client *c)
{
    uint64_t thaw_ms = swarm_now_ms(c->s) + FROZEN_MS;
    if (!c->s->history.healthy || !random_percent(c->s->random, AMBUSH_PERCENT)) return false;
    if (!faults_leave_behind(c->s->faults, c->socket.node, thaw_ms, thaw_ms + ISOLATED_MS)) return false;
    c->resume_ms = thaw_ms;
    c->move_ms = thaw_ms + (uint64_t)2 * ISOLATED_MS;
    return true;
}

static void probe(struct auditor *a)
{
    struct kafka_client *c = &a->c;
    struct random *random = c->s->random;
    unsigned partition = (unsigned)random_below(random, c->k->partition_count);
    c->resume_ms = swarm_soon_ms(c->s, PROBE_GAP_MS);
    if (c->k->deletes_records && random_percent(random, DELETE_PERCENT)) {
        delete_records(c, partition);
    } else if (random_percent(random, DESCRIBE_PERCENT)) {
        describe_topic(c);
    } else if (random_percent(random, 30)) {
        fetch_offsets(a, random_u64(random));
    } else if (random_percent(random, 50)) {
        int64_t timestamp = (int64_t)random_below(random, swarm_soon_ms(c->s, 1000));
        unsigned partitions = random_percent(random, 50) ? ALL_PARTITIONS : 1u << partition;
        reads_list_offsets(c, partitions, DRAW(random, LIST_START, LIST_END, LIST_END, LIST_HIGHEST, timestamp));
    } else {
        for (unsigned i = 0; i < c->k->partition_count; i++) a->positions[i] = draw_offset(c, i);
        a->positions[partition] += DRAW(random, 0, 0, 0, 0, 20);
        reads_fetch(c, ALL_PARTITIONS, a->positions);
    }
}

static bool has_read_all(const struct auditor *a)
{
    for (unsigned i = 0; i < a->c.k->partition_count; i++)
        if (a->positions[i] != log_model_end(&a->c.k->log, i)) return false;
    return a->step == STEP_READ;
}

static void end_scan(struct auditor *a)
{
    a->undone = compaction_model_judge(&a->c.k->log, a->scan_ms);
    a->has_finished = !a->undone;
    a->c.k->counters[COUNT_SCANS]++;
    if (a->has_finished) return;
    a->step = STEP_LIST_STARTS;
    a->c.resume_ms = swarm_now_ms(a->c.s) + SCAN_GAP_MS;
}

static void audit(struct auditor *a)
{
    a->is_in_final_audit = true;
    if (a->step == STEP_LIST_STARTS) a->scan_ms = swarm_now_ms(a->c.s);
    if (a->step < STEP_LIST_ENDS) fetch_offsets(a, a->step);
    else if (a->step < STEP_READ)
        reads_list_offsets(&a->c, ALL_PARTITIONS, a->step == STEP_LIST_ENDS ? LIST_END : LIST_START);
    else if (!has_read_all(a)) reads_fetch(&a->c, ALL_PARTITIONS, a->positions);
    else if (!a->has_finished) end_scan(a);
}

static void act(struct kafka_client *c)
{
    if (!c->k->has_topic) topic_create(c);
    else if (c->s->phase == PHASE_LOAD && !starts_ambush(c)) probe((struct auditor *)c);
    else if (c->s->phase == PHASE_READ) audit((struct auditor *)c);
}

static void receive(struct kafka_client *c, const struct sent_request *request, const union kafka_response_body *body)
{
    struct auditor *a = (struct auditor *)c;
    int key = request->header.key;
    bool ends_step = false;
    if (key == KAFKA_API_CREATE_TOPICS) on_created(c, &body->create_topics);
    else if (key == KAFKA_API_METADATA) on_described(c, &body->metadata);
    else if (key == KAFKA_API_DELETE_RECORDS) on_deleted(c, request, &body->delete_records);
    else if (key == KAFKA_API_FETCH) reads_on_fetched(c, request, &body->fetch, a->positions);
    else if (key == KAFKA_API_LIST_OFFSETS) ends_step = reads_on_listed(c, request, &body->list_offsets, a->positions);
    else ends_step = reads_on_offsets(c, request, &body->offset_fetch, a->group, a->positions);
    if (ends_step && a->is_in_final_audit && a->step < STEP_READ) a->step++;
}

static const char *unfinished(const struct kafka_client *c)
{
    const struct auditor *a = (const struct auditor *)c;
    if (!c->k->has_topic) return "the Kafka topic cannot be created";
    if (c->s->phase == PHASE_READ && a->undone) return a->undone;
    if (c->s->phase == PHASE_READ && !(a->has_finished && has_read_all(a))) return "the Kafka topic cannot be read";
    return c->pending_count ? "a Kafka request gets no response" : NULL;
}

void workload_add_auditor(struct workload *k)
{
    static const struct client_role role = {.act = act, .receive = receive, .unfinished = unfinished};
    kafka_client_add(k, &role, sizeof(struct auditor));
}
