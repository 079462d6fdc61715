/* A publisher with confirms. After a reconnect it publishes again, in order, what was not answered.
 *
 * After a publish timeout it sends less at once. The broker may still be working on what the closed connection sent, so
 * a publisher that repeated everything each time would overload a slow cluster for ever. */
#include <stdlib.h>

#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/connection.h"
#include "tests/sim/swarm/wire.h"

enum { WINDOW = 3000, BURST_GAP_MS = 5000, BURST_PER_MS = 500, RECONNECT_GAP_MS = 6000, REUSED_KEYS = 8, MOVE_RACE_MS = 100 };

struct pending {
    struct message *message;
    uint64_t due_ms;
};

struct pending_list {
    struct pending *items;
    size_t count, capacity;
};

struct publisher {
    struct swarm *s;
    unsigned number;
    struct connection connection;
    bool has_producer_id;
    uint64_t publish_ms, burst_ms, reconnect_ms, race_ms, moving_until_ms;
    size_t window; /* unconfirmed publishes, WINDOW at most */
    unsigned burst_left, burst_queue, race_queue, moving_queue;
    struct pending_list again, decisions;
};

static void add_pending(struct pending_list *list, struct message *message, uint64_t due_ms)
{
    list->items = mem_grow(list->items, &list->capacity, list->count + 1, sizeof *list->items);
    list->items[list->count++] = (struct pending){message, due_ms};
}

static void on_confirmed(void *owner, struct message *m)
{
    struct publisher *p = owner;
    p->window += p->window < WINDOW;
    if (m->half.intent == WILL_COMMIT || m->half.intent == WILL_ROLL_BACK)
        add_pending(&p->decisions, m, swarm_soon_ms(p->s, (uint64_t)DRAW(p->s->random, 5, 100, 1000)));
}

/* By the time of the second attempt, the queue may have stored higher sequence numbers. */
static void on_nacked(void *owner, struct message *m)
{
    struct publisher *p = owner;
    if (m->producer != NONE && m->half.intent == NOT_HALF && m->attempts == 1) add_pending(&p->again, m, 0);
}

static int by_id(const void *left, const void *right)
{
    const struct pending *a = left, *b = right;
    return a->message->id < b->message->id ? -1 : a->message->id > b->message->id;
}

static void on_method(void *owner, const struct amqp_method *m)
{
    struct publisher *p = owner;
    if (amqp_method_number(m) == AMQP_CONNECTION_CLOSE && m->close.reply_code == AMQP_INTERNAL_ERROR)
        p->window = 1 + connection_unconfirmed(&p->connection) / 4;
}

static void on_closed(void *owner)
{
    struct publisher *p = owner;
    for (size_t i = p->connection.first_unconfirmed; i < p->connection.publish_count; i++) {
        struct unconfirmed publish = p->connection.publishes[i];
        if (publish.message) add_pending(publish.is_decision ? &p->decisions : &p->again, publish.message, 0);
    }
    if (p->again.count) qsort(p->again.items, p->again.count, sizeof *p->again.items, by_id);
}

struct publisher *publisher_create(struct swarm *s, unsigned number)
{
    static const struct connection_handlers handlers = {
        .confirmed = on_confirmed, .nacked = on_nacked, .method = on_method, .closed = on_closed};
    struct publisher *p = mem_zalloc(sizeof *p);
    p->s = s;
    p->number = number;
    p->has_producer_id = s->plan.uses[USE_PRODUCER_IDS] && (number == 0 || random_percent(s->random, 50));
    p->burst_ms = swarm_soon_ms(s, BURST_GAP_MS);
    p->race_ms = NEVER;
    p->window = WINDOW;
    connection_init(&p->connection, s, number % s->plan.vhosts, &handlers, p);
    p->connection.speaks_stomp = s->w->options.stomp;
    p->connection.may_speak_amqp10 = s->w->options.amqp10 && !s->w->options.stomp;
    return p;
}

void publisher_destroy(struct publisher *p)
{
    connection_close(&p->connection);
    mem_free(p->again.items);
    mem_free(p->decisions.items);
    mem_free(p);
}

