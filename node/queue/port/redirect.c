/* What a port does when its group reports departures: it waits for the topology, takes its consumers and deliveries over
 * in the new group, and has its commands rewritten. Afterwards it repeats the settlements of those deliveries there. */
#include "base/bisect.h"
#include "base/u64.h"
#include "node/queue/machine/queue_machine.h"
#include "node/queue/port/delivery_budget.h"
#include "node/queue/port/redirect_internal.h"

static struct port_redirects *redirects_of(struct port *p)
{
    if (p->redirects) return p->redirects;
    p->redirects = mem_zalloc(sizeof *p->redirects);
    p->redirects->port = p;
    list_init(&p->redirects->moved);
    list_init(&p->redirects->waiting_link);
    return p->redirects;
}

static void destroy_moved(struct moved_deliveries *moved)
{
    list_remove(&moved->link);
    mem_free(moved->dseqs);
    mem_free(moved);
}

void redirect_close_port(struct port *p)
{
    struct port_redirects *r = p->redirects;
    if (!r) return;
    LIST_FOR_SAFE(&r->moved, link) destroy_moved(LIST_ITEM(link, struct moved_deliveries, link));
    list_remove(&r->waiting_link);
    buf_close(&r->notices);
    buf_close(&r->taken_over);
    mem_free(r);
    p->redirects = NULL;
}

/* --- Deliveries that have moved --- */

bool redirect_has_delivery(const struct port *p, uint64_t dseq)
{
    if (dseq > p->taken_over_up_to) return false;
    for (struct reader r = reader_of(buf_slice(&p->redirects->taken_over)); reader_left(&r);) {
        uint64_t first = reader_le64(&r), last = reader_le64(&r);
        if (first <= dseq && dseq <= last) return true;
    }
    return false;
}

static size_t count_below(const struct moved_deliveries *moved, uint64_t dseq)
{
    return BISECT(i, 0, moved->count, moved->dseqs[i] < dseq);
}

/* A transaction can be rolled back, and its deliveries settled again. */
size_t moved_deliveries_settle(struct moved_deliveries *moved, const struct command_modify *settlement, struct port *to)
{
    size_t first = count_below(moved, settlement->first), end = count_below(moved, settlement->last + 1);
    struct command_modify there = *settlement;
    if (!to || first >= end) return first < end ? end - first : 0;
    there.first = moved->first_dseq + first;
    there.last = moved->first_dseq + end - 1;
    if (to->share.is_holding) to->share.is_awaited |= there.outcome != SETTLE_ACK;
    else moved->unsettled -= u64_min(moved->unsettled, end - first);
    if (there.annotations.size || there.deliver_at_ms || there.outcome == SETTLE_PARK) {
        command_modify_encode(port_write(to), &there);
        to->last_settlement = to->last_number;
        port_written(to);
    } else {
        port_settle(to, there.outcome, there.first, there.last, 0);
    }
    if (to->redirects && to->channel) redirect_settlement(to, &there); /* The queue may have moved on. */
    return end - first;
}

void redirect_settlement(struct port *p, const struct command_modify *settlement)
{
    LIST_FOR(&p->redirects->moved, link) {
        struct moved_deliveries *moved = LIST_ITEM(link, struct moved_deliveries, link);
        if (moved->group && moved_deliveries_settle(moved, settlement, NULL))
            moved_deliveries_settle(moved, settlement, channel_port(p->channel, moved->group));
    }
}

/* --- Notices --- */

static bool blocks_port(const struct departure_notice *notice)
{
    return notice->consumers.size || notice->deliveries.size;
}

static struct moved_deliveries *find_moved(const struct port *p, const struct departure_notice *notice)
{
    LIST_FOR(&p->redirects->moved, link) {
        struct moved_deliveries *moved = LIST_ITEM(link, struct moved_deliveries, link);
        if (moved->queue == notice->queue && moved->serial == notice->serial) return moved;
    }
    return NULL;
}

