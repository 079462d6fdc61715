/* Delayed messages in sorted runs on disk. */
#include "base/random.h"
#include "node/queue/machine/walk.h"
#include "replication/store/damage.h"
#include "tests/unit/node/queue/machine/delays.h"

enum { RUN = 16, PAGE = RUN / 4 + 1, RELEASED_MAX = 2 * RUN, STEPS = 700, HOUR_MS = 3600000 };

static struct bench *start(struct bench *b, enum machine_version version)
{
    queue_machine_set_bounds(b->queues, &(struct queue_bounds){.due_per_entry = RUN});
    machine_upgrade(b->queues, version);
    return b;
}

static void reopen(struct bench *b)
{
    checkpoint_end(b);
    checkpoint(b);
    uint64_t live = store_live_bytes(b->store), before = digest(b);
    bench_close(b);
    bench_open(b);
    bench_restore(start(b, MACHINE_VERSION_FIRST));
    assert_int_equal(digest(b), before);
    assert_int_equal(store_live_bytes(b->store), live);
}

static bool has_work(struct bench *b)
{
    return b->machine.ops->deadline_ms(b->machine.self) <= b->now_ms;
}

/* --- replicas against a model --- */

struct replica {
    struct bench *bench;
    uint64_t due_ms[STEPS + 1]; /* by serial number; 0 if the message does not wait */
    uint8_t exchange[STEPS + 1];
    uint64_t last, walked;
};

static uint64_t first_of(const struct replica *r, unsigned exchange)
{
    uint64_t first = 0;
    for (uint64_t i = 1; i <= r->last; i++)
        if (r->due_ms[i] && r->exchange[i] == exchange && (!first || r->due_ms[i] < r->due_ms[first])) first = i;
    return first;
}

static void expect_in_order(struct replica *r)
{
    struct bench *b = r->bench;
    for (size_t i = 0; i < b->effects.count; i++) {
        const struct effect *e = &b->effects.items[i];
        if (e->type != EFFECT_DEAD_LETTER) continue;
        uint64_t serial = read_serial(b, e->content, e->location);
        assert_int_equal(serial, first_of(r, r->exchange[serial]));
        assert_true(r->due_ms[serial] <= b->now_ms);
        r->due_ms[serial] = 0;
    }
    effects_clear(&b->effects);
}

static void finish_work(struct replica *r)
{
    for (expect_in_order(r); has_work(r->bench); expect_in_order(r)) pass(r->bench, 0);
}

static void forward_all_due(struct replica *r)
{
    for (finish_work(r); queue_machine_first_unrouted(r->bench->queues) != UINT64_MAX; finish_work(r))
        dead_lettered(r->bench, 1, UINT64_MAX);
    for (uint64_t i = 1; i <= r->last; i++) assert_true(!r->due_ms[i] || r->due_ms[i] > r->bench->now_ms);
}

static void forget(struct replica *r, unsigned exchange)
{
    struct bench *b = r->bench;
    chunk_writer_begin(&b->writer, 0, 0, 0);
    command_forget_encode(&b->writer,
                          &(struct command_forget){slice_str("/"), delay_exchange(exchange), DELAY_OWNER + 1});
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
    for (uint64_t i = 1; i <= r->last; i++)
        if (r->exchange[i] == exchange) r->due_ms[i] = 0;
}

static void apply_random(struct replica *r, struct random dice)
{
    uint64_t choice = random_below(&dice, 300), serial = random_below(&dice, r->last + 1);
    uint8_t exchange = (uint8_t)(random_below(&dice, DELAY_EXCHANGES + 1) % DELAY_EXCHANGES);
    if (choice < 240) {
        uint64_t delay_ms = 1 + random_below(&dice, 60) + (choice < 30 ? HOUR_MS : 0);
        r->due_ms[++r->last] = r->bench->now_ms + delay_ms;
        r->exchange[r->last] = exchange;
        delay(r->bench, exchange, delay_ms);
    } else if (choice < 280) {
        pass(r->bench, choice == 240 ? 60 : choice % 5);
    } else if (choice < 286) {
        forward_all_due(r);
    } else if (choice < 299) {
        discard_delayed(r->bench, serial, 2);
        r->due_ms[serial] = r->due_ms[serial + 1] = 0;
    } else {
        forget(r, exchange);
    }
    finish_work(r);
}

static void store_randomly(struct bench *b, struct random *dice)
{
    uint64_t choice = random_below(dice, 100);
    if (choice < 10 && !store_checkpoint_running(b->store)) checkpoint_begin(b);
    if (choice == 10) reopen(b);
    if (choice < 92) return;
    disk_fill(b->disk, choice < 94);
    checkpoint_end(b);
    disk_fill(b->disk, false);
}

