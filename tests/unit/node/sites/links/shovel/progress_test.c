/* What a shovel remembers across pauses, moves and restarts, and how it stops without duplicates. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/formats/amqp/link_extension.h"
#include "node/queue/machine/restart_id.h"
#include "node/sites/links/bridge/bridge_internal.h"
#include "node/sites/links/shovel/progress.h"
#include "tests/unit/node/sites/links/shovel/scene.h"

#define QUEUES URIS ",\"src-queue\":\"in\",\"dest-queue\":\"out\""

enum { TEXT_SIZE = 4096 };

static void save(struct scene *s, char stored[static TEXT_SIZE])
{
    assert_int_not_equal(shovel_save_need(s->shovel, s->two.now_ms), SHOVEL_SAVE_NOTHING);
    char *text = shovel_save_begin(s->shovel);
    snprintf(stored, TEXT_SIZE, "%s", text);
    free(text);
    shovel_save_end(s->shovel, SHOVEL_SAVED, s->two.now_ms);
    two_pump(&s->two);
}

static void deliver_at(struct scene *s, int64_t offset)
{
    struct buf headers = {0};
    amqp_table_put_integer(&headers, "x-stream-offset", offset);
    deliver_headers(s, &headers, "x");
}

static void the_count_is_saved_before_the_acks(void **state)
{
    (void)state;
    struct scene s;
    char stored[TEXT_SIZE];
    resume_scene(&s, "{" QUEUES ",\"src-delete-after\":5}", "");
    start_scene(&s);
    deliver_letters(&s, "abc");
    answer(&s, 1, "++");
    source_got(&s, "");
    save(&s, stored);
    source_got(&s, "1..2 ack");
    answer(&s, 3, "+");
    assert_int_equal(bridge_deadline_ms(s.bridge), s.two.now_ms + SHOVEL_SAVE_COUNT_MS);
    close_scene(&s);

    resume_scene(&s, "{" QUEUES ",\"src-delete-after\":5,\"rate-limit\":100}", stored);
    assert_int_equal(shovel_remaining(s.shovel), 3);
    start_scene(&s);
    deliver_letters(&s, "cdef");
    dest_got(&s, "c, d, e");
    answer(&s, 1, "+++");
    assert_false(shovel_is_done(s.shovel));
    save(&s, stored);
    assert_true(shovel_is_done(s.shovel));
    close_scene(&s);

    resume_scene(&s, "{" QUEUES ",\"src-delete-after\":7}", stored);
    assert_int_equal(shovel_remaining(s.shovel), 7);
    close_scene(&s);
}

static void a_confirm_during_a_save_waits_for_the_next_save(void **state)
{
    (void)state;
    struct scene s;
    char stored[TEXT_SIZE];
    resume_scene(&s, "{" QUEUES ",\"src-delete-after\":5,\"src-prefetch-count\":5}", "");
    start_scene(&s);
    deliver_letters(&s, "abc");
    answer(&s, 1, "+");
    free(shovel_save_begin(s.shovel));
    answer(&s, 2, "++");
    assert_int_equal(shovel_save_need(s.shovel, s.two.now_ms), SHOVEL_SAVE_PENDING);
    shovel_save_end(s.shovel, SHOVEL_SAVED, s.two.now_ms);
    two_pump(&s.two);
    source_got(&s, "1..1 ack");
    save(&s, stored);
    source_got(&s, "2..3 ack");
    close_scene(&s);
}

static void the_queue_length_is_counted_once(void **state)
{
    (void)state;
    struct scene s;
    char stored[TEXT_SIZE] = "";
    for (uint64_t length = 3; length <= 30; length += 27) {
        resume_scene(&s, "{" QUEUES ",\"src-delete-after\":\"queue-length\"}", stored);
        harness_queue(&s.two.brokers[BRIDGE_SOURCE], "in");
        s.two.brokers[BRIDGE_SOURCE].ready = length;
        two_pump(&s.two);
        if (!*stored) save(&s, stored);
        assert_int_equal(shovel_remaining(s.shovel), 3);
        close_scene(&s);
    }
}

static void the_duration_runs_from_the_first_start(void **state)
{
    (void)state;
    struct scene s;
    struct shovel_progress p;
    char stored[TEXT_SIZE];
    resume_scene(&s, "{" QUEUES ",\"src-delete-after-duration\":60}", "");
    save(&s, stored);
    shovel_progress_read(&p, stored, shovel_definition(s.shovel));
    p.ends_ms -= 59000; /* as if it had been saved so much earlier */
    char *earlier = shovel_progress_text(&p, NULL, shovel_definition(s.shovel), "/", "s1");
    close_scene(&s);
    resume_scene(&s, "{" QUEUES ",\"src-delete-after-duration\":60}", earlier);
    free(earlier);
    two_wait(&s.two, 999);
    assert_false(shovel_is_done(s.shovel));
    two_wait(&s.two, 1);
    assert_true(shovel_is_done(s.shovel));
    close_scene(&s);
}

