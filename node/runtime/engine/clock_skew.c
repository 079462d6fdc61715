#include "node/runtime/engine/clock_skew.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "node/queue/machine/clock.h"
#include "node/queue/machine/promotion.h"
#include "node/runtime/engine/engine_internal.h"
#include "node/runtime/engine/peer_clocks.h"
#include "node/sites/standby/clock_readings.h"
#include "replication/cluster/layout.h"
#include "replication/group/clock.h"
#include "replication/link/link.h"
#include "replication/sys/checked_file.h"
#include "router/site.h"

enum { SKEW_TOLERANCE_MS = 5000 }; /* An entry that arrives late looks like a skew too. */

struct group_skew {
    uint64_t ahead_ms;
    uint64_t start_index; /* the last one when the replica's clock was first seen running; 0 before that */
    bool has_started;     /* That entry is applied, so the machine knows whether there was an outage. */
};

struct clock_skew {
    struct engine *engine;
    char path[LAYOUT_PATH_MAX];
    struct job job;
    struct buf text; /* that the job writes */
    int code;        /* its result */
    bool is_saving, is_unsaved;
    struct clock_readings readings;
    /* Shard 0 exchanges wall times with the other nodes, and the other shards copy its limit. */
    struct peer_clocks peers;
    uint64_t informed, report_at_ms; /* the nodes, as bits, that need no report before that time */
    uint32_t group_count;
    struct group_skew groups[]; /* The meta group has no clock, so its item is unused. */
};

/* --- the file, which has one number for each queue group, and then the readings --- */

struct clock_skew *clock_skew_open(struct engine *e)
{
    uint32_t count = e->params.placement->group_count;
    struct clock_skew *s = mem_zalloc(sizeof *s + count * sizeof *s->groups);
    struct checked_text found;
    s->engine = e;
    s->group_count = count;
    e->clock_limit_ms = PEER_CLOCK_NONE;
    snprintf(s->path, sizeof s->path, "%s/clock-%u", e->params.data_dir, e->params.shard);
    if (checked_file_read(e->params.fs, s->path, &found, NULL)) return s;
    char *at = found.text;
    for (uint32_t group = 1; group < count; group++) s->groups[group].ahead_ms = strtoull(at, &at, 10);
    s->readings.cut = strtoull(at, &at, 10);
    s->readings.cut_wall_ms = strtoull(at, &at, 10);
    s->readings.seen_wall_ms = strtoull(at, &at, 10);
    s->readings.peer = strtoull(at, &at, 10);
    s->readings.peer_ahead_ms = strtoll(at, &at, 10);
    standby_load_readings(e->standby, &s->readings);
    mem_free(found.text);
    return s;
}

bool clock_skew_idle(const struct clock_skew *s)
{
    return !s || !s->is_saving;
}

void clock_skew_close(struct clock_skew *s)
{
    CHECK(clock_skew_idle(s));
    mem_free(s);
}

static void run_save(struct job *job)
{
    struct clock_skew *s = LIST_ITEM(job, struct clock_skew, job);
    s->code = checked_file_write(s->engine->params.fs, s->path, buf_slice(&s->text), NULL);
}

static void on_saved(struct job *job)
{
    struct clock_skew *s = LIST_ITEM(job, struct clock_skew, job);
    buf_close(&s->text);
    s->is_saving = false;
    s->is_unsaved |= s->code != 0;
}

static void save(struct clock_skew *s)
{
    for (uint32_t group = 1; group < s->group_count; group++)
        buf_printf(&s->text, "%" PRIu64 "\n", s->groups[group].ahead_ms);
    const struct clock_readings *r = &s->readings;
    buf_printf(&s->text, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRId64 "\n", r->cut, r->cut_wall_ms,
               r->seen_wall_ms, r->peer, r->peer_ahead_ms);
    s->is_saving = true;
    s->is_unsaved = false;
    s->job = (struct job){.run = run_save, .done = on_saved};
    executor_submit(s->engine->params.store_executor, &s->job);
}

/* --- the clocks of the other nodes --- */

_Static_assert((int)BROKER_NODES_MAX <= (int)PEER_CLOCKS_MAX, "every node has a place");

static void send_reports(struct clock_skew *s, uint64_t wall_ms)
{
    const struct engine *e = s->engine;
    uint8_t report[sizeof(uint32_t) + sizeof wall_ms] = {0}; /* Group 0 selects shard 0 of the peer (lines.h). */
    memcpy(report + sizeof(uint32_t), &wall_ms, sizeof wall_ms);
    if (e->now_ms >= s->report_at_ms) {
        s->report_at_ms = e->now_ms + PEER_CLOCK_REPORT_MS;
        s->informed = 0;
    }
    for (uint64_t rest = e->tokens.peers & ~s->informed; rest; rest &= rest - 1) {
        uint8_t node = (uint8_t)__builtin_ctzll(rest);
        if (!e->io->connected(e->io->self, node)) continue;
        s->informed |= UINT64_C(1) << node;
        e->io->send(e->io->self, node, LINK_URGENT, CLOCK_SKEW_FRAME, slice_of(report, sizeof report), NULL, 0);
    }
}

