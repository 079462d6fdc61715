#include "router/registry_changes.h"

#include "router/topology_internal.h"

struct registry_changes {
    uint64_t first_version; /* All changes after this version were recorded. */
    struct change {
        enum registry_kind kind;
        struct slice vhost, name; /* owned */
    } by_version[REGISTRY_CHANGES_KEPT];
};

bool registry_changes_follow(const struct topology *t, uint64_t *version, registry_change_visitor *visit, void *arg)
{
    const struct registry_changes *all = t->registry_changes;
    uint64_t seen = *version, present = t->registry_version;
    *version = present;
    if (seen == present) return true;
    if (!all || seen < all->first_version || present - seen > REGISTRY_CHANGES_KEPT) return false;
    while (seen < present) {
        const struct change *c = &all->by_version[++seen % REGISTRY_CHANGES_KEPT];
        visit(arg, c->kind, c->vhost, c->name);
    }
    return true;
}

static void change_close(struct change *c)
{
    slice_drop(c->vhost);
    slice_drop(c->name);
}

void registry_changes_note(struct topology *t, const struct registry_item *item)
{
    if (!t->registry_changes) {
        t->registry_changes = mem_zalloc(sizeof *t->registry_changes);
        t->registry_changes->first_version = t->registry_version;
    }
    struct change *c = &t->registry_changes->by_version[++t->registry_version % REGISTRY_CHANGES_KEPT];
    change_close(c);
    *c = (struct change){item->kind, slice_keep(item->vhost), slice_keep(item->name)};
}

void registry_changes_forget(struct topology *t)
{
    for (size_t i = 0; t->registry_changes && i < REGISTRY_CHANGES_KEPT; i++) change_close(&t->registry_changes->by_version[i]);
    mem_free(t->registry_changes);
    t->registry_changes = NULL;
    t->registry_version++;
}
