/* The cluster's role in disaster recovery, and how far its standby and archive are behind. Every node reports them. */
#include <inttypes.h>

#include "node/http/api/archive.h"
#include "node/http/metrics/metrics.h"
#include "node/sites/standby/standby.h"
#include "router/json.h"

struct site_sample {
    uint64_t pair;
    uint32_t timeline;
    uint8_t role, side;
    bool awaits_confirmation;
    struct standby_status status;
};

static void sample_site(struct shard *s, void *arg)
{
    struct site_sample *sample = arg;
    const struct site *site = topology_site(broker_topology(shard_broker(s)));
    sample->pair = site->role == SITE_ALONE ? 0 : site->pair;
    sample->timeline = site->timeline;
    sample->role = site->role;
    sample->side = site->side;
    sample->awaits_confirmation = site->awaits_confirmation;
    standby_status(shard_standby(s), &sample->status);
}

static void put_role(struct exposition *e, const struct site_sample *sample)
{
    struct buf labels = {0};
    buf_printf(&labels, "{role=\"%s\",pair=\"%016" PRIx64 "\",side=\"%u\"}", site_role_name(sample->role), sample->pair,
               sample->side);
    expose_head(
        e, "site_info", "gauge",
        "Always 1. The labels give the cluster's role, the ID that both sites of a pair share, and which of the "
        "two this site is");
    expose_count(e, "site_info", buf_slice(&labels), 1);
    buf_close(&labels);
}

/* An unknown age has no sample, because 0 would mean that all is well. */
static void put_age(struct exposition *e, const char *name, uint64_t age_ms)
{
    if (age_ms != UINT64_MAX) expose_value(e, name, slice_str(""), (double)age_ms / 1000);
}

static void put_archive(struct http *h, struct exposition *e)
{
    json_t *status = archive_status_here(h), *age_ms = json_object_get(status, "age_ms");
    expose_head(e, "archive_age_seconds", "gauge",
                "Age of the newest state that the archive can restore. +Inf on a restored cluster until its archive is "
                "started or stopped, and otherwise absent without an archive");
    if (slice_is(json_text(status, "state"), "inherited"))
        buf_printf(e->out, "%sarchive_age_seconds +Inf\n", e->prefix);
    if (age_ms) put_age(e, "archive_age_seconds", (uint64_t)json_integer_value(age_ms));
    expose(e, "archive_nodes_without_access", "gauge",
           "Running nodes that could not write the archive if they had to take over",
           json_array_size(json_object_get(status, "nodes_without_access")));
    json_decref(status);
}

bool scrape_standby(struct scrape *s, struct exposition *outer)
{
    struct exposition own = {outer->out, "warren_"};
    struct site_sample sample = {0};
    shard_call_any(node_shard(s->http->params.node, 0), sample_site, &sample);
    put_role(&own, &sample);
    expose(&own, "site_timeline", "gauge",
           "The timeline of this site's data. A promotion, restore or forced recovery raises it", sample.timeline);
    expose(&own, "site_awaiting_confirmation", "gauge",
           "1 while a restarted primary refuses clients because it has not heard from its standby",
           sample.awaits_confirmation);
    expose_head(&own, "standby_rpo_seconds", "gauge",
                "Age of the standby's state, which is what a failover would lose. Absent without a standby, before "
                "its first base copy, and until a restarted site has heard from the other one");
    put_age(&own, "standby_rpo_seconds", sample.status.rpo_ms);
    expose_head(&own, "standby_silent_seconds", "gauge",
                "Seconds since the other site was last heard. Absent if it has not been heard since the meta group's "
                "last election");
    put_age(&own, "standby_silent_seconds", sample.status.silent_ms);
    expose(&own, "standby_copied_bytes", "gauge", "Bytes of the current base copy or restore that have been copied",
           sample.status.copied_bytes);
    expose(&own, "standby_copy_bytes", "gauge", "Size of the current base copy or restore, as far as it is known yet",
           sample.status.copy_bytes);
    expose(&own, "standby_problem", "gauge", "1 while the standby cannot follow the primary without an operator's help",
           sample.status.problem != STANDBY_FINE);
    put_archive(s->http, &own);
    return false;
}
