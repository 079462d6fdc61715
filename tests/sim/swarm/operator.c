/* The operator of one vhost: creates its topology, changes policies and arguments, pauses, purges and deletes, one request at a time.
 *
 * It knows what it wants and repairs whatever may differ. A request that got no reply may still take effect later, so
 * an event in the history ends only with a repair that began after the cluster had settled.
 *
 * For the model, a change of a queue's arguments is a policy with the same effect. Clients go on declaring the arguments of the
 * plan, so the operator returns to those after each change. */
#include "router/members.h"
#include "router/registry.h"
#include "tests/sim/swarm/connection.h"
#include "tests/sim/swarm/model.h"
#include "tests/sim/swarm/selectors.h"
#include "tests/sim/swarm/wire.h"

enum { REPLY_TIMEOUT_MS = 20000, RENEW_GAP_MS = 500, LEASE_CHECK_MS = 50, LEASE_MARGIN_MS = 400, RETRY_MS = 100 };

enum request {
    IDLE,
    SET_VHOST,
    DELETE_VHOST,
    SET_POLICY,
    SET_ARGUMENTS,
    PAUSE,
    RESUME,
    DECLARE,
    PURGE,
    DELETE_QUEUE,
    DELETE_EXCHANGE
};

/* Something that may not be as the operator wants it. */
struct repair {
    bool needed;
    bool tried;        /* one attempt has succeeded; the next one waits until it can be final */
    uint64_t due_ms;   /* of the first attempt */
    uint64_t doubt_ms; /* when something was last requested that may take effect late; 0: never */
};

struct queue_state {
    struct repair existence, policy_repair, pause_repair;
    struct event *policy;
    bool is_by_arguments;       /* The arguments carry `policy`, and not a policy. */
    bool may_differ, has_differed; /* The arguments may not be those of the plan now, or were not at some time. */
    uint64_t used_ms, renew_ms; /* its x-expires lease runs from `used_ms` or later */
};

/* The argument of a callback from broker_change(), which may come after the operator has given up. */
struct ticket {
    struct vhost_operator *o;
    uint64_t number;
    struct ticket *next;
};

struct vhost_operator {
    struct swarm *s;
    unsigned vhost;
    struct connection connection;
    struct repair vhost_repair, exchanges[EXCHANGE_KINDS];
    struct queue_state queues[PLAN_QUEUES_MAX];
    uint64_t next_change_ms, retry_ms;
    bool checked_at_end;
    unsigned deletes_left; /* The conditional delete is repeated while publishers create the queue again. */

    enum request request;
    uint64_t request_number, sent_ms;
    unsigned subject, replies_left, declared_queues, declared_exchanges;
    struct event *event;
    uint8_t node; /* that has a request which does not use the connection */
    uint32_t epoch;
    struct ticket *tickets;
};

#define FOR_OWN_QUEUES(q, o) for (unsigned(q) = (o)->vhost; (q) < (o)->s->plan.queue_count; (q) += (o)->s->plan.vhosts)

/* --- repairs --- */

static void need_repair(struct vhost_operator *o, struct repair *r, uint64_t delay_ms, bool doubtful)
{
    if (!r->needed || r->tried) r->due_ms = swarm_now_ms(o->s) + delay_ms;
    r->needed = true;
    r->tried = false;
    if (doubtful) r->doubt_ms = swarm_now_ms(o->s);
}

static bool can_be_final(const struct vhost_operator *o, const struct repair *r, uint64_t at_ms)
{
    return !r->doubt_ms || history_settled_ms(&o->s->history, r->doubt_ms) <= at_ms;
}

static bool is_due(const struct vhost_operator *o, const struct repair *r)
{
    return r->needed && swarm_now_ms(o->s) >= r->due_ms && (!r->tried || can_be_final(o, r, swarm_now_ms(o->s)));
}

/* The current request has repaired it. Returns true if nothing can undo that any more. */
static bool repaired(struct vhost_operator *o, struct repair *r)
{
    r->tried = true;
    r->needed = !can_be_final(o, r, o->sent_ms);
    return !r->needed;
}

