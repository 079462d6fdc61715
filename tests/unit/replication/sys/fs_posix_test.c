/* Files of the operating system. */
#include <linux/magic.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/mem.h"
#include "replication/sys/fs.h"
#include "replication/sys/throttle.h"

enum {
    PARTS = 2000,          /* more than one call takes */
    SIZE = 8 << 20,        /* bytes of them all */
    WAITING_MAX = 1 << 20, /* bytes of a bulk file that may still wait for the disk */
    CACHESTAT = 451,       /* the system call; since Linux 6.5 */
};

static char directory[] = "/tmp/warren-fs-XXXXXX", path[sizeof directory + 8];

static int make_directory(void **state)
{
    (void)state;
    if (!mkdtemp(directory)) return -1;
    snprintf(path, sizeof path, "%s/file", directory);
    return 0;
}

static int remove_directory(void **state)
{
    (void)state;
    unlink(path);
    return rmdir(directory);
}

static uint8_t byte_at(size_t at)
{
    return (uint8_t)(at * 31 + at / 4093);
}

static void fill(uint8_t *bytes)
{
    for (size_t i = 0; i < SIZE; i++) bytes[i] = byte_at(i);
}

/* Parts of all lengths, with empty ones between them. */
static void cut(uint8_t *bytes, struct iovec parts[static PARTS])
{
    size_t at = 0;
    for (size_t i = 0; i < PARTS; i++) {
        size_t size = i % 7 == 3 ? 0 : i * 5;
        if (i == PARTS - 1 || size > SIZE - at) size = SIZE - at;
        parts[i] = (struct iovec){bytes + at, size};
        at += size;
    }
}

static void a_bulk_file_has_what_was_written(void **state)
{
    (void)state;
    struct fs *fs = fs_posix();
    struct iovec parts[PARTS];
    struct file *f;
    uint8_t *bytes = mem_alloc(SIZE), *back;
    size_t size;
    fill(bytes);
    cut(bytes, parts);
    assert_int_equal(fs->open(fs, path, FS_CREATE | FS_TRUNCATE | FS_BULK, &f, NULL), 0);
    assert_int_equal(fs->pwritev(f, parts, PARTS, 3, NULL), 0);
    assert_int_equal(fs->pwritev(f, &(struct iovec){"abc", 3}, 1, 0, NULL), 0);
    fs->close(f);
    assert_int_equal(fs_read_file(fs, path, &back, &size, NULL), 0);
    assert_int_equal(size, SIZE + 3);
    assert_memory_equal(back, "abc", 3);
    assert_memory_equal(back + 3, bytes, SIZE);
    mem_free(back);
    mem_free(bytes);
}

enum page_state { CACHED, DIRTY, BEING_WRITTEN, PAGE_STATES = 5 }; /* as cachestat() counts them */

static uint64_t bytes_that_are(enum page_state wanted)
{
    uint64_t range[2] = {0, 0}, pages[PAGE_STATES] = {0};
    FILE *f = fopen(path, "r");
    assert_non_null(f);
    long code = syscall(CACHESTAT, fileno(f), range, pages, 0);
    fclose(f);
    if (code) skip();
    return pages[wanted] * (uint64_t)sysconf(_SC_PAGESIZE);
}

/* On a file system in memory nothing ever waits. */
static void little_of_a_bulk_file_waits_for_the_sync(void **state)
{
    (void)state;
    struct fs *fs = fs_posix();
    struct file *f;
    uint8_t *bytes = mem_alloc(SIZE);
    fill(bytes);
    assert_int_equal(fs->open(fs, path, FS_CREATE | FS_TRUNCATE | FS_BULK, &f, NULL), 0);
    assert_int_equal(fs->pwritev(f, &(struct iovec){bytes, SIZE}, 1, 0, NULL), 0);
    assert_in_range(bytes_that_are(DIRTY) + bytes_that_are(BEING_WRITTEN), 0, WAITING_MAX);
    fs->close(f);
    mem_free(bytes);
}

static void little_of_a_cold_file_stays_in_memory(void **state)
{
    (void)state;
    struct fs *fs = fs_posix();
    struct file *f;
    struct statfs about;
    assert_int_equal(fs->open(fs, path, FS_CREATE | FS_TRUNCATE | FS_BULK | FS_COLD, &f, NULL), 0);
    uint8_t *bytes = mem_zalloc(SIZE);
    assert_int_equal(fs->pwritev(f, &(struct iovec){bytes, SIZE}, 1, 0, NULL), 0);
    fs->close(f);
    mem_free(bytes);
    assert_int_equal(statfs(path, &about), 0);
    if (about.f_type != EXT4_SUPER_MAGIC && about.f_type != XFS_SUPER_MAGIC) skip(); /* others may have no disk behind them */
    assert_in_range(bytes_that_are(CACHED), 0, SIZE / 2);
}

