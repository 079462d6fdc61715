/* queue.declare, queue.purge and queue.delete. node/protocols/rules/declare.h decides. */
#include "base/split.h"
#include "node/protocols/amqp/session/channel_internal.h"
#include "node/queue/machine/seek_reply.h"
#include "router/policy.h"

static void remember_queue(struct channel *ch, struct slice name)
{
    buf_clear(&ch->last_queue);
    buf_put_slice(&ch->last_queue, name);
}

bool channel_queue_expand_name(struct channel *ch, struct slice *name)
{
    if (name->size) return true;
    if (!ch->last_queue.size) {
        channel_fail(ch, AMQP_NOT_FOUND, "no previously declared queue");
        return false;
    }
    *name = buf_slice(&ch->last_queue);
    return true;
}

const struct queue_record *channel_queue_find(struct channel *ch, const struct amqp_method *m, struct slice name,
                                              enum queue_use use)
{
    const struct queue_record *queue = NULL;
    struct refusal refusal;
    enum rule_result result = declare_find_queue(&ch->session->principal, name, use, &queue, &refusal);
    return channel_proceeds(ch, m, result, &refusal) ? queue : NULL;
}

static void send_declare_ok(struct channel *ch, struct slice name, uint64_t ready, uint64_t consumers)
{
    struct amqp_method ok = amqp_method_of(AMQP_QUEUE_DECLARE_OK);
    ok.queue_declare_ok.queue = name;
    ok.queue_declare_ok.message_count = ready > UINT32_MAX ? UINT32_MAX : (uint32_t)ready;
    ok.queue_declare_ok.consumer_count = consumers > UINT32_MAX ? UINT32_MAX : (uint32_t)consumers;
    channel_send(ch, &ok);
}

void channel_queue_declared(struct channel *ch, const struct question *q, const struct backend_reply *reply)
{
    struct slice name = buf_slice(&q->name);
    remember_queue(ch, name);
    ch->stats.queues_declared++;
    ch->stats.queues_created += reply->created;
    if (!q->no_wait) send_declare_ok(ch, name, reply->result.counts.messages, reply->result.counts.consumers);
}

void channel_queue_tell_stream_end(struct channel *ch, const struct question *q, const struct backend_reply *reply)
{
    buf_clear(&ch->session->link_seek_reply);
    buf_put_slice(&ch->session->link_seek_reply, reply->text);
    struct buf text = {0};
    amqp_link_put_stream_reply(&text, q->queue, reply->result.position.offset, seek_reply_points(reply->text));
    struct offset_gap gap = seek_reply_join_gaps(reply->text, q->link_offset);
    if (gap.first < gap.end)
        buf_printf(&text, "%0*llx%0*llx", AMQP_LINK_STREAM_DIGITS, (unsigned long long)gap.first,
                   AMQP_LINK_STREAM_DIGITS, (unsigned long long)gap.end);
    amqp_link_put_former_histories(&text, seek_reply_former_histories(reply->text));
    if (policy_compacts(access_topology(&ch->session->principal), q->queue) || seek_reply_counts_aborted(reply->text))
        buf_printf(&text, AMQP_LINK_COMPACTED);
    send_declare_ok(ch, buf_slice(&text), q->kind == QUESTION_LAST_BATCH, 0);
    buf_close(&text);
}

/* Consecutive declares with no-wait are pipelined, so that they share commits. Any other method may need these queues,
 * and waits until they exist. */
bool channel_queue_may_follow(const struct channel *ch, const struct amqp_frame *f)
{
    struct amqp_method m;
    if (ch->declares_ahead >= SESSION_DECLARES_AHEAD_MAX || f->type != AMQP_FRAME_METHOD) return false;
    if (amqp_method_decode(f->payload, &m) || amqp_method_number(&m) != AMQP_QUEUE_DECLARE) return false;
    return m.queue_declare.no_wait && !m.queue_declare.passive && !m.queue_declare.exclusive;
}

/* The cluster's queue limit counts only existing queues, so with that limit declares are not pipelined. */
static bool pipeline(struct channel *ch, const struct topology_command *c)
{
    const struct backend *backend = ch->session->backend;
    if (!backend->declare_ahead || c->exclusive || ch->session->settings->cluster_queue_max) return false;
    remember_queue(ch, c->name);
    ch->declares_ahead++;
    ch->session->declares_ahead++;
    backend->declare_ahead(backend->self, ch->backend, c);
    return true;
}

/* The pseudo-queues of direct reply-to always have one consumer and no messages. */
static void declare_reply_to(struct channel *ch, const struct amqp_method *m, struct slice name)
{
    struct principal *p = &ch->session->principal;
    struct refusal refusal;
    if (!slice_is(name, PUBLISH_DIRECT_REPLY_TO) && !access_find_queue(p, name)) {
        channel_proceeds(ch, m, declare_refuse_missing(p, RESOURCE_QUEUE, name, &refusal), &refusal);
        return;
    }
    remember_queue(ch, name);
    if (!m->queue_declare.no_wait) send_declare_ok(ch, name, 0, 1);
}

