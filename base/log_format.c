#include "base/log_format.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/secret.h"

enum { SPECIFICATION_MAX = 32, NUMBER_MAX = 64 };

struct output {
    char *line;
    size_t used, capacity; /* the capacity leaves space for a closing quote and the final zero */
    bool quoted, escaped;  /* inside a quoted value; behind a backslash in it */
    bool full;
};

static void put(struct output *o, char c)
{
    o->full |= o->used == o->capacity;
    if (o->full) return;
    o->line[o->used++] = c;
    if (c == '"' && !o->escaped) o->quoted = !o->quoted;
    o->escaped = o->quoted && c == '\\' && !o->escaped;
}

/* The number of bytes of the control character at `at`: C0 and DEL have one, C1 has two in UTF-8. 0: it is none. */
static size_t control_size(const uint8_t *at, size_t left)
{
    if (at[0] < ' ' || at[0] == 0x7f) return 1;
    return left > 1 && at[0] == 0xc2 && at[1] >= 0x80 && at[1] < 0xa0 ? 2 : 0;
}

static bool is_plain_word(const uint8_t *text, size_t size)
{
    for (size_t i = 0; i < size; i++)
        if (control_size(text + i, size - i) || strchr(" \"\\=", text[i])) return false;
    return true;
}

static void put_string(struct output *o, const char *string, size_t size_max)
{
    const uint8_t *text = (const uint8_t *)string;
    size_t size = string && size_max ? strnlen(string, size_max) : 0;
    bool is_value = o->quoted || (o->used && o->line[o->used - 1] == '=');
    struct buf shown = {0};
    if (secret_may_be_in(slice_of(text, size))) {
        secret_hide(&shown, slice_of(text, size), is_value ? SECRET_IN_VALUE : SECRET_IN_LINE);
        text = shown.data;
        size = shown.size;
    }
    bool adds_quotes = !o->quoted && is_value && !is_plain_word(text, size);
    bool escapes = o->quoted || adds_quotes;
    if (adds_quotes) put(o, '"');
    for (size_t i = 0; i < size && !o->full;) {
        size_t control = control_size(text + i, size - i);
        if (escapes && (text[i] == '"' || text[i] == '\\')) put(o, '\\');
        put(o, (char)(control ? ' ' : text[i]));
        i += control ? control : 1;
    }
    if (adds_quotes) put(o, '"');
    buf_close(&shown);
}

/* `specification` is one conversion, from its % to its letter. */
static void put_number(struct output *o, const char *specification, size_t size, va_list *arguments)
{
    char format[SPECIFICATION_MAX] = "", text[NUMBER_MAX];
    CHECK(size < sizeof format);
    memcpy(format, specification, size);
    CHECK(!strchr(format, '*'));
    char letter = format[size - 1];
    /* NOLINTBEGIN(bugprone-branch-clone): the branches differ in the type that they take from the list */
    if (strchr("efg", letter)) snprintf(text, sizeof text, format, va_arg(*arguments, double));
    else if (letter == 'p') snprintf(text, sizeof text, format, va_arg(*arguments, void *));
    else if (strstr(format, "ll")) snprintf(text, sizeof text, format, va_arg(*arguments, long long));
    else if (strchr(format, 'l')) snprintf(text, sizeof text, format, va_arg(*arguments, long));
    else if (strchr(format, 'z')) snprintf(text, sizeof text, format, va_arg(*arguments, size_t));
    else snprintf(text, sizeof text, format, va_arg(*arguments, int));
    /* NOLINTEND(bugprone-branch-clone) */
    put_string(o, text, sizeof text);
}

/* Returns the size of the specification that begins at `at`. */
static size_t convert(struct output *o, const char *at, va_list *arguments)
{
    size_t size = 2 + strspn(at + 1, "0123456789.*+- #hlz");
    char letter = at[size - 1];
    CHECK(letter);
    if (letter == '%') {
        put(o, '%');
    } else if (letter == 's') {
        size_t size_max = SIZE_MAX;
        if (at[1] == '.') size_max = at[2] == '*' ? (size_t)va_arg(*arguments, int) : strtoul(at + 2, NULL, 10);
        put_string(o, va_arg(*arguments, const char *), size_max);
    } else {
        put_number(o, at, size, arguments);
    }
    return size;
}

size_t log_vformat(char *line, size_t size, const char *format, va_list arguments)
{
    CHECK(size >= 2);
    struct output o = {.line = line, .capacity = size - 2};
    va_list rest;
    va_copy(rest, arguments);
    while (*format && !o.full) {
        if (*format == '%') format += convert(&o, format, &rest);
        else put(&o, *format++);
    }
    va_end(rest);
    if (o.escaped) o.used--;
    if (o.quoted) line[o.used++] = '"';
    line[o.used] = '\0';
    return o.used;
}

size_t log_format(char *line, size_t size, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    size_t used = log_vformat(line, size, format, arguments);
    va_end(arguments);
    return used;
}
