/* --logs: what was published to a log and what its readers saw. Whoever reads an offset sees what all others saw there; of
 * each publisher every confirmed message is there once and in order, unless retention has dropped it. */
#include <stdio.h>

#include "node/queue/machine/offset_gaps.h"
#include "tests/sim/sim.h"

#define PAST_MS ((uint64_t)SIM_CLOCK_BASE_MS / 2)
#define FUTURE_MS ((uint64_t)SIM_CLOCK_BASE_MS * 2)
enum { BATCH_MAX = 32 /* publishing IDs in one batch; no publisher has more unconfirmed ones */ };

/* A message as its text says; publisher 0: nobody has read this offset. */
struct seen {
    uint64_t id;
    uint8_t publisher, part;
    uint64_t stamp_ms;
};

struct log_book {
    struct world *w;
    unsigned log;
    struct seen *seen; /* by position_of() */
    size_t seen_capacity;
    uint64_t end; /* behind the last position that was read */
    bool *confirmed[SIM_LOG_PUBLISHERS + 1];
    size_t confirmed_capacity[SIM_LOG_PUBLISHERS + 1];
    uint64_t last_confirmed[SIM_LOG_PUBLISHERS + 1];
    uint64_t first, next; /* as far as any replica has got */
    struct offset_gaps gaps;
};

struct log_book *log_book_create(struct world *w, unsigned log)
{
    struct log_book *b = mem_zalloc(sizeof *b);
    b->w = w;
    b->log = log;
    return b;
}

void log_book_destroy(struct log_book *b)
{
    for (unsigned p = 0; p <= SIM_LOG_PUBLISHERS; p++) mem_free(b->confirmed[p]);
    mem_free(b->seen);
    mem_free(b->gaps.items);
    mem_free(b);
}

/* New room is zero. */
static void *reach(void *items, size_t *capacity, uint64_t count, size_t size)
{
    size_t before = *capacity;
    uint8_t *grown = mem_grow(items, capacity, count, size);
    if (*capacity > before) memset(grown + before * size, 0, (*capacity - before) * size);
    return grown;
}

void log_book_confirmed(struct log_book *b, uint8_t publisher, uint64_t id)
{
    b->confirmed[publisher] = reach(b->confirmed[publisher], &b->confirmed_capacity[publisher], id + 1, sizeof(bool));
    b->confirmed[publisher][id] = true;
    if (id > b->last_confirmed[publisher]) b->last_confirmed[publisher] = id;
}

uint64_t log_book_last_confirmed(const struct log_book *b, uint8_t publisher)
{
    return b->last_confirmed[publisher];
}

/* Returns the number of messages before the offset. */
static uint64_t position_of(const struct log_book *b, uint64_t offset)
{
    return offset_gaps_count_messages(&b->gaps, 0, offset);
}

void log_book_read(struct log_book *b, uint64_t offset, uint8_t publisher, uint64_t id, uint8_t part)
{
    uint64_t position = position_of(b, offset);
    b->seen = reach(b->seen, &b->seen_capacity, position + 1, sizeof *b->seen);
    struct seen *s = &b->seen[position];
    if (!s->publisher) *s = (struct seen){id, publisher, part};
    if (s->publisher != publisher || s->id != id || s->part != part)
        world_fail(b->w, "log %u has message %llu/%u of publisher %u at %llu for one reader, %llu/%u of %u for another",
                   b->log, (unsigned long long)s->id, s->part, s->publisher, (unsigned long long)offset,
                   (unsigned long long)id, part, publisher);
    if (position >= b->end) b->end = position + 1;
}

bool log_book_has_stamps(const struct log_book *b)
{
    return b->w->options.seed % 2 && !b->w->options.bugs.forget_references;
}

/* Publishers advance at different speeds, so timestamps also step back. Stream 0 gets some from the future as well. */
uint64_t log_book_stamp_ms(unsigned log, uint64_t id)
{
    return !log && id % 50 == 0 ? FUTURE_MS : PAST_MS + id;
}

