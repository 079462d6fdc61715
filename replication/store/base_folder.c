/* A file's name says exactly what it contains, so a listing shows what is complete:
 *
 *     IDENTITY-seg-00000000-ID.seg               a segment
 *     TIMELINE-LINES-SIZE-run-NUMBER.index/data  a stream segment
 *     part-...                                   a file that has not been synced and verified yet
 *     manifest-TIMELINE-CUT                      written last
 *     adopting                                   The files may be linked into a replica, which changes them.
 */
#include "replication/store/base_folder.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/uio.h>

#include "base/bisect.h"
#include "replication/store/staged.h"
#include "replication/store/store_internal.h"

enum { PREFIX_MAX = 32, NAME_MAX_SIZE = 64, COPY_BYTES = 256 << 10, WRITE_PARTS_MAX = 64 };

static const char part_prefix[] = "part-", adopting_name[] = "adopting";

/* --- files and their names --- */

uint32_t base_file_count(const struct manifest *m)
{
    return m->segment_count + 2 * m->run_count;
}

struct base_file base_file_at(const struct manifest *m, uint32_t place)
{
    CHECK(place < base_file_count(m));
    if (place < m->segment_count) {
        struct manifest_segment s = manifest_segment(m, place);
        return (struct base_file){s.id, s.size};
    }
    uint32_t number = RUN_FILE | (place - m->segment_count);
    return (struct base_file){number, run_file_size(m, number)};
}

bool base_file_place(const struct manifest *m, uint32_t number, uint32_t *place)
{
    if (number & RUN_FILE) {
        *place = m->segment_count + (number & ~RUN_FILE);
        return (number & ~RUN_FILE) / 2 < m->run_count;
    }
    uint32_t low = (uint32_t)BISECT(i, 0, m->segment_count, manifest_segment(m, (uint32_t)i).id < number);
    *place = low;
    return low < m->segment_count && manifest_segment(m, low).id == number;
}

/* The store's functions for paths and verification need only these fields. */
static struct store view_of(struct fs *fs, const char *directory, const char *prefix)
{
    struct store view = {.params.fs = fs, .prefix = prefix};
    snprintf(view.directory, sizeof view.directory, "%s", directory);
    return view;
}

static struct segment segment_at(const struct manifest *m, uint32_t place, uint32_t lineage)
{
    struct manifest_segment s = manifest_segment(m, place);
    return (struct segment){.key = (uint64_t)lineage << 32 | s.id, .id = s.id, .size = s.size};
}

static void path_in(const struct store *view, const struct manifest *m, uint32_t place, uint32_t lineage,
                    char path[static STORE_PATH_MAX])
{
    if (place < m->segment_count) {
        struct segment s = segment_at(m, place, lineage);
        segment_path(view, &s, path);
    } else {
        run_file_path(view, m, base_file_at(m, place).number, path);
    }
}

static void part_path(const struct base_folder *f, const struct manifest *m, uint32_t place,
                      char path[static STORE_PATH_MAX])
{
    struct store view = view_of(f->fs, f->path, part_prefix);
    path_in(&view, m, place, 0, path);
}

static void complete_path(const struct base_folder *f, uint32_t timeline, const struct manifest *m, uint32_t place,
                          char path[static STORE_PATH_MAX])
{
    char prefix[PREFIX_MAX];
    struct manifest_run run;
    if (run_of_file(m, base_file_at(m, place).number, &run))
        snprintf(prefix, sizeof prefix, "%" PRIx32 "-%" PRIx32 "-%" PRIx32 "-", timeline, run.lines, run.size);
    else snprintf(prefix, sizeof prefix, "%016" PRIx64 "-", manifest_segment(m, place).identity);
    struct store view = view_of(f->fs, f->path, prefix);
    path_in(&view, m, place, 0, path);
}

static void join_path(const struct base_folder *f, const char *name, char path[static STORE_PATH_MAX])
{
    snprintf(path, STORE_PATH_MAX, "%s/%.*s", f->path, NAME_MAX_SIZE, name);
}

static bool is_stream_index(const struct manifest *m, uint32_t place)
{
    return place >= m->segment_count && (place - m->segment_count) % 2 == RUN_FILE_INDEX;
}

/* --- listings --- */

static const char *next_name(const struct buf *names, const char *name)
{
    size_t at = name ? (size_t)(name - (const char *)names->data) + strlen(name) + 1 : 0;
    return at < names->size ? (const char *)names->data + at : NULL;
}

static bool read_manifest_name(const char *name, struct base_id *id)
{
    int end = 0;
    return sscanf(name, "manifest-%" SCNx32 "-%" SCNx64 "%n", &id->timeline, &id->cut, &end) == 2 && !name[end];
}

