#include "router/custody.h"

#include "base/check.h"
#include "base/hash.h"
#include "router/policy_index.h"
#include "router/recreation_internal.h"
#include "router/site.h"

#define UNKNOWN_QUEUES UINT64_MAX /* stands in for the IDs of deletions that were not recorded */
#define UNKNOWN_NODES UINT64_C(1) /* stands in for former nodes that were not recorded; no node has the ID 0 */

struct custody custody_of(const struct topology *t, uint32_t group)
{
    CHECK(group <= topology_last_group(t));
    return t->members->groups[group].custody;
}

bool custody_holds_messages(const struct topology *t, uint32_t group)
{
    if (topology_group_is_usual(t, group) || topology_group_queues(t, group)) return true;
    if (!topology_group_is_there(t, group)) return false;
    /* An older version records no deletions, and a standby's own topology does not list the queues that it stores. */
    return topology_level(t) < LEVEL_OF_VERSION_1 || !site_owns_definitions(t->site) ||
           custody_of(t, group).deleted_queues;
}

static uint64_t set_of(struct slice nodes)
{
    uint64_t set = 0;
    for (size_t i = 0; i < nodes.size; i++) set |= UINT64_C(1) << (nodes.data[i] % MEMBERS_MAX);
    return set;
}

uint64_t custody_nodes(const struct topology *t, uint32_t group)
{
    const struct placed *placed = topology_placed(t, group);
    return set_of(slice_of(placed->nodes, placed->count)) | (custody_of(t, group).former_nodes & ~UNKNOWN_NODES);
}

bool custody_is_recorded(const struct topology *t)
{
    return topology_level(t) >= LEVEL_OF_VERSION_1;
}

bool custody_knows_all_nodes(const struct topology *t, uint32_t group)
{
    return topology_level(t) >= LEVEL_OF_VERSION_1 && !(custody_of(t, group).former_nodes & UNKNOWN_NODES);
}

bool custody_is_recoverable(const struct topology *t, uint32_t group)
{
    uint64_t deleted = custody_of(t, group).deleted_queues;
    uint64_t nodes = custody_nodes(t, group);
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (nodes >> node & 1 && !member_is_current(&t->members->of[node])) return false;
    return deleted && deleted != hash_u64(UNKNOWN_QUEUES);
}

bool custody_overlooks_forwarding(const struct topology *t, uint32_t group)
{
    return topology_level(t) >= LEVEL_OF_VERSION_1 && !topology_group_is_usual(t, group) &&
           topology_group_queues(t, group) && !custody_of(t, group).has_forwarded;
}

/* --- changes --- */

void custody_note_placement(struct topology *t, uint32_t group, struct slice nodes)
{
    struct custody *custody = &t->members->groups[group].custody;
    if (topology_level(t) < LEVEL_OF_VERSION_1) return;
    custody->former_nodes = (custody->former_nodes | custody_nodes(t, group)) & ~set_of(nodes);
    custody->version++;
}

void custody_note_deletion(struct topology *t, uint32_t group, uint64_t queue_id)
{
    if (topology_level(t) < LEVEL_OF_VERSION_1 || topology_group_is_usual(t, group) || group > topology_last_group(t))
        return;
    struct custody *custody = &t->members->groups[group].custody;
    custody->deleted_queues += hash_u64(queue_id);
    custody->version++;
}

void custody_note_unknown_past(struct topology *t)
{
    for (uint32_t group = t->group_count + 1; group <= topology_last_group(t); group++)
        if (topology_group_is_there(t, group) && !custody_of(t, group).deleted_queues)
            custody_note_deletion(t, group, UNKNOWN_QUEUES);
}

void custody_note_upgrade(struct topology *t, uint16_t old_level)
{
    if (!old_level || old_level >= LEVEL_OF_VERSION_1 || topology_level(t) < LEVEL_OF_VERSION_1) return;
    for (uint32_t group = 1; group <= topology_last_group(t); group++)
        if (topology_group_is_there(t, group)) t->members->groups[group].custody.former_nodes |= UNKNOWN_NODES;
}

