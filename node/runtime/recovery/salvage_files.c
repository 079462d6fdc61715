/* Moves the damaged files of a salvage aside, records its progress, and fills up segments. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "node/runtime/recovery/salvage.h"
#include "node/runtime/recovery/salvage_internal.h"
#include "replication/store/sole.h"
#include "replication/sys/checked_file.h"

void salvage_note_file(struct salvage *s, const char *field, const char *path)
{
    json_array_append_new(json_object_get(s->report, field),
                          json_slice(slice_str(path + strlen(s->settings->data_dir) + 1)));
}

int salvage_move_aside(struct salvage *s, const char *path)
{
    char to[2 * LAYOUT_PATH_MAX];
    salvage_note_file(s, "replaced", path);
    if (!*s->aside || !fs_exists(s->fs, path)) return 0;
    snprintf(to, sizeof to, "%s%s", s->aside, path + strlen(s->settings->data_dir));
    char *folder = mem_strndup(to, (size_t)(strrchr(to, '/') - to));
    int code = fs_make_folders(s->fs, folder, s->err);
    if (!code) code = s->fs->rename(s->fs, path, to, s->err);
    if (!code) code = s->fs->sync_dir(s->fs, folder, s->err);
    mem_free(folder);
    return code;
}

/* --- progress --- */

int salvage_write_progress(struct salvage *s)
{
    char path[LAYOUT_PATH_MAX];
    struct buf text = {0};
    snprintf(path, sizeof path, "%s/" SALVAGE_PROGRESS_NAME, s->settings->data_dir);
    buf_printf(&text, "%" PRIu64 "\n", s->last_named_queue);
    int code = checked_file_write(s->fs, path, buf_slice(&text), s->err);
    buf_close(&text);
    return code;
}

int salvage_read_progress(struct salvage *s)
{
    char path[LAYOUT_PATH_MAX];
    struct checked_text found;
    snprintf(path, sizeof path, "%s/" SALVAGE_PROGRESS_NAME, s->settings->data_dir);
    int code = checked_file_read(s->fs, path, &found, s->err);
    if (code) return code == ERR_NOT_FOUND ? 0 : code;
    s->last_named_queue = strtoull(found.text, NULL, 10);
    mem_free(found.text);
    s->is_resumed = s->has_lost_definitions = true;
    for (uint32_t id = 1; id < s->group_count; id++) salvage_find_unnamed(s, id);
    salvage_note_file(s, "replaced", path);
    return *s->aside ? fs_make_folders(s->fs, s->aside, s->err) : 0;
}

/* --- segments --- */

static void pad(void *arg, const char *path, uint64_t size)
{
    struct salvage *s = arg;
    struct file *file;
    salvage_note_file(s, "padded", path);
    if (!*s->aside || s->fs->open(s->fs, path, FS_CREATE, &file, &s->failure)) return;
    if (!s->fs->truncate(file, size, &s->failure)) s->fs->sync(file, &s->failure);
    s->fs->close(file);
}

static void remove_wrong_segment(void *arg, const char *path)
{
    struct salvage *s = arg;
    if (salvage_move_aside(s, path)) s->failure = *s->err;
    if (!*s->aside) salvage_note_file(s, "padded", path); /* A dry run does not find it missing afterwards. */
}

int salvage_segments(struct salvage *s, uint32_t group)
{
    const struct salvaged_group *g = &s->groups[group];
    int code = g->has_lost_checkpoint ? salvage_move_aside(s, g->directory) : 0;
    if (!code) code = fs_make_folders(s->fs, g->directory, s->err);
    if (code) return code;
    manifest_find_wrong_segments(s->fs, g->directory, &g->manifest, remove_wrong_segment, s);
    manifest_find_short_files(s->fs, g->directory, &g->manifest, pad, s);
    *s->err = s->failure;
    return s->err->code ? (int)s->err->code : s->fs->sync_dir(s->fs, g->directory, s->err);
}
