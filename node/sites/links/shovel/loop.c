#include "node/sites/links/shovel/loop.h"

#include <strings.h>

#include "router/queue_bindings.h"
#include "router/route.h"

#define LOOPS "the shovel would republish messages to their own source queue, because "

static bool is_same(const char *a, const char *b)
{
    return a && b && strcmp(a, b) == 0;
}

static bool is_same_vhost(const struct client_uri *a, const struct client_uri *b)
{
    bool is_same_broker = (a->local && b->local) || (strcasecmp(a->host, b->host) == 0 && a->port == b->port);
    return is_same_broker && is_same(a->vhost, b->vhost);
}

/* Returns the name of the queue at one end, or NULL. An AMQP 1.0 address that is no queue's stands for itself. */
static const char *queue_of(const char *queue, const char *address)
{
    static const char *const prefixes[] = {"/queues/", "/queue/", "/amq/queue/"};
    for (size_t i = 0; address && i < sizeof prefixes / sizeof prefixes[0]; i++)
        if (strncmp(address, prefixes[i], strlen(prefixes[i])) == 0) return address + strlen(prefixes[i]);
    return address ? address : queue && *queue ? queue : NULL;
}

static const char *loop_of_names(const struct shovel_definition *d)
{
    const char *source = queue_of(d->src_queue, d->src_address), *target = queue_of(d->dest_queue, d->dest_address);
    const char *exchange = d->dest_exchange, *key = d->dest_exchange_key;
    bool loops;
    if (target) loops = is_same(source, target);
    else if (!exchange && !key) return LOOPS "it has no destination; set dest-queue or dest-exchange";
    else if (!d->src_exchange) loops = (!exchange || !*exchange) && is_same(key, source);
    else
        loops = (!exchange || is_same(exchange, d->src_exchange)) &&
                (!key || is_same(key, d->src_exchange_key) || is_same("#", d->src_exchange_key));
    return loops ? LOOPS "its destination is its source; choose another destination" : NULL;
}

struct search {
    struct topology *topology;
    const struct queue_record *source;
    const char *exchange, *key; /* Those of the shovel; NULL: each message keeps its own. */
    bool leads_back;
};

static void try_route(struct search *s, struct slice exchange, struct slice key)
{
    struct route route = {0};
    if (route_message(s->topology, s->source->vhost, exchange, key, (struct slice){0}, &route) && route_is_lasting(&route))
        for (size_t i = 0; i < route.count; i++) s->leads_back |= route.targets[i].queue == s->source->id;
    route_close(&route);
}

/* Tries a message that this binding has brought to the source. */
static void try_binding(void *arg, struct slice exchange, struct slice key)
{
    struct search *s = arg;
    if (!s->leads_back && (!s->exchange || slice_is(exchange, s->exchange)))
        try_route(s, exchange, s->key ? slice_str(s->key) : key);
}

static const char *loop_of_bindings(struct topology *t, const char *vhost, const struct shovel_definition *d,
                                    const char *exchange_queue)
{
    const char *name = d->src_exchange ? exchange_queue : queue_of(d->src_queue, d->src_address);
    if (!name || queue_of(d->dest_queue, d->dest_address)) return NULL;
    struct search s = {t, topology_queue(t, slice_str(vhost), slice_str(name)), d->dest_exchange, d->dest_exchange_key, false};
    if (!s.source) return NULL;
    if (s.exchange && s.key) try_route(&s, slice_str(s.exchange), slice_str(s.key));
    else queue_bindings_each(s.source, try_binding, &s);
    return s.leads_back ? LOOPS "a binding leads from its destination to that queue; remove it, or choose another destination"
                        : NULL;
}

const char *shovel_loop_reason(struct topology *t, const struct shovel_definition *d, const char *exchange_queue)
{
    const char *reason = NULL;
    for (size_t i = 0; i < d->src_uris.count; i++) {
        const struct client_uri *uri = &d->src_uris.uris[i];
        for (size_t k = 0; k < d->dest_uris.count && !reason; k++) {
            if (!is_same_vhost(uri, &d->dest_uris.uris[k])) continue;
            reason = loop_of_names(d);
            if (!reason && uri->local) reason = loop_of_bindings(t, uri->vhost, d, exchange_queue);
        }
    }
    return reason;
}
