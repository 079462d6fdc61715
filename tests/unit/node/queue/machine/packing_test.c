/* Backlogs in many queues need little memory, and packed pages behave like plain ones. */
#include "base/hash.h"
#include "node/queue/machine/core/compat.h"
#include "node/queue/machine/queues/page.h"
#include "node/queue/machine/queues/timeline.h"
#include "node/queue/machine/walk.h"
#include "tests/unit/node/queue/machine/bench.h"

enum { QUEUES = 6, BODY_MAX = 64 };
static const uint64_t all_queues[QUEUES] = {1, 2, 3, 4, 5, 6};

static const char *body_of(uint64_t number, char body[static BODY_MAX])
{
    snprintf(body, BODY_MAX, "%0*u", (int)(hash_u64(number / 8) % 20), (unsigned)number);
    return body;
}

static void fan_out(struct bench *b, uint64_t first, uint64_t count, uint64_t ttl_ms)
{
    char body[BODY_MAX];
    struct chunk_writer *w = begin(b, 0);
    for (uint64_t n = first; n < first + count; n++)
        put_message(w, all_queues, QUEUES, (struct message){body_of(n, body), n % 3 ? "a" : "b", .ttl_ms = n % 5 ? 0 : ttl_ms});
    end(b, 0);
}

static struct slice manifest_of(const struct bench *b)
{
    struct store_manifest manifest;
    store_manifest(b->store, &manifest);
    return manifest.machine;
}

/* Each page lies in ten segments. */
static void fill_slowly(struct bench *b, enum machine_version version, unsigned count)
{
    machine_upgrade(b->queues, version);
    for (unsigned i = 0; i < QUEUES; i++) declare(b, all_queues[i]);
    for (unsigned first = 0; first < count; first += 100) {
        fan_out(b, first, 100, 0);
        checkpoint(b);
    }
}

static void expect_all(struct bench *b, unsigned count)
{
    char body[BODY_MAX], line[2 * BODY_MAX];
    b->unchecked = true;
    attach(b, 1, all_queues[QUEUES - 1], 1, 1);
    for (unsigned n = 0; n < count; n++) {
        snprintf(line, sizeof line, "1:deliver c1 #%u %s", n + 1, body_of(n, body));
        assert_non_null(strstr(bench_line(b), line));
        if (n % 900 == 450) restart(b);
        ack(b, 1, n + 1);
    }
    counts(b, all_queues[QUEUES - 1], 0, 0);
}

static void hundreds_of_short_backlogs_are_packed(void **state)
{
    enum { SHORT_QUEUES = 400, COUNT = 40 };
    struct bench *b = *state;
    char body[BODY_MAX];
    uint64_t plain_bytes = 0;
    b->unchecked = true;
    machine_upgrade(b->queues, MACHINE_VERSION_1_1);
    for (uint64_t queue = 1; queue <= SHORT_QUEUES; queue++) {
        declare(b, queue);
        struct chunk_writer *w = begin(b, 0);
        for (uint64_t n = 0; n < COUNT; n++) put_message(w, &queue, 1, (struct message){body_of(n, body)});
        end(b, 0);
        if (queue != QUEUES) continue;
        checkpoint(b);
        plain_bytes = stat_of(b, queue).held_bytes; /* So few backlogs are not packed. */
    }
    checkpoint(b);
    for (int round = 0; round < 2; round++) {
        assert_in_range(stat_of(b, SHORT_QUEUES).held_bytes, 0, plain_bytes - (COUNT * sizeof(struct slot) / 2));
        restart(b);
    }
    uint64_t packed_bytes = stat_of(b, SHORT_QUEUES).held_bytes;
    put_message(begin(b, 0), &(uint64_t){SHORT_QUEUES}, 1, (struct message){"new"});
    end(b, 0);
    assert_in_range(stat_of(b, SHORT_QUEUES).held_bytes, packed_bytes, packed_bytes + (5 * sizeof(struct slot)) + sizeof(struct time_mark));
    expect_all(b, COUNT);
}

static void many_backlogs_take_few_bytes_for_each_message(void **state)
{
    enum { COUNT = 3000 };
    struct bench *b = *state;
    fill_slowly(b, MACHINE_VERSION_1_1, COUNT);
    for (int round = 0; round < 2; round++) {
        assert_in_range(stat_of(b, all_queues[QUEUES - 1]).held_bytes, 0, 3 * COUNT);
        assert_in_range(manifest_of(b).size, 0, QUEUES * COUNT);
        restart(b);
    }
    expect_all(b, COUNT);
    for (unsigned i = 0; i < QUEUES; i++) remove_queue(b, all_queues[i], 0);
    checkpoint(b);
    restart(b);
    assert_int_equal(store_disk_bytes(b->store), 0);
}

