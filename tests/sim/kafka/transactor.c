/* Like Kafka's clients, it commits only when all its records and offsets are acknowledged. Under load, it also pauses beyond
 * its timeout, restarts, and vanishes with its transactional ID. It continues until the broker says that it is fenced. */
#include "tests/sim/kafka/transactor.h"

#include <inttypes.h>

#include "tests/sim/exceptions.h"
#include "tests/sim/kafka/late_requests.h"
#include "tests/sim/kafka/records.h"

enum { LATE_PERCENT = 4, MISHAP_PERMILLE = 8, STALE_MEMBER_PERCENT = 10, OFFSETS_PERCENT = 60 };
enum { VALUE_BYTES = 300, RIVAL_GAP_MS = 2000, CLOCK_SLACK_MS = 100 };
enum { FIND_HAS_KEY_TYPE = 1, END_AFTER_LIBRDKAFKA = 2 }; /* first versions */
enum { KEY_OF_TRANSACTION = 1 };

static void take_new_id(struct transactor *p)
{
    struct workload *k = p->c.k;
    p->id = mem_alloc(sizeof *p->id);
    *p->id = (struct transactional_id){.log = &k->log, .previous = k->transactional_ids};
    p->id->number = k->transactional_ids ? k->transactional_ids->number + 1 : 0;
    snprintf(p->id->name, sizeof p->id->name, "tx-%u", p->id->number);
    k->transactional_ids = p->id;
}

/* Gives the transaction up. A producer that keeps its epoch asks for the next one, and the others start afresh. */
static void start_over(struct transactor *p, bool keeps_epoch)
{
    p->transaction = NULL;
    p->step = INITIALIZING;
    if (keeps_epoch) return;
    p->producer_id = p->epoch = NONE;
    p->raises_epochs = random_percent(p->c.s->random, 50);
    p->is_kafkajs = !p->raises_epochs && random_percent(p->c.s->random, 30);
    if (!p->owner) return;
    p->id = p->owner->id;
    p->c.resume_ms = swarm_soon_ms(p->c.s, RIVAL_GAP_MS);
}

/* --- Choosing the next step --- */

static void draw_offsets(struct transactor *p)
{
    struct workload *k = p->c.k;
    struct random *random = k->s->random;
    uint64_t partitions = 1 + random_below(random, (1u << k->partition_count) - 1);
    for (unsigned i = 0; i < k->partition_count; i++)
        if (partitions >> i & 1) p->transaction->offsets[i] = log_model_end(&k->log, i);
    if (k->s->phase != PHASE_LOAD || !random_percent(random, STALE_MEMBER_PERCENT)) return;
    p->stale_member = k->groups[0].identities;
    while (p->stale_member && p->stale_member->stale_ms == NEVER) p->stale_member = p->stale_member->previous;
    if (p->stale_member) p->commits = false;
}

static void begin(struct transactor *p)
{
    struct random *random = p->c.s->random;
    p->transaction = transaction_begin(p->id);
    p->wants_offsets = random_percent(random, OFFSETS_PERCENT);
    p->rounds_left = (unsigned)DRAW(random, !p->wants_offsets, 1, 1, 2, 4);
    p->commits = p->c.s->phase != PHASE_LOAD || !random_percent(random, p->abort_percent);
    p->added = p->unacknowledged = 0;
    p->stale_member = NULL;
    p->offsets_answered_on = 0;
    p->has_sent_end = false;
    p->found_on = 0;
    p->finds_coordinator = p->is_kafkajs || random_percent(p->c.s->random, 30);
    KAFKA_TRACE(&p->c, "begins transaction %u of %s in epoch %d", p->transaction->number, p->id->name, p->epoch);
}

static void draw_batches(struct transactor *p)
{
    struct workload *k = p->c.k;
    p->unacknowledged = 1 + (unsigned)random_below(k->s->random, (1u << k->partition_count) - 1);
    for (unsigned i = 0; i < k->partition_count; i++) {
        if (!(p->unacknowledged >> i & 1)) continue;
        p->batches[i].first_id = (uint32_t)k->log.record_count;
        p->batches[i].count = (uint32_t)DRAW(k->s->random, 1, 1, 2, 6);
        for (uint32_t count = p->batches[i].count; count; count--) {
            struct sent_record *record = records_draw(k, i, VALUE_BYTES, false);
            record->transaction = p->transaction;
            record->producer_id = p->producer_id;
            record->epoch = p->epoch;
            record->timestamp = (int64_t)swarm_now_ms(k->s);
        }
    }
}

