/* The operator's commands. Each is judged again in every turn, by the site's state alone, until it is done or impossible.
 * That is why it can be repeated after a crash at any step. */
#include <stdarg.h>
#include <stdio.h>

#include "node/sites/standby/coordinator.h"
#include "router/cluster_identity.h"
#include "router/internal_state.h"
#include "router/json.h"
#include "router/lives.h"
#include "router/registry.h"

enum {
    SWITCHOVER_RPO_MAX_MS = 10000, /* Clients wait until the standby has caught up, so it must be near. */
    REQUEST_VALID_MS = 3 * REPEAT_MS,
};

enum verdict { DONE, CHANGES, WAITS, REFUSED };

struct judgement {
    struct coordinator *coordinator;
    const struct standby_request *request;
    struct site *next;
    char refusal[ERR_TEXT_SIZE];
};

__attribute__((format(printf, 2, 3))) static enum verdict refuse(struct judgement *j, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(j->refusal, sizeof j->refusal, format, arguments);
    va_end(arguments);
    return REFUSED;
}

static enum verdict refuse_role(struct judgement *j, const char *needed)
{
    return refuse(j, "this cluster's role is '%s', but the command needs %s; see warrenctl standby status",
                  site_role_name(j->next->role), needed);
}

static const struct broker *broker_of(const struct judgement *j)
{
    return j->coordinator->standby->broker;
}

static enum verdict done_when_open(const struct judgement *j)
{
    return j->next->is_opening ? WAITS : DONE;
}

/* --- an empty cluster --- */

/* Returns a new object whose keys are the names that static shovels declare, or NULL if there are no such shovels. */
static json_t *declared_by_static_shovels(const struct topology *t)
{
    const struct registry_item *item;
    json_t *names = NULL;
    for (uint64_t cursor = 0; (item = registry_next(t, REGISTRY_GLOBAL_PARAMETER, &cursor));) {
        if (!internal_state_name_begins(item->name, INTERNAL_STATE_STATIC_SHOVELS)) continue;
        json_t *shovels = json_of(item->value, NULL);
        if (!names) names = json_object();
        for (void *at = json_object_iter(shovels); at; at = json_object_iter_next(shovels, at))
            json_object_update(names, json_object_iter_value(at));
        json_decref(shovels);
    }
    return names;
}

/* Shovels can also declare queues whose names the server chooses. */
static bool has_own_queue(const struct topology *t, const json_t *exempt)
{
    const struct queue_record *q;
    for (uint64_t cursor = 0; (q = topology_next_queue(t, &cursor));) {
        bool is_generated = exempt && internal_state_name_begins(q->name, "amq.gen-");
        if (!is_generated && !json_object_getn(exempt, (const char *)q->name.data, q->name.size)) return true;
    }
    return false;
}

static bool has_own_exchange(const struct topology *t, const json_t *exempt)
{
    const struct exchange *x;
    for (uint64_t cursor = 0; (x = topology_next_exchange(t, &cursor));) {
        if (!x->name.size || json_object_getn(exempt, (const char *)x->name.data, x->name.size)) continue;
        if (x->name.size < 4 || memcmp(x->name.data, "amq.", 4) != 0) return true;
    }
    return false;
}

/* Returns what the cluster has, or NULL. Users and vhosts do not count, because every cluster starts with some. For a
 * restore, neither does what its static shovels have declared. */
static const char *find_contents(const struct topology *t, enum site_role role)
{
    json_t *exempt = role == SITE_RESTORING ? declared_by_static_shovels(t) : NULL;
    const char *declared = has_own_queue(t, exempt) ? "queues" : has_own_exchange(t, exempt) ? "exchanges" : NULL;
    json_decref(exempt);
    if (declared) return declared;
    if (registry_count(t, REGISTRY_POLICY) || registry_count(t, REGISTRY_OPERATOR_POLICY)) return "policies";
    return registry_count(t, REGISTRY_PARAMETER) ? "shovels, federation upstreams or other parameters" : NULL;
}

/* A declaration that is committed before the proposal would be replaced without notice. */
static enum verdict stop_if_empty(struct judgement *j, enum site_role role)
{
    const char *contents = find_contents(broker_of(j)->params.topology, role);
    struct group_status status;
    if (contents)
        return refuse(j, "this cluster is not empty, because it has %s; delete them, or use a new cluster", contents);
    if (!standby_leads(j->coordinator->meta, &status) || status.applied_index < status.last_index) return WAITS;
    role_stop_serving(j->coordinator, j->next, role);
    role_unpair(j->next);
    j->next->timeline = 0;
    return CHANGES;
}

/* --- pairing --- */

static bool has_secret(const struct standby_request *request)
{
    static const uint8_t none[SITE_SECRET_SIZE];
    return memcmp(request->secret, none, sizeof none) != 0;
}

