/* The model of a consumer group: who may commit, and which commit is the latest. */
#include "tests/sim/kafka/model.h"

static void report(const struct group_model *g, uint32_t number, const char *problem)
{
    world_fail(g->s->w, "commit %u of Kafka group %s %s", number, g->name, problem);
}

void group_model_close(struct group_model *g)
{
    for (struct member_identity *identity; (identity = g->identities);) {
        g->identities = identity->previous;
        buf_close(&identity->member_id);
        mem_free(identity);
    }
    for (struct sent_commit *commit; (commit = g->commits);) {
        g->commits = commit->previous;
        mem_free(commit);
    }
}

static void mark_stale(const struct group_model *g, struct member_identity *identity)
{
    if (identity->joined_ms != NEVER && identity->stale_ms == NEVER) identity->stale_ms = swarm_now_ms(g->s);
}

const struct member_identity *group_model_note_join(struct group_model *g, struct slice member_id,
                                                    const char *instance_id, int32_t generation, uint64_t sent_ms)
{
    for (struct member_identity *old = g->identities; old; old = old->previous) {
        bool is_replaced =
            instance_id && old->instance_id == instance_id && !slice_equal(buf_slice(&old->member_id), member_id);
        bool is_outdated = !g->mixes_protocols && old->generation < generation;
        if (old->joined_ms <= sent_ms && (is_outdated || is_replaced)) mark_stale(g, old);
    }
    struct member_identity *identity = mem_alloc(sizeof *identity);
    *identity = (struct member_identity){.instance_id = instance_id,
                                         .generation = generation,
                                         .joined_ms = swarm_now_ms(g->s),
                                         .stale_ms = NEVER,
                                         .previous = g->identities};
    buf_set(&identity->member_id, member_id);
    g->identities = identity;
    return identity;
}

void group_model_note_leave(struct group_model *g, struct slice member_id)
{
    for (struct member_identity *old = g->identities; old; old = old->previous)
        if (slice_equal(buf_slice(&old->member_id), member_id)) mark_stale(g, old);
}

struct sent_commit *group_model_add_commit(struct group_model *g, const struct member_identity *identity,
                                           unsigned partition, int64_t offset)
{
    struct sent_commit *commit = mem_alloc(sizeof *commit);
    *commit = (struct sent_commit){.number = g->commits ? g->commits->number + 1 : 1,
                                   .partition = partition,
                                   .offset = offset,
                                   .generation = identity->generation,
                                   .is_stale = identity->stale_ms != NEVER,
                                   .sent_ms = swarm_now_ms(g->s),
                                   .applied_ms = NEVER,
                                   .previous = g->commits};
    g->commits = commit;
    return commit;
}

void group_model_note_outcome(struct group_model *g, struct sent_commit *commit, bool is_applied)
{
    commit->is_refused |= !is_applied;
    if (is_applied && commit->applied_ms == NEVER) commit->applied_ms = swarm_now_ms(g->s);
    if (commit->applied_ms == NEVER) return;
    if (commit->is_stale) report(g, commit->number, "was accepted from a stale member");
    if (commit->is_refused) report(g, commit->number, "was stored, but refused");
}

void group_model_note_offset(struct group_model *g, unsigned partition, int64_t offset, uint32_t number,
                             uint64_t sent_ms)
{
    struct sent_commit *found = g->commits;
    while (found && found->number != number) found = found->previous;
    if (found ? found->partition != partition || found->offset != offset : offset != NONE)
        report(g, number, "came back changed");
    if (found) group_model_note_outcome(g, found, true);
    for (const struct sent_commit *other = g->commits; other; other = other->previous) {
        if (other == found || other->partition != partition || other->applied_ms >= sent_ms) continue;
        if (!found) report(g, other->number, "is lost");
        else if (other->sent_ms > found->applied_ms || (!g->mixes_protocols && other->generation > found->generation))
            report(g, other->number, "was replaced by an older one");
    }
}

void group_model_note_fork(struct group_model *g, struct cut_time cut)
{
    for (struct member_identity *identity = g->identities; identity; identity = identity->previous) {
        if (identity->joined_ms >= cut.from_ms) identity->joined_ms = NEVER;
        if (identity->stale_ms >= cut.from_ms) identity->stale_ms = NEVER;
    }
    for (struct sent_commit *commit = g->commits; commit; commit = commit->previous) {
        if (commit->applied_ms >= cut.from_ms) commit->applied_ms = NEVER;
        commit->is_refused |= commit->sent_ms > cut.until_ms;
    }
}
