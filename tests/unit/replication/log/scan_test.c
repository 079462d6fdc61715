/* What can be read from a damaged log. */
#include "replication/log/scan.h"

#include <sys/uio.h>

#include "replication/log/log_internal.h"
#include "tests/unit/replication/log/log_bench.h"

enum { ENTRIES = 60, ENTRY_SIZE = 432, FLUSH_SIZE = ENTRY_SIZE + 2 * RECORD_HEADER_SIZE /* one sector */ };

static uint8_t *sealed_record(uint32_t size)
{
    uint8_t *bytes = mem_alloc(RECORD_HEADER_SIZE + size);
    record_put_header(bytes, &(struct record){.kind = RECORD_ENTRY, .size = size}, 1);
    for (uint32_t i = 0; i < size; i++) bytes[RECORD_HEADER_SIZE + i] = bench_byte(1, 1, 1, i);
    record_put_locator(bytes, size);
    record_seal(bytes, size);
    return bytes;
}

static void check_bits(uint32_t size, size_t step)
{
    uint8_t *bytes = sealed_record(size);
    size_t all = RECORD_HEADER_SIZE + size;
    for (size_t bit = 0; bit < all * 8; bit += step) {
        uint8_t before = bytes[bit / 8];
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
        assert_ptr_equal(record_correct(bytes, all), bytes + bit / 8);
        assert_int_equal(bytes[bit / 8], before);
    }
    bytes[all - 1] ^= 3;
    assert_null(record_correct(bytes, all));
    mem_free(bytes);
}

static void one_bit_is_corrected_and_two_are_not(void **state)
{
    (void)state;
    check_bits(100, 1);
    check_bits(1 << 20, 3000001);
}

static void fill(struct bench *b)
{
    bench_start(b);
    bench_open(b);
    for (uint64_t i = 1; i <= ENTRIES; i++) {
        bench_append(b, 1, i, 1, ENTRY_SIZE);
        bench_flush(b);
    }
    bench_kill(b);
}

static void count_correction(void *count, const char *path)
{
    (void)path;
    ++*(unsigned *)count;
}

static void header_and_last_write_are_corrected(void **state)
{
    enum { IN_LAST_FILE = ENTRIES % ((BENCH_FILE_SIZE - FILE_HEADER_ALIGN) / FLUSH_SIZE) };
    struct bench b;
    unsigned count = 0;
    (void)state;
    fill(&b);
    assert_true(disk_flip(b.disk, bench_file(&b, ".wal", 0), 50));
    assert_true(disk_flip(b.disk, bench_file(&b, ".wal", 2), FILE_HEADER_ALIGN + IN_LAST_FILE * FLUSH_SIZE - 1));
    log_correct_bits(disk_fs(b.disk), BENCH_FOLDER, false, count_correction, &count);
    assert_int_equal(count, 2);
    bench_open(&b);
    assert_true(bench_holds(&b, 1, ENTRIES, 1, ENTRY_SIZE));
    bench_end(&b);
}

static void a_zeroed_sector_costs_only_its_entry(void **state)
{
    uint8_t zeros[BENCH_SECTOR] = {0};
    (void)state;
    for (uint64_t offset = 0; offset < BENCH_FILE_SIZE; offset += BENCH_SECTOR) {
        struct bench b;
        struct file *file;
        struct log_remains groups[BENCH_GROUPS] = {0};
        fill(&b);
        struct fs *fs = disk_fs(b.disk);
        assert_int_equal(fs->open(fs, bench_file(&b, ".wal", 1), 0, &file, NULL), 0);
        assert_int_equal(fs->pwritev(file, &(struct iovec){zeros, sizeof zeros}, 1, offset, NULL), 0);
        fs->close(file);
        assert_int_equal(log_collect_remains(fs, BENCH_FOLDER, groups, BENCH_GROUPS, &b.err), 0);
        assert_int_equal(groups[1].count, ENTRIES - (offset >= FILE_HEADER_ALIGN));
        log_remains_close(&groups[1]);
        bench_end(&b);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_bit_is_corrected_and_two_are_not),
        cmocka_unit_test(header_and_last_write_are_corrected),
        cmocka_unit_test(a_zeroed_sector_costs_only_its_entry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
