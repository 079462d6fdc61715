/* The carriers: rings between the shards of this node, and what brokers and groups send by them and by links
 * (broker_io, group_io); what links tell. */
#include "node/queue/port/alarms.h"
#include "node/queue/port/disk_credit.h"
#include "node/runtime/engine/engine_internal.h"

#include "base/check.h"
#include "base/reader.h"
#include "node/runtime/engine/clock_skew.h"
#include "replication/group/generation.h"
#include "replication/group/lost.h"
#include "replication/link/link.h"
#include "replication/link/tokens.h"

/* --- rings --- */

/* Never 0. The bodies of deliveries do not count: their number does. */
void engine_post(struct engine *e, uint16_t to, struct mail *m)
{
    CHECK(to != e->params.shard && to < e->params.shard_count);
    m->shard = e->params.shard;
    if (m->node == 0) m->node = e->params.node;
    e->posted[to] = true;
    struct engine *sibling = e->io->sibling(e->io->self, to); /* NULL: it goes in the first turn, then */
    if (sibling && list_empty(&e->overflow[to]) && ring_push(sibling->rings_in[e->params.shard], m)) return;
    list_append(&e->overflow[to], &m->link);
    e->overflow_count++;
}

static void push_overflow(struct engine *e, uint16_t to)
{
    struct ring *ring = e->io->sibling(e->io->self, to)->rings_in[e->params.shard];
    while (!list_empty(&e->overflow[to])) {
        struct mail *m = LIST_ITEM(e->overflow[to].next, struct mail, link);
        list_remove(&m->link);
        if (!ring_push(ring, m)) {
            list_prepend(&e->overflow[to], &m->link);
            return;
        }
        e->overflow_count--;
        e->posted[to] = true;
    }
}

static void take_one(struct engine *e, struct mail *m)
{
    if (m->type >= ENGINE_MAIL) {
        e->io->take(e->io->self, m);
        return;
    }
    if (m->type == MAIL_EPOCH) e->io->epoch_taken(e->io->self, m->epoch.epoch);
    broker_mail(e->broker, m);
}

/* The cluster gave this node up under its old epoch. */
static void take_epoch(struct engine *e)
{
    struct mail *m = mail_create(MAIL_EPOCH);
    m->epoch.epoch = e->epoch_wanted;
    m->node = e->params.node;
    e->epoch_wanted = 0;
    take_one(e, m);
}

void carrier_take(struct engine *e)
{
    if (e->epoch_wanted) take_epoch(e);
    for (uint16_t from = 0; from < e->params.shard_count; from++) {
        if (from == e->params.shard) continue;
        push_overflow(e, from);
        struct mail *m;
        while ((m = ring_pop(e->rings_in[from]))) take_one(e, m);
    }
}

void carrier_wake(struct engine *e)
{
    for (uint16_t to = 0; to < e->params.shard_count; to++) {
        if (e->posted[to]) e->io->wake(e->io->self, to);
        e->posted[to] = false;
    }
}

bool engine_is_congested(const struct engine *e)
{
    return e->overflow_count > 0;
}

void engine_take_epoch(struct engine *e, uint32_t epoch)
{
    e->epoch_wanted = epoch; /* not from inside of what the broker is doing now */
    e->io->turn_soon(e->io->self);
}

/* --- what links tell --- */

void engine_node_up(struct engine *e, uint8_t node, uint32_t epoch)
{
    e->peer_up_since_ms[node & (BROKER_NODES_MAX - 1)] = e->io->now_ms(e->io->self);
    for (uint32_t g = 0; g < e->params.placement->group_count; g++)
        if (e->groups[g].group) group_wake(e->groups[g].group);
    idle_end(e);
    e->tokens.peers |= UINT64_C(1) << (node & (BROKER_NODES_MAX - 1));
    broker_node_up(e->broker, node, epoch);
}

