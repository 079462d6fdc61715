#include "replication/store/extent_map.h"

#include <sys/uio.h>

#include "base/check.h"
#include "base/crc32.h"
#include "replication/sys/flipped_bit.h"

static uint32_t checksum_of(struct mapped_extent extent)
{
    extent.check = 0;
    return crc32_add(0, &extent, sizeof extent);
}

static bool is_intact(void *arg, struct slice bytes)
{
    struct mapped_extent extent;
    (void)arg;
    memcpy(&extent, bytes.data, sizeof extent);
    return extent.check == checksum_of(extent) && extent.head_size <= EXTENT_HEAD_MAX && extent.head_size < extent.size;
}

static bool load(struct extent_cursor *cursor, uint64_t number, struct mapped_extent *extent)
{
    static const struct mapped_extent unwritten;
    if (cursor->code) return false;
    if (number < cursor->window_first || number >= cursor->window_first + cursor->window_count) {
        size_t got = 0;
        cursor->window_first = number - number % EXTENT_WINDOW;
        cursor->code = cursor->fs->pread(cursor->map, cursor->window, sizeof cursor->window,
                                         cursor->window_first * EXTENT_SIZE, &got, cursor->err);
        cursor->window_count = cursor->code ? 0 : got / EXTENT_SIZE;
        if (number >= cursor->window_first + cursor->window_count) return false;
    }
    *extent = cursor->window[number - cursor->window_first];
    if (is_intact(NULL, slice_of(extent, sizeof *extent))) return true;
    /* A single node has no other copy of the bytes that the record points to. */
    return memcmp(extent, &unwritten, sizeof unwritten) != 0 &&
           flipped_bit_correct((uint8_t *)extent, sizeof *extent, is_intact, NULL);
}

void extent_cursor_init(struct extent_cursor *cursor, struct fs *fs, struct file *map, struct err *err)
{
    uint64_t size = 0;
    cursor->fs = fs;
    cursor->map = map;
    cursor->err = err;
    cursor->code = fs->size(map, &size, err);
    cursor->count = size / EXTENT_SIZE;
    cursor->next = cursor->window_first = cursor->window_count = 0;
}

/* Records are in order up to the length that a manifest names. Behind it, a crash can leave them in any order, but none of
 * those begins before that length. */
void extent_cursor_seek(struct extent_cursor *cursor, uint64_t offset)
{
    uint64_t low = 0;
    for (uint64_t high = cursor->count; low < high && !cursor->code;) {
        struct mapped_extent extent;
        uint64_t middle = low + (high - low) / 2;
        uint64_t probe = middle;
        while (probe < high && !load(cursor, probe, &extent)) probe++;
        if (probe < high && extent_end(&extent) <= offset) low = probe + 1;
        else high = middle;
    }
    cursor->next = low;
}

bool extent_cursor_next(struct extent_cursor *cursor, struct mapped_extent *extent)
{
    while (cursor->next < cursor->count && !cursor->code)
        if (load(cursor, cursor->next++, extent)) return true;
    return false;
}

uint64_t extent_cursor_end(struct extent_cursor *cursor)
{
    struct mapped_extent extent;
    for (cursor->next = cursor->count; cursor->next && !cursor->code; cursor->next--)
        if (load(cursor, cursor->next - 1, &extent)) return extent_end(&extent);
    return 0;
}

int extent_map_write(struct fs *fs, struct file *map, uint64_t number, struct mapped_extent *extents, size_t count,
                     struct err *err)
{
    for (size_t i = 0; i < count; i++) {
        CHECK(extents[i].head_size < extents[i].size);
        if (i) CHECK(extents[i].at >= extent_end(&extents[i - 1]));
        extents[i].check = checksum_of(extents[i]);
    }
    return count ? fs->pwritev(map, &(struct iovec){extents, count * EXTENT_SIZE}, 1, number * EXTENT_SIZE, err) : 0;
}

int extent_map_cut(struct fs *fs, struct file *map, uint64_t offset, uint64_t *count, struct err *err)
{
    struct extent_cursor cursor;
    struct mapped_extent extent;
    extent_cursor_init(&cursor, fs, map, err);
    extent_cursor_seek(&cursor, offset);
    *count = cursor.next;
    if (extent_cursor_next(&cursor, &extent) && extent.at < offset) *count = cursor.next;
    if (cursor.code) return cursor.code;
    return *count < cursor.count ? fs->truncate(map, *count * EXTENT_SIZE, err) : 0;
}
