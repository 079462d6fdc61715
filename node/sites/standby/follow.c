/* A group's leader brings its group to the state that the site has decided on, one entry at a time. On a standby it also
 * fetches the primary's entries. It reports to the coordinator how far the group is. */
#include "base/hash.h"
#include "node/queue/port/disk_credit.h"
#include "node/sites/standby/standby_internal.h"
#include "router/recreation.h"

enum {
    FETCH_TIMEOUT_MS = 1500, /* longer than the primary lets a fetch wait */
    FETCH_LATER_MS = 50,
    STAGED_MAX_FACTOR = 16, /* A group gives up at so many times standby_params.staged_bytes without a cut. */
};

enum step { STEP_NONE, STEP_FREEZE, STEP_ADOPT, STEP_RELEASE, STEP_PROMOTE };

/* --- the next step --- */

static bool adoption_is_due(const struct standby_group *g)
{
    const struct site *site = site_of(g->standby);
    const struct site_machine *m = &g->machine;
    if (m->gate.is_untouched) return site->base_step > site->promoted_step;
    return site->base_step > m->base_step && site->base_step > m->gate.promoted_step;
}

static bool release_is_due(const struct standby_group *g)
{
    const struct site *site = site_of(g->standby);
    const struct site_machine *m = &g->machine;
    struct marker oldest;
    return site_machine_follows(m) && m->base_step == site->base_step &&
           stage_next_marker(&m->stage, &(size_t){0}, &oldest) && oldest.cut <= site->released_cut;
}

static enum step next_step(const struct standby_group *g)
{
    const struct site *site = site_of(g->standby);
    const struct site_machine *m = &g->machine;
    if (!g->id) return STEP_NONE; /* The meta group takes each step with the decision. */
    if (m->gate.is_untouched) return site_runs_queues(site) ? STEP_NONE : STEP_FREEZE;
    if (adoption_is_due(g)) return STEP_ADOPT;
    if (release_is_due(g)) return STEP_RELEASE;
    bool is_promoted = site->promoted_step > site->base_step && site->promoted_step > m->base_step;
    if (is_promoted && site->promoted_step > m->gate.promoted_step) return STEP_PROMOTE;
    return !site_runs_queues(site) && !m->gate.frozen && site->step > m->gate.promoted_step ? STEP_FREEZE : STEP_NONE;
}

bool follow_is_settled(const struct standby_group *g)
{
    return next_step(g) == STEP_NONE;
}

static void write_adoption(const struct standby_group *g, struct buf *entry)
{
    const struct site *site = site_of(g->standby);
    bool is_included = standby_set_has(g->standby, site->base_spares, g->id);
    /* The standby may have deleted its base copy long ago. A recreated group stays empty, and then asks for a new one. */
    bool is_recreated = site->role == SITE_STANDBY && g->machine.recovery_id && !g->machine.base_step &&
                        recreation_of(g->standby->broker->params.topology, g->id).id;
    bool keeps_state = site->base_is_own || is_recreated;
    site_entry_begin(entry, SITE_ENTRY_ADOPT);
    buf_put_varint(entry, site->base_step);
    buf_put_u8(entry, keeps_state ? ADOPTION_OF_OWN : is_included ? ADOPTION_OF_COPY : ADOPTION_OF_EMPTY);
    buf_put_le32(entry, site->base_timeline);
    buf_put_le64(entry, site->base_cut);
    if (standby_is_at_version_1(g->standby)) buf_put_u8(entry, true);
}

static void write_promotion(const struct standby_group *g, struct buf *entry)
{
    const struct site *site = site_of(g->standby);
    struct promotion promotion = {.is_fork = !site->continues_timeline || g->machine.recovery_id};
    if (promotion.is_fork)
        promotion.fork_id = (hash_u64(site->home_id ^ standby_wall_ms(g->standby)) & FORK_ID_MASK) | 1;
    clocks_time_promotion(g, &promotion);
    _Static_assert(sizeof promotion.floors == sizeof site->floors, "one floor for each node");
    memcpy(promotion.floors, site->floors, sizeof promotion.floors);
    site_entry_begin(entry, SITE_ENTRY_PROMOTE);
    buf_put_varint(entry, site->promoted_step);
    promotion_encode(&promotion, entry);
}

static void take_step(struct standby_group *g, enum step step)
{
    const struct site *site = site_of(g->standby);
    struct buf entry = {0};
    if (step == STEP_FREEZE) {
        site_entry_begin(&entry, SITE_ENTRY_FREEZE);
        buf_put_varint(&entry, site->step);
        buf_put_varint(&entry, site->promoted_step);
        buf_put_varint(&entry, topology_index(g->standby->broker->params.topology));
    } else if (step == STEP_RELEASE) {
        site_entry_begin(&entry, SITE_ENTRY_RELEASE);
        buf_put_varint(&entry, site->base_step);
        buf_put_le64(&entry, site->released_cut);
    } else if (step == STEP_ADOPT) {
        write_adoption(g, &entry);
    } else {
        write_promotion(g, &entry);
    }
    g->follow.has_released = true;
    g->follow.proposed_index = standby_submit(g, &entry);
}

