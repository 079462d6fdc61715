/* Readers: pieces of a log become chunks, as many as the client has credit for. */
#include <zlib.h>

#include "node/message/table.h"
#include "node/stream/message.h"
#include "node/stream/session_internal.h"
#include "replication/store/run.h"

/* The backend's number of a subscription's reader. */
static uint32_t reader_of_id(uint8_t id)
{
    return (uint32_t)id + 1;
}

/* The next one that it wants is asked for; not more than one at a time. */
static void read_more(struct stream_session *s, uint8_t id)
{
    struct stream_subscription *u = s->subscriptions[id];
    if (!u || !u->begun || u->unheard || u->asked || u->credit <= 0) return;
    if (s->output.size >= s->settings->output_high_water) return;
    u->asked = true;
    s->backend->read_more(s->backend->self, s->channel, reader_of_id(id));
}

void stream_read_on(struct stream_session *s)
{
    for (unsigned i = 0; i < STREAM_IDS && s->phase == STREAM_RUNNING; i++) read_more(s, (uint8_t)i);
}

struct backend_reader stream_reader_from(uint32_t group, uint64_t queue, const struct stream_offset *offset)
{
    static const uint8_t from[] = {
        [STREAM_OFFSET_FIRST] = LOG_FIRST, [STREAM_OFFSET_LAST] = LOG_LAST, [STREAM_OFFSET_NEXT] = LOG_NEXT,
        [STREAM_OFFSET_AT] = LOG_OFFSET,   [STREAM_OFFSET_TIME] = LOG_TIME,
    };
    bool before_1970 = offset->type == STREAM_OFFSET_TIME && (int64_t)offset->value < 0;
    return (struct backend_reader){.group = group,
                                   .queue = queue,
                                   .from = from[offset->type],
                                   .value = before_1970 ? 0 : offset->value,
                                   .bytes = STREAM_PIECE_BYTES};
}

static void add_filters(struct stream_subscription *u, const struct stream_list *properties)
{
    struct reader r = reader_of(properties->items);
    struct stream_item item;
    struct slice word;
    while (stream_item_next(&r, STREAM_PAIRS, &item)) {
        if (item.text.size < 7 || memcmp(item.text.data, "filter.", 7) != 0) continue;
        if (u->filter_count == STREAM_FILTERS_MAX) { /* Ignoring a value would hide its messages from the client. */
            u->filter_count = 0;
            return;
        }
        uint64_t *filter = u->filters[u->filter_count++];
        log_filter_add(filter, item.value);
    }
    u->unfiltered = stream_pair_find(properties, "match-unfiltered", &word) && slice_is(word, "true");
}

static void keep_properties(struct stream_subscription *u, const struct stream_list *properties)
{
    struct reader r = reader_of(properties->items);
    struct stream_item item;
    while (stream_item_next(&r, STREAM_PAIRS, &item))
        if (item.text.size <= STREAM_NAME_MAX && u->properties.size + item.value.size < STREAM_PROPERTIES_MAX)
            amqp_table_put_value(&u->properties, item.text, &(struct amqp_value){.type = 'S', .bytes = item.value});
}

void stream_read(struct stream_session *s, uint8_t id, const struct stream_offset *from)
{
    const struct stream_subscription *u = s->subscriptions[id];
    struct backend_reader reader = stream_reader_from(u->from.group, u->from.queue, from);
    reader.id = reader_of_id(id);
    s->backend->read(s->backend->self, s->channel, &reader);
}

void stream_unread(struct stream_session *s, uint8_t id)
{
    s->backend->read_end(s->backend->self, s->channel, reader_of_id(id));
    s->subscriptions[id]->begun = s->subscriptions[id]->asked = false;
}

/* The name of its team; data NULL: it reads alone. False: it cannot be meant. */
static bool find_team(const struct stream_frame *f, struct slice *name)
{
    struct slice word;
    bool single = stream_pair_find(&f->properties, "single-active-consumer", &word) && slice_is(word, "true");
    bool named = stream_pair_find(&f->properties, "name", name) && name->size;
    if (named && name->size > STREAM_NAME_MAX) return false;
    if (!single) *name = (struct slice){0};
    return named || !single;
}