/* Starts a timed shovel from the progress in `stored`, and returns the deadline that it saves there. */
static uint64_t deadline_after_start(char stored[static TEXT_SIZE], uint64_t wall_ms, uint64_t backup_ms,
                                     uint64_t clock_id)
{
    struct shovel_definition d;
    struct shovel_progress p;
    struct shovel_identity identity = {
        .name = "s1", .vhost = "/", .cluster_name = "home", .progress = stored, .backup_ms = backup_ms};
    identity.clock_id = clock_id;
    json_t *json = json_loads("{" QUEUES ",\"src-delete-after-duration\":60}", 0, NULL);
    assert_int_equal(shovel_definition_read(&d, "s1", json, &(struct err){0}), 0);
    json_decref(json);
    struct shovel *shovel = shovel_create(&d, &identity, &two_host, NULL, 1, wall_ms);
    char *text = shovel_save_begin(shovel);
    snprintf(stored, TEXT_SIZE, "%s", text);
    free(text);
    shovel_progress_read(&p, stored, shovel_definition(shovel));
    shovel_destroy(shovel);
    return p.ends_ms;
}

static void a_restore_postpones_the_deadline_once(void **state)
{
    (void)state;
    char stored[TEXT_SIZE] = "{}";
    assert_int_equal(deadline_after_start(stored, 100000, 0, 0), 160000);
    assert_int_equal(deadline_after_start(stored, 155000, 150000, 0), 165000);
    assert_int_equal(deadline_after_start(stored, 158000, 150000, 0), 165000);
    assert_int_equal(deadline_after_start(stored, 900000, 160000, 0), 905000);
}

static void another_clock_gets_the_remaining_time(void **state)
{
    (void)state;
    char stored[TEXT_SIZE] = "{}";
    assert_int_equal(deadline_after_start(stored, 100000, 0, 1), 160000);
    assert_int_equal(deadline_after_start(stored, 120000, 0, 1), 160000);
    assert_int_equal(deadline_after_start(stored, 900000, 0, 2), 940000);
    assert_int_equal(deadline_after_start(stored, 5000, 0, 3), 45000);
}

static void a_shovel_that_another_node_has_overtaken_acknowledges_nothing(void **state)
{
    (void)state;
    struct scene s;
    resume_scene(&s, "{" QUEUES ",\"src-delete-after\":5}", "");
    start_scene(&s);
    deliver_letters(&s, "a");
    answer(&s, 1, "+");
    shovel_save_end(s.shovel, SHOVEL_SAVE_REFUSED, s.two.now_ms);
    deliver_letters(&s, "b");
    dest_got(&s, "a");
    source_got(&s, "");
    close_scene(&s);
}

