/* Who waits behind a large delivery to another node: its own port, and other large ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/queue/leader/leader_internal.h"
#include "tests/sim/disk.h"

enum { SELF = 1, OTHER = 2, GROUP = 5, SMALL = 100, LARGE = 8 << 20 };

/* A leader, and a link on which large frames stay until the test lets them go. */
struct bench {
    struct broker broker;
    struct host host;
    struct broker_io io;
    struct mail *outbox_nodes[BROKER_NODES_MAX], *outbox_shards[1];
    struct effects effects;
    struct disk *disk;
    struct executor reads;
    struct job *read;
    struct blob *body;
    uint64_t usual, bulk; /* bytes that wait */
    char sent[64];        /* of each frame "u" or "b" for its way, then the ports of its effects */
};

static uint64_t *waiting(struct bench *b, uint64_t way)
{
    assert_true(way == GROUP || way == mail_bulk_way(GROUP));
    return way == GROUP ? &b->usual : &b->bulk;
}

static void on_send(void *self, uint8_t node, struct slice head, const struct part *parts, uint32_t count)
{
    struct bench *b = self;
    struct blob *frame = blob_create(head.size + (count ? parts->size : 0));
    memcpy(frame->data, head.data, head.size);
    struct mail *m = mail_decode(frame, 0, frame->size);
    uint64_t *bytes = waiting(b, mail_way(head));
    assert_int_equal(node, OTHER);
    if (*bytes || frame->size > BULK_BYTES) *bytes += frame->size;
    b->sent[strlen(b->sent)] = bytes == &b->bulk ? 'b' : 'u';
    for (size_t i = 0; i < m->effects.count; i++) b->sent[strlen(b->sent)] = (char)('0' + port_id_counter(m->effects.items[i].port));
    mail_destroy(m);
    blob_unref(frame);
}

static uint64_t queued_large(void *self, uint8_t node, uint64_t way)
{
    (void)node;
    return *waiting(self, way);
}

static uint64_t queued(void *self, uint8_t node, uint32_t group)
{
    return queued_large(self, node, group);
}

static void keep_read(struct executor *reads, struct job *job)
{
    LIST_ITEM(reads, struct bench, reads)->read = job;
}

static int set_up(void **state)
{
    struct bench *b = mem_zalloc(sizeof *b);
    b->io = (struct broker_io){.self = b, .send = on_send, .queued = queued, .queued_large = queued_large};
    b->broker = (struct broker){.params = {.node = SELF, .shard_count = 1}, .io = &b->io};
    b->host = (struct host){.broker = &b->broker, .id = GROUP, .outbox_nodes = b->outbox_nodes, .outbox_shards = b->outbox_shards};
    b->disk = disk_create();
    b->reads.submit = keep_read;
    assert_int_equal(
        store_open(&b->host.store,
                   &(struct store_params){.fs = disk_fs(b->disk), .read_executor = &b->reads, .directory = "/group"},
                   NULL),
        0);
    b->host.queues = queue_machine_create(GROUP, b->host.store);
    list_init(&b->broker.awake);
    list_init(&b->host.awake_link);
    list_init(&b->host.held_backlogs);
    effects_init(&b->effects);
    b->body = blob_create(LARGE);
    *state = b;
    return 0;
}

static int tear_down(void **state)
{
    struct bench *b = *state;
    load_abandon(&b->host);
    bulk_close(&b->host);
    queue_machine_destroy(b->host.queues);
    store_close(b->host.store);
    disk_destroy(b->disk);
    effects_close(&b->effects);
    blob_unref(b->body);
    mem_free(b);
    return 0;
}

static void deliver(struct bench *b, uint32_t port, uint32_t size)
{
    effects_add(&b->effects, EFFECT_DELIVER, port_id(OTHER, 1, port))->content = (struct part){b->body, 0, size};
}

static void confirm(struct bench *b, uint32_t port)
{
    effects_add(&b->effects, EFFECT_APPLIED, port_id(OTHER, 1, port));
}

static void sends(struct bench *b, const char *frames)
{
    carry_effects(&b->host, &b->effects);
    effects_clear(&b->effects);
    assert_string_equal(b->sent, frames);
    memset(b->sent, 0, sizeof b->sent);
}

static void welcome(struct bench *b, uint32_t port)
{
    carry_welcome(&b->host, port_id(OTHER, 1, port), &b->effects);
    effects_clear(&b->effects);
}

static void confirms_and_small_deliveries_of_other_ports_pass(void **state)
{
    deliver(*state, 1, LARGE);
    confirm(*state, 2);
    deliver(*state, 3, SMALL);
    sends(*state, "b1u23");
}

static void a_port_keeps_its_order_until_the_way_is_empty(void **state)
{
    struct bench *b = *state;
    deliver(b, 1, SMALL);
    deliver(b, 1, BULK_BYTES + 1);
    confirm(b, 1);
    sends(b, "u1b11");
    deliver(b, 1, SMALL);
    sends(b, "b1");
    welcome(b, 1);
    sends(b, "b");
    b->bulk = 0;
    confirm(b, 1);
    sends(b, "u1");
}

static void a_large_one_does_not_pass_a_large_frame_of_small_ones(void **state)
{
    deliver(*state, 1, BULK_BYTES);
    deliver(*state, 1, BULK_BYTES);
    deliver(*state, 1, LARGE);
    sends(*state, "u11u1");
}

static void what_is_repeated_after_a_hello_is_passed_too(void **state)
{
    deliver(*state, 1, LARGE);
    welcome(*state, 1);
    confirm(*state, 2);
    sends(*state, "b1u2");
}

static void a_full_way_gets_no_more_deliveries(void **state)
{
    struct bench *b = *state;
    deliver(b, 1, LARGE);
    deliver(b, 1, SMALL);
    deliver(b, 2, LARGE);
    sends(b, "b1");
    load_turn(&b->host);
    sends(b, "");
}

/* Otherwise the port's chunks would keep the turns of its shard's large messages until the damage is resolved. */
static void confirms_pass_an_unreadable_delivery(void **state)
{
    struct bench *b = *state;
    b->host.unreadable_noted_ms = 1;
    effects_add(&b->effects, EFFECT_DELIVER, port_id(OTHER, 1, 1))->location =
        (struct location){.segment = 9, .size = SMALL};
    confirm(b, 1);
    sends(b, "");
    b->read->run(b->read);
    b->read->done(b->read);
    sends(b, "u1");
    deliver(b, 1, SMALL);
    effects_add(&b->effects, EFFECT_REPLY, port_id(OTHER, 1, 1));
    sends(b, "");
    effects_add(&b->effects, EFFECT_REFUSED, port_id(OTHER, 1, 1));
    confirm(b, 1);
    sends(b, "u11");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(confirms_and_small_deliveries_of_other_ports_pass, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_port_keeps_its_order_until_the_way_is_empty, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_large_one_does_not_pass_a_large_frame_of_small_ones, set_up, tear_down),
        cmocka_unit_test_setup_teardown(what_is_repeated_after_a_hello_is_passed_too, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_full_way_gets_no_more_deliveries, set_up, tear_down),
        cmocka_unit_test_setup_teardown(confirms_pass_an_unreadable_delivery, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
