/* Reads the catalogue from the store. */
#include "node/sites/archive/catalogue.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/bisect.h"
#include "base/mem.h"

enum { LOAD_ATTEMPTS = 3 }; /* The writer may delete an outdated index between the listing and the read. */

/* --- objects --- */

static void add_name(void *arg, const char *name)
{
    struct name_list *names = arg;
    if (strlen(name) >= ARCHIVE_NAME_SIZE) return; /* Warren has not written it. */
    names->items = mem_grow(names->items, &names->capacity, names->count + 1, sizeof *names->items);
    names->items[names->count] = (struct archive_name){0};
    memcpy(names->items[names->count++].text, name, strlen(name) + 1);
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(a, b);
}

int archive_list_names(struct archive_store *store, const char *prefix, struct name_list *names, struct err *err)
{
    int code = store->list(store, prefix, add_name, names, err);
    if (names->count) qsort(names->items, names->count, sizeof *names->items, compare_names);
    return code;
}

int archive_get(struct archive_store *store, const char *name, struct buf *content, struct err *err)
{
    buf_clear(content);
    int code = store->get(store, name, content, err);
    if (code == ERR_NOT_FOUND) err_set(err, ERR_NOT_FOUND, "the object %s is missing from the archive", name);
    else if (code && !strstr(err->text, name)) err_wrap(err, "%s", name);
    return code;
}

void archive_prefetch(struct archive_store *store, struct archive_name first, uint64_t count)
{
    if (store->prefetch) store->prefetch(store, first.text, count);
}

int archive_get_batch(struct archive_store *store, const char *name, enum batch_detail detail, struct buf *content,
                      json_t **head, struct slice *sections, struct err *err)
{
    int code = archive_get(store, name, content, err);
    *head = code ? NULL : batch_decode(buf_slice(content), detail, sections);
    return code || *head ? code : (int)err_set(err, ERR_FORMAT, "the object %s is not a batch of entries", name);
}

static int check_claims(struct archive_store *store, const char *own, bool *has_claim, struct err *err)
{
    struct name_list names = {0};
    int code = archive_list_names(store, "owner/", &names, err);
    for (size_t i = 0; !code && i < names.count; i++)
        if (strcmp(names.items[i].text, own) != 0)
            code = (int)err_set(err, ERR_EXISTS,
                                "another cluster writes its archive to this prefix (%s); choose another prefix",
                                names.items[i].text);
    *has_claim = names.count > 0;
    mem_free(names.items);
    return code;
}

/* Of two clusters that claim a prefix at once, at least one sees the other in its second listing. */
int archive_claim(struct archive_store *store, uint64_t id, struct err *err)
{
    char own[ARCHIVE_NAME_SIZE];
    bool has_claim;
    snprintf(own, sizeof own, "owner/%016" PRIx64, id);
    int code = check_claims(store, own, &has_claim, err);
    if (code || has_claim) return code;
    code = store->put(store, own, slice_str("{}"), err);
    if (!code) code = check_claims(store, own, &has_claim, err);
    if (code == ERR_EXISTS) store->remove(store, own, &(struct err){0});
    return code;
}

/* --- the series in memory --- */

void catalogue_close(struct catalogue *c)
{
    for (size_t i = 0; i < c->count; i++)
        if (c->series[i]) series_destroy(c->series[i]);
    mem_free(c->series);
    json_decref(c->problems);
    *c = (struct catalogue){0};
}

/* Returns the place of the first series whose ID is not below `id`. */
static size_t place_of(const struct catalogue *c, const char *id)
{
    return BISECT(i, 0, c->count, strncmp(c->series[i]->id, id, SERIES_ID_DIGITS) < 0);
}

struct series *catalogue_find(const struct catalogue *c, const char *id)
{
    size_t at = place_of(c, id);
    return at < c->count && !strncmp(c->series[at]->id, id, SERIES_ID_DIGITS) ? c->series[at] : NULL;
}

void catalogue_add(struct catalogue *c, struct series *s)
{
    size_t at = place_of(c, s->id);
    if (catalogue_find(c, s->id)) {
        series_destroy(c->series[at]);
    } else {
        c->series = mem_grow(c->series, &c->capacity, c->count + 1, sizeof(struct series *));
        memmove(c->series + at + 1, c->series + at, (c->count++ - at) * sizeof(struct series *));
    }
    c->series[at] = s;
}

static bool can_continue(const struct series *s, const struct series *parent)
{
    return parent && parent->depth < s->depth && parent->batches >= s->parent_batches &&
           parent->group_count == s->group_count;
}

