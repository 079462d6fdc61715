/* Links: first in, first out, but for what may pass (replication/link/link.h); delayed; slow; cut in one direction or
 * both; broken with all that was on its way. */
#include "replication/link/link.h"
#include "tests/sim/sim.h"
#include "tests/sim/swarm/addresses.h"
#include "tests/sim/swarm/copies.h"

enum {
    DELAY_MS = 3,
    RETRY_MS = 150,
    HELD_WAYS_MAX = 16,
};

/* What has to wait behind packets that are still on the line. */
struct held {
    bool all;
    uint64_t ways[HELD_WAYS_MAX];
    unsigned way_count;
};

static struct net_pair *pair_of(struct world *w, uint32_t line, uint8_t a, uint8_t b)
{
    for (unsigned i = 0; i < w->pair_count; i++) {
        struct net_pair *p = &w->pairs[i];
        if (p->line == line && ((p->a == a && p->b == b) || (p->a == b && p->b == a))) return p;
    }
    return NULL;
}

static int direction(const struct net_pair *p, uint8_t from)
{
    return p->a == from ? 0 : 1;
}

static void open_pair(struct world *w, uint32_t line, uint8_t a, uint8_t b)
{
    struct net_pair *p = &w->pairs[w->pair_count++];
    p->line = line;
    p->a = a;
    p->b = b;
    for (int d = 0; d < 2; d++) {
        list_init(&p->packets[d]);
        list_init(&p->urgent[d]);
    }
}

void net_open(struct world *w)
{
    for (uint32_t line = 0; line < shards_lines_max(w); line++)
        for (uint8_t a = 1; a <= w->node_count; a++)
            for (uint8_t b = (uint8_t)(a + 1); b <= w->node_count; b++) open_pair(w, line, a, b);
}

static void free_packets(struct list *packets)
{
    while (!list_empty(packets)) {
        struct packet *packet = LIST_ITEM(packets->next, struct packet, link);
        list_remove(&packet->link);
        blob_unref(packet->blob);
        mem_free(packet);
    }
}

static void drop_packets(struct net_pair *p)
{
    for (int d = 0; d < 2; d++) {
        free_packets(&p->packets[d]);
        free_packets(&p->urgent[d]);
        p->last_due_ms[d] = 0;
        p->silent_since_ms[d] = 0;
    }
}

void net_close(struct world *w)
{
    for (unsigned i = 0; i < w->pair_count; i++) drop_packets(&w->pairs[i]);
}

bool net_connected(struct world *w, uint32_t line, uint8_t a, uint8_t b)
{
    const struct net_pair *p = pair_of(w, line, a, b);
    return p && p->up;
}

bool net_is_cut(struct world *w, uint8_t a, uint8_t b)
{
    const struct net_pair *p = pair_of(w, 0, a, b);
    return !p || p->cut[0] || p->cut[1];
}

static bool has_large(const struct list *packets, uint64_t way)
{
    for (const struct list *link = packets->previous; link != packets; link = link->previous) {
        const struct packet *last = LIST_ITEM(link, struct packet, link);
        if (last->way == way) return last->large;
    }
    return false;
}

uint64_t net_queued(struct world *w, uint32_t line, uint8_t from, uint8_t to)
{
    struct net_pair *p = pair_of(w, line, from, to);
    uint64_t bytes = 0;
    if (!p) return 0;
    LIST_FOR(&p->packets[direction(p, from)], link) bytes += LIST_ITEM(link, struct packet, link)->blob->size;
    return bytes;
}

uint64_t net_queued_before(struct world *w, uint32_t line, uint8_t from, uint8_t to, uint64_t way, uint64_t position)
{
    struct net_pair *p = pair_of(w, line, from, to);
    uint64_t bytes = 0;
    if (!p) return 0;
    LIST_FOR(&p->packets[direction(p, from)], link)
    {
        const struct packet *packet = LIST_ITEM(link, struct packet, link);
        if (packet->large ? packet->way == way : packet->position <= position) bytes += packet->blob->size;
    }
    return bytes;
}

uint64_t net_position(struct world *w, uint32_t line, uint8_t from, uint8_t to)
{
    const struct net_pair *p = pair_of(w, line, from, to);
    return p ? p->position[direction(p, from)] : 0;
}

