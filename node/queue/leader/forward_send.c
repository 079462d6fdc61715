/* Sends the lanes of a group's outbox. A lane has at most one batch on its way, and every batch begins with the first
 * message that the target is not known to have. So a batch may be lost, repeated or overtaken without harm.
 *
 *     IDLE --it grows--> READY --a batch is sent--> IN_FLIGHT --taken--> READY, or IDLE if that was all
 *                          ^                            | refused
 *                          +--------- WAITING <---------+ */
#include "base/heap.h"
#include "base/memory_claim.h"
#include "base/u64.h"
#include "node/queue/leader/discard.h"
#include "node/queue/leader/forward_loan.h"
#include "node/queue/leader/forward_message.h"
#include "node/queue/leader/forward_quota.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/leader/parking.h"
#include "node/queue/machine/outbox.h"
#include "node/queue/machine/pending_kind.h"
#include "node/queue/machine/target_state.h"
#include "node/queue/port/disk_credit.h"
#include "node/queue/port/publish.h"
#include "node/queue/port/quota.h"
#include "node/queue/port/reach.h"
#include "node/queue/port/unacked_budget.h"
#include "replication/store/sharing.h"
#include "router/members.h"
#include "router/parking.h"

enum {
    BACKOFF_MIN_MS = 10, /* after a refusal; doubles while the target takes nothing */
    BACKOFF_MAX_MS = 1000,
    BACKOFF_BYTES_PER_MS = 1024, /* A refused batch is written to the target's log, so a large one waits longer. */
    SPACE_RETRY_BYTES_PER_MS = 64 << 10, /* A batch that lacked disk space has to be made again. */
    LOAN_PART = 32, /* of the lendable space, for the batches of all lanes together */
    WARNING_MS = 10000,
    SILENCES_MAX = 3,       /* FORWARD_REPEAT_MS doubles so many times while a group does not reply */
    CONTROL_DELAY_MS = 25,  /* Clients tell the participants themselves, so the outcomes of many commits share a batch. */
    ABANDON_MS = 60000,     /* a deleted queue whose group has had no leader for this long is not asked any more */
    SHARE_MISSES_MAX = 32,  /* other lanes that are compared in vain before a batch goes without the rest */
    BATCH_ASSURED = 256,    /* messages that a batch may have ... */
    ALL_ASSURED = 131072,   /* ... unless the batches of all lanes would then have more than this */
    COPY_BYTES = 4096,      /* of free memory for each of those, which its target may deliver at once */
    BATCHES_SHARED = 16384, /* further messages, which the lanes divide among themselves */
    BATCH_OVERHEAD = 256    /* bytes that a batch counts for besides its contents */
};

enum lane_state { LANE_IDLE, LANE_READY, LANE_IN_FLIGHT, LANE_WAITING };

struct sending_lane {
    uint64_t target;
    uint32_t group;
    enum lane_state state;
    uint64_t taken;     /* the target has all messages up to this one */
    uint64_t first;     /* the next message; not in LANE_IDLE */
    uint64_t batch_end; /* the last message of the last batch; 0 if that was empty */
    uint64_t batch_bytes;
    uint64_t disk_cost;  /* of the batch in flight, with the lanes that share it */
    uint64_t unreadable; /* the last message that could not be read */
    uint32_t batch_max;  /* messages; shrinks while the target refuses */
    bool is_probing;     /* The batch in flight is empty, and asks for ... */
    uint64_t drained;    /* ... the target's state. This is that state if it allows a batch beyond the grants, or 0. */
    uint64_t loan_cost;  /* of the batch that is asked for, if that would be a loan; otherwise 0 */
    struct forward_loan loan;
    bool lacks_quota; /* That is the reason for the probe. */
    struct forward_reservation reservation;
    bool repeats;        /* the last batch got no reply, so only its first message is sent again */
    uint32_t backoff_ms; /* 0 unless the target is refusing */
    uint64_t at_ms;      /* LANE_WAITING: the next attempt. LANE_IDLE: since when */
    struct list peer_link, order_link;
};

/* A group that messages are forwarded to. */
struct forward_peer {
    struct list ready, in_flight; /* struct sending_lane */
    uint64_t bytes;               /* in flight */
    struct leader leader;         /* that they were sent to */
    uint64_t heard_ms;            /* of the last reply to the oldest batch, repetition or change of leader */
    unsigned silences;
    uint64_t warning_ms;     /* the earliest time of the next warning about disk space */
    uint64_t space_retry_ms; /* No batch is made before, because the last one lacked disk space. */
    struct content_reader reader;
};

