#include "router/retention_upgrade.h"

#include "base/check.h"
#include "router/cluster_settings.h"
#include "router/kafka_config.h"
#include "router/members_internal.h"
#include "router/policy.h"

/* At feature level 15, the cluster's settings have the operator's choice and the version that the data came from. */
#define CHOSEN_VERSION "compatibility_version"
#define DATA_VERSION "data.compatibility_version"
#define OLD_RULES "1.0"
#define NEW_RULES "1.1"

static bool is_version(const char *text, const char *version)
{
    return text && strcmp(text, version) == 0;
}

static bool defaults_to_old_rules(const struct topology *t)
{
    uint16_t level = topology_level(t);
    /* The first release recorded no level. A new cluster gets its level before its first user. */
    if (!level) return registry_is_seeded(t);
    if (level < LEVEL_OF_VERSION_1_2) return level < LEVEL_OF_VERSION_1_1;
    return level < LEVEL_OF_VERSION_1_3 && is_version(cluster_setting_text(t, DATA_VERSION, NULL), OLD_RULES);
}

static bool finds_old_rules(const struct topology *t)
{
    uint16_t level = topology_level(t);
    const char *chosen = level == LEVEL_OF_VERSION_1_2 ? cluster_setting_or_proposal(t, CHOSEN_VERSION) : NULL;
    if (!level || is_version(chosen, NEW_RULES)) return false;
    return is_version(chosen, OLD_RULES) || defaults_to_old_rules(t);
}

bool retention_has_old_rules(const struct topology *t)
{
    return t->members->has_old_retention;
}

void retention_update_rules(struct topology *t)
{
    bool has_old_rules = finds_old_rules(t);
    if (has_old_rules == t->members->has_old_retention) return;
    t->members->has_old_retention = has_old_rules;
    policy_changed(t); /* The settings of streams depend on it. */
}

struct retention_origin retention_origin_of(const struct topology *t)
{
    uint16_t level = topology_level(t);
    bool by_default = defaults_to_old_rules(t);
    return (struct retention_origin){level, level ? retention_has_old_rules(t) : by_default, by_default};
}

void retention_note_upgrade(struct topology *t, struct retention_origin origin)
{
    uint16_t level = topology_level(t);
    CHECK(level >= origin.level);
    /* Nodes of version 1.2 apply the same entry, and must arrive at the same state. */
    if (level == LEVEL_OF_VERSION_1_2)
        cluster_settings_set_fact(t, DATA_VERSION, origin.defaults_to_old_rules ? OLD_RULES : NEW_RULES);
    retention_update_rules(t);
    bool ends_old_rules = origin.has_old_rules && level >= LEVEL_OF_VERSION_1_3;
    if (ends_old_rules || (origin.level < LEVEL_OF_VERSION_1_1 && level >= LEVEL_OF_VERSION_1_1))
        policy_withhold_outranked(t);
    if (origin.level < LEVEL_OF_VERSION_1_3 && level >= LEVEL_OF_VERSION_1_3) policy_withhold_twins(t);
    if (ends_old_rules) kafka_config_drop_segment_ms(t);
}
