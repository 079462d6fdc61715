#include "tests/sim/kafka/workload.h"

#include "node/protocols/kafka/session/admin.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/kafka/amqp_publisher.h"
#include "tests/sim/kafka/amqp_reader.h"
#include "tests/sim/kafka/late_requests.h"
#include "tests/sim/kafka/topic.h"
#include "tests/sim/swarm/admin.h"

enum { AUDITORS = 2, MIXING_SEEDS = 4 /* In one of so many, members also use the consumer protocol. */ };

/* The first auditor reads committed records, and the second reads all. */
static void add_transactions(struct workload *k)
{
    struct random *random = k->s->random;
    for (unsigned i = 0; i < k->client_count; i++)
        k->clients[i]->reads_committed = i < AUDITORS ? i == 0 : random_percent(random, 70);
    for (int64_t i = DRAW(random, 1, 2, 3); i; i--) workload_add_transactor(k, random_percent(random, 40));
    workload_add_transaction_auditor(k);
    for (unsigned i = 0; i < k->partition_count; i++) k->readers[i] = amqp_reader_create(k, i);
    k->late = late_requests_create(k);
}

struct workload *workload_create(struct swarm *s)
{
    struct workload *k = mem_zalloc(sizeof *k);
    k->s = k->log.s = s;
    k->settings = (struct kafka_settings){.vhost = "/",
                                          .anonymous_user = "guest",
                                          .anonymous_password = "guest",
                                          .default_partitions = 1,
                                          .request_size_max = 1 << 20,
                                          .consumer_session_timeout_ms = SIM_SESSION_TIMEOUT_MS,
                                          .initial_rebalance_delay_ms = (uint32_t)DRAW(s->random, 0, 300)};
    k->partition_count = 1 + (unsigned)random_below(s->random, SIM_PARTITIONS_MAX);
    k->group_count = 1 + (unsigned)random_below(s->random, SIM_CONSUMER_GROUPS_MAX);
    k->deletes_records = random_percent(s->random, 35);
    k->first_world = s->w;
    topic_draw(k);
    if (k->log.cleanup.compacts && random_percent(s->random, k->log.cleanup.by_header ? 80 : 35))
        k->publisher = amqp_publisher_create(k);
    bool mixes_protocols = s->w->options.seed % MIXING_SEEDS == MIXING_SEEDS - 1;
    for (unsigned i = 0; i < k->group_count; i++) k->groups[i] = (struct group_model){s, i ? "g1" : "g0", mixes_protocols};
    for (unsigned i = 0; i < AUDITORS; i++) workload_add_auditor(k);
    for (int64_t i = DRAW(s->random, 1, 2, 3); i; i--)
        workload_add_producer(k, i == 1 || random_percent(s->random, 50));
    for (int64_t i = DRAW(s->random, 2, 3, 4); i; i--) workload_add_member(k, &k->groups[i % k->group_count]);
    if (s->w->options.transactions) add_transactions(k);
    return k;
}

void workload_destroy(struct workload *k)
{
    if (!k) return;
    for (unsigned i = 0; i < k->client_count; i++) {
        kafka_client_disconnect(k->clients[i]);
        mem_free(k->clients[i]);
    }
    amqp_publisher_destroy(k->publisher);
    for (unsigned i = 0; i < k->partition_count; i++) amqp_reader_destroy(k->readers[i]);
    late_requests_destroy(k->late);
    for (struct transactional_id *id; (id = k->transactional_ids);) {
        k->transactional_ids = id->previous;
        transactional_id_close(id);
        mem_free(id);
    }
    for (unsigned i = 0; i < k->group_count; i++) group_model_close(&k->groups[i]);
    log_model_close(&k->log);
    mem_free(k);
}

/* No node is running when a recovery is announced, so the model remembers the Raft groups. */
static void locate_partitions(struct workload *k)
{
    const struct sim_node *leader = swarm_meta_leader(k->s);
    for (unsigned i = 0; leader && i < k->partition_count; i++) {
        char space[KAFKA_STREAM_NAME_SIZE];
        struct slice name = kafka_partition_name(slice_str(SIM_TOPIC), i, space);
        const struct queue_record *stream = topology_queue(node_topology(leader), slice_str("/"), name);
        if (stream) k->log.partitions[i].group = stream->group;
    }
}

/* The clocks of another site may differ from those of the first. */
static void watch_clocks(struct workload *k)
{
    if (k->log.has_wrong_times || !k->log.cleanup.compacts) return;
    bool is_wrong = faults_clock_was_wrong(k->s->faults) || k->s->w != k->first_world;
    k->log.has_wrong_times = exception_if("compaction-times", is_wrong);
}

void workload_tick(struct workload *k)
{
    if (!k) return;
    if (k->s->plan.snapshots) locate_partitions(k);
    if (k->s->phase == PHASE_SETUP) return;
    watch_clocks(k);
    topic_tick(k);
    amqp_publisher_tick(k->publisher);
    for (unsigned i = 0; i < k->partition_count; i++) amqp_reader_tick(k->readers[i]);
    late_requests_tick(k->late);
    for (unsigned i = 0; i < k->client_count; i++) kafka_client_tick(k->clients[i]);
}