static void a_stream_continues_at_the_oldest_unconfirmed_message(void **state)
{
    (void)state;
    struct scene s;
    char stored[TEXT_SIZE];
    uint64_t offset;
    resume_scene(&s, SIMPLE, "");
    start_scene(&s);
    for (int64_t at = 40; at < 43; at++) deliver_at(&s, at);
    answer(&s, 1, "+");
    save(&s, stored);
    answer(&s, 2, "+");
    assert_int_equal(shovel_save_need(s.shovel, s.two.now_ms + SHOVEL_SAVE_COUNT_MS), SHOVEL_SAVE_NOTHING);
    assert_int_equal(shovel_save_need(s.shovel, s.two.now_ms + SHOVEL_SAVE_OFFSET_MS), SHOVEL_SAVE_SOON);
    two_cut(&s.two, BRIDGE_SOURCE);
    assert_true(bridge_stream_offset(s.bridge, &offset));
    assert_int_equal(offset, 42);
    /* This source is an ordinary queue whose messages only look like a stream's. It refuses the offset once. */
    two_wait(&s.two, 1000);
    assert_non_null(strstr(s.bridge->reason, "x-stream-offset"));
    two_wait(&s.two, 1000);
    assert_string_equal(bridge_state_name(s.bridge), "running");
    close_scene(&s);

    resume_scene(&s, SIMPLE, stored);
    assert_true(bridge_stream_offset(s.bridge, &offset));
    assert_int_equal(offset, 41);
    close_scene(&s);
    resume_scene(&s, "{" QUEUES ",\"src-consumer-args\":{\"x-stream-offset\":\"first\"}}", stored);
    assert_false(bridge_stream_offset(s.bridge, &offset));
    close_scene(&s);
}

/* Returns the offset at which a shovel with these keys continues, or -1 if its arguments decide. */
static int64_t offset_after_change(const char *stored, const char *uris, const char *queue, const char *start)
{
    struct scene s;
    char definition[TEXT_SIZE];
    uint64_t offset;
    snprintf(definition, sizeof definition,
             "{\"src-uri\":[%s],\"src-queue\":\"%s\",\"src-consumer-args\":{\"x-stream-offset\":\"%s\"},"
             "\"dest-uri\":\"amqp://elsewhere\",\"dest-queue\":\"other\"}",
             uris, queue, start);
    resume_scene(&s, definition, stored);
    bool has_offset = bridge_stream_offset(s.bridge, &offset);
    close_scene(&s);
    return has_offset ? (int64_t)offset : -1;
}

static void a_changed_definition_skips_no_message_of_a_stream(void **state)
{
    (void)state;
    struct scene s;
    char stored[TEXT_SIZE];
    resume_scene(&s, SIMPLE, "");
    start_scene(&s);
    deliver_at(&s, 40);
    save(&s, stored);
    close_scene(&s);
    assert_int_equal(offset_after_change(stored, "\"amqp://one\"", "in", "next"), 40);
    assert_int_equal(offset_after_change(stored, "\"amqp://two\",\"amqp://one\"", "in", "next"), 40);
    assert_int_equal(offset_after_change(stored, "\"amqp://three\"", "in", "next"), 0);
    assert_int_equal(offset_after_change(stored, "\"amqp://one\"", "in", "first"), -1);
    assert_int_equal(offset_after_change(stored, "\"amqp://one\"", "another", "next"), -1);
}

/* Lets a shovel with the progress in `stored` read `queue`, and save its offset there. */
static void read_queue(char stored[static TEXT_SIZE], const char *queue, int64_t offset)
{
    struct scene s;
    char definition[TEXT_SIZE];
    snprintf(definition, sizeof definition, "{" URIS ",\"src-queue\":\"%s\",\"dest-queue\":\"out\"}", queue);
    resume_scene(&s, definition, stored);
    start_scene(&s);
    deliver_at(&s, offset);
    save(&s, stored);
    close_scene(&s);
}

