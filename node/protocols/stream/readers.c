/* Subscribe, Credit and Unsubscribe. deliver.c sends the chunks. */
#include "node/formats/message/table.h"
#include "node/protocols/rules/object_budget.h"
#include "node/protocols/stream/session_internal.h"

static void forget(struct stream_session *s, uint8_t id);

struct backend_reader stream_reader_from(uint32_t group, uint64_t queue, const struct stream_offset *offset)
{
    static const uint8_t from[] = {
        [STREAM_OFFSET_FIRST] = LOG_FIRST, [STREAM_OFFSET_LAST] = LOG_LAST, [STREAM_OFFSET_NEXT] = LOG_NEXT,
        [STREAM_OFFSET_AT] = LOG_OFFSET,   [STREAM_OFFSET_TIME] = LOG_TIME,
    };
    bool before_1970 = offset->type == STREAM_OFFSET_TIME && (int64_t)offset->value < 0;
    return (struct backend_reader){.group = group,
                                   .queue = queue,
                                   .from = from[offset->type],
                                   .value = before_1970 ? 0 : offset->value,
                                   .bytes = STREAM_PIECE_BYTES};
}

/* Returns false if there are too many values. */
static bool add_filters(struct stream_subscription *u, const struct stream_list *properties)
{
    struct reader r = reader_of(properties->items);
    struct stream_item item;
    struct slice word;
    size_t capacity = 0;
    while (stream_item_next(&r, STREAM_PAIRS, &item)) {
        if (item.text.size < 7 || memcmp(item.text.data, "filter.", 7) != 0) continue;
        if (u->filter_count == STREAM_FILTERS_MAX) return false;
        u->filters = mem_grow(u->filters, &capacity, u->filter_count + 1, sizeof *u->filters);
        uint64_t *filter = u->filters[u->filter_count++];
        filter[0] = filter[1] = 0;
        log_filter_add(filter, item.value);
    }
    u->unfiltered = stream_pair_find(properties, "match-unfiltered", &word) && slice_is(word, "true");
    return true;
}

/* Listings show how many properties were too large to keep. */
static void keep_properties(struct stream_subscription *u, const struct stream_list *properties)
{
    struct reader r = reader_of(properties->items);
    struct stream_item item;
    int64_t omitted = 0;
    while (stream_item_next(&r, STREAM_PAIRS, &item)) {
        if (item.text.size <= STREAM_NAME_MAX && u->properties.size + item.value.size < STREAM_PROPERTIES_MAX)
            amqp_table_put_value(&u->properties, item.text, &(struct amqp_value){.type = 'S', .bytes = item.value});
        else omitted++;
    }
    if (omitted) amqp_table_put_integer(&u->properties, "omitted-properties", omitted);
}

void stream_read(struct stream_session *s, uint8_t id, const struct stream_offset *from)
{
    struct stream_subscription *u = s->subscriptions[id];
    struct backend_reader reader = stream_reader_from(u->from.group, u->from.queue, from);
    reader.id = stream_reader_id(id);
    reader.wants_newest = true;
    stream_reader_open(&u->reader, &s->publisher, reader);
}

void stream_unread(struct stream_session *s, uint8_t id)
{
    s->backend->read_end(s->backend->self, s->channel, stream_reader_id(id));
    stream_reader_close(&s->subscriptions[id]->reader);
}

/* The name of its team; data NULL: it reads alone. False: it cannot be meant. */
static bool find_team(const struct stream_frame *f, struct slice *name)
{
    struct slice word;
    bool single = stream_pair_find(&f->properties, "single-active-consumer", &word) && slice_is(word, "true");
    bool named = stream_pair_find(&f->properties, "name", name) && name->data;
    if (!single) *name = (struct slice){0};
    return named || !single;
}

