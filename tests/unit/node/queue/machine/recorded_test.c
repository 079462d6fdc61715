/* Old log entries must replay as they did in the release that wrote them, or the replicas of a mixed cluster diverge.
 *
 * The values below were printed by this test when it was linked with the libraries of release 89d7b1b4. Never update
 * them: put new behaviour behind a state version (node/queue/machine/core/compat.h).
 *
 *     unit_node_queue_machine_recorded SEEDS      prints the values of so many seeds */
#include <inttypes.h>
#include <stdlib.h>

#include "node/queue/machine/pending_kind.h"
#include "replication/store/store_internal.h"
#include "tests/unit/node/queue/machine/workload.h"

enum { STEPS_PER_ROUND = 50, ROUNDS = 80, DEEP_QUEUE = 99, DEEP_MESSAGES = 11 * 1024 };

struct hashes {
    uint64_t digests, manifests, effects;
};

static const struct hashes recorded[] = {
    {0x5a7d85f2ab1f01d2, 0x2a2c391995dbf1d1, 0x6215177de47a3831},
    {0x8df92e5519ce9c13, 0x659a328ea8b70bfe, 0x1b146bf92e72e25f},
    {0xa4395310eb2c389f, 0x54631c7c8d502ed8, 0x8bc3ded5162305ba},
    {0x96e33d1c4dc2e1a7, 0xa9b11bf50ddfaee3, 0xf31a669c5e5b8113},
    {0xeda5fd01ceb6d767, 0x1ca4725391bea3c9, 0xcaed29f7cd5224c1},
    {0xd6542dcc9cebcf70, 0xdedb7df3965865c5, 0x52cd520c5cdff115},
    {0xe551876f293f2900, 0x70c8c82ab16d06ba, 0xc6814f9c1e86dcdf},
    {0x615fb14ec0b37e35, 0x00a7542b8c5d56a8, 0xa39c4701bfd47687},
};

struct recording {
    struct workload workload;
    bool has_old_layout;
    struct hashes hashes;
    uint32_t pending_kinds, versions; /* one bit for each that has occurred */
};

static void mix(uint64_t *hash, struct slice bytes)
{
    *hash = hash_bytes(bytes.data, bytes.size, *hash);
}

static void record_step(struct recording *r)
{
    struct bench *b = r->workload.bench;
    workload_step(&r->workload);
    const uint64_t state[] = {digest(b), b->machine.ops->deadline_ms(b->machine.self)};
    mix(&r->hashes.digests, slice_of(state, sizeof state));
    for (size_t i = 0; i < b->effects.count; i++) {
        const struct effect *e = &b->effects.items[i];
        const uint64_t fields[] = {e->type,       e->code,       e->redelivered,  e->consumer,
                                   e->port,       e->number,     e->dseq,         e->queue,
                                   e->encoded[0], e->encoded[1], e->content.size, e->location.offset};
        mix(&r->hashes.effects, slice_of(fields, sizeof fields));
        mix(&r->hashes.effects, e->text);
        if (e->type == EFFECT_DEAD_LETTER) r->pending_kinds |= 1U << e->code;
    }
}

static void set_bounds(const struct recording *r)
{
    struct bench *b = r->workload.bench;
    b->store->has_old_layout = r->has_old_layout;
    queue_machine_set_bounds(b->queues, &(struct queue_bounds){.trace_block_bytes = 64, .span_pages = 2});
    queue_machine_allow_spans(b->queues);
}

/* A round ends with a restart, or with a checkpoint during which entries are applied. */
static void record_round(struct recording *r, bool restarts)
{
    struct bench *b = r->workload.bench;
    struct store_manifest manifest;
    for (unsigned i = 0; i < STEPS_PER_ROUND; i++) record_step(r);
    workload_begin_checkpoint(&r->workload);
    for (unsigned i = 0; !restarts && i < STEPS_PER_ROUND / 5; i++) record_step(r);
    checkpoint_end(b);
    assert_false(b->checkpoint_failed);
    store_manifest(b->store, &manifest);
    mix(&r->hashes.manifests, manifest.machine);
    r->versions |= 1U << manifest.machine.data[0];
    if (!restarts) return;
    bench_close(b);
    bench_open(b);
    set_bounds(r);
    bench_restore(b);
}

/* Its pages are paged out, and form spans. */
static void fill_deep_queue(struct bench *b)
{
    configure_at(b, b->index, DEEP_QUEUE, plain_settings());
    struct chunk_writer *out = begin(b, WORKLOAD_PORTS);
    for (unsigned i = 0; i < DEEP_MESSAGES; i++) put_message(out, &(uint64_t){DEEP_QUEUE}, 1, (struct message){"deep"});
    end(b, WORKLOAD_PORTS);
}

static struct recording record(uint64_t seed, bool has_old_layout)
{
    struct recording r = {{bench_create(), {seed}}, has_old_layout};
    set_bounds(&r);
    for (unsigned round = 0; round < ROUNDS; round++) {
        r.workload.level = round < 10 ? 4 : round < 16 ? 5 : round < 22 ? 6 : 12;
        if (round == ROUNDS - 3) fill_deep_queue(r.workload.bench);
        record_round(&r, round % 3 == 0);
    }
    bench_destroy(r.workload.bench);
    return r;
}

static void entries_replay_as_in_the_last_release(void **state)
{
    uint32_t pending_kinds = 0;
    (void)state;
    for (size_t i = 0; i < sizeof recorded / sizeof *recorded; i++) {
        struct recording r = record(i + 1, true);
        assert_int_equal(r.hashes.digests, recorded[i].digests);
        assert_int_equal(r.hashes.manifests, recorded[i].manifests);
        assert_int_equal(r.hashes.effects, recorded[i].effects);
        assert_int_equal(r.versions, 0x1e);
        pending_kinds |= r.pending_kinds;
    }
    assert_int_equal(pending_kinds, (2U << PENDING_MQTT_COPY) - 1);
}

/* Manifests and effects name the locations of records, which each replica chooses for itself. */
static void shared_records_do_not_change_the_state(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof recorded / sizeof *recorded; i++)
        assert_int_equal(record(i + 1, false).hashes.digests, recorded[i].digests);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(entries_replay_as_in_the_last_release),
                                       cmocka_unit_test(shared_records_do_not_change_the_state)};
    if (argc < 2) return cmocka_run_group_tests(tests, NULL, NULL);
    for (uint64_t seed = 1; seed <= strtoull(argv[1], NULL, 10); seed++) {
        struct hashes h = record(seed, true).hashes;
        printf("{0x%016" PRIx64 ", 0x%016" PRIx64 ", 0x%016" PRIx64 "},\n", h.digests, h.manifests, h.effects);
    }
    return 0;
}
