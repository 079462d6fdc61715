#include "node/queue/port/stream_queries.h"

#include "node/queue/mail/stream_mail.h"
#include "node/queue/port/read_budget.h"

enum { RETRY_MS = 1000, WATCH_RETRY_MS = 3000 };

struct stream_queries {
    struct map_u64 by_key;
    struct list committing, queued, posted;
    uint32_t counter;
};

/* Holds a channel's queries for one group in turn. They share a key, so each replaces the one before at the replica. */
struct query_slot {
    uint64_t key; /* Like a port's ID, it leads back to this shard. */
    uint64_t serial;
    struct backend_channel *channel;
    struct stream_query query;
    struct buf items;
    uint64_t port, barrier; /* The command that has to be applied before the query is posted. */
    uint64_t retry_at_ms;
    struct read_claim claim;
    struct list link; /* In no list: there is no query, or it waits for the read budget. */
};

void stream_queries_open(struct broker *b)
{
    struct stream_queries *all = b->ports->stream_queries = mem_zalloc(sizeof *all);
    list_init(&all->committing);
    list_init(&all->queued);
    list_init(&all->posted);
}

static void clear(struct query_slot *slot)
{
    list_remove(&slot->link);
    buf_close(&slot->items);
    slot->serial++;
}

static void move_to(struct list *list, struct query_slot *slot)
{
    list_remove(&slot->link);
    list_append(list, &slot->link);
}

void stream_queries_close(struct broker *b)
{
    map_u64_close(&b->ports->stream_queries->by_key);
    mem_free(b->ports->stream_queries);
}

static void ask_again(void *arg)
{
    struct query_slot *slot = arg;
    move_to(&slot->channel->connection->broker->ports->stream_queries->queued, slot);
}

static struct query_slot *open_slot(struct broker *b, struct backend_channel *c, uint32_t group)
{
    struct stream_queries *all = b->ports->stream_queries;
    CHECK(group > 0 && group < b->params.group_count);
    if (!c->query_slots) c->query_slots = mem_zalloc(b->params.group_count * sizeof(struct query_slot *));
    if (c->query_slots[group]) return c->query_slots[group];
    struct query_slot *slot = c->query_slots[group] = mem_zalloc(sizeof *slot);
    do {
        slot->key = port_id(b->params.node, b->epoch, ++all->counter * BROKER_SHARDS_MAX + b->params.shard);
    } while (map_u64_get(&all->by_key, slot->key));
    slot->channel = c;
    slot->claim = (struct read_claim){.ask_again = ask_again, .arg = slot, .is_part_of_request = true};
    list_init(&slot->link);
    map_u64_set(&all->by_key, slot->key, slot);
    return slot;
}

/* Any command proves that its leader has applied all earlier commits. Repeating the channel's limit changes nothing. */
static void write_barrier(struct query_slot *slot)
{
    struct port *p = channel_port(slot->channel, slot->query.group);
    command_limit_encode(port_write(p), slot->channel->limit);
    slot->port = p->id;
    slot->barrier = p->last_number;
    port_written(p);
}

static bool has_passed_barrier(const struct query_slot *slot)
{
    const struct port *p = channel_port_or_null(slot->channel, slot->query.group);
    return p && p->id == slot->port && p->applied >= slot->barrier;
}

void backend_query_streams(void *self, struct backend_channel *c, const struct stream_query *query)
{
    struct broker *b = ((struct broker_connection *)self)->broker;
    struct stream_queries *all = b->ports->stream_queries;
    struct query_slot *slot = open_slot(b, c, query->group);
    bool commits = query->kind == STREAM_QUERY_CURRENT_ENDS;
    if (!query->count || slot->items.size) read_claim_release(&slot->claim);
    clear(slot);
    if (!query->count) return;
    buf_put(&slot->items, query->items, query->count * sizeof *query->items);
    slot->query = *query;
    slot->query.items = (const struct stream_query_item *)slot->items.data;
    move_to(commits ? &all->committing : &all->queued, slot);
    if (commits) write_barrier(slot);
}