/* The group would ignore the entry of a leader whose topology is outdated, and the leader would repeat it at once. */
static bool topology_is_outdated(const struct standby_group *g)
{
    const struct site_machine *m = &g->machine;
    return m->gate.is_untouched &&
           queue_machine_newest_index(m->queues) > topology_index(g->standby->broker->params.topology);
}

/* --- fetching --- */

static bool is_following(const struct standby_group *g)
{
    const struct site *site = site_of(g->standby);
    return site->role == SITE_STANDBY && site->has_state && site->base_step == g->machine.base_step &&
           site_machine_follows(&g->machine);
}

static void drop_batch(struct follow *f)
{
    blob_unref(f->batch.blob);
    f->batch = (struct part){0};
}

void follow_close(struct standby_group *g)
{
    drop_batch(&g->follow);
    if (g->follow.reserved_bytes) disk_credit_settle(g->standby->broker, g->follow.reserved_bytes);
    g->follow = (struct follow){0};
}

/* The nodes count applied entries themselves. */
static void settle_released(struct standby_group *g)
{
    struct follow *f = &g->follow;
    const struct stage *stage = &g->machine.stage;
    uint64_t staged = 0;
    f->has_released = false;
    for (size_t i = 0; staged < f->reserved_bytes && i < stage->entries.count; i++)
        staged += stage_entry_cost(g->machine.queues, stage->entries.items[i]);
    if (staged >= f->reserved_bytes) return;
    disk_credit_settle(g->standby->broker, f->reserved_bytes - staged);
    f->reserved_bytes = staged;
}

/* The alarm comes too late for a fan-out. A switchover must finish in any case. */
static bool reserve_batch(struct standby_group *g)
{
    struct standby *s = g->standby;
    struct follow *f = &g->follow;
    if (now_of(s) < f->space_retry_ms) return false;
    uint64_t cost = g->machine.queues && !site_of(s)->takes_over ? stage_batch_cost(g->machine.queues, f->batch) : 0;
    if (disk_credit_charge(s->broker, g->id, cost)) {
        f->reserved_bytes += cost;
        f->space_lacks_ms = 0;
        return true;
    }
    f->space_retry_ms = now_of(s) + FETCH_LATER_MS;
    if (!f->space_lacks_ms) f->space_lacks_ms = now_of(s);
    if (now_of(s) > f->space_lacks_ms + FETCH_TIMEOUT_MS) admission_warn(s->broker, g->id, cost);
    return false;
}

static void propose_batch(struct standby_group *g)
{
    struct follow *f = &g->follow;
    struct buf entry = {0};
    if (!reserve_batch(g)) return;
    site_entry_begin(&entry, SITE_ENTRY_STAGE);
    buf_put_varint(&entry, f->base_step);
    buf_put_slice(&entry, part_slice(f->batch));
    f->proposed_index = standby_submit(g, &entry);
    if (f->proposed_index) drop_batch(f);
    else settle_released(g);
}

static void fetch(struct standby_group *g)
{
    struct standby *s = g->standby;
    const struct site *site = site_of(s);
    const struct stage *stage = &g->machine.stage;
    struct follow *f = &g->follow;
    if (site->offer.cut || !standby_set_has(s, site->spares, g->id) || stage->last_cut == SITE_FINAL_CUT) return;
    if (site->has_diverged || (s->has_disk_alarm && !site->takes_over)) return;
    if (g->machine.recovery_id) f->status = FETCH_NEEDS_BASE; /* Its state may not be the one that it follows from. */
    if (f->status == FETCH_NEEDS_BASE || now_of(s) < f->fetch_again_ms) return;
    if (stage->entries.bytes >= s->params.staged_bytes && !f->may_exceed) return;
    if (stage->entries.bytes >= STAGED_MAX_FACTOR * s->params.staged_bytes) {
        f->status = FETCH_NEEDS_BASE;
        return;
    }
    struct fetch_request request = {site->home_id, g->machine.timeline, stage->index, stage->term, site->base_is_own};
    request.fingerprint = stage->fingerprint;
    /* A large reply may still be on its way over a slow network, so an unanswered fetch is followed by probes only. Replies
     * arrive in order: if a probe is answered first, the fetch was lost. */
    request.is_probe = f->probe_token != 0;
    if (!f->token) f->token = standby_token(s);
    fetch_request_send(s, g->id, request.is_probe ? f->probe_token : f->token, &request);
    if (!f->probe_token) f->probe_token = standby_token(s);
    f->fetch_again_ms = now_of(s) + FETCH_TIMEOUT_MS;
}

