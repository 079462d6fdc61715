/* Pending messages whose targets are stuck, with the test in the place of the leader. */
#include "base/random.h"
#include "node/queue/machine/annotations.h"
#include "node/queue/machine/move.h"
#include "node/queue/machine/strict_limit.h"
#include "node/queue/machine/walk.h"
#include "node/queue/machine/window.h"
#include "replication/store/damage.h"
#include "tests/unit/node/queue/machine/accounting.h"
#include "tests/unit/node/queue/machine/delays.h"

enum { STEP = 16, STEPS = 900, SOURCE = 1, FIRST_TARGET = 10, TARGETS = 3, RETRY_MS = 40 };

static struct bench *start(struct bench *b)
{
    queue_machine_set_bounds(b->queues, &(struct queue_bounds){.due_per_entry = STEP});
    configure_at(b, 1, SOURCE, with_dead_letter_exchange());
    machine_upgrade(b->queues, MACHINE_VERSION_1_1);
    return b;
}

static void reopen(struct bench *b)
{
    checkpoint_end(b);
    checkpoint(b);
    uint64_t before = digest(b);
    bench_close(b);
    bench_open(b);
    queue_machine_set_bounds(b->queues, &(struct queue_bounds){.due_per_entry = STEP});
    bench_restore(b);
    assert_int_equal(digest(b), before);
}

/* Routes the oldest unrouted message to the targets whose bits are set, or has it retried if there are none. */
static void route(struct bench *b, unsigned targets)
{
    struct buf to = {0};
    for (unsigned i = 0; i < TARGETS; i++)
        if (targets >> i & 1)
            forward_destination_put(&to, &(struct forward_destination){FIRST_TARGET + i, 1, delay_exchange(i)});
    struct command_route c = {1, queue_machine_first_unrouted(b->queues), targets ? VERDICT_SEND : VERDICT_RETRY,
                              targets ? 0 : RETRY_MS, buf_slice(&to)};
    command_route_encode(begin_system(b), &c);
    buf_close(&to);
    end_system(b);
}

static void forwarded(struct bench *b, unsigned target, uint64_t number, bool deleted)
{
    command_forwarded_encode(begin_system(b), &(struct command_forwarded){FIRST_TARGET + target, number, deleted});
    end_system(b);
}

static void add_delayed(struct bench *b, uint64_t id)
{
    put_delayed(begin(b, 0), 0, id, 1);
    end(b, 0);
    pass(b, 2);
}

static void add_dead_letter(struct bench *b, uint64_t id)
{
    char body[24];
    snprintf(body, sizeof body, "%llu", (unsigned long long)id);
    struct content content = {.properties = slice_of("\0\0", 2), .body = slice_str(body)};
    command_enqueue_marked_encode(begin(b, 0), 0, 0, 0, 1, &(uint64_t){SOURCE}, 1, &(struct enqueue_marks){0},
                                  &content);
    end(b, 0);
    pass(b, 2);
}

/* --- replicas against a model --- */

struct replica {
    struct bench *bench;
    uint64_t number[STEPS + 1]; /* by the ID in the body */
    unsigned lanes[STEPS + 1];
    bool is_taken[STEPS + 1];
    uint64_t last, walked, last_walked;
};

static uint64_t next_in_lane(const struct replica *r, unsigned target)
{
    uint64_t first = 0;
    for (uint64_t id = 1; id <= r->last; id++)
        if ((r->lanes[id] >> target & 1) && (!first || r->number[id] < r->number[first])) first = id;
    return first;
}

static void route_all(struct replica *r, unsigned targets)
{
    for (const struct pending_message *d; (d = forwarding_find_unrouted(r->bench->queues, 0));
         route(r->bench, targets)) {
        uint64_t id = read_serial(r->bench, stored_part(&d->kept.content), d->kept.content.where);
        assert_false(r->is_taken[id]);
        assert_int_equal(r->lanes[id], 0);
        r->number[id] = d->number;
        r->lanes[id] = targets;
    }
}

