/* Splitting and comparing text in slices. The results borrow from the arguments. Pure; any thread. */
#ifndef WARREN_BASE_SPLIT_H
#define WARREN_BASE_SPLIT_H

#include <strings.h>

#include "base/slice.h"

/* Removes the text up to and including the first `separator` from *rest, and returns it without the separator. If there
 * is no separator, returns all of the text and sets `rest->data` to NULL. */
static inline struct slice split_next(struct slice *rest, char separator)
{
    struct slice part = *rest;
    const uint8_t *at = part.size ? memchr(part.data, separator, part.size) : NULL;
    if (at) part.size = (size_t)(at - part.data);
    *rest = at ? slice_of(at + 1, rest->size - part.size - 1) : (struct slice){0};
    return part;
}

/* Removes `prefix`, which is not empty, from *text. Returns false if the text does not begin with it. */
static inline bool split_prefix(struct slice *text, const char *prefix)
{
    size_t size = strlen(prefix);
    if (!text->data || text->size < size || memcmp(text->data, prefix, size) != 0) return false;
    *text = slice_of(text->data + size, text->size - size);
    return true;
}

/* Returns the text without spaces, tabs and carriage returns at its ends. */
static inline struct slice split_trim(struct slice text)
{
    static const char blanks[] = {' ', '\t', '\r'};
    while (text.size && memchr(blanks, text.data[0], sizeof blanks)) text = slice_of(text.data + 1, text.size - 1);
    while (text.size && memchr(blanks, text.data[text.size - 1], sizeof blanks)) text.size--;
    return text;
}

/* Returns true if the trimmed text equals `word`, ignoring ASCII case. An empty text equals nothing. */
static inline bool split_is_word(struct slice text, const char *word)
{
    text = split_trim(text);
    return text.size && text.size == strlen(word) && strncasecmp((const char *)text.data, word, text.size) == 0;
}

/* Returns true if split_is_word() holds for an item of a comma-separated list. */
static inline bool split_has_word(struct slice list, const char *word)
{
    while (list.size)
        if (split_is_word(split_next(&list, ','), word)) return true;
    return false;
}

/* Parses a text of decimal digits only. Returns false if it is anything else, or if the number exceeds `max`. */
static inline bool split_decimal(struct slice text, uint64_t max, uint64_t *number)
{
    *number = 0;
    for (size_t i = 0; i < text.size; i++) {
        unsigned digit = text.data[i] - (unsigned)'0';
        if (digit > 9 || digit > max || *number > (max - digit) / 10) return false;
        *number = *number * 10 + digit;
    }
    return text.size > 0;
}

/* The same for a `max` that is not negative. Returns the number, or -1. */
static inline int64_t split_number(struct slice text, int64_t max)
{
    uint64_t number;
    return split_decimal(text, (uint64_t)max, &number) ? (int64_t)number : -1;
}

/* Returns true if the text begins with `prefix`, which may be empty. */
static inline bool split_begins_with(struct slice text, struct slice prefix)
{
    return text.size >= prefix.size && slice_equal(slice_of(text.data, prefix.size), prefix);
}

/* The same for a C string. */
static inline bool split_begins(struct slice text, const char *prefix)
{
    return split_begins_with(text, slice_str(prefix));
}

#endif
