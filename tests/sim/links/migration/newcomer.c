/* Subscribers that bind a new queue while the link runs, and their model. As soon as one has the reply to its binding, a
 * publisher on the other broker sends to it. It must get all those messages, and none from long before.
 *
 * A subscriber can also get them by its queue's name, or take over from a predecessor (enum newcomer_kind). */
#include "node/formats/message/properties.h"
#include "tests/sim/links/application.h"
#include "tests/sim/links/migration/course.h"

#define KEY "newcomer"
#define NEW_EXCHANGE "novel"
#define PREDECESSOR_TAG "predecessor"

enum {
    QUIET_MS = 15000, /* between an early message and the binding */
    SEND_MS = 4000,
    SEND_GAP_MS = 100,
    BURST = 1500, /* more than the link holds */
    BACKLOG = 100,
    CONSUME_WAIT_MS = 3000, /* after which a consumer may start although the link has not finished */
    RESTART_MS = 1000,
    HANDOVER_MS = 10000, /* after which a successor no longer depends on the link's connections */
    STEP_MAX_MS = 120000,
    BODY_BYTES = 16,
    TOKEN_DECLARE = 1,
    TOKEN_BIND,
    TOKEN_CONSUME,
};
enum step { STEP_CONNECT, STEP_QUIET, STEP_BIND, STEP_SEND, STEP_COLLECT, STEP_DONE };

struct newcomer {
    struct course *course;
    enum step step;
    uint64_t step_ms, send_ms;
    struct application subscriber, publisher;
    struct application predecessor; /* on the other broker than the subscriber */
    uint64_t held_tag;              /* of the delivery that the predecessor has not acknowledged; or 0 */
    bool has_predecessor, has_restarted;
    bool is_disturbed;              /* An application has lost its connection, so nothing is owed. */
    const struct sending *early;    /* or NULL */
    struct sending **sendings;      /* by their tag - 1 */
    size_t sending_count, sending_capacity, confirmed_count;
};

static struct slice exchange_of(const struct newcomer *x)
{
    return slice_str(x->course->plan.has_new_exchange ? NEW_EXCHANGE : EXCHANGE);
}

static bool is_kind(const struct newcomer *x, enum newcomer_kind kind)
{
    return x->course->plan.newcomer_kind == kind;
}

/* The predecessor then takes one message and stalls. */
static bool inherits(const struct newcomer *x)
{
    return x->course->plan.succession == SUCCESSION_INHERITS || x->course->plan.succession == SUCCESSION_INHERITS_UNBOUND;
}

static bool is_bound(const struct newcomer *x)
{
    return !is_kind(x, NEWCOMER_NAMED) && x->course->plan.succession != SUCCESSION_INHERITS_UNBOUND;
}

/* Both consumers then take one message and stall, until the successor has left. */
static bool leaves_backlog(const struct newcomer *x)
{
    return x->course->plan.succession != SUCCESSION_TAKES_OVER && !inherits(x);
}

static bool has_successor_left(const struct newcomer *x)
{
    return leaves_backlog(x) && x->step >= STEP_COLLECT;
}

static void restart_link(struct newcomer *x)
{
    struct course *c = x->course;
    if (!c->plan.restarts_for_newcomer || x->has_restarted) return;
    x->has_restarted = true;
    model_note(&c->run.model.disturbances, c->run.now_ms);
    migrator_remove_for(c->migrator, RESTART_MS);
}

static void advance(struct newcomer *x)
{
    x->step++;
    x->step_ms = x->course->run.now_ms;
    site_trace(x->course->run.sites, "step %d of the new subscriber begins", x->step);
}

static void declare_exchange(struct newcomer *x, struct application *a)
{
    struct amqp_method m = amqp_method_of(AMQP_EXCHANGE_DECLARE);
    m.exchange_declare = (struct amqp_exchange_declare){.exchange = exchange_of(x), .type = slice_str("topic")};
    if (x->course->plan.has_new_exchange) application_send(a, &m, 0);
}

