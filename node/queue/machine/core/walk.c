/* Visits the messages that are in no queue, for backups (walk.h). */
#include <stdlib.h>

#include "node/queue/machine/core/private.h"
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/walk.h"

static void collect(void *all, const struct visited_message *message)
{
    if (!message->is_internal) buf_put(all, message, sizeof *message);
}

static int by_name(const void *a, const void *b)
{
    const struct content_name *left = &((const struct visited_message *)a)->name,
                              *right = &((const struct visited_message *)b)->name;
    if (left->kind != right->kind) return left->kind - right->kind;
    if (left->owner != right->owner) return left->owner < right->owner ? -1 : 1;
    return left->number < right->number ? -1 : left->number > right->number;
}

static struct walked_record describe(const struct queue_machine *m, const struct visited_message *message,
                                     struct buf *targets)
{
    const struct pending_message *d = message->pending;
    CHECK(message->name.kind >= CONTENT_FORWARDED);
    struct walked_record record = {.kind = message->name.kind,
                                   .bytes = message->bytes,
                                   .owner = message->owner,
                                   .number = message->name.number,
                                   .vhost = message->vhost,
                                   .exchange = message->exchange,
                                   .user = message->user,
                                   .where = message->content.where};
    if (!d) return record;
    record.reason = d->kind;
    record.source = d->source;
    record.exchange = d->destination;
    record.targets = pending_list_targets(m, d, targets);
    if (message->name.kind == CONTENT_POSTPONED) record.due_wall_ms = machine_clock_wall_ms(&m->clock, d->due_ms);
    return record;
}

int queue_machine_walk_records(const struct queue_machine *m, walk_record_cb *visit, void *arg, struct err *err)
{
    struct buf all = {0}, targets = {0};
    int code = 0;
    parts_visit_messages(m, collect, &all);
    struct visited_message *messages = (struct visited_message *)all.data;
    size_t count = all.size / sizeof *messages;
    if (count) qsort(messages, count, sizeof *messages, by_name);
    for (size_t i = 0; i < count && !code; i++) {
        struct walked_record record = describe(m, &messages[i], &targets);
        code = visit(arg, &record, err);
    }
    buf_close(&targets);
    buf_close(&all);
    return code ? code : queue_machine_walk_owed(m, visit, arg, err);
}
