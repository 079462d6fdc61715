#include "node/queue/cleaner/marks.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/u64.h"

enum { BITS_SHARE = 4 /* They get a quarter of the memory. */, WORD_BITS = 64 };
#define NO_BIT UINT32_MAX /* The message is outside the window. */

bool marks_init(struct marks *marks, const struct compaction_view *view, size_t memory_bytes, uint64_t seed)
{
    const struct segment_list *list = view->segments;
    CHECK(view->pass.is_running);
    *marks = (struct marks){.segments = mem_alloc((list->count + 1) * sizeof *marks->segments),
                            .pass = view->pass,
                            .last_offset = list->next - 1,
                            .seed = seed,
                            .bits_max = u64_min(memory_bytes / BITS_SHARE * 8, MARKS_SEGMENT_MESSAGES_MAX),
                            .map_bytes = memory_bytes - (memory_bytes / BITS_SHARE)};
    for (; marks->count < list->count && list->runs[marks->count].first < view->pass.end; marks->count++) {
        const struct log_run *r = &list->runs[marks->count];
        uint64_t first = u64_max(r->first, view->pass.start), next = run_next(r->run);
        /* The machine counts from the stream's start, which may have moved since the pass began. */
        uint64_t messages = next - first - r->removed;
        if (messages > MARKS_SEGMENT_MESSAGES_MAX) return false;
        marks->segments[marks->count] =
            (struct cleaned_segment){r->number,         first,           next,           r->first_ms,       r->last_ms,
                                     r->first_stamp_ms, r->last_stamp_ms, run_size(r->run), (uint32_t)messages};
        marks->first_dirty += next <= view->pass.clean_end;
    }
    return true;
}

void marks_close(struct marks *marks)
{
    key_map_close(&marks->keys);
    mem_free(marks->bits);
    mem_free(marks->segments);
    *marks = (struct marks){0};
}

bool marks_next_window(struct marks *marks)
{
    size_t bits = 0;
    marks->from = marks->until;
    if (marks->from == marks->count) return false;
    for (; marks->until < marks->count; marks->until++) {
        struct cleaned_segment *segment = &marks->segments[marks->until];
        if (marks->until > marks->from && bits + segment->messages_max > marks->bits_max) break;
        segment->first_bit = (uint32_t)bits;
        bits += segment->messages_max;
    }
    mem_free(marks->bits);
    marks->bits = mem_zalloc(((bits / WORD_BITS) + 1) * sizeof *marks->bits);
    key_map_close(&marks->keys);
    key_map_init(&marks->keys, marks->map_bytes);
    marks->scans = 0;
    return true;
}

/* A round scans the dirty segments from the window on, and then the window's clean ones. Only the keys of dirty segments
 * enter the map, so a large stream with few changes takes a single round. */
struct cleaned_segment *marks_next_segment(struct marks *marks)
{
    size_t first_dirty = u64_max(marks->from, marks->first_dirty), dirty = marks->count - first_dirty;
    size_t clean = u64_min(marks->until, first_dirty) - marks->from;
    CHECK(marks->keys.slots);
    if (marks->scans == dirty + clean) {
        if (!key_map_next_range(&marks->keys)) {
            key_map_close(&marks->keys);
            return NULL;
        }
        marks->scans = 0;
    }
    size_t scan = marks->scans++;
    return &marks->segments[scan < dirty ? first_dirty + scan : marks->from + scan - dirty];
}

static void set_bit(struct marks *marks, uint32_t bit)
{
    if (bit != NO_BIT) marks->bits[bit / WORD_BITS] |= UINT64_C(1) << (bit % WORD_BITS);
}

void marks_add(struct marks *marks, const struct cleaned_segment *segment, uint32_t index, uint64_t offset,
               struct message_identity identity)
{
    size_t at = (size_t)(segment - marks->segments);
    CHECK(at >= marks->from);
    CHECK(index < segment->messages_max);
    if (!identity.key.data || marks->pass.only_counts) return;
    uint32_t bit = at < marks->until ? segment->first_bit + index : NO_BIT;
    /* A reader that waits for the end of the stream needs its last message. */
    if (identity.is_tombstone && offset < marks->pass.horizon && offset != marks->last_offset) set_bit(marks, bit);
    marks->has_tombstones |= identity.is_tombstone && offset >= marks->pass.clean_end;
    uint32_t hash = (uint32_t)hash_bytes(identity.key.data, identity.key.size, marks->seed);
    uint32_t *latest = key_map_find(&marks->keys, identity.key, hash);
    if (at < marks->first_dirty) {
        if (latest) set_bit(marks, bit);
    } else if (latest) {
        CHECK(*latest == NO_BIT || *latest < bit);
        set_bit(marks, *latest);
        *latest = bit;
    } else if (bit != NO_BIT || marks->from < marks->first_dirty) {
        key_map_add(&marks->keys, identity.key, hash, bit);
    }
}

uint32_t marks_count(const struct marks *marks, const struct cleaned_segment *segment, uint32_t index, uint32_t count)
{
    CHECK(segment >= marks->segments + marks->from);
    CHECK(segment < marks->segments + marks->until);
    uint64_t bit = (uint64_t)segment->first_bit + index;
    uint64_t end = u64_min(bit + count, (uint64_t)segment->first_bit + segment->messages_max);
    uint32_t marked = 0;
    for (uint64_t taken; bit < end; bit += taken) {
        taken = u64_min(WORD_BITS - (bit % WORD_BITS), end - bit);
        uint64_t word = marks->bits[bit / WORD_BITS] >> (bit % WORD_BITS);
        marked += (uint32_t)__builtin_popcountll(word << (WORD_BITS - taken));
    }
    return marked;
}
