/* /api/stream/super-streams: a direct exchange and a log queue for each partition, bound in order (node/stream/super.c reads
 * them). The caller declares them as a client, so rights and refusals are a client's. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "node/http/api/handlers.h"
#include "node/http/request/json_amqp.h"
#include "node/http/state/caller.h"
#include "node/http/state/conversation.h"
#include "node/http/state/shards.h"
#include "node/message/table.h"

#define SUPER_STREAM "x-super-stream"

enum { PARTITIONS_MAX = 1000 /* of a super stream */ };

struct partition {
    struct buf queue; /* its name */
    struct slice key; /* of its binding; in `queue` */
    int64_t order;
};

struct super_stream {
    struct slice vhost, name;
    struct partition *partitions;
    size_t count, capacity;
    struct buf arguments; /* of the queues */
    bool exists;          /* its exchange; on deletion: one that was made as a super stream */
};

static void close_super(struct super_stream *s)
{
    for (size_t i = 0; i < s->count; i++) buf_close(&s->partitions[i].queue);
    mem_free(s->partitions);
    buf_close(&s->arguments);
}

static struct partition *add(struct super_stream *s)
{
    s->partitions = mem_grow(s->partitions, &s->capacity, s->count + 1, sizeof *s->partitions);
    s->partitions[s->count] = (struct partition){.order = (int64_t)s->count};
    return &s->partitions[s->count++];
}

static void add_key(struct super_stream *s, struct slice key)
{
    struct partition *p = add(s);
    buf_put_slice(&p->queue, s->name);
    buf_put_u8(&p->queue, '-');
    buf_put_slice(&p->queue, key);
    p->key = slice_of(p->queue.data + p->queue.size - key.size, key.size);
}

/* --- what was asked for --- */

/* A number, or its digits; 0: it is neither. */
static long partition_count(const json_t *asked)
{
    const char *text = json_string_value(asked);
    if (json_is_integer(asked)) return (long)json_integer_value(asked);
    return text && *text && strspn(text, "0123456789") == strlen(text) && strlen(text) < 10 ? atol(text) : -1;
}

static bool read_count(struct super_stream *s, const json_t *asked, struct answer *a)
{
    char digits[16];
    long count = partition_count(asked);
    if (!json_is_integer(asked) && count < 0) answer_bad(a, "The partitions must be a number");
    else if (count <= 0) answer_bad(a, "The partition number must be greater than 0");
    else if (count > PARTITIONS_MAX) answer_bad(a, "The maximum number of partitions is %d", PARTITIONS_MAX);
    else {
        for (long i = 0; i < count; i++) {
            snprintf(digits, sizeof digits, "%ld", i);
            add_key(s, slice_str(digits));
        }
        return true;
    }
    return false;
}

/* Commas between them; blanks around them do not count. */
static bool read_keys(struct super_stream *s, const char *keys, struct answer *a)
{
    while (*keys && s->count <= PARTITIONS_MAX) {
        size_t size = strcspn(keys, ","), end = size, start = 0;
        while (start < end && keys[start] == ' ') start++;
        while (end > start && keys[end - 1] == ' ') end--;
        if (end > start) add_key(s, slice_of(keys + start, end - start));
        keys += size + (keys[size] == ',');
    }
    if (!s->count) answer_bad(a, "Must specify partitions or binding keys");
    else if (s->count > PARTITIONS_MAX) answer_bad(a, "The maximum number of partitions is %d", PARTITIONS_MAX);
    else return true;
    return false;
}

/* Those that streams know, without their x-; numbers may come as texts. */
static void read_arguments(struct super_stream *s, const json_t *given)
{
    static const char *const known[] = {"x-max-length-bytes",     "x-max-age",
                                        "x-initial-cluster-size", "x-stream-max-segment-size-bytes",
                                        "x-queue-leader-locator", "x-stream-filter-size-bytes"};
    amqp_table_put_string(&s->arguments, "x-queue-type", slice_str("stream"));
    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        const json_t *value = json_object_get(given, known[i] + 2);
        if (!value) value = json_object_get(given, known[i]);
        const char *text = json_string_value(value);
        if (json_is_integer(value)) amqp_table_put_integer(&s->arguments, known[i], json_integer_value(value));
        else if (text && *text && strspn(text, "0123456789") == strlen(text) && strlen(text) < 19)
            amqp_table_put_integer(&s->arguments, known[i], atoll(text));
        else if (text) amqp_table_put_string(&s->arguments, known[i], slice_str(text));
    }
}

static bool read_request(struct request *r, struct super_stream *s, struct answer *a)
{
    const json_t *count = json_object_get(r->body, "partitions");
    const char *keys = json_string_value(json_object_get(r->body, "binding-keys"));
    read_arguments(s, json_object_get(r->body, "arguments"));
    if (!count && !keys) answer_bad(a, "Must specify partitions or binding keys");
    else if (count && keys) answer_bad(a, "Specify partitions or binding keys, not both");
    else return count ? read_count(s, count, a) : read_keys(s, keys, a);
    return false;
}

/* --- what is there --- */

static void find_exchange(struct shard *shard, void *arg)
{
    struct super_stream *s = arg;
    s->exists = topology_exchange(broker_topology(shard_broker(shard)), s->vhost, s->name) != NULL;
}

