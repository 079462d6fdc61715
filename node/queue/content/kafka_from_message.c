/* Presents the messages of a stream as Kafka's record batches. */
#include <float.h>
#include <stdio.h>
#include <stdlib.h>

#include "node/formats/amqp10/content_internal.h"
#include "node/formats/message/table.h"
#include "node/queue/content/kafka_convert.h"
#include "node/queue/content/log_line.h"

enum {
    BATCH_BYTES = 256 << 10,   /* A batch ends with the record that exceeds this. */
    HEADER_BYTES_MAX = 1 << 20 /* For one record. Text can be several times as large as the values. */
};

struct conversion {
    struct kafka_batch_builder builder;
    struct kafka_record record;
    struct buf content, headers, text;
    int64_t timestamp;
    uint64_t next; /* The offset of the next record. */
};

static struct slice not_null(struct slice bytes)
{
    return bytes.data ? bytes : slice_str("");
}

static void add_header(struct conversion *c, struct slice name, struct slice value)
{
    kafka_header_put(&c->headers, name, value);
    c->record.header_count++;
}

static void add_record(struct conversion *c)
{
    struct buf *out = c->builder.out;
    c->record.timestamp = c->timestamp;
    c->record.headers = buf_slice(&c->headers);
    kafka_batch_add(&c->builder, &c->record);
    c->record = (struct kafka_record){0};
    buf_clear(&c->headers);
    c->next++;
    if (out->size - c->builder.start <= BATCH_BYTES) return;
    kafka_batch_end(&c->builder);
    kafka_batch_begin(&c->builder, out, (int64_t)c->next);
}

/* Uses the fewest digits that give the same number again. */
static void put_real(struct buf *text, const struct amqp_value *v)
{
    char digits[sizeof "-1.2345678901234567e-308"];
    for (int count = v->type == 'f' ? FLT_DIG : DBL_DIG; count <= DBL_DECIMAL_DIG; count++) {
        snprintf(digits, sizeof digits, "%.*g", count, v->real);
        if ((v->type == 'f' ? strtof(digits, NULL) : strtod(digits, NULL)) == v->real) break;
    }
    buf_put_slice(text, slice_str(digits));
}

/* The result borrows from the value or from c->text. */
static struct slice bytes_of(struct conversion *c, const struct amqp_value *v)
{
    if (v->type == 'V') return (struct slice){0};
    if (v->type == 'S' || v->type == 'x') return not_null(v->bytes);
    buf_clear(&c->text);
    if (v->type == 'f' || v->type == 'd') put_real(&c->text, v);
    else amqp_value_print(&c->text, v);
    return buf_slice(&c->text);
}

static void add_table(struct conversion *c, struct slice table)
{
    struct reader r = reader_of(table);
    struct amqp_value v, omitted = {.type = 'l'};
    struct slice name;
    for (const uint8_t *start = r.at; amqp_table_next(&r, &name, &v); start = r.at) {
        if (slice_is(name, KAFKA_HEADER_KEY) && (v.type == 'S' || v.type == 'x')) c->record.key = not_null(v.bytes);
        else if (slice_is(name, KAFKA_HEADER_TOMBSTONE) && !c->record.value.size && slice_is(bytes_of(c, &v), "true"))
            c->record.value.data = NULL;
        else if (c->headers.size + (size_t)(r.at - start) > HEADER_BYTES_MAX) omitted.integer++;
        else add_header(c, name, bytes_of(c, &v));
    }
    if (omitted.integer) add_header(c, slice_str(KAFKA_HEADER_OMITTED), bytes_of(c, &omitted));
}

