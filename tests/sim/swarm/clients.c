/* All clients of a run together. They use the cluster in `s->w`, which the pair simulator (../pair) changes. */
#include "node/queue/client/session.h"
#include "tests/sim/kafka/workload.h"
#include "tests/sim/mqtt/fleet.h"
#include "tests/sim/swarm/connection.h"
#include "tests/sim/swarm/discards.h"
#include "tests/sim/swarm/handovers.h"
#include "tests/sim/swarm/jms.h"
#include "tests/sim/swarm/parking.h"
#include "tests/sim/swarm/temporary.h"
#include "tests/sim/swarm/transfers.h"
#include "tests/sim/swarm/wide.h"

void clients_create(struct swarm *s)
{
    const struct plan *plan = &s->plan;
    for (unsigned v = 0; v < plan->vhosts; v++) {
        s->operators[v] = operator_create(s, v);
        s->movers[v] = mover_create(s, v);
    }
    s->inspector = inspector_create(s);
    s->parking = parking_client_create(s);
    s->discards = discards_create(s);
    for (unsigned p = 0; p < plan->publishers; p++) s->publishers[p] = publisher_create(s, p);
    for (unsigned q = 0; q < plan->queue_count; q++)
        for (unsigned c = 0; c < PLAN_CONSUMERS_PER_QUEUE_MAX; c++) s->consumers[q][c] = consumer_create(s, q, c);
    if (plan->exclusive_queues) s->exclusive = temporary_create(s, true);
    if (plan->non_durable_queues) s->non_durable = temporary_create(s, false);
    if (plan->transfers) s->transfers = transfers_create(s);
    if (plan->jms) s->jms = jms_create(s);
    if (plan->wide_queues) s->wide = wide_create(s);
    if (s->w->options.mqtt) s->fleet = fleet_create(s);
    if (s->w->options.kafka) s->kafka = workload_create(s);
}

void clients_stop(struct swarm *s)
{
    const struct plan *plan = &s->plan;
    for (unsigned p = 0; p < plan->publishers; p++) publisher_destroy(s->publishers[p]);
    for (unsigned q = 0; q < plan->queue_count; q++)
        for (unsigned c = 0; c < PLAN_CONSUMERS_PER_QUEUE_MAX; c++) consumer_destroy(s->consumers[q][c]);
    for (unsigned v = 0; v < plan->vhosts; v++) mover_destroy(s->movers[v]);
    inspector_destroy(s->inspector);
    parking_client_destroy(s->parking);
    discards_destroy(s->discards);
    temporary_destroy(s->exclusive);
    temporary_destroy(s->non_durable);
    transfers_destroy(s->transfers);
    jms_destroy(s->jms);
    wide_destroy(s->wide);
    fleet_destroy(s->fleet);
    s->fleet = NULL;
    workload_destroy(s->kafka);
    s->kafka = NULL;
    while (!list_empty(&s->connections)) connection_drop(LIST_ITEM(s->connections.next, struct connection, link));
}

void clients_destroy(struct swarm *s)
{
    for (unsigned v = 0; v < s->plan.vhosts; v++) operator_destroy(s->operators[v]);
}

void clients_tick(struct swarm *s)
{
    const struct plan *plan = &s->plan;
    for (unsigned v = 0; v < plan->vhosts; v++) {
        operator_tick(s->operators[v]);
        mover_tick(s->movers[v]);
    }
    sim_handovers_tick(s, publisher_race_move);
    inspector_tick(s->inspector);
    parking_client_tick(s->parking);
    discards_tick(s->discards);
    for (unsigned p = 0; p < plan->publishers; p++) publisher_tick(s->publishers[p]);
    for (unsigned q = 0; q < plan->queue_count; q++)
        for (unsigned c = 0; c < PLAN_CONSUMERS_PER_QUEUE_MAX; c++) consumer_tick(s->consumers[q][c]);
    for (unsigned i = 0; i < s->w->log_client_count; i++) log_client_tick(s->w->log_clients[i]);
    temporary_tick(s->exclusive);
    temporary_tick(s->non_durable);
    transfers_tick(s->transfers);
    jms_tick(s->jms);
    wide_tick(s->wide);
    fleet_tick(s->fleet);
    workload_tick(s->kafka);
}

void clients_turn_end(struct swarm *s, const struct sim_shard *shard)
{
    LIST_FOR(&s->connections, link) {
        struct connection *c = LIST_ITEM(link, struct connection, link);
        if (c->node == shard->node->id && c->shard == shard->id) session_turn_end(c->session, swarm_now_ms(s));
    }
    fleet_turn_end(s->fleet, shard);
    workload_turn_end(s->kafka, shard);
}

void clients_node_gone(struct swarm *s, uint8_t node)
{
    for (unsigned v = 0; v < s->plan.vhosts; v++)
        if (s->movers[v]) mover_node_gone(s->movers[v], node);
    LIST_FOR_SAFE(&s->connections, link) {
        struct connection *c = LIST_ITEM(link, struct connection, link);
        if (c->node == node) connection_drop(c);
    }
    fleet_node_gone(s->fleet, node);
    workload_node_gone(s->kafka, node);
}

const char *clients_unfinished(const struct swarm *s)
{
    const struct plan *plan = &s->plan;
    for (unsigned v = 0; v < plan->vhosts; v++)
        if (!operator_is_done(s->operators[v]) || !mover_is_done(s->movers[v]))
            return "an operator's request does not succeed";
    if (!wide_is_done(s->wide)) return "the queues of the wide fan-out cannot be declared or emptied";
    if (!transfers_are_done(s->transfers)) return "the accounts of the transfers cannot be declared or emptied";
    if (!jms_is_done(s->jms)) return "the JMS client cannot commit";
    if (s->phase == PHASE_SETUP) return NULL;
    if (sim_handovers_are_running(s)) return "the move of a queue does not end";
    for (unsigned p = 0; p < plan->publishers; p++)
        if (!publisher_is_done(s->publishers[p])) return "a publisher gets no confirm";
    for (unsigned q = 0; q < plan->queue_count; q++)
        for (unsigned c = 0; c < PLAN_CONSUMERS_PER_QUEUE_MAX; c++)
            if (!consumer_is_done(s->consumers[q][c])) return "a consumer cannot subscribe or finish";
    for (unsigned i = 0; i < s->w->log_client_count; i++)
        if (!log_client_content(s->w->log_clients[i])) return "a client of the stream protocol does not finish";
    if (!temporary_is_done(s->exclusive)) return "an exclusive queue outlives its connection";
    if (!temporary_is_done(s->non_durable)) return "a non-durable queue is not deleted";
    if (health_backlog(s)) return "messages are never delivered or forwarded";
    const char *reason = workload_unfinished(s->kafka);
    return reason ? reason : fleet_unfinished(s->fleet);
}
