#include "node/protocols/kafka/session/brokers.h"

#include <stdio.h>

#include "base/split.h"
#include "node/protocols/kafka/session/core.h"
#include "node/protocols/rules/declare.h"
#include "router/cluster_settings.h"

enum {
    ANY_NODE = 0,      /* The ID of a broker whose address may lead to several nodes. */
    ROTATION_MS = 2000 /* A node that is cut off sends its clients to each of the others in turn. */
};

static const struct advertised_listener *listener_of(const struct kafka_session *s)
{
    static const struct advertised_listener only = {.is_first = true};
    return s->core->arrival.listener ? s->core->arrival.listener : &only;
}

/* Returns the node's address for the listener with the name of the client's, or NULL. A first listener also matches the
 * node's first, so nodes with one listener each need not agree on its name. */
static const char *recorded_address(const struct kafka_session *s, uint8_t node)
{
    const struct topology *t = access_topology(&s->principal);
    const struct advertised_listener *listener = listener_of(s);
    const char *prefix = s->principal.tls ? SETTING_KAFKA_TLS_ADDRESS : SETTING_KAFKA_ADDRESS;
    char key[sizeof SETTING_KAFKA_TLS_ADDRESS + sizeof listener->name];
    snprintf(key, sizeof key, "%s.%s", prefix, listener->name);
    const char *address = cluster_setting_of_member(t, node, key);
    return !address && listener->is_first ? cluster_setting_of_member(t, node, prefix) : address;
}

static struct slice host_in_name(const char *node_name)
{
    const char *at = strchr(node_name, '@');
    return slice_str(at ? at + 1 : "");
}

/* Returns false if the node lacks the client's listener. `by_name` takes the host from the node's name. */
static bool find_recorded(const struct kafka_session *s, uint8_t node, bool by_name, struct kafka_metadata_broker *broker)
{
    const struct member *member = topology_member(access_topology(&s->principal), node);
    const char *text = node ? recorded_address(s, node) : NULL;
    if (!text) return false;
    struct advertised_address address = advertised_parse(text);
    if (by_name) address.host = host_in_name(member->name);
    else if (!address.host.size) address.host = advertised_parse(member->address).host;
    *broker = (struct kafka_metadata_broker){.node_id = node, .host = address.host, .port = address.port};
    if (*member->zone) broker->rack = slice_str(member->zone);
    return broker->host.size > 0;
}

static bool is_loopback(struct slice host)
{
    return split_begins(host, "127.") || slice_is(host, "::1") || slice_is(host, "localhost");
}

static bool certificate_covers(const struct kafka_session *s, struct slice host)
{
    const struct kafka_arrival *arrival = &s->core->arrival;
    char text[KAFKA_HOST_SIZE];
    snprintf(text, sizeof text, "%.*s", SLICE_ARG(host));
    return arrival->certificate_covers && kafka_is_open(s) && arrival->certificate_covers(arrival->tls, text);
}

/* Returns true if the client can use this node's recorded address, which suggests that it can use those of the others.
 * If its TLS would refuse that address, the hosts in the nodes' names may do instead. */
static bool find_self(const struct kafka_session *s, uint8_t own, bool *by_name, struct kafka_metadata_broker *self)
{
    const struct principal *p = &s->principal;
    struct advertised_address configured = listener_of(s)->configured, reached = advertised_reached(p);
    if (!find_recorded(s, own, false, self) || self->port != (configured.port ? configured.port : reached.port))
        return false;
    if (configured.host.size) return true;
    if (s->core->arrival.is_proxied) return false;
    *by_name = p->tls && p->tls->server_name.size && !certificate_covers(s, self->host);
    if (!*by_name) return is_loopback(self->host) == is_loopback(reached.host);
    return find_recorded(s, own, true, self) && self->host.size == p->tls->server_name.size &&
           strncasecmp((const char *)self->host.data, (const char *)p->tls->server_name.data, self->host.size) == 0;
}

/* Returns false if the client has to stay with the address that it has. */
static bool list_nodes(const struct kafka_session *s, uint8_t own, struct kafka_brokers *brokers)
{
    const struct topology *t = access_topology(&s->principal);
    struct kafka_metadata_broker *self = &brokers->items[0], other;
    bool by_name = false;
    if (!s->backend->leader || !find_self(s, own, &by_name, self)) return false;
    brokers->count = 1;
    for (int node = 1; node < MEMBERS_MAX; node++) {
        if (node == own || !find_recorded(s, (uint8_t)node, by_name, &other)) continue;
        if (other.port == self->port && slice_equal(other.host, self->host)) return false;
        bool is_running = s->backend->reaches(s->backend->self, (uint8_t)node) || kafka_is_cut_off(s);
        if (is_running && topology_member(t, (uint8_t)node)->state == MEMBER_IN)
            brokers->items[brokers->count++] = other;
    }
    return true;
}

void kafka_brokers_list(const struct kafka_session *s, struct kafka_brokers *brokers)
{
    const struct principal *p = &s->principal;
    const char *name = p->settings->node_name;
    uint8_t own = name ? topology_member_by_name(access_topology(p), slice_str(name)) : 0;
    bool is_alone = topology_member_count(access_topology(p)) == 1;
    if (!is_alone && list_nodes(s, own, brokers)) return;
    struct advertised_address address = advertised_for_client(p, listener_of(s)->configured);
    brokers->items[0] =
        (struct kafka_metadata_broker){.node_id = is_alone ? own : ANY_NODE, .host = address.host, .port = address.port};
    brokers->count = 1;
}

bool kafka_is_cut_off(const struct kafka_session *s)
{
    const struct backend *backend = s->backend;
    if (!backend->leader) return false;
    uint8_t leader = backend->leader(backend->self, 0);
    return !leader || !backend->reaches(backend->self, leader);
}

const struct kafka_metadata_broker *kafka_brokers_choose(const struct kafka_session *s,
                                                         const struct kafka_brokers *brokers, uint32_t group)
{
    const struct kafka_metadata_broker *lowest = &brokers->items[0];
    if (brokers->count == 1) return lowest;
    uint8_t leader = s->backend->leader(s->backend->self, group);
    for (uint32_t i = 0; i < brokers->count; i++) {
        if (brokers->items[i].node_id == leader) return &brokers->items[i];
        if (brokers->items[i].node_id < lowest->node_id) lowest = &brokers->items[i];
    }
    if (!kafka_is_cut_off(s)) return lowest; /* All nodes make the same choice. */
    return &brokers->items[1 + s->conn.now_ms / ROTATION_MS % (brokers->count - 1)];
}

void kafka_broker_of_group(struct kafka_session *s, uint32_t group, struct kafka_address *address)
{
    struct kafka_brokers brokers;
    kafka_brokers_list(s, &brokers);
    const struct kafka_metadata_broker *broker = kafka_brokers_choose(s, &brokers, group);
    address->node_id = broker->node_id;
    address->port = broker->port;
    snprintf(address->host, sizeof address->host, "%.*s", SLICE_ARG(broker->host));
}

bool kafka_serves_group(const struct kafka_session *s, uint32_t group)
{
    struct kafka_brokers brokers;
    kafka_brokers_list(s, &brokers);
    return kafka_brokers_choose(s, &brokers, group) == &brokers.items[0];
}