/* The batch may reach beyond the visible messages, like one that was sent before they were spilled. */
static void take(struct replica *r, unsigned target, uint64_t count)
{
    struct bench *b = r->bench;
    struct slice details;
    uint64_t after = 0;
    for (uint64_t id; count-- && (id = next_in_lane(r, target)); after = r->number[id]) {
        effects_clear(&b->effects);
        if (queue_machine_lane_next(b->queues, FIRST_TARGET + target, after, &b->effects, &details)) {
            assert_int_equal(read_serial(b, b->effects.items[0].content, b->effects.items[0].location), id);
            assert_true(slice_equal(details, delay_exchange(target)));
        } else {
            assert_int_not_equal(after, 0);
        }
        r->lanes[id] &= ~(1U << target);
        r->is_taken[id] = true;
    }
    forwarded(b, target, after, false);
}

static void delete_target(struct replica *r, unsigned target)
{
    while (queue_machine_lane_after(r->bench->queues, FIRST_TARGET + target, 0)) forwarded(r->bench, target, 0, true);
    for (uint64_t id = 1; id <= r->last; id++) r->lanes[id] &= ~(1U << target);
}

static void discard(struct replica *r, uint64_t id)
{
    if (!r->lanes[id]) return;
    command_discard_encode(begin_system(r->bench),
                           &(struct command_discard){.request = id, .range = {CONTENT_FORWARDED, 0, r->number[id], 1}});
    end_system(r->bench);
    assert_int_equal(queue_machine_discarded(r->bench->queues, id), 1);
    r->lanes[id] = 0;
    r->is_taken[id] = true;
}

