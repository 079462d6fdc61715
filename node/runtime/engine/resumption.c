/* The statements and the decision of resumption.h. */
#include "node/runtime/engine/resumption.h"

#include "base/check.h"
#include "replication/group/term_leap.h"

enum { IS_WITNESS = 1, HAS_KEPT_RUNNING = 2, HAS_RESUMED = 4 };
enum { IS_DAMAGED = 1, IS_LED = 2, IS_REDUNDANT = 4, HAS_HISTORY = 8 };

void statement_encode(const struct statement *s, struct buf *bytes)
{
    CHECK(s->group_count <= SITE_GROUPS_MAX);
    buf_put_u8(bytes, s->state);
    buf_put_u8(bytes, s->node);
    buf_put_u8(bytes, (s->is_witness ? IS_WITNESS : 0) | (s->has_kept_running ? HAS_KEPT_RUNNING : 0) |
                          (s->has_resumed ? HAS_RESUMED : 0));
    buf_put_le64(bytes, s->cluster);
    buf_put_le64(bytes, s->process);
    buf_put_le64(bytes, s->data);
    buf_put_le64(bytes, s->connected);
    buf_put_le64(bytes, s->removed);
    for (unsigned node = 1; node < MEMBERS_MAX; node++) buf_put_varint(bytes, s->members[node]);
    buf_put_le32(bytes, s->group_count);
    for (const struct statement_group *g = s->groups; g < s->groups + s->group_count; g++) {
        buf_put_u8(bytes, (g->is_damaged ? IS_DAMAGED : 0) | (g->is_led ? IS_LED : 0) |
                              (g->is_redundant ? IS_REDUNDANT : 0) | (g->position.history ? HAS_HISTORY : 0));
        buf_put_varint(bytes, g->position.term);
        buf_put_varint(bytes, g->position.index);
        buf_put_varint(bytes, g->position.voters);
        buf_put_varint(bytes, g->choice);
        if (!g->position.history) continue;
        buf_put_le64(bytes, g->position.history);
        buf_put_le64(bytes, g->position.committed_history);
    }
}

void statement_decode(struct statement *s, struct reader *r)
{
    CHECK(r->at);
    memset(s, 0, sizeof *s);
    s->state = reader_u8(r);
    s->node = reader_u8(r);
    uint8_t flags = reader_u8(r);
    s->is_witness = flags & IS_WITNESS;
    s->has_kept_running = flags & HAS_KEPT_RUNNING;
    s->has_resumed = flags & HAS_RESUMED;
    s->cluster = reader_le64(r);
    s->process = reader_le64(r);
    s->data = reader_le64(r);
    s->connected = reader_le64(r);
    s->removed = reader_le64(r);
    for (unsigned node = 1; node < MEMBERS_MAX; node++) s->members[node] = reader_varint(r);
    s->group_count = reader_le32(r);
    bool is_known_state = s->state >= STATEMENT_RUNNING && s->state <= STATEMENT_UNUSABLE;
    if (!is_known_state || !s->process || s->node >= MEMBERS_MAX || s->group_count > SITE_GROUPS_MAX) reader_fail(r);
    for (uint32_t group = 0; !r->failed && group < s->group_count; group++) {
        struct statement_group *g = &s->groups[group];
        flags = reader_u8(r);
        g->is_damaged = flags & IS_DAMAGED;
        g->is_led = flags & IS_LED;
        g->is_redundant = flags & IS_REDUNDANT;
        g->position.term = reader_varint(r);
        g->position.index = reader_varint(r);
        g->position.voters = reader_varint(r);
        g->choice = reader_varint(r);
        if (!(flags & HAS_HISTORY)) continue;
        g->position.history = reader_le64(r);
        if (!g->position.history) reader_fail(r);
        g->position.committed_history = reader_le64(r);
    }
}

/* --- the decision --- */

/* The statements of all members. The integers are node bitmaps. */
struct assembly {
    struct statement *const *of;
    uint64_t members, outdated, resumed, witnesses;
    uint64_t removed;     /* They will not vote again, although copies can still list them as voters. */
    bool has_single_copy; /* One copy among current disks may be a mistake that the operator can still correct. */
    bool lacks_entries;   /* In some group, no server has what was confirmed in degraded mode. */
};

static uint64_t bit_of(unsigned node)
{
    return UINT64_C(1) << node;
}

/* Compares two logs as a Raft election does. Among equal ones, a running node has the least to do. */
static bool is_preferred(const struct statement *a, const struct statement *b, uint32_t group)
{
    const struct statement_group *x = &a->groups[group];
    const struct statement_group *y = &b->groups[group];
    if (group_position_is_ahead(x->position, y->position)) return true;
    if (group_position_is_ahead(y->position, x->position)) return false;
    if (x->is_damaged != y->is_damaged) return y->is_damaged;
    return a->state == STATEMENT_RUNNING && b->state != STATEMENT_RUNNING;
}

