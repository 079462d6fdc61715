/* Deduplication keys in segments give the same results as keys in memory. */
#include "base/random.h"
#include "node/queue/machine/keys/private.h"
#include "replication/store/damage.h"
#include "replication/store/patch.h"
#include "replication/store/store_internal.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { QUEUE = 1, SEEDS = 24, STEPS = 2500, KEYS_MAX = 1500, MANY = 8000 };

static const struct queue_bounds tiny = {.resident_keys = 3, .key_split_bytes = 400};

static struct store_disk shard = {.cached_max = 33500}; /* It caches the filters of a few small records. */

struct keyed_message {
    unsigned key;
    uint64_t window_size, key_ttl_ms, ttl_ms; /* 0: none */
    uint8_t priority, flags;
};

static void put_keyed(struct chunk_writer *w, struct keyed_message m)
{
    char key[16];
    snprintf(key, sizeof key, "key-%u", m.key);
    struct enqueue_marks marks = {.key = slice_str(key), .key_ttl_ms = m.key_ttl_ms, .window_size = m.window_size};
    if (m.window_size) marks.window = slice_str("exchange");
    marks.windowed = m.window_size > 0;
    struct content content = {.properties = slice_of("\0\0", 2), .body = slice_str(key)};
    command_enqueue_marked_encode(w, 0, m.flags, m.priority, m.ttl_ms ? m.ttl_ms : UINT64_MAX, &(uint64_t){QUEUE}, 1,
                                  &marks, &content);
}

/* Publishes `count` consecutive keys, and returns how many were no duplicates. */
static uint64_t offer(struct bench *b, struct keyed_message m, unsigned count)
{
    uint64_t before = removed(b, QUEUE, REMOVED_DUPLICATE);
    struct chunk_writer *w = begin(b, 1);
    for (unsigned i = 0; i < count; i++, m.key++) put_keyed(w, m);
    end(b, 1);
    return count - (removed(b, QUEUE, REMOVED_DUPLICATE) - before);
}

static struct bench *open_queue(struct queue_bounds bounds, enum machine_version version, bool holds_keys)
{
    struct bench *b = bench_create();
    struct queue_settings s = plain_settings();
    s.deduplicates = holds_keys;
    s.max_priority = 2;
    b->unchecked = true;
    b->store->params.disk = &shard;
    queue_machine_set_bounds(b->queues, &bounds);
    machine_upgrade(b->queues, version);
    configure(b, QUEUE, s);
    sync_to(b, 0, true);
    return b;
}

static void reopen(struct bench *b)
{
    struct queue_bounds bounds = *queue_machine_bounds(b->queues);
    checkpoint(b);
    uint64_t before = digest(b), key_bytes = queue_machine_key_bytes(b->queues);
    bench_close(b);
    bench_open(b);
    b->store->params.disk = &shard;
    queue_machine_set_bounds(b->queues, &bounds);
    bench_restore(b);
    assert_int_equal(digest(b), before);
    assert_int_equal(queue_machine_key_bytes(b->queues), key_bytes);
}

/* Entries are applied while a checkpoint is being written, and some checkpoints fail. */
static void disturb(struct bench *b, struct random *r)
{
    if (!random_percent(r, 6)) return;
    if (store_checkpoint_running(b->store)) {
        disk_fill(b->disk, random_percent(r, 20));
        checkpoint_end(b);
        disk_fill(b->disk, false);
    } else if (random_percent(r, 15)) {
        reopen(b);
    } else {
        checkpoint_begin(b);
    }
}

static void delete_and_close(struct bench *b)
{
    remove_queue(b, QUEUE, 0);
    checkpoint_end(b);
    assert_int_equal(store_live_bytes(b->store), 0);
    bench_destroy(b);
}

/* --- against a model --- */

struct model_list {
    struct {
        unsigned key;
        uint64_t end_ms;
    } items[STEPS];
    size_t count;
};

static size_t position_of(const struct model_list *l, unsigned key)
{
    size_t at = 0;
    while (at < l->count && l->items[at].key != key) at++;
    return at;
}