static bool earlier(const void *a, const void *b)
{
    const struct sending_lane *x = *(struct sending_lane *const *)a, *y = *(struct sending_lane *const *)b;
    return x->at_ms != y->at_ms ? x->at_ms < y->at_ms : x->target < y->target;
}

static const struct heap_order waiting_order = {sizeof(struct sending_lane *), earlier, NULL};

static struct forward_peer *peer_of(const struct host *h, const struct sending_lane *lane)
{
    return &h->forwarding.sending.peers[lane->group];
}

static bool topology_is_behind(const struct host *h)
{
    return topology_index(h->broker->params.topology) < queue_machine_topology_index(h->queues);
}

/* The topology that routed the messages had the queue, so one that is no older lacks it only if it is deleted. */
static bool target_is_deleted(const struct host *h, const struct sending_lane *lane)
{
    if ((lane->target & FORWARD_TO_EXCHANGES) || topology_is_behind(h)) return false;
    const struct queue_record *queue = topology_queue_by_id(h->broker->params.topology, lane->target);
    return !queue || (queue->group != lane->group && !queue->handover.former_group);
}

/* A queue that moves takes its inbox along, so its lane can simply continue in the new group. */
static uint32_t current_group(const struct host *h, const struct sending_lane *lane)
{
    const struct queue_record *queue = topology_queue_by_id(h->broker->params.topology, lane->target);
    return queue && queue->handover.former_group ? queue->group : lane->group;
}

/* A forced recovery of the meta group has lost the queue's declaration, so its group may never delete it. */
static bool target_is_undeclared(const struct host *h, const struct sending_lane *lane)
{
    const struct topology *t = h->broker->params.topology;
    return lane->target > topology_last_queue_id(t) || topology_queue_by_id(t, lane->target);
}

/* --- states --- */

static void leave_peer(struct host *h, struct sending_lane *lane)
{
    if (lane->state == LANE_IN_FLIGHT) {
        CHECK(peer_of(h, lane)->bytes >= lane->batch_bytes);
        peer_of(h, lane)->bytes -= lane->batch_bytes;
        disk_credit_settle(h->broker, lane->disk_cost);
        lane->disk_cost = 0;
        forward_copies_settle(&lane->reservation, h);
    }
    list_remove(&lane->peer_link);
}

static void make_idle(struct host *h, struct sending_lane *lane)
{
    leave_peer(h, lane);
    lane->state = LANE_IDLE;
    lane->at_ms = h->broker->now_ms;
}

static void make_ready(struct host *h, struct sending_lane *lane)
{
    make_idle(h, lane);
    lane->group = current_group(h, lane);
    lane->first = queue_machine_lane_after(h->queues, lane->target, lane->taken);
    if (!lane->first) return;
    lane->state = LANE_READY;
    list_append(&peer_of(h, lane)->ready, &lane->peer_link);
}

static void make_wait(struct host *h, struct sending_lane *lane, bool progress)
{
    struct forward_sending *s = &h->forwarding.sending;
    leave_peer(h, lane);
    lane->state = LANE_WAITING;
    if (!lane->is_probing) lane->batch_max = progress ? (lane->batch_max + 1) / 2 : 1;
    lane->backoff_ms = progress || !lane->backoff_ms ? BACKOFF_MIN_MS : 2 * lane->backoff_ms;
    if (lane->backoff_ms > BACKOFF_MAX_MS) lane->backoff_ms = BACKOFF_MAX_MS;
    lane->at_ms = h->broker->now_ms + lane->backoff_ms + (progress ? 0 : lane->batch_bytes / BACKOFF_BYTES_PER_MS);
    s->waiting = heap_push(&waiting_order, s->waiting, &s->waiting_count, &s->waiting_capacity, &lane);
}

/* The lane may have further messages. */
static void make_due(struct host *h, struct sending_lane *lane)
{
    struct forward_sending *s = &h->forwarding.sending;
    make_ready(h, lane);
    if (lane->state != LANE_READY || !forward_target_is_control(lane->target)) return;
    leave_peer(h, lane);
    lane->state = LANE_WAITING;
    lane->at_ms = h->broker->now_ms + CONTROL_DELAY_MS;
    s->waiting = heap_push(&waiting_order, s->waiting, &s->waiting_count, &s->waiting_capacity, &lane);
}