/* A batch keeps its timestamp, unless that is in the future or before that of the previous batch. */
void log_book_read_stamp(struct log_book *b, uint64_t offset, uint64_t stamp_ms)
{
    struct seen *s = &b->seen[position_of(b, offset)];
    uint64_t previous_ms = s > b->seen ? s[-1].stamp_ms : PAST_MS; /* 0: nobody has read it */
    bool is_right = stamp_ms < FUTURE_MS && (!s->stamp_ms || s->stamp_ms == stamp_ms);
    if (log_book_has_stamps(b) && b->log) {
        uint64_t own_ms = log_book_stamp_ms(b->log, s->id);
        is_right &= stamp_ms >= previous_ms && stamp_ms + BATCH_MAX > own_ms;
        is_right &= !previous_ms || stamp_ms == previous_ms || stamp_ms <= own_ms;
    }
    if (!is_right)
        world_fail(b->w, "log %u has the wrong timestamp %llu after %llu at offset %llu", b->log,
                   (unsigned long long)stamp_ms, (unsigned long long)previous_ms, (unsigned long long)offset);
    s->stamp_ms = stamp_ms;
}

/* What is gone on any replica is about to go on all. */
void log_book_look(struct log_book *b)
{
    char name[16];
    snprintf(name, sizeof name, SIM_LOG_NAME, b->log);
    for (uint8_t node = 1; node <= b->w->node_count; node++) {
        const struct sim_node *n = b->w->nodes[node];
        uint64_t first, next;
        const struct queue_record *q =
            n->running ? topology_queue(node_topology(n), slice_str("/"), slice_str(name)) : NULL;
        struct queue_machine *queues = q && node_group(n, q->group) ? node_queues(n, q->group) : NULL;
        if (!queues || !queue_machine_log(queues, q->id, &first, &next)) continue;
        if (first > b->first) b->first = first;
        if (next > b->next) b->next = next;
        const struct offset_gaps *gaps = queue_machine_offset_gaps(queues, q->id);
        for (; b->gaps.count < gaps->count; b->gaps.count++) {
            b->gaps.items = mem_grow(b->gaps.items, &b->gaps.capacity, gaps->count, sizeof *gaps->items);
            b->gaps.items[b->gaps.count] = gaps->items[b->gaps.count];
        }
    }
}

bool log_book_may_skip(const struct log_book *b, uint64_t from, uint64_t to)
{
    return to <= b->first || position_of(b, from) == position_of(b, to);
}

bool log_book_is_read(const struct log_book *b, uint64_t next)
{
    return next == b->next || b->first == b->next;
}

/* Nothing that was confirmed lies between them. */
static void check_gap(const struct log_book *b, uint8_t publisher, uint64_t from, uint64_t to)
{
    for (uint64_t id = from; id < to && id < b->confirmed_capacity[publisher]; id++)
        if (b->confirmed[publisher][id])
            world_fail(b->w, "log %u: message %llu of publisher %u was confirmed and is not there", b->log,
                       (unsigned long long)id, publisher);
}

void log_book_judge(const struct log_book *b)
{
    struct seen last[SIM_LOG_PUBLISHERS + 1] = {0};
    bool sure[SIM_LOG_PUBLISHERS + 1]; /* nothing was dropped since */
    memset(sure, true, sizeof sure);
    for (uint64_t offset = 0, position = 0; offset < b->next && !b->w->failed; offset++, position++) {
        offset = offset_gaps_skip(&b->gaps, offset);
        const struct seen *s = position < b->end ? &b->seen[position] : NULL;
        if (!s || !s->publisher) {
            memset(sure, false, sizeof sure);
            if (offset >= b->first)
                world_fail(b->w, "log %u: nobody has read %llu", b->log, (unsigned long long)offset);
            continue;
        }
        struct seen *l = &last[s->publisher];
        if (s->id < l->id || (s->id == l->id && s->part <= l->part && l->publisher))
            world_fail(b->w, "log %u: message %llu of publisher %u came after number %llu", b->log,
                       (unsigned long long)s->id, s->publisher, (unsigned long long)l->id);
        if (sure[s->publisher]) check_gap(b, s->publisher, l->id + 1, s->id);
        *l = *s;
        sure[s->publisher] = true;
    }
    for (uint8_t p = 1; p <= SIM_LOG_PUBLISHERS && !b->w->failed; p++)
        if (sure[p]) check_gap(b, p, last[p].id + 1, UINT64_MAX);
}
