/* exchange.declare, exchange.delete and the bindings of exchanges and queues. node/protocols/rules/declare.h decides. */
#include "node/protocols/amqp/session/channel_internal.h"

/* Carries out what a rule returned for `m`, and closes the plan. */
static void finish(struct channel *ch, const struct amqp_method *m, bool no_wait, enum rule_result result,
                   struct declare_plan *plan, const struct refusal *refusal)
{
    if (channel_proceeds(ch, m, result, refusal)) {
        if (plan->action != DECLARE_NOTHING) channel_submit(ch, QUESTION_CHANGE, plan, no_wait);
        else if (!no_wait) channel_send_change_ok(ch, amqp_method_number(m));
    }
    declare_plan_close(plan);
}

void channel_exchange_declare(struct channel *ch, const struct amqp_method *m)
{
    const struct amqp_exchange_declare *d = &m->exchange_declare;
    struct principal *p = &ch->session->principal;
    struct declare_plan plan;
    struct refusal refusal;
    if (d->passive) {
        if (channel_proceeds(ch, m, declare_find_exchange(p, d->exchange, &refusal), &refusal) && !d->no_wait)
            channel_send_empty(ch, AMQP_EXCHANGE_DECLARE_OK);
        return;
    }
    struct exchange request = {.name = d->exchange,
                               .type = d->type,
                               .durable = d->durable,
                               .auto_delete = d->auto_delete,
                               .internal = d->internal,
                               .arguments = d->arguments};
    finish(ch, m, d->no_wait, declare_exchange(p, &request, &plan, &refusal), &plan, &refusal);
}

void channel_exchange_delete(struct channel *ch, const struct amqp_method *m)
{
    const struct amqp_exchange_delete *d = &m->exchange_delete;
    struct declare_plan plan;
    struct refusal refusal;
    enum rule_result result =
        declare_delete_exchange(&ch->session->principal, d->exchange, d->if_unused, &plan, &refusal);
    finish(ch, m, d->no_wait, result, &plan, &refusal);
}

static void change_binding(struct channel *ch, const struct amqp_method *m, struct binding binding, bool unbind,
                           bool no_wait)
{
    struct declare_plan plan;
    struct refusal refusal;
    /* An empty queue name means the last declared queue. If the routing key is empty too, it is that queue's name. */
    if (!binding.to_exchange && !binding.destination.size) {
        if (!channel_queue_expand_name(ch, &binding.destination)) return;
        if (!binding.routing_key.size) binding.routing_key = binding.destination;
    }
    enum rule_result result = declare_binding(&ch->session->principal, &binding, unbind, &plan, &refusal);
    finish(ch, m, no_wait, result, &plan, &refusal);
}

void channel_exchange_bind(struct channel *ch, const struct amqp_method *m, bool unbind)
{
    const struct amqp_exchange_bind *b = &m->exchange_bind;
    struct binding binding = {.source = b->source,
                              .destination = b->destination,
                              .to_exchange = true,
                              .routing_key = b->routing_key,
                              .arguments = b->arguments};
    change_binding(ch, m, binding, unbind, b->no_wait);
}

void channel_queue_bind(struct channel *ch, const struct amqp_method *m)
{
    const struct amqp_queue_bind *b = &m->queue_bind;
    struct binding binding = {
        .source = b->exchange, .destination = b->queue, .routing_key = b->routing_key, .arguments = b->arguments};
    change_binding(ch, m, binding, false, b->no_wait);
}

void channel_queue_unbind(struct channel *ch, const struct amqp_method *m)
{
    const struct amqp_queue_unbind *u = &m->queue_unbind;
    struct binding binding = {
        .source = u->exchange, .destination = u->queue, .routing_key = u->routing_key, .arguments = u->arguments};
    change_binding(ch, m, binding, true, false);
}
