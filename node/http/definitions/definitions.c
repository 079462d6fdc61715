/* GET /api/definitions: what there is, as a file that RabbitMQ reads, too. In a fixed order, so that two exports of the
 * same state are equal. */
#include "node/http/definitions/definitions.h"

#include "node/formats/json/json_amqp.h"
#include "node/http/api/delegation.h"
#include "node/http/api/families.h"
#include "node/http/request/budget.h"
#include "node/http/request/interruption.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/request/secrets.h"
#include "node/http/state/caller.h"
#include "node/http/state/items.h"
#include "node/http/state/shards.h"
#include "node/http/state/site.h"
#include "node/protocols/rules/declare.h"
#include "router/link_owner.h"
#include "router/queue_defaults.h"
#include "router/vhost_objects.h"

json_t *definitions_project(const json_t *from, const char *const *members)
{
    json_t *o = json_object();
    for (; *members; members++)
        if (json_object_get(from, *members)) json_object_set(o, *members, json_object_get(from, *members));
    return o;
}

static json_t *project_all(json_t *items, const char *const *members)
{
    json_t *array = json_array();
    for (size_t i = 0; i < json_array_size(items); i++)
        json_array_append_new(array, definitions_project(json_array_get(items, i), members));
    json_decref(items);
    return array;
}

/* --- parts --- */

struct walk {
    struct slice vhost;
    uint64_t cursor;
    json_t *array;
    bool more;
};

static void list_queues(struct shard *s, void *arg)
{
    struct walk *w = arg;
    const struct queue_record *q = NULL;
    struct topology *t = broker_topology(shard_broker(s));
    for (unsigned i = 0; i < HTTP_SLICE && (q = vhost_next_queue(t, w->vhost, &w->cursor)); i++) {
        if (q->exclusive) continue;
        json_t *o = json_object();
        json_put(o, "name", json_slice(q->name));
        json_put(o, "vhost", json_slice(q->vhost));
        json_put(o, "durable", json_boolean(q->durable));
        json_put(o, "auto_delete", json_boolean(q->auto_delete));
        json_put(o, "arguments", json_table_for_export(q->arguments));
        json_array_append_new(w->array, o);
    }
    w->more = q != NULL;
}

static void list_exchanges(struct shard *s, void *arg)
{
    struct walk *w = arg;
    const struct exchange *x = NULL;
    struct topology *t = broker_topology(shard_broker(s));
    for (unsigned i = 0; i < HTTP_SLICE && (x = vhost_next_exchange(t, w->vhost, &w->cursor)); i++) {
        if (!x->name.size || declare_name_is_reserved(x->name)) continue;
        json_array_append_new(w->array, exchange_declared(x));
    }
    w->more = x != NULL;
}

/* A binding of an exclusive queue goes with it. */
static bool stays(struct topology *t, const struct binding *b)
{
    const struct queue_record *q = b->to_exchange ? NULL : topology_queue(t, b->vhost, b->destination);
    return b->to_exchange || (q && !q->exclusive);
}

static void list_bindings(struct shard *s, void *arg)
{
    struct walk *w = arg;
    struct binding b;
    struct topology *t = broker_topology(shard_broker(s));
    w->more = true;
    for (unsigned i = 0; i < HTTP_SLICE && (w->more = vhost_next_binding(t, &(struct binding){.vhost = w->vhost}, &w->cursor, &b)); i++) {
        if (!stays(t, &b)) continue;
        json_t *o = json_object();
        json_put(o, "source", json_slice(b.source));
        json_put(o, "vhost", json_slice(b.vhost));
        json_put(o, "destination", json_slice(b.destination));
        json_put(o, "destination_type", json_string(b.to_exchange ? "exchange" : "queue"));
        json_put(o, "routing_key", json_slice(b.routing_key));
        json_put(o, "arguments", json_table_for_export(b.arguments));
        json_array_append_new(w->array, o);
    }
}