static void find_partitions(struct shard *shard, void *arg)
{
    struct super_stream *s = arg;
    struct topology *t = broker_topology(shard_broker(shard));
    const struct exchange *x = topology_exchange(t, s->vhost, s->name);
    struct binding b;
    bool super = false;
    s->exists = x && amqp_table_find_bool(x->arguments, SUPER_STREAM, &super) && super;
    for (uint64_t cursor = 0; s->exists && topology_next_binding(t, &cursor, &b);) {
        if (b.to_exchange || !slice_equal(b.source, s->name) || !slice_equal(b.vhost, s->vhost)) continue;
        const struct queue_record *q = topology_queue(t, b.vhost, b.destination);
        if (q && q->is_log) buf_put_slice(&add(s)->queue, b.destination);
    }
}

/* --- changes, in one conversation --- */

static bool remove_all(struct conversation *c, const struct super_stream *s, size_t count, struct refusal *why)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DELETE), reply;
    for (size_t i = 0; i < count; i++) {
        m.queue_delete.queue = buf_slice(&s->partitions[i].queue);
        if (!conversation_call(c, &m, &reply, NULL, why)) return false;
    }
    m = amqp_method_of(AMQP_EXCHANGE_DELETE);
    m.exchange_delete.exchange = s->name;
    return conversation_call(c, &m, &reply, NULL, why);
}

static bool make_partition(struct conversation *c, const struct super_stream *s, const struct partition *p,
                           struct refusal *why)
{
    struct amqp_method declare = amqp_method_of(AMQP_QUEUE_DECLARE), bind = amqp_method_of(AMQP_QUEUE_BIND), reply;
    struct buf order = {0};
    amqp_table_put_integer(&order, "x-stream-partition-order", p->order);
    declare.queue_declare.queue = bind.queue_bind.queue = buf_slice(&p->queue);
    declare.queue_declare.durable = true;
    declare.queue_declare.arguments = buf_slice(&s->arguments);
    bind.queue_bind.exchange = s->name;
    bind.queue_bind.routing_key = p->key;
    bind.queue_bind.arguments = buf_slice(&order);
    bool made = conversation_call(c, &declare, &reply, NULL, why) && conversation_call(c, &bind, &reply, NULL, why);
    buf_close(&order);
    return made;
}

/* Returns how many partitions are there; all of them, or `why` says what was wrong with the next. */
static size_t make_all(struct conversation *c, const struct super_stream *s, struct refusal *why)
{
    struct amqp_method m = amqp_method_of(AMQP_EXCHANGE_DECLARE), reply;
    struct buf arguments = {0};
    size_t made = 0;
    amqp_table_put_bool(&arguments, SUPER_STREAM, true);
    m.exchange_declare.exchange = s->name;
    m.exchange_declare.type = slice_str("direct");
    m.exchange_declare.durable = true;
    m.exchange_declare.arguments = buf_slice(&arguments);
    if (conversation_call(c, &m, &reply, NULL, why))
        while (made < s->count && make_partition(c, s, &s->partitions[made], why)) made++;
    buf_close(&arguments);
    return made;
}

static bool make(struct request *r, const struct super_stream *s, struct refusal *why)
{
    struct refusal ignored;
    struct conversation *c = conversation_open(r, s->vhost, why);
    size_t made = c ? make_all(c, s, why) : 0;
    if (c) conversation_close(c);
    if (made == s->count) return true;
    if (c && (c = conversation_open(r, s->vhost, &ignored))) { /* half of it is of no use */
        remove_all(c, s, made < s->count ? made + 1 : made, &ignored);
        conversation_close(c);
    }
    return false;
}

/* A queue that is there already would be taken for a partition, messages and all. */
static void find_taken(struct shard *shard, void *arg)
{
    struct super_stream *s = arg;
    struct topology *t = broker_topology(shard_broker(shard));
    size_t i = 0;
    while (i < s->count && !topology_queue(t, s->vhost, buf_slice(&s->partitions[i].queue))) i++;
    s->exists = i < s->count;
}

void api_super_stream_put(struct request *r, struct answer *a)
{
    struct super_stream s = {.vhost = r->captures[0], .name = r->captures[1]};
    struct shard *shard = node_shard(r->http->params.node, 0);
    struct refusal why = {0};
    if (name_fits(s.name, a) && vhost_answer(r, s.vhost, a) && read_request(r, &s, a)) {
        shard_call_any(shard, find_exchange, &s);
        if (s.exists) {
            answer_bad(a, "there is already an exchange named %.*s", (int)s.name.size, (const char *)s.name.data);
        } else {
            shard_call_any(shard, find_taken, &s);
            if (s.exists) answer_bad(a, "there is already a queue named as one of the partitions");
            else if (make(r, &s, &why)) answer_done(a, false);
            else answer_refusal(a, &why);
        }
    }
    close_super(&s);
}

void api_super_stream_delete(struct request *r, struct answer *a)
{
    struct super_stream s = {.vhost = r->captures[0], .name = r->captures[1]};
    struct refusal why;
    if (!vhost_answer(r, s.vhost, a)) return;
    shard_call_any(node_shard(r->http->params.node, 0), find_partitions, &s);
    if (!s.exists) {
        answer_not_found(a);
    } else {
        struct conversation *c = conversation_open(r, s.vhost, &why);
        if (c && remove_all(c, &s, s.count, &why)) answer_done(a, false);
        else answer_refusal(a, &why);
        if (c) conversation_close(c);
    }
    close_super(&s);
}
