/* Site links and probes over real sockets on the loopback interface. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "base/mem.h"
#include "node/sites/site_link/probe.h"
#include "node/sites/site_link/site_link.h"
#include "node/sites/standby/standby.h"
#include "replication/sys/socket.h"

enum { POLL_US = 2000, POLLS_MAX = 15000 };

#define WAIT_FOR(condition)                      \
    for (int polls = 0; !(condition); polls++) { \
        assert_true(polls < POLLS_MAX);          \
        usleep(POLL_US);                         \
    }

struct end {
    struct site_link *link;
    struct site site;
    char address[SOCKET_TEXT_MAX];
    int reserved; /* listens on `address` until the link is to */
    atomic_bool echoes;
    atomic_uint refusals;
    struct buf last; /* the last message that arrived on the dialled connection */
};

static void echo(void *arg, uint32_t connection, struct part message)
{
    const struct end *e = arg;
    if (connection >= STANDBY_CONNECTION_ACCEPTED) site_link_send(e->link, connection, message);
}

static void on_arrived(void *self)
{
    struct end *e = self;
    if (atomic_load(&e->echoes)) site_link_take(e->link, echo, e);
}

static void on_note(void *self, int level, const char *line)
{
    (void)level;
    if (strstr(line, "standby peer_refused")) atomic_fetch_add(&((struct end *)self)->refusals, 1);
}

static struct end *end_open(bool echoes)
{
    struct end *e = mem_zalloc(sizeof *e);
    assert_int_equal(socket_listen("127.0.0.1:0", 8, &e->reserved, NULL), 0);
    socket_name(e->reserved, false, e->address);
    atomic_init(&e->echoes, echoes);
    e->link = site_link_open(&(struct site_link_params){e->address, 1, e, on_arrived, on_note});
    return e;
}

static struct site_link_status status_of(const struct end *e)
{
    struct site_link_status status;
    site_link_status(e->link, &status);
    return status;
}

static void release_port(struct end *e)
{
    if (e->reserved >= 0) close(e->reserved);
    e->reserved = -1;
}

static void follow(struct end *e, uint8_t secret, const char *first, const char *second)
{
    e->site.pair = 1;
    e->site.secret[0] = secret;
    snprintf(e->site.peers, sizeof e->site.peers, "%s,%s", first, second);
    site_link_follow(e->link, &e->site);
}

static void start(struct end *e, uint8_t secret, const char *first, const char *second)
{
    release_port(e);
    follow(e, secret, first, second);
    WAIT_FOR(status_of(e).listens);
}

static void end_close(struct end *e)
{
    release_port(e);
    site_link_close(e->link);
    buf_close(&e->last);
    mem_free(e);
}

static void keep(void *arg, uint32_t connection, struct part message)
{
    if (connection == STANDBY_CONNECTION_DIALLED) buf_set(&((struct end *)arg)->last, part_slice(message));
}

static bool has_received(struct end *e, struct slice wanted)
{
    site_link_take(e->link, keep, e);
    return slice_equal(buf_slice(&e->last), wanted);
}

/* Messages are dropped until the connection is open, so this one is sent again each time. */
static bool is_echoed(struct end *e, const char *text)
{
    struct blob *message = blob_copy(text, strlen(text));
    site_link_send(e->link, STANDBY_CONNECTION_DIALLED, (struct part){message, 0, message->size});
    blob_unref(message);
    return has_received(e, slice_str(text));
}

static void the_largest_message_crosses_and_the_next_peer_takes_over(void **state)
{
    struct end *a = end_open(false), *b = end_open(true), *c = end_open(true);
    struct blob *large = blob_create(STANDBY_MESSAGE_MAX);
    (void)state;
    for (uint32_t i = 0; i < large->size; i++) large->data[i] = (uint8_t)(i ^ i >> 11);
    start(a, 1, b->address, c->address);
    start(b, 1, a->address, "");
    WAIT_FOR(is_echoed(a, "first"));
    site_link_send(a->link, STANDBY_CONNECTION_DIALLED, (struct part){large, 0, large->size});
    WAIT_FOR(has_received(a, slice_of(large->data, large->size)));
    start(c, 1, a->address, "");
    site_link_follow(b->link, &(struct site){0});
    WAIT_FOR(!status_of(b).listens);
    WAIT_FOR(is_echoed(a, "second"));
    blob_unref(large);
    end_close(a), end_close(b), end_close(c);
}

static void a_peer_that_answers_nothing_is_left(void **state)
{
    struct end *a = end_open(false), *mute = end_open(false), *b = end_open(true);
    (void)state;
    start(mute, 1, a->address, "");
    start(b, 1, a->address, "");
    start(a, 1, mute->address, b->address);
    WAIT_FOR(is_echoed(a, "anybody?"));
    end_close(a), end_close(mute), end_close(b);
}

