/* Chunks on their way into a group: which may pass which. */
#include "node/queue/leader/leader_internal.h"
#include "node/queue/leader/meta_wait.h"
#include "replication/group/group_internal.h"
#include "router/members_internal.h"
#include "router/topology_internal.h"
#include "tests/unit/replication/group/group_bench.h"

enum {
    PIECE = 1000,
    LARGE = 5 * PIECE,
    SMALL = 100,
    PEER = 2,
    CONSUMER = 4, /* the port that has had a delivery */
    SEEN_MAX = 16,
    NAME_AT = CHUNK_HEADER_SIZE,
    PER_PORT = 10 /* a chunk's name is port * PER_PORT + number */
};

static struct seen {
    uint32_t names[SEEN_MAX];
    size_t count;
} seen;

static void look(void *self, const struct entry *e, struct effects *effects)
{
    struct entry_cursor cursor;
    struct part chunk;
    apply(self, e, effects);
    assert_int_equal(entry_cursor_init(&cursor, e), 0);
    while (entry_cursor_next(&cursor, &chunk)) {
        assert_in_range(seen.count, 0, SEEN_MAX - 1);
        memcpy(&seen.names[seen.count++], chunk.blob->data + chunk.offset + NAME_AT, sizeof *seen.names);
    }
}

static const struct machine_ops looking = {
    .apply = look, .checkpoint = write_nothing, .checkpoint_done = on_written, .deadline_ms = machine_deadline};

/* Of a broker a host needs little as long as nobody is to be answered. */
struct place {
    struct bench *bench;
    struct broker broker;
    struct effects effects;
    struct host *host;
};

static int set_up_host(void **state)
{
    struct place *p = mem_zalloc(sizeof *p);
    void *bench;
    set_up(&bench);
    seen = (struct seen){0};
    p->bench = bench;
    p->bench->params.machine = (struct machine){&looking, bench};
    p->bench->params.piece_bytes = PIECE;
    open_and_lead(p->bench);
    acknowledge(p->bench, PEER);
    p->broker.params.shard_count = p->broker.params.group_count = 1;
    p->broker.params.topology = topology_create(1);
    list_init(&p->broker.awake);
    p->broker.hosts = &p->host;
    effects_init(&p->effects);
    p->host = host_open(&p->broker, p->bench->group, p->bench->store, NULL, NULL, &p->effects);
    host_leading(p->host, status(bench).term, true);
    *state = p;
    return 0;
}

static int tear_down_host(void **state)
{
    struct place *p = *state;
    void *bench = p->bench;
    host_close(p->host);
    topology_destroy((struct topology *)p->broker.params.topology);
    effects_close(&p->effects);
    tear_down(&bench);
    mem_free(p);
    return 0;
}

static void send_commands(struct place *p, uint32_t port, uint32_t number, uint32_t size, uint32_t count)
{
    struct chunk_writer w = {0};
    uint32_t name = port * PER_PORT + number;
    chunk_writer_begin(&w, port, 0, 0);
    buf_put_le32(&w.bytes, name);
    while (w.bytes.size < size) buf_put_u8(&w.bytes, 0);
    w.count = count;
    struct blob *blob = chunk_writer_finish(&w, port == CONSUMER);
    chunk_writer_close(&w);
    struct mail *m = mail_create(MAIL_CHUNK);
    m->port = port;
    m->term = status(p->bench).term;
    m->part = (struct part){blob, 0, size};
    host_mail(p->host, m);
}

static void send(struct place *p, uint32_t port, uint32_t number, uint32_t size)
{
    send_commands(p, port, number, size, 1);
}

/* Returns a chunk of the leader itself. Its name is its number. */
static struct blob *system_chunk(uint32_t number, uint32_t size)
{
    struct chunk_writer w = {0};
    chunk_writer_begin(&w, 0, 0, 0);
    buf_put_le32(&w.bytes, number);
    while (w.bytes.size < size) buf_put_u8(&w.bytes, 0);
    w.count = 1;
    struct blob *blob = chunk_writer_finish(&w, 0);
    chunk_writer_close(&w);
    return blob;
}

static void propose(struct place *p, uint32_t number, uint32_t size, bool changes_settings)
{
    host_propose(p->host, system_chunk(number, size), changes_settings);
}

static void turns(struct place *p, int count)
{
    for (int i = 0; i < count; i++) {
        hosts_turn(&p->broker);
        acknowledge(p->bench, PEER);
    }
}

static void expect(const uint32_t *names, size_t count)
{
    assert_int_equal(seen.count, count);
    assert_memory_equal(seen.names, names, count * sizeof *names);
}

