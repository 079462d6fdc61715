#include "tests/sim/links/scenario.h"

#include <string.h>

#include "base/check.h"
#include "tests/sim/exceptions.h"

enum { CHAIN_MAX = 2 /* links that a message crosses */ };

/* What is likely in this scenario, in percent. Each seed draws these, too, so that some seeds have much of a feature. */
struct odds {
    unsigned full, delivery_limit, sequences, keys, chain, count, padding, undeliverable;
};

struct drawing {
    struct scenario *s;
    struct random random;
    struct odds odds;
};

static bool chance(struct drawing *d, unsigned percent)
{
    return random_percent(&d->random, percent);
}

static unsigned below(struct drawing *d, unsigned bound)
{
    return (unsigned)random_below(&d->random, bound);
}

#define ONE_OF(d, ...) ((unsigned)DRAW(&(d)->random, __VA_ARGS__))

static unsigned other_site(struct drawing *d, unsigned site)
{
    return (site + 1 + below(d, d->s->site_count - 1)) % d->s->site_count;
}

static unsigned third_site(unsigned a, unsigned b)
{
    return SITES_MAX * (SITES_MAX - 1) / 2 - a - b;
}

/* --- parts --- */

static unsigned add_place(struct drawing *d, enum place_kind kind, unsigned site)
{
    struct scenario *s = d->s;
    CHECK(s->place_count < PLACES_MAX);
    struct place *p = &s->places[s->place_count];
    *p = (struct place){.kind = kind, .site = site};
    snprintf(p->name, sizeof p->name, "%c%u",
             place_is_exchange(p)   ? 'x'
             : kind == PLACE_STREAM ? 's'
                                    : 'q',
             s->place_count % PLACES_MAX);
    return s->place_count++;
}

/* A place of the same kind and name in another site. */
static unsigned add_twin(struct drawing *d, unsigned of, unsigned site)
{
    unsigned twin = add_place(d, d->s->places[of].kind, site);
    memcpy(d->s->places[twin].name, d->s->places[of].name, PLACE_NAME_SIZE);
    return twin;
}

static enum place_kind draw_exchange_kind(struct drawing *d)
{
    return (enum place_kind)ONE_OF(d, PLACE_FANOUT, PLACE_DIRECT, PLACE_TOPIC);
}

static struct edge *add_edge(struct drawing *d, enum edge_kind kind, unsigned from, unsigned to)
{
    CHECK(d->s->edge_count < EDGES_MAX);
    struct edge *r = &d->s->edges[d->s->edge_count++];
    *r = (struct edge){.kind = kind, .from = from, .to = to, .key = NONE, .new_key = NONE};
    if (kind == EDGE_BINDING) return r;
    r->site = d->s->places[to].site;
    r->ack_mode = chance(d, 4) ? (enum ack_mode)ONE_OF(d, ACK_ON_PUBLISH, ACK_NEVER) : ACK_ON_CONFIRM;
    r->prefetch = ONE_OF(d, 0, 0, 5, 50);
    r->reconnect_s = ONE_OF(d, 0, 1, 1, 2);
    r->heartbeat_s = ONE_OF(d, 0, 2, 2, 5);
    return r;
}

static void add_source(struct drawing *d, unsigned place)
{
    CHECK(d->s->source_count < SOURCES_MAX);
    d->s->sources[d->s->source_count++] =
        (struct source){.place = place,
                        .gap_ms = ONE_OF(d, 80, 200, 400),
                        .burst = ONE_OF(d, 0, 0, 20, 80),
                        .has_sequence = chance(d, d->odds.sequences),
                        .padded_percent = ONE_OF(d, 0, 0, 0, d->odds.padding),
                        .large_percent = d->odds.undeliverable ? 3 : ONE_OF(d, 0, 0, 0, 2)};
}

static void add_consumer(struct drawing *d, unsigned place)
{
    struct place *p = &d->s->places[place];
    p->consumption = CONSUME_ALWAYS;
    p->has_timeout = p->has_single_consumer = false; /* these are for queues that only a link consumes from */
    p->prefetch = ONE_OF(d, 1, 10, 100);
    p->ack_gap_ms = p->kind == PLACE_STREAM ? 0 : ONE_OF(d, 0, 0, 20, 150);
    p->consumer_stalls = p->kind == PLACE_QUEUE && chance(d, p->max_length ? 70 : 15);
}

static void draw_source_queue(struct drawing *d, unsigned queue)
{
    d->s->places[queue].has_timeout = chance(d, d->odds.delivery_limit / 2);
    d->s->places[queue].has_single_consumer = chance(d, 10);
    if (chance(d, d->odds.delivery_limit)) d->s->places[queue].delivery_limit = ONE_OF(d, 3, 5, 20);
}

/* --- links --- */

static struct edge *add_shovel(struct drawing *d, unsigned from, unsigned depth);

