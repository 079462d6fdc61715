#include "config/erlang_scan.h"

#include <ctype.h>
#include <stdlib.h>

enum { OCTAL = 8, DECIMAL = 10, HEX = 16, BASE_MAX = 36, CONTROL_MASK = 31, ASCII_MAX = 127, BLOCK_QUOTES_MIN = 3 };
enum { UTF8_BITS = 6, UTF8_MASK = 0x3f, UTF8_FOLLOWER = 0x80, UTF8_TWO_MAX = 0x7ff, UNICODE_MAX = 0x10ffff };

void erlang_scan_fail(struct erlang_scanner *s, const char *why)
{
    if (!s->failed) err_set(s->err, ERR_FORMAT, "%u: %s", s->line, why);
    s->failed = true;
}

static uint8_t ahead(const struct erlang_scanner *s, size_t count)
{
    return (size_t)(s->end - s->at) > count ? (uint8_t)s->at[count] : 0;
}

static uint8_t next(struct erlang_scanner *s)
{
    uint8_t byte = ahead(s, 0);
    s->at += s->at < s->end;
    s->line += byte == '\n';
    return byte;
}

static bool skip(struct erlang_scanner *s, uint8_t byte)
{
    return ahead(s, 0) == byte && next(s);
}

static size_t span(const struct erlang_scanner *s, const char *bytes)
{
    size_t size = 0;
    while (ahead(s, size) && strchr(bytes, ahead(s, size))) size++;
    return size;
}

char erlang_scan_peek(struct erlang_scanner *s)
{
    for (bool in_comment = false; s->at < s->end; next(s)) {
        in_comment = *s->at == '%' || (in_comment && *s->at != '\n');
        if (s->at[0] == '\xc2' && (char)ahead(s, 1) == '\xa0') next(s); /* A no-break space. */
        else if (!in_comment && ahead(s, 0) > ' ') return *s->at;
    }
    return 0;
}

bool erlang_scan_take(struct erlang_scanner *s, const char *token)
{
    size_t size = strlen(token);
    erlang_scan_peek(s);
    if ((size_t)(s->end - s->at) < size || memcmp(s->at, token, size) != 0) return false;
    s->at += size;
    return true;
}

/* --- Characters --- */

static unsigned digit_value(uint8_t byte)
{
    if (isdigit(byte)) return byte - '0';
    return isalpha(byte) ? (unsigned)tolower(byte) - 'a' + DECIMAL : BASE_MAX;
}

/* Returns UINT64_MAX for a number that is too large. Digits without a bound on their count may have underscores. */
static uint64_t read_digits(struct erlang_scanner *s, unsigned base, size_t count_min, size_t count_max)
{
    uint64_t value = 0;
    size_t count = 0;
    for (; count < count_max && digit_value(ahead(s, 0)) < base; count++) {
        unsigned digit = digit_value(next(s));
        value = value > (UINT64_MAX - digit) / base ? UINT64_MAX : value * base + digit;
        if (count_max == SIZE_MAX && digit_value(ahead(s, 1)) < base) skip(s, '_');
    }
    if (count < count_min) erlang_scan_fail(s, "expected a digit");
    return value;
}

void erlang_scan_put_character(struct erlang_scanner *s, struct buf *text, uint64_t code)
{
    static const uint8_t leaders[] = {0, 0xc0, 0xe0, 0xf0};
    int followers = (code > ASCII_MAX) + (code > UTF8_TWO_MAX) + (code > UINT16_MAX);
    if (code > UNICODE_MAX) erlang_scan_fail(s, "a character is outside of Unicode");
    buf_put_u8(text, (uint8_t)(leaders[followers] | code >> followers * UTF8_BITS));
    while (followers--) buf_put_u8(text, UTF8_FOLLOWER | (code >> followers * UTF8_BITS & UTF8_MASK));
}

