#include "router/site.h"

#include "base/hash.h"
#include "router/internal_state.h"
#include "router/legacy.h"
#include "router/members_internal.h"
#include "router/recreation_internal.h"
#include "router/retention_upgrade.h"
#include "router/shovel_sources.h"
#include "router/skipped_ids.h"

enum {
    FLAG_HAS_STANDBY = 1,
    FLAG_AWAITS_CONFIRMATION = 2,
    FLAG_HAS_STATE = 4,
    FLAG_BASE_IS_OWN = 8,
    FLAG_SKIPS_DOWNTIME = 16,
    FLAG_IS_OPENING = 32,
    FLAG_HAS_DIVERGED = 64,
    FLAG_TAKES_OVER = 128,
};

enum { SIDE_HAS_EXTENSION = 2 }; /* More fields follow the epoch floors. */
enum { RECOVERY_NEEDS_TIMELINE = 1, RECOVERY_INCLUDES_META_GROUP = 2, RECOVERY_HAS_LOST_QUEUES = 4 };
enum { EXTENSION_HAS_CUT_TERM_OFFSET = 8, EXTENSION_CLOSES_CLIENTS = 16 }; /* in the same byte */

static const uint64_t least_skipped_ids = UINT64_C(1) << 32;

/* --- roles --- */

const struct site *topology_site(const struct topology *t)
{
    return t->site;
}

bool site_runs_queues(const struct site *site)
{
    return site->role == SITE_ALONE || site->role == SITE_PRIMARY;
}

bool site_owns_definitions(const struct site *site)
{
    return site_runs_queues(site) || site->role == SITE_RESTORED;
}

const char *site_role_name(uint8_t role)
{
    static const char *const names[SITE_ROLES] = {"alone",   "primary",   "demoted", "fenced",
                                                  "standby", "restoring", "restored"};
    return role < SITE_ROLES ? names[role] : "unknown";
}

static const char *role_refusal(uint8_t role)
{
    static const char *const reasons[SITE_ROLES] = {
        [SITE_DEMOTED] = "this cluster is switching over to its standby; connect to the other site",
        [SITE_FENCED] = "this cluster is fenced because its standby was promoted; connect to the other site",
        [SITE_STANDBY] = "this cluster is a standby; connect to the primary",
        [SITE_RESTORING] = "this cluster is being restored from a backup; wait until warrenctl restore has finished",
        [SITE_RESTORED] = "this cluster was restored from a backup and is paused; run warrenctl restore resume",
    };
    return reasons[role];
}

const char *site_refuses_clients(const struct topology *t, uint8_t node, uint32_t epoch)
{
    const struct site *site = t->site;
    if (!site_runs_queues(site)) return role_refusal(site->role);
    if (site->closes_clients) return role_refusal(SITE_DEMOTED);
    if (site->is_opening || epoch < site->floors[node % MEMBERS_MAX]) return "this cluster is being promoted; retry";
    if (site->awaits_confirmation)
        return "this primary has restarted and has not heard from its standby, which may have been promoted; if it "
               "was not, run warrenctl standby confirm";
    if (site->has_standby && topology_life(t, node, epoch) != LIFE_CARRIER)
        return "this node has just started and does not know yet whether its cluster is still the primary; retry";
    return NULL;
}

/* --- changes --- */

static bool changes_an_account(const struct topology_command *c)
{
    int kind = c->type == TOPOLOGY_SET || c->type == TOPOLOGY_CLEAR ? registry_kind_of(c->kind) : -1;
    return kind == REGISTRY_USER || kind == REGISTRY_PERMISSION;
}

bool site_permits(const struct topology *t, const struct topology_command *c, struct topology_result *r)
{
    uint8_t role = t->site->role;
    bool is_about_nodes = c->type == TOPOLOGY_MEMBERS || c->type == TOPOLOGY_ALIVE || c->type == TOPOLOGY_OWNERS_GONE ||
                          c->type == TOPOLOGY_SITE;
    if (site_runs_queues(t->site) || is_about_nodes) return true;
    if (role == SITE_RESTORED && c->type != TOPOLOGY_QUEUE_DECLARE) return true;
    if ((role == SITE_STANDBY || role == SITE_FENCED) && changes_an_account(c)) return true;
    /* A client whose request has met the change of role must reconnect like all others, and not give up. */
    if (role == SITE_DEMOTED || role == SITE_FENCED) refuse(r, 320, "CONNECTION_FORCED - %s", role_refusal(role));
    else refuse(r, 406, "PRECONDITION_FAILED - %s", role_refusal(role));
    return false;
}

struct topology_command site_command(struct slice encoded)
{
    return (struct topology_command){.type = TOPOLOGY_SITE, .arguments = encoded};
}