static void remove_at(struct model_list *l, size_t at)
{
    if (at < l->count) memmove(&l->items[at], &l->items[at + 1], (--l->count - at) * sizeof *l->items);
}

/* `held` is NULL if messages hold no keys. */
static bool model_accepts(struct model_list *window, struct model_list *held, struct keyed_message m, uint64_t now_ms)
{
    size_t at = position_of(window, m.key);
    if (at < window->count && window->items[at].end_ms > now_ms) return false;
    if (held && position_of(held, m.key) < held->count) return false;
    if (held) held->items[held->count++].key = m.key;
    remove_at(window, at);
    while (window->count && (window->items[0].end_ms <= now_ms || window->count >= m.window_size)) remove_at(window, 0);
    window->items[window->count].key = m.key;
    window->items[window->count++].end_ms = m.key_ttl_ms ? now_ms + m.key_ttl_ms : UINT64_MAX;
    return true;
}

static void consume_one(struct bench *b)
{
    get(b, 2, QUEUE);
    if (b->effects.items[0].type == EFFECT_DELIVER) ack(b, 2, b->effects.items[0].dseq);
}

static void run_against_model(uint64_t seed)
{
    struct random r = {seed};
    struct model_list window = {0}, held = {0};
    struct bench *b = open_queue(tiny, MACHINE_VERSION_1_1, seed % 2);
    uint64_t keys = 20 + random_below(&r, seed % 3 ? 200 : KEYS_MAX), size = keys / 2;
    for (unsigned step = 0; step < STEPS; step++) {
        struct keyed_message m = {(unsigned)random_below(&r, keys), size};
        if (seed % 4 < 2 || random_percent(&r, 60)) m.key_ttl_ms = 1 + random_below(&r, 2 * keys);
        b->now_ms += random_below(&r, 500) ? 1 : 2 * keys;
        if (offer(b, m, 1) != model_accepts(&window, seed % 2 ? &held : NULL, m, b->now_ms))
            fail_msg("seed %llu, step %u", (unsigned long long)seed, step);
        if (random_percent(&r, 40)) {
            consume_one(b);
            remove_at(&held, 0);
        }
        if (!random_below(&r, 400)) {
            ask_queue(b, 2, COMMAND_PURGE, QUEUE);
            held.count = 0;
        }
        if (!random_below(&r, 300)) size = 1 + random_below(&r, keys);
        disturb(b, &r);
    }
    assert_true(b->queues->paged_key_bytes);
    delete_and_close(b);
    assert_int_equal(shard.cached_bytes + shard.merging_bytes, 0);
}

static void results_match_the_model(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) run_against_model(seed);
}

/* --- against keys in memory, with priorities, expiry, outages and transactions --- */

static uint64_t take_step(struct bench *b, struct random r)
{
    static const uint8_t flags[] = {0, 0, ENQUEUE_WITH_ACKS, ENQUEUE_JUDGED};
    b->wall.after_outage = !random_below(&r, 300);
    b->wall.ms += b->wall.after_outage ? 600000 : 20;
    pass(b, 20);
    b->wall.after_outage = false;
    b->now_ms = b->machine.ops->time_ms(b->machine.self);
    if (random_percent(&r, 5)) sync_to(b, 0, true);
    if (random_percent(&r, 30)) consume_one(b);
    if (random_percent(&r, 10)) get(b, 1, QUEUE);
    if (random_percent(&r, 1)) settle(b, 1, SETTLE_REQUEUE, 1, STEPS);
    struct keyed_message m = {.key = (unsigned)random_below(&r, 100)};
    m.window_size = random_below(&r, 2) * 30;
    m.key_ttl_ms = random_below(&r, 3) * 900;
    m.ttl_ms = random_below(&r, 3) * 1500;
    m.priority = (uint8_t)random_below(&r, 3);
    m.flags = flags[random_below(&r, sizeof flags)];
    return offer(b, m, 1);
}