static int remove_name(const struct base_folder *f, const char *name, struct err *err)
{
    char path[STORE_PATH_MAX];
    join_path(f, name, path);
    int code = fs_unlink_bulk(f->fs, path, err);
    return code == ERR_NOT_FOUND ? 0 : code;
}

/* A manifest proves that its files are there, so it is removed durably before any of them. */
static int remove_manifests(const struct base_folder *f, const struct buf *names, struct err *err)
{
    struct base_id id;
    int code = 0;
    for (const char *name = NULL; !code && (name = next_name(names, name));)
        if (read_manifest_name(name, &id)) code = remove_name(f, name, err);
    return code ? code : f->fs->sync_dir(f->fs, f->path, err);
}

int base_folder_clear(const struct base_folder *f, struct err *err)
{
    struct buf names = {0};
    int code = f->fs->list(f->fs, f->path, fs_collect_name, &names, err);
    if (code == ERR_NOT_FOUND) code = 0;
    if (!code && names.size) {
        code = remove_manifests(f, &names, err);
        for (const char *name = NULL; !code && (name = next_name(&names, name));)
            if (strcmp(name, adopting_name) != 0) code = remove_name(f, name, err);
        if (!code) code = f->fs->sync_dir(f->fs, f->path, err);
        if (!code) code = remove_name(f, adopting_name, err);
    }
    buf_close(&names);
    return code;
}

bool base_folder_load(const struct base_folder *f, struct base_id *id, struct buf *manifest)
{
    struct buf names = {0};
    *id = (struct base_id){0};
    f->fs->list(f->fs, f->path, fs_collect_name, &names, NULL);
    for (const char *name = NULL; !id->cut && (name = next_name(&names, name));) {
        char path[STORE_PATH_MAX];
        struct base_id found;
        struct manifest m;
        uint8_t *data;
        size_t size;
        join_path(f, name, path);
        if (!read_manifest_name(name, &found) || fs_read_settled(f->fs, path, &data, &size, NULL)) continue;
        if (!manifest_decode(slice_of(data, size), &m, NULL)) {
            *id = found;
            buf_put(manifest, data, size);
        }
        mem_free(data);
    }
    bool has_files = names.size > 0;
    buf_close(&names);
    return has_files;
}

/* --- preparing --- */

void base_folder_list_donors(const struct store *store, const struct manifest *m, struct buf *donors)
{
    for (uint32_t place = 0; place < m->segment_count; place++) {
        char path[STORE_PATH_MAX];
        struct manifest_segment wanted = manifest_segment(m, place);
        const struct segment *s = segment_find(store, wanted.id);
        if (!s || s->identity != wanted.identity || s->size != wanted.size || s->writing || s->damaged) continue;
        segment_path(store, s, path);
        buf_put_varint(donors, place);
        buf_put_counted(donors, slice_of(path, strlen(path) + 1));
    }
}

struct preparation {
    const struct base_folder *folder;
    uint32_t timeline;
    const struct manifest *manifest;
    uint32_t *present;
    struct buf names;
    struct map_str unclaimed; /* of `names` */
};

static bool is_listed(struct preparation *p, uint32_t place, bool claims)
{
    char path[STORE_PATH_MAX];
    complete_path(p->folder, p->timeline, p->manifest, place, path);
    struct slice name = slice_str(strrchr(path, '/') + 1);
    bool listed = map_str_get(&p->unclaimed, name) != NULL;
    if (listed && claims) map_str_remove(&p->unclaimed, name);
    return listed;
}

/* The two files of a stream segment are verified together, so one counts only with the other. */
static void claim_complete_files(struct preparation *p)
{
    const struct manifest *m = p->manifest;
    for (uint32_t place = 0, count; place < base_file_count(m); place += count) {
        count = is_stream_index(m, place) ? 2 : 1;
        if (!is_listed(p, place, false) || !is_listed(p, place + count - 1, false)) continue;
        for (uint32_t i = place; i < place + count; i++) {
            is_listed(p, i, true);
            p->present[i] = base_file_at(m, i).size;
        }
    }
}

/* A stream segment only grows. Its index is fetched again, and has the checksums that prove the old data right. */
static bool reuse_stream_data(struct preparation *p, const char *name)
{
    const struct manifest *m = p->manifest;
    char from[STORE_PATH_MAX], to[STORE_PATH_MAX];
    uint32_t timeline, lines, size;
    uint64_t number;
    int end = 0;
    int fields = sscanf(name, "%" SCNx32 "-%" SCNx32 "-%" SCNx32 "-run-%" SCNx64 ".data%n", &timeline, &lines, &size,
                        &number, &end);
    if (fields != 4 || !end || name[end] || timeline != p->timeline) return false;
    for (uint32_t i = m->run_count; i-- && manifest_run(m, i).number >= number;) {
        uint32_t place = m->segment_count + 2 * i + RUN_FILE_DATA;
        if (manifest_run(m, i).number != number || p->present[place] || size >= manifest_run(m, i).size) continue;
        join_path(p->folder, name, from);
        part_path(p->folder, m, place, to);
        if (p->folder->fs->rename(p->folder->fs, from, to, NULL)) return false;
        p->present[place] = size;
        return true;
    }
    return false;
}

