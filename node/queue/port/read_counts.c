#include "node/queue/port/read_counts.h"

#include "node/queue/port/port_internal.h"

void backend_count_reads(void *self, uint64_t stream, const struct backend_reads *reads)
{
    struct broker *b = ((struct broker_connection *)self)->broker;
    struct backend_reads *sum = map_u64_get(&b->ports->read_counts, stream);
    if (!sum) {
        if (!topology_queue_by_id(b->params.topology, stream)) return;
        sum = mem_zalloc(sizeof *sum);
        map_u64_set(&b->ports->read_counts, stream, sum);
    }
    sum->deliver += reads->deliver;
    sum->deliver_no_ack += reads->deliver_no_ack;
    sum->ack += reads->ack;
}

const struct backend_reads *read_counts_next(const struct broker *b, size_t *cursor, uint64_t *stream)
{
    return map_u64_next(&b->ports->read_counts, cursor, stream);
}

void read_counts_prune(struct broker *b)
{
    uint64_t *deleted = NULL, stream;
    size_t count = 0, capacity = 0;
    for (size_t cursor = 0; read_counts_next(b, &cursor, &stream);) {
        if (topology_queue_by_id(b->params.topology, stream)) continue;
        deleted = mem_grow(deleted, &capacity, count + 1, sizeof *deleted);
        deleted[count++] = stream;
    }
    for (size_t i = 0; i < count; i++) mem_free(map_u64_remove(&b->ports->read_counts, deleted[i]));
    mem_free(deleted);
}

void read_counts_close(struct broker *b)
{
    struct backend_reads *sum;
    uint64_t stream;
    for (size_t cursor = 0; (sum = map_u64_next(&b->ports->read_counts, &cursor, &stream));) mem_free(sum);
    map_u64_close(&b->ports->read_counts);
}
