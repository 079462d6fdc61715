#include "node/queue/port/link_receipts.h"

#include "base/check.h"
#include "base/hash.h"
#include "base/map.h"
#include "base/mem.h"

struct share {
    uint64_t hash; /* of the content and the targets */
    uint32_t group;
    bool is_stored;
};

struct attempt {
    uint32_t count, unanswered;
    bool is_refused;
    struct share shares[];
};

struct link_receipts {
    uint64_t seed;
    struct map_u64 attempts; /* struct attempt, by key_of() */
    struct map_u64 receipts; /* their number as a uint64_t, by the hash of a share */
};

struct link_receipts *link_receipts_create(uint64_t seed)
{
    struct link_receipts *r = mem_zalloc(sizeof *r);
    r->seed = seed;
    return r;
}

static void close_map(struct map_u64 *map)
{
    void *value;
    uint64_t key;
    for (size_t at = 0; (value = map_u64_next(map, &at, &key));) mem_free(value);
    map_u64_close(map);
}

void link_receipts_destroy(struct link_receipts *r)
{
    if (!r) return;
    close_map(&r->attempts);
    close_map(&r->receipts);
    mem_free(r);
}

enum { TAG_BITS = 48 };

static uint64_t key_of(uint16_t channel, uint64_t tag)
{
    return (uint64_t)channel << TAG_BITS | (tag & ((UINT64_C(1) << TAG_BITS) - 1));
}

void link_receipts_close_channel(struct link_receipts *r, uint16_t channel)
{
    struct map_u64 kept = {0};
    struct attempt *a;
    uint64_t key;
    for (size_t at = 0; (a = map_u64_next(&r->attempts, &at, &key));) {
        if (key >> TAG_BITS == channel) mem_free(a);
        else map_u64_set(&kept, key, a);
    }
    map_u64_close(&r->attempts);
    r->attempts = kept;
}

static void add_receipt(struct link_receipts *r, uint64_t hash)
{
    uint64_t *count = map_u64_get(&r->receipts, hash);
    if (!count) {
        if (r->receipts.count >= LINK_RECEIPTS_MAX) return;
        count = mem_zalloc(sizeof *count);
        map_u64_set(&r->receipts, hash, count);
    }
    ++*count;
}

static bool spend_receipt(struct link_receipts *r, uint64_t hash)
{
    uint64_t *count = map_u64_get(&r->receipts, hash);
    if (!count) return false;
    if (--*count == 0) mem_free(map_u64_remove(&r->receipts, hash));
    return true;
}

static void count_reply(struct link_receipts *r, uint64_t key, struct attempt *a)
{
    CHECK(a->unanswered > 0);
    if (--a->unanswered) return;
    for (uint32_t i = 0; a->is_refused && i < a->count; i++)
        if (a->shares[i].is_stored) add_receipt(r, a->shares[i].hash);
    mem_free(map_u64_remove(&r->attempts, key));
}

struct publishing {
    struct link_receipts *receipts;
    struct attempt *attempt;
    uint64_t content_hash;
    unsigned sent;
    publish_share_cb each;
    void *arg;
};

static uint64_t add_to_hash(uint64_t hash, struct slice bytes)
{
    return hash_u64((bytes.size ? hash_bytes(bytes.data, bytes.size, hash) : hash) + bytes.size);
}

static void send_unless_stored(void *arg, const struct publish *m, const struct publish_share *share)
{
    struct publishing *p = arg;
    uint64_t hash = add_to_hash(p->content_hash, slice_of(share->queues, share->queue_count * sizeof *share->queues));
    if (share->marks) hash = add_to_hash(hash, share->marks->stores);
    bool is_stored = spend_receipt(p->receipts, hash);
    p->attempt->shares[p->attempt->count++] = (struct share){hash, share->group, is_stored};
    if (is_stored) return;
    p->attempt->unanswered++;
    p->sent++;
    p->each(p->arg, m, share);
}

static size_t shares_at_most(const struct route *route)
{
    size_t count = route->store_count;
    for (size_t i = 0; i < route->count; i++) count += i == 0 || route->targets[i].group != route->targets[i - 1].group;
    return count;
}

unsigned link_receipts_publish(struct link_receipts *r, uint16_t channel, uint64_t tag, const struct route *route,
                               const struct publish *m, publish_share_cb each, void *arg)
{
    size_t shares = shares_at_most(route);
    if (shares < 2 && !r->receipts.count) return publish_shares(route, m, true, each, arg);
    struct attempt *a = mem_zalloc(sizeof *a + shares * sizeof *a->shares);
    struct publishing p = {.receipts = r, .attempt = a, .content_hash = r->seed, .each = each, .arg = arg};
    const struct slice parts[] = {m->content.exchange, m->content.routing_key, m->content.properties, m->content.body,
                                  m->content.bcc,      m->content.envelope,    m->content.mqtt};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) p.content_hash = add_to_hash(p.content_hash, parts[i]);
    a->unanswered = 1; /* The attempt must not end before all its shares are sent. */
    uint64_t key = key_of(channel, tag);
    CHECK(!map_u64_get(&r->attempts, key));
    map_u64_set(&r->attempts, key, a);
    publish_shares(route, m, true, send_unless_stored, &p);
    count_reply(r, key, a);
    return p.sent;
}

void link_receipts_confirm(struct link_receipts *r, uint16_t channel, uint64_t tag, uint32_t group, bool is_stored)
{
    uint64_t key = key_of(channel, tag);
    struct attempt *a = map_u64_get(&r->attempts, key);
    if (!a) return;
    for (uint32_t i = 0; i < a->count; i++)
        if (a->shares[i].group == group) a->shares[i].is_stored = is_stored;
    a->is_refused = a->is_refused || !is_stored;
    count_reply(r, key, a);
}