static void propose_forwarded(struct host *h, const struct sending_lane *lane, bool deleted)
{
    command_forwarded_encode(host_system_writer(h), &(struct command_forwarded){lane->target, lane->taken, deleted});
}

static void report_full_parking_queue(struct host *h, const struct sending_lane *lane)
{
    const struct topology *t = h->broker->params.topology;
    const struct queue_record *target = topology_queue_by_id(t, lane->target);
    if (!target || !parking_is_queue(target->name) || topology_level(t) < LEVEL_OF_VERSION_1_3) return;
    command_forwarded_encode(host_system_writer(h), &(struct command_forwarded){lane->target, lane->taken, .refused = true});
}

/* Has the next messages of a deleted target routed again. Unrouted messages cannot be spilled, so they must not leave
 * their lanes faster than they are routed. */
static void reroute(struct host *h, struct sending_lane *lane)
{
    enum { UNROUTED_MAX = 6 * FORWARD_WINDOW }; /* Spilled retries pause below this, so they cannot starve the lane. */
    if (queue_machine_unrouted_count(h->queues) >= UNROUTED_MAX) {
        make_wait(h, lane, false);
        return;
    }
    propose_forwarded(h, lane, true);
    make_idle(h, lane);
}

static void destroy_lane(struct forward_sending *s, struct sending_lane *lane)
{
    map_u64_remove(&s->lanes, lane->target);
    list_remove(&lane->order_link);
    mem_free(lane);
}

void forward_send_lane_grew(struct host *h, uint64_t target, uint32_t group)
{
    struct forward_sending *s = &h->forwarding.sending;
    uint32_t group_count = h->broker->params.group_count;
    if (!group || group >= group_count) return;
    if (!s->peers) {
        s->peers = mem_zalloc(group_count * sizeof *s->peers);
        for (uint32_t i = 0; i < group_count; i++) {
            list_init(&s->peers[i].ready);
            list_init(&s->peers[i].in_flight);
            s->peers[i].heard_ms = h->broker->now_ms;
        }
    }
    struct sending_lane *lane = map_u64_get(&s->lanes, target);
    if (!lane) {
        lane = mem_zalloc(sizeof *lane);
        *lane = (struct sending_lane){.target = target, .group = group, .batch_max = forward_window(h)};
        list_init(&lane->peer_link);
        list_append(&s->lane_order, &lane->order_link);
        map_u64_set(&s->lanes, target, lane);
    }
    if (lane->state == LANE_IDLE) make_due(h, lane);
}

/* Many queues that nobody reads could each take one message, so those have only their share. */
static uint32_t loan_limit(const struct host *h, const struct sending_lane *lane, uint64_t target)
{
    uint64_t share = lane->loan_cost * h->forwarding.sending.lanes.count;
    struct disk_offer offer = disk_credit_offer(h->broker, lane->group);
    if (!(target & (TARGET_HAS_CONSUMERS | TARGET_HAS_OUTLET)) && offer.spare < share) return 0;
    bool fans_out = queue_machine_lane_fans_out(h->queues, lane->target, lane->taken);
    return forward_loan_limit(&lane->loan, target, fans_out, offer.spare >= lane->loan_cost / DISK_COST_WRITES, offer.lendable,
                              h->broker->now_ms);
}

