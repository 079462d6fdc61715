/* Logins and permissions on the stream listener. */
#include "tests/unit/node/protocols/stream/talk.h"

#include <stdio.h>

#include "node/protocols/stream/session_internal.h"

static void set_item(struct harness *h, enum registry_kind kind, const char *vhost, const char *value)
{
    struct topology_result result;
    struct topology_command c =
        registry_set_command(kind, slice_str(vhost), slice_str("guest"), (struct slice){0}, slice_str(value));
    topology_apply(h->topology, ++h->topology_index, &c, &result);
    assert_int_equal(result.reply_code, 0);
}

/* From here on the registry decides, and gives guest these permissions. */
static void grant(struct harness *h, const char *configure, const char *write, const char *read)
{
    char value[256];
    snprintf(value, sizeof value, "{\"configure\":\"%s\",\"read\":\"%s\",\"write\":\"%s\"}", configure, read, write);
    set_item(h, REGISTRY_USER, "",
             "{\"hashing_algorithm\":\"rabbit_password_hashing_sha256\",\"password_hash\":\"\",\"tags\":[]}");
    set_item(h, REGISTRY_PERMISSION, "/", value);
    auth_destroy(h->auth);
    h->auth = auth_create(h->topology, false);
}

static void authenticate(struct harness *h, const char *mechanism, struct slice response)
{
    ask(h, (struct stream_frame){.key = STREAM_SASL_AUTHENTICATE, .text = slice_str(mechanism), .bytes = response});
}

static uint32_t slow_logged_in(void *self, struct slice address, struct slice user, bool succeeded)
{
    (void)self, (void)address, (void)user;
    return succeeded ? 0 : 750;
}

static void only_configured_mechanisms_are_offered_and_accepted(void **state)
{
    (void)state;
    struct harness h;
    harness_init(&h);
    h.settings.mechanisms = "EXTERNAL";
    session_set_tls(h.session, &(struct session_tls){"tlsv1.3", "", "", "", .user = slice_str("guest")});
    ask(&h, (struct stream_frame){.key = STREAM_SASL_HANDSHAKE});
    struct stream_frame offer = hears(&h);
    assert_int_equal(offer.list.count, 1);
    assert_true(slice_equal(offer.list.items, BYTES("\0\10EXTERNAL")));
    authenticate(&h, "EXTERNAL", BYTES(""));
    expect(&h, STREAM_SASL_AUTHENTICATE, STREAM_OK);
    harness_close(&h);

    harness_init(&h);
    h.settings.mechanisms = "EXTERNAL";
    authenticate(&h, "PLAIN", BYTES("\0guest\0guest"));
    expect(&h, STREAM_SASL_AUTHENTICATE, STREAM_MECHANISM_NOT_SUPPORTED);
    harness_close(&h);

    harness_init(&h);
    session_set_tls(h.session, &(struct session_tls){"tlsv1.3", "", "", "", .user = slice_str("guest")});
    authenticate(&h, "EXTERNAL", BYTES(""));
    expect(&h, STREAM_SASL_AUTHENTICATE, STREAM_MECHANISM_NOT_SUPPORTED);
    harness_close(&h);
}

static void a_wrong_password_or_secret_is_answered_after_the_delay(void **state)
{
    (void)state;
    for (int open = 0; open < 2; open++) {
        struct harness h;
        harness_init(&h);
        h.backend.logged_in = slow_logged_in;
        if (open) open_connection(&h);
        authenticate(&h, "PLAIN", BYTES("\0guest\0wrong"));
        expect_nothing(&h);
        assert_int_equal(session_deadline_ms(h.session), h.now_ms + 750);
        session_tick(h.session, h.now_ms + 750);
        expect(&h, STREAM_SASL_AUTHENTICATE, STREAM_AUTHENTICATION_FAILURE);
        authenticate(&h, "PLAIN", BYTES("\0guest\0guest"));
        expect_nothing(&h);
        session_tick(h.session, session_deadline_ms(h.session));
        assert_int_equal(session_state(h.session), SESSION_CLOSED);
        harness_close(&h);
    }
}

static void a_new_secret_does_not_test_the_password_of_another_user(void **state)
{
    (void)state;
    struct harness h;
    open_with_stream(&h);
    authenticate(&h, "PLAIN", BYTES("\0anna\0wrong"));
    expect(&h, STREAM_SASL_AUTHENTICATE, STREAM_USER_CANNOT_CHANGE);
    harness_close(&h);
}

