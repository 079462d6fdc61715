#include "config/erlang.h"

#include <ctype.h>
#include <string.h>

#include "base/mem.h"

struct reader {
    const char *at, *end;
    unsigned line, depth;
    struct err *err;
    bool failed;
};

static struct erlang_term *read_term(struct reader *r);

static void *fail(struct reader *r, const char *why)
{
    if (!r->failed) err_set(r->err, ERR_FORMAT, "%u: %s", r->line, why);
    r->failed = true;
    return NULL;
}

/* White space and comments; gives the next character, 0 at the end. */
static char peek(struct reader *r)
{
    for (; r->at < r->end; r->at++) {
        if (*r->at == '%') r->at = memchr(r->at, '\n', (size_t)(r->end - r->at));
        if (!r->at) r->at = r->end;
        if (r->at == r->end) break;
        if (!isspace((unsigned char)*r->at)) return *r->at;
        r->line += *r->at == '\n';
    }
    return 0;
}

static bool take(struct reader *r, const char *word)
{
    size_t size = strlen(word);
    peek(r);
    if ((size_t)(r->end - r->at) < size || memcmp(r->at, word, size) != 0) return false;
    r->at += size;
    return true;
}

static struct erlang_term *make(const struct reader *r, enum erlang_type type)
{
    struct erlang_term *t = mem_zalloc(sizeof *t);
    t->type = type;
    t->line = r->line;
    return t;
}

/* --- texts --- */

static char unescape(char c)
{
    static const char from[] = "nrtse0", to[] = "\n\r\t \033";
    const char *found = memchr(from, c, sizeof from - 1);
    if (found) return to[found - from];
    return c;
}

/* Up to the closing quote; texts that stand side by side are one. */
static struct erlang_term *read_quoted(struct reader *r, enum erlang_type type, char quote)
{
    struct buf text = {0};
    struct erlang_term *t = make(r, type);
    do {
        for (r->at++; r->at < r->end && *r->at != quote; r->at++) {
            bool escaped = *r->at == '\\' && r->at + 1 < r->end;
            r->at += escaped;
            r->line += *r->at == '\n';
            buf_put_u8(&text, (uint8_t)(escaped ? unescape(*r->at) : *r->at));
        }
        if (r->at == r->end) fail(r, "a string has no closing quote");
        else r->at++;
    } while (!r->failed && quote == '"' && peek(r) == quote);
    buf_put_u8(&text, 0);
    t->text = (char *)text.data;
    return t;
}

static struct erlang_term *read_binary(struct reader *r)
{
    if (take(r, ">>")) {
        struct erlang_term *t = make(r, ERLANG_TEXT);
        t->text = mem_strdup("");
        return t;
    }
    if (peek(r) != '"') return fail(r, "expected <<\"text\">>");
    struct erlang_term *t = read_quoted(r, ERLANG_TEXT, '"');
    if (r->failed) return t;
    take(r, "/utf8");
    if (!take(r, ">>")) fail(r, "expected >>");
    return t;
}

static struct erlang_term *read_word(struct reader *r)
{
    const char *start = r->at;
    bool number = isdigit((unsigned char)*start) || *start == '-';
    if (!number && !islower((unsigned char)*start)) return fail(r, "expected an Erlang term");
    for (r->at++; r->at < r->end; r->at++) {
        bool inner = r->at + 1 < r->end && isalnum((unsigned char)r->at[1]);
        if (!isalnum((unsigned char)*r->at) && *r->at != '_' && *r->at != '@' && !(*r->at == '.' && inner)) break;
    }
    struct erlang_term *t = make(r, number ? ERLANG_NUMBER : ERLANG_ATOM);
    t->text = mem_strndup(start, (size_t)(r->at - start));
    return t;
}

/* --- lists and tuples --- */

static void add(struct erlang_term *to, struct erlang_term *item)
{
    to->items = mem_realloc(to->items, (to->count + 1) * sizeof *to->items);
    to->items[to->count++] = item;
}

static struct erlang_term *read_items(struct reader *r, enum erlang_type type, const char *closing)
{
    struct erlang_term *t = make(r, type);
    if (++r->depth > ERLANG_NESTING_MAX) fail(r, "lists and tuples are nested too deeply");
    if (!r->failed && !take(r, closing)) {
        do {
            struct erlang_term *item = read_term(r);
            if (item) add(t, item);
        } while (!r->failed && take(r, ","));
        if (!r->failed && !take(r, closing))
            fail(r, *closing == ']' ? "expected , or ]: is a comma missing?" : "expected , or }: is a comma missing?");
    }
    r->depth--;
    return t;
}

static struct erlang_term *read_term(struct reader *r)
{
    char next = peek(r);
    if (!next) return fail(r, "unexpected end of file");
    if (take(r, "[")) return read_items(r, ERLANG_LIST, "]");
    if (take(r, "{")) return read_items(r, ERLANG_TUPLE, "}");
    if (take(r, "<<")) return read_binary(r);
    if (next == '"') return read_quoted(r, ERLANG_TEXT, '"');
    if (next == '\'') return read_quoted(r, ERLANG_ATOM, '\'');
    return read_word(r);
}

/* --- the door --- */

struct erlang_term *erlang_parse(struct slice text, struct err *err)
{
    struct reader r = {.at = text.size ? (const char *)text.data : "", .line = 1, .err = err};
    r.end = r.at + text.size;
    struct erlang_term *t = read_term(&r);
    if (!r.failed && !take(&r, ".")) fail(&r, "expected a full stop at the end");
    if (!r.failed && peek(&r)) fail(&r, "unexpected text after the final full stop");
    if (!r.failed) return t;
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
