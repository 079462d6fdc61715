#include "node/formats/amqp10/performative.h"

#include "node/formats/amqp10/composite.h"
#include "node/formats/amqp10/types.h"

enum { CODE_SYMBOL_8 = 0xa3, CODE_ARRAY_8 = 0xe0 };

/* --- Reading --- */

static uint64_t largest_of(uint8_t kind)
{
    if (kind == AMQP10_FIELD_U8 || kind == AMQP10_FIELD_OPTIONAL_U8) return UINT8_MAX;
    if (kind == AMQP10_FIELD_U16 || kind == AMQP10_FIELD_OPTIONAL_U16) return UINT16_MAX;
    return kind == AMQP10_FIELD_U64 ? UINT64_MAX : UINT32_MAX;
}

static void store_number(uint8_t kind, void *member, uint64_t number)
{
    if (kind == AMQP10_FIELD_U8) *(uint8_t *)member = (uint8_t)number;
    else if (kind == AMQP10_FIELD_U16) *(uint16_t *)member = (uint16_t)number;
    else if (kind == AMQP10_FIELD_U32) *(uint32_t *)member = (uint32_t)number;
    else if (kind == AMQP10_FIELD_U64) *(uint64_t *)member = number;
    else *(struct amqp10_optional *)member = amqp10_some((uint32_t)number);
}

/* Clients mix up strings with symbols, and the widths of numbers, so either is accepted. */
static bool read_field(uint8_t kind, const struct amqp10_value *v, struct slice encoded, void *member)
{
    switch (kind) {
    case AMQP10_FIELD_BOOLEAN:
        if (v->type != AMQP10_BOOLEAN) return false;
        *(bool *)member = v->boolean;
        return true;
    case AMQP10_FIELD_BINARY:
    case AMQP10_FIELD_STRING:
    case AMQP10_FIELD_SYMBOL:
        if (kind == AMQP10_FIELD_BINARY ? v->type != AMQP10_BINARY : !amqp10_is_text(v)) return false;
        *(struct slice *)member = v->bytes;
        return true;
    case AMQP10_FIELD_MAP:
    case AMQP10_FIELD_ENCODED:
        *(struct slice *)member = encoded;
        return (kind == AMQP10_FIELD_ENCODED || v->type == AMQP10_MAP) && amqp10_is_valid(encoded);
    default:
        if (v->type < AMQP10_UBYTE || v->type > AMQP10_ULONG || v->number > largest_of(kind)) return false;
        store_number(kind, member, v->number);
        return true;
    }
}

/* Fills the zeroed struct `fields` from the next value of `r`. Returns its code, or 0 if it is not a valid value of one
 * of `types`. Fields beyond those of the standard are ignored. */
static uint8_t read_composite(struct reader *r, const struct amqp10_composite *types, void *fields)
{
    struct amqp10_value list, v;
    if (!amqp10_next(r, &list) || !list.described || list.described_twice || list.type != AMQP10_LIST) return 0;
    const struct amqp10_composite *type = types;
    while (type->code && (list.symbol.data ? !slice_is(list.symbol, type->symbol) : list.descriptor != type->code))
        type++;
    struct reader items = list.count ? reader_of(list.bytes) : (struct reader){0};
    for (size_t i = 0; i < type->field_count; i++) {
        const struct amqp10_field *field = &type->fields[i];
        void *member = (uint8_t *)fields + field->offset;
        const uint8_t *start = items.at;
        if (i < list.count && !amqp10_next(&items, &v)) return 0;
        if (i < list.count && v.type != AMQP10_NULL) {
            if (!read_field(field->kind, &v, slice_of(start, (size_t)(items.at - start)), member)) return 0;
        } else if (field->mandatory) {
            return 0;
        } else if (field->absent) {
            store_number(field->kind, member, field->absent);
        }
    }
    return type->code;
}

bool amqp10_performative_read(struct slice *bytes, struct amqp10_performative *performative)
{
    struct reader r = reader_of(*bytes);
    memset(performative, 0, sizeof *performative);
    performative->code = read_composite(&r, amqp10_performatives, &performative->open);
    if (performative->code) *bytes = slice_of(r.at, reader_left(&r));
    return performative->code != 0;
}

static bool read_encoded(struct slice encoded, const struct amqp10_composite *types, void *fields, uint8_t *code)
{
    if (!encoded.size) return true;
    struct reader r = reader_of(encoded);
    *code = read_composite(&r, types, fields);
    return *code != 0;
}

bool amqp10_terminus_read(struct slice encoded, struct amqp10_terminus *terminus)
{
    *terminus = (struct amqp10_terminus){0};
    return read_encoded(encoded, amqp10_termini, terminus, &terminus->code);
}

bool amqp10_error_read(struct slice encoded, struct amqp10_error *error)
{
    uint8_t code;
    *error = (struct amqp10_error){0};
    return read_encoded(encoded, amqp10_errors, error, &code);
}

bool amqp10_state_read(struct slice encoded, struct amqp10_state *state)
{
    *state = (struct amqp10_state){0};
    return read_encoded(encoded, amqp10_states, state, &state->code);
}

/* --- Writing --- */