static void a_new_secret_ends_what_the_user_may_no_longer_do(void **state)
{
    (void)state;
    for (int loses_write = 0; loses_write < 2; loses_write++) {
        struct harness h;
        open_with_stream(&h);
        declare(&h, 1, "", STREAM_OK);
        subscribe(&h, 2, (struct stream_offset){STREAM_OFFSET_FIRST, 0}, 10, STREAM_OK);
        authenticate(&h, "PLAIN", BYTES("\0guest\0guest"));
        expect(&h, STREAM_SASL_AUTHENTICATE, STREAM_OK);
        grant(&h, ".*", loses_write ? "^$" : ".*", loses_write ? ".*" : "^$");
        authenticate(&h, "PLAIN", BYTES("\0guest\0guest"));
        assert_int_equal(hears(&h).key, STREAM_METADATA_UPDATE);
        expect(&h, STREAM_SASL_AUTHENTICATE, STREAM_OK);
        assert_int_equal(h.readers[3].queue, 0);
        publish(&h, 1, 1, "a");
        expect_error(&h, 1, 1, STREAM_PUBLISHER_DOES_NOT_EXIST);
        harness_close(&h);
    }
}

static void a_publisher_stops_when_its_permission_is_withdrawn(void **state)
{
    (void)state;
    struct harness h;
    open_with_stream(&h);
    grant(&h, ".*", ".*", ".*");
    declare(&h, 1, "", STREAM_OK);
    publish(&h, 1, 1, "a");
    expect_confirm(&h, 1, 1, 1);
    grant(&h, ".*", "^$", ".*");
    publish(&h, 1, 2, "b");
    expect_error(&h, 1, 2, STREAM_ACCESS_REFUSED);
    assert_int_equal(h.logs[0].next, 1);
    harness_close(&h);
}

static void a_named_publisher_continues_after_a_refusal(void **state)
{
    (void)state;
    struct harness h;
    open_with_stream(&h);
    declare(&h, 1, "named", STREAM_OK);
    grant(&h, ".*", "^$", ".*");
    publish(&h, 1, 1, "a");
    expect_error(&h, 1, 1, STREAM_ACCESS_REFUSED);
    grant(&h, ".*", ".*", ".*");
    publish(&h, 1, 2, "b");
    expect_confirm(&h, 1, 2, 1);
    assert_int_equal(h.logs[0].next, 1);
    harness_close(&h);
}

static void a_refusal_does_not_reveal_whether_the_stream_exists(void **state)
{
    (void)state;
    static const uint16_t keys[] = {STREAM_DECLARE_PUBLISHER,
                                    STREAM_QUERY_PUBLISHER_SEQUENCE,
                                    STREAM_SUBSCRIBE,
                                    STREAM_QUERY_OFFSET,
                                    STREAM_RESOLVE_OFFSET_SPEC,
                                    STREAM_STATS,
                                    STREAM_CREATE,
                                    STREAM_DELETE,
                                    STREAM_ROUTE,
                                    STREAM_PARTITIONS,
                                    STREAM_DELETE_SUPER_STREAM};
    static const char *const names[] = {"s", "missing"};
    struct harness h;
    open_with_stream(&h);
    grant(&h, "^$", "^$", "^$");
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        for (size_t n = 0; n < 2; n++) {
            ask(&h, (struct stream_frame){.key = keys[i],
                                          .stream = slice_str(names[n]),
                                          .text = slice_str("r"),
                                          .offset = {STREAM_OFFSET_FIRST, 0}});
            expect(&h, keys[i], STREAM_ACCESS_REFUSED);
        }
    }
    harness_close(&h);
}

static void storing_an_offset_needs_the_read_permission(void **state)
{
    (void)state;
    struct harness h;
    struct stream_frame store = {
        .key = STREAM_STORE_OFFSET, .stream = slice_str("s"), .text = slice_str("r"), .number = 5};
    open_with_stream(&h);
    subscribe(&h, 2, (struct stream_offset){STREAM_OFFSET_FIRST, 0}, 10, STREAM_OK);
    grant(&h, ".*", ".*", "^$");
    say(&h, store);
    assert_int_equal(h.logs[0].stored, 0);
    grant(&h, "^$", "^$", ".*");
    say(&h, store);
    assert_int_equal(h.logs[0].stored, 5);
    harness_close(&h);
}

