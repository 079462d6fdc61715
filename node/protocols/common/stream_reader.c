#include "node/protocols/common/stream_reader.h"

#include "node/protocols/rules/object_budget.h"
#include "router/members.h"

enum { RANGE_BYTES = 128 << 10 };

enum rule_result stream_reader_check_prefetch(const struct principal *p, struct slice stream, uint32_t prefetch,
                                              bool no_ack, struct refusal *refusal)
{
    if (prefetch && !no_ack) return RULE_DONE;
    return rule_refuse(
        refusal, prefetch ? REFUSED_NOT_IMPLEMENTED : REFUSED_PRECONDITION, "%s stream queue '%.*s' in vhost '%.*s'",
        prefetch ? "automatic acknowledgement not supported by" : "consumer prefetch count is not set for",
        SLICE_ARG(stream), SLICE_ARG(p->vhost));
}

void stream_reader_open(struct stream_reader *r, const struct publisher *publisher, struct backend_reader position)
{
    const struct backend *backend = publisher->principal->backend;
    r->publisher = publisher;
    r->id = position.id;
    r->offset = position.from == LOG_OFFSET && !position.name.size ? position.value : 0; /* It may not exist yet. */
    if (!position.bytes) position.bytes = RANGE_BYTES;
    position.position = &r->offset;
    position.refuses_new_name = position.name.size && object_vhost_is_full(publisher->principal) &&
                                topology_level(access_topology(publisher->principal)) >= LEVEL_OF_VERSION_1_3;
    backend->read(backend->self, publisher->channel, &position);
}

void stream_reader_begin(struct stream_reader *r, const struct backend_reply *reply)
{
    if (reply->result.position.offset > r->offset) r->offset = reply->result.position.offset;
    r->not_before_ms = reply->result.position.not_before_ms;
    r->has_begun = true;
}

void stream_reader_receive(struct stream_reader *r, struct part range)
{
    struct run_piece opened;
    if (r->browser) queue_browser_receive(r->browser, range);
    if (r->browser || r->range.lines) return;
    r->has_requested = false;
    if (!run_piece_open(range, &opened)) return;
    r->range = opened;
    blob_ref(range.blob);
}

static void free_range(struct stream_reader *r)
{
    blob_unref(r->range.bytes.blob);
    r->range = (struct run_piece){0};
    r->next_batch = 0;
    log_line_close(&r->batch);
    buf_close(&r->content);
    buf_close(&r->headers);
}

void stream_reader_close(struct stream_reader *r)
{
    free_range(r);
    queue_browser_destroy(r->browser);
    r->browser = NULL;
    r->has_begun = r->has_requested = r->is_in_batch = r->has_stopped = false;
}

static void pass_batch(struct stream_reader *r)
{
    struct run_line batch = run_piece_line(&r->range, r->next_batch++);
    if (batch.first + batch.messages > r->offset) r->offset = batch.first + batch.messages;
    r->is_in_batch = false;
    log_line_close(&r->batch);
}

bool stream_reader_peek(struct stream_reader *r, struct run_line *batch)
{
    for (; r->next_batch < r->range.lines; pass_batch(r)) {
        *batch = run_piece_line(&r->range, r->next_batch);
        if (batch->ms < r->not_before_ms) continue;
        r->not_before_ms = 0; /* Later timestamps may step back after a clock correction. */
        if (batch->first + batch->messages <= r->offset) continue;
        if (!(batch->flags & RUN_FILTERED) || log_filter_fits(&r->filter, batch->filter, batch->flags & RUN_UNVALUED))
            return true;
    }
    return false;
}

void stream_reader_drop_range(struct stream_reader *r, uint64_t *offset)
{
    struct run_line batch;
    if (stream_reader_peek(r, &batch)) *offset = batch.first > r->offset ? batch.first : r->offset;
    r->is_in_batch = false;
    free_range(r);
}

bool stream_reader_refill(struct stream_reader *r, bool wants_more)
{
    struct run_line batch;
    if (stream_reader_peek(r, &batch)) return true;
    free_range(r);
    if (!wants_more || !r->has_begun || r->has_requested) return false;
    const struct backend *backend = r->publisher->principal->backend;
    r->has_requested = true;
    backend->read_more(backend->self, r->publisher->channel, r->id);
    return r->range.lines != 0;
}

/* Within a batch, only unreadable messages and compaction leave a gap in the offsets. */
static bool next_in_batch(struct stream_reader *r, struct log_message *m)
{
    if (!r->is_in_batch || r->has_stopped) return false;
    log_line_seek_record(&r->batch, r->offset);
    uint64_t expected = r->batch.offset;
    bool found = log_line_next(&r->batch, m);
    uint64_t reached = found ? m->offset : r->batch.offset;
    r->has_stopped = reached > expected && reached > r->offset &&
                     !(run_piece_line(&r->range, r->next_batch).flags & RUN_COMPACTED);
    return found && !r->has_stopped;
}

bool stream_reader_peek_record(struct stream_reader *r, const struct run_line *batch, struct log_message *m)
{
    if (!r->is_in_batch) log_line_open(&r->batch, &r->range, batch);
    r->is_in_batch = true;
    return next_in_batch(r, m);
}

static bool next_message(struct stream_reader *r, struct log_message *m)
{
    struct run_line batch;
    while (!next_in_batch(r, m)) {
        if (r->has_stopped) return false;
        if (r->is_in_batch) pass_batch(r);
        r->is_in_batch = stream_reader_peek(r, &batch);
        if (r->is_in_batch) log_line_open(&r->batch, &r->range, &batch);
        else if (!stream_reader_refill(r, true)) return false;
    }
    return true;
}

bool stream_reader_next(struct stream_reader *r, struct slice stream, struct log_message *m, struct content *content)
{
    bool has_filter = r->filter.tags.type || r->filter.another.type;
    struct content own;
    if (!content && has_filter) content = &own;
    while (next_message(r, m)) {
        if (m->offset < r->offset) continue;
        r->offset = m->offset + 1;
        if (content) log_message_read(m, stream, &r->content, content);
        if (!has_filter) return true;
        /* A message without an exchange came by the stream protocol, which keeps filter values outside the message. */
        struct slice headers = log_filter_see(&r->filter, content->properties, &r->headers);
        if (log_filter_takes(&r->filter, headers, !content->exchange.data && !m->record)) return true;
    }
    return false;
}
