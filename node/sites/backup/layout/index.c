#include "node/sites/backup/layout/index.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <zlib.h>

#include "base/buf.h"
#include "base/mem.h"
#include "replication/cluster/placement.h"
#include "router/cluster_identity.h"
#include "router/site.h"

/* --- the checksum ---
 *
 * It covers the text that Python's json.dumps() writes with sorted keys and without spaces. Jansson escapes characters
 * differently, so the text is produced here. */

static void put_escaped(struct buf *out, uint32_t code_point)
{
    static const char special[] = "\"\\\b\f\n\r\t", letters[] = "\"\\bfnrt";
    const char *found = code_point && code_point < 0x80 ? strchr(special, (int)code_point) : NULL;
    if (found) buf_printf(out, "\\%c", letters[found - special]);
    else if (code_point >= ' ' && code_point <= '~') buf_put_u8(out, (uint8_t)code_point);
    else if (code_point < 0x10000) buf_printf(out, "\\u%04x", code_point);
    else buf_printf(out, "\\u%04x\\u%04x", 0xd7c0 + (code_point >> 10), 0xdc00 + (code_point & 0x3ff));
}

/* Jansson has checked that `text` is UTF-8. */
static void put_string(struct buf *out, struct slice text)
{
    buf_put_u8(out, '"');
    for (size_t at = 0; at < text.size;) {
        uint8_t first = text.data[at++];
        unsigned more = (first >= 0xc0) + (first >= 0xe0) + (first >= 0xf0);
        uint32_t code_point = more ? first & (0x3fu >> more) : first;
        for (; more; more--) code_point = code_point << 6 | (text.data[at++] & 0x3f);
        put_escaped(out, code_point);
    }
    buf_put_u8(out, '"');
}

