/* Streams as such: made, deleted, found. */
#include <stdlib.h>

#include "node/message/table.h"
#include "node/stream/session_internal.h"
#include "router/replicas.h"

const struct queue_record *stream_find(const struct stream_session *s, struct slice name)
{
    const struct queue_record *q = topology_queue(s->backend->topology(s->backend->self), buf_slice(&s->vhost), name);
    return q && q->is_log ? q : NULL;
}

bool stream_is_known(const struct stream_session *s)
{
    return topology_level(s->backend->topology(s->backend->self)) >= LEVEL_OF_LOGS;
}

void stream_target_set(struct stream_target *t, const struct queue_record *q)
{
    CHECK(q->name.size <= STREAM_NAME_MAX);
    t->queue = q->id;
    t->group = q->group;
    t->name_size = (uint8_t)q->name.size;
    memcpy(t->name, q->name.data, q->name.size);
}

/* --- arguments: texts here, numbers and texts in a queue's table --- */

static bool read_number(struct slice text, int64_t *number)
{
    *number = 0;
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] < '0' || text.data[i] > '9' || *number > INT64_MAX / 10 - 1) return false;
        *number = *number * 10 + (text.data[i] - '0');
    }
    return text.size;
}

/* A number and one letter. */
static bool is_age(struct slice text)
{
    int64_t number;
    bool unit = text.size && text.data[text.size - 1] && strchr("YMDhms", text.data[text.size - 1]);
    return unit && read_number(slice_of(text.data, text.size - 1), &number) && number;
}

static bool is_locator(struct slice text)
{
    return slice_is(text, "client-local") || slice_is(text, "balanced") || slice_is(text, "random") ||
           slice_is(text, "least-leaders");
}

bool stream_arguments_put(struct buf *table, const struct stream_list *pairs)
{
    static const struct {
        const char *key, *argument;
        bool (*fits)(struct slice text); /* NULL: a number ... */
        int64_t least, most;             /* ... from here to there */
    } known[] = {
        {"max-length-bytes", "x-max-length-bytes", NULL, 0, INT64_MAX},
        {"max-age", "x-max-age", is_age, 0, 0},
        {"stream-max-segment-size-bytes", "x-stream-max-segment-size-bytes", NULL, 0, 3000000000},
        {"stream-filter-size-bytes", "x-stream-filter-size-bytes", NULL, 16, 255},
        {"initial-cluster-size", "x-initial-cluster-size", NULL, 1, INT32_MAX},
        {"queue-leader-locator", "x-queue-leader-locator", is_locator, 0, 0},
    };
    struct slice value;
    int64_t number;
    amqp_table_put_string(table, "x-queue-type", slice_str("stream"));
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (!stream_pair_find(pairs, known[i].key, &value)) continue;
        if (known[i].fits) {
            if (!known[i].fits(value)) return false;
            amqp_table_put_string(table, known[i].argument, value);
        } else {
            if (!read_number(value, &number) || number < known[i].least || number > known[i].most) return false;
            amqp_table_put_integer(table, known[i].argument, number);
        }
    }
    return true;
}

/* --- create and delete --- */

struct topology_command stream_declare_command(const struct stream_session *s, struct slice name,
                                               struct slice arguments)
{
    const struct backend *backend = s->backend;
    struct queue_record q = {.vhost = buf_slice(&s->vhost), .name = name, .arguments = arguments};
    return (struct topology_command){
        .type = TOPOLOGY_QUEUE_DECLARE,
        .vhost = q.vhost,
        .name = name,
        .durable = true,
        .connection = backend->connection_token(backend->self),
        .group = backend->led
                     ? topology_group_instead(backend->topology(backend->self), &q, backend->led, backend->self)
                     : 0,
        .arguments = arguments,
    };
}

static bool is_name(struct slice name)
{
    return name.size && name.size <= STREAM_NAME_MAX && !(name.size >= 4 && memcmp(name.data, "amq.", 4) == 0);
}

/* There already, with the same arguments or with others; or refused. */
static uint16_t judge(const struct stream_session *s, const struct topology_command *c)
{
    struct topology *t = s->backend->topology(s->backend->self);
    const struct queue_record *q = topology_queue(t, c->vhost, c->name);
    struct topology_result result;
    uint64_t most = s->settings->cluster_queue_max;
    if (q) return amqp_table_equal(c->arguments, q->arguments) ? STREAM_EXISTS : STREAM_PRECONDITION_FAILED;
    if (!stream_is_known(s)) return STREAM_PRECONDITION_FAILED;
    topology_examine(t, c, &result);
    return result.reply_code || (most && topology_queue_count(t) >= most) ? STREAM_PRECONDITION_FAILED : STREAM_OK;
}

