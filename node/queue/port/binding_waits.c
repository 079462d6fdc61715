/* In a vhost that is being migrated, a client gets the reply to a binding only once the link has bound a proxy on RabbitMQ.
 * Otherwise the client would miss what is published there next (docs/internals/decisions/0058-migration-link.md). */
#include "base/u64.h"
#include "node/queue/port/port_internal.h"
#include "router/migration.h"

/* After this time, the client gets its reply anyway, so that a link that is down does not stop applications. */
enum { BINDING_WAIT_MAX_MS = 5000 };
/* An application that makes thousands of bindings in a row would take minutes to start. Beyond this delay, a channel
 * therefore spends only half of its time waiting. */
enum { BINDING_DELAY_MAX_MS = 10000 };

static struct topology_command command_of(const struct question *q)
{
    struct topology_command command;
    CHECK(topology_command_decode(buf_slice(&q->command), &command));
    return command;
}

/* A client that publishes between its bindings is not starting, and may expect replies through them. */
static bool has_waited_enough(struct backend_channel *c, uint64_t now_ms)
{
    c->binding_delay_ms -= u64_min(c->binding_delay_ms, now_ms - c->binding_ms);
    c->binding_ms = now_ms;
    if (c->connection->has_published) c->binding_delay_ms = 0;
    c->connection->has_published = false;
    return c->binding_delay_ms > BINDING_DELAY_MAX_MS;
}

static void count_delay(struct backend_channel *c, uint64_t now_ms)
{
    c->binding_delay_ms += now_ms - c->binding_ms;
    c->binding_ms = now_ms;
}

bool binding_wait_begin(struct question *q)
{
    struct broker *b = q->broker;
    struct topology *t = b->params.topology;
    if (q->change_type != TOPOLOGY_BIND || !q->channel || q->channel->connection->hidden) return false;
    struct topology_command command = command_of(q);
    uint64_t bridged_index = migration_bridged_index(t, command.vhost);
    if (bridged_index == UINT64_MAX || has_waited_enough(q->channel, b->now_ms)) return false;
    struct topology_result examined = {0};
    topology_examine(t, &command, &examined);
    bool is_behind = examined.created; /* This shard has not applied the binding yet. */
    q->topology_index = is_behind ? topology_index(t) + 1 : migration_binding_index(t, command.vhost);
    if (bridged_index >= q->topology_index) return false;
    q->kind = QUESTION_BINDING;
    q->port = NULL;
    q->deadline_ms = b->now_ms + BINDING_WAIT_MAX_MS;
    list_remove(&q->broker_link);
    list_remove(&q->port_link);
    list_append(&b->ports->binding_waits, &q->port_link);
    return true;
}

/* A reply can free other questions, so the list is never walked while one is given. */
static void reply_to_all(struct list *due)
{
    while (!list_empty(due)) {
        struct question *q = LIST_ITEM(due->next, struct question, port_link);
        if (q->channel) count_delay(q->channel, q->broker->now_ms);
        question_finish(q, &(struct backend_reply){.code = REPLY_OK, .created = q->created});
    }
}

static void move_to(struct list *due, struct question *q)
{
    list_remove(&q->port_link);
    list_append(due, &q->port_link);
}

void binding_waits_look_at_topology(struct broker *b)
{
    const struct topology *t = b->params.topology;
    struct slice vhost = {0};
    struct list due;
    uint64_t bridged_index = 0;
    if (b->ports->binding_waits_version == registry_version(t)) return;
    b->ports->binding_waits_version = registry_version(t);
    list_init(&due);
    LIST_FOR_SAFE(&b->ports->binding_waits, link) {
        struct question *q = LIST_ITEM(link, struct question, port_link);
        struct slice own = command_of(q).vhost;
        if (!vhost.data || !slice_equal(own, vhost)) bridged_index = migration_bridged_index(t, vhost = own);
        if (bridged_index >= q->topology_index) move_to(&due, q);
    }
    reply_to_all(&due);
}

void binding_waits_tick(struct broker *b)
{
    struct list due;
    list_init(&due);
    LIST_FOR_SAFE(&b->ports->binding_waits, link) {
        struct question *q = LIST_ITEM(link, struct question, port_link);
        if (q->deadline_ms > b->now_ms) break;
        move_to(&due, q);
    }
    reply_to_all(&due);
}
