#include "router/vhost_defaults.h"

#include "base/field_table.h"
#include "router/json.h"
#include "router/members.h"
#include "router/queue_defaults.h"
#include "router/registry.h"

/* Returns a new reference, or NULL. */
static json_t *value_of(const struct topology *t, struct slice vhost)
{
    if (topology_level(t) < LEVEL_OF_VERSION_1_3) return NULL;
    const struct registry_item *item = registry_find(t, REGISTRY_VHOST, (struct slice){0}, vhost, (struct slice){0});
    return item ? json_of(item->value, NULL) : NULL;
}

static const char *defaults_in(const json_t *value)
{
    return queue_defaults_of_version(json_text(value, QUEUE_DEFAULTS_MEMBER));
}

static bool is_quorum(const struct queue_record *queue)
{
    struct table_value type;
    return table_find(queue->arguments, slice_str("x-queue-type"), &type) && type.type == 'S' && slice_is(type.bytes, "quorum");
}

const char *vhost_queue_defaults(const struct topology *t, struct slice vhost)
{
    json_t *value = value_of(t, vhost);
    const char *defaults = defaults_in(value);
    json_decref(value);
    return defaults;
}

uint64_t vhost_consumer_timeout_ms(const struct topology *t, const struct queue_record *queue, uint64_t node_ms)
{
    json_t *value = queue ? value_of(t, queue->vhost) : NULL;
    if (!value) return node_ms;
    const json_t *timeout = json_object_get(value, VHOST_CONSUMER_TIMEOUT_MEMBER);
    bool is_exempt = defaults_in(value) == queue_defaults_names[DEFAULTS_OF_4_3] && !is_quorum(queue);
    uint64_t timeout_ms = json_is_integer(timeout) && !is_exempt ? (uint64_t)json_integer_value(timeout) : node_ms;
    json_decref(value);
    return timeout_ms;
}
