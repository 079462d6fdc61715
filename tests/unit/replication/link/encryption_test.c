/* Peer connections and inquiries with keys from the cluster secret. */
#include "replication/link/encryption.h"
#include "replication/link/inquiry.h"
#include "tests/unit/replication/link/link_bench.h"

enum { OLD = LINK_LEVEL_OF_ENCRYPTION - 1, NEW = LINK_LEVEL_OF_ENCRYPTION };

static struct bench_setting encrypting(const char *secret, const char *old_secret, bool is_wanted)
{
    return (struct bench_setting){
        .secret = secret,
        .old_secret = old_secret,
        .level = NEW,
        .encryption = link_encryption_create(slice_str(secret), slice_str(old_secret), is_wanted)};
}

/* Returns true if the connection that `dialler` opens is encrypted. Takes over both settings. */
static bool connects_encrypted(struct bench_setting dialler, struct bench_setting listener)
{
    struct bench *b = bench_open();
    struct bench_node *one = node_open(b, 1, dialler);
    struct bench_node *two = node_open(b, 2, listener);
    link_add_peer(one->links, 2, two->address);
    link_add_peer(two->links, 1, "");
    WAIT_FOR(b, both_up(one, two));
    send_text(one, 2, "there");
    send_text(two, 1, "back");
    WAIT_FOR(b, last_is(two, "there") && last_is(one, "back"));
    assert_null(strstr(one->notes, "refused"));
    bool is_encrypted = link_is_encrypted(one->links, 2);
    assert_int_equal(link_is_encrypted(two->links, 1), is_encrypted);
    bench_close(b);
    link_encryption_destroy(dialler.encryption);
    link_encryption_destroy(listener.encryption);
    return is_encrypted;
}

static void either_node_can_demand_encryption(void **state)
{
    (void)state;
    for (unsigned wishes = 0; wishes < 4; wishes++)
        assert_int_equal(connects_encrypted(encrypting("s", "", wishes & 1), encrypting("s", "", wishes & 2)), wishes != 0);
}

static void any_common_secret_gives_a_key_at_the_first_attempt(void **state)
{
    static const char *const pairs[][4] = {
        {"new", "old", "old", ""}, {"new", "old", "new", ""}, {"new", "old", "new", "old"}, {"a", "old", "b", "old"}};
    (void)state;
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        const char *const *s = pairs[i];
        assert_true(connects_encrypted(encrypting(s[0], s[1], true), encrypting(s[2], s[3], true)));
        assert_true(connects_encrypted(encrypting(s[2], s[3], true), encrypting(s[0], s[1], true)));
    }
}

static void both_sides_name_a_different_secret(void **state)
{
    struct bench_setting first = encrypting("one", "", true);
    struct bench_setting second = encrypting("two", "three", true);
    struct bench *b = bench_open();
    struct bench_node *one = node_open(b, 1, first);
    struct bench_node *two = node_open(b, 2, second);
    (void)state;
    link_add_peer(one->links, 2, two->address);
    link_add_peer(two->links, 1, "");
    WAIT_FOR(b, strstr(one->notes, LINK_SECRET_DIFFERS) && strstr(two->notes, LINK_SECRET_DIFFERS));
    assert_string_equal(link_peer_refusal(one->links, 2), LINK_SECRET_DIFFERS);
    assert_int_equal(one->ups + two->ups, 0);
    bench_close(b);
    link_encryption_destroy(first.encryption);
    link_encryption_destroy(second.encryption);
}

static void an_older_peer_is_plain_until_it_is_excluded(void **state)
{
    (void)state;
    for (int new_one_dials = 0; new_one_dials < 2; new_one_dials++) {
        struct bench_setting setting = encrypting("secret", "", true);
        struct bench *b = bench_open();
        struct bench_node *one = node_open(b, 1, setting);
        struct bench_node *two = node_open(b, 2, (struct bench_setting){.level = OLD});
        link_add_peer(one->links, 2, new_one_dials ? two->address : "");
        link_add_peer(two->links, 1, new_one_dials ? "" : one->address);
        WAIT_FOR(b, both_up(one, two));
        assert_false(link_is_encrypted(one->links, 2));
        link_encryption_exclude_older(setting.encryption);
        WAIT_FOR(b, strstr(one->notes, "supports only level 15"));
        assert_false(link_up(one->links, 2));
        bench_close(b);
        link_encryption_destroy(setting.encryption);
    }
}

