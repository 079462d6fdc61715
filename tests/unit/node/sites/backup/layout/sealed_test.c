/* A listing describes the files that were added to it, and the download writes them again. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/crc32.h"
#include "base/mem.h"
#include "node/sites/backup/layout/sealed.h"
#include "tests/sim/disk.h"
#include "tests/sim/pair/bucket.h"

struct fixture {
    struct bucket bucket;
    struct disk *disk;
    struct sealed_download download;
    struct buf listing;
    struct err err;
};

static void put(struct fixture *f, const char *name, const char *content)
{
    assert_int_equal(f->bucket.store.put(&f->bucket.store, name, slice_str(content), &f->err), 0);
}

/* Two manifests share an object, one file spans two objects, and one is empty. */
static int set_up(void **state)
{
    struct fixture *f = *state = mem_zalloc(sizeof *f);
    const struct sealed_part parts[] = {{0, 0, "groups/0/manifest", slice_str("meta"), "base-0", 0},
                                        {1, 0, "groups/1/manifest", slice_str("one"), "base-0", 4},
                                        {1, 7, "groups/1/seg", slice_str("ab"), "base-1", 0},
                                        {1, 7, "groups/1/seg", slice_str("cd"), "base-1", 2},
                                        {1, 7, "groups/1/seg", slice_str("ef"), "base-2", 0},
                                        {1, 8, "groups/1/empty", slice_str(""), "base-2", 2}};
    json_t *listing = sealed_listing_create();
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) sealed_listing_add(listing, &parts[i]);
    sealed_listing_finish(listing, json_object());
    sealed_listing_encode(listing, &f->listing);
    json_decref(listing);
    bucket_init(&f->bucket, 1);
    put(f, "base-0", "metaone");
    put(f, "base-1", "abcd");
    put(f, "base-2", "ef");
    f->disk = disk_create();
    f->download = (struct sealed_download){&f->bucket.store, disk_fs(f->disk), "/folder"};
    return fs_make_folders(f->download.fs, "/folder", &f->err);
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    json_decref(f->download.problems);
    buf_close(&f->listing);
    disk_destroy(f->disk);
    bucket_close(&f->bucket);
    mem_free(f);
    return 0;
}

static void expect_file(struct fixture *f, const char *path, struct slice content)
{
    uint8_t *bytes;
    size_t size;
    assert_int_equal(fs_read_file(f->download.fs, path, &bytes, &size, &f->err), 0);
    assert_true(slice_equal(slice_of(bytes, size), content));
    mem_free(bytes);
}

static void the_index_has_each_file_with_its_size_and_checksum(void **state)
{
    struct fixture *f = *state;
    json_t *listing = json_of(buf_slice(&f->listing), NULL);
    const json_t *index = json_object_get(listing, "index");
    const json_t *files = json_object_get(json_array_get(json_object_get(index, "groups"), 1), "files");
    assert_int_equal(json_get_u64(index, "checksum"), backup_index_checksum(index));
    assert_int_equal(json_array_size(files), 3);
    assert_int_equal(json_get_u64(json_array_get(files, 1), "size"), 6);
    assert_int_equal(json_get_u64(json_array_get(files, 1), "crc32"), crc32_add(0, (const uint8_t *)"abcdef", 6));
    assert_int_equal(json_array_size(json_object_get(json_object_get(listing, "files"), "groups/1/seg")), 2);
    json_decref(listing);
}

static void each_object_is_read_once(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(sealed_download(&f->download, buf_slice(&f->listing), &f->err), 0);
    expect_file(f, "/folder/groups/0/manifest", slice_str("meta"));
    expect_file(f, "/folder/groups/1/manifest", slice_str("one"));
    expect_file(f, "/folder/groups/1/seg", slice_str("abcdef"));
    expect_file(f, "/folder/groups/1/empty", slice_str(""));
    assert_int_equal(f->download.bytes, strlen("metaoneabcdef"));
}

static void the_objects_of_other_groups_are_not_read(void **state)
{
    struct fixture *f = *state;
    const bool groups[SITE_GROUPS_MAX] = {true};
    f->download.groups = groups;
    assert_int_equal(sealed_download(&f->download, buf_slice(&f->listing), &f->err), 0);
    assert_false(fs_exists(f->download.fs, "/folder/groups/1/manifest"));
    assert_int_equal(f->download.bytes, strlen("metaone"));
}

static void note_announcement(struct archive_store *store, const char *first, uint64_t count)
{
    (void)store;
    assert_string_equal(first, "base-0");
    assert_int_equal(count, mock());
}

static void exactly_the_wanted_objects_are_announced(void **state)
{
    struct fixture *f = *state;
    const bool groups[SITE_GROUPS_MAX] = {true};
    f->bucket.store.prefetch = note_announcement;
    will_return(note_announcement, 3);
    assert_int_equal(sealed_download(&f->download, buf_slice(&f->listing), &f->err), 0);
    f->download.folder = "/other";
    f->download.groups = groups;
    assert_int_equal(fs_make_folders(f->download.fs, "/other", &f->err), 0);
    will_return(note_announcement, 1);
    assert_int_equal(sealed_download(&f->download, buf_slice(&f->listing), &f->err), 0);
}

static void a_missing_object_fails_or_leaves_a_hole(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(f->bucket.store.remove(&f->bucket.store, "base-1", &f->err), 0);
    assert_int_equal(sealed_download(&f->download, buf_slice(&f->listing), &f->err), ERR_NOT_FOUND);
    assert_non_null(strstr(f->err.text, "base-1"));
    f->download.problems = json_array();
    assert_int_equal(sealed_download(&f->download, buf_slice(&f->listing), &f->err), 0);
    assert_int_equal(json_array_size(f->download.problems), 1);
    expect_file(f, "/folder/groups/1/seg", slice_of("\0\0\0\0ef", 6));
}

static void a_listing_that_does_not_fit_is_refused(void **state)
{
    static const struct {
        const char *text;
        int code;
    } cases[] = {{"{\"format\":2}", ERR_VERSION},
                 {"", ERR_FORMAT},
                 {"{\"files\":{\"groups/0/../../x\":[]}}", ERR_FORMAT},
                 {"{\"files\":{\"groups/9999/x\":[]}}", ERR_FORMAT},
                 {"{\"files\":{\"groups/0/x\":[[\"\",\"../base-0\"]]}}", ERR_FORMAT},
                 {"{\"files\":{\"groups/0/x\":[[\"\",\"base-0\",-1,2]]}}", ERR_FORMAT},
                 {"{\"files\":{\"groups/0/x\":[[\"\",\"base-0\",6,2]]}}", ERR_CORRUPT}};
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        assert_int_equal(sealed_download(&f->download, slice_str(cases[i].text), &f->err), cases[i].code);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_index_has_each_file_with_its_size_and_checksum, set_up, tear_down),
        cmocka_unit_test_setup_teardown(each_object_is_read_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_objects_of_other_groups_are_not_read, set_up, tear_down),
        cmocka_unit_test_setup_teardown(exactly_the_wanted_objects_are_announced, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_missing_object_fails_or_leaves_a_hole, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_listing_that_does_not_fit_is_refused, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