/* --- drawing messages --- */

static bool sometimes(struct publisher *p, enum feature feature, unsigned percent)
{
    return p->s->plan.uses[feature] && random_percent(p->s->random, percent);
}

static unsigned draw_queue(struct publisher *p)
{
    for (;;) {
        unsigned queue = plan_draw_queue(&p->s->plan, p->connection.vhost, p->s->random);
        if (random_below(p->s->random, 16) < p->s->plan.queues[queue].weight) return queue;
    }
}

static enum exchange_kind draw_exchange(struct publisher *p)
{
    enum exchange_kind exchange = (enum exchange_kind)random_below(p->s->random, EXCHANGE_KINDS);
    return plan_has_exchange(&p->s->plan, exchange) ? exchange : X_DEFAULT;
}

static void draw_half(struct publisher *p, struct message *m)
{
    struct random *random = p->s->random;
    m->half.intent =
        (enum half_intent)DRAW(random, WILL_COMMIT, WILL_COMMIT, WILL_COMMIT, WILL_ROLL_BACK, WILL_STAY_SILENT);
    m->half.check_after_ms = (uint32_t)DRAW(random, 300, 2000);
    m->half.checks = (uint32_t)DRAW(random, 1, 2);
    if (random_percent(random, 20)) m->half.check_queue = draw_queue(p);
    if (m->half.check_queue != NONE && exception_if("no-checks-in-streams", p->s->plan.queues[m->half.check_queue].is_stream))
        m->half.check_queue = NONE;
    if (random_percent(random, 30)) m->half.dead_letter_exchange = X_DIRECT;
    if (m->half.intent == WILL_STAY_SILENT && m->half.check_after_ms == 300 && m->half.check_queue == NONE)
        m->half.checks = DEFAULT_CHECKS;
}

static uint32_t draw_dedup_key(struct publisher *p)
{
    uint32_t back = (uint32_t)random_below(p->s->random, REUSED_KEYS);
    return random_percent(p->s->random, 10) && back < p->s->dedup_keys ? p->s->dedup_keys - back : ++p->s->dedup_keys;
}

static struct message *new_message(struct publisher *p, unsigned queue)
{
    struct random *random = p->s->random;
    struct message *m = history_add_message(&p->s->history);
    m->key = queue;
    m->mandatory = random_percent(random, 80);
    m->body_bytes = (unsigned)random_below(random, 2 * (uint64_t)p->s->plan.body_bytes);
    if (p->has_producer_id) m->producer = p->number;
    if (sometimes(p, USE_KEYS, 70)) m->dedup_key = draw_dedup_key(p);
    if (sometimes(p, USE_PRIORITIES, 50)) m->priority = (unsigned)random_below(random, PLAN_PRIORITIES);
    if (sometimes(p, USE_MESSAGE_GROUPS, 80)) m->group = 1 + (unsigned)random_below(random, 4);
    m->tenant = plan_tenant_of(&p->s->plan, m->id);
    if (sometimes(p, USE_MESSAGE_TTL, 30)) m->ttl_ms = DRAW(random, 0, 100, 1500, PLAN_LONG_MS, PLAN_LONG_MS);
    return m;
}

/* Over AMQP 1.0, a message can wait at any exchange. */
static void add_delivery_delay(const struct publisher *p, struct message *m)
{
    static const int64_t delays_ms[] = {NONE, 30, NONE, 400, NONE, 1500, NONE};
    const struct plan *plan = &p->s->plan;
    if (!p->connection.speaks_amqp10 || !plan->uses[USE_DELAYS]) return;
    if (m->exchange != X_DELAYED && m->half.intent == NOT_HALF)
        m->delay_ms = delays_ms[m->id % (sizeof delays_ms / sizeof *delays_ms)];
}

static void publish_any(struct publisher *p)
{
    struct message *m = new_message(p, draw_queue(p));
    m->exchange = draw_exchange(p);
    if (m->exchange == X_DELAYED) {
        m->delay_ms = DRAW(p->s->random, NONE, 30, 400, 1500, 5000);
        m->mandatory = false; /* the exchange cannot know yet whether there will be a route */
    }
    if (sometimes(p, USE_HALF_MESSAGES, 25)) draw_half(p, m);
    add_delivery_delay(p, m);
    connection_publish(&p->connection, m);
}

