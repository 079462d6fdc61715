#include "node/runtime/shard/balancers.h"

#include "base/hash.h"
#include "base/split.h"
#include "node/protocols/common/advertised.h"
#include "node/runtime/shard/shard_internal.h"

static uint64_t source_of_host(struct slice host)
{
    split_prefix(&host, "::ffff:"); /* This is how an IPv4 client looks to a listener for both families. */
    return hash_slice(host) | 1;
}

uint64_t balancers_source_of(const char *peer)
{
    return source_of_host(advertised_parse(peer).host);
}

/* Returns BALANCERS_MAX if there is none. */
static size_t find(const struct shard *s, uint64_t source)
{
    size_t at = 0;
    while (at < BALANCERS_MAX && s->balancers.items[at].source != source) at++;
    return at;
}

static struct balancer *note_check(struct shard *s, const char *host)
{
    struct balancer *items = s->balancers.items;
    uint64_t source = source_of_host(slice_str(host));
    size_t at = find(s, source);
    if (at == BALANCERS_MAX) {
        at = 0;
        for (size_t i = 1; i < BALANCERS_MAX; i++)
            if (items[i].checked_ms < items[at].checked_ms) at = i;
        items[at] = (struct balancer){.source = source};
    }
    items[at].checked_ms = shard_now_ms(s);
    return &items[at];
}

void balancers_note_ready(struct shard *s, const char *host)
{
    struct balancer *b = note_check(s, host);
    b->was_ready = true;
    b->closes_until_ms = b->holds_until_ms = 0;
}

void balancers_note_serving(struct shard *s, const char *host)
{
    note_check(s, host)->keeps_until_ms = shard_now_ms(s) + BALANCER_KEEPS_MS;
}

bool balancers_release(struct shard *s, const char *host)
{
    size_t at = find(s, source_of_host(slice_str(host)));
    if (at == BALANCERS_MAX || s->balancers.items[at].holds_until_ms) return true;
    struct balancer *b = &s->balancers.items[at];
    uint64_t now_ms = engine_look_at_clock(s->engine);
    b->checked_ms = now_ms;
    if (now_ms < b->keeps_until_ms && !b->closes_until_ms) b->was_ready = false;
    if (!b->was_ready) return true;
    if (!b->closes_until_ms) {
        b->closes_until_ms = now_ms + s->settings->graceful_close_timeout_ms;
        connections_close_gracefully(s, b->source, "CONNECTION_FORCED - Node was put into maintenance mode",
                                     b->closes_until_ms);
    }
    if (connections_are_awaited(s, b->source) && now_ms < b->closes_until_ms) return false;
    b->holds_until_ms = now_ms + BALANCER_NOTICE_MS;
    return true;
}

bool balancers_hold(const struct shard *s, uint64_t source)
{
    size_t at = find(s, source);
    if (at == BALANCERS_MAX || !s->balancers.items[at].closes_until_ms) return false;
    const struct balancer *b = &s->balancers.items[at];
    return shard_now_ms(s) < (b->holds_until_ms ? b->holds_until_ms : b->closes_until_ms + BALANCER_NOTICE_MS);
}