static void the_offsets_of_former_sources_are_kept(void **state)
{
    (void)state;
    char stored[TEXT_SIZE] = "";
    read_queue(stored, "in", 40);
    for (int i = 0; i < PROGRESS_FORMER_MAX; i++) read_queue(stored, (char[]){(char)('a' + i), 0}, i);
    assert_int_equal(offset_after_change(stored, "\"amqp://one\"", "in", "next"), 40);
    assert_int_equal(offset_after_change(stored, "\"amqp://one\"", "c", "next"), 2);
    read_queue(stored, "one too many", 0);
    assert_int_equal(offset_after_change(stored, "\"amqp://one\"", "in", "next"), -1);
}

static enum stream_delivery first_delivery(uint64_t next, uint64_t offset, uint64_t hash)
{
    struct stream_source s = {.kind = STREAM_CERTAIN, .has_next = true, .next = next, .newest = {41, 7}};
    assert_int_equal(stream_source_start(&s), 40);
    return stream_source_check(&s, (struct stream_fingerprint){offset + 1, hash});
}

static void the_newest_message_is_compared_after_a_reconnect(void **state)
{
    (void)state;
    assert_int_equal(first_delivery(41, 40, 7), STREAM_DELIVERY_REPEATED);
    assert_int_equal(first_delivery(40, 40, 7), STREAM_DELIVERY_NEW); /* It was not confirmed. */
    assert_int_equal(first_delivery(41, 50, 8), STREAM_DELIVERY_NEW); /* Retention has deleted it. */
    assert_int_equal(first_delivery(41, 40, 8), STREAM_DELIVERY_DIVERGED);
    assert_int_equal(first_delivery(41, 39, 7), STREAM_DELIVERY_DIVERGED);
}

/* A shovel that has reached src-delete-after takes no more deliveries, so `next` stays behind them. */
static void a_filtered_stream_diverges_only_if_it_skips_the_newest_message(void **state)
{
    (void)state;
    struct stream_source s = {
        .kind = STREAM_CERTAIN, .filtered = true, .has_next = true, .next = 39, .newest = {41, 7}};
    assert_int_equal(stream_source_check(&s, (struct stream_fingerprint){40, 6}), STREAM_DELIVERY_NEW);
    struct stream_source skipping = s, compacted = s;
    stream_source_looked(&compacted,
                         slice_str(AMQP_LINK_STREAM_REPLY "00000000000000070000000000000030" AMQP_LINK_COMPACTED));
    assert_int_equal(stream_source_check(&compacted, (struct stream_fingerprint){42, 8}), STREAM_DELIVERY_NEW);
    assert_int_equal(stream_source_check(&skipping, (struct stream_fingerprint){42, 8}), STREAM_DELIVERY_DIVERGED);
    assert_int_equal(stream_source_check(&s, (struct stream_fingerprint){41, 7}), STREAM_DELIVERY_NEW);
    assert_int_equal(stream_source_check(&s, (struct stream_fingerprint){42, 8}), STREAM_DELIVERY_NEW);
}

/* The shovel knows the restart 1, and the stream has continued at offset 16 after the restart `id`. */
static uint64_t offset_after_restart(uint64_t id, uint64_t next)
{
    struct stream_source s = {.kind = STREAM_CERTAIN, .id = 7, .has_next = true, .next = next, .restart_id = 1};
    struct buf reply = {0};
    amqp_link_put_stream_reply(&reply, 7, 48, slice_str(""));
    buf_printf(&reply, "%048x%016llx%016x", 0, (unsigned long long)id, 16);
    stream_source_looked(&s, buf_slice(&reply));
    buf_close(&reply);
    return s.next;
}

static void a_rollback_behind_a_missed_restart_rewinds_to_the_start(void **state)
{
    (void)state;
    uint64_t second = restart_id_after(1, 5000), third = restart_id_after(second, 6000);
    assert_int_equal(offset_after_restart(second, 40), 16);
    assert_int_equal(offset_after_restart(third, 40), 0);
    assert_int_equal(offset_after_restart(third, 16), 16);
    assert_int_equal(offset_after_restart(5001, 40), 16); /* from version 1.0 */
    assert_true(restart_id_may_follow(restart_id_after(1, 7000), second));
}

