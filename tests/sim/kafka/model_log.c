/* The model of the partitions and their producers. */
#include <inttypes.h>

#include "tests/sim/kafka/model.h"

enum { CLOCK_SLACK_MS = 100 }; /* The replicated clock advances in steps. */
enum { OFFSET_MAX = 1 << 22 /* No run writes so many records. */ };

static int64_t known_before(const struct watermark *mark, uint64_t at_ms)
{
    size_t count = mark->count;
    while (count && mark->steps[count - 1].at_ms >= at_ms) count--;
    return count ? mark->steps[count - 1].offset : 0;
}

static void raise_to(const struct log_model *m, struct watermark *mark, int64_t offset)
{
    if (offset <= known_before(mark, NEVER)) return;
    mark->steps = mem_grow(mark->steps, &mark->capacity, mark->count + 1, sizeof *mark->steps);
    mark->steps[mark->count++] = (struct watermark_step){offset, swarm_now_ms(m->s)};
}

static void forget_from(struct watermark *mark, uint64_t at_ms)
{
    while (mark->count && mark->steps[mark->count - 1].at_ms >= at_ms) mark->count--;
}

void log_model_report(const struct log_model *m, unsigned partition, int64_t offset, const char *problem)
{
    world_fail(m->s->w, "offset %" PRId64 " of Kafka partition %u %s", offset, partition, problem);
}

void log_model_close(struct log_model *m)
{
    for (struct partition_model *p = m->partitions; p < m->partitions + SIM_PARTITIONS_MAX; p++) {
        mem_free(p->slots);
        mem_free(p->skipped);
        mem_free(p->start.steps);
        mem_free(p->end.steps);
        mem_free(p->deletable.steps);
    }
    for (size_t i = 0; i < m->record_count; i++) mem_free(m->records[i]);
    mem_free(m->records);
    mem_free(m->producer_ids);
}

struct sent_record *log_model_add_record(struct log_model *m)
{
    struct sent_record *record = mem_zalloc(sizeof *record);
    record->id = (uint32_t)m->record_count;
    record->created_ms = swarm_now_ms(m->s);
    m->records = mem_grow(m->records, &m->record_capacity, m->record_count + 1, sizeof(struct sent_record *));
    m->records[m->record_count++] = record;
    return record;
}

int64_t log_model_end(const struct log_model *m, unsigned partition)
{
    return known_before(&m->partitions[partition].end, NEVER);
}

void log_model_note_producer_id(struct log_model *m, int64_t id)
{
    if (id < 0) world_fail(m->s->w, "a Kafka producer ID is negative");
    for (size_t i = 0; i < m->producer_count; i++)
        if (m->producer_ids[i] == id) world_fail(m->s->w, "Kafka producer ID %" PRId64 " was given out twice", id);
    m->producer_ids = mem_grow(m->producer_ids, &m->producer_capacity, m->producer_count + 1, sizeof id);
    m->producer_ids[m->producer_count++] = id;
}

size_t log_model_find_slot(const struct partition_model *p, int64_t offset)
{
    size_t low = 0, high = p->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (p->slots[middle].offset < offset) low = middle + 1;
        else high = middle;
    }
    return low;
}

const struct sent_record *log_model_record_in(const struct partition_model *p, size_t at)
{
    return p->slots[at].seen_ms == NEVER ? NULL : p->slots[at].record;
}

bool log_model_may_be_aged(const struct log_model *m, const struct sent_record *record, uint64_t age_ms)
{
    return m->has_wrong_times || swarm_now_ms(m->s) + CLOCK_SLACK_MS >= record->created_ms + age_ms;
}

int64_t log_model_start(const struct log_model *m, unsigned partition)
{
    return known_before(&m->partitions[partition].start, NEVER);
}

/* Returns the offset below which DeleteRecords or retention may have deleted the records. */
static int64_t deletable_end(const struct log_model *m, unsigned partition)
{
    const struct partition_model *p = &m->partitions[partition];
    int64_t requested = known_before(&p->deletable, NEVER);
    if (!m->cleanup.retention_ms) return requested;
    for (size_t at = 0; at < p->count; at++) {
        const struct sent_record *record = log_model_record_in(p, at);
        if (!record || log_model_may_be_aged(m, record, m->cleanup.retention_ms)) continue;
        return p->slots[at].offset > requested ? p->slots[at].offset : requested;
    }
    return INT64_MAX;
}

static bool is_slot_of(const struct partition_model *p, size_t at, int64_t offset)
{
    return at < p->count && p->slots[at].offset == offset;
}

