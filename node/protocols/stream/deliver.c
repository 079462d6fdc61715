/* Turns the pieces that are read from a stream into Deliver frames. A subscription keeps its piece until it has had
 * the credit for all of it: every chunk costs one credit. */
#include "base/crc32.h"
#include "node/formats/amqp10/deaths.h"
#include "node/formats/message/table.h"
#include "node/protocols/stream/message.h"
#include "node/protocols/stream/session_internal.h"

/* The size, key, version, subscription id and committed chunk id, and the chunk's header. */
enum { DELIVER_OVERHEAD = 4 + 2 + 2 + 1 + 8 + STREAM_CHUNK_HEAD_SIZE };

/* Consecutive entries of the piece, with the header that describes them. */
struct range {
    struct stream_chunk chunk;
    struct slice entries;
};

/* Other protocols store an empty filter value as a value. */
static bool may_have_unvalued(const struct run_line *line)
{
    uint64_t empty[2] = {0};
    log_filter_add(empty, slice_str(""));
    return (line->flags & RUN_UNVALUED) || log_filter_may_have(line->filter, empty);
}

static bool is_wanted(const struct stream_subscription *u, const struct run_line *line)
{
    if (!u->filter_count || !(line->flags & RUN_FILTERED)) return true;
    if (u->unfiltered && may_have_unvalued(line)) return true;
    for (size_t i = 0; i < u->filter_count; i++)
        if (log_filter_may_have(line->filter, u->filters[i])) return true;
    return false;
}

static struct range range_of(const struct run_piece *piece, const struct run_line *line)
{
    struct stream_chunk chunk = {.offset = line->first,
                                 .ms = line->ms,
                                 .epoch = 1,
                                 .messages = line->flags & RUN_COMPACTED ? line->entries : line->messages,
                                 .size = line->size,
                                 .crc = line->crc,
                                 .entries = line->entries,
                                 .has_batch = line->flags & RUN_PACKED};
    return (struct range){chunk, run_piece_entries(piece, line)};
}

/* Narrows a range to the messages from offset `first` up to `end`, and to `size_max` bytes. A message cannot be split,
 * so one always remains, and a sub-batch remains whole. */
static void narrow(struct range *range, uint64_t first, uint64_t end, size_t size_max)
{
    struct stream_chunk *c = &range->chunk;
    struct reader r = reader_of(range->entries);
    struct stream_message m;
    if (c->has_batch || (first <= c->offset && end >= c->offset + c->messages && c->size <= size_max)) return;
    while (c->offset < first && stream_entry_next(&r, &m)) c->offset++;
    range->entries = slice_of(r.at, 0);
    c->entries = 0;
    while (c->offset + c->entries < end && stream_entry_next(&r, &m)) {
        if (c->entries && range->entries.size + m.entry.size > size_max) break;
        range->entries.size += m.entry.size;
        c->entries++;
    }
    c->messages = c->entries;
    c->size = (uint32_t)range->entries.size;
    c->crc = crc32_add(0, range->entries.data, c->size);
}

static bool join(struct range *range, const struct range *next, size_t size_max)
{
    if (range->entries.data + range->entries.size != next->entries.data) return false;
    if (range->entries.size + next->entries.size > size_max) return false;
    if (!stream_chunk_join(&range->chunk, &next->chunk)) return false;
    range->entries.size += next->entries.size;
    return true;
}

/* Converts the next records of a Kafka batch into `entries`, and advances the subscription. Clients count the offsets
 * within a chunk, so it ends at a gap. */
static struct range take_records(struct stream_subscription *u, const struct run_line *line, size_t size_max,
                                 struct buf *entries)
{
    struct stream_chunk chunk = {.ms = line->ms, .epoch = 1};
    struct log_message m;
    if (size_max > STREAM_CHUNK_BYTES) size_max = STREAM_CHUNK_BYTES;
    while (chunk.entries < UINT16_MAX && stream_reader_peek_record(&u->reader, line, &m)) {
        if (!chunk.entries) chunk.offset = m.offset;
        else if (m.offset == u->committed || entries->size + RUN_ENTRY_HEAD + m.bytes.size > size_max) break;
        if (m.offset != chunk.offset + chunk.entries) break;
        buf_put_be32(entries, (uint32_t)m.bytes.size);
        buf_put_slice(entries, m.bytes);
        chunk.messages = ++chunk.entries;
        u->reader.offset = m.offset + 1;
    }
    if (!chunk.entries) u->reader.offset = line->first + line->messages;
    chunk.size = (uint32_t)entries->size;
    chunk.crc = crc32_add(0, entries->data, chunk.size);
    return (struct range){chunk, buf_slice(entries)};
}

/* Takes the next chunk out of the piece and advances the subscription. The chunk is empty if the rest of the piece is
 * not wanted. Its entries lie in the piece or in `records`.
 *
 * Clients compare chunk ids with the committed chunk id to learn whether they have caught up, so a chunk always begins
 * at that offset. */
