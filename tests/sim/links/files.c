#include "tests/sim/links/files.h"

#include "tests/sim/disk.h"
#include "tests/sim/links/run.h"

enum {
    FAULT_GAP_MS = 5000,
    FULL_MS = 1000,
    /* The connections of a link that has given up its messages need some seconds to close. */
    ALARM_MAX_MS = UNREAD_ALARM_NO_ACK_MS + 15000,
};

struct link_files {
    struct fs fs; /* It is the disk's, but injects faults when a file is opened for reading. */
    struct site *site;
    struct disk *disk;
    struct unread_totals totals;
    uint64_t next_fault_ms, full_until_ms, alarm_since_ms;
};

static void note_fault(struct link_files *f, const char *what)
{
    struct run *r = f->site->run;
    site_trace(f->site, "fault: %s", what);
    model_note(&r->model.disturbances, r->now_ms);
    r->model.had_faults = true;
}

static int open_file(struct fs *fs, const char *path, int flags, struct file **file, struct err *err)
{
    struct link_files *f = (struct link_files *)fs;
    struct run *r = f->site->run;
    if (flags & FS_READ_ONLY && r->phase == RUN_LOAD && random_percent(&r->random, r->scenario.bad_read_percent)) {
        bool is_damaged = random_percent(&r->random, 50);
        note_fault(f, is_damaged ? "a temporary file is damaged" : "a temporary file cannot be read");
        if (!is_damaged) return err_set(err, ERR_IO, "open %s: input/output error", path);
        disk_flip(f->disk, path, random_below(&r->random, disk_file_size(f->disk, path)));
    }
    return disk_fs(f->disk)->open(disk_fs(f->disk), path, flags, file, err);
}

static int unlink_file(struct fs *fs, const char *path, struct err *err)
{
    struct fs *inner = disk_fs(((struct link_files *)fs)->disk);
    int code = inner->unlink(inner, path, err);
    inner->sync_dir(inner, "", NULL); /* The disk would otherwise remember the file for a crash. */
    return code;
}

struct link_files *link_files_create(struct site *s)
{
    struct link_files *f = mem_alloc(sizeof *f);
    *f = (struct link_files){.site = s, .disk = disk_create(), .totals.spare_bytes = UINT64_MAX};
    f->fs = *disk_fs(f->disk);
    f->fs.open = open_file;
    f->fs.unlink = unlink_file;
    return f;
}

void link_files_destroy(struct link_files *f)
{
    if (disk_name(f->disk, "/", 0) || atomic_load(&f->totals.bytes) || atomic_load(&f->totals.reserved_bytes))
        run_fail(f->site->run, "temporary files remain after their links have closed");
    disk_destroy(f->disk);
    mem_free(f);
}

struct temporary_space link_files_space(struct link_files *f)
{
    return (struct temporary_space){&f->fs, "", &f->totals};
}

static void set_alarm(struct link_files *f, bool is_on)
{
    note_fault(f, is_on ? "temporary files keep a disk alarm on" : "the disk alarm ends");
    f->alarm_since_ms = is_on ? f->site->run->now_ms : 0;
    atomic_store(&f->totals.spare_bytes, is_on ? 0 : UINT64_MAX);
}

void link_files_tick(struct link_files *f)
{
    struct run *r = f->site->run;
    if (!r->scenario.has_files) return;
    bool has_files = atomic_load(&f->totals.bytes) > 0;
    disk_fill(f->disk, r->now_ms < f->full_until_ms);
    if (f->alarm_since_ms && !has_files) set_alarm(f, false);
    atomic_store(&f->totals.alarm_ms, f->alarm_since_ms ? r->now_ms - f->alarm_since_ms : 0);
    if (f->alarm_since_ms && r->now_ms > f->alarm_since_ms + ALARM_MAX_MS)
        run_fail(r, "the temporary files of links keep a disk alarm on");
    if (r->phase != RUN_LOAD || r->now_ms < f->next_fault_ms || !has_files || f->alarm_since_ms) return;
    f->next_fault_ms = run_soon_ms(r, FAULT_GAP_MS);
    if (random_percent(&r->random, 15)) set_alarm(f, true);
    else if (random_percent(&r->random, 15)) f->full_until_ms = run_soon_ms(r, FULL_MS);
}
