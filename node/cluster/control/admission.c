/* A member's answer to a node that asks for an ID (admission.h). */
#include "node/cluster/control/admission.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/check.h"
#include "node/cluster/control/control_internal.h"
#include "node/cluster/control/removal_check.h"
#include "node/system/logger/logger.h"
#include "replication/group/generation.h"
#include "router/cluster_settings.h"
#include "router/recreation.h"

struct answer {
    struct broker *b;
    const struct topology *t;
    const struct report *reports; /* by group */
    struct admission_request request;
    struct admission_reply reply;
};

/* Sets the verdict, and returns false. */
__attribute__((format(printf, 3, 4))) static bool say(struct answer *a, enum admission_verdict verdict,
                                                      const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(a->reply.reason, sizeof a->reply.reason, format, arguments);
    va_end(arguments);
    a->reply.verdict = (uint8_t)verdict;
    return false;
}

/* --- whom the applicant replaces --- */

/* Several members can have the same name, for example the default name on one host. The address then decides. */
static uint8_t find_former(const struct answer *a)
{
    const struct admission_request *request = &a->request;
    bool asks_for_unused_id = request->node && topology_member(a->t, request->node)->state == MEMBER_UNKNOWN;
    uint8_t by_name = 0;
    uint8_t by_list = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        const struct member *m = topology_member(a->t, (uint8_t)node);
        if (!member_is_current(m)) continue;
        bool same_name = !strcmp(m->name, request->name);
        bool same_address = !strcmp(m->address, request->address);
        if (same_name && same_address) return (uint8_t)node;
        if (same_name && !asks_for_unused_id && (!by_name || node == request->node)) by_name = (uint8_t)node;
        if (request->is_listed && (same_address || (node == request->node && !*m->name))) by_list = (uint8_t)node;
    }
    return by_name ? by_name : by_list;
}

static bool is_running(const struct answer *a, uint8_t node)
{
    uint64_t reached = control_connected_nodes(a->b);
    for (uint32_t group = 0; control_is_here(a->b) && group < a->b->params.group_count; group++) {
        const struct report *r = &a->reports[group];
        if (report_is_fresh(a->b, r) && r->leader != node) reached |= r->connected;
    }
    return reached >> node & 1;
}

static bool has_healthy_majority_without(const struct answer *a, const struct report *r, uint8_t node)
{
    uint32_t voters = 0;
    uint32_t healthy = 0;
    uint64_t reached = r->connected & control_connected_nodes(a->b);
    if (!report_is_fresh(a->b, r) || r->leader == node) return false;
    for (uint32_t i = 0; i < r->count; i++) {
        uint8_t voter = r->members[i].node % MEMBERS_MAX;
        if (r->members[i].role != GROUP_VOTER) continue;
        voters++;
        healthy += voter != node && r->members[i].near && (reached >> voter & 1);
    }
    return healthy > voters / 2;
}

static bool can_replace(struct answer *a, uint8_t former)
{
    const struct member *m = topology_member(a->t, former);
    for (uint32_t group = 0; group < a->b->params.group_count; group++) {
        if (!topology_group_is_there(a->t, group)) continue; /* It may be waiting for this very node. */
        bool is_unused = !topology_group_is_usual(a->t, group) && !topology_group_queues(a->t, group);
        bool may_forward = custody_holds_messages(a->t, group) && custody_nodes(a->t, group) >> former & 1;
        if ((is_unused && !may_forward) || has_healthy_majority_without(a, &a->reports[group], former)) continue;
        if (is_unused)
            return say(
                a, ADMISSION_WAIT,
                "Raft group %u has no healthy majority without node %u, and may still hold messages that a deleted "
                "queue was forwarding; bring that node's data back, or discard the messages with warrenctl "
                "forget_cluster_node --force",
                group, former);
        return say(a, ADMISSION_WAIT,
                   "Raft group %u has no healthy majority without node %u, which this node would replace; start the "
                   "other nodes, or see docs/operate/recovery.md",
                   group, former);
    }
    /* A test copy has the member's configuration, so the address that it claims proves nothing. If the cluster itself has
     * moved, it has no address to dial. */
    if (a->request.is_stray && !a->reply.roster.of[former].has_moved)
        return say(a, ADMISSION_WAIT,
                   "a copy replaces node %u only if the members reach it at that node's address. A test copy needs "
                   "its own cluster.peers and secret. To move node %u to this server, stop this process and run "
                   "warrend --reset-only",
                   former, former);
    /* A node on another host may have been started by mistake while the member restarts. */
    if (*m->address && strcmp(m->address, a->request.address) != 0 &&
        a->request.waited_ms < cluster_setting_number(a->t, SETTING_NODE_TIMEOUT, a->b->params.node_timeout_ms))
        return say(a, ADMISSION_WAIT,
                   "node %u has this name and another address; it is replaced if it stays down for "
                   "cluster.node_timeout_ms",
                   former);
    return true;
}