static enum transactor_step next_step(struct transactor *p)
{
    if (!p->transaction) begin(p);
    if (p->wants_offsets && (!p->rounds_left || random_percent(p->c.s->random, 25))) {
        p->wants_offsets = false;
        draw_offsets(p);
        return p->raises_epochs ? STORING_OFFSETS : ADDING_GROUP;
    }
    if (!p->rounds_left) return ENDING;
    p->rounds_left--;
    draw_batches(p);
    return p->raises_epochs || !(p->unacknowledged & ~p->added) ? PRODUCING : ADDING_PARTITIONS;
}

static void suffer_mishap(struct transactor *p)
{
    struct random *random = p->c.s->random;
    KAFKA_TRACE(&p->c, "has a mishap in step %d", p->step);
    if (random_percent(random, 20)) {
        p->c.resume_ms = swarm_soon_ms(p->c.s, p->timeout_ms);
    } else if (!p->owner && random_percent(random, 20)) {
        take_new_id(p);
        start_over(p, false);
    } else if (p->raises_epochs && p->step == PRODUCING && random_percent(random, 50)) {
        p->commits = false; /* The new epoch makes the unanswered batches harmless. */
        p->step = ENDING;
    } else {
        start_over(p, p->producer_id != NONE && random_percent(random, 50));
    }
}

/* Without KIP-890, the next transaction has the same epoch, so a broker cannot always tell whose a late request is. */
static void delay_request(struct transactor *p)
{
    bool is_recognisable = p->raises_epochs || p->step == PRODUCING || p->step == ENDING ||
                           (p->step == STORING_OFFSETS && p->offsets_answered_on != p->c.connection_number);
    bool awaits_fence = exception_if("late-request-of-old-client", !is_recognisable);
    late_requests_adopt(p->c.k->late, &p->c, awaits_fence ? p->id : NULL, p->granted_ms);
}

static bool has_work(const struct transactor *p)
{
    return p->c.s->phase == PHASE_LOAD || (p->c.s->phase >= PHASE_DRAIN && !p->owner && !p->has_committed_last);
}

static void act(struct kafka_client *c)
{
    struct transactor *p = (struct transactor *)c;
    bool has_load = c->s->phase == PHASE_LOAD;
    if (!c->k->has_topic || !has_work(p)) return;
    if (has_load && random_below(c->s->random, 1000) < MISHAP_PERMILLE) {
        suffer_mishap(p);
        return;
    }
    if (p->step == BETWEEN_REQUESTS) p->step = next_step(p);
    if (p->step == STORING_OFFSETS && p->stale_member && p->stale_member->stale_ms == NEVER) {
        start_over(p, false); /* A fork has made the member valid again. */
        return;
    }
    if (p->step == ENDING && p->is_kafkajs && p->has_sent_end) {
        start_over(p, false);
        return;
    }
    if (p->step == ENDING && p->finds_coordinator && p->found_on != c->connection_number) {
        struct kafka_find_coordinator_request request = {.key = slice_str(p->id->name), .key_type = KEY_OF_TRANSACTION};
        kafka_client_send_up_to(c, KAFKA_API_FIND_COORDINATOR, FIND_HAS_KEY_TYPE, KAFKA_FIND_COORDINATOR_BATCHED - 1, &request);
        return;
    }
    transactor_send(p);
    if (has_load && p->step != INITIALIZING && random_percent(c->s->random, LATE_PERCENT)) delay_request(p);
}

/* --- Responses --- */

static bool may_be_replaced(const struct transactor *p)
{
    return p->init_number != p->id->inits_sent || p->c.k->log.fork_ms;
}

static bool may_be_fenced(const struct transactor *p)
{
    return swarm_now_ms(p->c.s) + CLOCK_SLACK_MS >= p->idle_ms + p->timeout_ms || may_be_replaced(p);
}

/* Only some clients take INVALID_TXN_STATE for a failed commit, and they have the later versions. */
static bool reports_abort(const struct transactor *p, int error)
{
    if (error == KAFKA_INVALID_TXN_STATE)
        return p->step == ENDING && p->commits && p->c.pending[0].header.version >= END_AFTER_LIBRDKAFKA;
    return error == KAFKA_PRODUCER_FENCED || error == KAFKA_INVALID_PRODUCER_EPOCH ||
           error == KAFKA_INVALID_PRODUCER_ID_MAPPING || error == KAFKA_TRANSACTION_ABORTABLE;
}

