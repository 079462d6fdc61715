/* What the cluster has and the file lacks. A plan lists it, or deletes it within the scope that the caller has given. */
#include "node/http/definitions/plan.h"

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/queue/machine/command.h"

/* A shovel would declare its queues again. A queue goes before its bindings, so that one which is no longer empty stays
 * whole. Nobody loses access until the rest is done. */
static const unsigned deletion_order[DEFINITION_KINDS] = {
    REGISTRY_POLICY,     REGISTRY_OPERATOR_POLICY,  REGISTRY_PARAMETER,   DEFINITION_QUEUE,    DEFINITION_BINDING,
    DEFINITION_EXCHANGE, REGISTRY_GLOBAL_PARAMETER, REGISTRY_VHOST_LIMIT, REGISTRY_USER_LIMIT, REGISTRY_PERMISSION,
    REGISTRY_TOPIC_PERMISSION, REGISTRY_USER,       REGISTRY_VHOST};

/* --- The scope --- */

static bool list_has(const json_t *list, struct slice name)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        if (slice_equal(slice_json(json_array_get(list, i)), name)) return true;
    return false;
}

static bool is_kind(struct slice name)
{
    for (unsigned kind = 0; kind < DEFINITION_KINDS; kind++)
        if (slice_is(name, definition_kinds[kind].name)) return true;
    return false;
}

bool prune_check_scope(const json_t *prune, struct err *why)
{
    const char *member;
    json_t *list;
    err_set(why, ERR_INVALID, "prune must be an object that has only the arrays of strings vhosts and kinds");
    json_object_foreach((json_t *)prune, member, list)
    {
        bool of_kinds = strcmp(member, "kinds") == 0;
        if (!json_is_array(list) || (!of_kinds && strcmp(member, "vhosts") != 0)) return false;
        for (size_t i = 0; i < json_array_size(list); i++) {
            const json_t *name = json_array_get(list, i);
            if (!json_is_string(name)) return false;
            if (!of_kinds || is_kind(slice_json(name))) continue;
            err_set(why, ERR_INVALID, "cannot prune '%s'; name a section of the file, operator_policies, vhost_limits or user_limits",
                    json_string_value(name));
            return false;
        }
    }
    return json_is_object(prune);
}

static struct definition vhost_of(const struct definition *d)
{
    return (struct definition){REGISTRY_VHOST, .name = d->kind == REGISTRY_VHOST ? d->name : d->vhost};
}

static bool file_can_have(const struct plan *p, const struct definition *d)
{
    return !p->vhost.data || (definition_kinds[d->kind].in_vhost_file && slice_equal(p->vhost, d->vhost));
}

static bool file_has_section(const struct plan *p, unsigned kind)
{
    return json_is_array(json_object_get(p->file, definition_kinds[kind].section));
}

static bool file_has_vhost_of(const struct plan *p, const struct definition *d)
{
    struct definition vhost = vhost_of(d);
    return definition_kinds[d->kind].is_global || p->vhost.data || rehearsal_mention_of(p->rehearsal, &vhost);
}

static bool is_in_scope(const struct plan *p, const struct definition *d)
{
    const json_t *kinds = json_object_get(p->prune, "kinds"), *vhosts = json_object_get(p->prune, "vhosts");
    const struct definition_kind *kind = &definition_kinds[d->kind];
    if (!file_can_have(p, d) || !(kinds ? list_has(kinds, slice_str(kind->name)) : file_has_section(p, d->kind))) return false;
    if (!vhosts) return file_has_vhost_of(p, d);
    if (!kind->is_global) return list_has(vhosts, d->vhost);
    return kinds && (d->kind != REGISTRY_VHOST || list_has(vhosts, d->name));
}

/* --- Planning --- */

static bool is_own_login(const struct plan *p, const struct definition *d)
{
    bool is_of_user = d->kind == REGISTRY_USER || d->kind == REGISTRY_USER_LIMIT || d->kind == REGISTRY_PERMISSION ||
                      d->kind == REGISTRY_TOPIC_PERMISSION;
    return is_of_user && p->request->caller.user && slice_is(d->name, p->request->caller.user);
}

/* Returns true if the deletion of a vhost or a user would affect a vhost that the file does not name, such as another team's. */
static bool reaches_other_vhost(const struct plan *p, const struct definition *d)
{
    const struct topology *before = rehearsal_before(p->rehearsal);
    struct definition vhost;
    for (uint64_t cursor = 0; d->kind == REGISTRY_USER && inventory_next(before, REGISTRY_VHOST, &cursor, &vhost);)
        if (registry_find(before, REGISTRY_PERMISSION, vhost.name, d->name, (struct slice){0}) &&
            !rehearsal_mention_of(p->rehearsal, &vhost))
            return true;
    return d->kind == REGISTRY_VHOST;
}

/* Returns true if the definition is to be deleted. Otherwise it sets `spared` if the reason is worth showing. */
static bool is_pruned(const struct plan *p, const struct definition *d, const char **spared)
{
    struct topology *before = rehearsal_before(p->rehearsal);
    if (!is_in_scope(p, d) || inventory_is_automatic(before, d)) return false;
    enum mention mention = rehearsal_mention_of(p->rehearsal, d);
    if (mention == MENTION_LISTED) return false;
    struct topology_command deletion = definition_deletion(d);
    struct topology_result examined = {0};
    if (d->kind == REGISTRY_VHOST) topology_examine(before, &deletion, &examined);
    if (mention == MENTION_NEEDED) *spared = "another entry of the file needs it";
    else if (is_own_login(p, d)) *spared = "it belongs to your own login";
    else if (examined.reply_code) *spared = "it is protected from deletion";
    else if (!json_object_get(p->prune, "kinds") && reaches_other_vhost(p, d))
        *spared = "that would affect a vhost that the definitions do not name; to delete it, name its kind with --prune-kind";
    return !*spared;
}

