#include "node/queue/leader/discard.h"

#include "base/check.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/offset_gaps.h"
#include "node/queue/machine/trace.h"
#include "replication/group/lost.h"
#include "replication/store/damage.h"
#include "router/members.h"

static struct host *host_of(struct broker *b, uint32_t group)
{
    struct host *h = group < b->params.group_count ? b->hosts[group] : NULL;
    return h && h->queues ? h : NULL;
}

static bool can_become_gap(const struct host *h, const struct group_lost_item *item)
{
    return item->kind == CONTENT_STREAM_BATCH && item->label == GROUP_LOST_HAS_EXTENT && !(item->queue & TRACE_OWNER) &&
           topology_level_is_supported(h->broker->params.topology);
}

/* Returns false if the item belongs to a part of a stream that has been deleted since. */
static bool describe(const struct host *h, const struct group_lost_item *item, struct lost_messages *lost)
{
    bool is_stream = item->kind == CONTENT_STREAM_BATCH;
    struct content_range range = {item->kind, is_stream ? item->queue : item->owner, item->position, item->messages};
    *lost = (struct lost_messages){.damaged = range, .removed = range, .queue = item->queue};
    if (!is_stream) return true;
    lost->is_prefix = !can_become_gap(h, item);
    if (!queue_machine_stream_prefix(h->queues, item->queue, item->position, &range)) return false;
    if (!lost->is_prefix) return true;
    const struct offset_gaps *gaps = queue_machine_offset_gaps(h->queues, item->queue);
    lost->removed = range;
    lost->unused_offsets = range.count - offset_gaps_count_messages(gaps, range.first, range.first + range.count);
    return true;
}

size_t broker_lost_messages(struct broker *b, uint32_t group, struct lost_messages items[static GROUP_LOST_LISTED_MAX])
{
    struct host *h = host_of(b, group);
    struct content_origin origins[GROUP_LOST_LISTED_MAX];
    size_t count = 0;
    if (!h) return 0;
    const struct group_lost *lost = group_lost(h->group);
    for (uint32_t i = 0; i < lost->count; i++) {
        const struct group_lost_item *item = &lost->items[i];
        origins[count] = (struct content_origin){.name = {item->kind, item->owner, item->position}};
        count += describe(h, item, &items[count]);
    }
    machine_find_origins(h->queues, origins, count);
    for (size_t i = 0; i < count; i++) {
        items[i].vhost = origins[i].vhost;
        items[i].exchange = origins[i].exchange;
    }
    return count;
}

/* --- discarding --- */

/* Only the location tells whether a position in a history still has the message that was verified. */
static bool has_moved(const struct host *h, const struct group_lost_item *item)
{
    struct content_item now = {.name = {item->kind, item->owner, item->position}};
    if (item->kind != CONTENT_HISTORY) return false;
    machine_find_contents(h->queues, &now, 1);
    blob_unref(now.bytes.blob);
    return !now.exists || now.is_intact || memcmp(&now.where, &item->where, sizeof now.where) != 0;
}

/* Returns how many names of `range` the item covers. Retention may have shortened a stream, but its end must match. */
static uint64_t overlap(const struct host *h, const struct group_lost_item *item, const struct content_range *range)
{
    struct lost_messages lost;
    const struct content_range *has = &lost.removed;
    if (!describe(h, item, &lost) || has->kind != range->kind || has->owner != range->owner) return 0;
    uint64_t first = has->first > range->first ? has->first : range->first;
    uint64_t has_end = has->first + has->count, end = range->first + range->count;
    if (lost.is_prefix) return has_end == end && has->first >= range->first ? range->count : 0;
    if (has_end < end) end = has_end;
    return first < end && !has_moved(h, item) ? end - first : 0;
}

/* Replicas have different segments, so they may divide the same messages into different items. */
static bool is_lost(const struct host *h, const struct content_range *range)
{
    const struct group_lost *lost = group_lost(h->group);
    uint64_t covered = 0;
    for (uint32_t i = 0; i < lost->count; i++) covered += overlap(h, &lost->items[i], range);
    return covered >= range->count;
}

static bool is_gap(const struct host *h, const struct content_range *range)
{
    const struct group_lost *lost = group_lost(h->group);
    uint64_t covered = 0;
    for (uint32_t i = 0; i < lost->count; i++)
        if (can_become_gap(h, &lost->items[i])) covered += overlap(h, &lost->items[i], range);
    return covered >= range->count;
}

