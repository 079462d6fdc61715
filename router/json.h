/* JSON values as the registry reads them, and how RabbitMQ's refusals print them. Pure. */
#ifndef WARREN_ROUTER_JSON_H
#define WARREN_ROUTER_JSON_H

#include <jansson.h>

#include "base/buf.h"
#include "base/err.h"

enum {
    JSON_NESTING_MAX = 128 /* levels of arrays and objects: whoever walks through them recurses on a small stack */
};

/* To be asked before bytes of strangers are parsed; the parser itself recurses. */
bool json_nests_too_deep(struct slice text);
/* NULL: no JSON, nested too deep, or a key stands twice in an object; `err` (may be NULL) says where. The caller drops
 * the reference. */
json_t *json_of(struct slice text, struct err *err);
/* A file, or a body that may be one: in whatever form it was saved (base/text.h; `text` is decoded then), with the line
 * in `err`. NULL as above; keys that stand twice count once. */
json_t *json_of_file(struct buf *text, struct err *err);
struct slice slice_json(const json_t *text); /* borrows; empty when it is no string */
/* The member's text; data NULL when there is none or it is no string. Borrowed from the object. */
struct slice json_text(const json_t *object, const char *key);
bool json_is_whole(const json_t *value); /* 5, and 5.0 */
/* A copy in which whole numbers have no point: 5.0 is 5. RabbitMQ takes both in some places, and tools write both. */
json_t *json_with_whole_numbers(const json_t *value);
/* Erlang's way to write the value: <<"text">>, [1,2], #{<<"key">> => true}. */
void json_print_erlang(const json_t *value, struct buf *b);

/* Returns an integer member, or 0. Numbers that use all 64 bits are stored as negative ones. */
static inline uint64_t json_get_u64(const json_t *object, const char *key)
{
    return (uint64_t)json_integer_value(json_object_get(object, key));
}

/* Sets a member for json_get_u64(). */
static inline void json_set_u64(json_t *object, const char *key, uint64_t value)
{
    json_object_set_new(object, key, json_integer((json_int_t)value));
}

/* A callback for json_dump_callback(), whose argument is a struct buf. */
static inline int json_append_to_buf(const char *text, size_t size, void *buf)
{
    buf_put(buf, text, size);
    return 0;
}

#endif