/* The deletion of a vhost is unconditional, so its queues are deleted first, each only if it may be. */
static bool goes_before_its_vhost(const struct plan *p, const struct definition *d)
{
    struct definition vhost = vhost_of(d);
    const char *spared = NULL;
    if (d->kind != DEFINITION_QUEUE && d->kind != REGISTRY_PARAMETER) return false;
    if (d->kind == DEFINITION_QUEUE && topology_queue(rehearsal_before(p->rehearsal), d->vhost, d->name)->exclusive) return false;
    return is_pruned(p, &vhost, &spared);
}

static void rehearse_deletion(struct plan *p, const struct definition *d)
{
    const char *spared = NULL;
    if (!is_pruned(p, d, &spared) && !goes_before_its_vhost(p, d)) {
        if (spared) plan_append(p, "spared", definition_json(d), spared);
        return;
    }
    struct topology_command deletion = definition_deletion(d);
    json_t *value = inventory_value(rehearsal_after(p->rehearsal), d); /* It may have gone with an earlier one. */
    if (value && rehearsal_apply(p->rehearsal, &deletion, &(struct refusal){0})) {
        p->deletions = mem_grow(p->deletions, &p->deletion_capacity, p->deletion_count + 1, sizeof *p->deletions);
        p->deletions[p->deletion_count++] = *d;
        p->changes_settings = true;
    }
    json_decref(value);
}

/* A file that says nothing about users, for example, does not claim to list them all. */
static bool is_unmanaged(const struct plan *p, const struct definition *d)
{
    if (!file_can_have(p, d) || (!definition_kinds[d->kind].in_vhost_file && !file_has_section(p, d->kind))) return false;
    return !rehearsal_mention_of(p->rehearsal, d) && file_has_vhost_of(p, d) && !is_own_login(p, d) &&
           !inventory_is_automatic(rehearsal_after(p->rehearsal), d);
}

void prune_rehearse(struct plan *p)
{
    struct topology *after = rehearsal_after(p->rehearsal);
    struct definition d;
    for (size_t i = 0; p->prune && i < DEFINITION_KINDS; i++)
        for (uint64_t cursor = 0; inventory_next(rehearsal_before(p->rehearsal), deletion_order[i], &cursor, &d);) rehearse_deletion(p, &d);
    for (uint64_t cursor = 0; p->deletion_count && inventory_next(rehearsal_before(p->rehearsal), DEFINITION_EXCHANGE, &cursor, &d);)
        p->declares_again |= !topology_exchange(after, d.vhost, d.name) && rehearsal_mention_of(p->rehearsal, &d);
    if (p->declares_again && !p->refused) import_rehearse(p);
    for (unsigned kind = 0; kind < DEFINITION_KINDS; kind++) {
        for (uint64_t cursor = 0; inventory_next(after, kind, &cursor, &d);) {
            if (!is_unmanaged(p, &d)) continue;
            json_t *entry = definition_json(&d), *user = kind == REGISTRY_USER ? inventory_value(after, &d) : NULL;
            if (user) json_object_set(entry, "tags", json_object_get(user, "tags"));
            json_decref(user);
            plan_append(p, "unmanaged", entry, NULL);
        }
    }
}

/* --- Deleting --- */

static struct change change_of(const struct plan *p, const struct definition *d)
{
    if (d->kind == DEFINITION_EXCHANGE) return (struct change){.kind = CHANGE_DELETE_EXCHANGE, .exchange.name = d->name};
    if (d->kind == DEFINITION_BINDING)
        return (struct change){.kind = CHANGE_UNBIND,
                               .binding = {d->vhost, d->name, d->detail, d->to_exchange, d->routing_key, d->arguments}};
    /* A queue that the plan found empty may have got messages since. */
    uint8_t flags = definition_map_get(p->discarding, d) ? 0 : DELETE_IF_EMPTY;
    return (struct change){.kind = CHANGE_DELETE_QUEUE, .queue.name = d->name, .delete_flags = flags};
}

void prune_carry_out(struct plan *p, lanes_result *result, void *arg)
{
    struct lanes *lanes = lanes_open(p->request, result, arg);
    for (size_t i = 0; i < p->deletion_count; i++) {
        const struct definition *d = &p->deletions[i];
        const char *kind = definition_kinds[d->kind].name;
        struct refusal why;
        if (d->kind == REGISTRY_POLICY || d->kind == REGISTRY_OPERATOR_POLICY) continue;
        if (i && d[-1].kind != d->kind) lanes_settle(lanes);
        if (p->refused) break; /* What stays may need the rest. */
        if (d->kind >= REGISTRY_KIND_COUNT) {
            struct change change = change_of(p, d);
            lanes_submit(lanes, kind, d->name, d->vhost, &change, (struct buf){0});
        } else if (!item_clear_quietly(p->request, (struct item_name){d->kind, d->vhost, d->name, d->detail}, &why) &&
                   why.code != REFUSED_NOT_FOUND) {
            result(arg, kind, d->name, &why);
        }
    }
    lanes_close(lanes);
}