static void want_policy(struct vhost_operator *o, unsigned queue, struct settings policy, bool doubtful)
{
    struct queue_state *q = &o->queues[queue];
    q->policy = history_begin(&o->s->history, EVENT_POLICY, queue);
    q->policy->policy = policy;
    q->is_by_arguments = false;
    need_repair(o, &q->policy_repair, 0, doubtful);
}

static void queue_may_be_missing(struct vhost_operator *o, unsigned queue, uint64_t from_ms, uint64_t delay_ms)
{
    if (o->queues[queue].is_by_arguments) { /* Unlike a policy, they go with the queue. */
        want_policy(o, queue, settings_none(), true);
        o->queues[queue].policy->from_ms = from_ms;
    }
    history_begin(&o->s->history, EVENT_QUEUE_MISSING, queue)->from_ms = from_ms;
    need_repair(o, &o->queues[queue].existence, delay_ms, true);
}

static void exchange_may_be_missing(struct vhost_operator *o, enum exchange_kind exchange, uint64_t delay_ms)
{
    history_begin(&o->s->history, EVENT_EXCHANGE_MISSING, o->vhost)->object = exchange;
    need_repair(o, &o->exchanges[exchange], delay_ms, true);
}

void operator_queue_may_be_gone(struct vhost_operator *o, unsigned queue, uint64_t from_ms)
{
    history_begin(&o->s->history, EVENT_DELETE, queue)->from_ms = from_ms;
    queue_may_be_missing(o, queue, from_ms, 0);
}

static void everything_may_be_missing(struct vhost_operator *o, uint64_t delay_ms)
{
    need_repair(o, &o->vhost_repair, delay_ms, true);
    for (enum exchange_kind x = X_DIRECT; x < EXCHANGE_KINDS; x++)
        if (plan_has_exchange(&o->s->plan, x)) exchange_may_be_missing(o, x, delay_ms);
    FOR_OWN_QUEUES(q, o) {
        queue_may_be_missing(o, q, swarm_now_ms(o->s), delay_ms);
        want_policy(o, q, settings_none(), true);
    }
}

/* --- replies --- */

static void on_declared(struct vhost_operator *o)
{
    struct history *h = &o->s->history;
    FOR_OWN_QUEUES(q, o) {
        if (!(o->declared_queues >> q & 1)) continue;
        if (o->sent_ms > o->queues[q].used_ms) o->queues[q].used_ms = o->sent_ms;
        if (!o->queues[q].existence.needed || !repaired(o, &o->queues[q].existence)) continue;
        history_end_all(h, EVENT_QUEUE_MISSING, q, NEVER, NULL);
        history_end_all(h, EVENT_DELETE, q, NEVER, NULL);
    }
    bool missing = false;
    for (enum exchange_kind x = X_DIRECT; x < EXCHANGE_KINDS; x++) {
        if (o->exchanges[x].needed && o->declared_exchanges >> x & 1) repaired(o, &o->exchanges[x]);
        missing |= o->exchanges[x].needed;
    }
    if (!missing) history_end_all(h, EVENT_EXCHANGE_MISSING, o->vhost, NEVER, NULL);
}

static void on_success(struct vhost_operator *o)
{
    struct queue_state *q = &o->queues[o->subject];
    if (o->request == SET_VHOST) repaired(o, &o->vhost_repair);
    if (o->request == DELETE_VHOST) o->event->completed = true;
    if (o->request == DECLARE) on_declared(o);
    bool is_in_force = (o->request == SET_POLICY || o->request == SET_ARGUMENTS) && repaired(o, &q->policy_repair);
    if (is_in_force && o->request == SET_ARGUMENTS && !q->is_by_arguments) {
        q->may_differ = false;
        need_repair(o, &q->policy_repair, 0, false); /* The policy is next. */
    } else if (is_in_force) {
        history_end_all(&o->s->history, EVENT_POLICY, o->subject, NEVER, q->policy);
    }
    if (o->request == RESUME && repaired(o, &q->pause_repair))
        history_end_all(&o->s->history, EVENT_PAUSE, o->subject, NEVER, NULL);
    if (o->request == PURGE) o->event->until_ms = swarm_now_ms(o->s);
}