static void apply_random(struct replica *r, struct random dice, bool has_route)
{
    uint64_t choice = random_below(&dice, 200);
    unsigned target = (unsigned)random_below(&dice, TARGETS);
    if (choice < 60) add_delayed(r->bench, ++r->last);
    else if (choice < 140) add_dead_letter(r->bench, ++r->last);
    else if (choice < 170) take(r, target, 1 + random_below(&dice, 1 + (12 * target)));
    else if (choice < 199) discard(r, random_below(&dice, r->last + 1));
    else delete_target(r, target);
    route_all(r, has_route ? 1 + (unsigned)random_below(&dice, (1U << TARGETS) - 1) : 0);
    effects_clear(&r->bench->effects);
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

static int expect_walked(void *arg, const struct walked_record *record, struct err *err)
{
    struct replica *r = arg;
    struct content_item item = {.name = {record->kind, 0, record->number}};
    unsigned lanes = 0;
    (void)err;
    r->bench->machine.ops->find_contents(r->bench->queues, &item, 1);
    for (struct reader ids = reader_of(record->targets); reader_left(&ids);)
        lanes |= 1U << ((reader_le64(&ids) - FIRST_TARGET) % TARGETS);
    assert_int_equal(r->lanes[read_serial(r->bench, item.bytes, item.where)], lanes);
    blob_unref(item.bytes.blob);
    assert_true(!lanes || record->number > r->last_walked);
    r->last_walked = record->number;
    r->walked++;
    return 0;
}

static uint64_t count_browsed(struct bench *b, uint8_t state, uint64_t queue)
{
    struct browsed_list list = {0};
    uint64_t count = 0;
    for (; list.next != UINT64_MAX; count += list.count, list.count = 0)
        queue_machine_browse_held(b->queues, &(struct held_messages){state, .queue = queue}, list.next, 7, &list);
    mem_free(list.items);
    return count;
}

static uint64_t count_open(const struct replica *r)
{
    uint64_t count = 0;
    for (uint64_t id = 1; id <= r->last; id++) count += r->lanes[id] || !r->is_taken[id];
    return count;
}

static void expect_visible(struct replica *r)
{
    struct bench *b = r->bench;
    r->walked = r->last_walked = 0;
    assert_int_equal(queue_machine_walk_records(b->queues, expect_walked, r, NULL), 0);
    assert_int_equal(r->walked + stat_of(b, SOURCE).ready, count_open(r));
    assert_int_equal(count_browsed(b, MESSAGE_FORWARDING, SOURCE), stat_of(b, SOURCE).dead_letters_pending);
}

static void drain_and_destroy(struct replica *r)
{
    for (unsigned round = 0; count_open(r); round++) {
        assert_true(round < STEPS);
        pass(r->bench, RETRY_MS);
        route_all(r, 1);
        for (unsigned target = 0; target < TARGETS; target++) take(r, target, STEP);
    }
    reopen(r->bench);
    assert_false(spill_floors_exist(r->bench->queues));
    assert_int_equal(store_live_bytes(r->bench->store), 0);
    bench_destroy(r->bench);
}

/* SEEDS sets the number of seeds. */
static void each_target_gets_its_messages_once_and_in_order(void **state)
{
    const char *seeds = getenv("SEEDS");
    (void)state;
    for (uint64_t seed = 1; seed <= (seeds ? strtoull(seeds, NULL, 10) : 4); seed++) {
        struct random dice = {seed};
        struct replica all[2] = {{start(bench_create())}, {start(bench_create())}};
        print_message("seed %llu\n", (unsigned long long)seed);
        for (unsigned step = 0; step < STEPS; step++) {
            struct random shared = {random_u64(&dice)};
            for (struct replica *r = all; r < all + 2; r++) {
                apply_random(r, shared, step / 150 != 2);
                store_randomly(r->bench, &dice);
                if (step % 150 == 149) expect_visible(r);
                assert_in_range(r->bench->queues->forwarding->outbox.routed_count, 0, 3 * STEP);
                assert_in_range(r->bench->queues->forwarding->scheduled_count, 0, STEP);
            }
            assert_int_equal(digest(all[0].bench), digest(all[1].bench));
        }
        for (unsigned i = 0; i < 2; i++) drain_and_destroy(&all[i]);
    }
}

/* --- single cases --- */

static void fill_lane(struct replica *r, unsigned count)
{
    while (count--) {
        add_delayed(r->bench, ++r->last);
        route_all(r, 1);
    }
}

static void due_messages_for_a_full_queue_outlive_their_exchange(void **state)
{
    struct replica r = {start(bench_create())};
    (void)state;
    fill_lane(&r, 20 * STEP);
    assert_int_equal(queue_machine_postponed(r.bench->queues), 0);
    command_forget_encode(begin_system(r.bench),
                          &(struct command_forget){slice_str("/"), delay_exchange(0), DELAY_OWNER + 1});
    end_system(r.bench);
    reopen(r.bench);
    assert_int_equal(count_browsed(r.bench, MESSAGE_ARRIVING, FIRST_TARGET), r.last);
    drain_and_destroy(&r);
}

static void lanes_that_drain_together_keep_what_they_have_loaded(void **state)
{
    enum { LANES = 100, ROUNDS = 20, LARGER_STEP = 256, LOADED = 5 };
    struct bench *b = start(*state);
    queue_machine_set_bounds(b->queues, &(struct queue_bounds){.due_per_entry = LARGER_STEP});
    for (unsigned id = 1; id <= LANES * ROUNDS; id++) {
        struct buf to = {0};
        add_delayed(b, id);
        forward_destination_put(&to, &(struct forward_destination){FIRST_TARGET + (id % LANES), 1});
        command_route_encode(begin_system(b), &(struct command_route){1, queue_machine_first_unrouted(b->queues),
                                                                      VERDICT_SEND, 0, buf_slice(&to)});
        end_system(b);
        buf_close(&to);
    }
    for (unsigned turn = 0; turn < LANES * ROUNDS / LOADED; turn++) {
        uint64_t last = 0;
        for (uint64_t next; (next = queue_machine_lane_after(b->queues, FIRST_TARGET + (turn % LANES), last));)
            last = next;
        forwarded(b, turn % LANES, last, false);
    }
    assert_int_equal(b->queues->forwarding->outbox.lanes.count, 0);
}

static void ignore_damage(void *watcher, const struct store_damage *damage)
{
    (void)watcher;
    assert_false(damage->loses_state);
}

static bool is_alone(void *watcher)
{
    (void)watcher;
    return true;
}

static void the_only_replica_forwards_the_intact_entries_of_a_damaged_index(void **state)
{
    struct bench *b = start(*state);
    struct run_cursor first = {0};
    unsigned sent = 0;
    fill_lane(&(struct replica){b}, 3 * STEP);
    reopen(b);
    store_watch_damage(b->store, ignore_damage, b);
    store_watch_replicas(b->store, is_alone);
    assert_true(delayed_next_run(b->queues, &first));
    struct location page = first.run->layout.pages[0];
    for (uint32_t i = 1; i <= 2; i++)
        assert_true(disk_flip(b->disk, disk_name(b->disk, "/group-1/seg", page.segment - 1),
                              page.offset + (i * DELAYED_ENTRY_BYTES)));
    for (uint64_t number; (number = queue_machine_lane_after(b->queues, FIRST_TARGET, 0)); sent++)
        forwarded(b, 0, number, false);
    assert_int_equal(sent, (3 * STEP) - 2);
    assert_int_equal(forwarding_unrouted_count(b->queues), 2);
    reopen(b);
}

/* --- beside many stuck targets --- */

static void route_to(struct bench *b, unsigned target)
{
    struct buf to = {0};
    forward_destination_put(&to, &(struct forward_destination){FIRST_TARGET + target, 1});
    for (uint64_t number; (number = queue_machine_first_unrouted(b->queues)) != UINT64_MAX; end_system(b))
        command_route_encode(begin_system(b), &(struct command_route){1, number, VERDICT_SEND, 0, buf_slice(&to)});
    buf_close(&to);
}

/* The first target takes all that the leader can see. Returns their number. */
static unsigned take_visible(struct bench *b)
{
    uint64_t last = 0;
    unsigned count = 0;
    for (uint64_t next; (next = queue_machine_lane_after(b->queues, FIRST_TARGET, last)); count++) last = next;
    forwarded(b, 0, last, false);
    return count;
}

static void a_lane_that_moves_gets_whole_batches(void **state)
{
    enum { STUCK = 200, MESSAGES = 400 };
    struct bench *b = start(*state);
    for (unsigned id = 1; id <= STUCK + MESSAGES; id++) {
        add_delayed(b, id);
        route_to(b, id <= STUCK ? id : 0);
    }
    for (unsigned round = 0; round < 5; round++) take_visible(b);
    reopen(b);
    for (unsigned round = 0; round < 5; round++) assert_true(take_visible(b) >= STEP / 2);
}

static void a_queue_whose_dead_letters_move_keeps_its_pace(void **state)
{
    enum { STUCK = 40 };
    struct bench *b = start(*state);
    struct queue_settings s = with_dead_letter_exchange();
    s.max_length = 0;
    queue_machine_set_bounds(b->queues, &(struct queue_bounds){.due_per_entry = STEP, .removal_step = STEP});
    for (unsigned i = 0; i <= STUCK; i++) configure_at(b, 2, SOURCE + i, s);
    for (unsigned i = 1; i <= STUCK; i++) {
        publish(b, SOURCE + i, "m");
        route_to(b, i);
    }
    for (unsigned i = 0; i < 20 * STEP; i++) publish(b, SOURCE, "m");
    assert_int_equal(stat_of(b, SOURCE).dead_letters_pending, 1);
    for (unsigned round = 0; round < 8; round++) {
        route_to(b, 0);
        take_visible(b);
        pass(b, 1);
    }
    assert_true(stat_of(b, SOURCE).dead_letters_pending >= STEP / 2);
}

/* --- messages that stay in memory --- */

enum { CONSUMER_PORT = 1, GET_PORT = 2, LIMITING_PORT = 3 };

static struct bench *start_limited(struct bench *b)
{
    queue_machine_set_bounds(start(b)->queues, &(struct queue_bounds){0});
    limit_owner(b, LIMITING_PORT, state_key_of_vhost(STATE_PENDING, slice_str("/")));
    return b;
}

static void add_own_bytes(void *sum, struct slice vhost, uint64_t queue, uint64_t bytes)
{
    (void)queue;
    if (slice_is(vhost, "/")) *(uint64_t *)sum += bytes;
}

static void consumers_wait_while_a_replica_lacks_memory_for_their_rejections(void **state)
{
    struct bench *b = start_limited(*state);
    attach(b, CONSUMER_PORT, SOURCE, 1, 1);
    for (unsigned i = 0; i < PENDING_ASSURED + 2; i++) publish(b, SOURCE, "m");
    for (unsigned i = 1; i <= PENDING_ASSURED; i++) {
        const uint8_t annotations[] = {1, 'k', 1, (uint8_t)i};
        struct command_modify c = {SETTLE_REJECT, i, i, 0, slice_of(annotations, sizeof annotations)};
        command_modify_encode(begin(b, CONSUMER_PORT), &c);
        end(b, CONSUMER_PORT);
        route_to(b, 0);
    }
    uint64_t bytes = queue_machine_state_bytes(b->queues, STATE_PENDING);
    assert_true(bytes > PENDING_ASSURED);
    restart(b);
    assert_int_equal(queue_machine_state_bytes(b->queues, STATE_PENDING), bytes);
    get(b, GET_PORT, SOURCE);
    counts(b, SOURCE, 2, 0);
    uint64_t own_bytes = 0;
    queue_machine_state_owners(b->queues, STATE_PENDING, add_own_bytes, &own_bytes);
    assert_true(own_bytes >= bytes);
    take_visible(b);
    pass(b, 1);
    counts(b, SOURCE, 1, 1);
    assert_int_equal(queue_machine_state_bytes(b->queues, STATE_PENDING), 0);
}

static void the_limit_of_another_vhost_stops_no_consumer(void **state)
{
    struct bench *b = start_limited(*state);
    limit_owner(b, LIMITING_PORT, state_key_of_vhost(STATE_PENDING, slice_str("other")));
    attach(b, CONSUMER_PORT, SOURCE, 1, 1);
    for (unsigned i = 1; i <= PENDING_ASSURED + 2; i++) {
        publish(b, SOURCE, "m");
        counts(b, SOURCE, 0, 1);
        command_modify_encode(begin(b, CONSUMER_PORT), &(struct command_modify){SETTLE_REJECT, i, i});
        end(b, CONSUMER_PORT);
        route_to(b, 0);
    }
}

static void only_the_delayed_exchange_with_a_backlog_waits_for_memory(void **state)
{
    struct bench *b = start_limited(*state);
    fill_lane(&(struct replica){b}, PENDING_ASSURED + 5);
    restart(b);
    put_delayed(begin(b, 0), 1, 1, 1);
    end(b, 0);
    pass(b, 2);
    assert_int_equal(queue_machine_postponed(b->queues), 5);
    limit_owner(b, LIMITING_PORT, state_key_of_vhost(STATE_PENDING, slice_str("other")));
    pass(b, 1);
    assert_int_equal(queue_machine_postponed(b->queues), 0);
}

static void moved_messages_that_return_to_a_full_queue_do_not_stop_its_consumers(void **state)
{
    struct bench *b = start_limited(*state);
    struct command_move move = {.queue = SOURCE, .target = FIRST_TARGET, .count = PENDING_ASSURED};
    machine_upgrade(b->queues, MACHINE_VERSION_1_3);
    for (unsigned i = 0; i < PENDING_ASSURED + 1; i++) publish(b, SOURCE, "m");
    for (unsigned i = 0; i < move.count; i++) move.places[i] = move_place(0, i);
    command_move_encode(begin_system(b), &move);
    end_system(b);
    assert_int_equal(stat_of(b, SOURCE).dead_letters_pending, PENDING_ASSURED);
    restart(b);
    attach(b, CONSUMER_PORT, SOURCE, 1, 1);
    counts(b, SOURCE, 0, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_target_gets_its_messages_once_and_in_order),
        cmocka_unit_test(due_messages_for_a_full_queue_outlive_their_exchange),
        BENCH_TEST(lanes_that_drain_together_keep_what_they_have_loaded),
        BENCH_TEST(the_only_replica_forwards_the_intact_entries_of_a_damaged_index),
        BENCH_TEST(a_lane_that_moves_gets_whole_batches),
        BENCH_TEST(a_queue_whose_dead_letters_move_keeps_its_pace),
        BENCH_TEST(consumers_wait_while_a_replica_lacks_memory_for_their_rejections),
        BENCH_TEST(the_limit_of_another_vhost_stops_no_consumer),
        BENCH_TEST(only_the_delayed_exchange_with_a_backlog_waits_for_memory),
        BENCH_TEST(moved_messages_that_return_to_a_full_queue_do_not_stop_its_consumers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