static void chunks_of_other_ports_pass_a_large_one(void **state)
{
    struct place *p = *state;
    send(p, 1, 1, LARGE);
    turns(p, 1);
    send(p, 1, 2, SMALL);
    send(p, 2, 1, SMALL);
    send(p, 2, 2, SMALL);
    turns(p, 2);
    expect((uint32_t[]){21, 22}, 2);
    turns(p, 8);
    expect((uint32_t[]){21, 22, 11, 12}, 4);
}

/* A second large one waits for the end of the first, and keeps back what its own port sent behind it, but no others. */
static void chunks_pass_a_large_one_that_waits(void **state)
{
    struct place *p = *state;
    send(p, 1, 1, LARGE);
    turns(p, 1);
    send(p, 2, 1, LARGE);
    send(p, 2, 2, SMALL);
    send(p, 3, 1, SMALL);
    send(p, 1, 2, LARGE);
    send(p, 3, 2, SMALL);
    turns(p, 2);
    expect((uint32_t[]){31, 32}, 2);
    turns(p, 24);
    expect((uint32_t[]){31, 32, 11, 21, 22, 12}, 6);
}

static void check_settings_are_not_passed(struct place *p, uint32_t chunks_between)
{
    propose(p, 1, LARGE, false);
    turns(p, 1);
    if (chunks_between) propose(p, 2, SMALL, false);
    propose(p, 3, SMALL, true);
    send(p, 1, 1, SMALL);
    turns(p, 2);
    assert_int_equal(seen.count, 0);
    assert_true(host_settings_are_queued(p->host));
    turns(p, 8);
    assert_false(host_settings_are_queued(p->host));
    expect(chunks_between ? (uint32_t[]){1, 2, 3, 11} : (uint32_t[]){1, 3, 11}, 3 + chunks_between);
}

/* A publish that overtook new settings would meet a length limit that has been lifted. */
static void no_chunk_passes_new_settings(void **state)
{
    check_settings_are_not_passed(*state, 0);
}

static void no_chunk_passes_new_settings_behind_another_waiting_chunk(void **state)
{
    check_settings_are_not_passed(*state, 1);
}

static void new_settings_pass_the_copies_of_a_replay(void **state)
{
    struct place *p = *state;
    host_propose_copies(p->host, system_chunk(1, LARGE));
    turns(p, 1);
    host_propose_copies(p->host, system_chunk(2, LARGE));
    propose(p, 3, SMALL, true);
    send(p, 1, 1, SMALL);
    turns(p, 2);
    expect((uint32_t[]){3, 11}, 2);
    turns(p, 16);
    expect((uint32_t[]){3, 11, 1, 2}, 4);
}

static void backpressure_holds_only_batches_of_publishers_and_keeps_their_order(void **state)
{
    struct place *p = *state;
    p->host->backpressure.on = true;
    send_commands(p, 1, 1, SMALL, 100);
    turns(p, 1);
    assert_false(hosts_have_work(&p->broker));
    assert_int_equal(hosts_deadline_ms(&p->broker), p->broker.now_ms + 1);
    send(p, 1, 2, SMALL);
    send(p, 2, 1, SMALL);
    send_commands(p, CONSUMER, 1, SMALL, 100);
    assert_true(hosts_have_work(&p->broker));
    turns(p, 3);
    expect((uint32_t[]){21, 41}, 2);
    p->host->backpressure.on = false;
    assert_true(hosts_have_work(&p->broker));
    turns(p, 3);
    expect((uint32_t[]){21, 41, 11, 12}, 4);
    assert_int_equal(hosts_deadline_ms(&p->broker), UINT64_MAX);
}

static bool is_never_connected(void *self, uint8_t node)
{
    (void)self, (void)node;
    return false;
}

static bool reply_is_held(struct place *p)
{
    struct mail *m = mail_create(MAIL_EFFECTS);
    bool is_held = meta_wait_hold(p->host, m, 0);
    if (is_held) meta_wait_abandon(p->host);
    else mail_destroy(m);
    return is_held;
}

static void a_policy_waits_for_a_node_that_was_just_cut_off(void **state)
{
    static const struct broker_io io = {.connected = is_never_connected};
    struct place *p = *state;
    struct broker *b = &p->broker;
    struct topology *t = b->params.topology;
    b->io = &io;
    t->index = t->policy_index = 5;
    b->down_since_ms[PEER] = b->now_ms = 1000;
    meta_wait_node_down(p->host, PEER);
    t->index++;
    assert_false(reply_is_held(p));
    t->policy_index = ++t->index;
    assert_true(reply_is_held(p));
    b->dead[PEER] = true;
    assert_false(reply_is_held(p));
    b->dead[PEER] = false;
    b->now_ms += BROKER_TOPOLOGY_WAIT_MS;
    assert_false(reply_is_held(p));
}

