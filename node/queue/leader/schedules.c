#include "node/queue/leader/schedules.h"

#include "base/hash.h"
#include "base/u64.h"
#include "node/formats/json/schedule_definition.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/leader/will_permission.h"
#include "node/queue/machine/recurring.h"
#include "node/queue/machine/strict_limit.h"
#include "node/queue/port/alarms.h"
#include "node/queue/port/connections.h"
#include "node/queue/port/quota.h"
#include "router/json.h"
#include "router/members.h"
#include "router/registry_changes.h"

enum {
    MISSED_AFTER_MS = 60000, /* Every failover is shorter. */
    SOON_MS = 2000,          /* The ticks of an idle node are closer. */
    WARNING_GAP_MS = 60000,
};

struct pass {
    struct host *host;
    uint64_t wall_ms;
    uint32_t proposed;
    bool is_any_due;
    struct map_u64 current; /* the registry's items whose messages are up to date, by their addresses */
    struct map_u64 foreign; /* replaces that of struct schedules */
};

static uint64_t wall_ms(const struct host *h)
{
    return h->broker->io->clock_ms(h->broker->io->self);
}

/* A site that refuses clients is a standby, or is about to become one. */
static bool is_active(const struct host *h)
{
    return topology_level(h->broker->params.topology) >= LEVEL_OF_VERSION_1_3 && !broker_refuses_clients(h->broker);
}

static bool is_full(const struct pass *p)
{
    return p->proposed >= forward_window(p->host) || p->host->system.bytes.size >= FORWARD_BYTES_MAX;
}

static void propose(struct pass *p, const struct command_recur *c)
{
    command_recur_encode(host_system_writer(p->host), c);
    p->proposed++;
}

static void warn(struct host *h, struct slice vhost, struct slice name, const char *reason)
{
    struct schedules *s = &h->forwarding.schedules;
    if (s->warned_ms && h->broker->now_ms - s->warned_ms < WARNING_GAP_MS) return;
    s->warned_ms = h->broker->now_ms;
    broker_note(h->broker, 1, "queue schedule_stalled vhost=\"%.*s\" name=\"%.*s\" reason=\"%s\"", (int)vhost.size,
                (const char *)vhost.data, (int)name.size, (const char *)name.data, reason);
}

/* Returns NULL if the definition has been deleted or changed since the message was stored. */
static const struct registry_item *find_definition(const struct topology *t, const struct recurring_message *m)
{
    const struct registry_item *item = registry_find(t, REGISTRY_PARAMETER, m->vhost, slice_str(SCHEDULE_COMPONENT), m->rule.name);
    if (!item || topology_vhost_id(t, m->vhost) != m->owner) return NULL;
    return schedule_definition_version(item->value, NULL) == m->rule.version ? item : NULL;
}

/* --- occurrences --- */

/* A node that was running at the time has seen a failover at most, unless the time is long ago. */
static bool is_missed(const struct pass *p, const struct recurring_message *m)
{
    const struct broker *b = p->host->broker;
    return m->rule.missed != MISSED_ALL && p->wall_ms - m->time_ms > u64_min(MISSED_AFTER_MS, b->now_ms - b->meta_first_led_ms);
}

/* Returns true, and logs why, if the definition's owner could not publish the message now. */
static bool is_refused(struct host *h, const struct recurring_message *m, const struct registry_item *definition)
{
    const struct exchange *x = m->exchange.size ? topology_exchange(h->broker->params.topology, m->vhost, m->exchange) : NULL;
    const char *reason = x && x->internal ? "its exchange is internal" : NULL;
    json_t *owner;
    schedule_definition_version(definition->value, &owner);
    if (schedule_is_revoked(h->broker, slice_of(json_string_value(owner), json_string_length(owner)), m->vhost, m->exchange,
                            m->rule.routing_key))
        reason = "its owner may no longer publish the message";
    json_decref(owner);
    if (reason) warn(h, m->vhost, m->rule.name, reason);
    return reason;
}

/* An occurrence waits where a publisher would wait, or be refused. */
static bool must_wait(struct host *h, const struct recurring_message *m)
{
    const struct broker *b = h->broker;
    if (alarms_block_any(b) || quota_blocks_vhost(b, m->vhost) || queue_machine_limits_vhost(h->queues, STATE_PENDING, m->vhost))
        return true;
    if (!m->rule.name.size) return false;
    const struct registry_item *definition = find_definition(b->params.topology, m);
    return !h->forwarding.schedules.is_confirmed || !definition || is_refused(h, m, definition);
}

static void propose_occurrence(void *arg, const struct recurring_message *m)
{
    struct pass *p = arg;
    struct err err;
    p->is_any_due = true;
    if (is_full(p) || must_wait(p->host, m)) return;
    bool missed = is_missed(p, m), skips = missed && m->rule.missed == MISSED_NONE;
    struct command_recur c = {skips ? RECUR_SKIP : RECUR_PUBLISH, m->serial, m->time_ms, RECURRENCE_NEVER};
    bool is_last = !skips && m->published + 1 == m->rule.count;
    if (is_last || recurrence_next(&m->rule, missed ? p->wall_ms : m->time_ms, &c.next_ms, &err)) propose(p, &c);
    else warn(p->host, m->vhost, m->rule.name, err.text);
}

/* A proposal can be lost, and one that is repeated does no harm. */
void schedules_turn(struct host *h)
{
    struct schedules *s = &h->forwarding.schedules;
    if (schedules_deadline_ms(h) > h->broker->now_ms) return;
    struct pass p = {h, wall_ms(h)};
    s->changes = queue_machine_recurring_changes(h->queues);
    s->check_ms = queue_machine_visit_recurring(h->queues, p.wall_ms, propose_occurrence, &p);
    if (p.is_any_due) s->check_ms = u64_min(s->check_ms, p.wall_ms + FORWARD_REPEAT_MS);
}

