/* Holds a port's chunks back until their disk space is reserved (disk_credit.h), and the copies of a large message
 * until it is their turn (fanout.h). A held chunk has never been sent. */
#include "node/queue/port/alarms.h"
#include "node/queue/port/disk_credit.h"
#include "node/queue/port/key_order.h"
#include "node/queue/port/port_internal.h"

enum {
    LONG_WAIT_MS = 10000,
    WARNING_MS = 2000,
    LARGE_BYTES = 1 << 20,
    REPORTED_MS = 10000,        /* after the next warning was due, because the client usually tries again */
    LEFT_BEHIND_MAX = 16 << 20, /* bytes of closed channels that a shard keeps for as long as it takes */
};

struct held_chunk {
    struct list link;
    struct sent_chunk chunk;
    struct fanout_copy *copy; /* If set, the chunk has no blob yet. */
    uint64_t bytes;
    bool has_asked_for_space; /* From then on, the turns of others do not restart its waiting time. */
};

static struct held_chunk *first_held(const struct port *p)
{
    return list_empty(&p->admission.held) ? NULL : LIST_ITEM(p->admission.held.next, struct held_chunk, link);
}

static struct sent_chunk take_first(struct port *p)
{
    struct held_chunk *held = first_held(p);
    struct sent_chunk chunk = held->chunk;
    list_remove(&held->link);
    port_count_bytes(p, -(int64_t)held->bytes);
    fanout_copy_destroy(held->copy);
    mem_free(held);
    if (list_empty(&p->admission.held)) list_remove(&p->admission.link);
    return chunk;
}

static void admit(struct port *p, struct sent_chunk chunk)
{
    p->admission.last_number = chunk.last;
    p->admission.since_ms = p->broker->now_ms;
    port_sent_add(p, chunk);
}

/* Without a leader that replies, this node may be cut off, and its grants say nothing about what the others accept. */
static bool charge(struct port *p, uint64_t cost)
{
    struct broker *b = p->broker;
    if (!cost) return true;
    uint8_t leader = b->leaders[p->group].node;
    if (disk_credit_is_short(b) && (!leader || disk_credit_is_silent(b, leader))) return false;
    return disk_credit_charge(b, p->group, cost);
}

bool admission_awaits_space(const struct port *p)
{
    return first_held(p) && !p->sent_count && broker_group_is_led(p->broker, p->group);
}

static void hold(struct port *p, struct sent_chunk chunk, struct fanout_copy *copy)
{
    struct port_admission *a = &p->admission;
    if (list_empty(&a->held)) {
        a->since_ms = p->broker->now_ms;
        a->awaits_turn = chunk.turn_bytes != 0;
        list_append(&p->broker->ports->awaiting_space, &a->link);
    }
    struct held_chunk *held = mem_alloc(sizeof *held);
    *held =
        (struct held_chunk){.chunk = chunk, .copy = copy, .bytes = copy ? fanout_copy_bytes(copy) : chunk.blob->size};
    list_append(&a->held, &held->link);
    port_count_bytes(p, (int64_t)held->bytes);
}

static void try_again(struct broker *b)
{
    b->ports->credit_version = UINT64_MAX;
}

void admission_add(struct port *p, struct blob *blob)
{
    struct port_admission *a = &p->admission;
    struct sent_chunk chunk = {blob, p->last_number, a->cost ? a->cost + (uint64_t)DISK_COST_WRITES * blob->size : 0};
    if (a->targets > FANOUT_FREE_TARGETS) chunk.turn_bytes = a->targets * FANOUT_TARGET_BYTES;
    a->cost = a->targets = 0;
    if (chunk.disk_cost && p->channel) alarms_note_publish(p->channel->connection, p->group);
    if (!chunk.turn_bytes && list_empty(&a->held) && charge(p, chunk.disk_cost)) admit(p, chunk);
    else hold(p, chunk, NULL);
    if (chunk.turn_bytes) try_again(p->broker);
}

void admission_add_copy(struct port *p, struct fanout_copy *copy)
{
    CHECK(copy);
    uint64_t cost = p->admission.cost + DISK_COST_WRITES * fanout_copy_bytes(copy);
    uint64_t turn_bytes = fanout_copy_bytes(copy) + (p->admission.targets * FANOUT_TARGET_BYTES);
    p->admission.cost = p->admission.targets = 0;
    if (p->channel) alarms_note_publish(p->channel->connection, p->group);
    hold(p, (struct sent_chunk){.last = ++p->last_number, .disk_cost = cost, .turn_bytes = turn_bytes}, copy);
    try_again(p->broker);
}