static uint64_t read_character(struct erlang_scanner *s)
{
    uint64_t first = next(s), rest = 0;
    unsigned followers = 0;
    for (; first > ASCII_MAX && followers < 3 && (ahead(s, 0) & ~UTF8_MASK) == UTF8_FOLLOWER; followers++)
        rest = rest << UTF8_BITS | (next(s) & UTF8_MASK);
    return followers ? (first & (unsigned)UTF8_MASK >> followers) << followers * UTF8_BITS | rest : first;
}

/* Reads what follows a backslash. */
static uint64_t read_escape(struct erlang_scanner *s)
{
    static const char letters[] = "bdefnrstv", meanings[] = "\b\177\033\f\n\r \t\v";
    if (digit_value(ahead(s, 0)) < OCTAL) return read_digits(s, OCTAL, 1, 3);
    if (skip(s, '^')) return skip(s, '?') ? ASCII_MAX : next(s) & CONTROL_MASK;
    if (skip(s, 'x')) {
        if (!skip(s, '{')) return read_digits(s, HEX, 2, 2);
        uint64_t code = read_digits(s, HEX, 1, SIZE_MAX);
        if (!skip(s, '}')) erlang_scan_fail(s, "expected } after \\x{");
        return code;
    }
    const char *letter = memchr(letters, ahead(s, 0), sizeof letters - 1);
    uint64_t code = read_character(s);
    return letter ? (uint8_t)meanings[letter - letters] : code;
}

/* --- Strings --- */

static void read_until(struct erlang_scanner *s, struct buf *text, uint8_t closing, bool has_escapes)
{
    while (!s->failed && !skip(s, closing)) {
        if (s->at == s->end) erlang_scan_fail(s, "a string has no closing quote");
        else if (!has_escapes || !skip(s, '\\')) buf_put_u8(text, next(s));
        else if (s->escapes_are_bytes) buf_put_u8(text, (uint8_t)read_escape(s));
        else erlang_scan_put_character(s, text, read_escape(s));
    }
}

/* A triple-quoted string. Each line loses the indentation of the closing quotes. */
static void read_block(struct erlang_scanner *s, struct buf *text, bool has_escapes)
{
    size_t quotes = span(s, "\""), start = text->size, indent;
    s->at += quotes;
    s->at += span(s, " \t\r");
    if (!skip(s, '\n')) erlang_scan_fail(s, "expected a new line after \"\"\"");
    struct erlang_scanner closing = *s;
    for (;;) {
        indent = span(&closing, " \t");
        closing.at += indent;
        if (closing.at == closing.end || span(&closing, "\"") >= quotes) break;
        while (closing.at < closing.end && next(&closing) != '\n') continue;
    }
    if (closing.at == closing.end) erlang_scan_fail(s, "a string has no closing quotes");
    while (!s->failed && s->at < closing.at - indent) {
        if (span(s, " \t") >= indent) s->at += indent;
        else if (ahead(s, span(s, "\r")) != '\n')
            erlang_scan_fail(s, "a line is indented less than the closing quotes");
        read_until(s, text, '\n', has_escapes);
        buf_put_u8(text, '\n');
    }
    if (s->failed) return;
    text->size -= text->size > start;
    text->size -= text->size > start && text->data[text->size - 1] == '\r';
    s->at = closing.at + quotes;
    s->line = closing.line;
}

/* Adjacent strings are one. */
static void read_strings(struct erlang_scanner *s, struct buf *text)
{
    while (!s->failed && erlang_scan_peek(s) == '"') {
        if (span(s, "\"") >= BLOCK_QUOTES_MIN) read_block(s, text, false);
        else read_until(s, text, next(s), true);
    }
}

/* Reads what follows a tilde, as in ~"text" or ~S(text). */
static void read_sigil(struct erlang_scanner *s, struct buf *text)
{
    static const char opening[] = "([{</|'\"`#", closing[] = ")]}>/|'\"`#";
    uint8_t kind = span(s, "bBsS") ? next(s) : 0;
    if (span(s, "\"") >= BLOCK_QUOTES_MIN) {
        read_block(s, text, islower(kind));
        return;
    }
    const char *delimiter = memchr(opening, next(s), sizeof opening - 1);
    if (delimiter) read_until(s, text, (uint8_t)closing[delimiter - opening], !isupper(kind));
    else erlang_scan_fail(s, "expected a string after ~");
}

