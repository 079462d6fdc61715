/* A read-only view of AMQP field tables, for matching headers and comparing arguments. Pure; any thread.
 * Types as RabbitMQ reads them: t b B s u I i l L f d D S A T F V x. */
#ifndef WARREN_BASE_FIELD_TABLE_H
#define WARREN_BASE_FIELD_TABLE_H

#include "base/buf.h"
#include "base/reader.h"

enum { FIELD_TABLE_DEPTH_MAX = 32, TABLE_VALUE_TEXT_MAX = 128 };

struct table_value {
    uint8_t type;
    int64_t integer;    /* b B s u I i l L T t */
    double real;        /* f d */
    struct slice bytes; /* S x: text; F: entries; A: items; D: its five bytes */
};

/* Walks the entries of a table without its length: struct reader r = reader_of(table). False at the end or on damage
 * (r.failed). */
bool table_next(struct reader *r, struct slice *key, struct table_value *value);
bool table_item(struct reader *r, struct table_value *value); /* of an array */
bool table_find(struct slice table, struct slice key, struct table_value *value);
bool table_value_is_integer(const struct table_value *v);
bool table_value_is_number(const struct table_value *v);
/* Numbers by value, texts and tables by content. */
bool table_value_equal(const struct table_value *a, const struct table_value *b);
/* Appends the table with its entries in the order of their keys. Those with one key keep their order. */
void table_put_sorted(struct buf *b, struct slice table);
/* Appends a form that does not depend on how a client encodes the table: sorted at every depth, with 64 bits for each number.
 * In the outermost table, a timestamp counts as an integer and bytes count as a text, as they do when headers are matched.
 * Replicated state depends on the result. */
void table_put_canonical(struct buf *b, struct slice table);
/* Returns true if the two tables have the same canonical form. */
bool table_means_same(struct slice a, struct slice b);
/* For refusals, cut to fit. A term is as Erlang prints it: a text has <<"">> around. */
void table_value_print(const struct table_value *v, char *text, size_t size);
void table_value_print_term(const struct table_value *v, char *text, size_t size);
const char *table_type_name(uint8_t type); /* RabbitMQ's word: "longstr", "signedint" ... */

#endif