void forward_send_replied(struct host *h, const struct effect *e)
{
    if (e->code == FORWARD_DELIVERED) {
        command_delivered_encode(host_system_writer(h), e->number);
        return;
    }
    struct sending_lane *lane = map_u64_get(&h->forwarding.sending.lanes, e->queue);
    /* The reply may be meant for the leader of an earlier generation of this group. */
    if (!lane || e->consumer != queue_machine_forward_source(h->queues) >> FORWARD_TAG_SHIFT) return;
    bool progress = e->number > lane->taken;
    if (progress) {
        lane->taken = e->number;
        propose_forwarded(h, lane, false);
    }
    if (lane->state != LANE_IN_FLIGHT || (e->forwarded.batch_end != lane->batch_end && lane->taken < lane->batch_end))
        return;
    struct forward_peer *peer = peer_of(h, lane);
    /* A group replies in order, so a reply to a later batch must not put off the repetition of a lost one. */
    if (peer->in_flight.next == &lane->peer_link) peer->heard_ms = h->broker->now_ms;
    peer->silences = 0;
    lane->repeats = false;
    if (target_is_deleted(h, lane) && (e->code == FORWARD_MISSING || target_is_undeclared(h, lane))) {
        reroute(h, lane);
    } else if (lane->is_probing && (e->forwarded.target & TARGET_IS_DRAINED) &&
               (!lane->lacks_quota || forward_target_is_empty(e->forwarded.target)) &&
               (!lane->loan_cost || loan_limit(h, lane, e->forwarded.target))) {
        lane->drained = e->forwarded.target;
        if (lane->loan_cost && lane->batch_max > loan_limit(h, lane, lane->drained))
            lane->batch_max = loan_limit(h, lane, lane->drained);
        make_ready(h, lane);
    } else if (lane->batch_end && lane->taken >= lane->batch_end) {
        lane->backoff_ms = 0;
        lane->batch_max = 2 * lane->batch_max < forward_window(h) ? 2 * lane->batch_max : forward_window(h);
        make_due(h, lane);
    } else {
        if (e->code == FORWARD_REFUSED) report_full_parking_queue(h, lane);
        make_wait(h, lane, progress);
    }
}

/* --- batches --- */

struct batch {
    struct chunk_writer commands;
    uint64_t number;    /* of the message that is being added */
    bool is_unreadable; /* The lane's first message is damaged. */
    bool adds_copies;   /* The source must keep one of the messages for another lane. */
    bool may_be_shared; /* Other queues of the source's group may refer to the same record. */
    struct forward_copies copies;
};

static void add_share(void *arg, const struct publish *m, const struct publish_share *share)
{
    struct batch *batch = arg;
    command_enqueue_marked_encode(&batch->commands, batch->number, m->flags, m->priority, m->ttl_ms, share->queues,
                                  share->queue_count, share->marks, &m->content);
}

static void add_message(struct host *h, const struct sending_lane *lane, const struct effect *record,
                        struct slice details, struct slice content, struct batch *batch)
{
    struct forward_message message;
    struct publish publish;
    struct route route = {0};
    forward_message_open(&message, h, record, content);
    uint8_t detail = forward_route_of_lane(h, lane->target, lane->group, details, &route);
    parking_compose(&message, h, detail, topology_queue_by_id(h->broker->params.topology, lane->target));
    forward_message_publish(&message, &publish);
    if (!publish.marks && (lane->target & FORWARD_TO_EXCHANGES)) publish.marks = &message.death.marks;
    if (pending_kind_has(record->code, PENDING_WANTS_REPORT)) publish.flags |= ENQUEUE_REPORT_DELIVERY;
    batch->number = record->number;
    unsigned shares = publish_shares(&route, &publish, false, add_share, batch);
    CHECK(shares == 1);
    route_close(&route);
    forward_message_close(&message);
}

/* A target applies a shared batch once for each queue, so many lanes need smaller batches. Those that wait get none. */
static uint32_t batch_limit(const struct host *h, const struct sending_lane *lane)
{
    const struct forward_sending *s = &h->forwarding.sending;
    CHECK(s->lanes.count > s->waiting_count);
    uint64_t lanes = s->lanes.count - s->waiting_count;
    uint64_t room = memory_claims_room_bytes(memory_account_of(h->broker), h->broker->now_ms);
    uint64_t all = u64_min(ALL_ASSURED, (room / COPY_BYTES) + 1);
    uint32_t share = (uint32_t)(u64_min(BATCH_ASSURED, (all + lanes - 1) / lanes) + (BATCHES_SHARED / lanes));
    return lane->repeats ? 1 : lane->batch_max < share ? lane->batch_max : share;
}

/* Begins to read what the lane's next batch needs from segments. */
static void request_contents(struct host *h, const struct sending_lane *lane, struct forward_copies *copies)
{
    struct slice details;
    uint64_t after = lane->taken;
    peer_of(h, lane)->reader.skips_neighbours = lane->backoff_ms && lane->batch_max == 1;
    for (uint32_t count = 0; count < batch_limit(h, lane); count++) {
        effects_clear(&h->answers);
        if (!queue_machine_lane_next(h->queues, lane->target, after, &h->answers, &details)) break;
        if (!forward_copies_admit(copies, h, &h->answers.items[0])) break;
        if (!content_reader_request(&peer_of(h, lane)->reader, h, &h->answers.items[0])) break;
        after = h->answers.items[0].number;
    }
    effects_clear(&h->answers);
}

