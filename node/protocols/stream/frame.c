#include "node/protocols/stream/frame_internal.h"

enum { SIZE_BYTES = 4, FRAME_MIN = 4 /* key and version */, ANSWER_BIT = 0x8000, NO_TEXT = UINT16_MAX };

static struct slice read_text(struct reader *r)
{
    uint16_t size = reader_be16(r);
    return size == NO_TEXT ? slice_of(NULL, 0) : reader_bytes(r, size);
}

static struct slice read_bytes(struct reader *r)
{
    int32_t size = (int32_t)reader_be32(r);
    if (size >= 0) return reader_bytes(r, (size_t)size);
    if (size != -1) reader_fail(r);
    return slice_of(NULL, 0);
}

static struct stream_list read_list(struct reader *r, enum stream_shape shape)
{
    struct stream_item item;
    uint32_t count = reader_be32(r);
    const uint8_t *start = r->at;
    for (uint32_t i = 0; i < count; i++) {
        if (!stream_item_next(r, shape, &item)) {
            reader_fail(r);
            return (struct stream_list){0};
        }
    }
    return (struct stream_list){count, slice_of(start, (size_t)(r->at - start))};
}

/* RabbitMQ ignores the count of a frame's last list and reads items up to the end, so clients may get it wrong. */
static struct stream_list read_last_list(struct reader *r, enum stream_shape shape)
{
    struct stream_item item;
    struct stream_list list = {0};
    reader_be32(r);
    list.items = slice_of(r->at, reader_left(r));
    while (stream_item_next(r, shape, &item)) list.count++;
    return r->failed ? (struct stream_list){0} : list;
}

bool stream_item_next(struct reader *r, enum stream_shape shape, struct stream_item *item)
{
    if (!reader_left(r)) return false;
    *item = (struct stream_item){0};
    switch (shape) {
    case STREAM_TEXTS:
        item->text = read_text(r);
        break;
    case STREAM_PAIRS:
        item->text = read_text(r);
        item->value = read_text(r);
        break;
    case STREAM_NUMBERS:
        item->number = reader_be64(r);
        break;
    case STREAM_FAILURES:
        item->number = reader_be64(r);
        item->code = reader_be16(r);
        break;
    case STREAM_VERSIONS:
        item->key = reader_be16(r);
        item->number = reader_be16(r);
        item->code = reader_be16(r);
        break;
    case STREAM_FIGURES:
        item->text = read_text(r);
        item->number = reader_be64(r);
        break;
    case STREAM_BROKERS:
        item->key = reader_be16(r);
        item->text = read_text(r);
        item->number = reader_be32(r);
        break;
    case STREAM_STREAMS:
        item->text = read_text(r);
        item->code = reader_be16(r);
        item->key = reader_be16(r);
        item->refs = read_list(r, STREAM_REFS);
        break;
    case STREAM_REFS:
        item->key = reader_be16(r);
        break;
    }
    return !r->failed;
}

static void put_text(struct buf *b, struct slice text)
{
    CHECK(text.size < NO_TEXT);
    buf_put_be16(b, (uint16_t)text.size);
    buf_put_slice(b, text);
}

static void put_list(struct buf *b, const struct stream_list *list)
{
    buf_put_be32(b, list->count);
    buf_put_slice(b, list->items);
}

void stream_item_put(struct buf *b, enum stream_shape shape, const struct stream_item *item)
{
    switch (shape) {
    case STREAM_TEXTS:
        put_text(b, item->text);
        break;
    case STREAM_PAIRS:
        put_text(b, item->text);
        put_text(b, item->value);
        break;
    case STREAM_NUMBERS:
        buf_put_be64(b, item->number);
        break;
    case STREAM_FAILURES:
        buf_put_be64(b, item->number);
        buf_put_be16(b, item->code);
        break;
    case STREAM_VERSIONS:
        buf_put_be16(b, item->key);
        buf_put_be16(b, (uint16_t)item->number);
        buf_put_be16(b, item->code);
        break;
    case STREAM_FIGURES:
        put_text(b, item->text);
        buf_put_be64(b, item->number);
        break;
    case STREAM_BROKERS:
        buf_put_be16(b, item->key);
        put_text(b, item->text);
        buf_put_be32(b, (uint32_t)item->number);
        break;
    case STREAM_STREAMS:
        put_text(b, item->text);
        buf_put_be16(b, item->code);
        buf_put_be16(b, item->key);
        put_list(b, &item->refs);
        break;
    case STREAM_REFS:
        buf_put_be16(b, item->key);
        break;
    }
}

