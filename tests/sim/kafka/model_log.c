/* The model of the partitions and their producers. */
#include <inttypes.h>

#include "tests/sim/kafka/model.h"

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

static void report(const struct log_model *m, unsigned partition, int64_t offset, const char *problem)
{
    world_fail(m->s->w, "offset %" PRId64 " of Kafka partition %u %s", offset, partition, problem);
}

void log_model_close(struct log_model *m)
{
    for (struct partition_model *p = m->partitions; p < m->partitions + SIM_PARTITIONS_MAX; p++) {
        mem_free(p->slots);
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

/* Compares a record with its producer's nearest one in the direction of `step`. */
static bool is_in_order(const struct partition_model *p, const struct sent_record *record, int64_t offset, int step)
{
    for (offset += step; offset >= 0 && offset < (int64_t)p->count; offset += step) {
        const struct sent_record *other = p->slots[offset].record;
        if (other && other->producer_id == record->producer_id) return (other->id > record->id) == (step > 0);
    }
    return true;
}

static const char *place_record(struct log_model *m, struct sent_record *record, int64_t offset)
{
    struct partition_model *p = &m->partitions[record->partition];
    if (offset < 0 || offset > OFFSET_MAX) return "cannot exist";
    p->slots = mem_grow(p->slots, &p->capacity, (size_t)offset + 1, sizeof *p->slots);
    while (p->count <= (size_t)offset) p->slots[p->count++] = (struct offset_slot){0};
    if (p->slots[offset].record) return p->slots[offset].record == record ? NULL : "has two values";
    p->slots[offset] = (struct offset_slot){record, swarm_now_ms(m->s)};
    raise_to(m, &p->end, offset + 1);
    if (++record->copies > record->attempts) return "has a record that was refused, or not sent so often";
    if (record->producer_id == NONE) return NULL;
    if (record->copies > 1) return "repeats an idempotent record";
    return is_in_order(p, record, offset, -1) && is_in_order(p, record, offset, 1) ? NULL : "is out of order";
}

void log_model_note_record(struct log_model *m, struct sent_record *record, int64_t offset)
{
    const char *problem = place_record(m, record, offset);
    if (problem) report(m, record->partition, offset, problem);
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
    if (offset < known_before(&p->start, sent_ms)) report(m, partition, offset, "is an outdated start");
    if (offset > known_before(&p->deletable, NEVER)) report(m, partition, offset, "is the start, so records are lost");
    raise_to(m, &p->start, offset);
}

void log_model_note_end(struct log_model *m, unsigned partition, int64_t offset, uint64_t sent_ms)
{
    struct partition_model *p = &m->partitions[partition];
    if (offset < known_before(&p->end, sent_ms)) report(m, partition, offset, "is an outdated end");
    raise_to(m, &p->end, offset);
}

void log_model_note_out_of_range(struct log_model *m, unsigned partition, int64_t offset, uint64_t sent_ms)
{
    const struct partition_model *p = &m->partitions[partition];
    if (offset >= known_before(&p->deletable, NEVER) && offset <= known_before(&p->end, sent_ms))
        report(m, partition, offset, "is wrongly reported as out of range");
}

void log_model_note_search(struct log_model *m, unsigned partition, int64_t timestamp, int64_t offset, uint64_t sent_ms)
{
    const struct partition_model *p = &m->partitions[partition];
    int64_t end = offset == NONE ? known_before(&p->end, sent_ms) : offset;
    for (int64_t at = known_before(&p->deletable, NEVER); at < end && at < (int64_t)p->count; at++)
        if (p->slots[at].record && p->slots[at].record->timestamp >= timestamp)
            report(m, partition, at, "was missed by a search by time");
    if (offset == NONE) return;
    const struct sent_record *found = (size_t)offset < p->count ? p->slots[offset].record : NULL;
    if (offset < known_before(&p->start, sent_ms) || (found && found->timestamp < timestamp))
        report(m, partition, offset, "was wrongly found by a search by time");
    log_model_note_end(m, partition, offset + 1, 0);
}

void log_model_note_fork(struct log_model *m, struct cut_time cut)
{
    for (struct partition_model *p = m->partitions; p < m->partitions + SIM_PARTITIONS_MAX; p++) {
        forget_from(&p->start, cut.from_ms);
        forget_from(&p->end, cut.from_ms);
        forget_from(&p->deletable, cut.until_ms + 1);
        for (size_t at = 0; at < p->count; at++) {
            if (!p->slots[at].record || p->slots[at].seen_ms < cut.from_ms) continue;
            p->slots[at].record->copies--;
            p->slots[at].record = NULL;
        }
    }
}
