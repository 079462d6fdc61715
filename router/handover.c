#include "router/handover.h"

#include "base/check.h"
#include "base/split.h"
#include "router/members_internal.h"
#include "router/queue_changes.h"

const char *handover_obstacle_text(enum handover_obstacle obstacle)
{
    static const char *const texts[OBSTACLE_COUNT] = {
        [OBSTACLE_NONE] = "its move was replaced by another one",
        [OBSTACLE_STREAM] = "it is a stream",
        [OBSTACLE_MQTT] = "it belongs to an MQTT session or shared subscription",
        [OBSTACLE_BACKLOG] = "it holds more than 65,536 messages or 16 MiB; let its consumers catch up",
        [OBSTACLE_KEYS] = "it has so many deduplication keys that some are on disk",
        [OBSTACLE_REPLAY] = "it retains messages for replay",
        [OBSTACLE_TRACE] = "its messages are being traced; turn the trace off",
        [OBSTACLE_FORKED_LINK] = ("a shovel or federation link consumes it, and its Raft group has been restored, "
                                  "promoted or recovered"),
        [OBSTACLE_TRANSACTION] = "transactions that use it were being committed all the time; try again",
        [OBSTACLE_DEAD_LETTERS] = "it had dead letters or moved messages on their way all the time; try again",
        [OBSTACLE_EARLIER_MOVES] = "earlier moves are still being completed; try again in 5 minutes",
        [OBSTACLE_STARTING] = "its Raft group is recovering from an outage; try again",
        [OBSTACLE_DELETION] = "it is about to be deleted",
        [OBSTACLE_TARGET] = "the target Raft group has no leader or too few replicas",
        [OBSTACLE_RESOURCES] = "the nodes lack the memory or disk space for a copy of its messages",
    };
    CHECK(obstacle < OBSTACLE_COUNT);
    return texts[obstacle];
}

enum handover_obstacle handover_obstacle_of_record(const struct topology *t, const struct queue_record *queue)
{
    struct slice name = queue->name;
    if (queue->is_log) return OBSTACLE_STREAM;
    bool is_of_mqtt = queue_is_of_mqtt_session(t, name) || split_prefix(&name, TOPOLOGY_MQTT_SHARE_PREFIX);
    return is_of_mqtt ? OBSTACLE_MQTT : OBSTACLE_NONE;
}

/* --- Commands --- */

static struct topology_command command_of(enum handover_step step, uint64_t queue, uint64_t serial, uint32_t target,
                                          uint32_t detail)
{
    return (struct topology_command){.type = TOPOLOGY_HANDOVER,
                                     .node = (uint8_t)step,
                                     .queue_id = queue,
                                     .connection = serial,
                                     .group = target,
                                     .epoch = detail};
}

struct topology_command handover_begin_command(uint64_t queue, uint32_t target)
{
    return command_of(HANDOVER_BEGIN, queue, 0, target, 0);
}

struct topology_command handover_refuse_command(uint64_t queue, uint64_t serial, enum handover_obstacle obstacle)
{
    return command_of(HANDOVER_REFUSE, queue, serial, 0, obstacle);
}

struct topology_command handover_finish_command(uint64_t queue, uint64_t serial, uint32_t target)
{
    return command_of(HANDOVER_FINISH, queue, serial, target, 0);
}

struct topology_command handover_resume_command(uint64_t queue, uint64_t serial, uint32_t source, uint32_t target)
{
    return command_of(HANDOVER_RESUME, queue, serial, target, source);
}

/* A target counts the queue from the beginning, so that a spare group is founded for it and is not given to others. */
void handover_count(struct topology *t, struct queue_record *queue, bool is_added)
{
    if (!queue->handover.target) return;
    t->group_queues[queue->handover.target] += is_added ? 1 : UINT32_MAX;
    if (is_added) map_u64_set(&t->handovers, queue->id, queue);
    else map_u64_remove(&t->handovers, queue->id);
    if (!t->handovers.count) map_u64_close(&t->handovers);
}

/* Leaders hold a chunk until they know the policies that its sender knew. Counting each step as a change of policy thus
 * makes the target's leader learn of the move before it gets the queue, and apply the current policies afterwards. */
static void set_target(struct topology *t, struct queue_record *queue, uint32_t target, uint64_t serial)
{
    handover_count(t, queue, false);
    queue->handover.target = target;
    queue->handover.serial = serial;
    queue->handover.obstacle = OBSTACLE_NONE;
    handover_count(t, queue, true);
    queue_changes_note(t, queue);
    policy_changed_for_noted(t);
}

static bool is_other_group(void *queue, uint32_t group)
{
    return group != ((const struct queue_record *)queue)->group;
}