static unsigned mails_to_peer, mails_to_asker;

static bool only_the_peer_is_connected(void *self, uint8_t node)
{
    (void)self;
    return node == PEER;
}

static void count_mail(void *self, uint8_t node, struct slice head, const struct part *parts, uint32_t count)
{
    (void)self, (void)head, (void)parts, (void)count;
    ++*(node == PEER ? &mails_to_peer : &mails_to_asker);
}

/* Commits a change for a client of another node, and returns how long its reply waits. */
static uint64_t wait_of_a_change_ms(struct place *p)
{
    enum { ASKER = 9 };
    static const struct broker_io io = {.connected = only_the_peer_is_connected, .send = count_mail};
    struct broker *b = &p->broker;
    struct mail *m = mail_create(MAIL_EFFECTS);
    uint64_t began_ms = b->now_ms;
    b->io = &io;
    b->params.topology->index++;
    mails_to_asker = 0;
    if (!meta_wait_hold(p->host, m, ASKER)) broker_send_mail(b, ASKER, m);
    while (!mails_to_asker) {
        if (meta_wait_deadline_ms(p->host) > b->now_ms) b->now_ms = meta_wait_deadline_ms(p->host);
        meta_wait_tick(p->host);
    }
    return b->now_ms - began_ms;
}

static void a_lagging_node_delays_one_change_and_is_awaited_again_when_it_has_caught_up(void **state)
{
    struct place *p = *state;
    p->broker.params.topology->members->level = LEVEL_OF_VERSION_1_3;
    mails_to_peer = 0;
    assert_int_equal(wait_of_a_change_ms(p), TOPOLOGY_LAG_MS);
    assert_int_equal(mails_to_peer, 1);
    uint64_t missed = p->broker.params.topology->index;
    assert_int_equal(wait_of_a_change_ms(p), 0);
    meta_wait_applied(p->host, PEER, missed - 1);
    assert_int_equal(wait_of_a_change_ms(p), 0);
    meta_wait_applied(p->host, PEER, missed);
    assert_int_equal(mails_to_peer, 2);
    assert_int_equal(wait_of_a_change_ms(p), TOPOLOGY_LAG_MS);
}

static void a_mixed_cluster_waits_until_an_older_node_doubts_its_topology(void **state)
{
    struct place *p = *state;
    p->broker.params.topology->members->level = LEVEL_OF_VERSION_1_2;
    assert_int_equal(wait_of_a_change_ms(p), BROKER_TOPOLOGY_WAIT_MS);
    assert_int_equal(wait_of_a_change_ms(p), BROKER_TOPOLOGY_WAIT_MS);
}

static void the_wait_for_the_former_leader_includes_the_election(void **state)
{
    enum { ELECTION_MS = 600 };
    struct place *p = *state;
    p->broker.params.topology->members->level = LEVEL_OF_VERSION_1_3;
    p->host->former_leader = PEER;
    p->host->former_leader_heard_ms = p->broker.now_ms;
    p->broker.now_ms += ELECTION_MS;
    assert_int_equal(wait_of_a_change_ms(p), TOPOLOGY_LAG_MS - ELECTION_MS);
}

static void a_change_waits_for_the_lease_of_a_disconnected_node(void **state)
{
    enum { DISCONNECTED = 7 };
    struct place *p = *state;
    p->broker.params.topology->members->level = LEVEL_OF_VERSION_1_3;
    assert_int_equal(wait_of_a_change_ms(p), TOPOLOGY_LAG_MS);
    assert_false(meta_wait_grant_lease(p->host, PEER));
    assert_true(meta_wait_grant_lease(p->host, DISCONNECTED));
    assert_in_range(wait_of_a_change_ms(p), TOPOLOGY_LEASE_MS, TOPOLOGY_LAG_MS / 2);
    assert_int_equal(wait_of_a_change_ms(p), 0);
}

static void a_welcome_waits_only_behind_a_reply_to_its_node(void **state)
{
    static const struct broker_io io = {.connected = only_the_peer_is_connected};
    struct place *p = *state;
    struct mail *welcome = mail_create(MAIL_WELCOME);
    p->broker.io = &io;
    p->broker.params.topology->index++;
    assert_false(meta_wait_hold(p->host, welcome, 0));
    assert_true(meta_wait_hold(p->host, mail_create(MAIL_EFFECTS), 0));
    assert_false(meta_wait_hold(p->host, welcome, PEER));
    assert_true(meta_wait_hold(p->host, welcome, 0));
    meta_wait_abandon(p->host);
}

static bool only_node_9_is_connected(void *self, uint8_t node)
{
    (void)self;
    return node == 9;
}

