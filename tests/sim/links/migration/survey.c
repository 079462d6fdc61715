/* Looks at the topologies, the queue lengths and the link's status. The model never learns from them where a message is. */
#include "router/json.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/links/migration/course.h"

enum {
    CONNECTIONS_MAX = 3,
    DISTURBED_CONNECTIONS_MAX = 12, /* Links can run on both sides of a partition, and closing takes time. */
};

const struct topology *survey_topology(const struct site *s)
{
    const struct topology *newest = NULL;
    for (uint8_t id = 1; id <= s->cluster.w->node_count; id++) {
        const struct sim_node *n = s->cluster.w->nodes[id];
        if (node_alive(n) && (!newest || topology_index(node_topology(n)) > topology_index(newest)))
            newest = node_topology(n);
    }
    return newest;
}

static const struct topology *topology_at(const struct course *c, unsigned site)
{
    const struct topology *t = survey_topology(&c->run.sites[site]);
    CHECK(t); /* The callers wait for healthy clusters. */
    return t;
}

const char *survey_status(const struct course *c)
{
    json_t *links = hosts_link_status(&c->run.sites[SITE_WARREN]);
    const json_t *link = json_array_get(links, 0);
    bool drains = c->stage >= STAGE_DRAIN, is_idle = c->stage != STAGE_LINK && c->stage != STAGE_DRAIN;
    const char *problem = NULL;
    if (json_array_size(links) != 1) problem = link ? "the link runs twice" : "the link runs on no node";
    else if (!slice_is(json_text(link, "state"), "running")) problem = "the link is not running";
    else if (json_is_string(json_object_get(link, "drain")) != drains) problem = "the link does not begin to drain";
    else if (json_is_true(json_object_get(link, "has_listing")) != c->plan.has_api) problem = "the link has no listing";
    else if (is_idle && json_get_u64(link, "pending")) problem = "an idle link reports pending messages";
    json_decref(links);
    return problem;
}

const char *survey_proxy_bindings(const struct course *c)
{
    for (const struct lasting_queue *q = c->plan.queues; q < c->plan.queues + c->plan.queue_count; q++) {
        char proxy[sizeof PROXY_PREFIX + PLACE_NAME_SIZE];
        snprintf(proxy, sizeof proxy, PROXY_PREFIX "%s", q->place.name);
        if (!q->is_copied && !topology_has_binding(topology_at(c, !q->place.site), slice_str(VHOST), slice_str(EXCHANGE),
                                                   slice_str(proxy), slice_str(key_name(q->key))))
            return "a queue that only one broker has gets no proxy";
    }
    return NULL;
}

const char *survey_abandoned_proxies(const struct course *c)
{
    const struct queue_record *q;
    size_t prefix = strlen(PROXY_PREFIX);
    bool may_have_forgotten =
        !c->plan.has_api && model_count_between(&c->journal.link_connects, c->journal.load_ms, UINT64_MAX) > 1;
    for (unsigned site = 0; site < BROKERS; site++)
        for (uint64_t cursor = 0; (q = topology_next_queue(topology_at(c, site), &cursor));) {
            if (q->name.size <= prefix || memcmp(q->name.data, PROXY_PREFIX, prefix) != 0) continue;
            if (topology_queue(topology_at(c, !site), q->vhost, slice_of(q->name.data + prefix, q->name.size - prefix)))
                continue;
            if (!exception_if("proxy-unlisted", site == SITE_RABBITMQ && may_have_forgotten))
                return "a proxy outlives its queue";
        }
    return NULL;
}

/* Returns false if the queue has no leader. One that does not exist is empty. */
static bool stat_of(const struct site *s, const struct topology *t, const char *name, struct queue_stat *stat)
{
    struct group_status status;
    const struct queue_record *q = topology_queue(t, slice_str(VHOST), slice_str(name));
    *stat = (struct queue_stat){0};
    if (!q) return true;
    uint8_t leader = world_leader_of(s->cluster.w, q->group, &status);
    return leader && queue_machine_stat(node_queues(s->cluster.w->nodes[leader], q->group), q->id, stat);
}

static bool has_messages(const struct site *s, const struct topology *t, const char *name)
{
    struct queue_stat stat;
    return !stat_of(s, t, name, &stat) || stat.ready || stat.unacked;
}

uint64_t survey_consumers(const struct site *s, const char *queue)
{
    struct queue_stat stat;
    return stat_of(s, survey_topology(s), queue, &stat) ? stat.consumers : 0;
}

uint64_t survey_unacked(const struct site *s, const char *queue)
{
    struct queue_stat stat;
    return stat_of(s, survey_topology(s), queue, &stat) ? stat.unacked : 0;
}

uint64_t survey_length(const struct site *s, const char *queue)
{
    struct queue_stat stat;
    return stat_of(s, survey_topology(s), queue, &stat) ? stat.ready + stat.unacked : 0;
}

const char *survey_backlog(const struct course *c, unsigned site)
{
    for (const struct lasting_queue *q = c->plan.queues; q < c->plan.queues + c->plan.queue_count; q++) {
        char proxy[sizeof PROXY_PREFIX + PLACE_NAME_SIZE];
        snprintf(proxy, sizeof proxy, PROXY_PREFIX "%s", q->place.name);
        if (has_messages(&c->run.sites[site], topology_at(c, site), q->place.name)) return "messages stay in a queue";
        if (has_messages(&c->run.sites[site], topology_at(c, site), proxy)) return "messages stay in a proxy";
    }
    return NULL;
}

const char *survey_connections(const struct course *c)
{
    unsigned count = 0;
    LIST_FOR(&c->run.network.connections, link) {
        const struct tcp_connection *t = LIST_ITEM(link, struct tcp_connection, link);
        count += t->state == TCP_OPEN && t->ends[0].address.site == SITE_WARREN && !t->ends[0].closed &&
                 t->ends[1].address.site == SITE_RABBITMQ && !t->ends[1].closed;
    }
    if (count <= CONNECTIONS_MAX) return NULL;
    bool may_overlap = !migrator_is_done(c->migrator) || !journal_is_calm(&c->journal, c->run.now_ms);
    return may_overlap && count <= DISTURBED_CONNECTIONS_MAX ? NULL : "the link has too many connections to RabbitMQ";
}