/* The rest of this WELCOME skips the deliveries that have not arrived, so only now can the port tell which those are. */
static void note_deliveries(struct port *p, const struct departure_notice *notice)
{
    struct moved_deliveries *moved = mem_alloc(sizeof *moved);
    uint64_t in_hand = p->orderly.kind ? p->orderly.received : p->in_hand;
    *moved = (struct moved_deliveries){
        .queue = notice->queue, .serial = notice->serial, .dseqs = mem_alloc((notice->deliveries.size / 2) + 1)};
    for (struct reader r = reader_of(notice->deliveries); reader_left(&r); reader_le64(&r)) {
        uint64_t dseq = reader_le64(&r);
        if (dseq <= in_hand || redirect_has_delivery(p, dseq)) moved->dseqs[moved->count++] = dseq;
    }
    moved->unsettled = moved->count;
    list_append(&p->redirects->moved, &moved->link);
}

void redirect_note(struct port *p, const struct effect *e)
{
    struct port_redirects *r = redirects_of(p);
    struct departure_notice notice;
    buf_set(&r->notices, e->text);
    r->applied = e->number;
    r->state = e->code;
    for (struct reader notices = reader_of(e->text); departure_notice_next(&notices, &notice);)
        if (blocks_port(&notice) && !find_moved(p, &notice)) note_deliveries(p, &notice);
}

/* --- Taking over --- */

/* The group can have delivered one window beyond what the port has received, and one message for a get. */
static uint64_t reserve_dseqs(struct port *to, size_t count)
{
    struct buf *ranges = &redirects_of(to)->taken_over;
    uint64_t first = u64_max(to->in_hand, to->taken_over_up_to) + ((uint64_t)2 * PORT_WINDOW_MESSAGES);
    if (to->in_hand >= to->taken_over_up_to) buf_clear(ranges);
    to->taken_over_up_to = first + count - 1;
    buf_put_le64(ranges, first);
    buf_put_le64(ranges, to->taken_over_up_to);
    return first;
}

/* The former group keeps a number for each delivery until it is settled, which the client does only for those it has seen. */
static void list_places(struct rewrite *w, const struct departure_notice *notice, const struct moved_deliveries *moved,
                        struct buf *places)
{
    size_t seen = 0;
    for (struct reader r = reader_of(notice->deliveries); reader_left(&r);) {
        uint64_t dseq = reader_le64(&r), place = reader_le64(&r);
        bool is_seen = seen < moved->count && moved->dseqs[seen] == dseq;
        seen += is_seen;
        if (is_seen) buf_put_le64(places, place);
        else if (w->port->channel) port_settle(rewrite_port(w, w->port->group, false), SETTLE_UNSEEN, dseq, dseq, 0);
    }
}

static void take_over(struct rewrite *w, const struct departure_notice *notice, struct moved_deliveries *moved)
{
    struct port *p = w->port;
    struct buf places = {0}, data = {0};
    moved->group = (uint32_t)(uintptr_t)map_u64_get(&w->targets, notice->queue);
    moved->is_new = w->is_needed = true;
    list_places(w, notice, moved, &places);
    struct port *to = rewrite_port(w, moved->group, false);
    to->attended = true;
    if (p->channel && notice->consumers.size) delivery_window_open(to);
    if (moved->count) moved->first_dseq = reserve_dseqs(to, moved->count);
    if (moved->count && p->prompt_up_to) to->prompt_up_to = to->taken_over_up_to;
    takeover_encode(&data, &(struct takeover){moved->first_dseq, notice->consumers, buf_slice(&places)});
    command_handover_encode(
        port_write(to), &(struct command_handover){HANDOVER_OP_TAKE_OVER, notice->queue, notice->serial, p->id, buf_slice(&data)});
    port_send_now(to); /* The chunk must not report deliveries that arrive later. */
    for (struct reader r = reader_of(notice->consumers); p->channel && reader_left(&r);) {
        uint32_t id = reader_le32(&r);
        if (id) redirect_set_consumer(p->channel, id, redirect_named_group(p->channel, id, p->group), moved->group);
    }
    buf_close(&places);
    buf_close(&data);
}

