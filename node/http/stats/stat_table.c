#include "node/http/stats/stat_table.h"

#include "base/hex.h"
#include "base/map.h"
#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/request/budget.h"
#include "node/http/request/rows.h"
#include "node/http/state/peers.h"
#include "node/http/stats/stats.h"

/* --- scopes and rows --- */

bool stat_scope_selects(struct slice member, struct slice value)
{
    return !member.data || slice_equal(member, value);
}

static void put_member(struct buf *lines, struct slice member)
{
    if (member.data) {
        buf_put_u8(lines, '=');
        hex_put_escaped(lines, member, " ");
    }
    buf_put_u8(lines, '\n');
}

void stat_rows_each(struct request *r, stat_source *here, const char *question, struct stat_scope scope,
                    struct sink sink)
{
    here(&(struct stat_query){r->http, r, &r->view, scope}, sink);
    stat_rows_of_peers(r, question, scope, sink);
}

void stat_rows_of_peers(struct request *r, const char *question, struct stat_scope scope, struct sink sink)
{
    struct buf lines = {0};
    put_member(&lines, scope.kind);
    put_member(&lines, scope.vhost);
    put_member(&lines, scope.name);
    put_member(&lines, scope.ids);
    peers_each(r, question, buf_slice(&lines), sink);
    buf_close(&lines);
}

/* Decodes the next line in place. */
static struct slice take_member(char **rest)
{
    char *line = *rest;
    size_t size = strcspn(line, "\n");
    *rest = line + size + (line[size] == '\n');
    return *line == '=' ? hex_unescape(slice_of(line + 1, size - 1), (uint8_t *)line) : (struct slice){0};
}

void stat_rows_reply(struct http *h, stat_source *here, const struct view *v, struct slice lines, struct sink sink)
{
    struct stat_query query = {.http = h, .view = v};
    char *text = mem_slice_dup(lines);
    char *rest = text;
    query.scope.kind = take_member(&rest);
    query.scope.vhost = take_member(&rest);
    query.scope.name = take_member(&rest);
    query.scope.ids = take_member(&rest);
    here(&query, sink);
    mem_free(text);
}

void stat_row_put(struct sink sink, struct slice first, struct slice second, json_t *stats)
{
    sink.add(sink.self, json_pack("[[o, o, o]]", json_key(first), json_key(second), stats));
}

/* --- the table --- */

struct row_link {
    struct row_link *earlier; /* of the same object */
    size_t row;
    uint8_t key[]; /* only in an object's first entry */
};

struct stat_table {
    struct request *request;
    struct rows *rows;
    size_t row_count, entry_bytes;
    struct map_str entries; /* by put_key() */
    struct buf key;
};

struct stat_table *stat_table_create(struct request *r)
{
    struct stat_table *t = mem_zalloc(sizeof *t);
    t->request = r;
    t->rows = rows_create(SIZE_MAX, false);
    map_str_guard(&t->entries);
    return t;
}

void stat_table_destroy(struct stat_table *t)
{
    struct row_link *e;
    if (!t) return;
    for (size_t cursor = 0; (e = map_str_next(&t->entries, &cursor, NULL));) {
        while (e) {
            struct row_link *earlier = e->earlier;
            mem_free(e);
            e = earlier;
        }
    }
    map_str_close(&t->entries);
    rows_destroy(t->rows);
    buf_close(&t->key);
    mem_free(t);
}

static struct slice put_key(struct stat_table *t, const json_t *first, const json_t *second)
{
    buf_clear(&t->key);
    buf_put_counted(&t->key, slice_json(first));
    buf_put_slice(&t->key, slice_json(second));
    return buf_slice(&t->key);
}

static void add_row(struct stat_table *t, const json_t *row)
{
    if (!json_is_object(json_array_get(row, 2))) return;
    if (rows_bytes(t->rows) + t->entry_bytes > HTTP_SMALL_BYTES_MAX && !http_budget_acquire(t->request)) return;
    struct slice key = put_key(t, json_array_get(row, 0), json_array_get(row, 1));
    struct row_link *first = map_str_get(&t->entries, key);
    size_t bytes = sizeof *first + (first ? 0 : key.size);
    struct row_link *e = mem_zalloc(bytes);
    e->row = t->row_count++;
    t->entry_bytes += bytes + sizeof(struct map_str_slot);
    rows_add(t->rows, (struct slice){0}, json_array_get(row, 2));
    if (first) {
        e->earlier = first->earlier;
        first->earlier = e;
    } else {
        memcpy(e->key, key.data, key.size);
        map_str_set(&t->entries, slice_of(e->key, key.size), e);
    }
}

static void add_rows(void *self, json_t *batch)
{
    for (size_t i = 0; i < json_array_size(batch); i++) add_row(self, json_array_get(batch, i));
    json_decref(batch);
}

struct sink stat_table_sink(struct stat_table *t)
{
    return (struct sink){add_rows, t};
}

static json_t *sum_of(struct stat_table *t, const struct row_link *e)
{
    json_t *sum = rows_get(t->rows, e->row);
    while ((e = e->earlier)) {
        json_t *stats = rows_get(t->rows, e->row);
        json_sum(sum, stats);
        json_decref(stats);
    }
    return sum;
}

json_t *stat_table_get(struct stat_table *t, struct slice first, struct slice second)
{
    if (!t) return NULL;
    json_t *names = json_pack("[o, o]", json_key(first), json_key(second));
    const struct row_link *e = map_str_get(&t->entries, put_key(t, json_array_get(names, 0), json_array_get(names, 1)));
    json_decref(names);
    return e ? sum_of(t, e) : NULL;
}

void stat_table_each(struct stat_table *t, struct sink sink)
{
    struct slice key;
    const struct row_link *e;
    for (size_t cursor = 0; (e = map_str_next(&t->entries, &cursor, &key));) {
        struct reader r = reader_of(key);
        struct slice first = reader_counted(&r);
        stat_row_put(sink, first, reader_bytes(&r, reader_left(&r)), sum_of(t, e));
    }
}