static void renew_doubts(struct vhost_operator *o, bool succeeded)
{
    struct queue_state *q = &o->queues[o->subject];
    uint64_t now_ms = swarm_now_ms(o->s);
    if ((o->request == SET_POLICY || o->request == SET_ARGUMENTS) && !succeeded) q->policy_repair.doubt_ms = now_ms;
    if (o->request == PAUSE) q->pause_repair.doubt_ms = now_ms;
    if (o->request == DELETE_QUEUE) q->existence.doubt_ms = now_ms;
    if (o->request == DELETE_EXCHANGE) o->exchanges[o->subject].doubt_ms = now_ms;
    if (o->request != DELETE_VHOST) return;
    o->vhost_repair.doubt_ms = now_ms;
    for (enum exchange_kind x = X_DIRECT; x < EXCHANGE_KINDS; x++) o->exchanges[x].doubt_ms = now_ms;
    FOR_OWN_QUEUES(own, o) o->queues[own].existence.doubt_ms = o->queues[own].policy_repair.doubt_ms = now_ms;
}

static void finish_request(struct vhost_operator *o, bool succeeded)
{
    if (o->request == IDLE) return;
    world_say(o->s->w, "operator of %s: request %s", plan_vhost_name(o->vhost), succeeded ? "succeeded" : "failed");
    if (succeeded) on_success(o);
    else o->retry_ms = swarm_soon_ms(o->s, RETRY_MS);
    if (!succeeded) o->deletes_left = 0;
    renew_doubts(o, succeeded);
    if (o->event) history_end(&o->s->history, o->event);
    o->request = IDLE;
    o->event = NULL;
    o->node = 0;
}

static void on_method(void *owner, const struct amqp_method *m)
{
    struct vhost_operator *o = owner;
    unsigned number = amqp_method_number(m);
    if (o->request == IDLE || o->node || number == AMQP_CONNECTION_CLOSE) return;
    if (number == AMQP_CHANNEL_CLOSE) {
        if (o->request == DELETE_QUEUE && m->close.reply_code == 406) o->event->cancelled = true;
        if (o->request == DECLARE && m->close.reply_code == 406)
            world_fail(o->s->w, "a declare was refused: %.*s", (int)m->close.reply_text.size,
                       (const char *)m->close.reply_text.data);
        return;
    }
    if (number == AMQP_QUEUE_PURGE_OK && !m->queue_purge_ok.message_count) o->event->cancelled = true;
    if (!--o->replies_left) finish_request(o, true);
}

static void on_closed(void *owner)
{
    struct vhost_operator *o = owner;
    o->deletes_left = 0;
    if (!o->node) finish_request(o, false);
}

/* A reply that there is nothing to do is believed only in a calm cluster. Small disks do not become calm while publishers repeat
 * their messages for want of an exchange. So the drain declares that first, and repeats this request when it can be final. */
static void give_way_to_exchanges(struct vhost_operator *o)
{
    struct queue_state *q = &o->queues[o->subject];
    bool is_missing = false;
    for (enum exchange_kind x = X_DIRECT; x < EXCHANGE_KINDS; x++) is_missing |= o->exchanges[x].needed && !o->exchanges[x].tried;
    if (!is_missing || o->s->phase != PHASE_DRAIN || (o->request != SET_POLICY && o->request != RESUME)) return;
    struct repair *r = o->request == RESUME ? &q->pause_repair : &q->policy_repair;
    r->tried = true;
    r->doubt_ms = swarm_now_ms(o->s);
}

