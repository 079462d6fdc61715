/* The coordinator takes a base copy for a backup or a standby: a cut at which one replica of every group writes a
 * checkpoint and keeps it. One is taken at a time, and other requests are repeated until it is their turn. */
#include <stdio.h>

#include "node/sites/standby/coordinator.h"

enum {
    ORDER_TIMEOUT_MS = 100000,
    ORDER_VALID_MS = 10 * REPEAT_MS, /* Then the requester has gone. */
    NAMES_SIZE_MAX = 180,            /* bytes of a refusal that name queues */
};

bool base_take_is_wanted(const struct coordinator *c)
{
    return c->order.request.token && !c->order.base.cut && base_sources_are_ready(&c->order.sources, c->standby);
}

/* Spare groups without queues are left to standby_existing_spares(). */
bool base_take_is_lost(const struct standby *s, uint32_t group)
{
    const struct topology *t = s->broker->params.topology;
    if (!group || !standby_is_leaderless(s, group, LOST_GROUP_AFTER_MS)) return false;
    bool is_spare = !standby_set_has(s, 0, group);
    return !is_spare || (topology_group_is_there(t, group) && topology_group_queues(t, group));
}

bool base_take_skips(const struct coordinator *c, uint32_t group)
{
    return base_take_is_wanted(c) && c->order.skips_lost_groups && base_take_is_lost(c->standby, group);
}

/* Names as many queues of lost groups as fit into a refusal, and counts the others. */
void base_take_name_lost_queues(const struct standby *s, struct buf *text)
{
    const struct queue_record *queue;
    unsigned unnamed = 0;
    for (uint64_t cursor = 0; (queue = topology_next_queue(s->broker->params.topology, &cursor));) {
        if (!base_take_is_lost(s, queue->group) || topology_is_reply_queue(queue->name)) continue;
        if (text->size + queue->name.size + queue->vhost.size > NAMES_SIZE_MAX) unnamed++;
        else
            buf_printf(text, "%s'%.*s' in vhost '%.*s'", text->size ? ", " : "", (int)queue->name.size,
                       (const char *)queue->name.data, (int)queue->vhost.size, (const char *)queue->vhost.data);
    }
    if (!text->size) buf_printf(text, "%u", unnamed);
    else if (unnamed) buf_printf(text, " and %u more", unnamed);
}

/* Returns true, and fills `refusal`, if a backup needs a group that is lost. A standby waits for the group instead. */
static bool needs_lost_group(const struct coordinator *c, char refusal[static ERR_TEXT_SIZE])
{
    if (c->order.skips_lost_groups || c->order.is_for_standby || c->order.base.cut) return false;
    for (uint32_t group = 1; group < c->standby->group_count; group++) {
        if (!base_take_is_lost(c->standby, group)) continue;
        struct buf queues = {0};
        base_take_name_lost_queues(c->standby, &queues);
        snprintf(refusal, ERR_TEXT_SIZE,
                 "Raft group %u has no leader. Unavailable queues: %.*s. Start their nodes, or save the other queues "
                 "with --skip-lost-groups",
                 group, (int)queues.size, (const char *)queues.data);
        buf_close(&queues);
        return true;
    }
    return false;
}

static void release_checkpoints(struct coordinator *c)
{
    read_tell_holders(c->standby, ADDRESS_OF_LEADER, &c->order.base, READ_END);
    c->order.base = (struct site_base){0};
}

static void end_order(struct coordinator *c, const char *refusal)
{
    if (refusal) coordinator_reply(c, &c->order.request, refusal, NULL);
    release_checkpoints(c);
    c->order.request.token = 0;
}

void base_take_begin(struct coordinator *c, const struct marker *marker)
{
    const struct standby *s = c->standby;
    struct base_order *order = &c->order;
    CHECK(!c->cut.is_partial || order->skips_lost_groups);
    order->base =
        (struct site_base){marker->cut, site_of(s)->timeline, marker->wall_ms, marker->spares, s->group_count};
    order->open = 0;
    order->keep_at_ms = now_of(s) + KEEP_EVERY_MS;
    for (uint32_t group = 0; group < order->base.group_count; group++) {
        order->is_included[group] = c->groups[group].is_in_cut;
        order->open += order->is_included[group];
        order->terms[group] = s->broker->leaders[group].term;
    }
    base_sources_announce(&order->sources, c->standby, id_of_base(&order->base));
}

/* All groups have just taken part in a cut, so the history allows for every forced recovery. */
static bool lacks_previous(const struct coordinator *c)
{
    struct base_id id = c->order.replaces;
    return id.cut && !cut_history_contains(site_machine_cuts(&c->meta->machine), id.timeline, id.cut);
}

