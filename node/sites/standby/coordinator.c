/* The coordinator's turn, its proposals, and the status messages between the sites. */
#include "node/sites/standby/coordinator.h"

#include "router/lives.h"
#include "router/site_history.h"

enum { PROBLEM_AFTER_MS = 10000 }; /* longer than an election, or than a primary takes to accept a new standby */

/* --- lifecycle --- */

static void coordinator_open(struct standby *s, uint64_t term)
{
    struct coordinator *c = s->coordinator = mem_zalloc(sizeof *c);
    c->standby = s;
    c->meta = s->groups[0];
    c->term = term;
    c->since_ms = c->chosen_ms = c->led_ms = now_of(s);
    c->groups = mem_zalloc(s->group_count * sizeof *c->groups);
}

void coordinator_close(struct standby *s)
{
    struct coordinator *c = s->coordinator;
    if (!c) return;
    archive_writer_close(s);
    for (uint32_t group = 0; group < s->group_count; group++) buf_close(&c->groups[group].ranges);
    mem_free(c->groups);
    mem_free(c);
    s->coordinator = NULL;
}

void coordinator_reply(struct coordinator *c, const struct message *request, const char *refusal,
                       const struct base_result *result)
{
    struct draft reply = message_begin_reply(request);
    buf_put_counted(&reply.bytes, slice_str(refusal));
    if (result) {
        site_base_encode(&result->base, &reply.bytes);
        buf_put_u8(&reply.bytes, result->lacks_previous);
    }
    message_send(c->standby, request->from, &reply);
}

/* --- the other site --- */

static bool is_partner(const struct site *site, const struct standby_peer *peer)
{
    return peer->pair == site->pair && peer->id == site->partner;
}

bool coordinator_hears_peer(const struct coordinator *c)
{
    return c->peer_heard_ms && now_of(c->standby) < c->peer_heard_ms + PEER_VALID_MS &&
           is_partner(site_of(c->standby), &c->peer);
}

bool coordinator_hears_standby(const struct coordinator *c)
{
    return coordinator_hears_peer(c) && c->peer.role == SITE_STANDBY && c->peer.partner == site_of(c->standby)->home_id;
}

uint8_t coordinator_check_primary(const struct coordinator *c, const struct standby_peer *peer)
{
    const struct broker *b = c->standby->broker;
    const struct topology *t = b->params.topology;
    if (peer->role != SITE_PRIMARY && peer->role != SITE_DEMOTED) return STANDBY_NO_PRIMARY;
    if (peer->members_level < LEVEL_OLDEST_PEER) return STANDBY_INCOMPATIBLE;
    bool levels_fit = peer->level <= topology_level_of_members(t) && topology_level(t) <= peer->members_level;
    return levels_fit && peer->group_count == b->params.group_count ? STANDBY_FINE : STANDBY_INCOMPATIBLE;
}

static uint8_t find_problem(const struct coordinator *c)
{
    const struct site *site = site_of(c->standby);
    if (site->has_diverged) return STANDBY_DIVERGED;
    if (!site->pair || !c->peer_heard_ms) return STANDBY_FINE;
    if (c->peer.pair != site->pair) return STANDBY_OTHER_PAIR;
    if (c->peer.id != site->partner) return STANDBY_FINE;
    if (c->peer.members_level && c->peer.members_level < LEVEL_OLDEST_PEER) return STANDBY_INCOMPATIBLE;
    if (site->role != SITE_STANDBY) return c->peer.role == SITE_STANDBY ? c->peer.problem : STANDBY_FINE;
    uint8_t problem = coordinator_check_primary(c, &c->peer);
    if (problem == STANDBY_NO_PRIMARY && c->peer.partner != site->home_id) return STANDBY_NOT_CHOSEN;
    if (problem) return problem;
    if (c->standby->has_disk_alarm) return STANDBY_DISK_ALARM;
    if (now_of(c->standby) >= c->chosen_ms + PROBLEM_AFTER_MS) return STANDBY_NOT_CHOSEN;
    if (now_of(c->standby) >= c->led_ms + PROBLEM_AFTER_MS) return STANDBY_LEADERLESS;
    return site->has_state && c->peer.timeline < site->timeline ? STANDBY_DIVERGED : STANDBY_FINE;
}

