/* Figures of links between clusters that this node runs. */
#include "node/http/api/families.h"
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

/* One figure of each link; `member` NULL: whether it runs. */
static void expose_each(struct exposition *e, json_t *links, const char *metric, const char *member, const char *help)
{
    json_t *link;
    size_t i;
    struct buf labels = {0};
    if (json_array_size(links)) expose_head(e, metric, "gauge", help);
    json_array_foreach(links, i, link)
    {
        if (member && !json_is_number(json_object_get(link, member))) continue; /* It is unknown at present. */
        struct slice type = json_text(link, "type"), upstream = json_text(link, "upstream");
        bool federation = upstream.size != 0;
        buf_clear(&labels);
        buf_put_u8(&labels, '{');
        label_put(&labels, "kind", federation ? type : slice_str("shovel")); /* "exchange" or "queue" */
        buf_put_u8(&labels, ',');
        label_put(&labels, "vhost", json_text(link, "vhost"));
        buf_put_u8(&labels, ',');
        label_put(&labels, "name",
                  json_text(link, !federation               ? "name"
                                  : slice_is(type, "queue") ? "queue"
                                                            : "exchange"));
        buf_put_u8(&labels, ',');
        label_put(&labels, "upstream", upstream);
        if (json_text(link, "set_entry").size) { /* A set can have several links to one upstream. */
            buf_put_u8(&labels, ',');
            label_put(&labels, "set_entry", json_text(link, "set_entry"));
        }
        buf_put_u8(&labels, '}');
        expose_value(e, metric, buf_slice(&labels),
                     member ? json_number_value(json_object_get(link, member)) : is_running(link));
    }
    buf_close(&labels);
}

/* One figure of each downstream whose messages wait in a queue that this node leads. */
static void expose_downstreams(struct exposition *e, json_t *downstreams, const char *metric, const char *member,
                               const char *help)
{
    json_t *one;
    size_t i;
    struct buf labels = {0};
    if (json_array_size(downstreams)) expose_head(e, metric, "gauge", help);
    json_array_foreach(downstreams, i, one)
    {
        const json_t *value = json_object_get(one, member);
        buf_clear(&labels);
        buf_put_u8(&labels, '{');
        label_put(&labels, "vhost", json_text(one, "vhost"));
        buf_put_u8(&labels, ',');
        label_put(&labels, "exchange", json_text(one, "exchange"));
        buf_put_u8(&labels, ',');
        label_put(&labels, "downstream", json_text(one, "downstream"));
        buf_put_u8(&labels, '}');
        expose_value(e, metric, buf_slice(&labels),
                     json_is_number(value) ? json_number_value(value) : slice_is(json_text(one, member), "running"));
    }
    buf_close(&labels);
}

bool scrape_links(struct scrape *s, struct exposition *e)
{
    struct kind federation = {"federation_links", "Federation links that this node runs"};
    struct kind dynamic = {"shovel_dynamic", "Dynamic shovels that this node runs"};
    struct kind fixed = {"shovel_static", "Static shovels that this node runs"};
    json_t *links = links_here(s->http), *link;
    size_t i;
    json_array_foreach(links, i, link)
    {
        if (json_object_get(link, "upstream")) count(&federation, link, "status");
        else count(slice_is(json_text(link, "type"), "static") ? &fixed : &dynamic, link, "state");
    }
    struct exposition own = {e->out, "warren_"};
    expose_each(&own, links, "link_up", NULL, "1 while a shovel or federation link is running, otherwise 0");
    expose_each(
        &own, links, "link_lag_seconds", "lag_seconds",
        "Seconds that messages take to cross a shovel or federation link, or have already waited at its source");
    expose_each(&own, links, "link_lag_messages", "lag_messages",
                "Messages waiting at the source of a shovel or federation link, or in transit");
    expose_each(
        &own, links, "link_undeliverable_messages", "undeliverable",
        "Messages that remain at the source of a shovel or federation link because the destination rejects them");
    json_decref(links);
    links = downstreams_here(s->http);
    expose_downstreams(&own, links, "downstream_up", "status",
                       "1 while a downstream cluster's federation link is consuming from this cluster, otherwise 0");
    expose_downstreams(&own, links, "downstream_messages", "messages",
                       "Messages queued in this cluster for a downstream cluster's federation link");
    json_decref(links);
    expose_kind(e, &federation);
    expose_kind(e, &dynamic);
    expose_kind(e, &fixed);
    return false;
}