static void set_held_blob(struct port *p, struct held_chunk *held, struct blob *blob)
{
    port_count_bytes(p, (int64_t)blob->size - (int64_t)held->bytes);
    fanout_copy_destroy(held->copy);
    blob_unref(held->chunk.blob);
    held->copy = NULL;
    held->bytes = blob->size;
    held->chunk.blob = blob;
}

void admission_withdraw_transaction(struct port *p)
{
    LIST_FOR(&p->admission.held, link) {
        struct held_chunk *held = LIST_ITEM(link, struct held_chunk, link);
        struct blob *blob = held->copy ? fanout_copy_encode_withdrawn(held->copy) : NULL;
        if (!blob) continue;
        set_held_blob(p, held, blob);
        held->chunk = (struct sent_chunk){blob, held->chunk.last};
        try_again(p->broker);
    }
}

struct sent_chunk *admission_next_unapplied(struct port *p, struct admission_cursor *at)
{
    if (!at->held && at->sent < p->sent_count) return port_sent_at(p, at->sent++);
    at->held = at->held ? at->held->next : p->admission.held.next;
    if (at->held == &p->admission.held) return NULL;
    struct held_chunk *held = LIST_ITEM(at->held, struct held_chunk, link);
    if (held->copy) set_held_blob(p, held, fanout_copy_encode(held->copy));
    return &held->chunk;
}

void admission_replace_unapplied(struct port *p, const struct admission_cursor *at, struct blob *blob)
{
    CHECK(!p->pace.count);
    if (at->held) {
        set_held_blob(p, LIST_ITEM(at->held, struct held_chunk, link), blob);
        return;
    }
    struct sent_chunk *chunk = port_sent_at(p, at->sent - 1);
    port_count_bytes(p, (int64_t)blob->size - (int64_t)chunk->size);
    blob_unref(chunk->blob);
    chunk->blob = blob;
    chunk->size = blob->size;
}

void admission_release(struct port *p, const struct sent_chunk *chunk)
{
    disk_credit_settle(p->broker, chunk->disk_cost);
    if (!chunk->turn_bytes) return;
    p->broker->ports->fanout.group_bytes[p->group] -= chunk->turn_bytes;
    try_again(p->broker);
}

/* Returns how much less memory the port's held copies take than their chunks would. */
static uint64_t shared_bytes(const struct port *p)
{
    uint64_t bytes = 0;
    LIST_FOR(&p->admission.held, link) {
        const struct held_chunk *held = LIST_ITEM(link, struct held_chunk, link);
        if (held->copy) bytes += held->bytes - fanout_copy_resident_bytes(held->copy);
    }
    return bytes;
}

uint64_t admission_resident_bytes(const struct broker_connection *c)
{
    uint64_t bytes = c->unanswered_bytes;
    if (list_empty(&c->broker->ports->awaiting_space) && list_empty(&c->broker->ports->stranded)) return bytes;
    LIST_FOR(&c->channels, link) {
        for (uint32_t group = 1; group < c->broker->params.group_count; group++) {
            const struct port *p = channel_port_or_null(LIST_ITEM(link, struct backend_channel, link), group);
            if (p) bytes -= shared_bytes(p) + p->filed_bytes;
        }
    }
    return bytes;
}

/* Returns true if the first held chunk has got all that it waits for. */
static bool reserve_first(struct port *p)
{
    struct held_chunk *held = first_held(p);
    if (p->admission.awaits_turn && !held->has_asked_for_space) p->admission.since_ms = p->broker->now_ms;
    /* A copy that follows an ack must not take the turn, because that ack may be behind another copy. */
    p->admission.awaits_turn =
        held->chunk.turn_bytes && (key_order_holds(p, held->chunk.last) || !fanout_has_room(p->broker, p->group));
    if (p->admission.awaits_turn) return false;
    held->has_asked_for_space = true;
    if (!charge(p, held->chunk.disk_cost)) return false;
    if (held->copy) held->chunk.blob = fanout_copy_encode(held->copy);
    p->broker->ports->fanout.group_bytes[p->group] += held->chunk.turn_bytes;
    return true;
}