/* A header of the same name takes precedence. */
static void add_properties(struct conversion *c, const struct content *content, const struct amqp_properties *p)
{
    struct amqp_value v = {.type = p->flags & AMQP_HAS_TIMESTAMP ? 'T' : 'V', .integer = (int64_t)p->timestamp};
    const struct {
        const char *name;
        struct slice value;
    } properties[] = {
        {ANNOTATION_EXCHANGE, content->exchange},
        {ANNOTATION_ROUTING_KEY, content->exchange.size ? content->routing_key : (struct slice){0}},
        {"content-type", p->content_type},
        {"content-encoding", p->content_encoding},
        {"message-id", p->message_id},
        {"correlation-id", p->correlation_id},
        {"reply-to", p->reply_to},
        {"type", p->type},
        {"user-id", p->user_id},
        {"app-id", p->app_id},
        {"timestamp", bytes_of(c, &v)},
    };
    for (size_t i = 0; i < sizeof properties / sizeof *properties; i++)
        if (properties[i].value.size && !amqp_table_find(p->headers, properties[i].name, &v))
            add_header(c, slice_str(properties[i].name), properties[i].value);
}

/* Many AMQP 1.0 clients send text or bytes as a value section. Returns false for any other body. */
static bool unwrap_value(struct slice *body)
{
    struct reader r = reader_of(*body);
    struct amqp10_value v;
    if (!amqp10_next(&r, &v) || reader_left(&r) || amqp10_section_of(&v) != AMQP10_ONE_VALUE) return false;
    if (v.described_twice || (v.type != AMQP10_STRING && v.type != AMQP10_BINARY && v.type != AMQP10_NULL))
        return false;
    *body = v.type == AMQP10_NULL ? (struct slice){0} : not_null(v.bytes);
    return true;
}

static void add_message(struct conversion *c, const struct log_message *message)
{
    struct content content;
    struct amqp_properties p = {0};
    log_message_read(message, (struct slice){0}, &c->content, &content);
    if (amqp_properties_decode(content.properties, &p)) p = (struct amqp_properties){0};
    c->record.value = not_null(content.body);
    if (slice_is(p.type, ENCODED_BODY_TYPE) && unwrap_value(&c->record.value)) p.type.size = 0;
    add_table(c, p.headers);
    add_properties(c, &content, &p);
    add_record(c);
}

/* Kafka's clients would pass a gap in the offsets without telling the application. */
static void add_placeholders(struct conversion *c, uint64_t end)
{
    while (c->next < end) {
        c->record.value = slice_str("");
        add_header(c, slice_str(KAFKA_HEADER_UNREADABLE), slice_str("compressed"));
        add_record(c);
    }
}

/* Some clients fail on a response without a record that they want, or ask for the same batch forever. */
static bool has_record_from(struct slice bytes, uint64_t offset)
{
    struct reader r = reader_of(bytes);
    struct kafka_batch batch;
    struct kafka_records records;
    struct kafka_record record;
    struct buf scratch = {0};
    if (!kafka_batch_next(&r, &batch)) return true; /* The client reports it. */
    if (!batch.count || offset < (uint64_t)batch.base_offset + batch.count) return batch.count;
    bool is_found = !kafka_records_open(&records, &batch, &scratch);
    while (!is_found && kafka_records_next(&records, &record)) is_found = (uint64_t)record.offset >= offset;
    buf_close(&scratch);
    return is_found;
}

void kafka_put_line(struct buf *out, const struct run_piece *piece, const struct run_line *line, uint64_t from_offset)
{
    if (line->flags & RUN_KAFKA) {
        struct slice batch = run_piece_entries(piece, line);
        if (!(line->flags & RUN_COMPACTED) || has_record_from(batch, from_offset)) buf_put_slice(out, batch);
        return;
    }
    struct conversion c = {.timestamp = (int64_t)line->ms,
                           .next = from_offset > line->first ? from_offset : line->first};
    uint64_t end = line->first + (line->flags & RUN_COMPACTED ? line->entries : line->messages);
    struct log_line_reader messages;
    struct log_message message;
    kafka_batch_begin(&c.builder, out, (int64_t)c.next);
    log_line_open(&messages, piece, line);
    while (log_line_next(&messages, &message) && message.offset < end) {
        add_placeholders(&c, message.offset);
        if (message.offset == c.next) add_message(&c, &message);
    }
    add_placeholders(&c, end);
    kafka_batch_end(&c.builder);
    log_line_close(&messages);
    buf_close(&c.content);
    buf_close(&c.headers);
    buf_close(&c.text);
}