bool stream_subscribe(struct stream_session *s, const struct stream_frame *f)
{
    struct slice team = {0};
    if (s->subscriptions[f->id]) {
        stream_answer(s, f, STREAM_SUBSCRIPTION_EXISTS);
        return true;
    }
    bool handled;
    const struct queue_record *q = stream_use(s, f, AUTH_READ, &handled);
    if (!q) return handled;
    if (!find_team(f, &team) || f->offset.type == STREAM_OFFSET_NONE) {
        stream_answer(s, f, STREAM_PRECONDITION_FAILED);
        return true;
    }
    struct stream_subscription *u = mem_zalloc(sizeof *u);
    stream_target_set(&u->from, q);
    u->credit = f->credit;
    u->place = f->offset;
    add_filters(u, &f->properties);
    keep_properties(u, &f->properties);
    s->subscriptions[f->id] = u;
    stream_ask(s, f, f->stream);
    if (team.data) stream_join(s, f, team);
    else stream_read(s, f->id, &f->offset);
    return true;
}

static void forget(struct stream_session *s, uint8_t id)
{
    if (s->subscriptions[id]) buf_close(&s->subscriptions[id]->properties);
    mem_free(s->subscriptions[id]);
    s->subscriptions[id] = NULL;
}

/* Clients get ready for the first message when they have the answer: it is written before anything is read. */
void stream_subscribed(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply)
{
    struct stream_frame f = {.key = q->key, .answer = true, .correlation = q->correlation, .code = STREAM_OK};
    struct stream_subscription *u = s->subscriptions[q->id];
    if (reply->code || reply->reply_code) {
        f.code = reply->code == REPLY_NOT_FOUND ? STREAM_DOES_NOT_EXIST : STREAM_NOT_AVAILABLE;
        forget(s, q->id);
    } else if (u->turn == TURN_JOINING) {
        u->turn = TURN_WAITING;
    } else {
        stream_placed(u, reply);
        u->unheard = s->has_unheard = true;
    }
    stream_send(s, &f);
}

void stream_placed(struct stream_subscription *u, const struct backend_reply *reply)
{
    u->begun = true;
    u->offset = reply->a;
    u->since_ms = reply->b;
}

void stream_heard(struct stream_session *s)
{
    if (!s->has_unheard) return;
    s->has_unheard = false;
    for (unsigned i = 0; i < STREAM_IDS; i++)
        if (s->subscriptions[i]) s->subscriptions[i]->unheard = false;
    stream_read_on(s);
}

/* One that waits for its turn keeps the credit for then, but hears that it was of no use now. */
bool stream_credit(struct stream_session *s, const struct stream_frame *f)
{
    struct stream_subscription *u = s->subscriptions[f->id];
    if (!u) {
        stream_answer(s, f, STREAM_SUBSCRIPTION_DOES_NOT_EXIST);
        return true;
    }
    u->credit += f->credit;
    if (u->turn != TURN_OWN && u->turn != TURN_ACTIVE) stream_answer(s, f, STREAM_PRECONDITION_FAILED);
    read_more(s, f->id);
    return true;
}

void stream_end_subscription(struct stream_session *s, uint8_t id)
{
    const struct stream_subscription *u = s->subscriptions[id];
    stream_unread(s, id);
    if (u->turn != TURN_OWN) s->backend->part(s->backend->self, s->channel, u->from.group, reader_of_id(id), false);
    forget(s, id);
}

bool stream_unsubscribe(struct stream_session *s, const struct stream_frame *f)
{
    const struct stream_subscription *u = s->subscriptions[f->id];
    if (!u) {
        stream_answer(s, f, STREAM_SUBSCRIPTION_DOES_NOT_EXIST);
        return true;
    }
    stream_end_subscription(s, f->id);
    stream_answer(s, f, STREAM_OK);
    return true;
}

void stream_readers_close(struct stream_session *s)
{
    for (unsigned i = 0; i < STREAM_IDS; i++) forget(s, (uint8_t)i);
}

/* --- pieces --- */