static void take_reply(struct standby_group *g, struct part body)
{
    struct follow *f = &g->follow;
    struct reader r = reader_of(part_slice(body));
    uint8_t status = reader_u8(&r);
    struct part batch = part_rest(body, &r);
    if (r.failed || status > FETCH_LATER) return;
    f->token = f->probe_token = 0;
    f->fetch_again_ms = now_of(g->standby) + (status == FETCH_DONE    ? 0
                                              : status == FETCH_LATER ? FETCH_LATER_MS
                                                                      : REPEAT_MS);
    if (status != FETCH_LATER && status != f->status) f->report_at_ms = 0;
    if (status != FETCH_LATER) f->status = status;
    uint64_t after = reader_varint(&r), last = reader_varint(&r);
    reader_varint(&r); /* the term */
    reader_varint(&r); /* the fingerprint */
    if (status != FETCH_DONE || r.failed || (last == after && !reader_left(&r))) return;
    drop_batch(f);
    f->batch = (struct part){blob_ref(batch.blob), batch.offset, batch.size};
    f->may_exceed = false;
}

void follow_receive(struct standby_group *g, const struct message *m)
{
    struct follow *f = &g->follow;
    if (m->type == MESSAGE_FETCH_ON && m->token == g->machine.stage.last_cut) f->may_exceed = true;
    if (m->type != MESSAGE_FETCH_REPLY || !m->token) return;
    if (m->token == f->token) take_reply(g, m->body);
    else if (m->token == f->probe_token) f->probe_token = f->fetch_again_ms = 0;
}

/* --- reports --- */

/* Consecutive cuts form one range. Returns false if there are too many ranges. */
static bool put_markers(const struct stage *stage, struct buf *out)
{
    struct marker marker;
    uint64_t last = 0;
    unsigned count = 0;
    for (size_t cursor = 0; stage_next_marker(stage, &cursor, &marker); last = marker.cut) {
        if (count && marker.cut == last + 1) {
            buf_set_le64(out, out->size - sizeof last, marker.cut);
            continue;
        }
        if (count++ == REPORT_RANGES_MAX) return false;
        buf_put_le64(out, marker.cut);
        buf_put_le64(out, marker.cut);
    }
    return true;
}

static void report(struct standby_group *g, const struct group_status *status)
{
    const struct site_machine *m = &g->machine;
    struct draft draft = message_begin(MESSAGE_REPORT, g->id, status->term, false);
    struct buf ranges = {0};
    uint64_t voters = 0;
    for (uint32_t i = 0; i < status->member_count; i++) {
        /* A majority of these must hold a base copy. A degraded group does without its missing servers. */
        if (status->witness[i] || (status->degraded && !status->online[i])) continue;
        if (status->members[i].role == GROUP_VOTER) voters |= UINT64_C(1) << status->members[i].node;
    }
    bool is_whole = put_markers(&m->stage, &ranges);
    buf_put_u8(&draft.bytes, (m->gate.frozen ? REPORT_FROZEN : 0) | (m->gate.is_untouched ? REPORT_UNTOUCHED : 0) |
                                 (status->changing ? REPORT_CHANGING : 0) | (is_whole ? 0 : REPORT_TRUNCATED) |
                                 (m->stage.entries.bytes >= g->standby->params.staged_bytes ? REPORT_FULL : 0));
    buf_put_u8(&draft.bytes, g->follow.status);
    buf_put_varint(&draft.bytes, m->base_step);
    buf_put_varint(&draft.bytes, m->gate.promoted_step);
    buf_put_le64(&draft.bytes, voters);
    buf_put_le64(&draft.bytes, m->stage.last_cut);
    buf_put_slice(&draft.bytes, buf_slice(&ranges));
    buf_close(&ranges);
    message_send(g->standby, ADDRESS_OF_COORDINATOR, &draft);
    g->follow.report_at_ms = now_of(g->standby) + REPORT_EVERY_MS;
}

void follow_turn(struct standby_group *g)
{
    const struct site *site = site_of(g->standby);
    struct follow *f = &g->follow;
    struct group_status status;
    if (!site->step || !standby_leads(g, &status)) {
        if (f->term) follow_close(g);
        return;
    }
    if (f->term != status.term || f->base_step != g->machine.base_step) {
        follow_close(g);
        *f = (struct follow){.term = status.term, .base_step = g->machine.base_step};
    }
    if (status.applied_index < f->proposed_index) return;
    if (f->proposed_index || f->reported_step != site->promoted_step) f->report_at_ms = 0;
    f->proposed_index = 0;
    if (f->has_released) settle_released(g);
    f->reported_step = site->promoted_step;
    bool is_awaited = site->role == SITE_STANDBY || site->role == SITE_RESTORING || site->is_opening;
    if (is_awaited && now_of(g->standby) >= f->report_at_ms) report(g, &status);
    enum step step = next_step(g);
    if (step != STEP_NONE && !topology_is_outdated(g)) take_step(g, step);
    else if (!is_following(g)) drop_batch(f);
    else if (f->batch.blob) propose_batch(g);
    else fetch(g);
}
