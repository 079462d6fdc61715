/* What every node knows about the pair, for its status and its metrics. Each node asks the coordinator, which answers
 * with ages. The node counts them from its request, by its own monotonic clock, so a late reply cannot make them too
 * small, and they grow when nothing more arrives. */
#include "node/sites/standby/standby_internal.h"

enum { FLAG_FRESH_KNOWN = 1, FLAG_HEARD = 2 };

/* What was heard in another role does not apply any more. */
static uint64_t view_key(const struct site *site)
{
    return site->promoted_step << 8 | site->role;
}

void view_turn(struct standby *s)
{
    if (s->view.key != view_key(site_of(s)) || !s->view_since_ms) {
        s->view = (struct view){.key = view_key(site_of(s))};
        s->view_since_ms = s->view_ask_at_ms = now_of(s);
    }
    if (s->coordinator || site_of(s)->role == SITE_ALONE || now_of(s) < s->view_ask_at_ms) return;
    s->view_ask_at_ms = now_of(s) + STATUS_EVERY_MS;
    struct draft draft = message_begin(MESSAGE_VIEW, 0, now_of(s), true);
    message_send(s, ADDRESS_OF_COORDINATOR, &draft);
}

static uint64_t age_ms(const struct standby *s, int64_t time_ms)
{
    return (int64_t)now_of(s) > time_ms ? (uint64_t)((int64_t)now_of(s) - time_ms) : 0;
}

void view_answer(struct standby *s, const struct message *request)
{
    const struct view *v = &s->view;
    struct draft draft = message_begin_reply(request);
    buf_put_varint(&draft.bytes, v->key);
    buf_put_u8(&draft.bytes, (v->is_fresh_known ? FLAG_FRESH_KNOWN : 0) | (v->has_heard ? FLAG_HEARD : 0));
    buf_put_varint(&draft.bytes, age_ms(s, v->fresh_ms));
    buf_put_varint(&draft.bytes, age_ms(s, v->heard_ms));
    buf_put_u8(&draft.bytes, v->peer_role);
    buf_put_u8(&draft.bytes, v->problem);
    buf_put_varint(&draft.bytes, v->copied_bytes);
    buf_put_varint(&draft.bytes, v->copy_bytes);
    buf_put_varint(&draft.bytes, clocks_share_peer_ms(s));
    message_send(s, request->from, &draft);
}

void view_receive(struct standby *s, const struct message *m)
{
    struct reader r = reader_of(part_slice(m->body));
    uint64_t asked_ms = m->token, key = reader_varint(&r);
    uint8_t flags = reader_u8(&r);
    struct view v = {key, flags & FLAG_FRESH_KNOWN, .has_heard = flags & FLAG_HEARD};
    v.fresh_ms = (int64_t)(asked_ms - reader_varint(&r));
    v.heard_ms = (int64_t)(asked_ms - reader_varint(&r));
    v.peer_role = reader_u8(&r);
    v.problem = reader_u8(&r);
    v.copied_bytes = reader_varint(&r);
    v.copy_bytes = reader_varint(&r);
    uint64_t peer_wall_ms = reader_varint(&r);
    if (r.failed || asked_ms > now_of(s) || v.problem >= STANDBY_PROBLEMS) return;
    if (v.key != s->view.key || s->coordinator) return;
    s->view = v;
    clocks_measure_peer(s, asked_ms, peer_wall_ms);
}

/* After a restart of all nodes, only its wall clock can tell a standby how old its state is. A primary
 * cannot tell at all until its standby has said so. */
static uint64_t rpo_ms(const struct standby *s)
{
    const struct site *site = site_of(s);
    const struct view *v = &s->view;
    bool is_source = (site->role == SITE_PRIMARY || site->role == SITE_DEMOTED) && site->has_standby;
    if (is_source ? !v->is_fresh_known : site->role != SITE_STANDBY || !site->has_state) return UINT64_MAX;
    if (v->is_fresh_known) return age_ms(s, v->fresh_ms);
    uint64_t since_ms = age_ms(s, (int64_t)s->view_since_ms), by_wall_ms = clocks_estimate_rpo_ms(s);
    return by_wall_ms > since_ms ? by_wall_ms : since_ms;
}

void standby_status(const struct standby *s, struct standby_status *status)
{
    const struct view *v = &s->view;
    *status = (struct standby_status){.rpo_ms = rpo_ms(s),
                                      .silent_ms = v->has_heard ? age_ms(s, v->heard_ms) : UINT64_MAX,
                                      .peer_role = v->peer_role,
                                      .problem = v->problem,
                                      .copied_bytes = v->copied_bytes,
                                      .copy_bytes = v->copy_bytes};
}

const char *standby_problem_text(uint8_t problem)
{
    static const char *const texts[STANDBY_PROBLEMS] = {
        [STANDBY_FINE] = "there is no problem",
        [STANDBY_OTHER_PAIR] = "the other site belongs to another pair of sites; check the addresses, or run warrenctl "
                               "standby follow --discard on the standby",
        [STANDBY_NO_PRIMARY] = "the standby's peer is not a primary; check the addresses, or promote the site that has "
                               "the higher timeline with warrenctl standby failover",
        [STANDBY_DIVERGED] =
            "the primary lacks data that the standby has; run warrenctl standby failover on the standby "
            "to keep that data, or warrenctl standby follow --discard to delete it",
        [STANDBY_INCOMPATIBLE] =
            "the sites differ in cluster.groups, or one does not support the other's feature level; "
            "install the same version of Warren on both; a site before 1.2.0 must be upgraded with all its nodes stopped",
        [STANDBY_NOT_CHOSEN] = "the primary has not accepted this site as its standby; unless it was replaced, check "
                               "that the primary's --peer option names "
                               "this site, that it can connect to it, and that it does not await confirmation",
        [STANDBY_LEADERLESS] = "a Raft group of the standby has no leader; start the standby's nodes, or replace the "
                               "standby with a new cluster if the group is lost",
        [STANDBY_DISK_ALARM] =
            "a node of the standby is low on disk space, so it fetches only for a switchover; add space, "
            "because draining the primary frees none here",
    };
    return problem < STANDBY_PROBLEMS ? texts[problem] : "the problem is unknown to this version";
}

const struct recent_cuts *standby_recent_cuts(const struct standby *s)
{
    CHECK(s->groups[0]);
    return &s->groups[0]->machine.recent_cuts;
}