/* These lists end the file, and can be long. */
static const struct section {
    const char *name, *order;
    void (*slice)(struct shard *s, void *arg);
} sections[] = {{"queues", "vhost,name", list_queues},
                {"exchanges", "vhost,name", list_exchanges},
                {"bindings", "vhost,source,destination,routing_key", list_bindings}};
enum { SECTIONS = sizeof sections / sizeof sections[0] };

/* Replaces each item on its way to a sink. `convert` borrows the item, and returns a new reference. */
struct conversion {
    json_t *(*convert)(json_t *item);
    struct sink next;
};

static void add_converted(void *self, json_t *batch)
{
    const struct conversion *c = self;
    for (size_t i = 0; i < json_array_size(batch); i++)
        json_array_set_new(batch, i, c->convert(json_array_get(batch, i)));
    c->next.add(c->next.self, batch);
}

/* The owner of a link stands beside its value, where RabbitMQ ignores it. */
static json_t *parameter_with_owner(json_t *item)
{
    json_t *o = item_json(REGISTRY_PARAMETER, item);
    struct slice owner = link_owner(json_object_get(item, "value"));
    if (owner.size && parameter_has_owner(slice_json(json_object_get(item, "name"))))
        json_put(o, "owner", json_slice(owner));
    return o;
}

static json_t *parameter_of_limits(json_t *limits)
{
    json_put(limits, "component", json_string("vhost-limits"));
    json_put(limits, "name", json_string("limits"));
    return json_incref(limits);
}

static json_t *parameter_of_policy(json_t *policy)
{
    json_t *o = json_object();
    json_put(o, "value", policy_value(policy));
    json_object_set(o, "vhost", json_object_get(policy, "vhost"));
    json_put(o, "component", json_string("operator_policy"));
    json_object_set(o, "name", json_object_get(policy, "name"));
    return o;
}

/* RabbitMQ keeps limits of vhosts and operator policies among the parameters. */
static void each_parameter(struct http *h, struct slice vhost, struct sink sink)
{
    struct conversion own = {parameter_with_owner, sink}, policies = {parameter_of_policy, sink};
    items_each_stored(h, REGISTRY_PARAMETER, vhost, (struct sink){add_converted, &own});
    add_converted(&(struct conversion){parameter_of_limits, sink}, limits_grouped(h, REGISTRY_VHOST_LIMIT, vhost));
    items_each(h, (struct item_name){REGISTRY_OPERATOR_POLICY, vhost}, (struct sink){add_converted, &policies});
}

static json_t *metadata_of(json_t *vhost)
{
    static const char *const described[] = {"description", "tags", "default_queue_type", NULL};
    return definitions_project(vhost, described);
}

static json_t *with_metadata(json_t *vhost)
{
    json_put(vhost, "metadata", metadata_of(vhost));
    return json_incref(vhost);
}

/* These members describe the vhost of a file. An import takes the limits from the parameters. */
static void put_vhost(json_t *o, struct http *h, struct slice name)
{
    json_t *vhost = item_get(h, (struct item_name){.kind = REGISTRY_VHOST, .name = name});
    json_t *limits = limits_grouped(h, REGISTRY_VHOST_LIMIT, name);
    json_t *values = json_object_get(json_array_get(limits, 0), "value");
    json_put(o, "metadata", metadata_of(vhost));
    json_put(o, "description", json_slice(slice_json(json_object_get(vhost, "description"))));
    json_put(o, "limits", values ? json_incref(values) : json_object());
    json_decref(limits);
    json_decref(vhost);
}

/* internal_cluster_id belongs to this cluster, and an import would skip it. */
static json_t *global_parameters(struct http *h)
{
    json_t *all = items_shown(h, REGISTRY_GLOBAL_PARAMETER, (struct slice){0});
    for (size_t i = json_array_size(all); i-- > 0;)
        if (slice_is(slice_json(json_object_get(json_array_get(all, i), "name")), "internal_cluster_id"))
            json_array_remove(all, i);
    return all;
}

static json_t *without_vhost(json_t *items)
{
    for (size_t i = 0; i < json_array_size(items); i++) json_object_del(json_array_get(items, i), "vhost");
    return items;
}

