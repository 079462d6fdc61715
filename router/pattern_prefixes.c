#include "router/pattern_prefixes.h"

#include <ctype.h>
#include <string.h>

#include "base/buf.h"

enum { ALTERNATIVES_MAX = 64 /* that are followed; further ones get a shorter prefix */ };

struct walk {
    pattern_prefix_visitor *visit;
    void *arg;
    unsigned alternatives;
};

/* Past the end, this is 0. */
static uint8_t byte_at(struct slice text, size_t at)
{
    return at < text.size ? text.data[at] : 0;
}

static bool is_one_of(uint8_t byte, const char *bytes)
{
    return byte && strchr(bytes, byte);
}

/* Character classes, comments, options and some escapes can hide a `|` or a parenthesis. */
static bool has_plain_structure(struct slice text)
{
    for (size_t at = 0; at < text.size; at++) {
        uint8_t next = byte_at(text, at + 1);
        if (text.data[at] == '[' || (text.data[at] == '(' && is_one_of(next, "?*"))) return false;
        if (text.data[at] != '\\') continue;
        if (!ispunct(next) && !is_one_of(next, "dw")) return false;
        at++;
    }
    return true;
}

/* Returns the position of the first of `marks` from `at` on that is not inside a group, or the size of `text`. */
static size_t find_outside_groups(struct slice text, size_t at, const char *marks)
{
    for (unsigned depth = 0; at < text.size; at++) {
        if (!depth && is_one_of(text.data[at], marks)) return at;
        if (text.data[at] == '(') depth++;
        else if (text.data[at] == ')') depth--;
        else if (text.data[at] == '\\') at++;
    }
    return text.size;
}

/* Reads the characters that follow `^` and that every match has. Returns where they end. */
static size_t read_literal(struct slice text, struct buf *prefix)
{
    for (size_t at = 1;;) {
        bool escaped = byte_at(text, at) == '\\' && ispunct(byte_at(text, at + 1));
        size_t end = at + 1 + escaped;
        if (end > text.size || (!escaped && is_one_of(text.data[at], "\\^$.[|()?*+{"))) return at;
        uint8_t next = byte_at(text, end), after = byte_at(text, end + 1);
        bool may_hide_quantifier = (next == '\\' && is_one_of(after, "QE")) || (next == '(' && after == '?');
        if (is_one_of(next, "?*{") || may_hide_quantifier) return at;
        buf_put_u8(prefix, text.data[end - 1]);
        at = end;
    }
}

static bool visit_branch(struct walk *w, struct slice text);

/* Visits `text` once for each alternative between `from` and `to`, which is put between `head` and `tail`. */
static bool visit_alternatives(struct walk *w, struct slice text, size_t from, size_t to, struct slice head,
                               struct slice tail)
{
    struct buf branch = {0};
    bool going = true;
    for (size_t end; going && from <= to; from = end + 1) {
        end = find_outside_groups(slice_of(text.data, to), from, "|");
        buf_set(&branch, head);
        buf_put(&branch, text.data + from, end - from);
        buf_put_slice(&branch, tail);
        w->alternatives++;
        going = visit_branch(w, buf_slice(&branch));
    }
    buf_close(&branch);
    return going;
}

/* `text` has no `|` outside groups. */
static bool visit_branch(struct walk *w, struct slice text)
{
    if (byte_at(text, 0) != '^') return w->visit(w->arg, slice_str(""), false);
    struct buf prefix = {0};
    size_t at = read_literal(text, &prefix), close = text.size;
    if (byte_at(text, at) == '(' && w->alternatives < ALTERNATIVES_MAX && has_plain_structure(text))
        close = find_outside_groups(text, at + 1, ")");
    bool going;
    if (close < text.size && !is_one_of(byte_at(text, close + 1), "?*+{"))
        going = visit_alternatives(w, text, at + 1, close, slice_of(text.data, at),
                                   slice_of(text.data + close + 1, text.size - close - 1));
    else going = w->visit(w->arg, buf_slice(&prefix), byte_at(text, at) == '$' && at + 1 == text.size);
    buf_close(&prefix);
    return going;
}

bool pattern_visit_prefixes(struct slice expression, pattern_prefix_visitor *visit, void *arg)
{
    struct walk w = {visit, arg, 0};
    struct slice none = slice_str("");
    if (!expression.size || !memchr(expression.data, '|', expression.size)) return visit_branch(&w, expression);
    if (!has_plain_structure(expression)) return visit(arg, none, false);
    return visit_alternatives(&w, expression, 0, expression.size, none, none);
}
