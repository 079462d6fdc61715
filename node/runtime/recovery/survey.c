#include "node/runtime/recovery/survey.h"

#include <stdio.h>
#include <stdlib.h>

#include "node/formats/json/json_amqp.h"
#include "node/runtime/shard/shard_internal.h"
#include "node/sites/standby/offline.h"
#include "replication/cluster/layout.h"
#include "replication/group/ancestry.h"
#include "replication/group/compare.h"
#include "router/cluster_identity.h"
#include "router/custody.h"
#include "router/json.h"
#include "router/members.h"

json_t *survey_replica(uint32_t group, struct group_position position)
{
    json_t *voters = json_array();
    for (int node = 1; node < MEMBERS_MAX; node++)
        if (position.voters >> node & 1) json_array_append_new(voters, json_integer(node));
    return json_pack("{s:i, s:o, s:o, s:o}", "group", (int)group, "term", json_number(position.term), "index",
                     json_number(position.index), "voters", voters);
}

/* --- the topology --- */

static json_t *members_json(const struct topology *t)
{
    json_t *members = json_array();
    for (int node = 1; node < MEMBERS_MAX; node++) {
        const struct member *m = topology_member(t, (uint8_t)node);
        if (m->state == MEMBER_UNKNOWN || m->state == MEMBER_GONE) continue;
        json_array_append_new(members,
                              json_pack("{s:i, s:o, s:o, s:b}", "id", node, "name", json_slice(slice_str(m->name)),
                                        "address", json_slice(slice_str(m->address)), "witness", m->witness));
    }
    return members;
}

static json_t *groups_json(const struct topology *t, uint32_t group_count)
{
    json_t *queues = json_array(), *groups = json_array();
    const struct queue_record *queue;
    for (uint32_t g = 0; g < group_count; g++) json_array_append_new(queues, json_array());
    for (uint64_t cursor = 0; (queue = topology_next_queue(t, &cursor));)
        json_array_append_new(
            json_array_get(queues, queue->group),
            json_pack("{s:o, s:o}", "vhost", json_slice(queue->vhost), "name", json_slice(queue->name)));
    for (uint32_t g = 0; g < group_count; g++) {
        const struct placed *placed = topology_placed(t, g);
        bool is_used = topology_group_is_there(t, g) && custody_holds_messages(t, g);
        if (g && !topology_group_is_usual(t, g) && !is_used) continue;
        json_t *nodes = json_array();
        for (uint32_t i = 0; i < placed->count; i++) json_array_append_new(nodes, json_integer(placed->nodes[i]));
        json_array_append_new(groups, json_pack("{s:i, s:O, s:o}", "group", (int)g, "queues", json_array_get(queues, g),
                                                "placement", nodes));
    }
    json_decref(queues);
    return groups;
}

static json_t *topology_json(const struct topology *t, uint32_t group_count)
{
    return json_pack("{s:o, s:o}", "members", members_json(t), "groups", groups_json(t, group_count));
}

/* Entries that are not known to be committed count too, because a forced recovery commits them. */
json_t *survey_logged_topology(const struct node_settings *settings, struct log *log, const struct store *meta)
{
    const struct placement *p = &settings->placement;
    struct err err;
    struct topology *t = meta ? offline_load_topology(p->group_count, p->spare_count, log, meta, &err) : NULL;
    if (!t) return json_pack("{s:[], s:[]}", "members", "groups");
    json_t *found = topology_json(t, p->group_count);
    topology_destroy(t);
    return found;
}

static void look_at_topology(struct shard *s, void *arg)
{
    struct broker *b = shard_broker(s);
    json_t *found = broker_topology_is_caught_up(b)
                        ? topology_json(broker_topology(b), s->settings->placement.group_count)
                        : survey_logged_topology(s->settings, engine_log(s->engine), engine_store(s->engine, 0));
    json_t *connected = json_array();
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (shard_peer_connected(s, node) && topology_member(broker_topology(b), node)->state != MEMBER_GONE)
            json_array_append_new(connected, json_integer(node));
    json_put(found, "connected", connected);
    *(json_t **)arg = found;
}

json_t *survey_topology(struct node *n)
{
    json_t *found = NULL;
    shard_call_any(node_shard(n, 0), look_at_topology, (void *)&found);
    return found;
}

/* --- replicas --- */

static void add_retired(void *names, const char *name)
{
    if (*name >= '1' && *name <= '9') json_array_append_new(names, json_slice(slice_str(name)));
}

