/* Queries about streams, for the other parts, the leader and listings. */
#include "node/queue/machine/dedup.h"
#include "node/queue/machine/streams/compaction_private.h"

size_t streams_count(const struct queue_machine *m)
{
    CHECK(m->streams->count <= m->queue_count);
    return m->streams->count;
}

const struct segment_list *queue_stream_segments(const struct queue *q)
{
    return stream_of(q) ? &stream_of(q)->segments : NULL;
}

uint64_t queue_stream_messages(const struct queue *q)
{
    return queue_current_settings(q)->is_log && stream_of(q) ? segment_list_length(&stream_of(q)->segments) : 0;
}

uint64_t queue_stream_counted_copies(const struct queue_machine *m, const struct queue *q)
{
    if (!stream_of(q) || queue_current_settings(q)->is_log || !machine_has(m, SINCE_COMPLETE_LEDGER)) return 0;
    return segment_list_length(&stream_of(q)->segments);
}

void queue_stream_add_stat(const struct queue *q, struct queue_stat *s)
{
    CHECK(s->id == queue_id_of(q));
    if (!stream_of(q)) return;
    s->log_messages = segment_list_length(&stream_of(q)->segments);
    s->log_bytes = stream_of(q)->segments.bytes;
    s->log_runs = stream_of(q)->segments.count;
    if (!queue_current_settings(q)->is_log) return;
    s->ready = s->log_messages;
    s->ready_bytes = s->log_bytes;
}

bool queue_machine_log(const struct queue_machine *m, uint64_t id, uint64_t *first, uint64_t *next)
{
    const struct queue *q = map_u64_get(&m->queues, id);
    if (!q || !log_is_kept(q)) return false;
    *first = segment_list_first(&stream_of(q)->segments);
    *next = stream_of(q)->segments.next;
    CHECK(*first <= *next);
    return true;
}

bool queue_machine_log_ended(const struct queue_machine *m, uint64_t id)
{
    const struct queue *q = map_u64_get(&m->queues, id);
    return q && stream_of(q) && !log_is_kept(q);
}

bool queue_machine_log_ends(const struct queue_machine *m, uint64_t id, struct queue_log_ends *ends)
{
    const struct queue *q = map_u64_get(&m->queues, id);
    const struct queue_stream *l = q ? stream_of(q) : NULL;
    if (!l) return false;
    *ends = (struct queue_log_ends){
        .first = segment_list_first(&l->segments), .newest = l->segments.newest, .next = l->segments.next};
    CHECK(ends->newest <= ends->next);
    if (!l->segments.count) return true;
    ends->first_ms = l->segments.runs[0].first_stamp_ms;
    ends->last_ms = l->segments.runs[l->segments.count - 1].last_stamp_ms;
    return true;
}

/* `except` may be NULL. */
static void list_names(const struct recall *names, const struct recall *except, queue_log_name *told, void *arg)
{
    LIST_FOR(&names->order, link) {
        const struct recall_entry *e = LIST_ITEM(link, struct recall_entry, link);
        struct slice name = slice_of(e->key, e->size);
        if (!except || !recall_find(except, name)) told(arg, name, e->value);
    }
}

void queue_machine_log_names(const struct queue_machine *m, uint64_t id, bool offsets, queue_log_name *told, void *arg)
{
    const struct queue *q = map_u64_get(&m->queues, id);
    if (!q || !stream_of(q)) return;
    const struct dedup *d = queue_dedup_of(q);
    if (offsets) {
        list_names(&stream_of(q)->offsets, NULL, told, arg);
    } else if (d) {
        list_names(&d->producers.highest, &d->references.highest, told, arg);
        list_names(&d->references.highest, NULL, told, arg);
    }
}

struct run *queue_machine_run(const struct queue_machine *m, uint64_t id, uint64_t offset)
{
    const struct queue *q = map_u64_get(&m->queues, id);
    const struct log_run *r = q && stream_of(q) ? segment_list_find(&stream_of(q)->segments, offset) : NULL;
    return r ? r->run : NULL;
}