static void replicas_agree_whenever_they_take_checkpoints(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS / 4; seed++) {
        struct random r = {seed};
        struct bench *resident = open_queue((struct queue_bounds){0}, MACHINE_VERSION_1_1, true);
        struct bench *a = open_queue(tiny, MACHINE_VERSION_1_1, true), *b = open_queue(tiny, MACHINE_VERSION_1_1, true);
        resident->wall.ms = a->wall.ms = b->wall.ms = UINT64_C(1700000000000);
        for (unsigned step = 0; step < STEPS; step++) {
            struct random draws = {random_u64(&r)};
            uint64_t expected = take_step(resident, draws);
            if (take_step(a, draws) != expected || take_step(b, draws) != expected || digest(a) != digest(b))
                fail_msg("seed %llu, step %u", (unsigned long long)seed, step);
            disturb(a, &r);
            disturb(b, &r);
        }
        assert_false(resident->queues->paged_key_bytes);
        delete_and_close(resident);
        delete_and_close(a);
        delete_and_close(b);
    }
}

/* --- costs --- */

static struct bench *open_with_many_keys(void)
{
    struct bench *b = open_queue((struct queue_bounds){.resident_keys = 3}, MACHINE_VERSION_1_1, true);
    assert_int_equal(offer(b, (struct keyed_message){0}, MANY), MANY);
    checkpoint(b);
    return b;
}

static void a_checkpoint_writes_only_the_new_keys(void **state)
{
    (void)state;
    struct bench *b = open_with_many_keys();
    uint64_t before = store_disk_bytes(b->store);
    assert_int_equal(offer(b, (struct keyed_message){0}, MANY + 10), 10);
    assert_true(keys_unsaved_bytes(b->queues));
    checkpoint(b);
    assert_false(keys_unsaved_bytes(b->queues));
    assert_in_range(store_disk_bytes(b->store) - before, 1, 1000);
    delete_and_close(b);
}

static void a_purge_frees_the_keys_of_pages_that_are_out(void **state)
{
    (void)state;
    struct bench *b = open_with_many_keys();
    get(b, 2, QUEUE);
    ask_queue(b, 2, COMMAND_PURGE, QUEUE);
    checkpoint(b);
    assert_in_range(queue_machine_key_bytes(b->queues), 1, 200);
    assert_int_equal(offer(b, (struct keyed_message){0}, MANY), MANY - 1);
    delete_and_close(b);
}

static void a_moving_window_keeps_its_size_on_disk(void **state)
{
    (void)state;
    enum { WINDOW = 3000, BATCH = 300, KEY_BYTES = 20 };
    struct bench *b = open_queue((struct queue_bounds){.resident_keys = 3}, MACHINE_VERSION_1_1, false);
    for (unsigned key = 0; key < 10 * WINDOW; key += BATCH) {
        assert_int_equal(offer(b, (struct keyed_message){key, WINDOW}, BATCH), BATCH);
        checkpoint(b);
        assert_in_range(queue_machine_key_bytes(b->queues), 1, 2 * WINDOW * KEY_BYTES);
    }
    assert_int_equal(offer(b, (struct keyed_message){9 * WINDOW, WINDOW}, WINDOW), 0);
    assert_int_equal(offer(b, (struct keyed_message){9 * WINDOW - 1, WINDOW}, 1), 1);
    delete_and_close(b);
}

static void the_keys_of_version_1_0_are_paged_out_in_steps(void **state)
{
    (void)state;
    struct bench *b = open_queue((struct queue_bounds){.resident_keys = 100}, MACHINE_VERSION_1_0, true);
    unsigned entries = 0;
    offer(b, (struct keyed_message){.window_size = 1000}, 1000);
    reopen(b);
    assert_false(queue_machine_key_bytes(b->queues));
    machine_upgrade(b->queues, MACHINE_VERSION_1_1);
    for (; b->machine.ops->deadline_ms(b->machine.self) <= b->now_ms && entries < 1000; entries++) pass(b, 0);
    assert_in_range(entries, 10, 100);
    reopen(b);
    assert_in_range(b->queues->keys->shared_resident, 0, 100);
    assert_int_equal(offer(b, (struct keyed_message){0}, 1001), 1);
    delete_and_close(b);
}