void stream_queries_close_channel(struct backend_channel *c)
{
    struct broker *b = c->connection->broker;
    for (uint32_t group = 0; c->query_slots && group < b->params.group_count; group++) {
        struct query_slot *slot = c->query_slots[group];
        if (!slot) continue;
        read_claim_release(&slot->claim);
        clear(slot);
        map_u64_remove(&b->ports->stream_queries->by_key, slot->key);
        mem_free(slot);
    }
    mem_free(c->query_slots);
    c->query_slots = NULL;
}

bool stream_queries_have_work(const struct broker *b)
{
    const struct stream_queries *all = b->ports->stream_queries;
    LIST_FOR(&all->committing, link) {
        if (has_passed_barrier(LIST_ITEM(link, struct query_slot, link))) return true;
    }
    return !list_empty(&all->queued);
}

static void post(struct broker *b, struct query_slot *slot)
{
    struct mail *m = stream_mail_create(&slot->query);
    m->port = slot->key;
    m->a = b->leaders[m->group].term; /* It is at least that of the leader which has applied the barrier. */
    m->b = slot->serial;
    slot->retry_at_ms = b->now_ms + (slot->query.kind == STREAM_QUERY_WATCH ? WATCH_RETRY_MS : RETRY_MS);
    move_to(&b->ports->stream_queries->posted, slot);
    broker_post_read(b, m);
}

void stream_queries_flush(struct broker *b)
{
    struct stream_queries *all = b->ports->stream_queries;
    struct list due; /* Results can arrive at once, and the queries that follow them wait for the next turn. */
    list_init(&due);
    LIST_FOR_SAFE(&all->committing, link) {
        struct query_slot *slot = LIST_ITEM(link, struct query_slot, link);
        if (has_passed_barrier(slot)) move_to(&due, slot);
    }
    while (!list_empty(&all->queued)) move_to(&due, LIST_ITEM(all->queued.next, struct query_slot, link));
    while (!list_empty(&due)) post(b, LIST_ITEM(due.next, struct query_slot, link));
}

/* The query's own limit bounds everything but its largest range. */
static bool admit(struct query_slot *slot, const struct mail *m)
{
    uint32_t largest = 0;
    for (size_t i = 0; i < m->effects.count; i++) {
        uint32_t size = stream_mail_result(m, i).range.size;
        if (size > largest) largest = size;
    }
    if (read_claim_admit(&slot->claim, slot->channel->connection, largest)) return true;
    list_remove(&slot->link);
    slot->serial++;
    return false;
}

void stream_queries_mail(struct broker *b, struct mail *m)
{
    struct query_slot *slot = map_u64_get(&b->ports->stream_queries->by_key, m->port);
    if (slot && slot->serial == m->b && !list_empty(&slot->link) && m->effects.count && admit(slot, m)) {
        struct broker_connection *connection = slot->channel->connection;
        struct stream_result *results = mem_alloc(m->effects.count * sizeof *results);
        for (size_t i = 0; i < m->effects.count; i++) results[i] = stream_mail_result(m, i);
        clear(slot);
        slot->query.done(slot->query.arg, slot->query.group, results, m->effects.count); /* It may close the channel. */
        connection_touched(connection);
        mem_free(results);
    }
    mail_destroy(m);
}

void stream_queries_leader_changed(struct broker *b, uint32_t group)
{
    struct stream_queries *all = b->ports->stream_queries;
    LIST_FOR_SAFE(&all->posted, link) {
        struct query_slot *slot = LIST_ITEM(link, struct query_slot, link);
        if (slot->query.group == group) move_to(&all->queued, slot);
    }
}

void stream_queries_tick(struct broker *b)
{
    struct stream_queries *all = b->ports->stream_queries;
    LIST_FOR_SAFE(&all->posted, link) {
        struct query_slot *slot = LIST_ITEM(link, struct query_slot, link);
        if (b->now_ms >= slot->retry_at_ms) move_to(&all->queued, slot);
    }
}
