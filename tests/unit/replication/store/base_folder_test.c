/* A base copy is verified, survives a restart, and replaces a replica's files completely or not at all. */
#include "replication/store/base_folder.h"
#include "replication/store/staged.h"
#include "tests/unit/replication/store/store_bench.h"

static const struct base_id base_id = {3, 77};

/* The source's checkpoint has one segment with one message. */
struct source {
    struct location where;
    uint8_t *manifest_bytes;
    size_t manifest_size;
    struct manifest manifest;
    struct blob *segment;
};

static struct source create_source(void)
{
    struct store_bench *b = bench_create();
    struct source s;
    uint8_t *bytes;
    size_t size;
    store_name_identities(b->store);
    begin(b, 50);
    s.where = add(b, "from the primary");
    finish_well(b, "new");
    assert_int_equal(fs_read_file(&b->files.fs, BENCH_FOLDER "/manifest", &s.manifest_bytes, &s.manifest_size, NULL),
                     0);
    assert_int_equal(manifest_decode(slice_of(s.manifest_bytes, s.manifest_size), &s.manifest, NULL), 0);
    assert_int_equal(base_file_count(&s.manifest), 1);
    const char *path = disk_name(b->files.disk, BENCH_FOLDER "/seg-", 0);
    assert_int_equal(fs_read_file(&b->files.fs, path, &bytes, &size, NULL), 0);
    s.segment = blob_copy(bytes, base_file_at(&s.manifest, 0).size);
    mem_free(bytes);
    bench_destroy(b);
    return s;
}

static void close_source(struct source *s)
{
    blob_unref(s->segment);
    mem_free(s->manifest_bytes);
}

static struct base_folder folder_on(struct disk *disk)
{
    return (struct base_folder){disk_fs(disk), "/incoming/1"};
}

static uint32_t prepare(const struct base_folder *f, const struct source *s)
{
    uint32_t present;
    assert_int_equal(base_folder_prepare(f, base_id.timeline, &s->manifest, (struct slice){0}, &present, NULL), 0);
    return present;
}

static int fill(const struct base_folder *f, const struct source *s)
{
    struct err err;
    assert_int_equal(prepare(f, s), 0);
    assert_int_equal(base_folder_write(f, &s->manifest, 0, 0, &(struct part){s->segment, 0, s->segment->size}, 1, &err),
                     0);
    int code = base_folder_finish_file(f, base_id.timeline, &s->manifest, 0, &err);
    return code ? code : base_folder_commit(f, base_id, slice_of(s->manifest_bytes, s->manifest_size), &err);
}

static bool is_complete(const struct base_folder *f)
{
    struct buf manifest = {0};
    struct base_id id;
    base_folder_load(f, &id, &manifest);
    buf_close(&manifest);
    return base_id_equal(id, base_id);
}

static void a_damaged_file_is_refused_and_fetched_again(void **state)
{
    struct source s = create_source();
    struct disk *disk = disk_create();
    struct base_folder f = folder_on(disk);
    (void)state;
    s.segment->data[s.segment->size - 1] ^= 1;
    assert_int_equal(fill(&f, &s), ERR_CORRUPT);
    assert_false(is_complete(&f));
    s.segment->data[s.segment->size - 1] ^= 1;
    assert_int_equal(fill(&f, &s), 0);
    assert_true(is_complete(&f));
    disk_destroy(disk);
    close_source(&s);
}

static void a_complete_folder_survives_a_power_cut_and_is_reused(void **state)
{
    struct source s = create_source();
    struct disk *disk = disk_create();
    struct base_folder f = folder_on(disk);
    (void)state;
    assert_int_equal(fill(&f, &s), 0);
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct disk *crashed = disk_after_crash(disk, seed);
        struct base_folder again = folder_on(crashed);
        assert_true(is_complete(&again));
        assert_int_equal(prepare(&again, &s), s.segment->size);
        assert_false(is_complete(&again));
        disk_destroy(crashed);
    }
    disk_destroy(disk);
    close_source(&s);
}

/* Takes over the disk. Returns whether the replica is the new one. */
static bool check_replica(struct disk *disk, const struct source *s, struct location old)
{
    struct base_folder f = folder_on(disk);
    struct store_bench *b = bench_create_on(disk);
    assert_int_equal(staged_recover(disk_fs(disk), BENCH_FOLDER, NULL), 0);
    bench_open(b);
    bool is_new = machine_is(b, "new");
    reads_as(b, is_new ? s->where : old, is_new ? "from the primary" : "its own");
    assert_true(is_new || is_complete(&f));
    bench_destroy(b);
    return is_new;
}

static void a_crash_in_an_adoption_leaves_the_old_replica_and_the_folder_or_the_new_replica(void **state)
{
    struct source s = create_source();
    unsigned outcomes[2] = {0};
    (void)state;
    for (uint64_t seed = 1; seed <= 5; seed++) {
        for (uint64_t step = 0, has_crashed = true; has_crashed; step++) {
            struct store_bench *b = bench_create();
            struct base_folder f = folder_on(b->files.disk);
            begin(b, 10);
            struct location old = add(b, "its own");
            finish_well(b, "old");
            bench_close(b);
            assert_int_equal(fill(&f, &s), 0);
            disk_crash_at(b->files.disk, step, seed);
            assert_int_equal(base_folder_adopt(&f, base_id.timeline, &s.manifest, BENCH_FOLDER, NULL), 0);
            struct disk *crashed = disk_take_crashed(b->files.disk);
            has_crashed = crashed != NULL;
            if (crashed) outcomes[check_replica(crashed, &s, old)]++;
            else assert_true(check_replica(disk_after_crash(b->files.disk, seed), &s, old));
            bench_destroy(b);
        }
    }
    assert_true(outcomes[false] > 0);
    assert_true(outcomes[true] > 0);
    close_source(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_damaged_file_is_refused_and_fetched_again),
        cmocka_unit_test(a_complete_folder_survives_a_power_cut_and_is_reused),
        cmocka_unit_test(a_crash_in_an_adoption_leaves_the_old_replica_and_the_folder_or_the_new_replica),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
