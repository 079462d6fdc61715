#include "node/http/state/message_import.h"

#include "base/mem.h"
#include "node/formats/amqp/link_extension.h"
#include "node/http/state/operations.h"
#include "node/queue/port/connections.h"
#include "node/queue/port/log_entry.h"
#include "node/queue/port/quota.h"
#include "router/policy.h"

static const char queue_refused[] =
    "the queue refused the message: it is at its length limit, is paused, or has been deleted";
static const char half_refused[] = "the half message was refused: its transaction has ended or has another message, or "
                                   "too many transactions are open";

static const char retained_refused[] = "the vhost has reached a limit of its retained messages";

struct importing {
    struct import_item *items;
    size_t count, next;
    struct import_item **sent; /* by tag, minus one */
    size_t sent_count;
    const char *queue_failure; /* of the first message for a queue that could not be sent */
    uint64_t link_id;
    bool is_ordered;
};

static void end_message(void *arg, const struct confirm *confirm)
{
    struct importing *i = arg;
    CHECK(confirm->tag - 1 < i->sent_count);
    struct import_item *item = i->sent[confirm->tag - 1];
    if (confirm->outcome == CONFIRM_STORED) return;
    if (item->message.kept_as == CONTENT_RETAINED && !item->message.queue.data)
        item->failure = mem_strdup(retained_refused);
    else item->failure = mem_strdup(item->message.half_user.data ? half_refused : queue_refused);
}

/* The ordered port of a link gives the guarantees that an import needs (node/queue/machine/link_port.h). Half messages do not
 * depend on each other, so they go without the order. */
static void choose_order(struct api_client *c, struct importing *i, bool is_ordered)
{
    const struct backend *backend = c->principal.backend;
    if (i->link_id && i->is_ordered == is_ordered) return;
    while (!i->link_id) backend->random_bytes(backend->self, &i->link_id, sizeof i->link_id);
    backend->link(backend->self, c->publisher.channel, i->link_id, is_ordered);
    i->is_ordered = is_ordered;
}

/* Headers such as x-death can take a stored message above frame_max, so an import accepts as much as a link may send. */
static enum rule_result check_properties(const struct principal *p, struct slice properties, struct refusal *refusal)
{
    enum { BEFORE_PROPERTIES = 12 /* bytes of a content header */ };
    if (properties.size + BEFORE_PROPERTIES <= amqp_link_frame_max(p->settings->frame_max)) return RULE_DONE;
    return operation_check_frame(p, "properties", properties, refusal);
}

/* Other streams give imported messages new offsets, because their readers and tools expect no gaps. */
static bool keeps_offset(const struct principal *p, const struct imported_message *m)
{
    if (!m->offset || !m->queue.data || m->batch.flags & APPEND_PRODUCER) return false;
    const struct queue_record *queue = access_find_queue(p, m->queue);
    return queue && policy_compacts(access_topology(p), queue->id);
}

/* Only a batch can have an offset, so a message without its stored form gets one. */
static enum rule_result publish_at_offset(struct api_client *c, struct imported_message m, struct refusal *refusal)
{
    struct buf entry = {0}, originals = {0};
    if (!m.batch.entries.size) {
        struct log_values values = {0};
        log_entry_put(&entry, &originals, 0, &m.content);
        log_values_add(&values, log_entry_value(m.content.properties));
        m.batch = (struct command_append){.flags = values.flags,
                                          .filter = {values.filter[0], values.filter[1]},
                                          .entries = buf_slice(&entry),
                                          .originals = buf_slice(&originals)};
        m.batch_messages = 1;
    }
    m.batch.flags |= APPEND_PLACED;
    m.batch.offset = m.offset;
    enum rule_result result = publish_import(&c->publisher, &m, shard_now_ms(c->shard), refusal);
    buf_close(&entry);
    buf_close(&originals);
    return result;
}

static enum rule_result send_message(struct api_client *c, struct importing *i, struct import_item *item)
{
    const struct imported_message *m = &item->message;
    struct refusal refusal;
    if (m->queue.data && i->queue_failure) {
        item->failure = mem_strdup(i->queue_failure);
        return RULE_DONE;
    }
    choose_order(c, i, !m->half_user.data);
    enum rule_result result = check_properties(&c->principal, m->content.properties, &refusal);
    if (result == RULE_DONE && keeps_offset(&c->principal, m)) result = publish_at_offset(c, *m, &refusal);
    else if (result == RULE_DONE) result = publish_import(&c->publisher, m, shard_now_ms(c->shard), &refusal);
    if (result == RULE_DONE) i->sent[i->sent_count++] = item;
    if (result != RULE_REFUSED) return result;
    item->failure = mem_strdup(refusal_reason(&refusal));
    if (m->queue.data) i->queue_failure = item->failure;
    return RULE_DONE;
}

static enum rule_result check_start(struct api_client *c, struct refusal *refusal)
{
    const char *alarm = alarm_reason(c->shard);
    if (!alarm) alarm = quota_blocks_vhost(shard_broker(c->shard), buf_slice(&c->principal.vhost));
    if (alarm) return rule_refuse(refusal, REFUSED_PRECONDITION, "publishers are blocked (%s)", alarm);
    return RULE_DONE;
}

/* After RULE_WAIT, this continues with the message that had to wait. */
static enum rule_result start_import(struct api_client *c, void *arg, struct refusal *refusal)
{
    struct importing *i = arg;
    struct confirm confirm;
    enum rule_result result = i->next ? RULE_DONE : check_start(c, refusal);
    if (result != RULE_DONE) return result;
    api_client_exempt(c, EXEMPT_FROM_SEQUENCES | EXEMPT_FROM_KEYS | EXEMPT_FROM_DROP_HEAD);
    for (; i->next < i->count; i->next++)
        if (send_message(c, i, &i->items[i->next]) == RULE_WAIT) return RULE_WAIT;
    while (publish_next_confirm(&c->publisher, &confirm)) end_message(i, &confirm);
    c->submitted = confirms_outstanding(&c->publisher.confirms) > 0;
    return RULE_DONE;
}

bool operation_import(struct api_session *s, struct import_item *items, size_t count, struct refusal *refusal)
{
    static const struct api_operation operation = {.start = start_import, .confirm = end_message};
    struct importing i = {
        .items = items, .count = count, .sent = mem_alloc((count + 1) * sizeof(struct import_item *))};
    bool is_done = api_session_run(s, &operation, &i, refusal);
    mem_free(i.sent);
    if (!is_done && i.sent_count) refusal->code = REFUSED_OUTCOME_UNKNOWN;
    return is_done;
}
