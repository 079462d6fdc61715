#include "node/queue/machine/queues/fair_parking.h"

static bool precedes(const void *a, const void *b)
{
    return fair_wait_precedes(*(struct fair_wait *const *)a, *(struct fair_wait *const *)b);
}

static void placed(void *item, size_t index)
{
    (*(struct fair_wait **)item)->at = index;
}

static const struct heap_order order = {sizeof(struct fair_wait *), precedes, placed};

void fair_park(struct queue *q, struct fair_lane *lane, const uint64_t *groups, unsigned count)
{
    CHECK(!lane->waits);
    CHECK(count);
    lane->waits = mem_alloc(count * sizeof *lane->waits);
    lane->wait_count = count;
    for (unsigned i = 0; i < count; i++) {
        struct fair_waiters *w = groups_waiters(q, groups[i]);
        struct fair_wait *wait = &lane->waits[i];
        *wait = (struct fair_wait){lane, groups[i]};
        w->items = (struct fair_wait **)heap_push(&order, (void *)w->items, &w->count, &w->capacity, (void *)&wait);
        groups_refile(q, groups[i]);
    }
    fair_lane_update(q->fair, lane);
}

void fair_unpark(struct queue *q, struct fair_lane *lane)
{
    CHECK(lane->waits);
    CHECK(lane->ready);
    for (const struct fair_wait *wait = lane->waits; wait < lane->waits + lane->wait_count; wait++) {
        struct fair_waiters *w = groups_waiters(q, wait->group);
        heap_remove(&order, (void *)w->items, &w->count, wait->at);
        if (!w->count) {
            mem_free((void *)w->items);
            *w = (struct fair_waiters){0};
        }
        groups_refile(q, wait->group);
    }
    mem_free(lane->waits);
    lane->waits = NULL;
    fair_lane_update(q->fair, lane);
}

void fair_unpark_all(struct queue *q)
{
    if (!q->fair || !q->groups) return;
    LIST_FOR(&q->fair->lanes, link) {
        struct fair_lane *lane = LIST_ITEM(link, struct fair_lane, link);
        if (lane->waits) fair_unpark(q, lane);
    }
}
