/* Splits a SQL condition into tokens. Each read function returns NULL, or a sentence about the mistake. */
#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <strings.h>

#include "base/hex.h"
#include "base/mem.h"
#include "base/sql_internal.h"

struct spelling {
    const char *text;
    uint8_t kind; /* enum sql_kind; SQL_END: reserved, but not supported */
};

static const struct spelling keywords[] = {
    {"AND", SQL_AND},  {"OR", SQL_OR},         {"NOT", SQL_NOT},        {"LIKE", SQL_LIKE},
    {"IN", SQL_IN},    {"IS", SQL_IS},         {"NULL", SQL_NULL},      {"ESCAPE", SQL_ESCAPE},
    {"UTC", SQL_UTC},  {"TRUE", SQL_CONSTANT}, {"FALSE", SQL_CONSTANT}, {"EXISTS", SQL_END},
    {"NAN", SQL_END},  {"INF", SQL_END},       {"LOWER", SQL_END},      {"UPPER", SQL_END},
    {"LEFT", SQL_END}, {"RIGHT", SQL_END},     {"SUBSTRING", SQL_END},  {"DATE", SQL_END},
};

/* Longer operators come before their prefixes. */
static const struct spelling operators[] = {
    {"<>", SQL_UNEQUAL}, {"!=", SQL_UNEQUAL},  {"<=", SQL_AT_MOST}, {">=", SQL_AT_LEAST}, {"<", SQL_LESS},
    {">", SQL_GREATER},  {"=", SQL_EQUAL},     {"+", SQL_PLUS},     {"-", SQL_MINUS},     {"*", SQL_TIMES},
    {"/", SQL_DIVIDED},  {"%", SQL_REMAINDER}, {"(", SQL_OPEN},     {")", SQL_CLOSE},     {",", SQL_COMMA},
};

/* The text ends with a zero byte, so one byte of lookahead is always safe. */
struct lexer {
    char *at, *end;
    struct sql_dialect dialect;
    struct sql_token token;
};

static void set_bytes(struct lexer *l, const char *start, const char *end)
{
    l->token.value = (struct operand){.kind = OPERAND_BYTES, .bytes = slice_of(start, (size_t)(end - start))};
}

/* Within the delimiters, a doubled delimiter stands for itself. */
static const char *read_delimited(struct lexer *l, char closing)
{
    char opening = *l->at++, *start = l->at, *out = l->at;
    for (; l->at < l->end; l->at++) {
        bool doubled = (*l->at == opening || *l->at == closing) && l->at[1] == *l->at;
        if (!doubled && *l->at == closing) {
            l->at++;
            set_bytes(l, start, out);
            return NULL;
        }
        l->at += doubled;
        *out++ = *l->at;
    }
    return closing == ']' ? "a name has no closing bracket" : "a string has no closing quote";
}

static const char *read_binary(struct lexer *l)
{
    char *start = l->at, *out = l->at;
    for (l->at += strlen("0x"); hex_byte(slice_of(l->at, 2), 0) >= 0; l->at += 2)
        *out++ = (char)hex_byte(slice_of(l->at, 2), 0);
    set_bytes(l, start, out);
    return out == start || isxdigit((uint8_t)*l->at) ? "a binary constant needs pairs of hexadecimal digits" : NULL;
}

static const char *read_number(struct lexer *l)
{
    char after = l->at[strspn(l->at, "0123456789")];
    if (after == '.' || after == 'E' || after == 'e') {
        l->token.value = (struct operand){.kind = OPERAND_REAL, .real = strtod(l->at, &l->at)};
        return isfinite(l->token.value.real) ? NULL : "a number is too large";
    }
    errno = 0;
    l->token.value = (struct operand){.kind = OPERAND_INTEGER, .integer = strtoull(l->at, &l->at, 10)};
    return errno ? "an integer has more than 64 bits" : NULL;
}

static struct slice read_name(struct lexer *l)
{
    const char *start = l->at;
    while (isalnum((uint8_t)*l->at) || *l->at == '_') l->at++;
    return slice_of(start, (size_t)(l->at - start));
}

static const char *read_field(struct lexer *l, struct slice section)
{
    struct slice name = read_name(l);
    if (slice_is(section, "a") || slice_is(section, "application_properties")) {
        l->token.kind = SQL_APPLICATION_PROPERTY;
        l->token.value = (struct operand){.kind = OPERAND_BYTES, .bytes = name};
        return name.size ? NULL : "a name is missing after the dot";
    }
    if (slice_is(section, "h") || slice_is(section, "header")) {
        l->token.kind = SQL_PRIORITY;
        return slice_is(name, "priority") ? NULL : "priority is the only supported field of the header";
    }
    if (!slice_is(section, "p") && !slice_is(section, "properties"))
        return "unsupported section; use header, properties or application_properties, or put the name in [brackets]";
    int property = l->dialect.find_property(name);
    l->token.kind = SQL_PROPERTY;
    l->token.value = (struct operand){.kind = OPERAND_INTEGER, .integer = property};
    return property >= 0 ? NULL : "the properties section has no such field";
}

static bool spells(struct slice word, const char *keyword)
{
    return word.size == strlen(keyword) && strncasecmp((const char *)word.data, keyword, word.size) == 0;
}