/* Its policy then names the upstream, and a queue has only one. */
static bool is_federated(const struct scenario *s, unsigned place)
{
    for (const struct edge *r = s->edges; r < s->edges + s->edge_count; r++)
        if (r->kind == EDGE_FEDERATION && r->to == place) return true;
    return false;
}

/* Gives a place that messages arrive in a way out: bindings, a consumer, or the next link of a chain. */
static void add_exit(struct drawing *d, unsigned place, unsigned depth)
{
    struct place *p = &d->s->places[place];
    if (place_is_exchange(p)) {
        for (unsigned i = 0, count = ONE_OF(d, 1, 1, 2); i < count; i++) {
            unsigned queue = add_place(d, PLACE_QUEUE, p->site);
            struct edge *binding = add_edge(d, EDGE_BINDING, place, queue);
            if (p->kind != PLACE_FANOUT) binding->key = i ? (int)below(d, KEYS) : 0;
            add_exit(d, queue, depth + i);
        }
        return;
    }
    if (p->kind == PLACE_QUEUE && chance(d, d->odds.full)) p->max_length = ONE_OF(d, 2, 10, 30);
    p->refuses_large = p->kind == PLACE_QUEUE && !is_federated(d->s, place) && chance(d, d->odds.undeliverable);
    d->s->has_undeliverable |= p->refuses_large;
    if (depth < CHAIN_MAX && p->kind == PLACE_QUEUE && chance(d, d->odds.chain)) add_shovel(d, place, depth);
    else add_consumer(d, place);
}

static struct edge *connect_by_shovel(struct drawing *d, unsigned from, unsigned to)
{
    const struct place *source = &d->s->places[from];
    struct edge *r = add_edge(d, EDGE_SHOVEL, from, to);
    if (chance(d, 50)) r->site = chance(d, 80) ? source->site : below(d, d->s->site_count);
    if (source->kind == PLACE_DIRECT || source->kind == PLACE_TOPIC) r->key = 0;
    if (source->kind == PLACE_STREAM && r->ack_mode == ACK_NEVER) r->ack_mode = ACK_ON_CONFIRM; /* streams need acks */
    if (source->kind == PLACE_QUEUE) draw_source_queue(d, from);
    if (place_is_exchange(&d->s->places[to])) r->new_key = 0;
    r->rate = chance(d, 10) ? 30 : 0;
    r->adds_headers = chance(d, 30);
    r->adds_keys = d->s->places[to].deduplicates;
    return r;
}

static struct edge *add_shovel(struct drawing *d, unsigned from, unsigned depth)
{
    unsigned here = d->s->places[from].site, site = chance(d, 8) ? here : other_site(d, here);
    enum place_kind kind = chance(d, 75) ? PLACE_QUEUE : chance(d, 30) ? PLACE_STREAM : draw_exchange_kind(d);
    unsigned to = add_place(d, kind, site);
    d->s->places[to].deduplicates = kind == PLACE_QUEUE && chance(d, d->odds.keys);
    struct edge *r = connect_by_shovel(d, from, to);
    add_exit(d, to, depth + 1);
    return r;
}

/* --- flows: a publisher, and where its messages go --- */

static void draw_shovel_flow(struct drawing *d, enum place_kind kind, unsigned site)
{
    unsigned from = add_place(d, kind, site);
    struct edge *r = add_shovel(d, from, 0);
    unsigned to_site = d->s->places[r->to].site;
    add_source(d, from);
    if (kind == PLACE_QUEUE && chance(d, d->odds.count)) {
        r->delete_after = ONE_OF(d, 10, 25, 40);
        r->ack_mode = ACK_ON_CONFIRM;
        add_consumer(d, from);
        d->s->places[from].consumption = CONSUME_AT_END;
    } else if (kind == PLACE_QUEUE && chance(d, 15)) {
        add_consumer(d, from);
    } else if (d->s->site_count == SITES_MAX && to_site != site && chance(d, 70)) { /* two sites feed the third */
        unsigned twin = add_twin(d, from, third_site(site, to_site));
        connect_by_shovel(d, twin, r->to);
        add_source(d, twin);
    }
}