static void on_changed(void *arg, const struct broker_changed *changed)
{
    const struct ticket *ticket = arg;
    struct vhost_operator *o = ticket->o;
    if (ticket->number != o->request_number || o->request == IDLE) return;
    /* A delete that got no reply can still remove the vhost after it has been created again. */
    bool may_lack_vhost = o->request != SET_VHOST && o->vhost_repair.needed;
    if ((changed->reply_code == 400 && !(may_lack_vhost && strstr(changed->text, "does not exist"))) ||
        strstr(changed->text, "invalid arg"))
        world_fail(o->s->w, "a change was refused: %s", changed->text);
    /* There is no policy to delete, or no queue to resume. Only a node that is up to date can be believed. */
    bool nothing_to_do = changed->reply_code == 404 && o->replies_left == 0;
    bool believed = history_sent_after_ms(&o->s->history, swarm_now_ms(o->s)) + LEASE_MARGIN_MS >= o->sent_ms;
    if (nothing_to_do && !believed) give_way_to_exchanges(o);
    finish_request(o, !changed->reply_code || (nothing_to_do && believed));
}

/* --- requests --- */

static void begin_request(struct vhost_operator *o, enum request request, unsigned subject, struct event *event)
{
    static const char *const names[] = {"",       "create vhost", "delete vhost", "set policy",   "set arguments",  "pause",
                                        "resume", "declare",      "purge",        "delete queue", "delete exchange"};
    world_say(o->s->w, "operator of %s: %s %u", plan_vhost_name(o->vhost), names[request], subject);
    o->request = request;
    o->request_number++;
    o->subject = subject;
    o->event = event;
    o->sent_ms = swarm_now_ms(o->s);
    o->replies_left = 1;
}

/* Sends a change as the HTTP API does. */
static void send_change(struct vhost_operator *o, const struct topology_command *command, bool absence_is_success)
{
    struct sim_node *n = o->s->w->nodes[1 + random_below(o->s->random, o->s->w->node_count)];
    for (uint8_t i = 1; i <= o->s->w->node_count && !node_site_serves(n); i++) n = o->s->w->nodes[i];
    if (!node_site_serves(n)) {
        finish_request(o, false);
        return;
    }
    struct ticket *ticket = mem_alloc(sizeof *ticket);
    *ticket = (struct ticket){o, o->request_number, o->tickets};
    o->tickets = ticket;
    o->node = n->id;
    o->epoch = n->epoch;
    o->replies_left = !absence_is_success;
    broker_change(node_broker(n), command, on_changed, ticket);
}

static struct slice vhost_name(const struct vhost_operator *o)
{
    return slice_str(plan_vhost_name(o->vhost));
}

static void set_vhost(struct vhost_operator *o)
{
    struct slice none = {0};
    struct topology_command c = registry_set_command(REGISTRY_VHOST, none, vhost_name(o), none, slice_str("{}"));
    begin_request(o, SET_VHOST, 0, NULL);
    send_change(o, &c, false);
}

/* Returns the arguments that have the effect of the plan's arguments together with the policy. */
static struct settings as_arguments(const struct vhost_operator *o, const struct event *policy)
{
    struct settings settings = history_effective(&o->s->history, policy);
    if (history_has_default_limit(&o->s->history, policy)) settings.delivery_limit = NONE;
    if (o->s->plan.queues[policy->subject].is_stream) settings.overflow = NONE;
    return settings;
}

static void set_arguments(struct vhost_operator *o, unsigned queue)
{
    const struct queue_state *q = &o->queues[queue];
    struct settings settings = q->is_by_arguments ? as_arguments(o, q->policy) : o->s->plan.queues[queue].arguments;
    struct buf table = {0};
    wire_put_queue_arguments(&table, &o->s->plan.queues[queue], &settings);
    struct topology_command c = {.type = TOPOLOGY_QUEUE_ARGUMENTS,
                                 .vhost = vhost_name(o),
                                 .name = slice_str(plan_queue_name(queue)),
                                 .arguments = buf_slice(&table)};
    begin_request(o, SET_ARGUMENTS, queue, NULL);
    send_change(o, &c, !q->is_by_arguments);
    buf_close(&table);
}

