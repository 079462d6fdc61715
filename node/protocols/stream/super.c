/* Route, Partitions, CreateSuperStream and DeleteSuperStream. node/protocols/rules/super_stream.h decides. */
#include "node/protocols/rules/super_stream.h"
#include "node/protocols/stream/session_internal.h"
#include "router/route_limit.h"

static void put_name(struct stream_list *list, struct buf *items, struct slice name)
{
    stream_item_put(items, STREAM_TEXTS, &(struct stream_item){.text = name});
    list->count++;
}

/* Closes `items`. */
static void answer_names(struct stream_session *s, const struct stream_frame *f, struct stream_list list,
                         struct buf *items)
{
    list.items = buf_slice(items);
    stream_send(s, &(struct stream_frame){
                       .key = f->key, .answer = true, .correlation = f->correlation, .code = STREAM_OK, .list = list});
    buf_close(items);
}

static enum rule_result find_exchange(struct principal *p, struct slice name, struct refusal *refusal)
{
    if (topology_exchange(access_topology(p), access_vhost(p), name)) return RULE_DONE;
    return declare_refuse_missing(p, RESOURCE_EXCHANGE, name, refusal);
}

bool stream_route(struct stream_session *s, const struct stream_frame *f)
{
    struct principal *p = &s->principal;
    struct refusal refusal;
    enum rule_result result = access_check(p, AUTH_WRITE, RESOURCE_EXCHANGE, f->stream, &refusal);
    if (result == RULE_DONE) result = find_exchange(p, f->stream, &refusal);
    if (result != RULE_DONE) return stream_refuse(s, f, result, &refusal);
    struct route route = {0};
    struct stream_list list = {0};
    struct buf items = {0};
    if (!route_message(access_topology(p), access_vhost(p), f->stream, f->text, slice_of(NULL, 0), &route)) {
        route_close(&route);
        return stream_refuse(s, f, rule_refuse(&refusal, REFUSED_PRECONDITION, ROUTE_TOO_COSTLY), &refusal);
    }
    for (size_t i = 0; i < route.count; i++) {
        const struct queue_record *queue = topology_queue_by_id(access_topology(p), route.targets[i].queue);
        if (queue && queue->is_log) put_name(&list, &items, queue->name);
    }
    answer_names(s, f, list, &items);
    route_close(&route);
    return true;
}

uint32_t stream_partition_place(const struct stream_session *s, struct slice super, struct slice stream)
{
    struct partition *partitions;
    size_t count = super_stream_partitions(&s->principal, super, &partitions);
    uint32_t place = 0;
    for (size_t i = 0; i < count && !place; i++)
        if (slice_equal(partitions[i].stream, stream)) place = (uint32_t)i + 1;
    mem_free(partitions);
    return place;
}

bool stream_partitions(struct stream_session *s, const struct stream_frame *f)
{
    struct refusal refusal;
    enum rule_result result = access_check_read_or_write(&s->principal, RESOURCE_EXCHANGE, f->stream, &refusal);
    if (result == RULE_DONE) result = find_exchange(&s->principal, f->stream, &refusal);
    if (result != RULE_DONE) return stream_refuse(s, f, result, &refusal);
    struct partition *partitions;
    struct stream_list list = {0};
    struct buf items = {0};
    size_t count = super_stream_partitions(&s->principal, f->stream, &partitions);
    for (size_t i = 0; i < count; i++) put_name(&list, &items, partitions[i].stream);
    answer_names(s, f, list, &items);
    mem_free(partitions);
    return true;
}

/* Creating and deleting take one step each time that the frame is handled. The frame stays in the input until the
 * last step has a reply, or one has failed. */

/* A limit may stop a creation halfway. The incomplete super stream is then deleted before the client gets its answer. */
static bool finish(struct stream_session *s, const struct stream_frame *f, uint16_t code)
{
    bool outcome_unknown = code == STREAM_INTERNAL_ERROR || code == STREAM_NOT_AVAILABLE;
    if (s->super_stream.created && code != STREAM_OK && !outcome_unknown) {
        s->super_stream = (struct stream_progress){.undo_code = code};
        return stream_repeat(s);
    }
    if (s->super_stream.undo_code) code = s->super_stream.undo_code;
    s->super_stream = (struct stream_progress){0};
    stream_answer(s, f, code);
    stream_report_deletions(s);
    return true;
}

/* Carries out what the rule returned for a step, and closes the plan. Returns as a handler does. */
static bool take_step(struct stream_session *s, const struct stream_frame *f, enum rule_result result,
                      struct declare_plan *plan, const struct refusal *refusal, bool last)
{
    if (result == RULE_DONE) {
        s->super_stream.step++;
        if (last) s->super_stream.code = STREAM_OK;
        if (plan->action != DECLARE_NOTHING) stream_submit(s, f, plan);
    }
    declare_plan_close(plan);
    if (result == RULE_REFUSED) return finish(s, f, stream_refusal_code(s, refusal));
    return result == RULE_WAIT ? stream_wait(s) : stream_repeat(s);
}

void stream_super_changed(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply)
{
    struct refusal refusal;
    bool deleting = q->key == STREAM_DELETE_SUPER_STREAM || s->super_stream.undo_code;
    if (declare_read_reply(&s->principal, buf_slice(&q->name), deleting, reply, &refusal) != RULE_DONE)
        s->super_stream.code = stream_code_of(&refusal);
    else if (!deleting && s->super_stream.step == 1) s->super_stream.created = reply->created;
}

bool stream_create_super(struct stream_session *s, const struct stream_frame *f)
{
    if (s->super_stream.undo_code) return stream_delete_super(s, f);
    if (s->super_stream.code) return finish(s, f, s->super_stream.code);
    if (f->list.count != f->more.count || f->list.count > SUPER_STREAM_PARTITIONS_MAX)
        return finish(s, f, STREAM_PRECONDITION_FAILED);
    struct partition *partitions = mem_zalloc((f->list.count + 1) * sizeof *partitions);
    struct reader names = reader_of(f->list.items), keys = reader_of(f->more.items);
    struct stream_item name, key;
    struct buf arguments = {0};
    stream_arguments_put(&arguments, &f->properties);
    struct super_stream request = {.name = f->stream, .arguments = buf_slice(&arguments), .partitions = partitions};
    while (request.count < f->list.count && stream_item_next(&names, STREAM_TEXTS, &name) &&
           stream_item_next(&keys, STREAM_TEXTS, &key))
        partitions[request.count++] = (struct partition){.stream = name.text, .binding_key = key.text};

    struct declare_plan plan;
    struct refusal refusal;
    size_t step = s->super_stream.step;
    enum rule_result result = super_stream_create(&s->principal, &request, step, &plan, &refusal);
    bool handled = take_step(s, f, result, &plan, &refusal, step + 1 == super_stream_create_steps(&request));
    buf_close(&arguments);
    mem_free(partitions);
    return handled;
}

bool stream_delete_super(struct stream_session *s, const struct stream_frame *f)
{
    struct declare_plan plan;
    struct refusal refusal;
    if (s->super_stream.code) return finish(s, f, s->super_stream.code);
    enum rule_result result = super_stream_delete(&s->principal, f->stream, s->super_stream.step, &plan, &refusal);
    return take_step(s, f, result, &plan, &refusal, super_stream_delete_ends(&plan));
}