void catalogue_link(struct catalogue *c)
{
    for (size_t i = 0; i < c->count; i++) c->series[i]->first_child = c->series[i]->origin = NULL;
    for (size_t i = 0; i < c->count; i++) {
        struct series *s = c->series[i];
        struct series *parent = catalogue_find(c, s->parent_id);
        s->parent = can_continue(s, parent) ? parent : NULL;
        s->next_sibling = s->parent ? s->parent->first_child : NULL;
        if (s->parent) s->parent->first_child = s;
    }
    for (size_t i = 0; i < c->count; i++) {
        struct series *origin = NULL;
        struct series *s = c->series[i];
        for (; s && !s->origin; s = s->parent)
            if (s->base.id) origin = s;
        c->series[i]->origin = s ? s->origin : origin;
    }
}

/* --- loading --- */

/* Damage must neither hide the other periods, nor keep the cluster from writing new ones. */
static int tolerate_damage(struct catalogue *c, int code, const struct err *err)
{
    if (code != ERR_CORRUPT && code != ERR_FORMAT) return code;
    json_array_append_new(c->problems, archive_string(slice_str(err->text)));
    return 0;
}

static int read_next_batch(struct archive_store *store, struct series *s, struct buf *content, struct err *err)
{
    json_t *head;
    struct slice sections;
    int code = archive_get_batch(store, series_batch_name(s, s->batches).text, BATCH_WHOLE_HEAD, content, &head, &sections, err);
    if (!code) series_add_batch(s, head, content->size);
    json_decref(head);
    return code;
}

/* Reads the batches that are newer than the index. A batch is written only after the one before it. */
static int read_tail(struct archive_store *store, struct series *s, struct buf *content, struct err *err)
{
    int code = 0;
    archive_prefetch(store, series_batch_name(s, s->batches), UINT64_MAX);
    while (!code) code = read_next_batch(store, s, content, err);
    if (code != ERR_NOT_FOUND) return code;
    code = archive_get(store, series_batch_name(s, s->batches + 1).text, content, err);
    if (code) return code == ERR_NOT_FOUND ? 0 : code;
    code = read_next_batch(store, s, content, err);
    return code == ERR_NOT_FOUND ? ERR_CORRUPT : code;
}

static int read_series(struct catalogue *c, struct archive_store *store, const char *name, struct err *err)
{
    struct buf content = {0};
    struct series *s = NULL;
    int code = archive_get(store, name, &content, err);
    if (!code && series_decode(buf_slice(&content), &s, err)) code = (int)err_wrap(err, "%s", name);
    if (s && !s->is_closed) code = read_tail(store, s, &content, err);
    if (!s) s = series_create_unreadable(name + strlen("index/"));
    if (s) catalogue_add(c, s);
    buf_close(&content);
    return tolerate_damage(c, code, err);
}

static bool is_in_trash(const struct name_list *trash, const char *id)
{
    struct archive_name name;
    snprintf(name.text, sizeof name.text, "trash/%.*s", SERIES_ID_DIGITS, id);
    return trash->count && bsearch(&name, trash->items, trash->count, sizeof name, compare_names);
}

static void add_trashed(struct catalogue *c, const char *id)
{
    struct series *s = series_create_unreadable(id);
    if (!s) return;
    s->is_in_trash = true;
    catalogue_add(c, s);
}

static int load_once(struct catalogue *c, struct archive_store *store, struct err *err)
{
    const size_t id_at = strlen("index/");
    struct name_list indexes = {0};
    struct name_list trash = {0};
    catalogue_close(c);
    c->problems = json_array();
    int code = archive_list_names(store, "index/", &indexes, err);
    if (!code) code = archive_list_names(store, "trash/", &trash, err);
    for (size_t i = 0; !code && i < indexes.count; i++) {
        const char *name = indexes.items[i].text;
        bool is_outdated = i + 1 < indexes.count && !strncmp(name, indexes.items[i + 1].text, id_at + SERIES_ID_DIGITS);
        if (is_outdated) continue;
        if (is_in_trash(&trash, name + id_at)) add_trashed(c, name + id_at);
        else code = read_series(c, store, name, err);
    }
    mem_free(indexes.items);
    mem_free(trash.items);
    return code;
}

int catalogue_load(struct catalogue *c, struct archive_store *store, struct err *err)
{
    int code = ERR_NOT_FOUND;
    for (unsigned attempt = 0; code == ERR_NOT_FOUND && attempt < LOAD_ATTEMPTS; attempt++)
        code = load_once(c, store, err);
    catalogue_link(c);
    for (size_t i = 0; i < c->count; i++) {
        const struct series *s = c->series[i];
        if (*s->parent_id && !s->parent && !s->base.id && s->batches)
            json_array_append_new(c->problems,
                                  json_sprintf("the index or the last batches of series %s are missing, so series %s "
                                               "cannot be restored",
                                               s->parent_id, s->id));
    }
    return code;
}