/* The batch stays empty while contents are being read. */
static void fill_batch(struct host *h, struct sending_lane *lane, struct batch *batch)
{
    struct forward_peer *peer = peer_of(h, lane);
    struct slice details, content;
    struct forward_copies requested = batch->copies = forward_copies_begin(h, lane->target, lane->drained);
    if (!content_reader_is_busy(&peer->reader)) request_contents(h, lane, &requested);
    if (content_reader_is_busy(&peer->reader)) return;
    for (uint64_t after = lane->taken; batch->commands.count < batch_limit(h, lane); after = batch->number) {
        if (peer->bytes + batch->commands.bytes.size >= forward_bytes_max(h)) break;
        effects_clear(&h->answers);
        if (!queue_machine_lane_next(h->queues, lane->target, after, &h->answers, &details)) break;
        const struct effect *record = &h->answers.items[0];
        if (!forward_copies_admit(&batch->copies, h, record)) break;
        if (!content_reader_get(&peer->reader, record, &content)) {
            batch->is_unreadable = !batch->number && content_reader_has_failed(&peer->reader, record);
            if (batch->is_unreadable) host_set_aside_forwarded(h, record, &lane->unreadable);
            break;
        }
        batch->adds_copies |= queue_machine_lanes_holding(h->queues, lane->target, after) > 1;
        batch->may_be_shared |= !record->content.blob && store_is_shared(h->store, record->location.segment);
        add_message(h, lane, record, details, content, batch);
    }
    effects_clear(&h->answers);
    content_reader_close(&peer->reader);
}

static void launch(struct host *h, struct sending_lane *lane, uint64_t batch_end, uint64_t bytes, struct buf *targets)
{
    struct forward_peer *peer = peer_of(h, lane);
    CHECK(lane->state == LANE_READY);
    if (list_empty(&peer->in_flight) && !peer->silences) peer->heard_ms = h->broker->now_ms;
    lane->state = LANE_IN_FLIGHT;
    lane->batch_end = batch_end;
    lane->is_probing = lane->lacks_quota = false;
    lane->drained = 0;
    lane->batch_bytes = bytes + BATCH_OVERHEAD;
    peer->bytes += lane->batch_bytes;
    list_remove(&lane->peer_link);
    list_append(&peer->in_flight, &lane->peer_link);
    buf_put_le64(targets, lane->target);
}

/* The queues behind a fanout have equal lanes. One batch serves them all, and the target's group stores it once. */
static bool may_share(const struct host *h, const struct sending_lane *sent, const struct sending_lane *other)
{
    const struct topology *t = h->broker->params.topology;
    const struct queue_record *a = topology_queue_by_id(t, sent->target), *b = topology_queue_by_id(t, other->target);
    uint64_t first = queue_machine_lane_after(h->queues, sent->target, sent->taken);
    if (!sent->batch_end || !a || !b || a->is_log != b->is_log || b->group != other->group) return false;
    return first == queue_machine_lane_after(h->queues, other->target, other->taken) &&
           queue_machine_lanes_agree(h->queues, sent->target, other->target, first - 1, sent->batch_end);
}

static uint64_t disk_cost_of(const struct batch *batch)
{
    return DISK_COST_WRITES * batch->commands.bytes.size + (uint64_t)batch->commands.count * QUEUED_INDEX_BYTES;
}

/* Launches the lane and its equals, unless the disk space for all their copies cannot be reserved. */
static bool launch_with_equal_lanes(struct host *h, struct sending_lane *lane, const struct batch *batch,
                                    struct buf *targets)
{
    uint64_t bytes = batch->commands.bytes.size, count = batch->commands.count;
    uint64_t cost = disk_cost_of(batch);
    struct buf equal = {0};
    unsigned misses = 0;
    lane->batch_end = batch->number;
    LIST_FOR(&peer_of(h, lane)->ready, link) {
        struct sending_lane *other = LIST_ITEM(link, struct sending_lane, peer_link);
        if (batch->copies.is_beyond_room) break;
        if (other != lane && may_share(h, lane, other)) {
            buf_put_le64(&equal, other->target);
            cost += disk_cost_in_queue(h->broker, other->target, count, bytes);
        } else if (other != lane && ++misses == SHARE_MISSES_MAX) {
            break;
        }
    }
    bool fits = disk_credit_charge(h->broker, lane->group, cost);
    if (fits) {
        launch(h, lane, batch->number, bytes, targets);
        lane->disk_cost = cost;
        if (!disk_credit_has_alarm(h->broker)) lane->loan = (struct forward_loan){0};
    }
    for (struct reader r = reader_of(buf_slice(&equal)); fits && reader_left(&r);)
        launch(h, map_u64_get(&h->forwarding.sending.lanes, reader_le64(&r)), batch->number, 0, targets);
    buf_close(&equal);
    return fits;
}