/* A listener without the object behaves as if the dialler's wish had been removed on the way. */
static void a_plain_reply_from_a_current_version_is_refused(void **state)
{
    struct bench_setting setting = encrypting("secret", "", true);
    struct bench *b = bench_open();
    struct bench_node *one = node_open(b, 1, setting);
    struct bench_node *two = node_open(b, 2, (struct bench_setting){.level = NEW});
    (void)state;
    link_add_peer(one->links, 2, two->address);
    link_add_peer(two->links, 1, "");
    WAIT_FOR(b, strstr(one->notes, LINK_ENCRYPTION_MISSING));
    assert_int_equal(one->ups + two->ups, 0);
    bench_close(b);
    link_encryption_destroy(setting.encryption);
}

/* --- inquiries --- */

struct exchange {
    struct inquiries *asked;
    struct err failure;
    bool is_over, is_closed;
};

static void on_inquirer(void *self, int fd, uint16_t shard, struct slice hello)
{
    (void)shard;
    inquiry_accept(((struct exchange *)self)->asked, fd, hello);
}

static void on_request(void *self, struct slice request, const char *address, struct buf *reply)
{
    (void)self;
    (void)address;
    buf_put_slice(reply, request);
}

static void on_reply(void *arg, const struct err *failure, struct slice reply)
{
    struct exchange *x = arg;
    x->is_over = true;
    if (failure) x->failure = *failure;
    else assert_true(slice_is(reply, "request"));
}

static void on_stopped_listening(void *self)
{
    ((struct exchange *)self)->is_closed = true;
}

static struct inquiries *open_inquiries(struct bench *b, struct bench_setting s)
{
    return inquiries_open(&(struct inquiries_params){.loop = &b->loop,
                                                     .secret = slice_str(s.secret),
                                                     .old_secret = slice_str(s.old_secret),
                                                     .encryption = s.encryption,
                                                     .address = "127.0.0.1:1",
                                                     .asked = on_request});
}

/* Returns the failure of one inquiry. Takes over both settings. */
static struct err inquire(struct bench_setting dialler, struct bench_setting listener)
{
    struct bench *b = bench_open();
    struct exchange x = {.asked = open_inquiries(b, listener)};
    struct inquiries *asking = open_inquiries(b, dialler);
    struct link_listener *port = NULL;
    assert_int_equal(link_listen(&port, &b->loop, "127.0.0.1:0", on_inquirer, &x, NULL), 0);
    inquiry_send(asking, link_listener_address(port), slice_str("request"), on_reply, &x);
    WAIT_FOR(b, x.is_over);
    inquiries_close(asking);
    inquiries_close(x.asked);
    link_listener_close(port, on_stopped_listening);
    WAIT_FOR(b, x.is_closed);
    bench_close(b);
    link_encryption_destroy(dialler.encryption);
    link_encryption_destroy(listener.encryption);
    return x.failure;
}

static void inquiries_follow_the_same_rules(void **state)
{
    (void)state;
    assert_int_equal(inquire(encrypting("new", "old", true), encrypting("old", "", false)).code, 0);
    assert_int_equal(inquire(encrypting("s", "", false), encrypting("s", "", false)).code, 0);
    struct err failure = inquire(encrypting("one", "", true), encrypting("two", "", true));
    assert_int_equal(failure.code, ERR_REFUSED);
    assert_string_equal(failure.text, LINK_SECRET_DIFFERS);
    failure = inquire(encrypting("s", "", true), (struct bench_setting){.secret = "s", .old_secret = ""});
    assert_string_equal(failure.text, LINK_ENCRYPTION_MISSING);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(either_node_can_demand_encryption),
        cmocka_unit_test(any_common_secret_gives_a_key_at_the_first_attempt),
        cmocka_unit_test(both_sides_name_a_different_secret),
        cmocka_unit_test(an_older_peer_is_plain_until_it_is_excluded),
        cmocka_unit_test(a_plain_reply_from_a_current_version_is_refused),
        cmocka_unit_test(inquiries_follow_the_same_rules),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