/* Returns true for KAFKA_OK. */
static bool accept_result(struct transactor *p, int error)
{
    bool is_refusal = reports_abort(p, error), is_unknown = p->step == ENDING && error == KAFKA_UNKNOWN_SERVER_ERROR;
    if (!is_refusal && !is_unknown && error != KAFKA_INVALID_TXN_STATE) return kafka_client_accept(&p->c, error);
    KAFKA_TRACE(&p->c, "is fenced with error %d", error);
    kafka_client_expect(&p->c, p->producer_id != NONE && may_be_fenced(p), "a fatal error without a reason");
    if (is_refusal) transaction_note_aborted(&p->c.k->log, p->transaction, "a request of it was refused");
    p->c.k->counters[COUNT_FENCED]++;
    if (error == KAFKA_TRANSACTION_ABORTABLE || (p->raises_epochs && p->step == PRODUCING)) {
        p->commits = false;
        p->step = ENDING;
        return false;
    }
    bool can_resume = p->raises_epochs && !p->c.s->plan.upgrades_under_load; /* Version 1.2 fences it. */
    if (can_resume && p->step == ENDING && error == KAFKA_PRODUCER_FENCED)
        kafka_client_expect(&p->c, may_be_replaced(p), "PRODUCER_FENCED after a mere timeout");
    start_over(p, false);
    return false;
}

static void take_epoch(struct transactor *p, int64_t producer_id, int16_t epoch)
{
    kafka_client_expect(&p->c, producer_id >= 0 && (producer_id != p->producer_id || epoch > p->epoch), "an old epoch");
    KAFKA_TRACE(&p->c, "has producer ID %" PRId64 " and epoch %d for %s", producer_id, epoch, p->id->name);
    p->producer_id = producer_id;
    p->epoch = epoch;
    memset(p->sequences, 0, sizeof p->sequences);
}

static void on_initialized(struct transactor *p, uint64_t sent_ms,
                           const struct kafka_init_producer_id_response *response)
{
    p->id->inits_answered += !response->error || response->error == KAFKA_CONCURRENT_TRANSACTIONS;
    if (response->error) p->init_number = 0;
    if (!accept_result(p, response->error)) return;
    take_epoch(p, response->producer_id, response->producer_epoch);
    transactional_id_note_init(p->id, sent_ms);
    p->granted_ms = p->idle_ms = swarm_now_ms(p->c.s);
    p->step = BETWEEN_REQUESTS;
}

/* Returns the error that a client acts on. The other partitions were not attempted because of it. */
static int error_of(const struct kafka_offset_commit_response *response)
{
    int error = KAFKA_OK;
    CHECK(response->topics.count == 1);
    for (uint32_t i = 0; i < response->topics.items->partitions.count; i++)
        if (!error || error == KAFKA_OPERATION_NOT_ATTEMPTED) error = response->topics.items->partitions.items[i].error;
    return error;
}

static void on_added(struct transactor *p, int error)
{
    if (!accept_result(p, error)) return;
    p->added |= p->unacknowledged;
    p->step = p->step == ADDING_GROUP ? STORING_OFFSETS : PRODUCING;
}

static void finish_step(struct transactor *p)
{
    p->step = BETWEEN_REQUESTS;
    p->c.resume_ms = swarm_soon_ms(p->c.s, random_percent(p->c.s->random, 50) ? p->gap_ms : 0);
}

static void note_batch(struct transactor *p, const struct kafka_produce_partition_result *result)
{
    struct log_model *log = &p->c.k->log;
    CHECK((unsigned)result->index < SIM_PARTITIONS_MAX);
    uint32_t first_id = p->batches[result->index].first_id, count = p->batches[result->index].count;
    KAFKA_TRACE(&p->c, "has error %d and offset %" PRId64 " for record %u", result->error, result->base_offset,
                first_id);
    for (uint32_t i = 0; i < count; i++) {
        struct sent_record *record = log->records[first_id + i];
        if (!result->error) log_model_note_record(log, record, record->acknowledged_offset = result->base_offset + i);
        else if (result->error != KAFKA_REQUEST_TIMED_OUT) log_model_note_refusal(log, record);
    }
    if (result->error) return;
    p->unacknowledged &= ~(1u << result->index);
    p->sequences[result->index] += (int32_t)count;
    p->c.k->counters[COUNT_ACKNOWLEDGED] += count;
}

static void on_produced(struct transactor *p, const struct kafka_produce_response *response)
{
    CHECK(response->topics.count == 1);
    const struct kafka_produce_topic_result *topic = response->topics.items;
    for (uint32_t i = 0; i < topic->partitions.count; i++) note_batch(p, &topic->partitions.items[i]);
    for (uint32_t i = 0; i < topic->partitions.count && p->step == PRODUCING; i++)
        accept_result(p, topic->partitions.items[i].error);
    if (!p->unacknowledged) finish_step(p);
}