static void draw_exchange_federation(struct drawing *d, unsigned site)
{
    unsigned upstream = add_place(d, draw_exchange_kind(d), site), to_site = other_site(d, site);
    unsigned downstream = add_twin(d, upstream, to_site);
    struct edge *r = add_edge(d, EDGE_FEDERATION, upstream, downstream);
    add_source(d, upstream);
    add_exit(d, downstream, 1);
    if (chance(d, 30)) {
        add_source(d, upstream);
        d->s->sources[d->s->source_count - 1].key = 1;
    }
    r->is_in_set = chance(d, 35);
    if (r->is_in_set) { /* a second exchange of the same upstream */
        unsigned second = add_place(d, d->s->places[upstream].kind, site);
        struct edge *entry = add_edge(d, EDGE_FEDERATION, second, downstream);
        *entry = *r;
        entry->from = second;
        add_source(d, second);
    } else if (chance(d, 30)) { /* each is the other's upstream */
        add_edge(d, EDGE_FEDERATION, downstream, upstream);
        add_exit(d, upstream, CHAIN_MAX);
        add_source(d, downstream);
    }
    if (d->s->site_count < SITES_MAX || chance(d, 15)) return;
    unsigned twin = add_twin(d, upstream, third_site(site, to_site));
    add_edge(d, EDGE_FEDERATION, upstream, twin);
    add_exit(d, twin, CHAIN_MAX);
}

static void draw_queue_federation(struct drawing *d, unsigned site)
{
    unsigned upstream = add_place(d, PLACE_QUEUE, site), downstream = add_twin(d, upstream, other_site(d, site));
    add_edge(d, EDGE_FEDERATION, upstream, downstream);
    add_source(d, upstream);
    draw_source_queue(d, upstream);
    add_exit(d, downstream, CHAIN_MAX);
    if (chance(d, 30)) add_consumer(d, upstream);
    if (!d->s->places[upstream].consumption || chance(d, 50)) return;
    add_edge(d, EDGE_FEDERATION, downstream, upstream);
    add_source(d, downstream);
}

static void draw_flow(struct drawing *d)
{
    unsigned site = below(d, d->s->site_count), kind = below(d, 100);
    if (kind < 35) draw_shovel_flow(d, PLACE_QUEUE, site);
    else if (kind < 50) draw_shovel_flow(d, draw_exchange_kind(d), site);
    else if (kind < 58) draw_shovel_flow(d, PLACE_STREAM, site);
    else if (kind < 85) draw_exchange_federation(d, site);
    else draw_queue_federation(d, site);
}

/* --- clusters and faults --- */

enum { CLOCK_SKEW_MS = 2 * 3600 * 1000 };

static void draw_cluster(struct drawing *d, struct plan *cluster, unsigned fault_percent)
{
    plan_draw(cluster, random_u64(&d->random));
    cluster->nodes = chance(d, 3) ? 5 : ONE_OF(d, 1, 3);
    if (cluster->nodes == 1) cluster->replicas = 1;
    else cluster->replicas = chance(d, 10) ? 1 : 3;
    cluster->groups = ONE_OF(d, 1, 1, 2, 3);
    cluster->shards = ONE_OF(d, 1, 1, 1, 1, 1, 1, 2, 0);
    exception_if("members-fixed", cluster->replace_failed_after_ms || cluster->faults[FAULT_WIPE]);
    cluster->replace_failed_after_ms = 0;
    cluster->faults[FAULT_WIPE] = false;
    cluster->node_id_max = 0; /* It was drawn for another number of nodes. */
    cluster->fault_gap_ms = ONE_OF(d, 3000, 6000, 10000);
    for (enum fault fault = 0; fault < FAULT_WIPE; fault++) {
        bool moves_links = fault == FAULT_KILL || fault == FAULT_RESTART || fault == FAULT_ROLLING_RESTART;
        cluster->faults[fault] = chance(d, moves_links ? 2 * fault_percent : fault_percent);
    }
}

static void draw_crawling_flow(struct drawing *d)
{
    struct scenario *s = d->s;
    s->wan_crawls = true;
    s->wan_bytes_per_ms = 3;
    s->body_bytes = 20;
    s->large_bytes = 250 << 10;
    s->large_max = 1;
    d->odds.chain = d->odds.padding = d->odds.undeliverable = 0;
    draw_flow(d);
    for (unsigned i = 0; i < s->source_count; i++) s->sources[i].large_percent = i ? 0 : 20;
}

/* An AMQP 1.0 source gives no deduplication keys and cannot start at a stream's first message. An AMQP 1.0 destination
 * does not say that a message is too large for a queue. Neither carries headers that fill a frame. */
static void draw_protocols(struct drawing *d)
{
    struct scenario *s = d->s;
    if (exception_if("undeliverable-alone", s->has_undeliverable) || !chance(d, 40)) return;
    for (struct edge *r = s->edges; r < s->edges + s->edge_count; r++) {
        if (r->kind != EDGE_SHOVEL) continue;
        r->from_amqp10 = s->places[r->from].kind == PLACE_QUEUE && !r->adds_keys && chance(d, 70);
        r->to_amqp10 = chance(d, 70);
    }
    for (unsigned i = 0; i < s->source_count; i++) s->sources[i].padded_percent = 0;
}

static bool is_only_entrance(const struct scenario *s, const struct edge *edge)
{
    for (const struct edge *r = s->edges; r < s->edges + s->edge_count; r++)
        if (r != edge && r->to == edge->to) return false;
    return true;
}

