#include "config/erlang.h"

#include <stdlib.h>

#include "base/mem.h"
#include "config/erlang_scan.h"

/* Never returns NULL; after a failure the term is incomplete. ERLANG_NESTING_MAX bounds the recursion. */
static struct erlang_term *read_term(struct erlang_scanner *s);

static bool take(struct erlang_scanner *s, const char *token)
{
    return !s->failed && erlang_scan_take(s, token);
}

static void expect(struct erlang_scanner *s, const char *token, const char *otherwise)
{
    if (!take(s, token)) erlang_scan_fail(s, otherwise);
}

static struct erlang_term *make(const struct erlang_scanner *s, enum erlang_type type)
{
    struct erlang_term *t = mem_zalloc(sizeof *t);
    t->type = type;
    t->line = s->line;
    return t;
}

static void add(struct erlang_term *to, struct erlang_term *item)
{
    to->items = mem_realloc(to->items, (to->count + 1) * sizeof *to->items);
    to->items[to->count++] = item;
}

/* Takes over `text`. A zero byte would truncate it, so such a term is opaque. */
static struct erlang_term *with_text(struct erlang_term *t, struct buf *text)
{
    buf_put_u8(text, 0);
    if (strlen((char *)text->data) + 1 < text->size) t->type = ERLANG_OPAQUE;
    if (t->type == ERLANG_OPAQUE) buf_close(text);
    else t->text = (char *)text->data;
    return t;
}

/* --- Literals and binaries --- */

static struct erlang_term *read_literal(struct erlang_scanner *s)
{
    struct buf text = {0};
    struct erlang_term *t = make(s, ERLANG_OPAQUE);
    t->type = erlang_scan_literal(s, &text);
    if (t->type == ERLANG_ATOM && slice_is(buf_slice(&text), "fun") && !strchr(",]}|)=.", erlang_scan_peek(s))) {
        t->type = ERLANG_OPAQUE;
        erlang_scan_literal(s, &text);
        expect(s, ":", "expected fun Module:Function/Arity");
        erlang_scan_literal(s, &text);
        expect(s, "/", "expected fun Module:Function/Arity");
        erlang_scan_literal(s, &text);
    }
    return with_text(t, &text);
}

static struct erlang_term *read_signed(struct erlang_scanner *s, const char *sign)
{
    struct buf text = {0};
    struct erlang_term *t = read_term(s);
    if (t->type != ERLANG_OPAQUE && (t->type != ERLANG_NUMBER || *t->text == '-'))
        erlang_scan_fail(s, "expected a number after the sign");
    if (!t->text) return t;
    buf_printf(&text, "%s%s", sign, t->text);
    mem_free(t->text);
    return with_text(t, &text);
}

enum encoding { ENCODING_BYTES, ENCODING_UTF8, ENCODING_OTHER };

/* Reads the optional :Size/Type-Type of a binary's segment. */
static enum encoding read_encoding(struct erlang_scanner *s)
{
    enum encoding encoding = ENCODING_BYTES;
    while (take(s, ":") || take(s, "/") || take(s, "-")) {
        struct erlang_term *t = read_term(s);
        bool is_plain = erlang_is(t, "binary") || erlang_is(t, "bytes") || erlang_is(t, "integer");
        if (erlang_is(t, "utf8") && encoding == ENCODING_BYTES) encoding = ENCODING_UTF8;
        else if (!is_plain) encoding = ENCODING_OTHER;
        erlang_free(t);
    }
    return encoding;
}

/* Returns false if the segment is not text. */
static bool read_segment(struct erlang_scanner *s, struct buf *text)
{
    bool is_string = erlang_scan_peek(s) == '"';
    struct erlang_scanner start = *s;
    struct erlang_term *value = read_term(s);
    enum encoding encoding = read_encoding(s);
    bool is_text = !s->failed && value->text && encoding != ENCODING_OTHER;
    if (value->type != ERLANG_TEXT && value->type != ERLANG_NUMBER && value->type != ERLANG_OPAQUE) {
        erlang_scan_fail(s, "expected <<\"text\">>");
    } else if (is_text && is_string) { /* Only the type behind a string says what its escapes mean. */
        start.escapes_are_bytes = encoding == ENCODING_BYTES;
        erlang_scan_literal(&start, text);
    } else if (is_text && value->type == ERLANG_TEXT) {
        buf_put_slice(text, slice_str(value->text));
    } else if (is_text) {
        uint64_t code = strtoull(value->text, NULL, 10);
        if (encoding == ENCODING_UTF8) erlang_scan_put_character(s, text, code);
        else buf_put_u8(text, (uint8_t)code);
    }
    erlang_free(value);
    return is_text;
}

