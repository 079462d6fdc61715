/* A consumer of one queue, or a reader of a stream or replay log. It comes and goes, so that backlogs build up. Each
 * subscription draws how it behaves: consume or poll, its prefetch, how long it holds messages, how it settles them.
 * A relay publishes a copy of each message to another queue, and acks the message once the copy is confirmed. A
 * transactional consumer does both in one transaction, which it sometimes rolls back first. */
#include "node/formats/message/table.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/connection.h"
#include "tests/sim/swarm/selectors.h"

enum {
    DRAIN_PREFETCH = 500,
    PAUSING_PREFETCH = 20,
    PAUSE_MS = 700,
    POLL_GAP_MS = 30,
    READ_SILENCE_MS = 400, /* a final read is complete after this time without a message */
    REUSE_KEY_MS = 5,
    BATCH_GAP_MS = 200,
    BATCH_REJECT_PERCENT = 90,
    TRANSACTION_DELIVERIES_MAX = 8,
};

enum { BLOCKED_TIMEOUT_MS = 60000 };
enum { LATE_COMMIT_MS = 2500 /* well after the consumer timeout */ };

enum mode { CONSUME, CONSUME_WITHOUT_ACKS, POLL, READ_SOME, READ_ALL };

struct held {
    uint64_t tag, due_ms;
    struct delivery *delivery; /* NULL for a status check */
};

struct consumer {
    struct swarm *s;
    unsigned queue, number;
    struct connection connection;
    uint64_t join_ms, leave_ms;

    struct event *subscription; /* NULL: none */
    struct event *block;        /* NULL: the broker reads its connection */
    enum swarm_phase phase;     /* in which the subscription began */
    enum mode mode;
    bool subscribed, polling;
    unsigned prefetch;
    bool is_prefetch_global;
    struct delivery *last_delivery; /* of this subscription */
    bool has_seen_status_check;     /* in this subscription */
    unsigned hold_ms, reject_percent, requeue_percent;
    int64_t relay_target; /* a queue, or NONE */
    uint64_t poll_ms, heard_ms, paused_until_ms;
    struct held *held;
    size_t held_count, held_capacity;

    bool awaits_tx_reply;
    struct delivery *committing[TRANSACTION_DELIVERIES_MAX];
    size_t committing_count;

    uint32_t acked_key; /* it is published again on this connection, just after its ack */
    uint64_t reuse_key_ms;
};

static const struct queue_plan *queue_of(const struct consumer *c)
{
    return &c->s->plan.queues[c->queue];
}

static struct vhost_operator *operator_of(const struct consumer *c)
{
    return c->s->operators[queue_of(c)->vhost];
}

/* --- events of the connection --- */

static void record_commit(struct consumer *c)
{
    while (c->committing_count) {
        struct delivery *d = c->committing[--c->committing_count];
        d->committed_ms = swarm_now_ms(c->s);
        d->is_ack_proven = d->outcome == ACKED;
        if (d->relayed) d->relayed->confirmed_ms = d->committed_ms;
    }
}

static void on_method(void *owner, const struct amqp_method *m)
{
    struct consumer *c = owner;
    c->heard_ms = swarm_now_ms(c->s);
    if (m->class_id == AMQP_CLASS_TX) c->awaits_tx_reply = false;
    if (amqp_method_number(m) == AMQP_TX_COMMIT_OK) record_commit(c);
    if (amqp_method_number(m) == AMQP_BASIC_CONSUME_OK) c->subscribed = true;
    if (amqp_method_number(m) == AMQP_BASIC_GET_EMPTY) c->polling = false;
    if (amqp_method_number(m) != AMQP_BASIC_CANCEL) return;
    c->subscribed = false;
    /* A worker that was too slow still tries to commit. */
    if (c->connection.is_transactional && c->held_count) c->held[0].due_ms = c->leave_ms = 0;
    else connection_goodbye(&c->connection);
}