static void take_pinned(struct coordinator *c, const struct message *m)
{
    struct base_order *order = &c->order;
    struct reader r = reader_of(part_slice(m->body));
    bool is_pinned = reader_u8(&r);
    if (!order->request.token || m->token != order->base.cut) {
        struct site_base stray = {m->token, site_of(c->standby)->timeline, .group_count = m->group + 1};
        stray.nodes[m->group] = m->from.node;
        if (is_pinned) read_tell_holders(c->standby, ADDRESS_OF_LEADER, &stray, READ_END);
        return;
    }
    if (!is_pinned) {
        release_checkpoints(c);
        base_sources_retry(&order->sources, c->standby, m);
        return;
    }
    if (order->base.nodes[m->group] || !order->is_included[m->group]) return;
    order->base.nodes[m->group] = m->from.node;
    if (--order->open) return;
    struct base_result *result = &c->results[c->next_result++ % BASE_RESULTS_MAX];
    *result = (struct base_result){order->request.token, order->base, lacks_previous(c)};
    coordinator_reply(c, &order->request, "", result);
    order->request.token = 0;
    order->base = (struct site_base){0};
}

/* Returns false, and fills `refusal`, if the site has nothing to copy. */
static bool may_copy(const struct coordinator *c, bool is_for_standby, char refusal[static ERR_TEXT_SIZE])
{
    const struct site *site = site_of(c->standby);
    bool is_source = site->role == SITE_PRIMARY || site->role == SITE_DEMOTED;
    if (is_for_standby && site->role == SITE_DEMOTED && site->recovery.needs_timeline)
        snprintf(refusal, ERR_TEXT_SIZE,
                 "the primary was forced during the switchover; run warrenctl standby failover");
    else if (!is_source && (is_for_standby || (site->role != SITE_ALONE && site->role != SITE_FENCED)))
        snprintf(refusal, ERR_TEXT_SIZE,
                 "a cluster with the role '%s' cannot be copied; use the one that serves clients",
                 site_role_name(site->role));
    else return true;
    return false;
}

/* A standby gets no data before the primary has recorded that it exists, and may be promoted. */
static void take_request(struct coordinator *c, const struct message *m)
{
    const struct site *site = site_of(c->standby);
    struct base_order *order = &c->order;
    struct reader r = reader_of(part_slice(m->body));
    uint64_t site_id = reader_le64(&r), now_ms = now_of(c->standby);
    bool is_for_standby = m->from.gateway != 0;
    if (r.failed || !m->token || (is_for_standby && (site_id != site->partner || !site->has_standby))) return;
    if (!topology_level_is_supported(c->standby->broker->params.topology)) return;
    for (unsigned i = 0; i < BASE_RESULTS_MAX; i++) {
        if (c->results[i].token != m->token) continue;
        coordinator_reply(c, m, "", &c->results[i]);
        return;
    }
    /* A standby's request waits for a lost group, and is repeated, so it makes way for one that need not wait. */
    if (order->is_for_standby && !is_for_standby && !order->base.cut && c->cut.is_partial) order->request.token = 0;
    if (order->request.token && order->request.token != m->token) return;
    if (!order->request.token) {
        order->is_for_standby = is_for_standby;
        order->skips_lost_groups = reader_u8(&r) && !is_for_standby;
        order->replaces = base_id_decode(&r);
        base_sources_init(&order->sources, c->standby, part_slice(part_rest(m->body, &r)));
        order->until_ms = now_ms + ORDER_TIMEOUT_MS;
    }
    order->request = *m;
    order->asked_ms = now_ms;
}

void base_take_receive(struct coordinator *c, const struct message *m)
{
    if (m->type == MESSAGE_PINNED) take_pinned(c, m);
    else if (m->type == MESSAGE_SOURCE_READY) base_sources_receive(&c->order.sources, m);
    else take_request(c, m);
}

/* The answer of a group whose leader has changed or is out of reach may never come. */
static bool lost_a_leader(const struct coordinator *c)
{
    const struct base_order *order = &c->order;
    for (uint32_t group = 0; group < order->base.group_count; group++) {
        const struct leader *l = &c->standby->broker->leaders[group];
        bool is_open = order->is_included[group] && !order->base.nodes[group];
        if (is_open && (!l->node || l->term != order->terms[group])) return true;
    }
    return false;
}

void base_take_turn(struct coordinator *c)
{
    struct base_order *order = &c->order;
    uint64_t now_ms = now_of(c->standby);
    char refusal[ERR_TEXT_SIZE];
    if (!order->request.token) return;
    if (!may_copy(c, order->is_for_standby, refusal) || needs_lost_group(c, refusal)) {
        end_order(c, refusal);
    } else if (now_ms >= order->asked_ms + ORDER_VALID_MS) {
        end_order(c, NULL);
    } else if (now_ms >= order->until_ms) {
        end_order(c,
                  "no checkpoint of all Raft groups could be taken in 100 s; check that every group has a leader, that "
                  "the disks have free space, and that fewer than four other backups are running");
    } else if (!order->base.cut) {
        base_sources_prepare(&order->sources, c->standby);
    } else if (lost_a_leader(c) || order->base.timeline != site_of(c->standby)->timeline ||
               base_sources_expire(&order->sources, c->standby, &order->base)) {
        release_checkpoints(c);
        base_sources_retry(&order->sources, c->standby, NULL);
    } else if (now_ms >= order->keep_at_ms) {
        order->keep_at_ms = now_ms + KEEP_EVERY_MS;
        read_tell_holders(c->standby, ADDRESS_OF_LEADER, &order->base, READ_KEEP);
    }
}