static void look_finds(struct scene *s, const char *reply)
{
    enum { TOKEN_STREAM_END = 2 };
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE_OK);
    m.queue_declare_ok.queue = slice_str(reply);
    s->bridge->looks_open++;
    bridge_look_event(s->bridge,
                      &(struct client_event){.kind = CLIENT_EVENT_ANSWERED, .token = TOKEN_STREAM_END, .method = &m});
    shovel_turn(s->shovel, s->two.now_ms);
}

static void a_stream_that_is_replaced_under_its_consumer_is_read_from_the_start(void **state)
{
    (void)state;
    static const char old_stream[] = AMQP_LINK_STREAM_REPLY "00000000000000070000000000000028";
    static const char new_stream[] = AMQP_LINK_STREAM_REPLY "00000000000000080000000000000030";
    struct scene s;
    uint64_t offset;
    open_scene(&s, SIMPLE);
    start_scene(&s);
    look_finds(&s, old_stream);
    deliver_at(&s, 40);
    look_finds(&s, new_stream);
    assert_string_equal(s.bridge->reason, "source: the stream was deleted and declared again");
    look_finds(&s, new_stream); /* the first look of the next connection */
    assert_true(bridge_stream_offset(s.bridge, &offset));
    assert_int_equal(offset, 0);
    close_scene(&s);
}

static uint64_t offset_after_fork(uint64_t known_fork, uint64_t next)
{
    /* Stream 7 ends at 48. Fork 3 branched from fork 1 at offset 16, and that from fork 2 at offset 12. */
    static const char reply[] = AMQP_LINK_STREAM_REPLY "00000000000000070000000000000030"
                                                       "000000000000000300000000000000010000000000000010" AMQP_LINK_FORMER
                                                       "0000000000000002000000000000000c";
    struct stream_source s = {.kind = STREAM_CERTAIN, .id = 7, .has_next = true, .next = next, .fork_id = known_fork};
    stream_source_looked(&s, slice_str(reply));
    assert_int_equal(s.fork_id, 3);
    return s.next;
}

static void a_fork_of_the_source_rewinds_to_the_shared_history(void **state)
{
    (void)state;
    assert_int_equal(offset_after_fork(3, 40), 40);
    assert_int_equal(offset_after_fork(1, 40), 16);
    assert_int_equal(offset_after_fork(1, 9), 9);
    assert_int_equal(offset_after_fork(2, 40), 12);
    assert_int_equal(offset_after_fork(0, 9), 0);
}

static uint64_t first_offset(struct amqp_value start, const char *reply)
{
    struct stream_source s;
    struct buf arguments = {0};
    amqp_table_put_value(&arguments, slice_str("x-stream-offset"), &start);
    stream_source_init(&s, buf_slice(&arguments));
    buf_close(&arguments);
    stream_source_looked(&s, slice_str(reply));
    assert_true(s.has_next);
    return s.next;
}

static void the_start_is_fixed_before_the_first_delivery(void **state)
{
    (void)state;
    static const char empty[] = AMQP_LINK_STREAM_REPLY "00000000000000070000000000000000";
    static const char filled[] = AMQP_LINK_STREAM_REPLY "00000000000000070000000000000009";
    assert_int_equal(first_offset((struct amqp_value){.type = 'S', .bytes = slice_str("last")}, empty), 0);
    assert_int_equal(first_offset((struct amqp_value){.type = 'l', .integer = 5}, filled), 5);
    assert_int_equal(first_offset((struct amqp_value){.type = 'l', .integer = 50}, filled), 9);
}

static void draining_waits_for_confirms_and_sends_nothing_more(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    start_scene(&s);
    deliver_letters(&s, "a");
    bridge_drain(s.bridge);
    deliver_letters(&s, "b");
    assert_false(bridge_is_drained(s.bridge));
    answer(&s, 1, "+");
    assert_true(bridge_is_drained(s.bridge));
    dest_got(&s, "a");
    source_got(&s, "1..1 ack");
    close_scene(&s);
}

