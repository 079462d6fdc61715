/* Turns a base copy into a replica's checkpoint. Every replica does this at the same entry of its own log, and gives the
 * checkpoint that entry's index and term, so the log continues from it. */
#include "node/sites/standby/standby_internal.h"
#include "replication/store/damage.h"

struct standby_adoption {
    struct standby_group *group;
    bool uses_folder;
    struct buf bytes;
    struct manifest manifest; /* borrows from `bytes` */
};

void adoption_due(struct standby_group *g, const struct entry *e, struct base_id id)
{
    const struct base_fetch *f = &g->base;
    struct err err;
    CHECK(g->group);
    if (id.cut && (f->stage != BASE_COMPLETE || !base_id_equal(f->id, id) || f->has_failed)) {
        err_set(&err, ERR_NOT_FOUND, "the replica does not have the base copy that its Raft group has adopted");
        group_lose_state(g->group, &err);
        return;
    }
    g->adoption.index = e->index;
    g->adoption.term = e->term;
    g->adoption.id = id;
    group_stop(g->group);
    g->standby->io.adopts(g->standby->io.self, g->id);
}

struct standby_adoption *standby_adoption_begin(struct standby *s, uint32_t group)
{
    struct standby_group *g = s->groups[group];
    struct manifest manifest = {.version = MANIFEST_VERSION_IDENTITIES, .next_segment = 1};
    struct buf state = {0};
    CHECK(g->adoption.index);
    if (g->base.is_busy || g->base.reads) return NULL;
    struct standby_adoption *a = mem_zalloc(sizeof *a);
    a->group = g;
    a->uses_folder = g->adoption.id.cut != 0;
    if (a->uses_folder) manifest = g->base.manifest;
    g->machine.stage.index = manifest.index;
    g->machine.stage.term = manifest.term;
    g->machine.stage.fingerprint = g->adoption.id.cut;
    site_machine_encode(&g->machine, &state, NULL);
    buf_put_slice(&state, manifest.machine);
    uint64_t wall_ms = s->broker->io->clock_ms(s->broker->io->self);
    manifest.lineage = store_random_lineage(wall_ms << 20 ^ (uint64_t)group << 8 ^ s->broker->params.node);
    manifest.index = g->adoption.index;
    manifest.term = g->adoption.term;
    manifest.configuration = group_configuration(g->group, &manifest.configuration_index);
    manifest.machine = buf_slice(&state);
    manifest_encode(&manifest, &a->bytes);
    buf_close(&state);
    int code = manifest_decode(buf_slice(&a->bytes), &a->manifest, NULL);
    CHECK(!code);
    g->base.is_busy = true;
    return a;
}

int standby_adoption_run(struct standby_adoption *a, const char *directory, struct err *err)
{
    const struct base_fetch *f = &a->group->base;
    return base_folder_adopt(&f->folder, f->id.timeline, &a->manifest, directory, err);
}

void standby_adoption_end(struct standby_adoption *a, int code, uint64_t *index, uint64_t *term)
{
    struct standby_group *g = a->group;
    g->base.is_busy = false;
    g->base.awaits_reopening = true;
    if (a->uses_folder && (!code || code == ERR_NOT_FOUND)) base_fetch_forget(g);
    *index = code ? 0 : a->manifest.index;
    *term = code ? 0 : a->manifest.term;
    buf_close(&a->bytes);
    mem_free(a);
}