static void deliver(struct stream_session *s, uint8_t id, const struct stream_chunk *chunk, struct slice entries,
                    uint64_t next)
{
    struct stream_subscription *u = s->subscriptions[id];
    struct buf *b = &s->output;
    if (!chunk->entries) return;
    size_t start = b->size;
    buf_reserve(b, STREAM_CHUNK_HEAD_SIZE + entries.size + 32);
    buf_put_be32(b, 0);
    buf_put_be16(b, STREAM_DELIVER);
    buf_put_be16(b, s->deliver_version);
    buf_put_u8(b, id);
    if (s->deliver_version >= 2) buf_put_be64(b, next ? next - 1 : 0);
    stream_chunk_put_head(b, chunk);
    buf_put_slice(b, entries);
    buf_set_be32(b, start, (uint32_t)(b->size - start - sizeof(uint32_t)));
    u->credit--;
    u->offset = chunk->offset + chunk->messages;
    u->consumed += chunk->messages;
    s->stats.deliver_no_ack += chunk->messages;
    s->counters.sent_frames++;
}

/* Of the first line, what lies before the wanted offset; a batch stays whole. */
static void cut_front(struct stream_chunk *c, struct slice *entries, uint64_t offset)
{
    struct reader r = reader_of(*entries);
    struct stream_message m;
    if (c->offset >= offset || c->has_batch) return;
    while (c->offset < offset && stream_entry_next(&r, &m)) {
        c->offset++;
        c->entries--;
        c->messages--;
    }
    *entries = slice_of(r.at, reader_left(&r));
    c->size = (uint32_t)entries->size;
    c->crc = (uint32_t)crc32(0, entries->data, c->size);
}

static bool is_wanted(const struct stream_subscription *u, const struct run_line *line)
{
    if (line->ms < u->since_ms || line->first + line->messages <= u->offset) return false;
    if (!u->filter_count || !(line->flags & RUN_FILTERED)) return true;
    if (u->unfiltered && line->flags & RUN_UNVALUED) return true;
    for (unsigned i = 0; i < u->filter_count; i++)
        if (log_filter_may_have(line->filter, u->filters[i])) return true;
    return false;
}

static struct stream_chunk chunk_of(const struct run_line *line)
{
    return (struct stream_chunk){.offset = line->first,
                                 .ms = line->ms,
                                 .epoch = 1,
                                 .messages = line->messages,
                                 .size = line->size,
                                 .crc = line->crc,
                                 .entries = line->entries,
                                 .has_batch = line->flags & RUN_PACKED};
}

/* Neighbours go out together, as far as nothing lies between them. */
static void deliver_lines(struct stream_session *s, uint8_t id, const struct run_piece *p, uint64_t next)
{
    struct stream_subscription *u = s->subscriptions[id];
    struct stream_chunk chunk = {0};
    struct slice entries = {0};
    for (uint32_t i = 0; i < p->lines; i++) {
        struct run_line line = run_piece_line(p, i);
        if (line.ms >= u->since_ms) u->since_ms = 0; /* Later timestamps may step back after a clock correction. */
        if (!is_wanted(u, &line)) continue;
        struct stream_chunk range = chunk_of(&line);
        struct slice bytes = run_piece_entries(p, &line);
        cut_front(&range, &bytes, u->offset);
        if (entries.size && entries.data + entries.size == bytes.data && stream_chunk_join(&chunk, &range)) {
            entries.size += bytes.size;
            continue;
        }
        deliver(s, id, &chunk, entries, next);
        chunk = range;
        entries = bytes;
    }
    deliver(s, id, &chunk, entries, next);
    struct run_line last = run_piece_line(p, p->lines - 1); /* the filters may have left it out: it is behind us, too */
    if (last.first + last.messages > u->offset) u->offset = last.first + last.messages;
}

void stream_piece(struct stream_session *s, uint32_t reader, struct part piece, uint64_t next)
{
    struct run_piece p;
    uint8_t id = (uint8_t)(reader - 1);
    struct stream_subscription *u = s->subscriptions[id];
    if (!u || s->phase != STREAM_RUNNING) return;
    u->asked = false;
    if (run_piece_open(piece, &p) && p.lines) deliver_lines(s, id, &p, next);
    read_more(s, id);
}
