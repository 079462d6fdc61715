/* The operator of a site declares its topology, sets its links and changes them. Requests are repeated until they
 * succeed. Each one is sent to a healthy cluster, and faults may strike while it is under way. */
#include "router/shovel_progress.h"
#include "tests/sim/links/definitions.h"

enum { RETRY_MS = 200, TOKEN_LAST = 1 };
enum { ASKED_VHOST = -1, ASKED_SIZE_LIMIT = -2 };

struct link_state {
    struct link_changes changes;
    uint64_t resume_ms;
    bool holds_publishers, keeps_backlog;
    bool is_stale;      /* it has to be set */
    unsigned next_part; /* of its definitions */
};

struct site_operator {
    struct site *site;
    struct run *run;
    bool has_vhost, has_size_limit;
    struct link_state links[EDGES_MAX];
    /* The change of the registry that is under way. */
    const struct sim_node *asked; /* NULL: none */
    int asked_edge;               /* or one of the two values above */
    bool asked_to_clear;
    uint64_t next_ms;
    /* AMQP requests. */
    struct application application;
    bool must_declare, is_waiting;
    int recreates; /* a place, or NONE */
    int rebinds;   /* a binding, beside which an unused one is added or removed; or NONE */
    bool adds_binding;
};

/* Messages are dropped while their source or its link does not exist, so its publishers wait and then probe. */
static void hold_publishers(struct run *r, unsigned place, bool is_held)
{
    for (unsigned source = 0; source < r->scenario.source_count; source++) {
        if (r->scenario.sources[source].place != place) continue;
        model_forgive_unconfirmed(&r->model, source);
        link_publisher_probe(r->publishers[source], is_held ? 1 : -1);
    }
}

/* --- AMQP --- */

static void on_event(void *self, const struct client_event *e)
{
    struct site_operator *o = self;
    if (e->kind == CLIENT_EVENT_OPENED) o->is_waiting = false;
    if (e->kind != CLIENT_EVENT_ANSWERED || e->token != TOKEN_LAST) return;
    if (o->recreates != NONE) hold_publishers(o->run, (unsigned)o->recreates, false);
    o->recreates = o->rebinds = NONE;
    o->must_declare = o->is_waiting = false;
}

static void send_rebind(struct site_operator *o)
{
    const struct scenario *s = &o->run->scenario;
    struct slice exchange = slice_str(s->places[s->edges[o->rebinds].from].name);
    struct slice queue = slice_str(s->places[s->edges[o->rebinds].to].name), key = slice_str("unused");
    struct amqp_method bind = amqp_method_of(AMQP_QUEUE_BIND), unbind = amqp_method_of(AMQP_QUEUE_UNBIND);
    bind.queue_bind = (struct amqp_queue_bind){.queue = queue, .exchange = exchange, .routing_key = key};
    unbind.queue_unbind = (struct amqp_queue_unbind){.queue = queue, .exchange = exchange, .routing_key = key};
    application_send(&o->application, o->adds_binding ? &bind : &unbind, 0);
}

static void send_delete(struct site_operator *o, const struct place *p)
{
    struct amqp_method m = amqp_method_of(place_is_exchange(p) ? AMQP_EXCHANGE_DELETE : AMQP_QUEUE_DELETE);
    if (place_is_exchange(p)) m.exchange_delete.exchange = slice_str(p->name);
    else m.queue_delete.queue = slice_str(p->name);
    application_send(&o->application, &m, 0);
}

static bool has_requests(const struct site_operator *o)
{
    return o->must_declare || o->rebinds != NONE;
}

static void send_requests(struct site_operator *o)
{
    struct amqp_method last = amqp_method_of(AMQP_BASIC_QOS);
    if (o->recreates != NONE) send_delete(o, &o->run->scenario.places[o->recreates]);
    if (o->must_declare) definitions_declare(&o->application);
    if (o->rebinds != NONE) send_rebind(o);
    application_send(&o->application, &last, TOKEN_LAST);
    o->is_waiting = true;
}

void site_operator_change_binding(struct site_operator *o, unsigned edge)
{
    if (has_requests(o)) return;
    o->rebinds = (int)edge;
    o->adds_binding = !o->adds_binding;
}

void site_operator_recreate(struct site_operator *o, unsigned place)
{
    if (has_requests(o)) return;
    o->recreates = (int)place;
    o->must_declare = true;
    hold_publishers(o->run, place, true);
    if (!place_is_exchange(&o->run->scenario.places[place])) model_note_deletion(&o->run->model, place, NONE);
}

/* --- the registry --- */

