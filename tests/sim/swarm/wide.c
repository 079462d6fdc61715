#include "tests/sim/swarm/wide.h"

#include "node/formats/amqp/frame.h"
#include "replication/log/log.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/connection.h"
#include "tests/sim/swarm/wire.h"

enum { VHOST = 0, PUBLISH_GAP_MS = 1000, WORKERS = 8, FULL_MS = 100, FILLING_MS = 1500 };
enum step { STEP_DECLARE, STEP_PUBLISH, STEP_COUNT, STEP_GET, STEP_DELETE, STEP_DONE };

/* Each worker has a connection, and every WORKERS-th queue. The first also publishes. */
struct worker {
    struct wide *wide;
    struct connection connection;
    enum step step;
    unsigned queue;
    bool awaits_reply;
};

struct wide {
    struct swarm *s;
    struct worker workers[WORKERS];
    unsigned sent, stored;
    uint64_t publish_ms, full_at_ms;
    bool has_filled_disks, keeps_disks_full;
};

static void next_queue(struct worker *k, enum step again, enum step after)
{
    k->queue += WORKERS;
    k->step = k->queue < k->wide->s->plan.wide_queues ? again : after;
    if (k->step == after) k->queue %= WORKERS;
}

static void check_count(struct worker *k, unsigned count)
{
    const struct wide *w = k->wide;
    if (count < w->stored || count > w->sent)
        world_fail(w->s->w, "the queue wide-%u has %u messages instead of %u to %u", k->queue, count, w->stored,
                   w->sent);
    k->step = count ? STEP_GET : STEP_DELETE;
}

static void on_method(void *owner, const struct amqp_method *m)
{
    struct worker *k = owner;
    struct wide *w = k->wide;
    unsigned method = amqp_method_number(m);
    bool is_missing = method == AMQP_CHANNEL_CLOSE && m->close.reply_code == AMQP_NOT_FOUND;
    if (is_missing && k->step != STEP_DELETE) world_fail(w->s->w, "the queue wide-%u is gone", k->queue);
    w->stored += method == AMQP_TX_COMMIT_OK;
    if (method == AMQP_QUEUE_BIND_OK) next_queue(k, STEP_DECLARE, STEP_PUBLISH);
    else if (method == AMQP_QUEUE_DECLARE_OK && k->step == STEP_COUNT)
        check_count(k, m->queue_declare_ok.message_count);
    else if (method == AMQP_QUEUE_DELETE_OK || is_missing) next_queue(k, STEP_COUNT, STEP_DONE);
    else if (method != AMQP_TX_COMMIT_OK && method != AMQP_BASIC_GET_EMPTY) return;
    k->awaits_reply = false;
}

static void on_body(void *owner, uint64_t tag, struct slice body)
{
    struct worker *k = owner;
    struct amqp_method ack = amqp_method_of(AMQP_BASIC_ACK);
    bool is_intact = body.size == WIDE_BODY_BYTES && !memcmp(body.data, body.data + 1, body.size - 1);
    if (!is_intact || !body.data[0] || body.data[0] > k->wide->sent)
        world_fail(k->wide->s->w, "the queue wide-%u delivers a body that nobody has published", k->queue);
    ack.basic_ack.delivery_tag = tag;
    connection_send(&k->connection, OWNER_CHANNEL, &ack);
    k->step = STEP_DELETE;
    k->awaits_reply = false;
}

static void on_closed(void *owner)
{
    ((struct worker *)owner)->awaits_reply = false;
}

static void publish(struct worker *k)
{
    struct wide *w = k->wide;
    uint8_t body[WIDE_BODY_BYTES];
    struct amqp_method m = amqp_method_of(AMQP_BASIC_PUBLISH);
    if (k != w->workers || w->s->phase != PHASE_LOAD || w->sent == WIDE_MESSAGES || swarm_now_ms(w->s) < w->publish_ms)
        return;
    memset(body, (int)++w->sent, sizeof body);
    m.basic_publish.exchange = slice_str("amq.fanout");
    connection_send_empty(&k->connection, OWNER_CHANNEL, AMQP_TX_SELECT);
    connection_send(&k->connection, OWNER_CHANNEL, &m);
    wire_put_content(&k->connection.input, OWNER_CHANNEL, slice_of(body, sizeof body));
    connection_send_empty(&k->connection, OWNER_CHANNEL, AMQP_TX_COMMIT);
    w->publish_ms = swarm_soon_ms(w->s, PUBLISH_GAP_MS);
    k->awaits_reply = true;
}