static void expect_listed(struct bench *b, struct content_item wanted)
{
    struct content_name cursor = {0};
    unsigned found = 0;
    for (enum machine_listing result = LISTING_CONTINUES; result == LISTING_CONTINUES;) {
        struct buf items = {0};
        result = b->machine.ops->list_contents(b->queues, wanted.where.segment, &cursor, &items);
        const struct content_item *item = (const struct content_item *)items.data;
        for (size_t i = 0; i < items.size / sizeof *item; i++)
            found += item[i].name.number == wanted.name.number && item[i].where.offset == wanted.where.offset;
        buf_close(&items);
    }
    assert_int_equal(found, 1);
}

static int expect_walked(void *arg, const struct walked_record *record, struct err *err)
{
    struct replica *r = arg;
    struct content_item item = {.name = {CONTENT_POSTPONED, 0, record->number}};
    struct content_origin origin = {item.name};
    (void)err;
    if (record->kind != CONTENT_POSTPONED) return 0;
    while (++r->walked < record->number) assert_int_equal(r->due_ms[r->walked], 0);
    assert_int_not_equal(r->due_ms[r->walked], 0);
    r->bench->machine.ops->find_contents(r->bench->queues, &item, 1);
    assert_int_equal(read_serial(r->bench, item.bytes, item.where), r->walked);
    blob_unref(item.bytes.blob);
    machine_find_origins(r->bench->queues, &origin, 1);
    assert_true(slice_equal(origin.exchange, delay_exchange(r->exchange[r->walked])));
    if (item.where.segment) expect_listed(r->bench, item);
    return 0;
}

static void expect_browsed(struct replica *r, unsigned exchange)
{
    struct held_messages wanted = {MESSAGE_DELAYED, .vhost = slice_str("/"), .exchange = delay_exchange(exchange)};
    struct browsed_list list = {0};
    uint64_t count = 0;
    for (size_t serial = 1, at = 0; serial <= r->last; serial++) {
        if (!r->due_ms[serial] || r->exchange[serial] != exchange) continue;
        if (at == list.count) {
            at = list.count = 0;
            queue_machine_browse_held(r->bench->queues, &wanted, list.next, 7, &list);
        }
        assert_true(at < list.count);
        assert_int_equal(list.items[at++].position, serial);
        count++;
    }
    assert_int_equal(queue_machine_postponed_by(r->bench->queues, wanted.vhost, wanted.exchange), count);
    mem_free(list.items);
}

static void expect_visible(struct replica *r)
{
    r->walked = 0;
    assert_int_equal(queue_machine_walk_records(r->bench->queues, expect_walked, r, NULL), 0);
    while (r->walked < r->last) assert_int_equal(r->due_ms[++r->walked], 0);
    for (unsigned exchange = 0; exchange < DELAY_EXCHANGES; exchange++) expect_browsed(r, exchange);
}

static void drain_and_destroy(struct replica *r)
{
    pass(r->bench, 2 * (uint64_t)HOUR_MS);
    forward_all_due(r);
    checkpoint_end(r->bench);
    assert_int_equal(queue_machine_postponed(r->bench->queues), 0);
    assert_int_equal(store_live_bytes(r->bench->store), 0);
    bench_destroy(r->bench);
}

/* Every third seed begins with the data of version 1.0. SEEDS sets their number. */
static void replicas_agree_whenever_they_checkpoint(void **state)
{
    const char *seeds = getenv("SEEDS");
    (void)state;
    for (uint64_t seed = 1; seed <= (seeds ? strtoull(seeds, NULL, 10) : 12); seed++) {
        struct random dice = {seed};
        struct replica all[2] = {{start(bench_create(), MACHINE_VERSION_1_0)},
                                 {start(bench_create(), MACHINE_VERSION_1_0)}};
        print_message("seed %llu\n", (unsigned long long)seed);
        for (unsigned step = 0; step < STEPS; step++) {
            struct random shared = {random_u64(&dice)};
            for (struct replica *r = all; r < all + 2; r++) {
                if (step == (seed % 3 ? 0 : STEPS / 2)) machine_upgrade(r->bench->queues, MACHINE_VERSION_1_1);
                apply_random(r, shared);
                store_randomly(r->bench, &dice);
                if (step % 170 == 169) expect_visible(r);
            }
            assert_int_equal(digest(all[0].bench), digest(all[1].bench));
        }
        assert_in_range(all[0].bench->queues->forwarding->delayed.loose, 0, RUN - 1);
        for (unsigned i = 0; i < 2; i++) drain_and_destroy(&all[i]);
    }
}

/* --- bounds --- */

