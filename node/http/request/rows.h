/* Holds the items of a list in little memory, sorts them, and sends them.
 *
 * An item takes up to 18 kB as a tree of JSON values. A row is its sort key and its text, which long lists compress
 * against an earlier row, so that about 100 bytes remain. Thread: the request's. */
#ifndef WARREN_NODE_HTTP_REQUEST_ROWS_H
#define WARREN_NODE_HTTP_REQUEST_ROWS_H

#include "node/http/request/request.h"

struct rows;

/* Returns an empty list that is ordered by key, then by arrival. Rows that can no longer be among the first `needed`
 * are dropped; SIZE_MAX keeps all. */
struct rows *rows_create(size_t needed, bool reverse);
void rows_destroy(struct rows *rows); /* Accepts NULL. */

/* Adds a row. Borrows both arguments. */
void rows_add(struct rows *rows, struct slice key, const json_t *item);

/* Returns the memory that the rows take. */
size_t rows_bytes(const struct rows *rows);

/* Returns a new copy of the item that was added as number `index`. Requires that all rows are kept. */
json_t *rows_get(struct rows *rows, size_t index);

/* Sorts the rows and selects `count` of them, starting at `from`. They will be sent as a JSON array between `before`
 * and `after`, which are copied. No row can be added afterwards. */
void rows_finish(struct rows *rows, size_t from, size_t count, struct slice before, struct slice after);

/* Makes finished lists the answer's body, one after the other, and takes them over. A large body is streamed, and
 * counts against `budget`, if there is one, until it has been sent. */
void rows_send(struct rows *const *lists, size_t count, struct http_budget *budget, struct answer *a);

/* Appends the compact text of `value`. */
void json_append_text(struct buf *out, const json_t *value);

#endif