/* --- damage --- */

static void note_loss(void *has_lost_state, const struct store_damage *damage)
{
    *(bool *)has_lost_state |= damage->loses_state;
}

static bool always(void *arg)
{
    (void)arg;
    return true;
}

static void flip_bits(struct bench *b, uint32_t offset, unsigned count)
{
    char path[64];
    struct location where = LIST_ITEM(b->queues->keys->sets.next, struct paged_keys, link)->table.layout.records->where;
    snprintf(path, sizeof path, "/group-1/seg-00000001-%08x.seg", where.segment);
    for (unsigned i = 0; i < count; i++) assert_true(disk_flip(b->disk, path, where.offset + offset + i));
}

/* Does what a repair pass does. Returns false if the replica has to be rebuilt. */
static bool repair(struct bench *b)
{
    struct damaged_file file;
    struct content_name cursor = {0};
    struct buf items = {0};
    enum machine_listing result = LISTING_CONTINUES;
    assert_true(store_next_damaged(b->store, 0, &file));
    while (result == LISTING_CONTINUES)
        result = b->machine.ops->list_contents(b->queues, file.segment, &cursor, &items);
    if (result != LISTING_ENDS) return false;
    store_note_patched(b->store, &file);
    for (unsigned i = 0; i < 3 && store_damage_wants_checkpoint(b->store); i++) checkpoint(b);
    assert_int_equal(store_damaged_files(b->store), 0);
    return true;
}

static void a_flipped_bit_is_corrected(void **state)
{
    (void)state;
    bool has_lost_state = false;
    struct bench *b = open_with_many_keys();
    store_watch_damage(b->store, note_loss, &has_lost_state);
    flip_bits(b, 5, 1);
    flip_bits(b, 50000, 1);
    assert_int_equal(offer(b, (struct keyed_message){0}, MANY), 0);
    assert_true(repair(b));
    assert_int_equal(offer(b, (struct keyed_message){0}, MANY), 0);
    assert_false(has_lost_state);
    delete_and_close(b);
}

static void worse_damage_stops_a_replica_that_has_peers(void **state)
{
    (void)state;
    bool has_lost_state = false;
    struct bench *b = open_with_many_keys();
    store_watch_damage(b->store, note_loss, &has_lost_state);
    flip_bits(b, 5, 2);
    offer(b, (struct keyed_message){0}, MANY);
    assert_true(has_lost_state);
    assert_false(repair(b));
    bench_destroy(b);
}

static void the_only_replica_forgets_a_damaged_bucket(void **state)
{
    (void)state;
    bool has_lost_state = false;
    struct bench *b = open_with_many_keys();
    store_watch_damage(b->store, note_loss, &has_lost_state);
    store_watch_replicas(b->store, always);
    flip_bits(b, 5, 2);
    assert_in_range(offer(b, (struct keyed_message){0}, MANY), 1, 150);
    assert_true(repair(b));
    assert_int_equal(offer(b, (struct keyed_message){0}, MANY), 0);
    assert_false(has_lost_state);
    delete_and_close(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(results_match_the_model),
        cmocka_unit_test(replicas_agree_whenever_they_take_checkpoints),
        cmocka_unit_test(a_checkpoint_writes_only_the_new_keys),
        cmocka_unit_test(a_purge_frees_the_keys_of_pages_that_are_out),
        cmocka_unit_test(a_moving_window_keeps_its_size_on_disk),
        cmocka_unit_test(the_keys_of_version_1_0_are_paged_out_in_steps),
        cmocka_unit_test(a_flipped_bit_is_corrected),
        cmocka_unit_test(worse_damage_stops_a_replica_that_has_peers),
        cmocka_unit_test(the_only_replica_forgets_a_damaged_bucket),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
