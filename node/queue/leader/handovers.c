#include "node/queue/leader/handovers.h"

#include "base/memory_claim.h"
#include "base/u64.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/handover.h"
#include "node/queue/machine/port_id.h"
#include "node/queue/port/disk_credit.h"
#include "node/queue/port/reach.h"
#include "node/queue/port/unacked_budget.h"
#include "node/system/logger/logger.h"
#include "replication/group/generation.h"
#include "router/members.h"
#include "router/recreation.h"
#include "router/replicas.h"

enum {
    OBSTACLE_WAIT_MS = 5000, /* for one that usually passes; the queue keeps serving meanwhile */
    DEPART_AGAIN_MS = 20,
    REPEAT_MS = 2000,           /* of any other step that has had no result */
    RECORD_KEPT_MS = 5 * 60000, /* Nodes that have not heard of a move by then get refusals. */
    STALLED_MS = 10000,         /* between the warnings about a frozen queue */
    MEMORY_COPIES = 4,          /* of the messages: as read, as encoded, in the chunk, and in the target */
};

enum step { STEP_NONE, STEP_DEPART, STEP_REFUSE, STEP_RESUME, STEP_SEND, STEP_FINISH, STEP_RELEASE, STEP_FORGET };

struct effort {
    uint64_t serial;
    uint64_t since_ms;
    enum step step; /* the last one, which is not repeated before `again_ms` */
    uint64_t again_ms;
    uint64_t warning_ms;  /* when to warn that the queue is still frozen, or 0 */
    uint64_t ticket;      /* broker_topology_ticket() for the next step, or 0 */
    uint64_t target_term; /* in which the queue was last sent */
    uint64_t disk_bytes;  /* reserved for the target's copy */
    struct memory_claim memory; /* from before the freeze until the queue has been sent, and for each repetition */
    struct content_reader reader;
    struct host *host;
    bool is_needed; /* in this turn */
};

static void release_memory(struct effort *e)
{
    content_reader_close(&e->reader);
    memory_claim_release(memory_account_of(e->host->broker), &e->memory);
}

static void end_effort(struct host *h, uint64_t queue)
{
    struct effort *e = map_u64_remove(&h->handovers.efforts, queue);
    release_memory(e);
    disk_credit_settle(h->broker, e->disk_bytes);
    mem_free(e);
}

static struct effort *effort_of(struct host *h, uint64_t queue, uint64_t serial)
{
    struct effort *e = map_u64_get(&h->handovers.efforts, queue);
    if (!e || e->serial != serial) {
        if (e) end_effort(h, queue);
        e = mem_alloc(sizeof *e);
        map_u64_set(&h->handovers.efforts, queue, e);
        *e = (struct effort){.serial = serial, .since_ms = h->broker->now_ms, .memory.use = USE_LOADS, .host = h};
    }
    e->is_needed = true;
    return e;
}

static bool is_due(const struct effort *e, enum step step)
{
    return e->step != step || e->host->broker->now_ms >= e->again_ms;
}

static void note_step(struct effort *e, enum step step, uint64_t pause_ms)
{
    e->step = step;
    e->again_ms = e->host->broker->now_ms + pause_ms;
    e->ticket = 0;
}

static bool topology_is_confirmed(struct effort *e)
{
    if (!e->ticket) e->ticket = broker_topology_ticket(e->host->broker);
    return broker_topology_confirmed(e->host->broker, e->ticket);
}

static void propose(struct effort *e, enum step step, uint8_t op, uint64_t queue)
{
    if (!is_due(e, step)) return;
    command_handover_encode(host_system_writer(e->host), &(struct command_handover){op, queue, e->serial});
    note_step(e, step, REPEAT_MS);
}

/* Nothing is asked while the meta group has no leader, because the requests would pile up. */
static void change_topology(struct effort *e, enum step step, struct topology_command command)
{
    if (!is_due(e, step) || !e->host->broker->leaders[0].node) return;
    question_housekeeping(e->host->broker, &command);
    note_step(e, step, REPEAT_MS);
}