/* --- reusing an ID --- */

static bool is_lost(const struct answer *a, uint32_t group)
{
    uint64_t since_ms = a->b->leaders[group].lost_ms ? a->b->leaders[group].lost_ms : a->b->meta_first_led_ms;
    return control_group_is_abandoned(a->b, group) && a->b->now_ms >= since_ms + LOST_GROUP_AFTER_MS;
}

/* A floor lies after every configuration that contains an earlier holder of the ID. The new holder thus behaves like a
 * node whose replicas were all removed (decision 9). */
static bool fill_floors(struct answer *a, uint8_t node)
{
    CHECK(a->b->params.group_count <= ADMISSION_GROUPS_MAX);
    for (uint32_t group = 0; group < a->b->params.group_count; group++) {
        const struct report *r = &a->reports[group];
        if (!topology_group_is_there(a->t, group)) continue;
        bool is_clear = report_is_fresh(a->b, r);
        for (uint32_t i = 0; i < r->count; i++) is_clear &= r->members[i].node != node;
        if (!is_clear && !is_lost(a, group))
            return say(a, ADMISSION_WAIT,
                       "node ID %u must be reused, but Raft group %u has not confirmed that it is free; make sure that "
                       "the group has a leader",
                       node, group);
        uint64_t first_term = generation_base_term(recreation_of(a->t, group).generation) + 1;
        a->reply.floors[group] = is_clear ? (struct group_floor){.term = r->term, .index = r->configuration}
                                          : (struct group_floor){.term = first_term, .index = 1};
        CHECK(a->reply.floors[group].index);
    }
    a->reply.floor_count = a->b->params.group_count;
    return true;
}

/* A member that has missed the removal would take the earlier holder, if that still runs, for the new one. */
static bool all_know_of_removal(struct answer *a, uint8_t node, uint8_t former)
{
    uint64_t connected = control_connected_nodes(a->b);
    for (unsigned other = 1; other < MEMBERS_MAX; other++) {
        const struct member *m = topology_member(a->t, (uint8_t)other);
        if (!member_is_current(m) || other == former || (connected >> other & 1)) continue;
        if (m->history.knows_removals_below > topology_member(a->t, node)->history.removal) continue;
        return say(a, ADMISSION_WAIT,
                   "a node ID must be reused, but node %u has been down since before the last use of that ID; start "
                   "that node, or remove it with warrenctl forget_cluster_node",
                   other);
    }
    return true;
}

/* Prefers the requested ID, then one that was never used, then the one that has been free for longest. */
static bool choose_id(struct answer *a, uint8_t former, uint8_t *chosen)
{
    *chosen = a->request.node;
    if (*chosen && topology_member(a->t, *chosen)->state == MEMBER_UNKNOWN) return true;
    uint8_t oldest = 0;
    uint8_t max = a->b->params.membership->node_id_max ? a->b->params.membership->node_id_max : MEMBERS_MAX - 1;
    for (*chosen = 1; *chosen <= max; ++*chosen) {
        const struct member *m = topology_member(a->t, *chosen);
        if (m->state == MEMBER_UNKNOWN) return true;
        bool is_older = !oldest || m->history.removal < topology_member(a->t, oldest)->history.removal;
        if (is_older && topology_id_is_free(a->t, *chosen)) oldest = *chosen;
    }
    *chosen = oldest;
    if (!oldest) return say(a, ADMISSION_WAIT, "the cluster has no free node ID");
    return all_know_of_removal(a, oldest, former) && fill_floors(a, oldest);
}

/* --- verdicts --- */

