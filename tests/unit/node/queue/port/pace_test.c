/* What is on its way to a node is bounded over all ports; the rest goes as answers come, and nobody is passed over. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/queue/machine/port_table.h"
#include "node/queue/port/key_order.h"
#include "node/queue/port/port_internal.h"

enum {
    NEAR = 1,
    FAR = 2,
    GROUP = 1,
    GROUPS = 2,
    BOUND = 1000 << 10,
    SMALL = 100 << 10,
    LARGE = 4 * SMALL,
    PORTS_MAX = 4
};

struct bench {
    struct broker broker;
    struct broker_io io;
    struct leader leaders[GROUPS];
    struct port *ports[PORTS_MAX];
    unsigned count;
    uint64_t posted[64]; /* ports in the order in which their chunks went */
    unsigned posted_count;
};

static void on_send(void *self, uint8_t node, struct slice head, const struct part *parts, uint32_t part_count)
{
    struct bench *b = self;
    assert_int_equal(node, FAR);
    if (!part_count) return; /* a hello */
    struct mail *m = mail_decode(parts->blob, parts->offset, parts->size);
    assert_null(m); /* a chunk is no mail: the head is */
    uint64_t port;
    memcpy(&port, head.data + 16, sizeof port);
    b->posted[b->posted_count++] = port;
}

static struct bench *setup(unsigned ports)
{
    struct bench *b = mem_zalloc(sizeof *b);
    b->io = (struct broker_io){.self = b, .send = on_send};
    b->broker.params = (struct broker_params){
        .node = NEAR, .shard_count = 1, .group_count = GROUPS, .pace_bytes = BOUND, .topology = topology_create(1)};
    b->broker.io = &b->io;
    b->broker.leaders = b->leaders;
    b->leaders[GROUP] = (struct leader){.node = FAR, .term = 1};
    ports_open(&b->broker);
    for (b->count = 0; b->count < ports; b->count++) {
        struct port *p = b->ports[b->count] = port_open(&b->broker, GROUP, PORT_OF_CHANNEL);
        p->state = PORT_HELLO_SENT;
        list_remove(&p->dirty_link);
        port_welcomed(p);
    }
    return b;
}

static void teardown(struct bench *b)
{
    ports_close(&b->broker);
    topology_destroy(b->broker.params.topology);
    mem_free(b);
}

static void write_chunk(struct bench *b, unsigned port, uint32_t size)
{
    struct port *p = b->ports[port];
    p->last_number++;
    struct blob *chunk = blob_create(size);
    memset(chunk->data, 0, size);
    admission_add(p, chunk);
    if (p->state == PORT_SYNCED) pace_post(p);
}

static void answer(struct bench *b, unsigned port, uint64_t number)
{
    port_effect(b->ports[port], &(struct effect){.type = EFFECT_APPLIED, .number = number});
    pace_turn(&b->broker);
}

static void no_more_is_on_its_way_than_the_bound(void **state)
{
    (void)state;
    struct bench *b = setup(1);
    for (unsigned i = 0; i < 30; i++) write_chunk(b, 0, SMALL);
    assert_int_equal(b->posted_count, BOUND / SMALL);
    answer(b, 0, 3);
    assert_int_equal(b->posted_count, BOUND / SMALL + 3);
    answer(b, 0, 13);
    answer(b, 0, 23);
    assert_int_equal(b->posted_count, 30);
    assert_false(pace_has_work(&b->broker));
    teardown(b);
}

static void the_bound_is_shared_and_ports_take_turns(void **state)
{
    (void)state;
    struct bench *b = setup(3);
    for (unsigned i = 0; i < 15; i++) write_chunk(b, 0, SMALL);
    for (unsigned i = 0; i < 5; i++) write_chunk(b, 1, SMALL);
    for (unsigned i = 0; i < 5; i++) write_chunk(b, 2, SMALL);
    assert_int_equal(b->posted_count, BOUND / SMALL);
    answer(b, 0, 6);
    const unsigned order[] = {0, 1, 2, 0, 1, 2};
    for (unsigned i = 0; i < 6; i++) assert_true(b->posted[BOUND / SMALL + i] == b->ports[order[i]]->id);
    teardown(b);
}

