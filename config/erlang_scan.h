/* The tokens of Erlang terms, for erlang.c. Pure. A function that fails sets `failed` and keeps the first error. */
#ifndef WARREN_CONFIG_ERLANG_SCAN_H
#define WARREN_CONFIG_ERLANG_SCAN_H

#include "config/erlang.h"

struct erlang_scanner {
    const char *at, *end;
    unsigned line, depth;
    struct err *err;
    bool failed;
    bool escapes_are_bytes; /* \xE9 is one byte, as in a binary without /utf8. */
};

/* Records an error at the current line. */
void erlang_scan_fail(struct erlang_scanner *s, const char *why);

/* Skips white space and comments. Returns the next character, or 0 at the end. */
char erlang_scan_peek(struct erlang_scanner *s);

/* Skips `token` if it comes next. */
bool erlang_scan_take(struct erlang_scanner *s, const char *token);

/* Appends the value of the next atom, string, sigil or number to `text`, and returns its type. */
enum erlang_type erlang_scan_literal(struct erlang_scanner *s, struct buf *text);

/* Appends a Unicode code point as UTF-8. Fails if there is no such character. */
void erlang_scan_put_character(struct erlang_scanner *s, struct buf *text, uint64_t code);

#endif