static void remove_queues(struct topology *t, bool exclusive_only)
{
    struct queue_entry *q;
    for (uint64_t cursor = 0; (q = ordered_next(&t->queues, &cursor));)
        if (q->base.exclusive || !exclusive_only) queue_remove(t, q);
}

/* The planner founds a spare group as soon as it has a class. Every cut waits for the group, so it has the usual number of
 * replicas whatever its queues ask for. A promotion brings back the primary's class. */
static void classify_spares(struct topology *t)
{
    for (uint32_t i = 0; i < t->spare_count; i++) {
        uint32_t group = t->group_count + 1 + i;
        const struct placed_group *g = &t->members->groups[group];
        if (g->classed ? g->class.count != REPLICAS_USUAL || g->class.nodes : t->site->spares >> i & 1)
            placed_classify(t, group, &(struct replica_wish){.count = REPLICAS_USUAL});
    }
}

static void skip_queue_ids(struct topology *t, uint64_t seed)
{
    static const uint64_t spread = UINT64_C(1) << 36;
    t->last_queue_id += least_skipped_ids + hash_u64(seed) % spread;
}

/* The lost replicas of the meta group may have declared queues and founded spare groups. */
static void begin_recovery(struct topology *t, struct site_recovery *recovery)
{
    if (recovery->includes_meta_group) {
        uint64_t *firsts = recovery->first_lost_queues;
        uint64_t oldest = firsts[SITE_RECOVERIES_KEPT - 1];
        if (oldest) skipped_ids_keep(t, oldest, oldest + least_skipped_ids - 1);
        memmove(firsts + 1, firsts, (SITE_RECOVERIES_KEPT - 1) * sizeof *firsts);
        firsts[0] = t->last_queue_id + 1;
        recreation_renew_unused_spares(t);
        skipped_ids_skip_exchanges(t, recovery->id);
    }
    skip_queue_ids(t, recovery->id);
}

/* The lost queue IDs belong to the definitions, so they outlast every change of role. */
static void keep_lost_queues(const struct topology *t, struct site *next)
{
    memcpy(next->recovery.first_lost_queues, t->site->recovery.first_lost_queues,
           sizeof next->recovery.first_lost_queues);
}

bool site_has_lost_queue(const struct site *site, uint64_t queue)
{
    for (unsigned i = 0; i < SITE_RECOVERIES_KEPT; i++) {
        uint64_t first = site->recovery.first_lost_queues[i];
        if (first && queue >= first && queue - first < least_skipped_ids) return true;
    }
    return false;
}

void site_change(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    struct site next;
    struct reader reader = reader_of(c->arguments);
    site_decode(&next, &reader);
    if (reader.failed || reader_left(&reader) || next.step != t->site->step + 1) {
        refuse(r, 406, "PRECONDITION_FAILED - the site's state is malformed or outdated");
        return;
    }
    if (!change) return;
    keep_lost_queues(t, &next);
    if (next.recovery.id && next.recovery.id != t->site->recovery.id) begin_recovery(t, &next.recovery);
    *t->site = next;
    if (next.role != SITE_STANDBY && next.role != SITE_RESTORING) return;
    remove_queues(t, false);
    classify_spares(t);
}

void site_note_restart(struct topology *t)
{
    struct site *site = t->site;
    if (site->role != SITE_PRIMARY || !site->has_standby || site->awaits_confirmation) return;
    site->awaits_confirmation = true;
    site->step++;
}

static void take_members(struct topology *t, const struct topology *local)
{
    struct placed_group *groups = t->members->groups;
    uint16_t level = t->members->level;
    cluster_settings_close(t->members);
    *t->members = *local->members;
    cluster_settings_unshare(t->members);
    t->members->groups = groups;
    if (level > t->members->level) t->members->level = level;
    for (uint32_t i = 0; i <= t->group_count + t->spare_count; i++) {
        struct placed_group source = groups[i];
        groups[i] = local->members->groups[i];
        if (!source.classed) continue;
        groups[i].classed = true;
        groups[i].class = source.class;
        groups[i].class.nodes = 0; /* These are node IDs of the other cluster. */
    }
    custody_note_upgrade(t, local->members->level);
    custody_note_unknown_past(t);
}

bool registry_item_has_prefix(const struct registry_item *item, struct slice prefix)
{
    return item->name.size >= prefix.size && !memcmp(item->name.data, prefix.data, prefix.size);
}

/* These notes of the shovels and federation links name the other cluster's nodes. The links write them again. */
static void forget_link_notes(struct topology *t)
{
    static const char *const prefixes[] = {INTERNAL_STATE_PREFIX "static-shovels.",
                                           INTERNAL_STATE_PREFIX "link-marker."};
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++)
        registry_remove_where(t, REGISTRY_GLOBAL_PARAMETER, registry_item_has_prefix, slice_str(prefixes[i]));
}

