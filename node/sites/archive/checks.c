/* Finds out whether an archive can be written and restored, before somebody depends on that. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "node/sites/archive/catalogue.h"

/* Damage is no reason to refuse, because the writer then takes a new base copy. */
static int check_key(struct archive_store *store, struct buf *content, struct err *err)
{
    struct name_list names = {0};
    int code = archive_list_names(store, "index/", &names, err);
    if (!code && names.count) code = store->get(store, names.items[names.count - 1].text, content, err);
    mem_free(names.items);
    return code == ERR_CORRUPT || code == ERR_NOT_FOUND ? 0 : code;
}

/* The test object has a new name each time, and may stay, because a bucket may forbid overwriting and deletion. */
int archive_check_access(struct archive_store *store, uint64_t id, uint64_t random, struct err *err)
{
    struct archive_name name;
    struct buf content = {0};
    snprintf(name.text, sizeof name.text, "check/%016" PRIx64, random);
    int code = archive_claim(store, id, err);
    if (!code) code = check_key(store, &content, err);
    if (!code) code = store->put(store, name.text, slice_str("{}"), err);
    if (!code) {
        code = archive_get(store, name.text, &content, err);
        store->remove(store, name.text, &(struct err){0});
    }
    buf_close(&content);
    return code;
}

json_t *series_needs(const struct series *end)
{
    json_t *needs = json_array();
    uint64_t batches = end->batches;
    for (const struct series *s = end; s; batches = s->parent_batches, s = s->base.id ? NULL : s->parent)
        json_array_append_new(needs, json_pack("{ss sI sI}", "id", s->id, "batches", (json_int_t)batches, "pieces",
                                               (json_int_t)s->base_pieces));
    return needs;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* The listings of some stores lag, so only a read proves that an object is missing. */
static int find_object(struct archive_store *store, const struct name_list *listed, struct archive_name name,
                       struct archive_name *missing, struct err *err)
{
    struct buf content = {0};
    if (listed->count && bsearch(&name, listed->items, listed->count, sizeof name, compare_names)) return 0;
    int code = store->get(store, name.text, &content, err);
    buf_close(&content);
    if (code != ERR_NOT_FOUND) return code;
    *missing = name;
    return 0;
}

int archive_find_missing(struct archive_store *store, const json_t *needs, struct archive_name *missing,
                         struct err *err)
{
    int code = 0;
    *missing = (struct archive_name){0};
    for (size_t i = 0; !code && !*missing->text && i < json_array_size(needs); i++) {
        const json_t *need = json_array_get(needs, i);
        uint64_t pieces = json_get_u64(need, "pieces");
        uint64_t count = pieces + json_get_u64(need, "batches");
        struct series s = {0};
        struct archive_name folder;
        struct name_list listed = {0};
        snprintf(s.id, sizeof s.id, "%s", json_string_value(json_object_get(need, "id")));
        snprintf(folder.text, sizeof folder.text, "data/%s/", s.id);
        code = archive_list_names(store, folder.text, &listed, err);
        for (uint64_t n = 0; !code && !*missing->text && n < count; n++)
            code = find_object(store, &listed,
                               n < pieces ? series_piece_name(&s, n) : series_batch_name(&s, n - pieces), missing, err);
        mem_free(listed.items);
    }
    return code;
}