bool admission_has_work(const struct broker *b)
{
    return !list_empty(&b->ports->awaiting_space) && b->ports->credit_version != disk_credit_version(b);
}

/* The ports take turns with one chunk each. */
void admission_turn(struct broker *b)
{
    struct list *waiting = &b->ports->awaiting_space;
    if (!admission_has_work(b)) return;
    b->ports->credit_version = disk_credit_version(b);
    for (struct list *before = waiting; before->next != waiting;) {
        struct port *p = LIST_ITEM(before->next, struct port, admission.link);
        if (!reserve_first(p)) {
            before = before->next;
            continue;
        }
        list_remove(&p->admission.link);
        list_append(waiting, &p->admission.link);
        admit(p, take_first(p));
        pace_resume(p);
    }
}

void admission_close(struct port *p)
{
    while (!list_empty(&p->admission.held)) blob_unref(take_first(p).blob);
}

/* Nothing of it was confirmed. The port's close must get through, because it requeues the channel's deliveries. */
static void abandon(struct port *p)
{
    port_send_now(p);
    broker_note(p->broker, 1,
                "disk publishes_dropped group=%u node=%u action=\"a client closed its channel while unconfirmed "
                "messages waited for disk space; free space on that node\"",
                p->group, disk_credit_shortest_node(p->broker));
    admission_close(p);
    p->last_number = p->admission.last_number;
    p->orderly.kind = 0;
    port_close(p);
}

/* The messages stay while their connection exists. The reply to a close waits for them only for a few seconds. */
static bool may_abandon(const struct port *p)
{
    const struct ports *ports = p->broker->ports;
    return p->closing && !parting_connection(p) &&
           (p->attended || ports->sent_bytes - ports->unanswered_bytes > LEFT_BEHIND_MAX);
}

static bool has_lacked_space(const struct port *p, uint64_t for_ms)
{
    return !p->admission.awaits_turn && p->broker->now_ms - p->admission.since_ms >= for_ms;
}

static struct port *find_wait(const struct broker *b, bool (*matches)(const struct port *p), uint64_t ms)
{
    LIST_FOR(&b->ports->awaiting_space, link) {
        struct port *p = LIST_ITEM(link, struct port, admission.link);
        if (has_lacked_space(p, ms) && matches(p)) return p;
    }
    return NULL;
}

bool admission_holds_long(const struct broker_connection *c)
{
    if (c->unanswered_bytes <= LARGE_BYTES || list_empty(&c->broker->ports->awaiting_space)) return false;
    LIST_FOR(&c->channels, link) {
        for (uint32_t group = 1; group < c->broker->params.group_count; group++) {
            const struct port *p = channel_port_or_null(LIST_ITEM(link, struct backend_channel, link), group);
            if (p && first_held(p) && has_lacked_space(p, LONG_WAIT_MS)) return true;
        }
    }
    return false;
}

uint8_t admission_blocking_node(const struct broker *b)
{
    uint64_t next_ms = b->ports->space_warning_ms;
    return next_ms && b->now_ms < next_ms + REPORTED_MS ? disk_credit_shortest_node(b) : 0;
}

/* A client that had the reply to its close could reconnect and overtake its own messages. */
static void extend_closes(const struct broker *b)
{
    LIST_FOR(&b->ports->awaiting_space, link) {
        const struct port *p = LIST_ITEM(link, struct port, admission.link);
        if (p->admission.awaits_turn && !key_order_holds(p, first_held(p)->chunk.last) && fanout_is_moving(b, p->group))
            parting_note_progress(p);
    }
}

void admission_tick(struct broker *b)
{
    struct port *p;
    extend_closes(b);
    try_again(b); /* A group with copies in flight may have fallen silent. */
    while ((p = find_wait(b, may_abandon, LONG_WAIT_MS))) abandon(p);
    if ((p = find_wait(b, admission_awaits_space, WARNING_MS)))
        admission_warn(b, p->group, first_held(p)->chunk.disk_cost);
}

void admission_warn(struct broker *b, uint32_t group, uint64_t bytes)
{
    if (b->now_ms < b->ports->space_warning_ms) return;
    b->ports->space_warning_ms = b->now_ms + LONG_WAIT_MS;
    broker_note(b, 1, "disk publish_waits group=%u node=%u bytes=%llu action=\"free disk space on that node\"", group,
                disk_credit_shortest_node(b), (unsigned long long)bytes);
}
