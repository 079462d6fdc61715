/* Create, Delete and Metadata. node/protocols/rules/declare.h decides. */
#include "node/protocols/rules/arguments.h"
#include "node/protocols/stream/session_internal.h"

const struct queue_record *stream_find(const struct stream_session *s, struct slice name)
{
    const struct queue_record *q = access_find_queue(&s->principal, name);
    return q && q->is_log ? q : NULL;
}

const struct queue_record *stream_use(struct stream_session *s, const struct stream_frame *f,
                                      enum auth_permission permission, bool *handled)
{
    const struct queue_record *stream = NULL;
    struct refusal refusal;
    enum rule_result result = declare_find_stream(&s->principal, f->stream, permission, &stream, &refusal);
    if (result == RULE_DONE) return stream;
    *handled = stream_refuse(s, f, result, &refusal);
    return NULL;
}

bool stream_refuse_invalid(struct stream_session *s, const struct stream_frame *f, enum auth_permission permission)
{
    struct refusal refusal;
    enum rule_result result = access_check(&s->principal, permission, RESOURCE_QUEUE, f->stream, &refusal);
    if (result != RULE_DONE) return stream_refuse(s, f, result, &refusal);
    stream_answer(s, f, STREAM_PRECONDITION_FAILED);
    return true;
}

void stream_target_set(struct stream_target *t, const struct queue_record *q)
{
    CHECK(q->name.size <= STREAM_NAME_MAX);
    t->queue = q->id;
    t->group = q->group;
    t->name_size = (uint8_t)q->name.size;
    memcpy(t->name, q->name.data, q->name.size);
}

/* The protocol names the arguments without their "x-". */
static bool find_argument(void *pairs, const char *name, struct slice *text)
{
    return stream_pair_find(pairs, name + strlen("x-"), text);
}

void stream_arguments_put(struct buf *table, const struct stream_list *pairs)
{
    struct stream_list given = *pairs;
    arguments_put_stream(table, find_argument, &given);
}

void stream_submit(struct stream_session *s, const struct stream_frame *f, const struct declare_plan *plan)
{
    stream_ask(s, f, plan->command.name);
    declare_submit(&s->principal, s->channel, plan);
}

bool stream_create(struct stream_session *s, const struct stream_frame *f)
{
    if (!f->stream.size || declare_name_is_reserved(f->stream)) {
        stream_answer(s, f, STREAM_PRECONDITION_FAILED);
        return true;
    }
    struct buf arguments = {0};
    struct declare_plan plan;
    struct refusal refusal;
    bool handled = true;
    stream_arguments_put(&arguments, &f->properties);
    struct queue_request request = {
        .name = f->stream, .arguments = buf_slice(&arguments), .durable = true, .keep_line_breaks = true};
    enum rule_result result = declare_queue(&s->principal, &request, &plan, &refusal);
    if (result != RULE_DONE) handled = stream_refuse(s, f, result, &refusal);
    else if (plan.action == DECLARE_COUNT) stream_answer(s, f, STREAM_EXISTS);
    else stream_submit(s, f, &plan);
    declare_plan_close(&plan);
    buf_close(&arguments);
    return handled;
}

bool stream_delete(struct stream_session *s, const struct stream_frame *f)
{
    struct declare_plan plan;
    struct refusal refusal;
    bool handled = true;
    if (!stream_use(s, f, AUTH_CONFIGURE, &handled)) return handled;
    enum rule_result result = declare_delete_queue(&s->principal, f->stream, 0, &plan, &refusal);
    if (result == RULE_DONE) stream_submit(s, f, &plan);
    else handled = stream_refuse(s, f, result, &refusal);
    declare_plan_close(&plan);
    return handled;
}

void stream_changed(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply)
{
    struct refusal refusal;
    uint16_t code = STREAM_OK;
    if (declare_read_reply(&s->principal, buf_slice(&q->name), false, reply, &refusal) != RULE_DONE)
        code = stream_code_of(&refusal);
    else if (q->key == STREAM_DELETE) s->stats.queues_deleted++;
    else if (reply->created) s->stats.queues_created++;
    else code = STREAM_EXISTS;
    stream_answer(s, &(struct stream_frame){.key = q->key, .correlation = q->correlation}, code);
    if (q->key == STREAM_DELETE) stream_report_deletions(s);
}

enum { NAMES_PER_STEP = 4096 };

static enum rule_result check_metadata(struct stream_session *s, struct slice name, struct refusal *refusal)
{
    enum rule_result result = access_check_read_or_write(&s->principal, RESOURCE_QUEUE, name, refusal);
    if (result != RULE_DONE || stream_find(s, name)) return result;
    return declare_refuse_missing(&s->principal, RESOURCE_QUEUE, name, refusal);
}

/* Every node serves every stream, so this node is always named as the leader. */
bool stream_metadata(struct stream_session *s, const struct stream_frame *f)
{
    struct stream_frame answer = {.key = f->key, .answer = true, .correlation = f->correlation};
    struct reader r = reader_of(f->list.items);
    struct stream_item name;
    struct refusal refusal;
    struct stream_lookup *lookup = &s->lookup;
    struct buf broker = {0};
    reader_bytes(&r, lookup->cursor);
    for (unsigned count = 0; stream_item_next(&r, STREAM_TEXTS, &name); count++) {
        if (count == NAMES_PER_STEP) return stream_repeat(s);
        enum rule_result result = check_metadata(s, name.text, &refusal);
        if (result == RULE_WAIT) return stream_wait(s);
        struct stream_item item = {.text = name.text, .code = STREAM_OK};
        if (result == RULE_REFUSED) {
            item.code = stream_refusal_code(s, &refusal);
            item.key = UINT16_MAX;
        }
        lookup->has_found |= result == RULE_DONE;
        stream_item_put(&lookup->streams, STREAM_STREAMS, &item);
        lookup->cursor = f->list.items.size - reader_left(&r);
    }
    answer.list.count = lookup->has_found;
    answer.more.count = f->list.count;
    stream_item_put(&broker, STREAM_BROKERS,
                    &(struct stream_item){.text = stream_advertised_host(s), .number = stream_advertised_port(s)});
    if (answer.list.count) answer.list.items = buf_slice(&broker);
    answer.more.items = buf_slice(&lookup->streams);
    stream_send(s, &answer);
    buf_close(&broker);
    buf_close(&lookup->streams);
    *lookup = (struct stream_lookup){0};
    return true;
}