static void describe(const struct coordinator *c, uint64_t pair, struct buf *out)
{
    const struct standby *s = c->standby;
    const struct topology *t = s->broker->params.topology;
    const struct site *site = site_of(s);
    struct standby_status status;
    standby_status(s, &status);
    struct standby_peer self = {.role = site->role,
                                .side = site->side,
                                .pair = pair,
                                .id = site->home_id,
                                .partner = site->partner,
                                .timeline = site->timeline,
                                .continues_timeline = site->continues_timeline,
                                .level = topology_level(t),
                                .members_level = topology_level_of_members(t),
                                .group_count = s->group_count,
                                .spares = standby_existing_spares(s, t),
                                .rpo_ms = status.rpo_ms,
                                .problem = site->role == SITE_STANDBY ? status.problem : STANDBY_FINE};
    if (site->role == SITE_DEMOTED) self.cut = SITE_FINAL_CUT;
    if (site->role == SITE_PRIMARY) {
        self.cut = c->cut.current;
        self.cut_age_ms = now_of(s) - c->cut.current_ms;
    }
    peer_encode(&self, out);
    /* A failover after a divergence records no fork, but it continued the timeline of its base copy. */
    bool has_no_record = !site->forked_timeline && !site->continues_timeline && !site->recovery.id;
    buf_put_le32(out, has_no_record ? site->base_timeline : site->forked_timeline);
    buf_put_le32(out, site->peer_timeline);
    buf_put_le64(out, clocks_site_wall_ms(c));
    buf_put_le32(out, (uint32_t)cut_own_term(c));
}

/* `sent_ms` is when this node sent the request that `m` answers. The other site's state is at least as new as that. */
static void measure(struct coordinator *c, uint64_t sent_ms, uint64_t peer_wall_ms)
{
    struct standby *s = c->standby;
    const struct site *site = site_of(s);
    if (sent_ms > now_of(s) || !coordinator_hears_peer(c)) return;
    c->has_measured_peer |= clocks_measure_peer(s, sent_ms, peer_wall_ms);
    /* A primary whose newest cut is older than the released one may have returned to an older state. */
    bool is_behind = site->has_state && c->peer.timeline == site->timeline && c->peer.cut < site->released_cut;
    if (site->role == SITE_STANDBY && c->peer.cut && !is_behind && !site->has_diverged)
        release_add_sample(c, (struct base_id){c->peer.timeline, c->peer.cut}, (int64_t)(sent_ms - c->peer.cut_age_ms));
    if (site->role == SITE_STANDBY || !coordinator_hears_standby(c)) return;
    s->view.is_fresh_known = c->peer.rpo_ms != UINT64_MAX;
    s->view.fresh_ms = (int64_t)(sent_ms - c->peer.rpo_ms);
}

/* A site that follows a third one, or was fenced, knows of a timeline whose primary this site may never hear itself. A
 * standby without a state may still have the timeline of another pair. */
static void note_hearsay(struct coordinator *c, const struct standby_peer *peer, uint32_t heard_timeline)
{
    bool follows_third_site = peer->role == SITE_STANDBY && peer->partner != site_of(c->standby)->home_id;
    if (follows_third_site && !heard_timeline && peer->rpo_ms != UINT64_MAX) heard_timeline = peer->timeline;
    if ((follows_third_site || peer->role == SITE_FENCED) && heard_timeline > c->rival_timeline)
        c->rival_timeline = heard_timeline;
}

static void note_other_site(struct coordinator *c, const struct standby_peer *peer, bool is_reply)
{
    if (peer->role != SITE_STANDBY && peer->timeline > c->rival_timeline) c->rival_timeline = peer->timeline;
    if (peer->role != SITE_STANDBY || !is_reply || peer->partner != site_of(c->standby)->home_id) return;
    c->candidate = *peer;
    c->candidate_ms = now_of(c->standby);
}

/* The site that a failover has replaced knows only the ID that the pair had before it was enabled again (command.c). */
static bool is_unfenced_of_former_pair(const struct site *site, const struct standby_peer *peer)
{
    return site->unfenced && peer->id == site->unfenced && peer->pair != site->pair &&
           peer->pair >> 32 == site->pair >> 32;
}

/* It gets the status under that ID, even in response to a reply, because it may be unable to dial this site. */
static void fence_former_primary(struct coordinator *c, const struct message *m, const struct standby_peer *peer)
{
    const uint64_t unsolicited = UINT64_MAX; /* as a token: it measures nothing, and gets no response */
    note_other_site(c, peer, false);
    if (m->token == unsolicited) return;
    struct message request = *m;
    request.type = MESSAGE_STATUS;
    request.token = unsolicited;
    struct draft reply = message_begin_reply(&request);
    describe(c, peer->pair, &reply.bytes);
    message_send(c->standby, m->from, &reply);
}

