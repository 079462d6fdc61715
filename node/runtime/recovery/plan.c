#include "node/runtime/recovery/plan.h"

#include "node/formats/json/json_amqp.h"
#include "router/members.h"

/* What the surveys say about one group. */
struct evidence {
    json_t *replicas; /* each with `node` and `witness` */
    bool is_led;
    const json_t *newest;    /* of all replicas */
    const json_t *candidate; /* the newest one that can lead */
    bool has_intact_copy;
};

static json_int_t number_in(const json_t *o, const char *name)
{
    return json_integer_value(json_object_get(o, name));
}

static bool flag_in(const json_t *o, const char *name)
{
    return json_is_true(json_object_get(o, name));
}

static uint64_t bit_of(json_int_t node)
{
    return node > 0 && node < MEMBERS_MAX ? UINT64_C(1) << node : 1;
}

uint64_t recovery_node_set(const json_t *nodes)
{
    uint64_t set = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++) set |= bit_of(json_integer_value(json_array_get(nodes, i)));
    return set;
}

static json_t *find_group(const json_t *items, uint32_t group)
{
    for (size_t i = 0; i < json_array_size(items); i++) {
        json_t *item = json_array_get(items, i);
        if (json_integer_value(json_is_object(item) ? json_object_get(item, "group") : item) == group) return item;
    }
    return NULL;
}

/* Compares two logs as a Raft election does. */
static bool is_ahead(const json_t *a, const json_t *b)
{
    if (number_in(a, "term") != number_in(b, "term")) return number_in(a, "term") > number_in(b, "term");
    return number_in(a, "index") > number_in(b, "index");
}

static bool is_preferred(const json_t *a, const json_t *b)
{
    if (!b || is_ahead(a, b)) return true;
    if (is_ahead(b, a)) return false;
    if (flag_in(a, "damaged") != flag_in(b, "damaged")) return !flag_in(a, "damaged");
    if (flag_in(a, "differs") != flag_in(b, "differs")) return !flag_in(a, "differs");
    return number_in(a, "node") < number_in(b, "node");
}

static struct evidence gather(const json_t *surveys, uint32_t group)
{
    struct evidence e = {.replicas = json_array()};
    for (size_t i = 0; i < json_array_size(surveys); i++) {
        const json_t *survey = json_array_get(surveys, i);
        json_t *replica = json_copy(find_group(json_object_get(survey, "replicas"), group));
        e.is_led |= find_group(json_object_get(survey, "led"), group) != NULL;
        if (!replica) continue;
        json_put(replica, "node", json_integer(number_in(survey, "node")));
        json_put(replica, "witness", json_boolean(flag_in(survey, "witness")));
        json_array_append_new(e.replicas, replica);
        if (!number_in(replica, "index")) continue;
        if (is_preferred(replica, e.newest)) e.newest = replica;
        if (flag_in(replica, "witness") || !flag_in(replica, "usable")) continue;
        if (is_preferred(replica, e.candidate)) e.candidate = replica;
        e.has_intact_copy |= !flag_in(replica, "damaged");
    }
    return e;
}

static bool is_majority(uint64_t nodes, uint64_t voters)
{
    return 2 * __builtin_popcountll(nodes & voters) > __builtin_popcountll(voters);
}

/* A witness does not vote for a server that lacks entries, so it then does not count. */
static uint64_t possible_votes(const struct evidence *e, uint64_t reachable)
{
    for (size_t i = 0; i < json_array_size(e->replicas); i++) {
        const json_t *replica = json_array_get(e->replicas, i);
        if (flag_in(replica, "witness") && (!e->candidate || is_ahead(replica, e->candidate)))
            reachable &= ~bit_of(number_in(replica, "node"));
    }
    return reachable;
}

static const char *judge(const struct evidence *e, const json_t *listed, uint64_t reachable, uint64_t silent)
{
    uint64_t voters = recovery_node_set(json_object_get(e->newest, "voters"));
    if (!voters) voters = recovery_node_set(json_object_get(listed, "placement"));
    if (e->is_led) return is_majority(reachable | silent, voters) ? "working" : "electing";
    if (!voters || is_majority(possible_votes(e, reachable) | silent, voters) || !(voters & ~reachable))
        return "electing";
    return e->candidate ? "no_majority" : "lost";
}

static json_t *plan_group(uint32_t group, const json_t *listed, const struct evidence *e, const char *state)
{
    json_t *queues = json_object_get(listed, "queues");
    json_t *o = json_pack("{s:i, s:s, s:O, s:o}", "group", (int)group, "state", state, "replicas", e->replicas,
                          "queues", queues ? json_incref(queues) : json_array());
    if (strcmp(state, "no_majority") != 0) return o;
    json_put(o, "survivor", json_integer(number_in(e->candidate, "node")));
    json_put(o, "survivor_is_behind", json_boolean(is_ahead(e->newest, e->candidate)));
    json_put(o, "awaits_repair", json_boolean(flag_in(e->candidate, "damaged") && e->has_intact_copy));
    return o;
}

/* The node that makes the plan may have missed new members and queues. */
static const json_t *newest_topology(const json_t *own, const json_t *surveys)
{
    struct evidence e = gather(surveys, 0);
    json_int_t newest = number_in(e.candidate, "node");
    json_decref(e.replicas);
    for (size_t i = 0; i < json_array_size(surveys); i++) {
        const json_t *survey = json_array_get(surveys, i);
        const json_t *topology = json_object_get(survey, "topology");
        if (number_in(survey, "node") == newest && json_array_size(json_object_get(topology, "members")))
            return topology;
    }
    return own;
}

/* A connected node that has not replied is listed even if it is no known member, because it may have newer data. */
static json_t *plan_members(const json_t *topology, uint64_t reachable, uint64_t silent)
{
    json_t *members = json_deep_copy(json_object_get(topology, "members"));
    uint64_t unlisted = silent;
    for (size_t i = 0; i < json_array_size(members); i++) {
        json_t *member = json_array_get(members, i);
        uint64_t bit = bit_of(number_in(member, "id"));
        const char *absence = silent & bit ? "silent" : "unreachable";
        json_put(member, "state", json_string(reachable & bit ? "running" : absence));
        unlisted &= ~bit;
    }
    for (int node = 1; node < MEMBERS_MAX; node++)
        if (unlisted >> node & 1)
            json_array_append_new(members, json_pack("{s:i, s:s, s:s, s:b, s:s}", "id", node, "name", "", "address", "",
                                                     "witness", false, "state", "silent"));
    return members;
}

json_t *recovery_plan(const json_t *own_topology, const json_t *surveys, uint32_t group_count)
{
    const json_t *topology = newest_topology(own_topology, surveys);
    json_t *groups = json_array();
    uint64_t reachable = 0;
    uint64_t silent = recovery_node_set(json_object_get(own_topology, "connected")) |
                      recovery_node_set(json_object_get(topology, "connected"));
    for (size_t i = 0; i < json_array_size(surveys); i++)
        reachable |= bit_of(number_in(json_array_get(surveys, i), "node"));
    silent &= ~reachable;
    for (uint32_t group = 0; group < group_count; group++) {
        const json_t *listed = find_group(json_object_get(topology, "groups"), group);
        struct evidence e = gather(surveys, group);
        if (listed || e.candidate)
            json_array_append_new(groups, plan_group(group, listed, &e, judge(&e, listed, reachable, silent)));
        json_decref(e.replicas);
    }
    return json_pack("{s:o, s:o}", "members", plan_members(topology, reachable, silent), "groups", groups);
}