void clock_skew_take_report(struct clock_skew *s, uint8_t node, struct slice report)
{
    const struct engine_io *io = s->engine->io;
    struct reader r = reader_of(report);
    reader_le32(&r);
    uint64_t wall_ms = reader_le64(&r);
    if (!r.failed) peer_clocks_note(&s->peers, node, wall_ms, io->now_ms(io->self));
}

static void compare_with_peers(struct clock_skew *s, uint64_t wall_ms)
{
    struct engine *e = s->engine;
    if (e->params.shard == 0) {
        send_reports(s, wall_ms);
        e->clock_limit_ms = peer_clocks_limit(&s->peers, e->now_ms);
        return;
    }
    const struct engine *first = e->io->sibling(e->io->self, 0);
    if (first) e->clock_limit_ms = first->clock_limit_ms;
}

/* --- measuring and correcting --- */

static uint64_t present_skew_ms(const struct engine *e, uint32_t group, uint64_t wall_ms)
{
    const struct engine_group *g = &e->groups[group];
    struct machine machine = queue_machine_as_machine(g->queues);
    uint64_t applied_ms = machine.ops->time_ms(machine.self), now_ms = group_machine_ms_at(g->group, e->now_ms);
    uint64_t reference_ms =
        machine_clock_reference_ms(queue_machine_clock(g->queues), now_ms > applied_ms ? now_ms : applied_ms);
    return wall_ms > reference_ms ? wall_ms - reference_ms : 0;
}

static bool may_count_downtime(const struct clock_skew *s, uint32_t group)
{
    const struct engine_group *g = &s->engine->groups[group];
    return !s->groups[group].has_started || !group_clock_runs(g->group) || queue_machine_clock(g->queues)->after_outage;
}

static void watch_start(struct group_skew *skew, struct group *group)
{
    struct group_status status;
    group_status(group, &status);
    if (!group_clock_runs(group)) skew->start_index = 0;
    else if (!skew->start_index) skew->start_index = status.last_index;
    skew->has_started = skew->start_index && status.applied_index >= skew->start_index;
}

static void update(struct clock_skew *s, uint32_t group, uint64_t ahead_ms)
{
    struct group_skew *skew = &s->groups[group];
    if (ahead_ms < SKEW_TOLERANCE_MS) ahead_ms = 0;
    if (ahead_ms < skew->ahead_ms + SKEW_TOLERANCE_MS && skew->ahead_ms < ahead_ms + SKEW_TOLERANCE_MS) return;
    skew->ahead_ms = ahead_ms;
    s->is_unsaved = true;
}

void clock_skew_measure(struct clock_skew *s)
{
    const struct engine *e = s->engine;
    const struct site *site = topology_site(e->topology);
    uint64_t wall_ms = e->io->clock_ms(e->io->self);
    if (!e->stopping) compare_with_peers(s, wall_ms);
    s->is_unsaved |= standby_renew_readings(e->standby, &s->readings);
    for (uint32_t group = 1; group < s->group_count; group++) {
        struct group_skew *skew = &s->groups[group];
        if (!e->groups[group].group || !e->groups[group].queues) continue;
        if (site_runs_queues(site)) {
            watch_start(skew, e->groups[group].group);
            if (!may_count_downtime(s, group)) update(s, group, present_skew_ms(e, group, wall_ms));
        } else {
            /* A site that resumes its own state has had an outage. With another site's, the promotion measures the time. */
            *skew = (struct group_skew){.ahead_ms = skew->ahead_ms};
            if (site->has_state) update(s, group, 0);
        }
    }
    if (s->is_unsaved && !s->is_saving && !e->stopping) save(s);
}

uint64_t clock_skew_correct(const struct clock_skew *s, uint32_t group, uint64_t wall_ms)
{
    uint64_t ahead_ms = s->groups[group].ahead_ms;
    if (!s->engine->groups[group].queues || !may_count_downtime(s, group)) return wall_ms;
    wall_ms = peer_clocks_cap(s->engine->clock_limit_ms, wall_ms, s->engine->now_ms);
    if (!ahead_ms) return wall_ms;
    bool was_set_back = present_skew_ms(s->engine, group, wall_ms) + SKEW_TOLERANCE_MS < ahead_ms;
    return was_set_back ? wall_ms : wall_ms - ahead_ms;
}
