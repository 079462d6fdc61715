#include "replication/store/read_completion.h"

#include "replication/store/store_internal.h"

void store_after_fetches(struct store *store, void (*after)(void *arg), void *arg)
{
    struct read_completion *c = &store->completion;
    if (!c->depth) {
        after(arg);
        return;
    }
    CHECK(!c->after || c->after == after);
    CHECK(!c->after || c->arg == arg);
    c->after = after;
    c->arg = arg;
}

void read_completion_begin(struct store *store)
{
    store->completion.depth++;
}

void read_completion_end(struct store *store)
{
    struct read_completion ended = store->completion;
    CHECK(ended.depth);
    store->completion = (struct read_completion){.depth = ended.depth - 1};
    if (ended.after) ended.after(ended.arg);
}