static void refuse_move(struct topology_result *r, const struct queue_record *queue, const char *reason)
{
    refuse(r, 406, "PRECONDITION_FAILED - queue '%.*s' cannot move, because %s", SLICE_FORMAT(queue->name), reason);
}

static void begin(struct topology *t, struct queue_record *queue, uint32_t given, bool change, struct topology_result *r)
{
    struct replica_wish wish;
    bool founds = false;
    replica_wish_of_queue(t, queue, &wish);
    r->group = given <= topology_last_group(t) ? topology_group_for(t, &wish, given, 0, &founds) : 0;
    if (!given && r->group == queue->group && r->group <= t->group_count)
        r->group = topology_emptiest_group(t, is_other_group, queue);
    enum handover_obstacle obstacle = handover_obstacle_of_record(t, queue);
    if (queue->handover.target && (!given || given == queue->handover.target)) r->group = queue->handover.target;
    else if (obstacle) refuse_move(r, queue, handover_obstacle_text(obstacle));
    else if (queue->handover.target) refuse_move(r, queue, "it is moving to another Raft group");
    else if (given == queue->group) r->group = given;
    else if (given > topology_last_group(t)) refuse_move(r, queue, "there is no such Raft group");
    else if (given && r->group != given) refuse_move(r, queue, "that Raft group is for other replica settings");
    else if (!r->group || r->group == queue->group) refuse_move(r, queue, "no other Raft group suits it better");
    else if (t->handovers.count >= HANDOVERS_MAX) refuse_move(r, queue, "4 other queues are moving; try again");
    else r->created = true;
    if (!r->created || !change) return;
    if (founds) placed_classify(t, r->group, &wish);
    set_target(t, queue, r->group, queue->handover.serial + 1);
}

/* The former group has its copy until it learns of this, as after a deletion. */
static void finish(struct topology *t, struct queue_record *queue)
{
    uint32_t target = queue->handover.target;
    set_target(t, queue, 0, queue->handover.serial);
    custody_note_deletion(t, queue->group, queue->id);
    queue->handover.former_group = queue->group;
    queue->handover.finished_serial = queue->handover.serial;
    queue_set_group(t, LIST_ITEM(queue, struct queue_entry, base), target);
    t->version++;
}

void handover_change(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    struct queue_entry *entry = map_u64_get(&t->queues_by_id, c->queue_id);
    if (topology_level(t) < LEVEL_OF_VERSION_1_2) {
        refuse(r, 406, "PRECONDITION_FAILED - moving a queue requires version 1.2; upgrade all nodes first");
        return;
    }
    if (!entry) {
        refuse(r, 404, "NOT_FOUND - the queue has been deleted");
        return;
    }
    struct queue_record *queue = &entry->base;
    bool is_current = queue->handover.target && queue->handover.serial == c->connection;
    bool is_valid_target = c->group && c->group <= topology_last_group(t) && c->group != queue->group;
    r->queue_id = queue->id;
    if (c->node == HANDOVER_BEGIN) {
        begin(t, queue, c->group, change, r);
    } else if (c->node == HANDOVER_REFUSE && is_current && c->epoch < OBSTACLE_COUNT) {
        if (change) set_target(t, queue, 0, c->connection);
        if (change) queue->handover.obstacle = (uint8_t)c->epoch;
    } else if (c->node == HANDOVER_FINISH && is_current && c->group == queue->handover.target) {
        if (change) finish(t, queue);
    } else if (c->node == HANDOVER_RESUME && queue->group == c->epoch && is_valid_target &&
               c->connection > queue->handover.finished_serial) {
        if (change) set_target(t, queue, c->group, c->connection);
    } else {
        refuse(r, 406, "PRECONDITION_FAILED - this move of queue '%.*s' has ended", SLICE_FORMAT(queue->name));
    }
}

const struct queue_record *handover_next(const struct topology *t, size_t *cursor)
{
    return map_u64_next(&t->handovers, cursor, NULL);
}

/* --- Snapshots --- */

void handover_encode(const struct queue_handover *handover, struct buf *b)
{
    buf_put_varint(b, handover->serial);
    buf_put_le32(b, handover->target);
    buf_put_u8(b, handover->obstacle);
    buf_put_varint(b, handover->finished_serial);
    buf_put_le32(b, handover->former_group);
}

void handover_decode(const struct topology *t, struct queue_handover *handover, struct reader *r)
{
    handover->serial = reader_varint(r);
    handover->target = reader_le32(r);
    handover->obstacle = reader_u8(r);
    handover->finished_serial = reader_varint(r);
    handover->former_group = reader_le32(r);
    if (!handover->serial || handover->obstacle >= OBSTACLE_COUNT || handover->target > topology_last_group(t) ||
        handover->former_group > topology_last_group(t))
        reader_fail(r);
}