/* Returns NULL if none of `nodes` has an entry of the group. */
static const struct statement *find_newest(const struct assembly *a, uint64_t nodes, uint32_t group)
{
    const struct statement *newest = NULL;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        const struct statement *s = nodes & bit_of(node) ? a->of[node] : NULL;
        if (s && s->groups[group].position.index && (!newest || is_preferred(s, newest, group))) newest = s;
    }
    return newest;
}

/* Returns the absent members of `newest` whose removal `s` has seen, if `s` has joined too recently for `newest` to know it.
 * Returns 0 while a member that `s` knows is absent, because that one may have a newer meta group. */
static uint64_t predecessors_of(const struct assembly *a, const struct statement *newest, const struct statement *s)
{
    uint64_t absent = 0;
    if (newest->members[s->node] || newest->removed & bit_of(s->node)) return 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        if (a->of[node]) continue;
        if (s->members[node]) return 0;
        if (newest->members[node]) absent |= bit_of(node);
    }
    return absent & s->removed;
}

bool resumption_is_forgotten(struct statement *const all[static MEMBERS_MAX], uint8_t self)
{
    struct assembly a = {.of = all};
    bool has_copy = false;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        if (!all[node]) continue;
        if (all[node]->groups[0].is_led) return false; /* The members are about to learn of this node. */
        has_copy |= all[node]->state == STATEMENT_OUTDATED;
        if (all[node]->is_witness) a.witnesses |= bit_of(node);
    }
    const struct statement *newest = find_newest(&a, ~a.witnesses, 0); /* The meta group will continue from it. */
    return has_copy && newest && predecessors_of(&a, newest, all[self]);
}

/* Returns true if an outdated node has all that is left of a group, because the other servers have been replaced. */
static bool copy_has_last_replica(const struct assembly *a, uint32_t group_count)
{
    for (uint32_t group = 0; group < group_count; group++) {
        const struct statement *newest = find_newest(a, a->members & ~a->witnesses, group);
        if (!newest || newest->state != STATEMENT_OUTDATED) continue;
        uint64_t others = newest->groups[group].position.voters & ~bit_of(newest->node) & ~a->witnesses;
        if (others && !(others & ~a->removed)) return true;
    }
    return false;
}

static bool is_ahead(const struct statement *a, const struct statement *b, uint32_t group)
{
    return group_position_is_ahead(a->groups[group].position, b->groups[group].position);
}

/* A replica that is still being filled has missed histories without any copy being at fault. */
bool resumption_copy_has_served(struct group_position copy, struct group_position current, uint8_t current_node)
{
    if (!copy.history || !current.history) return term_has_leapt(copy.term, current.term);
    return current.voters & bit_of(current_node) && group_position_supersedes(copy, current);
}

/* Returns true if copies have elected a leader behind the back of a node that is no snapshot. Both sides can then have
 * confirmed messages that the operator needs. */
static bool has_two_live_histories(const struct assembly *a, uint32_t group_count)
{
    uint64_t live = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (a->members & bit_of(node) && a->of[node]->has_kept_running) live |= bit_of(node);
    for (uint32_t group = 0; group < group_count; group++) {
        const struct statement *copy = find_newest(a, a->outdated, group);
        const struct statement *current = find_newest(a, live, group);
        if (!copy || !current) continue;
        if (resumption_copy_has_served(copy->groups[group].position, current->groups[group].position, current->node)) return true;
    }
    return false;
}

static bool lacks_degraded_entries(const struct assembly *a, uint32_t group_count)
{
    for (uint32_t group = 0; group < group_count; group++) {
        const struct statement *witness = find_newest(a, a->witnesses, group);
        const struct statement *server = find_newest(a, a->members & ~a->witnesses, group);
        if (witness && server && !witness->groups[group].is_redundant && is_ahead(witness, server, group)) return true;
    }
    return false;
}

