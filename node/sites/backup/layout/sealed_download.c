/* Downloads the objects that a listing names, and writes their bytes into the files. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/uio.h>

#include "node/sites/backup/layout/sealed.h"

#define GROUPS_FOLDER "groups/"
#define LOWER_CASE_AND_DIGITS "abcdefghijklmnopqrstuvwxyz0123456789"

enum { PATH_SIZE = 4096, GROUP_DIGITS_MAX = 4 };

struct download {
    struct sealed_download *options;
    json_t *objects;        /* the names, in the order of their use. Neighbouring parts share one entry. */
    size_t read, announced; /* how many of them */
    struct buf content;     /* of the last one that was read */
    bool is_damaged;        /* That one could not be read. */
};

/* --- the listing --- */

/* Returns false unless the path has the form groups/GROUP/NAME, which cannot leave the folder. */
static bool read_path(const char *path, uint32_t *group)
{
    if (strlen(path) > BACKUP_PATH_MAX || strncmp(path, GROUPS_FOLDER, strlen(GROUPS_FOLDER)) != 0) return false;
    path += strlen(GROUPS_FOLDER);
    size_t digits = strspn(path, "0123456789");
    if (!digits || digits > GROUP_DIGITS_MAX || path[digits] != '/') return false;
    *group = (uint32_t)strtoul(path, NULL, 10);
    const char *name = path + digits + 1;
    return *group < SITE_GROUPS_MAX && islower((unsigned char)*name) && !name[strspn(name, LOWER_CASE_AND_DIGITS "-.")];
}

static bool is_wanted(const struct download *d, const char *path)
{
    uint32_t group;
    return read_path(path, &group) && (!d->options->groups || d->options->groups[group]);
}

static bool is_size(const json_t *value)
{
    return json_is_integer(value) && json_integer_value(value) >= 0 && json_integer_value(value) <= UINT32_MAX;
}

static bool is_valid_part(const json_t *part)
{
    const json_t *name = json_array_get(part, PART_OBJECT);
    size_t size = json_string_length(name);
    if (!size || size >= ARCHIVE_NAME_SIZE || strspn(json_string_value(name), LOWER_CASE_AND_DIGITS "-/") != size)
        return false;
    return json_array_size(part) == PART_OFFSET ||
           (is_size(json_array_get(part, PART_OFFSET)) && is_size(json_array_get(part, PART_SIZE)));
}

static int list_objects(struct download *d, json_t *files, struct err *err)
{
    const char *path;
    json_t *parts;
    const json_t *previous = NULL;
    json_object_foreach(files, path, parts)
    {
        bool is_valid = read_path(path, &(uint32_t){0}) && json_is_array(parts);
        for (size_t i = 0; is_valid && i < json_array_size(parts); i++) {
            json_t *name = json_array_get(json_array_get(parts, i), PART_OBJECT);
            is_valid = is_valid_part(json_array_get(parts, i));
            if (!is_valid || !is_wanted(d, path) || json_equal(name, previous)) continue;
            json_array_append(d->objects, name);
            previous = name;
        }
        if (!is_valid) return (int)err_set(err, ERR_FORMAT, "the list of the files has a malformed entry");
    }
    return 0;
}

/* --- objects --- */

static const char *name_at(const struct download *d, size_t at)
{
    return json_string_value(json_array_get(d->objects, at));
}

/* Returns whether two names differ only in their last number, which is one higher in the second. */
static bool follows(const char *name, const char *next)
{
    size_t stem = strlen(name);
    while (stem && isdigit((unsigned char)name[stem - 1])) stem--;
    return next && !strncmp(name, next, stem) && strtoull(name + stem, NULL, 10) + 1 == strtoull(next + stem, NULL, 10);
}

/* A single object is announced too, or else an earlier announcement could make the store read beyond it. */
static void announce(struct download *d)
{
    struct archive_store *store = d->options->store;
    if (!store->prefetch || d->announced > d->read) return;
    do d->announced++;
    while (follows(name_at(d, d->announced - 1), name_at(d, d->announced)));
    store->prefetch(store, name_at(d, d->read), d->announced - d->read);
}