static uint64_t release_due(struct bench *b)
{
    for (pass(b, 1); has_work(b);) pass(b, 0);
    return b->queues->forwarding->delayed.released;
}

static void fill(struct bench *b, unsigned exchange, unsigned count)
{
    while (count--) delay(b, exchange, 1);
}

static void a_blocked_exchange_keeps_its_messages_and_lets_others_pass(void **state)
{
    struct bench *b = start(*state, MACHINE_VERSION_1_1);
    for (unsigned exchange = 0; exchange < DELAY_EXCHANGES; exchange++) {
        fill(b, exchange, 100);
        reopen(b);
        assert_int_equal(release_due(b), exchange < 2 ? (exchange + 1) * RELEASED_MAX : 2 * RELEASED_MAX + PAGE);
    }
}

static void an_older_group_has_no_runs_and_no_pauses(void **state)
{
    struct bench *b = start(*state, MACHINE_VERSION_1_0);
    fill(b, 0, 100);
    assert_false(delayed_runs_exist(b->queues));
    assert_int_equal(release_due(b), 100);
}

static void a_restart_and_a_checkpoint_touch_no_stored_run(void **state)
{
    struct bench *b = start(*state, MACHINE_VERSION_1_1);
    struct store_figures figures;
    fill(b, 0, 10 * RUN);
    reopen(b);
    checkpoint(b);
    store_figures(b->store, &figures);
    assert_int_equal(figures.writes + figures.index_writes + figures.index_reads, 0);
}

static void a_few_late_messages_do_not_keep_a_segment(void **state)
{
    struct bench *b = start(*state, MACHINE_VERSION_1_1);
    for (unsigned i = 0; i < 10 * RUN; i++) delay(b, 0, i % RUN ? 1 : HOUR_MS);
    checkpoint(b);
    uint64_t before = store_disk_bytes(b->store);
    while (release_due(b)) dead_lettered(b, 1, UINT64_MAX);
    reopen(b);
    assert_in_range(store_disk_bytes(b->store), 1, before / 10);
}

/* --- damage --- */

struct watcher {
    bool is_alone, has_lost_state;
};

static void note_damage(void *watcher, const struct store_damage *damage)
{
    ((struct watcher *)watcher)->has_lost_state |= damage->loses_state;
}

static bool is_alone(void *watcher)
{
    return ((struct watcher *)watcher)->is_alone;
}

static int count_record(void *count, const struct walked_record *record, struct err *err)
{
    (void)err;
    *(unsigned *)count += !store_location_is_unknown(record->where);
    return 0;
}

/* Returns how many messages of a run can be located after some entries of its second page were damaged. */
static unsigned survivors(struct watcher watcher, uint32_t damaged)
{
    struct bench *b = start(bench_create(), MACHINE_VERSION_1_1);
    unsigned before = 0, after = 0;
    fill(b, 0, RUN);
    reopen(b);
    store_watch_damage(b->store, note_damage, &watcher);
    store_watch_replicas(b->store, is_alone);
    struct run_cursor first = {0};
    assert_true(delayed_next_run(b->queues, &first));
    uint32_t offset = first.run->layout.pages[1].offset;
    while (damaged--)
        assert_true(disk_flip(b->disk, disk_name(b->disk, "/group-1/seg", 0), offset + damaged * DELAYED_ENTRY_BYTES));
    assert_int_equal(queue_machine_walk_records(b->queues, count_record, &before, NULL), ERR_CORRUPT);
    assert_int_equal(before, RUN - PAGE);
    assert_false(watcher.has_lost_state);
    assert_int_equal(release_due(b), RUN);
    assert_int_equal(watcher.has_lost_state, !watcher.is_alone);
    if (watcher.is_alone) assert_int_equal(queue_machine_walk_records(b->queues, count_record, &after, NULL), 0);
    if (watcher.is_alone) reopen(b);
    bench_destroy(b);
    return after;
}

static void a_damaged_index_stops_a_replica_unless_it_is_the_only_one(void **state)
{
    (void)state;
    survivors((struct watcher){.is_alone = false}, 1);
    assert_int_equal(survivors((struct watcher){.is_alone = true}, 1), RUN);
    assert_int_equal(survivors((struct watcher){.is_alone = true}, 2), RUN - 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(replicas_agree_whenever_they_checkpoint),
        BENCH_TEST(a_blocked_exchange_keeps_its_messages_and_lets_others_pass),
        BENCH_TEST(an_older_group_has_no_runs_and_no_pauses),
        BENCH_TEST(a_restart_and_a_checkpoint_touch_no_stored_run),
        BENCH_TEST(a_few_late_messages_do_not_keep_a_segment),
        cmocka_unit_test(a_damaged_index_stops_a_replica_unless_it_is_the_only_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
