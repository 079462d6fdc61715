#include "router/migration_vhost.h"

#include <stdio.h>

#include "base/hash.h"
#include "base/split.h"
#include "router/members.h"
#include "router/queue_settings.h"

static bool may_have_kept_backlog(const struct topology *t, const struct queue_record *queue);

bool migration_holds_queue(const struct topology *t, struct slice name)
{
    return split_begins(name, MIGRATION_VHOST ".") && topology_has_vhost(t, slice_str(MIGRATION_VHOST));
}

bool migration_places_queue(const struct topology *t, struct slice name)
{
    if (topology_level(t) >= LEVEL_OF_VERSION_1_3) return migration_holds_queue(t, name);
    return slice_is(name, MIGRATION_VHOST ".history") || slice_is(name, MIGRATION_VHOST ".outbox");
}

void migration_keep_messages(const struct topology *t, const struct queue_record *queue, struct queue_settings *settings)
{
    if (may_have_kept_backlog(t, queue)) settings->auto_delete = false;
    if (!migration_holds_queue(t, queue->name)) return;
    settings->message_ttl_ms = settings->expires_ms = QUEUE_NO_LIMIT;
    /* A message gets its time of expiry when it arrives, so lifting the TTL helps only later ones. */
    if (topology_level(t) >= LEVEL_OF_VERSION_1_3) settings->rules |= RULE_NO_EXPIRY;
}

bool migration_depends_on(const struct registry_item *item)
{
    if (item->kind == REGISTRY_VHOST) return slice_is(item->name, MIGRATION_VHOST);
    return item->kind == REGISTRY_PARAMETER && slice_is(item->vhost, MIGRATION_VHOST) && split_begins(item->detail, "kept ");
}

/* A bridge kept named auto-delete queues beyond their last consumer, until it had moved their messages. It has saved a
 * parameter for each vhost in which it did so. */
static bool may_have_kept_backlog(const struct topology *t, const struct queue_record *queue)
{
    char name[sizeof "kept 0123456789abcdef"];
    if (!queue->auto_delete || queue->exclusive || !topology_has_vhost(t, slice_str(MIGRATION_VHOST))) return false;
    if (split_begins(queue->name, "amq.") || split_begins(queue->name, TOPOLOGY_MQTT_QUEUE_PREFIX) ||
        split_begins(queue->name, TOPOLOGY_MQTT_SHARE_PREFIX))
        return false;
    (void)snprintf(name, sizeof name, "kept %016llx", (unsigned long long)hash_slice(queue->vhost));
    return registry_find(t, REGISTRY_PARAMETER, slice_str(MIGRATION_VHOST), slice_str("migration-state"), slice_str(name)) != NULL;
}