static bool role_fits(struct answer *a, uint8_t former)
{
    if (!a->request.is_witness) return true;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (node != former && broker_is_witness(a->b, node) && member_is_current(topology_member(a->t, node)))
            return say(a, ADMISSION_REFUSED,
                       "a cluster can have only one witness, which is node %u; remove that node first", node);
    return true;
}

static void grant(struct answer *a, uint8_t node)
{
    const struct member *m = topology_member(a->t, node);
    /* The applicant records its role only after this reply, so its configuration can have changed since the admission. */
    if (m->witness && !a->request.is_witness) {
        say(a, ADMISSION_REFUSED,
            "this node was admitted as the witness; set node.witness = true, or remove it with warrenctl "
            "forget_cluster_node and reset it");
        return;
    }
    if (!m->witness && !role_fits(a, node)) return;
    if (member_first_epoch(m) && !fill_floors(a, node)) return;
    a->reply.verdict = ADMISSION_GRANTED;
    a->reply.node = node;
    a->reply.generation = m->history.generation;
    a->reply.first_epoch = member_first_epoch(m);
}

/* The cluster's value is still that of its founding, because it cannot change before every founder has run. */
static bool founds_alike(struct answer *a)
{
    uint32_t replicas =
        topology_members_seeded(a->t) ? topology_usual_replicas(a->t) : a->b->params.membership->founding->replicas;
    return admission_founds_alike(&a->request, replicas) ||
           say(a, ADMISSION_REFUSED, "cluster.replicas differs: the cluster was founded with %u, but this node has %u",
               replicas, a->request.replicas);
}

/* Returns false if the cluster does not know the applicant's data ID. */
static bool answer_known(struct answer *a)
{
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        const struct roster_entry *entry = &a->reply.roster.of[node];
        if (memcmp(entry->data_id, a->request.data_id, sizeof entry->data_id) != 0) continue;
        if (entry->removed) {
            say(a, ADMISSION_REMOVED, "this node was removed from the cluster before it started");
        } else if (!entry->generation) {
            if (!founds_alike(a)) return true;
            a->reply.verdict = ADMISSION_FOUNDER;
            a->reply.node = (uint8_t)node;
        } else if (topology_member_by_data_id(a->t, entry->data_id) == node) {
            /* The admission is committed, and may have cost the majority. Only a reused ID needs the leader's reports. */
            if (control_is_here(a->b) || !member_first_epoch(topology_member(a->t, (uint8_t)node))) grant(a, (uint8_t)node);
        }
        return true;
    }
    return false;
}

/* With another list, the node would begin the Raft groups with other members than the cluster did. */
static bool lists_same_founders(const struct answer *a)
{
    uint64_t founders = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        const struct member *m = topology_member(a->t, (uint8_t)node);
        if (m->state != MEMBER_UNKNOWN && !m->history.generation) founders |= UINT64_C(1) << node;
    }
    return !a->request.founders || a->request.founders == founders;
}

/* A founder that nobody has ever seen takes the place that the cluster has kept for it. */
static bool is_late_founder(const struct answer *a, uint8_t former)
{
    return former && former == a->request.node && a->request.is_listed && !a->request.has_run &&
           !roster_has_data_id(&a->reply.roster.of[former]) && lists_same_founders(a);
}

static void answer_late_founder(struct answer *a, uint8_t node)
{
    struct slice none = {0};
    struct topology_command c = member_tell_command(node, slice_str(a->request.name), none, none,
                                                    slice_of(a->request.data_id, MEMBER_DATA_ID_SIZE));
    if (!founds_alike(a)) return;
    say(a, ADMISSION_ELIGIBLE, "the cluster is admitting this node");
    if (a->request.commits) control_propose(a->b, &c);
}

/* If the witness failed before its first handshake, it would be taken for a failed server and removed. The data ID protects
 * another applicant that is given the same node ID first. */
static void record_witness(struct answer *a, const struct topology_command *admission)
{
    struct topology_command c = member_witness_command(a->t, admission->node);
    c.connection = admission->connection; /* the new generation */
    c.arguments = admission->arguments;
    control_propose(a->b, &c);
}

