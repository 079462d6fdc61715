/* Offsets that readers store, and questions about a log that no reader asks. */
#include "node/protocols/rules/object_budget.h"
#include "node/protocols/stream/session_internal.h"

/* --- stored offsets --- */

/* Clients may store one for each message: of a turn only the last one counts. */
void stream_offset_flush(struct stream_session *s)
{
    struct stream_stored *o = &s->stored;
    if (!o->to.queue) return;
    s->backend->store_offset(s->backend->self, s->channel, o->to.group, o->to.queue,
                             slice_of(o->reference, o->reference_size), o->offset);
    o->to.queue = 0;
}

/* Whoever may not do it hears nothing. Dropping an offset would be silent too. So in a vhost that has no memory, it is stored
 * behind a question, and the reply ends the connection if the name was new. */
bool stream_store_offset(struct stream_session *s, const struct stream_frame *f)
{
    const struct queue_record *q = NULL;
    struct stream_stored *o = &s->stored;
    struct refusal refusal;
    enum rule_result result = declare_find_stream(&s->principal, f->stream, AUTH_READ, &q, &refusal);
    if (result == RULE_WAIT) return stream_wait(s);
    if (result == RULE_REFUSED || f->text.size > STREAM_NAME_MAX) return true;
    bool is_same = slice_equal(f->text, slice_of(o->reference, o->reference_size));
    bool asks = !is_same && object_vhost_is_full(&s->principal);
    if (o->to.queue != q->id || !is_same) stream_offset_flush(s);
    stream_target_set(&o->to, q);
    o->reference_size = (uint8_t)f->text.size;
    if (f->text.size) memcpy(o->reference, f->text.data, f->text.size);
    o->offset = f->number;
    if (!asks) return true;
    stream_ask(s, f, f->stream);
    s->backend->recall(s->backend->self, s->channel, o->to.group, o->to.queue, LOG_OFFSET_OF, f->text);
    return true;
}

bool stream_query_offset(struct stream_session *s, const struct stream_frame *f)
{
    bool handled;
    const struct queue_record *q = stream_use(s, f, AUTH_READ, &handled);
    if (!q) return handled;
    if (f->text.size > STREAM_NAME_MAX) {
        stream_answer(s, f, STREAM_NO_OFFSET);
        return true;
    }
    uint32_t group = q->group;
    uint64_t id = q->id;
    stream_offset_flush(s);
    stream_ask(s, f, f->stream);
    s->backend->recall(s->backend->self, s->channel, group, id, LOG_OFFSET_OF, f->text);
    return true;
}

/* --- where an offset lies, and where a log begins and ends --- */

bool stream_resolve_offset(struct stream_session *s, const struct stream_frame *f)
{
    bool handled;
    const struct queue_record *q = stream_use(s, f, AUTH_READ, &handled);
    if (!q) return handled;
    if (f->offset.type == STREAM_OFFSET_NONE) {
        stream_answer(s, f, STREAM_PRECONDITION_FAILED);
        return true;
    }
    struct backend_reader reader = stream_reader_from(q->group, q->id, &f->offset);
    reader.id = STREAM_PROBE_READER;
    stream_ask(s, f, f->stream);
    s->backend->read(s->backend->self, s->channel, &reader);
    return true;
}

/* Three looks: the first message, the last batch, and what comes next. The question stays open meanwhile. */
static void look(struct stream_session *s)
{
    static const struct stream_offset offsets[] = {
        {STREAM_OFFSET_FIRST, 0}, {STREAM_OFFSET_LAST, 0}, {STREAM_OFFSET_NEXT, 0}};
    struct stream_question *q = &s->question;
    const struct queue_record *queue = stream_find(s, buf_slice(&q->name));
    if (!queue) {
        stream_answer(s, &(struct stream_frame){.key = q->key, .correlation = q->correlation}, STREAM_DOES_NOT_EXIST);
        q->key = 0;
        return;
    }
    struct backend_reader reader = stream_reader_from(queue->group, queue->id, &offsets[q->step]);
    reader.id = STREAM_PROBE_READER;
    s->backend->read(s->backend->self, s->channel, &reader);
}

bool stream_figures(struct stream_session *s, const struct stream_frame *f)
{
    bool handled;
    if (!stream_use(s, f, AUTH_READ, &handled)) return handled;
    stream_ask(s, f, f->stream);
    look(s);
    return true;
}

static void send_figures(struct stream_session *s, const struct stream_question *q, uint16_t key)
{
    static const char *const names[] = {"first_chunk_id", "committed_chunk_id", "last_chunk_id"};
    struct stream_frame f = {.key = key, .answer = true, .correlation = q->correlation, .code = STREAM_OK};
    bool empty = q->found[0] == q->found[2];
    struct buf b = {0};
    for (size_t i = 0; i < 3; i++)
        stream_item_put(
            &b, STREAM_FIGURES,
            &(struct stream_item){.text = slice_str(names[i]), .number = empty ? UINT64_MAX : q->found[i ? 1 : 0]});
    f.list = (struct stream_list){3, buf_slice(&b)};
    stream_send(s, &f);
    buf_close(&b);
}

void stream_resolved(struct stream_session *s, struct part piece)
{
    struct stream_question *q = &s->question;
    struct stream_frame f = {.key = q->key,
                             .answer = true,
                             .correlation = q->correlation,
                             .code = STREAM_NOT_AVAILABLE,
                             .offset.type = STREAM_OFFSET_AT};
    struct run_piece p;
    if (!q->until_ms) return;
    if (piece.blob && run_piece_open(piece, &p)) {
        f.code = STREAM_OK;
        for (uint32_t i = 0; i < p.lines; i++) {
            struct run_line line = run_piece_line(&p, i);
            f.offset.value = line.first;
            if (line.ms >= q->found[0]) break;
            f.offset.value += line.messages;
        }
    }
    s->backend->read_end(s->backend->self, s->channel, STREAM_PROBE_READER);
    q->key = 0;
    q->until_ms = 0;
    s->conn.stalled = false;
    stream_send(s, &f);
}

void stream_looked(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply)
{
    struct stream_frame f = {.key = q->key, .answer = true, .correlation = q->correlation, .code = STREAM_OK};
    bool failed = reply->code || reply->reply_code;
    if (q->key == STREAM_RESOLVE_OFFSET_SPEC && !failed &&
        reply->result.position.not_before_ms) { /* Only the segment is known so far. */
        s->question.key = q->key;
        s->question.found[0] = reply->result.position.not_before_ms;
        s->question.until_ms = s->conn.now_ms + STREAM_RESOLVE_TIMEOUT_MS;
        s->backend->read_more(s->backend->self, s->channel, STREAM_PROBE_READER);
        return;
    }
    s->backend->read_end(s->backend->self, s->channel, STREAM_PROBE_READER);
    if (failed) {
        stream_answer(s, &f, stream_reply_is_unknown(reply) ? STREAM_NOT_AVAILABLE : STREAM_DOES_NOT_EXIST);
        return;
    }
    if (q->key == STREAM_RESOLVE_OFFSET_SPEC) {
        f.offset = (struct stream_offset){STREAM_OFFSET_AT, reply->result.position.offset};
        stream_send(s, &f);
        return;
    }
    s->question.found[q->step] = reply->result.position.offset;
    if (q->step == 2) {
        send_figures(s, &s->question, q->key);
        return;
    }
    s->question.key = q->key;
    s->question.step++;
    look(s);
}