static enum verdict take_connection(struct judgement *j)
{
    const struct standby_request *request = j->request;
    struct site *next = j->next;
    bool new_secret = has_secret(request) && memcmp(next->secret, request->secret, sizeof next->secret) != 0;
    bool new_peers = *request->peers && strcmp(next->peers, request->peers) != 0;
    if (new_secret) memcpy(next->secret, request->secret, sizeof next->secret);
    if (new_peers) memcpy(next->peers, request->peers, sizeof next->peers);
    return new_secret || new_peers ? CHANGES : DONE;
}

static enum verdict enable(struct judgement *j)
{
    struct site *next = j->next;
    if (next->pair && next->role != SITE_ALONE) return take_connection(j);
    if (next->role != SITE_ALONE) return refuse_role(j, "a cluster that serves clients");
    if (!has_secret(j->request) || !*j->request->peers)
        return refuse(j, "the addresses of the standby's nodes and a secret are required");
    /* With the same secret, a site that is not fenced yet can still connect. Its successor's pair stays recognisable by its
     * upper half, but gets a new ID, so that a removed standby has no say in it. */
    if (memcmp(next->secret, j->request->secret, sizeof next->secret) != 0) {
        role_unpair(next);
        next->pair = standby_random(j->coordinator->standby) | 1;
        next->side = 1;
    } else {
        next->pair ^= (uint32_t)standby_random(j->coordinator->standby) << 1 | 2;
    }
    take_connection(j);
    next->role = SITE_PRIMARY;
    next->home_id = cluster_home_id(broker_of(j)->params.topology);
    next->timeline = role_next_timeline(next, 0);
    next->recovery.needs_timeline = false;
    j->coordinator->rival_timeline = 0;
    next->continues_timeline = next->forked_timeline = 0;
    return CHANGES;
}

static enum verdict check_primary(struct judgement *j)
{
    const struct standby_peer *peer = &j->request->peer;
    const struct standby *s = j->coordinator->standby;
    const struct topology *t = s->broker->params.topology;
    uint32_t others = 1 + s->params.spare_count, group_count = s->group_count;
    uint8_t problem = coordinator_check_primary(j->coordinator, peer);
    if (problem == STANDBY_NO_PRIMARY)
        return refuse(j, "the other site's role is '%s', so it cannot be followed; follow the primary",
                      site_role_name(peer->role));
    if (peer->role == SITE_DEMOTED && peer->partner != j->next->home_id)
        return refuse(j,
                      "the other site is switching over to another standby; if that one is lost, run warrenctl standby "
                      "failover --discard on the other site first");
    if (peer->group_count != group_count)
        return refuse(
            j, "the primary has cluster.groups = %u, but this cluster has %u; recreate it with the primary's value",
            peer->group_count - others, group_count - others);
    if (problem)
        return refuse(
            j,
            "the primary is at feature level %u and supports %u, but this cluster is at level %u and supports "
            "%u; install the same version of Warren on both sites",
            peer->level, peer->members_level, topology_level(t), topology_level_of_members(t));
    return CHANGES;
}

static enum verdict follow(struct judgement *j)
{
    const struct standby_peer *peer = &j->request->peer;
    struct site *next = j->next;
    if (next->role != SITE_ALONE && next->role != SITE_FENCED && next->role != SITE_STANDBY)
        return refuse_role(j, "an empty cluster, a fenced site or a standby");
    if (check_primary(j) == REFUSED) return REFUSED;
    bool has_diverged = next->has_state && (peer->timeline < next->timeline || next->has_diverged);
    if (next->role == SITE_STANDBY && next->pair == peer->pair && next->partner == peer->id && !has_diverged)
        return take_connection(j);
    if (next->role == SITE_ALONE) {
        if (!has_secret(j->request) || !*j->request->peers)
            return refuse(j, "the addresses of the primary's nodes and the secret are required");
        enum verdict verdict = stop_if_empty(j, SITE_STANDBY);
        if (verdict != CHANGES) return verdict;
    } else if (!j->request->discards && next->timeline) {
        return refuse(j,
                      "this site has data that the primary may lack, and following would replace it; %s, or else add "
                      "--discard",
                      next->role == SITE_FENCED ? "save it with warrenctl standby export or promote this site"
                                                : "keep it by promoting this site with warrenctl standby failover");
    }
    take_connection(j);
    next->role = SITE_STANDBY;
    if (next->pair != peer->pair) next->unfenced = j->coordinator->rival_timeline = 0;
    next->pair = peer->pair;
    next->partner = peer->id;
    next->side = !peer->side;
    next->peer_timeline = peer->timeline;
    next->peer_level = peer->members_level;
    next->has_state = next->has_diverged = false;
    next->offer = (struct site_base){0};
    return CHANGES;
}