static void admit(struct answer *a, uint8_t former)
{
    struct member_admission admission = {.former = former,
                                         .level = a->request.level,
                                         .name = slice_str(a->request.name),
                                         .address = slice_str(a->request.address),
                                         .data_id = a->request.data_id};
    if (!former && topology_member_count(a->t) >= PLACED_MAX) {
        say(a, ADMISSION_WAIT, "the cluster already has the maximum of %d members", PLACED_MAX);
        return;
    }
    if ((former && !can_replace(a, former)) || !choose_id(a, former, &admission.node)) return;
    say(a, ADMISSION_ELIGIBLE, "the cluster is admitting this node");
    /* The reports explain an obstacle at once, but they may be seconds old. */
    struct removal_verdict removal =
        former ? removal_check_poll(a->b, former) : (struct removal_verdict){.is_safe = true};
    if (!a->request.commits || !removal.is_safe) return;
    struct topology_command c = member_admit_command(a->t, &admission);
    if (former) removal_guard_attach(&removal.guard, &c);
    control_propose(a->b, &c);
    if (a->request.is_witness) record_witness(a, &c);
    if (former)
        broker_note(a->b, LOG_WARN,
                    "member replaced node=%u by=%u name=%s address=%s action=\"this member has lost its data and joins "
                    "again under a new ID; check its disk\"",
                    former, admission.node, a->request.name, a->request.address);
    else broker_note(a->b, LOG_INFO, "member asks_to_join node=%u address=%s", admission.node, a->request.address);
}

bool admission_founds_alike(const struct admission_request *request, uint32_t replicas)
{
    uint32_t founders = (uint32_t)__builtin_popcountll(request->founders);
    return request->replicas == replicas || (request->replicas >= founders && replicas >= founders);
}

static bool fits(struct answer *a)
{
    if (a->request.group_count != a->b->params.group_count) a->reply.group_count = a->b->params.group_count;
    if (a->reply.group_count)
        return say(a, ADMISSION_REFUSED,
                   "cluster.groups differs: node %u has %u Raft groups including the meta group, but this node has %u",
                   a->b->params.node, a->b->params.group_count, a->request.group_count);
    if (a->request.level < topology_level(a->t))
        return say(a, ADMISSION_REFUSED,
                   "the cluster is at feature level %u, but this node supports only level %u; upgrade it",
                   topology_level(a->t), a->request.level);
    return true;
}

static void decide(struct answer *a)
{
    if (a->b->leaders[0].node)
        say(a, ADMISSION_NOT_LEADER, "the meta group's leader, node %u, has not answered", a->b->leaders[0].node);
    else
        say(a, ADMISSION_NOT_LEADER,
            "a cluster exists, but it has no majority; start the other nodes, or see docs/operate/recovery.md");
    if (!fits(a) || answer_known(a) || !broker_topology_is_caught_up(a->b) || !topology_members_seeded(a->t)) return;
    uint8_t former = find_former(a);
    if (former && is_running(a, former))
        say(a, ADMISSION_RUNNING, "node %u is running with this node's name or address, at %s", former,
            a->reply.roster.of[former].address);
    else if (!control_is_here(a->b) || !role_fits(a, former)) return;
    else if (is_late_founder(a, former)) answer_late_founder(a, former);
    else if (!topology_level_is_supported(a->t))
        say(a, ADMISSION_WAIT, "feature level negotiation is in progress; start or remove the members that are down");
    else admit(a, former);
}

void admission_answer(struct broker *b, const struct roster *roster, struct slice request, const char *address,
                      struct buf *reply)
{
    struct answer *a = mem_zalloc(sizeof *a);
    const struct membership_params *own = b->params.membership;
    CHECK(b->params.shard == 0);
    a->b = b;
    a->t = b->params.topology;
    a->reports = control_reports(b);
    a->reply.sender = b->params.node;
    memcpy(a->reply.sender_data_id, own->data_id, MEMBER_DATA_ID_SIZE);
    a->reply.roster = *roster;
    roster_update(&a->reply.roster, a->t, broker_topology_is_caught_up(b));
    struct roster_entry *self = &a->reply.roster.of[b->params.node];
    self->known = true;
    self->generation = own->generation;
    memcpy(self->data_id, own->data_id, MEMBER_DATA_ID_SIZE);
    /* This node has moved with the others. The applicant then keeps the address at which it has asked. */
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (roster->of[node].has_moved && strcmp(self->address, own->address) != 0) roster_mark_moved(self);
    if (admission_request_decode(request, address, &a->request)) {
        decide(a);
        admission_reply_encode(&a->reply, reply);
    }
    mem_free(a);
}