/* --- The publisher --- */

static struct sending *publish(struct newcomer *x, bool is_owed)
{
    struct sending route = {
        .site = x->publisher.site->id, .queue = NONE, .key = NONE, .inbox = NONE, .awaits_tenant = is_owed};
    struct sending *sent = journal_send(&x->course->journal, 0, BODY_BYTES, &route);
    struct buf properties = {0}, body = {0};
    struct amqp_method m = amqp_method_of(AMQP_BASIC_PUBLISH);
    x->sendings = mem_grow(x->sendings, &x->sending_capacity, x->sending_count + 1, sizeof(struct sending *));
    x->sendings[x->sending_count++] = sent;
    m.basic_publish.exchange = is_bound(x) ? exchange_of(x) : slice_str("");
    m.basic_publish.routing_key = slice_str(KEY);
    amqp_properties_encode(&properties, &(struct amqp_properties){0});
    application_put_body(&body, sent->tracked);
    client_publish(x->publisher.client, APPLICATION_CHANNEL, &m, buf_slice(&properties), buf_slice(&body));
    buf_close(&properties);
    buf_close(&body);
    return sent;
}

static void send_next(struct newcomer *x)
{
    if (!x->send_ms) declare_exchange(x, &x->publisher);
    for (unsigned i = !x->send_ms && x->course->plan.has_burst && !leaves_backlog(x) ? BURST : 1; i; i--)
        publish(x, true);
    x->send_ms = x->course->run.now_ms + SEND_GAP_MS;
}

static void on_publisher_event(void *self, const struct client_event *e)
{
    struct newcomer *x = self;
    if (e->kind == CLIENT_EVENT_OPENED) {
        struct amqp_method select = amqp_method_of(AMQP_CONFIRM_SELECT);
        x->is_disturbed |= x->step > STEP_CONNECT;
        application_send(&x->publisher, &select, 0);
    }
    if (e->kind != CLIENT_EVENT_CONFIRMED || x->is_disturbed) return;
    CHECK(e->number <= x->sending_count);
    for (size_t i = e->multiple ? x->confirmed_count : e->number - 1; i < e->number; i++)
        if (e->ok) x->sendings[i]->tracked->confirmed_ms = x->course->run.now_ms;
    if (e->multiple) x->confirmed_count = e->number;
}

/* --- The subscriber --- */

static void declare_queue(struct newcomer *x, struct application *a)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    if (!is_kind(x, NEWCOMER_BOUND)) m.queue_declare.queue = slice_str(KEY);
    m.queue_declare.auto_delete = is_kind(x, NEWCOMER_SUCCESSOR);
    m.queue_declare.exclusive = !m.queue_declare.auto_delete;
    application_send(a, &m, TOKEN_DECLARE);
}

static void subscribe(struct newcomer *x, struct application *a, struct slice queue)
{
    struct amqp_method consume = amqp_method_of(AMQP_BASIC_CONSUME), bind = amqp_method_of(AMQP_QUEUE_BIND);
    bool stalls = leaves_backlog(x) || (inherits(x) && a == &x->predecessor);
    consume.basic_consume = (struct amqp_basic_consume){.queue = queue, .no_ack = !stalls};
    bind.queue_bind = (struct amqp_queue_bind){.queue = queue, .exchange = exchange_of(x), .routing_key = slice_str(KEY)};
    if (a == &x->predecessor) consume.basic_consume.consumer_tag = slice_str(PREDECESSOR_TAG);
    declare_exchange(x, a);
    struct amqp_method qos = amqp_method_of(AMQP_BASIC_QOS);
    qos.basic_qos.prefetch_count = 1;
    if (stalls) application_send(a, &qos, 0);
    if (is_bound(x) && inherits(x)) application_send(a, &bind, TOKEN_BIND);
    if (a == &x->predecessor || x->course->plan.succession != SUCCESSION_ONLY_DECLARES)
        application_send(a, &consume, TOKEN_CONSUME);
    if (is_bound(x) && !inherits(x)) application_send(a, &bind, TOKEN_BIND);
}