static void create_super(struct harness *h, uint16_t code)
{
    ask(h, (struct stream_frame){.key = STREAM_CREATE_SUPER_STREAM,
                                 .stream = slice_str("all"),
                                 .list = {2, BYTES("\0\5all-a\0\5all-b")},
                                 .more = {2, BYTES("\0\1a\0\1b")}});
    expect(h, STREAM_CREATE_SUPER_STREAM, code);
}

static void delete_super(struct harness *h, uint16_t code)
{
    ask(h, (struct stream_frame){.key = STREAM_DELETE_SUPER_STREAM, .stream = slice_str("all")});
    expect(h, STREAM_DELETE_SUPER_STREAM, code);
}

static void a_super_stream_needs_permissions_on_every_partition(void **state)
{
    (void)state;
    static const char *const lacking[][3] = {
        {"^all(-a)?$", ".*", ".*"}, {"^all-.$", ".*", ".*"}, {".*", "^all-a$", ".*"}, {".*", ".*", "^all-.$"}};
    struct harness h;
    open_with_stream(&h);
    for (size_t i = 0; i < sizeof lacking / sizeof *lacking; i++) {
        grant(&h, lacking[i][0], lacking[i][1], lacking[i][2]);
        create_super(&h, STREAM_ACCESS_REFUSED);
        assert_null(topology_exchange(h.topology, slice_str("/"), slice_str("all")));
        assert_int_equal(topology_queue_count(h.topology), 1);
    }
    grant(&h, "^all", "^all-", "^all$");
    create_super(&h, STREAM_OK);
    grant(&h, "^all(-a)?$", ".*", ".*");
    create_super(&h, STREAM_ACCESS_REFUSED);
    delete_super(&h, STREAM_ACCESS_REFUSED);
    assert_int_equal(topology_queue_count(h.topology), 3);
    grant(&h, "^all", "^$", "^$");
    delete_super(&h, STREAM_OK);
    assert_int_equal(topology_queue_count(h.topology), 1);
    harness_close(&h);
}

static void deleting_a_super_stream_spares_other_bound_queues(void **state)
{
    (void)state;
    struct harness h;
    struct topology_result result;
    struct topology_command c = {.type = TOPOLOGY_QUEUE_DECLARE, .vhost = slice_str("/"), .name = slice_str("copy")};
    open_with_stream(&h);
    create_super(&h, STREAM_OK);
    topology_apply(h.topology, ++h.topology_index, &c, &result);
    c.type = TOPOLOGY_BIND;
    c.source = slice_str("all");
    topology_apply(h.topology, ++h.topology_index, &c, &result);
    assert_int_equal(result.reply_code, 0);
    delete_super(&h, STREAM_OK);
    assert_non_null(topology_queue(h.topology, c.vhost, c.name));
    harness_close(&h);
}

static void expired_credentials_close_the_connection(void **state)
{
    (void)state;
    struct harness h;
    open_with_stream(&h);
    session_tick(h.session, h.now_ms);
    ((struct stream_session *)h.session)->principal.identity.expires_ms = h.now_ms + 100;
    assert_int_equal(session_deadline_ms(h.session), h.now_ms + 100);
    session_tick(h.session, h.now_ms + 100);
    expect_dropped(&h);
    harness_close(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_configured_mechanisms_are_offered_and_accepted),
        cmocka_unit_test(a_wrong_password_or_secret_is_answered_after_the_delay),
        cmocka_unit_test(a_new_secret_does_not_test_the_password_of_another_user),
        cmocka_unit_test(a_new_secret_ends_what_the_user_may_no_longer_do),
        cmocka_unit_test(a_publisher_stops_when_its_permission_is_withdrawn),
        cmocka_unit_test(a_named_publisher_continues_after_a_refusal),
        cmocka_unit_test(a_refusal_does_not_reveal_whether_the_stream_exists),
        cmocka_unit_test(storing_an_offset_needs_the_read_permission),
        cmocka_unit_test(a_super_stream_needs_permissions_on_every_partition),
        cmocka_unit_test(deleting_a_super_stream_spares_other_bound_queues),
        cmocka_unit_test(expired_credentials_close_the_connection),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
