/* The lists of a plan, and the comparison of two topologies. */
#include "node/http/definitions/plan.h"

#include "base/hash.h"
#include "base/mem.h"
#include "node/access/auth/scram.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/request/secrets.h"

void import_plan_open(struct plan *p)
{
    static const char *const lists[] = {"changes", "refused",  "left_out", "kept",    "unmanaged",
                                        "spared",  "messages", "policies", "clients", "failed"};
    p->shown = json_pack("{s:b,s:i}", "applied", false, "discards", 0);
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) json_put(p->shown, lists[i], json_array());
    p->new_arguments = json_array();
    p->discarding = json_object();
    p->bound = json_object();
}

void import_plan_close(struct plan *p)
{
    if (p->rehearsal) rehearsal_close(p->rehearsal);
    import_steps_close(&p->steps);
    json_decref(p->shown);
    json_decref(p->new_arguments);
    json_decref(p->discarding);
    json_decref(p->bound);
    mem_free(p->deletions);
    buf_close(&p->reasons);
}

json_t *plan_list(const struct plan *p, const char *list)
{
    json_t *entries = json_object_get(p->shown, list);
    CHECK(json_is_array(entries));
    return entries;
}

void plan_append(struct plan *p, const char *list, json_t *entry, const char *reason)
{
    if (reason) json_put(entry, "reason", json_slice(slice_str(reason)));
    json_array_append_new(plan_list(p, list), entry);
}

/* --- Fields --- */

static void add_field(json_t *fields, const char *path, const json_t *from, const json_t *to)
{
    json_t *field = json_pack("{s:s}", "field", path);
    json_t *shown_from = secrets_hide(from), *shown_to = secrets_hide(to);
    if (strcasestr(path, "password") || strcasestr(path, "secret") || json_equal(shown_from, shown_to)) {
        json_put(field, "secret", json_true());
    } else {
        if (from) json_object_set(field, "from", shown_from);
        if (to) json_object_set(field, "to", shown_to);
    }
    json_decref(shown_from);
    json_decref(shown_to);
    json_array_append_new(fields, field);
}

/* `path` is empty for the whole value. */
static void compare(json_t *fields, const char *path, const json_t *from, const json_t *to)
{
    if (json_equal(from, to)) return;
    if ((from && !json_is_object(from)) || (to && !json_is_object(to))) {
        add_field(fields, *path ? path : "value", from, to);
        return;
    }
    const char *key;
    json_t *member, *members = from ? json_copy((json_t *)from) : json_object();
    json_object_update_missing(members, (json_t *)to);
    json_object_foreach(members, key, member)
    {
        json_t *inner = json_sprintf("%s%s%s", path, *path ? "." : "", key);
        compare(fields, json_string_value(inner), json_object_get(from, key), json_object_get(to, key));
        json_decref(inner);
    }
    json_decref(members);
}

json_t *plan_compare(const json_t *from, const json_t *to)
{
    json_t *fields = json_array();
    compare(fields, "", from, to);
    return fields;
}

/* --- Changes --- */

/* Like inventory_value(), but a user's credentials are one field. */
static json_t *value_of(struct topology *t, const struct definition *d)
{
    json_t *stored = inventory_value(t, d);
    if (!stored || d->kind != REGISTRY_USER) return stored;
    json_t *user = json_pack("{s:O*,s:[O?,O?,O?]}", "tags", json_object_get(stored, "tags"), "password",
                             json_object_get(stored, "password_hash"), json_object_get(stored, "hashing_algorithm"),
                             json_object_get(stored, SCRAM_MEMBER));
    json_decref(stored);
    return user;
}

static void add_change(struct plan *p, const struct definition *d, const json_t *from, const json_t *to)
{
    json_t *change = definition_json(d);
    json_put(change, "action", json_string(!from ? "create" : to ? "change" : "delete"));
    if (to) json_put(change, "fields", plan_compare(from, to));
    plan_append(p, "changes", change, NULL);
}

void plan_list_changes(struct plan *p)
{
    struct topology *before = rehearsal_before(p->rehearsal), *after = rehearsal_after(p->rehearsal);
    struct definition d;
    for (unsigned kind = 0; kind < DEFINITION_KINDS; kind++) {
        for (uint64_t cursor = 0; inventory_next(after, kind, &cursor, &d);) {
            json_t *from = value_of(before, &d), *to = value_of(after, &d);
            if (to && !json_equal(from, to)) add_change(p, &d, from, to);
            json_decref(from);
            json_decref(to);
        }
        for (uint64_t cursor = 0; p->deletion_count && inventory_next(before, kind, &cursor, &d);) {
            json_t *to = inventory_value(after, &d);
            if (!to) add_change(p, &d, json_true(), NULL);
            json_decref(to);
        }
    }
}

void plan_put_digest(struct plan *p)
{
    struct buf text = {0};
    json_dump_callback(plan_list(p, "changes"), json_append_to_buf, &text, JSON_COMPACT | JSON_SORT_KEYS);
    json_dump_callback(p->discarding, json_append_to_buf, &text, JSON_COMPACT | JSON_SORT_KEYS);
    json_put(p->shown, "digest", json_sprintf("%016llx", (unsigned long long)hash_slice(buf_slice(&text))));
    buf_close(&text);
}