bool stream_pair_find(const struct stream_list *pairs, const char *key, struct slice *value)
{
    struct reader r = reader_of(pairs->items);
    struct stream_item item;
    bool found = false;
    while (stream_item_next(&r, STREAM_PAIRS, &item)) {
        if (!slice_is(item.text, key)) continue;
        *value = item.value;
        found = true;
    }
    return found;
}

enum stream_parse stream_frame_cut(struct slice input, uint32_t frame_max, size_t *size)
{
    struct reader r = reader_of(input);
    if (input.size < SIZE_BYTES) return STREAM_PARSE_MORE;
    uint32_t payload = reader_be32(&r);
    if (payload < FRAME_MIN) return STREAM_PARSE_BAD_SIZE;
    if (frame_max && payload > frame_max) return STREAM_PARSE_TOO_LARGE;
    *size = SIZE_BYTES + (size_t)payload;
    return input.size < *size ? STREAM_PARSE_MORE : STREAM_PARSE_DONE;
}

static void read_offset(struct reader *r, struct stream_offset *offset)
{
    offset->type = reader_be16(r);
    offset->value = offset->type == STREAM_OFFSET_AT || offset->type == STREAM_OFFSET_TIME ? reader_be64(r) : 0;
    if (offset->type > STREAM_OFFSET_TIME) reader_fail(r);
}

static void read_field(struct reader *r, const struct stream_field *field, struct stream_frame *f)
{
    void *at = (char *)f + field->offset;
    switch (field->type) {
    case FIELD_U8:
        *(uint8_t *)at = reader_u8(r);
        break;
    case FIELD_U16:
        *(uint16_t *)at = reader_be16(r);
        break;
    case FIELD_U32:
        *(uint32_t *)at = reader_be32(r);
        break;
    case FIELD_U64:
        *(uint64_t *)at = reader_be64(r);
        break;
    case FIELD_TEXT:
        *(struct slice *)at = read_text(r);
        break;
    case FIELD_BYTES:
        *(struct slice *)at = read_bytes(r);
        break;
    case FIELD_REST:
        *(struct slice *)at = reader_bytes(r, reader_left(r));
        break;
    case FIELD_OFFSET:
        read_offset(r, at);
        break;
    case FIELD_OFFSET_PADDED:
        if (reader_left(r) || f->code == STREAM_OK) read_offset(r, at);
        reader_bytes(r, reader_left(r));
        break;
    case FIELD_LIST_MAYBE:
        if (reader_left(r) >= sizeof(uint32_t)) *(struct stream_list *)at = read_last_list(r, field->shape);
        else reader_bytes(r, reader_left(r));
        break;
    case FIELD_LIST_LAST:
        *(struct stream_list *)at = read_last_list(r, field->shape);
        break;
    case FIELD_LIST:
        *(struct stream_list *)at = read_list(r, field->shape);
        break;
    default:
        UNREACHABLE();
    }
}

static void read_fields(struct reader *r, const struct stream_field *fields, struct stream_frame *f)
{
    for (unsigned i = 0; i < FIELDS_MAX && fields[i].type != FIELD_END; i++)
        if (fields[i].since <= f->version) read_field(r, &fields[i], f);
}

static bool has_fields(const struct stream_command *c, const struct stream_frame *f)
{
    return c->flags & (COMMAND_ALWAYS_FIELDS | COMMAND_BARE_ANSWER | COMMAND_CODELESS) || f->code == STREAM_OK;
}

