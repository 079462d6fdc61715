/* Periods, forks, damage and retention, in archives without entries. Each cut's ID is also its time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "node/sites/archive/catalogue.h"
#include "node/sites/archive/replay/replay.h"
#include "tests/sim/disk.h"
#include "tests/sim/pair/bucket.h"

struct fixture {
    struct bucket bucket;
    struct archive_store *store;
    struct catalogue written, loaded;
    json_t *listing;
    struct err err;
};

static int set_up(void **state)
{
    struct fixture *f = *state = mem_zalloc(sizeof *f);
    bucket_init(&f->bucket, 1);
    f->store = &f->bucket.store;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    catalogue_close(&f->written);
    catalogue_close(&f->loaded);
    bucket_close(&f->bucket);
    json_decref(f->listing);
    mem_free(f);
    return 0;
}

static void put(struct fixture *f, struct archive_name name, struct buf *bytes)
{
    assert_int_equal(f->store->put(f->store, name.text, buf_slice(bytes), &f->err), 0);
    buf_close(bytes);
}

static void put_index(struct fixture *f, const struct series *s)
{
    struct buf bytes = {0};
    series_encode(s, &bytes);
    put(f, series_index_name(s), &bytes);
}

static void add_batch(struct fixture *f, struct series *s, uint64_t cut)
{
    struct buf bytes = {0};
    json_t *head = json_pack("{s[o]}", "cuts", archived_cut_json((struct archived_cut){cut, cut}));
    batch_finish(&bytes, head);
    put(f, series_batch_name(s, s->batches), &bytes);
    series_add_batch(s, head, 1);
    json_decref(head);
}

/* The series has one batch, which its index does not name. Its base copy lacks its only piece. */
static struct series *add_series(struct fixture *f, const struct series *parent, bool has_base, uint64_t from,
                                 uint64_t to)
{
    struct series *s = series_create(from, to);
    s->group_count = 2;
    s->inherited_cut = from;
    s->base_pieces = has_base;
    if (parent) series_continue(s, parent);
    else memcpy(s->reason, "an outage", sizeof "an outage");
    if (has_base) s->base = s->last = (struct archived_cut){from, from};
    put_index(f, s);
    add_batch(f, s, to);
    catalogue_add(&f->written, s);
    return s;
}

static void expect_listed(struct fixture *f, const char *key, const char *expected)
{
    struct buf text = {0};
    json_decref(f->listing);
    assert_int_equal(archive_list(f->store, &f->listing, &f->err), 0);
    const json_t *items = json_object_get(f->listing, key);
    for (size_t i = 0; i < json_array_size(items); i++)
        buf_printf(&text, "%s%d-%d", i ? " " : "", (int)json_get_u64(json_array_get(items, i), "from_ms"),
                   (int)json_get_u64(json_array_get(items, i), "to_ms"));
    buf_put_u8(&text, 0);
    assert_string_equal(text.data, expected);
    buf_close(&text);
}

static void expect_refusal(struct fixture *f, const char *period, uint64_t at_ms, const char *text)
{
    struct disk *disk = disk_create();
    struct replay_options options = {f->store, disk_fs(disk), "/restored", .period = period, .at_ms = at_ms};
    json_t *result;
    assert_int_not_equal(archive_restore(&options, &result, &f->err), 0);
    if (!strstr(f->err.text, text)) fail_msg("%s", f->err.text);
    disk_destroy(disk);
}

static void a_gap_has_its_reason(void **state)
{
    struct fixture *f = *state;
    add_series(f, add_series(f, NULL, true, 10, 20), false, 21, 30);
    add_series(f, NULL, false, 35, 38);
    add_series(f, NULL, true, 40, 50);
    expect_listed(f, "periods", "10-30 40-50");
    expect_listed(f, "gaps", "30-40");
    assert_true(slice_is(json_text(json_array_get(json_object_get(f->listing, "gaps"), 0), "reason"), "an outage"));
    expect_refusal(f, NULL, 9, "does not reach back");
}

static void a_late_batch_is_no_fork_but_a_copied_cluster_is(void **state)
{
    struct fixture *f = *state;
    struct series *first = add_series(f, NULL, true, 10, 20);
    add_series(f, first, false, 25, 40);
    add_batch(f, first, 24);
    expect_listed(f, "periods", "10-40");
    add_batch(f, first, 35);
    expect_listed(f, "periods", "10-35 10-40");
    expect_refusal(f, NULL, 30, "two histories");
    expect_refusal(f, first->id, 30, series_piece_name(first, 0).text);
    expect_refusal(f, NULL, 15, series_piece_name(first, 0).text);
}

