/* Prepares the way back for the reply to a request that is about to be moved. */
#include "base/split.h"
#include "base/u64.h"
#include "base/utf8.h"
#include "node/migration/link/migration_internal.h"

enum {
    MISSES_BEFORE_TRUST = 3,
    TRUST_DOUBLINGS_MAX = 6,
    /* How long a request waits until the bindings of a new reply queue are known: on Warren, on RabbitMQ while the style
     * of the replies is unknown, and if they are known to need a binding. */
    LOCAL_LISTING_MS = 750,
    FIRST_LISTING_MS = 4000,
    BINDINGS_MS = 60000,
};

enum reply_route { REPLY_UNCHANGED, REPLY_BY_PROXY, REPLY_UNDECIDED };

/* A reply-to need not name a queue at all. If it has named none several times, the link asks less and less often. */
static bool is_known_missing(const struct queue_side *s, uint64_t arrived_ms)
{
    if (!s->misses) return false;
    uint64_t trust_ms = s->misses < MISSES_BEFORE_TRUST
                            ? 0
                            : (uint64_t)MIGRATION_COUNT_MS
                                  << u64_min(s->misses - MISSES_BEFORE_TRUST, TRUST_DOUBLINGS_MAX);
    return s->missed_ms + trust_ms >= arrived_ms;
}

/* RabbitMQ's bindings are listed before its queues, so the first listing of a queue can lack them. */
static bool knows_bindings(const struct queue_side *reply, uint64_t arrived_ms)
{
    const struct catalog *c = &reply->queue->migration->catalog;
    const struct catalog_listing *l = &c->listings[reply->side];
    return l->began_ms > arrived_ms ||
           (catalog_lists(c, reply->side, reply->listed) && reply->first_listed < l->number);
}

/* Returns true once the reply's proxy has the bindings through which a server may send to it by its name. */
static bool has_reply_bindings(struct known_queue *requests, struct queue_side *reply, uint64_t arrived_ms)
{
    struct migration *m = requests->migration;
    enum migration_side there = migration_other(reply->side);
    bool is_bound = false, is_complete = true;
    LIST_FOR(&reply->queue->bindings, link) {
        struct known_binding *b = LIST_ITEM(link, struct known_binding, in_queue);
        if (!b->is_for_replies || !catalog_lists(&m->catalog, reply->side, b->at[reply->side].listed)) continue;
        is_bound = true;
        is_complete &= proxy_steer_binding(&b->at[there]);
    }
    uint64_t waited_ms = m->now_ms - u64_min(arrived_ms, m->now_ms);
    if (is_bound) requests->reply_style = REPLY_STYLE_EXCHANGE;
    if (is_bound) return is_complete || waited_ms >= BINDINGS_MS;
    if (requests->reply_style == REPLY_STYLE_DEFAULT || !migration_has_listing(m) ||
        split_begins(reply->queue->name, "amq.rabbitmq."))
        return true;
    uint64_t limit_ms = requests->reply_style == REPLY_STYLE_EXCHANGE ? BINDINGS_MS : FIRST_LISTING_MS;
    if (reply->side == MIGRATION_WARREN && catalog_lists(&m->catalog, reply->side, reply->listed))
        limit_ms = LOCAL_LISTING_MS;
    if (!knows_bindings(reply, arrived_ms) && waited_ms < limit_ms) {
        if (reply->side == MIGRATION_RABBITMQ) m->listing_wanted_ms = u64_max(m->listing_wanted_ms, arrived_ms + 1);
        return false;
    }
    if (requests->reply_style == REPLY_STYLE_UNKNOWN) requests->reply_style = REPLY_STYLE_DEFAULT;
    return true;
}

static enum reply_route route_reply(struct known_queue *requests, struct queue_side *here, uint64_t arrived_ms)
{
    struct known_queue *q = here->queue;
    struct queue_side *there = queue_other_side(here);
    q->used_ms = q->migration->now_ms;
    if (queue_is_pair(q) || here->presence == PRESENCE_STREAM) return REPLY_UNCHANGED;
    /* One listing answers for a whole backlog of requests whose callers are gone. */
    bool is_listed_since = q->migration->catalog.listings[here->side].began_ms > arrived_ms + LOCAL_LISTING_MS;
    if (is_listed_since && !queue_is_present(here) && !split_begins(q->name, "amq.rabbitmq."))
        return REPLY_UNCHANGED;
    /* Only a broker creates such names. RabbitMQ would log the question for an exclusive queue as an error. */
    if (here->presence == PRESENCE_UNKNOWN && !queue_is_present(there) &&
        split_begins(q->name, "amq.gen-")) {
        catalog_set_presence(here, PRESENCE_TEMPORARY, q->used_ms);
        here->known_ms = q->used_ms;
    }
    if (!queue_is_present(here) && is_known_missing(here, arrived_ms)) return REPLY_UNCHANGED;
    bool may_be_pair = here->presence == PRESENCE_LASTING && there->presence == PRESENCE_UNKNOWN && !there->misses;
    if (queue_is_present(here) && !may_be_pair)
        return proxy_require(there) && has_reply_bindings(requests, here, arrived_ms) ? REPLY_BY_PROXY
                                                                                      : REPLY_UNDECIDED;
    count_queue(may_be_pair ? there : here, true);
    return REPLY_UNDECIDED;
}

bool reply_prepare(const struct queue_side *from, struct slice reply_to, uint64_t arrived_ms,
                   struct migration_name *storage, struct slice *replacement)
{
    struct migration *m = from->queue->migration;
    if (!reply_to.size) return true;
    if (split_prefix(&reply_to, MIGRATION_PROXY_PREFIX)) {
        *replacement = reply_to;
        return true;
    }
    struct slice proxy = migration_proxy_name(reply_to, storage);
    bool is_usable =
        proxy.size && utf8_is_text(reply_to) && !split_begins(reply_to, MIGRATION_OBJECT_PREFIX);
    if (!is_usable || m->definition.drain_to != MIGRATION_NEITHER) return true;
    enum reply_route route =
        route_reply(from->queue, &catalog_queue(&m->catalog, reply_to)->at[from->side], arrived_ms);
    if (route == REPLY_BY_PROXY) *replacement = proxy;
    return route != REPLY_UNDECIDED;
}