static int remove_unclaimed_files(struct preparation *p, struct err *err)
{
    int code = 0;
    for (int parts = 1; parts >= 0; parts--) { /* Parts go first, because a reused file becomes one. */
        for (const char *name = NULL; !code && (name = next_name(&p->names, name));) {
            bool is_part = !strncmp(name, part_prefix, strlen(part_prefix));
            if (is_part != parts || !map_str_get(&p->unclaimed, slice_str(name))) continue;
            if (is_part || !reuse_stream_data(p, name)) code = remove_name(p->folder, name, err);
        }
    }
    return code;
}

static int copy_file(struct fs *fs, const char *from, const char *to, struct err *err);

/* A link would lack what the donor has borrowed from the log. */
static int take_donor(const struct preparation *p, const char *donor, uint32_t place, const char *path)
{
    char part[STORE_PATH_MAX];
    struct mapped_fs mapped;
    struct fs *fs = p->folder->fs;
    if (!side_files_exist(fs, donor)) return fs->link(fs, donor, path, NULL);
    mapped_fs_init(&mapped, fs);
    part_path(p->folder, p->manifest, place, part);
    int code = copy_file(&mapped.fs, donor, part, NULL);
    if (!code) code = fs->rename(fs, part, path, NULL);
    if (code) fs->unlink(fs, part, NULL);
    return code;
}

/* A segment that cannot be linked is fetched. */
static void link_donors(struct preparation *p, struct slice donors)
{
    for (struct reader r = reader_of(donors); reader_left(&r);) {
        char path[STORE_PATH_MAX];
        uint32_t place = (uint32_t)reader_varint(&r);
        const char *donor = (const char *)reader_counted(&r).data;
        complete_path(p->folder, p->timeline, p->manifest, place, path);
        if (!p->present[place] && !take_donor(p, donor, place, path))
            p->present[place] = base_file_at(p->manifest, place).size;
    }
}

int base_folder_prepare(const struct base_folder *f, uint32_t timeline, const struct manifest *m, struct slice donors,
                        uint32_t *present, struct err *err)
{
    char adopting[STORE_PATH_MAX];
    struct preparation p = {.folder = f, .timeline = timeline, .manifest = m, .present = present};
    memset(present, 0, base_file_count(m) * sizeof *present);
    join_path(f, adopting_name, adopting);
    int code = fs_make_folders(f->fs, f->path, err);
    if (!code && fs_exists(f->fs, adopting)) code = base_folder_clear(f, err);
    if (!code) code = f->fs->list(f->fs, f->path, fs_collect_name, &p.names, err);
    if (!code) code = remove_manifests(f, &p.names, err);
    if (!code) {
        for (const char *name = NULL; (name = next_name(&p.names, name));)
            map_str_set(&p.unclaimed, slice_str(name), &p);
        claim_complete_files(&p);
        code = remove_unclaimed_files(&p, err);
    }
    if (!code) link_donors(&p, donors);
    if (!code) code = f->fs->sync_dir(f->fs, f->path, err);
    map_str_close(&p.unclaimed);
    buf_close(&p.names);
    return code;
}

/* --- filling --- */

int base_folder_write(const struct base_folder *f, const struct manifest *m, uint32_t place, uint32_t offset,
                      const struct part *parts, uint32_t count, struct err *err)
{
    char path[STORE_PATH_MAX];
    struct iovec vectors[WRITE_PARTS_MAX];
    struct file *file;
    CHECK(count <= WRITE_PARTS_MAX);
    for (uint32_t i = 0; i < count; i++) vectors[i] = (struct iovec){(void *)part_slice(parts[i]).data, parts[i].size};
    part_path(f, m, place, path);
    /* The site has no clients that one sync of a whole segment could delay. Stream segments can be far larger. */
    int code = f->fs->open(f->fs, path, place < m->segment_count ? FS_CREATE : FS_CREATE | FS_BULK, &file, err);
    if (code) return code;
    code = f->fs->pwritev(file, vectors, (int)count, offset, err);
    f->fs->close(file);
    return code;
}

static int sync_path(struct fs *fs, const char *path, struct err *err)
{
    struct file *file;
    int code = fs->open(fs, path, 0, &file, err);
    if (code) return code;
    code = fs->sync(file, err);
    fs->close(file);
    return code;
}

