/* Super streams: a direct exchange with x-super-stream=true whose bindings lead to the partitions, in the order of their
 * argument x-stream-partition-order. */
#include <stdio.h>
#include <stdlib.h>

#include "node/message/table.h"
#include "node/stream/session_internal.h"
#include "router/route.h"

#define SUPER_STREAM "x-super-stream"
#define PARTITION_ORDER "x-stream-partition-order"

static const struct exchange *find_exchange(const struct stream_session *s, struct slice name)
{
    return topology_exchange(s->backend->topology(s->backend->self), buf_slice(&s->vhost), name);
}

/* Any exchange may lead clients to streams; only what was made as a super stream is deleted as one. */
static bool is_super(const struct exchange *x)
{
    bool super = false;
    return x && amqp_table_find_bool(x->arguments, SUPER_STREAM, &super) && super;
}

static void put_name(struct stream_list *list, struct buf *b, struct slice name)
{
    stream_item_put(b, STREAM_TEXTS, &(struct stream_item){.text = name});
    list->count++;
}

static void answer_names(struct stream_session *s, const struct stream_frame *f, uint16_t code, struct stream_list list)
{
    stream_send(s, &(struct stream_frame){
                       .key = f->key, .answer = true, .correlation = f->correlation, .code = code, .list = list});
}

/* A question about a super stream that may be read or written; false: it waits. */
static bool refuse_names(struct stream_session *s, const struct stream_frame *f, uint16_t code)
{
    if (stream_wait_for_news(s)) return false;
    answer_names(s, f, code, (struct stream_list){0});
    return true;
}

bool stream_route(struct stream_session *s, const struct stream_frame *f)
{
    struct topology *t = s->backend->topology(s->backend->self);
    struct route route = {0};
    struct stream_list list = {0};
    struct buf b = {0};
    if (!find_exchange(s, f->stream)) return refuse_names(s, f, STREAM_DOES_NOT_EXIST);
    if (!stream_may_super(s, AUTH_WRITE, f->stream)) return refuse_names(s, f, STREAM_ACCESS_REFUSED);
    route_message(t, buf_slice(&s->vhost), f->stream, f->text, slice_of(NULL, 0), &route);
    for (size_t i = 0; i < route.count; i++) {
        const struct queue_record *q = topology_queue_by_id(t, route.targets[i].queue);
        if (q && stream_find(s, q->name)) put_name(&list, &b, q->name);
    }
    list.items = buf_slice(&b);
    answer_names(s, f, STREAM_OK, list);
    route_close(&route);
    buf_close(&b);
    return true;
}

struct partition {
    int64_t order;
    struct slice name; /* borrows from the topology */
};

static int by_order(const void *a, const void *b)
{
    const struct partition *x = a, *y = b;
    if (x->order != y->order) return x->order < y->order ? -1 : 1;
    return slice_compare(x->name, y->name);
}

/* Returns how many; the caller frees. */
static size_t find_partitions(const struct stream_session *s, struct slice super, struct partition **partitions)
{
    struct binding b;
    size_t count = 0, capacity = 0;
    uint64_t cursor = 0;
    *partitions = NULL;
    while (topology_next_binding(s->backend->topology(s->backend->self), &cursor, &b)) {
        struct partition p = {.name = b.destination};
        if (b.to_exchange || !slice_equal(b.source, super) || !slice_equal(b.vhost, buf_slice(&s->vhost))) continue;
        amqp_table_find_integer(b.arguments, PARTITION_ORDER, &p.order);
        *partitions = mem_grow(*partitions, &capacity, count + 1, sizeof p);
        (*partitions)[count++] = p;
    }
    if (count) qsort(*partitions, count, sizeof **partitions, by_order);
    return count;
}

uint32_t stream_partition_place(const struct stream_session *s, struct slice super, struct slice stream)
{
    struct partition *partitions;
    size_t count = find_partitions(s, super, &partitions);
    uint32_t place = 0;
    for (size_t i = 0; i < count && !place; i++)
        if (slice_equal(partitions[i].name, stream)) place = (uint32_t)i + 1;
    mem_free(partitions);
    return place;
}

bool stream_partitions(struct stream_session *s, const struct stream_frame *f)
{
    struct partition *partitions;
    struct stream_list list = {0};
    struct buf b = {0};
    if (!find_exchange(s, f->stream)) return refuse_names(s, f, STREAM_DOES_NOT_EXIST);
    if (!stream_may_super(s, AUTH_READ, f->stream) && !stream_may_super(s, AUTH_WRITE, f->stream))
        return refuse_names(s, f, STREAM_ACCESS_REFUSED);
    size_t count = find_partitions(s, f->stream, &partitions);
    for (size_t i = 0; i < count; i++) put_name(&list, &b, partitions[i].name);
    list.items = buf_slice(&b);
    answer_names(s, f, STREAM_OK, list);
    mem_free(partitions);
    buf_close(&b);
    return true;
}

/* --- create and delete: one change of the topology after the other. The command is kept and read again for each step. --- */

static void change(struct stream_session *s, const struct topology_command *c)
{
    s->backend->change(s->backend->self, s->channel, c, 0);
}

static struct topology_command command_for(const struct stream_session *s, uint8_t type, struct slice name)
{
    return (struct topology_command){.type = type,
                                     .vhost = buf_slice(&s->vhost),
                                     .name = name,
                                     .connection = s->backend->connection_token(s->backend->self)};
}

static struct slice item_at(const struct stream_list *list, uint32_t place)
{
    struct reader r = reader_of(list->items);
    struct stream_item item = {0};
    do stream_item_next(&r, STREAM_TEXTS, &item);
    while (place--);
    return item.text;
}

