/* The commands of the registry: set, clear, seed, and what goes with a vhost or a user. */
#include "router/kafka_config.h"
#include "router/registry.h"

#include "router/cluster_identity.h"
#include "router/json.h"
#include "router/kafka_topic.h"
#include "router/members.h"
#include "router/members_internal.h"
#include "router/migration_vhost.h"
#include "router/policy.h"
#include "router/queue_changes.h"
#include "router/registry_changes.h"
#include "router/shovel_progress.h"
#include "router/topology_internal.h"
#include "router/vhost_quota.h"
#include "router/withheld_policy.h"

struct topology_command registry_set_command(enum registry_kind kind, struct slice vhost, struct slice name,
                                             struct slice detail, struct slice value)
{
    return (struct topology_command){.type = TOPOLOGY_SET,
                                     .kind = slice_str(registry_kind_word(kind)),
                                     .vhost = vhost,
                                     .name = name,
                                     .source = detail,
                                     .arguments = value};
}

struct topology_command registry_clear_command(enum registry_kind kind, struct slice vhost, struct slice name,
                                               struct slice detail)
{
    struct topology_command c = registry_set_command(kind, vhost, name, detail, (struct slice){0});
    c.type = TOPOLOGY_CLEAR;
    return c;
}

struct topology_command registry_seed_command(struct slice items)
{
    return (struct topology_command){.type = TOPOLOGY_SEED, .arguments = items};
}

static bool item_of(const struct topology_command *c, struct registry_item *item, struct topology_result *r)
{
    int kind = registry_kind_of(c->kind);
    if (kind < 0) {
        refuse(r, 400, "unknown kind of item: '%.*s'", SLICE_FORMAT(c->kind));
        return false;
    }
    *item = (struct registry_item){(enum registry_kind)kind, c->vhost, c->name, c->source, c->arguments};
    return true;
}

static bool is_policy(enum registry_kind kind)
{
    return kind == REGISTRY_POLICY || kind == REGISTRY_OPERATOR_POLICY;
}

static bool is_topic_config(const struct registry_item *item)
{
    return item->kind == REGISTRY_PARAMETER && slice_is(item->name, KAFKA_CONFIG_COMPONENT);
}

bool policy_is_changed_by(const struct topology_command *c)
{
    struct registry_item item;
    struct topology_result ignored;
    if (c->type == TOPOLOGY_QUEUE_ARGUMENTS) return true;
    if ((c->type != TOPOLOGY_SET && c->type != TOPOLOGY_CLEAR) || !item_of(c, &item, &ignored)) return false;
    return is_policy(item.kind) || is_topic_config(&item);
}

static bool may_change(const struct topology *t, const struct registry_item *item, struct topology_result *r)
{
    if (!cluster_identity_protects(t, item)) return true;
    refuse(r, 409, "the identity of the cluster cannot be changed");
    return false;
}

static bool limit_is_available(const struct topology *t, const struct registry_item *item, struct topology_result *r)
{
    if (!slice_is(item->name, VHOST_QUOTA_LIMIT) || topology_level(t) >= LEVEL_OF_VERSION_1) return true;
    refuse(r, 400, VHOST_QUOTA_LIMIT " requires feature level %d; start and upgrade all nodes first",
           LEVEL_OF_VERSION_1);
    return false;
}

/* A new cluster gets its first user before it has chosen a level. */
static bool hashing_is_available(const struct topology *t, const struct registry_item *item, struct topology_result *r)
{
    if (!topology_level(t) || topology_level(t) >= LEVEL_OF_VERSION_1_3) return true;
    json_t *user = json_of(item->value, NULL);
    bool is_new = slice_is(json_text(user, "hashing_algorithm"), REGISTRY_HASHING_PBKDF2);
    json_decref(user);
    if (is_new) refuse(r, 400, "PBKDF2 hashes require feature level %d; start and upgrade all nodes first", LEVEL_OF_VERSION_1_3);
    return !is_new;
}

/* Notes the queues whose settings depend on the stored policy or topic configuration `item`, which may be NULL. */
static void note_concerned_queues(struct topology *t, const struct registry_item *item)
{
    if (item && is_policy(item->kind)) queue_changes_note_policy(t, item);
    else if (item) queue_changes_note(t, topology_queue(t, item->vhost, item->detail));
}