static bool has_dead_letter_policy(const struct topology *t, struct slice vhost)
{
    return policy_index_vhost_has(t, vhost, POLICY_NAMES_DEAD_LETTER_EXCHANGE) ||
           (topology_level(t) >= LEVEL_OF_VERSION_1_1 && policy_index_vhost_has(t, vhost, POLICY_NAMES_DEAD_LETTER_QUEUE));
}

/* A queue can lose its dead-letter exchange before its group has reported the first dead letter. Patterns are ignored,
 * because replicated state must not depend on a node's library for regular expressions. */
static void assume_forwarding(struct topology *t, struct slice vhost)
{
    const struct vhost *v = vhost_find(t, vhost);
    for (uint32_t spare = 0; v && v->spare_queues && spare < t->spare_count; spare++) {
        uint32_t group = t->group_count + 1 + spare;
        if (v->spare_queues[spare] && custody_overlooks_forwarding(t, group)) t->members->groups[group].custody.has_forwarded = true;
    }
}

void custody_note_policy_change(struct topology *t, struct slice vhost)
{
    if (has_dead_letter_policy(t, vhost)) assume_forwarding(t, vhost);
}

void custody_note_arguments_change(struct topology *t, const struct queue_record *queue)
{
    if (!queue->is_log && custody_overlooks_forwarding(t, queue->group)) t->members->groups[queue->group].custody.has_forwarded = true;
}

void custody_note_policy_set(struct topology *t, struct slice vhost, struct slice value)
{
    custody_note_policy_change(t, vhost);
    if (topology_level(t) >= LEVEL_OF_VERSION_1_1 && policy_text_has(value, POLICY_NAMES_DEAD_LETTER_QUEUE))
        assume_forwarding(t, vhost); /* It may override an argument. */
}

struct topology_command custody_confirm_command(uint32_t group, uint64_t version, uint64_t members, bool is_drained)
{
    return (struct topology_command){.type = TOPOLOGY_MEMBERS,
                                     .epoch = ACTION_CONFIRM_CUSTODY,
                                     .group = group,
                                     .connection = version,
                                     .queue_id = members,
                                     .node = is_drained};
}

struct topology_command custody_release_command(uint32_t group, uint64_t queue_id)
{
    return (struct topology_command){
        .type = TOPOLOGY_MEMBERS, .epoch = ACTION_RELEASE_QUEUE, .group = group, .queue_id = queue_id};
}

struct topology_command custody_give_up_command(uint32_t group, uint64_t queue_id)
{
    struct topology_command command = custody_release_command(group, queue_id);
    command.node = 1;
    return command;
}

struct topology_command custody_forwarding_command(uint32_t group)
{
    return (struct topology_command){.type = TOPOLOGY_MEMBERS, .epoch = ACTION_NOTE_FORWARDING, .group = group};
}

struct topology_command custody_voter_change_command(const struct topology *t, uint32_t group, uint64_t index)
{
    return (struct topology_command){.type = TOPOLOGY_MEMBERS,
                                     .epoch = ACTION_ANNOUNCE_VOTER_CHANGE,
                                     .group = group,
                                     .connection = custody_of(t, group).voter_change,
                                     .queue_id = index};
}

void custody_change(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    if (topology_level(t) < LEVEL_OF_VERSION_1 || c->group > topology_last_group(t)) {
        refuse(r, 406, "PRECONDITION_FAILED - the topology has no record of Raft group %u", c->group);
        return;
    }
    struct custody *custody = &t->members->groups[c->group].custody;
    if (c->epoch == ACTION_NOTE_FORWARDING) {
        if (change) custody->has_forwarded = true;
    } else if (c->epoch == ACTION_ANNOUNCE_VOTER_CHANGE) {
        if (change && c->connection == custody->voter_change) custody->voter_change = c->queue_id;
    } else if (c->epoch == ACTION_RELEASE_QUEUE) {
        if (c->node && custody->has_forwarded) return;
        /* Unlike a count, the sum cannot reach zero while another deleted queue is still part of it. */
        if (change && custody->deleted_queues) custody->deleted_queues -= hash_u64(c->queue_id);
    } else if (c->connection != custody->version) {
        refuse(r, 406, "PRECONDITION_FAILED - the report of Raft group %u is outdated", c->group);
    } else if (change) {
        const struct placed *placed = topology_placed(t, c->group);
        custody->former_nodes = c->queue_id & ~set_of(slice_of(placed->nodes, placed->count));
        if (c->node) custody->deleted_queues = 0;
        else if (!custody_holds_messages(t, c->group)) custody_note_deletion(t, c->group, UNKNOWN_QUEUES);
    }
    if (change && !custody_holds_messages(t, c->group)) custody->has_forwarded = false;
}