static void walk(struct http *h, const struct section *section, struct slice vhost, struct sink sink)
{
    struct walk w = {.vhost = vhost};
    do {
        w.array = json_array();
        shard_call_any(node_shard(h->params.node, 0), section->slice, &w);
        sink.add(sink.self, vhost.data ? without_vhost(w.array) : w.array);
    } while (w.more && !http_is_interrupted(h));
}

/* Since 4.2 RabbitMQ says what a file is of, for people and for tools that must not take one kind for the other. */
static json_t *origin_of(struct http *h, const char *format, const char *kind, const char *key, json_t *name)
{
    json_t *o = json_object();
    json_put(o, "rabbit_version", json_string(h->params.version));
    json_put(o, "rabbitmq_version", json_string(h->params.version));
    json_put(o, "product_name", json_string(h->params.product));
    json_put(o, "product_version", json_string(h->params.version));
    json_put(o, "rabbitmq_definition_format", json_string(format));
    json_put(o, "explanation", json_sprintf("Definitions of %s '%s'", kind, json_string_value(name)));
    json_put(o, key, name);
    /* The version in the file is only what product.version says. Queues with other defaults have an argument. */
    json_put(o, QUEUE_DEFAULTS_MEMBER, json_string(queue_defaults_names[DEFAULTS_OF_3_13]));
    return o;
}

static json_t *head_of_vhost(struct http *h, struct slice vhost)
{
    json_t *o = origin_of(h, "single_virtual_host", "virtual host", "original_vhost_name", json_slice(vhost));
    put_vhost(o, h, vhost);
    json_put(o, "parameters", json_array());
    json_put(o, "policies", json_array());
    return o;
}

/* The lists that a head leaves empty, because they can be long. */
static const struct head_list {
    const char *name;
    enum registry_kind kind;
    const char *members[9]; /* none: all */
} head_lists[] = {{"users", REGISTRY_USER, {"name", "password_hash", "hashing_algorithm", "tags", "limits", "password_scram"}},
                  {"vhosts", REGISTRY_VHOST},
                  {"permissions", REGISTRY_PERMISSION, {"user", "vhost", "configure", "write", "read"}},
                  {"topic_permissions", REGISTRY_TOPIC_PERMISSION, {"user", "vhost", "exchange", "write", "read"}},
                  {"parameters", REGISTRY_PARAMETER, {"value", "vhost", "component", "name", "owner"}},
                  {"policies", REGISTRY_POLICY, {"vhost", "name", "pattern", "apply-to", "definition", "priority", "owner", "combine"}}};
enum { HEAD_LISTS = sizeof head_lists / sizeof head_lists[0] };

struct projection {
    const char *const *members;
    struct slice vhost;
    struct sink next;
};

static void add_projected(void *self, json_t *batch)
{
    const struct projection *p = self;
    batch = project_all(batch, p->members);
    p->next.add(p->next.self, p->vhost.data ? without_vhost(batch) : batch);
}

static void walk_head_list(struct http *h, const struct head_list *list, struct slice vhost, struct sink sink)
{
    struct projection projection = {list->members, vhost, sink};
    struct conversion described = {with_metadata, sink};
    struct sink projected = {add_projected, &projection};
    struct item_name wanted = {list->kind, vhost};
    if (list->kind == REGISTRY_USER) users_each(h, projected);
    else if (list->kind == REGISTRY_PARAMETER) each_parameter(h, vhost, projected);
    else if (list->kind == REGISTRY_VHOST) items_each(h, wanted, (struct sink){add_converted, &described});
    else items_each(h, wanted, projected);
}

static json_t *head_of_all(struct http *h)
{
    static const char *const global[] = {"name", "value", NULL};
    json_t *o = origin_of(h, "cluster", "cluster", "original_cluster_name", cluster_name_json(h));
    json_put(o, "users", json_array());
    json_put(o, "vhosts", json_array());
    json_put(o, "permissions", json_array());
    json_put(o, "topic_permissions", json_array());
    json_put(o, "parameters", json_array());
    json_put(o, "global_parameters", project_all(global_parameters(h), global));
    json_put(o, "policies", json_array());
    return o;
}