static enum discard_state check_replicas(struct host *h, const struct group_status *status,
                                         struct discard_request *request)
{
    for (uint32_t i = 0; i < status->member_count; i++) {
        if (status->witness[i]) continue;
        request->node = status->members[i].node;
        if (!status->online[i]) return DISCARD_REPLICA_DOWN;
        if (group_transfer_predates_damage(h->group, request->node)) return DISCARD_REPLICAS_CHANGE;
    }
    return status->changing ? DISCARD_REPLICAS_CHANGE : DISCARD_WAITS;
}

static enum discard_state propose(struct host *h, struct discard_request *request, bool is_verified)
{
    struct group_status status;
    group_status(h->group, &status);
    enum discard_state state = check_replicas(h, &status, request);
    if (state != DISCARD_WAITS) return state;
    if (!store_damaged_files(h->store)) return DISCARD_NOT_LOST;
    if (!is_verified) return DISCARD_WAITS;
    if (group_lost(h->group)->configuration_index != status.configuration_index) return DISCARD_REPLICAS_CHANGE;
    if (!is_lost(h, &request->range)) return DISCARD_NOT_LOST;
    const struct content_range *range = &request->range;
    if (is_gap(h, range)) {
        group_discard_batches(h->group, request->id, range->owner, range->first, range->first + range->count);
        return DISCARD_PROPOSED;
    }
    struct command_discard command = {.request = request->id, .applied = status.applied_index, .range = *range};
    command_discard_encode(host_system_writer(h), &command);
    host_system_flush(h);
    return DISCARD_PROPOSED;
}

enum discard_state broker_discard(struct broker *b, struct discard_request *request)
{
    struct host *h = host_of(b, request->group);
    CHECK(request->id);
    CHECK(request->range.count);
    if (!h) return DISCARD_WAITS;
    request->discarded =
        queue_machine_discarded(h->queues, request->id) + group_discarded_batches(h->group, request->id);
    if (request->discarded) { /* Another pass ends the damage marks. */
        group_verify_damage(h->group);
        return is_lost(h, &request->range) ? DISCARD_CLEANING : DISCARD_DONE;
    }
    if (!request->first_pass) request->first_pass = group_verify_damage(h->group);
    bool is_verified = group_lost(h->group)->pass >= request->first_pass;
    if (!is_verified) group_verify_damage(h->group);
    if (h->leads) return propose(h, request, is_verified);
    if (!is_gap(h, &request->range)) return DISCARD_WAITS;
    group_verify_damage(h->group); /* A pass finds the leader's gap. */
    return DISCARD_CLEANING;
}

/* --- setting aside --- */

static bool may_set_aside(struct host *h)
{
    struct group_status status;
    if (!h->queues || !group_lost(h->group)->total || !topology_level_is_supported(h->broker->params.topology)) return false;
    group_status(h->group, &status);
    return check_replicas(h, &status, &(struct discard_request){0}) == DISCARD_WAITS &&
           group_lost(h->group)->configuration_index == status.configuration_index;
}

bool host_set_aside_forwarded(struct host *h, const struct effect *record, uint64_t *noted)
{
    enum { SET_ASIDE_MS = 10 * 60 * 1000 /* Each attempt changes the ID that the operator needs. */ };
    if (*noted != record->number) group_verify_damage(h->group);
    *noted = record->number;
    if (!may_set_aside(h)) return false;
    if (!group_has_lost(h->group, CONTENT_FORWARDED, 0, record->number)) return false;
    struct command_route command = {.topology_index = topology_index(h->broker->params.topology),
                                    .number = record->number,
                                    .verdict = VERDICT_SET_ASIDE,
                                    .value = SET_ASIDE_MS};
    command_route_encode(host_system_writer(h), &command);
    group_verify_damage(h->group);
    return true;
}

void host_set_aside(struct host *h)
{
    if (!may_set_aside(h)) return;
    struct group_status status;
    group_status(h->group, &status);
    struct group_lost_items lost = group_take_lost(h->group);
    if (!lost.is_new && !h->has_unreadable_deliveries) return;
    for (size_t i = 0; i < lost.count; i++) {
        const struct group_lost_item *item = &lost.items[i];
        if (item->kind != CONTENT_QUEUED) continue;
        struct command_discard command = {.request = group_lost(h->group)->pass,
                                          .applied = status.applied_index,
                                          .range = {item->kind, item->owner, item->position, item->messages},
                                          .set_aside_ms = (uint32_t)lost.valid_ms};
        command_discard_encode(host_system_writer(h), &command);
        host_system_flush(h);
    }
}
