#include "node/http/request/nested_list.h"

#include "node/http/request/budget.h"
#include "node/http/request/listing.h"

static struct rows *rows_of(struct nested_list *l)
{
    if (!l->rows) l->rows = rows_create(SIZE_MAX, false);
    return l->rows;
}

void nested_list_add(struct nested_list *l, struct slice key, json_t *item)
{
    json_t *parent = json_pack("{s:o}", l->member, item);
    json_t *shown = columns_of(parent, request_query(l->request, "columns"));
    const json_t *columns = json_object_get(shown, l->member);
    if (columns && (rows_bytes(rows_of(l)) <= HTTP_SMALL_BYTES_MAX || http_budget_acquire(l->request)))
        rows_add(l->rows, key, columns);
    json_decref(shown);
    json_decref(parent);
}

static void add_batch(void *self, json_t *batch)
{
    for (size_t i = 0; i < json_array_size(batch); i++)
        nested_list_add(self, (struct slice){0}, json_incref(json_array_get(batch, i)));
    json_decref(batch);
}

struct sink nested_list_sink(struct nested_list *l)
{
    return (struct sink){add_batch, l};
}

/* Sends the lists as further members of the object. */
static void send_lists(const json_t *object, struct nested_list *const *lists, size_t count, struct answer *a)
{
    struct rows *rows[NESTED_LISTS_MAX];
    struct buf before = {0};
    json_append_text(&before, object);
    before.size--; /* the closing brace */
    for (size_t i = 0; i < count; i++) {
        buf_printf(&before, "%s\"%s\":", i || json_object_size(object) ? "," : "", lists[i]->member);
        rows[i] = lists[i]->rows;
        rows_finish(rows[i], 0, SIZE_MAX, buf_slice(&before), slice_str(i + 1 == count ? "}" : ""));
        buf_clear(&before);
    }
    buf_close(&before);
    answer_json(a, json_null());
    rows_send(rows, count, lists[0]->request->http->budget, a);
}

void nested_lists_answer(struct request *r, json_t *object, struct nested_list *lists, size_t count, struct answer *a)
{
    struct nested_list *filled[NESTED_LISTS_MAX];
    size_t filled_count = 0;
    CHECK(count <= NESTED_LISTS_MAX);
    for (size_t i = 0; i < count; i++) {
        if (lists[i].rows) filled[filled_count++] = &lists[i];
        else json_object_set_new(object, lists[i].member, json_array());
    }
    json_t *shown = columns_of(object, request_query(r, "columns"));
    if (filled_count) send_lists(shown, filled, filled_count, a);
    else answer_json(a, json_incref(shown));
    json_decref(shown);
}