static void small_ones_do_not_wait_for_large_ones(void **state)
{
    (void)state;
    struct bench *b = setup(2);
    for (unsigned i = 0; i < 10; i++) write_chunk(b, 0, LARGE);
    assert_int_equal(b->posted_count, 3); /* one may begin while there is room */
    write_chunk(b, 1, SMALL);
    assert_int_equal(b->posted_count, 4);
    teardown(b);
}

/* A transaction can have that many publishes. If the reply were lost, the next WELCOME would confirm a refused one. */
static void no_chunk_makes_the_group_forget_an_unanswered_refusal(void **state)
{
    (void)state;
    struct bench *b = setup(1);
    struct port *p = b->ports[0];
    write_chunk(b, 0, 1);
    port_tag(p, 1);
    p->last_number = PORT_REFUSED_KEPT - 1;
    for (uint64_t tag = 2; tag <= 5; tag++) {
        write_chunk(b, 0, 1);
        port_tag(p, tag);
    }
    assert_int_equal(b->posted_count, 3); /* The third follows command PORT_REFUSED_KEPT. */
    assert_false(pace_has_work(&b->broker));
    answer(b, 0, 1);
    assert_int_equal(b->posted_count, 4);
    answer(b, 0, PORT_REFUSED_KEPT);
    assert_int_equal(b->posted_count, 5);
    teardown(b);
}

/* The link broke: nothing that went counts, and it goes again at the same pace. */
static void what_goes_again_is_paced(void **state)
{
    (void)state;
    struct bench *b = setup(2);
    for (unsigned i = 0; i < 30; i++) write_chunk(b, i % 2, SMALL);
    for (unsigned i = 0; i < 2; i++) port_hello_soon(b->ports[i]);
    b->posted_count = 0;
    pace_turn(&b->broker);
    assert_int_equal(b->posted_count, 0);
    for (unsigned i = 0; i < 2; i++) {
        b->ports[i]->state = PORT_HELLO_SENT;
        port_welcomed(b->ports[i]);
    }
    assert_int_equal(b->posted_count, BOUND / SMALL);
    answer(b, 0, 15); /* also what had gone the first time and was not asked for again */
    answer(b, 1, 15);
    assert_int_equal(b->broker.ports->sent_bytes, 0);
    assert_int_equal(b->broker.ports->paces[FAR].posted[PACE_SMALL_LANE], 0);
    teardown(b);
}

static void clients_share_what_a_node_holds_for_them(void **state)
{
    (void)state;
    struct bench *b = setup(2);
    struct broker_connection connections[2] = {{.broker = &b->broker}, {.broker = &b->broker}};
    const int64_t many = BROKER_CONNECTION_BYTES_MAX, few = 1 << 10;
    connection_count_unanswered(&connections[0], many);
    connection_count_unanswered(&connections[1], few);
    b->broker.ports->sent_bytes = (uint64_t)(many + few);
    assert_false(broker_connection_congested(&connections[0]));
    b->broker.ports->sent_bytes = BROKER_UNANSWERED_MAX + (uint64_t)few; /* others have left much behind */
    assert_true(broker_connection_congested(&connections[0]));
    assert_false(broker_connection_congested(&connections[1]));
    connection_count_unanswered(&connections[0], -many);
    assert_false(broker_connection_congested(&connections[0]));
    connection_count_unanswered(&connections[1], -few);
    assert_int_equal(b->broker.ports->unanswered_connections, 0);
    b->broker.ports->sent_bytes = 0;
    teardown(b);
}

/* What is under way when the disk's alarm comes is written after it. */
static void clients_have_less_under_way_when_the_disk_has_little_room(void **state)
{
    (void)state;
    struct bench *b = setup(1);
    struct broker_connection connection = {.broker = &b->broker};
    const uint64_t room = 512 << 10;
    connection_count_unanswered(&connection, (int64_t)room + 1);
    b->broker.ports->sent_bytes = room + 1;
    assert_false(broker_connection_congested(&connection));
    broker_bound_unanswered(&b->broker, room);
    assert_true(broker_connection_congested(&connection));
    connection_count_unanswered(&connection, -1);
    b->broker.ports->sent_bytes = room;
    assert_false(broker_connection_congested(&connection));
    broker_bound_unanswered(&b->broker, 0);
    connection_count_unanswered(&connection, -(int64_t)room);
    b->broker.ports->sent_bytes = 0;
    teardown(b);
}