static json_t *with_sections(struct http *h, struct slice vhost, json_t *head)
{
    for (const struct head_list *list = head_lists; list < head_lists + HEAD_LISTS; list++) {
        json_t *items = json_object_get(head, list->name);
        if (items) walk_head_list(h, list, vhost, sink_of_array(items));
    }
    for (size_t i = 0; i < SECTIONS; i++) {
        json_t *items = json_array();
        walk(h, &sections[i], vhost, sink_of_array(items));
        json_put(head, sections[i].name, listing_sort(items, sections[i].order));
    }
    return head;
}

json_t *definitions_of_vhost(struct http *h, struct slice vhost)
{
    return with_sections(h, vhost, head_of_vhost(h, vhost));
}

json_t *definitions_of_all(struct http *h)
{
    return with_sections(h, (struct slice){0}, head_of_all(h));
}

static json_t *without_foreign_secrets(struct request *r, json_t *all)
{
    for (size_t i = 0; i < json_array_size(all); i++) {
        json_t *parameter = json_array_get(all, i);
        if (!delegation_shows_secrets(r, slice_json(json_object_get(parameter, "owner"))))
            json_put(parameter, "value", secrets_hide(json_object_get(parameter, "value")));
    }
    return all;
}

/* Makes rows of each long list, with the members before it, and returns their number. Leaves the text of the
 * remaining members in `text`. */
static size_t split_head(struct request *r, struct slice vhost, json_t *head, struct rows **lists, struct buf *text)
{
    size_t count = 0;
    const char *name;
    json_t *value;
    json_object_foreach(head, name, value)
    {
        buf_printf(text, "%c\"%s\":", count || text->size ? ',' : '{', name);
        const struct head_list *list = head_lists;
        while (list < head_lists + HEAD_LISTS && strcmp(name, list->name) != 0) list++;
        if (list == head_lists + HEAD_LISTS) {
            json_append_text(text, value);
            continue;
        }
        struct listing listing = {.request = r};
        bool hides = vhost.data && list->kind == REGISTRY_PARAMETER;
        listing_begin(&listing, NULL);
        walk_head_list(r->http, list, vhost, listing_prepared_sink(&listing, hides ? without_foreign_secrets : NULL));
        rows_finish(listing.rows, 0, listing.count, buf_slice(text), slice_str(""));
        lists[count++] = listing.rows;
        buf_clear(text);
    }
    return count;
}

/* An export waits for its permit first. After a wait in the middle, it could have bindings without their queues. */
static void answer_export(struct request *r, struct slice vhost, struct answer *a)
{
    struct listing listings[SECTIONS] = {0};
    struct rows *lists[HEAD_LISTS + SECTIONS];
    struct buf before = {0};
    if (!http_budget_acquire(r)) return;
    json_t *head = vhost.data ? head_of_vhost(r->http, vhost) : head_of_all(r->http);
    size_t count = split_head(r, vhost, head, lists, &before);
    json_decref(head);
    for (size_t i = 0; i < SECTIONS; i++) {
        listing_begin(&listings[i], sections[i].order);
        walk(r->http, &sections[i], vhost, listing_sink(&listings[i]));
    }
    for (size_t i = 0; i < SECTIONS; i++) {
        lists[count++] = listings[i].rows;
        buf_printf(&before, ",\"%s\":", sections[i].name);
        rows_finish(listings[i].rows, 0, listings[i].count, buf_slice(&before),
                    slice_str(i == SECTIONS - 1 ? "}" : ""));
        buf_close(&before);
    }
    rows_send(lists, count, r->http->budget, a);
}

void api_definitions_get(struct request *r, struct answer *a)
{
    struct slice vhost = r->captures[0];
    struct site_view view;
    site_view_read(r->http, &view);
    /* The site's own topology is outdated then, and an export of it would look valid. */
    if (!site_owns_definitions(&view.site)) answer_error(a, 409, "conflict", view.refusal);
    else if (!vhost.data || vhost_answer(r, vhost, a)) answer_export(r, vhost, a);
}