static void set_policy(struct vhost_operator *o, unsigned queue)
{
    bool combines = o->request_number % 2 && cluster_level(o->s) >= LEVEL_OF_VERSION_1_3;
    struct buf value = {0};
    struct slice name = slice_str(plan_queue_name(queue)), none = {0};
    bool is_set = wire_put_policy(&value, queue, &o->queues[queue].policy->policy, o->s->plan.tracing, combines);
    struct topology_command c =
        is_set ? registry_set_command(REGISTRY_POLICY, vhost_name(o), name, none, buf_slice(&value))
               : registry_clear_command(REGISTRY_POLICY, vhost_name(o), name, none);
    begin_request(o, SET_POLICY, queue, NULL);
    send_change(o, &c, !is_set);
    buf_close(&value);
}

static void send_pause(struct vhost_operator *o, unsigned queue, uint8_t paused)
{
    struct topology_command c = {.type = TOPOLOGY_PAUSE,
                                 .vhost = vhost_name(o),
                                 .name = slice_str(plan_queue_name(queue)),
                                 .node = paused,
                                 .epoch = paused ? 0 : PAUSE_BOTH};
    begin_request(o, paused ? PAUSE : RESUME, queue, NULL);
    send_change(o, &c, !paused);
}

/* Declares the queues and exchanges, one bit each, and all their bindings. */
static void declare(struct vhost_operator *o, unsigned queues, unsigned exchanges, bool with_bindings)
{
    const struct plan *plan = &o->s->plan;
    struct buf *out = &o->connection.input;
    begin_request(o, DECLARE, 0, NULL);
    o->declared_queues = queues;
    o->declared_exchanges = exchanges;
    o->replies_left = 0;
    FOR_OWN_QUEUES(q, o)
        if (exchanges || queues >> q & 1) wire_put_queue_declare(out, OWNER_CHANNEL, plan, q), o->replies_left++;
    for (enum exchange_kind x = X_DIRECT; x < EXCHANGE_KINDS && with_bindings; x++) {
        if (!plan_has_exchange(plan, x)) continue;
        wire_put_exchange_declare(out, OWNER_CHANNEL, x);
        o->replies_left++;
        FOR_OWN_QUEUES(q, o)
            if ((exchanges >> x & 1 || queues >> q & 1) && plan_route(plan, x, q) >> q & 1) {
                wire_put_bind(out, OWNER_CHANNEL, x, q, selectors_text(selectors_of_binding(plan, x, q)));
                o->replies_left++;
            }
    }
}

static bool repair_topology(struct vhost_operator *o)
{
    unsigned queues = 0, exchanges = 0;
    FOR_OWN_QUEUES(q, o) queues |= (unsigned)is_due(o, &o->queues[q].existence) << q;
    for (enum exchange_kind x = X_DIRECT; x < EXCHANGE_KINDS; x++)
        exchanges |= (unsigned)is_due(o, &o->exchanges[x]) << x;
    if (queues || exchanges) declare(o, queues, exchanges, true);
    return queues || exchanges;
}

static bool renew_leases(struct vhost_operator *o)
{
    unsigned queues = 0;
    FOR_OWN_QUEUES(q, o) {
        struct queue_state *state = &o->queues[q];
        bool wanted = o->s->plan.uses[USE_EXPIRES] &&
                      (o->s->plan.queues[q].renewed || o->s->phase == PHASE_SETUP || o->s->phase >= PHASE_DRAIN);
        if (!wanted || state->existence.needed || swarm_now_ms(o->s) < state->renew_ms) continue;
        state->renew_ms = swarm_now_ms(o->s) + RENEW_GAP_MS;
        queues |= 1u << q;
    }
    if (queues) declare(o, queues, 0, false);
    return queues != 0;
}

/* Returns true if it has sent a request. */
static bool repair(struct vhost_operator *o)
{
    if (is_due(o, &o->vhost_repair)) {
        set_vhost(o);
        return true;
    }
    if (o->vhost_repair.needed && !o->vhost_repair.tried) return false;
    if (o->connection.ready && renew_leases(o)) return true;
    FOR_OWN_QUEUES(q, o) {
        if (is_due(o, &o->queues[q].policy_repair)) (o->queues[q].may_differ ? set_arguments : set_policy)(o, q);
        else if (is_due(o, &o->queues[q].pause_repair)) send_pause(o, q, 0);
        else continue;
        return true;
    }
    return o->connection.ready && repair_topology(o);
}