/* What health checks go by: clients had better go elsewhere. */
static void a_leader_that_answers_nothing_is_noticed(void **state)
{
    (void)state;
    struct bench *b = setup(1);
    const uint64_t patience_ms = REACH_SILENT_MS + BOUND / REACH_BYTES_A_MS;
    b->broker.now_ms = 100000;
    assert_int_equal(broker_cut_off_from(&b->broker), 0); /* nobody has asked it anything */
    write_chunk(b, 0, SMALL);
    write_chunk(b, 0, SMALL);
    b->broker.now_ms += REACH_SILENT_MS;
    assert_int_equal(broker_cut_off_from(&b->broker), 0);
    b->broker.now_ms += patience_ms;
    assert_int_equal(broker_cut_off_from(&b->broker), FAR);
    answer(b, 0, 1); /* slow, but it moves */
    assert_int_equal(broker_cut_off_from(&b->broker), 0);
    b->broker.now_ms += patience_ms;
    assert_int_equal(broker_cut_off_from(&b->broker), FAR);
    answer(b, 0, 2);
    b->broker.now_ms += patience_ms;
    assert_int_equal(broker_cut_off_from(&b->broker), 0);
    teardown(b);
}

/* Else it would be sent again as often, and never arrive on a slow line. */
static void a_large_chunk_has_the_time_that_it_needs(void **state)
{
    (void)state;
    enum { HUGE_CHUNK = 128 << 20 };
    struct bench *b = setup(1);
    struct port *p = b->ports[0];
    port_look_at_silence(p);
    write_chunk(b, 0, HUGE_CHUNK);
    b->broker.now_ms += 2 * PORT_SILENCE_MS;
    port_look_at_silence(p);
    assert_int_equal(p->state, PORT_SYNCED);
    b->broker.now_ms += HUGE_CHUNK / REACH_BYTES_A_MS;
    port_look_at_silence(p);
    assert_int_equal(p->state, PORT_UNSYNCED);
    teardown(b);
}

static void write_ack(struct bench *b, unsigned port)
{
    write_chunk(b, port, 1);
    b->ports[port]->prompt_up_to = 1;
    b->ports[port]->last_settlement = b->ports[port]->last_number;
}

static void keys_wait_for_the_acks_of_another_port(void **state)
{
    (void)state;
    struct bench *b = setup(2);
    write_ack(b, 0);
    key_order_follow(b->ports[1], b->ports[0]);
    write_chunk(b, 1, 1);
    write_ack(b, 1);
    key_order_follow(b->ports[0], b->ports[1]);
    write_chunk(b, 0, 1);
    assert_int_equal(b->posted_count, 1);
    answer(b, 0, 1);
    answer(b, 1, 1);
    assert_int_equal(b->posted_count, 3);
    port_free(b->ports[1]);
    pace_turn(&b->broker);
    assert_int_equal(b->posted_count, 4);
    teardown(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_wait_for_the_acks_of_another_port),
        cmocka_unit_test(no_more_is_on_its_way_than_the_bound),
        cmocka_unit_test(the_bound_is_shared_and_ports_take_turns),
        cmocka_unit_test(small_ones_do_not_wait_for_large_ones),
        cmocka_unit_test(no_chunk_makes_the_group_forget_an_unanswered_refusal),
        cmocka_unit_test(what_goes_again_is_paced),
        cmocka_unit_test(clients_share_what_a_node_holds_for_them),
        cmocka_unit_test(clients_have_less_under_way_when_the_disk_has_little_room),
        cmocka_unit_test(a_leader_that_answers_nothing_is_noticed),
        cmocka_unit_test(a_large_chunk_has_the_time_that_it_needs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
