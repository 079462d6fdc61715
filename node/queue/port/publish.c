#include "node/queue/port/publish.h"

#include "base/mem.h"
#include "node/queue/port/log_entry.h"

struct sharing {
    const struct route *route;
    const struct publish *message;
    publish_share_cb each;
    void *arg;
    uint64_t *queues;
    struct buf stores, schedule_key;
    struct buf entry; /* of the message, once a log wants it */
    size_t originals; /* bytes of it that are behind the entry */
    bool batches; /* the caller can send entries to a log by themselves */
    unsigned count;
};

static uint64_t value_of(const struct sharing *s, const struct route_store *store)
{
    return store->kind == ROUTE_STORE_DELAY ? s->message->marks->delay_ms : store->length;
}

static uint32_t collect_stores(struct sharing *s, uint32_t group)
{
    uint32_t count = 0;
    buf_clear(&s->stores);
    for (size_t i = 0; i < s->route->store_count; i++) {
        const struct route_store *store = &s->route->stores[i];
        if (store->group != group) continue;
        enqueue_store_put(&s->stores, &(struct enqueue_store){store->kind, value_of(s, store), store->exchange,
                                                              store->owner, store->exchange_id});
        count++;
    }
    return count;
}

/* The queues from `first` to `last`, those behind a window first. Returns how many these are. */
static uint32_t collect_queues(struct sharing *s, size_t first, size_t last)
{
    uint32_t count = 0, windowed;
    for (size_t i = first; i < last; i++)
        if (s->route->targets[i].windowed) s->queues[count++] = s->route->targets[i].queue;
    windowed = count;
    for (size_t i = first; i < last; i++)
        if (!s->route->targets[i].windowed) s->queues[count++] = s->route->targets[i].queue;
    return windowed;
}

static bool has_log(const struct sharing *s, size_t first, size_t last)
{
    for (size_t i = first; i < last; i++)
        if (s->route->targets[i].is_log) return true;
    return false;
}

/* Made once, however many groups want it. */
static void make_entry(struct sharing *s)
{
    struct buf originals = {0};
    if (s->entry.size) return;
    log_entry_put(&s->entry, &originals, 0, &s->message->content);
    buf_put_slice(&s->entry, buf_slice(&originals));
    s->originals = originals.size;
    buf_close(&originals);
}

/* Topic permissions depend on the routing key, so it is part of the key. Nobody can then cancel what they could not schedule. */
static struct enqueue_schedule schedule_of(struct sharing *s, const struct amqp_marks *m)
{
    struct slice routing_key = s->message->content.routing_key;
    CHECK(!s->schedule_key.size); /* The message has one store, and no queue. */
    if (m->schedule_key.size) {
        buf_put_u8(&s->schedule_key, (uint8_t)routing_key.size);
        buf_put_slice(&s->schedule_key, routing_key);
        buf_put_slice(&s->schedule_key, amqp_mark_slice(&m->schedule_key));
    }
    return (struct enqueue_schedule){m->schedule_action, buf_slice(&s->schedule_key), m->schedule_serial};
}

static void share_marked(struct sharing *s, struct publish_share *result, uint32_t windowed, bool logs)
{
    const struct amqp_marks *m = s->message->marks;
    const struct route_window *window = &s->route->window;
    struct enqueue_marks marks = {.windowed = windowed};
    marks.store_count = collect_stores(s, result->group);
    marks.stores = buf_slice(&s->stores);
    marks.vhost = s->message->vhost;
    if (m) {
        marks.key = amqp_mark_slice(&m->key);
        marks.key_ttl_ms = m->key_ttl_ms < COMMAND_TIME_MS_MAX ? m->key_ttl_ms : COMMAND_TIME_MS_MAX;
        marks.producer = amqp_mark_slice(&m->producer);
        marks.sequence = m->sequence;
        if (m->schedule_action) marks.schedule = schedule_of(s, m);
        marks.schedule.rule = m->recurrence;
    }
    if (marks.key.data && marks.windowed) {
        marks.window = window->exchange;
        marks.window_size = window->size;
        marks.window_ttl_ms = window->ttl_ms;
    }
    if (s->message->half) marks.half = *s->message->half;
    if (logs) {
        make_entry(s);
        marks.entry = buf_slice(&s->entry);
        marks.originals = (uint32_t)s->originals;
        log_values_add(&marks.values, log_entry_value(s->message->content.properties));
    }
    if (marks.key.data || marks.producer.data || marks.store_count || logs) result->marks = &marks;
    s->each(s->arg, s->message, result);
}

static void share(struct sharing *s, uint32_t group, size_t first, size_t last)
{
    struct publish_share result = {.group = group, .queues = s->queues, .queue_count = (uint32_t)(last - first)};
    result.only = last - first == s->route->count && !s->route->store_count;
    uint32_t windowed = collect_queues(s, first, last);
    bool marked = s->message->marks || s->route->store_count, logs = has_log(s, first, last);
    result.of_log = logs && !marked && last - first == 1 && s->batches;
    if (marked || (logs && !result.of_log)) share_marked(s, &result, windowed, logs);
    else s->each(s->arg, s->message, &result);
    s->count++;
}

/* True: a group that has queues, or that an earlier store named. */
static bool was_shared(const struct sharing *s, size_t store)
{
    uint32_t group = s->route->stores[store].group;
    for (size_t i = 0; i < s->route->count; i++)
        if (s->route->targets[i].group == group) return true;
    for (size_t i = 0; i < store; i++)
        if (s->route->stores[i].group == group) return true;
    return false;
}

uint8_t publish_flags(const struct publish *m, const struct publish_share *share)
{
    bool many = share->queue_count > ENQUEUE_QUEUES_MAX;
    return many ? m->flags | ENQUEUE_MANY : m->flags;
}

unsigned publish_shares(const struct route *route, const struct publish *m, bool batches, publish_share_cb each,
                        void *arg)
{
    if (route->count == 1 && !route->store_count && !m->marks && !route->targets[0].is_log) { /* the most common case */
        uint64_t queue = route->targets[0].queue;
        each(arg, m, &(struct publish_share){.group = route->targets[0].group, .queues = &queue, .queue_count = 1, .only = true});
        return 1;
    }
    uint64_t few[64];
    bool many = route->count > sizeof few / sizeof few[0];
    struct sharing s = {.route = route, .message = m, .batches = batches, .each = each, .arg = arg, .queues = few};
    if (many) s.queues = mem_alloc(route->count * sizeof *s.queues);
    for (size_t i = 0; i < route->count;) {
        size_t first = i;
        while (i < route->count && route->targets[i].group == route->targets[first].group) i++;
        share(&s, route->targets[first].group, first, i);
    }
    for (size_t i = 0; i < route->store_count; i++)
        if (!was_shared(&s, i)) share(&s, route->stores[i].group, 0, 0);
    if (many) mem_free(s.queues);
    buf_close(&s.stores);
    buf_close(&s.schedule_key);
    buf_close(&s.entry);
    return s.count;
}
