#include "node/runtime/recovery/salvage_kafka.h"

#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"
#include "node/formats/kafka/batch.h"
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/kafka_transaction_command.h"
#include "node/queue/machine/kafka_transactions.h"
#include "node/queue/machine/partition_command.h"
#include "node/queue/machine/transaction_command.h"
#include "node/runtime/recovery/salvage_evidence.h"

/* Each overrides those before it. The coordinator's log has only the request, so that is all there is of a commit that was
 * acknowledged just before a crash. If the coordinator refuses one, it has sent an abort before. It also sends an abort
 * for a committed transaction that it has forgotten. */
enum proof { PROOF_NONE, PROOF_BEGUN, PROOF_COMMIT_REQUESTED, PROOF_ABORTED, PROOF_COMMITTED };

/* A producer's share of its current transaction, while the remains of one Raft group are read. */
struct share {
    uint64_t producer, serial;
    uint64_t gaps;      /* `walk.gaps` when it was opened. */
    int32_t epoch;      /* It is negative if the share was opened before the first gap. */
    bool is_open;
    uint64_t records;   /* in `batches` */
    struct buf batches; /* The le64 numbers of those that are not decided yet. */
};

struct walk {
    struct salvage *salvage;
    struct map_u64 shares; /* by producer ID plus 1 */
    uint64_t gaps;         /* that have been passed */
    uint64_t undecided;    /* records */
};

/* --- Outcomes --- */

static uint64_t key_of(uint64_t producer, uint64_t serial)
{
    return hash_u64(hash_u64(producer) ^ serial) | 1;
}

static enum proof proof_of(const struct salvage *s, uint64_t producer, uint64_t serial)
{
    const enum proof *known = map_u64_get(&s->kafka_outcomes, key_of(producer, serial));
    return known ? *known : PROOF_NONE;
}

static bool is_commit(enum proof proof)
{
    return proof == PROOF_COMMITTED || proof == PROOF_COMMIT_REQUESTED;
}

static void note_proof(struct salvage *s, uint64_t producer, uint64_t serial, enum proof proof)
{
    if (!serial) return; /* The session did not know it yet. */
    enum proof *known = map_u64_get(&s->kafka_outcomes, key_of(producer, serial));
    if (!known) {
        known = mem_zalloc(sizeof *known);
        map_u64_set(&s->kafka_outcomes, key_of(producer, serial), known);
    }
    if (proof > *known) *known = proof;
}

/* Returns the command's operation if that is a step of a transaction, or else 0. */
static uint8_t read_step(const struct command *c, struct kafka_transaction_step *step)
{
    struct command_kafka_group group;
    if (c->type != COMMAND_KAFKA_GROUP || !command_kafka_group_decode(c->payload, &group)) return 0;
    if (group.op < KAFKA_GROUP_OP_ADD_TO_TRANSACTION || group.op > KAFKA_GROUP_OP_SHARE_END) return 0;
    return kafka_transaction_step_decode(group.op, group.data, step) ? group.op : 0;
}

static void note_control_lane(struct salvage *s, const struct command *c)
{
    struct command_forward forward;
    struct command_transaction outcome;
    struct command one;
    if (c->type != COMMAND_FORWARD || !command_forward_decode(c->payload, &forward)) return;
    for (struct reader r = reader_of(forward.batch); forward_control_next(&r, &one);) {
        if (!command_transaction_decode(one.payload, &outcome)) continue;
        if (outcome.op >= TRANSACTION_OP_KAFKA_COMMIT && outcome.op <= TRANSACTION_OP_KAFKA_FENCE)
            note_proof(s, outcome.id, outcome.serial, outcome.op == TRANSACTION_OP_KAFKA_COMMIT ? PROOF_COMMITTED : PROOF_ABORTED);
    }
}

void salvage_note_kafka_outcome(void *salvage, const struct command *c)
{
    struct kafka_transaction_step step;
    uint8_t op = read_step(c, &step);
    note_control_lane(salvage, c);
    if (!op) return;
    bool commits = step.outcome == KAFKA_TRANSACTION_COMMITTED;
    enum proof proof = PROOF_BEGUN;
    if (op == KAFKA_GROUP_OP_END_TRANSACTION) proof = commits ? PROOF_COMMIT_REQUESTED : PROOF_ABORTED;
    if (op == KAFKA_GROUP_OP_SHARE_END) proof = commits ? PROOF_COMMITTED : PROOF_ABORTED;
    note_proof(salvage, (uint64_t)step.producer.id, step.serial, proof);
}

/* --- The batches behind the gap --- */

static struct share *share_of(struct walk *w, uint64_t producer)
{
    struct share *share = map_u64_get(&w->shares, (producer & INT64_MAX) + 1);
    if (share) return share;
    share = mem_zalloc(sizeof *share);
    share->producer = producer;
    map_u64_set(&w->shares, (producer & INT64_MAX) + 1, share);
    return share;
}

/* A batch does not name its transaction. Behind a gap it may belong to any of them up to `last_serial`, so all of those
 * must have been committed. */
