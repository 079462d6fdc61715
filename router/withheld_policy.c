#include "router/withheld_policy.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/hash.h"
#include "router/internal_state.h"
#include "router/topology_internal.h"

enum { NAME_SIZE = 96, DIGITS_SIZE = 24 };

/* The names of a vhost and a policy do not fit into the name of one item, so they are hashed. */
static struct registry_item record_of(const struct registry_item *policy, enum withheld_from from, char name[NAME_SIZE])
{
    snprintf(name, NAME_SIZE, INTERNAL_STATE_PREFIX "withheld-%s.%016" PRIx64 "%016" PRIx64 "%s",
             registry_kind_word(policy->kind), hash_slice(policy->vhost), hash_slice(policy->name),
             from == WITHHELD_FROM_QUEUES ? ".queues" : "");
    return (struct registry_item){.kind = REGISTRY_GLOBAL_PARAMETER, .name = slice_str(name)};
}

void withheld_policy_add(struct topology *t, const struct registry_item *policy, enum withheld_from from)
{
    char name[NAME_SIZE], digits[DIGITS_SIZE];
    struct registry_item record = record_of(policy, from, name);
    snprintf(digits, sizeof digits, "%" PRIu64, t->last_queue_id);
    record.value = slice_str(digits);
    registry_put(t, &record);
}

bool withheld_policy_release(struct topology *t, const struct registry_item *policy)
{
    char name[NAME_SIZE];
    struct registry_item record = record_of(policy, WITHHELD_FROM_STREAMS, name);
    bool was_withheld = registry_remove(t, &record);
    record = record_of(policy, WITHHELD_FROM_QUEUES, name);
    return registry_remove(t, &record) || was_withheld;
}

uint64_t withheld_policy_last_queue(const struct topology *t, const struct registry_item *policy, enum withheld_from from)
{
    char name[NAME_SIZE];
    record_of(policy, from, name);
    json_t *value = internal_state_json(t, name);
    uint64_t id = (uint64_t)json_integer_value(value);
    json_decref(value);
    return id;
}