static enum verdict disable(struct judgement *j)
{
    struct site *next = j->next;
    bool is_unfilled =
        (next->role == SITE_STANDBY && !next->timeline) || (next->role == SITE_RESTORING && !next->has_state);
    if (next->role == SITE_ALONE && !(next->pair && j->request->discards)) return done_when_open(j);
    if (next->role == SITE_RESTORING && !is_unfilled)
        return refuse(j, "the restore is too far advanced to be cancelled");
    if (!site_runs_queues(next) && !is_unfilled)
        return refuse_role(j, "a primary, or a cluster that has received no data yet");
    if (is_unfilled) role_start_serving(next, SITE_ALONE);
    else role_change_partner(j->coordinator, next, 0);
    next->role = SITE_ALONE;
    next->peer_level = 0;
    next->has_standby = next->awaits_confirmation = false;
    if (!next->unfenced || j->request->discards) role_unpair(next);
    return CHANGES;
}

/* --- changing the primary --- */

static enum verdict check_standby(struct judgement *j)
{
    const struct coordinator *c = j->coordinator;
    const struct standby_peer *peer = &c->peer;
    const struct broker *b = broker_of(j);
    uint64_t spares = standby_existing_spares(c->standby, b->params.topology);
    if (!coordinator_hears_peer(c) && b->now_ms < c->since_ms + PEER_VALID_MS) return WAITS;
    if (!coordinator_hears_standby(c))
        return refuse(j, "no standby is connected to this primary; check the other site with warrenctl standby status");
    if (peer->problem) return refuse(j, "%s", standby_problem_text(peer->problem));
    if (peer->rpo_ms == UINT64_MAX || peer->timeline != j->next->timeline)
        return refuse(j, "the standby is still receiving its base copy; retry when that is complete");
    if (peer->rpo_ms > SWITCHOVER_RPO_MAX_MS)
        return refuse(
            j, "the standby is %llu s behind, and clients would have to wait for it; retry when it is within %d s",
            (unsigned long long)peer->rpo_ms / 1000, SWITCHOVER_RPO_MAX_MS / 1000);
    for (uint32_t group = 1; group < b->params.group_count; group++)
        if (standby_set_has(c->standby, spares, group) && !broker_group_is_led(b, group))
            return refuse(j, "Raft group %u has no leader, so the standby could not get its last entries", group);
    return c->cut.current ? CHANGES : WAITS; /* A round of cuts has read the leaders' clocks. */
}

static enum verdict switch_over(struct judgement *j)
{
    struct site *next = j->next;
    if (next->role == SITE_DEMOTED || next->role == SITE_STANDBY) return DONE;
    if (next->role != SITE_PRIMARY) return refuse_role(j, "a primary");
    enum verdict verdict = next->is_opening ? WAITS : check_standby(j);
    if (verdict != CHANGES) return verdict;
    if (next->closes_clients && !closing_is_complete(j->coordinator)) return WAITS;
    if (next->closes_clients) role_stop_serving(j->coordinator, next, SITE_DEMOTED);
    else next->closes_clients = true;
    return CHANGES;
}

static bool hears_unpaired_primary(const struct coordinator *c)
{
    bool is_heard = c->peer_heard_ms && now_of(c->standby) < c->peer_heard_ms + PEER_VALID_MS;
    return is_heard && c->peer.pair != site_of(c->standby)->pair && c->peer.role == SITE_PRIMARY;
}

static enum verdict fail_over(struct judgement *j)
{
    struct site *next = j->next;
    if (next->role == SITE_PRIMARY && next->awaits_confirmation)
        return refuse(j, "this site is the primary already, and waits for warrenctl standby confirm");
    if (next->role == SITE_PRIMARY) return done_when_open(j);
    if (!next->pair || next->role == SITE_ALONE) return refuse_role(j, "a standby");
    if (next->role == SITE_STANDBY && !next->timeline)
        return refuse(j, "this standby has no complete copy of the primary yet, so it cannot be promoted");
    if (hears_unpaired_primary(j->coordinator))
        return refuse(
            j, "the other site is the primary of another pair, so it would not be fenced; stop it permanently, or run "
               "warrenctl standby follow --discard");
    /* After follow --discard, a site keeps its own data until it adopts the base copy. */
    if ((next->role != SITE_STANDBY || !next->has_state) && !j->request->discards)
        return refuse(j, "the other site may have been promoted, and would be fenced together with all that it has "
                         "accepted since; add --discard if that site is lost");
    if (coordinator_hears_peer(j->coordinator) && j->coordinator->peer.timeline > next->peer_timeline)
        next->peer_timeline = j->coordinator->peer.timeline;
    if (j->coordinator->rival_timeline > next->peer_timeline) next->peer_timeline = j->coordinator->rival_timeline;
    /* Even the final cut of a switchover may be outdated, because the demoted site can have resumed since. */
    role_promote(j->coordinator, next, false);
    return CHANGES;
}