static const char *read_word(struct lexer *l)
{
    struct slice word = read_name(l);
    if (*l->at == '.') {
        l->at++;
        return read_field(l, word);
    }
    for (size_t i = 0; i < sizeof keywords / sizeof keywords[0]; i++) {
        const char *keyword = keywords[i].text;
        if (!spells(word, keyword)) continue;
        l->token.kind = keywords[i].kind;
        l->token.value = (struct operand){.kind = OPERAND_BOOLEAN, .boolean = slice_is(word, "TRUE")};
        if (l->token.kind == SQL_END) return "unsupported reserved word; if it is a name, put it in [brackets]";
        return slice_is(word, keyword) ? NULL : "write keywords in upper case, and such names in [brackets]";
    }
    l->token.kind = SQL_APPLICATION_PROPERTY;
    l->token.value = (struct operand){.kind = OPERAND_BYTES, .bytes = word};
    return NULL;
}

static const char *read_token(struct lexer *l)
{
    char first = *l->at;
    l->token.kind = first == '[' ? SQL_APPLICATION_PROPERTY : SQL_CONSTANT;
    l->token.is_string = first == '\'' || first == '"';
    if (l->token.is_string) return read_delimited(l, first);
    if (first == '[') return read_delimited(l, ']');
    if (first == '0' && l->at[1] == 'x') return read_binary(l);
    if (isdigit((uint8_t)first)) return read_number(l);
    if (isalpha((uint8_t)first) || first == '_') return read_word(l);
    for (size_t i = 0; i < sizeof operators / sizeof operators[0]; i++) {
        size_t size = strlen(operators[i].text);
        if (strncmp(l->at, operators[i].text, size) != 0) continue;
        l->token.kind = operators[i].kind;
        l->at += size;
        return NULL;
    }
    return "unexpected character";
}

static bool is_in_java_name(char c)
{
    return isalnum((uint8_t)c) || c == '_' || c == '$' || (uint8_t)c >= 0x80;
}

/* Java's literals include 0x1F, 017, 57L, .5 and 7f. */
static const char *read_java_number(struct lexer *l)
{
    char after = l->at[strspn(l->at, "0123456789")];
    bool fits;
    if (after && strchr(".eEfFdD", after)) {
        double value = strtod(l->at, &l->at);
        int suffix = tolower((uint8_t)*l->at);
        l->token.value = (struct operand){.kind = OPERAND_REAL, .real = suffix == 'f' ? (float)value : value};
        l->at += suffix == 'f' || suffix == 'd';
        fits = isfinite(l->token.value.real);
    } else {
        int base = *l->at == '0' ? 8 : 10; /* With base 0, only some C libraries would accept 0b1. */
        if (tolower((uint8_t)after) == 'x' && l->at[1] == after) base = 16;
        errno = 0;
        l->token.value = (struct operand){.kind = OPERAND_INTEGER, .integer = strtoull(l->at, &l->at, base)};
        fits = !errno;
        l->at += tolower((uint8_t)*l->at) == 'l';
    }
    if (is_in_java_name(*l->at)) return "a number is malformed";
    return fits ? NULL : "a number is too large";
}

static void read_jms_word(struct lexer *l)
{
    const char *start = l->at;
    while (is_in_java_name(*l->at) || *l->at == '.') l->at++;
    set_bytes(l, start, l->at);
    struct slice word = l->token.value.bytes;
    l->token.kind = spells(word, "BETWEEN") ? SQL_BETWEEN : SQL_APPLICATION_PROPERTY;
    for (size_t i = 0; i < sizeof keywords / sizeof keywords[0]; i++) {
        if (keywords[i].kind == SQL_END || keywords[i].kind == SQL_UTC || !spells(word, keywords[i].text)) continue;
        l->token.kind = keywords[i].kind;
        l->token.value = (struct operand){.kind = OPERAND_BOOLEAN, .boolean = spells(word, "TRUE")};
    }
    int property = l->dialect.find_property(word);
    if (property < 0) return;
    l->token.kind = SQL_PROPERTY;
    l->token.value = (struct operand){.kind = OPERAND_INTEGER, .integer = property};
}

static const char *read_jms_token(struct lexer *l)
{
    char first = *l->at;
    l->token.kind = first == '"' ? SQL_APPLICATION_PROPERTY : SQL_CONSTANT;
    if (first == '"') return read_delimited(l, first);
    if (isdigit((uint8_t)l->at[first == '.'])) return read_java_number(l);
    if (!is_in_java_name(first)) return read_token(l);
    read_jms_word(l);
    if (l->token.kind != SQL_APPLICATION_PROPERTY) return NULL;
    static const char *const unsupported[] = {"JMSDestination", "JMSReplyTo",      "JMSExpiration",
                                              "JMSRedelivered", "JMSDeliveryTime", "JMSXDeliveryCount"};
    for (size_t i = 0; i < sizeof unsupported / sizeof *unsupported; i++)
        if (slice_is(l->token.value.bytes, unsupported[i])) return "a selector cannot use this JMS field";
    return NULL;
}

int sql_tokenize(struct sql *sql, size_t size, struct err *err)
{
    struct lexer l = {.at = sql->text, .end = sql->text + size, .dialect = sql->dialect};
    do {
        l.at += strspn(l.at, " \t\f\r\n");
        l.token = (struct sql_token){.kind = SQL_END, .offset = (uint32_t)(l.at - sql->text)};
        const char *mistake = l.at < l.end ? (l.dialect.is_jms ? read_jms_token : read_token)(&l) : NULL;
        if (mistake) return (int)err_set(err, ERR_INVALID, "at byte %u: %s", l.token.offset + 1, mistake);
        if (sql->token_count > SQL_TOKENS_MAX)
            return (int)err_set(err, ERR_INVALID, "it has more than %d tokens", SQL_TOKENS_MAX);
        sql->tokens = mem_grow(sql->tokens, &sql->token_capacity, sql->token_count + 1, sizeof l.token);
        sql->tokens[sql->token_count++] = l.token;
    } while (l.token.kind != SQL_END);
    return 0;
}
