#include "node/http/api/configured_links.h"

#include <stdlib.h>

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/request/list_text.h"
#include "node/http/request/rows.h"
#include "node/http/state/caller.h"
#include "node/runtime/link_runner/plan.h"
#include "node/sites/links/federation/upstream.h"
#include "router/json.h"

/* Finding the federation links takes a walk over all queues, so a scrape repeats it only after a change. Shard 0's. */
struct configured_links {
    struct buf text; /* a JSON array; empty if it has to be made */
    uint64_t registry_version, topology_version;
};

struct configured_links *configured_links_open(void)
{
    return mem_zalloc(sizeof(struct configured_links));
}

void configured_links_close(struct configured_links *c)
{
    buf_close(&c->text);
    mem_free(c);
}

/* --- Identities --- */

static json_t *identity_of(struct slice kind, struct slice vhost, struct slice name, struct slice upstream,
                           struct slice entry)
{
    json_t *o = json_pack("{s:o, s:o, s:o, s:o}", "kind", json_slice(kind), "vhost", json_slice(vhost), "name",
                          json_slice(name), "upstream", json_slice(upstream));
    if (entry.size) json_put(o, "set_entry", json_slice(entry)); /* A set can have several links to one upstream. */
    return o;
}

json_t *link_identity(const json_t *status)
{
    struct slice type = json_text(status, "type"), upstream = json_text(status, "upstream");
    const char *federated = slice_is(type, "queue") ? "queue" : "exchange";
    return identity_of(upstream.size ? type : slice_str("shovel"), json_text(status, "vhost"),
                       json_text(status, upstream.size ? federated : "name"), upstream, json_text(status, "set_entry"));
}

/* A set is an object whose keys are the texts of its values. */
static void set_add(json_t *set, json_t *identity)
{
    char *key = json_dumps(identity, JSON_COMPACT);
    json_object_set_new(set, key, identity);
    free(key);
}

/* --- What is configured --- */

static void add_plan(json_t *set, const struct plan *p)
{
    for (const struct plan_item *item = p->items; p->count && item < p->items + p->count; item++) {
        const char *kind = plan_is_shovel(item) ? "shovel" : item->kind == PLAN_QUEUE_LINK ? "queue" : "exchange";
        json_t *value = json_loads(item->text, 0, NULL);
        if (!json_is_true(json_object_get(value, "paused")))
            set_add(set, identity_of(slice_str(kind), slice_str(item->vhost), slice_str(item->name),
                                     slice_str(item->upstream), slice_str(item->entry)));
        json_decref(value);
    }
}

struct policy_search {
    const struct registry_item *policy;
    json_t *set;
};

static void add_missing_upstream(void *arg, struct slice upstream, const char *reason)
{
    const struct policy_search *s = arg;
    json_t *o = identity_of(slice_str("policy"), s->policy->vhost, s->policy->name, upstream, slice_str(""));
    json_put(o, "reason", json_string(reason));
    set_add(s->set, o);
}

static void make_text(const struct http *h, const struct topology *t, struct buf *text)
{
    struct policy_search search = {.set = json_object()};
    struct plan plan = {0};
    plan_read_config(&plan, h->params.config->shovels, &(struct err){0}); /* The start has checked them. */
    plan_read_topology(&plan, t, node_settings(h->params.node)->session.cluster_name);
    add_plan(search.set, &plan);
    plan_close(&plan);
    for (uint64_t cursor = 0; (search.policy = registry_next(t, REGISTRY_POLICY, &cursor));) {
        json_t *policy = json_of(search.policy->value, NULL);
        upstream_find_missing(t, search.policy->vhost, json_object_get(policy, "definition"), add_missing_upstream, &search);
        json_decref(policy);
    }
    buf_set(text, slice_str("["));
    for (void *at = json_object_iter(search.set); at; at = json_object_iter_next(search.set, at)) {
        if (text->size > 1) buf_put_u8(text, ',');
        json_append_text(text, json_object_iter_value(at));
    }
    buf_put_u8(text, ']');
    json_decref(search.set);
}

struct text_copy {
    const struct http *http;
    struct buf text;
};

static void read_text(struct shard *s, void *arg)
{
    struct text_copy *copy = arg;
    struct configured_links *c = copy->http->configured_links;
    const struct topology *t = broker_topology(shard_broker(s));
    if (shard_settings(s)->witness || broker_refuses_clients(shard_broker(s))) {
        buf_clear(&c->text); /* A promotion replaces the topology, and its versions with it. */
        return;
    }
    if (!c->text.size || c->registry_version != registry_version(t) || c->topology_version != topology_version(t))
        make_text(copy->http, t, &c->text);
    c->registry_version = registry_version(t);
    c->topology_version = topology_version(t);
    buf_set(&copy->text, buf_slice(&c->text));
}

void configured_links_each(struct http *h, struct sink sink)
{
    struct text_copy copy = {.http = h};
    shard_call_any(node_shard(h->params.node, 0), read_text, &copy);
    sink_add_text(buf_slice(&copy.text), sink);
    buf_close(&copy.text);
}

/* --- What is missing --- */

struct comparison {
    struct request *request;
    json_t *reported, *missing;
};

static void note_reported(void *self, json_t *batch)
{
    const struct comparison *c = self;
    for (size_t i = 0; i < json_array_size(batch); i++) set_add(c->reported, link_identity(json_array_get(batch, i)));
    json_decref(batch);
}

static void note_configured(void *self, json_t *batch)
{
    static const char unknown[] = "no node reports this link; it is starting or moving, or its node does not answer";
    const struct comparison *c = self;
    for (size_t i = 0; i < json_array_size(batch); i++) {
        json_t *link = json_array_get(batch, i);
        char *key = json_dumps(link, JSON_COMPACT);
        struct slice vhost = json_text(link, "vhost");
        if (!json_object_get(c->reported, key) && (!vhost.size || caller_sees(c->request, vhost))) {
            bool is_mistake = json_object_get(link, "reason") != NULL;
            json_put(link, "status", json_string(is_mistake ? "error" : "unknown"));
            if (!is_mistake) json_put(link, "reason", json_string(unknown));
            json_array_append(c->missing, link);
        }
        free(key);
    }
    json_decref(batch);
}

void api_missing_links_list(struct request *r, struct answer *a)
{
    struct comparison c = {r, json_object(), json_array()};
    stat_rows_each(r, links_here, "links", (struct stat_scope){0}, (struct sink){note_reported, &c});
    configured_links_each(r->http, (struct sink){note_configured, &c});
    json_decref(c.reported);
    answer_json(a, c.missing);
}
