/* The leader's part of a trace lookup. */
#include "base/mem.h"
#include "node/formats/json/base64.h"
#include "node/http/inspect/inspect_internal.h"
#include "node/sites/backup/export_line.h"

struct trace_scan {
    struct scan scan;
    struct trace_lookup lookup;
    const json_t *source;
    json_t *events;
    uint64_t count_max;
    bool has_too_many;
    uint64_t target; /* of the last move */
    struct buf target_name;
};

static void find_target(struct shard *shard, void *arg)
{
    struct trace_scan *s = arg;
    const struct queue_record *q = topology_queue_by_id(broker_topology(shard_broker(shard)), s->target);
    buf_set(&s->target_name, q ? q->name : (struct slice){0});
}

static void add_events(void *arg, const struct trace_record *record, const struct followed_message *message)
{
    struct trace_scan *s = arg;
    struct reader text = reader_of(record->text);
    uint64_t before = s->target;
    if (record->event == TRACE_MOVED) s->target = reader_le64(&text);
    if (s->target != before) shard_call_any(s->scan.shard, find_target, s);
    trace_events_add(s->events, s->source, record, message, buf_slice(&s->target_name));
}

/* Returns false if the scan must stop. */
static bool read_batch(struct trace_scan *s)
{
    struct slice block;
    while (batch_next_block(s->scan.current, &block)) {
        enum lookup_result result = trace_lookup_read(&s->lookup, block);
        s->scan.scanned++;
        s->scan.progress.unreadable += result == LOOKUP_MALFORMED;
        s->has_too_many = result == LOOKUP_TOO_MANY;
        if (s->has_too_many || json_array_size(s->events) >= s->count_max) return false;
    }
    return true;
}

static json_t *look_up(struct trace_scan *s, const json_t *task)
{
    struct buf state = {0};
    s->source = json_object_get(task, "source");
    s->count_max = json_get_u64(task, "count");
    s->events = json_array();
    s->lookup.key = text_at(json_object_get(task, "request"), "key");
    s->lookup.found = add_events;
    s->lookup.arg = s;
    bool has_state = base64_decode(&state, text_at(task, "state")) && trace_lookup_load(&s->lookup, buf_slice(&state));
    while (has_state && scan_next_batch(&s->scan) && read_batch(s)) continue;
    json_t *reply = scan_close(&s->scan, s->events);
    if (!has_state) json_put(reply, "refusal", json_string("'cursor' must be the 'next' of the previous reply"));
    if (s->has_too_many)
        json_put(
            reply, "refusal",
            json_sprintf("more than %d messages with this key were in queue '%s' at once; trace by a more specific key",
                         TRACE_FOLLOWED_MAX, json_string_value(json_object_get(s->source, "name"))));
    buf_clear(&state);
    trace_lookup_save(&s->lookup, &state);
    export_put_base64(reply, "state", buf_slice(&state));
    buf_close(&state);
    return reply;
}

json_t *trace_here(struct http *h, const json_t *task)
{
    struct trace_scan *s = mem_zalloc(sizeof *s);
    json_t *reply = scan_open(&s->scan, h, task) ? look_up(s, task) : NULL;
    buf_close(&s->target_name);
    mem_free(s);
    return reply;
}