static void on_changed(void *arg, const struct broker_changed *changed)
{
    struct site_operator *o = arg;
    if (changed->reply_code == 400) run_fail(o->run, "a definition was refused: %s", changed->text);
    o->asked = NULL;
    bool was_absent = changed->reply_code == 404 && (o->asked_edge < 0 || o->asked_to_clear);
    if (changed->reply_code && !was_absent) o->next_ms = run_soon_ms(o->run, RETRY_MS);
    else if (o->asked_edge == ASKED_VHOST) o->has_vhost = true;
    else if (o->asked_edge == ASKED_SIZE_LIMIT) o->has_size_limit = !o->has_size_limit;
    else o->links[o->asked_edge].next_part++;
}

static void ask(struct site_operator *o, int edge, const struct topology_command *command)
{
    const struct world *w = o->site->cluster.w;
    const struct sim_node *n = w->nodes[1 + random_below(&o->run->random, w->node_count)];
    if (!node_alive(n)) return;
    o->asked = n;
    o->asked_edge = edge;
    broker_change(node_broker(n), command, on_changed, o);
}

static void hold_link(struct site_operator *o, unsigned edge, bool is_held)
{
    unsigned place = o->run->scenario.edges[edge].from;
    o->links[edge].holds_publishers = is_held;
    hold_publishers(o->run, place, is_held);
    if (!o->links[edge].keeps_backlog) model_note_deletion(&o->run->model, place, (int)edge);
}

static void set_link(struct site_operator *o, unsigned edge)
{
    struct link_state *link = &o->links[edge];
    struct definition parts[DEFINITIONS_PER_LINK];
    unsigned count = definitions_of_link(&o->run->scenario, edge, link->changes, parts);
    link->is_stale = link->next_part < (link->changes.is_removed ? 1 : count);
    if (!link->is_stale && !link->changes.is_removed && !link->changes.is_diverted && link->holds_publishers)
        hold_link(o, edge, false);
    if (link->is_stale) {
        const struct definition *d = &parts[link->next_part];
        struct slice vhost = slice_str(VHOST), name = slice_str(d->name), value = buf_slice(&d->value);
        struct topology_command command =
            d->component ? registry_set_command(REGISTRY_PARAMETER, vhost, slice_str(d->component), name, value)
                         : registry_set_command(REGISTRY_POLICY, vhost, name, (struct slice){0}, value);
        o->asked_to_clear = link->changes.is_removed || !value.size;
        if (o->asked_to_clear)
            command = registry_clear_command(REGISTRY_PARAMETER, vhost, slice_str(d->component), name);
        site_trace(o->site, "the operator %s %s %s: %.*s", o->asked_to_clear ? "clears" : "sets",
                   d->component ? d->component : "policy", d->name, (int)value.size, value.data);
        ask(o, (int)edge, &command);
    }
    for (unsigned i = 0; i < count; i++) buf_close(&parts[i].value);
}

static void mark_stale(struct link_state *link)
{
    link->is_stale = true;
    link->next_part = 0;
}

static bool wants_size_limit(const struct site_operator *o)
{
    return o->run->scenario.has_undeliverable && o->run->phase < RUN_LIFT;
}

static void change_size_limit(struct site_operator *o)
{
    struct definition d;
    definitions_of_size_limit(&o->run->scenario, o->site->id, &d);
    struct slice vhost = slice_str(VHOST), name = slice_str(d.name), none = {0};
    struct topology_command command =
        o->has_size_limit ? registry_clear_command(REGISTRY_POLICY, vhost, name, none)
                          : registry_set_command(REGISTRY_POLICY, vhost, name, none, buf_slice(&d.value));
    ask(o, ASKED_SIZE_LIMIT, &command);
    buf_close(&d.value);
}

static void change_registry(struct site_operator *o)
{
    struct slice none = {0};
    if (!o->has_vhost) {
        struct topology_command c = registry_set_command(REGISTRY_VHOST, none, slice_str(VHOST), none, slice_str("{}"));
        ask(o, ASKED_VHOST, &c);
    } else if (o->has_size_limit != wants_size_limit(o)) {
        change_size_limit(o);
    }
    for (unsigned edge = 0; edge < o->run->scenario.edge_count && o->run->phase > RUN_DECLARE && !o->asked; edge++) {
        struct link_state *link = &o->links[edge];
        if (!link->is_stale && site_operator_is_changing(o, edge) && o->run->now_ms >= link->resume_ms) {
            link->changes.is_paused = link->changes.is_removed = link->changes.is_diverted = false;
            link->changes.is_replacing = link->changes.is_misrouted = false;
            mark_stale(link);
        }
        if (link->is_stale) set_link(o, edge);
    }
}

bool site_operator_is_changing(const struct site_operator *o, unsigned edge)
{
    return o->links[edge].is_stale || o->links[edge].changes.is_paused || o->links[edge].changes.is_removed ||
           o->links[edge].changes.is_diverted || o->links[edge].changes.is_replacing ||
           o->links[edge].changes.is_misrouted;
}

void site_operator_pause(struct site_operator *o, unsigned edge, uint64_t until_ms)
{
    if (site_operator_is_changing(o, edge)) return;
    o->links[edge].changes.is_paused = true;
    o->links[edge].resume_ms = until_ms;
    mark_stale(&o->links[edge]);
}