static int verify_part(const struct base_folder *f, const struct manifest *m, uint32_t place, struct err *err)
{
    struct store view = view_of(f->fs, f->path, part_prefix);
    struct manifest_run run;
    if (run_of_file(m, base_file_at(m, place).number, &run)) return run_verify(&view, &run, err);
    struct segment s = segment_at(m, place, 0);
    return segment_verify(&view, &s, err);
}

int base_folder_finish_file(const struct base_folder *f, uint32_t timeline, const struct manifest *m, uint32_t place,
                            struct err *err)
{
    char from[STORE_PATH_MAX], to[STORE_PATH_MAX];
    part_path(f, m, place, from);
    int code = sync_path(f->fs, from, err);
    if (code || is_stream_index(m, place)) return code;
    code = verify_part(f, m, place, err);
    for (uint32_t i = place < m->segment_count ? place : place - 1; !code && i <= place; i++) {
        part_path(f, m, i, from);
        complete_path(f, timeline, m, i, to);
        code = f->fs->rename(f->fs, from, to, err);
    }
    return code;
}

int base_folder_commit(const struct base_folder *f, struct base_id id, struct slice manifest, struct err *err)
{
    char name[NAME_MAX_SIZE], path[STORE_PATH_MAX];
    snprintf(name, sizeof name, "manifest-%" PRIx32 "-%" PRIx64, id.timeline, id.cut);
    join_path(f, name, path);
    int code = f->fs->sync_dir(f->fs, f->path, err);
    return code ? code : fs_write_file(f->fs, path, manifest, err);
}

int base_folder_read(const struct base_folder *f, uint32_t timeline, const struct manifest *m, uint32_t place,
                     uint32_t offset, struct blob *into, struct err *err)
{
    char path[STORE_PATH_MAX];
    struct file *file;
    size_t got = 0;
    complete_path(f, timeline, m, place, path);
    int code = f->fs->open(f->fs, path, FS_READ_ONLY, &file, err);
    if (code) return code;
    code = f->fs->pread(file, into->data, into->size, offset, &got, err);
    f->fs->close(file);
    return code || got == into->size ? code : (int)err_set(err, ERR_CORRUPT, "%s is truncated", path);
}

/* --- adopting --- */

static int copy_contents(struct fs *fs, struct file *in, struct file *out, struct err *err)
{
    uint8_t *bytes = mem_alloc(COPY_BYTES);
    size_t got = 1;
    int code = 0;
    for (uint64_t at = 0; !code && got; at += got) {
        code = fs->pread(in, bytes, COPY_BYTES, at, &got, err);
        if (!code && got) code = fs->pwritev(out, &(struct iovec){bytes, got}, 1, at, err);
    }
    mem_free(bytes);
    return code ? code : fs->sync(out, err);
}

static int copy_file(struct fs *fs, const char *from, const char *to, struct err *err)
{
    struct file *in, *out;
    int code = fs->open(fs, from, FS_READ_ONLY, &in, err);
    if (code) return code;
    code = fs->open(fs, to, FS_CREATE | FS_TRUNCATE | FS_BULK, &out, err);
    if (!code) {
        code = copy_contents(fs, in, out, err);
        fs->close(out);
    }
    fs->close(in);
    return code;
}

static int link_or_copy(struct fs *fs, const char *from, const char *to, struct err *err)
{
    int code = fs->link(fs, from, to, err);
    return code == ERR_REFUSED ? copy_file(fs, from, to, err) : code;
}

int base_folder_adopt(const struct base_folder *f, uint32_t timeline, const struct manifest *m, const char *directory,
                      struct err *err)
{
    char from[STORE_PATH_MAX], to[STORE_PATH_MAX];
    struct store view = view_of(f->fs, directory, STAGED_PREFIX);
    struct buf manifest = {0};
    bool replaced;
    int code = staged_recover(f->fs, directory, err);
    join_path(f, adopting_name, to);
    if (!code && base_file_count(m)) code = fs_write_file(f->fs, to, slice_str("\n"), err);
    for (uint32_t place = 0; !code && place < base_file_count(m); place++) {
        complete_path(f, timeline, m, place, from);
        path_in(&view, m, place, m->lineage, to);
        code = link_or_copy(f->fs, from, to, err);
    }
    if (!code) code = f->fs->sync_dir(f->fs, directory, err);
    manifest_encode(m, &manifest);
    snprintf(to, sizeof to, "%s/" STAGED_PREFIX "manifest", view.directory);
    if (!code) code = fs_write_file(f->fs, to, buf_slice(&manifest), err);
    buf_close(&manifest);
    return code ? code : staged_adopt(f->fs, directory, &replaced, err);
}