static struct delivery *record_delivery(struct consumer *c, const struct received *r)
{
    struct delivery *d = history_add_delivery(&c->s->history, r->message);
    d->queue = c->queue;
    d->key = r->seen.key;
    d->died_in = r->seen.died_in;
    d->has_died = r->seen.has_died;
    d->redelivered = r->seen.redelivered;
    d->returns = r->seen.returns;
    d->is_annotated = r->seen.is_annotated;
    d->is_uncounted = true; /* A detach or an orderly close releases what is not settled. */
    d->connection = c->connection.number;
    d->subscription = c->subscription;
    d->previous = c->last_delivery;
    d->follows_status_check = c->has_seen_status_check;
    if (c->last_delivery && c->mode == CONSUME && c->prefetch == 1 && !c->is_prefetch_global)
        c->last_delivery->is_ack_proven = c->last_delivery->outcome == ACKED;
    c->last_delivery = d;
    if (c->mode >= READ_SOME) d->outcome = c->mode == READ_ALL ? READ_AT_END : READ;
    if (c->mode == CONSUME_WITHOUT_ACKS) d->outcome = ACKED, d->settled_ms = d->at_ms, d->without_ack = true;
    if (d->without_ack && queue_of(c)->deduplicates && !c->acked_key && random_percent(c->s->random, 20)) {
        c->acked_key = d->message->dedup_key;
        c->reuse_key_ms = d->at_ms + 1;
    }
    world_say(c->s->w, "connection %u receives message %u from %s", d->connection, r->message->id,
              plan_queue_name(c->queue));
    return d;
}

/* A damaged message can arrive from the cache before the queue takes it back (docs/operate/damage.md). */
static bool fills_prefetch(const struct consumer *c)
{
    size_t count = c->held_count;
    for (size_t i = 0; i < c->held_count && count >= c->prefetch; i++)
        count -= c->held[i].delivery && c->held[i].delivery->message->is_damaged;
    exception_if("damaged-beyond-prefetch", count < c->prefetch && c->held_count >= c->prefetch);
    return count >= c->prefetch;
}

static void on_message(void *owner, const struct received *r)
{
    struct consumer *c = owner;
    struct delivery *d = r->is_status_check ? NULL : record_delivery(c, r);
    c->has_seen_status_check |= r->is_status_check;
    c->heard_ms = swarm_now_ms(c->s);
    c->polling = false;
    if (c->mode == CONSUME_WITHOUT_ACKS) return;
    if (c->mode == CONSUME && c->prefetch && fills_prefetch(c))
        world_fail(c->s->w, "connection %u received more than its prefetch of %u", c->connection.number, c->prefetch);
    c->held = mem_grow(c->held, &c->held_capacity, c->held_count + 1, sizeof *c->held);
    c->held[c->held_count++] = (struct held){r->tag, swarm_soon_ms(c->s, c->hold_ms), c->mode >= READ_SOME ? NULL : d};
    if (c->heard_ms < c->paused_until_ms) c->held[c->held_count - 1].due_ms = c->paused_until_ms;
}

static void on_closed(void *owner)
{
    struct consumer *c = owner;
    if (!c->subscription) return;
    history_end(&c->s->history, c->subscription);
    if (queue_of(c)->auto_delete && c->mode <= CONSUME_WITHOUT_ACKS && c->s->phase != PHASE_READ)
        operator_queue_may_be_gone(operator_of(c), c->queue, c->subscription->from_ms);
    c->subscription = NULL;
    c->subscribed = c->polling = false;
    c->held_count = c->committing_count = 0;
    c->acked_key = 0;
    c->join_ms = swarm_soon_ms(c->s, (uint64_t)DRAW(c->s->random, 20, 500, 3000));
}

struct consumer *consumer_create(struct swarm *s, unsigned queue, unsigned number)
{
    static const struct connection_handlers handlers = {
        .method = on_method, .message = on_message, .closed = on_closed};
    struct consumer *c = mem_zalloc(sizeof *c);
    c->s = s;
    c->queue = queue;
    c->number = number;
    c->join_ms = swarm_soon_ms(s, 4000);
    connection_init(&c->connection, s, queue_of(c)->vhost, &handlers, c);
    c->connection.speaks_stomp = s->w->options.stomp && !number && !queue_of(c)->is_stream &&
                                 !exception_if("no-stomp-consumer", s->plan.uses[USE_DEAD_LETTERS]);
    /* The second consumer of a queue reads its replay log at the end, which needs AMQP 0-9-1. */
    c->connection.may_speak_amqp10 =
        s->w->options.amqp10 && !c->connection.speaks_stomp && (number != 1 || queue_of(c)->is_stream);
    return c;
}