/* --- Atoms and numbers --- */

/* Unlike Erlang, this takes words such as tlsv1.2, 10.0.0.1 and 2GB, which are common on command lines. */
static void read_word(struct erlang_scanner *s, struct buf *text)
{
    for (uint8_t byte; (byte = ahead(s, 0)); buf_put_u8(text, next(s))) {
        bool is_letter = isalnum(byte) || (byte > ASCII_MAX && (char)byte != '\xc2');
        if (!is_letter && byte != '_' && byte != '@' && !(byte == '.' && isalnum(ahead(s, 1)))) return;
    }
}

static void copy_digits(struct erlang_scanner *s, struct buf *text)
{
    while (isdigit(ahead(s, 0))) {
        buf_put_u8(text, next(s));
        if (isdigit(ahead(s, 1))) skip(s, '_');
    }
}

/* `text` holds the mantissa from `start` on. */
static void apply_exponent(struct erlang_scanner *s, struct buf *text, size_t start)
{
    size_t marks = ahead(s, 1) == '-' || ahead(s, 1) == '+' ? 2 : 1;
    if (tolower(ahead(s, 0)) != 'e' || !isdigit(ahead(s, marks))) return;
    while (marks--) buf_put_u8(text, next(s));
    copy_digits(s, text);
    buf_put_u8(text, 0);
    double value = strtod((const char *)text->data + start, NULL);
    text->size = start;
    buf_printf(text, "%.15f", value);
    while (text->data[text->size - 1] == '0' && text->data[text->size - 2] != '.') text->size--;
}

static enum erlang_type read_number(struct erlang_scanner *s, struct buf *text)
{
    size_t start = text->size;
    if (ahead(s, span(s, "0123456789_")) == '#') {
        uint64_t base = read_digits(s, DECIMAL, 1, SIZE_MAX);
        if (base < 2 || base > BASE_MAX || !skip(s, '#')) erlang_scan_fail(s, "expected a base from 2 to 36");
        uint64_t value = s->failed ? 0 : read_digits(s, (unsigned)base, 1, SIZE_MAX);
        buf_printf(text, "%llu", (unsigned long long)value);
        return value == UINT64_MAX ? ERLANG_OPAQUE : ERLANG_NUMBER;
    }
    const char *first = s->at;
    copy_digits(s, text);
    if (ahead(s, 0) == '.' && isdigit(ahead(s, 1))) {
        buf_put_u8(text, next(s));
        copy_digits(s, text);
        apply_exponent(s, text, start);
    }
    const char *last = s->at;
    read_word(s, text);
    if (s->at > last) { /* It only begins like a number, so it stays as it was written. */
        text->size = start;
        buf_put(text, first, (size_t)(s->at - first));
    }
    return ERLANG_NUMBER;
}

enum erlang_type erlang_scan_literal(struct erlang_scanner *s, struct buf *text)
{
    uint8_t first = (uint8_t)erlang_scan_peek(s);
    if (isdigit(first)) return read_number(s, text);
    if (skip(s, '$')) {
        buf_printf(text, "%llu", (unsigned long long)(skip(s, '\\') ? read_escape(s) : read_character(s)));
        return ERLANG_NUMBER;
    }
    if (first == '"') read_strings(s, text);
    else if (skip(s, '~')) read_sigil(s, text);
    else if (skip(s, '\'')) read_until(s, text, '\'', true);
    else if (islower(first) || (char)first == '\xc3') read_word(s, text); /* Latin-1 letters are allowed. */
    else erlang_scan_fail(s, first ? "expected an Erlang term" : "unexpected end of file");
    return first == '"' || first == '~' ? ERLANG_TEXT : ERLANG_ATOM;
}
