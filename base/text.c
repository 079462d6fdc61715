#include "base/text.h"

#include "base/utf8.h"

/* --- wide characters --- */

struct form {
    uint8_t mark[4];
    uint8_t mark_size, unit; /* bytes of the mark; of a unit, 1 for UTF-8 */
    bool big;                /* the high byte comes first */
};

/* UTF-32's little mark begins with that of UTF-16. */
static const struct form forms[] = {{{0xff, 0xfe, 0, 0}, 4, 4, false},
                                    {{0, 0, 0xfe, 0xff}, 4, 4, true},
                                    {{0xff, 0xfe}, 2, 2, false},
                                    {{0xfe, 0xff}, 2, 2, true},
                                    {{0xef, 0xbb, 0xbf}, 3, 1, false}};

/* What a text without a mark is: its first characters are ASCII, so zeros tell. */
static struct form guess(struct slice text)
{
    const uint8_t *at = text.data;
    if (text.size >= 4 && text.size % 4 == 0 && at[0] && !at[1] && !at[2] && !at[3]) return (struct form){.unit = 4};
    if (text.size >= 4 && text.size % 4 == 0 && !at[0] && !at[1] && !at[2] && at[3]) return (struct form){{0}, 0, 4, 1};
    if (text.size >= 4 && text.size % 2 == 0 && at[0] && !at[1] && at[2] && !at[3]) return (struct form){.unit = 2};
    if (text.size >= 4 && text.size % 2 == 0 && !at[0] && at[1] && !at[2] && at[3]) return (struct form){{0}, 0, 2, 1};
    return (struct form){.unit = 1};
}

static struct form form_of(struct slice text)
{
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++)
        if (text.size >= forms[i].mark_size && !memcmp(text.data, forms[i].mark, forms[i].mark_size)) return forms[i];
    return guess(text);
}

static uint32_t read_unit(const uint8_t *at, const struct form *f)
{
    uint32_t value = 0;
    for (unsigned i = 0; i < f->unit; i++) value |= (uint32_t)at[i] << 8 * (f->big ? f->unit - 1 - i : i);
    return value;
}

static void put_character(struct buf *b, uint32_t c)
{
    if (c < 0x80) {
        buf_put_u8(b, (uint8_t)c);
        return;
    }
    unsigned more = c < 0x800 ? 1 : c < 0x10000 ? 2 : 3;
    static const uint8_t first[] = {0, 0xc0, 0xe0, 0xf0};
    buf_put_u8(b, (uint8_t)(first[more] | c >> 6 * more));
    while (more--) buf_put_u8(b, (uint8_t)(0x80 | (c >> 6 * more & 0x3f)));
}

static bool is_high_half(uint32_t c)
{
    return c >= 0xd800 && c < 0xdc00;
}

static bool is_half(uint32_t c)
{
    return c >= 0xd800 && c < 0xe000;
}

/* False: there is a unit that is no character. */
static bool convert(struct slice text, const struct form *f, struct buf *out)
{
    const uint8_t *at = text.data, *end = at + text.size;
    if (text.size % f->unit) return false;
    for (; at < end; at += f->unit) {
        uint32_t c = read_unit(at, f);
        if (f->unit == 2 && is_high_half(c) && end - at >= 4) {
            uint32_t low = read_unit(at += 2, f);
            if (!is_half(low) || is_high_half(low)) return false;
            c = 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00);
        }
        if (is_half(c) || c > 0x10ffff) return false;
        put_character(out, c);
    }
    return true;
}

/* --- lines --- */

/* \r\n and the \r of old machines become \n. */
static void unify_line_ends(struct buf *text)
{
    uint8_t *to = text->size ? memchr(text->data, '\r', text->size) : NULL, *end = text->data + text->size;
    if (!to) return;
    for (const uint8_t *at = to; at < end; at++)
        if (*at != '\r') *to++ = *at;
        else if (at + 1 == end || at[1] != '\n') *to++ = '\n';
    text->size = (size_t)(to - text->data);
}

int text_decode(struct buf *text, struct err *err)
{
    struct form f = form_of(buf_slice(text));
    int code = 0;
    if (f.mark_size) buf_consume(text, f.mark_size);
    if (f.unit > 1) {
        struct buf plain = {0};
        if (!convert(buf_slice(text), &f, &plain))
            code = (int)err_set(err, ERR_FORMAT,
                                "the file starts like UTF-%u but is not valid in that encoding; save it as UTF-8",
                                f.unit * 8);
        buf_close(text);
        *text = plain;
    }
    unify_line_ends(text);
    return code;
}

unsigned text_first_odd_line(struct slice text)
{
    const uint8_t *at = text.data, *end = at + text.size;
    if (utf8_is_valid(text)) return 0;
    for (unsigned number = 1;; number++) {
        const uint8_t *stop = memchr(at, '\n', (size_t)(end - at));
        if (!stop) return number;
        if (!utf8_is_valid(slice_of(at, (size_t)(stop - at)))) return number;
        at = stop + 1;
    }
}