static bool ends_subscription(const struct newcomer *x, const struct client_event *e)
{
    return e->token == (is_bound(x) && !inherits(x) ? TOKEN_BIND : TOKEN_CONSUME);
}

static void on_delivery(struct newcomer *x, struct slice body)
{
    struct course *c = x->course;
    const struct tracked *tracked = application_read_body(&c->run.model, body);
    struct sending *m = tracked ? c->journal.sendings[tracked->id - 1] : NULL;
    /* After a slow listing, the link pauses for so long that the history still has the early message. */
    bool is_calm = journal_is_calm(&c->journal, c->stage_ms);
    if (!m) run_fail(&c->run, "a new subscriber gets a message that nobody has published");
    else if (m == x->early && is_calm)
        run_fail(&c->run, "a new subscriber gets a message from long before its binding");
    else if (!m->awaits_tenant && !c->plan.restarts_for_newcomer && !is_kind(x, NEWCOMER_SUCCESSOR) && is_calm)
        run_fail(&c->run, "a new subscriber gets message %u twice", tracked->id);
    else m->awaits_tenant = false;
}

static void on_subscriber_event(void *self, const struct client_event *e)
{
    struct newcomer *x = self;
    x->is_disturbed |= e->kind == CLIENT_EVENT_OPENED && x->step > STEP_CONNECT;
    if (e->kind == CLIENT_EVENT_DELIVERED && !leaves_backlog(x)) on_delivery(x, e->body);
    if (e->kind != CLIENT_EVENT_ANSWERED) return;
    if (e->token == TOKEN_DECLARE) subscribe(x, &x->subscriber, e->method->queue_declare_ok.queue);
    if (!ends_subscription(x, e)) return;
    bool has_timed_out = x->course->run.now_ms >= x->step_ms + CONSUME_WAIT_MS;
    x->is_disturbed |= inherits(x) && has_timed_out && x->course->plan.newcomer_site == SITE_WARREN;
    advance(x);
    if (!is_kind(x, NEWCOMER_SUCCESSOR)) restart_link(x);
}

/* --- The predecessor --- */

static void on_predecessor_event(void *self, const struct client_event *e)
{
    struct newcomer *x = self;
    x->is_disturbed |= e->kind == CLIENT_EVENT_OPENED && x->step > STEP_CONNECT;
    if (e->kind == CLIENT_EVENT_OPENED) declare_queue(x, &x->predecessor);
    if (e->kind == CLIENT_EVENT_DELIVERED && !inherits(x)) on_delivery(x, e->body);
    if (e->kind == CLIENT_EVENT_DELIVERED) x->held_tag = e->method->basic_deliver.delivery_tag;
    if (e->kind != CLIENT_EVENT_ANSWERED) return;
    if (e->token == TOKEN_DECLARE) subscribe(x, &x->predecessor, slice_str(KEY));
    x->has_predecessor |= ends_subscription(x, e);
}

static void tick_predecessor(struct newcomer *x)
{
    if (inherits(x) && x->step >= STEP_SEND) {
        application_disconnect(&x->predecessor);
        return;
    }
    if (x->predecessor.is_open && x->held_tag && has_successor_left(x)) {
        client_ack(x->predecessor.client, APPLICATION_CHANNEL, x->held_tag, false);
        x->held_tag = 0;
    }
    if (x->predecessor.is_open && x->has_predecessor && x->step == STEP_SEND && !leaves_backlog(x)) {
        struct amqp_method m = amqp_method_of(AMQP_BASIC_CANCEL);
        m.basic_cancel.consumer_tag = slice_str(PREDECESSOR_TAG);
        application_send(&x->predecessor, &m, 0);
        x->has_predecessor = false;
    }
    application_tick(&x->predecessor);
}

/* --- The stage --- */