/* Returns false if a member is missing, or if only an operator may decide. */
static bool assemble(struct assembly *a, const struct statement *own)
{
    const struct statement *newest = find_newest(a, UINT64_MAX, 0);
    if (!newest) return false;
    a->removed = newest->removed;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (a->of[node] && a->of[node]->state == STATEMENT_OUTDATED)
            a->removed |= predecessors_of(a, newest, a->of[node]);
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        const struct statement *s = a->of[node];
        uint64_t data = newest->members[node];
        if (!data || a->removed & bit_of(node)) continue;
        if (!s || s->group_count != own->group_count || (data != s->data && data != STATEMENT_ANY_DATA)) return false;
        a->members |= bit_of(node);
        if (s->state != STATEMENT_RUNNING) a->outdated |= bit_of(node);
        if (s->has_resumed) a->resumed |= bit_of(node);
        if (s->is_witness) a->witnesses |= bit_of(node);
    }
    /* Until two running nodes have met, either of them may still turn out to be outdated. */
    uint64_t running = a->members & ~a->outdated;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (running & bit_of(node) && running & ~bit_of(node) & ~a->of[node]->connected) return false;
    a->has_single_copy = __builtin_popcountll(a->outdated) == 1 && !a->resumed && a->removed == newest->removed &&
                         !copy_has_last_replica(a, own->group_count);
    a->lacks_entries = lacks_degraded_entries(a, own->group_count);
    return a->members & bit_of(own->node) && !has_two_live_histories(a, own->group_count);
}

/* Returns true if the witness among `voters` refuses all the others, and there is no reason to wait for a better disk. Either
 * the servers have all that it has acknowledged in any group, or they had committed these entries by themselves. In the
 * second case, a server runs on a copy that was too recent for the tokens to tell. */
static bool witness_refuses_in_vain(const struct assembly *a, uint64_t voters, uint32_t group)
{
    const struct statement *witness = find_newest(a, voters & a->witnesses, group);
    const struct statement *server = find_newest(a, voters & ~a->witnesses, group);
    if (!witness || !server || !is_ahead(witness, server, group)) return false;
    return witness->groups[group].is_redundant || !a->lacks_entries;
}

/* Returns the process that should continue the group, or 0 if none has to or none may. */
static uint64_t choose(const struct assembly *a, uint32_t group)
{
    const struct statement *newest = find_newest(a, a->members & ~a->witnesses, group);
    if (!newest || newest->groups[group].is_damaged) return 0;
    uint64_t voters = newest->groups[group].position.voters;
    uint64_t excluded = a->outdated;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        if (!(a->members & bit_of(node))) continue;
        const struct statement_group *g = &a->of[node]->groups[group];
        if (g->is_led) return 0;
        if (a->resumed & bit_of(node) && !g->position.index) excluded |= bit_of(node); /* It has retired its replica. */
    }
    bool is_blocked = witness_refuses_in_vain(a, voters & ~excluded & ~a->removed, group);
    if (is_blocked) excluded |= a->witnesses;
    bool has_majority = 2 * __builtin_popcountll(voters & ~excluded & ~a->removed) > __builtin_popcountll(voters);
    if (has_majority || !voters || voters & ~a->members & ~a->removed) return 0;
    if (!((voters | bit_of(newest->node)) & excluded)) return 0; /* Removals alone have cost the majority. */
    bool is_single_copy = a->has_single_copy && a->outdated == bit_of(newest->node) && !is_blocked;
    return is_single_copy ? 0 : newest->process;
}

static bool is_unanimous(const struct assembly *a, uint32_t group, uint64_t process)
{
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (a->members & bit_of(node) && a->of[node]->groups[group].choice != process) return false;
    return true;
}

/* An outdated node has forgotten votes and acknowledgements, so it takes part in the other groups as an emptied replica. */
static struct group_floor floor_of(const struct assembly *a, const struct statement *own, uint32_t group)
{
    uint64_t servers = a->members & ~a->witnesses;
    const struct statement *s = own->groups[group].choice ? NULL : find_newest(a, servers & ~a->outdated, group);
    if (!s) s = find_newest(a, servers, group);
    if (!s) return (struct group_floor){0};
    return (struct group_floor){.term = s->groups[group].position.term, .index = s->groups[group].position.index};
}

bool resumption_decide(struct statement *const all[static MEMBERS_MAX], uint8_t self, struct resumption_step *steps)
{
    struct statement *own = all[self];
    struct assembly a = {.of = all};
    CHECK(own->node == self);
    CHECK(own->process);
    bool is_complete = assemble(&a, own);
    bool is_chosen = false;
    bool is_agreed = true;
    for (uint32_t group = 0; group < own->group_count; group++) {
        uint64_t choice = is_complete ? choose(&a, group) : 0;
        /* The node's own published choice counts too. Otherwise two nodes could each act on the other's former choice. */
        if (choice) is_agreed &= is_unanimous(&a, group, choice);
        is_chosen |= choice == own->process;
        own->groups[group].choice = choice;
    }
    if (!is_chosen || !is_agreed) return false;
    for (uint32_t group = 0; group < own->group_count; group++) {
        steps[group] = (struct resumption_step){.forces = own->groups[group].choice == own->process};
        if (own->state == STATEMENT_OUTDATED && !steps[group].forces) steps[group].floor = floor_of(&a, own, group);
    }
    return true;
}