static void request(struct worker *k)
{
    char text[sizeof "wide-4294967295"];
    snprintf(text, sizeof text, "wide-%u", k->queue);
    struct slice name = slice_str(text);
    struct amqp_method declare = amqp_method_of(AMQP_QUEUE_DECLARE), bind = amqp_method_of(AMQP_QUEUE_BIND);
    struct amqp_method get = amqp_method_of(AMQP_BASIC_GET), purge = amqp_method_of(AMQP_QUEUE_PURGE);
    struct amqp_method delete = amqp_method_of(AMQP_QUEUE_DELETE);
    declare.queue_declare =
        (struct amqp_queue_declare){.queue = name, .durable = true, .passive = k->step == STEP_COUNT};
    bind.queue_bind.queue = get.basic_get.queue = purge.queue_purge.queue = delete.queue_delete.queue = name;
    bind.queue_bind.exchange = slice_str("amq.fanout");
    if (k->step <= STEP_COUNT) connection_send(&k->connection, OWNER_CHANNEL, &declare);
    if (k->step == STEP_DECLARE) connection_send(&k->connection, OWNER_CHANNEL, &bind);
    if (k->step == STEP_GET) connection_send(&k->connection, OWNER_CHANNEL, &get);
    if (k->step == STEP_DELETE && k->queue % 2) connection_send(&k->connection, OWNER_CHANNEL, &purge);
    if (k->step == STEP_DELETE) connection_send(&k->connection, OWNER_CHANNEL, &delete);
    k->awaits_reply = true;
}

static bool has_used_up_a_reserve(const struct world *world)
{
    for (uint8_t node = 1; node <= world->node_count; node++) {
        const struct sim_node *n = world->nodes[node];
        for (unsigned shard = 0; node_alive(n) && shard < n->shard_count; shard++)
            if (log_waits_for_room(engine_log(n->shards[shard].engine))) return true;
    }
    return false;
}

static void fill_disks(struct wide *w)
{
    struct swarm *s = w->s;
    w->keeps_disks_full = !exception_if("reserve-used-up", has_used_up_a_reserve(s->w));
    for (uint8_t node = 1; node <= s->w->node_count; node++) world_fill_disk(s->w, node, 0, FULL_MS);
    if (s->plan.faults[FAULT_CLUSTER_RESTART]) faults_inject(s->faults, FAULT_CLUSTER_RESTART);
    history_end(&s->history, history_begin(&s->history, EVENT_FAULT, FAULT_FULL_DISK));
    history_note_health(&s->history, false);
    for (struct worker *k = w->workers; k < w->workers + WORKERS; k++) {
        if (k->connection.node) connection_drop(&k->connection); /* It may be blocked, or in a transaction. */
        k->step = STEP_COUNT;
    }
    w->has_filled_disks = true;
}

/* Another program first takes the disks below their limits, while the publishers are still busy. */
static void begin_to_fill_disks(struct wide *w)
{
    struct world *world = w->s->w;
    for (uint8_t node = 1; node <= world->node_count; node++)
        if (world->nodes[node]->disk_bytes)
            world_fill_disk(world, node, world->nodes[node]->disk_limit / 2, FILLING_MS);
    history_note_health(&w->s->history, false);
    w->full_at_ms = world->now_ms + FILLING_MS;
}

void wide_tick(struct wide *w)
{
    if (!w) return;
    struct swarm *s = w->s;
    if (s->phase == PHASE_DRAIN && !w->full_at_ms && s->history.healthy && wipes_are_repaired(s->wipes))
        begin_to_fill_disks(w);
    if (w->full_at_ms && swarm_now_ms(s) >= w->full_at_ms && !w->has_filled_disks) fill_disks(w);
    for (uint8_t node = 1; w->keeps_disks_full && !wide_is_done(w) && node <= s->w->node_count; node++)
        s->w->nodes[node]->full_until_ms = swarm_now_ms(s) + FULL_MS;
    for (struct worker *k = w->workers; k < w->workers + WORKERS; k++) {
        bool is_free = k->connection.ready && !k->awaits_reply && k->step != STEP_DONE;
        if (is_free && k->step == STEP_PUBLISH) publish(k);
        else if (is_free) request(k);
        if (k->step != STEP_DONE || k->connection.node) connection_tick(&k->connection);
    }
}

bool wide_is_done(const struct wide *w)
{
    for (unsigned i = 0; w && i < WORKERS; i++)
        if (w->workers[i].step != (w->s->phase == PHASE_SETUP ? STEP_PUBLISH : STEP_DONE)) return false;
    return true;
}

struct wide *wide_create(struct swarm *s)
{
    static const struct connection_handlers handlers = {.method = on_method, .body = on_body, .closed = on_closed};
    struct wide *w = mem_zalloc(sizeof *w);
    w->s = s;
    for (unsigned i = 0; i < WORKERS; i++) {
        w->workers[i] = (struct worker){.wide = w, .queue = i};
        connection_init(&w->workers[i].connection, s, VHOST, &handlers, &w->workers[i]);
    }
    return w;
}

void wide_destroy(struct wide *w)
{
    for (unsigned i = 0; w && i < WORKERS; i++) connection_close(&w->workers[i].connection);
    mem_free(w);
}