static int read_object(struct download *d, const char *name, struct err *err)
{
    struct sealed_download *o = d->options;
    if (d->read && !strcmp(name, name_at(d, d->read - 1))) return 0;
    announce(d);
    buf_clear(&d->content);
    int code = o->store->get(o->store, name, &d->content, err);
    if (code && !strstr(err->text, name)) err_wrap(err, "%s", name);
    d->is_damaged = o->problems && (code == ERR_NOT_FOUND || code == ERR_CORRUPT);
    if (d->is_damaged) json_array_append_new(o->problems, archive_string(slice_str(err->text)));
    o->bytes += d->content.size;
    d->read++;
    if (o->progress) o->progress(o->arg, d->read, json_array_size(d->objects));
    return d->is_damaged ? 0 : code;
}

/* --- files --- */

/* Writes a part at `position`, and advances that. */
static int write_part(struct download *d, const json_t *part, struct file *file, uint64_t *position, struct err *err)
{
    const char *name = json_string_value(json_array_get(part, PART_OBJECT));
    int code = read_object(d, name, err);
    if (code) return code;
    uint64_t offset = (uint64_t)json_integer_value(json_array_get(part, PART_OFFSET));
    uint64_t size = (uint64_t)json_integer_value(json_array_get(part, PART_SIZE));
    if (json_array_size(part) == PART_OFFSET) size = d->is_damaged ? SEALED_PART_SIZE : d->content.size;
    *position += size;
    if (*position > UINT32_MAX) return (int)err_set(err, ERR_FORMAT, "the list of the files has one that is too large");
    if (d->is_damaged || !size) return 0;
    if (offset + size > d->content.size)
        return (int)err_set(err, ERR_CORRUPT, "the object %s is shorter than the list of the files says", name);
    return d->options->fs->pwritev(file, &(struct iovec){d->content.data + offset, size}, 1, *position - size, err);
}

/* Creates the folders in `path` behind its first `known` bytes. */
static int make_folders(struct fs *fs, char *path, size_t known, struct err *err)
{
    for (char *slash = path + known; (slash = strchr(slash + 1, '/'));) {
        *slash = '\0';
        int code = fs->mkdir(fs, path, err);
        *slash = '/';
        if (code && code != ERR_EXISTS) return code;
    }
    return 0;
}

static int write_file(struct download *d, const char *relative_path, const json_t *parts, struct err *err)
{
    struct fs *fs = d->options->fs;
    char path[PATH_SIZE];
    struct file *file;
    uint64_t position = 0;
    if (snprintf(path, sizeof path, "%s/%s", d->options->folder, relative_path) >= PATH_SIZE)
        return (int)err_set(err, ERR_INVALID, "the path of the folder is too long");
    int code = make_folders(fs, path, strlen(d->options->folder), err);
    if (!code) code = fs->open(fs, path, FS_CREATE, &file, err);
    if (code) return code;
    for (size_t i = 0; !code && i < json_array_size(parts); i++)
        code = write_part(d, json_array_get(parts, i), file, &position, err);
    fs->close(file);
    return code;
}

int sealed_download(struct sealed_download *options, struct slice text, struct err *err)
{
    struct download d = {options, json_array()};
    json_t *listing = json_loadb(text.size ? (const char *)text.data : "", text.size, JSON_ALLOW_NUL, NULL);
    json_t *files = json_object_get(listing, "files");
    json_t *parts;
    const char *path;
    int code;
    if (json_get_u64(listing, "format") > SEALED_FORMAT)
        code = (int)err_set(err, ERR_VERSION, "it was written by a newer version of Warren; install that version");
    else if (!json_is_object(files)) code = (int)err_set(err, ERR_FORMAT, "the list of the files is malformed");
    else code = list_objects(&d, files, err);
    json_object_foreach(files, path, parts)
    {
        if (!code && is_wanted(&d, path)) code = write_file(&d, path, parts, err);
    }
    buf_close(&d.content);
    json_decref(d.objects);
    json_decref(listing);
    return code;
}