static uint32_t node_named_in_a_reply(struct place *p)
{
    struct mail *m = mail_create(MAIL_EFFECTS);
    struct effect *reply = effects_add(&m->effects, EFFECT_REPLY, 1);
    assert_false(meta_wait_hold(p->host, m, 0));
    uint32_t node = reply->consumer;
    mail_destroy(m);
    return node;
}

static void a_reply_names_a_connected_leader_that_lacks_a_policy(void **state)
{
    static const struct broker_io io = {.connected = only_node_9_is_connected};
    struct place *p = *state;
    struct leader leaders[2] = {[1] = {.node = 9}};
    struct topology *t = p->broker.params.topology;
    p->broker.io = &io;
    p->broker.leaders = leaders;
    p->broker.params.group_count = 2;
    t->policy_index = 5;
    t->index = 6;
    assert_int_equal(node_named_in_a_reply(p), 0);
    t->group_queues[1] = 1;
    assert_int_equal(node_named_in_a_reply(p), 9);
    meta_wait_applied(p->host, 9, t->policy_index);
    assert_int_equal(node_named_in_a_reply(p), 0);
    leaders[1].node = PEER;
    assert_int_equal(node_named_in_a_reply(p), 0);
    p->broker.params.group_count = 1;
    p->broker.leaders = NULL;
}

static void expect_named_for(struct place *p, uint64_t cut_ms, uint64_t at_least_ms, uint64_t at_most_ms)
{
    struct broker *b = &p->broker;
    b->down_since_ms[PEER] = cut_ms;
    b->now_ms = cut_ms + at_least_ms;
    assert_int_equal(node_named_in_a_reply(p), PEER);
    b->dead[PEER] = true;
    assert_int_equal(node_named_in_a_reply(p), 0);
    b->dead[PEER] = false;
    b->now_ms = cut_ms + at_most_ms;
    assert_int_equal(node_named_in_a_reply(p), 0);
}

static void a_reply_names_a_cut_off_node_until_its_timers_have_run_out(void **state)
{
    static const struct broker_io io = {.connected = is_never_connected};
    struct place *p = *state;
    uint64_t elected_ms = p->bench->now_ms, much_later_ms = elected_ms + 600000;
    p->broker.io = &io;
    expect_named_for(p, much_later_ms, 1800, 2000);
    p->bench->group->params.election_timeout_ms = 15000;
    expect_named_for(p, much_later_ms, 1800, 2000);
    expect_named_for(p, elected_ms, 32800, 35000); /* The node may still hear the previous leader. */
    p->bench->group->params.heartbeat_ms = 5000;
    expect_named_for(p, much_later_ms, 5800, 6000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(chunks_of_other_ports_pass_a_large_one, set_up_host, tear_down_host),
        cmocka_unit_test_setup_teardown(chunks_pass_a_large_one_that_waits, set_up_host, tear_down_host),
        cmocka_unit_test_setup_teardown(no_chunk_passes_new_settings, set_up_host, tear_down_host),
        cmocka_unit_test_setup_teardown(no_chunk_passes_new_settings_behind_another_waiting_chunk, set_up_host,
                                        tear_down_host),
        cmocka_unit_test_setup_teardown(new_settings_pass_the_copies_of_a_replay, set_up_host, tear_down_host),
        cmocka_unit_test_setup_teardown(backpressure_holds_only_batches_of_publishers_and_keeps_their_order,
                                        set_up_host, tear_down_host),
        cmocka_unit_test_setup_teardown(a_lagging_node_delays_one_change_and_is_awaited_again_when_it_has_caught_up,
                                        set_up_host, tear_down_host),
        cmocka_unit_test_setup_teardown(a_mixed_cluster_waits_until_an_older_node_doubts_its_topology, set_up_host, tear_down_host),
        cmocka_unit_test_setup_teardown(a_change_waits_for_the_lease_of_a_disconnected_node, set_up_host, tear_down_host),
        cmocka_unit_test_setup_teardown(a_welcome_waits_only_behind_a_reply_to_its_node, set_up_host, tear_down_host),
        cmocka_unit_test_setup_teardown(the_wait_for_the_former_leader_includes_the_election, set_up_host, tear_down_host),
        cmocka_unit_test_setup_teardown(a_policy_waits_for_a_node_that_was_just_cut_off, set_up_host, tear_down_host),
        cmocka_unit_test_setup_teardown(a_reply_names_a_connected_leader_that_lacks_a_policy, set_up_host,
                                        tear_down_host),
        cmocka_unit_test_setup_teardown(a_reply_names_a_cut_off_node_until_its_timers_have_run_out, set_up_host,
                                        tear_down_host),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
