/* A port finds its unacknowledged deliveries quickly, however many others were settled between them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/queue/machine/queues/unacked_chunks.h"

static const uint64_t dseqs[] = {1, 63, 64, 200, 5000, (uint64_t)1 << 40, ((uint64_t)1 << 40) + 70, (uint64_t)1 << 60};
enum { COUNT = sizeof dseqs / sizeof *dseqs };

static struct machine_port port_with_deliveries(void)
{
    struct machine_port port = {.next_dseq = (uint64_t)1 << 62};
    for (size_t i = 0; i < COUNT; i++) *unacked_add(&port, dseqs[i]) = (struct unacked_item){.live = true, .number = i};
    return port;
}

static void remove_delivery(struct machine_port *port, uint64_t dseq)
{
    uint64_t id = dseq / UNACKED_CHUNK;
    struct unacked_chunk *chunk = unacked_chunk_seek(port, &id, id);
    assert_non_null(chunk);
    unacked_chunk_find(chunk, dseq)->live = false;
    chunk->live--;
    unacked_chunk_trim(port, id);
}

static void a_walk_passes_over_any_gap(void **state)
{
    (void)state;
    struct machine_port port = port_with_deliveries();
    for (size_t first = 0; first < COUNT; first++) {
        uint64_t dseq = 0;
        assert_int_equal(port.oldest_chunk, dseqs[first] / UNACKED_CHUNK);
        for (size_t i = first; i < COUNT; i++) {
            const struct unacked_item *item = unacked_next(&port, &dseq);
            assert_non_null(item);
            assert_int_equal(item->number, i);
            assert_int_equal(dseq, dseqs[i]);
        }
        assert_null(unacked_next(&port, &dseq));
        remove_delivery(&port, dseqs[first]);
    }
    assert_int_equal(port.chunks.count, 0);
    map_u64_close(&port.chunks);
}

static void a_search_stays_within_its_range(void **state)
{
    (void)state;
    struct machine_port port = port_with_deliveries();
    for (size_t i = 1; i < COUNT; i++) {
        uint64_t from = (dseqs[i - 1] / UNACKED_CHUNK) + 1;
        uint64_t wanted = dseqs[i] / UNACKED_CHUNK;
        uint64_t id = from;
        if (from > wanted) continue;
        assert_null(unacked_chunk_seek(&port, &id, wanted - 1));
        assert_int_equal(id, from);
        assert_non_null(unacked_chunk_seek(&port, &id, wanted));
        assert_int_equal(id, wanted);
    }
    for (size_t i = 0; i < COUNT; i++) remove_delivery(&port, dseqs[i]);
    map_u64_close(&port.chunks);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_walk_passes_over_any_gap),
        cmocka_unit_test(a_search_stays_within_its_range),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
