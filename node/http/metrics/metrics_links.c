/* Figures of links between clusters that this node runs. */
#include "node/http/api/configured_links.h"
#include "node/http/api/families.h"
#include "node/http/findings/findings.h"
#include "node/http/metrics/metrics.h"
#include "router/json.h"

#include <stdio.h>

static const char *const states[] = {"starting", "running", "terminated", "error"};
enum { STATES = sizeof states / sizeof states[0] };

struct kind {
    const char *metric, *help;
    unsigned counts[STATES];
    bool any;
};

static void count(struct kind *k, const json_t *link, const char *member)
{
    struct slice word = json_text(link, member);
    for (unsigned i = 0; i < STATES; i++)
        if (slice_is(word, states[i])) k->counts[i]++, k->any = true;
}

static void expose_kind(struct exposition *e, const struct kind *k)
{
    char labels[64];
    if (!k->any) return;
    expose_head(e, k->metric, "gauge", k->help);
    for (unsigned i = 0; i < STATES; i++) {
        if (!k->counts[i]) continue;
        snprintf(labels, sizeof labels, "{status=\"%s\"}", states[i]);
        expose_count(e, k->metric, slice_str(labels), k->counts[i]);
    }
}

static bool is_running(const json_t *link)
{
    return slice_is(json_text(link, json_object_get(link, "upstream") ? "status" : "state"), "running");
}

/* A gauge with a line for each link or downstream. Its lines must stand together, so they are collected as text. */
struct gauge {
    const char *metric;
    const char *member; /* NULL: The value says whether it runs. */
    const char *help;
    struct buf text;
};

enum { LINK_GAUGES = 4, CONFIGURED_GAUGE = 6, GAUGES = 7 }; /* Those of the downstreams lie between. */

struct link_metrics {
    struct kind federation, dynamic, fixed;
    struct gauge gauges[GAUGES];
};

static void add_line(struct gauge *g, const json_t *item, struct slice labels, bool runs)
{
    struct exposition e = {&g->text, "warren_"};
    const json_t *value = g->member ? json_object_get(item, g->member) : NULL;
    if (!g->text.size) expose_head(&e, g->metric, "gauge", g->help);
    if (g->member && !json_is_number(value)) return; /* It is unknown at present. */
    expose_value(&e, g->metric, labels, value ? json_number_value(value) : runs);
}

static void add_label(struct buf *labels, const char *name, struct slice value)
{
    buf_put_u8(labels, labels->size ? ',' : '{');
    label_put(labels, name, value);
}

static void put_link_labels(struct buf *labels, const json_t *identity)
{
    add_label(labels, "kind", json_text(identity, "kind"));
    add_label(labels, "vhost", json_text(identity, "vhost"));
    add_label(labels, "name", json_text(identity, "name"));
    add_label(labels, "upstream", json_text(identity, "upstream"));
    if (json_text(identity, "set_entry").size) add_label(labels, "set_entry", json_text(identity, "set_entry"));
    buf_put_u8(labels, '}');
}

static void add_links(void *self, json_t *batch)
{
    struct link_metrics *m = self;
    for (size_t i = 0; i < json_array_size(batch); i++) {
        const json_t *link = json_array_get(batch, i);
        json_t *identity = link_identity(link);
        struct buf labels = {0};
        if (json_object_get(link, "upstream")) count(&m->federation, link, "status");
        else count(slice_is(json_text(link, "type"), "static") ? &m->fixed : &m->dynamic, link, "state");
        put_link_labels(&labels, identity);
        for (unsigned g = 0; g < LINK_GAUGES; g++) add_line(&m->gauges[g], link, buf_slice(&labels), is_running(link));
        buf_close(&labels);
        json_decref(identity);
    }
    json_decref(batch);
}

static void add_configured(void *gauge, json_t *batch)
{
    for (size_t i = 0; i < json_array_size(batch); i++) {
        struct buf labels = {0};
        put_link_labels(&labels, json_array_get(batch, i));
        add_line(gauge, NULL, buf_slice(&labels), true);
        buf_close(&labels);
    }
    json_decref(batch);
}

static void add_downstreams(void *self, json_t *batch)
{
    struct link_metrics *m = self;
    for (size_t i = 0; i < json_array_size(batch); i++) {
        const json_t *one = json_array_get(batch, i);
        struct buf labels = {0};
        add_label(&labels, "vhost", json_text(one, "vhost"));
        add_label(&labels, "exchange", json_text(one, "exchange"));
        add_label(&labels, "downstream", json_text(one, "downstream"));
        buf_put_u8(&labels, '}');
        for (unsigned g = LINK_GAUGES; g < CONFIGURED_GAUGE; g++)
            add_line(&m->gauges[g], one, buf_slice(&labels), slice_is(json_text(one, "status"), "running"));
        buf_close(&labels);
    }
    json_decref(batch);
}

static void count_cleanups(void *count, json_t *batch)
{
    for (size_t i = 0; i < json_array_size(batch); i++)
        *(uint64_t *)count += json_is_true(json_object_get(json_array_get(batch, i), "is_unused"));
    json_decref(batch);
}

static void expose_cleanups(struct scrape *s, struct exposition *e)
{
    uint64_t count = 0;
    link_cleanups_here(s->http, (struct sink){count_cleanups, &count});
    expose_head(e, "link_cleanups", "gauge", "Queues that ended or changed links have left, and that no present link uses");
    expose_count(e, "link_cleanups", slice_str(""), count);
}

static void put_cutover(struct shard *s, void *arg)
{
    expose(arg, "cutover_paused", "gauge", "1 while a cut-over from or to RabbitMQ keeps its clients out of both brokers",
           findings_cutover_is_paused(s));
}

bool scrape_links(struct scrape *s, struct exposition *e)
{
    struct link_metrics m = {
        .federation = {"federation_links", "Federation links that this node runs"},
        .dynamic = {"shovel_dynamic", "Dynamic shovels that this node runs"},
        .fixed = {"shovel_static", "Static shovels that this node runs"},
        .gauges = {
            {"link_up", NULL, "1 while a shovel or federation link is running, otherwise 0"},
            {"link_lag_seconds", "lag_seconds",
             "Seconds that messages take to cross a link, or have waited at its source"},
            {"link_lag_messages", "lag_messages",
             "Messages at a link's source or in transit"},
            {"link_undeliverable_messages", "undeliverable",
             "Messages that stay at a link's source because the destination rejects or cannot route them"},
            {"downstream_up", NULL,
             "1 while a downstream cluster's federation link is consuming from this cluster, otherwise 0"},
            {"downstream_messages", "messages",
             "Messages queued in this cluster for a downstream cluster's federation link"},
            {"link_configured", NULL,
             "1 for each link that some node should run. The kind `policy` is an upstream that a policy names, and that is missing"}}};
    links_here(&(struct stat_query){.http = s->http}, (struct sink){add_links, &m});
    downstreams_here(s->http, (struct sink){add_downstreams, &m});
    configured_links_each(s->http, (struct sink){add_configured, &m.gauges[CONFIGURED_GAUGE]});
    for (unsigned g = 0; g < GAUGES; g++) {
        buf_put_slice(e->out, buf_slice(&m.gauges[g].text));
        buf_close(&m.gauges[g].text);
    }
    expose_kind(e, &m.federation);
    expose_kind(e, &m.dynamic);
    expose_kind(e, &m.fixed);
    expose_cleanups(s, &(struct exposition){e->out, "warren_"});
    shard_call_any(node_shard(s->http->params.node, 0), put_cutover, &(struct exposition){e->out, "warren_"});
    return false;
}
