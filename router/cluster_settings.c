#include "router/cluster_settings.h"

#include <stdlib.h>

#include "base/check.h"
#include "router/members_internal.h"
#include "router/retention_upgrade.h"

static const struct {
    const char *key;
    enum setting_scope scope;
} scopes[] = {
    /* A leader applies these to the whole cluster. */
    {SETTING_REPLICAS, SETTING_ENFORCED},
    {SETTING_PLACEMENT_TAG, SETTING_ENFORCED},
    {SETTING_REPLACE_FAILED_AFTER, SETTING_ENFORCED},
    {SETTING_NODE_TIMEOUT, SETTING_ENFORCED},
    {SETTING_DISCONNECTED_TIMEOUT, SETTING_ENFORCED},
    /* A queue keeps this for its whole lifetime, so it must not depend on the node that declares the queue. */
    {SETTING_QUEUE_DEFAULTS, SETTING_ENFORCED},
    /* An operator must be able to change these while the cluster cannot commit anything. */
    {"cluster.allow_degraded", SETTING_COMPARED},
    {"raft.election_timeout_ms", SETTING_COMPARED},
    {"raft.heartbeat_ms", SETTING_COMPARED},
    /* leader_preference.h chooses among the nodes' lists. */
    {"cluster.preferred_leaders", SETTING_COMPARED},
    /* With a difference in these, the result of a request depends on the node that the client has reached. */
    {"cluster_exchange_limit", SETTING_COMPARED},
    {"cluster_queue_limit", SETTING_COMPARED},
    {"consumer_timeout", SETTING_COMPARED},
    {"default_queue_type", SETTING_COMPARED},
    {"default_vhost", SETTING_COMPARED},
    {"event_exchange.vhost", SETTING_COMPARED},
    {"kafka.auto_create_topics", SETTING_COMPARED},
    {"kafka.default_partitions", SETTING_COMPARED},
    {"kafka.default_retention_bytes", SETTING_COMPARED},
    {"kafka.default_retention_ms", SETTING_COMPARED},
    {"kafka.offsets_retention_minutes", SETTING_COMPARED},
    {"kafka.vhost", SETTING_COMPARED},
    {"max_message_size", SETTING_COMPARED},
    {"mqtt.escape_topics", SETTING_COMPARED},
    {"mqtt.exchange", SETTING_COMPARED},
    {"mqtt.max_session_expiry_interval_seconds", SETTING_COMPARED},
    {"mqtt.max_sessions_per_vhost", SETTING_COMPARED},
    {"mqtt.retained_message_store.max_messages", SETTING_COMPARED},
    {"mqtt.retained_message_store.max_size_bytes", SETTING_COMPARED},
    {"mqtt.sparkplug", SETTING_COMPARED},
    {"mqtt.vhost", SETTING_COMPARED},
    {"quorum_queue.property_equivalence.relaxed_checks_on_redeclaration", SETTING_COMPARED},
    {"stomp.default_topic_exchange", SETTING_COMPARED},
    {"stomp.default_vhost", SETTING_COMPARED},
    {"vhost_max", SETTING_COMPARED},
};

enum { OF_CLUSTER = 0 /* No node has this ID, so its place holds the cluster's list. */ };

enum setting_scope cluster_setting_scope(const char *key)
{
    for (size_t i = 0; i < sizeof scopes / sizeof *scopes; i++)
        if (strcmp(scopes[i].key, key) == 0) return scopes[i].scope;
    return SETTING_LOCAL;
}

/* --- lists --- */

struct setting {
    const char *key, *value;
};

void cluster_settings_put(struct buf *list, const char *key, const char *value)
{
    buf_put(list, key, strlen(key) + 1);
    buf_put(list, value, strlen(value) + 1);
}

static bool take_setting(struct slice *list, struct setting *setting)
{
    if (!list->size) return false;
    setting->key = (const char *)list->data;
    setting->value = setting->key + strlen(setting->key) + 1;
    size_t size = strlen(setting->key) + strlen(setting->value) + 2;
    CHECK(size <= list->size);
    *list = slice_of(list->data + size, list->size - size);
    return true;
}