void consumer_destroy(struct consumer *c)
{
    c->subscription = NULL;
    connection_close(&c->connection);
    mem_free(c->held);
    mem_free(c);
}

/* --- subscribing --- */

static bool has_log(const struct consumer *c)
{
    return queue_of(c)->is_stream || operator_keeps_for_replay(operator_of(c), c->queue);
}

/* The first consumer of a queue drains it; the second one reads its log afterwards. */
static bool wants_subscription(const struct consumer *c)
{
    if (c->s->phase == PHASE_LOAD) return c->number < queue_of(c)->consumers && swarm_now_ms(c->s) >= c->join_ms;
    if (c->number == 0) return c->s->phase >= PHASE_DRAIN && !queue_of(c)->is_stream;
    return c->s->phase == PHASE_READ && has_log(c);
}

static void draw_behaviour(struct consumer *c)
{
    struct swarm *s = c->s;
    c->mode = (enum mode)DRAW(s->random, CONSUME, CONSUME, CONSUME, CONSUME, CONSUME_WITHOUT_ACKS, POLL);
    if (queue_of(c)->is_stream || (has_log(c) && random_percent(s->random, 20))) c->mode = READ_SOME;
    if (c->connection.speaks_stomp && c->mode >= POLL) c->mode = CONSUME;
    if (c->connection.speaks_amqp10 && c->mode >= POLL && !queue_of(c)->is_stream) c->mode = CONSUME;
    c->hold_ms = (unsigned)DRAW(s->random, 0, 5, 50, 700);
    c->reject_percent = s->plan.uses[USE_REJECTS] ? (unsigned)DRAW(s->random, 0, 20, 80) : 0;
    c->requeue_percent = (unsigned)DRAW(s->random, 0, 5, 40);
    c->leave_ms = swarm_soon_ms(s, (uint64_t)DRAW(s->random, 500, 3000, 20000));
    c->relay_target = NONE;
    c->connection.is_transactional = s->phase == PHASE_LOAD && s->plan.transactions &&
                                     (c->mode == CONSUME || c->mode == POLL) && random_percent(s->random, 70);
    if (c->connection.is_transactional && s->plan.uses[USE_CONSUMER_TIMEOUT] && c->hold_ms >= 50) {
        c->hold_ms = LATE_COMMIT_MS;
        c->leave_ms += LATE_COMMIT_MS;
    }
    if (s->phase == PHASE_LOAD && (s->plan.relays || c->connection.is_transactional) && random_percent(s->random, 50))
        c->relay_target = plan_draw_queue(&s->plan, queue_of(c)->vhost, s->random);
    if (c->connection.is_transactional && queue_of(c)->deduplicates) c->relay_target = c->queue;
    if (s->plan.rejects_in_batches) c->mode = CONSUME, c->reject_percent = BATCH_REJECT_PERCENT;
    if (s->phase == PHASE_LOAD) return;
    c->mode = c->number ? READ_ALL : CONSUME;
    c->hold_ms = c->reject_percent = c->requeue_percent = 0;
    c->leave_ms = NEVER;
    /* A transaction stays open until its status checks are delivered (docs/use/half-messages.md). With a TTL of 0, they
     * only reach a consumer that has credit when they arrive. */
    if (c->mode == CONSUME && s->plan.uses[USE_HALF_MESSAGES] && s->plan.uses[USE_QUEUE_TTL] &&
        exception_if("credit-kept", c->connection.may_speak_amqp10))
        c->connection.amqp10.drains = false;
}

static void put_read_position(struct consumer *c, struct buf *arguments)
{
    static const char *const positions[] = {"first", "last", "next", "2s"};
    const char *key = queue_of(c)->is_stream ? "x-stream-offset" : "x-replay-from";
    uint64_t choice = c->mode == READ_ALL ? 0 : random_below(c->s->random, 5);
    if (choice < 4) amqp_table_put_string(arguments, key, slice_str(positions[choice]));
    else amqp_table_put_integer(arguments, key, (int64_t)random_below(c->s->random, 100));
    if (c->mode == READ_SOME && random_percent(c->s->random, 40))
        amqp_table_put_string(arguments, "x-stream-reference", slice_str("reader"));
}

