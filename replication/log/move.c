#include "replication/log/move.h"

#include "base/check.h"
#include "replication/log/log_internal.h"

struct copy {
    struct entry *entry;
    uint64_t lsn;
};

/* Takes over the references. The trail changes last, because the header of a file that begins among the copies must still
 * describe all entries. */
static void append_copies(struct log *l, uint32_t group, struct copy *copies, size_t count)
{
    CHECK(count);
    for (struct copy *c = copies; c < copies + count; c++) {
        struct record *r = log_add_record(l, RECORD_MOVE, group, c->entry->index, c->entry->term, c->entry->size);
        r->type = c->entry->type;
        r->entry = entry_ref(c->entry);
        c->lsn = r->lsn;
    }
    log_add_record(l, RECORD_MOVE_END, group, 0, 0, 0);
    trail_cut_from(l, group, copies->entry->index);
    for (struct copy *c = copies; c < copies + count; c++)
        trail_append(l, group, c->entry->index, c->entry->term, c->entry->type, c->lsn, c->entry->size, c->entry);
    const struct log_group_state *state = &l->trails[group].state;
    if (state->commit_index && state->commit_index <= state->last_index) log_append_commit(l, group, state->commit_index);
    cache_evict(l);
}

int log_move_group(struct log *l, uint32_t group, struct err *err)
{
    const struct log_group_state state = l->trails[group].state;
    size_t count = state.last_index + 1 - state.first_index;
    size_t loaded = 0;
    if (!count) return 0;
    struct copy *copies = mem_zalloc(count * sizeof *copies);
    while (loaded < count && (copies[loaded].entry = log_entry(l, group, state.first_index + loaded, err))) loaded++;
    bool is_whole = loaded == count;
    if (is_whole) append_copies(l, group, copies, count);
    while (!is_whole && loaded) entry_unref(copies[--loaded].entry);
    mem_free(copies);
    CHECK(l->trails[group].state.last_index == state.last_index);
    return is_whole ? 0 : (int)err->code;
}