static void uncached_reads_return_any_range_and_leave_nothing_in_memory(void **state)
{
    (void)state;
    enum { END = SIZE - 1000 };
    static const size_t ranges[][2] = {{0, 1}, {4095, 2}, {4096, 4096}, {17, 300000}, {END - 5, 10}, {END, 1}, {SIZE, 9}};
    struct fs *fs = fs_posix();
    struct file *f;
    struct statfs about;
    uint8_t *bytes = mem_alloc(SIZE), *back = mem_alloc(SIZE);
    size_t got;
    fill(bytes);
    assert_int_equal(fs->open(fs, path, FS_CREATE | FS_TRUNCATE | FS_BULK | FS_COLD, &f, NULL), 0);
    assert_int_equal(fs->pwritev(f, &(struct iovec){bytes, END}, 1, 0, NULL), 0);
    fs->close(f);
    assert_int_equal(fs->open(fs, path, FS_READ_ONLY | FS_UNCACHED, &f, NULL), 0);
    for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++) {
        size_t at = ranges[i][0], size = ranges[i][1];
        assert_int_equal(fs->pread(f, back, size, at, &got, NULL), 0);
        assert_int_equal(got, at >= END ? 0 : at + size > END ? END - at : size);
        if (got) assert_memory_equal(back, bytes + at, got);
    }
    assert_int_equal(fs->pread(f, back, SIZE, 0, &got, NULL), 0);
    assert_int_equal(got, END);
    fs->close(f);
    mem_free(back);
    mem_free(bytes);
    assert_int_equal(statfs(path, &about), 0);
    if (about.f_type == EXT4_SUPER_MAGIC || about.f_type == XFS_SUPER_MAGIC) assert_in_range(bytes_that_are(CACHED), 0, SIZE / 2);
}

/* A clock that stands still, and sees the sizes that a file has between steps. */
struct watch {
    struct foreground foreground;
    struct fs fs;
    FILE *file;
    off_t size;
    unsigned sizes;
};

static uint64_t look_at_size(void *self)
{
    struct watch *w = self;
    struct stat st;
    assert_int_equal(fstat(fileno(w->file), &st), 0);
    w->sizes += st.st_size != w->size;
    w->size = st.st_size;
    return 1;
}

static void watch_file(struct watch *w, off_t size)
{
    *w = (struct watch){.foreground = {.now_ns = look_at_size, .self = w}, .file = fopen(path, "w"), .size = size};
    assert_int_equal(truncate(path, size), 0);
    foreground_note(&w->foreground, 0, 1);
    fs_posix_throttled(&w->fs, &w->foreground);
}

static void a_large_message_goes_to_the_disk_and_back_in_steps(void **state)
{
    (void)state;
    struct watch w;
    struct file *f;
    size_t got;
    uint8_t *bytes = mem_alloc(SIZE), *back = mem_alloc(SIZE);
    fill(bytes);
    watch_file(&w, 0);
    assert_int_equal(w.fs.open(&w.fs, path, FS_BULK, &f, NULL), 0);
    assert_int_equal(w.fs.pwritev(f, &(struct iovec){bytes, 200001}, 1, 0, NULL), 0);
    assert_int_equal(w.fs.pwritev(f, &(struct iovec){bytes + 200001, SIZE - 200001}, 1, 200001, NULL), 0);
    assert_in_range(w.sizes, 60, 64);
    assert_int_equal(w.fs.pread(f, back, SIZE, 0, &got, NULL), 0);
    assert_int_equal(got, SIZE);
    assert_memory_equal(back, bytes, SIZE);
    w.fs.close(f);
    fclose(w.file);
    mem_free(back);
    mem_free(bytes);
}

static void a_large_file_gives_its_blocks_back_in_steps(void **state)
{
    (void)state;
    struct watch w;
    watch_file(&w, SIZE);
    assert_int_equal(fs_unlink_bulk(&w.fs, path, NULL), 0);
    assert_in_range(w.sizes, 15, 16);
    assert_int_equal(fs_unlink_bulk(&w.fs, path, NULL), ERR_NOT_FOUND);
    fclose(w.file);
}

static void a_file_with_another_name_stays_whole(void **state)
{
    (void)state;
    struct watch w;
    char other[sizeof path];
    snprintf(other, sizeof other, "%s/other", directory);
    watch_file(&w, SIZE);
    assert_int_equal(link(path, other), 0);
    assert_int_equal(fs_unlink_bulk(&w.fs, other, NULL), 0);
    look_at_size(&w);
    assert_int_equal(w.size, SIZE);
    assert_int_equal(access(other, F_OK), -1);
    fclose(w.file);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_bulk_file_has_what_was_written),
        cmocka_unit_test(little_of_a_bulk_file_waits_for_the_sync),
        cmocka_unit_test(little_of_a_cold_file_stays_in_memory),
        cmocka_unit_test(uncached_reads_return_any_range_and_leave_nothing_in_memory),
        cmocka_unit_test(a_large_message_goes_to_the_disk_and_back_in_steps),
        cmocka_unit_test(a_large_file_gives_its_blocks_back_in_steps),
        cmocka_unit_test(a_file_with_another_name_stays_whole),
    };
    return cmocka_run_group_tests(tests, make_directory, remove_directory);
}