static int compare_keys(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void put_value(struct buf *out, const json_t *value);

static void put_object(struct buf *out, const json_t *object, const char *omitted_key)
{
    const char **keys = mem_alloc((json_object_size(object) + 1) * sizeof *keys), *key;
    const json_t *value;
    size_t count = 0;
    json_object_foreach((json_t *)object, key, value) if (!omitted_key || strcmp(key, omitted_key) != 0) keys[count++] =
        key;
    qsort(keys, count, sizeof *keys, compare_keys);
    buf_put_u8(out, '{');
    for (size_t i = 0; i < count; i++) {
        if (i) buf_put_u8(out, ',');
        put_string(out, slice_str(keys[i]));
        buf_put_u8(out, ':');
        put_value(out, json_object_get(object, keys[i]));
    }
    buf_put_u8(out, '}');
    mem_free(keys);
}

/* The parser limits the depth. An index has no fractions, so one counts as null and fails the checksum. */
static void put_value(struct buf *out, const json_t *value)
{
    if (json_is_object(value)) {
        put_object(out, value, NULL);
    } else if (json_is_array(value)) {
        buf_put_u8(out, '[');
        for (size_t i = 0; i < json_array_size(value); i++) {
            if (i) buf_put_u8(out, ',');
            put_value(out, json_array_get(value, i));
        }
        buf_put_u8(out, ']');
    } else if (json_is_string(value)) {
        put_string(out, slice_of(json_string_value(value), json_string_length(value)));
    } else if (json_is_integer(value)) {
        buf_printf(out, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
    } else {
        buf_printf(out, "%s", json_is_true(value) ? "true" : json_is_false(value) ? "false" : "null");
    }
}

uint32_t backup_index_checksum(const json_t *json)
{
    struct buf text = {0};
    put_object(&text, json, "checksum");
    uint32_t checksum = (uint32_t)crc32_z(0, text.data, text.size);
    buf_close(&text);
    return checksum;
}

/* --- writing --- */

json_t *backup_index_create(const struct topology *t, uint32_t group_count, const struct archived_cut *cut)
{
    struct cluster_identity identity;
    cluster_identity_read(t, CLUSTER_NAME_DEFAULT, &identity);
    json_t *index =
        json_pack("{si ss so so s[]}", "format", BACKUP_FORMAT, "cluster_id", identity.id, "cluster_name",
                  archive_string(slice_str(identity.name)), "cut", json_sprintf("%" PRIu64, cut->id), "groups");
    json_set_u64(index, "timeline", cut->timeline);
    json_set_u64(index, "taken_at_ms", cut->wall_ms);
    json_set_u64(index, "level", topology_level(t));
    json_set_u64(index, "group_count", group_count);
    json_set_u64(index, "spares", cut->spares);
    archived_cut_put_lost(cut, index);
    return index;
}

struct backup_path backup_store_path(uint32_t group, const struct manifest *m, uint32_t file)
{
    struct backup_path path;
    if (file & BACKUP_STREAM_FILE)
        snprintf(path.text, sizeof path.text, "groups/%u/run-%016" PRIx64 ".%s", group,
                 manifest_run(m, (file - BACKUP_STREAM_FILE) / 2).number, file % 2 ? "data" : "index");
    else if (file)
        snprintf(path.text, sizeof path.text, "groups/%u/seg-%08" PRIx32 "-%08" PRIx32 ".seg", group, m->lineage, file);
    else snprintf(path.text, sizeof path.text, "groups/%u/manifest", group);
    return path;
}

/* --- fields --- */

static int invalid(const char *key, struct err *err)
{
    return (int)err_set(err, ERR_FORMAT, "the key '%s' is missing or invalid", key);
}

static int read_number(const json_t *object, const char *key, uint64_t max, uint64_t *number, struct err *err)
{
    const json_t *value = json_object_get(object, key);
    *number = (uint64_t)json_integer_value(value);
    return json_is_integer(value) && json_integer_value(value) >= 0 && *number <= max ? 0 : invalid(key, err);
}

static bool is_decimal(const json_t *value)
{
    size_t size = json_string_length(value);
    return size && strspn(json_string_value(value), "0123456789") == size;
}

/* Returns true if no part of the path is empty, "." or "..". */
static bool stays_inside(const json_t *value)
{
    const char *path = json_string_value(value);
    if (!path || json_string_length(value) > BACKUP_PATH_MAX || strlen(path) != json_string_length(value)) return false;
    for (;; path++) {
        size_t size = strcspn(path, "/");
        if (size <= 2 && strspn(path, ".") == size) return false;
        path += size;
        if (!*path) return true;
    }
}

static int read_file(const json_t *json, struct backup_file *file, struct err *err)
{
    uint64_t number, crc;
    const json_t *path = json_object_get(json, "path");
    int code = read_number(json, "file", UINT32_MAX, &number, err);
    if (!code) code = read_number(json, "size", UINT32_MAX, &file->size, err);
    if (!code) code = read_number(json, "crc32", UINT32_MAX, &crc, err);
    if (code) return code;
    if (!stays_inside(path))
        return (int)err_set(err, ERR_FORMAT, "file %u does not have a relative path inside the folder",
                            (unsigned)number);
    file->number = (uint32_t)number;
    file->crc32 = (uint32_t)crc;
    file->path = json_string_value(path);
    return 0;
}

static int compare_files(const void *a, const void *b)
{
    uint32_t left = ((const struct backup_file *)a)->number, right = ((const struct backup_file *)b)->number;
    return left < right ? -1 : left > right;
}

static int read_files(const json_t *files, struct backup_group *group, struct err *err)
{
    if (!json_array_size(files)) return invalid("files", err);
    group->file_count = json_array_size(files);
    group->files = mem_zalloc(group->file_count * sizeof *group->files);
    for (size_t i = 0; i < group->file_count; i++)
        if (read_file(json_array_get(files, i), &group->files[i], err)) return ERR_FORMAT;
    qsort(group->files, group->file_count, sizeof *group->files, compare_files);
    if (group->files[0].number != BACKUP_MANIFEST_FILE) return (int)err_set(err, ERR_FORMAT, "it has no manifest");
    for (size_t i = 1; i < group->file_count; i++)
        if (group->files[i].number == group->files[i - 1].number)
            return (int)err_set(err, ERR_FORMAT, "file %u is listed twice", group->files[i].number);
    return 0;
}

static int read_lost_groups(struct backup_index *index, struct err *err)
{
    const json_t *lost = json_object_get(index->json, "lost_groups");
    if (lost && !json_array_size(lost)) return invalid("lost_groups", err);
    for (size_t i = 0; i < json_array_size(lost); i++) {
        json_int_t id = json_integer_value(json_array_get(lost, i));
        if (id < 1 || id >= index->group_count) return invalid("lost_groups", err);
        index->groups[id].is_lost = true;
    }
    return 0;
}

static int read_groups(struct backup_index *index, uint64_t spares, struct err *err)
{
    const json_t *groups = json_object_get(index->json, "groups");
    uint32_t first_spare = index->group_count - PLACEMENT_SPARE_GROUPS;
    for (size_t i = 0; i < json_array_size(groups); i++) {
        const json_t *json = json_array_get(groups, i);
        uint64_t id;
        if (read_number(json, "group", index->group_count - 1, &id, err)) return ERR_FORMAT;
        if (index->groups[id].file_count)
            return (int)err_set(err, ERR_FORMAT, "Raft group %u is listed twice", (unsigned)id);
        if (read_files(json_object_get(json, "files"), &index->groups[id], err))
            return (int)err_wrap(err, "Raft group %u", (unsigned)id);
    }
    for (uint32_t id = 0; id < index->group_count; id++) {
        bool is_expected = !index->groups[id].is_lost && (id < first_spare || (spares >> (id - first_spare) & 1));
        if (is_expected != (index->groups[id].file_count > 0))
            return (int)err_set(err, ERR_FORMAT, "Raft group %u is %s", id, is_expected ? "missing" : "not expected");
    }
    return 0;
}

/* The format comes first, because a later one may have another kind of checksum. */
static int check_envelope(const json_t *json, struct err *err)
{
    uint64_t format, checksum, level;
    if (read_number(json, "format", UINT32_MAX, &format, err)) return ERR_FORMAT;
    if (format != BACKUP_FORMAT)
        return (int)err_set(err, ERR_VERSION,
                            "the backup has format %u, but this version of Warren reads format %d; install a newer "
                            "version",
                            (unsigned)format, BACKUP_FORMAT);
    if (read_number(json, "checksum", UINT32_MAX, &checksum, err)) return ERR_FORMAT;
    if (checksum != backup_index_checksum(json))
        return (int)err_set(err, ERR_CORRUPT, "its checksum is wrong: the index is damaged or has been edited");
    if (read_number(json, "level", UINT16_MAX, &level, err)) return ERR_FORMAT;
    if (level > LEVEL_NOW)
        return (int)err_set(err, ERR_VERSION,
                            "the backup has feature level %u, but this version of Warren supports only level %d; "
                            "install a newer version",
                            (unsigned)level, LEVEL_NOW);
    return 0;
}

static int read_index(struct backup_index *index, struct err *err)
{
    const json_t *json = index->json;
    uint64_t timeline, group_count, spares;
    int code = check_envelope(json, err);
    if (!code) code = read_number(json, "timeline", UINT32_MAX, &timeline, err);
    if (!code) code = read_number(json, "taken_at_ms", INT64_MAX, &index->taken_at_ms, err);
    if (!code) code = read_number(json, "spares", (1u << PLACEMENT_SPARE_GROUPS) - 1, &spares, err);
    if (!code) code = read_number(json, "group_count", SITE_GROUPS_MAX, &group_count, err);
    if (code) return code;
    if (group_count < 2 + PLACEMENT_SPARE_GROUPS) return invalid("group_count", err);
    if (!is_decimal(json_object_get(json, "cut"))) return invalid("cut", err);
    index->group_count = (uint32_t)group_count;
    index->groups = mem_zalloc(group_count * sizeof *index->groups);
    code = read_lost_groups(index, err);
    return code ? code : read_groups(index, spares, err);
}

int backup_index_decode(struct backup_index *index, struct slice text, struct err *err)
{
    static const char byte_order_mark[3] = "\xef\xbb\xbf";
    json_error_t error;
    *index = (struct backup_index){0};
    if (text.size >= sizeof byte_order_mark && !memcmp(text.data, byte_order_mark, sizeof byte_order_mark))
        text = slice_of(text.data + sizeof byte_order_mark, text.size - sizeof byte_order_mark);
    index->json = json_loadb(text.size ? (const char *)text.data : "", text.size,
                             JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
    if (!index->json) return (int)err_set(err, ERR_FORMAT, "it is not valid JSON (line %d)", error.line);
    int code = read_index(index, err);
    if (code) backup_index_close(index);
    return code;
}

void backup_index_close(struct backup_index *index)
{
    for (uint32_t id = 0; id < index->group_count; id++) mem_free(index->groups[id].files);
    mem_free(index->groups);
    json_decref(index->json);
    *index = (struct backup_index){0};
}

json_t *backup_index_describe(const struct backup_index *index)
{
    static const char *const keys[] = {"cluster_id", "cluster_name", "cut", "timeline", "taken_at_ms", "level"};
    json_t *description = json_object();
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        json_t *value = json_object_get(index->json, keys[i]);
        json_object_set(description, keys[i], value ? value : json_null());
    }
    return description;
}

const struct backup_file *backup_group_file(const struct backup_group *group, uint32_t number)
{
    struct backup_file key = {.number = number};
    return group->file_count ? bsearch(&key, group->files, group->file_count, sizeof key, compare_files) : NULL;
}