static void send_tx_method(struct consumer *c, unsigned method)
{
    connection_send_empty(&c->connection, OWNER_CHANNEL, method);
    c->awaits_tx_reply = true;
}

static void subscribe(struct consumer *c)
{
    struct buf arguments = {0};
    struct amqp_method qos = amqp_method_of(AMQP_BASIC_QOS), consume = amqp_method_of(AMQP_BASIC_CONSUME);
    draw_behaviour(c);
    c->connection.reads_slowly = c->mode == CONSUME_WITHOUT_ACKS && c->s->plan.has_slow_readers && c->s->phase == PHASE_LOAD;
    c->phase = c->s->phase;
    c->subscription = history_begin(&c->s->history, EVENT_SUBSCRIPTION, c->queue);
    c->subscription->leaving_ms = NEVER;
    c->last_delivery = NULL;
    c->has_seen_status_check = false;
    if (c->mode == CONSUME_WITHOUT_ACKS) c->subscription->object = c->connection.number;
    c->subscription->cancelled = c->mode >= READ_SOME; /* a reader takes nothing from the queue */
    world_say(c->s->w, "connection %u subscribes to %s, mode %d", c->connection.number, plan_queue_name(c->queue),
              c->mode);
    if (c->connection.is_transactional) send_tx_method(c, AMQP_TX_SELECT);
    if (c->mode == POLL) return;

    qos.basic_qos.prefetch_count = c->phase == PHASE_LOAD ? (uint16_t)DRAW(c->s->random, 1, 5, 50) : DRAIN_PREFETCH;
    qos.basic_qos.global = c->phase == PHASE_LOAD && c->mode == CONSUME && random_percent(c->s->random, 10);
    /* The model checks that this reader misses nothing, so it should have to give its share of the budget back. */
    if (c->mode == READ_ALL && c->s->plan.bounds.read_budget_bytes) {
        qos.basic_qos.prefetch_count = PAUSING_PREFETCH;
        c->paused_until_ms = swarm_now_ms(c->s) + PAUSE_MS;
    }
    bool may_be_unlimited = c->s->plan.strains_steps && c->phase == PHASE_LOAD && c->mode == CONSUME;
    if (may_be_unlimited && !c->connection.speaks_amqp10 && !c->connection.speaks_stomp &&
        random_percent(c->s->random, 50))
        qos.basic_qos.prefetch_count = 0;
    c->prefetch = qos.basic_qos.prefetch_count;
    c->is_prefetch_global = qos.basic_qos.global;
    connection_send(&c->connection, OWNER_CHANNEL, &qos);
    if (c->mode >= READ_SOME) put_read_position(c, &arguments);
    else if (c->phase == PHASE_LOAD && random_percent(c->s->random, 15))
        amqp_table_put_integer(&arguments, "x-priority", 5);
    if (c->phase == PHASE_LOAD && c->mode < READ_SOME && !c->connection.speaks_stomp)
        c->subscription->selector = selectors_draw(&c->s->plan, c->connection.number);
    if (c->subscription->selector)
        amqp_table_put_string(&arguments, "x-selector", slice_str(selectors_text(c->subscription->selector)));
    consume.basic_consume = (struct amqp_basic_consume){.queue = slice_str(plan_queue_name(c->queue)),
                                                        .consumer_tag = slice_str("swarm"),
                                                        .no_ack = c->mode == CONSUME_WITHOUT_ACKS,
                                                        .arguments = buf_slice(&arguments)};
    connection_send(&c->connection, OWNER_CHANNEL, &consume);
    buf_close(&arguments);
}