/* Raises the reservation for the target's copy to that of a state of this size. Consumers cannot reach a frozen queue,
 * so it could keep a disk full for ever, and may borrow the space. */
static bool reserve_disk(struct effort *e, uint32_t target, uint64_t bytes, bool is_frozen)
{
    struct broker *b = e->host->broker;
    uint64_t more = u64_max(e->disk_bytes, DISK_COST_WRITES * bytes) - e->disk_bytes;
    if (!disk_credit_charge(b, target, more) && !(is_frozen && disk_credit_overdraw(b, target, more))) return false;
    e->disk_bytes += more;
    return true;
}

/* Raises the claim to what sending messages of this size takes. Only a frozen queue has to move, so only it gets the
 * overdraft. */
static bool reserve_memory(struct effort *e, uint64_t bytes, bool is_frozen)
{
    struct broker *b = e->host->broker;
    bool is_granted = memory_claim_try(memory_account_of(b), &e->memory, MEMORY_COPIES * bytes, b->now_ms);
    if (is_granted && (is_frozen || !e->memory.is_overdraft)) return true;
    release_memory(e);
    return false;
}

/* --- Before the queue is frozen --- */

static enum handover_obstacle find_obstacle(struct effort *e, const struct queue_record *queue)
{
    struct broker *b = e->host->broker;
    struct replica_wish wish;
    uint64_t bytes;
    enum handover_obstacle obstacle = queue_machine_departure_obstacle(e->host->queues, queue->id, &bytes);
    if (obstacle) return obstacle;
    if (!settings_are_current(e->host)) return OBSTACLE_STARTING;
    replica_wish_of_queue(b->params.topology, queue, &wish);
    if (!b->leaders[queue->handover.target].node || !broker_group_is_led(b, queue->handover.target) ||
        topology_group_is_too_small(b->params.topology, queue->handover.target, &wish))
        return OBSTACLE_TARGET;
    bool fits = !disk_credit_has_alarm(b) && reserve_memory(e, bytes, false) &&
                reserve_disk(e, queue->handover.target, bytes, false);
    return fits ? OBSTACLE_NONE : OBSTACLE_RESOURCES;
}

/* The machine looks for obstacles again, and ignores the command if one has appeared. */
static void try_to_depart(struct effort *e, const struct queue_record *queue)
{
    if (!is_due(e, STEP_DEPART) || !is_due(e, STEP_REFUSE)) return;
    enum handover_obstacle obstacle = find_obstacle(e, queue);
    bool may_wait = e->host->broker->now_ms - e->since_ms < OBSTACLE_WAIT_MS;
    if (obstacle && (obstacle < OBSTACLE_FIRST_PASSING || !may_wait)) {
        bool is_first = e->step != STEP_REFUSE;
        change_topology(e, STEP_REFUSE, handover_refuse_command(queue->id, e->serial, obstacle));
        if (is_first && e->step == STEP_REFUSE)
            broker_note(e->host->broker, LOG_INFO, "queue move_refused vhost=\"%.*s\" queue=\"%.*s\" reason=\"%s\"",
                        (int)queue->vhost.size, (const char *)queue->vhost.data, (int)queue->name.size,
                        (const char *)queue->name.data, handover_obstacle_text(obstacle));
        return;
    }
    struct command_handover depart = {HANDOVER_OP_DEPART, queue->id, e->serial, queue->handover.target};
    if (!obstacle) command_handover_encode(host_system_writer(e->host), &depart);
    note_step(e, STEP_DEPART, DEPART_AGAIN_MS);
}

/* --- Sending the queue --- */

static bool get_content(void *effort, const struct effect *message, struct slice *content)
{
    struct effort *e = effort;
    return content_reader_request(&e->reader, e->host, message) && content_reader_get(&e->reader, message, content);
}

/* A new leader has no claim yet, and neither has a repetition. */
static bool has_memory_to_send(struct effort *e, uint64_t queue)
{
    uint64_t bytes = 0;
    if (e->memory.bytes) return true;
    queue_machine_departure_obstacle(e->host->queues, queue, &bytes);
    return reserve_memory(e, bytes, true);
}