void engine_node_down(struct engine *e, uint8_t node, bool dead)
{
    uint64_t now = e->io->now_ms(e->io->self);
    e->peer_up_since_ms[node & (BROKER_NODES_MAX - 1)] = 0;
    if (dead) e->leader_backoffs[node & (BROKER_NODES_MAX - 1)] = (struct leader_backoff){0};
    idle_end(e);
    if (dead) engine_witness_node_exited(e, node);
    broker_node_down(e->broker, node, dead);
    for (uint32_t g = 0; g < e->params.placement->group_count; g++) {
        if (!e->groups[g].group || e->io->reaches(e->io->self, node, g)) continue;
        group_link_lost(e->groups[g].group, node);
        if (dead) group_node_dead(e->groups[g].group, node, now);
    }
}

/* The frames of a recreated group have this flag in their kind, and the generation after it. */
enum { KIND_HAS_GENERATION = 0x80 };

/* Reads the head of a group's frame, and returns false unless the frame is for this shard's generation of the group. */
static bool admit_frame(struct engine *e, struct reader *r, uint32_t *group, uint8_t *kind)
{
    *group = reader_le32(r);
    *kind = reader_u8(r);
    uint32_t generation = *kind & KIND_HAS_GENERATION ? reader_le32(r) : 0;
    *kind &= (uint8_t)~KIND_HAS_GENERATION;
    if (r->failed || *group >= e->params.placement->group_count || (generation && !*group)) return false;
    return *group % e->params.shard_count == e->params.shard && retire_meets_generation(e, *group, generation);
}

void engine_coming(struct engine *e, uint8_t node, uint8_t type, struct slice begun)
{
    struct reader r = reader_of(begun);
    uint32_t group;
    uint8_t kind;
    if (type != ENGINE_FRAME_GROUP || !admit_frame(e, &r, &group, &kind)) return;
    struct group *g = e->groups[group].group;
    if (g && kind == GROUP_MESSAGE_RAFT) group_coming(g, node, e->io->now_ms(e->io->self));
    if (g && kind == GROUP_MESSAGE_TRANSFER) group_copies_coming(g, node, e->io->now_ms(e->io->self));
}

void engine_frame(struct engine *e, uint8_t node, uint8_t type, struct blob *blob, uint32_t offset, uint32_t size)
{
    if (e->params.tokens && tokens_are_outdated(e->params.tokens)) return; /* It must neither vote nor acknowledge. */
    if (type == ENGINE_FRAME_TOKEN && e->params.tokens) {
        tokens_take_report(e->params.tokens, node, slice_of(blob->data + offset, size));
        return;
    }
    if (type == CLOCK_SKEW_FRAME) {
        clock_skew_take_report(e->clock_skew, node, slice_of(blob->data + offset, size));
        return;
    }
    if (type == ENGINE_FRAME_MAIL) {
        broker_frame(e->broker, node, blob, offset, size);
        return;
    }
    struct reader r = reader_of(slice_of(blob->data + offset, size));
    uint32_t group;
    uint8_t kind;
    if (type != ENGINE_FRAME_GROUP || !admit_frame(e, &r, &group, &kind)) return;
    uint32_t left = (uint32_t)reader_left(&r);
    bool opens = !e->groups[group].group &&
                 group_message_opens(kind, blob, offset + size - left, left, e->replicas[group].floor);
    if (opens && stall_disk_responds(e)) replica_open(e, group);
    else if (opens) e->awaited_replica = group + 1;
    if (!e->groups[group].group) return;
    group_receive(e->groups[group].group, node, kind, blob, offset + size - left, left, e->io->now_ms(e->io->self));
}

/* --- broker_io --- */

static void io_post(void *self, uint16_t shard, struct mail *m)
{
    engine_post(self, shard, m);
}

static void io_send(void *self, uint8_t node, struct slice head, const struct part *parts, uint32_t part_count)
{
    struct engine *e = self;
    e->io->send(e->io->self, node, mail_way(head), ENGINE_FRAME_MAIL, head, parts, part_count);
}

static struct disk_offer io_disk_offer(void *self)
{
    struct engine *e = self;
    return e->io->disk_offer(e->io->self);
}

static bool io_connected(void *self, uint8_t node)
{
    struct engine *e = self;
    return e->io->connected(e->io->self, node);
}

static bool io_reaches(void *self, uint8_t node, uint32_t group)
{
    struct engine *e = self;
    return e->io->reaches(e->io->self, node, group);
}