/* It travels in front of the port's chunks. If it is lost, the group holds them back, and the port asks again. */
static void unblock(struct port *p, const struct departure_notice *notice)
{
    struct chunk_writer w = {0};
    chunk_writer_begin(&w, 0, 0, 0);
    command_handover_encode(&w, &(struct command_handover){HANDOVER_OP_UNBLOCK, notice->queue, notice->serial, p->id});
    struct blob *chunk = chunk_writer_finish(&w, 0);
    port_post_chunk(p, chunk);
    blob_unref(chunk);
    chunk_writer_close(&w);
}

/* --- The end of a WELCOME --- */

/* If the queue has been deleted, its target gives the right replies. */
static uint32_t new_group_of(const struct port *p, const struct departure_notice *notice)
{
    const struct topology *t = p->broker->params.topology;
    const struct queue_record *queue = topology_queue_by_id(t, notice->queue);
    if (queue) return queue->group;
    bool is_valid = notice->target && notice->target < p->broker->params.group_count;
    return notice->queue <= topology_last_queue_id(t) && is_valid ? notice->target : p->group;
}

static void survey(struct rewrite *w, struct slice notices)
{
    struct port *p = w->port;
    struct departure_notice notice;
    for (struct reader r = reader_of(notices); departure_notice_next(&r, &notice);) {
        uint32_t group = new_group_of(p, &notice);
        map_u64_set(&w->targets, notice.queue, (void *)(uintptr_t)group);
        w->must_wait |= group == p->group && blocks_port(&notice) && !find_moved(p, &notice)->group;
    }
    rewrite_survey(w);
}

/* The client's close waits for these ports too. */
static void close_own_ports(struct rewrite *w)
{
    const struct port *p = w->port;
    struct port *own;
    for (size_t at = 0; (own = map_u64_next(&w->own_ports, &at, NULL));) {
        own->lost = p->lost;
        own->orderly = (struct command_orderly_close){p->orderly.kind, own->taken_over_up_to};
        if (p->parting) parting_join(p->parting, own);
        port_close(own);
    }
}

static void follow(struct rewrite *w, struct slice notices)
{
    struct port *p = w->port;
    struct departure_notice notice;
    for (struct reader r = reader_of(notices); departure_notice_next(&r, &notice);)
        if (blocks_port(&notice) && !find_moved(p, &notice)->group) take_over(w, &notice, find_moved(p, &notice));
    if (w->is_needed) rewrite_commands(w);
    close_own_ports(w);
    LIST_FOR_SAFE(&p->redirects->moved, link) {
        struct moved_deliveries *moved = LIST_ITEM(link, struct moved_deliveries, link);
        bool is_listed = false;
        for (struct reader r = reader_of(notices); !is_listed && departure_notice_next(&r, &notice);)
            is_listed = blocks_port(&notice) && find_moved(p, &notice) == moved;
        moved->is_new = false;
        if (is_listed) unblock(p, &notice);
        else if (moved->group && !moved->unsettled) destroy_moved(moved);
    }
    for (struct reader r = reader_of(notices); p->channel && !w->has_left_publish && departure_notice_next(&r, &notice);)
        if (new_group_of(p, &notice) != p->group) pins_remove(p->channel, notice.queue, p->group);
}

bool redirect_welcomed(struct port *p)
{
    struct port_redirects *r = p->redirects;
    struct buf notices = r->notices;
    r->notices = (struct buf){0};
    list_remove(&r->waiting_link);
    if (notices.size) port_send_now(p);
    struct rewrite w = {.port = p, .last_number = p->last_number};
    if (notices.size) survey(&w, buf_slice(&notices));
    if (w.must_wait) list_append(&p->broker->ports->redirect_waits, &r->waiting_link);
    else if (notices.size) follow(&w, buf_slice(&notices));
    map_u64_close(&w.targets);
    map_u64_close(&w.own_ports);
    buf_close(&notices);
    if (!w.must_wait && list_empty(&r->moved) && !p->taken_over_up_to) redirect_close_port(p);
    return !w.must_wait;
}

void redirect_topology_changed(struct broker *b)
{
    LIST_FOR_SAFE(&b->ports->redirect_waits, link) {
        list_remove(link);
        port_hello_soon(LIST_ITEM(link, struct port_redirects, waiting_link)->port);
    }
}
