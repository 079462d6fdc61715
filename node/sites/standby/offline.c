#include "node/sites/standby/offline.h"

#include <stdio.h>

#include "node/queue/meta/meta_machine.h"
#include "node/sites/standby/machine.h"
#include "replication/store/run.h"

/* --- the file system --- */

static int open_to_read(struct fs *fs, const char *path, int flags, struct file **file, struct err *err)
{
    (void)fs, (void)flags;
    return fs_posix()->open(fs_posix(), path, FS_READ_ONLY, file, err);
}

static int skip_write(struct file *file, const struct iovec *parts, int count, uint64_t offset, struct err *err)
{
    (void)file, (void)parts, (void)count, (void)offset, (void)err;
    return 0;
}

static int skip_resize(struct file *file, uint64_t size, struct err *err)
{
    (void)file, (void)size, (void)err;
    return 0;
}

static int skip_sync(struct file *file, struct err *err)
{
    (void)file, (void)err;
    return 0;
}

static int skip_change(struct fs *fs, const char *path, struct err *err)
{
    (void)fs, (void)path, (void)err;
    return 0;
}

static int skip_naming(struct fs *fs, const char *from, const char *to, struct err *err)
{
    (void)fs, (void)from, (void)to, (void)err;
    return 0;
}

struct fs offline_read_only_fs(void)
{
    struct fs fs = *fs_posix();
    fs.open = open_to_read;
    fs.pwritev = skip_write;
    fs.allocate = fs.truncate = skip_resize;
    fs.sync = skip_sync;
    fs.mkdir = fs.unlink = fs.unlink_bulk = fs.sync_dir = skip_change;
    fs.rename = fs.link = skip_naming;
    return fs;
}

/* --- the state machines --- */

static void ignore_marker(void *self, const struct entry *e, const struct marker *marker)
{
    (void)self, (void)e, (void)marker;
}

static void refuse_adoption(void *self, const struct entry *e, struct base_id id)
{
    struct site_machine *site = self;
    (void)e, (void)id;
    snprintf(site->unknown, sizeof site->unknown, "a base copy of a standby cluster");
}

static void ignore_entry(void *self, const struct entry *e)
{
    (void)self, (void)e;
}

static void ignore_site_change(void *self)
{
    (void)self;
}

static void ignore_topology_change(void *arg, uint64_t index, struct slice command)
{
    (void)arg, (void)index, (void)command;
}

static struct site_machine_events events_of(struct site_machine *site)
{
    return (struct site_machine_events){.self = site,
                                        .marked = ignore_marker,
                                        .adopts = refuse_adoption,
                                        .applied_source = ignore_entry,
                                        .changed = ignore_site_change};
}

static int restore(struct machine machine, const struct store *store, struct store_manifest *manifest, struct err *err)
{
    store_manifest(store, manifest);
    return manifest->machine.size ? machine.ops->restore(machine.self, manifest->machine, err) : 0;
}

struct topology *offline_load_topology(uint32_t group_count, uint32_t spare_count, struct log *log,
                                       const struct store *store, struct err *err)
{
    struct site_machine site;
    struct store_manifest manifest;
    struct topology *t = topology_create_with_spare(group_count - 1 - spare_count, spare_count);
    struct meta_machine *meta = meta_machine_create(t, ignore_topology_change, NULL);
    site_machine_init_meta(&site, meta, t, group_count, spare_count, events_of(&site));
    int code = restore(site_machine_as_machine(&site), store, &manifest, err);
    if (!code && log) group_replay(site_machine_as_machine(&site), log, 0, &manifest, err);
    site_machine_close(&site);
    meta_machine_destroy(meta);
    if (code) topology_destroy(t);
    return code ? NULL : t;
}

static void on_checkpoint(void *result, const struct err *err)
{
    *(struct err *)result = err ? *err : (struct err){0};
}

int offline_write_checkpoint(struct machine machine, struct store *store, const struct store_manifest *m,
                             struct err *err)
{
    runs_turn(store, 0);
    struct checkpoint *c = store_checkpoint_begin(store, m->index, m->term, m->configuration_index, m->configuration);
    machine.ops->checkpoint(machine.self, c);
    store_checkpoint_run(store, c, on_checkpoint, err);
    CHECK(!store_checkpoint_running(store));
    machine.ops->checkpoint_done(machine.self, !err->code, NULL);
    return (int)err->code;
}

struct watched_machine {
    struct machine inner;
    offline_watch *watch;
    void *arg;
};

static void apply_watched(void *self, const struct entry *e, struct effects *effects)
{
    const struct watched_machine *w = self;
    w->inner.ops->apply(w->inner.self, e, effects);
    if (w->watch) w->watch(w->arg, e->index, e->term);
}

static const char *unknown_to_watched(void *self)
{
    const struct watched_machine *w = self;
    return w->inner.ops->unknown(w->inner.self);
}

int offline_watch_queues(struct queue_machine *queues, uint32_t group, struct log *log, struct store *store,
                         offline_watch *watch, void *arg, struct err *err)
{
    static const struct machine_ops ops = {.apply = apply_watched, .unknown = unknown_to_watched};
    struct site_machine site;
    struct store_manifest manifest;
    site_machine_init_queues(&site, queues, events_of(&site));
    struct watched_machine watched = {site_machine_as_machine(&site), watch, arg};
    int code = restore(watched.inner, store, &manifest, err);
    if (!code && watch) watch(arg, manifest.index, manifest.term);
    if (!code && log) code = group_replay((struct machine){&ops, &watched}, log, group, &manifest, err);
    site_machine_close(&site);
    return code;
}

int offline_replay_queues(struct queue_machine *queues, uint32_t group, struct log *log, struct store *store,
                          struct err *err)
{
    return offline_watch_queues(queues, group, log, store, NULL, NULL, err);
}

int offline_load_queues(struct queue_machine *queues, uint32_t group, struct log *log, struct store *store,
                        struct err *err)
{
    struct site_machine site;
    struct store_manifest manifest;
    site_machine_init_queues(&site, queues, events_of(&site));
    struct machine machine = site_machine_as_machine(&site);
    int code = restore(machine, store, &manifest, err);
    if (!code) code = store_remove_orphans(store, err);
    if (!code && log) code = group_replay(machine, log, group, &manifest, err);
    manifest.index++;
    if (!code) code = offline_write_checkpoint(machine, store, &manifest, err);
    site_machine_close(&site);
    return code;
}