static void warn_of_space(struct host *h, struct forward_peer *peer, uint64_t bytes)
{
    if (h->broker->now_ms < peer->warning_ms) return;
    peer->warning_ms = h->broker->now_ms + WARNING_MS;
    broker_note(h->broker, 1, "disk forwarding_overdraws group=%u node=%u bytes=%llu action=\"free disk space on that node\"", h->id,
                disk_credit_shortest_node(h->broker), (unsigned long long)bytes);
}

/* Consumers cannot reach the messages of a lane, so these could keep a disk full for ever. A batch may therefore exceed the
 * grants, with its lane's share of the space or a single message. A move gives its space back when the source is compacted, so
 * it goes to any target while the overdraft lasts. Its size does not matter unless other queues keep its record, because the space
 * to forward the largest message lies beyond the overdraft. Everything else is a loan. Empties the batch if the target has to be
 * asked first. */
static bool launch_beyond_grants(struct host *h, struct sending_lane *lane, struct batch *batch, struct buf *targets)
{
    struct broker *b = h->broker;
    uint32_t count = batch->commands.count;
    uint64_t cost = disk_cost_of(batch), all_lanes = cost * h->forwarding.sending.lanes.count;
    struct disk_offer offer = disk_credit_offer(b, lane->group);
    bool is_move = !batch->adds_copies && !quota_queue_keeps_copies(b, lane->target);
    bool is_loan = !is_move || offer.overdraft < (batch->may_be_shared ? cost / count : 1);
    if (count > 1 && (is_loan ? offer.lendable / LOAN_PART : offer.overdraft) < all_lanes) return false;
    if (offer.lendable < cost) return false;
    lane->loan_cost = is_loan ? cost : 0;
    if (is_loan && (!lane->drained || count > loan_limit(h, lane, lane->drained))) {
        buf_clear(&batch->commands.bytes);
        launch(h, lane, 0, 0, targets);
        lane->is_probing = true;
        return true;
    }
    if (!disk_credit_overdraw(b, lane->group, cost)) return false;
    bool is_cheap = is_move && !batch->may_be_shared && offer.spare >= cost;
    if (is_loan) forward_loan_take(&lane->loan, lane->drained, count, is_cheap, offer.lendable, b->now_ms);
    if (offer.overdraft < cost) warn_of_space(h, peer_of(h, lane), cost);
    launch(h, lane, batch->number, batch->commands.bytes.size, targets);
    lane->disk_cost = cost;
    return true;
}

/* The next attempt is smaller. If a single message does not fit, the group's other lanes get their turn. */
static void wait_for_space(struct host *h, struct sending_lane *lane, const struct batch *batch)
{
    uint64_t pause_ms = BACKOFF_MIN_MS + batch->commands.bytes.size / SPACE_RETRY_BYTES_PER_MS;
    peer_of(h, lane)->space_retry_ms = h->broker->now_ms + pause_ms;
    lane->batch_max = (batch->commands.count + 1) / 2;
    if (batch->commands.count == 1) make_ready(h, lane);
}

static void put_forward(struct host *h, struct chunk_writer *chunk, struct buf *targets, struct batch *batch)
{
    if (chunk_writer_empty(chunk)) chunk_writer_begin(chunk, 0, 0, 0);
    uint32_t source = queue_machine_forward_source(h->queues);
    command_forward_encode(chunk,
                           &(struct command_forward){source, buf_slice(targets), buf_slice(&batch->commands.bytes)});
    buf_close(targets);
    chunk_writer_close(&batch->commands);
}