void net_send(struct world *w, uint32_t line, uint8_t from, uint8_t to, uint64_t way, uint8_t type, struct slice head,
              const struct part *parts, uint32_t part_count)
{
    struct net_pair *p = pair_of(w, line, from, to);
    if (!p || !p->up) return;
    p->overrun |= w->options.pressure && net_queued(w, line, from, to) > SIM_LINK_QUEUE_MAX;
    size_t size = head.size;
    for (uint32_t i = 0; i < part_count; i++) size += parts[i].size;
    struct packet *packet = mem_zalloc(sizeof *packet);
    packet->type = type;
    packet->way = way;
    packet->left = size;
    packet->blob = blob_create(size);
    memcpy(packet->blob->data, head.data, head.size);
    size_t at = head.size;
    for (uint32_t i = 0; i < part_count; i++) {
        struct slice bytes = part_slice(parts[i]);
        memcpy(packet->blob->data + at, bytes.data, bytes.size);
        at += bytes.size;
    }
    int d = direction(p, from);
    packet->due_ms = w->now_ms + random_below(&w->random, DELAY_MS);
    packet->position = ++p->position[d];
    if (way == LINK_URGENT) {
        list_append(&p->urgent[d], &packet->link);
        return;
    }
    packet->large = size > SIM_WHOLE_MAX || has_large(&p->packets[d], way);
    if (packet->due_ms < p->last_due_ms[d]) packet->due_ms = p->last_due_ms[d];
    p->last_due_ms[d] = packet->due_ms;
    list_append(&p->packets[d], &packet->link);
}

static void take_down(struct world *w, struct net_pair *p, uint8_t dead)
{
    if (!p->up) return;
    p->up = p->overrun = false;
    copies_disconnect(w, p);
    p->retry_ms = w->now_ms + RETRY_MS + random_below(&w->random, RETRY_MS);
    drop_packets(p);
    if (p->a != dead) node_down(w->nodes[p->a], p->line, p->b, p->b == dead);
    if (p->b != dead) node_down(w->nodes[p->b], p->line, p->a, p->a == dead);
}

void net_node_died(struct world *w, uint8_t node)
{
    for (unsigned i = 0; i < w->pair_count; i++) {
        struct net_pair *p = &w->pairs[i];
        if (p->a != node && p->b != node) continue;
        bool known = !p->cut[0] && !p->cut[1]; /* connect refused cannot be seen through a partition */
        if (known) take_down(w, p, node);
        else if (p->up) {
            drop_packets(p);
            p->up = false;
            copies_disconnect(w, p);
            p->retry_ms = w->now_ms + SIM_LINK_SILENCE_MS;
            node_down(w->nodes[p->a == node ? p->b : p->a], p->line, node, false);
        }
    }
}

void net_break(struct world *w, uint8_t a, uint8_t b)
{
    uint32_t line = shards_lines_max(w) > 1 ? (uint32_t)random_below(&w->random, shards_lines_max(w)) : 0;
    struct net_pair *p = pair_of(w, line, a, b);
    if (p) take_down(w, p, 0);
}

void net_slow(struct world *w, uint8_t a, uint8_t b, uint32_t speed, uint64_t until_ms)
{
    for (uint32_t line = 0; line < shards_lines_max(w); line++) {
        struct net_pair *p = pair_of(w, line, a, b);
        p->speed = speed;
        p->slow_until_ms = until_ms;
    }
}

static void cut_pair(struct world *w, struct net_pair *p, int d, bool one_way, bool cut)
{
    p->cut[d] = cut;
    if (!one_way) p->cut[1 - d] = cut;
    for (int i = 0; i < 2; i++) p->silent_since_ms[i] = p->cut[i] ? w->now_ms : 0;
}

void net_cut(struct world *w, uint8_t a, uint8_t b, bool one_way, bool cut)
{
    for (uint32_t line = 0; line < shards_lines_max(w); line++) {
        struct net_pair *p = pair_of(w, line, a, b);
        cut_pair(w, p, direction(p, a), one_way, cut);
    }
}

void net_cut_group(struct world *w, uint8_t a, uint8_t b, uint32_t group)
{
    const struct sim_node *n = w->nodes[a];
    cut_pair(w, pair_of(w, shard_line_of_group(&n->shards[group % n->shard_count], b, group), a, b), 0, false, true);
}

static bool must_wait(const struct held *h, const struct packet *packet)
{
    for (unsigned i = 0; i < h->way_count; i++)
        if (h->ways[i] == packet->way) return true;
    return false;
}

