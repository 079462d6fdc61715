#include "router/legacy.h"

#include "router/json.h"
#include "router/members.h"
#include "router/topology_internal.h"

static const struct policy_key {
    const char *name;
    int level;
} keys[] = {
    {"message-group", LEVEL_OF_STREAMS},
    {"half-check-queue", LEVEL_OF_STREAMS},
    {"half-check-after", LEVEL_OF_STREAMS},
    {"half-checks", LEVEL_OF_STREAMS},
    {"half-dead-letter-exchange", LEVEL_OF_STREAMS},
    {"replay-age", LEVEL_OF_STREAMS},
    {"replay-bytes", LEVEL_OF_STREAMS},
    {"trace-key", LEVEL_OF_TRACES},
    {"trace-age", LEVEL_OF_TRACES},
    {"trace-bytes", LEVEL_OF_TRACES},
};

bool legacy_check_policy(const struct topology *t, const struct registry_item *item, struct topology_result *r)
{
    const struct policy_key *newer = NULL;
    if (!topology_awaits_upgrade(t)) return true;
    json_t *policy = json_of(item->value, NULL);
    const json_t *definition = json_object_get(policy, "definition");
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++)
        if (topology_level(t) < keys[i].level && json_object_get(definition, keys[i].name)) newer = &keys[i];
    json_decref(policy);
    if (newer)
        refuse(r, 400, "%s requires feature level %d; start and upgrade all nodes first", newer->name, newer->level);
    return !newer;
}
