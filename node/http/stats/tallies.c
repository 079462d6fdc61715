#include "node/http/stats/tallies.h"

#include "base/mem.h"
#include "node/http/request/budget.h"

/* A tally is one allocation: its values, and then its identity, which is the key, a zero byte and the detail. */

void tallies_gather(struct tallies *t, void (*gather)(void *arg), void *arg)
{
    map_str_guard(&t->by_identity);
    gather(arg);
    if (!t->lacks_permit) return;
    tallies_close(t);
    if (http_budget_acquire(t->request)) gather(arg);
}

static uint64_t *create_tally(struct tallies *t)
{
    t->is_full = t->bytes_max && t->bytes >= t->bytes_max;
    if (t->is_full) return NULL;
    size_t bytes = (t->width * sizeof(uint64_t)) + t->identity.size;
    t->bytes += bytes + (2 * sizeof(struct map_str_slot));
    t->lacks_permit = t->bytes > HTTP_SMALL_BYTES_MAX && t->request && !http_budget_try_acquire(t->request);
    if (t->lacks_permit) return NULL;
    uint64_t *values = mem_zalloc(bytes);
    memcpy(values + t->width, t->identity.data, t->identity.size);
    map_str_set(&t->by_identity, slice_of(values + t->width, t->identity.size), values);
    return values;
}

void tallies_add(struct tallies *t, const char *key, struct slice detail, const struct stats *stats)
{
    if (t->lacks_permit) return;
    buf_set(&t->identity, slice_of(key, strlen(key) + 1));
    buf_put_slice(&t->identity, detail);
    uint64_t *values = map_str_get(&t->by_identity, buf_slice(&t->identity));
    if (!values) values = create_tally(t);
    for (unsigned i = 0; values && i < t->width; i++) values[i] += stats->values[t->first + i];
}

bool tallies_next(const struct tallies *t, size_t *cursor, struct tally *tally)
{
    struct slice identity;
    const uint64_t *values = map_str_next(&t->by_identity, cursor, &identity);
    if (!values) return false;
    size_t key_size = strlen((const char *)identity.data) + 1;
    *tally = (struct tally){.key = (const char *)identity.data,
                            .detail = slice_of(identity.data + key_size, identity.size - key_size)};
    memcpy(&tally->stats.values[t->first], values, t->width * sizeof *values);
    return true;
}

void tallies_close(struct tallies *t)
{
    void *values;
    for (size_t cursor = 0; (values = map_str_next(&t->by_identity, &cursor, NULL));) mem_free(values);
    map_str_close(&t->by_identity);
    buf_close(&t->identity);
    t->bytes = 0;
    t->lacks_permit = t->is_full = false;
}