/* Like acks, control messages reserve no disk space, because they may be what frees it. */
static void send_control_batch(struct host *h, struct sending_lane *lane, struct chunk_writer *chunk)
{
    struct batch batch = {.commands.flags = CHUNK_SPARSE, .number = lane->taken};
    struct buf targets = {0};
    struct slice payload;
    effects_clear(&h->answers);
    while (batch.commands.count < FORWARD_WINDOW &&
           queue_machine_lane_next(h->queues, lane->target, batch.number, &h->answers, &payload)) {
        batch.number = h->answers.items[0].number;
        chunk_writer_begin_command(&batch.commands, batch.number, COMMAND_TRANSACTION, payload.size);
        buf_put_slice(&batch.commands.bytes, payload);
        effects_clear(&h->answers);
    }
    launch(h, lane, batch.number, batch.commands.bytes.size, &targets);
    put_forward(h, chunk, &targets, &batch);
}

/* Returns false if the lane's contents are being read, or lack disk space. A deleted target gets an empty batch: it is
 * only asked what it had taken. */
static bool send_batch(struct host *h, struct sending_lane *lane, struct chunk_writer *chunk)
{
    struct batch batch = {.commands.flags = CHUNK_SPARSE};
    CHECK(lane->state == LANE_READY);
    if (!queue_machine_lane_after(h->queues, lane->target, lane->taken)) {
        make_idle(h, lane);
        return true;
    }
    if (forward_target_is_control(lane->target)) {
        send_control_batch(h, lane, chunk);
        return true;
    }
    if (!target_is_deleted(h, lane)) {
        fill_batch(h, lane, &batch);
        if (batch.is_unreadable) make_wait(h, lane, false); /* The group's other lanes continue. */
        if (!batch.number && !batch.copies.is_held_back) return batch.is_unreadable;
    }
    struct buf targets = {0};
    if (!batch.number && batch.copies.is_held_back) {
        launch(h, lane, 0, 0, &targets);
        lane->is_probing = lane->lacks_quota = true;
        lane->loan_cost = 0;
    } else if (!launch_with_equal_lanes(h, lane, &batch, &targets) &&
               !launch_beyond_grants(h, lane, &batch, &targets)) {
        wait_for_space(h, lane, &batch);
        chunk_writer_close(&batch.commands);
        return false;
    }
    if (!lane->is_probing)
        forward_copies_reserve(&lane->reservation, h, &batch.copies, targets.size / sizeof(uint64_t));
    put_forward(h, chunk, &targets, &batch);
    return true;
}

static void send_again(struct host *h, struct forward_peer *peer)
{
    LIST_FOR_SAFE(&peer->in_flight, link) make_ready(h, LIST_ITEM(link, struct sending_lane, peer_link));
    CHECK(!peer->bytes);
    peer->heard_ms = h->broker->now_ms;
}

static void send_to_group(struct host *h, uint32_t group)
{
    struct broker *b = h->broker;
    struct forward_peer *peer = &h->forwarding.sending.peers[group];
    struct chunk_writer chunk = {0};
    if (peer->leader.node != b->leaders[group].node || peer->leader.term != b->leaders[group].term) {
        peer->leader = b->leaders[group];
        peer->silences = 0;
        send_again(h, peer);
    }
    if (b->now_ms < peer->space_retry_ms) return;
    while (peer->leader.node && !list_empty(&peer->ready) && peer->bytes < forward_bytes_max(h))
        if (!send_batch(h, LIST_ITEM(peer->ready.next, struct sending_lane, peer_link), &chunk)) break;
    if (!chunk_writer_empty(&chunk)) {
        struct blob *blob = chunk_writer_finish(&chunk, 0);
        broker_post_chunk(b, group, port_id_of_group(h->id), blob);
        blob_unref(blob);
    }
    chunk_writer_close(&chunk);
}

void forward_send_turn(struct host *h)
{
    struct broker *b = h->broker;
    struct forward_sending *s = &h->forwarding.sending;
    if (!s->lanes.count) return;
    while (s->waiting_count && s->waiting[0]->at_ms <= b->now_ms) {
        struct sending_lane *lane = s->waiting[0];
        heap_remove(&waiting_order, s->waiting, &s->waiting_count, 0);
        make_ready(h, lane);
    }
    for (uint32_t group = 1; group < b->params.group_count; group++)
        if (s->peers[group].space_retry_ms <= b->now_ms) s->peers[group].space_retry_ms = 0;
    if (topology_is_behind(h)) return;
    for (uint32_t group = 1; group < b->params.group_count; group++) send_to_group(h, group);
}

