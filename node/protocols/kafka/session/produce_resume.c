/* Lets a producer continue in a stream that has forgotten it, or has been created again (decision 0044).
 *
 * Its batch is refused once, because an earlier one may still be on its way. Clients retry their oldest batch first. So
 * when the lowest refused sequence comes again, no earlier batch is left that it could overtake. */
#include "base/hash.h"
#include "node/protocols/kafka/session/produce_writes.h"

enum { UNKNOWN_MAX = 16384 }; /* for one connection */

struct unknown_producer {
    struct kafka_batch_id lowest;
    uint64_t last_tag; /* The writes up to this one were sent before the refusal, and may have lower sequences. */
};

static uint64_t key_of(const struct kafka_batch_id *batch)
{
    return hash_u64(hash_u64(batch->stream) ^ (uint64_t)batch->producer) | 1;
}

static bool is_same_sender(const struct kafka_batch_id *a, const struct kafka_batch_id *b)
{
    return a->stream == b->stream && a->producer == b->producer && a->epoch == b->epoch;
}

bool kafka_resume_allows(struct kafka_session *s, const struct kafka_batch_id *batch)
{
    struct kafka_writes *all = kafka_writes_of(s);
    struct unknown_producer *p = all->unknown.count ? map_u64_get(&all->unknown, key_of(batch)) : NULL;
    if (!p || !is_same_sender(&p->lowest, batch) || batch->sequence > p->lowest.sequence) return false;
    bool is_retry = batch->sequence == p->lowest.sequence;
    p->lowest = *batch;
    return is_retry && s->conn.now_ms >= all->retries_until_ms &&
           (!all->oldest || all->oldest->first_tag > p->last_tag);
}

void kafka_resume_note(struct kafka_session *s, const struct kafka_batch_id *batch, uint8_t outcome)
{
    struct kafka_writes *all = kafka_writes_of(s);
    struct unknown_producer *p = all->unknown.count ? map_u64_get(&all->unknown, key_of(batch)) : NULL;
    if (p && outcome == PARTITION_DONE) mem_free(map_u64_remove(&all->unknown, key_of(batch)));
    bool is_postponed = outcome == PARTITION_PAUSED || outcome == PARTITION_TOO_MANY_PRODUCERS;
    if (outcome != PARTITION_UNKNOWN_PRODUCER && !(p && is_postponed)) return;
    if (p && is_same_sender(&p->lowest, batch) && p->lowest.sequence <= batch->sequence) return;
    if (!p && all->unknown.count == UNKNOWN_MAX) kafka_resume_close(all);
    if (!p) map_u64_set(&all->unknown, key_of(batch), p = mem_alloc(sizeof *p));
    *p = (struct unknown_producer){*batch, all->last_tag};
}

void kafka_resume_close(struct kafka_writes *all)
{
    size_t at = 0;
    uint64_t key;
    for (struct unknown_producer *p; (p = map_u64_next(&all->unknown, &at, &key));) mem_free(p);
    map_u64_close(&all->unknown);
    all->unknown = (struct map_u64){0};
}
