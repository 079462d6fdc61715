/* A shard sends no more than the shortest disk of the cluster has granted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/queue/port/disk_credit.h"
#include "node/queue/port/port_internal.h"

enum { NEAR = 1, FAR = 2, NODES = 2, SHORT_BYTES = 1 << 20, LONG_BYTES = 1 << 30, MESSAGE_BYTES = 1 << 10, ROUNDS = 200 };

struct test_node {
    struct test_node *peer;
    struct broker broker;
    struct broker_io io;
    uint64_t grantable;
    bool hangs;
};

static void send_mail(void *self, uint8_t node, struct slice head, const struct part *parts, uint32_t part_count)
{
    struct test_node *peer = ((struct test_node *)self)->peer;
    struct buf frame = {0};
    assert_int_equal(node, peer->broker.params.node);
    buf_put_slice(&frame, head);
    for (uint32_t i = 0; i < part_count; i++) buf_put_slice(&frame, part_slice(parts[i]));
    struct blob *blob = blob_copy(frame.data, frame.size);
    if (!peer->hangs) disk_credit_mail(&peer->broker, mail_decode(blob, 0, blob->size));
    blob_unref(blob);
    buf_close(&frame);
}

static bool is_connected(void *self, uint8_t node)
{
    return node == ((struct test_node *)self)->peer->broker.params.node;
}

static struct disk_offer offer(void *self)
{
    return (struct disk_offer){.grantable = ((struct test_node *)self)->grantable};
}

/* The state is the node NEAR, whose disk is long. That of its peer is short. */
static int setup(void **state)
{
    struct test_node *nodes = *state = mem_zalloc(NODES * sizeof *nodes);
    for (unsigned i = 0; i < NODES; i++) {
        struct test_node *m = &nodes[i];
        m->peer = &nodes[1 - i];
        m->grantable = i ? SHORT_BYTES : LONG_BYTES;
        m->io = (struct broker_io){.self = m, .send = send_mail, .connected = is_connected, .disk_offer = offer};
        m->broker.params = (struct broker_params){.node = i ? FAR : NEAR, .shard_count = 1, .group_count = 2};
        m->broker.io = &m->io;
        m->broker.now_ms = 1;
        ports_open(&m->broker);
    }
    disk_credit_node_up(&nodes->broker, FAR);
    return 0;
}

static int teardown(void **state)
{
    struct test_node *nodes = *state;
    for (unsigned i = 0; i < NODES; i++) ports_close(&nodes[i].broker);
    mem_free(nodes);
    return 0;
}

/* Returns the bytes that the shard may send while it renews its grants again and again. */
static uint64_t charge_all(struct broker *b)
{
    uint64_t charged = 0;
    for (unsigned round = 0; round < ROUNDS; round++) {
        while (charged <= SHORT_BYTES && disk_credit_charge(b, 1, MESSAGE_BYTES)) charged += MESSAGE_BYTES;
        disk_credit_flush(b);
    }
    return charged;
}

static void the_shortest_disk_bounds_what_is_under_way(void **state)
{
    struct test_node *near = *state;
    assert_int_equal(charge_all(&near->broker), SHORT_BYTES);
    assert_int_equal(disk_credit_shortest_node(&near->broker), FAR);
}

static void settled_bytes_are_granted_again_only_if_the_disk_has_them(void **state)
{
    struct test_node *near = *state;
    disk_credit_settle(&near->broker, charge_all(&near->broker));
    near->peer->grantable = SHORT_BYTES / 4;
    assert_int_equal(charge_all(&near->broker), SHORT_BYTES / 4);
}

static void a_node_that_hangs_stops_nobody_for_long(void **state)
{
    struct test_node *near = *state;
    near->peer->hangs = true;
    assert_in_range(charge_all(&near->broker), 1, SHORT_BYTES / 2);
    near->broker.now_ms += 2000;
    disk_credit_tick(&near->broker);
    assert_true(disk_credit_is_silent(&near->broker, FAR));
    assert_true(disk_credit_charge(&near->broker, 1, SHORT_BYTES));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_shortest_disk_bounds_what_is_under_way, setup, teardown),
        cmocka_unit_test_setup_teardown(settled_bytes_are_granted_again_only_if_the_disk_has_them, setup, teardown),
        cmocka_unit_test_setup_teardown(a_node_that_hangs_stops_nobody_for_long, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