void workload_turn_end(struct workload *k, const struct sim_shard *shard)
{
    for (unsigned i = 0; k && i < k->client_count; i++) client_socket_turn_end(&k->clients[i]->socket, shard);
    for (unsigned i = 0; k && i < k->partition_count; i++) amqp_reader_turn_end(k->readers[i], shard);
    if (k) amqp_publisher_turn_end(k->publisher, shard);
    if (k) late_requests_turn_end(k->late, shard);
}

void workload_node_gone(struct workload *k, uint8_t node)
{
    for (unsigned i = 0; k && i < k->client_count; i++)
        if (k->clients[i]->socket.node == node) kafka_client_disconnect(k->clients[i]);
    for (unsigned i = 0; k && i < k->partition_count; i++) amqp_reader_node_gone(k->readers[i], node);
    if (k) amqp_publisher_node_gone(k->publisher, node);
    if (k) late_requests_node_gone(k->late, node);
}

const char *workload_unfinished(const struct workload *k)
{
    const char *reason =
        k && amqp_publisher_awaits_confirms(k->publisher) ? "a publish to a Kafka partition gets no confirm" : NULL;
    for (unsigned i = 0; k && !reason && i < k->client_count; i++)
        reason = k->clients[i]->role->unfinished(k->clients[i]);
    for (unsigned i = 0; k && !reason && i < k->partition_count; i++) reason = amqp_reader_unfinished(k->readers[i]);
    return reason;
}

void workload_note_fork(struct workload *k, struct cut_time cut)
{
    if (!k) return;
    k->has_topic = false;
    k->topic_id = (struct kafka_topic_id){0};
    log_model_note_fork(&k->log, cut);
    for (unsigned i = 0; i < k->group_count; i++) group_model_note_fork(&k->groups[i], cut);
    for (struct transactional_id *id = k->transactional_ids; id; id = id->previous) transactional_id_note_fork(id, cut);
    for (unsigned i = 0; i < k->client_count; i++)
        if (k->clients[i]->role->note_fork) k->clients[i]->role->note_fork(k->clients[i]);
}

void workload_note_forced(struct workload *k, uint64_t groups)
{
    if (!k) return;
    uint64_t after_ms = swarm_now_ms(k->log.s) + 1;
    log_model_note_fork(&k->log, (struct cut_time){after_ms, after_ms});
    for (unsigned i = 0; i < k->partition_count; i++) {
        struct partition_model *p = &k->log.partitions[i];
        if (exception_if("rollback-without-gap", p->group && !(groups >> p->group & 1))) p->records_at_fork = 0;
    }
}

void workload_allow_gaps(struct workload *k)
{
    if (k && exception_if("gap-without-fork", !k->log.fork_ms)) k->log.fork_ms = swarm_now_ms(k->log.s);
}

void workload_summarize(const struct workload *k, char *text, size_t text_size)
{
    static const char *const names[WORKLOAD_COUNTERS] = {
        [COUNT_ACKNOWLEDGED] = "records acknowledged",
        [COUNT_CONFIRMED] = "confirmed over AMQP",
        [COUNT_DEDUPLICATED] = "batches deduplicated",
        [COUNT_SEQUENCE_ERRORS] = "sequence errors",
        [COUNT_PRODUCER_IDS] = "producer IDs",
        [COUNT_FETCHED] = "records fetched",
        [COUNT_FETCHES_BY_ID] = "fetches by ID",
        [COUNT_OUT_OF_RANGE] = "out of range",
        [COUNT_LISTED] = "offsets listed",
        [COUNT_DELETIONS] = "deletions",
        [COUNT_JOINS] = "joins",
        [COUNT_SKIPPED_ASSIGNMENTS] = "assignments skipped",
        [COUNT_GRANTS] = "partitions granted",
        [COUNT_REVOCATIONS] = "revoked",
        [COUNT_MIXED_SYNCS] = "classic members assigned by the broker",
        [COUNT_COMMITS] = "commits",
        [COUNT_STALE_COMMITS] = "stale commits refused",
        [COUNT_OFFSET_READS] = "commits read",
        [COUNT_SCANS] = "final scans",
        [COUNT_TRANSACTIONS_COMMITTED] = "transactions committed",
        [COUNT_TRANSACTIONS_ABORTED] = "aborted",
        [COUNT_FENCED] = "producers fenced",
        [COUNT_LATE_REQUESTS] = "late requests",
        [COUNT_HIDDEN_BATCHES] = "batches hidden",
        [COUNT_READ_OVER_AMQP] = "read over AMQP",
        [COUNT_STABLE_OFFSETS] = "stable offsets read",
    };
    for (unsigned i = 0; k && i < (k->late ? WORKLOAD_COUNTERS : COUNT_TRANSACTIONS_COMMITTED); i++) {
        size_t size = strlen(text);
        snprintf(text + size, text_size - size, "%s %u %s", i ? "," : "; Kafka:", k->counters[i], names[i]);
    }
    if (!k || !k->log.cleanup.compacts) return;
    snprintf(text + strlen(text), text_size - strlen(text), "; compaction (%s): %u records and %u tombstones removed",
             topic_cleanup_name(k), k->log.removed_values, k->log.removed_tombstones);
}