/* --- guards --- */

struct removal_guard removal_guard_of(const struct topology *t, uint8_t node)
{
    struct removal_guard guard = {{node}};
    /* A removal that is already in the log must fail if the leave is called off before it. */
    uint64_t digest = topology_level(t) >= LEVEL_OF_VERSION_1_2 && topology_member(t, node)->state == MEMBER_LEAVING;
    for (unsigned other = 1; other < MEMBERS_MAX; other++) {
        const struct member *member = &t->members->of[other];
        if (member_is_current(member)) digest = hash_u64(digest + ((uint64_t)member->history.generation << 8 | other));
    }
    for (uint32_t group = 0; group <= topology_last_group(t); group++) {
        uint64_t nodes = custody_nodes(t, group);
        if (nodes >> (node % MEMBERS_MAX) & 1 && custody_holds_messages(t, group))
            digest = hash_u64(hash_u64(digest + group) + nodes);
        digest = hash_u64(digest + custody_of(t, group).voter_change + recreation_of(t, group).id);
    }
    for (size_t i = 1; i < sizeof guard.bytes; i++, digest >>= 8) guard.bytes[i] = (uint8_t)digest;
    return guard;
}

void removal_guard_attach(const struct removal_guard *guard, struct topology_command *command)
{
    CHECK(command->type == TOPOLOGY_MEMBERS);
    command->vhost = slice_of(guard->bytes, sizeof guard->bytes);
}

bool removal_guard_permits(const struct topology *t, const struct topology_command *c, struct topology_result *r)
{
    if (topology_level(t) < LEVEL_OF_VERSION_1 || !c->vhost.size) return true;
    struct removal_guard guard = removal_guard_of(t, c->vhost.data[0]);
    if (slice_equal(c->vhost, slice_of(guard.bytes, sizeof guard.bytes))) return true;
    refuse(r, REMOVAL_GUARD_REFUSAL,
           "the members or their replicas changed while the removal of node %u was being checked; try again",
           c->vhost.data[0]);
    return false;
}

/* --- snapshots --- */

enum { FLAG_HAS_FORWARDED = 1, FLAG_IS_RECREATED = 2 };

void custody_encode(const struct topology *t, struct buf *b)
{
    for (uint32_t group = 0; group <= topology_last_group(t); group++) {
        struct custody custody = custody_of(t, group);
        buf_put_varint(b, custody.version);
        buf_put_varint(b, custody.former_nodes);
        buf_put_varint(b, custody.deleted_queues);
        bool is_recreated = recreation_of(t, group).generation;
        buf_put_u8(b, (custody.has_forwarded ? FLAG_HAS_FORWARDED : 0) | (is_recreated ? FLAG_IS_RECREATED : 0));
        buf_put_varint(b, custody.voter_change);
        if (is_recreated) recreation_encode(t, group, b);
    }
}

bool custody_restore(struct topology *t, struct reader *r)
{
    for (uint32_t group = 0; group <= topology_last_group(t); group++) {
        struct custody *custody = &t->members->groups[group].custody;
        custody->version = reader_varint(r);
        custody->former_nodes = reader_varint(r);
        custody->deleted_queues = reader_varint(r);
        uint8_t flags = reader_u8(r);
        custody->has_forwarded = flags & FLAG_HAS_FORWARDED;
        custody->voter_change = reader_varint(r);
        if (flags & FLAG_IS_RECREATED) recreation_restore(t, group, r);
    }
    return !r->failed;
}
