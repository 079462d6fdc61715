#include "node/sites/links/federation/find.h"

#include <stdlib.h>

#include "node/sites/links/federation/federated.h"
#include "router/json.h"
#include "router/policy.h"
#include "router/policy_index.h"

struct finder {
    const struct topology *topology;
    struct cluster_identity cluster;
    void (*found)(void *arg, const struct federation_link *link);
    void *arg;
    const struct exchange *exchange; /* at hand; else the queue */
    const struct queue_record *queue;
};

static void put_entry(struct buf *entry, const json_t *overrides, bool is_queue)
{
    const json_t *uris = json_object_get(overrides, "uri");
    buf_put_slice(entry, json_text(overrides, is_queue ? "queue" : "exchange"));
    for (size_t i = 0; i < (json_is_array(uris) ? json_array_size(uris) : json_is_string(uris)); i++) {
        const char *text = json_string_value(json_is_array(uris) ? json_array_get(uris, i) : uris);
        struct client_uri uri;
        struct err err;
        if (!text || client_uri_parse(slice_str(text), &uri, &err)) continue;
        if (entry->size) buf_put_u8(entry, ' ');
        client_uri_public(entry, &uri);
        client_uri_close(&uri);
    }
    buf_put_u8(entry, 0);
}

static void on_upstream(void *arg, const char *upstream, const json_t *value, const json_t *overrides)
{
    struct finder *f = arg;
    struct federation_link link = {.upstream = upstream, .is_queue = f->queue != NULL};
    struct buf entry = {0};
    char *text;
    put_entry(&entry, overrides, link.is_queue);
    link.entry = (const char *)entry.data;
    if (f->queue) {
        link.vhost = f->queue->vhost;
        link.name = f->queue->name;
        link.group = f->queue->group;
        text = federated_queue_text(f->queue, f->cluster.name, upstream, value);
    } else {
        link.vhost = f->exchange->vhost;
        link.name = f->exchange->name;
        text = federated_exchange_text(f->exchange, &f->cluster, upstream, value);
    }
    link.text = text;
    f->found(f->arg, &link);
    free(text);
    buf_close(&entry);
}

static void find_exchanges(struct finder *f)
{
    struct policy_match m;
    f->queue = NULL;
    for (uint64_t cursor = 0; (f->exchange = topology_next_exchange(f->topology, &cursor));) {
        /* The default exchange has no bindings, an internal one takes no publishes. */
        if (!f->exchange->name.size || f->exchange->internal) continue;
        if (!policy_index_vhost_has(f->topology, f->exchange->vhost, POLICY_FEDERATES)) continue;
        policy_of_exchange(f->topology, f->exchange, &m);
        if (policy_federation(&m)) upstream_find(f->topology, f->exchange->vhost, policy_federation(&m), on_upstream, f);
    }
}

static void find_queues(struct finder *f)
{
    struct policy_match m;
    for (uint64_t cursor = 0; (f->queue = topology_next_queue(f->topology, &cursor));) {
        if (f->queue->exclusive || !policy_index_vhost_has(f->topology, f->queue->vhost, POLICY_FEDERATES)) continue;
        policy_of_queue(f->topology, f->queue, &m);
        if (policy_federation(&m)) upstream_find(f->topology, f->queue->vhost, policy_federation(&m), on_upstream, f);
    }
}

void federation_find(const struct topology *t, const char *cluster_name,
                     void (*found)(void *arg, const struct federation_link *link), void *arg)
{
    struct finder f = {.topology = t, .found = found, .arg = arg};
    if (!policy_index_has(t, POLICY_FEDERATES)) return;
    cluster_identity_read(t, cluster_name, &f.cluster);
    find_exchanges(&f);
    find_queues(&f);
}

bool federation_is_deleted(const struct topology *t, struct slice vhost, struct slice exchange, const char *upstream)
{
    return !topology_exchange(t, vhost, exchange) ||
           !registry_find(t, REGISTRY_PARAMETER, vhost, slice_str("federation-upstream"), slice_str(upstream));
}
