#include "node/queue/machine/keys/number_set.h"

#include "base/mem.h"
#include "node/queue/machine/paged_keys.h"

enum { WORD_BITS = 64, WORDS = PAGED_KEYS_RANGE / WORD_BITS, FULLY_CHECKED_MAX = 1 << 16, COST_RANGE = 150 /* ns */ };

struct range {
    struct list link;
    uint64_t index;
    uint64_t end_ms; /* the latest of all numbers that it has had */
    uint64_t count;
    uint64_t words[WORDS];
};

static size_t word_of(uint64_t number)
{
    return number / WORD_BITS % WORDS;
}

static uint64_t bit_of(uint64_t number)
{
    return UINT64_C(1) << number % WORD_BITS;
}

static struct range *range_of(const struct number_set *s, uint64_t number)
{
    return map_u64_get(&s->ranges, number / PAGED_KEYS_RANGE);
}

static uint64_t first_in(const struct range *range)
{
    uint64_t word = 0;
    CHECK(range->count);
    while (!range->words[word]) word++;
    return range->index * PAGED_KEYS_RANGE + word * WORD_BITS + (unsigned)__builtin_ctzll(range->words[word]);
}

static struct range *add_range(struct number_set *s, uint64_t index)
{
    struct range *range = mem_zalloc(sizeof *range);
    range->index = index;
    list_append(&s->order, &range->link);
    CHECK(!map_u64_set(&s->ranges, index, range));
    return range;
}

void number_set_init(struct number_set *s)
{
    *s = (struct number_set){0};
    list_init(&s->order);
}

void number_set_close(struct number_set *s)
{
    LIST_FOR_SAFE(&s->order, link) mem_free(LIST_ITEM(link, struct range, link));
    map_u64_close(&s->ranges);
}

bool number_set_has(const struct number_set *s, uint64_t number)
{
    const struct range *range = range_of(s, number);
    return range && (range->words[word_of(number)] & bit_of(number));
}

bool number_set_uses_range(const struct number_set *s, uint64_t number)
{
    return range_of(s, number);
}

void number_set_add(struct number_set *s, uint64_t number, uint64_t end_ms)
{
    struct range *range = range_of(s, number);
    if (!range) range = add_range(s, number / PAGED_KEYS_RANGE);
    if (end_ms > range->end_ms) range->end_ms = end_ms;
    if (range->words[word_of(number)] & bit_of(number)) return;
    range->words[word_of(number)] |= bit_of(number);
    range->count++;
    s->count++;
}

void number_set_remove_range(struct number_set *s, uint64_t number)
{
    struct range *range = map_u64_remove(&s->ranges, number / PAGED_KEYS_RANGE);
    if (!range) return;
    CHECK(s->count >= range->count);
    s->count -= range->count;
    list_remove(&range->link);
    mem_free(range);
}

void number_set_remove(struct number_set *s, uint64_t number)
{
    struct range *range = range_of(s, number);
    if (!range || !(range->words[word_of(number)] & bit_of(number))) return;
    range->words[word_of(number)] &= ~bit_of(number);
    s->count--;
    if (!--range->count) number_set_remove_range(s, number);
}

void number_set_trim(struct number_set *s, uint64_t count_max, uint64_t now_ms)
{
    while (s->count) {
        const struct range *oldest = LIST_ITEM(s->order.next, struct range, link);
        uint64_t first = first_in(oldest);
        if (oldest->end_ms <= now_ms || s->count - oldest->count >= count_max) number_set_remove_range(s, first);
        else if (s->count > count_max) number_set_remove(s, first);
        else return;
    }
}

bool number_set_check(const struct number_set *s, bool (*accepts)(void *arg, uint64_t number), void *arg)
{
    LIST_FOR(&s->order, link) {
        const struct range *range = LIST_ITEM(link, struct range, link);
        uint64_t left = s->count > FULLY_CHECKED_MAX ? 1 : range->count;
        for (uint64_t number = first_in(range); left; number++) {
            if (!(range->words[word_of(number)] & bit_of(number))) continue;
            if (!accepts(arg, number)) return false;
            left--;
        }
    }
    return true;
}

void number_set_encode(const struct number_set *s, struct buf *b, struct fiber *f)
{
    buf_put_varint(b, s->ranges.count);
    LIST_FOR(&s->order, link) {
        const struct range *range = LIST_ITEM(link, struct range, link);
        buf_put_varint(b, range->index);
        buf_put_varint(b, range->end_ms);
        buf_put_u8(b, range->count == PAGED_KEYS_RANGE);
        if (range->count < PAGED_KEYS_RANGE) buf_put(b, range->words, sizeof range->words);
        fiber_worked(f, COST_RANGE);
    }
}

void number_set_decode(struct number_set *s, struct reader *r)
{
    CHECK(!s->count);
    for (uint64_t left = reader_varint(r); left && !r->failed; left--) {
        uint64_t index = reader_varint(r);
        if (index > UINT64_MAX / PAGED_KEYS_RANGE || map_u64_get(&s->ranges, index)) {
            reader_fail(r);
            return;
        }
        struct range *range = add_range(s, index);
        range->end_ms = reader_varint(r);
        bool is_full = reader_u8(r);
        for (size_t i = 0; i < WORDS; i++) {
            range->words[i] = is_full ? UINT64_MAX : reader_le64(r);
            range->count += (unsigned)__builtin_popcountll(range->words[i]);
        }
        s->count += range->count;
        if (!range->count) reader_fail(r);
    }
}
