#include "base/like.h"

#include "base/mem.h"

enum { WORD_BITS = 64, WORDS_MAX = LIKE_PATTERN_MAX / WORD_BITS + 1, NIBBLES = 16 };

/* State N means that the text so far matches the pattern's first N steps. A step is a literal byte or a _. */
struct states {
    uint64_t high[NIBBLES], low[NIBBLES]; /* A byte enters the states that are set for both of its halves. */
    uint64_t after_percent;               /* Any byte stays in these states. */
    uint64_t in_character;                /* The continuation bytes of a character stay in these. */
};

struct like {
    size_t steps;
    struct states words[];
};

static bool continues_character(unsigned byte)
{
    return (byte & 0xc0) == 0x80;
}

static void add_step(struct like *like, uint8_t byte, bool is_wildcard)
{
    like->steps++;
    struct states *word = &like->words[like->steps / WORD_BITS];
    uint64_t bit = UINT64_C(1) << like->steps % WORD_BITS;
    for (unsigned nibble = 0; nibble < NIBBLES; nibble++) {
        if (is_wildcard ? !continues_character(nibble << 4) : nibble == byte >> 4) word->high[nibble] |= bit;
        if (is_wildcard || nibble == (byte & 15u)) word->low[nibble] |= bit;
    }
    if (is_wildcard) word->in_character |= bit;
}

struct like *like_create(struct slice pattern, struct slice escape)
{
    if (pattern.size > LIKE_PATTERN_MAX) return NULL;
    struct like *like = mem_zalloc(sizeof *like + (pattern.size / WORD_BITS + 1) * sizeof like->words[0]);
    for (size_t at = 0; at < pattern.size; at++) {
        bool escaped =
            escape.size && pattern.size - at >= escape.size && !memcmp(pattern.data + at, escape.data, escape.size);
        if (escaped) at += escape.size;
        if (at == pattern.size) {
            mem_free(like);
            return NULL;
        }
        if (!escaped && pattern.data[at] == '%')
            like->words[like->steps / WORD_BITS].after_percent |= UINT64_C(1) << like->steps % WORD_BITS;
        else add_step(like, pattern.data[at], !escaped && pattern.data[at] == '_');
    }
    return like;
}

bool like_matches(const struct like *like, struct slice text)
{
    uint64_t active[WORDS_MAX] = {1}, any = 1;
    size_t last = like->steps / WORD_BITS;
    for (size_t at = 0; at < text.size && any; at++) {
        uint8_t byte = text.data[at];
        uint64_t carry = 0;
        any = 0;
        for (size_t i = 0; i <= last; i++) {
            const struct states *word = &like->words[i];
            uint64_t entering = (active[i] << 1 | carry) & word->high[byte >> 4] & word->low[byte & 15];
            uint64_t staying = active[i] & (word->after_percent | (continues_character(byte) ? word->in_character : 0));
            carry = active[i] >> (WORD_BITS - 1);
            active[i] = entering | staying;
            any |= active[i];
        }
    }
    return active[last] >> like->steps % WORD_BITS & 1;
}

uint64_t like_count_steps(const struct like *like, size_t text_size)
{
    return WORDS_MAX + (like->steps / WORD_BITS + 1) * text_size;
}