static void hold(struct held *h, const struct packet *packet)
{
    h->all = !packet->large || h->way_count == HELD_WAYS_MAX;
    if (!h->all) h->ways[h->way_count++] = packet->way;
}

/* The line takes up to `room` bytes; packets that are through go to `whole`. If it is `shared`, a large packet leaves half of
 * the room to those behind it. */
static void carry(struct world *w, struct net_pair *p, int d, struct list *packets, bool shared, size_t *room, struct list *whole)
{
    uint8_t from = d == 0 ? p->a : p->b, to = d == 0 ? p->b : p->a;
    struct held held = {0};
    LIST_FOR_SAFE(packets, link)
    {
        struct packet *packet = LIST_ITEM(link, struct packet, link);
        if (held.all || !*room || packet->due_ms > w->now_ms) return; /* so are those behind it, but for some urgent ones */
        if (must_wait(&held, packet)) continue;
        size_t share = shared && packet->large ? (*room + 1) / 2 : *room, some = packet->left < share ? packet->left : share;
        packet->left -= some;
        *room -= some;
        if (!packet->left) {
            list_remove(link);
            list_append(whole, link);
            continue;
        }
        if (packet->blob->size > SIM_WHOLE_MAX)
            node_coming(w->nodes[to], p->line, from, packet->type, slice_of(packet->blob->data, packet->blob->size - packet->left));
        hold(&held, packet);
    }
}

static bool has_due(const struct world *w, const struct list *packets)
{
    return !list_empty(packets) && LIST_ITEM(packets->next, struct packet, link)->due_ms <= w->now_ms;
}

static void deliver(struct world *w, struct net_pair *p, int d)
{
    uint8_t from = d == 0 ? p->a : p->b, to = d == 0 ? p->b : p->a;
    if (!has_due(w, &p->urgent[d]) && !has_due(w, &p->packets[d])) return;
    if (p->cut[d] || !node_alive(w->nodes[to])) return;
    struct list whole;
    list_init(&whole);
    size_t room = w->options.pressure ? SIM_LINK_BYTES_A_MS : SIZE_MAX;
    if (w->now_ms < p->slow_until_ms) room = p->speed;
    carry(w, p, d, &p->urgent[d], false, &room, &whole);
    carry(w, p, d, &p->packets[d], true, &room, &whole);
    carry(w, p, d, &p->packets[d], false, &room, &whole); /* what nobody else wanted */
    while (p->up && !list_empty(&whole)) {
        struct packet *packet = LIST_ITEM(whole.next, struct packet, link);
        list_remove(&packet->link);
        node_frame(w->nodes[to], p->line, from, packet->type, packet->blob);
        blob_unref(packet->blob);
        mem_free(packet);
    }
    free_packets(&whole);
}

static bool silent(const struct world *w, const struct net_pair *p, int d)
{
    return p->cut[d] && p->silent_since_ms[d] && w->now_ms > p->silent_since_ms[d] + SIM_LINK_SILENCE_MS;
}

static void try_up(struct world *w, struct net_pair *p)
{
    struct sim_node *a = w->nodes[p->a], *b = w->nodes[p->b];
    if (w->now_ms < p->retry_ms || p->cut[0] || p->cut[1] || !node_alive(a) || !node_alive(b)) return;
    if (!shards_have_line(a, b, p->line)) return;
    if (!addresses_can_dial(a, b) && !addresses_can_dial(b, a)) return;
    if (a->tokens ? !copies_connect(w, p) : !data_lets_meet(a, b, p->line) || !data_lets_meet(b, a, p->line)) {
        p->retry_ms = w->now_ms + RETRY_MS;
        return;
    }
    p->up = true;
    bool a_first = random_percent(&w->random, 50);
    node_up(a_first ? a : b, p->line, a_first ? p->b : p->a);
    if (p->up) node_up(a_first ? b : a, p->line, a_first ? p->a : p->b);
}

void net_tick(struct world *w)
{
    for (unsigned i = 0; i < w->pair_count; i++) {
        struct net_pair *p = &w->pairs[i];
        if (p->up && p->overrun) {
            world_fail(w, "more waits on the link between nodes %u and %u than it holds", p->a, p->b);
            take_down(w, p, 0);
        }
        if (p->up && (silent(w, p, 0) || silent(w, p, 1))) take_down(w, p, 0);
        if (!p->up) try_up(w, p);
        for (int d = 0; d < 2 && p->up; d++) deliver(w, p, d);
    }
}
