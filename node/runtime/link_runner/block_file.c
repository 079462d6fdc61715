#include "node/runtime/link_runner/block_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/crc32.h"
#include "base/mem.h"
#include "node/runtime/shard/node.h"
#include "node/system/logger/logger.h"
#include "replication/sys/fs.h"

enum {
    DISK_PART = 8, /* The file takes at most this part of the space that is free above the disk alarm's limit. */
    RETRY_MS = 10000,
};

struct block_file {
    struct block_store store;
    struct node *node;
    int fd;              /* -1 while there is no file */
    uint32_t *checksums; /* by slot */
    size_t slot_count, slot_capacity;
    uint32_t *free_slots; /* a stack, of which the lowest `hole_count` take no disk space */
    size_t free_count, free_capacity, hole_count;
    uint64_t retry_ms;
    bool has_written; /* since the last tick */
};

static off_t offset_of(size_t slot)
{
    return (off_t)slot * LINK_BLOCK_BYTES;
}

static bool has_space(const struct block_file *f)
{
    struct err err;
    uint64_t free_bytes, bytes = (uint64_t)offset_of(f->slot_count - f->hole_count + 1);
    return !node_limit_any(f->node, NODE_LIMIT_DISK_NEAR) &&
           !fs_posix()->free_bytes(fs_posix(), node_settings(f->node)->data_dir, &free_bytes, &err) &&
           free_bytes >= node_limit_any(f->node, NODE_LIMIT_DISK) + DISK_PART * bytes;
}

static bool create_file(struct block_file *f)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/unread-links.tmp", node_settings(f->node)->data_dir);
    f->fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    return f->fd >= 0 && !unlink(path);
}

static bool stop_writing(struct block_file *f, int error)
{
    f->store.can_write = false;
    f->retry_ms = node_uptime_ms(f->node) + RETRY_MS;
    logger_printf(node_settings(f->node)->logger, LOG_WARN, -1,
                  "node spill_failed error=\"%s\" action=\"shovels and federation links take one large message at a "
                  "time; free disk space\"",
                  strerror(error));
    return false;
}

static bool write_block(struct block_store *store, struct slice bytes, uint32_t *slot)
{
    struct block_file *f = (struct block_file *)store;
    CHECK(bytes.size <= LINK_BLOCK_BYTES);
    if (f->free_count == f->hole_count && !has_space(f)) return stop_writing(f, ENOSPC);
    if (f->fd < 0 && !create_file(f)) return stop_writing(f, errno);
    *slot = f->free_count ? f->free_slots[f->free_count - 1] : (uint32_t)f->slot_count;
    ssize_t written = pwrite(f->fd, bytes.data, bytes.size, offset_of(*slot));
    if (written != (ssize_t)bytes.size) return stop_writing(f, written < 0 ? errno : ENOSPC);
    if (f->free_count) f->free_count--;
    else f->checksums = mem_grow(f->checksums, &f->slot_capacity, ++f->slot_count, sizeof *f->checksums);
    if (f->hole_count > f->free_count) f->hole_count = f->free_count;
    f->checksums[*slot] = crc32_add(0, bytes.data, bytes.size);
    f->has_written = true;
    return true;
}

static void read_block(struct block_store *store, uint32_t slot, uint8_t *to, size_t size)
{
    const struct block_file *f = (struct block_file *)store;
    bool is_temporary_file_intact =
        pread(f->fd, to, size, offset_of(slot)) == (ssize_t)size && crc32_add(0, to, size) == f->checksums[slot];
    CHECK(is_temporary_file_intact);
}

static void remove_block(struct block_store *store, uint32_t slot)
{
    struct block_file *f = (struct block_file *)store;
    f->free_slots = mem_grow(f->free_slots, &f->free_capacity, f->free_count + 1, sizeof *f->free_slots);
    f->free_slots[f->free_count++] = slot;
}

struct block_store *block_file_open(struct node *node)
{
    struct block_file *f = mem_alloc(sizeof *f);
    *f = (struct block_file){
        .store = {.can_write = true, .write = write_block, .read = read_block, .remove = remove_block},
        .node = node,
        .fd = -1};
    return &f->store;
}

static void close_file(struct block_file *f)
{
    if (f->fd >= 0) close(f->fd);
    f->fd = -1;
    f->slot_count = f->free_count = f->hole_count = 0;
}

void block_file_close(struct block_store *store)
{
    struct block_file *f = (struct block_file *)store;
    close_file(f);
    mem_free(f->checksums);
    mem_free(f->free_slots);
    mem_free(f);
}

/* A file system without holes gets the space back when the file is empty. */
static void free_space(struct block_file *f)
{
    if (f->free_count == f->slot_count) close_file(f);
    while (f->hole_count < f->free_count && !fallocate(f->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                                       offset_of(f->free_slots[f->hole_count]), LINK_BLOCK_BYTES))
        f->hole_count++;
}

void block_file_tick(struct block_store *store)
{
    struct block_file *f = (struct block_file *)store;
    if (!f->has_written) free_space(f);
    f->has_written = false;
    if (!store->can_write && node_uptime_ms(f->node) >= f->retry_ms) store->can_write = has_space(f);
}