/* --- the tick --- */

static void publish_burst(struct publisher *p)
{
    struct swarm *s = p->s;
    if (!p->burst_left && swarm_now_ms(s) >= p->burst_ms) {
        bool is_flood = s->plan.burst == PLAN_FLOOD; /* one publisher floods, once */
        p->burst_left = is_flood && p->number ? 0 : s->plan.burst;
        p->burst_queue = draw_queue(p);
        p->burst_ms = is_flood ? NEVER : swarm_soon_ms(s, BURST_GAP_MS);
    }
    for (unsigned i = 0; i < BURST_PER_MS && p->burst_left; i++, p->burst_left--)
        connection_publish(&p->connection, new_message(p, p->burst_queue));
}

void publisher_race_delete(struct publisher *p, unsigned queue)
{
    if (p->connection.vhost != p->s->plan.queues[queue].vhost || p->race_ms != NEVER) return;
    p->race_queue = queue;
    p->race_ms = swarm_soon_ms(p->s, (uint64_t)DRAW(p->s->random, 1, 2, 8));
}

void publisher_race_move(struct publisher *p, unsigned queue)
{
    if (p->connection.vhost != p->s->plan.queues[queue].vhost) return;
    p->moving_queue = queue;
    p->moving_until_ms = swarm_now_ms(p->s) + MOVE_RACE_MS;
}

void publisher_decide_again(struct publisher *p, struct message *m)
{
    CHECK(p->connection.vhost == p->s->plan.queues[m->key].vhost);
    add_pending(&p->decisions, m, 0);
}

static void declare_and_publish(struct publisher *p)
{
    if (!p->connection.speaks_stomp && !p->connection.speaks_amqp10)
        wire_put_queue_declare(&p->connection.input, PUBLISH_CHANNEL, &p->s->plan, p->race_queue);
    connection_publish(&p->connection, new_message(p, p->race_queue));
    p->race_ms = NEVER;
}

static bool may_publish(const struct publisher *p)
{
    return connection_unconfirmed(&p->connection) < p->window;
}

static void send_pending(struct publisher *p)
{
    size_t sent = 0;
    while (sent < p->again.count && may_publish(p)) connection_publish(&p->connection, p->again.items[sent++].message);
    p->again.count -= sent;
    if (sent) memmove(p->again.items, p->again.items + sent, p->again.count * sizeof *p->again.items);
    for (size_t i = 0; i < p->decisions.count;) {
        if (p->decisions.items[i].due_ms > swarm_now_ms(p->s)) {
            i++;
            continue;
        }
        connection_decide(&p->connection, p->decisions.items[i].message);
        p->decisions.items[i] = p->decisions.items[--p->decisions.count];
    }
}

static void send_new(struct publisher *p)
{
    struct swarm *s = p->s;
    if (swarm_now_ms(s) >= p->race_ms) declare_and_publish(p);
    if (swarm_now_ms(s) < p->moving_until_ms) connection_publish(&p->connection, new_message(p, p->moving_queue));
    publish_burst(p);
    if (swarm_now_ms(s) >= p->publish_ms) {
        publish_any(p);
        p->publish_ms = swarm_soon_ms(s, s->plan.publish_gap_ms);
    }
    if (s->plan.uses[USE_RECONNECTS] && swarm_now_ms(s) >= p->reconnect_ms) {
        p->reconnect_ms = swarm_soon_ms(s, RECONNECT_GAP_MS);
        connection_drop(&p->connection);
    }
}

void publisher_tick(struct publisher *p)
{
    if (p->s->phase == PHASE_SETUP) return;
    if (p->connection.ready) send_pending(p);
    if (p->connection.ready && p->s->phase == PHASE_LOAD && may_publish(p)) send_new(p);
    connection_tick(&p->connection);
}

bool publisher_is_done(const struct publisher *p)
{
    return !p->again.count && !p->decisions.count && !connection_unconfirmed(&p->connection);
}