static void declare_exchange(struct stream_session *s, const struct stream_frame *f)
{
    struct buf arguments = {0};
    struct topology_command c = command_for(s, TOPOLOGY_EXCHANGE_DECLARE, f->stream);
    amqp_table_put_bool(&arguments, SUPER_STREAM, true);
    c.kind = slice_str("direct");
    c.durable = true;
    c.arguments = buf_slice(&arguments);
    change(s, &c);
    buf_close(&arguments);
}

static void declare_partition(struct stream_session *s, const struct stream_frame *f, uint32_t place)
{
    struct buf arguments = {0};
    stream_arguments_put(&arguments, &f->properties);
    struct topology_command c = stream_declare_command(s, item_at(&f->list, place), buf_slice(&arguments));
    change(s, &c);
    buf_close(&arguments);
}

static void bind_partition(struct stream_session *s, const struct stream_frame *f, uint32_t place)
{
    struct buf arguments = {0};
    struct topology_command c = command_for(s, TOPOLOGY_BIND, item_at(&f->list, place));
    amqp_table_put_integer(&arguments, PARTITION_ORDER, place);
    c.source = f->stream;
    c.routing_key = item_at(&f->more, place);
    c.arguments = buf_slice(&arguments);
    change(s, &c);
    buf_close(&arguments);
}

/* Step 0 is the exchange; then come two for each partition. */
static void create_step(struct stream_session *s, const struct stream_frame *f, uint32_t step)
{
    if (!step) declare_exchange(s, f);
    else if (step % 2) declare_partition(s, f, step / 2);
    else bind_partition(s, f, step / 2 - 1);
}

/* Each partition first, the exchange last; its bindings go with them. */
static void delete_step(struct stream_session *s, const struct stream_frame *f)
{
    struct partition *partitions;
    size_t count = find_partitions(s, f->stream, &partitions);
    struct topology_command c = command_for(s, count ? TOPOLOGY_QUEUE_DELETE : TOPOLOGY_EXCHANGE_DELETE,
                                            count ? partitions[0].name : f->stream);
    const struct queue_record *q = count ? stream_find(s, c.name) : NULL;
    if (q) c.queue_id = q->id;
    s->question.step = !count;
    change(s, &c);
    mem_free(partitions);
}

/* Keeps the command for the steps to come. */
static void begin(struct stream_session *s, const struct stream_frame *f)
{
    stream_ask(s, f, f->stream);
    buf_clear(&s->question.frame);
    stream_frame_put(&s->question.frame, f);
}

static uint16_t judge_new(struct stream_session *s, const struct stream_frame *f)
{
    struct topology *t = s->backend->topology(s->backend->self);
    struct reader r = reader_of(f->list.items);
    struct stream_item name;
    struct buf ignored = {0};
    bool sound = stream_is_known(s) && stream_arguments_put(&ignored, &f->properties);
    buf_close(&ignored);
    if (!sound || !f->stream.size || f->stream.size > STREAM_NAME_MAX || !f->list.count ||
        f->list.count > STREAM_PARTITIONS_MAX || f->list.count != f->more.count)
        return STREAM_PRECONDITION_FAILED;
    if (topology_exchange(t, buf_slice(&s->vhost), f->stream)) return STREAM_EXISTS;
    while (stream_item_next(&r, STREAM_TEXTS, &name)) {
        if (!name.text.size || name.text.size > STREAM_NAME_MAX) return STREAM_PRECONDITION_FAILED;
        if (topology_queue(t, buf_slice(&s->vhost), name.text)) return STREAM_EXISTS;
        if (!stream_may(s, AUTH_CONFIGURE, name.text)) return STREAM_ACCESS_REFUSED;
    }
    return STREAM_OK;
}

bool stream_create_super(struct stream_session *s, const struct stream_frame *f)
{
    if (!stream_may_super(s, AUTH_CONFIGURE, f->stream)) return stream_refuse(s, f, STREAM_ACCESS_REFUSED);
    uint16_t code = judge_new(s, f);
    if (code != STREAM_OK) return stream_refuse(s, f, code);
    begin(s, f);
    create_step(s, f, 0);
    return true;
}

bool stream_delete_super(struct stream_session *s, const struct stream_frame *f)
{
    if (!stream_may_super(s, AUTH_CONFIGURE, f->stream)) return stream_refuse(s, f, STREAM_ACCESS_REFUSED);
    if (!is_super(find_exchange(s, f->stream))) return stream_refuse(s, f, STREAM_DOES_NOT_EXIST);
    begin(s, f);
    delete_step(s, f);
    return true;
}

void stream_super_changed(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply)
{
    struct stream_frame f;
    struct buf frame = q->frame; /* the next step asks anew, with the same command */
    CHECK(stream_frame_read(buf_slice(&frame), &f) == STREAM_PARSE_DONE);
    bool refused = reply->reply_code || (reply->code != REPLY_OK && reply->code != REPLY_EMPTY);
    bool creates = q->key == STREAM_CREATE_SUPER_STREAM;
    if (refused && !(reply->code == REPLY_NOT_FOUND && !creates)) {
        stream_answer(s, &f, stream_reply_is_unknown(reply) ? STREAM_INTERNAL_ERROR : STREAM_PRECONDITION_FAILED);
        return;
    }
    if (creates ? q->step == 2 * f.list.count : q->step) {
        stream_answer(s, &f, STREAM_OK);
        return;
    }
    s->question.key = q->key;
    s->question.step = q->step + 1;
    if (creates) create_step(s, &f, s->question.step);
    else delete_step(s, &f);
}