/* A fenced instance can still make records after its successor has begun, so the epoch counts first. */
static bool is_later(const struct sent_record *record, const struct sent_record *other)
{
    return record->epoch != other->epoch ? record->epoch > other->epoch : record->id > other->id;
}

/* Compares a slot's record with its producer's nearest one in the direction of `step`. */
static bool is_in_order(const struct partition_model *p, size_t at, int step)
{
    const struct sent_record *record = p->slots[at].record;
    for (at += (size_t)step; at < p->count; at += (size_t)step) {
        const struct sent_record *other = log_model_record_in(p, at);
        if (other && other->producer_id == record->producer_id) return is_later(other, record) == (step > 0);
    }
    return true;
}

static bool was_skipped(const struct partition_model *p, int64_t offset)
{
    for (size_t i = 0; i < p->skipped_count; i++)
        if (p->skipped[i].first <= offset && offset < p->skipped[i].end) return true;
    return false;
}

static const char *place_record(struct log_model *m, struct sent_record *record, int64_t offset)
{
    struct partition_model *p = &m->partitions[record->partition];
    size_t at = log_model_find_slot(p, offset);
    if (offset < 0 || (offset > OFFSET_MAX && !m->fork_ms)) return "cannot exist";
    if (p->records_at_fork && record->id >= p->records_at_fork && offset <= OFFSET_MAX)
        return "follows a fork without a gap";
    if (was_skipped(p, offset)) return "was skipped by a fetch";
    if (is_slot_of(p, at, offset)) {
        if (p->slots[at].record != record) return "has two values";
        if (log_model_record_in(p, at)) return NULL;
    } else {
        p->slots = mem_grow(p->slots, &p->capacity, p->count + 1, sizeof *p->slots);
        memmove(p->slots + at + 1, p->slots + at, (p->count++ - at) * sizeof *p->slots);
    }
    p->slots[at] = (struct offset_slot){offset, record, swarm_now_ms(m->s)};
    raise_to(m, &p->end, offset + 1);
    if (++record->copies > record->attempts) return "has a record that was refused, or not sent so often";
    if (record->producer_id == NONE) return NULL;
    if (record->copies > 1) return "repeats an idempotent record";
    return is_in_order(p, at, -1) && is_in_order(p, at, 1) ? NULL : "is out of order";
}

void log_model_note_record(struct log_model *m, struct sent_record *record, int64_t offset)
{
    const char *problem = place_record(m, record, offset);
    if (problem) log_model_report(m, record->partition, offset, problem);
}

void log_model_note_fetched(struct log_model *m, unsigned partition, int64_t offset)
{
    struct partition_model *p = &m->partitions[partition];
    size_t at = log_model_find_slot(p, offset);
    if (is_slot_of(p, at, offset)) p->slots[at].fetched_ms = swarm_now_ms(m->s);
}

/* Returns the index of the first slot from `at` on whose record has no reason to be missing, unless it is aborted. */
static size_t find_kept(const struct log_model *m, const struct partition_model *p, size_t at, int64_t end)
{
    for (; at < p->count && p->slots[at].offset < end; at++)
        if (log_model_record_in(p, at) && !compaction_model_may_replace(m, p, at)) return at;
    return p->count;
}

static size_t find_undeletable(const struct log_model *m, unsigned partition, int64_t first)
{
    int64_t kept = deletable_end(m, partition);
    return log_model_find_slot(&m->partitions[partition], first > kept ? first : kept);
}

void log_model_note_hidden(struct log_model *m, unsigned partition, int64_t first, int64_t end)
{
    const struct partition_model *p = &m->partitions[partition];
    for (size_t at = find_undeletable(m, partition, first); (at = find_kept(m, p, at, end)) < p->count; at++) {
        struct sent_transaction *transaction = p->slots[at].record->transaction;
        if (!transaction) log_model_report(m, partition, p->slots[at].offset, "was hidden, but is in no transaction");
        transaction_note_aborted(m, transaction, "a record was hidden from a reader");
    }
}

bool log_model_has_visible(const struct log_model *m, unsigned partition, int64_t first)
{
    const struct partition_model *p = &m->partitions[partition];
    for (size_t at = find_undeletable(m, partition, first); (at = find_kept(m, p, at, INT64_MAX)) < p->count; at++)
        if (record_is_committed(p->slots[at].record)) return true;
    return false;
}

