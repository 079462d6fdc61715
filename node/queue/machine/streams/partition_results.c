/* The results of partition_command.h that ports may not have received. They are replicated, so that a producer learns its
 * offset even if the leader fails right after the commit. */
#include "base/circular.h"
#include "node/queue/machine/streams/private.h"

enum { RESULTS_CAPACITY_MIN = 4, COST_RESULT = 20, OUTCOME_HAS_TIME = 0x80 };

struct kept_result {
    uint64_t number; /* of the command */
    struct partition_result result;
};

/* The results of one port, by rising number. There is at least one. */
struct results {
    struct kept_result *ring;
    size_t first, next, capacity;
};

static struct kept_result *result_at(const struct results *results, size_t position)
{
    return &results->ring[position & (results->capacity - 1)];
}

static struct results *keep(struct queue_machine *m, uint64_t port, struct kept_result kept)
{
    struct mem_owner *previous = mem_owner_switch(m->owners.objects); /* They belong to the port. */
    struct results *results = map_u64_get(&m->streams->results, port);
    if (!results) {
        results = mem_zalloc(sizeof *results);
        map_u64_set(&m->streams->results, port, results);
    }
    if (results->next - results->first == PARTITION_RESULTS_MAX) results->first++;
    if (results->next - results->first == results->capacity)
        results->ring = circular_grow(results->ring, sizeof *results->ring, &results->capacity, RESULTS_CAPACITY_MIN,
                                      results->first, results->next);
    *result_at(results, results->next++) = kept;
    mem_owner_switch(previous);
    return results;
}

static void tell(uint64_t port, const struct kept_result *kept, struct effects *effects)
{
    struct effect *e = effects_add(effects, EFFECT_APPENDED, port);
    e->number = kept->number;
    e->code = kept->result.outcome;
    e->appended.offset = kept->result.offset;
    e->appended.first = kept->result.first;
    e->append_ms = kept->result.append_ms;
}

void partition_results_add(struct queue_machine *m, const struct port_base *port, uint64_t acknowledged,
                           struct partition_result result, struct effects *effects)
{
    CHECK(result.outcome < PARTITION_OUTCOMES);
    struct kept_result kept = {port->applied, result};
    struct results *results = keep(m, port->id, kept);
    while (results->first + 1 < results->next && result_at(results, results->first)->number <= acknowledged)
        results->first++;
    if (effects) tell(port->id, &kept, effects);
}

void partition_results_tell(const struct queue_machine *m, uint64_t port, struct effects *effects)
{
    const struct results *results = map_u64_get(&m->streams->results, port);
    if (!results) return;
    for (size_t i = results->first; i < results->next; i++) tell(port, result_at(results, i), effects);
}

void partition_results_forget(struct queue_machine *m, uint64_t port)
{
    struct results *results = map_u64_get(&m->streams->results, port);
    if (!results) return;
    map_u64_remove(&m->streams->results, port);
    mem_free(results->ring);
    mem_free(results);
}

void partition_results_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    buf_put_varint(b, m->streams->results.count);
    LIST_FOR(&m->ports.order, link) {
        uint64_t port = LIST_ITEM(link, struct port_base, link)->id;
        const struct results *results = map_u64_get(&m->streams->results, port);
        if (!results) continue;
        buf_put_le64(b, port);
        buf_put_varint(b, results->next - results->first);
        for (size_t i = results->first; i < results->next; i++) {
            const struct kept_result *kept = result_at(results, i);
            buf_put_varint(b, kept->number);
            buf_put_u8(b, kept->result.outcome | (kept->result.append_ms ? OUTCOME_HAS_TIME : 0));
            if (kept->result.append_ms) buf_put_varint(b, kept->result.append_ms);
            buf_put_varint(b, kept->result.offset);
            buf_put_varint(b, kept->result.first);
        }
        fiber_worked(f, (results->next - results->first) * COST_RESULT);
    }
}

void partition_results_restore(struct queue_machine *m, struct reader *r)
{
    for (uint64_t ports = reader_varint(r); ports && !r->failed; ports--) {
        uint64_t port = reader_le64(r);
        if (!port || !port_table_find(&m->ports, port)) reader_fail(r);
        for (uint64_t count = reader_varint(r); count && !r->failed; count--) {
            struct kept_result kept = {.number = reader_varint(r)};
            uint8_t outcome = reader_u8(r);
            kept.result.outcome = outcome & (uint8_t)~OUTCOME_HAS_TIME;
            if (outcome & OUTCOME_HAS_TIME) kept.result.append_ms = reader_varint(r);
            kept.result.offset = reader_varint(r);
            kept.result.first = reader_varint(r);
            keep(m, port, kept);
        }
    }
}

bool partition_results_are_valid(const struct queue_machine *m)
{
    size_t at = 0;
    uint64_t id;
    for (const struct results *results; (results = map_u64_next(&m->streams->results, &at, &id));) {
        const struct port_base *port = map_u64_get(&m->ports.ports, id);
        uint64_t last = 0;
        for (size_t i = results->first; i < results->next; i++) {
            const struct kept_result *kept = result_at(results, i);
            if (kept->number <= last || kept->result.outcome >= PARTITION_OUTCOMES) return false;
            last = kept->number;
        }
        if (!port || !last || last > port->applied) return false;
    }
    return true;
}