enum stream_parse stream_frame_read(struct slice frame, struct stream_frame *f)
{
    struct reader r = reader_of(frame);
    *f = (struct stream_frame){0};
    reader_be32(&r);
    uint16_t key = reader_be16(&r);
    f->key = key & (uint16_t)~ANSWER_BIT;
    f->answer = key & ANSWER_BIT;
    f->version = reader_be16(&r);
    const struct stream_command *c = stream_command_describe(f->key);
    bool correlated = !c || !(c->flags & (f->answer ? COMMAND_BARE_ANSWER : COMMAND_UNCORRELATED));
    if (correlated && (c || reader_left(&r) >= sizeof f->correlation)) f->correlation = reader_be32(&r);
    if (!c || !f->version || f->version > c->version || !(c->flags & (f->answer ? COMMAND_ANSWERED : COMMAND_ASKED)))
        return STREAM_PARSE_UNKNOWN;
    if (f->answer && !(c->flags & (COMMAND_BARE_ANSWER | COMMAND_CODELESS))) f->code = reader_be16(&r);
    if (!f->answer) read_fields(&r, c->question, f);
    else if (has_fields(c, f)) read_fields(&r, c->answer, f);
    return r.failed || reader_left(&r) ? STREAM_PARSE_BAD_FIELDS : STREAM_PARSE_DONE;
}

static void put_field(struct buf *b, const struct stream_field *field, const struct stream_frame *f)
{
    const void *at = (const char *)f + field->offset;
    const struct slice *bytes = at;
    const struct stream_offset *offset = at;
    switch (field->type) {
    case FIELD_U8:
        buf_put_u8(b, *(const uint8_t *)at);
        break;
    case FIELD_U16:
        buf_put_be16(b, *(const uint16_t *)at);
        break;
    case FIELD_U32:
        buf_put_be32(b, *(const uint32_t *)at);
        break;
    case FIELD_U64:
        buf_put_be64(b, *(const uint64_t *)at);
        break;
    case FIELD_TEXT:
        put_text(b, *bytes);
        break;
    case FIELD_BYTES:
        buf_put_be32(b, (uint32_t)bytes->size);
        buf_put_slice(b, *bytes);
        break;
    case FIELD_REST:
        buf_put_slice(b, *bytes);
        break;
    case FIELD_OFFSET:
    case FIELD_OFFSET_PADDED:
        buf_put_be16(b, offset->type);
        if (offset->type >= STREAM_OFFSET_AT) buf_put_be64(b, offset->value);
        break;
    case FIELD_LIST:
    case FIELD_LIST_LAST:
    case FIELD_LIST_MAYBE:
        put_list(b, at);
        break;
    default:
        UNREACHABLE();
    }
}

void stream_frame_put(struct buf *b, const struct stream_frame *f)
{
    const struct stream_command *c = stream_command_describe(f->key);
    CHECK(c && c->flags & (f->answer ? COMMAND_ANSWERED : COMMAND_ASKED));
    uint16_t version = f->version ? f->version : 1;
    size_t start = b->size;
    buf_put_be32(b, 0);
    buf_put_be16(b, f->key | (f->answer ? ANSWER_BIT : 0));
    buf_put_be16(b, version);
    if (!(c->flags & (f->answer ? COMMAND_BARE_ANSWER : COMMAND_UNCORRELATED))) buf_put_be32(b, f->correlation);
    if (f->answer && !(c->flags & (COMMAND_BARE_ANSWER | COMMAND_CODELESS))) buf_put_be16(b, f->code);
    const struct stream_field *fields = f->answer ? c->answer : c->question;
    for (unsigned i = 0; i < FIELDS_MAX && fields[i].type != FIELD_END; i++)
        if (fields[i].since <= version && (!f->answer || has_fields(c, f))) put_field(b, &fields[i], f);
    CHECK(b->size - start - SIZE_BYTES <= UINT32_MAX);
    buf_set_be32(b, start, (uint32_t)(b->size - start - SIZE_BYTES));
}
