/* GET /manual/...: the website that ha/manual builds. The problems on the management page link to it. It is public, like the
 * page itself. */
#include <ctype.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "node/http/api/handlers.h"
#include "node/http/request/request.h"

/* The site's folder, relative to the program: in a build directory, and in the package, the tarball and the image. */
static const char *const site_folders[] = {"manual", "../share/warren/manual"};

static const struct {
    const char *suffix, *type;
} content_types[] = {
    {".html", "text/html; charset=utf-8"}, {".css", "text/css"},  {".js", "text/javascript"},
    {".json", "application/json"},         {".png", "image/png"}, {".svg", "image/svg+xml"},
};

/* The file is opened again for each block, so that slow clients hold no descriptors. */
struct download {
    char path[PATH_MAX];
    off_t offset;
};

static bool download_next(void *self, struct buf *out)
{
    struct download *d = self;
    int fd = open(d->path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return false;
    ssize_t size = pread(fd, buf_reserve(out, STREAM_BLOCK), STREAM_BLOCK, d->offset);
    close(fd);
    if (size <= 0) return false;
    out->size += (size_t)size;
    d->offset += size;
    return true;
}

static void download_close(void *self, bool gzip, uint64_t made, uint64_t sent)
{
    (void)gzip, (void)made, (void)sent;
    mem_free(self);
}

/* Writes the site's folder to `path`. Returns false if the site is not installed. */
static bool find_site(char path[PATH_MAX])
{
    char program[PATH_MAX] = {0};
    char *slash = readlink("/proc/self/exe", program, sizeof program - 1) < 0 ? NULL : strrchr(program, '/');
    if (!slash) return false;
    *slash = 0;
    for (size_t i = 0; i < sizeof site_folders / sizeof *site_folders; i++) {
        if (snprintf(path, PATH_MAX, "%s/%s/manual.css", program, site_folders[i]) >= PATH_MAX || access(path, R_OK) != 0) continue;
        *strrchr(path, '/') = 0;
        return true;
    }
    return false;
}

/* Appends a segment of the request's path. Returns false for one that could lead out of the site. */
static bool append_segment(char path[PATH_MAX], struct slice name)
{
    size_t used = strlen(path);
    if (!name.size || name.data[0] == '.' || used + 1 + name.size >= PATH_MAX) return false;
    for (size_t i = 0; i < name.size; i++)
        if (!isalnum(name.data[i]) && name.data[i] != '.' && name.data[i] != '-' && name.data[i] != '_') return false;
    snprintf(path + used, PATH_MAX - used, "/%.*s", (int)name.size, (const char *)name.data);
    return true;
}

static const char *content_type_of(const char *path)
{
    const char *suffix = strrchr(path, '.');
    for (size_t i = 0; suffix && i < sizeof content_types / sizeof *content_types; i++)
        if (!strcmp(suffix, content_types[i].suffix)) return content_types[i].type;
    return "text/plain; charset=utf-8";
}

void manual_file_get(struct request *r, struct answer *a)
{
    struct download found = {0};
    struct stat file;
    if (!find_site(found.path)) {
        answer_error(a, 404, "Object Not Found",
                     "The manual is not installed beside this node. In Warren's repository, ha/manual builds it from the folder docs.");
        return;
    }
    bool is_valid = true;
    for (size_t i = 0; i < HTTP_CAPTURES_MAX && r->captures[i].data; i++) is_valid = is_valid && append_segment(found.path, r->captures[i]);
    if (!is_valid || stat(found.path, &file) != 0 || !S_ISREG(file.st_mode)) {
        answer_not_found(a);
        return;
    }
    struct download *download = mem_alloc(sizeof *download);
    *download = found;
    a->page = true;
    a->content_type = content_type_of(found.path);
    a->stream = (struct stream_source){.self = download, .next = download_next, .close = download_close, .size = (uint64_t)file.st_size};
}