void registry_set(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    struct registry_item item;
    if (!item_of(c, &item, r) || !may_change(t, &item, r)) return;
    if (item.kind != REGISTRY_VHOST && !registry_check_names(t, &item, r)) return;
    if (!registry_check_name_sizes(&item, r) || !registry_check_value(&item, r)) return;
    if (!shovel_progress_may_set(t, &item, r)) return;
    if (is_policy(item.kind) && !policy_check_level(t, &item, r)) return;
    if (item.kind == REGISTRY_VHOST_LIMIT && !limit_is_available(t, &item, r)) return;
    if (item.kind == REGISTRY_USER && !hashing_is_available(t, &item, r)) return;
    if (is_topic_config(&item) && c->queue_id && !topology_queue_by_id(t, c->queue_id)) {
        refuse_not_found(r, "queue", item.detail, item.vhost); /* A later stream of this name must not inherit it. */
        return;
    }
    if (is_topic_config(&item) && kafka_config_is_alteration(t, c)) {
        kafka_config_alter(t, c, change, r);
        return;
    }
    const struct registry_item *old = registry_find(t, item.kind, item.vhost, item.name, item.detail);
    r->created = !old;
    if (!change) return;
    if (item.kind == REGISTRY_VHOST && r->created) vhost_create_predeclared(t, item.name);
    bool new_words = old && !slice_equal(old->value, item.value);
    bool changes_policy = (r->created || new_words) && (is_policy(item.kind) || is_topic_config(&item));
    if (is_policy(item.kind) && withheld_policy_release(t, &item)) changes_policy = true;
    if (changes_policy) custody_note_policy_set(t, item.vhost, item.value);
    if (changes_policy) note_concerned_queues(t, old);
    registry_put(t, &item);
    if (changes_policy) note_concerned_queues(t, registry_find(t, item.kind, item.vhost, item.name, item.detail));
    if (changes_policy) policy_changed_for_noted(t);
    if (r->created && migration_depends_on(&item)) policy_changed(t);
}

static void not_there(struct topology_result *r, const struct registry_item *item)
{
    if (item->kind == REGISTRY_VHOST) refuse(r, 404, "Virtual host '%.*s' does not exist", SLICE_FORMAT(item->name));
    else if (item->kind == REGISTRY_USER) refuse(r, 404, "User '%.*s' does not exist", SLICE_FORMAT(item->name));
    else
        refuse(r, 404, "no %s '%.*s%s%.*s'%s%.*s%s", registry_kind_word(item->kind), SLICE_FORMAT(item->name),
               item->detail.size ? "/" : "", SLICE_FORMAT(item->detail), item->vhost.size ? " in vhost '" : "",
               SLICE_FORMAT(item->vhost), item->vhost.size ? "'" : "");
}

static void clear_vhost(struct topology *t, struct slice name)
{
    static const enum registry_kind kinds[] = {REGISTRY_PERMISSION, REGISTRY_TOPIC_PERMISSION, REGISTRY_VHOST_LIMIT,
                                               REGISTRY_POLICY,     REGISTRY_OPERATOR_POLICY,  REGISTRY_PARAMETER};
    const struct registry_item *policy;
    for (enum registry_kind kind = REGISTRY_POLICY; kind <= REGISTRY_OPERATOR_POLICY; kind++)
        for (uint64_t cursor = registry_seek(t, kind, name, (struct slice){0});
             (policy = registry_next(t, kind, &cursor)) && slice_equal(policy->vhost, name);)
            withheld_policy_release(t, policy);
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) registry_remove_in_vhost(t, kinds[i], name);
    vhost_remove(t, vhost_find(t, name));
}

void registry_clear(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    struct registry_item key;
    if (!item_of(c, &key, r) || !may_change(t, &key, r)) return;
    const struct registry_item *item = registry_find(t, key.kind, key.vhost, key.name, key.detail);
    if (!item) {
        not_there(r, &key);
        return;
    }
    if (key.kind == REGISTRY_VHOST && vhost_is_protected(item)) {
        refuse(r, 412, "Refused to delete virtual host '%.*s' because it is protected from deletion",
               SLICE_FORMAT(key.name));
        return;
    }
    if (!change) return;
    shovel_progress_forget(t, &key);
    if (key.kind == REGISTRY_VHOST) clear_vhost(t, key.name);
    if (key.kind == REGISTRY_USER) registry_remove_of_user(t, key.name);
    if (is_policy(key.kind) || is_topic_config(&key)) custody_note_policy_change(t, key.vhost);
    if (is_policy(key.kind)) withheld_policy_release(t, &key);
    if (is_policy(key.kind) || is_topic_config(&key)) note_concerned_queues(t, item);
    registry_remove(t, &key);
    if (is_policy(key.kind) || is_topic_config(&key) || key.kind == REGISTRY_VHOST) policy_changed_for_noted(t);
    if (migration_depends_on(&key)) policy_changed(t);
}

void registry_seed(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    if (t->seeded) {
        refuse(r, 409, "the cluster has already been initialised");
        return;
    }
    if (!change) return;
    t->seeded = true;
    registry_changes_forget(t);
    struct reader items = reader_of(c->arguments);
    for (int i = 0; i < REGISTRY_SEED_ITEMS_MAX && reader_left(&items); i++) {
        struct topology_command item;
        struct topology_result result = {0};
        if (!topology_command_decode(reader_counted(&items), &item)) continue;
        if (item.type == TOPOLOGY_SET) registry_set(t, &item, true, &result);
        if (item.type == TOPOLOGY_CLEAR) registry_clear(t, &item, true, &result);
    }
}