static void post_queue(struct effort *e, const struct handover_status *status, struct slice state)
{
    bool names_successor = topology_level(e->host->broker->params.topology) >= LEVEL_OF_VERSION_1_3;
    uint64_t successor = names_successor ? generation_of_term(e->host->term) + 1 : 0;
    struct chunk_writer w = {0};
    chunk_writer_begin(&w, 0, 0, 0);
    command_handover_encode(&w, &(struct command_handover){HANDOVER_OP_ARRIVE, status->queue, e->serial, successor, state});
    struct blob *chunk = chunk_writer_finish(&w, 0);
    broker_post_chunk(e->host->broker, status->target, port_id_of_group(e->host->id), chunk);
    blob_unref(chunk);
    chunk_writer_close(&w);
}

/* With an outdated topology, a repetition could reach the target after the queue has left it again. The contents are read
 * in rounds of the reader's usual size, and the reader is emptied after a failure, so that it tries again. */
static void send_queue(struct effort *e, const struct handover_status *status)
{
    struct host *h = e->host;
    const struct leader *target = &h->broker->leaders[status->target];
    struct buf state = {0};
    uint64_t now_ms = group_machine_ms_at(h->group, h->broker->now_ms);
    if (!target->node) release_memory(e); /* Other moves must not wait for this target. */
    if (!target->node || content_reader_is_busy(&e->reader)) return;
    if (!is_due(e, STEP_SEND) && target->term == e->target_term) return;
    if (e->step != STEP_DEPART && !topology_is_confirmed(e)) return;
    if (!has_memory_to_send(e, status->queue)) return;
    e->reader.bytes = 0;
    bool is_complete = queue_machine_encode_departure(h->queues, status->queue, now_ms, get_content, e, &state);
    bool is_first = e->step == STEP_DEPART;
    if (is_complete && !is_first) { /* The earlier copy may be in the target's log. */
        disk_credit_settle(h->broker, e->disk_bytes);
        e->disk_bytes = 0;
    }
    if (is_complete && (is_first || reserve_disk(e, status->target, state.size, true)))
        post_queue(e, status, buf_slice(&state));
    if (!is_complete && e->reader.bytes) {
        h->handovers.is_due = true;
    } else {
        note_step(e, STEP_SEND, REPEAT_MS + (state.size / REACH_BYTES_A_MS));
        e->target_term = target->term;
        release_memory(e);
    }
    buf_close(&state);
}

/* --- The group's records --- */

static void warn_if_stalled(struct effort *e, const struct queue_record *queue, uint32_t target)
{
    struct broker *b = e->host->broker;
    if (b->now_ms < e->warning_ms) return;
    if (e->warning_ms)
        broker_note(b, LOG_WARN,
                    "queue move_stalled vhost=\"%.*s\" queue=\"%.*s\" group=%u target=%u action=\"check that the "
                    "target and the meta group have a leader, and that no disk is full or damaged\"",
                    (int)queue->vhost.size, (const char *)queue->vhost.data, (int)queue->name.size,
                    (const char *)queue->name.data, e->host->id, target);
    e->warning_ms = b->now_ms + STALLED_MS;
}

/* Only the source can tell a channel that its consumers and deliveries have moved. Once that group is lost, none will follow. */
static bool has_lost_source(const struct host *h, const struct queue_record *queue, const struct handover_status *status)
{
    return status->successor && queue && queue->handover.finished_serial == status->serial &&
           recreation_of(h->broker->params.topology, queue->handover.former_group).generation >= status->successor;
}

/* A frozen queue never serves again, because the target may have it. If the topology has refused the move at the last
 * moment, or has lost it in a forced recovery, it has to follow. */
