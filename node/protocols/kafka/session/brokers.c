#include "node/protocols/kafka/session/brokers.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/split.h"
#include "node/protocols/kafka/session/core.h"
#include "node/protocols/rules/declare.h"
#include "router/cluster_settings.h"

enum {
    ANY_NODE = 0,      /* The ID of a broker whose address may lead to several nodes. */
    ROTATION_MS = 2000 /* A node that is cut off sends its clients to each of the others in turn. */
};

static struct slice without_brackets(struct slice host)
{
    return host.size > 2 && host.data[0] == '[' ? slice_of(host.data + 1, host.size - 2) : host;
}

static struct kafka_metadata_broker parse_address(const char *address)
{
    const char *colon = strrchr(address, ':');
    return (struct kafka_metadata_broker){.node_id = ANY_NODE,
                                          .host = without_brackets(access_host_of(address)),
                                          .port = colon ? (uint16_t)strtoul(colon + 1, NULL, 10) : 0};
}

/* Returns false if the node has no listener of the client's kind. */
static bool find_recorded(const struct kafka_session *s, uint8_t node, struct kafka_metadata_broker *broker)
{
    const struct topology *t = access_topology(&s->principal);
    const struct member *member = topology_member(t, node);
    const char *key = s->principal.tls ? SETTING_KAFKA_TLS_ADDRESS : SETTING_KAFKA_ADDRESS;
    const char *address = node ? cluster_setting_of_member(t, node, key) : NULL;
    if (!address) return false;
    *broker = parse_address(address);
    broker->node_id = node;
    if (!broker->host.size) broker->host = parse_address(member->address).host;
    if (*member->zone) broker->rack = slice_str(member->zone);
    return broker->host.size > 0;
}

static bool is_loopback(struct slice host)
{
    return split_begins(host, "127.") || slice_is(host, "::1") || slice_is(host, "localhost");
}

/* Returns false if the client has to stay with `reached`. */
static bool list_nodes(const struct kafka_session *s, uint8_t own, const struct kafka_metadata_broker *reached,
                       struct kafka_brokers *brokers)
{
    const struct topology *t = access_topology(&s->principal);
    struct kafka_metadata_broker *self = &brokers->items[0], other;
    if (!s->backend->leader || !find_recorded(s, own, self)) return false;
    if (self->port != reached->port || is_loopback(self->host) != is_loopback(reached->host)) return false;
    for (int node = 1; node < MEMBERS_MAX; node++) {
        if (node == own || !find_recorded(s, (uint8_t)node, &other)) continue;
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
    const struct kafka_advertised *advertised = p->tls ? &s->settings->tls : &s->settings->plain;
    const char *local = strstr(p->peer, " -> "), *name = p->settings->node_name;
    struct kafka_metadata_broker reached = parse_address(local ? local + strlen(" -> ") : "localhost:9092");
    bool has_host = advertised->host && *advertised->host;
    uint8_t own = name ? topology_member_by_name(access_topology(p), slice_str(name)) : 0;
    if (has_host) reached.host = without_brackets(slice_str(advertised->host));
    if (advertised->port) reached.port = advertised->port;
    brokers->count = 1;
    if (topology_member_count(access_topology(p)) == 1) reached.node_id = own;
    else if ((has_host || !s->core->is_proxied) && list_nodes(s, own, &reached, brokers)) return;
    brokers->items[0] = reached;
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