void topology_take_over(struct topology *t, const struct topology *local, uint64_t index)
{
    CHECK(t->group_count == local->group_count);
    CHECK(t->spare_count == local->spare_count);
    CHECK(index > t->index);
    struct retention_origin origin = retention_origin_of(t);
    origin.defaults_to_old_rules = origin.has_old_rules; /* The choice of the source's operator comes along. */
    take_members(t, local);
    retention_note_upgrade(t, origin);
    /* The cluster has been up all the time, as far as non-durable queues are concerned. */
    for (unsigned node = 0; node < LIVES_MAX; node++)
        t->lives[node] = (struct life){local->lives[node].epoch, local->lives[node].epoch != 0};
    struct site site = *local->site;
    keep_lost_queues(t, &site);
    *t->site = site;
    remove_queues(t, true);
    shovel_sources_take_over(t, local);
    forget_link_notes(t);
    t->index = t->policy_index = index;
    policy_changed(t);
}

void topology_skip_queue_ids(struct topology *t)
{
    /* The feature level itself may still be held back by the other site, and rises with the failover. */
    if (topology_level_of_members(t) < LEVEL_OF_FORK_IDS) return;
    skip_queue_ids(t, t->site->home_id ^ t->index);
}

/* --- bytes --- */

void site_base_encode(const struct site_base *base, struct buf *out)
{
    CHECK(base->group_count <= SITE_GROUPS_MAX);
    buf_put_varint(out, base->cut);
    if (!base->cut) return;
    buf_put_le32(out, base->timeline);
    buf_put_le64(out, base->wall_ms);
    buf_put_le64(out, base->spares);
    buf_put_counted(out, slice_of(base->nodes, base->group_count));
}

void site_base_decode(struct site_base *base, struct reader *r)
{
    *base = (struct site_base){.cut = reader_varint(r)};
    if (!base->cut) return;
    base->timeline = reader_le32(r);
    base->wall_ms = reader_le64(r);
    base->spares = reader_le64(r);
    struct slice nodes = reader_counted(r);
    if (!nodes.size || nodes.size > SITE_GROUPS_MAX) reader_fail(r);
    if (r->failed) return;
    base->group_count = (uint32_t)nodes.size;
    memcpy(base->nodes, nodes.data, nodes.size);
}

static void encode_extension(const struct site *site, struct buf *out)
{
    buf_put_varint(out, site->unfenced);
    buf_put_varint(out, (uint64_t)site->peer_ahead_ms);
    buf_put_varint(out, site->recovery.id);
    buf_put_varint(out, site->recovery.step);
    buf_put_le32(out, site->recovery.timeline);
    buf_put_varint(out, site->recovery.cut);
    const uint64_t *firsts = site->recovery.first_lost_queues;
    buf_put_u8(out, (site->recovery.needs_timeline ? RECOVERY_NEEDS_TIMELINE : 0) |
                        (site->recovery.includes_meta_group ? RECOVERY_INCLUDES_META_GROUP : 0) |
                        (firsts[0] ? RECOVERY_HAS_LOST_QUEUES : 0) |
                        (site->cut_term_offset ? EXTENSION_HAS_CUT_TERM_OFFSET : 0) |
                        (site->closes_clients ? EXTENSION_CLOSES_CLIENTS : 0));
    for (unsigned i = 0; firsts[0] && i < SITE_RECOVERIES_KEPT; i++) buf_put_varint(out, firsts[i]);
    if (site->cut_term_offset) buf_put_le32(out, site->cut_term_offset);
}

static void decode_extension(struct site *site, struct reader *r)
{
    site->side &= (uint8_t)~SIDE_HAS_EXTENSION;
    site->unfenced = reader_varint(r);
    site->peer_ahead_ms = (int64_t)reader_varint(r);
    site->recovery.id = reader_varint(r);
    site->recovery.step = reader_varint(r);
    site->recovery.timeline = reader_le32(r);
    site->recovery.cut = reader_varint(r);
    uint8_t flags = reader_u8(r);
    site->recovery.needs_timeline = flags & RECOVERY_NEEDS_TIMELINE;
    site->recovery.includes_meta_group = flags & RECOVERY_INCLUDES_META_GROUP;
    for (unsigned i = 0; flags & RECOVERY_HAS_LOST_QUEUES && i < SITE_RECOVERIES_KEPT; i++)
        site->recovery.first_lost_queues[i] = reader_varint(r);
    if (flags & EXTENSION_HAS_CUT_TERM_OFFSET) site->cut_term_offset = reader_le32(r);
    site->closes_clients = flags & EXTENSION_CLOSES_CLIENTS;
}

