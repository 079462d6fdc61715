#include "replication/store/read_scattered.h"

#include <stdlib.h>

#include "replication/store/store_internal.h"

/* A batch of this size starts without waiting for the previous one. */
enum { BATCH_REQUESTS_MAX = 512, BATCH_BYTES_MAX = STORE_READ_SIZE };

struct request {
    struct location where;
    struct segment *segment; /* The request is one of its users, so a checkpoint cannot remove it. */
    store_fetch_cb ready;
    void *arg;
};

struct scattered_batch {
    struct store *store;
    struct request *requests;
    struct store_read *reads;
    size_t count, capacity, bytes;
};

static void start_batch(struct store *store);

/* After a snapshot has been installed, the same ID names another file. */
static bool is_current(const struct store *store, const struct request *r)
{
    return segment_find(store, r->where.segment) == r->segment;
}

static void complete(struct store *store, const struct request *r, struct part content)
{
    if (content.blob) {
        r->ready(r->arg, content, NULL);
        blob_unref(content.blob);
    } else if (is_current(store, r)) {
        store_fetch(store, r->where, r->ready, r->arg); /* It reports the cause, and that a reader is blocked. */
    } else {
        struct err err;
        err_set(&err, ERR_INVALID, "segment %u has been replaced by a snapshot", r->where.segment);
        r->ready(r->arg, content, &err);
    }
    CHECK(r->segment->users > 0);
    r->segment->users--;
    segment_drop_if_unused(store, r->segment);
}

static void on_read(void *arg)
{
    struct scattered_batch *b = arg;
    struct store *store = b->store;
    store->scattered_jobs--;
    if (store->scattered) start_batch(store);
    read_completion_begin(store);
    /* The oldest content comes last, so a caller that restores the order can pass on many at once. */
    for (size_t i = b->count; i-- > 0;) complete(store, &b->requests[i], b->reads[i].content);
    read_completion_end(store);
    mem_free(b->requests);
    mem_free(b->reads);
    mem_free(b);
}

static int compare_locations(const void *left, const void *right)
{
    struct location a = ((const struct request *)left)->where, b = ((const struct request *)right)->where;
    if (a.segment != b.segment) return a.segment < b.segment ? -1 : 1;
    return (a.offset > b.offset) - (a.offset < b.offset);
}

static void start_batch(struct store *store)
{
    struct scattered_batch *b = store->scattered;
    CHECK(b->count);
    store->scattered = NULL;
    store->scattered_jobs++;
    qsort(b->requests, b->count, sizeof *b->requests, compare_locations);
    b->reads = mem_zalloc(b->count * sizeof *b->reads);
    for (size_t i = 0; i < b->count; i++)
        if (is_current(store, &b->requests[i])) b->reads[i].where = b->requests[i].where;
    store_read_uncached(store, b->reads, b->count, on_read, b);
}

void store_fetch_scattered(struct store *store, struct location where, store_fetch_cb ready, void *arg)
{
    struct segment *s = segment_find(store, where.segment);
    if (!s || !store_has(store, where)) {
        store_fetch(store, where, ready, arg);
        return;
    }
    if (!store->scattered) store->scattered = mem_zalloc(sizeof *store->scattered);
    struct scattered_batch *b = store->scattered;
    b->store = store;
    b->requests = mem_grow(b->requests, &b->capacity, b->count + 1, sizeof *b->requests);
    b->requests[b->count++] = (struct request){where, s, ready, arg};
    b->bytes += where.size;
    s->users++;
    store->figures.reads++;
    if (!store->scattered_jobs || b->count == BATCH_REQUESTS_MAX || b->bytes >= BATCH_BYTES_MAX) start_batch(store);
}
