/* Builds a listing while the bytes of the files pass by. */
#include "base/crc32.h"
#include "node/sites/backup/layout/sealed.h"

json_t *sealed_listing_create(void)
{
    return json_pack("{si s{s[]} s{}}", "format", SEALED_FORMAT, "index", "groups", "files");
}

static json_t *last_of(const json_t *list)
{
    return json_array_get(list, json_array_size(list) - 1);
}

static json_t *files_of_group(json_t *listing, uint32_t group)
{
    json_t *groups = json_object_get(json_object_get(listing, "index"), "groups");
    for (size_t i = 0; i < json_array_size(groups); i++)
        if (json_get_u64(json_array_get(groups, i), "group") == group)
            return json_object_get(json_array_get(groups, i), "files");
    json_array_append_new(groups, json_pack("{si s[]}", "group", (int)group, "files"));
    return json_object_get(last_of(groups), "files");
}

static void add_place(json_t *parts, const struct sealed_part *part)
{
    json_t *last = last_of(parts);
    json_t *size = json_array_get(last, PART_SIZE);
    json_int_t end = json_integer_value(json_array_get(last, PART_OFFSET)) + json_integer_value(size);
    if (slice_is(slice_json(json_array_get(last, PART_OBJECT)), part->object) && (uint64_t)end == part->offset)
        json_integer_set(size, json_integer_value(size) + (json_int_t)part->bytes.size);
    else
        json_array_append_new(
            parts, json_pack("[ssII]", "", part->object, (json_int_t)part->offset, (json_int_t)part->bytes.size));
}

void sealed_listing_add(json_t *listing, const struct sealed_part *part)
{
    json_t *places = json_object_get(listing, "files");
    json_t *files = files_of_group(listing, part->group);
    if (!json_array_size(files) || json_get_u64(last_of(files), "file") != part->file) {
        json_object_set_new(places, part->path, json_array());
        json_array_append_new(
            files, json_pack("{sI ss si si}", "file", (json_int_t)part->file, "path", part->path, "size", 0, "crc32", 0));
    }
    json_t *file = last_of(files);
    if (!part->bytes.size) return;
    uint32_t crc = (uint32_t)json_get_u64(file, "crc32");
    json_set_u64(file, "crc32", crc32_add(crc, part->bytes.data, part->bytes.size));
    json_set_u64(file, "size", json_get_u64(file, "size") + part->bytes.size);
    add_place(json_object_get(places, part->path), part);
}

void sealed_listing_finish(json_t *listing, json_t *index)
{
    json_object_set(index, "groups", json_object_get(json_object_get(listing, "index"), "groups"));
    json_object_set_new(listing, "index", index);
}

void sealed_listing_encode(json_t *listing, struct buf *out)
{
    json_t *index = json_object_get(listing, "index");
    json_set_u64(index, "checksum", backup_index_checksum(index));
    archive_put_json(out, listing);
}