static void leave(struct consumer *c)
{
    struct amqp_method cancel = amqp_method_of(AMQP_BASIC_CANCEL);
    cancel.basic_cancel.consumer_tag = slice_str("swarm");
    c->subscribed = false;
    c->subscription->leaving_ms = swarm_now_ms(c->s);
    if ((c->mode != CONSUME_WITHOUT_ACKS || c->connection.reads_slowly) && random_percent(c->s->random, 40)) {
        connection_drop(&c->connection);
        return;
    }
    if (c->mode != POLL && random_percent(c->s->random, 50)) connection_send(&c->connection, OWNER_CHANNEL, &cancel);
    connection_goodbye(&c->connection);
}

/* --- settling --- */

static enum outcome draw_outcome(struct consumer *c, const struct delivery *d)
{
    if (d->relayed) return d->relayed->nacked || d->relayed->returned ? REQUEUED : ACKED;
    if (random_percent(c->s->random, c->reject_percent)) return REJECTED;
    return random_percent(c->s->random, c->requeue_percent) ? REQUEUED : ACKED;
}

static void settle(struct consumer *c, struct held held)
{
    struct delivery *d = held.delivery;
    enum outcome outcome = d ? draw_outcome(c, d) : ACKED;
    struct amqp_method m = amqp_method_of(outcome == ACKED ? AMQP_BASIC_ACK : AMQP_BASIC_NACK);
    if (outcome == ACKED) m.basic_ack.delivery_tag = held.tag;
    else m.basic_nack = (struct amqp_basic_nack){.delivery_tag = held.tag, .requeue = outcome == REQUEUED};
    bool is_amqp10_return = c->connection.speaks_amqp10 && outcome != ACKED;
    if (is_amqp10_return && random_percent(c->s->random, 50)) { /* The gateway then adds no annotation. */
        m = amqp_method_of(AMQP_BASIC_REJECT);
        m.basic_reject = (struct amqp_basic_reject){.delivery_tag = held.tag, .requeue = outcome == REQUEUED};
    }
    connection_send(&c->connection, OWNER_CHANNEL, &m);
    if (!d) return;
    if (!d->committed_ms) d->is_uncounted = is_amqp10_return;
    d->is_modified = is_amqp10_return && amqp_method_number(&m) == AMQP_BASIC_NACK;
    d->outcome = outcome;
    d->settled_ms = swarm_now_ms(c->s);
    if (c->connection.is_transactional) return;
    if (outcome == ACKED && queue_of(c)->deduplicates && !c->acked_key && random_percent(c->s->random, 20)) {
        c->acked_key = d->message->dedup_key;
        c->reuse_key_ms = swarm_now_ms(c->s) + REUSE_KEY_MS;
    }
}

/* Returns NULL if the consumer makes no copy of this delivery. */
static struct message *publish_copy_of(struct consumer *c, const struct delivery *d)
{
    if (!d || c->relay_target == NONE || d->message->is_relayed) return NULL;
    struct message *copy = history_add_message(&c->s->history);
    copy->key = (unsigned)c->relay_target;
    copy->is_relayed = true;
    copy->mandatory = !c->connection.is_transactional;
    if (c->connection.is_transactional && copy->key == c->queue) {
        copy->replaces = d->message;
        copy->dedup_key = d->message->dedup_key;
        bool may_delay = c->s->plan.uses[USE_DELAYS];
        if (may_delay && random_percent(c->s->random, 30)) copy->exchange = X_DELAYED, copy->delay_ms = 1;
    }
    connection_publish(&c->connection, copy);
    return copy;
}

/* Publishes the copy if there is none yet. Returns true until the broker has answered. */
static bool waits_for_relay(struct consumer *c, struct delivery *d)
{
    if (d && !d->relayed) d->relayed = publish_copy_of(c, d);
    if (!d || !d->relayed) return false;
    return d->relayed->confirmed_ms == NEVER && !d->relayed->nacked;
}

static void settle_due(struct consumer *c)
{
    size_t kept = 0;
    for (size_t i = 0; i < c->held_count; i++)
        if (c->held[i].due_ms <= swarm_now_ms(c->s) && !waits_for_relay(c, c->held[i].delivery)) settle(c, c->held[i]);
        else c->held[kept++] = c->held[i];
    c->held_count = kept;
}