/* Returns false if the field may be left out at the end of its list. */
static bool is_present(const struct amqp10_field *field, const void *member)
{
    if (field->kind >= AMQP10_FIELD_BINARY) return ((const struct slice *)member)->data != NULL;
    if (field->kind >= AMQP10_FIELD_OPTIONAL_U8) return ((const struct amqp10_optional *)member)->present;
    if (field->mandatory) return true;
    if (field->kind == AMQP10_FIELD_U64) return *(const uint64_t *)member != 0;
    return field->kind != AMQP10_FIELD_BOOLEAN || *(const bool *)member;
}

static void put_field(struct buf *out, uint8_t kind, const void *member)
{
    const struct amqp10_optional *optional = member;
    const struct slice *bytes = member;
    if (kind == AMQP10_FIELD_BOOLEAN) amqp10_put_boolean(out, *(const bool *)member);
    else if (kind == AMQP10_FIELD_U8) amqp10_put_ubyte(out, *(const uint8_t *)member);
    else if (kind == AMQP10_FIELD_U16) amqp10_put_ushort(out, *(const uint16_t *)member);
    else if (kind == AMQP10_FIELD_U32) amqp10_put_uint(out, *(const uint32_t *)member);
    else if (kind == AMQP10_FIELD_U64) amqp10_put_ulong(out, *(const uint64_t *)member);
    else if (kind == AMQP10_FIELD_OPTIONAL_U8) amqp10_put_ubyte(out, (uint8_t)optional->value);
    else if (kind == AMQP10_FIELD_OPTIONAL_U16) amqp10_put_ushort(out, (uint16_t)optional->value);
    else if (kind == AMQP10_FIELD_OPTIONAL_U32) amqp10_put_uint(out, optional->value);
    else if (kind == AMQP10_FIELD_BINARY) amqp10_put_binary(out, *bytes);
    else if (kind == AMQP10_FIELD_STRING) amqp10_put_string(out, *bytes);
    else if (kind == AMQP10_FIELD_SYMBOL) amqp10_put_symbol(out, *bytes);
    else if (bytes->size) buf_put_slice(out, *bytes);
    else amqp10_put_null(out);
}

static void put_composite(struct buf *out, const struct amqp10_composite *type, uint8_t code, const void *fields)
{
    while (type->code && type->code != code) type++;
    CHECK(type->code);
    size_t count = type->field_count;
    while (count && !is_present(&type->fields[count - 1], (const uint8_t *)fields + type->fields[count - 1].offset))
        count--;
    amqp10_put_descriptor(out, code);
    size_t list = amqp10_open_list(out);
    for (size_t i = 0; i < count; i++) {
        const struct amqp10_field *field = &type->fields[i];
        const void *member = (const uint8_t *)fields + field->offset;
        if (field->kind == AMQP10_FIELD_BOOLEAN || is_present(field, member)) put_field(out, field->kind, member);
        else amqp10_put_null(out);
    }
    amqp10_close(out, list, (uint32_t)count);
}

void amqp10_performative_put(struct buf *out, const struct amqp10_performative *performative)
{
    put_composite(out, amqp10_performatives, performative->code, &performative->open);
}

void amqp10_terminus_put(struct buf *out, const struct amqp10_terminus *terminus)
{
    put_composite(out, amqp10_termini, terminus->code, terminus);
}

void amqp10_error_put(struct buf *out, const struct amqp10_error *error)
{
    put_composite(out, amqp10_errors, AMQP10_ERROR, error);
}

void amqp10_state_put(struct buf *out, const struct amqp10_state *state)
{
    put_composite(out, amqp10_states, state->code, state);
}

/* --- Capabilities and maps --- */

static bool decode(struct slice encoded, struct amqp10_value *v)
{
    if (!encoded.size) return false;
    struct reader r = reader_of(encoded);
    return amqp10_next(&r, v);
}

bool amqp10_symbols_have(struct slice encoded, const char *name)
{
    struct amqp10_value v, item;
    struct amqp10_array array;
    if (!decode(encoded, &v)) return false;
    if (amqp10_is_text(&v)) return slice_is(v.bytes, name);
    if (v.type != AMQP10_ARRAY || !amqp10_array_open(&v, &array)) return false;
    while (amqp10_array_next(&array, &item))
        if (amqp10_is_text(&item) && slice_is(item.bytes, name)) return true;
    return false;
}

void amqp10_symbols_put(struct buf *out, const char *const *names)
{
    size_t count = 0;
    size_t start = amqp10_open_list(out); /* An array has the same header as a list. */
    out->data[start] = CODE_ARRAY_8;
    buf_put_u8(out, CODE_SYMBOL_8);
    for (; names[count]; count++) buf_put_short(out, slice_str(names[count]));
    amqp10_close(out, start, (uint32_t)count);
}

bool amqp10_fields_find(struct slice encoded, const char *key, struct amqp10_value *value)
{
    struct amqp10_value map, name;
    if (!decode(encoded, &map) || map.type != AMQP10_MAP) return false;
    struct reader entries = reader_of(map.bytes);
    while (amqp10_next(&entries, &name) && amqp10_next(&entries, value))
        if (amqp10_is_text(&name) && slice_is(name.bytes, key)) return true;
    return false;
}