static void follow_record(struct host *h, const struct handover_status *status)
{
    const struct queue_record *queue = topology_queue_by_id(h->broker->params.topology, status->queue);
    bool is_finished = queue && queue->handover.finished_serial >= status->serial;
    bool is_current = queue && queue->handover.serial == status->serial &&
                      queue->handover.target == (status->target ? status->target : h->id);
    bool is_frozen = status->target && status->has_queue;
    bool is_old = group_machine_ms_at(h->group, h->broker->now_ms) >= status->at_ms + RECORD_KEPT_MS ||
                  has_lost_source(h, queue, status);
    if (status->target >= h->broker->params.group_count || (!is_frozen && !is_old && (is_finished || !queue))) return;
    struct effort *e = effort_of(h, status->queue, status->serial);
    if (is_frozen && queue && !is_finished) warn_if_stalled(e, queue, status->target);
    if (is_current && is_frozen) {
        send_queue(e, status);
    } else if (is_current && !status->target && status->has_queue) {
        change_topology(e, STEP_FINISH, handover_finish_command(status->queue, status->serial, h->id));
    } else if (is_frozen && is_finished) {
        propose(e, STEP_RELEASE, HANDOVER_OP_RELEASE, status->queue);
    } else if (!is_frozen && is_old) {
        propose(e, STEP_FORGET, HANDOVER_OP_FORGET, status->queue);
    } else if (status->target && queue && queue->group == h->id && !is_current && is_due(e, STEP_RESUME) &&
               topology_is_confirmed(e)) {
        change_topology(e, STEP_RESUME, handover_resume_command(status->queue, status->serial, h->id, status->target));
    }
}

static void end_efforts(struct host *h, bool keeps_needed)
{
    struct effort *e;
    uint64_t queue;
    for (size_t at = 0; (e = map_u64_next(&h->handovers.efforts, &at, &queue));) {
        if (keeps_needed && e->is_needed) continue;
        end_effort(h, queue);
        at = 0;
    }
    for (size_t at = 0; (e = map_u64_next(&h->handovers.efforts, &at, NULL));) e->is_needed = false;
}

/* Finished reads give the host a turn. */
static bool may_continue(const struct host *h)
{
    const struct effort *e;
    for (size_t at = 0; (e = map_u64_next(&h->handovers.efforts, &at, NULL));)
        if (e->reader.reads.count && !content_reader_is_busy(&e->reader)) return true;
    return false;
}

void handovers_turn(struct host *h)
{
    const struct queue_record *queue;
    struct handover_status status;
    if (!h->handovers.is_due && !(h->handovers.efforts.count && may_continue(h))) return;
    h->handovers.is_due = false;
    for (size_t at = 0; (queue = handover_next(h->broker->params.topology, &at));) {
        bool has_record = queue_machine_handover(h->queues, queue->id, &status);
        if (queue->group == h->id && !(has_record && status.target))
            try_to_depart(effort_of(h, queue->id, queue->handover.serial), queue);
    }
    for (size_t at = 0; queue_machine_handover_at(h->queues, at, &status); at++) follow_record(h, &status);
    end_efforts(h, true);
}

void handovers_wake(struct host *h)
{
    struct handover_status status;
    if (!h->handovers.efforts.count && !handover_next(h->broker->params.topology, &(size_t){0}) &&
        !queue_machine_handover_at(h->queues, 0, &status))
        return;
    h->handovers.is_due = true;
    host_wake(h);
}

void handovers_stop(struct host *h)
{
    end_efforts(h, false);
    map_u64_close(&h->handovers.efforts);
    h->handovers.is_due = false;
}

bool handovers_keep_queue(const struct host *h, uint64_t queue)
{
    const struct queue_record *record = topology_queue_by_id(h->broker->params.topology, queue);
    struct handover_status status;
    if (!record || !queue_machine_handover(h->queues, queue, &status)) return false;
    if (record->handover.target == h->id) return true;
    return status.target && status.has_queue && record->handover.finished_serial >= status.serial;
}

/* An arrived queue is suspended until its settings have been checked against a confirmed topology. */
void leaders_note_move(struct broker *b, uint32_t new_group)
{
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        struct host *h = host_of_led_group(b, group);
        if (!h) continue;
        handovers_wake(h);
        if (!h->handovers.is_due || (new_group != group && new_group != ALL_GROUPS)) continue;
        h->resume_wanted = true;
        h->resume_ticket = 0;
    }
}
