/* Lists the messages that are in no queue (browse.h). */
#include <stdlib.h>

#include "node/queue/machine/forwarding/forwarding.h"

/* A forwarded message that waits for a route has a serial number instead of its own. */
#define AWAITS_ROUTE (UINT64_C(1) << 63)

const char *message_state_name(uint8_t state)
{
    static const char *const names[MESSAGE_KEPT] = {"ready",   "unacked", "retry", "stream", "forwarding", "arriving",
                                                    "delayed", "half",    NULL,    "replay", "unrouted"};
    CHECK(state < MESSAGE_STATES);
    return state < MESSAGE_KEPT ? names[state] : content_kind_name(CONTENT_HISTORY + state - MESSAGE_KEPT);
}

void browsed_list_add(struct browsed_list *list, struct browsed_message message, const struct stored *content)
{
    CHECK(message.state < MESSAGE_STATES);
    if (list->count == list->capacity)
        list->items = mem_grow(list->items, &list->capacity, list->count + 1, sizeof message);
    message.content = stored_part(content);
    message.location = content->where;
    list->items[list->count++] = message;
}

struct selection {
    const struct queue_machine *machine;
    const struct held_messages *wanted;
    uint64_t from;
    size_t count_max;
    struct browsed_list *list; /* Its `next` is the lowest position that has been left out. */
    bool wants_run;
};

static int by_position(const void *a, const void *b)
{
    const struct browsed_message *left = a, *right = b;
    return left->position < right->position ? -1 : left->position > right->position;
}

static void keep_lowest(const struct selection *s)
{
    struct browsed_list *list = s->list;
    if (list->count) qsort(list->items, list->count, sizeof *list->items, by_position);
    if (list->count <= s->count_max) return;
    list->next = list->items[s->count_max].position;
    list->count = s->count_max;
}

/* Returns the state of a message that belongs to an exchange, and completes its names. Otherwise returns MESSAGE_NONE. */
static uint8_t state_in_exchange(const struct queue_machine *m, struct visited_message *message)
{
    uint8_t kind = message->name.kind;
    CHECK(kind < CONTENT_KINDS);
    if (!message->pending) return kind == CONTENT_HALF ? MESSAGE_HALF : MESSAGE_KEPT + kind - CONTENT_HISTORY;
    if (kind == CONTENT_POSTPONED && message->pending->kind == PENDING_DELAYED) return MESSAGE_DELAYED;
    return pending_describe_unrouted(m, message) ? MESSAGE_UNROUTED : MESSAGE_NONE;
}

static bool is_in_vhost(const struct visited_message *message, struct slice vhost, uint64_t vhost_id)
{
    return message->owner >= vhost_id && slice_equal(message->vhost, vhost);
}

static bool is_wanted(const struct selection *s, struct visited_message message)
{
    const struct held_messages *wanted = s->wanted;
    const struct pending_message *d = message.pending;
    if (wanted->only_recurring && !(d && d->recurring)) return false;
    if (wanted->state == MESSAGE_FORWARDING) return d && d->source == wanted->queue;
    if (wanted->state == MESSAGE_ARRIVING) return d && pending_is_arriving(s->machine, d, wanted->queue);
    if (state_in_exchange(s->machine, &message) != wanted->state ||
        !is_in_vhost(&message, wanted->vhost, wanted->vhost_id))
        return false;
    if (message.exchange.data && !slice_equal(message.exchange, wanted->exchange)) return false;
    return message.exchange.size || slice_equal(message.routing_key, wanted->routing_key);
}

static void select_message(void *arg, const struct visited_message *message)
{
    const struct selection *s = arg;
    const struct pending_message *d = message->pending;
    struct browsed_message item = {message->name.number, s->wanted->state, .name = message->user,
                                   .bytes = message->bytes};
    if (message->name.kind == CONTENT_POSTPONED && item.state != MESSAGE_DELAYED) item.position |= AWAITS_ROUTE;
    if (item.position < s->from || item.position >= s->list->next || !is_wanted(s, *message)) return;
    if (d) {
        item.reason = d->kind;
        item.source = d->source;
        if (item.state == MESSAGE_DELAYED) item.wall_ms = pending_due_wall_ms(s->machine, d);
        else item.name = d->destination;
    }
    if (d && d->recurring) {
        item.name = d->recurring->rule;
        item.delivery_count = (uint32_t)d->recurring->published;
    }
    browsed_list_add(s->list, item, &message->content);
    if (s->list->count > 2 * s->count_max) keep_lowest(s);
}

static void judge_run(void *arg, const struct visited_message *sample)
{
    struct selection *s = arg;
    s->wants_run = is_wanted(s, *sample);
}

/* The runs of an exchange seldom overlap in their serial numbers, so a call reads few of them. */
static void select_from_runs(struct selection *s)
{
    enum { RUNS_PER_CALL = 64 };
    unsigned visited = 0;
    for (struct run_cursor at = {0}; delayed_next_run(s->machine, &at);) {
        if (at.kind == CONTENT_POSTPONED && s->wanted->state != MESSAGE_DELAYED) {
            at.first_serial |= AWAITS_ROUTE;
            at.last_serial |= AWAITS_ROUTE;
        }
        if (at.last_serial < s->from || at.first_serial >= s->list->next) continue;
        delayed_run_visit_sample(at.run, judge_run, s);
        if (!s->wants_run) continue;
        if (visited++ >= RUNS_PER_CALL && at.first_serial > s->from) {
            s->list->next = at.first_serial;
            while (s->list->count && s->list->items[s->list->count - 1].position >= s->list->next) s->list->count--;
            continue;
        }
        uint32_t unreadable = delayed_run_visit(s->machine, at.run, select_message, s, &(struct err){0});
        keep_lowest(s);
        if (at.first_serial >= s->from && at.first_serial < s->list->next) s->list->unreadable += unreadable;
    }
}

void queue_machine_browse_held(const struct queue_machine *m, const struct held_messages *wanted, uint64_t from,
                               size_t count_max, struct browsed_list *list)
{
    CHECK(!list->count);
    struct selection s = {m, wanted, from, count_max, list};
    CHECK(count_max > 0);
    list->next = UINT64_MAX;
    if (wanted->state >= MESSAGE_STATES || wanted->state == MESSAGE_NONE) return;
    select_from_runs(&s);
    parts_visit_messages(m, select_message, &s);
    keep_lowest(&s);
    CHECK(list->count <= count_max);
}

struct source_survey {
    const struct queue_machine *machine;
    struct slice vhost;
    uint64_t vhost_id;
    message_source_cb *each;
    void *arg;
    uint64_t messages; /* for which the visited one stands */
};

static void report_source(void *arg, const struct visited_message *visited)
{
    const struct source_survey *s = arg;
    struct visited_message message = *visited;
    uint8_t state = state_in_exchange(s->machine, &message);
    CHECK(state < MESSAGE_STATES);
    if (state >= MESSAGE_UNROUTED && is_in_vhost(&message, s->vhost, s->vhost_id))
        for (uint64_t i = 0; i < s->messages; i++) s->each(s->arg, state, message.exchange);
}

void queue_machine_browse_sources(const struct queue_machine *m, struct slice vhost, uint64_t vhost_id,
                                  message_source_cb *each, void *arg)
{
    struct source_survey s = {m, vhost, vhost_id, each, arg, 1};
    parts_visit_messages(m, report_source, &s);
    for (struct run_cursor at = {0}; delayed_next_run(m, &at);) {
        s.messages = at.messages;
        delayed_run_visit_sample(at.run, report_source, &s);
    }
}
