/* The event exchange: declares it, and publishes events to it through ports of the shard's own. */
#include "node/queue/port/port_internal.h"
#include "node/queue/port/publish.h"
#include "router/members.h"
#include "router/route_limit.h"
#include "router/site.h"

struct encoded_event {
    struct slice name, fields, properties;
    uint64_t at_ms;
};

/* An event beyond the work limit of routing, and those that follow it. */
struct event_backlog {
    struct buf events;
    size_t taken;                   /* bytes of `events` */
    struct route_progress progress; /* of the first one */
    bool has_dropped;
};

static void close_backlog(struct port_events *events)
{
    if (!events->backlog) return;
    route_progress_close(&events->backlog->progress);
    buf_close(&events->backlog->events);
    mem_free(events->backlog);
    events->backlog = NULL;
}

void broker_events_start(struct broker *b, const struct event_settings *settings)
{
    b->ports->events.settings = *settings;
    events_topology_changed(b);
}

void events_close(struct broker *b)
{
    close_backlog(&b->ports->events);
    mem_free(b->ports->events.ports);
}

struct topology_command events_exchange_command(const char *vhost, bool declares)
{
    return (struct topology_command){.type = declares ? TOPOLOGY_EXCHANGE_DECLARE : TOPOLOGY_EXCHANGE_DELETE,
                                     .vhost = slice_str(vhost),
                                     .name = slice_str(AUDIT_EXCHANGE),
                                     .kind = slice_str("topic"),
                                     .durable = true,
                                     .exclusive = true, /* it is the broker's own: the name may be reserved */
                                     .internal = true};
}

void events_topology_changed(struct broker *b)
{
    struct event_settings *settings = &b->ports->events.settings;
    const struct topology *t = b->params.topology;
    if (!settings->declares_exchange || !registry_is_seeded(t) || topology_level(t) < LEVEL_OLDEST_PEER) return;
    if (!site_runs_queues(topology_site(t))) return;
    struct topology_command command = events_exchange_command(settings->vhost, true);
    if (!topology_has_vhost(t, command.vhost)) return;
    settings->declares_exchange = false;
    question_housekeeping(b, &command); /* even if this copy has the exchange: the copy may be behind */
}

void events_close_old_ports(struct broker *b)
{
    struct port **ports = b->ports->events.ports;
    for (uint32_t group = 0; ports && group < b->params.group_count; group++) {
        if (!ports[group] || port_id_epoch(ports[group]->id) == b->epoch) continue;
        port_close(ports[group]);
        ports[group] = NULL;
    }
}

/* The cluster closes the ports of an epoch that it has given up. */
static struct port *port_to(struct broker *b, uint32_t group)
{
    struct port_events *events = &b->ports->events;
    if (!events->ports) events->ports = mem_zalloc(b->params.group_count * sizeof(struct port *));
    struct port *p = events->ports[group];
    if (p && !p->is_outdated && port_id_epoch(p->id) == b->epoch) return p;
    if (p) port_close(p);
    return events->ports[group] = port_open(b, group, PORT_OF_CHANNEL);
}

static void publish_share(void *arg, const struct publish *m, const struct publish_share *share)
{
    struct broker *b = arg;
    struct port *p = port_to(b, share->group);
    bool drops = p->sent_bytes > EVENTS_UNAPPLIED_MAX;
    if (drops && !b->ports->events.dropping)
        broker_note(b, 1, "node events_dropped group=%u reason=\"the Raft group does not accept messages\"",
                    share->group);
    b->ports->events.dropping = drops;
    if (drops) return;
    command_enqueue_marked_encode(port_write(p), 0, publish_flags(m, share), m->priority, m->ttl_ms, share->queues,
                                  share->queue_count, share->marks, &m->content);
    port_written(p);
}

/* Returns false, and publishes nothing, if the selectors need more steps. */
static bool publish_event(struct broker *b, const struct encoded_event *e, struct route_progress *progress,
                          int64_t *steps_left)
{
    struct route route = {0};
    struct route_query query = {.vhost = slice_str(b->ports->events.settings.vhost),
                                .exchange = slice_str(AUDIT_EXCHANGE),
                                .routing_key = e->name,
                                .headers = e->fields,
                                .properties = e->properties,
                                .random = e->at_ms};
    struct publish message = {.vhost = query.vhost,
                              .content = {query.exchange, query.routing_key, query.properties},
                              .flags = ENQUEUE_PERSISTENT,
                              .ttl_ms = UINT64_MAX};
    if (route_continue(b->params.topology, &query, &route, progress, steps_left) && *steps_left >= 0 && route.count)
        publish_shares(&route, &message, false, publish_share, b);
    route_close(&route);
    return *steps_left >= 0;
}

static void add_to_backlog(struct broker *b, const struct encoded_event *e)
{
    if (!b->ports->events.backlog) b->ports->events.backlog = mem_zalloc(sizeof(struct event_backlog));
    struct event_backlog *backlog = b->ports->events.backlog;
    if (backlog->events.size - backlog->taken > EVENTS_UNAPPLIED_MAX) {
        if (!backlog->has_dropped)
            broker_note(b, 1, "node events_dropped reason=\"the selectors of the bindings are too costly\"");
        backlog->has_dropped = true;
        return;
    }
    buf_put_counted(&backlog->events, e->name);
    buf_put_counted(&backlog->events, e->fields);
    buf_put_counted(&backlog->events, e->properties);
    buf_put_varint(&backlog->events, e->at_ms);
}

/* Returns false if the event needs another turn. */
static bool publish_oldest(struct broker *b, struct event_backlog *backlog, int64_t *steps_left)
{
    struct buf *events = &backlog->events;
    struct reader r = reader_of(slice_of(events->data + backlog->taken, events->size - backlog->taken));
    struct encoded_event e = {.name = reader_counted(&r)};
    e.fields = reader_counted(&r);
    e.properties = reader_counted(&r);
    e.at_ms = reader_varint(&r);
    CHECK(!r.failed);
    if (!publish_event(b, &e, &backlog->progress, steps_left)) return false;
    route_progress_close(&backlog->progress);
    backlog->taken = events->size - reader_left(&r);
    if (backlog->taken >= reader_left(&r)) {
        events->size = reader_left(&r);
        memmove(events->data, events->data + backlog->taken, events->size);
        backlog->taken = 0;
    }
    return true;
}

void events_turn(struct broker *b)
{
    struct event_backlog *backlog = b->ports->events.backlog;
    int64_t steps_left = ROUTE_SELECTOR_TURN_STEPS;
    if (!backlog) return;
    while (backlog->events.size && events_are_published(b))
        if (!publish_oldest(b, backlog, &steps_left)) return;
    close_backlog(&b->ports->events);
}

void broker_events_publish(struct broker *b, const struct audit_event *e, const char *node, uint64_t at_ms)
{
    if (!events_are_published(b)) return;
    struct buf properties = {0};
    audit_event_properties(e, node, at_ms, &properties);
    struct encoded_event event = {slice_str(e->name), buf_slice(&e->fields), buf_slice(&properties), at_ms};
    if (b->ports->events.backlog || !publish_event(b, &event, NULL, &(int64_t){ROUTE_SELECTOR_STEPS_MAX}))
        add_to_backlog(b, &event);
    buf_close(&properties);
}

bool events_are_published(const struct broker *b)
{
    const char *vhost = b->ports->events.settings.vhost;
    return vhost && topology_exchange(b->params.topology, slice_str(vhost), slice_str(AUDIT_EXCHANGE)) &&
           !broker_refuses_clients(b);
}
