/* Visits the messages that are in no queue, for backups (walk.h). */
#include <stdlib.h>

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
    if (message->content.blob) record.resident = part_slice(stored_part(&message->content));
    if (!d) return record;
    record.reason = d->kind;
    record.source = d->source;
    record.exchange = d->destination;
    record.targets = pending_list_targets(m, d, targets);
    if (message->name.kind == CONTENT_POSTPONED) record.due_wall_ms = pending_due_wall_ms(m, d);
    if (d->recurring) {
        record.rule = d->recurring->rule;
        record.published = d->recurring->published;
    }
    return record;
}

/* Reads the messages in the runs of one kind in the order of their numbers, one window of those at a time. */
struct run_walk {
    const struct queue_machine *machine;
    uint8_t kind;
    uint64_t from, end, next; /* the window, and where the following one begins; UINT64_MAX if there is none */
    struct buf records;       /* struct walked_record */
    size_t passed;
    struct err damage;
};

static void collect_from_run(void *arg, const struct visited_message *message)
{
    struct run_walk *w = arg;
    uint64_t serial = message->name.number;
    if (serial >= w->end && serial < w->next) w->next = serial;
    if (serial < w->from || serial >= w->end) return;
    struct buf targets = {0};
    struct walked_record record = describe(w->machine, message, &targets);
    CHECK(!targets.size); /* The targets of a spilled message are borrowed from its run. */
    if (!record.targets.size) record.targets = (struct slice){0};
    buf_close(&targets);
    buf_put(&w->records, &record, sizeof record);
}

static int by_number(const void *a, const void *b)
{
    uint64_t left = ((const struct walked_record *)a)->number, right = ((const struct walked_record *)b)->number;
    return (left > right) - (left < right);
}

/* The numbers of forwarded messages follow the clock, so a window of a fixed width would hold very few. */
static uint64_t end_of_next_run(const struct run_walk *w)
{
    uint64_t end = UINT64_MAX;
    for (struct run_cursor at = {0}; delayed_next_run(w->machine, &at);)
        if (at.kind == w->kind && at.last_serial >= w->from && at.last_serial < end) end = at.last_serial + 1;
    return end;
}

static void read_window(struct run_walk *w)
{
    enum { WINDOW = 1 << 17 }; /* The simulator scales it down. */
    w->from = w->next;
    w->end = w->kind == CONTENT_FORWARDED ? end_of_next_run(w)
                                          : w->from + bound_or(w->machine->bounds.due_per_entry, WINDOW);
    w->next = UINT64_MAX;
    w->passed = 0;
    buf_clear(&w->records);
    for (struct run_cursor at = {0}; delayed_next_run(w->machine, &at);) {
        if (at.kind != w->kind || at.last_serial < w->from) continue;
        if (at.first_serial < w->end) delayed_run_visit(w->machine, at.run, collect_from_run, w, &w->damage);
        else if (at.first_serial < w->next) w->next = at.first_serial;
    }
    size_t count = w->records.size / sizeof(struct walked_record);
    if (count) qsort(w->records.data, count, sizeof(struct walked_record), by_number);
}

static int walk_runs_below(struct run_walk *w, uint64_t serial, walk_record_cb *visit, void *arg, struct err *err)
{
    for (;; w->passed++) {
        while (w->passed == w->records.size / sizeof(struct walked_record)) {
            if (w->next >= serial) return 0;
            read_window(w);
        }
        const struct walked_record *record = (const struct walked_record *)w->records.data + w->passed;
        if (record->number >= serial) return 0;
        int code = visit(arg, record, err);
        if (code) return code;
    }
}

static int walk_runs_before(struct run_walk *w, struct content_name name, walk_record_cb *visit, void *arg,
                            struct err *err)
{
    for (; w->kind < name.kind; w->kind++, w->next = 0) {
        int code = walk_runs_below(w, UINT64_MAX, visit, arg, err);
        if (code) return code;
    }
    return walk_runs_below(w, name.number, visit, arg, err);
}

int queue_machine_walk_records(const struct queue_machine *m, walk_record_cb *visit, void *arg, struct err *err)
{
    struct buf all = {0}, targets = {0};
    struct run_walk runs = {m, CONTENT_FORWARDED};
    int code = 0;
    parts_visit_messages(m, collect, &all);
    struct visited_message *messages = (struct visited_message *)all.data;
    size_t count = all.size / sizeof *messages;
    if (count) qsort(messages, count, sizeof *messages, by_name);
    for (size_t i = 0; i < count && !code; i++) {
        struct walked_record record = describe(m, &messages[i], &targets);
        code = walk_runs_before(&runs, messages[i].name, visit, arg, err);
        if (!code) code = visit(arg, &record, err);
    }
    if (!code) code = walk_runs_before(&runs, (struct content_name){.kind = CONTENT_KINDS}, visit, arg, err);
    if (!code) code = queue_machine_walk_prepared(m, visit, arg, err);
    if (!code) code = queue_machine_walk_owed(m, visit, arg, err);
    if (!code && runs.damage.code) code = (int)err_set(err, runs.damage.code, "%s", runs.damage.text);
    buf_close(&runs.records);
    buf_close(&targets);
    buf_close(&all);
    return code;
}