static struct range next_chunk(struct stream_subscription *u, size_t size_max, struct buf *records)
{
    struct range range = {0};
    struct run_line line;
    while (stream_reader_peek(&u->reader, &line)) {
        uint64_t line_end = line.first + line.messages;
        if (!is_wanted(u, &line)) {
            u->reader.offset = line_end;
            continue;
        }
        if (line.flags & RUN_KAFKA) return range.chunk.entries ? range : take_records(u, &line, size_max, records);
        uint64_t first = line.first > u->reader.offset ? line.first : u->reader.offset;
        if (range.chunk.entries && first == u->committed) break;
        struct range next = range_of(&u->reader.range, &line);
        uint64_t messages_end = line.first + next.chunk.messages;
        if (first >= messages_end) { /* The rest of the line is a gap. */
            u->reader.offset = line_end;
            continue;
        }
        narrow(&next, first, u->committed > first ? u->committed : line_end, size_max);
        if (!range.chunk.entries) range = next;
        else if (!join(&range, &next, size_max)) break;
        u->reader.offset = next.chunk.offset + next.chunk.messages;
        if (next.chunk.entries && u->reader.offset < messages_end) break;
        u->reader.offset = line_end;
    }
    return range;
}

/* Whether the client's library fails on a message with the array of maps in x-opt-deaths. */
static bool needs_json_deaths(const struct stream_session *s)
{
    struct slice platform;
    return amqp_table_find_string(buf_slice(&s->client_properties), "platform", &platform) &&
           (slice_is(platform, "javascript") || slice_is(platform, "Golang") || slice_is(platform, ".NET"));
}

/* Copies the entries to `converted`, with their dead-letter histories as JSON, and points the range to the copy. */
static void convert_deaths(struct range *range, struct buf *converted)
{
    struct reader r = reader_of(range->entries);
    struct stream_message m;
    if (range->chunk.has_batch) return; /* Only stream clients publish sub-batches, and they may be compressed. */
    while (stream_entry_next(&r, &m)) {
        size_t at = converted->size;
        buf_put_be32(converted, 0);
        amqp10_put_with_json_deaths(converted, m.bytes);
        buf_set_be32(converted, at, (uint32_t)(converted->size - at - sizeof(uint32_t)));
    }
    range->entries = buf_slice(converted);
    range->chunk.size = (uint32_t)converted->size;
    range->chunk.crc = crc32_add(0, converted->data, range->chunk.size);
}

static void send_chunk(struct stream_session *s, uint8_t id, const struct range *range)
{
    struct stream_subscription *u = s->subscriptions[id];
    struct buf *b = &s->conn.output;
    size_t start = b->size;
    buf_put_be32(b, 0);
    buf_put_be16(b, STREAM_DELIVER);
    buf_put_be16(b, s->deliver_version);
    buf_put_u8(b, id);
    if (s->deliver_version >= 2) buf_put_be64(b, u->committed);
    stream_chunk_put_head(b, &range->chunk);
    buf_set_be32(b, start, (uint32_t)(b->size + range->entries.size - start - sizeof(uint32_t)));
    /* A chunk that fits below the high water mark is bounded by it. */
    if (conn_is_large(range->entries) && range->entries.size > conn_high_water(&s->conn))
        conn_put_body(
            &s->conn, 0,
            output_hold_create(&s->conn.session.account, range->entries, u->reader.range.bytes.blob));
    else buf_put_slice(b, range->entries);
    u->credit--;
    u->consumed += range->chunk.messages;
    s->stats.deliver_no_ack += range->chunk.messages;
    s->conn.sent_frames++;
    s->backend->count_reads(s->backend->self, u->from.queue,
                            &(struct backend_reads){.deliver_no_ack = range->chunk.messages});
}

static bool can_deliver(const struct stream_session *s, const struct stream_subscription *u)
{
    return u->credit > 0 && conn_output_size(&s->conn) < conn_high_water(&s->conn);
}

void stream_deliver(struct stream_session *s, uint8_t id)
{
    struct stream_subscription *u = s->subscriptions[id];
    if (!u || !u->reader.has_begun || u->unheard) return;
    size_t size_max = s->frame_max > DELIVER_OVERHEAD ? s->frame_max - DELIVER_OVERHEAD : 0;
    while (stream_reader_refill(&u->reader, can_deliver(s, u)) && can_deliver(s, u)) {
        struct buf converted = {0};
        size_t room = u->converts_deaths ? size_max / AMQP10_JSON_DEATHS_GROWTH : size_max;
        struct range range = next_chunk(u, room, &converted);
        if (u->converts_deaths && !converted.size) convert_deaths(&range, &converted);
        if (range.chunk.entries) send_chunk(s, id, &range);
        buf_close(&converted);
    }
}

void stream_deliver_all(struct stream_session *s)
{
    /* Whoever comes first may fill the output, so the subscriptions take turns at being first. */
    uint8_t first = s->next_to_deliver;
    for (unsigned i = 0; i < STREAM_IDS && s->conn.phase == CONN_RUNNING; i++) {
        uint8_t id = (uint8_t)(first + i);
        if (conn_output_size(&s->conn) >= conn_high_water(&s->conn)) {
            s->next_to_deliver = id;
            return;
        }
        stream_deliver(s, id);
    }
}

void stream_piece(struct stream_session *s, uint8_t id, struct part bytes, uint64_t committed)
{
    struct stream_subscription *u = s->subscriptions[id];
    if (!u || s->conn.phase != CONN_RUNNING) return;
    stream_reader_receive(&u->reader, bytes);
    u->committed = committed;
    u->converts_deaths = u->reader.range.lines && needs_json_deaths(s) && amqp10_may_have_deaths(part_slice(bytes));
    stream_deliver(s, id);
}