/* Messages of both directions can overtake each other, and a timeline never decreases within a pair's primary. */
static void take_status(struct coordinator *c, const struct message *m)
{
    struct standby *s = c->standby;
    struct reader r = reader_of(part_slice(m->body));
    struct standby_peer peer;
    peer_decode(&peer, &r);
    uint32_t forked_timeline = reader_left(&r) ? reader_le32(&r) : 0;
    uint32_t heard_timeline = reader_left(&r) ? reader_le32(&r) : 0;
    uint64_t wall_ms = reader_left(&r) ? reader_le64(&r) : 0;
    uint32_t peer_cut_term = reader_left(&r) ? reader_le32(&r) : 0;
    const struct site *site = site_of(s);
    if (!r.failed && peer.pair == site->pair) note_hearsay(c, &peer, heard_timeline);
    if (!r.failed && peer.id == site->unfenced && (peer.role == SITE_FENCED || peer.role == SITE_STANDBY))
        c->fenced = peer.id;
    if (!r.failed && is_unfenced_of_former_pair(site, &peer)) {
        fence_former_primary(c, m, &peer);
        return;
    }
    bool is_outdated = coordinator_hears_peer(c) && (peer.pair != site->pair || peer.timeline < c->peer.timeline);
    if (!r.failed && peer.pair == site->pair && peer.id != site->partner) {
        note_other_site(c, &peer, m->type == MESSAGE_STATUS_REPLY);
    } else if (!r.failed && !is_outdated) {
        c->peer = peer;
        c->peer_forked_timeline = forked_timeline;
        c->peer_cut_term = peer_cut_term;
        c->peer_heard_ms = now_of(s);
        if (m->type == MESSAGE_STATUS_REPLY && is_partner(site, &peer)) c->peer_replied_ms = now_of(s);
        if (m->type == MESSAGE_STATUS_REPLY) measure(c, m->token, wall_ms);
        s->view.has_heard = true;
        s->view.heard_ms = (int64_t)now_of(s);
        s->view.peer_role = peer.role;
    }
    if (m->type != MESSAGE_STATUS) return;
    struct draft reply = message_begin_reply(m);
    describe(c, site->pair, &reply.bytes);
    message_send(s, m->from, &reply);
}

static void send_status(struct coordinator *c)
{
    struct standby *s = c->standby;
    const struct site *site = site_of(s);
    uint64_t key = (uint64_t)site->timeline << 8 | site->role;
    if (!site->pair || (now_of(s) < c->status_at_ms && key == c->told_role)) return;
    c->status_at_ms = now_of(s) + STATUS_EVERY_MS;
    c->told_role = key;
    struct draft draft = message_begin(MESSAGE_STATUS, 0, now_of(s), true);
    describe(c, site->pair, &draft.bytes);
    message_send(s, address_in_other_site(s, 0, true), &draft);
}

/* --- reports --- */

bool coordinator_has_report(const struct coordinator *c, uint32_t group)
{
    return c->groups[group].heard_ms && now_of(c->standby) < c->groups[group].heard_ms + REPORT_VALID_MS;
}

static void take_report(struct coordinator *c, const struct message *m)
{
    struct group_view *g = &c->groups[m->group], view = *g;
    struct reader r = reader_of(part_slice(m->body));
    view.flags = reader_u8(&r);
    view.fetch_status = reader_u8(&r);
    view.base_step = reader_varint(&r);
    view.promoted_step = reader_varint(&r);
    view.voters = reader_le64(&r);
    view.last_cut = reader_le64(&r);
    if (r.failed || m->token < g->term) return;
    *g = view;
    g->term = m->token;
    g->heard_ms = now_of(c->standby);
    buf_clear(&g->ranges);
    buf_put_slice(&g->ranges, reader_bytes(&r, reader_left(&r)));
}

void coordinator_receive(struct standby *s, const struct message *m)
{
    struct coordinator *c = s->coordinator;
    if (!c) return;
    switch (m->type) {
    case MESSAGE_STATUS:
    case MESSAGE_STATUS_REPLY:
        take_status(c, m);
        return;
    case MESSAGE_BASE:
    case MESSAGE_PINNED:
    case MESSAGE_SOURCE_READY:
        base_take_receive(c, m);
        return;
    case MESSAGE_BASE_REPLY:
    case MESSAGE_BASE_PROGRESS:
        base_adopt_receive(c, m);
        return;
    case MESSAGE_PAUSED:
        cut_receive(c, m);
        return;
    case MESSAGE_REPORT:
        take_report(c, m);
        return;
    case MESSAGE_RECOVERY:
        recovery_receive(c, m);
        return;
    case MESSAGE_CLIENTS_CLOSED:
        closing_receive(c, m);
        return;
    case MESSAGE_VIEW:
        view_answer(s, m);
        return;
    case MESSAGE_REQUEST:
        if (c->request.token && c->request.token != m->token) return; /* It is repeated later. */
        c->request = request_decode(&c->command, m->body) ? *m : (struct message){0};
        c->request_heard_ms = now_of(s);
        return;
    default:
        return;
    }
}

/* --- proposals --- */