static const char *find_value(struct slice list, const char *key)
{
    for (struct setting setting; take_setting(&list, &setting);)
        if (strcmp(setting.key, key) == 0) return setting.value;
    return NULL;
}

static bool is_valid_list(struct slice list)
{
    size_t texts = 0;
    for (size_t i = 0; i < list.size; i++) texts += !list.data[i];
    if (!list.size || list.data[list.size - 1] || texts % 2) return false;
    const char *replicas = find_value(list, SETTING_REPLICAS);
    return !replicas || (*replicas >= '1' && *replicas <= '0' + PLACED_MAX && !replicas[1]);
}

static void store_list(struct members *members, unsigned owner, struct slice list)
{
    slice_drop(members->settings[owner]);
    members->settings[owner] = list.size ? slice_keep(list) : (struct slice){0};
}

/* --- reads --- */

struct slice cluster_settings_of_member(const struct topology *t, uint8_t node)
{
    CHECK(node != OF_CLUSTER);
    CHECK(node < MEMBERS_MAX);
    return t->members->settings[node];
}

const char *cluster_setting_of_member(const struct topology *t, uint8_t node, const char *key)
{
    return find_value(cluster_settings_of_member(t, node), key);
}

const char *cluster_setting_text(const struct topology *t, const char *key, const char *fallback)
{
    const char *value = find_value(t->members->settings[OF_CLUSTER], key);
    return value ? value : fallback;
}

uint64_t cluster_setting_number(const struct topology *t, const char *key, uint64_t fallback)
{
    const char *value = cluster_setting_text(t, key, NULL);
    return value ? strtoull(value, NULL, 10) : fallback;
}

bool cluster_settings_next_difference(const struct topology *t, struct slice *list,
                                      struct setting_difference *difference)
{
    for (struct setting own; take_setting(list, &own);) {
        *difference = (struct setting_difference){own.key, own.value, cluster_setting_text(t, own.key, own.value)};
        if (strcmp(own.value, difference->cluster_value) != 0) return true;
    }
    return false;
}

/* --- the cluster's values --- */

static bool is_server(const struct member *member)
{
    return member_is_current(member) && !member->witness;
}

static unsigned count_servers(const struct members *members)
{
    unsigned count = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) count += is_server(&members->of[node]);
    return count;
}

struct tally {
    const char *value; /* the most frequent one; among equals, that of the lowest node ID */
    unsigned votes;    /* for that value */
    unsigned voters;   /* the servers that have recorded any value */
};

static struct tally count_votes(const struct members *members, const char *key)
{
    const char *values[MEMBERS_MAX];
    struct tally tally = {0};
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        const char *value = find_value(members->settings[node], key);
        if (value) values[tally.voters++] = value;
    }
    for (unsigned i = 0; i < tally.voters; i++) {
        unsigned votes = 0;
        for (unsigned other = 0; other < tally.voters; other++) votes += strcmp(values[i], values[other]) == 0;
        if (votes <= tally.votes) continue;
        tally.value = values[i];
        tally.votes = votes;
    }
    return tally;
}

const char *cluster_setting_or_proposal(const struct topology *t, const char *key)
{
    return cluster_setting_text(t, key, count_votes(t->members, key).value);
}

/* Appends the key with the value that the cluster has from now on, if it has one. */
static void put_decision(const struct topology *t, const char *key, struct buf *list)
{
    if (strncmp(key, SETTING_OWN_PREFIX, strlen(SETTING_OWN_PREFIX)) == 0) return;
    unsigned servers = count_servers(t->members);
    struct tally tally = count_votes(t->members, key);
    const char *value = cluster_setting_text(t, key, NULL);
    const char replicas[] = {(char)('0' + t->members->replicas), '\0'};
    if (tally.value && tally.votes == servers) {
        value = tally.value;
    } else if (tally.value && !value && (tally.votes > servers / 2 || tally.voters == servers)) {
        /* A new or upgraded cluster needs a first value even if its files differ, but must not lose replicas by it. */
        bool shrinks = strcmp(key, SETTING_REPLICAS) == 0 && strcmp(tally.value, replicas) < 0;
        value = shrinks ? replicas : tally.value;
    }
    if (value) cluster_settings_put(list, key, value);
}