static void declare_passive(struct channel *ch, const struct amqp_method *m, struct slice name)
{
    const struct backend *backend = ch->session->backend;
    const struct queue_record *queue = channel_queue_find(ch, m, name, QUEUE_USE_INSPECT);
    if (!queue) return;
    if (m->queue_declare.no_wait) {
        remember_queue(ch, name);
        return;
    }
    struct amqp_value asked;
    bool has_offsets = queue->is_log || amqp_table_find(m->queue_declare.arguments, AMQP_LINK_REPLAYS, &asked);
    if (has_offsets && ch->session->link_id &&
        amqp_table_find(m->queue_declare.arguments, AMQP_LINK_STREAM_END, &asked)) {
        if (!channel_queue_find(ch, m, name, QUEUE_USE_CONSUME)) return; /* Any client can claim to be a link. */
        bool last_batch = amqp_table_find(m->queue_declare.arguments, AMQP_LINK_LAST_BATCH, &asked);
        channel_question_open(ch, last_batch ? QUESTION_LAST_BATCH : QUESTION_STREAM_END, name, false);
        ch->question.queue = queue->id;
        int64_t offset = 0;
        amqp_table_find_integer(m->queue_declare.arguments, AMQP_LINK_OFFSET, &offset);
        ch->question.link_offset = (uint64_t)offset;
        backend->stream_end(backend->self, ch->backend, queue->group, queue->id, last_batch);
        return;
    }
    channel_question_open(ch, QUESTION_QUEUE_DECLARE, name, false);
    backend->stat(backend->self, ch->backend, queue->group, queue->id, NULL);
}

static void submit_declare(struct channel *ch, const struct declare_plan *plan, bool no_wait)
{
    if (no_wait && !plan->queue && pipeline(ch, &plan->command)) return;
    /* Nobody reads the counts. An auto-delete queue may be about to be deleted, though, which the request prevents. */
    if (no_wait && plan->action == DECLARE_COUNT && plan->queue && !plan->queue->auto_delete)
        remember_queue(ch, plan->command.name);
    else channel_submit(ch, QUESTION_QUEUE_DECLARE, plan, no_wait);
}

void channel_queue_declare(struct channel *ch, const struct amqp_method *m)
{
    const struct amqp_queue_declare *d = &m->queue_declare;
    uint8_t space[TOPOLOGY_NAME_MAX];
    struct slice name = declare_strip_name(d->queue, space);
    if (split_begins(name, PUBLISH_DIRECT_REPLY_TO)) {
        declare_reply_to(ch, m, name);
        return;
    }
    if (d->passive) {
        declare_passive(ch, m, name);
        return;
    }
    struct queue_request request = {.name = name,
                                    .arguments = d->arguments,
                                    .durable = d->durable,
                                    .exclusive = d->exclusive,
                                    .auto_delete = d->auto_delete};
    struct declare_plan plan;
    struct refusal refusal;
    if (channel_proceeds(ch, m, declare_queue(&ch->session->principal, &request, &plan, &refusal), &refusal))
        submit_declare(ch, &plan, d->no_wait);
    declare_plan_close(&plan);
}

void channel_queue_purge(struct channel *ch, const struct amqp_method *m)
{
    const struct backend *backend = ch->session->backend;
    struct slice name = m->queue_purge.queue;
    if (!channel_queue_expand_name(ch, &name)) return;
    const struct queue_record *queue = channel_queue_find(ch, m, name, QUEUE_USE_PURGE);
    if (!queue) return;
    channel_question_open(ch, QUESTION_QUEUE_PURGE, name, m->queue_purge.no_wait);
    backend->purge(backend->self, ch->backend, queue->group, queue->id);
}

void channel_queue_delete(struct channel *ch, const struct amqp_method *m)
{
    const struct amqp_queue_delete *d = &m->queue_delete;
    uint8_t flags = (uint8_t)((d->if_unused ? DELETE_IF_UNUSED : 0) | (d->if_empty ? DELETE_IF_EMPTY : 0));
    struct slice name = d->queue;
    struct declare_plan plan;
    struct refusal refusal;
    if (!channel_queue_expand_name(ch, &name)) return;
    enum rule_result result = declare_delete_queue(&ch->session->principal, name, flags, &plan, &refusal);
    if (channel_proceeds(ch, m, result, &refusal)) {
        if (plan.action != DECLARE_NOTHING) channel_submit(ch, QUESTION_QUEUE_DELETE, &plan, d->no_wait);
        else if (!d->no_wait) channel_send_empty(ch, AMQP_QUEUE_DELETE_OK);
    }
    declare_plan_close(&plan);
}