/* The delivery stays with the consumer. */
static void roll_back(struct consumer *c, struct held held)
{
    struct message *copy = publish_copy_of(c, held.delivery);
    if (copy) copy->is_rolled_back = true;
    settle(c, (struct held){held.tag});
    send_tx_method(c, AMQP_TX_ROLLBACK);
}

static void commit_due(struct consumer *c)
{
    size_t count = 0;
    if (c->awaits_tx_reply || !c->held_count || c->held[0].due_ms > swarm_now_ms(c->s)) return;
    if (random_percent(c->s->random, 15)) {
        roll_back(c, c->held[0]);
        return;
    }
    for (; count < c->held_count && count < TRANSACTION_DELIVERIES_MAX; count++) {
        struct delivery *d = c->held[count].delivery;
        if (d) {
            d->relayed = publish_copy_of(c, d);
            d->committed_ms = NEVER;
            c->committing[c->committing_count++] = d;
        }
        settle(c, c->held[count]);
    }
    c->held_count -= count;
    memmove(c->held, c->held + count, c->held_count * sizeof *c->held);
    send_tx_method(c, AMQP_TX_COMMIT);
}

static void reuse_key(struct consumer *c)
{
    struct message *m = history_add_message(&c->s->history);
    m->key = c->queue;
    m->mandatory = true;
    m->dedup_key = c->acked_key;
    c->acked_key = 0;
    connection_publish(&c->connection, m);
}

static void poll_queue(struct consumer *c)
{
    struct amqp_method get = amqp_method_of(AMQP_BASIC_GET);
    get.basic_get.queue = slice_str(plan_queue_name(c->queue));
    connection_send(&c->connection, OWNER_CHANNEL, &get);
    c->polling = true;
    c->poll_ms = swarm_soon_ms(c->s, POLL_GAP_MS);
}

static void work(struct consumer *c)
{
    uint64_t now_ms = swarm_now_ms(c->s);
    if (c->connection.is_transactional) commit_due(c);
    else if (!c->s->plan.rejects_in_batches || now_ms % BATCH_GAP_MS == 0) settle_due(c);
    if (c->acked_key && now_ms >= c->reuse_key_ms && c->s->phase == PHASE_LOAD) reuse_key(c);
    if (c->mode == POLL && !c->polling && now_ms >= c->poll_ms) poll_queue(c);
    if (c->mode == READ_ALL && c->subscribed) c->s->history.read_at_end[c->queue] = true;
    if (now_ms >= c->leave_ms || (c->phase == PHASE_LOAD && c->s->phase != PHASE_LOAD)) leave(c);
}

static void record_block(struct consumer *c)
{
    bool is_blocked = c->connection.blocked && c->connection.has_published;
    if (is_blocked && !c->block) {
        c->block = history_begin(&c->s->history, EVENT_BLOCKED, c->queue);
        c->block->object = c->connection.number;
    } else if (!is_blocked && c->block) {
        history_end(&c->s->history, c->block);
        c->block = NULL;
    }
}

void consumer_tick(struct consumer *c)
{
    record_block(c);
    /* As in RabbitMQ, a connection that has published is not read during an alarm. Clients have a timeout for that. */
    if (c->block && c->connection.node && swarm_now_ms(c->s) > c->block->from_ms + BLOCKED_TIMEOUT_MS)
        connection_drop(&c->connection);
    if (!c->connection.node && !wants_subscription(c)) return;
    if (c->connection.ready && c->subscription) work(c);
    else if (c->connection.ready && wants_subscription(c)) subscribe(c);
    connection_tick(&c->connection);
}

bool consumer_is_done(const struct consumer *c)
{
    if (!wants_subscription(c)) return !c->subscription;
    if (!c->subscribed || c->phase == PHASE_LOAD || c->held_count) return false;
    /* A reader can also wait for the budget that the others hold during their pauses. */
    uint64_t silence_ms = READ_SILENCE_MS + (c->paused_until_ms ? (c->s->plan.queue_count + 2) * PAUSE_MS : 0);
    return c->mode != READ_ALL || swarm_now_ms(c->s) >= c->heard_ms + silence_ms;
}

bool consumer_holds_lease(const struct consumer *c)
{
    return c->subscribed && c->mode <= CONSUME_WITHOUT_ACKS;
}