static void a_missing_batch_is_not_taken_for_the_end(void **state)
{
    struct fixture *f = *state;
    struct series *s = add_series(f, NULL, true, 10, 20);
    add_batch(f, s, 30);
    add_batch(f, s, 40);
    f->store->remove(f->store, series_batch_name(s, 1).text, &f->err);
    expect_listed(f, "periods", "10-20");
    expect_refusal(f, NULL, 35, "log-0000000001 is missing");
}

static void a_prefix_has_one_owner(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(archive_claim(f->store, 1, &f->err), 0);
    assert_int_equal(archive_claim(f->store, 2, &f->err), ERR_EXISTS);
    assert_int_equal(archive_claim(f->store, 1, &f->err), 0);
}

/* Most attempts are interrupted. */
static void sweep(struct fixture *f, const struct series *writing, uint64_t keep_from_ms, const char *periods)
{
    f->bucket.failure_percent = 10;
    while (archive_sweep(f->store, writing->id, keep_from_ms, &f->loaded, &f->err))
        assert_int_equal(f->err.code, ERR_IO);
    f->bucket.failure_percent = 0;
    expect_listed(f, "periods", periods);
}

static void retention_keeps_what_the_oldest_moment_needs(void **state)
{
    struct fixture *f = *state;
    struct name_list names = {0};
    add_series(f, NULL, true, 10, 20);
    struct series *s = add_series(f, NULL, true, 30, 40);
    s = add_series(f, s, false, 41, 50);
    s = add_series(f, s, true, 51, 60);
    s = add_series(f, s, false, 61, 70);
    sweep(f, s, 25, "10-20 30-70");
    sweep(f, s, 50, "30-70");
    sweep(f, s, 51, "51-70");
    sweep(f, s, 1000, "51-70");
    assert_int_equal(archive_list_names(f->store, "", &names, &f->err), 0);
    assert_int_equal(names.count, (2 * 2) + 3); /* two series, and three marks */
    mem_free(names.items);
}

static void only_an_abandoned_base_copy_is_deleted(void **state)
{
    struct fixture *f = *state;
    struct series *complete = add_series(f, NULL, true, 10, 20);
    struct series *abandoned = add_series(f, complete, false, 21, 30);
    struct series *all[] = {complete, abandoned, add_series(f, abandoned, false, 31, 40)};
    struct buf content = {0};
    complete->is_closed = abandoned->is_closed = true;
    for (size_t i = 0; i < 3; i++) {
        put_index(f, all[i]);
        put(f, series_piece_name(all[i], 0), &(struct buf){0});
    }
    sweep(f, all[2], 5, "10-40");
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(archive_get(f->store, series_piece_name(all[i], 0).text, &content, &f->err),
                         all[i] == abandoned ? ERR_NOT_FOUND : 0);
    assert_int_equal(archive_get(f->store, series_batch_name(abandoned, 0).text, &content, &f->err), 0);
    buf_close(&content);
}

static void a_late_index_does_not_revive_a_series(void **state)
{
    struct fixture *f = *state;
    struct series *cut_off = add_series(f, NULL, true, 10, 20);
    sweep(f, add_series(f, NULL, true, 30, 40), 35, "30-40");
    put_index(f, cut_off);
    expect_listed(f, "periods", "30-40");
}

static void a_replaced_primary_deletes_nothing(void **state)
{
    struct fixture *f = *state;
    struct series *successor = add_series(f, NULL, true, 10, 20);
    successor->home = successor->last.timeline = 2;
    put_index(f, successor);
    sweep(f, add_series(f, NULL, true, 30, 40), 35, "10-20 30-40");
}

static void a_damaged_index_expires_too(void **state)
{
    struct fixture *f = *state;
    struct series *damaged = add_series(f, NULL, true, 10, 20);
    struct series *s = add_series(f, NULL, true, 30, 40);
    put(f, series_index_name(damaged), &(struct buf){0});
    sweep(f, s, 25, "30-40");
    assert_int_equal(json_array_size(json_object_get(f->listing, "problems")), 1);
    sweep(f, s, 35, "30-40");
    expect_listed(f, "problems", "");
}

static void forgotten_moments_are_admitted(void **state)
{
    struct fixture *f = *state;
    struct series *s = add_series(f, NULL, true, 10, 20);
    for (int i = 0; i < SERIES_MOMENTS_MAX; i++) {
        assert_int_equal(catalogue_moments_from_ms(&f->written), 0);
        json_t *head = json_pack("{s[{si}] s{}}", "moments", "at_ms", 15 + i, "declared");
        series_add_batch(s, head, 1);
        json_decref(head);
    }
    assert_int_equal(catalogue_moments_from_ms(&f->written), 15);
}