void site_encode(const struct site *site, struct buf *out)
{
    bool has_extension = site->unfenced || site->peer_ahead_ms || site->recovery.id ||
                         site->recovery.first_lost_queues[0] || site->cut_term_offset || site->closes_clients;
    buf_put_varint(out, site->step);
    buf_put_u8(out, site->role);
    buf_put_u8(out, (site->has_standby ? FLAG_HAS_STANDBY : 0) |
                        (site->awaits_confirmation ? FLAG_AWAITS_CONFIRMATION : 0) |
                        (site->has_state ? FLAG_HAS_STATE : 0) | (site->base_is_own ? FLAG_BASE_IS_OWN : 0) |
                        (site->skips_downtime ? FLAG_SKIPS_DOWNTIME : 0) | (site->is_opening ? FLAG_IS_OPENING : 0) |
                        (site->has_diverged ? FLAG_HAS_DIVERGED : 0) | (site->takes_over ? FLAG_TAKES_OVER : 0));
    buf_put_le64(out, site->home_id);
    buf_put_le64(out, site->pair);
    buf_put_le64(out, site->partner);
    buf_put_u8(out, site->side | (has_extension ? SIDE_HAS_EXTENSION : 0));
    buf_put_le32(out, site->timeline);
    buf_put_le32(out, site->peer_timeline);
    buf_put_le16(out, site->peer_level);
    buf_put(out, site->secret, sizeof site->secret);
    buf_put_counted(out, slice_str(site->peers));
    buf_put_varint(out, site->spares);
    site_base_encode(&site->offer, out);
    buf_put_u8(out, site->gateway);
    buf_put_varint(out, site->base_step);
    buf_put_le32(out, site->base_timeline);
    buf_put_varint(out, site->base_cut);
    buf_put_varint(out, site->base_spares);
    buf_put_varint(out, site->released_cut);
    buf_put_varint(out, site->released_wall_ms);
    buf_put_varint(out, site->promoted_step);
    buf_put_le32(out, site->continues_timeline);
    buf_put_le32(out, site->forked_timeline);
    buf_put_varint(out, site->resumed_wall_ms);
    for (unsigned node = 0; node < MEMBERS_MAX; node++) buf_put_varint(out, site->floors[node]);
    if (has_extension) encode_extension(site, out);
}

static void decode_flags(struct site *site, struct reader *r)
{
    uint8_t flags = reader_u8(r);
    site->has_standby = flags & FLAG_HAS_STANDBY;
    site->awaits_confirmation = flags & FLAG_AWAITS_CONFIRMATION;
    site->has_state = flags & FLAG_HAS_STATE;
    site->base_is_own = flags & FLAG_BASE_IS_OWN;
    site->skips_downtime = flags & FLAG_SKIPS_DOWNTIME;
    site->is_opening = flags & FLAG_IS_OPENING;
    site->has_diverged = flags & FLAG_HAS_DIVERGED;
    site->takes_over = flags & FLAG_TAKES_OVER;
}

static void decode_connection(struct site *site, struct reader *r)
{
    struct slice secret = reader_bytes(r, sizeof site->secret), peers = reader_counted(r);
    if (peers.size > SITE_PEERS_MAX || (peers.size && memchr(peers.data, 0, peers.size))) reader_fail(r);
    if (r->failed) return;
    memcpy(site->secret, secret.data, sizeof site->secret);
    if (peers.size) memcpy(site->peers, peers.data, peers.size);
}

void site_decode(struct site *site, struct reader *r)
{
    *site = (struct site){.step = reader_varint(r)};
    site->role = reader_u8(r);
    decode_flags(site, r);
    site->home_id = reader_le64(r);
    site->pair = reader_le64(r);
    site->partner = reader_le64(r);
    site->side = reader_u8(r);
    site->timeline = reader_le32(r);
    site->peer_timeline = reader_le32(r);
    site->peer_level = reader_le16(r);
    decode_connection(site, r);
    site->spares = reader_varint(r);
    site_base_decode(&site->offer, r);
    site->gateway = reader_u8(r);
    site->base_step = reader_varint(r);
    site->base_timeline = reader_le32(r);
    site->base_cut = reader_varint(r);
    site->base_spares = reader_varint(r);
    site->released_cut = reader_varint(r);
    site->released_wall_ms = reader_varint(r);
    site->promoted_step = reader_varint(r);
    site->continues_timeline = reader_le32(r);
    site->forked_timeline = reader_le32(r);
    site->resumed_wall_ms = reader_varint(r);
    for (unsigned node = 0; node < MEMBERS_MAX; node++) site->floors[node] = (uint32_t)reader_varint(r);
    if (site->side & SIDE_HAS_EXTENSION) decode_extension(site, r);
    if (!site->step || site->role >= SITE_ROLES || site->side > 1 || site->gateway >= MEMBERS_MAX) reader_fail(r);
}