static void close_share(struct walk *w, struct share *share, uint64_t last_serial)
{
    struct buf *kept = &w->salvage->evidence->kafka_batches;
    uint64_t first = share->is_open ? share->serial : last_serial;
    uint64_t last = share->is_open && share->gaps == w->gaps ? first : last_serial;
    CHECK(first <= last);
    uint64_t serial = first;
    while (serial < last && is_commit(proof_of(w->salvage, share->producer, serial))) serial++;
    enum proof proof = proof_of(w->salvage, share->producer, serial);
    for (struct reader r = reader_of(buf_slice(&share->batches)); reader_left(&r);) {
        uint64_t number = reader_le64(&r);
        CHECK(number < kept->size);
        kept->data[number] = is_commit(proof);
    }
    if (!is_commit(proof) && (proof != PROOF_ABORTED || first != last)) w->undecided += share->records;
    buf_close(&share->batches);
    share->records = 0;
    share->is_open = false;
}

static void take_batch(struct walk *w, struct slice bytes)
{
    struct buf *kept = &w->salvage->evidence->kafka_batches;
    struct reader r = reader_of(bytes);
    struct kafka_batch batch;
    uint64_t number = kept->size;
    buf_put_u8(kept, false);
    if (!kafka_batch_next(&r, &batch)) return;
    struct share *share = share_of(w, (uint64_t)batch.producer_id);
    if (share->is_open && batch.producer_epoch < share->epoch) return; /* A fenced producer's batch was refused. */
    buf_put_le64(&share->batches, number);
    share->records += batch.count;
}

/* An outcome in a control lane can come after the next transaction's batches, so only the session's commands divide them. */
static void take_command(void *arg, const struct command *c)
{
    struct walk *w = arg;
    struct command_partition partition;
    struct kafka_transaction_step step;
    if (c->type == COMMAND_PARTITION && command_partition_decode(c->payload, &partition) &&
        partition.op != PARTITION_TRIM && partition.transactional_id.size)
        take_batch(w, partition.batch);
    uint8_t op = read_step(c, &step);
    if (op < KAFKA_GROUP_OP_SHARE_OPEN) return;
    struct share *share = share_of(w, (uint64_t)step.producer.id);
    if (op == KAFKA_GROUP_OP_SHARE_END) {
        if (step.serial < share->serial + !share->is_open) return;
        close_share(w, share, step.serial);
        share->serial = step.serial;
    } else if (step.serial > share->serial) {
        close_share(w, share, share->is_open ? step.serial - 1 : 0);
        *share = (struct share){share->producer, step.serial, w->gaps, step.producer.epoch, .is_open = true};
    }
}

static void close_at_end(struct walk *w, struct share *share)
{
    uint64_t last = share->is_open ? share->serial : 0;
    while (last && last < UINT64_MAX && proof_of(w->salvage, share->producer, last + 1) != PROOF_NONE) last++;
    close_share(w, share, last);
}

static void end_share_at_gap(struct walk *w, const struct kafka_open_share *open)
{
    struct chunk_writer *outcomes = &w->salvage->evidence->kafka_outcomes;
    bool commits = is_commit(proof_of(w->salvage, open->producer, open->serial));
    struct command_transaction outcome = {commits ? TRANSACTION_OP_KAFKA_COMMIT : TRANSACTION_OP_KAFKA_FENCE,
                                          open->producer, .serial = open->serial};
    struct buf payload = {0};
    command_transaction_put(&payload, &outcome);
    outcomes->flags = CHUNK_SPARSE;
    chunk_writer_begin_command(outcomes, outcomes->count + 1, COMMAND_TRANSACTION, payload.size);
    buf_put_slice(&outcomes->bytes, buf_slice(&payload));
    buf_close(&payload);
    *share_of(w, open->producer) = (struct share){open->producer, open->serial, .epoch = -1, .is_open = true};
}

void salvage_decide_kafka(struct salvage *s, uint32_t group, size_t first, const struct queue_machine *at_gap)
{
    const struct log_remains *all = &s->remains[group];
    struct walk w = {s};
    struct share *share;
    for (struct kafka_open_share open = {0}; at_gap && queue_machine_next_kafka_share(at_gap, &open);)
        end_share_at_gap(&w, &open);
    for (size_t end = first; first < all->count; first = end) {
        end++;
        while (end < all->count && all->entries[end]->index == all->entries[end - 1]->index + 1) end++;
        w.gaps++;
        salvage_visit_commands(&(struct log_remains){.entries = all->entries + first, .count = end - first}, take_command, &w);
    }
    for (size_t at = 0; (share = map_u64_next(&w.shares, &at, NULL));) close_at_end(&w, share);
    salvage_free_map(&w.shares);
    json_t *total = json_object_get(s->report, "uncommitted_records");
    json_integer_set(total, json_integer_value(total) + (json_int_t)w.undecided);
}

void salvage_encode_kafka_outcomes(const struct salvage *s, uint32_t group, struct chunk_writer *w)
{
    const struct chunk_writer *outcomes = &s->evidence->kafka_outcomes;
    struct buf target = {0};
    if (!outcomes->count) return;
    buf_put_le64(&target, FORWARD_TO_CONTROL | group);
    command_forward_encode(w, &(struct command_forward){group, buf_slice(&target), buf_slice(&outcomes->bytes)});
    buf_close(&target);
}

bool salvage_keeps_kafka_batch(struct salvage *s)
{
    struct evidence *e = s->evidence;
    CHECK(e->next_kafka_batch < e->kafka_batches.size);
    return e->kafka_batches.data[e->next_kafka_batch++];
}