static void a_full_list_of_version_1_is_admitted(void **state)
{
    struct fixture *f = *state;
    struct series *s = add_series(f, NULL, true, 10, 20);
    json_t *head = json_pack("{s[]}", "moments");
    for (int i = 0; i < 1000; i++)
        json_array_append_new(json_object_get(head, "moments"), json_pack("{si}", "at_ms", 15 + i));
    series_add_batch(s, head, 1);
    json_decref(head);
    assert_int_equal(catalogue_moments_from_ms(&f->written), 15);
}

/* Adds a record of the queue 7. Only a record of the meta group has a name, and it has no position. */
static void add_record(struct series *s, const char *event, int cut, const char *position, const char *flag)
{
    json_t *record = json_pack("{so ss si si si ss*}", "id", json_sprintf("%zu", json_array_size(s->moments)), "event",
                               event, "queue", 7, "cut", cut, "at_ms", cut, "position", position);
    if (!position) json_object_update_new(record, json_pack("{ss ss}", "vhost", "/", "name", "orders"));
    if (flag) json_object_update_new(record, json_pack("{sb sb}", "is_conditional", true, flag, true));
    json_array_append_new(s->moments, record);
}

static void expect_moments(struct fixture *f, const char *expected)
{
    struct buf text = {0};
    catalogue_link(&f->written);
    json_t *moments = catalogue_moments(&f->written);
    for (size_t i = 0; i < json_array_size(moments); i++) {
        const json_t *moment = json_array_get(moments, i);
        const char *position = json_string_value(json_object_get(moment, "position"));
        assert_true(slice_is(json_text(moment, "name"), "orders"));
        buf_printf(&text, "%s/%s ", json_string_value(json_object_get(moment, "cut")), position ? position : "");
    }
    buf_put_u8(&text, 0);
    assert_string_equal(text.data, expected);
    buf_close(&text);
    json_decref(moments);
}

static void a_deletion_has_the_cut_before_both_steps(void **state)
{
    struct fixture *f = *state;
    struct series *s = add_series(f, NULL, true, 10, 20);
    add_record(s, "queue.purged", 11, "1-1-7", NULL);
    expect_moments(f, "");
    assert_int_equal(catalogue_moments_from_ms(&f->written), 11);
    add_record(s, "queue.deleted", 12, NULL, NULL);
    expect_moments(f, "11/1-1-7 12/ ");
    assert_int_equal(catalogue_moments_from_ms(&f->written), 0);
    add_record(s, "queue.deleted", 13, "1-5-7", NULL);
    add_record(s, "queue.deleted", 13, "1-6-7", NULL); /* of a second client */
    expect_moments(f, "11/1-1-7 12/1-5-7 ");
}

static void a_refused_deletion_is_no_moment(void **state)
{
    struct fixture *f = *state;
    struct series *s = add_series(f, NULL, true, 10, 20);
    add_record(s, "queue.deleted", 11, "1-1-7", "may_be_refused");
    json_object_set_new(json_array_get(s->moments, 0), "name", json_string("orders"));
    expect_moments(f, "");
    add_record(s, "queue.deleted", 13, NULL, NULL);
    add_record(s, "queue.deleted", 12, "1-5-7", "may_be_refused");
    expect_moments(f, "12/1-5-7 ");
}

/* A base copy that lacks a group which is followed must begin a new period. */
static void groups_are_followed_before_their_first_entry_after_a_switchover(void **state)
{
    enum { ORDINARY = 1, ABSENT_SPARE = 2, USED_SPARE = 3 };
    struct series *s = series_create(1, 1);
    (void)state;
    s->group_count = 4;
    s->spare_count = 2;
    s->last = (struct archived_cut){.id = 20, .spares = 2, .final_after = 19};
    assert_false(series_follows(s, ORDINARY));
    series_begin_other_logs(s);
    assert_true(series_follows(s, ORDINARY));
    assert_true(series_follows(s, USED_SPARE));
    assert_false(series_follows(s, ABSENT_SPARE));
    archive_position_set(s->positions, ABSENT_SPARE, (struct archive_position){.index = 1});
    assert_true(series_follows(s, ABSENT_SPARE));
    series_destroy(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_gap_has_its_reason, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_late_batch_is_no_fork_but_a_copied_cluster_is, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_missing_batch_is_not_taken_for_the_end, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_prefix_has_one_owner, set_up, tear_down),
        cmocka_unit_test_setup_teardown(retention_keeps_what_the_oldest_moment_needs, set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_an_abandoned_base_copy_is_deleted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_damaged_index_expires_too, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_late_index_does_not_revive_a_series, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_replaced_primary_deletes_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(forgotten_moments_are_admitted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_full_list_of_version_1_is_admitted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_deletion_has_the_cut_before_both_steps, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_refused_deletion_is_no_moment, set_up, tear_down),
        cmocka_unit_test(groups_are_followed_before_their_first_entry_after_a_switchover),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
