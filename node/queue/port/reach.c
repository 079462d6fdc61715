#include "node/queue/port/reach.h"

#include "node/queue/port/port_internal.h"

void reach_waits(struct broker *b, uint32_t group)
{
    struct reach *r = &b->ports->reach[group];
    if (!r->ports++) r->answered_ms = b->now_ms;
}

void reach_answered(struct broker *b, uint32_t group, bool last)
{
    b->ports->reach[group].answered_ms = b->now_ms;
    b->ports->reach[group].ports -= last;
}

void reach_waits_no_more(struct broker *b, uint32_t group)
{
    b->ports->reach[group].ports--;
}

void reach_led_anew(struct broker *b, uint32_t group)
{
    b->ports->reach[group].answered_ms = b->now_ms;
}

bool reach_moves(const struct broker *b, uint32_t group, uint64_t patience_ms)
{
    const struct pace *pace = &b->ports->paces[b->leaders[group].node];
    uint64_t posted = pace->posted[PACE_SMALL_LANE] + pace->posted[PACE_LARGE_LANE];
    return b->now_ms < b->ports->reach[group].answered_ms + patience_ms + posted / REACH_BYTES_A_MS;
}

/* A group that this node leads is none the better for clients that go elsewhere, and one without a leader is another
 * matter (broker_group_is_led()). */
uint8_t broker_cut_off_from(const struct broker *b)
{
    for (uint32_t group = 0; group < b->params.group_count; group++) {
        uint8_t leader = b->leaders[group].node;
        if (leader && leader != b->params.node && b->ports->reach[group].ports &&
            !reach_moves(b, group, REACH_SILENT_MS))
            return leader;
    }
    return 0;
}