/* The merged topology keeps its non-durable queues only while an incarnation that it knows stays alive. */
static bool has_lasting_incarnation(const struct coordinator *c)
{
    const struct broker *b = c->standby->broker;
    return b->epoch >= site_of(c->standby)->floors[b->params.node] &&
           topology_life(b->params.topology, b->params.node, b->epoch) == LIFE_CARRIER;
}

static void write_take_over(struct coordinator *c, const struct site *next, uint64_t index, struct buf *entry)
{
    struct site_machine *m = &c->meta->machine;
    uint64_t inherited = m->copy.index + meta_machine_offset(m->copy.machine), offset = meta_machine_offset(m->meta);
    struct buf state = {0};
    if (index + offset <= inherited) offset = inherited + 1 - index;
    site_encode(next, &state);
    site_entry_begin(entry, SITE_ENTRY_TAKE_OVER);
    buf_put_counted(entry, buf_slice(&state));
    buf_put_varint(entry, index);
    buf_put_varint(entry, offset);
    meta_machine_encode(m->meta, entry, NULL);
    buf_close(&state);
}

static void propose(struct coordinator *c, const struct site *next, const struct group_status *status)
{
    struct buf entry = {0};
    if (site_owns_definitions(site_of(c->standby)) || !site_owns_definitions(next)) {
        site_entry_begin(&entry, SITE_ENTRY_STATE);
        site_encode(next, &entry);
    } else if (status->applied_index == status->last_index && has_lasting_incarnation(c)) {
        write_take_over(c, next, status->last_index + 1, &entry);
    }
    /* A status from before a new pairing would make the other site look like a member of another pair. */
    if (next->pair != site_of(c->standby)->pair && next->pair != c->peer.pair) c->peer_heard_ms = 0;
    if (entry.size) c->proposed_index = standby_submit(c->meta, &entry);
}

/* Fencing goes first, and the operator before the routine. */
static void decide(struct coordinator *c, const struct group_status *status)
{
    struct site next = *site_of(c->standby);
    next.step++;
    bool changes = role_follow_peer(c, &next) || recovery_decide(c, &next) || command_decide(c, &next) ||
                   closing_call_off(c, &next) || role_finish_opening(c, &next) || clocks_decide(c, &next) ||
                   release_decide(c, &next) || base_adopt_decide(c, &next);
    if (changes) propose(c, &next, status);
}

/* A restarted primary keeps its stamp until it serves again, so one that is fenced at once still exports exactly. */
static void renew_history_stamp(struct coordinator *c)
{
    struct broker *b = c->standby->broker;
    const struct topology *t = b->params.topology;
    struct buf command = {0};
    if (c->stamp_index == topology_index(t) || b->now_ms < c->stamp_at_ms) return;
    if (!topology_site(t)->has_standby || site_refuses_clients(t, b->params.node, b->epoch)) return;
    if (site_history_renew(t, &command)) {
        command_topology_encode(host_system_writer(b->hosts[0]), buf_slice(&command));
        c->stamp_at_ms = b->now_ms + STATUS_EVERY_MS;
    } else {
        c->stamp_index = topology_index(t);
    }
    buf_close(&command);
}

static void note_changes(struct coordinator *c)
{
    struct standby *s = c->standby;
    const struct site *site = site_of(s);
    bool may_have_problem = site->role == SITE_STANDBY && c->peer_heard_ms && is_partner(site, &c->peer);
    if (!may_have_problem || c->peer.partner == site->home_id) c->chosen_ms = now_of(s);
    if (!may_have_problem || standby_groups_are_led(s, site->spares & c->peer.spares)) c->led_ms = now_of(s);
    uint8_t problem = find_problem(c);
    if (problem && problem != s->view.problem)
        broker_note(s->broker, LOG_ERROR, "standby cannot_follow reason=\"%s\"", standby_problem_text(problem));
    if (c->peer_heard_ms || problem) s->view.problem = problem;
    release_update_view(c);
}

void coordinator_turn(struct standby *s)
{
    struct group_status status;
    bool leads = standby_leads(s->groups[0], &status) && !s->is_stopping;
    if (s->coordinator && (!leads || s->coordinator->term != status.term)) coordinator_close(s);
    if (!leads) return;
    if (!s->coordinator) coordinator_open(s, status.term);
    struct coordinator *c = s->coordinator;
    note_changes(c);
    renew_history_stamp(c);
    closing_turn(c);
    base_adopt_turn(c);
    base_take_turn(c);
    if (c->cut.stage == CUT_IDLE && status.applied_index >= c->proposed_index) decide(c, &status);
    cut_turn(c, status.applied_index >= c->proposed_index);
    send_status(c);
    s->is_used |= c->request.token || c->order.request.token;
}

uint64_t coordinator_deadline_ms(const struct standby *s)
{
    return cut_may_continue(s->coordinator) ? 0 : cut_deadline_ms(s->coordinator);
}
