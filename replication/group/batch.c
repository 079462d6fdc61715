/* The batch of a turn, and the writes under way. */
#include "base/check.h"
#include "base/circular.h"
#include "replication/group/group_internal.h"
#include "replication/group/quorum_proof.h"

enum { WRITES_MIN = 16 };

int group_propose(struct group *g, struct part chunk)
{
    if (!g->leading) return ERR_NOT_LEADER;
    bool full = g->batch_count + 2 > ENTRY_PART_COUNT_MAX ||
                (g->batch_bytes && g->batch_bytes + chunk.size > GROUP_BATCH_BYTES_MAX);
    if (full || core_transferring(g->core)) return ERR_BUSY;
    group_wake(g);
    if (pieces_wanted(g, chunk)) return pieces_begin(g, chunk);
    if (!g->batch_count) g->batch_count = 1; /* the header's place, filled when it is sealed */
    g->batch[g->batch_count++] = chunk;
    g->batch_bytes += chunk.size;
    return 0;
}

void batch_drop(struct group *g)
{
    for (uint32_t i = 1; i < g->batch_count; i++) blob_unref(g->batch[i].blob);
    g->batch_count = 0;
    g->batch_bytes = 0;
    g->cut.paused_until_ms = 0;
    pieces_drop(g);
}

/* An entry of these parts, whose references it takes over. False: this replica leads no more. */
bool batch_submit(struct group *g, struct part *parts, uint32_t count)
{
    CHECK(g->leading);
    CHECK(!g->submitted);
    g->submitted = parts;
    g->submitted_count = count;
    int code = core_submit(g->core, ENTRY_COMMAND, g->now_ms);
    bool taken = !g->submitted;
    g->submitted = NULL;
    if (code == 0) figures_proposed(g);
    for (uint32_t i = 0; i < count && !taken; i++) blob_unref(parts[i].blob);
    return code == 0;
}

static bool may_submit(const struct group *g)
{
    uint64_t in_flight = core_last_index(g->core) - g->commit;
    if (in_flight >= GROUP_ENTRIES_IN_FLIGHT_MAX && !g->params.faults.repair_off[6]) return false; /* R6 */
    return in_flight == 0 || g->in_flight_bytes + g->batch_bytes <= GROUP_BYTES_IN_FLIGHT_MAX;
}

/* The batch is what arrived while the last one was being written: small ones wait for that write. */
static bool worth_it(const struct group *g)
{
    return g->write_count == 0 || g->batch_bytes >= GROUP_SEAL_BYTES;
}

void group_propose_time(struct group *g)
{
    g->wants_time = true;
    group_wake(g);
}

static bool timer_due(const struct group *g)
{
    if (g->wants_time || clock_deadline_ms(g) <= g->now_ms) return true;
    return g->params.machine.ops->deadline_ms(g->params.machine.self) <= g->machine_ms;
}

/* An entry for the machine's time alone: not while one is under way, which brings the time along. (Pieces of a chunk do
 * not: the machine does not see them.) */
static bool may_be_due(const struct group *g)
{
    bool under_way = group_sends_pieces(g) ? g->applied < g->seen_index : g->commit < core_last_index(g->core);
    return g->leading && !g->batch_count && !under_way && !core_transferring(g->core);
}

uint64_t batch_deadline_ms(const struct group *g)
{
    if (g->leading && g->now_ms < g->cut.paused_until_ms) return g->cut.paused_until_ms;
    if (!may_be_due(g)) return UINT64_MAX;
    if (g->wants_time) return g->turn_ms;
    uint64_t at = g->params.machine.ops->deadline_ms(g->params.machine.self);
    if (at != UINT64_MAX) at = at > g->machine_ms ? g->turn_ms + (at - g->machine_ms) : g->turn_ms;
    uint64_t clock_at = clock_deadline_ms(g);
    return clock_at < at ? clock_at : at;
}

static void seal(struct group *g)
{
    uint32_t count = g->batch_count ? g->batch_count : 1;
    g->batch[0] = clock_entry_header(g);
    g->batch_count = 0;
    g->batch_bytes = 0;
    g->wants_time = false;
    if (batch_submit(g, g->batch, count)) g->seen_index = core_last_index(g->core);
}

/* What came before a large chunk goes before it; what comes meanwhile goes between its pieces. */
void batch_seal(struct group *g)
{
    if (!g->leading || core_transferring(g->core) || !may_submit(g)) return;
    if (g->now_ms < g->cut.paused_until_ms) return;
    bool idle = !g->write_count;
    if (g->batch_count ? worth_it(g) : may_be_due(g) && timer_due(g)) seal(g);
    if (idle) pieces_seal(g);
}

/* --- writes under way --- */

void writes_push(struct group *g, uint64_t first, uint64_t last, uint64_t lsn)
{
    /* What is replaced must not be counted when its write completes: that would silently lose what took its place. */
    for (size_t i = 0; i < g->write_count && first <= last; i++) {
        struct write *w = &g->writes[(g->write_head + i) & (g->write_capacity - 1)];
        if (w->last >= first) w->last = first - 1;
    }
    if (g->write_count == g->write_capacity)
        g->writes = circular_grow(g->writes, sizeof *g->writes, &g->write_capacity, WRITES_MIN, g->write_head,
                                  g->write_head + g->write_count);
    g->writes[(g->write_head + g->write_count++) & (g->write_capacity - 1)] = (struct write){first, last, lsn};
}

void writes_clear(struct group *g)
{
    g->write_count = 0;
}

void writes_durable(struct group *g)
{
    uint64_t durable = log_durable(g->params.log), highest = 0;
    while (g->write_count) {
        struct write *w = &g->writes[g->write_head];
        if (w->lsn > durable) break;
        if (w->first <= w->last && w->last > highest) highest = w->last;
        g->write_head = (g->write_head + 1) & (g->write_capacity - 1);
        g->write_count--;
    }
    if (g->core && highest && !core_installing(g->core)) core_persisted(g->core, highest, g->now_ms);
}