bool stream_create(struct stream_session *s, const struct stream_frame *f)
{
    struct buf arguments = {0};
    bool waits = false;
    if (!stream_may(s, AUTH_CONFIGURE, f->stream)) return stream_refuse(s, f, STREAM_ACCESS_REFUSED);
    uint16_t code = STREAM_PRECONDITION_FAILED;
    if (is_name(f->stream) && stream_arguments_put(&arguments, &f->properties)) {
        struct topology_command c = stream_declare_command(s, f->stream, buf_slice(&arguments));
        code = judge(s, &c);
        if (code == STREAM_OK) {
            stream_ask(s, f, f->stream);
            s->backend->change(s->backend->self, s->channel, &c, 0);
        } else {
            waits = stream_wait_for_news(s);
        }
    }
    buf_close(&arguments);
    if (code != STREAM_OK && !waits) stream_answer(s, f, code);
    return !waits;
}

bool stream_delete(struct stream_session *s, const struct stream_frame *f)
{
    const struct queue_record *q = stream_find(s, f->stream);
    if (!stream_may(s, AUTH_CONFIGURE, f->stream)) return stream_refuse(s, f, STREAM_ACCESS_REFUSED);
    if (!q) return stream_refuse(s, f, STREAM_DOES_NOT_EXIST);
    struct topology_command c = {
        .type = TOPOLOGY_QUEUE_DELETE,
        .vhost = buf_slice(&s->vhost),
        .name = f->stream,
        .connection = s->backend->connection_token(s->backend->self),
        .queue_id = q->id,
    };
    stream_ask(s, f, f->stream);
    s->backend->change(s->backend->self, s->channel, &c, 0);
    return true;
}

void stream_changed(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply)
{
    struct stream_frame f = {.key = q->key, .correlation = q->correlation};
    uint16_t code = STREAM_OK;
    bool refused = reply->reply_code || (reply->code != REPLY_OK && reply->code != REPLY_EMPTY);
    if (q->key == STREAM_CREATE && !refused && !reply->created) code = STREAM_EXISTS;
    else if (stream_reply_is_unknown(reply)) code = STREAM_INTERNAL_ERROR;
    else if (refused && reply->code == REPLY_NOT_FOUND) code = STREAM_DOES_NOT_EXIST;
    else if (refused) code = STREAM_PRECONDITION_FAILED;
    s->stats.queues_created += q->key == STREAM_CREATE && code == STREAM_OK;
    s->stats.queues_deleted += q->key == STREAM_DELETE && code == STREAM_OK;
    stream_answer(s, &f, code);
}

/* --- metadata: this node takes publishers and readers of every stream --- */

static bool may_use(struct stream_session *s, struct slice name)
{
    return stream_may(s, AUTH_READ, name) || stream_may(s, AUTH_WRITE, name);
}

static bool knows_all(struct stream_session *s, const struct stream_list *names)
{
    struct reader r = reader_of(names->items);
    struct stream_item name;
    while (stream_item_next(&r, STREAM_TEXTS, &name))
        if (!stream_find(s, name.text) || !may_use(s, name.text)) return false;
    return true;
}

bool stream_metadata(struct stream_session *s, const struct stream_frame *f)
{
    struct stream_frame answer = {.key = f->key, .answer = true, .correlation = f->correlation};
    struct reader r = reader_of(f->list.items);
    struct stream_item name;
    struct buf broker = {0}, streams = {0};
    if (!knows_all(s, &f->list) && stream_wait_for_news(s)) return false;
    stream_item_put(&broker, STREAM_BROKERS,
                    &(struct stream_item){.text = stream_advertised_host(s), .number = stream_advertised_port(s)});
    while (stream_item_next(&r, STREAM_TEXTS, &name)) {
        uint16_t code = !may_use(s, name.text) ? STREAM_ACCESS_REFUSED : stream_find(s, name.text) ? STREAM_OK : STREAM_DOES_NOT_EXIST;
        stream_item_put(
            &streams, STREAM_STREAMS,
            &(struct stream_item){.text = name.text, .code = code, .key = code == STREAM_OK ? 0 : UINT16_MAX});
        answer.more.count++;
    }
    answer.list = (struct stream_list){1, buf_slice(&broker)};
    answer.more.items = buf_slice(&streams);
    stream_send(s, &answer);
    buf_close(&broker);
    buf_close(&streams);
    return true;
}