static void a_restart_waits_for_confirms_and_for_the_source_to_close(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    start_scene(&s);
    deliver_letters(&s, "a");
    bridge_restart_gracefully(s.bridge, "asked for");
    deliver_letters(&s, "b");
    two_wait(&s.two, BRIDGE_DRAIN_MS - 1);
    assert_int_equal(s.two.connects[BRIDGE_DEST], 1);
    s.two.brokers[BRIDGE_SOURCE].lingers = true;
    answer(&s, 1, "+");
    dest_got(&s, "a");
    source_got(&s, "1..1 ack");
    assert_int_equal(s.two.connects[BRIDGE_SOURCE], 1);
    assert_true(bridge_deadline_ms(s.bridge) > s.two.now_ms);
    session_parted(s.two.brokers[BRIDGE_SOURCE].session, BRIDGE_CHANNEL);
    session_parted(s.two.brokers[BRIDGE_SOURCE].session, BRIDGE_LOOK_CHANNEL);
    session_parted(s.two.brokers[BRIDGE_SOURCE].session, 0);
    two_pump(&s.two);
    assert_int_equal(s.two.connects[BRIDGE_SOURCE], 2);
    assert_true(bridge_is_running(s.bridge));
    assert_false(s.bridge->draining);
    close_scene(&s);
}

static void a_restart_gives_up_on_a_silent_destination(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, "{" URIS ",\"src-queue\":\"in\",\"dest-queue\":\"out\",\"reconnect-delay\":0}");
    start_scene(&s);
    deliver_letters(&s, "a");
    bridge_restart_gracefully(s.bridge, "asked for");
    two_wait(&s.two, BRIDGE_DRAIN_MS);
    assert_int_equal(s.two.connects[BRIDGE_DEST], 2);
    assert_true(bridge_is_running(s.bridge));
    close_scene(&s);
}

static void a_stop_cancels_a_restart(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    start_scene(&s);
    deliver_letters(&s, "a");
    bridge_restart_gracefully(s.bridge, "asked for");
    bridge_drain(s.bridge);
    answer(&s, 1, "+");
    assert_true(bridge_is_drained(s.bridge) && s.bridge->draining);
    assert_int_equal(s.two.connects[BRIDGE_DEST], 1);
    close_scene(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_count_is_saved_before_the_acks),
        cmocka_unit_test(a_confirm_during_a_save_waits_for_the_next_save),
        cmocka_unit_test(the_queue_length_is_counted_once),
        cmocka_unit_test(the_duration_runs_from_the_first_start),
        cmocka_unit_test(a_restore_postpones_the_deadline_once),
        cmocka_unit_test(another_clock_gets_the_remaining_time),
        cmocka_unit_test(a_shovel_that_another_node_has_overtaken_acknowledges_nothing),
        cmocka_unit_test(a_stream_continues_at_the_oldest_unconfirmed_message),
        cmocka_unit_test(a_stream_that_is_replaced_under_its_consumer_is_read_from_the_start),
        cmocka_unit_test(a_changed_definition_skips_no_message_of_a_stream),
        cmocka_unit_test(the_offsets_of_former_sources_are_kept),
        cmocka_unit_test(the_newest_message_is_compared_after_a_reconnect),
        cmocka_unit_test(a_filtered_stream_diverges_only_if_it_skips_the_newest_message),
        cmocka_unit_test(a_rollback_behind_a_missed_restart_rewinds_to_the_start),
        cmocka_unit_test(a_fork_of_the_source_rewinds_to_the_shared_history),
        cmocka_unit_test(the_start_is_fixed_before_the_first_delivery),
        cmocka_unit_test(draining_waits_for_confirms_and_sends_nothing_more),
        cmocka_unit_test(a_restart_waits_for_confirms_and_for_the_source_to_close),
        cmocka_unit_test(a_restart_gives_up_on_a_silent_destination),
        cmocka_unit_test(a_stop_cancels_a_restart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
