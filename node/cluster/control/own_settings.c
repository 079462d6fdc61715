/* Records this server's values of the cluster-wide settings in the topology, and logs where they are not the cluster's
 * (router/cluster_settings.h). */
#include "base/hash.h"
#include "node/cluster/control/control_internal.h"
#include "node/system/logger/logger.h"
#include "router/cluster_settings.h"

const char *broker_placement_tag(const struct broker *b)
{
    const struct membership_params *own = b->params.membership;
    return cluster_setting_text(b->params.topology, SETTING_PLACEMENT_TAG, own ? own->placement_tag : "");
}

/* Returns 0 if there is no difference. */
static uint64_t hash_differences(const struct broker *b)
{
    struct slice list = b->params.membership->settings;
    uint64_t hash = 0;
    for (struct setting_difference d; cluster_settings_next_difference(b->params.topology, &list, &d);)
        hash = hash_bytes(d.cluster_value, strlen(d.cluster_value), hash + list.size);
    return hash;
}

static void log_differences(struct broker *b)
{
    struct slice list = b->params.membership->settings;
    for (struct setting_difference d; cluster_settings_next_difference(b->params.topology, &list, &d);)
        broker_note(b, LOG_WARN,
                    "cluster setting_differs key=%s value=\"%s\" cluster_value=\"%s\" action=\"%sset the same value on "
                    "all servers\"",
                    d.key, d.own_value, d.cluster_value,
                    cluster_setting_scope(d.key) == SETTING_ENFORCED ? "the cluster's value stays in effect; " : "");
}

static void on_recorded(void *arg)
{
    ((struct own_settings *)arg)->is_sent = false;
}

void own_settings_tick(struct broker *b, struct own_settings *state)
{
    const struct topology *t = b->params.topology;
    const struct membership_params *own = b->params.membership;
    uint8_t node = b->params.node;
    if (state->is_sent || state->checked_index == topology_index(t) || !topology_level_is_supported(t)) return;
    if (!broker_topology_is_caught_up(b) || broker_is_witness(b, node) || !member_is_current(topology_member(t, node)))
        return;
    uint64_t differences = hash_differences(b);
    /* A server that was left alone with a differing value makes it the cluster's by being restarted with it. */
    bool insists = differences && !state->checked_index && topology_placed(t, 0)->count == 1;
    state->checked_index = topology_index(t);
    if (insists || !slice_equal(cluster_settings_of_member(t, node), own->settings)) {
        struct topology_command command = cluster_settings_command(node, own->generation, own->settings);
        state->is_sent = true;
        question_housekeeping_then(b, &command, on_recorded, state);
    } else if (differences != state->logged_differences) {
        state->logged_differences = differences;
        if (differences) log_differences(b);
        else broker_note(b, LOG_INFO, "cluster settings_agree");
    }
}
