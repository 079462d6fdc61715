/* A group moves to another log: what one holds of it is appended to the other. */
#include "replication/log/log_internal.h"

enum { COPY_FLUSH_BYTES = 8 << 20 /* in memory at once */ };

static int copy_entries(struct log *from, struct log *to, uint32_t group, struct err *err)
{
    const struct log_group_state *s = &from->trails[group].state;
    uint64_t flushed = to->next_lsn;
    for (uint64_t index = s->first_index; index <= s->last_index; index++) {
        struct entry *e = log_entry(from, group, index, err);
        if (!e) return (int)err->code;
        log_append_entry(to, group, e);
        entry_unref(e);
        if (to->next_lsn - flushed < COPY_FLUSH_BYTES) continue;
        log_flush(to);
        flushed = to->next_lsn;
        if (to->broken || to->waiting)
            return (int)err_set(err, ERR_NO_SPACE, "cannot write the copy of the write-ahead log");
    }
    return 0;
}

/* Entries may begin before the snapshot's index: members that are a little behind want them. */
int log_copy_group(struct log *from, struct log *to, uint32_t group, struct err *err)
{
    const struct log_group_state *s = &from->trails[group].state;
    bool trails = s->snapshot_index >= s->first_index;
    if (s->term || s->voted_for) log_append_vote(to, group, s->term, s->voted_for);
    if (s->first_index > 1) log_append_snapshot(to, group, s->first_index - 1, trails ? 0 : s->snapshot_term);
    int code = copy_entries(from, to, group, err);
    if (!code && trails) log_trim(to, group, s->snapshot_index, s->snapshot_term, s->first_index);
    if (!code && s->commit_index && s->commit_index <= s->last_index) log_append_commit(to, group, s->commit_index);
    return code;
}

uint64_t log_copy_bytes(const struct log *l, uint32_t group)
{
    const struct trail *t = &l->trails[group];
    uint64_t bytes = 0;
    for (uint64_t i = t->state.first_index; i <= t->state.last_index; i++) bytes += record_span(trail_at(t, i)->size);
    return bytes;
}