/* The keys come from the lists instead of the table above, so that versions with different tables decide alike. */
static void decide_values(struct topology *t)
{
    struct buf decided = {0};
    for (unsigned owner = OF_CLUSTER; owner < MEMBERS_MAX; owner++) {
        struct slice list = t->members->settings[owner];
        for (struct setting setting; take_setting(&list, &setting);)
            if (!find_value(buf_slice(&decided), setting.key)) put_decision(t, setting.key, &decided);
    }
    store_list(t->members, OF_CLUSTER, buf_slice(&decided));
    buf_close(&decided);
    t->members->replicas = (uint8_t)cluster_setting_number(t, SETTING_REPLICAS, t->members->replicas);
    CHECK(t->members->replicas <= PLACED_MAX);
    retention_update_rules(t);
}

void cluster_settings_set_fact(struct topology *t, const char *key, const char *value)
{
    struct buf list = {0};
    struct slice old = t->members->settings[OF_CLUSTER];
    for (struct setting setting; take_setting(&old, &setting);)
        if (strcmp(setting.key, key) != 0) cluster_settings_put(&list, setting.key, setting.value);
    cluster_settings_put(&list, key, value);
    store_list(t->members, OF_CLUSTER, buf_slice(&list));
    buf_close(&list);
}

struct topology_command cluster_settings_command(uint8_t node, uint32_t generation, struct slice list)
{
    return (struct topology_command){
        .type = TOPOLOGY_MEMBERS, .epoch = ACTION_SETTINGS, .node = node, .connection = generation, .arguments = list};
}

void cluster_settings_record(struct topology *t, const struct topology_command *c, bool change,
                             struct topology_result *r)
{
    const struct member *member = topology_member(t, c->node);
    if (topology_level(t) < LEVEL_OF_VERSION_1 || c->arguments.size > SETTINGS_LIST_SIZE_MAX ||
        !is_valid_list(c->arguments)) {
        refuse(r, 406, "PRECONDITION_FAILED - the settings of node %u cannot be recorded", c->node);
    } else if (!is_server(member) || member->history.generation != c->connection) {
        refuse(r, 404, "NOT_FOUND - node %u is not a server of the cluster", c->node);
    } else if (change) {
        store_list(t->members, c->node, c->arguments);
        decide_values(t);
    }
}

void cluster_settings_follow_members(struct topology *t)
{
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (!is_server(&t->members->of[node])) store_list(t->members, node, (struct slice){0});
    /* The last server that a failure has left does not speak for the others. */
    if (count_servers(t->members) > 1) decide_values(t);
    else retention_update_rules(t);
}

/* --- copies and snapshots --- */

void cluster_settings_close(struct members *members)
{
    for (unsigned owner = OF_CLUSTER; owner < MEMBERS_MAX; owner++) store_list(members, owner, (struct slice){0});
}

void cluster_settings_unshare(struct members *members)
{
    for (unsigned owner = OF_CLUSTER; owner < MEMBERS_MAX; owner++)
        if (members->settings[owner].size) members->settings[owner] = slice_keep(members->settings[owner]);
}

void cluster_settings_encode(const struct topology *t, struct buf *b)
{
    for (unsigned owner = OF_CLUSTER; owner < MEMBERS_MAX; owner++)
        if (owner == OF_CLUSTER || is_server(&t->members->of[owner])) buf_put_counted(b, t->members->settings[owner]);
}

bool cluster_settings_restore(struct topology *t, struct reader *r)
{
    for (unsigned owner = OF_CLUSTER; owner < MEMBERS_MAX; owner++) {
        if (owner != OF_CLUSTER && !is_server(&t->members->of[owner])) continue;
        struct slice list = reader_counted(r);
        if (r->failed || (list.size && !is_valid_list(list))) return false;
        store_list(t->members, owner, list);
    }
    return true;
}
