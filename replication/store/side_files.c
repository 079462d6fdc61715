#include "replication/store/side_files.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/buf.h"

enum { LINK_SUFFIX_SIZE = sizeof ".00000000-0000000000000000" - 1 };
static const char map_suffix[] = ".map";

static bool ends_with(const char *text, size_t size, const char *suffix)
{
    size_t suffix_size = strlen(suffix);
    return size >= suffix_size && !memcmp(text + size - suffix_size, suffix, suffix_size);
}

static bool is_owner(const char *name, size_t size)
{
    return ends_with(name, size, ".seg") || ends_with(name, size, ".data");
}

bool side_files_are_possible(const char *path)
{
    return is_owner(path, strlen(path));
}

bool side_name_parse(const char *name, struct side_name *side)
{
    const char *suffix = strrchr(name, '.');
    int end = 0;
    if (!suffix) return false;
    *side = (struct side_name){.owner_size = (size_t)(suffix - name), .is_link = strcmp(suffix, map_suffix) != 0};
    if (!is_owner(name, side->owner_size)) return false;
    if (!side->is_link) return true;
    int fields = sscanf(suffix, ".%8" SCNx32 "-%16" SCNx64 "%n", &side->link.at, &side->link.loan, &end);
    return fields == 2 && end == LINK_SUFFIX_SIZE && !suffix[end];
}

void side_map_path(const char *owner, char path[static SIDE_PATH_MAX])
{
    snprintf(path, SIDE_PATH_MAX, "%s%s", owner, map_suffix);
}

void side_link_path(const char *owner, struct link_name link, char path[static SIDE_PATH_MAX])
{
    snprintf(path, SIDE_PATH_MAX, "%s.%08" PRIx32 "-%016" PRIx64, owner, link.at, link.loan);
}

bool side_files_exist(struct fs *fs, const char *owner)
{
    char path[SIDE_PATH_MAX];
    if (!side_files_are_possible(owner)) return false;
    side_map_path(owner, path);
    return fs_exists(fs, path);
}

struct search {
    const char *owner; /* without its folder */
    struct buf *links;
};

static void collect_link(void *arg, const char *name)
{
    struct search *search = arg;
    struct side_name side;
    if (!strncmp(name, search->owner, strlen(search->owner)) && side_name_parse(name, &side) && side.is_link &&
        side.owner_size == strlen(search->owner))
        buf_put(search->links, &side.link, sizeof side.link);
}

/* Appends a struct link_name for each link. The folder is asked instead of the map, which may be damaged. */
static int list_links(struct fs *fs, const char *owner, struct buf *links, struct err *err)
{
    char folder[SIDE_PATH_MAX];
    const char *slash = strrchr(owner, '/');
    snprintf(folder, sizeof folder, "%.*s", slash ? (int)(slash - owner) : 1, slash ? owner : ".");
    return fs->list(fs, folder, collect_link, &(struct search){slash ? slash + 1 : owner, links}, err);
}

static struct link_name link_at(const struct buf *links, size_t offset)
{
    struct link_name link;
    memcpy(&link, links->data + offset, sizeof link);
    return link;
}

int side_files_remove(struct fs *fs, const char *owner, bool is_bulk, struct err *err)
{
    char path[SIDE_PATH_MAX];
    struct buf links = {0};
    if (!side_files_exist(fs, owner)) return 0;
    int code = list_links(fs, owner, &links, err);
    for (size_t at = 0; !code && at < links.size; at += sizeof(struct link_name)) {
        side_link_path(owner, link_at(&links, at), path);
        code = is_bulk ? fs_unlink_bulk(fs, path, err) : fs->unlink(fs, path, err);
    }
    buf_close(&links);
    side_map_path(owner, path);
    return code ? code : fs->unlink(fs, path, err);
}

int side_files_link(struct fs *fs, const char *from, const char *to, struct err *err)
{
    char old_path[SIDE_PATH_MAX];
    char new_path[SIDE_PATH_MAX];
    struct buf links = {0};
    if (!side_files_exist(fs, from)) return 0;
    side_map_path(from, old_path);
    side_map_path(to, new_path);
    int code = fs->link(fs, old_path, new_path, err);
    if (!code) code = list_links(fs, from, &links, err);
    for (size_t at = 0; !code && at < links.size; at += sizeof(struct link_name)) {
        side_link_path(from, link_at(&links, at), old_path);
        side_link_path(to, link_at(&links, at), new_path);
        code = fs->link(fs, old_path, new_path, err);
    }
    buf_close(&links);
    return code;
}