static void a_wrong_secret_is_refused_until_it_is_changed(void **state)
{
    struct end *a = end_open(false), *b = end_open(true);
    (void)state;
    start(b, 1, a->address, "");
    start(a, 2, b->address, "");
    WAIT_FOR(strstr(status_of(a).dial_failure.text, "different secret") && atomic_load(&b->refusals));
    assert_false(is_echoed(a, "early"));
    follow(a, 1, b->address, "");
    WAIT_FOR(is_echoed(a, "late"));
    assert_int_equal(atomic_load(&b->refusals), 1);
    end_close(a), end_close(b);
}

static void a_port_that_is_taken_is_tried_again(void **state)
{
    struct end *a = end_open(false), *b = end_open(false);
    (void)state;
    follow(a, 1, b->address, "");
    WAIT_FOR(status_of(a).listen_failure.code);
    release_port(a);
    WAIT_FOR(status_of(a).listens && !status_of(a).listen_failure.code);
    end_close(a), end_close(b);
}

/* Returns -1 if the request was echoed, or the failure. */
static int probe(const char *first, const char *second, uint8_t secret)
{
    struct site_peers peers = {.count = second ? 2 : 1};
    struct buf reply = {0};
    enum site_failure failure;
    struct err err;
    snprintf(peers.addresses[0], SITE_ADDRESS_SIZE, "%s", first);
    snprintf(peers.addresses[1], SITE_ADDRESS_SIZE, "%s", second ? second : "");
    bool answered = site_probe(&peers, (uint8_t[SITE_SECRET_SIZE]){secret}, slice_str("who"), &reply, &failure, &err);
    assert_true(slice_is(buf_slice(&reply), answered ? "who" : ""));
    buf_close(&reply);
    return answered ? -1 : (int)failure;
}

struct greeter {
    int listener;
    const char *greeting;
};

static void *greet_once(void *arg)
{
    const struct greeter *g = arg;
    char bytes[256];
    CHECK(poll(&(struct pollfd){.fd = g->listener, .events = POLLIN}, 1, -1) == 1);
    int fd = accept(g->listener, NULL, NULL);
    CHECK(write(fd, g->greeting, strlen(g->greeting)) > 0);
    while (read(fd, bytes, sizeof bytes) > 0) {
    }
    close(fd);
    return NULL;
}

static int probe_greeter(const struct end *e, const char *greeting)
{
    struct greeter greeter = {e->reserved, greeting};
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, greet_once, &greeter), 0);
    int result = probe(e->address, NULL, 1);
    pthread_join(thread, NULL);
    return result;
}

static void a_probe_tells_the_failures_apart(void **state)
{
    struct end *site = end_open(true), *other = end_open(false);
    (void)state;
    assert_int_equal(probe_greeter(other, "HTTP/1.1 400"), SITE_NOT_A_SITE);
    assert_int_equal(probe_greeter(other, "WARRENSITE\2\n"), SITE_OTHER_VERSION);
    release_port(other);
    start(site, 1, other->address, "");
    assert_int_equal(probe(other->address, NULL, 1), SITE_UNREACHABLE);
    assert_int_equal(probe(other->address, site->address, 2), SITE_WRONG_SECRET);
    assert_int_equal(probe(other->address, site->address, 1), -1);
    end_close(site), end_close(other);
}

static void a_mailbox_is_bounded(void **state)
{
    struct site_mailbox m;
    struct part message = {blob_create(STANDBY_MESSAGE_MAX), 0, STANDBY_MESSAGE_MAX};
    unsigned count = 0;
    (void)state;
    site_mailbox_init(&m);
    while (site_mailbox_put(&m, 1, message)) assert_true(++count <= SITE_MAILBOX_MAX / STANDBY_MESSAGE_MAX);
    site_mailbox_take(&m, NULL, NULL);
    assert_true(site_mailbox_put(&m, 1, message));
    site_mailbox_close(&m);
    assert_int_equal(atomic_load(&message.blob->references), 1);
    blob_unref(message.blob);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_largest_message_crosses_and_the_next_peer_takes_over),
        cmocka_unit_test(a_peer_that_answers_nothing_is_left),
        cmocka_unit_test(a_wrong_secret_is_refused_until_it_is_changed),
        cmocka_unit_test(a_port_that_is_taken_is_tried_again),
        cmocka_unit_test(a_probe_tells_the_failures_apart),
        cmocka_unit_test(a_mailbox_is_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