uint64_t schedules_deadline_ms(const struct host *h)
{
    const struct schedules *s = &h->forwarding.schedules;
    if (!h->leads || !h->queues) return UINT64_MAX;
    uint64_t changes = queue_machine_recurring_changes(h->queues);
    if (!changes || (changes == s->changes && s->check_ms == RECURRENCE_NEVER) || !is_active(h)) return UINT64_MAX;
    uint64_t left_ms = changes == s->changes ? u64_minus(s->check_ms, wall_ms(h)) : 0;
    return left_ms <= SOON_MS ? h->broker->now_ms + left_ms : UINT64_MAX;
}

/* --- definitions --- */

static void compare_message(void *arg, const struct recurring_message *m)
{
    struct pass *p = arg;
    if (!m->rule.name.size) return;
    const struct registry_item *item = find_definition(p->host->broker->params.topology, m);
    if (item) map_u64_set(&p->current, (uintptr_t)item, p);
    else propose(p, &(struct command_recur){RECUR_REMOVE, m->serial});
}

/* Returns false if this node lacks the time zone. */
static bool propose_message(struct pass *p, const struct registry_item *item, struct schedule_definition *d, struct err *err)
{
    struct buf rule = {0}, content = {0};
    uint64_t first_ms;
    d->rule.name = item->detail;
    d->rule.version = schedule_definition_version(item->value, NULL);
    d->rule.routing_key = d->routing_key;
    d->rule.first_ms = p->wall_ms;
    if (!recurrence_next(&d->rule, p->wall_ms, &first_ms, err)) return false;
    d->rule.first_ms = first_ms;
    recurrence_encode(&rule, &d->rule);
    content_encode(&content, &(struct content){d->exchange, d->routing_key, buf_slice(&d->properties), buf_slice(&d->payload)});
    propose(p, &(struct command_recur){RECUR_DEFINE, .vhost = item->vhost, .rule = buf_slice(&rule), .content = buf_slice(&content),
                                       .vhost_id = topology_vhost_id(p->host->broker->params.topology, item->vhost)});
    buf_close(&rule);
    buf_close(&content);
    return true;
}

/* Returns false if it has to be tried again. */
static bool compare_definition(struct pass *p, const struct registry_item *item)
{
    struct schedule_definition d = {0};
    struct err err;
    uint64_t hash = hash_bytes(item->value.data, item->value.size, hash_slice(item->vhost));
    json_t *value = map_u64_get(&p->host->forwarding.schedules.foreign, hash) ? NULL : json_of(item->value, NULL);
    bool is_here = value && schedule_definition_read(&d, value, &err) &&
                   topology_home_group(p->host->broker->params.topology, item->vhost, d.exchange) == p->host->id;
    bool is_done = !is_here || propose_message(p, item, &d, &err);
    if (!is_here) map_u64_set(&p->foreign, hash, p->host);
    if (!is_done) warn(p->host, item->vhost, item->detail, err.text);
    schedule_definition_close(&d);
    json_decref(value);
    return is_done;
}

/* Returns true if the group has the messages of all its definitions, and no others. */
static bool compare(struct host *h)
{
    const struct topology *t = h->broker->params.topology;
    const struct registry_item *item;
    struct pass p = {h, wall_ms(h)};
    bool is_done = true;
    queue_machine_visit_recurring(h->queues, RECURRENCE_NEVER, compare_message, &p);
    for (uint64_t cursor = 0; !is_full(&p) && (item = registry_next(t, REGISTRY_PARAMETER, &cursor));)
        if (slice_is(item->name, SCHEDULE_COMPONENT) && !map_u64_get(&p.current, (uintptr_t)item)) is_done &= compare_definition(&p, item);
    map_u64_close(&p.current);
    map_u64_close(&h->forwarding.schedules.foreign);
    h->forwarding.schedules.foreign = p.foreign;
    is_done &= !p.proposed && !is_full(&p);
    if (!is_done) host_wake(h);
    return is_done;
}

static void note_change(void *arg, enum registry_kind kind, struct slice vhost, struct slice name)
{
    (void)vhost;
    ((struct schedules *)arg)->must_compare |= kind == REGISTRY_VHOST || (kind == REGISTRY_PARAMETER && slice_is(name, SCHEDULE_COMPONENT));
}

/* With an older topology than the last leader's, this one would remove a message, and with it the record of its occurrences. */
static bool topology_is_confirmed(struct host *h)
{
    struct schedules *s = &h->forwarding.schedules;
    if (!s->has_ticket) s->ticket = broker_topology_ticket(h->broker);
    s->has_ticket = true;
    s->is_confirmed = s->is_confirmed || broker_topology_confirmed(h->broker, s->ticket);
    return s->is_confirmed && settings_are_current(h);
}

void schedules_tick(struct host *h)
{
    struct schedules *s = &h->forwarding.schedules;
    const struct topology *t = h->broker->params.topology;
    if (!is_active(h) || (!queue_machine_recurring_changes(h->queues) && !registry_count(t, REGISTRY_PARAMETER))) return;
    if (!registry_changes_follow(t, &s->registry, note_change, s)) s->must_compare = true;
    if (s->must_compare && h->broker->now_ms >= s->compare_ms && topology_is_confirmed(h)) {
        s->must_compare = !compare(h);
        s->compare_ms = h->broker->now_ms + FORWARD_REPEAT_MS;
    }
    if (schedules_deadline_ms(h) != UINT64_MAX) host_wake(h);
}

void schedules_close(struct schedules *s)
{
    map_u64_close(&s->foreign);
}
