/* An operator who browses a queue, and then deletes, moves or replaces one of its messages. Browsing must show only messages that
 * were published, in order, and must not change the replica's digest. */
#include "node/queue/inspect/batch.h"
#include "node/queue/leader/leader.h"
#include "node/queue/machine/take.h"
#include "router/members.h"
#include "tests/sim/swarm/swarm.h"
#include "tests/sim/swarm/wire.h"

enum { GAP_MS = 150, READ_TIMEOUT_MS = 3000, ACTION_PERCENT = 40 };

struct inspector {
    struct swarm *s;
    uint64_t next_ms;
    unsigned queue;
    struct batch_request request;
    struct batch *batch;
    const struct world *cluster; /* that the batch is from */
    uint64_t term;
};

struct inspector *inspector_create(struct swarm *s)
{
    struct inspector *i = mem_zalloc(sizeof *i);
    i->s = s;
    return i;
}

void inspector_destroy(struct inspector *i)
{
    batch_destroy(i->batch);
    mem_free(i);
}

struct broker *inspector_find_leader(const struct swarm *s, uint32_t group)
{
    for (uint8_t node = 1; node <= s->w->node_count; node++) {
        const struct sim_node *n = s->w->nodes[node];
        struct broker *b =
            node_site_serves(n) && !n->stop_at_ms ? engine_broker(n->shards[group % n->shard_count].engine) : NULL;
        if (b && host_of_led_group(b, group)) return b;
    }
    return NULL;
}

static const struct queue_record *find_queue(const struct swarm *s, struct broker *b, unsigned queue)
{
    struct slice vhost = slice_str(plan_vhost_name(s->plan.queues[queue].vhost));
    return b ? topology_queue(broker_topology(b), vhost, slice_str(plan_queue_name(queue))) : NULL;
}

static void start_batch(struct inspector *i)
{
    struct broker *b = inspector_find_leader(i->s, i->request.group);
    if (!b) return;
    const struct host *h = host_of_led_group(b, i->request.group);
    struct machine m = queue_machine_as_machine(host_queues(h));
    uint64_t digest = m.ops->digest(m.self);
    i->batch = batch_start_messages(b, &i->request);
    i->cluster = i->s->w;
    i->term = host_term(h);
    if (m.ops->digest(m.self) != digest)
        world_fail(i->s->w, "browsing has changed the digest of group %u", i->request.group);
}

static void begin(struct inspector *i)
{
    struct swarm *s = i->s;
    i->queue = (unsigned)random_below(s->random, s->plan.queue_count);
    const struct queue_record *q = find_queue(s, inspector_find_leader(s, 1), i->queue);
    if (!q) return;
    uint8_t state = (uint8_t)DRAW(s->random, MESSAGE_READY, MESSAGE_READY, MESSAGE_READY, MESSAGE_FORWARDING,
                                  MESSAGE_ARRIVING, MESSAGE_DELAYED, MESSAGE_HALF, MESSAGE_UNROUTED, MESSAGE_KEPT);
    unsigned exchange = state == MESSAGE_DELAYED ? X_DELAYED : state == MESSAGE_KEPT ? X_HISTORY : X_DIRECT;
    i->request = (struct batch_request){q->group,
                                        {q->is_log ? MESSAGE_STREAM : state, q->id,
                                         slice_str(plan_vhost_name(s->plan.queues[i->queue].vhost)),
                                         slice_str(plan_exchange_name(exchange))}};
    start_batch(i);
}

static void take(struct inspector *i, const struct message *message, uint64_t place, const struct content *content)
{
    struct swarm *s = i->s;
    struct broker *b = s->w == i->cluster ? inspector_find_leader(s, i->request.group) : NULL;
    struct host *h = b ? host_of_led_group(b, i->request.group) : NULL;
    if (!h || host_term(h) != i->term || !topology_queue_by_id(broker_topology(b), i->request.source.queue)) return;
    unsigned to = plan_draw_queue(&s->plan, s->plan.queues[i->queue].vhost, s->random);
    /* The new content equals the old one, so the model holds a replacement to the rules of a move. It can stay in its queue. */
    bool replaces = topology_level(broker_topology(b)) >= LEVEL_OF_VERSION_1_3 && message->id % 2;
    const struct queue_record *target = (to != i->queue || replaces) && s->plan.uses[USE_MOVES] ? find_queue(s, b, to) : NULL;
    struct buf replacement = {0};
    if (target && replaces) content_encode(&replacement, content);
    struct event *e = history_begin(&s->history, target ? EVENT_MOVE : EVENT_PURGE, i->queue);
    e->object = to;
    e->only_id = message->id;
    world_say(s->w, "the inspector %s message %u", !target ? "deletes" : replaces ? "replaces" : "moves", message->id);
    command_take_encode(host_system_writer(h),
                        &(struct command_take){1, i->request.source.queue, 1, {{place, target ? target->id : 0}}, buf_slice(&replacement)});
    buf_close(&replacement);
    host_system_flush(h);
    history_end(&s->history, e);
}

static void examine(struct inspector *i)
{
    struct swarm *s = i->s;
    struct browsed_message found;
    struct content content, chosen_content;
    const struct message *chosen = NULL;
    uint64_t place = 0, count = 0;
    while (batch_next_message(i->batch, slice_str(""), &found, &content)) {
        if (found.position < i->request.from) world_fail(s->w, "browsing shows a position twice or out of order");
        i->request.from = found.position + 1;
        if (wire_read_properties(content.properties, &(struct delivery){0})) continue; /* a status check */
        const struct message *message = wire_read_body(&s->history, content.body);
        if (!message) world_fail(s->w, "browsing shows a message that nobody has published");
        if (found.state < MESSAGE_STREAM && !random_below(s->random, ++count))
            chosen = message, place = found.position, chosen_content = content;
    }
    i->request.from = batch_end(i->batch);
    if (chosen && random_percent(s->random, ACTION_PERCENT)) take(i, chosen, place, &chosen_content);
}

void inspector_tick(struct inspector *i)
{
    struct swarm *s = i->s;
    if (!s->plan.inspects || s->phase != PHASE_LOAD || swarm_now_ms(s) < i->next_ms) return;
    bool is_ready = i->batch && batch_is_ready(i->batch);
    if (i->batch && !is_ready && swarm_now_ms(s) < i->next_ms + READ_TIMEOUT_MS) return;
    if (is_ready) examine(i);
    batch_destroy(i->batch);
    i->batch = NULL;
    i->next_ms = swarm_soon_ms(s, GAP_MS);
    if (is_ready && i->request.from != UINT64_MAX && s->w == i->cluster) start_batch(i);
    else begin(i);
}