/* --- changes --- */

static uint64_t draw_absence_ms(struct vhost_operator *o)
{
    return (uint64_t)DRAW(o->s->random, 0, 0, 200, 1500);
}

static void change_policy(struct vhost_operator *o, unsigned queue)
{
    struct settings none = settings_none();
    struct queue_state *q = &o->queues[queue];
    bool has_policy = memcmp(&q->policy->policy, &none, sizeof none) != 0;
    bool is_plain = !has_policy && !q->may_differ && !q->policy_repair.needed && !q->existence.needed;
    bool lifts = has_policy && random_percent(o->s->random, 70);
    if (lifts) want_policy(o, queue, none, false);
    if (lifts || o->s->plan.only_lifts_policies) return;
    bool by_policy = random_percent(o->s->random, 40);
    if (!by_policy && (!is_plain || cluster_level(o->s) < LEVEL_OF_VERSION_1_3)) return;
    want_policy(o, queue, plan_draw_policy(&o->s->plan, queue, o->s->random), false);
    struct settings arguments = as_arguments(o, q->policy);
    bool are_valid = arguments.replay_age_ms == NONE && (arguments.dead_letter_key == NONE || arguments.dead_letter_exchange != NONE);
    if (!by_policy && are_valid) q->is_by_arguments = q->may_differ = q->has_differed = true;
}

static void pause_queue(struct vhost_operator *o, unsigned queue)
{
    uint8_t paused = (uint8_t)DRAW(o->s->random, PAUSE_DELIVERIES, PAUSE_PUBLISHES, PAUSE_BOTH);
    history_begin(&o->s->history, EVENT_PAUSE, queue);
    need_repair(o, &o->queues[queue].pause_repair, random_below(o->s->random, 3000), true);
    send_pause(o, queue, o->s->plan.queues[queue].is_stream ? PAUSE_PUBLISHES : paused);
}

static void purge_queue(struct vhost_operator *o, unsigned queue)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_PURGE);
    if (o->s->plan.queues[queue].is_stream) return;
    m.queue_purge.queue = slice_str(plan_queue_name(queue));
    begin_request(o, PURGE, queue, history_begin(&o->s->history, EVENT_PURGE, queue));
    connection_send(&o->connection, OWNER_CHANNEL, &m);
}

static void delete_queue(struct vhost_operator *o, unsigned queue, bool if_empty)
{
    struct swarm *s = o->s;
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DELETE);
    m.queue_delete = (struct amqp_queue_delete){
        .queue = slice_str(plan_queue_name(queue)), .if_empty = if_empty, .if_unused = random_percent(s->random, 20)};
    begin_request(o, DELETE_QUEUE, queue,
                  history_begin(&s->history, if_empty ? EVENT_DELETE_IF_EMPTY : EVENT_DELETE, queue));
    queue_may_be_missing(o, queue, swarm_now_ms(s), draw_absence_ms(o));
    connection_send(&o->connection, OWNER_CHANNEL, &m);
    for (unsigned p = 0; p < s->plan.publishers; p++) publisher_race_delete(s->publishers[p], queue);
}

static void delete_while_empty(struct vhost_operator *o, unsigned queue, unsigned times)
{
    o->deletes_left = times - 1;
    delete_queue(o, queue, true);
}

static void delete_exchange(struct vhost_operator *o)
{
    struct amqp_method m = amqp_method_of(AMQP_EXCHANGE_DELETE);
    enum exchange_kind exchange =
        (enum exchange_kind)(X_DIRECT + random_below(o->s->random, EXCHANGE_KINDS - X_DIRECT));
    if (!plan_has_exchange(&o->s->plan, exchange)) return;
    m.exchange_delete.exchange = slice_str(plan_exchange_name(exchange));
    begin_request(o, DELETE_EXCHANGE, exchange, NULL);
    exchange_may_be_missing(o, exchange, draw_absence_ms(o));
    connection_send(&o->connection, OWNER_CHANNEL, &m);
}

