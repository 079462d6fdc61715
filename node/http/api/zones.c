/* /api/cluster/zones and /api/health/checks/zone-loss: what would stop if a zone were lost. Not RabbitMQ's. */
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/state/shards.h"
#include "node/http/state/zone_survey.h"
#include "router/leader_preference.h"

enum { QUEUES_NAMED_MAX = 100 /* for each zone; queue_count has the total */ };

/* --- the report --- */

struct queue_search {
    const struct zone_survey *survey;
    const struct surveyed_zone *zone;
    uint64_t cursor, left;
    json_t *found;
};

static void search_queues(struct shard *s, void *arg)
{
    struct queue_search *search = arg;
    for (unsigned i = 0; i < HTTP_SLICE && search->left; i++) {
        const struct queue_record *q = topology_next_queue(broker_topology(shard_broker(s)), &search->cursor);
        if (!q) search->left = 0;
        if (!q || !zone_survey_stops(search->survey, search->zone, q->group)) continue;
        json_array_append_new(search->found, json_pack("{s:o, s:o, s:i}", "name", json_slice(q->name), "virtual_host",
                                                       json_slice(q->vhost), "group", (int)q->group));
        search->left--;
    }
}

static json_t *node_names(const struct members *members, uint64_t nodes)
{
    json_t *names = json_array();
    for (unsigned node = 1; node < NODE_IDS; node++)
        if (nodes >> node & 1 && members->names[node])
            json_array_append_new(names, json_slice(slice_str(members->names[node])));
    return names;
}

static json_t *zone_json(struct http *h, const struct members *members, const struct zone_survey *survey,
                         const struct surveyed_zone *zone)
{
    json_t *groups = json_array();
    uint64_t queue_count = 0;
    for (uint32_t group = 0; group < survey->group_count; group++) {
        if (!zone_survey_stops(survey, zone, group)) continue;
        json_array_append_new(groups, json_integer(group));
        queue_count += survey->groups[group].queues;
    }
    struct queue_search search = {.survey = survey, .zone = zone, .found = json_array()};
    search.left = queue_count < QUEUES_NAMED_MAX ? queue_count : QUEUES_NAMED_MAX;
    while (search.left) shard_call_any(node_shard(h->params.node, 0), search_queues, &search);
    return json_pack("{s:o, s:o, s:b, s:o, s:I, s:o}", "name", json_slice(slice_str(zone->name)), "nodes",
                     node_names(members, zone->nodes), "survives_loss", !json_array_size(groups), "groups", groups,
                     "queue_count", (json_int_t)queue_count, "queues", search.found);
}

/* Reports on the zone `only`, or on all zones if its data is NULL. */
static json_t *zones_report(struct http *h, struct slice only)
{
    struct members members;
    struct zone_survey *survey = zone_survey_create(h);
    json_t *zones = json_array();
    uint64_t behind = 0;
    zone_survey_complete(survey, h);
    members_open(h, &members);
    for (uint32_t i = 0; i < survey->zone_count; i++)
        if (!only.data || slice_is(only, survey->zones[i].name))
            json_array_append_new(zones, zone_json(h, &members, survey, &survey->zones[i]));
    for (uint32_t group = 0; group < survey->group_count; group++) behind |= survey->groups[group].behind;
    json_t *report = json_pack("{s:o, s:b}", "zones", zones, "allow_degraded", survey->allow_degraded);
    json_put(report, "nodes_down", node_names(&members, ~survey->running));
    json_put(report, "nodes_behind", node_names(&members, (behind | survey->cannot_write) & survey->running));
    json_put(report, "nodes_without_zone", node_names(&members, survey->without_zone));
    members_close(&members);
    zone_survey_destroy(survey);
    return report;
}

static void add_preference(struct shard *s, void *report)
{
    json_put(report, "preferred_leaders",
             leader_preference_describe(broker_topology(shard_broker(s)), broker_placement_tag(shard_broker(s))));
}

void api_zones_list(struct request *r, struct answer *a)
{
    json_t *report = zones_report(r->http, (struct slice){0});
    shard_call_any(node_shard(r->http->params.node, 0), add_preference, report);
    answer_json(a, report);
}

/* --- the health check --- */

/* Leaves `reason` empty if the cluster survives the loss of each zone. */
static void explain_failure(const json_t *zones, struct buf *reason)
{
    for (size_t i = 0; i < json_array_size(zones); i++) {
        const json_t *zone = json_array_get(zones, i);
        if (json_is_true(json_object_get(zone, "survives_loss"))) continue;
        buf_put_slice(reason, slice_str(reason->size ? " or zone " : "Raft groups would have no quorum without zone "));
        buf_put_slice(reason, json_text(zone, "name"));
    }
    if (reason->size) buf_put_u8(reason, 0);
}

static void check_topology(struct shard *s, void *is_current)
{
    *(bool *)is_current = broker_topology_is_caught_up(shard_broker(s));
}

void api_check_zone_loss(struct request *r, struct answer *a)
{
    bool is_current = false;
    shard_call_any(node_shard(r->http->params.node, 0), check_topology, &is_current);
    if (!is_current) {
        check_failed_because(a, NULL, "this node does not know the cluster's current members yet");
        return;
    }
    struct slice only = strstr(r->pattern, "{}") ? r->captures[0] : (struct slice){0};
    struct buf reason = {0};
    json_t *report = zones_report(r->http, only);
    const json_t *zones = json_object_get(report, "zones");
    explain_failure(zones, &reason);
    if (reason.size) {
        check_failed_because(a, report, (const char *)reason.data);
    } else if (only.data && !json_array_size(zones)) {
        json_decref(report);
        answer_not_found(a);
    } else {
        json_put(report, "status", json_string("ok"));
        if (!json_array_size(zones)) json_put(report, "reason", json_string("no node has a zone"));
        answer_json(a, report);
    }
    buf_close(&reason);
}
