#include "node/queue/port/rebind.h"

#include "base/hash.h"
#include "node/queue/port/port_internal.h"
#include "router/members.h"

enum {
    SPREADING_MS = 2000,     /* Until then, the reply to a new binding may still be waiting for other nodes. */
    PENDING_CHECKED_MAX = 64 /* With more requests on their way to the meta group, this one joins them. */
};

static uint64_t *spread_at_ms(const struct broker *b, struct slice destination)
{
    return &b->ports->rebind.spread_at_ms[hash_slice(destination) % REBIND_SLOTS];
}

static bool deletes_nothing(const struct question *q)
{
    return q->kind == QUESTION_REFRESH || q->change_type == TOPOLOGY_QUEUE_DECLARE ||
           q->change_type == TOPOLOGY_EXCHANGE_DECLARE || q->change_type == TOPOLOGY_BIND;
}

/* An unbind or a delete that this shard has sent comes first, even if its client did not wait for the reply. */
static bool may_follow_a_deletion(const struct broker *b)
{
    unsigned checked = 0;
    if (!b->ports->meta) return false;
    LIST_FOR(&b->ports->meta->questions, link) {
        if (++checked > PENDING_CHECKED_MAX || !deletes_nothing(LIST_ITEM(link, struct question, port_link))) return true;
    }
    return false;
}

static bool changes_nothing(struct topology *t, const struct topology_command *bind)
{
    struct topology_result result = {0};
    const struct queue_record *queue = bind->to_exchange ? NULL : topology_queue(t, bind->vhost, bind->name);
    if (queue && queue->binds) return false; /* The queue of an MQTT session counts repeated bindings too. */
    topology_examine(t, bind, &result);
    return !result.reply_code && !result.created;
}

bool rebind_accept(struct broker *b, struct backend_channel *c, const struct topology_command *command)
{
    if (command->type != TOPOLOGY_BIND || !broker_topology_is_fresh(b)) return false;
    if (topology_level(b->params.topology) < LEVEL_OF_VERSION_1_3) return false; /* No leader tells a lagging node to doubt. */
    if (b->now_ms < *spread_at_ms(b, command->name) || may_follow_a_deletion(b)) return false;
    if (!changes_nothing(b->params.topology, command)) return false;
    struct question *q = question_new(b, c, QUESTION_CHANGE);
    q->change_type = command->type;
    list_append(&b->ports->rebind.replies, &q->port_link);
    return true;
}

void rebind_note_change(struct broker *b, const struct topology_command *command)
{
    uint64_t at_ms = b->now_ms + SPREADING_MS;
    if (command && command->type == TOPOLOGY_BIND) *spread_at_ms(b, command->name) = at_ms;
    for (size_t i = 0; !command && i < REBIND_SLOTS; i++) b->ports->rebind.spread_at_ms[i] = at_ms;
}

void rebind_flush(struct broker *b)
{
    struct list *replies = &b->ports->rebind.replies;
    while (!list_empty(replies)) question_succeed(LIST_ITEM(replies->next, struct question, port_link));
}