static void delete_vhost(struct vhost_operator *o)
{
    struct slice none = {0};
    struct topology_command c = registry_clear_command(REGISTRY_VHOST, none, vhost_name(o), none);
    begin_request(o, DELETE_VHOST, 0, history_begin(&o->s->history, EVENT_VHOST_DELETE, o->vhost));
    everything_may_be_missing(o, draw_absence_ms(o));
    send_change(o, &c, false);
}

static void change_something(struct vhost_operator *o)
{
    struct swarm *s = o->s;
    unsigned queue = plan_draw_queue(&s->plan, o->vhost, s->random);
    int64_t feature = DRAW(s->random, USE_POLICIES, USE_POLICIES, USE_POLICIES, USE_PAUSE, USE_PURGE, USE_QUEUE_DELETE,
                           USE_DELETE_IF_EMPTY, USE_DELETE_IF_EMPTY, USE_EXCHANGE_DELETE, USE_VHOST_DELETE);
    o->next_change_ms = swarm_soon_ms(s, s->plan.operation_gap_ms / 3);
    if (!s->plan.uses[feature]) return;
    if (s->plan.strains_steps && feature == USE_POLICIES && s->plan.uses[USE_PURGE] && random_percent(s->random, 30)) {
        purge_queue(o, queue);
        return;
    }
    if (feature == USE_POLICIES) change_policy(o, queue);
    else if (feature == USE_PAUSE) pause_queue(o, queue);
    else if (feature == USE_DELETE_IF_EMPTY) delete_while_empty(o, queue, (unsigned)DRAW(s->random, 1, 12));
    else if (feature == USE_EXCHANGE_DELETE) delete_exchange(o);
    else if (!random_percent(s->random, 40)) return; /* the rest excuses many messages, so it is rarer */
    else if (feature == USE_PURGE) purge_queue(o, queue);
    else if (feature == USE_QUEUE_DELETE) delete_queue(o, queue, false);
    else delete_vhost(o);
}

/* --- leases --- */

static int64_t shortest_lease_ms(const struct vhost_operator *o, unsigned queue)
{
    int64_t shortest_ms = NONE;
    FOR_EVENTS(e, &o->s->history, EVENT_POLICY, queue, swarm_now_ms(o->s), NEVER) {
        int64_t expires_ms = history_effective(&o->s->history, e).expires_ms;
        if (expires_ms != NONE && (shortest_ms == NONE || expires_ms < shortest_ms)) shortest_ms = expires_ms;
    }
    return shortest_ms;
}

/* Notes when the broker may have deleted a queue for x-expires. A lease starts again after an outage of all nodes. */
static void watch_leases(struct vhost_operator *o)
{
    struct swarm *s = o->s;
    uint64_t now_ms = swarm_now_ms(s);
    bool outage = true;
    for (uint8_t node = 1; node <= s->w->node_count; node++) outage &= !s->w->nodes[node]->running;
    if (!outage && now_ms % LEASE_CHECK_MS) return;
    FOR_OWN_QUEUES(q, o) {
        struct queue_state *state = &o->queues[q];
        uint64_t calm_ms = history_sent_after_ms(&s->history, now_ms);
        for (unsigned c = 0; c < PLAN_CONSUMERS_PER_QUEUE_MAX; c++)
            if (consumer_holds_lease(s->consumers[q][c]) && calm_ms + LEASE_MARGIN_MS > now_ms &&
                calm_ms > state->used_ms)
                state->used_ms = calm_ms;
        if (outage) state->used_ms = now_ms;
        int64_t lease_ms = shortest_lease_ms(o, q);
        if (lease_ms == NONE || model_due_ms(&s->history, state->used_ms, lease_ms) > now_ms + LEASE_MARGIN_MS)
            continue;
        const struct event *deleted = history_next(&s->history, NULL, EVENT_DELETE, q, NEVER, NEVER);
        while (deleted && deleted->ended_ms != NEVER)
            deleted = history_next(&s->history, deleted, EVENT_DELETE, q, NEVER, NEVER);
        if (deleted && deleted != o->event) state->existence.doubt_ms = now_ms;
        else operator_queue_may_be_gone(o, q, now_ms);
        if (state->existence.tried) need_repair(o, &state->existence, 0, true);
    }
}