json_t *survey_retired(const char *data_dir)
{
    char path[LAYOUT_PATH_MAX];
    json_t *names = json_array();
    snprintf(path, sizeof path, "%s/retired", data_dir);
    fs_posix()->list(fs_posix(), path, add_retired, names, NULL);
    return names;
}

static json_t *running_replica(struct shard *s, uint32_t id, const struct group *g)
{
    struct repair_status repair;
    const struct store *store = engine_store(s->engine, id);
    json_t *replica = survey_replica(id, group_position_of(engine_log(s->engine), store, id));
    engine_repair_status(s->engine, id, &repair);
    json_put(replica, "usable", json_boolean(store && !repair.is_rebuilding));
    json_put(replica, "damaged", json_boolean(repair.damaged_files || repair.awaits_rebuild || repair.is_rebuilding));
    json_put(replica, "differs", json_boolean(g && !repair.is_rebuilding && group_state_differs(g)));
    json_put(replica, "lacks_space", json_boolean(g && group_lacks_space(g)));
    return replica;
}

static void look_at_replicas(struct shard *s, void *arg)
{
    for (uint32_t id = s->id; id < s->settings->placement.group_count; id += s->settings->shard_count) {
        const struct group *g = engine_group(s->engine, id);
        struct repair_status repair;
        engine_repair_status(s->engine, id, &repair);
        if (broker_leader(shard_broker(s), id)) json_array_append_new(json_object_get(arg, "led"), json_integer(id));
        if (g || repair.is_rebuilding)
            json_array_append_new(json_object_get(arg, "replicas"), running_replica(s, id, g));
    }
}

json_t *survey_node(struct node *n)
{
    const struct node_settings *settings = node_settings(n);
    json_t *survey =
        json_pack("{s:i, s:b, s:[], s:[]}", "node", settings->node, "witness", settings->witness, "led", "replicas");
    for (uint16_t id = 0; id < settings->shard_count; id++) shard_call_any(node_shard(n, id), look_at_replicas, survey);
    json_put(survey, "retired", survey_retired(settings->data_dir));
    const json_t *first_led = json_array_get(json_object_get(survey, "led"), 0);
    bool has_meta_leader = first_led && !json_integer_value(first_led);
    if (!has_meta_leader) json_object_set_new(survey, "topology", survey_topology(n));
    return survey;
}

/* --- histories --- */

struct history_query {
    const json_t *position;
    json_t *reply;
};

/* Within one history, a term has one leader, who writes each index once. */
static void look_at_history(struct shard *s, void *arg)
{
    struct history_query *q = arg;
    struct group_status status = {0};
    struct repair_status repair;
    struct store_manifest checkpoint;
    uint32_t id = (uint32_t)json_get_u64(q->position, "group");
    uint64_t index = json_get_u64(q->position, "index");
    uint64_t term = json_get_u64(q->position, "term");
    const char *cluster = json_string_value(json_object_get(q->position, "cluster"));
    const struct group *g = engine_group(s->engine, id);
    if (g) group_status(g, &status);
    engine_repair_status(s->engine, id, &repair);
    if (!status.leads || !cluster || repair.damaged_files || repair.awaits_rebuild || repair.lost.total) return;
    if (!strtoull(cluster, NULL, 10)) return;
    store_manifest(engine_store(s->engine, id), &checkpoint);
    uint64_t own_term = log_entry_term(engine_log(s->engine), id, index);
    if (!own_term && index <= checkpoint.index && checkpoint.term <= term) own_term = checkpoint.term;
    const char *history = json_string_value(json_object_get(q->position, "history"));
    uint64_t own_history = ancestry_id_at(group_ancestry(g), index);
    if (own_history) own_term = ancestry_at(group_ancestry(g), index).term;
    bool is_same_history = own_history == (history ? strtoull(history, NULL, 16) : 0);
    bool is_same_cluster = strtoull(cluster, NULL, 10) == cluster_home_id(broker_topology(shard_broker(s)));
    if (!is_same_cluster || index > status.commit_index) q->reply = json_false();
    else if (own_term) q->reply = json_boolean(own_term == term && is_same_history);
}

json_t *survey_history_has(struct node *n, const json_t *position)
{
    const struct node_settings *settings = node_settings(n);
    struct history_query q = {position, json_null()};
    uint64_t group = json_get_u64(position, "group");
    if (group >= settings->placement.group_count) return json_false();
    shard_call_any(node_shard(n, (uint16_t)(group % settings->shard_count)), look_at_history, &q);
    return q.reply;
}