static void on_offsets_stored(struct transactor *p, int error)
{
    bool is_stale =
        error == KAFKA_ILLEGAL_GENERATION || error == KAFKA_UNKNOWN_MEMBER_ID || error == KAFKA_FENCED_INSTANCE_ID;
    p->offsets_answered_on = p->c.connection_number;
    if (p->stale_member && is_stale) {
        p->c.k->counters[COUNT_STALE_COMMITS]++;
        p->step = ENDING;
    } else if (error == KAFKA_INVALID_COMMIT_OFFSET_SIZE && plan_has_small_steps(&p->c.s->plan)) {
        p->commits = false; /* Such a plan gives the nodes almost no memory. */
        p->step = ENDING;
    } else if (accept_result(p, error)) {
        kafka_client_expect(&p->c, !p->stale_member, "no error for a stale member's offsets");
        p->transaction->offsets_stored_ms = swarm_now_ms(p->c.s);
        finish_step(p);
    }
}

static void on_ended(struct transactor *p, const struct kafka_end_txn_response *response)
{
    struct workload *k = p->c.k;
    KAFKA_TRACE(&p->c, "has error %d for the end of transaction %u", response->error, p->transaction->number);
    kafka_client_expect(&p->c, !p->is_kafkajs || response->error != KAFKA_CONCURRENT_TRANSACTIONS,
                        "a request to repeat an EndTxn, which kafkajs cannot do");
    if (!accept_result(p, response->error)) return;
    if (p->commits) transaction_note_committed(&k->log, p->transaction, "its commit was reported");
    else transaction_note_aborted(&k->log, p->transaction, "its abort was reported");
    k->counters[p->commits ? COUNT_TRANSACTIONS_COMMITTED : COUNT_TRANSACTIONS_ABORTED]++;
    /* A producer that was fenced meanwhile learns its outcome, but gets no new epoch. */
    bool has_same_epoch = response->producer_id == p->producer_id && response->producer_epoch == p->epoch;
    if (p->raises_epochs && !(has_same_epoch && may_be_fenced(p)))
        take_epoch(p, response->producer_id, response->producer_epoch);
    p->has_committed_last = p->commits && k->s->phase >= PHASE_DRAIN;
    p->idle_ms = p->transaction->begun_ms;
    p->transaction = NULL;
    finish_step(p);
}

static void on_found(struct transactor *p, int error)
{
    if (kafka_client_accept(&p->c, error)) p->found_on = p->c.connection_number;
}

static void receive(struct kafka_client *c, const struct sent_request *request, const union kafka_response_body *body)
{
    struct transactor *p = (struct transactor *)c;
    if (request->header.key == KAFKA_API_FIND_COORDINATOR) on_found(p, body->find_coordinator.coordinator.error);
    else if (p->step == INITIALIZING) on_initialized(p, request->sent_ms, &body->init_producer_id);
    else if (p->step == ADDING_PARTITIONS) on_added(p, error_of(&body->add_partitions));
    else if (p->step == PRODUCING) on_produced(p, &body->produce);
    else if (p->step == ADDING_GROUP) on_added(p, body->add_offsets.error);
    else if (p->step == STORING_OFFSETS) on_offsets_stored(p, error_of(&body->txn_offset_commit));
    else on_ended(p, &body->end_txn);
}

static const char *unfinished(const struct kafka_client *c)
{
    const struct transactor *p = (const struct transactor *)c;
    return c->pending_count || has_work(p) ? "a transactional Kafka producer cannot commit" : NULL;
}

static struct transactor *add_transactor(struct workload *k, const struct transactor *owner)
{
    static const struct client_role role = {.act = act, .receive = receive, .unfinished = unfinished};
    struct transactor *p = kafka_client_add(k, &role, sizeof *p);
    p->owner = owner;
    p->gap_ms = (unsigned)DRAW(k->s->random, 10, 60, 200);
    p->timeout_ms = (unsigned)DRAW(k->s->random, 1000, 3000, 8000);
    p->abort_percent = (unsigned)DRAW(k->s->random, 5, 25, 50);
    if (!owner) take_new_id(p);
    start_over(p, false);
    return p;
}

void workload_add_transactor(struct workload *k, bool has_rival)
{
    const struct transactor *owner = add_transactor(k, NULL);
    if (has_rival) add_transactor(k, owner);
}
