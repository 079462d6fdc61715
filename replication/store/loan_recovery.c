/* Brings the side files of a store into line with its manifest, at startup. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "replication/store/store_internal.h"

enum { NAME_SIZE = 64 }; /* of a segment or stream segment, at most */

struct found_link {
    struct borrowing_file file;
    uint32_t file_size; /* of the borrowing file */
    struct link_name name;
    uint64_t size;
};

/* Returns the length that the manifest gives to the side file's owner, or 0 if it does not need that file. */
static uint32_t find_owner(const struct store *store, const char *name, const struct side_name *side,
                           struct borrowing_file *file)
{
    char owner[NAME_SIZE];
    uint32_t lineage = 0;
    uint32_t id = 0;
    *file = (struct borrowing_file){0};
    snprintf(owner, sizeof owner, "%.*s", (int)side->owner_size, name);
    if (run_number_of(owner, &file->number)) {
        const struct run *run = map_u64_get(&store->runs.by_number, file->number);
        return run && !run->retired ? run->size : 0;
    }
    if (sscanf(owner, "seg-%8" SCNx32 "-%8" SCNx32, &lineage, &id) != 2 || lineage != store->lineage) return 0;
    const struct segment *segment = segment_find(store, id);
    if (segment) *file = (struct borrowing_file){id, segment->identity, true};
    return segment ? segment->size : 0;
}

/* The cut needs no sync, because a manifest that names more of the file syncs the map first. */
static int cut_map(struct fs *fs, const char *path, uint32_t size, struct err *err)
{
    struct file *map;
    uint64_t count = 0;
    int code = fs->open(fs, path, 0, &map, err);
    if (code) return code;
    code = extent_map_cut(fs, map, size, &count, err);
    fs->close(map);
    return code;
}

static int measure(struct fs *fs, const char *path, uint64_t *size, struct err *err)
{
    struct file *file;
    int code = fs->open(fs, path, FS_READ_ONLY, &file, err);
    if (code) return code;
    code = fs->size(file, size, err);
    fs->close(file);
    return code;
}

/* Appends a struct found_link to `links` if the file is a link that stays. */
static int recover_file(const struct store *store, const char *name, struct buf *links, struct err *err)
{
    struct fs *fs = store->mapped.inner;
    char path[STORE_PATH_MAX + SIDE_PATH_MAX];
    struct side_name side;
    struct found_link link = {0};
    if (!side_name_parse(name, &side)) return 0;
    snprintf(path, sizeof path, "%s/%s", store->directory, name);
    link.file_size = find_owner(store, name, &side, &link.file);
    if (side.link.at >= link.file_size) return fs->unlink(fs, path, err);
    if (!side.is_link) return link.file.is_segment ? 0 : cut_map(fs, path, link.file_size, err);
    link.name = side.link;
    int code = measure(fs, path, &link.size, err);
    if (!code) buf_put(links, &link, sizeof link);
    return code;
}

static bool is_same_file(const struct found_link *a, const struct found_link *b)
{
    return a->file.is_segment == b->file.is_segment && a->file.number == b->file.number;
}

static int by_file_and_offset(const void *left, const void *right)
{
    const struct found_link *a = left;
    const struct found_link *b = right;
    if (a->file.is_segment != b->file.is_segment) return a->file.is_segment ? 1 : -1;
    if (a->file.number != b->file.number) return a->file.number < b->file.number ? -1 : 1;
    return a->name.at < b->name.at ? -1 : a->name.at > b->name.at;
}

/* Reading all maps would delay the start, so a link counts with all bytes up to the next one. */
static void list_loans(struct loans *loans, struct found_link *links, size_t count)
{
    if (count) qsort(links, count, sizeof *links, by_file_and_offset);
    for (size_t i = 0; i < count; i++) {
        const struct found_link *link = &links[i];
        struct loan *loan = loans_open(loans, link->name.loan);
        struct borrower *borrower = loan_add_borrower(loan, link->file, link->name.at);
        borrower->end = i + 1 < count && is_same_file(link, link + 1) ? link[1].name.at : link->file_size;
        borrower->bytes = borrower->end - borrower->at;
        loan->file_size = link->size;
    }
    loans->figures.recovered_links += count;
}

int loans_recover(struct store *store, struct err *err)
{
    struct fs *fs = store->mapped.inner;
    struct buf names = {0};
    struct buf links = {0};
    int code = fs->list(fs, store->directory, fs_collect_name, &names, err);
    for (size_t at = 0; !code && at < names.size; at += strlen((char *)names.data + at) + 1)
        code = recover_file(store, (char *)names.data + at, &links, err);
    if (!code) list_loans(&store->loans, (struct found_link *)(void *)links.data, links.size / sizeof(struct found_link));
    buf_close(&names);
    buf_close(&links);
    return code;
}
