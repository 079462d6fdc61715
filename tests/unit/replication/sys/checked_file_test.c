/* Small text files with a checksum. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "replication/sys/checked_file.h"
#include "tests/sim/disk.h"

static const char path[] = "/shards", text[] = "warren shards 2 side a\n";

static void reads_as_written(struct disk *d, bool has_checksum)
{
    struct checked_text found;
    assert_int_equal(checked_file_read(disk_fs(d), path, &found, NULL), 0);
    assert_string_equal(found.text, text);
    assert_int_equal(found.has_checksum, has_checksum);
    mem_free(found.text);
}

static void every_flipped_bit_is_found(void **state)
{
    (void)state;
    struct disk *d = disk_create();
    struct checked_text found;
    uint8_t *bytes;
    size_t size;
    assert_int_equal(checked_file_write(disk_fs(d), path, slice_str(text), NULL), 0);
    reads_as_written(d, true);
    assert_int_equal(fs_read_file(disk_fs(d), path, &bytes, &size, NULL), 0);
    for (size_t bit = 0; bit < 8 * size; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_int_equal(fs_write_file(disk_fs(d), path, slice_of(bytes, size), NULL), 0);
        assert_int_equal(checked_file_read(disk_fs(d), path, &found, NULL), ERR_CORRUPT);
        bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
    for (size_t cut = strlen(text) + 1; cut < size; cut++) {
        assert_int_equal(fs_write_file(disk_fs(d), path, slice_of(bytes, cut), NULL), 0);
        assert_int_equal(checked_file_read(disk_fs(d), path, &found, NULL), ERR_CORRUPT);
    }
    mem_free(bytes);
    disk_destroy(d);
}

static void a_file_without_a_checksum_is_read_and_upgraded(void **state)
{
    (void)state;
    struct disk *d = disk_create();
    checked_file_upgrade(disk_fs(d), path);
    assert_false(fs_exists(disk_fs(d), path));
    assert_int_equal(fs_write_file(disk_fs(d), path, slice_str(text), NULL), 0);
    disk_fill(d, true);
    checked_file_upgrade(disk_fs(d), path);
    reads_as_written(d, false);
    disk_fill(d, false);
    checked_file_upgrade(disk_fs(d), path);
    reads_as_written(d, true);
    disk_destroy(d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_flipped_bit_is_found),
        cmocka_unit_test(a_file_without_a_checksum_is_read_and_upgraded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
