/* An operator who moves and replays messages. It drives the source queue's leader as the HTTP API does, and gives the
 * same command again when that leader is lost. */
#include <inttypes.h>

#include "node/queue/leader/move.h"
#include "node/queue/leader/replay.h"
#include "node/queue/machine/log_command.h"
#include "tests/sim/swarm/swarm.h"

enum { ATTEMPT_TIMEOUT_MS = 4000, RETRY_MS = 200, ATTEMPTS_MAX = 4 };

struct mover_client {
    struct swarm *s;
    unsigned vhost;
    uint64_t next_ms, deadline_ms;

    unsigned attempts_left; /* of the current command */
    unsigned source, target;
    bool is_replay, odd_only;
    char replay_name[32];

    struct event *event; /* of the current attempt; NULL: none */
    uint8_t node;
    struct mover mover;
    struct replayer replayer;
};

struct mover_client *mover_create(struct swarm *s, unsigned vhost)
{
    struct mover_client *m = mem_zalloc(sizeof *m);
    m->s = s;
    m->vhost = vhost;
    return m;
}

static void end_attempt(struct mover_client *m, bool completed)
{
    if (!m->event) return;
    world_say(m->s->w, "the %s %s", m->is_replay ? "replay" : "move", completed ? "is complete" : "was interrupted");
    if (m->is_replay) broker_replay_end(&m->replayer);
    m->event->completed = completed;
    history_end(&m->s->history, m->event);
    m->event = NULL;
    m->attempts_left = completed ? 0 : m->attempts_left - 1;
    m->next_ms = swarm_soon_ms(m->s, m->attempts_left ? RETRY_MS : m->s->plan.move_gap_ms);
}

void mover_destroy(struct mover_client *m)
{
    end_attempt(m, false);
    mem_free(m);
}

void mover_node_gone(struct mover_client *m, uint8_t node)
{
    if (m->node == node) end_attempt(m, false);
}

bool mover_is_done(const struct mover_client *m)
{
    return !m->event;
}

static bool has_odd_id(void *arg, struct slice encoded)
{
    struct content content;
    (void)arg;
    return content_decode(encoded, &content) && content.body.size && content.body.data[0] % 2;
}

/* Chooses the target of each message, as a return does. */
static bool choose_if_odd(void *arg, struct broker *b, struct slice encoded, uint64_t *target)
{
    const struct mover_client *m = arg;
    (void)b;
    *target = has_odd_id(NULL, encoded) ? m->replayer.target : 0;
    return true;
}

static void draw_command(struct mover_client *m)
{
    struct swarm *s = m->s;
    m->next_ms = swarm_soon_ms(s, s->plan.move_gap_ms);
    if (!s->plan.one_move_route || m->source == m->target) {
        m->source = plan_draw_queue(&s->plan, m->vhost, s->random);
        m->target = plan_draw_queue(&s->plan, m->vhost, s->random);
        if (s->plan.queues[m->target].arguments.overflow <= DROP_HEAD) /* targets that can refuse are preferred */
            m->target = plan_draw_queue(&s->plan, m->vhost, s->random);
    }
    bool is_stream = s->plan.queues[m->source].is_stream;
    bool has_log = is_stream || operator_keeps_for_replay(s->operators[m->vhost], m->source);
    m->is_replay = is_stream || (has_log && random_percent(s->random, 50));
    m->odd_only = random_percent(s->random, 30);
    snprintf(m->replay_name, sizeof m->replay_name, "replay/%" PRIu64, swarm_now_ms(s));
    if (m->source != m->target && s->plan.uses[m->is_replay ? USE_REPLAY : USE_MOVES]) m->attempts_left = ATTEMPTS_MAX;
}

static const struct queue_record *find_queue(const struct mover_client *m, const struct sim_node *n, unsigned queue)
{
    return topology_queue(node_topology(n), slice_str(plan_vhost_name(m->vhost)), slice_str(plan_queue_name(queue)));
}

static bool leads(const struct sim_node *n, uint32_t group)
{
    struct group_status status = {0};
    if (node_group(n, group)) group_status(node_group(n, group), &status);
    return status.leads;
}

static void begin_attempt(struct mover_client *m, const struct sim_node *n)
{
    const struct queue_record *source = find_queue(m, n, m->source), *target = find_queue(m, n, m->target);
    if (!source || !target || !leads(n, source->group)) return;
    bool (*wants)(void *, struct slice) = m->odd_only ? has_odd_id : NULL;
    m->mover = (struct mover){.group = source->group, .queue = source->id, .target = target->id, .wants = wants};
    if (m->odd_only && m->attempts_left % 2 == 0)
        m->mover = (struct mover){.group = source->group, .queue = source->id, .choose_target = choose_if_odd, .arg = m};
    m->replayer = (struct replayer){.group = source->group,
                                    .queue = source->id,
                                    .target = target->id,
                                    .name = slice_str(m->replay_name),
                                    .wants = wants,
                                    .filter = m->odd_only,
                                    .next.from = LOG_FIRST,
                                    .end.from = LOG_NEXT};
    m->node = n->id;
    m->deadline_ms = swarm_now_ms(m->s) + ATTEMPT_TIMEOUT_MS;
    m->event = history_begin(&m->s->history, m->is_replay ? EVENT_REPLAY : EVENT_MOVE, m->source);
    m->event->object = m->target;
    m->event->odd_only = m->odd_only;
    world_say(m->s->w, "node %u %s %s to %s", n->id, m->is_replay ? "replays" : "moves", plan_queue_name(m->source),
              plan_queue_name(m->target));
}

static void step(struct mover_client *m)
{
    const struct sim_node *n = m->s->w->nodes[m->node];
    if (swarm_now_ms(m->s) > m->deadline_ms) end_attempt(m, false);
    if (!m->event || !node_alive(n)) return;
    struct broker *broker = engine_broker(n->shards[m->mover.group % n->shard_count].engine);
    if (m->is_replay) {
        enum replayer_state state = broker_replay(broker, &m->replayer);
        CHECK(state != REPLAYER_REUSED);
        /* Later attempts skip what earlier ones have copied, so only the first one proves that copies were made now. */
        if (state >= REPLAYER_DONE) end_attempt(m, state == REPLAYER_DONE && m->attempts_left == ATTEMPTS_MAX);
    } else {
        enum mover_state state = broker_move(broker, &m->mover);
        if (state >= MOVER_DONE) end_attempt(m, state == MOVER_DONE);
    }
}

void mover_tick(struct mover_client *m)
{
    struct swarm *s = m->s;
    if (m->event) step(m);
    if (m->event || s->phase != PHASE_LOAD || swarm_now_ms(s) < m->next_ms) return;
    if (!m->attempts_left) draw_command(m);
    if (!m->attempts_left) return;
    m->next_ms = swarm_soon_ms(s, RETRY_MS);
    for (uint8_t node = 1; node <= s->w->node_count && !m->event; node++)
        if (node_site_serves(s->w->nodes[node])) begin_attempt(m, s->w->nodes[node]);
}