/* A restore refuses the newer kinds of pages in such a manifest. */
static void pages_are_packed_but_stored_as_before_until_the_upgrade(void **state)
{
    enum { COUNT = 1500 };
    struct bench *b = *state;
    fill_slowly(b, MACHINE_VERSION_1_0, COUNT);
    restart(b);
    assert_in_range(stat_of(b, all_queues[QUEUES - 1]).held_bytes, 0, 8 * COUNT);
    assert_in_range(manifest_of(b).size, 15 * QUEUES * COUNT, SIZE_MAX);
    expect_all(b, COUNT);
}

static void damaged_pages_are_refused_or_consistent(void **state)
{
    struct bench *b = *state;
    struct buf damaged = {0};
    unsigned refused = 0;
    fill_slowly(b, MACHINE_VERSION_1_1, 1100);
    struct slice manifest = manifest_of(b);
    for (size_t at = manifest.size / 2; at < manifest.size; at++) {
        buf_set(&damaged, manifest);
        damaged.data[at] ^= (uint8_t)(hash_u64(at) | 1);
        if (b->machine.ops->restore(b->machine.self, buf_slice(&damaged), &(struct err){0})) refused++;
        else bench_check(b);
    }
    assert_in_range(refused, 100, manifest.size);
    buf_close(&damaged);
}

/* --- a replica that packs, beside one that does not --- */

static int hash_message(void *hash, const struct walked_message *message, struct err *err)
{
    (void)err;
    *(uint64_t *)hash = hash_u64(*(uint64_t *)hash ^ message->sequence ^ (uint64_t)message->body_bytes << 32 ^ (uint64_t)message->state << 56);
    return 0;
}

static uint64_t walk_hash(const struct bench *b, uint64_t queue)
{
    uint64_t hash = 0;
    assert_int_equal(queue_machine_walk_queue(b->queues, queue, hash_message, &hash, &(struct err){0}), 0);
    return hash;
}

static void declare_variety(struct bench *b)
{
    machine_upgrade(b->queues, MACHINE_VERSION_1_1);
    for (unsigned i = 0; i < QUEUES; i++) {
        struct queue_settings settings = plain_settings();
        if (i == 1 || i == 2) settings.max_length = i * 700;
        if (i == 3) settings.message_ttl_ms = 400;
        if (i == 4) settings.message_group = slice_str("g");
        configure(b, all_queues[i], settings);
    }
}

static void random_command(struct bench *b, uint64_t random, uint64_t step, bool *is_attached)
{
    uint64_t queue = all_queues[(random >> 8) % QUEUES], amount = 1 + (random >> 16) % 150;
    switch (random % 8) {
    case 0: pass(b, amount / 4); break;
    case 1: get(b, 2, queue); break;
    case 2: settle(b, 1 + (unsigned)(amount % 2), SETTLE_ACK, 1, step * amount / 8); break;
    case 3: settle(b, 1 + (unsigned)(amount % 2), SETTLE_REQUEUE, amount, step * amount / 8); break;
    case 4:
        if ((*is_attached = !*is_attached)) attach(b, 1, queue, 1, (uint32_t)amount);
        else detach(b, 1, 1);
        break;
    default: fan_out(b, step * 1000, amount, random >> 32 & 1 ? amount * 10 : 0);
    }
}

static void packing_changes_no_result(void **state)
{
    struct bench *pair[2] = {*state, bench_create()};
    bool is_attached[2] = {false};
    for (unsigned i = 0; i < 2; i++) declare_variety(pair[i]);
    for (uint64_t step = 1; step <= 400; step++) {
        uint64_t random = hash_u64(step);
        bool is_saving = (random >> 40) % 3 == 0;
        for (unsigned i = 0; i < 2; i++) {
            queue_machine_set_bounds(pair[i]->queues, &(struct queue_bounds){.packing_slots = 1, .packing_backlogs = i ? UINT32_MAX : 1});
            if (is_saving) checkpoint_begin(pair[i]);
            random_command(pair[i], random, step, &is_attached[i]);
        }
        hears(pair[0], bench_line(pair[1]));
        for (unsigned i = 0; is_saving && i < 2; i++) checkpoint_end(pair[i]);
        if (step % 50 == 0) restart(pair[0]);
        assert_int_equal(digest(pair[0]), digest(pair[1]));
        assert_int_equal(walk_hash(pair[0], all_queues[step % QUEUES]), walk_hash(pair[1], all_queues[step % QUEUES]));
    }
    assert_in_range(stat_of(pair[0], all_queues[0]).ready, 2 * PAGE_SLOTS, UINT32_MAX);
    bench_destroy(pair[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(many_backlogs_take_few_bytes_for_each_message),
        BENCH_TEST(hundreds_of_short_backlogs_are_packed),
        BENCH_TEST(pages_are_packed_but_stored_as_before_until_the_upgrade),
        BENCH_TEST(damaged_pages_are_refused_or_consistent),
        BENCH_TEST(packing_changes_no_result),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