static struct erlang_term *read_binary(struct erlang_scanner *s)
{
    struct buf text = {0};
    struct erlang_term *t = make(s, ERLANG_TEXT);
    if (take(s, ">>")) return with_text(t, &text);
    do {
        if (!read_segment(s, &text)) t->type = ERLANG_OPAQUE;
    } while (take(s, ","));
    expect(s, ">>", "expected >>");
    return with_text(t, &text);
}

/* --- Lists, tuples and maps --- */

static struct erlang_term *read_tail(struct erlang_scanner *s, struct erlang_term *list)
{
    struct erlang_term *tail = read_term(s);
    if (tail->type == ERLANG_LIST) {
        for (size_t i = 0; i < tail->count; i++) add(list, tail->items[i]);
        tail->count = 0;
    } else {
        erlang_free(list);
        list = make(s, ERLANG_OPAQUE);
    }
    erlang_free(tail);
    return list;
}

/* The last value of a repeated key counts. */
static void read_association(struct erlang_scanner *s, struct erlang_term *map)
{
    struct erlang_term *key = read_term(s), *pair = make(s, ERLANG_TUPLE);
    add(pair, key);
    expect(s, "=>", "expected => after the key in a map");
    add(pair, read_term(s));
    for (size_t i = 0; key->text && i < map->count; i++) {
        const struct erlang_term *other = map->items[i]->items[0];
        if (other->type != key->type || strcmp(other->text, key->text) != 0) continue;
        erlang_free(map->items[i]);
        map->items[i] = pair;
        return;
    }
    add(map, pair);
}

static struct erlang_term *read_items(struct erlang_scanner *s, enum erlang_type type)
{
    struct erlang_term *t = make(s, type);
    if (type == ERLANG_MAP) expect(s, "{", "expected { after #; comments begin with %");
    if (take(s, type == ERLANG_LIST ? "]" : "}")) return t;
    do {
        if (type == ERLANG_MAP) read_association(s, t);
        else add(t, read_term(s));
    } while (take(s, ","));
    if (type == ERLANG_LIST && take(s, "|")) t = read_tail(s, t);
    if (type == ERLANG_LIST) expect(s, "]", "expected , or ]: is a comma missing?");
    else expect(s, "}", "expected , or }: is a comma missing?");
    return t;
}

static struct erlang_term *read_any(struct erlang_scanner *s)
{
    if (take(s, "[")) return read_items(s, ERLANG_LIST);
    if (take(s, "{")) return read_items(s, ERLANG_TUPLE);
    if (take(s, "#")) return read_items(s, ERLANG_MAP);
    if (take(s, "<<")) return read_binary(s);
    if (take(s, "-")) return read_signed(s, "-");
    if (take(s, "+")) return read_signed(s, "");
    if (!take(s, "(")) return read_literal(s);
    struct erlang_term *t = read_term(s);
    expect(s, ")", "expected )");
    return t;
}

static struct erlang_term *read_term(struct erlang_scanner *s)
{
    if (s->depth++ > ERLANG_NESTING_MAX) erlang_scan_fail(s, "lists and tuples are nested too deeply");
    struct erlang_term *t = s->failed ? make(s, ERLANG_OPAQUE) : read_any(s);
    s->depth--;
    return t;
}

/* --- The interface --- */

struct erlang_term *erlang_parse(struct slice text, struct err *err)
{
    struct erlang_scanner s = {.at = text.size ? (const char *)text.data : "", .line = 1, .err = err};
    s.end = s.at + text.size;
    struct erlang_term *t = read_term(&s);
    expect(&s, ".", "expected a full stop at the end");
    if (erlang_scan_peek(&s)) erlang_scan_fail(&s, "unexpected text after the final full stop");
    if (!s.failed) return t;
    erlang_free(t);
    return NULL;
}

void erlang_free(struct erlang_term *t)
{
    if (!t) return;
    for (size_t i = 0; i < t->count; i++) erlang_free(t->items[i]);
    mem_free(t->items);
    mem_free(t->text);
    mem_free(t);
}

bool erlang_is(const struct erlang_term *t, const char *atom)
{
    return t->type == ERLANG_ATOM && !strcmp(t->text, atom);
}

const struct erlang_term *erlang_member(const struct erlang_term *pair, const char **name)
{
    if (pair->type != ERLANG_TUPLE || pair->count != 2 || !pair->items[0]->text) return NULL;
    *name = pair->items[0]->text;
    return pair->items[1];
}