static uint64_t io_queued(void *self, uint8_t node, uint32_t group)
{
    struct engine *e = self;
    return e->io->queued_before(e->io->self, node, group, UINT64_MAX);
}

static uint64_t io_queued_total(void *self, uint8_t node)
{
    struct engine *e = self;
    return e->io->queued_bytes(e->io->self, node);
}

static uint64_t io_queued_large(void *self, uint8_t node, uint64_t way)
{
    struct engine *e = self;
    return e->io->queued_before(e->io->self, node, way, 0);
}

static uint32_t io_peer_epoch(void *self, uint8_t node)
{
    struct engine *e = self;
    return e->io->peer_epoch(e->io->self, node);
}

static void io_epoch_gone(void *self, uint32_t epoch)
{
    struct engine *e = self;
    e->io->epoch_gone(e->io->self, epoch);
}

static void io_random_bytes(void *self, void *bytes, size_t size)
{
    struct engine *e = self;
    e->io->random_bytes(e->io->self, bytes, size);
}

static uint64_t io_clock_ms(void *self)
{
    struct engine *e = self;
    return e->io->clock_ms(e->io->self);
}

static void io_seed(void *self, struct buf *items)
{
    struct engine *e = self;
    e->io->seed(e->io->self, items);
}

static void io_ask(void *self, uint64_t id, struct slice question)
{
    struct engine *e = self;
    e->io->ask(e->io->self, id, question);
}

static void io_note(void *self, int level, const char *line)
{
    struct engine *e = self;
    e->io->note(e->io->self, level, line);
}

/* --- group_io --- */

/* A group's entries, and a checkpoint on its way, each in order; mail has other ways. */
static uint64_t group_way(uint32_t group, uint8_t kind)
{
    return (uint64_t)kind << 40 | group;
}

static void group_io_send(void *self, uint32_t group, uint8_t node, uint8_t kind, struct slice head,
                          const struct part *parts, uint32_t part_count)
{
    struct engine *e = self;
    if (!io_connected(e, node)) return;
    if (kind == GROUP_MESSAGE_RAFT && part_count) e->entries_to |= UINT64_C(1) << (node & (BROKER_NODES_MAX - 1));
    uint32_t generation = generation_of_term(e->replicas[group].floor.term);
    size_t at = generation ? 9 : 5;
    uint8_t *whole = mem_alloc(at + head.size);
    memcpy(whole, &group, 4);
    whole[4] = generation ? kind | KIND_HAS_GENERATION : kind;
    if (generation) memcpy(whole + 5, &generation, 4);
    memcpy(whole + at, head.data, head.size);
    uint64_t way = group_message_is_urgent(kind, head, part_count) ? LINK_URGENT : group_way(group, kind);
    e->io->send(e->io->self, node, way, ENGINE_FRAME_GROUP, slice_of(whole, at + head.size), parts, part_count);
    mem_free(whole);
}

static bool group_io_drains(void *self, uint8_t node)
{
    return engine_node_drains(self, node);
}

static uint32_t group_io_placed_replicas(void *self, uint32_t group)
{
    const struct engine *e = self;
    return topology_placed(e->topology, group)->count;
}

static uint64_t group_io_catch_up_space(void *self, bool is_needed)
{
    struct engine *e = self;
    return e->io->catch_up_space(e->io->self, is_needed);
}

static bool group_io_is_silent(void *self, uint8_t node)
{
    const struct engine *e = self;
    return disk_credit_is_silent(e->broker, node);
}

static uint64_t group_io_aside_nodes(void *self, uint32_t group)
{
    const struct engine *e = self;
    return alarms_spared_nodes(e->broker, group);
}

static uint64_t group_io_position(void *self, uint32_t group, uint8_t node)
{
    struct engine *e = self;
    return e->io->position(e->io->self, node, group);
}

static uint64_t group_io_waiting(void *self, uint32_t group, uint8_t node, uint64_t position)
{
    struct engine *e = self;
    return e->io->queued_before(e->io->self, node, group_way(group, GROUP_MESSAGE_RAFT), position);
}

