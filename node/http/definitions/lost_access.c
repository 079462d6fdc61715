/* The connected clients that a plan would take a permission from. */
#include "node/http/definitions/plan.h"

#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "router/pattern.h"
#include "router/vhost_objects.h"

struct survey {
    struct plan *plan;
    struct topology *before, *after;
    json_t *losses; /* by permission, because many connections share one */
};

static bool is_deleted(const struct survey *s, const struct definition *d)
{
    return registry_find(s->before, d->kind, d->vhost, d->name, d->detail) &&
           !registry_find(s->after, d->kind, d->vhost, d->name, d->detail);
}

/* An empty expression permits nothing. */
static struct pattern *pattern_of(struct slice expression)
{
    return expression.size ? pattern_create(expression, NULL) : NULL;
}

static bool excludes(const struct pattern *from, const struct pattern *to, struct slice name)
{
    return from && pattern_matches(from, name) && !(to && pattern_matches(to, name));
}

/* Two expressions cannot be compared by themselves, so they are tried on the queues and exchanges that exist. */
static bool is_narrowed(const struct survey *s, struct slice vhost, struct slice old, struct slice new)
{
    if (slice_equal(old, new)) return false;
    struct pattern *from = pattern_of(old), *to = pattern_of(new);
    const struct queue_record *q;
    const struct exchange *x;
    bool found = false;
    for (uint64_t cursor = 0; !found && (x = vhost_next_exchange(s->after, vhost, &cursor));)
        found = excludes(from, to, x->name.size ? x->name : slice_str("amq.default"));
    for (uint64_t cursor = 0; !found && (q = vhost_next_queue(s->after, vhost, &cursor));) found = excludes(from, to, q->name);
    pattern_destroy(from);
    pattern_destroy(to);
    return found;
}

/* Without a topic permission, all routing keys are allowed. So any that is new or changed may exclude some. */
static bool has_new_topic_permission(const struct survey *s, struct slice vhost, struct slice user)
{
    const struct registry_item *item;
    uint64_t cursor = registry_seek(s->after, REGISTRY_TOPIC_PERMISSION, vhost, user);
    while ((item = registry_next(s->after, REGISTRY_TOPIC_PERMISSION, &cursor)) && slice_equal(item->vhost, vhost) &&
           slice_equal(item->name, user)) {
        const struct registry_item *old = registry_find(s->before, item->kind, vhost, user, item->detail);
        if (!old || !slice_equal(old->value, item->value)) return true;
    }
    return false;
}

static json_t *losses_of(const struct survey *s, const struct definition *permission)
{
    static const char *const members[] = {"configure", "write", "read"};
    if (is_deleted(s, &(struct definition){REGISTRY_USER, .name = permission->name})) return json_pack("[s]", "login");
    if (is_deleted(s, permission) || is_deleted(s, &(struct definition){REGISTRY_VHOST, .name = permission->vhost}))
        return json_pack("[s]", "vhost");
    json_t *from = inventory_value(s->before, permission), *to = inventory_value(s->after, permission), *losses = json_array();
    for (size_t i = 0; from && i < sizeof members / sizeof *members; i++)
        if (is_narrowed(s, permission->vhost, json_text(from, members[i]), json_text(to, members[i])))
            json_array_append_new(losses, json_string(members[i]));
    if (has_new_topic_permission(s, permission->vhost, permission->name)) json_array_append_new(losses, json_string("topic"));
    json_decref(from);
    json_decref(to);
    return losses;
}

static void add_connections(void *survey, json_t *connections)
{
    const struct survey *s = survey;
    const json_t *c;
    for (size_t i = 0; (c = json_array_get(connections, i)); i++) {
        struct definition permission = {REGISTRY_PERMISSION, json_text(c, "vhost"), json_text(c, "user")};
        json_t *losses = definition_map_get(s->losses, &permission);
        if (!losses) definition_map_set(s->losses, &permission, losses = losses_of(s, &permission));
        if (!json_array_size(losses)) continue;
        plan_append(s->plan, "clients",
                 json_pack("{s:O?,s:o,s:o,s:O}", "connection", json_object_get(c, "name"), "user", json_slice(permission.name), "vhost",
                           json_slice(permission.vhost), "loses", losses),
                 NULL);
    }
    json_decref(connections);
}

void lost_access_list(struct plan *p)
{
    struct survey s = {p, rehearsal_before(p->rehearsal), rehearsal_after(p->rehearsal), json_object()};
    if (registry_version(s.before) != registry_version(s.after))
        connections_each_seen(p->request, NULL, (struct slice){0}, (struct sink){add_connections, &s});
    json_decref(s.losses);
}