/* --- time --- */

uint64_t forward_send_deadline_ms(const struct host *h)
{
    const struct forward_sending *s = &h->forwarding.sending;
    uint64_t at_ms = s->waiting_count ? s->waiting[0]->at_ms : UINT64_MAX;
    for (uint32_t group = 1; s->lanes.count && group < h->broker->params.group_count; group++)
        if (s->peers[group].space_retry_ms && s->peers[group].space_retry_ms < at_ms)
            at_ms = s->peers[group].space_retry_ms;
    return at_ms;
}

/* A reply goes astray when the target's node does not know yet who leads this group. The target may also be slow and
 * still have the batch, so only its first message is repeated; whole copies would pile up in front of the next batch. */
static void look_at_peer(struct host *h, struct forward_peer *peer)
{
    uint64_t silent_ms = h->broker->now_ms - peer->heard_ms;
    uint64_t timeout_ms = ((uint64_t)FORWARD_REPEAT_MS << peer->silences) + peer->bytes / REACH_BYTES_A_MS;
    if (!list_empty(&peer->in_flight) && silent_ms >= timeout_ms) {
        peer->silences += peer->silences < SILENCES_MAX;
        LIST_FOR(&peer->in_flight, link) LIST_ITEM(link, struct sending_lane, peer_link)->repeats = true;
        send_again(h, peer);
    }
    if (peer->leader.node || silent_ms < ABANDON_MS) return;
    LIST_FOR_SAFE(&peer->ready, link) {
        struct sending_lane *lane = LIST_ITEM(link, struct sending_lane, peer_link);
        if (target_is_deleted(h, lane)) reroute(h, lane);
    }
}

/* An idle lane is kept until the machine has dropped its own, in case a proposal has to be repeated. */
static void look_at_idle_lane(struct host *h, struct sending_lane *lane)
{
    if (!queue_machine_lane_after(h->queues, lane->target, 0)) {
        if (!lane->loan.messages || !disk_credit_has_alarm(h->broker)) destroy_lane(&h->forwarding.sending, lane);
    } else if (h->broker->now_ms - lane->at_ms >= FORWARD_REPEAT_MS) {
        propose_forwarded(h, lane, false);
        make_ready(h, lane);
    }
}

void forward_send_tick(struct host *h)
{
    struct forward_sending *s = &h->forwarding.sending;
    if (!s->lanes.count) return;
    for (uint32_t group = 1; group < h->broker->params.group_count; group++) look_at_peer(h, &s->peers[group]);
    LIST_FOR_SAFE(&s->lane_order, link) {
        struct sending_lane *lane = LIST_ITEM(link, struct sending_lane, order_link);
        if (lane->state == LANE_IDLE) look_at_idle_lane(h, lane);
        else if (lane->state != LANE_WAITING && current_group(h, lane) != lane->group) make_ready(h, lane);
    }
}

static uint64_t first_open_in(const struct list *lanes, uint64_t first)
{
    LIST_FOR(lanes, link) {
        const struct sending_lane *lane = LIST_ITEM(link, struct sending_lane, peer_link);
        if (!lane->backoff_ms && !forward_target_is_control(lane->target) && lane->first < first) first = lane->first;
    }
    return first;
}

uint64_t forward_send_first_open(const struct host *h)
{
    const struct forward_sending *s = &h->forwarding.sending;
    uint64_t first = UINT64_MAX;
    for (uint32_t group = 1; s->lanes.count && group < h->broker->params.group_count; group++) {
        const struct forward_peer *peer = &s->peers[group];
        if (!broker_group_is_led(h->broker, group) || peer->silences) continue;
        first = first_open_in(&peer->in_flight, first_open_in(&peer->ready, first));
    }
    return first;
}

void forward_send_stop(struct host *h)
{
    struct forward_sending *s = &h->forwarding.sending;
    while (s->lanes.count) {
        struct sending_lane *lane = LIST_ITEM(s->lane_order.next, struct sending_lane, order_link);
        disk_credit_settle(h->broker, lane->disk_cost);
        forward_copies_settle(&lane->reservation, h);
        destroy_lane(s, lane);
    }
    for (uint32_t group = 0; s->peers && group < h->broker->params.group_count; group++)
        content_reader_close(&s->peers[group].reader);
    map_u64_close(&s->lanes);
    mem_free(s->peers);
    mem_free(s->waiting);
}