void log_model_note_skip(struct log_model *m, unsigned partition, int64_t first, int64_t end)
{
    struct partition_model *p = &m->partitions[partition];
    if (m->cleanup.compacts) {
        compaction_model_note_gap(m, partition, first, end);
        return;
    }
    if (end <= OFFSET_MAX) log_model_report(m, partition, first, "was skipped by a fetch");
    for (size_t at = log_model_find_slot(p, first); at < p->count && p->slots[at].offset < end; at++)
        if (log_model_record_in(p, at)) log_model_report(m, partition, p->slots[at].offset, "was skipped by a fetch");
    if (was_skipped(p, first) && was_skipped(p, end - 1)) return;
    p->skipped = mem_grow(p->skipped, &p->skipped_capacity, p->skipped_count + 1, sizeof *p->skipped);
    p->skipped[p->skipped_count++] = (struct skipped_range){first, end, swarm_now_ms(m->s)};
}

void log_model_note_refusal(struct log_model *m, struct sent_record *record)
{
    if (--record->attempts < record->copies) world_fail(m->s->w, "Kafka record %u was stored, but refused", record->id);
}

void log_model_note_deletion(struct log_model *m, unsigned partition, int64_t offset)
{
    raise_to(m, &m->partitions[partition].deletable, offset);
}

void log_model_note_start(struct log_model *m, unsigned partition, int64_t offset, uint64_t sent_ms)
{
    struct partition_model *p = &m->partitions[partition];
    if (offset < known_before(&p->start, sent_ms)) log_model_report(m, partition, offset, "is an outdated start");
    if (offset > deletable_end(m, partition))
        log_model_report(m, partition, offset, "is the start, so records are lost");
    raise_to(m, &p->start, offset);
}

void log_model_note_end(struct log_model *m, unsigned partition, int64_t offset, uint64_t sent_ms)
{
    struct partition_model *p = &m->partitions[partition];
    if (offset < known_before(&p->end, sent_ms)) log_model_report(m, partition, offset, "is an outdated end");
    raise_to(m, &p->end, offset);
}

void log_model_note_out_of_range(struct log_model *m, unsigned partition, int64_t offset, uint64_t sent_ms)
{
    const struct partition_model *p = &m->partitions[partition];
    /* A consumer that has read lost records must not be made to reset its position. */
    bool may_be_lost = p->records_at_fork && sent_ms > m->fork_ms && offset <= OFFSET_MAX;
    if (offset >= deletable_end(m, partition) && (offset <= known_before(&p->end, sent_ms) || may_be_lost))
        log_model_report(m, partition, offset, "is wrongly reported as out of range");
}

void log_model_note_search(struct log_model *m, unsigned partition, int64_t timestamp, int64_t offset, uint64_t sent_ms)
{
    const struct partition_model *p = &m->partitions[partition];
    int64_t end = offset == NONE ? known_before(&p->end, sent_ms) : offset;
    for (size_t at = log_model_find_slot(p, deletable_end(m, partition)); at < p->count && p->slots[at].offset < end;
         at++)
        if (log_model_record_in(p, at) && p->slots[at].record->timestamp >= timestamp &&
            !compaction_model_may_remove(m, p, at))
            log_model_report(m, partition, p->slots[at].offset, "was missed by a search by time");
    if (offset == NONE) return;
    size_t at = log_model_find_slot(p, offset);
    const struct sent_record *found = is_slot_of(p, at, offset) ? log_model_record_in(p, at) : NULL;
    if (offset < known_before(&p->start, sent_ms) ||
        (found && found->timestamp != NONE && found->timestamp < timestamp))
        log_model_report(m, partition, offset, "was wrongly found by a search by time");
    log_model_note_end(m, partition, offset + 1, 0);
}

void log_model_note_fork(struct log_model *m, struct cut_time cut)
{
    m->fork_ms = swarm_now_ms(m->s);
    for (size_t i = 0; i < m->record_count; i++)
        if (m->records[i]->confirmed_ms >= cut.from_ms) m->records[i]->confirmed_ms = 0;
    for (struct partition_model *p = m->partitions; p < m->partitions + SIM_PARTITIONS_MAX; p++) {
        forget_from(&p->start, cut.from_ms);
        forget_from(&p->end, cut.from_ms);
        forget_from(&p->deletable, cut.until_ms + 1);
        for (size_t at = 0; at < p->count; at++) {
            if (!log_model_record_in(p, at) || p->slots[at].seen_ms < cut.from_ms) continue;
            p->slots[at].record->copies--;
            p->slots[at].seen_ms = NEVER;
        }
        while (p->skipped_count && p->skipped[p->skipped_count - 1].seen_ms >= cut.from_ms) p->skipped_count--;
        /* A topic that the fork has lost is created again, and then begins at 0. */
        p->records_at_fork = p->end.count ? m->record_count : 0;
        if (!p->end.count) p->count = p->skipped_count = 0;
    }
}
