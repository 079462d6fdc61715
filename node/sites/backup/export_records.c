/* Exports the messages that are in no queue. Those that are being forwarded get the form in which their targets would
 * have received them, such as a dead letter with x-death. */
#include "node/formats/calendar/recurrence.h"
#include "node/queue/leader/death.h"
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/pending_kind.h"
#include "node/queue/machine/walk.h"
#include "node/queue/port/port.h"
#include "node/sites/backup/export_internal.h"

struct record_export {
    struct exporter *exporter;
    const json_t *marks;
};

/* Composes the message in e->content. `death` borrows from `names`. Returns false if it cannot be composed. */
static bool compose(const struct exporter *e, const struct walked_record *record, struct buf *names,
                    struct death *death)
{
    const struct topology *t = e->backup->topology;
    const struct queue_record *source = topology_queue_by_id(t, record->source);
    struct queue_settings of_topology;
    bool is_former;
    const struct queue_settings *settings =
        queue_machine_dead_letter_settings(e->replica.machine, record->source, &is_former);
    if (!settings && source && queue_record_dead_letter_settings(t, source, &of_topology)) settings = &of_topology;
    buf_put_counted(names, record->vhost);
    buf_put_counted(names, record->exchange);
    return death_compose_for_reason(death, record->reason, buf_slice(names), settings, buf_slice(&e->content),
                                    e->backup->index.taken_at_ms);
}

/* Returns true if the record goes to queues only, and one of them still exists. */
static bool has_target_queues(const struct topology *t, const struct walked_record *record)
{
    bool exists = false;
    for (struct reader r = reader_of(record->targets); reader_left(&r);) {
        uint64_t target = reader_le64(&r);
        if (target & FORWARD_TO_EXCHANGES) return false;
        exists |= topology_queue_by_id(t, target) != NULL;
    }
    return exists;
}

static int forward_to_queue(struct exporter *e, uint64_t id, const struct content *content, struct err *err)
{
    const struct queue_record *queue = topology_queue_by_id(e->backup->topology, id);
    if (!queue) return 0; /* The cluster would discard the message too. */
    json_t *line = export_line_to_queue("forwarded", queue);
    return export_write_message(e, queue, line, content, err);
}

static int export_forwarded(struct exporter *e, const struct walked_record *record, const struct content *stored,
                            struct err *err)
{
    struct death death = {0};
    struct buf names = {0};
    bool is_composed = compose(e, record, &names, &death);
    const struct content *content = is_composed ? &death.content : stored;
    int code = 0;
    if (has_target_queues(e->backup->topology, record)) {
        for (struct reader r = reader_of(record->targets); !code && reader_left(&r);)
            code = forward_to_queue(e, reader_le64(&r), content, err);
    } else if (pending_kind_of(record->reason)->origin == PENDING_FROM_MOVE ||
               (record->reason < PENDING_DELAYED && !is_composed)) {
        code = forward_to_queue(e, record->source, content, err); /* It has no way on, so it returns. */
    } else if ((record->reason != PENDING_HISTORY && record->reason != PENDING_MQTT_COPY) || !record->targets.size) {
        json_t *line = is_composed ? export_line_to_exchange("forwarded", death.vhost, death.exchange)
                                   : export_line_to_exchange("forwarded", record->vhost, record->exchange);
        code = export_write_message(e, NULL, line, content, err);
    }
    death_close(&death);
    buf_close(&names);
    return code;
}

/* Histories and wills have no mark. The first are copies of routed messages, and the second end with their sessions. */
static bool is_after_fork(const json_t *marks, const struct walked_record *record)
{
    if (record->kind == CONTENT_HISTORY || record->kind == CONTENT_WILL) return false;
    const char *mark = record->kind == CONTENT_POSTPONED ? "postponed" : content_kind_name(record->kind);
    return record->number > (uint64_t)json_integer_value(json_object_get(marks, mark));
}

static int read_record(struct exporter *e, const struct walked_record *record, struct content *content, struct err *err)
{
    if (!record->bytes.size) return export_read(e, record->where, content, err);
    return content_decode(record->bytes, content)
               ? 0
               : (int)err_set(err, ERR_CORRUPT, "a message in the manifest is malformed");
}

static int export_record(void *arg, const struct walked_record *record, struct err *err)
{
    const struct record_export *r = arg;
    struct exporter *e = r->exporter;
    struct content content;
    bool is_pending = record->kind < CONTENT_HALF;
    if (r->marks && !is_after_fork(r->marks, record)) return 0;
    if (!is_pending && record->owner < topology_vhost_id(e->backup->topology, record->vhost))
        return 0; /* Its vhost is deleted. */
    if (recurrence_is_defined(record->rule)) return 0; /* The definitions have its message. */
    int code = read_record(e, record, &content, err);
    if (code) return export_skip_damage(e, code, NULL, true);
    bool is_delayed =
        is_pending && record->reason == PENDING_DELAYED && !has_target_queues(e->backup->topology, record);
    if (is_pending && !is_delayed) return export_forwarded(e, record, &content, err);

    json_t *line = export_line_to_exchange(is_delayed ? "delayed" : content_kind_name(record->kind), record->vhost,
                                           record->exchange.data ? record->exchange : content.exchange);
    uint64_t due_ms = record->kind == CONTENT_POSTPONED ? record->due_wall_ms : e->backup->index.taken_at_ms;
    if (record->user.data) export_put_user(line, record->user);
    if (is_delayed) json_put(line, "due_at_ms", json_number(due_ms));
    export_put_recurrence(line, record->rule, record->published);
    return export_write_message(e, NULL, line, &content, err);
}

int export_records(struct exporter *e, const json_t *marks, struct err *err)
{
    return queue_machine_walk_records(e->replica.machine, export_record, &(struct record_export){e, marks}, err);
}
