#include "tests/sim/swarm/schedules.h"

#include <stdlib.h>

#include "base/u64.h"
#include "node/formats/json/schedule_definition.h"
#include "router/registry.h"
#include "tests/sim/swarm/connection.h"

#define QUEUE "recurring"
enum { VHOST = 0, SCHEDULES = 4, OCCURRENCES_MAX = 2000, RETRY_MS = 200 };

struct modelled_schedule {
    unsigned interval_ms, count; /* The count is 0 if it has no end. */
    bool is_cron, is_deleted;
    struct occurrence {
        uint64_t time_ms; /* It is first, for u64_compare(). */
        bool had_first_delivery;
    } seen[OCCURRENCES_MAX];
    unsigned seen_count;
};

struct schedule_load {
    struct swarm *s;
    struct connection consumer;
    bool has_asked, is_declared;
    struct modelled_schedule schedules[SCHEDULES];
};

static void on_method(void *owner, const struct amqp_method *m)
{
    ((struct schedule_load *)owner)->is_declared |= amqp_method_number(m) == AMQP_QUEUE_DECLARE_OK;
}

static void on_closed(void *owner)
{
    ((struct schedule_load *)owner)->has_asked = false;
}

static void on_body(void *owner, uint64_t tag, struct slice body)
{
    struct schedule_load *l = owner;
    const struct received *received = &l->consumer.incoming;
    struct amqp_method ack = amqp_method_of(AMQP_BASIC_ACK);
    ack.basic_ack.delivery_tag = tag;
    connection_send(&l->consumer, OWNER_CHANNEL, &ack);
    struct modelled_schedule *m = &l->schedules[body.data[0] - 'a'];
    struct occurrence *o = m->seen;
    while (o < m->seen + m->seen_count && o->time_ms != (uint64_t)received->occurrence_ms) o++;
    if (o == m->seen + m->seen_count) m->seen_count++;
    CHECK(m->seen_count < OCCURRENCES_MAX);
    o->time_ms = (uint64_t)received->occurrence_ms;
    if (!o->time_ms) world_fail(l->s->w, "an occurrence of schedule %c has no time", body.data[0]);
    if (!received->seen.redelivered && o->had_first_delivery)
        world_fail(l->s->w, "an occurrence of schedule %c is duplicated", body.data[0]);
    o->had_first_delivery |= !received->seen.redelivered;
}

struct schedule_load *schedule_load_create(struct swarm *s)
{
    static const struct connection_handlers handlers = {.method = on_method, .body = on_body, .closed = on_closed};
    struct schedule_load *l = mem_zalloc(sizeof *l);
    l->s = s;
    connection_init(&l->consumer, s, VHOST, &handlers, l);
    for (struct modelled_schedule *m = l->schedules; m < l->schedules + SCHEDULES; m++) {
        m->is_cron = random_percent(s->random, 30);
        m->interval_ms = m->is_cron ? 1000 : (unsigned)DRAW(s->random, 100, 170, 700);
        m->count = (unsigned)DRAW(s->random, 0, 1, 5000, 11000);
        if (m->count > 1) m->count /= m->interval_ms;
    }
    return l;
}

static void consume(struct schedule_load *l)
{
    struct amqp_method declare = amqp_method_of(AMQP_QUEUE_DECLARE), consume = amqp_method_of(AMQP_BASIC_CONSUME);
    declare.queue_declare = (struct amqp_queue_declare){.queue = slice_str(QUEUE), .durable = true};
    consume.basic_consume.queue = slice_str(QUEUE);
    connection_send(&l->consumer, OWNER_CHANNEL, &declare);
    connection_send(&l->consumer, OWNER_CHANNEL, &consume);
    l->has_asked = true;
}

/* A definition is also set again while it exists, which must not restart it. */
static void keep_definition(struct schedule_load *l, struct sim_node *n, unsigned index, bool is_loading)
{
    struct modelled_schedule *m = &l->schedules[index];
    char letter = (char)('a' + index);
    struct slice vhost = slice_str(plan_vhost_name(VHOST)), component = slice_str(SCHEDULE_COMPONENT), name = slice_of(&letter, 1);
    bool is_wanted = is_loading || m->seen_count < u64_max(m->count, 1);
    bool exists = registry_find(node_topology(n), REGISTRY_PARAMETER, vhost, component, name);
    m->is_deleted = !is_wanted && !exists;
    if (m->is_deleted || (exists && is_wanted && (m->seen_count || random_percent(l->s->random, 50)))) return;
    struct buf value = {0};
    buf_put_u8(&value, '{');
    if (m->count) buf_printf(&value, "\"count\":%u,", m->count);
    if (m->is_cron) buf_printf(&value, "\"cron\":\"* * * * * *\",");
    else buf_printf(&value, "\"interval-ms\":%u,", m->interval_ms);
    buf_printf(&value, "\"missed\":\"all\",\"payload\":\"%c\",\"routing-key\":\"" QUEUE "\"}", letter);
    struct topology_command c = is_wanted ? registry_set_command(REGISTRY_PARAMETER, vhost, component, name, buf_slice(&value))
                                          : registry_clear_command(REGISTRY_PARAMETER, vhost, component, name);
    broker_change(node_broker(n), &c, NULL, NULL);
    buf_close(&value);
}

void schedule_load_tick(struct schedule_load *l, bool is_loading)
{
    struct swarm *s = l->s;
    struct sim_node *n = s->w->nodes[1 + (swarm_now_ms(s) / RETRY_MS % s->w->node_count)];
    connection_tick(&l->consumer);
    if (l->consumer.ready && !l->has_asked) consume(l);
    if (!l->is_declared || swarm_now_ms(s) % RETRY_MS || !node_alive(n) || !node_site_serves(n)) return;
    for (unsigned i = 0; i < SCHEDULES; i++) keep_definition(l, n, i, is_loading);
}

bool schedule_load_is_over(const struct schedule_load *l)
{
    for (unsigned i = 0; i < SCHEDULES; i++)
        if (!l->schedules[i].is_deleted) return false;
    return true;
}

void schedule_load_destroy(struct schedule_load *l)
{
    struct world *w = l->s->w;
    connection_close(&l->consumer);
    for (unsigned i = 0; i < SCHEDULES && !w->failed; i++) {
        struct modelled_schedule *m = &l->schedules[i];
        qsort(m->seen, m->seen_count, sizeof *m->seen, u64_compare);
        if (!m->seen_count || (m->count && m->seen_count != m->count))
            world_fail(w, "schedule %c has had %u occurrences, and its count is %u", 'a' + i, m->seen_count, m->count);
        for (unsigned k = 1; k < m->seen_count && !w->failed; k++)
            if (m->seen[k].time_ms - m->seen[k - 1].time_ms != m->interval_ms) world_fail(w, "schedule %c lacks occurrence %u", 'a' + i, k);
    }
    mem_free(l);
}