/* --- the tick --- */

struct vhost_operator *operator_create(struct swarm *s, unsigned vhost)
{
    static const struct connection_handlers handlers = {.method = on_method, .closed = on_closed};
    struct vhost_operator *o = mem_zalloc(sizeof *o);
    o->s = s;
    o->vhost = vhost;
    connection_init(&o->connection, s, vhost, &handlers, o);
    everything_may_be_missing(o, 0);
    FOR_OWN_QUEUES(q, o)
        if (s->plan.uses[USE_POLICIES] && random_percent(s->random, 60))
            want_policy(o, q, plan_draw_policy(&s->plan, q, s->random), false);
    return o;
}

void operator_destroy(struct vhost_operator *o)
{
    connection_close(&o->connection);
    for (struct ticket *ticket = o->tickets, *next; ticket; ticket = next) {
        next = ticket->next;
        mem_free(ticket);
    }
    mem_free(o);
}

static void watch_request(struct vhost_operator *o)
{
    const struct sim_node *n = o->node ? o->s->w->nodes[o->node] : NULL;
    bool late = swarm_now_ms(o->s) > o->sent_ms + REPLY_TIMEOUT_MS;
    if (n && (late || !n->running || n->epoch != o->epoch)) finish_request(o, false);
    else if (late) connection_drop(&o->connection);
}

/* A queue that vanished without a reason is declared again, so that the run ends and the model can name what was lost. */
static void check_at_end(struct vhost_operator *o)
{
    o->checked_at_end = true;
    FOR_OWN_QUEUES(q, o) need_repair(o, &o->queues[q].existence, 0, true);
}

void operator_tick(struct vhost_operator *o)
{
    struct swarm *s = o->s;
    if (s->plan.uses[USE_EXPIRES]) watch_leases(o);
    if (s->phase == PHASE_DRAIN && !o->checked_at_end && faults_are_over(s->faults)) check_at_end(o);
    if (o->request != IDLE) watch_request(o);
    else if (o->deletes_left && o->connection.ready) delete_while_empty(o, o->subject, o->deletes_left);
    else if (swarm_now_ms(s) >= o->retry_ms && !repair(o) && s->phase == PHASE_LOAD && o->connection.ready &&
             swarm_now_ms(s) >= o->next_change_ms)
        change_something(o);
    connection_tick(&o->connection);
}

void operator_change_cluster(struct vhost_operator *o, bool is_fork)
{
    finish_request(o, false);
    if (!is_fork) return;
    need_repair(o, &o->vhost_repair, 0, true);
    for (enum exchange_kind x = X_DIRECT; x < EXCHANGE_KINDS; x++)
        if (plan_has_exchange(&o->s->plan, x)) need_repair(o, &o->exchanges[x], 0, true);
    FOR_OWN_QUEUES(q, o) {
        struct queue_state *state = &o->queues[q];
        if (state->is_by_arguments) want_policy(o, q, settings_none(), true);
        state->may_differ = state->has_differed;
        need_repair(o, &state->existence, 0, true);
        need_repair(o, &state->policy_repair, 0, true);
        need_repair(o, &state->pause_repair, 0, true);
        state->used_ms = 0;
    }
}

bool operator_is_done(const struct vhost_operator *o)
{
    bool needed = o->vhost_repair.needed || (o->s->phase == PHASE_DRAIN && !o->checked_at_end);
    for (enum exchange_kind x = X_DIRECT; x < EXCHANGE_KINDS; x++) needed |= o->exchanges[x].needed;
    FOR_OWN_QUEUES(q, o)
        needed |=
            o->queues[q].existence.needed || o->queues[q].policy_repair.needed || o->queues[q].pause_repair.needed;
    return !needed;
}

bool operator_keeps_for_replay(const struct vhost_operator *o, unsigned queue)
{
    return o->queues[queue].policy->policy.replay_age_ms != NONE;
}