/* The keys that a migration uses. Preserved messages skip deduplication. */
static void draw_migration_keys(struct drawing *d)
{
    struct scenario *s = d->s;
    if (!chance(d, 50)) return;
    for (struct edge *r = s->edges; r < s->edges + s->edge_count; r++) {
        struct place *to = &s->places[r->to];
        if (r->kind != EDGE_SHOVEL || r->from_amqp10 || r->to_amqp10 || to->kind != PLACE_QUEUE) continue;
        if (!is_only_entrance(s, r)) continue;
        r->preserves = !r->adds_keys && chance(d, 70);
        r->awaits_consumer = to->consumption == CONSUME_ALWAYS && chance(d, 60);
        to->consumer_leaves = r->awaits_consumer;
        to->drops_head = r->preserves && r->site == to->site && r->ack_mode == ACK_ON_CONFIRM && to->max_length &&
                         to->consumption == CONSUME_ALWAYS && !to->refuses_large;
    }
}

/* Links keep an eighth of the watermark in memory, which is here at most two blocks. */
static void draw_files(struct drawing *d)
{
    struct scenario *s = d->s;
    if (s->has_undeliverable || s->wan_crawls || s->sources[0].flood || chance(d, 80)) return;
    s->has_files = true;
    s->watermark_bytes = ONE_OF(d, 1, 1, 1 << 20, 4 << 20);
    s->bad_read_percent = ONE_OF(d, 0, 15, 40);
    s->large_bytes = ONE_OF(d, 256 << 10, 300 << 10, 600 << 10);
    s->large_max = 4;
    s->wan_bytes_per_ms = ONE_OF(d, 1000, 10000);
    for (unsigned i = 0; i < s->source_count; i++) s->sources[i].large_percent = 10;
}

void scenario_draw(struct scenario *s, uint64_t seed)
{
    struct drawing drawing = {.s = s, .random = {random_u64(&(struct random){seed})}}, *d = &drawing;
    memset(s, 0, sizeof *s);
    s->site_count = chance(d, 25) ? 3 : 2;
    s->same_names = chance(d, 70);
    unsigned cluster_fault_percent = ONE_OF(d, 0, 5, 12, 30), link_fault_percent = ONE_OF(d, 0, 15, 30, 60);
    for (unsigned site = 0; site < s->site_count; site++) draw_cluster(d, &s->clusters[site], cluster_fault_percent);
    for (enum link_fault fault = 0; fault < LINK_FAULT_COUNT; fault++) s->faults[fault] = chance(d, link_fault_percent);
    s->fault_gap_ms = ONE_OF(d, 1500, 3000, 6000);
    s->wan_delay_ms = ONE_OF(d, 1, 10, 40, 100);
    s->wan_bytes_per_ms = ONE_OF(d, 100, 1000, 10000);
    s->socket_buffer_bytes = ONE_OF(d, 8 << 10, 64 << 10, 256 << 10);
    s->body_bytes = ONE_OF(d, 20, 20, 300, 2000);
    s->large_bytes = ONE_OF(d, 10 << 10, 60 << 10);
    s->large_max = UINT32_MAX;

    d->odds.full = ONE_OF(d, 0, 30, 80);
    d->odds.delivery_limit = ONE_OF(d, 0, 30, 80);
    d->odds.sequences = ONE_OF(d, 0, 30, 80);
    d->odds.keys = ONE_OF(d, 0, 30, 80);
    d->odds.chain = ONE_OF(d, 0, 0, 40);
    d->odds.padding = 3;
    d->odds.undeliverable = ONE_OF(d, 0, 0, 0, 0, 70);
    d->odds.count = exception_if("undeliverable-alone", d->odds.undeliverable) ? 0 : 20;
    if (chance(d, 8)) /* These draws only keep the scenarios of known seeds. */
        for (unsigned site = 0; site < d->s->site_count; site++) random_u64(&d->random);
    if (chance(d, 2)) draw_crawling_flow(d);
    else
        for (unsigned flows = ONE_OF(d, 1, 1, 2, 3); flows; flows--) draw_flow(d);
    if (s->body_bytes == 20 && !s->wan_crawls && !d->odds.full && !s->has_undeliverable && chance(d, 15))
        s->sources[0].flood = 3000;
    draw_protocols(d);
    for (unsigned site = 0; site < s->site_count; site++) {
        struct plan *cluster = &s->clusters[site];
        cluster->faults[FAULT_FORCED_RECOVERY] =
            !exception_if("damage-or-removal", cluster->faults[FAULT_BIT_FLIP]) && chance(d, 15);
        s->clock_skews_ms[site] = DRAW(&d->random, 0, 0, -CLOCK_SKEW_MS, CLOCK_SKEW_MS);
    }
    draw_migration_keys(d);
    draw_files(d);
}
