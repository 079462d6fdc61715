#include "node/sites/archive/objects/download_cache.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/map.h"
#include "base/mem.h"
#include "node/sites/archive/objects/seal.h"

#define FILE_NAME "objects"
#define KEPT_PREFIX "data/"

enum { OBJECTS_MAX = 4 << 20 }; /* This bounds the index, which takes about 64 bytes of memory for each object. */

/* A record is this header, followed by the sealed object. A hash can stand for the name, because the seal covers the
 * name itself: a collision only causes a download. */
struct record_header {
    uint64_t name_hash;
    uint32_t size;
    uint32_t checksum; /* of the two fields above */
};

struct extent {
    uint64_t offset;
    uint32_t size;
};

struct download_cache {
    int fd;
    uint64_t size_bytes, size_max_bytes;
    struct map_u64 index; /* from the hash of a name to its struct extent */
};

static uint32_t checksum_of(const struct record_header *header)
{
    return (uint32_t)hash_bytes(header, offsetof(struct record_header, checksum), 0);
}

/* Adds the record that begins at `size_bytes` to the index, and moves past it. */
static void index_record(struct download_cache *cache, const struct record_header *header)
{
    struct extent *extent = mem_alloc(sizeof *extent);
    *extent = (struct extent){cache->size_bytes + sizeof *header, header->size};
    mem_free(map_u64_set(&cache->index, header->name_hash, extent));
    cache->size_bytes = extent->offset + extent->size;
}

/* Indexes the complete records, and cuts off the rest. Returns false if the file cannot be used. */
static bool scan(struct download_cache *cache)
{
    struct stat status;
    struct record_header header;
    if (fstat(cache->fd, &status)) return false;
    while (cache->index.count < OBJECTS_MAX &&
           pread(cache->fd, &header, sizeof header, (off_t)cache->size_bytes) == sizeof header) {
        if (header.checksum != checksum_of(&header) || header.size > SEAL_OBJECT_MAX) break;
        if (cache->size_bytes + sizeof header + header.size > (uint64_t)status.st_size) break;
        index_record(cache, &header);
    }
    return !ftruncate(cache->fd, (off_t)cache->size_bytes);
}

struct download_cache *download_cache_open(const char *folder, uint64_t size_max_bytes)
{
    char path[PATH_MAX];
    if (snprintf(path, sizeof path, "%s/" FILE_NAME, folder) >= PATH_MAX) return NULL;
    int fd = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0) return NULL;
    struct download_cache *cache = mem_alloc(sizeof *cache);
    *cache = (struct download_cache){.fd = fd, .size_max_bytes = size_max_bytes};
    /* warrenctl locks the folder, but if it is killed, its warrend may still be appending when the next one starts. */
    if (!flock(fd, LOCK_EX | LOCK_NB) && scan(cache)) return cache;
    download_cache_close(cache);
    return NULL;
}

void download_cache_close(struct download_cache *cache)
{
    if (!cache) return;
    size_t at = 0;
    uint64_t name_hash;
    for (struct extent *extent; (extent = map_u64_next(&cache->index, &at, &name_hash));) mem_free(extent);
    map_u64_close(&cache->index);
    close(cache->fd);
    mem_free(cache);
}

bool download_cache_read(const struct download_cache *cache, const char *name, struct buf *sealed)
{
    const struct extent *extent = cache ? map_u64_get(&cache->index, hash_slice(slice_str(name))) : NULL;
    if (!extent || !extent->size) return false; /* A sealed object is never empty. */
    if (pread(cache->fd, buf_reserve(sealed, extent->size), extent->size, (off_t)extent->offset) != extent->size)
        return false;
    sealed->size += extent->size;
    return true;
}

void download_cache_write(struct download_cache *cache, const char *name, struct slice sealed)
{
    if (!cache || strncmp(name, KEPT_PREFIX, strlen(KEPT_PREFIX)) != 0 || sealed.size > SEAL_OBJECT_MAX) return;
    struct record_header header = {.name_hash = hash_slice(slice_str(name)), .size = (uint32_t)sealed.size};
    size_t record_size = sizeof header + sealed.size;
    if (cache->size_bytes + record_size > cache->size_max_bytes || cache->index.count >= OBJECTS_MAX) return;
    header.checksum = checksum_of(&header);
    struct iovec parts[] = {{&header, sizeof header}, {(void *)sealed.data, sealed.size}};
    if (pwritev(cache->fd, parts, 2, (off_t)cache->size_bytes) == (ssize_t)record_size) index_record(cache, &header);
    else cache->size_max_bytes = 0; /* The disk is probably full. The next scan cuts off the incomplete record. */
}