void site_operator_remove(struct site_operator *o, unsigned edge, uint64_t until_ms)
{
    const struct scenario *s = &o->run->scenario;
    if (site_operator_is_changing(o, edge)) return;
    o->links[edge].keeps_backlog = o->links[edge].changes.starts_next = false;
    if (place_is_exchange(&s->places[s->edges[edge].from])) hold_link(o, edge, true);
    o->links[edge].changes.is_removed = true;
    o->links[edge].resume_ms = until_ms;
    mark_stale(&o->links[edge]);
}

/* All nodes must have it, so that a forced recovery keeps it. */
static bool has_saved_offset(const struct site_operator *o, unsigned edge)
{
    static const char key[] = "\"offset\"";
    const struct world *w = o->site->cluster.w;
    char shovel[DEFINITION_NAME_SIZE], name[SHOVEL_PROGRESS_NAME_SIZE];
    definitions_link_name(&o->run->scenario, edge, shovel);
    shovel_progress_name(slice_str(VHOST), slice_str(shovel), name);
    for (unsigned id = 1; id <= w->node_count; id++) {
        if (!node_alive(w->nodes[id])) return false;
        const struct registry_item *item = internal_state_find(node_topology(w->nodes[id]), name);
        if (!item || !memmem(item->value.data, item->value.size, key, sizeof key - 1)) return false;
    }
    return true;
}

void site_operator_divert(struct site_operator *o, unsigned edge, uint64_t until_ms)
{
    struct link_state *link = &o->links[edge];
    if (site_operator_is_changing(o, edge)) return;
    link->keeps_backlog = link->changes.is_diverted = link->changes.was_diverted = true;
    link->changes.mistake = (enum policy_mistake)(until_ms % POLICY_MISTAKES);
    if (o->run->scenario.edges[edge].kind == EDGE_FEDERATION) hold_link(o, edge, true);
    else link->changes.starts_next |= has_saved_offset(o, edge);
    link->resume_ms = until_ms;
    mark_stale(link);
}

/* All confirmed messages stay owed. */
void site_operator_misroute(struct site_operator *o, unsigned edge, uint64_t until_ms)
{
    struct link_state *link = &o->links[edge];
    if (site_operator_is_changing(o, edge)) return;
    link->changes.is_misrouted = o->run->model.was_misrouted[edge] = true;
    link->resume_ms = until_ms;
    mark_stale(link);
}

/* The publishers continue, and all their confirmed messages stay owed. */
void site_operator_replace_upstream(struct site_operator *o, unsigned edge, bool overlaps, uint64_t until_ms)
{
    struct link_state *link = &o->links[edge];
    if (site_operator_is_changing(o, edge)) return;
    link->changes.replacements++;
    link->changes.is_replacing = true;
    link->changes.overlaps = overlaps;
    link->resume_ms = until_ms;
    o->run->model.had_two_links[edge] = true;
    mark_stale(link);
}

unsigned site_operator_replacements(const struct site_operator *o, unsigned edge)
{
    return o->links[edge].changes.replacements;
}

void site_operator_edit(struct site_operator *o, unsigned edge)
{
    if (site_operator_is_changing(o, edge)) return;
    o->links[edge].changes.edits++;
    mark_stale(&o->links[edge]);
}

/* --- lifecycle --- */

struct site_operator *site_operator_create(struct site *s)
{
    const struct scenario *scenario = &s->run->scenario;
    struct site_operator *o = mem_zalloc(sizeof *o);
    *o = (struct site_operator){.site = s, .run = s->run, .must_declare = true, .recreates = NONE, .rebinds = NONE};
    for (unsigned edge = 0; edge < scenario->edge_count; edge++)
        o->links[edge].is_stale = scenario->edges[edge].kind != EDGE_BINDING && scenario->edges[edge].site == s->id;
    application_init(&o->application, s, on_event, o);
    return o;
}

void site_operator_disconnect(struct site_operator *o)
{
    application_disconnect(&o->application);
}

void site_operator_destroy(struct site_operator *o)
{
    mem_free(o);
}

void site_operator_tick(struct site_operator *o)
{
    bool is_healthy = o->site->cluster.history.healthy;
    if (o->asked && !o->asked->running) o->asked = NULL;
    if (is_healthy && !o->asked && o->run->now_ms >= o->next_ms) change_registry(o);
    if (!o->has_vhost) return;
    if (is_healthy && has_requests(o) && o->application.is_open && !o->is_waiting) send_requests(o);
    application_tick(&o->application);
}

bool site_operator_is_done(const struct site_operator *o)
{
    for (unsigned edge = 0; edge < o->run->scenario.edge_count && o->run->phase > RUN_DECLARE; edge++)
        if (site_operator_is_changing(o, edge)) return false;
    return !has_requests(o) && o->has_size_limit == wants_size_limit(o);
}