bool stream_subscribe(struct stream_session *s, const struct stream_frame *f)
{
    struct slice team = {0};
    bool handled;
    if (stream_pair_find(&f->properties, "name", &team) && team.size > STREAM_NAME_MAX)
        return stream_refuse_invalid(s, f, AUTH_READ);
    const struct queue_record *q = stream_use(s, f, AUTH_READ, &handled);
    if (!q) return handled;
    if (s->subscriptions[f->id]) {
        stream_answer(s, f, STREAM_SUBSCRIPTION_EXISTS);
        return true;
    }
    if (!find_team(f, &team) || f->offset.type == STREAM_OFFSET_NONE) {
        stream_answer(s, f, STREAM_PRECONDITION_FAILED);
        return true;
    }
    struct refusal refusal;
    if (object_admit(&s->principal, OBJECT_CONSUMER, &refusal) != RULE_DONE)
        return stream_refuse(s, f, RULE_REFUSED, &refusal);
    struct stream_subscription *u = mem_zalloc(sizeof *u);
    stream_target_set(&u->from, q);
    u->credit = f->credit;
    u->place = f->offset;
    keep_properties(u, &f->properties);
    s->subscriptions[f->id] = u;
    if (!add_filters(u, &f->properties)) {
        forget(s, f->id);
        stream_answer(s, f, STREAM_PRECONDITION_FAILED);
        return true;
    }
    stream_ask(s, f, f->stream);
    if (team.data) stream_join(s, f, team);
    else stream_read(s, f->id, &f->offset);
    return true;
}

static void forget(struct stream_session *s, uint8_t id)
{
    struct stream_subscription *u = s->subscriptions[id];
    if (!u) return;
    stream_reader_close(&u->reader);
    buf_close(&u->properties);
    mem_free(u->filters);
    mem_free(u);
    s->subscriptions[id] = NULL;
}

/* Clients get ready for the first message when they have the answer: it is written before anything is read. */
void stream_subscribed(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply)
{
    struct stream_frame f = {.key = q->key, .answer = true, .correlation = q->correlation, .code = STREAM_OK};
    struct stream_subscription *u = s->subscriptions[q->id];
    if (reply->code || reply->reply_code) {
        f.code = reply->code == REPLY_NOT_FOUND ? STREAM_DOES_NOT_EXIST : STREAM_NOT_AVAILABLE;
        stream_end_subscription(s, q->id); /* After a timeout, it may still join its group. */
    } else if (u->turn == TURN_JOINING) {
        u->turn = TURN_WAITING;
    } else {
        stream_placed(u, reply);
        u->unheard = s->has_unheard = true;
    }
    stream_send(s, &f);
    stream_report_deletions(s); /* The stream may have been deleted meanwhile. */
}

void stream_placed(struct stream_subscription *u, const struct backend_reply *reply)
{
    u->reader.offset = 0; /* As in RabbitMQ, an offset beyond the end means the next message. */
    stream_reader_begin(&u->reader, reply);
}

void stream_heard(struct stream_session *s)
{
    if (!s->has_unheard) return;
    s->has_unheard = false;
    for (unsigned i = 0; i < STREAM_IDS; i++)
        if (s->subscriptions[i]) s->subscriptions[i]->unheard = false;
    stream_deliver_all(s);
}

/* One that waits for its turn keeps the credit for then, but hears that it was of no use now. */
bool stream_credit(struct stream_session *s, const struct stream_frame *f)
{
    struct stream_subscription *u = s->subscriptions[f->id];
    if (!u) {
        stream_answer(s, f, STREAM_SUBSCRIPTION_DOES_NOT_EXIST);
        return true;
    }
    u->credit += f->credit;
    if (u->turn != TURN_OWN && u->turn != TURN_ACTIVE) stream_answer(s, f, STREAM_PRECONDITION_FAILED);
    stream_deliver(s, f->id);
    return true;
}

void stream_end_subscription(struct stream_session *s, uint8_t id)
{
    const struct stream_subscription *u = s->subscriptions[id];
    stream_unread(s, id);
    if (u->turn != TURN_OWN) stream_leave(s, u);
    forget(s, id);
}

bool stream_unsubscribe(struct stream_session *s, const struct stream_frame *f)
{
    const struct stream_subscription *u = s->subscriptions[f->id];
    if (!u) {
        stream_answer(s, f, STREAM_SUBSCRIPTION_DOES_NOT_EXIST);
        return true;
    }
    stream_end_subscription(s, f->id);
    stream_answer(s, f, STREAM_OK);
    return true;
}

void stream_readers_close(struct stream_session *s)
{
    for (unsigned i = 0; i < STREAM_IDS; i++) forget(s, (uint8_t)i);
}