static enum verdict confirm(struct judgement *j)
{
    const struct broker *b = broker_of(j);
    if (j->next->role != SITE_PRIMARY) return refuse_role(j, "a primary");
    if (topology_life(b->params.topology, b->params.node, b->epoch) != LIFE_CARRIER) return WAITS;
    if (!j->next->awaits_confirmation) return DONE;
    j->next->awaits_confirmation = false;
    j->next->resumed_wall_ms = standby_wall_ms(j->coordinator->standby);
    return CHANGES;
}

/* --- restoring --- */

static enum verdict check_backup(struct judgement *j)
{
    const struct standby *s = j->coordinator->standby;
    const struct site_base *base = &j->request->base;
    uint32_t others = 1 + s->params.spare_count, group_count = s->group_count;
    uint16_t level = topology_level(s->broker->params.topology);
    if (!base->cut || base->cut == SITE_FINAL_CUT || base->spares >> s->params.spare_count)
        return refuse(j, "the backup's index is not valid");
    if (base->group_count != group_count)
        return refuse(
            j, "the backup has cluster.groups = %u, but this cluster has %u; recreate it with the backup's value",
            base->group_count - others, group_count - others);
    if (j->request->level > level)
        return refuse(j, "the backup needs feature level %u, but this cluster is at level %u; upgrade all its nodes",
                      j->request->level, level);
    return CHANGES;
}

static enum verdict restore(struct judgement *j)
{
    const struct site_base *base = &j->request->base;
    struct site *next = j->next;
    uint8_t gateway = j->coordinator->request.from.node;
    bool is_filled = next->role == SITE_RESTORED || (next->role == SITE_RESTORING && next->has_state);
    if (check_backup(j) == REFUSED) return REFUSED;
    if (is_filled)
        return next->base_cut == base->cut ? DONE : refuse(j, "this cluster has been filled from another backup");
    if (next->role == SITE_ALONE) {
        enum verdict verdict = stop_if_empty(j, SITE_RESTORING);
        if (verdict != CHANGES) return verdict;
    } else if (next->role != SITE_RESTORING) {
        return refuse_role(j, "an empty cluster without a standby");
    }
    if (base_id_equal(id_of_base(&next->offer), id_of_base(base)) && next->gateway == gateway) return DONE;
    next->offer = *base;
    next->spares = base->spares;
    next->gateway = gateway;
    return CHANGES;
}

static enum verdict resume(struct judgement *j)
{
    struct site *next = j->next;
    if (next->role == SITE_ALONE && next->base_cut) return done_when_open(j);
    if (next->role != SITE_RESTORED) return refuse_role(j, "a cluster that has been restored from a backup");
    role_start_serving(next, SITE_ALONE);
    next->timeline = role_next_timeline(next, 0);
    next->skips_downtime = !j->request->counts_downtime;
    return CHANGES;
}

static enum verdict judge(struct judgement *j)
{
    static enum verdict (*const actions[STANDBY_ACTIONS])(struct judgement *) = {
        [STANDBY_ENABLE] = enable,      [STANDBY_FOLLOW] = follow,   [STANDBY_SWITCHOVER] = switch_over,
        [STANDBY_FAILOVER] = fail_over, [STANDBY_CONFIRM] = confirm, [STANDBY_DISABLE] = disable,
        [STANDBY_RESTORE] = restore,    [STANDBY_RESUME] = resume};
    const struct topology *t = broker_of(j)->params.topology;
    bool is_founded = topology_level(t) && (!broker_of(j)->io->seed || registry_is_seeded(t));
    if (!is_founded) return WAITS;
    /* The other actions can free the feature level from a site that is lost. */
    bool begins_pair = j->next->role == SITE_ALONE && (j->request->action == STANDBY_ENABLE || j->request->action == STANDBY_FOLLOW);
    if (topology_awaits_upgrade(t) && (begins_pair || j->request->action == STANDBY_SWITCHOVER))
        return refuse(j, "the cluster is being upgraded; first start all nodes of both sites with the new version");
    return actions[j->request->action](j);
}

bool command_decide(struct coordinator *c, struct site *next)
{
    if (c->request.token && now_of(c->standby) > c->request_heard_ms + REQUEST_VALID_MS) c->request.token = 0;
    if (!c->request.token) return false;
    struct site changed = *next;
    struct judgement j = {c, &c->command, &changed};
    enum verdict verdict = judge(&j);
    if (verdict == CHANGES) *next = changed;
    if (verdict == DONE || verdict == REFUSED) {
        coordinator_reply(c, &c->request, j.refusal, NULL);
        c->request.token = 0;
    }
    return verdict == CHANGES;
}