struct newcomer *newcomer_create(struct course *c)
{
    struct newcomer *x = mem_zalloc(sizeof *x);
    x->course = c;
    application_init(&x->subscriber, &c->run.sites[c->plan.newcomer_site], on_subscriber_event, x);
    application_init(&x->predecessor, &c->run.sites[!c->plan.newcomer_site], on_predecessor_event, x);
    bool has_moved = c->plan.succession == SUCCESSION_RETURNS || c->plan.succession == SUCCESSION_ONLY_DECLARES;
    application_init(&x->publisher, has_moved ? x->subscriber.site : x->predecessor.site, on_publisher_event, x);
    return x;
}

static void disconnect(struct newcomer *x)
{
    application_disconnect(&x->subscriber);
    application_disconnect(&x->publisher);
    application_disconnect(&x->predecessor);
}

void newcomer_destroy(struct newcomer *x)
{
    disconnect(x);
    mem_free(x->sendings);
    mem_free(x);
}

static void tick_publisher(struct newcomer *x, uint64_t now_ms)
{
    bool succeeds = is_kind(x, NEWCOMER_SUCCESSOR);
    if (x->step == STEP_CONNECT && x->subscriber.is_open && x->has_predecessor == succeeds) {
        if (!x->course->plan.has_new_exchange && !succeeds) x->early = publish(x, false);
        for (unsigned i = 0; inherits(x) && i < BACKLOG; i++) publish(x, true);
        advance(x);
    } else if (x->step == STEP_SEND && now_ms >= x->send_ms) {
        send_next(x);
        if (now_ms >= x->step_ms + HANDOVER_MS) restart_link(x);
        if (now_ms >= x->step_ms + SEND_MS + (succeeds ? HANDOVER_MS : 0)) advance(x);
    }
}

/* A successor that inherits comes so soon that the link may not know of its predecessor. */
static bool is_quiet_over(const struct newcomer *x, uint64_t now_ms)
{
    return inherits(x) ? x->sendings[x->sending_count - 1]->tracked->confirmed_ms : now_ms >= x->step_ms + QUIET_MS;
}

static void tick_subscriber(struct newcomer *x, uint64_t now_ms)
{
    if (x->subscriber.is_open && x->step == STEP_QUIET && is_quiet_over(x, now_ms)) {
        declare_queue(x, &x->subscriber);
        advance(x);
    }
    if (has_successor_left(x)) application_disconnect(&x->subscriber);
    else application_tick(&x->subscriber);
}

void newcomer_tick(struct newcomer *x, const struct site *site)
{
    if (x->step == STEP_DONE) return;
    if (site == x->subscriber.site) tick_subscriber(x, site->run->now_ms);
    if (site == x->publisher.site && x->publisher.is_open) tick_publisher(x, site->run->now_ms);
    if (site == x->predecessor.site && is_kind(x, NEWCOMER_SUCCESSOR)) tick_predecessor(x);
    if (site == x->publisher.site) application_tick(&x->publisher);
}

static const struct sending *first_missing(const struct newcomer *x)
{
    for (size_t i = 0; i < x->sending_count; i++)
        if (x->sendings[i]->awaits_tenant) return x->sendings[i];
    return NULL;
}

bool newcomer_check(struct newcomer *x)
{
    struct course *c = x->course;
    if (!x->step_ms) x->step_ms = c->run.now_ms;
    c->journal.subject = first_missing(x);
    if (x->is_disturbed || (x->step == STEP_COLLECT && !c->journal.subject)) {
        for (size_t i = 0; i < x->sending_count; i++) x->sendings[i]->awaits_tenant = false;
        x->step = STEP_DONE;
        disconnect(x);
    } else if (c->run.now_ms > x->step_ms + STEP_MAX_MS) {
        run_fail(&c->run, x->step == STEP_COLLECT ? "a new subscriber misses a message from after its binding"
                                                  : "a new subscriber cannot bind");
    }
    return x->step == STEP_DONE;
}
