#include "router/queue_update.h"

#include "base/check.h"
#include "base/field_table.h"
#include "base/split.h"
#include "router/jms.h"
#include "router/members_internal.h"
#include "router/policy.h"
#include "router/queue_changes.h"
#include "router/queue_defaults.h"
#include "router/setting_table.h"
#include "router/topology_internal.h"

#define TYPE_ARGUMENT "x-queue-type"

/* Warren's protocols and links recognise their queues by these arguments. */
static bool is_mark(struct slice key)
{
    return split_begins(key, "x-kafka-") || split_begins(key, "x-subscription-") || slice_is(key, JMS_QUEUE_ARGUMENT) ||
           slice_is(key, JMS_NO_LOCAL_KEY) || slice_is(key, "x-internal-purpose");
}

static struct slice type_of(struct slice arguments)
{
    struct table_value v;
    return table_find(arguments, slice_str(TYPE_ARGUMENT), &v) && v.type == 'S' ? v.bytes : slice_str("classic");
}

void queue_update_complete(const struct queue_record *queue, struct slice given, struct buf *arguments)
{
    struct reader r = reader_of(given);
    struct table_value v;
    struct slice key;
    bool adds_classic = !table_find(queue->arguments, slice_str(TYPE_ARGUMENT), &v) && slice_is(type_of(given), "classic");
    for (const uint8_t *at = r.at; table_next(&r, &key, &v); at = r.at)
        if (!adds_classic || !slice_is(key, TYPE_ARGUMENT)) buf_put(arguments, at, (size_t)(r.at - at));
    r = reader_of(queue->arguments);
    for (const uint8_t *at = r.at; table_next(&r, &key, &v); at = r.at)
        if ((is_mark(key) || slice_is(key, TYPE_ARGUMENT) || slice_is(key, QUEUE_DEFAULTS_ARGUMENT)) && !table_find(given, key, &v))
            buf_put(arguments, at, (size_t)(r.at - at));
}

static bool refuse_fixed(const struct queue_record *queue, struct slice key, const char *why, struct topology_result *r)
{
    refuse(r, 406, "PRECONDITION_FAILED - cannot change arg '%.*s' of queue '%.*s' in vhost '%.*s': %s", SLICE_FORMAT(key),
           SLICE_FORMAT(queue->name), SLICE_FORMAT(queue->vhost), why);
    return false;
}

bool queue_update_check(const struct queue_record *queue, struct slice arguments, struct topology_result *r)
{
    static const char *const fixed = "it is fixed when the queue is created; move the messages to a new queue";
    struct queue_settings current, wanted;
    struct table_value a, b;
    struct slice key;
    if (!slice_equal(type_of(queue->arguments), type_of(arguments))) return refuse_fixed(queue, slice_str(TYPE_ARGUMENT), fixed, r);
    if (!queue_arguments_decode(queue->arguments, &current, r) || !queue_arguments_decode(arguments, &wanted, r)) return false;
    FOR_SETTINGS(row)
        if (row->field && row->merge == MERGE_NONE && !setting_is_same(row, &current, &wanted))
            return refuse_fixed(queue, slice_str(row->argument), fixed, r);
    for (struct reader entries = reader_of(arguments); table_next(&entries, &key, &a);)
        if (is_mark(key) && !(table_find(queue->arguments, key, &b) && table_value_equal(&a, &b)))
            return refuse_fixed(queue, key, "it records what the queue was created for", r);
    return true;
}

static void replace_arguments(struct topology *t, struct queue_entry *q, struct slice arguments)
{
    custody_note_arguments_change(t, &q->base);
    queue_count_footprint(t, q, -1);
    slice_drop(q->base.previous_arguments);
    q->base.previous_arguments = q->base.arguments;
    q->base.arguments = slice_keep(arguments);
    CHECK(q->base.previous_arguments.data);
    queue_count_footprint(t, q, 1);
    queue_changes_note(t, &q->base);
    policy_changed_for_noted(t);
}

void queue_update_apply(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    struct vhost *v = vhost_find(t, c->vhost);
    struct queue_entry *q = v ? map_str_get(&v->queues, c->name) : NULL;
    struct queue_settings settings;
    if (topology_level(t) < LEVEL_OF_VERSION_1_3) {
        refuse(r, 406, "PRECONDITION_FAILED - changing a queue's arguments requires feature level %d; start and upgrade all nodes first",
               LEVEL_OF_VERSION_1_3);
    } else if (!q || (c->queue_id && c->queue_id != q->base.id) || q->base.is_log != queue_arguments_of_log(c->arguments)) {
        refuse_not_found(r, "queue", c->name, c->vhost); /* The check was made for an earlier queue of this name. */
    } else if (queue_arguments_decode(c->arguments, &settings, r)) {
        r->queue_id = q->base.id;
        r->group = q->base.group;
        /* A command that is repeated must not replace the previous arguments. */
        if (change && !table_means_same(c->arguments, q->base.arguments)) replace_arguments(t, q, c->arguments);
    }
}
