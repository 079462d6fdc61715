/* The order of turns (fair_lanes.h). Each delivery moves a lane through the whole heap, so unlike base/heap.h this one
 * compares without calls, unpredictable branches or reads of the lanes. */
#include "node/queue/machine/queues/fair_lanes.h"

static inline void place(struct fair_turn *items, size_t at, const struct fair_turn *turn)
{
    items[at] = *turn;
    turn->lane->at[ORDER_TURN] = at + 1;
}

static void fill_gap(struct fair_turns *turns, size_t at, struct fair_turn turn)
{
    struct fair_turn *items = turns->items;
    size_t count = turns->count;
    CHECK(at < count);
    for (; at && turn.rank < items[(at - 1) / 2].rank; at = (at - 1) / 2) place(items, at, &items[(at - 1) / 2]);
    for (size_t child; (child = 2 * at + 1) < count; at = child) {
        if (child + 1 < count) child += items[child + 1].rank < items[child].rank;
        if (turn.rank < items[child].rank) break;
        place(items, at, &items[child]);
    }
    place(items, at, &turn);
}

void fair_turns_update(struct fair_turns *turns, struct fair_lane *lane)
{
    size_t at = lane->at[ORDER_TURN];
    if (lane->ready && !lane->waits) {
        if (!at) {
            at = ++turns->count;
            turns->items = mem_grow(turns->items, &turns->capacity, at, sizeof *turns->items);
        }
        fill_gap(turns, at - 1, (struct fair_turn){fair_lane_rank(lane), lane});
    } else if (at) {
        lane->at[ORDER_TURN] = 0;
        if (at <= --turns->count) fill_gap(turns, at - 1, turns->items[turns->count]);
    }
}