static bool group_io_sends_checkpoint(void *self, uint32_t group, uint8_t node)
{
    struct engine *e = self;
    return e->io->queued_before(e->io->self, node, group_way(group, GROUP_MESSAGE_TRANSFER), 0) > 0;
}

static void group_io_leading(void *self, uint32_t group, uint64_t term, bool leads)
{
    struct engine *e = self;
    engine_note(e, LOG_INFO, "group %s group=%u term=%llu", leads ? "leads" : "leads_no_more", group,
                (unsigned long long)term);
    if (e->broker) broker_leading(e->broker, group, term, leads);
}

static void group_io_effects(void *self, uint32_t group)
{
    struct engine *e = self;
    broker_effects(e->broker, group);
}

static void group_io_dropped(void *self, uint32_t group, struct group_floor floor)
{
    replica_dropped(self, group, floor);
}

static void group_io_unknown(void *self, uint32_t group, uint64_t index, const char *what)
{
    replica_unknown(self, group, index, what);
}

static void group_io_broken(void *self, uint32_t group, const struct err *err)
{
    rebuild_broken(self, group, err);
}

static void group_io_reopen(void *self, uint32_t group)
{
    rebuild_reopen(self, group);
}

static void group_io_no_good_copy(void *self, uint32_t group)
{
    rebuild_log_lost(self, group);
}

void carrier_open(struct engine *e)
{
    uint16_t count = e->params.shard_count;
    e->rings_in = mem_zalloc(count * sizeof *e->rings_in);
    e->overflow = mem_zalloc(count * sizeof *e->overflow);
    e->posted = mem_zalloc(count * sizeof *e->posted);
    for (uint16_t i = 0; i < count; i++) {
        list_init(&e->overflow[i]);
        if (i != e->params.shard) e->rings_in[i] = ring_create(ENGINE_RING_CAPACITY);
    }
    e->broker_io = (struct broker_io){
        .self = e,
        .post = io_post,
        .send = io_send,
        .connected = io_connected,
        .reaches = io_reaches,
        .queued = io_queued,
        .queued_large = io_queued_large,
        .queued_total = io_queued_total,
        .peer_epoch = io_peer_epoch,
        .epoch_gone = io_epoch_gone,
        .random_bytes = io_random_bytes,
        .clock_ms = io_clock_ms,
        .seed = e->io->seed ? io_seed : NULL,
        .ask = io_ask,
        .disk_offer = e->io->disk_offer ? io_disk_offer : NULL,
        .note = io_note,
    };
    e->group_io = (struct group_io){
        .self = e,
        .send = group_io_send,
        .connected = io_connected,
        .drains = group_io_drains,
        .congestion = io_queued_total,
        .is_silent = group_io_is_silent,
        .catch_up_space = e->io->catch_up_space ? group_io_catch_up_space : NULL,
        .aside_nodes = group_io_aside_nodes,
        .position = group_io_position,
        .waiting = group_io_waiting,
        .sends_checkpoint = group_io_sends_checkpoint,
        .placed_replicas = group_io_placed_replicas,
        .leading = group_io_leading,
        .effects = group_io_effects,
        .dropped = group_io_dropped,
        .keep_tail = truncated_keep,
        .unknown = group_io_unknown,
        .broken = group_io_broken,
        .reopen = group_io_reopen,
        .no_good_copy = group_io_no_good_copy,
        .degraded = engine_witness_degraded,
        .lacks_copies = engine_witness_lacks_copies,
        .meta_contact_ms = engine_witness_meta_contact_ms,
        .note = io_note,
    };
}

void carrier_close(struct engine *e)
{
    for (uint16_t i = 0; i < e->params.shard_count; i++) {
        struct mail *m;
        while (e->rings_in[i] && (m = ring_pop(e->rings_in[i]))) mail_destroy(m);
        if (e->rings_in[i]) ring_destroy(e->rings_in[i]);
        LIST_FOR_SAFE(&e->overflow[i], link) {
            list_remove(link);
            mail_destroy(LIST_ITEM(link, struct mail, link));
        }
    }
    mem_free(e->rings_in);
    mem_free(e->overflow);
    mem_free(e->posted);
}
