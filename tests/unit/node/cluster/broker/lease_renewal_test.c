/* How long a message through an exchange waits for a lease, on a node with two shards whose peers the test plays. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/cluster/broker/broker_internal.h"
#include "node/cluster/broker/lease_renewal.h"
#include "node/queue/client/protocol.h"
#include "node/queue/port/port_internal.h"
#include "router/members.h"
#include "router/members_internal.h"
#include "router/route.h"
#include "router/topology_internal.h"

enum { SELF = 1, LEADER = 2, FOLLOWER = 3, VOTERS = 1 << SELF | 1 << LEADER | 1 << FOLLOWER, TERM = 5 };
enum { SHARDS = 2, ROUND_TRIP_MS = 7, TIMEOUT_MS = 60000, MESSAGES = 20 };

struct bench {
    struct session session; /* first, so that on_reply() finds the bench */
    struct broker shards[SHARDS];
    struct broker_io io;
    struct leader leaders[1];
    uint64_t now_ms;
    struct mail *replies[FOLLOWER + 1]; /* by sender: on their way to this node */
    bool has_posted, is_waiting;
};

static void on_reply(struct session *s, uint16_t channel, const struct backend_reply *reply)
{
    (void)channel;
    assert_int_equal(reply->reply_code, 0);
    ((struct bench *)s)->is_waiting = false;
}

static void reply_to_request(void *self, uint8_t node, struct slice head, const struct part *parts, uint32_t count)
{
    (void)parts, (void)count;
    struct bench *b = self;
    struct blob *blob = blob_copy(head.data, head.size);
    struct mail *m = mail_decode(blob, 0, blob->size);
    blob_unref(blob);
    assert_int_equal(m->type, MAIL_LEASE_REQUEST);
    assert_null(b->replies[node]);
    m->type = MAIL_LEASE_REPLY;
    m->node = node;
    m->term = TERM;
    m->lease.nodes = node == LEADER ? VOTERS : 0;
    b->replies[node] = m;
}

static void post(void *self, uint16_t shard, struct mail *m)
{
    struct bench *b = self;
    lease_renewal_mail(&b->shards[shard], m, true);
    mail_destroy(m);
    b->has_posted = true;
}

static bool is_connected(void *self, uint8_t node)
{
    (void)self;
    return node == LEADER || node == FOLLOWER;
}

/* Mail from a sibling wakes a shard, so it takes no time. */
static void turn(struct bench *b)
{
    do {
        b->has_posted = false;
        for (struct broker *shard = b->shards; shard < b->shards + SHARDS; shard++) {
            lease_renewal_turn(shard);
            topology_lease_turn(shard);
        }
    } while (b->has_posted);
}

static void pass_one_ms(struct bench *b)
{
    b->now_ms++;
    for (int shard = 0; shard < SHARDS; shard++) b->shards[shard].now_ms = b->now_ms;
    for (int node = LEADER; node <= FOLLOWER; node++) {
        if (!b->replies[node] || b->now_ms < b->replies[node]->lease.time_ms + ROUND_TRIP_MS) continue;
        lease_renewal_mail(&b->shards[0], b->replies[node], false);
        mail_destroy(b->replies[node]);
        b->replies[node] = NULL;
    }
    turn(b);
}

/* Returns how long a message that arrives now is held. */
static uint64_t publish(struct bench *b, uint16_t shard)
{
    static const struct session_protocol protocol = {.reply = on_reply};
    const struct route route = {0};
    uint64_t arrived_ms = b->now_ms;
    struct broker_connection *connection = broker_connection_open(&b->shards[shard]);
    b->session.protocol = &protocol;
    broker_connection_attach(connection, &b->session, NULL, NULL);
    const struct backend *backend = broker_connection_backend(connection);
    struct backend_channel *channel = backend->channel_open(backend->self, 1);
    b->is_waiting = backend->judge_route(backend->self, &route, arrived_ms, false) == ROUTE_WAITS;
    if (b->is_waiting) backend->await_route(backend->self, channel, &route);
    turn(b);
    while (b->is_waiting && b->now_ms < arrived_ms + TIMEOUT_MS) pass_one_ms(b);
    backend->channel_close(backend->self, channel);
    broker_connection_close(connection);
    return b->now_ms - arrived_ms;
}

static int set_up(void **state)
{
    struct bench *b = mem_zalloc(sizeof *b);
    b->io = (struct broker_io){.self = b, .send = reply_to_request, .post = post, .connected = is_connected};
    b->leaders[0] = (struct leader){.node = LEADER, .term = TERM};
    b->now_ms = TIMEOUT_MS;
    for (int i = 0; i < SHARDS; i++) {
        struct broker *shard = &b->shards[i];
        shard->params = (struct broker_params){.node = SELF,
                                               .shard = i,
                                               .shard_count = SHARDS,
                                               .group_count = 1,
                                               .topology = topology_create(1),
                                               .question_timeout_ms = TIMEOUT_MS};
        shard->params.topology->members->level = LEVEL_OF_VERSION_1_3;
        shard->io = &b->io;
        shard->leaders = b->leaders;
        shard->hosts = (struct host **)mem_zalloc(sizeof *shard->hosts);
        ports_open(shard);
        lease_renewal_open(shard);
    }
    pass_one_ms(b);
    *state = b;
    return 0;
}

static int tear_down(void **state)
{
    struct bench *b = *state;
    for (int node = LEADER; node <= FOLLOWER; node++)
        if (b->replies[node]) mail_destroy(b->replies[node]);
    for (struct broker *shard = b->shards; shard < b->shards + SHARDS; shard++) {
        lease_renewal_close(shard);
        ports_close(shard);
        topology_destroy(shard->params.topology);
        mem_free((void *)shard->hosts);
    }
    mem_free(b);
    return 0;
}

static void pause_for(struct bench *b, uint64_t ms)
{
    while (ms--) pass_one_ms(b);
}

static void a_message_within_two_seconds_of_the_last_does_not_wait(void **state)
{
    static const uint64_t pauses_ms[] = {1, 449, 999, 1000, 1001, 999, 2000};
    struct bench *b = *state;
    for (int shard = 0; shard < SHARDS; shard++) {
        pause_for(b, TIMEOUT_MS);
        assert_int_equal(publish(b, shard), ROUND_TRIP_MS);
        for (size_t i = 0; i < MESSAGES; i++) {
            pause_for(b, pauses_ms[i % (sizeof pauses_ms / sizeof *pauses_ms)]);
            assert_int_equal(publish(b, shard), 0);
        }
    }
}

static void no_pause_costs_more_than_one_round_trip(void **state)
{
    struct bench *b = *state;
    for (int shard = 0; shard < SHARDS; shard++)
        for (uint64_t pause_ms = 2000; pause_ms < 4000; pause_ms += 13) {
            pause_for(b, pause_ms);
            assert_true(publish(b, shard) <= ROUND_TRIP_MS);
        }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_message_within_two_seconds_of_the_last_does_not_wait, set_up, tear_down),
        cmocka_unit_test_setup_teardown(no_pause_costs_more_than_one_round_trip, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
