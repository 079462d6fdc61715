#include "node/links/bridge/sequences.h"

#include "base/mem.h"

static void clear(struct map_u64 *producers)
{
    uint64_t *highest, producer;
    for (size_t at = 0; (highest = map_u64_next(producers, &at, &producer));) mem_free(highest);
    map_u64_close(producers);
    *producers = (struct map_u64){0};
}

void sequences_close(struct sequences *s)
{
    clear(&s->recent);
    clear(&s->older);
}

static uint64_t *add(struct sequences *s, uint64_t producer)
{
    uint64_t *highest = map_u64_remove(&s->older, producer);
    if (!highest) highest = mem_zalloc(sizeof *highest);
    if (s->recent.count == SEQUENCES_PRODUCERS_MAX) {
        clear(&s->older);
        s->older = s->recent;
        s->recent = (struct map_u64){0};
    }
    map_u64_set(&s->recent, producer, highest);
    return highest;
}

bool sequences_is_late(struct sequences *s, uint64_t producer, uint64_t sequence)
{
    uint64_t *highest = map_u64_get(&s->recent, producer);
    if (!highest) highest = add(s, producer);
    if (sequence < *highest) return true;
    *highest = sequence;
    return false;
}
