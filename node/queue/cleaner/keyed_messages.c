#include "node/queue/cleaner/keyed_messages.h"

#include "node/formats/message/properties.h"
#include "node/queue/content/kafka_convert.h"

/* A batch that cannot be opened has a message left that is never read. */
static void open_records(struct keyed_messages *r, struct slice bytes)
{
    struct reader batches = reader_of(bytes);
    struct kafka_batch batch;
    r->records = (struct kafka_records){0};
    r->left = 1;
    if (!kafka_batch_next(&batches, &batch) || (uint64_t)batch.base_offset != r->line.first ||
        batch.span != r->line.messages)
        return;
    kafka_records_open(&r->records, &batch, &r->plain);
    r->attributes = batch.attributes;
    r->plain_size = reader_left(&r->records.rest);
    r->left = batch.count;
}

static bool open_sub_batch(struct keyed_messages *r)
{
    struct run_entry entry;
    if (!run_entry_next(&r->entries.entries, &entry) || entry.messages != r->line.messages) return false;
    if (entry.compression) {
        buf_clear(&r->plain);
        bool is_valid =
            kafka_decompress(entry.compression, entry.bytes, KAFKA_BATCH_PLAIN_MAX, &r->plain) == KAFKA_DECOMPRESSED;
        r->plain_size = r->plain.size;
        if (!is_valid) return false;
        entry.bytes = buf_slice(&r->plain);
    }
    struct reader messages = r->entries.packed = reader_of(entry.bytes);
    for (uint32_t i = 0; i < entry.messages; i++) reader_bytes(&messages, reader_be32(&messages));
    r->left = entry.messages;
    return !messages.failed && !reader_left(&messages);
}

bool keyed_messages_open(struct keyed_messages *r, const struct run_piece *piece, const struct run_line *line)
{
    r->line = *line;
    r->plain_size = line->size;
    if (line->flags & RUN_KAFKA) {
        open_records(r, run_piece_entries(piece, line));
        return true;
    }
    log_line_close(&r->entries);
    log_line_open(&r->entries, piece, line);
    r->left = line->entries;
    return !(line->flags & RUN_PACKED) || open_sub_batch(r);
}

bool keyed_messages_next(struct keyed_messages *r, struct log_message *m)
{
    if (!r->left) return false;
    if (r->line.flags & RUN_KAFKA) {
        if (!kafka_records_next(&r->records, &r->record)) return false;
        *m = (struct log_message){.offset = (uint64_t)r->record.offset, .record = &r->record};
    } else if (!log_line_next(&r->entries, m) || m->offset - r->line.first >= r->line.messages) {
        return false;
    }
    r->left--;
    return true;
}

bool keyed_messages_are_complete(const struct keyed_messages *r)
{
    return !r->left;
}

static struct slice key_of_record(const struct kafka_record *record, struct slice header)
{
    struct slice key = {0};
    if (!header.size || slice_is(header, KAFKA_HEADER_KEY)) return record->key;
    struct reader headers = reader_of(record->headers);
    for (struct slice name, value; kafka_header_next(&headers, &name, &value);)
        if (slice_equal(name, header)) key = value;
    return key;
}

/* Without a header name, the key is the one that Kafka's consumers see. */
struct message_identity keyed_messages_identify(struct keyed_messages *r, const struct log_message *m,
                                                struct slice header)
{
    if (m->record) return (struct message_identity){key_of_record(m->record, header), !m->record->value.data};
    struct message_identity identity = {0};
    struct content content;
    struct amqp_properties properties;
    struct table_value value;
    struct slice name;
    log_message_read(m, (struct slice){0}, &r->content, &content);
    if (amqp_properties_decode(content.properties, &properties)) return identity;
    for (struct reader table = reader_of(properties.headers); table_next(&table, &name, &value);) {
        if (slice_is(name, KAFKA_HEADER_KEY) && (value.type == 'S' || value.type == 'x')) identity.key = value.bytes;
        if (slice_is(name, KAFKA_HEADER_TOMBSTONE) && !content.body.size)
            identity.is_tombstone |= slice_is(message_key_of_value(&value, &r->digits), "true");
    }
    if (header.size) identity.key = message_key_find(header, content.routing_key, content.properties, &r->digits);
    return identity;
}

void keyed_messages_close(struct keyed_messages *r)
{
    log_line_close(&r->entries);
    buf_close(&r->plain);
    buf_close(&r->content);
}
